//! `attrd_updater` (O-188).

use std::collections::BTreeSet;
use std::io::{BufRead as _, Read as _};
use std::process::ExitCode;

use crm_api::proto::{Attribute, AttributeUpdate};
use crm_client::access::AccessError;
use crm_core::cib::Element;
use crm_core::scalar::milliseconds;
use crm_lrm::BuiltIn;
use regex::Regex;

use super::super::options::commands::{Commands, command};
use super::super::options::{COMMON, Group, Value, old, opt};
use super::attribute::{Target, arithmetic};
use super::{Done, Failure, Run, Tool, WAIT, check_wait, usage};
use crate::exit::Exit;
use crate::render::report::Style;

const NAME: &str = "attrd_updater";
/// The longest line of `--from-stdin`, in bytes.
const LONGEST_LINE: u64 = 64 << 10;
pub(super) const ATTRD_UPDATER: Tool = Tool {
    name: NAME,
    purpose: "Query or change transient node attributes",
    groups: &[
        Group {
            title: "Commands and Options",
            options: &[
                opt('n', "name", Value::Required("NAME"), "The attribute"),
                opt('P', "pattern", Value::Required("PATTERN"), "Change all attributes that match"),
                opt('U', "update", Value::Required("VALUE"), "Set the value"),
                opt('B', "update-both", Value::Required("VALUE"), "Set value and delay (-d)"),
                opt('Y', "update-delay", Value::None, "Set only the delay"),
                opt('D', "delete", Value::None, "Delete the attribute"),
                opt(
                    'I',
                    "from-stdin",
                    Value::None,
                    "Set a value for each line NAME=VALUE of the input",
                ),
                opt('Q', "query", Value::None, "Show the value"),
                opt('A', "all", Value::None, "On all nodes"),
                opt('N', "node", Value::Required("NODE"), "The node (default: this one)"),
                opt('R', "refresh", Value::None, "Write all dampened values now"),
                opt(
                    'd',
                    "delay",
                    Value::Required("TIME"),
                    "Wait this long, then write all changes together",
                ),
                opt('l', "lifetime", Value::Required("reboot|forever"), "Ignored"),
                opt('s', "set", Value::Required("SET"), "The attribute set"),
                opt('p', "private", Value::None, "Never write a new attribute to the CIB"),
                opt(
                    'z',
                    "utilization",
                    Value::None,
                    "Create the attribute as a utilization attribute",
                ),
                WAIT,
                opt('q', "quiet", Value::None, "Say nothing"),
                old(Some('v'), "value", "update", Value::Required("VALUE")),
                old(Some('S'), "section", "lifetime", Value::Required("SECTION")),
            ],
        },
        COMMON,
    ],
    commands: Commands::last_given(&[
        command("query")
            .by_default()
            .uses("name pattern node all lifetime wait")
            .ignores(&["delay set private utilization"]),
        command("update update-both update-delay delete")
            .uses("name pattern node delay set private utilization lifetime wait")
            .ignores(&["all"]),
        command("refresh")
            .uses("node lifetime wait")
            .ignores(&["name pattern all delay set private utilization"]),
        command("from-stdin")
            .exclusive()
            .uses("node delay set private utilization lifetime wait")
            .ignores(&["all"]),
    ]),
    style: Style::Plain,
    body: attrd,
};

/// Runs `attrd_updater` (O-188).
pub(super) fn attrd_updater(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    ATTRD_UPDATER.main(arguments, carried)
}

/// What is to be done.
enum Command {
    Query,
    Refresh,
    /// With a value: set it; without: delete it.
    Update(Option<String>),
    /// Value and delay.
    Both(String),
    Delay,
}

impl Command {
    fn of(run: &Run<'_>) -> Command {
        match run.options.command() {
            "refresh" => Command::Refresh,
            "delete" => Command::Update(None),
            "update" => Command::Update(Some(run.subject())),
            "update-both" => Command::Both(run.subject()),
            "update-delay" => Command::Delay,
            _ => Command::Query,
        }
    }
}

fn attrd(run: &mut Run<'_>) -> Done {
    let known = ["reboot", "status", "forever", "nodes"];
    if let Some(other) = run.options.values("lifetime").find(|l| !known.contains(l)) {
        return Err(usage(NAME, &format!("Unknown value for --lifetime: {other}")));
    }
    check_wait(run)?;
    if run.options.has("from-stdin") {
        return update_from_stdin(run);
    }
    let command = Command::of(run);
    if matches!(command, Command::Refresh) {
        let node = run.attribute_node()?;
        run.access.update_attribute(&AttributeUpdate::refresh(&node))?;
        return Ok(Exit::OK);
    }
    let names = names(run, &command)?;
    let said = run.options.last("delay").map(str::to_string);
    let letter = match command {
        Command::Both(_) => Some('B'),
        Command::Delay => Some('Y'),
        Command::Query | Command::Refresh | Command::Update(_) => None,
    };
    if let (Some(letter), None) = (letter, &said) {
        run.out.info(&format!("Warning: '{letter}' command given without required --delay"));
    }
    let delay_ms = said.as_deref().and_then(milliseconds);
    if let (Some(said), None) = (&said, delay_ms) {
        run.out.log(&format!("{NAME}: '{said}' is not a valid duration for --delay"));
    }
    let (value, delay_only) = match command {
        Command::Query | Command::Refresh => return attrd_query(run, &names.concat()),
        Command::Update(value) => (value, false),
        // Without a delay neither changes anything.
        Command::Both(_) | Command::Delay if delay_ms.is_none() => return Ok(Exit::OK),
        Command::Both(value) => (Some(value), false),
        Command::Delay => (None, true),
    };
    let node = run.attribute_node()?;
    for name in names {
        let old = run.access.transient(&name)?.into_iter().find(|a| a.node == node);
        run.access.update_attribute(&AttributeUpdate {
            node: node.clone(),
            name,
            value: value.clone().map(|v| expanded(v, old.as_ref().map(|a| &*a.value))),
            transient: true,
            set: run.options.last("set").unwrap_or_default().to_string(),
            delay_ms,
            change_delay: letter.is_some(),
            delay_only,
            private: run.options.has("private"),
            utilization: run.options.has("utilization"),
            ..AttributeUpdate::default()
        })?;
    }
    Ok(Exit::OK)
}

/// The attribute that is named, or those of the node that match a pattern. A query is about exactly one.
fn names(run: &mut Run<'_>, command: &Command) -> Result<Vec<String>, Failure> {
    let pattern = match (run.options.last("name"), run.options.last("pattern"), command) {
        (Some(_), Some(_), _) => {
            return Err(usage(NAME, "--name and --pattern cannot be used together"));
        }
        (Some(name), None, _) => return Ok(vec![name.to_string()]),
        (None, None, _) | (None, _, Command::Query) => {
            return Err(usage(NAME, "Command requires --name argument"));
        }
        (None, Some(pattern), _) => Regex::new(pattern)
            .map_err(|e| usage(NAME, &format!("'{pattern}' is not a pattern: {e}")))?,
    };
    let (node, cib) = (run.attribute_node()?, run.cib_without_history()?);
    let matching = Target::matching(node.clone(), pattern.clone());
    matching.check_node(&cib)?;
    let written = matching.pairs(&cib).filter_map(|pair| pair.attr("name")).map(str::to_string);
    // The CIB lacks private and dampened values.
    let known = run.access.transient("")?.into_iter();
    let known = known.filter(|it| it.node == node && !it.value.is_empty()).map(|it| it.name);
    let names: BTreeSet<String> = written.chain(known.filter(|it| pattern.is_match(it))).collect();
    Ok(names.into_iter().collect())
}

/// Sets values as their lines arrive, over one connection: for a program that measures all the time.
fn update_from_stdin(run: &mut Run<'_>) -> Done {
    let delay = run.options.last("delay").map(|said| {
        milliseconds(said)
            .ok_or_else(|| usage(NAME, &format!("'{said}' is not a valid duration for --delay")))
    });
    let common = AttributeUpdate {
        delay_ms: delay.transpose()?,
        node: run.attribute_node()?,
        transient: true,
        set: run.options.last("set").unwrap_or_default().to_string(),
        private: run.options.has("private"),
        utilization: run.options.has("utilization"),
        ..AttributeUpdate::default()
    };
    let lines = (1_u64..).zip(std::iter::from_fn(|| next_line().transpose()));
    let filled = lines.filter(|(_, line)| !line.as_ref().is_ok_and(String::is_empty));
    let updates = filled.map(move |(number, line)| {
        let wrong = |why: &str| {
            AccessError::Invalid(format!("line {number}: {why}; the lines before it are set"))
        };
        let line = line.map_err(|error| wrong(&error.to_string()))?;
        let pair = line.split_once('=').filter(|(name, _)| !name.is_empty());
        let (name, value) = pair.ok_or_else(|| wrong("expected NAME=VALUE"))?;
        let (name, value) = (name.trim_end().into(), Some(value.trim_start().into()));
        Ok(AttributeUpdate { name, value, ..common.clone() })
    });
    run.access.update_attributes(Box::new(updates))?;
    Ok(Exit::OK)
}

/// The next line of the standard input, without blanks around it.
fn next_line() -> std::io::Result<Option<String>> {
    let mut line = String::new();
    let mut input = std::io::stdin().lock().take(LONGEST_LINE);
    if input.read_line(&mut line)? == 0 {
        return Ok(None);
    }
    if input.limit() == 0 && !line.ends_with('\n') {
        return Err(std::io::Error::other(format!("it is longer than {LONGEST_LINE} bytes")));
    }
    Ok(Some(line.trim_start_matches('\u{feff}').trim().to_string()))
}

/// What is to be set: `value++` and `value+=N` count, and here infinity is a number, too.
fn expanded(said: String, old: Option<&str>) -> String {
    let sum = arithmetic(&said, old);
    if sum == "INFINITY" && sum != said { "1000000".into() } else { sum }
}

/// Shows the value on this node, on the one that is named, or on all that have one. What the
/// cluster knows has a value everywhere, if only an empty one.
fn attrd_query(run: &mut Run<'_>, name: &str) -> Done {
    let only = if run.options.has("all") { None } else { Some(run.attribute_node()?) };
    let mut known = run.access.transient(name)?;
    if known.is_empty() {
        let text = format!("{NAME}: Could not query value of {name}: attribute does not exist");
        return Err(Failure::new(Exit::CONFIG, text));
    }
    if let Some(node) = only {
        let value = known.into_iter().find(|a| a.node == node).map(|a| a.value);
        known = vec![Attribute { node, name: name.into(), value: value.unwrap_or_default() }];
    }
    for Attribute { node, name, value } in known {
        run.say(&format!("name=\"{name}\" host=\"{node}\" value=\"{value}\""));
        let element = Element::new("attribute").with("name", name).with("value", value);
        run.out.element(element.with("host", node));
    }
    Ok(Exit::OK)
}
