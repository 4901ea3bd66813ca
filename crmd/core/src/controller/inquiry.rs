//! Questions of a client that members answer from their own machines: what a configuration file
//! says there, and reading cluster.conf again. What is to be done there goes the same way: writing a
//! configuration file, and running a command.
//!
//! The question is an ordered message; each member that is named looks at its own machine (outside
//! of the controller) and answers with a message of its own. Who has left, or says nothing in
//! time, is named in the reply: an answer of some is worth more than none.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_api::proto::{self, FileCopy, NodeReload};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{
    CommandWanted, FileGiven, FileWanted, Finding, Inquiry, ReloadWanted, inquiry,
};
use crm_messaging::tasks::{self, Task};

use super::clients::Waiting;
use super::{Controller, Effect, Refusal, Reply, RequestId};
use crate::files;

/// How long members are waited for.
const PATIENCE: Duration = Duration::from_secs(15);
/// Questions of this node's clients under way: each answer may carry a whole file.
const MAX_OPEN: usize = 4;

/// Members ask each other what their fencing devices say as they ask for a file, by this name, which no file can
/// have. So daemons of every version have an answer.
pub const FENCE_TEST: &str = "fencing devices";
/// How long members may take to answer that.
const FENCE_TEST_PATIENCE: Duration = Duration::from_secs(25);
/// The longest time for a command.
const LONGEST_COMMAND: Duration = Duration::from_secs(3600);

/// How long a command may take.
pub fn command_limit(wanted: &CommandWanted) -> Duration {
    Duration::from_millis(wanted.timeout_ms).min(LONGEST_COMMAND)
}

/// A question that is not answered by everybody yet.
#[derive(Debug)]
pub(super) struct Open {
    id: RequestId,
    about_file: bool,
    missing: BTreeSet<NodeId>,
    found: BTreeMap<NodeId, Finding>,
    until: Duration,
}

impl Controller {
    /// A client wants to see a file of some members.
    pub(super) fn read_file(&mut self, id: RequestId, query: proto::FileQuery) {
        if !query.path.is_empty()
            && query.path != FENCE_TEST
            && let Err(why) = files::may_be_shown(&query.path)
        {
            return self.refuse(id, Refusal::Invalid, why);
        }
        let wanted = FileWanted { path: query.path, digest_only: query.digest_only };
        self.inquire_of(id, &query.nodes, inquiry::What::File(wanted), String::new());
    }

    /// A client wants a file to be written on some members, or on all others.
    pub(super) fn give_file(&mut self, id: RequestId, gift: proto::FileGift, author: String) {
        if let Err(why) = files::may_be_given(&gift.path) {
            return self.refuse(id, Refusal::Invalid, why);
        }
        let proto::FileGift { path, content, mode, mut nodes } = gift;
        if nodes.is_empty() {
            let others = self.settings.nodes.iter().filter(|(n, _)| **n != self.settings.local);
            nodes = others.map(|(_, name)| name.clone()).collect();
        }
        if nodes.is_empty() {
            return self.reply(id, Reply::Files(Vec::new()));
        }
        let given = inquiry::What::Given(FileGiven { path, content, mode });
        self.inquire_of(id, &nodes, given, author);
    }

    /// A client wants a command to be run on some members, or on all.
    pub(super) fn run_command(
        &mut self,
        id: RequestId,
        request: proto::CommandRequest,
        author: String,
    ) {
        let proto::CommandRequest { command, nodes, timeout_ms } = request;
        let wanted = CommandWanted { command, timeout_ms };
        self.inquire_of(id, &nodes, inquiry::What::Command(wanted), author);
    }

    fn inquire_of(&mut self, id: RequestId, names: &[String], what: inquiry::What, author: String) {
        let mut nodes = BTreeSet::new();
        for name in names {
            match self.node_named(name) {
                Some(node) => nodes.insert(node),
                None => {
                    let text = format!("node '{name}' is not known");
                    return self.refuse(id, Refusal::NotFound, text);
                }
            };
        }
        self.inquire(id, nodes, what, author);
    }

    /// A client wants cluster.conf to be read again everywhere.
    pub(super) fn reload(&mut self, id: RequestId, request: proto::ReloadRequest) {
        let wanted = ReloadWanted { sha1: request.sha1 };
        self.inquire(id, BTreeSet::new(), inquiry::What::Reload(wanted), String::new());
    }

    /// Without nodes every one of the node list is asked.
    fn inquire(
        &mut self,
        id: RequestId,
        mut nodes: BTreeSet<NodeId>,
        what: inquiry::What,
        author: String,
    ) {
        if !self.is_in_step() {
            let text = "this node has not joined the cluster yet".into();
            return self.refuse(id, Refusal::NotNow, text);
        }
        let open = self.waiting.values().filter(|w| matches!(w, Waiting::Inquiry(_))).count();
        if open >= MAX_OPEN {
            let text = "too many such requests are in progress: try again".into();
            return self.refuse(id, Refusal::NotNow, text);
        }
        if nodes.is_empty() {
            nodes = self.settings.nodes.keys().copied().collect();
        }
        let asked = nodes.iter().map(|n| n.0).collect();
        let patience = match &what {
            inquiry::What::File(file) if file.path == FENCE_TEST => FENCE_TEST_PATIENCE,
            // The members end it themselves, and then say so.
            inquiry::What::Command(wanted) => command_limit(wanted) + PATIENCE,
            _ => PATIENCE,
        };
        let open = Open {
            id,
            about_file: !matches!(what, inquiry::What::Reload(_)),
            missing: nodes,
            found: BTreeMap::new(),
            until: self.now.mono + patience,
        };
        let request = self.wait(Waiting::Inquiry(open));
        self.send(Body::Inquiry(Inquiry { request, nodes: asked, what: Some(what), author }));
        self.settle_inquiries();
    }

    /// A member's client asks; this node answers if it is meant.
    pub(super) fn on_inquiry(&mut self, from: NodeId, inquiry: Inquiry) {
        self.record_inquiry(from, &inquiry);
        if inquiry.nodes.contains(&self.settings.local.0) {
            self.out.push(Effect::LookUp { to: from, inquiry });
        }
    }

    /// Every member records who asked for a command or a file copy, also if it is not a target itself.
    fn record_inquiry(&mut self, from: NodeId, inquiry: &Inquiry) {
        let action = match &inquiry.what {
            Some(inquiry::What::Command(wanted)) => match tasks::find(&wanted.command) {
                None => format!("run: {}", crate::audit::shell_command(&wanted.command)),
                Some(Task { action: Some(action), .. }) => (*action).to_string(),
                Some(Task { action: None, .. }) => return,
            },
            Some(inquiry::What::Given(given))
                if given.path == crm_messaging::link::rotation::PATH =>
            {
                // The empty request only asks for the status.
                if given.content.is_empty() {
                    return;
                }
                "carry out a step of a key rotation".to_string()
            }
            Some(inquiry::What::Given(given)) => format!("write {}", given.path),
            Some(inquiry::What::File(_) | inquiry::What::Reload(_)) | None => return,
        };
        let origin = self.name_of(from);
        let author = if inquiry.author.is_empty() { "an unknown user" } else { &inquiry.author };
        let targets: Vec<String> = inquiry.nodes.iter().map(|n| self.name_of(NodeId(*n))).collect();
        let text = format!("{author} on {origin} asks {} to {action}", targets.join(", "));
        self.event("remote", &origin, "", text);
    }

    /// This node has looked.
    pub(super) fn on_found(&mut self, finding: Finding) {
        self.send(Body::Finding(finding));
    }

    pub(super) fn on_finding(&mut self, from: NodeId, finding: Finding) {
        if finding.to != self.settings.local.0 {
            return;
        }
        if let Some(Waiting::Inquiry(open)) = self.waiting.get_mut(&finding.request)
            && open.missing.remove(&from)
        {
            open.found.insert(from, finding);
        }
        self.settle_inquiries();
    }

    /// When the patience with somebody ends.
    pub(super) fn inquiries_wake_at(&self) -> Option<Duration> {
        let until = |w: &Waiting| match w {
            Waiting::Inquiry(open) => Some(open.until),
            _ => None,
        };
        self.waiting.values().filter_map(until).min()
    }

    /// Answers the clients whose questions nobody answers any more.
    pub(super) fn settle_inquiries(&mut self) {
        let members = self.view.as_ref().map(|v| v.members.clone()).unwrap_or_default();
        let now = self.now.mono;
        let mut over = Vec::new();
        for (&request, waiting) in &mut self.waiting {
            let Waiting::Inquiry(open) = waiting else { continue };
            let trouble = |node: &NodeId| match members.contains(node) {
                false => Some("it is not in the cluster now"),
                true if now >= open.until => Some("it has not answered in time"),
                true => None,
            };
            let silent: Vec<(NodeId, &str)> =
                open.missing.iter().filter_map(|n| Some((*n, trouble(n)?))).collect();
            for (node, why) in silent {
                open.missing.remove(&node);
                open.found.insert(node, Finding { trouble: why.into(), ..Finding::default() });
            }
            if open.missing.is_empty() {
                over.push(request);
            }
        }
        for request in over {
            if let Some(Waiting::Inquiry(open)) = self.waiting.remove(&request) {
                let reply = self.told(open.about_file, open.found);
                self.reply(open.id, reply);
            }
        }
    }

    fn told(&self, about_file: bool, found: BTreeMap<NodeId, Finding>) -> Reply {
        let named = found.into_iter().map(|(node, finding)| (self.name_of(node), finding));
        if about_file {
            let copy = |(node, f): (String, Finding)| FileCopy {
                node,
                path: f.path,
                content: f.content,
                sha1: f.sha1,
                trouble: f.trouble,
            };
            Reply::Files(named.map(copy).collect())
        } else {
            let reload = |(node, f): (String, Finding)| NodeReload {
                node,
                taken: f.taken,
                later: f.later,
                trouble: f.trouble,
            };
            Reply::Reloaded(named.map(reload).collect())
        }
    }
}
