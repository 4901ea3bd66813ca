//! The same command lines on a document of schema 4.0, beside what Pacemaker 3.0.2 made of them.
//!
//! Debian does not have that release, so `tests/tools/commands-3.answers` keeps a digest of its exit status, its standard
//! output and the document afterwards, for the lines of `tests/tools/commands` and `tests/tools/commands-3`. With
//! `CRM_PACEMAKER_3` set to a directory with its programs the answers are recorded anew.

use std::fmt::Write as _;
use std::path::Path;

use crm_tests::harness::Test;
use libtest_mimic::Failed;
use sha2::{Digest as _, Sha256};

use super::{CLUSTER, COMMANDS, Trace, our_tools, run};

const NEWER_COMMANDS: &str = include_str!("../../../tools/commands-3");
/// To record the lines after this one too, move it to the end of its file.
const END_OF_RECORDED: &str = "# From here on, no answers of Pacemaker 3 are recorded.";
const ANSWERS: &str = include_str!("../../../tools/commands-3.answers");

/// Lines that have one of these words are not compared, and why.
const APART: &[(&[&str], &str)] = &[
    (
        &["--version", "-X 105 --output-as", "-X 5 --output-as", "-X '<cib>"],
        "no document says which release is meant",
    ),
    (
        &[
            "--attr-value",
            "--text-fancy",
            "crm_resource -G",
            "-d missing",
            "-r ip -D",
            "-r box",
            "-r missing",
        ],
        "scripts of older releases go on working",
    ),
    (
        &["crm_verify -L", "crm_verify -x", "crm_verify -p", "--xml-pipe"],
        "older names of options are no fault here",
    ),
    (
        &[
            "/nonexistent",
            "-o nonsense",
            "crm_diff -o cluster.xml$",
            "-n counter",
            "/@id",
            "--no-version > patch",
        ],
        "the answer of older releases is kept",
    ),
    (
        &["--list-", "--show-metadata", "--validate ", "--force-", "ha_logger"],
        "the answer depends on the machine",
    ),
    (&["-g cpu -z", "--show-access"], "the original fails"),
    (&["--lifetime=P", "-u P", "iso8601 -n", "--now"], "the answer depends on the time"),
];

fn cluster() -> String {
    CLUSTER.replacen("pacemaker-3.9", "pacemaker-4.0", 1).replacen("3.16.1", "3.20.5", 1)
}

fn digest(trace: &Trace) -> String {
    let all = Sha256::digest(format!("{:?}\n{}\n{}", trace.code, trace.out, trace.document));
    all[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}

fn lines() -> impl Iterator<Item = &'static str> {
    let is_apart = |line: &str| {
        APART.iter().flat_map(|(words, _)| *words).any(|word| format!("{line}$").contains(word))
    };
    let recorded = COMMANDS.lines().take_while(|line| *line != END_OF_RECORDED);
    let all = recorded.filter(move |line| !is_apart(line)).chain(NEWER_COMMANDS.lines());
    all.filter(|line| !line.is_empty() && !line.starts_with(['#', '~']))
}

/// One for each line, or one that records.
pub fn tests() -> Vec<Test> {
    if let Some(tools) = std::env::var_os("CRM_PACEMAKER_3") {
        return vec![Test::new("release 3: recording", move || record(Path::new(&tools)))];
    }
    lines().map(|line| Test::new(format!("release 3: {line}"), move || check(line))).collect()
}

fn record(tools: &Path) -> Result<(), Failed> {
    let mut answers = String::new();
    for line in lines() {
        writeln!(answers, "{} {line}", digest(&run(line, tools, &cluster())?))?;
    }
    Ok(std::fs::write(
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tools/commands-3.answers"),
        answers,
    )?)
}

fn check(line: &str) -> Result<(), Failed> {
    let mut answers = ANSWERS.lines().filter_map(|answer| answer.split_once(' '));
    let (theirs, _) =
        answers.find(|(_, asked)| *asked == line).ok_or("no answer is recorded for this line")?;
    let ours = run(line, our_tools()?.path(), &cluster())?;
    if digest(&ours) == theirs {
        Ok(())
    } else {
        Err(format!("Pacemaker 3.0.2 has another answer than {ours:#?}").into())
    }
}
