//! For tests: compares a table of commands with the options of its program, and with what the commands read.

use std::cell::RefCell;
use std::collections::BTreeSet;

use super::super::Group;
use super::{Commands, GENERAL, contains};

thread_local! {
    static READ: RefCell<BTreeSet<String>> = RefCell::default();
}

/// Some code has asked for this option.
pub(crate) fn note_read(name: &str) {
    READ.with_borrow_mut(|read| read.insert(name.into()));
}

/// The options that this thread has asked for since the last call.
pub(crate) fn take_read() -> BTreeSet<String> {
    READ.take()
}

impl Commands {
    /// Each option that selects a command ("" for an unnamed one), with the options that the command declares to use.
    pub(crate) fn declared(&self) -> Vec<(&'static str, Vec<&'static str>)> {
        let uses = |it: &super::Command| it.uses.split_whitespace().collect::<Vec<_>>();
        self.all
            .iter()
            .flat_map(|it| it.chosen_by.split(' ').map(|name| (name, uses(it))))
            .collect()
    }

    /// The names that are no options, and the options for which a command has not exactly one declaration.
    pub(crate) fn flaws(&self, groups: &[Group]) -> Vec<String> {
        let known: BTreeSet<&str> = groups.iter().flat_map(|g| g.options).map(|o| o.name).collect();
        let lists = self.all.iter().flat_map(|it| [&[it.chosen_by, it.uses], it.ignores].concat());
        let lists = lists.chain(self.objections.iter().flat_map(|it| [it.options, it.beside]));
        let unknown = lists.flat_map(str::split_whitespace).filter(|name| !known.contains(name));
        let mut flaws: Vec<String> = unknown.map(|name| format!("--{name} is no option")).collect();
        let is_exempt = |name: &str| {
            name.starts_with("help")
                || name == "version"
                || contains(GENERAL, name)
                || self.chosen_by(name).is_some()
        };
        for command in self.all {
            for name in known.iter().filter(|name| !is_exempt(name)) {
                let mut objections = self.objections.iter().filter(|it| it.beside.is_empty());
                let has_objection = objections.any(|it| contains(it.options, name));
                let flaw = match (contains(command.uses, name), command.is_ignored(name)) {
                    (true, true) => "both used and ignored",
                    (false, false) if !has_objection && !command.is_exclusive => "not declared",
                    _ => continue,
                };
                flaws.push(format!("'{}': --{name} is {flaw}", command.chosen_by));
            }
        }
        flaws
    }
}
