//! Limits on the size and depth of the CIB.
//!
//! The member that receives a request checks it before anything is sent, so members of different releases never
//! disagree on a change that was delivered. Measuring the CIB takes time in proportion to its size. It is therefore
//! repeated only after enough messages have been delivered, or before a request is refused.

use std::fmt::{self, Write as _};
use std::time::Duration;

use crm_core::cib::{Change, Element, ParseLimits, Patch, Version};
use prost::Message as _;

use super::{Controller, Request};

/// The largest CIB, status included.
const MAX_CIB: usize = 256 << 20;
/// The same while a member can receive the state only as a single message of the ring.
const MAX_CIB_MIXED: usize = 48 << 20;
/// The largest patch of a commit: with its other fields it must fit a message of the ring.
const MAX_PATCH: usize = 63 << 20;
/// Bytes that the transient attributes of all nodes may take in a `Hello`.
const MAX_HELLO_ATTRIBUTES: usize = 16 << 20;
/// Changes up to this size are accepted until the CIB is an eighth above its limit, so that agents can still set
/// promotion scores and a node can still be put in standby.
const SMALL_CHANGE: usize = 4 << 10;
/// The CIB is measured again after so many bytes of messages, or after an eighth of its size if that is more.
const REMEASURE: usize = 1 << 20;
/// How often a CIB that is being warned about is measured.
const WATCH: Duration = Duration::from_secs(30);
/// Levels of nesting that a patch adds around an element, and so the CIB must leave free.
const PATCH_LEVELS: usize = 2;

/// What is known about the size of the CIB.
#[derive(Debug, Default)]
pub(super) struct Size {
    /// Its bytes, and the version at which they were counted.
    measured: Option<(usize, Version)>,
    /// Bytes of messages that were delivered since.
    delivered: usize,
    /// Bytes of local requests that were accepted and may not have been delivered yet.
    in_flight: usize,
    /// When a CIB that is being warned about may be measured again.
    watch_at: Duration,
    /// A lower limit, for tests.
    pub(super) limit: Option<usize>,
}

impl Size {
    fn bytes(&self) -> usize {
        self.measured.map_or(0, |(bytes, _)| bytes)
    }
}

/// The length of an element as XML.
fn length(element: &Element) -> usize {
    struct Counter(usize);
    impl fmt::Write for Counter {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0 += text.len();
            Ok(())
        }
    }
    let mut counter = Counter(0);
    // Counting cannot fail.
    let _ = write!(counter, "{element}");
    counter.0
}

fn depth(element: &Element) -> usize {
    1 + element.children().map(depth).max().unwrap_or(0)
}

fn mebibytes(bytes: usize) -> usize {
    bytes.div_ceil(1 << 20)
}

impl Controller {
    fn size_limit(&self) -> usize {
        let limit = if self.transfer.needs_single_message() { MAX_CIB_MIXED } else { MAX_CIB };
        self.size.limit.unwrap_or(limit)
    }

    /// Counts the bytes of the CIB, unless that was done for this version.
    fn measure(&mut self) {
        let version = self.replica.version();
        if self.size.measured.is_none_or(|(_, at)| at != version) {
            self.size.measured = Some((length(self.replica.cib()), version));
        }
        self.size.delivered = 0;
    }

    /// Whether the transient attributes of a node may be part of a `Hello`, which is never sent in parts. Larger ones
    /// survive a restart only in the replicas of the other members.
    pub(super) fn fits_hello(&self, attributes: &Element) -> bool {
        length(attributes) <= MAX_HELLO_ATTRIBUTES / self.settings.nodes.len().max(1)
    }

    /// The replica was replaced by one of this size.
    pub(super) fn note_size(&mut self, bytes: usize) {
        self.size.measured = Some((bytes, self.replica.version()));
        self.size.delivered = 0;
    }

    /// A message of this length was delivered. `own`: this member sent it.
    pub(super) fn note_delivered(&mut self, bytes: usize, own: bool) {
        let size = &mut self.size;
        size.delivered += bytes;
        if own {
            size.in_flight = size.in_flight.saturating_sub(bytes);
        }
        if size.measured.is_none() || size.delivered > REMEASURE.max(size.bytes() / 8) {
            self.measure();
        }
    }

    /// Accepts a change that may add `bytes` to the CIB, or gives the reason for refusing it.
    fn admit(&mut self, bytes: usize) -> Result<(), String> {
        if self.waiting.is_empty() {
            self.size.in_flight = 0;
        }
        let limit = self.size_limit();
        let allowed = if bytes <= SMALL_CHANGE { limit + limit / 8 } else { limit };
        let expected = |size: &Size| size.bytes() + size.delivered + size.in_flight + bytes;
        if expected(&self.size) > allowed {
            self.measure();
        }
        if expected(&self.size) > allowed {
            return Err(format!(
                "this change would make the CIB about {} MiB large, {}",
                mebibytes(expected(&self.size)),
                self.limit_and_remedy()
            ));
        }
        self.size.in_flight += bytes;
        Ok(())
    }

    fn limit_and_remedy(&self) -> String {
        let condition = match self.transfer.needs_single_message() {
            true => " until all nodes are upgraded",
            false => "",
        };
        format!(
            "and the limit is {} MiB{condition}: delete large attributes or resources that are not needed",
            mebibytes(self.size_limit())
        )
    }

    /// Checks a request that adds to the status section. Deletions always pass.
    pub(super) fn admit_request(&mut self, request: &Request) -> Result<(), String> {
        match request {
            Request::UpdateAttribute(u)
                if u.transient && (u.value.is_some() || u.delta.is_some()) =>
            {
                self.admit(u.encoded_len())
            }
            Request::UpdateTicket(update) if !update.set.is_empty() => {
                self.admit(update.encoded_len())
            }
            _ => Ok(()),
        }
    }

    /// Checks a commit that leads to the document `new`, by a patch of `bytes` bytes. One that does not make the
    /// configuration larger passes whatever the size of the CIB.
    pub(super) fn admit_commit(
        &mut self,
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
        // A document that cannot be parsed could be neither transferred nor read back from disk.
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
        let configuration = |cib: &Element| cib.child("configuration").map_or(0, length);
        self.admit(bytes).or_else(|_| {
            match configuration(new).saturating_sub(configuration(self.replica.cib())) {
                0 => Ok(()),
                growth => self.admit(growth),
            }
        })
    }

    /// Measures a CIB that is being warned about, so that the warning ends when it has been made smaller.
    pub(super) fn watch_size(&mut self) {
        let is_large = self.size.bytes() > self.size_limit() / 4 * 3;
        if is_large && self.size.delivered > 0 && self.now.mono >= self.size.watch_at {
            self.size.watch_at = self.now.mono + WATCH;
            self.measure();
        }
    }

    /// The warning for a CIB above three quarters of its limit.
    pub(super) fn size_trouble(&self) -> Option<String> {
        (self.size.bytes() > self.size_limit() / 4 * 3).then(|| {
            format!(
                "the CIB is {} MiB large, {}",
                mebibytes(self.size.bytes()),
                self.limit_and_remedy()
            )
        })
    }
}
