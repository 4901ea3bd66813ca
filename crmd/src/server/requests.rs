//! Sends requests to the controller, and converts its refusals to gRPC status codes.

use std::time::Duration;

use crm_core::cib::{Element, Version};
use crmd_core::controller::{Refusal, Reply, Request as Wanted};
use tokio::sync::{mpsc, oneshot};
use tonic::Status;

/// The timeout of a request that does not set its own.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A message from a local client to the main loop.
#[derive(Debug)]
pub enum ToController {
    /// A request, and the channel for its reply.
    Request(Wanted, oneshot::Sender<Reply>),
    /// Stop cleanly.
    Stop,
    /// Exit and leave the resources running; the next daemon is expected within this time. The channel returns
    /// the reason for a refusal.
    Restart(Duration, oneshot::Sender<Result<(), String>>),
}

/// The version of the CIB against which a request is authorized.
pub(super) struct CurrentCib {
    pub(super) cib: Element,
    pub(super) version: Version,
    pub(super) quorate: bool,
}

/// The server's end of the channel to the main loop.
#[derive(Clone)]
pub(super) struct ControllerHandle(pub(super) mpsc::Sender<ToController>);

impl ControllerHandle {
    pub(super) async fn send(&self, message: ToController) -> Result<(), Status> {
        self.0.send(message).await.map_err(|_| stopping())
    }

    pub(super) async fn restart(&self, within: Duration) -> Result<(), Status> {
        let (sender, verdict) = oneshot::channel();
        self.send(ToController::Restart(within, sender)).await?;
        verdict.await.map_err(|_| stopping())?.map_err(Status::failed_precondition)
    }

    /// Submits a request without waiting for the reply.
    pub(super) async fn submit(&self, wanted: Wanted) -> Result<oneshot::Receiver<Reply>, Status> {
        let (sender, receiver) = oneshot::channel();
        self.send(ToController::Request(wanted, sender)).await?;
        Ok(receiver)
    }

    /// Submits a request and waits for the reply.
    pub(super) async fn ask(&self, wanted: Wanted, timeout: Duration) -> Result<Reply, Status> {
        await_reply(self.submit(wanted).await?, timeout).await
    }

    /// Submits a request whose reply has no content, and waits for it.
    pub(super) async fn done(&self, wanted: Wanted) -> Result<(), Status> {
        self.ask(wanted, REQUEST_TIMEOUT).await.map(drop)
    }

    pub(super) async fn current_cib(&self) -> Result<CurrentCib, Status> {
        match self.ask(Wanted::QueryCib { section: String::new() }, REQUEST_TIMEOUT).await? {
            Reply::Cib { cib, version, quorate } => Ok(CurrentCib { cib, version, quorate }),
            other => Err(unexpected(&other)),
        }
    }
}

/// Waits for the reply to a submitted request.
pub(super) async fn await_reply(
    reply: oneshot::Receiver<Reply>,
    timeout: Duration,
) -> Result<Reply, Status> {
    match tokio::time::timeout(timeout, reply).await {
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

/// For a reply of the wrong kind, which would be a bug in the controller.
pub(super) fn unexpected(reply: &Reply) -> Status {
    Status::internal(format!("unexpected answer: {reply:?}"))
}
