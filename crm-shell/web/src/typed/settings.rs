//! Nodes, properties and defaults, tags, alerts, the fencing topology and ACLs.

use crm_core::cib::Element;

use super::places::{
    Attr, Flag, Id, List, META, Names, One, OwnPairs, PARAMETERS, Place, Tag, UTILIZATION, Values,
};

kinds!(AclRoleKind: Role "role");
kinds!(AclSubjectKind: AclTarget "acl_target", AclGroup "acl_group");

part! {
    /// The permanent attributes and the capacity of a node.
    NodeEntry {} {
        /// The name of the node. In a request it may be left out.
        id: Option<String> = Id,
        description: Option<String> = Attr("description"),
        attributes: Values = PARAMETERS,
        utilization: Values = UTILIZATION,
    }
}

part! {
    /// Cluster properties, or the defaults of resources or operations.
    Settings {
        values: Values = OwnPairs,
    } {}
}

part! {
    /// A name for several resources.
    ResourceTag {
        resources: Vec<String> = Names("obj_ref", "id"),
    } {
        /// In a request it may be left out.
        id: Option<String> = Id,
    }
}

part! {
    AlertRecipient {
        value: String = Attr("value"),
    } {
        description: Option<String> = Attr("description"),
        attributes: Values = PARAMETERS,
        meta: Values = META,
    }
}

part! {
    SelectedAttributes {} {
        /// By default all.
        names: Vec<String> = Names("attribute", "name"),
    }
}

part! {
    /// The events that an alert is about.
    AlertSelection {} {
        nodes: bool = Flag("select_nodes"),
        fencing: bool = Flag("select_fencing"),
        resources: bool = Flag("select_resources"),
        attributes: Option<SelectedAttributes> = One("select_attributes"),
    }
}

/// The recipients of an alert. A new one is numbered, as in the language.
struct Recipients;

impl Place<Vec<AlertRecipient>> for Recipients {
    fn read(&self, alert: &Element) -> Vec<AlertRecipient> {
        List("recipient", &["value"]).read(alert)
    }

    fn write(&self, recipients: &Vec<AlertRecipient>, alert: &mut Element) {
        List("recipient", &["value"]).write(recipients, alert);
        let before = alert.clone();
        let ids =
            (1..).map(|number| format!("{}-recipient-{number}", before.id().unwrap_or_default()));
        let unnamed =
            alert.children_mut().filter(|it| it.name() == "recipient" && it.id().is_none());
        for (recipient, id) in unnamed.zip(ids.filter(|id| before.find_id(id).is_none())) {
            recipient.set_attr("id", id);
        }
    }
}

part! {
    /// A program that runs when something happens.
    Alert {
        path: String = Attr("path"),
    } {
        /// In a request it may be left out.
        id: Option<String> = Id,
        description: Option<String> = Attr("description"),
        attributes: Values = PARAMETERS,
        meta: Values = META,
        select: Option<AlertSelection> = One("select"),
        recipients: Vec<AlertRecipient> = Recipients,
    }
}

part! {
    /// It has a target, a pattern, or an attribute with its value.
    FencingLevel {
        /// From "1" to "9". The levels of a node are tried in this order.
        index: String = Attr("index"),
        /// Separated by commas. All must succeed.
        devices: String = Attr("devices"),
    } {
        target: Option<String> = Attr("target"),
        target_pattern: Option<String> = Attr("target-pattern"),
        target_attribute: Option<String> = Attr("target-attribute"),
        target_value: Option<String> = Attr("target-value"),
    }
}

part! {
    /// Which devices fence a node, in which order.
    FencingTopology {
        levels: Vec<FencingLevel> = List("fencing-level", &["target", "target-pattern", "target-value", "index"]),
    } {}
}

part! {
    /// It has an XPath, a reference or an object type.
    AclPermission {
        /// `read`, `write` or `deny`.
        access: String = Attr("kind"),
    } {
        xpath: Option<String> = Attr("xpath"),
        reference: Option<String> = Attr("reference"),
        object_type: Option<String> = Attr("object-type"),
        attribute: Option<String> = Attr("attribute"),
        description: Option<String> = Attr("description"),
    }
}

part! {
    AclRole {
        kind: AclRoleKind = Tag,
    } {
        /// In a request it may be left out.
        id: Option<String> = Id,
        description: Option<String> = Attr("description"),
        permissions: Vec<AclPermission> = List("acl_permission", &["xpath", "reference", "object-type"]),
    }
}

part! {
    /// The roles of a user or a group.
    AclSubject {
        kind: AclSubjectKind = Tag,
    } {
        /// In a request it may be left out.
        id: Option<String> = Id,
        /// The name of the user or group, if it is not the ID.
        name: Option<String> = Attr("name"),
        roles: Vec<String> = Names("role", "id"),
    }
}

choice!(Acl: AclRole "acl_role", AclSubject _);
