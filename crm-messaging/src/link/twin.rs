//! Tells a restart or a reboot of a peer from a second machine with its ID, such as a cloned virtual machine.
//!
//! Both machines have the same address, so a challenge reaches only one of them. A copy is therefore detected when the
//! packet counters of two sessions both keep increasing. Replayed packets can imitate that only for a session that has
//! ended, and refusing that one does no harm.

use std::collections::VecDeque;
use std::time::Duration;

use super::header::SessionId;
use super::hello::Boot;
use crate::totem::Time;

/// A session has ended if it is silent for this long, and runs beside another if both are heard for this long. That is
/// three probes of a calm ring, and less than any machine needs to boot.
const OVERLAP: Duration = Duration::from_millis(300);
/// How many sessions beside the accepted one are followed.
const MAX_CONTENDERS: usize = 16;

/// What a session is in relation to the accepted one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    Undecided,
    /// It runs in the same boot, where only one daemon can have the port.
    SameBoot,
    Refused,
}

/// A session other than the accepted one.
struct Contender {
    id: SessionId,
    first_heard_at: Time,
    highest_counter: u64,
    standing: Standing,
}

/// The accepted session's signs of life.
struct Holder {
    boot: Boot,
    heard_at: Time,
    /// Since then, it has never been silent for [`OVERLAP`].
    heard_since: Time,
}

/// The sessions that claim to be one peer.
#[derive(Default)]
pub(super) struct Claimants {
    holder: Option<Holder>,
    /// The newest first.
    contenders: VecDeque<Contender>,
}

impl Claimants {
    /// Whether a session of this boot may replace the accepted one now.
    pub(super) fn admits(&self, id: SessionId, boot: Boot, now: Time) -> bool {
        let has_ended =
            |holder: &Holder| holder.boot == boot || now.since(holder.heard_at) >= OVERLAP;
        !self.is_refused(id) && self.holder.as_ref().is_none_or(has_ended)
    }

    fn is_refused(&self, id: SessionId) -> bool {
        let mut contenders = self.contenders.iter();
        contenders.any(|contender| contender.id == id && contender.standing == Standing::Refused)
    }

    /// A session of this boot has been accepted.
    pub(super) fn on_accepted(&mut self, boot: Boot, now: Time) {
        self.holder = Some(Holder { boot, heard_at: now, heard_since: now });
        self.contenders.retain(|contender| contender.standing == Standing::Refused);
    }

    /// The accepted session has counted further.
    pub(super) fn on_holder_packet(&mut self, now: Time) {
        let Some(holder) = &mut self.holder else { return };
        if now.since(holder.heard_at) >= OVERLAP {
            holder.heard_since = now;
        }
        holder.heard_at = now;
    }

    /// Takes an authentic packet of another session, with its boot if the packet names it. Returns whether the packet
    /// shows a refused session that still runs.
    pub(super) fn on_contender_packet(
        &mut self,
        id: SessionId,
        counter: u64,
        boot: Option<Boot>,
        now: Time,
    ) -> bool {
        let Some(holder) = &self.holder else { return false };

        if !self.contenders.iter().any(|contender| contender.id == id) {
            self.contenders.truncate(MAX_CONTENDERS - 1);
            self.contenders.push_front(Contender {
                id,
                first_heard_at: now,
                highest_counter: counter,
                standing: Standing::Undecided,
            });
        }
        let Some(contender) = self.contenders.iter_mut().find(|contender| contender.id == id)
        else {
            return false;
        };

        let has_counted = counter > contender.highest_counter;
        contender.highest_counter = contender.highest_counter.max(counter);

        if contender.standing == Standing::Undecided {
            let together_since = contender.first_heard_at.max(holder.heard_since);
            if boot == Some(holder.boot) {
                contender.standing = Standing::SameBoot;
            } else if has_counted && holder.heard_at.since(together_since) >= OVERLAP {
                contender.standing = Standing::Refused;
            }
        }
        has_counted && contender.standing == Standing::Refused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEW: SessionId = SessionId([1; 16]);
    const FIRST_BOOT: Boot = Boot([1; 4]);
    const OTHER_BOOT: Boot = Boot([2; 4]);

    fn at(millis: u64) -> Time {
        Time::since_start(Duration::from_millis(millis))
    }

    /// The accepted session is heard at these times, and a new one of this boot every 50 ms for two seconds.
    fn refuses(holder_heard: &[u64], boot: Boot) -> bool {
        let mut claimants = Claimants::default();
        claimants.on_accepted(FIRST_BOOT, at(0));
        for millis in (0..2000).step_by(50) {
            if holder_heard.contains(&millis) {
                claimants.on_holder_packet(at(millis));
            }
            claimants.on_contender_packet(NEW, millis, Some(boot), at(millis));
        }
        assert_ne!(claimants.admits(NEW, boot, at(60_000)), claimants.is_refused(NEW));
        claimants.is_refused(NEW)
    }

    #[test]
    fn only_a_lasting_overlap_with_another_boot_is_refused() {
        assert!(refuses(&[100, 200, 300], OTHER_BOOT));
        assert!(!refuses(&[100, 200, 300], FIRST_BOOT));
        assert!(!refuses(&[50, 100], OTHER_BOOT), "packets that the reboot has overtaken");
        assert!(!refuses(&[700, 1500], OTHER_BOOT), "stragglers");
    }

    #[test]
    fn only_another_boot_waits_for_silence() {
        let mut claimants = Claimants::default();
        assert!(claimants.admits(NEW, OTHER_BOOT, at(0)));

        claimants.on_accepted(FIRST_BOOT, at(0));
        assert!(claimants.admits(NEW, FIRST_BOOT, at(0)));
        assert!(!claimants.admits(NEW, OTHER_BOOT, at(299)));
        assert!(claimants.admits(NEW, OTHER_BOOT, at(300)));
    }
}
