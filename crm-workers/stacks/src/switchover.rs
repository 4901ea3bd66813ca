//! Tests a new stack by moving it to another node and back.

use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome};
use crm_client::problems::Assessment;
use crm_client::resources::places::Places;
use crm_client::sys::{Hangups, Interrupts};
use crm_client::{Action, Client};
use crm_language::message::Message;

use crate::wait;

/// Moves the promoted role of a stack, and with it the rest, to a node that could take over. Only a stack that has no
/// clients yet may be tested, because each move interrupts it.
///
/// # Errors
/// The stack has not come up on one of the two nodes. It then returns to the other, and no constraint is left behind.
pub fn test(dialog: &mut dyn Dialog, resources: &[String], promotable: &str) -> Outcome {
    let assessment = wait::assess(dialog)?;
    let home = promoted_on(&assessment, promotable);
    let target = takeover_node(&assessment, promotable);
    let (Some(home), Some(target)) = (home, target) else {
        let text = format!("the switchover cannot be tested: no node can take {promotable} over");
        let help = format!("'crm why {promotable}' shows the reason. The stack stays configured");
        return Err(Message::error(text).help(help).into());
    };

    // The session may run over the address that moves, and the constraint has to be removed in any case.
    let _signals = (Hangups::ignored(), Interrupts::noted(false));
    let moved = [&target, &home].into_iter().try_for_each(|node| {
        dialog.note(format!("testing the switchover to {node}"));
        move_to(dialog, resources, promotable, node)
            .map_err(|failure| name_failed_test(failure, node))
    });

    let cleared = apply(dialog, &Action::Clear { resource: promotable.into(), node: None });
    moved.and(cleared)?;

    // The test is recorded in the status a few seconds later. If it is not, the final report shows that.
    let _ = wait::until(dialog, promotable, |assessment| {
        let service = wait::untested(assessment, resources)?;
        Some(Message::error(format!("the test of {} is not recorded yet", service.name)))
    });
    Ok(())
}

fn promoted_on(assessment: &Assessment, promotable: &str) -> Option<String> {
    let places = Places::of(&assessment.cib).running(promotable);
    places.into_iter().find(|place| place.promoted).map(|place| place.node)
}

/// The node that would take over if the present one failed.
fn takeover_node(assessment: &Assessment, promotable: &str) -> Option<String> {
    let service = assessment.services.iter().find(|service| service.has_part(promotable))?;
    service.evidence.takeover_nodes.first().cloned()
}

/// Moves the promoted role to `node`, and waits until the stack is up and protected there.
fn move_to(dialog: &mut dyn Dialog, resources: &[String], promotable: &str, node: &str) -> Outcome {
    let action = Action::Move {
        resource: promotable.into(),
        node: Some(node.into()),
        lifetime: None,
        wait: true,
    };
    apply(dialog, &action)?;

    wait::until(dialog, promotable, |assessment| wait::lack_of_protection(assessment, resources))
}

/// Applies an action. Its messages are dropped, because they are about a step that the administrator has not typed.
pub(crate) fn apply(dialog: &mut dyn Dialog, action: &Action) -> Outcome {
    let terms = dialog.begin_action();

    Client::new(dialog.access()).apply(action, terms)?;
    Ok(())
}

/// Adds to a failure's message which switchover it belongs to.
fn name_failed_test(failure: Failure, node: &str) -> Failure {
    let Failure::Message(mut message) = failure else { return failure };

    message.text = format!("the test of the switchover to {node} has failed: {}", message.text);
    Failure::Message(message)
}
