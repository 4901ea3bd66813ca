//! The journal of the systemd units that resources manage. No agent logs for them.

use crm_language::Kind;
use crm_language::configuration::Configuration;
use crm_language::units::Unit;

use super::report::output;

/// The newest lines of a unit that are read.
const MAX_LINES: &str = "--lines=5000";

/// The name of each primitive that manages a unit, and the name of that unit.
pub fn managed(configuration: &Configuration) -> Vec<(String, String)> {
    let primitives = configuration.objects().into_iter().filter(|o| o.kind == Kind::Primitive);
    primitives
        .filter_map(|o| {
            Some((o.id.to_string(), Unit::of_primitive(configuration, o.element)?.name))
        })
        .collect()
}

/// What a unit, and systemd about it, have logged on this node between two times, in milliseconds of the epoch. 0 is
/// no limit. None if there are no such lines.
pub fn journal(unit: &str, from_ms: u64, to_ms: u64) -> Option<String> {
    // The journal knows a unit only by its primary name.
    let id = crm_language::units::settings(unit).map(|settings| settings.id);
    let mut options = vec![format!("--unit={}", id.as_deref().unwrap_or(unit))];
    options.extend((from_ms > 0).then(|| format!("--since=@{}", from_ms / 1000)));
    options.extend((to_ms > 0).then(|| format!("--until=@{}", to_ms.div_ceil(1000))));
    let mut arguments = vec!["--no-pager", "--quiet", MAX_LINES];
    arguments.extend(options.iter().map(String::as_str));
    output("journalctl", &arguments)
}
