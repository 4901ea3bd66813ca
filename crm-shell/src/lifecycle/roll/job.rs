//! The part of a roll that runs on the drained node.
//!
//! The command runs detached from the daemon, because it may upgrade and restart it. Its output and exit status go
//! to `roll/ID` in the state directory. Plain shell commands manage that, so that it does not depend on the installed release.

use std::time::Duration;

use crm_client::dialog::wait_for;
use crm_client::failure::{Failure, Outcome};

use super::super::{run_on, state_if_up};
use crate::session::Session;

const PLACES: &str = r#"state="${CRM_STATE_DIR:-/var/lib/crm}" run="${CRM_RUN_DIR:-/run/crm}""#;
/// Does nothing if the job was started before.
const START: &str = r#"[ ! -d "$job" ] || exit 0
rm -rf "$state/roll" && mkdir -p "$job" && touch "$job/output" || exit
setsid sh -c 'umask 022; sh -c "$2" > "$1/output" 2>&1; echo $? > "$1/new"; mv "$1/new" "$1/status"' \
    roll "$job" "$command" < /dev/null > /dev/null 2>&1 &
echo $! > "$run/roll.pid""#;
/// Waits for up to 15 s. Prints `running`, or the exit status or `lost` and then the output.
const POLL: &str = r#"n=0
while [ ! -e "$job/status" ] && kill -0 "$(cat "$run/roll.pid")"; do
    [ $((n += 1)) -le 75 ] || { echo running; exit; }
    sleep 0.2
done 2> /dev/null
touch "$job/reported"
cat "$job/status" 2> /dev/null || echo lost
tail -c 65536 "$job/output""#;
const WAS_REPORTED: &str =
    r#"[ -e "$job/reported" ] && [ "$(cat "$job/status")" = 0 ] && echo yes || echo no"#;
/// The mark in the runtime directory disappears with the reboot; the one on the disk does not.
const REBOOT: &str = r#"[ ! -e "$job/reboot" ] || exit 0
export PATH="$run/bin:$PATH:/usr/sbin:/sbin"
command -v reboot > /dev/null || { echo "there is no command 'reboot'"; exit; }
mkdir -p "$job" && touch "$run/roll.reboot" "$job/reboot" && sync "$job" || exit 0
setsid -f sh -c 'crm cluster stop && reboot' < /dev/null >> "$job/output" 2>&1"#;
const HAS_REBOOTED: &str =
    r#"[ -e "$job/reboot" ] && [ ! -e "$run/roll.reboot" ] && echo yes || echo no"#;
const DETACH: &str = r#"PATH="$run/bin:$PATH" setsid -f sh -c "$command" < /dev/null > "$state/roll.log" 2>&1
printf %s "$state/roll.log""#;

/// A word as a shell reads it literally.
pub fn quote(word: &str) -> String {
    let is_plain = !word.is_empty()
        && word.chars().all(|c| c.is_ascii_alphanumeric() || "_-./=:,+@".contains(c));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// Starts a command on a node without waiting for it. Returns the path of its log there.
pub fn detach(session: &mut Session, node: &str, command: &str) -> Result<String, Failure> {
    Ok(run_on(session, node, &format!("command={}\n{PLACES}\n{DETACH}", quote(command)))?)
}

/// The work on one node. Every method may be called again after an interruption.
pub struct Job<'a> {
    pub node: &'a str,
    pub id: String,
    pub timeout: Duration,
}

impl Job<'_> {
    fn script(&self, session: &mut Session, first: &str, script: &str) -> Result<String, String> {
        run_on(
            session,
            self.node,
            &format!("{first}{PLACES}; job=\"$state/roll/j{}\"\n{script}", self.id),
        )
    }

    /// Runs the command and prints its output. The inner error says how the command itself failed.
    pub fn run(&self, session: &mut Session, command: &str) -> Result<Result<(), String>, Failure> {
        let node = self.node;
        // A command that restarts the daemon may do so before the answer is sent.
        if self.script(session, &format!("command={}\n", quote(command)), START).is_err() {
            super::super::wait_until_idle(
                session,
                &format!("{node} to rejoin"),
                &[node.to_owned()],
                self.timeout,
            )?;
            self.script(session, &format!("command={}\n", quote(command)), START)?;
        }
        let answer =
            wait_for(session, &format!("the command on {node}"), self.timeout, |session| {
                Ok(self
                    .script(session, "", POLL)
                    .ok()
                    .filter(|answer| answer.trim_end() != "running"))
            })?;
        let (status, output) = answer.split_once('\n').unwrap_or((&answer, ""));
        if session.printer.json {
            session.printer.print_json(&serde_json::json!({ "node": node, "status": status.parse::<i32>().ok(), "output": output }))?;
        } else if !output.is_empty() {
            session.printer.print(&format!("[{node}]\n{output}"));
        }
        Ok(match status {
            "0" => Ok(()),
            "lost" => Err("was killed or interrupted by a reboot".into()),
            status => Err(format!("exited with status {status}")),
        })
    }

    /// Whether the command has succeeded, and an earlier run of this roll has printed its output.
    pub fn was_reported(&self, session: &mut Session) -> bool {
        self.script(session, "", WAS_REPORTED).is_ok_and(|answer| answer.trim() == "yes")
    }

    /// Whether the node is back from the reboot of this job.
    pub fn has_rebooted(&self, session: &mut Session) -> bool {
        self.script(session, "", HAS_REBOOTED).is_ok_and(|answer| answer.trim() == "yes")
    }

    /// Stops the cluster on the node, reboots it, and waits until it is back.
    pub fn reboot(&self, session: &mut Session) -> Outcome {
        let node = self.node;
        // It prints only errors. There may be no answer at all, because the daemon exits.
        let errors = self.script(session, "", REBOOT).unwrap_or_default();
        if !errors.is_empty() {
            return Err(format!("cannot reboot {node}: {}", errors.trim_end()).into());
        }
        let what = format!("{node} to reboot and start the cluster (see 'crm cluster enable')");
        wait_for(session, &what, self.timeout, |session| {
            let is_member =
                state_if_up(session)?.is_some_and(|state| !super::absent(&state).contains(&node));
            Ok((is_member && self.has_rebooted(session)).then_some(()))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_word_reaches_the_command_unchanged() {
        for word in ["plain", "", "a b", "it's \"$HOME\" `x` \\ *\n;"] {
            let line = format!("printf %s {}", quote(word));
            let output =
                std::process::Command::new("/bin/sh").args(["-c", &line]).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout), word);
        }
    }
}
