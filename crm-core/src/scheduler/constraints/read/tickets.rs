//! `rsc_ticket` (P-58).

use crate::scheduler::constraints::Constraints;
use crate::scheduler::model::{
    Attributes, LossPolicy, Role, RscIx, Ticket, TicketDependency, TicketIx,
};

use super::Reader;
use super::targets::{Set, Target};

impl Reader<'_, '_> {
    /// Reads the constraint into one dependency for each resource.
    pub(super) fn ticket(&self, constraints: &mut Constraints) {
        let Some(name) = self.element.attr("ticket") else {
            self.complain(constraints, format!("Ignoring constraint '{}' without ticket", self.id));
            return;
        };
        let ticket = ticket_named(constraints, name);
        let sets = self.finder.sets(constraints, self.doc, self.element);
        if !sets.is_empty() {
            for set in &sets {
                self.depend_set(constraints, ticket, set);
            }
            return;
        }
        let role = self.element.attr("rsc-role");
        let Some(id) = self.element.attr("rsc") else {
            self.complain(
                constraints,
                format!("Ignoring constraint '{}' without resource", self.id),
            );
            return;
        };
        match self.finder.target(constraints, id) {
            Target::One(rsc) => self.depend(constraints, self.id, ticket, rsc, role),
            Target::Many => {
                self.depend_set(constraints, ticket, &self.finder.set_of(constraints, id, role));
            }
            Target::Unknown => {
                let text =
                    format!("Ignoring constraint '{}' because '{id}' does not exist", self.id);
                self.complain_of(id, constraints, text);
            }
        }
    }

    fn depend_set(&self, constraints: &mut Constraints, ticket: TicketIx, set: &Set) {
        for &rsc in &set.members {
            self.depend(constraints, &set.id, ticket, rsc, set.role.as_deref());
        }
        if let Some(unknown) = &set.unknown {
            let text = format!("'{unknown}' in constraint '{}' does not exist", self.id);
            self.complain_of(unknown, constraints, text);
        }
    }

    fn depend(
        &self,
        constraints: &mut Constraints,
        id: &str,
        ticket: TicketIx,
        rsc: RscIx,
        role: Option<&str>,
    ) {
        let role = role.and_then(Role::parse).filter(|r| *r > Role::Unknown && *r != Role::Started);
        let policy = self.loss_policy(constraints, role);
        constraints.ticket_dependencies.push(TicketDependency {
            id: id.into(),
            ticket,
            rsc,
            role,
            policy,
        });
    }

    /// What happens to active resources when the ticket is lost (P-58).
    fn loss_policy(&self, constraints: &mut Constraints, role: Option<Role>) -> LossPolicy {
        let word = self.element.attr("loss-policy").unwrap_or_default();
        let is = |other: &str| word.eq_ignore_ascii_case(other);
        if is("fence") {
            if constraints.options.fencing {
                return LossPolicy::Fence;
            }
            let id = self.id;
            let text = format!("Fencing is disabled: '{id}' stops resources without the ticket");
            self.complain(constraints, text);
            LossPolicy::Stop
        } else if is("freeze") {
            LossPolicy::Freeze
        } else if is("demote") || (!is("stop") && role == Some(Role::Promoted)) {
            LossPolicy::Demote
        } else {
            LossPolicy::Stop
        }
    }
}

/// The ticket with a name; one that was never heard of is not granted (I-63).
fn ticket_named(constraints: &mut Constraints, name: &str) -> TicketIx {
    if let Some(at) = constraints.tickets.iter().position(|t| &*t.id == name) {
        return TicketIx::next(at);
    }
    constraints.tickets.push(Ticket {
        id: name.into(),
        granted: false,
        standby: false,
        last_granted: -1,
        state: Attributes::new(),
    });
    TicketIx::next(constraints.tickets.len() - 1)
}
