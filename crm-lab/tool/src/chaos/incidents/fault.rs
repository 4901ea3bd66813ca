//! The single faults that `crm incident` is judged on, and how a seed selects one.

use std::fmt;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use crate::chaos::faults::Random;
use crate::protocol::Action;

/// A kind of single fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, ValueEnum)]
pub enum Kind {
    Crash,
    Cable,
    Partition,
    Pause,
    KillDaemon,
    HangDaemon,
    RestartDaemon,
    CleanStop,
    Fence,
    FullDisk,
    Move,
    FailedResource,
    FailedStart,
    FailedStop,
}

impl Kind {
    /// Whether it can be undone at any time. The others last until the cluster has reacted.
    pub fn has_length(self) -> bool {
        matches!(self, Kind::Crash | Kind::Cable | Kind::Partition | Kind::Pause | Kind::HangDaemon)
    }

    /// Whether a resource fails.
    pub fn is_failure(self) -> bool {
        self == Kind::FailedResource || self.failed_recovery().is_some()
    }

    /// The action that also fails when the failed resource is recovered.
    pub fn failed_recovery(self) -> Option<Action> {
        match self {
            Kind::FailedStart => Some(Action::Start),
            Kind::FailedStop => Some(Action::Stop),
            _ => None,
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// When a fault is undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Length {
    /// After the node is suspected, but before the failure timeout.
    Short,
    /// Soon after the failure timeout, while the cluster may be reacting.
    Medium,
    /// When the cluster has reacted.
    Long,
}

/// Which node gets a fault. Roles, unlike names, mean the same in a new lab.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Victim {
    Coordinator,
    /// One that runs a service.
    Active,
    /// One that is not the coordinator.
    Other,
}

/// All random choices for one fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan {
    pub kind: Kind,
    pub length: Length,
    pub victim: Victim,
    /// Select among the nodes, resources or commands that qualify.
    pub choices: [usize; 2],
}

impl Plan {
    /// The fault with this seed. Each block of `kinds.len()` seeds has every kind once, in random order.
    pub fn of(seed: u64, kinds: &[Kind]) -> Option<Plan> {
        let count = kinds.len() as u64;
        let (mut deck, mut shuffle) = (kinds.to_vec(), generator(!seed.checked_div(count)?));
        for end in (1..deck.len()).rev() {
            deck.swap(end, shuffle.below(end + 1));
        }
        let (kind, mut random) = (*deck.get(usize::try_from(seed % count).ok()?)?, generator(seed));
        let length = random.pick(&[Length::Short, Length::Medium, Length::Long, Length::Long]);
        Some(Plan {
            kind,
            length: if kind.has_length() { length } else { Length::Long },
            victim: random.pick(&[Victim::Coordinator, Victim::Active, Victim::Other]),
            choices: [random.below(1 << 16), random.below(1 << 16)],
        })
    }
}

/// The first numbers for neighbouring seeds are related, so they are skipped.
fn generator(seed: u64) -> Random {
    let mut random = Random::new(seed);
    for _ in 0..8 {
        random.below(1);
    }
    random
}

/// What the lab has done. The verdict depends only on this and on what was observed from outside.
#[derive(Clone, Debug)]
pub struct Injected {
    pub kind: Kind,
    /// The node with the fault, or on which the command for a move ran.
    pub node: String,
    /// The nodes on the same side of a partition, `node` included, and the others. Both are sorted.
    pub side: Vec<String>,
    pub rest: Vec<String>,
    /// What failed or was moved.
    pub resource: Option<String>,
}

impl fmt::Display for Injected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let resource = self.resource.as_ref().map(|id| format!(" {id}")).unwrap_or_default();
        write!(f, "{}{resource} on {}", self.kind, self.side.join(" and "))
    }
}
