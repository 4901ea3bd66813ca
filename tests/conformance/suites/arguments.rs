//! Generated argument lists, given to this shell and to crmsh. Both must store the same values.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};

use crm_tests::harness::Test;
use crm_tests::skip::{self, Skip};

use crate::{CRM, pacemaker};

const CRMSH: &str = "/usr/sbin/crm";

const CIB: &str = "<cib validate-with='pacemaker-3.9' admin_epoch='0' epoch='1' num_updates='0'><configuration>\
    <crm_config><cluster_property_set id='cib-bootstrap-options'><nvpair id='f' name='stonith-enabled' value='false'/>\
    </cluster_property_set></crm_config><nodes/><resources>\
    <primitive id='r' class='ocf' provider='pacemaker' type='Dummy'/></resources><constraints/></configuration>\
    <status/></cib>";

/// Each generated value joins two of these. crmsh cannot read back a value that ends with a backslash.
const PIECES: [&str; 12] =
    ["a", "/x", " ", "b  c", "k=v", "'", "\"", "\\z", "$#", "-o ", ";&<", " meta "];

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    vec![
        Test::asserting("pairs", crmsh, |()| pairs()),
        Test::asserting("single_values", crmsh, |()| single_values()),
    ]
}

fn crmsh() -> Result<(), Skip> {
    let is_script = std::fs::read(CRMSH).is_ok_and(|content| content.starts_with(b"#!"));
    skip::unless(is_script, "needs the package crmsh")?;
    pacemaker("/usr/sbin/cibadmin")
}

/// The arguments of a program that splits a line at each space.
fn split(line: &str) -> Vec<String> {
    line.split(' ').map(String::from).collect()
}

/// The ways in which callers pass a value. Without enclosing quotes, crmsh loses most quotes and backslashes.
fn spellings(value: &str) -> Vec<Vec<String>> {
    let escaped = value.replace('\\', "\\\\").replace('"', "\\\"");
    let mut all = vec![split(&format!("\"{escaped}\""))];
    if !value.contains('\'') {
        all.push(split(&format!("'{value}'")));
    }
    if !value.contains(['"', '\'', '\\']) {
        all.push(vec![value.into()]);
        all.push(vec![format!("\"{value}\"")]);
    }
    all
}

/// The values in the CIB after a command, by the ID of their set and their name.
fn stored(program: &str, arguments: &[String]) -> BTreeMap<String, String> {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("cib.xml");
    std::fs::write(&file, CIB).unwrap();

    let mut command = Command::new(program);
    command.arg("-F").args(arguments).stdin(Stdio::null()).env_clear();
    command
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .env("HOME", home.path())
        .env("CIB_file", &file);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{program} {arguments:?}: {output:?}");
    values(&file)
}

fn values(file: &Path) -> BTreeMap<String, String> {
    let cib = crm_core::cib::parse(&std::fs::read_to_string(file).unwrap()).unwrap();
    let mut all = BTreeMap::new();
    for set in cib.descendants() {
        for pair in set.children_named("nvpair") {
            let name = format!(
                "{} {}",
                set.id().unwrap_or_default(),
                pair.attr("name").unwrap_or_default()
            );
            all.insert(name, pair.attr("value").unwrap_or_default().to_string());
        }
    }
    all
}

fn compare(arguments: &[String], count: usize) {
    let theirs = stored(CRMSH, arguments);
    let ours = stored(CRM, arguments);

    for (name, value) in &theirs {
        assert_eq!(ours.get(name), Some(value), "{name}");
    }
    assert_eq!([ours.len(), theirs.len()], [count + 1; 2], "with stonith-enabled");
}

/// One command has many values, because crmsh takes a second to start.
fn pairs() {
    let commands = [
        "configure primitive p ocf:pacemaker:Dummy params",
        " configure primitive \"p\" 'ocf:pacemaker:Dummy' meta",
        "configure property $id=\"cib-bootstrap-options\"",
        "configure rsc_defaults $id='rsc-options'",
    ];
    for (command, beginnings) in commands.into_iter().zip(PIECES.chunks(3)) {
        let values =
            beginnings.iter().flat_map(|first| PIECES.map(|second| format!("{first}{second}")));
        let all: Vec<Vec<String>> = values.flat_map(|value| spellings(&value)).collect();
        let count = all.len();

        let mut arguments = split(command);
        for (number, mut parts) in all.into_iter().enumerate() {
            parts[0].insert_str(0, &format!("name{number}="));
            arguments.extend(parts);
            arguments.extend((number % 5 == 0).then(String::new));
        }
        compare(&arguments, count);
    }
}

fn single_values() {
    let primitive = "configure primitive p ocf:pacemaker:Dummy params fake='x'";
    compare(&split(&format!("{primitive} op monitor interval=\"10s\"")), 1);

    for parts in
        ["/x", "two words"].into_iter().flat_map(|value| spellings(value).into_iter().take(2))
    {
        compare(&[split("resource param r set envfile"), parts, split("")].concat(), 1);
    }
}
