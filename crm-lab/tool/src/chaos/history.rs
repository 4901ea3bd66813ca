//! The invariants that a history of real daemons must satisfy. The whole-cluster simulation checks the same ones
//! after every step.

use std::collections::BTreeMap;
use std::time::Duration;

/// A period in which a service certainly ran, by a clock that all hosts share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Life {
    /// Where it ran.
    pub host: String,
    /// When it was first seen.
    pub first: Duration,
    /// When it was last seen.
    pub last: Duration,
}

/// R1: at no time do more than `limit` lives overlap.
///
/// # Errors
/// Names those that do.
pub fn at_most(limit: usize, lives: &[Life]) -> Result<(), String> {
    let mut order: Vec<&Life> = lives.iter().collect();
    order.sort_by_key(|life| life.first);
    let mut active: Vec<&Life> = Vec::new();
    for life in order {
        active.retain(|other| life.first < other.last);
        active.push(life);
        if active.len() > limit {
            let describe = |life: &&Life| {
                let (first, last) = (life.first.as_secs_f64(), life.last.as_secs_f64());
                format!("on {} from {first:.2} s to {last:.2} s", life.host)
            };
            let places: Vec<String> = active.iter().map(describe).collect();
            return Err(format!(
                "active {} times at once: {}",
                active.len(),
                places.join(", and ")
            ));
        }
    }
    Ok(())
}

/// The version of the configuration that a client was shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reading {
    /// The host whose daemon answered.
    pub host: String,
    /// `admin_epoch` and `epoch`. `num_updates` is left out, because it restarts with the daemon.
    pub version: [u64; 2],
}

/// C2: no host shows an older version than before. The readings are in chronological order.
///
/// # Errors
/// Names the first that is older.
pub fn versions_never_go_back(readings: &[Reading]) -> Result<(), String> {
    let mut newest: BTreeMap<&str, [u64; 2]> = BTreeMap::new();
    for Reading { host, version } in readings {
        let known = newest.entry(host).or_default();
        if version < known {
            return Err(format!("{host} showed configuration version {version:?} after {known:?}"));
        }
        *known = *version;
    }
    Ok(())
}

/// C1: every acknowledged commit is still there.
///
/// # Errors
/// Names those that are missing.
pub fn acknowledged_is_kept<'a>(
    acknowledged: impl IntoIterator<Item = &'a String>,
    has: impl Fn(&str) -> bool,
) -> Result<(), String> {
    let lost: Vec<&String> = acknowledged.into_iter().filter(|name| !has(name)).collect();
    if lost.is_empty() { Ok(()) } else { Err(format!("acknowledged commits are lost: {lost:?}")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_lives_are_found() {
        let life = |host: &str, first, last| Life {
            host: host.into(),
            first: Duration::from_millis(first),
            last: Duration::from_millis(last),
        };
        let with = |limit, first, last| {
            at_most(limit, &[life("a", 100, 250), life("a", 500, 600), life("b", first, last)])
        };
        assert_eq!(with(1, 250, 500), Ok(()));
        assert!(with(1, 240, 400).unwrap_err().contains("on b from 0.24 s"));
        assert!(with(1, 50, 700).is_err(), "one that outlives others");
        assert!(with(1, 550, 550).is_err(), "a single sighting in the middle");
        assert_eq!(with(2, 50, 700), Ok(()));
    }

    #[test]
    fn versions_are_compared_on_each_host() {
        let read = |host: &str, version| Reading { host: host.into(), version };
        let mut all = vec![read("a", [0, 5]), read("b", [0, 4]), read("a", [0, 5])];
        assert_eq!(versions_never_go_back(&all), Ok(()));
        all.push(read("a", [0, 4]));
        assert!(versions_never_go_back(&all).unwrap_err().starts_with("a showed"));
    }

    #[test]
    fn lost_commits_are_named() {
        let acknowledged = ["k1".to_string(), "k2".to_string()];
        assert_eq!(acknowledged_is_kept(&acknowledged, |_| true), Ok(()));
        let lost = acknowledged_is_kept(&acknowledged, |name| name == "k1").unwrap_err();
        assert!(lost.contains("k2") && !lost.contains("k1"));
    }
}
