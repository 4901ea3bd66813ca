//! The cluster before a change, with which its outcome is compared.

use std::collections::BTreeSet;
use std::ops::Deref;

use crm_api::trouble::Trouble;
use crm_core::cib::Element;
use crm_core::model::status::history::base;
use crm_core::scalar::condition::Severity;

use super::Goal;
use crate::access::Access;
use crate::client::Client;
use crate::error::Reason;

/// The CIB before a change, and what only the daemon knew then.
#[derive(Clone, Debug)]
pub struct Before {
    cib: Element,
    /// The primitives that had a critical condition.
    impaired: BTreeSet<String>,
}

/// A critical condition of a running primitive.
pub(crate) struct Impairment {
    pub resource: String,
    pub node: String,
    pub text: String,
    pub advice: String,
}

impl Impairment {
    /// Those that the daemon reports now. A file has none.
    pub(crate) fn all(access: &mut dyn Access) -> Vec<Impairment> {
        let troubles = access.state(None).map(|state| state.typed_troubles());

        let mut all = Vec::new();
        for trouble in troubles.into_iter().flatten() {
            if let Trouble::Condition { resource, node, severity, text, advice, .. } = trouble
                && severity == Severity::Critical
            {
                let advice = advice.to_string();
                all.push(Impairment { resource: base(&resource).into(), node, text, advice });
            }
        }
        all
    }
}

impl Deref for Before {
    type Target = Element;

    fn deref(&self) -> &Element {
        &self.cib
    }
}

impl Before {
    /// For a change that will not be awaited, so that the daemon need not be asked.
    pub(crate) fn of_document(cib: Element) -> Before {
        Before { cib, impaired: BTreeSet::new() }
    }

    /// Whether a primitive could not serve, although it ran.
    pub(crate) fn was_impaired(&self, primitive: &str) -> bool {
        self.impaired.contains(primitive)
    }

    /// A critical condition of a primitive that had none before.
    pub(super) fn new_impairment(&self, access: &mut dyn Access, goal: &Goal) -> Option<Reason> {
        let mut all = Impairment::all(access).into_iter();
        let Impairment { resource, node, text, advice } =
            all.find(|Impairment { resource, .. }| {
                !self.was_impaired(resource) && !goal.given_up.contains(resource)
            })?;
        Some(Reason::new(format!("{resource} cannot serve on {node}: {text}")).help(advice))
    }
}

impl Client<'_> {
    /// Completes a CIB that has been read before a change, for a later wait.
    pub fn before(&mut self, cib: Element) -> Before {
        let impairments = Impairment::all(self.access).into_iter();
        Before { cib, impaired: impairments.map(|impairment| impairment.resource).collect() }
    }
}
