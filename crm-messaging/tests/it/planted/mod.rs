//! Does the simulation find errors? Known ones are planted into a copy of this crate, one at a time, and
//! the random runs of `ring_sim` must fail with its symptom within a stated number of seeds.
//!
//! `cargo test --workspace --test it planted:: -- --ignored --nocapture` builds the copy once, with
//! all errors in it and none at work; `RING_PLANTED` chooses one there.

mod bugs;

use std::fs;
use std::ops::Range;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Output};

use bugs::{BUGS, Bug};

const CRATE: &str = env!("CARGO_MANIFEST_DIR");

/// The search for an error ends with the first batch of seeds that finds it. All failures of a batch are listed.
const BATCH: u64 = 20;

/// What the copy has in addition.
const CHOICE: &str = r#"
/// Whether the error with that number is at work.
pub(crate) fn planted(number: usize) -> bool {
    static CHOSEN: std::sync::LazyLock<Option<usize>> =
        std::sync::LazyLock::new(|| std::env::var("RING_PLANTED").ok()?.parse().ok());
    *CHOSEN == Some(number)
}
"#;

#[test]
fn every_error_has_one_place_in_the_source() {
    for bug in BUGS {
        let text = fs::read_to_string(Path::new(CRATE).join("src").join(bug.file)).unwrap();
        assert_eq!(text.matches(bug.right).count(), 1, "{}: {}", bug.file, bug.right);
        assert!(bug.wrong.contains("PLANTED"), "{}", bug.what);
    }
}

/// Links to everything in a directory but `except`.
fn link(from: &Path, to: &Path, except: &[&str]) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let name = entry.unwrap().file_name();
        if !except.iter().any(|except| name == *except) {
            symlink(from.join(&name), to.join(&name)).unwrap();
        }
    }
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        let target = to.join(path.file_name().unwrap());
        if path.is_dir() {
            copy(&path, &target);
        } else {
            fs::copy(&path, &target).unwrap();
        }
    }
}

/// A workspace in which this crate has all the errors.
fn plant(field: &Path) {
    let _ = fs::remove_dir_all(field);
    let workspace = Path::new(CRATE).parent().unwrap();
    link(workspace, field, &["target", ".git", "crm-messaging"]);
    let copied = field.join("crm-messaging");
    link(Path::new(CRATE), &copied, &["src"]);
    copy(&Path::new(CRATE).join("src"), &copied.join("src"));
    for (number, bug) in BUGS.iter().enumerate() {
        let path = copied.join("src").join(bug.file);
        let wrong = bug.wrong.replace("PLANTED", &format!("crate::planted({})", number + 1));
        let text = fs::read_to_string(&path).unwrap().replacen(bug.right, &wrong, 1);
        fs::write(&path, text).unwrap();
    }
    let root = copied.join("src/lib.rs");
    let text = fs::read_to_string(&root).unwrap() + CHOICE;
    fs::write(root, text).unwrap();
}

fn run(field: &Path, arguments: &[&str], planted: usize, seeds: Range<u64>) -> Output {
    Command::new(env!("CARGO"))
        .args(["test", "--package", "crm-messaging", "--test", "it"])
        .args(arguments)
        .current_dir(field)
        .env("CARGO_TARGET_DIR", field.with_file_name("planted-target"))
        .env("RING_PLANTED", planted.to_string())
        .env("CRM_SEEDS", format!("{seeds:?}"))
        .env_remove("CRM_SECONDS")
        .output()
        .unwrap()
}

/// The seeds that a run lists as failed, with their messages.
fn failures(output: &Output) -> Vec<(u64, String)> {
    let text = String::from_utf8_lossy(&output.stdout);
    let failure = |line: &str| {
        let (seed, message) = line.strip_prefix("seed ")?.split_once(": ")?;
        Some((seed.parse().ok()?, message.to_owned()))
    };
    text.lines().filter_map(failure).collect()
}

#[test]
#[ignore = "builds the crate once more: run it with --ignored"]
fn random_runs_find_every_planted_error() {
    let field = Path::new(env!("CARGO_TARGET_TMPDIR")).join("planted");
    plant(&field);
    let built = run(&field, &["--no-run"], 0, 0..1);
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    let mut missed: Vec<&str> = Vec::new();
    for (number, bug) in BUGS.iter().enumerate() {
        let Bug { what, test, seeds, symptom, .. } = bug;
        let arguments = ["--", "--exact", &format!("ring_sim::{test}")];
        let batches = (0..seeds.div_ceil(BATCH)).map(|batch| batch * BATCH..(batch + 1) * BATCH);
        let mut others = Vec::new();
        let found = batches
            .flat_map(|batch| failures(&run(&field, &arguments, number + 1, batch)))
            .inspect(|failure| others.push(failure.clone()))
            .find(|(_, message)| message.contains(symptom));
        match &found {
            Some((seed, message)) => {
                println!("found by seed {seed} of {seeds}: {what}: {message:.100}")
            }
            None => {
                println!("NOT FOUND in {seeds} seeds: {what} ({test}); other failures: {others:#?}")
            }
        }
        missed.extend(found.is_none().then_some(what));
    }
    let _ = fs::remove_dir_all(&field);
    assert!(missed.is_empty(), "not found: {missed:#?}");
}
