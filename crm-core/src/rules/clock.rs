//! The one place that reads the wall clock and the time zone for date rules. Decisions get the result as an argument.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::Moment;

impl Moment {
    /// The present, in this machine's time zone.
    pub fn now() -> Moment {
        Moment::local(Timestamp::now().as_second())
    }

    /// A time in seconds of the epoch, with the offset that this machine's time zone has then.
    pub fn local(epoch: i64) -> Moment {
        let offset = Timestamp::from_second(epoch)
            .map_or(0, |at| TimeZone::system().to_offset(at).seconds());
        Moment { epoch, offset }
    }
}
