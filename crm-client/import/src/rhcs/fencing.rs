//! Fence devices and methods.

use roxmltree::Node;

use super::number;
use crate::account::Fate;
use crate::cluster::Cluster;
use crate::config::{Config, Pairs, Primitive, Statement, identifier};
use crate::xml::{Ledger, path};

const RENAMED: &[(&str, &str)] = &[
    ("ipaddr", "ip"),
    ("ipaddress", "ip"),
    ("login", "username"),
    ("passwd", "password"),
    ("passwd_script", "password_script"),
    ("secure", "ssh"),
    ("udpport", "ipport"),
    ("delay", "pcmk_delay_base"),
];
/// Attributes that name the target on the device.
const PLUG: &[&str] = &["port", "plug", "domain", "nodename", "blade", "uuid"];
const MANUAL: &str = "stonith:meatware";

/// A fence resource, and the nodes that it fences, each with its name on the device.
struct Device {
    primitive: Primitive,
    targets: Vec<(String, String)>,
}

/// Returns whether fencing is redirected to Pacemaker.
pub fn translate(
    root: Node<'_, '_>,
    ledger: &mut Ledger<'_>,
    config: &mut Config,
    cluster: &Cluster,
) -> bool {
    let definitions = path(root, &["fencedevices", "fencedevice"]);
    let (mut devices, mut topology, mut needs_topology) = (Vec::new(), String::new(), false);
    for (element, node) in
        path(root, &["clusternodes", "clusternode"]).into_iter().zip(&cluster.nodes)
    {
        let unfencing: Vec<_> = path(element, &["unfence", "device"])
            .iter()
            .filter_map(|it| it.attribute("name"))
            .collect();
        let mut levels = Vec::new();
        for method in path(element, &["fence", "method"]) {
            let uses = path(method, &["device"]);
            let definition = |it: &Node<'_, '_>| {
                definitions.iter().find(|known| {
                    known.attribute("name") == it.attribute("name") && known.has_attribute("agent")
                })
            };
            if let Some(undefined) = uses.iter().find(|it| definition(it).is_none()) {
                let name = undefined.attribute("name").unwrap_or_default();
                ledger.mistake(
                    *undefined,
                    format!("the device {name} is not defined, so this method always failed"),
                );
                ledger.rest(method, Fate::Ignored, "the method always failed");
                continue;
            }
            let mut level: Vec<String> = Vec::new();
            for (used, definition) in uses.iter().filter_map(|it| Some((*it, *definition(it)?))) {
                if definition.attribute("agent") == Some("fence_pcmk") {
                    [used, definition].into_iter().for_each(|it| {
                        ledger.record(it, Fate::NoEffect, "it passed the request on to Pacemaker")
                    });
                    continue;
                }
                // The second half of "off, then on": the cluster does that for all devices of a level.
                if action(used) == Some("on") && !level.is_empty() {
                    ledger.translated(
                        used,
                        "a level with several devices is switched off as a whole, then on",
                    );
                    continue;
                }
                let is_only_off =
                    action(used) == Some("off") && !uses.iter().any(|it| action(*it) == Some("on"));
                let (mut primitive, plug) = device(definition, used, is_only_off);
                primitive.meta.set_some(
                    "provides",
                    used.attribute("name")
                        .filter(|name| unfencing.contains(name))
                        .map(|_| "unfencing"),
                );
                let id = add(&mut devices, config, primitive, (node.name.clone(), plug));
                [used, definition].into_iter().for_each(|it| ledger.translated(it, &id));
                if action(used) == Some("on") {
                    ledger.mistake(used, "this method only switched the device on, which fences nothing; it now fences");
                }
                if !level.contains(&id) {
                    level.push(id);
                }
            }
            needs_topology |= level.len() > 1 || (!level.is_empty() && !levels.is_empty());
            levels.extend(Some(level.join(",")).filter(|level| !level.is_empty()));
            ledger.translated(method, "a fencing level");
        }
        if levels.is_empty() {
            let primitive = Primitive::new("manual", MANUAL);
            levels.push(add(&mut devices, config, primitive, (node.name.clone(), String::new())));
            ledger.changed(
                element,
                "nothing can fence this node, so it gets the device fence-manual (meatware), and recovery waits for 'crm node clearstate'",
            );
        }
        topology += &format!(" \\\n\t{}: {}", node.name, levels.join(" "));
        for section in [path(element, &["fence"]), path(element, &["unfence"])].concat() {
            ledger.rest(section, Fate::Translated, "the fencing of this node");
        }
    }
    let daemon = path(root, &["fence_daemon"]);
    let fail_delay =
        daemon.first().and_then(|it| number(it.attribute("post_fail_delay"))).unwrap_or(0);
    for Device { mut primitive, targets } in devices {
        let names: Vec<_> = targets.iter().map(|(node, _)| &**node).collect();
        let mapped = targets.iter().filter(|(node, plug)| !plug.is_empty() && plug != node);
        let map: Vec<_> =
            mapped.map(|(node, plug)| format!("{node}:{}", plug.replace(' ', "\\ "))).collect();
        if primitive.agent == MANUAL {
            primitive.params.set("hostlist", names.join(" "));
        } else {
            primitive.params.set("pcmk_host_list", names.join(" "));
            primitive.params.set_some("pcmk_host_map", Some(map.join(";")));
            if fail_delay > 0 {
                let own = number(primitive.params.get("pcmk_delay_base")).unwrap_or(0);
                primitive.params.set("pcmk_delay_base", own.saturating_add(fail_delay));
            }
            primitive = primitive.monitored("600s");
        }
        config.add(primitive);
    }
    if needs_topology {
        config.statements.push(Statement::Other {
            id: "fencing_topology".into(),
            text: format!("fencing_topology{topology}"),
        });
    }
    if cluster.nodes.is_empty() {
        config.properties.set("stonith-enabled", false);
    }
    for list in path(root, &["fencedevices"]) {
        ledger.translated(list, "fence resources");
        ledger.rest(list, Fate::Ignored, "no node uses it");
    }
    definitions.iter().any(|it| it.attribute("agent") == Some("fence_pcmk"))
}

fn action<'a>(used: Node<'a, '_>) -> Option<&'a str> {
    used.attribute("action").or(used.attribute("option"))
}

/// The resource for a use of a device, not yet with a unique ID, and the target's name on the device.
fn device(definition: Node<'_, '_>, used: Node<'_, '_>, is_only_off: bool) -> (Primitive, String) {
    let name = definition.attribute("name").unwrap_or_default();
    let agent = identifier(
        definition.attribute("agent").and_then(|path| path.rsplit('/').next()).unwrap_or_default(),
    );
    if agent == "fence_manual" {
        return (Primitive::new("manual", MANUAL), String::new());
    }
    let (mut params, mut plug) = (Pairs::default(), String::new());
    for attribute in definition.attributes().chain(used.attributes()) {
        match attribute.name() {
            "name" | "agent" | "action" | "option" => {}
            key if PLUG.contains(&key) => plug = attribute.value().to_owned(),
            key => params.set_some(
                RENAMED.iter().find(|(old, _)| *old == key).map_or(key, |(_, new)| new),
                Some(attribute.value()),
            ),
        }
    }
    params.set_some("pcmk_reboot_action", is_only_off.then_some("off"));
    (Primitive { params, ..Primitive::new(name, &format!("stonith:{agent}")) }, plug)
}

/// Adds a target to the resource with the same settings, or to a new one. Returns its ID.
fn add(
    devices: &mut Vec<Device>,
    config: &mut Config,
    mut primitive: Primitive,
    target: (String, String),
) -> String {
    let fits = |it: &&mut Device| {
        let has_other_plug =
            it.targets.iter().any(|(node, plug)| *node == target.0 && *plug != target.1);
        (&it.primitive.agent, &it.primitive.params) == (&primitive.agent, &primitive.params)
            && !has_other_plug
    };
    if let Some(known) = devices.iter_mut().find(fits) {
        if !known.targets.contains(&target) {
            known.targets.push(target);
        }
        return known.primitive.id.clone();
    }
    let prefix = if primitive.id.starts_with("fence") { "" } else { "fence-" };
    primitive.id = config.claim(&format!("{prefix}{}", primitive.id));
    let id = primitive.id.clone();
    devices.push(Device { primitive, targets: vec![target] });
    id
}
