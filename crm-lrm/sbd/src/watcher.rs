//! A node's look at its own slot: one thread for each disk.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use crate::disk::{Disk, DiskError};
use crate::format::{Message, NoHeader, Slot, Timeouts, owner_sector};
use crate::slots::Pause;

/// How long a disk may take to answer.
const PATIENCE: Duration = Duration::from_secs(3);
/// Between two tries to open a disk.
const AGAIN: Duration = Duration::from_secs(2);

/// What a disk has to say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum News {
    /// It is a disk of sbd with these times.
    Ready(Timeouts),
    /// It was read.
    Read,
    /// It has this message for the node.
    Told(Message),
    /// It cannot be used, for this reason.
    Trouble(String),
}

/// What a node does with its slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlotUse {
    /// Clear them, then obey them. A message that is already there predates the boot or a clean stop.
    Clear,
    /// Obey them, including a message that is already there: the node has been running all along.
    Resume,
    /// Give them back, so that no peer believes that it has fenced this node.
    Release,
}

/// The disks of a node, as they are read.
#[derive(Debug)]
pub struct Watchers {
    news: Receiver<(usize, News)>,
    orders: Vec<Sender<SlotUse>>,
}

impl Watchers {
    /// Opens the disks. Nothing is written before [`Watchers::begin`].
    pub fn new(disks: &[PathBuf], node: &str) -> Watchers {
        let (sender, news) = channel();
        let start = |(number, path): (usize, &PathBuf)| {
            let (order, orders) = channel();
            let (sender, path, node) = (sender.clone(), path.clone(), node.to_owned());
            let tell = move |news| sender.send((number, news)).is_ok();
            let watch = move || follow(&path, &node, &orders, &tell, &std::thread::sleep);
            // Without its thread the disk is one that cannot be read.
            let _ = std::thread::Builder::new().name("sbd watcher".into()).spawn(watch);
            order
        };
        let orders = disks.iter().enumerate().map(start).collect();
        Watchers { news, orders }
    }

    /// Takes or releases the node's slots.
    pub fn begin(&self, slots: SlotUse) {
        for order in &self.orders {
            // A thread that is gone has said why.
            let _ = order.send(slots);
        }
    }

    /// What has happened on which disk since this was asked.
    pub fn news(&self) -> impl Iterator<Item = (usize, News)> + '_ {
        self.news.try_iter()
    }
}

/// Whether the node was told to end and has not been started since, and by whom.
pub fn was_fenced(disks: &[PathBuf], node: &str) -> Option<(Message, String)> {
    let told = |path: &PathBuf| Disk::open(path, PATIENCE).ok()?.slot_of(node).ok();
    let slots = disks.iter().filter_map(told).map(|(_, slot)| slot);
    let mut fenced = slots.filter(|slot| slot.message.is_fatal());
    fenced.next().map(|slot| (slot.message, slot.from))
}

/// Looks at one disk until nobody listens any more.
fn follow(
    path: &Path,
    node: &str,
    orders: &Receiver<SlotUse>,
    tell: &dyn Fn(News) -> bool,
    pause: Pause<'_>,
) {
    // Headers first: the time-outs are in them.
    let (mut disk, timeouts) = loop {
        let opened = Disk::open(path, PATIENCE);
        match opened.and_then(|mut disk| Ok((disk.header()?.timeouts, disk))) {
            Ok((timeouts, disk)) => break (disk, timeouts),
            Err(error) if !tell(News::Trouble(error.to_string())) => return,
            Err(_) => pause(AGAIN),
        }
    };
    if !tell(News::Ready(timeouts)) {
        return;
    }
    let mut is_new = match orders.recv() {
        Ok(SlotUse::Clear) => true,
        Ok(SlotUse::Resume) => false,
        Ok(SlotUse::Release) => {
            if let Ok((_, slot)) = disk.slot_of(node) {
                // Should it fail, the others are as badly off as before.
                let _ = disk.write(owner_sector(slot.number), vec![0; disk.sector()]);
            }
            return;
        }
        Err(_) => return,
    };
    let mut own: Option<Own> = None;
    loop {
        let looked = match &own {
            Some(own) => own.look(&mut disk),
            None => Own::take(&mut disk, node, &timeouts, is_new, pause).and_then(|taken| {
                is_new = false;
                own.insert(taken).look(&mut disk)
            }),
        };
        let failed = looked.is_err();
        if !tell(looked.unwrap_or_else(|error| News::Trouble(error.to_string()))) {
            return;
        }
        pause(timeouts.poll.clamp(Duration::from_millis(500), AGAIN));
        if failed {
            own = None;
            if let Ok(opened) = Disk::open(path, PATIENCE) {
                disk = opened;
            }
        }
    }
}

/// The node's own slot, and what must not change on its disk.
struct Own {
    slot: u8,
    header: Vec<u8>,
    owner: Vec<u8>,
}

impl Own {
    /// Takes a slot. A message that lies there when the node is new was for its life before this one.
    fn take(
        disk: &mut Disk,
        node: &str,
        timeouts: &Timeouts,
        is_new: bool,
        pause: Pause<'_>,
    ) -> Result<Own, DiskError> {
        if disk.header()?.timeouts != *timeouts {
            return Err(changed(disk));
        }
        let slot = disk.allocate(node, pause)?;
        if is_new {
            disk.leave(slot, Message::Clear, "")?;
        }
        Ok(Own { slot, header: disk.read(0, 1)?, owner: disk.read(owner_sector(slot), 1)? })
    }

    /// Reads the slot. If it is not this node's any more, nobody can reach the node there.
    fn look(&self, disk: &mut Disk) -> Result<News, DiskError> {
        let both = disk.read(owner_sector(self.slot), 2)?;
        let (owner, mail) = both.split_at(both.len() / 2);
        if disk.read(0, 1)? != self.header || owner != self.owner {
            return Err(changed(disk));
        }
        let message = Slot::decode(self.slot, owner, mail).map_or(Message::Clear, |s| s.message);
        match message {
            Message::Clear => return Ok(News::Read),
            // Who has sent a test waits for this.
            Message::Test | Message::Unknown(_) | Message::Exit => {
                disk.leave(self.slot, Message::Clear, "")?;
            }
            Message::Reset | Message::Off | Message::Crashdump => {}
        }
        Ok(News::Told(message))
    }
}

fn changed(disk: &Disk) -> DiskError {
    DiskError::NotSbd { path: disk.path().to_owned(), source: NoHeader::Changed }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::sync::Mutex;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    fn created() -> (tempfile::TempPath, Disk) {
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        let mut disk = Disk::open(&path, LONG).unwrap();
        disk.create([1; 16], Timeouts::default()).unwrap();
        (path, disk)
    }

    #[test]
    fn a_message_that_arrived_during_a_restart_is_obeyed() {
        let (path, mut disk) = created();
        let slot = disk.allocate("n1", &|_| {}).unwrap();
        disk.leave(slot, Message::Reset, "n2").unwrap();
        let told = News::Told(Message::Reset);
        assert!(followed(&path, SlotUse::Resume, vec![|_| {}]).contains(&told));
        assert!(!followed(&path, SlotUse::Clear, vec![|_| {}]).contains(&told));
    }

    /// Follows a disk, with something to happen on it at each pause; what was told.
    fn followed(path: &Path, slots: SlotUse, script: Vec<fn(&mut Disk)>) -> Vec<News> {
        let (order, orders) = channel();
        order.send(slots).unwrap();
        let (told, script) = (RefCell::new(Vec::new()), Mutex::new(script.into_iter()));
        let over = Mutex::new(false);
        let pause = |_| match script.lock().unwrap().next() {
            Some(step) => step(&mut Disk::open(path, LONG).unwrap()),
            None => *over.lock().unwrap() = true,
        };
        let tell = |news| {
            told.borrow_mut().push(news);
            !*over.lock().unwrap()
        };
        follow(path, "n1", &orders, &tell, &pause);
        told.into_inner()
    }

    #[test]
    fn a_node_takes_its_slot_and_hears_what_it_is_told() {
        let (path, mut disk) = created();
        disk.allocate("n1", &|_| {}).unwrap();
        // For its life before.
        disk.leave(0, Message::Reset, "n2").unwrap();
        assert_eq!(was_fenced(&[path.to_path_buf()], "n1"), Some((Message::Reset, "n2".into())));
        let told = followed(
            &path,
            SlotUse::Clear,
            vec![|disk| disk.leave(0, Message::Test, "n2").unwrap(), |disk| {
                assert_eq!(disk.slots().unwrap().1[0].message, Message::Clear);
                disk.leave(0, Message::Off, "n2").unwrap();
            }],
        );
        let expected = [
            News::Ready(Timeouts::default()),
            News::Read,
            News::Told(Message::Test),
            News::Told(Message::Off),
        ];
        assert_eq!(told[..4], expected);
    }

    #[test]
    fn on_a_disk_that_was_made_anew_the_node_takes_a_slot_again_if_the_times_are_the_same() {
        let (path, mut disk) = created();
        disk.allocate("n1", &|_| {}).unwrap();
        let same = |disk: &mut Disk| {
            disk.create([2; 16], Timeouts::default()).unwrap();
        };
        let other = |disk: &mut Disk| {
            let timeouts = Timeouts { watchdog: LONG, ..Timeouts::default() };
            disk.create([3; 16], timeouts).unwrap();
        };
        // A pause of its own belongs to each look, and one to the allocation.
        let told = followed(&path, SlotUse::Clear, vec![same, |_| {}, |_| {}, other, |_| {}]);
        let is_trouble =
            |news: &News| matches!(news, News::Trouble(text) if text.contains("changed"));
        let troubles: Vec<bool> = told.iter().skip(1).map(is_trouble).collect();
        assert_eq!(troubles[..5], [false, true, false, true, true], "{told:?}");
    }

    #[test]
    fn who_cannot_be_fenced_has_no_slot() {
        let (path, mut disk) = created();
        disk.allocate("n1", &|_| {}).unwrap();
        assert_eq!(followed(&path, SlotUse::Release, vec![]), [News::Ready(Timeouts::default())]);
        assert_eq!(disk.slots().unwrap().1, []);
    }
}
