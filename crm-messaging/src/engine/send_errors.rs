//! Counts the sends that the kernel refuses on a link, and limits how often they are logged.

use std::time::Duration;

use nix::errno::Errno;

use crate::totem::Time;

const REPORT_EVERY: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct SendErrors {
    /// The number of errors since the last report, and the latest one.
    pending: Option<(u64, Errno)>,
    reported: Option<Time>,
}

impl SendErrors {
    pub(super) fn count(&mut self, error: Errno) {
        // A peer whose daemon is stopped is not a fault of the link.
        if error != Errno::ECONNREFUSED {
            self.pending = Some((self.pending.map_or(1, |(count, _)| count + 1), error));
        }
    }

    /// The number of unreported errors and the latest one, if a report is due.
    pub(super) fn report(&mut self, now: Time) -> Option<(u64, Errno)> {
        let is_due = self.reported.is_none_or(|at| now.since(at) >= REPORT_EVERY);
        self.pending.take_if(|_| is_due).inspect(|_| self.reported = Some(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_error_is_reported_at_once_and_the_rest_once_a_minute() {
        let at = |seconds| Time::since_start(Duration::from_secs(seconds));
        let mut errors = SendErrors::default();
        errors.count(Errno::ECONNREFUSED);
        assert_eq!(errors.report(at(0)), None);
        errors.count(Errno::EPERM);
        assert_eq!(errors.report(at(1)), Some((1, Errno::EPERM)));
        errors.count(Errno::EPERM);
        errors.count(Errno::ENOBUFS);
        assert_eq!(errors.report(at(60)), None);
        assert_eq!(errors.report(at(61)), Some((2, Errno::ENOBUFS)));
        assert_eq!(errors.report(at(200)), None);
    }
}
