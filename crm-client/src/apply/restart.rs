//! Restarting resources.

use std::time::Duration;

use crm_language::configuration::Configuration;

use crate::client::Client;
use crate::commit::Terms;
use crate::error::{Error, Reason, Result};
use crate::outcome::{in_force, primitives_of};
use crate::problems::{self, Code, require_status};
use crate::resources::names::{owner, targets};
use crate::resources::restart::{Restart, are_over};

/// How long the stop or the start may take. The cluster continues after that.
const TIMEOUT: Duration = Duration::from_secs(3600);

impl Client<'_> {
    pub(super) fn restart(&mut self, names: &[String], terms: &mut Terms) -> Result<()> {
        if !self.access.is_live() {
            return self.set_meta(names, "target-role", "Started", terms);
        }
        // After a cleanup, a running resource looks stopped until it has been probed.
        if problems::ask(self.access)?.iter().any(|it| it.code == Code::ResourceProbing) {
            self.wait(TIMEOUT)?;
        }
        let (before, restarts) = (self.cib()?, self.prepare_restarts(names)?);
        let (running, stopped): (Vec<&Restart>, Vec<&Restart>) =
            restarts.iter().partition(|restart| restart.was_running());
        let stopped: Vec<String> = stopped.iter().map(|restart| restart.id().to_owned()).collect();
        if !stopped.is_empty() {
            self.set_meta(&stopped, "target-role", "Started", terms)?;
        }
        self.change_repeatedly(terms, |cib| {
            let configuration = cib.child_or_insert("configuration");
            running.iter().for_each(|restart| restart.request(configuration));
        })?;
        loop {
            self.wait(TIMEOUT)?;
            if are_over(self.access)? {
                break;
            }
        }
        let cib = self.access.cib()?;
        restarts.iter().try_for_each(|restart| {
            let id = restart.id();
            restart.verify(&cib).map_err(|why| {
                let reason = Reason::new(format!("the restart of {id} has failed: {why}"));
                Error::Failed(reason.help(format!("'crm why {id}' shows the reason")))
            })
        })?;

        // The cluster has not even tried a part that an earlier failure keeps down.
        if let Some(outage) = self.failed_among(&primitives_of(&cib, names))? {
            let reason = Reason::new(format!("the restart is incomplete: {}", outage.text));
            let help = "after the repair, 'crm resource cleanup' lets the cluster try again";
            return Err(Error::Failed(reason.help(help)));
        }

        // The wait that follows does the same.
        if self.settings.wait {
            return Ok(());
        }
        in_force(self.await_answers(&before)?)?;
        self.report_setbacks(&before)
    }

    fn prepare_restarts(&mut self, names: &[String]) -> Result<Vec<Restart>> {
        let cib = self.cib_for_change()?;
        require_status(&cib)?;
        let configuration = Configuration::new(&cib);
        let (mut restarts, mut notes) = (Vec::new(), Vec::new());
        for name in names {
            for id in targets(&configuration, name)? {
                let restart = Restart::prepare(&cib, &owner(&configuration, &id));
                let restart = restart.map_err(|why| Reason::new(why).about(name))?;
                if !restart.was_running() {
                    notes
                        .push(format!("{id} is not running; starting it with target-role=Started"));
                }
                restarts.push(restart);
            }
        }
        notes.into_iter().for_each(|note| self.note(note));
        Ok(restarts)
    }
}
