//! What holds after every step (C2, C3, D1), and at rest (D3, R3).

use crm_core::scheduler;

use super::*;

/// How long readers wait for a version that is later than a dropped one.
const READER_TIMEOUT: Ms = 2_000;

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

    /// C2: while a daemon runs, its version does not go back, and stands for one configuration only. If the cluster has
    /// dropped the commit that a node has shown, readers wait instead.
    fn version_does_not_go_back(&mut self, id: NodeId) {
        let Some(n) = self.nodes.get_mut(&id) else { return };
        let (replica, (before, had)) = (n.controller.replica(), n.shown);
        let (now, chain) = (replica.version(), replica.chain());
        if now >= before && (before.configuration() != now.configuration() || had == chain) {
            (n.shown, n.has_dropped) = ((now, chain), false);
            return;
        }
        assert!(!replica.has((before.configuration(), had)), "C2: {id} goes back to {now}");
        if !std::mem::replace(&mut n.has_dropped, true) {
            self.number += 1;
            let read = RequestId(self.number + 1_000_000);
            self.reads.insert(read.0, (self.now, before.configuration()));
            let request = Request::QueryCib { section: String::new() };
            self.feed(id, Input::Client { id: read, request });
        }
    }

    /// C2: a reader gets a later version than the dropped one, unless it has waited in vain.
    pub(super) fn check_read(&mut self, id: RequestId, reply: &Reply) {
        let (Some((asked, shown)), Reply::Cib { version, .. }) = (self.reads.remove(&id.0), reply)
        else {
            return;
        };
        let is_later = version.configuration() > shown;
        assert!(
            is_later || self.now >= asked + READER_TIMEOUT,
            "C2: a reader gets {version} after {shown}"
        );
        self.seen.note("checked: read after a dropped commit");
    }

    /// C2: in a repaired cluster, every node has passed the versions that it has shown.
    pub fn versions_have_caught_up(&self) {
        for (id, n) in &self.nodes {
            assert!(!n.has_dropped, "C2: {id} stays behind {}", n.shown.0);
        }
    }

    /// D3: at rest, the operation history shows each resource exactly where it runs.
    pub fn history_is_true(&self) {
        let cib = self.coordinator().replica().cib();
        let cluster = scheduler::status(&SchedulerInput::new(cib, Moment::default()));
        let mut recorded = BTreeSet::new();
        for resource in
            cluster.resources.iter().filter(|it| it.is_primitive() && !it.is_fence_device)
        {
            let nodes = resource.active_on.iter().map(|node| cluster[*node].name.to_string());
            recorded.extend(nodes.map(|node| (node, resource.xml_id.to_string())));
        }
        let services = self.active.iter().filter(|(_, id)| id != "fence");
        let real = services.map(|(node, id)| (World::name(*node), id.clone())).collect();
        assert_eq!(recorded, real, "D3: the history differs from what runs");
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
        self.chances_to_compare += 1;
        if !self.chances_to_compare.is_multiple_of(self.compares_every) {
            return;
        }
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
