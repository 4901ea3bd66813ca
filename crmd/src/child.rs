//! Runs this executable as a child process, for work that may be slow, hang or need much memory.

use std::process::Stdio;
use std::time::Duration;

use crm_api::observation::MAX_BYTES;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, Command};

/// Returns the standard output, or the last line of the standard error. The process is killed after `timeout`.
///
/// It does not return before the process has ended, so that those that hang in the kernel cannot pile up.
pub async fn run(arguments: &[&str], input: &[u8], timeout: Duration) -> Result<Vec<u8>, String> {
    let mut command = Command::new("/proc/self/exe");
    command.arg0("crm").args(arguments).env_remove("NOTIFY_SOCKET").env_remove("CIB_user");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.process_group(0).kill_on_drop(true);
    // Starting a program waits for the disk.
    let child = tokio::task::spawn_blocking(move || command.spawn())
        .await
        .map_err(|error| error.to_string())?;
    let mut child = child.map_err(|error| format!("its process cannot be started: {error}"))?;
    let printed = tokio::time::timeout(timeout, converse(&mut child, input)).await;
    if let Some(id) = child.id().filter(|_| printed.is_err()) {
        let _ = killpg(Pid::from_raw(id.cast_signed()), Signal::SIGKILL);
    }
    let status = child.wait().await.map_err(|error| error.to_string())?;
    let (stdout, stderr) = printed.map_err(|_| overdue(timeout))?;
    match crm_lrm::output::last_line(&stderr) {
        _ if status.success() => Ok(stdout),
        reason if reason.is_empty() => Err(format!("its process has ended with {status}")),
        reason => Err(reason),
    }
}

pub fn overdue(timeout: Duration) -> String {
    format!("it has not ended within {} s", timeout.as_secs())
}

async fn converse(child: &mut Child, input: &[u8]) -> (Vec<u8>, Vec<u8>) {
    if let Some(mut pipe) = child.stdin.take() {
        // The exit status tells why a process has not read it.
        let _ = pipe.write_all(input).await;
    }
    tokio::join!(read(child.stdout.take()), read(child.stderr.take()))
}

async fn read(pipe: Option<impl AsyncRead + Unpin>) -> Vec<u8> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        let _ = pipe.take(2 * MAX_BYTES as u64).read_to_end(&mut bytes).await;
    }
    bytes
}
