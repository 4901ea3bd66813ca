//! `pacemakerd` and the daemons beside it: what tools ask them about themselves. The work is done by one
//! daemon, `crmd`.

use std::process::ExitCode;

use crm_core::cib::{Child, Element};
use crm_language::properties::{Kind, find};
use crm_lrm::BuiltIn;

use super::super::console::{Console, Process};
use super::super::options::{COMMON, Group, Value, opt};
use super::super::{VERSION, health};
use super::{Done, Failure, IGNORED, Run, Tool, now};
use crate::exit::Exit;
use crate::render::report::Style;

/// The release whose answers these are, and the feature set of its documents.
const RELEASE: &str = "2.1.5";
const FEATURE_SET: &str = "3.16.1";
/// What tools look for among the features before they use it.
const FEATURES: [&str; 6] =
    ["agent-manpages", "cibsecrets", "corosync-ge-2", "monotonic", "remote", "systemd"];

const PACEMAKERD: Tool = Tool {
    name: "pacemakerd",
    purpose: "Say what the cluster's daemon can do, and whether it runs",
    groups: &[
        Group {
            title: "Options",
            options: &[
                opt('F', "features", Value::None, "Show the version and the features"),
                opt('S', "shutdown", Value::None, "Stop the daemon of this node cleanly"),
                opt('f', "foreground", IGNORED, ""),
                opt('p', "pid-file", Value::Required("FILE"), ""),
                opt('s', "standby", IGNORED, ""),
            ],
        },
        COMMON,
    ],
    style: Style::Plain,
    body: pacemaker,
};

/// Runs `pacemakerd`.
pub(super) fn pacemakerd(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    PACEMAKERD.main(arguments, carried)
}

fn pacemaker(run: &mut Run<'_>) -> Done {
    if run.options.has("features") {
        let build = VERSION.lines().next().unwrap_or_default();
        let features = FEATURES.join(" ");
        run.say(&format!("{build} (Build: crm)\n Supporting v{FEATURE_SET}: {features}"));
        let list = FEATURES.iter().fold(Element::new("features"), |list, name| {
            let mut feature = Element::new("feature");
            feature.nodes_mut().push(Child::Text((*name).into()));
            list.with_child(feature)
        });
        let element = Element::new("pacemakerd").with("version", RELEASE).with("build", "crm");
        run.out.element(element.with("feature_set", FEATURE_SET).with_child(list));
        return Ok(Exit::OK);
    }
    if run.options.has("shutdown") {
        run.access.shutdown(None)?;
        return Ok(Exit::OK);
    }
    if run.options.has("foreground") || run.options.has("standby") {
        let text = "pacemakerd: the daemon is called crmd; 'crm cluster start' starts it";
        return Err(Failure::new(Exit::USAGE, text));
    }
    // Without an option Pacemaker becomes the daemon, or says that one is running.
    run.access.state(None)?;
    let now = now().epoch;
    run.say(&health::line(now));
    run.out.element(health::element(now));
    Ok(Exit::OK)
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

/// One parameter in a description.
struct Described {
    name: String,
    kind: &'static str,
    default: String,
    about: String,
    choices: &'static [&'static str],
}

fn text(name: &str, content: &str) -> Element {
    let mut element = Element::new(name).with("lang", "en");
    element.nodes_mut().push(Child::Text(content.into()));
    element
}

/// A description in the form that agents have.
fn description(daemon: &str, about: &str, parameters: Vec<Described>) -> Element {
    let mut version = Element::new("version");
    version.nodes_mut().push(Child::Text("1.1".into()));
    let mut list = Element::new("parameters");
    for p in parameters {
        let mut content = Element::new("content").with("type", p.kind);
        if p.kind != "string" || !p.default.is_empty() {
            content.set_attr("default", &p.default);
        }
        p.choices.iter().for_each(|c| content.push(Element::new("option").with("value", *c)));
        let parameter = Element::new("parameter").with("name", &p.name);
        list.push(
            parameter
                .with_child(text("longdesc", &p.about))
                .with_child(text("shortdesc", &p.about))
                .with_child(content),
        );
    }
    Element::new("resource-agent")
        .with("name", daemon)
        .with("version", RELEASE)
        .with_child(version)
        .with_child(text("longdesc", about))
        .with_child(text("shortdesc", about))
        .with_child(list)
}

fn options(names: &[&str]) -> Vec<Described> {
    let known = names.iter().filter_map(|name| find(name));
    let described = known.map(|p| {
        let (kind, choices): (_, &[&str]) = match p.kind {
            Kind::Boolean => ("boolean", &[]),
            Kind::Integer | Kind::Score => ("integer", &[]),
            Kind::Time => ("time", &[]),
            Kind::OneOf(choices) if !p.name.ends_with("-reaction") => ("select", choices),
            Kind::OneOf(_) => ("string", &[]),
            Kind::Text if p.default.ends_with('%') => ("percentage", &[]),
            Kind::Internal if p.name == "have-watchdog" => ("boolean", &[]),
            Kind::Text | Kind::Internal => ("string", &[]),
        };
        let default = match p.name {
            "dc-version" => "none",
            "cluster-infrastructure" => "corosync",
            _ => p.default,
        };
        let (name, about) = (p.name.to_string(), p.about.to_string());
        Described { name, kind, default: default.into(), about, choices }
    });
    described.collect()
}

/// The parameters of fence devices that the cluster itself reads.
fn device_parameters() -> Vec<Described> {
    let one = |name: &str, kind, default: &str, about: &str| Described {
        name: name.into(),
        kind,
        default: default.into(),
        about: about.into(),
        choices: &[],
    };
    let mut all = vec![
        one("pcmk_host_argument", "string", "port", "The parameter that tells the agent the host"),
        one("pcmk_host_map", "string", "", "Names of hosts for the device: node1:1;node2:2,3"),
        one("pcmk_host_list", "string", "", "The hosts that this device can fence"),
        one(
            "pcmk_host_check",
            "string",
            "dynamic-list",
            "How to know them: dynamic-list, static-list, status or none",
        ),
        one("pcmk_delay_max", "time", "0s", "Wait a random time up to this before fencing"),
        one("pcmk_delay_base", "string", "0s", "Wait at least this long before fencing"),
        one("pcmk_action_limit", "integer", "1", "Actions at once on this device; -1: no limit"),
    ];
    for action in ["reboot", "off", "on", "list", "monitor", "status"] {
        let (run, time) = (format!("pcmk_{action}_action"), format!("pcmk_{action}_timeout"));
        let tries = format!("pcmk_{action}_retries");
        all.push(one(&run, "string", action, &format!("What the agent calls '{action}'")));
        all.push(one(&time, "time", "60s", &format!("How long '{action}' may take")));
        all.push(one(&tries, "integer", "2", &format!("How often '{action}' is tried")));
    }
    all
}

/// What one of Pacemaker's daemons would say about its options, in the form that agents have.
pub fn daemon_metadata(daemon: &str) -> Option<String> {
    let element = match OPTIONS.iter().find(|(name, _, _)| *name == daemon) {
        Some((_, about, names)) => description(daemon, about, options(names)),
        None if daemon == "pacemaker-fenced" => {
            description(daemon, "Fence devices", device_parameters())
        }
        None => return None,
    };
    Some(format!("<?xml version=\"1.0\"?>\n{}", element.to_pretty()))
}

/// Answers `metadata` and `version`, and sends everybody else to the daemon that does the work.
fn about(daemon: &'static str, arguments: &[String]) -> ExitCode {
    let mut process = Process;
    let mut console = Console::new(&mut process);
    let asked = arguments.first().map(String::as_str);
    let exit = if asked == Some("metadata") {
        console.buffered(&daemon_metadata(daemon).unwrap_or_default());
        Exit::OK
    } else if asked == Some("version") {
        console.buffered(&format!("CRM Version: {RELEASE} (crm)\n"));
        Exit::OK
    } else {
        let text = "'metadata' and 'version' are answered here; the cluster's daemon is crmd";
        console.error(&format!("{daemon}: {text}"));
        Exit::USAGE
    };
    console.finish();
    exit.into()
}

/// Runs `pacemaker-based`.
pub(super) fn based(arguments: &[String], _: &[BuiltIn]) -> ExitCode {
    about("pacemaker-based", arguments)
}

/// Runs `pacemaker-controld`.
pub(super) fn controld(arguments: &[String], _: &[BuiltIn]) -> ExitCode {
    about("pacemaker-controld", arguments)
}

/// Runs `pacemaker-fenced`.
pub(super) fn fenced(arguments: &[String], _: &[BuiltIn]) -> ExitCode {
    about("pacemaker-fenced", arguments)
}

/// Runs `pacemaker-schedulerd`.
pub(super) fn schedulerd(arguments: &[String], _: &[BuiltIn]) -> ExitCode {
    about("pacemaker-schedulerd", arguments)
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
