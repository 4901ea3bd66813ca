//! `crm lab load` accepts the translation of every sample, and its stand-ins run the same services on the same nodes.
//!
//! `crm assess` places the services, so no lab is started.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crm_core::cib::Element;
use crm_tests::harness::Test;
use crm_tests::skip;
use libtest_mimic::Failed;
use serde_json::Value;

use crate::CRM;

/// heartbeat did not start with this one.
const REFUSED: &str = "heartbeat1/apache";
/// `assess` cannot place one service of each: it is confined to a node that does not exist, or to the coordinator,
/// which a file does not name. The others are compared.
const INCOMPLETE: &[&str] = &["rhcs/nfs-uneven-votes", "heartbeat2/legacy-class"];

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    let scenes =
        || Ok(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/conformance/import/scenes"));
    let mut tests = vec![Test::needing("the referee's scenes", scenes, |root| all(&root))];
    for system in ["keepalived", "heartbeat1", "heartbeat2", "rhcs"] {
        let files = || skip::data("import/files");
        tests.push(Test::needing(system, files, move |root| all(&root.join(system))));
    }
    tests
}

fn entries(directory: &Path) -> Result<Vec<PathBuf>, Failed> {
    let mut all: Vec<_> = fs::read_dir(directory)?.flatten().map(|entry| entry.path()).collect();
    all.sort();
    Ok(all)
}

fn all(root: &Path) -> Result<(), Failed> {
    let sets = entries(root)?;
    let failure = |set: &PathBuf| {
        let failed = rehearse(set).err()?;
        Some(format!("{}: {}", set.display(), failed.message().unwrap_or_default()))
    };
    let failures: Vec<String> =
        sets.iter().filter(|set| !set.ends_with(REFUSED)).filter_map(failure).collect();
    if failures.is_empty() && !sets.is_empty() { Ok(()) } else { Err(failures.join("\n").into()) }
}

fn succeeded(output: Output) -> Result<Vec<u8>, Failed> {
    match output.status.success() {
        true => Ok(output.stdout),
        false => Err(String::from_utf8_lossy(&output.stderr).into()),
    }
}

/// The clones of the stand-ins for routers and their checks. The originals are no services, so `assess` omits them.
fn electors(cib: &str) -> Result<Vec<String>, Failed> {
    let is_elector = |element: &Element| {
        element.attr("provider") == Some("lab-crm")
            && matches!(element.attr("type"), Some("vrrp" | "check"))
    };

    let cib = crm_core::cib::parse(cib)?;
    let clones = cib.descendants().filter(|element| element.children().any(is_elector));
    Ok(clones.filter_map(Element::id).map(String::from).collect())
}

fn rehearse(set: &Path) -> Result<(), Failed> {
    let directory = tempfile::tempdir()?;
    let crm = |words: &[&str]| {
        let mut command = Command::new(CRM);
        command.args(words).current_dir(directory.path()).env_remove("NODES");
        command
    };
    let mut import = crm(&["import", "--output", "."]);
    for file in entries(set)?.iter().filter(|file| file.extension().is_none_or(|it| it != "txt")) {
        let host = file.file_stem().and_then(|stem| stem.to_str());
        let host = host.filter(|stem| matches!(*stem, "n1" | "n2" | "n3"));
        import.arg(format!(
            "{}{}",
            host.map_or(String::new(), |host| format!("{host}=")),
            file.display()
        ));
    }
    succeeded(import.output()?)?;
    // The lab would add a second node to a single one.
    let conf = fs::read_to_string(directory.path().join("cluster.conf"))?;
    let nodes = conf.matches("ring0_addr").count().to_string();
    let cib = succeeded(crm(&["lab", "load", ".", "--dry-run", "--nodes", &nodes]).output()?)?;
    let electors = electors(&String::from_utf8_lossy(&cib))?;
    fs::write(directory.path().join("lab.xml"), cib)?;
    let services = |file: &str| -> Result<Vec<String>, Failed> {
        let output = crm(&["--json", "assess", "--cib", file]).output()?;
        let report: Value = serde_json::from_slice(&output.stdout)
            .map_err(|_| String::from_utf8_lossy(&output.stderr).into_owned())?;
        let warnings = report["warnings"].to_string();
        if warnings.contains("not assessed") && !INCOMPLETE.iter().any(|name| set.ends_with(name)) {
            return Err(format!("{file}: {warnings}").into());
        }
        let place = |it: &Value| format!("{} on {}", it["service"], it["nodes"]);
        let listed = report["services"].as_array().ok_or("no report")?.iter();
        let is_service =
            |it: &&Value| file == "." || !electors.iter().any(|id| it["service"] == **id);
        let mut all: Vec<_> = listed.filter(is_service).map(place).collect();
        all.sort();
        Ok(all)
    };
    let (real, rehearsed) = (services(".")?, services("lab.xml")?);
    if real == rehearsed {
        Ok(())
    } else {
        Err(format!("the lab runs {rehearsed:?}, not {real:?}").into())
    }
}
