//! What a device is, and what comes of asking it.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::operation::{AgentName, ExecutionStatus, ExitCode};

/// A configured STONITH resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FenceDevice {
    /// The resource.
    pub id: String,
    /// `stonith:external/...` or `stonith:fence_...`.
    pub agent: AgentName,
    /// Its instance attributes, `pcmk_*` included.
    pub params: BTreeMap<String, String>,
}

/// What came of a fencing call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FenceResult {
    /// The executor's part.
    pub status: ExecutionStatus,
    /// [`ExitCode::OK`] exactly if the device confirmed.
    pub exit: ExitCode,
    /// Why it failed; empty if it did not.
    pub reason: String,
    /// How long the agent's tries took, without the time spent waiting for other agents.
    pub elapsed: Duration,
    /// The agent has failed slowly. Its retry is left to the caller, which may have another device to try first.
    pub is_retry_deferred: bool,
}

impl FenceResult {
    /// Whether the device confirmed what was asked for.
    pub fn confirmed(&self) -> bool {
        self.status == ExecutionStatus::Done && self.exit == ExitCode::OK
    }
}
