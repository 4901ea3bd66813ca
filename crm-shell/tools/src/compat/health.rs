//! What the commands say of the daemon: that it answers, under the name that Pacemaker's has.

use crm_client::describe::offset_time;
use crm_core::cib::Element;

/// The line for people.
pub(super) fn line(now: i64) -> String {
    let time = offset_time(now);
    format!("Status of pacemakerd: 'Pacemaker is running' (last updated {time})")
}

/// The element for programs.
pub(super) fn element(now: i64) -> Element {
    Element::new("pacemakerd")
        .with("sys_from", "pacemakerd")
        .with("state", "running")
        .with("last_updated", offset_time(now))
}
