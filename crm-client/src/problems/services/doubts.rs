//! Finds the *doubts*: reasons why it is not known whether a service is protected, although the cluster would move it.
//!
//! A *takeover node* is one on which the prediction starts or promotes the service after the loss of a node. The
//! prediction assumes that this succeeds. A service gets the first of these doubts that applies to a takeover node:
//!
//! 1. A weighted check of a VRRP router that places the service fails there.
//! 2. Its MySQL agent is an *installed* one, and not the built-in one, so the state of the replica is not reported.
//!    The same applies to a replica of Redis.
//! 3. A [readiness check](crate::service::readiness) is inconclusive because of a fault.
//! 4. It has been moved away from there, because it could not serve.
//! 5. Its copy of [replicated data](crate::replicas) has not started yet.
//!
//! A service without a doubt of its own inherits that of a service on which it depends. A missing monitor is a doubt
//! too, and replaces any other.

use std::collections::BTreeMap;

use crm_core::agents::{Database, Facts, Manages};
use crm_core::model::marks::{self, Kind, Mark};
use crm_core::model::status::history::base;
use crm_core::scalar::Implementation;
use crm_core::scalar::condition::{NO_GREETING, VOLUME_STALLED};
use crm_core::scalar::step::Step;
use crm_core::scheduler::model::{Cluster, Role, RscIx, View as _};

use crate::describe::node_list;
use crate::problems::agents::Implementations;
use crate::problems::{Assessment, steps};
use crate::service::Service;
use crate::service::readiness::{CheckEvidence, CheckResult};
use crm_serving::dependencies;

/// A member checks a resource within this time after it has joined, or after the resource was added.
const FIRST_CHECK_S: i64 = 20;
/// The condition with which a VRRP router reports that a check with a weight fails.
const CHECK_FAILED: &str = "check-failed";

/// How long a doubt will last, from the longest to the shortest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Persistence {
    /// As long as the configuration stays as it is.
    Permanent,
    /// Until a fault has been repaired.
    UntilRepaired,
    /// The first checks or a start are about to end it, so it is not reported as a problem.
    Transient,
}

/// Why it is not known whether a service is protected. In the derived order, the longest-lasting doubt is the least.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Doubt {
    pub persistence: Persistence,
    pub text: String,
    pub steps: Vec<Step>,
}

/// The doubt about each service that has one, by its name. `proof::set_evidence` must have run, because it sets the
/// takeover nodes and the checks.
pub(super) fn by_service(assessment: &Assessment, now: i64) -> BTreeMap<String, Doubt> {
    let implementations = Implementations::of(&assessment.cib);
    let marks = marks::all(&assessment.cib);

    let mut doubts = BTreeMap::new();
    for service in assessment.services.iter().filter(|service| service.is_running()) {
        let doubt = failing_router_check(assessment, service)
            .or_else(|| unreported_replication(assessment, service, &implementations))
            .or_else(|| unreported_redis_replica(assessment, service))
            .or_else(|| inconclusive_check(assessment, service, now))
            .or_else(|| avoided_node(&assessment.cluster, service, &marks))
            .or_else(|| unstarted_copy(assessment, service));
        if let Some(doubt) = doubt {
            doubts.insert(service.name.clone(), doubt);
        }
    }

    if !doubts.is_empty() {
        pass_to_dependents(assessment, &mut doubts);
    }

    // These doubts are not passed on: a missing monitor does not keep the service, or its dependents, from moving.
    for service in assessment.services.iter().filter(|service| service.lacks_monitor) {
        let text = service.reason.clone().unwrap_or_default();
        let steps =
            vec![Step::repair(monitor_command(&assessment.cluster, service)).which("adds one")];
        doubts.insert(
            service.name.clone(),
            Doubt { persistence: Persistence::Permanent, text, steps },
        );
    }
    doubts
}

/// A doubt if the service could not serve on a takeover node, unless a replica there shows that the fault has ended.
fn avoided_node(cluster: &Cluster, service: &Service, marks: &[Mark]) -> Option<Doubt> {
    let has_recovered = |mark: &Mark| {
        let shows_in_replica = [NO_GREETING, VOLUME_STALLED].contains(&mark.fault.as_str());
        let instances = cluster.resources.iter().filter(|leaf| *leaf.xml_id == *mark.resource);
        let mut hosts = instances.flat_map(|leaf| &leaf.active_on);
        shows_in_replica && hosts.any(|&node| *cluster[node].name == *mark.node)
    };

    let mut bans = marks.iter().filter(|mark| mark.kind == Kind::Avoid);
    let Mark { resource, node, fault, .. } = bans.find(|mark| {
        service.has_part(&mark.resource)
            && service.evidence.takeover_nodes.contains(&mark.node)
            && !has_recovered(mark)
    })?;

    Some(Doubt {
        persistence: Persistence::UntilRepaired,
        text: format!("it could not serve on {node} ({fault})"),
        steps: vec![steps::cleanup(resource).provided(format!("{node} is repaired"))],
    })
}

/// The command that adds the first monitor that a service lacks.
fn monitor_command(cluster: &Cluster, service: &Service) -> String {
    let leaves = cluster.resource(&service.name).into_iter().flat_map(|top| cluster.leaves(top));
    let active = leaves.map(|leaf| &cluster[leaf]).filter(|leaf| !leaf.active_on.is_empty());
    let lacking = active.filter(|leaf| crm_assess::monitor_interval(leaf).is_none());

    // A promoted instance is preferred, because `false` sorts first.
    match lacking.min_by_key(|leaf| leaf.role != Role::Promoted) {
        // The monitors of two roles need different intervals.
        Some(leaf) if leaf.role == Role::Promoted => {
            format!("crm configure monitor {}:Promoted 9s", leaf.xml_id)
        }
        Some(leaf) => format!("crm configure monitor {} 10s", leaf.xml_id),
        None => format!("crm configure edit {}", service.name),
    }
}

/// Passes each doubt on to all dependent services, because a service cannot move without those that it depends on.
fn pass_to_dependents(assessment: &Assessment, doubts: &mut BTreeMap<String, Doubt>) {
    let plan = &assessment.schedule.plan;
    let dependencies = dependencies::all(&plan.constraints);
    let service_of = |rsc: RscIx| &*plan[plan.top_of(rsc)].xml_id;

    // Each pass moves the doubts at least one step along the chains of dependencies, until none is added.
    loop {
        let previous_count = doubts.len();
        for dependency in &dependencies {
            let primary = service_of(dependency.primary.resource);
            if let Some(doubt) = doubts.get(primary).cloned() {
                let dependent = service_of(dependency.dependent.resource);
                doubts.entry(dependent.into()).or_insert(doubt);
            }
        }

        if doubts.len() == previous_count {
            return;
        }
    }
}

/// A doubt if a readiness check on a takeover node is unexpectedly inconclusive. Of several, the longest-lasting
/// counts.
fn inconclusive_check(assessment: &Assessment, service: &Service, now: i64) -> Option<Doubt> {
    let evidence = &service.evidence;
    let inconclusive = evidence.checks.iter().filter(|check| {
        check.result == CheckResult::CouldNotTell
            && !check.is_expected
            && evidence.takeover_nodes.contains(&check.node)
    });

    inconclusive.map(|check| doubt_about_check(assessment, service, check, now)).min()
}

fn doubt_about_check(
    assessment: &Assessment,
    service: &Service,
    check: &CheckEvidence,
    now: i64,
) -> Doubt {
    let persistence = if precedes_first_check(assessment, service, check, now) {
        Persistence::Transient
    } else {
        Persistence::UntilRepaired
    };

    // Only a check that has passed lacks a reason.
    let reason = check.reason.as_deref().unwrap_or_default();
    Doubt {
        persistence,
        text: format!("{} on {} is not checked: {reason}", check.subject, check.node),
        steps: vec![steps::check_again()],
    }
}

/// Whether the check's node has probed the service less than [`FIRST_CHECK_S`] ago, and has not checked it since. A
/// node probes a resource when it joins, and when the resource is added.
fn precedes_first_check(
    assessment: &Assessment,
    service: &Service,
    check: &CheckEvidence,
    now: i64,
) -> bool {
    let cluster = &*assessment.cluster;
    let histories = cluster.histories.iter().filter(|history| {
        *cluster[history.node].name == *check.node && service.has_part(&history.id)
    });
    let probes = histories.flat_map(|history| &history.ops).filter(|op| op.is_probe());

    probes.filter_map(|probe| probe.last_change).any(|probed_at| {
        let is_recent = (0..FIRST_CHECK_S).contains(&now.saturating_sub(probed_at));
        is_recent && check.checked_at.is_none_or(|checked_at| checked_at < probed_at)
    })
}

/// A doubt if a check with a weight fails on a takeover node, in a VRRP router that the service follows. The cluster
/// cannot determine whether clients depend on what that check tests.
fn failing_router_check(assessment: &Assessment, service: &Service) -> Option<Doubt> {
    for problem in &assessment.problems {
        let Some(condition) = &problem.condition else { continue };
        let Some(subject) = &problem.subject else { continue };
        if condition.code != CHECK_FAILED {
            continue;
        }

        let router = base(subject);
        let followers = crm_assess::followers(&assessment.cib, &assessment.cluster, router);
        let is_affected = service.evidence.takeover_nodes.contains(&condition.node)
            && followers.iter().any(|id| service.has_part(id));
        if is_affected {
            return Some(Doubt {
                persistence: Persistence::UntilRepaired,
                text: format!("{router} on {}: {}", condition.node, condition.text),
                steps: problem.steps.clone(),
            });
        }
    }
    None
}

/// A doubt if the copy of replicated data on a takeover node has not started yet. The prediction assumes that the copy
/// will be current once it has started, but only its agent can determine that.
fn unstarted_copy(assessment: &Assessment, service: &Service) -> Option<Doubt> {
    let cluster = &*assessment.cluster;
    let data = assessment.replicated.iter().find(|data| data.clone == service.name)?;
    let leaves = cluster.leaves(cluster.resource(&data.clone)?);

    let has_started = |name: &str| {
        let started = leaves.iter().map(|&leaf| &cluster[leaf]).filter(|leaf| !leaf.start_pending);
        started.flat_map(|leaf| &leaf.active_on).any(|&node| *cluster[node].name == *name)
    };
    let copy = data.copies.iter().find(|copy| {
        copy.is_assigned
            && service.evidence.takeover_nodes.contains(&copy.node)
            && !has_started(&copy.node)
    })?;

    Some(Doubt {
        persistence: Persistence::Transient,
        text: format!("{} has not started on {} yet", data.id, copy.node),
        steps: vec![steps::watch()],
    })
}

/// A doubt about a promotable clone of Redis. Its agent keeps the promotion score of a replica whose link is down.
fn unreported_redis_replica(assessment: &Assessment, service: &Service) -> Option<Doubt> {
    let cluster = &*assessment.cluster;
    let clone = cluster.resource(&service.name).filter(|&top| cluster[top].promotable)?;
    let mut instances = cluster.leaves(clone).into_iter().map(|leaf| &cluster[leaf]);
    let redis = instances
        .find(|leaf| Facts::of(&leaf.agent).manages == Manages::Database(Database::Redis))?;

    Some(Doubt {
        persistence: Persistence::Permanent,
        text: format!(
            "the agent of {} does not report whether a replica has all data",
            redis.xml_id
        ),
        steps: vec![Step::inspect(
            "redis-cli info replication",
            "shows master_link_status on the replica, which you should check before a move",
        )],
    })
}

/// A doubt if a takeover node uses an installed MySQL agent. Such an agent keeps the promotion score of a replica that
/// has stopped replicating, and reports no condition.
fn unreported_replication(
    assessment: &Assessment,
    service: &Service,
    implementations: &Implementations<'_>,
) -> Option<Doubt> {
    let cluster = &*assessment.cluster;
    let mut replicated = assessment.replicated.iter();
    // Replicated data that is not DRBD is a MySQL database.
    let database = replicated.find(|data| data.drbd.is_none() && data.clone == service.name)?;

    let leaves = cluster.leaves(cluster.resource(&database.clone)?);
    let mut nodes = implementations.nodes(cluster, &leaves, Implementation::Installed);
    nodes.retain(|node| service.evidence.takeover_nodes.iter().any(|takeover| takeover == node));
    if nodes.is_empty() {
        return None;
    }

    let nodes = node_list(nodes, ", ");
    Some(Doubt {
        persistence: Persistence::Permanent,
        text: format!(
            "the installed agent of {} does not report whether the replica on {nodes} has all data",
            database.id
        ),
        steps: vec![Step::manual(format!(
            "check the replication on {nodes} yourself, or use the agent ocf:crm:mysql"
        ))],
    })
}
