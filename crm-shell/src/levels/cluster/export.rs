//! What `cluster export` changes or reports so that Pacemaker 2 and Corosync can use its files.

use crm_core::cib::Element;
use crm_core::scheduler::model::{Release, older_name};
use crm_tools::cluster_conf::entries;

/// Gives cluster properties the names that every release of Pacemaker knows. Where both names are set, the newer
/// one was in force.
pub(crate) fn use_older_names(document: &mut Element) {
    let Some(sets) = document.at_mut(&["configuration", "crm_config"]) else { return };
    let renamed = |pair: &Element| older_name(pair.attr("name")?);
    let taken: Vec<&str> =
        sets.children().flat_map(Element::children).filter_map(renamed).collect();
    for set in sets.children_mut() {
        set.retain(|pair| pair.attr("name").is_none_or(|name| !taken.contains(&name)));
        for pair in set.children_mut() {
            if let Some(name) = renamed(pair) {
                pair.set_attr("name", name);
            }
        }
    }
}

/// The daemon always encrypts; Corosync does so only when its configuration asks for it, and only with knet.
pub(crate) fn with_encryption(conf: &str) -> String {
    let all = entries(conf);
    let value = |path: &str| all.iter().find(|entry| entry.path == path).map(|entry| &*entry.value);
    let is_set =
        ["totem.crypto_cipher", "totem.crypto_hash", "totem.secauth"].map(value) != [None; 3];
    let is_key = |path: &str| path.strip_prefix("totem.").is_some_and(|key| !key.contains('.'));
    let Some(first) =
        all.iter().find(|entry| is_key(&entry.path)).filter(|_| !is_set && is_knet(conf))
    else {
        return conf.to_string();
    };
    let mut lines: Vec<&str> = conf.lines().collect();
    lines.insert(first.line + 1, "    crypto_cipher: aes256\n    crypto_hash: sha256");
    lines.join("\n") + "\n"
}

fn is_knet(conf: &str) -> bool {
    entries(conf).iter().all(|entry| entry.path != "totem.transport" || entry.value == "knet")
}

/// What will not work under Pacemaker and Corosync, a sentence each.
pub(crate) fn obstacles(document: &Element, conf: &str) -> Vec<String> {
    let mut all = Vec::new();
    if Release::of(document) == Release::V3 {
        all.push(format!(
            "the CIB has the schema {}, which needs Pacemaker 3. For Pacemaker 2, run 'crm configure schema \
             pacemaker-3.9' and export again",
            document.attr("validate-with").unwrap_or_default()
        ));
    }
    let resources = document.at(&["configuration", "resources"]).into_iter();
    let own =
        resources.flat_map(Element::descendants).filter(|e| e.attr("provider") == Some("crm"));
    let own: Vec<String> = own
        .map(|e| {
            format!(
                "{} (ocf:crm:{})",
                e.id().unwrap_or_default(),
                e.attr("type").unwrap_or_default()
            )
        })
        .collect();
    if !own.is_empty() {
        all.push(format!(
            "Pacemaker cannot run {}: agents of the provider crm are built into this program. Replace them with \
             agents of the package resource-agents before you switch",
            own.join(", ")
        ));
    }
    if !is_knet(conf) {
        all.push(
            "Corosync encrypts only with 'transport: knet': its traffic will be in plain text"
                .into(),
        );
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(schema: &str, configuration: &str) -> Element {
        let text = format!(
            "<cib validate-with='{schema}'><configuration>{configuration}</configuration></cib>"
        );
        crm_core::cib::parse(&text).unwrap()
    }

    #[test]
    fn properties_get_their_older_names_and_keep_the_value_in_force() {
        let mut cib = document(
            "pacemaker-3.9",
            "<crm_config><cluster_property_set id='s'><nvpair id='a' name='stonith-timeout' value='10s'/>\
             <nvpair id='b' name='fencing-timeout' value='90s'/><nvpair id='c' name='stonith-action' value='off'/>\
             </cluster_property_set></crm_config>",
        );
        use_older_names(&mut cib);
        let pairs: Vec<_> =
            cib.descendants().filter_map(|e| e.attr("name").zip(e.attr("value"))).collect();
        assert_eq!(pairs, [("stonith-timeout", "90s"), ("stonith-action", "off")]);
        assert_eq!(obstacles(&cib, ""), [""; 0]);
    }

    #[test]
    fn the_schema_and_built_in_agents_are_reported() {
        let resources = "<resources><group id='g'><primitive id='d2' class='ocf' provider='crm' type='Dummy'/>\
                         <primitive id='d3' class='ocf' provider='heartbeat' type='Dummy'/></group></resources>";
        let all = obstacles(&document("pacemaker-4.0", resources), "");
        assert!(
            all[0].contains("pacemaker-4.0") && all[1].contains("run d2 (ocf:crm:Dummy):"),
            "{all:?}"
        );
    }

    #[test]
    fn corosync_is_told_to_encrypt_where_it_can() {
        let conf = "totem {\n    version: 2\n}\n";
        let encrypted = with_encryption(conf);
        assert!(entries(&encrypted).iter().any(|e| e.path == "totem.crypto_cipher"), "{encrypted}");
        assert_eq!(with_encryption(&encrypted), encrypted);
        let udp = "totem {\n    transport: udpu\n}\n";
        assert_eq!(with_encryption(udp), udp);
        assert!(obstacles(&document("pacemaker-3.9", ""), udp)[0].contains("plain text"));
    }
}
