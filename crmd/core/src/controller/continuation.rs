//! A minority continues after an operator has confirmed that all other nodes are off.
//!
//! The confirmations already let it open an era. What it lacks is the ring's quorum, so every member tells its ring.

use std::collections::BTreeSet;

use crm_messaging::group::NodeId;

use super::Effect;
use super::context::Context;
use super::events::FencedNode;
use super::outbox::Outbox;
use super::requests::{Asker, answer};

/// On every member: a client has asked to continue. Only the member that `answers` reports the outcome.
pub fn on_request(cx: &Context, asker: Asker, answers: bool, out: &mut Outbox) {
    let refusal = grant(cx, out).err();
    if answers {
        answer(asker, refusal.is_none(), refusal.unwrap_or_default(), out);
    }
}

/// Lets the ring count without the absent nodes, or returns why not.
fn grant(cx: &Context, out: &mut Outbox) -> Result<(), String> {
    let is_absent = |node: &NodeId| cx.cib.is_listed(*node) && !cx.is_member(*node);
    let absent: BTreeSet<NodeId> = cx.nodes().keys().copied().filter(is_absent).collect();
    let unconfirmed = cx.cib.absent_nodes();
    if !unconfirmed.is_empty() {
        return Err(format!(
            "not confirmed as off: {}. Make sure that they are powered off, then run 'crm cluster continue'",
            cx.roster.names_of(&unconfirmed)
        ));
    }
    if absent.is_empty() {
        return Err("all nodes are online".into());
    }
    let names = cx.roster.names_of(&absent);
    out.log(
        "quorum",
        "",
        "",
        format!("continuing without {names}, confirmed as off by an operator"),
    );
    out.push(Effect::ContinueWithout(absent));
    Ok(())
}

/// Once the last absent node is confirmed as off, members under `no-quorum-policy=ignore` need no further request to
/// accept commits, because they run the resources already.
pub fn on_fenced(cx: &Context, target: &FencedNode, out: &mut Outbox) {
    if cx.cib.was_last_unconfirmed(target)
        && cx.ignores_quorum()
        && !cx.has_quorum()
        && let Err(why) = grant(cx, out)
    {
        out.warn(format!("the configuration stays read-only: {why}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::testing::*;
    use crate::replication::DownEvidence;

    fn confirm(cx: &mut Context, node: NodeId) {
        output(|out| cx.cib.rule_out(cx.now.mono, node, DownEvidence::Operator, out));
    }

    fn continues(output: &Output) -> bool {
        let mut effects = output.effects.iter();
        effects.any(|it| matches!(it, Effect::ContinueWithout(nodes) if *nodes == [N2, N3].into()))
    }

    #[test]
    fn every_absent_node_must_be_confirmed() {
        let mut cx = context_after_loss(1, &[]);
        confirm(&mut cx, N2);
        assert!(
            output(|out| assert!(grant(&cx, out).unwrap_err().contains("off: n3."))).is_empty()
        );
        confirm(&mut cx, N3);
        assert!(continues(&output(|out| grant(&cx, out).unwrap())));
    }

    #[test]
    fn confirmations_suffice_only_if_quorum_is_ignored() {
        for (policy, expected) in [("stop", false), ("ignore", true)] {
            let mut cx = context_after_loss(1, &[("no-quorum-policy", policy)]);
            [N2, N3].into_iter().for_each(|node| confirm(&mut cx, node));
            let last = FencedNode {
                host: crate::controller::cib::calls::Host::Member(N3),
                name: "n3".into(),
                is_off: true,
                confirmed_down: Some(DownEvidence::Operator),
                is_off_in_view: false,
                may_keep_running: false,
                is_dead: true,
            };
            assert_eq!(continues(&output(|out| on_fenced(&cx, &last, out))), expected);
        }
    }
}
