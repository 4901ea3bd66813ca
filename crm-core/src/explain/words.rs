//! Reports as text for people.

use std::collections::BTreeSet;
use std::fmt;

use super::clause::Clause;
use super::names::Labels;
use super::node::OFFLINE;
use super::{
    ActionReport, Contribution, NodeReport, NodeScore, Origin, PromotionReport, ResourceReport,
    Source, Verdict,
};

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        cited(f, &self.text, Some(&self.origin).filter(|_| self.cites))
    }
}

/// A text, with the ID of the element that it comes from. Other origins are for programs.
fn cited(f: &mut fmt::Formatter<'_>, text: &str, origin: Option<&Origin>) -> fmt::Result {
    match origin {
        Some(Origin::Cib { id }) => write!(f, "{text} [{id}]"),
        _ => f.write_str(text),
    }
}

impl fmt::Display for Contribution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.replaces { "=" } else { "+" };
        write!(f, "{sign} {:>9}  {}", self.score.to_string(), self.source)
    }
}

fn steps(f: &mut fmt::Formatter<'_>, steps: &[Contribution]) -> fmt::Result {
    steps.iter().try_for_each(|step| write!(f, "\n    {step}"))
}

fn score(f: &mut fmt::Formatter<'_>, score: &NodeScore, nodes: &Labels) -> fmt::Result {
    write!(f, "\n  {}: {}", nodes.get(&score.node), score.score)?;
    if let Some(clause) = score.unavailable {
        write!(f, " (not available: {clause})")?;
    }
    steps(f, &score.contributions)
}

fn promotion(f: &mut fmt::Formatter<'_>, report: &PromotionReport, nodes: &Labels) -> fmt::Result {
    let Some(node) = &report.node else { return Ok(()) };
    write!(f, "\n  promotion on {}: {}", nodes.get(node), report.score)?;
    steps(f, &report.own)?;
    if !report.shared.is_empty() {
        write!(f, "\n    together with what the clone has there:")?;
    }
    steps(f, &report.shared)
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Verdict::BestScore => "it has the best score there",
            Verdict::AmongEquals => {
                "several nodes are equally good; it stays where it is active, else the node with \
                 fewer resources is taken, else the first by name"
            }
            Verdict::NotManaged => "it is not managed and is left where it is",
            Verdict::NextRoleStopped => "it is to be stopped",
            Verdict::StopAll => "all resources are to be stopped",
            Verdict::NoUsableNode => "no available node may run it",
            Verdict::SeeParts => "its parts are placed one by one",
        })
    }
}

/// Writes every line of a part, indented.
fn indented(f: &mut fmt::Formatter<'_>, part: &impl fmt::Display) -> fmt::Result {
    part.to_string().lines().try_for_each(|line| write!(f, "\n  {line}"))
}

impl fmt::Display for Clause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        cited(f, &self.text, self.origin.as_ref().filter(|_| self.cites))
    }
}

/// A chain, each reason on a line of its own.
fn because(f: &mut fmt::Formatter<'_>, indent: &str, clauses: &[Clause]) -> fmt::Result {
    clauses.iter().try_for_each(|clause| write!(f, "\n{indent}because {clause}"))
}

/// Actions, those with one cause together.
fn actions(f: &mut fmt::Formatter<'_>, list: &[ActionReport]) -> fmt::Result {
    let mut rest = list;
    while let Some(first) = rest.first() {
        let same = rest
            .iter()
            .position(|a| a.because != first.because || a.held != first.held)
            .unwrap_or(rest.len());
        let (group, others) = rest.split_at(same);
        let names: Vec<&str> = group.iter().map(|a| a.action.as_str()).collect();
        let head = if first.held { "cannot be done now" } else { "to be done" };
        write!(f, "\n  {head}: {}", names.join(", "))?;
        because(f, "    ", &first.because)?;
        rest = others;
    }
    Ok(())
}

impl fmt::Display for ActionReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.action)?;
        if self.held {
            f.write_str(" cannot be done now")?;
        }
        because(f, "  ", &self.because)
    }
}

impl ResourceReport {
    fn leaves(&self) -> Vec<&ResourceReport> {
        match self.verdict {
            Verdict::SeeParts => self.parts.iter().flat_map(ResourceReport::leaves).collect(),
            _ => vec![self],
        }
    }

    /// For a group, clone or bundle: where it runs, and which of its members run nowhere.
    fn summary(&self) -> String {
        let leaves = self.leaves();
        let member = |leaf: &'_ ResourceReport| leaf.member.clone();
        let running: BTreeSet<String> =
            leaves.iter().filter(|leaf| !leaf.active.is_empty()).map(|leaf| member(leaf)).collect();
        let mut stopped: Vec<String> = Vec::new();
        for name in leaves.iter().map(|leaf| member(leaf)) {
            if !running.contains(&name) && !stopped.contains(&name) {
                stopped.push(name);
            }
        }
        // The containers of a bundle tell where it runs.
        let has_hosts = leaves.iter().any(|leaf| !leaf.is_in_container);
        let on_hosts = leaves.iter().filter(|leaf| !(has_hosts && leaf.is_in_container));
        let nodes: BTreeSet<&str> =
            on_hosts.flat_map(|leaf| &leaf.active).map(|node| self.nodes.get(node)).collect();
        let nodes = nodes.into_iter().collect::<Vec<_>>().join(", ");
        match stopped.as_slice() {
            _ if nodes.is_empty() => "it does not run".to_string(),
            [] => format!("it runs on {nodes}"),
            [one] => format!("{one} does not run; the rest runs on {nodes}"),
            many => format!("{} do not run; the rest runs on {nodes}", many.join(", ")),
        }
    }
}

impl fmt::Display for ResourceReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.label;
        let stays = self.assigned.as_ref().is_some_and(|node| self.active.contains(node));
        match self.assigned.as_ref().map(|node| self.nodes.get(node)) {
            Some(node) if !self.held.is_empty() => {
                write!(f, "{name} is to run on {node} and cannot start there now")?;
            }
            Some(node) if stays => {
                write!(f, "{name} runs on {node}: {}", self.verdict)?;
            }
            Some(node) => write!(f, "{name} will run on {node}: {}", self.verdict)?,
            None if self.verdict == Verdict::SeeParts => write!(f, "{name}: {}", self.summary())?,
            None => write!(f, "{name} does not run: {}", self.verdict)?,
        }
        let clauses = if self.held.is_empty() { &self.because } else { &self.held };
        because(f, "  ", clauses)?;
        if let Some(remedy) = &self.remedy {
            write!(f, "\n  what would help: {remedy}")?;
        }
        for obstacle in &self.obstacles {
            write!(f, "\n  not on {}", self.nodes.get(&obstacle.node))?;
            because(f, "    ", &obstacle.because)?;
            if let Some(remedy) = &obstacle.remedy {
                write!(f, "\n    what would help: {remedy}")?;
            }
        }
        // The actions of a group, clone or bundle only synchronize those of its parts.
        if self.verdict != Verdict::SeeParts {
            actions(f, &self.actions)?;
        }
        self.scores.iter().try_for_each(|it| score(f, it, &self.nodes))?;
        self.promotion.iter().try_for_each(|it| promotion(f, it, &self.nodes))?;
        for part in &self.parts {
            indented(f, part)?;
        }
        Ok(())
    }
}

impl fmt::Display for NodeReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is {}", self.label, if self.online { "online" } else { "offline" })?;
        match self.unavailable {
            Some(clause) if clause != OFFLINE => {
                write!(f, "\n  it takes no resources: {clause}")?;
                because(f, "    ", &self.because)?;
            }
            _ => because(f, "  ", &self.because)?,
        }
        if let Some(fencing) = &self.fencing {
            let state = if fencing.possible { "it will be fenced" } else { "it cannot be fenced" };
            if fencing.because != self.because {
                write!(f, "\n  its resources have to be recovered")?;
                because(f, "    ", &fencing.because)?;
            }
            write!(f, "\n  {state}")?;
            for waits in &fencing.waits_for {
                let word = if fencing.possible { "it waits:" } else { "because" };
                write!(f, "\n    {word} {waits}")?;
            }
        }
        actions(f, &self.actions)?;
        let list = |ids: &[std::sync::Arc<str>]| {
            ids.iter().map(|id| self.resources.get(id)).collect::<Vec<_>>().join(", ")
        };
        if !self.active.is_empty() {
            write!(f, "\n  active: {}", list(&self.active))?;
        }
        if !self.assigned.is_empty() {
            write!(f, "\n  will run: {}", list(&self.assigned))?;
        }
        Ok(())
    }
}
