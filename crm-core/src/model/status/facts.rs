//! Facts that safety depends on and that no probe can rebuild. Clients do not see this section.
//!
//! ```xml
//! <facts>
//!   <migration resource="vm" source="1" target="2"/>
//!   <removed node="3" name="n3"/>
//!   <departed node="2"/>
//!   <unfenced node="4"/>
//!   <promoted resource="db" node="1"/>
//!   <watchdog node="remote1" timeout="10s"/>
//! </facts>
//! ```
//!
//! `N` is the caller's type for node numbers.

use std::fmt::Display;

use super::nodes::Host;
use super::{StatusMut, entries};
use crate::cib::Element;

pub(super) const SECTION: &str = "facts";
const MIGRATION: &str = "migration";
const REMOVED: &str = "removed";

/// Something that the cluster must still know after any or all of its daemons have restarted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact<N> {
    /// A live migration is in progress.
    Migration(Migration<N>),
    /// A node was removed from the node list while it may run resources.
    Removed {
        /// Its number.
        node: N,
        /// Its name.
        name: String,
    },
    /// A node has stopped cleanly, and has not been fenced or confirmed as off since.
    Departed {
        /// Its number.
        node: N,
    },
    /// A node was lost, and has neither returned nor been fenced. An edit of cluster.conf must not make it harmless.
    Unfenced {
        /// Its number.
        node: N,
    },
    /// An instance has been promoted while some node was absent, so it may have taken writes that this node has not seen.
    Promoted {
        /// The primitive.
        resource: String,
        /// The node of the instance.
        node: N,
    },
    /// A remote node has accepted a value of `stonith-watchdog-timeout`.
    Watchdog {
        /// Its name.
        node: String,
        /// The value.
        timeout: String,
    },
}

/// A live migration has begun, so the resource may run on the target, whatever the history of that node shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Migration<N> {
    /// The name under which the resource is recorded.
    pub resource: String,
    /// The node that it leaves.
    pub source: Host<N>,
    /// The node that it moves to.
    pub target: Host<N>,
    /// The resource no longer runs on the source, and only a probe of the target is outstanding.
    pub has_left_source: bool,
}

impl<N: From<u32> + Display> Fact<N> {
    /// None for a kind that only a later release knows.
    pub(super) fn read(element: &Element) -> Option<Fact<N>> {
        let text = |name| element.attr(name).map(str::to_string);
        let node = || element.attr("node")?.parse::<u32>().ok().map(N::from);
        let host = |name| {
            let id = text(name)?;
            Some(id.parse::<u32>().map_or(Host::Remote(id), |id| Host::Member(id.into())))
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
            "unfenced" => Fact::Unfenced { node: node()? },
            "promoted" => Fact::Promoted { resource: text("resource")?, node: node()? },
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
            Fact::Unfenced { node } => Element::new("unfenced").with("node", node.to_string()),
            Fact::Promoted { resource, node } => {
                Element::new("promoted").with("resource", resource).with("node", node.to_string())
            }
            Fact::Watchdog { node, timeout } => {
                Element::new("watchdog").with("node", node).with("timeout", timeout)
            }
        }
    }
}

/// The facts in a document.
pub fn all<N: From<u32> + Display>(cib: &Element) -> impl Iterator<Item = Fact<N>> {
    entries(cib, SECTION).filter_map(Fact::read)
}

/// Whether a migration or a removal is recorded. This is cheap enough to ask after every message.
pub fn has_short_lived(cib: &Element) -> bool {
    entries(cib, SECTION).any(|fact| matches!(fact.name(), MIGRATION | REMOVED))
}

/// Whether a node has stopped cleanly, and may be up without its daemon.
pub fn has_departed(cib: &Element, node: u32) -> bool {
    all(cib).any(|fact| fact == Fact::Departed { node })
}

/// Whether a node was lost, and may still run resources.
pub fn is_unfenced(cib: &Element, node: u32) -> bool {
    all(cib).any(|fact| fact == Fact::Unfenced { node })
}

impl StatusMut<'_> {
    /// Replaces all facts.
    pub fn set_facts<N: From<u32> + Display>(&mut self, facts: &[Fact<N>]) {
        let status = self.section();
        status.retain(|part| part.name() != SECTION);
        facts.iter().for_each(|fact| status.child_or_insert(SECTION).push(fact.to_xml()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facts_are_read_back_and_unknown_ones_are_skipped() {
        let migration = Migration {
            resource: "vm".into(),
            source: Host::Member(1u32),
            target: Host::Remote("r1".into()),
            has_left_source: true,
        };
        let facts = [
            Fact::Migration(migration),
            Fact::Removed { node: 3u32, name: "n3".into() },
            Fact::Departed { node: 2u32 },
            Fact::Unfenced { node: 4u32 },
            Fact::Watchdog { node: "r1".into(), timeout: "10s".into() },
        ];
        let stored: String = facts.iter().map(|fact| fact.to_xml().to_string()).collect();
        let text =
            format!("<cib><status><facts><later/>{stored}<departed/></facts></status></cib>");
        assert_eq!(Vec::from_iter(all::<u32>(&crate::cib::parse(&text).unwrap())), facts);
    }
}
