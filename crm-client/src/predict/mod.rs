//! What the cluster would do. A [`Predictor`] fetches what [`crm_assess`] needs, and shows a user the permitted part of
//! its answer.

mod commit;
mod document;
mod effect;
pub mod environment;
mod outages;
mod outlook;
mod repaired;
pub mod shapes;
#[cfg(test)]
mod tests;
mod why;

use crm_assess::{Prediction, Settings};
use crm_core::cib::Element;
use crm_core::scheduler::{self, Input};

use crate::access::{Access, AccessError};
use crate::acl_filter::Filter;
pub use crate::clock::now;
pub(crate) use crate::load::Load;
use crate::problems::{Daemon, as_planned};
pub use crm_assess::{Fault, Place, Question};
pub use document::{Snapshot, Trial, agents, as_it_is, document};
pub use effect::Effect;
pub(crate) use outages::Work;
pub use outages::{Basis, Cost, Outage};
pub use outlook::{Instance, Outlook, Placement, Step};
pub(crate) use repaired::Repair;
pub use why::{Explanation, why};

/// Why there is no prediction.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The schema of the CIB is unknown.
    #[error(transparent)]
    Schema(#[from] crm_core::cib::UpgradeError),
    /// The question names a node or resource that does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The CIB is inconsistent.
    #[error("simulate: {0}")]
    Simulation(#[from] crm_assess::Error),
    /// The whole CIB cannot be read.
    #[error(transparent)]
    Access(#[from] AccessError),
}

/// Answers questions about one state of a cluster.
pub struct Predictor<'a> {
    /// The CIB as the user may read it.
    seen: &'a Snapshot,
    /// The whole CIB, if that is more and could be read.
    whole: Option<Snapshot>,
    filter: Filter,
    daemon: Option<Daemon>,
    settings: Settings,
}

impl<'a> Predictor<'a> {
    /// `cib` has just been read from `access`.
    ///
    /// # Errors
    /// The daemon has gone meanwhile.
    pub fn new(access: &mut dyn Access, cib: &'a Snapshot) -> Result<Predictor<'a>, Error> {
        let (filter, whole) = Filter::new(access.sight()?, cib);
        let whole = whole.map(Snapshot::new);
        let daemon = Daemon::ask(access);
        let settings =
            environment::settings_of(access, whole.as_ref().unwrap_or(cib), daemon.as_ref());
        Ok(Predictor { seen: cib, whole, filter, daemon, settings })
    }

    fn base(&self) -> &Snapshot {
        self.whole.as_ref().unwrap_or(self.seen)
    }

    /// The whole document for one that the user has changed.
    fn completed(&self, changed: &Element) -> Element {
        match &self.whole {
            Some(whole) => crm_core::acl::graft(whole, self.seen, changed),
            None => changed.clone(),
        }
    }

    /// A whole document with what only the daemon knows.
    fn prepared(&self, cib: &Element) -> Result<Element, Error> {
        let cib = document::upgraded(cib)?;
        let Some(daemon) = &self.daemon else { return Ok(cib) };
        Ok(as_planned(&cib, daemon))
    }

    fn ask(&self, cib: &Element, question: &Question) -> Result<Prediction, Error> {
        Ok(crm_assess::predict(
            &self.prepared(cib)?,
            self.base().recorded(),
            &self.settings,
            question,
        )?)
    }

    fn placement(&self) -> Result<Vec<Place>, Error> {
        let (cib, recorded) = (self.prepared(self.base())?, Some(self.base().recorded()));
        Ok(crm_assess::placement(&scheduler::status(&Input {
            recorded,
            ..Input::new(&cib, self.settings.now)
        })))
    }

    /// The CIB that the user has read, with another `configuration` element.
    pub fn configured(&self, configuration: &Element) -> Element {
        let mut cib = Element::clone(self.seen);
        *cib.child_or_insert("configuration") = configuration.clone();
        cib
    }

    /// What a change would cause. `changed` is the CIB that the user has read, after the change; each of `later` is
    /// committed once the cluster is stable, as in a restart. Effects that are due anyway are listed apart.
    ///
    /// # Errors
    /// The schema is unknown, or the CIB is inconsistent.
    pub fn change(&self, changed: &Element, later: &[Element]) -> Result<Outlook, Error> {
        let (mut outlook, mut last) = self.first_reaction(&self.completed(changed))?;
        for changed in later {
            let whole = self.completed(changed);
            let configuration = whole.child("configuration").unwrap_or(&whole);
            last = self.ask(&document(&last.cib, configuration)?, &Question::default())?;
            outlook.append(&last, &self.filter);
        }
        Ok(outlook.finish(self.placement()?, &last, &self.filter))
    }

    fn first_reaction(&self, whole: &Element) -> Result<(Outlook, Prediction), Error> {
        let (mut outlook, prediction) =
            (Outlook::default(), self.ask(whole, &Question::default())?);
        outlook.append(&prediction, &self.filter);
        if !outlook.effects.is_empty() {
            outlook.separate(&self.ask(self.base(), &Question::default())?.transitions);
        }
        Ok((outlook, prediction))
    }

    /// What the cluster would do if nodes or resources failed, or nodes returned.
    ///
    /// # Errors
    /// The schema is unknown, or the question names an unknown node.
    pub fn events(&self, question: &Question) -> Result<Outlook, Error> {
        let mut prediction = self.ask(self.base(), question)?;
        let mut outlook = Outlook::default();
        outlook.append(&prediction, &self.filter);
        let before = prediction.assumed_placement.take().map_or_else(|| self.placement(), Ok)?;
        Ok(outlook.finish(before, &prediction, &self.filter))
    }

    /// The state in which the cluster would settle after a change, including what the user may not read.
    ///
    /// # Errors
    /// See [`change`](Predictor::change).
    pub fn settled(&self, changed: &Element) -> Result<Element, Error> {
        Ok(self.ask(&self.completed(changed), &Question::default())?.cib)
    }

    /// The document and the settings for an assessment of all failures; none of it is filtered.
    ///
    /// # Errors
    /// The schema is unknown.
    pub fn baseline_input(&self) -> Result<(Element, Settings), Error> {
        Ok((self.prepared(self.base())?, self.settings.clone()))
    }

    /// Removes from an assessment what the user may not read.
    pub fn filter_report(&self, report: &mut crm_assess::Report) {
        self.filter.report(report);
    }

    /// Whether the user may know of a resource.
    pub fn shows(&self, resource: &str) -> bool {
        self.filter.shows(resource)
    }
}
