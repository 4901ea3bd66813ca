//! The integration tests of this crate. `crm_sim::seeds` describes how the random ones choose their seeds.
//!
//! The standard harness cannot ignore a test at run time, which `corosync_qnetd` needs. So each module lists its tests.
#![allow(clippy::unwrap_used)]

/// A test's name and function.
type Test = (&'static str, fn());

macro_rules! tests {
    ($($name:ident),* $(,)?) => { &[$((stringify!($name), $name)),*] };
}

mod corosync_qnetd;
mod disk;
mod parted;

use std::process::ExitCode;

use libtest_mimic::{Arguments, Trial};

/// Like the standard harness, runs a test in a thread of its name, from which a failing seed takes its command.
fn trial(module: &str, &(name, test): &Test) -> Trial {
    let name = format!("{module}::{name}");
    Trial::test(name.clone(), move || {
        let thread = std::thread::Builder::new().name(name).spawn(test)?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        Ok(())
    })
}

fn main() -> ExitCode {
    let arguments = Arguments::from_args();
    let mut trials = corosync_qnetd::trials(&arguments);
    for (module, tests) in [("disk", disk::TESTS), ("parted", parted::TESTS)] {
        trials.extend(tests.iter().map(|test| trial(module, test)));
    }
    libtest_mimic::run(&arguments, trials).exit_code()
}
