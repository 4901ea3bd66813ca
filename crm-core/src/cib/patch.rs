//! Differences between two documents, in the form of Pacemaker's `<diff format="2">`.
//!
//! A patch is a list of changes, each with the path of what it changes. [`Patch::between`] finds
//! one, [`Patch::apply`] executes it, and the XML form is what is sent, stored and shown. Elements
//! are addressed by tag and `id`. Where that is ambiguous (two children with the same tag and no
//! id), or where comments or text differ, the whole parent is replaced.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};

use super::write::write_attribute;
use super::{Child, Element, Version};

/// One step of a path: a tag, and the `id` if the element has one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Step {
    tag: String,
    id: Option<String>,
}

impl Step {
    fn of(element: &Element) -> Step {
        Step { tag: element.name().to_string(), id: element.id().map(str::to_string) }
    }

    fn matches(&self, element: &Element) -> bool {
        element.name() == self.tag && (self.id.is_none() || element.id() == self.id.as_deref())
    }
}

/// Where in the document a change happens, from the root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Path(Vec<Step>);

impl Path {
    /// The number of elements from the root to this one, both included.
    pub fn depth(&self) -> usize {
        self.0.len()
    }

    fn child(&self, element: &Element) -> Path {
        let mut steps = self.0.clone();
        steps.push(Step::of(element));
        Path(steps)
    }

    /// Reads `/cib/configuration/resources/primitive[@id='x']`.
    fn parse(text: &str) -> Option<Path> {
        let mut steps = Vec::new();
        let mut rest = text.strip_prefix('/')?;
        loop {
            let end = rest.find(['/', '[']).unwrap_or(rest.len());
            let tag = rest[..end].to_string();
            if tag.is_empty() {
                return None;
            }
            rest = &rest[end..];
            let mut id = None;
            if let Some(predicate) = rest.strip_prefix("[@id='") {
                let close = predicate.find("']")?;
                id = Some(predicate[..close].to_string());
                rest = &predicate[close + 2..];
            }
            steps.push(Step { tag, id });
            match rest.strip_prefix('/') {
                Some(more) => rest = more,
                None if rest.is_empty() => return Some(Path(steps)),
                None => return None,
            }
        }
    }

    fn find<'a>(&self, root: &'a mut Element) -> Option<&'a mut Element> {
        let (first, rest) = self.0.split_first()?;
        if !first.matches(root) {
            return None;
        }
        rest.iter().try_fold(root, |e, step| e.find_child_mut(|c| step.matches(c)))
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for step in &self.0 {
            ["/", &step.tag].iter().try_for_each(|part| f.write_str(part))?;
            if let Some(id) = &step.id {
                ["[@id='", id, "']"].iter().try_for_each(|part| f.write_str(part))?;
            }
        }
        Ok(())
    }
}

/// One change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Inserts an element below `path`, at `position` among its elements.
    Create {
        /// The parent.
        path: Path,
        /// Index among the parent's elements, after the insertion.
        position: usize,
        /// What is inserted.
        element: Element,
    },
    /// Moves the element at `path` to `position` among its siblings.
    Move {
        /// The element.
        path: Path,
        /// Index among the siblings, after the move.
        position: usize,
    },
    /// Sets and removes attributes of the element at `path`.
    Modify {
        /// The element.
        path: Path,
        /// Name and new value; none: removed.
        attributes: Vec<(String, Option<String>)>,
    },
    /// Removes the element at `path` with everything in it.
    Delete {
        /// The element.
        path: Path,
    },
}

impl Change {
    /// Whether every path means the same element afterwards, and no attribute loses its place.
    fn only_sets_values(&self) -> bool {
        let sets = |(name, value): &(String, Option<String>)| name != "id" && value.is_some();
        matches!(self, Change::Modify { attributes, .. } if attributes.iter().all(sets))
    }
}

/// Why a patch was refused. The document is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatchError {
    /// Not a `<diff format="2">` that can be read.
    #[error("the patch cannot be read: {0}")]
    Malformed(String),
    /// The document has no such element: the patch was made from another version.
    #[error("the patch does not fit: there is no {0}")]
    Missing(String),
}

/// Changes that lead from one document to another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Patch {
    changes: Vec<Change>,
}

impl Patch {
    /// What turns `old` into `new`. Both must have the same root tag.
    pub fn between(old: &Element, new: &Element) -> Patch {
        let mut patch = Patch::default();
        let root = Path(vec![Step { tag: old.name().to_string(), id: None }]);
        patch.compare(&root, 0, old, new);
        patch
    }

    /// The changes, in the order in which they are applied.
    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// True if nothing changes.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Makes the changes.
    ///
    /// # Errors
    /// [`PatchError::Missing`] if `document` is not what the patch was made from.
    pub fn apply(&self, document: &Element) -> Result<Element, PatchError> {
        let mut out = document.clone();
        for change in &self.changes {
            apply_one(&mut out, change)?;
        }
        Ok(out)
    }

    /// Makes the changes, and also returns the patch that takes them back.
    ///
    /// # Errors
    /// See [`apply`](Patch::apply).
    pub fn apply_reversibly(&self, document: &Element) -> Result<(Element, Patch), PatchError> {
        let mut out = document.clone();
        let mut changes = Vec::with_capacity(self.changes.len());
        for change in &self.changes {
            changes.push(apply_one(&mut out, change)?);
        }
        changes.reverse();
        let back = Patch { changes };
        // Where a path fits several elements, or an attribute comes back in another place, the way back is
        // looked for anew.
        let leads_back = self.changes.iter().all(Change::only_sets_values)
            || back.deleting_forward().apply(&out).is_ok_and(|before| before == *document);
        let back = if leads_back { back } else { Patch::between(&out, document) };
        Ok((out, back))
    }

    /// An equivalent of a reverse patch that is quicker to apply. A reverse patch deletes new siblings from the last to
    /// the first, so the search for each would pass all the others.
    fn deleting_forward(&self) -> Patch {
        fn parent(change: &Change) -> Option<&[Step]> {
            let Change::Delete { path } = change else { return None };
            path.0.split_last().filter(|(last, _)| last.id.is_some()).map(|(_, parent)| parent)
        }
        let mut changes = self.changes.clone();
        let runs = changes.chunk_by_mut(|a, b| parent(a).is_some() && parent(a) == parent(b));
        runs.for_each(<[Change]>::reverse);
        Patch { changes }
    }

    /// The paths that are touched, for people and for access checks.
    pub fn paths(&self) -> impl Iterator<Item = String> + '_ {
        self.changes.iter().map(|c| match c {
            Change::Create { path, element, .. } => path.child(element).to_string(),
            Change::Move { path, .. } | Change::Modify { path, .. } | Change::Delete { path } => {
                path.to_string()
            }
        })
    }

    fn compare(&mut self, path: &Path, position: usize, old: &Element, new: &Element) {
        let only = only_changed_child(old, new);
        let same = only.is_none() && same_children(old, new);
        let wholesale = only.is_none() && !same && !in_parts(old, new);
        if let ([parent @ .., _], true) = (&path.0[..], wholesale)
            && !parent.is_empty()
        {
            self.changes.push(Change::Delete { path: path.clone() });
            let (path, element) = (Path(parent.to_vec()), new.clone());
            self.changes.push(Change::Create { path, position, element });
            return;
        }
        let mut attributes: Vec<(String, Option<String>)> = Vec::new();
        for (name, _) in old.attrs().filter(|(n, _)| new.attr(n).is_none()) {
            attributes.push((name.to_string(), None));
        }
        for (name, value) in new.attrs().filter(|(n, v)| old.attr(n) != Some(v)) {
            attributes.push((name.to_string(), Some(value.to_string())));
        }
        if !attributes.is_empty() {
            self.changes.push(Change::Modify { path: path.clone(), attributes });
        }
        if let Some((position, was, is)) = only {
            return self.compare(&path.child(is), position, was, is);
        }
        if same {
            return;
        }
        if wholesale {
            return self.replace_all(path, old, new);
        }
        let (old, new): (Vec<_>, Vec<_>) = (old.children().collect(), new.children().collect());
        // Only what lies between the first and the last difference is looked at one by one.
        let same = |(a, b): &(&&Element, &&Element)| std::ptr::eq(**a, **b) || a == b;
        let head = old.iter().zip(&new).take_while(same).count();
        let rest = old[head..].iter().rev().zip(new[head..].iter().rev());
        let tail = rest.take_while(same).count();
        let (old, new) = (&old[head..old.len() - tail], &new[head..new.len() - tail]);
        let known: BTreeMap<Step, &Element> = old.iter().map(|c| (Step::of(c), *c)).collect();
        let kept: BTreeSet<Step> = new.iter().map(|c| Step::of(c)).collect();
        let mut current: Vec<Step> = Vec::new();
        for child in old {
            let step = Step::of(child);
            if kept.contains(&step) {
                current.push(step);
            } else {
                self.changes.push(Change::Delete { path: path.child(child) });
            }
        }
        for (place, child) in new.iter().enumerate() {
            let (position, step) = (head + place, Step::of(child));
            let Some(before) = known.get(&step) else {
                let (path, element) = (path.clone(), (*child).clone());
                self.changes.push(Change::Create { path, position, element });
                current.insert(place, step);
                continue;
            };
            if current.get(place) != Some(&step) {
                self.changes.push(Change::Move { path: path.child(child), position });
                current.retain(|s| *s != step);
                current.insert(place, step);
            }
            if before != child {
                self.compare(&path.child(child), position, before, child);
            }
        }
    }

    /// Everything in the root anew.
    fn replace_all(&mut self, path: &Path, old: &Element, new: &Element) {
        for child in old.children() {
            self.changes.push(Change::Delete { path: path.child(child) });
        }
        for (position, child) in new.children().enumerate() {
            let (path, element) = (path.clone(), child.clone());
            self.changes.push(Change::Create { path, position, element });
        }
    }

    /// The XML form, on one line. `source` and `target` are the versions before and after.
    ///
    /// Every member writes one for each commit, so no tree is built for it.
    pub fn to_xml(&self, source: Version, target: Version) -> String {
        let mut out = String::with_capacity(512);
        // Writing to a String cannot fail.
        let _ = self.write(&mut out, source, target);
        out
    }

    fn write(&self, out: &mut String, source: Version, target: Version) -> fmt::Result {
        out.push_str("<diff format=\"2\"><version>");
        for (tag, Version { admin_epoch, epoch, num_updates }) in
            [("source", source), ("target", target)]
        {
            write!(
                out,
                r#"<{tag} admin_epoch="{admin_epoch}" epoch="{epoch}" num_updates="{num_updates}"/>"#
            )?;
        }
        out.push_str("</version>");
        self.changes.iter().try_for_each(|change| write_change(out, change))?;
        out.write_str("</diff>")
    }

    /// Reads the XML form.
    ///
    /// # Errors
    /// [`PatchError::Malformed`] with what is wrong.
    pub fn from_xml(diff: &Element) -> Result<Patch, PatchError> {
        let bad = |m: String| PatchError::Malformed(m);
        if diff.name() != "diff" || diff.attr("format") != Some("2") {
            return Err(bad("it is not a <diff format=\"2\">".into()));
        }
        let changes = diff.children_named("change").map(change_from_xml).collect::<Result<_, _>>();
        Ok(Patch { changes: changes.map_err(bad)? })
    }
}

fn write_change(out: &mut String, change: &Change) -> fmt::Result {
    let (operation, path, position) = match change {
        Change::Create { path, position, .. } => ("create", path, *position),
        Change::Move { path, position } => ("move", path, *position),
        Change::Delete { path } => ("delete", path, usize::MAX),
        Change::Modify { path, .. } => ("modify", path, usize::MAX),
    };
    out.push_str("<change");
    write_attribute(out, "operation", operation)?;
    write_attribute(out, "path", &path.to_string())?;
    if position != usize::MAX {
        write_attribute(out, "position", &position.to_string())?;
    }
    match change {
        Change::Create { element, .. } => write!(out, ">{element}</change>"),
        Change::Move { .. } | Change::Delete { .. } => out.write_str("/>"),
        Change::Modify { attributes, .. } if attributes.is_empty() => {
            out.write_str("><change-list/></change>")
        }
        Change::Modify { attributes, .. } => {
            out.push_str("><change-list>");
            for (name, value) in attributes {
                out.push_str("<change-attr");
                write_attribute(out, "name", name)?;
                write_attribute(out, "operation", if value.is_some() { "set" } else { "unset" })?;
                value.iter().try_for_each(|value| write_attribute(out, "value", value))?;
                out.push_str("/>");
            }
            out.write_str("</change-list></change>")
        }
    }
}

fn change_from_xml(e: &Element) -> Result<Change, String> {
    let text = e.attr("path").ok_or("a change without path")?;
    let path = Path::parse(text).ok_or_else(|| format!("the path '{text}' cannot be read"))?;
    let position = match e.attr("position") {
        None => usize::MAX,
        Some(p) => p.parse().map_err(|_| format!("the position '{p}' is not a number"))?,
    };
    Ok(match e.attr("operation").unwrap_or("") {
        "create" => {
            let element = e.children().next().ok_or("a create without element")?.clone();
            Change::Create { path, position, element }
        }
        "move" => Change::Move { path, position },
        "delete" => Change::Delete { path },
        "modify" => {
            let list = e.child("change-list").ok_or("a modify without change-list")?;
            let attributes = list
                .children_named("change-attr")
                .map(|a| {
                    let name = a.attr("name").ok_or("a change-attr without name")?.to_string();
                    let value = match a.attr("operation") {
                        Some("unset") => None,
                        _ => Some(a.attr("value").unwrap_or("").to_string()),
                    };
                    Ok::<_, String>((name, value))
                })
                .collect::<Result<_, _>>()?;
            Change::Modify { path, attributes }
        }
        other => return Err(format!("unknown operation '{other}'")),
    })
}

/// Makes a change, and returns the one that takes it back.
fn apply_one(document: &mut Element, change: &Change) -> Result<Change, PatchError> {
    let missing = |path: &Path| PatchError::Missing(path.to_string());
    Ok(match change {
        Change::Create { path, position, element } => {
            let parent = path.find(document).ok_or_else(|| missing(path))?;
            insert_at(parent, *position, element.clone());
            Change::Delete { path: path.child(element) }
        }
        Change::Modify { path, attributes } => {
            let target = path.find(document).ok_or_else(|| missing(path))?;
            let mut before = Vec::with_capacity(attributes.len());
            for (name, value) in attributes {
                before.push((name.clone(), target.attr(name).map(str::to_string)));
                match value {
                    Some(v) => target.set_attr(name, v),
                    None => {
                        target.remove_attr(name);
                    }
                }
            }
            before.reverse();
            Change::Modify { path: path.clone(), attributes: before }
        }
        Change::Move { path, position } => {
            let (parent, element, was) = take(document, path)?;
            insert_at(parent, *position, element);
            Change::Move { path: path.clone(), position: was }
        }
        Change::Delete { path } => {
            let (_, element, position) = take(document, path)?;
            let parent = path.0.split_last().map(|(_, parent)| parent.to_vec());
            Change::Create { path: Path(parent.unwrap_or_default()), position, element }
        }
    })
}

/// Takes an element out; also returns its parent, and its index among the elements there.
fn take<'a>(
    document: &'a mut Element,
    path: &Path,
) -> Result<(&'a mut Element, Element, usize), PatchError> {
    let missing = || PatchError::Missing(path.to_string());
    let (last, parent) = path.0.split_last().ok_or_else(missing)?;
    let parent = Path(parent.to_vec()).find(document).ok_or_else(missing)?;
    let at = parent.position(|c| last.matches(c)).ok_or_else(missing)?;
    let is_element = |c: &&Child| matches!(c, Child::Element(_));
    let position = parent.nodes()[..at].iter().filter(is_element).count();
    match parent.nodes_mut().remove(at) {
        Child::Element(e) => Ok((parent, std::sync::Arc::unwrap_or_clone(e), position)),
        Child::Comment(_) | Child::Text(_) => Err(missing()),
    }
}

fn insert_at(parent: &mut Element, position: usize, element: Element) {
    // A patch that appends many elements must not count those before each.
    if position >= parent.nodes().len() {
        return parent.push(element);
    }
    let at = parent
        .nodes()
        .iter()
        .enumerate()
        .filter(|(_, c)| matches!(c, Child::Element(_)))
        .nth(position)
        .map_or(parent.nodes().len(), |(i, _)| i);
    parent.nodes_mut().insert(at, Child::Element(std::sync::Arc::new(element)));
}

/// Pointer equality first: unchanged subtrees of a snapshot are shared.
fn same_children(old: &Element, new: &Element) -> bool {
    old.nodes().len() == new.nodes().len()
        && old.nodes().iter().zip(new.nodes()).all(|(a, b)| match (a, b) {
            (Child::Element(a), Child::Element(b)) => std::sync::Arc::ptr_eq(a, b) || a == b,
            (a, b) => a == b,
        })
}

/// Whether tag and id tell the children apart, and the ids fit into a path.
fn addressable(parent: &Element) -> bool {
    let mut seen = BTreeSet::new();
    let mut tags_without_id = BTreeSet::new();
    let mut tags = BTreeMap::<&str, usize>::new();
    for child in parent.children() {
        *tags.entry(child.name()).or_default() += 1;
        match child.id() {
            Some(id) if id.contains('\'') => return false,
            Some(id) => {
                if !seen.insert((child.name(), id)) {
                    return false;
                }
            }
            None => {
                tags_without_id.insert(child.name());
            }
        }
    }
    // A step without id means "the first with this tag": fine only if there is just one.
    tags_without_id.iter().all(|t| tags.get(t) == Some(&1))
}

/// The usual case: one child has changed, and only that one needs an address. Its position, and what it was and is.
fn only_changed_child<'a>(
    old: &'a Element,
    new: &'a Element,
) -> Option<(usize, &'a Element, &'a Element)> {
    let (position, [Child::Element(was)], [Child::Element(is)]) = old.differing(new) else {
        return None;
    };
    let step = Step::of(was);
    let is_unique = old.children().filter(|child| step.matches(child)).count() == 1;
    let fits = is.id().is_none_or(|id| !id.contains('\''));
    let stays = was.name() == is.name() && was.id() == is.id();
    (is_unique && fits && stays && odds(old).is_empty()).then_some((position, was, is))
}

/// Whether the children of one can become those of the other one by one. What stands between
/// comments or text keeps its place only if none of the elements is inserted, moved or replaced.
fn in_parts(old: &Element, new: &Element) -> bool {
    if only_changed_child(old, new).is_some() {
        return true;
    }
    if !addressable(old) || !addressable(new) || odds(old) != odds(new) {
        return false;
    }
    let steps = |e: &Element| e.children().map(Step::of).collect::<Vec<_>>();
    odds(old).is_empty()
        || steps(old) == steps(new)
            && old
                .children()
                .zip(new.children())
                .all(|(a, b)| same_children(a, b) || in_parts(a, b))
}

/// Comments and text, which have no address.
fn odds(parent: &Element) -> Vec<(usize, &Child)> {
    let mut elements = 0;
    let mut out = Vec::new();
    for node in parent.nodes() {
        match node {
            Child::Element(_) => elements += 1,
            Child::Comment(_) | Child::Text(_) => out.push((elements, node)),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;
    use proptest::prelude::*;

    fn through_xml(old: &str, new: &str) -> Element {
        let (old, new) = (parse(old).unwrap(), parse(new).unwrap());
        let patch = Patch::between(&old, &new);
        let v = Version::default();
        let text = patch.to_xml(v, v.next_epoch());
        let again = Patch::from_xml(&parse(&text).unwrap()).unwrap();
        assert_eq!(again, patch);
        again.apply(&old).unwrap()
    }

    #[test]
    fn a_patch_leads_from_old_to_new() {
        let old = "<cib><r><p id='a' x='1'/><p id='b'/><p id='c'/></r></cib>";
        for new in [
            "<cib><r><p id='a' x='2' y='3'/><p id='b'/><p id='c'/></r></cib>",
            "<cib><r><p id='c'/><p id='a'/><p id='b'/></r></cib>",
            "<cib><r><q id='a'/></r></cib>",
            "<cib><r><n id='n'/><p id='b'><s/></p></r><z/></cib>",
            "<cib/>",
            "<cib><r><!-- note --><p id='b'/></r></cib>",
            "<cib><r><p id-ref='x'/><p id-ref='y'/></r></cib>",
            "<cib><r><p id='b'><s/><s/></p><p id='a'/></r></cib>",
        ] {
            assert_eq!(through_xml(old, new), parse(new).unwrap(), "{new}");
        }
    }

    #[test]
    fn the_xml_form_is_that_of_pacemaker() {
        let old = parse("<r><p id='a' x='1' y='2'/><p id='b'/><p id='c'/></r>").unwrap();
        let new = parse("<r><p id='c'/><p id='a' x='&lt;\"'/><q><s/></q></r>").unwrap();
        let version = Version { admin_epoch: 1, epoch: 2, num_updates: 3 };
        let wanted = concat!(
            r#"<diff format="2"><version><source admin_epoch="1" epoch="2" num_updates="3"/>"#,
            r#"<target admin_epoch="1" epoch="3" num_updates="0"/></version>"#,
            r#"<change operation="delete" path="/r/p[@id='b']"/>"#,
            r#"<change operation="move" path="/r/p[@id='c']" position="0"/>"#,
            r#"<change operation="modify" path="/r/p[@id='a']"><change-list>"#,
            r#"<change-attr name="y" operation="unset"/>"#,
            r#"<change-attr name="x" operation="set" value="&lt;&quot;"/></change-list></change>"#,
            r#"<change operation="create" path="/r" position="2"><q><s/></q></change></diff>"#,
        );
        assert_eq!(Patch::between(&old, &new).to_xml(version, version.next_epoch()), wanted);
    }

    #[test]
    fn a_patch_can_be_taken_back() {
        let old =
            parse("<cib a='1' b='2'><r><p id='a' x='1'/><p id='b'/><p id='c'/></r><s/></cib>")
                .unwrap();
        for new in [
            "<cib a='1' b='3' c='4'><r><p id='a' x='2' y='3'/><p id='c'/></r><s/></cib>",
            "<cib b='2'><r><p id='c'/><p id='b'/><n id='n'/><p id='a'/></r><s t='u'/></cib>",
            "<cib/>",
        ] {
            let new = parse(new).unwrap();
            let (there, back) = Patch::between(&old, &new).apply_reversibly(&old).unwrap();
            assert_eq!(there, new);
            let again = back.apply(&there).unwrap();
            // The order of attributes means nothing.
            assert!(Patch::between(&again, &old).is_empty(), "{again:?}");
        }
    }

    #[test]
    fn what_a_path_does_not_tell_apart_is_taken_back_all_the_same() {
        let old = parse("<r><s><p x='1'/></s></r>").unwrap();
        let change = "<diff format='2'><change operation='create' path='/r/s'><p x='2'/></change>\
                      <change operation='modify' path='/r/s'><change-list>\
                      <change-attr name='id' operation='set' value='q'/></change-list></change></diff>";
        let patch = Patch::from_xml(&parse(change).unwrap()).unwrap();
        let (new, back) = patch.apply_reversibly(&old).unwrap();
        assert_eq!(new, parse("<r><s id='q'><p x='1'/><p x='2'/></s></r>").unwrap());
        assert_eq!(back.apply(&new).unwrap(), old);
    }

    #[test]
    fn only_what_changed_is_named() {
        let old = parse("<cib><r><p id='a' x='1'/><p id='b'/></r></cib>").unwrap();
        let mut new = old.clone();
        new.find_id_mut("a").unwrap().set_attr("x", "2");
        let patch = Patch::between(&old, &new);
        assert_eq!(patch.paths().collect::<Vec<_>>(), ["/cib/r/p[@id='a']"]);
    }

    #[test]
    fn a_patch_from_another_version_is_refused() {
        let patch = Patch::from_xml(
            &parse("<diff format='2'><change operation='delete' path=\"/cib/p[@id='x']\"/></diff>")
                .unwrap(),
        )
        .unwrap();
        let cib = parse("<cib/>").unwrap();
        assert_eq!(patch.apply(&cib), Err(PatchError::Missing("/cib/p[@id='x']".into())));
        for bad in [
            "<diff/>",
            "<diff format='2'><change operation='delete'/></diff>",
            "<diff format='2'><change operation='delete' path='cib'/></diff>",
            "<diff format='2'><change operation='delete' path='/a[1]'/></diff>",
            "<diff format='2'><change operation='fly' path='/a'/></diff>",
            "<diff format='2'><change operation='create' path='/a' position='-1'><b/></change></diff>",
        ] {
            assert!(Patch::from_xml(&parse(bad).unwrap()).is_err(), "{bad}");
        }
    }

    fn tree() -> impl Strategy<Value = Element> {
        let leaf = (0u8..3, prop::option::of(0u8..6), prop::option::of(0u8..3)).prop_map(
            |(tag, id, value)| {
                let mut e = Element::new(["a", "b", "c"][usize::from(tag)]);
                if let Some(id) = id {
                    e.set_attr("id", format!("i{id}"));
                }
                if let Some(v) = value {
                    e.set_attr("v", v.to_string());
                }
                e
            },
        );
        let node = leaf.prop_recursive(3, 24, 5, |inner| {
            (inner.clone(), prop::collection::vec(inner, 0..5)).prop_map(|(mut e, children)| {
                children.into_iter().for_each(|c| e.push(c));
                e
            })
        });
        prop::collection::vec(node, 0..6).prop_map(|children| {
            let mut root = Element::new("cib");
            children.into_iter().for_each(|c| root.push(c));
            root
        })
    }

    proptest! {
        #[test]
        fn any_two_trees_are_bridged(old in tree(), new in tree()) {
            let patch = Patch::between(&old, &new);
            let xml = patch.to_xml(Version::default(), Version::default());
            let patch = Patch::from_xml(&parse(&xml).unwrap()).unwrap();
            let (got, back) = patch.apply_reversibly(&old).unwrap();
            prop_assert_eq!(normal(&got), normal(&new));
            prop_assert_eq!(normal(&back.apply(&got).unwrap()), normal(&old));
        }
    }

    /// The order of attributes has no meaning in XML.
    fn normal(e: &Element) -> (String, Vec<(String, String)>, Vec<String>) {
        let mut attributes: Vec<_> =
            e.attrs().map(|(n, v)| (n.to_string(), v.to_string())).collect();
        attributes.sort();
        let children = e.children().map(|c| format!("{:?}", normal(c))).collect();
        (e.name().to_string(), attributes, children)
    }
}
