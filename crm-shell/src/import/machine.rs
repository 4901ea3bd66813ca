//! What the import needs to know about the machine on which it runs.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crm_import::{Machine, Program};

/// Where a daemon that init has started looks for programs.
const PATH: &[&str] =
    &["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

pub struct ThisMachine;

impl Machine for ThisMachine {
    fn read(&self, path: &str) -> Option<String> {
        Path::new(path).is_file().then(|| crm_text::read(path).ok().map(crm_text::Text::lenient))?
    }

    fn list(&self, directory: &str) -> Option<Vec<String>> {
        let entries = std::fs::read_dir(directory).ok()?.flatten();
        Some(entries.map(|entry| entry.path().display().to_string()).collect())
    }

    fn absolute(&self, path: &str) -> String {
        std::path::absolute(path)
            .map_or_else(|_| path.to_owned(), |path| path.display().to_string())
    }

    fn program(&self, name: &str) -> Program {
        let is_executable =
            |path: &PathBuf| path.metadata().is_ok_and(|it| it.is_file() && it.mode() & 0o111 != 0);
        let found =
            PATH.iter().map(|directory| Path::new(directory).join(name)).find(is_executable);
        let Some(path) = found.and_then(|path| path.canonicalize().ok()) else {
            return Program::Missing;
        };
        let is_open = |it: std::fs::Metadata| {
            let is_sticky = it.is_dir() && it.mode() & 0o1000 != 0;
            it.uid() != 0
                || (!is_sticky
                    && (it.mode() & 0o002 != 0 || (it.gid() != 0 && it.mode() & 0o020 != 0)))
        };
        if path.ancestors().any(|part| part.metadata().is_ok_and(is_open)) {
            Program::Writable
        } else {
            Program::Usable
        }
    }

    fn has_user(&self, name: &str) -> bool {
        nix::unistd::User::from_name(name).is_ok_and(|user| user.is_some())
    }

    fn has_unit(&self, name: &str) -> bool {
        has_systemd() && crm_lrm::systemd::is_native(&format!("{name}.service"))
    }
}

/// This machine, with a note of each answer about a program or a user.
#[derive(Default)]
pub struct NotingMachine {
    pub answers: RefCell<BTreeSet<String>>,
}

impl Machine for NotingMachine {
    fn read(&self, path: &str) -> Option<String> {
        ThisMachine.read(path)
    }

    fn list(&self, directory: &str) -> Option<Vec<String>> {
        ThisMachine.list(directory)
    }

    fn absolute(&self, path: &str) -> String {
        ThisMachine.absolute(path)
    }

    fn program(&self, name: &str) -> Program {
        let program = ThisMachine.program(name);
        let state = match program {
            Program::Usable => "usable",
            Program::Writable => "writable",
            Program::Missing => "missing",
        };
        self.answers.borrow_mut().insert(format!("program {name}: {state}"));
        program
    }

    fn has_user(&self, name: &str) -> bool {
        let exists = ThisMachine.has_user(name);
        self.answers.borrow_mut().insert(format!("user {name}: {exists}"));
        exists
    }

    fn has_unit(&self, name: &str) -> bool {
        ThisMachine.has_unit(name)
    }
}

pub fn has_systemd() -> bool {
    Path::new("/run/systemd/system").is_dir()
}

/// The addresses of this machine, each with its interface, IPv4 first.
pub fn addresses() -> Vec<(String, IpAddr)> {
    let read = |entry: nix::ifaddrs::InterfaceAddress| {
        let storage = entry.address?;
        let ipv4 = storage.as_sockaddr_in().map(|address| IpAddr::V4(address.ip()));
        let ip =
            ipv4.or_else(|| storage.as_sockaddr_in6().map(|address| IpAddr::V6(address.ip())))?;
        Some((entry.interface_name, ip))
    };
    let mut all: Vec<_> =
        nix::ifaddrs::getifaddrs().into_iter().flatten().filter_map(read).collect();
    all.retain(|(name, _)| name != "lo");
    all.sort_by_key(|(_, ip)| ip.is_ipv6());
    all
}

/// The processes with one of these names in this network namespace, so not those of containers.
pub fn processes(names: &[&str]) -> Vec<i32> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let namespace = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/net")).ok();
    let is_named = |pid: &i32| {
        std::fs::read_to_string(format!("/proc/{pid}/comm"))
            .is_ok_and(|name| names.contains(&name.trim()))
    };
    pids.filter(is_named).filter(|pid| namespace(&pid.to_string()) == namespace("self")).collect()
}
