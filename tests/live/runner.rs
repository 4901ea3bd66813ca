//! Runs live tests concurrently.
//!
//! A process can have only one lab. So a test that needs one runs in a child process of this executable, which moves
//! into new namespaces. The child's output is shown if it fails, or with `--nocapture`.

use std::cmp::Reverse;
use std::io::Write as _;
use std::ops::Range;
use std::process::{Command, ExitCode, Stdio};

use crm_lab::{Isolation, LabError, isolate};
use crm_sim::seeds::Selection;
use crm_tests::harness::{self, Attempt, Test};
use crm_tests::skip::Skip;
use libtest_mimic::{Arguments, Failed};
use nix::sys::signal::Signal;

use crate::schedule;

/// The first argument of a child process. The second is the name of its test.
pub const CASE: &str = "--case";
/// The exit status of a child that may not create namespaces. It prints the reason on standard output.
const FORBIDDEN: u8 = 77;
/// Tests mostly wait, so more of them run at once than there are processors.
const THREADS: usize = 8;

/// The name of a suite, and its tests.
pub type Suite = (&'static str, fn() -> Vec<Case>);

/// A live test.
pub struct Case {
    name: String,
    /// How long it takes. By default, the [`schedule`] knows.
    pub seconds: Option<u16>,
    /// The default seeds of a random test.
    seeds: Option<Range<u64>>,
    body: Body,
}

enum Body {
    Isolated {
        needs: Box<dyn FnOnce() -> Result<(), Skip> + Send>,
        play: Box<dyn FnOnce() -> Result<(), Failed> + Send>,
    },
    InThread(Box<dyn FnOnce() -> Attempt + Send>),
}

impl Case {
    /// A test that runs as the first process of new namespaces. Its requirements are checked outside.
    pub fn isolated(
        name: impl Into<String>,
        needs: impl FnOnce() -> Result<(), Skip> + Send + 'static,
        play: impl FnOnce() -> Result<(), Failed> + Send + 'static,
    ) -> Case {
        let body = Body::Isolated { needs: Box::new(needs), play: Box::new(play) };
        Case { name: name.into(), seconds: None, seeds: None, body }
    }

    /// A test that runs in a thread of this process.
    pub fn in_thread(name: &str, body: impl FnOnce() -> Attempt + Send + 'static) -> Case {
        Case { name: name.into(), seconds: None, seeds: None, body: Body::InThread(Box::new(body)) }
    }

    /// Repeats an isolated test for each selected seed, which it finds in `CRM_SEEDS`.
    pub fn for_seeds(self, fixed: Range<u64>) -> Case {
        Case { seeds: Some(fixed), ..self }
    }

    fn into_test(self) -> Test {
        let Case { name, seeds, body, .. } = self;
        Test::attempt(name.clone(), move || match body {
            Body::InThread(body) => body(),
            Body::Isolated { needs, .. } => {
                needs()?;
                let Some(fixed) = seeds else {
                    return Ok(in_child(&[CASE, &name], None)?.map(drop));
                };
                for seed in Selection::from_env().seeds(fixed) {
                    if let Err(failed) = in_child(&[CASE, &name], Some(seed))? {
                        return Ok(Err(format!(
                            "{}\nCRM_SEEDS={seed} repeats it",
                            failed.message().unwrap_or_default()
                        )
                        .into()));
                    }
                }
                Ok(Ok(()))
            }
        })
    }
}

/// All tests with their full names.
fn cases(suites: &[Suite]) -> Vec<Case> {
    let named = |&(suite, cases): &Suite| {
        cases()
            .into_iter()
            .map(move |case| Case { name: format!("{suite}::{}", case.name), ..case })
    };
    suites.iter().flat_map(named).collect()
}

/// Runs the selected tests, the longest first.
pub fn main(suites: &[Suite]) -> ExitCode {
    let mut cases = cases(suites);
    for name in schedule::names() {
        assert!(cases.iter().any(|case| case.name == name), "schedule.rs: there is no test {name}");
    }
    cases
        .sort_by_key(|case| Reverse(case.seconds.unwrap_or_else(|| schedule::seconds(&case.name))));
    let mut arguments = Arguments::from_args();
    arguments.test_threads.get_or_insert(THREADS);
    harness::run(&arguments, cases.into_iter().map(Case::into_test).collect())
}

/// Runs this executable with arguments that lead to [`child`]. Returns its standard output.
pub fn in_child(words: &[&str], seed: Option<u64>) -> Result<Result<String, Failed>, Skip> {
    let errors = if Arguments::from_args().nocapture { Stdio::inherit() } else { Stdio::piped() };
    let mut command = Command::new("/proc/self/exe");
    command.envs(seed.map(|seed| ("CRM_SEEDS", seed.to_string())));
    let output = match command.args(words).stdin(Stdio::null()).stderr(errors).output() {
        Ok(output) => output,
        Err(error) => return Ok(Err(format!("cannot start the test's process: {error}").into())),
    };
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    match output.status.code() {
        Some(0) => Ok(Ok(printed)),
        Some(code) if code == i32::from(FORBIDDEN) => Err(Skip::Missing(printed)),
        _ => {
            let log = String::from_utf8_lossy(&output.stderr);
            Ok(Err(format!("{log}({})\n{}", output.status, printed.trim_end()).into()))
        }
    }
}

/// The `main` of a child process: runs `play` in new namespaces.
pub fn child(play: impl FnOnce() -> Result<(), Failed>) -> ExitCode {
    // If the test run is killed, its labs go with it.
    let bound = nix::sys::prctl::set_pdeathsig(Signal::SIGKILL).map_err(Failed::from);
    let result = match isolate() {
        Ok(Isolation::Ended(code)) => return code,
        Ok(Isolation::Inside) => bound.and_then(|()| play()),
        Err(LabError::Forbidden(reason)) => {
            let _ = writeln!(std::io::stdout(), "{reason}");
            return ExitCode::from(FORBIDDEN);
        }
        Err(error) => Err(error.into()),
    };
    let Err(failed) = result else { return ExitCode::SUCCESS };
    let _ = writeln!(std::io::stdout(), "{}", failed.message().unwrap_or_default());
    ExitCode::FAILURE
}

/// Plays the named test in this process.
pub fn play(suites: &[Suite], name: &str) -> Result<(), Failed> {
    match cases(suites).into_iter().find(|case| case.name == name).map(|case| case.body) {
        Some(Body::Isolated { play, .. }) => play(),
        _ => Err(format!("there is no isolated test {name}").into()),
    }
}
