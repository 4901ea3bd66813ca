//! Collecting what the daemon adds to an overview.

use crm_api::proto::{Event, EventQuery};
use crm_core::cib::{Element, upgrade};
use crm_core::model::status;

use super::{Happening, Overview, RECENT, Seen, overview};
use crate::access::Access;
use crate::error::{Error, Result};
use crate::predict::now;
use crate::problems::{Daemon, require_status};

/// The overview of a CIB that was just read from `access`.
///
/// # Errors
/// The user may not read the status, or the schema is unknown.
pub fn take(access: &mut dyn Access, cib: &Element) -> Result<Overview> {
    if access.is_live() {
        require_status(cib)?;
    }
    let seen = if access.is_live() { ask(access) } else { Seen::default() };

    // The daemon answers only when there is a coordinator again. The CIB from before would still show the lost one online.
    let coordinator = seen.state().map(|state| &state.dc).filter(|name| !name.is_empty());
    let is_outdated = coordinator.is_some_and(|name| Some(name.as_str()) != coordinator_in(cib));
    let cib = if is_outdated { &access.cib()? } else { cib };

    let cib = upgrade(cib).map_err(|error| Error::invalid(error.to_string()))?;
    Ok(overview(&cib, &Seen { sight: access.sight()?, ..seen }, now()))
}

fn coordinator_in(cib: &Element) -> Option<&str> {
    status::node_state(cib, status::coordinator(cib)?)?.name()
}

/// What the daemon adds to the CIB. Events are optional; a missing state is reported as a problem.
fn ask(access: &mut dyn Access) -> Seen {
    let mut events = |kinds: &[&str], limit: u32| -> Vec<Event> {
        let kinds = kinds.iter().map(|k| k.to_string()).collect();
        let query = EventQuery {
            kinds,
            limit,
            recent_only: true,
            without_routine: true,
            ..EventQuery::default()
        };
        access.events(&query).unwrap_or_default()
    };
    let kinds = ["membership", "quorum", "dc", "operation", "fencing", "commit", "service"];
    Seen {
        events: worth_seeing(events(&kinds, 200)).into_iter().map(happening).collect(),
        joined: events(&["membership"], 100),
        standby: events(&["attribute"], 100)
            .into_iter()
            .filter(|event| event.action == "standby")
            .map(happening)
            .collect(),
        revisions: access.revisions(None).map(|reply| reply.revisions).unwrap_or_default(),
        daemon: Daemon::ask(access),
        ..Seen::default()
    }
}

/// The newest events; half of the places are for those that mattered, which what happens all day would
/// push out of sight.
fn worth_seeing(events: Vec<Event>) -> Vec<Event> {
    let most = RECENT as usize;
    let matters =
        |e: &Event| e.failed || matches!(e.kind.as_str(), "fencing" | "quorum" | "membership");
    let total = events.len();
    let weighty: Vec<usize> =
        (0..total).rev().filter(|at| matters(&events[*at])).take(most / 2).collect();
    let others = (0..total).rev().filter(|at| !weighty.contains(at));
    let mut chosen: Vec<usize> = others.take(most - weighty.len()).chain(weighty.clone()).collect();
    chosen.sort_unstable();
    let mut at = 0;
    let mut events = events;
    events.retain(|_| {
        at += 1;
        chosen.contains(&(at - 1))
    });
    events
}

fn happening(event: Event) -> Happening {
    Happening {
        time: i64::try_from(event.time_ms / 1000).unwrap_or(i64::MAX),
        node: event.node,
        text: event.text,
        failed: event.failed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_stays_in_sight_behind_daily_work() {
        let event = |seq: u64| Event {
            seq,
            kind: if seq == 3 { "fencing" } else { "operation" }.into(),
            failed: seq == 5,
            ..Event::default()
        };
        let seen = worth_seeing((0..100).map(event).collect());
        let seen: Vec<u64> = seen.into_iter().map(|e| e.seq).collect();
        assert_eq!(seen, [3, 5, 96, 97, 98, 99]);
        assert_eq!(worth_seeing((0..2).map(event).collect()).len(), 2);
    }
}
