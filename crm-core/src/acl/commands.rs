//! The meta attributes that make a node run a command as root, or send a request. A role that may only change meta
//! attributes must not gain that.

use std::collections::BTreeSet;

use crate::checks;
use crate::cib::Element;

/// The meta attribute that names the readiness check of a resource.
pub const READINESS_COMMAND: &str = "readiness-command";

/// The meta attributes to which only a user who may write the section `resources` can give a new value.
pub(super) const PRIVILEGED: [&str; 3] = [READINESS_COMMAND, checks::URL, checks::COMMAND];

/// The values that a configuration defines for such an attribute.
///
/// A value that reaches the attribute in another way, as through `id-ref`, is not among them and must not be used.
pub fn defined_values<'a>(cib: &'a Element, attribute: &str) -> BTreeSet<&'a str> {
    let elements = cib.child("configuration").into_iter().flat_map(Element::descendants);
    let sets = elements.filter(|element| element.name() == "meta_attributes");
    let pairs =
        sets.flat_map(Element::children).filter(|pair| pair.attr("name") == Some(attribute));
    pairs.filter_map(|pair| pair.attr("value")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::Policy;
    use crate::cib::parse;

    fn cib(permission: &str, name: &str, value: &str) -> Element {
        let text = format!(
            "<cib><configuration><resources><primitive id='app'><meta_attributes id='m'>\
             <nvpair id='p' name='{name}' value='{value}'/></meta_attributes></primitive></resources>\
             <acls><acl_target id='alice'><role id='r'/></acl_target><acl_role id='r'>\
             <acl_permission id='w' kind='write' xpath='{permission}'/></acl_role></acls></configuration></cib>"
        );
        parse(&text).unwrap()
    }

    #[test]
    fn a_new_command_takes_the_right_to_define_a_resource() {
        let is_allowed = |permission, old_name, new_name, new_value| {
            let before = cib(permission, old_name, "/bin/true");
            let after = cib(permission, new_name, new_value);
            Policy::written(&before, "alice", |_| false).allows(&before, &after).is_ok()
        };

        for name in ["readiness-command", "check", "check-command"] {
            for permission in ["//meta_attributes", "//primitive"] {
                assert!(!is_allowed(permission, name, name, "/bin/false"));
                assert!(!is_allowed(permission, "description", name, "/bin/true"));
                assert!(is_allowed(permission, name, "description", "removed"));
            }
            assert!(is_allowed("//resources", "description", name, "/bin/false"));
        }
    }
}
