//! Tickets.

use crm_api::proto::TicketUpdate;
use crm_core::model::status::tickets;

use crate::action::TicketChange;
use crate::client::Client;
use crate::error::Result;
use crate::question::Question;

impl Client<'_> {
    pub(super) fn change_ticket(&mut self, name: &str, change: TicketChange) -> Result<()> {
        let cib = self.cib_for_change()?;
        let is_granted = tickets::find(&cib, name).is_some_and(|ticket| ticket.is_granted());
        match change {
            // No site knows which tickets the others hold.
            TicketChange::Grant if !is_granted => {
                self.require(Question::GrantTicket(name.into()))?
            }
            TicketChange::Revoke | TicketChange::Delete if is_granted => {
                self.require(Question::RevokeTicket(name.into()))?;
            }
            _ => {}
        }
        let (attribute, value) = match change {
            TicketChange::Grant => ("granted", Some(true)),
            TicketChange::Revoke => ("granted", Some(false)),
            TicketChange::Delete => ("granted", None),
            TicketChange::Standby => ("standby", Some(true)),
            TicketChange::Activate => ("standby", Some(false)),
        };
        let mut update = TicketUpdate { ticket: name.into(), ..TicketUpdate::default() };
        match value {
            Some(value) => update.set.extend([(attribute.to_string(), value.to_string())]),
            None => update.unset.push(attribute.into()),
        }
        Ok(self.access.update_ticket(&update)?)
    }
}
