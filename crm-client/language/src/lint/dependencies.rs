//! Dependencies that are missing, or only half stated.

use crm_core::agents::{Facts, Manages};
use crm_core::cib::Element;
use crm_core::scalar::step::Step;

use super::relations::{Ties, colocated};
use super::{Finding, Rule, finding};
use crate::Kind;
use crate::configuration::{Configuration, Object, references};

pub(super) fn check(configuration: &Configuration) -> Vec<Finding> {
    let objects = configuration.objects();
    let primitives = objects.iter().filter(|object| object.kind == Kind::Primitive);
    let primitives = primitives
        .filter_map(|it| {
            Some(Primitive { id: it.id, resolved: configuration.resolved(it.element)? })
        })
        .collect();
    let (colocations, orders) = (Ties::colocations(configuration), Ties::orders(configuration));
    let all = Dependencies { configuration, primitives, colocations, orders };
    let mut out: Vec<Finding> =
        all.primitives.iter().filter_map(|it| all.file_system(it)).collect();
    for object in &objects {
        out.extend(all.colocation_alone(object));
        out.extend(all.order_alone(object));
        out.extend(all.ticket_without_booth(object));
    }
    out
}

struct Primitive<'a> {
    id: &'a str,
    resolved: Element,
}

impl Primitive<'_> {
    fn manages(&self) -> Manages {
        Facts::of_element(&self.resolved).manages
    }

    fn parameter(&self, name: &str) -> Option<&str> {
        let sets = self.resolved.children_named("instance_attributes");
        sets.flat_map(Element::children).find(|it| it.attr("name") == Some(name))?.attr("value")
    }

    /// Whether it may provide a block device. Only DRBD's own configuration says which resource has which number.
    fn may_provide(&self, device: &str) -> bool {
        let Some(path) = device.strip_prefix("/dev/") else { return false };
        match self.manages() {
            Manages::Drbd => match path.strip_prefix("drbd/by-res/") {
                Some(rest) => rest.split('/').next() == self.parameter("drbd_resource"),
                None => path.starts_with("drbd"),
            },
            Manages::VolumeGroup => {
                let Some(group) = self.parameter("vgname").or(self.parameter("volgrpname")) else {
                    return false;
                };
                let mapped = path.strip_prefix(&format!("mapper/{}-", group.replace('-', "--")));
                path.starts_with(&format!("{group}/"))
                    || mapped.is_some_and(|it| !it.starts_with('-'))
            }
            _ => false,
        }
    }
}

struct Dependencies<'a> {
    configuration: &'a Configuration,
    primitives: Vec<Primitive<'a>>,
    colocations: Ties<'a>,
    orders: Ties<'a>,
}

impl<'a> Dependencies<'a> {
    /// The outermost container of a resource, which is what a constraint should name.
    fn whole(&self, id: &'a str) -> &'a str {
        let parent = |id: &&'a str| self.configuration.find_resource(id)?.parent?.id();
        std::iter::successors(Some(id), parent).last().unwrap_or(id)
    }

    /// A file system must be mounted where, and after, its device has become usable.
    fn file_system(&self, mount: &Primitive<'a>) -> Option<Finding> {
        let device =
            mount.parameter("device").filter(|_| mount.manages() == Manages::FileSystem)?;
        let missing = |provider: &Primitive<'a>| {
            let party = (provider.id, provider.manages() == Manages::Drbd);
            let (own, other) = (self.whole(mount.id), self.whole(provider.id));
            let (role, action) = if party.1 { (":Promoted", ":promote") } else { ("", "") };
            let mut steps = Vec::new();
            if !self.colocations.reach(mount.id, party) {
                steps.push(Step::repair(format!(
                    "crm configure colocation {own}-with-{other} inf: {own} {other}{role}"
                )));
            }
            if !self.orders.reach(mount.id, party) {
                steps.push(match own == other {
true => Step::manual(format!("put {} before {} in {own}", provider.id, mount.id)),
false => Step::repair(format!("crm configure order {own}-after-{other} Mandatory: {other}{action} {own}:start")),
});
            }
            (provider.id, steps)
        };
        let providers = self.primitives.iter().filter(|it| it.may_provide(device));
        let (provider, steps) = providers.map(missing).min_by_key(|(_, it)| it.len())?;
        let text = format!("it may be mounted where {provider} has not made {device} usable");
        (!steps.is_empty()).then(|| finding(Rule::DeviceUnconstrained, mount.id, text, steps))
    }

    /// A colocation without an order starts and stops resources on one node at the same time.
    fn colocation_alone(&self, object: &Object<'a>) -> Option<Finding> {
        let parties = colocated(object);
        let is_unordered = |pair: &&[(&'a str, bool)]| {
            let [a, b] = [pair[0].0, pair[1].0];
            !self.is_ordered(a, b) && !self.is_ordered(b, a)
        };
        let pair = parties.windows(2).find(is_unordered)?;
        // In a set, later members follow earlier ones.
        let is_set = object.element.child("resource_set").is_some();
        let ((follower, _), (leader, is_promoted)) =
            if is_set { (pair[1], pair[0]) } else { (pair[0], pair[1]) };
        // An address that may follow any of several promoted instances need not wait for the others.
        let most = self.configuration.value(leader, "meta_attributes", "promoted-max");
        if is_promoted && most.is_some_and(|it| it != "1") {
            return None;
        }
        let action = if is_promoted { "promote" } else { "start" };
        let text = format!(
            "{follower} runs with {leader}, but neither waits for the other to start or stop"
        );
        let command = format!(
            "crm configure order {follower}-after-{leader} Mandatory: {leader}:{action} {follower}:start"
        );
        let step = Step::repair(command).provided(format!("it needs {leader}"));
        Some(finding(Rule::ColocationAlone, object.id, text, [step]))
    }

    fn booths(&self) -> impl Iterator<Item = &'a str> {
        self.primitives
            .iter()
            .filter(|primitive| primitive.manages() == Manages::Booth)
            .map(|primitive| self.whole(primitive.id))
    }

    /// Only a running boothd revokes a ticket.
    fn ticket_without_booth(&self, object: &Object<'a>) -> Option<Finding> {
        let booth = self.booths().find(|_| object.element.name() == "rsc_ticket")?;
        let mut dependents = references(object.element).into_iter();
        let id = dependents.find(|id| !self.booths().any(|booth| self.is_ordered(booth, id)))?;
        let action =
            if object.element.attr("loss-policy") == Some("demote") { "promote" } else { "start" };
        let text =
            format!("if booth stops, {id} keeps running while another site acquires its ticket");
        let command =
            format!("crm configure order {id}-after-booth Mandatory: {booth}:start {id}:{action}");
        Some(finding(Rule::TicketOutlivesBooth, object.id, text, [Step::repair(command)]))
    }

    /// Whether any part of `then` waits for any part of `first`.
    fn is_ordered(&self, first: &'a str, then: &'a str) -> bool {
        let parts = |id: &'a str| {
            let inside = self
                .configuration
                .find_resource(id)
                .into_iter()
                .flat_map(|it| it.element.descendants());
            inside.filter(|it| it.name() == "primitive").filter_map(Element::id).chain([id])
        };
        parts(then).any(|then| parts(first).any(|first| self.orders.reach(then, (first, false))))
    }

    /// An order without a colocation starts resources in turn on different nodes.
    fn order_alone(&self, object: &Object<'a>) -> Vec<Finding> {
        let is_optional = matches!(object.element.attr("kind"), Some("Optional" | "Serialize"));
        if object.kind != Kind::Order || is_optional {
            return Vec::new();
        }
        let is_single = |id: &'a str| {
            let whole = self.configuration.find_resource(self.whole(id));
            whole.is_none_or(|it| matches!(it.kind, Kind::Primitive | Kind::Group | Kind::Template))
        };
        // Any colocation of the two is a decision, even one that keeps them apart.
        let is_decided = |a: &str, b: &str| {
            let names_both =
                |it: &Object<'_>| [a, b].iter().all(|id| references(it.element).contains(id));
            self.configuration
                .objects()
                .iter()
                .any(|it| it.kind == Kind::Colocation && names_both(it))
        };
        let alone = |pair: &[&'a str]| {
            let [a, b] = [pair[0], pair[1]];
            let is_apart =
                a != b && is_single(a) && is_single(b) && !self.colocations.reach(a, (b, false));
            let text = format!("{b} starts after {a}, and nothing keeps them on one node");
            let help = "add a colocation, or put both into a group, if they belong together";
            let serves_site = self.booths().any(|booth| booth == self.whole(a));
            (is_apart && !serves_site && !is_decided(a, b))
                .then(|| finding(Rule::OrderAlone, object.id, text, [Step::manual(help)]))
        };
        references(object.element).windows(2).filter_map(alone).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{configuration, parse_statements};

    const DRBD: &str = "primitive d ocf:linbit:drbd params drbd_resource=r0\nclone k d meta promotable=true\n\
        primitive db ocf:heartbeat:mysql";
    const WITH: &str = "colocation c inf: g k:Promoted";
    const AFTER: &str = "order o Mandatory: k:promote g:start";

    fn found(rule: &str, lines: &[&str]) -> Vec<String> {
        let all = super::check(&configuration(&lines.join("\n")));
        parse_statements(&all);
        all.into_iter()
            .filter(|finding| finding.rule.as_str() == rule)
            .map(|finding| finding.help())
            .collect()
    }

    fn mount(device: &str) -> String {
        format!("primitive fs ocf:heartbeat:Filesystem params device={device}")
    }

    #[test]
    fn a_file_system_on_drbd_needs_both_constraints_with_the_promoted_role() {
        for device in ["/dev/drbd0", "/dev/drbd/by-res/r0/0"] {
            let advice = |more: &[&str]| {
                found(
                    "device-unconstrained",
                    &[&[DRBD, &mount(device), "group g fs db"], more].concat(),
                )
            };
            let (with, after) = (
                "run 'crm configure colocation g-with-k inf: g k:Promoted'",
                "run 'crm configure order g-after-k Mandatory: k:promote g:start'",
            );
            assert_eq!(advice(&[]), [format!("{with}; {after}")]);
            assert_eq!(advice(&[WITH, "order o Mandatory: k g"]), [after]);
            assert_eq!(advice(&[WITH, "order o Mandatory: k:promote g"]), [after]);
            assert_eq!(advice(&["colocation c inf: g k", AFTER]), [with]);
            assert_eq!(advice(&["colocation c 100: g k:Promoted", AFTER]).len(), 1);
            assert_eq!(
                advice(&[WITH, "order o Mandatory: k:promote db:start"]).len(),
                1,
                "fs comes before db"
            );
            assert_eq!(advice(&[WITH, AFTER]), [""; 0]);
        }
        for device in ["/dev/sda1", "/dev/drbd/by-res/r1/0", "server:/export"] {
            assert_eq!(found("device-unconstrained", &[DRBD, &mount(device)]), [""; 0], "{device}");
        }
    }

    #[test]
    fn a_file_system_follows_its_volume_group() {
        let volumes = "primitive vg ocf:heartbeat:LVM-activate params vgname=my-vg";
        let advice =
            |device, group| found("device-unconstrained", &[volumes, &mount(device), group]);
        for device in ["/dev/my-vg/data", "/dev/mapper/my--vg-data"] {
            assert_eq!(advice(device, "").len(), 1);
            assert_eq!(advice(device, "group g fs vg"), ["put vg before fs in g"]);
            assert_eq!(advice(device, "group g vg fs"), [""; 0]);
        }
        assert_eq!(advice("/dev/mapper/my--vg--2-data", ""), [""; 0]);
    }

    #[test]
    fn a_colocation_needs_an_order_which_may_be_indirect() {
        let advice = |more: &str| {
            let resources = "primitive a Dummy\nprimitive b Dummy\ngroup g db";
            found("colocation-alone", &[DRBD, resources, more])
        };
        assert_eq!(
            advice(WITH),
            [
                "if it needs k, then run 'crm configure order g-after-k Mandatory: k:promote g:start'"
            ]
        );
        assert_eq!(advice("colocation c inf: a b g\norder o Mandatory: a b").len(), 1);
        for sound in [
            format!("{WITH}\n{AFTER}"),
            format!("{WITH}\norder o Mandatory: k:promote a:start\norder p Optional: a db"),
            "colocation c inf: a b\norder o Mandatory: a b".into(),
            "clone m b meta promotable=true promoted-max=3\ncolocation c inf: a m:Promoted".into(),
            "colocation c -inf: a b\ncolocation e 100: a g".into(),
        ] {
            assert_eq!(advice(&sound), [""; 0], "{sound}");
        }
    }
}
