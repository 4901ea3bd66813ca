//! How a CIB that is to be imported differs from the configuration that the cluster has already.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crm_core::cib::{Element, upgrade};
use crm_core::model::properties::name::{MAINTAINED, MAINTENANCE};
use crm_core::model::properties::written;
use crm_language::configuration::Configuration;
use crm_language::{diff, legacy};

use crate::client::Client;
use crate::error::{Reason, Result};

/// The part of a document that an administrator has configured.
fn configured(document: &Element) -> Configuration {
    let mut document = upgrade(document).unwrap_or_else(|_| document.clone());
    written::use_older_names(&mut document);
    written::retain(&mut document, |name, value| {
        // The migration sets maintenance mode.
        !MAINTAINED.contains(&name) && name != MAINTENANCE && legacy::today(name, value).is_none()
    });
    if let Some(nodes) = document.at_mut(&["configuration", "nodes"]) {
        nodes.retain(|node| node.descendants().any(|part| part.name() == "nvpair"));
    }
    Configuration::new(&document)
}

/// The statements in which two documents differ, with `-` and `+`; none if they configure the same.
pub fn between(old: &Element, new: &Element, hidden: &[String]) -> Option<String> {
    let lines = diff::configurations(&configured(old), &configured(new), hidden);
    (!lines.trim().is_empty()).then(|| lines.trim_end().to_string())
}

/// When a file was last written.
pub fn modified(path: &Path) -> Option<SystemTime> {
    std::fs::metadata(path).and_then(|about| about.modified()).ok()
}

/// Reports that a CIB is not loaded. That is an error if it may have changes that the cluster never had.
pub(super) fn report(
    client: &mut Client<'_>,
    cluster: &Element,
    document: &Element,
    from: &Path,
) -> Result<()> {
    let Some(lines) = between(cluster, document, &client.settings.hidden) else {
        client.note("the cluster has its configuration already");
        return Ok(());
    };
    let revisions = client.access.revisions(None).map(|reply| reply.revisions).unwrap_or_default();
    // A revision has the command line as it was typed.
    let import = revisions.iter().find(|revision| revision.command.contains("cluster import"));
    let imported = import.map(|revision| UNIX_EPOCH + Duration::from_millis(revision.time_ms));
    let file = from.display();
    if modified(from).zip(imported).is_some_and(|(modified, imported)| modified < imported) {
        client.warn(format!(
            "the cluster has its configuration already (-). {file} (+) differs, but is older than the last import; only \
             --replace loads it:\n{lines}"
        ));
        return Ok(());
    }
    Err(Reason::new(format!(
        "{file} is not loaded: the cluster has another configuration already (-), from which the file (+) differs:\n{lines}"
    ))
    .help(
        "repeat this command with --replace to load the file. Otherwise the daemon, which runs now, keeps the cluster's \
         configuration, and acts on it when maintenance mode ends",
    )
    .into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(property: &str, node: &str, constraints: &str) -> Element {
        let text = format!(
            "<cib validate-with='pacemaker-3.0'><configuration><crm_config><cluster_property_set id='o'>{property}\
             </cluster_property_set></crm_config><nodes>{node}</nodes><resources><primitive id='b' class='ocf' \
             provider='heartbeat' type='Dummy'/></resources><constraints>{constraints}</constraints></configuration></cib>"
        );
        crm_core::cib::parse(&text).unwrap()
    }

    #[test]
    fn every_section_is_compared_without_what_the_cluster_writes_itself() {
        let pair = |name: &str| format!("<nvpair id='p' name='{name}' value='true'/>");
        let differs = |new: Element| between(&document("", "", ""), &new, &[]);
        for name in MAINTAINED.into_iter().chain([MAINTENANCE]) {
            assert_eq!(differs(document(&pair(name), "<node id='1' uname='n1'/>", "")), None);
        }
        let standby = format!(
            "<node id='1' uname='n1'><instance_attributes id='a'>{}</instance_attributes></node>",
            pair("standby")
        );
        let ban = "<rsc_location id='ban' rsc='b' node='n1' score='-INFINITY'/>";
        for (new, shown) in [
            (document(&pair("stop-all-resources"), "", ""), "stop-all-resources"),
            (document("", &standby, ""), "standby"),
            (document("", "", ban), "+ location ban"),
        ] {
            assert!(differs(new).unwrap().contains(shown), "{shown}");
        }
    }
}
