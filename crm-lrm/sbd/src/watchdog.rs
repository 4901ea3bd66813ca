//! The watchdog of this machine: a timer that resets it unless it is fed.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{FileTypeExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;

use crate::format::Message;
use crate::settings::Fate;
use crate::sys;
use crate::trial::{Trials, Tried};
use crate::watchdogs::SOFTDOG;

/// Where the kernel takes a letter and does what it stands for.
const SYSRQ: &str = "/proc/sysrq-trigger";
/// Written before the end, it keeps the timer from running on.
const MAGIC_CLOSE: &[u8] = b"V";
/// `1`: the kernel's own watchdog only writes a line into the log. That is for those who work on the kernel.
const SOFTDOG_IS_IDLE: &str = "/sys/module/softdog/parameters/soft_noboot";

/// Why a watchdog cannot be used. It is not armed then.
#[derive(Debug, thiserror::Error)]
pub enum WatchdogError {
    /// It cannot be opened.
    #[error("the watchdog {} cannot be opened: {source}{}", path.display(), advice(source))]
    Closed {
        /// The device.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// It is something else.
    #[error("{} is not a watchdog; check SBD_WATCHDOG_DEV, and list the watchdogs with 'crm sbd \
         query-watchdog'", .0.display())]
    Other(PathBuf),
    /// It would not reset the machine in time.
    #[error("the timeout of the watchdog {} cannot be set to {} s: {reason}", path.display(), timeout.as_secs())]
    Timeout {
        /// The device.
        path: PathBuf,
        /// What it should be.
        timeout: Duration,
        /// What came of it.
        reason: String,
    },
    /// Nobody can rely on it.
    #[error("the watchdog {} does not reset this machine: {reason}; 'crm sbd query-watchdog' shows others", path.display())]
    Harmless {
        /// The device.
        path: PathBuf,
        /// How that is known.
        reason: &'static str,
    },
}

/// What to do about it.
fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        ErrorKind::NotFound => {
            "; load the driver of the machine's watchdog, or 'modprobe softdog' if it has none"
        }
        ErrorKind::ResourceBusy => {
            "; another program, such as the sbd daemon, is using it: stop that program"
        }
        _ => "",
    }
}

/// How a machine ends that is not left to its watchdog.
fn letter(fate: Fate) -> &'static [u8] {
    match fate {
        Fate::Reboot => b"b",
        Fate::Crashdump => b"c",
        Fate::Off => b"o",
    }
}

impl Fate {
    /// What a message means for the node that finds it.
    pub fn of(message: Message) -> Option<Fate> {
        match message {
            Message::Reset => Some(Fate::Reboot),
            Message::Off => Some(Fate::Off),
            Message::Crashdump => Some(Fate::Crashdump),
            Message::Clear | Message::Test | Message::Exit | Message::Unknown(_) => None,
        }
    }
}

/// An armed watchdog. When this is dropped it stays armed: whatever ends its keeper ends the machine.
#[derive(Debug)]
pub struct Watchdog {
    device: File,
    timeout: Duration,
    identity: String,
    /// A program plays it, at the other end of a pipe.
    is_played: bool,
}

impl Watchdog {
    /// Arms it. Without `sets_timeout` the time-out is believed to be right already.
    ///
    /// A named pipe is taken, too: the program that reads it is told what a watchdog and the kernel would
    /// be told, a byte each, and nothing on this machine is.
    pub fn arm(
        path: &Path,
        timeout: Duration,
        sets_timeout: bool,
    ) -> Result<Watchdog, WatchdogError> {
        let closed = |source| WatchdogError::Closed { path: path.to_owned(), source };
        let kind = std::fs::metadata(path).map_err(closed)?.file_type();
        if !kind.is_char_device() && !kind.is_fifo() {
            return Err(WatchdogError::Other(path.to_owned()));
        }
        let mut options = OpenOptions::new();
        let device =
            options.write(true).custom_flags(libc::O_NONBLOCK).open(path).map_err(closed)?;
        let (is_played, identity) = (kind.is_fifo(), "played".to_owned());
        let mut dog = Watchdog { device, timeout, identity, is_played };
        if dog.is_played {
            return dog.feed().map(|()| dog).map_err(closed);
        }
        // Only a watchdog is armed by now, and only it is told to stop.
        let Ok(support) = sys::support(&dog.device) else {
            return Err(WatchdogError::Other(path.to_owned()));
        };
        dog.identity = support.identity;
        let is_idle = std::fs::read_to_string(SOFTDOG_IS_IDLE).is_ok_and(|is| is.trim() == "1");
        if !support.resets {
            return Err(dog.harmless(path, "it only raises an alarm"));
        }
        if dog.identity == SOFTDOG && is_idle {
            return Err(dog.harmless(path, "softdog was loaded with soft_noboot=1"));
        }
        if sets_timeout {
            let reason = match sys::set_timeout(&dog.device, timeout) {
                Ok(set) if set <= timeout && !set.is_zero() => {
                    dog.timeout = set;
                    return dog.feed().map(|()| dog).map_err(closed);
                }
                Ok(set) => format!("the device uses {} s instead", set.as_secs()),
                Err(error) => error.to_string(),
            };
            // The reason counts more than what becomes of this.
            let _ = dog.disarm();
            return Err(WatchdogError::Timeout { path: path.to_owned(), timeout, reason });
        }
        dog.feed().map(|()| dog).map_err(closed)
    }

    /// Refuses it, if a trial has shown that it does not reset this machine.
    pub fn proven(self, path: &Path, trials: &Trials) -> Result<Watchdog, WatchdogError> {
        match trials.result(&self.identity) {
            Tried::Fails => Err(self.harmless(path, "it failed 'crm sbd test-watchdog'")),
            Tried::Never | Tried::Resets => Ok(self),
        }
    }

    /// The reason counts more than what becomes of the device.
    fn harmless(self, path: &Path, reason: &'static str) -> WatchdogError {
        let _ = self.disarm();
        WatchdogError::Harmless { path: path.to_owned(), reason }
    }

    /// What it calls itself.
    pub fn identity(&self) -> &str {
        &self.identity
    }

    /// The machine is reset when it has not been fed for so long.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Gives the machine another time-out.
    pub fn feed(&mut self) -> io::Result<()> {
        match self.device.write_all(&[0]) {
            // Who plays the watchdog has been fed enough.
            Err(e) if self.is_played && e.kind() == ErrorKind::WouldBlock => Ok(()),
            done => done,
        }
    }

    /// Nobody is watched over any more.
    pub fn disarm(mut self) -> io::Result<()> {
        self.device.write_all(MAGIC_CLOSE)
    }

    /// Leaves the watchdog armed for whoever feeds it next, with so much time until then if the device
    /// can do that.
    pub fn hand_over(mut self, within: Duration) -> io::Result<()> {
        let mut time = within;
        // Many devices cannot wait for minutes.
        while !self.is_played
            && time > self.timeout
            && sys::set_timeout(&self.device, time).is_err()
        {
            time /= 2;
        }
        self.feed()
    }

    /// Ends the machine at once. Should the kernel not do it, the watchdog does: it is not fed again.
    pub fn end(mut self, fate: Fate) -> io::Result<()> {
        match self.is_played {
            true => self.device.write_all(letter(fate)),
            false => std::fs::write(SYSRQ, letter(fate)),
        }
    }
}

/// A watchdog as a pipe that the test reads.
#[cfg(test)]
pub(crate) fn played() -> (tempfile::TempDir, PathBuf, File) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("watchdog");
    nix::unistd::mkfifo(&path, nix::sys::stat::Mode::S_IRWXU).unwrap();
    let reader = OpenOptions::new().read(true).custom_flags(libc::O_NONBLOCK).open(&path).unwrap();
    (directory, path, reader)
}

/// What a played watchdog was told since it was asked last.
#[cfg(test)]
pub(crate) fn told(reader: &mut File) -> Vec<u8> {
    use std::io::Read as _;
    let mut bytes = vec![0; 4096];
    let length = reader.read(&mut bytes).unwrap_or(0);
    bytes.truncate(length);
    bytes
}

impl From<WatchdogError> for String {
    fn from(error: WatchdogError) -> String {
        error.to_string()
    }
}

/// Whether the reason is that somebody else has the watchdog.
impl WatchdogError {
    /// Another program holds the device.
    pub fn is_busy(&self) -> bool {
        let busy = |e: &io::Error| e.raw_os_error() == Some(Errno::EBUSY as i32);
        matches!(self, WatchdogError::Closed { source, .. } if busy(source))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(5);

    #[test]
    fn a_watchdog_is_fed_and_disarmed_by_the_magic_letter() {
        let (_directory, path, mut reader) = played();
        let mut dog = Watchdog::arm(&path, TIMEOUT, true).unwrap();
        dog.feed().unwrap();
        dog.disarm().unwrap();
        assert_eq!(told(&mut reader), b"\0\0V");
        // Whoever just ends leaves it armed.
        drop(Watchdog::arm(&path, TIMEOUT, true).unwrap());
        Watchdog::arm(&path, TIMEOUT, true).unwrap().hand_over(TIMEOUT).unwrap();
        assert_eq!(told(&mut reader), b"\0\0\0");
    }

    #[test]
    fn a_machine_ends_as_it_is_told() {
        let (_directory, path, mut reader) = played();
        for message in [Message::Reset, Message::Off, Message::Crashdump] {
            let dog = Watchdog::arm(&path, TIMEOUT, true).unwrap();
            dog.end(Fate::of(message).unwrap()).unwrap();
        }
        assert_eq!(told(&mut reader), b"\0b\0o\0c");
        assert_eq!([Message::Test, Message::Exit, Message::Unknown(9)].map(Fate::of), [None; 3]);
    }

    #[test]
    fn what_is_no_watchdog_is_not_armed_and_the_cure_is_named() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let why = |path: &Path| Watchdog::arm(path, TIMEOUT, true).unwrap_err().to_string();
        assert!(why(file.path()).contains("query-watchdog"));
        assert_eq!(std::fs::read(file.path()).unwrap(), b"");
        assert!(why(Path::new("/dev/null")).contains("is not a watchdog"));
        assert!(why(Path::new("/nonexistent/watchdog")).contains("modprobe softdog"));
        // A pipe that nobody reads would protect nobody.
        let (_directory, path, reader) = played();
        drop(reader);
        assert!(why(&path).contains("cannot be opened"));
    }
}
