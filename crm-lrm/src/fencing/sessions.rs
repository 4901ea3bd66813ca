//! Lets the tasks that run fence agents wait for the decisions of [`Turns`].

use tokio::sync::watch;

use super::turns::{Claim, RequestId, Standing, Turns};

/// The fence agents that run on this node, or wait to.
#[derive(Debug, Default)]
pub(crate) struct Sessions(watch::Sender<Turns>);

impl Sessions {
    /// Adds a request. Returns `None` for a query whose device is busy.
    pub(super) fn enter(&self, claim: Claim) -> Option<Ticket<'_>> {
        let mut entered = None;
        self.0.send_modify(|turns| entered = turns.enter(claim));
        entered.map(|id| Ticket { turns: &self.0, id })
    }

    pub(super) fn is_in_use(&self, device: &str) -> bool {
        self.0.borrow().is_in_use(device)
    }
}

/// One request, which ends when this is dropped.
#[derive(Debug)]
pub(super) struct Ticket<'a> {
    turns: &'a watch::Sender<Turns>,
    id: RequestId,
}

impl Ticket<'_> {
    pub fn is(&self, standing: Standing) -> bool {
        self.turns.borrow().standing(self.id) == Some(standing)
    }

    /// See [`Turns::was_crowded`].
    pub fn was_crowded(&self) -> bool {
        self.turns.borrow().was_crowded(self.id)
    }

    /// See [`Turns::requeue`].
    pub fn requeue(&self) {
        self.turns.send_modify(|turns| turns.requeue(self.id));
    }

    /// Waits until the request has another standing than this one.
    pub async fn ceases_to_be(&self, standing: Standing) {
        self.until(|turns| turns.standing(self.id) != Some(standing)).await;
    }

    /// Waits until the device runs no more agents than it has turns.
    pub async fn uncrowded(&self) {
        self.until(|turns| !turns.is_crowded(self.id)).await;
    }

    async fn until(&self, holds: impl FnMut(&Turns) -> bool) {
        let mut changes = self.turns.subscribe();
        // The channel cannot close while its sender is borrowed.
        let _ = changes.wait_for(holds).await;
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        self.turns.send_modify(|turns| turns.leave(self.id));
    }
}
