//! The block device below a file system, as far as it can be examined without sending it a request.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crm_drbd::stall::{self, Requests};
use nix::sys::stat;

use crate::declare::{Code, Context, Failure};

/// The positions in a device's file `stat` of the completed reads, writes, discards and flushes. Old kernels have only
/// the first two.
const COMPLETIONS: [usize; 4] = [0, 4, 11, 15];
/// The position of the requests in flight.
const IN_FLIGHT: usize = 8;

/// A device number. That of a file system such as NFS or btrfs belongs to no block device, and has no counters.
#[derive(Clone, Copy)]
pub struct Volume {
    pub major: u64,
    pub minor: u64,
}

impl Volume {
    /// The volume of a directory. The kernel answers from memory while a process works in that directory.
    pub fn of(directory: &Path) -> Option<Self> {
        let number = fs::metadata(directory).ok()?.dev();
        Some(Self { major: stat::major(number), minor: stat::minor(number) })
    }

    pub fn is_drbd(self) -> bool {
        self.major == stall::MAJOR
    }

    /// The counters of the device. Those of DRBD include the requests that wait for a peer.
    pub fn requests(self) -> Option<Requests> {
        let Self { major, minor } = self;
        let read = |name| fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/{name}"));

        let mut requests = parse_requests(&read("stat").ok()?)?;
        // The device mapper does not count the requests that it holds back.
        if read("dm/suspended").is_ok_and(|flag| flag.trim() == "1") {
            requests.pending = requests.pending.max(1);
        }
        Some(requests)
    }

    /// The errors that a mounted ext2, ext3 or ext4 has met since its last check. Its superblock keeps the count.
    pub fn recorded_errors(self) -> Option<u32> {
        let device = fs::read_link(format!("/sys/dev/block/{}:{}", self.major, self.minor)).ok()?;
        let counter = Path::new("/sys/fs/ext4").join(device.file_name()?).join("errors_count");
        fs::read_to_string(counter).ok()?.trim().parse().ok()
    }

    /// Whether the executor has found that this node's disk has stalled, and that the peers' disks work.
    pub fn has_stalled_alone(self, context: &Context) -> bool {
        let Some(directory) = context.variable("CRM_RUN_DIR") else { return false };
        let mark = Path::new(directory).join(stall::mark(self.major, self.minor));

        let renewed = fs::metadata(mark).and_then(|metadata| metadata.modified());
        renewed.is_ok_and(|time| time.elapsed().is_ok_and(|age| age < stall::MARK_LIFETIME))
    }

    /// Fails a stop that would wait for a stalled disk, if another node could serve once this one is fenced.
    pub fn require_stoppable(self, context: &Context) -> Result<(), Failure> {
        if !self.has_stalled_alone(context) {
            return Ok(());
        }
        let reason =
            "the stop cannot end, because this node's disk has stalled; the peer's disk works";
        Err(Failure::new(Code::Error, reason))
    }
}

fn parse_requests(stat: &str) -> Option<Requests> {
    let fields: Vec<u64> =
        stat.split_whitespace().map(|field| field.parse().ok()).collect::<Option<_>>()?;

    let completions = COMPLETIONS.iter().filter_map(|&position| fields.get(position).copied());
    let completed = completions.fold(0, u64::wrapping_add);
    Some(Requests { pending: *fields.get(IN_FLIGHT)?, completed })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_times_that_grow_during_a_stall_are_no_completions() {
        let requests = parse_requests(" 100 9 800 50 20 9 160 70 6 9000 54000 3 9 24 5 4 8\n");
        assert_eq!(requests, Some(Requests { pending: 6, completed: 127 }));

        assert_eq!(parse_requests("100 9 800"), None);
        assert_eq!(parse_requests("1 2 3 4 5 6 7 8 -1 10 11"), None);
    }
}
