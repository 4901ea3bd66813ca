//! What `configure verify`, `lint` and `assess` add to a health check. It concerns the configuration, and fails no check.

use crm_assess::{Baseline, Scope};
use crm_client::predict::{Predictor, Snapshot};
use crm_client::problems::Assessment;
use crm_language::check::{self, Context};
use crm_language::configuration::Configuration;
use crm_language::lint;
use crm_language::message::Message;

use crate::conf_file::on_corosync;
use crate::session::{Failure, Session};

/// How many findings of each command are shown.
const SHOWN: usize = 5;
/// The rules of `lint` whose findings are problems of a running cluster.
const REPORTED: [&str; 4] = ["no-fencing", "unit-enabled", "maintenance", "unmanaged"];

type Finding = (String, String);

pub(super) fn collect(session: &mut Session, it: &Assessment) -> Result<Vec<Message>, Failure> {
    // What is hidden from a user would seem to be missing.
    if !session.access.is_live() || session.access.sight()?.is_partial() {
        return Ok(Vec::new());
    }
    let configuration = Configuration::new(&it.cib);
    let mut all = messages("configure verify", verify(session, &configuration));
    all.extend(messages("lint", lint(session, &configuration)));
    if it.is_small() {
        all.extend(messages("assess", assess(session, it).unwrap_or_default()));
    }
    Ok(all)
}

fn messages(command: &str, mut findings: Vec<Finding>) -> Vec<Message> {
    let more = findings.split_off(findings.len().min(SHOWN)).len();
    let message = |(text, help): Finding| Message {
        help: Some(help).filter(|it| !it.is_empty()),
        ..Message::info(format!("{text} [{command}]"))
    };
    let rest =
        (more > 0).then(|| Message::info(format!("'crm {command}' has {more} more findings")));
    findings.into_iter().map(message).chain(rest).collect()
}

fn verify(session: &mut Session, configuration: &Configuration) -> Vec<Finding> {
    let mut context = Context { configuration, agents: session.agents.as_mut() };
    let all = configuration
        .objects()
        .into_iter()
        .flat_map(|object| check::semantic(&mut context, &object));
    all.filter(|it| it.blocks).map(|it| (it.text, it.help.unwrap_or_default())).collect()
}

fn lint(session: &mut Session, configuration: &Configuration) -> Vec<Finding> {
    let mut all = lint::check(configuration, session.agents.as_mut());
    if on_corosync::is_selected() {
        on_corosync::adjust_lint(configuration, &mut all);
    }
    all.retain(|it| !REPORTED.contains(&it.rule));
    all.into_iter().map(|it| (format!("{}: {}", it.object, it.text), it.help)).collect()
}

/// The other failures that a service would not survive, although it is protected against the loss of a node. If the cluster
/// cannot be simulated, that is a problem already.
fn assess(session: &mut Session, it: &Assessment) -> Option<Vec<Finding>> {
    let protected = it.services.iter().filter(|it| it.protected == Some(true));
    let scope = Scope { pairs: false, resources: protected.map(|it| it.name.clone()).collect() };
    let snapshot = Some(Snapshot::new(it.cib.clone())).filter(|_| !scope.resources.is_empty())?;
    let (cib, settings) =
        Predictor::new(session.access.as_mut(), &snapshot).ok()?.baseline_input().ok()?;
    let report =
        crm_assess::assess(&Baseline::new(&cib, &settings).ok()?, &scope, &|_, _| true).ok()?;
    let finding = |it: &crm_assess::Finding| {
        (
            format!("{}: {}", crm_assess::headline(it), it.cause.reasons.join("; ")),
            it.cause.remedies.join("; "),
        )
    };
    Some(report.findings.iter().map(finding).collect())
}
