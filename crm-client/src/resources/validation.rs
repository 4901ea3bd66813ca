//! The checks of `crm configure`, for commands that change one value.

use crm_core::rules::Moment;
use crm_language::agents::Agents;
use crm_language::check::{self, Context, Finding};
use crm_language::configuration::Configuration;

/// What the checks find after a change of one object and did not find before. Problems that were there already do not
/// stand in the way of an unrelated change.
pub fn new_findings(
    before: &Configuration,
    after: &Configuration,
    id: &str,
    agents: &mut dyn Agents,
) -> Vec<Finding> {
    let mut findings = |configuration: &Configuration, other: &Configuration| {
        let mut context = Context { configuration, agents: &mut *agents };
        let mut all = check::schema(configuration);
        if all.is_empty() {
            all = check::cluster(configuration, Moment::now());
        }
        if let Some(object) = configuration.find(id) {
            all.extend(check::semantic(&mut context, &object));
        }
        all.extend(check::unique(&mut context, other));
        all
    };
    let mut found = findings(after, before);
    if !found.is_empty() {
        let known = findings(before, after);
        found.retain(|finding| known.iter().all(|old| old.text != finding.text));
    }
    found.iter_mut().for_each(|finding| finding.blocks &= !finding.is_tolerated_alone);
    found
}
