//! `crm import` as far as it needs no cluster: the report, and what is refused before anything is changed.

use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;

const INSTANCE: &str = "vrrp_instance A {\ninterface crm-test0\nvirtual_router_id 1\nadvert_int 4\n\
                        virtual_ipaddress {\n192.0.2.1\n}\ntrack_bfd {\nb\n}\n}\n";

/// Imports a text as the file `old.conf`, with all the files of a cluster in the same directory.
fn import(text: &str, options: &[&str]) -> (Output, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("old.conf"), text).unwrap();
    let places = ["CRM_CONFIG", "CRM_AUTHKEY", "CRM_STATE_DIR", "CRM_RUN_DIR"];
    let mut command = Command::new(env!("CARGO_BIN_EXE_crm"));
    command.env_clear().envs(places.map(|name| (name, directory.path().join(name))));
    command.current_dir(directory.path()).args(["import", "n1=old.conf"]).args(options);
    (command.output().unwrap(), directory)
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
fn the_report_begins_with_the_differences_and_ends_with_the_assessment() {
    let report = text(&import(INSTANCE, &[]).0.stdout);
    let begin = "# Differences that matter\n\nFAILOVER LOST: old.conf:8: BFD is not supported";
    assert!(report.starts_with(begin) && report.contains("token: 12000"), "{report}");
    let last = report.rsplit("\n# ").next().unwrap();
    assert!(last.starts_with("Assessment") && last.contains("A runs twice"), "{report}");

    let json: Value = serde_json::from_slice(&import(INSTANCE, &["--json"]).0.stdout).unwrap();
    assert_eq!(json["differences"][0]["concern"], "failover");
    let scenarios = json["assessment"]["scenarios"].as_array().unwrap();
    let crashes = scenarios
        .iter()
        .filter(|it| ["n1 fails", "peer fails"].iter().any(|name| it["failure"] == *name));
    let impacts = crashes.flat_map(|it| it["impacts"].as_array().unwrap());
    let verdicts: Vec<_> =
        impacts.filter(|it| it["service"] == "A").map(|it| &it["verdict"]).collect();
    assert_eq!(verdicts, ["moved"]);
}

#[test]
fn a_profile_replaces_the_old_tolerance() {
    let report = text(&import(INSTANCE, &["--profile", "fast"]).0.stdout);
    assert!(report.contains("profile: fast") && !report.contains("token: "), "{report}");
}

#[test]
fn a_lost_failover_is_refused_before_anything_is_changed() {
    for options in [&["--apply"][..], &["--apply", "--accept", "data"]] {
        let (output, directory) = import(INSTANCE, options);
        let error = text(&output.stderr);
        assert_eq!(output.status.code(), Some(1));
        assert!(
            error.contains("failover would be lost; nothing was changed\n  old.conf:8: "),
            "{error}"
        );
        assert!(error.contains("--accept failover"), "{error}");
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
    }
    let error = text(&import(INSTANCE, &["--accept", "all"]).0.stderr);
    assert!(error.contains("--accept is failover, data"), "{error}");
}

#[test]
fn a_refusal_in_json_has_its_place_in_the_file() {
    let output =
        import(&format!("\n\n{}", INSTANCE.replace("virtual_router_id 1", "")), &["--json"]).0;
    let json: Value = serde_json::from_slice(&output.stderr).unwrap();
    assert_eq!((&json["file"], &json["line"]), (&"old.conf".into(), &3.into()));
}

#[test]
fn the_limits_are_as_documented() {
    let rhcs = |nodes: usize| {
        let nodes: String = (0..nodes).map(|n| format!("<clusternode name='n{n}'/>")).collect();
        format!("<cluster name='c'><clusternodes>{nodes}</clusternodes></cluster>")
    };
    assert!(import(&rhcs(128), &[]).0.status.success());
    for (file, words) in [
        (rhcs(129), "129 nodes, and a cluster can have at most 128"),
        ("<a>".repeat(49), "more than 48 deep"),
        ("global_defs {\n".repeat(17), "more than 16 deep"),
        (" ".repeat((16 << 20) + 1), "16 MiB"),
    ] {
        let output = import(&file, &[]).0;
        assert!(!output.status.success() && text(&output.stderr).contains(words), "{output:?}");
    }
}
