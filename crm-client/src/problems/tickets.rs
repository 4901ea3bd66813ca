//! Tickets that booth has failed to renew. Only a running boothd revokes a ticket.

use crm_core::cib::Element;
use crm_core::model::status::tickets;
use crm_core::scalar::step::Step;

use super::{Code, Problem};

pub(super) fn check(cib: &Element, now: i64) -> impl Iterator<Item = Problem> {
    tickets::all(cib).filter(|it| it.is_granted() && !it.is_standby()).filter_map(move |ticket| {
        let expires: i64 = ticket.attribute("expires")?.parse().ok()?;
        // A ticket that was granted by hand keeps the time of booth's last lease.
        let is_expired = ticket.last_granted().unwrap_or(0) < expires && expires < now;
        let id = ticket.id();
        let text = format!("the ticket {id} has expired, but is still granted here: its services may run at two sites");
        let revoke = Step::repair(format!("crm site ticket revoke {id}")).provided("that is not possible");
is_expired.then(|| Problem::new(Code::TicketExpired, "", text, [Step::manual("start booth"), revoke]))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lease_that_is_still_in_force_expires() {
        for (attributes, count) in [
            ("granted='true' last-granted='10' expires='99'", 1),
            ("granted='true' last-granted='10' expires='101'", 0),
            ("granted='false' last-granted='10' expires='99'", 0),
            ("granted='true' last-granted='90' expires='50'", 0),
            ("granted='true'", 0),
        ] {
            let text = format!(
                "<cib><status><tickets><ticket_state id='t' {attributes}/></tickets></status></cib>"
            );
            assert_eq!(
                check(&crm_core::cib::parse(&text).unwrap(), 100).count(),
                count,
                "{attributes}"
            );
        }
    }
}
