//! `drbd`: a replicated block device, as a promotable clone.
//!
//! DRBD itself refuses what would lose data; this agent never forces it. It tells the cluster which node has
//! good data, and people why there is none.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::attribute;
use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};
use crate::web::daemon::is_program;

mod status;

use status::{Score, Status};

const LOOK: Duration = Duration::from_millis(200);
/// What `drbdadm primary` says when there is no good data.
const NO_GOOD_DATA: i32 = 17;
const SCORES: [u32; 4] = [0, 10, 1000, 10_000];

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
    long: "Brings a resource of DRBD (8.4 or 9) up on every node and promotes it on one with good data. Run it \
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
                "Four numbers that do not fall: the data is consistent, but perhaps not the newest; only a peer has good data; good data, but a peer is not known; good data.",
            )
        },
        switch(
            "stop_outdates_secondary",
            "Mark the data as old at the stop",
            "Where another node is promoted. The fencing of DRBD does it better.",
        ),
        switch(
            "ignore_missing_notifications",
            "Do without notify=true",
            "Then a change of the peer is only seen by the next monitor.",
        ),
        text(
            "wfc_timeout",
            "Seconds to wait for the peers at the start",
            "Default: 5. With anything but a number it does not wait.",
        ),
        Parameter {
            default: Some("false"),
            ..text(
                "remove_master_score_if_peer_primary",
                "No promotion beside a promoted peer",
                "true, false, or unexpected: only if the cluster does not know of that peer.",
            )
        },
        switch(
            "fail_promote_early_if_peer_primary",
            "Give up a promotion beside a promoted peer",
            "After the first try, instead of trying until the time is over.",
        ),
        switch(
            "unfence_if_all_uptodate",
            "Take back old fencing constraints",
            "Once all data is good, by the handler unfence-peer.",
        ),
        Parameter {
            default: Some(
                "--quiet --flock-required --flock-timeout 0 --unfence-only-if-owner-match",
            ),
            ..text(
                "unfence_extra_args",
                "Arguments for that handler",
                "It finds them in its environment.",
            )
        },
        Parameter {
            default: Some("8.0.0"),
            ..text(
                "require_drbd_module_version_ge",
                "Oldest version of the kernel's module",
                "As 9.0.16.",
            )
        },
        Parameter {
            default: Some("10.0.0"),
            ..text("require_drbd_module_version_lt", "First version that is too new", "As 9.0.0.")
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
    run: |context, action| Device::new(context, "/proc/drbd").run(action),
};

/// The resource of a call.
struct Device<'a> {
    context: &'a Context,
    resource: &'a str,
    /// Where the kernel's module says that it is there.
    module: PathBuf,
    started: Instant,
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
        // No lecture about tools that are newer than the module.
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
        Self { context, resource, module: module.as_ref().to_owned(), started: Instant::now() }
    }

    fn run(&self, action: &str) -> Outcome {
        let checked = self.validate(action);
        match (action, checked) {
            // What is not configured here cannot run; but what the kernel has must go.
            ("stop", Err(failure)) => {
                let down = run_program("drbdsetup", &["down", self.resource], self.context);
                let gone = !self.module.exists() || down.is_ok_and(|said| said.code == 0);
                return if gone { Ok(Code::Ok) } else { Err(failure) };
            }
            ("monitor", Err(_)) if self.context.is_probe() => return Ok(Code::NotRunning),
            (_, checked) => checked?,
        }
        match action {
            "start" => self.start(),
            "stop" => self.stop(),
            "monitor" => self.monitor(),
            "promote" => self.promote(),
            "demote" => self.demote(),
            "notify" => self.notify(),
            "reload" => self.reload(),
            _ => Ok(Code::Ok),
        }
    }

    fn adm(&self, arguments: &[&str]) -> Result<Said, Failure> {
        let mut all = Vec::new();
        if let Some(file) = self.context.text("drbdconf").filter(|file| *file != "/etc/drbd.conf") {
            all.extend(["-c", file]);
        }
        all.extend(arguments);
        all.push(self.resource);
        run_program("drbdadm", &all, self.context)
    }

    /// The same where it has to work.
    fn must(&self, arguments: &[&str]) -> Result<(), Failure> {
        let said = self.adm(arguments)?;
        if said.code == 0 {
            return Ok(());
        }
        let why = if said.err.is_empty() { said.out } else { said.err };
        let words = arguments.join(" ");
        Err(Failure::new(Code::Error, format!("drbdadm {words} {}: {why}", self.resource)))
    }

    /// The version of the module, as its parts.
    fn version(&self) -> Option<[u32; 3]> {
        let text = std::fs::read_to_string(&self.module).ok()?;
        version(text.lines().next()?.strip_prefix("version:")?)
    }

    fn status(&self) -> Result<Status, Failure> {
        let Some(version) = self.version() else { return Ok(Status::default()) };
        if version[0] >= 9 {
            let said =
                run_program("drbdsetup", &["events2", "--now", self.resource], self.context)?;
            return Ok(Status::read_9(&said.out, self.resource));
        }
        let said = run_program("drbdsetup", &["sh-status", self.resource], self.context)?;
        Ok(Status::read_84(&said.out))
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
        if matches!(action, "start" | "reload" | "validate-all") && self.adm(&["sh-dev"])?.code != 0
        {
            let why = format!("{file} has no resource {}", self.resource);
            return Err(Failure::new(Code::NotInstalled, why));
        }
        self.validate_version()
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
        let Some(found) = self.version() else { return Ok(()) };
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

    fn scores(&self) -> [u32; 4] {
        let words = self.context.text("adjust_master_score").unwrap_or_default().split_whitespace();
        let numbers: Vec<u32> = words.filter_map(|word| word.parse().ok()).collect();
        let given = <[u32; 4]>::try_from(numbers).ok().filter(|numbers| numbers.is_sorted());
        given.unwrap_or(SCORES)
    }

    /// Says how much this node wants to be promoted.
    fn tell(&self, status: &Status) {
        let beside = match self.context.text("remove_master_score_if_peer_primary") {
            Some("unexpected") => self.context.meta("notify_master_uname").is_none(),
            Some(word) => matches!(word, "true" | "yes" | "1"),
            None => false,
        };
        if beside && !status.primary && status.has_healthy_primary_peer() {
            return attribute::promotion(self.context, None);
        }
        match status.score(self.scores()) {
            Score::Set(score) => attribute::promotion(self.context, Some(score)),
            Score::Remove => attribute::promotion(self.context, None),
            Score::Keep => {}
        }
    }

    /// Whether there is time for another try.
    fn may_go_on(&self) -> bool {
        self.started.elapsed() + 2 * LOOK < self.context.timeout().mul_f64(0.9)
    }

    fn start(&self) -> Outcome {
        if !self.module.exists() {
            let said = run_program("modprobe", &["drbd"], self.context)?;
            if !self.module.exists() {
                let why = format!("this kernel has no drbd: {}", said.err);
                return Err(Failure::new(Code::NotInstalled, why));
            }
        }
        if self.status()?.primary {
            self.must(&["secondary"])?;
        }
        let lonely = self.context.is_true("connect_only_after_promote");
        self.must(if lonely { &["adjust", "--skip-net"] } else { &["adjust"] })?;
        let wait = self.context.text("wfc_timeout").map_or(Some(5), |text| text.parse().ok());
        let wait = Duration::from_secs(if lonely { 0 } else { wait.unwrap_or(0) });
        loop {
            let status = self.status()?;
            let settled = |peer: &status::Peer| {
                !matches!(
                    &*peer.connection,
                    "WFConnection" | "Connecting" | "Unconnected" | "WFReportParams"
                )
            };
            let done = status.peers.iter().all(settled) || self.started.elapsed() >= wait;
            if status.configured && (done || !self.may_go_on()) {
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
        if !self.status()?.configured {
            return Ok(Code::NotRunning);
        }
        self.must(&["adjust"])?;
        self.tell(&self.status()?);
        Ok(Code::Ok)
    }

    fn monitor(&self) -> Outcome {
        let status = self.status()?;
        if !status.configured {
            if !self.context.is_probe() {
                attribute::promotion(self.context, None);
            }
            return Ok(Code::NotRunning);
        }
        self.tell(&status);
        let (well, ill) = match status.primary {
            true => (Code::RunningPromoted, Code::DegradedPromoted),
            false => (Code::Ok, Code::Degraded),
        };
        match status.trouble(self.resource) {
            Some(why) if !self.context.is_probe() => Err(Failure::new(ill, why)),
            _ => Ok(well),
        }
    }

    fn promote(&self) -> Outcome {
        let mut first = true;
        loop {
            let status = self.status()?;
            if !status.configured {
                return Err(Failure::new(
                    Code::NotRunning,
                    "it must be started before it is promoted",
                ));
            }
            if status.primary {
                if self.context.is_true("connect_only_after_promote") {
                    self.must(&["adjust"])?;
                }
                return Ok(Code::Ok);
            }
            let beside = !first && status.has_primary_peer();
            if beside && self.context.is_true("fail_promote_early_if_peer_primary") {
                attribute::promotion(self.context, None);
                return Err(Failure::new(Code::Error, "another node is promoted still"));
            }
            let said = self.adm(&["primary"])?;
            if said.code != 0 && (said.code == NO_GOOD_DATA || !self.may_go_on()) {
                let why = self.status()?.obstacle(self.resource);
                let why = why
                    .unwrap_or_else(|| format!("drbdadm primary {}: {}", self.resource, said.err));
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
            if !status.configured {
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
        loop {
            let status = self.status()?;
            if !status.configured {
                break;
            }
            let last = if status.primary { "secondary" } else { "down" };
            match self.must(&[last]) {
                Err(failure) if !self.may_go_on() => return Err(failure),
                Err(_) => sleep(LOOK),
                Ok(()) => {}
            }
        }
        if self.context.is_true("stop_outdates_secondary") && self.others_go_on() {
            self.must(&["outdate"])?;
        }
        attribute::promotion(self.context, None);
        Ok(Code::Ok)
    }

    /// Another node is promoted and not being stopped.
    fn others_go_on(&self) -> bool {
        let names = |what: &str| self.context.meta(what).unwrap_or_default().split_whitespace();
        let own = nix::unistd::gethostname().unwrap_or_default();
        let mut promoted = names("notify_master_uname").filter(|name| own != **name);
        promoted.any(|name| !names("notify_stop_uname").any(|stopped| stopped == name))
    }

    fn notify(&self) -> Outcome {
        let word = |name: &str| self.context.meta(name).unwrap_or_default();
        let lonely = self.context.is_true("connect_only_after_promote");
        let coming = word("notify_operation") == "start";
        let after = word("notify_type") == "post";
        if !coming && !after {
            return Ok(Code::Ok);
        }
        let mut status = self.status()?;
        let waits = |peer: &status::Peer| !matches!(&*peer.connection, "" | "StandAlone");
        if coming && !lonely && !(status.configured && status.peers.iter().any(waits)) {
            // A peer comes that had been given up.
            let _ = self.adm(&["adjust"])?;
            status = self.status()?;
        }
        if after {
            self.tell(&status);
            let good = status.primary
                && status.peers.iter().all(|peer| peer.disks.iter().all(|d| d == "UpToDate"));
            if good && self.context.is_true("unfence_if_all_uptodate") {
                let _ = self.adm(&["unfence-peer"])?;
            }
        }
        // The cluster does not wait for an answer that helps nobody.
        Ok(Code::Ok)
    }
}

/// A version like 8.4.11, with words behind it perhaps.
fn version(text: &str) -> Option<[u32; 3]> {
    let number = text.split_whitespace().next()?;
    let mut parts = number.split(['.', '-', '~']).map(|part| part.parse().ok());
    Some([parts.next()??, parts.next()??, parts.next()??])
}

#[cfg(test)]
#[path = "drbd_test.rs"]
mod tests;
