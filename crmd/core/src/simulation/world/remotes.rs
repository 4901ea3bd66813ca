//! Remote and guest hosts, and the members' links to them.
//!
//! A host behaves like `pacemaker-remoted`: it obeys every client, runs the operations of one resource in sequence,
//! and leaves its services running when its daemon ends. R1 and R2 are checked against what the hosts really run.

mod hosts;
mod links;

use crm_core::model::properties::Properties;
use crm_core::model::status::remote_state::{self, RemoteState};

use super::*;
pub use hosts::Host;
use links::Link;

/// The step in which hosts and links advance.
pub const SLICE: Ms = 25;

/// Everything outside the ring.
#[derive(Default)]
pub struct Remotes {
    pub hosts: BTreeMap<String, Host>,
    /// By member and node.
    links: BTreeMap<(NodeId, String), Link>,
    /// Links that a member has closed before the host has read all orders.
    closed: Vec<(NodeId, Link)>,
    /// Events that a member's main loop has not taken yet.
    inbox: BTreeMap<NodeId, VecDeque<Input>>,
    /// Hosts that a member has told to disarm their watchdogs, until one hears that they are armed again.
    maybe_disarmed: BTreeSet<String>,
    /// Operations that hosts have run, other than recurring ones.
    pub operations: u64,
    /// How often a host has been fenced.
    pub fencings: u64,
    /// There is no fencing, so nothing confirms the crash of a host.
    pub is_unfenced: bool,
}

impl World {
    fn trace_host(&self, name: &str, what: std::fmt::Arguments<'_>) {
        if self.log {
            println!("{:>7} {name} ({what})", self.now);
        }
    }

    /// Adds a host that is running. A guest runs while the resource `container` does.
    pub fn add_host(&mut self, name: &str, container: Option<&str>) {
        self.remotes.hosts.insert(name.into(), Host::new(container));
    }

    /// Changes a host, for a fault or its repair.
    pub fn on_host(&mut self, name: &str, what: &str, change: impl FnOnce(&mut Host, Ms)) {
        self.trace_host(name, format_args!("{what}"));
        change(self.remotes.hosts.get_mut(name).expect("the host exists"), self.now);
    }

    pub(super) fn run_remotes(&mut self) {
        if !self.remotes.hosts.is_empty() {
            self.follow_guests();
            self.run_hosts();
            self.run_links();
        }
    }

    /// Powers guests on and off with their resources.
    pub(super) fn follow_guests(&mut self) {
        for host in self.remotes.hosts.values_mut() {
            let Some(container) = &host.container else { continue };
            let place = self.active.iter().find(|(_, id)| id == container).map(|(node, _)| *node);
            if std::mem::replace(&mut host.place, place) != place {
                host.power_off();
                host.boots_at = place.map(|_| self.now + 200);
            }
        }
    }

    /// A resource has migrated. Its guest, if it has one, keeps running.
    pub(super) fn move_guest(&mut self, resource: &str, target: NodeId) {
        let hosts = self.remotes.hosts.values_mut();
        for host in hosts.filter(|host| host.container.as_deref() == Some(resource)) {
            host.place = Some(target);
        }
    }

    /// A host has received an operation from a member.
    fn begin_on_host(&mut self, member: NodeId, name: &str, op: &Operation) {
        match op.action.as_str() {
            "start" | "promote" => {
                self.check_host_activation(name, op);
                self.quorum_policy.note_activation(name, &op.action, &op.resource);
            }
            "stop" | "demote" => self.note_deactivation(member, name, &op.action, &op.resource),
            _ => {}
        }
    }

    /// R1 and R2: a start or a promotion on a host begins or ends.
    fn check_host_activation(&self, name: &str, op: &Operation) {
        let resource = &op.resource;
        if op.action == "promote" {
            self.check_exclusive(name, resource, true);
        } else if !op.params.contains_key("CRM_meta_clone") {
            self.check_exclusive(name, resource, false);
            let members = self.runs_where(resource);
            assert!(members.is_empty(), "R1: {resource} starts on {name} and runs on {members:?}");
        }
    }

    /// An agent on a member has finished.
    pub(super) fn check_against_hosts(&mut self, node: NodeId, op: &Operation) {
        self.follow_guests();
        if op.action == "start" && !op.params.contains_key("CRM_meta_clone") {
            self.check_exclusive(&World::name(node), &op.resource, false);
        }
    }

    /// R1 and R2: `resource` has been started or promoted on the node `on`.
    pub(super) fn check_exclusive(&self, on: &str, resource: &str, is_promotion: bool) {
        let verb = if is_promotion { "is promoted" } else { "starts" };
        let conflicts = |services: &BTreeMap<String, bool>| {
            services.get(resource).is_some_and(|is_promoted| *is_promoted || !is_promotion)
        };
        for (name, host) in self.remotes.hosts.iter().filter(|(name, _)| *name != on) {
            assert!(!conflicts(&host.services), "R1: {resource} {verb} on {on} and runs on {name}");
            assert!(
                self.remotes.is_unfenced || !conflicts(&host.unconfirmed),
                "R2: {resource} {verb} on {on} before {name} is fenced or probed"
            );
        }
    }

    /// Runs a fence device against a host. False if the target is a member.
    pub(super) fn fence_host(&mut self, node: NodeId, task: &FenceTask) -> bool {
        let Some(host) = self.remotes.hosts.get(&task.target) else { return false };
        assert!(host.container.is_none(), "a device is asked to fence the guest {}", task.target);
        if !task.ends_reboot {
            self.check_may_fence_host(node, task);
        }
        let mut verdict = FenceVerdict::Failed("the device is broken".into());
        if self.lies {
            verdict = DONE;
        } else if self.fencing_works {
            if let Some(model) = self.bmc() {
                self.start_fence_agent(node, task.clone(), model);
                return true;
            }
            if task.action != "on" {
                self.switch_host_off(&task.target);
            }
            if task.action != "off" {
                self.switch_host_on(&task.target);
            }
            verdict = DONE;
        }
        self.feed(node, Input::FenceDone { job: task.job, device: task.device.clone(), verdict });
        true
    }

    pub(super) fn switch_host_off(&mut self, name: &str) {
        self.on_host(name, "it is fenced", |host, _| {
            host.power_off();
            host.unconfirmed.clear();
        });
        self.fencings += 1;
        self.remotes.fencings += 1;
        self.seen.note("remote: host fenced");
    }

    pub(super) fn switch_host_on(&mut self, name: &str) {
        let boot_time = 1_000 + self.draw("host boots", 8_000);
        self.on_host(name, "it boots", |host, now| host.boots_at = Some(now + boot_time));
    }

    /// A host that must be fenced, and has not confirmed its watchdog since a maintenance disarmed it.
    pub(super) fn unfenceable_host(&self) -> Option<String> {
        let coordinator =
            self.nodes.values().find(|n| n.quorate && n.inspect().is_coordinating())?;
        let cib = coordinator.controller.replica().cib();
        Properties::in_force(cib).watchdog_timeout()?;
        let is_stuck = |state: &RemoteState<'_>| {
            self.remotes.maybe_disarmed.contains(state.name())
                && state.holder().is_none()
                && state.node().fence_error().is_some()
        };
        remote_state::all(cib).find(is_stuck).map(|state| state.name().to_string())
    }

    /// An administrator powers a host off, confirms that, and powers it on again.
    pub(super) fn reboot_and_confirm_host(&mut self, name: &str) {
        self.switch_host_off(name);
        let request =
            proto::FenceRequest { node: name.into(), confirm: true, ..Default::default() };
        self.confirmations += 1;
        self.request(self.coordinator_id(), Request::Fence(request));
        self.run_for(500);
        self.switch_host_on(name);
    }

    /// R4: a member that has long been without quorum fences no host, which the majority may be using.
    fn check_may_fence_host(&self, node: NodeId, task: &FenceTask) {
        let is_long = |since| self.now > since + 1_000;
        let is_minority = self.nodes[&node].inquorate_since.is_some_and(is_long);
        // It keeps its links only while no other partition can exist.
        let is_holder = self.remotes.holders(&task.target).contains(&node);
        assert!(!is_minority || is_holder, "R4: {node} fences {} without quorum", task.target);
    }

    /// The members and hosts on which a resource runs.
    pub fn places(&self, resource: &str) -> Vec<String> {
        let hosts =
            self.remotes.hosts.iter().filter(|(_, host)| host.services.contains_key(resource));
        let members = self.runs_where(resource).into_iter().map(World::name);
        members.chain(hosts.map(|(name, _)| name.clone())).collect()
    }
}
