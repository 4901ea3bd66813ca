//! Where commands read and change the CIB: a file (`CIB_file`) or the daemon on this node.
//!
//! Every command works through [`Access`], so that the same code serves both.

mod file;
mod live;
pub mod shadow;

use std::path::PathBuf;
use std::time::Duration;

use crm_api::proto;
use crm_api::topic::Topic;
use crm_core::cib::{Element, ParseError};
use crm_core::model::change::Renames;
use crm_core::model::status::{self, NodeState};

pub use file::FileAccess;
pub use file::is_in_group;
pub use live::{Connector, LiveAccess, on_provisional_commit, on_slow_request};

/// The attribute of a CIB that selects the scheduler's rules, together with the schema.
const FEATURE_SET: &str = "crm_feature_set";

/// Gives `base` the schema and the feature set that `document` names, which a commit on top of it then asks for.
pub fn take_versions(base: &mut Element, document: &Element) {
    for name in ["validate-with", FEATURE_SET] {
        if let Some(value) = document.attr(name) {
            base.set_attr(name, value);
        }
    }
}

/// On a remote node the socket exists only while a member is connected.
fn no_daemon(socket: &std::path::Path, reason: &str) -> String {
    let cause = format!("{}: {reason}", socket.display());
    if crate::paths::is_remote_node() {
        return format!(
            "no member is connected to this remote node ({cause}); 'crm cluster start' starts its daemon, and \
             'crm status' on a member shows why it is offline"
        );
    }
    if crate::paths::is_in_no_cluster() {
        return format!(
            "the cluster is not running on this node, and there is no {}; 'crm cluster init' creates a cluster, and \
             'crm cluster join' joins one",
            crate::paths::cluster_conf().display()
        );
    }
    format!("the cluster is not running on this node ({cause}); start it with 'crm cluster start'")
}

/// Why a request was not carried out. Unless a variant says otherwise, nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// There is no daemon to talk to.
    #[error("{}", no_daemon(socket, reason))]
    NoDaemon {
        /// The socket that was tried.
        socket: PathBuf,
        /// What the system said.
        reason: String,
    },
    /// This user may not do that, or may not talk to the daemon at all.
    #[error("{0}")]
    Denied(Denial),
    /// The file cannot be read or written.
    #[error("{}: {source}", path.display())]
    File {
        /// Which file.
        path: PathBuf,
        /// What the system said.
        source: std::io::Error,
    },
    /// The document is not XML.
    #[error("{}: {source}", path.display())]
    Malformed {
        /// Which file.
        path: PathBuf,
        /// Where and why.
        source: ParseError,
    },
    /// Somebody else committed since the base was read.
    #[error("the configuration was changed by somebody else meanwhile: {0}")]
    Stale(String),
    /// The cluster may not or will not do it now (no quorum, no coordinator, ...).
    #[error("{0}")]
    Refused(String),
    /// A node was not fenced, or its fencing was not confirmed.
    #[error("{reason}")]
    NotFenced {
        /// Why, as far as programs tell that apart.
        cause: proto::FenceRefusal,
        /// Why, in words.
        reason: String,
    },
    /// The request makes no sense to the cluster.
    #[error("{0}")]
    Invalid(String),
    /// Something named in the request does not exist.
    #[error("{0}")]
    NotFound(String),
    /// No answer in time. The request may still be carried out.
    #[error("no answer within {}", humantime(*.0))]
    TimedOut(Duration),
    /// The daemon answered that it does not know whether the request takes effect.
    #[error("{0}")]
    Undecided(String),
    /// The connection broke in mid-request. Whether it was carried out is not known.
    #[error("the connection to the daemon was lost before it answered: {0}")]
    Lost(String),
    /// Only a running cluster can do this.
    #[error(
        "{0} needs the running cluster, and a file is in use (CIB_file, CIB_shadow or 'cib use')"
    )]
    NeedsCluster(&'static str),
}

/// Why a user was refused.
#[derive(Debug, thiserror::Error)]
pub enum Denial {
    /// The access control lists of a file forbid the request. The detail names the forbidden change.
    #[error("Permission denied{}", .0.as_ref().map(|detail| format!(": {detail}")).unwrap_or_default())]
    ByFile(Option<String>),
    /// The daemon has refused the request, or its socket is closed to this user.
    #[error("{0}")]
    ByDaemon(String),
}

fn humantime(d: Duration) -> String {
    if d.subsec_millis() == 0 {
        format!("{} s", d.as_secs())
    } else {
        format!("{} ms", d.as_millis())
    }
}

/// The result of a request.
pub type Result<T> = std::result::Result<T, AccessError>;

/// What is kept with a commit beside the change.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Note {
    /// By which command; no secret may be in it.
    pub command: String,
    /// Why, in the words of who commits.
    pub reason: String,
    /// The cluster takes it back after this time, unless it is confirmed.
    pub trial: Option<Duration>,
    /// If these resources are up when that time ends, the cluster confirms the commit itself.
    pub awaited: Vec<String>,
    /// The commit whose trial ends with this one.
    pub settles: Option<proto::Version>,
    /// It reverts what was committed at this time, in milliseconds of the epoch, so the failures since then are cleared.
    pub reverts_since_ms: Option<u64>,
    /// Removed and renamed resources become orphans, as the users of Pacemaker's commands expect.
    pub is_plain: bool,
    /// The resources that it renames.
    pub renames: Renames,
}

/// How much of the CIB the user may read.
#[derive(Clone, Debug, Default)]
pub enum Sight {
    /// All of it.
    #[default]
    Whole,
    /// A part. The process acts for that user, and has this whole CIB.
    PartOf(Element),
    /// A part, and the process may not read more.
    Part,
}

impl Sight {
    /// Whether something is hidden from the user.
    pub fn is_partial(&self) -> bool {
        !matches!(self, Sight::Whole)
    }
}

/// A CIB that can be read and changed, and the cluster behind it where there is one.
pub trait Access {
    /// True for a running cluster, false for a file.
    fn is_live(&self) -> bool;

    /// Asks for another user from now on, as `CIB_user` does: he gets what the access control lists allow him.
    /// Only those may do that who may do everything. An empty name is the one who runs this.
    fn act_as(&mut self, _user: &str) {}

    /// Sets how long requests that do not wait for the cluster may take from now on.
    fn set_timeout(&mut self, _timeout: Duration) {}

    /// The whole `cib` element as it is now, status included.
    ///
    /// # Errors
    /// See [`AccessError`].
    fn cib(&mut self) -> Result<Element>;

    /// As [`cib`](Access::cib), for a caller that does not read the operation history, which may be left out. In a large
    /// cluster it is nearly all of the document.
    ///
    /// # Errors
    /// See [`AccessError`].
    fn cib_without_history(&mut self) -> Result<Element> {
        self.cib()
    }

    /// Whether access control lists have hidden anything from the last [`cib`](Access::cib). A prediction needs all of it.
    ///
    /// # Errors
    /// See [`AccessError`].
    fn sight(&mut self) -> Result<Sight> {
        Ok(Sight::Whole)
    }

    /// Replaces the configuration, provided that the one in force is still that of `base`.
    ///
    /// `configuration` is the new `configuration` element, valid in the schema that `base` names,
    /// which may be another one than was read; `command` is kept with the commit.
    ///
    /// # Errors
    /// [`AccessError::Stale`] if somebody committed since `base` was read; see [`AccessError`].
    fn commit(&mut self, base: &Element, configuration: &Element, command: &str) -> Result<()>;

    /// As [`commit`](Access::commit), with all that can be kept with it.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file if it is to be taken back; see [`commit`](Access::commit).
    fn commit_noted(&mut self, base: &Element, configuration: &Element, note: &Note) -> Result<()> {
        if note.trial.is_some() {
            return Err(AccessError::NeedsCluster("a commit with automatic rollback"));
        }
        self.commit(base, configuration, &note.command)
    }

    /// Ends the trial of a commit: it stays.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file; [`AccessError::Refused`] if it is on trial no longer.
    fn confirm(&mut self, _version: proto::Version, _note: &Note) -> Result<()> {
        Err(AccessError::NeedsCluster("confirming a commit"))
    }

    /// The commits that the cluster remembers, newest first, or one of them with the configuration
    /// before and after it.
    ///
    /// # Errors
    /// [`AccessError::NotFound`] if that one is not known, [`AccessError::NeedsCluster`] for a file.
    fn revisions(&mut self, _of: Option<proto::Version>) -> Result<proto::RevisionReply> {
        Err(AccessError::NeedsCluster("the history of the configuration"))
    }

    /// Puts a whole document in place of the one in force, with the schema and feature set that it names. A cluster
    /// takes the configuration only: its versions and its status are its own.
    ///
    /// # Errors
    /// See [`commit`](Access::commit).
    fn replace(&mut self, base: &Element, document: &Element, command: &str) -> Result<()> {
        let mut base = base.clone();
        take_versions(&mut base, document);
        let configuration = document.child("configuration").cloned();
        let configuration = configuration.unwrap_or_else(|| Element::new("configuration"));
        self.commit(&base, &configuration, command)
    }

    /// Like [`replace`](Access::replace), but a cluster also takes the document's higher `admin_epoch`.
    ///
    /// # Errors
    /// See [`commit`](Access::commit).
    fn raise_admin_epoch(
        &mut self,
        base: &Element,
        document: &Element,
        command: &str,
    ) -> Result<()> {
        self.replace(base, document, command)
    }

    /// Raises the configuration's epoch and changes nothing else.
    ///
    /// # Errors
    /// See [`AccessError`].
    fn bump(&mut self) -> Result<()>;

    /// Sets or deletes a node attribute.
    ///
    /// # Errors
    /// [`AccessError::NotFound`] for an unknown node; see [`AccessError`].
    fn update_attribute(&mut self, update: &proto::AttributeUpdate) -> Result<()>;

    /// Makes updates in their order, as they come, up to the first error.
    ///
    /// # Errors
    /// Those of `updates`, and of [`Access::update_attribute`].
    fn update_attributes(&mut self, mut updates: Updates) -> Result<()> {
        updates.try_for_each(|update| self.update_attribute(&update?))
    }

    /// The values of a transient attribute on every node that has or had it. A cluster knows more
    /// than its CIB has: private attributes, values that wait, and what was deleted (empty).
    ///
    /// # Errors
    /// See [`AccessError`].
    fn transient(&mut self, name: &str) -> Result<Vec<proto::Attribute>> {
        let cib = self.cib()?;
        let value = |state: NodeState<'_>| {
            let (node, value) = (state.name()?.into(), state.attribute(name)?.into());
            Some(proto::Attribute { node, name: name.into(), value })
        };
        Ok(status::node_states(&cib).filter_map(value).collect())
    }

    /// Sets or deletes attributes of a ticket, or forgets it.
    ///
    /// # Errors
    /// See [`AccessError`].
    fn update_ticket(&mut self, update: &proto::TicketUpdate) -> Result<()>;

    /// Sets or deletes a parameter that is kept out of the configuration, on every node.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file; see [`AccessError`].
    fn update_secret(&mut self, update: &proto::SecretUpdate) -> Result<()>;

    /// Forgets operation history and failures; returns `resource on node` for each.
    ///
    /// # Errors
    /// See [`AccessError`].
    fn cleanup(&mut self, request: &proto::CleanupRequest) -> Result<Vec<String>>;

    /// Records a failure of a resource.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file; see [`AccessError`].
    fn fail(&mut self, request: &proto::FailRequest) -> Result<()>;

    /// Fences a node, or records that a human did.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file; see [`AccessError`].
    fn fence(&mut self, request: &proto::FenceRequest) -> Result<String>;

    /// What the cluster is doing; with `wait`, only once it is idle or the time is over.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file, [`AccessError::TimedOut`]; see [`AccessError`].
    fn state(&mut self, wait: Option<Duration>) -> Result<proto::StateReply>;

    /// What has happened, as far as this node's daemon has kept it; oldest first.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file; see [`AccessError`].
    fn events(&mut self, query: &proto::EventQuery) -> Result<Vec<proto::Event>>;

    /// Hands over events as they happen, until `take` says no or the daemon ends. With the number of an event,
    /// what this node has recorded after that one comes first.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file; see [`AccessError`].
    fn follow(
        &mut self,
        _after: Option<u64>,
        _take: &mut dyn FnMut(proto::Event) -> bool,
    ) -> Result<()> {
        Err(AccessError::NeedsCluster("following events"))
    }

    /// The transition inputs that this node's daemon has kept.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file; see [`AccessError`].
    fn inputs(&mut self) -> Result<proto::InputList>;

    /// One of them: the CIB as the scheduler saw it.
    ///
    /// # Errors
    /// [`AccessError::NotFound`] if it is not on this node, [`AccessError::NeedsCluster`] for a
    /// file; see [`AccessError`].
    fn input(&mut self, name: &str) -> Result<Element>;

    /// A configuration file as members of the cluster have it.
    ///
    /// # Errors
    /// [`AccessError::Invalid`] for a file that nodes do not show, [`AccessError::NeedsCluster`]
    /// for a CIB file; see [`AccessError`].
    fn read_file(&mut self, query: &proto::FileQuery) -> Result<Vec<proto::FileCopy>>;

    /// Asks these members, or all, about their own machines. Returns the reply of each.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file; see [`AccessError`].
    fn query_nodes(&mut self, _topic: &Topic, _nodes: &[String]) -> Result<Vec<proto::FileCopy>> {
        Err(AccessError::NeedsCluster("asking the nodes"))
    }

    /// What the members have found out about their machines. Nothing for a file.
    ///
    /// # Errors
    /// See [`AccessError`].
    fn observations(&mut self) -> Result<proto::ObservationReply> {
        Ok(proto::ObservationReply::default())
    }

    /// Documents of this node's archive of incidents. By default, the archive is empty.
    ///
    /// # Errors
    /// See [`AccessError`].
    fn archived_incidents(&mut self, _names: &[String]) -> Result<proto::ArchiveReply> {
        Ok(proto::ArchiveReply { node: self.inputs()?.node, ..proto::ArchiveReply::default() })
    }

    /// Lets every member read cluster.conf again.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file; see [`AccessError`].
    fn reload(&mut self, request: &proto::ReloadRequest) -> Result<Vec<proto::NodeReload>>;

    /// Gives the running cluster the node list of this cluster.conf, which must have been made from
    /// the present one. Returns when it counts.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file; see [`AccessError`].
    fn change_nodes(&mut self, _config: &str) -> Result<()> {
        Err(AccessError::NeedsCluster("a change of the node list"))
    }

    /// Writes a configuration file on members.
    ///
    /// # Errors
    /// [`AccessError::Invalid`] for a file that nodes do not show, [`AccessError::NeedsCluster`]
    /// for a CIB file; see [`AccessError`].
    fn give_file(&mut self, _gift: &proto::FileGift) -> Result<Vec<proto::FileCopy>> {
        Err(AccessError::NeedsCluster("copying files"))
    }

    /// Runs a command on members; the content of an answer is what it has printed.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file; see [`AccessError`].
    fn run_command(&mut self, _request: &proto::CommandRequest) -> Result<Vec<proto::FileCopy>> {
        Err(AccessError::NeedsCluster("running a command on nodes"))
    }

    /// Stops this node's daemon cleanly. With a time, it is expected back within it: services go
    /// on, and nobody is fenced.
    ///
    /// # Errors
    /// [`AccessError::NeedsCluster`] for a file; see [`AccessError`].
    fn shutdown(&mut self, back_within: Option<Duration>) -> Result<()>;
}

/// Refuses what no document can hold, whoever it comes from: nothing could read the CIB after that.
fn refuse_unfit(text: &str) -> Result<()> {
    crm_language::unfit(text).map_or(Ok(()), |why| Err(AccessError::Invalid(why)))
}

/// Updates of attributes from a source that may take its time.
pub type Updates = Box<dyn Iterator<Item = Result<proto::AttributeUpdate>> + Send>;

/// What the environment says: the copy that `CIB_shadow` names, or else the [`origin`]. Nothing is
/// opened yet; a copy that does not exist is an error at the first request, and never the cluster.
pub fn open() -> Box<dyn Access> {
    match shadow::in_use() {
        Some(name) => Box::new(FileAccess::new(shadow::path(&name))),
        None => origin(),
    }
}

/// The file that [`open`] works on; none if that is the cluster.
pub fn file_in_use() -> Option<PathBuf> {
    let copy = shadow::in_use().map(|name| shadow::path(&name));
    copy.or_else(|| std::env::var_os("CIB_file").filter(|f| !f.is_empty()).map(PathBuf::from))
}

/// What copies are made of and committed to: `CIB_file` or, without it, the cluster.
pub fn origin() -> Box<dyn Access> {
    match std::env::var_os("CIB_file").filter(|f| !f.is_empty()) {
        Some(file) => Box::new(FileAccess::new(file.into())),
        None => Box::new(LiveAccess::new(socket_path())),
    }
}

/// The user whom the environment names as the one for whom everything is asked.
fn user_in_use() -> Option<String> {
    std::env::var("CIB_user").ok().filter(|name| !name.is_empty())
}

/// The daemon's socket: `crm.sock` in `CRM_RUN_DIR` or `/run/crm`.
pub fn socket_path() -> PathBuf {
    crate::paths::run().join("crm.sock")
}
