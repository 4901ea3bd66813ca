//! Wizards: common configurations from a few values.

mod fencing;
mod shared_device;

use std::collections::BTreeMap;
use std::io::{BufRead as _, Write as _};

use crm_client::failure::{Failure, Outcome};
use crm_language::catalog::{find_wizard, wizard_json, wizard_summary};
use crm_language::message::Message;
use crm_language::wizard::{self, Expanded, Wizard};
use crm_stacks::setup::{Setup, Stack, warn_of_missing_drbd};
use crm_stacks::{switchover, wait};
use serde_json::{Value, json};

use crate::command::{Action, Argument, Call, Command};
use crate::editor::{self, open};
use crate::levels::configure::load;
use crate::session::Session;

type Values = BTreeMap<String, String>;

/// Its commands.
pub const COMMANDS: &[Command] = &[
    Command::new(
        "list",
        "list [all|names] [<category>]",
        "list the wizards",
        (0, Some(2)),
        &[Argument::OneOf(&["all", "names"])],
        Action::Run(list),
    ),
    Command::new(
        "show",
        "show <wizard>",
        "describe a wizard and its parameters",
        (1, Some(2)),
        &[Argument::Wizard],
        Action::Run(show),
    )
    .aliases(&["describe", "info"]),
    Command::new(
        "verify",
        "verify <wizard> [<name>=<value> ...]",
        "the configuration it would make, checked; nothing is changed",
        (1, None),
        &[Argument::Wizard, Argument::Any],
        Action::Run(verify),
    ),
    Command::new(
        "run",
        "run <wizard> [<name>=<value> ...]",
        "make the configuration and commit it",
        (1, None),
        &[Argument::Wizard, Argument::Any],
        Action::Run(run),
    )
    .help(
        "For example: run vip-ipvs directors=all ip=192.0.2.10 port=80 real=\"192.0.2.21 192.0.2.22\"\n             run mysql-drbd disk=/dev/sdb ip=192.0.2.20\n             run mysql-replication ip=192.0.2.30\n\
         These three also prepare the nodes, after showing their plan; in a script, confirm it with -y.\n\
         At the prompt values that are missing are asked for. Everything is committed at once or not at all.\n\
         The wizard 'fencing' instead commits one device at a time, and resets the nodes.",
    ),
    Command::new(
        "json",
        "json '[\"list\"]' | '[\"show\", <wizard>]' | '[\"verify\"|\"run\", <wizard>, {<name>: <value>}]'",
        "the same for programs: JSON in, one JSON object a line out",
        (1, Some(1)),
        &[Argument::Any],
        Action::Run(json_command),
    ),
];

/// The wizards of [`wizard::all`], and those that only the shell can run.
pub fn all_wizards(directory: Option<&str>) -> (BTreeMap<String, Wizard>, Vec<String>) {
    let (mut found, wrong) = wizard::all(directory);
    for wizard in procedures() {
        found.entry(wizard.name.clone()).or_insert(wizard);
    }
    (found, wrong)
}

/// The wizards that do more than make statements.
fn procedures() -> impl Iterator<Item = Wizard> {
    Stack::wizards().chain(crm_stacks::fencing::wizard())
}

/// All wizards; files that cannot be understood are told of.
fn wizards(session: &mut Session) -> BTreeMap<String, Wizard> {
    let directory = session.options.settings.get("script_dir").cloned();
    let (found, wrong) = all_wizards(directory.as_deref());
    wrong.into_iter().for_each(|text| session.warn(text));
    found
}

/// A wizard that only makes statements, by its name.
///
/// # Errors
/// There is none; the nearest one is named.
pub fn find(session: &mut Session, name: &str) -> Result<Wizard, Failure> {
    let mut all = wizards(session);
    all.retain(|_, wizard| procedures().all(|procedure| procedure != *wizard));
    Ok(find_wizard(all, name)?)
}

fn find_any(session: &mut Session, name: &str) -> Result<Wizard, Failure> {
    Ok(find_wizard(wizards(session), name)?)
}

/// A site's own wizard may have the same name.
fn is_fencing(wizard: &Wizard) -> bool {
    crm_stacks::fencing::wizard().as_ref() == Some(wizard)
}

fn list(session: &mut Session, call: &Call<'_>) -> Outcome {
    let words = call.texts();
    let names = words.iter().any(|w| w == "names");
    let wanted = words.iter().find(|w| !matches!(w.as_str(), "names" | "all"));
    let all = wizards(session);
    if session.printer.json {
        let list: Vec<Value> = all.values().map(wizard_summary).collect();
        return session.printer.print_json(&list);
    }
    let mut categories: BTreeMap<&str, Vec<&Wizard>> = BTreeMap::new();
    for wizard in all.values() {
        if wanted.is_none_or(|w| w.eq_ignore_ascii_case(&wizard.category)) {
            categories.entry(&wizard.category).or_default().push(wizard);
        }
    }
    let mut out = String::new();
    for (category, wizards) in categories {
        if names {
            wizards.iter().for_each(|w| out.push_str(&format!("{}\n", w.name)));
            continue;
        }
        out.push_str(&format!("{category}:\n"));
        wizards.iter().for_each(|w| out.push_str(&format!("  {:16} {}\n", w.name, w.about)));
        out.push('\n');
    }
    session.printer.print(out.trim_end());
    Ok(())
}

fn show(session: &mut Session, call: &Call<'_>) -> Outcome {
    let wizard = find_any(session, &call.arguments[0].text)?;
    if session.printer.json {
        return session.printer.print_json(&wizard_json(&wizard));
    }
    let whole = Stack::of(&wizard).filter(|stack| stack.wizard != wizard).map(|stack| {
        format!(
            "{}\nWith none but the following parameters, it only configures the cluster:\n\n",
            parameters(&stack.wizard)
        )
    });
    let statements: String = wizard.configure.iter().map(|line| format!("  {line}\n")).collect();
    session.printer.print(&format!(
        "{}{}\nIt makes:\n{statements}",
        whole.unwrap_or_default(),
        parameters(&wizard)
    ));
    Ok(())
}

fn parameters(wizard: &Wizard) -> String {
    let mut out = format!("{}: {} ({})\n", wizard.name, wizard.about, wizard.category);
    if !wizard.help.is_empty() {
        out.push_str(&format!("\n{}", wizard.help));
    }
    for (title, required) in [("Wanted", true), ("Optional", false)] {
        let some: Vec<_> = wizard.parameters.iter().filter(|p| p.required == required).collect();
        if some.is_empty() {
            continue;
        }
        out.push_str(&format!("\n{title}:\n"));
        for p in some {
            let default = p.default.as_ref().map(|d| format!(" [{d}]")).unwrap_or_default();
            let named = format!("{}={}", p.name, wizard::word(&p.kind));
            out.push_str(&format!("  {named:28} {}{default}\n", p.about));
        }
    }
    out
}

/// Reads `name=value` words, from the second argument on.
///
/// # Errors
/// A word is none.
pub fn values(call: &Call<'_>, from: usize) -> Result<BTreeMap<String, String>, Failure> {
    let mut values = BTreeMap::new();
    for at in from..call.arguments.len() {
        let text = &call.arguments[at].text;
        let (name, value) = text.split_once('=').ok_or_else(|| {
            Message::error(format!("expected name=value, not '{text}'")).at(call.place(at))
        })?;
        values.insert(name.to_string(), value.to_string());
    }
    Ok(values)
}

/// At the prompt: values that are missing are asked for.
fn ask_missing(session: &Session, wizard: &Wizard, values: &mut BTreeMap<String, String>) {
    if !session.attended {
        return;
    }
    for p in wizard.parameters.iter().filter(|p| p.required) {
        if values.contains_key(&p.name) {
            continue;
        }
        let mut out = std::io::stdout().lock();
        let question = format!("{} ({}): ", p.about, p.name);
        let mut line = String::new();
        let asked = out.write_all(question.as_bytes()).and_then(|()| out.flush());
        if asked.is_err() || std::io::stdin().lock().read_line(&mut line).unwrap_or(0) == 0 {
            return;
        }
        values.insert(p.name.clone(), line.trim().to_string());
    }
}

fn expand(wizard: &Wizard, values: &BTreeMap<String, String>) -> Result<Expanded, Failure> {
    wizard::expand(wizard, values).map_err(|faults| faults.join("\n").into())
}

/// Says what is wrong with what a wizard makes, and returns whether a commit would accept it.
fn try_out(session: &mut Session, name: &str, made: &Expanded) -> Result<bool, Failure> {
    let before = open(session)?.now.clone();
    let verdict = load::add_text(session, name, made.configuration.clone())
        .and_then(|()| editor::verify(session, false));
    open(session)?.now = before;
    verdict.map(|verdict| verdict.shape + verdict.other == 0)
}

fn require_accepted(is_accepted: bool) -> Outcome {
    is_accepted.then_some(()).ok_or_else(|| "a commit would be refused".into())
}

fn verify(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (wizard, values) = arguments(session, call)?;
    let (made, is_accepted) = carry_out(session, &wizard, values, false)?;
    session.printer.print(&made.configuration);
    require_accepted(is_accepted)
}

fn run(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (wizard, values) = arguments(session, call)?;
    let (made, _) = carry_out(session, &wizard, values, true)?;
    session.printer.print(&made.after);
    Ok(())
}

fn arguments(session: &mut Session, call: &Call<'_>) -> Result<(Wizard, Values), Failure> {
    let wizard = find_any(session, &call.arguments[0].text)?;
    let mut values = values(call, 1)?;
    ask_missing(session, &form(&wizard, &values), &mut values);
    Ok((wizard, values))
}

/// The wizard whose parameters these values are for.
fn form(wizard: &Wizard, values: &Values) -> Wizard {
    Stack::chosen(wizard, values).map_or_else(|| wizard.clone(), |stack| stack.wizard)
}

/// Runs a wizard, or only checks it. Returns what it makes, and whether a commit accepts that.
fn carry_out(
    session: &mut Session,
    wizard: &Wizard,
    values: Values,
    runs: bool,
) -> Result<(Expanded, bool), Failure> {
    if is_fencing(wizard) {
        require_no_changes(session)?;
        return Ok((fencing::carry_out(session, wizard, values, runs)?, true));
    }
    if let Some(stack) = Stack::chosen(wizard, &values) {
        require_no_changes(session)?;
        let setup = stack
            .examine(session, values)
            .map_err(|failure| crm_client::failure::advise(failure, "nothing was changed"))?;
        return Ok((build(session, &wizard.name, setup, runs)?, true));
    }
    let made = expand(wizard, &values)?;
    shared_device::check(session, &wizard.name, &values)?;
    warn_of_missing_drbd(session, &wizard.name, &values);
    let is_accepted = if runs {
        put_in_force(session, &wizard.name, &made).map(|()| true)
    } else {
        try_out(session, &wizard.name, &made)
    };
    Ok((made, is_accepted?))
}

fn build(
    session: &mut Session,
    name: &str,
    Setup { resources, work }: Setup,
    runs: bool,
) -> Result<Expanded, Failure> {
    let doubt = work.as_ref().and_then(|(plan, _)| plan.doubt.clone());
    let is_new = work.is_some();
    let made = match work {
        None => {
            session.note("the cluster has this stack already, so its configuration and its data stay as they are");
            Expanded { configuration: String::new(), after: String::new() }
        }
        Some((mut plan, made)) => {
            require_accepted(try_out(session, name, &made)?)?;
            if runs {
                plan.confirm(session)?;
                let sequel = plan.sequel.take();
                plan.run(session)?;
                session.editor = None;
                put_in_force(session, name, &made)?;
                editor::settle(session)?;
                sequel.map_or(Ok(()), |sequel| sequel.run(session))?;
            } else {
                plan.show(session);
            }
            made
        }
    };
    if runs {
        // A stack that the cluster had already may be in use.
        let [_, promotable] = &resources;
        wait::for_protection(session, &resources, doubt.as_deref(), |session| match is_new {
            true => switchover::test(session, &resources, promotable),
            false => Ok(()),
        })?;
    }
    Ok(made)
}

fn require_no_changes(session: &mut Session) -> Outcome {
    match open(session)?.is_changed() {
        true => Err("there are changes that are not committed; commit or refresh first".into()),
        false => Ok(()),
    }
}

fn put_in_force(session: &mut Session, name: &str, made: &Expanded) -> Outcome {
    require_no_changes(session)?;
    let before = open(session)?.now.clone();
    let outcome = load::add_text(session, name, made.configuration.clone())
        .and_then(|()| editor::commit(session, false));
    if outcome.is_err() {
        open(session)?.now = before;
    }
    outcome
}

fn json_command(session: &mut Session, call: &Call<'_>) -> Outcome {
    let text = &call.arguments[0].text;
    let wrong = |text: String| Failure::from(Message::error(text).at(call.place(0)));
    let asked: Value = serde_json::from_str(text).map_err(|e| wrong(format!("json: {e}")))?;
    let word = |at: usize| asked[at].as_str().unwrap_or_default();
    match word(0) {
        "list" => {
            let all = wizards(session);
            return all.values().try_for_each(|w| session.printer.print_json(&wizard_summary(w)));
        }
        "show" | "verify" | "run" => {}
        other => return Err(wrong(format!("json: '{other}' is none of list, show, verify, run"))),
    }
    let wizard = find_any(session, word(1))?;
    if word(0) == "show" {
        return session.printer.print_json(&wizard_json(&wizard));
    }
    let mut values = BTreeMap::new();
    for (name, value) in asked[2].as_object().into_iter().flatten() {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_string);
        values.insert(name.clone(), value);
    }
    if let Err(faults) = wizard::expand(&form(&wizard, &values), &values) {
        session.printer.print_json(&json!({ "ok": false, "errors": faults }))?;
        return Err(Failure::Said);
    }
    let (made, is_accepted) = carry_out(session, &wizard, values, word(0) == "run")?;
    require_accepted(is_accepted)?;
    let answer = json!({ "ok": true, "configuration": made.configuration, "after": made.after });
    session.printer.print(&answer.to_string());
    Ok(())
}
