//! The places in a configuration that name a node.

use crm_core::agents::{Facts, Fencing};
use crm_core::cib::Element;
use crm_core::model::properties::name::CLUSTER_NAME;

/// Parameters of fence devices that list nodes.
const HOST_LISTS: &[&str] = &["pcmk_host_list", "hostlist", "hostname", "nodename"];
/// Parameters of fence devices with entries `NODE:VALUE` or `NODE=VALUE`.
const HOST_MAPS: &[&str] = &[HOST_MAP, "pcmk_delay_base"];
const HOST_MAP: &str = "pcmk_host_map";

fn is_separator(c: char) -> bool {
    c.is_whitespace() || matches!(c, ',' | ';')
}

/// Renames a node in a `configuration` element. Returns the ids of the other objects that changed.
pub fn rename(configuration: &mut Element, old: &str, new: &str) -> Vec<String> {
    let before = configuration.clone();
    let mut changed = Vec::new();
    for section in configuration.children_mut() {
        let is_nodes = section.name() == "nodes";
        for object in section.children_mut() {
            let original = object.clone();
            rename_in(object, &before, old, new);
            if *object != original && !is_nodes {
                changed.extend(original.id().map(str::to_owned));
            }
        }
    }
    changed
}

fn rename_in(element: &mut Element, configuration: &Element, old: &str, new: &str) {
    let attribute = match element.name() {
        "node" => Some("uname"),
        "rsc_location" => Some("node"),
        "expression" if element.attr("attribute") == Some("#uname") => Some("value"),
        "fencing-level" => Some("target"),
        _ => None,
    };
    if let Some(name) =
        attribute.filter(|name| element.attr(name).is_some_and(|v| v.eq_ignore_ascii_case(old)))
    {
        element.set_attr(name, new);
    }
    // The MySQL agent's record begins with the name of the primary.
    let recorded = element.attr("name").and_then(|name| name.strip_suffix("-primary"));
    let agent = recorded.and_then(|id| configuration.find_id(id)?.attr("type"));
    if let Some(rest) = element.attr("value").and_then(|value| value.strip_prefix(old))
        && agent == Some("mysql")
        && (rest.is_empty() || rest.starts_with(' '))
    {
        let value = format!("{new}{rest}");
        element.set_attr("value", value);
    }
    // `resource move` finds a ban by its id.
    let ban = element.id().filter(|id| id.starts_with("cli-ban-"));
    if let Some(stem) = ban.and_then(|id| id.strip_suffix(&format!("-on-{old}"))) {
        let id = format!("{stem}-on-{new}");
        element.set_attr("id", id);
    }
    let template = element.attr("template").and_then(|id| configuration.find_id(id));
    let agent = template.unwrap_or(element);
    if agent.attr("class") == Some("stonith") {
        let kind = agent.attr("type").unwrap_or_default();
        let uses_node_names = matches!(
            Facts::of_fence_agent(kind).fencing(),
            Some(Fencing::ByNodeName | Fencing::CrashDump | Fencing::Sbd)
        );
        let uses_ports = kind.starts_with("fence_") && !uses_node_names;
        rename_in_device(element, uses_ports, old, new);
    }
    element.children_mut().for_each(|child| rename_in(child, configuration, old, new));
}

fn rename_in_device(device: &mut Element, uses_ports: bool, old: &str, new: &str) {
    let value = |name: &str| {
        let mut pairs = device.children_named("instance_attributes").flat_map(Element::children);
        pairs.find(|pair| pair.attr("name") == Some(name)).and_then(|pair| pair.attr("value"))
    };
    let has = |name: &str| value(name).is_some_and(|text| replace(name, text, old, new) != text);
    // Without a map the device is asked for a port with the name of the node, and that port keeps its name.
    let has_port = ["port", "plug"].iter().any(|name| value(name).is_some());
    let needs_entry = uses_ports && !has_port && has("pcmk_host_list") && !has(HOST_MAP);
    let map = value(HOST_MAP).map(|map| format!("{};", map.trim_end_matches(is_separator)));
    let map = format!("{}{new}:{old}", map.unwrap_or_default());
    for set in device.children_mut().filter(|set| set.name() == "instance_attributes") {
        for pair in set.children_mut() {
            if let (Some(name), Some(text)) = (pair.attr("name"), pair.attr("value")) {
                let replaced = replace(name, text, old, new);
                pair.set_attr("value", replaced);
            }
        }
    }
    if needs_entry {
        let default_set = format!("{}-instance_attributes", device.id().unwrap_or_default());
        let pair = crm_core::cib::attributes::PairName {
            tag: "instance_attributes",
            set: None,
            default_set: &default_set,
            id: None,
            name: HOST_MAP,
        };
        crm_core::cib::attributes::set_pair(device, &pair, Some(&map));
    }
}

/// The value of a device's parameter with the node renamed.
fn replace(parameter: &str, text: &str, old: &str, new: &str) -> String {
    let is_map = HOST_MAPS.contains(&parameter);
    if !is_map && !HOST_LISTS.contains(&parameter) {
        return text.to_owned();
    }
    // In a map, commas separate the ports of one node.
    let ends_entry = |c: char| is_separator(c) && !(is_map && c == ',');
    let entry = |entry: &str| {
        let end = if is_map {
            entry.find([':', '='])
        } else {
            entry.find(ends_entry).or(Some(entry.len()))
        };
        match end.map(|end| entry.split_at(end)) {
            Some((name, rest)) if name.eq_ignore_ascii_case(old) => format!("{new}{rest}"),
            _ => entry.to_owned(),
        }
    };
    text.split_inclusive(ends_entry).map(entry).collect()
}

/// Attributes and patterns that still contain the old name as a word. Changing them could restart a resource.
pub fn remaining(cib: &Element, old: &str) -> Vec<String> {
    let mentions = |text: &str| {
        text.split(|c: char| !c.is_alphanumeric() && !"._-".contains(c)).any(|word| word == old)
    };
    let place = |element: &Element| {
        let text = element.attr("value").or(element.attr("target-pattern"))?;
        let is_other =
            !matches!(element.attr("name"), Some(HOST_MAP | "port" | "plug" | CLUSTER_NAME));
        element.id().filter(|_| is_other && mentions(text)).map(str::to_owned)
    };
    cib.child("configuration")
        .into_iter()
        .flat_map(Element::descendants)
        .filter_map(place)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(kind: &str, parameters: &[(&str, &str)]) -> Vec<String> {
        let mut set = Element::new("instance_attributes").with("id", "f-i");
        for (name, value) in parameters {
            set.push(
                Element::new("nvpair").with("id", name).with("name", name).with("value", value),
            );
        }
        let device =
            Element::new("primitive").with("id", "f").with("class", "stonith").with("type", kind);
        let resources = Element::new("resources").with_child(device.with_child(set));
        let mut configuration = Element::new("configuration").with_child(resources);
        rename(&mut configuration, "n1", "db");
        configuration.descendants().filter_map(|e| e.attr("value")).map(str::to_owned).collect()
    }

    #[test]
    fn host_lists_change_and_the_ports_of_a_device_do_not() {
        assert_eq!(device("external/ssh", &[("hostlist", "n10, N1 n1.x")]), ["n10, db n1.x"]);
        let mapped =
            [(HOST_MAP, "n2:n1;n1:1,n1 n10=3"), ("pcmk_delay_base", "n1:5s"), ("login", "n1")];
        assert_eq!(device("fence_apc", &mapped), ["n2:n1;db:1,n1 n10=3", "db:5s", "n1"]);
        assert_eq!(device("fence_virsh", &[("pcmk_host_list", "n1,n2")]), ["db,n2", "db:n1"]);
        assert_eq!(
            device("fence_virsh", &[("pcmk_host_list", "n1"), ("plug", "n1")]),
            ["db", "n1"]
        );
        assert_eq!(device("fence_sbd", &[("pcmk_host_list", "n1 n2")]), ["db n2"]);
    }

    #[test]
    fn the_record_of_a_mysql_primary_changes() {
        let renamed = |agent: &str, record: &str| {
            let text = format!(
                "<configuration><crm_config><cluster_property_set id='s'><nvpair id='r' name='db-primary' value='{record}'/>\
                 </cluster_property_set></crm_config><resources><primitive id='db' type='{agent}'/></resources></configuration>"
            );
            let mut configuration = crm_core::cib::parse(&text).unwrap();
            rename(&mut configuration, "n1", "one");
            configuration.find_id("r").unwrap().attr("value").unwrap().to_owned()
        };
        assert_eq!(renamed("mysql", "n1 async 1 0-1-5"), "one async 1 0-1-5");
        assert_eq!(
            [renamed("mysql", "n1"), renamed("mysql", "n10"), renamed("Dummy", "n1")],
            ["one", "n10", "n1"]
        );
    }

    #[test]
    fn constraints_and_levels_change_and_other_mentions_are_reported() {
        let text = "<cib><configuration><nodes><node id='1' uname='n1'/></nodes><resources>\
            <primitive id='p' class='ocf'><instance_attributes id='i'>\
            <nvpair id='list' name='node_list' value='n1 n2'/></instance_attributes></primitive></resources>\
            <constraints><rsc_location id='cli-ban-p-on-n1' node='n1'/><rsc_location id='other' node='n10'/>\
            <rsc_location id='r'><rule><expression attribute='#uname' value='n1'/></rule></rsc_location>\
            </constraints><fencing-topology><fencing-level id='l' target='n1'/></fencing-topology>\
            </configuration></cib>";
        let mut cib = crm_core::cib::parse(text).unwrap();
        let changed = rename(cib.child_or_insert("configuration"), "n1", "db");
        assert_eq!(changed, ["cli-ban-p-on-n1", "r", "l"]);
        assert!(cib.find_id("cli-ban-p-on-db").is_some());
        assert_eq!(cib.find_id("1").unwrap().attr("uname"), Some("db"));
        assert_eq!(remaining(&cib, "n1"), ["list"]);
    }
}
