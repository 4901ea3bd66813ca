//! Multi-step commands whose progress is still recorded in the CIB.

use crm_core::cib::Element;
use crm_core::model::properties::written;
use crm_core::scalar::step::Step;

use super::{Code, Problem};

pub use crm_core::model::ownership::{RENAME, ROLL};

const HAS_ENDED: &str = "it is no longer running";

pub(super) fn check(cib: &Element) -> Vec<Problem> {
    let mut all = Vec::new();
    if let Some(values) = written::values(cib, ROLL) {
        let at = values.get("node").map(|node| format!(" at {node}")).unwrap_or_default();
        let text = format!("a rolling operation (cluster roll) is unfinished{at}");
        let repeat = Step::manual("repeat it to continue").provided(HAS_ENDED);
        let abort = Step::repair("crm cluster roll --abort").which("ends it instead");
        all.push(Problem::new(Code::CommandUnfinished, "", text, [repeat, abort]));
    }
    if let Some(values) = written::values(cib, RENAME) {
        let [from, to] = ["from", "to"].map(|name| values.get(name).copied().unwrap_or_default());
        let text = format!("the renaming of {from} to {to} is unfinished");
        let repeat = Step::repair(format!("crm node rename {from} {to}"))
            .which("continues it, and restores maintenance-mode");
        all.push(Problem::new(Code::CommandUnfinished, "", text, [repeat.provided(HAS_ENDED)]));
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
        assert_eq!(all[0].text, "a rolling operation (cluster roll) is unfinished at n2");
    }
}
