//! A disk that all nodes share.

use std::time::{Duration, Instant};

use crm_messaging::config::DiskDevice;
use crm_messaging::engine::Handle;
use tokio::time::sleep_until;

use super::net::BRISK;
use super::{Follower, begin};
use crate::checks::Checks;
use crate::disk::{Arbiter, Order, Settings, serve};

/// A disk that is silent for so long is told as a trouble.
const SILENT: Duration = Duration::from_secs(5);

impl Follower {
    pub(super) async fn follow_disk(&self, disk: &DiskDevice, ring: Handle) {
        let mut partitions = ring.partition();
        let Some(mut partition) = begin(&mut partitions).await else { return };
        let served = serve(disk.path.clone(), self.cluster.clone(), self.local);
        let (orders, mut outcomes) = match served {
            Ok(served) => served,
            Err(error) => {
                return self.say(&format!("cannot be used: cannot start a thread: {error}"), true);
            }
        };
        let settings = Settings {
            node: self.local,
            patient: (self.conf.timeout * 4 / 5).max(BRISK),
            brisk: BRISK,
            checks: self.conf.heuristics.is_some(),
        };
        let mut arbiter = Arbiter::new(settings, partition.clone(), Instant::now());
        let mut checks = Checks::new(self.conf.heuristics.as_ref());
        checks.begin(true);
        let (mut asked, mut trouble) = (Instant::now(), None::<String>);
        loop {
            let now = Instant::now();
            if let Some(write) = arbiter.next_round(now) {
                let mut nodes = &partition.configured | &partition.members;
                nodes.insert(self.local);
                asked = now;
                if orders.try_send(Order { write, nodes }).is_err() {
                    return self.say("cannot be used any more", true);
                }
            }
            ring.claim(arbiter.claim());
            let silent = arbiter.is_waiting() && asked.elapsed() >= SILENT;
            match &trouble {
                Some(why) => self.say(why, true),
                None if silent => self.say("does not answer", true),
                None if arbiter.has_twin() => {
                    self.say("another machine is writing to it with this node's ID", true);
                }
                None => self.say(words(&arbiter), false),
            }
            let look = asked + SILENT;
            let look = if look > now { look } else { now + SILENT };
            let next = arbiter.deadline().map_or(look, |next| next.min(look));
            tokio::select! {
                outcome = outcomes.recv() => match outcome {
                    Some(Ok(blocks)) => {
                        trouble = None;
                        arbiter.finished(blocks, Instant::now());
                    }
                    Some(Err(why)) => {
                        trouble = Some(why);
                        arbiter.failed(Instant::now());
                    }
                    None => return,
                },
                changed = partitions.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    let Some(now) = partitions.borrow_and_update().clone() else { continue };
                    if now.members != partition.members {
                        checks.begin(true);
                    }
                    partition = now;
                    arbiter.stands(partition.clone(), Instant::now());
                }
                passed = checks.next() => arbiter.checked(passed, Instant::now()),
                () = sleep_until(next.into()) => arbiter.tick(Instant::now()),
            }
        }
    }
}

fn words(arbiter: &Arbiter) -> &'static str {
    if arbiter.holds() {
        "this partition has its vote"
    } else if arbiter.yields() {
        "another partition has its vote"
    } else if arbiter.is_fit() {
        "the vote is being decided"
    } else {
        "this node does not claim its vote: a heuristic failed"
    }
}
