//! The meta attribute that names a command for root. A role that may only change meta attributes must not gain that.

use std::collections::BTreeSet;

use crate::cib::Element;

/// The meta attribute that names the readiness check of a resource.
pub const READINESS_COMMAND: &str = "readiness-command";

/// The commands that a configuration defines. Only a user who may write the section `resources` can add one.
///
/// A value that reaches the attribute in another way, as through `id-ref`, is not among them and must not be run.
pub fn readiness_commands(cib: &Element) -> BTreeSet<&str> {
    let elements = cib.child("configuration").into_iter().flat_map(Element::descendants);
    let pairs = elements.filter(|element| element.attr("name") == Some(READINESS_COMMAND));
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

        for permission in ["//meta_attributes", "//primitive"] {
            assert!(!is_allowed(permission, READINESS_COMMAND, READINESS_COMMAND, "/bin/false"));
            assert!(!is_allowed(permission, "description", READINESS_COMMAND, "/bin/true"));
            assert!(is_allowed(permission, READINESS_COMMAND, "description", "removed"));
        }
        assert!(is_allowed("//resources", "description", READINESS_COMMAND, "/bin/false"));
    }
}
