//! Tickets.

use crm_api::proto::TicketUpdate;
use crm_core::model::status::tickets::{self, Switch, Ticket};

use crate::action::TicketChange;
use crate::client::Client;
use crate::error::Result;
use crate::question::Question;

impl Client<'_> {
    pub(super) fn change_ticket(&mut self, name: &str, change: TicketChange) -> Result<()> {
        let cib = self.cib_for_change()?;
        let is_granted = tickets::find(&cib, name).is_some_and(Ticket::is_granted);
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
        let switch = match change {
            TicketChange::Grant => Switch::Grant,
            TicketChange::Revoke | TicketChange::Delete => Switch::Revoke,
            TicketChange::Standby => Switch::Standby,
            TicketChange::Activate => Switch::Activate,
        };
        let (attribute, value) = switch.pair();
        let mut update = TicketUpdate { ticket: name.into(), ..TicketUpdate::default() };
        match change {
            TicketChange::Delete => update.unset.push(attribute.into()),
            _ => update.set.extend([(attribute.to_string(), value.to_string())]),
        }
        Ok(self.access.update_ticket(&update)?)
    }
}
