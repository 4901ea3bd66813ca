//! How a member learns of a node list, and when it begins to count votes by it.

use std::cmp::Ordering;

use crm_messaging::config::ClusterConf;
use crm_messaging::group::ListId;
use crm_messaging::proto::peer::NodeList;

use super::Reconfiguration;
use crate::controller::Listing;
use crate::controller::context::ListWriter;
use crate::controller::outbox::Outbox;
use crate::controller::roster::removed;

impl Reconfiguration {
    /// A list has been delivered, as a change or as the announcement that it is in effect.
    pub fn on_list(&mut self, cx: &mut ListWriter<'_>, message: &NodeList, out: &mut Outbox) {
        let list = Listing::from(message);
        // A member that has missed the list must end up with the same absent nodes ruled out as the others (C3).
        let was_missed = self.member_lists.values().any(|known| *known >= list.id);
        if was_missed && cx.roster_mut().adopt(list.clone(), out) {
            cx.catch_up_on_votes();
            self.pass_after = Some(cx.replica().version().configuration());
        }
        self.on_delivered(list.id);
        match message.in_effect {
            true => self.on_announced(cx, list, out),
            false => self.adopt(cx, list, out),
        }
    }

    /// The ring counts votes by this list now.
    pub fn on_counted(&mut self, cx: &mut ListWriter<'_>, list: ListId, out: &mut Outbox) {
        if !cx.roster_mut().put_into_effect(list) {
            return;
        }
        // Before its first synchronization, this node has no members to announce the list to.
        if !cx.membership.has_synchronized() {
            let list = cx.roster.newest().clone();
            self.on_announced(cx, list, out);
        }
        self.on_in_effect(cx, out);
    }

    /// A node outside the view has sent its cluster.conf. A member with quorum learns of lists in the message order only.
    pub fn on_foreign_conf(
        &mut self,
        cx: &mut ListWriter<'_>,
        conf: &ClusterConf,
        out: &mut Outbox,
    ) {
        if !cx.has_quorum() {
            self.adopt_effective(cx, Listing::of(conf), out);
        }
    }

    /// Adopts a list if it is newer. Commits need its majority too, and it waits for those that precede it.
    pub fn adopt(&mut self, cx: &mut ListWriter<'_>, list: Listing, out: &mut Outbox) {
        if cx.roster_mut().adopt(list, out) {
            cx.add_votes();
            self.pass_after = Some(cx.replica().version().configuration());
        }
    }

    /// Adopts a list that is in effect on another node. No acknowledgement under the old list is awaited, because its
    /// nodes may be gone.
    pub fn adopt_effective(&mut self, cx: &mut ListWriter<'_>, list: Listing, out: &mut Outbox) {
        match list.id.cmp(&cx.roster.newest().id) {
            Ordering::Less => return,
            Ordering::Equal => cx.settle_votes(),
            Ordering::Greater => {
                self.adopt(cx, list, out);
                cx.adopt_votes();
            }
        }
        if cx.roster_mut().agree() {
            out.replan("the node list has changed");
        }
        if self.pass_after.is_some() {
            self.pass_to_ring(cx, out);
        }
    }

    /// A member has announced that a list is in effect. All members change how they count at this position.
    fn on_announced(&mut self, cx: &mut ListWriter<'_>, list: Listing, out: &mut Outbox) {
        if list.id < cx.roster.newest().id {
            return;
        }
        self.adopt_effective(cx, list, out);
        let votes = cx.cib.total_votes();
        let expected = votes + cx.roster.device_votes(votes);
        cx.set_expected_votes(expected);
        cx.retry_era(out);
    }

    /// Passes the newest list to the ring once its majority has all earlier commits on disk. Takes the votes of removed
    /// nodes, and forgets those that can run nothing any more.
    pub fn advance(&mut self, cx: &mut ListWriter<'_>, out: &mut Outbox) {
        if self.pass_after.is_some() && cx.is_in_sync() && cx.cib.acknowledged() >= self.pass_after
        {
            self.pass_to_ring(cx, out);
        }
        for node in cx.roster.removed_nodes() {
            let stays_known = cx.is_member(node) || removed::must_keep(cx, node);
            cx.roster_mut().retire(node, stays_known);
        }
    }
}
