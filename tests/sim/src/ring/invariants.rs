//! What must hold whatever the network does.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use crm_messaging::group::{Departure, NodeId, RingId, View};
use crm_messaging::totem::{Effect, Incarnation};

/// What a message has before its content.
pub const HEAD: usize = 20;

/// Sender, its start, and the number among its messages.
pub type Id = (NodeId, Incarnation, u64);

/// A stop that ended so long before has no effect any more.
const RECENT: Duration = Duration::from_secs(1);
/// A shorter stop may pass for a slow machine.
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Default)]
struct History {
    running: bool,
    view: Option<View>,
    views: u64,
    /// When it was told to leave.
    leaving: Option<Duration>,
    /// When it was stopped, and for how long.
    pauses: Vec<(Duration, Duration)>,
    /// It has woken up, and nobody else is in its ring any more.
    left_behind: bool,
    /// Since when others act in a later view without it, while it acts in its own.
    overtaken: Option<Duration>,
    /// Messages delivered in the current view.
    here: Vec<Id>,
    all: BTreeSet<Id>,
    /// The last message of each sender.
    last: BTreeMap<(NodeId, Incarnation), u64>,
}

/// Everything that was delivered anywhere.
#[derive(Default)]
pub struct Record {
    /// Nothing is judged: members send nonsense.
    pub off: bool,
    /// Two partitions may have quorum at once, as with `two_node`: the layer above has to keep them apart.
    pub allows_rivals: bool,
    nodes: BTreeMap<NodeId, History>,
    views: BTreeMap<RingId, View>,
    /// The longest order seen in a ring while it worked.
    orders: BTreeMap<RingId, Vec<Id>>,
    /// What those delivered in a ring who went together from it to the next.
    moves: BTreeMap<(RingId, RingId), Vec<Id>>,
    /// What those delivered in their last ring who took leave in time.
    last_words: BTreeMap<(NodeId, RingId), Vec<Id>>,
    /// What somebody has delivered in a ring and, by going on, says that these have too.
    vouched: BTreeMap<(NodeId, RingId), BTreeSet<Id>>,
    sent: BTreeMap<Id, Bytes>,
    numbers: BTreeMap<(NodeId, Incarnation), u64>,
    /// How many views all nodes together have installed.
    pub views_installed: u64,
    /// So much later than others act without it a node may learn that it does not.
    pub late: Option<Duration>,
    /// The longest time that this has taken.
    pub latest: Duration,
    /// A view has changed since the last check.
    changed: bool,
    somebody_is_overtaken: bool,
    /// How many messages they have delivered.
    pub delivered: u64,
}

impl Record {
    pub(super) fn started(&mut self, id: NodeId) {
        let all = BTreeSet::new();
        self.nodes.insert(id, History { running: true, all, ..History::default() });
        self.changed = true;
        self.vouched.retain(|(node, _), _| *node != id);
    }

    /// Everybody who has ever started.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.keys().copied()
    }

    pub(super) fn stopped(&mut self, id: NodeId) {
        if let Some(history) = self.nodes.get_mut(&id) {
            history.running = false;
        }
    }

    pub(super) fn leaves(&mut self, id: NodeId, now: Duration) {
        if let Some(history) = self.nodes.get_mut(&id) {
            history.leaving.get_or_insert(now);
        }
    }

    pub(super) fn pauses(&mut self, id: NodeId, now: Duration, time: Duration) {
        if let Some(history) = self.nodes.get_mut(&id) {
            history.pauses.push((now, time));
        }
    }

    /// A node runs again after a stop.
    pub fn wakes(&mut self, id: NodeId) {
        let Some(mine) = self.view(id) else { return };
        // Others may still be on their way into its ring.
        let stays = |node: &NodeId| self.view(*node).is_some_and(|view| view.ring <= mine.ring);
        let alone = mine.members.len() > 1 && !mine.members.iter().any(|n| *n != id && stays(n));
        if let Some(history) = self.nodes.get_mut(&id) {
            history.left_behind = alone && history.pauses.last().is_some_and(|(_, t)| *t >= PAUSE);
        }
    }

    /// Whether a node was told to leave.
    pub fn is_leaving(&self, id: NodeId) -> bool {
        self.nodes[&id].leaving.is_some()
    }

    /// Whether a node that was told to leave is still there.
    pub fn somebody_leaves(&self) -> bool {
        self.nodes.values().any(|history| history.running && history.leaving.is_some())
    }

    /// A node has ended by itself. After two token times it goes without waiting for others.
    fn gone(&mut self, id: NodeId, now: Duration) {
        let history = &self.nodes[&id];
        let in_time = history.leaving.is_some_and(|at| now - at < Duration::from_millis(1900));
        if let Some(view) = history.view.as_ref().filter(|_| in_time) {
            self.last_words.insert((id, view.ring), history.here.clone());
        }
    }

    /// The current view of a node that is up.
    pub fn view(&self, id: NodeId) -> Option<&View> {
        self.nodes.get(&id).filter(|history| history.running)?.view.as_ref()
    }

    /// How many views a node has had since it started.
    pub fn views_of(&self, id: NodeId) -> u64 {
        self.nodes[&id].views
    }

    /// Makes a message that can be recognised.
    pub fn message(&mut self, from: NodeId, incarnation: Incarnation, content: &[u8]) -> Bytes {
        let number = self.numbers.entry((from, incarnation)).or_default();
        *number += 1;
        let mut data = BytesMut::with_capacity(HEAD + content.len());
        data.put_u32(from.0);
        data.put_u64(incarnation.0);
        data.put_u64(*number);
        data.put_slice(content);
        let data = data.freeze();
        self.sent.insert((from, incarnation, *number), data.clone());
        data
    }

    /// Whether a node has delivered every message of this start of a sender.
    pub fn has_all_of(&self, at: NodeId, from: NodeId, incarnation: Incarnation) -> bool {
        let sent = self.numbers.get(&(from, incarnation)).copied().unwrap_or(0);
        let history = &self.nodes[&at];
        (1..=sent).all(|number| history.all.contains(&(from, incarnation, number)))
    }

    /// Whether a node lacks some of the last messages of another one.
    pub fn missed_lately(
        &self,
        at: NodeId,
        from: NodeId,
        incarnation: Incarnation,
        count: u64,
    ) -> bool {
        let sent = self.numbers.get(&(from, incarnation)).copied().unwrap_or(0);
        let history = &self.nodes[&at];
        (sent + 1 - count..=sent).any(|number| !history.all.contains(&(from, incarnation, number)))
    }

    pub(super) fn effects(&mut self, at: NodeId, effects: &[Effect], now: Duration) {
        if self.off || effects.is_empty() {
            return;
        }
        let moves = effects.iter().rposition(|effect| matches!(effect, Effect::View(_)));
        for (place, effect) in effects.iter().enumerate() {
            match effect {
                Effect::Deliver { from, data } => {
                    // What comes with the next view is the same for all who go there.
                    let acts = self.nodes[&at].left_behind && moves.is_none_or(|view| view < place);
                    assert!(!acts, "{at:?} delivers in a view that has ended while it was stopped");
                    self.delivered(at, *from, data);
                }
                Effect::View(view) => self.installed(at, view, now),
                Effect::Stopped => self.gone(at, now),
                Effect::Failed => panic!("{at:?} has violated an invariant"),
                Effect::Send { .. }
                | Effect::Gap
                | Effect::Silence(_)
                | Effect::Reserve(_)
                | Effect::Ordered { .. } => {}
            }
        }
        self.invariant_one_order(at, effects.len());
    }

    fn delivered(&mut self, at: NodeId, from: NodeId, data: &Bytes) {
        let mut reader = data.clone();
        let id = (NodeId(reader.get_u32()), Incarnation(reader.get_u64()), reader.get_u64());
        assert_eq!(from, id.0, "{at:?} got {id:?} as from {from:?}");
        assert!(self.sent.get(&id) == Some(data), "{at:?} got a wrong {id:?}");
        let history = self.nodes.get_mut(&at).expect("only started nodes deliver");
        let view = history.view.as_ref().expect("a view comes before the first message");
        assert!(view.members.contains(&from), "{at:?} got {id:?} in {view:?}");
        assert!(history.all.insert(id), "{at:?} got {id:?} twice");
        let last = history.last.insert((id.0, id.1), id.2).unwrap_or(0);
        assert!(id.2 > last, "{at:?} got {id:?} after {last}");
        // What follows a lost message may build on it.
        let before = history.here.iter().rev().find(|other| (other.0, other.1) == (id.0, id.1));
        assert!(before.is_none_or(|other| other.2 + 1 == id.2), "{at:?} got {id:?} after {last}");
        history.here.push(id);
        self.delivered += 1;
    }

    fn installed(&mut self, at: NodeId, view: &View, now: Duration) {
        self.views_installed += 1;
        self.changed = true;
        self.invariant_no_late_verdict(at, now);
        assert!(view.members.contains(&at), "{at:?} is not in its own {view:?}");
        let agreed = self.views.entry(view.ring).or_insert_with(|| view.clone());
        let shared = |v: &View| (v.members.clone(), v.quorate, v.votes, v.expected_votes);
        assert_eq!(shared(agreed), shared(view), "members of a ring differ about it");
        let history = self.nodes.get_mut(&at).expect("only started nodes have views");
        history.views += 1;
        history.left_behind = false;
        history.overtaken = None;
        let here = std::mem::take(&mut history.here);
        let old = history.view.replace(view.clone());
        if view.quorate && self.is_established(view) {
            self.overtake(view, now);
        }
        let Some(old) = old else { return };
        assert!(view.ring.seq > old.ring.seq, "{at:?} went back from {old:?} to {view:?}");
        let together: BTreeSet<NodeId> = view.members.difference(&view.joined).copied().collect();
        let departed: BTreeSet<NodeId> = view.departed.iter().map(|(node, _)| *node).collect();
        let came: BTreeSet<NodeId> = old.members.difference(&departed).copied().collect();
        assert_eq!(together, came, "{at:?}: {old:?} to {view:?}");
        for (node, _) in view.departed.iter().filter(|(_, why)| *why == Departure::Left) {
            let words = self.last_words.get(&(*node, old.ring)).map_or(&[][..], Vec::as_slice);
            let missed = words.iter().find(|id| id.0 == *node && !here.contains(id));
            assert_eq!(missed, None, "{node:?} went before {at:?} had this of it");
        }
        // A ring is installed only when everybody has all that any of them has. After a loss that
        // nobody can fill each delivers only what its own companions have sent.
        let has = |id: &Id| here.contains(id);
        let vouched = self.vouched.get(&(at, old.ring)).cloned().unwrap_or_default();
        let lacks = vouched.iter().find(|id| !has(id));
        assert_eq!(lacks, None, "{at:?} ended {old:?} without what others had");
        let of_others = here.iter().filter(|id| !together.contains(&id.0)).copied();
        let of_others: BTreeSet<Id> = of_others.collect();
        for node in together.iter().filter(|node| **node != at) {
            if self.view(*node).is_some_and(|view| view.ring == old.ring) {
                self.vouched.entry((*node, old.ring)).or_default().extend(&of_others);
            }
        }
        self.invariant_virtual_synchrony(at, old.ring, view.ring, here);
    }

    /// Those who go together have delivered the same before.
    fn invariant_virtual_synchrony(&mut self, at: NodeId, old: RingId, new: RingId, here: Vec<Id>) {
        let order = self.orders.get(&old).cloned().unwrap_or_default();
        let common = order.iter().zip(&here).take_while(|(a, b)| a == b).count();
        // After what none of the group has, the order goes on with gaps, never turned round.
        let rest: BTreeSet<&Id> = here[common..].iter().collect();
        let expected: Vec<&Id> = order[common..].iter().filter(|id| rest.contains(id)).collect();
        let known: BTreeSet<&Id> = order[common..].iter().collect();
        let found: Vec<&Id> = here[common..].iter().filter(|id| known.contains(id)).collect();
        assert_eq!(expected, found, "{at:?} ended {old:?} in another order");
        let moved = self.moves.entry((old, new)).or_insert_with(|| here.clone());
        assert_eq!(*moved, here, "{at:?} went from {old:?} to {new:?} with other messages");
    }

    /// In a ring that works, everybody delivers the same from the begin without gaps.
    fn invariant_one_order(&mut self, at: NodeId, new: usize) {
        let history = &self.nodes[&at];
        let Some(view) = &history.view else { return };
        let order = self.orders.entry(view.ring).or_default();
        let known = order.len().min(history.here.len());
        // What was compared before is not compared again.
        let from = known.saturating_sub(new);
        assert_eq!(order[from..known], history.here[from..known], "{at:?} in {:?}", view.ring);
        if history.here.len() > known {
            order.extend(&history.here[known..]);
        }
    }

    /// Whether so many members are in this view that it can start something: the daemon counts from there on how
    /// long those must have stopped who are not in it.
    fn is_established(&self, view: &View) -> bool {
        let is_in = |node: &&NodeId| self.view(**node).is_some_and(|v| v.ring == view.ring);
        let inside = view.members.iter().filter(is_in).count();
        inside * 2 > view.expected_votes as usize || inside == view.members.len()
    }

    /// Others act from now on, whoever still believes in an older view.
    fn overtake(&mut self, view: &View, now: Duration) {
        let behind = |id: &NodeId, history: &History| {
            let old = history.view.as_ref().filter(|old| old.quorate && old.ring < view.ring);
            history.running && old.is_some() && !view.members.contains(id)
        };
        for (_, history) in self.nodes.iter_mut().filter(|(id, history)| behind(id, history)) {
            history.overtaken.get_or_insert(now);
        }
    }

    /// Who is cut off knows it soon after the others act. A pause counts only from its end.
    fn invariant_no_late_verdict(&mut self, at: NodeId, now: Duration) {
        let history = &self.nodes[&at];
        let Some(since) = history.overtaken else { return };
        let recent = history.pauses.iter().filter(|(at, time)| *at + *time + RECENT > since);
        let paused: Duration = recent.map(|(_, time)| *time).sum();
        let late = (now - since).saturating_sub(paused);
        self.latest = self.latest.max(late);
        let kept = self.late.is_none_or(|limit| late <= limit);
        assert!(kept, "{at:?} believed for {late:?} that it may act: {:?}", history.view);
    }

    /// Called after every step.
    pub fn check(&mut self, now: Duration) {
        if std::mem::take(&mut self.changed) {
            self.invariant_one_quorate_partition();
        } else if !self.somebody_is_overtaken {
            return;
        }
        let overtaken = |(id, history): (&NodeId, &History)| {
            (history.running && history.overtaken.is_some()).then_some(*id)
        };
        let overtaken: Vec<NodeId> = self.nodes.iter().filter_map(overtaken).collect();
        self.somebody_is_overtaken = !overtaken.is_empty();
        overtaken.into_iter().for_each(|id| self.invariant_no_late_verdict(id, now));
    }

    /// No two rings that work at all of their members may act for the cluster.
    fn invariant_one_quorate_partition(&self) {
        let mut quorate: BTreeSet<RingId> = BTreeSet::new();
        for history in self.nodes.values().filter(|history| history.running) {
            let Some(view) = history.view.as_ref().filter(|view| view.quorate) else { continue };
            let everywhere = view
                .members
                .iter()
                .all(|member| self.view(*member).is_some_and(|theirs| theirs.ring == view.ring));
            if everywhere {
                quorate.insert(view.ring);
            }
        }
        assert!(self.allows_rivals || quorate.len() <= 1, "two partitions act: {quorate:?}");
    }
}
