//! The typed value of each property that the daemon or a client decides by. Where a value is unset or invalid, the
//! default in the table applies, unless the result is an `Option`.

use std::str::FromStr;
use std::time::Duration;

use super::{Properties, find, name};
use crate::scalar::milliseconds;
use crate::scheduler::model::QuorumPolicy;

/// The limits of concurrent actions that are configured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActionLimits {
    /// `batch-limit`.
    pub cluster: Option<usize>,
    /// `node-action-limit`.
    pub node: Option<usize>,
    /// `migration-limit`.
    pub migrations: Option<usize>,
}

/// How many scheduler inputs of each series are kept; `None` keeps all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InputLimits {
    /// `pe-input-series-max`.
    pub normal: Option<usize>,
    /// `pe-warn-series-max`.
    pub warnings: Option<usize>,
    /// `pe-error-series-max`.
    pub errors: Option<usize>,
}

fn time(text: &str) -> Option<Duration> {
    milliseconds(text).map(Duration::from_millis)
}

fn number<T: FromStr>(text: &str) -> Option<T> {
    text.trim().parse().ok()
}

impl<'a> Properties<'a> {
    fn value<T: Default>(&self, name: &str, parse: impl Fn(&str) -> Option<T>) -> T {
        let default = || parse(find(name)?.default);
        self.text(name).and_then(&parse).or_else(default).unwrap_or_default()
    }

    /// `fencing-enabled`.
    pub fn is_fencing_enabled(&self) -> bool {
        self.is_on(name::FENCING)
    }

    /// Whether a node of which nothing is known is fenced before anything starts (`startup-fencing`).
    pub fn fences_unknown_nodes(&self) -> bool {
        self.is_fencing_enabled() && self.is_on("startup-fencing")
    }

    /// `fencing-action`: `off`, also for `poweroff`, or else `reboot`.
    pub fn fencing_action(&self) -> &'static str {
        match self.text(name::FENCING_ACTION) {
            Some("off" | "poweroff") => "off",
            _ => "reboot",
        }
    }

    /// `fencing-timeout`.
    pub fn fencing_timeout(&self) -> Duration {
        self.value(name::FENCING_TIMEOUT, time)
    }

    /// `fencing-max-attempts`, which is at least 1.
    pub fn max_fencing_attempts(&self) -> u32 {
        self.value("fencing-max-attempts", |text| number(text).filter(|n| *n > 0))
    }

    /// `priority-fencing-delay`.
    pub fn priority_fencing_delay(&self) -> Duration {
        self.value("priority-fencing-delay", time)
    }

    /// Whether a node reboots when it is notified of its own fencing (`fencing-reaction`).
    pub fn panics_when_fenced(&self) -> bool {
        self.text("fencing-reaction") == Some("panic")
    }

    /// `have-watchdog`.
    pub fn has_watchdog(&self) -> bool {
        self.is_on(name::HAVE_WATCHDOG)
    }

    /// `fencing-watchdog-timeout`: zero if the cluster derives it, `None` if it or fencing is disabled.
    pub fn watchdog_timeout(&self) -> Option<Duration> {
        let text = self.text(name::WATCHDOG_TIMEOUT).filter(|_| self.is_fencing_enabled())?.trim();
        if text.starts_with('-') {
            return Some(Duration::ZERO);
        }
        time(text).filter(|time| !time.is_zero())
    }

    /// `no-quorum-policy` as it is configured. Without fencing, every policy but `Ignore` acts as `Stop`.
    pub fn quorum_policy(&self) -> QuorumPolicy {
        match self.get(name::QUORUM_POLICY) {
            Some("freeze") => QuorumPolicy::Freeze,
            Some("ignore") => QuorumPolicy::Ignore,
            Some("demote") => QuorumPolicy::Demote,
            Some("fence" | "suicide") => QuorumPolicy::Suicide,
            _ => QuorumPolicy::Stop,
        }
    }

    /// Whether both sides of a partition continue.
    pub fn ignores_quorum(&self) -> bool {
        self.quorum_policy() == QuorumPolicy::Ignore
    }

    /// Whether only time shows that a lost node has stopped its resources.
    pub fn relies_on_leases(&self) -> bool {
        !self.is_fencing_enabled() && !self.ignores_quorum()
    }

    /// `quorum-lease`, before [its bounds](crate::lease::duration) are applied.
    pub(crate) fn quorum_lease(&self) -> Duration {
        self.value("quorum-lease", time)
    }

    /// `maintenance-mode`.
    pub fn is_in_maintenance(&self) -> bool {
        self.is_on(name::MAINTENANCE)
    }

    /// Whether the cluster stops resources that have left the configuration.
    pub fn stops_removed_resources(&self) -> bool {
        self.is_on("stop-orphan-resources")
    }

    /// `enable-startup-probes`.
    pub fn probes_at_startup(&self) -> bool {
        self.is_on("enable-startup-probes")
    }

    /// `enable-acl`.
    pub fn enforces_acls(&self) -> bool {
        self.is_on("enable-acl")
    }

    /// `status-for-everyone`.
    pub fn is_status_public(&self) -> bool {
        self.is_on("status-for-everyone")
    }

    /// `cluster-delay`: how long after an action's timeout its result may still arrive.
    pub fn cluster_delay(&self) -> Duration {
        self.value("cluster-delay", time)
    }

    /// `transition-delay`.
    pub fn transition_delay(&self) -> Duration {
        self.value("transition-delay", time)
    }

    /// `cluster-recheck-interval`; `None` if it is disabled.
    pub fn recheck_interval(&self) -> Option<Duration> {
        Some(self.value("cluster-recheck-interval", time)).filter(|time| !time.is_zero())
    }

    /// `dc-deadtime`, if it is set.
    pub fn cold_start_wait(&self) -> Option<Duration> {
        self.text("dc-deadtime").and_then(time)
    }

    /// `join-integration-timeout`: how long a member may take to respond when nodes join.
    pub fn integration_timeout(&self) -> Duration {
        self.value("join-integration-timeout", time)
    }

    /// `join-finalization-timeout`: how long it may take to send its state.
    pub fn finalization_timeout(&self) -> Duration {
        self.value("join-finalization-timeout", time)
    }

    /// `node-pending-timeout`; `None` if it is disabled.
    pub fn node_pending_timeout(&self) -> Option<Duration> {
        self.text("node-pending-timeout").and_then(time).filter(|time| !time.is_zero())
    }

    /// `shutdown-escalation`.
    pub fn shutdown_timeout(&self) -> Duration {
        self.value("shutdown-escalation", time)
    }

    /// `load-threshold` in percent, if it is set.
    pub fn load_threshold(&self) -> Option<u32> {
        number(self.text("load-threshold")?.trim().trim_end_matches('%'))
    }

    /// The limits of concurrent actions.
    pub fn action_limits(&self) -> ActionLimits {
        let limit = |name| self.text(name).and_then(number::<usize>).filter(|n| *n > 0);
        ActionLimits {
            cluster: limit("batch-limit"),
            node: limit("node-action-limit"),
            migrations: limit("migration-limit"),
        }
    }

    /// The limits of stored scheduler inputs.
    pub fn input_limits(&self) -> InputLimits {
        let limit = |name| usize::try_from(self.value(name, number::<i64>)).ok();
        InputLimits {
            normal: limit("pe-input-series-max"),
            warnings: limit("pe-warn-series-max"),
            errors: limit("pe-error-series-max"),
        }
    }
}
