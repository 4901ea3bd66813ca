//! Classic traps: configurations that are valid, and do not do what their authors think.

mod clones;
mod cycles;
mod dependencies;
mod lease;
mod relations;
mod rule;
mod stickiness;

use std::collections::BTreeSet;

use crm_core::agents::{Facts, Manages};
use crm_core::cib::Element;
use crm_core::model::properties::{find, name::FENCING_TIMEOUT, newer_name};
use crm_core::scalar::milliseconds;
use crm_core::scalar::step::{self, Step};

use crate::agents::{Agents, Metadata};
use crate::check::spelling;
use crate::configuration::{Configuration, Object, references};
use crate::units::Unit;
use crate::vocabulary::boolean;
use crate::{Kind, legacy};

pub use cycles::check as order_cycles;
pub use rule::Rule;

/// A trap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The rule, for people who want to look it up.
    pub rule: Rule,
    /// The object it is about.
    pub object: String,
    /// What is wrong.
    pub text: String,
    /// What to do.
    pub steps: Vec<Step>,
}

impl Finding {
    /// The steps in one line.
    pub fn help(&self) -> String {
        step::help(&self.steps)
    }
}

fn finding(
    rule: Rule,
    object: &str,
    text: impl Into<String>,
    steps: impl Into<Vec<Step>>,
) -> Finding {
    Finding { rule, object: object.to_string(), text: text.into(), steps: steps.into() }
}

fn edit(id: &str, purpose: &str) -> Step {
    Step::repair(format!("crm configure edit {id}")).which(purpose)
}

/// Looks for all of them.
pub fn check(configuration: &Configuration, agents: &mut dyn Agents) -> Vec<Finding> {
    let mut out = Vec::new();
    cluster(configuration, &mut out);
    out.extend(cycles::check(configuration));
    out.extend(dependencies::check(configuration));
    out.extend(lease::check(configuration));
    out.extend(stickiness::check(configuration));
    for object in configuration.objects() {
        unknown_nodes(configuration, &object, &mut out);
        misspellings(&object, &mut out);
        match object.kind {
            Kind::Primitive => {
                monitors(configuration, &object, &mut out);
                timeouts(configuration, &object, agents, &mut out);
                out.extend(enabled_unit(configuration, &object, agents));
                leftovers(&object, &mut out);
                director(configuration, &object, &mut out);
            }
            Kind::Clone | Kind::Master => {
                promotable(configuration, &object, &mut out);
                out.extend(clones::misplaced_options(&object));
            }
            Kind::Location if object.id.starts_with("cli-") => out.push(leftover_ban(&object)),
            Kind::Order => {
                connections(configuration, &object, references(object.element), &mut out);
            }
            Kind::Colocation => {
                grouped(configuration, &object, &mut out);
                connections(configuration, &object, references(object.element), &mut out);
            }
            Kind::Property => obsolete_properties(&object, &mut out),
            Kind::Location => grouped(configuration, &object, &mut out),
            Kind::Group => {
                let members = object.element.children().filter_map(Element::id);
                connections(configuration, &object, members, &mut out);
            }
            _ => {}
        }
    }
    out
}

/// The findings about new systemd units that get the default timeout for a stop, although they may take longer. A
/// timeout that is written down and too short is found by the semantic checks.
pub fn new_short_stops(
    before: &Configuration,
    after: &Configuration,
    agents: &mut dyn Agents,
) -> Vec<Finding> {
    let has_own_timeout =
        |op: &Element| op.attr("name") == Some("stop") && op.attr("timeout").is_some();

    let mut out = Vec::new();
    for object in after.objects() {
        let is_unit =
            object.kind == Kind::Primitive && object.element.attr("class") == Some("systemd");
        if is_unit
            && !operations(object.element).any(has_own_timeout)
            && before.find_resource(object.id).is_none()
        {
            timeouts(after, &object, agents, &mut out);
        }
    }
    out.retain(|found| found.rule == Rule::ShortStop);
    out
}

fn leftover_ban(constraint: &Object<'_>) -> Finding {
    let text = "a constraint left by 'resource move' or 'ban' is still in force";
    let command = match constraint.element.attr("rsc") {
        Some(resource) => format!("crm resource clear {resource}"),
        None => format!("crm configure delete {}", constraint.id),
    };
    finding(Rule::LeftoverBan, constraint.id, text, [Step::repair(command).which("removes it")])
}

/// What a commit reports once, and is then easily forgotten.
fn misspellings(object: &Object<'_>, out: &mut Vec<Finding>) {
    let checks = [
        spelling::scores,
        spelling::date_ranges,
        spelling::options,
        spelling::operations,
        spelling::meta_attributes,
    ];
    for found in checks.iter().flat_map(|check| check(object)) {
        let step = found.help.map_or_else(|| edit(object.id, "lets you correct it"), Step::remark);
        out.push(finding(Rule::Misspelled, object.id, found.text, [step]));
    }
}

fn obsolete_properties(set: &Object<'_>, out: &mut Vec<Finding>) {
    for (name, today) in legacy::replaced_properties(set.element) {
        let text = format!("{name} has no effect: {today}");
        out.push(finding(
            Rule::ObsoleteProperty,
            set.id,
            text,
            [edit(set.id, "lets you replace it")],
        ));
    }
}

/// Locations and fencing levels that name a node which does not exist, typically one that was removed.
fn unknown_nodes(configuration: &Configuration, object: &Object<'_>, out: &mut Vec<Finding>) {
    if !matches!(object.kind, Kind::Location | Kind::Fencing) {
        return;
    }
    let (nodes, has_members) =
        (configuration.all_node_names(), !configuration.node_names().is_empty());
    let named = object.element.descendants().filter_map(|e| match e.name() {
        "rsc_location" => e.attr("node"),
        "fencing-level" => e.attr("target"),
        "expression" if e.attr("attribute") == Some("#uname") => e.attr("value"),
        _ => None,
    });
    // A file may list no nodes at all.
    let is_unknown =
        |name: &&str| has_members && !nodes.iter().any(|n| n.eq_ignore_ascii_case(name));
    for name in named.filter(is_unknown).collect::<BTreeSet<_>>() {
        let text = format!("it names the node {name}, which is not in the cluster");
        let step = edit(object.id, "lets you correct the name, or remove it");
        out.push(finding(Rule::UnknownNode, object.id, text, [step]));
    }
}

/// What is said of a connection to a remote node on which something depends, or the other way round.
pub const REMOTE_DEPENDS: &str =
    "connects to a remote node: that node would stop whenever a resource that it depends on stops";
/// What to do about it.
pub const REMOTE_HELP: &str = "keep it out of groups, colocations and orders; use a location constraint to choose \
                        where it connects from";

fn connections<'a>(
    configuration: &Configuration,
    object: &Object<'_>,
    names: impl IntoIterator<Item = &'a str>,
    out: &mut Vec<Finding>,
) {
    for name in configuration.remote_connections(names) {
        let text = format!("{name} {REMOTE_DEPENDS}");
        out.push(finding(Rule::RemoteConnection, object.id, text, [Step::manual(REMOTE_HELP)]));
    }
}

fn cluster(configuration: &Configuration, out: &mut Vec<Finding>) {
    let properties = configuration.properties();
    let objects = configuration.objects();
    let device = |o: &Object<'_>| {
        configuration.resolved(o.element).is_some_and(|e| e.attr("class") == Some("stonith"))
    };
    if !properties.is_fencing_enabled() {
        out.push(finding(
            Rule::NoFencing,
            "property stonith-enabled",
            "fencing is disabled: a node that hangs may keep writing while its resources start elsewhere",
            [Step::repair("crm configure property stonith-enabled=true").after("define a fence device")],
        ));
    } else if !objects.iter().any(|o| o.kind == Kind::Primitive && device(o)) {
        out.push(finding(
            Rule::NoFencing,
            "property stonith-enabled",
            "fencing is enabled, and there is no device",
            [Step::repair("crm script run fencing").which("defines one")],
        ));
    }
    if properties.ignores_quorum() {
        out.push(finding(
            Rule::QuorumIgnored,
            "property no-quorum-policy",
            "a partition without quorum keeps running; in a split brain both sides may run every resource",
            [Step::manual("use 'stop', and two_node in cluster.conf for a cluster of two")],
        ));
    }
    if properties.is_in_maintenance() {
        out.push(finding(
            Rule::Maintenance,
            "property maintenance-mode",
            "the whole cluster is in maintenance",
            [Step::repair("crm maintenance off").which("ends it")],
        ));
    }
}

fn operations(e: &Element) -> impl Iterator<Item = &Element> {
    e.children().filter(|c| c.name() == "operations").flat_map(Element::children)
}

fn monitors(configuration: &Configuration, object: &Object<'_>, out: &mut Vec<Finding>) {
    let Some(resolved) = configuration.resolved(object.element) else { return };
    let all: Vec<&Element> =
        operations(&resolved).filter(|o| o.attr("name") == Some("monitor")).collect();
    let watching = |o: &&&Element| milliseconds(o.attr("interval").unwrap_or("0")) != Some(0);
    if !all.iter().any(|o| watching(&o)) {
        out.push(finding(
            Rule::NoMonitor,
            object.id,
            "it has no monitor, so a failure is not noticed",
            [Step::manual("add: op monitor interval=10s timeout=20s")],
        ));
    }
    for (at, op) in all.iter().enumerate() {
        let interval = |o: &Element| milliseconds(o.attr("interval").unwrap_or("0"));
        if all[..at].iter().any(|o| interval(o) == interval(op)) {
            out.push(finding(
                Rule::SameInterval,
                object.id,
                format!("two monitors have the interval {}", op.attr("interval").unwrap_or("0")),
                [Step::manual("operations are identified by their interval, regardless of role; use different intervals")],
            ));
        }
    }
}

/// How long an operation may take of which nothing is said.
const DEFAULT_TIMEOUT: &str = "20s";

fn timeouts(
    configuration: &Configuration,
    object: &Object<'_>,
    agents: &mut dyn Agents,
    out: &mut Vec<Finding>,
) {
    let Some(resolved) = configuration.resolved(object.element) else { return };
    let class = resolved.attr("class").unwrap_or("ocf");
    let kind = resolved.attr("type").unwrap_or_default();
    let Some(metadata) = agents.metadata(class, resolved.attr("provider"), kind) else { return };
    if class == "stonith" {
        fencing(configuration, object, &resolved, &metadata, out);
        return;
    }
    let sets = configuration.objects();
    let sets = sets.iter().filter(|o| o.kind == Kind::OpDefaults);
    let mut pairs = sets.flat_map(|o| o.element.children());
    let default = pairs.find(|p| p.attr("name") == Some("timeout")).and_then(|p| p.attr("value"));
    let default = default.unwrap_or(DEFAULT_TIMEOUT);
    let mut checked = vec![("stop", Rule::ShortStop, "a stop that times out fences the node")];
    // Only the advice for a unit comes from a limit that the service really has.
    if Unit::of(class, kind).is_some_and(|unit| !unit.is_script) {
        checked.push(("start", Rule::ShortStart, "a slow start counts as a failure"));
    }
    for (name, rule, consequence) in checked {
        let Some(advised) = metadata.operation(name, None, None).and_then(|a| a.timeout.as_deref())
        else {
            continue;
        };
        let defined = operations(&resolved).filter(|o| o.attr("name") == Some(name));
        let mut limits: Vec<&str> = defined.map(|o| o.attr("timeout").unwrap_or(default)).collect();
        if limits.is_empty() {
            limits.push(default);
        }
        for own in limits {
            if milliseconds(own).zip(milliseconds(advised)).is_some_and(|(o, a)| o < a) {
                let text = format!(
                    "a {name} may take {own}, and the agent advises {advised}; {consequence}"
                );
                let step = Step::repair(format!("crm configure default-timeouts {}", object.id))
                    .which("sets the timeouts that the agent recommends");
                out.push(finding(rule, object.id, text, [step]));
            }
        }
    }
}

/// A unit that systemd starts at boot runs on this node and on the one that the cluster has chosen.
fn enabled_unit(
    configuration: &Configuration,
    object: &Object<'_>,
    agents: &mut dyn Agents,
) -> Option<Finding> {
    let unit = Unit::of_primitive(configuration, object.element)?;
    let is_managed = configuration.value(object.id, "meta_attributes", "is-managed");
    if is_managed.and_then(boolean) == Some(false) {
        return None;
    }
    let name = &unit.name;
    let settings = agents.unit(name).filter(|settings| settings.enabled)?;

    let text = format!(
        "{name} is enabled on this node: systemd starts it at boot, although the cluster manages it"
    );
    let mut steps = Vec::from_iter(crate::units::before_disabling(object.id, &unit, &settings.id));
    steps.push(Step::repair(format!("systemctl disable {name}")));
    steps.push(Step::inspect("crm cluster health", "checks every node"));
    Some(finding(Rule::UnitEnabled, object.id, text, steps))
}

/// A device that may need longer than it is given is cut off, and the fencing has failed.
fn fencing(
    configuration: &Configuration,
    object: &Object<'_>,
    resolved: &Element,
    metadata: &Metadata,
    out: &mut Vec<Finding>,
) {
    let parameter = |name: &str| {
        let sets = resolved.children().filter(|c| c.name() == "instance_attributes");
        let mut pairs = sets.flat_map(Element::children);
        let set = pairs.find(|p| p.attr("name") == Some(name)).and_then(|p| p.attr("value"));
        set.map(str::to_string)
    };
    let known = |name: &str| {
        parameter(name).or_else(|| metadata.parameter(name).and_then(|p| p.default.clone()))
    };
    let properties = configuration.properties();
    let action = properties.fencing_action();
    let given = parameter(&format!("pcmk_{action}_timeout"));
    let timeout = newer_name(FENCING_TIMEOUT).unwrap_or(FENCING_TIMEOUT);
    let from = if given.is_some() { format!("pcmk_{action}_timeout") } else { timeout.into() };
    let configured = properties.text(timeout).or(find(timeout).map(|it| it.default));
    let given = given.unwrap_or_else(|| configured.unwrap_or_default().into());
    let advised = metadata.operation(action, None, None).and_then(|a| a.timeout.clone());
    // What fence agents say of themselves: how long the power may take, and what they wait beside.
    let seconds = |name: &str| known(name).and_then(|v| milliseconds(&v)).unwrap_or(0);
    let own: u64 = ["power_timeout", "power_wait", "delay"].into_iter().map(seconds).sum();
    let needed = advised.and_then(|a| milliseconds(&a)).unwrap_or(0).max(own);
    if milliseconds(&given).is_some_and(|g| g < needed) {
        out.push(finding(
            Rule::SlowFencing,
            object.id,
            format!(
                "the device may need {} s to {action} a node, and {from} gives it {given}: the fencing times out, and the node stays unclean",
                needed / 1000
            ),
            [Step::manual("raise stonith-timeout, or the pcmk_..._timeout of the device")],
        ));
    }
}

/// The address of an ipvs director: a node that does not have it must not answer ARP for it, or
/// with direct routing connections go astray.
fn director(configuration: &Configuration, object: &Object<'_>, out: &mut Vec<Finding>) {
    // The types are named too, because IPaddr has no `lvs_support`, and ipvs needs none.
    let is_agent = |primitive: &Element, manages: Manages, kind: &str| {
        configuration.resolved(primitive).is_some_and(|resolved| {
            Facts::of_element(&resolved).manages == manages && resolved.attr("type") == Some(kind)
        })
    };
    if !is_agent(object.element, Manages::Address, "IPaddr2") {
        return;
    }
    let hides = configuration.value(object.id, "instance_attributes", "lvs_support");
    // The agent refuses that parameter for IPv6.
    let address = configuration.value(object.id, "instance_attributes", "ip");
    if hides.and_then(boolean) == Some(true) || address.is_some_and(|ip| ip.contains(':')) {
        return;
    }
    let all = configuration.objects();
    // What is said of a member is said of the group around it.
    let whole = |o: &Object<'_>| {
        let outer = o.parent.filter(|p| p.name() == "group").and_then(Element::id);
        outer.unwrap_or(o.id).to_string()
    };
    let mine = whole(object);
    let beside = |o: &&Object<'_>| {
        let theirs = whole(o);
        theirs == mine
            || all.iter().any(|c| {
                let named = references(c.element);
                let names = |id: &str, outer: &str| named.iter().any(|n| *n == id || *n == outer);
                c.kind == Kind::Colocation && names(o.id, &theirs) && names(object.id, &mine)
            })
    };
    let director = all
        .iter()
        .filter(|o| {
            o.kind == Kind::Primitive && is_agent(o.element, Manages::VirtualServices, "ldirectord")
        })
        .find(beside);
    if let Some(director) = director {
        out.push(finding(
            Rule::LvsArp,
            object.id,
            format!(
                "the address of the director {} has no lvs_support: with direct routing a node that \
                 is a real server, too, answers ARP for it",
                director.id
            ),
            [Step::manual("set lvs_support=true, and on real servers the sysctls arp_ignore=1 and arp_announce=2")],
        ));
    }
}

fn leftovers(object: &Object<'_>, out: &mut Vec<Finding>) {
    let sets = object.element.children().filter(|c| c.name() == "meta_attributes");
    for pair in sets.flat_map(Element::children) {
        match (pair.attr("name"), pair.attr("value").and_then(boolean)) {
            (Some("is-managed"), Some(false)) => out.push(finding(
                Rule::Unmanaged,
                object.id,
                "the cluster leaves it alone (is-managed=false)",
                [Step::repair(format!("crm resource manage {}", object.id))
                    .which("resumes management")],
            )),
            (Some("maintenance"), Some(true)) => out.push(finding(
                Rule::Unmanaged,
                object.id,
                "it is in maintenance",
                [Step::repair(format!("crm resource maintenance {} off", object.id))
                    .which("ends that")],
            )),
            _ => {}
        }
    }
}

fn promotable(configuration: &Configuration, object: &Object<'_>, out: &mut Vec<Finding>) {
    let meta = |name: &str| configuration.value(object.id, "meta_attributes", name);
    let promotes =
        object.kind == Kind::Master || meta("promotable").and_then(boolean) == Some(true);
    if !promotes {
        out.extend(clones::expected_promotion(configuration, object));
        return;
    }
    for member in object.element.descendants().filter(|e| e.name() == "primitive") {
        let Some(resolved) = configuration.resolved(member) else { continue };
        let watched = operations(&resolved).any(|o| {
            o.attr("name") == Some("monitor")
                && matches!(o.attr("role"), Some("Promoted" | "Master"))
        });
        if !watched {
            out.push(finding(
                Rule::NoPromotedMonitor,
                member.id().unwrap_or_default(),
                "the promoted instance is not monitored: a monitor without a role watches only the others",
                [Step::manual("add: op monitor role=Promoted interval=9s")],
            ));
        }
        if Facts::of_element(&resolved).manages == Manages::Drbd
            && meta("notify").and_then(boolean) != Some(true)
        {
            out.push(finding(
                Rule::DrbdNotify,
                object.id,
                "DRBD needs notify=true",
                [Step::manual("add: meta notify=true")],
            ));
        }
    }
}

fn grouped(configuration: &Configuration, object: &Object<'_>, out: &mut Vec<Finding>) {
    for id in references(object.element) {
        let parent = configuration.find_resource(id).and_then(|o| o.parent);
        if let Some(parent) = parent {
            out.push(finding(
                Rule::MemberConstrained,
                object.id,
                format!(
                    "{id} is inside {}; the constraint affects all of that",
                    parent.id().unwrap_or_default()
                ),
                [Step::manual("name the container in the constraint")],
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agents::Installed;
    use crate::agents::fake::Described;
    use crate::{Content, NoWorld, Notes, lines, parse};

    pub(super) fn configuration(text: &str) -> Configuration {
        let cib = crm_core::cib::parse("<cib><configuration><crm_config/><nodes/><resources/><constraints/></configuration></cib>").unwrap();
        let mut c = Configuration::new(&cib);
        for line in lines(text) {
            if let Content::Words(words) = line.content {
                c.add(parse(&words, &NoWorld, &Notes::default()).unwrap()).unwrap();
            }
        }
        c
    }

    /// The shell's table takes any arguments for these commands, so they are checked with the language's parser.
    pub(super) fn parse_statements(findings: &[Finding]) {
        let commands = findings
            .iter()
            .flat_map(|found| &found.steps)
            .filter_map(|step| step.command.as_deref());
        let statements = commands.filter_map(|command| command.strip_prefix("crm configure "));

        for statement in statements {
            let keyword = statement.split(' ').next().unwrap();
            if !["edit", "delete", "default-timeouts"].contains(&keyword) {
                configuration(statement);
            }
        }
    }

    fn rules(text: &str) -> Vec<&'static str> {
        let all = check(&configuration(text), &mut Installed::new(&[]));
        parse_statements(&all);
        all.into_iter().map(|f| f.rule.as_str()).collect()
    }

    #[test]
    fn each_trap_is_found() {
        let all = rules(
            "primitive f stonith:x op monitor interval=9s\nprimitive a Dummy op monitor interval=1s op monitor interval=1000ms\nprimitive b Dummy\n\
             order o Mandatory: a b\nproperty no-quorum-policy=ignore\nlocation cli-ban-a-on-n a -inf: n\n\
             primitive s ocf:pacemaker:Stateful op monitor interval=5s\nclone k s meta promotable=true\nlocation l s 1: n",
        );
        for rule in [
            "same-interval",
            "no-monitor",
            "order-alone",
            "quorum-ignored",
            "leftover-ban",
            "no-promoted-monitor",
            "member-constrained",
        ] {
            assert!(all.contains(&rule), "{rule} {all:?}");
        }
        assert!(rules("property stonith-enabled=false").contains(&"no-fencing"));
    }

    #[test]
    fn a_clone_that_is_expected_to_be_promoted_must_be_promotable() {
        let has = |rule, text: String| rules(&text).contains(&rule);
        let plain = "primitive a Dummy\nprimitive s Stateful\nclone c s";
        for (clone, constraint) in [
            ("primitive s Stateful op monitor role=Master interval=9s\nclone c s", ""),
            (plain, "colocation x inf: a c:Master"),
            (plain, "order x Mandatory: c:promote a:start"),
        ] {
            assert!(has("not-promotable", format!("{clone}\n{constraint}")), "{constraint}");
            assert!(!has("not-promotable", format!("{clone} meta promotable=true\n{constraint}")));
        }
        assert!(!has("not-promotable", format!("{plain}\ncolocation x inf: a c")));

        assert!(has("clone-option-ignored", format!("{plain} params clone-max=2")));
        assert!(!has("clone-option-ignored", format!("{plain} params x=1 meta clone-max=2")));
    }

    #[test]
    fn a_service_with_a_ticket_must_follow_booth() {
        let site = "primitive a Dummy\nprimitive b ocf:pacemaker:booth-site\nrsc_ticket t shop: a";
        assert!(rules(site).contains(&"ticket-outlives-booth"));
        let ordered = rules(&format!("{site}\norder o Mandatory: b a"));
        assert!(!ordered.contains(&"ticket-outlives-booth") && !ordered.contains(&"order-alone"));
    }

    #[test]
    fn misspellings_that_the_schema_accepts_are_found() {
        let has = |rule, line: &str| rules(&format!("primitive a Dummy\n{line}")).contains(&rule);
        let location = |score| format!("location l a rule {score}: #uname eq n1");
        for score in ["-infinty", "+oo", "oo", "1O0", "Mandatroy", "-pingd"] {
            assert!(has("misspelled", &location(score)), "{score}");
        }
        for score in ["-inf", "100", "pingd"] {
            assert!(!has("misspelled", &location(score)), "{score}");
        }
        assert!(has(
            "misspelled",
            "primitive b Dummy op monitor interval=9s op_params timeout 90s"
        ));
        assert!(has("misspelled", "rsc_defaults resource-stickyness=100"));
        assert!(
            has("misspelled", "group g a meta target_role=Stopped")
                && !has("misspelled", "group g a meta owner=me")
        );
        let at = |hours: &str| format!("location l a rule -inf: date spec hours={hours}");
        assert!(has("misspelled", &at("22-6")) && !has("misspelled", &at("6-22")));
        assert!(has("obsolete-property", "property default-resource-stickiness=100"));
        assert!(!has("obsolete-property", "property stonith-enabled=false db-primary=n1"));
    }

    #[test]
    fn a_cycle_of_orders_is_found() {
        let has_cycle = |more: &str| {
            let all = "primitive a Dummy\nprimitive b Dummy\nprimitive c Dummy";
            rules(&format!("{all}\n{more}\norder o Mandatory: a b")).contains(&"order-cycle")
        };
        assert!(has_cycle("order p Optional: b a") && has_cycle("order p Mandatory: b c a"));
        assert!(has_cycle("group g b a"));
        assert!(!has_cycle("order p Mandatory: b:stop a:stop") && !has_cycle("group g a b"));
    }

    #[test]
    fn an_address_of_a_director_must_be_silent_where_it_is_not() {
        let ops = "op monitor interval=9s";
        let text = |parameters: &str, end: &str| {
            format!(
                "primitive ip ocf:heartbeat:IPaddr2 params ip=192.0.2.1 {parameters} {ops}\n\
                 primitive d ocf:heartbeat:ldirectord {ops}\nprimitive w ocf:x:web {ops}\n{end}\n"
            )
        };
        for end in ["group g ip d", "group g d w\ncolocation c inf: g ip"] {
            assert!(rules(&text("", end)).contains(&"lvs-arp"), "{end}");
            assert!(!rules(&text("lvs_support=true", end)).contains(&"lvs-arp"), "{end}");
        }
        assert!(!rules(&text("", "group g ip w")).contains(&"lvs-arp"));
    }

    #[test]
    fn time_outs_are_held_against_what_agents_need() {
        let agent = "<resource-agent name='x'><parameters><parameter name='power_wait'>\
            <content type='second' default='50'/></parameter><parameter name='power_timeout'>\
            <content type='second' default='20'/></parameter></parameters><actions>\
            <action name='stop' timeout='60s'/></actions></resource-agent>";
        let with = |text: &str| -> Vec<&'static str> {
            let all = check(&configuration(text), &mut Described(agent));
            all.into_iter().map(|f| f.rule.as_str()).collect()
        };
        let device = "primitive f stonith:x op monitor interval=9s";
        assert!(with(device).contains(&"slow-fencing"));
        assert!(
            !with(&format!("{device}\nproperty stonith-timeout=90s")).contains(&"slow-fencing")
        );
        let own = "primitive f stonith:x params pcmk_reboot_timeout=80s op monitor interval=9s";
        assert!(!with(own).contains(&"slow-fencing"));
        let web = "primitive w ocf:x:web op monitor interval=9s";
        assert!(with(web).contains(&"short-stop"));
        assert!(!with(&format!("{web} op stop timeout=60s interval=0")).contains(&"short-stop"));
        assert!(!with(&format!("{web}\nop_defaults timeout=2min")).contains(&"short-stop"));
    }

    #[test]
    fn a_constraint_on_a_node_that_is_gone_is_found() {
        let with = |line: &str| rules(&format!("node n1\nprimitive web Dummy\n{line}"));
        for line in [
            "location l web 500: n4",
            "location l web rule 5: #uname eq n4",
            "fencing_topology n4: d",
        ] {
            assert!(with(line).contains(&"unknown-node"), "{line}");
            assert!(!with(&line.replace("n4", "n1")).contains(&"unknown-node"), "{line}");
        }
    }

    #[test]
    fn a_service_without_stickiness_is_found() {
        let with =
            |text: &str| rules(&format!("node n1\nnode n2\n{text}")).contains(&"no-stickiness");
        let (db, sticky) = ("primitive db Dummy", "meta resource-stickiness=100");
        assert!(with(db) && with(&format!("{db}\ngroup g db")));
        for text in [
            format!("{db}\nrsc_defaults resource-stickiness=0"),
            format!("{db} {sticky}"),
            format!("{db}\ngroup g db {sticky}"),
            format!("{db}\ngroup g db\nclone c g"),
            "primitive f stonith:x".into(),
        ] {
            assert!(!with(&text), "{text}");
        }
        assert!(!rules(&format!("node n1\n{db}")).contains(&"no-stickiness"));
    }

    #[test]
    fn a_unit_needs_time_for_its_start_and_its_stop() {
        let agent = "<resource-agent name='db'><actions><action name='start' timeout='910'/>\
            <action name='stop' timeout='910'/></actions></resource-agent>";
        let with = |text: &str| -> Vec<&'static str> {
            let all = check(&configuration(text), &mut Described(agent));
            all.into_iter().filter(|f| f.object == "db").map(|f| f.rule.as_str()).collect()
        };
        let db = "primitive db systemd:db op monitor interval=9s";
        assert_eq!(with(db), ["short-stop", "short-start"]);
        assert_eq!(with(&format!("{db} op stop timeout=910s")), ["short-start"]);
        assert_eq!(with(&format!("{db}\nop_defaults timeout=1h")), [""; 0]);
    }

    #[test]
    fn a_sound_configuration_is_left_alone() {
        assert!(rules("primitive f stonith:x op monitor interval=9s\nprimitive a Dummy op monitor interval=1s\nprimitive b Dummy op monitor interval=1s\ngroup g a b\n").is_empty());
    }
}
