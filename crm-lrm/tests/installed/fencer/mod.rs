//! A device is asked what Pacemaker's fencer asks it.
//!
//! `answers.jsonl` has what Pacemaker 2.1.5 did with devices made at random. Where its fencer is
//! installed it is asked live about others, and about devices of every agent and plug-in that this machine has;
//! `FENCER_SEED` and `FENCER_CASES` (for each agent then) choose them. To write the file anew:
//!
//!     FENCER_RECORD=1 STONITH_ADMIN=/usr/sbin/stonith_admin cargo test --workspace --test installed fencer::

mod cases;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cases::{Answer, Case, cases};
use crm_lrm::operation::AgentName;
use crm_lrm::{FenceAction, FenceDevice};
use crm_tests::harness::Test;
use crm_tests::skip::{self, Skip};
use libtest_mimic::Failed;

use crate::common::{self, Bench};

const AGENT: &str = include_str!("agent.sh");
const ANSWERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/installed/fencer/answers.jsonl");
const ASK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/installed/fencer/ask.sh");
const FENCER: &str = "/usr/lib/pacemaker/pacemaker-fenced";
const AGENTS: &[&str] = &["both", "port", "plug", "bare", "noreboot", "nolist", "trusted", "noon"];
/// Where our executor is asked at a time.
const PLACES: usize = 16;
/// How many of Pacemaker's fencers are asked at a time.
const FENCERS: usize = 8;
/// For a device; all of them answer at once.
const LONG: Duration = Duration::from_secs(600);

pub fn tests() -> Vec<Test> {
    let recorded = Test::new("what_pacemaker_asked_is_asked", || {
        let text = std::fs::read_to_string(ANSWERS).map_err(|e| e.to_string())?;
        let known = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        compare(known, None)
    });
    let live = Test::needing("the_fencer_asks_the_same", stonith_admin, |program| {
        let record = std::env::var_os("FENCER_RECORD").is_some();
        let seed = number("FENCER_SEED").unwrap_or(if record { 1 } else { 2 });
        let count = number("FENCER_CASES").unwrap_or(if record { 240 } else { 40 });
        let cases = cases(seed, usize::try_from(count).unwrap());
        let answers = ask_pacemaker(&program, &cases, None);
        let known: Vec<(Case, Answer)> = cases.into_iter().zip(answers).collect();
        if record {
            let lines = known.iter().map(|known| serde_json::to_string(known).unwrap() + "\n");
            std::fs::write(ANSWERS, lines.collect::<String>()).unwrap();
        }
        compare(known, None)
    });
    let every = Test::needing("every_agent_is_asked_the_same", stonith_admin, |program| {
        every_agent(&program)
    });
    vec![recorded, live, every]
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// Devices of every agent and plug-in that there is here, with a stand-in in its place.
fn every_agent(stonith_admin: &Path) -> Result<(), Failed> {
    let known = tempfile::tempdir()?;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/installed/fencer/known.sh");
    Command::new("sh").arg(script).arg(known.path()).output()?;
    let entries = |part: &str| -> Vec<PathBuf> {
        let found = std::fs::read_dir(known.path().join(part)).into_iter().flatten().flatten();
        let mut paths: Vec<PathBuf> = found.map(|entry| entry.path()).collect();
        paths.sort();
        paths
    };
    let (seed, count) = (number("FENCER_SEED").unwrap_or(1), number("FENCER_CASES").unwrap_or(2));
    let mut cases = Vec::new();
    for path in entries("metadata").into_iter().chain(entries("names")) {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        let text = std::fs::read_to_string(&path)?;
        let is_external = Path::new("/usr/lib/stonith/plugins/external").join(&name).exists();
        let mut on_target = false;
        let (agent, names) = match name.starts_with("fence_") {
            true => {
                let described = crm_lrm::metadata::parse(&text);
                let one = |(name, value): (&String, &String)| name == "on_target" && value == "1";
                on_target = described.actions.iter().any(|a| a.attributes.iter().any(one));
                (name, described.parameters.into_iter().map(|p| p.name).collect())
            }
            // The file of a library; and one that the fencer cannot load (docs/reference/fencing.md).
            false if name.ends_with(".so") || name == "drac3" => continue,
            false => {
                let agent = if is_external { format!("external/{name}") } else { name };
                (agent, text.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
            }
        };
        let some = cases::cases_of(&agent, &names, seed, usize::try_from(count)?);
        // The fencer alone is no node of its own: it lets nobody be switched on who has to do that there.
        cases.extend(some.into_iter().filter(|case| !(on_target && case.action == "on")));
    }
    let answers = ask_pacemaker(stonith_admin, &cases, Some(known.path()));
    let asked = answers.iter().filter(|answer| !answer.asked.is_empty()).count();
    writeln!(std::io::stderr(), "{} devices, {asked} of them were asked", cases.len())?;
    compare(cases.into_iter().zip(answers).collect(), Some(known.path()))
}

/// Pacemaker's `stonith_admin`, or why it cannot be asked. Ours may go by the same name.
fn stonith_admin() -> Result<PathBuf, Skip> {
    let program = std::env::var("STONITH_ADMIN").unwrap_or("/usr/sbin/stonith_admin".into());
    skip::root()?;
    skip::files(&[FENCER, &program])?;
    let program = PathBuf::from(program);
    let is_original =
        program.canonicalize().is_ok_and(|path| path.file_name() == program.file_name());
    skip::unless(is_original, format!("{} is not Pacemaker's", program.display()))?;
    Ok(program)
}

/// Writes the stand-in under all its names, and under those of the agents that are `known`.
fn install(directory: &Path, known: Option<&Path>) {
    let names = |part: &str| -> Vec<String> {
        let found = known.and_then(|known| std::fs::read_dir(known.join(part)).ok());
        let found = found.into_iter().flatten().flatten();
        found.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
    };
    for part in ["sbin", "external", "stonith2"] {
        std::fs::create_dir_all(directory.join(part)).unwrap();
    }
    if let Some(known) = known {
        std::os::unix::fs::symlink(known, directory.join("known")).unwrap();
        let (mut programs, mut plugins) = (vec!["stonith".to_owned()], Vec::new());
        programs.extend(names("metadata"));
        for name in names("names") {
            match name.ends_with(".so") {
                true => std::fs::write(directory.join("stonith2").join(name), "").unwrap(),
                false if known.join("real").join(&name).exists() => plugins.push(name),
                false => {}
            }
        }
        for (part, names) in [("sbin", programs), ("external", plugins)] {
            names.iter().for_each(|name| stand_in(&directory.join(part).join(name)));
        }
    }
    for name in AGENTS {
        stand_in(&directory.join("sbin").join(format!("fence_t_{name}")));
    }
    stand_in(&directory.join("external/t"));
}

fn stand_in(path: &Path) {
    std::fs::write(path, AGENT).unwrap();
    common::chmod(path, 0o755);
}

/// What the stand-in has written down, without repetitions: how long a device that fails is asked again
/// is another question.
fn asked(log: &Path) -> Vec<Vec<String>> {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let questions = text.split("\n\n").filter(|question| !question.trim().is_empty());
    let mut asked: Vec<Vec<String>> = questions.map(meaning).collect();
    asked.dedup();
    asked
}

/// The lines as an agent understands them: `port` is the old name of `plug`, and the last one counts.
fn meaning(question: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for line in question.lines().filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once('=').unwrap_or((line, ""));
        let name = if name == "port" { "plug" } else { name };
        // A word stands where it stands.
        if name != "word" {
            lines.retain(|known| known.split('=').next() != Some(name));
        }
        lines.push(format!("{name}={value}"));
    }
    lines.sort_by_key(|line| line.split('=').next().map(str::to_owned));
    lines
}

/// Asks several fencers at a time, each in namespaces of its own: they mostly wait between two tries.
fn ask_pacemaker(stonith_admin: &Path, cases: &[Case], known: Option<&Path>) -> Vec<Answer> {
    let share = cases.len().div_ceil(FENCERS).max(1);
    std::thread::scope(|scope| {
        let shares = cases.chunks(share);
        let asked: Vec<_> =
            shares.map(|part| scope.spawn(|| ask_fencer(stonith_admin, part, known))).collect();
        asked.into_iter().flat_map(|answers| answers.join().unwrap()).collect()
    })
}

fn ask_fencer(stonith_admin: &Path, cases: &[Case], known: Option<&Path>) -> Vec<Answer> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    install(path, known);
    let quoted = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
    let mut script = String::new();
    for (number, case) in cases.iter().enumerate() {
        let option = match &*case.action {
            "on" => "-U",
            "off" => "-F",
            _ => "-B",
        };
        let params =
            case.params.iter().map(|(n, v)| format!(" -o {}", quoted(&format!("{n}={v}"))));
        writeln!(
            script,
            "rm -f \"$dir/asked\"\n\"$STONITH_ADMIN\" -R d{number} -a {}{}\n\
             if \"$STONITH_ADMIN\" {option} {} -t 900 2> /dev/null; then echo; fi > \"$dir/{number}.ok\"\n\
             cp \"$dir/asked\" \"$dir/{number}.asked\" 2> /dev/null || true\n\
             \"$STONITH_ADMIN\" -D d{number}",
            quoted(&case.agent),
            params.collect::<String>(),
            quoted(&case.host),
        )
        .unwrap();
    }
    std::fs::write(path.join("cases"), script).unwrap();
    let done = Command::new("unshare")
        .args(["--net", "--mount", "--ipc", "sh", ASK])
        .arg(path)
        .env("STONITH_ADMIN", stonith_admin)
        .output()
        .unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let answer = |number: usize| Answer {
        asked: asked(&path.join(format!("{number}.asked"))),
        success: std::fs::metadata(path.join(format!("{number}.ok"))).unwrap().len() > 0,
    };
    (0..cases.len()).map(answer).collect()
}

/// Asks the same by our executor, in several places at a time: who fails is asked again after a second.
fn compare(known: Vec<(Case, Answer)>, agents: Option<&Path>) -> Result<(), Failed> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let count = known.len();
    let wrong: Vec<String> = runtime.block_on(async {
        let share = known.len().div_ceil(PLACES).max(1);
        let places: Vec<_> = known
            .chunks(share)
            .map(|part| tokio::spawn(differences(part.to_vec(), agents.map(Path::to_owned))))
            .collect();
        let mut wrong = Vec::new();
        for place in places {
            wrong.extend(place.await.unwrap());
        }
        wrong
    });
    match wrong.len() {
        0 => Ok(()),
        some => Err(format!("{some} of {count} are asked otherwise:\n{}", wrong.concat()).into()),
    }
}

async fn differences(known: Vec<(Case, Answer)>, agents: Option<PathBuf>) -> Vec<String> {
    let bench = Bench::new();
    install(&bench.path(""), agents.as_deref());
    let mut wrong = Vec::new();
    for (number, (case, theirs)) in known.into_iter().enumerate() {
        let _ = std::fs::remove_file(bench.path("asked"));
        let success = ask_ours(&bench, number, &case).await;
        let mut ours = Answer { asked: asked(&bench.path("asked")), success };
        for question in &mut ours.asked {
            // Agents that look for a program of another project are told where ours is.
            question.retain(|line| {
                let name = line.split('=').next().unwrap_or_default();
                !matches!(name, "corosync_cmap_path" | "sbd_path") || case.params.contains_key(name)
            });
        }
        if ours != theirs {
            wrong.push(format!("{case:?}\n  theirs {theirs:?}\n  ours   {ours:?}\n"));
        }
    }
    wrong
}

/// As the daemon does it.
async fn ask_ours(bench: &Bench, number: usize, case: &Case) -> bool {
    let device = FenceDevice {
        id: format!("d{number}"),
        agent: AgentName::parse(&format!("stonith:{}", case.agent)).unwrap(),
        params: case.params.clone(),
    };
    let actions: BTreeMap<&str, FenceAction> =
        [("on", FenceAction::On), ("off", FenceAction::Off), ("reboot", FenceAction::Reboot)]
            .into();
    let action = actions[&*case.action];
    if action == FenceAction::On && !bench.lrm.knows(&device, action).await {
        return false;
    }
    bench.lrm.can_fence(&device, &case.host, LONG).await == Ok(true)
        && bench.lrm.fence(&device, action, &case.host, LONG).await.confirmed()
}
