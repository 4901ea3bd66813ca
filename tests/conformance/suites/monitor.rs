//! `crm_mon` beside Pacemaker's, on the same files: every option that shows something, in text, XML
//! and HTML. Both must print the same (but for the time and their own name) and end with the same
//! code.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use crm_tests::harness::Test;
use crm_tests::skip::{self, Skip};
use libtest_mimic::Failed;

use crate::{CRM, pacemaker};

/// Where Debian has the original.
const REFERENCE: &str = "/usr/sbin/crm_mon";
/// Where the documents are, if the original is installed too.
static DIRECTORY: LazyLock<Result<PathBuf, Skip>> = LazyLock::new(|| {
    let directory = skip::data("scheduler")?;
    pacemaker(REFERENCE).map(|()| directory)
});

/// Documents of the scheduler's suite: bundles, promotable clones, fail counts, remote nodes,
/// failures, health, maintenance.
const DOCUMENTS: &[&str] = &[
    "bundle-order-partial-stop",
    "promoted-failed-demote",
    "date-1",
    "failcount",
    "remote-move",
    "guest-node-cleanup",
    "unfence-startup",
    "clone-anon-failcount",
];

/// Command lines: every option of the manual page but `--daemonize`, which `shell_live` tests.
const LINES: &[&str] = &[
    "-1",
    "-1 -n",
    "-1 -r",
    "-1 -o",
    "-1 -t",
    "-1 -f",
    "-1 -A",
    "-1 -R",
    "-1 -b",
    "-1 -c",
    "-1 -D",
    "-1 -s",
    "-1 -n -r",
    "-1 -n -b",
    "-1 -r -b",
    "-1 -R -r -n",
    "-1 -R -b",
    "-1 -R -r -b",
    "-1 -n -r -b",
    "-1 -rnotfARc",
    "-1 --output-as=xml --exclude=bans",
    "-1 --output-as=html",
    "-X --exclude=bans",
    "-1 -m3",
    "-1 -m0",
    "-w",
    "-1 --include=all --exclude=bans",
    "-1 --exclude=all --include=nodes",
    "-1 --include=none,resources",
    "-1 -Q",
    "-1 -N",
    "-1 --output-as=xml",
    "-1 -L",
    "--one-shot --neg-locations=cli",
    "-1 --group-by-node --inactive",
    "-1 --failcounts --operations --timing-details",
    "-1 --tickets --show-node-attributes",
    "-1 --fence-history",
    "-1 --fence-history=2",
    "-1 -m",
    "-1 -m9",
    "-1 -mx",
    "-1 --hide-headers --show-detail",
    "--simple-status",
    "-1 --quiet",
    "--disable-ncurses -1",
    "--web-cgi",
    "--as-xml --exclude=bans",
    "-1 -I nodes,failures",
    "-1 -U nodes,summary",
    "-1 -I all -U bans,operations",
    "-1 --include=default --exclude=resources",
    "-1 --include=list",
    "-1 --exclude=list",
    "-1 --exclude=nonsense",
    "-1 --exclude=none",
    "-1 --exclude=default",
    "-1 -r --node=node1",
    "-1 -n --node=nobody",
    "-1 --output-as=xml --exclude=bans --node=node1",
    "-1 -r --resource=nothing",
    "-1 -f -o --resource=Fencing",
    "-1 --output-as=xml --exclude=bans --resource=Fencing",
    "-1 -h /dev/stdout",
    "--as-html=/dev/stdout -1",
    "-1 --output-as=html --html-cgi",
    "-1 --output-as=html --html-title=Ours --html-stylesheet=/own.css",
    "-1 --html-cgi",
    "-1 --html-title=Ours",
    "-1 --output-as=text --text-fancy",
    "-1 --output-as=xml --text-fancy",
    "-1 --output-as=console",
    "-1 --output-as=text --output-to=-",
    "-1 --output-to=/nonexistent/file",
    "-1 -i 3",
    "-1 --interval=3s",
    "-1 -i x",
    "-1 -p /tmp/none",
    "-1 --pid-file=/tmp/none",
    "-1 --external-agent=/bin/true --external-recipient=nobody",
    "-1 --watch-fencing",
    "-1 -V",
    "-1 --verbose -V",
    "--version",
    "-$",
    "-1 extra",
    "-1 --node",
    "-1 --output-as",
    "-1 --bogus",
    "-1 --include=nonsense",
    "-1 --output-as=nonsense",
];

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    let mut tests = Vec::new();
    for document in DOCUMENTS {
        for line in LINES {
            let needs = || DIRECTORY.clone();
            tests.push(Test::needing(format!("{document} {line}"), needs, move |directory| {
                compare(&directory.join(format!("xml/{document}.xml")), line)
            }));
        }
    }
    tests
}

fn compare(file: &Path, line: &str) -> Result<(), Failed> {
    let theirs = run(Command::new(REFERENCE), file, line)?;
    let mut own = Command::new(CRM);
    own.arg("crm_mon");
    let ours = run(own, file, line)?;
    // The original calls everything well in its exit status; monitoring has to see a warning.
    let theirs = if ours.1.starts_with("CLUSTER WARN") { (1, theirs.1) } else { theirs };
    if theirs == ours {
        return Ok(());
    }
    let differs = theirs.1.lines().zip(ours.1.lines()).find(|(t, o)| t != o);
    let text = format!("theirs, ours: {} {}, first: {differs:#?}", theirs.0, ours.0);
    Err(text.into())
}

/// The exit code, and what was printed without times and the program's own name.
fn run(mut command: Command, file: &Path, line: &str) -> Result<(i32, String), Failed> {
    let output = command
        .args(line.split(' '))
        .env("CIB_file", file)
        .env("TZ", "UTC")
        .env("LC_ALL", "C.UTF-8")
        .output()
        .map_err(|e| Failed::from(e.to_string()))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let told = text.lines().map(|l| {
        let own = ["Last updated", "<last_update", "request=", "api-version="];
        // The second line of `--version` names each program's own origin.
        let is_origin = matches!(line, "--version" | "-$") && !l.starts_with("Pacemaker ");
        if is_origin || own.iter().any(|o| l.contains(o)) { "" } else { l.trim_end() }
    });
    let mut told = told.collect::<Vec<_>>();
    // The order of bans is that of a hash table there.
    let ban = |l: &&str| l.contains("\tprevents ") || l.trim_start().starts_with("<ban ");
    for bans in told.chunk_by_mut(|a, b| ban(a) && ban(b)) {
        bans.sort_unstable();
    }
    let text = told.join("\n");
    Ok((output.status.code().unwrap_or(-1), text))
}
