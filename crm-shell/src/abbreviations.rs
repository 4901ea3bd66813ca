//! Abbreviations that earlier releases accepted, and that new commands must not take away.

use crate::command::Command;
use crate::level::Level;

const GENERATIONS: &str = include_str!("abbreviations.txt");

/// Of several commands that begin with the same letters, the one that had them to itself in an earlier release.
pub fn oldest<'a>(level: Level, candidates: &[&'a Command]) -> Option<&'a Command> {
    let level = if level == Level::Root { "crm" } else { level.name() };
    let generation = |command: &Command| {
        GENERATIONS.lines().find_map(|line| {
            let mut words = line.split(' ');
            let generation: u32 = words.next()?.parse().ok()?;
            let is_here = words.next().is_some_and(|name| name == level || name == "*");
            (is_here && words.any(|name| name == command.name)).then_some(generation)
        })
    };
    let first = candidates.iter().filter_map(|command| generation(command)).min()?;
    let mut oldest = candidates.iter().filter(|command| generation(command) == Some(first));
    oldest.next().filter(|_| oldest.next().is_none()).copied()
}
