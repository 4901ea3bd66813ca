//! Findings about the configuration. They have the type of problems, but they fail no health check and raise no alarm.

use std::collections::BTreeSet;

use crm_core::scalar::step::Step;
use crm_language::agents::Agents;
use crm_language::check::{self, Context};
use crm_language::configuration::Configuration;
use crm_language::lint::{self, Rule};

use super::{Code, Problem};

/// What `crm lint` finds. The texts do not name their subjects.
pub fn lint(configuration: &Configuration, agents: &mut dyn Agents) -> Vec<Problem> {
    let convert = |found: lint::Finding| {
        Problem::new(Code::Lint(found.rule), &found.object, found.text, found.steps)
    };
    lint::check(configuration, agents).into_iter().map(convert).collect()
}

/// The errors that `crm configure verify` finds in single objects.
pub fn verify(configuration: &Configuration, agents: &mut dyn Agents) -> Vec<Problem> {
    let mut context = Context { configuration, agents };
    let mut all = Vec::new();

    for object in configuration.objects() {
        for found in check::semantic(&mut context, &object) {
            if found.blocks {
                let remark = found.help.map(Step::remark);
                all.push(Problem::new(Code::Invalid, object.id, found.text, remark));
            }
        }
    }
    all
}

/// A finding of `crm assess`. Its subject is the first of its services.
pub fn weak_point(found: &crm_assess::Finding) -> Problem {
    let service = found.services.first().map_or("", String::as_str);
    let text = format!("{}: {}", crm_assess::headline(found), found.cause.reasons.join("; "));
    Problem::new(Code::WeakPoint, service, text, found.cause.remedies.clone())
}

/// Removes the advice that repeats one of the `known` findings of a running cluster.
pub fn remove_known<'a>(advice: &mut Vec<Problem>, known: impl IntoIterator<Item = &'a Problem>) {
    let known: BTreeSet<(Code, Option<&str>)> =
        known.into_iter().map(|finding| (finding.code, finding.subject.as_deref())).collect();

    advice.retain(|finding| {
        let is_known = |code| known.contains(&(code, finding.subject.as_deref()));
        match finding.code {
            // The cluster's state and the members' units decide these.
            Code::Lint(
                Rule::NoFencing | Rule::UnitEnabled | Rule::Maintenance | Rule::Unmanaged,
            ) => false,
            Code::Lint(Rule::ShortStop) => !is_known(Code::UnitTimeout),
            code => !is_known(code),
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_is_dropped_only_for_the_subject_that_has_the_same_finding() {
        let finding = |code, subject| Problem::new(code, subject, "", []);
        let known = [finding(Code::UnitTimeout, "a"), finding(Code::Lint(Rule::ShortStart), "a")];
        let mut advice = vec![
            finding(Code::Lint(Rule::ShortStop), "a"),
            finding(Code::Lint(Rule::ShortStart), "a"),
            finding(Code::Lint(Rule::NoMonitor), "a"),
            finding(Code::Lint(Rule::ShortStop), "b"),
        ];
        let wanted = advice[2..].to_vec();

        remove_known(&mut advice, &known);

        assert_eq!(advice, wanted);
    }
}
