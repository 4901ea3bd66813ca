//! Groups the findings by their causes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crm_client::problems::{Code, Problem, Scope, Severity};
use crm_client::service::{Service, Serving};
use crm_core::model::status::history::base;
use crm_core::scalar::condition::PEER_UNREACHABLE;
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

    /// Whether it explains why its services are down.
    fn explains_outage(&self) -> bool {
        self.with_role(Role::Fault).any(|finding| finding.severity == Severity::Critical)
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
            (is_left_over, !is_unconfirmed, Role::of(finding.code), severity, misses_peer(finding))
        });
    }
}

/// Every warning and critical problem belongs to exactly one cause.
pub fn find(view: &View) -> BTreeMap<Subject, Cause> {
    // One such problem can name several services, whose causes may differ.
    let counts = |problem: &&Problem| {
        problem.code == Code::AllNodesStandby && view.outages().next().is_some()
            || problem.severity > Severity::Notice && problem.code != Code::ProtectionLost
    };
    let (roots, consequences): (Vec<&Problem>, Vec<&Problem>) =
        view.problems.iter().filter(counts).partition(|problem| is_root(problem));

    let mut causes = Causes { view, all: BTreeMap::new() };
    for root in roots {
        causes.add(causes.subject_of_root(root), root.clone());
    }
    for consequence in consequences {
        causes.add(causes.subject_of_consequence(consequence), consequence.clone());
    }
    for service in &view.services {
        causes.add_service(service);
    }

    causes.all.values_mut().for_each(Cause::sort);
    causes.all
}

/// Whether an instance reports only that it misses another one, whose own report has the reason.
pub fn misses_peer(finding: &Problem) -> bool {
    finding.condition.as_ref().is_some_and(|condition| condition.code == PEER_UNREACHABLE)
}

fn is_root(problem: &Problem) -> bool {
    problem.cause.is_none() && Role::of(problem.code) <= Role::FailedOperation
}

struct Causes<'a> {
    view: &'a View,
    all: BTreeMap<Subject, Cause>,
}

impl Causes<'_> {
    fn add(&mut self, subject: Subject, finding: Problem) -> &mut Cause {
        let cause = self.all.entry(subject).or_default();
        cause.findings.push(finding);
        cause
    }

    /// The other problems of an absent node follow from its absence.
    fn subject_of_root(&self, problem: &Problem) -> Subject {
        let is_same_node =
            |other: &&Problem| other.code.is_about_membership() && other.subject == problem.subject;
        let absence = self.view.problems.iter().find(is_same_node);

        let root = absence.filter(|_| problem.scope == Scope::Node).unwrap_or(problem);
        Subject::of(root, self.view)
    }

    fn subject_of_consequence(&self, problem: &Problem) -> Subject {
        if let Some(root) = problem.cause_among(&self.view.problems) {
            return Subject::of(root, self.view);
        }

        let own = Subject::of(problem, self.view);
        let own_cause = self.all.get(&own);
        let other = match Role::of(problem.code) {
            Role::Interruption if own_cause.is_some_and(Cause::explains_outage) => None,
            Role::Interruption => self.absence(),
            Role::Exposure if own_cause.is_some_and(has_fault) => None,
            Role::Exposure => self.absence().or_else(|| self.hindrance()),
            Role::Restriction => self.absence().or_else(|| self.failed_disk()),
            Role::Absence | Role::Fault | Role::FailedOperation => None,
        };
        other.unwrap_or(own)
    }

    fn add_service(&mut self, service: &Service) {
        let name = &service.name;

        if service.has_outage() {
            let subject = self.subject_of_outage(service);
            self.all.entry(subject).or_default().down.insert(name.clone());
        } else if let Some(cause) = self.failed_disk_under(service) {
            cause.down.insert(name.clone());
        }

        if let Some(risk) = service.risk.as_ref().filter(|risk| !risk.chosen) {
            let text = format!("{name} would not survive {}", risk.text);
            let finding = Problem::new(Code::ProtectionLost, name, text, risk.steps.clone());
            let subject = self.subject_of_consequence(&finding);
            self.add(subject, finding).exposed.insert(name.clone());
        }
    }

    /// The failed disk of a node on which a service runs, if that is why its state is unknown. It may well be down.
    fn failed_disk_under(&mut self, service: &Service) -> Option<&mut Cause> {
        if !service.wanted || service.serving != Serving::Unknown || service.lacks_monitor {
            return None;
        }

        let runs_on = |node: &String| {
            service.evidence.runs.iter().any(|run| run.running && run.node == *node)
        };
        self.all.iter_mut().find_map(|(subject, cause)| {
            let has_failed = cause.findings.iter().any(|own| own.code == Code::DiskFailed);
            matches!(subject, Subject::Disk(node) if has_failed && runs_on(node)).then_some(cause)
        })
    }

    /// That of the worst finding about one of its parts.
    fn subject_of_outage(&self, service: &Service) -> Subject {
        let is_about_it = |finding: &&Problem| {
            let is_part = finding.subject.as_deref().is_some_and(|id| service.has_part(id));
            let role = Role::of(finding.code);
            let is_outage = role == Role::Interruption || finding.severity == Severity::Critical;
            finding.scope == Scope::Resource && is_part && is_outage
        };
        let worst = |cause: &Cause| {
            cause.findings.iter().filter(is_about_it).map(|finding| finding.severity).max()
        };

        let ranked = self.all.iter().filter_map(|(subject, cause)| Some((worst(cause)?, subject)));
        let subject = ranked.max_by_key(|(severity, _)| *severity).map(|(_, subject)| subject);
        subject.cloned().unwrap_or_else(|| Subject::of_resource(&service.name, self.view))
    }

    /// An absent node, and preferably one that has failed.
    fn absence(&self) -> Option<Subject> {
        let nodes = self.all.keys().filter_map(|subject| match subject {
            Subject::Node(name) => Some((subject, self.view.nodes.get(name))),
            _ => None,
        });
        let first = nodes.min_by_key(|(_, node)| !node.is_some_and(|node| node.has_failed));
        first.map(|(subject, _)| subject.clone())
    }

    fn failed_disk(&self) -> Option<Subject> {
        self.first_with(&[Code::DiskFailed])
    }

    /// What keeps every service from failing over.
    fn hindrance(&self) -> Option<Subject> {
        self.first_with(&[
            Code::DiskFailed,
            Code::NoFenceDevice,
            Code::NodeNotFenceable,
            Code::FenceDeviceStopped,
            Code::Watchdog,
            Code::QuorumDevice,
        ])
    }

    fn first_with(&self, codes: &[Code]) -> Option<Subject> {
        let has_code = |cause: &Cause| cause.findings.iter().any(|own| codes.contains(&own.code));
        self.all.iter().find(|(_, cause)| has_code(cause)).map(|(subject, _)| subject.clone())
    }
}

fn has_fault(cause: &Cause) -> bool {
    cause.with_role(Role::Fault).next().is_some()
}
