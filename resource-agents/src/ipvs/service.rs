//! The actions of the agents `ipvs` and `ldirectord`.
//!
//! The director process runs the internal action `serve`, and answers requests on a control socket. In a promotable
//! clone, the promoted instance has the role `Director` and the others have the role `Backup`.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read as _};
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

use super::conditions;
use crate::attribute;
use crate::declare::{Code, Context, Failure, Outcome};
use crate::launch::Launch;
use crate::process;
use crate::state::StateFile;
use crate::web::daemon;

/// The configuration file that is used if the parameters neither name one nor define a service.
pub const DEFAULT_CONFIG_FILE: &str = "/etc/ha.d/ldirectord.cf";
pub const DEFAULT_LOG_FILE: &str = "/var/log/crm-lvs.log";

/// The pause between two queries to a director that is starting.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a start waits for the first health checks. Healthy servers answer sooner, and a dead one must not delay the
/// others.
const FIRST_CHECKS_TIMEOUT: Duration = Duration::from_secs(1);
/// How much of the standard error of a director that has exited is searched for the reason.
const MAX_STDERR_BYTES: u64 = 64 * 1024;

/// The promotion score of an instance that knows the state of its real servers.
const SCORE_READY: u32 = 100;
/// The promotion score of a standby that could not serve. It is promoted only if no other one can be.
const SCORE_UNFIT: u32 = 50;
/// The promotion score of an instance whose first checks have not finished.
const SCORE_NOT_READY: u32 = 5;

/// The director on which one call of an agent works.
pub struct Service<'a> {
    context: &'a Context,
    /// The name of the agent that was called.
    agent: &'static str,
    /// The ID of the resource, in a form that can be part of a file name.
    name: String,
    /// The directory with the director's control socket and pid file.
    run_directory: PathBuf,
}

impl<'a> Service<'a> {
    pub fn new(context: &'a Context, agent: &'static str) -> Self {
        let instance = context.instance();
        let resource = instance.split_once(':').map_or(instance, |(resource, _number)| resource);
        Self {
            context,
            agent,
            name: resource.replace('/', "_"),
            run_directory: PathBuf::from(PLACE),
        }
    }

    pub fn run(&self, action: &str) -> Outcome {
        match action {
            "start" => self.start(),
            "stop" => self.stop(),
            "monitor" => self.monitor(),
            "promote" => self.promote(),
            "demote" => self.command(&Request::Role(Role::Backup)),
            "reload-agent" => self.reload(),
            "serve" => self.serve(),
            // `validate-all`
            _ => self.settings().map(|_| Code::Ok),
        }
    }

    /// Reads and validates everything that a director needs.
    fn settings(&self) -> Result<Settings, Failure> {
        let source = self.source();
        if let Err(reason) = source.read() {
            // An invalid file disqualifies only this node, because another node may have a different file.
            let code = match source {
                Source::File(_) => Code::Args,
                Source::Parameters(_) => Code::NotConfigured,
            };
            return Err(Failure::new(code, reason));
        }

        Ok(Settings {
            name: self.name.clone(),
            place: self.run_directory.clone(),
            role: if self.context.is_promotable() { Role::Backup } else { Role::Director },
            out: self.drained_servers()?,
            sync: self.sync_interface_and_id()?,
            log: self.context.text("logfile").unwrap_or(DEFAULT_LOG_FILE).into(),
            source,
        })
    }

    /// Where the configuration comes from: the parameters if they define a service, and otherwise a file.
    fn source(&self) -> Source {
        if self.context.text("virtual").is_none() {
            let file = self.context.text("configfile").unwrap_or(DEFAULT_CONFIG_FILE);
            return Source::File(file.into());
        }

        // ldirectord removes a server at its first failure, which is too hasty for a default.
        let defaults = [("failurecount", "3"), ("checkinterval", "5"), ("retryinterval", "1")];
        let mut parameters = BTreeMap::new();
        for (name, value) in defaults {
            parameters.insert(name.to_owned(), value.to_owned());
        }

        for &name in PARAMETERS.iter().chain(&["virtual", "real", "forward"]) {
            if let Some(value) = self.context.text(name) {
                parameters.insert(name.to_owned(), value.to_owned());
            }
        }
        Source::Parameters(parameters)
    }

    /// Parses the parameter `out`: the real servers that get no new connections.
    fn drained_servers(&self) -> Result<Vec<Selector>, Failure> {
        let words = self.context.text("out").unwrap_or("").split_whitespace();
        let selectors: Result<Vec<Selector>, String> = words.map(str::parse).collect();
        selectors.map_err(|reason| {
            Failure::new(Code::NotConfigured, format!("parameter \"out\": {reason}"))
        })
    }

    /// The interface and the ID for connection synchronization, if that is configured.
    fn sync_interface_and_id(&self) -> Result<Option<(String, u8)>, Failure> {
        let Some(interface) = self.context.text("sync_interface") else { return Ok(None) };
        if !sync_interface_fits(interface) {
            let reason =
                format!("\"sync_interface\" is \"{interface}\", which is not an interface");
            return Err(Failure::new(Code::NotConfigured, reason));
        }

        // The declaration limits the ID to 0 to 255, so the conversion cannot fail.
        let id = u8::try_from(self.context.integer("sync_id")).unwrap_or_default();
        Ok(Some((interface.to_owned(), id)))
    }

    /// Tracks the process that a start has spawned.
    fn launch(&self) -> Launch {
        Launch::new(self.context, &format!("ipvs-{}", self.name))
    }

    fn pid_file(&self) -> PathBuf {
        self.run_directory.join(format!("{}.pid", self.name))
    }

    /// The process ID in the pid file, unless that process has exited or the ID belongs to another program.
    fn director_pid(&self) -> Option<i32> {
        let program = std::env::current_exe().ok()?;
        daemon::main_process(&self.pid_file(), &program)
    }

    /// Sends a request to the director. Returns `None` if no director is listening.
    fn ask(&self, request: &Request) -> Result<Option<Answer>, Failure> {
        let Some(answer) = control::ask(&self.run_directory, &self.name, request) else {
            return Ok(None);
        };
        answer.map(Some).map_err(generic_failure)
    }

    /// Sends a request that the director must accept.
    fn command(&self, request: &Request) -> Outcome {
        match self.ask(request)? {
            Some(Answer::Refused(reason)) => Err(generic_failure(reason)),
            Some(_) => Ok(Code::Ok),
            None => Err(Failure::new(Code::NotRunning, "the director is not running")),
        }
    }

    /// Asks the director for its state.
    fn query_report(&self) -> Result<Option<Report>, Failure> {
        match self.ask(&Request::Report)? {
            Some(Answer::Report(report)) => Ok(Some(report)),
            _ => Ok(None),
        }
    }

    /// Runs as the director process, until that is terminated.
    fn serve(&self) -> Outcome {
        let settings = self.settings()?;
        let kernel = Kernel::open().map_err(|error| {
            let lacks_ipvs = error.kind() == ErrorKind::Unsupported;
            Failure::new(if lacks_ipvs { Code::NotInstalled } else { Code::Error }, error)
        })?;

        self.write_pid_file().map_err(|error| {
            generic_failure(format!("{}: {error}", self.run_directory.display()))
        })?;

        run::run(settings, kernel).map_err(generic_failure)?;
        Ok(Code::Ok)
    }

    fn write_pid_file(&self) -> std::io::Result<()> {
        std::fs::create_dir_all(&self.run_directory)?;
        std::fs::write(self.pid_file(), std::process::id().to_string())
    }

    fn start(&self) -> Outcome {
        let is_running = self.query_report()?.is_some();
        if is_running {
            return Ok(Code::Ok);
        }

        // Invalid settings fail the start before anything is changed. That must not stop the instances on other nodes,
        // which may have an older configuration, or may resolve a name that this node cannot.
        self.settings().map_err(|failure| Failure { code: Code::Args, ..failure })?;
        self.terminate_and_clean_up()?;

        let mut director = self.spawn_director()?;
        let report = self.wait_for_first_checks(&mut director)?;
        self.update_score(&report);
        Ok(Code::Ok)
    }

    fn spawn_director(&self) -> Result<Child, Failure> {
        let mut command = Launch::command(format!("/proc/{}/exe", std::process::id()));
        command.args(["agent", crate::PROVIDER, self.agent, "serve"]);
        command.env_clear().envs(self.context.environment()).current_dir("/");
        command.stdout(Stdio::null()).stderr(Stdio::piped());

        self.launch().spawn(&mut command)
    }

    /// Waits until a new director answers, and then for a limited time until it has checked its real servers.
    fn wait_for_first_checks(&self, director: &mut Child) -> Result<Report, Failure> {
        let mut first_answer_at = None;
        loop {
            if let Some(failure) = exit_failure(director) {
                return Err(failure);
            }

            if let Ok(Some(report)) = self.query_report() {
                let waiting_since = *first_answer_at.get_or_insert_with(Instant::now);
                if report.ready || waiting_since.elapsed() >= FIRST_CHECKS_TIMEOUT {
                    return Ok(report);
                }
            }
            sleep(POLL_INTERVAL);
        }
    }

    fn update_score(&self, report: &Report) {
        if self.context.is_promotable() {
            let score = if !report.ready {
                SCORE_NOT_READY
            } else if conditions::is_unfit_standby(report, conditions::may_forward) {
                SCORE_UNFIT
            } else {
                SCORE_READY
            };
            attribute::promotion(self.context, Some(score));
        }
    }

    fn stop(&self) -> Outcome {
        self.terminate_and_clean_up()?;

        if self.context.is_promotable() {
            attribute::promotion(self.context, None);
        }
        Ok(Code::Ok)
    }

    /// Terminates the director, and removes what a killed director has left in the kernel.
    fn terminate_and_clean_up(&self) -> Result<(), Failure> {
        let grace = self.context.grace();
        let limit = self.context.timeout().mul_f64(0.75);
        process::terminate("the director", || self.processes(), grace, limit)?;
        self.launch().forget()?;
        let _ = std::fs::remove_file(self.pid_file());

        if run::has_leftovers(&self.run_directory, &self.name)
            && let Some(kernel) = Kernel::find().map_err(generic_failure)?
        {
            run::clean(&self.run_directory, &self.name, kernel).map_err(generic_failure)?;
        }
        Ok(())
    }

    /// The processes of this director, including one that is still starting and has no pid file yet.
    fn processes(&self) -> Result<Vec<i32>, Failure> {
        let mut pids = self.launch().processes()?;
        if let Some(pid) = self.director_pid() {
            pids.push(pid);
        }
        Ok(pids)
    }

    fn monitor(&self) -> Outcome {
        let Some(report) = self.query_report()? else { return self.monitor_without_report() };
        self.update_score(&report);

        if !self.context.is_probe() {
            if report.role == Role::Backup {
                self.update_backup();
            }
            self.report_conditions(&report);
        }

        let is_promoted = self.context.is_promotable() && report.role == Role::Director;
        if let Some(problem) = report.problem {
            let code = if is_promoted { Code::DegradedPromoted } else { Code::Degraded };
            let reason = format!("an older configuration is in force: {problem}");
            return Err(Failure::new(code, reason));
        }
        Ok(if is_promoted { Code::RunningPromoted } else { Code::Ok })
    }

    /// Distinguishes a director that is stopped from one that does not answer or was killed.
    fn monitor_without_report(&self) -> Outcome {
        if self.director_pid().is_some() {
            return Err(generic_failure("the director does not answer"));
        }
        if run::services_file(&self.run_directory, &self.name).exists() {
            let reason = "the director was killed; its services are still in the kernel";
            return Err(generic_failure(reason));
        }
        Ok(Code::NotRunning)
    }

    fn report_conditions(&self, report: &Report) {
        let mut conditions = conditions::of(report);
        if let Some(condition) = self.check_address(report) {
            conditions.push(condition);
        }
        conditions.extend(conditions::of_forwarding(
            report,
            conditions::is_foreign,
            conditions::may_forward,
        ));
        crate::condition::report(&conditions);
    }

    /// Returns a condition if the promoted instance has lacked its service's address in two consecutive monitors.
    ///
    /// The address starts after the promotion, so the first monitor may be too early. A director that is not promotable
    /// is never reported, because it may also run on a node other than the one with the address.
    fn check_address(&self, report: &Report) -> Option<Condition> {
        let marker = self.missing_address_marker();
        let condition = conditions::of_addresses(report, conditions::is_foreign);
        let is_missing = condition.is_some() && self.context.is_promotable();
        let was_missing = matches!(marker.read(), Ok(Some(_)));

        let recorded = if is_missing { marker.write("") } else { marker.remove() };
        if let Err(failure) = recorded {
            crate::warn(&failure.reason);
        }

        if is_missing && was_missing { condition } else { None }
    }

    /// The file that exists if the last monitor since the promotion did not find the address.
    fn missing_address_marker(&self) -> StateFile {
        StateFile::in_place(self.context, &format!("ipvs-{}.no-address", self.name))
    }

    /// Passes the current parameters to a backup.
    ///
    /// Like Pacemaker's, the scheduler neither reloads nor restarts an instance whose last operation was a demotion.
    /// Only its monitor and its next promotion get changed parameters.
    fn update_backup(&self) {
        // An invalid value is reported by the promoted instance.
        let Ok(drained) = self.drained_servers() else { return };
        let Ok(sync) = self.sync_interface_and_id() else { return };

        let out = drained.iter().map(ToString::to_string).collect();
        // A director of release 0.4 refuses this request, which must not prevent its promotion.
        let _ = self.ask(&Request::Update { source: self.source(), out, sync });
    }

    fn promote(&self) -> Outcome {
        if let Err(failure) = self.missing_address_marker().remove() {
            crate::warn(&failure.reason);
        }

        self.update_backup();
        self.command(&Request::Role(Role::Director))
    }

    fn reload(&self) -> Outcome {
        let drained = self.drained_servers()?.iter().map(ToString::to_string).collect();
        self.command(&Request::Out(drained))?;

        // The director keeps its configuration if the new one is invalid, which the monitor then reports.
        self.command(&Request::Source(self.source()))
    }
}

/// A failure with OCF's generic error code.
fn generic_failure(reason: impl std::fmt::Display) -> Failure {
    Failure::new(Code::Error, reason)
}

/// If the director has exited, returns the failure that it has printed.
fn exit_failure(director: &mut Child) -> Option<Failure> {
    let Ok(Some(status)) = director.try_wait() else { return None };

    let mut output = String::new();
    if let Some(stderr) = director.stderr.take() {
        let _ = stderr.take(MAX_STDERR_BYTES).read_to_string(&mut output);
    }
    let reason = match output.lines().find_map(|line| line.strip_prefix("ocf-exit-reason:")) {
        Some(reason) => reason.to_owned(),
        None => format!("the director exited: {status}"),
    };

    let is_not_installed = status.code() == Some(Code::NotInstalled as i32);
    let code = if is_not_installed { Code::NotInstalled } else { Code::Error };
    Some(Failure::new(code, reason))
}
