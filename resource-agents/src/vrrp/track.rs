//! How checks and links add up to a router's priority.

use crate::check::Verdict;

/// The priority of the address's owner, which weights do not change.
pub const OWNER: u8 = 255;
/// The weight of a file that makes a fault.
const FAULT: i64 = -254;

/// A tracked check or interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Track {
    /// The check's resource ID, or the interface.
    pub name: String,
    /// Whether it is an interface.
    pub is_interface: bool,
    /// 0: a failure is a fault.
    pub weight: i64,
    /// Inverts the effect.
    pub is_reversed: bool,
    /// The last verdict, once there is one.
    pub verdict: Option<Verdict>,
}

impl Track {
    /// Reads `NAME`, `NAME=WEIGHT` or `NAME=WEIGHT,reverse`.
    pub fn parse(word: &str, is_interface: bool) -> Option<Self> {
        let (name, rest) = word.split_once('=').unwrap_or((word, "0"));
        let weight = rest.strip_suffix(",reverse").unwrap_or(rest);
        Some(Self {
            name: Some(name).filter(|name| !name.is_empty())?.to_owned(),
            is_interface,
            weight: weight.parse().ok().filter(|weight: &i64| (-254..=254).contains(weight))?,
            is_reversed: weight.len() < rest.len(),
            verdict: None,
        })
    }

    /// Whether it fails, and that only costs priority. With `reverse`, a failure is the desired result.
    pub fn is_degraded(&self) -> bool {
        self.weight != 0
            && !self.is_reversed
            && matches!(self.verdict, Some(Verdict::Failed | Verdict::Stopped))
    }

    /// What it adds to the priority; `None` is a fault.
    fn effect(&self, verdict: Verdict) -> Option<i64> {
        let sign = if self.is_reversed { -1 } else { 1 };
        let passes = matches!(verdict, Verdict::Passed | Verdict::Number(0));
        match verdict {
            Verdict::Unusable => Some(0),
            _ if self.weight == 0 => (passes != self.is_reversed).then_some(0),
            Verdict::Number(n) => {
                Some(i64::from(n) * self.weight * sign).filter(|sum| *sum > FAULT)
            }
            _ if passes == (self.weight > 0) => Some(self.weight * sign),
            _ => Some(0),
        }
    }
}

/// The result of all tracks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Health {
    /// The effective priority.
    pub priority: u8,
    /// This node must not serve.
    pub is_faulty: bool,
    /// The calculation, for `crm why`.
    pub explanation: String,
}

/// Adds the tracks to the configured priority. Those without a verdict do not count.
pub fn add_up(base: u8, tracks: &[Track]) -> Health {
    let (mut total, mut terms, mut faults) = (i64::from(base), String::new(), Vec::new());
    for track in tracks {
        let Some(verdict) = track.verdict else { continue };
        let finding = match verdict {
            Verdict::Passed if track.is_interface => format!("{} is up", track.name),
            Verdict::Failed if track.is_interface => format!("{} is down", track.name),
            Verdict::Number(number) => format!("{} is {number}", track.name),
            _ => format!("{} {verdict}", track.name),
        };
        match track.effect(verdict) {
            None => faults.push(finding),
            Some(_) if track.weight == 0 || base == OWNER => {}
            Some(effect) => {
                total += effect;
                terms += &format!(
                    " {} {} ({finding})",
                    if effect < 0 { '-' } else { '+' },
                    effect.abs()
                );
            }
        }
    }
    let limited = u8::try_from(total.clamp(1, 254)).unwrap_or(base);
    let priority = if base == OWNER { OWNER } else { limited };
    let mut explanation = format!("priority {base}");
    if !terms.is_empty() {
        explanation += &format!("{terms} = {priority}");
    }
    if !faults.is_empty() {
        explanation = format!("{}; {explanation}", faults.join(", "));
    }
    Health { priority, is_faulty: !faults.is_empty(), explanation }
}

/// The priority in the first notification. keepalived sends that before any script has run, unless it has to wait for a
/// script without a weight. The placeholder has no weight either, but is not one of its scripts.
pub fn first_priority(base: u8, tracks: &[Track], is_placeholder: impl Fn(&str) -> bool) -> u8 {
    let mut tracks = tracks.to_vec();
    tracks.retain(|track| track.verdict != Some(Verdict::Unusable));
    if tracks
        .iter()
        .all(|track| track.is_interface || track.weight != 0 || is_placeholder(&track.name))
    {
        tracks.retain(|it| it.is_interface || matches!(it.verdict, Some(Verdict::Number(_))));
    }
    add_up(base, &tracks).priority
}

#[cfg(test)]
mod tests {
    use super::*;
    use Verdict::{Failed, Number, Passed};

    fn health(base: u8, tracks: &[(&str, Verdict)]) -> Health {
        let track = |(word, verdict): &(&str, Verdict)| Track {
            verdict: Some(*verdict),
            ..Track::parse(word, false).unwrap()
        };
        add_up(base, &tracks.iter().map(track).collect::<Vec<_>>())
    }

    #[test]
    fn the_first_notification_counts_weighted_scripts_only_beside_one_without_a_weight() {
        let passed = |word| Track { verdict: Some(Passed), ..Track::parse(word, false).unwrap() };
        let first = |tracks: &[Track]| first_priority(100, tracks, |id| id == "idle");
        assert_eq!(first(&["a=2"].map(passed)), 100);
        assert_eq!(first(&["a=2", "idle"].map(passed)), 100);
        assert_eq!(first(&["a=2", "keepalived", "idle"].map(passed)), 102);
    }

    #[test]
    fn weights_add_up_within_the_limits() {
        let sum = health(100, &[("a=5", Passed), ("b=7", Failed), ("c=-20", Failed)]);
        assert_eq!(
            sum.explanation,
            "priority 100 + 5 (a passed) + 0 (b failed) - 20 (c failed) = 85"
        );
        assert_eq!(health(100, &[("a=-200", Failed)]).priority, 1);
        assert_eq!(health(100, &[("a=200", Passed)]).priority, 254);
        assert_eq!(health(255, &[("a=-20", Failed)]).priority, 255);
        assert_eq!(health(100, &[("a=10,reverse", Passed), ("f=-2", Number(3))]).priority, 84);
    }

    #[test]
    fn a_check_that_cannot_run_counts_neither_way() {
        for word in ["a", "a=0,reverse", "a=5", "a=-30"] {
            let health = health(100, &[(word, Verdict::Unusable)]);
            assert_eq!((health.priority, health.is_faulty), (100, false), "{word}");
        }
    }

    #[test]
    fn a_failure_with_a_weight_degrades() {
        let is_degraded =
            |word, verdict| Track { verdict, ..Track::parse(word, false).unwrap() }.is_degraded();
        assert!(is_degraded("a=-60", Some(Failed)) && is_degraded("a=5", Some(Failed)));
        for (word, verdict) in [
            ("a=-60", Some(Passed)),
            ("a=-60", None),
            ("a", Some(Failed)),
            ("a=5,reverse", Some(Failed)),
        ] {
            assert!(!is_degraded(word, verdict), "{word} {verdict:?}");
        }
    }

    #[test]
    fn a_failure_without_a_weight_is_a_fault() {
        for track in
            [("a", Failed), ("a=0,reverse", Passed), ("f", Number(1)), ("f=-127", Number(2))]
        {
            assert!(health(100, &[track]).is_faulty, "{track:?}");
        }
        assert!(
            !health(100, &[("a", Passed), ("b=0,reverse", Failed), ("f", Number(0))]).is_faulty
        );
    }
}
