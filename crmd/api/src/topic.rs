//! What a client asks the members about their own machines, with the call `QueryNodes`.
//!
//! A topic travels as JSON. The names of the variants and of their fields are part of the protocol.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::history_query::Part;
use crate::task::Task;

/// The longest that a member tests one fence device.
pub const MAX_DEVICE_TEST: Duration = Duration::from_secs(120);
/// The most units or agents that one query may name.
pub const MAX_NAMES: usize = 1000;
/// The longest that a member waits for the answer to a URL.
pub const MAX_URL_TIMEOUT_MS: u64 = 60_000;
/// The most bytes of an encoded topic.
const MAX_BYTES: usize = 512 << 10;

/// A query or request, with the content of each member's reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Topic {
    /// What the fence devices that the member may run report, in JSON.
    FenceDevices,
    /// The settings of systemd units, as [`Units`](crate::unit_query::Units) in JSON.
    Units(Vec<String>),
    /// What is installed for agents, as [`Agents`](crate::agent_query::Agents) in JSON.
    Agents(Vec<String>),
    /// A part of one member's history.
    History(Part),
    /// A step of a key rotation, or nothing. The reply is the state of the member's keys.
    KeyRotation(Vec<u8>),
    /// Stops the daemon cleanly. It may exit before it replies.
    StopDaemon,
    /// Restarts the daemon while its services keep running. It may exit before it replies.
    RestartDaemon,
    /// The process ID of the daemon, in one line.
    DaemonPid,
    /// The member's IP addresses, as the kernel lists them in `/proc/net`.
    Addresses,
    /// The end of what the agent of this resource has logged.
    AgentLog(String),
    /// The output of `crm lvs --json`.
    Lvs,
    /// The output of `drbdsetup events2`; empty if DRBD is not loaded.
    Drbd,
    /// Repeats the readiness checks. The reply is empty, and follows the member's new report.
    Readiness,
    /// Requests this URL once, as the check of a service would. The reply is empty if the answer is good.
    Url {
        /// The value of the meta attribute `check`.
        url: String,
        /// How long the answer may take.
        timeout_ms: u64,
    },
    /// Sends a test notification. The reply is [`Deliveries`](crate::observation::Deliveries) in JSON.
    TestNotification,
    /// A step of a setup or a repair. The reply is its result in JSON.
    Task(Box<Task>),
}

impl Topic {
    /// Its form on the wire.
    pub fn encode(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// The reverse of [`encode`](Topic::encode).
    ///
    /// # Errors
    /// It is malformed, or comes from a newer release.
    pub fn decode(text: &str) -> Result<Topic, String> {
        serde_json::from_str(text)
            .map_err(|error| format!("this release does not support the request: {error}"))
    }

    /// Checks the limits of a query that names this many nodes.
    ///
    /// # Errors
    /// The limit that it exceeds.
    pub fn validate(&self, nodes: usize) -> Result<(), String> {
        match self {
            Topic::Units(names) | Topic::Agents(names) if names.len() > MAX_NAMES => {
                Err(format!("a query may name at most {MAX_NAMES} units or agents"))
            }
            Topic::History(_) if nodes != 1 => {
                Err("a query for a history must name one node".into())
            }
            Topic::AgentLog(id) if id.starts_with('-') || !id.chars().all(is_of_id) => {
                Err("a query for an agent's log must name one resource".into())
            }
            Topic::Url { timeout_ms, .. } if *timeout_ms > MAX_URL_TIMEOUT_MS => {
                Err(format!("a request may wait for at most {MAX_URL_TIMEOUT_MS} ms"))
            }
            _ if self.encode().len() > MAX_BYTES => {
                Err(format!("a query may have at most {MAX_BYTES} bytes"))
            }
            _ => Ok(()),
        }
    }

    /// Whether the right to read the whole CIB is enough. All other topics require the right to write it.
    pub fn is_for_readers(&self) -> bool {
        matches!(
            self,
            Topic::Readiness
                | Topic::Units(_)
                | Topic::Agents(_)
                | Topic::History(
                    Part::Missed(_) | Part::Events { .. } | Part::Inputs(_) | Part::Input { .. }
                )
        )
    }

    /// What the history records; none if it changes nothing.
    pub fn audited_action(&self) -> Option<String> {
        match self {
            Topic::StopDaemon => Some("stop the daemon".into()),
            Topic::RestartDaemon => Some("restart the daemon".into()),
            Topic::KeyRotation(step) if !step.is_empty() => {
                Some("carry out a step of a key rotation".into())
            }
            Topic::Task(task) => task.change(),
            _ => None,
        }
    }

    /// How long the members may take to reply.
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(match self {
            Topic::FenceDevices => MAX_DEVICE_TEST.as_secs() + 5,
            Topic::AgentLog(_) | Topic::Readiness | Topic::TestNotification => 25,
            Topic::Task(task) => task.timeout().as_secs() + 15,
            Topic::Url { timeout_ms, .. } => 2 * (timeout_ms / 1000) + 15,
            _ => 15,
        })
    }
}

fn is_of_id(c: char) -> bool {
    c.is_alphanumeric() || "-_.:".contains(c)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_form_on_the_wire_is_stable_and_an_unknown_topic_is_an_error() {
        assert_eq!(Topic::StopDaemon.encode(), r#""stop-daemon""#);
        assert_eq!(Topic::decode(r#"{"units":["a"]}"#), Ok(Topic::Units(vec!["a".into()])));
        assert!(Topic::decode(r#""teleport""#).unwrap_err().contains("does not support"));
    }

    #[test]
    fn a_reader_may_ask_what_the_health_check_asks_and_nothing_that_acts() {
        for topic in [Topic::Readiness, Topic::Units(Vec::new()), Topic::Agents(Vec::new())] {
            assert!(topic.is_for_readers(), "{topic:?}");
        }
        for topic in [Topic::FenceDevices, Topic::StopDaemon, Topic::TestNotification] {
            assert!(!topic.is_for_readers(), "{topic:?}");
        }
    }

    #[test]
    fn the_name_of_a_resource_is_neither_an_option_nor_a_second_command() {
        let is_valid = |id: &str| Topic::AgentLog(id.into()).validate(1).is_ok();
        assert_eq!(["db-1:0", "--help", "a; b"].map(is_valid), [true, false, false]);
    }
}
