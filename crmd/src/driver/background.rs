//! Runs work outside the main loop, and returns its results to the loop.
//!
//! The channel has no bound of its own: each task sends one result, and the controller limits the tasks.

use crm_api::observation::{Duty, Output};
use crm_lrm::FenceDevice;
use crm_lrm::fencing::Surveys;
use crm_messaging::config::ClusterConf;
use crm_messaging::group::ListId;
use crm_messaging::proto::peer::Finding;
use crmd_core::controller::Input;
use tokio::sync::mpsc;

use super::recording::Examined;
use crate::nodelist::Prepared;
use crate::reload::Read;

/// The result of a background task.
pub enum Completion {
    /// It goes to the controller unchanged.
    Input(Input),
    /// cluster.conf was read for a reload, whose reply is still to be filled in.
    ConfigRead(Finding, Box<Result<Read, String>>),
    /// A new node list was resolved and staged on disk.
    NodeListPrepared(Box<Result<Prepared, String>>),
    /// The node list in force was written to cluster.conf.
    NodeListWritten(ListId, Result<(), String>),
    /// A peer's cluster.conf has a newer node list than ours.
    NewerNodeList(Box<ClusterConf>),
    /// A member waits for a duty of the observer.
    Requested(Duty, Finding),
    /// The observer, or a check of a fence device, has ended.
    Observed(Box<Observed>),
    /// The state of the services has been derived from a version of the CIB.
    Examined(Box<Examined>),
}

/// A result for the observer.
pub enum Observed {
    Duty(Duty, Result<Output, String>),
    Device(FenceDevice, Option<Result<(), String>>),
    /// With the reply to the member that has asked for the test.
    FenceTest(Surveys, Finding),
}

/// The main loop's end of the channel.
pub type Completions = mpsc::UnboundedReceiver<Completion>;

/// Starts background tasks.
#[derive(Clone)]
pub struct Background(mpsc::UnboundedSender<Completion>);

impl Background {
    /// Creates both ends.
    pub fn channel() -> (Background, Completions) {
        let (sender, receiver) = mpsc::unbounded_channel();
        (Background(sender), receiver)
    }

    /// Delivers a result, unless the daemon is exiting.
    pub(super) fn complete(&self, completion: Completion) {
        let _ = self.0.send(completion);
    }

    /// Runs asynchronous work that produces an input for the controller.
    pub(super) fn spawn(&self, work: impl Future<Output = Input> + Send + 'static) {
        let background = self.clone();
        tokio::spawn(async move { background.complete(Completion::Input(work.await)) });
    }

    /// Runs asynchronous work whose result is for the observer.
    pub(super) fn observe(&self, work: impl Future<Output = Observed> + Send + 'static) {
        let background = self.clone();
        tokio::spawn(
            async move { background.complete(Completion::Observed(Box::new(work.await))) },
        );
    }

    /// Runs blocking work on the thread pool.
    pub(super) fn spawn_blocking(
        &self,
        work: impl FnOnce() -> Option<Completion> + Send + 'static,
    ) {
        let background = self.clone();
        tokio::task::spawn_blocking(move || {
            if let Some(completion) = work() {
                background.complete(completion);
            }
        });
    }
}
