//! How long operations take, from the history in the CIB.

use std::collections::BTreeMap;

use crm_core::scheduler::model::{Cluster, Resource, Task};

use crate::{Ms, Name};

/// The duration of an operation of a resource that has no recorded one.
pub const UNRECORDED: Ms = 1_000;

const TIMED: [&str; 6] = ["start", "stop", "promote", "demote", "migrate_to", "migrate_from"];

/// The longest recorded duration of each operation, by primitive.
#[derive(Clone)]
pub struct Durations(BTreeMap<Name, BTreeMap<String, Ms>>);

impl Durations {
    pub fn read(cluster: &Cluster) -> Durations {
        let mut all: BTreeMap<Name, BTreeMap<String, Ms>> = BTreeMap::new();
        for history in &cluster.histories {
            let Some(rsc) = history.rsc else { continue };
            // A failed operation may have run into its timeout.
            for op in history.ops.iter().filter(|op| op.rc == 0 && op.status == 0) {
                let task = op.task.as_ref().map_or("", Task::as_str);
                let time = op.exec_time.and_then(|time| u32::try_from(time).ok());
                if let Some(time) = time.filter(|_| TIMED.contains(&task)) {
                    let own = all.entry(cluster[rsc].xml_id.clone()).or_default();
                    let longest = own.entry(task.into()).or_default();
                    *longest = Ms::from(time).max(*longest);
                }
            }
        }
        Durations(all)
    }

    pub fn knows(&self, resource: &Resource) -> bool {
        self.0.contains_key(&resource.xml_id)
    }

    /// The longest recorded duration of exactly this operation.
    pub fn recorded(&self, resource: &Resource, operation: &str) -> Option<Ms> {
        self.0.get(&resource.xml_id)?.get(operation).copied()
    }

    /// The CIB keeps only the last operation of a resource on each node, so its slowest one stands in for the others.
    pub fn of(&self, resource: &Resource, operation: &str) -> Ms {
        if !TIMED.contains(&operation) {
            return 0;
        }
        let recorded = self.0.get(&resource.xml_id);
        let time = recorded.and_then(|own| own.get(operation).or_else(|| own.values().max()));
        time.copied().unwrap_or(UNRECORDED)
    }
}
