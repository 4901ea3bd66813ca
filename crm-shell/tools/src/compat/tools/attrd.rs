//! `attrd_updater` (O-188).

use std::process::ExitCode;

use crm_core::cib::Element;
use crm_core::scalar::milliseconds;
use crm_lrm::BuiltIn;
use crm_messaging::proto::{Attribute, AttributeUpdate};

use super::super::options::{COMMON, Group, Parsed, Value, opt};
use super::attribute::arithmetic;
use super::{Done, Failure, Run, Tool, usage};
use crate::exit::Exit;
use crate::render::report::Style;

const NAME: &str = "attrd_updater";
const ATTRD_UPDATER: Tool = Tool {
    name: NAME,
    purpose: "Query or change transient node attributes",
    groups: &[
        Group {
            title: "Commands and Options",
            options: &[
                opt('n', "name", Value::Required("NAME"), "The attribute"),
                opt('U', "update", Value::Required("VALUE"), "Set the value"),
                opt('B', "update-both", Value::Required("VALUE"), "Set value and delay (-d)"),
                opt('Y', "update-delay", Value::None, "Set the delay alone"),
                opt('D', "delete", Value::None, "Take the value away"),
                opt('Q', "query", Value::None, "Show the value"),
                opt('A', "all", Value::None, "On all nodes"),
                opt('N', "node", Value::Required("NODE"), "The node (default: this one)"),
                opt('R', "refresh", Value::None, "Does nothing: what is set is in the status"),
                opt(
                    'd',
                    "delay",
                    Value::Required("TIME"),
                    "Wait this long, then write all changes together",
                ),
                opt('l', "lifetime", Value::Required("reboot|forever"), "Read and not used"),
                opt('s', "set", Value::Required("SET"), "The attribute set"),
                opt('p', "private", Value::None, "Never write a new attribute to the CIB"),
                opt('q', "quiet", Value::None, "Say nothing"),
                opt('v', "value", Value::Required("VALUE"), ""),
                opt('S', "section", Value::Required("SECTION"), ""),
            ],
        },
        COMMON,
    ],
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
    /// Of several the last one counts.
    fn of(options: &Parsed) -> Command {
        let commands = options.options.iter().rev().find_map(|(name, value)| {
            let value = || value.clone().unwrap_or_default();
            Some(match *name {
                "query" => Command::Query,
                "refresh" => Command::Refresh,
                "delete" => Command::Update(None),
                "update" | "value" => Command::Update(Some(value())),
                "update-both" => Command::Both(value()),
                "update-delay" => Command::Delay,
                _ => return None,
            })
        });
        commands.unwrap_or(Command::Query)
    }
}

fn attrd(run: &mut Run<'_>) -> Done {
    let ends = ["lifetime", "section"].iter().flat_map(|option| run.options.values(option));
    let known = ["reboot", "status", "forever", "nodes"];
    if let Some(other) = ends.into_iter().find(|l| !known.contains(l)) {
        return Err(usage(NAME, &format!("Unknown value for --lifetime: {other}")));
    }
    let command = Command::of(&run.options);
    if matches!(command, Command::Refresh) {
        return Ok(Exit::OK);
    }
    let name = run.options.last("name").map(str::to_string);
    let name = name.ok_or_else(|| usage(NAME, "Command requires --name argument"))?;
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
        run.out.log(&format!("{NAME}: '{said}' is not a time for --delay"));
    }
    let (value, delay_only) = match command {
        Command::Query | Command::Refresh => return attrd_query(run, &name),
        Command::Update(value) => (value, false),
        // Without a delay neither changes anything.
        Command::Both(_) | Command::Delay if delay_ms.is_none() => return Ok(Exit::OK),
        Command::Both(value) => (Some(value), false),
        Command::Delay => (None, true),
    };
    let node = run.node()?;
    let old = run.access.transient(&name)?.into_iter().find(|a| a.node == node);
    run.access.update_attribute(&AttributeUpdate {
        node,
        name,
        value: value.map(|v| expanded(v, old.as_ref().map(|a| &*a.value))),
        transient: true,
        set: run.options.last("set").unwrap_or_default().to_string(),
        delta: None,
        delay_ms,
        change_delay: letter.is_some(),
        delay_only,
        private: run.options.has("private"),
        ..AttributeUpdate::default()
    })?;
    Ok(Exit::OK)
}

/// What is to be set: `value++` and `value+=N` count, and here infinity is a number, too.
fn expanded(said: String, old: Option<&str>) -> String {
    let sum = arithmetic(&said, old);
    if sum == "INFINITY" && sum != said { "1000000".into() } else { sum }
}

/// Shows the value on this node, on the one that is named, or on all that have one. What the
/// cluster knows has a value everywhere, if only an empty one.
fn attrd_query(run: &mut Run<'_>, name: &str) -> Done {
    let mut known = run.access.transient(name)?;
    if known.is_empty() {
        let text = format!("{NAME}: Could not query value of {name}: attribute does not exist");
        return Err(Failure::new(Exit::CONFIG, text));
    }
    if !run.options.has("all") {
        let node = run.node()?;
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
