//! The rights of a host that has joined as a remote node, unless access control lists name it.
//!
//! Writing the configuration would let it run anything on the members, and the parameters of fence devices would let it
//! power them off. So it may read the rest of the CIB, and set its own attributes.

use crm_core::acl::{self, Policy};
use crm_core::cib::Element;

/// Whether access control lists are enabled and give this node roles.
pub(super) fn has_roles(cib: &Element, node: &str) -> bool {
    let lists = cib.at(&["configuration", "acls"]);
    let mut targets = lists.into_iter().flat_map(|lists| lists.children_named("acl_target"));
    acl::are_enabled(cib) && targets.any(|target| target.attr("name").or(target.id()) == Some(node))
}

pub(super) fn default_policy(cib: &Element, node: &str) -> Policy {
    let mut permissions = vec![
        ("read", "/cib".to_owned()),
        (
            "write",
            format!("/cib/configuration/nodes/node[@id='{node}'][@uname='{node}'][@type='remote']"),
        ),
        ("deny", "/cib/configuration/acls".to_owned()),
        ("deny", "/cib/configuration/alerts".to_owned()),
    ];
    let resources = cib.at(&["configuration", "resources"]).into_iter().flat_map(Element::children);
    let is_device = |template: &&Element| {
        template.name() == "template" && template.attr("class") == Some("stonith")
    };
    let templates = resources.filter(is_device).filter_map(Element::id);
    let devices =
        templates.map(|id| format!("@template='{id}'")).chain(["@class='stonith'".into()]);
    for device in devices {
        // The hosts of a device stay visible, or the status would report that nodes cannot be fenced.
        let parameters =
            format!("/cib/configuration/resources//*[{device}]/instance_attributes/nvpair");
        let harmless = ["hostlist", "pcmk_host_list", "pcmk_host_map", "pcmk_host_check"];
        let others: String = harmless.map(|name| format!("[@name!='{name}']")).concat();
        permissions.push(("deny", parameters + &others));
    }
    let permission = |(kind, path): (&str, String)| {
        Element::new("acl_permission").with("kind", kind).with("xpath", path)
    };
    let role = Element::new("acl_role").with("id", "joined");
    let role = permissions.into_iter().map(permission).fold(role, Element::with_child);
    let target = Element::new("acl_target").with("id", node);
    let target = target.with_child(Element::new("role").with("id", "joined"));
    let lists = Element::new("acls").with_child(role).with_child(target);
    let document = Element::new("cib").with_child(Element::new("configuration").with_child(lists));
    Policy::written(&document, node, |_| false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::cib::parse;
    use crm_core::model::attributes::AttributeChange;

    #[test]
    fn a_joined_host_sees_no_password_of_a_device_and_changes_only_its_attributes() {
        let set = |name: &str, value: &str| {
            format!(
                "<instance_attributes id='s-{value}'><nvpair id='p-{value}' name='{name}' value='{value}'/></instance_attributes>"
            )
        };
        let cib = parse(&format!(
            "<cib><configuration><nodes><node id='1' uname='n1'/><node id='r1' uname='r1' type='remote'/></nodes>\
             <resources><template id='t' class='stonith'>{}</template><primitive id='a' template='t'>{}</primitive>\
             <clone id='c'><primitive id='b' class='stonith'>{}{}</primitive></clone>\
             <primitive id='web' class='ocf'>{}</primitive></resources></configuration><status/></cib>",
            set("password", "hush1"),
            set("password", "hush2"),
            set("community", "hush3"),
            set("pcmk_host_list", "hosts"),
            set("ip", "address"),
        ))
        .unwrap();
        let policy = default_policy(&cib, "r1");
        let seen = policy.visible(&cib).unwrap().to_string();
        assert!(!seen.contains("value=\"hush"), "{seen}");
        assert!(seen.contains("value=\"hosts\"") && seen.contains("value=\"address\""), "{seen}");
        let may_set = |node| {
            let change =
                AttributeChange { node, name: "a", value: Some("1"), ..Default::default() };
            policy.allows_attribute(&cib, &change, false).is_ok()
        };
        assert!(may_set("r1") && !may_set("n1"));
        let mut changed = cib.clone();
        changed.find_id_mut("web").unwrap().set_attr("class", "lsb");
        assert!(policy.allows(&cib, &changed).is_err());
    }
}
