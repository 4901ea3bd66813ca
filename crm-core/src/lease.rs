//! The lease of a node that loses quorum in a cluster without fencing, and the order in which it stops its resources.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::model::properties::Properties;
use crate::scheduler::Constraints;
use crate::scheduler::input::op_timeout;
use crate::scheduler::model::{Resource, RscIx, Task};

/// The default, which is also the minimum.
pub const DEFAULT: Duration = Duration::from_millis(500);
/// The maximum.
pub const MAX: Duration = Duration::from_secs(3600);

/// The lease that `quorum-lease` sets.
pub fn duration(properties: &Properties<'_>) -> Duration {
    properties.quorum_lease().clamp(DEFAULT, MAX)
}

/// The name of an operation (`demote` or `stop`) of a primitive in a [`StopOrder`]. Clone instances share one name.
pub fn step(resource: &str, operation: &str) -> String {
    format!("{operation} {resource}")
}

/// The order of demotions and stops that groups, clones and order constraints require. It has no cycles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StopOrder {
    /// For each step, the steps that wait for it. Besides operations, there are steps for the beginning and the end of
    /// a group, clone or bundle.
    pub successors: BTreeMap<String, BTreeSet<String>>,
    /// The timeout of each operation, in milliseconds.
    pub timeouts: BTreeMap<String, u64>,
}

/// The first and the last step of an operation on any kind of resource.
fn bounds(resource: &Resource, operation: &str) -> (String, String) {
    let name = step(&resource.xml_id, operation);
    if resource.is_primitive() {
        (name.clone(), name)
    } else {
        (format!("begin {name}"), format!("end {name}"))
    }
}

impl StopOrder {
    /// The order in a configuration.
    pub fn of(constraints: &Constraints) -> StopOrder {
        let mut order = StopOrder::default();
        let mut seen = BTreeSet::new();
        for rsc in constraints.all_resources().filter(|rsc| seen.insert(&constraints[*rsc].xml_id))
        {
            order.add_resource(constraints, rsc);
        }
        let side = |(rsc, task): (RscIx, &Task)| match task {
            Task::Stop | Task::Stopped => Some(bounds(&constraints[rsc], "stop")),
            Task::Demote | Task::Demoted => Some(bounds(&constraints[rsc], "demote")),
            _ => None,
        };
        for ordering in &constraints.orderings {
            let first = ordering.first.subject().and_then(side);
            if let Some((first, then)) = first.zip(ordering.then.subject().and_then(side)) {
                order.add(&first.1, &then.0);
            }
        }
        order.break_cycles();
        order
    }

    fn add_resource(&mut self, constraints: &Constraints, rsc: RscIx) {
        let resource = &constraints[rsc];
        let promotable = resource.promotable || resource.bundle_data().is_some();
        if promotable {
            self.add(&bounds(resource, "demote").1, &bounds(resource, "stop").0);
        }
        for (operation, task) in [("stop", Task::Stop), ("demote", Task::Demote)] {
            if task == Task::Demote && !promotable {
                continue;
            }
            let (begin, end) = bounds(resource, operation);
            if resource.is_primitive() && !resource.is_fence_device {
                let timeout = u64::try_from(op_timeout(constraints, rsc, &task, 0)).unwrap_or(0);
                self.timeouts.insert(begin.clone(), timeout);
            }
            let children: Vec<_> =
                resource.children.iter().map(|&c| bounds(&constraints[c], operation)).collect();
            for child in &children {
                self.add(&begin, &child.0);
                self.add(&child.1, &end);
            }
            if resource.group_data().is_some_and(|group| group.ordered) {
                children.windows(2).for_each(|pair| self.add(&pair[1].1, &pair[0].0));
            }
        }
    }

    fn add(&mut self, first: &str, then: &str) {
        self.successors.entry(first.to_string()).or_default().insert(then.to_string());
    }

    fn after<'a>(&'a self, step: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        self.successors.get(step).into_iter().flatten().map(String::as_str)
    }

    /// A depth-first search. Returns every step after all of its successors, and the edges that close a cycle.
    fn search(&self) -> (Vec<&str>, Vec<(String, String)>) {
        let (mut finished, mut closing) = (Vec::new(), Vec::new());
        let mut is_open: BTreeMap<&str, bool> = BTreeMap::new();
        for root in self.successors.keys().chain(self.timeouts.keys()).map(String::as_str) {
            if is_open.contains_key(root) {
                continue;
            }
            is_open.insert(root, true);
            let mut path = vec![(root, self.after(root))];
            while let Some((step, rest)) = path.last_mut() {
                let step = *step;
                match rest.next().map(|next| (next, is_open.get(next).copied())) {
                    Some((next, None)) => {
                        is_open.insert(next, true);
                        path.push((next, self.after(next)));
                    }
                    Some((next, Some(true))) => closing.push((step.to_string(), next.to_string())),
                    Some((_, Some(false))) => {}
                    None => {
                        is_open.insert(step, false);
                        finished.push(step);
                        path.pop();
                    }
                }
            }
        }
        (finished, closing)
    }

    /// Contradictory constraints must not keep a node from stopping its resources.
    fn break_cycles(&mut self) {
        for (first, then) in self.search().1 {
            self.successors.entry(first).or_default().remove(&then);
        }
    }

    /// All steps that wait for one of these, directly or through others.
    pub fn waiting_for<'a>(&self, steps: impl IntoIterator<Item = &'a str>) -> BTreeSet<&str> {
        let mut open: Vec<&str> = steps.into_iter().flat_map(|step| self.after(step)).collect();
        let mut waiting = BTreeSet::new();
        while let Some(step) = open.pop() {
            if waiting.insert(step) {
                open.extend(self.after(step));
            }
        }
        waiting
    }

    /// The sequence of operations with the largest sum of timeouts, and that sum.
    pub fn longest(&self) -> (Vec<&str>, Duration) {
        let mut from: BTreeMap<&str, (u64, Option<&str>)> = BTreeMap::new();
        for step in self.search().0 {
            let rest = self.after(step).filter_map(|next| Some((from.get(next)?.0, next))).max();
            let own = self.timeouts.get(step).copied().unwrap_or(0);
            let total = own.saturating_add(rest.map_or(0, |(ms, _)| ms));
            from.insert(step, (total, rest.map(|(_, next)| next)));
        }
        let first = from.iter().map(|(step, (ms, _))| (*ms, *step)).max();
        let steps = std::iter::successors(first.map(|(_, step)| step), |step| from.get(step)?.1);
        let operations = steps.filter(|step| self.timeouts.contains_key(*step)).collect();
        (operations, Duration::from_millis(first.map_or(0, |(ms, _)| ms)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::{Element, parse};
    use crate::model::properties::written;
    use crate::rules::Moment;
    use crate::scheduler::{Input, check};

    fn order(resources: &str, constraints: &str) -> StopOrder {
        let agent = "<primitive class='ocf' provider='x' type='y'";
        let text = format!(
            "<cib validate-with='pacemaker-3.9'><configuration><crm_config/>\
             <nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes>\
             <resources>{}</resources><constraints>{constraints}</constraints></configuration><status/></cib>",
            resources.replace("<primitive", agent)
        );
        StopOrder::of(&check(&Input::new(&parse(&text).unwrap(), Moment::default())))
    }

    #[test]
    fn a_stack_stops_from_the_top_and_is_demoted_before_it_stops() {
        let order = order(
            "<clone id='c'><meta_attributes id='m'><nvpair id='p' name='promotable' value='true'/></meta_attributes>\
             <primitive id='disk'/></clone><group id='g'><primitive id='fs'/><primitive id='db'><operations>\
             <op id='o' name='stop' interval='0' timeout='2min'/></operations></primitive></group><primitive id='x'/>",
            "<rsc_order id='first' first='c' first-action='promote' then='g' then-action='start'/>",
        );
        let steps = vec!["stop db", "stop fs", "demote disk", "stop disk"];
        assert_eq!(order.longest(), (steps, Duration::from_secs(180)));
        let waiting = order.waiting_for(["stop fs"]);
        assert!(waiting.contains("stop disk") && !waiting.contains("stop db"));
        assert!(!waiting.contains("stop x"));
    }

    #[test]
    fn sets_are_ordered_and_asymmetric_constraints_are_not_reversed() {
        let order = order(
            "<primitive id='a'/><primitive id='b'/><primitive id='c'/>",
            "<rsc_order id='o'><resource_set id='s'><resource_ref id='a'/><resource_ref id='b'/></resource_set>\
             </rsc_order><rsc_order id='p' first='b' then='c' symmetrical='false'/>",
        );
        assert_eq!(order.longest().0, ["stop b", "stop a"]);
    }

    #[test]
    fn no_step_waits_for_itself() {
        let order = order(
            "<primitive id='a'/><primitive id='b'/>",
            "<rsc_order id='o' first='a' then='b'/><rsc_order id='p' first='b' then='a'/>",
        );
        for step in ["stop a", "stop b"] {
            assert!(!order.waiting_for([step]).contains(step));
        }
    }

    #[test]
    fn the_lease_has_bounds() {
        let values = [None, Some("soon"), Some("0"), Some("90s"), Some("48h")];
        let lease = |value| {
            let mut cib = Element::new("cib");
            written::set(&mut cib, "quorum-lease", value);
            duration(&Properties::in_force(&cib))
        };
        assert_eq!(values.map(lease), [DEFAULT, DEFAULT, DEFAULT, Duration::from_secs(90), MAX]);
    }
}
