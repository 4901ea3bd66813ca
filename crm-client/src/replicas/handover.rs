//! Whether a remaining copy of replicated data can take over during planned work, such as a standby or a move.
//!
//! A *copy* is the instance of a DRBD or MySQL clone on one node, and the data's *users* are the clone and all that
//! must run with it. [`Replicated::hindrance`] divides the copies into those that the work, a [`Departure`], rules out,
//! and those that stay. If clients depend on one that is ruled out, the best of the others must be able to take over.
//!
//! For example, A is primary and B is resynchronizing. A standby of A is hindered until B has caught up, but a standby
//! of B is not hindered at all. A copy is *current* if it has all data, and *banned* while a constraint of DRBD's
//! fence handler or of the daemon forbids its promotion.

use crm_core::scalar::condition::{REPLICATION_DELAYED, REPLICATION_FILTERED, UNFIT_AS_PRIMARY};

use super::{Presence, Replica, Replicated, Verdict};

/// What planned work stops or moves.
#[derive(Clone, Copy, Debug)]
pub enum Departure<'a> {
    /// Everything stops on these nodes.
    Nodes(&'a [String]),
    /// A resource (first) leaves a node (second). Without a node, it leaves the one on which it runs.
    From(&'a str, Option<&'a str>),
    /// A resource (first) moves to a node (second).
    To(&'a str, &'a str),
}

/// Why the work should not begin yet, from the mildest reason to the worst. Each has a clause that names the copy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hindrance {
    /// The copy is starting or resynchronizing, so it is enough to wait.
    CatchingUp(String),
    /// The copy can take over, but its replication leaves out some changes.
    Filtered(String),
    /// The copy applies changes only after a configured delay, and cannot take over before it has applied them.
    Delayed(String),
    /// The copy is current, but its server's options are unfit for a primary.
    Misconfigured(String),
    /// The copy cannot take over, and nothing indicates that waiting will help.
    Unusable(String),
}

impl Replicated {
    /// Why no remaining copy can take over after `departure`. `is_busy` is true while the cluster carries out its plan.
    ///
    /// Returns `None` if a copy can take over, if no takeover is needed, or if there is no copy to wait for.
    pub fn hindrance(&self, departure: Departure<'_>, is_busy: bool) -> Option<Hindrance> {
        let (ruled_out, staying): (Vec<&Replica>, Vec<&Replica>) =
            self.copies.iter().partition(|copy| self.is_ruled_out(copy, departure));

        let needs_takeover =
            self.is_managed && ruled_out.iter().any(|copy| copy.is_needed_by_clients(departure));
        if !needs_takeover {
            return None;
        }

        // Without any candidate there is nothing to wait for; the guard's prediction reports that outage.
        let candidates = staying.into_iter().filter(|copy| copy.is_takeover_candidate());
        let obstacles: Vec<_> = candidates.map(|copy| self.obstacle(copy, is_busy)).collect();

        // One candidate without an obstacle is enough. Otherwise the mildest obstacle counts.
        if obstacles.contains(&None) {
            return None;
        }
        obstacles.into_iter().flatten().min()
    }

    /// Whether `departure` rules out a copy as the place where the service runs.
    fn is_ruled_out(&self, copy: &Replica, departure: Departure<'_>) -> bool {
        match departure {
            Departure::Nodes(nodes) => nodes.iter().any(|node| copy.is_on(node)),
            Departure::From(id, Some(node)) => self.users.contains(id) && copy.is_on(node),
            Departure::From(id, None) => self.users.contains(id) && copy.is_promoted,
            // A move to one node rules out the copies on all others.
            Departure::To(id, node) => self.users.contains(id) && !copy.is_on(node),
        }
    }

    /// Why a copy cannot take over at present. While the cluster `is_busy` with its plan, a copy that does not run may
    /// be about to start, so it counts as catching up.
    pub fn obstacle(&self, copy: &Replica, is_busy: bool) -> Option<Hindrance> {
        let may_be_starting = !copy.is_active && is_busy;
        let is_ban_ending = copy.is_banned_by_daemon && copy.is_active && self.is_current(copy);
        if copy.resync.is_some() || may_be_starting || is_ban_ending {
            return Some(Hindrance::CatchingUp(self.describe(copy)));
        }

        let is_usable = copy.is_active && self.is_current(copy) && !copy.is_banned;
        if !is_usable {
            return Some(Hindrance::Unusable(self.describe(copy)));
        }

        self.configured_hindrance(copy)
    }

    /// Whether a copy has all data, according to its MySQL agent or to DRBD.
    fn is_current(&self, copy: &Replica) -> bool {
        let is_mysql = self.drbd.is_none();
        if is_mysql {
            return copy.verdict == Verdict::Current;
        }
        if let Some(status) = &copy.drbd {
            return status.is_current();
        }

        // For a node that has just started DRBD, only the primary's view is available.
        let mut statuses = self.copies.iter().filter_map(|other| other.drbd.as_ref());
        match statuses.find(|status| status.primary) {
            Some(primary) => primary.has_good_peer(),
            // Nothing is known against the copy, unless its agent reports that it cannot read DRBD's state.
            None => !copy.is_unreadable,
        }
    }

    /// The hindrance for a copy whose agent reports a delay, a filter, or options that are unfit for a primary.
    fn configured_hindrance(&self, copy: &Replica) -> Option<Hindrance> {
        let reports = |code: &str| copy.conditions.iter().any(|condition| condition.code == code);
        let subject = format!("the copy of {} on {}", self.name(), copy.node);

        let unfit = copy.conditions.iter().find(|condition| condition.code == UNFIT_AS_PRIMARY);
        if let Some(condition) = unfit {
            return Some(Hindrance::Misconfigured(format!("{subject}: {}", condition.text)));
        }
        if reports(REPLICATION_DELAYED) {
            return Some(Hindrance::Delayed(format!(
                "{subject} replicates with a configured delay"
            )));
        }

        // The primary's own filter keeps changes from every replica.
        let mut conditions = self
            .copies
            .iter()
            .filter(|other| other.is_promoted)
            .flat_map(|primary| &primary.conditions);
        let is_log_filtered = conditions.any(|condition| condition.code == REPLICATION_FILTERED);
        (reports(REPLICATION_FILTERED) || is_log_filtered).then(|| {
            Hindrance::Filtered(format!(
                "{subject} lacks the changes that a replication filter leaves out"
            ))
        })
    }
}

impl Replica {
    fn is_on(&self, node: &str) -> bool {
        self.node.eq_ignore_ascii_case(node)
    }

    /// Whether clients may depend on this copy, so that `departure` requires another one to take over.
    fn is_needed_by_clients(&self, departure: Departure<'_>) -> bool {
        // Clients have already lost such a copy, or are losing it regardless of the work.
        if self.is_failed || self.presence != Presence::Available {
            return false;
        }
        if self.is_promoted {
            return true;
        }

        // A DRBD primary without a disk reads from a current secondary, so that is needed too if the work stops it.
        let stops_whole_node = matches!(departure, Departure::Nodes(_));
        stops_whole_node && self.drbd.as_ref().is_some_and(|status| status.is_current())
    }

    /// Whether the cluster runs or will start this copy, and it is meant to have data of its own.
    fn is_takeover_candidate(&self) -> bool {
        let is_diskless_client = self.drbd.as_ref().is_some_and(|status| status.is_client());
        self.presence == Presence::Available && self.is_assigned && !is_diskless_client
    }
}

#[cfg(test)]
mod tests {
    use crm_core::scalar::condition::{Condition, Severity};

    use super::*;

    const SOURCE: &str = "Primary SyncSource Secondary UpToDate Inconsistent";
    const TARGET: &str = "Secondary SyncTarget Primary Inconsistent UpToDate";
    const READY: &str = "Secondary Connected Primary UpToDate UpToDate";

    fn standby(data: &Replicated, node: &str) -> Option<Hindrance> {
        data.hindrance(Departure::Nodes(&[node.into()]), true)
    }

    #[test]
    fn work_waits_for_the_daemon_to_lift_its_ban_on_a_current_copy() {
        let hindrance = |state| {
            let mut data = Replicated::example(&[SOURCE, state]);
            (data.copies[1].is_banned, data.copies[1].is_banned_by_daemon) = (true, true);
            standby(&data, "n1")
        };

        assert!(matches!(hindrance(READY), Some(Hindrance::CatchingUp(_))));
        let disconnected = "Secondary Connecting Unknown UpToDate DUnknown";
        assert!(matches!(hindrance(disconnected), Some(Hindrance::Unusable(_))));
    }

    #[test]
    fn work_waits_only_if_it_needs_a_copy_that_catches_up() {
        let data = Replicated::example(&[SOURCE, TARGET]);
        let waits = Some(Hindrance::CatchingUp(
            "the copy of r0 on n2 is Inconsistent, catching up (40% done, 600 KiB left)".into(),
        ));
        assert_eq!([standby(&data, "n1"), standby(&data, "n2")], [waits.clone(), None]);
        for departure in [
            Departure::To("db", "n2"),
            Departure::From("db", None),
            Departure::From("db", Some("n1")),
        ] {
            assert_eq!(data.hindrance(departure, false), waits);
        }
        for departure in [
            Departure::To("web", "n2"),
            Departure::To("db", "n1"),
            Departure::Nodes(&["n1".into(), "n2".into()]),
        ] {
            assert_eq!(data.hindrance(departure, false), None);
        }
        let three = Replicated::example(&[SOURCE, TARGET, READY]);
        assert_eq!(
            [standby(&three, "n1"), three.hindrance(Departure::To("db", "n2"), false)],
            [None, waits]
        );
    }

    #[test]
    fn a_copy_that_no_node_can_read_does_not_count_as_current() {
        let mut data = Replicated::example(&[SOURCE, READY]);
        data.copies
            .iter_mut()
            .for_each(|it| (it.drbd, it.resync, it.is_unreadable) = (None, None, true));
        assert!(matches!(standby(&data, "n1"), Some(Hindrance::Unusable(_))));
    }

    #[test]
    fn a_replica_takes_over_only_if_its_agent_finds_it_current() {
        let hindrance = |verdict, resync| {
            let running = Replica { is_active: true, is_assigned: true, ..Replica::default() };
            let primary = Replica { node: "n1".into(), is_promoted: true, ..running.clone() };
            let replica = Replica { node: "n2".into(), verdict, resync, ..running };
            let copies = vec![primary, replica];

            standby(
                &Replicated { id: "db".into(), is_managed: true, copies, ..Replicated::default() },
                "n1",
            )
        };
        let unusable =
            |state| Some(Hindrance::Unusable(format!("the copy of db on n2 is {state}")));

        assert_eq!(hindrance(Verdict::Current, None), None);
        assert_eq!(hindrance(Verdict::NotPromotable, None), unusable("not promotable"));
        assert_eq!(hindrance(Verdict::Unknown, None), unusable("in an unknown state"));
        assert!(matches!(
            hindrance(Verdict::NotPromotable, Some(None)),
            Some(Hindrance::CatchingUp(_))
        ));
    }

    #[test]
    fn a_filtered_or_delayed_replica_is_named_before_it_takes_over() {
        let mut data = Replicated { drbd: None, ..Replicated::example(&[SOURCE, READY]) };
        data.copies[1].verdict = Verdict::Current;
        assert_eq!(standby(&data, "n1"), None);

        data.copies[1].conditions.push(Condition::new(
            Severity::Notice,
            REPLICATION_FILTERED,
            "",
            "",
        ));
        assert!(matches!(standby(&data, "n1"), Some(Hindrance::Filtered(_))));

        data.copies[1].conditions[0].code = REPLICATION_DELAYED.into();
        assert!(matches!(standby(&data, "n1"), Some(Hindrance::Delayed(_))));

        data.copies[1].conditions[0].code = UNFIT_AS_PRIMARY.into();
        assert!(matches!(standby(&data, "n1"), Some(Hindrance::Misconfigured(_))));

        data.copies[0].conditions = std::mem::take(&mut data.copies[1].conditions);
        data.copies[0].conditions[0].code = REPLICATION_FILTERED.into();
        assert!(matches!(standby(&data, "n1"), Some(Hindrance::Filtered(_))));
    }

    #[test]
    fn a_primary_that_serves_nobody_is_not_kept() {
        let mut data = Replicated::example(&[SOURCE, TARGET]);
        data.copies[0].is_failed = true;
        assert_eq!(standby(&data, "n1"), None);
    }

    #[test]
    fn a_node_that_has_just_returned_is_waited_for() {
        let mut data = Replicated::example(&["Primary Connecting Unknown UpToDate Outdated", ""]);
        assert!(matches!(standby(&data, "n1"), Some(Hindrance::CatchingUp(_))));
        data.copies[1].is_active = true;
        assert!(matches!(standby(&data, "n1"), Some(Hindrance::Unusable(_))));
        data.copies[1].presence = Presence::Resting;
        assert_eq!(standby(&data, "n1"), None);
    }

    #[test]
    fn the_secondary_of_a_primary_without_a_disk_is_needed() {
        let data = Replicated::example(&[
            "Primary Connected Secondary Diskless UpToDate",
            "Secondary Connected Primary UpToDate Diskless",
        ]);
        assert_eq!(
            [standby(&data, "n1"), standby(&data, "n2")],
            [None, Some(Hindrance::Unusable("the copy of r0 on n1 is Diskless".into()))]
        );
    }
}
