//! rgmanager's services as groups.

use std::collections::BTreeMap;

use roxmltree::Node;

use super::agents::{self, Translation};
use super::placement::{self, Domain};
use super::tree::Resource;
use super::{is_true, number};
use crate::account::{Concern, Fate};
use crate::cluster::Cluster;
use crate::config::{Config, Pairs, Primitive};
use crate::xml::{Ledger, elements, path, tag};
use crate::{Machine, Refusal};

/// rgmanager waits for ever unless told otherwise, which an operation cannot.
const TIMEOUT: &str = "600s";

/// What a failure leads to.
#[derive(Clone, Default)]
struct Recovery {
    meta: Pairs,
    stays_stopped: bool,
}

/// A group that is being collected.
#[derive(Default)]
struct Members {
    ids: Vec<String>,
    /// Clones that it needs, and whether their promoted instance.
    clones: Vec<(String, bool)>,
    /// The groups of independent subtrees, each with the resource after which it starts.
    subtrees: Vec<(String, Option<String>)>,
}

struct Translator<'a, 'l> {
    ledger: &'a mut Ledger<'l>,
    config: &'a mut Config,
    /// How many services use each cluster file system, and its clone once there is one.
    shared: BTreeMap<String, (usize, Option<String>)>,
    machine: &'a dyn Machine,
    /// The clone of DLM, once a cluster file system needs it.
    lock_manager: Option<String>,
    /// The cluster starts DRBD itself.
    has_drbd: bool,
}

pub fn translate(
    manager: Node<'_, '_>,
    ledger: &mut Ledger<'_>,
    config: &mut Config,
    cluster: &mut Cluster,
    machine: &dyn Machine,
    advice: &mut Vec<String>,
) -> Result<(), Refusal> {
    ledger.translated(manager, "resources");
    if is_true(manager.attribute("central_processing")) {
        ledger.matters(
            manager,
            Concern::Behaviour,
            "central_processing is gone; the default rules are translated",
        );
    }
    path(manager, &["events"])
        .into_iter()
        .for_each(|it| ledger.rest(it, Fate::Changed, "S-Lang event scripts are not run"));
    let domains = placement::domains(manager, ledger, cluster);
    let library: Vec<_> = path(manager, &["resources"]).into_iter().flat_map(elements).collect();
    let roots = elements(manager).filter(|it| matches!(tag(*it), "service" | "vm"));
    let mut services: Vec<_> =
        roots.filter_map(|it| Resource::read(it, &library, ledger)).collect();
    let has_drbd = services.iter().any(|service| service.contains("drbd"));
    cluster.has_corosync_api |= services.iter().any(|service| service.contains("clusterfs"));
    let mut it = Translator {
        ledger,
        config,
        shared: BTreeMap::new(),
        machine,
        lock_manager: None,
        has_drbd,
    };
    services.iter().for_each(|service| it.count_shared(service));
    it.clone_pinned_scripts(&mut services, &domains)?;
    let ids: Vec<String> = services.iter().map(|service| it.config.claim(service.name())).collect();
    for (service, id) in services.iter().zip(&ids) {
        let domain = service.get("domain").and_then(|name| {
            let domain = domains.iter().find(|domain| domain.name == name);
            if domain.is_none() {
                it.ledger.mistake(
                    service.used,
                    format!(
                        "the failover domain {name} is not defined, so the service runs anywhere"
                    ),
                );
            }
            domain
        });
        it.service(service, id, domain)?;
    }
    for (at, (service, id)) in services.iter().zip(&ids).enumerate() {
        if is_true(service.get("exclusive")) {
            let others = services.iter().zip(&ids).enumerate();
            for (_, (_, other)) in others.filter(|(own, (other, _))| {
                *own > at || (*own < at && !is_true(other.get("exclusive")))
            }) {
                it.config.constrain(
                    "colocation",
                    &format!("{other}-not-with-{id}"),
                    format!("-inf: {other} {id}"),
                );
            }
            it.ledger.matters(service.used, Concern::Behaviour, "an exclusive service now displaces the others instead of waiting for an empty node");
        }
        let Some(wanted) = service.get("depend") else { continue };
        let name = wanted.split_once(':').map_or(wanted, |(_, name)| name);
        match services
            .iter()
            .zip(&ids)
            .find(|(other, other_id)| other.name() == name && *other_id != id)
        {
            Some((_, first)) => {
                let soft = if service.get("depend_mode") == Some("soft") {
                    ("Optional", " symmetrical=false")
                } else {
                    ("Mandatory", "")
                };
                it.config.constrain(
                    "order",
                    &format!("{id}-after-{first}"),
                    format!("{}: {first} {id}{}", soft.0, soft.1),
                );
            }
            None => it.ledger.mistake(
                service.used,
                format!("it depends on {wanted}, which does not exist; the dependency is left out"),
            ),
        }
    }
    for list in path(manager, &["resources"]) {
        it.ledger.translated(list, "where a service uses them");
        it.ledger.rest(list, Fate::Ignored, "no service uses it");
    }
    if !services.is_empty() {
        config.resource_defaults.set("resource-stickiness", 1);
        config.operation_defaults.set("timeout", TIMEOUT);
        advice.push(
            "rgmanager restarted a whole service at any failure; now the failed resource and those after it restart. A \
             service that has left a preferred node returns when the failure expires, unless its domain has nofailback."
                .into(),
        );
    }
    Ok(())
}

fn seconds(text: &str) -> Option<u32> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let unit = [("m", 60), ("h", 3600), ("d", 86_400), ("w", 604_800)]
        .into_iter()
        .find(|(unit, _)| text[digits..].eq_ignore_ascii_case(unit));
    number(Some(&text[..digits]))?.checked_mul(unit.map_or(1, |(_, factor)| factor))
}

/// The meta attributes for "restart so often within a time, then give up here".
fn limit_restarts(meta: &mut Pairs, restarts: Option<&str>, window: Option<&str>) {
    let Some(restarts) = number(restarts).filter(|restarts| *restarts > 0) else { return };
    meta.set("migration-threshold", restarts.saturating_add(1));
    meta.set(
        "failure-timeout",
        format!("{}s", window.and_then(seconds).filter(|time| *time > 0).unwrap_or(86_400)),
    );
}

fn recovery(service: &Resource<'_, '_>) -> Recovery {
    let policy = service.get("recovery").unwrap_or("restart").to_lowercase();
    let mut recovery = Recovery { stays_stopped: policy == "disable", ..Recovery::default() };
    if !recovery.stays_stopped {
        recovery.meta.set("failure-timeout", "60s");
    }
    match &*policy {
        "disable" => {}
        "relocate" => recovery.meta.set("migration-threshold", 1),
        _ => limit_restarts(
            &mut recovery.meta,
            service.get("max_restarts"),
            service.get("restart_expire_time"),
        ),
    }
    recovery
}

fn starts_drbd(resource: &Resource<'_, '_>) -> bool {
    resource.kind() == "script"
        && resource.get("file").is_some_and(|it| it.ends_with("/init.d/drbd"))
}

impl Translator<'_, '_> {
    /// The clone that runs DLM for a cluster file system, as cman did.
    fn lock_manager(&mut self, file_system: &Resource<'_, '_>) -> String {
        self.ledger.matters(
            file_system.defined,
            Concern::Behaviour,
            "the cluster runs DLM, with corosync_api and no-quorum-policy=freeze; unmount the file system before cman \
             stops, and replace clvmd with lvmlockd (see the guide Cluster file systems)",
        );
        let config = &mut *self.config;
        let add = || {
            let dlm = Primitive::new(&config.claim("dlm"), "ocf:crm:controld").monitored("30s");
            config.properties.set("no-quorum-policy", "freeze");
            config.add_clone(dlm, &[("interleave", "true")])
        };
        self.lock_manager.get_or_insert_with(add).clone()
    }

    fn count_shared(&mut self, resource: &Resource<'_, '_>) {
        if resource.kind() == "clusterfs" {
            self.shared.entry(resource.name().to_owned()).or_default().0 += 1;
        }
        resource.children.iter().for_each(|child| self.count_shared(child));
    }

    fn note(&mut self, resource: &Resource<'_, '_>, id: &str) {
        self.ledger.translated(resource.used, id);
        self.ledger.translated(resource.defined, id);
    }

    /// Services that each run the same script on one node are a clone; a probe would otherwise find each everywhere.
    fn clone_pinned_scripts(
        &mut self,
        services: &mut Vec<Resource<'_, '_>>,
        domains: &[Domain],
    ) -> Result<(), Refusal> {
        let has_drbd = self.has_drbd;
        let pinned = |service: &Resource<'_, '_>| {
            let domain =
                domains.iter().find(|domain| Some(&*domain.name) == service.get("domain"))?;
            match (&service.children[..], &domain.members[..]) {
                ([script], [(node, _)])
                    if domain.is_restricted
                        && script.kind() == "script"
                        && script.children.is_empty()
                        && !(has_drbd && starts_drbd(script)) =>
                {
                    Some((script.get("file")?.to_owned(), node.clone()))
                }
                _ => None,
            }
        };
        let mut nodes: BTreeMap<String, Vec<String>> = BTreeMap::new();
        services
            .iter()
            .filter_map(pinned)
            .for_each(|(file, node)| nodes.entry(file).or_default().push(node));
        for (file, nodes) in nodes.into_iter().filter(|(_, nodes)| nodes.len() > 1) {
            let alike: Vec<_> = services
                .extract_if(.., |it| pinned(it).is_some_and(|(own, _)| own == file))
                .collect();
            let recovery = recovery(&alike[0]);
            let mut primitive = self.primitive(&alike[0].children[0], &[], &recovery)?;
            primitive.meta = recovery.meta;
            let clone = self.config.add_clone(primitive, &[]);
            let rule =
                format!("{clone} \\\n\trule -inf: {}", crate::config::other_hosts_rule(&nodes));
            self.config.constrain("location", &format!("{clone}-nodes"), rule);
            for service in &alike {
                self.note(service, &clone);
                self.note(&service.children[0], &clone);
            }
        }
        Ok(())
    }

    fn service(
        &mut self,
        service: &Resource<'_, '_>,
        id: &str,
        domain: Option<&Domain>,
    ) -> Result<(), Refusal> {
        let (recovery, mut members) = (recovery(service), Members::default());
        self.note(service, id);
        if service.kind() == "vm" {
            self.walk(service, &mut Vec::new(), &recovery, &mut members)?;
        } else {
            let mut ancestors = vec![service];
            service
                .children
                .iter()
                .try_for_each(|child| self.walk(child, &mut ancestors, &recovery, &mut members))?;
        }
        let has = |kind| service.children.iter().any(|child| child.kind() == kind);
        if has("ip") && has("smb") {
            self.ledger.changed(service.used, "smb now stops before the addresses, not after them");
        }
        if service.get("recovery") == Some("restart-disable") {
            self.ledger.matters(
                service.used,
                Concern::Behaviour,
                "after its restarts the service moves instead of being disabled",
            );
        }
        if is_true(service.get("nfslock")) {
            self.ledger.matters(
                service.used,
                Concern::Behaviour,
                "NFS locks are not reclaimed; add ocf:heartbeat:nfsnotify",
            );
        }
        let mut meta = recovery.meta;
        if service.get("autostart").is_some_and(|value| !is_true(Some(value))) {
            meta.set("target-role", "Stopped");
            self.ledger.matters(service.used, Concern::Behaviour, format!("it stays stopped; if it runs now, 'crm resource start {id}' before maintenance ends"));
        }
        meta.set_some(
            "resource-stickiness",
            domain.and_then(|domain| domain.stickiness(members.ids.len())),
        );
        self.finish_group(id, members, meta);
        domain.inspect(|domain| domain.constrain(id, self.config));
        Ok(())
    }

    fn finish_group(&mut self, id: &str, mut members: Members, meta: Pairs) {
        if members.ids.is_empty() {
            let marker =
                Primitive::new(&self.config.claim(&format!("{id}-marker")), "ocf:crm:Dummy");
            members.ids.push(self.config.add(marker));
        }
        self.config.contain("group", id, members.ids, meta);
        for (clone, is_promoted) in members.clones {
            self.config.depend(id, &clone, is_promoted);
        }
        for (subtree, after) in members.subtrees {
            self.config.constrain(
                "colocation",
                &format!("{subtree}-with-{id}"),
                format!("inf: {subtree} {id}"),
            );
            if let Some(first) = after {
                self.config.constrain(
                    "order",
                    &format!("{subtree}-after-{first}"),
                    format!("Mandatory: {first} {subtree}"),
                );
            }
        }
    }

    fn walk<'r, 'a, 'i>(
        &mut self,
        resource: &'r Resource<'a, 'i>,
        ancestors: &mut Vec<&'r Resource<'a, 'i>>,
        recovery: &Recovery,
        members: &mut Members,
    ) -> Result<(), Refusal> {
        let is_critical = match resource.get("__independent_subtree") {
            Some("2" | "non-critical") => false,
            value if is_true(value) => true,
            _ => return self.add(resource, ancestors, recovery, members),
        };
        let (mut own, mut subtree) = (Recovery::default(), Members::default());
        limit_restarts(
            &mut own.meta,
            resource.get("__max_restarts"),
            resource.get("__restart_expire_time"),
        );
        if !is_critical {
            own.stays_stopped = own.meta.take("failure-timeout").is_none();
            own.meta.set("critical", false);
        } else if own.meta.0.is_empty() {
            own.meta.set("failure-timeout", "60s");
        }
        let id = self.config.claim(&format!("{}-subtree", resource.name()));
        self.add(resource, ancestors, &own, &mut subtree)?;
        self.finish_group(&id, subtree, own.meta);
        self.ledger.changed(
            resource.used,
            format!("the group {id}; the resources after it no longer wait for its start"),
        );
        members.subtrees.push((id, members.ids.last().cloned()));
        Ok(())
    }

    fn add<'r, 'a, 'i>(
        &mut self,
        resource: &'r Resource<'a, 'i>,
        ancestors: &mut Vec<&'r Resource<'a, 'i>>,
        recovery: &Recovery,
        members: &mut Members,
    ) -> Result<(), Refusal> {
        match (resource.kind(), self.shared.get(resource.name()).cloned()) {
            ("nfsexport" | "service", _) => {
                self.note(resource, "passes its settings to its children")
            }
            ("script", _) if self.has_drbd && starts_drbd(resource) => {
                let text = "left out, because the cluster starts DRBD for each <drbd> resource; other DRBD devices \
                            need a clone of their own";
                self.note(resource, "the clones of DRBD");
                self.ledger.matters(resource.used, Concern::Behaviour, text);
            }
            ("drbd", _) => {
                let clone =
                    self.config.add_drbd(resource.get("resource").unwrap_or(resource.name()));
                self.note(resource, &clone);
                self.ledger.matters(
                    resource.used,
                    Concern::Behaviour,
                    "the cluster starts DRBD, so it must no longer start at boot",
                );
                members.clones.push((clone, true));
            }
            ("clusterfs", Some((users @ 2.., clone))) => {
                let clone = match clone {
                    Some(clone) => clone,
                    None => {
                        let primitive =
                            self.primitive(resource, ancestors, &Recovery::default())?;
                        let clone = self.config.add_clone(primitive, &[("interleave", "true")]);
                        let dlm = self.lock_manager(resource);
                        self.config.depend(&clone, &dlm, false);
                        clone
                    }
                };
                self.note(resource, &clone);
                self.shared.insert(resource.name().to_owned(), (users, Some(clone.clone())));
                members.clones.push((clone, false));
            }
            (kind, _) => {
                let primitive = self.primitive(resource, ancestors, recovery)?;
                members.ids.push(self.config.add(primitive));
                let dlm = (kind == "clusterfs").then(|| (self.lock_manager(resource), false));
                let dlm = dlm.filter(|dlm| !members.clones.contains(dlm));
                members.clones.extend(dlm);
            }
        }
        ancestors.push(resource);
        resource
            .children
            .iter()
            .try_for_each(|child| self.walk(child, ancestors, recovery, members))?;
        ancestors.pop();
        Ok(())
    }

    fn primitive(
        &mut self,
        resource: &Resource<'_, '_>,
        ancestors: &[&Resource<'_, '_>],
        recovery: &Recovery,
    ) -> Result<Primitive, Refusal> {
        let translation = agents::translate(resource, ancestors, self.machine)
            .map_err(|reason| self.ledger.at(resource.defined).refuse(reason))?;
        let Translation { mut primitive, interval, deep_check, differences } = translation;
        primitive.id = self.config.claim(&if resource.kind() == "vm" {
            format!("vm-{}", primitive.id)
        } else {
            primitive.id
        });
        self.note(resource, &primitive.id);
        for (concern, text) in differences {
            match concern {
                Some(concern) => self.ledger.matters(resource.defined, concern, text),
                None => self.ledger.changed(resource.defined, text),
            }
        }
        let is_twin = |other: &Primitive| {
            (&other.agent, &other.params) == (&primitive.agent, &primitive.params)
        };
        if let Some(twin) = self.config.primitives().find(|other| is_twin(other)) {
            let text = format!(
                "{} and {} are the same thing, so a probe can mistake one for the other",
                twin.id, primitive.id
            );
            self.ledger.changed(resource.used, text);
        }
        primitive = primitive.monitored(&format!("{interval}s"));
        let mut intervals = Vec::new();
        for action in resource.actions() {
            let name = action
                .attribute("name")
                .map(|name| if name == "status" { "monitor" } else { name });
            let Some(name @ ("start" | "stop" | "monitor")) = name else {
                self.ledger.record(action, Fate::NoEffect, "the cluster does not call this action");
                continue;
            };
            self.ledger.translated(action, &primitive.id);
            intervals.extend(
                action.attribute("interval").and_then(seconds).filter(|_| name == "monitor"),
            );
            let timeout = action
                .attribute("timeout")
                .and_then(seconds)
                .filter(|_| is_true(resource.get("__enforce_timeouts")));
            timeout
                .inspect(|timeout| primitive.operation(name).set("timeout", format!("{timeout}s")));
        }
        match intervals.iter().filter(|interval| **interval > 0).min() {
            Some(interval) => {
                primitive.operation("monitor").set("interval", format!("{interval}s"))
            }
            None => {
                primitive.operation("monitor").set_some("enabled", intervals.first().map(|_| false))
            }
        }
        primitive
            .operation("monitor")
            .set_some("on-fail", recovery.stays_stopped.then_some("stop"));
        // An <action> replaces the checks of every depth.
        if let Some((seconds, level)) = deep_check.filter(|_| intervals.is_empty()) {
            let mut deep = primitive.operation("monitor").clone();
            deep.set("interval", format!("{seconds}s"));
            deep.set("OCF_CHECK_LEVEL", level);
            primitive.operations.push(("monitor".into(), deep));
        }
        primitive
            .operation("stop")
            .set("on-fail", if is_true(resource.get("self_fence")) { "fence" } else { "block" });
        if resource.get("__max_failures").is_some() {
            self.ledger.matters(
                resource.used,
                Concern::Behaviour,
                "__max_failures has no counterpart: the first failed check counts",
            );
        }
        Ok(primitive)
    }
}
