//! `/etc/crm/cluster.conf`: who is in the cluster, how they are reached, and how votes count.
//!
//! The syntax and the keys are those of corosync.conf(5), so that an existing file works. A setting
//! that has no effect here is named with its line and the reason, and so is a key that nobody knows;
//! neither keeps the cluster from starting. `keys` has the table of all keys.

mod authkey;
mod check;
mod device;
mod diagnostic;
mod edit;
mod editor;
mod entries;
mod keys;
pub mod list_record;
mod local;
mod model;
mod multicast;
mod quorum;
mod reader;
mod reference;
mod sections;
pub mod syntax;
mod votes;

pub use authkey::{AuthKey, AuthKeyError, Keyring};
pub use check::unknown_path;
pub use device::{
    DeviceAlgorithm, DeviceConf, DeviceModel, DeviceTieBreaker, DeviceTls, DiskDevice,
    HeuristicsConf, NetDevice, PingDevice, Target,
};
pub use diagnostic::{ConfigError, Diagnostic, Severity};
pub use edit::{with_name, with_nodes};
pub use editor::{Ambiguous, Editor, without};
pub use entries::{Entry, address_of, entries, keys, node_names};
pub use local::{LocalError, find_local, local_addresses, recall_local, remember_local};
pub use model::ClusterConf;
pub use reference::reference;
pub use sections::{
    EngineKind, IpVersion, LoggingConf, Multicast, NodeConf, Profile, SecurityConf, TotemConf,
};

/// The port of a ring where the file names none, as corosync's.
pub const DEFAULT_PORT: u16 = 5405;
/// As many links as corosync allows.
pub const MAX_LINKS: usize = 8;
