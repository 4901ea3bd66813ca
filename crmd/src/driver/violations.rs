//! Reports the invariants that this process has violated.

use crm_api::trouble::Trouble;
use crm_messaging::invariant::violations;

/// The problem of the local `node`, if any assertion has failed since the daemon started.
pub(super) fn trouble(node: &str) -> Option<Trouble> {
    let locations = violations();
    (!locations.is_empty()).then(|| Trouble::InternalError { node: node.into(), locations })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_violation_in_a_release_build_is_one_problem_however_often_it_recurs() {
        assert_eq!(trouble("n1"), None);
        // This is what the macro calls without debug assertions.
        let line = line!() + 1;
        let violate = || crm_messaging::invariant::violated(false, format_args!("a test"));
        let location = format!("{}:{line}", file!());
        let text = format!("an internal check of the daemon on n1 has failed at {location}");
        for _ in 0..2 {
            violate();
            assert_eq!(trouble("n1").unwrap().to_string(), text);
        }
    }
}
