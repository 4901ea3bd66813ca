//! Devices behind ssh: a power distribution unit with a command line, and libvirt's machines. `dropbear` is the
//! server, with a home directory of its own.

use std::io::{Read as _, Write as _, copy};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::{Arc, OnceLock};

use nix::mount::{MsFlags, mount};

use super::apc;
use super::outlets::{LATE, Mood, Outlets};
use super::place::{Device, Place, Running, free_port, params, script, serve, wait_for};

/// The argument with which this program joins a session with a port.
pub const RELAY: &str = "relay";
/// libvirt's machines that exist only in its memory.
const MACHINES: &str = "test+unix:///default?socket=";

/// Joins the standard input and output with a port.
pub fn relay(port: &str) -> ExitCode {
    let Ok(stream) = TcpStream::connect(format!("127.0.0.1:{port}")) else {
        return ExitCode::FAILURE;
    };
    std::thread::spawn({
        let stream = stream.try_clone();
        move || stream.and_then(|mut stream| copy(&mut std::io::stdin(), &mut stream))
    });
    // The end of the session is the device's. A prompt has no end of line, and is shown all the same.
    let (mut bytes, mut out) = ([0; 4096], std::io::stdout());
    while let Ok(length @ 1..) = (&stream).read(&mut bytes) {
        if out.write_all(&bytes[..length]).and_then(|()| out.flush()).is_err() {
            break;
        }
    }
    ExitCode::SUCCESS
}

/// Gives root a home with a key to this machine. There is one for all devices.
fn home(place: &Place) -> Result<(), String> {
    static MADE: OnceLock<Result<(), String>> = OnceLock::new();
    let make = || {
        let home = place.path("home");
        let ssh = home.join(".ssh");
        std::fs::create_dir_all(&ssh).map_err(|e| e.to_string())?;
        for name in ["key", "other"] {
            let file = ssh.join(name).display().to_string();
            let mut command = Command::new("ssh-keygen");
            command.args(["-q", "-t", "ed25519", "-N", "", "-f", &file]).stdin(Stdio::null());
            command.status().map_err(|e| format!("ssh-keygen: {e}"))?;
        }
        std::fs::copy(ssh.join("key.pub"), ssh.join("authorized_keys"))
            .map_err(|e| e.to_string())?;
        let config = "StrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nLogLevel ERROR\n";
        std::fs::write(ssh.join("config"), config).map_err(|e| e.to_string())?;
        let users = place.path("passwd");
        let root = format!("root:x:0:0:root:{}:/bin/bash\n", home.display());
        std::fs::write(&users, root).map_err(|e| e.to_string())?;
        // Only who is in this test's namespace sees it.
        mount(Some(&users), "/etc/passwd", None::<&str>, MsFlags::MS_BIND, None::<&str>)
            .map_err(|e| format!("/etc/passwd: {e}"))
    };
    MADE.get_or_init(make).clone()
}

/// A server whose every session runs this command.
fn server(place: &Place, room: &Path, command: &str) -> Result<(u16, Running), String> {
    home(place)?;
    let key = room.join("host").display().to_string();
    let made = Command::new(place.program("dropbearkey")?)
        .args(["-t", "ed25519", "-f", &key])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    made.map_err(|e| format!("dropbearkey: {e}"))?;
    let port = free_port()?;
    let address = format!("127.0.0.1:{port}");
    let pid = room.join("pid").display().to_string();
    let words = ["-F", "-E", "-r", &key, "-p", &address, "-P", &pid, "-c", command];
    let running = place.start(room, "dropbear", &words)?;
    wait_for(port)?;
    Ok((port, running))
}

/// What all of them need to be reached.
fn login(place: &Place, mood: Mood, port: u16) -> std::collections::BTreeMap<String, String> {
    let key = if mood == Mood::Denies { "other" } else { "key" };
    params([
        ("ip", "127.0.0.1"),
        ("ipport", &port.to_string()),
        ("username", "root"),
        ("secure", "1"),
        ("identity_file", &place.path("home/.ssh").join(key).to_string_lossy()),
    ])
}

/// The command line of a power distribution unit.
pub fn apc(place: &Place, mood: Mood) -> Result<Device, String> {
    let outlets = Outlets::new(mood);
    let shared = Arc::clone(&outlets);
    let inner = serve(move |stream| _ = apc::commands(&stream, &shared))?;
    let own = std::env::current_exe().map_err(|e| e.to_string())?;
    let room = place.room()?;
    let (port, running) = server(place, &room, &format!("{} {RELAY} {inner}", own.display()))?;
    let mut params = login(place, mood, port);
    // What the agent says by default no ssh knows any more.
    params.insert("ssh_options".into(), "-o BatchMode=yes".into());
    let is_on = Box::new(move |outlet: &str| outlets.is_on(outlet));
    Ok(Device { params, is_on, _programs: vec![running] })
}

/// Two machines that libvirt plays.
pub fn virsh(place: &Place, mood: Mood) -> Result<Device, String> {
    let room = place.room()?;
    let at = |name: &str| room.join(name).display().to_string();
    let configuration = format!("unix_sock_dir = \"{}\"\nauth_unix_rw = \"none\"\n", at(""));
    std::fs::write(room.join("conf"), configuration).map_err(|e| e.to_string())?;
    // Its other drivers want users and devices that a test machine has not. The one that plays machines is built in.
    let drivers = format!("LIBVIRT_DRIVER_DIR={}", at("drivers"));
    let libvirtd = place.program("libvirtd")?.display().to_string();
    let words = [&drivers, &libvirtd, "-f", &at("conf"), "-p", &at("daemon.pid")];
    let daemon = place.start(&room, "env", &words)?;
    let socket = room.join("libvirt-sock");
    let (virsh, url) = (place.program("virsh")?, format!("{MACHINES}{}", socket.display()));
    let ask = {
        let (virsh, url) = (virsh.clone(), url.clone());
        move |words: &[&str]| {
            let output = Command::new(&virsh).arg("-c").arg(&url).args(words).output();
            output.map(|o| String::from_utf8_lossy(&o.stdout).into_owned()).unwrap_or_default()
        }
    };
    super::place::until("libvirtd answers", || socket.exists() && !ask(&["uri"]).is_empty())?;
    // The machines are there as long as somebody is connected, so this one makes them, and stays.
    let mut keeper = Command::new(&virsh)
        .args(["-c", &url])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .map_err(|e| format!("virsh: {e}"))?;
    let typed = keeper.stdin.as_mut().ok_or("virsh takes no commands")?;
    for name in ["vm1", "vm2"] {
        let file = at(&format!("{name}.xml"));
        let machine = format!(
            "<domain type='test'><name>{name}</name><memory>8192</memory><os><type>hvm</type></os></domain>"
        );
        std::fs::write(&file, machine).map_err(|e| e.to_string())?;
        writeln!(typed, "define {file}\nstart {name}").map_err(|e| format!("virsh: {e}"))?;
    }
    let keeper = Running::from(keeper);
    for name in ["vm1", "vm2"] {
        let runs = || ask(&["domstate", name]).trim() == "running";
        super::place::until("a virtual machine runs", runs)?;
    }
    // What a session finds under the name.
    std::fs::create_dir(room.join("bin")).map_err(|e| e.to_string())?;
    let destroy = match mood {
        Mood::Lies => "echo \"Domain '$2' destroyed\"; exit 0".to_owned(),
        Mood::Hangs => "sleep 3600".to_owned(),
        Mood::Late => format!("sleep {}", LATE.as_secs()),
        _ => ":".to_owned(),
    };
    let text = format!(
        "#!/bin/sh\n[ \"$1\" = destroy ] && {{ {destroy}; }}\nexec {} -c '{url}' \"$@\"\n",
        virsh.display()
    );
    script(&room.join("bin/virsh"), &text)?;
    let session = at("session");
    let text =
        format!("#!/bin/bash\nPATH={}:$PATH exec bash -c \"$SSH_ORIGINAL_COMMAND\"\n", at("bin"));
    script(&room.join("session"), &text)?;
    let (port, server) = server(place, &room, &session)?;
    let is_on = Box::new(move |name: &str| {
        Some(ask(&["domstate", name]))
            .filter(|s| !s.trim().is_empty())
            .map(|s| s.trim() == "running")
    });
    let programs = vec![server, keeper, daemon];
    Ok(Device { params: login(place, mood, port), is_on, _programs: programs })
}
