//! What a user with access control lists learns of a prediction.

use std::collections::BTreeSet;

use crm_assess::{Cause, Fault, Finding, Report};
use crm_core::cib::Element;
use crm_core::model::status;

use crate::access::Sight;
use crate::service::Service;

/// The note on a prediction that was made without the hidden parts.
const BLIND: &str = "Access control lists hide a part of the CIB from you, so no reliable prediction is possible: \
    more, or less, may happen than is shown.";
/// The note on a prediction whose reasons are left out.
const NO_REASONS: &str =
    "The reasons are not shown, because they may depend on what you may not read.";

const HIDDEN_FAILURE: &str = "a resource that you may not see fails";

/// How a user's access control lists affect a prediction.
pub enum Filter {
    /// They hide nothing.
    Open,
    /// The prediction was made on the whole CIB.
    Hiding {
        /// The ids of the elements that the user may not read.
        ids: BTreeSet<String>,
        /// Only the parameters of resources and the lists themselves are hidden, which no reason quotes.
        shows_reasons: bool,
    },
    /// The prediction was made on the part that the user may read.
    Blind,
}

fn ids(element: &Element) -> impl Iterator<Item = &str> {
    element.descendants().filter_map(Element::id)
}

impl Filter {
    /// The filter for a user who has read `seen`, and the whole CIB if that is more and may be used.
    pub fn new(sight: Sight, seen: &Element) -> (Filter, Option<Element>) {
        match sight {
            Sight::Whole => (Filter::Open, None),
            // Otherwise a prediction would reveal the status.
            Sight::PartOf(whole) if status::section(seen).is_some() => {
                (Filter::between(&whole, seen), Some(whole))
            }
            Sight::PartOf(_) | Sight::Part => (Filter::Blind, None),
        }
    }

    fn between(whole: &Element, seen: &Element) -> Filter {
        let mut hidden = BTreeSet::new();
        for section in whole.children() {
            let visible: BTreeSet<&str> =
                seen.child(section.name()).into_iter().flat_map(ids).collect();
            hidden.extend(ids(section).filter(|id| !visible.contains(id)));
        }
        let resources =
            whole.at(&["configuration", "resources"]).into_iter().flat_map(Element::descendants);
        let parameters = resources.filter(|element| element.name() == "instance_attributes");
        let parts = parameters.chain(whole.at(&["configuration", "acls"]));
        let unquoted: BTreeSet<&str> = parts.flat_map(|part| ids(part).chain(part.id())).collect();
        let shows_reasons = hidden.is_subset(&unquoted);
        Filter::Hiding { ids: hidden.into_iter().map(str::to_string).collect(), shows_reasons }
    }

    /// Whether the user may know of a resource, or of an instance of it.
    pub fn shows(&self, resource: &str) -> bool {
        let Filter::Hiding { ids, .. } = self else { return true };
        !ids.contains(resource.split_once(':').map_or(resource, |(id, _)| id))
    }

    /// Whether the user may read free text, as from the scheduler or the predictor, which can name anything.
    pub fn shows_reasons(&self) -> bool {
        !matches!(self, Filter::Hiding { shows_reasons: false, .. })
    }

    fn shows_faults(&self, faults: &[Fault]) -> bool {
        faults.iter().flat_map(Fault::objects).all(|name| self.shows(name))
    }

    /// What the user may know of a service.
    pub fn service(&self, mut service: Service) -> Option<Service> {
        if !self.shows_reasons() {
            service.reason = None;
            service.risk = None;
            service.evidence.doubt = None;
            service.evidence.checks.clear();
        }
        self.shows(&service.name).then_some(service)
    }

    /// What the user has to know about the filter.
    pub fn note(&self) -> Option<&'static str> {
        match self {
            Filter::Blind => Some(BLIND),
            Filter::Hiding { shows_reasons: false, .. } => Some(NO_REASONS),
            Filter::Open | Filter::Hiding { .. } => None,
        }
    }

    fn cause(&self, cause: &mut Cause) {
        if !self.shows_reasons() {
            *cause = Cause::default();
        }
    }

    /// Replaces the hidden services of a finding with their number.
    pub fn finding(&self, finding: &mut Finding) {
        let all = finding.services.len();
        finding.services.retain(|service| self.shows(service));
        let hidden = all - finding.services.len();
        finding.services.extend((hidden > 0).then(|| hidden_resources(hidden)));
        for (failure, faults) in finding.failures.iter_mut().zip(&finding.faults) {
            if !self.shows_faults(faults) {
                *failure = HIDDEN_FAILURE.into();
            }
        }
        finding.failures.dedup();
        self.cause(&mut finding.cause);
    }

    pub fn report(&self, report: &mut Report) {
        report.findings.iter_mut().for_each(|finding| self.finding(finding));
        report.services.retain(|summary| self.shows(&summary.service));

        report.scenarios.retain(|scenario| self.shows_faults(&scenario.faults));
        let visible: BTreeSet<&String> =
            report.scenarios.iter().map(|scenario| &scenario.failure).collect();
        for summary in report.services.iter_mut().filter(|_| !self.shows_reasons()) {
            let failures = summary.fatal.iter_mut().chain(&mut summary.failure);
            for failure in failures.filter(|failure| !visible.contains(&**failure)) {
                *failure = HIDDEN_FAILURE.into();
            }
        }

        for scenario in &mut report.scenarios {
            scenario.impacts.retain(|impact| self.shows(&impact.service));
            for impact in &mut scenario.impacts {
                impact.restarted.retain(|resource| self.shows(resource));
                self.cause(&mut impact.cause);
            }
        }

        if !self.shows_reasons() {
            report.assumptions.clear();
        }
        // Unlike a reason, a warning of the scheduler can name a set of parameters.
        if matches!(self, Filter::Hiding { .. }) {
            report.warnings.clear();
        }
        report.warnings.extend(self.note().map(str::to_string));
        report.resilient &= !matches!(self, Filter::Blind);
    }
}

/// As `2 resources that you may not see`.
pub fn hidden_resources(count: usize) -> String {
    format!("{count} resource{} that you may not see", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::problems::{Code, Problem};

    #[test]
    fn a_problem_is_hidden_for_its_objects_or_for_its_free_text() {
        let filter = Filter::Hiding { ids: ["app".to_string()].into(), shows_reasons: false };
        let is_hidden = |mut problem: Problem| {
            problem.restrict(&filter);
            problem.text != "text"
        };
        let unconfirmed = Problem::new(Code::FencingUnconfirmed, "n2", "text", []);

        assert!(!is_hidden(unconfirmed.clone()));
        assert!(is_hidden(Problem { related: vec!["app".into()], ..unconfirmed }));
        assert!(is_hidden(Problem::new(Code::ResourceStopped, "db", "text", [])));
    }
}
