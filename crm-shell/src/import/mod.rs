//! `crm import`: the command line, and what it prints and writes. The crate `crm-import` translates.

use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::rc::Rc;

use crm_import::account::{At, Concern};
use crm_import::cluster::is_host_name;
use crm_import::{Import, Input, Options, Refusal};
use crm_language::Word;
use crm_language::message::{Message, Place, Source};
use crm_messaging::config::MAX_LINKS;
use crm_messaging::join::Token;
use crm_messaging::totem::wire::MAX_NODES;

use crate::session::{Call, Failure, Outcome, Session};
use crate::usage::Given;

mod apply;
mod assessment;
mod boot_guard;
mod converge;
mod keepalived;
mod leftovers;
mod machine;
mod membership;
mod poll;
mod record;
mod refusal;
mod repeat;
mod report;
mod takeover;
mod verify;
pub(crate) mod why;

use machine::ThisMachine;
use report::Report;

/// The help text of the command.
pub const HELP: &str = "Recognizes keepalived.conf, ldirectord.cf, a saved ipvsadm table, heartbeat's ha.cf, authkeys, haresources and CIB, and the \
cluster.conf of RHCS by their content; a directory stands for those files in it. Without --apply nothing is changed: it prints \
the differences that matter, the new configuration, what became of each line, the mistakes in the original, and an \
assessment of the new cluster.\n\
HOST=FILE: the host that a keepalived.conf is from. Default: this host, or for several files their names.\n\
--nodes 'NAME=IP ...': the hosts, if the files do not name them. Default: the variable NODES.\n\
--output DIR: also write cluster.conf, configuration.crm and account.txt there.\n\
--apply: found a cluster on this host, or join the one on the other hosts, and take over from a running keepalived. \
If the services do not run then, it hands back. Repeat it after a change of the files.\n\
--reload keepalived: alone, repeat this host's last --apply if its files have changed, or whether their scripts can run. 'systemctl reload keepalived' runs this.\n\
--accept failover|data: apply although failover would be lost, or data could be harmed.\n\
--join HOST --token TOKEN: join through that member. Hosts that already share /etc/crm/authkey need neither.\n\
--profile fast|default|calm: how quickly a failed node is detected. Default: the old system's tolerance is kept.\n\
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
    accepted: Vec<Concern>,
    is_reload: bool,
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

/// The options that only the long help shows.
pub const OPTIONS: &str = "[--json] [--join <member>] [--token <token>] [--profile <name>] [--accept <risks>] \
    [--partition <choice>] [--reload <system>]";

/// `recorded` takes the place of the call's own arguments.
fn request(
    session: &mut Session,
    call: &Call<'_>,
    recorded: Option<Vec<String>>,
) -> Result<Request, Failure> {
    let mut request = Request { is_reload: recorded.is_some(), ..Request::default() };
    let host = nix::unistd::gethostname().map_err(|error| format!("host name: {error}"))?;
    request.options.local = host.to_string_lossy().into_owned();
    request.options.nodes =
        std::env::var("NODES").ok().and_then(|text| nodes(&text)).unwrap_or_default();

    let span = call.arguments.first().unwrap_or(call.name).span.clone();
    let as_word = |text| Word { text, span: span.clone(), quoted: false };
    let recorded: Option<Vec<Word>> =
        recorded.map(|texts| texts.into_iter().map(as_word).collect());
    let given =
        Given::read(&Call { arguments: recorded.as_deref().unwrap_or(call.arguments), ..*call })?;
    if given.has("--reload") {
        return Err(call.usage());
    }

    session.printer.json |= given.has("--json");
    request.take_options(&given)?;
    for file in &given.operands {
        request.inputs.extend(read_inputs(file.text).map_err(|text| given.error_at(*file, text))?);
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
    fn take_options(&mut self, given: &Given<'_>) -> Outcome {
        self.options.applies = given.has("--apply");
        self.output = given.value("--output").map(String::from);
        self.member = given.value("--join").map(String::from);
        self.token = given
            .last("--token", |text| text.parse::<Token>().map_err(|error| error.to_string()))?;
        self.profile = given.last("--profile", |profile| match profile {
            "fast" | "default" | "calm" => Ok(profile.to_owned()),
            _ => Err("--profile is fast, default or calm".into()),
        })?;

        let listed =
            given.last("--nodes", |text| nodes(text).ok_or("--nodes takes NAME=IP ...".into()))?;
        if let Some(listed) = listed {
            self.options.nodes = listed;
        }

        for names in given.values("--accept") {
            for name in names.text.split(',') {
                let Some((_, concern)) = refusal::ACCEPTABLE.iter().find(|(own, _)| *own == name)
                else {
                    return Err(given.error_at(
                        names,
                        "--accept is failover, data, or both with a comma".into(),
                    ));
                };
                self.accepted.push(*concern);
            }
        }

        let waits = given.last("--partition", |choice| match choice {
            "serve" | "wait" => Ok(choice == "wait"),
            _ => Err("--partition is serve or wait".into()),
        })?;
        self.has_chosen_partition = waits.is_some();
        self.options.waits_in_partition = waits == Some(true);
        Ok(())
    }

    /// The options with which the user has decided something that every further import needs too.
    fn choices(&self) -> Vec<String> {
        let mut words = Vec::new();
        if self.has_chosen_partition {
            words.extend([
                "--partition",
                if self.options.waits_in_partition { "wait" } else { "serve" },
            ]);
        }
        let accepted =
            refusal::ACCEPTABLE.iter().filter(|(_, concern)| self.accepted.contains(concern));
        words.extend(accepted.flat_map(|(name, _)| ["--accept", *name]));
        words.into_iter().map(str::to_owned).collect()
    }

    /// The translation; with the CIB of a cluster, what this host adds to it.
    fn translate(&self, existing: Option<String>) -> Result<Import, Refusal> {
        let options = Options { existing, ..self.options.clone() };
        let mut import = crm_import::translate(&self.inputs, &options, &ThisMachine)?;
        if let Some(profile) = &self.profile {
            let timeouts = ["token", "token_coefficient", "consensus"];
            import.cluster.totem.retain(|(key, _)| !timeouts.contains(&key.as_str()));
            import.cluster.totem.push(("profile".into(), profile.clone()));
        }
        let cluster = &import.cluster;
        let links = cluster.nodes.iter().map(|node| node.addresses.len());
        let links = links.fold(cluster.interfaces.len(), usize::max);
        let sizes = [("nodes", cluster.nodes.len(), MAX_NODES), ("links", links, MAX_LINKS)];
        match sizes.into_iter().find(|(_, count, most)| count > most) {
            Some((what, count, most)) => Err(Refusal {
                at: At { file: self.inputs[0].name.clone(), line: 1 },
                reason: format!(
                    "the files have {count} {what}, and a cluster can have at most {most}"
                ),
            }),
            None => Ok(import),
        }
    }
}

/// In JSON, the position is that in the imported file instead of the command line.
fn refuse(session: &Session, refusal: &Refusal) -> Failure {
    let (name, start) = (Some(refusal.at.file.clone()), refusal.at.line.saturating_sub(1));
    let source = Rc::new(Source { name, text: "\n".repeat(start) });
    let place = session.printer.json.then_some(Place { source, span: start..start });
    Message::error(refusal.to_string()).at(place).into()
}

/// `import <file>... [<option>...]`
pub fn import(session: &mut Session, call: &Call<'_>) -> Outcome {
    let mut last = None;
    if call.get(0) == Some("--reload") {
        let system = call.get(1).filter(|_| call.get(2).is_none());
        last = Some(repeat::last(system.ok_or("--reload takes one argument: keepalived")?)?);
    }

    let request = request(session, call, last.as_ref().map(|last| last.arguments.clone()))?;
    // Another import would overwrite what was edited in the cluster since.
    if last.is_some_and(|last| repeat::is_unchanged(&last, &request)) {
        session.note("nothing has changed since the last import");
        return Ok(());
    }

    let import = request.translate(None).map_err(|refusal| refuse(session, &refusal))?;
    if let Some(directory) = &request.output {
        write_files(Path::new(directory), &import)?;
        session
            .note(format!("wrote cluster.conf, configuration.crm and account.txt in {directory}"));
    }
    // The report may have passwords, and would go to the journal.
    if request.is_reload {
        for mistake in &import.account.mistakes {
            session.warn(format!("{}: {}", mistake.at, mistake.text));
        }
        apply::apply(session, &request, &import)?;
        session.note("the changes are in effect");
        return Ok(());
    }
    let (changes, assessment) = if request.options.applies {
        let changes = apply::apply(session, &request, &import)?;
        (changes, assessment::of_cluster(session))
    } else {
        (Vec::new(), assessment::of_translation(&import, request.inputs.len()))
    };
    let report =
        Report { import: &import, is_applied: request.options.applies, changes, assessment };
    if session.printer.json {
        return session.printer.print_json(&report.to_json());
    }
    session.printer.print(&report.render());
    if !request.options.applies {
        session.note(format!(
            "this is a translation from {}, and nothing was changed; --apply puts it into effect",
            import.system
        ));
    }
    Ok(())
}

/// No file is overwritten: the directory may be the one that holds the cluster.conf of RHCS.
fn write_files(directory: &Path, import: &Import) -> Outcome {
    let files = [
        ("cluster.conf", import.cluster.render()),
        ("configuration.crm", import.config.render()),
        ("account.txt", report::account(import)),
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
