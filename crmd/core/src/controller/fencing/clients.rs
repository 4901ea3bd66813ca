//! The coordinator's handling of a client's request to fence a host, or to confirm that a node is off.
//!
//! A request either joins the *job* for its target ([`jobs`](super::jobs)), and is answered when that job ends, or is
//! answered at once: with a refusal, or after a confirmation. An [`Asker`] identifies a request by the member whose
//! client has made it, and a number. That member repeats the request in each new view until the answer arrives.
//!
//! The target is a cluster node, a remote node, or an *other host*: a machine outside the cluster that a device knows.

use std::time::Duration;

use crm_api::proto::FenceRefusal;
use crm_core::model::status::{self, NodeState, Standing, remote_state};
use crm_messaging::invariant;
use crm_messaging::proto::peer::AskFence;
use crm_messaging::proto::peer::envelope::Body;
use crm_rules::nodes::node_entries;

use super::records::{OPERATOR, new_record};
use super::{Fencing, log};
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;
use crate::controller::requests::{Asker, answer, refuse_fencing};
use crate::controller::roster::removed::find_node;
use crate::controller::watchdogs::Watchdogs;

/// The longest name of a host that is not a node, as in the DNS.
const MAX_HOST_NAME: usize = 253;

/// The host that a request names.
struct Target {
    name: String,
    /// It is a member, or a remote node that is connected.
    is_present: bool,
    /// It is not a node of the cluster.
    is_other_host: bool,
}

impl Fencing {
    /// A client wants a node fenced, or confirms that it is off.
    pub fn fence_for_client(
        &mut self,
        cx: &Context,
        watchdogs: &Watchdogs,
        asker: Asker,
        ask: &AskFence,
        out: &mut Outbox,
    ) {
        // This repetition has crossed its answer. Handling it again could fence the target a second time.
        if self.answered.contains(&asker) {
            return;
        }
        if !invariant!(
            self.is_coordinator,
            "D1: a member that does not coordinate answers a fence request"
        ) {
            return refuse(asker, "the coordinator has changed; try again".into(), out);
        }

        match find_target(cx, ask) {
            Err((cause, reason)) => refuse_fencing(asker, cause, reason, out),
            Ok(target) if ask.confirm => self.confirm_off(cx, asker, ask, &target, out),
            Ok(target) => self.start_for_client(cx, watchdogs, asker, ask, &target, out),
        }
    }

    /// Broadcasts an operator's confirmation as the record of a successful fencing.
    fn confirm_off(
        &self,
        cx: &Context,
        asker: Asker,
        ask: &AskFence,
        target: &Target,
        out: &mut Outbox,
    ) {
        let name = &target.name;
        if target.is_present {
            return refuse(asker, format!("{name} is in the cluster: it is not off"), out);
        }

        let mut record = new_record(cx, &self.orders, name, "off", true);
        record.device = OPERATOR.into();
        record.message = "an operator has confirmed that it is off".to_string();
        if !ask.client.is_empty() {
            record.client.clone_from(&ask.client);
        }

        out.send(Body::Fenced(record));
        answer(asker, true, String::new(), out);
    }

    /// Adds the request to the job for its target, unless this partition or the requesting node may not fence.
    fn start_for_client(
        &mut self,
        cx: &Context,
        watchdogs: &Watchdogs,
        asker: Asker,
        ask: &AskFence,
        target: &Target,
        out: &mut Outbox,
    ) {
        let name = &target.name;
        if !cx.has_quorum() {
            let reason = "this partition has no quorum and may not fence".into();
            return refuse_fencing(asker, FenceRefusal::NoQuorum, reason, out);
        }
        // This partition has quorum but must not use it, typically as one node of a pair that has started alone: the
        // absent node has quorum too, may have a newer configuration, and may be serving.
        if let Some(warning) = cx.outdated_warning()
            && cx.is_outdated()
        {
            return refuse(asker, format!("{name} is not fenced, and {warning}"), out);
        }

        let action = if ask.action.is_empty() { "reboot" } else { &ask.action };
        let (origin_node, _) = asker;
        let origin = cx.name_of(origin_node);

        // After a short partition, DLM or DRBD on A asks to fence B, and on B asks to fence A. The first request wins:
        // while B is being fenced, its request to fence another present node is refused.
        let is_origin_being_fenced =
            self.jobs.iter().any(|job| job.target == origin && job.is_fencing());
        let fences_present_peer = action != "on" && target.is_present && *name != origin;
        if is_origin_being_fenced && fences_present_peer {
            let reason = format!(
                "{name} is not fenced, because {origin}, which has asked for it, is being fenced itself"
            );
            // Unlike the other refusals, this one is remembered. It holds only while B's job lasts, and a repetition
            // that arrived after that job would fence A after all.
            return self.answered.answer(vec![asker], false, &reason, out);
        }

        // The request has just missed a reboot, whose second half is still running. It must not cause another one.
        let standing = cx.node_named(name).and_then(|node| cx.standing(node));
        let is_rebooting =
            standing == Some(Standing::Fenced) && self.power_on.is_completing_reboot(name);
        if action == "reboot" && is_rebooting && !ask.is_test {
            return self.answered.answer(vec![asker], true, "", out);
        }

        if self.would_join_superseded_job(cx, asker, name, action) {
            let reason = format!(
                "{name} has rejoined during an earlier fencing, whose result says nothing about its present boot; \
                 try again when that fencing has ended"
            );
            return refuse(asker, reason, out);
        }

        let client = if ask.client.is_empty() { &origin } else { &ask.client };
        // Only a request that creates a job is logged, not a repetition or one that joins an existing job.
        if !self.jobs.iter().any(|job| job.serves(name, action)) {
            log::log_request(name, action, client, out);
        }

        // A negative delay disables all delays.
        let delay = u64::try_from(ask.delay_s).ok().map(Duration::from_secs);
        let job = self.job_for(name, action, client, delay);
        job.is_other_host = target.is_other_host;
        job.add_asker(asker, ask);
        self.run_jobs(cx, watchdogs, out);
    }

    /// Whether a new request would be answered by a device that has reset only an earlier boot of the target (R3). That
    /// is not so if the target has been lost again, because the job then gives another order.
    fn would_join_superseded_job(
        &self,
        cx: &Context,
        asker: Asker,
        target: &str,
        action: &str,
    ) -> bool {
        let Some(job) = self.jobs.iter().find(|job| job.serves(target, action)) else {
            return false;
        };
        if action == "on" || !job.has_started() || job.askers.contains(&asker) {
            return false;
        }

        let order = self.orders.get(job.id);
        order.is_some_and(|order| order.is_superseded() && !order.is_lost_again(cx))
    }
}

/// Answers a request with a failure. A repetition of the request is judged afresh.
fn refuse(asker: Asker, reason: String, out: &mut Outbox) {
    answer(asker, false, reason, out);
}

/// The host that a client means, or the reason why the request is refused.
fn find_target(cx: &Context, ask: &AskFence) -> Result<Target, (FenceRefusal, String)> {
    let name = &ask.node;
    if let Some((node, name)) = find_node(cx, name) {
        return Ok(Target { name, is_present: cx.is_member(node), is_other_host: false });
    }

    if cx.is_remote_node(name) {
        let container = remote_state::find(cx.document(), name).and_then(|state| state.container());
        // A guest node is a remote node that runs in a resource, its container.
        if let Some(container) = container
            && !ask.confirm
        {
            let reason = format!(
                "{name} is a guest node, which no device fences: run 'crm resource restart {container}'"
            );
            return Err((FenceRefusal::Unspecified, reason));
        }
        // The holder of a remote node is the member that is connected to it.
        let is_present = cx.holder_of_node(name).is_some();
        return Ok(Target { name: name.clone(), is_present, is_other_host: false });
    }

    // A confirmation is only for nodes: the cluster has no state of another host that it could change.
    if !ask.confirm && may_fence_as_other_host(cx, name) {
        return Ok(Target { name: name.clone(), is_present: false, is_other_host: true });
    }
    Err((FenceRefusal::UnknownNode, format!("there is no node '{name}'")))
}

/// Whether a name that matches no node exactly can only mean a host outside the cluster. Devices ignore case, so a
/// node's name in another case would take that node down without a record.
fn may_fence_as_other_host(cx: &Context, name: &str) -> bool {
    let cib = cx.document();
    let listed = cx.nodes().values().map(String::as_str);
    let configured = node_entries(cib).filter_map(|entry| entry.attr("uname"));
    let in_status = status::node_states(cib).filter_map(NodeState::name);
    let mut node_names = listed.chain(configured).chain(in_status);

    is_host_name(name) && !node_names.any(|node| node.eq_ignore_ascii_case(name))
}

fn is_host_name(name: &str) -> bool {
    (1..=MAX_HOST_NAME).contains(&name.len())
        && name.chars().all(|symbol| symbol.is_ascii_alphanumeric() || "-_.:".contains(symbol))
}
