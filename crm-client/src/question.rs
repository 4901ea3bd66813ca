//! Decisions that a front end can leave to its user.

use std::fmt;

/// A yes-or-no question that comes up during a request. Its text has no question mark.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// Whether to fence this node.
    Fence(String),
    /// Whether this node is really powered off.
    IsPoweredOff(String),
    /// Whether to grant this ticket, which another site may hold.
    GrantTicket(String),
    /// Whether to revoke this ticket, which is granted.
    RevokeTicket(String),
    /// Whether to delete a meta attribute from members, so that they inherit the new value of their container. After
    /// a no, the request continues and the members keep their values.
    Inherit {
        /// The members that have a value of their own.
        members: Vec<String>,
        /// The resources on which the attribute is set.
        containers: Vec<String>,
        /// The name of the attribute.
        name: String,
        /// Its new value.
        value: String,
    },
    /// Whether to commit on top of changes that others have made to other objects.
    Rebase,
    /// Whether to commit a resource that manages the ring address of a node. A warning has named both.
    ManageNodeAddress,
    /// Whether to continue with work that may leave a service down. A warning has named the service and the reason.
    AcceptOutage,
}

impl fmt::Display for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Question::Fence(node) => {
                write!(f, "Fence {node}, without a clean stop of what runs there")
            }
            Question::IsPoweredOff(node) => write!(
                f,
                "Are you sure that {node} is powered off? Its resources may be started elsewhere"
            ),
            Question::GrantTicket(name) => {
                write!(f, "{name} may be granted elsewhere. Grant it to this site")
            }
            Question::RevokeTicket(name) => {
                write!(f, "Resources that need {name} follow its loss-policy. Revoke it")
            }
            Question::Inherit { members, containers, name, value } => {
                let (members, containers) = (members.join(", "), containers.join(", "));
                write!(f, "{members} has a {name} of its own. Let it follow {containers} ({value})")
            }
            Question::Rebase => f.write_str("Put your changes on top of that"),
            Question::ManageNodeAddress => f.write_str("Commit it anyway"),
            Question::AcceptOutage => f.write_str("Continue anyway"),
        }
    }
}
