//! What the console needs from the machines of `crm demo` or `crm lab`, which implement [`Controls`].

// The documentation of the two structures would become part of the API's schema.
#![expect(missing_docs)]

use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A daemon to talk to, fault injection, and the client's view.
pub trait Controls: Send + Sync {
    /// The root directory of a running node. The same node is used until it is disconnected, paused or powered off.
    fn root(&self) -> Option<PathBuf>;

    /// The state of every machine.
    fn machines(&self) -> Vec<DemoMachine>;

    /// Injects or repairs a fault.
    ///
    /// # Errors
    /// There is no such node, or the lab has failed.
    fn apply(&self, node: &str, fault: Fault) -> Result<(), String>;

    /// What the client saw during the last `window`, oldest first.
    fn client(&self, window: Duration) -> Vec<DemoSpan>;
}

/// Something that is done to a machine from outside.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// Disconnects it from the service network.
    PullCable,
    /// Reconnects it.
    PlugCable,
    /// Kills all its processes.
    Crash,
    /// Connects and boots it.
    PowerOn,
}

#[derive(Deserialize, Serialize, JsonSchema)]
pub struct DemoMachine {
    pub name: String,
    pub powered: bool,
    pub connected: bool,
}

/// A period in which the demo's client got the same answer to every request.
#[derive(Deserialize, Serialize, JsonSchema)]
pub struct DemoSpan {
    pub age_ms: u64,
    pub duration_ms: u64,
    /// Null if the requests failed.
    pub page: Option<String>,
}
