//! Conflicts between the changes of two partitions, which the configuration records until they are resolved.

use crm_core::cib::Element;
use crm_core::model::ownership::conflict::{self, MARKER};

use super::{Code, Problem};

pub(super) fn check(cib: &Element) -> impl Iterator<Item = Problem> {
    let changes = conflict::listed(cib).into_iter().map(|(revision, what)| {
        let text = format!("two partitions have changed the configuration, and {what}");
        let help = format!(
            "'crm configure history {revision}' shows both versions. Repeat what is still needed, then run 'crm configure delete {MARKER}'"
        );
        Problem::new(Code::ConfigurationConflict, "", text, help)
    });
    changes.chain(conflict::restricted(cib).map(|(clone, constraint)| {
        let text = format!("two partitions have recorded different primaries of {clone}, so no other node is promoted");
        let help = format!(
            "compare the data of the nodes, and rebuild the copy that you give up. Then run 'crm configure delete {constraint}'"
        );
        Problem::new(Code::PrimaryConflict, clone, text, help)
    }))
}
