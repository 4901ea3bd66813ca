//! `stonith_admin` says what Pacemaker's says, with the same device: `answers.txt` has its words.

use libtest_mimic::Failed;

use crate::stage::Stage;

use super::{HOSTS, begin, said};

const ANSWERS: &str = include_str!("answers.txt");
/// The device's agent.
pub const AGENT: (&str, &str) = ("/srv/fence_mock", include_str!("fence_mock.sh"));
/// Puts it beside the machine's own agents, which the host only has a link to.
const INSTALL: &str = "mkdir -p /usr/sbin.own && ln -sf /.machine/usr/sbin/* /usr/sbin.own && \
    cp /srv/fence_mock /usr/sbin.own && ln -sfn sbin.own /usr/sbin";

/// The nodes that the device has. They never were there.
const GHOSTS: &str =
    "delete --force switch\nproperty startup-fencing=false\nnode g1\nnode g2\nnode g3";

/// Options, what was said to them, and the exit status, which is the last line.
fn answers() -> impl Iterator<Item = (&'static str, Vec<String>)> {
    let known = ANSWERS.split("\n$ ").skip(1).filter_map(|answer| answer.split_once('\n'));
    known.map(|(options, answer)| (options, meaning(answer)))
}

/// The lines without the help, in any order: the fencer lists devices as they come.
fn meaning(answer: &str) -> Vec<String> {
    let help = answer.find("Usage:").map(|at| at..answer.rfind("=> ").unwrap_or(answer.len()));
    let mut answer = answer.replace("/usr/sbin/stonith_admin", "stonith_admin");
    if let Some(help) = help {
        answer.replace_range(help, "");
    }
    let lines = answer.lines().map(str::trim_end).filter(|line| !line.is_empty());
    let mut lines: Vec<String> = lines.map(str::to_owned).collect();
    lines.sort();
    lines
}

pub fn scene(s: &Stage) -> Result<(), Failed> {
    begin(s)?;
    HOSTS.iter().try_for_each(|host| s.sh(host, INSTALL).map(drop))?;
    s.configure("n1", GHOSTS)?;
    s.rest(&HOSTS)?;
    let mut wrong = String::new();
    for (options, theirs) in answers() {
        let ours = meaning(&said(s, &format!("stonith_admin {options}"))?);
        if ours != theirs {
            wrong += &format!("\nstonith_admin {options}\n  theirs {theirs:?}\n  ours   {ours:?}");
        }
    }
    if wrong.is_empty() { Ok(()) } else { Err(wrong.into()) }
}
