//! What a `ReadFile` request asks each member for.
//!
//! Release 0.2 names the topics other than files by paths that no file can have. Requests still carry those paths, so
//! that its daemons answer them and those of release 0.1 reply with an error.

use crate::proto::{FileCopy, FileQuery};

/// The most units or agents that one query may name.
pub const MAX_NAMES: usize = 1000;

const FENCE_DEVICES_PATH: &str = "fencing devices";
const AGENTS_PATH: &str = "resource agents";
const HISTORY_PATH: &str = "event history";
const UNITS_PATH: &str = "systemd units:";

/// See the module's description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Topic {
    /// A configuration file; an empty path means cluster.conf.
    File(String),
    /// What the fence devices that the member may run report.
    FenceDevices,
    /// The settings of systemd units, as [`Units`](crate::unit_query::Units) in JSON.
    Units(Vec<String>),
    /// What is installed for agents, as [`Agents`](crate::agent_query::Agents) in JSON.
    Agents(Vec<String>),
    /// A part of one member's history: a [`Part`](crate::history_query::Part) in JSON.
    History(String),
}

/// Whether this reply to [`Topic::History`] comes from release 0.1 or 0.2, which takes the request for one of a file.
pub fn lacks_history(copy: &FileCopy) -> bool {
    copy.path == HISTORY_PATH
}

impl Topic {
    /// The topic of a request with these fields. Of too many names, one more than [`MAX_NAMES`] is kept.
    /// A request with `history` is about nothing else, because it needs fewer rights.
    pub fn of(
        path: &str,
        fence_devices: bool,
        units: &[String],
        agents: &[String],
        history: &str,
    ) -> Topic {
        if !history.is_empty() {
            Topic::History(history.into())
        } else if fence_devices {
            Topic::FenceDevices
        } else if !units.is_empty() {
            Topic::Units(units.iter().take(MAX_NAMES + 1).cloned().collect())
        } else if !agents.is_empty() {
            Topic::Agents(agents.iter().take(MAX_NAMES + 1).cloned().collect())
        } else if path == FENCE_DEVICES_PATH {
            Topic::FenceDevices
        } else if let Some(names) = path.strip_prefix(UNITS_PATH) {
            Topic::Units(names.split_whitespace().take(MAX_NAMES + 1).map(String::from).collect())
        } else {
            Topic::File(path.into())
        }
    }

    /// The request for it, addressed to all members.
    pub fn query(self) -> FileQuery {
        let at = |path: String| FileQuery { path, ..FileQuery::default() };
        match self {
            Topic::File(path) => at(path),
            Topic::FenceDevices => {
                FileQuery { fence_devices: true, ..at(FENCE_DEVICES_PATH.into()) }
            }
            Topic::Units(units) => {
                let path = format!("{UNITS_PATH} {}", units.join(" "));
                FileQuery { units, ..at(path) }
            }
            Topic::Agents(agents) => FileQuery { agents, ..at(AGENTS_PATH.into()) },
            Topic::History(history) => FileQuery { history, ..at(HISTORY_PATH.into()) },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_is_understood_by_its_fields_and_by_the_path_of_release_0_2() {
        let units = Topic::Units(vec!["a.service".into(), "b.timer".into()]);
        for (topic, path) in
            [(Topic::FenceDevices, "fencing devices"), (units, "systemd units: a.service b.timer")]
        {
            let query = topic.clone().query();
            assert_eq!(query.path, path);
            assert_eq!(Topic::of("", query.fence_devices, &query.units, &[], ""), topic);
            assert_eq!(Topic::of(path, false, &[], &[], ""), topic);
        }
        assert_eq!(Topic::of("/etc/x", false, &[], &[], ""), Topic::File("/etc/x".into()));
        assert_eq!(Topic::of("/etc/x", true, &[], &[], "{}"), Topic::History("{}".into()));
    }
}
