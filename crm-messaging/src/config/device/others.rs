//! Quorum devices without a server: a shared disk, and addresses that answer.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use super::{DeviceConf, DeviceModel, Reader, Section, Setting};
use crate::config::NodeConf;

/// Node numbers that have a place on a disk.
const PLACES: u32 = 255;

/// A disk that all nodes can write to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskDevice {
    /// Its device file.
    pub path: PathBuf,
}

/// Addresses that tell whether a node is connected with the world.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PingDevice {
    /// All of these must be reached.
    pub targets: Vec<Target>,
    /// How often they are asked.
    pub interval: Duration,
}

/// A ping node, or a group of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// What people call it.
    pub name: String,
    /// One that answers is enough.
    pub addresses: Vec<IpAddr>,
}

impl Reader {
    pub(super) fn disk_device(
        &mut self,
        device: &Section,
        model: &Setting,
        nodes: &[NodeConf],
        cluster_name: &str,
    ) -> Option<DeviceConf> {
        let (timeout, sync_timeout) = self.patience(device);
        let votes = self.number(device, "votes", 1..=100_000).unwrap_or(1);
        let section = device.named("disk").last();
        let path = section.and_then(|disk| disk.setting("device"));
        let Some((section, path)) = section.zip(path) else {
            self.error(model, "a device of this model needs a section `disk {` with its `device`");
            return None;
        };
        if !path.value.starts_with('/') {
            self.error(path, "`device` must be the absolute path of a block device");
        }
        if cluster_name.is_empty() {
            self.error(model, "a quorum disk requires `totem.cluster_name`");
        }
        if nodes.iter().any(|node| node.id.0 > PLACES) {
            let message =
                format!("with `model: disk` every node needs a `nodeid` of 1 to {PLACES}");
            self.error(model, message);
        }
        // As a quorum disk of cman counts: so often it may be missed.
        let interval = self.millis(section, "interval", 250..=30_000);
        let missed = self.number(section, "tko", 2..=100);
        let timeout = if interval.is_some() || missed.is_some() {
            interval.unwrap_or(Duration::from_secs(1)) * missed.unwrap_or(10)
        } else {
            timeout
        };
        let heuristics = device.named("heuristics").last();
        let heuristics = heuristics.and_then(|s| self.heuristics(s, timeout, sync_timeout));
        let model = DeviceModel::Disk(DiskDevice { path: PathBuf::from(&path.value) });
        Some(DeviceConf { votes, timeout, sync_timeout, model, heuristics })
    }

    pub(super) fn ping_device(&mut self, device: &Section, model: &Setting) -> Option<DeviceConf> {
        let (timeout, sync_timeout) = self.patience(device);
        let section = device.named("ping").last();
        let mut targets = Vec::new();
        for setting in section.into_iter().flat_map(|section| &section.settings) {
            let mut words = setting.value.split([' ', '\t', ',']).filter(|word| !word.is_empty());
            match setting.key.as_str() {
                "ping" => {
                    for word in words {
                        let addresses = self.addresses(setting, std::iter::once(word));
                        targets.push(Target { name: word.to_owned(), addresses });
                    }
                }
                "ping_group" => {
                    let name = words.next().unwrap_or_default().to_owned();
                    let addresses = self.addresses(setting, words);
                    targets.push(Target { name, addresses });
                }
                _ => {}
            }
        }
        if targets.iter().any(|target| target.addresses.is_empty()) || targets.is_empty() {
            let message = "a device of this model needs a section `ping {` with `ping: ADDRESS` or \
                           `ping_group: NAME ADDRESS ADDRESS`";
            self.error(model, message);
        }
        let interval = section.and_then(|s| self.millis(s, "interval", 100..=60_000));
        let interval = interval.unwrap_or(Duration::from_secs(1));
        let model = DeviceModel::Ping(PingDevice { targets, interval });
        Some(DeviceConf { votes: 0, timeout, sync_timeout, model, heuristics: None })
    }

    fn addresses<'a>(
        &mut self,
        setting: &Setting,
        words: impl Iterator<Item = &'a str>,
    ) -> Vec<IpAddr> {
        let mut addresses = Vec::new();
        for word in words {
            match word.parse() {
                Ok(address) => addresses.push(address),
                // Whether a name can be resolved may depend on what is asked.
                Err(_) => self.error(setting, format!("`{word}` is not an IP address")),
            }
        }
        addresses
    }
}
