//! Lets new machines into the cluster, and tells members that have missed a change of the node list.
//!
//! It listens on TCP, on the address and the port number of the first link. Nobody is heard who does
//! not have a one-time token or the cluster's key; see [`crm_messaging::join`].

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crm_api::trouble::Trouble;
use crm_messaging::accept_queue::{AcceptQueue, Arrival};
use crm_messaging::config::{AuthKey, ClusterConf, NodeConf, with_nodes};
use crm_messaging::group::{ListId, NodeId};
use crm_messaging::join::{self, JoinError, Token, Tokens};
use crm_messaging::proto::peer::{DoorReply, DoorRequest};
use crm_remoted::enrollment;
use crmd_core::controller::{Reply, Request};
use prost::Message as _;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::enroll::{self, Admission};
use crate::server::ToController;

/// Requests that are served at a time. Connections that have not sent a greeting do not count.
const MOST: usize = 8;
/// Refusals that are logged per minute.
const LOGGED_PER_MINUTE: u32 = 10;
/// For each thing that a caller has to say.
const PATIENCE: Duration = Duration::from_secs(10);
/// Clocks that differ by more make logs, date rules and certificates useless.
const SKEW: Duration = Duration::from_secs(30);

/// What a caller may get.
#[derive(Debug)]
pub struct JoinService {
    /// The state directory.
    pub state: PathBuf,
    /// cluster.conf.
    pub config: PathBuf,
    /// The cluster's key.
    pub authkey: PathBuf,
    /// One-time tokens.
    pub tokens: Tokens,
    /// One-time tokens that admit only remote nodes.
    pub remote_tokens: Tokens,
    /// To the controller.
    pub requests: mpsc::Sender<ToController>,
}

enum Caller {
    Member,
    New(Token),
    Remote(Token),
}

/// Logs refused requests at a bounded rate, since anybody who reaches the port can cause them.
#[derive(Default)]
struct RefusalLog(Mutex<Option<(Instant, u32)>>);

impl RefusalLog {
    fn record(&self, caller: &Arrival, error: &JoinError) {
        let mut window = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        window.take_if(|(start, _)| start.elapsed() >= Duration::from_secs(60));
        let (_, count) = window.get_or_insert_with(|| (Instant::now(), 0));
        *count = count.saturating_add(1);
        if *count > LOGGED_PER_MINUTE {
            return;
        }
        let reason = match error {
            JoinError::Unknown => "unknown or already used token".into(),
            JoinError::Expired => "expired token".into(),
            JoinError::Foreign => "not a join request".into(),
            JoinError::Busy => format!("{MOST} other requests are in progress"),
            other => other.to_string(),
        };
        let peer = caller.stream.peer_addr().map_or("an unknown address".into(), |a| a.to_string());
        let last =
            if *count == LOGGED_PER_MINUTE { " (more are not logged this minute)" } else { "" };
        tracing::warn!("refused a join request from {peer}: {reason}{last}");
    }
}

/// The time since the epoch.
fn wall() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

impl JoinService {
    /// Answers callers on this address, which may appear later, until the daemon ends.
    ///
    /// # Errors
    /// The address cannot be used; the cluster works without it.
    pub fn start(self, address: SocketAddr) -> std::io::Result<()> {
        let mut queue =
            AcceptQueue::new(crm_messaging::address::listen(address)?, join::GREETING, |_| false)?;
        let (own, log) = (Arc::new(self), Arc::new(RefusalLog::default()));
        let slots = Arc::new(Semaphore::new(MOST));
        let serve = move || {
            loop {
                let caller = queue.wait();
                let Ok(slot) = Arc::clone(&slots).try_acquire_owned() else {
                    log.record(&caller, &JoinError::Busy);
                    // The caller may be gone already.
                    let _ = join::refuse_busy(&caller.stream);
                    continue;
                };
                let (own, log) = (Arc::clone(&own), Arc::clone(&log));
                let started = std::thread::Builder::new().name("join".into()).spawn(move || {
                    if let Err(error) = own.serve(&caller) {
                        log.record(&caller, &error);
                    }
                    drop(slot);
                });
                if let Err(error) = started {
                    tracing::warn!("cannot start a thread for a join request: {error}");
                }
            }
        };
        std::thread::Builder::new().name("join_service".into()).spawn(serve).map(drop)
    }

    fn serve(&self, Arrival { stream, received }: &Arrival) -> Result<(), JoinError> {
        let greeting = received.first_chunk().ok_or(JoinError::Foreign)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.set_write_timeout(Some(PATIENCE))?;
        let key = AuthKey::load(&self.authkey).map_err(std::io::Error::other)?;
        let mut caller = Caller::Member;
        let mut channel = join::answer_greeting(stream, greeting, |name| {
            if *name == join::name_of(key.bytes()) {
                return Ok(key.bytes().to_vec());
            }
            let token;
            (token, caller) = match self.tokens.find(name, wall()) {
                Err(JoinError::Unknown) => {
                    self.remote_tokens.find(name, wall()).map(|t| (t, Caller::Remote(t)))?
                }
                found => found.map(|token| (token, Caller::New(token)))?,
            };
            Ok(token.secret().to_vec())
        })?;
        let request = channel.receive()?;
        let as_remote = enrollment::Request::decode(&*request).ok();
        if let Some(request) = as_remote.filter(|request| !request.name.is_empty()) {
            stream.set_read_timeout(Some(enroll::START_TIMEOUT))?;
            let cluster = self.conf().map_err(std::io::Error::other)?.totem.cluster_name;
            let spend_token = || match &caller {
                Caller::Member => true,
                Caller::New(token) => self.tokens.spend(token),
                Caller::Remote(token) => self.remote_tokens.spend(token),
            };
            let granted_name = match &caller {
                Caller::Remote(token) => self.remote_tokens.machine(token),
                // They could become members, with all rights.
                Caller::Member | Caller::New(_) => Some(request.name.clone()),
            };
            return Admission { requests: &self.requests, cluster, request, granted_name }
                .run(&mut channel, spend_token);
        }
        let Ok(request) = DoorRequest::decode(&*request) else { return Err(JoinError::Foreign) };
        let reply = match caller {
            Caller::Member if request.addresses.is_empty() => self.catch_up(&request),
            // A machine that was given the key in advance needs no token.
            Caller::Member => self.let_in(&request, None, &key),
            Caller::New(token) => self.let_in(&request, Some(&token), &key),
            Caller::Remote(_) => Err("the token admits only a remote node: add --remote".into()),
        };
        let trouble = |trouble| DoorReply { trouble, ..DoorReply::default() };
        channel.send(&reply.unwrap_or_else(trouble).encode_to_vec())
    }

    fn conf(&self) -> Result<ClusterConf, String> {
        crate::nodelist::load(&self.config, &self.state)
    }

    /// The file has only node lists that count.
    fn catch_up(&self, request: &DoorRequest) -> Result<DoorReply, String> {
        let conf = self.conf()?;
        let theirs = ListId { ring: request.list_ring, step: request.list_step };
        let news = if conf.list > theirs { conf.text() } else { "" };
        Ok(DoorReply { config: news.as_bytes().to_vec().into(), ..DoorReply::default() })
    }

    fn let_in(
        &self,
        request: &DoorRequest,
        token: Option<&Token>,
        key: &AuthKey,
    ) -> Result<DoorReply, String> {
        let apart = wall().abs_diff(Duration::from_millis(request.time_ms));
        if apart > SKEW {
            return Err(format!(
                "its clock differs from that of this member by {} s: synchronize both with the same time server \
                 first (chrony, ntpd)",
                apart.as_secs()
            ));
        }
        let conf = self.conf()?;
        if conf.nodes.iter().any(|node| node.name == request.name) {
            self.may_be_replaced(&request.name)?;
        }
        let admit = || match with_new(&conf, request)? {
            Some(nodes) => self.change_nodes(with_nodes(conf.text(), &nodes, conf.list)?),
            None => Ok(()),
        };
        match token {
            Some(token) => self
                .tokens
                .spend_on(token, admit)
                .ok_or("the token was used by another machine meanwhile")??,
            None => admit()?,
        }
        let proof = if token.is_some() { "a token" } else { "the cluster key" };
        tracing::info!("{} joins the cluster with {proof}", request.name);
        let config = self.conf()?.text().as_bytes().to_vec().into();
        Ok(DoorReply { trouble: String::new(), config, key: key.bytes().to_vec().into() })
    }

    /// A new machine takes the place of an old one of the same name, if that is surely off.
    fn may_be_replaced(&self, name: &str) -> Result<(), String> {
        let Reply::State(state) = self.ask(Request::State)? else { return Ok(()) };
        if state.members.iter().any(|member| member.name == name && member.online) {
            return Err(format!(
                "a node {name} runs in this cluster: specify another name with name=, or stop that one if this \
                 machine is to take its place"
            ));
        }
        if !state.quorate {
            return Err("this part of the cluster has no quorum: try another member".into());
        }
        let is_lost = |trouble: &Trouble| match trouble {
            Trouble::Unconfirmed { node }
            | Trouble::Leased { node }
            | Trouble::NotYetFenced { node }
            | Trouble::NotFenced { node } => node == name,
            _ => false,
        };
        match state.typed_troubles().into_iter().find(is_lost) {
            Some(lost) => Err(format!(
                "{lost}; make sure that the old machine is off, and confirm that on a member with 'crm node \
                 clearstate {name}'"
            )),
            None => Ok(()),
        }
    }

    fn change_nodes(&self, text: String) -> Result<(), String> {
        self.ask(Request::ChangeNodes(text)).map(drop)
    }

    /// Asks the cluster as a local client would.
    fn ask(&self, request: Request) -> Result<Reply, String> {
        let (sender, reply) = oneshot::channel();
        let gone = || "the daemon is stopping".to_string();
        let request = ToController::Request(request, sender);
        self.requests.blocking_send(request).map_err(|_| gone())?;
        match reply.blocking_recv().map_err(|_| gone())? {
            Reply::Refused(_, why) => Err(why),
            reply => Ok(reply),
        }
    }
}

/// The node list with a new node, or with other addresses for one of its name, whose place it takes; nothing if
/// that is there already.
fn with_new(conf: &ClusterConf, request: &DoorRequest) -> Result<Option<Vec<NodeConf>>, String> {
    let DoorRequest { name, addresses, .. } = request;
    let links = conf.link_numbers().len();
    if addresses.len() != links {
        return Err(format!(
            "every node of this cluster has {links} addresses, one on each link, and the request has {}: specify \
             address=IP,IP",
            addresses.len()
        ));
    }
    let taken = |node: &&NodeConf| {
        node.name != *name && node.addresses.iter().any(|a| addresses.contains(a))
    };
    if let Some(known) = conf.nodes.iter().find(taken) {
        return Err(format!(
            "the cluster has a node {} with the address {}: specify address=, or remove that node first ('crm \
             cluster remove {}')",
            known.name,
            known.addresses.join(", "),
            known.name
        ));
    }
    if let Some(place) = conf.nodes.iter().position(|node| node.name == *name) {
        let mut nodes = conf.nodes.clone();
        nodes[place].addresses = conf.on_links(addresses);
        return Ok(Some(nodes).filter(|nodes| *nodes != conf.nodes));
    }
    let highest = conf.nodes.iter().map(|node| node.id.0).max().unwrap_or(0);
    let id = highest.checked_add(1).map(NodeId);
    let id = id.or_else(|| (1..).map(NodeId).find(|id| conf.node(*id).is_none()));
    let mut nodes = conf.nodes.clone();
    nodes.push(NodeConf {
        id: id.ok_or("no node number is free")?,
        name: name.clone(),
        addresses: conf.on_links(addresses),
        votes: 1,
    });
    Ok(Some(nodes))
}

/// Asks other members for a newer node list than this one has; the text of their cluster.conf.
///
/// A node that was away for a change may not know enough to meet the others, and one that was removed
/// is not listened to any more.
pub fn ask_for_news(others: &[SocketAddr], key: &AuthKey, list: ListId) -> Option<String> {
    let request =
        DoorRequest { list_ring: list.ring, list_step: list.step, ..DoorRequest::default() };
    let ask = |address: &SocketAddr| {
        join::connect(*address, key.bytes(), Duration::from_secs(2))
            .and_then(|mut d| d.ask(&request))
    };
    let replies = others.iter().filter_map(|address| ask(address).ok());
    let mut texts = replies.filter_map(|reply| String::from_utf8(reply.config.to_vec()).ok());
    texts.find(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conf() -> ClusterConf {
        let node =
            |n: u32| format!("node {{\nnodeid: {n}\nname: n{n}\nring0_addr: 10.0.0.{n}\n}}\n");
        ClusterConf::parse("f", &format!("nodelist {{\n{}{}}}\n", node(1), node(4))).unwrap()
    }

    fn new(name: &str, addresses: &[&str]) -> Result<Option<Vec<NodeConf>>, String> {
        let addresses = addresses.iter().map(ToString::to_string).collect();
        with_new(&conf(), &DoorRequest { name: name.into(), addresses, ..DoorRequest::default() })
    }

    #[test]
    fn a_new_node_gets_a_free_number_and_takes_nothing_from_others() {
        let nodes = new("n5", &["10.0.0.5"]).unwrap().unwrap();
        assert_eq!((nodes.len(), nodes[2].id), (3, NodeId(5)));
        assert_eq!(new("n4", &["10.0.0.4"]), Ok(None), "it broke off and comes again");
        let nodes = new("n4", &["10.0.0.9"]).unwrap().unwrap();
        assert_eq!((nodes.len(), nodes[1].id), (2, NodeId(4)), "it takes the place of the old one");
        assert!(new("n9", &["10.0.0.4"]).unwrap_err().contains("'crm cluster remove n4'"));
        assert!(new("n9", &["10.0.0.9", "10.1.0.9"]).unwrap_err().contains("1 addresses"));
    }
}
