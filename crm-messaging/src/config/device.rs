//! The section `quorum.device`, as corosync.conf(5) and corosync-qdevice(8) describe it.
//!
//! An error in it leaves the device without a vote, which every status reports. It does not keep the cluster from starting.

mod others;

use std::time::Duration;

pub use others::{DiskDevice, PingDevice, Target};

use super::reader::Reader;
use super::syntax::{Section, Setting};
use super::{Diagnostic, NodeConf};
use crate::group::NodeId;
use crate::quorum::{DeviceVotes, QuorumConfig, QuorumOptions, TieBreaker};

/// Where corosync-qnetd listens.
const PORT: u32 = 5403;
/// Commands of the heuristics; as corosync-qdevice.
const MOST_CHECKS: usize = 32;

/// A quorum device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeviceConf {
    /// Its votes.
    pub votes: u32,
    /// While this node needs the vote, four fifths of this are the longest silence of the device.
    pub timeout: Duration,
    /// After the loss of nodes, the longest wait for its decision.
    pub sync_timeout: Duration,
    /// What it is.
    pub model: DeviceModel,
    /// `device.heuristics`, if they are on.
    pub heuristics: Option<HeuristicsConf>,
}

/// `device.model`, with the section of that name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeviceModel {
    /// A server.
    Net(NetDevice),
    /// A disk that all nodes share.
    Disk(DiskDevice),
    /// Addresses that confirm a tie-breaker.
    Ping(PingDevice),
}

/// A server that speaks the protocol of corosync-qnetd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetDevice {
    /// Its name or address.
    pub host: String,
    /// Its TCP port.
    pub port: u16,
    /// How it chooses the partition that gets the vote.
    pub algorithm: DeviceAlgorithm,
    /// Who gets it in a tie.
    pub tie_breaker: DeviceTieBreaker,
    /// In a tie the partition that had the vote keeps it.
    pub keep_active: bool,
    /// Whether the connection is protected.
    pub tls: DeviceTls,
    /// For an attempt to connect.
    pub connect_timeout: Duration,
    /// `Some(true)`: IPv4 only, `Some(false)`: IPv6 only.
    pub ipv4: Option<bool>,
}

/// `device.net.algorithm`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceAlgorithm {
    /// One vote for one half of an even cluster.
    FfSplit,
    /// So many votes that a single node is enough if it reaches the server.
    Lms,
}

/// `device.net.tie_breaker`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceTieBreaker {
    /// The side of the lowest node.
    Lowest,
    /// The side of the highest node.
    Highest,
    /// The side of this node.
    Node(NodeId),
}

/// `device.net.tls`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceTls {
    /// Clear text.
    Off,
    /// If the server can.
    On,
    /// Nothing without it.
    Required,
}

/// Commands whose success speaks for a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeuristicsConf {
    /// How often they run while nothing happens; `None`: only when something does.
    pub interval: Option<Duration>,
    /// Their time when they run regularly.
    pub timeout: Duration,
    /// Their time when the membership has changed.
    pub sync_timeout: Duration,
    /// Program and arguments of each, with its name.
    pub commands: Vec<(String, Vec<String>)>,
}

impl Reader {
    /// Reads the device, and makes room for its votes.
    pub(super) fn device(
        &mut self,
        root: &Section,
        nodes: &[NodeConf],
        cluster_name: &str,
        quorum: &mut QuorumConfig,
        options: &mut QuorumOptions,
    ) -> Option<DeviceConf> {
        let device = root.named("quorum").flat_map(|quorum| quorum.named("device")).last()?;
        let model = device.setting("model").filter(|model| !model.value.is_empty())?;
        let before = self.errors.len();
        let conf = match model.value.as_str() {
            "net" => self.net_device(device, model, nodes, cluster_name),
            "disk" => self.disk_device(device, model, nodes, cluster_name),
            "ping" => self.ping_device(device, model),
            _ => {
                self.error(model, "`model` is `net`, `disk` or `ping`");
                None
            }
        };
        let pings = model.value == "ping";
        let tie_breaker = options.tie_breaker.clone().filter(|_| !pings);
        if (QuorumOptions { tie_breaker, ..options.clone() }) != QuorumOptions::default() {
            let message = "the quorum device has no vote: it cannot be combined with `auto_tie_breaker`, \
                 `last_man_standing` or `allow_downscale`";
            let error = Diagnostic::error(model.key_span.clone(), message);
            self.errors.push(error.help("remove either the device or these options"));
        }
        if self.errors.len() > before {
            let errors = self.errors.drain(before..);
            let explained = errors.map(|error| match error.help {
                Some(_) => error,
                None => error.help("until this is corrected the quorum device has no vote"),
            });
            self.remarks.extend(explained);
            return None;
        }
        let conf = conf?;
        if std::mem::take(&mut quorum.two_node) {
            let quorum_section = root.named("quorum").last();
            let waits = quorum_section.is_some_and(|q| self.flag(q, "wait_for_all", false));
            quorum.wait_for_all = waits;
            let message =
                "`two_node` is ignored: the quorum device decides which node may act alone";
            self.remarks.push(Diagnostic::warning(model.key_span.clone(), message));
        }
        if let DeviceModel::Ping(_) = conf.model {
            options.ping = true;
            options.tie_breaker.get_or_insert(TieBreaker::Lowest);
            let message = "ping nodes have no vote, since both partitions may reach them: in an even \
                 split, the half with the tie-breaker node keeps quorum if it reaches them";
            self.remarks.push(Diagnostic::warning(model.key_span.clone(), message));
        } else {
            options.device = Some(DeviceVotes { votes: conf.votes, patience: conf.sync_timeout });
        }
        Some(conf)
    }

    fn net_device(
        &mut self,
        device: &Section,
        model: &Setting,
        nodes: &[NodeConf],
        cluster_name: &str,
    ) -> Option<DeviceConf> {
        let (timeout, sync_timeout) = self.patience(device);
        let Some(section) = device.named("net").last() else {
            self.error(model, "a device of this model needs a section `net {` with its `host`");
            return None;
        };
        let net = self.net(section, model, timeout, nodes);
        if cluster_name.is_empty() {
            self.error(model, "a quorum device requires `totem.cluster_name`");
        }
        let sum: u32 = nodes.iter().map(|node| node.votes).sum();
        let split = net.as_ref().is_none_or(|net| net.algorithm == DeviceAlgorithm::FfSplit);
        let votes = self.number(device, "votes", 1..=100_000);
        let votes = votes.unwrap_or(if split { 1 } else { sum.saturating_sub(1).max(1) });
        let setting = device.setting("votes").unwrap_or(model);
        if split && votes != 1 {
            self.error(
                setting,
                "with `algorithm: ffsplit` the device has one vote: set `votes: 1`",
            );
        }
        if split && nodes.iter().any(|node| node.votes != 1) {
            self.error(model, "with `algorithm: ffsplit` every node has one vote");
        }
        let heuristics = device.named("heuristics").last();
        let heuristics = heuristics.and_then(|s| self.heuristics(s, timeout, sync_timeout));
        Some(DeviceConf { votes, timeout, sync_timeout, model: DeviceModel::Net(net?), heuristics })
    }

    /// `timeout` and `sync_timeout`.
    fn patience(&mut self, device: &Section) -> (Duration, Duration) {
        let timeout = self.millis(device, "timeout", 1_000..=150_000);
        let sync_timeout = self.millis(device, "sync_timeout", 1_000..=300_000);
        let seconds = Duration::from_secs;
        (timeout.unwrap_or(seconds(10)), sync_timeout.unwrap_or(seconds(30)))
    }

    fn net(
        &mut self,
        section: &Section,
        model: &Setting,
        timeout: Duration,
        nodes: &[NodeConf],
    ) -> Option<NetDevice> {
        let algorithm = self.one_of(
            section,
            "algorithm",
            DeviceAlgorithm::FfSplit,
            &[
                ("ffsplit", DeviceAlgorithm::FfSplit),
                ("lms", DeviceAlgorithm::Lms),
                ("2nodelms", DeviceAlgorithm::Lms),
            ],
        );
        let tls = self.one_of(
            section,
            "tls",
            DeviceTls::On,
            &[("on", DeviceTls::On), ("off", DeviceTls::Off), ("required", DeviceTls::Required)],
        );
        let ipv4 = self.one_of(
            section,
            "force_ip_version",
            None,
            &[("0", None), ("4", Some(true)), ("6", Some(false))],
        );
        let connect = self.millis(section, "connect_timeout", 1_000..=120_000);
        let tie_breaker = section.setting("tie_breaker").map(|setting| {
            let node = setting.value.parse().ok().map(NodeId);
            match (setting.value.as_str(), node) {
                ("lowest", _) => DeviceTieBreaker::Lowest,
                ("highest", _) => DeviceTieBreaker::Highest,
                (_, Some(node)) if nodes.iter().any(|n| n.id == node) => {
                    DeviceTieBreaker::Node(node)
                }
                _ => {
                    let message =
                        "`tie_breaker` must be `lowest`, `highest` or the ID of a listed node";
                    self.error(setting, message);
                    DeviceTieBreaker::Lowest
                }
            }
        });
        let port = self.number(section, "port", 1..=65_535).unwrap_or(PORT);
        let keep_active = self.flag(section, "keep_active_partition_tie_breaker", true);
        let Some(host) = section.setting("host").filter(|host| !host.value.is_empty()) else {
            self.error(model, "the device has no `host` in its section `net`");
            return None;
        };
        Some(NetDevice {
            host: host.value.clone(),
            port: u16::try_from(port).unwrap_or_default(),
            algorithm,
            tie_breaker: tie_breaker.unwrap_or(DeviceTieBreaker::Lowest),
            keep_active,
            tls,
            connect_timeout: connect.unwrap_or(timeout * 4 / 5),
            ipv4,
        })
    }

    fn heuristics(
        &mut self,
        section: &Section,
        timeout: Duration,
        sync_timeout: Duration,
    ) -> Option<HeuristicsConf> {
        let modes = [("off", None), ("sync", Some(false)), ("on", Some(true))];
        let regular = self.one_of(section, "mode", None, &modes)?;
        let interval = self.millis(section, "interval", 1_000..=3_600_000);
        let own = self.millis(section, "timeout", 250..=120_000);
        let own_sync = self.millis(section, "sync_timeout", 250..=120_000);
        let mut commands = Vec::new();
        for setting in &section.settings {
            let Some(name) = setting.key.strip_prefix("exec_") else { continue };
            commands.retain(|(known, _)| known != name);
            match words(&setting.value) {
                // An empty value takes a command back.
                Some(words) if words.is_empty() => {}
                Some(words) if words[0].starts_with('/') => commands.push((name.to_owned(), words)),
                Some(_) => self
                    .error(setting, "a heuristic must start with the absolute path of its program"),
                None => self.error(setting, "a quotation mark is not closed"),
            }
        }
        if commands.len() > MOST_CHECKS {
            let last = section.settings.last()?;
            self.error(last, format!("at most {MOST_CHECKS} heuristics are allowed"));
        }
        Some(HeuristicsConf {
            interval: regular.then(|| interval.unwrap_or(timeout * 3)),
            timeout: own.unwrap_or(timeout / 2),
            sync_timeout: own_sync.unwrap_or(sync_timeout / 2),
            commands,
        })
        .filter(|conf| !conf.commands.is_empty())
    }

    fn one_of<T: Copy>(
        &mut self,
        section: &Section,
        key: &str,
        default: T,
        words: &[(&str, T)],
    ) -> T {
        let Some(setting) = section.setting(key) else { return default };
        let found = words.iter().find(|(word, _)| *word == setting.value);
        found.map_or_else(
            || {
                let words: Vec<String> = words.iter().map(|(w, _)| format!("`{w}`")).collect();
                self.error(setting, format!("`{key}` is one of {}", words.join(", ")));
                default
            },
            |(_, value)| *value,
        )
    }
}

/// Splits a command as corosync-qdevice does: at blanks, with double quotes and backslashes.
fn words(text: &str) -> Option<Vec<String>> {
    let (mut words, mut word, mut quoted) = (Vec::new(), None::<String>, false);
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '"' => {
                quoted = !quoted;
                word.get_or_insert_default();
            }
            '\\' => word.get_or_insert_default().push(letters.next()?),
            blank if blank.is_whitespace() && !quoted => words.extend(word.take()),
            letter => word.get_or_insert_default().push(letter),
        }
    }
    words.extend(word);
    (!quoted).then_some(words)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{ClusterConf, Severity};

    fn conf(quorum: &str) -> ClusterConf {
        let nodes = "node {\nnodeid: 1\nname: a\nring0_addr: 10.0.0.1\n}\n\
                     node {\nnodeid: 2\nname: b\nring0_addr: 10.0.0.2\n}\n";
        let text = format!(
            "totem {{\ncluster_name: web\n}}\nnodelist {{\n{nodes}}}\nquorum {{\n{quorum}\n}}\n"
        );
        ClusterConf::parse("f", &text).unwrap()
    }

    fn errors(conf: &ClusterConf) -> Vec<&str> {
        let errors = conf.warnings.iter().filter(|remark| remark.severity == Severity::Error);
        errors.map(|error| error.message.as_str()).collect()
    }

    #[test]
    fn a_device_of_corosync_conf_is_read_with_its_defaults() {
        let conf = conf("device {\nmodel: net\nvotes: 1\nnet {\nhost: witness\n}\n}");
        assert_eq!(errors(&conf), [""; 0]);
        let device = conf.device.unwrap();
        assert_eq!((device.votes, device.timeout), (1, Duration::from_secs(10)));
        assert_eq!(
            device.model,
            DeviceModel::Net(NetDevice {
                host: "witness".to_owned(),
                port: 5403,
                algorithm: DeviceAlgorithm::FfSplit,
                tie_breaker: DeviceTieBreaker::Lowest,
                keep_active: true,
                tls: DeviceTls::On,
                connect_timeout: Duration::from_secs(8),
                ipv4: None,
            })
        );
        let patience = Duration::from_secs(30);
        assert_eq!(conf.quorum_options.device, Some(DeviceVotes { votes: 1, patience }));
        // The nodes' votes stay what they are; the device's come on top where votes are counted.
        assert_eq!(conf.quorum.expected_votes, 2);
    }

    #[test]
    fn a_wrong_device_has_no_vote_and_keeps_nobody_from_starting() {
        for (section, word) in [
            ("device {\nmodel: net\n}", "`host`"),
            ("device {\nmodel: net\nnet {\nport: 5403\n}\n}", "`host`"),
            ("device {\nmodel: floppy\n}", "`model`"),
            ("device {\nmodel: net\nvotes: 2\nnet {\nhost: w\n}\n}", "one vote"),
            ("device {\nmodel: net\ntimeout: soon\nnet {\nhost: w\n}\n}", "timeout"),
            ("device {\nmodel: net\nnet {\nhost: w\ntie_breaker: 3\n}\n}", "tie_breaker"),
            ("auto_tie_breaker: 1\ndevice {\nmodel: net\nnet {\nhost: w\n}\n}", "auto_tie_breaker"),
        ] {
            let conf = conf(section);
            assert!(conf.device.is_none() && conf.quorum_options.device.is_none(), "{section}");
            let errors = errors(&conf);
            assert!(errors.iter().any(|e| e.contains(word)), "{section}: {errors:?}");
        }
    }

    #[test]
    fn a_disk_and_ping_nodes_are_read() {
        let disk = conf("device {\nmodel: disk\ndisk {\ndevice: /dev/q\ntko: 5\n}\n}");
        assert_eq!(errors(&disk), [""; 0]);
        let device = disk.device.unwrap();
        assert_eq!((device.votes, device.timeout), (1, Duration::from_secs(5)));
        assert_eq!(device.model, DeviceModel::Disk(DiskDevice { path: "/dev/q".into() }));
        let targets = "ping: 10.0.0.254 fe80::1\nping_group: uplinks 10.0.1.1, 10.0.1.2";
        let ping = conf(&format!("device {{\nmodel: ping\nping {{\n{targets}\n}}\n}}"));
        assert_eq!(errors(&ping), [""; 0]);
        let options = &ping.quorum_options;
        assert_eq!((options.ping, &options.tie_breaker), (true, &Some(TieBreaker::Lowest)));
        let DeviceModel::Ping(targets) = ping.device.unwrap().model else {
            panic!("another model")
        };
        let shown: Vec<String> = targets.targets.iter().map(|target| target.name.clone()).collect();
        assert_eq!(shown, ["10.0.0.254", "fe80::1", "uplinks"]);
        assert_eq!(targets.targets[2].addresses.len(), 2);
        for (section, word) in [
            ("device {\nmodel: disk\n}", "`device`"),
            ("device {\nmodel: disk\ndisk {\ndevice: sdb\n}\n}", "absolute path"),
            ("device {\nmodel: ping\n}", "`ping {`"),
            ("device {\nmodel: ping\nping {\nping: router\n}\n}", "not an IP address"),
            ("last_man_standing: 1\ndevice {\nmodel: ping\nping {\nping: ::1\n}\n}", "no vote"),
        ] {
            let conf = conf(section);
            let errors = errors(&conf);
            assert!(conf.device.is_none() && !conf.quorum_options.ping, "{section}");
            assert!(errors.iter().any(|e| e.contains(word)), "{section}: {errors:?}");
        }
    }

    #[test]
    fn the_device_takes_the_place_of_two_node() {
        let conf = conf("two_node: 1\ndevice {\nmodel: net\nnet {\nhost: w\nalgorithm: lms\n}\n}");
        assert!(conf.device.is_some() && !conf.quorum.two_node && !conf.quorum.wait_for_all);
    }

    #[test]
    fn checks_are_split_into_words() {
        let heuristics = "heuristics {\nmode: on\nexec_ping: /bin/ping -c 1 \"the gate\" a\\ b\n}";
        let conf = conf(&format!("device {{\nmodel: net\nnet {{\nhost: w\n}}\n{heuristics}\n}}"));
        let heuristics = conf.device.unwrap().heuristics.unwrap();
        let words = ["/bin/ping", "-c", "1", "the gate", "a b"].map(str::to_owned).to_vec();
        assert_eq!(heuristics.commands, [("ping".to_owned(), words)]);
        assert_eq!(heuristics.interval, Some(Duration::from_secs(30)));
        assert_eq!(super::words("a \"b"), None);
    }
}
