//! Builds the events that record which resources a commit has renamed or regrouped.
//!
//! A *service* is a top-level resource: a group, a clone, or a primitive outside of those. Earlier events name
//! resources by their former IDs, and the new configuration does not show which services those formed.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_core::cib::Element;
use crm_core::model::change::{Renames, primitives};
use crm_core::model::status::changes;

/// The top-level resource of each primitive.
type Services<'a> = BTreeMap<&'a str, &'a str>;

/// The events for a commit: first the regroupings, then the renames. `before` and `after` are whole documents.
pub fn events(before: &Element, after: &Element, renames: &Renames) -> Vec<Event> {
    let former = services(before);
    let present = services(after);

    // The primitives that have left each service.
    let mut departures: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (&primitive, &service) in &former {
        // The event history treats a deleted primitive as a service of its own.
        let new_service = present.get(renames.new_id(primitive)).copied().unwrap_or(primitive);
        if new_service != renames.new_id(service) {
            departures.entry(service).or_default().push(primitive.into());
        }
    }

    let regroupings = departures.into_iter().map(|(service, members)| regrouping(service, members));
    let mut events = Vec::from_iter(regroupings);

    let former_services = BTreeSet::from_iter(former.values().copied());
    for (old, new) in renames.iter() {
        if former.contains_key(old) {
            events.push(rename(rename_code(after, old, new), old, new));
        } else if former_services.contains(old) {
            events.push(rename(Code::Regrouped, old, new));
        }
    }
    events
}

fn services(cib: &Element) -> Services<'_> {
    let mut services = Services::new();
    for top in cib.at(&["configuration", "resources"]).into_iter().flat_map(Element::children) {
        let Some(service) = top.id() else { continue };
        services.extend(primitives(top).map(|primitive| (primitive, service)));
    }
    services
}

/// The event that `members` have left a service.
fn regrouping(service: &str, members: Vec<String>) -> Event {
    let text = if members == [service] {
        format!("{service} is no longer the name of a service")
    } else {
        format!("the service {service} no longer includes {}", members.join(", "))
    };
    Event { resource: service.into(), active: members, ..Event::new(Code::Regrouped, "", text) }
}

fn rename_code(cib: &Element, old: &str, new: &str) -> Code {
    let is_in_place = changes::renames(cib).any(|renamed| renamed.old == old && renamed.new == new);
    if is_in_place { Code::RenamedInPlace } else { Code::Renamed }
}

fn rename(code: Code, old: &str, new: &str) -> Event {
    let text = format!("{old} is renamed to {new}");
    Event { resource: old.into(), action: new.into(), ..Event::new(code, "", text) }
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::*;

    fn cib(members: &str, others: &str) -> Element {
        let [members, others] = [members, others].map(|ids| {
            let all = ids.split_whitespace().map(|id| format!("<primitive id='{id}'/>"));
            Vec::from_iter(all).concat()
        });
        let resources = format!("<resources><group id='web'>{members}</group>{others}</resources>");
        parse(&format!("<cib><configuration>{resources}</configuration><status/></cib>")).unwrap()
    }

    #[test]
    fn a_renamed_service_loses_no_members() {
        let before = cib("ip app", "mail");
        let renames = Renames::from_iter([("mail", "post"), ("web", "site")]);

        let events = events(&before, &renames.applied_to(&before), &renames);
        let fields = events.iter().map(|event| {
            format!("{} {} {} {:?}", event.code, event.resource, event.action, event.active)
        });
        assert_eq!(Vec::from_iter(fields), ["renamed mail post []", "regrouped web site []"]);
    }

    #[test]
    fn only_primitives_with_another_id_or_service_are_recorded() {
        let before = cib("ip app cache log", "mail gone");
        let after = cib("ip shop mail", "cache added");

        let events = events(&before, &after, &Renames::one("app", "shop"));
        let fields = events.iter().map(|event| {
            format!("{} {} {}{}", event.code, event.resource, event.action, event.active.join(","))
        });
        let expected = ["regrouped mail mail", "regrouped web cache,log", "renamed app shop"];
        assert_eq!(Vec::from_iter(fields), expected);
    }
}
