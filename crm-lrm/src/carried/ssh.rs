//! Rebooting a node that still answers. Only another boot id proves that it has happened.

use std::process::{Command, Stdio};
use std::time::Duration;

use super::{Call, Pause};

const PROGRAM: &str = "ssh";
const BOOT_ID: &str = "cat /proc/sys/kernel/random/boot_id";
/// After a moment, so that the session ends in order.
const REBOOT: &str = "nohup sh -c 'sleep 1; reboot -f' > /dev/null 2>&1 < /dev/null &";
/// Between two looks at whether it is back.
const LOOK: Duration = Duration::from_secs(2);

/// Runs a command of the shell on a host, and returns what it says.
type Remote<'a> = &'a dyn Fn(&str, &str) -> Result<String, String>;

/// Reboots, and waits until the node is back; the executor ends what takes too long.
pub(super) fn reboot(call: &Call<'_>, remote: Remote<'_>, pause: Pause<'_>) -> Result<(), String> {
    let address = call.get("plug").unwrap_or(call.host);
    // Neither of them may be taken for an option.
    if address.starts_with('-') {
        return Err(format!("'{address}' is not an address"));
    }
    let address = format!("{}@{address}", call.get("user").unwrap_or("root"));
    let host = call.host;
    let boot = remote(&address, BOOT_ID).map_err(|reason| {
        format!("{host} is unreachable over ssh, which does not prove that it is off: {reason}")
    })?;
    if boot.trim().is_empty() {
        return Err(format!("{host} did not report its boot ID"));
    }
    // The session may end with the node.
    let _ = remote(&address, REBOOT);
    loop {
        pause(LOOK);
        match remote(&address, BOOT_ID) {
            Ok(now) if !now.trim().is_empty() && now.trim() != boot.trim() => return Ok(()),
            // Still there, or on its way.
            _ => {}
        }
    }
}

/// Runs ssh.
pub(super) fn run(address: &str, command: &str) -> Result<String, String> {
    let options = ["-o", "BatchMode=yes", "-o", "ConnectTimeout=5", "--", address, command];
    let output = Command::new(PROGRAM).args(options).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("{PROGRAM}: {error}"))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
    }
}

pub(super) fn is_installed() -> Result<(), String> {
    let asked = Command::new(PROGRAM).arg("-V").stdin(Stdio::null()).output();
    asked.map(drop).map_err(|error| format!("{PROGRAM} cannot be run: {error}"))
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::collections::BTreeMap;

    use super::*;

    /// Reboots a host that gives these answers to the question for its boot id; how often it was asked.
    fn try_with(answers: &[Result<&str, &str>]) -> (Result<(), String>, usize) {
        let asked = RefCell::new(0);
        let remote = |address: &str, command: &str| {
            assert_eq!(address, "root@10.0.0.2");
            if command != BOOT_ID {
                return Err("the connection has ended".to_owned());
            }
            let answer = answers[*asked.borrow()];
            *asked.borrow_mut() += 1;
            answer.map(str::to_owned).map_err(str::to_owned)
        };
        let parameters = BTreeMap::from([("plug".to_owned(), "10.0.0.2".to_owned())]);
        let done = reboot(&Call { host: "n2", parameters: &parameters }, &remote, &|_| {});
        (done, asked.into_inner())
    }

    #[test]
    fn only_another_boot_id_proves_a_reboot() {
        let answers = [Ok("one\n"), Ok("one\n"), Err("no route to host"), Ok(""), Ok("two\n")];
        assert_eq!(try_with(&answers), (Ok(()), 5));
    }

    #[test]
    fn silence_is_no_proof() {
        let (done, _) = try_with(&[Err("no route to host")]);
        assert!(done.unwrap_err().contains("does not prove"));
        assert!(try_with(&[Ok("\n")]).0.is_err());
    }
}
