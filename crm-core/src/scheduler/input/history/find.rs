//! Which resource a recorded history belongs to (I-130 to I-134).

use crate::Score;
use crate::model::status::history;
use crate::scheduler::input::resources;
use crate::scheduler::model::{
    Cause, Cluster, HistoryIx, NodeIx, Requires, RscIx, Scoring, Severity, Subject, Variant, View,
};

use super::Reader;

/// Outcome of a search.
pub(super) enum Found {
    /// This one.
    Resource(RscIx),
    /// None, or a collective by that name: an orphan.
    Nothing,
}

impl Reader<'_> {
    pub(super) fn find_resource(
        &mut self,
        cluster: &mut Cluster,
        node: NodeIx,
        history: HistoryIx,
    ) -> Found {
        let id = &cluster[history].id;
        // Pacemaker walks the tree: an instance that took the name comes before an orphan whose
        // own it is, since orphans are added at the end.
        let named = self.names.get(id).copied();
        let mut found = cluster.resource(id).into_iter().chain(named).min();
        match found {
            Some(rsc) if !cluster[rsc].is_primitive() => return Found::Nothing,
            Some(_) => {}
            None => {
                let zero = format!("{}:0", history::base(id));
                found = cluster.resource(&zero).filter(|r| !cluster[*r].unique);
            }
        }
        let Some(first) = found else { return Found::Nothing };
        let top = cluster.top_of(first);
        let anonymous = matches!(cluster[top].variant, Variant::Clone(_)) && !cluster[top].unique;
        let rsc = if !anonymous {
            Some(first)
        } else if let Some(bundle) = cluster.bundle_of(top) {
            replica_child(cluster, bundle, node)
        } else {
            let places = self.places.entry(top).or_default();
            places.look(cluster, top);
            anonymous_instance(cluster, node, top, history, places)
        };
        let Some(rsc) = rsc else { return Found::Nothing };
        if !cluster[history].id.eq_ignore_ascii_case(&cluster[rsc].id) {
            let id = cluster[history].id.clone();
            cluster[rsc].history_name = Some(id.clone());
            self.names.insert(id, rsc);
        }
        Found::Resource(rsc)
    }

    /// A stopped resource no longer goes by the name of a numbered instance (I-130). True if it
    /// did.
    pub(super) fn forget_numbered_name(&mut self, cluster: &mut Cluster, rsc: RscIx) -> bool {
        let Some(name) = cluster[rsc].history_name.take_if(|name| name.contains(':')) else {
            return false;
        };
        if self.names.get(&name) == Some(&rsc) {
            self.names.remove(&name);
        }
        true
    }
}

/// What is inside the replica of a bundle that has this node: its history can only be there
/// (I-106).
fn replica_child(cluster: &Cluster, bundle: RscIx, node: NodeIx) -> Option<RscIx> {
    let data = cluster[bundle].bundle_data()?;
    data.replicas.iter().find(|r| r.node == Some(node)).and_then(|r| r.child)
}

/// The member of an instance that a history belongs to.
fn member(cluster: &Cluster, instance: RscIx, history: HistoryIx) -> Option<RscIx> {
    let base = history::base(&cluster[history].id);
    if cluster[instance].is_primitive() {
        return (*cluster[instance].xml_id == *base).then_some(instance);
    }
    cluster.descendants(instance).into_iter().find(|r| &*cluster[*r].xml_id == base)
}

/// Where an instance is or is about to be.
fn location(cluster: &Cluster, instance: RscIx) -> Option<NodeIx> {
    let r = &cluster[instance];
    if r.is_primitive() {
        return r.active_on.first().copied().or(r.pending.as_ref().map(|p| p.1));
    }
    r.children.iter().find_map(|&part| location(cluster, part))
}

/// Where the instances of an anonymous clone are, in child order.
///
/// Histories are many, and so are instances: to look at all of them for each history is what takes
/// longest in large clusters. But since the last time only the one that was found then, and read,
/// can have come somewhere.
#[derive(Default)]
pub(super) struct Places {
    known: Vec<Option<NodeIx>>,
    /// The position of the one that was found last.
    latest: Option<usize>,
}

impl Places {
    /// Looks where those are that may have moved, or are new.
    fn look(&mut self, cluster: &Cluster, clone: RscIx) {
        let instances = &cluster[clone].children;
        if let Some(at) = self.latest.take() {
            self.known[at] = location(cluster, instances[at]);
        }
        let new = &instances[self.known.len()..];
        self.known.extend(new.iter().map(|&instance| location(cluster, instance)));
    }
}

/// The instance of an anonymous clone that a history without a number belongs to: the one that is
/// known on this node, else a free one, else a surplus one (I-132).
fn anonymous_instance(
    cluster: &mut Cluster,
    node: NodeIx,
    clone: RscIx,
    history: HistoryIx,
    places: &mut Places,
) -> Option<RscIx> {
    let mut found = None;
    let mut inactive = None;
    let mut skip_inactive = false;
    for (at, place) in places.known.iter().enumerate() {
        match place {
            Some(there) if *there == node => {
                match member(cluster, cluster[clone].children[at], history) {
                    Some(rsc) if !cluster[rsc].active_on.is_empty() => {
                        let text = format!(
                            "Active (now-)anonymous clone {} has multiple (orphan) instance \
                             histories on {}",
                            cluster[clone].id, cluster[node].name
                        );
                        let subject = Subject::object(&cluster[clone].xml_id);
                        cluster.run.say(Severity::Notice, subject, text);
                        skip_inactive = true;
                    }
                    Some(rsc) => {
                        found = Some(rsc);
                        places.latest = Some(at);
                        break;
                    }
                    None => {}
                }
            }
            None if !skip_inactive && inactive.is_none() => {
                let instance = cluster[clone].children[at];
                if !cluster[instance].blocked {
                    inactive = member(cluster, instance, history).filter(|r| {
                        cluster[*r].pending.as_ref().is_none_or(|(_, other)| *other == node)
                    });
                    places.latest = inactive.and(Some(at));
                }
            }
            _ => {}
        }
    }
    if found.is_none() && !skip_inactive {
        found = inactive;
    }
    if let Some(rsc) = found {
        let fenced = matches!(cluster[rsc].requires, Requires::Fencing | Requires::Unfencing);
        let down = !cluster[node].online || cluster[node].unclean;
        let universal =
            cluster[clone].clone_data().is_some_and(|c| c.max as usize == cluster.nodes.len());
        if !fenced && down && !cluster.is_guest(node) && !universal {
            found = None;
        }
    }
    found.or_else(|| {
        let instance = resources::extra_instance(cluster, clone)?;
        member(cluster, instance, history)
    })
}

/// Makes a resource of a history that belongs to nothing configured (I-133).
pub(super) fn orphan(cluster: &mut Cluster, history: HistoryIx) -> Option<RscIx> {
    let recorded = &cluster[history];
    let (id, class) = (recorded.id.clone(), recorded.class.clone().unwrap_or_default());
    let (provider, kind) = (recorded.provider.clone(), recorded.kind.clone());
    let in_container = recorded.container.is_some();
    let rsc = resources::invent(cluster, id, class, provider, kind.unwrap_or_default());
    cluster[rsc].orphan = true;
    cluster[rsc].container_gone = in_container;
    cluster.top.push(rsc);
    if cluster[rsc].is_remote_connection {
        resources::orphan_connection(cluster, rsc);
    }
    if cluster.options.stop_orphans {
        cluster.add_score_everywhere(rsc, Score::MINUS_INFINITY, Cause::Orphan);
    } else {
        cluster[rsc].managed = false;
    }
    Some(rsc)
}
