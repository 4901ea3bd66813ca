//! Tells the DRBD agent which other members write without their peer. A disconnected secondary cannot see that by itself.
//!
//! The source is the primary's own report, so a primary that has died is never listed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use bytes::Bytes;
use crm_api::observation::NodeReport;
use crm_core::cib::Element;
use crm_core::model::status;
use crm_lrm::Lrm;
use crm_messaging::group::NodeId;
use crmd_core::controller::Controller;

type Reports = BTreeMap<NodeId, Bytes>;
/// The name of each DRBD resource, with that of the node.
type Writers = BTreeSet<(String, String)>;

/// Maintains the file [`crm_drbd::LONE_WRITERS`], which is absent while there are none.
pub struct LoneWriters {
    path: PathBuf,
    lrm: Lrm,
    /// The reports from which the file was derived.
    reports: Reports,
    written: Writers,
}

impl LoneWriters {
    /// Removes the file that an earlier daemon may have left in `run`.
    pub fn new(run: &Path, lrm: Lrm) -> LoneWriters {
        let path = run.join(crm_drbd::LONE_WRITERS);
        let _ = fs::remove_file(&path);
        LoneWriters { path, lrm, reports: Reports::new(), written: Writers::new() }
    }

    pub(super) fn every_second(&mut self, controller: &Controller) {
        let none = Reports::new();
        let reports =
            if controller.is_in_sync() { controller.observations().reports() } else { &none };
        if *reports == self.reports {
            return;
        }

        let writers = find(reports, controller.replica().cib(), &controller.local_name());
        self.reports.clone_from(reports);
        if writers == self.written {
            return;
        }

        if let Err(error) = self.write(&writers) {
            tracing::warn!(%error, path = %self.path.display(), "cannot tell the DRBD agent about its peers");
        }
        for (resource, _) in writers.difference(&self.written) {
            self.lrm.expedite_drbd(resource);
        }
        self.written = writers;
    }

    fn write(&self, writers: &Writers) -> io::Result<()> {
        if writers.is_empty() {
            return fs::remove_file(&self.path);
        }

        let lines = writers.iter().map(|(resource, node)| format!("{resource} {node}\n"));
        fs::write(&self.path, String::from_iter(lines))
    }
}

fn find(reports: &Reports, cib: &Element, local: &str) -> Writers {
    let mut writers = Writers::new();
    for state in status::node_states(cib) {
        let Some(node) = state.name().filter(|name| *name != local) else { continue };
        let report = state.id().and_then(|id| reports.get(&NodeId(id.parse().ok()?)));
        let report = report.and_then(|json| serde_json::from_slice::<NodeReport>(json).ok());

        let copies = report.into_iter().flat_map(|report| report.drbd);
        writers.extend(
            copies.filter(crm_drbd::Status::writes_alone).map(|copy| (copy.name, node.into())),
        );
    }
    writers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_report_of_a_primary_that_has_died_does_not_list_it() {
        let cib = "<cib><status><node_state id='1' uname='n1'/></status></cib>";
        let cib = crm_core::cib::parse(cib).unwrap();
        let writers = |state, local| {
            let drbd = crm_drbd::read(&crm_drbd::example(state));
            let report = serde_json::to_vec(&NodeReport { drbd, ..NodeReport::default() }).unwrap();
            Vec::from_iter(find(&[(NodeId(1), report.into())].into(), &cib, local))
        };

        let alone = "Primary Connecting Unknown UpToDate DUnknown";
        assert_eq!(writers(alone, "n2"), [("r0".into(), "n1".into())]);
        assert_eq!(writers(alone, "n1"), []);
        assert_eq!(writers("Primary Connected Secondary UpToDate UpToDate", "n2"), []);
    }
}
