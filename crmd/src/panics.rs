//! A panic in any task or thread ends the daemon, and the supervisor starts another one, which adopts the resources.
//! Otherwise the daemon would live on without whatever that task did.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe};

use crate::logging;

/// The status of a process whose main thread has panicked. The supervisor takes it for a crash.
const EXIT_PANIC: i32 = 101;

thread_local! {
    static IS_HANDLED: Cell<bool> = const { Cell::new(false) };
}

/// Applies that rule to this process.
pub(crate) fn make_fatal() {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        report(info);
        if !IS_HANDLED.get() {
            logging::finish();
            #[expect(
                clippy::exit,
                reason = "the other threads must not continue without this one"
            )]
            std::process::exit(EXIT_PANIC);
        }
    }));
}

/// Runs a computation without side effects, whose panic a new daemon would only repeat. Returns the panic's message.
pub(crate) fn handled<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    IS_HANDLED.set(true);
    let outcome = panic::catch_unwind(AssertUnwindSafe(work));
    IS_HANDLED.set(false);
    outcome.map_err(|payload| {
        let text = payload.downcast_ref::<&str>().copied();
        text.or(payload.downcast_ref::<String>().map(String::as_str))
            .unwrap_or("it has panicked")
            .into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hook belongs to the whole process, so this test runs itself again.
    #[test]
    fn only_a_handled_panic_spares_the_process() {
        const INSIDE: &str = "CRM_TEST_INSIDE";
        if std::env::var_os(INSIDE).is_some() {
            make_fatal();
            println!("survived {:?}", handled::<()>(|| panic!("first")));
            let _ = std::thread::spawn(|| panic!("second")).join();
            return;
        }
        let mut command = std::process::Command::new(std::env::current_exe().unwrap());
        let output = command
            .args(["only_a_handled_panic", "--nocapture"])
            .env(INSIDE, "1")
            .output()
            .unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains("survived Err(\"first\")"));
        assert_eq!(output.status.code(), Some(EXIT_PANIC));
    }
}
