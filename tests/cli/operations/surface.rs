//! The released interface of the shell: commands, abbreviations, options, JSON fields, metrics, problem codes and the
//! keys of cluster.conf. The suite `surface` does the same for the other programs and the agents.

use crm_api::proto::{Deaf, LinkState, PeerState, QuorumDevice, Refused, RingState};
use crm_client::problems::Code;
use crm_shell::level::Level;
use crm_shell::table::{Found, available, find};
use serde_json::Value;

use super::cluster::{self, Layout, Running, pairs, primitive};
use crate::snapshot::Surface;

/// Commands whose JSON depends only on the cluster's state.
const QUERIES: &[&str] = &[
    "status",
    "why nginx",
    "why db",
    "node why n3",
    "simulate node-loss n1",
    "lint",
    "verify",
    "cluster status",
    "cluster health",
    "cluster health upgrade",
    "corosync status",
    "resource status",
    "resource locate vip",
    "resource constraints web",
    "resource operations",
    "resource scores",
    "resource meta db show promotable",
    "resource param power show pcmk_host_list",
    "resource failcount nginx show n1",
    "node show",
    "node status",
    "node attribute n1 show standby",
    "configure show",
    "configure schema",
    "configure get_property",
    "configure history",
    "history events",
    "history info",
    "site ticket show shop",
    "script list",
    "script show virtual-ip",
];

/// A cluster in which every list has an entry.
fn eventful() -> Running {
    use cluster::Found::{Promoted, StartFailed, Started};
    let mut layout = Layout::web();
    let meta = pairs("meta_attributes", "db", &[("promotable", "true")]);
    layout.resources += &format!("<clone id='db'>{meta}{}</clone>", primitive("drbd", ""));
    layout.constraints =
        "<rsc_location id='cli-ban-web-on-n2' rsc='web' node='n2' score='-INFINITY'/>".into();
    layout.nodes[2] = cluster::Node::Unreachable;
    layout.set("nginx", &[StartFailed; 3]);
    layout.set("drbd", &[Promoted, Started, Started]);
    let mut running = layout.cluster();
    let ticket = "<tickets><ticket_state id='shop' granted='true' last-granted='5'/></tickets>";
    running.cib.child_or_insert("status").push(crm_core::cib::parse(ticket).unwrap());
    let link = LinkState { up: true, round_trip_us: Some(1), ..LinkState::default() };
    let peer = PeerState { id: 2, name: "n2".into(), silent_ms: Some(1), links: vec![link] };
    let state = running.state();
    state.daemon_version = "1".into();
    state.device = Some(QuorumDevice { says: "votes".into(), ..QuorumDevice::default() });
    state.ring = Some(RingState {
        peers: vec![peer],
        refused: vec![Refused { reason: "replayed".into(), packets: 1 }],
        deaf: vec![Deaf { node: "n1".into(), to: "n3".into() }],
        ..RingState::default()
    });
    running
}

fn commands(surface: &mut Surface) {
    for &level in Level::ALL {
        for command in available(level) {
            let key = ["command", level.name(), command.name].join(" ").replace("  ", " ");
            let prefixes = (1..=command.name.len()).map(|length| &command.name[..length]);
            for word in prefixes.chain(command.aliases.iter().chain(command.old).copied()) {
                if matches!(find(level, word, false), Found::Exact(c) | Found::Old(c) if c.name == command.name)
                {
                    surface.add(&key, word);
                }
            }
            surface.add_options(&key.replace("command", "option"), command.usage);
        }
    }
}

/// Every field with its path and type.
fn fields(surface: &mut Surface, key: &str, path: &str, value: &Value) {
    let kind = match value {
        Value::Null => return surface.add(key, path),
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(all) => {
            all.iter().for_each(|item| fields(surface, key, &format!("{path}[]"), item));
            "list"
        }
        Value::Object(all) => {
            // Reports about parts repeat the structure of the whole.
            for (name, field) in all.iter().filter(|_| !path.contains("parts[].parts")) {
                fields(surface, key, &format!("{path}.{name}"), field);
            }
            "object"
        }
    };
    if !path.is_empty() {
        surface.add(key, &format!("{path}={kind}"));
    }
}

fn metrics(surface: &mut Surface, page: &str) {
    // Those of the load balancer exist only on a machine that runs one.
    for line in page.lines().filter(|line| !line.contains("crm_lvs_")) {
        if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|l| l.split_once(' ')) {
            surface.add(&format!("metric {name}"), kind);
        } else if let Some((name, labels)) = line.split_once('{').filter(|_| !line.starts_with('#'))
        {
            for (label, _) in labels.split("\",").filter_map(|pair| pair.split_once('=')) {
                surface.add(&format!("metric {name}"), &format!("{{{label}}}"));
            }
        }
    }
}

fn conf_keys(surface: &mut Surface) {
    let mut section = None;
    for line in crm_messaging::config::reference().lines() {
        let quoted = line.split('`').nth(1);
        if line.starts_with('#') {
            section = quoted.map(|name| format!("cluster.conf {name}"));
        } else if let (Some(section), Some(key), true) = (&section, quoted, line.starts_with("| `"))
        {
            surface.add(section, key);
        }
    }
}

#[test]
fn nothing_that_was_released_has_disappeared() {
    let mut surface = Surface::default();
    commands(&mut surface);
    let (cluster, mut failed) = (eventful(), Vec::new());
    for query in QUERIES {
        let said = cluster.run(&format!("{query} --json"));
        let values = said.text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let mut values = values.filter(|value| value.get("message").is_none());
        match values.next() {
            Some(value) => fields(&mut surface, &format!("json {query}"), "", &value),
            None => failed.push(format!("{query}: {}", said.text)),
        }
    }
    assert_eq!(failed, [""; 0]);
    fields(&mut surface, "json of an error", "", &cluster.run("configure shw x --json").json());
    metrics(&mut surface, &cluster.run("metrics").text);
    conf_keys(&mut surface);
    for code in Code::ALL {
        surface.add(&format!("problem {code}"), code.severity().as_str());
    }
    crm_language::properties::names().for_each(|name| surface.add("property", name));
    surface.check(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/operations/surface.txt"));
}

#[test]
fn an_abbreviation_keeps_the_meaning_that_it_had_first() {
    let name = |level, word| match find(level, word, false) {
        Found::Exact(command) => Some(command.name),
        _ => None,
    };
    assert_eq!(name(Level::Root, "m"), Some("maintenance"));
    assert_eq!(name(Level::Root, "me"), Some("metrics"));
    assert_eq!(name(Level::Configure, "u"), None, "it was never unique");
}
