//! The actions of a promotable instance: gathers facts from the server and the cluster, and acts on the verdict.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crm_scalar::condition::{Condition, PEER_UNREACHABLE, Severity};

use super::binary_log::{BinaryLog, Mark};
use super::client::Client;
use super::database::{Channel, Database};
use super::eligibility::{Facts, History, Verdict};
use super::events::{self, Record};
use super::gtid::{EMPTY, Position};
use super::guard::Guard;
use super::memory::{self, Role};
use super::primary::{Mode, Primary};
use super::record::{self, PROPERTY_SET};
use super::scheduler::Scheduler;
use super::semi_sync::SemiSync;
use super::server::Server;
use super::sessions::{Sessions, end_open_writes, overriding_locks};
use super::{
    content, identity, log_reset, login, password, pause, truncation, warn_unless, warning,
};
use crate::attribute;
use crate::declare::{Code, Context, Failure};
use crate::state::StateFile;

/// How long a start or a notification waits for a replica to connect or catch up.
const CATCH_UP: Duration = Duration::from_secs(15);
/// How long running events, and then clients, may delay a demotion.
const GRACE: Duration = Duration::from_secs(5);
/// The promotion scores of an eligible replica and of the primary.
const ELIGIBLE: u32 = 100;
pub const PROMOTED: u32 = 200;
/// Why a primary is degraded, or was killed.
const DISK_FULL: &str = "commits are blocked: the disk of the binary log is full";

/// The local instance of a promotable clone.
pub struct Replication<'a> {
    context: &'a Context,
    database: Database<'a>,
    node: String,
    /// The data directory.
    data: PathBuf,
    /// Holds the [`History`] of a replica.
    history: StateFile,
    /// Holds the stamp of the process that the history describes.
    observed: StateFile,
    /// The stamp of the server's process.
    process: Option<String>,
    /// Holds the position that a primary had at its previous check for a replica.
    checkpoint: StateFile,
    /// See [`Scheduler::held`].
    held_scheduler: StateFile,
    /// Exists from the start of the server until it takes a role.
    restarted: StateFile,
    /// Holds whether the server was the primary when it was last seen.
    role: StateFile,
    /// Holds the [fingerprint](password::fingerprint) of the password that replication uses.
    password: StateFile,
    /// Holds the [`Mark`] of a primary's previous check. It outlasts the server.
    log_mark: StateFile,
    /// What [`log_reset::stale_nodes`] has returned, so that a wait does not ask again.
    stale_nodes: RefCell<Option<BTreeSet<String>>>,
}

impl<'a> Replication<'a> {
    /// Connects to the server.
    pub fn new(context: &'a Context, server: &'a Server<'_>) -> Result<Self, Failure> {
        let client = login::client(context, server)?.reusing_sessions();
        Ok(Self::with(context, server, Database::open(client)?))
    }

    /// The same with an open session.
    pub fn with(context: &'a Context, server: &Server<'_>, database: Database<'a>) -> Self {
        Self {
            context,
            database,
            node: context.node(),
            data: server.data().to_owned(),
            history: server.note("history"),
            observed: server.note("observed"),
            process: server.process().and_then(identity::stamp),
            checkpoint: server.note("checkpoint"),
            held_scheduler: server.note("scheduler"),
            restarted: server.note("restarted"),
            role: server.note("primary"),
            password: server.note("password"),
            log_mark: server.note("log-mark"),
            stale_nodes: RefCell::default(),
        }
    }

    /// The agent's account on the server.
    pub fn client(&self) -> &Client<'a> {
        &self.database.client
    }

    /// Keeps the role for monitors whose login is refused.
    pub fn note_role(&self, is_primary: bool) {
        let text = is_primary.to_string();
        if self.role.read().ok().flatten().as_ref() != Some(&text) {
            warn_unless(
                "cannot note the role",
                self.role.remove().and_then(|()| self.role.write(&text)),
            );
        }
    }

    /// Whether the server accepted writes when the action began.
    pub fn is_primary(&self) -> bool {
        !self.database.was_read_only()
    }

    /// Fails for a server that has just started and accepts writes.
    pub fn require_read_only(&self) -> Result<(), Failure> {
        if !self.is_primary() {
            return Ok(());
        }
        self.refuse_writes()?;
        let reason = "the server started writable before its promotion; remove read_only from \
                      additional_parameters and from the server's init file";
        Err(Failure::new(Code::Error, reason))
    }

    fn grace(&self) -> Duration {
        GRACE.min(self.context.timeout() / 4)
    }

    fn scheduler(&self) -> Scheduler<'_> {
        let was_running = self.database.scheduler() == "ON";
        Scheduler { client: &self.database.client, was_running, held: &self.held_scheduler }
    }

    /// Ends the events of a server that is not, or no longer, the primary.
    pub fn stop_events(&self) -> Result<(), Failure> {
        let scheduler = self.scheduler();
        scheduler.hold()?;
        // An event keeps running when somebody stops the scheduler.
        if scheduler.was_running || self.is_primary() {
            scheduler.end_events(self.grace())?;
        }
        Ok(())
    }

    fn refuse_writes(&self) -> Result<(), Failure> {
        self.stop_events()?;
        self.database.refuse_writes(self.grace())?;
        self.note_role(false);
        Ok(())
    }

    /// This server's events with the cluster's record of them, unless it has none.
    fn events(&self) -> Result<Option<(Vec<events::Event>, Record)>, Failure> {
        if self.database.scheduler() == "DISABLED" {
            return Ok(None);
        }
        let events = events::list(&self.database.client)?;
        if events.is_empty() {
            return Ok(None);
        }
        let text = attribute::property(self.context, &record::name(self.context, "events"))?;
        Ok(Some((events, Record::read(&text.unwrap_or_default()))))
    }

    /// Records which events are enabled on this primary, and names those that wait for a decision.
    fn record_events(&self, is_final: bool) -> Result<Option<String>, Failure> {
        let Some((events, record)) = self.events()? else { return Ok(None) };
        let renewed = record.renewed(&events, is_final);
        if renewed != record {
            let (name, value) = (record::name(self.context, "events"), renewed.to_string());
            attribute::set_property(self.context, PROPERTY_SET, &name, &value)?;
        }
        Ok(record.problem(&events))
    }

    /// The periodic check of the primary's events. Returns why it is degraded: they never justify a failover.
    pub fn check_events(&self) -> Option<String> {
        let check = |is_running| if is_running { self.record_events(false) } else { Ok(None) };
        let result = self.scheduler().release().and_then(check);
        result.unwrap_or_else(|failure| Some(format!("scheduled events: {}", failure.reason)))
    }

    /// Enables the events that were enabled on the last primary.
    fn adopt_events(&self, was_primary: bool) -> Result<(), Failure> {
        let Some((events, record)) = self.events()? else { return Ok(()) };
        Ok(record.apply(&self.database.client, &events, was_primary)?)
    }

    /// Deals with the MEMORY tables, once after each start.
    fn take_role(&self, role: Role) -> Result<(), Failure> {
        if self.restarted.read()?.is_some() {
            self.restarted.remove()?;
            let result = memory::first_use(&self.database, role, self.context.timeout() / 8);
            warn_unless("cannot check for MEMORY tables", result.map_err(Failure::from));
        }
        Ok(())
    }

    /// What this server has committed, and whether a full disk blocks the next commit.
    fn committed(&self) -> Result<(Position, bool), Failure> {
        let executed = self.database.executed()?;
        let blocked = if self.is_primary() { self.database.blocked_at()? } else { None };
        Ok(blocked.map_or((executed, false), |position| (position, true)))
    }

    /// Records this server as the last primary, at its current position.
    fn record_self(&self, mode: Mode, covers: BTreeSet<String>) -> Result<(), Failure> {
        self.record_at(mode, self.committed()?.0, covers)
    }

    fn record_at(
        &self,
        mode: Mode,
        position: Position,
        covers: BTreeSet<String>,
    ) -> Result<(), Failure> {
        let origin = Some(self.database.origin());
        record::write(
            self.context,
            &Primary { node: self.node.clone(), mode, origin, position, covers },
        )
    }

    /// The last primary, for an instance that replicates from `source` or is about to.
    fn last_primary(&self, source: Option<&str>) -> Result<Option<Primary>, Failure> {
        let recorded = record::read(self.context)?;
        let is_news = |source: &&str| recorded.as_ref().is_none_or(|known| known.node != *source);
        let Some(source) = source.filter(is_news) else { return Ok(recorded) };
        let assumed = Primary::named(source, Mode::Async);
        // An older release promoted it, or the configuration was rolled back.
        if attribute::promotion_of(self.context, source) == Some(PROMOTED) {
            record::write(self.context, &assumed)?;
            return Ok(Some(assumed));
        }
        Ok(recorded.or(Some(assumed)))
    }

    fn stale_nodes(&self) -> Result<BTreeSet<String>, Failure> {
        let nodes = match self.stale_nodes.take() {
            Some(known) => known,
            None => log_reset::stale_nodes(self.context)?,
        };
        self.stale_nodes.replace(Some(nodes.clone()));
        Ok(nodes)
    }

    /// Makes this server's binary log the only valid one.
    fn declare_others_stale(&self) -> Result<(), Failure> {
        self.stale_nodes.take();
        log_reset::list_other_nodes(self.context)
    }

    /// Marks the binary log of this server, and tells the cluster if that log has begun anew since the previous mark.
    fn check_log(&self) -> Result<(), Failure> {
        let Some(log) = BinaryLog::of(&self.database, &self.data) else { return Ok(()) };
        let previous = self.log_mark.read()?.and_then(|text| Mark::read(&text));
        let mark = log.mark()?;

        if let Some(previous) = &previous
            && log.was_reset_since(previous)?
        {
            crate::warn("the binary log was reset, so every replica needs a reseed");
            self.declare_others_stale()?;

            // With the old position in its record, not even this server could be promoted again.
            if let Some(own) = record::read(self.context)?.filter(|last| last.node == self.node) {
                self.record_self(own.mode, BTreeSet::new())?;
            }
        }
        self.log_mark.write(&mark.to_string())
    }

    /// The positions of the other nodes, except those that refer to an earlier binary log.
    fn other_positions(&self) -> Result<BTreeMap<String, Position>, Failure> {
        let stale = self.stale_nodes()?;
        let all = attribute::everywhere(self.context, &record::name(self.context, "position"))?
            .into_iter();
        let others = all.filter(|(node, _)| *node != self.node && !stale.contains(node));
        Ok(others.filter_map(|(node, text)| Some((node, Position::published(&text)?))).collect())
    }

    fn publish_position(&self, position: &Position) {
        let text = Some(position.to_string()).filter(|text| !text.is_empty());
        attribute::set(
            self.context,
            &record::name(self.context, "position"),
            text.as_deref().unwrap_or(EMPTY),
        );
    }

    fn facts(&self, new_source: Option<&str>) -> Result<Facts, Failure> {
        // The others first: a replica that keeps up then always has what they published.
        let others = self.other_positions()?;
        let replica = self.database.replica()?;
        let source = replica.as_ref().filter(|r| r.receiver_started).map(|r| r.source.as_str());
        let mut facts = Facts {
            node: self.node.clone(),
            property: record::name(self.context, "primary"),
            primary: self.last_primary(new_source.or(source))?,
            executed: self.database.executed()?,
            replica,
            blockage: None,
            is_log_reset: self.stale_nodes()?.contains(&self.node),
            others,
            populated: content::populated_peers(self.context, &self.data)?,
            max_lag: self.context.integer("max_slave_lag").unsigned_abs(),
            now: uptime(),
        };
        if facts.replica.is_some() && !facts.errant().is_empty() {
            // The server may have received and committed more between the two queries.
            facts.replica = self.database.replica()?;
        }
        Ok(facts)
    }

    /// Gathers facts until they satisfy `done` or the time is over.
    fn wait(
        &self,
        limit: Duration,
        mut done: impl FnMut(&Facts) -> bool,
    ) -> Result<Facts, Failure> {
        let begin = Instant::now();
        loop {
            let facts = self.facts(None)?;
            if done(&facts) || begin.elapsed() >= limit {
                return Ok(facts);
            }
            pause(begin);
        }
    }

    fn catch_up_time(&self) -> Duration {
        CATCH_UP.min(self.context.timeout() / 4)
    }

    /// Adds the facts to the history of this run of the server.
    fn observe(&self, facts: &Facts) -> Result<History, Failure> {
        let observed = self.observed.read()?;
        if observed != self.process {
            // The server may have been restarted outside the cluster. Older releases did not note its process.
            if observed.is_some() {
                self.history.remove()?;
            }
            self.observed.write(self.process.as_deref().unwrap_or_default())?;
        }

        let before = History::read(&self.history.read()?.unwrap_or_default());
        let mut history = before.clone();
        history.observe(facts);

        // A primary without its daemon may have committed more than it has published, and without waiting.
        if let Some(Primary { node, mode: Mode::SemiSync, .. }) = &facts.primary
            && history.is_in_sync_with(node)
            && !before.is_in_sync_with(node)
            && !attribute::cluster_status(self.context).is_ok_and(|status| !status.is_absent(node))
        {
            return Ok(before);
        }
        self.history.write(&history.to_string())?;
        Ok(history)
    }

    /// Judges a read-only instance, and publishes its position and promotion score.
    fn publish(&self, facts: &Facts, is_final: bool) -> Result<Verdict, Failure> {
        let mut facts = facts.clone();
        if facts.has_backlog() {
            let sessions = Sessions::list(self.client())?.with_row_locks(self.client());
            facts.blockage = sessions.blocking_replication();
        }

        let history = self.observe(&facts)?;
        let verdict = facts.verdict(&history, is_final);
        self.publish_position(&facts.stored());
        match verdict.obstacle {
            None => attribute::promotion(self.context, Some(ELIGIBLE)),
            Some(_) => attribute::forbid_promotion(self.context),
        }
        Ok(verdict)
    }

    /// Judges a read-only instance, if the facts are known.
    fn judge(&self, facts: Result<Facts, Failure>) -> Result<Verdict, Failure> {
        match facts {
            Ok(facts) => self.publish(&facts, false),
            // The cluster did not answer. A restart would not help, and would discard the relay log.
            Err(Failure { code: Code::Degraded, reason }) => {
                Ok(Verdict { problem: Some(reason), ..Verdict::default() })
            }
            Err(failure) => Err(failure),
        }
    }

    fn check_replica(&self) -> Result<Verdict, Failure> {
        self.judge(self.facts(None))
    }

    /// The periodic check of a read-only instance. It also attaches the instance to the primary, because a change of
    /// the membership can cancel the notification of a promotion. `is_accepted`: the server accepts `replication_passwd`.
    pub fn monitor_replica(&self, is_accepted: bool) -> Result<Verdict, Failure> {
        let is_restarted = self.restarted.read()?.is_some();
        let is_promoted =
            |node: &&str| attribute::promotion_of(self.context, node) == Some(PROMOTED);
        let attach = |facts: Facts| match facts.new_source(is_restarted).filter(is_promoted) {
            Some(source) => self.follow(source).and_then(|()| self.facts(None)),
            None => self.renew_password(facts, is_accepted),
        };
        self.judge(self.facts(None).and_then(attach))
    }

    fn fingerprint(&self) -> String {
        password::fingerprint(self.context.text("replication_passwd").unwrap_or_default())
    }

    fn replicate_from(&self, source: &str) -> Result<(), Failure> {
        overriding_locks(self.client(), || self.database.replicate_from(self.context, source))?;
        warn_unless("cannot note the password", self.password.write_private(&self.fingerprint()));
        Ok(())
    }

    /// Reconnects if the password has changed, and returns the facts after that.
    fn renew_password(&self, facts: Facts, is_accepted: bool) -> Result<Facts, Failure> {
        let used = self.password.read()?;
        let due = facts.replica.as_ref().filter(|replica| {
            password::is_due(replica, used.as_deref(), &self.fingerprint(), is_accepted)
                // Semi-synchronous commits wait while the relay log is applied below.
                && (!replica.connected || replica.lag.unwrap_or(0) <= 1)
                && attribute::promotion_of(self.context, &replica.source) == Some(PROMOTED)
        });
        let Some(replica) = due.filter(|_| facts.stranded().is_none()) else { return Ok(facts) };
        self.password.write_private(password::CHANGING)?;
        self.database.stop_receiver()?;
        // The change discards the relay log, whose transactions this server has acknowledged.
        let drained = self.wait(self.grace(), |facts| !facts.has_backlog());
        if drained.is_ok_and(|facts| facts.executed.holds(&facts.stored())) {
            self.replicate_from(&replica.source)?;
        } else {
            self.database.start_receiver()?;
            self.password.write_private("")?;
        }
        self.wait(self.grace(), Facts::is_connected)
    }

    /// The node that was promoted while this primary hung or was cut off, which only a cluster without fencing allows.
    fn successor(&self) -> Option<String> {
        // The other checks report a record that cannot be read.
        let recorded = record::read(self.context).ok()?.filter(|it| it.node != self.node)?;
        // The others first: a replica then never has more than this server.
        let (others, own) = (self.other_positions().ok()?, self.database.executed().ok()?);
        let has_taken_over = recorded.is_ahead_of(&own, others.get(&recorded.node))
            || attribute::is_promoted_elsewhere(self.context);
        has_taken_over.then_some(recorded.node)
    }

    /// Publishes the position and the score of a writable server. One with a successor has itself demoted, and returns it.
    fn publish_primary(&self, position: &Position) -> Option<String> {
        let successor = self.successor();
        self.publish_position(position);
        match successor {
            None => attribute::promotion(self.context, Some(PROMOTED)),
            Some(_) => attribute::forbid_promotion(self.context),
        }
        successor
    }

    /// The periodic check of the primary. Returns what is wrong although it runs.
    pub fn check_primary(&self) -> Result<Option<Condition>, Failure> {
        let (position, is_blocked) = self.committed()?;
        if let Some(node) = self.publish_primary(&position) {
            return Ok(Some(warning(
                "primary-replaced",
                format!("{node} has become the primary, so this server is demoted"),
            )));
        }
        let unchecked_log = self.check_log().err().map(|failure| {
            warning(
                "log-unchecked",
                format!("cannot tell whether the binary log was reset: {}", failure.reason),
            )
        });
        let problem = self.check_semi_sync(&position)?.or(unchecked_log);
        let full = || {
            Condition::new(
                Severity::Critical,
                "disk-full",
                DISK_FULL,
                format!(
                    "free space on the disk of {}, or of log_bin if that is elsewhere",
                    self.context.text("datadir").unwrap_or_default()
                ),
            )
        };
        Ok(is_blocked.then(full).or(problem))
    }

    fn check_semi_sync(&self, position: &Position) -> Result<Option<Condition>, Failure> {
        const SUSPENDED: &str = "no replica acknowledges commits: semi-synchronous replication is suspended, and \
                                 failover is impossible until a replica has caught up";
        if self.context.is_true("semi_sync") {
            warn_unless("cannot start the commit guard", Guard::new(self.context).stand_by());
        }

        let Some(semi_sync) = self.semi_sync()? else { return Ok(None) };
        match self.supervise(&semi_sync, position) {
            Ok(true) => Ok(None),
            Ok(false) => Ok(Some(warning(PEER_UNREACHABLE, SUSPENDED.into()))),
            Err(Failure { code: Code::Degraded, reason }) => {
                Ok(Some(warning("semi-sync-unknown", reason)))
            }
            Err(failure) => Err(failure),
        }
    }

    fn semi_sync(&self) -> Result<Option<SemiSync<'_>>, Failure> {
        let is_wanted = self.context.is_true("semi_sync");
        is_wanted.then(|| SemiSync::open(&self.database.client)).transpose()
    }

    /// Suspends or resumes semi-synchronous replication, and returns whether it is in effect. The record never
    /// promises more than the server enforces.
    fn supervise(&self, semi_sync: &SemiSync<'_>, position: &Position) -> Result<bool, Failure> {
        let recorded = record::read(self.context)?;
        if recorded.as_ref().is_some_and(|primary| primary.node != self.node) {
            let reason = format!(
                "the cluster property {} names another node",
                record::name(self.context, "primary")
            );
            return Err(Failure::new(Code::Degraded, reason));
        }
        let limit = self.context.time("semi_sync_timeout").min(self.context.timeout() / 3);
        let is_responsive = semi_sync.has_responsive_replica(limit)?;
        let (mode, covers) = recorded.map(|it| (Some(it.mode), it.covers)).unwrap_or_default();

        // After a maintenance, the server may have fallen back by itself, or may yet do so for a commit that waits.
        let is_enforced = semi_sync.was_waiting && !semi_sync.was_limited;
        if semi_sync.was_limited {
            self.record_self(Mode::Alone, covers.clone())?;
            semi_sync.suspend()?;
        }

        let is_possible = is_responsive && (is_enforced || self.has_current_replica()?);
        self.checkpoint.write(&position.to_string())?;
        if is_possible {
            if !is_enforced || mode != Some(Mode::SemiSync) {
                semi_sync.wait_for_replicas()?;
                self.record_self(Mode::SemiSync, covers)?;
            }
            return Ok(true);
        }
        if mode != Some(Mode::Alone) {
            self.record_self(Mode::Alone, covers)?;
        }
        if is_enforced {
            // A node that is cut off has not seen the record, and may yet win the fencing race.
            if attribute::cluster_status(self.context)?.has_unfenced_node() {
                let reason = "commits are blocked until the unreachable node has been fenced";
                return Err(Failure::new(Code::Degraded, reason));
            }
            semi_sync.suspend()?;
        }
        Ok(false)
    }

    /// Whether a replica has what this primary had at its previous check, so that commits need not wait long.
    fn has_current_replica(&self) -> Result<bool, Failure> {
        let wanted = self.checkpoint.read()?.and_then(|text| Position::read(&text));
        let others = self.other_positions()?;
        Ok(wanted.is_some_and(|wanted| others.values().any(|position| position.holds(&wanted))))
    }

    /// Publishes the state of this instance, whatever its role.
    pub fn announce(&self) -> Result<(), Failure> {
        if self.is_primary() {
            self.check_primary().map(drop)
        } else {
            self.check_replica().map(drop)
        }
    }

    /// Replicates from the instance on another node, unless that would be wrong.
    pub fn follow(&self, source: &str) -> Result<(), Failure> {
        self.refuse_writes()?;
        let facts = self.facts(Some(source))?;
        // The notification also follows a promotion that failed.
        let is_promoted = facts.primary.as_ref().is_some_and(|p| p.node == source && p.is_active());
        if !is_promoted {
            return self.publish(&facts, false).map(drop);
        }
        self.history.remove()?;
        self.log_mark.remove()?;
        self.take_role(Role::Replica)?;
        // What the source sent before its promotion, it may have lost since.
        if (Facts { replica: None, ..facts }).divergence().is_some() {
            self.database.reset_replica()?;
            return self.check_replica().map(drop);
        }
        if let Some(semi_sync) = self.semi_sync()? {
            semi_sync.suspend()?;
            semi_sync.acknowledge()?;
        }
        self.replicate_from(source)?;
        let facts = self.wait(self.catch_up_time(), |facts| {
            let has_failed = facts.replica.as_ref().is_none_or(|r| r.receiver_errno != 0);
            let is_complete = facts.others.get(source).is_none_or(|p| facts.available().holds(p));
            has_failed || facts.is_connected() && is_complete
        })?;
        self.publish(&facts, false).map(drop)
    }

    /// After a promotion or a start elsewhere: resumes semi-synchronous replication as soon as a replica is ready.
    pub fn expect_replica(&self) -> Result<(), Failure> {
        let (begin, wanted) = (Instant::now(), self.checkpoint.read()?);
        while self.check_primary()?.is_some()
            && !self.other_positions()?.is_empty()
            && begin.elapsed() < self.catch_up_time()
        {
            // Replicas publish their position only once now, so the goal must not move.
            wanted.as_deref().map_or(Ok(()), |wanted| self.checkpoint.write(wanted))?;
            pause(begin);
        }
        Ok(())
    }

    /// After a demotion: receives the last transactions before the old primary is stopped.
    pub fn drain(&self) -> Result<(), Failure> {
        let mut progress = (None, Instant::now());
        let facts = self.wait(self.context.timeout() / 2, |facts| {
            // A connection whose packets are dropped still looks open.
            let state = facts.replica.as_ref().map(|r| (r.offset.clone(), facts.executed.clone()));
            if progress.0 != state || facts.has_backlog() {
                progress = (state, Instant::now());
            }
            if progress.1.elapsed() >= CATCH_UP {
                return true;
            }
            let is_complete = |primary: &Primary| facts.available().holds(&primary.position);
            let is_applying = facts.replica.as_ref().is_some_and(|replica| replica.applying);
            !facts.is_connected() || !is_applying || facts.primary.as_ref().is_none_or(is_complete)
        })?;
        self.publish(&facts, false).map(drop)
    }

    /// Before a promotion: withdraws the score if the promotion would fail.
    pub fn prepare_promotion(&self) -> Result<(), Failure> {
        let apply = || self.wait(self.catch_up_time(), |facts| !facts.has_backlog());
        let is_chosen = self.context.other_nodes("promote").next().is_none();
        let facts = if is_chosen { overriding_locks(self.client(), apply)? } else { apply()? };
        self.publish(&facts, true).map(drop)
    }

    /// Accepts writes, if this server is known to have what the last primary acknowledged.
    pub fn promote(&self) -> Result<(), Failure> {
        if self.is_primary() {
            return Ok(());
        }
        overriding_locks(self.client(), || self.take_over())
    }

    fn take_over(&self) -> Result<(), Failure> {
        // Without a record, the running receiver is the only trace of the last primary.
        let (begin, limit) = (Instant::now(), self.context.timeout().mul_f64(0.8));
        let before = self.wait(limit / 2, |f| f.is_connected() || !f.has_backlog())?;
        // Before the receiver is stopped: MariaDB discards the relay log once both threads have stopped.
        if let Some(reason) = before.stranded() {
            self.publish(&before, true)?;
            return Err(Failure::new(Code::Error, reason));
        }
        if before.replica.as_ref().is_some_and(|replica| replica.receiver_started) {
            self.database.stop_receiver()?;
        }
        let mut facts = self.wait(limit.saturating_sub(begin.elapsed()), |f| !f.has_backlog())?;
        facts.primary = facts.primary.or(before.primary);
        if let Some(obstacle) = self.publish(&facts, true)?.obstacle {
            return Err(Failure::new(Code::Error, obstacle));
        }

        let was_primary = facts
            .primary
            .as_ref()
            .is_none_or(|last| last.node == self.node && last.mode != Mode::Chosen);
        if facts.is_log_reset {
            // The administrator has chosen this copy, and the others may have its GTIDs for other transactions.
            self.declare_others_stale()?;
        }
        if was_primary && facts.primary.is_some() {
            warn_unless("cannot check the binary log", self.check_log());
        } else {
            self.log_mark.remove()?;
        }

        let semi_sync = self.semi_sync()?;
        let instances = self.context.meta("clone_max").and_then(|most| most.parse().ok());
        match semi_sync {
            Some(_) => self.record_self(
                Mode::Alone,
                truncation::covered(&facts, instances.unwrap_or(usize::MAX)),
            )?,
            None => self.record_self(Mode::Async, BTreeSet::new())?,
        }
        self.database.reset_replica()?;
        self.history.remove()?;
        self.checkpoint.write(&facts.executed.to_string())?;
        self.take_role(Role::Primary)?;
        // The monitor reports events that do not run.
        warn_unless("cannot enable the replicated events", self.adopt_events(was_primary));
        let mut stopped = self.database.other_channels()?;
        stopped.retain(|channel| !channel.state.is_running());
        warn_of_channels("start these replication channels if the primary needs them", &stopped);
        self.note_role(true);
        self.database.accept_writes()?;
        // Without a backlog, nothing may have waited for a backup's lock yet.
        warn_unless(
            "cannot check for a global read lock",
            self.database.await_writable(self.grace()),
        );
        warn_unless("cannot start the event scheduler", self.scheduler().release());
        self.publish_position(&self.database.executed()?);
        attribute::promotion(self.context, Some(PROMOTED));
        Ok(())
    }

    /// Stops accepting writes, and records the final position.
    pub fn demote(&self, server: &Server<'_>) -> Result<(), Failure> {
        let semi_sync = self.semi_sync()?.filter(|semi_sync| semi_sync.was_waiting);
        if semi_sync.is_some() && self.is_primary() {
            // Releases commits that wait in vain; they would block `read_only`.
            let checked = self.check_primary();
            Guard::new(self.context).stop()?;
            checked?;
        }
        if let (position, true) = self.committed()? {
            // The blocked commit would prevent `read_only`, and ending its session would damage the binary log.
            server.kill()?;
            self.publish_position(&position);
            self.record_demotion(position)?;
            return Err(Failure::new(Code::Error, format!("{DISK_FULL}; the server was killed")));
        }
        self.refuse_writes()?;
        if self.is_primary() {
            let ended = end_open_writes(self.client()).map_err(Failure::from);
            warn_unless("cannot end the open transactions", ended);
            warn_unless("cannot check the binary log", self.check_log());

            // `read_only` does not bind them, and the position that is recorded below must be final.
            let stopped = self.database.stop_other_channels()?;
            warn_of_channels("the demotion has stopped these replication channels", &stopped);
            if self.scheduler().was_running {
                warn_unless("cannot record the scheduled events", self.record_events(true));
            }
        }
        semi_sync.as_ref().map_or(Ok(()), SemiSync::suspend)?;
        self.record_demotion(self.database.executed()?)?;
        self.check_replica().map(drop)
    }

    /// Records the final position, if this server is the last primary.
    fn record_demotion(&self, position: Position) -> Result<(), Failure> {
        let recorded = record::read(self.context).and_then(|primary| {
            let is_own = primary
                .as_ref()
                .map_or(self.is_primary(), |p| p.node == self.node && p.is_active());
            let covers = primary.map(|primary| primary.covers).unwrap_or_default();
            if is_own { self.record_at(Mode::Demoted, position, covers) } else { Ok(()) }
        });
        match recorded {
            // Without quorum. The server is demoted all the same, and the older record is the more cautious.
            Err(Failure { code: Code::Degraded, reason }) => crate::warn(&reason),
            other => other?,
        }
        Ok(())
    }
}

fn warn_of_channels(text: &str, channels: &[Channel]) {
    let names: Vec<_> = channels.iter().map(|channel| channel.name.as_str()).collect();
    if !names.is_empty() {
        crate::warn(&format!("{text}: {}", names.join(", ")));
    }
}

/// Seconds since boot.
pub fn uptime() -> u64 {
    let text = std::fs::read_to_string("/proc/uptime").unwrap_or_default();
    text.split('.').next().and_then(|seconds| seconds.parse().ok()).unwrap_or(0)
}
