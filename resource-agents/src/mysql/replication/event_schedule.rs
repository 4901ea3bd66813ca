//! Runs the server's scheduled events on the primary only.
//!
//! `read_only` does not bind an event with a privileged definer, so two things follow the primary's role:
//!
//! - The [scheduler](crate::mysql::scheduler). On a replica the agent *pauses* it ([`Scheduler::hold`]): it turns it
//!   off, and notes that it should run. On the primary, [`Scheduler::release`] turns it on only if it was paused.
//! - The status of each event. A replica cannot see which events are enabled on the primary, so the primary writes that
//!   into a cluster property, the [`Record`], and a promotion enables those events. An event that was altered after
//!   the record is *undecided*, and is left to the administrator.

use crm_scalar::condition::Condition;

use super::Replication;
use crate::attribute;
use crate::declare::Failure;
use crate::mysql::events::Record;
use crate::mysql::record::PROPERTY_SET;
use crate::mysql::scheduler::Scheduler;
use crate::mysql::{events, record, warning};

impl Replication<'_> {
    pub(super) fn scheduler(&self) -> Scheduler<'_> {
        let was_running = self.database.scheduler() == "ON";
        Scheduler { client: &self.database.client, was_running, held: &self.scheduler_paused }
    }

    /// Ends the events of a server that is not, or no longer, the primary.
    pub fn stop_events(&self) -> Result<(), Failure> {
        let scheduler = self.scheduler();
        scheduler.hold()?;

        // A running event continues after the scheduler has been stopped. So a primary may have one even if its
        // scheduler was off already.
        if scheduler.was_running || self.is_primary() {
            scheduler.end_events(self.grace())?;
        }
        Ok(())
    }

    /// This server's events, and the cluster's record of them. `None` if it has no events or its scheduler is disabled.
    fn events(&self) -> Result<Option<(Vec<events::Event>, Record)>, Failure> {
        if self.database.scheduler() == "DISABLED" {
            return Ok(None);
        }
        let events = events::list(&self.database.client)?;
        if events.is_empty() {
            return Ok(None);
        }

        let text = attribute::property(self.context, &record::name(self.context, "events"))?;
        Ok(Some((events, Record::read(&text.unwrap_or_default()))))
    }

    /// Records which events are enabled on this primary. Returns a message about the undecided events, if any.
    ///
    /// `is_final` is set at the demotion, when no event can change any more. Otherwise an event that was altered in
    /// this very second is left for the next call.
    pub(super) fn record_events(&self, is_final: bool) -> Result<Option<String>, Failure> {
        let Some((events, record)) = self.events()? else { return Ok(None) };

        let renewed = record.renewed(&events, is_final);
        if renewed != record {
            let name = record::name(self.context, "events");
            attribute::set_property(self.context, PROPERTY_SET, &name, &renewed.to_string())?;
        }
        Ok(record.problem(&events))
    }

    /// The periodic check of the primary's events. A problem gives a condition, because it never justifies a failover.
    pub fn check_events(&self) -> Option<Condition> {
        const CODE: &str = "events-disabled";

        match self.run_and_record_events() {
            Ok(None) => None,
            Ok(Some(undecided)) => {
                let advice = "for each, run 'ALTER DEFINER=ACCOUNT EVENT NAME ENABLE' on the primary, or the same with DISABLE";
                Some(warning(CODE, undecided, advice))
            }
            Err(failure) => {
                let advice =
                    "check that replication_user has all privileges on the databases with events";
                Some(warning(CODE, format!("scheduled events: {}", failure.reason), advice))
            }
        }
    }

    /// Starts a scheduler that the agent has paused. If the scheduler runs, does [`Self::record_events`].
    fn run_and_record_events(&self) -> Result<Option<String>, Failure> {
        let is_running = self.scheduler().release()?;
        if is_running { self.record_events(false) } else { Ok(None) }
    }

    /// Enables the events that were enabled on the last primary. `was_primary` is whether no other server has been the
    /// primary since this one was, which includes the very first promotion.
    pub(super) fn adopt_events(&self, was_primary: bool) -> Result<(), Failure> {
        let Some((events, record)) = self.events()? else { return Ok(()) };
        Ok(record.apply(&self.database.client, &events, was_primary)?)
    }
}
