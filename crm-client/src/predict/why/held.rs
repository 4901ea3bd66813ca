//! The rule of the coordinator that holds back a start or a promotion which the scheduler plans.

use std::collections::BTreeMap;
use std::fmt;

use crm_api::trouble::Trouble;
use crm_assess::{Busy, Situation};
use crm_core::cib::Element;
use crm_core::model::status::history::base;
use crm_core::scheduler::Schedule;
use crm_core::scheduler::model::{NodeKind, RscIx, View as _};
use crm_core::transition::{Action, ActionKind};
use crm_messaging::group::NodeId;
use serde::Serialize;

use crate::predict::Predictor;

/// One of the rules in docs/design/plan-rules.md.
#[derive(Debug, Serialize)]
pub(super) struct Held {
    name: &'static str,
    text: &'static str,
}

impl fmt::Display for Held {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Held back by the rule {}: {}", self.name, self.text)
    }
}

impl Predictor<'_> {
    /// `schedule` has been made from `cib`. None without a daemon, which alone applies the rules.
    pub(super) fn held(
        &self,
        cib: &Element,
        schedule: &Schedule,
        rsc: RscIx,
        busy: Busy,
    ) -> Option<Held> {
        let state = self.state().filter(|_| self.filter.shows_reasons())?;
        let plan = &schedule.plan;
        let members = plan.nodes.iter().filter(|node| node.kind == NodeKind::Member);
        let nodes: BTreeMap<NodeId, String> = members
            .filter_map(|node| Some((NodeId(node.id.parse().ok()?), node.name.to_string())))
            .collect();
        let is_frozen = self.settings.is_outdated
            || state.typed_troubles().iter().any(|it| matches!(it, Trouble::Unconfirmed { .. }));
        let (now, has_quorum) = (self.settings.now, plan.options.have_quorum);
        let situation = Situation::new(cib, &nodes, now, has_quorum, is_frozen).with_busy(busy);
        // The rules may change the numbers of anonymous instances.
        let ids: Vec<&str> = plan.leaves(rsc).into_iter().map(|it| base(&plan[it].id)).collect();
        let activates = |action: &Action| {
            action.kind == ActionKind::RscOp
                && matches!(action.operation.as_str(), "start" | "promote")
                && action.owner.as_deref().is_some_and(|id| ids.contains(&base(id)))
        };
        let rule =
            situation.blocking_rule(&schedule.graph, activates, |it| self.schedule(it).graph)?;
        Some(Held { name: rule.name, text: rule.summary })
    }
}
