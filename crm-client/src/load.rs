//! What a cluster runs, in a form in which two of its states can be compared.

use std::collections::BTreeMap;

use crm_core::scheduler::model::{Cluster, NodeIx, Role, View as _};

/// A primitive that works on at least one node.
#[derive(Clone, Debug)]
pub(crate) struct Part {
    /// The name in messages: that of its service, or of the instance of a unique clone.
    pub name: String,
    /// The top-level resource.
    pub service: String,
    /// Its ID in the configuration.
    pub primitive: String,
    /// One of its instances is promoted.
    pub is_promoted: bool,
}

/// A part that a later state lacks.
pub(crate) struct Loss<'a> {
    pub part: &'a Part,
    /// It still runs, but is promoted nowhere.
    pub is_demoted: bool,
}

/// The working primitives. An anonymous clone or a bundle counts once, because it keeps serving with fewer instances.
#[derive(Debug)]
pub(crate) struct Load(BTreeMap<String, Part>);

impl Load {
    /// Fence devices do not count: they work whether or not they are started.
    pub(crate) fn of(cluster: &Cluster) -> Load {
        let is_sound = |node: &NodeIx| cluster[*node].online && !cluster[*node].unclean;
        let mut parts = BTreeMap::new();

        for &top in cluster.top.iter().filter(|&&top| !cluster[top].internal) {
            let service = &cluster[top].xml_id;
            let is_bundle = cluster[top].bundle_data().is_some();
            let leaves = match is_bundle {
                true => crm_assess::primitives(cluster, top).concat(),
                false => cluster.leaves(top),
            };

            for resource in leaves.into_iter().map(|leaf| &cluster[leaf]) {
                let works = !resource.failed && resource.active_on.iter().any(is_sound);
                if !works || resource.is_fence_device || resource.orphan {
                    continue;
                }

                let (key, name) = if is_bundle {
                    (service, service)
                } else if resource.unique && resource.id != resource.xml_id {
                    (&resource.id, &resource.id)
                } else {
                    (&resource.xml_id, service)
                };
                let part = parts.entry(key.to_string()).or_insert_with(|| Part {
                    name: name.to_string(),
                    service: service.to_string(),
                    primitive: resource.xml_id.to_string(),
                    is_promoted: false,
                });
                part.is_promoted |= resource.role == Role::Promoted;
            }
        }
        Load(parts)
    }

    /// Whether this primitive works, or this promotable clone has a promoted instance.
    pub(crate) fn serves(&self, resource: &str) -> bool {
        let mut parts = self.0.values();
        parts.any(|part| part.primitive == resource || part.service == resource && part.is_promoted)
    }

    /// Whether everything that works here also works in `after`.
    pub(crate) fn is_kept_in(&self, after: &Load) -> bool {
        self.losses(after).is_empty()
    }

    /// What works here, and not in `after`.
    pub(crate) fn losses(&self, after: &Load) -> Vec<Loss<'_>> {
        let mut losses = Vec::new();
        for (key, part) in &self.0 {
            match after.0.get(key) {
                None => losses.push(Loss { part, is_demoted: false }),
                Some(later) if part.is_promoted && !later.is_promoted => {
                    losses.push(Loss { part, is_demoted: true });
                }
                Some(_) => {}
            }
        }
        losses
    }
}
