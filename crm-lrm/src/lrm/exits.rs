//! Runs a monitor as soon as the process that it has named exits. Only the monitor decides whether that is a failure.

use std::collections::BTreeMap;

use crm_scalar::condition::WATCH_PREFIX;
use rustix::process::Pid;
use tokio::task::AbortHandle;

use crate::operation::CallId;
use crate::process::Exit;

/// The process of each recurring monitor, with the task that waits for it.
#[derive(Debug, Default)]
pub(super) struct Exits(BTreeMap<CallId, (Pid, AbortHandle)>);

impl Exits {
    /// Follows what a run has printed. A process that stays named after its exit causes no further call of `on_exit`.
    pub(super) fn follow(
        &mut self,
        call: CallId,
        stderr: &[u8],
        on_exit: impl FnOnce() + Send + 'static,
    ) {
        let named = named_process(stderr);
        if named == self.0.get(&call).map(|(pid, _)| *pid) {
            return;
        }
        self.forget(call);
        let Some(pid) = named else { return };
        let task = tokio::spawn(async move {
            Exit::of(pid).wait().await;
            on_exit();
        });
        self.0.insert(call, (pid, task.abort_handle()));
    }

    pub(super) fn forget(&mut self, call: CallId) {
        if let Some((_, task)) = self.0.remove(&call) {
            task.abort();
        }
    }
}

fn named_process(stderr: &[u8]) -> Option<Pid> {
    let text = String::from_utf8_lossy(stderr);
    let number: i32 = text.rsplit_once(WATCH_PREFIX)?.1.lines().next()?.trim().parse().ok()?;
    Pid::from_raw(number.max(0))
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn an_exit_is_reported_once() {
        let mut child = Command::new("/bin/sh").stdin(Stdio::piped()).spawn().unwrap();
        let (mut exits, printed) =
            (Exits::default(), format!("noise\n{WATCH_PREFIX}{}\n", child.id()));
        let mut follow = || {
            let (sender, receiver) = oneshot::channel();
            exits.follow(CallId(1), printed.as_bytes(), || sender.send(()).unwrap());
            receiver
        };
        let mut first = follow();
        tokio::task::yield_now().await;
        assert!(first.try_recv().is_err());
        child.wait().unwrap();
        assert!(first.await.is_ok());
        assert!(follow().await.is_err());
    }

    #[test]
    fn only_a_process_id_is_watched() {
        for text in ["", "0", "-1", "x", "99999999999"] {
            assert_eq!(named_process(format!("{WATCH_PREFIX}{text}\n").as_bytes()), None);
        }
    }
}
