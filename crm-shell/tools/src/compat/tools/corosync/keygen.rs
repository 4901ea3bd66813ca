//! `corosync-keygen`: a new key for the ring.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crm_client::{files, neighbours, paths};
use crm_lrm::BuiltIn;

use super::super::super::options::commands::{Commands, command};
use super::super::super::options::{Group, Value, opt};
use super::super::{Done, Failure, Run, Tool};
use crate::exit::Exit;
use crate::render::report::Style;

pub(in super::super) const KEYGEN: Tool = Tool {
    name: "corosync-keygen",
    purpose: "Generate the cluster key",
    groups: &[Group {
        title: "Options",
        options: &[
            opt('k', "key-file", Value::Required("FILE"), "Where it goes"),
            opt('s', "size", Value::Required("BYTES"), "Key size in bytes (default 256)"),
            opt(
                'r',
                "random-file",
                Value::Required("FILE"),
                "Source of random data (default /dev/urandom)",
            ),
            opt('h', "help", Value::None, "Show this"),
            opt('l', "less-secure", Value::None, ""),
        ],
    }],
    commands: Commands::last_given(&[command("")
        .uses("key-file size random-file")
        .ignores(&["less-secure"])]),
    style: Style::Plain,
    body: work,
};

/// Runs `corosync-keygen`.
pub(in super::super) fn keygen(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    super::main(&KEYGEN, arguments, carried)
}

/// What corosync takes, and our daemon.
const SIZES: std::ops::RangeInclusive<usize> = 128..=4096;

fn work(run: &mut Run<'_>) -> Done {
    let failure = |text: String| Failure::new(Exit::ERROR, format!("corosync-keygen: {text}"));
    let size = run.options.last("size").unwrap_or("256");
    let size = size.parse().ok().filter(|size| SIZES.contains(size)).ok_or_else(|| {
        failure(format!("a key has {} to {} bytes, not {size}", SIZES.start(), SIZES.end()))
    })?;
    let source = run.options.last("random-file").unwrap_or("/dev/urandom").to_string();
    let named = run.options.last("key-file").map(PathBuf::from);
    let target = named.clone().unwrap_or_else(paths::authkey);
    if named.is_none() && target.exists() {
        // The other nodes have this one: with a new one here, this node is alone.
        return Err(failure(format!("{} already exists; use -k to replace it", target.display())));
    }
    run.say(&format!(
        "Corosync Cluster Engine Authentication key generator.\nGathering {} bits for key from {source}.",
        size * 8
    ));
    let key = random(Path::new(&source), size).map_err(|e| failure(format!("{source}: {e}")))?;
    run.say(&format!("Writing corosync key to {}.", target.display()));
    let written = target.parent().map_or(Ok(()), std::fs::create_dir_all);
    let written = written.and_then(|()| files::replace(&target, &key, true));
    written.map_err(|e| failure(format!("{}: {e}", target.display())))?;
    if named.is_none() {
        neighbours::provide_key();
    }
    Ok(Exit::OK)
}

fn random(source: &Path, size: usize) -> std::io::Result<Vec<u8>> {
    let mut key = vec![0; size];
    File::open(source)?.read_exact(&mut key)?;
    Ok(key)
}
