//! Two people changed the configuration: bringing both changes together, object by object.

use super::{Child, Element, is_container};

/// Applies to `theirs` what `ours` changed since `base`. Objects are the unit: a section's
/// children by id.
///
/// # Errors
/// The names of the objects that both changed, differently.
pub fn merge(base: &Element, theirs: &Element, ours: &Element) -> Result<Element, Vec<String>> {
    match impose(base, theirs, ours) {
        (both, conflicts) if conflicts.is_empty() => Ok(both),
        (_, conflicts) => Err(conflicts),
    }
}

/// The same, and where both changed an object, ours holds. Also returns the names of those objects.
pub fn impose(base: &Element, theirs: &Element, ours: &Element) -> (Element, Vec<String>) {
    let mut out = theirs.clone();
    let mut conflicts = Vec::new();
    let mut sections: Vec<&str> = Vec::new();
    for section in base.children().chain(theirs.children()).chain(ours.children()) {
        if !sections.contains(&section.name()) {
            sections.push(section.name());
        }
    }
    for name in sections {
        let (b, t, o) = (base.child(name), theirs.child(name), ours.child(name));
        if same(b, o) || same(t, o) {
            continue;
        }
        if same(b, t) || name == "fencing-topology" {
            if !same(b, t) {
                conflicts.push(name.to_string());
            }
            replace(&mut out, name, o);
            continue;
        }
        let empty = Element::new(name);
        let (b, o) = (b.unwrap_or(&empty), o.unwrap_or(&empty));
        merge_section(b, out.child_or_insert(name), o, &mut conflicts);
    }
    (out, conflicts)
}

fn same(a: Option<&Element>, b: Option<&Element>) -> bool {
    match (a, b) {
        (Some(a), Some(b)) => a == b,
        (None, None) => true,
        (Some(e), None) | (None, Some(e)) => e.nodes().is_empty(),
    }
}

fn replace(root: &mut Element, name: &str, section: Option<&Element>) {
    let at = root.position(|c| c.name() == name);
    match (at, section) {
        (Some(at), Some(section)) => {
            root.nodes_mut()[at] = Child::Element(section.clone().into());
        }
        (None, Some(section)) => root.push(section.clone()),
        (Some(_), None) => root.retain(|c| c.name() != name),
        (None, None) => {}
    }
}

fn by_id<'a>(section: &'a Element, id: &str) -> Option<&'a Element> {
    section.children().find(|c| c.id() == Some(id))
}

fn merge_section(
    base: &Element,
    theirs: &mut Element,
    ours: &Element,
    conflicts: &mut Vec<String>,
) {
    let mut ids: Vec<String> = Vec::new();
    for e in base.children().chain(ours.children()) {
        if let Some(id) = e.id().filter(|id| !ids.iter().any(|i| i == id)) {
            ids.push(id.to_string());
        }
    }
    for id in ids {
        let (b, t, o) = (by_id(base, &id), by_id(theirs, &id), by_id(ours, &id));
        if b == o || t == o {
            continue;
        }
        if b != t {
            // If both have created a set of properties, each has added to an empty one.
            let empty_set = o.filter(|ours| is_property_set(ours)).map(without_children);
            if let (Some(b), Some(t), Some(o)) = (b.or(empty_set.as_ref()), t, o)
                && falls_apart([b, t, o])
            {
                if let Some(inside) = theirs.find_child_mut(|c| c.id() == Some(&id)) {
                    merge_section(b, inside, o, conflicts);
                }
                continue;
            }
            conflicts.push(id.clone());
        }
        match (t.is_some(), o) {
            (true, Some(new)) => {
                if let Some(old) = theirs.find_child_mut(|c| c.id() == Some(&id)) {
                    *old = new.clone();
                }
            }
            (false, Some(new)) => put(theirs, ours, new),
            (_, None) => theirs.retain(|c| c.id() != Some(&id)),
        }
    }
}

/// Adds a new object behind the one that it follows in `ours`, so that what is taken back and made again
/// stands where it was; at the end if that one is not there.
fn put(theirs: &mut Element, ours: &Element, new: &Element) {
    let before = ours.children().take_while(|c| c.id() != new.id()).last();
    let behind = match before {
        None => ours.children().nth(1).and_then(|next| theirs.position(|c| c.id() == next.id())),
        Some(before) => theirs.position(|c| c.id() == before.id()).map(|at| at + 1),
    };
    let at = behind.unwrap_or(theirs.nodes().len());
    theirs.nodes_mut().insert(at, Child::Element(new.clone().into()));
}

/// Whether the parts of an object that both changed can be looked at one by one: its members, or the
/// properties in a set. Their order means something but for properties.
fn falls_apart(all: [&Element; 3]) -> bool {
    let ids = |e: &Element| e.children().map(|c| c.id().map(str::to_string)).collect::<Vec<_>>();
    // The first hold of a group adds a set of meta attributes, which changes no order.
    let members = |e: &Element| {
        let members = e.children().filter(|child| child.name() != "meta_attributes");
        members.map(|child| child.id().map(str::to_string)).collect::<Vec<_>>()
    };
    let [first, rest @ ..] = all;
    let is_set = is_property_set(first);
    (is_set || is_container(first))
        && all.iter().all(|e| ids(e).iter().all(Option::is_some))
        && rest.iter().all(|e| without_children(e) == without_children(first))
        && (is_set || rest.iter().all(|e| members(e) == members(first)))
}

fn is_property_set(element: &Element) -> bool {
    element.name() == "cluster_property_set"
}

fn without_children(element: &Element) -> Element {
    let mut head = element.clone();
    head.nodes_mut().clear();
    head
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;

    fn tree(resources: &str, constraints: &str) -> Element {
        parse(&format!("<configuration><resources>{resources}</resources><constraints>{constraints}</constraints></configuration>")).unwrap()
    }

    #[test]
    fn members_of_a_group_and_properties_are_looked_at_one_by_one() {
        let group = |a: &str, b: &str| {
            tree(
                &format!(
                    "<group id='g'><primitive id='a' x='{a}'/><primitive id='b' x='{b}'/></group>"
                ),
                "",
            )
        };
        let both = merge(&group("0", "0"), &group("1", "0"), &group("0", "1"));
        assert_eq!(both, Ok(group("1", "1")));
        let both = merge(&group("0", "0"), &group("1", "0"), &group("2", "1"));
        assert_eq!(both, Err(vec!["a".into()]));
        let set = |pairs: &str| {
            parse(&format!(
                "<configuration><crm_config><cluster_property_set id='s'>{pairs}\
                 </cluster_property_set></crm_config></configuration>"
            ))
            .unwrap()
        };
        let (x, y) = ("<nvpair id='x' value='1'/>", "<nvpair id='y' value='1'/>");
        let both = merge(&set(""), &set(x), &set(y));
        assert_eq!(both, Ok(set(&format!("{x}{y}"))));

        // Both create the set, as a client and a new coordinator do after 'configure erase'.
        let erased = parse("<configuration><crm_config/></configuration>").unwrap();
        assert_eq!(merge(&erased, &set(x), &set(y)), both);
        let other_x = "<nvpair id='x' value='2'/>";
        assert_eq!(merge(&erased, &set(x), &set(other_x)), Err(vec!["x".into()]));
    }

    #[test]
    fn the_first_hold_of_a_group_is_no_conflict_with_a_change_of_its_member() {
        let hold =
            "<meta_attributes id='g-meta'><nvpair id='role' value='Stopped'/></meta_attributes>";
        let group = |meta: &str, a: &str| {
            tree(&format!("<group id='g'>{meta}<primitive id='a' x='{a}'/></group>"), "")
        };

        assert_eq!(
            merge(&group("", "0"), &group(hold, "0"), &group("", "1")),
            Ok(group(hold, "1"))
        );
        assert_eq!(
            merge(&group("", "0"), &group("", "1"), &group(hold, "0")),
            Ok(group(hold, "1"))
        );
    }

    #[test]
    fn another_order_of_members_is_not_brought_together() {
        let group = |members: &str| tree(&format!("<group id='g'>{members}</group>"), "");
        let (a, b, c) = ("<primitive id='a'/>", "<primitive id='b'/>", "<primitive id='c'/>");
        let both = merge(
            &group(&format!("{a}{b}")),
            &group(&format!("{b}{a}")),
            &group(&format!("{a}{c}{b}")),
        );
        assert_eq!(both, Err(vec!["g".into()]));
    }

    #[test]
    fn changes_of_different_objects_meet() {
        let base = tree("<primitive id='a'/><primitive id='b'/>", "");
        let theirs = tree(
            "<primitive id='a' x='1'/><primitive id='b'/><primitive id='t'/>",
            "<rsc_location id='l'/>",
        );
        let ours = tree("<primitive id='a'/><primitive id='o'/>", "");
        let both = merge(&base, &theirs, &ours).unwrap();
        let ids: Vec<_> =
            both.child("resources").unwrap().children().filter_map(Element::id).collect();
        assert_eq!(ids, ["a", "o", "t"], "behind the one that it followed");
        assert_eq!(both.find_id("a").unwrap().attr("x"), Some("1"));
        assert!(both.find_id("l").is_some());
    }

    #[test]
    fn the_same_object_is_a_conflict_unless_both_agree() {
        let base = tree("<primitive id='a'/>", "");
        let theirs = tree("<primitive id='a' x='1'/>", "");
        let ours = tree("<primitive id='a' x='2'/>", "");
        assert_eq!(merge(&base, &theirs, &ours), Err(vec!["a".to_string()]));
        assert_eq!(merge(&base, &theirs, &theirs).unwrap(), theirs);
        let gone = tree("", "");
        assert_eq!(merge(&base, &theirs, &gone), Err(vec!["a".to_string()]));
    }

    #[test]
    fn what_is_imposed_holds_where_both_changed_an_object() {
        let base = tree("<primitive id='a'/><primitive id='b'/>", "");
        let theirs =
            tree("<primitive id='a' x='1'/><primitive id='b' x='1'/><primitive id='c'/>", "");
        let ours = tree("<primitive id='a' x='2'/><primitive id='b'/>", "");
        let (both, conflicts) = impose(&base, &theirs, &ours);
        assert_eq!(conflicts, ["a"]);
        let wanted = "<primitive id='a' x='2'/><primitive id='b' x='1'/><primitive id='c'/>";
        assert_eq!(both, tree(wanted, ""));
    }

    #[test]
    fn what_was_deleted_comes_back_where_it_was() {
        let all = tree("<primitive id='a'/><primitive id='b'/><primitive id='c'/>", "");
        for gone in ["a", "b", "c"] {
            let mut without = all.clone();
            without.child_mut("resources").unwrap().retain(|c| c.id() != Some(gone));
            let mut later = without.clone();
            later
                .child_mut("constraints")
                .unwrap()
                .push(Element::new("rsc_location").with("id", "l"));
            let back = merge(&without, &later, &all).unwrap();
            assert_eq!(back.child("resources"), all.child("resources"), "{gone}");
        }
    }
}
