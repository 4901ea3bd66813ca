//! `corosync` itself, which tools run to check a configuration and to learn the version.

use std::process::ExitCode;

use crm_client::files;
use crm_messaging::config::ClusterConf;

use super::super::super::options::commands::{Commands, command};
use super::super::super::options::{Group, Value, opt};
use super::super::{Done, Failure, Run, Tool};
use super::VERSION;
use crate::exit::Exit;
use crate::render::report::Style;

const DEFAULT_CONF: &str = "/etc/corosync/corosync.conf";
/// Corosync's exit status for a configuration that it cannot use.
const INVALID_CONF: Exit = Exit(8);

const COROSYNC: Tool = Tool {
    name: "corosync",
    purpose: "Check a corosync.conf",
    groups: &[Group {
        title: "Options",
        options: &[
            opt('t', "test", Value::None, "Check that the cluster daemon accepts the file"),
            opt('c', "config", Value::Required("FILE"), "The file to check"),
            opt('v', "release", Value::None, "Show the compatible version of Corosync"),
            opt('f', "foreground", Value::None, ""),
        ],
    }],
    commands: Commands::last_listed(&[
        command("").ignores(&["config foreground"]),
        command("test").uses("config").ignores(&["foreground"]),
        command("release").ignores(&["config foreground"]),
    ]),
    style: Style::Plain,
    body: work,
};

/// Runs `corosync`. It is not among the other tools, because `crm corosync` is a level of the shell, and a link of this
/// name could hide the real program.
pub fn corosync(arguments: &[String]) -> ExitCode {
    super::main(&COROSYNC, arguments, &[])
}

fn work(run: &mut Run<'_>) -> Done {
    if run.options.has("release") {
        run.say(&format!("Corosync Cluster Engine, version '{VERSION}'\nProvided by crm"));
        return Ok(Exit::OK);
    }
    if !run.options.has("test") {
        let text = "corosync: crm has replaced this daemon; start it with 'crm cluster start'";
        return Err(Failure::new(Exit::ERROR, text));
    }

    let invalid = |text: String| Failure::new(INVALID_CONF, text);
    // Corosync 2 had this variable instead of -c, and Debian's Puppet module still uses it.
    let from_environment = std::env::var("COROSYNC_MAIN_CONFIG_FILE").ok();
    let path = run.options.last("config").or(from_environment.as_deref()).unwrap_or(DEFAULT_CONF);
    let text = files::read_text(path).map_err(invalid)?;
    let conf = ClusterConf::parse(path, &text).map_err(|error| invalid(error.to_string()))?;

    for (_, remark) in conf.remarks() {
        run.out.log(&remark);
    }
    Ok(Exit::OK)
}
