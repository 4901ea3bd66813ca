//! One reason in words.

use std::sync::Arc;

use serde::Serialize;

use crate::scalar::step::Step;
use crate::scheduler::Plan;
use crate::scheduler::model::NodeIx;

use super::names::place;
use super::source::Origin;

/// One reason of a chain, in words. Outside of this module it is called `Reason`; here that is what the
/// scheduler noted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Clause {
    /// One clause.
    pub text: String,
    /// What it names.
    pub origin: Option<Origin>,
    /// The ID of its origin is shown after the text, because it is not obvious where to look.
    #[serde(skip)]
    pub(super) cites: bool,
    /// What a person can do about it, if its origin does not tell.
    #[serde(skip)]
    pub(super) remedy: Option<Box<Step>>,
}

impl Clause {
    /// A reason that ends a chain, or could.
    pub fn new(text: impl Into<String>, origin: Origin) -> Clause {
        Clause { origin: Some(origin), ..Clause::said(text) }
    }

    pub(super) fn said(text: impl Into<String>) -> Clause {
        Clause { text: text.into(), origin: None, cites: false, remedy: None }
    }

    pub(super) fn citing(self, cites: bool) -> Clause {
        Clause { cites, ..self }
    }

    pub(super) fn remedied_by(self, remedy: Step) -> Clause {
        Clause { remedy: Some(Box::new(remedy)), ..self }
    }

    /// The same with the statement that it explains in front.
    pub(super) fn after(self, statement: &str) -> Clause {
        Clause { text: format!("{statement}: {}", self.text), ..self }
    }
}

/// What an attribute of a node says. Those that the cluster sets itself are not named.
pub(super) fn attribute(plan: &Plan, node: NodeIx, name: &str) -> Clause {
    let place = place(plan, node);
    let text = match (name, plan[node].attr(name)) {
        ("#node-unfenced", _) => format!("{place} has not been unfenced since it joined"),
        ("probe_complete", _) => format!("the probes on {place} are incomplete"),
        (_, Some(value)) => format!("attribute '{name}' of {place} is '{value}'"),
        (_, None) => format!("attribute '{name}' of {place} is not set"),
    };
    Clause::new(text, of_node(&plan[node].name))
}

/// The name of a node as an origin.
pub(super) fn of_node(name: &Arc<str>) -> Origin {
    Origin::Node { node: name.clone() }
}
