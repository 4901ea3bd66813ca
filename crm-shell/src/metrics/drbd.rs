//! The copies of the DRBD resources.

use crm_client::replicas::DrbdCopy;

use super::prometheus::Page;

pub fn text(copies: &[DrbdCopy]) -> String {
    let mut page = Page(String::new());
    type Pick = fn(&DrbdCopy) -> Option<f64>;
    let all: [(&str, &str, Pick); 5] = [
        ("crm_drbd_primary", "Whether a DRBD resource is primary on a node.", |it| {
            Some(it.primary.into())
        }),
        ("crm_drbd_connected", "Whether it is connected to all of its peers.", |it| {
            Some(it.connected.into())
        }),
        ("crm_drbd_up_to_date", "Whether the node's copy has all data.", |it| {
            Some(it.up_to_date.into())
        }),
        (
            "crm_drbd_resync_ratio",
            "How much of the copy is in sync; absent unless it is being resynchronized.",
            |it| Some(f64::from(it.progress?) / 100.0),
        ),
        (
            "crm_drbd_out_of_sync_bytes",
            "How much a resynchronization has yet to copy, or a verification has found to differ; otherwise absent.",
            |copy| Some(copy.out_of_sync_kib? as f64 * 1024.0),
        ),
    ];
    for (name, help, pick) in all.into_iter().filter(|_| !copies.is_empty()) {
        page.metric(name, "gauge", help);
        for (copy, value) in copies.iter().filter_map(|it| Some((it, pick(it)?))) {
            page.value(name, &[("resource", &copy.resource), ("node", &copy.node)], value);
        }
    }
    page.0
}
