//! What clients ask of the pretended world, and what is seen of it.

use crm_api::proto;
use crm_core::cib::{Element, Patch, parse};
use crm_core::model::status;
use crm_core::scheduler::model::Release;
use crm_messaging::group::NodeId;

use super::{Ms, World};
use crate::controller::hooks::inspect;
use crate::controller::replica::Replica;
use crate::controller::{Controller, Input, Reply, Request, RequestId};

impl World {
    /// A client of `node` sends a request. Returns its number.
    pub fn request(&mut self, node: NodeId, request: Request) -> u64 {
        self.number += 1;
        let id = self.number + 1_000_000;
        self.feed(node, Input::Client { id: RequestId(id), request });
        id
    }

    /// A client of `node` wants `target` fenced or unfenced.
    pub fn request_fencing(&mut self, node: NodeId, target: NodeId, action: &str) -> u64 {
        let request = proto::FenceRequest {
            node: World::name(target),
            action: action.into(),
            ..Default::default()
        };
        let id = self.request(node, Request::Fence(request));
        if action != "on" {
            self.safety.fence_requests.insert(id, (target, self.now));
        }
        id
    }

    /// A client of `node` tests the fencing of `target`. It judges the answer by the target's next boot.
    pub fn request_fencing_test(&mut self, node: NodeId, target: NodeId) -> u64 {
        let request =
            proto::FenceRequest { node: World::name(target), is_test: true, ..Default::default() };
        self.request(node, Request::Fence(request))
    }

    /// A client of `node` grants or revokes a ticket.
    pub fn set_ticket(&mut self, node: NodeId, ticket: &str, granted: bool) -> u64 {
        let set = [("granted".to_string(), granted.to_string())].into();
        let update = proto::TicketUpdate { ticket: ticket.into(), set, ..Default::default() };
        self.request(node, Request::UpdateTicket(update))
    }

    /// The machines that are off, unless confirming that on `node` would give up commits, or create a second node that
    /// believes it was the last.
    pub fn confirmable(&self, node: NodeId) -> Vec<NodeId> {
        let own = self.nodes[&node].controller.replica();
        let place = |copy: &Replica| (copy.mark().era, copy.version().configuration());
        let is_off = |other: &NodeId| !self.has_power(*other) && !self.is_resetting(*other);
        let has_no_more = |other: &NodeId| {
            self.stored(*other).is_some_and(|copy| !copy.mark().alone && place(&copy) <= place(own))
        };
        let off: Vec<NodeId> = self.listed().into_iter().filter(is_off).collect();
        if off.iter().all(has_no_more) { off } else { Vec::new() }
    }

    /// An operator confirms that, and waits for the answer before powering anything on.
    pub fn confirm_truthfully(&mut self, node: NodeId) {
        self.confirmable(node).into_iter().for_each(|target| self.confirm_at(node, target));
        self.run_for(300);
    }

    fn confirm_at(&mut self, node: NodeId, target: NodeId) {
        self.confirmations += 1;
        self.safety.forget_failed_stops(|on, _| on == target);
        let request =
            proto::FenceRequest { node: World::name(target), confirm: true, ..Default::default() };
        self.request(node, Request::Fence(request));
    }

    pub fn is_quorate(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|n| n.quorate)
    }

    /// Commits these fencing levels.
    pub fn set_levels(&mut self, levels: &str) {
        let mut cib = self.nodes.values().next().unwrap().controller.replica().cib().clone();
        let configuration = cib.child_mut("configuration").unwrap();
        let text = format!("<fencing-topology>{levels}</fencing-topology>");
        *configuration.child_or_insert("fencing-topology") = parse(&text).unwrap();
        let configuration = configuration.to_string();
        self.commit(configuration);
    }

    pub fn configure(&mut self, resources: &str, fencing: bool) {
        let node = *self.nodes.keys().next().unwrap();
        let mut cib = self.nodes[&node].controller.replica().cib().clone();
        let configuration = cib.child_mut("configuration").unwrap();
        let text = format!("<resources>{resources}</resources>");
        *configuration.child_or_insert("resources") = parse(&text).unwrap();
        let set = configuration
            .child_or_insert("crm_config")
            .find_child_mut(|c| c.name() == "cluster_property_set")
            .expect("the coordinator has introduced the cluster");
        set.retain(|pair| pair.id() != Some("stonith"));
        set.push(
            Element::new("nvpair")
                .with("id", "stonith")
                .with("name", "stonith-enabled")
                .with("value", fencing.to_string()),
        );
        let configuration = configuration.to_string();
        self.commit(configuration);
    }

    /// Whether the cluster takes these attributes of the whole document.
    pub fn describe_document(&mut self, attributes: &[(&str, &str)]) -> bool {
        let first = &self.nodes.values().next().unwrap().controller;
        let (old, version) = (first.replica().cib(), first.replica().version());
        let mut new = old.clone();
        attributes.iter().for_each(|(name, value)| new.set_attr(name, *value));
        let patch = Patch::between(old, &new).to_xml(version, version);
        self.ask_to_commit(proto::commit_request::Change::Patch(patch));
        matches!(self.replies[..], [Reply::Committed(_)])
    }

    /// The rules by which each node would plan.
    pub fn releases(&self) -> Vec<Release> {
        self.nodes.values().map(|n| Release::of(n.controller.replica().cib())).collect()
    }

    pub fn commit(&mut self, configuration: String) {
        self.ask_to_commit(proto::commit_request::Change::Configuration(configuration));
        // Clients of before may get their answers now.
        let is_made = |reply: &Reply| matches!(reply, Reply::Committed(_));
        assert!(self.replies.iter().any(is_made), "{:?}", self.replies);
    }

    fn ask_to_commit(&mut self, change: proto::commit_request::Change) {
        let node = *self.nodes.keys().next().unwrap();
        let request = proto::CommitRequest {
            change: Some(change),
            author: "root".into(),
            command: "test".into(),
            ..proto::CommitRequest::default()
        };
        self.replies.clear();
        let request = Request::Commit(Box::new(request));
        self.feed(node, Input::Client { id: RequestId(1), request });
        self.run_for(100);
    }

    /// A client of `node` changes the configuration that this node has now; whether it may is another matter.
    pub fn change(&mut self, node: NodeId, edit: impl FnOnce(&mut Element)) -> u64 {
        let replica = self.nodes[&node].controller.replica();
        let crm_core::cib::Version { admin_epoch, epoch, .. } = replica.version();
        let base = Some(proto::Version { admin_epoch, epoch, num_updates: 0 });
        let mut configuration = replica.cib().child("configuration").unwrap().clone();
        edit(&mut configuration);
        let request = proto::CommitRequest {
            base,
            change: Some(proto::commit_request::Change::Configuration(configuration.to_string())),
            author: "root".into(),
            command: "change".into(),
            ..proto::CommitRequest::default()
        };
        self.request(node, Request::Commit(Box::new(request)))
    }

    /// A client of `node` changes the configuration that this node has now, and no other.
    pub fn commit_at(&mut self, node: NodeId, name: &str) -> u64 {
        let replica = self.nodes[&node].controller.replica();
        let version = replica.version();
        let mut configuration = replica.cib().child("configuration").unwrap().clone();
        let set = configuration.child_mut("crm_config").unwrap().children_mut().next().unwrap();
        set.push(Element::new("nvpair").with("id", name).with("name", name).with("value", "1"));
        let request = proto::CommitRequest {
            base: Some(proto::Version {
                admin_epoch: version.admin_epoch,
                epoch: version.epoch,
                num_updates: 0,
            }),
            change: Some(proto::commit_request::Change::Configuration(configuration.to_string())),
            author: "root".into(),
            ..proto::CommitRequest::default()
        };
        self.number += 1;
        let id = self.number + 1_000_000;
        self.feed(
            node,
            Input::Client { id: RequestId(id), request: Request::Commit(Box::new(request)) },
        );
        id
    }

    /// A client of the first other node wants `target` fenced.
    pub fn ask_fencing(&mut self, target: NodeId) {
        self.ask_fencing_after(0, target);
    }

    /// The same after so many seconds; -1: at once, whatever the devices say.
    pub fn ask_fencing_after(&mut self, delay_s: i32, target: NodeId) {
        let request = proto::FenceRequest {
            node: World::name(target),
            action: "off".into(),
            delay_s,
            ..proto::FenceRequest::default()
        };
        let node = *self.nodes.keys().find(|n| **n != target).unwrap();
        self.feed(node, Input::Client { id: RequestId(2), request: Request::Fence(request) });
    }

    /// A client of the first other node says that `target` is off.
    pub fn confirm_off(&mut self, target: NodeId) {
        let node = *self.nodes.keys().find(|n| **n != target).unwrap();
        self.confirm_at(node, target);
    }

    /// A client of a node has history forgotten; an empty `resource` means every one.
    pub fn clean_up(&mut self, node: NodeId, resource: &str, failed_only: bool) {
        self.safety.forget_failed_stops(|_, id| resource.is_empty() || id == resource);
        let request = proto::CleanupRequest {
            resource: resource.into(),
            failed_only,
            ..proto::CleanupRequest::default()
        };
        self.number += 1;
        let id = RequestId(self.number);
        self.feed(node, Input::Client { id, request: Request::Cleanup(request) });
    }

    /// What a client of `asked` is told of a file of all nodes, within so much time: what each node
    /// has, or its trouble.
    pub fn read_file(&mut self, asked: NodeId, ms: Ms) -> Vec<(String, String)> {
        let query = proto::FileQuery { path: "/etc/hosts".into(), ..Default::default() };
        self.replies.clear();
        self.feed(asked, Input::Client { id: RequestId(3), request: Request::ReadFile(query) });
        self.run_for(ms);
        let said = |copy: &proto::FileCopy| match copy.trouble.as_str() {
            "" => String::from_utf8(copy.content.to_vec()).unwrap(),
            trouble => trouble.to_string(),
        };
        let files = self.replies.iter().find_map(|r| match r {
            Reply::Files(copies) => Some(copies),
            _ => None,
        });
        files.into_iter().flatten().map(|c| (c.node.clone(), said(c))).collect()
    }

    /// A client of `node` has all members read cluster.conf again.
    pub fn reload(&mut self, node: NodeId) {
        let request = Request::Reload(proto::ReloadRequest::default());
        self.feed(node, Input::Client { id: RequestId(5), request });
    }

    pub fn running(&self, resource: &str) -> usize {
        self.active.iter().filter(|(_, r)| r == resource).count()
    }

    pub fn all_run_once(&self, resources: &[&str]) {
        for r in resources {
            assert_eq!(self.running(r), 1, "{r} in {:?}", self.active);
        }
    }

    /// The value of a parameter of a resource where it runs.
    pub fn works_with(&self, resource: &str, name: &str) -> Option<&str> {
        let place = (self.location(resource), resource.to_string());
        self.works_with.get(&place)?.get(name).map(String::as_str)
    }

    pub fn location(&self, resource: &str) -> NodeId {
        self.active.iter().find(|(_, r)| r == resource).expect("it runs").0
    }

    pub fn starts(&self, resource: &str) -> u64 {
        self.starts.get(resource).copied().unwrap_or(0)
    }

    pub fn break_resource(&mut self, resource: &str) {
        self.active.retain(|(_, r)| r != resource);
    }

    pub fn coordinator(&self) -> &Controller {
        let quorate =
            |c: &&Controller| c.coordinator() == Some(inspect(c).node()) && inspect(c).has_quorum();
        // Who is stuck may think that it is one.
        let nodes = self.nodes.iter().filter(|(node, _)| !self.stuck.contains(node));
        nodes.map(|(_, n)| &n.controller).find(quorate).expect("there is a coordinator")
    }

    pub fn coordinator_id(&self) -> NodeId {
        inspect(self.coordinator()).node()
    }

    pub fn troubles_of(&self, node: NodeId) -> Vec<String> {
        self.nodes[&node].controller.state_reply().troubles
    }

    pub fn troubles(&self) -> Vec<String> {
        self.coordinator().state_reply().troubles
    }

    pub fn attribute(&self, node: NodeId, name: &str) -> Option<String> {
        status::transient(self.coordinator().replica().cib(), node, name).map(str::to_string)
    }

    pub fn configuration(&self) -> String {
        let cib = self.coordinator().replica().cib();
        cib.at(&["configuration", "resources"]).unwrap().to_string()
    }
}
