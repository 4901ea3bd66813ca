//! Selects the seeds of a random test, and runs them.
//!
//! | variable | effect |
//! | --- | --- |
//! | none | the first few of the test's fixed seeds |
//! | `CRM_LONG=1` | all its fixed seeds, and the largest cases of other tests |
//! | `CRM_SEEDS=N` | replays one seed, with a log if the simulator has one |
//! | `CRM_SEEDS=FROM..TO` | these seeds, without `TO` |
//! | `CRM_SECONDS=N` | fresh seeds for so long |
//!
//! A malformed value fails the test, and a failing seed prints the command that repeats it.

use std::any::Any;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// A test takes no further seeds after so many have failed.
const MAX_FAILURES: usize = 20;

/// The seeds that the environment asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    /// The test's own.
    Fixed,
    /// One seed, with a log.
    Replay(u64),
    /// A range that is not empty.
    Range(Range<u64>),
    /// Seeds that depend on the clock, for so long.
    Fresh(Duration),
}

impl Selection {
    /// Reads `CRM_SEEDS` and `CRM_SECONDS`, and panics if they are malformed.
    pub fn from_env() -> Selection {
        Selection::parse(variable("CRM_SEEDS").as_deref(), variable("CRM_SECONDS").as_deref())
            .unwrap_or_else(|error| panic!("{error}"))
    }

    fn parse(seeds: Option<&str>, seconds: Option<&str>) -> Result<Selection, String> {
        match (seeds, seconds) {
            (None, None) => Ok(Selection::Fixed),
            (Some(_), Some(_)) => Err("set either CRM_SEEDS or CRM_SECONDS, not both".into()),
            (None, Some(text)) => match text.parse() {
                Ok(seconds @ 1..) => Ok(Selection::Fresh(Duration::from_secs(seconds))),
                _ => Err(format!("CRM_SECONDS={text}: expected a positive number of seconds")),
            },
            (Some(text), None) => {
                match text.split_once("..").map(|(from, to)| (from.parse(), to.parse())) {
                    None => text.parse().ok().filter(|n| *n < u64::MAX).map(Selection::Replay),
                    Some((Ok(from), Ok(to))) if from < to => Some(Selection::Range(from..to)),
                    Some(_) => None,
                }
                .ok_or_else(|| format!("CRM_SEEDS={text}: expected N, or FROM..TO with FROM < TO"))
            }
        }
    }

    /// The selected seeds, given the test's own. Fresh seeds end when their time is over, but there is at least one.
    pub fn seeds(&self, fixed: Range<u64>) -> impl Iterator<Item = u64> + Send + use<> {
        let (range, time) = match self {
            Selection::Fixed => (fixed, None),
            Selection::Replay(seed) => (*seed..seed + 1, None),
            Selection::Range(range) => (range.clone(), None),
            Selection::Fresh(time) => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                (now.as_secs() << 20..u64::MAX, Some(*time))
            }
        };
        let (first, begin) = (range.start, Instant::now());
        range.take_while(move |seed| *seed == first || time.is_none_or(|t| begin.elapsed() < t))
    }
}

/// An empty variable counts as unset.
fn variable(name: &str) -> Option<String> {
    let value = std::env::var_os(name).filter(|value| !value.is_empty())?;
    Some(value.to_string_lossy().into_owned())
}

/// Whether an environment variable is `1`. Panics if it is set to anything but that or `0`.
pub fn is_set(name: &str) -> bool {
    match variable(name).as_deref() {
        None | Some("0") => false,
        Some("1") => true,
        Some(text) => panic!("{name}={text}: expected 1 or 0"),
    }
}

/// The count in an environment variable such as `CRM_ROUNDS`. Panics if it is set to anything but a positive number.
pub fn count(name: &str) -> Option<u64> {
    variable(name).map(|text| match text.parse() {
        Ok(count @ 1..) => count,
        _ => panic!("{name}={text}: expected a positive number"),
    })
}

/// Whether `CRM_LONG` asks for all fixed seeds and the largest cases.
pub fn is_long() -> bool {
    is_set("CRM_LONG")
}

/// The size of a case: `quick`, or `long` with `CRM_LONG`.
pub fn size<T>(quick: T, long: T) -> T {
    if is_long() { long } else { quick }
}

/// Whether a single seed is replayed, so that simulators log what happens.
pub fn is_replay() -> bool {
    matches!(Selection::from_env(), Selection::Replay(_))
}

/// The message of the panic in which `run` ends, if it does.
pub fn failure<T>(run: impl FnOnce() -> T) -> Option<String> {
    catch_unwind(AssertUnwindSafe(run)).err().map(|panic| message(&*panic))
}

fn message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or_default().to_owned()
}

/// What the seeds of a test have returned.
pub struct Runs<T> {
    /// In no particular order.
    pub results: Vec<T>,
    /// Exactly the test's fixed seeds have run, and all of them. Only then can it require what they cover together.
    pub is_complete: bool,
}

/// Runs the selected seeds on all processors, and panics if any of them does. Without `CRM_LONG`, the default is the
/// first `quick` of the `fixed` seeds.
pub fn run<T: Send>(fixed: Range<u64>, quick: u64, test: impl Fn(u64) -> T + Sync) -> Runs<T> {
    let selection = Selection::from_env();
    let end = size(fixed.end.min(fixed.start + quick), fixed.end);
    let (results, failures) = run_all(selection.seeds(fixed.start..end), test);
    let count = results.len() + failures.len();
    println!("{} of {count} seeds failed", failures.len());
    let describe = |(seed, text): &(u64, String)| {
        let line: String = text.lines().next().unwrap_or_default().chars().take(1000).collect();
        format!("seed {seed}: {line}\n    {}\n", replay_command(*seed))
    };
    let report: String = failures.iter().map(describe).collect();
    assert!(failures.is_empty(), "{} of {count} seeds failed:\n{report}", failures.len());
    Runs { results, is_complete: selection == Selection::Fixed && end == fixed.end }
}

/// The results, and the seeds that panicked with their messages.
fn run_all<T: Send>(
    seeds: impl Iterator<Item = u64> + Send,
    test: impl Fn(u64) -> T + Sync,
) -> (Vec<T>, Vec<(u64, String)>) {
    let shared = Mutex::new((seeds, Vec::new(), Vec::new()));
    let lock = || shared.lock().unwrap_or_else(PoisonError::into_inner);
    let next = || {
        let (seeds, _, failures) = &mut *lock();
        seeds.next().filter(|_| failures.len() < MAX_FAILURES)
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(2, usize::from) {
            scope.spawn(|| {
                while let Some(seed) = next() {
                    match catch_unwind(AssertUnwindSafe(|| test(seed))) {
                        Ok(result) => lock().1.push(result),
                        Err(panic) => lock().2.push((seed, message(&*panic))),
                    }
                }
            });
        }
    });
    let (_, results, mut failures) = shared.into_inner().unwrap_or_else(PoisonError::into_inner);
    failures.sort();
    (results, failures)
}

/// The command that runs the current test with one seed. The test harness names each thread after its test.
pub fn replay_command(seed: u64) -> String {
    let executable = std::env::current_exe().unwrap_or_default();
    let stem = executable.file_stem().unwrap_or_default().to_string_lossy();
    let program = match (variable("CARGO_PKG_NAME"), stem.rsplit_once('-')) {
        (Some(package), Some((target, _))) if target == package.replace('-', "_") => {
            "cargo test --workspace --lib --".to_owned()
        }
        (Some(_), Some((target, _))) => format!("cargo test --workspace --test {target} --"),
        _ => executable.display().to_string(),
    };
    let thread = std::thread::current();
    let test = thread.name().filter(|name| *name != "main");
    let filter = test.map(|name| format!(" --exact {name}")).unwrap_or_default();
    format!("CRM_SEEDS={seed} {program}{filter} --nocapture")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_selects_its_seeds() {
        let seeds = |text| Vec::from_iter(Selection::parse(text, None).unwrap().seeds(3..5));
        assert_eq!(seeds(None), [3, 4]);
        assert_eq!(seeds(Some("7")), [7]);
        assert_eq!(seeds(Some("7..10")), [7, 8, 9]);
        let fresh = Selection::parse(None, Some("9"));
        assert_eq!(fresh, Ok(Selection::Fresh(Duration::from_secs(9))));
        let late = Vec::from_iter(Selection::Fresh(Duration::ZERO).seeds(3..5));
        assert!(matches!(late[..], [seed] if seed > 1 << 40), "{late:?}");
    }

    #[test]
    fn malformed_values_are_errors() {
        for text in ["x", "-1", "1..", "..5", "5..5", "5..1", "1..=5", "1,2"] {
            assert!(Selection::parse(Some(text), None).unwrap_err().starts_with("CRM_SEEDS="));
        }
        for text in ["0", "10s", "1.5"] {
            assert!(Selection::parse(None, Some(text)).unwrap_err().starts_with("CRM_SECONDS="));
        }
        assert!(Selection::parse(Some("1"), Some("1")).is_err());
    }

    #[test]
    fn failing_seeds_are_listed_and_the_others_still_run() {
        let (results, failures) = run_all(0..6, |seed| assert!(seed % 4 != 1, "bad {seed}"));
        assert_eq!(results.len(), 4);
        assert_eq!(failures, [(1, "bad 1".to_owned()), (5, "bad 5".to_owned())]);
    }

    #[test]
    fn the_replay_command_names_the_seed_and_the_test() {
        let command = replay_command(12);
        let end =
            "--exact seeds::tests::the_replay_command_names_the_seed_and_the_test --nocapture";
        assert!(command.starts_with("CRM_SEEDS=12 ") && command.ends_with(end), "{command}");
    }
}
