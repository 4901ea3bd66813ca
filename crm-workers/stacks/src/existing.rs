//! Compares the values given to a wizard with the stack of the same name that the cluster already has.

use std::collections::BTreeSet;

use crm_language::configuration::Configuration;

use crate::request::{Attribute, Request};

/// Parameters whose configured value may have more words than requested: further ports, or options the wizard adds.
const EXTENSIBLE: [&str; 2] = ["virtual", "additional_parameters"];

/// A sentence for each given value that the configuration does not have. Defaults are not compared.
pub fn differences(
    request: &Request,
    configuration: &Configuration,
) -> Result<Vec<String>, String> {
    let mut differences = Vec::new();

    for Attribute { resource, name, value: wanted } in request.given_attributes() {
        let sets = ["instance_attributes", "meta_attributes"];
        match sets.into_iter().find_map(|set| configuration.value(&resource, set, &name)) {
            Some(configured) if satisfies(&name, configured, &wanted) => {}
            Some(configured) => {
                differences
                    .push(format!("{resource} has {name}=\"{configured}\", not \"{wanted}\""));
            }
            None => differences.push(format!("{resource} lacks {name}=\"{wanted}\"")),
        }
    }

    if request.given("directors").is_some() {
        // The directors are the members from which no constraint bans the address.
        let is_allowed = |node: &&String| {
            let ban = format!("{}-ip-not-on-{node}", request.text("id"));
            configuration.find(&ban).is_none()
        };
        let directors: Vec<String> = request.members.iter().filter(is_allowed).cloned().collect();
        if directors != request.nodes("directors")? {
            differences.push(format!("its directors are {}", directors.join(", ")));
        }
    }
    Ok(differences)
}

/// Whether the configured value of the attribute `name` has the wanted words, in any order.
fn satisfies(name: &str, configured: &str, wanted: &str) -> bool {
    if EXTENSIBLE.contains(&name) {
        words(configured).is_superset(&words(wanted))
    } else {
        words(configured) == words(wanted)
    }
}

/// The words of a value, without the brackets that the wizard puts around an IPv6 address before a port.
fn words(value: &str) -> BTreeSet<String> {
    value.split_whitespace().map(|word| word.replace(['[', ']'], "")).collect()
}

#[cfg(test)]
mod tests {
    use crm_core::cib;

    use super::*;

    const CIB: &str = r#"<cib><configuration><resources>
        <primitive id="lvs-ip"><instance_attributes><nvpair name="ip" value="fd00::1"/></instance_attributes></primitive>
        <primitive id="lvs-director"><instance_attributes>
            <nvpair name="virtual" value="[fd00::1]:80 [fd00::1]:443"/><nvpair name="real" value="fd00::2"/>
        </instance_attributes></primitive>
    </resources></configuration></cib>"#;

    fn compare(values: &str) -> Vec<String> {
        let values = format!("directors=all ip=fd00::1 port=80 real=fd00::2 {values}");
        let mut request = Request::parse(include_str!("vip_ipvs/vip-ipvs.wizard"), &values);
        request.members = vec!["n1".into(), "n2".into(), "n3".into()];
        differences(&request, &Configuration::new(&cib::parse(CIB).unwrap())).unwrap()
    }

    #[test]
    fn only_values_that_are_in_force_are_accepted() {
        assert_eq!(compare(""), [""; 0]);
        assert_eq!(compare("port=443"), [""; 0]);

        assert!(compare("port=8080")[0].starts_with("lvs-director has virtual="));
        assert_eq!(compare("real=fd00::3"), [r#"lvs-director has real="fd00::2", not "fd00::3""#]);
        assert_eq!(compare("scheduler=lc"), [r#"lvs-director lacks scheduler="lc""#]);
        assert_eq!(compare("directors=n1,n2"), ["its directors are n1, n2, n3"]);
    }
}
