//! `script`: an init script outside /etc/init.d.

use std::process::{Command, Stdio};

use crate::declare::{Action, Agent, Code, Context, Failure, Outcome, Parameter};

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "script",
    stands_in_for: &[],
    short: "An init script at any path",
    long: "Calls a script with start, stop or status. Exit status 0 means success, or that the service runs; any \
           other result of status means that it does not run. For scripts in /etc/init.d, use the class lsb.",
    parameters: &[Parameter {
        name: "file",
        required: true,
        short: "The script",
        long: "Its absolute path.",
        ..Parameter::OPTIONAL
    }],
    actions: &[Action::once("start", 60), Action::once("stop", 60), Action::monitor(30, 30)],
    run,
};

fn run(context: &Context, action: &str) -> Outcome {
    let file = context.text("file").unwrap_or_default();
    if !file.starts_with('/') {
        return Err(Failure::new(Code::NotConfigured, "\"file\" must be an absolute path"));
    }
    // The script may be on a file system that is mounted on another node.
    let exists = std::path::Path::new(file).exists();
    let argument = match action {
        "monitor" if !exists => return Ok(Code::NotRunning),
        "monitor" => "status",
        "stop" if exists => action,
        "start" => action,
        _ => return Ok(Code::Ok),
    };
    let status = Command::new(file).arg(argument).stdin(Stdio::null()).status();
    match status.map_err(|error| Failure::new(Code::NotInstalled, format!("{file}: {error}")))? {
        status if status.success() => Ok(Code::Ok),
        _ if action == "monitor" => Ok(Code::NotRunning),
        status => Err(Failure::new(Code::Error, format!("{file} {argument}: {status}"))),
    }
}
