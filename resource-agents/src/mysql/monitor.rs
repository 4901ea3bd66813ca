//! The check of the monitor action, which [`supervision`](super::supervision) runs.
//!
//! The monitor distinguishes failures from conditions. A *failure* makes the cluster recover the resource. A
//! *condition* is something that a restart would not repair, such as a refused login or a lagging replica: it is
//! reported to the administrator, and the monitor succeeds.
//!
//! Not every executor supports conditions. For one that does not, a condition that was added with [`Monitor::degrade`]
//! gives a degraded exit status instead, and one that was added with [`Monitor::inform`] is dropped.
//!
//! [`Monitor::check`] finds the server's process, and then checks either a single server, or a replicated one in its
//! role. The check of a replicated server also acts: it publishes the promotion score, maintains
//! [replication](super::replication), and starts the workers of a reseed.
//!
//! - A [*reseed*](super::reseed) replaces a replica's data with a copy of the primary's. Its background worker *owns*
//!   the server while it installs the copy, and the monitor then checks nothing.
//! - A replica's [`Verdict`] has an *obstacle* if it must not be promoted, a *problem* if it is degraded, and a
//!   *remedy* if it is known how it catches up.
//! - A *note* is a run-time file in which one action leaves state for later ones.

use crm_scalar::condition::{
    Condition, REPLICATION_DELAYED, REPLICATION_FILTERED, SUPPORTED, Severity, UNFIT_AS_PRIMARY,
};

use super::client::{Client, Error};
use super::database::Database;
use super::defect::Defect;
use super::eligibility::{Remedy, Verdict};
use super::guard::Guard;
use super::load::{self, Duty};
use super::options::Options;
use super::ping::{Answer, ping};
use super::replication::Replication;
use super::reseed::Reseed;
use super::server::Server;
use super::settings::Harm;
use super::{
    content, errant, login, percent, resync, set_readable, space, unlogged, upgrade,
    warn_on_failure, warning,
};
use crate::attribute;
use crate::declare::{Code, Context, Failure, Outcome};

const NOT_PROMOTABLE: &str = "replica-not-promotable";

/// One run of the monitor.
struct Monitor<'a> {
    context: &'a Context,
    server: &'a Server<'a>,
    reseed: Reseed<'a>,
    /// The conditions that the checks have found so far.
    conditions: Vec<Condition>,
}

/// Checks the server, and reports its conditions.
pub fn run(context: &Context, server: &Server<'_>) -> Outcome {
    if context.is_promotable() && !context.is_probe() {
        content::publish(context, server.data());
    }

    let reseed = Reseed { context, server };
    let mut monitor = Monitor { context, server, reseed, conditions: Vec::new() };

    if reseed.owns_server() {
        return monitor.report_reseed();
    }
    let outcome = monitor.check();
    // A reseed may have stopped the server during the check, which makes the outcome meaningless.
    if reseed.owns_server() {
        return monitor.report_reseed();
    }
    monitor.report(outcome?)
}

// Collecting and reporting conditions.
impl Monitor<'_> {
    fn supports_conditions(&self) -> bool {
        self.context.variable(SUPPORTED).is_some()
    }

    /// Adds a condition that gives a degraded result if the executor does not support conditions.
    fn degrade(&mut self, condition: Condition) {
        self.conditions.push(condition);
    }

    /// Adds a condition that never gives a degraded result. It is dropped if the executor does not support conditions,
    /// or if one with the same code has been added.
    fn inform(&mut self, condition: Condition) {
        let is_new = self.conditions.iter().all(|known| known.code != condition.code);
        if is_new && self.supports_conditions() {
            self.conditions.push(condition);
        }
    }

    /// Reports the conditions, and returns the result of a monitor that has not failed.
    fn report(&self, code: Code) -> Outcome {
        if self.conditions.is_empty() || self.context.is_probe() {
            return Ok(code);
        }
        if self.supports_conditions() {
            crate::condition::report(&self.conditions);
            return Ok(code);
        }

        let texts: Vec<&str> =
            self.conditions.iter().map(|condition| condition.text.as_str()).collect();
        let degraded =
            if code == Code::RunningPromoted { Code::DegradedPromoted } else { Code::Degraded };
        Err(Failure::new(degraded, texts.join("; ")))
    }

    /// The result while a reseed controls the server: the instance counts as running, even if the server is stopped.
    fn report_reseed(&mut self) -> Outcome {
        // Forbid the promotion, and keep readers away.
        self.reseed.withdraw();

        let without_progress = || resync("this replica is being reseeded".into(), None);
        self.conditions = vec![self.reseed.progress().unwrap_or_else(without_progress)];
        self.report(Code::Ok)
    }
}

// The checks of any server.
impl Monitor<'_> {
    /// Checks the server, and collects the conditions. The result is the role, or a failure.
    fn check(&mut self) -> Outcome {
        let Some(pid) = self.server.process() else { return self.check_without_process() };
        let data = self.server.data();
        // The server may have been started outside the cluster. Note its process, so that a stop finds it.
        self.server.adopt();

        // A nearly full disk is the likely cause of a failure, and is added to its reason.
        let code = self.check_running().map_err(|failure| space::explain(data, failure))?;

        self.check_data_directory(pid);
        if let Some(low_space) = space::condition(data) {
            self.inform(low_space);
        }

        if let Some(condition) = upgrade::replaced_program(pid) {
            self.inform(condition);
        }

        // Have the executor repeat the monitor as soon as the process exits.
        crate::watch::process(pid);
        Ok(code)
    }

    /// These are no failures, because a stop would close the only copy of the latest writes.
    fn check_data_directory(&mut self, pid: i32) {
        let (text, advice) = if let Some(text) = self.server.displaced(pid) {
            (text, "save what was written since, check the mounts, and restart the resource")
        } else if let Some(text) = self.server.emptied() {
            let advice = if self.context.is_promotable() {
                "if this is the primary, move it to an intact replica. Then reseed this node"
            } else {
                "dump what the server can still read before it stops, and restore the rest from a backup"
            };
            (text, advice)
        } else {
            return;
        };
        self.inform(Condition::new(Severity::Critical, "wrong-data-directory", text, advice));
    }

    /// The result if the PID file names no running server of this resource.
    ///
    /// The promotion score stays until the stop. Without it, the cluster would order a demotion before it has the
    /// result of this monitor, and would report that demotion as the failure.
    fn check_without_process(&self) -> Outcome {
        let Self { context, server, .. } = *self;

        server.require_no_stray_process()?;

        // A server that should run has exited. If its disk is nearly full, report that as the reason.
        if !context.is_probe()
            && let Some(cause) = space::cause(server.data())
        {
            return Err(Failure::new(Code::NotRunning, cause));
        }
        Ok(Code::NotRunning)
    }

    fn check_running(&mut self) -> Outcome {
        if self.context.variable("OCF_CHECK_LEVEL").is_some_and(|level| level != "0") {
            self.check_test_table()?;
        }

        if self.context.is_promotable() { self.check_replicated() } else { self.check_single() }
    }

    /// The deep check: reads `test_table`.
    fn check_test_table(&mut self) -> Result<(), Failure> {
        let table = self.context.text("test_table").unwrap_or_default();
        let mut client = self.server.client("test_user", "test_passwd")?;
        // Wait only briefly for a free connection.
        client.timeouts.vacancy = client.timeouts.vacancy.min(self.context.timeout() / 20);

        let seconds = (self.context.timeout() / 4).as_secs().max(1);
        let query =
            format!("SET SESSION lock_wait_timeout={seconds}; SELECT COUNT(*) FROM {table}");

        match client.rows(&query) {
            Ok(_) => {}
            // The limit binds only `test_user`, so the checks that follow may not notice it.
            Err(error) if error.is_account_limit() => {
                self.inform(load::locked_out(Duty::Single, &error));
            }
            // The checks that follow report a server without a free connection, with the severity for its role.
            Err(error) if error.is_exhaustion() => {}
            Err(error) if error.is_lock_timeout() => {
                let text = format!("the table {table} is locked, so it is not checked");
                self.degrade(load::lock_wait(Severity::Warning, text));
            }
            Err(error) if error.is_refusal() => {
                self.degrade(login::refused("test", "test_table is not checked", &error));
            }
            Err(error) => {
                let reason = format!("cannot read the table {table}: {}", error.without_values());
                return Err(Failure::new(Code::Error, reason));
            }
        }
        Ok(())
    }

    /// Checks a server that is not replicated.
    fn check_single(&mut self) -> Outcome {
        match ping(self.context, self.server, self.server.timeouts().greeting)? {
            Answer::Full => self.inform(load::exhausted(Duty::Single, "max_connections")),
            Answer::LoggedIn => {
                if let Ok(mut client) = self.server.client("test_user", "test_passwd") {
                    // Log in as the ping did, without an option file. The client skips that file if it has a password,
                    // even an empty one.
                    client.password.get_or_insert("");
                    // The monitor runs often, and each session is a new process.
                    let client = client.reusing_sessions();
                    self.check_load(&client, Duty::Single);
                    if self.context.is_probe() {
                        return Ok(Code::Ok);
                    }
                    if let Ok(database) = Database::open(client) {
                        self.check_settings(&database);
                        return Ok(Code::Ok);
                    }
                }
            }
            Answer::Greeted => self.inform(login::missing()),
            Answer::Refused => self.inform(login::test_user_refused()),
        }

        if !self.context.is_probe() {
            self.inform_of_log(unlogged::flushing(self.server));
        }
        Ok(Code::Ok)
    }

    /// Reports the settings of a single server, which may have changed since its start.
    fn check_settings(&mut self, database: &Database<'_>) {
        if let Some(found) = database.variables.unsafe_value(Harm::LostCommits) {
            self.inform(found.condition());
        }
        if let Some(condition) = upgrade::outdated_tables(database, self.server.data()) {
            self.inform(condition);
        }

        let is_intended =
            |options: Options| options.is_on("read-only") || options.is_on("super-read-only");
        if database.was_read_only() && !self.server.options().is_ok_and(is_intended) {
            let text = "this server refuses writes, because read_only was set while it ran";
            let advice = "if that is no longer intended, run 'SET GLOBAL read_only=0'";
            self.inform(Condition::new(Severity::Notice, "read-only", text, advice));
        }
    }

    /// Reports a server that refuses or blocks clients. It has answered already, so this cannot fail the monitor.
    fn check_load(&mut self, client: &Client<'_>, duty: Duty) {
        if self.context.is_probe() {
            return;
        }

        match load::conditions(client, duty) {
            Ok(conditions) => {
                for condition in conditions {
                    self.inform(condition);
                }
            }
            Err(error) if error.is_exhaustion() => self.inform(load::locked_out(duty, &error)),
            Err(error) => crate::warn(&format!("cannot check for locks: {error}")),
        }
    }
}

// The checks of a replicated server.
impl Monitor<'_> {
    fn check_replicated(&mut self) -> Outcome {
        let Self { context, server, .. } = *self;
        // An interrupted installation of a copy fails the monitor, because only a start completes it.
        self.reseed.require_settled()?;
        if let Some(reminder) = self.reseed.reminder() {
            self.inform(reminder);
        }

        let database = match Database::open(login::client(context, server)?) {
            Ok(database) => database,
            Err(error) => return self.handle_login_error(error),
        };
        let failure = match self.check_role(database) {
            Ok(code) => return Ok(code),
            Err(failure) => failure,
        };

        // Each statement logs in anew, so the check also fails if the password has changed in the middle of it. A new
        // login distinguishes that case, which is only a condition, from a real failure.
        match Database::open(login::client(context, server)?) {
            Err(error) if error.is_refusal() => self.handle_login_error(error),
            _ => Err(failure),
        }
    }

    /// The result if the agent cannot log in. A server that refuses the account or has no free connection is running,
    /// so it keeps its last role, if that is known.
    fn handle_login_error(&mut self, error: Error) -> Outcome {
        let has_server_answered = error.is_refusal() || error.is_exhaustion();
        if !has_server_answered {
            return Err(error.into());
        }
        let Some(was_primary) = self.server.was_primary()? else { return Err(error.into()) };

        if !was_primary {
            // A promotion would fail without a login.
            attribute::forbid_promotion(self.context);
        }
        // This monitor cannot release blocked semi-synchronous commits. The commit guard, a background process that has
        // connected in advance, does that in its place.
        Guard::new(self.context).hand_over()?;

        if error.is_exhaustion() {
            let duty = if was_primary { Duty::Primary } else { Duty::Replica };
            self.degrade(load::locked_out(duty, &error));
        } else {
            let consequence = "the agent cannot manage its replication";
            self.degrade(login::refused("replication", consequence, &error));
        }
        Ok(if was_primary { Code::RunningPromoted } else { Code::Ok })
    }

    /// Determines whether the server is the primary or a replica, and checks it in that role.
    fn check_role(&mut self, database: Database<'_>) -> Outcome {
        // If the server refuses `replication_user`, the client has logged in as root instead.
        let substitution = login::substituted(&database.client);
        let is_password_accepted = substitution.is_none();
        if let Some(condition) = substitution {
            self.degrade(condition);
        }

        if let Some(condition) = unfit_as_primary(&database) {
            self.inform(condition);
        }

        if let Some(condition) = upgrade::outdated_tables(&database, self.server.data()) {
            self.inform(condition);
        }

        let replication = Replication::with(self.context, self.server, database);
        let is_primary = replication.is_primary();
        // A demotion notes the new role, so somebody else has changed it.
        let has_lost_role =
            !is_primary && self.server.was_primary().is_ok_and(|role| role == Some(true));
        replication.note_role(is_primary);

        // A probe only reports the role. The checks of the roles would change the server and the cluster.
        let result = if self.context.is_probe() {
            Ok(())
        } else if is_primary {
            self.check_primary(&replication)
        } else {
            self.check_replica(&replication, is_password_accepted)
        };
        // If a statement found no free connection, the result shows nothing about the server's health, and is ignored.
        if let Some(error) = replication.client().exhaustion() {
            return self.handle_login_error(error.clone());
        }
        result?;

        if has_lost_role && !self.context.is_probe() {
            // The exit status of a replica is a failure for the cluster, which expects that of a primary.
            return Err(Failure::new(
                Code::Ok,
                "read_only was set on the primary outside the cluster",
            ));
        }

        let duty = if is_primary { Duty::Primary } else { Duty::Replica };
        self.check_load(replication.client(), duty);
        Ok(if is_primary { Code::RunningPromoted } else { Code::Ok })
    }

    fn check_primary(&mut self, replication: &Replication<'_>) -> Result<(), Failure> {
        let commit_problem = replication.check_primary()?;
        let event_problem = replication.check_events();
        set_readable(self.context, true);

        if let Some(condition) = event_problem {
            self.degrade(condition);
        }
        let are_commits_blocked =
            commit_problem.as_ref().is_some_and(|problem| problem.severity == Severity::Critical);
        match commit_problem {
            Some(condition) if condition.severity == Severity::Notice => self.inform(condition),
            Some(condition) => self.degrade(condition),
            None => {}
        }
        if !are_commits_blocked {
            self.inform_of_log(unlogged::filter(replication.client(), self.server));
        }

        warn_on_failure("cannot serve a reseed", self.reseed.tend_primary());
        Ok(())
    }

    /// Adds a condition of [`unlogged`]. A check that cannot be made does not fail the monitor.
    fn inform_of_log(&mut self, checked: Result<Option<Condition>, Failure>) {
        match checked {
            Ok(Some(condition)) => self.inform(condition),
            Ok(None) => {}
            Err(failure) => crate::warn(&format!(
                "cannot check the options of the binary log: {}",
                failure.reason
            )),
        }
    }

    fn check_replica(
        &mut self,
        replication: &Replication<'_>,
        is_password_accepted: bool,
    ) -> Result<(), Failure> {
        replication.stop_events()?;
        let verdict = replication.monitor_replica(is_password_accepted)?;
        set_readable(self.context, verdict.problem.is_none());

        let needs_reseed = verdict.remedy == Some(Remedy::Reseed);
        warn_on_failure("cannot begin a reseed", self.reseed.tend_replica(needs_reseed));
        if let Some(reseeding) = self.reseed.progress() {
            self.degrade(reseeding);
            return Ok(());
        }

        self.add_observations(replication, &verdict);
        let progress = self.track_catch_up(verdict.remedy);

        let Some(problem) = verdict.problem else {
            if let Some(Remedy::Wait { .. }) = verdict.remedy {
                self.inform(catching_up(&verdict, progress));
            }
            return Ok(());
        };
        if verdict.is_outdated && self.context.is_true("evict_outdated_slaves") {
            return Err(Failure::new(Code::Error, problem.text));
        }
        self.degrade(self.replica_problem(problem, verdict.remedy));
        Ok(())
    }

    /// Adds the conditions for a blocked applier, errant transactions, a delay and replication filters.
    fn add_observations(&mut self, replication: &Replication<'_>, verdict: &Verdict) {
        if let Some(blockage) = &verdict.blockage {
            self.inform(load::replica_paused(blockage));
        }
        if let Some(condition) = errant::condition(replication.client(), &verdict.errant) {
            self.inform(condition);
        }
        if verdict.is_delayed {
            let text = "this replica has a configured delay, so it cannot take over in time";
            let advice = "if that is no longer intended, and only while the primary runs: STOP REPLICA; CHANGE MASTER TO MASTER_DELAY=0; START REPLICA (MySQL 8.4: CHANGE REPLICATION SOURCE TO SOURCE_DELAY=0)";
            self.inform(Condition::new(Severity::Notice, REPLICATION_DELAYED, text, advice));
        }
        if verdict.is_filtered {
            let text = "this replica has a replication filter, so a failover loses the changes that it leaves out";
            let advice = "see the fields Replicate_* of 'SHOW REPLICA STATUS'; if that is not intended, remove the filter and reseed the replica";
            self.inform(Condition::new(Severity::Notice, REPLICATION_FILTERED, text, advice));
        } else if let Some(found) = replication.settings().unsafe_value(Harm::SkippedChanges) {
            self.inform(found.condition());
        }
    }

    /// The condition for the problem of a degraded replica.
    fn replica_problem(&self, problem: Defect, remedy: Option<Remedy>) -> Condition {
        match remedy {
            // Only a condition without progress becomes an incident. A replica that exceeds its permitted lag should,
            // so its progress is left out.
            Some(Remedy::Wait { .. }) => resync(problem.text, None),
            Some(Remedy::Reseed | Remedy::ReseedOnRequest) => {
                warning(NOT_PROMOTABLE, problem.text, self.reseed.advice())
            }
            None => warning(NOT_PROMOTABLE, problem.text, problem.advice),
        }
    }

    /// Notes the largest number of transactions that a replica has lacked while catching up. Returns the percentage of
    /// them that it has applied, if it has gained on the primary but not reached it.
    fn track_catch_up(&self, remedy: Option<Remedy>) -> Option<u8> {
        let note = self.server.note("backlog");
        let Some(Remedy::Wait { missing }) = remedy else {
            let _ = note.remove();
            return None;
        };

        // The largest backlog so far counts as 100 %.
        let noted = note.read().ok()?.and_then(|text| text.parse().ok());
        let most_missing = noted.unwrap_or(0).max(missing);
        note.write(&most_missing.to_string()).ok()?;

        if missing == 0 || missing == most_missing {
            return None;
        }
        percent(most_missing - missing, most_missing)
    }
}

/// The condition of a server whose options cut it off from replicas or clients, or that the agent could not promote.
/// It works as a replica.
fn unfit_as_primary(database: &Database<'_>) -> Option<Condition> {
    if let Some(found) = database.variables.unsafe_value(Harm::Isolation) {
        let severity =
            if database.was_read_only() { Severity::Warning } else { Severity::Critical };
        return Some(Condition { severity, ..found.condition() });
    }

    if database.was_read_only() && database.refuses_role_change() {
        let text =
            "replication_user may not set read_only, so a promotion of this server would fail";
        let advice =
            "on the primary, grant that account its privileges again, as with GRANT ALL ON *.*";
        return Some(warning(UNFIT_AS_PRIMARY, text.into(), advice));
    }

    database.variables.unsafe_value(Harm::NoReplicas).map(|found| found.condition())
}

/// The condition of a replica that has no problem, but is catching up.
fn catching_up(verdict: &Verdict, progress: Option<u8>) -> Condition {
    // It is not yet known to be in sync, and so must not be promoted.
    if verdict.obstacle.is_some() {
        let text = "this replica is catching up with the primary, or waits for the primary's monitor to confirm that";
        return resync(text.into(), progress);
    }

    // A lag within `max_slave_lag`, as after a backup or a long transaction, is permitted.
    let text = "this replica is catching up with the primary";
    Condition { severity: Severity::Notice, ..resync(text.into(), progress) }
}
