//! The format of the `facts` section of the status. `controller::facts` maintains it.

use crm_core::cib::Element;
use crm_messaging::group::NodeId;

use super::remote_state::Host;

/// The name of the section.
pub(crate) const SECTION: &str = "facts";
pub const MIGRATION: &str = "migration";
pub const REMOVED: &str = "removed";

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

    pub fn to_xml(&self) -> Element {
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
pub fn within(status: &Element) -> impl Iterator<Item = Fact> + '_ {
    status.child(SECTION).into_iter().flat_map(Element::children).filter_map(Fact::read)
}

/// Whether a node has stopped cleanly, and may be up without its daemon.
pub fn has_departed(cib: &Element, node: NodeId) -> bool {
    all(cib).any(|fact| fact == Fact::Departed { node })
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
