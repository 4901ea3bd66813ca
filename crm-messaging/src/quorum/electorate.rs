//! Electorates: whose votes count, and how many of them give quorum.
//!
//! An electorate has one text form, which is stored on disk and sent to the other
//! members: `in-force ID TOTAL TIE-BREAKER CHOSEN-BY VOTERS LIST DEVICE`, for example
//! `in-force 1042.1.1 3 1 1,2,3 1:1,2:1,3:1 1040.1 0`. The last two fields may be missing: the node list
//! that it was made from is then the one with which the cluster was started, and there is no device.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use crate::group::{ListId, NodeId, RingId};

/// The first line of the text form. A later format would have another number.
const HEADER: &str = "electorates 1";
/// In the place of a tie-breaker where either of two nodes is enough.
const EITHER: &str = "either";
/// In the place of a device's votes where it only confirms a tie-breaker.
const PING: &str = "ping";
/// Choices that may wait to be in force; each view adds one at most, and most replace the others.
pub(super) const MAX_CHOSEN: usize = 8;

/// Orders electorates: a later one replaces the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ChoiceId {
    /// The ring in which it was chosen.
    pub ring: RingId,
    /// Its number among those chosen there, from 1.
    pub step: u32,
}

/// A set of voters that a quorate view has agreed on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Electorate {
    /// Its place among all.
    pub id: ChoiceId,
    /// The members of the view that chose it. It replaces older ones when all of them know it.
    pub chosen_by: BTreeSet<NodeId>,
    /// Whose votes count.
    pub voters: BTreeMap<NodeId, u32>,
    /// The votes that there are: those of the voters, and those that `expected_votes` adds.
    pub total: u32,
    /// With it, half of the votes are enough.
    pub tie_breaker: Option<NodeId>,
    /// Each of two nodes is enough (`two_node`): which of them goes on is found out by fencing.
    pub either: bool,
    /// The node list that it was made from.
    pub list: ListId,
    /// The votes of a quorum device, which one side at a time has.
    pub device: u32,
    /// Half of the votes with the tie-breaker are enough only for a side that reaches the ping nodes.
    pub ping: bool,
}

impl Electorate {
    /// A plain majority of these voters.
    pub fn of(voters: BTreeMap<NodeId, u32>) -> Electorate {
        Electorate {
            id: ChoiceId { ring: RingId { seq: 0, representative: NodeId(0) }, step: 0 },
            chosen_by: BTreeSet::new(),
            total: voters.values().copied().fold(0, u32::saturating_add),
            voters,
            tie_breaker: None,
            either: false,
            list: ListId::default(),
            device: 0,
            ping: false,
        }
    }

    /// The votes of these nodes.
    pub fn votes_of(&self, members: &BTreeSet<NodeId>) -> u32 {
        members
            .iter()
            .filter_map(|node| self.voters.get(node))
            .copied()
            .fold(0, u32::saturating_add)
    }

    /// The votes that give quorum without a tie-breaker, counting those of the quorum device.
    pub fn threshold(&self) -> u32 {
        if self.either { 1 } else { self.total.saturating_add(self.device) / 2 + 1 }
    }

    /// Whether these nodes hold a majority, or half of the votes and the tie-breaker. `claimed`: they have
    /// the vote of the quorum device.
    ///
    /// Without the device's vote, a majority of the nodes' votes wins if the device has only one vote, because the other
    /// nodes and the device together are then no majority. If it has more, all nodes' votes are required.
    pub fn is_won_by(&self, members: &BTreeSet<NodeId>, claimed: bool) -> bool {
        let present = self.voters.iter().filter(|(node, _)| members.contains(node));
        let votes = present.map(|(_, votes)| u64::from(*votes)).sum::<u64>();
        let total = u64::from(self.total);
        let device = u64::from(self.device);

        let wins_without_device = if device <= 1 { 2 * votes > total } else { votes >= total };
        let claimed_votes = if claimed { device } else { 0 };
        if wins_without_device || 2 * (votes + claimed_votes) > total + device {
            return true;
        }

        let has_tie_breaker = self.tie_breaker.is_some_and(|node| members.contains(&node));
        let breaks_tie = has_tie_breaker && (claimed || !self.ping);
        2 * votes == total && (self.either || breaks_tie)
    }

    /// Whether the same groups win both.
    pub(super) fn counts_like(&self, other: &Electorate) -> bool {
        self.voters == other.voters
            && self.total == other.total
            && self.tie_breaker == other.tie_breaker
            && self.either == other.either
            && self.device == other.device
            && self.ping == other.ping
    }

    /// Whether it has the same rules and node list as another, whenever either was chosen.
    pub(super) fn is_equivalent_to(&self, other: &Electorate) -> bool {
        self.counts_like(other) && self.list == other.list
    }

    /// Forgets voters that are no longer in the node list.
    fn keep_listed(&mut self, listed: &BTreeMap<NodeId, u32>) {
        let gone: u32 =
            self.voters.iter().filter(|(n, _)| !listed.contains_key(n)).map(|(_, v)| *v).sum();
        self.total = self.total.saturating_sub(gone);
        self.voters.retain(|node, _| listed.contains_key(node));
        self.chosen_by.retain(|node| listed.contains_key(node));
        if self.chosen_by.is_empty() {
            // An empty set has no text form, and would count as "stored by all".
            self.chosen_by.extend(self.voters.keys());
        }
        self.tie_breaker = self.tie_breaker.filter(|node| listed.contains_key(node));
    }
}

/// The electorates that a view must win to be quorate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Electorates {
    /// The latest electorate that all members of the view which chose it are known to have stored. No group can win an
    /// older one without one of those members.
    /// `None`: the node list as it stands in the configuration.
    pub in_force: Option<Electorate>,
    /// Later ones of which that is not sure yet, in their order: each may be in force or not.
    pub chosen: Vec<Electorate>,
}

impl Electorates {
    /// Every electorate.
    pub(super) fn all(&self) -> impl Iterator<Item = &Electorate> {
        self.in_force.iter().chain(&self.chosen)
    }

    /// The node list from which the electorate in force was made.
    pub(super) fn list_in_force(&self) -> ListId {
        self.in_force.as_ref().map_or(ListId::default(), |electorate| electorate.list)
    }

    /// Whether any of these electorates was made from this node list.
    pub fn knows(&self, list: ListId) -> bool {
        self.all().any(|e| e.list == list)
    }

    /// Forgets voters that are no longer in the node list from which they were taken.
    pub(super) fn keep_listed(&mut self, list: ListId, listed: &BTreeMap<NodeId, u32>) {
        let all = self.in_force.iter_mut().chain(&mut self.chosen);
        all.filter(|e| e.list == list).for_each(|e| e.keep_listed(listed));
        // Nobody could win one without voters.
        self.in_force.take_if(|e| e.voters.is_empty());
        self.chosen.retain(|e| !e.voters.is_empty());
    }
}

/// A text is not the text form of [`Electorates`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is not a list of voting nodes")]
pub struct Malformed;

impl fmt::Display for Electorates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER}")?;
        let named = self.in_force.iter().map(|e| ("in-force", e));
        for (state, electorate) in named.chain(self.chosen.iter().map(|e| ("chosen", e))) {
            let ChoiceId { ring, step } = electorate.id;
            let tie = electorate.tie_breaker.map_or(0, |node| node.0).to_string();
            let tie = if electorate.either { EITHER } else { &tie };
            let by: Vec<String> = electorate.chosen_by.iter().map(NodeId::to_string).collect();
            let voters: Vec<String> =
                electorate.voters.iter().map(|(node, votes)| format!("{node}:{votes}")).collect();
            let device = electorate.device.to_string();
            let device = if electorate.ping { PING } else { &device };
            writeln!(
                f,
                "{state} {}.{}.{step} {} {tie} {} {} {} {device}",
                ring.seq,
                ring.representative,
                electorate.total,
                by.join(","),
                voters.join(","),
                electorate.list
            )?;
        }
        Ok(())
    }
}

impl FromStr for Electorates {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Electorates, Malformed> {
        let mut lines = text.lines();
        if lines.next() != Some(HEADER) {
            return Err(Malformed);
        }
        let mut electorates = Electorates::default();
        for line in lines {
            match line.split_once(' ').ok_or(Malformed)? {
                ("in-force", rest) if electorates.in_force.is_none() => {
                    electorates.in_force = Some(electorate(rest)?);
                }
                ("chosen", rest) if electorates.chosen.len() < MAX_CHOSEN => {
                    electorates.chosen.push(electorate(rest)?);
                }
                _ => return Err(Malformed),
            }
        }
        let ids: Vec<ChoiceId> = electorates.all().map(|e| e.id).collect();
        if ids.is_sorted_by(|a, b| a < b) { Ok(electorates) } else { Err(Malformed) }
    }
}

fn electorate(text: &str) -> Result<Electorate, Malformed> {
    let fields: Vec<&str> = text.split(' ').collect();
    let [id, total, tie, by, voters, ref rest @ ..] = fields[..] else { return Err(Malformed) };
    let (list, device) = match rest {
        [] => (ListId::default(), "0"),
        [list] => (number(list)?, "0"),
        [list, device] => (number(list)?, *device),
        _ => return Err(Malformed),
    };
    let ping = device == PING;
    let id: Vec<&str> = id.split('.').collect();
    let [seq, representative, step] = id[..] else { return Err(Malformed) };
    let ring = RingId { seq: number(seq)?, representative: node(representative)? };
    let either = tie == EITHER;
    let tie: u32 = if either { 0 } else { number(tie)? };
    let voters = voters.split(',').map(|voter| {
        let (id, votes) = voter.split_once(':').ok_or(Malformed)?;
        Ok((node(id)?, number(votes)?))
    });
    Ok(Electorate {
        id: ChoiceId { ring, step: number(step)? },
        chosen_by: by.split(',').map(node).collect::<Result<_, _>>()?,
        voters: voters.collect::<Result<_, _>>()?,
        total: number(total)?,
        tie_breaker: (tie != 0).then_some(NodeId(tie)),
        either,
        list,
        device: if ping { 0 } else { number(device)? },
        ping,
    })
}

fn node(text: &str) -> Result<NodeId, Malformed> {
    number(text).map(NodeId)
}

fn number<T: FromStr>(text: &str) -> Result<T, Malformed> {
    text.parse().map_err(|_| Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn electorate(seq: u64, voters: &[u32], tie_breaker: Option<u32>) -> Electorate {
        let nodes = || voters.iter().map(|n| NodeId(*n));
        Electorate {
            id: ChoiceId { ring: RingId { seq, representative: NodeId(1) }, step: 1 },
            chosen_by: nodes().collect(),
            voters: nodes().map(|n| (n, 1)).collect(),
            total: voters.len() as u32,
            tie_breaker: tie_breaker.map(NodeId),
            either: false,
            list: ListId { ring: seq, step: 2 },
            device: 0,
            ping: false,
        }
    }

    #[test]
    fn half_wins_only_with_the_tie_breaker() {
        let members = |nodes: &[u32]| nodes.iter().map(|n| NodeId(*n)).collect();
        let four = electorate(7, &[1, 2, 3, 4], Some(2));
        assert!(four.is_won_by(&members(&[2, 3]), false));
        assert!(!four.is_won_by(&members(&[1, 4, 9]), false));
        assert!(four.is_won_by(&members(&[1, 3, 4]), false));
        assert!(!electorate(7, &[1, 2], None).is_won_by(&members(&[1]), true));
        // A tie-breaker that does not reach the ping nodes decides nothing.
        let four = Electorate { ping: true, ..four };
        assert!(four.is_won_by(&members(&[2, 3]), true));
        assert!(!four.is_won_by(&members(&[2, 3]), false));
        assert!(!four.is_won_by(&members(&[1, 4]), true));
    }

    #[test]
    fn two_groups_never_win_with_one_device() {
        for (nodes, device) in (1..=6u32).flat_map(|n| [(n, 0), (n, 1), (n, n - 1)]) {
            let all: Vec<u32> = (1..=nodes).collect();
            let electorate = Electorate { device, ..electorate(7, &all, None) };
            for mask in 0..1u32 << nodes {
                let side = |wanted: bool| -> BTreeSet<NodeId> {
                    let of = |n: &&u32| (mask >> (**n - 1) & 1 == 1) == wanted;
                    all.iter().filter(of).map(|n| NodeId(*n)).collect()
                };
                let both = electorate.is_won_by(&side(true), true)
                    && electorate.is_won_by(&side(false), false);
                assert!(!both, "{nodes} nodes, {device} votes: {:?}", side(true));
            }
        }
    }

    #[test]
    fn the_text_comes_back_as_it_was() {
        let all = Electorates {
            in_force: Some(electorate(5, &[1, 2, 3], Some(1))),
            chosen: vec![electorate(6, &[1, 2], None), electorate(9, &[1], None)],
        };
        assert_eq!(all.to_string().parse(), Ok(all.clone()));
        assert_eq!(Electorates::default().to_string().parse(), Ok(Electorates::default()));
        let two = electorate(5, &[1, 2], None);
        for two in [
            Electorate { either: true, ..two.clone() },
            Electorate { device: 3, ..two.clone() },
            Electorate { ping: true, ..two },
        ] {
            let two = Electorates { in_force: Some(two), chosen: Vec::new() };
            assert_eq!(two.to_string().parse(), Ok(two));
        }
        let first = "electorates 1\nin-force 5.1.1 2 0 1,2 1:1,2:1\n";
        let first: Electorates = first.parse().unwrap();
        assert_eq!(first.in_force.unwrap().list, ListId::default());
        let unordered = Electorates { in_force: Some(electorate(7, &[1], None)), ..all };
        assert_eq!(unordered.to_string().parse::<Electorates>(), Err(Malformed));
        for broken in ["", "electorates 2\n", "electorates 1\nin-force 1 2 3 4 5\n"] {
            assert_eq!(broken.parse::<Electorates>(), Err(Malformed), "{broken}");
        }
    }

    #[test]
    fn nodes_removed_from_the_list_no_longer_count() {
        let mut all = Electorates {
            in_force: Some(electorate(5, &[1, 2, 3, 4], Some(4))),
            chosen: Vec::new(),
        };
        let listed = [(NodeId(1), 1), (NodeId(2), 1)].into();
        let before = all.clone();
        all.keep_listed(ListId { ring: 9, step: 1 }, &listed);
        assert_eq!(all, before, "that list came later");
        all.keep_listed(ListId { ring: 5, step: 2 }, &listed);
        let left = all.in_force.unwrap();
        assert_eq!((left.total, left.tie_breaker, left.voters.len()), (2, None, 2));
    }
}
