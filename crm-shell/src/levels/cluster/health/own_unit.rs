//! The checks of the daemon's own unit on this node.

use crm_client::access::Access;
use crm_client::problems::{Code, Examination, Problem};
use crm_client::systemd::property;

use crate::unit::drop_ins;
use crate::unit::settings::{Effect, UNIT};

const ALIASES: [&str; 2] = ["corosync.service", "pacemaker.service"];

/// Adds what the unit inherits from drop-ins of Corosync and Pacemaker, and which of their names no longer reach it.
pub(super) fn examine(access: &mut dyn Access, examination: &mut Examination) {
    if !access.is_live() || crate::setup::remote::is_joined() {
        return;
    }
    let settings = match drop_ins::read(UNIT) {
        Ok(settings) => settings,
        Err(error) => {
            examination.notes.push(format!("the drop-ins of {UNIT} were not checked: {error}"));
            return;
        }
    };

    if let Some(obstacle) = drop_ins::obstacle(&settings)
        && let Ok(state) = access.state(None)
    {
        let node = &state.local_node;
        let text = format!("on {node}, {obstacle}");
        let problem = Problem::new(Code::UnitOverridden, node, text, [drop_ins::remedy().on(node)]);
        examination.assessment.problems.push(problem);
    }
    if let Some(names) = settings.inherited(Effect::ChangesSupervision) {
        examination.notes.push(format!(
            "{UNIT} inherits {names}, which changes how systemd supervises the daemon; {}",
            drop_ins::remedy()
        ));
    }

    for unit in masked_aliases() {
        examination.notes.push(format!(
            "{unit} is masked, so 'systemctl stop {unit}' succeeds and leaves the daemon running; use {UNIT}, or run \
             'systemctl unmask {unit}'"
        ));
    }
}

/// A mask replaces an alias of the unit, and systemd then takes that name for an inactive unit.
fn masked_aliases() -> impl Iterator<Item = &'static str> {
    ALIASES.into_iter().filter(|unit| property(unit, "LoadState") == "masked")
}

/// Whether neither the unit nor a timer that starts it is enabled.
pub(super) fn stays_down_at_boot() -> bool {
    let is_enabled = |unit: &str| property(unit, "UnitFileState") == "enabled";

    crm_language::units::settings("crm").is_some_and(|unit| !unit.enabled)
        && !property(UNIT, "TriggeredBy").split_whitespace().any(is_enabled)
}
