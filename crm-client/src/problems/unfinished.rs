//! Multi-step commands whose progress is still recorded in the CIB.

use crm_core::cib::Element;
use crm_core::model::properties::written;

use super::{Code, Problem};

pub use crm_core::model::ownership::{RENAME, ROLL};

pub(super) fn check(cib: &Element) -> Vec<Problem> {
    let mut all = Vec::new();
    if let Some(values) = written::values(cib, ROLL) {
        let at = values.get("node").map(|node| format!(" at {node}")).unwrap_or_default();
        let text = format!("'crm cluster roll' is unfinished{at}");
        let help =
            "if it is no longer running, repeat it to continue, or run 'crm cluster roll --abort'";
        all.push(Problem::new(Code::CommandUnfinished, "", text, help));
    }
    if let Some(values) = written::values(cib, RENAME) {
        let [from, to] = ["from", "to"].map(|name| values.get(name).copied().unwrap_or_default());
        let text = format!("'crm node rename {from} {to}' is unfinished");
        let help = "if it is no longer running, repeat it to continue; that also restores maintenance-mode";
        all.push(Problem::new(Code::CommandUnfinished, "", text, help));
    }
    all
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
