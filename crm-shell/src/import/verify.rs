//! Reads back what the cluster has made of an imported keepalived.conf.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crm_client::sys::interrupted;
use crm_core::cib::Element;
use crm_core::model::status::history::{Operation, base};
use crm_core::model::status::{self, NodeState};
use crm_import::config::Pairs;
use crm_import::{Import, Router};
use crm_language::message::Message;

use super::keepalived;
use super::poll::POLL;
use crate::daemon;
use crate::progress::Progress;
use crate::session::{Outcome, Session};

/// The limit for the routers' start, and for a move of the addresses.
const WAIT: Duration = Duration::from_secs(30);
/// How long all routers may be in FAULT, as during the restart of a service, before the import is given up.
const LONGEST_FAULT: Duration = Duration::from_secs(3);
/// How long the routers are watched if no check is affected. They may track other checks than before.
const ROUTER_REACTION: Duration = Duration::from_secs(1);
/// The longest that slow checks are watched.
const LONGEST_WATCH: Duration = Duration::from_secs(120);

/// What a router has published on a node, in the attribute with this suffix.
fn published<'a>(node: NodeState<'a>, router: &Router, suffix: &str) -> Option<&'a str> {
    node.attribute(&format!("{}{suffix}", router.attribute.as_ref()?))
}

fn is_in(node: NodeState<'_>, router: &Router, state: &str) -> bool {
    published(node, router, "-state").is_some_and(|it| it.split(' ').next() == Some(state))
}

/// The routers for which some node is master.
pub fn mastered<'a>(cib: &Element, import: &'a Import) -> Vec<&'a Router> {
    let has_master = |it: &&Router| status::node_states(cib).any(|node| is_in(node, it, "MASTER"));
    import.routers.iter().filter(has_master).collect()
}

/// A node is master, or listens to a router outside the cluster: only then does a backup not bid.
fn is_served(cib: &Element, router: &Router) -> bool {
    let defers =
        |node| is_in(node, router, "BACKUP") && published(node, router, "") == Some("-INFINITY");
    router.attribute.is_none()
        || status::node_states(cib).any(|node| is_in(node, router, "MASTER") || defers(node))
}

/// Whether the router is in FAULT wherever it runs, so that no election is under way.
fn has_no_candidate(cib: &Element, router: &Router) -> bool {
    let mut nodes =
        status::node_states(cib).filter(|it| published(*it, router, "-state").is_some());
    nodes.all(|node| is_in(node, router, "FAULT"))
}

/// Waits until the routers have a master again, and warns if they do not.
pub fn await_masters(session: &mut Session, routers: &[&Router]) {
    let mut cib = || session.access.cib();
    if !super::poll::until(WAIT, || {
        cib().is_ok_and(|cib| routers.iter().all(|it| is_served(&cib, it)))
    }) {
        session.warn("some addresses still have no master; check 'crm status'");
    }
}

/// Whether none of the routers runs on a node any more. Their attributes go shortly after their stop.
pub fn have_stopped(session: &mut Session, routers: &[Router], node: &str) -> bool {
    let runs = |own: NodeState<'_>| routers.iter().any(|it| published(own, it, "-state").is_some());
    let mut cib = || session.access.cib();
    super::poll::until(WAIT / 3, || {
        cib().is_ok_and(|cib| !status::node_named(&cib, node).is_some_and(runs))
    })
}

/// The resources that could not be started or probed on a node.
pub fn failed(cib: &Element, node: &str) -> BTreeSet<String> {
    let has_failed = |operation: Operation<'_>| {
        let code = operation.exit_code();
        // The OCF codes from 2 to 6 are errors of configuration or installation.
        matches!(code, Some(2..=6)) || (operation.name() == "start" && code == Some(1))
    };
    let all = status::node_named(cib, node).into_iter().flat_map(NodeState::resources);
    all.filter(|it| it.operations().any(has_failed)).map(|it| base(it.id()).to_owned()).collect()
}

fn could_not_start(resources: &BTreeSet<String>) -> String {
    let names: Vec<_> = resources.iter().map(String::as_str).collect();
    format!("could not start on this host: {}", names.join(", "))
}

pub fn warn_of_failures(session: &mut Session, node: &str) {
    let all = session.access.cib().map(|cib| failed(&cib, node)).unwrap_or_default();
    if !all.is_empty() {
        session.warn(format!("{}; 'crm status' shows why", could_not_start(&all)));
    }
}

/// Fails if an imported resource could not start, unless the group goes on without it, or it had failed `before`.
/// `own` is the translation of this host's file alone.
pub fn expect_started(
    session: &mut Session,
    own: &Import,
    node: &str,
    before: Option<&Element>,
) -> Outcome {
    let earlier = before.map(|cib| failed(cib, node)).unwrap_or_default();
    let critical = own.config.primitives().filter(|it| it.meta.get("critical") != Some("false"));
    let critical: BTreeSet<&str> = critical.map(|it| &*it.id).collect();
    let mut all = failed(&session.access.cib()?, node);
    all.retain(|id| critical.contains(&**id) && !earlier.contains(id));
    match all.is_empty() {
        true => Ok(()),
        false => {
            Err(Message::error(could_not_start(&all)).help("'crm history events' shows why").into())
        }
    }
}

/// Waits until this host's routers have published a state, and unless keepalived is still in charge, a settled one.
pub fn await_routers(
    session: &mut Session,
    routers: &[Router],
    node: &str,
    takes_over: bool,
) -> Outcome {
    let _line = Progress::begin(&session.printer, "waiting for the first election");
    let end = Instant::now() + WAIT;
    loop {
        let cib = session.access.cib()?;
        let own = status::node_named(&cib, node);
        let is_ready = |router: &Router, own| {
            published(own, router, "-state").is_some()
                && (takes_over || !is_in(own, router, "LISTENING"))
        };
        let mut electing = routers.iter().filter(|it| it.attribute.is_some());
        let Some(late) = electing.find(|it| !own.is_some_and(|own| is_ready(it, own))) else {
            break;
        };
        if Instant::now() >= end || interrupted() {
            let why = own.and_then(|own| published(own, late, "-why")).unwrap_or("it does not run");
            return Err(Message::error(format!("{} has no state on this host: {why}", late.id))
                .help("'crm history events' shows why; then run the same import again")
                .into());
        }
        sleep(POLL);
    }
    // A cluster that stays busy is judged by what follows.
    let _ = daemon::idle_within(session, WAIT / 3);
    Ok(())
}

/// Fails if keepalived is master of an instance, among `served`, which the cluster would not serve here.
pub fn expect_healthy(
    session: &mut Session,
    cib: &Element,
    routers: &[Router],
    node: &str,
    served: &[&Router],
) -> Outcome {
    let Some(own) = status::node_named(cib, node) else { return Ok(()) };
    for router in routers.iter().filter(|it| is_in(own, it, "FAULT")) {
        let why = published(own, router, "-why").unwrap_or("FAULT");
        let text = format!("{} cannot serve on this host ({why})", router.id);
        if served.contains(&router) {
            return Err(Message::error(format!("{text}, although keepalived was master"))
                .help("correct the check, or remove it from the file")
                .into());
        }
        session.warn(text);
    }
    Ok(())
}

/// How long a check may take to change its verdict to failed.
fn time_to_fail(params: &Pairs) -> Duration {
    let time = |name| params.get(name)?.strip_suffix('s')?.parse::<f64>().ok();
    let interval = time("interval").unwrap_or(1.0);
    let fall = params.get("fall").and_then(|it| it.parse().ok()).unwrap_or(1.0);
    let seconds = interval * fall + time("timeout").unwrap_or(interval);
    Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
}

/// What may have changed the verdicts of the checks, with the CIB from before it.
#[derive(Clone, Copy)]
pub enum Since<'a> {
    /// The end of keepalived, on which any check may depend.
    Takeover(&'a Element),
    /// A commit, which matters only to the checks that it has changed or brought to this node.
    Commit(&'a Element),
}

impl Since<'_> {
    fn affects(self, check: &str, node: &str, now: &Element) -> bool {
        let Since::Commit(before) = self else { return true };
        let has_run =
            status::node_named(before, node).is_some_and(|own| own.attribute(check).is_some());
        !has_run || definition(before, check) != definition(now, check)
    }
}

fn definition<'a>(cib: &'a Element, resource: &str) -> Option<&'a Element> {
    cib.at(&["configuration", "resources"])?.find_id(resource)
}

/// Watches until every affected check has had the time to fail, and fails unless the `served` routers have a master
/// then. After a takeover, it also fails for a check that passed before and no longer does.
pub fn watch(
    session: &mut Session,
    own: &Import,
    node: &str,
    served: &[&Router],
    since: Since<'_>,
) -> Outcome {
    let before = match since {
        Since::Takeover(cib) => Some(cib),
        Since::Commit(_) => None,
    };

    let _line = Progress::begin(&session.printer, "watching the checks");
    let checks = || own.config.primitives().filter(|it| it.agent == "ocf:crm:check");
    let needs_placeholder = checks().any(|it| it.params.get("placeholder").is_some());
    if before.is_some()
        && needs_placeholder
        && !super::poll::until(WAIT, keepalived::has_placeholder)
    {
        let message = Message::error("the placeholder for keepalived does not run");
        return Err(message.help("see /var/log/crm/check.log").into());
    }

    let now = session.access.cib()?;
    let affected = checks().filter(|check| since.affects(&check.id, node, &now));
    let slowest =
        affected.map(|check| time_to_fail(&check.params)).max().unwrap_or(ROUTER_REACTION);
    if slowest > LONGEST_WATCH {
        session.warn(format!(
            "the checks are watched for {} s, but one needs {} s to fail; look at 'crm status' after that",
            LONGEST_WATCH.as_secs(),
            slowest.as_secs()
        ));
    }
    let earlier = before.and_then(|cib| status::node_named(cib, node));
    let has_passed = |id: &&str| earlier.and_then(|it| it.attribute(id)) == Some("1");
    // The attribute of a file is its number, and no verdict.
    let passing = checks().filter(|it| it.params.get("file").is_none()).map(|it| &*it.id);
    let passing: Vec<&str> = passing.filter(has_passed).collect();
    let end = Instant::now() + slowest.min(LONGEST_WATCH) + POLL * 5;
    let mut had_candidates = Instant::now();
    loop {
        let (is_over, cib) = (Instant::now() >= end, session.access.cib()?);
        let state = status::node_named(&cib, node);
        let value = |name: &str| state.and_then(|it| it.attribute(name));
        if let Some(id) = passing.iter().find(|id| value(id) == Some("0")) {
            let why = value(&format!("{id}-why")).unwrap_or("failed");
            let text =
                format!("the check {id} passed while keepalived ran, and no longer does ({why})");
            return Err(Message::error(text).help("remove from it what needs keepalived").into());
        }
        if !served.iter().any(|it| has_no_candidate(&cib, it)) {
            had_candidates = Instant::now();
        }
        let is_hopeless = had_candidates.elapsed() > LONGEST_FAULT;
        match served.iter().find(|it| !is_served(&cib, it)) {
            None if is_over => return Ok(()),
            Some(router) if is_hopeless || Instant::now() >= end + WAIT / 2 => {
                let why = state.and_then(|it| published(it, router, "-why")).unwrap_or("no state");
                return Err(
                    format!("no node is master for {} any more; here: {why}", router.id).into()
                );
            }
            _ if interrupted() => {
                return Err(
                    "interrupted: the import is in force, but not verified; check 'crm status'"
                        .into(),
                );
            }
            _ => sleep(POLL * 2),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_affects_only_the_checks_that_are_changed_or_new_on_the_node() {
        let cib = |command: &str| {
            let text = format!(
                "<cib><configuration><resources><primitive id='chk'><instance_attributes>\
                 <nvpair name='command' value='{command}'/></instance_attributes></primitive></resources></configuration>\
                 <status><node_state uname='n1'><transient_attributes><instance_attributes><nvpair name='chk' value='1'/>\
                 </instance_attributes></transient_attributes></node_state></status></cib>"
            );
            crm_core::cib::parse(&text).unwrap()
        };
        let before = cib("true");

        assert!(!Since::Commit(&before).affects("chk", "n1", &before));
        assert!(Since::Commit(&before).affects("chk", "n1", &cib("false")));
        assert!(Since::Commit(&before).affects("chk", "n2", &before));
        assert!(Since::Takeover(&before).affects("chk", "n1", &before));
    }
}
