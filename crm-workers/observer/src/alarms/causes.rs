//! Groups the findings by their causes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crm_client::problems::{Code, Problem, Scope, Severity};
use crm_client::service::{Service, Serving};
use crm_core::model::status::history::base;
use serde::{Deserialize, Serialize};

use super::view::View;

/// What an alarm is about. Its `Display` form is the alarm's ID.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Subject {
    /// A node that is absent.
    Node(String),
    /// The disk of a node, whether it is filling up or has failed.
    Disk(String),
    /// The ability to fence.
    Fencing,
    /// A service, and those that depend on it.
    Service(String),
    /// Any other finding, by the name of its code and its subject.
    Finding(String, Option<String>),
    /// A failure that concerns neither a node nor a resource.
    Cluster,
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Node(node) => write!(f, "node/{node}"),
            Subject::Disk(node) => write!(f, "disk/{node}"),
            Subject::Fencing => f.write_str("fencing"),
            Subject::Service(service) => write!(f, "service/{service}"),
            Subject::Finding(code, Some(subject)) => write!(f, "{code}/{subject}"),
            Subject::Finding(code, None) => f.write_str(code),
            Subject::Cluster => f.write_str("cluster"),
        }
    }
}

impl Subject {
    pub fn of_resource(resource: &str, view: &View) -> Subject {
        if view.fence_devices.contains(base(resource)) {
            return Subject::Fencing;
        }

        let name = view.service_with(resource).map_or(base(resource), |service| &service.name);
        Subject::Service(view.stacks.get(name).map_or(name, String::as_str).into())
    }

    fn of(problem: &Problem, view: &View) -> Subject {
        let name = problem.subject.clone().unwrap_or_default();

        match (Role::of(problem.code), problem.code) {
            // The other side reports this node under the same ID, and ends that alarm after the reunion.
            (Role::Absence, _) if !view.is_quorate => Subject::Node(view.local_node.clone()),
            (_, Code::NoQuorum) => Subject::Node(view.local_node.clone()),
            (Role::Absence, _) => Subject::Node(name),
            (_, Code::DiskLow | Code::DiskFailed) => Subject::Disk(name),
            (_, Code::NoFenceDevice | Code::NodeNotFenceable | Code::Watchdog) => Subject::Fencing,
            _ if problem.scope == Scope::Resource => Subject::of_resource(&name, view),
            (_, code) => Subject::Finding(code.as_str().into(), problem.subject.clone()),
        }
    }
}

/// What a finding means for an alarm. In this order, findings explain it best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Nodes are missing.
    Absence,
    /// Something is wrong by itself.
    Fault,
    /// An operation has failed. That remains a finding after the cluster has repaired it.
    FailedOperation,
    /// A resource does not run, for a reason that may be another finding.
    Interruption,
    /// Redundancy is lost, likewise.
    Exposure,
    /// Commits are restricted, likewise.
    Restriction,
}

impl Role {
    pub fn of(code: Code) -> Role {
        match code {
            Code::NoQuorum => Role::Absence,
            code if code.is_about_membership() => Role::Absence,
            Code::OperationFailed => Role::FailedOperation,
            Code::ResourceStopped
            | Code::ServiceDown
            | Code::ResourceUnclean
            | Code::ResourceBlocked
            | Code::ResourceNotPromoted
            | Code::DataOutdated
            | Code::ResourceStarting
            | Code::ServiceInterrupted
            | Code::ResourceProbing => Role::Interruption,
            Code::ProtectionLost | Code::CloneDegraded | Code::FenceDeviceStopped => Role::Exposure,
            Code::ConfigurationReadOnly | Code::ConfigurationProvisional | Code::NoCoordinator => {
                Role::Restriction
            }
            _ => Role::Fault,
        }
    }
}

/// The current findings of one subject.
#[derive(Clone, Debug, Default)]
pub struct Cause {
    /// The one that explains it best comes first.
    pub findings: Vec<Problem>,
    /// The services that it keeps down.
    pub down: BTreeSet<String>,
    /// The services that it leaves without protection.
    pub exposed: BTreeSet<String>,
}

impl Cause {
    /// Whether more is wrong than the record of a failure.
    pub fn is_active(&self) -> bool {
        self.findings.iter().any(|finding| finding.code != Code::OperationFailed)
    }

    pub fn with_role(&self, role: Role) -> impl Iterator<Item = &Problem> {
        self.findings.iter().filter(move |finding| Role::of(finding.code) == role)
    }

    /// The services that it affects.
    pub fn services<'a>(&'a self, view: &'a View) -> impl Iterator<Item = &'a String> {
        let faults = self.with_role(Role::Fault).filter(|fault| fault.scope == Scope::Resource);
        let faulty = faults.filter_map(|fault| view.service_with(fault.subject.as_deref()?));
        self.down.union(&self.exposed).chain(faulty.map(|service| &service.name))
    }

    fn sort(&mut self) {
        let causes: Vec<_> = self.findings.iter().filter_map(|own| own.cause.clone()).collect();
        let is_critical = self.findings.iter().any(|own| own.severity == Severity::Critical);

        self.findings.sort_by_key(|finding| {
            let is_named = causes.iter().any(|cause| cause.names(finding));
            let is_left_over = finding.code == Code::OperationFailed && is_critical && !is_named;
            // A confirmation ends the other obstacles too.
            let is_unconfirmed = finding.code == Code::FencingUnconfirmed;
            let severity = std::cmp::Reverse(finding.severity);
            (
                is_left_over,
                !is_unconfirmed,
                Role::of(finding.code),
                severity,
                finding.cause.is_some(),
            )
        });
    }
}

/// Every warning and critical problem belongs to the subject of its cause, or else to its own.
pub fn find(view: &View) -> BTreeMap<Subject, Cause> {
    let has_outage = view.outages().next().is_some();
    let counts = |problem: &&Problem| {
        problem.severity > Severity::Notice || problem.code == Code::AllNodesStandby && has_outage
    };

    let mut all: BTreeMap<Subject, Cause> = BTreeMap::new();
    for problem in view.problems.iter().filter(counts) {
        let root = problem.cause_among(&view.problems).unwrap_or(problem);
        let cause = all.entry(Subject::of(absence_behind(root, view).unwrap_or(root), view));

        let cause = cause.or_default();
        cause.findings.push(problem.clone());
        if problem.code == Code::ProtectionLost {
            cause.exposed.extend(problem.subject.iter().chain(&problem.related).cloned());
        }
    }

    for service in &view.services {
        let subject = match service.has_outage() {
            true => Some(subject_of_outage(service, &all, view)),
            false => failed_disk_under(service, view),
        };
        if let Some(subject) = subject {
            all.entry(subject).or_default().down.insert(service.name.clone());
        }
    }

    all.values_mut().for_each(Cause::sort);
    all
}

/// The problem of an absent node whose alarm covers a finding: any other one of that node, and the outage that its loss
/// has begun.
fn absence_behind<'a>(finding: &Problem, view: &'a View) -> Option<&'a Problem> {
    let subject = finding.subject.as_ref()?;
    let nodes = match finding.scope {
        Scope::Node => std::slice::from_ref(subject),
        _ if Role::of(finding.code) == Role::Interruption => {
            let service = view.service_with(subject)?;
            &view.failures.iter().rfind(|failure| failure.keeps_down(&service.name))?.nodes
        }
        _ => return None,
    };

    view.problems.iter().find(|problem| {
        let is_about_them = problem.subject.as_ref().is_some_and(|node| nodes.contains(node));
        problem.code.is_about_membership() && is_about_them
    })
}

/// The failed disk of a node on which a service runs, if that is why its state is unknown. It may well be down.
fn failed_disk_under(service: &Service, view: &View) -> Option<Subject> {
    if !service.wanted || service.serving != Serving::Unknown || service.lacks_monitor {
        return None;
    }

    let hosts = service.evidence.runs.iter().filter(|run| run.running);
    let disk = view.problems.iter().find(|problem| {
        let is_on_host = hosts.clone().any(|run| problem.is_about(Scope::Node, &run.node));
        problem.code == Code::DiskFailed && is_on_host
    })?;
    Some(Subject::of(absence_behind(disk, view).unwrap_or(disk), view))
}

/// That of the worst finding about one of its parts.
fn subject_of_outage(service: &Service, all: &BTreeMap<Subject, Cause>, view: &View) -> Subject {
    let is_about_it = |finding: &&Problem| {
        let is_part = finding.subject.as_deref().is_some_and(|id| service.has_part(id));
        let role = Role::of(finding.code);
        let is_outage = role == Role::Interruption || finding.severity == Severity::Critical;
        finding.scope == Scope::Resource && is_part && is_outage
    };
    let worst = |cause: &Cause| {
        cause.findings.iter().filter(is_about_it).map(|finding| finding.severity).max()
    };

    let ranked = all.iter().filter_map(|(subject, cause)| Some((worst(cause)?, subject)));
    let subject = ranked.max_by_key(|(severity, _)| *severity).map(|(_, subject)| subject);
    subject.cloned().unwrap_or_else(|| Subject::of_resource(&service.name, view))
}
