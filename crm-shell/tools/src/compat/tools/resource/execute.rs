//! `--validate` and `--force-*`: runs an agent on this node, bypassing the cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_client::describe::{exit_text, status_words};
use crm_core::cib::{Child, Element};
use crm_core::model::status::{self, NodeState, history::base};
use crm_core::scheduler::input::ops::op_timeout;
use crm_core::scheduler::model::{Cluster, RscIx, Task, Variant};
use crm_language::agents::{Agents as _, Installed, block_on};
use crm_lrm::operation::{AgentName, ExecutionStatus, Implementation, Operation};
use crm_lrm::schedule::RunEnd;

use super::super::{Done, Failure, Run, usage};
use super::show::{active, performing};
use super::{NAME, asked, overrides, resource};
use crate::exit::Exit;

/// How long an agent without a resource may take.
const TIMEOUT: Duration = Duration::from_secs(20);

/// What an operation is run with.
struct Subject {
    /// The resource that was named, if there is one.
    id: Option<String>,
    /// The name that the agent gets.
    instance: String,
    agent: AgentName,
    /// The substitute, if it runs the resource here: an agent that was installed since would not find the service.
    implementation: Option<Implementation>,
    params: BTreeMap<String, String>,
    /// Unless `--timeout` gives one.
    timeout: Duration,
}

/// Runs the command.
pub(super) fn execute(run: &mut Run<'_>) -> Done {
    let command = run.options.command();
    let action = match command {
        "validate" => "validate-all",
        "force-check" => "monitor",
        other => other.trim_start_matches("force-"),
    };
    let (overrides, level, timeout) = (overrides(run)?, run.subject(), run.timeout());
    if !level.is_empty() && level.parse::<u32>().is_err() {
        return Err(usage(NAME, &format!("Invalid check level setting: {level}")));
    }
    let subject = match run.options.has("resource") {
        true => configured_subject(run, action)?,
        false => described_subject(run)?,
    };
    if let Some(node) = run.options.last("node").map(str::to_string)
        && run.local_node().is_ok_and(|local| !local.eq_ignore_ascii_case(&node))
    {
        let text = format!("--{command} runs the agent on this node, not on {node}");
        if !matches!(action, "monitor" | "validate-all") {
            return Err(usage(NAME, &format!("{text}; run the command there")));
        }
        run.out.error(&format!("{NAME}: warning: {text}"));
    }
    let mut params = subject.params.clone();
    params.extend(overrides.iter().cloned());
    if !level.is_empty() {
        params.insert("OCF_CHECK_LEVEL".into(), level);
    }
    let operation = Operation {
        resource: subject.instance.clone(),
        agent: subject.agent.clone(),
        action: action.to_string(),
        params,
        interval: Duration::ZERO,
        timeout: timeout.unwrap_or(subject.timeout),
        start_delay: Duration::ZERO,
        implementation: subject.implementation,
        key: String::new(),
    };
    let mut standalone = Installed::new(run.carried).standalone();
    standalone.around.extra.extend(debugging(run.options.among(&["verbose"]).count()));
    let end = block_on(standalone.run(&operation, &crm_client::paths::secrets()))
        .map_err(|e| Failure::new(Exit(71), format!("{NAME}: {e}")))?;
    let exit = Exit(u8::try_from(end.exit.0).unwrap_or(Exit::ERROR.0));
    let overrides = tell_overrides(run, &subject, &overrides);
    tell(run, &subject, command, overrides, &end);
    if exit == Exit::OK { Ok(exit) } else { Err(performing(exit)) }
}

/// With `-V` an agent prints its debug messages, and with `-VV` a trace.
fn debugging(verbosity: usize) -> Vec<(String, String)> {
    let trace_file = std::env::var("OCF_TRACE_FILE").unwrap_or_else(|_| "/dev/stderr".into());
    let all = [(1, "HA_debug", "1"), (2, "OCF_TRACE_RA", "1"), (2, "OCF_TRACE_FILE", &trace_file)];
    let wanted = all.into_iter().filter(|(least, ..)| verbosity >= *least);
    wanted.map(|(_, name, value)| (name.into(), value.into())).collect()
}

/// The primitive that stands for a resource. An instance of a clone is as good as any other.
fn primitive(
    run: &mut Run<'_>,
    cluster: &Cluster,
    rsc: RscIx,
    action: &str,
) -> Result<RscIx, Failure> {
    let (command, id) = (run.options.command(), &cluster[rsc].id);
    let mut inner = rsc;
    if matches!(cluster[rsc].variant, Variant::Clone(_)) {
        let is_unsafe =
            matches!(action, "start" | "promote" | "demote") && !run.options.has("force");
        if is_unsafe && !active(cluster, id).is_empty() {
            run.out.error(&format!(
                "It is not safe to {command} {id} here: the cluster claims it is already active\n\
                 Try setting target-role=Stopped first or specifying the force option"
            ));
            return Err(performing(Exit(107)));
        }
        inner = cluster[rsc].children.first().copied().unwrap_or(rsc);
    }
    // pcs looks for these words.
    let kind = match cluster[inner].variant {
        Variant::Primitive => return Ok(inner),
        Variant::Group(_) => "group",
        Variant::Clone(_) => "empty clone",
        Variant::Bundle(_) => "bundled",
    };
    run.out.error(&format!("Sorry, the {command} option doesn't support {kind} resources"));
    Err(performing(Exit(3)))
}

/// The resource that `-r` names, as this node would run it.
fn configured_subject(run: &mut Run<'_>, action: &str) -> Result<Subject, Failure> {
    let cib = run.cib()?;
    let local = run.local_node()?;
    let (cluster, named, _) = asked(run, &cib)?;
    let id = resource(run)?;
    let rsc = primitive(run, &cluster, named, action)?;
    let instance = match (rsc == named, cluster[rsc].unique) {
        (true, _) => id.clone(),
        (false, true) => cluster[rsc].id.to_string(),
        (false, false) => cluster[rsc].xml_id.to_string(),
    };
    let of = &cluster[rsc].agent;
    let agent = AgentName {
        class: of.class.to_string(),
        provider: of.provider.as_deref().map(str::to_string),
        kind: of.kind.to_string(),
    };
    let params = cluster.params(rsc, cluster.node_named(&local));
    let own = params.iter().map(|(n, v)| (n.to_string(), v.to_string()));
    // Agents of clones refuse to run without some of these.
    let meta = cluster[rsc].meta.iter();
    let meta = meta.map(|(n, v)| (format!("CRM_meta_{}", n.replace('-', "_")), v.to_string()));
    let feature_set = ("crm_feature_set".to_string(), cluster.release.feature_set().to_string());
    let params = own.chain(meta).chain([feature_set]).collect();
    let configured = cluster[rsc].ops.iter().find(|op| op.name.as_str() == action);
    let timeout =
        op_timeout(&cluster, rsc, &Task::parse(action), configured.map_or(0, |op| op.interval));
    let timeout =
        u64::try_from(timeout).ok().filter(|ms| *ms > 0).map_or(TIMEOUT, Duration::from_millis);
    let histories = status::node_named(&cib, &local).into_iter().flat_map(NodeState::resources);
    let implementation = histories
        .filter(|it| it.is_active() && base(it.id()) == &*cluster[rsc].xml_id)
        .find_map(|it| it.implementation().filter(|it| *it == Implementation::BuiltIn));
    Ok(Subject { id: Some(id), instance, agent, implementation, params, timeout })
}

/// The agent that `--class`, `--provider` and `--agent` name.
fn described_subject(run: &Run<'_>) -> Result<Subject, Failure> {
    let text = |name: &str| run.options.last(name).map(str::to_string);
    // As scripts hand parameters to an agent that they call themselves; options count more.
    let given = std::env::vars_os().filter_map(|(name, value)| {
        let name = name.to_str()?.strip_prefix("OCF_RESKEY_")?.to_string();
        Some((name, value.into_string().ok()?))
    });
    let mut params: BTreeMap<String, String> =
        given.filter(|(name, _)| !name.starts_with("CRM_meta_")).collect();
    for option in run.options.values("option") {
        let (name, value) =
            option.split_once('=').ok_or_else(|| usage(NAME, "Error parsing option --option"))?;
        params.insert(name.to_string(), value.to_string());
    }
    let (class, provider, kind) = (text("class"), text("provider"), text("agent"));
    if class.is_none() && provider.is_none() && kind.is_none() {
        return Err(usage(NAME, "Must supply a resource id with -r"));
    }
    let shown = [&class, &provider, &kind].map(|part| part.clone().unwrap_or_default()).join(":");
    let unknown = || Failure::new(Exit::USAGE, format!("{NAME}: {shown} is not a known resource"));
    let (Some(class), Some(kind)) = (class, kind) else { return Err(unknown()) };
    // Only this class has providers, and no agent without one.
    let agent = AgentName { provider: provider.filter(|_| class == "ocf"), class, kind };
    let whole = agent.provider.is_some() == (agent.class == "ocf");
    if !whole || Installed::new(run.carried).standalone().catalog.resolve(&agent).is_err() {
        return Err(unknown());
    }
    Ok(Subject {
        id: None,
        instance: "test".into(),
        agent,
        implementation: None,
        params,
        timeout: TIMEOUT,
    })
}

/// Reports the parameters that the command line has overridden, and returns them for XML.
fn tell_overrides(run: &mut Run<'_>, subject: &Subject, overrides: &[(String, String)]) -> Element {
    let of = subject.id.as_ref().map(|id| format!(" for '{id}'")).unwrap_or_default();
    let mut all = Element::new("overrides");
    for (name, value) in overrides {
        run.say(&format!("Overriding the cluster configuration{of} with '{name}' = '{value}'"));
        let one = Element::new("override").with("name", name).with("value", value);
        all.push(subject.id.iter().fold(one, |one, id| one.with("rsc", id)));
    }
    all
}

/// What came of an operation, and what the agent printed.
fn tell(run: &mut Run<'_>, subject: &Subject, shown: &str, overrides: Element, end: &RunEnd) {
    let of = subject.id.as_ref().map(|id| format!(" for {id}")).unwrap_or_default();
    let (code, status, release) = (end.exit.0, end.status as i32, run.out.release());
    let why = Some(&end.exit_reason).filter(|reason| !reason.is_empty());
    let because = why.map(|reason| format!(": {reason}")).unwrap_or_default();
    let operation = format!("Operation {shown}{of} ({})", subject.agent);
    if end.status == ExecutionStatus::Done {
        let word = exit_text(release, code);
        run.out.info(&format!("{operation} returned {code} ({word}{because})"));
    } else if !run.out.is_xml() {
        let word = status_words(release, status);
        run.out.error(&format!("{operation} could not be executed ({word}{because})"));
    }
    let mut state = Element::new("agent-status").with("code", code.to_string());
    state.set_attr("message", exit_text(release, code));
    state.set_attr("execution_code", status.to_string());
    state.set_attr("execution_message", status_words(release, status));
    if let Some(reason) = why {
        state.set_attr("reason", reason);
    }
    let mut element = Element::new("resource-agent-action").with("action", shown);
    element.set_attr("class", &subject.agent.class);
    element.set_attr("type", &subject.agent.kind);
    let optional = [("rsc", &subject.id), ("provider", &subject.agent.provider)];
    for (name, value) in optional {
        if let Some(value) = value {
            element.set_attr(name, value);
        }
    }
    element.push(overrides);
    element.push(state);
    let mut command = Element::new("command").with("code", code.to_string());
    for (source, said) in [("stdout", &end.stdout), ("stderr", &end.stderr)] {
        if said.is_empty() {
            continue;
        }
        let said = String::from_utf8_lossy(said).into_owned();
        run.say(&said);
        let mut output = Element::new("output").with("source", source);
        output.nodes_mut().push(Child::Text(said.into()));
        command.push(output);
    }
    if !command.nodes().is_empty() {
        element.push(command);
    }
    run.out.element(element);
}
