//! Changing the node list while the cluster runs.
//!
//! A change is one ordered message with the whole new list. From then on, a commit is acknowledged only when majorities
//! of the old *and* the new list have it on disk. Once that holds for all earlier commits, the list is passed to the
//! ring ([`Effect::SetNodes`]). The ring makes sure that no partition can gain quorum by the old list, and reports that
//! with [`Input::ListInForce`](super::Input::ListInForce). The new list is then in effect and in cluster.conf, and the client is
//! answered. Each member learns that at its own time, so it announces it, and all members change how they count votes when
//! the first announcement is delivered.
//!
//! `docs/design/messaging.md` explains why two partitions never both have quorum meanwhile.

mod lists;

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use crm_core::cib::Version;
use crm_messaging::config::{ClusterConf, NodeConf};
use crm_messaging::group::{ListId, NodeId};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Hello, NodeList, ask};
use crm_messaging::quorum::Electorate;
use crm_rules::nodes::node_entries;

use super::context::Context;
use super::events::Event;
use super::outbox::Outbox;
use super::requests::{Asker, answer};
use super::roster::removed::{in_status, removal_obstacle};
use super::{Effect, Listing, Refusal, Reply, RequestId, watchdogs};
use crate::nodelist::with_listing;

const TOO_FEW_DISKS: &str = "with that node list too few members could write to their disks: repair the disks \
    first; 'crm status' shows which have failed";

const ONLY_WATCHDOGS: &str = "this would leave two nodes with two_node and no fencing but their watchdogs: both would \
    keep quorum in a partition, and neither would be reset. Add a fence device, an sbd disk or a quorum device first";

/// The change that is in progress.
#[derive(Clone, Debug, Default)]
pub struct Reconfiguration {
    /// The newest list is passed to the ring once this version is acknowledged.
    pass_after: Option<Version>,
    /// On the coordinator: the clients of any member that wait for the list to take effect.
    askers: Vec<Asker>,
    /// Local clients whose list is in effect on the coordinator, but not on this node yet.
    clients: Vec<RequestId>,
    /// The list that each member had when the view began, until the newest of them has been delivered.
    member_lists: BTreeMap<NodeId, ListId>,
}

impl Reconfiguration {
    /// A local client wants the node list of the cluster.conf in `text`.
    pub fn request(&self, cx: &Context, client: RequestId, text: &str, out: &mut Outbox) {
        match ClusterConf::parse("cluster.conf", text).map(|conf| Listing::of(&conf)) {
            Err(error) => out.refuse(client, Refusal::Invalid, error.to_string()),
            Ok(list) if list.is_equivalent(cx.roster.newest()) && cx.roster.is_stable() => {
                out.reply(client, Reply::Done);
            }
            Ok(_) if !cx.membership.has_synchronized() => {
                out.refuse(client, Refusal::NotNow, "this node has not joined the cluster yet")
            }
            Ok(list) => {
                out.raise(Event::AskCoordinator { client, what: ask::What::Nodes((&list).into()) })
            }
        }
    }

    /// On the coordinator: starts the change that a client wants, or refuses it.
    pub fn decide(&mut self, cx: &Context, asker: Asker, wanted: &NodeList, out: &mut Outbox) {
        let (wanted, newest) = (Listing::from(wanted), cx.roster.newest());
        if wanted.is_equivalent(newest) {
            // The previous coordinator may have started it.
            self.askers.push(asker);
            return self.answer_askers(cx, out);
        }
        let wanted = Listing { founded_as: newest.founded_as.clone(), ..wanted };
        if let Err(why) = self.check(cx, &wanted) {
            return answer(asker, false, why, out);
        }
        let ring = cx.ring().seq;
        let step = if newest.id.ring == ring { newest.id.step + 1 } else { 1 };
        self.askers.push(asker);
        out.send(Body::Nodes((&Listing { id: ListId { ring, step }, ..wanted }).into()));
    }

    fn check(&self, cx: &Context, wanted: &Listing) -> Result<(), String> {
        let (nodes, newest) = (&wanted.nodes, cx.roster.newest());
        cx.check_own_disk()?;
        cx.check_writable()?;
        if !cx.cib.has_disk_majority() {
            return Err(TOO_FEW_DISKS.into());
        }
        if !cx.roster.is_stable() || !self.askers.is_empty() {
            return Err("another change of the node list is under way: try again".into());
        }
        if wanted.id != newest.id {
            return Err("the node list has changed meanwhile: make the change again".into());
        }
        let next = with_listing(&cx.settings().conf, wanted)?;
        let mut removed = newest.nodes.iter().filter(|node| !wanted.contains(node.id));
        if let Some(obstacle) = removed.find_map(|node| removal_obstacle(cx, node.id)) {
            return Err(obstacle);
        }
        let is_pair = next.quorum.two_node && nodes.len() == 2;
        if is_pair && watchdogs::are_only_fencing(cx) {
            return Err(ONLY_WATCHDOGS.into());
        }
        let all = votes(nodes);
        let present = votes(nodes.iter().filter(|node| cx.is_member(node.id)));
        // Neither this change nor any later commit could be acknowledged.
        let has_failed =
            |node: &&NodeConf| cx.is_member(node.id) && cx.cib.has_failed_disk(node.id);
        if present - votes(nodes.iter().filter(has_failed)) < present.min(all / 2 + 1) {
            return Err(TOO_FEW_DISKS.into());
        }
        let expected = next.quorum.expected_votes.max(all);
        // A tie-breaker is chosen only after the change.
        let electorate = next.node_list().electorate(&BTreeSet::new());
        let electorate = Electorate { device: cx.roster.device_votes(all), ..electorate };
        if electorate.is_won_by(cx.members(), true) {
            return check_absent_nodes(cx, wanted);
        }
        // A minority that an operator has let continue removes the other nodes one by one.
        let is_minority = 2 * present < votes(&newest.nodes) && cx.cib.absent_nodes().is_empty();
        let removes_absent = nodes.iter().all(|node| newest.nodes.contains(node))
            && cx.members().iter().all(|member| wanted.contains(*member));
        if is_minority && removes_absent && expected == all {
            return Ok(());
        }
        if expected > all {
            return Err(format!(
                "with that node list the members would have no quorum ({present} votes, and `expected_votes` is \
                 {expected}): lower or remove `expected_votes` in cluster.conf first"
            ));
        }
        Err(format!(
            "with that node list the members that are here would have no quorum ({present} of {all} \
             votes): start the missing nodes first, or let a new one begin with `quorum_votes: 0`"
        ))
    }

    pub fn pass_to_ring(&mut self, cx: &Context, out: &mut Outbox) {
        self.pass_after = None;
        out.push(Effect::SetNodes(Box::new(cx.roster.newest().clone())));
    }

    /// The newest list has taken effect.
    fn on_in_effect(&mut self, cx: &Context, out: &mut Outbox) {
        // Watchdogs and leases depend on the number of nodes.
        out.replan("the node list has changed");
        let newest = cx.roster.newest();
        out.send(Body::Nodes(NodeList { in_effect: true, ..newest.into() }));
        let (list, votes) = (newest.id, votes(&newest.nodes));
        out.log("membership", "", "", format!("the node list {list} is in effect ({votes} votes)"));
        self.answer_askers(cx, out);
        for client in std::mem::take(&mut self.clients) {
            self.reply_when_in_effect(cx, client, out);
        }
        if !cx.roster.newest().contains(cx.local()) {
            let text =
                "this node was removed from the cluster: it hands over its services and exits";
            out.log_failure("membership", "", "", text.into());
            out.raise(Event::RemovedFromCluster);
        }
    }

    /// The coordinator has confirmed a local client's change. The client is answered once this node's cluster.conf has
    /// the list too, because a joining machine gets that file.
    pub fn reply_when_in_effect(&mut self, cx: &Context, client: RequestId, out: &mut Outbox) {
        match cx.roster.is_stable() {
            true => out.reply(client, Reply::Done),
            false => self.clients.push(client),
        }
    }

    fn answer_askers(&mut self, cx: &Context, out: &mut Outbox) {
        if cx.roster.is_stable() {
            self.askers.drain(..).for_each(|asker| answer(asker, true, String::new(), out));
        }
    }

    pub fn on_hellos(&mut self, hellos: &BTreeMap<NodeId, Hello>) {
        let list = |hello: &Hello| ListId { ring: hello.list_ring, step: hello.list_step };
        self.member_lists = hellos.iter().map(|(&node, hello)| (node, list(hello))).collect();
        // Members repeat their requests to the new coordinator.
        self.askers.clear();
    }

    /// After synchronization, the lowest member with the newest list sends it if any member has missed a change.
    pub fn share(&mut self, cx: &Context, out: &mut Outbox) {
        self.member_lists.retain(|node, _| cx.membership.is_active(*node));
        let lists = &self.member_lists;
        let newest = lists.values().max().copied().unwrap_or_default();
        let first = lists.iter().find(|(_, list)| **list == newest).map(|(node, _)| *node);
        if self.do_lists_differ() && first == Some(cx.local()) {
            out.send(Body::Nodes(cx.roster.newest().into()));
        }
    }

    /// A node list has been delivered.
    fn on_delivered(&mut self, list: ListId) {
        if self.member_lists.values().all(|known| *known <= list) {
            self.member_lists.clear();
        }
    }

    fn do_lists_differ(&self) -> bool {
        self.member_lists.values().min() != self.member_lists.values().max()
    }

    /// Whether only some members may know a node of this name yet. None of them writes a state for it then (C3).
    pub fn is_disputed(&self, cx: &Context, name: &str) -> bool {
        let cib = cx.document();
        self.do_lists_differ()
            && !cx.is_remote_node(name)
            && !in_status(cib).any(|(_, known)| known == name)
            && !node_entries(cib).any(|entry| entry.attr("uname") == Some(name))
    }
}

fn votes<'a>(nodes: impl IntoIterator<Item = &'a NodeConf>) -> u32 {
    nodes.into_iter().map(|node| node.votes).sum()
}

/// With a quorum device, the absent nodes may gain quorum later. They must not then count votes by the old list.
fn check_absent_nodes(cx: &Context, new: &Listing) -> Result<(), String> {
    let old = &cx.roster.newest().nodes;
    let weights = |nodes: &[NodeConf]| nodes.iter().map(|n| (n.id, n.votes)).collect::<Vec<_>>();
    let all = votes(old);
    let device = cx.roster.device_votes(all);
    if device == 0 || weights(old) == weights(&new.nodes) {
        return Ok(());
    }
    let absent = old.iter().filter(|node| !cx.is_member(node.id) && new.contains(node.id));
    let electorate = Electorate { device, ..Electorate::of(weights(old).into_iter().collect()) };
    if !electorate.is_won_by(&absent.clone().map(|node| node.id).collect(), true) {
        return Ok(());
    }
    let names = absent.map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ");
    Err(format!(
        "{names} could get the vote of the quorum device later and would count votes differently: start each \
         missing node first, or remove it ('crm cluster remove NODE')"
    ))
}

#[cfg(test)]
mod tests;
