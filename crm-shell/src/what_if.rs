//! Commands about what would happen, and why things are as they are.

use crm_api::proto::TroubleReport;
use crm_api::trouble::Trouble;
use crm_client::access::Access;
use crm_client::resources::places::Places;
use crm_language::is_member;
use crm_language::message::Message;

use crate::command::Call;
use crate::conf_file::on_corosync;
use crate::editor::{self, open};
use crate::session::Session;
use crm_client::failure::{Failure, Outcome};
use crm_client::predict::{self, Fault, Outlook, Place, Predictor, Question, Snapshot};

/// `why`
pub fn why(session: &mut Session, call: &Call<'_>) -> Outcome {
    explain(session, call, false)
}

/// `node why`
pub fn why_node(session: &mut Session, call: &Call<'_>) -> Outcome {
    explain(session, call, true)
}

fn explain(session: &mut Session, call: &Call<'_>, of_node: bool) -> Outcome {
    editor::settle(session)?;
    session.editor = None;
    let name = call.arguments[0].text.clone();
    let on = call.arguments.get(1).map(|a| a.text.as_str());
    let (access, cib) = snapshot(session)?;
    let report = predict::why(access, cib, &name, on, of_node);
    let checks =
        session.asked_about.as_ref().map(|cib| crate::import::why::explanations(cib, &name, on));
    let checks = checks.unwrap_or_default();
    let reports = troubles_about(session, &name);
    let troubles: Vec<&str> = reports.iter().map(|report| &*report.text).collect();
    let (mut text, mut json, awaited) = match report {
        Ok(report) => (report.text, report.json, report.awaited),
        Err(error @ predict::Error::Access(_)) => return Err(error.into()),
        // The daemon knows of nodes that have never come into the cluster, and of resources that it ignores.
        Err(_) if on.is_none() && reports.iter().any(|report| report.trouble().mentions(&name)) => {
            (String::new(), serde_json::json!({}), Vec::new())
        }
        Err(error) => return Err(Message::error(error.to_string()).at(call.place(0)).into()),
    };
    if session.printer.json {
        if let Some(fields) = json.as_object_mut() {
            fields.insert("troubles".into(), troubles.into());
            fields
                .extend((!checks.is_empty()).then(|| ("checks".into(), serde_json::json!(checks))));
        }
        return session.printer.print_json(&json);
    }
    if !checks.is_empty() {
        text = format!("{}\n{}", text.trim_end(), crate::import::why::render(&checks));
    }
    for report in reports.iter().filter(|report| !awaited.contains(&report.trouble())) {
        if !text.is_empty() && !text.ends_with('\n') {
            text.push('\n');
        }
        text.push_str(&format!("The daemon reports: {}\n", report.text));
    }
    session.printer.print(&text);
    Ok(())
}

/// What the daemon reports about a node or resource, such as a wrong key; none of that is in the CIB.
fn troubles_about(session: &mut Session, name: &str) -> Vec<TroubleReport> {
    let mut reports = session.access.state(None).map(|state| state.problems).unwrap_or_default();
    reports.retain(|report| match report.trouble() {
        // That one overrides whatever the scheduler has explained.
        Trouble::NeedsFencing => true,
        trouble => trouble.mentions(name),
    });
    reports
}

/// A predictor for the CIB as it is now. While that stays the same, further questions reuse what was read of it.
pub(crate) fn predictor(session: &mut Session) -> Result<Predictor<'_>, Failure> {
    let (access, cib) = snapshot(session)?;
    Ok(Predictor::new(access, cib)?)
}

/// The present CIB, and the access from which it has just been read.
fn snapshot(session: &mut Session) -> Result<(&mut dyn Access, &Snapshot), Failure> {
    let cib = session.access.cib()?;
    session.asked_about.take_if(|known| **known != cib);
    let cib = session.asked_about.get_or_insert_with(|| Snapshot::new(cib));
    Ok((session.access.as_mut(), cib))
}

/// `simulate`
pub fn simulate(session: &mut Session, call: &Call<'_>) -> Outcome {
    editor::settle(session)?;
    session.editor = None;
    let words = call.texts();
    let named: Vec<String> = words[1..].to_vec();
    let failing = |faults| Question { faults, ..Question::default() };
    let question = match (words[0].as_str(), named.as_slice()) {
        ("node-loss", [_, ..]) => failing(
            known_nodes(session, &named, call)?
                .into_iter()
                .map(|node| Fault::Node { node })
                .collect(),
        ),
        ("node-up", [_, ..]) => {
            Question { nodes_up: known_nodes(session, &named, call)?, ..Question::default() }
        }
        ("quorum-loss", []) => failing(vec![Fault::Quorum]),
        ("failure", [rsc]) => {
            let (instance, nodes) = place_of(session, rsc, call)?;
            match nodes.as_slice() {
                [node] => failing(vec![Fault::Resource { resource: instance, node: node.clone() }]),
                [] => return Err(format!("{rsc} runs nowhere, so it cannot fail").into()),
                several => {
                    let text = format!(
                        "{rsc} runs on {}; name the node on which it should fail",
                        several.join(", ")
                    );
                    return Err(Message::error(text).at(call.place(1)).into());
                }
            }
        }
        ("failure", [rsc, node]) => {
            let (instance, _) = place_of(session, rsc, call)?;
            known_nodes(session, std::slice::from_ref(node), call)?;
            failing(vec![Fault::Resource { resource: instance, node: node.clone() }])
        }
        _ => return Err(call.usage()),
    };
    let outcome = predictor(session)?.events(&question)?;
    session.editor = None;
    print_outcome(session, &outcome)
}

fn known_nodes(
    session: &mut Session,
    names: &[String],
    call: &Call<'_>,
) -> Result<Vec<String>, Failure> {
    let editor = open(session)?;
    for (at, name) in names.iter().enumerate() {
        if !editor.now.has_node(name) {
            return Err(Message::error(format!("node {name} not found"))
                .at(call.place(at + 1))
                .into());
        }
    }
    Ok(names.to_vec())
}

/// The primitive behind a name, and where it runs.
fn place_of(
    session: &mut Session,
    name: &str,
    call: &Call<'_>,
) -> Result<(String, Vec<String>), Failure> {
    let editor = open(session)?;
    let Some(object) = editor.now.find_resource(name) else {
        return Err(Message::error(format!("resource {name} does not exist"))
            .at(call.place(1))
            .into());
    };
    let mut element = object.element;
    while let Some(first) = element.children().find(|c| is_member(c)) {
        element = first;
    }
    let id = element.id().unwrap_or(name).to_string();
    let nodes = Places::of(&editor.base).running(&id).into_iter().map(|p| p.node).collect();
    Ok((id, nodes))
}

/// Each instance with its nodes.
fn rows(places: &[Place]) -> Vec<(&str, String)> {
    let nodes = |place: &Place| match (place.nodes.join(", "), place.is_promoted) {
        (nodes, _) if nodes.is_empty() => "-".to_string(),
        (nodes, true) => nodes + " (promoted)",
        (nodes, false) => nodes,
    };
    places.iter().map(|place| (place.instance.as_str(), nodes(place))).collect()
}

fn print_outcome(session: &mut Session, outlook: &Outlook) -> Outcome {
    let (before, after) = (rows(&outlook.before), rows(&outlook.after));
    if session.printer.json {
        let Outlook { casualties, notes, quorate, .. } = outlook;
        let effects = Vec::from_iter(outlook.pending.iter().chain(&outlook.effects));
        let json = serde_json::json!({
            "effects": effects, "before": before, "after": after, "casualties": casualties, "notes": notes,
            "quorate": quorate,
        });
        return session.printer.print_json(&json);
    }
    let mut out =
        format!("What would happen:\n{}\nWhere everything would run:\n", outlook.text(true));
    let width = before.iter().map(|(r, _)| r.len()).max().unwrap_or(0);
    for (resource, before) in &before {
        let after = after.iter().find(|(r, _)| r == resource).map_or("-", |(_, n)| n);
        let arrow = if after == before { before.clone() } else { format!("{before} -> {after}") };
        out.push_str(&format!("  {resource:width$}  {arrow}\n"));
    }
    session.printer.print(&out);
    Ok(())
}

/// `configure simulate`: what the changes would cause.
pub fn uncommitted(session: &mut Session, call: &Call<'_>) -> Outcome {
    let words = call.texts();
    let known = |w: &String| {
        let is_option = matches!(&**w, "nograph" | "scores" | "utilization" | "actions");
        is_option || w.bytes().all(|b| b == b'v')
    };
    if !words.iter().all(known) {
        return Err(call.usage());
    }
    let has = |w: &str| words.iter().any(|x| x == w);
    let (current, wanted) = editor::on_current_cib(session)?;
    let cib = predict::document(&current, wanted.root())?;
    let mut arguments = vec!["-R".to_string()];
    arguments.extend(has("scores").then(|| "-s".to_string()));
    arguments.extend(has("utilization").then(|| "-U".to_string()));
    crate::status::run_simulate(session, &cib, arguments)
}

/// `commit --dry-run`: the difference and what it would cause.
pub fn preview(session: &mut Session) -> Outcome {
    editor::pass_holds(session)?;
    let verdict = editor::verify(session, false)?;
    let editor = open(session)?;
    let start = editor.start.clone();
    let wanted = editor.now.clone();
    let outlook = editor::outlook(session)?;
    if let (false, Some(editor)) = (session.interactive, &mut session.editor) {
        // The end of a batch must not commit what it only wanted to see.
        (editor.pending, editor.is_previewed) = (editor.explicit.clone(), true);
    }
    editor::print_preview(session, &start, &wanted, &outlook)?;
    if verdict.shape + verdict.other > 0 {
        return Err("the checks found errors; a commit would be refused".into());
    }
    Ok(())
}

/// `lint`
pub fn lint(session: &mut Session, _call: &Call<'_>) -> Outcome {
    open(session)?;
    let Session { editor: Some(editor), agents, .. } = session else { return Ok(()) };
    let mut findings = crm_client::problems::advice::lint(&editor.now, agents.as_mut());
    let configuration = editor.now.clone();
    if session.access.is_live() && on_corosync::is_selected() {
        on_corosync::adjust_lint(&configuration, &mut findings);
    }
    if session.printer.json {
        let all: Vec<serde_json::Value> = findings
            .iter()
            .map(|f| serde_json::json!({ "rule": f.code, "object": f.subject, "message": f.text, "help": f.help() }))
            .collect();
        return session.printer.print_json(&all);
    }
    let mut out = String::new();
    for finding in &findings {
        let object = finding.subject.as_deref().unwrap_or_default();
        out.push_str(&format!("{object}: {} [{}]\n", finding.text, finding.code));
        if !finding.steps.is_empty() {
            out.push_str(&format!("  help: {}\n", finding.help()));
        }
    }
    if findings.is_empty() {
        out.push_str("no mistakes found\n");
    }
    session.printer.print(&out);
    Ok(())
}
