//! The systemd units that are tied to `corosync.service` and `pacemaker.service`.
//!
//! The package makes both names aliases of `crm.service`, which inherits their dependencies and drop-ins.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crm_client::paths;
use crm_client::systemd::{has_systemd, property, systemctl};
use crm_language::message::Message;
use crm_lrm::neighbors;

use super::findings::{DAEMONS, Level, Plan, Step, list};
use super::pacemaker::{failed, write};
use crate::daemon::has_unit;
use crate::session::{Failure, Outcome, Session};

/// The administrator's units, and the links that enable units.
const LOCAL: &str = "/etc/systemd/system";
/// It waits for Corosync, and holds the watchdog that the daemon's supervisor needs.
pub const SBD: &str = "sbd.service";
/// They work only with Corosync itself.
const COROSYNC_CLIENTS: [&str; 2] = ["corosync-qdevice.service", "corosync-notifyd.service"];
const DLM: &str = "dlm.service";
const STOP_WITHIN: Duration = Duration::from_secs(30);

/// What systemd has.
#[derive(Debug, Default)]
pub(super) struct Units {
    /// The package is installed.
    has_own: bool,
    /// Those of the units named above that are enabled or active.
    in_use: Vec<&'static str>,
    /// Other units that the two aliases require.
    required: BTreeSet<String>,
    /// Other units that require one of the two.
    dependent: BTreeSet<String>,
    drop_ins: Vec<PathBuf>,
}

fn is_active(unit: &str) -> bool {
    !matches!(&*property(unit, "ActiveState"), "inactive" | "failed" | "")
}

/// The files in the local directories `ALIAS.SUFFIX` of both aliases.
fn attached(suffix: &str) -> Vec<PathBuf> {
    let directories =
        DAEMONS.iter().map(|it| Path::new(LOCAL).join(format!("{}.{suffix}", it.unit)));
    let entries = directories.filter_map(|it| it.read_dir().ok()).flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

/// The links by which an alias requires this unit. They outlast the unit's package.
fn links_to(unit: &str) -> impl Iterator<Item = PathBuf> {
    attached("requires").into_iter().filter(move |link| link.ends_with(unit))
}

fn is_in_use(unit: &str) -> bool {
    links_to(unit).next().is_some()
        || property(unit, "UnitFileState") == "enabled"
        || is_active(unit)
}

impl Units {
    pub(super) fn gather() -> Option<Units> {
        if !has_systemd() {
            return None;
        }
        let known = || [SBD, DLM].into_iter().chain(COROSYNC_CLIENTS);
        let is_other = |unit: &String| {
            known()
                .chain(DAEMONS.iter().map(|it| it.unit))
                .chain(["crm.service"])
                .all(|it| it != unit)
        };
        let names = attached("requires")
            .into_iter()
            .filter_map(|it| Some(it.file_name()?.to_str()?.to_owned()));
        let dependent: Vec<String> =
            DAEMONS.iter().map(|it| property(it.unit, "RequiredBy,BoundBy")).collect();
        let dependent =
            dependent.iter().flat_map(|names| names.split_whitespace()).map(str::to_owned);
        Some(Units {
            has_own: has_unit(),
            in_use: known().filter(|unit| is_in_use(unit)).collect(),
            required: names.filter(is_other).collect(),
            dependent: dependent.filter(is_other).collect(),
            drop_ins: attached("d")
                .into_iter()
                .filter(|it| it.extension().is_some_and(|it| it == "conf"))
                .collect(),
        })
    }

    /// The units that cannot work beside the daemon.
    fn replaced(&self, keeps_corosync: bool) -> Vec<&'static str> {
        let is_replaced =
            |unit: &&str| *unit == SBD || (!keeps_corosync && COROSYNC_CLIENTS.contains(unit));
        self.in_use.iter().copied().filter(is_replaced).collect()
    }

    pub(super) fn examine(&self, keeps_corosync: bool, is_check: bool, plan: &mut Plan) {
        let replaced = self.replaced(keeps_corosync);
        if !replaced.is_empty() {
            plan.steps.push(Step::Disable(replaced));
        }
        if !self.has_own {
            let level = if is_check { Level::Note } else { Level::Warning };
            plan.add(level, "there is no unit crm.service, so the cluster would not start at boot")
                .help("install the crm package");
        }
        plan.add(
            Level::Note,
            "configuration management must no longer install the packages that crm replaces",
        )
        .help("'Automation and monitoring' in the guide from-pacemaker.md lists what to change");

        // The package for the Corosync engine has no aliases.
        if keeps_corosync {
            return;
        }
        if self.in_use.contains(&DLM) {
            plan.add(Level::Warning, format!("{DLM} is enabled, and needs Corosync's client API"))
                .help("import with --keep-corosync; or disable the unit, set 'corosync_api: yes' and run DLM as a resource");
        }
        if !self.required.is_empty() {
            plan.add(
                Level::Warning,
                format!(
                    "crm.service will require {}, as Pacemaker or Corosync does now",
                    list(&self.required)
                ),
            )
            .help("disable those that need Pacemaker or Corosync to start");
        }
        if !self.dependent.is_empty() {
            plan.add(
                Level::Warning,
                format!(
                    "systemd stops {} together with Pacemaker or Corosync",
                    list(&self.dependent)
                ),
            )
            .help("start them again after the import; they then depend on crm.service");
        }
        if !self.drop_ins.is_empty() {
            let files = list(self.drop_ins.iter().map(|file| file.display()));
            plan.add(Level::Warning, format!("drop-ins of Pacemaker or Corosync will apply to crm.service: {files}")).help(
                "a start delay can stay. Remove ExecStart=, ExecStop=, Type= and whatever else is meant for their daemons. \
                 Variables for agents belong in /etc/default/crm or /etc/sysconfig/crm",
            );
        }
    }
}

/// Disables the units that would keep a new node's daemon from starting. Those of a running Corosync stay.
///
/// # Errors
/// One of them is still in use afterwards.
pub fn disable_replaced(session: &mut Session) -> Outcome {
    if DAEMONS.iter().any(|daemon| neighbors::find(daemon.process).is_some()) {
        return Ok(());
    }
    let replaced = Units::gather().map(|units| units.replaced(false)).unwrap_or_default();
    disable(session, &replaced)
}

/// Disables and stops units, and records them for a return to Pacemaker.
pub(super) fn disable(session: &mut Session, units: &[&str]) -> Outcome {
    for unit in units {
        let mut recorded = disabled();
        recorded.insert((*unit).to_owned());
        let lines: String = recorded.into_iter().map(|unit| unit + "\n").collect();
        write(&record(), lines.as_bytes(), 0o644)?;
        disable_one(unit)?;
        let reason =
            if *unit == SBD { "the cluster daemon does its work" } else { "it needs Corosync" };
        session.note(format!("disabled {unit}: {reason}"));
    }
    Ok(())
}

fn disable_one(unit: &str) -> Outcome {
    // This fails for a unit whose package was removed. The state is read back below.
    let disabled = systemctl(&["disable", unit]);
    for link in links_to(unit) {
        std::fs::remove_file(&link).map_err(failed(&link))?;
    }
    systemctl(&["daemon-reload"])?;
    let stopped = match is_active(unit) {
        // The unit refuses a manual stop. This is the signal of its own ExecStop, on which it disarms the watchdog.
        true if unit == SBD => systemctl(&["kill", "--kill-who=main", unit]),
        true => systemctl(&["stop", unit]),
        false => Ok(String::new()),
    };
    let end = Instant::now() + STOP_WITHIN;
    while stopped.is_ok()
        && is_active(unit)
        && Instant::now() < end
        && !crm_client::sys::interrupted()
    {
        std::thread::sleep(Duration::from_millis(100));
    }
    if !is_in_use(unit) {
        return Ok(());
    }
    let why = stopped.and(disabled).err().map(|why| format!(": {why}")).unwrap_or_default();
    let message = Message::error(format!("{unit} is still enabled or active{why}"));
    Err(Failure::from(
        message.help(format!("see 'systemctl status {unit}', then repeat the command")),
    ))
}

fn record() -> PathBuf {
    paths::cluster_conf().with_file_name("disabled-units")
}

/// The units that an import, `init` or `join` has disabled on this node.
pub fn disabled() -> BTreeSet<String> {
    std::fs::read_to_string(record()).unwrap_or_default().lines().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corosyncs_clients_stay_only_with_corosync_and_sbd_never_does() {
        let units = Units {
            has_own: true,
            in_use: vec![SBD, DLM, COROSYNC_CLIENTS[0]],
            ..Units::default()
        };
        let plan = |keeps_corosync| {
            let mut plan = Plan::default();
            units.examine(keeps_corosync, false, &mut plan);
            (plan.has(Level::Warning), plan.steps)
        };
        assert_eq!(plan(false), (true, vec![Step::Disable(vec![SBD, COROSYNC_CLIENTS[0]])]));
        assert_eq!(plan(true), (false, vec![Step::Disable(vec![SBD])]));
    }
}
