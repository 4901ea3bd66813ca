//! What `/etc/sysconfig/sbd` or `/etc/default/sbd` says: the configuration of sbd on this machine.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Parser as _;
use crm_scalar::parse_bool;

use crate::format::Timeouts;
use crate::options::Options;

/// Where it is, on one distribution or another.
const FILES: [&str; 2] = ["/etc/sysconfig/sbd", "/etc/default/sbd"];
/// Names another file instead.
const OVERRIDE: &str = "CRM_SBD_CONFIG";
const WATCHDOG: &str = "/dev/watchdog";
/// More disks than this have no use: a node needs most of them.
pub const MOST_DISKS: usize = 3;

/// How long a node waits before it starts the cluster, counted from its boot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DelayStart {
    /// Not at all.
    #[default]
    No,
    /// Until every message that was written before has had its effect.
    Msgwait,
    /// So long.
    For(Duration),
}

/// What becomes of a node that has to go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fate {
    /// It starts again.
    #[default]
    Reboot,
    /// It writes a dump of its memory first.
    Crashdump,
    /// It is switched off.
    Off,
}

/// The configuration of sbd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The disks.
    pub devices: Vec<PathBuf>,
    /// The name of this node, if it is not that of the host.
    pub node: Option<String>,
    /// The watchdog; none: this machine uses none.
    pub watchdog: Option<PathBuf>,
    /// Its time-out, unless the disks have one.
    pub timeout: Duration,
    /// Whether the time-out of the watchdog is set, or believed to be right.
    pub sets_timeout: bool,
    /// Before the cluster is started.
    pub delay_start: DelayStart,
    /// A node that finds that it was fenced does not start.
    pub needs_clean_start: bool,
    /// Of a node that has lost its right to live.
    pub fate: Fate,
    /// Whether the health of the cluster counts beside the disks.
    pub heeds_cluster: bool,
    /// What was not understood, in words.
    pub problems: Vec<String>,
}

/// The sbd variables of this machine: those of its settings file, overridden by the environment.
///
/// # Errors
/// The file exists and cannot be read. Treating it as empty would silently disable fencing.
pub fn variables() -> std::io::Result<BTreeMap<String, String>> {
    let mut variables = read(&file())?;
    variables.extend(std::env::vars_os().filter_map(|(name, value)| {
        let name = name.into_string().ok().filter(|name| name.starts_with("SBD_"))?;
        Some((name, value.into_string().ok()?))
    }));
    Ok(variables)
}

fn read(path: &Path) -> std::io::Result<BTreeMap<String, String>> {
    crm_text::environment::read([path])
        .map_err(|error| std::io::Error::new(error.kind(), format!("sbd settings: {error}")))
}

/// The file with the settings of this machine, or where its distribution would have it.
pub fn file() -> PathBuf {
    if let Some(path) = std::env::var_os(OVERRIDE).filter(|path| !path.is_empty()) {
        return path.into();
    }
    let mut files = FILES.map(PathBuf::from).into_iter();
    let usual = files.clone().find(|file| file.parent().is_some_and(Path::is_dir));
    files.find(|file| file.exists()).or(usual).unwrap_or_else(|| PathBuf::from(FILES[0]))
}

/// The disks in a value of `SBD_DEVICE`.
pub fn disks(value: &str) -> Vec<PathBuf> {
    let paths = value.split(';').map(str::trim).filter(|path| !path.is_empty());
    paths.map(PathBuf::from).collect()
}

impl Settings {
    /// Reads the variables. What is wrong is as if it were not there, and is named.
    pub fn new(variables: &BTreeMap<String, String>) -> Settings {
        let mut problems = Vec::new();
        let value = |name: &str| variables.get(name).map(|v| v.trim()).filter(|v| !v.is_empty());
        let mut read = |name: &str, wanted: &str, understood: bool| {
            if !understood {
                let text = value(name).unwrap_or_default();
                problems.push(format!("{name}={text} is ignored: it has to be {wanted}"));
            }
        };
        let options = value("SBD_OPTS").map_or(Ok(Options::default()), |line| {
            Options::try_parse_from(line.split_whitespace())
        });
        read("SBD_OPTS", "options of sbd", options.is_ok());
        let options = options.unwrap_or_default();

        let timeout = value("SBD_WATCHDOG_TIMEOUT").map(seconds);
        read("SBD_WATCHDOG_TIMEOUT", "a time in seconds", timeout != Some(None));
        let of_options = options.watchdog.map(|s| Duration::from_secs(s.into()));
        let timeout = of_options.or(timeout.flatten()).filter(|time| !time.is_zero());

        let delay = value("SBD_DELAY_START").map(|text| match (parse_bool(text), seconds(text)) {
            (Some(yes), _) => Some(if yes { DelayStart::Msgwait } else { DelayStart::No }),
            (None, time) => time.map(DelayStart::For),
        });
        read("SBD_DELAY_START", "yes, no or a time in seconds", delay != Some(None));

        let mode = value("SBD_STARTMODE").map(|text| match text {
            "clean" => Some(true),
            "always" => Some(false),
            _ => None,
        });
        read("SBD_STARTMODE", "always or clean", mode != Some(None));
        let mode = options.start_mode.map(|mode| mode > 0).or(mode.flatten());

        let action = value("SBD_TIMEOUT_ACTION").map(fate);
        read(
            "SBD_TIMEOUT_ACTION",
            "flush or noflush, reboot, crashdump or off",
            action != Some(None),
        );
        let action = options.timeout_action.as_deref().map(fate).or(action).flatten();

        let heeds = value("SBD_PACEMAKER").map(parse_bool);
        read("SBD_PACEMAKER", "yes or no", heeds != Some(None));
        let odd = |count: u8| (count > 0).then_some(count % 2 == 1);

        let mut devices = options.devices;
        if devices.is_empty() {
            devices = disks(value("SBD_DEVICE").unwrap_or_default());
        }
        if devices.len() > MOST_DISKS {
            problems.push(format!("of the disks only the first {MOST_DISKS} are used"));
            devices.truncate(MOST_DISKS);
        }
        let watchdog = options.watchdog_device;
        let watchdog =
            watchdog.unwrap_or_else(|| value("SBD_WATCHDOG_DEV").unwrap_or(WATCHDOG).into());
        let is_used =
            watchdog != Path::new("/dev/null") && odd(options.with_watchdog) != Some(false);
        Settings {
            devices,
            node: options.node,
            watchdog: is_used.then_some(watchdog),
            timeout: timeout.unwrap_or(Timeouts::default().watchdog),
            sets_timeout: options.keep_timeout == 0,
            delay_start: delay.flatten().unwrap_or_default(),
            needs_clean_start: mode.unwrap_or(false),
            fate: action.unwrap_or_default(),
            heeds_cluster: odd(options.with_cluster).or(heeds.flatten()).unwrap_or(true),
            problems,
        }
    }
}

/// `flush,reboot`: whether buffers are written first does not matter to a machine whose power is cut.
fn fate(text: &str) -> Option<Fate> {
    let mut fate = Fate::Reboot;
    for word in text.split(',') {
        match word.trim() {
            "flush" | "noflush" => {}
            "reboot" => fate = Fate::Reboot,
            "crashdump" => fate = Fate::Crashdump,
            "off" => fate = Fate::Off,
            _ => return None,
        }
    }
    Some(fate)
}

/// A time in whole seconds.
fn seconds(text: &str) -> Option<Duration> {
    let seconds = crm_scalar::milliseconds(text)? / 1000;
    // A year is more than anybody means, and what follows from it still fits everywhere.
    (seconds < 31_536_000).then(|| Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(text: &str) -> Settings {
        Settings::new(&crm_text::environment::parse(text))
    }

    #[test]
    fn nothing_is_the_default_of_sbd() {
        let nothing = settings("");
        assert_eq!(nothing.watchdog.as_deref(), Some(Path::new("/dev/watchdog")));
        assert_eq!((nothing.timeout.as_secs(), nothing.sets_timeout), (5, true));
        assert_eq!((nothing.heeds_cluster, nothing.needs_clean_start), (true, false));
        assert_eq!((nothing.delay_start, nothing.fate), (DelayStart::No, Fate::Reboot));
        assert!(nothing.devices.is_empty() && nothing.problems.is_empty());
    }

    #[test]
    fn the_file_is_read_as_systemd_reads_it() {
        let read = settings(
            "# sbd\n#SBD_DEVICE=/dev/no\nSBD_DEVICE=\"/dev/a; /dev/b;\" # two\n\
             export SBD_WATCHDOG_DEV='/dev/watchdog1'\nSBD_WATCHDOG_TIMEOUT=15 # seconds\n\
             SBD_DELAY_START=yes\nSBD_STARTMODE=clean\nSBD_TIMEOUT_ACTION=noflush,off\n\
             SBD_PACEMAKER=no\nSBD_OPTS=\"-T -n other\"\nif false; then SBD_PACEMAKER=yes; fi\n",
        );
        assert_eq!(read.devices, ["/dev/a", "/dev/b"].map(PathBuf::from));
        assert_eq!(read.watchdog.as_deref(), Some(Path::new("/dev/watchdog1")));
        assert_eq!((read.timeout.as_secs(), read.sets_timeout), (15, false));
        assert_eq!((read.delay_start, read.fate), (DelayStart::Msgwait, Fate::Off));
        assert_eq!((read.heeds_cluster, read.needs_clean_start), (false, true));
        assert_eq!((read.node.as_deref(), read.problems), (Some("other"), vec![]));
    }

    #[test]
    fn the_encoding_does_not_matter_and_an_unreadable_file_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("sbd");
        assert!(read(&path).unwrap().is_empty());
        for bytes in
            [&b"# Ger\xe4t\nSBD_DEVICE=/dev/a\n"[..], b"\xef\xbb\xbfSBD_DEVICE=/dev/a\r#\r"]
        {
            std::fs::write(&path, bytes).unwrap();
            assert_eq!(read(&path).unwrap()["SBD_DEVICE"], "/dev/a");
        }
        let error = read(directory.path()).unwrap_err().to_string();
        assert!(error.starts_with("sbd settings: cannot read /"), "{error}");
    }

    #[test]
    fn what_is_wrong_is_named_and_as_if_it_were_not_there() {
        let wrong = settings(
            "SBD_WATCHDOG_TIMEOUT=soon\nSBD_DELAY_START=later\nSBD_STARTMODE=dirty\n\
             SBD_TIMEOUT_ACTION=explode\nSBD_PACEMAKER=perhaps\nSBD_OPTS=-q\n\
             SBD_DEVICE=/a;/b;/c;/d",
        );
        assert_eq!(wrong.problems.len(), 7, "{:#?}", wrong.problems);
        assert_eq!(
            wrong.problems[1],
            "SBD_WATCHDOG_TIMEOUT=soon is ignored: it has to be a time in seconds"
        );
        let right = settings("SBD_DEVICE=/a;/b;/c");
        assert_eq!(Settings { problems: Vec::new(), ..wrong }, right);
    }

    #[test]
    fn a_machine_can_do_without_a_watchdog() {
        for text in ["SBD_WATCHDOG_DEV=/dev/null", "SBD_OPTS=-WW", "SBD_OPTS='-w /dev/null'"] {
            assert_eq!(settings(text).watchdog, None, "{text}");
        }
        assert!(settings("SBD_OPTS=-W").watchdog.is_some());
    }

    #[test]
    fn a_delay_is_a_word_or_a_time() {
        let delay = |text: &str| settings(&format!("SBD_DELAY_START={text}")).delay_start;
        // 1 is a yes to sbd, too.
        assert_eq!(["1", "no"].map(delay), [DelayStart::Msgwait, DelayStart::No]);
        assert_eq!(delay("90s"), DelayStart::For(Duration::from_secs(90)));
    }
}
