//! The OCF actions of the `drbd` agent. Each runs after the validation has passed.
//!
//! The actions read the kernel's [`Status`] and run `drbdadm` to change it. `self.drbdadm` leaves the exit status to
//! its caller, while `self.drbdadm_checked` fails unless it is 0. Retries end shortly before the operation's timeout.
//!
//! - A resource is *up* if the kernel has it, in either role.
//! - *Good* data is `UpToDate`, on this node or on a connected peer.
//! - A peer is *abandoned* if its connection is `StandAlone`: DRBD no longer tries to connect, as after a split brain.
//! - A *condition* is a warning for the administrator that does not fail the operation.

use std::thread::sleep;
use std::time::Duration;

use crm_drbd::{Connection, Disk, Peer, Status};

use super::{Device, RETRY_INTERVAL};
use crate::declare::{Code, Failure, Outcome};

/// The exit status of `drbdadm primary` when there is no up-to-date data.
const NO_GOOD_DATA: i32 = 17;
/// The minimum duration of a failed promotion, so that the cluster does not retry in a tight loop.
const FAILED_PROMOTION_DURATION: Duration = Duration::from_secs(15);
/// The largest share of the operation's timeout to which a failed promotion is prolonged.
const FAILED_PROMOTION_SHARE_OF_TIMEOUT: f64 = 0.8;
/// The default of `wfc_timeout`: how long a start waits for the peers to connect.
const DEFAULT_PEER_TIMEOUT: Duration = Duration::from_secs(5);

impl Device<'_> {
    /// Brings the resource up as a secondary.
    pub(super) fn start(&self) -> Outcome {
        if !self.is_module_loaded() {
            self.load_module()?;
        }

        let status = self.status()?;
        if status.primary {
            self.drbdadm_checked(&["secondary"])?;
        }
        if !status.is_up() {
            // Moves internal metadata if the backing device has grown. Its exit status is ignored, because it also
            // fails where there is nothing to check.
            self.drbdadm(&["check-resize"])?;
        }

        let brought_up = if self.connects_only_after_promote() {
            self.bring_up_unconnected(&status)
        } else {
            self.adjust(&[])
        };
        brought_up.map_err(|failure| self.explain_lost_disk(failure))?;

        let status = self.wait_until_up()?;
        self.update_score(&status);
        Ok(Code::Ok)
    }

    fn connects_only_after_promote(&self) -> bool {
        self.context.is_true("connect_only_after_promote")
    }

    fn load_module(&self) -> Result<(), Failure> {
        let options = self.run_program("drbdadm", &["-c", self.config_file(), "sh-mod-parms"])?;
        let mut arguments = vec!["drbd"];
        arguments.extend(options.stdout.split_whitespace());

        let output = self.run_program("modprobe", &arguments)?;
        if !self.is_module_loaded() {
            let reason = format!("the kernel module drbd cannot be loaded: {}", output.stderr);
            return Err(Failure::new(Code::NotInstalled, reason));
        }
        self.validate_version()
    }

    /// Brings the resource up without its connections.
    fn bring_up_unconnected(&self, status: &Status) -> Result<(), Failure> {
        if self.is_drbd_9() {
            return self.adjust(&["--skip-net"]);
        }

        // DRBD 8.4: run the steps that precede the connection one by one.
        if !status.is_up() {
            self.drbdadm_checked(&["new-resource"])?;
            self.drbdadm_checked(&["new-minor"])?;
        }
        if status.disks().all(|disk| disk == Disk::Diskless) {
            self.drbdadm_checked(&["attach"])?;
        }
        Ok(())
    }

    /// Adds advice to the failure of a start if a disk could not be attached.
    fn explain_lost_disk(&self, mut failure: Failure) -> Failure {
        if self.status().is_ok_and(|status| status.disks().any(Disk::is_lost)) {
            let advice = self.rebuild_advice();
            failure.reason = format!("the disk cannot be attached; {advice}. {}", failure.reason);
        }
        failure
    }

    /// How long a start waits for the peers, counted from the beginning of the call.
    fn peer_timeout(&self) -> Duration {
        if self.connects_only_after_promote() {
            return Duration::ZERO;
        }

        let Some(text) = self.context.text("wfc_timeout") else { return DEFAULT_PEER_TIMEOUT };
        // Any value other than a number disables the wait.
        text.parse().map_or(Duration::ZERO, Duration::from_secs)
    }

    /// Waits until the resource is up, and for a limited time also for its peers. Returns the state then.
    fn wait_until_up(&self) -> Result<Status, Failure> {
        let peer_timeout = self.peer_timeout();
        loop {
            let status = self.status()?;
            let is_done_with_peers =
                status.peers.iter().all(has_settled) || self.started.elapsed() >= peer_timeout;
            // Missing peers never fail the start: when the time runs out, a resource that is up is enough.
            if status.is_up() && (is_done_with_peers || !self.has_time_to_retry()) {
                return Ok(status);
            }

            if !self.has_time_to_retry() {
                let reason = format!("{} does not come up", self.resource);
                return Err(Failure::new(Code::Error, reason));
            }
            sleep(RETRY_INTERVAL);
        }
    }

    /// Applies DRBD's configuration to the running resource.
    pub(super) fn reload(&self) -> Outcome {
        if !self.status()?.is_up() {
            return Ok(Code::NotRunning);
        }

        self.adjust(&[])?;
        self.update_score(&self.status()?);
        Ok(Code::Ok)
    }

    pub(super) fn monitor(&self) -> Outcome {
        let is_probe = self.context.is_probe();
        let status = self.status()?;
        if !status.is_up() {
            if !is_probe {
                self.remove_score();
            }
            return Ok(Code::NotRunning);
        }

        if !is_probe {
            let condition = self.check_definition(&status)?;
            crate::condition::report(condition.as_slice());
        }
        self.update_score(&status);

        // On a cluster member, the daemon's executor reports an abandoned connection as a condition. Where conditions
        // are not supported, the monitor reports it with a degraded exit status.
        let executor_reports = self.context.variable(crm_scalar::condition::SUPPORTED).is_some();
        if status.abandoned_peer().is_some() && !executor_reports && !is_probe {
            let code = if status.primary { Code::DegradedPromoted } else { Code::Degraded };
            let reason = format!(
                "{} is no longer replicated: DRBD has given up a connection, as it does after a split brain; see 'dmesg'",
                self.resource
            );
            return Err(Failure::new(code, reason));
        }

        Ok(if status.primary { Code::RunningPromoted } else { Code::Ok })
    }

    /// Makes this node primary. A failure is delayed, so that the cluster does not retry in a tight loop.
    pub(super) fn promote(&self) -> Outcome {
        let outcome = self.become_primary();

        if outcome.is_err() {
            let longest = self.context.timeout().mul_f64(FAILED_PROMOTION_SHARE_OF_TIMEOUT);
            let duration = FAILED_PROMOTION_DURATION.min(longest);
            sleep(duration.saturating_sub(self.started.elapsed()));
        }
        outcome
    }

    /// Runs `drbdadm primary` until the kernel reports this node as primary, or until a retry is pointless.
    fn become_primary(&self) -> Outcome {
        let mut is_first_attempt = true;
        loop {
            let status = self.status()?;
            if !status.is_up() {
                let reason = "it must be started before it is promoted";
                return Err(Failure::new(Code::NotRunning, reason));
            }
            if status.primary {
                if self.connects_only_after_promote() {
                    self.adjust(&[])?;
                }
                return Ok(Code::Ok);
            }

            if is_first_attempt {
                self.drop_fenced_peers(&status);
            } else {
                self.check_before_promotion_retry(&status)?;
            }
            is_first_attempt = false;

            // After a success, the next round confirms the role with the kernel, and returns.
            let output = self.drbdadm(&["primary"])?;
            if !output.is_success() {
                // Missing data does not appear by retrying. Any other refusal may be temporary.
                if output.code == NO_GOOD_DATA || !self.has_time_to_retry() {
                    return Err(self.promotion_failure(&self.status()?, &output.stderr));
                }
                sleep(RETRY_INTERVAL);
            }
        }
    }

    /// Fails if the definition is missing, or if `fail_promote_early_if_peer_primary` applies.
    fn check_before_promotion_retry(&self, status: &Status) -> Result<(), Failure> {
        self.require_definition()?;

        if self.context.is_true("fail_promote_early_if_peer_primary")
            && self.has_unexpected_primary(status)
        {
            self.remove_score();
            let reason = "a peer is primary in DRBD, although the cluster has not promoted it";
            return Err(Failure::new(Code::Error, reason));
        }
        Ok(())
    }

    /// Explains why `drbdadm primary` has failed with the message `stderr`.
    fn promotion_failure(&self, status: &Status, stderr: &str) -> Failure {
        let resource = self.resource;
        if status.has_good_data() {
            return Failure::new(Code::Error, format!("drbdadm primary {resource}: {stderr}"));
        }

        let reason = format!(
            "the data of {resource} on this node is {}: bring the node with good data back. Only if that is lost \
             permanently, run 'crm repair accept {resource}'",
            status.disk()
        );
        Failure::new(Code::Error, reason)
    }

    /// Runs `drbdadm secondary` until the kernel reports this node as secondary.
    pub(super) fn demote(&self) -> Outcome {
        loop {
            let status = self.status()?;
            if !status.is_up() {
                return Ok(Code::NotRunning);
            }
            if !status.primary {
                return Ok(Code::Ok);
            }

            if let Err(failure) = self.drbdadm_checked(&["secondary"]) {
                if !self.has_time_to_retry() {
                    return Err(failure);
                }
                sleep(RETRY_INTERVAL);
            }
        }
    }

    pub(super) fn stop(&self) -> Outcome {
        let status = self.status()?;
        if status.is_up() {
            self.take_down(status)?;
        } else if self.is_module_loaded() {
            // A start that was killed may have left a resource without volumes.
            self.drbdadm(&["down"])?;
        }

        if self.should_outdate() {
            self.drbdadm_checked(&["outdate"])?;
        }
        self.remove_score();
        Ok(Code::Ok)
    }

    /// Takes a resource down that is up, after a demotion if it is primary. Retries until the timeout.
    fn take_down(&self, mut status: Status) -> Result<(), Failure> {
        loop {
            let was_primary = status.primary;
            let command = if was_primary { "secondary" } else { "down" };
            let command_result = self.drbdadm_checked(&[command]);

            status = self.status()?;
            if !status.is_up() {
                return Ok(());
            }
            if !self.has_time_to_retry() {
                // The error of the last command, if it has failed, is the more precise reason.
                command_result?;
                return Err(Failure::new(Code::Error, format!("{} is still up", self.resource)));
            }

            // After a change of role, the next command follows at once.
            if status.primary == was_primary {
                sleep(RETRY_INTERVAL);
            }
        }
    }

    /// Whether `stop_outdates_secondary` applies: another node is promoted and is not being stopped.
    fn should_outdate(&self) -> bool {
        self.context.is_true("stop_outdates_secondary")
            && self.context.other_nodes("master").any(|node| !self.is_being_stopped(node))
    }

    fn is_being_stopped(&self, node: &str) -> bool {
        self.context.nodes("stop").any(|stopping| stopping == node)
    }

    /// Handles the notification before a start, and the one after any operation.
    ///
    /// The exit status of `drbdadm` is ignored here: the cluster does not act on the result of a notification.
    pub(super) fn notify(&self) -> Outcome {
        let operation = self.context.meta("notify_operation");
        let is_post = self.context.meta("notify_type") == Some("post");

        if operation == Some("start") {
            let status = self.reconnect_for_starting_peer()?;
            if is_post {
                self.update_score(&status);
            }
        } else if is_post {
            let mut status = self.status()?;
            // The instance on a fenced node counts as stopped, so this notification also follows a fencing.
            if operation == Some("stop") && self.drop_fenced_peers(&status) {
                status = self.status()?;
            }
            self.outdate_or_update_score(&status)?;
        }
        Ok(Code::Ok)
    }

    /// Retries the connections that DRBD has given up, because the peer that is starting may be one of them. Returns
    /// the state after that.
    fn reconnect_for_starting_peer(&self) -> Result<Status, Failure> {
        let status = self.status()?;
        let lacks_peer = status.peers.is_empty() || status.abandoned_peer().is_some();
        if lacks_peer && !self.connects_only_after_promote() {
            self.drbdadm(&["adjust"])?;
            return self.status();
        }
        Ok(status)
    }

    /// Outdates a disconnected secondary if `stop_outdates_secondary` applies. Any other node updates its score.
    fn outdate_or_update_score(&self, status: &Status) -> Result<(), Failure> {
        let is_disconnected_secondary = !status.primary && status.has_unknown_peer();
        if is_disconnected_secondary && self.should_outdate() {
            self.drbdadm(&["outdate"])?;
            self.remove_score();
        } else {
            self.update_score(status);
        }
        Ok(())
    }
}

/// Whether a start need not wait for this peer: the state of its disk is known, or DRBD has given up the connection.
fn has_settled(peer: &Peer) -> bool {
    match peer.connection {
        Connection::Connected => peer.disk() != Disk::DUnknown,
        Connection::StandAlone => true,
        Connection::Pending(_) => false,
    }
}
