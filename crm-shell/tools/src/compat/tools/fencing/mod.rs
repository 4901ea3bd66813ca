//! `stonith_admin`: fencing nodes, its history, and devices, with the options of Pacemaker 2.1.5.

mod agents;
mod devices;
mod history;
mod levels;
mod request;

use std::process::ExitCode;
use std::time::Duration;

use crm_core::cib::{Child, Element};
use crm_lrm::BuiltIn;

use super::super::options::commands::{Commands, command};
use super::super::options::{Group, Value, long, opt};
use super::{Done, Failure, Run, Tool, usage};
use crate::exit::Exit;
use crate::render::report::Style;

const NAME: &str = "stonith_admin";
/// For everything, unless `--timeout` says otherwise.
const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) const STONITH_ADMIN: Tool = Tool {
    name: NAME,
    purpose: "Fence nodes, confirm manual fencing, and manage fence devices",
    groups: &[
        Group {
            title: "Output Options",
            options: &[
                long("output-as", Value::Required("FORMAT"), "Format of the output: text or xml"),
                long(
                    "output-to",
                    Value::Required("DEST"),
                    "File for the output (\"-\" for standard output)",
                ),
                long("text-fancy", Value::None, "Use more highly formatted text"),
                opt('$', "version", Value::None, "Show the version and exit"),
                opt('?', "help", Value::None, "Show this help and exit"),
                long("help-all", Value::None, ""),
                opt('V', "verbose", Value::None, "Increase verbosity (may be repeated)"),
                opt('q', "quiet", Value::None, "Print only essential output"),
            ],
        },
        Group {
            title: "Fencing Commands",
            options: &[
                opt('F', "fence", Value::Required("NODE"), "Switch NODE off"),
                opt('U', "unfence", Value::Required("NODE"), "Switch NODE on"),
                opt('B', "reboot", Value::Required("NODE"), "Reboot NODE"),
                opt(
                    'C',
                    "confirm",
                    Value::Required("NODE"),
                    "Confirm that NODE is powered off, after checking it yourself",
                ),
            ],
        },
        Group {
            title: "Queries",
            options: &[
                opt('l', "list", Value::Required("NODE"), "List devices that can fence NODE"),
                opt('L', "list-registered", Value::None, "List fencing devices"),
                opt('I', "list-installed", Value::None, "List fence agents and plug-ins"),
                opt(
                    's',
                    "list-targets",
                    Value::Required("DEVICE"),
                    "List the nodes that DEVICE can fence",
                ),
                opt('M', "metadata", Value::None, "Show the metadata of --agent"),
                opt('Q', "query", Value::Required("DEVICE"), "Check whether DEVICE can be used"),
                opt(
                    'H',
                    "history",
                    Value::Required("NODE"),
                    "Show the last fencing of NODE, of all with '*'; with --verbose every attempt, \
                     with --quiet only its time",
                ),
                opt('h', "last", Value::Required("NODE"), "Show when NODE was last fenced"),
                opt('K', "validate", Value::None, "Validate the --option parameters with --agent"),
            ],
        },
        Group {
            title: "Device Definition Commands",
            options: &[
                opt(
                    'R',
                    "register",
                    Value::Required("DEVICE"),
                    "Add DEVICE with --agent, --option",
                ),
                opt('D', "deregister", Value::Required("DEVICE"), "Remove what --register added"),
                opt(
                    'r',
                    "register-level",
                    Value::Required("TARGET"),
                    "Add the level --index of --device for NAME, @PATTERN or ATTRIBUTE=VALUE",
                ),
                opt(
                    'd',
                    "deregister-level",
                    Value::Required("TARGET"),
                    "Remove the level --index of TARGET",
                ),
            ],
        },
        Group {
            title: "Additional Options",
            options: &[
                opt('a', "agent", Value::Required("AGENT"), "The agent, such as fence_ipmilan"),
                opt('o', "option", Value::Required("NAME=VALUE"), "A parameter of the device"),
                opt(
                    'e',
                    "env-option",
                    Value::Required("NAME"),
                    "A parameter with the value of the environment's OCF_RESKEY_NAME",
                ),
                opt('T', "tag", Value::Required("TAG"), "Name of the requester, for the history"),
                opt('v', "device", Value::Required("DEVICE"), "A device of a level"),
                opt('i', "index", Value::Required("LEVEL"), "The number of a level, 1 to 9"),
                opt(
                    't',
                    "timeout",
                    Value::Required("SECONDS"),
                    "Timeout; when fencing, of each device",
                ),
                opt(
                    'y',
                    "delay",
                    Value::Required("SECONDS"),
                    "Delay before fencing; -1 also disables the device's own delay",
                ),
                long(
                    "tolerance",
                    Value::Required("TIME"),
                    "Do nothing if the same action succeeded within this time",
                ),
                opt('n', "as-node-id", Value::None, "With --last: NODE is a number"),
                opt('c', "cleanup", Value::None, "With --history: clear the records of NODE"),
                opt(
                    'b',
                    "broadcast",
                    Value::None,
                    "With --history: query all nodes (they always have the same history)",
                ),
            ],
        },
    ],
    commands: COMMANDS,
    style: Style::Plain,
    body: perform,
};

/// Runs `stonith_admin`.
pub(super) fn stonith_admin(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    STONITH_ADMIN.main(arguments, carried)
}

const DEFINITION: &str = "agent option env-option";
const LEVEL: &str = "device index";
const REQUEST: &str = "delay tolerance tag";
const RECORDS: &str = "cleanup broadcast as-node-id";

/// Pacemaker's tool passes `--timeout` on with only some commands.
const COMMANDS: Commands = Commands::last_listed(&[
    command("validate")
        .uses("agent option env-option device timeout")
        .ignores(&[REQUEST, RECORDS, "index"]),
    command("list-installed").ignores(&[DEFINITION, LEVEL, REQUEST, RECORDS, "timeout"]),
    command("list-registered").uses("timeout").ignores(&[DEFINITION, LEVEL, REQUEST, RECORDS]),
    command("register").uses(DEFINITION).ignores(&[LEVEL, REQUEST, RECORDS, "timeout"]),
    command("query").uses("timeout").ignores(&[DEFINITION, LEVEL, REQUEST, RECORDS]),
    command("deregister").ignores(&[DEFINITION, LEVEL, REQUEST, RECORDS, "timeout"]),
    command("list-targets").uses("timeout").ignores(&[DEFINITION, LEVEL, REQUEST, RECORDS]),
    command("list").uses("timeout").ignores(&[DEFINITION, LEVEL, REQUEST, RECORDS]),
    command("metadata").uses("agent timeout").ignores(&[
        LEVEL,
        REQUEST,
        RECORDS,
        "option env-option",
    ]),
    command("reboot").uses("delay tolerance tag timeout").ignores(&[DEFINITION, LEVEL, RECORDS]),
    command("fence").uses("delay tolerance tag timeout").ignores(&[DEFINITION, LEVEL, RECORDS]),
    command("unfence").uses("delay tolerance tag timeout").ignores(&[DEFINITION, LEVEL, RECORDS]),
    command("confirm").uses("tag timeout").ignores(&[
        DEFINITION,
        LEVEL,
        RECORDS,
        "delay tolerance",
    ]),
    command("last").uses("as-node-id").ignores(&[
        DEFINITION,
        LEVEL,
        REQUEST,
        "cleanup broadcast timeout",
    ]),
    command("history").uses("cleanup broadcast timeout").ignores(&[
        DEFINITION,
        LEVEL,
        REQUEST,
        "as-node-id",
    ]),
    command("register-level").uses(LEVEL).ignores(&[DEFINITION, REQUEST, RECORDS, "timeout"]),
    command("deregister-level").uses("index").ignores(&[
        DEFINITION,
        REQUEST,
        RECORDS,
        "device timeout",
    ]),
]);

fn perform(run: &mut Run<'_>) -> Done {
    let name = run.options.command();
    let command: fn(&mut Run<'_>, &str) -> Done = match name {
        "validate" => agents::validate,
        "list-installed" => agents::installed,
        "list-registered" => devices::registered,
        "register" => devices::register,
        "query" => devices::query,
        "deregister" => devices::deregister,
        "list-targets" => devices::targets,
        "list" => devices::capable,
        "metadata" => agents::metadata,
        "reboot" => |run, node| request::fence(run, node, "reboot"),
        "fence" => |run, node| request::fence(run, node, "off"),
        "unfence" => |run, node| request::fence(run, node, "on"),
        "confirm" => request::confirm,
        "last" => history::last,
        "history" => history::show,
        "register-level" => levels::register,
        "deregister-level" => levels::deregister,
        _ => return Ok(STONITH_ADMIN.usage(run)),
    };
    if matches!(name, "validate" | "register" | "metadata") && !run.options.has("agent") {
        run.out.error("Please specify an agent to query using -a,--agent [value]");
        return Ok(STONITH_ADMIN.usage(run));
    }
    let subject = run.subject();
    command(run, &subject)
}

/// `--timeout`, in seconds.
fn timeout(run: &Run<'_>) -> Result<Duration, Failure> {
    Ok(number(run, "timeout", 't')?.map_or(TIMEOUT, |s| Duration::from_secs(s.unsigned_abs())))
}

/// An option that is a number; a unit of seconds is passed over.
fn number(run: &Run<'_>, name: &str, letter: char) -> Result<Option<i64>, Failure> {
    let Some(text) = run.options.last(name) else { return Ok(None) };
    let number = text.strip_suffix('s').unwrap_or(text).parse().map(Some);
    let option = run.options.written(name, letter);
    number.map_err(|_| usage(NAME, &format!("Cannot parse integer value “{text}” for {option}")))
}

/// A list that ends with how much there is; `what` is one thing of its kind.
fn list(run: &mut Run<'_>, title: &str, item: Option<&str>, what: &str, names: &[String]) {
    let mut list = Element::new("list").with("name", title).with("count", names.len().to_string());
    for name in names {
        run.say(name);
        let mut child = Element::new("item");
        item.into_iter().for_each(|item| child.set_attr("name", item));
        child.nodes_mut().push(Child::Text(name.as_str().into()));
        list.push(child);
    }
    found(run, what, names.len());
    run.out.element(list);
}

/// How much there is.
fn found(run: &mut Run<'_>, what: &str, count: usize) {
    let plural = if count == 1 { "" } else { "s" };
    run.say(&format!("{count} {what}{plural} found"));
}

/// Something is asked for that there is not.
fn no_such(text: impl Into<String>) -> Failure {
    Failure::new(Exit::NO_SUCH, text)
}
