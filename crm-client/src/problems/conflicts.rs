//! What a returning node has brought and the cluster has not taken over. The configuration records it until it is resolved.

use crm_core::cib::Element;
use crm_core::model::ownership::conflict::{self, Ban, MARKER};
use crm_core::scalar::step::Step;

use super::{Code, Problem};

pub(super) fn check(cib: &Element) -> impl Iterator<Item = Problem> {
    let changes =
        conflict::listed(cib).into_iter().map(|(revision, what)| set_aside(revision, what));
    changes.chain(conflict::bans(cib).map(|ban| unpromoted(&ban)))
}

fn set_aside(revision: &str, what: &str) -> Problem {
    let steps = [
        Step::inspect(format!("crm configure history {revision}"), "shows what was taken back"),
        Step::repair(format!("crm configure undo {revision}")).provided("you want it after all"),
        Step::repair(format!("crm configure delete {MARKER}")).which("ends this warning"),
    ];
    Problem::new(Code::ConfigurationConflict, "", what, steps)
}

fn unpromoted(Ban { id, clone, nodes }: &Ban<'_>) -> Problem {
    let (text, work) = match nodes.join(", ").as_str() {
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
    let release = Step::destructive(
        format!("crm configure delete {id}"),
        "if this problem remains after that",
    );
    Problem::new(Code::PrimaryConflict, clone, text, [Step::manual(work), release])
        .with_nodes(nodes.iter().copied())
}
