//! The disk of a machine, written by the real storage code. With the power goes what was not synced, or a part of it.

use std::collections::BTreeMap;
use std::io::{Error, ErrorKind, Result};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use super::*;
use crate::storage::files::{Files, OpenFile};
use crate::storage::{self, Job};

/// What a disk does that does not work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ailment {
    /// No room is left: half of a write succeeds.
    Full,
    /// Everything seems to be written, and cannot be synced.
    Eio,
}

#[derive(Clone, Default)]
struct File {
    now: Vec<u8>,
    synced: Vec<u8>,
    /// It was shortened since the last sync: what was there before does not come back in parts.
    cut: bool,
}

#[derive(Clone, Default)]
struct Content {
    files: BTreeMap<u64, File>,
    made: u64,
    /// What runs sees these names.
    names: BTreeMap<String, u64>,
    /// And finds these for sure after a loss of power.
    synced: BTreeMap<String, u64>,
    ailment: Option<Ailment>,
    /// Files that are made anew are not synced: a planted bug.
    is_hasty: bool,
}

/// One disk; its clones are the same one.
#[derive(Clone, Default)]
pub struct Disk(Arc<Mutex<Content>>);

struct Opened(Disk, u64);

impl Content {
    fn make(&mut self, name: &str) -> u64 {
        self.made += 1;
        self.files.insert(self.made, File::default());
        self.names.insert(name.to_string(), self.made);
        self.made
    }

    fn write(&mut self, file: u64, at: usize, content: &[u8]) -> Result<()> {
        let is_full = self.ailment == Some(Ailment::Full);
        let content = if is_full { &content[..content.len() / 2] } else { content };
        let now = &mut self.files.get_mut(&file).unwrap().now;
        now.resize(now.len().max(at + content.len()), 0);
        now[at..at + content.len()].copy_from_slice(content);
        if is_full { Err(Error::from(ErrorKind::StorageFull)) } else { Ok(()) }
    }

    fn sync(&mut self, file: u64) -> Result<()> {
        if self.ailment == Some(Ailment::Eio) {
            return Err(Error::other("Input/output error"));
        }
        let file = self.files.get_mut(&file).unwrap();
        file.synced.clone_from(&file.now);
        file.cut = false;
        Ok(())
    }
}

impl Disk {
    fn content(&self) -> MutexGuard<'_, Content> {
        self.0.lock().unwrap()
    }

    /// Another disk with the same content.
    fn copy(&self) -> Disk {
        Disk(Arc::new(Mutex::new(Content { ailment: None, ..self.content().clone() })))
    }

    pub fn ails(&self, ailment: Option<Ailment>) {
        self.content().ailment = ailment;
    }

    /// What was not synced is lost, or is there in part: names by chance all or none, files up to some place, where
    /// blocks that were not written read as zeros.
    fn lose_power(&self, mut random: impl FnMut(usize) -> usize) {
        let mut content = self.content();
        if random(2) == 0 {
            content.names = content.synced.clone();
        }
        content.synced = content.names.clone();
        for file in content.files.values_mut().filter(|file| file.now != file.synced) {
            let same = file.now.iter().zip(&file.synced).take_while(|(a, b)| a == b).count();
            let kept = same + random(file.now.len() - same + 1);
            match random(4) {
                0 => file.now.clone_from(&file.synced),
                1 | 2 if !file.cut && same < file.synced.len() => {
                    // Written over what was there: each sector has the one or the other.
                    let (before, sectors) = (&file.synced, file.now.chunks_mut(512).enumerate());
                    for (at, sector) in sectors.skip(same / 512).filter(|_| random(2) == 0) {
                        let old = before.iter().skip(at * 512).chain(std::iter::repeat(&0));
                        sector.iter_mut().zip(old).for_each(|(new, old)| *new = *old);
                    }
                }
                1 if kept < file.now.len() && same == file.synced.len() => {
                    file.now[kept..].fill(0);
                }
                _ if same == file.synced.len() => file.now.truncate(kept),
                // It was cut, and perhaps something else was written there.
                _ => {}
            }
            file.synced.clone_from(&file.now);
            file.cut = false;
        }
    }
}

impl Files for Disk {
    fn place(&self) -> PathBuf {
        "/var/lib/crm/cib".into()
    }

    fn prepare(&self) -> Result<()> {
        Ok(())
    }

    fn has(&self, name: &str) -> bool {
        self.content().names.contains_key(name)
    }

    fn read(&self, name: &str) -> Result<Vec<u8>> {
        let content = self.content();
        let file = content.names.get(name).map(|file| content.files[file].now.clone());
        Ok(file.unwrap_or_default())
    }

    fn open(&self, name: &str) -> Result<Box<dyn OpenFile>> {
        let mut content = self.content();
        let known = content.names.get(name).copied();
        let file = known.unwrap_or_else(|| content.make(name));
        Ok(Box::new(Opened(self.clone(), file)))
    }

    fn write(&self, name: &str, text: &[u8]) -> Result<()> {
        let mut content = self.content();
        let file = content.make(name);
        content.write(file, 0, text)?;
        if content.is_hasty { Ok(()) } else { content.sync(file) }
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        let names = &mut self.content().names;
        if let Some(file) = names.remove(from) {
            names.insert(to.to_string(), file);
        }
        Ok(())
    }

    fn link(&self, from: &str, to: &str) -> Result<()> {
        let names = &mut self.content().names;
        if let Some(file) = names.get(from).copied() {
            names.insert(to.to_string(), file);
        }
        Ok(())
    }

    fn remove(&self, name: &str) -> Result<()> {
        self.content().names.remove(name);
        Ok(())
    }

    fn sync(&self) -> Result<()> {
        let mut content = self.content();
        if content.ailment == Some(Ailment::Eio) {
            return Err(Error::other("Input/output error"));
        }
        let Content { files, names, synced, .. } = &mut *content;
        synced.clone_from(names);
        files.retain(|file, _| names.values().any(|known| known == file));
        Ok(())
    }

    fn set_aside(&self, _to: &str, but: &[&str]) -> Result<()> {
        self.content().names.retain(|name, _| but.contains(&name.as_str()));
        Ok(())
    }
}

impl OpenFile for Opened {
    fn write_at(&mut self, at: u64, text: &[u8]) -> Result<()> {
        self.0.content().write(self.1, usize::try_from(at).unwrap(), text)
    }

    fn cut(&mut self, length: u64) -> Result<()> {
        let length = usize::try_from(length).unwrap();
        let mut content = self.0.content();
        let file = content.files.get_mut(&self.1).unwrap();
        file.cut |= length < file.now.len();
        file.now.truncate(length);
        Ok(())
    }

    fn sync(&mut self) -> Result<()> {
        self.0.content().sync(self.1)
    }
}

impl World {
    /// What a daemon that starts now finds on its disk. Nothing that only power has cut off counts as damage (C6).
    pub(super) fn recover(&mut self, node: NodeId) -> Option<Replica> {
        let disk = self.disks.entry(node).or_default();
        disk.ails(self.full_disk.contains(&node).then_some(Ailment::Full));
        let (replica, remarks) = storage::open(disk).ok()?;
        assert!(replica.mark().whole, "C6: {node} finds damage: {remarks:?}");
        Some(replica)
    }

    /// The effect's job is done a little later, after all that was given to the disk before.
    pub(super) fn write_disk(&mut self, node: NodeId, effect: Effect) {
        // A daemon that has given up performs no further effect.
        let Some(n) = self.nodes.get(&node).filter(|_| !self.hung_disk.contains(&node)) else {
            return;
        };
        let replica = Arc::new(n.controller.replica().clone());
        let job = match effect {
            Effect::Store(entry) => Job::Append(entry, replica),
            Effect::Mark(mark, version) => Job::Mark(Box::new(mark), version, replica),
            _ => Job::Snapshot(replica),
        };
        let delay = 1 + self.draw("disks", 10);
        let last = self.disk_busy.get(&node).copied().unwrap_or(0).max(self.now + delay);
        self.disk_busy.insert(node, last);
        self.schedule_at(node, last - self.now, Later::Write(Box::new(job)));
    }

    /// What the disk is given in the next time takes until the end of it.
    pub fn stall_disk(&mut self, node: NodeId, time: Ms) {
        let busy = self.disk_busy.entry(node).or_default();
        *busy = (*busy).max(self.now + time);
    }

    pub(super) fn disk_is_busy(&self, node: NodeId) -> bool {
        self.disk_busy.get(&node).is_some_and(|until| *until > self.now + 20)
    }

    pub(super) fn written(&mut self, node: NodeId, job: Job) {
        let ailment = match node.0 % 2 {
            0 => Ailment::Full,
            _ => Ailment::Eio,
        };
        self.disks[&node].ails(self.full_disk.contains(&node).then_some(ailment));
        self.disks[&node].content().is_hasty = self.bug == Some(Bug::HalfWrittenFiles);
        let durable = job.durable();
        let job = match self.bug {
            Some(Bug::DiskIsBehind) => self.behind.insert(node, job),
            _ => Some(job),
        };
        let writer = &mut self.nodes.get_mut(&node).unwrap().writer;
        let result = job.map_or(Ok(None), |job| writer.write(vec![job]));
        let result = result.map(|_| durable).map_err(|error| error.to_string());
        self.feed(node, Input::Stored(result));
    }

    pub(super) fn disk_loses_power(&mut self, node: NodeId) {
        self.behind.remove(&node);
        let Some(disk) = self.disks.get(&node).cloned() else { return };
        disk.lose_power(|bound| usize::try_from(self.draw("power losses", bound as u64)).unwrap());
    }

    /// What a daemon would find on the disk of a node.
    pub(super) fn stored(&self, node: NodeId) -> Option<Replica> {
        Some(storage::open(&self.disks.get(&node)?.copy()).ok()?.0)
    }

    /// The same after a power loss that takes everything which was not synced.
    pub(super) fn synced(&self, node: NodeId) -> Option<Replica> {
        let disk = self.disks.get(&node)?.copy();
        disk.lose_power(|_| 0);
        Some(storage::open(&disk).ok()?.0)
    }

    /// Whose disk has this attribute.
    pub fn whose_disk_has(&self, name: &str) -> Vec<NodeId> {
        let quoted = format!("name=\"{name}\"");
        let has = |(_, disk): &(&NodeId, &Disk)| {
            let (replica, _) = storage::open(&disk.copy()).unwrap();
            replica.cib().child("configuration").unwrap().to_string().contains(&quoted)
        };
        self.disks.iter().filter(has).map(|(n, _)| *n).collect()
    }
}
