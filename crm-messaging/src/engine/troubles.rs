//! What a human should know about peers, while it is so.
//!
//! Packets that do not authenticate can come from anybody. So nothing here is remembered for
//! strangers, a forged packet adds no line about a peer that is heard, and none silences a line.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::group::NodeId;
use crate::totem::Time;

/// What was not seen again for so long is over.
const OVER_AFTER: Duration = Duration::from_secs(30);
/// The log has each at most so often.
const REPEAT_AFTER: Duration = Duration::from_secs(60);
/// So many packets are no accident.
const ENOUGH: u32 = 3;

/// What is wrong with a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trouble {
    /// Its packets do not authenticate.
    Key,
    /// They name another cluster.
    Cluster,
    /// They are of another version of the protocol.
    Version,
    /// Its release is too old for a common ring.
    Outdated,
    /// Its small packets arrive, and no large ones.
    Size,
    /// Two machines use its number.
    Twin,
}

#[derive(Debug)]
struct Seen {
    count: u32,
    last: Time,
    logged: Option<Time>,
    text: String,
}

/// Everything that is wrong now.
#[derive(Debug, Default)]
pub(super) struct Troubles {
    peers: BTreeMap<(NodeId, Trouble), Seen>,
    /// What concerns this node alone, until the next start.
    own: Vec<String>,
}

impl Troubles {
    /// So many packets of a listed node show that something is wrong. What is to be logged, if anything.
    pub(super) fn note(
        &mut self,
        (peer, trouble): (NodeId, Trouble),
        packets: u32,
        text: impl FnOnce() -> String,
        now: Time,
    ) -> Option<String> {
        let fresh = || Seen { count: 0, last: now, logged: None, text: text() };
        let seen = self.peers.entry((peer, trouble)).or_insert_with(fresh);
        seen.count = seen.count.saturating_add(packets);
        seen.last = now;
        let due = seen.logged.is_none_or(|at| now.since(at) >= REPEAT_AFTER);
        (due && seen.is_sure()).then(|| {
            seen.logged = Some(now);
            seen.text.clone()
        })
    }

    /// Something is wrong here. What is to be logged, if it is new.
    pub(super) fn own(&mut self, text: String) -> Option<String> {
        // The texts are those of this program: there are only a few.
        let new = !self.own.contains(&text) && self.own.len() < 64;
        new.then(|| {
            self.own.push(text.clone());
            text
        })
    }

    /// The nodes whose ID two machines use now.
    pub(super) fn twins(&self, now: Time) -> Vec<NodeId> {
        let present = self.peers.iter().filter(|(_, seen)| seen.is_present(now));
        present
            .filter(|((_, trouble), _)| *trouble == Trouble::Twin)
            .map(|((node, _), _)| *node)
            .collect()
    }

    /// All else that is so now. `heard`: whether a peer's packets are accepted at present.
    pub(super) fn all(&mut self, heard: impl Fn(NodeId) -> bool, now: Time) -> Vec<String> {
        let lasts = |trouble: &Trouble| matches!(trouble, Trouble::Size | Trouble::Twin);
        self.peers.retain(|(peer, trouble), seen| {
            now.since(seen.last) < REPEAT_AFTER && (lasts(trouble) || !heard(*peer))
        });
        let present = self
            .peers
            .iter()
            .filter(|((_, trouble), seen)| *trouble != Trouble::Twin && seen.is_present(now));
        self.own.iter().cloned().chain(present.map(|(_, seen)| seen.text.clone())).collect()
    }
}

impl Seen {
    fn is_present(&self, now: Time) -> bool {
        self.is_sure() && now.since(self.last) < OVER_AFTER
    }

    fn is_sure(&self) -> bool {
        self.count >= ENOUGH
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(2);

    fn at(seconds: u64) -> Time {
        Time::since_start(Duration::from_secs(seconds))
    }

    fn note(troubles: &mut Troubles, seconds: u64) -> Option<String> {
        troubles.note((PEER, Trouble::Key), 1, || "another key".into(), at(seconds))
    }

    #[test]
    fn a_trouble_is_logged_once_a_minute_and_shown_while_it_lasts() {
        let mut troubles = Troubles::default();
        let logged = (0..130).filter(|s| note(&mut troubles, *s).is_some()).count();
        assert_eq!(logged, 3, "at 2, 62 and 122 seconds");
        assert_eq!(troubles.all(|_| false, at(130)), ["another key"]);
        assert!(troubles.all(|_| false, at(161)).is_empty());
    }

    #[test]
    fn forged_packets_say_nothing_about_who_is_heard() {
        let mut troubles = Troubles::default();
        (0..10).for_each(|s| _ = note(&mut troubles, s));
        assert!(troubles.all(|peer| peer == PEER, at(10)).is_empty());
        assert!(troubles.all(|_| false, at(10)).is_empty(), "it begins anew");
    }
}
