//! `drbd`: a replicated block device, as a promotable clone.
//!
//! DRBD itself refuses operations that would lose data, and this agent never forces them. The agent reports to the
//! cluster, through promotion scores, which node has up-to-date data, and to the administrator why no node has.
//!
//! This file has the declaration and dispatches the actions. The child modules add the methods of [`Device`].
//!
//! - `validate` runs before every action, and `actions` has the actions themselves.
//! - `score` sets the promotion score.
//! - `definition` checks that DRBD's configuration still defines the running resource.
//! - `fenced` drops the connections to fenced nodes.
//! - `programs` runs `drbdadm` and `drbdsetup`, whose output the crate `crm-drbd` interprets.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};

mod actions;
mod definition;
mod fenced;
mod programs;
mod score;
mod validate;

/// The pause between two attempts, or two queries of the state.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The share of the operation's timeout that attempts may use. The rest is left for reporting the failure.
const RETRY_SHARE_OF_TIMEOUT: f64 = 0.9;

/// Declares an optional text parameter.
const fn text(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { name, short, long, ..Parameter::OPTIONAL }
}

/// Declares a boolean parameter that is false by default.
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

/// What the backing device of a resource is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stacking {
    /// An ordinary block device.
    Unstacked,
    /// Another DRBD resource, so that `drbdadm` needs `--stacked`.
    Stacked,
}

/// The DRBD resource on which one call of the agent works.
struct Device<'a> {
    context: &'a Context,
    /// The name of the resource in DRBD's configuration.
    resource: &'a str,
    /// The file that exists while the kernel module is loaded, and that holds its version.
    module: PathBuf,
    /// When this call began.
    started: Instant,
    /// `None` until `drbdadm` has been asked and has found the resource.
    stacking: Cell<Option<Stacking>>,
}

impl<'a> Device<'a> {
    fn new(context: &'a Context, module: impl AsRef<Path>) -> Self {
        Self {
            context,
            // The parameter is required, so it is never absent.
            resource: context.text("drbd_resource").unwrap_or_default(),
            module: module.as_ref().to_owned(),
            started: Instant::now(),
            stacking: Cell::new(None),
        }
    }

    fn run(&self, action: &str) -> Outcome {
        if let Err(failure) = self.validate(action) {
            return self.run_misconfigured(action, failure);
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

    /// Handles an action whose validation has ended with `failure`. A stop and a probe can still succeed, because the
    /// kernel reports whether the resource is up even without a usable configuration.
    fn run_misconfigured(&self, action: &str, failure: Failure) -> Outcome {
        if action == "stop" {
            if self.is_module_loaded() {
                self.run_program("drbdsetup", &["down", self.resource])?;
            }
            return if self.status()?.is_up() { Err(failure) } else { Ok(Code::Ok) };
        }

        let is_probe = action == "monitor" && self.context.is_probe();
        if !is_probe {
            return Err(failure);
        }

        // The resource also counts as stopped if the query fails, as on a node without DRBD's programs.
        let is_known_to_be_up = self.status().is_ok_and(|status| status.is_up());
        if is_known_to_be_up { Err(failure) } else { Ok(Code::NotRunning) }
    }

    fn is_module_loaded(&self) -> bool {
        self.module.exists()
    }

    /// The main configuration file of DRBD.
    fn config_file(&self) -> &'a str {
        // The parameter has a default, so it is never absent.
        self.context.text("drbdconf").unwrap_or_default()
    }

    /// Whether the operation's timeout leaves time for a pause and another attempt of the same length.
    fn has_time_to_retry(&self) -> bool {
        let limit = self.context.timeout().mul_f64(RETRY_SHARE_OF_TIMEOUT);
        self.started.elapsed() + 2 * RETRY_INTERVAL < limit
    }

    /// Names the repair for a node that lacks the resource's definition or metadata.
    fn rebuild_advice(&self) -> String {
        format!(
            "if the disk or the node is new, run 'crm repair rebuild {} {}'. A disk that only has another name needs that name in DRBD's file, and a cleanup",
            self.resource,
            self.context.node()
        )
    }
}

#[cfg(test)]
#[path = "drbd_test.rs"]
mod tests;
