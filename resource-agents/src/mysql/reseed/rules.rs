//! When a server may be reseeded. It performs no I/O.
//!
//! A *reseed* replaces a replica's data with a copy of the primary's, and keeps the old files in a directory. The
//! cluster's [record](Primary) names the last primary, which may have stopped since. A node is therefore copied only if
//! the record names it as *active* (neither demoted, nor merely chosen by the administrator) and it runs as the
//! primary.

use crate::mysql::primary::Primary;

/// Seconds between a failed attempt and the next automatic one.
const RETRY: u64 = 600;
/// With this many old directories, something keeps breaking the replica, and further ones would fill the disk.
const MOST_KEPT: usize = 3;

/// The node to copy from, given the cluster's record of the last primary and the nodes whose servers run as the
/// primary.
///
/// # Errors
/// Why `node` may have the only good copy.
pub fn source(
    node: &str,
    record: Option<&str>,
    is_promoted: impl Fn(&str) -> bool,
) -> Result<String, String> {
    let primary = record.and_then(Primary::read);
    if is_promoted(node) || primary.as_ref().is_some_and(|primary| primary.node == node) {
        return Err(format!(
            "{node} is the primary or was the last one, so it has the newest data"
        ));
    }

    match primary.filter(|primary| primary.is_active() && is_promoted(&primary.node)) {
        Some(primary) => Ok(primary.node),
        None => Err(format!("no primary is running, so {node} may have the only good copy")),
    }
}

/// Whether a replica that needs a copy may take one by itself. `since_failure` is the seconds since its last attempt
/// failed, and `kept` the number of directories with old files.
pub(super) fn is_automatic_due(since_failure: Option<u64>, kept: usize) -> bool {
    since_failure.is_none_or(|seconds| seconds >= RETRY) && kept < MOST_KEPT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_running_primary_on_another_node_is_copied() {
        let find = |record, promoted: &str| source("n2", record, |node| promoted.contains(node));
        assert_eq!(find(Some("n1 alone 1"), "n1"), Ok("n1".into()));
        for (record, promoted) in [
            ("n1 alone 1", ""),
            ("n1 alone 1", "n1 n2"),
            ("n1 demoted 1", "n1"),
            ("n2 async 2", "n1"),
            ("n2", "n1"),
            ("n1 x", "n1"),
        ] {
            assert!(find(Some(record), promoted).is_err(), "{record}; {promoted}");
        }
        assert!(find(None, "n1").is_err());
    }

    #[test]
    fn automatic_attempts_are_limited() {
        assert!(is_automatic_due(None, 2) && is_automatic_due(Some(600), 0));
        assert!(!is_automatic_due(None, 3) && !is_automatic_due(Some(599), 0));
    }
}
