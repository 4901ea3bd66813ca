//! Where the devices stand: a network of its own, and the programs that they and their agents need.

use std::collections::BTreeMap;
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use crm_lrm::{Lrm, LrmConfig};
use crm_tests::skip::{self, Skip};
use libtest_mimic::Failed;
use nix::mount::{MsFlags, mount};

/// Where programs are, on this machine and in an unpacked package.
const BINARIES: [&str; 4] = ["usr/bin", "usr/sbin", "bin", "sbin"];
const LIBRARIES: &str = "usr/lib/x86_64-linux-gnu";
/// Far beyond what a program needs to start.
const START: Duration = Duration::from_secs(300);

/// Whether an outlet has power, if there is one of that name.
type Look = dyn Fn(&str) -> Option<bool> + Send + Sync;

/// A device that stands here.
pub struct Device {
    /// Its parameters.
    pub params: BTreeMap<String, String>,
    /// Looks at an outlet.
    pub is_on: Box<Look>,
    /// Its programs.
    pub _programs: Vec<Running>,
}

/// A program that ends with whoever has started it.
pub struct Running(Child);

impl From<Child> for Running {
    fn from(child: Child) -> Running {
        Running(child)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The place.
pub struct Place {
    directory: tempfile::TempDir,
    count: AtomicU32,
}

impl Place {
    /// Inside the namespaces of the test only: what is hidden here is hidden from it alone.
    fn new() -> Result<Place, String> {
        let up = Command::new("ip").args(["link", "set", "lo", "up"]).status();
        if !up.is_ok_and(|status| status.success()) {
            return Err("the loopback device cannot be set up: ip is missing (iproute2)".into());
        }
        let directory = tempfile::tempdir().map_err(|e| e.to_string())?;
        // Agents and daemons keep their notes there.
        for path in ["/run", "/var/log"] {
            mount(Some("devices"), path, Some("tmpfs"), MsFlags::empty(), None::<&str>)
                .map_err(|e| format!("{path}: {e}"))?;
        }
        let place = Place { directory, count: 0.into() };
        std::fs::create_dir(place.path("bin")).map_err(|e| e.to_string())?;
        Ok(place)
    }

    /// A path in the directory of the test.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// A new directory for one device.
    pub fn room(&self) -> Result<PathBuf, String> {
        let path = self.path(&format!("device{}", self.count.fetch_add(1, Ordering::Relaxed)));
        std::fs::create_dir(&path).map_err(|e| e.to_string())?;
        Ok(path)
    }

    /// A program as it can be started, with the libraries that it needs.
    pub fn program(&self, name: &str) -> Result<PathBuf, String> {
        let (root, path) = locate(name).ok_or_else(|| format!("there is no {name}"))?;
        if root == Path::new("/") {
            return Ok(path);
        }
        let wrapper = self.path("bin").join(name);
        let libraries = root.join(LIBRARIES);
        let text = format!(
            "#!/bin/sh\nLD_LIBRARY_PATH={} exec {} \"$@\"\n",
            libraries.display(),
            path.display()
        );
        if !wrapper.exists() {
            script(&wrapper, &text)?;
        }
        Ok(wrapper)
    }

    /// A library by its file's name.
    pub fn library(&self, name: &str) -> Result<PathBuf, String> {
        locate(name).map(|(_, path)| path).ok_or_else(|| format!("there is no {name}"))
    }

    /// Starts a program; what it says is kept in its room.
    pub fn start(&self, room: &Path, name: &str, words: &[&str]) -> Result<Running, String> {
        let said = std::fs::File::create(room.join(format!("{name}.log")));
        let said = said.map_err(|e| e.to_string())?;
        let errors = said.try_clone().map_err(|e| e.to_string())?;
        let mut command = Command::new(self.program(name)?);
        command.args(words).stdin(Stdio::null()).stdout(said).stderr(errors);
        command.spawn().map(Running).map_err(|e| format!("{name}: {e}"))
    }

    /// An executor as the daemon has it.
    pub fn lrm(&self) -> Result<Lrm, Failed> {
        let (sender, _) = tokio::sync::mpsc::channel(16);
        let run_dir = self.room()?;
        Ok(Lrm::new(LrmConfig { node_name: "n1".into(), run_dir, ..LrmConfig::default() }, sender)?)
    }
}

/// Plays a test in a new place.
pub fn play(test: impl AsyncFnOnce(&Place) -> Result<(), Failed>) -> Result<(), Failed> {
    let place = Place::new()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(test(&place))
}

/// Requires an agent, and the programs and libraries of its device.
pub fn needs(needs: &[&str], agent: &str) -> Result<(), Skip> {
    let (directory, package) = match agent.starts_with("external/") {
        true => ("/usr/lib/stonith/plugins", "cluster-glue"),
        false => ("/usr/sbin", "fence-agents"),
    };
    let is_installed = Path::new(directory).join(agent).exists();
    skip::unless(is_installed, format!("needs {agent} (package {package})"))?;
    let is_missing = |need: &&str| match *need {
        "root" => skip::root().is_err(),
        file => locate(file).is_none(),
    };
    let missing: Vec<&str> = needs.iter().copied().chain(["ip"]).filter(is_missing).collect();
    skip::unless(missing.is_empty(), format!("needs {}", missing.join(", ")))
}

/// Finds a program or a library on this machine, or else among unpacked packages. Returns that root and the file.
fn locate(name: &str) -> Option<(PathBuf, PathBuf)> {
    let unpacked = std::env::var_os("CRM_DEVICE_TOOLS").filter(|path| !path.is_empty());
    let directories = if name.contains(".so") { &[LIBRARIES][..] } else { &BINARIES[..] };
    [Some(PathBuf::from("/")), unpacked.map(PathBuf::from)].into_iter().flatten().find_map(|root| {
        let mut paths = directories.iter().map(|directory| root.join(directory).join(name));
        let path = paths.find(|path| path.exists())?;
        Some((root, path))
    })
}

/// Writes a shell script.
pub fn script(path: &Path, text: &str) -> Result<(), String> {
    std::fs::write(path, text)
        .and_then(|()| std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)))
        .map_err(|e| format!("{}: {e}", path.display()))
}

/// A port that nobody listens on.
pub fn free_port() -> Result<u16, String> {
    let listener = TcpListener::bind("127.0.0.1:0").map_err(|e| e.to_string())?;
    Ok(listener.local_addr().map_err(|e| e.to_string())?.port())
}

/// Waits until somebody listens.
pub fn wait_for(port: u16) -> Result<(), String> {
    until(&format!("port {port}"), || TcpStream::connect(("127.0.0.1", port)).is_ok())
}

/// Waits until something is so.
pub fn until(what: &str, so: impl Fn() -> bool) -> Result<(), String> {
    let begin = Instant::now();
    while !so() {
        if begin.elapsed() > START {
            return Err(format!("not seen: {what}"));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// Serves each connection in a thread of its own, and returns the port.
pub fn serve(answer: impl Fn(TcpStream) + Clone + Send + 'static) -> Result<u16, String> {
    let listener = TcpListener::bind("127.0.0.1:0").map_err(|e| e.to_string())?;
    let port = listener.local_addr().map_err(|e| e.to_string())?.port();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let answer = answer.clone();
            std::thread::spawn(move || answer(stream));
        }
    });
    Ok(port)
}

/// Parameters from pairs.
pub fn params<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}
