//! `script`: an init script outside /etc/init.d, or one without a usable `status` action.

use std::net::IpAddr;
use std::process::{Command, Output, Stdio};

use crm_scalar::condition::{Condition, SUPPORTED, Severity};

use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};
use crate::state::StateFile;

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "script",
    stands_in_for: &[],
    short: "An init script at any path",
    long: "Calls a script with start, stop or status. Exit status 0 means success, or that the service runs; any \
           other result of status means that it does not run, except for unknown_status. For scripts in \
           /etc/init.d, use the class lsb, unless they lack a working status action.",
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
            name: "unknown_status",
            kind: Kind::Integer(1, 255),
            short: "Exit status with which status cannot tell",
            long: "For example 4, while a provider's API is down. If the service ran on this node at the last start \
                   or answer, it keeps running: a monitor reports the warning state-unknown, and a probe is \
                   degraded. Otherwise they fail. A start or a stop with this exit status fails. Not for status=none.",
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

/// What the action `status` has answered.
enum Answer {
    Running,
    Stopped,
    Unknown,
}

struct Script<'a> {
    context: &'a Context,
    file: &'a str,
}

fn run(context: &Context, action: &str) -> Outcome {
    let script = Script { context, file: context.text("file").unwrap_or_default() };
    if !script.file.starts_with('/') {
        return Err(Failure::new(Code::NotConfigured, "\"file\" must be an absolute path"));
    }

    let has_status = context.text("status") != Some("none");
    let may_be_unknown = context.text("unknown_status").is_some();
    match (has_status, may_be_unknown) {
        (true, false) => script.with_status(action),
        (true, true) => script.with_uncertain_status(action),
        (false, false) => script.with_record(action),
        (false, true) => Err(Failure::new(
            Code::NotConfigured,
            "\"unknown_status\" has no meaning with status=none; remove one of them",
        )),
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

    fn status(&self) -> Result<Answer, Failure> {
        if !self.exists() {
            return Ok(Answer::Stopped);
        }

        let exit_status = self.call("status", Stdio::inherit)?.status;
        Ok(match exit_status.code().map(i64::from) {
            Some(0) => Answer::Running,
            Some(code) if code == self.context.integer("unknown_status") => Answer::Unknown,
            _ => Answer::Stopped,
        })
    }

    fn state_file(&self) -> StateFile {
        StateFile::in_place(self.context, &format!("script-{}.state", self.context.resource()))
    }

    fn with_status(&self, action: &str) -> Outcome {
        match action {
            "monitor" if matches!(self.status()?, Answer::Running) => Ok(Code::Ok),
            "monitor" => Ok(Code::NotRunning),
            "stop" if !self.exists() => Ok(Code::Ok),
            "start" | "stop" => self.perform(action),
            _ => Ok(Code::Ok),
        }
    }

    /// Records whether the service is known to run here, for the times when `status` cannot tell.
    fn with_uncertain_status(&self, action: &str) -> Outcome {
        let file = self.state_file();
        match action {
            "monitor" => self.monitor_uncertain(&file),
            "start" => {
                file.remove()?;
                self.with_status(action)?;
                file.write(STARTED).map(|()| Code::Ok)
            }
            "stop" => {
                file.remove()?;
                self.with_status(action)
            }
            _ => Ok(Code::Ok),
        }
    }

    fn monitor_uncertain(&self, file: &StateFile) -> Outcome {
        let was_running = file.read()?.as_deref() == Some(STARTED);
        match self.status()? {
            Answer::Running if was_running => Ok(Code::Ok),
            Answer::Running => file.write(STARTED).map(|()| Code::Ok),
            Answer::Stopped => file.remove().map(|()| Code::NotRunning),
            Answer::Unknown => self.report_unknown(was_running),
        }
    }

    /// The result is never "not running", which would let another node start a service that may run here.
    fn report_unknown(&self, was_running: bool) -> Outcome {
        let text = format!("{} cannot tell whether the service runs", self.file);
        if !was_running {
            return Err(Failure::new(Code::Error, text));
        }

        let text = format!("{text}; it ran at the last check");
        if self.context.is_probe() || self.context.variable(SUPPORTED).is_none() {
            return Err(Failure::new(Code::Degraded, text));
        }

        let advice = "avoid moving the service; run the script's status action on that node to see the cause";
        let condition = Condition::new(Severity::Warning, "state-unknown", text, advice);
        crate::condition::report(&[condition]);
        Ok(Code::Ok)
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
        let file = self.state_file();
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

    const UNKNOWN_IS_4: (&str, &str) = ("OCF_RESKEY_unknown_status", "4");
    const RECURRING: (&str, &str) = ("OCF_RESKEY_CRM_meta_interval", "10000");
    const ON_MEMBER: (&str, &str) = (SUPPORTED, "1");

    /// A node with a script that exits with its argument.
    struct Node(tempfile::TempDir);

    impl Node {
        fn new() -> Self {
            let node = Self(tempfile::tempdir().unwrap());
            std::fs::write(node.0.path().join("script"), "exit $1").unwrap();
            node
        }

        fn call(&self, action: &str, exit_status: u8, more: &[(&str, &str)]) -> Code {
            let directory = self.0.path().display().to_string();
            let arguments = format!("{directory}/script {exit_status}");
            let fixed = [
                ("HA_RSCTMP", directory.as_str()),
                ("OCF_RESKEY_file", "/bin/sh"),
                ("OCF_RESKEY_arguments", arguments.as_str()),
            ];
            let variables = fixed.iter().chain(more);
            let variables = variables.map(|&(name, value)| (name.to_owned(), value.to_owned()));
            crate::call(&AGENT, action, variables.collect()).unwrap_or_else(|failure| failure.code)
        }

        /// The results of a probe, a monitor on a member and a monitor on a remote node, while the script cannot tell.
        fn while_unknown(&self) -> [Code; 3] {
            [
                self.call("monitor", 4, &[UNKNOWN_IS_4, ON_MEMBER]),
                self.call("monitor", 4, &[UNKNOWN_IS_4, ON_MEMBER, RECURRING]),
                self.call("monitor", 4, &[UNKNOWN_IS_4, RECURRING]),
            ]
        }
    }

    #[test]
    fn only_a_service_that_was_known_to_run_outlasts_an_unknown_status() {
        let keeps_running = [Code::Degraded, Code::Ok, Code::Degraded];
        let fails = [Code::Error; 3];
        let node = Node::new();
        assert_eq!(node.while_unknown(), fails, "after a boot");

        for (action, exit_status, result, afterwards) in [
            ("start", 4, Code::Error, fails),
            ("start", 0, Code::Ok, keeps_running),
            ("monitor", 3, Code::NotRunning, fails),
            ("monitor", 0, Code::Ok, keeps_running),
            ("stop", 4, Code::Error, fails),
            ("start", 0, Code::Ok, keeps_running),
            ("start", 1, Code::Error, fails),
            ("start", 0, Code::Ok, keeps_running),
            ("stop", 0, Code::Ok, fails),
        ] {
            let step = format!("{action} with exit status {exit_status}");
            assert_eq!(node.call(action, exit_status, &[UNKNOWN_IS_4]), result, "{step}");
            assert_eq!(node.while_unknown(), afterwards, "after {step}");
        }
    }

    #[test]
    fn no_exit_status_means_unknown_by_default() {
        let node = Node::new();
        assert_eq!(node.call("start", 0, &[]), Code::Ok);
        assert_eq!(node.call("monitor", 4, &[ON_MEMBER, RECURRING]), Code::NotRunning);
    }

    #[test]
    fn unknown_status_needs_a_status_action_and_cannot_be_success() {
        let node = Node::new();
        let without_status = [UNKNOWN_IS_4, ("OCF_RESKEY_status", "none")];
        assert_eq!(node.call("start", 0, &without_status), Code::NotConfigured);
        let zero = [("OCF_RESKEY_unknown_status", "0")];
        assert_eq!(node.call("start", 0, &zero), Code::NotConfigured);
    }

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
