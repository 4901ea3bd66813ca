//! What drop-ins do to the daemon's unit. Those of `corosync.service` and `pacemaker.service` apply to it too, because
//! the package makes both names aliases.

use std::fmt;
use std::path::{Path, PathBuf};

/// The unit of the daemon.
pub(crate) const UNIT: &str = "crm.service";
/// The drop-in directories of the aliases.
const INHERITED: [&str; 2] = ["corosync.service.d", "pacemaker.service.d"];

/// What a setting that was written for Corosync or Pacemaker does to the daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The daemon may not start again, or its restart may stop services.
    BreaksRestart,
    /// It is stopped or recovered differently.
    ChangesSupervision,
}

/// One assignment in a `[Service]` section.
#[derive(Debug)]
pub(crate) struct Setting {
    file: PathBuf,
    key: String,
    pub(super) value: String,
}

impl Setting {
    fn is_inherited(&self) -> bool {
        self.file.parent().is_some_and(|parent| INHERITED.iter().any(|name| parent.ends_with(name)))
    }

    /// Whether this command is a plain `sleep`.
    pub(super) fn is_sleep(&self) -> bool {
        let program = self.value.trim_start_matches(['-', '+', '!', ':']).split_whitespace().next();
        program.is_some_and(|program| Path::new(program).ends_with("sleep"))
    }

    /// Whether this command is meant for a node that joins the cluster, and not for one whose services are running.
    pub(super) fn is_for_joining(&self) -> bool {
        self.is_inherited() || self.is_sleep()
    }

    fn effect(&self) -> Option<Effect> {
        match (self.key.as_str(), self.value.as_str()) {
            ("Type", "simple" | "exec") => Some(Effect::ChangesSupervision),
            ("User", "root" | "0" | "") => None,
            ("ExecStart" | "ExecStop" | "Type" | "NotifyAccess" | "KillMode" | "User", _) => {
                Some(Effect::BreaksRestart)
            }
            (
                "Restart" | "RestartSec" | "SendSIGKILL" | "KillSignal" | "TimeoutSec"
                | "TimeoutStopSec" | "WatchdogSec" | "ExecStopPost" | "ExecCondition",
                _,
            ) => Some(Effect::ChangesSupervision),
            _ => None,
        }
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}= in {}", self.key, self.file.display())
    }
}

/// The assignments that are in effect.
#[derive(Debug, Default)]
pub(crate) struct Settings(Vec<Setting>);

impl Settings {
    /// Applies the next file, in systemd's order.
    pub(super) fn add(&mut self, file: &Path, text: &str) {
        let lines: Vec<&str> =
            text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])).collect();
        let joined = lines.join("\n").replace("\\\n", " ");

        let mut is_service = false;
        for line in joined.lines() {
            if line.starts_with('[') {
                is_service = line == "[Service]";
            } else if is_service && let Some((key, value)) = line.split_once('=') {
                self.assign(file, key.trim(), value.trim());
            }
        }
    }

    fn assign(&mut self, file: &Path, key: &str, value: &str) {
        let appends = key.starts_with("Exec") && !value.is_empty();
        if appends {
            self.0.retain(|earlier| earlier.key != key || !earlier.value.is_empty());
        } else if self.0.iter().any(|earlier| earlier.key == key && earlier.value == value) {
            return;
        } else {
            self.0.retain(|earlier| earlier.key != key);
        }
        self.0.push(Setting { file: file.into(), key: key.into(), value: value.into() });
    }

    /// The commands that run before the daemon.
    pub(super) fn preparations(&self) -> impl Iterator<Item = &Setting> {
        self.0.iter().filter(|setting| setting.key == "ExecStartPre" && !setting.value.is_empty())
    }

    /// Names the settings with this effect that come from the aliases, if there are any.
    pub(crate) fn inherited(&self, effect: Effect) -> Option<String> {
        let inherited = self.0.iter().filter(|setting| setting.is_inherited());
        let names: Vec<String> = inherited
            .filter(|setting| setting.effect() == Some(effect))
            .map(Setting::to_string)
            .collect();
        (!names.is_empty()).then(|| names.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(drop_ins: &[(&str, &str)]) -> Settings {
        let mut settings = Settings::default();
        settings.add(Path::new("crm.service"), include_str!("../../../packaging/crm.service"));
        for (unit, text) in drop_ins {
            let file = format!("{unit}.service.d/a.conf");
            settings.add(Path::new(&file), &format!("[Service]\n{text}\n"));
        }
        settings
    }

    #[test]
    fn only_an_inherited_change_that_is_in_effect_is_named() {
        let breaking = |drop_ins: &[(&str, &str)]| with(drop_ins).inherited(Effect::BreaksRestart);

        let replaced = breaking(&[("corosync", "ExecStart=\nExecStart = /usr/sbin/corosync -f")]);
        assert_eq!(replaced.unwrap(), "ExecStart= in corosync.service.d/a.conf");
        assert!(breaking(&[("pacemaker", "ExecStop=")]).is_some());

        assert_eq!(breaking(&[("pacemaker", "KillMode=process\n#Type=forking\nRestart=no")]), None);
        assert_eq!(breaking(&[("pacemaker", "Type=forking"), ("crm", "Type=notify")]), None);
        assert_eq!(breaking(&[("crm", "ExecStart=\nExecStart=/opt/crm crmd")]), None);
    }

    #[test]
    fn a_restart_keeps_the_units_own_preparations_except_a_sleep() {
        let settings = with(&[
            ("crm", "ExecStartPre=/bin/dropped\nExecStartPre="),
            ("corosync", "ExecStartPre=/usr/local/bin/wait"),
            ("crm", "ExecStartPre=-/bin/sleep 60\nExecStartPre=modprobe\\\n# comment\n softdog"),
        ]);

        let kept = settings.preparations().filter(|command| !command.is_for_joining());
        assert_eq!(kept.map(|command| &command.value).collect::<Vec<_>>(), ["modprobe softdog"]);
    }
}
