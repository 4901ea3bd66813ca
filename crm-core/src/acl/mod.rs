//! Access control lists in Pacemaker's format: what a user can read of the CIB, and which changes the user may make.
//!
//! A [`Policy`] holds the permissions of one user, taken from the roles of the matching `acl_target` and `acl_group`
//! elements. A permission marks the elements that its path selects. Reading follows the nearest mark on an element or
//! its ancestors; writing follows the nearest `write` or `deny`. Without a mark, access is denied. On one element,
//! `deny` overrides `write`, and `write` overrides `read`.
//!
//! `docs/design/access.md` lists where this is stricter than Pacemaker 2.1.

mod change;
mod commands;
mod request;
mod sight;
#[cfg(test)]
mod tests;

use crate::cib::Element;
use crate::cib::renew_permissions;
use crate::model::properties::Properties;
use crate::xpath::{Index, XPath};

pub use change::Denied;
pub use commands::{READINESS_COMMAND, defined_values};
pub use sight::graft;

/// Users whom nothing is denied.
const EXEMPT: [&str; 2] = ["root", "hacluster"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Right {
    Read,
    Write,
    Deny,
}

/// What a user may do with one element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// He does not even see it.
    Denied,
    /// He sees it.
    Readable,
    /// He sees and changes it.
    Writable,
}

/// What one user may do.
#[derive(Debug)]
pub struct Policy {
    permissions: Vec<(Right, XPath)>,
}

/// Whether nothing is ever denied to a user.
pub fn is_exempt(user: &str) -> bool {
    EXEMPT.contains(&user)
}

/// Whether a document has its lists in force: the property `enable-acl`.
pub fn are_enabled(cib: &Element) -> bool {
    Properties::in_force(cib).enforces_acls()
}

impl Policy {
    /// The policy for a user; none if he may do everything. `in_group` says whether he is in a group of the system.
    pub fn of(cib: &Element, user: &str, in_group: impl Fn(&str) -> bool) -> Option<Policy> {
        let in_force = !is_exempt(user) && are_enabled(cib);
        in_force.then(|| Policy::written(cib, user, in_group))
    }

    /// What the document says of a user, whether its lists are in force or not.
    pub fn written(cib: &Element, user: &str, in_group: impl Fn(&str) -> bool) -> Policy {
        // Documents of Pacemaker 1.1 have another grammar for the same.
        let acls = cib.at(&["configuration", "acls"]).cloned().map(|mut acls| {
            renew_permissions(&mut acls);
            acls
        });
        let acls = acls.as_ref();
        let meant = |owner: &&Element| {
            let name = owner.attr("name").or(owner.id());
            name.is_some_and(|name| match owner.name() {
                "acl_target" => name == user,
                "acl_group" => in_group(name),
                _ => false,
            })
        };
        let role = |named: &Element| {
            let mut roles = acls.into_iter().flat_map(Element::children);
            roles.find(|r| r.name() == "acl_role" && r.id() == named.id())
        };
        let owners = acls.into_iter().flat_map(Element::children).filter(meant);
        let roles = owners.flat_map(Element::children).filter_map(role);
        let permissions = roles.flat_map(Element::children).filter_map(permission).collect();
        Policy { permissions }
    }

    /// What the user may do with each element, in the order in which their tags open.
    pub fn accesses(&self, cib: &Element) -> Vec<Access> {
        let index = Index::new(cib);
        let rights = Rights::new(self, &index);
        let access = |at| match (rights.writable[at], rights.readable[at]) {
            (true, _) => Access::Writable,
            (false, true) => Access::Readable,
            (false, false) => Access::Denied,
        };
        (0..index.count()).map(access).collect()
    }

    /// Whether the user has this right to everything.
    fn has_all(&self, cib: &Element, allowed: impl Fn(&Rights<'_>, usize) -> bool) -> bool {
        let index = Index::new(cib);
        let rights = Rights::new(self, &index);
        (0..index.count()).all(|at| allowed(&rights, at))
    }

    /// Whether nothing of the document is hidden from the user.
    pub fn sees_all(&self, cib: &Element) -> bool {
        self.has_all(cib, |rights, at| rights.readable[at])
    }

    /// Whether the user may change everything in the document.
    pub fn changes_all(&self, cib: &Element) -> bool {
        self.has_all(cib, |rights, at| rights.writable[at])
    }
}

/// Reads an `acl_permission`.
fn permission(e: &Element) -> Option<(Right, XPath)> {
    let right = match e.attr("kind")? {
        "read" => Right::Read,
        "write" => Right::Write,
        "deny" => Right::Deny,
        _ => return None,
    };
    let attribute = e.attr("attribute").map(|name| format!("[@{name}]")).unwrap_or_default();
    let path = match (e.attr("xpath"), e.attr("reference"), e.attr("object-type")) {
        (Some(path), _, _) => path.to_string(),
        (None, Some(id), kind) => {
            // There is no way to write a quote into a path, and no such id.
            let id = id.replace(['\'', '"'], "");
            format!("//{}[@id='{id}']{attribute}", kind.unwrap_or("*"))
        }
        (None, None, Some(kind)) => format!("//{kind}{attribute}"),
        (None, None, None) => return None,
    };
    match (XPath::parse(&path), right) {
        (Ok(path), _) => Some((right, path)),
        // Nobody knows what it was to protect.
        (Err(_), Right::Deny) => Some((right, XPath::parse("//*").ok()?)),
        (Err(_), Right::Read | Right::Write) => None,
    }
}

/// What a user may do with each element of a document.
struct Rights<'a> {
    index: &'a Index<'a>,
    readable: Vec<bool>,
    writable: Vec<bool>,
    /// The element itself is denied, whatever it is in.
    denied: Vec<bool>,
}

impl<'a> Rights<'a> {
    fn new(policy: &Policy, index: &'a Index<'a>) -> Rights<'a> {
        let count = index.count();
        let (mut read, mut write) = (vec![false; count], vec![false; count]);
        let mut denied = vec![false; count];
        for (right, path) in &policy.permissions {
            let marks = match right {
                Right::Read => &mut read,
                Right::Write => &mut write,
                Right::Deny => &mut denied,
            };
            path.select_in(index).into_iter().for_each(|at| marks[at] = true);
        }
        let (mut readable, mut writable) = (vec![false; count], vec![false; count]);
        for at in 0..count {
            // Parents come before what is in them.
            let above = |of: &[bool]| index.parent(at).is_some_and(|parent| of[parent]);
            readable[at] = !denied[at] && (read[at] || write[at] || above(&readable));
            writable[at] = !denied[at] && (write[at] || above(&writable));
        }
        Rights { index, readable, writable, denied }
    }
}
