//! A stop that returns 0 has left nothing behind, whatever happened before it.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use nix::mount::{MsFlags, mount, umount};

use crate::network::{addresses, cable, up};
use crate::{Call, Case, web};

pub const CASES: &[Case] = &[
    ("killed_start_of_addresses", killed_addresses),
    ("killed_start_of_a_mount", killed_mount),
    ("killed_start_of_state_keepers", killed_state_keepers),
    ("killed_start_of_a_director", killed_director),
    ("killed_start_of_nginx", || killed_web_server("nginx", web::nginx)),
    ("killed_start_of_apache", || killed_web_server("apache", web::apache)),
    ("killed_start_of_a_block_device", killed_block_device),
    ("block_device_loses_its_bind_mounts", bind_mounts),
    ("block_device_in_another_namespace_fails_the_stop", other_namespace),
    ("a_changed_link_does_not_hide_a_mount", changed_link),
    ("block_device_is_unmounted_after_its_links_are_removed", removed_links),
    ("ipaddr2_leaves_a_namespace_that_lost_its_name", unnamed_namespace),
    ("ipaddr2_is_found_while_other_addresses_change", changing_addresses),
    ("controld_gets_no_signal_while_a_lockspace_exists", lingering_lockspace),
];

/// The number of moments at which a start is killed.
const MOMENTS: u32 = 12;

/// Why a case cannot run here.
pub fn obstacle(name: &str) -> Option<String> {
    if !name.contains("block_device") {
        return None;
    }
    if !nix::unistd::geteuid().is_root() {
        return Some("only root can mount a loop device".to_owned());
    }
    let needed = ["/dev/loop-control", "/sbin/mkfs.ext4", "/bin/mount", "/usr/bin/unshare"];
    let missing = needed.into_iter().find(|path| !Path::new(path).exists());
    missing.map(|path| format!("there is no {path}"))
}

/// The processes in this case's namespace, other than the case itself.
fn processes() -> Vec<String> {
    let namespace = |process: &Path| fs::read_link(process.join("ns/net")).ok();
    let own = fs::canonicalize("/proc/self").unwrap();
    let all = fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path());
    let others = all.filter(|path| !path.is_symlink() && *path != own);
    let here = others.filter(|path| namespace(path) == namespace(&own));
    let lines = here.filter_map(|path| fs::read(path.join("cmdline")).ok());
    lines.map(|line| String::from_utf8_lossy(&line).replace('\0', " ")).collect()
}

fn mounts() -> Vec<String> {
    let (table, own) = (fs::read_to_string("/proc/self/mounts").unwrap(), std::env::temp_dir());
    table.lines().filter(|line| line.contains(own.to_str().unwrap())).map(str::to_owned).collect()
}

/// Kills a start at moments spread over its duration. After each stop, `state` must be what it was before.
pub fn kill_starts(agent: &Call, state: impl Fn() -> Vec<String>) {
    use std::os::unix::process::CommandExt as _;
    let start = || {
        let mut command = agent.command("start");
        command.stdout(Stdio::null()).stderr(Stdio::null()).process_group(0).spawn().unwrap()
    };
    let (before, begin) = (state(), Instant::now());
    start().wait().unwrap();
    let duration = begin.elapsed();
    agent.must("stop", 0);
    assert_eq!(state(), before, "after a complete start");
    for moment in (0..MOMENTS).map(|step| duration * step / MOMENTS) {
        let mut child = start();
        std::thread::sleep(moment);
        // As the executor does when an operation times out.
        let group = nix::unistd::Pid::from_raw(child.id().try_into().unwrap());
        nix::sys::signal::killpg(group, nix::sys::signal::SIGKILL).unwrap();
        child.wait().unwrap();
        agent.must("stop", 0);
        assert_eq!(state(), before, "after a start that was killed at {moment:?}");
        agent.must("monitor", 7);
    }
}

/// The processes that stay: one that was killed, or that waits for a killed agent, exits by itself.
fn lasting_processes() -> Vec<String> {
    let begin = Instant::now();
    while !processes().is_empty() && begin.elapsed().as_secs() < 10 {
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    processes()
}

fn address(ip: &str) -> Call {
    let call = Call::ours("IPaddr2").param("ip", ip).param("nic", "v0");
    call.param("cidr_netmask", "16").param("arp_count", "0")
}

fn killed_addresses() {
    cable("v0", "v1");
    up("lo");
    kill_starts(&address("198.18.0.1").param("arp_count", "1"), addresses);
    let switches = || {
        let read =
            |name| fs::read_to_string(format!("/proc/sys/net/ipv4/conf/all/{name}")).unwrap();
        [addresses(), ["arp_ignore", "arp_announce"].map(read).to_vec()].concat()
    };
    let agent = resource_agents::AGENTS.iter().find(|agent| agent.name.contains("realserver"));
    kill_starts(&Call::ours(agent.unwrap().name).param("ip", "198.18.0.2 198.18.0.3"), switches);
}

fn killed_mount() {
    let place = tempfile::tempdir().unwrap();
    let call = Call::ours("Filesystem").param("device", "tmpfs").param("fstype", "tmpfs");
    kill_starts(&call.param("directory", place.path().to_str().unwrap()), mounts);
}

/// The agents whose only trace is a state file.
fn killed_state_keepers() {
    up("lo");
    let common = |kind| Call::ours(kind).set("HA_SBIN_DIR", "/nonexistent");
    let delay = ["startdelay", "stopdelay", "mondelay"].into_iter();
    let delay = delay.fold(common("Delay"), |call, name| call.param(name, "0"));
    let health = resource_agents::AGENTS.iter().filter(|agent| agent.name.starts_with("Health"));
    let ping = common("ping").param("host_list", "127.0.0.1").param("attempts", "1");
    let others = [common("Dummy"), common("Stateful"), delay, ping];
    for call in health.map(|agent| common(agent.name)).chain(others) {
        kill_starts(&call, lasting_processes);
    }
}

/// Where the kernel has no IPVS, the director exits by itself; a configuration on a pipe keeps it starting.
fn killed_director() {
    let none = None::<&str>;
    mount(Some("tmpfs"), "/run", Some("tmpfs"), MsFlags::empty(), none).unwrap();
    let call = Call::ours("ipvs").param("logfile", "/run/log");
    kill_starts(&call.param("virtual", "198.18.0.1:80"), lasting_processes);

    nix::unistd::mkfifo("/run/pipe", nix::sys::stat::Mode::S_IRWXU).unwrap();
    let call = Call::ours("ipvs").param("configfile", "/run/pipe");
    let mut start = call.command("start").spawn().unwrap();
    fs::write("/run/pipe", "virtual=198.18.0.1:80\n").unwrap();
    while !processes()
        .iter()
        .any(|line| line.contains("/exe agent crm ipvs serve") && !line.contains("sh"))
    {
        assert_eq!(start.try_wait().unwrap(), None);
        std::thread::yield_now();
    }
    start.kill().unwrap();
    start.wait().unwrap();
    call.must("stop", 0);
    assert_eq!(processes(), [""; 0]);
}

fn killed_web_server(kind: &str, configure: fn(&Path, &str) -> String) {
    let place = web::place();
    let file = configure(place.path(), "");
    let call = Call::ours(kind).param("configfile", &file).param("envfiles", "/dev/null");
    let call = call.param("CRM_meta_timeout", "6000");
    kill_starts(&call, lasting_processes);
    // The configuration may be on a file system that has failed.
    call.must("start", 0);
    fs::remove_file(&file).unwrap();
    call.must("stop", 0);
    assert_eq!(processes(), [""; 0]);
}

/// A resource that mounts an ext4 image at `data`, beside an empty directory `export`.
fn block_device(place: &Path) -> Call {
    let image = place.join("image");
    fs::File::create(&image).unwrap().set_len(8 << 20).unwrap();
    assert!(Command::new("/sbin/mkfs.ext4").arg("-qF").arg(&image).status().unwrap().success());
    fs::create_dir(place.join("export")).unwrap();
    let call = Call::ours("Filesystem").param("device", image.to_str().unwrap());
    call.param("directory", place.join("data").to_str().unwrap()).param("fstype", "ext4")
}

fn killed_block_device() {
    let place = tempfile::tempdir().unwrap();
    let call = block_device(place.path()).param("run_fsck", "force");
    kill_starts(&call, || [lasting_processes(), mounts()].concat());
}

fn bind(from: &Path, at: &Path) {
    fs::create_dir_all(from).unwrap();
    mount(Some(from), at, None::<&str>, MsFlags::MS_BIND, None::<&str>).unwrap();
}

fn bind_mounts() {
    let place = tempfile::tempdir().unwrap();
    let (data, export) = (place.path().join("data"), place.path().join("export"));
    let call = block_device(place.path());
    for is_unmounted_by_hand in [false, true] {
        call.must("start", 0);
        bind(&data.join("sub"), &export);
        // A bind resource takes nothing else with it.
        let view = Call::ours("Filesystem").param("device", data.join("sub").to_str().unwrap());
        let view = view.param("directory", place.path().join("view").to_str().unwrap());
        let view = view.param("fstype", "none").param("options", "bind");
        view.must("start", 0);
        view.must("stop", 0);
        assert_eq!(mounts().len(), 2);
        let mut user = Command::new("cat");
        let mut user = user.stdin(Stdio::piped()).current_dir(&export).spawn().unwrap();
        if is_unmounted_by_hand {
            umount(&data).unwrap();
        }
        call.must("stop", 0);
        assert_eq!(mounts(), [""; 0]);
        assert!(!user.wait().unwrap().success());
    }
}

fn changed_link() {
    let place = tempfile::tempdir().unwrap();
    let path = |name: &str| place.path().join(name);
    let call = Call::ours("Filesystem").param("device", "tmpfs").param("fstype", "tmpfs");
    let call = call.param("directory", path("current/data").to_str().unwrap());
    fs::create_dir(path("old")).unwrap();
    // Somebody else's mount, to which the link will lead.
    fs::create_dir_all(path("new/data")).unwrap();
    bind(&path("other"), &path("new/data"));
    let before = mounts();
    for is_mounted_by_hand in [false, true] {
        symlink("old", path("current")).unwrap();
        if is_mounted_by_hand {
            let (tmpfs, flags) = (Some("tmpfs"), MsFlags::empty());
            mount(tmpfs, &path("old/data"), tmpfs, flags, None::<&str>).unwrap();
        }
        call.must(if is_mounted_by_hand { "monitor" } else { "start" }, 0);
        fs::remove_file(path("current")).unwrap();
        symlink("new", path("current")).unwrap();
        for action in ["monitor", "start"] {
            assert!(call.must(action, 1).stderr.contains("a symbolic link has changed"));
        }
        call.must("stop", 0);
        assert_eq!(mounts(), before);
        fs::remove_file(path("current")).unwrap();
    }
}

fn removed_links() {
    let place = tempfile::tempdir().unwrap();
    let path = |name: &str| place.path().join(name);
    let call = block_device(place.path()).param("device", path("disk").to_str().unwrap());
    fs::create_dir(path("real")).unwrap();
    for (target, link) in [("real", "data"), ("image", "disk")] {
        symlink(target, path(link)).unwrap();
    }
    call.must("start", 0);
    bind(&path("real/sub"), &path("export"));
    for link in ["data", "disk"] {
        fs::remove_file(path(link)).unwrap();
    }
    call.must("stop", 0);
    assert_eq!(mounts(), [""; 0]);
    call.must("monitor", 7);
}

/// The case itself is the process that keeps the namespace alive; the agent starts in another one.
fn unnamed_namespace() {
    let (none, name) = (None::<&str>, "/run/netns/blue");
    mount(Some("tmpfs"), "/run", Some("tmpfs"), MsFlags::empty(), none).unwrap();
    fs::create_dir("/run/netns").unwrap();
    let give_name = || {
        fs::write(name, "").unwrap();
        mount(Some("/proc/thread-self/ns/net"), name, none, MsFlags::MS_BIND, none).unwrap();
    };
    let delete_name = || umount(name).map(|()| fs::remove_file(name).unwrap()).unwrap();
    cable("v0", "v1");
    let call = address("198.18.0.1").param("network_namespace", "blue");
    for is_name_reused in [false, true] {
        give_name();
        call.must("start", 0);
        assert_eq!(addresses().len(), 1);
        delete_name();
        let elsewhere = || {
            nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNET).unwrap();
            if is_name_reused {
                give_name();
            }
            assert!(call.must("monitor", 1).stderr.contains("was named \"blue\""));
            call.must("stop", 0);
            call.must("monitor", 7);
        };
        std::thread::scope(|scope| scope.spawn(elsewhere).join()).unwrap();
        assert_eq!(addresses(), [""; 0]);
    }
}

fn other_namespace() {
    use std::io::Read as _;
    let place = tempfile::tempdir().unwrap();
    let call = block_device(place.path());
    let mut attach = Command::new("/sbin/losetup");
    let device = attach.args(["-f", "--show"]).arg(place.path().join("image")).output().unwrap();
    let device = String::from_utf8(device.stdout).unwrap().trim().to_owned();
    // The kernel detaches it when this file is closed.
    let _open = fs::File::open(&device).unwrap();
    assert!(Command::new("/sbin/losetup").args(["-d", &device]).status().unwrap().success());
    let call = call.param("device", &device);
    call.must("start", 0);
    let mut container = Command::new("/usr/bin/unshare");
    container.args(["-m", "sh", "-c", "echo; read -r end"]);
    let mut container = container.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    container.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
    let call = call.param("CRM_meta_timeout", "2000");
    for _ in 0..2 {
        let answer = call.must("stop", 1);
        assert!(answer.stderr.contains("another mount namespace"), "{}", answer.stderr);
    }
    container.wait().unwrap();
    call.param("CRM_meta_timeout", "60000").must("stop", 0);
}

/// A long dump comes in parts, and skips an entry if an earlier one is removed in between.
fn changing_addresses() {
    use crm_netlink::{Connection, NETLINK_ROUTE, NLM_F_ACK, NLM_F_CREATE, Request, route};
    use nix::libc::{IFA_LOCAL, RTM_DELADDR, RTM_NEWADDR};
    cable("v0", "v1");
    let index = nix::net::if_::if_nametoindex("v0").unwrap();
    let ip = |number: u32| std::net::IpAddr::from(std::net::Ipv4Addr::from(0xc612_0001 + number));
    let change = move |kind, number| {
        let request = route::address(kind, ip(number), 32, index);
        let flags = NLM_F_ACK | if kind == RTM_NEWADDR { NLM_F_CREATE } else { 0 };
        Connection::open(NETLINK_ROUTE).unwrap().change(&Request { flags, ..request }).unwrap();
    };
    (0..1000).for_each(|number| change(RTM_NEWADDR, number));
    let remover = std::thread::spawn(move || (0..500).for_each(|n| change(RTM_DELADDR, n)));
    let mut connection = Connection::open(NETLINK_ROUTE).unwrap();
    while !remover.is_finished() {
        let mut found = Vec::new();
        let mut collect = |_: &[u8], attributes: crm_netlink::Reader<'_>| {
            found.extend(route::ip(&attributes, IFA_LOCAL));
            Ok(())
        };
        connection.ask(&route::addresses(ip(0)), &mut collect).unwrap();
        assert_eq!(found.iter().filter(|found| **found >= ip(500)).count(), 500);
    }
    remover.join().unwrap();
    address(&ip(999).to_string()).param("cidr_netmask", "32").must("stop", 0);
    assert_eq!(addresses().len(), 499);
}

/// The stand-in exits at SIGTERM whatever lockspaces there are, as a busy `dlm_controld` does.
fn lingering_lockspace() {
    let lockspace = "/sys/kernel/dlm/data";
    mount(Some("tmpfs"), "/sys/kernel", Some("tmpfs"), MsFlags::empty(), None::<&str>).unwrap();
    fs::create_dir_all(lockspace).unwrap();
    // The agent finds its daemon by name among all processes of the machine.
    let program = std::env::temp_dir().join(format!("dlm-{}", std::process::id()));
    fs::write(&program, "#!/bin/sh\necho\nread -r line\n").unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    let mut daemon =
        Command::new(&program).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    std::io::Read::read_exact(daemon.stdout.as_mut().unwrap(), &mut [0]).unwrap();
    let agent = || Call::ours("controld").param("daemon", program.to_str().unwrap());

    let refusal = agent().set("OCF_RESKEY_CRM_meta_timeout", "1000").must("stop", 1);
    assert!(refusal.stderr.contains("the lockspaces data are still in use"), "{}", refusal.stderr);
    assert_eq!(daemon.try_wait().unwrap(), None);

    let mut stop = agent().command("stop").spawn().unwrap();
    fs::remove_dir(lockspace).unwrap();
    assert!(stop.wait().unwrap().success());
    assert!(daemon.try_wait().unwrap().is_some());
}
