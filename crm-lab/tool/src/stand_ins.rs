//! Turns a production configuration into one that runs only stand-ins.
//!
//! IDs, operations, meta-attributes, constraints and parameters stay, so the scheduler decides as in production.
//! Every agent, fence device and alert agent is renamed to a script that ignores its parameters.

use std::collections::{BTreeMap, BTreeSet};

use crm_assess::{Attribute, healthy_attributes};
use crm_client::predict::environment::local_settings;
use crm_client::resources::places::Places;
use crm_core::agents::Facts;
use crm_core::cib::Element;
use crm_core::cib::remote::names_connection;
use crm_core::devices::is_sbd;
use crm_core::model::properties::name::{self, WATCHDOG_TIMEOUT};
use crm_core::model::properties::{Properties, names_of, written};
use crm_core::model::status::failures;
use crm_core::redact::{RULE, is_secret_name, secret_parts};
use crm_lrm::stonith::STATUS_QUERY;
use crm_shell::assess::input::document;

use crate::Result;
use crate::node::AS_RECORDED;
use crate::production::{Production, value};
use crate::protocol::Rehearsal;
use crate::scores::Scores;

/// What the providers and plug-ins of stand-ins begin with.
pub const PREFIX: &str = "lab-";
/// What the stand-ins of fence agents begin with. The daemon asks only `fence_*` agents for a node's power status.
const FENCE_PREFIX: &str = "fence_lab_";
/// The directory of the resources' durations and promotion scores.
pub const PROFILES: &str = "/opt/lab/profiles";
const ALERT: &str = "/opt/lab/alert";
/// The actions that can take time.
pub const ACTIONS: [&str; 8] =
    ["start", "stop", "monitor", "promote", "demote", "notify", "migrate_to", "migrate_from"];
const FENCE_ACTIONS: [&str; 7] = ["on", "off", "reboot", "status", "list", "monitor", "metadata"];
/// Properties that describe the production daemons or their hardware.
pub const DROPPED_PROPERTIES: [&str; 5] = [
    name::VERSION,
    name::INFRASTRUCTURE,
    name::CLUSTER_NAME,
    name::HAVE_WATCHDOG,
    WATCHDOG_TIMEOUT,
];
/// Transient attributes that the cluster maintains itself, apart from fail counts.
const OWN_ATTRIBUTES: [&str; 5] = ["master-", "shutdown", "terminate", "probe_complete", "#"];

/// What a note begins with if production would behave worse than the lab.
pub const WARNING: &str = "WARNING: ";

/// How long an action of a resource takes: resource, action and milliseconds.
pub type Duration = (String, String, u64);

/// The configuration for a lab with these nodes, and notes on how it differs from production.
pub fn translate(
    production: &Production,
    nodes: &[String],
    durations: &[Duration],
) -> Result<(Rehearsal, Vec<String>)> {
    refuse_unsupported(production)?;
    let configuration = production.cib.child("configuration").cloned();
    let mut translation = Translation {
        production,
        configuration: configuration.ok_or("the CIB has no configuration")?,
        rehearsal: Rehearsal::default(),
        notes: Vec::new(),
    };
    translation.renumber(nodes)?;
    translation.keep_attributes();
    translation.provide_fencing();
    translation.replace_agents();
    translation.write_profiles(durations)?;
    let Translation { configuration, mut rehearsal, mut notes, .. } = translation;
    if production.section("constraints").any(|element| element.name() == "rsc_ticket") {
        notes.push("no ticket is granted in the lab; use 'crm site ticket grant' there".into());
    }
    rehearsal.configuration = configuration.to_string();
    let schema = production.cib.attr("validate-with");
    rehearsal.schema = schema.filter(|name| name.starts_with("pacemaker-4")).map(str::to_owned);
    Ok((rehearsal, notes))
}

/// The daemon itself runs these, so no agent can stand in for them.
fn refuse_unsupported(production: &Production) -> Result {
    for element in production.section("resources") {
        let kind = if element.name() == "bundle" {
            "a bundle"
        } else if names_connection(element) {
            "a remote node"
        } else if value(element, "meta_attributes", "remote-node").is_some() {
            "a guest node"
        } else {
            continue;
        };
        let id = element.id().unwrap_or_default();
        return Err(format!(
            "{id} is {kind}, for which the lab has no stand-in; remove it from a copy of the file"
        )
        .into());
    }
    Ok(())
}

struct Translation<'a> {
    production: &'a Production,
    configuration: Element,
    rehearsal: Rehearsal,
    notes: Vec<String>,
}

impl Translation<'_> {
    /// Gives the nodes the IDs of the lab's cluster.conf.
    fn renumber(&mut self, nodes: &[String]) -> Result {
        let declared = self.production.declared_nodes();
        if let Some(missing) = declared.iter().find(|name| !nodes.contains(name)) {
            let nodes = nodes.join(", ");
            return Err(format!(
                "the configuration has the node {missing}, but the lab's nodes are {nodes}; \
                 declared nodes cannot be renamed or left out, so use a new lab with the file's nodes"
            )
            .into());
        }
        let mut section = Element::new("nodes");
        for (id, name) in (1..).zip(nodes) {
            let known = self.production.section("nodes").find(|n| n.attr("uname") == Some(name));
            let node = known.cloned().unwrap_or_else(|| Element::new("node"));
            section.push(node.with("id", format!("{id}")).with("uname", name));
        }
        *self.configuration.child_or_insert("nodes") = section;
        Ok(())
    }

    /// Rules may depend on attributes that real agents set. They become permanent attributes.
    fn keep_attributes(&mut self) {
        let mut attributes: BTreeMap<(&str, String), String> = BTreeMap::new();
        let cib = document(self.configuration.clone());
        let healthy = healthy_attributes(&cib, local_settings(&cib).now);
        for Attribute { name, values } in &healthy {
            attributes.extend(
                values.iter().map(|(node, value)| ((&node[..], name.clone()), value.to_string())),
            );
        }
        for (node, name, value) in self.production.transient_attributes() {
            let is_own = OWN_ATTRIBUTES.iter().any(|prefix| name.starts_with(prefix))
                || failures::Name::parse(name).is_some();
            if name.starts_with("#health") || !is_own {
                attributes.insert((node, name.to_owned()), value.to_owned());
            }
        }
        let names: BTreeSet<&str> = attributes.keys().map(|(_, name)| &**name).collect();
        if !names.is_empty() {
            let names = Vec::from_iter(names).join(", ");
            self.notes.push(format!("these node attributes are permanent in the lab: {names}"));
        }
        for node in self.configuration.child_or_insert("nodes").children_mut() {
            let id = format!("lab-node-{}", node.id().unwrap_or_default());
            let is_new = |(owner, name): &(&str, String)| {
                node.attr("uname") == Some(owner)
                    && value(node, "instance_attributes", name).is_none()
            };
            let own = attributes.iter().filter(|(key, _)| is_new(key));
            let pairs: Vec<_> = own.map(|((_, name), value)| pair(name, value)).collect();
            if pairs.is_empty() {
                continue;
            }
            let set = node.child_or_insert("instance_attributes");
            if set.id().is_none() {
                set.set_attr("id", &id);
            }
            for (number, pair) in pairs.into_iter().enumerate() {
                set.push(pair.with("id", format!("{id}-{number}")));
            }
        }
    }

    /// Adds a fence device if fencing is enabled and production has none, or relies on watchdogs.
    fn provide_fencing(&mut self) {
        let properties = Properties::in_force(&self.configuration);
        let enabled = properties.is_fencing_enabled();
        // A negative timeout means twice the watchdog's own, which is 5 s by default.
        let watchdog = properties
            .text(WATCHDOG_TIMEOUT)
            .map(|text| if text.starts_with('-') { "10s" } else { text })
            .and_then(crm_scalar::milliseconds)
            .filter(|ms| *ms > 0);
        written::retain(&mut self.configuration, |name, _| {
            !names_of(name).any(|it| DROPPED_PROPERTIES.contains(&it))
        });
        let has_device = self.production.has_fence_device();
        let (note, delay) = match (enabled, has_device, watchdog) {
            (false, ..) | (true, true, None) => return,
            (true, true, Some(_)) => {
                let note = format!("the lab has no watchdogs, so {WATCHDOG_TIMEOUT} is left out");
                return self.notes.push(note);
            }
            (true, false, Some(ms)) => (
                format!("the fence device lab-power stands in for the watchdogs, after {ms} ms"),
                pair("pcmk_delay_base", &format!("{}s", ms.div_ceil(1000))),
            ),
            // The delay keeps two nodes from fencing each other.
            (true, false, None) => (
                format!(
                    "{WARNING}fencing is enabled, but there is no fence device. The lab adds lab-power; \
                     production cannot fence, and will not recover as the lab does"
                ),
                pair("pcmk_delay_max", "5s"),
            ),
        };
        self.notes.push(note);
        let parameters = Element::new("instance_attributes")
            .with("id", "lab-power-instance_attributes")
            .with_child(delay.with("id", "lab-power-delay"));
        let device = Element::new("primitive").with("id", "lab-power").with("class", "stonith");
        let device = device.with("type", "power").with_child(parameters);
        self.configuration.child_or_insert("resources").push(device);
    }

    fn replace_agents(&mut self) {
        for section in self.configuration.children_mut() {
            let has_parameters = matches!(section.name(), "resources" | "alerts");
            replace(section, has_parameters);
        }
        let all = || self.configuration.descendants();
        let mut parameters: BTreeMap<(&str, &str), BTreeSet<&str>> = BTreeMap::new();
        for resource in all().filter(|e| matches!(e.name(), "primitive" | "template")) {
            let template = resource.attr("template").and_then(|id| self.configuration.find_id(id));
            let agent = template.unwrap_or(resource);
            let Some(kind) = agent.attr("type") else { continue };
            let sets = resource.children_named("instance_attributes");
            let names = sets.flat_map(Element::children).filter_map(|pair| pair.attr("name"));
            let provider = agent.attr("provider").filter(|_| agent.attr("class") == Some("ocf"));
            parameters.entry((provider.unwrap_or_default(), kind)).or_default().extend(names);
        }
        for ((provider, kind), names) in parameters {
            let (path, script, metadata) = if provider.is_empty() && kind.starts_with(FENCE_PREFIX)
            {
                let path = format!("/usr/sbin/{kind}");
                (path, include_str!("files/fence.sh"), describe_agent(kind, &names, &FENCE_ACTIONS))
            } else if provider.is_empty() {
                let path = format!("/usr/lib/stonith/plugins/{kind}");
                (path, include_str!("files/device.sh"), describe_parameters(&names))
            } else {
                let path = format!("/usr/lib/ocf/resource.d/{provider}/{kind}");
                (path, include_str!("files/agent.sh"), describe_agent(kind, &names, &ACTIONS))
            };
            // On one line, so that no name can end the script's here-document.
            let metadata = metadata.to_string().replace('\n', " ");
            self.rehearsal.files.insert(path, script.replace("@METADATA@", &metadata));
        }
        if all().any(|element| element.name() == "alert") {
            self.rehearsal.files.insert(ALERT.into(), include_str!("files/alert.sh").into());
            self.notes.push("alerts are written to /var/log/alerts.log on each node".into());
        }
    }

    /// Records each resource's durations, promotion scores and current placement.
    fn write_profiles(&mut self, given: &[Duration]) -> Result {
        let resources = stand_ins(&self.configuration);
        let mut durations = self.production.durations();
        for (resource, action, ms) in given {
            if !resources.iter().any(|known| known.id() == Some(resource)) {
                return Err(format!("--duration: there is no primitive {resource}").into());
            }
            durations.insert((resource.clone(), action.clone()), *ms);
        }
        let places = Places::of(&self.production.cib);
        let attributes = self.production.transient_attributes();
        let mut timed = 0;
        for resource in &resources {
            let id = resource.id().unwrap_or_default();
            if file_name(id) != id {
                return Err(format!("'{id}' is not a valid resource ID").into());
            }
            let mut profile = String::new();
            for action in ACTIONS {
                if let Some(ms) = durations.get(&(id.to_owned(), action.to_owned())) {
                    profile += &format!("{action} {}.{:03}\n", ms / 1000, ms % 1000);
                    timed += 1;
                }
            }
            let running = places.running(id);
            // DRBD's score for up-to-date data; it outweighs the usual stickiness.
            let usual = (resource.attr("type") == Some("drbd")).then_some(10_000);
            let scores = Scores::read(id, &attributes, usual);
            profile +=
                &scores.profile(|node| running.iter().any(|it| it.node == node && it.promoted));
            self.rehearsal.files.insert(format!("{PROFILES}/{id}"), profile);
            for place in running {
                self.rehearsal.running.push((place.node.clone(), format!("{id}.started")));
                if scores.has_node(&place.node) {
                    self.rehearsal
                        .running
                        .push((place.node.clone(), format!("{id}.{AS_RECORDED}")));
                }
                if place.promoted {
                    self.rehearsal.running.push((place.node, format!("{id}.promoted")));
                }
            }
        }
        if !resources.is_empty() {
            self.notes.push(match timed {
                0 => "no durations are recorded, so actions finish at once (see --duration)".into(),
                _ => format!("actions with a recorded or given duration: {timed}"),
            });
        }
        Ok(())
    }
}

/// The primitives below `root` whose agent is a stand-in, without the fence devices.
pub fn stand_ins(root: &Element) -> Vec<&Element> {
    let is_stand_in = |primitive: &&Element| {
        let agent = primitive.attr("template").and_then(|id| root.find_id(id)).unwrap_or(primitive);
        agent.attr("provider").is_some_and(|provider| provider.starts_with(PREFIX))
    };
    root.descendants().filter(|element| element.name() == "primitive").filter(is_stand_in).collect()
}

/// Renames the agents in and below `element`, and removes secrets. The parser limits the depth.
fn replace(element: &mut Element, has_parameters: bool) {
    match element.name() {
        "primitive" | "template" | "rsc_expression" => rename_agent(element),
        "alert" => element.set_attr("path", ALERT),
        "nvpair" | "recipient" => {
            let name = element.attr("name").unwrap_or_default();
            // Rules read node attributes and properties, so only their unambiguous names count.
            let is_hidden = |value: &str| {
                value == "lrm://"
                    || is_secret_name(name)
                    || has_parameters && !secret_parts(element, &[RULE.into()]).is_empty()
            };
            if element.attr("value").is_some_and(is_hidden) {
                // The recipients of an alert must differ.
                let id = element.id().filter(|_| element.name() == "recipient");
                let value = id.map_or("stand-in".to_owned(), |id| format!("stand-in-{id}"));
                element.set_attr("value", value);
            }
        }
        _ => {}
    }
    element.children_mut().for_each(|child| replace(child, has_parameters));
}

/// `ocf:heartbeat:X` becomes `ocf:lab-heartbeat:X`, `systemd:X` becomes `ocf:lab-systemd:X`, and `stonith:fence_X` becomes
/// `stonith:fence_lab_X`. Other fence devices become `stonith:external/lab-X`. A configuration that was saved from a lab
/// keeps its names.
fn rename_agent(element: &mut Element) {
    let prefixed = |name: &str| format!("{PREFIX}{}", file_name(name.trim_start_matches(PREFIX)));
    let own = |name| element.attr(name).map(str::to_owned);
    let (class, provider, kind) = (own("class"), own("provider"), own("type"));
    if class.as_deref() == Some("stonith") {
        element.remove_attr("provider");
        let Some(kind) = kind else { return };
        // This parameter would replace the name of the target, which is all that the stand-in reads.
        let hides_target = element.descendants().any(|it| it.attr("name") == Some("nodename"));
        let name = match kind.strip_prefix("fence_") {
            Some(name) if name != "kdump" && !is_sbd(name) && !hides_target => {
                format!("{FENCE_PREFIX}{}", file_name(name.trim_start_matches("lab_")))
            }
            _ => format!("external/{}", prefixed(kind.trim_start_matches("external/"))),
        };
        if name.starts_with(FENCE_PREFIX) && Facts::of_fence_agent(&kind).switches_physical_power()
        {
            declare_status_query(element);
        }
        element.set_attr("type", name);
        return;
    }
    // A rule that names no provider matches all of them.
    let default =
        (kind.is_some() && element.name() != "rsc_expression").then(|| "heartbeat".into());
    if let Some(origin) = class.filter(|class| class != "ocf").or(provider).or(default) {
        element.set_attr("class", "ocf");
        element.set_attr("provider", prefixed(&origin));
    }
    if let Some(kind) = kind {
        element.set_attr("type", file_name(&kind));
    }
}

/// Lets "off" from a stand-in end the failure timeout, as it does from the BMC or PDU that it replaces.
fn declare_status_query(device: &mut Element) {
    let is_set = device.descendants().any(|it| it.attr("name") == Some(STATUS_QUERY));
    if is_set || device.name() == "rsc_expression" {
        return;
    }

    let id = format!("lab-{}-status", device.id().unwrap_or_default());
    let declaration = pair(STATUS_QUERY, "true").with("id", format!("{id}-query"));
    device.push(Element::new("instance_attributes").with("id", id).with_child(declaration));
}

/// A name that stays within its directory.
fn file_name(name: &str) -> String {
    let name = name.replace('/', "_");
    if name.is_empty() || name.starts_with('.') { format!("_{name}") } else { name }
}

fn pair(name: &str, value: &str) -> Element {
    Element::new("nvpair").with("name", name).with("value", value)
}

fn describe_parameters(names: &BTreeSet<&str>) -> Element {
    let own = names.iter().filter(|name| !name.starts_with("pcmk_"));
    own.fold(Element::new("parameters"), |all, name| {
        let content = Element::new("content").with("type", "string");
        all.with_child(Element::new("parameter").with("name", name).with_child(content))
    })
}

fn describe_agent(kind: &str, parameters: &BTreeSet<&str>, actions: &[&str]) -> Element {
    let actions = actions.iter().fold(Element::new("actions"), |all, name| {
        all.with_child(Element::new("action").with("name", name).with("timeout", "1s"))
    });
    let about = format!("The lab's stand-in for {kind}");
    Element::new("resource-agent")
        .with("name", kind)
        .with_child(Element::new("version").with_text("1.1"))
        .with_child(Element::new("shortdesc").with("lang", "en").with_text(&about))
        .with_child(describe_parameters(parameters))
        .with_child(actions)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(text: &str) -> Result<(Rehearsal, Vec<String>)> {
        translate(&Production::parse("test", text)?, &["a".into(), "b".into()], &[])
    }

    #[test]
    fn no_real_agent_or_secret_is_left() {
        let (rehearsal, _) = translated(
            "rsc_template t ocf:linbit:drbd\nprimitive d @t params drbd_resource=r0\n\
             primitive ip IPaddr2 params ip=192.0.2.1\nprimitive unit systemd:getty@tty1\n\
             primitive f stonith:fence_ipmilan params password=hunter2 ip=lrm://\n\
             primitive k stonith:fence_kdump\n\
             alert mail /usr/bin/mail attributes token=hunter2 to root",
        )
        .unwrap();
        let text = &rehearsal.configuration;
        assert!(!["hunter2", "lrm://", "/usr/bin/mail"].iter().any(|real| text.contains(real)));
        let scripts = rehearsal.files.keys().filter(|path| !path.starts_with(PROFILES));
        assert_eq!(
            Vec::from_iter(scripts),
            [
                ALERT,
                "/usr/lib/ocf/resource.d/lab-heartbeat/IPaddr2",
                "/usr/lib/ocf/resource.d/lab-linbit/drbd",
                "/usr/lib/ocf/resource.d/lab-systemd/getty@tty1",
                "/usr/lib/stonith/plugins/external/lab-fence_kdump",
                "/usr/sbin/fence_lab_ipmilan",
            ]
        );
        assert!(
            rehearsal.files["/usr/lib/ocf/resource.d/lab-linbit/drbd"].contains("drbd_resource")
        );
        assert_eq!(
            translated(text).unwrap().0.configuration,
            *text,
            "a second pass changes nothing"
        );
    }

    #[test]
    fn a_stand_in_detects_a_power_loss_only_if_its_original_does() {
        for (device, declarations) in [
            ("fence_ipmilan", 1),
            ("fence_ipmilan params pcmk_status_query=false", 0),
            ("fence_virsh", 0),
            ("fence_virsh params pcmk_status_query=true", 1),
        ] {
            let (rehearsal, _) = translated(&format!("primitive f stonith:{device}")).unwrap();

            let declared = rehearsal.configuration.matches(r#""pcmk_status_query" value="true""#);
            assert_eq!(declared.count(), declarations, "{device}");
        }
    }

    #[test]
    fn names_cannot_leave_their_directories() {
        let with = |primitive: &str| {
            translated(&format!(
                "<configuration><resources>{primitive}</resources></configuration>"
            ))
        };
        let (rehearsal, _) =
            with(r#"<primitive id="x" class="ocf" provider="../.." type="../../y"/>"#).unwrap();
        assert!(rehearsal.files.keys().all(|path| !path.contains("/..")), "{:?}", rehearsal.files);
        assert!(with(r#"<primitive id="../x" class="lsb" type="y"/>"#).is_err());
    }

    #[test]
    fn watchdogs_become_a_delayed_device() {
        let (rehearsal, notes) = translated("property stonith-watchdog-timeout=12s").unwrap();
        assert!(!rehearsal.configuration.contains(WATCHDOG_TIMEOUT));
        assert!(rehearsal.configuration.contains(r#"name="pcmk_delay_base" value="12s""#));
        assert!(notes[0].contains("watchdogs"), "{notes:?}");
    }

    #[test]
    fn properties_of_old_releases_are_left_out() {
        let (rehearsal, _) =
            translated("property expected-quorum-votes=2 no-quorum-policy=ignore").unwrap();
        assert!(!rehearsal.configuration.contains("expected-quorum-votes"));
        assert!(rehearsal.configuration.contains("no-quorum-policy"));
    }

    #[test]
    fn connectivity_is_healthy() {
        let text = "primitive p ocf:pacemaker:ping params host_list='x y' multiplier=100";
        let (rehearsal, _) = translated(text).unwrap();
        assert_eq!(rehearsal.configuration.matches(r#"name="pingd" value="200""#).count(), 2);
    }

    #[test]
    fn a_router_bids_its_priority_on_each_node() {
        let text = "primitive c ocf:crm:check params connect=127.0.0.1:80\n\
            primitive v ocf:crm:vrrp params 1: priority=100 track='c=5 d=-9' params 2: rule #uname eq b priority=90";
        let has = |text: &str, score: &str| {
            let pair = format!(r#"name="v-score" value="{score}""#);
            translated(text).unwrap().0.configuration.matches(&pair).count() == 1
        };
        assert!(has(text, "105000") && has(text, "95000"));
        assert!(has(&text.replace("priority=100", "priority=100 preempt=false"), "105"));
    }

    #[test]
    fn what_cannot_run_is_refused() {
        let error = |text| translated(text).unwrap_err().to_string();
        assert!(error("primitive r ocf:pacemaker:remote").starts_with("r is a remote node"));
        assert!(error("node c").contains("has the node c"));
    }
}
