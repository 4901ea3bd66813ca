//! Suites of recorded cases.
//!
//! The test with the name of the suite runs every case, on as many threads as there are processors. It fails if a case
//! panics, if one differs that is not a known failure, or if cases are missing. Each case is also a test of its own,
//! which prints the differences: `cargo test ... -- --ignored NAME`.

use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};

use libtest_mimic::{Arguments, Failed};

use crate::harness::Test;
use crate::skip::Skip;

/// One case: its name, and what finds how we differ from the recorded.
pub struct Recorded {
    /// For the command line and the list of failures.
    pub name: String,
    /// Runs the case; nothing is agreement.
    pub differences: Box<dyn Fn() -> Vec<String> + Send + Sync>,
}

/// The tests of a suite. `known` is its list of known failures, as described in `tests/conformance/README.md`.
pub fn tests(
    name: &str,
    cases: fn() -> Result<Vec<Recorded>, Skip>,
    known: &'static str,
) -> Vec<Test> {
    let mut tests = vec![Test::needing(name, cases, move |cases| all(&cases, known))];
    // Single cases are listed only on request: a plain run would report each of them as ignored.
    let arguments = Arguments::from_args();
    if arguments.ignored || arguments.include_ignored {
        let single = |Recorded { name, differences }| {
            Test::new(name, move || verdict(&differences())).only_on_request()
        };
        tests.extend(cases().into_iter().flatten().map(single));
    }
    tests
}

fn verdict(found: &[String]) -> Result<(), Failed> {
    if found.is_empty() { Ok(()) } else { Err(found.join("\n").into()) }
}

/// A case that did not agree.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Failure<'a> {
    name: &'a str,
    /// The first line of the differences, or of the panic's message.
    summary: String,
    panicked: bool,
}

fn failure(case: &Recorded) -> Option<Failure<'_>> {
    let (text, panicked) = match catch_unwind(AssertUnwindSafe(&case.differences)) {
        Ok(found) => (found.into_iter().next()?, false),
        Err(panic) => {
            let formatted = panic.downcast_ref::<String>().map(String::as_str);
            let message = formatted.or_else(|| panic.downcast_ref::<&str>().copied());
            (format!("panicked: {}", message.unwrap_or_default()), true)
        }
    };
    let summary = text.lines().next().unwrap_or_default().to_owned();
    Some(Failure { name: &case.name, summary, panicked })
}

fn failures(cases: &[Recorded]) -> Vec<Failure<'_>> {
    let next = AtomicUsize::new(0);
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    let work = || {
        let taken = std::iter::from_fn(|| cases.get(next.fetch_add(1, Ordering::Relaxed)));
        taken.filter_map(failure).collect::<Vec<_>>()
    };
    let mut failed: Vec<Failure<'_>> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|t| t.join().unwrap_or_else(|p| resume_unwind(p))).collect()
    });
    failed.sort();
    failed
}

/// The number of cases that a suite must have, and the names of those that may differ.
fn read_known(list: &str) -> Result<(usize, Vec<&str>), Failed> {
    let mut lines = list.lines().map(str::trim).filter(|l| !l.is_empty() && !l.starts_with('#'));
    let count = lines.next().and_then(|line| line.strip_prefix("cases:")?.trim().parse().ok());
    let count = count.ok_or("the list of known failures does not begin with `cases: NUMBER`")?;
    Ok((count, lines.collect()))
}

fn all(cases: &[Recorded], known: &str) -> Result<(), Failed> {
    let (count, known) = read_known(known)?;
    let failed = failures(cases);
    let (mut report, mut wrong) = (Vec::new(), Vec::new());
    for Failure { name, summary, panicked } in &failed {
        if known.contains(name) && !panicked {
            report.push(format!("known failure: {name}: {summary}"));
        } else {
            wrong.push(format!("{name}: {summary}"));
        }
    }
    for name in known.iter().filter(|name| failed.iter().all(|failure| failure.name != **name)) {
        report.push(format!("{name} has not failed; remove it from the known failures"));
    }
    if cases.len() < count {
        wrong.push(format!("cases are missing: there are {} of {count}", cases.len()));
    }
    report.push(format!("{} passed, {} failed", cases.len() - failed.len(), failed.len()));
    // The result is also in the exit code; a closed stream loses only the report.
    let _ = writeln!(std::io::stderr(), "{}", report.join("\n"));
    verdict(&wrong)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Why a suite of the named cases fails; empty if it passes.
    fn objections(names: &[&'static str], known: &str) -> String {
        let case = |&name: &&'static str| Recorded {
            name: name.to_owned(),
            differences: Box::new(move || match name {
                "panics" => panic!("a planted bug"),
                "differs" => vec!["first line\nsecond line".to_owned()],
                _ => Vec::new(),
            }),
        };
        let failed = all(&names.iter().map(case).collect::<Vec<_>>(), known).err();
        failed.map(|failed| failed.message().unwrap_or("?").to_owned()).unwrap_or_default()
    }

    #[test]
    fn a_panic_fails_the_suite_even_in_a_known_failure() {
        for known in ["cases: 2", "cases: 2\npanics"] {
            assert_eq!(objections(&["panics", "agrees"], known), "panics: panicked: a planted bug");
        }
    }

    #[test]
    fn only_listed_cases_may_differ() {
        let names = ["agrees", "differs"];
        assert_eq!(objections(&names, "cases: 2\n\n# A reason.\ndiffers"), "");
        assert_eq!(objections(&names, "cases: 2\nagrees"), "differs: first line");
    }

    #[test]
    fn missing_cases_fail_the_suite() {
        assert_eq!(objections(&["agrees"], "cases: 2"), "cases are missing: there are 1 of 2");
    }
}
