//! What a `ReadFile` request asks each member for.
//!
//! Release 0.2 names the topics other than files by paths that no file can have. Requests still carry those paths, so
//! that its daemons answer them and those of release 0.1 reply with an error.

use crate::proto::FileQuery;
use crate::unit_query::MAX_UNITS;

const FENCE_DEVICES_PATH: &str = "fencing devices";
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
}

impl Topic {
    /// The topic of a request with these fields. Of too many units, one more than [`MAX_UNITS`] is kept.
    pub fn of(path: &str, fence_devices: bool, units: &[String]) -> Topic {
        if fence_devices {
            Topic::FenceDevices
        } else if !units.is_empty() {
            Topic::Units(units.iter().take(MAX_UNITS + 1).cloned().collect())
        } else if path == FENCE_DEVICES_PATH {
            Topic::FenceDevices
        } else if let Some(names) = path.strip_prefix(UNITS_PATH) {
            Topic::Units(names.split_whitespace().take(MAX_UNITS + 1).map(String::from).collect())
        } else {
            Topic::File(path.into())
        }
    }

    /// The request for it, addressed to all members.
    pub fn query(self) -> FileQuery {
        let (path, fence_devices, units) = match self {
            Topic::File(path) => (path, false, Vec::new()),
            Topic::FenceDevices => (FENCE_DEVICES_PATH.into(), true, Vec::new()),
            Topic::Units(units) => (format!("{UNITS_PATH} {}", units.join(" ")), false, units),
        };
        FileQuery { path, fence_devices, units, ..FileQuery::default() }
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
            assert_eq!(Topic::of("", query.fence_devices, &query.units), topic);
            assert_eq!(Topic::of(path, false, &[]), topic);
        }
        assert_eq!(Topic::of("/etc/x", false, &[]), Topic::File("/etc/x".into()));
    }
}
