//! `crm observe`: the work that a daemon leaves to a short-lived process of low priority, because it may be slow, hang or
//! need much memory. `docs/design/observer.md` has the design.

mod alarms;
mod archive;
mod notify;
mod ports;
mod program;
mod readiness;
mod watch;

use std::io::{Read as _, Write as _};
use std::process::ExitCode;

use crm_api::observation::{Duty, MAX_BYTES, Order, Output};
use crm_client::access::{Access as _, LiveAccess, socket_path};
use crm_client::history::History;
use crm_lrm::BuiltIn;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;

pub use self::readiness::check as check_readiness;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const EXIT_USAGE: u8 = 64;
const NICENESS: i32 = 10;

/// Reads an [`Order`] from standard input, and prints the [`Output`] of the duty that the argument names.
pub fn main(arguments: &[String], agents: Vec<BuiltIn>) -> ExitCode {
    let Some(duty) = Duty::ALL.into_iter().find(|duty| arguments == [duty.name()]) else {
        let _ = writeln!(
            std::io::stderr(),
            "crm observe is for the daemon; 'crm cluster health' shows what it finds"
        );
        return ExitCode::from(EXIT_USAGE);
    };
    match run(duty, agents) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}

fn run(duty: Duty, agents: Vec<BuiltIn>) -> Result<()> {
    let order: Order = serde_json::from_reader(std::io::stdin().lock().take(2 * MAX_BYTES as u64))?;
    if !order.is_urgent {
        // This fails only if the priority is lower already.
        let _ = rustix::process::setpriority_process(None, NICENESS);
    }
    let access = &mut LiveAccess::new(socket_path());
    let output = match duty {
        Duty::Readiness => check_readiness(&access.cib_without_history()?, &order, agents)?,
        Duty::Watch => watch::run(access, &order)?,
        Duty::Archive => archive::run(access, order.is_urgent).map(|()| Output::default())?,
        Duty::Test => Output { deliveries: notify::test(access)?, ..Output::default() },
    };
    Ok(std::io::stdout().write_all(&serde_json::to_vec(&Output { cpu_ms: cpu_ms(), ..output })?)?)
}

fn cpu_ms() -> u64 {
    let all = [UsageWho::RUSAGE_SELF, UsageWho::RUSAGE_CHILDREN]
        .into_iter()
        .filter_map(|who| getrusage(who).ok());
    all.map(|usage| (usage.user_time() + usage.system_time()).num_milliseconds().unsigned_abs())
        .sum()
}

/// This node's history, with the usual secrets masked.
fn history() -> Result<History> {
    let mut history = History::default();
    history.secrets = crm_core::redact::Concealer::new(&[crm_core::redact::RULE.into()]);
    Ok(history)
}
