//! Shortens the report about a resource that does not serve. Its reasons are the answer, and its scores only bury them.

use crm_core::explain::{Origin, Reason, ResourceReport};
use crm_core::scalar::step::Step;

/// What the text has had so far.
#[derive(Default)]
struct Seen {
    operations: Vec<Reason>,
    obstacles: Vec<(String, Vec<Reason>)>,
    remedies: Vec<Step>,
}

/// Removes the scores, and the repetitions of a failed operation, an obstacle or a remedy.
pub(super) fn abridge(report: &mut ResourceReport) {
    Seen::default().report(report);
}

impl Seen {
    fn report(&mut self, report: &mut ResourceReport) {
        report.scores.clear();
        report.promotion = None;

        self.chain(if report.held.is_empty() { &mut report.because } else { &mut report.held });
        report.remedy.take_if(|remedy| !is_first(&mut self.remedies, remedy));

        report.obstacles.retain_mut(|obstacle| {
            let key = (obstacle.node.to_string(), obstacle.because.clone());
            let is_new = is_first(&mut self.obstacles, &key);
            if is_new {
                self.chain(&mut obstacle.because);
                obstacle.remedy.take_if(|remedy| !is_first(&mut self.remedies, remedy));
            }
            is_new
        });

        // The text omits the actions of a group or clone.
        if report.parts.is_empty() {
            report.actions.iter_mut().for_each(|action| self.chain(&mut action.because));
        }
        report.parts.iter_mut().for_each(|part| self.report(part));
    }

    fn chain(&mut self, chain: &mut Vec<Reason>) {
        chain.retain(|reason| {
            !matches!(reason.origin, Some(Origin::Operation { .. }))
                || is_first(&mut self.operations, reason)
        });
    }
}

/// Adds an item to those that have been seen, and returns whether it was missing.
fn is_first<T: Clone + PartialEq>(seen: &mut Vec<T>, item: &T) -> bool {
    let is_new = !seen.contains(item);
    if is_new {
        seen.push(item.clone());
    }
    is_new
}
