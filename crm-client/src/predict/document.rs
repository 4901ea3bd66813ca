//! CIB documents in the form that the scheduler reads.

use std::cell::OnceCell;
use std::ops::Deref;

use crm_core::cib::{Element, upgrade};
use crm_core::model::status;
use crm_core::rules::Moment;
use crm_core::scheduler::model::Cluster;
use crm_core::scheduler::{self, Input, Recorded};
use crm_core::transition::AgentRef;
use crm_language::configuration::Configuration;

use super::Error;

/// A `cib` document with another configuration, in a form the scheduler reads.
///
/// # Errors
/// The document is of a schema that nobody knows.
pub fn document(base: &Element, configuration: &Element) -> Result<Element, Error> {
    let mut cib = base.clone();
    cib.retain(|c| c.name() != "configuration");
    let child = crm_core::cib::Child::Element(configuration.clone().into());
    cib.nodes_mut().insert(0, child);
    status::add_section(&mut cib);
    Ok(upgrade(&cib)?)
}

/// A `cib` document that several questions are asked about: the histories in its status, the bulk of it,
/// are read once.
pub struct Snapshot {
    cib: Element,
    recorded: OnceCell<Recorded>,
}

impl Snapshot {
    /// Nothing is read before the first question.
    pub fn new(cib: Element) -> Snapshot {
        Snapshot { cib, recorded: OnceCell::new() }
    }

    pub(super) fn recorded(&self) -> &Recorded {
        self.recorded.get_or_init(|| Recorded::of(&self.cib))
    }
}

impl Deref for Snapshot {
    type Target = Element;

    fn deref(&self) -> &Element {
        &self.cib
    }
}

/// A status that somebody tries the configuration with.
pub struct Trial {
    /// Where it comes from.
    pub origin: String,
    /// A document with it; its configuration is not used.
    pub cib: Element,
    /// What was changed in it, in words.
    pub changes: Vec<String>,
}

/// A document with its own configuration; see [`document`].
pub(super) fn upgraded(cib: &Element) -> Result<Element, Error> {
    document(cib, cib.child("configuration").unwrap_or(&Element::new("configuration")))
}

/// The state that the status section records, before any decision.
///
/// # Errors
/// See [`document`].
pub fn as_it_is(base: &Element) -> Result<Cluster, Error> {
    Ok(scheduler::status(&Input::new(&upgraded(base)?, Moment::now())))
}

/// The agent of every primitive of a document.
pub fn agents(cib: &Element) -> Vec<(String, AgentRef)> {
    let configuration = Configuration::new(cib);
    let objects = configuration.objects();
    objects
        .iter()
        .filter(|o| o.kind == crm_language::Kind::Primitive)
        .filter_map(|o| {
            let e = configuration.resolved(o.element)?;
            let agent = AgentRef {
                class: e.attr("class").unwrap_or_default().into(),
                provider: e.attr("provider").map(Into::into),
                kind: e.attr("type").unwrap_or_default().into(),
            };
            Some((o.id.to_string(), agent))
        })
        .collect()
}
