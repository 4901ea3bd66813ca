//! What was fenced, from the history that the cluster keeps in the status.

use crm_client::access::Access;
use crm_client::describe::offset_time;
use crm_core::cib::Element;
use crm_core::model::status::StatusMut;
use crm_core::model::status::fencing::{self, State};

use super::Scene;
use super::sections::Section;
use crate::render::report::Part;

fn word(state: State) -> &'static str {
    match state {
        State::Pending => "pending",
        State::Failed => "failed",
        State::Successful => "successful",
    }
}

/// `extended-status` of an attempt under way: a device is at work.
const EXECUTING: &str = "1";

/// One attempt, with the defaults that Pacemaker shows for missing fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt<'a> {
    /// The node that was to be fenced.
    pub target: &'a str,
    /// `reboot`, `off`, `on`.
    pub action: &'a str,
    /// The node that asked the device; not said before it has ended.
    pub delegate: Option<&'a str>,
    /// Who wanted it.
    pub client: &'a str,
    /// The node that speaks for the client.
    pub origin: &'a str,
    /// How far it has come.
    pub state: State,
    /// Why not.
    pub reason: Option<&'a str>,
    /// When it ended, in seconds of the epoch; 0 before.
    pub completed: i64,
}

/// Adds to the history of a document what the cluster has under way now, which no status records.
pub fn add_pending(cib: &mut Element, access: &mut dyn Access) {
    // Who cannot be asked has nothing under way: a file, or a daemon that is just lost.
    let Ok(state) = access.state(None) else { return };
    for one in &state.fencing {
        StatusMut::new(cib).show_pending_fencing(fencing::Attempt {
            target: &one.target,
            action: &one.action,
            client: &one.client,
            origin: &one.executor,
            ..fencing::Attempt::default()
        });
    }
}

/// All attempts that are recorded, newest first, and before them those that are under way.
pub fn attempts(cib: &Element) -> Vec<Attempt<'_>> {
    fencing::attempts(cib).rev().filter_map(shown).collect()
}

fn shown<'a>(recorded: fencing::Attempt<'a>) -> Option<Attempt<'a>> {
    let some = |text: &'a str| Some(text).filter(|text| !text.is_empty());
    Some(Attempt {
        target: some(recorded.target)?,
        action: some(recorded.action).unwrap_or("reboot"),
        delegate: some(recorded.delegate),
        client: recorded.client,
        origin: some(recorded.origin).unwrap_or(recorded.delegate),
        state: recorded.state,
        reason: some(recorded.reason),
        completed: i64::try_from(recorded.completed).unwrap_or(0),
    })
}

/// Leaves of attempts that are alike only the newest: the same action on the same node with the
/// same end, and for those that failed by the same node.
fn reduced(all: Vec<Attempt<'_>>) -> Vec<Attempt<'_>> {
    let mut kept: Vec<Attempt<'_>> = Vec::new();
    for one in all {
        let alike = |k: &Attempt<'_>| {
            let same = k.target == one.target && k.action == one.action;
            let as_well = one.state == State::Successful || k.delegate == one.delegate;
            same && k.state == one.state && as_well
        };
        if one.state == State::Pending || !kept.iter().any(alike) {
            kept.push(one);
        }
    }
    kept
}

/// The node from which a later attempt of the same kind worked: the same node if there is one.
fn later_success<'a>(of: &Attempt<'a>, all: &[Attempt<'a>]) -> Option<&'a str> {
    let later = all.iter().take_while(|a| *a != of).filter(|a| {
        let same = a.target == of.target && a.action == of.action;
        a.state == State::Successful && same && a.completed > of.completed
    });
    let from: Vec<&str> = later.map(|a| a.delegate.unwrap_or("some node")).collect();
    from.iter()
        .find(|n| Some(**n) == of.delegate || of.delegate.is_none())
        .or(from.first())
        .copied()
}

/// An attempt in one line; `all` are those beside which it is told.
pub fn words(of: &Attempt<'_>, all: &[Attempt<'_>], whole: bool, technical: bool) -> String {
    let action = match of.action {
        "on" => "unfencing",
        "off" => "turning off",
        other => other,
    };
    let (origin, state) = (of.origin, word(of.state));
    let failed = of.state == State::Failed;
    let reason = of.reason.filter(|_| failed).map_or(String::new(), |r| format!(" ({r})"));
    let ended = of.state != State::Pending;
    let time = offset_time(of.completed);
    let mut out = format!("{action} of {}", of.target);
    if technical {
        let delegate = of.delegate.map_or(String::new(), |d| format!("delegate={d}, "));
        let when = match (whole, failed) {
            (true, _) => "completed",
            (false, false) => "last-successful",
            (false, true) => "last-failed",
        };
        let when = if ended { format!(", {when}='{time}'") } else { String::new() };
        let client = of.client;
        out.push_str(&format!(
            " {state}{reason}: {delegate}client={client}, origin={origin}{when}"
        ));
    } else {
        let by = of.delegate.map_or(String::new(), |d| format!(" by {d}"));
        let last = if whole { "" } else { " last" };
        let at = if ended { format!(" at {time}") } else { String::new() };
        out.push_str(&format!("{by} for {}@{origin}{last} {state}{reason}{at}", of.client));
    }
    if let Some(node) = later_success(of, all).filter(|_| failed) {
        out.push_str(&format!(" (a later attempt from {node} succeeded)"));
    }
    out
}

/// What `stonith_admin --history` tells of a node, or of all: every attempt, or only the newest
/// that worked.
pub fn told<'a>(cib: &'a Element, target: Option<&str>, every: bool) -> Vec<Attempt<'a>> {
    let mut all = attempts(cib);
    all.retain(|a| target.is_none_or(|t| a.target.eq_ignore_ascii_case(t)));
    if !every {
        all.retain(|a| a.state == State::Successful);
        all.truncate(1);
    }
    all
}

fn all_of<'a>(scene: &Scene<'a>) -> Vec<Attempt<'a>> {
    let cib: &'a Element = scene.cib;
    let all = attempts(cib);
    if scene.options.whole_fencing { all } else { reduced(all) }
}

/// The lines of the attempts that have come so far.
pub fn items(scene: &Scene<'_>, states: &[State]) -> Vec<Part> {
    let has = |section| scene.options.sections.has(section);
    let whole = [Section::FencingFailed, Section::FencingPending, Section::FencingSucceeded];
    let whole = whole.into_iter().all(has);
    let all = all_of(scene);
    let wanted = |a: &&Attempt<'_>| states.contains(&a.state) && shows(scene, a);
    let chosen = all.iter().filter(wanted);
    chosen.map(|a| Part::item(words(a, &all, whole, scene.options.detail))).collect()
}

fn shows(scene: &Scene<'_>, attempt: &Attempt<'_>) -> bool {
    scene
        .cluster
        .node_named(attempt.target)
        .map_or(scene.options.node.is_none(), |node| scene.view.wants_node(node))
}

/// The element with all of them, if there are any.
pub fn element(scene: &Scene<'_>) -> Option<Element> {
    let all = all_of(scene);
    let mut list = Element::new("fence_history");
    all.iter().filter(|a| shows(scene, a)).for_each(|one| list.push(event(one)));
    let some = list.children().next().is_some();
    some.then_some(list)
}

/// An attempt as XML.
pub fn event(one: &Attempt<'_>) -> Element {
    let mut event = Element::new("fence_event")
        .with("action", one.action)
        .with("target", one.target)
        .with("client", one.client)
        .with("origin", one.origin);
    match one.state {
        State::Pending => {
            event.set_attr("status", "pending");
            event.set_attr("extended-status", EXECUTING);
        }
        State::Failed => {
            event.set_attr("status", "failed");
            one.reason.into_iter().for_each(|reason| event.set_attr("exit-reason", reason));
        }
        State::Successful => event.set_attr("status", "success"),
    }
    if let Some(delegate) = one.delegate {
        event.set_attr("delegate", delegate);
    }
    if one.state != State::Pending {
        event.set_attr("completed", offset_time(one.completed));
    }
    event
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history() -> Element {
        crm_core::cib::parse(
            "<cib><status><fence_history>\
             <fence_event target='a' action='reboot' delegate='b' client='x' status='failed' \
             exit-reason='no power' completed='100'/>\
             <fence_event target='a' action='reboot' delegate='c' client='x' status='success' \
             completed='200'/>\
             <fence_event target='a' action='reboot' delegate='b' client='x' status='failed' \
             completed='300'/></fence_history></status></cib>",
        )
        .unwrap()
    }

    #[test]
    fn a_failure_says_that_a_later_attempt_worked() {
        let cib = history();
        let all = attempts(&cib);
        assert_eq!(all.iter().map(|a| a.completed).collect::<Vec<_>>(), [300, 200, 100]);
        assert_eq!(later_success(&all[2], &all), Some("c"));
        assert_eq!(later_success(&all[0], &all), None);
        let text = words(&all[2], &all, true, false);
        assert!(text.starts_with("reboot of a by b for x@b failed (no power) at 1970"), "{text}");
        assert!(text.ends_with("(a later attempt from c succeeded)"), "{text}");
    }

    #[test]
    fn of_a_node_the_newest_that_worked_is_told_or_every_one() {
        let cib = history();
        let newest = told(&cib, Some("a"), false);
        assert_eq!(newest.len(), 1);
        let newest = words(&newest[0], &newest, false, true);
        assert!(newest.starts_with("reboot of a successful: delegate=c, client=x, origin=c, "));
        assert_eq!(told(&cib, None, true).len(), 3);
        assert!(told(&cib, Some("b"), true).is_empty());
    }

    #[test]
    fn what_is_under_way_comes_first_and_has_no_end() {
        let mut cib = history();
        let under_way =
            "<fence_event target='a' action='off' client='x' origin='c' status='pending'/>";
        let event = crm_core::cib::parse(under_way).unwrap();
        cib.child_or_insert("status").child_or_insert("fence_history").push(event);
        let all = attempts(&cib);
        assert_eq!(words(&all[0], &all, true, false), "turning off of a for x@c pending");
        let technical = words(&all[0], &all, false, true);
        assert_eq!(technical, "turning off of a pending: client=x, origin=c");
        assert_eq!(told(&cib, Some("a"), true).len(), 4);
        assert_eq!(told(&cib, Some("a"), false)[0].state, State::Successful);
        assert_eq!(reduced(all)[0].state, State::Pending);
    }

    #[test]
    fn of_attempts_that_are_alike_the_newest_is_left() {
        let cib = history();
        let left = reduced(attempts(&cib));
        assert_eq!(left.iter().map(|a| a.completed).collect::<Vec<_>>(), [300, 200]);
    }
}
