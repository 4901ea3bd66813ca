//! Clients that commit and read the configuration during faults, and remember what the daemons answered.

use crm_core::cib::Element;
use crm_core::model::properties::written;
use crm_core::model::status;
use crm_lab::Lab;

use super::history::{Reading, acknowledged_is_kept, versions_never_go_back};
use crate::cluster::COMMAND_LIMIT;
use crate::{Result, node};

/// How long a client waits for a daemon that may be hanging, in seconds.
const TIMEOUT: u32 = 10;

/// The answers that clients have received.
#[derive(Default)]
pub struct Clients {
    acknowledged: Vec<String>,
    readings: Vec<Reading>,
}

impl Clients {
    /// Sets the cluster property `name` from `host`. Returns whether the commit was acknowledged.
    pub fn commit(&mut self, lab: &Lab, host: &str, name: &str) -> bool {
        let command = ["crm", "crm_attribute", "-n", name, "-v", "1"];
        let is_acknowledged = node::run(lab, host, TIMEOUT, &command).is_ok();
        self.acknowledged.extend(is_acknowledged.then(|| name.to_owned()));
        is_acknowledged
    }

    /// Reads the configuration's version from `host`.
    pub fn read(&mut self, lab: &Lab, host: &str) {
        if let Ok(cib) = node::cib_root(lab, host, TIMEOUT) {
            self.record(host, &cib);
        }
    }

    fn record(&mut self, host: &str, cib: &Element) {
        // A node without quorum may have only what its disk has stored.
        if status::has_quorum(cib) == Some(true) {
            let part = |name| cib.attr(name).and_then(|value| value.parse().ok()).unwrap_or(0);
            let version = ["admin_epoch", "epoch"].map(part);
            self.readings.push(Reading { host: host.to_owned(), version });
        }
    }

    /// Forgets the versions that `host` has shown, because it has a new disk.
    pub fn forget_host(&mut self, host: &str) {
        self.readings.retain(|reading| reading.host != host);
    }

    /// No longer expects the property `name`, because it is being deleted.
    pub fn forget_commit(&mut self, name: &str) {
        self.acknowledged.retain(|known| known != name);
    }

    /// Checks the answers against the configuration that `members` have now.
    ///
    /// # Errors
    /// An acknowledged commit is lost, a version went back, or a member does not answer.
    pub fn check(&mut self, lab: &Lab, members: &[&str]) -> Result {
        for host in members {
            let cib = node::cib_without_status(lab, host, COMMAND_LIMIT)?;
            self.record(host, &cib);
            let names = properties(&cib);
            acknowledged_is_kept(&self.acknowledged, |name| names.contains(&name))
                .map_err(|lost| format!("{host}: {lost}"))?;
        }
        Ok(versions_never_go_back(&self.readings)?)
    }
}

/// The names of the cluster properties.
pub(super) fn properties(cib: &Element) -> Vec<&str> {
    written::pairs(cib).map(|(name, _)| name).collect()
}
