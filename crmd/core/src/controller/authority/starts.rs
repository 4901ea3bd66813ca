//! What a partition that runs resources may start and promote.

use crm_api::trouble::Trouble;
use crm_core::cib::Element;
use crm_core::model::ownership::replicated;
use crm_core::model::status::{self, Standing};
use crm_messaging::group::NodeId;

use crate::controller::context::Context;
use crate::controller::facts::promotions::is_promoted;

impl Context {
    /// Whether this partition keeps its resources running, and recovers them.
    pub fn may_run_services(&self) -> bool {
        self.may_act() || self.ignores_quorum()
    }

    /// The absent nodes that have to be fenced before anything starts.
    pub(super) fn unclean_nodes(&self) -> Vec<NodeId> {
        let absent = self.cib.absent_nodes().into_iter();
        absent
            .filter(|node| self.is_fencing_enabled() && self.is_unclean_if_absent(*node))
            .collect()
    }

    fn is_unclean_if_absent(&self, node: NodeId) -> bool {
        match self.standing(node) {
            None => self.fences_unknown_nodes(),
            Some(Standing::Lost) => status::is_expected(self.document(), node),
            Some(_) => false,
        }
    }

    /// What has to happen before this partition can start a resource that is stopped; none if it can now.
    pub fn condition_for_starts(&self) -> Option<String> {
        if !self.may_run_services() || self.awaits_confirmation() {
            return Some(self.return_of_absent_nodes());
        }

        let unclean = self.unclean_nodes();
        if unclean.is_empty() {
            return None;
        }

        let names = self.roster.names_of(&unclean);
        Some(format!("{names} is fenced, back or confirmed as off"))
    }

    /// The replicated clones that a stale partition does not promote. An instance that is promoted already keeps its
    /// role.
    pub fn withheld_promotions(&self) -> Vec<&str> {
        let clones = self.clones_with_stale_records().into_iter();
        clones.filter(|clone| !self.has_primary(clone)).filter_map(Element::id).collect()
    }

    /// What has to happen before every resource that is stopped now could get its role back; none if it could at once.
    pub(super) fn condition_for_recovery(&self) -> Option<String> {
        if let Some(condition) = self.condition_for_starts() {
            return Some(condition);
        }

        // A stale partition could start such a primary again, but would not promote it.
        let clones = self.clones_with_stale_records();
        let has_stale_primary = clones.into_iter().any(|clone| self.has_primary(clone));
        has_stale_primary.then(|| self.return_of_absent_nodes())
    }

    /// The text for the condition that the absent nodes return.
    fn return_of_absent_nodes(&self) -> String {
        format!("{} is back or confirmed as off", self.roster.names_of(&self.cib.absent_nodes()))
    }

    /// All replicated clones if this partition [is stale](Context::is_stale), and otherwise none.
    fn clones_with_stale_records(&self) -> Vec<&Element> {
        match self.document().child("configuration") {
            Some(configuration) if self.is_stale() => replicated::clones(configuration),
            _ => Vec::new(),
        }
    }

    fn has_primary(&self, clone: &Element) -> bool {
        self.members().iter().any(|node| is_promoted(self.document(), *node, clone))
    }

    /// The warning about [`Context::withheld_promotions`].
    pub fn unpromoted_warning(&self) -> Option<Trouble> {
        let resources: Vec<String> =
            self.withheld_promotions().into_iter().map(String::from).collect();
        if resources.is_empty() {
            return None;
        }

        let nodes = self.roster.names(&self.cib.absent_nodes());
        Some(Trouble::UnpromotedAlone { resources, nodes })
    }
}
