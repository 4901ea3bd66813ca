//! `Stateful`: a resource with two roles that does nothing else. For tests and examples.

use crate::attribute;
use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};
use crate::state::{self, StateFile};

/// How much an instance that only runs wants to be promoted.
const SCORE_UNPROMOTED: u32 = 5;
/// How much a promoted instance wants to stay so.
const SCORE_PROMOTED: u32 = 10;

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "Stateful",
    stands_in_for: &["pacemaker"],
    short: "A resource with roles that does nothing",
    long: "Keeps a file with its role while it runs, and asks to be promoted. For trying out \
           promotable clones.",
    parameters: &[
        Parameter {
            name: "state",
            unique: true,
            short: "State file",
            long: "Holds the role while the resource runs. Default: a file for each instance.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "envfile",
            reloadable: true,
            short: "File for the environment",
            long: "Every call adds its environment to this file.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "notify_delay",
            kind: Kind::Time,
            reloadable: true,
            default: Some("0"),
            short: "Duration of a notification",
            long: "Seconds, or a time with a unit.",
            ..Parameter::OPTIONAL
        },
    ],
    actions: &[
        Action::once("start", 20),
        Action::once("stop", 20),
        Action::monitor_role(20, 10, "Promoted"),
        Action::monitor_role(20, 11, "Unpromoted"),
        Action::once("promote", 10),
        Action::once("demote", 10),
        Action::once("notify", 5),
        Action::once("reload-agent", 10),
    ],
    run,
};

fn run(context: &Context, action: &str) -> Outcome {
    state::note_environment(context, action)?;
    if action == "notify" {
        std::thread::sleep(context.time("notify_delay"));
    }
    let file = StateFile::new(context, AGENT.name);
    // A stop must succeed whatever the file contains.
    if action == "stop" {
        file.remove()?;
        attribute::promotion(context, None);
        return Ok(Code::Ok);
    }
    match (action, role(&file)?) {
        ("start", Code::RunningPromoted) => {
            Err(Failure::new(Code::Error, "it runs already, and is promoted"))
        }
        ("start", _) | ("demote", Code::RunningPromoted | Code::Ok) => {
            become_role(context, &file, "unpromoted", SCORE_UNPROMOTED)
        }
        ("promote", Code::RunningPromoted | Code::Ok) => {
            become_role(context, &file, "promoted", SCORE_PROMOTED)
        }
        ("promote" | "demote", _) => Err(Failure::new(Code::NotRunning, "it is not running")),
        ("monitor", role) => {
            // Asked again each time: the attribute may have been cleaned up.
            match role {
                Code::RunningPromoted => attribute::promotion(context, Some(SCORE_PROMOTED)),
                Code::Ok => attribute::promotion(context, Some(SCORE_UNPROMOTED)),
                _ => {}
            }
            Ok(role)
        }
        _ => Ok(Code::Ok),
    }
}

fn role(file: &StateFile) -> Result<Code, Failure> {
    match file.read()?.as_deref().map(str::trim) {
        None => Ok(Code::NotRunning),
        Some("promoted") => Ok(Code::RunningPromoted),
        Some("unpromoted") => Ok(Code::Ok),
        Some(other) => {
            let reason = format!("the state file contains \"{other}\", which is not a role");
            Err(Failure::new(Code::Error, reason))
        }
    }
}

fn become_role(context: &Context, file: &StateFile, role: &str, score: u32) -> Outcome {
    file.write(role)?;
    attribute::promotion(context, Some(score));
    Ok(Code::Ok)
}
