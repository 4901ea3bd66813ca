//! Restarting resources.

use std::time::Duration;

use crm_api::proto::CleanupRequest;
use crm_core::cib::Element;
use crm_core::model::status::{self, NodeState, history::base};
use crm_language::configuration::Configuration;
use crm_language::message::Message;

use crate::client::Client;
use crate::commit::Terms;
use crate::error::{Error, Reason, Result};
use crate::outcome::{Deadline, Failure, Goal, in_force, primitives_of};
use crate::predict::as_it_is;
use crate::problems::{self, Code, require_status};
use crate::resources::names::{named, outermost, owner, targets};
use crate::resources::places::Places;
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
        let before = self.cib().map(|cib| self.before(cib))?;
        let restarts = self.prepare_restarts(names)?;
        self.clear_failed_starts(&before, names)?;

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

        let mut deadline = Deadline::flexible(TIMEOUT);
        loop {
            self.await_idle(&before, &mut deadline)?;
            if are_over(self.access)? {
                break;
            }
        }

        let cib = self.access.cib()?;
        for restart in &restarts {
            let Err(why) = restart.verify(&cib) else { continue };
            let id = restart.id();
            let parts = primitives_of(&cib, &[id.into()]);

            let failures = Failure::since(&as_it_is(&before)?, &as_it_is(&cib)?);
            let cause = failures.iter().find(|failure| parts.contains(&failure.resource));
            let cause = String::from_iter(cause.map(|failure| format!("; {}", failure.text)));
            let reason = Reason::new(format!("the restart of {id} has failed: {why}{cause}"));
            return Err(Error::Failed(reason.help(format!("'crm why {id}' has the details"))));
        }

        // A part that did not run before has no place in the comparison above.
        let subjects = primitives_of(&cib, names);
        if let Some(outage) = self.failed_among(&subjects)? {
            let text = format!("the restart is incomplete: {}", outage.text);
            return Err(Error::Failed(Reason { text, ..outage }));
        }

        for restart in &restarts {
            self.warn_if_moved(restart.id(), &before, &cib);
        }

        // The wait that follows does the same.
        if self.settings.wait {
            return Ok(());
        }
        in_force(self.await_answers(&before, &Goal { subjects, ..Goal::default() })?)?;
        self.report_setbacks(&before)
    }

    /// Lets the cluster try again to start the parts of these services that are down.
    fn clear_failed_starts(&mut self, cib: &Element, names: &[String]) -> Result<()> {
        let configuration = Configuration::new(cib);
        let ids = names.iter().flat_map(|name| named(&configuration, name));
        let services: Vec<String> = ids.map(|id| outermost(&configuration, &id)).collect();

        let places = Places::of(cib);
        let mut down =
            primitives_of(cib, &services).into_iter().filter(|id| !places.is_running(id));
        let Some(resource) = down.next() else { return Ok(()) };

        let others = down.collect();
        let request = CleanupRequest { resource, others, failed_only: true, ..Default::default() };
        let cleaned = self.access.cleanup(&request)?;
        if !cleaned.is_empty() {
            self.note(format!("cleared the failures of {}", cleaned.join(", ")));
        }
        Ok(())
    }

    /// A start only sets the target role, which does not help a resource that its failures keep down.
    pub(super) fn warn_of_failures(&mut self, names: &[String]) {
        let Ok(cib) = self.cib() else { return };
        let parts = primitives_of(&cib, names);
        let mut counts = status::node_states(&cib).flat_map(NodeState::fail_counts);
        if !counts.any(|(name, _)| parts.contains(base(name.resource))) {
            return;
        }

        if let Ok(Some(outage)) = self.failed_among(&parts) {
            let help =
                format!("after the repair, 'crm resource restart {}' tries again", names.join(" "));
            self.report(Message::warning(outage.text).help(help));
        }
    }

    /// A stopped resource has no stickiness, and a replica is promoted as soon as its primary has stopped.
    fn warn_if_moved(&mut self, id: &str, before: &Element, after: &Element) {
        let home = |cib| {
            let mut places = Places::of(cib).running(id);
            if places.len() > 1 {
                places.retain(|place| place.promoted);
            }
            places.pop().filter(|_| places.is_empty())
        };

        if let (Some(old), Some(new)) = (home(before), home(after))
            && old.node != new.node
        {
            let state = if new.promoted { "is now promoted" } else { "now runs" };
            self.warn(format!("{id} {state} on {}, instead of {}", new.node, old.node));
        }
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
