//! `crm import`: the command line, and what it prints and writes. The crate `crm-import` translates.

use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use crm_import::account::Fate;
use crm_import::cluster::is_host_name;
use crm_import::{Import, Input, Options};
use crm_language::message::Message;
use crm_messaging::join::Token;

use crate::session::{Call, Failure, Outcome, Session};

mod apply;
mod machine;
mod membership;
mod takeover;
pub(crate) mod why;

use machine::ThisMachine;

/// The help text of the command.
pub const HELP: &str = "Recognizes keepalived.conf, ldirectord.cf, heartbeat's ha.cf, authkeys, haresources and CIB, and the \
cluster.conf of RHCS by their content; a directory stands for those files in it. Without --apply nothing is changed: it prints \
the new configuration, what became of each line, and the mistakes in the original.\n\
HOST=FILE: the host that a keepalived.conf is from. Default: this host, or for several files their names.\n\
--nodes 'NAME=IP ...': the hosts, if the files do not name them. Default: the variable NODES.\n\
--output DIR: also write cluster.conf, configuration.crm and account.txt there.\n\
--apply: found a cluster on this host, or join the one on the other hosts, and take over from a running keepalived.\n\
--join HOST --token TOKEN: join through that member. Hosts that already share /etc/crm/authkey need neither.\n\
--profile fast|default|calm: how quickly a failed node is detected.\n\
--partition serve|wait: for heartbeat with storage and without STONITH, whether a node that has lost its peer takes over, as \
before, or waits for an operator.";

/// The files that a directory stands for.
const USUAL_NAMES: &[&str] = &[
    "keepalived.conf",
    "ha.cf",
    "authkeys",
    "haresources",
    "cib.xml",
    "ldirectord.cf",
    "cluster.conf",
];

/// The command line.
#[derive(Default)]
struct Request {
    inputs: Vec<Input>,
    options: Options,
    output: Option<String>,
    member: Option<String>,
    token: Option<Token>,
    profile: Option<String>,
    has_chosen_partition: bool,
}

fn nodes(text: &str) -> Option<Vec<(String, IpAddr)>> {
    let node = |word: &str| {
        let (name, address) = word.split_once('=').filter(|(name, _)| is_host_name(name))?;
        Some((name.to_owned(), address.parse().ok()?))
    };
    text.split([' ', ',']).filter(|word| !word.is_empty()).map(node).collect()
}

fn read_inputs(word: &str) -> Result<Vec<Input>, String> {
    let named =
        word.split_once('=').filter(|(host, _)| is_host_name(host) && !Path::new(word).exists());
    let (host, path) = named.map_or((None, word), |(host, path)| (Some(host), path));
    let mut paths = vec![Path::new(path).to_owned()];
    if paths[0].is_dir() {
        paths = USUAL_NAMES
            .iter()
            .map(|name| Path::new(path).join(name))
            .filter(|file| file.exists())
            .collect();
    }
    if paths.is_empty() {
        return Err(format!("{path} has none of the files {}", USUAL_NAMES.join(", ")));
    }
    let read = |path: &Path| {
        let text = crm_text::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
        Ok(Input { name: path.display().to_string(), host: host.map(str::to_owned), text })
    };
    paths.iter().map(|path| read(path)).collect()
}

fn request(session: &mut Session, call: &Call<'_>) -> Result<Request, Failure> {
    let mut request = Request::default();
    let host = nix::unistd::gethostname().map_err(|error| format!("host name: {error}"))?;
    request.options.local = host.to_string_lossy().into_owned();
    request.options.nodes =
        std::env::var("NODES").ok().and_then(|text| nodes(&text)).unwrap_or_default();
    let mut words = call.arguments.iter().map(|word| &*word.text).enumerate();
    while let Some((at, word)) = words.next() {
        let wrong = |text: String| Failure::from(Message::error(text).at(call.place(at)));
        let (option, attached) =
            word.split_once('=').map_or((word, None), |(option, value)| (option, Some(value)));
        let mut value = || {
            attached
                .or_else(|| Some(words.next()?.1))
                .ok_or_else(|| wrong(format!("{option} needs a value")))
        };
        match option {
            "--apply" => request.options.applies = true,
            "--json" => session.printer.json = true,
            "--output" => request.output = Some(value()?.to_owned()),
            "--join" => request.member = Some(value()?.to_owned()),
            "--token" => {
                request.token =
                    Some(value()?.parse::<Token>().map_err(|error| wrong(error.to_string()))?)
            }
            "--nodes" => {
                request.options.nodes =
                    nodes(value()?).ok_or_else(|| wrong("--nodes takes NAME=IP ...".into()))?
            }
            "--profile" => match value()? {
                profile @ ("fast" | "default" | "calm") => {
                    request.profile = Some(profile.to_owned())
                }
                _ => return Err(wrong("--profile is fast, default or calm".into())),
            },
            "--partition" => match value()? {
                choice @ ("serve" | "wait") => {
                    (request.has_chosen_partition, request.options.waits_in_partition) =
                        (true, choice == "wait")
                }
                _ => return Err(wrong("--partition is serve or wait".into())),
            },
            _ if word.starts_with("--") => {
                return Err(wrong(format!(
                    "unknown option {option}; 'crm help import' lists them"
                )));
            }
            _ => request.inputs.extend(read_inputs(word).map_err(wrong)?),
        }
    }
    if request.options.applies
        && let Ok(state) = session.access.state(None)
    {
        request.options.local = state.local_node;
    }
    if request.inputs.is_empty() {
        return Err(call.usage());
    }
    if request.member.is_some() != request.token.is_some()
        || (request.token.is_some() && !request.options.applies)
    {
        return Err("--join and --token go together, and with --apply".into());
    }
    Ok(request)
}

impl Request {
    /// The translation; with the CIB of a cluster, what this host adds to it.
    fn translate(&self, existing: Option<String>) -> Result<Import, Failure> {
        let options = Options { existing, ..self.options.clone() };
        let mut import = crm_import::translate(&self.inputs, &options, &ThisMachine)
            .map_err(|refusal| refusal.to_string())?;
        if let Some(profile) = &self.profile {
            import.cluster.totem.retain(|(key, _)| key != "token" && key != "consensus");
            import.cluster.totem.push(("profile".into(), profile.clone()));
        }
        Ok(import)
    }
}

/// `import <file>... [<option>...]`
pub fn import(session: &mut Session, call: &Call<'_>) -> Outcome {
    let request = request(session, call)?;
    let import = request.translate(None)?;
    if let Some(directory) = &request.output {
        write_files(Path::new(directory), &import)?;
        session
            .note(format!("wrote cluster.conf, configuration.crm and account.txt in {directory}"));
    }
    if request.options.applies {
        apply::apply(session, &request, &import)?;
    }
    if session.printer.json {
        return session.printer.print_json(&serde_json::json!({
            "system": import.system,
            "applied": request.options.applies,
            "cluster_conf": import.cluster.render(),
            "configuration": import.config.render(),
            "files": import.account.files,
            "mistakes": import.account.mistakes,
            "advice": import.advice,
        }));
    }
    if request.options.applies {
        session.printer.print(&findings(&import, Fate::Changed));
    } else {
        let (cluster, config) = (import.cluster.render(), import.config.render());
        let findings = findings(&import, Fate::NoEffect);
        session.printer.print(&format!(
            "# cluster.conf\n\n{cluster}\n# Configuration\n\n{config}\n{findings}"
        ));
        session.note(format!(
            "this is a translation from {}, and nothing was changed; --apply puts it into effect",
            import.system
        ));
    }
    Ok(())
}

/// The account from the fate `least` on, the mistakes, and the advice.
fn findings(import: &Import, least: Fate) -> String {
    let mut text = format!("# What became of each line\n\n{}", import.account.render(least));
    if !import.account.mistakes.is_empty() {
        text += "\n# Mistakes in the original\n\n";
        text.extend(
            import
                .account
                .mistakes
                .iter()
                .map(|mistake| format!("{}: {}\n", mistake.at, mistake.text)),
        );
    }
    if !import.advice.is_empty() {
        text += &format!("\n# Notes\n\n{}\n", import.advice.join("\n\n"));
    }
    text
}

/// No file is overwritten: the directory may be the one that holds the cluster.conf of RHCS.
fn write_files(directory: &Path, import: &Import) -> Outcome {
    let files = [
        ("cluster.conf", import.cluster.render()),
        ("configuration.crm", import.config.render()),
        ("account.txt", findings(import, Fate::NoEffect)),
    ];
    let files = files.map(|(name, text)| (directory.join(name), text));
    if let Some((path, _)) = files.iter().find(|(path, _)| path.exists()) {
        return Err(format!(
            "{} already exists; remove it, or name another directory",
            path.display()
        )
        .into());
    }
    for (path, text) in files {
        // The configuration may hold passwords.
        let create =
            || std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
        let written = std::fs::create_dir_all(directory)
            .and_then(|()| std::io::Write::write_all(&mut create()?, text.as_bytes()));
        written.map_err(|error| format!("{}: {error}", path.display()))?;
    }
    Ok(())
}
