//! `cluster backup` and `cluster restore`.

use std::net::IpAddr;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crm_api::proto::StateReply;
use crm_client::backup::{Backup, WITNESS_FILE};
use crm_client::describe::ctime;
use crm_client::failure::{Failure, Outcome};
use crm_client::import::{may_commit, meet, primitives};
use crm_client::predict::Outlook;
use crm_client::{files, paths};
use crm_language::diff::{self, Change};
use crm_language::message::Message;
use crm_messaging::config::{AuthKey, ClusterConf, EngineKind, find_local, keys, with_nodes};
use crm_remote::credentials::{self, AUTHKEY, KEPT_AUTHKEY};
use serde_json::json;

use crate::command::Call;
use crate::conf_file::{self, of_new_cluster};
use crate::progress::Progress;
use crate::request::with_client;
use crate::session::Session;
use crate::setup::{init, leftovers, membership};
use crate::usage::Given;
use crate::{daemon, editor};

/// `cluster backup <file>`
pub fn backup(session: &mut Session, call: &Call<'_>) -> Outcome {
    let file = &call.arguments[0].text;
    editor::settle(session)?;
    let variables = credentials::variables()?;
    let remote_key = credentials::Settings::new(&variables).key_file().to_owned();
    let backup = with_client(session, |client| client.backup(&remote_key))?;
    backup.write(Path::new(file))?;
    session.note(format!(
        "wrote {file}: {}. It contains keys and passwords; keep it readable by root only",
        summary(&backup)
    ));
    Ok(())
}

fn summary(backup: &Backup) -> String {
    format!(
        "the cluster {} (nodes: {}, resources: {}, secrets: {})",
        backup.conf.totem.cluster_name,
        backup.conf.nodes.len(),
        primitives(&backup.cib),
        backup.secrets.len()
    )
}

struct Request {
    path: PathBuf,
    backup: Backup,
    /// The backup's cluster.conf as a new cluster needs it, with the addresses that were given.
    conf: ClusterConf,
    is_dry_run: bool,
}

fn request(call: &Call<'_>) -> Result<Request, Failure> {
    let given = Given::read(call)?;
    let is_dry_run = given.has("--dry-run");
    let words = given.words();
    let Some((file, moved)) = words.split_first() else { return Err(call.usage()) };
    let path = std::path::absolute(file).map_err(|error| format!("{file}: {error}"))?;
    let backup = Backup::read(&path)?;
    let (saved, mut nodes) = (&backup.conf, backup.conf.nodes.clone());
    for word in moved {
        let (name, addresses) = word.split_once('=').ok_or_else(|| call.usage())?;
        let addresses: Vec<String> = addresses.split(',').map(str::to_owned).collect();
        let links = saved.link_numbers().len();
        if addresses.len() != links || addresses.iter().any(|it| it.parse::<IpAddr>().is_err()) {
            return Err(format!("{word}: expected one IP address for each link ({links})").into());
        }
        let node = nodes.iter_mut().find(|node| node.name == name);
        node.ok_or_else(|| format!("the backup has no node {name}"))?.addresses =
            saved.on_links(&addresses);
    }
    let text = match moved {
        [] => saved.text().to_owned(),
        _ => with_nodes(saved.text(), &nodes, saved.list)?,
    };
    let conf = ClusterConf::parse("cluster.conf", &of_new_cluster(&text))
        .map_err(|error| error.to_string())?;
    Ok(Request { path, backup, conf, is_dry_run })
}

/// `cluster restore [--dry-run] <file> [<node>=<ip>[,<ip>] ...]`
pub fn restore(session: &mut Session, call: &Call<'_>) -> Outcome {
    let request = request(call)?;
    if !session.access.is_live() {
        return Err(crm_client::access::AccessError::NeedsCluster("a restore").into());
    }
    let file = request.path.display();
    if request.path.metadata().is_ok_and(|it| it.mode() & 0o077 != 0) {
        session.warn(format!("other users can read the keys in {file}; run: chmod 600 {file}"));
    }
    session.note(format!(
        "{file} has {} as of {}",
        summary(&request.backup),
        ctime(request.backup.time)
    ));
    editor::settle(session)?;
    session.editor = None;
    let outcome = match paths::cluster_conf().exists() {
        true => on_node(session, &request),
        false => on_new_machine(session, &request),
    };
    session.editor = None;
    outcome
}

/// The result for programs, where there is no difference to show.
fn report(session: &mut Session, changed: bool) -> Outcome {
    match session.printer.json {
        true => session.printer.print_json(&json!({ "changed": changed })),
        false => Ok(()),
    }
}

fn on_new_machine(session: &mut Session, request: &Request) -> Outcome {
    let Request { backup, conf, .. } = request;
    init::belongs_to_none()?;
    init::has_no_state()?;
    let (host, addresses) = membership::this_machine()?;
    let is_elsewhere = |it: &String| {
        it.parse().is_ok_and(|ip: IpAddr| !ip.is_loopback() && !addresses.contains(&ip))
    };
    let node = find_local(conf, &host, &addresses).ok();
    let Some(node) =
        node.filter(|node| !node.addresses.iter().all(|it| it.is_empty() || is_elsewhere(it)))
    else {
        let nodes =
            conf.nodes.iter().map(|it| format!("{}={}", it.name, it.used_addresses().join(",")));
        let nodes = nodes.collect::<Vec<_>>().join(" ");
        let text = format!(
            "this machine has no address of the backup's nodes ({nodes}); nothing was changed"
        );
        let help = "append the new addresses in that form, the same on every machine";
        return Err(Message::error(text).help(help).into());
    };
    if conf.engine == EngineKind::Corosync && crm_lrm::neighbors::find("corosync").is_none() {
        let text =
            "the backup's cluster runs on Corosync, which is not running here; nothing was changed";
        return Err(Message::error(text)
            .help("restore /etc/corosync, and start Corosync first")
            .into());
    }
    if request.is_dry_run {
        session
            .note(format!("this machine would become its node {}; nothing was changed", node.name));
        return report(session, true);
    }
    leftovers::clear(session)?;
    let witness = paths::cluster_conf().with_file_name(WITNESS_FILE);
    let remote_key = backup.remote_key.as_deref().filter(|_| !Path::new(AUTHKEY).exists());
    for (path, mode, content) in [
        (witness.as_path(), 0o600, backup.witness.as_deref()),
        (Path::new(KEPT_AUTHKEY), 0o400, remote_key),
    ] {
        content
            .filter(|_| !path.exists())
            .map_or(Ok(()), |content| init::make(path, mode, content))?;
    }
    init::start_with(session, backup.key.bytes(), conf.text())?;
    if let Some(changed) = load_if_empty(session, request)?
        && !changed
    {
        session.note(format!(
            "{} has joined the cluster, which keeps its configuration. To replace that with the backup's, repeat this \
             command",
            node.name
        ));
    }
    report(session, true)
}

/// Whether the backup was loaded; none if that is postponed until more nodes run.
fn load_if_empty(session: &mut Session, request: &Request) -> Result<Option<bool>, Failure> {
    let line = Progress::begin(&session.printer, "waiting for the other nodes");
    let has_met = may_commit(&meet(session.access.as_mut())?);
    drop(line);
    if has_met {
        daemon::wait_idle(session)?;
        return Ok(Some(with_client(session, |client| client.restore_if_empty(&request.backup))?));
    }
    let (note, path) = (paths::postponed_import(), request.path.clone().into_os_string());
    files::replace(&note, &path.into_vec(), true)
        .map_err(|error| format!("{}: {error}", note.display()))?;
    session.note(
        "run this command on the other machines, too: the one that completes a majority loads the configuration. If \
         they are lost, run 'crm cluster continue' here",
    );
    Ok(None)
}

fn on_node(session: &mut Session, request: &Request) -> Outcome {
    let (own, saved) = (conf_file::read_nodes()?, &request.conf);
    if own.totem.first_name() != saved.totem.first_name() {
        let text = format!(
            "this machine belongs to the cluster {}, but the backup is of the cluster {}; nothing was changed",
            own.totem.cluster_name, saved.totem.cluster_name
        );
        return Err(Message::error(text).help(membership::LEAVE).into());
    }
    let state = session.access.state(None)?;
    if keys(&of_new_cluster(own.text())) != keys(saved.text()) {
        session.note("cluster.conf differs from that of the backup, and stays as it is");
    }
    let has_resources = primitives(&request.backup.cib) > 0;
    if has_resources && request.backup.finds_empty(&session.access.cib()?) {
        if request.is_dry_run {
            session.note("the cluster is empty, and would load all of it in maintenance mode; nothing was changed");
            return report(session, true);
        }
        match load_if_empty(session, request)? {
            // Another node has loaded a configuration meanwhile.
            Some(false) => {}
            loaded => return report(session, loaded.is_some()),
        }
    }
    // Many clusters have the same name, and a node name may be reused.
    let has_its_key =
        AuthKey::load(&paths::authkey()).is_ok_and(|key| key.bytes() == request.backup.key.bytes());
    if !has_its_key && !session.options.force && primitives(&session.access.cib()?) > 0 {
        let text = "the backup has another cluster key, so it may be that of another cluster; nothing was changed";
        return Err(Message::error(text)
            .help("if this cluster's key was replaced since the backup, use -F")
            .into());
    }
    onto_running(session, request, &state)
}

fn onto_running(session: &mut Session, request: &Request, state: &StateReply) -> Outcome {
    let hidden = session.options.hidden();
    let editor = editor::open(session)?;
    let (wanted, holds) = request.backup.onto(&editor.base, state);
    let changes = diff::changes(&editor.start, &wanted, &hidden);
    let commits = !changes.is_empty() || wanted.schema_name() != editor.start.schema_name();
    let mut outlook = Outlook::default();
    if commits {
        editor.now = wanted;
        if let Some(refusal) = editor::verify(session, false)?.refusal(session.options.force) {
            return Err(refusal.help("-F overrides the errors that the schema allows").into());
        }
        outlook = editor::outlook(session)?;
    }
    let updates = request.backup.differing_secrets();
    let secrets: Vec<String> =
        updates.iter().map(|it| format!("{} of {}", it.parameter, it.resource)).collect();
    let changed = commits || !secrets.is_empty();
    if !session.printer.json {
        session.printer.print(&preview(changed, &changes, &outlook, &secrets, &holds));
    }
    if changed && !request.is_dry_run {
        if !may_commit(state) {
            let text = "not restored: the cluster does not accept commits now";
            return Err(Message::error(text).help("'crm status' shows the reason").into());
        }
        // 'configure undo' does not bring a secret back.
        if session.attended
            && (outlook.disturbs() || !secrets.is_empty())
            && !session.ask("Restore")
        {
            return Err("nothing was changed".into());
        }
        // Before the commit, which may start resources that need them.
        updates.iter().try_for_each(|update| session.access.update_secret(update))?;
        if commits {
            let editor = editor::open(session)?;
            editor.pending = Some(editor.now.clone());
            editor::flush(session)?;
        }
        session.note("the backup is restored");
        if !secrets.is_empty() {
            session.note("a running resource gets a restored secret when it is restarted");
        }
    }
    if !session.printer.json {
        return Ok(());
    }
    let Outlook { effects, notes, .. } = outlook;
    session.printer.print_json(&json!({
        "changed": changed, "changes": changes, "effects": effects, "notes": notes, "secrets": secrets, "holds": holds,
    }))
}

fn preview(
    changed: bool,
    changes: &[Change],
    outlook: &Outlook,
    secrets: &[String],
    holds: &[String],
) -> String {
    let mut text: String = changes.iter().map(Change::lines).collect();
    if !changed {
        text.push_str("No changes: the cluster matches the backup.\n");
    } else if !changes.is_empty() {
        text.push_str(&format!("\nEffects:\n{}", outlook.text(false)));
    }
    for (title, lines) in [("Secrets to restore", secrets), ("Holds that stay in force", holds)] {
        if !lines.is_empty() {
            text.push_str(&format!("\n{title}:\n  {}\n", lines.join("\n  ")));
        }
    }
    text
}
