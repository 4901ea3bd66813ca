//! The CIB of heartbeat 2 (`crm-1.0.dtd`): properties, nodes and resources.

use std::collections::BTreeMap;

use roxmltree::Node;

use super::constraints;
use super::ha_cf::truth;
use super::haresources::{is_storage, replace_script};
use crate::account::{Concern, Fate};
use crate::cluster::is_host_name;
use crate::config::{Config, Pairs, Primitive, Statement, identifier, quote};
use crate::xml::{self, Ledger, elements, path, tag};
use crate::{Import, Input, Refusal};

/// Meta attributes, which heartbeat also took from XML attributes and from the parameters.
const META: &str = "target-role is-managed priority resource-stickiness resource-failure-stickiness multiple-active \
    restart-type allow-migrate clone-max clone-node-max master-max master-node-max globally-unique notify ordered \
    interleave collocated description start-prereq";
/// Properties that mean today what they meant then.
const PROPERTIES: &str = "symmetric-cluster no-quorum-policy stonith-enabled stonith-action stop-orphan-resources \
    stop-orphan-actions startup-fencing start-failure-is-fatal cluster-delay batch-limit dc-deadtime \
    cluster-recheck-interval shutdown-escalation pe-error-series-max pe-warn-series-max pe-input-series-max";
const INFINITY: i64 = 1_000_000;

fn is_in(list: &str, name: &str) -> bool {
    list.split_whitespace().any(|known| known == name)
}

pub fn score(text: &str) -> Option<i64> {
    match text.to_uppercase().trim_start_matches('+') {
        "INFINITY" => Some(INFINITY),
        "-INFINITY" => Some(-INFINITY),
        number => number.parse().ok().map(|number: i64| number.clamp(-INFINITY, INFINITY)),
    }
}

/// Today's name of a role.
pub fn role(text: &str) -> Option<&'static str> {
    let roles = [
        ("master", "Promoted"),
        ("slave", "Unpromoted"),
        ("started", "Started"),
        ("stopped", "Stopped"),
    ];
    roles.iter().find(|(old, _)| old.eq_ignore_ascii_case(text)).map(|(_, new)| *new)
}

/// The `nvpair`s of a set with their names and values, with or without the wrapper `<attributes>`.
fn pairs<'a, 'i>(set: Node<'a, 'i>) -> Vec<(Node<'a, 'i>, &'a str, &'a str)> {
    let all = [path(set, &["attributes", "nvpair"]), path(set, &["nvpair"])].concat();
    all.into_iter()
        .filter_map(|pair| {
            Some((pair, pair.attribute("name")?, pair.attribute("value").unwrap_or_default()))
        })
        .collect()
}

/// An attribute whose name may be written with `-` or `_`.
pub fn attribute<'a>(node: Node<'a, '_>, name: &str) -> Option<&'a str> {
    node.attribute(name)
        .or_else(|| node.attribute(&*name.replace('-', "_")))
        .filter(|value| !value.is_empty())
}

pub struct Translator<'a> {
    pub ledger: Ledger<'a>,
    pub config: &'a mut Config,
    /// The new ID for each old one.
    pub ids: BTreeMap<String, String>,
    /// The members of groups that are dissolved into constraints.
    pub dissolved: BTreeMap<String, Vec<String>>,
    /// The best finite location score of each resource.
    pub leads: BTreeMap<String, i64>,
}

pub fn translate(input: &Input, import: &mut Import) -> Result<(), Refusal> {
    let document = xml::parse(input)?;
    let root = document.root_element();
    let ledger = Ledger::new(input, &mut import.account);
    if root
        .attribute("validate-with")
        .is_some_and(|schema| schema.starts_with("pacemaker-") && schema != "pacemaker-0.6")
    {
        return Err(ledger.at(root).refuse(
            "this is a CIB of Pacemaker; 'crm cluster import' or 'crm configure load' reads it",
        ));
    }
    let Some(&configuration) = path(root, &["configuration"]).first() else {
        return Err(ledger.at(root).refuse("the CIB has no <configuration>"));
    };
    let (ids, dissolved, leads) = Default::default();
    let mut it = Translator { ledger, config: &mut import.config, ids, dissolved, leads };
    let failure_stickiness = it.properties(configuration);
    for node in path(configuration, &["nodes", "node"]) {
        match node.attribute("uname").filter(|name| is_host_name(name)) {
            Some(_) if node.attribute("type") == Some("ping") => {
                it.ledger.rest(node, Fate::NoEffect, "ping nodes are no members")
            }
            Some(name) => {
                let name = import.cluster.node(name).name.clone();
                it.node(node, &name);
            }
            None => return Err(it.ledger.at(node).refuse("the node has no valid uname")),
        }
    }
    for resource in path(configuration, &["resources"]).into_iter().flat_map(elements) {
        it.resource(resource)?;
    }
    for constraint in path(configuration, &["constraints"]).into_iter().flat_map(elements) {
        constraints::translate(&mut it, constraint);
    }
    it.migration_thresholds(failure_stickiness);
    it.ledger.record(root, Fate::NoEffect, "the cluster keeps its own versions");
    for status in path(root, &["status"]) {
        it.ledger.rest(status, Fate::NoEffect, "the cluster finds out what runs");
    }
    for node in
        configuration.descendants().filter(|node| node.is_element() && !node.has_tag_name("nvpair"))
    {
        let wrappers = "configuration crm_config cluster_property_set nodes resources constraints operations \
                        instance_attributes meta_attributes attributes";
        if is_in(wrappers, tag(node)) {
            it.ledger.translated(node, "with its content");
        }
    }
    it.ledger.rest(root, Fate::Ignored, "heartbeat does not read it");
    import.cluster.starts_alone = true;
    if import.cluster.nodes.len() == 2
        && import.config.properties.get("stonith-enabled").and_then(truth) != Some(true)
    {
        // heartbeat gives quorum to either of two nodes.
        import.config.properties.set("no-quorum-policy", "ignore");
        import.risks_data = import
            .config
            .primitives()
            .any(|it| it.agent.rsplit(':').next().is_some_and(is_storage));
        import.advice.push(
            "heartbeat gave quorum to either of two nodes, so in a partition both ran everything; no-quorum-policy=ignore \
             keeps that. To make it safe, add a fence device and run 'crm configure property stonith-enabled=true \
             no-quorum-policy=stop'."
                .into(),
        );
    }
    Ok(())
}

impl Translator<'_> {
    /// Returns the default failure stickiness.
    fn properties(&mut self, configuration: Node<'_, '_>) -> i64 {
        let mut failure_stickiness = 0;
        self.config.properties.set("stonith-enabled", false);
        self.config.resource_defaults.set("resource-stickiness", 0);
        let sets = [
            path(configuration, &["crm_config", "cluster_property_set"]),
            path(configuration, &["crm_config"]),
        ]
        .concat();
        // The first value of a name counts.
        for set in sets.into_iter().rev() {
            if let Some(rule) = path(set, &["rule"]).first() {
                self.ledger.matters(
                    *rule,
                    Concern::Behaviour,
                    "a property set with a rule is left out",
                );
                self.ledger.rest(
                    set,
                    Fate::Changed,
                    "left out because of its rule; add it with 'crm configure property'",
                );
                continue;
            }
            for (pair, name, value) in pairs(set).into_iter().rev() {
                let name = name.replace('_', "-");
                let Config { properties, resource_defaults, operation_defaults, .. } =
                    &mut *self.config;
                let (target, new) = match &*name {
                    "default-resource-stickiness" => (resource_defaults, "resource-stickiness"),
                    "is-managed-default" => (resource_defaults, "is-managed"),
                    "default-action-timeout" => (operation_defaults, "timeout"),
                    "transition-idle-timeout" => (properties, "cluster-delay"),
                    "default-resource-failure-stickiness" => {
                        failure_stickiness = score(value).unwrap_or(0);
                        self.ledger.translated(pair, "migration-threshold of each resource");
                        continue;
                    }
                    known if is_in(PROPERTIES, known) => (properties, known),
                    _ => {
                        self.ledger.record(
                            pair,
                            Fate::NoEffect,
                            "the property is gone, or the cluster writes it",
                        );
                        continue;
                    }
                };
                target.set(
                    new,
                    if new == "stonith-action" {
                        value.replace("poweroff", "off")
                    } else {
                        value.to_owned()
                    },
                );
                self.ledger.translated(pair, new);
            }
        }
        failure_stickiness
    }

    fn node(&mut self, node: Node<'_, '_>, name: &str) {
        let mut attributes = String::new();
        for (pair, key, value) in path(node, &["instance_attributes"]).into_iter().flat_map(pairs) {
            if key.starts_with("master-")
                || key.starts_with("fail-count-")
                || (key == "standby" && truth(value) == Some(false))
            {
                self.ledger.record(pair, Fate::NoEffect, "it only recorded a state");
            } else {
                attributes += &format!(" {}={}", identifier(key), quote(value));
                self.ledger.translated(pair, format!("an attribute of {name}"));
            }
        }
        self.ledger.translated(node, "nodelist");
        if !attributes.is_empty() {
            let text = format!("node {name} attributes{attributes}");
            self.config.statements.push(Statement::Other { id: format!("node {name}"), text });
        }
    }

    /// The meta attributes, parameters and conditional parameters of a resource.
    fn attributes(&mut self, node: Node<'_, '_>, id: &str) -> Primitive {
        let mut found = Primitive::new(id, "");
        let mut meta: Vec<_> =
            node.attributes().map(|it| (node, it.name().replace('_', "-"), it.value())).collect();
        meta.retain(|(_, name, _)| is_in(META, name));
        for set in elements(node)
            .filter(|set| matches!(tag(*set), "instance_attributes" | "meta_attributes"))
        {
            let mut params = Pairs::default();
            for (pair, name, value) in pairs(set) {
                self.ledger.translated(pair, id);
                let dashed = name.replace('_', "-");
                if tag(set) == "meta_attributes" || is_in(META, &dashed) {
                    meta.push((pair, identifier(&dashed), value));
                } else {
                    params.set(
                        &if name.parse::<u8>().is_ok() {
                            name.to_owned()
                        } else {
                            identifier(name)
                        },
                        value,
                    );
                }
            }
            match path(set, &["rule"]).first().map(|rule| (rule, constraints::expression(*rule))) {
                Some((rule, Some(text))) => {
                    self.ledger.rest(*rule, Fate::Translated, id);
                    found.conditional.push((text, params));
                }
                Some((rule, None)) => self.ledger.rest(
                    *rule,
                    Fate::Changed,
                    "this rule cannot be translated, so its parameters are left out",
                ),
                None => params
                    .0
                    .iter()
                    .filter(|(name, _)| found.params.get(name).is_none())
                    .cloned()
                    .collect::<Vec<_>>()
                    .into_iter()
                    .for_each(|(name, value)| found.params.set(&name, value)),
            }
        }
        for (at, name, value) in meta {
            match &*name {
                "target-role" => found.meta.set_some(&name, role(value)),
                "master-max" | "master-node-max" => {
                    found.meta.set(&name.replace("master", "promoted"), value)
                }
                "start-prereq" => found.meta.set("requires", value),
                "restart-type" => self.ledger.changed(
                    at,
                    "restart_type is gone; a mandatory order restarts what depends on a resource",
                ),
                _ => found.meta.set(&name, value),
            }
        }
        found
    }

    /// Translates a resource, and returns the IDs that stand for it.
    fn resource(&mut self, node: Node<'_, '_>) -> Result<Vec<String>, Refusal> {
        let kind = tag(node);
        if !matches!(kind, "primitive" | "group" | "clone" | "master_slave") {
            return Ok(Vec::new());
        }
        let old = node
            .attribute("id")
            .ok_or_else(|| self.ledger.at(node).refuse("the resource has no id"))?;
        let id = self.config.claim(old);
        self.ids.entry(old.to_owned()).or_insert(id.clone());
        self.ledger.translated(node, &id);
        let mut own = self.attributes(node, &id);
        if kind == "primitive" {
            self.primitive(node, own)?;
            return Ok(vec![id]);
        }
        let first = self.config.statements.len();
        let mut members = Vec::new();
        for child in elements(node) {
            if tag(child) != "primitive"
                && (kind == "group" || tag(child) != "group")
                && child.has_children()
                && is_in("group clone master_slave", tag(child))
            {
                return Err(self
                    .ledger
                    .at(child)
                    .refuse(format!("a <{}> cannot be in a <{kind}>", tag(child))));
            }
            members.extend(self.resource(child)?);
        }
        let mut is_plain = true;
        for statement in &mut self.config.statements[first..] {
            let Statement::Primitive(member) = statement else { continue };
            // Parameters of a container are inherited.
            own.params
                .0
                .iter()
                .filter(|(name, _)| member.params.get(name).is_none())
                .cloned()
                .collect::<Vec<_>>()
                .into_iter()
                .for_each(|(name, value)| member.params.set(&name, value));
            let anonymous = [":drbd", ":Filesystem", ":ping", ":o2cb"];
            is_plain &= !member.agent.starts_with("stonith:")
                && !anonymous.iter().any(|end| member.agent.ends_with(end));
        }
        if members.is_empty() || (kind != "group" && members.len() > 1) {
            self.ids.remove(old);
            self.ledger
                .ignored(node, format!("a {kind} with {} members cannot run", members.len()));
            return Ok(Vec::new());
        }
        if kind == "group" {
            return Ok(self.group(node, own, members));
        }
        if own.meta.get("globally-unique").is_none() {
            own.meta.set("globally-unique", is_plain);
            if !is_plain {
                self.ledger.changed(node, "globally_unique was true by default, which is wrong for this agent; it is false now");
            }
        }
        own.meta.set_some("promotable", (kind == "master_slave").then_some(true));
        self.config.contain("clone", &id, members, own.meta);
        Ok(vec![id])
    }

    fn group(
        &mut self,
        node: Node<'_, '_>,
        mut own: Primitive,
        members: Vec<String>,
    ) -> Vec<String> {
        let [is_ordered, is_colocated] = ["ordered", "collocated"]
            .map(|name| own.meta.take(name).as_deref().and_then(truth) != Some(false));
        let is_cloned = node.parent_element().is_some_and(|parent| tag(parent) != "resources");
        if (is_ordered && is_colocated) || is_cloned {
            if !(is_ordered && is_colocated) {
                self.ledger.changed(node, "in a clone, the group is ordered and colocated");
            }
            self.config.contain("group", &own.id, members, own.meta);
            return vec![own.id];
        }
        for statement in &mut self.config.statements {
            if let Statement::Primitive(member) = statement
                && members.contains(&member.id)
            {
                member.meta.0.extend(
                    own.meta
                        .0
                        .iter()
                        .filter(|(name, _)| member.meta.get(name).is_none())
                        .cloned()
                        .collect::<Vec<_>>(),
                );
            }
        }
        if members.len() > 1 && is_ordered {
            self.config.constrain(
                "order",
                &format!("{}-order", own.id),
                format!("Mandatory: {}", members.join(" ")),
            );
        }
        for pair in members.windows(2).filter(|_| is_colocated) {
            self.config.constrain(
                "colocation",
                &format!("{}-with-{}", pair[1], pair[0]),
                format!("inf: {} {}", pair[1], pair[0]),
            );
        }
        self.ledger.translated(node, "constraints among its members");
        self.dissolved.insert(own.id, members.clone());
        members
    }

    fn primitive(&mut self, node: Node<'_, '_>, mut it: Primitive) -> Result<(), Refusal> {
        let at = self.ledger.at(node);
        let word = |name| {
            node.attribute(name).filter(|text| {
                text.chars().all(|c| c.is_ascii_alphanumeric() || "/_.-@".contains(c))
            })
        };
        let (Some(class), Some(kind)) =
            (word("class"), word("type").filter(|kind| !kind.is_empty()))
        else {
            return Err(at.refuse("the primitive has no valid class and type"));
        };
        it.agent = match (class, word("provider").unwrap_or("heartbeat"), kind) {
            ("ocf", "heartbeat", "IPaddr" | "IPaddr2") => {
                for (old, new) in [
                    ("netmask", "cidr_netmask"),
                    ("ARP_INTERVAL_MS", "arp_interval"),
                    ("ARP_REPEAT", "arp_count"),
                ] {
                    let value = it.params.take(old);
                    it.params.set_some(new, value);
                }
                for name in
                    ["local_start_script", "local_stop_script", "ARP_BACKGROUND", "ARP_NETMASK"]
                {
                    if it.params.take(name).is_some_and(|value| !value.is_empty()) {
                        let text = format!("ocf:crm:IPaddr2 has no {name}, so it is left out");
                        self.ledger.matters(node, Concern::Behaviour, text);
                    }
                }
                "ocf:crm:IPaddr2".into()
            }
            ("ocf", "heartbeat", "drbd") => {
                self.ledger.changed(node, "ocf:crm:drbd replaces heartbeat's old drbd agent, and takes only drbd_resource and drbdconf");
                it.params.0.retain(|(name, _)| is_in("drbd_resource drbdconf", name));
                "ocf:crm:drbd".into()
            }
            ("ocf", "heartbeat", "pingd") => {
                it.params.0.retain(|(name, _)| is_in("host_list name multiplier dampen", name));
                self.ledger.changed(node, "ocf:crm:ping replaces pingd, and pings at each monitor");
                "ocf:crm:ping".into()
            }
            ("ocf", "heartbeat", "Stateful") => "ocf:crm:Stateful".into(),
            ("ocf", provider, _) => format!("ocf:{provider}:{kind}"),
            ("lsb", ..) if kind.contains('/') => {
                it.params.set("file", kind);
                "ocf:crm:script".into()
            }
            ("lsb" | "stonith" | "heartbeat", ..) => format!("{class}:{kind}"),
            _ => return Err(at.refuse(format!("heartbeat has no resource class \"{class}\""))),
        };
        if class == "heartbeat" {
            let given = it.params.clone();
            let arguments: Vec<_> = (1..)
                .map_while(|position: u8| {
                    given.get(&position.to_string()).filter(|_| position < 99)
                })
                .collect();
            replace_script(&mut it, kind, &arguments).map_err(|reason| at.refuse(reason))?;
        }
        // Only clones have these.
        it.meta.0.retain(|(name, _)| {
            !is_in("notify interleave ordered collocated globally-unique", name)
        });
        for op in path(node, &["operations", "op"]) {
            self.operation(op, &mut it);
        }
        if it.agent == "ocf:crm:ping" && !it.operations.iter().any(|(name, _)| name == "monitor") {
            it = it.monitored("5s");
        }
        self.config.add(it);
        Ok(())
    }

    fn operation(&mut self, op: Node<'_, '_>, primitive: &mut Primitive) {
        let name = attribute(op, "name")
            .map(|name| if name == "status" { "monitor".into() } else { identifier(name) });
        let mut own = Pairs::of(&[("interval", attribute(op, "interval").unwrap_or("0"))]);
        let is_same = |(known, other): &(String, Pairs)| {
            Some(known) == name.as_ref() && other.get("interval") == own.get("interval")
        };
        let Some(name) = name.clone().filter(|_| !primitive.operations.iter().any(is_same)) else {
            return self.ledger.ignored(
                op,
                "the operation has no name, or the name and interval of an earlier one",
            );
        };
        if matches!(&*name, "start" | "stop" | "promote" | "demote") {
            own.set("interval", 0);
        }
        own.set_some("timeout", attribute(op, "timeout"));
        own.set_some(
            "start-delay",
            attribute(op, "start-delay").filter(|delay| !matches!(*delay, "0" | "0s")),
        );
        own.set_some("on-fail", attribute(op, "on-fail"));
        own.set_some(
            "role",
            attribute(op, "role").and_then(role).filter(|role| *role != "Started"),
        );
        own.set_some(
            "enabled",
            attribute(op, "disabled").and_then(truth).filter(|off| *off).map(|_| false),
        );
        for (pair, key, value) in path(op, &["instance_attributes"]).into_iter().flat_map(pairs) {
            own.set(&identifier(key), value);
            self.ledger.translated(pair, &primitive.id);
        }
        if name == "start" && !primitive.agent.starts_with("stonith:") {
            primitive.meta.set_some("requires", attribute(op, "prereq"));
        }
        self.ledger.translated(op, &primitive.id);
        primitive.operations.push((name, own));
    }

    /// Each failure used to cost a node the failure stickiness, until another node was better.
    fn migration_thresholds(&mut self, default: i64) {
        let number = |meta: &Pairs, name| meta.get(name).and_then(score);
        let default_stickiness =
            number(&self.config.resource_defaults, "resource-stickiness").unwrap_or(0);
        let mut inherited = BTreeMap::new();
        for statement in self.config.statements.iter_mut().rev() {
            let id = statement.id();
            let (cost, stickiness, lead, size) =
                inherited.get(&id).copied().unwrap_or((default, default_stickiness, 0, 1));
            let (meta, members) = match statement {
                Statement::Container { meta, members, .. } => (meta, &members[..]),
                Statement::Primitive(primitive) => (&mut primitive.meta, &[][..]),
                _ => continue,
            };
            let cost =
                meta.take("resource-failure-stickiness").as_deref().and_then(score).unwrap_or(cost);
            let stickiness = number(meta, "resource-stickiness").unwrap_or(stickiness);
            let lead = lead + self.leads.get(&id).unwrap_or(&0);
            let count = i64::try_from(members.len()).unwrap_or(1);
            inherited.extend(
                members
                    .iter()
                    .map(|member| (member.clone(), (cost, stickiness, lead, size * count))),
            );
            if members.is_empty() && cost == -INFINITY {
                meta.set("migration-threshold", 1);
            } else if members.is_empty() && cost < 0 && stickiness < INFINITY {
                meta.set("migration-threshold", (lead + stickiness * size).max(0) / -cost + 1);
            }
        }
    }
}
