//! `cluster import` and `cluster export`: the way from Pacemaker and Corosync, and back.
//!
//! No service has to stop for it. In maintenance mode either cluster manager leaves what runs alone, when it ends
//! and when it starts, and looks what runs before it manages anything. So the configuration is taken over with this
//! mode on, and the administrator ends it when all nodes have changed.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crm_api::proto::{SecretUpdate, StateReply};
use crm_core::cib::attributes::{PairName, set_pair};
use crm_core::cib::{self, Element, needs_upgrade, upgrade};
use crm_core::trouble::Kind as Trouble;
use crm_language::configuration::Configuration;
use crm_language::legacy;
use crm_language::message::Message;
use crm_lrm::neighbors;
use crm_messaging::config::{ClusterConf, Severity};
use crm_tools::access::AccessError;
use crm_tools::{files, paths};
use nix::unistd::{Group, User, chown};

use crate::conf_file::{of_new_cluster, on_corosync};
use crate::levels::cluster::{adopted_dlm, differences, export};
use crate::progress::Progress;
use crate::session::{Call, Failure, Outcome, Session};
use crate::setup::init;
use crate::{conf_file, daemon};

/// Where Corosync and Pacemaker keep what makes a cluster.
const COROSYNC: &str = "/etc/corosync";
const PACEMAKER: &str = "/var/lib/pacemaker/cib";
/// Parameters that are kept out of the CIB, a directory for each resource.
const SECRETS: &str = "/var/lib/pacemaker/lrm/secrets/cib";
/// The key of remote nodes, and the files that can name another key or a certificate.
const REMOTE_KEY: &str = "/etc/pacemaker/authkey";
const PACEMAKER_SETTINGS: [&str; 2] = ["/etc/default/pacemaker", "/etc/sysconfig/pacemaker"];
/// Pacemaker's daemons run as this user of this group, and read the CIB as it.
const OWNER: (&str, &str) = ("hacluster", "haclient");
/// Their daemons, as the kernel names them, and their units. Pacemaker comes first.
const DAEMONS: [&str; 2] = ["pacemakerd", "corosync"];
const UNITS: [&str; 2] = ["pacemaker.service", "corosync.service"];
const KEEP_COROSYNC: &str = "--keep-corosync";
const REPLACE: &str = "--replace";
/// How long nodes that run may take to meet.
const MEET_WITHIN: Duration = Duration::from_secs(10);
/// How often the configuration is read again if somebody else commits meanwhile.
const ATTEMPTS: usize = 5;

/// The three files of a cluster.
struct Files {
    conf: PathBuf,
    key: PathBuf,
    cib: PathBuf,
}

impl Files {
    /// Those in the directory that was named, or in the usual places.
    fn of(directory: Option<&str>) -> Files {
        let (of_ring, of_cib) = match directory {
            Some(directory) => (Path::new(directory), Path::new(directory)),
            None => (Path::new(COROSYNC), Path::new(PACEMAKER)),
        };
        Files {
            conf: of_ring.join("corosync.conf"),
            key: of_ring.join("authkey"),
            cib: of_cib.join("cib.xml"),
        }
    }
}

fn failed(path: &Path) -> impl Fn(std::io::Error) -> Failure + '_ {
    move |error| format!("{}: {error}", path.display()).into()
}

/// `cluster import [--keep-corosync] [--replace] [<directory>]`
pub fn import(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (mut keeps_corosync, mut replaces, mut directory) = (false, false, None);
    for word in call.arguments {
        match word.text.as_str() {
            KEEP_COROSYNC => keeps_corosync = true,
            REPLACE => replaces = true,
            other if directory.is_none() && !other.starts_with("--") => directory = Some(other),
            _ => return Err(call.usage()),
        }
    }
    let mut theirs = Files::of(directory);
    // rpm gives it this name when the package of Corosync goes.
    let left = theirs.conf.with_extension("conf.rpmsave");
    if !theirs.conf.exists() && left.exists() {
        theirs.conf = left;
    }
    let text = of_new_cluster(&files::read_text(&theirs.conf.display().to_string())?);
    let text = if keeps_corosync { on_corosync::for_cluster_conf(&text) } else { text };
    let conf = ClusterConf::parse(&theirs.conf.display().to_string(), &text)
        .map_err(|wrong| Failure::from(wrong.to_string()))?;
    let document = read_cib(&theirs.cib);
    // Whoever runs it again, because the others were not there yet, has the files already.
    let is_here = conf_file::read_config().is_ok_and(|own| {
        let own = of_new_cluster(&own);
        own == text || export::with_encryption(&own) == text
    });
    if !is_here {
        // A cluster without a key gets one on its first node, which the administrator copies to the others.
        let own_key = std::fs::read(paths::authkey()).ok();
        let is_copy = std::fs::read(&theirs.key).ok().is_none_or(|key| Some(key) == own_key);
        if is_copy { init::has_no_cluster_conf() } else { init::belongs_to_none() }?;
        for (severity, remark) in conf.remarks() {
            match severity {
                Severity::Note => {}
                _ => session.warn(remark),
            }
        }
        document.iter().for_each(|document| check_remote_nodes(session, document));
    }
    // After a return to Pacemaker the files are here, and yet Pacemaker has to be stopped again.
    if !is_here || session.access.state(None).is_err() {
        if let Ok(document) = &document {
            check_stored(session, document, &theirs.cib)?;
        }
        if keeps_corosync {
            check_corosync(session, document.as_ref().ok())?;
        }
        end_theirs(session, document.as_ref().ok(), if keeps_corosync { 1 } else { 2 })?;
    }
    if !is_here {
        take_key(session, &theirs.key)?;
        init::make(&paths::cluster_conf(), 0o644, text.as_bytes())?;
    }
    daemon::start_here(session)?;
    daemon::start_at_boot(session);
    if keeps_corosync {
        adopted_dlm::redirect(session);
    }
    if !may_commit(&session.access.state(None)?) {
        let seconds = MEET_WITHIN.as_secs();
        session
            .note(format!("waiting up to {seconds} s for nodes where the import has already run"));
    }
    let mut state = meet(session)?;
    if may_commit(&state) {
        daemon::wait_idle(session)?;
        state = session.access.state(None)?;
    }
    if !may_commit(&state) {
        session.note(format!(
            "{} is a node of the cluster {}. Run this on the other nodes, too: the last one of a majority brings \
             the configuration",
            state.local_node, state.cluster_name
        ));
        return Ok(());
    }
    bring(session, document?, &theirs.cib, replaces)
}

/// Whether enough nodes have met. One node of two may have quorum, and still has to wait for the other.
fn may_commit(state: &StateReply) -> bool {
    let waits = |text: &String| {
        matches!(
            Trouble::of(text),
            Some(Trouble::MayHaveCommits | Trouble::LostCopy | Trouble::StartedAlone)
        )
    };
    let is_in_sync =
        state.members.iter().any(|m| m.name == state.local_node && m.online && !m.pending);
    state.quorate && is_in_sync && !state.troubles.iter().any(waits)
}

/// Refuses to start a daemon that would at once act on a configuration from before Pacemaker's.
fn check_stored(session: &Session, document: &Element, from: &Path) -> Outcome {
    let snapshot = paths::state().join("cib/cib.xml");
    let Ok(stored) = read_cib(&snapshot) else { return Ok(()) };
    if is_in_maintenance(&stored)
        || primitives(&stored) == 0
        || differences::modified(from) < differences::modified(&snapshot)
    {
        return Ok(());
    }
    let Some(lines) = differences::between(&stored, document, &session.options.hidden()) else {
        return Ok(());
    };
    let state = paths::state();
    Err(Message::error(format!(
        "nothing was changed: this node has an earlier configuration (-) that differs from {} (+) and is not in \
         maintenance mode, so the daemon would act on it:\n{lines}",
        from.display()
    ))
    .help(format!("move {} away on all nodes, and import again", state.display()))
    .into())
}

fn primitives(cib: &Element) -> usize {
    let all = cib.at(&["configuration", "resources"]);
    all.map_or(0, |all| all.descendants().filter(|e| e.name() == "primitive").count())
}

/// Remote hosts keep their daemon and their key. Every member needs that key, or its certificate.
fn check_remote_nodes(session: &mut Session, document: &Element) {
    let nodes = document.child("configuration").map(cib::remote::nodes).unwrap_or_default();
    if nodes.is_empty() {
        return;
    }
    let names = crm_tools::render::names::node_list(nodes.iter().map(|node| &*node.name), ", ");
    session.note(format!(
        "the remote and guest nodes ({names}) need no change. They are shown as offline until 'crm maintenance off' \
         reconnects them; their services keep running"
    ));
    let settings = PACEMAKER_SETTINGS.map(|path| std::fs::read_to_string(path).unwrap_or_default());
    let mut lines = settings
        .iter()
        .flat_map(|text| text.lines())
        .filter(|line| !line.trim_start().starts_with('#'));
    let is_elsewhere = lines
        .any(|line| line.contains("PCMK_authkey_location=") || line.contains("PCMK_key_file="));
    if !is_elsewhere && !Path::new(REMOTE_KEY).exists() {
        session.warn(format!(
            "{REMOTE_KEY} does not exist, so this node cannot connect to them: copy it from a remote host"
        ));
    }
}

/// Their document, without the status.
fn read_cib(path: &Path) -> Result<Element, Failure> {
    let text = files::read_text(&path.display().to_string())?;
    let wrong =
        |e: cib::ParseError| format!("{}:{}:{}: {}", path.display(), e.line, e.column, e.message);
    let mut document = cib::parse(&text).map_err(|e| Failure::from(wrong(e)))?;
    if document.name() != "cib" || document.child("configuration").is_none() {
        return Err(format!("{}: it is not a CIB", path.display()).into());
    }
    document.retain(|part| part.name() != "status");
    Ok(document)
}

fn is_in_maintenance(document: &Element) -> bool {
    let sets =
        document.at(&["configuration", "crm_config"]).into_iter().flat_map(Element::children);
    let mut pairs = sets.flat_map(Element::children);
    pairs.any(|p| p.attr("name") == Some("maintenance-mode") && p.attr("value") == Some("true"))
}

/// Which of these programs run on this machine.
fn running(names: &[&'static str]) -> Vec<&'static str> {
    names.iter().copied().filter(|name| neighbors::find(name).is_some()).collect()
}

/// Refuses to replace Pacemaker alone where that cannot work, and warns of what needs attention afterwards.
fn check_corosync(session: &mut Session, document: Option<&Element>) -> Outcome {
    let found = running(&["corosync", "sbd"]);
    if !found.contains(&"corosync") {
        return Err(Message::error("Corosync is not running here; nothing was changed")
            .help("start it with 'systemctl start corosync', or import without --keep-corosync to replace it too")
            .into());
    }
    if found.contains(&"sbd") {
        return Err(Message::error("sbd runs here; it holds the watchdog and needs Pacemaker. Nothing was changed")
            .help("run 'systemctl disable sbd' and restart Corosync on this node first; the daemon has its own SBD")
            .into());
    }
    let fencing = document
        .and_then(|cib| Configuration::new(cib).property("stonith-enabled").map(str::to_owned));
    if fencing.is_some_and(|value| !crm_core::scalar::is_true(Some(&value))) {
        session.warn("stonith-enabled is false: on Corosync no resource is managed until fencing is configured");
    }
    Ok(())
}

/// Stops the first `count` of their daemons. Two cluster managers must never manage the same services.
fn end_theirs(session: &mut Session, document: Option<&Element>, count: usize) -> Outcome {
    let before = running(&DAEMONS[..count]);
    if !before.is_empty() && !document.is_some_and(is_in_maintenance) {
        let text = format!("{} runs here and manages the services", before.join(" with "));
        return Err(Message::error(text)
            .help(
                "'crm_attribute --name maintenance-mode --update true' there keeps the services running while the \
                 cluster manager is replaced; or stop that cluster on all nodes first",
            )
            .into());
    }
    if Path::new("/run/systemd/system").is_dir() {
        for unit in &UNITS[..count] {
            // A unit that is not installed has nothing to disable.
            let words = ["disable", "--now", "--quiet", unit];
            let _ = std::process::Command::new("systemctl").args(words).output();
        }
    }
    let left = running(&DAEMONS[..count]);
    if left.is_empty() {
        if !before.is_empty() {
            session.note(format!(
                "{} is stopped here, and its services keep running",
                before.join(" with ")
            ));
        }
        return Ok(());
    }
    Err(Message::error(format!("{} still runs here", left.join(" with ")))
        .help("stop it; its services keep running, as it is in maintenance mode")
        .into())
}

/// The cluster's key is what Corosync had. Clusters without encryption have none.
fn take_key(session: &mut Session, theirs: &Path) -> Outcome {
    let own = paths::authkey();
    if own.exists() {
        return Ok(());
    }
    match std::fs::read(theirs) {
        Ok(key) => init::make(&own, 0o400, &key),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            init::make_key(&own)?;
            session.warn(format!(
                "{} does not exist, so there is a new key: copy {} to the other nodes before you run this there",
                theirs.display(),
                own.display()
            ));
            Ok(())
        }
        Err(error) => Err(failed(theirs)(error)),
    }
}

/// Waits until the nodes that run have met.
fn meet(session: &mut Session) -> Result<StateReply, Failure> {
    let _line = Progress::begin(&session.printer, "waiting for the other nodes");
    let end = Instant::now() + MEET_WITHIN;
    loop {
        let state = session.access.state(None)?;
        if may_commit(&state) || Instant::now() >= end || crm_tools::sys::interrupted() {
            return Ok(state);
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Gives the cluster this configuration, in maintenance mode. One that it has already is replaced only on request.
fn bring(session: &mut Session, mut document: Element, from: &Path, replaces: bool) -> Outcome {
    let pairs =
        document.at(&["configuration", "crm_config"]).into_iter().flat_map(Element::children);
    for pair in pairs.flat_map(Element::children) {
        let word = |name| pair.attr(name).unwrap_or_default();
        if let Some(today) = legacy::today(word("name"), word("value")) {
            session.note(format!("property {} is left out: {today}", word("name")));
        }
    }
    if needs_upgrade(&document) {
        let schema = document.attr("validate-with").unwrap_or_default().to_string();
        document = upgrade(&document).map_err(|e| format!("{}: {e}", from.display()))?;
        session.note(format!(
            "{} has the schema {schema}; it is upgraded to the current one",
            from.display()
        ));
    }
    let maintenance = PairName {
        tag: "cluster_property_set",
        set: None,
        default_set: "cib-bootstrap-options",
        id: None,
        name: "maintenance-mode",
    };
    let properties = document.child_or_insert("configuration").child_or_insert("crm_config");
    set_pair(properties, &maintenance, Some("true"));
    for _ in 0..ATTEMPTS {
        let base = session.access.cib()?;
        if primitives(&base) > 0 && !replaces {
            return differences::report(session, &base, &document, from);
        }
        match session.access.replace(&base, &document, "crm cluster import") {
            Err(AccessError::Stale(_)) => {}
            Err(error) => return Err(error.into()),
            Ok(()) => {
                secrets(session)?;
                session.note(format!(
                    "{} resources are taken over from {}, in maintenance mode: nothing is started or \
                     stopped. When all nodes are here and 'crm status' shows what runs, 'crm maintenance \
                     off' ends that",
                    primitives(&document),
                    from.display()
                ));
                return Ok(());
            }
        }
    }
    Err("the configuration keeps changing concurrently; try again".into())
}

/// Parameters that `cibsecret` has kept out of the CIB.
fn secrets(session: &mut Session) -> Outcome {
    let inside = |directory: &Path| {
        let all = std::fs::read_dir(directory).into_iter().flatten().flatten();
        all.map(|entry| entry.path()).collect::<Vec<PathBuf>>()
    };
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    for resource in inside(Path::new(SECRETS)) {
        // Beside each value is its checksum.
        for file in inside(&resource).iter().filter(|f| f.extension().is_none_or(|e| e != "sign")) {
            let value = std::fs::read_to_string(file).map_err(failed(file))?;
            session.access.update_secret(&SecretUpdate {
                resource: name(&resource),
                parameter: name(file),
                value: Some(value.trim_end_matches('\n').to_string()),
            })?;
        }
    }
    Ok(())
}

/// `cluster export [<directory>]`
pub fn export(session: &mut Session, call: &Call<'_>) -> Outcome {
    let to = Files::of(call.get(0));
    // Corosync's own files are in use, and cluster.conf is only a partial copy.
    let keeps_corosync = call.get(0).is_none() && on_corosync::is_selected();
    let mut document = session.access.cib()?;
    document.retain(|part| part.name() != "status");
    let hidden = document.descendants().filter(|e| e.attr("value") == Some("lrm://")).count();
    export::use_older_names(&mut document);
    let conf = export::with_encryption(&of_new_cluster(&conf_file::read_config()?));
    let key = std::fs::read(paths::authkey()).map_err(failed(&paths::authkey()))?;
    if !keeps_corosync {
        write(&to.conf, conf.as_bytes(), 0o644)?;
        write(&to.key, &key, 0o400)?;
    }
    write(&to.cib, document.to_pretty().as_bytes(), 0o600)?;
    // The checksum is that of the old document; without one Pacemaker takes what is there.
    let checksum = to.cib.with_extension("xml.sig");
    if checksum.exists() {
        std::fs::remove_file(&checksum).map_err(failed(&checksum))?;
    }
    if hidden > 0 {
        session.warn(format!("{hidden} secret parameters are not in these files"));
    }
    export::obstacles(&document, &conf).into_iter().for_each(|obstacle| session.warn(obstacle));
    if let Some(directory) = call.get(0) {
        session.note(format!(
            "wrote the cluster's files to {directory}; 'crm cluster import {directory}' on new machines begins with them"
        ));
        return Ok(());
    }
    let user = User::from_name(OWNER.0).ok().flatten().map(|user| user.uid);
    let group = Group::from_name(OWNER.1).ok().flatten().map(|group| group.gid);
    if user.is_some() {
        chown(&to.cib, user, group).map_err(|e| failed(&to.cib)(e.into()))?;
    } else {
        let (owner, cib) = (format!("{}:{}", OWNER.0, OWNER.1), to.cib.display());
        session.warn(format!(
            "Pacemaker is not installed here: after that, 'chown {owner} {cib}' lets it read the file"
        ));
    }
    if !is_in_maintenance(&document) {
        session.warn(
            "the cluster is not in maintenance mode: its services would move and stop. 'crm maintenance on', and \
             export again, to keep them running",
        );
    }
    if keeps_corosync {
        adopted_dlm::restore(session);
        session.note(format!(
            "wrote {}; Corosync's files are unchanged. When every node has it: 'crm cluster stop' and 'crm cluster \
             disable' there, then start pacemaker",
            to.cib.display()
        ));
        return Ok(());
    }
    session.note(format!(
        "wrote {}, {} and {}. When every node has them: 'crm cluster stop' and 'crm cluster disable' there, then \
         start corosync and pacemaker",
        to.conf.display(),
        to.key.display(),
        to.cib.display()
    ));
    Ok(())
}

/// Writes a file in place of what is there. The usual place of corosync.conf may have a link to our own file.
fn write(path: &Path, content: &[u8], mode: u32) -> Outcome {
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory).map_err(failed(directory))?;
    }
    if path.is_symlink() {
        std::fs::remove_file(path).map_err(failed(path))?;
    }
    files::replace(path, content, true).map_err(failed(path))?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).map_err(failed(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_of_two_nodes_waits_although_it_has_quorum() {
        let local =
            crm_api::proto::Member { name: "n1".into(), online: true, ..Default::default() };
        let mut state = StateReply {
            local_node: "n1".into(),
            quorate: true,
            members: vec![local],
            ..StateReply::default()
        };
        assert!(may_commit(&state));
        state.troubles.push(Trouble::MayHaveCommits.text(&["n2", "'crm node clearstate n2'"]));
        assert!(!may_commit(&state));
    }

    #[test]
    fn maintenance_is_a_property_that_is_true() {
        let document = |value: &str| {
            let text = format!(
                "<cib><configuration><crm_config><cluster_property_set id='a'><nvpair id='b' \
                 name='maintenance-mode' value='{value}'/></cluster_property_set></crm_config></configuration></cib>"
            );
            cib::parse(&text).unwrap()
        };
        assert!(is_in_maintenance(&document("true")) && !is_in_maintenance(&document("false")));
    }
}
