//! Limits on the size and depth of the CIB.
//!
//! The member that receives a request checks it before anything is sent, so members of different releases never
//! disagree on a change that was delivered. Measuring the CIB takes time in proportion to its size. It is therefore
//! repeated only after enough messages have been delivered, or before a request is refused.
//!
//! Between measurements, the size is estimated as the sum of the last measurement, the messages delivered since, and
//! the local requests in flight. A request is *admitted* if the estimate stays within the limit with it. `is_quiet`
//! means that no other local request is in flight.

use std::time::Duration;

use crm_core::cib::{Change, Element, ParseLimits, Patch, Version};
use prost::Message as _;

use crate::controller::Request;
use crate::controller::cib::xml_length;
use crate::controller::context::Context;

/// The largest CIB, status included.
const MAX_CIB: usize = 256 << 20;
/// The largest patch of a commit: with its other fields it must fit a message of the ring.
const MAX_PATCH: usize = 63 << 20;
/// Changes up to this size are accepted until the CIB is an eighth above its limit, so that agents can still set
/// promotion scores and a node can still be put in standby.
const SMALL_CHANGE: usize = 4 << 10;
/// The CIB is measured again after so many bytes of messages, or after an eighth of its size if that is more.
const REMEASURE_BYTES: usize = 1 << 20;
/// How often a CIB that is being warned about is measured.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);
/// The levels of nesting that a patch adds around an element. The CIB must stay that far below the parser's limit.
const PATCH_LEVELS: usize = 2;

/// What is known about the size of the CIB.
#[derive(Clone, Debug, Default)]
pub(super) struct SizeLimit {
    measured: Option<Measurement>,
    /// Bytes of messages that were delivered since that measurement.
    delivered: usize,
    /// Bytes of local requests that were accepted and may not have been delivered yet.
    in_flight: usize,
    /// When a CIB that is being warned about may be measured again.
    recheck_at: Duration,
    /// A lower limit, for tests.
    test_limit: Option<usize>,
}

/// The length of the CIB as XML, at one version.
#[derive(Clone, Copy, Debug)]
struct Measurement {
    bytes: usize,
    version: Version,
}

/// The levels of nesting in an element, including its own.
fn depth(element: &Element) -> usize {
    1 + element.children().map(depth).max().unwrap_or(0)
}

/// Refuses a patch that nests elements too deeply. A document that cannot be parsed could be neither transferred nor
/// read back from disk.
fn check_depth(patch: &Patch) -> Result<(), String> {
    let deepest = ParseLimits::default().depth - PATCH_LEVELS;

    for change in patch.changes() {
        if let Change::Create { path, element, .. } = change
            && path.depth() + depth(element) > deepest
        {
            return Err(format!(
                "this change would nest elements more than {deepest} deep: use fewer levels of rules"
            ));
        }
    }
    Ok(())
}

fn configuration_length(cib: &Element) -> usize {
    cib.child("configuration").map_or(0, xml_length)
}

fn mebibytes(bytes: usize) -> usize {
    bytes.div_ceil(1 << 20)
}

impl SizeLimit {
    #[cfg(test)]
    pub(super) fn of(bytes: usize) -> SizeLimit {
        SizeLimit { test_limit: Some(bytes), ..SizeLimit::default() }
    }

    /// The size at the last measurement, or 0 before the first one.
    fn measured_bytes(&self) -> usize {
        self.measured.map_or(0, |measured| measured.bytes)
    }

    /// The estimated size after a change of `added` bytes, if every message since the measurement adds its whole
    /// length.
    fn estimate_with(&self, added: usize) -> usize {
        self.measured_bytes() + self.delivered + self.in_flight + added
    }

    fn limit(&self) -> usize {
        self.test_limit.unwrap_or(MAX_CIB)
    }

    /// Counts the bytes of the CIB, unless that was done for this version.
    fn measure(&mut self, cx: &Context) {
        let version = cx.replica().version();
        if self.measured.is_none_or(|measured| measured.version != version) {
            self.measured = Some(Measurement { bytes: xml_length(cx.document()), version });
        }
        self.delivered = 0;
    }

    /// Takes `bytes` as a new measurement, after the replica has been replaced by one of that length.
    pub(super) fn note_replaced(&mut self, cx: &Context, bytes: usize) {
        self.measured = Some(Measurement { bytes, version: cx.replica().version() });
        self.delivered = 0;
    }

    /// Adds an applied message to the estimate, and measures the CIB if that is due. `is_own`: this node sent the
    /// message, so its bytes are no longer in flight.
    pub(super) fn count_message(&mut self, cx: &Context, bytes: usize, is_own: bool) {
        self.delivered += bytes;
        if is_own {
            self.in_flight = self.in_flight.saturating_sub(bytes);
        }

        let threshold = REMEASURE_BYTES.max(self.measured_bytes() / 8);
        if self.measured.is_none() || self.delivered > threshold {
            self.measure(cx);
        }
    }

    /// Accepts a change that may add `bytes` to the CIB and counts them as in flight, or gives the reason for refusing
    /// it.
    fn admit(&mut self, cx: &Context, is_quiet: bool, bytes: usize) -> Result<(), String> {
        // `in_flight` drifts, because an admitted request is not always delivered, or not with the length that was
        // counted. With no other request in flight, its true value is 0.
        if is_quiet {
            self.in_flight = 0;
        }

        let limit = self.limit();
        let allowed = if bytes <= SMALL_CHANGE { limit + limit / 8 } else { limit };
        if self.estimate_with(bytes) > allowed {
            // Many messages replace or delete something, so the estimate may be too high.
            self.measure(cx);
        }

        let expected = self.estimate_with(bytes);
        if expected > allowed {
            return Err(format!(
                "this change would make the CIB about {} MiB large, {}",
                mebibytes(expected),
                self.limit_and_remedy()
            ));
        }

        self.in_flight += bytes;
        Ok(())
    }

    /// The common end of the refusal and the warning.
    fn limit_and_remedy(&self) -> String {
        format!(
            "and the limit is {} MiB: delete large attributes or resources that are not needed",
            mebibytes(self.limit())
        )
    }

    /// Checks a request that adds to the status section. Deletions always pass.
    pub(super) fn admit_request(
        &mut self,
        cx: &Context,
        is_quiet: bool,
        request: &Request,
    ) -> Result<(), String> {
        let bytes = match request {
            Request::UpdateAttribute(update)
                if update.transient && (update.value.is_some() || update.delta.is_some()) =>
            {
                update.encoded_len()
            }
            Request::UpdateTicket(update) if !update.set.is_empty() => update.encoded_len(),
            _ => return Ok(()),
        };
        self.admit(cx, is_quiet, bytes)
    }

    /// Checks a commit that leads to the document `new`, by a patch of `bytes` bytes. One that does not make the
    /// configuration larger passes whatever the size of the CIB.
    pub(super) fn admit_commit(
        &mut self,
        cx: &Context,
        is_quiet: bool,
        new: &Element,
        patch: &Patch,
        bytes: usize,
    ) -> Result<(), String> {
        if bytes > MAX_PATCH {
            return Err(format!(
                "this change is {} MiB large, and the limit is {} MiB: split it into several commits",
                mebibytes(bytes),
                mebibytes(MAX_PATCH)
            ));
        }
        check_depth(patch)?;

        if self.admit(cx, is_quiet, bytes).is_ok() {
            return Ok(());
        }

        // The length of the patch overstates the growth. The real growth is costlier to compute, and so is tried only
        // after a refusal.
        let growth = configuration_length(new).saturating_sub(configuration_length(cx.document()));
        if growth == 0 {
            return Ok(());
        }
        self.admit(cx, is_quiet, growth)
    }

    /// Whether the CIB exceeds three quarters of its limit, which causes a warning.
    fn is_near_limit(&self) -> bool {
        self.measured_bytes() > self.limit() / 4 * 3
    }

    /// Measures a CIB that is being warned about, so that the warning ends when it has been made smaller.
    pub(super) fn recheck(&mut self, cx: &Context) {
        let may_have_changed = self.delivered > 0;
        if may_have_changed && cx.now.mono >= self.recheck_at && self.is_near_limit() {
            self.recheck_at = cx.now.mono + RECHECK_INTERVAL;
            self.measure(cx);
        }
    }

    pub(super) fn warning(&self) -> Option<String> {
        if !self.is_near_limit() {
            return None;
        }

        let size = mebibytes(self.measured_bytes());
        Some(format!("the CIB is {size} MiB large, {}", self.limit_and_remedy()))
    }
}
