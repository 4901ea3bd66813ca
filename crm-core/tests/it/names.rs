//! Only `crm_core::model` knows the names in `crm_config` and the status section.

use std::path::Path;
use std::{fs, io};

use crm_core::model::properties::{PROPERTIES, find};

use crate::layers::modules;

/// Names that mean nothing else. They count anywhere in a string, so that XPaths and formatted names are found.
const NAMES: [&str; 29] = [
    "crm_config",
    "cluster_property_set",
    "cib-bootstrap-options",
    "have-quorum",
    "dc-uuid",
    "node_state",
    "in_ccm",
    "crm-debug-origin",
    "fence-trouble",
    "node_fenced",
    "node_in_maintenance",
    "connection_host",
    "connection_state",
    "transient_attributes",
    "fail-count-",
    "last-failure-",
    "lrm_resource",
    "lrm_rsc_op",
    "_last_0",
    "_last_failure_",
    "rc-code",
    "op-status",
    "transition-key",
    "transition-magic",
    "last-rc-change",
    "ticket_state",
    "last-granted",
    "fence_history",
    "fence_event",
];

/// Names that are ordinary words count where they select an element or an attribute.
const ACCESSES: [&str; 11] = [
    "child(\"status\")",
    "child_mut(\"status\")",
    "child_or_insert(\"status\")",
    "at(&[\"status\"",
    "at_mut(&[\"status\"",
    "name() == \"status\"",
    "name() != \"status\"",
    "(\"lrm\")",
    "attr(\"crmd\")",
    "attr(\"remote_node\")",
    "attr(\"granted\")",
];

/// In [`ALLOWED`], the name of any cluster property. Those count where they are a whole string.
const PROPERTY: &str = "any property";

/// Where they may occur: a crate and a module with those inside it, the names (none: all), and why.
const ALLOWED: &[(&str, &str, &[&str], &str)] = &[
    ("crm-core", "model", &[], "the model"),
    ("crm-core", "cib::schema", &[], "the schema"),
    ("crm-core", "cib::upgrade", &[], "upgrades of the schema"),
    ("crm-core", "cib::merge", &["cluster_property_set"], "the schema: which elements are sets"),
    ("crm-core", "cib::objects", &["cluster_property_set"], "the schema: which elements are sets"),
    ("crm-core", "cib::references", &["lrm_rsc_op"], "the schema: which IDs are not unique"),
    ("crm-core", "edit", &["crm_config"], "the schema: its sections"),
    (
        "crm-core",
        "scheduler::input::history::parse",
        &[],
        "reads histories in one pass, without building their elements",
    ),
    ("crm-core", "scheduler::input::options", &[PROPERTY], "Pacemaker's validation and warnings"),
    (
        "crm-core",
        "scheduler::actions::fencing",
        &["priority-fencing-delay"],
        "an action's parameter",
    ),
    ("crm-core", "scheduler::input::digests", &["stonith-timeout"], "a device's parameter"),
    ("crm-core", "scheduler::model", &[PROPERTY], "Pacemaker's transition graph; explanations"),
    (
        "crm-core",
        "transition::xml",
        &["node_in_maintenance", PROPERTY],
        "Pacemaker's transition graph",
    ),
    ("crm-lrm", "stonith::request", &["stonith-timeout"], "a device's parameter"),
    ("crmd/proxy", "controld", &[], "Pacemaker's IPC messages"),
    (
        "crmd/proxy",
        "fenced",
        &["rc-code", "op-status", "fence_history"],
        "Pacemaker's IPC messages",
    ),
    ("resource-agents", "attribute", &["crm_config"], "an option of crm_attribute"),
    ("resource-agents", "controld", &[PROPERTY], "arguments of crm_attribute"),
    ("crm-client/language", "check::semantic", &["stonith-timeout"], "a device's parameter"),
    ("crm-client/language", "legacy", &[PROPERTY], "converts old configurations"),
    ("crm-client/language", "vocabulary", &[], "the grammar"),
    ("crm-client/language", "configuration", &["crm_config"], "the grammar: the order of sections"),
    ("crm-client/import", "heartbeat", &[], "an importer"),
    ("crm-client/import", "keepalived", &[PROPERTY], "an importer"),
    ("crm-client/import", "ldirectord", &[PROPERTY], "an importer"),
    ("crm-client/import", "rhcs", &[PROPERTY], "an importer"),
    ("crm-shell/tools", "compat::older_api", &[PROPERTY], "Pacemaker's output"),
    ("crm-client/language", "described", &[PROPERTY], "Pacemaker's output"),
    (
        "crm-shell/tools",
        "render",
        &["last-rc-change", "last-granted", "node_state", PROPERTY],
        "Pacemaker's output",
    ),
    (
        "crm-shell/tools",
        "compat::mon::fencing",
        &["fence_history", "fence_event"],
        "Pacemaker's output",
    ),
    ("crm-shell/tools", "compat::tools", &["last-rc-change", "last-granted"], "Pacemaker's output"),
    (
        "crm-shell/tools",
        "compat::tools::cibadmin",
        &["have-quorum", "crm-debug-origin"],
        "Pacemaker's output",
    ),
    (
        "crm-shell/tools",
        "compat::tools::attribute",
        &["crm_config", "cluster_property_set", "cib-bootstrap-options"],
        "Pacemaker's options name sections and sets",
    ),
    (
        "crm-core/scalar",
        "secret",
        &["transition-key"],
        "it ends like the name of a secret, and is none",
    ),
];

/// The names in the production code of a module.
fn names_in(text: &str) -> Vec<&'static str> {
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    let code = lines.collect::<Vec<_>>().join("\n");
    let unescaped = code.replace("\\\\", "").replace("'\"'", "").replace("\\\"", "");
    let strings: Vec<&str> = unescaped.split('"').skip(1).step_by(2).collect();
    let names = NAMES.into_iter().filter(|name| strings.iter().any(|text| text.contains(name)));
    let properties = PROPERTIES.iter().map(|it| it.name).filter(|name| strings.contains(name));
    let accesses = ACCESSES.into_iter().filter(|access| code.contains(access));
    names.chain(properties).chain(accesses).collect()
}

/// Every use in the workspace: the crate, the module and the name.
fn uses() -> io::Result<Vec<(String, String, &'static str)>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let workspace = fs::read_to_string(root.join("Cargo.toml"))?;
    let list = workspace.split("members = [").nth(1).and_then(|rest| rest.split(']').next());
    let members = list.unwrap_or_default().split('"').skip(1).step_by(2).chain(["."]);
    let mut found = Vec::new();
    for member in members.filter(|member| !member.starts_with("tests")) {
        for (module, text) in modules(&root.join(member).join("src"))? {
            let names = names_in(&text).into_iter();
            found.extend(names.map(|name| (member.to_string(), module.join("::"), name)));
        }
    }
    Ok(found)
}

#[test]
fn only_the_model_knows_the_names_in_the_status_and_the_properties() {
    let covers = |allowed: &(&str, &str, &[&str], &str), used: &(String, String, &str)| {
        let is_inside = format!("{}::", used.1).starts_with(&format!("{}::", allowed.1));
        let is_meant = |name: &&str| *name == used.2 || *name == PROPERTY && find(used.2).is_some();
        allowed.0 == used.0 && is_inside && (allowed.2.is_empty() || allowed.2.iter().any(is_meant))
    };
    let uses = uses().unwrap();
    let outside = uses.iter().filter(|used| !ALLOWED.iter().any(|allowed| covers(allowed, used)));
    let outside = outside.map(|(of, module, name)| {
        format!("{of}: {module} uses {name}; read or write it through crm_core::model")
    });
    let unused = ALLOWED.iter().filter(|allowed| !uses.iter().any(|used| covers(allowed, used)));
    let unused = unused.map(|(of, module, ..)| format!("{of}: {module} needs no exception"));
    let wrong: Vec<String> = outside.chain(unused).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn names_count_in_strings_and_not_in_identifiers_comments_or_tests() {
    let text = "fn node_state() { f('\"', \"a \\\" b\", format!(\"fail-count-{id}\")); cib.child(\"status\") }\n\
                get(\"batch-limit\"); warn(\"set enable-acl\");\n\
                // \"in_ccm\"\n#[cfg(test)]\nmod tests { \"dc-uuid\" }";
    assert_eq!(names_in(text), ["fail-count-", "batch-limit", "child(\"status\")"]);
}
