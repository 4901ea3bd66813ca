//! The commands that agents and scripts call, beside those of Pacemaker, on the same file.
//!
//! `tests/tools/commands` has the command lines. Each is run by both, each time on a fresh copy of
//! `tests/tools/cluster.xml` named by `CIB_file`. Both must print the same, end with the same code and
//! leave the same configuration. Where we differ on purpose the line begins with `~` and the
//! reason stands above it; such a line fails when both have come to agree. Every option that the
//! help of an original names occurs in a line, or is named in `APART` with a reason.

mod newer;

use std::fs;
use std::io::Error;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

use crm_core::cib::{Child, Element, Version, parse};
use crm_tests::conformance::Suite;
use crm_tests::harness::Test;
use crm_tests::skip::{self, Skip};
use crm_tools::compat::tools::TOOLS;
use libtest_mimic::Failed;

use crate::{CRM, pacemaker};

/// Where Debian has the originals.
const REFERENCE: &str = "/usr/sbin";
const COMMANDS: &str = include_str!("../../../tools/commands");
const CLUSTER: &str = include_str!("../../../tools/cluster.xml");

/// The commands that agents call (`crm_mon` has a test of its own).
const CALLED_BY_AGENTS: [&str; 16] = [
    "attrd_updater",
    "cibadmin",
    "crm_attribute",
    "crm_diff",
    "crm_error",
    "crm_failcount",
    "crm_master",
    "crm_node",
    "crm_resource",
    "crm_rule",
    "crm_shadow",
    "crm_standby",
    "crm_ticket",
    "crm_verify",
    "ha_logger",
    "iso8601",
];

/// Options that no line has, by tool and beginning, and why.
const APART: &[(&str, &str, &str)] = &[
    ("", "--help", "what the helps say is our own; that there is one is looked at"),
    (
        "attrd_updater",
        "-",
        "the original needs its daemon; tools/attributes has what it says with one",
    ),
];

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    let lines = COMMANDS.lines().filter(|l| !l.is_empty() && !l.starts_with('#'));
    let tools = CALLED_BY_AGENTS.into_iter().map(coverage);
    [verdicts()]
        .into_iter()
        .chain(tools)
        .chain(lines.map(comparison))
        .chain(newer::tests())
        .collect()
}

/// Every option of a tool is compared by some line, or there is a reason why not; then ours knows
/// it at least.
fn coverage(tool: &'static str) -> Test {
    Test::needing(
        format!("every option of {tool} is compared"),
        move || original(tool),
        move |original| {
            let wrong = |e: Error| Failed::from(e.to_string());
            let own = tempfile::tempdir().map_err(wrong)?;
            symlink(CRM, own.path().join(tool)).map_err(wrong)?;
            let own = own.path().join(tool);
            let known: Vec<String> =
                options(&own, 6).map_err(wrong)?.into_iter().flatten().collect();
            let used = used_options(tool);
            let helps = |name: &String| {
                let output = Command::new(&own).arg(name).stdin(Stdio::null()).output();
                output.is_ok_and(|o| o.status.success() && !o.stdout.is_empty())
            };
            let excused = |names: &[String]| {
                let mut of = APART.iter().filter(|(of, _, _)| of.is_empty() || *of == tool);
                of.any(|(_, begin, _)| match names.iter().find(|n| n.starts_with(begin)) {
                    Some(name) if *begin == "--help" => helps(name),
                    Some(_) => names.iter().all(|n| known.contains(n)),
                    None => false,
                })
            };
            let missing: Vec<String> = options(&original, 2)
                .map_err(wrong)?
                .into_iter()
                .filter(|names| !names.iter().any(|n| used.contains(n)) && !excused(names))
                .map(|names| names.join(", "))
                .collect();
            if missing.is_empty() {
                Ok(())
            } else {
                Err(format!("not compared: {missing:?}").into())
            }
        },
    )
}

/// The options that a tool's help names, each with all its forms. Lines that are indented further
/// than `indent` go on with what stands above them.
fn options(tool: &Path, indent: usize) -> Result<Vec<Vec<String>>, Error> {
    let help = |word: &str| {
        let output = Command::new(tool).arg(word).stdin(Stdio::null()).output()?;
        Ok::<_, Error>(String::from_utf8_lossy(&output.stdout).into_owned())
    };
    // Older tools take the longer word for an unknown option.
    let mut text = help("--help-all")?;
    if text.lines().filter(|l| l.trim_start().starts_with('-')).count() < 3 {
        text = help("--help")?;
    }
    let option = |line: &str| {
        let begins = line.len() - line.trim_start().len() <= indent;
        let words = if begins { line.trim_start() } else { "" }.split(['=', ' ', '\t', '[']);
        let forms = words.take_while(|w| w.starts_with('-')).map(|w| w.trim_end_matches(','));
        let forms = forms.filter(|w| w.trim_matches('-').starts_with(|c: char| c != '>'));
        forms.map(str::to_owned).collect::<Vec<String>>()
    };
    Ok(text.lines().map(option).filter(|forms| !forms.is_empty()).collect())
}

/// The options that lines give a tool.
fn used_options(tool: &str) -> Vec<String> {
    let lines = COMMANDS.lines().filter(|l| !l.starts_with('#'));
    let calls = lines.flat_map(|l| l.split([';', '|', '&']));
    let mut used = Vec::new();
    for call in calls {
        let words = call.split_whitespace().skip_while(|w| *w != tool).skip(1);
        for word in words.filter(|w| w.starts_with('-')) {
            let long = word.starts_with("--");
            let form = if long { word.split('=').next() } else { word.get(..2) };
            used.extend(form.map(str::to_owned));
        }
    }
    used
}

/// A line that needs something which is not installed is ignored.
fn comparison(line: &'static str) -> Test {
    let needs = move || {
        let words = || line.split(' ');
        let tools = words().filter(|word| TOOLS.iter().any(|(name, _)| name == word));
        tools.chain(["crm_attribute"]).try_for_each(|tool| original(tool).map(drop))?;
        let agents =
            words().any(|w| w.contains("ocf:pacemaker") || w.contains("alternatives=Dummy"));
        if agents { skip::files(&["/usr/lib/ocf/resource.d/pacemaker/Dummy"]) } else { Ok(()) }
    };
    Test::needing(line, needs, move |()| check(line))
}

/// `crm_verify` on every input of the scheduler's suite, and on some without what the cluster was
/// like: then only the configuration is judged.
fn verdicts() -> Test {
    let needs = || Suite::find().and_then(|suite| original("crm_verify").map(|_| suite));
    Test::needing("crm_verify of the scheduler's suite", needs, |suite| same_verdicts(&suite))
}

fn same_verdicts(suite: &Suite) -> Result<(), Failed> {
    let own = tempfile::tempdir()?;
    let ours = own.path().join("crm_verify");
    symlink(CRM, &ours)?;
    let bare = own.path().join("bare.xml");
    let judge = |program: &Path, file: &Path| -> Result<(Option<i32>, String, String), Error> {
        let mut command = Command::new(program);
        let output = command.arg("-x").arg(file).env("LC_ALL", "C").env("TZ", "UTC").output()?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok((output.status.code(), text(&output.stdout), text(&output.stderr)))
    };
    let theirs = Path::new(REFERENCE).join("crm_verify");
    let mut failed = Vec::new();
    for (at, case) in suite.cases.iter().enumerate() {
        let whole = suite.input(case);
        let mut files = vec![whole.clone()];
        if at % 8 == 0 {
            let mut cib = parse(&fs::read_to_string(&whole)?)?;
            cib.nodes_mut()
                .retain(|node| !matches!(node, Child::Element(e) if e.name() == "status"));
            fs::write(&bare, cib.to_pretty())?;
            files.push(bare.clone());
        }
        for file in files {
            let (theirs, ours) = (judge(&theirs, &file)?, judge(&ours, &file)?);
            if theirs != ours {
                let part = if file == bare { " without a status" } else { "" };
                failed.push(format!("{}{part}\ntheirs: {theirs:?}\nours: {ours:?}", case.name));
            }
        }
    }
    if failed.is_empty() {
        Ok(())
    } else {
        Err(format!("{} verdicts differ\n{}", failed.len(), failed.join("\n")).into())
    }
}

/// Requires Pacemaker 2.1.5 and this program beside it.
fn original(tool: &str) -> Result<PathBuf, Skip> {
    static PACEMAKER: LazyLock<Result<(), Skip>> =
        LazyLock::new(|| pacemaker(&format!("{REFERENCE}/crm_attribute")));
    PACEMAKER.clone()?;
    let path = format!("{REFERENCE}/{tool}");
    skip::files(&[&path]).map(|()| path.into())
}

/// Everything that a run leaves behind.
#[derive(Debug, PartialEq, Eq)]
struct Trace {
    code: Option<i32>,
    out: String,
    errors: String,
    document: String,
}

fn check(line: &'static str) -> Result<(), Failed> {
    let (line, agree) = line.strip_prefix('~').map_or((line, true), |rest| (rest.trim(), false));
    let wrong = |e: Error| Failed::from(e.to_string());
    let own = our_tools().map_err(wrong)?;
    let theirs = run(line, Path::new(REFERENCE), CLUSTER).map_err(wrong)?;
    let mut ours = run(line, own.path(), CLUSTER).map_err(wrong)?;
    if line == "crm_resource --list-ocf-providers" {
        // Ours also lists the provider of the built-in agents.
        ours.out = ours.out.strip_prefix("crm\n").ok_or("the provider crm is not listed")?.into();
    }
    if (theirs == ours) == agree {
        return Ok(());
    }
    let verdict = if agree { "differ" } else { "agree: take the '~' away" };
    Err(format!("both {verdict}\ntheirs: {theirs:#?}\nours: {ours:#?}").into())
}

/// A directory in which our executable has the name of every tool.
fn our_tools() -> Result<tempfile::TempDir, Error> {
    let own = tempfile::tempdir()?;
    for (name, _) in TOOLS {
        symlink(CRM, own.path().join(name))?;
    }
    Ok(own)
}

fn run(line: &str, tools: &Path, cluster: &str) -> Result<Trace, Error> {
    let directory = tempfile::tempdir()?;
    let file: PathBuf = directory.path().join("cluster.xml");
    fs::write(&file, cluster)?;
    let output = Command::new("sh")
        .args(["-c", line])
        .current_dir(directory.path())
        .env_clear()
        .env("PATH", format!("{}:/usr/bin:/bin", tools.display()))
        .env("CIB_file", &file)
        .env("CIB_shadow_dir", directory.path())
        .env("HOME", directory.path())
        .env("LC_ALL", "C")
        .env("TZ", "UTC")
        .stdin(Stdio::null())
        .output()?;
    let place = directory.path().to_string_lossy().into_owned();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace(&place, "DIR");
    Ok(Trace {
        code: output.status.code(),
        // The second line of `--version` names each program's own origin.
        out: match line.ends_with(" --version") {
            true => text(&output.stdout).lines().take(1).collect(),
            false => text(&output.stdout),
        },
        errors: text(&output.stderr)
            .lines()
            .filter(|l| !is_debugging(l))
            .collect::<Vec<_>>()
            .join("\n"),
        document: document(&fs::read_to_string(&file)?).replace(&place, "DIR"),
    })
}

/// Pacemaker prints the whole document, with numbers before the lines, and what libxml says
/// about it before it refuses a change.
fn is_debugging(line: &str) -> bool {
    let numbered = line.trim_start().split_once(' ');
    numbered.is_some_and(|(number, _)| number.parse::<u32>().is_ok())
        || line.contains("Relax-NG validity error")
        || line.starts_with("(log_assertion_as)")
}

/// The document without what depends on the time or on the writer; of its version, whether it
/// has been raised.
fn document(text: &str) -> String {
    let (Ok(mut cib), Ok(before)) = (parse(text), parse(CLUSTER)) else { return text.to_string() };
    let raised = Version::of(&cib).configuration() > Version::of(&before).configuration();
    for name in ["cib-last-written", "update-origin", "update-client", "update-user"] {
        cib.remove_attr(name);
    }
    for name in ["admin_epoch", "epoch", "num_updates"] {
        cib.remove_attr(name);
    }
    cib.set_attr("raised", raised.to_string());
    if let Some(tickets) = cib.at_mut(&["status", "tickets"]) {
        tickets.children_mut().for_each(undate);
    }
    cib.to_pretty()
}

/// When a ticket was granted just now.
fn undate(ticket: &mut Element) {
    let granted = ticket.attr("last-granted").and_then(|t| t.parse::<u64>().ok());
    if granted.is_some_and(|time| time > 1_600_000_000) {
        ticket.set_attr("last-granted", "now");
    }
}
