//! Compares the values of a repeated wizard with the stack that the cluster has.

use std::collections::BTreeSet;

use crm_language::configuration::Configuration;

use crate::request::Request;

/// Parameters that may have more words than the wizard was given: further ports, and the options that the wizard adds.
const EXTENSIBLE: [&str; 2] = ["virtual", "additional_parameters"];

/// A sentence for each given value that the configuration does not have. Defaults are not compared.
pub fn differences(
    request: &Request,
    configuration: &Configuration,
) -> Result<Vec<String>, String> {
    let mut differences = Vec::new();

    for (resource, name, wanted) in request.given_attributes() {
        let sets = ["instance_attributes", "meta_attributes"];
        match sets.into_iter().find_map(|set| configuration.value(&resource, set, &name)) {
            Some(found) if satisfies(&name, found, &wanted) => {}
            Some(found) => {
                differences.push(format!("{resource} has {name}=\"{found}\", not \"{wanted}\""));
            }
            None => differences.push(format!("{resource} lacks {name}=\"{wanted}\"")),
        }
    }

    if request.given("directors").is_some() {
        let is_allowed = |node: &&String| {
            configuration.find(&format!("{}-ip-not-on-{node}", request.text("id"))).is_none()
        };
        let found: Vec<String> = request.members.iter().filter(is_allowed).cloned().collect();
        if found != request.nodes("directors")? {
            differences.push(format!("its directors are {}", found.join(", ")));
        }
    }
    Ok(differences)
}

fn satisfies(name: &str, found: &str, wanted: &str) -> bool {
    // The wizard puts brackets around an IPv6 address before a port.
    let words = |text: &str| -> BTreeSet<String> {
        text.split_whitespace().map(|word| word.replace(['[', ']'], "")).collect()
    };

    if EXTENSIBLE.contains(&name) {
        words(found).is_superset(&words(wanted))
    } else {
        words(found) == words(wanted)
    }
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
