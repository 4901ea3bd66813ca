//! The lab itself: hosts, cables, power, and looking at them from outside.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::Duration;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::client::Client;
use crate::netlink::Netlink;
use crate::power::{Plugs, PowerEvent, PowerMode, Switchboard};
use crate::root::{self, Files};
use crate::{Doing, LabError, Result, STAGE};

/// A switch that hosts are plugged into: hosts get `prefix.(10 + number)`, the switch `.254`.
#[derive(Clone, Debug)]
pub struct Network {
    /// Interface name in the hosts.
    pub interface: String,
    /// The first three octets of a /24.
    pub prefix: [u8; 3],
}

impl Network {
    /// The address with this last octet.
    pub fn address(&self, last: u8) -> Ipv4Addr {
        let [a, b, c] = self.prefix;
        Ipv4Addr::new(a, b, c, last)
    }

    fn bridge(&self) -> String {
        format!("br-{}", self.interface)
    }

    /// The bridge of a partition. Partition 0 is the undivided network.
    fn bridge_of(&self, partition: u8) -> String {
        if partition == 0 { self.bridge() } else { format!("partition{partition}") }
    }
}

/// What a host is made of.
#[derive(Clone, Debug, Default)]
pub struct HostSpec {
    /// Its name.
    pub name: String,
    /// Last octet of its address on every network, and its number.
    pub octet: u8,
    /// Files on its disk: path, mode, content.
    pub files: Vec<(PathBuf, u32, Vec<u8>)>,
    /// The program that it starts when it boots.
    pub service: Vec<String>,
}

/// A host, as the lab sees it.
struct Host {
    spec: HostSpec,
    root: PathBuf,
    running: Option<Running>,
    cut: bool,
    partition: u8,
    boots: u32,
}

struct Running {
    holder: Child,
    init: Pid,
    paused: bool,
}

/// Hosts, networks and the power switch. Everything is gone when the process ends.
pub struct Lab {
    base: PathBuf,
    networks: Vec<Network>,
    hosts: Arc<Mutex<Machines>>,
    power: Switchboard,
}

/// The port of the power switch on the second network.
const POWER_PORT: u16 = 7000;
/// The last octet of the switch's own address.
const SWITCH_OCTET: u8 = 254;
/// How long a host may take to boot.
const BOOT_LIMIT: Duration = Duration::from_secs(30);

struct Machines {
    hosts: BTreeMap<String, Host>,
    networks: Vec<Network>,
    program: PathBuf,
    /// The partitions whose bridges exist.
    partitions: BTreeSet<u8>,
}

impl Lab {
    /// An empty lab whose hosts have the calling program as their `crm`. The first network joins
    /// the hosts, the second one carries the power switch.
    ///
    /// Call it inside [`isolate`](crate::isolate) only, before other threads exist.
    ///
    /// # Errors
    /// What the system refused. Everything made so far goes with the process.
    pub fn new(service: Network, management: Network) -> Result<Lab> {
        Self::carrying(Path::new("/proc/self/exe"), service, management)
    }

    /// The same with another program as the hosts' `crm`.
    ///
    /// # Errors
    /// As [`Lab::new`].
    pub fn carrying(executable: &Path, service: Network, management: Network) -> Result<Lab> {
        let base = base_directory()?;
        mount(Some("crm-lab"), &base, Some("tmpfs"), MsFlags::empty(), None::<&str>)
            .doing(format!("mounting memory on {}", base.display()))?;
        let program = base.join(".crm");
        fs::copy(executable, &program).doing("copying the program")?;
        let mut netlink = Netlink::open()?;
        netlink.set_up("lo", true)?;
        let networks = vec![service, management];
        for network in &networks {
            let [a, b, c] = network.prefix;
            netlink.add_bridge(&network.bridge(), [0x02, 0, a, b, c, SWITCH_OCTET])?;
        }
        let power = Switchboard::new();
        let machines = Machines {
            hosts: BTreeMap::new(),
            networks: networks.clone(),
            program,
            partitions: BTreeSet::from([0]),
        };
        let lab = Lab { base, networks, hosts: Arc::new(Mutex::new(machines)), power };
        netlink.add_address(
            &lab.networks[1].bridge(),
            lab.networks[1].address(SWITCH_OCTET),
            24,
        )?;
        lab.start_power_switch()?;
        Ok(lab)
    }

    /// Where the power switch listens, as seen from the hosts.
    pub fn power_switch(&self) -> SocketAddr {
        (self.networks[1].address(SWITCH_OCTET), POWER_PORT).into()
    }

    fn start_power_switch(&self) -> Result<()> {
        let listener = TcpListener::bind(self.power_switch()).doing("starting the power switch")?;
        let (power, hosts) = (self.power.clone(), self.hosts.clone());
        std::thread::Builder::new()
            .name("power".into())
            .spawn(move || power.serve(&listener, &hosts))
            .doing("starting the power switch")?;
        Ok(())
    }

    /// Changes how the power switch behaves.
    pub fn set_power_mode(&self, mode: PowerMode) {
        self.power.set_mode(mode);
    }

    /// Every request to switch a host off or on, oldest first.
    pub fn power_log(&self) -> Vec<PowerEvent> {
        self.power.log()
    }

    /// Adds a host with an empty disk, switched off.
    ///
    /// # Errors
    /// What the system refused while its disk was laid out.
    pub fn add(&self, spec: HostSpec) -> Result<()> {
        let root = self.base.join(&spec.name);
        fs::create_dir(&root).doing(format!("making a disk for {}", spec.name))?;
        let files: Files = spec
            .files
            .iter()
            .map(|(p, mode, content)| (p.clone(), (*mode, content.clone())))
            .collect();
        root::prepare(&root, &spec.name, &files)?;
        let name = spec.name.clone();
        let host = Host { spec, root, running: None, cut: false, partition: 0, boots: 0 };
        self.locked().hosts.insert(name, host);
        Ok(())
    }

    /// Gives a directory of a host that is off a disk of its own, with so much room. It hides what is there.
    ///
    /// # Errors
    /// An unknown host, or what the system refused.
    pub fn give_disk(&self, name: &str, path: &str, bytes: u64) -> Result<()> {
        let at = self.locked().host(name)?.root.join(path.trim_start_matches('/'));
        let size = format!("size={bytes},mode=700");
        mount(Some("disk"), &at, Some("tmpfs"), MsFlags::MS_NOSUID, Some(size.as_str()))
            .doing(format!("giving {name} a disk for {path}"))
    }

    /// Gives hosts one disk together: the file of that name is the same on all of them.
    ///
    /// # Errors
    /// An unknown host, or what the system refused.
    pub fn share_disk(&self, names: &[&str], path: &str, bytes: u64) -> Result<()> {
        let mut machines = self.locked();
        let mut disk: Option<PathBuf> = None;
        for name in names {
            let at = machines.host(name)?.root.join(path.trim_start_matches('/'));
            let doing = format!("giving {name} the disk {path}");
            match &disk {
                Some(disk) => fs::hard_link(disk, &at).doing(doing)?,
                None => {
                    File::create_new(&at).and_then(|f| f.set_len(bytes)).doing(doing)?;
                    disk = Some(at);
                }
            }
        }
        Ok(())
    }

    fn locked(&self) -> MutexGuard<'_, Machines> {
        self.hosts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Names of all hosts.
    pub fn names(&self) -> Vec<String> {
        self.locked().names()
    }

    /// Switches a host on; its disk is as it was. Nothing happens if it is on.
    ///
    /// # Errors
    /// An unknown host, or what the system refused.
    pub fn power_on(&self, name: &str) -> Result<()> {
        self.locked().power_on(name)
    }

    /// Kills everything on a host at once, and returns when all of it is gone.
    ///
    /// # Errors
    /// An unknown host, or what the system refused.
    pub fn power_off(&self, name: &str) -> Result<()> {
        self.locked().power_off(name)
    }

    /// True while a host is on.
    pub fn is_on(&self, name: &str) -> bool {
        self.locked().is_on(name) == Some(true)
    }

    /// True while a host's cable is out of the service network.
    pub fn is_cut(&self, name: &str) -> bool {
        self.locked().hosts.get(name).is_some_and(|host| host.cut)
    }

    /// The root directory of a running host, with its mounts. It differs from boot to boot.
    pub fn root(&self, name: &str) -> Option<PathBuf> {
        self.locked().init(name).ok().map(|init| format!("/proc/{init}/root").into())
    }

    /// Pulls the host's cable out of the service network, or plugs it in again.
    ///
    /// # Errors
    /// An unknown host, or what the kernel refused.
    pub fn set_cut(&self, name: &str, cut: bool) -> Result<()> {
        let mut machines = self.locked();
        let host = machines.host(name)?;
        let port = self.networks[0].port(&host.spec);
        host.cut = cut;
        if host.running.is_some() { Netlink::open()?.set_up(&port, !cut) } else { Ok(()) }
    }

    /// Moves a host to a partition of the service network, where it reaches only the hosts of the same partition.
    /// Its link stays up, and it stays there across reboots. All hosts begin in partition 0.
    ///
    /// # Errors
    /// An unknown host, or what the kernel refused.
    pub fn set_partition(&self, name: &str, partition: u8) -> Result<()> {
        let mut machines = self.locked();
        let (network, mut netlink) = (&self.networks[0], Netlink::open()?);
        let bridge = network.bridge_of(partition);
        if !machines.partitions.contains(&partition) {
            netlink.add_bridge(&bridge, [0x02, 1, 0, 0, 0, partition])?;
            machines.partitions.insert(partition);
        }
        let host = machines.host(name)?;
        if host.running.is_some() && host.partition != partition {
            netlink.set_bridge(&network.port(&host.spec), &bridge)?;
        }
        host.partition = partition;
        Ok(())
    }

    /// The partition that a host is in.
    pub fn partition(&self, name: &str) -> u8 {
        self.locked().hosts.get(name).map_or(0, |host| host.partition)
    }

    /// Plugs a host's cable in, and moves it back to partition 0.
    ///
    /// # Errors
    /// An unknown host, or what the kernel refused.
    pub fn reconnect(&self, name: &str) -> Result<()> {
        self.set_partition(name, 0).and_then(|()| self.set_cut(name, false))
    }

    /// Stops or continues all processes of a host. Its kernel keeps answering, and its clocks keep running.
    ///
    /// # Errors
    /// The host is unknown or off.
    pub fn set_paused(&self, name: &str, paused: bool) -> Result<()> {
        // The lock keeps the host from being power-cycled meanwhile.
        let mut machines = self.locked();
        let init = machines.init(name)?;
        // In the host's PID namespace, -1 means all of the host's processes and no others.
        let script = format!("kill -s {} -- -1", if paused { "STOP" } else { "CONT" });
        // It fails only if there is no process to signal.
        enter(init, "enter", &["sh", "-c", &script])
            .stdin(Stdio::null())
            .output()
            .doing(format!("signalling the processes of {name}"))?;
        if let Some(running) = &mut machines.host(name)?.running {
            running.paused = paused;
        }
        Ok(())
    }

    /// True while a host is paused.
    pub fn is_paused(&self, name: &str) -> bool {
        let machines = self.locked();
        machines.hosts.get(name).and_then(|host| host.running.as_ref()).is_some_and(|r| r.paused)
    }

    /// The ID of a host's first process, in the lab's PID namespace.
    ///
    /// # Errors
    /// The host is unknown or off.
    pub fn first_process(&self, name: &str) -> Result<i32> {
        self.locked().init(name).map(Pid::as_raw)
    }

    /// The directory that is a host's disk. It exists while the host is off, too.
    ///
    /// # Errors
    /// An unknown host.
    pub fn disk_root(&self, name: &str) -> Result<PathBuf> {
        Ok(self.locked().host(name)?.root.clone())
    }

    /// The lab's copy of the executable. It can be hard-linked onto the disks.
    pub fn program(&self) -> PathBuf {
        self.locked().program.clone()
    }

    /// A command that runs on a host that is on.
    ///
    /// # Errors
    /// The host is unknown or off.
    pub fn command(&self, name: &str, program: &[&str]) -> Result<Command> {
        Ok(enter(self.locked().init(name)?, "enter", program))
    }

    /// As [`command`](Lab::command), in a session of its own and without input. The kernel may share processors by
    /// session, so daemons that were started in the caller's would get one share between them.
    ///
    /// # Errors
    /// The host is unknown or off.
    pub fn detached_command(&self, name: &str, program: &[&str]) -> Result<Command> {
        let mut command = enter(self.locked().init(name)?, "enter-detached", program);
        command.stdin(Stdio::null());
        Ok(command)
    }

    /// Addresses of a host, asked of the kernel; none if it is off.
    ///
    /// # Errors
    /// What the kernel refused.
    pub fn addresses(&self, name: &str) -> Result<Vec<IpAddr>> {
        let Ok(init) = self.locked().init(name) else { return Ok(Vec::new()) };
        let Ok(space) = File::open(format!("/proc/{init}/ns/net")) else { return Ok(Vec::new()) };
        let look = move || {
            setns(space, CloneFlags::CLONE_NEWNET).doing("entering a host's network")?;
            Netlink::open()?.addresses()
        };
        match std::thread::spawn(look).join() {
            Ok(found) => found,
            Err(_) => Err(LabError::Host("looking at addresses failed".into())),
        }
    }

    /// Command lines of a host's processes, by the numbers they have in the host.
    ///
    /// Read from the host's process table through its root, not by asking anything that runs on
    /// it: a process that has changed its user hides its namespaces even from its maker.
    pub fn processes(&self, name: &str) -> Vec<(i32, String)> {
        let Ok(init) = self.locked().init(name) else { return Vec::new() };
        let table = PathBuf::from(format!("/proc/{init}/root/proc"));
        let entries = fs::read_dir(&table).into_iter().flatten().flatten();
        let pids = entries.filter_map(|e| e.file_name().to_str()?.parse::<i32>().ok());
        pids.filter_map(|pid| {
            let line = fs::read(table.join(pid.to_string()).join("cmdline")).ok()?;
            let words = line.split(|b| *b == 0).filter(|w| !w.is_empty());
            let words: Vec<_> = words.map(String::from_utf8_lossy).collect();
            (!words.is_empty()).then(|| (pid, words.join(" ")))
        })
        .collect()
    }

    /// The content of a file on a host's disk (not of its memory: `/run` and `/tmp` are empty).
    pub fn disk(&self, name: &str, path: &str) -> Option<Vec<u8>> {
        let root = self.locked().hosts.get(name)?.root.clone();
        fs::read(root.join(path.trim_start_matches('/'))).ok()
    }

    /// A client on the service network at `prefix.octet` that polls `http://target/`.
    ///
    /// # Errors
    /// What the system refused.
    pub fn client(&self, octet: u8, target: SocketAddr, interval: Duration) -> Result<Client> {
        let network = self.networks[0].clone();
        let client = Client::new();
        let poller = client.clone();
        let (to_lab, from_client) = mpsc::channel();
        let (to_client, from_lab) = mpsc::channel::<()>();
        let address = network.address(octet);
        let interface = network.interface.clone();
        let life = move || -> Result<()> {
            unshare(CloneFlags::CLONE_NEWNET).doing("making the client's network")?;
            let space =
                File::open("/proc/thread-self/ns/net").doing("opening the client's network")?;
            let _ = to_lab.send(Ok(space));
            if from_lab.recv().is_err() {
                return Ok(());
            }
            let mut netlink = Netlink::open()?;
            netlink.add_address(&interface, address, 24)?;
            netlink.set_up(&interface, true)?;
            let _ = to_lab.send(File::open("/dev/null").doing("opening /dev/null"));
            poller.poll(target, interval);
            Ok(())
        };
        std::thread::Builder::new()
            .name("client".into())
            .spawn(life)
            .doing("starting the client")?;
        let gone = |_| LabError::Host("the client did not start".into());
        let space = from_client.recv().map_err(gone)??;
        Netlink::open()?.add_cable(
            &network.bridge(),
            "client",
            &network.interface,
            space.as_fd(),
        )?;
        to_client.send(()).map_err(|_| LabError::Host("the client did not start".into()))?;
        from_client.recv().map_err(gone)??;
        Ok(client)
    }
}

/// A command that runs in the namespaces of the process `init`.
fn enter(init: Pid, step: &str, program: &[&str]) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.args([STAGE, step, &init.to_string(), "--"]).args(program);
    command
}

/// An existing directory to mount the lab on, so that no file of the machine is made or removed.
fn base_directory() -> Result<PathBuf> {
    let here = std::env::current_dir().unwrap_or_default();
    let usable = |p: &Path| p.is_dir() && !here.starts_with(p);
    ["/mnt", "/media", "/opt", "/srv", "/home"]
        .into_iter()
        .map(PathBuf::from)
        .find(|p| usable(p))
        .ok_or_else(|| {
            LabError::Host("none of /mnt, /media, /opt and /srv exists to mount the lab on".into())
        })
}

impl Network {
    /// The name of a host's switch port. Interface names have at most 15 bytes.
    fn port(&self, host: &HostSpec) -> String {
        let port = format!("{}-{}", self.interface, host.name);
        if port.len() <= 15 { port } else { format!("{}.{}", self.interface, host.octet) }
    }
}

impl Machines {
    fn host(&mut self, name: &str) -> Result<&mut Host> {
        self.hosts.get_mut(name).ok_or_else(|| LabError::Host(format!("there is no host {name}")))
    }

    fn init(&mut self, name: &str) -> Result<Pid> {
        let running = self.host(name)?.running.as_ref();
        running.map(|r| r.init).ok_or_else(|| LabError::Host(format!("{name} is off")))
    }

    fn power_on(&mut self, name: &str) -> Result<()> {
        let (networks, program) = (self.networks.clone(), self.program.clone());
        let host = self.host(name)?;
        if host.running.is_some() {
            return Ok(());
        }
        host.boots += 1;
        let boot_id = format!("{:08x}-0000-4000-8000-{:012x}", host.boots, host.spec.octet);
        let mut holder = Command::new("/proc/self/exe")
            .args([STAGE, "hold", name])
            .args([&host.root, &program])
            .arg(boot_id)
            .args(
                networks
                    .iter()
                    .map(|n| format!("{}={}/24", n.interface, n.address(host.spec.octet))),
            )
            .args((!host.spec.service.is_empty()).then_some("--"))
            .args(&host.spec.service)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .doing(format!("starting {name}"))?;
        let init = match bring_up(&mut holder, host, &networks) {
            Ok(init) => init,
            Err(e) => {
                let _ = holder.kill();
                let _ = holder.wait();
                return Err(e);
            }
        };
        host.running = Some(Running { holder, init, paused: false });
        Ok(())
    }

    fn power_off(&mut self, name: &str) -> Result<()> {
        let Some(mut running) = self.host(name)?.running.take() else { return Ok(()) };
        kill(running.init, Signal::SIGKILL).doing(format!("killing {name}"))?;
        running.holder.wait().doing(format!("waiting for the end of {name}"))?;
        // The kernel would take the cables away too, but at its leisure.
        let mut netlink = Netlink::open()?;
        let spec = &self.hosts[name].spec;
        self.networks.iter().try_for_each(|network| netlink.remove(&network.port(spec)))
    }
}

fn bring_up(holder: &mut Child, host: &Host, networks: &[Network]) -> Result<Pid> {
    let name = &host.spec.name;
    let broken = |line: &str| LabError::Host(format!("{name} did not start ({})", line.trim()));
    let (Some(mut orders), Some(answers)) = (holder.stdin.take(), holder.stdout.take()) else {
        return Err(broken("no pipes"));
    };
    let (send, receive) = mpsc::channel();
    std::thread::spawn(move || {
        let lines = BufReader::new(answers.take(65536)).lines();
        lines.map_while(std::result::Result::ok).for_each(|line| drop(send.send(line)));
    });
    let next = || receive.recv_timeout(BOOT_LIMIT).map_err(|_| broken("no answer"));
    if next()? != "namespaces" {
        return Err(broken("no namespaces"));
    }
    let path = format!("/proc/{}/ns/net", holder.id());
    let space = File::open(&path).doing(format!("opening {path}"))?;
    let mut netlink = Netlink::open()?;
    for (at, network) in networks.iter().enumerate() {
        let port = network.port(&host.spec);
        let bridge = network.bridge_of(if at == 0 { host.partition } else { 0 });
        netlink.add_cable(&bridge, &port, &network.interface, space.as_fd())?;
        if at == 0 && host.cut {
            netlink.set_up(&port, false)?;
        }
    }
    orders.write_all(b"go\n").doing(format!("starting {name}"))?;
    // Two processes say them: the one that began the first process of the host, and that process.
    let (mut init, mut up) = (None, false);
    while init.is_none() || !up {
        let line = next()?;
        match line.strip_prefix("init ").and_then(|pid| pid.parse().ok()) {
            Some(pid) => init = Some(pid),
            None if line == "up" => up = true,
            None => return Err(broken(&line)),
        }
    }
    init.map(Pid::from_raw).ok_or_else(|| broken("no process"))
}

impl Plugs for Machines {
    fn names(&self) -> Vec<String> {
        self.hosts.keys().cloned().collect()
    }

    fn is_on(&self, name: &str) -> Option<bool> {
        self.hosts.get(name).map(|h| h.running.is_some())
    }

    fn switch(&mut self, name: &str, on: bool) -> std::result::Result<(), String> {
        let done = if on { self.power_on(name) } else { self.power_off(name) };
        done.map_err(|e| e.to_string())
    }
}
