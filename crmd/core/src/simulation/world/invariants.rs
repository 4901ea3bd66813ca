//! What holds after every step (C3, D1); agents and devices check R1, R2 and D6 themselves.

use super::*;

/// Whether two elements are equal, given two earlier versions that were. Only what has changed since is compared.
fn still_equal(a: &Element, b: &Element, before: Option<(&Element, &Element)>) -> bool {
    let Some((old_a, old_b)) = before else { return a == b };
    if std::ptr::eq(a, old_a) && std::ptr::eq(b, old_b) {
        return true;
    }
    let mut old = old_a.children().zip(old_b.children());
    a.name() == b.name()
        && a.attrs().eq(b.attrs())
        && a.nodes().len() == b.nodes().len()
        && a.children().zip(b.children()).all(|(a, b)| still_equal(a, b, old.next()))
}

impl World {
    pub(super) fn check(&mut self) {
        for node in std::mem::take(&mut self.touched) {
            self.version_does_not_go_back(node);
            self.agrees_with_others(node);
        }
    }

    /// C2: while a daemon runs, its version does not go back, and stands for one configuration only.
    fn version_does_not_go_back(&mut self, id: NodeId) {
        let Some(n) = self.nodes.get_mut(&id) else { return };
        let (now, chain) = (n.controller.replica().version(), n.controller.replica().chain());
        if n.inspect().may_have_dropped(now.configuration()) {
            // Readers wait; where no commit can be made for long, they are the stated exception.
            return;
        }
        let (before, had) = std::mem::replace(&mut n.shown, (now, chain));
        let goes_back =
            now < before || (before.configuration() == now.configuration() && had != chain);
        assert!(!goes_back || !self.before_eras.is_empty(), "C2: {id} goes back to {now}");
    }

    /// Members that have applied the same messages have the same document (C3) and name the same coordinator, which
    /// alone has the duty (D1).
    fn agrees_with_others(&mut self, id: NodeId) {
        let Some(n) = self.nodes.get(&id).filter(|n| n.controller.is_in_sync()) else { return };
        let (cib, dc) = (n.controller.replica().cib(), n.controller.coordinator());
        assert_eq!(n.inspect().is_coordinating(), dc == Some(id), "D1: the duty of {id}");
        let at = n.inspect().position();
        let is_there = |(other, m): &(&NodeId, &Node)| {
            **other != id && m.controller.is_in_sync() && m.inspect().position() == at
        };
        let Some((other, m)) = self.nodes.iter().find(is_there) else { return };
        assert_eq!(m.controller.coordinator(), dc, "D1: {id} and {other} at {at:?}");
        let theirs = m.controller.replica().cib();
        let pair = (id.min(*other), id.max(*other));
        let (a, b) = if id < *other { (cib, theirs) } else { (theirs, cib) };
        let before = self.agreed.get(&pair).map(|(a, b)| (a, b));
        if before != Some((a, b)) {
            assert!(
                still_equal(a, b, before),
                "C3: {id} and {other} at {at:?}: {:?}",
                crm_core::cib::Patch::between(cib, theirs)
            );
            self.agreed.insert(pair, (a.clone(), b.clone()));
        }
    }

    /// What a device has done is on record once, and nobody else is said to have done it.
    pub fn fencing_is_recorded_once(&self) {
        let cib = self.coordinator().replica().cib();
        let history = cib.at(&["status", "fence_history"]);
        let events: Vec<&Element> = history.into_iter().flat_map(Element::children).collect();
        let done = events.iter().filter(|e| e.attr("status") == Some("success"));
        let human = events.iter().find(|e| e.attr("client") == Some("human"));
        assert!(
            human.is_none() || self.confirmations > 0,
            "nobody has confirmed anything: {human:?}"
        );
        let is_fencing =
            |e: &&&Element| e.attr("action") != Some("on") && e.attr("client") != Some("human");
        assert!(
            done.filter(is_fencing).count() as u64 <= self.fencings,
            "R3: more fencings are recorded than have happened: {events:?}"
        );
    }
}
