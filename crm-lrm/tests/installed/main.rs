//! The executor, with what the machine provides: control groups, Debian's agents and Pacemaker's fencer.

#![allow(clippy::unwrap_used, reason = "a test stops at the first failure")]

#[path = "../common/mod.rs"]
mod common;

mod fencer;
mod real_agents;

use std::process::ExitCode;

use crm_tests::harness;
use libtest_mimic::Arguments;

fn main() -> ExitCode {
    let arguments = Arguments::from_args();
    let tests =
        harness::in_suites([("fencer", fencer::tests()), ("real_agents", real_agents::tests())]);
    harness::run(&arguments, tests)
}
