//! The running lab: its nodes, and what can be done to them.

use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crm_core::cib::Element;
use crm_lab::cluster::Layout;
use crm_lab::{Lab, PROGRAM, PowerMode};

use crate::failures::Unnoticed;
use crate::protocol::{Fencing, HeldRole, NodeStatus, Rehearsal, Setup, Status};
use crate::{Result, changes, lock, node};

/// The size of a node's state directory. It is a file system of its own, so that chaos can fill it. A daemon keeps
/// scheduler inputs only while 64 MiB are free.
const STATE_DISK: u64 = 128 << 20;
/// The machine's own cluster settings, such as its SBD disks, which nodes must not see.
const HIDDEN: [&str; 4] = ["etc/default", "etc/sysconfig", "etc/corosync", "etc/pacemaker"];
/// How long a command on a node may take, in seconds.
pub const COMMAND_LIMIT: u32 = 120;
/// How long a small cluster may take to settle, in seconds.
pub const SETTLE_LIMIT: u64 = 300;
const DEFAULT_TOKEN: u32 = 3300;
/// How often a wait reports progress.
const PROGRESS: Duration = Duration::from_secs(10);

/// Prints a line for the user. It fails once the user's command has exited.
pub type Progress<'a> = &'a dyn Fn(String) -> Result;

pub struct Cluster {
    pub lab: Arc<Lab>,
    pub setup: Setup,
    /// The arguments that load the current configuration; none before the first load.
    pub source: Mutex<Option<Vec<String>>>,
    /// The CIB just after the last load.
    loaded: Mutex<Option<Element>>,
    pub unnoticed: Mutex<Vec<Unnoticed>>,
    fencing: Mutex<Fencing>,
}

impl Cluster {
    /// Creates the nodes and powers them on.
    pub fn start(setup: Setup) -> Result<Cluster> {
        // The lab's disks may be mounted over its directory.
        let executable = setup.executable.as_ref().map(fs::File::open).transpose()?;
        let nodes: Vec<&str> = setup.nodes.iter().map(String::as_str).collect();
        let layout = Layout { name: &setup.name, nodes: &nodes, token: setup.token };
        let lab = layout.build(&[node::BOOT], |_, switch| {
            vec![
                (node::BOOT.into(), 0o755, include_bytes!("files/boot.sh").to_vec()),
                // This gives the node its own /usr/sbin, for the stand-ins of fence agents.
                ("/usr/sbin/.keep".into(), 0o644, Vec::new()),
                ("/opt/lab/switch".into(), 0o644, switch.to_string().into_bytes()),
                ("/opt/lab/nodes".into(), 0o644, (nodes.join("\n") + "\n").into_bytes()),
            ]
        })?;
        for name in &nodes {
            lab.give_disk(name, "/var/lib/crm", STATE_DISK)?;
            let disk = lab.disk_root(name)?;
            for link in HIDDEN.map(|path| disk.join(path)).iter().filter(|path| path.is_symlink()) {
                fs::remove_file(link)?;
            }
            link_over(&lab.program(), &disk.join("opt/lab/crm"))?;
            link_over(&lab.program(), &disk.join(PROGRAM))?;
        }
        let (source, loaded, unnoticed, fencing) = Default::default();
        let cluster = Cluster { lab: Arc::new(lab), setup, source, loaded, unnoticed, fencing };
        if let Some(executable) = executable {
            let bytes = executable.metadata()?.len();
            cluster.install(&cluster.setup.nodes, executable, bytes)?;
        }
        cluster.nodes().try_for_each(|name| cluster.lab.power_on(name))?;
        Ok(cluster)
    }

    pub fn nodes(&self) -> impl Iterator<Item = &str> {
        self.setup.nodes.iter().map(String::as_str)
    }

    /// The failure detection timeout.
    pub fn token(&self) -> Duration {
        Duration::from_millis(self.setup.token.unwrap_or(DEFAULT_TOKEN).into())
    }

    /// How long the cluster may take to settle, in seconds.
    pub fn settle_limit(&self) -> u64 {
        settle_limit(self.setup.nodes.len())
    }

    /// Fails unless all of `names` are nodes of the lab.
    pub fn check<'a>(&self, names: impl IntoIterator<Item = &'a String>) -> Result {
        match names.into_iter().find(|name| !self.setup.nodes.contains(name)) {
            Some(name) => {
                let nodes = self.setup.nodes.join(", ");
                Err(format!("the lab has no node {name}; its nodes are {nodes}").into())
            }
            None => Ok(()),
        }
    }

    /// Fails unless a node can run commands.
    pub fn check_running(&self, name: &str) -> Result {
        if !self.lab.is_on(name) {
            return Err(format!("{name} is powered off; 'crm lab power-on {name}' boots it").into());
        }
        if self.lab.is_paused(name) {
            return Err(format!("{name} is paused; 'crm lab resume {name}' continues it").into());
        }
        Ok(())
    }

    pub fn has_daemon(&self, name: &str) -> bool {
        !self.lab.is_paused(name) && node::has_daemon(&self.lab, name)
    }

    /// The nodes with running daemons that `name` can reach, itself included.
    fn peers<'a>(&'a self, name: &str) -> Vec<&'a str> {
        let network = |name| (!self.lab.is_cut(name)).then(|| self.lab.partition(name));
        let reaches =
            |other| other == name || network(name).is_some_and(|n| network(other) == Some(n));
        self.nodes().filter(|other| self.has_daemon(other) && reaches(other)).collect()
    }

    /// A node of the largest partition.
    pub fn any_node(&self) -> Result<&str> {
        let running = self.nodes().filter(|name| self.check_running(name).is_ok());
        let best = running.min_by_key(|name| {
            (
                !self.has_daemon(name),
                std::cmp::Reverse(self.peers(name).len()),
                self.lab.partition(name),
            )
        });
        best.ok_or_else(|| "every node is powered off or paused; use 'crm lab power-on NODE' or 'crm lab resume NODE'".into())
    }

    /// Runs a program on a node of the largest partition.
    pub fn run(&self, program: &[&str]) -> Result<String> {
        node::run(&self.lab, self.any_node()?, COMMAND_LIMIT, program)
    }

    pub fn cib(&self) -> Result<Element> {
        node::cib(&self.lab, self.any_node()?, COMMAND_LIMIT)
    }

    /// Whether every running daemon has the members that it can reach, and nothing left to do.
    pub fn is_settled(&self) -> bool {
        let layout = || -> Vec<_> {
            let running = self.nodes().filter(|name| self.has_daemon(name));
            running.map(|name| (name, self.lab.root(name), self.peers(name))).collect()
        };
        let before = layout();
        before.iter().all(|(name, _, peers)| node::is_settled(&self.lab, name, peers))
            && layout() == before
    }

    pub fn wait(&self, seconds: u64, progress: Progress<'_>) -> Result {
        self.wait_for("the cluster to settle", seconds, progress, || Ok(self.is_settled()))
    }

    /// Polls until `is_done`, and reports that it is waiting for `what`.
    pub fn wait_for(
        &self,
        what: &str,
        seconds: u64,
        progress: Progress<'_>,
        mut is_done: impl FnMut() -> Result<bool>,
    ) -> Result {
        let (start, mut reported) = (Instant::now(), Instant::now());
        let mut polled = start;
        while !is_done()? {
            if start.elapsed().as_secs() >= seconds {
                let status = self.run(&["crm", "status"]).unwrap_or_else(|e| e.to_string());
                return Err(format!("waited {seconds} s in vain for {what}\n{status}").into());
            }
            if reported.elapsed() > PROGRESS {
                reported = Instant::now();
                progress(format!("waiting for {what} ({} s)", start.elapsed().as_secs()))?;
            }
            // Polling must leave most of the machine to the cluster.
            let cost = if self.setup.nodes.len() > node::LARGE {
                polled.elapsed()
            } else {
                Duration::ZERO
            };
            std::thread::sleep(Duration::from_millis(200) + (cost * 2).min(PROGRESS));
            polled = Instant::now();
        }
        Ok(())
    }

    /// Fails with the last line of its log if a node's daemon is not running.
    fn check_daemon(&self, name: &str) -> Result {
        if self.has_daemon(name) {
            return Ok(());
        }
        let log = node::log(&self.lab, name);
        let line = log.lines().next_back().unwrap_or("nothing");
        Err(format!("the daemon of {name} has exited; it last logged: {line}").into())
    }

    /// Installs the stand-ins and replaces the configuration. The first load also takes over the placement.
    pub fn load(&self, rehearsal: Rehearsal, progress: Progress<'_>) -> Result {
        if lock(&self.source).is_none() {
            self.wait_for("the nodes to form a cluster", self.settle_limit(), progress, || {
                self.nodes().try_for_each(|name| self.check_daemon(name))?;
                Ok(self.is_settled())
            })?;
        }
        let is_empty = !self.has_resources()?;
        let before = self.cib()?;
        for name in self.nodes() {
            let disk = self.lab.disk_root(name)?;
            for (path, content) in &rehearsal.files {
                write_over(&disk.join(path.trim_start_matches('/')), content.as_bytes())?;
            }
            fs::write(disk.join("opt/lab/configuration.xml"), &rehearsal.configuration)?;
        }
        if let Some(schema) = &rehearsal.schema {
            let cib = Element::new("cib").with("validate-with", schema).to_string();
            self.run(&["crm", "cibadmin", "--modify", "--xml-text", &cib])?;
        }
        // The probes find these, so the cluster adopts them as it would in production.
        let running = rehearsal.running.iter().filter(|_| is_empty);
        let states: Vec<_> = running
            .filter_map(|(name, file)| Some(self.lab.root(name)?.join(node::STATE).join(file)))
            .collect();
        states.iter().try_for_each(|state| fs::write(state, ""))?;
        let file = "--xml-file=/opt/lab/configuration.xml";
        if let Err(error) =
            self.run(&["crm", "cibadmin", "--replace", "--scope=configuration", file])
        {
            states.iter().for_each(|state| drop(fs::remove_file(state)));
            return Err(format!("the cluster refused the configuration: {error}").into());
        }
        let earlier = lock(&self.source).replace(rehearsal.source.clone()).unwrap_or_default();
        let after = self.cib()?;
        let loaded = lock(&self.loaded).replace(after.clone());
        if let Some(loaded) = &loaded {
            let replaced = changes::edited(&before, &after);
            let mut discarded = changes::edited(loaded, &before);
            discarded.retain(|name| replaced.contains(name));
            if !discarded.is_empty() {
                let names = discarded.join(", ");
                progress(format!(
                    "WARNING: the file replaces changes made in the lab to: {names}"
                ))?;
            }
        }
        for argument in changes::dropped_durations(&earlier, &rehearsal.source) {
            progress(format!("INFO: the earlier {argument} no longer applies"))?;
        }
        Ok(())
    }

    pub fn roles(&self) -> Vec<HeldRole> {
        let mut all = Vec::new();
        for name in self.nodes() {
            let roles = self.lab.root(name).map(|root| node::roles(&root)).unwrap_or_default();
            all.extend(roles.into_iter().map(|(node::Role { resource, promoted }, serial)| {
                HeldRole { resource, node: name.to_owned(), promoted, serial }
            }));
        }
        all.sort();
        all
    }

    /// Whether a resource other than a fence device is configured.
    pub fn has_resources(&self) -> Result<bool> {
        let cib = self.cib()?;
        let mut all = cib.descendants();
        Ok(all.any(|e| e.name() == "primitive" && e.attr("class") != Some("stonith")))
    }

    /// Replaces the executable on the disks of `names`, as a package does.
    pub fn install(&self, names: &[String], executable: impl Read, bytes: u64) -> Result {
        let copy = self.lab.program().with_extension("other");
        // Nodes may have links to an earlier copy.
        drop(fs::remove_file(&copy));
        if std::io::copy(&mut executable.take(bytes), &mut fs::File::create(&copy)?)? != bytes {
            return Err("the executable was not transferred completely".into());
        }
        fs::set_permissions(&copy, fs::Permissions::from_mode(0o755))?;
        names.iter().try_for_each(|name| link_over(&copy, &self.lab.disk_root(name)?.join(PROGRAM)))
    }

    /// Restarts the daemons of `names` one after the other, as in a rolling upgrade.
    pub fn restart(&self, names: &[String], progress: Progress<'_>) -> Result {
        for name in names {
            let run = |program| node::run(&self.lab, name, COMMAND_LIMIT, program);
            run(&["crm", "cluster", "restart"])?;
            self.wait(self.settle_limit(), progress)?;
            self.check_daemon(name)?;
            let version = run(&["crm", "--version"])?;
            progress(format!("{name} runs {}", version.lines().next().unwrap_or_default()))?;
        }
        Ok(())
    }

    pub fn set_fencing(&self, fencing: Fencing) {
        *lock(&self.fencing) = fencing;
        self.lab.set_power_mode(match fencing {
            Fencing::Works => PowerMode::Works,
            Fencing::Fails => PowerMode::Refuses,
            Fencing::Hangs => PowerMode::Silent,
        });
    }

    pub fn status(&self) -> Status {
        let describe = |name: &str| {
            let mut roles = self.lab.root(name).map(|root| node::roles(&root)).unwrap_or_default();
            roles.sort();
            let with_role = |promoted| {
                let roles = roles.iter().filter(|(role, _)| role.promoted == promoted);
                roles.map(|(role, _)| role.resource.clone()).collect()
            };
            let power = match (self.lab.is_on(name), self.lab.is_paused(name)) {
                (false, _) => "off",
                (true, true) => "paused",
                (true, false) => "on",
            };
            NodeStatus {
                name: name.to_owned(),
                power: power.to_owned(),
                partition: (!self.lab.is_cut(name)).then(|| self.lab.partition(name)),
                daemon: node::has_daemon(&self.lab, name),
                started: with_role(false),
                promoted: with_role(true),
            }
        };
        let nodes = self.nodes().map(describe).collect();
        Status { name: self.setup.name.clone(), fencing: *lock(&self.fencing), nodes }
    }
}

/// See [`Cluster::settle_limit`].
pub fn settle_limit(nodes: usize) -> u64 {
    SETTLE_LIMIT * u64::from(node::slowness(nodes))
}

/// Atomically replaces `path` with a hard link to `file`.
fn link_over(file: &Path, path: &Path) -> Result {
    let new = path.with_file_name(".new");
    fs::hard_link(file, &new)?;
    Ok(fs::rename(new, path)?)
}

/// Atomically replaces `path` with an executable file, since an agent may be reading the old one.
fn write_over(path: &Path, content: &[u8]) -> Result {
    let write = || {
        fs::create_dir_all(path.parent().unwrap_or(path))?;
        crm_text::atomic::write(path, content, 0o755, crm_text::atomic::Survives::Process, |file| {
            file.set_permissions(fs::Permissions::from_mode(0o755))
        })
    };
    write().map_err(|error| format!("cannot write {}: {error}", path.display()).into())
}
