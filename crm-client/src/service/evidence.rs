//! What the verdict about a service rests on: its real runs on each node, and the readiness checks.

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
    /// The command that tests an untested failover. It interrupts the service.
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

impl Evidence {
    /// Removes the texts that a user may not read.
    pub(crate) fn retain_texts(&mut self, may_read: impl Fn(&str) -> bool) {
        self.doubt.take_if(|text| !may_read(text));
        self.checks.retain(|check| {
            may_read(&check.subject) && check.reason.as_deref().is_none_or(&may_read)
        });
    }
}

impl NodeRun {
    /// None if nothing is known. Each of `parts` has the instances of one primitive.
    pub(crate) fn of(
        cluster: &Cluster,
        parts: &[Vec<RscIx>],
        node: NodeIx,
        runs: &Runs,
    ) -> Option<NodeRun> {
        let name = &*cluster[node].name;
        let mut whole = NodeRun {
            node: name.into(),
            running: false,
            last_ran: None,
            definition_changed: false,
            failed_since: false,
        };

        if parts.iter().all(|leaves| leaves.iter().any(|&leaf| runs_on(cluster, leaf, node))) {
            return Some(NodeRun { running: true, ..whole });
        }

        let mut times = Vec::new();
        let mut has_other_definition = false;
        for leaves in parts {
            let record = |&leaf: &RscIx| Some((leaf, runs.get(&cluster[leaf].xml_id, name)?));
            let Some((leaf, run)) = leaves.iter().find_map(record) else {
                has_other_definition = true;
                continue;
            };

            times.push(run.ran_ms.and_then(|ms| i64::try_from(ms / 1000).ok()));
            has_other_definition |= run.definition != definition(cluster, leaf, node);
            whole.failed_since |= run.failed_ms.is_some();
        }

        whole.last_ran = times.into_iter().min()?;
        whole.definition_changed = has_other_definition && whole.last_ran.is_some();
        Some(whole)
    }

    /// Whether it shows that the service, as it is defined now, can run on that node.
    pub fn is_proof(&self) -> bool {
        self.running || self.last_ran.is_some() && !self.definition_changed && !self.failed_since
    }
}
