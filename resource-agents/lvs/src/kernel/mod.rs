//! The kernel's ipvs, over generic netlink (`linux/ip_vs.h`).

use std::io;
use std::process::{Command, Stdio};

use crm_netlink::{
    Connection, NETLINK_GENERIC, NLM_F_ACK, NLM_F_DUMP, Reader, Request, Writer, garbled,
};
use nix::libc::{ENOENT, ESRCH};

use crate::table::{Change, Pool, Table};

mod convert;
mod state;

use convert as c;
pub use state::{
    ServerState, ServiceState, SyncDaemon, SyncRole, Timeouts, Traffic, sync_interface_fits,
};

/// The family that knows all others by name.
const CONTROL: u16 = 16;
const CONTROL_GET_FAMILY: u8 = 3;
const CONTROL_FAMILY_ID: u16 = 1;
const CONTROL_FAMILY_NAME: u16 = 2;

/// Clients that stay with their server go elsewhere once it has the weight 0.
const EXPIRE: &str = "/proc/sys/net/ipv4/vs/expire_quiescent_template";

/// A conversation with ipvs.
pub struct Kernel {
    connection: Connection,
    family: u16,
}

impl Kernel {
    /// Opens one. The module is loaded if need be.
    pub fn open() -> io::Result<Self> {
        if let Some(kernel) = Self::find()? {
            return Ok(kernel);
        }
        load_module("ip_vs");
        let missing = "this kernel has no ipvs: \"modprobe ip_vs\" shows the reason";
        Self::find()?.ok_or_else(|| io::Error::new(io::ErrorKind::Unsupported, missing))
    }

    /// Opens one if the kernel has ipvs just now.
    pub fn find() -> io::Result<Option<Self>> {
        let mut kernel = Self { connection: Connection::open(NETLINK_GENERIC)?, family: CONTROL };
        match kernel.find_family("IPVS") {
            Err(error) if error.raw_os_error() == Some(ENOENT) => Ok(None),
            found => {
                kernel.family = found?;
                Ok(Some(kernel))
            }
        }
    }

    fn find_family(&mut self, name: &str) -> io::Result<u16> {
        let wanted = Writer::default().text(CONTROL_FAMILY_NAME, name);
        let mut id = 0;
        self.exchange(CONTROL_GET_FAMILY, &wanted, NLM_F_ACK, |answer| {
            id = answer.u16(CONTROL_FAMILY_ID);
            Ok(())
        })?;
        if id == 0 { Err(garbled("a family without number")) } else { Ok(id) }
    }

    /// Every service with its servers, and what they do.
    pub fn state(&mut self) -> io::Result<Vec<ServiceState>> {
        let mut services = Vec::new();
        self.exchange(c::GET_SERVICE, &Writer::default(), NLM_F_DUMP, |answer| {
            services.extend(c::read_service(&answer.nested(c::SERVICE)?)?);
            Ok(())
        })?;
        for state in &mut services {
            let wanted = Writer::default().nest(c::SERVICE, c::service_key(&state.id));
            let family = state.id.family();
            let servers = &mut state.servers;
            let listed = self.exchange(c::GET_SERVER, &wanted, NLM_F_DUMP, |answer| {
                servers.extend(c::read_server(&answer.nested(c::SERVER)?, family));
                Ok(())
            });
            // It was removed meanwhile.
            unless_gone(listed)?;
        }
        Ok(services)
    }

    /// The table without what it does.
    pub fn table(&mut self) -> io::Result<Table> {
        let pool = |state: ServiceState| {
            let servers = state.servers.into_iter().map(|server| (server.at, server.server));
            (state.id, Pool { service: state.service, servers: servers.collect() })
        };
        Ok(self.state()?.into_iter().map(pool).collect())
    }

    /// Makes one change. That something to be removed has gone already is no error.
    pub fn apply(&mut self, change: &Change) -> io::Result<()> {
        if let Change::AddService(_, service) | Change::SetService(_, service) = change
            && service.persistence.is_some()
        {
            // Kernels without it do what it says.
            let _ = std::fs::write(EXPIRE, "1");
        }
        let (command, attributes) = c::request(change);
        let outcome = self.exchange(command, &attributes, NLM_F_ACK, |_| Ok(()));
        match change {
            Change::RemoveService(_) | Change::RemoveServer(..) => unless_gone(outcome),
            Change::AddService(_, service) | Change::SetService(_, service) => {
                outcome.map_err(|error| match error.raw_os_error() {
                    Some(ENOENT) => io::Error::new(
                        io::ErrorKind::Unsupported,
                        format!("this kernel has no scheduler \"{}\"", service.scheduler),
                    ),
                    _ => error,
                })
            }
            _ => outcome,
        }
    }

    /// How long idle connections are remembered.
    pub fn timeouts(&mut self) -> io::Result<Timeouts> {
        let mut timeouts = Timeouts::default();
        self.exchange(c::GET_CONFIG, &Writer::default(), NLM_F_ACK, |answer| {
            timeouts = c::read_timeouts(&answer);
            Ok(())
        })?;
        Ok(timeouts)
    }

    /// Sets them; 0 leaves one as it is.
    pub fn set_timeouts(&mut self, timeouts: Timeouts) -> io::Result<()> {
        self.exchange(c::SET_CONFIG, &c::write_timeouts(timeouts), NLM_F_ACK, |_| Ok(()))
    }

    /// The daemons that tell connections to other directors, or learn them from one.
    pub fn sync_daemons(&mut self) -> io::Result<Vec<SyncDaemon>> {
        let mut daemons = Vec::new();
        self.exchange(c::GET_DAEMON, &Writer::default(), NLM_F_DUMP, |answer| {
            daemons.extend(c::read_daemon(&answer.nested(c::DAEMON)?));
            Ok(())
        })?;
        Ok(daemons)
    }

    /// Starts one.
    pub fn start_sync(&mut self, daemon: &SyncDaemon) -> io::Result<()> {
        let wanted = Writer::default().nest(c::DAEMON, c::write_daemon(daemon));
        self.exchange(c::NEW_DAEMON, &wanted, NLM_F_ACK, |_| Ok(()))
    }

    /// Ends the one of this role; that there is none is no error.
    pub fn stop_sync(&mut self, role: SyncRole) -> io::Result<()> {
        let wanted = Writer::default().nest(c::DAEMON, c::daemon_role(role));
        unless_gone(self.exchange(c::DEL_DAEMON, &wanted, NLM_F_ACK, |_| Ok(())))
    }

    /// One request and its answers, until the kernel says that it is through.
    fn exchange(
        &mut self,
        command: u8,
        attributes: &Writer,
        flags: u16,
        mut answer: impl FnMut(Reader<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        // The command, the version of the family, and two bytes that are not used.
        let header = vec![command, 1, 0, 0];
        let request = Request { kind: self.family, flags, header, attributes: attributes.clone() };
        self.connection.ask(&request, &mut |_, attributes| answer(attributes))
    }
}

fn unless_gone(outcome: io::Result<()>) -> io::Result<()> {
    match outcome {
        Err(error) if matches!(error.raw_os_error(), Some(ENOENT | ESRCH)) => Ok(()),
        outcome => outcome,
    }
}

/// As `ipvsadm` does. Whether it helped is seen when the question is asked again.
fn load_module(name: &str) {
    let _ = Command::new("/sbin/modprobe")
        .args(["--", name])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
}
