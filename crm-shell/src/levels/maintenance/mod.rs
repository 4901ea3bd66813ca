//! Maintenance mode.

use crm_client::describe::result_text;
use crm_client::failure::Outcome;
use crm_language::message::Message;
use crm_lrm::operation::ExecutionStatus;

use crate::command::{Action, Argument, Call, Command};
use crate::editor::open;
use crate::levels::configure::rsctest;
use crate::levels::ra;
use crate::session::Session;

/// What agents can be asked for.
const ACTIONS: &[&str] = &[
    "start",
    "stop",
    "monitor",
    "promote",
    "demote",
    "reload",
    "reload-agent",
    "validate-all",
    "meta-data",
    "notify",
    "migrate_to",
    "migrate_from",
    "recover",
];
/// What may be asked for where a resource does not run.
const ANYWHERE: &[&str] = &["start", "monitor", "validate-all", "meta-data", "migrate_from"];

/// Its commands.
pub const COMMANDS: &[Command] = &[
    Command::new(
        "on",
        "on [<rsc>]",
        "stop managing and monitoring all resources, or one",
        (0, Some(1)),
        &[Argument::Resource],
        Action::Run(on),
    ),
    Command::new(
        "off",
        "off [<rsc>]",
        "end the maintenance",
        (0, Some(1)),
        &[Argument::Resource],
        Action::Run(off),
    ),
    Command::new(
        "action",
        "action <rsc> <operation>",
        "run an operation of a resource by hand, on this node",
        (2, Some(3)),
        &[Argument::Resource, Argument::OneOf(ACTIONS)],
        Action::Run(action),
    )
    .help("The resource must be in maintenance (or -F), so that the cluster does not do something else meanwhile.\nExcept for start, monitor and operations that change nothing, it must run on this node."),
];

fn set(session: &mut Session, call: &Call<'_>, on: bool) -> Outcome {
    let action = crm_client::Action::Maintenance { resource: call.get(0).map(str::to_string), on };
    crate::request::apply(session, call, &action).map(drop)
}

fn on(session: &mut Session, call: &Call<'_>) -> Outcome {
    set(session, call, true)
}

fn off(session: &mut Session, call: &Call<'_>) -> Outcome {
    set(session, call, false)
}

/// `action <rsc> <operation>`: the agent is run here, past the daemon.
fn action(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (id, name) = (call.arguments[0].text.clone(), call.arguments[1].text.clone());
    if let Some(third) = call.get(2) {
        let why = match third {
            "ssh" => "the cluster gives no remote shell; run it on the other node".to_string(),
            other => format!("unexpected '{other}'"),
        };
        return Err(Message::error(format!("action: {why}")).at(call.place(2)).into());
    }
    crate::editor::settle(session)?;
    session.editor = None;
    let own = rsctest::local_node(session)?;
    let (force, base) = (session.options.force, open(session)?.base.clone());
    let cluster = crm_client::predict::as_it_is(&base)?;
    let found = cluster.resource(&id);
    let Some(rsc) = found.filter(|&rsc| cluster[rsc].is_primitive()) else {
        let what = if found.is_some() { "is not a primitive" } else { "does not exist" };
        return Err(Message::error(format!("resource {id} {what}")).at(call.place(0)).into());
    };
    if cluster[rsc].managed && !force {
        let text = format!("{id} is not in maintenance, so the cluster would act at the same time");
        return Err(Message::error(text)
            .at(call.place(0))
            .help(format!("'maintenance on {id}' first, or -F"))
            .into());
    }
    let here = cluster.node_named(&own);
    let of = &cluster[rsc].agent;
    let (class, provider, kind) = (&*of.class, of.provider.as_deref(), &*of.kind);
    let offered: Vec<String> = match session.agents.metadata(class, provider, kind) {
        Some(data) => data.operations.iter().map(|o| o.name.clone()).collect(),
        None => return Err(format!("{id}: there is no agent {} here", of.kind).into()),
    };
    let always = ["meta-data", "validate-all"].contains(&name.as_str());
    if !always && !offered.contains(&name) {
        let text = format!("the agent of {id} has no operation '{name}'");
        let near = crm_language::vocabulary::nearest(&name, offered.iter().map(String::as_str));
        let mut message = Message::error(text).at(call.place(1));
        message.help = near.map(|n| format!("did you mean '{n}'?"));
        return Err(message.into());
    }
    let runs = here.is_some_and(|node| cluster[rsc].active_on.contains(&node));
    if !runs && !ANYWHERE.contains(&name.as_str()) {
        let text = format!("{id} does not run on {own}: {name} has nothing to act on");
        return Err(Message::error(text).at(call.place(1)).into());
    }
    let end = ra::run_here(session, &rsctest::operation(&cluster, rsc, here, &name))?;
    for said in [&end.stdout, &end.stderr] {
        session.printer.print(&String::from_utf8_lossy(said));
    }
    if end.status != ExecutionStatus::Done {
        return Err(format!("{name} of {id} on {own}: {}", end.exit_reason).into());
    }
    let code = end.exit.0;
    let text = format!("{name} of {id} on {own}: {} (exit code {code})", result_text(code));
    if code != 0 {
        return Err(text.into());
    }
    session.note(text);
    Ok(())
}
