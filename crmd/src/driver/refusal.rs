//! A node that its peers refuse as a copy of another machine starts nothing and fences nobody.
//!
//! The ring denies it quorum, but `no-quorum-policy` and `requires` can permit both without quorum.

use crm_core::cib::Element;
use crm_core::model::properties::{name, override_value};
use crm_core::model::status::StatusMut;

/// Changes the scheduler's input, so that the plan for the refused `node` can only stop what runs there.
pub(super) fn confine(input: &mut Element, node: &str) {
    override_value(input, name::QUORUM_POLICY, "stop");
    StatusMut::new(input).set_transient(node, "standby", Some("true"));
}
