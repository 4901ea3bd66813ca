//! Problems of resources: what should run and does not, and what has failed.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::Score;
use crm_core::explain::{self, ResourceReport};
use crm_core::model::status::history::base;
use crm_core::scalar::is_true;
use crm_core::scalar::step::Step;
use crm_core::scheduler::input::failcount;
use crm_core::scheduler::model::{
    Cause, HistoryOp, NodeIx, Resource, Role, RscIx, Task, View as _,
};
use crm_core::transition::OpKey;
use crm_language::vocabulary::boolean;
use crm_serving::NeededRole;

use super::remote::{awaits_guest, connects_offline_node};
use super::{Assessment, Code, Daemon, Problem, Severity, steps};
use crate::describe::printable_id;
use crate::describe::{self, node_list};

/// How many different reasons one line gives.
const REASONS: usize = 3;

/// A primitive as the administrator names it: one leaf, or all instances of an anonymous clone.
struct Service<'a> {
    it: &'a Assessment,
    name: &'a str,
    leaves: Vec<RscIx>,
    /// Whether the coordinator has recorded a run of it.
    has_run: bool,
}

/// The nodes on which a service has a fail count.
struct FailCounts {
    below_threshold: BTreeSet<NodeIx>,
    banned: BTreeSet<NodeIx>,
}

pub(super) fn check(it: &Assessment, daemon: Option<&Daemon>, known: &[Problem]) -> Vec<Problem> {
    let mut all = Vec::new();
    let unconfirmed = known.iter().find(|problem| problem.code == Code::FencingUnconfirmed);
    let holds = daemon.into_iter().flat_map(Daemon::holds);
    let held: BTreeSet<String> = holds.flat_map(|(_, resources)| resources).collect();
    let cluster = &*it.cluster;
    let probes = crm_serving::probes(cluster, &it.schedule);

    let mut bans = Vec::new();
    for &top in &cluster.top {
        let mut services: Vec<Service<'_>> = Vec::new();
        let counts = |&leaf: &RscIx| cluster[leaf].is_primitive() && !awaits_guest(cluster, leaf);
        for leaf in cluster.leaves(top).into_iter().filter(counts) {
            let name = printable_id(&cluster[leaf]);
            match services.iter_mut().find(|service| service.name == name) {
                Some(service) => service.leaves.push(leaf),
                None => {
                    let has_run = daemon
                        .is_some_and(|daemon| daemon.observed.bulletin.runs.has_any(base(name)));
                    services.push(Service { it, name, leaves: vec![leaf], has_run });
                }
            }
        }
        let before = all.len();
        for service in &services {
            // The daemon has reported where it may still run.
            let is_known = |p: &Problem| {
                matches!(p.code, Code::ResourceUnmanaged | Code::ResourceLeftStopped)
                    && held.contains(service.name)
            };
            let problem = service.problem(&probes).filter(|problem| !is_known(problem));
            // The problem of a service that is down names its bans itself.
            if problem.as_ref().is_none_or(|problem| problem.severity != Severity::Critical) {
                bans.extend(service.unlisted_failures());
            }
            all.extend(problem.map(|problem| held_back(problem, unconfirmed)));
        }
        all.extend(cluster.descendants(top).into_iter().filter_map(|rsc| excess(it, rsc)));
        // A clone that runs nowhere has been reported already.
        if all[before..].iter().all(|problem| problem.code == Code::CloneDegraded) {
            all.extend(promotion(it, top, known).map(|problem| held_back(problem, unconfirmed)));
        }
        all.extend(maintenance(it, top).filter(|_| !cluster.options.maintenance));
    }
    all.extend(failed_operations(it));
    all.extend(bans);
    all
}

/// The scheduler plans starts that the daemon withholds until a node is confirmed to be off.
fn held_back(problem: Problem, unconfirmed: Option<&Problem>) -> Problem {
    let Some(cause) = unconfirmed.filter(|_| problem.code == Code::ResourceStarting) else {
        return problem;
    };

    let name = problem.subject.as_deref().unwrap_or_default();
    let node = cause.subject.as_deref().unwrap_or_default();
    let text = format!("{name} is down while {node} has not been confirmed to be off");
    let stopped = Problem::new(Code::ResourceStopped, name, text, cause.steps.clone());
    Problem {
        cause: Some(super::Cause::of(cause)),
        quotes_reasons: false,
        ..stopped.with_nodes(&cause.nodes)
    }
}

/// The nodes on which a leaf is known to work.
fn working_on(it: &Assessment, leaf: RscIx) -> Vec<NodeIx> {
    let resource = &it.cluster[leaf];
    let is_up = !resource.failed && !resource.start_pending;
    let is_sound = |node: &NodeIx| it.cluster[*node].online && !it.cluster[*node].unclean;
    resource.active_on.iter().copied().filter(|node| is_up && is_sound(node)).collect()
}

pub(super) fn is_enabled(it: &Assessment, rsc: RscIx) -> bool {
    crm_serving::is_enabled(&it.cluster, rsc)
}

fn names(it: &Assessment, nodes: impl IntoIterator<Item = NodeIx>) -> BTreeSet<&str> {
    nodes.into_iter().map(|node| &*it.cluster[node].name).collect()
}

fn list(nodes: &BTreeSet<&str>) -> String {
    node_list(nodes.iter().copied(), ", ")
}

impl Service<'_> {
    fn problem(&self, probes: &BTreeMap<&str, BTreeSet<&str>>) -> Option<Problem> {
        let (it, name) = (self.it, self.name);
        let cluster = &*it.cluster;
        if self.leaves.iter().any(|&leaf| cluster[leaf].blocked) {
            let text =
                format!("{name} is blocked: the cluster stopped managing it after a failure");
            let cleanup = steps::cleanup(base(name)).after("repair it");
            return Some(Problem::new(Code::ResourceBlocked, name, text, [cleanup]));
        }
        for &leaf in self.leaves.iter().filter(|&&l| cluster[l].partial_migration.is_none()) {
            let nodes = working_on(it, leaf);
            if nodes.len() > 1 {
                let nodes = names(it, nodes);
                let text = format!("{name} is active on more than one node: {}", list(&nodes));
                return Some(self.explained(Code::ResourceMultipleActive, text).with_nodes(nodes));
            }
        }
        let should_run = |leaf: &RscIx| is_enabled(it, *leaf) && cluster[*leaf].managed;
        let wanted: Vec<RscIx> = self.leaves.iter().copied().filter(should_run).collect();
        if self.leaves.iter().any(|&leaf| !working_on(it, leaf).is_empty()) {
            return self.degraded(&wanted);
        }
        if wanted.is_empty() {
            let active =
                self.leaves.iter().flat_map(|&leaf| cluster[leaf].active_on.iter().copied());
            let absent = names(it, active.filter(|&n| !cluster[n].online || cluster[n].unclean));
            let text = match absent.is_empty() {
                true => format!("{name} does not run, and is not started while it is unmanaged"),
                false => format!(
                    "{name} may still be running on {}, and is not recovered while it is unmanaged",
                    list(&absent)
                ),
            };
            let is_missed = self.leaves.iter().any(|&leaf| is_enabled(it, leaf));
            if is_missed && absent.is_empty() && self.is_released() {
                let top = &cluster[cluster.top_of(self.leaves[0])].xml_id;
                let start = Step::repair(format!("crm resource manage {top}")).which("starts it");
                return Some(Problem::new(
                    Code::ResourceLeftStopped,
                    name,
                    text,
                    [start, keep_off(name)],
                ));
            }
            // A resource that was defined during the maintenance has no clients yet, and the daemon also uses a fence
            // device that is not started.
            let is_service = self.has_run && !cluster[self.leaves[0]].is_fence_device;
            let are_all_online = cluster.nodes.iter().all(|node| node.online && !node.unclean);
            if is_missed && is_service && are_all_online && !probes.contains_key(name) {
                let steps = [
                    steps::end_maintenance()
                        .which("starts it, unless it has a maintenance of its own"),
                    keep_off(base(name)),
                    steps::refresh(base(name)).which("finds it").provided("it was started by hand"),
                ];
                return Some(Problem::new(Code::ResourceLeftStopped, name, text, steps));
            }
            return is_missed
                .then(|| self.explained(Code::ResourceUnmanaged, text).with_nodes(absent));
        }
        if connects_offline_node(cluster, wanted[0]) {
            return None;
        }
        let problem = self.down(&wanted, probes.get(name));
        // The daemon also uses a device that is not started.
        if cluster[wanted[0]].is_fence_device
            && problem.severity > Code::FenceDeviceStopped.severity()
        {
            return Some(self.explained(Code::FenceDeviceStopped, problem.text));
        }
        Some(problem)
    }

    /// Whether it has `is-managed=false` outside a maintenance. No notice reminds of that while it runs.
    fn is_released(&self) -> bool {
        let cluster = &*self.it.cluster;
        let is_released = |&leaf: &RscIx| {
            let resource = &cluster[leaf];
            let is_managed = resource.meta.get("is-managed").and_then(boolean);
            is_managed == Some(false) && !resource.maintenance && !resource.is_fence_device
        };
        !cluster.options.maintenance && self.leaves.iter().all(is_released)
    }

    fn explained(&self, code: Code, text: String) -> Problem {
        Problem::new(code, self.name, text, [steps::why(self.name)])
    }

    /// Why a service that should run works nowhere.
    fn down(&self, wanted: &[RscIx], probes: Option<&BTreeSet<&str>>) -> Problem {
        let (it, name) = (self.it, self.name);
        let (cluster, plan) = (&*it.cluster, &it.schedule.plan);
        let active = || wanted.iter().flat_map(|&leaf| cluster[leaf].active_on.iter().copied());
        let unclean = names(it, active().filter(|&node| cluster[node].unclean));
        if !unclean.is_empty() {
            let text = format!(
                "{name} was running on {}, and cannot be recovered before fencing",
                list(&unclean)
            );
            return self.explained(Code::ResourceUnclean, text).with_nodes(unclean);
        }
        let placed = wanted.iter().copied().find(|&leaf| plan[leaf].assigned.is_some());
        let leaf = placed.unwrap_or(wanted[0]);
        let report = explain::resource(plan, leaf);
        let on_purpose = it.intent.cause(base(name), NeededRole::Started).map(|cause| {
            let text = format!("{name} does not run, because {cause}");
            self.explained(Code::ResourceStoppedOnPurpose, text)
        });
        let Some(node) = &report.assigned else {
            let owners = std::iter::successors(Some(leaf), |&rsc| cluster[rsc].parent);
            let mut steps = owners.flat_map(|rsc| plan[rsc].allowed.contributions());
            if steps.any(|step| matches!(step.cause, Cause::Ticket(_))) {
                let text = format!("{name} does not run: this site does not hold its ticket");
                return self.explained(Code::ResourceAwaitsTicket, text);
            }
            if let Some(notice) = on_purpose {
                return notice;
            }
            let text = format!("{name} does not run: {}", self.obstacles(leaf, &report));
            // Without a failed operation, no other problem advises the cleanup.
            let banned = self.unlisted_fail_counts().banned;
            if !banned.is_empty() {
                return after_failure(it, Code::ResourceStopped, name, text, Some(leaf), &banned);
            }
            return self.explained(Code::ResourceStopped, text);
        };
        if let Some(held) = report.held.first() {
            let text = format!("{name} does not run: it cannot start on {node}: {}", held.text);
            return on_purpose.unwrap_or_else(|| self.explained(Code::ResourceStopped, text));
        }
        if it.stuck().contains(&*cluster[leaf].id) {
            let text = format!(
                "{name} does not run: its start on {node} waits for a step that cannot run"
            );
            let lint = Step::inspect("crm lint", "finds cycles of orders");
            return Problem::new(Code::ResourceStopped, name, text, [lint, steps::why(name)]);
        }
        if let Some(nodes) = probes.filter(|_| active().next().is_none()) {
            let text =
                format!("{name} is being probed on {}: it may already be running", list(nodes));
            let problem = Problem::new(Code::ResourceProbing, name, text, [steps::watch()]);
            return problem.with_nodes(nodes.iter().copied());
        }
        let text = match cluster[leaf].failed {
            true => format!("{name} has failed and is being recovered on {node}"),
            false => format!("{name} is not up yet: a start on {node} is planned"),
        };
        Problem::new(Code::ResourceStarting, name, text, [steps::watch()]).with_nodes([&**node])
    }

    /// A clone that runs, though failures or a blocked start keep it from an available node.
    fn degraded(&self, wanted: &[RscIx]) -> Option<Problem> {
        let it = self.it;
        let (cluster, plan) = (&*it.cluster, &it.schedule.plan);
        let mut missing = BTreeSet::new();
        for &leaf in wanted.iter().filter(|&&leaf| cluster[leaf].active_on.is_empty()) {
            match plan[leaf].assigned {
                Some(node) if !explain::resource(plan, leaf).held.is_empty() => {
                    missing.insert(node);
                }
                Some(_) => {}
                None => missing.extend(
                    cluster.node_order.iter().filter(|&&node| self.failure(leaf, node).is_some()),
                ),
            }
        }
        let is_served = |node: &NodeIx| wanted.iter().any(|&l| cluster[l].active_on.contains(node));
        let is_banned = |node: &NodeIx| self.is_banned_by_constraint(*node);
        missing.retain(|node| cluster[*node].available() && !is_served(node) && !is_banned(node));
        let missing = names(it, missing);
        let text = format!("{} does not run on {}", self.name, list(&missing));
        (!missing.is_empty()).then(|| self.explained(Code::CloneDegraded, text).with_nodes(missing))
    }

    fn is_banned_by_constraint(&self, node: NodeIx) -> bool {
        let (cluster, plan) = (&*self.it.cluster, &self.it.schedule.plan);
        let owners =
            std::iter::successors(self.leaves.first().copied(), |&rsc| cluster[rsc].parent);

        let mut steps = owners.flat_map(|rsc| plan[rsc].allowed.contributions());
        steps.any(|step| {
            step.node == node
                && step.score == Score::MINUS_INFINITY
                && matches!(step.cause, Cause::Location(_))
        })
    }

    /// Fail counts for which no failed operation is listed. A restart of the daemon keeps only the count.
    fn unlisted_fail_counts(&self) -> FailCounts {
        let (cluster, plan, name) = (&*self.it.cluster, &self.it.schedule.plan, self.name);
        let (mut banned, mut counted) = (BTreeSet::new(), BTreeSet::new());
        for &leaf in &self.leaves {
            let count = |node| failcount::recorded(cluster, leaf, node).count;
            let owners = std::iter::successors(Some(leaf), |&rsc| cluster[rsc].parent);
            let steps = owners.flat_map(|rsc| plan[rsc].allowed.contributions());
            let nodes =
                steps.filter(|step| step.cause == Cause::FailureThreshold).map(|step| step.node);
            // A clone is banned as a whole, perhaps for another member of its group.
            let threshold = cluster[leaf].migration_threshold.max(Score::new(1));
            banned.extend(nodes.filter(|&node| count(node) >= threshold));
            // With a timeout, a count needs no cleanup.
            if cluster[leaf].failure_timeout == 0 {
                let online = cluster.node_order.iter().filter(|&&node| cluster[node].online);
                counted.extend(online.filter(|&&node| count(node) > Score::ZERO));
            }
        }
        let is_unlisted = |node: &NodeIx| {
            let mut failed = cluster.failed_ops.iter().map(|failed| &cluster[failed.history]);
            !failed.any(|history| history.node == *node && base(&history.id) == base(name))
        };
        banned.retain(is_unlisted);
        counted.retain(is_unlisted);
        FailCounts { below_threshold: &counted - &banned, banned }
    }

    fn unlisted_failures(&self) -> Vec<Problem> {
        let name = self.name;
        let counts = self.unlisted_fail_counts();
        let findings = [
            (counts.below_threshold, "has failed on", "and has not been cleaned up"),
            (counts.banned, "cannot run on", "because of its fail count"),
        ];
        let problem = |(nodes, before, after): (BTreeSet<NodeIx>, &str, &str)| {
            (!nodes.is_empty()).then(|| {
                let text = format!(
                    "{name} {before} {} {after}",
                    list(&names(self.it, nodes.iter().copied()))
                );
                let leaf = self.leaves.first().copied();
                after_failure(self.it, Code::OperationFailed, name, text, leaf, &nodes)
            })
        };
        findings.into_iter().filter_map(problem).collect()
    }

    /// The operation whose failure bans the service from a node.
    fn failure(&self, leaf: RscIx, node: NodeIx) -> Option<&str> {
        let (cluster, plan) = (&*self.it.cluster, &self.it.schedule.plan);
        let owners = std::iter::successors(Some(leaf), |&rsc| cluster[rsc].parent);
        let mut steps = owners.flat_map(|rsc| plan[rsc].allowed.contributions());
        steps.find(|s| {
            s.node == node && matches!(s.cause, Cause::Failure | Cause::FailureThreshold)
        })?;
        let mut failed = cluster.failed_ops.iter().rev().map(|f| (&cluster[f.history], f.op));
        let (history, op) = failed.find(|(history, _)| {
            history.node == node && history.rsc.is_some_and(|rsc| self.leaves.contains(&rsc))
        })?;
        let op = history.ops.get(op)?;
        Some(if op.is_probe() {
            "probe"
        } else {
            op.task.as_ref().map_or("operation", Task::as_str)
        })
    }

    /// What keeps a leaf from the nodes, with each reason given once.
    fn obstacles(&self, leaf: RscIx, report: &ResourceReport) -> String {
        let mut groups: Vec<((String, String), Vec<&str>)> = Vec::new();
        for obstacle in &report.obstacles {
            let node = self.it.cluster.node_named(&obstacle.node);
            let words = match node.and_then(|node| self.failure(leaf, node)) {
                Some(task) => (format!("its {task} failed on "), String::new()),
                None => ("not on ".to_string(), format!(" ({})", obstacle.reason())),
            };
            match groups.iter_mut().find(|(known, _)| *known == words) {
                Some((_, nodes)) => nodes.push(&obstacle.node),
                None => groups.push((words, vec![&obstacle.node])),
            }
        }
        if groups.is_empty() {
            // The chain leads from the decision back to its cause.
            return report.because.last().map_or(report.verdict.to_string(), |c| c.text.clone());
        }
        let shown = groups.iter().take(REASONS);
        let mut parts: Vec<String> = shown
            .map(|((head, tail), nodes)| {
                format!("{head}{}{tail}", node_list(nodes.iter().copied(), ", "))
            })
            .collect();
        if groups.len() > REASONS {
            parts.push("...".into());
        }
        parts.join("; ")
    }
}

/// A clone with more promoted instances than `promoted-max`, or more active ones than `clone-max`, managed or not.
fn excess(it: &Assessment, rsc: RscIx) -> Option<Problem> {
    let cluster = &*it.cluster;
    let clone = cluster[rsc].clone_data().filter(|_| !cluster[rsc].orphan)?;
    let name = printable_id(&cluster[rsc]);
    let exceeds = |state: &str, option: &str, limit: u32, counts: fn(Role) -> bool| {
        // One node for each instance.
        let places = cluster[rsc].children.iter().filter_map(|&instance| {
            let leaves = cluster.leaves(instance).into_iter().filter(|&l| counts(cluster[l].role));
            leaves.flat_map(|leaf| working_on(it, leaf)).next()
        });
        let places: Vec<NodeIx> = places.collect();
        let count = places.len();
        u32::try_from(count).is_ok_and(|count| count > limit).then(|| {
            let nodes = list(&names(it, places));
            format!("{name} has {count} {state} instances, on {nodes}, but {option} is {limit}")
        })
    };
    let promoted =
        || exceeds("promoted", "promoted-max", clone.promoted_max, |r| r == Role::Promoted);
    let text = clone.promotable.then(promoted).flatten();
    let text = text.or_else(|| exceeds("active", "clone-max", clone.max, |_| true))?;
    let remark = Step::remark(format!("the cluster corrects this only where {name} is managed"));
    Some(Problem::new(Code::ResourceMultipleActive, name, text, [remark, steps::why(name)]))
}

/// A promotable clone whose instances run, with none promoted: for a database that is an outage.
fn promotion(it: &Assessment, top: RscIx, known: &[Problem]) -> Option<Problem> {
    let cluster = &*it.cluster;
    let is_promotable = |rsc: &RscIx| {
        cluster[*rsc].clone_data().is_some_and(|clone| clone.promotable && clone.promoted_max > 0)
    };
    // A bundle has the clone inside.
    let leaves = cluster.leaves(cluster.descendants(top).into_iter().find(is_promotable)?);
    let may_be_promoted = |leaf: &RscIx| {
        is_enabled(it, *leaf) && cluster[*leaf].managed && cluster[*leaf].goal.is_none()
    };
    let is_promoted =
        |leaf: &RscIx| cluster[*leaf].role == Role::Promoted && !working_on(it, *leaf).is_empty();
    if !leaves.iter().any(may_be_promoted) || leaves.iter().any(is_promoted) {
        return None;
    }
    let name = printable_id(&cluster[top]);
    let why = [steps::why(name)];
    let has_promotion = it.schedule.graph.included().any(|(_, action)| {
        let Some(id) = action.resource.as_ref().map(|resource| &resource.id) else { return false };
        let is_own =
            leaves.iter().any(|&l| [&*cluster[l].id, &*cluster[l].xml_id].contains(&&**id));
        is_own && action.operation == "promote"
    });
    let was_promoted = leaves.iter().filter(|&&leaf| cluster[leaf].role == Role::Promoted);
    let active = was_promoted.flat_map(|&leaf| cluster[leaf].active_on.iter().copied());
    let unclean = names(it, active.filter(|&node| cluster[node].unclean));
    Some(if !unclean.is_empty() {
        let text = format!(
            "{name} was promoted on {}, and cannot fail over before fencing",
            list(&unclean)
        );
        Problem::new(Code::ResourceUnclean, name, text, why).with_nodes(unclean)
    } else if has_promotion {
        // The agents' scores can still change the node, as when a failed primary is restarted first.
        let text = format!("{name} has no promoted instance yet: a promotion is planned");
        Problem::new(Code::ResourceStarting, name, text, [steps::watch()])
    } else if it.intent.awaits_ticket(top) {
        let text = format!("{name} has no promoted instance: this site does not hold its ticket");
        Problem::new(Code::ResourceAwaitsTicket, name, text, why)
    } else if let Some(cause) = it.intent.cause_within(&it.schedule.plan, top, NeededRole::Promoted)
    {
        let text = format!("{name} is not promoted, because {cause}");
        Problem::new(Code::ResourceStoppedOnPurpose, name, text, why)
    } else {
        let mut text = format!("{name} has no promoted instance, and none can be promoted");
        let is_own = |id: &str| leaves.iter().any(|&leaf| *cluster[leaf].xml_id == *base(id));
        let conditions = known.iter().filter(|problem| {
            problem.condition.is_some()
                && problem.severity > Severity::Notice
                && problem.subject.as_deref().is_some_and(is_own)
        });
        text.extend(conditions.take(REASONS).map(|problem| format!("; {}", problem.text)));
        Problem::new(Code::ResourceNotPromoted, name, text, why)
    })
}

/// The maintenance of a single resource is easily forgotten.
fn maintenance(it: &Assessment, top: RscIx) -> Option<Problem> {
    let cluster = &*it.cluster;
    let mut parts = std::iter::once(top).chain(cluster.descendants(top));
    let is_own = |rsc: &RscIx| is_true(cluster[*rsc].meta.get("maintenance"));
    let name = printable_id(&cluster[parts.find(is_own)?]);
    let text = format!("{name} is in maintenance: it is not monitored or recovered");
    let step = Step::repair(format!("crm resource maintenance {name} off")).which("ends that");
    Some(Problem::new(Code::ResourceUnmanaged, name, text, [step]))
}

/// The subject of the problem that reports a failed operation.
pub(super) fn failed_resource(op: &HistoryOp) -> &str {
    OpKey::parse(&op.key).map_or(&*op.key, |key| key.resource)
}

fn failed_operations(it: &Assessment) -> Vec<Problem> {
    let mut all = Vec::new();
    for (history, op) in describe::failed_operations(&it.cluster) {
        let name = failed_resource(op);
        let node = &it.cluster[history.node].name;
        let text = describe::failure_text(&it.cluster, op, node);

        let nodes = BTreeSet::from([history.node]);
        let mut problem = after_failure(it, Code::OperationFailed, name, text, history.rsc, &nodes);
        if op.task == Some(Task::Start) && history.rsc.is_some_and(|rsc| can_be_reseeded(it, rsc)) {
            let command = format!("crm repair reseed {} {node}", base(name));
            let reseed = Step::destructive(command, "if its data is damaged");
            problem.steps.push(reseed.which("replaces it with that of the primary"));
        }

        // A fence agent runs no application.
        let is_fence_device = history.rsc.is_some_and(|rsc| it.cluster[rsc].is_fence_device);
        let without_exit_reason =
            (!is_fence_device).then(|| describe::failure_summary(&it.cluster, op, node));
        let statement = describe::failure_statement(&it.cluster, op);
        let occurrence = Some(super::Occurrence { node: node.to_string(), statement });
        all.push(Problem {
            without_exit_reason,
            occurrence,
            quotes_reasons: is_fence_device,
            ..problem
        });
    }
    all
}

/// Whether a resource is an instance of a replicated MySQL database that has a running primary.
fn can_be_reseeded(assessment: &Assessment, rsc: RscIx) -> bool {
    let failed = &assessment.cluster[rsc];
    let is_built_in =
        &*failed.agent.kind == "mysql" && failed.agent.provider.as_deref() == Some("crm");

    let mut instances =
        assessment.cluster.resources.iter().filter(|other| other.xml_id == failed.xml_id);
    is_built_in && instances.any(|instance| instance.role == Role::Promoted)
}

/// Whether this is a fence device whose failures expire. They do unless its own `failure-timeout` is 0.
fn is_retried_device(resource: &Resource) -> bool {
    let has_own_timeout = resource.meta.get("failure-timeout").is_some();
    resource.is_fence_device && (resource.failure_timeout > 0 || !has_own_timeout)
}

fn keep_off(name: &str) -> Step {
    Step::repair(format!("crm resource stop {name}")).which("keeps it off")
}

/// The problem of a resource that has failed on some nodes. `resource` is none if it has been deleted.
fn after_failure(
    assessment: &Assessment,
    code: Code,
    name: &str,
    text: String,
    resource: Option<RscIx>,
    nodes: &BTreeSet<NodeIx>,
) -> Problem {
    let problem =
        Problem::new(code, name, text, []).with_nodes(names(assessment, nodes.iter().copied()));
    if resource.is_some_and(|rsc| is_retried_device(&assessment.cluster[rsc])) {
        let test = Step::inspect("crm cluster fence-test", "shows whether the device answers now");
        let steps = vec![test, Step::remark("the failure expires by itself")];
        return Problem { steps, ..problem };
    }

    let plan = &assessment.schedule.plan;
    let undone = resource
        .and_then(|rsc| nodes.iter().find_map(|&node| crm_assess::undo_move(plan, rsc, node)));
    let (moved, undo) = undone.unzip();

    let id = base(name);
    let repair = [steps::incident(id), steps::cleanup(id).after("fix the cause")];
    Problem {
        steps: undo.into_iter().chain(repair).collect(),
        related: Vec::from_iter(moved),
        ..problem
    }
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::super::{Assessment, Code, Severity};

    /// The critical problems of a cloned group whose instances on n1 and n2 have last run these operations.
    fn critical(meta: &str, operations: [&str; 2]) -> Vec<(Code, String)> {
        let state = |(n, last): (u32, &str)| {
            format!(
                "<node_state id='{n}' uname='n{n}' in_ccm='true' crmd='online' join='member' expected='member'>\
                 <lrm id='{n}'><lrm_resources><lrm_resource id='db' class='ocf' provider='x' type='y'>\
                 <lrm_rsc_op id='db_last_0' operation='{last}' operation_key='db_{last}_0' call-id='9' rc-code='0' \
                 op-status='0' interval='0' transition-key='1:1:0:00000000-0000-0000-0000-000000000001'/>\
                 </lrm_resource></lrm_resources></lrm></node_state>"
            )
        };
        let states: String = (1..).zip(operations).map(state).collect();
        let cib = parse(&format!(
            "<cib validate-with='pacemaker-3.9' have-quorum='1' dc-uuid='1'><configuration><crm_config>\
             <cluster_property_set id='o'><nvpair id='f' name='stonith-enabled' value='false'/></cluster_property_set>\
             </crm_config><nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources><clone id='c'>\
             <meta_attributes id='m'><nvpair id='p' name='promotable' value='true'/>{meta}</meta_attributes>\
             <group id='g'><primitive id='db' class='ocf' provider='x' type='y'/></group></clone></resources>\
             <constraints/></configuration><status>{states}</status></cib>"
        ));
        let all = Assessment::new(&cib.unwrap(), None, 10).problems.into_iter();
        all.filter(|p| p.severity == Severity::Critical).map(|p| (p.code, p.text)).collect()
    }

    /// The advice for a primitive whose monitor has failed `count` times on n1.
    fn advice_for(agent: &str, count: u32, meta: &str) -> String {
        let standing = "in_ccm='true' crmd='online' join='member' expected='member'";
        let cib = parse(&format!(
            "<cib validate-with='pacemaker-3.9' crm_feature_set='3.16.2' have-quorum='1' dc-uuid='1'>\
             <configuration><crm_config/>\
             <nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources>\
             <primitive id='app' {agent}><meta_attributes id='m'>{meta}</meta_attributes>\
             </primitive></resources><constraints/></configuration><status><node_state id='1' uname='n1' {standing}>\
             <transient_attributes id='1'><instance_attributes id='t'>\
             <nvpair id='c' name='fail-count-app#monitor_10000' value='{count}'/></instance_attributes></transient_attributes>\
             <lrm id='1'><lrm_resources><lrm_resource id='app' {agent}>\
             <lrm_rsc_op id='app_last_failure_0' operation='monitor' operation_key='app_monitor_10000' call-id='9' \
             rc-code='1' op-status='0' interval='10000' transition-key='1:1:0:00000000-0000-0000-0000-000000000001'/>\
             </lrm_resource></lrm_resources></lrm></node_state><node_state id='2' uname='n2' {standing}/></status></cib>"
        ));
        let mut all = Assessment::new(&cib.unwrap(), None, 10).problems.into_iter();
        all.find(|problem| problem.code == Code::OperationFailed).unwrap().help()
    }

    #[test]
    fn a_fence_device_needs_a_cleanup_only_if_its_failures_do_not_expire() {
        const DEVICE: &str = "class='stonith' type='fence_x'";
        let never = "<nvpair id='e' name='failure-timeout' value='0'/>";

        assert!(!advice_for(DEVICE, 1, "").contains("cleanup"));
        assert!(advice_for(DEVICE, 1, never).contains("'crm resource cleanup app'"));
        assert!(advice_for("class='lsb' type='x'", 1, "").contains("'crm resource cleanup app'"));
    }

    #[test]
    fn too_many_instances_are_critical_whether_managed_or_not() {
        let problem = |text: &str| [(Code::ResourceMultipleActive, text.to_string())];
        for meta in ["", "<nvpair id='u' name='maintenance' value='true'/>"] {
            assert_eq!(critical(meta, ["promote", "start"]), []);
            assert_eq!(
                critical(meta, ["promote", "promote"]),
                problem("c has 2 promoted instances, on n1, n2, but promoted-max is 1")
            );
            let one = format!("{meta}<nvpair id='x' name='clone-max' value='1'/>");
            assert_eq!(
                critical(&one, ["promote", "start"]),
                problem("c has 2 active instances, on n1, n2, but clone-max is 1")
            );
        }
    }
}
