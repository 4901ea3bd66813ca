//! Facts that safety depends on and that no probe can rebuild, in the `facts` section of the status.
//!
//! ```xml
//! <facts>
//!   <migration resource="vm" source="1" target="2"/>
//!   <removed node="3" name="n3"/>
//!   <departed node="2"/>
//!   <watchdog node="remote1" timeout="10s"/>
//! </facts>
//! ```
//!
//! The section belongs to no node's state, so neither a new daemon nor a cleanup erases it. Like the holds, it is kept on
//! every member's disk. Clients do not see it. It is empty while a member runs release 0.2, which would not update it.

pub mod migrations;
pub mod nodes;

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Hello;

use super::cib::remote_state::Host;
use super::context::{Context, StatusWriter};
use super::membership::Capability;
use super::outbox::Outbox;

/// The name of the section.
pub(crate) const SECTION: &str = "facts";
const MIGRATION: &str = "migration";
const REMOVED: &str = "removed";

/// Something that the cluster must still know after any or all of its daemons have restarted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    Migration(Migration),
    /// A node was removed from the node list while it may run resources.
    Removed {
        node: NodeId,
        name: String,
    },
    /// A node has stopped cleanly, and has not been fenced or confirmed as off since.
    Departed {
        node: NodeId,
    },
    /// A remote node has accepted this value of `stonith-watchdog-timeout`.
    Watchdog {
        node: String,
        timeout: String,
    },
}

/// A live migration has begun, so the resource may run on the target, whatever the history of that node shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Migration {
    pub resource: String,
    pub source: Host,
    pub target: Host,
    /// The resource no longer runs on the source, and only a probe of the target is outstanding.
    pub has_left_source: bool,
}

impl Fact {
    /// None for a kind that only a later release knows.
    fn read(element: &Element) -> Option<Fact> {
        let text = |name| element.attr(name).map(str::to_string);
        let node = || element.attr("node")?.parse().ok().map(NodeId);
        let host = |name| {
            let id = text(name)?;
            Some(id.parse().map_or(Host::Remote(id), |id| Host::Member(NodeId(id))))
        };
        Some(match element.name() {
            MIGRATION => Fact::Migration(Migration {
                resource: text("resource")?,
                source: host("source")?,
                target: host("target")?,
                has_left_source: element.attr("left-source").is_some(),
            }),
            REMOVED => Fact::Removed { node: node()?, name: text("name")? },
            "departed" => Fact::Departed { node: node()? },
            "watchdog" => Fact::Watchdog { node: text("node")?, timeout: text("timeout")? },
            _ => return None,
        })
    }

    fn to_xml(&self) -> Element {
        match self {
            Fact::Migration(Migration { resource, source, target, has_left_source }) => {
                let element = Element::new(MIGRATION)
                    .with("resource", resource)
                    .with("source", source.to_string())
                    .with("target", target.to_string());
                if *has_left_source { element.with("left-source", "true") } else { element }
            }
            Fact::Removed { node, name } => {
                Element::new(REMOVED).with("node", node.to_string()).with("name", name)
            }
            Fact::Departed { node } => Element::new("departed").with("node", node.to_string()),
            Fact::Watchdog { node, timeout } => {
                Element::new("watchdog").with("node", node).with("timeout", timeout)
            }
        }
    }
}

/// The facts in a document.
pub fn all(cib: &Element) -> impl Iterator<Item = Fact> + '_ {
    cib.child("status").into_iter().flat_map(within)
}

/// The facts in a status section, or in the copy of its parts that a `Hello` carries.
fn within(status: &Element) -> impl Iterator<Item = Fact> + '_ {
    status.child(SECTION).into_iter().flat_map(Element::children).filter_map(Fact::read)
}

fn are_kept(cx: &Context) -> bool {
    cx.all_support(Capability::Release03)
}

/// Changes the facts, and writes them to disk if they differ afterwards.
fn edit(cx: &mut StatusWriter<'_>, out: &mut Outbox, change: impl FnOnce(&mut Vec<Fact>)) {
    if edit_in_memory(cx, change) {
        cx.persist(out);
    }
}

/// The same during a synchronization, when the mark of an adopted replica must not reach the disk ahead of that replica.
/// Returns whether the facts have changed.
fn edit_in_memory(cx: &mut StatusWriter<'_>, change: impl FnOnce(&mut Vec<Fact>)) -> bool {
    let before: Vec<Fact> = all(cx.document()).collect();
    let mut after = before.clone();
    match are_kept(cx) {
        true => change(&mut after),
        false => after.clear(),
    }
    if after == before {
        return false;
    }
    cx.change(|cib| {
        let status = cib.child_or_insert("status");
        status.retain(|child| child.name() != SECTION);
        after.iter().for_each(|fact| status.child_or_insert(SECTION).push(fact.to_xml()));
    });
    true
}

/// The members have announced their releases. An older one must not receive facts, which it would let go stale.
pub fn on_releases_known(cx: &mut StatusWriter<'_>) {
    edit_in_memory(cx, |_| {});
}

/// The members have exchanged their state.
pub fn on_exchange(cx: &mut StatusWriter<'_>, hellos: &BTreeMap<NodeId, Hello>) {
    nodes::recall_removed(cx, hellos);
    migrations::distrust_targets(cx);
}

/// Brings the facts up to date after an ordered message or a view, before any action can start.
pub fn follow(cx: &mut StatusWriter<'_>, out: &mut Outbox) {
    // This runs for every message, and these two kinds are short-lived.
    let is_open = |fact: &Element| matches!(fact.name(), MIGRATION | REMOVED);
    if cx.document().at(&["status", SECTION]).is_some_and(|all| all.children().any(is_open)) {
        migrations::follow(cx, out);
        nodes::forget_stopped(cx, out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facts_are_read_back_and_unknown_ones_are_skipped() {
        let migration = Migration {
            resource: "vm".into(),
            source: Host::Member(NodeId(1)),
            target: Host::Remote("r1".into()),
            has_left_source: true,
        };
        let facts = [
            Fact::Migration(migration),
            Fact::Removed { node: NodeId(3), name: "n3".into() },
            Fact::Departed { node: NodeId(2) },
            Fact::Watchdog { node: "r1".into(), timeout: "10s".into() },
        ];
        let stored: String = facts.iter().map(|fact| fact.to_xml().to_string()).collect();
        let text =
            format!("<cib><status><facts><later/>{stored}<departed/></facts></status></cib>");
        assert_eq!(Vec::from_iter(all(&crm_core::cib::parse(&text).unwrap())), facts);
    }
}
