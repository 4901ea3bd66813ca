//! What a returning node has brought and the cluster has not taken over. The configuration records it until it is resolved.

use crm_core::cib::Element;
use crm_core::model::ownership::conflict::{self, Ban, MARKER};

use super::{Code, Problem};

pub(super) fn check(cib: &Element) -> impl Iterator<Item = Problem> {
    let changes =
        conflict::listed(cib).into_iter().map(|(revision, what)| set_aside(revision, what));
    changes.chain(conflict::bans(cib).map(|ban| unpromoted(&ban)))
}

fn set_aside(revision: &str, what: &str) -> Problem {
    let help = format!(
        "'crm configure history {revision}' shows what was taken back, and 'crm configure undo {revision}' applies it after all. \
         Either way, 'crm configure delete {MARKER}' then ends this warning"
    );
    Problem::new(Code::ConfigurationConflict, "", what, help)
}

fn unpromoted(Ban { id, clone, nodes }: &Ban<'_>) -> Problem {
    let (text, step) = match nodes.join(", ").as_str() {
        "" => (
            format!(
                "two partitions have recorded different primaries of {clone}, so no other node is promoted"
            ),
            "compare the data of the nodes, and rebuild the copy that you give up".to_string(),
        ),
        nodes => (
            format!(
                "{clone} was promoted on both sides while the nodes were apart, so the copy on {nodes} is not promoted"
            ),
            format!("save what only {nodes} has, and make its copy equal to the primary's"),
        ),
    };
    let help = format!("{step}. If this problem remains then, run 'crm configure delete {id}'");
    Problem::new(Code::PrimaryConflict, clone, text, help)
}
