//! `ipvs`: distributes connections with the kernel's ipvs and checks the real servers. The work is done by
//! a process of its own (`crm-lvs`); these are its start, its end and the questions to it.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crm_lvs::config::PARAMETERS;
use crm_lvs::director::Selector;
use crm_lvs::kernel::{Kernel, sync_interface_fits};
use crm_lvs::run::control::{self, Answer, PLACE, Report, Request};
use crm_lvs::run::{self, Role, Settings, Source};
use crm_scalar::condition::Condition;

use crate::attribute;
use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};
use crate::launch::Launch;
use crate::process;
use crate::state::StateFile;
use crate::web::daemon;

mod conditions;

/// The configuration, where the parameters have none.
const FILE: &str = "/etc/ha.d/ldirectord.cf";
const LOG: &str = "/var/log/crm-lvs.log";
const LOOK: Duration = Duration::from_millis(20);
/// How long a start waits for the first checks. Servers that are well answer sooner, and a dead one must
/// not hold up the others.
const FIRST_CHECKS: Duration = Duration::from_secs(1);
/// How much a backup that knows its servers wants to be promoted.
const READY: u32 = 100;
const BLIND: u32 = 5;

const fn text(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { name, short, long, reloadable: true, ..Parameter::OPTIONAL }
}

const fn time(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { kind: Kind::Time, ..text(name, short, long) }
}

const OUT: Parameter = text(
    "out",
    "Servers that are taken out",
    "Addresses of real servers, with :PORT for one service only. They keep their connections and get no \
     new ones. \"crm lvs out\" and \"crm lvs in\" set it.",
);

const ACTIONS: &[Action] = &[
    Action::once("start", 20),
    Action::once("stop", 20),
    Action::monitor(20, 10),
    Action::monitor_role(20, 11, "Promoted"),
    Action::once("promote", 20),
    Action::once("demote", 20),
    Action::once("reload-agent", 20),
];

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "ipvs",
    stands_in_for: &[],
    short: "A director of Linux Virtual Server",
    long: "Distributes connections to healthy real servers, from a file of ldirectord or keepalived \
           or from these parameters. The service's address is a resource of its own (IPaddr2). As a \
           promotable clone it also runs on the other nodes, where it checks the servers, learns the \
           connections (sync_interface) and waits. Changes of parameters interrupt nothing.",
    parameters: &[
        text(
            "configfile",
            "Configuration",
            "For directors without the parameter virtual: an ldirectord.cf, or a keepalived.conf whose virtual servers count. Default: /etc/ha.d/ldirectord.cf.",
        ),
        text(
            "virtual",
            "Virtual services",
            "Addresses with ports, or firewall marks, separated by blanks.",
        ),
        text(
            "real",
            "Real servers",
            "Addresses, separated by blanks; 10.0.0.11*3 has the weight 3. With NAT they may have ports.",
        ),
        Parameter {
            kind: Kind::Select(&["gate", "masq", "ipip"]),
            default: Some("gate"),
            ..text(
                "forward",
                "Forwarding method",
                "gate: direct routing, see lvs-realserver; masq: NAT; ipip: a tunnel.",
            )
        },
        text(
            "scheduler",
            "Scheduler",
            "rr, wrr, lc, wlc, sed, nq, sh, dh, lblc, lblcr, mh, ovf, fo or twos. Default: wrr.",
        ),
        text(
            "persistent",
            "Seconds for which a client stays with its server",
            "Default: every connection is distributed anew.",
        ),
        text(
            "netmask",
            "Persistence granularity",
            "For persistent: a netmask, or a prefix length for IPv6.",
        ),
        text("protocol", "Protocol", "tcp, udp or sctp. Default: udp for port 53, else tcp."),
        text(
            "checktype",
            "Kind of check",
            "negotiate (the default), connect, ping, external, on, off, or a number of connections between two negotiations.",
        ),
        text(
            "service",
            "Protocol of the check",
            "http, https, smtp, dns, mysql, pgsql, redis, ... as for ldirectord. Default: by the port. On other TCP ports, the page in request is fetched; without one, a connection is made.",
        ),
        text(
            "checkcommand",
            "Program for checktype external",
            "Gets the addresses and ports of service and server; exit status 0 means healthy.",
        ),
        text("checkport", "Port for checks", "Default: that of the server."),
        text("request", "Request of the check", "A page, a name, a query."),
        text("receive", "Expected response", "A regular expression."),
        text("virtualhost", "Name of the web site", "Default: the server's address."),
        text(
            "login",
            "User for checks",
            "For databases, mailboxes and other services that require a login.",
        ),
        Parameter {
            kind: Kind::Password,
            ..text("passwd", "That user's password", "Can be stored as a cluster secret.")
        },
        text("database", "Database for checks", "For mysql and pgsql."),
        time(
            "checktimeout",
            "Response timeout",
            "Default: 30 s for a check that sends a request, otherwise 5 s.",
        ),
        time("checkinterval", "Time between checks", "Default: 5 s."),
        time("retryinterval", "Time between checks after a failure", "Default: 1 s."),
        Parameter {
            kind: Kind::Integer(1, 1000),
            ..text("failurecount", "Failures that take a server out", "In a row. Default: 3.")
        },
        Parameter {
            kind: Kind::Integer(1, 1000),
            ..text("successcount", "Successes that bring it back", "In a row. Default: 1.")
        },
        Parameter {
            kind: Kind::Boolean,
            ..text(
                "quiescent",
                "Keep dead servers with weight 0",
                "So that connections may recover. Default: they are removed.",
            )
        },
        time(
            "slowstart",
            "Time over which a recovered server ramps up to its full weight",
            "Default: it gets it at once.",
        ),
        text(
            "fallback",
            "Fallback server",
            "The address of a server that answers while all others are down, for example 127.0.0.1.",
        ),
        OUT,
        Parameter {
            reloadable: false,
            ..text(
                "sync_interface",
                "Interface for connection synchronization",
                "Directors exchange their connection tables by multicast on it, so that connections survive a failover.",
            )
        },
        Parameter {
            kind: Kind::Integer(0, 255),
            default: Some("0"),
            reloadable: false,
            ..text("sync_id", "Synchronization ID", "Directors ignore messages with another ID.")
        },
        Parameter {
            default: Some(LOG),
            reloadable: false,
            ..text("logfile", "Log", "State changes of real servers are logged here.")
        },
    ],
    actions: ACTIONS,
    run: |context, action| Service::of(context, "ipvs").run(action),
};

/// The same by the name and with the parameters of the agent of ldirectord.
pub const LDIRECTORD: Agent = Agent {
    name: "ldirectord",
    stands_in_for: &["heartbeat"],
    short: "A director of Linux Virtual Server with the configuration of ldirectord",
    long: "Does what ldirectord does, without it: reads its file, checks the real servers and keeps the \
           kernel's table. See ipvs for more.",
    parameters: &[
        Parameter {
            default: Some(FILE),
            unique: true,
            ..text("configfile", "Configuration", "The file of ldirectord.")
        },
        text("ldirectord", "Program", "Has no effect: none is needed."),
        OUT,
    ],
    actions: &[
        Action::once("start", 15),
        Action::once("stop", 15),
        Action::monitor(10, 20),
        Action::once("reload-agent", 15),
    ],
    run: |context, action| Service::of(context, "ldirectord").run(action),
};

/// A director and where its files are.
struct Service<'a> {
    context: &'a Context,
    agent: &'static str,
    name: String,
    place: PathBuf,
}

impl<'a> Service<'a> {
    fn of(context: &'a Context, agent: &'static str) -> Self {
        let instance = context.instance().split(':').next().unwrap_or_default();
        Self { context, agent, name: instance.replace('/', "_"), place: PathBuf::from(PLACE) }
    }

    fn run(&self, action: &str) -> Outcome {
        match action {
            "start" => self.start(),
            "stop" => self.stop(),
            "monitor" => self.monitor(),
            "promote" => self.promote(),
            "demote" => self.take_role(Role::Backup),
            "reload-agent" => self.reload(),
            "serve" => self.serve(),
            _ => self.settings().map(|_| Code::Ok),
        }
    }

    fn source(&self) -> Source {
        if self.context.text("virtual").is_none() {
            return Source::File(self.context.text("configfile").unwrap_or(FILE).into());
        }
        // ldirectord removes a server at its first failure, which is too hasty for a default.
        let defaults = [("failurecount", "3"), ("checkinterval", "5"), ("retryinterval", "1")];
        let mut all: BTreeMap<String, String> =
            defaults.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let names = PARAMETERS.iter().chain(&["virtual", "real", "forward"]);
        let given = names.filter_map(|name| Some((name, self.context.text(name)?)));
        all.extend(given.map(|(name, value)| ((*name).to_owned(), value.to_owned())));
        Source::Parameters(all)
    }

    fn out(&self) -> Result<Vec<Selector>, Failure> {
        let words = self.context.text("out").unwrap_or_default().split_whitespace();
        let all = words.map(str::parse).collect::<Result<_, String>>();
        all.map_err(|why| Failure::new(Code::NotConfigured, format!("parameter \"out\": {why}")))
    }

    fn sync(&self) -> Result<Option<(String, u8)>, Failure> {
        let Some(name) = self.context.text("sync_interface") else { return Ok(None) };
        if !sync_interface_fits(name) {
            let why = format!("\"sync_interface\" is \"{name}\", which is not an interface");
            return Err(Failure::new(Code::NotConfigured, why));
        }

        let id = u8::try_from(self.context.integer("sync_id")).unwrap_or_default();
        Ok(Some((name.to_owned(), id)))
    }

    /// Everything that a director needs to know, if it makes sense.
    fn settings(&self) -> Result<Settings, Failure> {
        let source = self.source();
        let wrong = |why: String| {
            // Another node may have another file.
            let code = match source {
                Source::File(_) => Code::Args,
                Source::Parameters(_) => Code::NotConfigured,
            };
            Failure::new(code, why)
        };
        source.read().map_err(wrong)?;
        let promotable = self.context.is_promotable();
        Ok(Settings {
            name: self.name.clone(),
            place: self.place.clone(),
            role: if promotable { Role::Backup } else { Role::Director },
            out: self.out()?,
            sync: self.sync()?,
            log: self.context.text("logfile").unwrap_or(LOG).into(),
            source,
        })
    }

    fn launch(&self) -> Launch {
        Launch::new(self.context, &format!("ipvs-{}", self.name))
    }

    fn pid_file(&self) -> PathBuf {
        self.place.join(format!("{}.pid", self.name))
    }

    /// The process that does the work. Its number may belong to another program by now.
    fn process(&self) -> Option<i32> {
        let program = std::env::current_exe().ok()?;
        daemon::main_process(&self.pid_file(), &program)
    }

    fn ask(&self, request: &Request) -> Result<Option<Answer>, Failure> {
        let answer = control::ask(&self.place, &self.name, request).transpose();
        answer.map_err(|why| Failure::new(Code::Error, why))
    }

    fn report(&self) -> Result<Option<Report>, Failure> {
        match self.ask(&Request::Report)? {
            Some(Answer::Report(report)) => Ok(Some(report)),
            _ => Ok(None),
        }
    }

    /// The work itself, in a process of its own. It ends when it is told to.
    fn serve(&self) -> Outcome {
        let failed = |why: String| Failure::new(Code::Error, why);
        let settings = self.settings()?;
        let kernel = Kernel::open().map_err(|error| {
            let missing = error.kind() == std::io::ErrorKind::Unsupported;
            Failure::new(if missing { Code::NotInstalled } else { Code::Error }, error)
        })?;
        std::fs::create_dir_all(&self.place)
            .and_then(|()| std::fs::write(self.pid_file(), std::process::id().to_string()))
            .map_err(|error| failed(format!("{}: {error}", self.place.display())))?;
        run::run(settings, kernel).map(|()| Code::Ok).map_err(failed)
    }

    fn start(&self) -> Outcome {
        if self.report()?.is_some() {
            return Ok(Code::Ok);
        }
        self.settings()?;
        self.end()?;
        let mut command = Launch::command(format!("/proc/{}/exe", std::process::id()));
        command.args(["agent", crate::PROVIDER, self.agent, "serve"]);
        command.env_clear().envs(self.context.environment()).current_dir("/");
        let mut child =
            self.launch().spawn(command.stdout(Stdio::null()).stderr(Stdio::piped()))?;
        let mut answered = None;
        loop {
            if let Some(failure) = ended(&mut child) {
                return Err(failure);
            }
            if let Ok(Some(report)) = self.report() {
                let since = *answered.get_or_insert_with(Instant::now);
                if report.ready || since.elapsed() >= FIRST_CHECKS {
                    self.score(&report);
                    return Ok(Code::Ok);
                }
            }
            sleep(LOOK);
        }
    }

    fn score(&self, report: &Report) {
        if self.context.is_promotable() {
            attribute::promotion(self.context, Some(if report.ready { READY } else { BLIND }));
        }
    }

    fn stop(&self) -> Outcome {
        self.end()?;
        if self.context.is_promotable() {
            attribute::promotion(self.context, None);
        }
        Ok(Code::Ok)
    }

    /// Ends the process, and removes what one that was killed has left in the kernel.
    fn end(&self) -> Result<(), Failure> {
        let half = self.context.timeout() / 2;
        // A director that is still starting has no pid file yet.
        let find = || Ok(self.launch().processes()?.into_iter().chain(self.process()).collect());
        process::terminate("the director", find, half, half + half / 2)?;
        self.launch().forget()?;
        let _ = std::fs::remove_file(self.pid_file());
        if !run::has_leftovers(&self.place, &self.name) {
            return Ok(());
        }
        let failed = |why: String| Failure::new(Code::Error, why);
        match Kernel::find().map_err(|error| failed(error.to_string()))? {
            Some(kernel) => run::clean(&self.place, &self.name, kernel).map_err(failed),
            None => Ok(()),
        }
    }

    fn monitor(&self) -> Outcome {
        let Some(report) = self.report()? else {
            if self.process().is_some() {
                return Err(Failure::new(Code::Error, "the director does not answer"));
            }
            if run::note_of(&self.place, &self.name).exists() {
                let why = "the director was killed; its services are still in the kernel";
                return Err(Failure::new(Code::Error, why));
            }
            return Ok(Code::NotRunning);
        };
        self.score(&report);
        if !self.context.is_probe() {
            if report.role == Role::Backup {
                self.update_backup();
            }
            let mut found = conditions::of(&report);
            found.extend(self.lasting_lack_of_address(&report));
            crate::condition::report(&found);
        }
        let promoted = self.context.is_promotable() && report.role == Role::Director;
        if let Some(problem) = report.problem {
            let code = if promoted { Code::DegradedPromoted } else { Code::Degraded };
            return Err(Failure::new(
                code,
                format!("an older configuration is in force: {problem}"),
            ));
        }
        Ok(if promoted { Code::RunningPromoted } else { Code::Ok })
    }

    /// The address starts after the promotion, so the first monitor may be too early. A director that is not promotable
    /// may also run beside the node with the address.
    fn lasting_lack_of_address(&self, report: &Report) -> Option<Condition> {
        let note = self.address_note();
        let lack = conditions::of_addresses(report, conditions::is_foreign)
            .filter(|_| self.context.is_promotable());
        let was_lacking = matches!(note.read(), Ok(Some(_)));

        let noted = if lack.is_some() { note.write("") } else { note.remove() };
        if let Err(failure) = noted {
            crate::warn(&failure.reason);
        }
        lack.filter(|_| was_lacking)
    }

    /// Exists if the last monitor since the promotion has missed the address.
    fn address_note(&self) -> StateFile {
        StateFile::in_place(self.context, &format!("ipvs-{}.no-address", self.name))
    }

    fn must(&self, request: &Request) -> Outcome {
        match self.ask(request)? {
            Some(Answer::Refused(why)) => Err(Failure::new(Code::Error, why)),
            Some(_) => Ok(Code::Ok),
            None => Err(Failure::new(Code::NotRunning, "the director is not running")),
        }
    }

    /// Passes the current parameters on. Like Pacemaker's, the scheduler neither reloads nor restarts an instance
    /// whose last operation was a demotion; only its monitor and its next promotion get changed parameters.
    fn update_backup(&self) {
        // An invalid value is reported by the promoted instance.
        let Ok(out) = self.out() else { return };
        let Ok(sync) = self.sync() else { return };

        let out = out.iter().map(ToString::to_string).collect();
        // A director of release 0.4 refuses this request, which must not prevent its promotion.
        let _ = self.ask(&Request::Update { source: self.source(), out, sync });
    }

    fn promote(&self) -> Outcome {
        if let Err(failure) = self.address_note().remove() {
            crate::warn(&failure.reason);
        }

        self.update_backup();
        self.take_role(Role::Director)
    }

    fn take_role(&self, role: Role) -> Outcome {
        self.must(&Request::Role(role))
    }

    fn reload(&self) -> Outcome {
        let settings = self.settings()?;
        self.must(&Request::Out(settings.out.iter().map(ToString::to_string).collect()))?;
        self.must(&Request::Source(settings.source))
    }
}

/// Why the director has ended, if it has: the reason that it gave, in its words.
fn ended(child: &mut Child) -> Option<Failure> {
    let status = child.try_wait().ok().flatten()?;
    let mut said = String::new();
    if let Some(stderr) = child.stderr.take() {
        let _ = stderr.take(64 << 10).read_to_string(&mut said);
    }
    let reason = said.lines().find_map(|line| line.strip_prefix("ocf-exit-reason:"));
    let reason = reason.map_or_else(|| format!("the director exited: {status}"), str::to_owned);
    let missing = status.code() == Some(Code::NotInstalled as i32);
    Some(Failure::new(if missing { Code::NotInstalled } else { Code::Error }, reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn context(agent: &Agent, pairs: &[(&str, &str)]) -> Context {
        let pairs = pairs.iter().map(|(k, v)| (format!("OCF_RESKEY_{k}"), (*v).to_owned()));
        let instance = ("OCF_RESOURCE_INSTANCE".to_owned(), "no-such-director:0".to_owned());
        Context::new(agent, pairs.chain([instance]).collect()).unwrap()
    }

    #[test]
    fn every_option_of_a_service_is_a_parameter() {
        for name in PARAMETERS {
            assert!(AGENT.parameters.iter().any(|known| known.name == *name), "{name}");
        }
    }

    #[test]
    fn mistakes_are_named_before_anything_happens() {
        for (pairs, code, words) in [
            (&[("virtual", "10.0.0.1")][..], Code::NotConfigured, "no port"),
            (&[("virtual", "10.0.0.1:80"), ("out", "web?")], Code::NotConfigured, "\"out\""),
            (&[("configfile", "/no/such.cf")], Code::Args, "/no/such.cf"),
            (
                &[("virtual", "10.0.0.1:80"), ("sync_interface", "a/b")],
                Code::NotConfigured,
                "interface",
            ),
        ] {
            let failure = (AGENT.run)(&context(&AGENT, pairs), "validate-all").unwrap_err();
            assert_eq!(failure.code, code);
            assert!(failure.reason.contains(words), "{}", failure.reason);
        }
    }

    #[test]
    fn a_director_that_is_not_there_is_stopped() {
        let pairs = [("virtual", "10.0.0.1:80")];
        for agent in [&AGENT, &LDIRECTORD] {
            let context = context(agent, &pairs);
            assert_eq!((agent.run)(&context, "monitor"), Ok(Code::NotRunning));
            assert_eq!((agent.run)(&context, "stop"), Ok(Code::Ok));
        }
    }
}
