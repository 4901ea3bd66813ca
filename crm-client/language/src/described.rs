//! Options that the cluster itself reads, described as agents describe their parameters: for the `metadata` of
//! Pacemaker's daemons, and for `--list-options`.

use crm_core::cib::Element;
use crm_core::model::properties::newer_name;
use crm_core::scheduler::model::Release;

use crate::properties::{Kind, Property, find};

/// Cluster options that few have a reason to set.
const ADVANCED: [&str; 8] = [
    "election-timeout",
    "fence-remote-without-quorum",
    "fencing-enabled",
    "join-finalization-timeout",
    "join-integration-timeout",
    "shutdown-escalation",
    "startup-fencing",
    "transition-delay",
];
/// Those that Pacemaker 3 calls deprecated, beside the ones that have a newer name.
const DEPRECATED: [&str; 5] = [
    "cancel-removed-actions",
    "cluster-ipc-limit",
    "concurrent-fencing",
    "enable-startup-probes",
    "stop-removed-resources",
];
/// Names that we still read and Pacemaker 3 does not list.
const UNLISTED: [&str; 17] = [
    crm_core::checks::URL,
    crm_core::checks::COMMAND,
    crm_core::checks::TIMEOUT,
    crate::meta::READINESS_CHECKS,
    crm_core::acl::READINESS_COMMAND,
    "crmd-finalization-timeout",
    "crmd-integration-timeout",
    "crmd-transition-delay",
    "description",
    "expected-quorum-votes",
    "interval-origin",
    "last-lrm-refresh",
    "provides",
    "quorum-lease",
    "remote-failure-timeout",
    "remove-after-stop",
    "restart-type",
];

/// One parameter in a description.
pub struct Described {
    name: String,
    kind: Kind,
    default: String,
    about: String,
    /// Few have a reason to set it.
    pub is_advanced: bool,
}

impl Described {
    /// The same as an agent would describe it.
    pub fn as_parameter(&self) -> crate::agents::Parameter {
        crate::agents::Parameter {
            name: self.name.clone(),
            kind: self.content(Release::default()).0.into(),
            default: Some(self.default.clone()).filter(|default| !default.is_empty()),
            short: self.about.clone(),
            ..Default::default()
        }
    }

    fn of(property: &Property) -> Described {
        let default = match property.name {
            "dc-version" => "none",
            "cluster-infrastructure" => "corosync",
            _ => property.default,
        };
        let (name, about) = (property.name.to_string(), property.about.to_string());
        let is_advanced = ADVANCED.contains(&property.name);
        Described { name, kind: property.kind, default: default.into(), about, is_advanced }
    }

    /// Whether Pacemaker 3 lists it as deprecated.
    pub fn is_deprecated(&self) -> bool {
        newer_name(&self.name).is_some() || DEPRECATED.contains(&&*self.name)
    }

    /// The name of its type, and the choices if it has any.
    fn content(&self, release: Release) -> (&'static str, &'static [&'static str]) {
        let is_newer = release == Release::V3;
        match self.kind {
            Kind::Boolean => ("boolean", &[]),
            Kind::Score if is_newer => ("score", &[]),
            Kind::Integer | Kind::Score => ("integer", &[]),
            Kind::Time if is_newer => ("duration", &[]),
            Kind::Time => ("time", &[]),
            Kind::OneOf(choices) if is_newer || !self.name.ends_with("-reaction") => {
                ("select", choices)
            }
            Kind::Text if self.default.ends_with('%') => ("percentage", &[]),
            Kind::Internal if self.name == "have-watchdog" => ("boolean", &[]),
            Kind::OneOf(_) | Kind::Text | Kind::Internal => ("string", &[]),
        }
    }

    fn element(&self, release: Release) -> Element {
        let (kind, choices) = self.content(release);
        let mut content = Element::new("content").with("type", kind);
        if kind != "string" || !self.default.is_empty() {
            content.set_attr("default", &self.default);
        }
        choices
            .iter()
            .for_each(|choice| content.push(Element::new("option").with("value", *choice)));
        let mut parameter = Element::new("parameter").with("name", &self.name);
        if release == Release::V3 {
            parameter.set_attr("advanced", u8::from(self.is_advanced).to_string());
            parameter.set_attr("generated", u8::from(self.kind == Kind::Internal).to_string());
            if self.is_deprecated() {
                let newer = newer_name(&self.name)
                    .map(|name| Element::new("replaced-with").with("name", name));
                parameter
                    .push(newer.into_iter().fold(Element::new("deprecated"), Element::with_child));
            }
        }
        parameter
            .with_child(text("longdesc", &self.about))
            .with_child(text("shortdesc", &self.about))
            .with_child(content)
    }

    /// Its item in a list for people.
    pub fn item(&self, indent: &str) -> String {
        let quoted = |choice: &&str| {
            format!("\"{choice}\"{}", if *choice == self.default { " (default)" } else { "" })
        };
        let values = match self.content(Release::V3) {
            (kind, []) if self.default.is_empty() => format!("{kind} (no default)"),
            (kind, []) => format!("{kind} (default: \"{}\")", self.default),
            (_, choices) => choices.iter().map(quoted).collect::<Vec<_>>().join(", "),
        };
        format!("\n{indent}* {}: {}\n{indent}  * Possible values: {values}", self.name, self.about)
    }
}

fn text(name: &str, content: &str) -> Element {
    Element::new(name).with("lang", "en").with_text(content)
}

/// A description in the form that agents have.
pub fn description(name: &str, about: &str, parameters: &[Described], release: Release) -> Element {
    let list = parameters.iter().map(|parameter| parameter.element(release));
    Element::new("resource-agent")
        .with("name", name)
        .with("version", if release == Release::V3 { "3.0.2" } else { "2.1.5" })
        .with_child(Element::new("version").with_text("1.1"))
        .with_child(text("longdesc", about))
        .with_child(text("shortdesc", about))
        .with_child(list.fold(Element::new("parameters"), Element::with_child))
}

/// The cluster options of these names.
fn options(names: &[&str]) -> Vec<Described> {
    names.iter().filter_map(|name| find(name)).map(Described::of).collect()
}

/// Those of these options that Pacemaker 3 lists.
pub fn listed(properties: &[Property]) -> Vec<Described> {
    properties
        .iter()
        .filter(|property| !UNLISTED.contains(&property.name))
        .map(Described::of)
        .collect()
}

/// The parameters of fence devices that the cluster itself reads.
pub fn device_parameters() -> Vec<Described> {
    let usual = |name: &str, kind, default: &str, about: &str| Described {
        name: name.into(),
        kind,
        default: default.into(),
        about: about.into(),
        is_advanced: false,
    };
    let advanced = |name: &str, kind, default: &str, about: &str| Described {
        is_advanced: true,
        ..usual(name, kind, default, about)
    };
    let mut all = vec![
        advanced(
            "pcmk_host_argument",
            Kind::Text,
            "port",
            "The parameter that tells the agent the host",
        ),
        usual("pcmk_host_map", Kind::Text, "", "Names of hosts for the device: node1:1;node2:2,3"),
        usual("pcmk_host_list", Kind::Text, "", "The hosts that this device can fence"),
        usual(
            "pcmk_host_check",
            Kind::Text,
            "dynamic-list",
            "How to know them: dynamic-list, static-list, status or none",
        ),
        usual("pcmk_delay_max", Kind::Time, "0s", "Wait a random time up to this before fencing"),
        usual("pcmk_delay_base", Kind::Text, "0s", "Wait at least this long before fencing"),
        advanced(
            "pcmk_status_query",
            Kind::Boolean,
            "",
            "Whether \"off\" from this device ends the failure timeout; by default only for a BMC or a PDU. false: never ask",
        ),
        usual(
            "pcmk_action_limit",
            Kind::Integer,
            "1",
            "Actions at once on this device; -1: no limit",
        ),
    ];
    for action in ["reboot", "off", "on", "list", "monitor", "status"] {
        let (run, time) = (format!("pcmk_{action}_action"), format!("pcmk_{action}_timeout"));
        let tries = format!("pcmk_{action}_retries");
        all.push(advanced(&run, Kind::Text, action, &format!("What the agent calls '{action}'")));
        all.push(advanced(&time, Kind::Time, "60s", &format!("How long '{action}' may take")));
        all.push(advanced(&tries, Kind::Integer, "2", &format!("How often '{action}' is tried")));
    }
    all
}

/// The type of one of those parameters, as an agent would name it.
pub(crate) fn device_parameter_type(name: &str) -> Option<&'static str> {
    let all = name.starts_with("pcmk_").then(device_parameters)?;
    all.iter().find(|known| known.name == name).map(|known| known.content(Release::default()).0)
}

/// The options of the cluster that Pacemaker's daemons describe, each where tools ask for it. Tools of this release
/// know no newer names.
const OPTIONS: [(&str, &str, &[&str]); 3] = [
    ("pacemaker-based", "The configuration", &["enable-acl", "cluster-ipc-limit"]),
    (
        "pacemaker-controld",
        "Membership and transitions",
        &[
            "dc-version",
            "cluster-infrastructure",
            "cluster-name",
            "dc-deadtime",
            "cluster-recheck-interval",
            "load-threshold",
            "node-action-limit",
            "fence-reaction",
            "election-timeout",
            "shutdown-escalation",
            "join-integration-timeout",
            "join-finalization-timeout",
            "transition-delay",
            "stonith-watchdog-timeout",
            "stonith-max-attempts",
            "no-quorum-policy",
            "shutdown-lock",
        ],
    ),
    (
        "pacemaker-schedulerd",
        "What runs where",
        &[
            "no-quorum-policy",
            "symmetric-cluster",
            "maintenance-mode",
            "start-failure-is-fatal",
            "enable-startup-probes",
            "shutdown-lock",
            "shutdown-lock-limit",
            "stonith-enabled",
            "stonith-action",
            "stonith-timeout",
            "have-watchdog",
            "concurrent-fencing",
            "startup-fencing",
            "priority-fencing-delay",
            "cluster-delay",
            "batch-limit",
            "migration-limit",
            "stop-all-resources",
            "stop-orphan-resources",
            "stop-orphan-actions",
            "remove-after-stop",
            "pe-error-series-max",
            "pe-warn-series-max",
            "pe-input-series-max",
            "node-health-strategy",
            "node-health-base",
            "node-health-green",
            "node-health-yellow",
            "node-health-red",
            "placement-strategy",
        ],
    ),
];

/// What one of Pacemaker's daemons would say about its options, in the form that agents have.
pub fn daemon_metadata(daemon: &str) -> Option<String> {
    let element = match OPTIONS.iter().find(|(name, _, _)| *name == daemon) {
        Some((_, about, names)) => description(daemon, about, &options(names), Release::V2),
        None if daemon == "pacemaker-fenced" => {
            description(daemon, "Fence devices", &device_parameters(), Release::V2)
        }
        None => return None,
    };
    Some(format!("<?xml version=\"1.0\"?>\n{}", element.to_pretty()))
}

#[cfg(test)]
mod tests {
    use super::{OPTIONS, options};

    #[test]
    fn every_option_is_described() {
        for (daemon, _, names) in OPTIONS {
            assert_eq!(options(names).len(), names.len(), "{daemon}");
        }
    }
}
