//! Checks changed parameters of running LVS directors with the parser of their agent.

use crm_core::cib::Element;
use crm_language::configuration::Configuration;
use crm_lvs::config::from_parameters;
use crm_lvs::config::names::Names;

use crate::predict::as_it_is;

/// A director whose parameters differ between two configurations and are invalid in the second, with the reason.
/// `is_running` selects the directors that count.
pub(crate) fn newly_invalid(
    before: &Configuration,
    after: &Configuration,
    is_running: impl Fn(&str) -> bool,
) -> Option<(String, String)> {
    let is_changed_director = |element: &&Element| {
        let earlier = element.id().and_then(|id| before.find_resource(id));
        let is_director =
            element.attr("provider") == Some("crm") && element.attr("type") == Some("ipvs");
        is_director && earlier.is_some_and(|old| old.element != *element)
    };
    let resources = after.root().child("resources")?.descendants();
    let changed: Vec<&str> =
        resources.filter(is_changed_director).filter_map(Element::id).collect();

    for id in changed.into_iter().filter(|id| is_running(id)) {
        // An older mistake must not block a stop, or the next step of its correction.
        if let Some(reason) = mistake(after, id)
            && mistake(before, id).is_none()
        {
            return Some((id.into(), reason));
        }
    }
    None
}

fn mistake(configuration: &Configuration, id: &str) -> Option<String> {
    let cluster = as_it_is(&configuration.document()).ok()?;
    let director = cluster.all_resources().find(|&rsc| &*cluster[rsc].xml_id == id)?;
    let parameters = cluster.params(director, None);

    // Without it, the director reads a file.
    parameters.get("virtual")?;
    let result = from_parameters(|name| parameters.get(name), &Names::of_this_host());
    result.err().map(|note| note.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_weight(weight: &str) -> Configuration {
        let cib = format!(
            "<cib validate-with='pacemaker-3.9'><configuration><resources>\
             <primitive id='lvs' class='ocf' provider='crm' type='ipvs'><instance_attributes id='i'>\
             <nvpair id='v' name='virtual' value='10.0.0.1:80'/><nvpair id='r' name='real' value='10.0.0.2*{weight}'/>\
             </instance_attributes></primitive></resources></configuration></cib>"
        );
        Configuration::new(&crm_core::cib::parse(&cib).unwrap())
    }

    #[test]
    fn only_a_new_mistake_of_a_running_director_counts() {
        let [valid, mistyped] = ["1", "1,10.0.0.3"].map(with_weight);

        assert!(newly_invalid(&valid, &mistyped, |_| true).is_some_and(|(id, _)| id == "lvs"));
        assert_eq!(newly_invalid(&valid, &mistyped, |_| false), None);
        assert_eq!(newly_invalid(&valid, &with_weight("2"), |_| true), None);
        assert_eq!(newly_invalid(&mistyped, &with_weight("x"), |_| true), None);
    }
}
