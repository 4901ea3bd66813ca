//! The `main` of test executables whose tests have [requirements](crate::skip).
//!
//! Requirements are checked when a test is about to run, so the list of tests is the same on every machine.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::mpsc;

use libtest_mimic::{Arguments, Completion, Failed, Trial};

use crate::skip::Skip;

/// If more tests of a suite than this are ignored for the same reason, they are reported in one line.
const MOST_NAMED: usize = 50;

/// The result of a test, or why it did not run.
pub type Attempt = Result<Result<(), Failed>, Skip>;

/// A test.
pub struct Test {
    name: String,
    only_on_request: bool,
    body: Box<dyn FnOnce() -> Attempt + Send>,
}

impl Test {
    /// A test without requirements.
    pub fn new(
        name: impl Into<String>,
        run: impl FnOnce() -> Result<(), Failed> + Send + 'static,
    ) -> Test {
        Test::attempt(name, || Ok(run()))
    }

    /// A test that gets what `needs` has found.
    pub fn needing<T>(
        name: impl Into<String>,
        needs: impl FnOnce() -> Result<T, Skip> + Send + 'static,
        run: impl FnOnce(T) -> Result<(), Failed> + Send + 'static,
    ) -> Test {
        Test::attempt(name, || needs().map(run))
    }

    /// Like [`Test::needing`], for a test that fails by a panic.
    pub fn asserting<T>(
        name: impl Into<String>,
        needs: impl FnOnce() -> Result<T, Skip> + Send + 'static,
        run: impl FnOnce(T) + Send + 'static,
    ) -> Test {
        Test::attempt(name, || needs().map(run).map(Ok))
    }

    /// A test that checks its own requirements.
    pub fn attempt(
        name: impl Into<String>,
        body: impl FnOnce() -> Attempt + Send + 'static,
    ) -> Test {
        Test { name: name.into(), only_on_request: false, body: Box::new(body) }
    }

    /// Makes it run only with `--ignored` or `--include-ignored`.
    #[must_use]
    pub fn only_on_request(self) -> Test {
        Test { only_on_request: true, ..self }
    }
}

/// Names each test `SUITE::NAME`.
pub fn in_suites(suites: impl IntoIterator<Item = (&'static str, Vec<Test>)>) -> Vec<Test> {
    let named = |(suite, tests): (&'static str, Vec<Test>)| {
        tests.into_iter().map(move |test| Test { name: format!("{suite}::{}", test.name), ..test })
    };
    suites.into_iter().flat_map(named).collect()
}

/// Starts the selected tests in the given order, and finally reports those that were skipped.
pub fn run(arguments: &Arguments, tests: Vec<Test>) -> ExitCode {
    let (sender, skipped) = mpsc::channel();
    let trial = |Test { name, only_on_request, body }| {
        let sender = sender.clone();
        let trial = Trial::ignorable_test(name.clone(), move || match body() {
            Ok(result) => result.map(|()| Completion::Completed),
            Err(skip) => {
                skip.permitted()?;
                sender.send((name, skip))?;
                Ok(Completion::ignored())
            }
        });
        trial.with_ignored_flag(only_on_request)
    };
    let conclusion = libtest_mimic::run(arguments, tests.into_iter().map(trial).collect());
    report(skipped.try_iter());
    conclusion.exit_code()
}

fn report(skipped: impl Iterator<Item = (String, Skip)>) {
    let mut groups: BTreeMap<(String, String), (Skip, Vec<String>)> = BTreeMap::new();
    for (name, skip) in skipped {
        let suite = name.split_once("::").map_or("", |(suite, _)| suite).to_owned();
        groups.entry((suite, skip.to_string())).or_insert((skip, Vec::new())).1.push(name);
    }
    for ((suite, _), (skip, mut names)) in groups {
        if names.len() > MOST_NAMED {
            names = vec![format!("{suite} ({} tests)", names.len())];
        }
        names.sort();
        names.iter().for_each(|name| skip.report(name));
    }
}
