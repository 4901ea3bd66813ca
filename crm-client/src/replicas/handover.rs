//! Whether the copies that remain during planned work can take over.

use crm_core::scalar::condition::REPLICATION_FILTERED;

use super::{Presence, Replica, Replicated, Verdict};

/// What planned work takes away.
#[derive(Clone, Copy, Debug)]
pub enum Departure<'a> {
    /// Everything stops on these nodes.
    Nodes(&'a [String]),
    /// A resource leaves this node, or else the one on which it runs.
    From(&'a str, Option<&'a str>),
    /// A resource moves to this node.
    To(&'a str, &'a str),
}

/// Why the work should not begin now. Each has a clause that names the copy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hindrance {
    /// It ends by itself.
    CatchingUp(String),
    /// The copy can take over, but its replication leaves out some changes.
    Filtered(String),
    /// Nothing shows that it will end.
    Unusable(String),
}

impl Replicated {
    /// None if a copy can take over, or if there is none to wait for. `is_busy` tells whether the cluster is carrying out its plan.
    pub fn hindrance(&self, departure: Departure<'_>, is_busy: bool) -> Option<Hindrance> {
        let is = |copy: &Replica, node: &str| copy.node.eq_ignore_ascii_case(node);
        let (leaving, mut staying): (Vec<&Replica>, Vec<_>) =
            self.copies.iter().partition(|copy| match departure {
                Departure::Nodes(nodes) => nodes.iter().any(|node| is(copy, node)),
                Departure::From(id, node) => {
                    self.users.contains(id) && node.map_or(copy.is_promoted, |node| is(copy, node))
                }
                Departure::To(id, node) => self.users.contains(id) && !is(copy, node),
            });
        // A secondary is needed too, if the primary reads from it.
        let is_source = |copy: &Replica| {
            matches!(departure, Departure::Nodes(_))
                && copy.drbd.as_ref().is_some_and(|it| it.is_current())
        };
        let serves = |copy: &&Replica| {
            (copy.is_promoted || is_source(copy))
                && !copy.is_failed
                && copy.presence == Presence::Available
        };
        if !self.is_managed || !leaving.iter().any(serves) {
            return None;
        }
        staying.retain(|it| {
            it.presence == Presence::Available
                && it.is_assigned
                && !it.drbd.as_ref().is_some_and(|it| it.is_client())
        });
        staying.into_iter().map(|copy| self.obstacle(copy, is_busy)).min().flatten()
    }

    /// Why a copy cannot take over now.
    pub fn obstacle(&self, copy: &Replica, is_busy: bool) -> Option<Hindrance> {
        // For a node that has just started DRBD, or has an older release, the primary's view is all there is.
        let is_current = match (
            &copy.drbd,
            self.copies.iter().filter_map(|it| it.drbd.as_ref()).find(|it| it.primary),
        ) {
            _ if self.drbd.is_none() => copy.verdict == Verdict::Current,
            (Some(own), _) => own.is_current(),
            (None, primary) => primary.map_or(!copy.is_unreadable, |it| it.has_good_peer()),
        };
        match () {
            () if copy.resync.is_some() || !copy.is_active && is_busy => {
                Some(Hindrance::CatchingUp(self.describe(copy)))
            }
            () if copy.is_active && is_current && !copy.is_banned => self.filter_of(copy),
            () => Some(Hindrance::Unusable(self.describe(copy))),
        }
    }

    fn filter_of(&self, copy: &Replica) -> Option<Hindrance> {
        let is_filtered = copy.conditions.iter().any(|found| found.code == REPLICATION_FILTERED);

        is_filtered.then(|| {
            let (name, node) = (self.name(), &copy.node);
            Hindrance::Filtered(format!("the copy of {name} on {node} lacks the changes that its replication filter leaves out"))
        })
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
    fn a_filtered_replica_is_named_before_it_takes_over() {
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
