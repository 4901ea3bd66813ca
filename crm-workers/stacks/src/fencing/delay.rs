//! The delay that decides a fence race between two nodes. No I/O.

use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_language::configuration::Configuration;

use super::device::{DELAYS, Device};

const MINIMUM: Duration = Duration::from_secs(5);
/// For a cluster whose history has no fencing.
const UNMEASURED: Duration = Duration::from_secs(15);

/// How long one of these devices last took to cut the power, without its delay. `events` are those of one node.
pub fn measured(events: &[Event], devices: &[Device]) -> Option<Duration> {
    let mut fencings =
        events.iter().enumerate().rev().filter(|(_, event)| event.code() == Some(Code::Fenced));
    let fencing = fencings.find_map(|(end, fenced)| {
        let is_order =
            |event: &Event| event.code() == Some(Code::FencingOrdered) && event.node == fenced.node;
        let start = events[..end].iter().rposition(is_order)?;
        devices
            .iter()
            .any(|device| device.id == events[start].resource)
            .then(|| &events[start..=end])
    })?;
    let [order, between @ .., fenced] = fencing else { return None };

    // The record may follow much later, but the member's silence begins with the power cut.
    let began_ms = order.time_ms + order.duration_ms;
    let of_target = || between.iter().filter(|event| event.node == fenced.node);
    let suspicion = of_target().rfind(|event| event.code() == Some(Code::Suspected));
    let loss = of_target().rfind(|event| event.code() == Some(Code::Lost));
    let silent_since_ms = match suspicion {
        Some(suspicion) => suspicion.time_ms.checked_sub(suspicion.duration_ms),
        None => loss.and_then(|loss| loss.time_ms.checked_sub(loss.interval_ms)),
    };

    let cut_ms = silent_since_ms.filter(|since| *since >= order.time_ms).unwrap_or(fenced.time_ms);
    Some(Duration::from_millis(cut_ms.saturating_sub(began_ms)))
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
