//! `drbd`: a replicated block device, as a promotable clone.
//!
//! DRBD itself refuses what would lose data; this agent never forces it. It tells the cluster which node has
//! good data, and people why there is none.

use std::cell::Cell;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crm_drbd::score::{self, Score, Scores};
use crm_drbd::{Connection, Disk, Peer, Status, version};

use crate::attribute;
use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};
use crate::web::daemon::is_program;

mod behind;
mod definition;
mod fenced;

const LOOK: Duration = Duration::from_millis(200);
/// What `drbdadm primary` says when there is no good data.
const NO_GOOD_DATA: i32 = 17;
/// What `drbdsetup` returns for a resource that the kernel does not know.
const UNKNOWN_RESOURCE: i32 = 10;
/// The minimum duration of a failed promotion, so that the cluster does not retry in a tight loop.
const FAILED_PROMOTION: Duration = Duration::from_secs(15);
/// What `drbdadm` returns if it cannot run a helper, or has stopped waiting for one.
const HELPER_UNFINISHED: i32 = 20;
/// Its limits for that are whole seconds.
const SHORTEST_HELPER_LIMIT: Duration = Duration::from_secs(1);

const fn text(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { name, short, long, ..Parameter::OPTIONAL }
}

const fn switch(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { kind: Kind::Boolean, default: Some("false"), ..text(name, short, long) }
}

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "drbd",
    stands_in_for: &["heartbeat"],
    short: "A block device that is replicated by DRBD",
    long: "Brings up a DRBD 8.4 or 9 resource on every node and promotes it on one with up-to-date data. Run it \
           as a promotable clone with notify=true. Data is only safe with fencing: \"fencing \
           resource-and-stonith\" with handlers in DRBD, or its quorum, and STONITH in the cluster.",
    parameters: &[
        Parameter {
            required: true,
            unique: true,
            ..text("drbd_resource", "Resource", "Its name in the configuration of DRBD.")
        },
        Parameter {
            default: Some("/etc/drbd.conf"),
            ..text("drbdconf", "Configuration", "The main file of DRBD.")
        },
        Parameter {
            default: Some("0 10 1000 10000"),
            ..text(
                "adjust_master_score",
                "Promotion scores",
                "Four non-decreasing numbers, for these states: the local data is only Consistent; only a peer is UpToDate; UpToDate, but a peer's disk state is unknown; UpToDate.",
            )
        },
        switch(
            "stop_outdates_secondary",
            "Outdate a secondary that stops or is disconnected",
            "Applies while another node is promoted. Prefer DRBD's own fencing.",
        ),
        switch(
            "ignore_missing_notifications",
            "Allow a clone without notify=true",
            "A connection that DRBD has given up is then not retried when the peer starts.",
        ),
        text(
            "wfc_timeout",
            "Seconds to wait for the peers at the start",
            "Default: 5. Any value other than a number disables the wait.",
        ),
        Parameter {
            default: Some("false"),
            ..text(
                "remove_master_score_if_peer_primary",
                "No promotion beside a promoted peer",
                "true, false, or unexpected: only if the cluster has not promoted that peer.",
            )
        },
        switch(
            "fail_promote_early_if_peer_primary",
            "Fail a promotion early if a peer is primary",
            "If the cluster has not promoted that peer, fail after the first attempt instead of retrying until the timeout.",
        ),
        switch(
            "unfence_if_all_uptodate",
            "Remove obsolete fencing constraints",
            "The primary calls the unfence-peer handler while all disks are UpToDate.",
        ),
        Parameter {
            default: Some(
                "--quiet --flock-required --flock-timeout 0 --unfence-only-if-owner-match",
            ),
            ..text("unfence_extra_args", "Arguments for that handler", "Passed in its environment.")
        },
        Parameter {
            default: Some("8.0.0"),
            ..text(
                "require_drbd_module_version_ge",
                "Minimum version of the kernel module",
                "For example 9.0.16.",
            )
        },
        Parameter {
            default: Some("10.0.0"),
            ..text(
                "require_drbd_module_version_lt",
                "First version that is too new",
                "For example 9.0.0.",
            )
        },
        switch(
            "connect_only_after_promote",
            "Connect only once promoted",
            "For stacked resources.",
        ),
    ],
    actions: &[
        Action::once("start", 240),
        Action::once("reload", 30),
        Action::once("promote", 90),
        Action::once("demote", 90),
        Action::once("notify", 90),
        Action::once("stop", 100),
        Action::monitor_role(20, 20, "Unpromoted"),
        Action::monitor_role(20, 10, "Promoted"),
    ],
    run: |context, action| Device::new(context, crm_drbd::MODULE).run(action),
};

/// The resource of a call.
struct Device<'a> {
    context: &'a Context,
    resource: &'a str,
    /// Where the kernel's module says that it is there.
    module: PathBuf,
    started: Instant,
    /// Whether `drbdadm` needs `--stacked` for this resource, once that is known.
    stacked: Cell<Option<bool>>,
}

/// What a program said, and how it ended.
struct Said {
    code: i32,
    out: String,
    err: String,
}

fn run_program(program: &str, arguments: &[&str], context: &Context) -> Result<Said, Failure> {
    // With a bare name in another environment, the standard library would fork, which costs more than the rest.
    let places = std::env::split_paths(context.variable("PATH").unwrap_or_default());
    let found = places.map(|place| place.join(program)).find(|path| is_program(path));
    let output = Command::new(found.unwrap_or_else(|| program.into()))
        .arg0(program)
        .args(arguments)
        .env_clear()
        .envs(context.environment())
        // For the unfence handler, which does not know the parameter's default.
        .envs(
            context.text("unfence_extra_args").map(|text| ("OCF_RESKEY_unfence_extra_args", text)),
        )
        .env("DRBD_DONT_WARN_ON_VERSION_MISMATCH", "1")
        .stdin(Stdio::null())
        .output();
    let output = output.map_err(|error| {
        Failure::new(Code::NotInstalled, format!("{program}: {error}; install drbd-utils"))
    })?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    let code = output.status.code().unwrap_or(-1);
    Ok(Said { code, out: text(&output.stdout), err: text(&output.stderr) })
}

impl<'a> Device<'a> {
    fn new(context: &'a Context, module: impl AsRef<Path>) -> Self {
        let resource = context.text("drbd_resource").unwrap_or_default();
        Self {
            context,
            resource,
            module: module.as_ref().to_owned(),
            started: Instant::now(),
            stacked: Cell::new(None),
        }
    }

    fn run(&self, action: &str) -> Outcome {
        let checked = self.validate(action);
        match (action, checked) {
            // Without a usable configuration, only the kernel can tell whether the resource is up.
            ("stop", Err(failure)) => {
                if self.module.exists() {
                    run_program("drbdsetup", &["down", self.resource], self.context)?;
                }
                return if self.status()?.is_up() { Err(failure) } else { Ok(Code::Ok) };
            }
            ("monitor", Err(_))
                if self.context.is_probe() && !self.status().is_ok_and(|s| s.is_up()) =>
            {
                return Ok(Code::NotRunning);
            }
            (_, checked) => checked?,
        }
        match action {
            "start" => self.start(),
            "stop" => self.stop(),
            "monitor" => self.monitor(),
            "promote" => self.promote().inspect_err(|_| {
                let pause = FAILED_PROMOTION.min(self.context.timeout().mul_f64(0.8));
                sleep(pause.saturating_sub(self.started.elapsed()));
            }),
            "demote" => self.demote(),
            "notify" => self.notify(),
            "reload" => self.reload(),
            _ => Ok(Code::Ok),
        }
    }

    /// Whether the configuration defines the resource as stacked; `None` if it does not define it.
    fn is_stacked(&self) -> Result<Option<bool>, Failure> {
        for stacked in [false, true] {
            if self.stacked.get().is_none() && self.adm_as(stacked, &["sh-dev"])?.code == 0 {
                self.stacked.set(Some(stacked));
            }
        }
        Ok(self.stacked.get())
    }

    /// Runs `drbdadm` for the resource. Few resources are stacked, so that is only asked after a failure: without
    /// `--stacked`, `drbdadm` refuses such a resource and changes nothing.
    fn adm(&self, arguments: &[&str]) -> Result<Said, Failure> {
        if let Some(stacked) = self.stacked.get() {
            return self.adm_as(stacked, arguments);
        }
        let said = self.adm_as(false, arguments)?;
        if said.code != 0 && self.is_stacked()? == Some(true) {
            return self.adm_as(true, arguments);
        }
        Ok(said)
    }

    fn adm_as(&self, stacked: bool, arguments: &[&str]) -> Result<Said, Failure> {
        self.adm_on(self.resource, stacked, arguments)
    }

    fn adm_on(&self, target: &str, stacked: bool, arguments: &[&str]) -> Result<Said, Failure> {
        let mut all = Vec::from_iter(stacked.then_some("--stacked"));
        if let Some(file) = self.context.text("drbdconf").filter(|file| *file != "/etc/drbd.conf") {
            all.extend(["-c", file]);
        }
        all.extend(arguments);
        all.push(target);
        run_program("drbdadm", &all, self.context)
    }

    /// The same where it has to work.
    fn must(&self, arguments: &[&str]) -> Result<(), Failure> {
        self.require_success(arguments, self.adm(arguments)?)
    }

    /// Runs `drbdadm adjust`, which gives some of its helpers only 5 s. Such a helper keeps running and can make the next
    /// attempt fail too, so from then on only the operation's timeout ends the attempts.
    fn adjust(&self, options: &[&str]) -> Result<(), Failure> {
        let arguments = [&["adjust"], options].concat();
        let began = Instant::now();
        let mut said = self.adm(&arguments)?;

        let is_slow = said.code == HELPER_UNFINISHED && began.elapsed() >= SHORTEST_HELPER_LIMIT;
        while is_slow && said.code != 0 && self.may_go_on() {
            sleep(LOOK);
            said = self.adm(&arguments)?;
        }
        self.require_success(&arguments, said)
    }

    fn require_success(&self, arguments: &[&str], said: Said) -> Result<(), Failure> {
        if said.code == 0 {
            return Ok(());
        }
        let why = if said.err.is_empty() { said.out } else { said.err };
        let words = arguments.join(" ");
        Err(Failure::new(Code::Error, format!("drbdadm {words} {}: {why}", self.resource)))
    }

    /// The version of the module, as its parts.
    fn version(&self) -> Option<[u32; 3]> {
        version(&std::fs::read_to_string(&self.module).ok()?)
    }

    /// The version of the loaded module, or else of the one that would be loaded.
    fn available_version(&self) -> Option<[u32; 3]> {
        let installed = || run_program("modinfo", &["-F", "version", "drbd"], self.context).ok();
        self.version().or_else(|| version(&installed()?.out))
    }

    fn is_9(&self) -> bool {
        self.version().is_some_and(|version| version[0] >= 9)
    }

    fn status(&self) -> Result<Status, Failure> {
        if !self.module.exists() {
            return Ok(Status::default());
        }
        let query = ["events2", "--now", "--statistics", self.resource];
        let said = run_program("drbdsetup", &query, self.context)?;
        // A query that fails must not be mistaken for a resource that is down.
        if ![0, UNKNOWN_RESOURCE].contains(&said.code) {
            let why = format!("drbdsetup events2 failed with status {}: {}", said.code, said.err);
            return Err(Failure::new(Code::Error, why));
        }
        Ok(crm_drbd::read_one(&said.out, self.resource))
    }

    /// Names the repair for a node that lacks the resource's definition or metadata.
    fn rebuild_advice(&self) -> String {
        format!(
            "if the disk or the node is new, run 'crm repair rebuild {} {}'",
            self.resource,
            self.context.node()
        )
    }

    fn validate(&self, action: &str) -> Result<(), Failure> {
        let wrong = |why: String| Err(Failure::new(Code::NotConfigured, why));
        let plain =
            |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "-%+./:=@_".contains(c));
        for name in ["drbd_resource", "drbdconf"] {
            if !self.context.text(name).is_none_or(plain) {
                return wrong(format!("\"{name}\" has characters that DRBD does not allow"));
            }
        }
        let file = self.context.text("drbdconf").unwrap_or_default();
        if !Path::new(file).exists() {
            return Err(Failure::new(
                Code::NotInstalled,
                format!("there is no {file} on this node"),
            ));
        }
        if !matches!(action, "stop" | "monitor" | "validate-all") {
            self.validate_clone()?;
        }
        // Whatever else is done is done to what the kernel has.
        if matches!(action, "start" | "stop" | "reload" | "validate-all") {
            self.require_definition()?;
        }
        self.validate_version()
    }

    fn require_definition(&self) -> Result<(), Failure> {
        if self.is_stacked()?.is_some() {
            return Ok(());
        }
        let file = self.context.text("drbdconf").unwrap_or_default();

        // Without its module, drbdadm expects the syntax of another version.
        let parsed = run_program("drbdadm", &["-c", file, "sh-nop"], self.context)?;
        if parsed.code != 0 {
            let error = parsed.err.lines().next().unwrap_or("it gives no reason");
            let why = format!(
                "drbdadm cannot read {file}; check it, and that this kernel has the module drbd: {error}"
            );
            return Err(Failure::new(Code::NotInstalled, why));
        }

        let why = format!("{file} has no resource {}; {}", self.resource, self.rebuild_advice());
        Err(Failure::new(Code::NotInstalled, why))
    }

    /// What the cluster must know of such a resource.
    fn validate_clone(&self) -> Result<(), Failure> {
        let meta = |name: &str| self.context.meta(name).and_then(|text| text.parse::<u32>().ok());
        let notified = crm_scalar::is_true(self.context.meta("notify"));
        let why = if !self.context.is_promotable() {
            "it only works as a promotable clone: clone ID RESOURCE meta promotable=true notify=true"
        } else if meta("clone_node_max").is_some_and(|most| most > 1)
            || meta("promoted_node_max").is_some_and(|most| most > 1)
        {
            "a node can have one instance only: set clone-node-max=1 and promoted-node-max=1"
        } else if !notified && !self.context.is_true("ignore_missing_notifications") {
            "the clone needs notify=true (or set ignore_missing_notifications=true)"
        } else {
            return Ok(());
        };
        Err(Failure::new(Code::NotConfigured, why))
    }

    fn validate_version(&self) -> Result<(), Failure> {
        let Some(found) = self.available_version() else { return Ok(()) };
        for (name, fits) in [
            ("require_drbd_module_version_ge", (|a, b| a >= b) as fn([u32; 3], [u32; 3]) -> bool),
            ("require_drbd_module_version_lt", |a, b| a < b),
        ] {
            let Some(text) = self.context.text(name) else { continue };
            let Some(wanted) = version(text) else {
                let why = format!("\"{name}\" is \"{text}\", but must be like 9.0.16");
                return Err(Failure::new(Code::NotConfigured, why));
            };
            if !fits(found, wanted) {
                let found = found.map(|part| part.to_string()).join(".");
                let why = format!("the module has version {found}, which {name}={text} excludes");
                return Err(Failure::new(Code::NotInstalled, why));
            }
        }
        Ok(())
    }

    fn scores(&self) -> Scores {
        Scores::read(self.context.text(score::PARAMETER))
    }

    /// Whether DRBD has a primary peer that the cluster has not promoted, and allows no second one.
    fn has_unexpected_primary(&self, status: &Status) -> bool {
        let most = self.context.meta("promoted_max").or(self.context.meta("master_max"));
        most.is_none_or(|most| most == "1")
            && status.has_primary_peer()
            && !attribute::is_promoted_elsewhere(self.context)
    }

    /// Sets the promotion score, and lifts fencing constraints that are no longer needed.
    fn tell(&self, status: &Status) {
        let yields = || match self.context.text("remove_master_score_if_peer_primary") {
            Some("unexpected") => self.has_unexpected_primary(status),
            _ => self.context.is_true("remove_master_score_if_peer_primary"),
        };
        if !status.primary && status.has_primary_peer() && status.has_good_peer() && yields() {
            return attribute::promotion(self.context, None);
        }
        if status.primary
            && status.is_fully_replicated()
            && self.context.is_true("unfence_if_all_uptodate")
            && let Err(failure) = self.must(&["unfence-peer"])
        {
            crate::warn(&failure.reason);
        }

        let is_superseded = !status.primary && self.peer_writes_alone();
        if is_superseded {
            self.outdate_if_behind(status);
        }

        // A move waits for its notifications, which seldom change the score.
        let is_notification = self.context.meta("notify_type").is_some();
        match self.scores().of(status, is_superseded) {
            Score::Set(score)
                if is_notification && attribute::has_promotion_score(self.context, score) => {}
            Score::Set(score) => attribute::promotion(self.context, Some(score)),
            Score::Remove => attribute::promotion(self.context, None),
            Score::Keep => {}
        }
    }

    /// Whether there is time for another try.
    fn may_go_on(&self) -> bool {
        self.started.elapsed() + 2 * LOOK < self.context.timeout().mul_f64(0.9)
    }

    fn load_module(&self) -> Result<(), Failure> {
        let file = self.context.text("drbdconf").unwrap_or_default();
        let options = run_program("drbdadm", &["-c", file, "sh-mod-parms"], self.context)?.out;
        let arguments: Vec<&str> = ["drbd"].into_iter().chain(options.split_whitespace()).collect();
        let said = run_program("modprobe", &arguments, self.context)?;
        if !self.module.exists() {
            let why = format!("the kernel module drbd cannot be loaded: {}", said.err);
            return Err(Failure::new(Code::NotInstalled, why));
        }
        self.validate_version()
    }

    /// Brings the resource up without its connections.
    fn attach(&self, status: &Status) -> Result<(), Failure> {
        if self.is_9() {
            return self.adjust(&["--skip-net"]);
        }
        if !status.is_up() {
            self.must(&["new-resource"])?;
            self.must(&["new-minor"])?;
        }
        if status.disks().all(|disk| disk == Disk::Diskless) {
            self.must(&["attach"])
        } else {
            Ok(())
        }
    }

    fn start(&self) -> Outcome {
        if !self.module.exists() {
            self.load_module()?;
        }
        let status = self.status()?;
        if status.primary {
            self.must(&["secondary"])?;
        }
        if !status.is_up() {
            // Moves internal metadata if the backing device has grown. It fails where there is nothing to check.
            self.adm(&["check-resize"])?;
        }
        let lonely = self.context.is_true("connect_only_after_promote");
        if let Err(mut failure) = if lonely { self.attach(&status) } else { self.adjust(&[]) } {
            if self.status().is_ok_and(|status| status.disks().any(Disk::is_lost)) {
                failure.reason = format!(
                    "the disk cannot be attached; {}. {}",
                    self.rebuild_advice(),
                    failure.reason
                );
            }
            return Err(failure);
        }
        let wait = self.context.text("wfc_timeout").map_or(Some(5), |text| text.parse().ok());
        let wait = Duration::from_secs(if lonely { 0 } else { wait.unwrap_or(0) });
        loop {
            let status = self.status()?;
            let settled = |peer: &Peer| match peer.connection {
                Connection::Connected => peer.disk() != Disk::DUnknown,
                Connection::StandAlone => true,
                Connection::Pending(_) => false,
            };
            let done = status.peers.iter().all(settled) || self.started.elapsed() >= wait;
            if status.is_up() && (done || !self.may_go_on()) {
                self.tell(&status);
                return Ok(Code::Ok);
            }
            if !self.may_go_on() {
                return Err(Failure::new(
                    Code::Error,
                    format!("{} does not come up", self.resource),
                ));
            }
            sleep(LOOK);
        }
    }

    fn reload(&self) -> Outcome {
        if !self.status()?.is_up() {
            return Ok(Code::NotRunning);
        }
        self.adjust(&[])?;
        self.tell(&self.status()?);
        Ok(Code::Ok)
    }

    fn monitor(&self) -> Outcome {
        let status = self.status()?;
        if !status.is_up() {
            if !self.context.is_probe() {
                attribute::promotion(self.context, None);
            }
            return Ok(Code::NotRunning);
        }
        if !self.context.is_probe() {
            crate::condition::report(self.check_definition(&status)?.as_slice());
        }
        self.tell(&status);
        let (well, ill) = match status.primary {
            true => (Code::RunningPromoted, Code::DegradedPromoted),
            false => (Code::Ok, Code::Degraded),
        };
        // On a member, the executor reports that as a condition.
        let is_reported = self.context.variable(crm_scalar::condition::SUPPORTED).is_some();
        if status.abandoned_peer().is_none() || is_reported || self.context.is_probe() {
            return Ok(well);
        }
        let why = format!(
            "{} is no longer replicated: DRBD has given up a connection, as it does after a split brain; see 'dmesg'",
            self.resource
        );
        Err(Failure::new(ill, why))
    }

    fn promote(&self) -> Outcome {
        let mut first = true;
        loop {
            let status = self.status()?;
            if !status.is_up() {
                return Err(Failure::new(
                    Code::NotRunning,
                    "it must be started before it is promoted",
                ));
            }
            if status.primary {
                if self.context.is_true("connect_only_after_promote") {
                    self.adjust(&[])?;
                }
                return Ok(Code::Ok);
            }
            if !first {
                self.require_definition()?;
            }
            if !first
                && self.context.is_true("fail_promote_early_if_peer_primary")
                && self.has_unexpected_primary(&status)
            {
                attribute::promotion(self.context, None);
                return Err(Failure::new(
                    Code::Error,
                    "a peer is primary in DRBD, although the cluster has not promoted it",
                ));
            }
            if first {
                self.drop_fenced_peers(&status);
            }
            let said = self.adm(&["primary"])?;
            if said.code != 0 && (said.code == NO_GOOD_DATA || !self.may_go_on()) {
                let (status, resource) = (self.status()?, self.resource);
                let why = match status.has_good_data() {
                    true => format!("drbdadm primary {resource}: {}", said.err),
                    false => format!(
                        "the data of {resource} on this node is {}: bring the node with good data back. Only if that is lost \
                         permanently, run 'crm repair accept {resource}'",
                        status.disk()
                    ),
                };
                return Err(Failure::new(Code::Error, why));
            }
            if said.code != 0 {
                sleep(LOOK);
            }
            first = false;
        }
    }

    fn demote(&self) -> Outcome {
        loop {
            let status = self.status()?;
            if !status.is_up() {
                return Ok(Code::NotRunning);
            }
            if !status.primary {
                return Ok(Code::Ok);
            }
            match self.must(&["secondary"]) {
                Err(failure) if !self.may_go_on() => return Err(failure),
                Err(_) => sleep(LOOK),
                Ok(()) => {}
            }
        }
    }

    fn stop(&self) -> Outcome {
        let mut status = self.status()?;
        if !status.is_up() && self.module.exists() {
            // A start that was killed may have left a resource without volumes.
            self.adm(&["down"])?;
        }
        while status.is_up() {
            let done = self.must(&[if status.primary { "secondary" } else { "down" }]);
            let before = std::mem::replace(&mut status, self.status()?);
            if status.is_up() && !self.may_go_on() {
                done?;
                return Err(Failure::new(Code::Error, format!("{} is still up", self.resource)));
            }
            if status.is_up() && status.primary == before.primary {
                sleep(LOOK);
            }
        }
        if self.should_outdate() {
            self.must(&["outdate"])?;
        }
        attribute::promotion(self.context, None);
        Ok(Code::Ok)
    }

    /// Whether `stop_outdates_secondary` applies: another node is promoted and is not being stopped.
    fn should_outdate(&self) -> bool {
        let stays = |node: &str| !self.context.nodes("stop").any(|stopped| stopped == node);
        self.context.is_true("stop_outdates_secondary")
            && self.context.other_nodes("master").any(stays)
    }

    /// Failures of `drbdadm` are ignored here: the cluster does not act on the result of a notification.
    fn notify(&self) -> Outcome {
        let is_start = self.context.meta("notify_operation") == Some("start");
        let is_post = self.context.meta("notify_type") == Some("post");
        let is_stop = self.context.meta("notify_operation") == Some("stop");
        if !is_start && !is_post {
            return Ok(Code::Ok);
        }
        let mut status = self.status()?;
        if is_stop && self.drop_fenced_peers(&status) {
            status = self.status()?;
        }
        let lacks_peer = status.peers.is_empty() || status.abandoned_peer().is_some();
        if is_start && lacks_peer && !self.context.is_true("connect_only_after_promote") {
            // The peer that is starting may be one whose connection DRBD has given up.
            self.adm(&["adjust"])?;
            status = self.status()?;
        }
        if !is_start && !status.primary && status.has_unknown_peer() && self.should_outdate() {
            self.adm(&["outdate"])?;
            attribute::promotion(self.context, None);
        } else if is_post {
            self.tell(&status);
        }
        Ok(Code::Ok)
    }
}

#[cfg(test)]
#[path = "drbd_test.rs"]
mod tests;
