//! Runs commands and tasks, and writes configuration files on this node for an administrator on any node.
//!
//! The requesting node has checked that the user may write the whole CIB. This node applies section `security` of its
//! own cluster.conf.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use crm_api::task::Task;
use crm_core::redact;
use crm_messaging::config::ClusterConf;
use crm_messaging::group::ListId;
use crm_messaging::proto::peer::{CommandWanted, FileGiven};
use crmd_core::controller::command_limit;
use crmd_core::files;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};

use crate::journal::MAX_TEXT;

/// Bytes of a command's output that are kept; the reply travels through the ring.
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

/// Runs a command unless `config` (cluster.conf) forbids it. Returns its output and an error text, empty on success.
pub async fn run(wanted: &CommandWanted, author: &str, config: PathBuf) -> (Vec<u8>, String) {
    let action = format!("run: {}", redact::shell_command(&wanted.command));
    if let Err(why) = admit(author, &action, config).await {
        return (Vec::new(), why);
    }
    execute(wanted).await
}

/// Carries out a task. One that changes the machine is as powerful as a command, and is forbidden with commands.
pub async fn perform(task: Box<Task>, author: String, config: PathBuf) -> Result<Vec<u8>, String> {
    if let Some(action) = task.change() {
        admit(&author, &action, config).await?;
    }
    let input = serde_json::to_vec(&task).map_err(|error| error.to_string())?;
    crate::child::run(&["host-task"], &input, task.timeout()).await
}

async fn admit(author: &str, action: &str, config: PathBuf) -> Result<(), String> {
    let check = tokio::task::spawn_blocking(move || commands_allowed(&config));
    audit(author, action, check.await.unwrap_or_else(|error| Err(error.to_string())))
}

/// Logs a request at warning level, which is written even without a logfile.
fn audit(author: &str, action: &str, verdict: Result<(), String>) -> Result<(), String> {
    let outcome = if verdict.is_ok() { "accepted" } else { "refused" };
    let author = if author.is_empty() { "an unknown user" } else { author };
    let text = format!("{outcome} the request of {author} to {action}");
    tracing::warn!(crm.kind = "audit", "{}", redact::one_line(&text, MAX_TEXT));
    verdict
}

/// A request is refused if cluster.conf cannot be read, since the file might forbid it.
fn read_config(path: &Path) -> Result<ClusterConf, String> {
    let content = files::read_own(path).map(|file| file.content);
    content
        .and_then(|content| ClusterConf::from_bytes(&path.display().to_string(), &content))
        .map_err(|why| format!("refused until cluster.conf is repaired on this node: {why}"))
}

fn disabled(key: &str, config: &Path) -> String {
    format!("refused: security.{key} is 'no' in {} on this node", config.display())
}

fn commands_allowed(config: &Path) -> Result<(), String> {
    match read_config(config)?.security.allow_remote_commands {
        true => Ok(()),
        false => Err(disabled("allow_remote_commands", config)),
    }
}

async fn execute(wanted: &CommandWanted) -> (Vec<u8>, String) {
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

/// Writes a configuration file unless `config` (cluster.conf) forbids it.
///
/// # Errors
/// The reason; the file is unchanged.
pub fn write(given: &FileGiven, author: &str, config: &Path) -> Result<(), String> {
    let path = Path::new(&given.path);
    // The target of a symbolic link is replaced, not the link.
    let target = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let verdict = files::may_be_given(&given.path)
        .and_then(|()| files::may_be_given(&target.to_string_lossy()))
        .and_then(|()| copy_allowed(given, &target, config));
    audit(author, &format!("write {}", given.path), verdict)?;
    store(&target, given).map_err(|error| format!("{}: {error}", path.display()))
}

/// A copy of cluster.conf itself may neither change the node list nor enable remote commands.
fn copy_allowed(given: &FileGiven, target: &Path, config: &Path) -> Result<(), String> {
    let old = read_config(config)?;
    if !old.security.allow_remote_copy {
        return Err(disabled("allow_remote_copy", config));
    }
    if config.canonicalize().is_ok_and(|config| config == target) {
        let new = ClusterConf::from_bytes(&given.path, &given.content)?;
        let are_numbered = old.list.min(new.list) != ListId::default();
        if old.nodes != new.nodes || (are_numbered && old.list != new.list) {
            return Err("its node list differs: use 'crm corosync reload' to change it".into());
        }
        if new.security.allow_remote_commands && !old.security.allow_remote_commands {
            let why = disabled("allow_remote_commands", config);
            return Err(format!("{why}, and a copy may not enable it; edit the file there"));
        }
    }
    Ok(())
}

/// The file gets its mode before it gets its name.
fn store(target: &Path, given: &FileGiven) -> std::io::Result<()> {
    target.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    crm_text::atomic::put(target, &given.content, given.mode & 0o777)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run_for(command: &str, timeout_ms: u64) -> (String, String) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let wanted = CommandWanted { command: command.into(), timeout_ms };
        let (printed, trouble) = runtime.block_on(execute(&wanted));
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
        assert!(write(&given("/etc/shadow", ""), "root", own).is_err());
        assert!(write(&given("/etc/crm/authkey", ""), "root", own).unwrap_err().contains("keys"));
    }

    fn conf(security: &str) -> String {
        format!("nodelist {{\nnode {{\nring0_addr: 10.0.0.1\n}}\n}}\nsecurity {{\n{security}\n}}\n")
    }

    #[tokio::test]
    async fn a_node_can_refuse_commands() {
        let config = tempfile::NamedTempFile::new().unwrap();
        let ask = async |security: &str, command: &str| {
            std::fs::write(&config, conf(security)).unwrap();
            let wanted = CommandWanted { command: command.into(), timeout_ms: 20_000 };
            run(&wanted, "alice", config.path().into()).await
        };
        assert_eq!(ask("", "echo a").await, (b"a\n".to_vec(), String::new()));
        let off = "allow_remote_commands: no";
        let (output, error) = ask(off, "echo a").await;
        assert!(output.is_empty() && error.contains("security.allow_remote_commands"), "{error}");
        assert!(ask("allow_remote_commands: never", "echo a").await.1.starts_with("refused"));
    }

    #[test]
    fn a_copy_can_be_refused_and_cannot_enable_commands() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let config = file.path().canonicalize().unwrap();
        let push = |old: &str, new: &str| {
            std::fs::write(&config, conf(old)).unwrap();
            let given =
                FileGiven { content: conf(new).into_bytes().into(), ..FileGiven::default() };
            copy_allowed(&given, &config, &config)
        };
        assert_eq!(push("", "allow_remote_commands: no"), Ok(()));
        assert!(push("allow_remote_commands: no", "").unwrap_err().contains("may not enable"));
        assert!(push("allow_remote_copy: no", "").unwrap_err().contains("allow_remote_copy"));
    }
}
