//! What the configuration's author should know.

use super::{NodeIx, RscIx, Task};

/// How bad it is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Severity {
    /// A part of the configuration was ignored or replaced by a default.
    ConfigError,
    /// Legal, but probably not what was meant.
    ConfigWarning,
    /// Trouble in the cluster, not in the configuration. `crm_verify` complains about it all the
    /// same, as Pacemaker's does.
    Error,
    /// What nodes or resources have to suffer; held against the configuration as well.
    Warning,
    /// Worth knowing, and nobody's fault.
    Notice,
}

/// What a simulation tells about parameters that seem to have changed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Note {
    /// Only private parameters of a recorded operation are different, so it is taken as unchanged.
    PrivateOperation {
        /// What was recorded, as it is compared.
        task: Task,
        /// Its interval, ms.
        interval: u32,
        /// The resource.
        rsc: RscIx,
        /// Where it was recorded.
        node: NodeIx,
        /// The result and the key of the record.
        magic: String,
    },
    /// Only private parameters of a fence device are different from when the node was unfenced.
    PrivateDevice {
        /// The device.
        device: RscIx,
        /// The node.
        node: NodeIx,
    },
    /// A fence device is different from when the node was unfenced.
    Device {
        /// The device.
        device: RscIx,
        /// The node.
        node: NodeIx,
        /// Its digest without private parameters, if that may explain it.
        secure: Option<String>,
    },
}

/// What a [`Message`] is about.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Subject {
    /// The document, the cluster's properties, or nothing that has a name.
    Cluster,
    /// Fencing is enabled, and no resource is a fencing device.
    NoFenceDevice,
    /// A resource, a constraint or a node.
    Object {
        /// Its id in the configuration; of a node, its name.
        id: String,
        /// The value in it that is wrong, if it is a single one.
        word: Option<String>,
    },
}

impl Subject {
    /// An object as a whole.
    pub fn object(id: &str) -> Subject {
        Subject::Object { id: id.into(), word: None }
    }

    /// A value in an object.
    pub fn word(id: &str, word: &str) -> Subject {
        Subject::Object { id: id.into(), word: Some(word.into()) }
    }
}

/// One remark made while reading or deciding, in order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Message {
    /// How bad.
    pub severity: Severity,
    /// What it is about.
    pub subject: Subject,
    /// The sentence, without level or time.
    pub text: String,
}
