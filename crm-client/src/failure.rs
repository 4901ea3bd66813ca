//! How a command ends.

use crm_language::configuration::EditError;
use crm_language::draft::Rejected;
use crm_language::message::Message;
use crm_messaging::config::{ClusterConf, EngineKind};

use crate::access::AccessError;
use crate::error::Error;

/// Why a command failed.
#[derive(Debug)]
pub enum Failure {
    /// Everything has been said already.
    Said,
    /// This is yet to be said.
    Message(Box<Message>),
}

impl From<Message> for Failure {
    fn from(message: Message) -> Failure {
        Failure::Message(Box::new(message))
    }
}

impl From<String> for Failure {
    fn from(text: String) -> Failure {
        Message::error(text).into()
    }
}

impl From<&str> for Failure {
    fn from(text: &str) -> Failure {
        Message::error(text).into()
    }
}

impl From<AccessError> for Failure {
    fn from(error: AccessError) -> Failure {
        if matches!(error, AccessError::NoDaemon { .. }) && lacks_corosync() {
            return Message::error(
                "the cluster is not running on this node, and neither is Corosync, its engine",
            )
            .help("run 'systemctl start corosync', then 'crm cluster start'")
            .into();
        }
        Message::error(error.to_string()).into()
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Unreadable(error) | Error::Commit(error) | Error::Access(error) => error.into(),
            Error::Rejected(..) => Failure::Said,
            other => other.to_message().into(),
        }
    }
}

impl From<Rejected> for Failure {
    fn from(rejected: Rejected) -> Failure {
        match rejected {
            Rejected::Reported => Failure::Said,
            Rejected::Because(_, message) => Failure::Message(message),
        }
    }
}

/// Whether cluster.conf selects Corosync, and that does not run.
fn lacks_corosync() -> bool {
    let conf = ClusterConf::load(&crate::paths::cluster_conf());
    conf.is_ok_and(|conf| conf.engine == EngineKind::Corosync)
        && crm_lrm::neighbors::find("corosync").is_none()
}

impl From<crate::predict::Error> for Failure {
    fn from(error: crate::predict::Error) -> Failure {
        Message::error(error.to_string()).into()
    }
}

impl From<crm_assess::Error> for Failure {
    fn from(error: crm_assess::Error) -> Failure {
        format!("assess: {error}").into()
    }
}

impl From<EditError> for Failure {
    fn from(error: EditError) -> Failure {
        Message::error(error.to_string()).into()
    }
}

/// The result of a command.
pub type Outcome = Result<(), Failure>;

/// Adds advice to a failure that has none.
pub fn advise(failure: Failure, help: impl Into<String>) -> Failure {
    match failure {
        Failure::Message(message) if message.help.is_none() => message.help(help).into(),
        other => other,
    }
}
