//! Reports whether corosync-qdevice votes for this node. Corosync counts that vote, so the reports decide nothing.

use std::future::pending;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crm_api::proto::QuorumDevice;
use crm_corosync_engine::library::{DeviceState, Error, STACK_SIZE};
use crm_messaging::group::NodeId;
use tokio::sync::watch;

use crate::engine::{BoxFuture, DeviceClient};

/// Corosync does not announce a change of the device's vote to a node that keeps quorum.
const POLL: Duration = Duration::from_secs(2);

struct Reports(watch::Receiver<QuorumDevice>);

/// Starts a thread that asks Corosync until the client is dropped.
pub(super) fn watch(local: NodeId) -> Result<Box<dyn DeviceClient>, String> {
    let (sender, receiver) = watch::channel(QuorumDevice::default());

    let thread = std::thread::Builder::new().name("votequorum".into()).stack_size(STACK_SIZE);
    thread
        .spawn(move || poll(local, &sender))
        .map_err(|error| format!("cannot start a thread: {error}"))?;
    Ok(Box::new(Reports(receiver)))
}

fn poll(local: NodeId, reports: &watch::Sender<QuorumDevice>) {
    let mut reported = None;

    while !reports.is_closed() {
        let answer = DeviceState::query(local);

        // Corosync is busy while it forms a ring.
        if answer != Err(Error::Busy) && reported.as_ref() != Some(&answer) {
            reports.send_replace(report(&answer));
            reported = Some(answer);
        }
        std::thread::sleep(POLL);
    }
}

fn report(answer: &Result<DeviceState, Error>) -> QuorumDevice {
    let says = match answer {
        Ok(DeviceState::Voting) => "corosync-qdevice votes".into(),
        Ok(DeviceState::Abstaining) => {
            "corosync-qdevice does not vote; check that it reaches corosync-qnetd".into()
        }
        Ok(DeviceState::Absent) => "corosync-qdevice is not running".into(),
        Err(error) => format!("corosync-qdevice cannot be checked: {error}"),
    };

    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    QuorumDevice {
        says,
        in_trouble: *answer != Ok(DeviceState::Voting),
        since_ms: u64::try_from(since.as_millis()).unwrap_or(0),
    }
}

impl DeviceClient for Reports {
    fn next(&mut self) -> BoxFuture<'_, QuorumDevice> {
        Box::pin(async {
            if self.0.changed().await.is_err() {
                return pending().await;
            }
            self.0.borrow_and_update().clone()
        })
    }

    /// corosync-qdevice cannot be asked to prefer another partition.
    fn set_yielding(&self, _yields: bool) {}
}
