//! What is wrong, and why.

use std::collections::BTreeMap;

use crm_core::explain;
use crm_core::scheduler::Plan;
use crm_core::scheduler::model::{Cluster, NodeIx, Role, RscIx, Variant, View as _};
use crm_core::trouble::Kind;
use crm_messaging::proto::StateReply;
use crm_tools::render::report::{Part, Style, write_text};
use crm_tools::render::status::{View, configured_role, duration, failure_items, printable_id};

use super::{Fencings, Trouble};
use crate::revision;

/// How far in the future a result may lie, in seconds, before clocks are told to differ.
const SKEW: i64 = 10;

/// Everything that is wrong: what the daemon says, then nodes, resources, failures, and settings
/// that keep the cluster from acting.
pub fn troubles(
    cluster: &Cluster,
    decided: &Plan,
    fencings: &Fencings<'_>,
    state: Option<&StateReply>,
    quorate: Option<bool>,
    now: i64,
) -> Vec<Trouble> {
    let mut all: Vec<Trouble> = Vec::new();
    let mut add = |text: String, help: Option<String>| all.push(Trouble { text, help });
    let said: Vec<String> = state.map(|s| s.troubles.clone()).unwrap_or_default();
    for text in &said {
        add(text.clone(), Kind::of(text).and_then(Kind::remedy).map(str::to_string));
    }
    for trial in state.iter().flat_map(|s| &s.trials) {
        let version = trial.version.unwrap_or_default();
        let left =
            duration(i64::try_from(trial.left_ms / 1000).unwrap_or(i64::MAX).saturating_mul(1000));
        let text = format!(
            "revision {} of the configuration, by {} on {}, is on trial: it is taken back in {left}",
            revision::number(Some(version)),
            trial.author,
            trial.node
        );
        let help = "'crm configure confirm' keeps it, 'crm configure undo' takes it back now";
        add(text, Some(help.into()));
    }
    let known =
        |kinds: &[Kind]| said.iter().filter_map(|s| Kind::of(s)).any(|k| kinds.contains(&k));
    if quorate == Some(false) && !known(&[Kind::NoQuorum]) {
        let kind = Kind::TooFewNodes;
        add(kind.text(&[]), kind.remedy().map(str::to_string));
    }
    for job in state.iter().flat_map(|s| &s.fencing) {
        if !said.iter().any(|s| s.contains(&job.target)) {
            let text = format!("{} is being fenced ({})", job.target, job.action);
            add(text, Some("'crm status --watch' shows when that is done".into()));
        }
    }
    for &ix in &cluster.node_order {
        let name = &*cluster[ix].name;
        let known = said.iter().any(|s| s.starts_with(&format!("{name} ")));
        if let Some(why) = why_unclean(cluster, fencings, ix).filter(|_| !known) {
            let held = if decided.options.fencing {
                "it is to be fenced"
            } else {
                "fencing is switched off, so it stays so until it is back"
            };
            let help = format!("'crm why {name}' has the details");
            add(format!("{name} is UNCLEAN: {why}; {held}"), Some(help));
        } else if !known
            && !cluster[ix].unclean
            && let Some((text, help)) = absence(cluster, ix)
        {
            add(text, Some(help));
        }
    }
    for &ix in &cluster.node_order {
        // The agent ocf:crm:ClockSkew compares the clocks, and records what it finds.
        let colour = cluster[ix].attributes.get("#health-clock");
        if colour.is_some_and(|colour| matches!(&**colour, "red" | "yellow")) {
            let text = format!("the clock of {} differs from the others'", cluster[ix].name);
            add(text, Some("'timedatectl' there shows whether a time service sets it".into()));
        }
    }
    for (node, ahead) in clocks_ahead(cluster, now).into_iter().filter(|_| state.is_some()) {
        let text = format!("the clock of {node} is ahead of this node's by {ahead} s or more");
        add(text, Some("'timedatectl' on both shows whether a time service sets them".into()));
    }
    let options = &cluster.options;
    if options.fencing && !options.have_fence_device {
        let help = "define one: 'crm configure primitive NAME stonith:AGENT params ...'";
        let text = "fencing is on and there is no fencing device: nothing may start";
        add(text.into(), Some(help.into()));
    }
    let several = cluster.nodes.len() > 1;
    let told = known(&[Kind::FencingOff, Kind::NothingPrevents, Kind::NotStopped]);
    if !cluster.options.fencing && several && !told {
        let kind = Kind::FencingOffAlone;
        add(kind.text(&[]), kind.remedy().map(str::to_string));
    }
    for rsc in cluster.all_resources() {
        let id = printable_id(&cluster[rsc]);
        if cluster[rsc].is_primitive() && cluster[rsc].blocked {
            let text =
                format!("{id} is blocked: after a failure the cluster does nothing more with it");
            add(text, Some(format!("repair it, then 'crm resource cleanup {id}'")));
        } else if wanted(cluster, decided, rsc) {
            let text = format!("{id} does not run: {}", why_stopped(decided, rsc));
            add(text, Some(format!("'crm why {id}' has the details")));
        } else if let Some(node) = coming(cluster, decided, rsc) {
            let text = format!("{id} is not up yet: it is to start on {node}");
            add(text, Some("'crm status --watch' shows when it is up".into()));
        }
    }
    for &top in &cluster.top {
        if runs_nowhere(cluster, decided, top) {
            let id = printable_id(&cluster[top]);
            let help = format!("'crm why {id}' has the details");
            add(format!("{id} runs nowhere"), Some(help));
        }
    }
    for part in failure_items(cluster, &View::default(), false) {
        let text = line(&part);
        let id = text.split(' ').next().unwrap_or_default().to_string();
        let help = format!("fix the cause, then 'crm resource cleanup {id}'");
        add(text, Some(help));
    }
    if cluster.options.maintenance {
        let help = "'crm maintenance off' ends that";
        let text = "maintenance mode is on: the cluster leaves resources alone";
        add(text.into(), Some(help.into()));
    }
    if cluster.options.stop_all {
        let help = "'crm configure property stop-all-resources=false' ends that";
        add("stop-all-resources is on: nothing may run".into(), Some(help.into()));
    }
    all
}

/// A node that takes no part, and what brings it back.
fn absence(cluster: &Cluster, ix: NodeIx) -> Option<(String, String)> {
    let node = &cluster[ix];
    let name = &node.name;
    if node.online && node.pending {
        let help = format!("'crm why {name}' says what it waits for");
        return Some((format!("{name} is joining and takes no part yet"), help));
    }
    if node.online {
        return None;
    }
    if node.is_remote() {
        let help = format!("'crm why {name}' has the details");
        return Some((format!("{name} is away: its remote connection is not running"), help));
    }
    let help = format!(
        "'crm cluster start' on {name}; 'crm cluster remove {name}' if it is gone for good"
    );
    Some((format!("{name} is away: its daemon does not run, or cannot be reached"), help))
}

/// Nodes whose results lie in the future, and by how many seconds.
fn clocks_ahead(cluster: &Cluster, now: i64) -> BTreeMap<String, i64> {
    let mut ahead = BTreeMap::new();
    for history in &cluster.histories {
        let newest = history.ops.iter().filter_map(|op| op.last_change).max().unwrap_or(0);
        if newest > now.saturating_add(SKEW) {
            let known: &mut i64 = ahead.entry(cluster[history.node].name.to_string()).or_default();
            *known = (*known).max(newest - now);
        }
    }
    ahead
}

/// Whether a resource that is not disabled should run.
fn is_meant_to_run(cluster: &Cluster, rsc: RscIx) -> bool {
    let resource = &cluster[rsc];
    !resource.orphan
        && resource.managed
        && configured_role(resource) != Some(Role::Stopped)
        && !cluster.options.stop_all
}

/// The node on which a primitive that should run, and does not, is going to.
fn coming(cluster: &Cluster, decided: &Plan, rsc: RscIx) -> Option<String> {
    let resource = &cluster[rsc];
    let down = resource.is_primitive() && resource.active_on.is_empty();
    let one = resource.instance.is_none() && !resource.internal;
    let node = decided[rsc].assigned.filter(|_| down && one && is_meant_to_run(cluster, rsc))?;
    Some(cluster[node].name.to_string())
}

/// Whether no instance of a clone runs, though some should, and none is going to.
fn runs_nowhere(cluster: &Cluster, decided: &Plan, rsc: RscIx) -> bool {
    let leaves = cluster.leaves(rsc);
    matches!(cluster[rsc].variant, Variant::Clone(_))
        && is_meant_to_run(cluster, rsc)
        && leaves.iter().all(|l| cluster[*l].active_on.is_empty() && decided[*l].assigned.is_none())
}

fn line(part: &Part) -> String {
    let mut text = String::new();
    write_text(&mut text, part, Style::Plain, 0);
    text.trim().trim_start_matches("* ").to_string()
}

/// Why a node is unclean; nothing if it is not.
pub fn why_unclean(cluster: &Cluster, fencings: &Fencings<'_>, ix: NodeIx) -> Option<String> {
    let node = &cluster[ix];
    if !node.unclean {
        return None;
    }
    let reason = fencings.get(&*node.name).copied();
    Some(reason.unwrap_or("it was lost, and what it runs is not known").to_string())
}

/// Whether a primitive should run, does not, and is not going to.
pub fn wanted(cluster: &Cluster, decided: &Plan, rsc: RscIx) -> bool {
    let resource = &cluster[rsc];
    resource.is_primitive()
        && !resource.orphan
        && resource.managed
        && decided[rsc].managed
        && resource.role == Role::Stopped
        && resource.pending.is_none()
        && configured_role(resource) != Some(Role::Stopped)
        // An instance that has no node left over for it is not missed.
        && resource.instance.is_none()
        && decided[rsc].assigned.is_none()
        && !cluster.options.stop_all
}

fn why_stopped(decided: &Plan, rsc: RscIx) -> String {
    let report = explain::resource(decided, rsc);
    let mut text = report.verdict.to_string();
    for (at, obstacle) in report.obstacles.iter().take(3).enumerate() {
        let lead = if at == 0 { ": " } else { "; " };
        text.push_str(&format!("{lead}not on {}, {}", obstacle.node, obstacle.reason()));
    }
    if report.obstacles.len() > 3 {
        text.push_str("; ...");
    }
    text
}
