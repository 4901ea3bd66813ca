//! Whether the watchdog has shown that it resets this machine.
//!
//! A trial is noted on the disk before the watchdog is left alone. If the note is found after another start of
//! the machine, the watchdog works; if the machine is still there after the time-out, it does not, and that is
//! noted instead. A note counts for the watchdog and the kind of machine that it was made for: a disk that was
//! copied to other hardware proves nothing there.

use std::io::{self};
use std::path::{Path, PathBuf};

/// The file with the result, in the directory of the state.
pub const NAME: &str = "watchdog-trial";
const BOOT: &str = "/proc/sys/kernel/random/boot_id";
/// What the firmware calls the machine. Virtual machines name their hypervisor there.
const MACHINE: [&str; 2] = ["/sys/class/dmi/id/sys_vendor", "/sys/class/dmi/id/product_name"];

/// What is known of a watchdog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tried {
    /// Nobody has tried it.
    Never,
    /// It has reset this machine.
    Resets,
    /// It was left alone, and the machine went on.
    Fails,
}

/// The notes of this machine.
#[derive(Clone, Debug)]
pub struct Trials {
    file: PathBuf,
    machine: String,
    /// Which start of the machine this is.
    boot: String,
}

impl Trials {
    /// The notes in the directory where the cluster keeps its state.
    pub fn here() -> Trials {
        let state = std::env::var_os("CRM_STATE_DIR").filter(|path| !path.is_empty());
        let state = state.map_or_else(|| PathBuf::from("/var/lib/crm"), PathBuf::from);
        let read = |path: &str| {
            let text = std::fs::read_to_string(path).unwrap_or_default();
            text.trim().to_owned()
        };
        Trials::new(&state, &MACHINE.map(read).join(" "), &read(BOOT))
    }

    /// Those in a directory, for a machine of this kind that was started with this id.
    pub fn new(directory: &Path, machine: &str, boot: &str) -> Trials {
        Trials { file: directory.join(NAME), machine: machine.into(), boot: boot.into() }
    }

    /// To be called before this watchdog is left alone.
    pub fn begin(&self, watchdog: &str) -> io::Result<()> {
        self.note(watchdog, "waiting")
    }

    /// The machine is still there.
    pub fn failed(&self, watchdog: &str) -> io::Result<()> {
        self.note(watchdog, "failed")
    }

    /// What the last trial has shown of this watchdog.
    pub fn result(&self, watchdog: &str) -> Tried {
        let text = std::fs::read_to_string(&self.file).unwrap_or_default();
        match text.lines().collect::<Vec<_>>()[..] {
            [name, machine, ..] if name != watchdog || machine != self.machine => Tried::Never,
            [_, _, _, "failed"] => Tried::Fails,
            // The one that runs, or one that was broken off.
            [_, _, boot, "waiting"] if boot != self.boot => Tried::Resets,
            _ => Tried::Never,
        }
    }

    /// On the disk, for the machine may end without a clean stop right after.
    fn note(&self, watchdog: &str, result: &str) -> io::Result<()> {
        let directory = self.file.parent().unwrap_or(Path::new("/"));
        std::fs::create_dir_all(directory)?;
        let text = format!("{watchdog}\n{}\n{}\n{result}\n", self.machine, self.boot);
        crm_text::atomic::put(&self.file, text.as_bytes(), 0o644)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trial_that_ended_with_another_start_shows_that_the_watchdog_works() {
        let directory = tempfile::tempdir().unwrap();
        let at = |machine, boot| Trials::new(&directory.path().join("crm"), machine, boot);
        let first = at("QEMU", "1");
        assert_eq!(first.result("dog"), Tried::Never);
        first.begin("dog").unwrap();
        assert_eq!(first.result("dog"), Tried::Never);
        assert_eq!(at("QEMU", "2").result("dog"), Tried::Resets);
        // Another watchdog, and the same disk in another machine.
        assert_eq!(at("QEMU", "2").result("cat"), Tried::Never);
        assert_eq!(at("VMware", "2").result("dog"), Tried::Never);
        first.failed("dog").unwrap();
        assert_eq!([first, at("QEMU", "2")].map(|at| at.result("dog")), [Tried::Fails; 2]);
    }

    #[test]
    fn a_note_that_was_cut_short_says_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let trials = Trials::new(directory.path(), "QEMU", "2");
        for text in ["", "dog", "dog\nQEMU\n1", "dog\nQEMU\n1\nwait"] {
            std::fs::write(directory.path().join(NAME), text).unwrap();
            assert_eq!(trials.result("dog"), Tried::Never, "{text}");
        }
    }
}
