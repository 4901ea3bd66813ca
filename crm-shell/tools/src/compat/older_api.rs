//! Fits XML output to the API schema that Pacemaker 3.0.0 has left on this machine. pcs validates against it.

use crm_core::cib::Element;

use crm_client::neighbours::leftover_api_version;

/// The minor version of the API that Pacemaker 3.0.2 prints.
const NEWEST: u32 = 42;

/// The attributes that were added after Pacemaker 3.0.0, by element. Each repeats an older attribute.
const ADDED: [(&str, &str); 4] = [
    ("resource", "removed"),
    ("resource_history", "removed"),
    ("cluster_options", "fencing-enabled"),
    ("cluster_options", "fencing-timeout-ms"),
];

/// Removes from a `pacemaker-result` document what the installed schema does not allow.
pub(super) fn conform(document: &mut Element) {
    if document.attr("api-version") == Some(&format!("2.{NEWEST}"))
        && let Some(installed) = leftover_api_version()
    {
        lower(document, installed);
    }
}

fn lower(document: &mut Element, installed: u32) {
    if installed < NEWEST {
        document.set_attr("api-version", format!("2.{installed}"));
        remove_added(document);
    }
}

fn remove_added(element: &mut Element) {
    for (tag, attribute) in ADDED {
        if element.name() == tag {
            element.remove_attr(attribute);
        }
    }
    element.children_mut().for_each(remove_added);
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::lower;

    #[test]
    fn attributes_that_the_installed_schema_lacks_are_removed() {
        let new = "<pacemaker-result api-version='2.42'><cluster_options fencing-enabled='true' \
            fencing-timeout-ms='1' stonith-enabled='true'/><group><resource orphaned='false' removed='false'/>\
            </group><resource_history orphan='false' removed='false'/></pacemaker-result>";
        let old = "<pacemaker-result api-version='2.38'><cluster_options stonith-enabled='true'/><group>\
            <resource orphaned='false'/></group><resource_history orphan='false'/></pacemaker-result>";
        for (installed, wanted) in [(38, old), (42, new), (43, new)] {
            let mut document = parse(new).unwrap();
            lower(&mut document, installed);
            assert_eq!(document, parse(wanted).unwrap());
        }
    }
}
