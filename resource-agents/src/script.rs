//! `script`: an init script outside /etc/init.d, or one without a usable `status` action.

use std::net::IpAddr;
use std::process::{Command, Output, Stdio};

use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};
use crate::state::StateFile;

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "script",
    stands_in_for: &[],
    short: "An init script at any path",
    long: "Calls a script with start, stop or status. Exit status 0 means success, or that the service runs; any \
           other result of status means that it does not run. For scripts in /etc/init.d, use the class lsb, unless \
           they lack a working status action.",
    parameters: &[
        Parameter {
            name: "file",
            required: true,
            short: "The script",
            long: "Its absolute path.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "arguments",
            short: "Arguments before the action",
            long: "Separated by blanks.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "status",
            kind: Kind::Select(&["exit-status", "none"]),
            default: Some("exit-status"),
            short: "How the state is found",
            long: "With \"none\", the agent records each start and stop in a file until the next boot, and a monitor \
                   notices no failure of the service. A failed stop then counts only if the service was running.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "address",
            short: "IP address that shows an inherited service",
            long: "For status=none. Until the cluster has started, stopped or monitored the script on a node, it \
                   counts as running if the node has this address from another cluster manager.",
            ..Parameter::OPTIONAL
        },
    ],
    actions: &[Action::once("start", 60), Action::once("stop", 60), Action::monitor(30, 30)],
    run,
};

/// What the state file says.
const STARTING: &str = "starting";
const STARTED: &str = "started";
const STOPPED: &str = "stopped";

struct Script<'a> {
    context: &'a Context,
    file: &'a str,
}

fn run(context: &Context, action: &str) -> Outcome {
    let script = Script { context, file: context.text("file").unwrap_or_default() };
    if !script.file.starts_with('/') {
        return Err(Failure::new(Code::NotConfigured, "\"file\" must be an absolute path"));
    }
    if context.text("status") == Some("none") {
        return script.with_record(action);
    }
    match action {
        "monitor" if script.exists() && script.call("status", Stdio::inherit)?.status.success() => {
            Ok(Code::Ok)
        }
        "monitor" => Ok(Code::NotRunning),
        "stop" if !script.exists() => Ok(Code::Ok),
        "start" | "stop" => script.perform(action),
        _ => Ok(Code::Ok),
    }
}

impl Script<'_> {
    /// The script may be on a file system that is mounted on another node.
    fn exists(&self) -> bool {
        std::path::Path::new(self.file).exists()
    }

    fn call(&self, action: &str, output: fn() -> Stdio) -> Result<Output, Failure> {
        let arguments = self.context.text("arguments").unwrap_or_default();
        let call = |command: &mut Command| {
            command.args(arguments.split_whitespace()).arg(action);
            command.stdin(Stdio::null()).stdout(output()).stderr(Stdio::inherit()).output()
        };
        let called = match call(&mut Command::new(self.file)) {
            // A script without a "#!" line.
            Err(error) if error.raw_os_error() == Some(nix::libc::ENOEXEC) => {
                call(Command::new("/bin/sh").arg(self.file))
            }
            other => other,
        };
        called.map_err(|error| Failure::new(Code::NotInstalled, format!("{}: {error}", self.file)))
    }

    fn perform(&self, action: &str) -> Outcome {
        match self.call(action, Stdio::inherit)?.status {
            status if status.success() => Ok(Code::Ok),
            status => Err(Failure::new(Code::Error, format!("{} {action}: {status}", self.file))),
        }
    }

    /// heartbeat's reading of `status`: only the words count.
    fn says_that_it_runs(&self) -> bool {
        let output = self.call("status", Stdio::piped).map(|it| it.stdout).unwrap_or_default();
        let text = String::from_utf8_lossy(&output);
        let lower = text.to_lowercase();
        !lower.contains("not running") && (lower.contains("running") || text.contains("OK"))
    }

    /// Whether this node has the address, and not from this cluster, which may start it before it probes the script.
    fn has_inherited_address(&self) -> Result<bool, Failure> {
        let Some(text) = self.context.text("address") else { return Ok(false) };
        let wrong =
            |_| Failure::new(Code::NotConfigured, format!("\"{text}\" is not an IP address"));
        let ip: IpAddr = text.parse().map_err(wrong)?;
        let all = nix::ifaddrs::getifaddrs().map_err(|error| {
            Failure::new(Code::Error, format!("cannot list the addresses: {error}"))
        })?;
        // A real server of LVS has the address on lo.
        let is_here = all.filter(|it| it.interface_name != "lo").filter_map(|it| it.address).any(
            |it| match ip {
                IpAddr::V4(ip) => it.as_sockaddr_in().is_some_and(|own| own.ip() == ip),
                IpAddr::V6(ip) => it.as_sockaddr_in6().is_some_and(|own| own.ip() == ip),
            },
        );
        Ok(is_here && !crate::ipaddr2::has_added(self.context, ip))
    }

    fn with_record(&self, action: &str) -> Outcome {
        let file =
            StateFile::in_place(self.context, &format!("script-{}.state", self.context.resource()));
        let recorded = file.read()?;
        let inherited = if self.has_inherited_address()? { STARTED } else { STOPPED };
        match (action, recorded.as_deref().unwrap_or(inherited)) {
            // A probe records nothing: the other cluster manager may still move or stop the service.
            ("monitor", STARTED) if recorded.is_none() && !self.context.is_probe() => {
                file.write(STARTED).map(|()| Code::Ok)
            }
            ("monitor", STOPPED) => Ok(Code::NotRunning),
            ("monitor", STARTED) => Ok(Code::Ok),
            ("start", STARTED) => file.write(STARTED).map(|()| Code::Ok),
            ("monitor", _) => Err(Failure::new(
                Code::Error,
                format!("the start of {} has not completed", self.file),
            )),
            ("start", _) => {
                file.write(STARTING)?;
                self.perform(action).or_else(|failure| match self.says_that_it_runs() {
                    true => Ok(Code::Ok),
                    false => Err(failure),
                })?;
                file.write(STARTED).map(|()| Code::Ok)
            }
            ("stop", state) => {
                // Many scripts fail to stop what does not run.
                if self.exists()
                    && let Err(failure) = self.perform(action)
                    && (state == STARTED || self.says_that_it_runs())
                {
                    return Err(failure);
                }
                file.write(STOPPED).map(|()| Code::Ok)
            }
            _ => Ok(Code::Ok),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_script_without_status_runs_where_it_was_started() {
        let place = tempfile::tempdir().unwrap();
        let path = |name: &str| place.path().join(name).display().to_string();
        let text =
            "cd \"$1\"; echo $2 >> calls; case $2 in start) touch data;; stop) rm data;; esac";
        std::fs::write(path("script"), text).unwrap();
        std::fs::set_permissions(path("script"), std::fs::Permissions::from_mode(0o755)).unwrap();
        let call = |action| {
            let variables = [
                ("HA_RSCTMP", path("")),
                ("OCF_RESKEY_file", path("script")),
                ("OCF_RESKEY_arguments", path("")),
                ("OCF_RESKEY_status", "none".into()),
            ];
            let variables = variables.map(|(name, value)| (name.to_owned(), value)).into();
            crate::call(&AGENT, action, variables).unwrap_or_else(|failure| failure.code)
        };
        assert_eq!(
            ["monitor", "stop", "start", "start", "monitor"].map(call),
            [Code::NotRunning, Code::Ok, Code::Ok, Code::Ok, Code::Ok]
        );
        assert_eq!(std::fs::read_to_string(path("calls")).unwrap(), "stop\nstatus\nstart\n");
        std::fs::remove_file(path("data")).unwrap();
        assert_eq!(
            ["stop", "monitor"].map(call),
            [Code::Error, Code::Ok],
            "a failed stop is not hidden"
        );
        std::fs::write(path("data"), "").unwrap();
        assert_eq!(["stop", "monitor"].map(call), [Code::Ok, Code::NotRunning]);
    }
}
