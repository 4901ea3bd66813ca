//! The evidence for a service's protection: where it has actually run, and the results of the readiness checks.
//!
//! A service is *protected* if it is predicted to survive the loss of any one node. The [`Evidence`] shows what
//! supports that prediction; `problems/services/proof.rs` fills it in.
//!
//! [`Runs`] has a *record* for each primitive and node: when the primitive last ran or failed there, and its
//! [`definition`] at that time, which is a digest of its agent and parameters. A [`NodeRun`] combines the records of
//! all primitives of a service. A *leaf* is one instance of a primitive in the scheduler's model.

use crm_core::scheduler::model::{Cluster, NodeIx, RscIx};
use schemars::JsonSchema;
use serde::Serialize;

use super::readiness::CheckEvidence;
use super::runs::{Runs, definition, runs_on};

/// What is known about the failover of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ServiceEvidence")]
pub struct Evidence {
    /// Whether it has run, as it is defined now, on every node that would take it over. None unless it is protected.
    pub failover_tested: Option<bool>,
    /// When it last ran on the node that would take it over, in seconds of the epoch; of several nodes, the earliest
    /// time. None unless the failover is tested, and none if no node would have to start or promote it.
    pub failover_tested_at: Option<i64>,
    /// The nodes on which it runs, and which no fence device has ever reset. Empty unless it is protected.
    pub untested_fencing: Vec<String>,
    /// The command that tests an untested failover, or else untested fencing. It interrupts the service.
    pub test_command: Option<String>,
    /// Why it is not known whether it is protected.
    pub doubt: Option<String>,
    /// That follows from the configuration, as with a missing monitor, so no repair ends it.
    #[serde(skip)]
    pub is_doubt_permanent: bool,
    /// Where it would be started or promoted after the loss of a node.
    pub takeover_nodes: Vec<String>,
    /// The nodes on which it runs, has run, or has failed to start.
    pub runs: Vec<NodeRun>,
    /// The readiness checks of the nodes that would take it over or, if there is none, of the other nodes.
    pub checks: Vec<CheckEvidence>,
}

/// The last run of a service on one node. For a promotable clone, only the promoted role counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ServiceRun")]
pub struct NodeRun {
    /// The node.
    pub node: String,
    /// It runs there now.
    pub running: bool,
    /// When it was last known to run there, in seconds of the epoch. None while it runs there, or if it never has.
    pub last_ran: Option<i64>,
    /// An agent or a parameter has changed since, or the service has a new member.
    pub definition_changed: bool,
    /// A later start or promotion there has failed.
    pub failed_since: bool,
}

impl NodeRun {
    /// Combines the recorded runs of a service's primitives on one node. Each of `parts` has the instances of one
    /// primitive. Returns `None` if the service does not run there, and none of its primitives has a record.
    pub(crate) fn of(
        cluster: &Cluster,
        parts: &[Vec<RscIx>],
        node: NodeIx,
        runs: &Runs,
    ) -> Option<NodeRun> {
        let node_name = &*cluster[node].name;

        let is_running =
            parts.iter().all(|leaves| leaves.iter().any(|&leaf| runs_on(cluster, leaf, node)));
        if is_running {
            return Some(NodeRun {
                node: node_name.into(),
                running: true,
                last_ran: None,
                definition_changed: false,
                failed_since: false,
            });
        }

        let mut run_times = Vec::new();
        let mut has_other_definition = false;
        let mut failed_since = false;
        for leaves in parts {
            let recorded = leaves.iter().find_map(|&leaf| {
                let run = runs.get(&cluster[leaf].xml_id, node_name)?;
                Some((leaf, run))
            });
            let Some((leaf, run)) = recorded else {
                // If the other primitives have run there, this one is a new member of the service.
                has_other_definition = true;
                continue;
            };

            run_times.push(run.ran_ms.and_then(|ms| i64::try_from(ms / 1000).ok()));
            has_other_definition |= run.definition != definition(cluster, leaf, node);
            failed_since |= run.failed_ms.is_some();
        }

        if run_times.is_empty() {
            return None;
        }

        // A primitive without a time has only ever failed there, so the service has not run. Otherwise the oldest time
        // counts.
        let has_never_run = run_times.contains(&None);
        let last_ran = if has_never_run { None } else { run_times.into_iter().flatten().min() };
        Some(NodeRun {
            node: node_name.into(),
            running: false,
            last_ran,
            // A service that has never run there has no earlier definition to differ from.
            definition_changed: has_other_definition && last_ran.is_some(),
            failed_since,
        })
    }

    /// Whether it shows that the service, with its current definition, can run on that node.
    pub fn is_proof(&self) -> bool {
        let has_valid_run =
            self.last_ran.is_some() && !self.definition_changed && !self.failed_since;
        self.running || has_valid_run
    }
}
