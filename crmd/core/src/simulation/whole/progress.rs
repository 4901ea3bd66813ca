//! A healthy majority acknowledges commits while a fault lasts, whatever the other nodes do.

use super::*;

const STEP: u64 = 500;
/// How long a healthy majority may take, including the detection of the fault.
const BOUND: u64 = 15_000;
/// How long the check waits for a healthy majority. A minority has to stop its resources meanwhile (R4).
const WAIT: u64 = 30_000;
/// The default of `sync_timeout`. A ring that needs the quorum device stands still until that has decided or timed out.
const DEVICE_WAIT: u64 = 30_000;
/// The time until the supervisor has replaced a daemon that hangs, or the others have synchronized without it.
const SICK_MEMBER_WAIT: u64 = 30_000;
/// A commit that is unanswered for so long is repeated.
const RETRY: u64 = 3_000;

impl Run {
    pub(super) fn check_progress(&mut self) {
        self.w.limit_loss();
        // A commit could otherwise succeed in the view from before the fault.
        self.w.run_for(1_500 + self.w.engine_delay());
        let end = self.w.time() + WAIT;
        while self.w.time() < end {
            match self.able_majority() {
                Some(members) if self.commits_or_changes(&members) => {
                    return self.w.seen.note("checked: progress during a fault");
                }
                _ => self.w.run_for(STEP),
            }
        }
    }

    /// A healthy majority, unless the quorum options deny it quorum because of the absent nodes.
    fn able_majority(&self) -> Option<Vec<NodeId>> {
        let (w, members) = (&self.w, self.w.healthy_majority()?);
        let is_plain =
            matches!(self.scenario.quorum, Quorum::Majority | Quorum::TwoNode | Quorum::Weighted)
                && !members.iter().any(|node| w.waits_for_all_nodes(*node));
        (is_plain || w.are_all_nodes(&members) || w.is_quorate(members[0])).then_some(members)
    }

    /// Returns true when these members have acknowledged a commit, and false if they stop being the healthy majority.
    fn commits_or_changes(&mut self, members: &[NodeId]) -> bool {
        let mut deadline = self.w.time() + BOUND + 2 * self.w.engine_delay();
        deadline += DEVICE_WAIT * u64::from(self.w.conf().quorum_options.device.is_some());
        deadline += SICK_MEMBER_WAIT * u64::from(self.w.reaches_sick_daemon(members));
        let (mut id, mut sent) = (self.commit(members[0]), self.w.time());
        loop {
            self.w.run_for(STEP);
            if self.w.acknowledged(id) {
                return true;
            }
            if self.able_majority().as_deref() != Some(members) {
                return false;
            }
            let (now, troubles) = (self.w.time(), self.w.troubles_of(members[0]));
            assert!(
                now < deadline,
                "no progress on {members:?}: {troubles:?}; {:?}",
                self.w.states()
            );
            if self.w.answers.contains_key(&id) || now >= sent + RETRY {
                (id, sent) = (self.commit(members[0]), now);
            }
        }
    }
}
