//! Problems of nodes: membership and clocks.

use std::collections::BTreeMap;

use crm_api::trouble::Trouble;
use crm_core::model::status::{self, NodeState};
use crm_core::scalar::step::Step;
use crm_core::scheduler::model::{NodeIx, NodeKind};

use super::code::MEMBERSHIP;
use super::reported::{reported, runs_only_corosync};
use super::{Assessment, Code, Daemon, Problem, fencing, steps};
use crm_messaging::config::address_of;

/// How far in the future a result may be dated, in seconds, before the clocks are reported to differ.
const SKEW: i64 = 10;
/// The node attribute in which the agent `ocf:crm:ClockSkew` records its result.
const CLOCK_HEALTH: &str = "#health-clock";

impl Assessment {
    /// Why a node is unclean; none if it is not.
    pub fn why_unclean(&self, ix: NodeIx) -> Option<&str> {
        // Only the plan shows that a remote node has to be fenced for resources that were not probed there.
        let is_unprobed = self.cluster[ix].remote_accounted_for == Some(false)
            && self
                .schedule
                .plan
                .node_named(&self.cluster[ix].name)
                .is_some_and(|at| self.schedule.plan[at].unclean);
        let node = Some(&self.cluster[ix]).filter(|node| node.unclean || is_unprobed)?;
        let actions = self.schedule.graph.actions().map(|(_, action)| action);
        let reason = actions
            .filter(|a| a.operation == "stonith")
            .filter(|a| a.node.as_ref().is_some_and(|target| *target.name == *node.name))
            .find_map(|a| a.reason.as_deref());
        Some(reason.unwrap_or("it is unreachable, and what it runs is unknown"))
    }
}

pub(super) fn check(
    it: &Assessment,
    daemon: Option<&Daemon>,
    now: i64,
    known: &[Problem],
) -> Vec<Problem> {
    let mut all = Vec::new();
    let cluster = &*it.cluster;
    let listed = daemon.map(Daemon::node_names).unwrap_or_default();
    let is_explained = |all: &[Problem], name: &str| {
        known
            .iter()
            .chain(all)
            .any(|p| MEMBERSHIP.contains(&p.code) && p.subject.as_deref() == Some(name))
    };
    for &ix in &cluster.node_order {
        let node = &cluster[ix];
        let name = &*node.name;
        let is_unlisted = node.kind == NodeKind::Member
            && !listed.is_empty()
            && !listed.iter().any(|n| n == name);
        if is_unlisted {
            let text = format!("{name} is in the configuration and not in cluster.conf");
            let delete =
                Step::destructive(format!("crm node delete {name}"), "if it has left permanently");
            all.push(Problem::new(Code::NodeNotListed, name, text, [delete.which("removes it")]));
        }
        if !is_explained(&all, name) && (node.unclean || !is_unlisted) {
            all.extend(membership(it, ix, daemon));
        }
        if node.online && node.maintenance && !is_explained(&all, name) {
            let text = format!(
                "{name} is in maintenance: its resources are not monitored or recovered, and it takes no others"
            );
            let step = Step::repair(format!("crm node ready {name}")).which("ends that");
            all.push(Problem::new(Code::NodeMaintenance, name, text, [step]));
        }
        if matches!(node.attr(CLOCK_HEALTH), Some("red" | "yellow")) {
            all.push(clock(name, format!("the clock of {name} differs from the other clocks")));
        }
    }
    all.extend(all_in_standby(it));
    // Nodes that have never joined are not in the CIB.
    for name in listed.iter().filter(|name| cluster.node_named(name).is_none()) {
        let members = daemon.and_then(Daemon::state).into_iter().flat_map(|s| &s.members);
        let is_online = members.into_iter().any(|m| m.name == *name && m.online);
        if !is_online && !is_explained(&all, name) {
            all.push(offline(it, name, daemon));
        }
    }
    // A file may have been recorded at any time.
    if daemon.is_some() {
        for (name, ahead) in clocks_ahead(it, now) {
            let text = format!(
                "the clock of {name} is ahead of this node's, or has been: a result is dated {ahead} s in the future"
            );
            all.push(clock(name, text));
        }
    }
    all
}

/// It is reported even if nothing has stopped yet, or nothing should run.
fn all_in_standby(assessment: &Assessment) -> Option<Problem> {
    let cluster = &*assessment.cluster;
    let nodes = cluster.node_order.iter().map(|&node| &cluster[node]);
    let mut online = nodes.filter(|node| node.online && node.kind != NodeKind::Ping);
    let first = online.next()?;
    if !first.standby || !online.all(|node| node.standby) {
        return None;
    }

    let text = "every online node is in standby: no resource can run";
    let step = Step::repair(format!("crm node online {}", first.name))
        .which("lets that node run resources again");
    Some(Problem::new(Code::AllNodesStandby, "", text, [step]).with_nodes([&*first.name]))
}

fn membership(it: &Assessment, ix: NodeIx, daemon: Option<&Daemon>) -> Option<Problem> {
    let node = &it.cluster[ix];
    let name = &*node.name;
    let (code, text) = if let Some(why) = it.why_unclean(ix) {
        if let Some(problem) = fencing::awaits_operator(it, daemon.and_then(Daemon::state), name) {
            return Some(problem);
        }

        let next = match it.cluster.options.fencing && !it.manages_nothing {
            true => "it must be fenced",
            false => "fencing is off, so it stays unclean until it rejoins",
        };
        (Code::NodeUnclean, format!("{name} is UNCLEAN: {why}; {next}"))
    } else if node.online && node.pending {
        (Code::NodeJoining, format!("{name} is joining and takes no resources yet"))
    } else if node.online || node.kind == NodeKind::Ping {
        return None;
    } else if node.is_remote() {
        return super::remote::offline(&it.cluster, ix);
    } else {
        return Some(offline(it, name, daemon));
    };
    Some(Problem::new(code, name, text, [steps::why(name)]))
}

/// Whether the last thing known of an offline node is that it was fenced, or confirmed to be off.
fn was_fenced(it: &Assessment, name: &str) -> bool {
    status::node_named(&it.cib, name).is_some_and(NodeState::was_fenced)
}

fn offline(it: &Assessment, name: &str, daemon: Option<&Daemon>) -> Problem {
    if let Some(state) = daemon.and_then(Daemon::state)
        && runs_only_corosync(state, name)
    {
        return reported(it, state, &Trouble::OnlyCorosync { node: name.into() });
    }
    if was_fenced(it, name) {
        let text =
            format!("{name} is offline: it was fenced or confirmed as off, and has not rejoined");
        let power_on = Step::manual(format!("power {name} on"));
        let start = steps::start_daemon().on(name).provided("the cluster does not start at boot");
        let network = steps::check_network().provided("it is running");
        return Problem::new(
            Code::NodeOffline,
            name,
            text,
            [steps::incident(name), power_on, start, network],
        );
    }
    let conf = daemon.map_or("", |daemon| &daemon.conf);
    let address = address_of(conf, name).map_or(String::new(), |at| format!(" at {at}"));
    let text = format!("{name} is offline: its daemon is stopped or unreachable{address}");
    let remove =
        Step::destructive(format!("crm cluster remove {name}"), "if it is gone permanently");
    Problem::new(Code::NodeOffline, name, text, [steps::start_daemon().on(name), remove])
}

fn clock(name: &str, text: String) -> Problem {
    let inspect = Step::inspect(
        "crm cluster run timedatectl",
        "shows whether a time service sets each clock",
    );
    let refresh = Step::repair("crm resource refresh").which("renews the dates of earlier results");
    Problem::new(Code::ClockSkew, name, text, [inspect, refresh.after("correct the clocks")])
}

/// Nodes whose results are dated in the future, and by how many seconds.
fn clocks_ahead(it: &Assessment, now: i64) -> BTreeMap<&str, i64> {
    let mut ahead = BTreeMap::new();
    for history in &it.cluster.histories {
        let newest = history.ops.iter().filter_map(|op| op.last_change).max().unwrap_or(0);
        if newest > now.saturating_add(SKEW) {
            let known: &mut i64 = ahead.entry(&*it.cluster[history.node].name).or_default();
            *known = (*known).max(newest - now);
        }
    }
    ahead
}
