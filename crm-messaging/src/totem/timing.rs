//! The protocol's times, all derived from one: how long a node may be silent without being lost.

use std::time::Duration;

use crate::config::{Profile, TotemConf};

/// What corosync adds to a written `token` for every node beyond the second.
const COEFFICIENT: Duration = Duration::from_millis(650);
/// However patient the other times are, probes do not come more seldom while anything is amiss.
const LONGEST_PROBE: Duration = Duration::from_millis(50);
/// The default failure timeout. An interruption of 3 s causes a silence of up to 3.15 s, because it begins and ends
/// between two probes; after a loss of carrier, address resolution can make that 3.25 s.
const DEFAULT_TIMEOUT: Duration = Duration::from_millis(3300);
/// By default, the times that are not failure timeouts are scaled from this `token`.
const DEFAULT_SCALE: Duration = Duration::from_secs(1);
/// A member that is silent for this long is suspected.
const SUSPECT_AFTER: Duration = Duration::from_millis(500);

/// Every time the protocol waits for something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Each node is heard this often, whether it has something to say or not; but see
    /// [`Timing::calm_probe`].
    pub probe: Duration,
    /// A node that no survivor has heard for this long is dead.
    pub dead_after: Duration,
    /// The same if its host answers that nothing listens there.
    pub refused_after: Duration,
    /// What some hear and others do not is judged this much later, so that all have the facts.
    pub settle: Duration,
    /// Without a token for this long the ring is given up, whoever is heard.
    pub token: Duration,
    /// A token or commit token that shows no effect is sent again.
    pub retransmit: Duration,
    /// An idle ring's token rests at the representative between rounds.
    pub hold: Duration,
    /// While gathering, the own opinion is repeated.
    pub join: Duration,
    /// While gathering, who has not come to agree is left out.
    pub consensus: Duration,
}

impl Default for Timing {
    fn default() -> Timing {
        Timing::by_default(Duration::ZERO)
    }
}

impl Timing {
    /// The times without `token` or `profile`; `extra` comes from `token_coefficient`. Only the timeouts are long: rings
    /// form and merge as fast as with short ones.
    fn by_default(extra: Duration) -> Timing {
        let Timing { dead_after, refused_after, token, consensus, .. } =
            Timing::tolerating(DEFAULT_TIMEOUT + extra);
        Timing {
            dead_after,
            refused_after,
            token,
            consensus,
            ..Timing::scaled(DEFAULT_SCALE + extra)
        }
    }

    /// The times of a profile.
    pub fn of_profile(profile: Profile) -> Timing {
        match profile {
            // A pause of half of `dead_after` costs what lies in the sockets; 80 ms must not.
            Profile::Fast => Timing::scaled(Duration::from_millis(280)),
            Profile::Default => Timing::default(),
            Profile::Calm => Timing::tolerating(Duration::from_secs(5)),
        }
    }

    /// Times with which nobody is lost who was silent for less than this.
    pub fn tolerating(silence: Duration) -> Timing {
        Timing {
            dead_after: silence,
            refused_after: silence,
            token: silence * 5 / 3,
            consensus: silence * 2,
            ..Timing::scaled(silence)
        }
    }

    /// Times for a ring that is given up after this long without a token. The ratios keep the order
    /// that the protocol needs: probe « dead_after < token < consensus.
    pub fn scaled(token: Duration) -> Timing {
        let bounded = |time: Duration, low: u64, high: u64| {
            time.clamp(Duration::from_millis(low), Duration::from_millis(high))
        };
        Timing {
            probe: (token / 20).clamp(Duration::from_millis(5), LONGEST_PROBE),
            dead_after: token * 3 / 5,
            refused_after: token / 5,
            settle: token * 3 / 20,
            token,
            retransmit: bounded(token / 50, 5, 100),
            hold: bounded(token / 5, 10, 200),
            join: bounded(token / 20, 5, 50),
            consensus: token * 6 / 5,
        }
    }

    /// The silence after which a member is suspected.
    pub fn suspect_after(&self) -> Duration {
        SUSPECT_AFTER.min(self.dead_after * 3 / 4)
    }

    /// The time between probes while all nodes are in the ring and no probe gets lost: waking up
    /// for them is most of what an idle node does. Short times have no probe to spare.
    pub fn calm_probe(&self) -> Duration {
        if self.probe < LONGEST_PROBE { self.probe } else { self.probe * 2 }
    }

    /// What holds while the nodes of a ring go over from these times to others, not all at the
    /// same moment: each is heard as often as the more eager times ask for, and is waited for as
    /// long as the more patient ones allow.
    pub fn until_all_have(&self, others: &Timing) -> Timing {
        Timing {
            probe: self.probe.min(others.probe),
            dead_after: self.dead_after.max(others.dead_after),
            refused_after: self.refused_after.max(others.refused_after),
            settle: self.settle.max(others.settle),
            token: self.token.max(others.token),
            retransmit: self.retransmit.min(others.retransmit),
            hold: self.hold.min(others.hold),
            join: self.join.min(others.join),
            consensus: self.consensus.max(others.consensus),
        }
    }

    /// The times that the file asks for.
    ///
    /// A written `token` means what corosync.conf(5) says, with `token_coefficient` for every node
    /// beyond the second: who is silent for less is not lost. Without it our own default holds,
    /// which needs no coefficient, since detection does not grow with the number of nodes here.
    pub fn from_conf(conf: &TotemConf, nodes: usize) -> Timing {
        let beyond = u32::try_from(nodes.saturating_sub(2)).unwrap_or(0);
        let named = conf.token_coefficient.unwrap_or_default() * beyond;
        let timing = match (conf.profile, conf.token) {
            (Some(profile), _) => Timing::of_profile(profile),
            (None, Some(token)) => {
                Timing::tolerating(token + conf.token_coefficient.unwrap_or(COEFFICIENT) * beyond)
            }
            (None, None) => Timing::by_default(named),
        };
        let consensus = conf.consensus.unwrap_or(timing.consensus).max(timing.consensus);
        Timing { consensus, ..timing }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timing(totem: &str, nodes: usize) -> Timing {
        let text = format!(
            "totem {{\n{totem}\n}}\nnodelist {{\nnode {{\nnodeid: 1\nring0_addr: a\n}}\n}}\n"
        );
        let conf = crate::config::ClusterConf::parse("f", &text).unwrap();
        Timing::from_conf(&conf.totem, nodes)
    }

    #[test]
    fn a_written_token_is_never_shorter_than_in_corosync() {
        for (totem, nodes, millis) in [
            ("token: 3000", 2, 3000),
            ("token: 3000", 4, 4300),
            ("token: 1000\ntoken_coefficient: 0", 16, 1000),
            ("token: 1000\ntoken_coefficient: 100", 3, 1100),
            ("", 16, 3300),
            ("token_coefficient: 1000", 3, 4300),
            ("profile: default", 3, 3300),
            ("profile: calm", 9, 5000),
        ] {
            let timing = timing(totem, nodes);
            assert_eq!(timing.dead_after.as_millis(), millis, "{totem}");
            assert!(timing.probe * 5 < timing.dead_after && timing.dead_after < timing.token);
            assert!(timing.token < timing.consensus);
        }
        assert_eq!(timing("token: 1000\nconsensus: 9000", 2).consensus.as_millis(), 9000);
        assert_eq!(timing("token: 1000\nconsensus: 1200", 2).consensus.as_millis(), 2000);
    }
}
