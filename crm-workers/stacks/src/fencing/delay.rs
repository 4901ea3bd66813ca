//! The delay that decides a fence race between two nodes. No I/O.

use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_language::configuration::Configuration;

use super::device::{DELAYS, Device};

const MINIMUM: Duration = Duration::from_secs(5);
/// For a cluster whose history has no fencing.
const UNMEASURED: Duration = Duration::from_secs(15);

/// How long the last fencing by one of these devices took, without its delay. `events` are those of one node.
pub fn measured(events: &[Event], devices: &[Device]) -> Option<Duration> {
    let mut fencings =
        events.iter().enumerate().rev().filter(|(_, event)| event.code() == Some(Code::Fenced));
    let (order, fenced) = fencings.find_map(|(index, fenced)| {
        let is_order = |event: &&Event| {
            event.code() == Some(Code::FencingOrdered) && event.node == fenced.node
        };
        let order = events[..index].iter().rfind(is_order)?;
        devices.iter().any(|device| device.id == order.resource).then_some((order, fenced))
    })?;

    let elapsed_ms = fenced.time_ms.checked_sub(order.time_ms)?;
    Some(Duration::from_millis(elapsed_ms.saturating_sub(order.duration_ms)))
}

/// Twice the time of a fencing, in whole seconds: the winner must have cut the power also when its device is busy.
pub fn after(measured: Option<Duration>) -> Duration {
    measured.map_or(UNMEASURED, |time| Duration::from_secs((time * 2).as_secs() + 1).max(MINIMUM))
}

/// The delays that these devices have: the device, the parameter and its value.
pub fn configured(
    configuration: &Configuration,
    devices: &[Device],
) -> Vec<(String, &'static str, String)> {
    let mut delays = Vec::new();
    for device in devices {
        for name in DELAYS {
            if let Some(value) = configuration.value(&device.id, "instance_attributes", name) {
                delays.push((device.id.clone(), name, value.to_owned()));
            }
        }
    }
    delays
}
