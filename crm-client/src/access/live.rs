//! The CIB of the running cluster, through the daemon's socket.

use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::pin::{Pin, pin};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crm_api::client::{self, Client, ConnectError};
use crm_api::proto;
use crm_api::topic::Topic;
use crm_core::cib::{Element, Patch, Version, parse};
use crm_language::without_secrets;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use tokio::runtime::Runtime;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

use super::{Access, AccessError, Note, Result, Sight, Updates, refuse_unfit, user_in_use};

/// How long a request may take that does not wait for the cluster.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// For requests that end when their reader has enough.
const FOR_EVER: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// After this time a request counts as slow.
const SILENT_WAIT: Duration = Duration::from_secs(4);
/// Updates that have been read and wait for the socket.
const READ_AHEAD: usize = 1024;

static ON_SLOW_REQUEST: OnceLock<fn(Duration)> = OnceLock::new();

/// Has `notify` called, with the request's timeout, when the daemon has not answered for a few seconds. Only the first
/// call in a process has an effect.
pub fn on_slow_request(notify: fn(Duration)) {
    ON_SLOW_REQUEST.get_or_init(|| notify);
}

static ON_PROVISIONAL_COMMIT: OnceLock<fn(&str)> = OnceLock::new();

/// Has `notify` called with the daemon's sentence whenever a commit is only provisional, except in an agent.
pub fn on_provisional_commit(notify: fn(&str)) {
    ON_PROVISIONAL_COMMIT.get_or_init(|| notify);
}

fn announce(notice: &str) {
    if let Some(notify) = ON_PROVISIONAL_COMMIT.get().filter(|_| !notice.is_empty() && !is_agent())
    {
        notify(notice);
    }
}

/// Whether a resource agent has started this process.
fn is_agent() -> bool {
    std::env::var_os("OCF_RESOURCE_INSTANCE").is_some()
}

/// Reaches the daemon for a process that may not open its socket.
pub trait Connector: Send + Sync {
    /// A new connection. The daemon attributes it to the user for whom it was opened.
    ///
    /// # Errors
    /// See [`AccessError`].
    fn connect(&self) -> Result<UnixStream>;

    /// The whole CIB, for predictions for a user who may read only a part; none if that is not granted.
    ///
    /// # Errors
    /// See [`AccessError`].
    fn whole_cib(&self) -> Result<Option<Element>>;
}

/// The daemon on this node. Connects at the first request and stays connected.
pub struct LiveAccess {
    socket: PathBuf,
    /// Opens the socket in place of this process.
    connector: Option<Arc<dyn Connector>>,
    connection: Option<Connection>,
    /// For whom everything is asked, if that is somebody else.
    user: Option<String>,
    /// The configuration that was read last, in its `cib` element.
    last_read: Option<Element>,
    /// Access control lists have hidden a part of that CIB.
    is_partial: bool,
    /// For requests that do not wait for the cluster.
    timeout: Duration,
}

struct Connection {
    runtime: Runtime,
    client: Client,
    /// The same socket, to see its end.
    socket: UnixStream,
}

impl Connection {
    /// False if the daemon has closed it since it was last used: the daemon was restarted.
    fn is_open(&self) -> bool {
        let mut socket = [PollFd::new(self.socket.as_fd(), PollFlags::empty())];
        let news = poll(&mut socket, PollTimeout::ZERO);
        news.is_ok_and(|count| count == 0)
    }
}

impl LiveAccess {
    /// Nothing is connected before the first request.
    pub fn new(socket: PathBuf) -> LiveAccess {
        LiveAccess {
            socket,
            connector: None,
            connection: None,
            user: user_in_use(),
            last_read: None,
            is_partial: false,
            timeout: REQUEST_TIMEOUT,
        }
    }

    /// Access to the daemon at `socket` through connections that `connector` opens.
    pub fn through(socket: PathBuf, connector: Arc<dyn Connector>) -> LiveAccess {
        LiveAccess { connector: Some(connector), user: None, ..LiveAccess::new(socket) }
    }

    fn no_daemon(&self, reason: impl ToString) -> AccessError {
        AccessError::NoDaemon { socket: self.socket.clone(), reason: reason.to_string() }
    }

    fn open_socket(&self) -> Result<UnixStream> {
        if let Some(connector) = &self.connector {
            return connector.connect();
        }
        UnixStream::connect(&self.socket).map_err(|e| match e.kind() {
            // It may well be running.
            std::io::ErrorKind::PermissionDenied => denied(format!(
                "you may not use the cluster's socket {}: ask root to put you into the group haclient",
                self.socket.display()
            )),
            _ => self.no_daemon(e),
        })
    }

    fn connect(&self) -> Result<Connection> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|e| self.no_daemon(e))?;
        let path = self.socket.clone();
        let socket = self.open_socket()?;
        let same = socket.set_nonblocking(true).and_then(|()| socket.try_clone());
        let same = same.map_err(|e| self.no_daemon(e))?;
        let connected = runtime.block_on(client::connect(same, path, self.user.as_deref()));
        let client = connected.map_err(|error| match error {
            ConnectError::InvalidUser => {
                AccessError::Invalid("CIB_user is not a valid user name".into())
            }
            ConnectError::Transport(error) => self.no_daemon(error),
        })?;
        Ok(Connection { runtime, client, socket })
    }

    /// The patch that gives `base` this configuration, if it is known what the daemon has of that version. Other
    /// users than root may have been shown only a part of it.
    fn patch(&self, base: &Element, configuration: &Element) -> Option<String> {
        let sees_all = self.user.is_none() && nix::unistd::geteuid().is_root();
        let old = self.last_read.as_ref().filter(|old| sees_all && old.attrs().eq(base.attrs()))?;
        let mut new = old.clone();
        *new.child_mut("configuration")? = configuration.clone();
        let version = Version::of(old);
        Some(Patch::between(old, &new).to_xml(version, version.next_epoch()))
    }

    /// The CIB as the user may see it, and its version.
    fn query(&mut self, query: proto::CibQuery) -> Result<(Element, Option<proto::Version>)> {
        let reply =
            self.call(self.timeout, async |c| Ok(c.query_cib(query).await?.into_inner()))?;
        let cib = parse(&reply.xml)
            .map_err(|source| AccessError::Malformed { path: self.socket.clone(), source })?;
        self.is_partial = reply.partial;
        Ok((cib, reply.version))
    }

    /// Reads a CIB on which a commit may be based.
    fn read(&mut self, query: proto::CibQuery) -> Result<Element> {
        let (cib, _) = self.query(query)?;
        self.last_read.insert(cib.clone()).retain(|section| section.name() == "configuration");
        Ok(cib)
    }

    /// The version that a commit on top of `base` must name. Access control lists may hide the version attributes;
    /// then the current version is used, provided that the visible configuration is still that of `base`.
    fn base_version(&mut self, base: &Element) -> Result<proto::Version> {
        if base.attr("epoch").is_some() {
            return Ok(version_of(base));
        }
        let (current, version) = self.query(proto::CibQuery::default())?;
        version
            .filter(|_| current.child("configuration") == base.child("configuration"))
            .ok_or_else(|| AccessError::Stale("the part that you can read has changed".into()))
    }

    /// Runs one request, with a bound on how long it may take.
    ///
    /// # Errors
    /// See [`AccessError`].
    pub fn call<T>(
        &mut self,
        limit: Duration,
        request: impl AsyncFnOnce(&mut Client) -> std::result::Result<T, Status>,
    ) -> Result<T> {
        let mut connection = match self.connection.take().filter(Connection::is_open) {
            Some(connection) => connection,
            None => self.connect()?,
        };
        let mut answer = None;
        let client = &mut connection.client;
        wait_for(&connection.runtime, limit, pin!(async { answer = Some(request(client).await) }));
        let outcome = match answer {
            Some(answer) => answer.map_err(|status| from_status(&status)),
            None => Err(AccessError::TimedOut(limit)),
        };
        if !matches!(outcome, Err(AccessError::Lost(_))) {
            self.connection = Some(connection);
        }
        outcome
    }
}

/// Runs a request until it has ended or its time is over. This is not generic, so that it is compiled once and not
/// for every kind of request.
fn wait_for(runtime: &Runtime, limit: Duration, request: Pin<&mut dyn Future<Output = ()>>) {
    runtime.block_on(async {
        let mut request = pin!(tokio::time::timeout(limit, request));
        // A request with another limit is expected to take long.
        if let Some(notify) = ON_SLOW_REQUEST.get().filter(|_| limit == REQUEST_TIMEOUT) {
            if tokio::time::timeout(SILENT_WAIT, &mut request).await.is_ok() {
                return;
            }
            notify(limit);
        }
        // The caller sees whether there is an answer.
        let _ = request.await;
    });
}

fn denied(text: String) -> AccessError {
    AccessError::Denied(super::Denial::ByDaemon(text))
}

fn from_status(status: &Status) -> AccessError {
    let message = status.message().to_string();
    match status.code() {
        Code::Aborted => AccessError::Stale(message),
        Code::InvalidArgument => AccessError::Invalid(message),
        Code::NotFound => AccessError::NotFound(message),
        Code::DeadlineExceeded => AccessError::Undecided(message),
        Code::Unavailable | Code::Unknown | Code::Cancelled => AccessError::Lost(message),
        Code::PermissionDenied if crate::paths::is_remote_node() => {
            denied(format!("{message}; this is a remote node, so run the command on a member"))
        }
        Code::PermissionDenied | Code::Unauthenticated => denied(message),
        // Only the transport uses this code.
        Code::OutOfRange => AccessError::Refused(
            "the request or its reply is too large; split the change, or query a smaller part"
                .into(),
        ),
        Code::FailedPrecondition
        | Code::ResourceExhausted
        | Code::AlreadyExists
        | Code::Unimplemented
        | Code::Internal
        | Code::DataLoss
        | Code::Ok => AccessError::Refused(message),
    }
}

impl Note {
    /// A commit without its change. Who makes it the daemon knows by the socket.
    pub fn request(&self) -> proto::CommitRequest {
        let trial_s = self.trial.map_or(0, |t| u32::try_from(t.as_secs()).unwrap_or(u32::MAX));
        proto::CommitRequest {
            command: self.command.clone(),
            reason: self.reason.clone(),
            trial_s,
            awaited: self.awaited.clone(),
            settles: self.settles,
            orderly: !self.is_plain,
            renames: self.renames.to_map(),
            reverts_since_ms: self.reverts_since_ms.unwrap_or(0),
            by_agent: is_agent(),
            ..proto::CommitRequest::default()
        }
    }
}

/// The command line of this process, without secrets; nothing if it has no arguments.
fn command_line(arguments: impl Iterator<Item = String>) -> Option<String> {
    let mut words: Vec<String> = arguments.collect();
    let program = words.first_mut()?;
    *program = program.rsplit('/').next().unwrap_or_default().to_string();
    let words = Some(words).filter(|words| words.len() > 1)?;
    Some(without_secrets(words.iter().map(String::as_str), &[]))
}

/// What is kept of a command: the line as it was typed, where that is what this process is for.
fn typed(command: &str) -> String {
    let name = command.split(' ').next().unwrap_or_default();
    let is_it = |line: &String| line.split(' ').take(2).any(|word| word == name);
    command_line(std::env::args()).filter(is_it).unwrap_or_else(|| command.to_string())
}

/// An update as it is sent: without control characters, and with the command that a permanent one is recorded by.
fn checked(mut update: proto::AttributeUpdate) -> Result<proto::AttributeUpdate> {
    refuse_unfit(&update.name)?;
    refuse_unfit(update.value.as_deref().unwrap_or_default())?;
    if !update.transient {
        update.by_agent = is_agent();
        update.command = command_line(std::env::args()).unwrap_or_default();
    }
    Ok(update)
}

fn version_of(cib: &Element) -> proto::Version {
    let Version { admin_epoch, epoch, num_updates } = Version::of(cib);
    proto::Version { admin_epoch, epoch, num_updates }
}

impl Access for LiveAccess {
    fn is_live(&self) -> bool {
        true
    }

    fn act_as(&mut self, user: &str) {
        self.user = Some(user.to_string()).filter(|name| !name.is_empty());
        self.connection = None;
        self.last_read = None;
    }

    fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
    }

    fn cib(&mut self) -> Result<Element> {
        self.read(proto::CibQuery::default())
    }

    fn cib_without_history(&mut self) -> Result<Element> {
        self.read(proto::CibQuery { without_history: true, ..proto::CibQuery::default() })
    }

    fn sight(&mut self) -> Result<Sight> {
        match (self.is_partial, &self.user) {
            (false, _) => Ok(Sight::Whole),
            (true, None) => {
                let whole = self.connector.as_ref().map(|it| it.whole_cib()).transpose()?;
                Ok(whole.flatten().map_or(Sight::Part, Sight::PartOf))
            }
            (true, Some(_)) => {
                let mut own = LiveAccess { user: None, ..LiveAccess::new(self.socket.clone()) };
                let (cib, _) = own.query(proto::CibQuery::default())?;
                Ok(if own.is_partial { Sight::Part } else { Sight::PartOf(cib) })
            }
        }
    }

    fn commit(&mut self, base: &Element, configuration: &Element, command: &str) -> Result<()> {
        let note = Note { command: typed(command), is_plain: true, ..Note::default() };
        self.commit_noted(base, configuration, &note)
    }

    fn commit_noted(&mut self, base: &Element, configuration: &Element, note: &Note) -> Result<()> {
        use proto::commit_request::Change;
        let whole = || Change::Configuration(configuration.to_string());
        let change = self.patch(base, configuration).map_or_else(whole, Change::Patch);
        let (Change::Patch(text) | Change::Configuration(text)) = &change;
        refuse_unfit(text)?;
        let request = proto::CommitRequest {
            base: Some(self.base_version(base)?),
            change: Some(change),
            schema: base.attr("validate-with").unwrap_or_default().into(),
            feature_set: base.attr(super::FEATURE_SET).unwrap_or_default().into(),
            ..note.request()
        };
        self.call(self.timeout, async |c| {
            c.commit(request).await.map(|reply| announce(&reply.get_ref().provisional))
        })
    }

    fn raise_admin_epoch(
        &mut self,
        base: &Element,
        document: &Element,
        command: &str,
    ) -> Result<()> {
        let old = Version::of(base);
        let new = Version { admin_epoch: Version::of(document).admin_epoch, ..old.next_epoch() };
        let mut wanted = base.clone();
        super::take_versions(&mut wanted, document);
        new.write(&mut wanted);
        if let Some(configuration) = document.child("configuration") {
            wanted.child_or_insert("configuration").clone_from(configuration);
        }

        let patch = Patch::between(base, &wanted).to_xml(old, new);
        refuse_unfit(&patch)?;
        let note = Note { command: typed(command), is_plain: true, ..Note::default() };
        let request = proto::CommitRequest {
            base: Some(self.base_version(base)?),
            change: Some(proto::commit_request::Change::Patch(patch)),
            ..note.request()
        };
        self.call(self.timeout, async |client| client.commit(request).await.map(drop))
    }

    fn confirm(&mut self, version: proto::Version, note: &Note) -> Result<()> {
        let request =
            proto::CommitRequest { settles: Some(version), always: true, ..note.request() };
        self.call(self.timeout, async |c| {
            c.commit(request).await.map(|reply| announce(&reply.get_ref().provisional))
        })
    }

    fn revisions(&mut self, of: Option<proto::Version>) -> Result<proto::RevisionReply> {
        let query = proto::RevisionQuery { version: of };
        self.call(self.timeout, async |c| Ok(c.revisions(query).await?.into_inner()))
    }

    fn bump(&mut self) -> Result<()> {
        let note = Note { command: typed("cibadmin --bump"), ..Note::default() };
        let request = proto::CommitRequest { always: true, ..note.request() };
        self.call(self.timeout, async |c| {
            c.commit(request).await.map(|reply| announce(&reply.get_ref().provisional))
        })
    }

    fn update_attribute(&mut self, update: &proto::AttributeUpdate) -> Result<()> {
        let update = checked(update.clone())?;
        self.call(self.timeout, async |c| {
            c.update_attribute(update).await.map(|reply| announce(&reply.get_ref().provisional))
        })
    }

    fn update_attributes(&mut self, updates: Updates) -> Result<()> {
        let (sender, receiver) = tokio::sync::mpsc::channel(READ_AHEAD);
        let reader = std::thread::spawn(move || {
            for update in updates {
                if sender.blocking_send(checked(update?)?).is_err() {
                    break;
                }
            }
            Ok(())
        });
        let outcome = self.call(FOR_EVER, async |c| {
            let mut answers = c.update_attributes(ReceiverStream::new(receiver)).await?;
            while answers.get_mut().message().await?.is_some() {}
            Ok(())
        });
        match outcome {
            Ok(()) => reader.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            Err(error) => Err(error),
        }
    }

    fn transient(&mut self, name: &str) -> Result<Vec<proto::Attribute>> {
        let query =
            proto::AttributeQuery { name: name.into(), transient: true, ..Default::default() };
        self.call(self.timeout, async |c| {
            Ok(c.query_attributes(query).await?.into_inner().attributes)
        })
    }

    fn update_ticket(&mut self, update: &proto::TicketUpdate) -> Result<()> {
        refuse_unfit(&update.ticket)?;
        update.set.iter().try_for_each(|(name, value)| {
            refuse_unfit(name)?;
            refuse_unfit(value)
        })?;
        let update = update.clone();
        self.call(self.timeout, async |c| c.update_ticket(update).await.map(drop))
    }

    fn update_secret(&mut self, update: &proto::SecretUpdate) -> Result<()> {
        let update = update.clone();
        self.call(self.timeout, async |c| c.update_secret(update).await.map(drop))
    }

    fn cleanup(&mut self, request: &proto::CleanupRequest) -> Result<Vec<String>> {
        let request = request.clone();
        self.call(self.timeout, async |c| Ok(c.cleanup(request).await?.into_inner().cleaned))
    }

    fn fail(&mut self, request: &proto::FailRequest) -> Result<()> {
        let request = request.clone();
        self.call(self.timeout, async |c| c.fail(request).await.map(drop))
    }

    fn fence(&mut self, request: &proto::FenceRequest) -> Result<String> {
        let request = request.clone();
        let limit = Duration::from_millis(request.timeout_ms) + REQUEST_TIMEOUT;
        let reply = self.call(limit, async |c| Ok(c.fence(request).await?.into_inner()))?;
        if reply.success {
            return Ok(reply.message);
        }
        Err(AccessError::NotFenced { cause: reply.refusal(), reason: reply.message })
    }

    fn state(&mut self, wait: Option<Duration>) -> Result<proto::StateReply> {
        let limit = wait.unwrap_or(Duration::ZERO);
        let request = proto::StateRequest {
            timeout_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
        };
        match wait {
            None => self.call(self.timeout, async |c| Ok(c.state(request).await?.into_inner())),
            Some(limit) => {
                let bound = limit + Duration::from_secs(1);
                match self.call(bound, async |c| Ok(c.wait_idle(request).await?.into_inner())) {
                    Err(AccessError::Undecided(_)) => Err(AccessError::TimedOut(limit)),
                    outcome => outcome,
                }
            }
        }
    }

    fn events(&mut self, query: &proto::EventQuery) -> Result<Vec<proto::Event>> {
        let query = query.clone();
        self.call(self.timeout, async |c| {
            let mut stream = c.events(query).await?.into_inner();
            let mut events = Vec::new();
            while let Some(event) = stream.message().await? {
                events.push(event);
            }
            Ok(events)
        })
    }

    fn follow(
        &mut self,
        after: Option<u64>,
        take: &mut dyn FnMut(proto::Event) -> bool,
    ) -> Result<()> {
        let request = proto::WatchRequest { history: false, after };
        self.call(FOR_EVER, async |c| {
            let mut stream = c.watch(request).await?.into_inner();
            while let Some(event) = stream.message().await? {
                if !take(event) {
                    break;
                }
            }
            Ok(())
        })
    }

    fn inputs(&mut self) -> Result<proto::InputList> {
        self.call(self.timeout, async |c| Ok(c.inputs(proto::Empty {}).await?.into_inner()))
    }

    fn input(&mut self, name: &str) -> Result<Element> {
        let query = proto::InputQuery { name: name.into() };
        let reply = self.call(self.timeout, async |c| Ok(c.input(query).await?.into_inner()))?;
        parse(&reply.xml)
            .map_err(|source| AccessError::Malformed { path: format!("{name}.xml").into(), source })
    }

    fn read_file(&mut self, query: &proto::FileQuery) -> Result<Vec<proto::FileCopy>> {
        let query = query.clone();
        self.call(self.timeout, async |c| Ok(c.read_file(query).await?.into_inner().copies))
    }

    fn query_nodes(&mut self, topic: &Topic, nodes: &[String]) -> Result<Vec<proto::FileCopy>> {
        let query = proto::NodeQuery { topic: topic.encode(), nodes: nodes.into() };
        self.call(self.timeout + topic.timeout(), async |c| {
            Ok(c.query_nodes(query).await?.into_inner().copies)
        })
    }

    fn observations(&mut self) -> Result<proto::ObservationReply> {
        self.call(self.timeout, async |c| Ok(c.observations(proto::Empty {}).await?.into_inner()))
    }

    fn archived_incidents(&mut self, names: &[String]) -> Result<proto::ArchiveReply> {
        let query = proto::ArchiveQuery { names: names.into() };
        self.call(self.timeout, async |c| Ok(c.archived_incidents(query).await?.into_inner()))
    }

    fn give_file(&mut self, gift: &proto::FileGift) -> Result<Vec<proto::FileCopy>> {
        let gift = gift.clone();
        self.call(self.timeout, async |c| Ok(c.give_file(gift).await?.into_inner().copies))
    }

    fn run_command(&mut self, request: &proto::CommandRequest) -> Result<Vec<proto::FileCopy>> {
        let request = request.clone();
        let limit = Duration::from_millis(request.timeout_ms) + REQUEST_TIMEOUT;
        self.call(limit, async |c| Ok(c.run_command(request).await?.into_inner().copies))
    }

    fn reload(&mut self, request: &proto::ReloadRequest) -> Result<Vec<proto::NodeReload>> {
        let request = request.clone();
        self.call(self.timeout, async |c| Ok(c.reload(request).await?.into_inner().nodes))
    }

    fn change_nodes(&mut self, config: &str) -> Result<()> {
        let request = proto::NodesRequest { config: config.to_string() };
        self.call(self.timeout, async |c| c.change_nodes(request).await.map(drop))
    }

    fn shutdown(&mut self, back_within: Option<Duration>) -> Result<()> {
        let ms = back_within.map_or(0, |d| u64::try_from(d.as_millis()).unwrap_or(u64::MAX));
        let request = proto::ShutdownRequest { back_within_ms: ms };
        match self.call(self.timeout, async |c| c.shutdown(request).await.map(drop)) {
            // It may be faster than its answer.
            Err(AccessError::Lost(_)) => Ok(()),
            outcome => outcome,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_line_is_kept_as_it_was_typed_but_for_secrets() {
        let line = |text: &str| command_line(text.split(' ').map(str::to_string));
        let kept = "crm_resource -r ****** -p passwd ****** ******".to_string();
        assert_eq!(line("/usr/sbin/crm_resource -r f -p passwd -v hush"), Some(kept));
        assert_eq!(line("crm"), None, "a prompt says nothing");
    }

    #[test]
    fn a_commit_of_unknown_fate_is_reported_in_the_words_of_the_daemon() {
        let text = "the change was made here, but too few disks have confirmed it";
        assert_eq!(from_status(&Status::deadline_exceeded(text)).to_string(), text);
    }

    #[test]
    fn an_oversized_request_is_not_reported_in_the_words_of_the_transport() {
        let error = from_status(&Status::out_of_range("Error, decoded message length too large"));
        assert!(error.to_string().contains("is too large; split the change"), "{error}");
    }
}
