//! What the skill level keeps people from.

use crate::level::Level;
use crate::settings::Options;
use crate::table::EVERYWHERE;

/// Levels in which an operator has nothing to do.
const FOR_ADMINISTRATORS: &[Level] = &[
    Level::Configure,
    Level::Cib,
    Level::Corosync,
    Level::Site,
    Level::Script,
    Level::Template,
    Level::Assist,
    Level::Sbd,
    Level::Repair,
];

/// Commands for experts.
const FOR_EXPERTS: &[(Level, &[&str])] =
    &[(Level::Configure, &["role", "user", "acl_target", "rsctest"]), (Level::Cluster, &["run"])];

/// The skill that a command needs and that was not chosen.
pub fn missing(options: &Options, level: Level, command: &str) -> Option<&'static str> {
    let skill = options.value("skill_level");
    if EVERYWHERE.iter().any(|everywhere| everywhere.name == command) {
        return None;
    }
    let expert = level == Level::CibStatus
        || FOR_EXPERTS.iter().any(|(at, names)| *at == level && names.contains(&command));
    match skill.as_str() {
        "administrator" if expert => Some("expert"),
        "operator" if expert => Some("expert"),
        "operator" if FOR_ADMINISTRATORS.contains(&level) => Some("administrator"),
        _ => None,
    }
}
