//! What has to be seen before an alarm ends. A finding also disappears when nothing looks for it any more.

use crm_client::problems::{Code, Problem, Scope};
use crm_client::service::{Service, Serving};
use crm_core::model::status::history::base;
use serde::{Deserialize, Serialize};

use super::causes::{Cause, Subject};
use super::view::View;

/// One observation that shows the absence of a finding to be its repair.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Proof {
    /// The node is online.
    Member(String),
    /// This partition has quorum.
    Quorum,
    /// The node checks whether it could start the resource.
    Checked { resource: String, node: String },
    /// An instance of the cloned primitive is monitored on the node.
    Instance { resource: String, node: String },
    /// The members have been asked about their units and agents.
    Surveyed,
    /// The service is up.
    Serves(String),
    /// The service is protected.
    Protected(String),
    /// No failure endangers the service, other than one that has an alarm of its own.
    Recovered(String),
}

/// What the proofs show. The greatest verdict decides.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    Right,
    /// It no longer exists or is no longer wanted, for this reason.
    Obsolete(String),
    /// Nothing observes it, for this reason.
    Unobserved(String),
    NotYet,
}

/// The proofs that the current findings of a subject will need.
pub fn needed(subject: &Subject, cause: &Cause, view: &View) -> Vec<Proof> {
    let mut proofs: Vec<Proof> = cause.down.iter().cloned().map(Proof::Serves).collect();

    let exposed = cause.exposed.iter().cloned();

    // A node that is back has recovered, even if it stays in standby. Its other findings then get alarms of their own.
    if let Subject::Node(node) = subject {
        proofs.push(Proof::Member(node.clone()));
        proofs.extend((!view.is_quorate).then_some(Proof::Quorum));
        proofs.extend(exposed.map(Proof::Recovered));
    } else {
        proofs.extend(exposed.map(Proof::Protected));
        proofs.extend(cause.findings.iter().flat_map(|finding| of_finding(finding, view)));
    }
    proofs
}

fn of_finding(finding: &Problem, view: &View) -> Vec<Proof> {
    let Some(name) = finding.subject.as_deref() else { return Vec::new() };
    let resource = || base(name).to_string();
    let serves = || view.service_with(name).map(|service| Proof::Serves(service.name.clone()));

    let online = view.nodes.iter().filter(|(_, node)| node.is_online);
    let members = online.map(|(name, _)| Proof::Member(name.clone()));

    if finding.code == Code::NodeNotFenceable {
        // The other nodes run its devices, so only they can see a repair.
        return members.chain([Proof::Member(name.into())]).collect();
    }
    if finding.scope == Scope::Node {
        return vec![Proof::Member(name.into())];
    }
    if matches!(finding.code, Code::NodeNotReady | Code::ProbeFailed | Code::CertificateExpiring)
        && let Some(node) = finding.nodes.first().cloned()
    {
        return vec![Proof::Checked { resource: resource(), node }];
    }
    if finding.code.needs_survey() {
        return members.chain([Proof::Surveyed]).collect();
    }

    // Either end of a replication may report the fault of the other.
    let instances = view.instances.get(base(name)).filter(|_| finding.condition.is_some());
    if let Some(nodes) = instances {
        let instance = |node: &String| Proof::Instance { resource: resource(), node: node.clone() };
        return nodes.iter().map(instance).collect();
    }

    let needs_service = finding.condition.is_some()
        || matches!(finding.code, Code::ResourceMultipleActive | Code::ResourceLeftStopped);
    serves().filter(|_| needs_service).into_iter().collect()
}

impl Proof {
    /// `told_exposed` are the services whose lost protection an open alarm reports.
    pub fn verdict(&self, view: &View, told_exposed: &[String]) -> Verdict {
        match self {
            Proof::Member(node) => member(node, view),
            Proof::Checked { resource, node } => checked(resource, node, view),
            Proof::Instance { resource, node } => instance(resource, node, view),
            Proof::Quorum if view.is_quorate => Verdict::Right,
            Proof::Surveyed if view.is_surveyed => Verdict::Right,
            Proof::Quorum | Proof::Surveyed => Verdict::NotYet,
            Proof::Serves(name) => wanted(name, view).map_or_else(|other| other, serves),
            Proof::Protected(name) => {
                wanted(name, view).map_or_else(|other| other, |service| protected(service, view))
            }
            Proof::Recovered(name) => {
                let risk = view.service(name).and_then(|service| service.risk.as_ref());
                let is_untold =
                    risk.is_some_and(|risk| !risk.chosen) && !told_exposed.contains(name);
                if is_untold { Verdict::NotYet } else { Verdict::Right }
            }
        }
    }
}

fn member(name: &str, view: &View) -> Verdict {
    match view.nodes.get(name) {
        None => Verdict::Obsolete(format!("{name} is no longer in the cluster")),
        Some(node) if node.is_online => Verdict::Right,
        Some(_) => Verdict::Unobserved(format!("{name} is offline")),
    }
}

/// Why a node cannot show the state of a resource, if so.
fn unavailable(resource: &str, node: &str, view: &View) -> Option<Verdict> {
    let Some(service) = view.service_with(resource) else {
        return Some(Verdict::Obsolete(format!("{resource} is no longer in the configuration")));
    };

    match member(node, view) {
        Verdict::Right if !service.wanted => {
            Some(Verdict::Unobserved(format!("{} is {}", service.name, service.summary())))
        }
        Verdict::Right => hold(node, view),
        other => Some(other),
    }
}

fn hold(name: &str, view: &View) -> Option<Verdict> {
    let is_held = view.nodes.get(name).is_some_and(|node| node.is_held);
    is_held.then(|| Verdict::Unobserved(format!("{name} is in standby or maintenance")))
}

fn checked(resource: &str, node: &str, view: &View) -> Verdict {
    let is_checked = view.nodes.get(node).is_some_and(|node| node.is_checked);

    unavailable(resource, node, view).unwrap_or_else(|| match is_checked {
        true => Verdict::Right,
        false => Verdict::Unobserved(format!("the checks of {node} have no current result")),
    })
}

fn instance(resource: &str, node: &str, view: &View) -> Verdict {
    if view.instances.get(resource).is_some_and(|nodes| nodes.contains(node)) {
        return Verdict::Right;
    }

    unavailable(resource, node, view)
        .unwrap_or_else(|| Verdict::Unobserved(format!("{resource} is not monitored on {node}")))
}

fn wanted<'a>(name: &str, view: &'a View) -> Result<&'a Service, Verdict> {
    match view.service(name) {
        None => Err(Verdict::Obsolete(match view.service_with(name) {
            Some(group) => format!("{name} is now a part of {}", group.name),
            None => format!("{name} is no longer in the configuration"),
        })),
        Some(service) if service.wanted => Ok(service),
        Some(service) => Err(Verdict::Obsolete(format!("{name} is {}", service.summary()))),
    }
}

fn serves(service: &Service) -> Verdict {
    match service.serving {
        _ if service.is_running() => Verdict::Right,
        Serving::Down => Verdict::NotYet,
        _ => Verdict::Unobserved(service.reason.clone().unwrap_or_default()),
    }
}

fn protected(service: &Service, view: &View) -> Verdict {
    if !service.is_running() {
        return serves(service);
    }

    let evidence = &service.evidence;
    match &service.risk {
        None if service.protected == Some(true) || evidence.is_doubt_permanent => Verdict::Right,
        None => evidence.doubt.clone().map_or(Verdict::NotYet, Verdict::Unobserved),
        Some(risk) if risk.chosen => {
            let hold = view.nodes.keys().find_map(|node| hold(node, view));
            let choice = format!("the configuration leaves {} unprotected", service.name);
            hold.unwrap_or(Verdict::Obsolete(choice))
        }
        Some(_) => Verdict::NotYet,
    }
}
