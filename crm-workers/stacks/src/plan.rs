//! The tasks of a setup or a repair, which are shown before they are carried out.

use std::fmt;

use crm_api::task::Task;
use crm_api::task::database::Account;
use crm_api::task::host::{DiskFacts, HostFacts, HostTask};
use crm_client::dialog::Dialog;
use crm_client::failure::Outcome;
use crm_client::problems::units::DATABASE_UNITS;
use crm_language::message::Message;

use crate::{account, dispatch};

const DRBD_UNIT: &str = "drbd.service";
const DATABASE_SOCKET: &str = "mariadb.socket";

/// The steps of a setup or a repair in their order, and the notes that are shown with them.
#[derive(Debug, Default)]
pub struct Plan {
    /// What the administrator should know, one sentence each.
    pub remarks: Vec<String>,
    /// What is left to the administrator. It is repeated when the setup has ended.
    pub reminder: Option<&'static str>,
    /// Why clients may not be served although everything runs.
    pub doubt: Option<String>,
    /// What follows the commit of the configuration.
    pub sequel: Option<Sequel>,
    /// The resource and the parameter whose secret is the password of an account that the steps create.
    pub secret: Option<(String, &'static str, Account)>,
    steps: Vec<Step>,
}

/// The part of a setup that needs the stack to run.
#[derive(Debug)]
pub enum Sequel {
    /// Creates the account of a database's monitor.
    MonitorAccount {
        /// The ID of the server's resource.
        server: String,
    },
    /// Copies the primary's data to the replicas.
    FirstCopy {
        /// The ID of the server's resource.
        server: String,
        /// Their nodes.
        replicas: Vec<String>,
    },
}

/// A task, and the nodes that run it at the same time.
#[derive(Debug)]
struct Step {
    nodes: Vec<String>,
    task: Task,
}

impl Plan {
    /// Adds a task for a node. If the last step has the same task, the node joins that step.
    pub fn add(&mut self, node: &str, task: Task) {
        match self.steps.last_mut() {
            Some(last) if last.task == task => last.nodes.push(node.into()),
            _ => self.steps.push(Step { nodes: vec![node.into()], task }),
        }
    }

    /// The task that collects the facts that [`take_over_units`](Plan::take_over_units) needs.
    pub fn inspection(has_database: bool) -> Task {
        let mut units = Vec::new();
        if has_database {
            units.extend(DATABASE_UNITS);
            units.push(DATABASE_SOCKET);
        }
        units.push(DRBD_UNIT);

        Task::Host(HostTask::Inspect(units.into_iter().map(Into::into).collect()))
    }

    /// Adds the steps that disable and stop the distribution's systemd units. DRBD's unit is only disabled, because
    /// stopping it would take all DRBD resources down.
    pub fn take_over_units(&mut self, hosts: &[(&str, &HostFacts)]) {
        for (node, facts) in hosts {
            if !facts.enabled_units.is_empty() {
                self.add(node, Task::Host(HostTask::DisableUnits(facts.enabled_units.clone())));
            }
        }

        for (node, facts) in hosts {
            let mut units = facts.active_units.clone();
            units.retain(|unit| unit != DRBD_UNIT);
            if !units.is_empty() {
                self.add(node, Task::Host(HostTask::StopUnits(units)));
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

    /// Prints the plan, without disturbing output that is meant for a program.
    pub fn show(&self, dialog: &mut dyn Dialog) {
        dialog.note(self.to_string().trim_end().to_owned());
    }

    /// Prints the plan, and asks for confirmation.
    ///
    /// # Errors
    /// The answer is no.
    pub fn confirm(&self, dialog: &mut dyn Dialog) -> Outcome {
        self.show(dialog);
        if dialog.ask("Continue") {
            return Ok(());
        }

        let refusal = Message::error("not done without a confirmation")
            .help("to confirm in a script, use 'crm -y'");
        Err(refusal.into())
    }

    /// Runs the steps in order.
    ///
    /// # Errors
    /// A step has failed. The later ones are not run.
    pub fn run(self, dialog: &mut dyn Dialog) -> Outcome {
        if let Some((resource, parameter, account)) = &self.secret {
            account::store(dialog, resource, parameter, account)?;
        }

        for step in self.steps {
            if let Err(failure) = dispatch::run_on_all::<()>(dialog, &step.nodes, step.task) {
                let advice = "remove the cause, and repeat the command to continue";
                return Err(crm_client::failure::advise(failure, advice));
            }
        }
        Ok(())
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "the plan:")?;

        // Only the steps that change a node are listed.
        let mut number = 0;
        for step in &self.steps {
            let Some(change) = step.task.change() else { continue };
            number += 1;
            writeln!(f, "{number:3}. {}: {change}", step.nodes.join(", "))?;
        }

        for remark in &self.remarks {
            writeln!(f, "  {remark}")?;
        }
        if let Some(reminder) = self.reminder {
            writeln!(f, "  {reminder}")?;
        }
        Ok(())
    }
}

/// Formats a number of bytes for a message.
pub fn size(bytes: u64) -> String {
    indicatif::HumanBytes(bytes).to_string()
}
