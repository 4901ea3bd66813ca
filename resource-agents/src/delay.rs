//! `Delay`: takes its time. For waiting between the members of a group, and for tests.

use std::thread::sleep;

use crate::declare::{Action, Agent, Context, Kind, Outcome, Parameter};
use crate::state::{self, StateFile};

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "Delay",
    stands_in_for: &["heartbeat"],
    short: "A resource that only waits",
    long: "Start, stop and monitor take the configured time.",
    parameters: &[
        Parameter {
            name: "startdelay",
            kind: Kind::Time,
            default: Some("20"),
            short: "Duration of a start",
            long: "Seconds, or a time with a unit.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "stopdelay",
            kind: Kind::Time,
            short: "Duration of a stop",
            long: "Default: startdelay.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "mondelay",
            kind: Kind::Time,
            short: "Duration of a monitor",
            long: "Default: startdelay.",
            ..Parameter::OPTIONAL
        },
    ],
    actions: &[Action::once("start", 30), Action::once("stop", 30), Action::monitor(30, 10)],
    run,
};

fn run(context: &Context, action: &str) -> Outcome {
    let file = StateFile::new(context, AGENT.name);
    let own = match action {
        "start" => Some("startdelay"),
        "stop" => Some("stopdelay"),
        "monitor" => Some("mondelay"),
        _ => None,
    };
    // What is stopped already has nothing to wait for.
    let idle = action != "start" && file.read()?.is_none();
    if let Some(own) = own.filter(|_| !idle) {
        let given = if context.text(own).is_some() { own } else { "startdelay" };
        sleep(context.time(given));
    }
    state::simple(&file, action)
}
