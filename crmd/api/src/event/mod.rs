//! What an event reports, apart from its text.

mod code;
mod stored;

use std::fmt::{self, Write as _};

use crate::proto::Event;
pub use code::{Code, PreviousEnd};

/// The ID of the event that `identity` names. Nodes of different releases must compute the same (FNV-1a, folded to 48
/// bits so that JSON readers keep it exact).
pub fn id(identity: fmt::Arguments<'_>) -> u64 {
    struct Hash(u64);
    impl fmt::Write for Hash {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0 = text
                .bytes()
                .fold(self.0, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3));
            Ok(())
        }
    }
    let mut hash = Hash(0xcbf2_9ce4_8422_2325);
    // Hashing cannot fail.
    let _ = hash.write_fmt(identity);
    // The multiplication spreads the last bytes over the leading digits, by which users abbreviate an ID.
    ((hash.0 ^ hash.0 >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16).max(1)
}

pub(crate) fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// The transient attributes that administrators set, unlike those with which agents report a state.
pub const COMMAND_ATTRIBUTES: [&str; 4] = ["standby", "maintenance", "terminate", "shutdown"];

impl Event {
    /// Whether it is a new value of an agent's attribute, of which there can be one for every monitor.
    pub fn is_routine(&self) -> bool {
        self.kind == "attribute" && !COMMAND_ATTRIBUTES.contains(&self.action.as_str())
    }

    /// An event about a node, with the kind of its code, and without an ID or a time.
    pub fn new(code: Code, node: &str, text: String) -> Event {
        Event {
            kind: code.kind().into(),
            code: code.name().into(),
            node: node.into(),
            text,
            failed: code.is_failure(),
            ..Event::default()
        }
    }

    /// What has happened. None for a minor event, and for one that an older or newer release has recorded in another way.
    pub fn code(&self) -> Option<Code> {
        Code::named(&self.code)
    }

    /// The action of a membership event for a node that has joined the ring, or a remote node that is connected.
    pub const JOINED: &str = "joined";
    /// The action of a membership event for a node that was removed from the node list.
    pub const REMOVED: &str = "removed";

    /// The action of a term whose members have quorum.
    pub const QUORATE: &str = "quorate";

    /// The action of a commit that a resource agent has made, and no administrator.
    pub const RECORDED: &str = "recorded";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_depends_only_on_the_text_of_its_identity() {
        let number = 12;
        assert_eq!(id(format_args!("transition {number}")), id(format_args!("transition 12")));
        let (first, second) = (id(format_args!("transition 1")), id(format_args!("transition 2")));
        assert!(first >> 32 != second >> 32 && first.max(second) < 1 << 48);
    }
}
