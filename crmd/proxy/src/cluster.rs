//! What the proxy needs from the daemon.

use std::sync::Arc;

use crm_api::proto::{
    Attribute, AttributeQuery, AttributeUpdate, CleanupRequest, CommitRequest, FailRequest,
    FenceReply, FenceRequest, StateReply,
};
use crm_core::cib::{Element, Version};
use tokio::sync::Semaphore;
use tonic::{Code, Status};

/// The requests of the daemon's API, made with the access rights of one remote node.
#[tonic::async_trait]
pub trait Cluster: Send + Sync {
    /// The part of the CIB that the node may read, and the version of the whole.
    async fn cib(&self) -> Result<(Element, Version), Status>;
    /// Membership, quorum and fencing in progress.
    async fn state(&self) -> Result<StateReply, Status>;
    /// Reads node attributes.
    async fn attributes(&self, query: AttributeQuery) -> Result<Vec<Attribute>, Status>;
    /// Sets or deletes a node attribute.
    async fn update_attribute(&self, update: AttributeUpdate) -> Result<(), Status>;
    /// Changes the configuration.
    async fn commit(&self, commit: CommitRequest) -> Result<(), Status>;
    /// Erases operation history or fencing history.
    async fn cleanup(&self, cleanup: CleanupRequest) -> Result<(), Status>;
    /// Records a failure of a resource.
    async fn fail(&self, failure: FailRequest) -> Result<(), Status>;
    /// Fences a node.
    async fn fence(&self, fence: FenceRequest) -> Result<FenceReply, Status>;
}

/// What the sessions of one connection share.
pub(crate) struct Host {
    /// The name of the remote node, which its host does not know.
    pub node: String,
    pub cluster: Arc<dyn Cluster>,
    /// One permit, so that a host occupies one thread at most.
    thread: Semaphore,
}

impl Host {
    pub fn new(node: String, cluster: Arc<dyn Cluster>) -> Host {
        Host { node, cluster, thread: Semaphore::new(1) }
    }

    /// Runs CPU-intensive work on the thread pool.
    pub async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        let _permit = self.thread.acquire().await;
        tokio::task::spawn_blocking(work).await.map_err(|error| Status::internal(error.to_string()))
    }

    /// Logs why a request has failed. Pacemaker's protocols carry only a number back to the command.
    pub fn log_refusal(&self, request: &str, why: &str) {
        let text = format!("{request} from remote node {} has failed: {why}", self.node);
        tracing::warn!("{}", crm_core::redact::one_line(&text, 1024));
    }
}

/// Pacemaker's legacy return codes: negative errno values, and its own from 201 on.
pub(crate) mod rc {
    pub const NOT_PERMITTED: i32 = -1;
    pub const NO_SUCH: i32 = -6;
    pub const TOO_BIG: i32 = -7;
    pub const AGAIN: i32 = -11;
    pub const DENIED: i32 = -13;
    pub const EXISTS: i32 = -17;
    pub const INVALID: i32 = -22;
    pub const TIMED_OUT: i32 = -62;
    pub const UNSUPPORTED: i32 = -95;
    pub const NOT_CONNECTED: i32 = -107;
    pub const GENERIC: i32 = -201;
    pub const SCHEMA: i32 = -203;
    pub const OLD_DATA: i32 = -205;
    pub const PATCH_FAILED: i32 = -206;
}

/// A failed request.
#[derive(Debug)]
pub(crate) struct Failure {
    /// One of [`rc`].
    pub rc: i32,
    /// The reason, for the log.
    pub why: String,
}

impl Failure {
    pub fn new(rc: i32, why: impl Into<String>) -> Failure {
        Failure { rc, why: why.into() }
    }

    pub fn unsupported() -> Failure {
        Failure::new(
            rc::UNSUPPORTED,
            "it is not supported on remote nodes; run the command on a member",
        )
    }
}

impl From<Status> for Failure {
    fn from(status: Status) -> Failure {
        let rc = match status.code() {
            Code::PermissionDenied => rc::DENIED,
            Code::NotFound => rc::NO_SUCH,
            Code::InvalidArgument => rc::SCHEMA,
            Code::Aborted => rc::OLD_DATA,
            Code::FailedPrecondition => rc::AGAIN,
            Code::DeadlineExceeded => rc::TIMED_OUT,
            Code::Unavailable => rc::NOT_CONNECTED,
            _ => rc::GENERIC,
        };
        Failure::new(rc, status.message())
    }
}

/// The single child of the element `wrapper` in a message.
pub(crate) fn payload<'a>(message: &'a Element, wrapper: &str) -> Option<&'a Element> {
    message.child(wrapper)?.children().next()
}

/// An attribute as a number; 0 if it is missing or malformed.
pub(crate) fn number<T: std::str::FromStr + Default>(element: &Element, name: &str) -> T {
    element.attr(name).and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// An attribute as a string; empty if it is missing.
pub(crate) fn text(element: &Element, name: &str) -> String {
    element.attr(name).unwrap_or_default().into()
}

/// Copies attributes of a request into its reply.
pub(crate) fn echo(mut reply: Element, request: &Element, names: &[&str]) -> Element {
    for name in names {
        request.attr(name).into_iter().for_each(|value| reply.set_attr(name, value));
    }
    reply
}

/// Confirms that a request was received.
pub(crate) fn ack() -> Element {
    Element::new("ack").with("status", "0")
}
