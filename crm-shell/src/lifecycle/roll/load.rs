//! What a cluster runs, and whether it still does without one node.

use std::collections::BTreeMap;
use std::fmt;

use crm_client::resources::base_name;
use crm_core::scheduler::model::{Cluster, Role};

/// The running primitives, each with its number of promoted instances. An anonymous clone counts once: it keeps
/// serving with fewer instances.
pub struct Load(BTreeMap<String, usize>);

/// A service that is lost.
pub enum Shortfall {
    /// A primitive runs nowhere.
    Stopped(String),
    /// A promotable clone has no promoted instance.
    Promotion(String),
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Shortfall::Stopped(name) => write!(f, "{name} runs on no other node"),
            Shortfall::Promotion(name) => write!(f, "{name} is promoted on no other node"),
        }
    }
}

impl Load {
    /// Fence devices do not count: they work whether or not they are started.
    pub fn of(cluster: &Cluster) -> Load {
        let mut load = BTreeMap::new();
        let running =
            cluster.resources.iter().filter(|r| r.is_primitive() && !r.active_on.is_empty());
        for resource in running.filter(|r| !r.is_fence_device && !r.orphan && !r.failed) {
            let name = if resource.unique { &resource.id } else { base_name(&resource.id) };
            *load.entry(name.to_owned()).or_default() +=
                usize::from(resource.role == Role::Promoted);
        }
        Load(load)
    }

    /// The first service that `after` lacks. A missing promotion comes first, since other resources depend on it.
    pub fn shortfall(&self, after: &Load) -> Option<Shortfall> {
        let demoted =
            self.0.iter().find(|(name, promoted)| **promoted > 0 && after.0.get(*name) == Some(&0));
        let stopped = || self.0.keys().find(|name| !after.0.contains_key(*name));
        demoted
            .map(|(name, _)| Shortfall::Promotion(name.clone()))
            .or_else(|| stopped().cloned().map(Shortfall::Stopped))
    }
}
