//! Restart requests in the configuration.
//!
//! A restart stops a resource with a `target-role` in a meta attribute set of its own, which outranks the
//! administrator's sets and leaves them untouched. The coordinator removes such a set when its resource has stopped or
//! the cluster is idle, so the resource starts again even if the client that asked has gone.
//!
//! A partition that cannot commit could not remove them. It marks them as abandoned in the status, and plans without them.

use super::Element;

/// The id of a request is this prefix and the id of its resource.
const PREFIX: &str = "cli-restart-";
const ROLE: &str = "target-role";

fn is_resource(element: &Element) -> bool {
    matches!(element.name(), "primitive" | "group" | "clone" | "master" | "bundle")
}

fn is_request(set: &Element) -> bool {
    set.name() == "meta_attributes" && set.id().is_some_and(|id| id.starts_with(PREFIX))
}

fn is_role(pair: &Element) -> bool {
    pair.attr("name") == Some(ROLE)
}

fn has_request(resource: &Element) -> bool {
    resource.children().filter(|set| is_request(set)).flat_map(Element::children).any(is_role)
}

/// Requests a restart of a resource. Its members get a request too, because a role of their own would win over
/// that of their container.
pub fn request(resource: &mut Element) {
    resource.children_mut().filter(|child| is_resource(child)).for_each(request);
    let id = format!("{PREFIX}{}", resource.id().unwrap_or_default());
    let pair = Element::new("nvpair")
        .with("id", format!("{id}-{ROLE}"))
        .with("name", ROLE)
        .with("value", "Stopped");
    match resource.find_child_mut(|set| set.id() == Some(&id)) {
        Some(set) => {
            set.retain(|pair| !is_role(pair));
            set.push(pair);
        }
        None => {
            let set = Element::new("meta_attributes").with("id", &id).with("score", "INFINITY");
            resource.push(set.with_child(pair));
        }
    }
}

/// Removes the requests of a resource and its members, or of the whole `resources` section. Other attributes that
/// were put into such a set meanwhile are kept.
pub fn remove(resource: &mut Element) {
    if pending(resource).is_empty() {
        return;
    }
    resource.children_mut().filter(|child| is_resource(child)).for_each(remove);
    for set in resource.children_mut().filter(|set| is_request(set)) {
        set.retain(|pair| !is_role(pair));
    }
    resource.retain(|set| !is_request(set) || set.children().next().is_some());
}

/// The outermost resources at or below an element that wait for a restart.
pub fn pending(element: &Element) -> Vec<&str> {
    if has_request(element) {
        return element.id().into_iter().collect();
    }
    element.children().filter(|child| is_resource(child)).flat_map(pending).collect()
}

/// [`pending`] for a whole CIB.
pub fn pending_in(cib: &Element) -> Vec<&str> {
    cib.at(&["configuration", "resources"]).map(pending).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;

    const RESOURCES: &str = "<resources><group id='g'><primitive id='a'><meta_attributes id='a-m'>\
        <nvpair id='a-r' name='target-role' value='Started'/></meta_attributes></primitive></group>\
        <primitive id='p'/></resources>";

    #[test]
    fn removing_a_request_restores_the_configuration() {
        let before = parse(RESOURCES).unwrap();
        let mut resources = before.clone();
        for _ in 0..2 {
            request(resources.find_id_mut("g").unwrap());
        }
        assert_eq!(pending(&resources), ["g"]);
        assert_eq!(resources.find_id("cli-restart-a").unwrap().children().count(), 1);
        remove(&mut resources);
        assert_eq!(resources, before);
    }

    #[test]
    fn an_attribute_that_was_added_meanwhile_is_kept() {
        let mut resources = parse(RESOURCES).unwrap();
        request(resources.find_id_mut("p").unwrap());
        let added = Element::new("nvpair").with("id", "added").with("name", "priority");
        resources.find_id_mut("cli-restart-p").unwrap().push(added);
        remove(&mut resources);
        assert!(pending(&resources).is_empty() && resources.find_id("added").is_some());
    }
}
