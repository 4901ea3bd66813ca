//! The resource tree of a service, in the order in which rgmanager starts it.

use std::cell::RefCell;
use std::collections::BTreeSet;

use roxmltree::Node;

use crate::xml::{Ledger, elements, tag};

/// A resource at one place in a tree.
#[derive(Clone, Debug)]
pub struct Resource<'a, 'i> {
    /// The element in the tree.
    pub used: Node<'a, 'i>,
    /// The element that it refers to, or itself.
    pub defined: Node<'a, 'i>,
    /// In the order of their start.
    pub children: Vec<Self>,
    /// The attributes that were asked for, so that the others can be reported.
    asked: RefCell<BTreeSet<&'static str>>,
}

/// The types of children that a parent starts first, in this order. The others follow as they are written.
fn typed_children(parent: &str) -> &'static [&'static str] {
    match parent {
        "service" => {
            &["lvm", "fs", "clusterfs", "netfs", "nfsexport", "nfsclient", "ip", "smb", "script"]
        }
        "fs" | "clusterfs" => &["fs", "clusterfs", "nfsexport"],
        "nfsserver" => &["nfsclient", "ip"],
        _ => &[],
    }
}

fn key<'a>(node: Node<'a, '_>) -> Option<&'a str> {
    let primary = match tag(node) {
        "ip" => "address",
        "SAPInstance" => "InstanceName",
        "SAPDatabase" => "SID",
        _ => "name",
    };
    node.attribute(primary)
}

impl<'a, 'i> Resource<'a, 'i> {
    /// Resolves an element and its descendants against the `<resources>`.
    pub fn read(
        used: Node<'a, 'i>,
        library: &[Node<'a, 'i>],
        ledger: &mut Ledger<'_>,
    ) -> Option<Self> {
        // RHEL 4 called a service a group.
        let is_alike = |known: &str| {
            known == tag(used)
                || (tag(used) == "service" && matches!(known, "group" | "resourcegroup"))
        };
        let defined = match used.attribute("ref") {
            Some(name) => library
                .iter()
                .copied()
                .find(|known| is_alike(tag(*known)) && key(*known) == Some(name)),
            None => Some(used),
        };
        let Some(defined) =
            defined.filter(|defined| key(*defined).is_some_and(|key| !key.is_empty()))
        else {
            ledger.ignored(
                used,
                format!(
                    "this {} has no name or refers to nothing, so rgmanager skips it",
                    tag(used)
                ),
            );
            return None;
        };
        let children = elements(used).filter(|child| tag(*child) != "action");
        let mut children: Vec<_> =
            children.filter_map(|child| Self::read(child, library, ledger)).collect();
        let order = typed_children(tag(used));
        children.sort_by_key(|child| {
            order.iter().position(|kind| *kind == child.kind()).unwrap_or(order.len())
        });
        Some(Self { used, defined, children, asked: RefCell::default() })
    }

    pub fn kind(&self) -> &'a str {
        tag(self.used)
    }

    pub fn name(&self) -> &'a str {
        key(self.defined).unwrap_or_default()
    }

    /// An attribute that is not empty. Those that begin with `__` stand at the place of use.
    pub fn get(&self, name: &'static str) -> Option<&'a str> {
        self.asked.borrow_mut().insert(name);
        self.used.attribute(name).or(self.defined.attribute(name)).filter(|value| !value.is_empty())
    }

    /// The attributes of its definition that are switched on, and that nobody has asked for.
    pub fn unread(&self) -> impl Iterator<Item = &'a str> {
        let is_off = |value: &str| ["", "0", "no", "off", "false", "auto"].contains(&value);
        let all = self.defined.attributes().filter(move |it| !is_off(it.value()));
        all.map(|it| it.name())
            .filter(|name| !name.starts_with("__") && !self.asked.borrow().contains(*name))
    }

    /// If it is an `ip`, its address without the prefix length.
    pub fn address(&self) -> Option<&'a str> {
        self.name().split('/').next().filter(|_| self.kind() == "ip")
    }

    /// The first address in its tree.
    pub fn first_address(&self) -> Option<&'a str> {
        self.address().or_else(|| self.children.iter().find_map(Self::first_address))
    }

    /// Whether it, or a resource below it, is of this type.
    pub fn contains(&self, kind: &str) -> bool {
        self.kind() == kind || self.children.iter().any(|child| child.contains(kind))
    }

    /// Its `<action>` elements.
    pub fn actions(&self) -> impl Iterator<Item = Node<'a, 'i>> {
        let of_definition = elements(self.defined).filter(|_| self.defined != self.used);
        of_definition.chain(elements(self.used)).filter(|child| tag(*child) == "action")
    }
}
