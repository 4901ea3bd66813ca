//! `check`: a health check that runs on every node and reports its verdict as a node attribute.

use std::fmt;
use std::fs::{self, File};
use std::io::Read as _;
use std::net::{TcpStream, ToSocketAddrs as _};
use std::os::unix::fs::FileExt as _;
use std::time::{Duration, Instant};

use crm_scalar::condition::{Condition, Severity};
use crm_scalar::step::Step;
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};
use crate::ipaddr2::netlink::Netlink;
use crate::placeholder::{self, Placeholder};
use crate::program::Program;
use crate::resident::{Events, REPEAT, Resident};
use crate::state::StateFile;
use crate::{attribute, process};

/// How often a paused check looks for the process that it needs.
const PAUSE: Duration = Duration::from_millis(500);

const fn text(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { name, short, long, ..Parameter::OPTIONAL }
}

const fn count(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { kind: Kind::Integer(1, i64::MAX), default: Some("1"), ..text(name, short, long) }
}

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "check",
    stands_in_for: &[],
    short: "A health check whose verdict is a node attribute",
    long: "Tests a command, a TCP port, a network link, a process or a file, and sets a node attribute to 1 while \
           the test passes and to 0 while it fails. A failing test is not a resource failure: nothing is restarted, \
           and no fail count remains. Run it as a clone, and use the attribute in location rules or the resource in \
           the parameter track of vrrp. Set exactly one of command, connect, interface, process, file and placeholder.",
    parameters: &[
        text(
            "command",
            "Command to run",
            "Exit status 0 passes. Quotes group words; no shell is involved.",
        ),
        text("connect", "TCP port to connect to", "As HOST:PORT."),
        text(
            "interface",
            "Network interface",
            "Passes while it is up and has a carrier. Changes are noticed at once.",
        ),
        text("process", "Process name", "Passes while enough such processes run."),
        text(
            "file",
            "File that holds a number",
            "The attribute is that number, or 0 without the file.",
        ),
        text(
            "placeholder",
            "Daemon for which a placeholder runs",
            "For scripts that look for, stop or restart a daemon that the cluster has replaced, such as keepalived. Once that has gone, an idle process takes its name, its pid file in /run and its systemd unit. The check fails from a stop of that process until it is started again, or this resource is.",
        ),
        text(
            "paused_without",
            "Process that the tests need",
            "While no process of this name runs, nothing is tested and the verdict stays.",
        ),
        Parameter {
            kind: Kind::Select(&["name", "command", "exact", "initial", "partial"]),
            default: Some("name"),
            ..text(
                "match",
                "How process is compared",
                "name: with the kernel's process name; command: with the first word of the command line; exact: with the whole command line; initial: with its first words; partial: with its beginning.",
            )
        },
        count("minimum", "Processes that must run", "Fewer fail the check."),
        Parameter {
            kind: Kind::Integer(0, i64::MAX),
            ..text("maximum", "Processes that may run", "Default: any number.")
        },
        Parameter {
            kind: Kind::Time,
            default: Some("1s"),
            ..text(
                "interval",
                "Time between tests",
                "From the start of one to the start of the next.",
            )
        },
        Parameter {
            kind: Kind::Time,
            ..text(
                "timeout",
                "Time limit of a test",
                "A command that takes longer is killed, and fails. Default: the interval.",
            )
        },
        count("fall", "Failures that change the verdict", "In a row."),
        count("rise", "Successes that change the verdict", "In a row."),
        Parameter {
            kind: Kind::Boolean,
            default: Some("false"),
            ..text(
                "start_failed",
                "Begin with the verdict failed",
                "Otherwise the first test decides at once.",
            )
        },
        text("user", "Account that runs the command", "USER or USER:GROUP. Default: root."),
        text(
            "unusable",
            "Why the test cannot run",
            "An import sets it for a script that keepalived would not run. Nothing is tested, routers ignore the check, and the monitor reports this reason as a warning.",
        ),
        text("name", "Name of the attribute", "Default: the ID of the resource."),
    ],
    actions: &[Action::once("start", 20), Action::once("stop", 20), Action::monitor(20, 10)],
    run,
};

/// What a check currently reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It passes.
    Passed,
    /// It fails.
    Failed,
    /// Its placeholder has been stopped.
    Stopped,
    /// It cannot run, and counts neither way.
    Unusable,
    /// The number in its file.
    Number(i32),
}

impl Verdict {
    /// The verdict of the check with this resource ID on this node, if it has one.
    pub fn of(context: &Context, resource: &str) -> Option<Self> {
        match verdict_file(context, resource).read().ok()??.as_str() {
            "passed" => Some(Self::Passed),
            "failed" => Some(Self::Failed),
            "stopped" => Some(Self::Stopped),
            "unusable" => Some(Self::Unusable),
            number => number.parse().ok().map(Self::Number),
        }
    }

    fn attribute(self) -> i32 {
        match self {
            Self::Passed => 1,
            Self::Failed | Self::Stopped | Self::Unusable => 0,
            Self::Number(number) => number,
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passed => f.write_str("passed"),
            Self::Failed => f.write_str("failed"),
            Self::Stopped => f.write_str("stopped"),
            Self::Unusable => f.write_str("unusable"),
            Self::Number(number) => number.fmt(f),
        }
    }
}

fn verdict_file(context: &Context, resource: &str) -> StateFile {
    StateFile::in_place(context, &format!("check-{resource}.verdict"))
}

fn placeholder_file(context: &Context, resource: &str) -> StateFile {
    StateFile::in_place(context, &format!("check-{resource}.placeholder"))
}

/// Whether the check with this resource ID runs a placeholder on this node.
pub fn is_placeholder(context: &Context, resource: &str) -> bool {
    matches!(placeholder_file(context, resource).read(), Ok(Some(_)))
}

/// Changes the verdict only after enough contrary results in a row.
struct Hysteresis {
    rise: i64,
    fall: i64,
    verdict: Option<Verdict>,
    contrary: i64,
}

impl Hysteresis {
    /// Returns whether the verdict has changed.
    fn record(&mut self, result: Verdict) -> bool {
        self.contrary = if self.verdict == Some(result) { 0 } else { self.contrary + 1 };
        let needed = match (self.verdict, result) {
            (Some(Verdict::Failed | Verdict::Stopped), Verdict::Passed) => self.rise,
            (Some(Verdict::Passed), Verdict::Failed) => self.fall,
            _ => 1,
        };
        let changes = self.contrary >= needed;
        if changes {
            (self.verdict, self.contrary) = (Some(result), 0);
        }
        changes
    }
}

enum Test<'a> {
    Command(Program),
    Connect(&'a str),
    Interface(&'a str),
    Process(&'a str),
    File(&'a str),
    Placeholder(Placeholder<'a>),
}

impl<'a> Test<'a> {
    fn read(context: &'a Context) -> Result<Self, Failure> {
        let given = [
            Program::read(context, "command")?.map(Self::Command),
            context.text("connect").map(Self::Connect),
            context.text("interface").map(Self::Interface),
            context.text("process").map(Self::Process),
            context.text("file").map(Self::File),
            Placeholder::read(context)?.map(Self::Placeholder),
        ];
        let mut given = given.into_iter().flatten();
        let wrong = |reason| Err(Failure::new(Code::NotConfigured, reason));
        match (given.next(), given.next()) {
            _ if context.time("interval") < Duration::from_millis(10) => {
                wrong("\"interval\" must be at least 10ms")
            }
            (Some(test), None) => Ok(test),
            _ => wrong(
                "set exactly one of command, connect, interface, process, file and placeholder",
            ),
        }
    }
}

fn run(context: &Context, action: &str) -> Outcome {
    let resident = Resident::new(context, AGENT.name);
    if let Some(reason) = context.text("unusable")
        && action != "stop"
    {
        return run_unusable(context, action, reason, &resident);
    }

    match action {
        "start" => Test::read(context).and_then(|_| resident.start()),
        "monitor" => resident.monitor(),
        "stop" => {
            resident.stop("stop")?;
            if let Ok(Some(placeholder)) = Placeholder::read(context) {
                placeholder.remove()?;
            }
            verdict_file(context, context.resource()).remove()?;
            placeholder_file(context, context.resource()).remove()?;
            attribute::delete(context, attribute_name(context));
            attribute::delete(context, &format!("{}-why", attribute_name(context)));
            Ok(Code::Ok)
        }
        "serve" => Checker { context, events: Events::open(context)?, resident }.serve(),
        _ => Test::read(context).map(|_| Code::Ok),
    }
}

/// The actions of a check that cannot run. It has no process.
fn run_unusable(context: &Context, action: &str, reason: &str, resident: &Resident<'_>) -> Outcome {
    let resource = context.resource();
    match action {
        "start" => verdict_file(context, resource).write(&Verdict::Unusable.to_string())?,
        "monitor" if Verdict::of(context, resource) != Some(Verdict::Unusable) => {
            return resident.monitor();
        }
        "monitor" if !context.is_probe() => {
            let text = format!("this check cannot run, so it causes no failover: {reason}");
            let advice = Step::repair("systemctl reload keepalived").after("correct that").here();
            let condition = Condition::new(Severity::Warning, "check-unusable", text, advice);
            crate::condition::report(&[condition]);
        }
        _ => {}
    }
    Ok(Code::Ok)
}

fn attribute_name(context: &Context) -> &str {
    context.text("name").unwrap_or(context.resource())
}

/// The process without which the tests pause.
struct Needed<'a> {
    name: Option<&'a str>,
    pid: Option<i32>,
}

impl Needed<'_> {
    /// Whether the process that was found last still runs.
    fn still_runs(&self) -> bool {
        self.name.is_none_or(|name| self.pid.is_some_and(|pid| placeholder::has_name(pid, name)))
    }

    /// Whether any such process runs.
    fn find(&mut self) -> bool {
        if let Some(name) = self.name.filter(|_| !self.still_runs()) {
            self.pid = process::all().find(|pid| placeholder::has_name(*pid, name));
        }
        self.still_runs()
    }
}

struct Checker<'a> {
    context: &'a Context,
    resident: Resident<'a>,
    events: Events,
}

impl Checker<'_> {
    fn serve(&self) -> Outcome {
        let context = self.context;
        let test = Test::read(context)?;
        if let Some(daemon) = context.text("placeholder") {
            placeholder_file(context, context.resource()).write(daemon)?;
        }
        let verdict = context.is_true("start_failed").then_some(Verdict::Failed);
        let (rise, fall) = (context.integer("rise"), context.integer("fall"));
        let mut hysteresis = Hysteresis { rise, fall, verdict, contrary: 0 };
        let mut why = "failed: it has not passed yet".to_owned();
        if let Some(verdict) = verdict {
            verdict_file(context, context.resource()).write(&verdict.to_string())?;
        }
        self.resident.report_ready()?;
        let (mut next_test, mut next_report) = (Instant::now(), Instant::now());
        let mut needed = Needed { name: context.text("paused_without"), pid: None };
        while self.resident.request().is_none() {
            let is_due = Instant::now() >= next_test;
            if is_due {
                next_test = Instant::now() + context.time("interval");
            }
            if is_due && !needed.find() {
                next_test = next_test.min(Instant::now() + PAUSE);
            } else if is_due {
                let result = self.perform(&test);
                if self.resident.request().is_some() {
                    break;
                }
                let verdict = result.clone().unwrap_or(Verdict::Failed);
                // A test may fail only because the process has ended meanwhile.
                let counts = hysteresis.verdict.is_none() || needed.still_runs();
                if counts && hysteresis.record(verdict) {
                    why = match (result, &test) {
                        (Err(why), _) => format!("failed: {why}"),
                        (Ok(Verdict::Stopped), Test::Placeholder(placeholder)) => format!(
                            "stopped by a script or an administrator; to end that, {}",
                            placeholder.remedy()
                        ),
                        (Ok(verdict), _) => verdict.to_string(),
                    };
                    verdict_file(context, context.resource()).write(&verdict.to_string())?;
                    self.resident.log(&why);
                    next_report = Instant::now();
                }
            }
            if let Some(verdict) = hysteresis.verdict.filter(|_| Instant::now() >= next_report) {
                let name = attribute_name(context);
                attribute::set(context, name, &verdict.attribute().to_string());
                attribute::set(context, &format!("{name}-why"), &why);
                next_report = Instant::now() + REPEAT;
            }
            let next = hysteresis.verdict.map_or(next_test, |_| next_test.min(next_report));
            let left = next.saturating_duration_since(Instant::now());
            if self.events.wait(left, &[]) && matches!(test, Test::Interface(_)) {
                next_test = Instant::now();
            }
        }
        Ok(Code::Ok)
    }

    /// One test; the error is the reason for its failure.
    fn perform(&self, test: &Test<'_>) -> Result<Verdict, String> {
        let limit = Some(self.context.time("timeout")).filter(|limit| !limit.is_zero());
        let limit = limit.unwrap_or(self.context.time("interval"));
        match test {
            Test::Command(program) => self.command(program, limit)?,
            Test::Connect(address) => {
                let failed = |error| format!("{address}: {error}");
                let first = address.to_socket_addrs().map_err(failed)?.next();
                let first = first.ok_or_else(|| format!("{address} has no address"))?;
                TcpStream::connect_timeout(&first, limit).map_err(failed)?;
            }
            Test::Interface(name) => {
                if !Netlink::open().and_then(|mut it| it.is_up(name)).map_err(|e| e.to_string())? {
                    return Err(format!("{name} has no link"));
                }
            }
            Test::Process(name) => {
                let how = self.context.text("match").unwrap_or_default();
                let count = process::all().filter(|pid| is_process(*pid, name, how)).count();
                let count = i64::try_from(count).unwrap_or(i64::MAX);
                let most = self.context.text("maximum").map(|_| self.context.integer("maximum"));
                if count < self.context.integer("minimum") || most.is_some_and(|most| count > most)
                {
                    return Err(format!("{count} such processes run"));
                }
            }
            Test::File(path) => {
                let mut text = String::new();
                let _ = File::open(path).and_then(|file| file.take(64).read_to_string(&mut text));
                let number = text.split_whitespace().next().and_then(|word| word.parse().ok());
                return Ok(Verdict::Number(number.unwrap_or(0)));
            }
            Test::Placeholder(placeholder) => {
                if !placeholder.has_run()? {
                    return Ok(Verdict::Stopped);
                }
            }
        }
        Ok(Verdict::Passed)
    }

    fn command(&self, program: &Program, limit: Duration) -> Result<(), String> {
        // Not a pipe, which a child that the command leaves behind would keep open.
        let output = memfd_create(c"output", MFdFlags::MFD_CLOEXEC).map_err(|e| e.to_string())?;
        let cannot_run = |error| format!("{}: {error}", program.name());
        let mut child = program.spawn(&[], Some(&output)).map_err(cannot_run)?;
        let begin = Instant::now();
        let status = loop {
            if let Some(status) = child.try_wait().map_err(cannot_run)? {
                break status;
            }
            if begin.elapsed() >= limit || self.resident.request().is_some() {
                let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL);
                let _ = child.wait();
                return Err(format!("no result within {limit:?}"));
            }
            let pause = begin.elapsed().clamp(Duration::from_millis(4), Duration::from_millis(50));
            self.events.wait(pause, &[]);
        };
        if status.success() {
            return Ok(());
        }
        let mut start = [0; 120];
        let length = File::from(output).read_at(&mut start, 0).unwrap_or(0);
        let line = start[..length].iter().take_while(|byte| **byte != b'\n');
        let line: String =
            line.filter(|b| matches!(b, b' '..=b'~')).map(|b| char::from(*b)).collect();
        Err(if line.is_empty() { status.to_string() } else { format!("{status} ({line})") })
    }
}

fn is_process(pid: i32, wanted: &str, how: &str) -> bool {
    let matches = if how == "name" {
        let name = fs::read(format!("/proc/{pid}/comm")).unwrap_or_default();
        // The kernel keeps 15 bytes of a name.
        name.trim_ascii_end() == &wanted.as_bytes()[..wanted.len().min(15)]
    } else {
        is_command_line(&process::command_line(pid), wanted, how)
    };
    matches && process::stat(pid).is_some_and(|stat| stat.runs)
}

fn is_command_line(line: &str, wanted: &str, how: &str) -> bool {
    let spaced = line.trim_end_matches('\0').replace('\0', " ");
    match (how, spaced.strip_prefix(wanted)) {
        ("command", _) => line.split('\0').next() == Some(wanted),
        (_, None) => false,
        ("exact", Some(rest)) => rest.is_empty(),
        ("initial", Some(rest)) => rest.is_empty() || rest.starts_with(' '),
        (_, Some(_)) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdicts(verdict: Option<Verdict>, results: &str) -> String {
        let mut hysteresis = Hysteresis { rise: 2, fall: 3, verdict, contrary: 0 };
        let step = |result| {
            hysteresis.record(if result == '+' { Verdict::Passed } else { Verdict::Failed });
            if hysteresis.verdict == Some(Verdict::Passed) { '+' } else { '-' }
        };
        results.chars().map(step).collect()
    }

    #[test]
    fn only_results_in_a_row_change_the_verdict() {
        assert_eq!(verdicts(None, "+--+---+-++"), "++++++----+");
        assert_eq!(verdicts(None, "-++"), "--+");
        assert_eq!(verdicts(Some(Verdict::Failed), "++"), "-+");
    }

    #[test]
    fn command_lines_are_compared_as_asked() {
        let matches = |wanted, how| is_command_line("/bin/db\0-p\x005432\0", wanted, how);
        assert!(matches("/bin/db", "command") && !matches("/bin/db", "exact"));
        assert!(matches("/bin/db -p 5432", "exact") && matches("/bin/db -p", "initial"));
        assert!(matches("/bin/db -p 54", "partial") && !matches("/bin/db -p 54", "initial"));
    }
}
