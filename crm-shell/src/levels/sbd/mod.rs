//! `sbd`: watchdogs and shared disks, with the file that has their settings on every node.
//!
//! The daemons read that file when they start. So each change is written here, given to the other nodes, and takes
//! effect when the cluster has been restarted on them, which leaves the services alone.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use crm_client::failure::{Failure, Outcome};
use crm_core::cib::Element;
use crm_core::model::properties::{Properties, name, names_of, written};
use crm_language::message::Message;
use crm_sbd::settings::{self, MOST_DISKS};
use crm_sbd::{Disk, Settings, Timeouts, Trials, Tried, watchdogs};
use crm_text::environment::with_variable;
use serde_json::json;

use crate::command::{Action, Argument, Call, Command};
use crate::levels::cluster::remote;
use crate::session::Session;

/// How long a disk may take to answer.
const PATIENCE: Duration = Duration::from_secs(3);
const NEXT: &str =
    "it takes effect on each node when the cluster is restarted there: 'crm cluster restart'";
/// Settings, with the variable of the file or the option with which disks are made.
const VARIABLES: [(&str, &str); 2] =
    [("watchdog-timeout", "SBD_WATCHDOG_TIMEOUT"), ("watchdog-device", "SBD_WATCHDOG_DEV")];
const ON_DISKS: [(&str, &str); 4] = [
    ("watchdog-timeout", "-1"),
    ("allocate-timeout", "-2"),
    ("loop-timeout", "-3"),
    ("msgwait-timeout", "-4"),
];

/// Its commands.
pub const COMMANDS: &[Command] = &[
    Command::new(
        "status",
        "status",
        "the watchdogs and disks of this machine, and how the cluster uses them",
        (0, Some(0)),
        &[],
        Action::Run(status),
    ),
    Command::new(
        "configure",
        "configure [show [disk_metadata|sysconfig|property]] | <setting>=<value> ...",
        "show or change the settings on all nodes",
        (0, None),
        &[Argument::Any],
        Action::Run(configure),
    )
    .help(
        "Settings are watchdog-device, watchdog-timeout, and with disks allocate-timeout, loop-timeout and\n\
         msgwait-timeout, in seconds. Disk timeouts are stored on the disks; changing them reinitializes the disks and needs -F.",
    ),
    Command::new(
        "device",
        "device {add|remove} <disk> ...",
        "use other shared disks on all nodes",
        (2, None),
        &[Argument::OneOf(&["add", "remove"]), Argument::File],
        Action::Run(device),
    )
    .help("One to three small partitions that all nodes reach by the same name. Existing data on a new one is \
           overwritten."),
    Command::new(
        "purge",
        "purge [crashdump]",
        "stop using SBD disks and watchdogs",
        (0, Some(1)),
        &[Argument::OneOf(&["crashdump"])],
        Action::Run(purge),
    )
    .help("The old file stays beside the new one, with .bak. 'crashdump' only disables crash dumps."),
];

/// The names of its commands. The program `sbd` has none of these.
pub fn is_command(word: &str) -> bool {
    COMMANDS.iter().any(|command| command.name == word)
}

fn property(cib: &Element, name: &str) -> Option<String> {
    Properties::in_force(cib).text(name).map(str::to_string)
}

fn in_force(session: &mut Session) -> Result<Vec<(&'static str, String)>, Failure> {
    // A cluster that does not run yet has none.
    let Ok(cib) = session.access.cib() else { return Ok(Vec::new()) };
    let names = [name::HAVE_WATCHDOG, name::WATCHDOG_TIMEOUT, name::FENCING, name::FENCING_TIMEOUT];
    Ok(names.into_iter().filter_map(|name| Some((name, property(&cib, name)?))).collect())
}

/// The times of a disk, and the nodes that have a slot with what was written there.
type OnDisk = (Timeouts, Vec<(String, &'static str)>);

/// What is on a disk, or why it cannot be read.
fn described(path: &Path) -> Result<OnDisk, String> {
    let read = |mut disk: Disk| {
        let (header, slots) = disk.slots()?;
        let slots = slots.into_iter().map(|slot| (slot.node, slot.message.as_str()));
        Ok::<_, crm_sbd::DiskError>((header.timeouts, slots.collect()))
    };
    Disk::open(path, PATIENCE).and_then(read).map_err(|error| error.to_string())
}

fn times(timeouts: &Timeouts) -> String {
    let Timeouts { watchdog, msgwait, .. } = timeouts;
    format!("watchdog {} s, msgwait {} s", watchdog.as_secs(), msgwait.as_secs())
}

fn status(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let settings = current()?;
    let (found, trials) = (watchdogs::find(Path::new("/sys/class/watchdog")), Trials::here());
    let tried = |dog: &watchdogs::Found| trials.result(dog.identity.as_deref().unwrap_or_default());
    let disks: Vec<_> = settings.devices.iter().map(|path| (path, described(path))).collect();
    let properties = in_force(session)?;
    if session.printer.json {
        let dogs = found.iter().map(|dog| {
            let resets = match tried(dog) {
                Tried::Never => None,
                tried => Some(tried == Tried::Resets),
            };
            json!({ "device": dog.device, "identity": dog.identity, "driver": dog.driver, "resets": resets })
        });
        let disks = disks.iter().map(|(path, disk)| match disk {
            Err(trouble) => json!({ "device": path, "trouble": trouble }),
            Ok((times, slots)) => {
                let slots: serde_json::Map<_, _> =
                    slots.iter().map(|(node, message)| (node.clone(), json!(message))).collect();
                json!({
                    "device": path, "watchdog_timeout": times.watchdog.as_secs(),
                    "msgwait_timeout": times.msgwait.as_secs(), "slots": slots,
                })
            }
        });
        let properties: serde_json::Map<_, _> =
            properties.into_iter().map(|(name, value)| (name.to_string(), json!(value))).collect();
        return session.printer.print_json(&json!({
            "watchdogs": dogs.collect::<Vec<_>>(), "disks": disks.collect::<Vec<_>>(),
            "properties": properties,
        }));
    }
    let mut lines = Vec::new();
    for dog in &found {
        let word = match tried(dog) {
            Tried::Resets => "it has reset this machine",
            Tried::Fails => "it does NOT reset this machine",
            Tried::Never => "not tried yet: 'crm sbd test-watchdog' does",
        };
        let name = dog.identity.as_deref().unwrap_or("unknown");
        lines.push(format!("watchdog {} ({name}): {word}", dog.device.display()));
    }
    if found.is_empty() {
        lines.push("no watchdog: 'modprobe softdog' provides one in software".into());
    }
    for (path, disk) in &disks {
        let path = path.display();
        lines.push(match disk {
            Err(trouble) => format!("disk {path}: {trouble}"),
            Ok((timeouts, slots)) => {
                let slots: Vec<String> =
                    slots.iter().map(|(node, message)| format!("{node} {message}")).collect();
                format!("disk {path}: {}; {}", times(timeouts), slots.join(", "))
            }
        });
    }
    if disks.is_empty() {
        lines.push("no shared disks".into());
    }
    lines.extend(properties.iter().map(|(name, value)| format!("property {name}={value}")));
    session.printer.print(&lines.join("\n"));
    Ok(())
}

/// The file with the settings: its path and its text, which is empty if there is none yet.
fn file() -> Result<(PathBuf, String), Failure> {
    let path = settings::file();
    match crm_text::read_optional(&path) {
        Ok(text) => Ok((path, text.unwrap_or_default().lenient())),
        Err(error) => Err(format!("{}: {error}", path.display()).into()),
    }
}

/// The sbd settings of this node.
fn current() -> Result<Settings, Failure> {
    let variables = settings::variables().map_err(|error| Failure::from(error.to_string()))?;
    Ok(Settings::new(&variables))
}

/// Writes the file here and on the other nodes.
fn store(session: &mut Session, path: &Path, text: &str) -> Outcome {
    let wrong = |error: std::io::Error| Failure::from(format!("{}: {error}", path.display()));
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory).map_err(wrong)?;
    }
    let bytes = crm_client::files::encode_edited(path, text).map_err(wrong)?;
    crm_client::files::rewrite(path, &bytes).map_err(wrong)?;
    let others = session.access.is_live() && session.access.state(None)?.members.len() > 1;
    if others {
        remote::give(session, path.display().to_string(), Vec::new())?;
    }
    session.note(format!("{} is written; {NEXT}", path.display()));
    Ok(())
}

fn configure(session: &mut Session, call: &Call<'_>) -> Outcome {
    let words: Vec<&str> = call.arguments.iter().map(|word| word.text.as_str()).collect();
    match words[..] {
        [] | ["show"] => {
            for part in ["disk_metadata", "sysconfig", "property"] {
                show(session, part)?;
            }
            return Ok(());
        }
        ["show", part] if ["disk_metadata", "sysconfig", "property"].contains(&part) => {
            return show(session, part);
        }
        _ => {}
    }
    let (path, mut text) = file()?;
    let disks = current()?.devices;
    let mut options: Vec<String> = Vec::new();
    for (at, word) in words.iter().enumerate() {
        let wrong = |text: String| Failure::from(Message::error(text).at(call.place(at)));
        let (name, value) = word
            .split_once('=')
            .filter(|(_, value)| !value.is_empty())
            .ok_or_else(|| wrong(format!("expected <setting>=<value>, found '{word}'")))?;
        if name.ends_with("-timeout") && !value.parse::<u32>().is_ok_and(|n| n > 0) {
            return Err(wrong(format!("expected a number of seconds, found '{value}'")));
        }
        let variable = VARIABLES.iter().find(|(known, _)| *known == name);
        let option =
            ON_DISKS.iter().find(|(known, _)| *known == name).filter(|_| !disks.is_empty());
        if variable.is_none() && option.is_none() {
            let known: Vec<&str> =
                VARIABLES.iter().chain(&ON_DISKS[1..]).map(|(n, _)| *n).collect();
            let text = match ON_DISKS.iter().any(|(known, _)| *known == name) {
                true => format!("{name} is a timeout for shared disks, and none are configured"),
                false => format!("unknown setting '{name}': expected one of {}", known.join(", ")),
            };
            return Err(wrong(text));
        }
        if let Some((_, variable)) = variable {
            text = with_variable(&text, variable, Some(value));
        }
        options
            .extend(option.iter().flat_map(|(_, letter)| [letter.to_string(), value.to_string()]));
    }
    if !options.is_empty() {
        if !session.options.force {
            let text = "the times are kept on the shared disks, which have to be made anew";
            let help = "use -F, and restart the cluster on every node at once: until then they cannot fence any \
                        node";
            return Err(Message::error(text).help(help).into());
        }
        make(&disks, &options)?;
    }
    store(session, &path, &text)
}

fn show(session: &mut Session, part: &str) -> Outcome {
    match part {
        "disk_metadata" => {
            for path in current()?.devices {
                let said = described(&path).map_or_else(|trouble| trouble, |(t, _)| times(&t));
                session.printer.print(&format!("{}: {said}", path.display()));
            }
        }
        "sysconfig" => {
            let (path, text) = file()?;
            let is_set = |line: &&str| !line.trim().is_empty() && !line.trim().starts_with('#');
            let lines: Vec<&str> = text.lines().filter(is_set).collect();
            session.printer.print(&format!("# {}\n{}", path.display(), lines.join("\n")));
        }
        _ => {
            for (name, value) in in_force(session)? {
                session.printer.print(&format!("{name}={value}"));
            }
        }
    }
    Ok(())
}

/// Makes disks as the program `sbd` does.
fn make(disks: &[PathBuf], options: &[String]) -> Outcome {
    let disks = disks.iter().flat_map(|path| ["-d".to_string(), path.display().to_string()]);
    let words = options.iter().cloned().chain(disks).chain(["create".to_string()]);
    let words: Vec<String> = words.collect();
    match crm_sbd::tool::main(&words) {
        code if code == ExitCode::SUCCESS => Ok(()),
        _ => Err(Failure::Said),
    }
}

fn device(session: &mut Session, call: &Call<'_>) -> Outcome {
    let adds = call.arguments[0].text == "add";
    let named = call.arguments[1..].iter().flat_map(|word| settings::disks(&word.text));
    let named: Vec<PathBuf> = named.collect();
    let before = current()?.devices;
    let mut disks = before.clone();
    if adds {
        disks.extend(named.iter().filter(|path| !before.contains(path)).cloned());
        if disks.len() > MOST_DISKS {
            return Err(
                format!("{} disks are too many: use one to {MOST_DISKS}", disks.len()).into()
            );
        }
        // With the times of those that there are.
        let known = before.iter().find_map(|path| described(path).ok());
        let options = known.map_or_else(Vec::new, |(times, _)| {
            let Timeouts { watchdog, allocate, poll, msgwait } = times;
            let pairs = ON_DISKS.iter().zip([watchdog, allocate, poll, msgwait]);
            pairs
                .flat_map(|((_, letter), time)| [letter.to_string(), time.as_secs().to_string()])
                .collect()
        });
        let new: Vec<PathBuf> = disks[before.len()..].to_vec();
        if new.is_empty() {
            session.note("these disks are in use already");
            return Ok(());
        }
        make(&new, &options)?;
    } else {
        if let Some(unknown) = named.iter().find(|path| !before.contains(path)) {
            return Err(format!("{} is not in use", unknown.display()).into());
        }
        disks.retain(|path| !named.contains(path));
    }
    let (path, text) = file()?;
    let value: Vec<String> = disks.iter().map(|path| path.display().to_string()).collect();
    let value = Some(value.join(";")).filter(|value| !value.is_empty());
    store(session, &path, &with_variable(&text, "SBD_DEVICE", value.as_deref()))
}

fn purge(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (path, mut text) = file()?;
    if call.get(0) == Some("crashdump") {
        return match text.contains("crashdump") {
            true => store(session, &path, &with_variable(&text, "SBD_TIMEOUT_ACTION", None)),
            false => {
                session.note("no crash dump is asked for");
                Ok(())
            }
        };
    }
    let backup = PathBuf::from(format!("{}.bak", path.display()));
    if !text.is_empty() {
        let kept = std::fs::write(&backup, &text);
        kept.map_err(|error| Failure::from(format!("{}: {error}", backup.display())))?;
    }
    for variable in ["SBD_DEVICE", "SBD_WATCHDOG_TIMEOUT", "SBD_TIMEOUT_ACTION", "SBD_DELAY_START"]
    {
        text = with_variable(&text, variable, None);
    }
    text = with_variable(&text, "SBD_WATCHDOG_DEV", Some("/dev/null"));
    let base = session.access.cib()?;
    if property(&base, name::WATCHDOG_TIMEOUT).is_some() {
        let mut configuration =
            base.child("configuration").cloned().unwrap_or_else(|| Element::new("configuration"));
        for name in names_of(name::WATCHDOG_TIMEOUT) {
            written::set(&mut configuration, name, None);
        }
        session.access.commit(&base, &configuration, "crm sbd purge")?;
    }
    store(session, &path, &text)
}
