//! The top-level directories are floors, and no crate depends on one of a higher floor. See ARCHITECTURE.md.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

/// From the bottom to the top.
const FLOORS: [&str; 9] = [
    "crm-core",
    "crm-messaging",
    "resource-agents",
    "crm-lrm",
    "crmd",
    "crm-client",
    "crm-workers",
    "crm-shell",
    "crm-lab",
];

/// The directory of each crate of the product, with those of its dependencies. Tests may depend on anything.
fn dependencies() -> io::Result<BTreeMap<String, Vec<String>>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let workspace = fs::read_to_string(root.join("Cargo.toml"))?;

    let directories: BTreeMap<&str, &str> = workspace
        .lines()
        .filter_map(|line| line.split_once(" = { path = \""))
        .filter_map(|(name, rest)| Some((name, rest.split('"').next()?)))
        .collect();

    let mut graph = BTreeMap::new();
    for directory in directories.values().filter(|directory| !directory.starts_with("tests/")) {
        let manifest = fs::read_to_string(root.join(directory).join("Cargo.toml"))?;
        let section = manifest.lines().skip_while(|line| *line != "[dependencies]").skip(1);
        let used = section
            .take_while(|line| !line.starts_with('['))
            .filter_map(|line| directories.get(line.split(' ').next()?))
            .map(|used| used.to_string());

        graph.insert(directory.to_string(), used.collect());
    }
    Ok(graph)
}

fn floor(directory: &str) -> usize {
    let top = directory.split('/').next();
    let floor = FLOORS.iter().position(|floor| Some(*floor) == top);

    floor.unwrap_or_else(|| panic!("{directory} is on no floor"))
}

#[test]
fn no_crate_depends_on_a_higher_floor() {
    let graph = dependencies().unwrap();
    assert!(graph["crm-shell"].contains(&"crm-client".to_string()));

    for (directory, used) in &graph {
        for used in used {
            assert!(floor(used) <= floor(directory), "{directory} depends on {used}");
        }
    }
}

#[test]
fn an_edit_of_the_controller_rebuilds_only_the_daemon() {
    let graph = dependencies().unwrap();
    let users_of = |wanted: &str| -> BTreeSet<&str> {
        let users = graph.iter().filter(|(_, used)| used.iter().any(|used| used == wanted));
        users.map(|(directory, _)| directory.as_str()).collect()
    };

    assert_eq!(users_of("crmd/core"), BTreeSet::from(["crmd"]));
    assert_eq!(users_of("crmd"), BTreeSet::new());
}
