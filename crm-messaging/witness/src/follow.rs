//! Connects the ring of this node with its quorum device.

mod disk;
mod net;
mod ping;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use crm_messaging::config::{ClusterConf, DeviceConf, DeviceModel, Target};
use crm_messaging::engine::Handle;
use crm_messaging::group::NodeId;
use crm_messaging::quorum::Partition;
use tokio::sync::watch;

use crate::tls::nss::Exported;

/// What the device says, for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// In words.
    pub says: String,
    /// It is of no use now.
    pub in_trouble: bool,
    /// Since when it says so.
    pub since: SystemTime,
}

/// A device that is being followed.
#[derive(Debug)]
pub struct Follower {
    conf: DeviceConf,
    cluster: String,
    local: NodeId,
    /// What people call the device.
    name: String,
    certificates: PathBuf,
    exported: Arc<Exported>,
    report: watch::Sender<Report>,
    yields: watch::Sender<bool>,
}

impl Follower {
    /// `certificates`: the file with those of this cluster. `None`: cluster.conf has no device.
    pub fn new(conf: &ClusterConf, local: NodeId, certificates: PathBuf) -> Option<Follower> {
        let device = conf.device.clone()?;
        let name = match &device.model {
            DeviceModel::Net(net) => net.host.clone(),
            DeviceModel::Disk(disk) => disk.path.display().to_string(),
            DeviceModel::Ping(ping) => {
                let names: Vec<&str> = ping.targets.iter().map(|t: &Target| &*t.name).collect();
                format!("ping {}", names.join(", "))
            }
        };
        let says = format!("{name}: not connected yet");
        let report = Report { says, in_trouble: false, since: SystemTime::now() };
        Some(Follower {
            conf: device,
            cluster: conf.totem.first_name().to_owned(),
            local,
            name,
            certificates,
            exported: Arc::default(),
            report: watch::Sender::new(report),
            yields: watch::Sender::new(false),
        })
    }

    /// What the device says.
    pub fn report(&self) -> watch::Receiver<Report> {
        self.report.subscribe()
    }

    /// While this is set, a quorum server prefers any other partition to that of this node. Other devices ignore it.
    pub fn yielding(&self) -> watch::Sender<bool> {
        self.yields.clone()
    }

    fn say(&self, says: &str, in_trouble: bool) {
        self.report.send_if_modified(|report| {
            let says = format!("{}: {says}", self.name);
            let news = report.says != says;
            if news {
                if in_trouble {
                    tracing::warn!("quorum device {says}");
                } else {
                    tracing::info!("quorum device {says}");
                }
                *report = Report { says, in_trouble, since: SystemTime::now() };
            }
            news
        });
    }

    /// Follows the device for as long as the ring works.
    pub async fn run(self, ring: Handle) {
        match &self.conf.model {
            DeviceModel::Net(server) => self.follow_server(server, ring).await,
            DeviceModel::Disk(disk) => self.follow_disk(disk, ring).await,
            DeviceModel::Ping(ping) => self.follow_ping(ping, ring).await,
        }
    }
}

/// The first partition: the ring tells it once it runs.
async fn begin(partitions: &mut watch::Receiver<Option<Partition>>) -> Option<Partition> {
    partitions.wait_for(Option::is_some).await.ok()?.clone()
}
