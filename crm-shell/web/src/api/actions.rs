//! Actions on resources, nodes, tickets and revisions. Each is one command of the shell; its preview is the same
//! command on a scratch copy of the CIB.

use std::collections::BTreeSet;
use std::io::Write as _;

use crm_client::access::FileAccess;
use crm_client::predict::outlook::Outlook;
use crm_client::predict::{document, now};
use crm_core::cib::Element;
use crm_core::transition::Injections;
use crm_language::configuration::Configuration;
use crm_lvs::director::Selector;
use serde_json::{Value, json};

use super::{Call, Reply, forecast, objects, written};
use crate::error::{Error, Result};
use crate::guard::outdated;
use crate::shell::{self, Shell, command_line};

/// The command of each action. `{field}` is required, and `[field]` is optional.
const COMMANDS: &[(&str, &str)] = &[
    ("start", "resource start {target}"),
    ("stop", "resource stop {target}"),
    ("restart", "resource restart {target}"),
    ("move", "resource move {target} {node} [lifetime]"),
    ("ban", "resource ban {target} {node} [lifetime]"),
    ("clear", "resource clear {target} [node]"),
    ("promote", "resource promote {target}"),
    ("demote", "resource demote {target}"),
    ("cleanup", "resource cleanup {target} [node]"),
    ("refresh", "resource refresh {target} [node]"),
    ("manage", "resource manage {target}"),
    ("unmanage", "resource unmanage {target}"),
    ("maintenance-on", "maintenance on [target]"),
    ("maintenance-off", "maintenance off [target]"),
    ("drain", "resource param {target}"),
    ("restore", "resource param {target}"),
    ("standby", "node standby {target}"),
    ("online", "node online {target}"),
    ("node-maintenance", "node maintenance {target}"),
    ("node-ready", "node ready {target}"),
    ("fence", "node fence {target}"),
    ("confirm-fencing", "node clearstate {target}"),
    ("ticket-grant", "site ticket grant {target}"),
    ("ticket-revoke", "site ticket revoke {target}"),
    ("ticket-standby", "site ticket standby {target}"),
    ("ticket-activate", "site ticket activate {target}"),
    ("undo", "configure undo {target}"),
    ("rollback", "configure rollback {target}"),
    ("confirm", "configure confirm"),
];

fn words(call: &Call, action: &str, cib: &Element) -> Result<Vec<String>> {
    let (_, pattern) = COMMANDS
        .iter()
        .find(|(name, _)| *name == action)
        .ok_or_else(|| Error::invalid("unknown action"))?;
    let is_lvs = matches!(action, "drain" | "restore");
    let is_used = |field: &str| {
        pattern.split(' ').any(|word| word != field && word.contains(field))
            || is_lvs && field == "server"
    };
    if let Some(field) = ["target", "node", "lifetime", "server"]
        .into_iter()
        .find(|f| !call.text(f).is_empty() && !is_used(f))
    {
        return Err(Error::invalid(format!("the action {action} takes no {field}")));
    }
    let mut words = Vec::new();
    for word in pattern.split(' ') {
        let field = word.trim_matches(['{', '}', '[', ']']);
        match call.text(field) {
            _ if field == word => words.push(word.into()),
            "" if word.starts_with('[') => {}
            "" => return Err(Error::invalid(format!("the action {action} needs a {field}"))),
            value => words.push(shell::name(value)?.into()),
        }
    }
    if is_lvs {
        let configuration = Configuration::new(cib);
        let drained = configuration
            .value(call.text("target"), "instance_attributes", "out")
            .unwrap_or_default();
        words.extend(match drained_after(drained, call.text("server"), action == "drain")? {
            list if list.is_empty() => vec!["delete".into(), "out".into()],
            list => vec!["set".into(), "out".into(), list],
        });
    }
    Ok(words)
}

/// A director's parameter `out` after a real server is drained or restored. Restoring also removes an entry without
/// a port that covers the server.
fn drained_after(before: &str, server: &str, drain: bool) -> Result<String> {
    let selector: Selector = server.parse().map_err(Error::invalid)?;
    let covers = |entry: Selector| {
        entry == selector || !drain && server.parse().is_ok_and(|at| entry.matches(at))
    };
    let others = before.split_whitespace().filter(|entry| !entry.parse().is_ok_and(covers));
    Ok(others
        .map(str::to_string)
        .chain(drain.then(|| selector.to_string()))
        .collect::<Vec<_>>()
        .join(" "))
}

fn run(shell: &mut Shell, call: &Call, words: &[String]) -> Result<()> {
    let options = &mut shell.session.options;
    (options.force, options.reason) = (call.flag("force"), call.text("reason").into());
    let mut terms = shell.terms.borrow_mut();
    (terms.note.command, terms.note.reason) = (command_line(words), call.text("reason").into());
    drop(terms);
    shell.run(&words.iter().map(String::as_str).collect::<Vec<_>>()).map(drop)
}

pub fn apply(call: &Call) -> Result<Reply> {
    let expected = call.body["revision"].as_str().ok_or_else(|| {
        Error::invalid("an action needs the revision that it is based on; the overview and the preview have it")
    })?;
    let mut shell = call.writing();
    let (cib, current) = shell.cib()?;
    let words = words(call, call.text("action"), &cib)?;
    if expected != current {
        return Err(Error::conflict(outdated(expected, &current)));
    }
    forecast::check(call, || Ok(forecast::of(&cib, &predict(call, &cib)?.outlook)))?;
    shell.terms.borrow_mut().expected = Some(current);
    run(&mut shell, call, &words)?;
    Ok(written(shell))
}

/// The CIB after an action, and the shell's messages.
fn rehearse(call: &Call, action: &str, cib: &Element) -> Result<(Element, Vec<Value>)> {
    let mut copy = tempfile::NamedTempFile::new().map_err(Error::internal)?;
    copy.write_all(cib.to_string().as_bytes()).map_err(Error::internal)?;
    let mut shell = Shell::scratch(
        &call.app,
        &call.identity.user,
        Box::new(FileAccess::new(copy.path().into())),
    );
    run(&mut shell, call, &words(call, action, cib)?)?;
    Ok((shell.session.access.cib()?, shell.messages))
}

/// What an action would do.
struct Prediction {
    changed: Element,
    outlook: Outlook,
    denied: Option<String>,
    messages: Vec<Value>,
}

fn predict(call: &Call, cib: &Element) -> Result<Prediction> {
    let (action, target, user) = (call.text("action"), call.text("target"), &call.identity.user);
    let is_fencing = matches!(action, "fence" | "confirm-fencing");
    if is_fencing && !Configuration::new(cib).has_node(target) {
        return Err(Error::not_found(format!("there is no node {target}")));
    }
    let (mut changed, messages) = match action {
        "fence" | "confirm-fencing" | "confirm" => (cib.clone(), Vec::new()),
        "restart" => rehearse(call, "stop", cib)?,
        _ => rehearse(call, action, cib)?,
    };
    let denied = match objects::policy(user, cib) {
        Some(policy) if is_fencing && !policy.changes_all(cib) => {
            Some("fencing requires write access to the whole CIB".into())
        }
        _ => objects::denial(user, cib, &changed),
    };
    let mut injections = Injections::default();
    match action {
        "fence" => injections.nodes_fail.push(target.into()),
        "confirm-fencing" => changed = powered_off(changed, target),
        "cleanup" | "refresh" => assume_probes(&mut changed, cib),
        _ => {}
    }
    let (mut outlook, settled) = Outlook::of(&changed, &injections, now())?;
    outlook.separate(cib, now())?;
    if action == "restart" {
        // The second half brings the configuration back, or starts a resource that was stopped.
        changed =
            if outlook.effects.is_empty() { rehearse(call, "start", cib)?.0 } else { cib.clone() };
        let restored = document(&settled, Configuration::new(&changed).root())?;
        outlook.append(Outlook::of(&restored, &injections, now())?.0);
    }
    Ok(Prediction { changed, outlook, denied, messages })
}

pub fn preview(call: &Call) -> Result<Reply> {
    let mut shell = call.reading();
    let (cib, revision) = shell.cib()?;
    let command = command_line(&words(call, call.text("action"), &cib)?);
    let Prediction { changed, outlook, denied, messages } = predict(call, &cib)?;
    let before = Configuration::new(&cib);
    let hidden = shell.session.options.hidden();
    let changes = crm_language::diff::changes(&before, &Configuration::new(&changed), &hidden);
    Ok(json!({
        "revision": revision, "command": command, "changes": changes, "outlook": outlook, "denied": denied,
        "messages": messages, "forecast": forecast::of(&cib, &outlook),
    })
    .into())
}

/// The scheduler takes a resource without a history for stopped. This gives back the last successful operation of
/// every resource whose history was dropped, which is the state that the probes are expected to find.
fn assume_probes(cleaned: &mut Element, before: &Element) {
    const HISTORIES: &[&str] = &["lrm", "lrm_resources"];
    let succeeded = |op: &Element| {
        op.id().is_some_and(|id| id.ends_with("_last_0"))
            && matches!(op.attr("rc-code"), Some("0" | "8"))
    };
    for state in before.child("status").into_iter().flat_map(Element::children) {
        let now = cleaned.child_or_insert("status").find_child_mut(|own| own.id() == state.id());
        let (Some(old), Some(now)) =
            (state.at(HISTORIES), now.and_then(|now| now.at_mut(HISTORIES)))
        else {
            continue;
        };
        let kept: BTreeSet<String> =
            now.children().filter_map(Element::id).map(str::to_string).collect();
        for history in
            old.children().filter(|history| history.id().is_some_and(|id| !kept.contains(id)))
        {
            let mut history = history.clone();
            history.retain(succeeded);
            now.push(history);
        }
    }
}

/// The status after a node has been confirmed off: it is down as expected, and runs nothing.
fn powered_off(mut cib: Element, node: &str) -> Element {
    if let Some(state) =
        cib.child_or_insert("status").find_child_mut(|state| state.attr("uname") == Some(node))
    {
        state.nodes_mut().clear();
        for (name, value) in
            [("in_ccm", "false"), ("crmd", "offline"), ("join", "down"), ("expected", "down")]
        {
            state.set_attr(name, value);
        }
    }
    cib
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_declared_action_has_a_command() {
        let names: Value = COMMANDS.iter().map(|(name, _)| *name).collect();
        assert_eq!(crate::schema::SCHEMAS["ActionName"]["enum"], names);
    }

    #[test]
    fn draining_keeps_the_other_servers() {
        let after = |before, drain| drained_after(before, "192.0.2.1:80", drain).unwrap();
        assert_eq!(after("192.0.2.2 192.0.2.1:80", true), "192.0.2.2 192.0.2.1:80");
        assert_eq!(after("192.0.2.1 192.0.2.1:443 192.0.2.1:80", false), "192.0.2.1:443");
        assert!(drained_after("", "web 1", true).is_err());
    }
}
