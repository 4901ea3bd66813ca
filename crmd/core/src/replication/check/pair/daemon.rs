//! A controller that can be copied. It is deterministic, so a copy is rebuilt by replaying its inputs when it is needed.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use crm_core::model::status::{self, facts::Fact};
use crm_messaging::group::NodeId;

use super::super::fingerprint;
use super::{NODES, properties};
use crate::controller::hooks::inspect;
use crate::controller::replica::Replica;
use crate::controller::{Controller, Effect, Input, Now};

/// Makes the same input whenever it is called.
pub type Stimulus = Rc<dyn Fn() -> Input>;

/// What distinguishes the states of a daemon. Two daemons with the same summary are assumed to behave alike.
#[derive(Clone, Default, Hash)]
pub struct Summary {
    pub is_in_sync: bool,
    pub is_busy: bool,
    pub advises_clearstate: bool,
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
        let activity = (&state.dc, &state.controller, state.fencing.len(), inspector.is_stopping());
        let rest = (inspector.authority(), activity, warnings, standings, durable_part(replica));
        Summary {
            is_in_sync: controller.is_in_sync(),
            is_busy: inspector.is_coordinating() && !state.idle,
            advises_clearstate: state.troubles.iter().any(|text| text.contains("clearstate")),
            commits: properties::commits_in(replica),
            digest: fingerprint(&rest),
        }
    }
}

/// A digest of what a replica means to the next daemon that reads it from disk.
pub fn durable_part(replica: &Replica) -> u64 {
    let mark = replica.mark();
    let facts: Vec<Fact<NodeId>> = status::facts::all(replica.cib()).collect();
    let flags = [mark.alone, mark.branch.is_some(), mark.provisional.is_some()];
    let away = status::away(replica.cib()).count();
    fingerprint(&(flags, format!("{facts:?}"), away, properties::commits_in(replica)))
}

struct Handled {
    before: Option<Rc<Handled>>,
    now: Now,
    input: Stimulus,
}

#[derive(Clone)]
pub struct Daemon {
    create: Rc<dyn Fn() -> Controller>,
    history: Option<Rc<Handled>>,
    /// Shared by all copies, until the first of them gets an input.
    controller: Rc<Cell<Option<Box<Controller>>>>,
    replica: Arc<Replica>,
    wake_at: Option<Duration>,
    is_restarting: bool,
    /// None from an input until the next [`Daemon::summarize`].
    summary: Option<Summary>,
}

impl Daemon {
    pub fn new(create: impl Fn() -> Controller + 'static, controller: Controller) -> Daemon {
        Daemon {
            create: Rc::new(create),
            history: None,
            replica: Arc::new(controller.replica().clone()),
            controller: Rc::new(Cell::new(Some(Box::new(controller)))),
            wake_at: None,
            is_restarting: false,
            summary: None,
        }
    }

    fn take_controller(&self) -> Box<Controller> {
        self.controller.take().unwrap_or_else(|| {
            let newest_first =
                std::iter::successors(self.history.as_deref(), |it| it.before.as_deref());
            let mut controller = Box::new((self.create)());
            for handled in newest_first.collect::<Vec<_>>().into_iter().rev() {
                controller.handle(handled.now, (handled.input)());
            }
            controller
        })
    }

    pub fn handle(&mut self, now: Now, input: Stimulus) -> Vec<Effect> {
        let mut controller = self.take_controller();
        let effects = controller.handle(now, input());
        self.history = Some(Rc::new(Handled { before: self.history.take(), now, input }));
        self.replica = Arc::new(controller.replica().clone());
        self.wake_at = controller.wake_at();
        self.is_restarting = controller.back_within().is_some();
        self.summary = None;
        self.controller = Rc::new(Cell::new(Some(controller)));
        effects
    }

    pub fn summarize(&mut self) {
        if self.summary.is_none() {
            let controller = self.take_controller();
            self.summary = Some(Summary::of(&controller));
            self.controller.set(Some(controller));
        }
    }

    pub fn summary(&self) -> &Summary {
        self.summary.as_ref().expect("the step has ended")
    }

    pub fn replica(&self) -> &Arc<Replica> {
        &self.replica
    }

    pub fn wake_at(&self) -> Option<Duration> {
        self.wake_at
    }

    pub fn is_restarting(&self) -> bool {
        self.is_restarting
    }
}
