//! Logs cluster events with their priorities and the fields that docs/guide/what-happened.md documents.

use crm_api::proto::Event;
use crm_service::journal::{Priority, ROUTINE};
use tracing::Level;

/// `action`: that of the operation whose result the event reports.
fn priority(event: &Event, action: Option<&str>) -> Priority {
    match (event.kind.as_str(), event.failed) {
        ("operation" | "fencing" | "commit", true) => Priority::Error,
        (_, true) | ("fencing", false) => Priority::Warning,
        ("transition" | "attribute", false) => Priority::Informational,
        _ if matches!(action, Some("monitor" | "notify" | "cancel" | "delete")) => {
            Priority::Informational
        }
        _ => Priority::Notice,
    }
}

/// `operation`: the action and exit code, if the event reports a result.
pub(crate) fn log_event(event: &Event, operation: Option<(&str, i32)>) {
    let (action, rc) = operation.unzip();
    // The target and the level of an entry must be constants.
    macro_rules! log {
        ($target:expr, $level:expr) => {
            tracing::event!(
                target: $target,
                $level,
                {
                    crm.kind = event.kind.as_str(),
                    crm.node = event.node.as_str(),
                    crm.resource = event.resource.as_str(),
                    crm.action = action,
                    crm.rc = rc,
                    crm.transition = (event.transition > 0).then_some(event.transition),
                    crm.failed = event.failed.then_some(1),
                },
                "{}: {}",
                event.kind,
                event.text
            )
        };
    }
    match priority(event, action) {
        Priority::Error => log!(module_path!(), Level::ERROR),
        Priority::Warning => log!(module_path!(), Level::WARN),
        Priority::Notice => log!(module_path!(), Level::INFO),
        // An agent may report a new value with every monitor. The history has them all.
        _ if event.is_routine() => log!(module_path!(), Level::DEBUG),
        _ => log!(ROUTINE, Level::INFO),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_and_fencing_are_at_least_warnings() {
        for (kind, action, failed, expected) in [
            ("operation", Some("monitor"), true, Priority::Error),
            ("fencing", None, true, Priority::Error),
            ("fencing", None, false, Priority::Warning),
            ("membership", None, true, Priority::Warning),
            ("quorum", None, true, Priority::Warning),
            ("membership", None, false, Priority::Notice),
            ("operation", Some("stop"), false, Priority::Notice),
            ("operation", Some("monitor"), false, Priority::Informational),
            ("transition", None, false, Priority::Informational),
        ] {
            let event = Event { kind: kind.into(), failed, ..Event::default() };
            assert_eq!(priority(&event, action), expected, "{kind} {action:?}");
        }
    }
}
