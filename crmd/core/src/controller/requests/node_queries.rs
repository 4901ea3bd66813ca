//! Requests that members answer from their own machines: a [`Topic`], reading or writing a configuration file, running a
//! command, and reloading cluster.conf.
//!
//! The query is an ordered message (`Inquiry`). Each addressed member handles it outside the controller, and replies
//! with a message of its own (`Finding`). The client gets the replies that arrive, and the names of the members that
//! have left or did not reply in time. Only a few queries are open at once; further ones wait for their turn.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crm_api::proto::{self, FileCopy, NodeReload};
use crm_api::topic::Topic;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{
    CommandWanted, FileGiven, FileWanted, Finding, Inquiry, ReloadWanted, inquiry,
};

use crate::controller::context::Context;
use crate::controller::outbox::Outbox;
use crate::controller::{Effect, Refusal, Reply, RequestId};
use crate::files;

/// How long members may take to reply.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Queries of local clients that may be in progress. Each reply may carry a whole file.
const MAX_OPEN: usize = 4;
/// Queries for histories, which are counted separately. One of them may be the daemon's own.
const MAX_OPEN_HISTORIES: usize = 8;
/// Queries that may wait for their turn. Each may carry a whole file.
const MAX_QUEUED: usize = 256;
/// How long a query may wait for its turn. A client allows for more, so no query is sent after its client has given up.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(25);

/// The longest time for a command.
const LONGEST_COMMAND: Duration = Duration::from_secs(3600);

/// How long a command may take.
pub fn command_limit(wanted: &CommandWanted) -> Duration {
    Duration::from_millis(wanted.timeout_ms).min(LONGEST_COMMAND)
}

/// A query that is ready to be sent. Preparing one fails with the reply for the client if there is nothing to send.
#[derive(Clone, Debug)]
pub struct Query {
    /// Empty for all nodes.
    nodes: Vec<String>,
    topic: Option<Topic>,
    /// What is wanted, if there is no topic.
    what: Option<inquiry::What>,
    author: String,
}

impl Query {
    fn is_history(&self) -> bool {
        matches!(self.topic, Some(Topic::History(_)))
    }
}

fn invalid(why: String) -> Box<Reply> {
    Box::new(Reply::Refused(Refusal::Invalid, why))
}

pub fn ask(topic: Topic, nodes: Vec<String>, author: String) -> Result<Query, Box<Reply>> {
    topic.validate(nodes.len()).map_err(invalid)?;
    Ok(Query { nodes, topic: Some(topic), what: None, author })
}

/// None if a query has no topic, or one that only a newer release knows.
pub fn topic_of(inquiry: &Inquiry) -> Option<Topic> {
    Topic::decode(&inquiry.topic).ok()
}

pub fn read_file(query: proto::FileQuery) -> Result<Query, Box<Reply>> {
    let proto::FileQuery { path, nodes, digest_only } = query;
    if !path.is_empty() {
        let check = if digest_only { files::may_be_compared } else { files::may_be_shown };
        check(&path).map_err(invalid)?;
    }

    let what = Some(inquiry::What::File(FileWanted { path, digest_only }));
    Ok(Query { nodes, topic: None, what, author: String::new() })
}

/// Without named nodes, the file is written on all others.
pub fn write_file(
    cx: &Context,
    file: proto::FileGift,
    author: String,
) -> Result<Query, Box<Reply>> {
    let proto::FileGift { path, content, mode, mut nodes } = file;
    files::may_be_given(&path).map_err(invalid)?;

    if nodes.is_empty() {
        let others = cx.nodes().iter().filter(|(node, _)| **node != cx.local());
        nodes = others.map(|(_, name)| name.clone()).collect();
    }
    if nodes.is_empty() {
        return Err(Box::new(Reply::Files(Vec::new())));
    }

    let what = Some(inquiry::What::Given(FileGiven { path, content, mode }));
    Ok(Query { nodes, topic: None, what, author })
}

pub fn run_command(request: proto::CommandRequest, author: String) -> Result<Query, Box<Reply>> {
    let proto::CommandRequest { command, nodes, timeout_ms } = request;
    let what = Some(inquiry::What::Command(CommandWanted { command, timeout_ms }));
    Ok(Query { nodes, topic: None, what, author })
}

pub fn reload(request: proto::ReloadRequest) -> Result<Query, Box<Reply>> {
    let what = Some(inquiry::What::Reload(ReloadWanted { sha1: request.sha1 }));
    Ok(Query { nodes: Vec::new(), topic: None, what, author: String::new() })
}

/// A query to which some members have not replied yet.
#[derive(Clone, Debug)]
struct Open {
    client: RequestId,
    is_reload: bool,
    is_history: bool,
    missing: BTreeSet<NodeId>,
    replies: BTreeMap<NodeId, Finding>,
    deadline: Duration,
}

/// A query that waits for its turn.
#[derive(Clone, Debug)]
struct Queued {
    client: RequestId,
    query: Query,
    deadline: Duration,
}

/// The queries of local clients.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeQueries {
    /// By request number.
    open: BTreeMap<u64, Open>,
    /// Oldest first.
    queue: VecDeque<Queued>,
}

impl NodeQueries {
    pub(super) fn len(&self) -> usize {
        self.open.len() + self.queue.len()
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        let queued = self.queue.front().map(|queued| queued.deadline);
        self.open.values().map(|open| open.deadline).chain(queued).min()
    }

    pub(super) fn start(
        &mut self,
        cx: &Context,
        client: RequestId,
        query: Query,
        out: &mut Outbox,
    ) {
        if self.queue.len() >= MAX_QUEUED {
            return refuse_as_busy(client, out);
        }

        self.queue.push_back(Queued { client, query, deadline: cx.now.mono + QUEUE_TIMEOUT });
        self.finish(cx, out);
    }

    fn has_room_for(&self, query: &Query) -> bool {
        let is_history = query.is_history();
        let alike = self.open.values().filter(|open| open.is_history == is_history).count();
        alike < if is_history { MAX_OPEN_HISTORIES } else { MAX_OPEN }
    }

    fn send(&mut self, cx: &Context, client: RequestId, query: Query, out: &mut Outbox) {
        let is_history = query.is_history();
        let Query { nodes, topic, what, author } = query;
        let nodes: Result<BTreeSet<NodeId>, &String> =
            nodes.iter().map(|name| cx.node_named(name).ok_or(name)).collect();
        let missing = match nodes {
            Ok(nodes) if nodes.is_empty() => cx.nodes().keys().copied().collect(),
            Ok(nodes) => nodes,
            Err(name) => {
                return out.refuse(
                    client,
                    Refusal::NotFound,
                    format!("node '{name}' is not known"),
                );
            }
        };
        if !cx.is_in_sync() {
            return out.refuse(client, Refusal::NotNow, "this node has not joined the cluster yet");
        }
        let timeout = match (&topic, &what) {
            (Some(topic), _) => topic.timeout(),
            // The members kill a command that takes too long, and report that.
            (None, Some(inquiry::What::Command(wanted))) => command_limit(wanted) + TIMEOUT,
            _ => TIMEOUT,
        };
        let (request, nodes) = (out.next_request(), missing.iter().map(|node| node.0).collect());
        let is_reload = matches!(what, Some(inquiry::What::Reload(_)));
        let deadline = cx.now.mono + timeout;
        self.open.insert(
            request,
            Open { client, is_reload, is_history, missing, replies: BTreeMap::new(), deadline },
        );
        let topic = topic.as_ref().map(Topic::encode).unwrap_or_default();
        out.send(Body::Inquiry(Inquiry { request, nodes, what, author, topic }));
    }

    pub(super) fn on_reply(
        &mut self,
        cx: &Context,
        from: NodeId,
        reply: Finding,
        out: &mut Outbox,
    ) {
        if reply.to != cx.local().0 {
            return;
        }
        if let Some(open) = self.open.get_mut(&reply.request)
            && open.missing.remove(&from)
        {
            open.replies.insert(from, reply);
        }
        self.finish(cx, out);
    }

    /// Answers the queries for which no further reply can come, and sends those whose turn it is.
    pub(super) fn finish(&mut self, cx: &Context, out: &mut Outbox) {
        self.answer_complete(cx, out);

        for queued in std::mem::take(&mut self.queue) {
            if queued.deadline <= cx.now.mono {
                refuse_as_busy(queued.client, out);
            } else if self.has_room_for(&queued.query) {
                self.send(cx, queued.client, queued.query, out);
                // It is complete at once if none of its nodes is a member.
                self.answer_complete(cx, out);
            } else {
                self.queue.push_back(queued);
            }
        }
    }

    fn answer_complete(&mut self, cx: &Context, out: &mut Outbox) {
        self.open.retain(|_, open| {
            open.missing.retain(|&node| {
                let why = match cx.is_member(node) {
                    false => "it is not in the cluster now",
                    true if cx.now.mono >= open.deadline => "it has not answered in time",
                    true => return true,
                };
                open.replies.insert(node, Finding { trouble: why.into(), ..Finding::default() });
                false
            });
            if open.missing.is_empty() {
                out.reply(
                    open.client,
                    collect(cx, open.is_reload, std::mem::take(&mut open.replies)),
                );
            }
            !open.missing.is_empty()
        });
    }
}

fn refuse_as_busy(client: RequestId, out: &mut Outbox) {
    out.refuse(client, Refusal::NotNow, "too many such requests are in progress: try again");
}

fn collect(cx: &Context, is_reload: bool, replies: BTreeMap<NodeId, Finding>) -> Reply {
    let named = replies.into_iter().map(|(node, reply)| (cx.name_of(node), reply));
    if is_reload {
        let reload = |(node, f): (String, Finding)| NodeReload {
            node,
            taken: f.taken,
            later: f.later,
            trouble: f.trouble,
        };
        Reply::Reloaded(named.map(reload).collect())
    } else {
        let copy = |(node, f): (String, Finding)| FileCopy {
            node,
            path: f.path,
            content: f.content,
            sha1: f.sha1,
            trouble: f.trouble,
        };
        Reply::Files(named.map(copy).collect())
    }
}

/// A query has been delivered. Every member logs who asked for a command or a file copy, even if it is not addressed.
pub fn on_node_query(cx: &Context, from: NodeId, inquiry: Inquiry, out: &mut Outbox) {
    if let Some(action) = audited_action(&inquiry) {
        let origin = cx.name_of(from);
        let author = if inquiry.author.is_empty() { "an unknown user" } else { &inquiry.author };
        let targets: Vec<String> =
            inquiry.nodes.iter().map(|node| cx.name_of(NodeId(*node))).collect();
        out.log(
            "remote",
            &origin,
            "",
            format!("{author} on {origin} asks {} to {action}", targets.join(", ")),
        );
    }
    if inquiry.nodes.contains(&cx.local().0) {
        out.push(Effect::LookUp { to: from, inquiry });
    }
}

/// What a query does, if that is logged.
fn audited_action(inquiry: &Inquiry) -> Option<String> {
    if let Some(topic) = topic_of(inquiry) {
        return topic.audited_action();
    }
    match inquiry.what.as_ref()? {
        inquiry::What::Command(wanted) => {
            Some(format!("run: {}", crm_core::redact::shell_command(&wanted.command)))
        }
        inquiry::What::Given(given) => Some(format!("write {}", given.path)),
        inquiry::What::File(_) | inquiry::What::Reload(_) => None,
    }
}
