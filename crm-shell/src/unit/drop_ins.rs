//! Keeps drop-ins from delaying or breaking a restart in place, which the other nodes would end by fencing this one.

use std::io::ErrorKind;
use std::path::Path;

use crm_client::files;
use crm_client::systemd::{has_systemd, systemctl};
use crm_core::scalar::step::Step;
use crm_language::message::Message;

use super::settings::{Effect, Setting, Settings, UNIT};
use crate::session::{Outcome, Session};

const RUNTIME_DIRECTORY: &str = "/run/systemd/system/crm.service.d";
/// systemd applies drop-ins in the order of their names.
const SKIP_FILE: &str = "zzz-restart-in-place.conf";

/// What to do about an inherited setting.
pub(crate) fn remedy() -> Step {
    let work = "remove the setting, or move it to /etc/systemd/system/crm.service.d if it is meant for crm";
    Step::repair("systemctl daemon-reload").after(work)
}

/// The settings of a unit; none without systemd.
pub(crate) fn read(unit: &str) -> Result<Settings, String> {
    let mut settings = Settings::default();
    if !has_systemd() {
        return Ok(settings);
    }

    for property in ["FragmentPath", "DropInPaths"] {
        let paths = systemctl(&["show", "--value", "--property", property, unit])?;
        for path in paths.split_whitespace() {
            match std::fs::read(path) {
                Ok(bytes) => settings.add(Path::new(path), &String::from_utf8_lossy(&bytes)),
                // It was deleted after systemd had loaded it.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(format!("{path} cannot be read: {error}")),
            }
        }
    }
    Ok(settings)
}

/// Why the daemon may not return from a restart, if so.
pub(crate) fn obstacle(settings: &Settings) -> Option<String> {
    let names = settings.inherited(Effect::BreaksRestart)?;
    Some(format!("{UNIT} inherits {names}, with which a restart of the daemon may fail"))
}

/// Refuses a restart in place that cannot be prepared, unless it is forced or confirmed.
pub(crate) fn allows_restart(session: &mut Session) -> Outcome {
    let Err(problem) = prepare_restart() else { return Ok(()) };
    if session.ask(&format!("{problem}. Restart")) {
        return Ok(());
    }
    Err(Message::error(format!("not restarted: {problem}")).help(remedy().to_string()).into())
}

/// Makes the next start skip the commands that are meant for a joining node, such as a delay after fencing.
pub(super) fn prepare_restart() -> Result<(), String> {
    let settings = read(UNIT)?;
    if let Some(problem) = obstacle(&settings) {
        return Err(problem);
    }
    if !settings.preparations().any(Setting::is_for_joining) {
        return Ok(());
    }

    let path = format!("{RUNTIME_DIRECTORY}/{SKIP_FILE}");
    let text = skipping_drop_in(&settings, &path);
    std::fs::create_dir_all(RUNTIME_DIRECTORY)
        .and_then(|()| files::replace(Path::new(&path), text.as_bytes(), false))
        .map_err(|error| format!("{path} cannot be written: {error}"))?;
    systemctl(&["daemon-reload"])?;

    match read(UNIT)?.preparations().find(|command| command.is_for_joining()) {
        Some(command) => Err(format!("{command} would delay the daemon's return")),
        None => Ok(()),
    }
}

/// A drop-in that removes itself once the daemon has started.
fn skipping_drop_in(settings: &Settings, path: &str) -> String {
    let kept = settings.preparations().filter(|command| !command.is_for_joining());

    let mut lines = vec!["[Service]\nExecStartPre=".to_owned()];
    lines.extend(kept.map(|command| format!("ExecStartPre={}", command.value)));
    lines.push(format!("ExecStartPost=-/bin/sh -c 'rm {path} && systemctl daemon-reload'\n"));
    lines.join("\n")
}
