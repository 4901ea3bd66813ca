//! The tasks of a setup or a repair, which are shown before they are carried out.

use std::fmt;

use crm_api::task::Task;
use crm_api::task::host::{DiskFacts, HostFacts, HostTask};
use crm_client::dialog::Dialog;
use crm_client::failure::Outcome;
use crm_client::problems::units::DATABASE_UNITS;
use crm_language::message::Message;

use crate::dispatch;

const DRBD_UNIT: &str = "drbd.service";
const DATABASE_SOCKET: &str = "mariadb.socket";

/// See the module's description.
#[derive(Debug, Default)]
pub struct Plan {
    /// What the administrator should know, one sentence each.
    pub remarks: Vec<String>,
    /// What is left to the administrator. It is repeated when the setup has ended.
    pub reminder: Option<&'static str>,
    /// Why clients may not be served although everything runs.
    pub doubt: Option<String>,
    steps: Vec<(Vec<String>, Task)>,
}

impl Plan {
    /// Adds a task. Nodes that get the same one in a row run it together.
    pub fn add(&mut self, node: &str, task: Task) {
        match self.steps.last_mut() {
            Some((nodes, last)) if *last == task => nodes.push(node.into()),
            _ => self.steps.push((vec![node.into()], task)),
        }
    }

    /// The task for the facts that [`take_over_units`](Plan::take_over_units) needs.
    pub fn inspection(has_database: bool) -> Task {
        let units = DATABASE_UNITS.into_iter().chain([DATABASE_SOCKET]).filter(|_| has_database);
        Task::Host(HostTask::Inspect(units.chain([DRBD_UNIT]).map(Into::into).collect()))
    }

    /// Disables and stops the distribution's units. That of DRBD is not stopped, which would take all resources down.
    pub fn take_over_units(&mut self, hosts: &[(&str, &HostFacts)]) {
        for (node, facts) in hosts.iter().filter(|(_, facts)| !facts.enabled_units.is_empty()) {
            self.add(node, Task::Host(HostTask::DisableUnits(facts.enabled_units.clone())));
        }
        for (node, facts) in hosts {
            let active = Vec::from_iter(
                facts.active_units.iter().filter(|unit| *unit != DRBD_UNIT).cloned(),
            );
            if !active.is_empty() {
                self.add(node, Task::Host(HostTask::StopUnits(active)));
            }
        }
    }

    /// Frees a disk for a DRBD resource. Data is only erased with `may_erase`.
    ///
    /// # Errors
    /// Why the disk cannot be used.
    pub fn claim_disk(
        &mut self,
        node: &str,
        (path, disk): (&str, &DiskFacts),
        resource: &str,
        may_erase: bool,
    ) -> Result<(), String> {
        match (&disk.drbd_resource, &disk.content) {
            (Some(other), _) if other != resource => {
                Err(format!("{node}: {path} belongs to the DRBD resource {other}"))
            }
            _ if disk.is_busy => {
                Err(format!("{node}: {path} is in use; 'lsblk {path}' shows by what"))
            }
            (_, Some(content)) if !may_erase => Err(format!(
                "{node}: {path} has data ({content}); if that may be destroyed, add erase=true"
            )),
            (_, Some(content)) => {
                self.remarks
                    .push(format!("The data on {path} of {node} ({content}) is DESTROYED."));
                self.add(node, Task::Host(HostTask::EraseDisk(path.into())));
                Ok(())
            }
            (_, None) => Ok(()),
        }
    }

    /// Prints it, without disturbing output that is meant for a program.
    pub fn show(&self, dialog: &mut dyn Dialog) {
        dialog.note(self.to_string().trim_end().to_owned());
    }

    /// Prints it, and asks.
    ///
    /// # Errors
    /// The answer is no.
    pub fn confirm(&self, dialog: &mut dyn Dialog) -> Outcome {
        self.show(dialog);
        let refusal = || {
            Message::error("not done without a confirmation")
                .help("to confirm in a script, use 'crm -y'")
                .into()
        };
        dialog.ask("Continue").then_some(()).ok_or_else(refusal)
    }

    /// Carries it out.
    ///
    /// # Errors
    /// The first task that has failed.
    pub fn run(self, dialog: &mut dyn Dialog) -> Outcome {
        let outcome = self
            .steps
            .into_iter()
            .try_for_each(|(nodes, task)| dispatch::on_all::<()>(dialog, &nodes, task).map(drop));
        outcome.map_err(|failure| {
            crm_client::failure::advise(
                failure,
                "remove the cause, and repeat the command to continue",
            )
        })
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "the plan:")?;
        for (number, (nodes, change)) in
            (1..).zip(self.steps.iter().filter_map(|(nodes, task)| Some((nodes, task.change()?))))
        {
            writeln!(f, "{number:3}. {}: {change}", nodes.join(", "))?;
        }
        let mut remarks = self.remarks.iter().map(String::as_str).chain(self.reminder);
        remarks.try_for_each(|remark| writeln!(f, "  {remark}"))
    }
}

/// A size for a message.
pub fn size(bytes: u64) -> String {
    indicatif::HumanBytes(bytes).to_string()
}
