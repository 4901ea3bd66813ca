//! Decides which agents of a fence device may run on this node. It is a state machine without processes or a clock.
//!
//! A device has `pcmk_action_limit` *turns*. Requests get them by [`Purpose`], and then in order of arrival. A request
//! never waits for one with a lower purpose: it takes that request's turn, and starts while the other agent exits.

use std::cmp::Reverse;

/// What a request is for, in ascending order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    /// A start, a monitor, or anything else that no recovery waits for.
    Check,
    /// A status query. It starts without a turn, or not at all.
    Query,
    /// Powering a host on, or unfencing it.
    PowerOn,
    /// Finding out whether the device covers a host that is about to be switched.
    Lookup,
    /// Powering a host off, or resetting it.
    Fencing,
}

/// A request to run the agent of a device.
#[derive(Clone, Debug)]
pub(super) struct Claim {
    pub device: String,
    pub purpose: Purpose,
    /// The host that is switched, if any.
    pub target: Option<String>,
    /// The number of turns of the device.
    pub limit: usize,
}

impl Claim {
    fn switches_same_host(&self, other: &Claim) -> bool {
        self.device == other.device && self.target.is_some() && self.target == other.target
    }
}

/// Identifies a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RequestId(u64);

/// Where a request stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// It waits for a turn.
    Waiting,
    /// It has a turn.
    InTurn,
    /// Its agent runs without a turn: it is a query, or has lost its turn and has to exit.
    Beside,
    /// It would undo a later fencing of the same host, and never gets a turn again.
    Superseded,
}

#[derive(Debug)]
struct Request {
    id: RequestId,
    claim: Claim,
    standing: Standing,
    /// More agents than the device has turns have run since this one began.
    was_crowded: bool,
    /// It powers a host on, and a fencing of that host has been requested since.
    is_outdated: bool,
}

impl Request {
    fn is_running(&self) -> bool {
        matches!(self.standing, Standing::InTurn | Standing::Beside)
    }
}

/// The requests to all devices, in order of arrival.
#[derive(Debug, Default)]
pub(super) struct Turns {
    requests: Vec<Request>,
    last_id: RequestId,
}

impl Turns {
    /// Adds a request. Returns `None` for a query whose device is being queried, or is needed for switching.
    pub fn enter(&mut self, claim: Claim) -> Option<RequestId> {
        let standing = match claim.purpose {
            Purpose::Query if !self.admits_query(&claim) => return None,
            Purpose::Query => Standing::Beside,
            _ => Standing::Waiting,
        };

        if claim.purpose == Purpose::Fencing {
            for earlier in &mut self.requests {
                let powers_on = earlier.claim.purpose == Purpose::PowerOn;
                earlier.is_outdated |= powers_on && earlier.claim.switches_same_host(&claim);
            }
        }

        self.last_id.0 += 1;
        let id = self.last_id;
        self.requests.push(Request { id, claim, standing, was_crowded: false, is_outdated: false });
        self.settle();
        Some(id)
    }

    /// The agent of a request that has no turn has exited, and the request asks for one. It keeps its place.
    pub fn requeue(&mut self, id: RequestId) {
        if let Some(request) = self.requests.iter_mut().find(|request| request.id == id) {
            request.standing = Standing::Waiting;
            request.was_crowded = false;
        }
        self.settle();
    }

    /// A request has ended.
    pub fn leave(&mut self, id: RequestId) {
        self.requests.retain(|request| request.id != id);
        self.settle();
    }

    pub fn standing(&self, id: RequestId) -> Option<Standing> {
        self.find(id).map(|request| request.standing)
    }

    /// Whether the device may have refused this request's session because of another agent.
    pub fn was_crowded(&self, id: RequestId) -> bool {
        self.find(id).is_some_and(|request| request.was_crowded)
    }

    /// Whether the device of this request now runs more agents than it has turns.
    pub fn is_crowded(&self, id: RequestId) -> bool {
        self.find(id).is_some_and(|request| self.exceeds_limit(&request.claim))
    }

    pub fn is_in_use(&self, device: &str) -> bool {
        self.of_device(device).next().is_some()
    }

    fn find(&self, id: RequestId) -> Option<&Request> {
        self.requests.iter().find(|request| request.id == id)
    }

    fn of_device(&self, device: &str) -> impl Iterator<Item = &Request> {
        self.requests.iter().filter(move |request| request.claim.device == device)
    }

    fn exceeds_limit(&self, claim: &Claim) -> bool {
        self.of_device(&claim.device).filter(|request| request.is_running()).count() > claim.limit
    }

    fn admits_query(&self, query: &Claim) -> bool {
        let purposes = || self.of_device(&query.device).map(|request| request.claim.purpose);
        let is_queried = purposes().any(|purpose| purpose == Purpose::Query);
        let more_urgent = purposes().filter(|purpose| *purpose > Purpose::Query).count();

        !is_queried && more_urgent < query.limit
    }

    /// Hands out the turns after a change.
    fn settle(&mut self) {
        let mut waiting: Vec<usize> = (0..self.requests.len())
            .filter(|index| self.requests[*index].standing == Standing::Waiting)
            .collect();
        waiting.sort_by_key(|index| Reverse(self.requests[*index].claim.purpose));
        for index in waiting {
            self.offer_turn(index);
        }

        for index in 0..self.requests.len() {
            let request = &self.requests[index];
            let is_crowded = request.is_running() && self.exceeds_limit(&request.claim);
            self.requests[index].was_crowded |= is_crowded;
        }
    }

    fn offer_turn(&mut self, index: usize) {
        if self.requests[index].is_outdated {
            self.requests[index].standing = Standing::Superseded;
            return;
        }

        // A device may still carry out the command of an interrupted agent, so an `on` could undo the `off` after it.
        let claim = &self.requests[index].claim;
        let is_host_being_switched = self
            .requests
            .iter()
            .any(|other| other.is_running() && other.claim.switches_same_host(claim));
        if is_host_being_switched {
            return;
        }

        let holders: Vec<(Purpose, usize)> = (self.requests.iter().enumerate())
            .filter(|(_, other)| other.claim.device == claim.device)
            .filter(|(_, other)| other.standing == Standing::InTurn)
            .map(|(holder, other)| (other.claim.purpose, holder))
            .collect();
        if holders.len() >= claim.limit {
            let lowest = holders.into_iter().min();
            let Some((_, loser)) = lowest.filter(|(purpose, _)| *purpose < claim.purpose) else {
                return;
            };
            self.requests[loser].standing = Standing::Beside;
        }

        self.requests[index].standing = Standing::InTurn;
    }
}

#[cfg(test)]
mod tests;
