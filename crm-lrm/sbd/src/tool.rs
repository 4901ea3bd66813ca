//! The program `sbd`: its commands, their output and exit status.

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser as _;
use nix::sys::signal::{SigSet, Signal};

use crate::disk::{Disk, DiskError};
use crate::format::{LONGEST_NAME, Message, Timeouts};
use crate::options::Options;
use crate::settings::{self, MOST_DISKS};
use crate::slots::{Pause, deliver, is_name};
use crate::trial::{Trials, Tried};
use crate::watchdog::Watchdog;
use crate::watchdogs;

/// How long a disk may take to answer.
const PATIENCE: Duration = Duration::from_secs(3);
/// How often it is looked whether a node has answered.
const LOOK: Duration = Duration::from_secs(1);
/// After its time-out a watchdog that works has reset the machine by then.
const MARGIN: Duration = Duration::from_secs(5);
/// What has to be typed before a machine is reset, as with sbd's own program.
const CONSENT: &str = "Proceed";

/// Runs `sbd`.
pub fn main(arguments: &[String]) -> ExitCode {
    let (mut out, mut err) = (std::io::stdout(), std::io::stderr());
    let options = match Options::try_parse_from(arguments) {
        Ok(options) => options,
        Err(error) => {
            // It goes to where it belongs: help is no error.
            let _ = error.print();
            return if error.use_stderr() { ExitCode::FAILURE } else { ExitCode::SUCCESS };
        }
    };
    let variables = match settings::variables() {
        Ok(variables) => variables,
        Err(error) => {
            let _ = writeln!(err, "sbd: {error}");
            return ExitCode::FAILURE;
        }
    };
    let sys = Path::new("/sys/class/watchdog");
    let (pause, trials) = (&std::thread::sleep, &Trials::here());
    let mut tool = Tool { out: &mut out, err: &mut err, pause, agrees: &agrees, sys, trials };
    match tool.run(&options, &variables) {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    }
}

/// One run, with what it works on.
struct Tool<'a> {
    out: &'a mut dyn Write,
    err: &'a mut dyn Write,
    pause: Pause<'a>,
    agrees: &'a dyn Fn() -> bool,
    sys: &'a Path,
    trials: &'a Trials,
}

/// Whether somebody at a terminal means what he has typed. A script does.
fn agrees() -> bool {
    let mut typed = String::new();
    let input = std::io::stdin();
    !input.is_terminal() || (input.read_line(&mut typed).is_ok() && typed.trim() == CONSENT)
}

impl Tool<'_> {
    /// Does what was asked for. False: not all of it was done, and the reason has been said.
    fn run(&mut self, options: &Options, variables: &BTreeMap<String, String>) -> bool {
        let words: Vec<&str> = options.command.iter().map(String::as_str).collect();
        if words == ["query-watchdog"] {
            self.query_watchdog();
            return true;
        }
        if words == ["test-watchdog"] {
            return self.test_watchdog(options, &settings::Settings::new(variables));
        }
        let mut paths = options.devices.clone();
        if paths.is_empty() {
            let value = variables.get("SBD_DEVICE").map_or("", String::as_str);
            paths = settings::disks(value);
        }
        let local = options.node.clone().or_else(|| settings::Settings::new(variables).node);
        let local = local.unwrap_or_else(host_name);
        let named = |node: &str| if node == "LOCAL" { local.clone() } else { node.to_owned() };
        let patience = options.patience.map_or(PATIENCE, |s| Duration::from_secs(s.into()));
        let problem = match (&words[..], paths.len()) {
            ([], _) => "a command is missing".to_owned(),
            (["watch"], _) => {
                "there is no 'watch' here: the cluster's daemon, crmd, reads the disks and \
                               feeds the watchdog"
                    .to_owned()
            }
            (_, 0) => {
                "no disk is named: use -d DEVICE, or set SBD_DEVICE in /etc/default/sbd".into()
            }
            (_, count) if count > MOST_DISKS => format!("more than {MOST_DISKS} disks are named"),
            (["allocate" | "ping", node] | ["message", node, _], _) if !is_name(&named(node)) => {
                format!("'{node}' is not a name: it may have {LONGEST_NAME} bytes and no blanks")
            }
            (["create"], _) => return self.create(&paths, options, patience),
            // fence_sbd says "list None" and "dump None", and sbd looks at the first word only.
            (["dump", ..], _) => return self.each(&paths, patience, "Header", Tool::dump),
            (["list", ..], _) => return self.each(&paths, patience, "Slots", Tool::list),
            (["allocate", node], _) => return self.allocate(&paths, &named(node), patience),
            (["ping", node], _) => return self.ping(&paths, &named(node), &local, patience),
            (["message", node, word], _) => match Message::parse(word) {
                Some(message) => {
                    return self.message(&paths, &named(node), message, &local, patience);
                }
                None => format!(
                    "'{word}' is not a message: there are test, reset, off, crashdump, exit and clear"
                ),
            },
            _ => format!(
                "'{}' is not a command, or has the wrong number of arguments",
                words.join(" ")
            ),
        };
        self.complain(&format!("{problem} (see --help)"));
        false
    }

    fn say(&mut self, line: &str) {
        // Nobody may be there to read it.
        let _ = writeln!(self.out, "{line}");
    }

    fn complain(&mut self, line: &str) {
        let _ = writeln!(self.err, "sbd: {line}");
    }

    /// Nothing is written before all disks have been opened.
    fn create(&mut self, paths: &[PathBuf], options: &Options, patience: Duration) -> bool {
        let opened = paths.iter().map(|path| Disk::open_unused(path, patience));
        let disks: Result<Vec<Disk>, DiskError> = opened.collect();
        let usual = Timeouts::default();
        let or = |given: Option<u32>, usual| given.map_or(usual, |s| Duration::from_secs(s.into()));
        let watchdog = or(options.watchdog, usual.watchdog);
        let timeouts = Timeouts {
            watchdog,
            allocate: or(options.allocate, usual.allocate),
            poll: or(options.poll, usual.poll),
            msgwait: or(options.msgwait, usual.msgwait.max(2 * watchdog)),
        };
        if timeouts.msgwait < 2 * watchdog {
            self.complain(
                "warning: -4 is less than twice -1: a node may be taken for dead while it still runs",
            );
        }
        let create = |mut disk: Disk| {
            disk.create(uuid().unwrap_or_default(), timeouts)?;
            Ok::<PathBuf, DiskError>(disk.path().to_owned())
        };
        let created =
            disks.and_then(|disks| disks.into_iter().map(create).collect::<Result<Vec<_>, _>>());
        match created {
            Ok(created) => {
                for path in &created {
                    self.say(&format!("Device {} is initialized.", path.display()));
                }
                self.say("Nodes that were using it have to restart their cluster.");
                true
            }
            Err(error) => {
                self.complain(&error.to_string());
                false
            }
        }
    }

    /// Shows something of every disk; one that cannot be read does not hide the others.
    fn each(
        &mut self,
        paths: &[PathBuf],
        patience: Duration,
        what: &str,
        show: fn(&mut Self, &mut Disk) -> Result<(), DiskError>,
    ) -> bool {
        let mut all = true;
        for path in paths {
            let shown = Disk::open(path, patience).and_then(|mut disk| show(self, &mut disk));
            if let Err(error) = shown {
                // Agents look for the words "NOT dumped".
                let _ =
                    writeln!(self.err, "=={what} on disk {} NOT dumped: {error}", path.display());
                all = false;
            }
        }
        all
    }

    fn dump(&mut self, disk: &mut Disk) -> Result<(), DiskError> {
        let path = disk.path().display().to_string();
        self.say(&format!("==Dumping header on disk {path}"));
        let header = disk.header()?;
        self.say(&format!("Header version     : {}", header.version()));
        if let Some(uuid) = header.uuid {
            self.say(&format!("UUID               : {}", spelled(uuid)));
        }
        self.say(&format!("Number of slots    : {}", header.slots));
        self.say(&format!("Sector size        : {}", header.sector));
        let Timeouts { watchdog, allocate, poll, msgwait } = header.timeouts;
        let times =
            [("watchdog", watchdog), ("allocate", allocate), ("loop", poll), ("msgwait", msgwait)];
        for (name, time) in times {
            self.say(&format!("{:<19}: {}", format!("Timeout ({name})"), time.as_secs()));
        }
        self.say(&format!("==Header on disk {path} is dumped"));
        Ok(())
    }

    fn list(&mut self, disk: &mut Disk) -> Result<(), DiskError> {
        for slot in disk.slots()?.1 {
            let message = slot.message.as_str();
            self.say(&format!("{}\t{}\t{message}\t{}", slot.number, slot.node, slot.from));
        }
        Ok(())
    }

    fn allocate(&mut self, paths: &[PathBuf], node: &str, patience: Duration) -> bool {
        paths.iter().all(|path| {
            let disk = Disk::open(path, patience);
            match disk.and_then(|mut disk| disk.allocate(node, self.pause)) {
                Ok(slot) => {
                    self.say(&format!("{node} has slot {slot} on {}.", path.display()));
                    true
                }
                Err(error) => {
                    self.complain(&error.to_string());
                    false
                }
            }
        })
    }

    fn message(
        &mut self,
        paths: &[PathBuf],
        node: &str,
        message: Message,
        from: &str,
        patience: Duration,
    ) -> bool {
        let disks = paths.iter().map(|path| Disk::open(path, patience)).collect();
        let told = deliver(disks, node, message, from, self.pause);
        let Err(errors) = told else { return true };
        errors.iter().for_each(|error| self.complain(&error.to_string()));
        let word = message.as_str();
        self.complain(&format!(
            "{node} was not sent '{word}': the message must be written to a majority of the disks"
        ));
        false
    }

    /// A node that reads its slot clears what it finds there.
    fn ping(&mut self, paths: &[PathBuf], node: &str, from: &str, patience: Duration) -> bool {
        let pause = self.pause;
        let ping = |path: &PathBuf| {
            let mut disk = Disk::open(path, patience)?;
            let (header, slot) = disk.slot_of(node)?;
            disk.leave(slot.number, Message::Test, from)?;
            for _ in 0..header.timeouts.msgwait.as_secs() {
                pause(LOOK);
                if disk.slot_of(node)?.1.message != Message::Test {
                    return Ok(true);
                }
            }
            Ok::<bool, DiskError>(false)
        };
        paths.iter().all(|path| {
            let problem = match ping(path) {
                Ok(true) => return true,
                Ok(false) => format!("{node} does not read its slot on {}", path.display()),
                Err(error) => error.to_string(),
            };
            self.complain(&problem);
            false
        })
    }

    /// Arms the watchdog and does not feed it. Whoever reads the end of this has none that works.
    fn test_watchdog(&mut self, options: &Options, settings: &settings::Settings) -> bool {
        let named = options.watchdog_device.as_ref().or(settings.watchdog.as_ref());
        let Some(path) = named else {
            self.complain("SBD_WATCHDOG_DEV specifies that this machine has no watchdog");
            return false;
        };
        let timeout = options.watchdog.map_or(settings.timeout, |s| Duration::from_secs(s.into()));
        self.say(&format!(
            "{} will reset this machine in {} s, without a clean stop of anything. Type '{CONSENT}' to let it:",
            path.display(),
            timeout.as_secs()
        ));
        if !(self.agrees)() {
            self.complain("nothing was done");
            return false;
        }
        let dog = match Watchdog::arm(path, timeout, settings.sets_timeout) {
            Ok(dog) => dog,
            Err(error) => {
                self.complain(&error.to_string());
                return false;
            }
        };
        // A trial that somebody interrupts says nothing, and would look like one that has reset the machine.
        let interrupts = [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP];
        let _ = interrupts.into_iter().collect::<SigSet>().thread_block();
        let identity = dog.identity().to_owned();
        let noted = self.trials.begin(&identity).and_then(|()| {
            (self.pause)(dog.timeout() + MARGIN);
            self.complain(&format!(
                "{} has not reset this machine: it is not reliable. 'crm sbd query-watchdog' shows others",
                path.display()
            ));
            self.trials.failed(&identity)
        });
        if let Err(error) = noted {
            self.complain(&format!("the result of the test cannot be saved: {error}"));
        }
        if let Err(error) = dog.disarm() {
            self.complain(&format!("it cannot be disarmed either: {error}"));
        }
        false
    }

    fn query_watchdog(&mut self) {
        let found = watchdogs::find(self.sys);
        self.say(&format!("\nDiscovered {} watchdog devices:", found.len()));
        for (number, dog) in (1..).zip(&found) {
            self.say(&format!("\n[{number}] {}", dog.device.display()));
            self.say(&format!("Identity: {}", dog.identity.as_deref().unwrap_or("<unknown>")));
            self.say(&format!("Driver: {}", dog.driver.as_deref().unwrap_or("<unknown>")));
            if dog.is_software() {
                self.say("CAUTION: It cannot reset a machine whose kernel hangs.");
            }
            self.say(match self.trials.result(dog.identity.as_deref().unwrap_or_default()) {
                Tried::Resets => "Tried: it has reset this machine.",
                Tried::Fails => "Tried: it does NOT reset this machine.",
                Tried::Never => "Not tried yet: 'crm sbd test-watchdog' does.",
            });
        }
        if found.is_empty() {
            self.say("\nWithout one in hardware, 'modprobe softdog' provides one in software.");
        }
    }
}

fn host_name() -> String {
    let name = nix::unistd::gethostname().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// A new number, from the kernel.
fn uuid() -> Option<[u8; 16]> {
    let text = std::fs::read_to_string("/proc/sys/kernel/random/uuid").ok()?;
    let number = u128::from_str_radix(&text.trim().replace('-', ""), 16).ok()?;
    Some(number.to_be_bytes())
}

fn spelled(uuid: [u8; 16]) -> String {
    let text = format!("{:032x}", u128::from_be_bytes(uuid));
    let parts = [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &text[part]);
    parts.join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a command line; what it said, its complaints after a line of their own, and whether it worked.
    fn sbd(line: &str) -> (String, String, bool) {
        let options = Options::try_parse_from(line.split(' ')).unwrap();
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let sys = Path::new("/nonexistent");
        let agrees = || !line.contains("-n nobody");
        let notes = tempfile::tempdir().unwrap();
        let trials = &Trials::new(notes.path(), "QEMU", "1");
        let (out_to, err_to) = (&mut out, &mut err);
        let mut tool =
            Tool { out: out_to, err: err_to, pause: &|_| {}, agrees: &agrees, sys, trials };
        let good = tool.run(&options, &BTreeMap::new());
        // Nobody who has seen it fail arms that watchdog.
        let failed = String::from_utf8_lossy(&err).contains("has not reset");
        assert_eq!(trials.result("played") == Tried::Fails, failed, "{line}");
        (String::from_utf8(out).unwrap(), String::from_utf8(err).unwrap(), good)
    }

    #[test]
    fn a_disk_from_its_creation_to_a_message() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().display();
        assert!(sbd(&format!("-1 10 -d {path} create")).2);
        let (dumped, _, _) = sbd(&format!("-d {path} dump"));
        let lines: Vec<&str> = dumped.lines().skip(3).collect();
        let expected = [
            "Number of slots    : 255",
            "Sector size        : 512",
            "Timeout (watchdog) : 10",
            "Timeout (allocate) : 2",
            "Timeout (loop)     : 1",
            "Timeout (msgwait)  : 20",
        ];
        assert_eq!(lines[..6], expected, "{dumped}");
        assert!(sbd(&format!("-d {path} allocate n1")).2);
        assert!(sbd(&format!("-d {path} -n n1 message LOCAL off")).2);
        assert_eq!(sbd(&format!("-d {path} list")).0, "0\tn1\toff\tn1\n");
        let (_, said, good) = sbd(&format!("-d {path} ping n1"));
        assert!(!good && said.contains("does not read its slot"), "{said}");
    }

    #[test]
    fn a_watchdog_that_does_not_reset_the_machine_is_found_out() {
        let (_directory, path, mut reader) = crate::watchdog::played();
        let line = format!("-w {} -1 7 test-watchdog", path.display());
        let (warned, said, good) = sbd(&line);
        assert!(warned.contains("will reset this machine in 7 s"), "{warned}");
        assert!(!good && said.contains("has not reset this machine"), "{said}");
        // Armed, and disarmed again.
        assert_eq!(crate::watchdog::told(&mut reader), b"\0V");
        assert!(sbd(&format!("-n nobody {line}")).1.contains("nothing was done"));
        assert_eq!(crate::watchdog::told(&mut reader), b"");
        assert!(sbd("-w /dev/null test-watchdog").1.contains("is not a watchdog"));
    }

    #[test]
    fn what_makes_no_sense_changes_nothing_and_is_explained() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().display();
        for (line, reason) in [
            ("create".to_owned(), "no disk is named"),
            (
                format!("-d {path} -d /nonexistent/disk create"),
                "/nonexistent/disk cannot be opened",
            ),
            (format!("-d {path} -d {path} -d {path} -d {path} list"), "more than 3 disks"),
            (format!("-d {path} message n1 explode"), "'explode' is not a message"),
            (format!("-d {path} message n1"), "is not a command"),
            (format!("-d {path} allocate {}", "n".repeat(64)), "is not a name"),
            (format!("-d {path} watch"), "crmd, reads the disks"),
        ] {
            let (_, said, good) = sbd(&line);
            assert!(!good && said.contains(reason), "{line}: {said}");
        }
        assert_eq!(std::fs::metadata(file.path()).unwrap().len(), 0);
        file.as_file().set_len(1 << 20).unwrap();
        let (_, said, good) = sbd(&format!("-d {path} list"));
        assert!(!good && said.contains("NOT dumped") && said.contains("create"), "{said}");
    }
}
