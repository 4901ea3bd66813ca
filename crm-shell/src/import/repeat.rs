//! Repeats an import after its files or their scripts have changed, as `systemctl reload keepalived` does.

use std::collections::BTreeSet;
use std::path::Path;

use crm_client::imported_files::{File, Imported};
use crm_client::paths;
use crm_import::{Import, Machine as _, System};
use crm_language::message::Message;

use super::Request;
use super::machine::{NotingMachine, ThisMachine};
use crate::session::{Failure, Outcome};

/// The record of an import that is about to be applied.
pub fn describe(request: &Request, import: &Import) -> Result<Imported, Failure> {
    let is_keepalived = import.system == System::Keepalived;
    let mut arguments = Vec::new();
    let mut files = Vec::new();

    for input in &request.inputs {
        let path = ThisMachine.absolute(&input.name);
        arguments.push(input.host.as_ref().map_or(path.clone(), |host| format!("{host}={path}")));

        // A director reads its own file, heartbeat 2 rewrites its CIB, and a pipe cannot be read again.
        let is_cib = import.system == System::Heartbeat2
            && input.text.as_str().trim_start().starts_with('<');
        let is_exempt = is_cib || (!is_keepalived && is_read_by_agent(import, &path));
        if !is_exempt && Path::new(&path).is_file() && !path.starts_with("/dev/") {
            let host = input.host.as_ref().unwrap_or(&request.options.local);
            let short_name = host.split('.').next().filter(|_| is_keepalived);
            files.push(File::read(path.into(), short_name.map(str::to_owned))?);
        }
    }

    arguments.push("--apply".into());
    arguments.extend(request.choices());
    let nodes = request.options.nodes.iter().map(|(name, address)| format!("{name}={address}"));
    let nodes = Vec::from_iter(nodes).join(",");
    if !nodes.is_empty() {
        arguments.extend(["--nodes".into(), nodes]);
    }
    Ok(Imported { arguments, files, host: Some(host_facts(request)) })
}

/// What the translation of a request takes from this host, and not from the files.
fn host_facts(request: &Request) -> BTreeSet<String> {
    let machine = NotingMachine::default();
    // The import itself reports a refusal.
    let _ = crm_import::translate(&request.inputs, &request.options, &machine);
    machine.answers.into_inner()
}

/// Whether the files, and the programs and users that they name, are as they were at the last import.
pub fn is_unchanged(last: &Imported, request: &Request) -> bool {
    last.change().is_none() && last.host.as_ref().is_none_or(|host| *host == host_facts(request))
}

fn is_read_by_agent(import: &Import, path: &str) -> bool {
    import.config.primitives().any(|primitive| primitive.params.get("configfile") == Some(path))
}

/// The virtual servers of a file are not in the CIB, so no commit applies a change of them.
pub fn reload_directors(request: &Request, import: &Import) -> Outcome {
    let mut paths = request.inputs.iter().map(|input| ThisMachine.absolute(&input.name));
    if paths.any(|path| is_read_by_agent(import, &path)) {
        crm_lvs::command::reload_directors()?;
    }
    Ok(())
}

/// This host's last import from a system.
pub fn last(system: &str) -> Result<Imported, Failure> {
    let imported = Imported::all(&paths::state())?.remove(system);
    imported.filter(Imported::has_files).ok_or_else(|| {
        let text =
            format!("the files that this host has imported from {system} are unknown or gone");
        let help = "run 'crm import FILE --apply' once; a reload then repeats that";
        Message::error(text).help(help).into()
    })
}
