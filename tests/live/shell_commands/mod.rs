//! Every command of the shell's table, once and for real, beside two daemons: nothing is a stub, an
//! exit status is a documented one, and what cannot exist says why.

mod table;

use std::io::Write as _;
use std::process::Output;

use crm_shell::table::{Action, Found, Level, available, find};
use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage};
use table::{ANY, TABLE, Try};

const DUMMY: &str = "/usr/lib/ocf/resource.d/pacemaker/Dummy";

const SCENES: &[Scene] = &[Scene {
    name: "every_command_does_something_or_says_why_not",
    needs: &[DUMMY, "/usr/lib/ocf/resource.d/pacemaker/Stateful"],
    users: false,
    play: commands,
}];

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, || Stage::new(&[&["c1", "c2"]], &[]))
}

const START: &str = "property stonith-enabled=false\n\
    primitive d ocf:pacemaker:Dummy params fake=x op monitor interval=10s op start timeout=20s interval=0\n\
    primitive e ocf:pacemaker:Dummy op monitor interval=10s\n\
    primitive f ocf:pacemaker:Dummy op monitor interval=10s\n\
    group g e f\n\
    primitive s ocf:pacemaker:Stateful op monitor interval=10s role=Promoted op monitor interval=11s role=Unpromoted\n\
    clone cs s meta promotable=true\n\
    location at d 10: c1\n\
    rsc_ticket needs t1: d loss-policy=stop\n\
    rsc_defaults resource-stickiness=100";

fn commands(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["c1", "c2"])?;
    stage.configure("c1", START)?;
    stage.rest(&["c1", "c2"])?;
    let tried: Vec<_> = TABLE.iter().filter_map(|t| reached(t.0)).collect();
    let mut wrong: Vec<String> = Level::ALL
        .iter()
        .flat_map(|level| available(*level).map(|c| (*level, c)))
        .filter(|(_, c)| !matches!(c.action, Action::Level(_)))
        .filter(|(level, c)| {
            let everywhere = crm_shell::table::EVERYWHERE.iter().any(|e| e.name == c.name);
            !tried.contains(&(if everywhere { Level::Root } else { *level }, c.name))
        })
        .map(|(level, c)| format!("{} {} is not tried", level.name(), c.name))
        .collect();
    // For whoever wants to read all of it.
    let record = std::env::var_os("CRM_RECORD").map(std::fs::File::create);
    let mut record = record.transpose()?;
    for Try(line, exit, says) in TABLE {
        let output = crm(stage, line)?;
        let said = text(&output);
        if let Some(file) = &mut record {
            writeln!(file, "$ crm {line}\n{said}")?;
        }
        let code = output.status.code();
        let as_wanted = code == Some(*exit) || *exit == ANY && matches!(code, Some(0 | 1));
        if !as_wanted || !said.contains(says) || is_broken(&said) {
            wrong.push(format!("crm {line}: {}: {said:?}", output.status));
        }
    }
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join("\n").into()) }
}

/// A line of the table, without anybody to answer.
fn crm(stage: &Stage, line: &str) -> Result<Output, Failed> {
    let script = format!("cd && EDITOR=true timeout 100 crm {line} < /dev/null");
    stage.run("c1", &["sh", "-c", &script])
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

fn is_broken(said: &str) -> bool {
    ["panicked", "not implemented", "not yet implemented", "RUST_BACKTRACE"]
        .iter()
        .any(|sign| said.contains(sign))
}

/// The level and the command that a line leads to.
fn reached(line: &str) -> Option<(Level, &'static str)> {
    let mut level = Level::Root;
    for word in line.split(' ').filter(|w| !w.starts_with('-')) {
        match find(level, word, false) {
            Found::Exact(c) | Found::Old(c) => match c.action {
                Action::Level(below) => level = below,
                _ => return Some((level, c.name)),
            },
            _ => return None,
        }
    }
    None
}
