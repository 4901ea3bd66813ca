//! The single checks of a read-only instance. Each returns a [`Defect`], with advice for the administrator, or `None`
//! if the instance passes. [`Facts::verdict`] decides which of them apply, and in which order.
//!
//! - The *last primary* is the server in the cluster's [record](crate::mysql::primary). The record has its [`Mode`],
//!   and its *position*, or set of transactions, at the time of writing. `a.holds(b)` means that `a` has got as far as
//!   `b`.
//! - A replica's *receiver* thread fills the relay log, and its *applier* commits from there. The *available*
//!   transactions are those that are committed, or that a running applier will commit.
//! - The [`History`] of earlier checks shows whether the replica was *in sync* with the primary.
//! - An *outdated* replica fails its monitor if `evict_outdated_slaves` is set.
//!
//! The [parent module](super) has the other terms.

use crm_scalar::gtid::Position;
use crm_scalar::step::{Advice, Step};

use super::facts::Facts;
use super::history::History;
use crate::mysql::defect::Defect;
use crate::mysql::disclosure::{self, ThreadError};
use crate::mysql::primary::Mode;

/// The receiver's error when nothing answers at the primary's port.
pub(super) const CANNOT_CONNECT: u32 = 2003;
/// The receiver's error if the source's name does not resolve.
const UNKNOWN_HOST: u32 = 2005;
/// The advice for a replica that needs only time.
const CATCHES_UP: &str = "it catches up by itself";

/// A defect of the replication from an active primary.
pub(super) struct ReplicationProblem {
    pub defect: Defect,
    /// Replication has stopped, or lags by more than `max_slave_lag`.
    pub is_outdated: bool,
}

impl ReplicationProblem {
    fn outdated(defect: Defect) -> Self {
        Self { defect, is_outdated: true }
    }

    /// A problem with the connection, which by itself does not make the replica outdated.
    fn connection(defect: Defect) -> Self {
        Self { defect, is_outdated: false }
    }
}

// Transactions in the relay log that are not applied.
impl Facts {
    /// The defect of a replica whose applier has stopped and left transactions in the relay log.
    pub fn stranded(&self) -> Option<Defect> {
        let replica = self.replica.as_ref()?;
        if replica.applying || self.executed.holds(&replica.received) {
            return None;
        }

        // `holds` has shown that something is missing, so never report 0.
        let count = self.executed.count_missing(&replica.received).max(1);
        let text = format!("replication has stopped; unapplied transactions: {count}");
        let resume = format!(
            "run 'START REPLICA SQL_THREAD' on {}. Do not restart that server or stop its replication, which can \
             discard the transactions",
            self.node
        );

        Some(match self.applier_error() {
            Some(error) => Defect::new(
                format!("{text}. Cause: {error}"),
                format!("{}; fix it, and {resume}", self.advice_to_read_error()),
            ),
            None => Defect::new(text, resume),
        })
    }

    /// The defect of a replica whose applier is still working through the relay log.
    pub(super) fn backlog(&self) -> Option<Defect> {
        const TEXT: &str = "the relay log is not applied yet";

        if !self.has_backlog() {
            return None;
        }
        if self.replica.as_ref().is_some_and(|replica| replica.is_delayed) {
            let advice = "let the last primary run again, or wait for the delay. Do not stop replication, which can \
                          discard the transactions";
            return Some(Defect::new(
                format!("{TEXT}: replication has a configured delay"),
                advice,
            ));
        }
        Some(match &self.blockage {
            Some(blockage) => Defect::new(
                format!("{TEXT}: it waits for {blockage}"),
                "a promotion disconnects the clients that hold the lock",
            ),
            None => Defect::new(TEXT, CATCHES_UP),
        })
    }
}

// Transactions that a promotion of this server would lose.
impl Facts {
    /// The defect of a server that is not known to have what the last primary acknowledged.
    ///
    /// The caller has handled the case that the administrator has chosen this very node.
    pub(super) fn possible_loss(&self, history: &History) -> Option<Defect> {
        let primary = self.primary.as_ref()?;
        let node = &primary.node;

        // This server needs the recorded position, and whatever the primary acknowledged after recording it. The mode
        // decides whether it can be assumed to have those later transactions.
        let has_later_transactions = match primary.mode {
            Mode::Chosen => {
                let text = format!("{node} was chosen as the next primary");
                return Some(Defect::new(text, "this server follows it after the promotion"));
            }
            // This server is the last primary, and committed them itself.
            _ if *node == self.node => true,
            // There are none: the recorded position is final.
            Mode::Demoted => true,
            Mode::Async | Mode::SemiSync => history.is_in_sync_with(node),
            // The primary had suspended semi-synchronous replication, and acknowledged commits without any replica.
            Mode::Alone => false,
        };
        if has_later_transactions && self.available().holds(&primary.position) {
            return None;
        }

        let text = format!("this server may lack transactions that {node} acknowledged");
        Some(Defect::new(text, self.advice_to_recover_or_accept_loss(node)))
    }

    /// Whether this server is the last primary, and lacks what it has recorded. It would use those GTIDs again.
    pub fn has_lost_own_transactions(&self) -> bool {
        let Some(primary) = &self.primary else { return false };
        primary.node == self.node && !self.available().holds(&primary.position)
    }

    /// The defect of a server that lacks transactions of another online node, which is therefore the better choice.
    pub(super) fn better_candidate(&self) -> Option<Defect> {
        let available = self.available();
        let (node, _) = self
            .others
            .iter()
            .find(|(_, position)| self.has_more_to_preserve(position, &available))?;

        let text = format!("{node} has transactions that are missing here");
        Some(Defect::new(text, self.advice_to_recover_or_accept_loss(node)))
    }

    /// Whether a node at `position` has transactions beyond `available` that must be preserved.
    fn has_more_to_preserve(&self, position: &Position, available: &Position) -> bool {
        let primary_origin = self.primary.as_ref().and_then(|primary| primary.origin.as_deref());

        match primary_origin {
            // That node has transactions that the last primary never had. Those must not block a promotion here, so
            // only the transactions count that were first committed on the primary.
            Some(origin) if self.is_beyond_primary(position) => {
                !available.holds(&position.originating_from(origin))
            }
            _ => !available.holds(position),
        }
    }

    /// The defect of a replica that cannot get the last transactions of a demoted primary, so that nothing is promoted.
    pub(super) fn missed_demotion(&self) -> Option<Defect> {
        let primary = self.primary.as_ref()?;
        let node = &primary.node;
        let is_other_node_demoted = primary.mode == Mode::Demoted && *node != self.node;
        if !is_other_node_demoted {
            return None;
        }
        if self.available().holds(&primary.position) {
            return None;
        }
        // The missing transactions can still arrive.
        if self.is_connected() {
            return None;
        }

        let text =
            format!("replication has stopped before the last transactions of {node} arrived");
        Some(Defect::new(text, advice_to_restart(node)))
    }
}

// The health of replication.
impl Facts {
    /// The first problem of the replication from an active primary on another node.
    pub(super) fn replication_problem(&self, history: &History) -> Option<ReplicationProblem> {
        let node = &self.active_remote_primary()?.node;
        let Some(replica) = self.replica_of(node) else {
            let text = format!("this server does not replicate from the primary {node}");
            let defect = Defect::new(text, "the agent connects it while that primary runs");
            return Some(ReplicationProblem::connection(defect));
        };

        if !replica.applying {
            let mut defect = self.stopped_thread(self.applier_error());
            // The primary runs, so it can send the lost events again.
            if replica.applier_error.as_ref().is_some_and(ThreadError::concerns_relay_log) {
                defect.advice = format!(
                    "run 'STOP REPLICA; RESET REPLICA; START REPLICA' in the database on {}",
                    self.node
                )
                .into();
            }
            return Some(ReplicationProblem::outdated(defect));
        }
        if !replica.receiver_started {
            let errno = replica.receiver_errno;
            let error = (errno != 0).then(|| disclosure::describe(errno));
            return Some(ReplicationProblem::outdated(self.stopped_thread(error)));
        }

        if !replica.connected {
            let defect = self.disconnected(node, replica.receiver_errno);
            return Some(ReplicationProblem::connection(defect));
        }
        if history.is_stalled() {
            let text = format!("no data arrives from the primary {node}");
            let advice = "check the network and the firewalls between the nodes; \
                          if a dump has set gtid_slave_pos on the primary instead, its next write ends this";
            let defect = Defect::new(text, advice);
            return Some(ReplicationProblem::connection(defect));
        }

        let lag = history.lag(replica);
        if lag > self.max_lag {
            let text = format!("this replica is {lag} s behind (max_slave_lag={})", self.max_lag);
            return Some(ReplicationProblem::outdated(Defect::new(text, CATCHES_UP)));
        }
        None
    }

    /// The defect of a replica whose receiver or applier has stopped. Without an error, an administrator stopped it.
    fn stopped_thread(&self, error: Option<String>) -> Defect {
        const TEXT: &str = "replication has stopped";

        let Some(error) = error else {
            return Defect::new(
                TEXT,
                format!("run 'START REPLICA' in the database on {}", self.node),
            );
        };
        let repair = format!(
            "fix the error in 'SHOW REPLICA STATUS' on {} and run 'START REPLICA'",
            self.node
        );
        let advice = [
            Step::manual(repair),
            Step::inspect("crm help repair reseed", "explains the alternative"),
        ];
        Defect::new(format!("{TEXT}: {error}"), advice)
    }

    /// The defect of a replica whose receiver keeps trying to connect. `errno` is its last error, or 0.
    fn disconnected(&self, primary: &str, errno: u32) -> Defect {
        let mut text = format!("not connected to the primary {primary}");
        if errno != 0 {
            text += &format!(": {}", disclosure::describe(errno));
        }
        if errno == CANNOT_CONNECT {
            text += "; it must listen on the port in replication_port";
        }

        if errno == UNKNOWN_HOST {
            let advice =
                format!("make the name {primary} resolve on {}, as in /etc/hosts", self.node);
            return Defect::new(text, advice);
        }

        // If the primary's node has failed, there is nothing to repair on this replica.
        let mut advice = "the replica reconnects by itself".to_owned();
        if errno != 0 && self.is_online(primary) {
            advice += &format!("; {}", self.advice_to_read_error());
        }
        Defect::new(text, advice)
    }
}

// Advice that several defects share.
impl Facts {
    /// Points to the full text of a replication error, which [must not leave the server](disclosure).
    fn advice_to_read_error(&self) -> String {
        format!("'SHOW REPLICA STATUS' on {} has the error", self.node)
    }

    /// The advice for a server that may lack transactions which the server on `node` has.
    pub(super) fn advice_to_recover_or_accept_loss(&self, node: &str) -> Advice {
        let accept = format!("crm_attribute -n {} -v {}", self.property, self.node);

        if node == self.node {
            return Advice::from([
                Step::manual(
                    "its data is older than when it was the primary, so let a replica with the newer data run",
                ),
                Step::destructive(
                    accept,
                    "only if you want the older data instead, as after a restore",
                ),
            ]);
        }

        Advice::from([
            Step::manual(format!("bring the server on {node} back")),
            Step::inspect(format!("crm why {node}"), "shows the state of that node"),
            Step::destructive(accept, "only if it is lost permanently").which("accepts the loss"),
        ])
    }
}

/// The advice for a replica that depends on a primary which was demoted and stopped.
pub(super) fn advice_to_restart(node: &str) -> Advice {
    Advice::from([
        Step::manual(format!("let the server on {node} run again")),
        Step::repair(format!("crm node online {node}")).provided("it is in standby"),
    ])
}
