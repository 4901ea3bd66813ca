//! The daemon's log: to the journal and to the logfile of the configuration, or else to standard error.

mod events;
mod sink;

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crm_messaging::config::LoggingConf;
use crm_service::fields::TextOnly;
use crm_service::journal::{self, Journal, Priority};
use crm_service::manager;
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Layer, Registry, reload};

pub(crate) use events::log_event;
use sink::Sink;

/// That of this process.
static LOG: OnceLock<Log> = OnceLock::new();

/// Where our own messages come from.
const OURS: [&str; 6] =
    ["crmd", "crm_core", "crm_messaging", "crm_lrm", "crm_service", "crm_witness"];

/// After a write the log and the history wait so long for more, instead of being woken for every line.
pub(crate) const GATHER: Duration = Duration::from_millis(20);

/// Changes what is logged, and where, while the daemon runs.
#[derive(Clone, Debug)]
pub struct Log {
    sink: Arc<Sink>,
    journal: Option<SwitchedJournal>,
    filter: reload::Handle<Targets, Registry>,
}

/// The journal, which a reload of cluster.conf may turn on or off.
#[derive(Clone, Debug)]
struct SwitchedJournal {
    journal: Journal,
    is_on: Arc<AtomicBool>,
}

impl<S: Subscriber> Layer<S> for SwitchedJournal {
    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        if self.is_on.load(Ordering::Relaxed) {
            self.journal.on_event(event, context);
        }
    }
}

/// Without a logfile the journal gets at least the warnings, whatever `to_syslog` says.
fn uses_journal(conf: &LoggingConf) -> bool {
    conf.to_syslog || conf.logfile.is_none()
}

impl Log {
    /// Logs as `conf` says from now on; the logfile is opened anew.
    ///
    /// # Errors
    /// The logfile cannot be opened; everything stays as it was.
    pub fn change(&self, conf: &LoggingConf) -> Result<(), String> {
        self.sink.switch_to(open(conf.logfile.as_ref())?);
        if let Some(journal) = &self.journal {
            journal.is_on.store(uses_journal(conf), Ordering::Relaxed);
        }
        self.filter
            .reload(targets(&directives(conf)))
            .map_err(|e| format!("cannot change the log level: {e}"))
    }
}

/// Whether the environment says what is logged, whatever cluster.conf says.
pub fn is_overridden() -> bool {
    wanted().is_some()
}

fn wanted() -> Option<String> {
    std::env::var("CRM_LOG").ok().filter(|w| !w.is_empty())
}

fn default_level(conf: &LoggingConf, has_journal: bool) -> &'static str {
    if conf.debug {
        "debug"
    } else if conf.logfile.is_some() || (has_journal && conf.to_syslog) {
        "info"
    } else {
        "warn"
    }
}

fn directives(conf: &LoggingConf) -> String {
    let wanted = wanted().unwrap_or_else(|| default_level(conf, manager::has_journal()).into());
    // A bare level is meant for the cluster, not for the libraries under it.
    match wanted.parse::<tracing::Level>() {
        Ok(level) => OURS.map(|name| format!("{name}={level}")).join(",") + ",warn",
        Err(_) => wanted,
    }
}

/// What a list like `crmd=debug,warn` asks for. A wrong part is left out; if none is left, errors are logged.
fn targets(directives: &str) -> Targets {
    let is_right = |part: &&str| !part.is_empty() && part.parse::<Targets>().is_ok();
    let parts: Vec<&str> = directives.split(',').map(str::trim).filter(is_right).collect();
    let all = parts.join(",").parse().ok().filter(|_| !parts.is_empty());
    all.unwrap_or_else(|| Targets::new().with_default(tracing::Level::ERROR))
}

/// Where agents log: the shell library of OCF agents (`ocf_log`) appends to the file that these
/// variables name, or hands its lines to the system's log.
pub fn for_agents(conf: &LoggingConf) -> Vec<(String, String)> {
    agent_variables(conf, std::path::Path::new("/dev/log").exists())
}

/// Without syslog and without a file, agents log to standard error, where the reason of a failure is read.
fn agent_variables(conf: &LoggingConf, has_syslog: bool) -> Vec<(String, String)> {
    let file = conf.logfile.as_ref().map(|path| path.display().to_string());
    // What goes to standard error is in the system's log, too, where that keeps services' output.
    let system = has_syslog && (conf.to_syslog || file.is_none());
    let facility = if system { "daemon" } else { "none" };
    let debug = if conf.debug { "1" } else { "0" };
    let mut variables =
        vec![("HA_LOGFACILITY", facility.to_string()), ("HA_debug", debug.to_string())];
    variables.extend(file.map(|file| ("HA_LOGFILE", file)));
    variables.into_iter().map(|(name, value)| (name.to_string(), value)).collect()
}

fn open(path: Option<&PathBuf>) -> Result<sink::Output, String> {
    let Some(path) = path else {
        return Ok(match manager::has_journal() {
            // The journal would get every entry twice.
            true => Box::new(std::io::sink()),
            false => Box::new(std::io::stderr()),
        });
    };
    // It may have belonged to a package that is gone, as /var/log/cluster does. If it cannot be made, the next step
    // says why.
    let _ = path.parent().map(std::fs::create_dir_all);
    let logfile = Logfile(path.clone());
    logfile.open().map_err(|e| format!("cannot write the log {}: {e}", path.display()))?;
    Ok(Box::new(logfile))
}

/// Is opened by its name for each batch of lines, so that logrotate may move it away.
struct Logfile(PathBuf);

impl Logfile {
    fn open(&self) -> std::io::Result<File> {
        OpenOptions::new().create(true).append(true).open(&self.0)
    }
}

impl Write for Logfile {
    fn write(&mut self, lines: &[u8]) -> std::io::Result<usize> {
        self.open()?.write(lines)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Starts logging. `CRM_LOG` overrides what is logged (`info`, `crmd=debug`, ...).
///
/// # Errors
/// The logfile cannot be opened.
pub fn start(conf: &LoggingConf) -> Result<Log, String> {
    let sink = Sink::start(open(conf.logfile.as_ref())?)
        .map_err(|e| format!("no thread for the log: {e}"))?;
    let journal = manager::has_journal().then(|| Journal::start("crmd")).transpose();
    let journal = journal.map_err(|e| format!("no thread for the journal: {e}"))?;
    let is_on = Arc::new(AtomicBool::new(uses_journal(conf)));
    let journal = journal.map(|journal| SwitchedJournal { journal, is_on });
    let (layer, filter) = reload::Layer::new(targets(&directives(conf)));
    let text = tracing_subscriber::fmt::layer()
        .fmt_fields(TextOnly)
        .with_writer(Arc::clone(&sink))
        .with_ansi(false)
        .with_target(false);
    // Only a second start in one process could fail here, and then logging works already.
    let _ = tracing_subscriber::registry().with(layer).with(text).with(journal.clone()).try_init();
    Ok(LOG.get_or_init(|| Log { sink, journal, filter }).clone())
}

/// Gives the last lines a moment to be written before the process ends.
pub fn finish() {
    const LIMIT: Duration = Duration::from_millis(200);
    if let Some(log) = LOG.get() {
        log.sink.drain(LIMIT);
        log.journal.iter().for_each(|switched| switched.journal.flush(LIMIT));
    }
}

/// Reports an error on standard error, before and beside the log.
pub(crate) fn say(line: &str) {
    journal::print(Priority::Error, line);
}

/// Like [`say`], for something that is no error.
pub(crate) fn notice(line: &str) {
    journal::print(Priority::Notice, line);
}

/// Logs an error that must not be found only in a logfile.
pub(crate) fn error_everywhere(text: &str) {
    tracing::error!("{text}");
    let journal = LOG.get().and_then(|log| log.journal.as_ref());
    if !journal.is_some_and(|journal| journal.is_on.load(Ordering::Relaxed)) {
        say(&format!("crmd: {text}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_journal_gets_events_unless_syslog_is_off() {
        for (to_syslog, logfile, expected) in [
            (true, None, (true, "info")),
            (true, Some("/var/log/crm.log".into()), (true, "info")),
            (false, Some("/var/log/crm.log".into()), (false, "info")),
            (false, None, (true, "warn")),
        ] {
            let conf = LoggingConf { to_syslog, logfile, ..LoggingConf::default() };
            assert_eq!((uses_journal(&conf), default_level(&conf, true)), expected, "{conf:?}");
        }
    }

    #[test]
    fn agents_log_where_the_daemon_does() {
        let conf = |to_syslog, logfile: Option<&str>| LoggingConf {
            to_syslog,
            logfile: logfile.map(PathBuf::from),
            ..LoggingConf::default()
        };
        let pair = |name: &str, value: &str| (name.to_string(), value.to_string());
        let debug = pair("HA_debug", "0");
        assert_eq!(
            agent_variables(&conf(false, Some("/var/log/crm.log")), true),
            [pair("HA_LOGFACILITY", "none"), debug.clone(), pair("HA_LOGFILE", "/var/log/crm.log")]
        );
        for (has_syslog, facility) in [(true, "daemon"), (false, "none")] {
            let variables = agent_variables(&conf(false, None), has_syslog);
            assert_eq!(variables, [pair("HA_LOGFACILITY", facility), debug.clone()]);
        }
    }
}
