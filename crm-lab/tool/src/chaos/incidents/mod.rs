//! `crm lab chaos --incidents`: one fault at a time, and whether `crm incident` explains it.
//!
//! Verdicts rest on what was injected and what was observed from outside, never on the daemons' events.

mod answer;
mod fault;
mod inject;
mod outages;
#[cfg(test)]
mod tests;
mod totals;
mod trial;
mod verdict;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use clap::ValueEnum;
pub use fault::Kind;
use fault::Plan;
use totals::Case;
use trial::Bench;

use super::upkeep::{counted, prepare, replay};
use crate::Result;
use crate::cluster::{Cluster, Progress};
use crate::protocol::Chaos;
use crate::stand_ins::PROFILES;

/// Injects single faults and reports on the answers. Returns whether they were good enough.
pub fn judge(
    cluster: &Cluster,
    options: &Chaos,
    say: Progress<'_>,
    is_interrupted: &dyn Fn() -> bool,
) -> Result<bool> {
    if cluster.nodes().count() < 2 {
        return Err(
            "--incidents needs at least two nodes, so that one survives; use --nodes".into()
        );
    }
    let baseline = prepare(cluster, say)?;
    let cib = cluster.cib()?;
    let services = outages::services(&cib, &baseline, |id| action_time(cluster, id));
    let wanted = options.incidents.as_deref().unwrap_or_default();
    let mut kinds = Vec::new();
    for &kind in
        Kind::value_variants().iter().filter(|kind| wanted.is_empty() || wanted.contains(kind))
    {
        match inject::obstacle(cluster, &cib, &services, kind) {
            Some(reason) if wanted.is_empty() => {
                say(format!("INFO: no faults of the kind {kind}: {reason}"))?
            }
            Some(reason) => return Err(format!("--kinds: {kind} is not possible: {reason}").into()),
            None => kinds.push(kind),
        }
    }
    let mut bench = Bench { cluster, baseline, services, known: BTreeSet::new() };
    bench.remember(&answer::ask(&cluster.lab, cluster.any_node()?)?);
    say(format!("seed {}", options.seed))?;

    let (start, mut cases, mut details) = (Instant::now(), Vec::<Case>::new(), Vec::new());
    let mut shortcomings = Vec::new();
    for round in 1.. {
        let seed = options.seed.wrapping_add(round - 1);
        let plan = Plan::of(seed, &kinds).ok_or("no kind of fault is possible")?;
        let log = |text: String| say(format!("{:7.1} s  {text}", start.elapsed().as_secs_f64()));
        let only = Vec::from_iter(wanted.iter().map(Kind::to_string)).join(",");
        let only = (!only.is_empty()).then(|| format!("--kinds={only}"));
        let again = replay(cluster, seed, 1, ["--incidents".to_owned()].into_iter().chain(only));
        match bench.play(round, &plan, &log) {
            Ok((case, detail)) => {
                if !case.is_flawless() {
                    details
                        .push(format!("\n{detail}\nto replay it (its timing varies):\n  {again}"));
                }
                cases.push(case);
            }
            Err(error) => {
                details.push(format!(
                    "\nround {round}: {error}\nto replay it (its timing varies):\n  {again}"
                ));
                shortcomings.push(format!("round {round} could not be completed"));
                break;
            }
        }
        if is_interrupted()
            || options.rounds.is_some_and(|rounds| round >= rounds)
            || options.seconds.is_some_and(|limit| start.elapsed().as_secs() >= limit)
        {
            break;
        }
    }

    details.into_iter().try_for_each(say)?;
    say(format!("\n{} in {} s", counted(cases.len() as u64, "fault"), start.elapsed().as_secs()))?;
    totals::summary(&cases).into_iter().try_for_each(say)?;
    shortcomings.extend(totals::shortcomings(&cases));
    say(match shortcomings.is_empty() {
        true => "PASSED: 'crm incident' has explained the faults".to_owned(),
        false => format!("FAILED: {}", shortcomings.join("; ")),
    })?;
    Ok(shortcomings.is_empty())
}

/// The sum of the durations that a stand-in's profile has for its changes of role.
fn action_time(cluster: &Cluster, resource: &str) -> Duration {
    let profile =
        cluster.nodes().find_map(|name| cluster.lab.disk(name, &format!("{PROFILES}/{resource}")));
    let duration = |line: &str| {
        let (action, seconds) = line.split_once(' ')?;
        let is_change = matches!(action, "start" | "stop" | "promote" | "demote");
        Duration::try_from_secs_f64(seconds.parse().ok()?).ok().filter(|_| is_change)
    };
    String::from_utf8_lossy(&profile.unwrap_or_default()).lines().filter_map(duration).sum()
}
