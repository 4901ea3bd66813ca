//! `pacemakerd` and the daemons beside it: what tools ask them about themselves. The work is done by one
//! daemon, `crmd`.

use std::process::ExitCode;

use crm_core::cib::{Child, Element};
use crm_language::described::daemon_metadata;
use crm_lrm::BuiltIn;

use super::super::console::{Console, Process};
use super::super::options::commands::{Commands, command};
use super::super::options::{COMMON, Group, Value, opt};
use super::super::{VERSION, health};
use super::{Done, Failure, Run, Tool, now};
use crate::exit::Exit;
use crate::render::report::Style;

/// The release whose answers these are, and the feature set of its documents.
const RELEASE: &str = "2.1.5";
const FEATURE_SET: &str = "3.16.1";
/// What tools look for among the features before they use it.
const FEATURES: [&str; 6] =
    ["agent-manpages", "cibsecrets", "corosync-ge-2", "monotonic", "remote", "systemd"];

pub(super) const PACEMAKERD: Tool = Tool {
    name: "pacemakerd",
    purpose: "Show the daemon's features and state",
    groups: &[
        Group {
            title: "Options",
            options: &[
                opt('F', "features", Value::None, "Show the version and the features"),
                opt('S', "shutdown", Value::None, "Stop the daemon of this node cleanly"),
                opt('f', "foreground", Value::None, ""),
                opt('p', "pid-file", Value::Required("FILE"), ""),
                opt('s', "standby", Value::None, ""),
            ],
        },
        COMMON,
    ],
    commands: Commands::last_listed(&[
        command("").ignores(&["pid-file"]),
        command("foreground standby").ignores(&["pid-file"]),
        command("shutdown").ignores(&["pid-file"]),
        command("features").ignores(&["pid-file"]),
    ]),
    style: Style::Plain,
    body: pacemaker,
};

/// Runs `pacemakerd`.
pub(super) fn pacemakerd(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    PACEMAKERD.main(arguments, carried)
}

fn pacemaker(run: &mut Run<'_>) -> Done {
    if run.options.has("features") {
        let build = VERSION.lines().next().unwrap_or_default();
        let features = FEATURES.join(" ");
        run.say(&format!("{build} (Build: crm)\n Supporting v{FEATURE_SET}: {features}"));
        let list = FEATURES.iter().fold(Element::new("features"), |list, name| {
            let mut feature = Element::new("feature");
            feature.nodes_mut().push(Child::Text((*name).into()));
            list.with_child(feature)
        });
        let element = Element::new("pacemakerd").with("version", RELEASE).with("build", "crm");
        run.out.element(element.with("feature_set", FEATURE_SET).with_child(list));
        return Ok(Exit::OK);
    }
    if run.options.has("shutdown") {
        run.access.shutdown(None)?;
        return Ok(Exit::OK);
    }
    if run.options.has("foreground") || run.options.has("standby") {
        let text = "pacemakerd: the daemon is called crmd; 'crm cluster start' starts it";
        return Err(Failure::new(Exit::USAGE, text));
    }
    // Without an option Pacemaker becomes the daemon, or says that one is running.
    run.access.state(None)?;
    let now = now().epoch;
    run.say(&health::line(now));
    run.out.element(health::element(now));
    Ok(Exit::OK)
}

/// Answers `metadata` and `version`, and sends everybody else to the daemon that does the work.
fn about(daemon: &'static str, arguments: &[String]) -> ExitCode {
    let mut process = Process;
    let mut console = Console::new(&mut process);
    let asked = arguments.first().map(String::as_str);
    let exit = if asked == Some("metadata") {
        console.buffered(&daemon_metadata(daemon).unwrap_or_default());
        Exit::OK
    } else if asked == Some("version") {
        console.buffered(&format!("CRM Version: {RELEASE} (crm)\n"));
        Exit::OK
    } else {
        let text = "'metadata' and 'version' are answered here; the cluster's daemon is crmd";
        console.error(&format!("{daemon}: {text}"));
        Exit::USAGE
    };
    console.finish();
    exit.into()
}

/// Runs `pacemaker-based`.
pub(super) fn based(arguments: &[String], _: &[BuiltIn]) -> ExitCode {
    about("pacemaker-based", arguments)
}

/// Runs `pacemaker-controld`.
pub(super) fn controld(arguments: &[String], _: &[BuiltIn]) -> ExitCode {
    about("pacemaker-controld", arguments)
}

/// Runs `pacemaker-fenced`.
pub(super) fn fenced(arguments: &[String], _: &[BuiltIn]) -> ExitCode {
    about("pacemaker-fenced", arguments)
}

/// Runs `pacemaker-schedulerd`.
pub(super) fn schedulerd(arguments: &[String], _: &[BuiltIn]) -> ExitCode {
    about("pacemaker-schedulerd", arguments)
}
