//! Changes the kernel's IPVS table, and records which of its services this director owns.
//!
//! The owned services are listed in the *services file*. After a director has been killed, its successor or the cleanup
//! finds there what has to be removed.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::kernel::{Kernel, SyncDaemon, SyncRole};
use crate::table::{self, Change, Pool, ServiceId, Table, difference};

/// The interface to IPVS: the kernel, or a mock in tests.
pub trait Balancer {
    /// Reads all virtual services and their real servers.
    fn table(&mut self) -> io::Result<Table>;
    /// Makes one change to the table.
    fn apply(&mut self, change: &Change) -> io::Result<()>;
    /// Lists the running connection sync daemons.
    fn sync_daemons(&mut self) -> io::Result<Vec<SyncDaemon>>;
    /// Starts a daemon that sends or receives connections.
    fn start_sync(&mut self, daemon: &SyncDaemon) -> io::Result<()>;
    /// Stops the daemon with this role.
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

/// Keeps the services of one director in the kernel's table.
pub struct Keeper<B> {
    balancer: B,
    /// The table as it was last read, with the changes that this director has made since.
    kernel_table: Table,
    owned: BTreeSet<ServiceId>,
    services_file: PathBuf,
    refusals: BTreeMap<ServiceId, Refusal>,
}

impl<B: Balancer> Keeper<B> {
    /// Reads the services file and the kernel's table.
    pub fn open(balancer: B, services_file: PathBuf) -> Result<Self, String> {
        // A file that is missing, unreadable or damaged lists no service that would have to be removed.
        let text = std::fs::read_to_string(&services_file).unwrap_or_default();
        let owned = table::read(&text).unwrap_or_default().into_keys().collect();

        let mut keeper = Self {
            balancer,
            kernel_table: Table::new(),
            owned,
            services_file,
            refusals: BTreeMap::new(),
        };
        keeper.refresh()?;
        Ok(keeper)
    }

    /// The kernel's table, as far as it is known.
    pub fn kernel_table(&self) -> &Table {
        &self.kernel_table
    }

    /// Reads the kernel's table again.
    pub fn refresh(&mut self) -> Result<(), String> {
        self.kernel_table =
            self.balancer.table().map_err(|error| format!("reading the table: {error}"))?;
        Ok(())
    }

    /// Takes ownership of exactly these services, and removes the other owned ones from the kernel.
    pub fn set_owned(&mut self, services: BTreeSet<ServiceId>) -> Result<(), String> {
        // The obsolete services stay in the file until they are gone, in case the director is killed meanwhile.
        let obsolete: BTreeSet<_> = self.owned.difference(&services).copied().collect();
        self.write_services_file(obsolete.iter().chain(&services))?;

        let removals = difference(&self.kernel_table, &Table::new(), &obsolete);
        if let Some(problem) = self.apply_all(&removals).into_iter().next() {
            return Err(problem);
        }

        self.refusals.retain(|id, _| services.contains(id));
        self.owned = services;
        if self.owned.is_empty() {
            let _ = std::fs::remove_file(&self.services_file);
            return Ok(());
        }
        self.write_services_file(self.owned.iter())
    }

    /// Brings these services into the wanted state. Returns the errors.
    pub fn update(&mut self, wanted: &Table) -> Vec<String> {
        let mut all_problems = Vec::new();
        for (id, pool) in wanted {
            let service = Table::from([(*id, pool.clone())]);
            let changes = difference(&self.kernel_table, &service, &BTreeSet::new());
            let problems = self.apply_all(&changes);

            self.refusals.remove(id);
            if let Some(text) = problems.first().cloned() {
                let is_absent = !self.kernel_table.contains_key(id);
                self.refusals.insert(*id, Refusal { text, is_absent });
            }
            all_problems.extend(problems);
        }
        all_problems
    }

    /// The first error of each service whose latest update has failed.
    pub fn refusals(&self) -> Vec<Refusal> {
        self.refusals.values().cloned().collect()
    }

    /// The kernel, for managing the sync daemons.
    pub fn balancer(&mut self) -> &mut B {
        &mut self.balancer
    }

    /// Attempts every change, even after one has failed. Returns the errors.
    fn apply_all(&mut self, changes: &[Change]) -> Vec<String> {
        let mut problems = Vec::new();
        for change in changes {
            match self.balancer.apply(change) {
                Ok(()) => change.perform(&mut self.kernel_table),
                Err(error) => problems.push(format!("{change}: {error}")),
            }
        }
        problems
    }

    fn write_services_file<'a>(
        &self,
        services: impl Iterator<Item = &'a ServiceId>,
    ) -> Result<(), String> {
        crm_text::atomic::replace_state(&self.services_file, &format_services(services))
            .map_err(|error| format!("{}: {error}", self.services_file.display()))
    }
}

/// Lists services in the format of `ipvsadm --save`. Only their IDs matter, so the scheduler is a placeholder.
fn format_services<'a>(services: impl Iterator<Item = &'a ServiceId>) -> String {
    let mut listed = Table::new();
    if let Some(scheduler) = table::Name::new("rr") {
        let pool = Pool { service: table::Service::new(scheduler), servers: BTreeMap::new() };
        listed.extend(services.map(|id| (*id, pool.clone())));
    }
    table::write(&listed)
}
