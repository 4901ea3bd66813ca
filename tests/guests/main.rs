//! Tests in virtual machines. `README.md` in this directory describes the guest lab.

mod guest;
mod guest_cluster;
mod guest_watchdog;
mod hosts;
mod power;

use std::path::PathBuf;
use std::process::ExitCode;

use crm_tests::harness;
use libtest_mimic::Arguments;

fn main() -> ExitCode {
    if std::env::args().nth(1).as_deref() == Some(guest::IN_GUEST) {
        return guest::in_guest();
    }
    let tests = harness::in_suites([
        ("guest", guest::tests()),
        ("guest_cluster", guest_cluster::tests()),
        ("guest_watchdog", guest_watchdog::tests()),
    ]);
    let mut arguments = Arguments::from_args();
    // Guests need whole processors, and the suite `guest` has only one guest.
    arguments.test_threads.get_or_insert(1);
    harness::run(&arguments, tests)
}

/// The executable under test: the one just built, unless `CRM_BIN` names another.
fn executable() -> PathBuf {
    std::env::var_os("CRM_BIN").unwrap_or_else(|| env!("CARGO_BIN_EXE_crm").into()).into()
}
