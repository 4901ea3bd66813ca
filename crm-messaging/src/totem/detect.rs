//! Who is alive, who hears whom, and who therefore could be in a ring with whom.
//!
//! Every node says in its probes when it last heard each other node. So each one knows not only
//! whom it hears itself, but when any survivor last heard the silent one: the time at which a node
//! is given up is the same everywhere, and nobody is given up whom a survivor still hears, unless
//! there is no ring in which all hear each other with it.
//!
//! What a node says counts only for itself: whom *it* hears and would have in its ring. Nobody's
//! word parts two others.

use std::time::Duration;

use super::Timing;
use super::choice::Outlook;
use super::nodeset::{Moves, NodeSet, Roster};
use super::pauses::Pauses;
use super::types::{Incarnation, Time};
use super::wire::{Heard, Probe};
use crate::group::{NodeId, RingId};

/// A node that was lost is taken in at once the first time, later only after it has been up for
/// growing times, so that one that crashes or loses its link again and again does not make a
/// quorate ring re-form all the time.
const FIRST_WAIT: Duration = Duration::from_secs(1);
const LONGEST_WAIT: Duration = Duration::from_secs(64);
const FORGIVEN_AFTER: Duration = Duration::from_secs(60);
/// So many refusals are no accident.
const REFUSALS: u32 = 2;
/// The longest time in which one contact counts as one of now, however long `token` is.
const LONGEST_FRESH: Duration = Duration::from_millis(800);
/// After a pause this node listens for at most this long before it counts the pause as silence of the others.
const LONGEST_GRACE: Duration = Duration::from_millis(200);

fn fresh_by(timing: &Timing) -> Duration {
    (timing.dead_after / 3).min(LONGEST_FRESH).max(timing.probe * 4)
}

fn wait(losses: u32) -> Duration {
    match losses {
        0 | 1 => Duration::ZERO,
        n => (FIRST_WAIT * 2u32.saturating_pow(n.min(8) - 2)).min(LONGEST_WAIT),
    }
}

#[derive(Debug, Default)]
struct Peer {
    incarnation: Incarnation,
    /// When that start was first heard.
    begun: Time,
    /// The last packet of the start before it, unless that one has left.
    predecessor_heard: Option<Time>,
    /// The last packet from it, and the last probe of full size: a path that lets only small
    /// packets through is none.
    heard: Option<Time>,
    heard_full: Option<Time>,
    /// When it was last seen to come out of a pause.
    woke: Option<Time>,
    /// This node's pauses up to the last packet.
    pauses: Duration,
    /// When it last heard each node, as far as its probes tell.
    hears: Vec<Option<Time>>,
    /// Whom it would have in its ring, and whom it has there.
    wants: NodeSet,
    ring: u64,
    operational: bool,
    members: NodeSet,
    /// Whose hosts have refused its packets.
    refused_by: NodeSet,
    /// How often it was lost lately, and when last.
    losses: u32,
    lost_at: Time,
    /// Refusals of its host (there is no such process) since it was last heard.
    refusals: u32,
    /// This start of it has left: late packets do not bring it back.
    gone: bool,
    /// It was said to be off, and has not been heard since.
    declared_dead: bool,
}

/// What the ring tells about this node's own place.
#[derive(Clone, Debug)]
pub struct Standing {
    /// The installed ring.
    pub ring: RingId,
    /// Its members, and those of them that have started anew since.
    pub members: NodeSet,
    /// See `members`.
    pub restarted: NodeSet,
    /// Contacts within the ring count from then at the least.
    pub since: Time,
    /// The ring works.
    pub operational: bool,
    /// Its view may act for the cluster.
    pub quorate: bool,
    /// The ring is left, and its survivors wait for nobody else any more.
    pub impatient: bool,
    /// This node can enter another ring with those whose ring numbers are below this one. The high number of one
    /// node must not close it to all others while the disk stores more.
    pub open_below: u64,
    /// For each node those that it leaves out, though it may only be early in missing them.
    pub doubts: Vec<NodeSet>,
    /// The nodes that this one will not be with in the ring to come.
    pub unwilling: NodeSet,
}

/// What this node knows about the reachability of all.
#[derive(Debug)]
pub struct Detector {
    me: usize,
    timing: Timing,
    /// See [`Detector::fresh`].
    fresh: Duration,
    roster: Roster,
    votes: Vec<u32>,
    /// By place in the roster; this node's own entry has only `woke`.
    peers: Vec<Peer>,
    /// Time in which this process did not run, in long pauses.
    pauses: Duration,
    /// When the last of those ended.
    listens_since: Time,
    /// No silence counts from before this time.
    timeouts_from: Time,
    /// The recent pauses of any length.
    omitted: Pauses,
    /// Whom this node would take into its ring.
    wanted: NodeSet,
}

impl Detector {
    /// Knows nothing about anybody. `votes` are those of the roster's nodes.
    pub fn new(me: usize, timing: Timing, roster: Roster, votes: Vec<u32>) -> Detector {
        let fresh = || Peer { hears: vec![None; roster.len()], ..Peer::default() };
        let peers = (0..roster.len()).map(|_| fresh()).collect();
        let wanted = NodeSet::default();
        Detector {
            me,
            timing,
            fresh: fresh_by(&timing),
            roster,
            votes,
            peers,
            pauses: Duration::ZERO,
            listens_since: Time::default(),
            timeouts_from: Time::default(),
            omitted: Pauses::default(),
            wanted,
        }
    }

    /// The node list has changed; this node's own place is `me` now.
    pub fn relist(&mut self, me: usize, moves: &Moves, roster: Roster, votes: Vec<u32>) {
        for peer in &mut self.peers {
            peer.hears = moves.list(std::mem::take(&mut peer.hears), || None);
            for set in [&mut peer.wants, &mut peer.members, &mut peer.refused_by] {
                *set = moves.set(*set);
            }
        }
        let fresh = || Peer { hears: vec![None; roster.len()], ..Peer::default() };
        self.peers = moves.list(std::mem::take(&mut self.peers), fresh);
        self.wanted = moves.set(self.wanted);
        (self.me, self.roster, self.votes) = (me, roster, votes);
    }

    /// Judges by other times from now on.
    pub fn set_timing(&mut self, timing: Timing) {
        (self.timing, self.fresh) = (timing, fresh_by(&timing));
    }

    fn peer(&self, node: NodeId) -> Option<&Peer> {
        self.roster.place(node).filter(|place| *place != self.me).map(|place| &self.peers[place])
    }

    fn peer_mut(&mut self, node: NodeId) -> Option<&mut Peer> {
        let place = self.roster.place(node).filter(|place| *place != self.me)?;
        Some(&mut self.peers[place])
    }

    // --- what comes in ---

    /// A packet of that start of a node came in. `true`: it was not heard before, or was silent
    /// so long that others should be told at once that it is back.
    pub fn heard(&mut self, node: NodeId, incarnation: Incarnation, now: Time) -> bool {
        let (silence, fresh) = (self.timing.dead_after, self.fresh);
        let (pauses, listed) = (self.pauses, self.roster.len());
        let Some(peer) = self.peer_mut(node) else { return false };
        let back = peer.heard.is_none_or(|heard| now.since(heard) > silence);
        let restarted = peer.incarnation != incarnation;
        if restarted {
            let lost_at = peer.lost_at;
            // A clean stop is no crash loop, and neither is a restart long after the last failure.
            let is_forgiven =
                peer.gone || now.since(lost_at.max(peer.begun)) > FORGIVEN_AFTER + LONGEST_WAIT;
            let losses = if is_forgiven { 0 } else { peer.losses };
            let hears = vec![None; listed];
            let known = Peer { predecessor_heard: peer.heard, losses, lost_at, ..Peer::default() };
            *peer = Peer { incarnation, begun: now, hears, ..known };
        }
        if peer.gone {
            return false;
        }
        if peer.heard.is_some_and(|heard| now.since(heard) > fresh) {
            peer.woke = Some(now);
        }
        peer.heard = Some(now);
        peer.pauses = pauses;
        peer.refusals = 0;
        peer.declared_dead = false;
        back || restarted
    }

    /// Takes over what a probe says. `common`: the ring that this node shares with the sender, if
    /// it does; what was said before that is out of date.
    pub fn report(&mut self, node: NodeId, probe: &Probe, common: Option<RingId>, now: Time) {
        let Some(place) = self.roster.place(node).filter(|place| *place != self.me) else { return };
        let peer = &mut self.peers[place];
        let (mut wants, mut refused_by) = (NodeSet::default(), NodeSet::default());
        for heard in &probe.heard {
            let Some(other) = self.roster.place(heard.node) else { continue };
            if heard.age < Heard::NEVER {
                let last = now.before(heard.age);
                // A contact that ages by leaps shows a jump of the sender's clock, which is a pause to it.
                if peer.hears[other].replace(last).is_some_and(|known| known > last + self.fresh) {
                    peer.woke = Some(now);
                }
            }
            if heard.wanted {
                wants = wants.with(other);
            }
            if heard.refused {
                refused_by = refused_by.with(other);
            }
        }
        if probe.padding > 0 {
            peer.heard_full = Some(now);
        }
        peer.refused_by = refused_by;
        if common.is_none_or(|ring| probe.ring.seq >= ring.seq) {
            peer.wants = wants;
            peer.ring = probe.ring.seq;
            peer.operational = probe.operational;
            peer.members = self.roster.set(&probe.members);
        }
    }

    /// This node and these have come together in a ring.
    pub fn installed(&mut self, ring: RingId, members: NodeSet) {
        for place in members.iter().filter(|place| *place != self.me) {
            let peer = &mut self.peers[place];
            peer.ring = ring.seq;
            peer.operational = true;
            peer.members = members;
        }
    }

    /// The host of a node says that nothing listens there. Only a hint, since anybody can forge
    /// it: it shortens the silence that all survivors must agree on.
    pub fn refused(&mut self, node: NodeId) {
        if let Some(peer) = self.peer_mut(node) {
            peer.refusals = peer.refusals.saturating_add(1);
        }
    }

    /// A quorate ring has re-formed because of a node: it left by its silence, started anew, or
    /// was to be taken in and failed.
    pub fn lost(&mut self, node: NodeId, now: Time) {
        if let Some(peer) = self.peer_mut(node) {
            let long_ago = now.since(peer.lost_at) > FORGIVEN_AFTER;
            peer.losses = if long_ago { 1 } else { peer.losses.saturating_add(1) };
            peer.lost_at = now;
        }
    }

    /// Somebody has made sure that a node is off.
    pub fn declared_dead(&mut self, node: NodeId) {
        if let Some(peer) = self.peer_mut(node) {
            peer.declared_dead = true;
        }
    }

    /// A node left.
    pub fn gone(&mut self, node: NodeId) {
        if let Some(peer) = self.peer_mut(node) {
            peer.gone = true;
            peer.heard = None;
            peer.hears.fill(None);
        }
    }

    /// This process runs again after a pause.
    pub fn woke(&mut self, pause: Duration, now: Time) {
        self.omitted.add(pause, self.timing.dead_after, now);
        self.peers[self.me].woke = Some(now);
    }

    /// This process did not run for so long. What it heard before is as old as that for others.
    pub fn paused(&mut self, time: Duration, now: Time) {
        self.listens_since = now;
        self.pauses += time;
    }

    /// Gives every node, and every pair of nodes, a whole failure timeout from now on.
    pub fn restart_timeouts(&mut self, now: Time) {
        self.timeouts_from = now;
    }

    /// Whatever was heard before `latest` or after: nobody counts as heard later than that.
    pub fn forget(&mut self, latest: Time) {
        let earlier = |time: &mut Time| *time = (*time).min(latest);
        for peer in &mut self.peers {
            earlier(&mut peer.begun);
            peer.heard.iter_mut().for_each(earlier);
            peer.hears.iter_mut().flatten().for_each(earlier);
        }
    }

    // --- what is known about one node or a pair ---

    /// The start of a node that was heard last; none if it has left.
    pub fn incarnation(&self, node: NodeId) -> Option<Incarnation> {
        self.peer(node).map(|peer| peer.incarnation).filter(|start| *start != Incarnation(0))
    }

    /// Time since the last packet of a node.
    pub fn silence(&self, node: NodeId, now: Time) -> Option<Duration> {
        self.peer(node)?.heard.map(|heard| now.since(heard))
    }

    /// The time since the last contact with a node in the worse direction, including the pauses of this process. What
    /// the other node has heard is known here one probe later. Until it has reported that, the last known contact is
    /// `since`, when the two formed their ring.
    pub fn real_silence(&self, node: NodeId, since: Time, now: Time) -> Option<Duration> {
        let (peer, age) = (self.peer(node)?, |heard| self.omitted.real_age(heard, now));
        let unheard = age(peer.hears[self.me].unwrap_or(since));
        Some(age(peer.heard?).max(unheard.saturating_sub(self.timing.calm_probe())))
    }

    /// What is left of the failure timeout of this start of a node, unless the node has announced that it leaves.
    pub fn timeout_left(&self, node: NodeId, start: Incarnation, now: Time) -> Option<Duration> {
        let peer = self.peer(node).filter(|peer| !peer.gone)?;
        let heard = if peer.incarnation == start { peer.heard? } else { peer.predecessor_heard? };
        self.timing.dead_after.checked_sub(self.omitted.real_age(heard, now))
    }

    /// Whether a node has announced that it leaves.
    pub fn has_left(&self, place: usize) -> bool {
        self.peers[place].gone
    }

    /// When any other node of `among` last heard `node`, but not before `since` or the node's start.
    pub fn last_heard(&self, node: usize, among: NodeSet, since: Time) -> Time {
        let last = among.without(node).iter().filter_map(|by| self.hearing(by, node)).max();
        last.unwrap_or_default().max(since).max(self.peers[node].begun)
    }

    /// Pairs of nodes that work and of which the first does not hear the second.
    pub fn deaf(&self, now: Time) -> Vec<(NodeId, NodeId)> {
        let working: Vec<usize> =
            self.roster.all().iter().filter(|node| self.alive(*node, now)).collect();
        let limit = self.timing.dead_after;
        let deaf = |by: usize, node: usize| by != node && !self.hears(by, node, limit, now);
        let pairs = working.iter().flat_map(|by| working.iter().map(move |node| (*by, *node)));
        let pairs = pairs.filter(|(by, node)| deaf(*by, *node));
        pairs.map(|(by, node)| (self.roster.node(by), self.roster.node(node))).collect()
    }

    /// Whether packets of a node come in, but none of full size for long.
    pub fn hears_only_small(&self, node: NodeId, now: Time) -> bool {
        let limit = self.fresh() * 10;
        self.peer(node).is_some_and(|peer| {
            let small = peer.heard.is_some_and(|at| now.since(at) <= self.fresh());
            let large = peer.heard_full.unwrap_or(peer.begun);
            small && now.since(large) > limit
        })
    }

    /// A contact this old is one of now: a few probes may get lost.
    pub fn fresh(&self) -> Duration {
        self.fresh
    }

    /// This node and those that it has heard within that time.
    pub fn near(&self, within: Duration, now: Time) -> NodeSet {
        let heard = |node: &usize| self.hears(self.me, *node, within, now);
        self.roster.all().without(self.me).iter().filter(heard).collect::<NodeSet>().with(self.me)
    }

    /// Whether every node has heard the latest probe of every other one, if these come so often.
    /// What another node has heard is known here one probe later.
    pub fn misses_nothing(&self, interval: Duration, now: Time) -> bool {
        let all = self.roster.all();
        all.iter().all(|by| {
            let within = if by == self.me { interval * 3 / 2 } else { interval * 5 / 2 };
            all.without(by).iter().all(|node| self.hears(by, node, within, now))
        })
    }

    /// Those of a ring's members that have been in a later one without this node.
    pub fn moved(&self, ring: RingId, members: NodeSet) -> NodeSet {
        let moved = |node: &usize| {
            let peer = &self.peers[*node];
            peer.ring > ring.seq && !peer.members.contains(self.me)
        };
        members.without(self.me).iter().filter(moved).collect()
    }

    /// When `by` last heard `node`, as far as known here.
    fn hearing(&self, by: usize, node: usize) -> Option<Time> {
        if by != self.me {
            return self.peers[by].hears[node];
        }
        // Of so many probes several are of full size; if all of these get lost, it is their size.
        let peer = &self.peers[node];
        Some(peer.heard?.min(peer.heard_full? + self.fresh() * 10))
    }

    /// When two nodes last heard each other, in the worse direction.
    fn contact(&self, a: usize, b: usize) -> Option<Time> {
        Some(self.hearing(a, b)?.min(self.hearing(b, a)?))
    }

    /// Whether `by` has heard `node` within that time.
    fn hears(&self, by: usize, node: usize, within: Duration, now: Time) -> bool {
        self.hearing(by, node).is_some_and(|last| last >= now.before(within))
    }

    fn alive(&self, node: usize, now: Time) -> bool {
        node == self.me || self.hears(self.me, node, self.timing.dead_after, now)
    }

    /// Whether a node has come out of a pause so lately that it cannot have heard everybody since.
    fn is_waking(&self, node: usize, now: Time) -> bool {
        self.peers[node].woke.is_some_and(|woke| now.since(woke) <= self.fresh())
    }

    /// Whether a node that was lost again and again must still prove itself.
    fn on_probation(&self, node: usize, now: Time) -> bool {
        let peer = &self.peers[node];
        now.since(peer.lost_at.max(peer.begun)) < wait(peer.losses)
    }

    /// Nobody hears the node any more.
    fn silent(&self, node: usize, among: NodeSet, since: Time, doubted: bool, now: Time) -> bool {
        let peer = &self.peers[node];
        let survivors = among.without(node);
        let last = self.last_heard(node, survivors, since.max(self.timeouts_from));
        // With other evidence, the silence that makes a node suspect is enough.
        let brief = self.fresh().min(self.timing.suspect_after());
        let refused = peer.refusals >= REFUSALS
            || survivors.iter().any(|by| self.peers[by].refused_by.contains(node));
        let limit = match (doubted, refused) {
            (true, _) => brief,
            (_, true) => self.timing.refused_after.min(self.timing.dead_after),
            _ => self.timing.dead_after,
        };
        let quiet = |heard: Time| now.since(heard) > brief;
        // While another member is interrupted too, a new ring would lack that one, which keeps its whole timeout.
        let is_settled = |other: usize| {
            let peer = &self.peers[other];
            peer.declared_dead || peer.gone || self.hears(self.me, other, brief / 2, now)
        };
        let off = peer.declared_dead
            && peer.heard.is_none_or(quiet)
            && survivors.without(self.me).iter().all(is_settled);
        let has_listened = now.since(last.max(self.listens_since)) > brief.min(LONGEST_GRACE);
        let overdue = has_listened && self.omitted.real_age(last, now) > self.timing.dead_after;
        now.since(last) > limit || off || overdue
    }

    /// The members of a ring that is there or to be that can go on in it: `since` is when each
    /// came under consideration, contacts count from then at the least.
    pub fn sound(
        &self,
        members: NodeSet,
        since: impl Fn(usize) -> Time,
        doubts: &[NodeSet],
        now: Time,
    ) -> NodeSet {
        let survivors: NodeSet = members.iter().filter(|node| self.alive(*node, now)).collect();
        let doubted = members.iter().fold(NodeSet::default(), |all, by| all | doubts[by]);
        let lost = |node: &usize| {
            *node != self.me
                && (self.peers[*node].gone
                    || self.silent(*node, survivors, since(*node), doubted.contains(*node), now))
        };
        members - members.iter().filter(lost).collect()
    }

    /// Whether two members have not heard each other for so long that no ring can have both.
    pub fn apart(&self, a: usize, b: usize, since: Time, doubted: bool, now: Time) -> bool {
        let begun = |node: usize| self.peers[node].begun;
        let since = since.max(self.timeouts_from);
        let last = self.contact(a, b).unwrap_or_default().max(since).max(begun(a)).max(begun(b));
        let limit = self.timing.dead_after + self.timing.settle;
        let doubted = doubted && !self.is_waking(a, now) && !self.is_waking(b, now);
        last < now.before(if doubted { self.fresh() } else { limit })
    }

    // --- who could be with whom ---

    /// Decides anew whom this node would take into its ring.
    pub fn reconsider(&mut self, own: &Standing, now: Time) {
        let wanted = |node: &usize| self.would_have(*node, own, now);
        self.wanted = self.roster.all().without(self.me).iter().filter(wanted).collect();
    }

    fn would_have(&self, node: usize, own: &Standing, now: Time) -> bool {
        let peer = &self.peers[node];
        if peer.ring >= own.open_below || peer.gone || (own.quorate && self.on_probation(node, now))
        {
            return false;
        }
        // Who was wanted stays so while a few more packets get lost.
        let before = self.wanted.contains(node);
        let within = if before { self.timing.dead_after } else { self.fresh() };
        let near = |a: usize| self.hears(a, node, within, now) && self.hears(node, a, within, now);
        let fellows = own.members - own.restarted.with(self.me).with(node);
        // A ring that may act takes in only who hears all of it.
        near(self.me) && (!own.operational || !own.quorate || fellows.iter().all(near))
    }

    /// Whether a node would be in a ring with another one, by its own word.
    fn accepts(&self, node: usize, other: usize, now: Time) -> bool {
        if node == self.me {
            return self.wanted.contains(other);
        }
        let peer = &self.peers[node];
        (peer.wants | peer.members).contains(other)
            && self.alive(node, now)
            && self.hears(node, other, self.timing.dead_after, now)
    }

    /// Everything that the choice of the next ring depends on, and whether the present one is
    /// whole: all its members are still in it and hear each other.
    pub fn outlook(&self, own: &Standing, now: Time) -> (Outlook, bool) {
        let me = self.me;
        let missed = self.missed_ring(own);
        let (latest, stayed) = missed.unwrap_or((own.ring.seq, own.members - own.restarted));
        let moved = |node: &usize| *node != me && self.peers[*node].ring > latest;
        let stayed = stayed - stayed.iter().filter(moved).collect();
        let fellows = self.survivors(stayed, own, now);
        let links = self.links(fellows, stayed - fellows, own, now);
        let united = fellows.iter().all(|node| fellows.without(node).within(links[node]));
        let whole = united && fellows == own.members;
        let works = whole && own.operational;
        let may_act = own.quorate || missed.is_some();
        if may_act && !works && (own.impatient || !united) {
            let among_fellows = Outlook {
                me,
                votes: self.votes.clone(),
                links: links.iter().map(|others| *others & fellows).collect(),
                rings: (0..links.len()).map(NodeSet::one).collect(),
                keep: false,
            };
            if self.is_majority(among_fellows.choose()) {
                return (among_fellows, whole);
            }
        }
        // Survivors that are still a majority give up none of themselves for one that is back.
        let keep = may_act && (works || (united && self.is_majority(fellows)));
        let ring = |node: usize| match &self.peers[node] {
            _ if fellows.contains(node) && (works || keep) => fellows,
            _ if node == me || fellows.contains(node) => NodeSet::one(node),
            peer if peer.operational => peer.members.with(node),
            _ => NodeSet::one(node),
        };
        let rings: Vec<NodeSet> = (0..links.len()).map(ring).collect();
        let links = self.open_links(&links, &rings);
        (Outlook { me, votes: self.votes.clone(), links, rings, keep }, whole)
    }

    /// The members that can go on. If one that has just woken up misses another one that hears it, that is its own fault: the
    /// other one must not be the one to go.
    fn survivors(&self, members: NodeSet, own: &Standing, now: Time) -> NodeSet {
        let sound = self.sound(members, |_| own.since, &own.doubts, now);
        let waking: NodeSet = sound.iter().filter(|node| self.is_waking(*node, now)).collect();
        let misses = |node: usize, other: usize| {
            self.apart(node, other, own.since, false, now)
                && self.hears(other, node, self.timing.dead_after, now)
        };
        let has_overslept =
            |node: &usize| (sound - waking).iter().any(|other| misses(*node, other));
        sound - waking.without(self.me).iter().filter(has_overslept).collect()
    }

    /// For each node those that it could be in a ring with.
    fn links(&self, fellows: NodeSet, lost: NodeSet, own: &Standing, now: Time) -> Vec<NodeSet> {
        // One that has just started anew could not say yet whom it hears. It is taken on trust unless a member objects.
        let begins = |node: &usize| {
            let peer = &self.peers[*node];
            let nobody_objects = fellows.iter().all(|fellow| !own.doubts[fellow].contains(*node));
            !peer.gone
                && nobody_objects
                && now.since(peer.begun) <= self.timing.settle
                && !(own.quorate && self.on_probation(*node, now))
        };
        let beginners: NodeSet = own.restarted.iter().filter(begins).collect();
        let linked = |a: usize, b: usize| {
            let pair = NodeSet::one(a).with(b);
            if pair.contains(self.me) && !(pair.without(self.me) & own.unwilling).is_empty() {
                false
            } else if pair.within(fellows) {
                let doubted = own.doubts[a].contains(b) || own.doubts[b].contains(a);
                !self.apart(a, b, own.since, doubted, now)
            } else if pair.within(fellows | beginners) {
                true
            } else {
                self.accepts(a, b, now) && self.accepts(b, a, now)
            }
        };
        let listed = self.roster.len();
        let mut links = vec![NodeSet::default(); listed];
        for a in (0..listed).filter(|a| !lost.contains(*a)) {
            for b in (a + 1..listed).filter(|b| !lost.contains(*b)) {
                if linked(a, b) {
                    links[a] = links[a].with(b);
                    links[b] = links[b].with(a);
                }
            }
        }
        links
    }

    /// The number and the members of a ring that this node has given up while others have installed it. They are
    /// about to leave it again, and all must start from the same ring to choose the same next one.
    fn missed_ring(&self, own: &Standing) -> Option<(u64, NodeSet)> {
        let is_in_it = |peer: &&Peer| peer.ring > own.ring.seq && peer.members.contains(self.me);
        let installed = self.peers.iter().filter(|_| !own.operational).filter(is_in_it);
        let latest = installed.max_by_key(|peer| (peer.ring, peer.heard))?;
        Some((latest.ring, latest.members))
    }

    fn is_majority(&self, nodes: NodeSet) -> bool {
        let weight = |set: NodeSet| set.iter().map(|node| u64::from(self.votes[node])).sum::<u64>();
        weight(nodes) > weight(self.roster.all() - nodes)
    }

    /// Without links that lead nowhere. A ring with a majority gives up none of its members, so it takes in only whom
    /// all of them would have: some may want a node earlier than others, since each counts for itself how often that
    /// was lost. Whoever hoped for a ring with some of them would miss the one that is possible.
    fn open_links(&self, links: &[NodeSet], rings: &[NodeSet]) -> Vec<NodeSet> {
        let closed: Vec<bool> = rings.iter().map(|ring| self.is_majority(*ring)).collect();
        let refuses = |node: usize, other: usize| {
            closed[node] && !rings[node].contains(other) && !rings[node].within(links[other])
        };
        let open = |node: usize| {
            let others = links[node].iter();
            others.filter(|other| !refuses(node, *other) && !refuses(*other, node)).collect()
        };
        (0..links.len()).map(open).collect()
    }

    /// The list for this node's probe.
    pub fn hearsay(&self, members: NodeSet, restarted: NodeSet, now: Time) -> Vec<Heard> {
        let fellows = members - restarted;
        let entry = |place: usize| {
            let peer = &self.peers[place];
            let asleep = self.pauses.saturating_sub(peer.pauses);
            let age = self.hearing(self.me, place).map(|last| now.since(last) + asleep);
            Heard {
                node: self.roster.node(place),
                age: age.map_or(Heard::NEVER, |age| age.min(Heard::NEVER)),
                wanted: !fellows.contains(place) && self.wanted.contains(place),
                refused: peer.refusals >= REFUSALS,
            }
        };
        self.roster.all().without(self.me).iter().map(entry).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_failures_delay_only_a_node_that_keeps_crashing() {
        let node = NodeId(2);
        let waits = |stops_cleanly: bool, after_s: u64| {
            let roster = Roster::new((1..=2).map(NodeId));
            let mut detector = Detector::new(0, Timing::default(), roster, vec![1; 2]);
            let start = Time::default() + Duration::from_secs(1_000);
            detector.heard(node, Incarnation(1), start);
            (0..4).for_each(|_| detector.lost(node, start));
            if stops_cleanly {
                detector.gone(node);
            }
            let now = start + Duration::from_secs(after_s);
            detector.heard(node, Incarnation(2), now);
            detector.on_probation(1, now)
        };
        assert_eq!([waits(false, 10), waits(true, 10), waits(false, 3_600)], [true, false, false]);
    }

    #[test]
    fn nobody_reckons_with_a_part_of_a_ring_that_stays_together() {
        let roster = Roster::new((1..=7).map(NodeId));
        let detector = Detector::new(4, Timing::default(), roster.clone(), vec![1; 7]);
        let ring: NodeSet = [0, 1, 2, 6].into_iter().collect();
        let rest = roster.all() - ring;
        let rings: Vec<NodeSet> =
            (0..7).map(|node| if ring.contains(node) { ring } else { rest }).collect();
        // Everybody would be with everybody, but the last one has not yet forgiven the sixth.
        let mut links: Vec<NodeSet> = (0..7).map(|node| roster.all().without(node)).collect();
        links[6] = links[6].without(5);
        links[5] = links[5].without(6);
        let open = detector.open_links(&links, &rings);
        assert_eq!(open[5], rest.without(5));
        assert_eq!(open[4], roster.all().without(4));
        assert_eq!(open[0], roster.all().without(0).without(5));
    }
}
