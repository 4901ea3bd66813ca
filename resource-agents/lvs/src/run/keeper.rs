//! What the kernel has, and which of it is ours.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::kernel::{Kernel, SyncDaemon, SyncRole};
use crate::table::{self, Change, Pool, ServiceId, Table, difference};

/// Whoever distributes packets: the kernel, or a test.
pub trait Balancer {
    /// Everything it distributes.
    fn table(&mut self) -> io::Result<Table>;
    /// Makes a change.
    fn apply(&mut self, change: &Change) -> io::Result<()>;
    /// Who tells connections to whom.
    fn sync_daemons(&mut self) -> io::Result<Vec<SyncDaemon>>;
    /// Begins to tell connections, or to learn them.
    fn start_sync(&mut self, daemon: &SyncDaemon) -> io::Result<()>;
    /// Ends that.
    fn stop_sync(&mut self, role: SyncRole) -> io::Result<()>;
}

impl Balancer for Kernel {
    fn table(&mut self) -> io::Result<Table> {
        Self::table(self)
    }

    fn apply(&mut self, change: &Change) -> io::Result<()> {
        Self::apply(self, change)
    }

    fn sync_daemons(&mut self) -> io::Result<Vec<SyncDaemon>> {
        Self::sync_daemons(self)
    }

    fn start_sync(&mut self, daemon: &SyncDaemon) -> io::Result<()> {
        Self::start_sync(self, daemon)
    }

    fn stop_sync(&mut self, role: SyncRole) -> io::Result<()> {
        Self::stop_sync(self, role)
    }
}

/// A change of a service that the kernel has refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// The change and the error.
    pub text: String,
    /// The kernel does not have the service at all, rather than with older settings.
    pub is_absent: bool,
}

/// The kernel's table as it was last seen, and a note of our services on disk: whoever comes after a
/// director that was killed knows what to remove.
pub struct Keeper<B> {
    balancer: B,
    present: Table,
    ours: BTreeSet<ServiceId>,
    note: PathBuf,
    refusals: BTreeMap<ServiceId, Refusal>,
}

impl<B: Balancer> Keeper<B> {
    /// Reads what there is.
    pub fn open(balancer: B, note: PathBuf) -> Result<Self, String> {
        let ours = std::fs::read_to_string(&note).unwrap_or_default();
        // A note that cannot be read names nothing that would have to go.
        let ours = table::read(&ours).unwrap_or_default().into_keys().collect();
        let mut keeper =
            Self { balancer, present: Table::new(), ours, note, refusals: BTreeMap::new() };
        keeper.read()?;
        Ok(keeper)
    }

    /// The table as it was last seen.
    pub fn present(&self) -> &Table {
        &self.present
    }

    /// Reads the table anew.
    pub fn read(&mut self) -> Result<(), String> {
        self.present =
            self.balancer.table().map_err(|error| format!("reading the table: {error}"))?;
        Ok(())
    }

    /// From now on these services are ours; others that were go.
    pub fn own(&mut self, ids: BTreeSet<ServiceId>) -> Result<(), String> {
        let failed = |error| format!("{}: {error}", self.note.display());
        let former: BTreeSet<_> = self.ours.difference(&ids).copied().collect();
        let all = former.iter().chain(&ids);
        crm_text::atomic::replace_state(&self.note, &note(all)).map_err(failed)?;
        let problems = self.perform(&difference(&self.present, &Table::new(), &former));
        if let Some(problem) = problems.into_iter().next() {
            return Err(problem);
        }
        self.refusals.retain(|id, _| ids.contains(id));
        self.ours = ids;
        if self.ours.is_empty() {
            let _ = std::fs::remove_file(&self.note);
            return Ok(());
        }
        crm_text::atomic::replace_state(&self.note, &note(self.ours.iter()))
            .map_err(|error| format!("{}: {error}", self.note.display()))
    }

    /// Makes these services as they should be; what went wrong.
    pub fn put(&mut self, wanted: &Table) -> Vec<String> {
        let mut all = Vec::new();
        for (id, pool) in wanted {
            let service = Table::from([(*id, pool.clone())]);
            let problems = self.perform(&difference(&self.present, &service, &BTreeSet::new()));

            self.refusals.remove(id);
            if let Some(text) = problems.first().cloned() {
                self.refusals
                    .insert(*id, Refusal { text, is_absent: !self.present.contains_key(id) });
            }
            all.extend(problems);
        }
        all
    }

    /// The first error of each service whose latest update has failed.
    pub fn refusals(&self) -> Vec<Refusal> {
        self.refusals.values().cloned().collect()
    }

    fn perform(&mut self, changes: &[Change]) -> Vec<String> {
        let mut problems = Vec::new();
        for change in changes {
            match self.balancer.apply(change) {
                Ok(()) => change.perform(&mut self.present),
                Err(error) => problems.push(format!("{change}: {error}")),
            }
        }
        problems
    }

    /// The kernel, for what is not part of the table.
    pub fn balancer(&mut self) -> &mut B {
        &mut self.balancer
    }
}

/// Services in the format of `ipvsadm --save`; how they distribute does not matter in a note.
fn note<'a>(ids: impl Iterator<Item = &'a ServiceId>) -> String {
    let scheduler = table::Name::new("rr");
    let pool = scheduler
        .map(|name| Pool { service: table::Service::new(name), servers: Default::default() });
    table::write(&ids.filter_map(|id| Some((*id, pool.clone()?))).collect())
}
