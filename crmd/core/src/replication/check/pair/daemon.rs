//! A controller that states share until one of them gives it an input, and the summary by which states are compared.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use crm_core::model::ownership::conflict;
use crm_core::model::status::{self, facts::Fact};
use crm_messaging::group::NodeId;

use super::super::fingerprint;
use super::{NODES, properties};
use crate::controller::hooks::inspect;
use crate::controller::replica::Replica;
use crate::controller::{Controller, Effect, Input, Now};

/// What distinguishes the states of a daemon. Two daemons with the same summary are assumed to behave alike.
#[derive(Clone, Default, Hash)]
pub struct Summary {
    pub is_in_sync: bool,
    pub is_busy: bool,
    pub advises_clearstate: bool,
    pub is_stopping: bool,
    pub commits: BTreeSet<u8>,
    /// Its authority, coordinator, activity, warnings, fencing jobs and mark, and the standings and facts in its status.
    digest: u64,
}

impl Summary {
    fn of(controller: &Controller) -> Summary {
        let (state, replica) = (controller.state_reply(), controller.replica());
        let warnings: Vec<_> = state.typed_troubles().iter().map(std::mem::discriminant).collect();
        let standings = NODES.map(|node| status::standing(replica.cib(), node).map(|it| it as u8));
        let inspector = inspect(controller);
        let fencing = (state.fencing.len(), inspector.superseded_orders());
        let activity = (&state.dc, &state.controller, fencing);
        let rest = (inspector.authority(), activity, warnings, standings, durable_part(replica));
        Summary {
            is_in_sync: controller.is_in_sync(),
            is_busy: inspector.is_coordinating() && !state.idle,
            advises_clearstate: state.troubles.iter().any(|text| text.contains("clearstate")),
            is_stopping: inspector.is_stopping(),
            commits: properties::commits_in(replica),
            digest: fingerprint(&rest),
        }
    }
}

/// A digest of what a replica means to the next daemon that reads it from disk.
pub fn durable_part(replica: &Replica) -> u64 {
    let mark = replica.mark();
    let facts: Vec<Fact<NodeId>> = status::facts::all(replica.cib()).collect();
    let flags =
        [mark.alone, mark.branch.is_some(), mark.provisional.is_some(), mark.parting.is_some()];
    let orders = [properties::is_held(replica), properties::is_restarting(replica)];
    let bans = Vec::from_iter(conflict::bans(replica.cib()).flat_map(|ban| ban.nodes));
    let away = status::away(replica.cib()).count();
    fingerprint(&(flags, orders, bans, format!("{facts:?}"), away, properties::commits_in(replica)))
}

#[derive(Clone)]
pub struct Daemon {
    controller: Rc<Controller>,
    /// None from an input until the next [`Daemon::summarize`].
    summary: Option<Summary>,
}

impl Daemon {
    pub fn new(controller: Controller) -> Daemon {
        Daemon { controller: Rc::new(controller), summary: None }
    }

    pub fn handle(&mut self, now: Now, input: Input) -> Vec<Effect> {
        self.summary = None;
        Rc::make_mut(&mut self.controller).handle(now, input)
    }

    pub fn summarize(&mut self) {
        self.summary.get_or_insert_with(|| Summary::of(&self.controller));
    }

    pub fn summary(&self) -> &Summary {
        self.summary.as_ref().expect("the step has ended")
    }

    pub fn replica(&self) -> &Replica {
        self.controller.replica()
    }

    pub fn wake_at(&self) -> Option<Duration> {
        self.controller.wake_at()
    }

    pub fn is_restarting(&self) -> bool {
        self.controller.back_within().is_some()
    }
}
