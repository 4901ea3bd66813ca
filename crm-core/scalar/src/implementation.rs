//! Which program runs for an agent's name.

/// One of the two programs that can run for a name such as `ocf:heartbeat:mysql`. They keep different state, so one cannot
/// take over from the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Implementation {
    /// The agent in this executable, as a substitute.
    BuiltIn,
    /// The file that is installed on the node.
    Installed,
}

impl Implementation {
    /// The word in the status section.
    pub fn as_str(self) -> &'static str {
        match self {
            Implementation::BuiltIn => "built-in",
            Implementation::Installed => "installed",
        }
    }

    /// The reverse of [`Implementation::as_str`].
    pub fn parse(text: &str) -> Option<Implementation> {
        [Self::BuiltIn, Self::Installed].into_iter().find(|it| it.as_str() == text)
    }
}
