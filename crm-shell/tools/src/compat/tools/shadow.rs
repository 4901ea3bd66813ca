//! `crm_shadow`: copies of the configuration to try things on, for scripts and crmsh. Ours is `crm cib`.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode};

use crm_client::access::{self, shadow};
use crm_client::files;
use crm_core::cib::{Element, parse};
use crm_core::model::change::with_resembling;
use crm_core::scheduler::model::Release;
use crm_lrm::BuiltIn;

use super::super::console::Process;
use super::super::options::commands::{Commands, command};
use super::super::options::{Group, NEWER_FORMS, PLAIN, Value, opt};
use super::{Done, Failure, Run, Surroundings, Tool, cibadmin, patchset};
use crate::exit::Exit;
use crate::render::report::Style;

pub(super) const CRM_SHADOW: Tool = Tool {
    name: "crm_shadow",
    purpose: "Try configuration changes on a shadow copy",
    groups: &[
        Group {
            title: "Queries",
            options: &[
                opt('w', "which", Value::None, "Show which copy is in use"),
                opt('p', "display", Value::None, "Show the copy in use"),
                opt('E', "edit", Value::None, "Edit the copy in use with $EDITOR"),
                opt('d', "diff", Value::None, "Compare the copy in use with the cluster"),
                opt('F', "file", Value::None, "Show where the copy in use is kept"),
            ],
        },
        Group {
            title: "Commands",
            options: &[
                opt('c', "create", Value::Required("NAME"), "Make a copy of the configuration"),
                opt('e', "create-empty", Value::Required("NAME"), "Make an empty configuration"),
                opt('C', "commit", Value::Required("NAME"), "Commit a copy to the cluster"),
                opt('D', "delete", Value::Required("NAME"), "Delete a copy"),
                opt(
                    'r',
                    "reset",
                    Value::Required("NAME"),
                    "Reset a copy to the live configuration",
                ),
                opt('s', "switch", Value::Required("NAME"), "Use another copy"),
            ],
        },
        Group {
            title: "Options",
            options: &[
                opt('f', "force", Value::None, "Force a dangerous operation"),
                opt('b', "batch", Value::None, "Do not start a shell that uses the copy"),
                opt('a', "all", Value::None, "With -C: replace the status of a file, too"),
                opt('v', "validate-with", Value::Required("SCHEMA"), "With -e: the schema"),
            ],
        },
        NEWER_FORMS,
        PLAIN,
    ],
    commands: Commands::last_given(&[
        command("which display edit diff file").ignores(&["force batch all validate-with"]),
        command("create reset").uses("force batch").ignores(&["all validate-with"]),
        command("create-empty").uses("force batch validate-with").ignores(&["all"]),
        command("commit").uses("force all").ignores(&["batch validate-with"]),
        command("delete").uses("force").ignores(&["batch all validate-with"]),
        command("switch").uses("batch").ignores(&["force all validate-with"]),
    ]),
    style: Style::Plain,
    body: work,
};

/// Runs `crm_shadow`. It works on what copies are made of, whichever copy is in use.
pub(super) fn crm_shadow(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    let from = Surroundings { access: access::origin(), carried };
    CRM_SHADOW.run(arguments, &mut Process, from).into()
}

fn unsafe_without_force(exit: Exit, begin: &str) -> Failure {
    Failure::new(
        exit,
        format!(
            "{begin}  To prevent accidental destruction of the cluster, the --force flag is \
             required in order to proceed."
        ),
    )
}

fn work(run: &mut Run<'_>) -> Done {
    run.follow_newer_in_xml();
    let command = run.options.command();
    if command.is_empty() {
        return Ok(CRM_SHADOW.usage(run));
    }
    let name = run.options.last(command).map(str::to_string);
    let in_use = shadow::in_use();
    let none = || Failure::new(Exit::NO_SUCH, "No active shadow configuration defined");
    let name = name.or(in_use.clone()).ok_or_else(none)?;
    if command == "which" {
        run.say(&name);
        run.out.element(instance(&name));
        return Ok(Exit::OK);
    }
    let force = run.options.has("force");
    let other = in_use.filter(|used| !used.eq_ignore_ascii_case(&name));
    let is_new = matches!(command, "create" | "create-empty" | "switch");
    if let Some(used) = other.filter(|_| !force && !is_new) {
        let text = format!(
            "The supplied shadow instance ({name}) is not the same as the active one ({used}).\n"
        );
        return Err(unsafe_without_force(Exit::USAGE, &text));
    }
    if !force && matches!(command, "commit" | "delete") {
        let text = "The supplied command is considered dangerous.";
        return Err(unsafe_without_force(Exit::USAGE, text));
    }
    if name.contains('/') {
        return Err(Failure::new(Exit::USAGE, format!("'{name}' cannot be the name of a copy")));
    }
    let file = shadow::path(&name);
    if ["delete", "switch", "create-empty"].contains(&command) {
        // These would not read a CIB otherwise, and not know whose words to use.
        let known = read(&name, &file)
            .ok()
            .filter(|_| command != "create-empty")
            .or_else(|| run.cib().ok());
        known.iter().for_each(|cib| run.out.follow(Release::of(cib)));
    }
    match command {
        "file" => {
            let path = file.display().to_string();
            run.say(&path);
            run.out.element(instance(&name).with("file", path));
        }
        "delete" => {
            if let Err(error) = std::fs::remove_file(&file)
                && error.kind() != std::io::ErrorKind::NotFound
            {
                let text = format!("Could not remove shadow instance '{name}': {error}");
                return Err(Failure::new(Exit::ERROR, text));
            }
            remind(run, &name);
        }
        "create" | "create-empty" | "reset" => {
            create(run, command, &name, &file)?;
            return Ok(set_up(run, &name, false));
        }
        _ => return with_copy(run, command, &name, &file),
    }
    Ok(Exit::OK)
}

fn instance(name: &str) -> Element {
    Element::new("shadow").with("instance", name)
}

/// What needs a copy that is there.
fn with_copy(run: &mut Run<'_>, command: &str, name: &str, file: &Path) -> Done {
    check_access(name, file)?;
    match command {
        "switch" => return Ok(set_up(run, name, true)),
        "edit" => return Err(edit(file)),
        "display" => {
            let text = read(name, file)?.to_pretty();
            run.say(text.trim_end());
            run.out.element(instance(name).with_child(Element::new("content").with_text(&text)));
        }
        "diff" => {
            let live = run.cib()?;
            let Some(diff) = patchset::between(&live, &read(name, file)?) else {
                run.out.element(instance(name));
                return Ok(Exit::OK);
            };
            run.say(patchset::lines(&diff, run.out.release()).trim_end());
            run.out.element(
                instance(name)
                    .with_child(Element::new("xml-patchset").with_text(&diff.to_pretty())),
            );
            return Ok(Exit::ERROR);
        }
        _ => {
            if run.options.has("all") && run.access.is_live() {
                run.out.log(
                    "crm_shadow: warning: --all has no effect: a cluster writes its own status",
                );
            }
            let copy = read(name, file)?;
            let base = run.cib()?;
            let mut changed = base.clone();
            let parts: &[&str] = match run.options.has("all") && !run.access.is_live() {
                true => &["configuration", "status"],
                false => &["configuration"],
            };
            for part in parts {
                if let Some(new) = copy.child(part) {
                    *changed.child_or_insert(part) = new.clone();
                }
            }
            access::take_versions(&mut changed, &copy);
            let stated = shadow::renames_in(&copy);
            let configurations = base.child("configuration").zip(changed.child("configuration"));
            let renames = configurations.map(|(old, new)| with_resembling(&stated, old, new));
            let note = access::Note {
                command: format!("crm_shadow --commit {name}"),
                renames: renames.unwrap_or_default(),
                ..Default::default()
            };
            let mut versions = base.clone();
            access::take_versions(&mut versions, &copy);
            match changed.child("configuration").filter(|_| run.access.is_live()) {
                Some(configuration) => run.access.commit_noted(&versions, configuration, &note),
                None => run.access.replace(&base, &changed, &note.command),
            }
            .map_err(|error| {
                let Failure { text, exit, .. } = run.refused(error);
                let text = format!("Could not commit shadow instance '{name}' to the CIB: {text}");
                Failure::new(exit, text)
            })?;
            if !run.is_newer() {
                remind(run, name);
            }
        }
    }
    Ok(Exit::OK)
}

fn check_access(name: &str, file: &Path) -> Result<(), Failure> {
    let wrong = |error: std::io::Error| {
        let why = match error.kind() {
            std::io::ErrorKind::NotFound => "No such file or directory".to_string(),
            _ => error.to_string(),
        };
        Failure::new(Exit::NO_SUCH, format!("Could not access shadow instance '{name}': {why}"))
    };
    std::fs::metadata(file).map(drop).map_err(wrong)
}

fn read(name: &str, file: &Path) -> Result<Element, Failure> {
    let wrong = |why: String| {
        Failure::new(Exit::CONFIG, format!("Could not read shadow instance '{name}': {why}"))
    };
    let text = files::read_whole(file).map_err(|e| wrong(e.to_string()))?;
    parse(&text).map_err(|e| wrong(e.to_string()))
}

fn create(run: &mut Run<'_>, command: &str, name: &str, file: &Path) -> Result<(), Failure> {
    if command == "reset" {
        if !run.options.has("force") {
            check_access(name, file)?;
        }
    } else if file.exists() && !run.options.has("force") {
        let text = format!("A shadow instance '{name}' already exists.\n");
        return Err(unsafe_without_force(Exit::CANNOT_CREATE, &text));
    }
    let cib = if command == "create-empty" {
        let empty = cibadmin::empty(run, "validate-with")?.with("epoch", "0");
        let schema = empty.attr("validate-with").unwrap_or_default().to_string();
        run.say(&format!("Created new {schema} configuration"));
        empty
    } else {
        run.cib().map_err(|error| {
            let Failure { text, exit, .. } = error.into();
            Failure::new(exit, format!("Could not connect to CIB: {text}"))
        })?
    };
    let written = file.parent().map_or(Ok(()), std::fs::create_dir_all);
    let written = written.and_then(|()| files::replace(file, cib.to_pretty().as_bytes(), true));
    written.map_err(|error| {
        let verb = if command == "reset" { "reset" } else { "create" };
        let text = format!("Could not {verb} the shadow instance '{name}': {error}");
        Failure::new(Exit::CANNOT_CREATE, text)
    })
}

/// Starts a shell that uses the copy, or says how to use it.
fn set_up(run: &mut Run<'_>, name: &str, switched: bool) -> Exit {
    if !run.is_newer() {
        run.say("Setting up shadow instance");
    }
    let prompt = format!("shadow[{name:.40}] # ");
    let inside = std::env::var("PS1").is_ok_and(|now| now == prompt);
    let is_batch = run.options.has("batch") || run.out.is_xml();
    let shell = std::env::var("SHELL").ok().filter(|_| !is_batch && !inside);
    if let Some(shell) = shell {
        run.say("Type Ctrl-D to exit the crm_shadow shell");
        let mut command = Command::new(&shell);
        if shell.contains("bash") {
            command.args(["--norc", "--noprofile"]);
        }
        run.out.flush();
        // It only comes back if there is no such shell; then the lines below are what helps.
        let error = command.env("PS1", prompt).env("CIB_shadow", name).exec();
        run.out.error(&format!("crm_shadow: {shell}: {error}"));
    }
    if !inside && run.is_newer() {
        let what = match switched {
            true => "To switch to the named shadow instance,",
            false => "A new shadow instance was created. To begin using it,",
        };
        run.print(
            "instruction",
            &format!("{what} enter the following into your shell:\n\texport CIB_shadow={name}"),
        );
    } else if !inside {
        let what = match switched {
            true => "To switch to the named shadow instance,",
            false => "A new shadow instance was created.  To begin using it",
        };
        run.say(&format!("{what} paste the following into your shell:"));
        run.say(&format!("  CIB_shadow={name} ; export CIB_shadow"));
    }
    Exit::OK
}

fn remind(run: &mut Run<'_>, name: &str) {
    if !run.is_newer() {
        run.say(
            "Please remember to unset the CIB_shadow variable by pasting the following into your \
             shell:\n  unset CIB_shadow",
        );
    } else if shadow::in_use().is_some_and(|used| used == name) {
        let text =
            "Remember to unset the CIB_shadow variable by entering the following into your shell:";
        run.print("instruction", &format!("{text}\n\tunset CIB_shadow"));
    }
}

fn edit(file: &Path) -> Failure {
    let Some(editor) = std::env::var_os("EDITOR") else {
        return Failure::new(Exit(6), "No value for EDITOR defined");
    };
    let error = Command::new(&editor).arg(file).exec();
    let (editor, file) = (editor.to_string_lossy().into_owned(), file.display());
    Failure::new(Exit(72), format!("Could not invoke EDITOR ({editor} {file}): {error}"))
}
