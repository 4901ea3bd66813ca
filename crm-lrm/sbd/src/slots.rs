//! What is done with the slots of a disk, and with messages to nodes on several.

use std::thread;
use std::time::Duration;

use crate::disk::{Disk, DiskError};
use crate::format::{
    Header, LONGEST_NAME, Message, SLOTS, Slot, Timeouts, mail, mail_sector, owner, owner_sector,
};

/// Lets time pass; the caller's, so that nobody has to wait in a test.
pub type Pause<'a> = &'a (dyn Fn(Duration) + Sync);

/// Whether sbd could have a node of this name.
pub fn is_name(node: &str) -> bool {
    let plain = |c: char| !c.is_whitespace() && !c.is_control();
    !node.is_empty() && node.len() <= LONGEST_NAME && node.chars().all(plain)
}

impl Disk {
    /// Makes a disk of sbd of it. Everything that was there is gone.
    pub fn create(&mut self, uuid: [u8; 16], timeouts: Timeouts) -> Result<Header, DiskError> {
        let header = Header::new(uuid, self.sector(), timeouts);
        // The header comes last: a disk that was not finished is none.
        self.write(0, vec![0; self.sector()])?;
        self.write(1, vec![0; 2 * usize::from(SLOTS) * self.sector()])?;
        self.write(0, header.encode())?;
        Ok(header)
    }

    /// What the nodes have agreed on.
    pub fn header(&mut self) -> Result<Header, DiskError> {
        let bytes = self.read(0, 1)?;
        let not_sbd = |source| DiskError::NotSbd { path: self.path().to_owned(), source };
        Header::decode(&bytes).map_err(not_sbd)
    }

    /// The slots that nodes have, and the header.
    pub fn slots(&mut self) -> Result<(Header, Vec<Slot>), DiskError> {
        let header = self.header()?;
        let bytes = self.read(1, 2 * usize::from(header.slots))?;
        let both = bytes.chunks_exact(2 * self.sector());
        let slots = (0..=u8::MAX).zip(both).filter_map(|(number, both)| {
            let (owner, mail) = both.split_at(both.len() / 2);
            Slot::decode(number, owner, mail)
        });
        Ok((header, slots.collect()))
    }

    /// The slot of a node.
    pub fn slot_of(&mut self, node: &str) -> Result<(Header, Slot), DiskError> {
        let (header, slots) = self.slots()?;
        let none = || DiskError::NoSlot { path: self.path().to_owned(), node: node.to_owned() };
        Ok((header, slots.into_iter().find(|slot| slot.is_of(node)).ok_or_else(none)?))
    }

    /// The number of a node's slot; if it has none it gets one.
    pub fn allocate(&mut self, node: &str, pause: Pause<'_>) -> Result<u8, DiskError> {
        // Others may be faster with every single slot.
        for _ in 0..=SLOTS {
            let (header, slots) = self.slots()?;
            if let Some(slot) = slots.iter().find(|slot| slot.is_of(node)) {
                return Ok(slot.number);
            }
            let free = (0..header.slots).find(|n| slots.iter().all(|slot| slot.number != *n));
            let Some(free) = free else { break };
            self.write(owner_sector(free), owner(node, self.sector()))?;
            // Two nodes may have taken the same slot. Whose name is there after a while has it.
            pause(header.timeouts.allocate);
        }
        Err(DiskError::Full { path: self.path().to_owned() })
    }

    /// Writes a message into a node's slot and makes sure that it is there.
    pub fn leave(&mut self, slot: u8, message: Message, from: &str) -> Result<(), DiskError> {
        let mail = mail(message, from, self.sector());
        self.write(mail_sector(slot), mail.clone())?;
        match self.read(mail_sector(slot), 1)? == mail {
            true => Ok(()),
            false => Err(DiskError::Forgetful { path: self.path().to_owned() }),
        }
    }
}

/// Whether so many disks are more than half of all.
pub fn is_majority(good: usize, all: usize) -> bool {
    good > all / 2
}

/// Tells a node something on all disks, and waits until it has had its effect. That is so if most of
/// them have taken it: the node that reads fewer than half of its disks ends by itself.
pub fn deliver(
    disks: Vec<Result<Disk, DiskError>>,
    node: &str,
    message: Message,
    from: &str,
    pause: Pause<'_>,
) -> Result<(), Vec<DiskError>> {
    let all = disks.len();
    let tell = |disk: Result<Disk, DiskError>| {
        let mut disk = disk?;
        let (header, slot) = disk.slot_of(node)?;
        disk.leave(slot.number, message, from)?;
        Ok(header.timeouts.msgwait)
    };
    // All at a time: one that hangs must not hold up the others.
    let told: Vec<Result<Duration, DiskError>> = thread::scope(|scope| {
        let tell = &tell;
        let threads: Vec<_> =
            disks.into_iter().map(|disk| scope.spawn(move || tell(disk))).collect();
        threads.into_iter().filter_map(|thread| thread.join().ok()).collect()
    });
    let (taken, failed): (Vec<_>, Vec<_>) = told.into_iter().partition(Result::is_ok);
    if !is_majority(taken.len(), all) {
        return Err(failed.into_iter().filter_map(Result::err).collect());
    }
    let wait = taken.into_iter().flatten().max().unwrap_or_default();
    if message.is_fatal() {
        pause(wait);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(60);
    const AT_ONCE: Pause<'static> = &|_| {};

    fn file() -> tempfile::TempPath {
        tempfile::NamedTempFile::new().unwrap().into_temp_path()
    }

    fn created() -> (tempfile::TempPath, Disk) {
        let path = file();
        let mut disk = Disk::open(&path, PATIENCE).unwrap();
        disk.create([1; 16], Timeouts::default()).unwrap();
        (path, disk)
    }

    #[test]
    fn nodes_get_slots_and_messages() {
        let (_path, mut disk) = created();
        assert_eq!(disk.slots().unwrap().1, []);
        let numbers = ["n1", "n2", "N1"].map(|node| disk.allocate(node, AT_ONCE).unwrap());
        assert_eq!(numbers, [0, 1, 0]);
        disk.leave(1, Message::Off, "n1").unwrap();
        let (_, slots) = disk.slots().unwrap();
        let told = slots.iter().map(|s| (&*s.node, s.message, &*s.from));
        let expected = [("n1", Message::Clear, ""), ("n2", Message::Off, "n1")];
        assert_eq!(told.collect::<Vec<_>>(), expected);
        let missing = disk.slot_of("n3").unwrap_err();
        assert!(missing.to_string().contains("allocate n3"), "{missing}");
    }

    #[test]
    fn a_slot_that_another_node_has_taken_meanwhile_is_its_own() {
        let (path, mut disk) = created();
        let first = Mutex::new(Some(Disk::open(&path, PATIENCE).unwrap()));
        // While n1 waits, n2 writes over it.
        let intrude = |_| {
            if let Some(mut other) = first.lock().unwrap().take() {
                other.write(owner_sector(0), owner("n2", 512)).unwrap();
            }
        };
        assert_eq!(disk.allocate("n1", &intrude).unwrap(), 1);
        assert_eq!(disk.slot_of("n2").unwrap().1.number, 0);
    }

    #[test]
    fn a_full_disk_says_so() {
        let (_path, mut disk) = created();
        for slot in 0..SLOTS {
            disk.write(owner_sector(slot), owner(&format!("n{slot}"), 512)).unwrap();
        }
        assert!(matches!(disk.allocate("another", AT_ONCE), Err(DiskError::Full { .. })));
        assert_eq!(disk.allocate("n254", AT_ONCE).unwrap(), 254);
    }

    #[test]
    fn a_message_counts_if_most_disks_have_it() {
        let paths = [file(), file(), file()];
        let disks = || paths.iter().map(|path| Disk::open(path, PATIENCE)).collect::<Vec<_>>();
        let waited = Mutex::new(Duration::ZERO);
        let tell = |message| {
            deliver(disks(), "n1", message, "n2", &|time| *waited.lock().unwrap() += time)
        };
        for (disk, msgwait) in disks().into_iter().zip([10, 20]) {
            let mut disk = disk.unwrap();
            let msgwait = Duration::from_secs(msgwait);
            disk.create([1; 16], Timeouts { msgwait, ..Timeouts::default() }).unwrap();
            if msgwait.as_secs() == 10 {
                disk.allocate("n1", AT_ONCE).unwrap();
            }
        }
        let failed = tell(Message::Reset).unwrap_err();
        assert_eq!((failed.len(), *waited.lock().unwrap()), (2, Duration::ZERO));
        disks().remove(1).unwrap().allocate("n1", AT_ONCE).unwrap();
        tell(Message::Reset).unwrap();
        assert_eq!(*waited.lock().unwrap(), Duration::from_secs(20));
        // What ends nobody has no effect to be waited for.
        tell(Message::Clear).unwrap();
        assert_eq!(*waited.lock().unwrap(), Duration::from_secs(20));
    }

    #[test]
    fn names_that_would_not_fit_are_none() {
        let long = "n".repeat(LONGEST_NAME + 1);
        let known = ["n1", "node-1.example", "", "a b", "a\tb", &long[1..], &long].map(is_name);
        assert_eq!(known, [true, true, false, false, false, true, false]);
    }
}
