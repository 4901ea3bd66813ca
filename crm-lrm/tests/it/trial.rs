//! The trial of an agent finds what is wrong with it.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crm_lrm::Catalog;
use crm_lrm::calls::Surroundings;
use crm_lrm::operation::AgentName;
use crm_lrm::standalone::{Finding, Standalone};

use crate::common::{self, Bench};

const METADATA: &str = r#"cat <<END
<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="A"><version>1.0</version>
<longdesc lang="en">An agent.</longdesc><shortdesc lang="en">An agent</shortdesc>
<parameters><parameter name="state" required="1"><longdesc lang="en">A file.</longdesc>
<shortdesc lang="en">A file</shortdesc><content type="string"/></parameter></parameters><actions>
<action name="start" timeout="20s"/><action name="stop" timeout="20s"/>
<action name="monitor" timeout="20s"/><action name="meta-data" timeout="5s"/>
<action name="validate-all" timeout="20s"/>
<action name="promote" timeout="20s"/><action name="demote" timeout="20s"/></actions></resource-agent>
END"#;

/// An agent with a role in a file, and one line to spoil it.
fn agent(bench: &Bench, spoil: &str) -> PathBuf {
    let script = format!(
        "s=$OCF_RESKEY_state\n{spoil}\ncase $1 in\nmeta-data) {METADATA}\n;;\n\
         start) [ -e $s ] || echo 0 > $s;;\nstop) rm -f $s;;\n\
         monitor) [ -e $s ] || exit 7; exit $(cat $s);;\nvalidate-all) exit 0;;\n\
         promote) echo 8 > $s;;\ndemote) echo 0 > $s;;\n*) exit 3;;\nesac"
    );
    bench.agent("A", &script)
}

async fn trial(bench: &Bench, params: &[(&str, &str)]) -> Vec<Finding> {
    trial_of(bench, bench.lrm.catalog().clone(), "ocf:test:A", params).await
}

async fn trial_of(
    bench: &Bench,
    catalog: Catalog,
    name: &str,
    params: &[(&str, &str)],
) -> Vec<Finding> {
    let ocf_root = catalog.paths.ocf[0].parent().expect("it is in OCF_ROOT").to_path_buf();
    let standalone = Standalone {
        catalog,
        around: Surroundings {
            node_name: "node1".to_owned(),
            bin_dir: "/run/crm/bin".into(),
            ocf_root,
            extra: [("HA_RSCTMP".to_owned(), bench.path("").display().to_string())].into(),
        },
    };
    let params = params.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    let name = AgentName::parse(name).expect("a well-formed name");
    let asked = standalone.trial(&name, &params, Duration::from_secs(60)).await;
    asked.expect("the agent is there")
}

fn bad(findings: &[Finding]) -> Vec<&str> {
    findings.iter().filter(|finding| !finding.good).map(|finding| finding.what.as_str()).collect()
}

#[tokio::test]
async fn a_good_agent_passes_and_leaves_nothing_behind() {
    let bench = Bench::new();
    agent(&bench, "");
    let state = bench.path("state").display().to_string();
    let findings = trial(&bench, &[("state", &state)]).await;
    assert_eq!(bad(&findings), Vec::<&str>::new());
    assert!(findings.len() >= 16, "{} steps", findings.len());
    assert!(!Path::new(&state).exists());
}

#[tokio::test]
async fn each_mistake_is_found() {
    let bench = Bench::new();
    let state = bench.path("state").display().to_string();
    for (spoil, wanted) in [
        ("[ $1 = stop ] && [ ! -e $s ] && exit 1", "stop while stopped"),
        ("[ $1 = start ] && [ -e $s ] && exit 1", "start while running"),
        ("[ $1 = no-such-action ] && exit 0", "an unknown action"),
        ("[ $1 = monitor ] && [ $(cat $s 2>/dev/null)0 = 80 ] && exit 0", "monitor while promoted"),
        ("[ $1 = stop ] && exit 0", "monitor after the stop"),
        ("[ $1 = meta-data ] && echo text before", "meta-data"),
        ("[ $1 = validate-all ] && exit 3", "validate-all"),
        (
            "[ $1$OCF_TESTER_FAIL_HAVE_BINARY = monitor1 ] && exit 1",
            "monitor with its programs missing",
        ),
        (
            "[ $1$OCF_RESKEY_CRM_meta_interval = monitor20000 ] && exit 1",
            "recurring monitor while running",
        ),
    ] {
        let _ = std::fs::remove_file(&state);
        agent(&bench, spoil);
        let findings = trial(&bench, &[("state", &state)]).await;
        assert!(bad(&findings).contains(&wanted), "{spoil}: {:?}", bad(&findings));
    }
}

#[tokio::test]
async fn what_runs_already_is_left_alone() {
    let bench = Bench::new();
    agent(&bench, "");
    bench.program("state", b"0\n");
    let state = bench.path("state").display().to_string();
    let findings = trial(&bench, &[("state", &state), ("sate", "x")]).await;
    assert_eq!(bad(&findings), ["parameter sate", "monitor while stopped"]);
    assert!(Path::new(&state).exists());
}

const TESTER: &str = "/usr/sbin/ocf-tester";

fn require_tester() {
    for path in [TESTER, "/usr/bin/xmllint", "/usr/share/resource-agents"] {
        assert!(Path::new(path).exists(), "there is no {path}");
    }
    assert!(nix::unistd::geteuid().is_root(), "only root can test an agent's permissions");
}

/// What `ocf-tester` complains of.
fn complaints(bench: &Bench, agent: &Path, params: &[(&str, &str)]) -> Vec<String> {
    // Its last steps may start the resource again.
    let place = tempfile::tempdir_in(bench.path("")).expect("a directory");
    let mut tester = Command::new(TESTER);
    tester.args(["-n", "trial"]).env("HA_RSCTMP", place.path());
    for (name, value) in params {
        tester.args(["-o", &format!("{name}={value}")]);
    }
    let output = tester.arg(agent).stdin(Stdio::null()).output().expect("it can be run");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let complaint = |line: &&str| line.starts_with("* rc=") || line.contains("partially supports");
    let found: Vec<String> = text.lines().filter(complaint).map(str::to_owned).collect();
    assert_eq!(found.is_empty(), output.status.success(), "{text}");
    found
}

/// `ocf-tester` and ours say the same of whether an agent is good. Not looked at: what runs already
/// (theirs stops it, ours does not touch it).
#[tokio::test]
#[ignore = "needs root, resource-agents, pacemaker-resource-agents and libxml2-utils"]
async fn verdicts_are_those_of_ocf_tester() {
    require_tester();
    let bench = Bench::new();
    // It is asked as nobody, too.
    for directory in ["", "ocf", "ocf/resource.d", "ocf/resource.d/test"] {
        common::chmod(&bench.path(directory), 0o755);
    }
    let state = bench.path("state").display().to_string();
    let mut good = 0;
    let spoilt = [
        "",
        "[ $1 = notify ] && exit 0",
        "[ $1 = reload ] && exit 0",
        "[ $1 = no-such-action ] && exit 3",
        "[ $1 = stop ] && [ ! -e $s ] && exit 1",
        "[ $1 = start ] && [ -e $s ] && exit 1",
        "[ $1 = start ] && exit 1",
        "[ $1 = stop ] && exit 1",
        "[ $1 = stop ] && exit 0",
        "[ $1 = monitor ] && exit 7",
        "[ $1 = monitor ] && [ ! -e $s ] && exit 1",
        "[ $1 = validate-all ] && exit 3",
        "[ $1 = validate-all ] && exit 2",
        "[ $1 = promote ] && exit 1",
        "[ $1 = demote ] && exit 1",
        "[ $1 = promote ] && [ $(cat $s) = 8 ] && exit 1",
        "[ $1 = demote ] && [ $(cat $s) = 0 ] && exit 1",
        "[ $1 = meta-data ] && echo text before",
        "[ $1 = meta-data ] && exit 0",
        "[ $1 = meta-data ] && exit 1",
        "[ $1$OCF_TESTER_FAIL_HAVE_BINARY = monitor1 ] && exit 5",
        "[ $1$OCF_TESTER_FAIL_HAVE_BINARY = monitor1 ] && exit 1",
        "[ $1$OCF_TESTER_FAIL_HAVE_BINARY = meta-data1 ] && exit 1",
        "[ $1$OCF_RESKEY_CRM_meta_interval = monitor0 ] && [ -e $s ] && exit 1",
        "chmod 700",
    ];
    for spoil in spoilt {
        let _ = std::fs::remove_file(&state);
        let path = match spoil {
            "chmod 700" => {
                let path = agent(&bench, "");
                common::chmod(&path, 0o700);
                path
            }
            spoil => agent(&bench, spoil),
        };
        let theirs = complaints(&bench, &path, &[("state", &state)]);
        let _ = std::fs::remove_file(&state);
        let findings = trial(&bench, &[("state", &state)]).await;
        let ours = bad(&findings);
        assert_eq!(ours.is_empty(), theirs.is_empty(), "{spoil}: {ours:?}\ntheirs: {theirs:?}");
        good += usize::from(ours.is_empty());
    }
    assert!((2..spoilt.len() - 10).contains(&good), "{good} of {} are good", spoilt.len());
}

/// An agent, its parameters, and whether it is good with them.
type Case<'a> = (&'a str, &'a [(&'a str, &'a str)], bool);

/// The same for agents of Debian. A document without a DTD is no mistake since OCF 1.1.
#[tokio::test]
#[ignore = "needs root, resource-agents, pacemaker-resource-agents and libxml2-utils"]
async fn verdicts_on_real_agents_are_those_of_ocf_tester() {
    require_tester();
    let bench = Bench::new();
    let state = bench.path("state").display().to_string();
    let delays = [("startdelay", "0"), ("stopdelay", "0"), ("mondelay", "0")];
    let sleep = [("binfile", "/bin/sleep"), ("cmdline_options", "1000")];
    let cases: [Case<'_>; 5] = [
        ("heartbeat:Dummy", &[("state", &state)], true),
        ("pacemaker:Dummy", &[("state", &state)], true),
        ("heartbeat:anything", &sleep, true),
        ("heartbeat:anything", &[("binfile", "/nowhere")], false),
        ("heartbeat:Delay", &delays, false),
    ];
    for (name, params, good) in cases {
        let catalog = Catalog::default();
        let path = catalog.paths.ocf[0].join(name.replace(':', "/"));
        assert!(path.exists(), "there is no {}", path.display());
        let mut theirs = complaints(&bench, &path, params);
        theirs.retain(|line| !line.contains("ra-api-1.dtd"));
        let _ = std::fs::remove_file(&state);
        let findings = trial_of(&bench, catalog, &format!("ocf:{name}"), params).await;
        let ours = bad(&findings);
        assert_eq!(theirs.is_empty(), good, "{name} at ocf-tester: {theirs:?}");
        assert_eq!(ours.is_empty(), good, "{name} at ours: {ours:?}");
    }
}
