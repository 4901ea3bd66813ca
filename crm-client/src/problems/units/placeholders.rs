//! The units of daemons that the cluster has replaced. At boot, such a unit starts the real daemon, unless
//! the import has guarded it.

use std::collections::BTreeMap;

use crm_api::unit_query::Units;
use crm_core::scalar::step::Step;
use crm_core::scheduler::model::RscIx;

use super::{Assessment, Code, Problem, Survey, runs_on};

/// The unit for which a resource runs a placeholder.
pub(super) fn unit(assessment: &Assessment, resource: RscIx) -> Option<String> {
    let agent = &assessment.cluster[resource].agent;
    if agent.provider.as_deref() != Some("crm") || &*agent.kind != "check" {
        return None;
    }
    let params = assessment.cluster.params(resource, None);
    params.get("placeholder").map(|daemon| format!("{daemon}.service"))
}

pub(super) fn check(
    assessment: &Assessment,
    resource: RscIx,
    unit: &str,
    found: &BTreeMap<String, Units>,
    survey: &mut Survey,
) {
    let id = &*assessment.cluster[resource].xml_id;

    for (node, units) in found {
        let is_enabled = units.get(unit).is_some_and(|settings| settings.enabled);
        if is_enabled && runs_on(assessment, resource, node) {
            let text = format!(
                "{unit} is enabled on {node}: after a reboot, the daemon that the cluster has replaced would run beside it"
            );
            let import =
                Step::repair("crm import FILE --apply").with_placeholders(&["FILE"]).on(node);
            let disable = Step::repair(format!("systemctl disable {unit}"))
                .on(node)
                .provided("you do not repeat the import");
            survey.problems.push(
                Problem::new(Code::UnitEnabled, id, text, [import, disable]).with_nodes([node]),
            );
        }
    }
}
