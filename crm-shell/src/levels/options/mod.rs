//! Settings of the shell.

use std::collections::BTreeMap;

use crm_client::failure::Outcome;
use crm_language::draft::Checks;
use crm_language::message::Message;

use crate::command::{Action, Argument, Call, Command};
use crate::session::Session;
use crate::settings::{COLOURS, Form, SETTINGS, SKILLS};

const YES_NO: &[Argument] = &[Argument::OneOf(&["yes", "no"])];

/// Its commands.
pub const COMMANDS: &[Command] = &[
    Command::new(
        "show",
        "show [all|<option>]",
        "the settings",
        (0, Some(1)),
        &[Argument::Setting],
        Action::Run(show),
    )
    .old(&["list"]),
    Command::new(
        "set",
        "set <option> <value>",
        "change a setting",
        (2, Some(2)),
        &[Argument::Setting, Argument::Any],
        Action::Run(set),
    ),
    Command::new(
        "wait",
        "wait {yes|no}",
        "wait for the cluster after each change",
        (1, Some(1)),
        YES_NO,
        Action::Run(named),
    ),
    Command::new(
        "check-frequency",
        "check-frequency {always|on-verify|never}",
        "when parameters are checked against agent metadata",
        (1, Some(1)),
        &[Argument::OneOf(&["always", "on-verify", "never"])],
        Action::Run(named),
    )
    .aliases(&["check_frequency"]),
    Command::new(
        "check-mode",
        "check-mode {strict|relaxed}",
        "whether a failed parameter check blocks a commit",
        (1, Some(1)),
        &[Argument::OneOf(&["strict", "relaxed"])],
        Action::Run(named),
    )
    .aliases(&["check_mode"]),
    Command::new(
        "editor",
        "editor <program>",
        "the editor for 'edit'",
        (1, Some(1)),
        &[Argument::File],
        Action::Run(named),
    ),
    Command::new(
        "pager",
        "pager <program>",
        "the pager for long output in the interactive shell; 'cat' for none",
        (1, Some(1)),
        &[Argument::File],
        Action::Run(named),
    ),
    Command::new(
        "output",
        "output {plain|color|color-always}",
        "colours: none, on a terminal, or always; or keywords in capitals",
        (1, Some(1)),
        &[Argument::OneOf(COLOURS)],
        Action::Run(named),
    ),
    Command::new(
        "colorscheme",
        "colorscheme <colour>,<colour>,<colour>,<colour>,<colour>,<colour>",
        "the colours of keywords, ids, names, values, scores and references in listings",
        (1, None),
        &[],
        Action::Run(named),
    ),
    Command::new(
        "skill-level",
        "skill-level {operator|administrator|expert}",
        "how much the shell lets you do, to protect you from yourself",
        (1, Some(1)),
        &[Argument::OneOf(SKILLS)],
        Action::Run(named),
    )
    .help("An operator looks after nodes and resources, an administrator also changes the configuration, an expert may do\n\
           everything. This is not access control: permissions are set with 'configure role' and 'configure acl_target'.")
    .aliases(&["skill_level"]),
    Command::new(
        "sort-elements",
        "sort-elements {yes|no}",
        "sort listings by kind and name, or leave them as the document has them",
        (1, Some(1)),
        YES_NO,
        Action::Run(named),
    )
    .aliases(&["sort_elements"]),
    Command::new(
        "manage-children",
        "manage-children {ask|always|never}",
        "whether setting a meta attribute of a group or clone removes it from the members; 'ask' does so in a batch",
        (1, Some(1)),
        &[Argument::OneOf(&["ask", "always", "never"])],
        Action::Run(named),
    )
    .aliases(&["manage_children"]),
    Command::new(
        "add-quotes",
        "add-quotes {yes|no}",
        "keep arguments of the command line that have blanks in one piece",
        (1, Some(1)),
        YES_NO,
        Action::Run(named),
    )
    .aliases(&["add_quotes"]),
    Command::new(
        "user",
        "user [<name>]",
        "act as another user, with that user's ACL permissions; without a name, show the current user",
        (0, Some(1)),
        &[],
        Action::Run(user),
    )
    .help("Requires full access, as does CIB_user in the environment."),
    Command::new(
        "save",
        "save",
        "keep the settings for the next time",
        (0, Some(0)),
        &[],
        Action::Run(save),
    ),
    Command::new(
        "reset",
        "reset",
        "go back to the defaults",
        (0, Some(0)),
        &[],
        Action::Run(reset),
    ),
];

/// Applies a setting by its name (`check_mode`, or `core.check_mode` as in crmsh's files).
///
/// # Errors
/// There is no such setting, or it cannot have this value; what it can have is said.
pub fn apply(session: &mut Session, name: &str, value: &str) -> Result<(), Message> {
    let short = name.rsplit('.').next().unwrap_or(name).replace('-', "_");
    // crmsh's files have the colours in a section of their own.
    let short = if name == "color.style" { "output".to_string() } else { short };
    let Some((short, form, _)) = SETTINGS.iter().find(|s| s.0 == short) else {
        let near = crm_language::vocabulary::nearest(&short, SETTINGS.iter().map(|s| s.0));
        let mut message = Message::error(format!("there is no option '{name}'"));
        message.help = near.map(|n| format!("did you mean '{n}'?"));
        return Err(message);
    };
    let wrong =
        |wanted: &str| Message::error(format!("{short}: expected {wanted}, found '{value}'"));
    match form {
        Form::YesNo if crm_language::vocabulary::boolean(value).is_none() => {
            return Err(wrong("yes or no"));
        }
        Form::Colours => {
            crate::levels::configure::listing::Scheme::parse(value).map_err(|e| wrong(&e))?;
        }
        Form::OneOf(all) if !all.contains(&value) => return Err(wrong(&all.join(", "))),
        _ => {}
    }
    session.options.settings.insert((*short).to_string(), value.to_string());
    match *short {
        "force" => session.options.force = is_yes(value),
        "wait" => session.options.wait = is_yes(value),
        "debug" => session.options.debug = is_yes(value),
        "output" => session.printer.paint(value),
        _ => settle_checks(session),
    }
    Ok(())
}

/// How careful checks are follows from two settings.
fn settle_checks(session: &mut Session) {
    session.options.checks = match session.options.value("check_frequency").as_str() {
        "never" => Checks::Never,
        _ if session.options.value("check_mode") == "relaxed" => Checks::Relaxed,
        _ => Checks::Strict,
    };
}

fn is_yes(value: &str) -> bool {
    crm_language::vocabulary::boolean(value) == Some(true)
}

fn show(session: &mut Session, call: &Call<'_>) -> Outcome {
    let all: BTreeMap<&str, String> =
        SETTINGS.iter().map(|s| (s.0, session.options.value(s.0))).collect();
    let wanted = call.get(0).filter(|w| *w != "all").map(|w| w.replace('-', "_"));
    let wanted = wanted.as_deref().map(|w| w.strip_prefix("core.").unwrap_or(w));
    if let Some(name) = wanted.filter(|w| !all.contains_key(w)) {
        return Err(Message::error(format!("there is no option '{name}'"))
            .at(call.place(0))
            .into());
    }
    let mut shown = all;
    shown.retain(|name, _| wanted.is_none_or(|w| w == *name));
    if session.printer.json {
        return session.printer.print_json(&shown);
    }
    let mut out = String::new();
    for (name, value) in shown {
        out.push_str(&format!("{name:20} \"{value}\"\n"));
    }
    session.printer.print(&out);
    Ok(())
}

fn user(session: &mut Session, call: &Call<'_>) -> Outcome {
    let Some(name) = call.get(0) else {
        let chosen = session.options.settings.get("user").cloned();
        let name =
            chosen.or_else(|| std::env::var("CIB_user").ok()).filter(|name| !name.is_empty());
        session.printer.print(name.as_deref().unwrap_or("you act for yourself"));
        return Ok(());
    };
    crate::editor::settle(session)?;
    // What was read with other rights is not this user's to see.
    session.editor = None;
    session.history.refresh();
    session.access.act_as(name);
    session.options.settings.insert("user".into(), name.to_string());
    Ok(())
}

fn set(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (name, value) = (&call.arguments[0].text, &call.arguments[1].text);
    Ok(apply(session, name, value).map_err(|m| m.at(call.place(0)))?)
}

fn named(session: &mut Session, call: &Call<'_>) -> Outcome {
    let value = call.texts().join(" ");
    Ok(apply(session, call.command.name, &value).map_err(|m| m.at(call.place(0)))?)
}

/// The user's settings file.
pub fn settings_file() -> Option<std::path::PathBuf> {
    let base = std::env::var_os("XDG_CONFIG_HOME")
        .map(std::path::PathBuf::from)
        .or_else(|| std::env::var_os("HOME").map(|h| std::path::Path::new(&h).join(".config")))?;
    Some(base.join("crm").join("crm.conf"))
}

/// The settings for all users of this machine. crm.conf in the same directory belongs to the package of crmsh.
pub fn machine_settings_file() -> std::path::PathBuf {
    crm_client::paths::cluster_conf().with_file_name("shell.conf")
}

/// Reads the settings of the machine, and then those of the user.
pub fn load(session: &mut Session) {
    load_file(session, &machine_settings_file());
    if let Some(file) = settings_file() {
        load_file(session, &file);
    }
}

/// Reads a settings file, if it exists: `name = value` lines, sections in brackets. Unknown names and invalid values
/// are skipped, because crmsh shares the user's file.
fn load_file(session: &mut Session, file: &std::path::Path) {
    let text = match crm_text::read_optional(file) {
        Ok(text) => text.unwrap_or_default().lenient(),
        // After `su` without a login, HOME is that of another user, and its content is unknown.
        Err(_) if !file.exists() => return,
        Err(error) => return session.warn(format!("{} is ignored: {error}", file.display())),
    };
    let mut section = "core";
    for line in text.lines().map(str::trim) {
        if let Some(name) = line.strip_prefix('[').and_then(|l| l.strip_suffix(']')) {
            section = name.trim();
        }
        let Some((name, value)) = line.split_once(['=', ':']) else { continue };
        let name = format!("{section}.{}", name.trim());
        if section == "core" || name == "color.style" {
            let _ = apply(session, &name, value.trim());
        }
    }
}

fn save(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let Some(file) = settings_file() else { return Err("there is no home directory".into()) };
    let mut text = String::from("[core]\n");
    // For whom one acts is for this time only.
    for (name, value) in session.options.settings.iter().filter(|(name, _)| *name != "user") {
        text.push_str(&format!("{name} = {value}\n"));
    }
    let parent = file.parent().map(std::path::Path::to_path_buf).unwrap_or_default();
    std::fs::create_dir_all(parent)
        .and_then(|()| crm_client::files::replace(&file, text.as_bytes(), false))
        .map_err(|e| format!("could not open {}: {e}", file.display()))?;
    Ok(())
}

fn reset(session: &mut Session, _call: &Call<'_>) -> Outcome {
    if session.options.settings.contains_key("user") {
        session.editor = None;
        session.access.act_as("");
    }
    session.options.settings.clear();
    session.options.force = false;
    session.options.wait = false;
    session.options.debug = false;
    session.printer.paint("color");
    settle_checks(session);
    Ok(())
}
