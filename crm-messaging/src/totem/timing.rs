//! The protocol's timeouts, which are all derived from the failure timeout.

use std::time::Duration;

use crate::config::{Profile, TotemConf};

/// What corosync adds to an explicit `token` for every node beyond the second.
const COEFFICIENT: Duration = Duration::from_millis(650);
/// The longest probe interval at the full rate, however long the other timeouts are.
const LONGEST_PROBE: Duration = Duration::from_millis(50);
/// The default failure timeout. An interruption of 3 s causes a silence of up to 3.15 s, because it begins and ends
/// between two probes; after a loss of carrier, address resolution can make that 3.25 s.
const DEFAULT_TIMEOUT: Duration = Duration::from_millis(3300);
/// By default, [`Timing::scaled`] computes `probe`, `settle`, `retransmit`, `hold` and `join` from this value.
const DEFAULT_SCALE: Duration = Duration::from_secs(1);
/// A member that is silent for this long is suspected.
const SUSPECT_AFTER: Duration = Duration::from_millis(500);

/// The timeouts and intervals of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// The interval between probes at the full rate; see also [`Timing::calm_probe`].
    pub probe: Duration,
    /// The failure timeout: a member that no survivor has heard for this long is excluded.
    pub dead_after: Duration,
    /// The failure timeout of a member whose host refuses packets, because no process listens. It equals `dead_after`,
    /// except with `profile: fast`.
    pub refused_after: Duration,
    /// The time that an observation needs to reach all nodes.
    pub settle: Duration,
    /// The token loss timeout: a ring without a token for this long is abandoned, even if all members are heard.
    /// This is not `token` of cluster.conf, which sets `dead_after`.
    pub token: Duration,
    /// The token retransmission timeout, which also applies to the commit token.
    pub retransmit: Duration,
    /// How long the representative of an idle ring holds the token between two rotations.
    pub hold: Duration,
    /// The join timeout: the interval at which a join message is repeated.
    pub join: Duration,
    /// The consensus timeout: a node that has not agreed to a proposal by then is left out.
    pub consensus: Duration,
}

impl Default for Timing {
    fn default() -> Timing {
        Timing::by_default(Duration::ZERO)
    }
}

impl Timing {
    /// The timeouts without `token` or `profile`; `extra` comes from `token_coefficient`. Only those for failures are long: rings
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

    /// The timeouts of a profile.
    pub fn of_profile(profile: Profile) -> Timing {
        match profile {
            // After a pause of half of `dead_after`, the sockets are emptied. A pause of 80 ms must stay below that.
            Profile::Fast => Timing::scaled(Duration::from_millis(280)),
            Profile::Default => Timing::default(),
            Profile::Calm => Timing::tolerating(Duration::from_secs(5)),
        }
    }

    /// Timeouts that exclude no member for a silence shorter than this.
    pub fn tolerating(silence: Duration) -> Timing {
        Timing {
            dead_after: silence,
            refused_after: silence,
            token: silence * 5 / 3,
            consensus: silence * 2,
            ..Timing::scaled(silence)
        }
    }

    /// Timeouts in proportion to this token loss timeout. The ratios keep the order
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

    /// The interval between probes in a calm ring. Probes cause most of an idle node's CPU use, but short timeouts
    /// cannot spare any.
    pub fn calm_probe(&self) -> Duration {
        if self.probe < LONGEST_PROBE { self.probe } else { self.probe * 2 }
    }

    /// The timing while the nodes change from this one to `others`, each at a different moment: the shorter of each
    /// interval, and the longer of each timeout.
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

    /// The timeouts that cluster.conf sets for so many nodes.
    ///
    /// An explicit `token` has the meaning of corosync.conf(5), with `token_coefficient` for every node beyond the
    /// second. The default needs no coefficient, because detection by probes does not take longer with more nodes.
    pub fn from_conf(conf: &TotemConf, nodes: usize) -> Timing {
        let further_nodes = u32::try_from(nodes.saturating_sub(2)).unwrap_or(0);
        let extra = |default| conf.token_coefficient.unwrap_or(default) * further_nodes;

        let timing = match (conf.profile, conf.token) {
            (Some(profile), _) => Timing::of_profile(profile),
            (None, Some(token)) => Timing::tolerating(token + extra(COEFFICIENT)),
            (None, None) => Timing::by_default(extra(Duration::ZERO)),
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
