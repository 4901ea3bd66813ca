//! The distribution's DRBD unit, which competes with the agent.

use std::collections::BTreeMap;

use crm_api::unit_query::Units;
use crm_core::agents::{Facts, Manages};
use crm_core::scalar::step::Step;
use crm_core::scheduler::model::RscIx;

use super::{Assessment, Code, Problem, Survey, is_probed_on};

pub(super) const UNIT: &str = "drbd.service";

pub(super) fn is_drbd(assessment: &Assessment, resource: RscIx) -> bool {
    Facts::of(&assessment.cluster[resource].agent).manages == Manages::Drbd
}

pub(super) fn check(
    assessment: &Assessment,
    resource: RscIx,
    found: &BTreeMap<String, Units>,
    survey: &mut Survey,
) {
    let id = &*assessment.cluster[resource].xml_id;

    for (node, units) in found {
        let is_enabled = units.get(UNIT).is_some_and(|settings| settings.enabled);
        if is_enabled && is_probed_on(assessment, resource, node) {
            let text = format!(
                "{UNIT} is enabled on {node}: systemd starts and stops DRBD, although the cluster manages it as {id}"
            );
            let disable = Step::repair(format!("systemctl disable {UNIT}")).on(node);
            survey
                .problems
                .push(Problem::new(Code::UnitEnabled, id, text, [disable]).with_nodes([node]));
        }
    }
}
