//! Constraints: XML to entries that name exactly the resources they are about.
//!
//! Sets, tags, templates and patterns are expanded here; a constraint that names something that
//! does not exist is reported and left out, the others count.

mod colocation;
mod location;
mod order;
mod targets;
mod tickets;

use crate::Score;
use crate::cib::Element;
use crate::rules::{Rule, any_passes};
use crate::scheduler::input::{Document, Input, today};
use crate::scheduler::model::{Severity, Subject};

use super::Constraints;
use targets::Finder;

/// Reads all constraints in document order.
pub(super) fn load(constraints: &mut Constraints, input: &Input<'_>) {
    let today = today(input).and_then(Result::ok);
    let doc = &Document::new(today.as_ref().unwrap_or(input.cib), input.recorded);
    let Some(section) = doc.section("constraints") else { return };
    let finder = Finder::new(constraints);
    for element in section.children() {
        let Some(id) = element.id() else {
            let kind = element.name();
            let text = format!("Ignoring <{kind}> constraint without an id");
            constraints.run.say(Severity::ConfigError, Subject::Cluster, text);
            continue;
        };
        if !is_active(constraints, doc, element) {
            continue;
        }
        let reader = Reader { doc, finder: &finder, element, id };
        match element.name() {
            "rsc_location" => reader.location(constraints),
            "rsc_colocation" => reader.colocation(constraints),
            "rsc_order" => reader.ordering(constraints),
            "rsc_ticket" => reader.ticket(constraints),
            _ => {}
        }
    }
}

/// One constraint being read.
struct Reader<'r, 'a> {
    doc: &'r Document<'a>,
    finder: &'r Finder,
    element: &'a Element,
    id: &'a str,
}

impl Reader<'_, '_> {
    /// Reports an error in this constraint.
    fn complain(&self, constraints: &mut Constraints, text: String) {
        constraints.run.say(Severity::ConfigError, Subject::object(self.id), text);
    }

    /// Reports that one word of it is wrong.
    fn complain_of(&self, word: &str, constraints: &mut Constraints, text: String) {
        constraints.run.say(Severity::ConfigError, Subject::word(self.id, word), text);
    }

    /// A score; none, and a complaint, if it is no score at all and such a constraint does not count
    /// (N-9).
    fn readable(&self, constraints: &mut Constraints, text: &str) -> Option<Score> {
        let score = constraints.options.readable_score(text);
        if score.is_none() && constraints.release.constraints_must_be_readable() {
            let id = self.id;
            self.complain_of(
                text,
                constraints,
                format!("Ignoring constraint '{id}': '{text}' is not a score"),
            );
            return None;
        }
        Some(score.unwrap_or_default())
    }
}

/// A `lifetime` with rules of which none passes switches a constraint off.
fn is_active<'a>(constraints: &mut Constraints, doc: &Document<'a>, element: &'a Element) -> bool {
    let Some(lifetime) = element.child("lifetime") else { return true };
    let rules: Vec<Rule> =
        lifetime.children_named("rule").map(|r| Rule::parse(r, &|e| doc.resolve(e))).collect();
    let outcome = any_passes(&rules, &constraints.rule_context());
    if let Some(at) = outcome.next_change {
        constraints.run.recheck(at);
    }
    outcome.holds
}
