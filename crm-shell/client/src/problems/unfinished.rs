//! Multi-step commands whose progress is still recorded in the CIB.

use crm_core::cib::Element;

use super::{Code, Problem};

/// The id of the property set in which `cluster roll` records its progress.
pub const ROLL: &str = "crm-roll";
/// The same for `node rename`.
pub const RENAME: &str = "crm-rename";

pub(super) fn check(cib: &Element) -> Vec<Problem> {
    let mut all = Vec::new();
    for set in cib.at(&["configuration", "crm_config"]).into_iter().flat_map(Element::children) {
        if set.id() == Some(ROLL) {
            let at = value(set, "node").map(|node| format!(" at {node}")).unwrap_or_default();
            let text = format!("'crm cluster roll' is unfinished{at}");
            let help = "if it is no longer running, repeat it to continue, or run 'crm cluster roll --abort'";
            all.push(Problem::new(Code::CommandUnfinished, "", text, help));
        } else if set.id() == Some(RENAME) {
            let from = value(set, "from").unwrap_or_default();
            let to = value(set, "to").unwrap_or_default();
            let text = format!("'crm node rename {from} {to}' is unfinished");
            let help = "if it is no longer running, repeat it to continue; that also restores maintenance-mode";
            all.push(Problem::new(Code::CommandUnfinished, "", text, help));
        }
    }
    all
}

fn value<'a>(set: &'a Element, name: &str) -> Option<&'a str> {
    set.children().find(|pair| pair.attr("name") == Some(name))?.attr("value")
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::check;

    #[test]
    fn a_recorded_roll_is_a_problem() {
        let text = "<cib><configuration><crm_config><cluster_property_set id='other'/>\
            <cluster_property_set id='crm-roll'><nvpair id='n' name='node' value='n2'/>\
            </cluster_property_set></crm_config></configuration></cib>";
        let all = check(&parse(text).unwrap());
        assert_eq!(all.len(), 1);
        assert_eq!(all[0].text, "'crm cluster roll' is unfinished at n2");
    }
}
