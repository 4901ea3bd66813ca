//! Counts the sends that the kernel refuses on a link, and limits how often they are logged.

use std::time::Duration;

use nix::errno::Errno;

use crate::totem::Time;

const REPORT_EVERY: Duration = Duration::from_secs(60);
/// Errors that continue for this long are a problem, until there has been none for [`OVER_AFTER`].
const LASTING: Duration = Duration::from_secs(10);
const OVER_AFTER: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct SendErrors {
    /// The number of errors since the last report, and the latest one.
    pending: Option<(u64, Errno)>,
    reported: Option<Time>,
    total: u64,
    /// The latest error that [`SendErrors::lasting`] has not seen.
    unseen: Option<Errno>,
    /// When the current series of errors began, when it was last continued, and by which error.
    series: Option<(Time, Time, Errno)>,
}

impl SendErrors {
    pub(super) fn count(&mut self, error: Errno) {
        // A peer whose daemon is stopped is not a fault of the link.
        if error != Errno::ECONNREFUSED {
            self.pending = Some((self.pending.map_or(1, |(count, _)| count + 1), error));
            self.total += 1;
        }
        // An unreachable peer or network is reported as such.
        if !matches!(error, Errno::ECONNREFUSED | Errno::EHOSTUNREACH | Errno::ENETUNREACH) {
            self.unseen = Some(error);
        }
    }

    pub(super) fn total(&self) -> u64 {
        self.total
    }

    /// The error with which sends keep failing. Call it several times a second.
    pub(super) fn lasting(&mut self, now: Time) -> Option<Errno> {
        if let Some(error) = self.unseen.take() {
            self.series = Some((self.series.map_or(now, |(began, ..)| began), now, error));
        }
        self.series.take_if(|(_, last, _)| now.since(*last) >= OVER_AFTER);
        self.series.filter(|(began, ..)| now.since(*began) >= LASTING).map(|(.., error)| error)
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
    fn errors_are_a_problem_only_while_they_last() {
        let at = |seconds| Time::since_start(Duration::from_secs(seconds));
        let mut errors = SendErrors::default();
        for second in 0..12 {
            errors.count(Errno::EPERM);
            assert_eq!(errors.lasting(at(second)), (second >= 10).then_some(Errno::EPERM));
        }
        errors.count(Errno::EHOSTUNREACH);
        assert_eq!((errors.lasting(at(12)), errors.total()), (None, 13));
    }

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
