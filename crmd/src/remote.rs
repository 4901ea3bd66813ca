//! What members do on their machines for an administrator: writing configuration files and running
//! commands. Whoever may ask for it may write the whole configuration, and with that can let root run anything.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;

use crm_messaging::config::ClusterConf;
use crm_messaging::proto::peer::{CommandWanted, FileGiven};
use crmd_core::controller::command_limit;
use crmd_core::files;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};

/// So much of what a command prints is kept: answers go through the ring.
const MOST_PRINTED: u64 = 256 << 10;

/// Ends a command with everything that it has started, whatever becomes of the one who waits.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // Without a number it has ended and was waited for.
        if let Some(id) = self.0.id().and_then(|id| i32::try_from(id).ok()) {
            let _ = killpg(Pid::from_raw(id), Signal::SIGKILL);
        }
    }
}

/// Runs a command with a shell. What it has printed, and what went wrong.
pub async fn run(wanted: &CommandWanted) -> (Vec<u8>, String) {
    tracing::info!("an administrator runs: {}", wanted.command);
    let mut shell = Command::new("/bin/sh");
    shell.arg("-c").arg(format!("exec 2>&1\n{}", wanted.command)).process_group(0);
    shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut running = match shell.spawn() {
        Ok(child) => Running(child),
        Err(error) => return (Vec::new(), format!("no shell: {error}")),
    };
    let mut printed = Vec::new();
    let output = running.0.stdout.take();
    let work = async {
        if let Some(mut output) = output {
            // Nothing more is read after that: the command ends by itself, or by its time.
            let _ = (&mut output).take(MOST_PRINTED).read_to_end(&mut printed).await;
            let _ = tokio::io::copy(&mut output, &mut tokio::io::sink()).await;
        }
        running.0.wait().await
    };
    let trouble = match tokio::time::timeout(command_limit(wanted), work).await {
        Ok(Ok(status)) if status.success() => String::new(),
        Ok(Ok(status)) => match status.code() {
            Some(code) => format!("it ended with {code}"),
            None => format!("it was killed ({status})"),
        },
        Ok(Err(error)) => error.to_string(),
        Err(_) => {
            format!("it took longer than {} s and was killed", command_limit(wanted).as_secs())
        }
    };
    (printed, trouble)
}

/// Writes a configuration file. `own`: cluster.conf, of which the node list is not to be changed like this.
///
/// # Errors
/// In words; the file is as it was.
pub fn write(given: &FileGiven, own: &Path) -> Result<(), String> {
    files::may_be_given(&given.path)?;
    let path = Path::new(&given.path);
    let failed = |error: std::io::Error| format!("{}: {error}", path.display());
    if let Ok(real) = path.canonicalize() {
        if real != path {
            files::may_be_given(&real.to_string_lossy())?;
        }
        if own.canonicalize().is_ok_and(|own| own == real) {
            let read = |bytes: &[u8]| ClusterConf::from_bytes(&given.path, bytes);
            let (old, new) = (read(&files::read_own(own)?.content)?, read(&given.content)?);
            if (&old.nodes, old.list) != (&new.nodes, new.list) {
                return Err("its node list differs: let 'crm corosync reload' change that".into());
            }
        }
    }
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory).map_err(failed)?;
    }
    tracing::info!("an administrator writes {}", path.display());
    files::replace(path, &given.content).map_err(failed)?;
    let rights = std::fs::Permissions::from_mode(given.mode & 0o777);
    std::fs::set_permissions(path, rights).map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run_for(command: &str, timeout_ms: u64) -> (String, String) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let wanted = CommandWanted { command: command.into(), timeout_ms };
        let (printed, trouble) = runtime.block_on(run(&wanted));
        (String::from_utf8(printed).unwrap(), trouble)
    }

    #[test]
    fn a_command_is_told_with_what_it_prints_and_never_waited_for_too_long() {
        assert_eq!(run_for("echo a; echo b >&2", 20_000), ("a\nb\n".into(), String::new()));
        assert_eq!(run_for("exit 3", 20_000).1, "it ended with 3");
        let (printed, trouble) = run_for("echo a; sleep 60 & sleep 60", 100);
        assert!(printed == "a\n" && trouble.contains("killed"), "{trouble}");
        assert_eq!(run_for("yes | head -c 1000000", 20_000).0.len() as u64, MOST_PRINTED);
    }

    #[test]
    fn only_configuration_files_are_written_and_no_other_node_list() {
        let given = |path: &str, content: &str| FileGiven {
            path: path.into(),
            content: content.as_bytes().to_vec().into(),
            mode: 0o644,
        };
        let own = Path::new("/none");
        assert!(write(&given("/etc/shadow", ""), own).is_err());
        assert!(write(&given("/etc/crm/authkey", ""), own).unwrap_err().contains("keys"));
    }
}
