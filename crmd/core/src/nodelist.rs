//! How cluster.conf follows the node list of the running cluster.

use crm_messaging::config::{ClusterConf, with_name, with_nodes};
use crm_messaging::group::ListId;

use crate::controller::Listing;

/// A cluster.conf with another node list. The quorum settings follow: `two_node` applies to two nodes only.
///
/// # Errors
/// Why the list does not fit the file.
pub fn with_listing(conf: &ClusterConf, list: &Listing) -> Result<ClusterConf, String> {
    let mut text = with_nodes(conf.text(), &list.nodes, list.id)?;
    // Members of a release without cluster names send none.
    if !list.name.is_empty() {
        text = with_name(&text, &list.name, &list.founded_as)?;
    }
    ClusterConf::parse("cluster.conf", &text).map_err(|error| error.to_string())
}

/// What a starting daemon does with a node list that its predecessor had prepared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// It counts: it replaces the list in cluster.conf.
    Finish,
    /// This node has agreed to it, and it does not count yet: the change continues.
    Continue,
    /// It was never agreed on, or cluster.conf is newer.
    Discard,
}

/// Decides that from the list in cluster.conf, the prepared one, and what the ring has stored: the list that `counts`,
/// and whether it has `agreed` to the prepared one.
pub fn recovery(present: ListId, prepared: ListId, counts: ListId, agreed: bool) -> Recovery {
    if prepared <= present {
        Recovery::Discard
    } else if prepared <= counts {
        Recovery::Finish
    } else if agreed {
        Recovery::Continue
    } else {
        Recovery::Discard
    }
}
