//! Agents whose work is done by a process that keeps running between the actions.
//!
//! The process is the agent's action `serve`. It is controlled through files among the agents' run-time files, and
//! sleeps in [`Events::wait`] until one of those, an interface or an address changes.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::Stdio;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use nix::errno::Errno;
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify};
use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, socket,
};

use crate::declare::{Code, Context, Failure, Outcome};
use crate::launch::Launch;
use crate::process;
use crate::state::{self, StateFile};

const LOG_DIRECTORY: &str = "/var/log/crm";
const POLL: Duration = Duration::from_millis(10);
/// How often a process repeats its node attributes, which are sent without an acknowledgement.
pub const REPEAT: Duration = Duration::from_secs(5);

/// The process of one resource.
pub struct Resident<'a> {
    context: &'a Context,
    agent: &'static str,
}

impl<'a> Resident<'a> {
    /// That of the resource which `context` describes.
    pub fn new(context: &'a Context, agent: &'static str) -> Self {
        Self { context, agent }
    }

    /// A run-time file of this resource.
    pub fn file(&self, extension: &str) -> StateFile {
        StateFile::in_place(self.context, &format!("{}.{extension}", self.name()))
    }

    fn name(&self) -> String {
        format!("{}-{}", self.agent, self.context.resource())
    }

    fn launch(&self) -> Launch {
        Launch::new(self.context, &self.name())
    }

    /// Starts the process unless it runs, and waits until it has called [`Resident::report_ready`].
    pub fn start(&self) -> Outcome {
        if self.monitor() == Ok(Code::Ok) {
            return Ok(Code::Ok);
        }
        self.stop("stop")?;
        let mut command = Launch::command(format!("/proc/{}/exe", std::process::id()));
        command.args(["agent", crate::PROVIDER, self.agent, "serve"]);
        command.env_clear().envs(self.context.environment()).current_dir("/");
        // Like a recurring monitor, the process repeats its attributes and may use the cheap way to set them.
        command.env("OCF_RESKEY_CRM_meta_interval", REPEAT.as_millis().to_string());
        let log = || self.open_log().map_or_else(|_| Stdio::null(), Stdio::from);
        let mut child = self.launch().spawn(command.stdout(log()).stderr(log()))?;
        while self.file("ready").read()?.is_none() {
            if let Ok(Some(status)) = child.try_wait() {
                let reason = format!("its process exited ({status}); see {}", self.log_path());
                return Err(Failure::new(Code::Error, reason));
            }
            sleep(POLL);
        }
        Ok(Code::Ok)
    }

    fn log_path(&self) -> String {
        let directory = self.context.variable("HA_LOGDIR").unwrap_or(LOG_DIRECTORY);
        format!("{directory}/{}.log", self.agent)
    }

    /// Opens the agent's log for appending.
    pub fn open_log(&self) -> io::Result<File> {
        fs::create_dir_all(self.context.variable("HA_LOGDIR").unwrap_or(LOG_DIRECTORY))?;
        OpenOptions::new().create(true).append(true).mode(0o640).open(self.log_path())
    }

    /// Whether the process runs; one that has died is a failure.
    pub fn monitor(&self) -> Outcome {
        match (self.file("ready").read()?, self.launch().is_running()?) {
            (None, _) => Ok(Code::NotRunning),
            (Some(_), true) => Ok(Code::Ok),
            (Some(_), false) => {
                let reason = format!("its process has died; see {}", self.log_path());
                Err(Failure::new(Code::Error, reason))
            }
        }
    }

    /// Passes `request` to the process, waits for its exit, and kills it if that takes too long.
    pub fn stop(&self, request: &str) -> Result<(), Failure> {
        let (launch, begin, limit) = (self.launch(), Instant::now(), self.context.timeout());
        self.file("request").write(request)?;
        while launch.is_running()? && begin.elapsed() < limit * 2 / 3 {
            sleep(POLL);
        }
        process::terminate(self.agent, || launch.processes(), limit / 12, limit / 6)?;
        launch.forget()?;
        self.file("request").remove()?;
        self.file("ready").remove()
    }

    /// In the process: lets the start succeed.
    pub fn report_ready(&self) -> Result<(), Failure> {
        self.file("ready").write("")
    }

    /// In the process: the request to exit, if there is one.
    pub fn request(&self) -> Option<String> {
        self.file("request").read().ok().flatten().filter(|text| !text.is_empty())
    }

    /// In the process: writes a line to the agent's log.
    pub fn log(&self, text: &str) {
        let seconds = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let time = i64::try_from(seconds).ok().and_then(|s| jiff::Timestamp::from_second(s).ok());
        let line = format!("{} {}: {text}\n", time.unwrap_or_default(), self.context.resource());
        let _ = io::stderr().write_all(line.as_bytes());
    }
}

/// Changes of the run-time files, of interfaces and of addresses.
pub struct Events {
    files: Inotify,
    network: OwnedFd,
}

impl Events {
    /// Subscribes. Read the current state afterwards, so that no change is missed.
    pub fn open(context: &Context) -> Result<Self, Failure> {
        let subscribe = || -> io::Result<Self> {
            let directory = state::directory(context);
            fs::create_dir_all(directory)?;
            let files = Inotify::init(InitFlags::IN_NONBLOCK | InitFlags::IN_CLOEXEC)?;
            let changes = AddWatchFlags::IN_CLOSE_WRITE | AddWatchFlags::IN_MOVED_TO;
            files.add_watch(directory, changes | AddWatchFlags::IN_DELETE)?;
            Ok(Self { files, network: network_events()? })
        };
        subscribe().map_err(|e| Failure::new(Code::Error, format!("cannot watch for changes: {e}")))
    }

    /// Sleeps until something changes, one of `others` is readable, or `limit` has passed. Returns whether a file or
    /// the network has changed.
    pub fn wait(&self, limit: Duration, others: &[BorrowedFd<'_>]) -> bool {
        let own = [self.files.as_fd(), self.network.as_fd()];
        let mut all: Vec<_> =
            own.iter().chain(others).map(|fd| PollFd::new(*fd, PollFlags::POLLIN)).collect();
        // Rounded up, since poll counts whole milliseconds.
        let limit = PollTimeout::try_from(limit + Duration::from_micros(999));
        let _ = poll(&mut all, limit.unwrap_or(PollTimeout::MAX));
        let files_changed = self.files.read_events().is_ok();
        drain(&self.network) || files_changed
    }
}

/// A netlink socket that becomes readable when an interface or an address changes.
pub fn network_events() -> io::Result<OwnedFd> {
    subscribe(libc::RTMGRP_LINK | libc::RTMGRP_IPV4_IFADDR | libc::RTMGRP_IPV6_IFADDR)
}

/// A netlink socket that becomes readable with each event of these multicast groups.
pub fn subscribe(groups: libc::c_int) -> io::Result<OwnedFd> {
    let flags = SockFlag::SOCK_CLOEXEC;
    let events = socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkRoute)?;
    bind(events.as_raw_fd(), &NetlinkAddr::new(0, groups.cast_unsigned()))?;
    Ok(events)
}

/// Discards the queued events, and returns whether there were any. An overflow of the queue counts as one.
pub fn drain(events: &OwnedFd) -> bool {
    let receive = || recv(events.as_raw_fd(), &mut [0; 64], MsgFlags::MSG_DONTWAIT);
    (0..1024).take_while(|_| matches!(receive(), Ok(_) | Err(Errno::ENOBUFS))).count() > 0
}
