//! What the packages of Corosync and Pacemaker leave behind on a machine that becomes a new node.

use std::net::IpAddr;
use std::path::Path;

use crm_messaging::config::entries;

use crate::levels::cluster::migrate::units;
use crate::session::{Outcome, Session};

const COROSYNC_CONF: &str = "/etc/corosync/corosync.conf";

/// Clears the way for the daemon's first start.
///
/// # Errors
/// A unit that would keep it from starting cannot be disabled.
pub(crate) fn clear(session: &mut Session) -> Outcome {
    if !crm_client::systemd::manages_machine() {
        return Ok(());
    }
    units::disable_replaced(session)?;
    let conf = Path::new(COROSYNC_CONF);
    if conf.is_symlink() || crm_lrm::neighbors::has_corosync(Path::new("/")) {
        return Ok(());
    }
    let Ok(text) = crm_client::files::read_text(COROSYNC_CONF) else { return Ok(()) };
    let aside = conf.with_added_extension("sample");
    // The daemon puts a link to cluster.conf in its place.
    if is_sample(&text) && std::fs::rename(conf, &aside).is_ok() {
        session.note(format!("moved Corosync's sample configuration to {}", aside.display()));
    } else {
        session.warn(format!(
            "{COROSYNC_CONF} is left from another cluster, and pcs will show its name and nodes: move it away, and \
             run 'crm cluster restart'"
        ));
    }
    Ok(())
}

/// Whether a corosync.conf has only loopback addresses, like the one that the package installs.
fn is_sample(conf: &str) -> bool {
    let addresses = entries(conf).into_iter().filter(|entry| entry.path.ends_with("_addr"));
    let addresses: Vec<_> = addresses.map(|entry| entry.value.parse::<IpAddr>()).collect();
    !addresses.is_empty() && addresses.iter().all(|it| it.as_ref().is_ok_and(IpAddr::is_loopback))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_real_address_makes_a_file_somebodys_own() {
        let conf = |address: &str| format!("nodelist {{\nnode {{\nring0_addr: {address}\n}}\n}}\n");
        assert!(is_sample(&conf("127.0.0.1")));
        assert!(!is_sample(&conf("192.0.2.1")) && !is_sample(&conf("node1")) && !is_sample(""));
    }
}
