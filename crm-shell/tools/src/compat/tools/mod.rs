//! The small commands that agents and scripts call: they read or change one thing and end.

mod access_marks;
mod admin;
mod attrd;
mod attribute;
mod cibadmin;
mod corosync;
mod daemons;
mod dates;
mod described;
mod diff;
mod error;
mod failcount;
mod fence_race;
mod fencing;
mod logger;
mod mended;
mod patchset;
pub mod resource;
mod secret;
mod shadow;
#[cfg(test)]
mod tests;
mod ticket;
mod verify;

use std::process::ExitCode;
use std::time::Duration;

use admin::{crm_node, crmadmin};
use attrd::attrd_updater;
use attribute::{crm_attribute, crm_master, crm_standby};
use cibadmin::cibadmin;
pub use corosync::program::corosync;
use corosync::{cfgtool, cmapctl, keygen, quorumtool};
use crm_client::access::{self, Access, AccessError};
use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scheduler::model::{Cluster, Release};
use crm_core::scheduler::{self, Input};
use crm_lrm::BuiltIn;

use super::VERSION;
use super::console::{Console, Process, Sink};
use super::options::commands::Commands;
use super::options::{Group, Opt, Parsed, Value, help, long, opt, parse};
use super::output::{Format, Output, ToFile, request};
use crate::exit::Exit;
use crate::render::report::{Part, Style};
use daemons::{based, controld, fenced, pacemakerd, schedulerd};
use dates::{crm_rule, iso8601};
use diff::crm_diff;
use error::crm_error;
use failcount::crm_failcount;
use fencing::stonith_admin;
use logger::ha_logger;
use resource::crm_resource;
use secret::cibsecret;
use shadow::crm_shadow;
use ticket::crm_ticket;
use verify::crm_verify;

/// Everything that asks for help. The originals have an option for each part of theirs; ours is short
/// enough to be shown whole.
const PARTS: Group = Group {
    title: "",
    options: &[
        opt('h', "help", Value::None, ""),
        long("help-additional", Value::None, ""),
        long("help-advanced", Value::None, ""),
        long("help-command", Value::None, ""),
        long("help-commands", Value::None, ""),
        long("help-data", Value::None, ""),
        long("help-definition", Value::None, ""),
        long("help-deprecated", Value::None, ""),
        long("help-fence", Value::None, ""),
        long("help-locations", Value::None, ""),
        long("help-modes", Value::None, ""),
        long("help-modifiers", Value::None, ""),
        long("help-operation", Value::None, ""),
        long("help-output", Value::None, ""),
        long("help-queries", Value::None, ""),
        long("help-required", Value::None, ""),
        long("help-selections", Value::None, ""),
        long("help-xml", Value::None, ""),
    ],
};

/// What runs a command with its arguments; some look at the agents that the executable carries.
pub type Main = fn(&[String], &[BuiltIn]) -> ExitCode;

/// Every command here, by name.
pub const TOOLS: &[(&str, Main)] = &[
    ("attrd_updater", attrd_updater),
    ("cibadmin", cibadmin),
    ("cibsecret", cibsecret),
    ("corosync-cfgtool", cfgtool),
    ("corosync-cmapctl", cmapctl),
    ("corosync-keygen", keygen),
    ("corosync-quorumtool", quorumtool),
    ("crm_attribute", crm_attribute),
    ("crm_diff", crm_diff),
    ("crm_error", crm_error),
    ("crm_failcount", crm_failcount),
    ("crm_master", crm_master),
    ("crm_node", crm_node),
    ("crm_resource", crm_resource),
    ("crm_rule", crm_rule),
    ("crm_shadow", crm_shadow),
    ("crm_standby", crm_standby),
    ("crm_ticket", crm_ticket),
    ("crm_verify", crm_verify),
    ("crmadmin", crmadmin),
    ("ha_logger", ha_logger),
    ("iso8601", iso8601),
    ("pacemaker-based", based),
    ("pacemaker-controld", controld),
    ("pacemaker-fenced", fenced),
    ("pacemaker-schedulerd", schedulerd),
    ("pacemakerd", pacemakerd),
    ("stonith_admin", stonith_admin),
];

/// The code for a change of what somebody else has changed meanwhile.
const STALE: Exit = Exit(103);
/// The cluster accepts no such change now.
const REFUSED: Exit = Exit(106);
/// The code for a change of one thing where several are there.
const MULTIPLE: Exit = Exit(109);

/// One run of a command: what was asked, where it reads and changes, where it writes.
struct Run<'a> {
    name: &'static str,
    options: Parsed,
    access: Box<dyn Access>,
    carried: &'a [BuiltIn],
    out: Output<'a>,
}

/// What a command works on.
struct Surroundings<'a> {
    access: Box<dyn Access>,
    /// Agents that the executable carries.
    carried: &'a [BuiltIn],
}

/// A failure that is not the command line's: an optional text of its own, and the code.
struct Failure {
    cause: Cause,
    text: String,
    exit: Exit,
}

/// A cause that each command words in its own way.
#[derive(Debug)]
enum Cause {
    Other,
    /// A call to the CIB has failed for this reason.
    Call(String),
    /// Access control lists forbid the request, or this part of it.
    Acl(Option<String>),
}

impl Failure {
    fn call(exit: Exit, why: &str) -> Failure {
        Failure {
            cause: Cause::Call(why.into()),
            ..Failure::new(exit, format!("Call failed: {why}"))
        }
    }

    fn new(exit: Exit, text: impl Into<String>) -> Failure {
        Failure { cause: Cause::Other, text: text.into(), exit }
    }

    /// The form in which most tools report a code (O-181, O-173).
    fn performing(name: &str, exit: Exit) -> Failure {
        Failure::new(exit, format!("{name}: Error performing operation: {}", exit.text()))
    }
}

impl From<AccessError> for Failure {
    fn from(e: AccessError) -> Failure {
        let exit = match &e {
            AccessError::NoDaemon { .. } | AccessError::Lost(_) => Exit::DISCONNECTED,
            AccessError::Denied(_) => Exit(4),
            AccessError::File { .. } | AccessError::Malformed { .. } => Exit::NO_INPUT,
            AccessError::Stale(_) => STALE,
            AccessError::Refused(_) | AccessError::NotFenced { .. } => REFUSED,
            AccessError::Invalid(_) => Exit::CONFIG,
            AccessError::NotFound(_) => Exit::NO_SUCH,
            AccessError::TimedOut(_) | AccessError::Undecided(_) => Exit(124),
            AccessError::NeedsCluster(_) => Exit(113),
        };
        let failure = Failure::new(exit, e.to_string());
        match e {
            AccessError::Denied(access::Denial::ByFile(detail)) => {
                Failure { cause: Cause::Acl(detail), ..failure }
            }
            _ => failure,
        }
    }
}

/// How a refusal by access control lists begins, and its exit code.
const NO_RIGHT: &str = "Permission denied";
const DENIED: Exit = Exit(4);

type Done = Result<Exit, Failure>;

/// A command: its name, what it is for, its options, and what it does.
struct Tool {
    name: &'static str,
    purpose: &'static str,
    groups: &'static [Group],
    /// Which options `body` gets to see.
    commands: Commands,
    /// How lists look in the text form.
    style: Style,
    body: fn(&mut Run<'_>) -> Done,
}

impl Tool {
    fn main(&self, arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
        let from = Surroundings { access: access::open(), carried };
        self.run(arguments, &mut Process, from).into()
    }

    fn run(&self, arguments: &[String], sink: &mut dyn Sink, from: Surroundings<'_>) -> Exit {
        let groups: Vec<Group> = self.groups.iter().copied().chain([PARTS]).collect();
        let options = match parse(&groups, arguments) {
            Ok(options) => options,
            Err(text) => {
                Console::new(sink).error(&format!("{}: {text}", self.name));
                return Exit::USAGE;
            }
        };
        let shown = match (
            options.options.iter().any(|(name, _)| name.starts_with("help")),
            options.has("version"),
        ) {
            (true, _) => Some(help(self.name, self.purpose, self.groups)),
            (_, true) => Some(VERSION.to_string()),
            (false, false) => None,
        };
        if let Some(text) = shown {
            let mut console = Console::new(sink);
            console.buffered(&text);
            console.finish();
            return Exit::OK;
        }
        let asked = request(self.name, arguments);
        let destination = options.last("output-to").filter(|d| *d != "-").map(str::to_string);
        match destination {
            None => self.perform(options, sink, from, &asked),
            Some(path) => match ToFile::create(&path, sink) {
                Ok(mut file) => self.perform(options, &mut file, from, &asked),
                Err(error) => {
                    Console::new(sink).error(&format!("{}: {path}: {error}", self.name));
                    Exit::CANNOT_CREATE
                }
            },
        }
    }

    fn perform(
        &self,
        options: Parsed,
        sink: &mut dyn Sink,
        from: Surroundings<'_>,
        asked: &str,
    ) -> Exit {
        let style = if options.has("text-fancy") { Style::Fancy } else { self.style };
        let format = match options.last("output-as") {
            None | Some("text") => Format::Text(style),
            Some("xml") => Format::Xml,
            Some("none") => Format::None,
            Some(other) => {
                let text = format!("{}: Error creating output format {other}", self.name);
                Console::new(sink).error(&text);
                return Exit::ERROR;
            }
        };
        let out = Output::new(sink, format, options.has("quiet"));
        let Surroundings { access, carried } = from;
        let mut run = Run { name: self.name, options, access, carried, out };
        let exit =
            self.admit(&mut run).and_then(|()| (self.body)(&mut run)).unwrap_or_else(|failure| {
                if !failure.text.is_empty() {
                    let text = match failure.cause {
                        Cause::Acl(detail) => {
                            self.denied(detail.filter(|_| run.options.has("verbose")))
                        }
                        Cause::Call(_) | Cause::Other => failure.text,
                    };
                    run.out.error(&text);
                }
                failure.exit
            });
        run.out.finish(asked, exit)
    }

    /// Refuses options that the command would not read.
    fn admit(&self, run: &mut Run<'_>) -> Result<(), Failure> {
        let warnings = self.commands.admit(&mut run.options);
        for text in warnings.map_err(|text| usage(self.name, &text))? {
            run.out.log(&format!("{}: {text}", self.name));
        }
        Ok(())
    }

    /// What users may not do in Pacemaker's words, and what exactly that was.
    fn denied(&self, detail: Option<String>) -> String {
        let head = match self.name {
            "cibadmin" => format!("Call failed: {NO_RIGHT}"),
            "crm_resource" => {
                format!("{}: Error performing operation: {}", self.name, DENIED.text())
            }
            name => format!("{name}: Error performing operation: {NO_RIGHT}"),
        };
        head + &detail.map(|detail| format!(": {detail}")).unwrap_or_default()
    }

    /// What is said to a command line that asks for nothing.
    fn usage(&self, run: &mut Run<'_>) -> Exit {
        run.out.error(help(self.name, self.purpose, self.groups).trim_end());
        Exit::USAGE
    }
}

impl Run<'_> {
    /// The CIB. What is said from now on has the forms of the release that it asks for.
    fn cib(&mut self) -> Result<Element, AccessError> {
        let cib = self.access.cib()?;
        self.out.follow(Release::of(&cib));
        Ok(cib)
    }

    /// As [`Run::cib`], for the commands that agents run: their cost must not grow with nodes × resources.
    fn cib_without_history(&mut self) -> Result<Element, AccessError> {
        let cib = self.access.cib_without_history()?;
        self.out.follow(Release::of(&cib));
        Ok(cib)
    }

    /// Whether the output follows Pacemaker 3.
    fn is_newer(&self) -> bool {
        self.out.release() == Release::V3
    }

    /// Makes XML output follow Pacemaker 3 whatever the CIB says, for a command that has none in older releases.
    fn follow_newer_in_xml(&mut self) {
        if self.out.is_xml() {
            self.out.follow(Release::V3);
        }
    }

    /// A document: as it is in the text form, and in XML inside an element of that name.
    fn print(&mut self, name: &str, document: &str) {
        self.say(document.trim_end());
        self.out.element(Element::new(name).with_text(document));
    }

    /// A line of the text form; programs get elements instead.
    fn say(&mut self, line: &str) {
        self.out.text(&Part::Line(line.to_string()));
    }

    fn quiet(&self) -> bool {
        self.options.has("quiet")
    }

    /// The value of the option that has selected the command.
    fn subject(&self) -> String {
        self.options.last(self.options.command()).unwrap_or_default().to_string()
    }

    /// The duration that `--timeout` gives. As in Pacemaker, 0 and an invalid one stand for the default.
    fn timeout(&mut self) -> Option<Duration> {
        let text = self.options.last("timeout")?;
        let time = crm_core::scalar::milliseconds(text);
        if time.is_none() {
            let name = self.name;
            self.out.log(&format!(
                "{name}: warning: --timeout has no effect: '{text}' is not a duration"
            ));
        }
        time.filter(|ms| *ms > 0).map(Duration::from_millis)
    }

    /// Applies `--timeout` to each request to the daemon.
    fn limit_requests(&mut self) {
        if let Some(timeout) = self.timeout() {
            self.access.set_timeout(timeout);
        }
    }

    /// The name of the node this runs on: what the daemon says, else the host's name.
    fn local_node(&mut self) -> Result<String, Failure> {
        if let Some(name) =
            std::env::var("OCF_RESKEY_CRM_meta_on_node").ok().filter(|n| !n.is_empty())
        {
            return Ok(name);
        }
        if self.access.is_live() {
            return Ok(self.access.state(None)?.local_node);
        }
        let name = nix::unistd::gethostname().map_err(|e| Failure::new(Exit(71), e.to_string()))?;
        Ok(name.to_string_lossy().into_owned())
    }

    /// The node that `--node` names, or this one.
    fn node(&mut self) -> Result<String, Failure> {
        match self.options.last("node").map(str::to_string) {
            Some(name) if !matches!(name.as_str(), "localhost" | ".") => Ok(name),
            Some(_) | None => self.local_node(),
        }
    }

    /// The same for attributes. An agent in a bundle with `container-attribute-target=host` keeps them on its host.
    fn attribute_node(&mut self) -> Result<String, Failure> {
        let meta = |name: &str| std::env::var(format!("OCF_RESKEY_CRM_meta_{name}")).ok();
        let is_on_host = !self.options.has("node")
            && meta("container_attribute_target").as_deref() == Some("host");
        meta("physical_host").filter(|_| is_on_host).map_or_else(|| self.node(), Ok)
    }
}

impl Run<'_> {
    /// What a change failed with.
    fn refused(&self, error: AccessError) -> Failure {
        match error {
            AccessError::Invalid(why) => self.invalid(&why),
            other => other.into(),
        }
    }

    /// The refusal of an invalid configuration: in Pacemaker's words, then what is wrong.
    fn invalid(&self, why: &str) -> Failure {
        let head = match self.name {
            "cibadmin" => "Update does not conform to the configured schema".to_string(),
            name => format!("{name}: Error performing operation: {}", Exit::CONFIG.text()),
        };
        let mut details: Vec<&str> = why.lines().filter(|line| line.starts_with('<')).collect();
        if details.is_empty() {
            details = why.lines().filter(|line| !head.ends_with(line)).collect();
        }
        let lines: Vec<&str> = std::iter::once(&*head).chain(details).collect();
        match self.name {
            "cibadmin" => Failure::call(Exit::CONFIG, &lines.join("\n")),
            _ => Failure::new(Exit::CONFIG, lines.join("\n")),
        }
    }

    /// Does a change again as long as somebody else's commit came between its look and its own:
    /// agents of several resources call these tools at the same moment, and none of them expects
    /// to be refused for that. An attempt says nothing before it has succeeded.
    fn until_current<T>(
        &mut self,
        mut attempt: impl FnMut(&mut Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut attempts = crm_client::contention::Attempts::begin();
        loop {
            match attempt(self) {
                Err(failure)
                    if failure.exit == STALE && self.access.is_live() && attempts.pause() => {}
                outcome => return outcome,
            }
        }
    }

    /// Makes the configuration that of `changed`, if it is still that of `base`.
    fn commit(&mut self, base: &Element, changed: &Element, command: &str) -> Result<(), Failure> {
        let configuration = changed
            .child("configuration")
            .cloned()
            .unwrap_or_else(|| Element::new("configuration"));
        let mut base = base.clone();
        if let Some(schema) = changed.attr("validate-with") {
            base.set_attr("validate-with", schema);
        }
        let done = self.access.commit(&base, &configuration, command);
        done.map_err(|error| self.refused(error))
    }
}

/// The list of pairs that a name could mean, for those who have to choose one by its id.
fn choices<'a>(name: &str, pairs: impl Iterator<Item = &'a Element>) -> String {
    let line = |pair: &Element| {
        let (value, id) = (pair.attr("value").unwrap_or_default(), pair.id().unwrap_or_default());
        format!("\n  Value: {value} \t(id={id})")
    };
    format!("Multiple attributes match name={name}{}", pairs.map(line).collect::<String>())
}

/// What is configured and what runs where, as of now.
fn cluster(cib: &Element) -> Cluster {
    scheduler::status(&Input::new(cib, now()))
}

fn now() -> Moment {
    Moment::now()
}

/// A usage error with a text of its own.
fn usage(name: &str, text: &str) -> Failure {
    Failure::new(Exit::USAGE, format!("{name}: {text}"))
}

/// The option of the commands that change attributes; see [`check_wait`].
const WAIT: Opt = opt(
    'W',
    "wait",
    Value::Required("no|local|cluster"),
    "No effect: the answer always comes when the change is sent to all members",
);

/// Refuses an unknown value of `--wait`. The known ones do the same: a change is answered when the ring has ordered it.
fn check_wait(run: &Run<'_>) -> Result<(), Failure> {
    match run.options.values("wait").all(|until| ["no", "local", "cluster"].contains(&until)) {
        true => Ok(()),
        false => Err(usage(run.name, "--wait= must be one of 'no', 'local', 'cluster'")),
    }
}
