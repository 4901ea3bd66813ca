//! The scheduler, the shell and the commands, compared with Pacemaker's programs and with recordings.

mod suites;

use std::path::Path;
use std::process::{Command, ExitCode};

use crm_tests::harness;
use crm_tests::skip::{self, Skip};
use libtest_mimic::Arguments;

/// The executable under test.
const CRM: &str = env!("CARGO_BIN_EXE_crm");

fn main() -> ExitCode {
    // The suites with few long tests come first.
    let tests = harness::in_suites([
        ("graph_checker", suites::graph_checker::tests()),
        ("scheduler_differential", suites::scheduler_differential::tests()),
        ("schema_verdicts", suites::schema_verdicts::tests()),
        ("explanations", suites::explanations::tests()),
        ("why", suites::why::tests()),
        ("arguments", suites::arguments::tests()),
        ("edits", suites::edits::tests()),
        ("shell_conformance", suites::shell_conformance::tests()),
        ("scheduler_conformance", suites::scheduler_conformance::tests()),
        ("simulator_conformance", suites::simulator_conformance::tests()),
        ("schema_upgrades", suites::schema_upgrades::tests()),
        ("bad_input", suites::bad_input::tests()),
        ("import", suites::import::tests()),
        ("rehearsal", suites::rehearsal::tests()),
        ("tools", suites::tools::tests()),
        ("monitor", suites::monitor::tests()),
    ]);
    harness::run(&Arguments::from_args(), tests)
}

/// Requires that this program is that of Pacemaker 2.1.5.
fn pacemaker(program: &str) -> Result<(), Skip> {
    let reason = format!("needs {program} of Pacemaker 2.1.5 (package pacemaker-cli-utils)");
    let original = Path::new(program).canonicalize().ok().filter(|path| !path.ends_with("crm"));
    let version = original.and_then(|path| Command::new(path).arg("--version").output().ok());
    skip::unless(version.is_some_and(|said| said.stdout.starts_with(b"Pacemaker 2.1.5")), reason)
}
