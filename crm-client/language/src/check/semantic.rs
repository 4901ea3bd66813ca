//! What the agents' descriptions say about an object.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crm_core::agents::{Check, Facts, Manages};
use crm_core::cib::Element;
use crm_core::cib::remote::names_connection;
use crm_core::rules::flaws;
use crm_core::scalar::{milliseconds, prefix_length};

use crate::agents::{Agents, Metadata};
use crate::configuration::{Configuration, Object, references};
use crate::described::device_parameter_type;
use crate::lint::{REMOTE_DEPENDS, REMOTE_HELP};
use crate::meta;
use crate::properties::{self, Property};
use crate::vocabulary::{OPERATIONS, boolean, distance, nearest};
use crate::{Kind, is_member};

use super::{Finding, spelling};

/// What a check needs.
pub struct Context<'a> {
    /// The whole configuration.
    pub configuration: &'a Configuration,
    /// The agents of this machine.
    pub agents: &'a mut dyn Agents,
}

/// Everything that is wrong with one object.
pub fn check(context: &mut Context<'_>, object: &Object<'_>) -> Vec<Finding> {
    let mut out = match object.kind {
        Kind::Primitive | Kind::Template => primitive(context, object),
        Kind::Group => {
            let mut out = meta_attributes(object, &[meta::RESOURCE, meta::GROUP, meta::IMPORT]);
            let members = object.element.children().filter(|c| is_member(c));
            let members = members.filter_map(Element::id);
            out.extend(remote_connections(context.configuration, object, members));
            out
        }
        Kind::Clone | Kind::Master => meta_attributes(object, &[meta::RESOURCE, meta::CLONE]),
        Kind::Bundle => meta_attributes(object, &[meta::RESOURCE]),
        Kind::Location | Kind::Colocation | Kind::Order | Kind::Ticket => {
            constraint(context.configuration, object)
        }
        Kind::Property => unknown_properties(object.id, object.element),
        Kind::RscDefaults => {
            super::meta::check(object.id, object.element, &[meta::RESOURCE], "resource default")
        }
        Kind::OpDefaults => operation_defaults(object),
        Kind::Fencing => fencing(context.configuration, object),
        _ => Vec::new(),
    };
    out.extend(spelling::with_id(object, spelling::scores(object)));
    out.extend(spelling::with_id(object, spelling::date_ranges(object)));
    out.extend(spelling::with_id(object, spelling::options(object)));
    out.extend(
        flaws(object.element).into_iter().map(|flaw| {
            Finding::warning(format!("{}: {}", object.id, flaw.text)).about(flaw.value)
        }),
    );
    out
}

fn meta_attributes(object: &Object<'_>, known: &[&[Property]]) -> Vec<Finding> {
    let sets = object.element.children().filter(|c| c.name() == "meta_attributes");
    sets.flat_map(|s| super::meta::check(object.id, s, known, "meta attribute")).collect()
}

/// Properties nobody knows: one slip away from a known one is an error, else a warning.
pub fn unknown_properties(id: &str, set: &Element) -> Vec<Finding> {
    if Some(id) != Kind::Property.default_id() {
        return Vec::new();
    }
    let mut out = Vec::new();
    for pair in set.children().filter(|c| c.name() == "nvpair") {
        let name = pair.attr("name").unwrap_or_default();
        match properties::find(name) {
            Some(property) => {
                let value = pair.attr("value").unwrap_or_default();
                let is_duration = matches!(property.kind, properties::Kind::Time);
                let misread = (is_duration && super::is_misread_duration(value))
                    .then(|| "expected a whole number with one unit, such as 90s".to_string());
                if let Some(wrong) = properties::wrong_value(property, value).or(misread) {
                    let finding = Finding::warning(format!("{id}: {name}='{value}': {wrong}"));
                    out.push(Finding { blocks_live: is_duration, ..finding.about_attribute(name) });
                }
            }
            None => {
                let near = properties::names().find(|k| distance(k, name) == 1);
                out.push(match near {
                    Some(near) => Finding::error(format!(
                        "{id}: there is no property '{name}'; did you mean '{near}'?"
                    ))
                    .about_attribute(name),
                    None => {
                        Finding::warning(format!("{id}: nothing here reads a property '{name}'"))
                            .about_attribute(name)
                    }
                });
            }
        }
    }
    out
}

fn primitive(context: &mut Context<'_>, object: &Object<'_>) -> Vec<Finding> {
    let mut out = meta_attributes(object, &[meta::RESOURCE, meta::IMPORT]);
    let Some(resolved) = context.configuration.resolved(object.element) else {
        let template = object.element.attr("template").unwrap_or_default();
        out.push(
            Finding::error(format!(
                "{}: @{template} references an unknown ID '{template}'; there is no such template",
                object.id
            ))
            .dangling(template),
        );
        return out;
    };
    out.extend(spelling::with_id(object, spelling::operations(object)));
    let class = resolved.attr("class").unwrap_or("ocf").to_string();
    let kind = resolved.attr("type").unwrap_or_default().to_string();
    let provider = resolved.attr("provider").map(str::to_string);
    let Some(metadata) = context.agents.metadata(&class, provider.as_deref(), &kind) else {
        if !names_connection(&resolved) {
            out.push(no_agent(context, object.id, &class, provider.as_deref(), &kind));
        }
        return out;
    };
    parameters(object, &resolved, &class, &metadata, &mut out);
    values(object.id, &resolved, &metadata, &mut out);
    operations(object.id, &resolved, &metadata, &mut out);
    out
}

fn no_agent(
    context: &mut Context<'_>,
    id: &str,
    class: &str,
    provider: Option<&str>,
    kind: &str,
) -> Finding {
    let name = match provider {
        Some(p) => format!("{class}:{p}:{kind}"),
        None => format!("{class}:{kind}"),
    };
    if class == "stonith" && context.agents.has_unlisted_fence_agent(kind) {
        let text =
            format!("{id}: the parameters are not checked, because {kind} is not named fence_*");
        return Finding::warning(text)
            .about(kind)
            .help("the cluster runs that program as root; make sure that it is a fence agent");
    }
    let all = context.agents.list(class, None);
    let with_provider = |near: &str| {
        let providers =
            if provider.is_some() { context.agents.providers(near) } else { Vec::new() };
        match providers.first() {
            Some(other) if !providers.iter().any(|it| Some(&**it) == provider) => {
                format!("{class}:{other}:{near}")
            }
            _ => near.to_string(),
        }
    };
    let near = nearest(kind, all.iter().map(String::as_str)).map(with_provider);
    let text = format!("{id}: no such resource agent: {name}");
    let finding = Finding::error(text).about(kind);
    if let Some(advice) = crate::catalog::package_advice(provider, kind) {
        return finding.help(advice);
    }
    // systemd writes a dash in a path as `\x2d`, and the backslash is lost without quotes.
    if class == "systemd" && kind.contains("x2d") && !kind.contains('\\') {
        let escaped = name.replace("x2d", r"\x2d");
        return finding.help(format!("a name with a backslash needs quotes: '{escaped}'"));
    }
    match near {
        Some(near) => {
            finding.help(format!("did you mean '{near}'? 'ra list {class}' has them all"))
        }
        None => finding.help(format!("'ra list {class}' has all that are installed on this node")),
    }
}

/// Parameters that every fencing device has, those of tracing, and the numbered words of heartbeat's
/// scripts.
pub fn is_common(class: &str, name: &str) -> bool {
    let fencing = class == "stonith"
        && (name.starts_with("pcmk_")
            || matches!(
                name,
                "priority" | "stonith-timeout" | "provides" | "action" | "port" | "plug"
            ));
    let word = class == "heartbeat" && name.parse::<u16>().is_ok();
    fencing
        || word
        || name.starts_with('$')
        || matches!(name, "trace_ra" | "trace_dir" | "trace_file")
}

fn parameters(
    object: &Object<'_>,
    resolved: &Element,
    class: &str,
    metadata: &Metadata,
    out: &mut Vec<Finding>,
) {
    let sets = || resolved.children().filter(|c| c.name() == "instance_attributes");
    let names: Vec<&str> = sets()
        .flat_map(Element::children)
        .filter(|c| c.name() == "nvpair")
        .filter_map(|p| p.attr("name"))
        .collect();
    let refers = sets().any(|s| s.attr("id-ref").is_some());
    if object.kind == Kind::Primitive && !refers {
        for p in metadata.parameters.iter().filter(|p| p.is_missing(|name| names.contains(&name))) {
            if !p.is_supplied(class) {
                let text = format!("{}: required parameter \"{}\" not defined", object.id, p.name);
                let help = if p.short.is_empty() {
                    format!("add {}=<{}>", p.name, p.kind)
                } else {
                    format!("add {}=<{}>: {}", p.name, p.kind, p.short)
                };
                out.push(Finding::error(text).help(help));
            }
        }
    }
    for name in names {
        if metadata.parameter(name).is_some() || is_common(class, name) {
            continue;
        }
        let near = nearest(name, metadata.parameters.iter().map(|p| p.name.as_str()));
        let hint = match near {
            _ if meta::is_known(name) => {
                "; it is a meta attribute, so write 'meta' before it".into()
            }
            Some(near) => format!("; did you mean \"{near}\"?"),
            None => String::new(),
        };
        let text = format!("{}: parameter \"{name}\" is not known{hint}", object.id);
        // Scripts set a parameter of their own to have a resource restarted.
        let is_tolerated_alone = hint.is_empty();
        out.push(Finding { is_tolerated_alone, ..Finding::error(text).about_attribute(name) });
    }
}

/// Whether a word fits the list of `ocf:crm:addresses`, whose failed reload would take all its addresses down.
fn is_listed_address(word: &str) -> bool {
    let mut parts = word.split(',');
    let head = parts.next().unwrap_or_default();
    let (ip, prefix) = head.split_once('/').unwrap_or((head, "0"));
    let Ok(ip) = ip.parse::<IpAddr>() else { return false };
    let is_option = |option: &str| match option.split_once('=') {
        None => option == "noprefixroute",
        Some((_, "")) => false,
        Some(("nic", name)) => name.len() <= 15 && !name.contains(['/', ':']),
        Some(("label", suffix)) => ip.is_ipv4() && suffix.len() <= 13,
        Some(("broadcast", to)) => ip.is_ipv4() && to.parse().is_ok_and(|to: IpAddr| to.is_ipv4()),
        Some(("preferred_lft", time)) => {
            ip.is_ipv6() && (time == "forever" || time.parse::<u32>().is_ok())
        }
        Some(_) => false,
    };
    let longest = if ip.is_ipv4() { 32 } else { 128 };
    let is_usable = !ip.is_multicast() && !ip.is_unspecified();
    is_usable && prefix.parse().is_ok_and(|length: u8| length <= longest) && parts.all(is_option)
}

/// Values by the type that the agent gives them.
fn values(id: &str, resolved: &Element, metadata: &Metadata, out: &mut Vec<Finding>) {
    let facts = Facts::of_element(resolved);
    let pairs = || resolved.children_named("instance_attributes").flat_map(Element::children);
    let ip =
        pairs().find(|pair| pair.attr("name") == Some("ip")).and_then(|pair| pair.attr("value"));
    let ip: Option<IpAddr> =
        ip.filter(|_| facts.manages == Manages::Address).and_then(|ip| ip.parse().ok());

    for pair in pairs() {
        let (Some(name), Some(value)) = (pair.attr("name"), pair.attr("value")) else { continue };
        let address =
            name == "ip" && matches!(facts.manages, Manages::Address | Manages::SourceAddress);
        if address && value.parse::<IpAddr>().is_err() {
            let text = format!("{id}: {name}: '{value}' is not an IP address");
            out.push(
                Finding::error(text)
                    .about_attribute(name)
                    .help("an address looks like 192.0.2.10 or 2001:db8::10"),
            );
            continue;
        }
        let is_netmask = name == "cidr_netmask" && !value.is_empty();
        if let Some(ip) = ip.filter(|&ip| is_netmask && prefix_length(value, ip).is_none()) {
            let text = format!("{id}: {name}: '{value}' is not a netmask for {ip}");
            let help =
                "write the length of the prefix, such as 24, or a mask such as 255.255.255.0";
            out.push(Finding::error(text).about_attribute(name).help(help));
            continue;
        }
        let is_list =
            facts.check == Check::AddressLists && matches!(name, "addresses" | "more_addresses");
        if let Some(word) = value.split_whitespace().find(|it| is_list && !is_listed_address(it)) {
            let text = format!("{id}: {name}: '{word}' is not a valid address");
            out.push(Finding::error(text).about_attribute(name).help(
                "write IP[/PREFIX][,OPTION]..., such as 192.0.2.10/24,nic=eth1, with blanks between addresses",
            ));
        }
        let listed = metadata.parameter(name).map(|p| p.kind.as_str());
        let kind = listed.or_else(|| device_parameter_type(name)).unwrap_or("string");
        let wrong = match kind {
            "boolean" => boolean(value).is_none().then_some("true or false"),
            "integer" => value.trim().parse::<i64>().is_err().then_some("a number"),
            _ => None,
        };
        if let Some(wanted) = wrong.filter(|_| !value.is_empty()) {
            out.push(
                Finding::warning(format!("{id}: {name}='{value}': the agent expects {wanted}"))
                    .about_attribute(name),
            );
        }
    }
}

/// The attributes of an operation that are lengths of time.
const DURATIONS: [&str; 3] = ["interval", "timeout", "start-delay"];

/// Checks the value of the attribute `key` of an operation.
fn wrong_duration(id: &str, key: &str, value: &str, operation: &str) -> Option<Finding> {
    let is_valid = milliseconds(value).is_some() && !super::is_misread_duration(value);
    if is_valid || value == "INFINITY" {
        return None;
    }

    let text = format!("{id}: {key} '{value}' of {operation} is not a duration");
    let help = "write a whole number with one unit, like 500ms, 90s or 5min";
    Some(Finding::warning(text).blocking_live().help(help))
}

fn operation_defaults(object: &Object<'_>) -> Vec<Finding> {
    let finding = |pair: &Element| {
        let name = pair.attr("name").filter(|name| DURATIONS.contains(name))?;
        let finding = wrong_duration(object.id, name, pair.attr("value")?, "every operation")?;
        Some(finding.about_attribute(name))
    };
    object.element.children_named("nvpair").filter_map(finding).collect()
}

fn operations(id: &str, resolved: &Element, metadata: &Metadata, out: &mut Vec<Finding>) {
    let all = resolved.children().filter(|c| c.name() == "operations").flat_map(Element::children);
    let mut monitors: Vec<u64> = Vec::new();
    for (at, op) in all.filter(|o| o.name() == "op").enumerate() {
        let name = op.attr("name").unwrap_or_default();
        let advice = metadata.operation(name, op.attr("role"), op.attr("depth"));
        if advice.is_none() && !OPERATIONS.contains(&name) {
            out.push(unknown_operation(id, at, name, metadata));
        }
        for key in DURATIONS {
            let wrong = op.attr(key).and_then(|value| wrong_duration(id, key, value, name));
            out.extend(wrong.map(|finding| finding.about_operation(at, key)));
        }
        let advised = advice.and_then(|a| a.interval.as_deref());
        if let Some(wrong) = wrong_interval(op, advised, &mut monitors) {
            let text = format!("{id}: {wrong}");
            out.push(Finding::warning(text).about_operation(at, "interval"));
        }
        let advised = advice.and_then(|a| a.timeout.as_deref());
        if let (Some(own), Some(advised)) = (op.attr("timeout"), advised)
            && milliseconds(own).zip(milliseconds(advised)).is_some_and(|(o, a)| o < a)
        {
            out.push(
                Finding::warning(format!(
                    "{id}: timeout {own} of {name} is smaller than the advised {advised}"
                ))
                .about_operation(at, "timeout"),
            );
        }
    }
}

/// An operation that neither the cluster nor the agent knows: a slip if it is nearly one of theirs.
fn unknown_operation(id: &str, at: usize, name: &str, metadata: &Metadata) -> Finding {
    let known = metadata.operations.iter().map(|o| o.name.as_str());
    let finding = match nearest(name, OPERATIONS.iter().copied().chain(known)) {
        Some(near) => {
            Finding::error(format!("{id}: operation '{name}' is not known; did you mean '{near}'?"))
        }
        None => Finding::warning(format!("{id}: the agent does not name an operation '{name}'")),
    };
    finding.about_operation(at, "name")
}

/// What is wrong with the interval of an operation; `monitors` has those of the monitors before it.
fn wrong_interval(op: &Element, advised: Option<&str>, monitors: &mut Vec<u64>) -> Option<String> {
    let (name, interval) = (op.attr("name")?, op.attr("interval").unwrap_or("0"));
    let ms = milliseconds(interval)?;
    let advice = advised.map(|a| format!(" (advised: {a})")).unwrap_or_default();
    if name != "monitor" {
        let plain = matches!(name, "start" | "stop" | "promote" | "demote");
        return (plain && ms != 0)
            .then(|| format!("{name} does not recur; its interval must be 0"));
    }
    if ms == 0 {
        return Some(format!("a monitor with interval 0 never runs{advice}"));
    }
    if monitors.contains(&ms) {
        return Some(format!(
            "two monitors with the interval {interval}; intervals must differ{advice}"
        ));
    }
    monitors.push(ms);
    None
}

fn constraint(configuration: &Configuration, object: &Object<'_>) -> Vec<Finding> {
    let mut out = Vec::new();
    let nodes = configuration.all_node_names();
    let known = |n: &str| nodes.iter().any(|k| k.eq_ignore_ascii_case(n));
    let named = object.element.attr("node").into_iter().chain(
        object
            .element
            .descendants()
            .filter(|e| e.name() == "expression" && e.attr("attribute") == Some("#uname"))
            .filter_map(|e| e.attr("value")),
    );
    for node in named.filter(|n| !known(n)) {
        let near = nearest(node, nodes.iter().map(String::as_str));
        let near = near.map(|n| format!("; did you mean '{n}'?")).unwrap_or_default();
        let text = format!("{}: there is no node {node}{near}", object.id);
        out.push(Finding::warning(text).about(node).blocking_live());
    }
    if matches!(object.kind, Kind::Colocation | Kind::Order) {
        let all = references(object.element);
        out.extend(remote_connections(configuration, object, all));
    }
    for id in references(object.element) {
        let Some(target) = configuration.find(id) else {
            let all = configuration.objects();
            let near = nearest(id, all.iter().filter(|o| o.kind.is_resource()).map(|o| o.id));
            let near = near.map(|n| format!("; did you mean '{n}'?")).unwrap_or_default();
            out.push(
                Finding::error(format!(
                    "{}: the constraint references an unknown ID '{id}'{near}",
                    object.id
                ))
                .dangling(id),
            );
            continue;
        };
        let Some(parent) = target.parent else { continue };
        let parent_id = parent.id().unwrap_or_default();
        if parent.name() == "group" && object.kind == Kind::Colocation {
            out.push(
                Finding::warning(format!(
                    "{}: {id} is a member of the group {parent_id}; the constraint should name the group",
                    object.id
                ))
                .about(id),
            );
        } else if parent.name() != "group" {
            out.push(
                Finding::warning(format!(
                    "{}: {id} is inside {parent_id}; the constraint should name {parent_id}",
                    object.id
                ))
                .about(id),
            );
        }
    }
    out
}

/// Connections to remote nodes among resources that depend on each other.
fn remote_connections<'a>(
    configuration: &Configuration,
    object: &Object<'_>,
    names: impl IntoIterator<Item = &'a str>,
) -> Vec<Finding> {
    let connections = configuration.remote_connections(names);
    let finding = |name: &str| {
        let text = format!("{}: {name} {REMOTE_DEPENDS}", object.id);
        Finding::warning(text).about(name).help(REMOTE_HELP)
    };
    connections.into_iter().map(finding).collect()
}

fn fencing(configuration: &Configuration, object: &Object<'_>) -> Vec<Finding> {
    let mut out = Vec::new();
    for level in object.element.children() {
        if let Some(target) = level.attr("target")
            && !configuration.has_node(target)
        {
            out.push(
                Finding::warning(format!("fencing_topology: there is no node {target}"))
                    .about(target)
                    .blocking_live(),
            );
        }
        for device in level.attr("devices").unwrap_or_default().split(',') {
            match configuration.find_resource(device) {
                None => out.push(
                    Finding::warning(format!("fencing_topology: there is no device {device}"))
                        .about(device),
                ),
                Some(o) if o.element.attr("class").is_some_and(|c| c != "stonith") => out.push(
                    Finding::warning(format!("fencing_topology: {device} is not a fencing device"))
                        .about(device),
                ),
                Some(_) => {}
            }
        }
    }
    out
}

/// Parameters that must differ between resources, where a changed resource has one of another.
pub fn unique(context: &mut Context<'_>, old: &Configuration) -> Vec<Finding> {
    let mut seen: BTreeMap<[String; 4], Vec<(String, bool)>> = BTreeMap::new();
    let all = context.configuration.objects();
    let is_new = |o: &Object<'_>| old.find(o.id).is_none_or(|p| p.element != o.element);
    // Only agents that a changed resource uses are asked.
    let agent = |e: &Element| ["class", "provider", "type"].map(|n| e.attr(n).map(str::to_string));
    let agents: BTreeSet<[Option<String>; 3]> = all
        .iter()
        .filter(|o| o.kind == Kind::Primitive && is_new(o))
        .filter_map(|o| Some(agent(&context.configuration.resolved(o.element)?)))
        .collect();
    for object in all.iter().filter(|o| o.kind == Kind::Primitive) {
        let Some(e) = context.configuration.resolved(object.element) else { continue };
        if !agents.contains(&agent(&e)) {
            continue;
        }
        let attr = |name: &str| e.attr(name).unwrap_or_default().to_string();
        let (class, provider, kind) = (attr("class"), e.attr("provider"), attr("type"));
        let Some(metadata) = context.agents.metadata(&class, provider, &kind) else { continue };
        let changed = is_new(object);
        let sets = e.children().filter(|c| c.name() == "instance_attributes");
        let mut together: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for pair in sets.flat_map(Element::children) {
            let (Some(name), Some(value)) = (pair.attr("name"), pair.attr("value")) else {
                continue;
            };
            if let Some(group) = metadata.parameter(name).and_then(|p| p.unique.as_deref()) {
                together.entry(group).or_default().push(format!("{name} \"{value}\""));
            }
        }
        for mut values in together.into_values() {
            values.sort();
            let values = values.join(" and ");
            let key = [&class, provider.unwrap_or_default(), &kind, &values].map(String::from);
            seen.entry(key).or_default().push((object.id.to_string(), changed));
        }
    }
    let clash = |users: &Vec<(String, bool)>| users.len() > 1 && users.iter().any(|(_, c)| *c);
    seen.into_iter()
        .filter(|(_, users)| clash(users))
        .map(|([_, _, _, values], users)| {
            let ids: Vec<String> = users.into_iter().map(|(id, _)| id).collect();
            let ids = ids.join(" and ");
            Finding::warning(format!("{ids} have the same {values}, which must differ"))
                .blocking()
                .help("according to the agent, two resources with the same value conflict; -F commits it anyway")
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::*;
    use crate::agents::fake::Described;

    /// Its `server` and `port` are one address.
    const REMOTE: &str = "<resource-agent name='remote'><parameters>\
        <parameter name='server' unique-group='address'/>\
        <parameter name='port' unique-group='address'/></parameters></resource-agent>";

    #[test]
    fn parameters_of_one_group_must_differ_together() {
        let clashes = |servers: [&str; 2]| {
            let one = |server: &str, id: &str| {
                format!(
                    "<primitive id='{id}' class='ocf' provider='pacemaker' type='remote'>\
                     <instance_attributes id='{id}-i'><nvpair id='{id}-s' name='server' value='{server}'/>\
                     <nvpair id='{id}-p' name='port' value='3121'/></instance_attributes></primitive>"
                )
            };
            let all = one(servers[0], "a") + &one(servers[1], "b");
            let text =
                format!("<cib><configuration><resources>{all}</resources></configuration></cib>");
            let configuration = Configuration::new(&parse(&text).unwrap());
            let old = Configuration::new(&Element::new("cib"));
            let mut agents = Described(REMOTE);
            unique(&mut Context { configuration: &configuration, agents: &mut agents }, &old)
        };
        assert!(clashes(["one", "two"]).is_empty());
        let found = clashes(["one", "one"]);
        assert!(
            found[0].text.contains("the same port \"3121\" and server \"one\""),
            "{}",
            found[0].text
        );
    }

    #[test]
    fn the_words_of_heartbeats_scripts_are_numbered() {
        assert!(is_common("heartbeat", "1") && is_common("heartbeat", "12"));
        assert!(!is_common("heartbeat", "ip") && !is_common("lsb", "1"));
    }

    #[test]
    fn a_fence_agent_uses_the_default_of_a_required_parameter() {
        let with_default = |value: &str| crate::agents::Parameter {
            name: "vmtype".into(),
            default: Some(value.into()),
            ..Default::default()
        };
        assert!(with_default("qemu").is_supplied("stonith"));
        assert!(!with_default("").is_supplied("stonith"));
        assert!(!with_default("qemu").is_supplied("ocf"));
    }
}
