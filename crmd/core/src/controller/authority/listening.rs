//! The start of the node that was the last one in the cluster.
//!
//! The others wait for it, so it may continue without them. But an administrator may have confirmed it as off meanwhile.
//! It therefore starts under `wait_for_all` like any node, and ends the wait itself if no other node answers. Until then
//! it opens no era and commits nothing, so its history cannot fork from that of a node that it can reach.
//! A client's change is deferred meanwhile, and shortens the wait, so that a script can start the node and configure it.

use std::time::Duration;

use crm_api::trouble::Trouble;

use crate::controller::cib::configuration;
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;
use crate::controller::{Effect, Request, RequestId};

/// How long a cold start without fencing waits for absent nodes.
const COLD_START: Duration = Duration::from_millis(1500);
/// The same if absent nodes would be fenced: the default of `dc-deadtime`.
const COLD_START_FENCING: Duration = Duration::from_secs(20);
/// How long the last node listens if there are resources. A peer may be running them behind a link that is slow to come up.
const LISTENING: Duration = Duration::from_secs(10);
/// How long the ring may take to grant quorum after the wait has ended. Corosync's own `wait_for_all` never does.
const NEW_VIEW: Duration = Duration::from_secs(3);

/// Whether this daemon is going to end `wait_for_all`, and the requests that wait for that.
#[derive(Debug, Default)]
pub struct Listening {
    phase: Phase,
    deferred: Vec<(RequestId, Request)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// The daemon has not synchronized with its view.
    #[default]
    Starting,
    /// It listens until `latest`, or until `earliest` if a client waits.
    Listening {
        earliest: Duration,
        latest: Duration,
    },
    /// It has ended `wait_for_all`, and expects a view with quorum until this time.
    Ending(Duration),
    Over,
}

impl Listening {
    /// Leaves `wait_for_all` in force.
    pub fn cancel(&mut self) {
        self.phase = Phase::Over;
    }

    /// Whether this node is about to have quorum without anyone's help.
    pub fn is_active(&self) -> bool {
        matches!(self.phase, Phase::Listening { .. } | Phase::Ending(_))
    }

    pub fn wake_at(&self) -> Option<Duration> {
        match self.phase {
            Phase::Listening { earliest, .. } if !self.deferred.is_empty() => Some(earliest),
            Phase::Listening { latest: at, .. } | Phase::Ending(at) => Some(at),
            Phase::Starting | Phase::Over => None,
        }
    }

    /// What this node waits for, and how much longer.
    pub fn warning(&self, cx: &Context) -> Option<Trouble> {
        let left = match self.phase {
            Phase::Listening { latest, .. } => latest.saturating_sub(cx.now.mono),
            Phase::Ending(_) => Duration::ZERO,
            Phase::Starting | Phase::Over => return None,
        };
        Some(Trouble::Listening {
            nodes: cx.roster.names(&cx.cib.absent_nodes()),
            seconds: left.as_secs(),
        })
    }

    /// How many clients are waiting.
    pub fn pending(&self) -> usize {
        self.deferred.len()
    }

    /// Keeps a request that needs quorum until the wait is over, and returns any other.
    pub fn defer(&mut self, id: RequestId, request: Request) -> Option<Request> {
        let needs_quorum = match &request {
            Request::UpdateAttribute(update) => !update.transient,
            Request::Commit(_)
            | Request::UpdateTicket(_)
            | Request::UpdateSecret(_)
            | Request::ChangeNodes(_) => true,
            _ => false,
        };
        if !(needs_quorum && self.is_active()) {
            return Some(request);
        }
        self.deferred.push((id, request));
        None
    }

    /// Ends the wait when its time has come. Returns the deferred requests once it is over.
    pub fn advance(&mut self, cx: &Context, out: &mut Outbox) -> Vec<(RequestId, Request)> {
        let now = cx.now.mono;
        self.phase = match self.phase {
            Phase::Over => Phase::Over,
            _ if cx.has_quorum() || !cx.replica().mark().is_last() => Phase::Over,
            _ if !cx.initial_quorum().wait_for_all || cx.membership.is_self_excluded() => {
                Phase::Over
            }
            // The time starts again if another node disappears before the two have synchronized.
            _ if !cx.is_in_sync() => Phase::Starting,
            Phase::Starting => Phase::Listening {
                earliest: now + COLD_START,
                latest: now + cx.cold_start_wait().max(cx.least_listening()),
            },
            phase if self.wake_at().is_some_and(|at| now < at) => phase,
            Phase::Listening { .. } => {
                let text = "no other node has answered, and this node was the last one in the cluster: it stops waiting";
                out.log("quorum", "", "", text.into());
                out.push(Effect::StopWaiting);
                Phase::Ending(now + NEW_VIEW)
            }
            Phase::Ending(_) => Phase::Over,
        };
        if self.phase == Phase::Over { std::mem::take(&mut self.deferred) } else { Vec::new() }
    }
}

impl Context {
    fn least_listening(&self) -> Duration {
        let is_default = self.properties().cold_start_wait().is_none();
        if is_default && configuration::has_resources(self.document()) {
            LISTENING
        } else {
            COLD_START
        }
    }

    /// How long a cold start waits for absent nodes.
    pub fn cold_start_wait(&self) -> Duration {
        match self.properties().cold_start_wait() {
            Some(wait) => wait,
            None if self.fences_unknown_nodes()
                && configuration::has_resources(self.document()) =>
            {
                COLD_START_FENCING
            }
            None => COLD_START,
        }
    }
}
