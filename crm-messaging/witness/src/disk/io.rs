//! The disk itself. A thread of its own waits for it, so that a disk that hangs delays nobody.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{SyncSender, sync_channel};

use crm_messaging::group::NodeId;
use nix::fcntl::OFlag;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::block::{BLOCK, Block, owner};

/// One round: the own block is written if there is one, then those of these nodes are read.
#[derive(Debug)]
pub(crate) struct Order {
    pub(crate) write: Option<Block>,
    pub(crate) nodes: BTreeSet<NodeId>,
}

/// What came of it; an error in words that follow the name of the disk.
type Outcome = Result<BTreeMap<NodeId, Block>, String>;

/// Memory that a disk without the kernel's cache can use.
#[repr(align(4096))]
struct Aligned([u8; BLOCK]);

/// A disk that is open.
pub(super) struct Disk(File);

impl Disk {
    /// Without the kernel's cache, which would show what the disk had before. A file, as tests have it, may
    /// not be able to do without.
    pub(super) fn open(path: &Path) -> io::Result<Disk> {
        let open = |flags: OFlag| {
            OpenOptions::new().read(true).write(true).custom_flags(flags.bits()).open(path)
        };
        match open(OFlag::O_DIRECT | OFlag::O_CLOEXEC) {
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => open(OFlag::O_CLOEXEC),
            outcome => outcome,
        }
        .map(Disk)
    }

    /// Block 0 is that of the disk, the others are those of the nodes.
    pub(super) fn read(&self, place: u32) -> io::Result<Vec<u8>> {
        let mut block = Box::new(Aligned([0; BLOCK]));
        self.0.read_exact_at(&mut block.0, u64::from(place) * BLOCK as u64)?;
        Ok(block.0.to_vec())
    }

    pub(super) fn write(&self, place: u32, content: &[u8]) -> io::Result<()> {
        let mut block = Box::new(Aligned([0; BLOCK]));
        let length = content.len().min(BLOCK);
        block.0[..length].copy_from_slice(&content[..length]);
        self.0.write_all_at(&block.0, u64::from(place) * BLOCK as u64)
    }
}

fn open(path: &Path, cluster: &str) -> Result<Disk, String> {
    let disk = Disk::open(path).map_err(|error| format!("cannot be opened: {error}"))?;
    let first = disk.read(0).map_err(|error| format!("cannot be read: {error}"))?;
    match owner(&first) {
        Some(name) if name == cluster => Ok(disk),
        Some(name) => Err(format!("belongs to the cluster {name}")),
        None => Err(format!(
            "is not a quorum disk: 'crm mkqdisk -c {} -l {cluster}' initializes it, destroying \
             its contents",
            path.display()
        )),
    }
}

fn round(disk: &Disk, own: NodeId, order: &Order) -> Outcome {
    if let Some(block) = &order.write {
        disk.write(own.0, &block.encode()).map_err(|e| format!("cannot be written: {e}"))?;
    }
    let read = |node: &NodeId| {
        let block = disk.read(node.0).map_err(|e| format!("cannot be read: {e}"))?;
        Ok((*node, Block::decode(&block)))
    };
    order.nodes.iter().map(read).collect()
}

/// Starts the thread. It ends with the sender, once the disk has done what it was asked.
pub(crate) fn serve(
    path: PathBuf,
    cluster: String,
    own: NodeId,
) -> io::Result<(SyncSender<Order>, UnboundedReceiver<Outcome>)> {
    let (orders, queue) = sync_channel::<Order>(1);
    let (done, outcomes) = unbounded_channel();
    let work = move || {
        let mut disk = None;
        for order in queue {
            let opened = disk.take().map_or_else(|| open(&path, &cluster), Ok);
            let outcome = opened.and_then(|opened| {
                let outcome = round(&opened, own, &order);
                // After an error it is opened anew: another path may lead there.
                disk = outcome.is_ok().then_some(opened);
                outcome
            });
            if done.send(outcome).is_err() {
                return;
            }
        }
    };
    std::thread::Builder::new().name("quorum-disk".to_owned()).spawn(work)?;
    Ok((orders, outcomes))
}

#[cfg(test)]
mod tests {
    use super::super::block::{Stand, label};
    use super::*;

    #[test]
    fn only_the_disk_of_this_cluster_is_written() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("disk");
        File::create(&path).unwrap().set_len(1 << 20).unwrap();
        let (orders, mut outcomes) = serve(path.clone(), "web".to_owned(), NodeId(2)).unwrap();
        let mut round = |stand| {
            let block = Block { beat: 3, lease: 1000, stand, members: [NodeId(2)].into() };
            let nodes = [NodeId(1), NodeId(2)].into();
            orders.send(Order { write: Some(block), nodes }).unwrap();
            outcomes.blocking_recv().unwrap()
        };
        assert!(round(Stand::Wants).unwrap_err().contains("mkqdisk"));
        let disk = Disk::open(&path).unwrap();
        assert_eq!(disk.read(2).unwrap(), vec![0; BLOCK]);
        disk.write(0, &label("db")).unwrap();
        assert!(round(Stand::Wants).unwrap_err().contains("cluster db"));
        disk.write(0, &label("web")).unwrap();
        let blocks = round(Stand::Holds).unwrap();
        assert_eq!(blocks[&NodeId(1)], Block::default());
        assert_eq!((blocks[&NodeId(2)].beat, blocks[&NodeId(2)].stand), (3, Stand::Holds));
    }
}
