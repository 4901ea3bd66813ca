//! The gRPC service on the local socket: requests go to the controller, its answers come back.

mod attributes;
mod authorize;

use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::Duration;

use crm_api::proto::cluster_server::{Cluster, ClusterServer};
use crm_api::proto::{self, Event};
use crm_core::cib::{Element, Version};
use crm_core::redact;
use crmd_core::controller::{Refusal, Reply, Request as Wanted};
use tokio::net::UnixListener;
use tokio::sync::{broadcast, mpsc, oneshot};
use tokio_stream::wrappers::BroadcastStream;
use tokio_stream::{Stream, StreamExt as _};
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};

use crate::connections;
use crate::gate::{self, Gate, Origin};
use crate::journal::{self, Archive};
use crate::modes;
use authorize::seen_by;

/// A request is no larger than a message of the ring.
const MESSAGE_LIMIT: usize = 64 << 20;
/// Events that a slow watcher may lag behind before it loses some.
const WATCH_BUFFER: usize = 4096;
/// Requests that one connection may have open.
const OPEN_REQUESTS: usize = 256;
/// How long a request that does not wait for the cluster may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A request on its way to the controller, and where the answer goes.
#[derive(Debug)]
pub enum ToController {
    /// Answered through the channel.
    Request(Wanted, oneshot::Sender<Reply>),
    /// Stop cleanly.
    Stop,
    /// End, to be back within this time; services go on.
    Restart(Duration),
}

/// Hands events to whoever watches.
#[derive(Clone, Debug)]
pub struct Watchers {
    live: broadcast::Sender<Event>,
}

impl Default for Watchers {
    fn default() -> Watchers {
        Watchers { live: broadcast::channel(WATCH_BUFFER).0 }
    }
}

impl Watchers {
    /// Something has happened; the archive has it already.
    pub fn tell(&self, event: Event) {
        // Nobody watching is no error.
        let _ = self.live.send(event);
    }
}

/// Who may use the socket, as the configuration has it.
#[derive(Debug)]
pub struct Door {
    socket: PathBuf,
    open: bool,
}

impl Door {
    /// For a socket that is there.
    pub fn new(socket: PathBuf, open: bool) -> Door {
        Door { socket, open }
    }

    /// Opens the socket to everybody, or closes it again, where the configuration says so.
    pub fn follow(&mut self, cib: &Element) {
        let open = gate::is_open(cib);
        if open != std::mem::replace(&mut self.open, open)
            && let Err(error) = modes::socket(&self.socket, open)
        {
            tracing::error!("the mode of {} stays as it is: {error}", self.socket.display());
        }
    }
}

/// Serves on `socket` until the daemon ends. An old socket file is replaced. `open`: to everybody.
///
/// # Errors
/// The socket cannot be made.
pub fn start(
    socket: &Path,
    requests: mpsc::Sender<ToController>,
    watchers: Watchers,
    archive: Archive,
    node: &str,
    open: bool,
) -> std::io::Result<()> {
    match std::fs::remove_file(socket) {
        Err(e) if e.kind() != std::io::ErrorKind::NotFound => return Err(e),
        _ => {}
    }
    let listener = UnixListener::bind(socket)?;
    modes::socket(socket, open)?;
    let (gate, node) = (Gate::new(), node.to_string());
    let service = ClusterServer::new(Service { requests, watchers, archive, node, gate })
        .max_decoding_message_size(MESSAGE_LIMIT)
        .max_encoding_message_size(512 << 20);
    let server = Server::builder()
        .concurrency_limit_per_connection(OPEN_REQUESTS)
        .http2_keepalive_interval(Some(Duration::from_secs(30)))
        .http2_keepalive_timeout(Some(Duration::from_secs(20)))
        .max_concurrent_streams(Some(256))
        .serve_with_incoming(service, connections::accept(listener, connections::raise_limit()));
    tokio::spawn(async move {
        if let Err(error) = server.await {
            tracing::error!("the local socket is closed: {error}");
        }
    });
    Ok(())
}

#[derive(Clone)]
struct Service {
    requests: mpsc::Sender<ToController>,
    watchers: Watchers,
    archive: Archive,
    /// This one.
    node: String,
    gate: Gate,
}

/// The document that a request is judged by.
struct CurrentCib {
    cib: Element,
    version: Version,
    quorate: bool,
}

impl Service {
    async fn current_cib(&self) -> Result<CurrentCib, Status> {
        match self.ask(Wanted::QueryCib { section: String::new() }, REQUEST_TIMEOUT).await? {
            Reply::Cib { cib, version, quorate } => Ok(CurrentCib { cib, version, quorate }),
            other => Err(unexpected(&other)),
        }
    }

    /// Hands a request to the controller, without waiting for its answer.
    async fn submit(&self, wanted: Wanted) -> Result<oneshot::Receiver<Reply>, Status> {
        let (sender, receiver) = oneshot::channel();
        self.requests.send(ToController::Request(wanted, sender)).await.map_err(|_| stopping())?;
        Ok(receiver)
    }

    async fn ask(&self, wanted: Wanted, limit: Duration) -> Result<Reply, Status> {
        answer(self.submit(wanted).await?, limit).await
    }

    /// Reads what is on disk, where it holds up nobody.
    async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Archive) -> T + Send + 'static,
    ) -> Result<T, Status> {
        let archive = self.archive.clone();
        tokio::task::spawn_blocking(move || work(&archive))
            .await
            .map_err(|e| Status::internal(format!("the history could not be read: {e}")))
    }

    async fn done(&self, wanted: Wanted) -> Result<(), Status> {
        self.ask(wanted, REQUEST_TIMEOUT).await.map(drop)
    }
}

/// Waits for what the controller says to a request.
async fn answer(reply: oneshot::Receiver<Reply>, limit: Duration) -> Result<Reply, Status> {
    match tokio::time::timeout(limit, reply).await {
        Err(_) => Err(Status::deadline_exceeded(
            "the cluster has not answered in time (is there a coordinator and quorum?)",
        )),
        Ok(Err(_)) => Err(stopping()),
        Ok(Ok(Reply::Refused(why, text))) => Err(match why {
            Refusal::Stale => Status::aborted(text),
            Refusal::NotNow => Status::failed_precondition(text),
            Refusal::Unknown => Status::deadline_exceeded(text),
            Refusal::Invalid => Status::invalid_argument(text),
            Refusal::NotFound => Status::not_found(text),
        }),
        Ok(Ok(reply)) => Ok(reply),
    }
}

fn stopping() -> Status {
    Status::unavailable("the daemon is stopping")
}

/// Does work that takes processor time where it holds up nobody.
async fn aside<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Status> {
    // In a box, so that a task is compiled for each type of result and not for each caller.
    let work: Box<dyn FnOnce() -> T + Send> = Box::new(work);
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|e| Status::internal(format!("the daemon could not do that: {e}")))
}

/// Makes a text that is kept with a commit one line of bounded length.
fn cut(text: &mut String) {
    const LONGEST: usize = 2048;
    *text = redact::one_line(text, LONGEST).into_owned();
}

/// The controller answers each kind of request with its kind of reply.
fn unexpected(reply: &Reply) -> Status {
    Status::internal(format!("unexpected answer: {reply:?}"))
}

fn limit(timeout_ms: u64) -> Duration {
    match timeout_ms {
        0 => REQUEST_TIMEOUT,
        ms => Duration::from_millis(ms),
    }
}

fn wire_version(v: Version) -> proto::Version {
    proto::Version { admin_epoch: v.admin_epoch, epoch: v.epoch, num_updates: v.num_updates }
}

#[tonic::async_trait]
impl Cluster for Service {
    async fn query_cib(
        &self,
        request: Request<proto::CibQuery>,
    ) -> Result<Response<proto::CibReply>, Status> {
        let caller = self.gate.caller(Origin::of(&request)).await?;
        let section = request.into_inner().section;
        let reply = |cib: &Element, version, quorate| proto::CibReply {
            xml: cib.to_string(),
            version: Some(wire_version(version)),
            quorate,
        };
        if caller.is_exempt() {
            return match self.ask(Wanted::QueryCib { section }, REQUEST_TIMEOUT).await? {
                Reply::Cib { cib, version, quorate } => {
                    Ok(Response::new(reply(&cib, version, quorate)))
                }
                other => Err(unexpected(&other)),
            };
        }
        let CurrentCib { cib, version, quorate } = self.current_cib().await?;
        let seen = aside(move || {
            let cib = seen_by(&caller, &cib)?;
            let part = match section.as_str() {
                "" | "all" | "cib" => Some(&cib),
                "status" | "configuration" => cib.child(&section),
                other => cib.at(&["configuration", other]),
            };
            let part = part.ok_or_else(|| {
                Status::not_found(format!("there is no section '{section}' to see"))
            })?;
            Ok::<_, Status>(reply(part, version, quorate))
        });
        seen.await?.map(Response::new)
    }

    async fn commit(
        &self,
        request: Request<proto::CommitRequest>,
    ) -> Result<Response<proto::CommitReply>, Status> {
        let caller = self.member(Origin::of(&request)).await?;
        let mut commit = request.into_inner();
        // Not what the client says of itself.
        commit.author.clone_from(&caller.name);
        cut(&mut commit.command);
        cut(&mut commit.reason);
        let reply = match caller.is_exempt() {
            true => self.ask(Wanted::Commit(Box::new(commit)), REQUEST_TIMEOUT).await?,
            false => self.commit_as(&caller, commit).await?,
        };
        match reply {
            Reply::Committed(version) => {
                Ok(Response::new(proto::CommitReply { version: Some(wire_version(version)) }))
            }
            other => Err(unexpected(&other)),
        }
    }

    async fn revisions(
        &self,
        request: Request<proto::RevisionQuery>,
    ) -> Result<Response<proto::RevisionReply>, Status> {
        self.reader(Origin::of(&request)).await?;
        let query = request.into_inner();
        match self.ask(Wanted::Past, REQUEST_TIMEOUT).await? {
            // Going back takes time, and the controller has none.
            Reply::Past(past) => aside(move || past.answer(&query))
                .await?
                .map(Response::new)
                .map_err(|unknown| Status::not_found(unknown.to_string())),
            other => Err(unexpected(&other)),
        }
    }

    async fn update_attribute(
        &self,
        request: Request<proto::AttributeUpdate>,
    ) -> Result<Response<proto::AttributeReply>, Status> {
        let reply = self.submit_update(Origin::of(&request), request.get_ref().clone()).await?;
        answer(reply, REQUEST_TIMEOUT).await?;
        Ok(Response::new(proto::AttributeReply::default()))
    }

    type UpdateAttributesStream = attributes::Answers;

    async fn update_attributes(
        &self,
        request: Request<Streaming<proto::AttributeUpdate>>,
    ) -> Result<Response<attributes::Answers>, Status> {
        let origin = Origin::of(&request);
        self.member(origin.clone()).await?;
        Ok(Response::new(self.clone().update_all(origin, request.into_inner())))
    }

    async fn update_ticket(
        &self,
        request: Request<proto::TicketUpdate>,
    ) -> Result<Response<proto::Empty>, Status> {
        let ticket = request.get_ref().ticket.clone();
        self.authorize(Origin::of(&request), move |policy, cib| policy.allows_ticket(cib, &ticket))
            .await?;
        self.done(Wanted::UpdateTicket(request.into_inner())).await?;
        Ok(Response::new(proto::Empty {}))
    }

    async fn update_secret(
        &self,
        request: Request<proto::SecretUpdate>,
    ) -> Result<Response<proto::Empty>, Status> {
        self.administrator(Origin::of(&request)).await?;
        self.done(Wanted::UpdateSecret(request.into_inner())).await?;
        Ok(Response::new(proto::Empty {}))
    }

    async fn query_attributes(
        &self,
        request: Request<proto::AttributeQuery>,
    ) -> Result<Response<proto::AttributeReply>, Status> {
        self.reader(Origin::of(&request)).await?;
        let wanted = Wanted::QueryAttributes(request.into_inner());
        match self.ask(wanted, REQUEST_TIMEOUT).await? {
            Reply::Attributes(attributes) => {
                Ok(Response::new(proto::AttributeReply { attributes }))
            }
            other => Err(unexpected(&other)),
        }
    }

    async fn cleanup(
        &self,
        request: Request<proto::CleanupRequest>,
    ) -> Result<Response<proto::CleanupReply>, Status> {
        let origin = Origin::of(&request);
        match request.get_ref().fencing {
            true => self.administrator(origin).await?,
            false => self.authorize(origin, |policy, cib| policy.allows_cleanup(cib)).await?,
        };
        match self.ask(Wanted::Cleanup(request.into_inner()), REQUEST_TIMEOUT).await? {
            Reply::Cleaned(cleaned) => Ok(Response::new(proto::CleanupReply { cleaned })),
            other => Err(unexpected(&other)),
        }
    }

    async fn fail(
        &self,
        request: Request<proto::FailRequest>,
    ) -> Result<Response<proto::Empty>, Status> {
        self.administrator(Origin::of(&request)).await?;
        let mut request = request.into_inner();
        cut(&mut request.reason);
        self.done(Wanted::Fail(request)).await?;
        Ok(Response::new(proto::Empty {}))
    }

    async fn fence(
        &self,
        request: Request<proto::FenceRequest>,
    ) -> Result<Response<proto::FenceReply>, Status> {
        self.administrator(Origin::of(&request)).await?;
        let mut request = request.into_inner();
        cut(&mut request.client);
        if !matches!(request.action.as_str(), "" | "on" | "off" | "reboot") {
            let text = format!("'{}' is none of on, off and reboot", request.action);
            return Err(Status::invalid_argument(text));
        }
        let limit = match request.timeout_ms {
            0 => Duration::from_secs(120),
            ms => Duration::from_millis(ms),
        };
        match self.ask(Wanted::Fence(request), limit).await? {
            Reply::Fence(reply) => Ok(Response::new(reply)),
            other => Err(unexpected(&other)),
        }
    }

    async fn state(
        &self,
        request: Request<proto::StateRequest>,
    ) -> Result<Response<proto::StateReply>, Status> {
        self.onlooker(Origin::of(&request)).await?;
        match self.ask(Wanted::State, limit(request.into_inner().timeout_ms)).await? {
            Reply::State(state) => Ok(Response::new(*state)),
            other => Err(unexpected(&other)),
        }
    }

    async fn wait_idle(
        &self,
        request: Request<proto::StateRequest>,
    ) -> Result<Response<proto::StateReply>, Status> {
        self.onlooker(Origin::of(&request)).await?;
        match self.ask(Wanted::WaitIdle, limit(request.into_inner().timeout_ms)).await? {
            Reply::State(state) => Ok(Response::new(*state)),
            other => Err(unexpected(&other)),
        }
    }

    async fn read_file(
        &self,
        request: Request<proto::FileQuery>,
    ) -> Result<Response<proto::FileReply>, Status> {
        self.administrator(Origin::of(&request)).await?;
        match self.ask(Wanted::ReadFile(request.into_inner()), REQUEST_TIMEOUT).await? {
            Reply::Files(copies) => Ok(Response::new(proto::FileReply { copies })),
            other => Err(unexpected(&other)),
        }
    }

    async fn give_file(
        &self,
        request: Request<proto::FileGift>,
    ) -> Result<Response<proto::FileReply>, Status> {
        let caller = self.administrator(Origin::of(&request)).await?;
        match self.ask(Wanted::GiveFile(request.into_inner(), caller.name), REQUEST_TIMEOUT).await?
        {
            Reply::Files(copies) => Ok(Response::new(proto::FileReply { copies })),
            other => Err(unexpected(&other)),
        }
    }

    async fn run_command(
        &self,
        request: Request<proto::CommandRequest>,
    ) -> Result<Response<proto::FileReply>, Status> {
        let caller = self.administrator(Origin::of(&request)).await?;
        let request = request.into_inner();
        let limit = Duration::from_millis(request.timeout_ms) + REQUEST_TIMEOUT;
        match self.ask(Wanted::RunCommand(request, caller.name), limit).await? {
            Reply::Files(copies) => Ok(Response::new(proto::FileReply { copies })),
            other => Err(unexpected(&other)),
        }
    }

    async fn reload(
        &self,
        request: Request<proto::ReloadRequest>,
    ) -> Result<Response<proto::ReloadReply>, Status> {
        self.administrator(Origin::of(&request)).await?;
        match self.ask(Wanted::Reload(request.into_inner()), REQUEST_TIMEOUT).await? {
            Reply::Reloaded(nodes) => Ok(Response::new(proto::ReloadReply { nodes })),
            other => Err(unexpected(&other)),
        }
    }

    async fn change_nodes(
        &self,
        request: Request<proto::NodesRequest>,
    ) -> Result<Response<proto::Empty>, Status> {
        self.administrator(Origin::of(&request)).await?;
        self.done(Wanted::ChangeNodes(request.into_inner().config)).await?;
        Ok(Response::new(proto::Empty {}))
    }

    type EventsStream = tokio_stream::Iter<std::vec::IntoIter<Result<Event, Status>>>;

    async fn events(
        &self,
        request: Request<proto::EventQuery>,
    ) -> Result<Response<Self::EventsStream>, Status> {
        self.reader(Origin::of(&request)).await?;
        let query = request.into_inner();
        let events = self.read(move |archive| archive.events(&query)).await?;
        let answers: Vec<Result<Event, Status>> = events.into_iter().map(Ok).collect();
        Ok(Response::new(tokio_stream::iter(answers)))
    }

    async fn inputs(
        &self,
        request: Request<proto::Empty>,
    ) -> Result<Response<proto::InputList>, Status> {
        self.reader(Origin::of(&request)).await?;
        let inputs = self.read(|archive| archive.inputs()).await?;
        Ok(Response::new(proto::InputList { inputs, node: self.node.clone() }))
    }

    async fn input(
        &self,
        request: Request<proto::InputQuery>,
    ) -> Result<Response<proto::InputReply>, Status> {
        self.reader(Origin::of(&request)).await?;
        let name = request.into_inner().name;
        let xml = self.read(move |archive| archive.input(&name)).await?;
        Ok(Response::new(proto::InputReply { xml: xml.map_err(Status::not_found)? }))
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<Event, Status>> + Send>>;

    async fn watch(
        &self,
        request: Request<proto::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        self.reader(Origin::of(&request)).await?;
        // What comes while the past is read is in both: the numbers tell.
        let live = self.watchers.live.subscribe();
        let past = match request.into_inner() {
            proto::WatchRequest { after: Some(number), .. } => {
                self.read(move |archive| archive.since(number)).await?
            }
            proto::WatchRequest { history: true, .. } => self.archive.recent(),
            proto::WatchRequest { .. } => Vec::new(),
        };
        let seen = past.last().map_or(0, |e| e.seq);
        let live = BroadcastStream::new(live).filter_map(move |e| match e {
            Ok(event) => (event.seq > seen).then_some(Ok(event)),
            Err(lagged) => {
                Some(Ok(Event { text: format!("events were lost: {lagged}"), ..journal::gap() }))
            }
        });
        let stream = tokio_stream::iter(past.into_iter().map(Ok)).chain(live);
        Ok(Response::new(Box::pin(stream)))
    }

    async fn shutdown(
        &self,
        request: Request<proto::ShutdownRequest>,
    ) -> Result<Response<proto::Empty>, Status> {
        self.administrator(Origin::of(&request)).await?;
        let order = match request.into_inner().back_within_ms {
            0 => ToController::Stop,
            ms => ToController::Restart(Duration::from_millis(ms)),
        };
        self.requests.send(order).await.map_err(|_| stopping())?;
        Ok(Response::new(proto::Empty {}))
    }
}

#[cfg(test)]
mod tests {
    use super::authorize::authorized_commit;
    use super::*;
    use crate::gate::Caller;
    use crate::journal::Journal;
    use crm_api::proto::cluster_client::ClusterClient;
    use crm_core::cib::parse;
    use hyper_util::rt::TokioIo;
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::UnixStream;
    use tonic::Code;
    use tonic::transport::{Channel, Endpoint};

    async fn client(socket: &Path) -> ClusterClient<Channel> {
        let path = socket.to_path_buf();
        let connector = tower::service_fn(move |_| {
            let path = path.clone();
            async move { UnixStream::connect(path).await.map(TokioIo::new) }
        });
        let channel = Endpoint::from_static("http://crm").connect_with_connector(connector).await;
        ClusterClient::new(channel.unwrap())
    }

    /// A controller that knows one answer for each of two requests, and lets others hang.
    async fn pretend(mut requests: mpsc::Receiver<ToController>) {
        let mut unanswered = Vec::new();
        while let Some(request) = requests.recv().await {
            let ToController::Request(wanted, answer) = request else { continue };
            let reply = match wanted {
                Wanted::State => Reply::State(Box::default()),
                Wanted::Commit(_) => Reply::Refused(Refusal::Stale, "older".into()),
                _ => {
                    unanswered.push(answer);
                    continue;
                }
            };
            answer.send(reply).unwrap();
        }
    }

    #[tokio::test]
    async fn noise_hanging_clients_and_large_requests_disturb_nobody() {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("crm.sock");
        let (ask, requests) = mpsc::channel(16);
        tokio::spawn(pretend(requests));
        start(&socket, ask, Watchers::default(), Archive::default(), "n1", false).unwrap();
        let mut silent = Vec::new();
        let mut random = 1_u64;
        for round in 0..100 {
            let mut noise = UnixStream::connect(&socket).await.unwrap();
            silent.push(UnixStream::connect(&socket).await.unwrap());
            let mut bytes = Vec::new();
            if round % 2 == 0 {
                bytes.extend_from_slice(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
            }
            for _ in 0..500 {
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                bytes.extend_from_slice(&random.to_le_bytes());
            }
            // The server may close at any point.
            let _ = noise.write_all(&bytes).await;
        }
        let mut client = client(&socket).await;
        client.state(proto::StateRequest::default()).await.unwrap();
        let large = proto::AttributeUpdate {
            value: Some("x".repeat(MESSAGE_LIMIT + 1)),
            ..proto::AttributeUpdate::default()
        };
        assert_eq!(client.update_attribute(large).await.unwrap_err().code(), Code::OutOfRange);
        let stale = client.commit(proto::CommitRequest::default()).await.unwrap_err();
        assert_eq!((stale.code(), stale.message()), (Code::Aborted, "older"));
        let wait = proto::StateRequest { timeout_ms: 1 };
        assert_eq!(client.wait_idle(wait).await.unwrap_err().code(), Code::DeadlineExceeded);
        client.state(proto::StateRequest::default()).await.unwrap();
    }

    #[tokio::test]
    async fn a_watcher_gets_what_was_and_what_comes() {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("crm.sock");
        let (ask, _requests) = mpsc::channel(16);
        let watchers = Watchers::default();
        let mut journal = Journal::start(directory.path()).unwrap();
        start(&socket, ask, watchers.clone(), journal.archive(), "n1", false).unwrap();
        let mut happens = |text: &str| {
            watchers.tell(journal.event(Event { text: text.into(), ..Event::default() }));
        };
        happens("before");
        let mut client = client(&socket).await;
        let request = proto::WatchRequest { history: true, after: None };
        let mut stream = client.watch(request).await.unwrap().into_inner();
        happens("after");
        for text in ["before", "after"] {
            assert_eq!(stream.message().await.unwrap().unwrap().text, text);
        }
    }

    const LISTS: &str = "<cib epoch='1' validate-with='pacemaker-3.9'><configuration><crm_config>\
        <cluster_property_set id='o'><nvpair id='o1' name='enable-acl' value='true'/>\
        <nvpair id='o2' name='status-for-everyone' value='true'/></cluster_property_set></crm_config><nodes/>\
        <resources><primitive id='p' class='lsb' type='x'><instance_attributes id='i'><nvpair id='i1' \
        name='passwd' value='hush'/></instance_attributes><meta_attributes id='m'><nvpair id='m1' \
        name='target-role' value='Started'/></meta_attributes></primitive></resources><constraints/><acls>\
        <acl_target id='eve'><role id='r'/></acl_target><acl_role id='r'><acl_permission id='r1' kind='write' \
        reference='m1'/></acl_role></acls></configuration><status/></cib>";

    #[test]
    fn a_commit_of_a_user_is_judged_and_completed_with_what_he_does_not_see() {
        let cib = parse(LISTS).unwrap();
        let eve = Caller::member("eve");
        let seen = seen_by(&eve, &cib).unwrap();
        assert!(seen.find_id("m1").is_some() && seen.find_id("i1").is_none());
        let commit = |id: &str, name: &str| {
            let mut new = seen.child("configuration").cloned().unwrap();
            new.find_id_mut(id).unwrap().set_attr(name, "Stopped");
            let change = Some(proto::commit_request::Change::Configuration(new.to_string()));
            authorized_commit(
                &eve,
                &cib,
                None,
                proto::CommitRequest { change, ..Default::default() },
            )
        };
        let Some(proto::commit_request::Change::Configuration(whole)) =
            commit("m1", "value").unwrap().change
        else {
            panic!("it has the whole configuration")
        };
        assert!(whole.contains("Stopped") && whole.contains("hush"));
        assert_eq!(commit("p", "type").unwrap_err().code(), Code::PermissionDenied);
        let stranger = seen_by(&Caller::member("mallory"), &cib).unwrap_err();
        assert_eq!(stranger.code(), Code::PermissionDenied);
    }

    #[tokio::test]
    async fn who_is_in_no_group_sees_the_open_status_and_changes_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("crm.sock");
        let (ask, mut requests) = mpsc::channel(16);
        tokio::spawn(async move {
            while let Some(ToController::Request(wanted, answer)) = requests.recv().await {
                assert!(matches!(wanted, Wanted::QueryCib { .. }), "{wanted:?}");
                let cib = parse(LISTS).unwrap();
                let version = Version::of(&cib);
                answer.send(Reply::Cib { cib, version, quorate: true }).unwrap();
            }
        });
        start(&socket, ask, Watchers::default(), Archive::default(), "n1", false).unwrap();
        let mut client = client(&socket).await;
        let mut query = Request::new(proto::CibQuery::default());
        query.metadata_mut().insert("crm-user", "no-such-user".parse().unwrap());
        let shown = client.query_cib(query).await.unwrap().into_inner().xml;
        assert!(
            shown.contains("target-role") && !shown.contains("hush") && !shown.contains("acl_role")
        );
        let mut commit = Request::new(proto::CommitRequest::default());
        commit.metadata_mut().insert("crm-user", "no-such-user".parse().unwrap());
        let denied = client.commit(commit).await.unwrap_err();
        assert_eq!(denied.code(), Code::PermissionDenied);
        assert!(denied.message().contains("haclient"), "{}", denied.message());
    }
}
