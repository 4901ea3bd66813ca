//! Fetches from the members that have joined what they recorded without this node, so that each node can answer for the
//! whole cluster even after the other has failed.
//!
//! One task makes one request at a time, as a client of the controller. It waits until the membership has settled and,
//! for a few seconds, until the cluster is idle.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_api::history_query::{Events, Part};
use crm_api::proto::StateReply;
use crm_api::topic::Topic;
use crm_messaging::group::{Departure, NodeId, Silence, View};
use crmd_core::controller::{Reply, Request};
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use crate::journal::Archive;
use crate::server::ToController;

/// How many of the members that join together are asked. Most of them have recorded the same.
const MAX_PEERS: usize = 3;
/// The time between a view and the first request, and between attempts.
const PAUSE: Duration = Duration::from_secs(1);
/// For how many pauses a busy cluster postpones the requests.
const POSTPONEMENTS: usize = 3;
/// After so many attempts, a member is not asked before it joins again.
const ATTEMPTS: usize = 10;
/// Longer than the controller waits for a member.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Views that may wait for the task.
const QUEUE: usize = 256;

/// The main loop's end.
pub struct HistoryFetch {
    local: NodeId,
    joined: mpsc::Sender<BTreeSet<NodeId>>,
}

impl HistoryFetch {
    /// Starts the task.
    pub fn start(
        local: NodeId,
        archive: Archive,
        requests: mpsc::Sender<ToController>,
    ) -> HistoryFetch {
        let (joined, views) = mpsc::channel(QUEUE);
        tokio::spawn(Fetcher { local, archive, requests }.run(views));
        HistoryFetch { local, joined }
    }

    /// Notes the members that have joined. After a loss, one of those that have stayed may know the node's power status;
    /// they are asked if all of them can be.
    pub fn on_view(&self, view: &View) {
        let mut peers = view.joined.clone();
        let has_loss = view.departed.iter().any(|(_, how)| *how == Departure::Lost);
        if has_loss && view.members.len() <= MAX_PEERS + 1 {
            peers.extend(view.members.iter().copied());
        }
        if peers.iter().any(|node| *node != self.local) {
            // With so many views waiting, these members are among them.
            let _ = self.joined.try_send(peers);
        }
    }

    /// Notes a member that is heard again without a new view. Only it knows whether it was paused or cut off.
    pub fn on_silence(&self, silence: &Silence) {
        if let Silence::Ended { node, .. } = silence {
            let _ = self.joined.try_send(BTreeSet::from([*node]));
        }
    }
}

struct Fetcher {
    local: NodeId,
    archive: Archive,
    requests: mpsc::Sender<ToController>,
}

impl Fetcher {
    async fn run(self, mut views: mpsc::Receiver<BTreeSet<NodeId>>) {
        while let Some(mut joined) = views.recv().await {
            let mut attempt = 0;
            while attempt < ATTEMPTS && !joined.is_empty() {
                sleep(PAUSE).await;
                attempt += 1;
                if let Ok(more) = views.try_recv() {
                    joined.extend(more);
                    joined.extend(std::iter::from_fn(|| views.try_recv().ok()).flatten());
                    attempt = 0;
                } else if let Some(Reply::State(state)) = self.ask(Request::State).await
                    && (state.idle || attempt > POSTPONEMENTS)
                {
                    joined = self.fetch_all(&state, &joined).await;
                }
            }
        }
    }

    /// Returns the members that should be asked again.
    async fn fetch_all(&self, state: &StateReply, joined: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        let mut failed = BTreeSet::new();
        let mut is_brief = false;
        for (id, peer) in peers(state, self.local, joined) {
            match self.fetch(&state.local_node, peer, is_brief).await {
                Ok(()) => is_brief = true,
                Err(why) => {
                    tracing::debug!("the history of {peer} was not fetched: {why}");
                    failed.insert(id);
                }
            }
        }
        failed
    }

    async fn fetch(&self, local: &str, peer: &str, is_brief: bool) -> Result<(), String> {
        let (archive, local, name) = (self.archive.clone(), local.to_string(), peer.to_string());
        let wanted = spawn_blocking(move || archive.request_for(&local, &name, is_brief)).await;
        let part = Part::Missed(wanted.map_err(|e| e.to_string())?);
        let query =
            Request::QueryNodes(Box::new(Topic::History(part)), vec![peer.into()], String::new());
        let copy = match self.ask(query).await {
            Some(Reply::Files(mut copies)) => copies.pop(),
            Some(Reply::Refused(_, why)) => return Err(why),
            _ => None,
        };
        let copy = copy.ok_or("there was no reply")?;
        if !copy.trouble.is_empty() {
            return Err(copy.trouble);
        }
        let (archive, peer) = (self.archive.clone(), peer.to_string());
        let stored = spawn_blocking(move || {
            let Events { events, left_out } = serde_json::from_slice(&copy.content)?;
            if left_out > 0 && !is_brief {
                tracing::info!(
                    "{left_out} events of {peer} were not fetched; 'crm report' collects them"
                );
            }
            if let Err(error) = archive.store_fetched(&peer, events) {
                tracing::warn!("the events of {peer} cannot be stored: {error}");
            }
            Ok::<_, serde_json::Error>(())
        });
        stored.await.map_err(|e| e.to_string())?.map_err(|e| e.to_string())
    }

    async fn ask(&self, request: Request) -> Option<Reply> {
        let (sender, reply) = oneshot::channel();
        self.requests.send(ToController::Request(request, sender)).await.ok()?;
        timeout(TIMEOUT, reply).await.ok()?.ok()
    }
}

/// The members to ask. The coordinator is first, because it has usually been there longest. The others follow this node in
/// the order of IDs, so that each of many nodes that start together is asked by some.
fn peers<'a>(
    state: &'a StateReply,
    local: NodeId,
    joined: &BTreeSet<NodeId>,
) -> Vec<(NodeId, &'a str)> {
    let present = state.members.iter().filter(|member| member.online || member.pending);
    let mut peers: Vec<(NodeId, &str)> = present
        .map(|member| (NodeId(member.id), member.name.as_str()))
        .filter(|(id, _)| *id != local && joined.contains(id))
        .collect();
    peers.sort_by_key(|(id, name)| (*name != state.dc, id.0.wrapping_sub(local.0)));
    peers.truncate(MAX_PEERS);
    peers
}

#[cfg(test)]
mod tests {
    use crm_api::proto::Member;

    use super::*;

    #[test]
    fn of_many_members_the_coordinator_and_two_neighbours_are_asked() {
        let member =
            |id| Member { id, name: format!("n{id}"), online: id != 1, ..Member::default() };
        let members = (1..=32).map(member).collect();
        let state = StateReply { members, dc: "n9".into(), ..StateReply::default() };
        let names = |joined: BTreeSet<NodeId>| {
            Vec::from_iter(peers(&state, NodeId(31), &joined).into_iter().map(|(_, name)| name))
        };
        assert_eq!(names((1..=32).map(NodeId).collect()), ["n9", "n32", "n2"]);
        assert_eq!(names([NodeId(5)].into()), ["n5"]);
    }
}
