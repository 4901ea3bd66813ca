//! Which resources are tied to which, directly or through others.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;

use crate::configuration::{Configuration, Object};
use crate::{Kind, is_member};

/// How a resource takes part in a tie. A member has the ties of its container, and a tie to a container reaches every member.
/// The members are not tied to each other by that, so the two sides are separate vertices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    From,
    To,
    ToPromoted,
}

/// A resource in a constraint, and whether its promoted role is meant.
type Party<'a> = (&'a str, bool);

/// The mandatory colocations, or the orders, of a configuration. Those that groups imply are included.
#[derive(Default)]
pub(super) struct Ties<'a>(BTreeMap<(Side, &'a str), Vec<(Side, &'a str)>>);

impl<'a> Ties<'a> {
    /// Ties each resource to those with which it must run.
    pub fn colocations(configuration: &'a Configuration) -> Ties<'a> {
        let mut ties = Ties::of_containers(configuration);
        for object in configuration.objects() {
            if object.kind == Kind::Group {
                members(object.element).for_each(|id| ties.add(id, (object.id, false)));
            }
            for pair in colocated(&object).windows(2) {
                ties.add(pair[0].0, pair[1]);
                ties.add(pair[1].0, pair[0]);
            }
        }
        ties
    }

    /// Ties each resource to those that it waits for.
    pub fn orders(configuration: &'a Configuration) -> Ties<'a> {
        let mut ties = Ties::of_containers(configuration);
        for object in configuration.objects() {
            let steps = match object.kind {
                Kind::Group => members(object.element).map(|id| vec![(id, false)]).collect(),
                Kind::Order if has_effect(configuration, object.element) => steps(object.element),
                _ => continue,
            };
            for pair in steps.windows(2) {
                for (then, _) in &pair[1] {
                    pair[0].iter().for_each(|first| ties.add(then, *first));
                }
            }
        }
        ties
    }

    fn of_containers(configuration: &'a Configuration) -> Ties<'a> {
        let mut ties = Ties::default();
        let mut link = |from, to| ties.0.entry(from).or_default().push(to);
        for Object { kind, id, element, .. } in configuration.objects() {
            link((Side::ToPromoted, id), (Side::To, id));
            link((Side::To, id), (Side::From, id));
            let tagged = element.children_named("obj_ref").filter_map(Element::id);
            let inside = members(element).filter(|_| kind.is_container()).chain(tagged);
            for (member, container) in
                inside.map(|it| (it, id)).chain(element.attr("template").map(|it| (id, it)))
            {
                link((Side::From, member), (Side::From, container));
                link((Side::To, container), (Side::To, member));
                link((Side::ToPromoted, container), (Side::ToPromoted, member));
            }
        }
        ties
    }

    fn add(&mut self, from: &'a str, (to, is_promoted): Party<'a>) {
        let side = if is_promoted { Side::ToPromoted } else { Side::To };
        self.0.entry((Side::From, from)).or_default().push((side, to));
    }

    /// Whether a resource is tied to another, or to its promoted role.
    pub fn reach(&self, from: &'a str, (to, is_promoted): Party<'a>) -> bool {
        let goal = (if is_promoted { Side::ToPromoted } else { Side::To }, to);
        let (mut open, mut seen) = (vec![(Side::From, from)], BTreeSet::new());
        while let Some(vertex) = open.pop() {
            if vertex == goal {
                return true;
            }
            open.extend(self.0.get(&vertex).into_iter().flatten().filter(|it| seen.insert(**it)));
        }
        false
    }
}

fn members(container: &Element) -> impl Iterator<Item = &str> {
    container.children().filter(|it| is_member(it)).filter_map(Element::id)
}

fn is_promoted(word: Option<&str>) -> bool {
    matches!(word, Some("Promoted" | "Master" | "promote"))
}

fn of_set<'a>(set: &'a Element, role: &str) -> impl Iterator<Item = Party<'a>> {
    let is_promoted = is_promoted(set.attr(role));
    set.children().filter_map(Element::id).map(move |id| (id, is_promoted))
}

/// The resources that an object forces onto one node, if it is a colocation.
pub(super) fn colocated<'a>(object: &Object<'a>) -> Vec<Party<'a>> {
    let it = object.element;
    let is_mandatory = matches!(it.attr("score"), Some("INFINITY" | "+INFINITY"));
    if object.kind != Kind::Colocation || !is_mandatory || it.attr("node-attribute").is_some() {
        return Vec::new();
    }
    let party = |(name, role)| Some((it.attr(name)?, is_promoted(it.attr(role))));
    let pair = [("rsc", "rsc-role"), ("with-rsc", "with-rsc-role")].into_iter().filter_map(party);
    pair.chain(it.children_named("resource_set").flat_map(|set| of_set(set, "role"))).collect()
}

/// The second action of an order defaults to the first. So in `drbd:promote fs`, only a promotion of `fs` would wait.
fn has_effect(configuration: &Configuration, order: &Element) -> bool {
    let is_clone = |it: Object<'_>| {
        !matches!(it.kind, Kind::Primitive | Kind::Group)
            || it.parent.is_some_and(|it| it.name() != "group")
    };
    !is_promoted(order.attr("then-action").or(order.attr("first-action")))
        || order.attr("then").and_then(|id| configuration.find_resource(id)).is_none_or(is_clone)
}

/// The resources of an order, in steps that follow each other.
fn steps(order: &Element) -> Vec<Vec<Party<'_>>> {
    let party = |(name, action)| Some(vec![(order.attr(name)?, is_promoted(order.attr(action)))]);
    let pair = [("first", "first-action"), ("then", "then-action")];
    let mut steps: Vec<_> = pair.into_iter().filter_map(party).collect();
    for set in order.children_named("resource_set") {
        match set.attr("sequential") {
            Some("false") => steps.push(of_set(set, "action").collect()),
            _ => steps.extend(of_set(set, "action").map(|party| vec![party])),
        }
    }
    steps
}
