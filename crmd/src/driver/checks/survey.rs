//! Derives from the CIB what this node has to ask, and reads the carriers of the cluster's addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use crm_core::agents::{Facts, Manages};
use crm_core::checks::{self, Answer, Check, Requests, Start};
use crm_core::cib::Element;
use crm_core::model::status;
use crm_core::rules::Moment;
use crm_core::scalar::condition::{Condition, NO_CARRIER, Severity};
use crm_core::scheduler::model::{Cluster, NodeIx, RscIx, View as _};
use crm_core::scheduler::{self, Input};
use resource_agents::interface::{self, Carrier};

use crate::driver::conditions::Found;

/// In which capacity a node asks a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    /// It runs the service.
    Host { start: Option<Start> },
    /// This other node runs the service, and gets answers.
    Client { host: String },
}

/// A check that this node has to make.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Duty {
    pub subject: String,
    /// The ID of the top-level resource.
    pub service: String,
    pub requests: Requests,
    pub timeout: Duration,
    pub role: Role,
    /// See [`Check::misleading_addresses`].
    pub misleading: BTreeSet<IpAddr>,
}

/// The address of a resource.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Address {
    resource: String,
    ip: IpAddr,
    nic: Option<String>,
    is_active_here: bool,
}

/// For each address, why no client can reach it on this node, if that is so.
#[derive(Clone, Default)]
pub struct Carriers(BTreeMap<Address, Option<String>>);

pub struct Survey {
    pub duties: Vec<Duty>,
    pub carriers: Carriers,
    /// This node has to publish answers, or has published some.
    pub has_answers: bool,
    /// When it was taken, in seconds of the epoch.
    pub time_s: i64,
}

impl Survey {
    /// One that withdraws all answers.
    pub fn without_duties(now: Moment) -> Survey {
        Survey {
            duties: Vec::new(),
            carriers: Carriers::default(),
            has_answers: true,
            time_s: now.epoch,
        }
    }

    /// `known` are the carriers that have not changed since they were read.
    pub fn take(cib: &Element, node: &str, now: Moment, known: &Carriers) -> Survey {
        let mut published =
            status::node_named(cib, node).into_iter().flat_map(|state| state.attributes());
        let has_answers = published.any(|(name, _)| Answer::subject_of(name).is_some());
        let mut survey = Survey { has_answers, ..Survey::without_duties(now) };
        if !checks::are_configured(cib) && !has_addresses(cib) {
            return survey;
        }

        let cluster = scheduler::status(&Input::new(&status::published(cib), now));
        let Some(node) = cluster.node_named(node) else { return survey };

        for check in checks::all(cib, &cluster) {
            survey.duties.extend(duty(&cluster, node, check));
        }
        survey.has_answers |= !survey.duties.is_empty();

        for leaf in cluster.top.iter().flat_map(|&top| cluster.leaves(top)) {
            let Some(address) = address(&cluster, node, leaf) else { continue };
            let fault = known.0.get(&address).cloned().unwrap_or_else(|| carrier_fault(&address));
            survey.carriers.0.insert(address, fault);
        }
        survey
    }
}

fn duty(cluster: &Cluster, node: NodeIx, check: Check) -> Option<Duty> {
    let subject = check.subject.clone();
    let service = cluster[check.service(cluster)].xml_id.to_string();
    let timeout = check.timeout;
    let misleading = check.misleading_addresses(cluster);

    if check.is_due_on(cluster, node) {
        let role = Role::Host { start: check.start_on(cluster, node) };
        return Some(Duty {
            subject,
            service,
            requests: check.requests,
            timeout,
            role,
            misleading,
        });
    }

    // A command may work only beside the service.
    let requests = Requests { url: Some(check.requests.url.clone()?), command: None };
    let host =
        check.hosts(cluster).find(|&host| check.answer_on(cluster, host) == Some(Answer::Good))?;
    let role = Role::Client { host: cluster[host].name.to_string() };
    let duty = Duty { subject, service, requests, timeout, role, misleading };
    (!cluster[node].maintenance).then_some(duty)
}

/// Whether a primitive or a template has an agent for an address.
fn has_addresses(cib: &Element) -> bool {
    let resources = cib.at(&["configuration", "resources"]).into_iter();
    let mut elements = resources.flat_map(Element::descendants);
    elements.any(|element| Facts::of_element(element).manages == Manages::Address)
}

/// None for other resources, during maintenance, and unless the address is literal and in the host's network namespace.
fn address(cluster: &Cluster, node: NodeIx, leaf: RscIx) -> Option<Address> {
    let resource = &cluster[leaf];
    let is_held = resource.maintenance || cluster[node].maintenance;
    if is_held || resource.orphan || Facts::of(&resource.agent).manages != Manages::Address {
        return None;
    }

    let params = cluster.params(leaf, Some(node));
    let param = |name| params.get(name).filter(|value| !value.is_empty());
    if param("network_namespace").is_some() {
        return None;
    }

    Some(Address {
        resource: resource.xml_id.to_string(),
        ip: param("ip")?.parse().ok()?,
        nic: param("nic").map(String::from),
        is_active_here: resource.active_on.contains(&node),
    })
}

/// An interface that is missing or disabled on a standby may be set up when the service starts, and is left to the
/// readiness checks. So is an error.
fn carrier_fault(address: &Address) -> Option<String> {
    match interface::carrier(address.ip, address.nic.as_deref()).ok()? {
        Carrier::Lost(name) => Some(format!("the interface {name} has no carrier")),
        Carrier::SetDown(name) => Some(format!("the interface {name} is down")),
        Carrier::Present | Carrier::Disabled | Carrier::NoInterface => None,
    }
}

impl Carriers {
    /// Whether more addresses lack a carrier than in `later`.
    pub fn lacks_more_than(&self, later: &Carriers) -> bool {
        self.0.values().flatten().count() > later.0.values().flatten().count()
    }

    /// One for each resource whose address has no carrier. On a standby, it only keeps the service from moving here.
    pub fn conditions(&self) -> Vec<Found> {
        let mut by_resource = BTreeMap::new();
        for (address, fault) in &self.0 {
            let Some(fault) = fault else { continue };
            let severity =
                if address.is_active_here { Severity::Critical } else { Severity::Notice };
            let advice = "check the cable and the switch, or the virtual machine's network adapter; 'ip link' on that node shows the state";

            // The active instance of a clone sorts last.
            let condition = Condition::new(severity, NO_CARRIER, fault, advice);
            by_resource.insert(address.resource.clone(), condition);
        }
        by_resource.into_iter().map(Found::from).collect()
    }
}
