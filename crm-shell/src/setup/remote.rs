//! Remote nodes: joining as one, starting and stopping its daemon, and removing one.

use std::io::ErrorKind;
use std::net::{IpAddr, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crm_api::proto::{CleanupRequest, SecretUpdate};
use crm_client::access::socket_path;
use crm_client::failure::{Failure, Outcome};
use crm_client::problems::{self, Code};
use crm_client::{files, paths};
use crm_core::cib::Element;
use crm_core::cib::remote::{self, names_connection};
use crm_core::model::status;
use crm_language::message::Message;
use crm_language::vocabulary::nearest;
use crm_messaging::config::ClusterConf;
use crm_messaging::join::{Channel, JoinError};
use crm_remoted::enrollment::{self, Enrollment, FINGERPRINT, IDENTITY, Reply, Request};
use crm_remoted::instance;
use crm_remoted::pinned::{Identity, parse_fingerprint};
use nix::sys::signal::{Signal, kill};
use prost::Message as _;

use crate::change::{change, set_checked};
use crate::progress::Progress;
use crate::session::Session;
use crate::{daemon, editor};

const UNIT: &str = "crm-remoted.service";
/// The log of a daemon that no service manager runs.
const LOGFILE: &str = "/var/log/crm/remoted.log";
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the resources of a node may take to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Whether this machine has joined a cluster as a remote node.
pub fn is_joined() -> bool {
    paths::is_remote_node()
}

/// The file with the member's address and this machine's own at the time of the join. A remote node has no node list.
fn join_record() -> PathBuf {
    paths::state().join("joined-through")
}

/// `join --remote` on a remote node: succeeds if it has joined with these arguments, and a member is connected. Without
/// a connection, its certificate may have been revoked.
pub(super) fn repeat_join(
    session: &mut Session,
    name: &str,
    port: u16,
    member: IpAddr,
    address: Option<&String>,
) -> Outcome {
    let record = std::fs::read_to_string(join_record()).unwrap_or_default();
    let (through, server) = record.trim().split_once(' ').unwrap_or_default();
    let why = match session.access.state(None) {
        Err(_) => "and no member is connected".into(),
        Ok(state) if state.local_node != name => format!("with the name {}", state.local_node),
        Ok(_) if through != member.to_string() => format!("and did not join through {member}"),
        Ok(_) if address.is_some_and(|it| it != server) => format!("at the address {server}"),
        Ok(_) if Enrollment::load()?.is_none_or(|own| own.port != port) => {
            format!("and does not listen on port {port}")
        }
        Ok(state) => {
            let cluster = state.cluster_name;
            session.note(format!(
                "{name} is a remote node of the cluster {cluster} already; nothing was changed"
            ));
            return print_json(session, false, &cluster, name);
        }
    };
    let text = format!("this machine is a remote node already, {why}; nothing was changed");
    let help = "after 'crm cluster remove' on a member, -F replaces its certificate";
    Err(Message::error(text).help(help).into())
}

fn print_json(session: &mut Session, changed: bool, cluster: &str, node: &str) -> Outcome {
    let value = serde_json::json!({ "changed": changed, "cluster": cluster, "node": node, "running": true });
    if session.printer.json { session.printer.print_json(&value) } else { Ok(()) }
}

/// Refuses a name that a remote node cannot have, and a machine with a remote daemon that has not joined.
pub(super) fn check_may_join(name: &str) -> Outcome {
    enrollment::check_name(name)?;
    if is_joined() {
        return Ok(());
    }
    match instance::running(&run_directory()) {
        Some(pid) => {
            Err(format!("a remote daemon is already running here (PID {pid}); stop it first")
                .into())
        }
        None => Ok(()),
    }
}

/// The host's side of [`enrollment`]. `refused` describes an error of the connection to `member`.
pub(super) fn join(
    session: &mut Session,
    mut channel: Channel<TcpStream>,
    mut request: Request,
    (member, through): (&str, IpAddr),
    refused: impl Fn(JoinError) -> Failure,
) -> Outcome {
    let mut exchange = |message: &[u8]| -> Result<Reply, Failure> {
        let reply = channel.send(message).and_then(|()| channel.receive()).map_err(&refused)?;
        let reply = Reply::decode(&*reply).map_err(|_| refused(JoinError::Foreign))?;
        match (reply.unsupported.is_empty(), reply.refusal.is_empty()) {
            (true, true) => Ok(reply),
            (true, false) => {
                Err(format!("{member} did not admit this machine: {}", reply.refusal).into())
            }
            (false, _) => {
                Err(format!("{member} does not support remote nodes: upgrade it first").into())
            }
        }
    };
    let identity = Identity::generate(&request.name)?;
    request.fingerprint = identity.fingerprint;
    let Reply { cluster, fingerprint, .. } = exchange(&request.encode_to_vec())?;
    let enrollment = Enrollment {
        port: u16::try_from(request.port).map_err(|error| error.to_string())?,
        cluster_fingerprint: parse_fingerprint(&fingerprint)?,
    };
    let name = &request.name;
    stop_daemon(session)?;
    let admitted = store(&identity.pem, &enrollment.to_text(name, &cluster))
        .and_then(|()| start_daemon(session))
        .and_then(|()| exchange(&[]));
    if let Err(failure) = admitted {
        // The first error is the one that matters.
        let _ = stop_daemon(session);
        [enrollment::conf_path(), enrollment::key_path()]
            .iter()
            .for_each(|f| _ = std::fs::remove_file(f));
        return Err(failure);
    }
    session.note(format!("{name} is a remote node of the cluster {cluster} now"));
    let recorded = std::fs::create_dir_all(paths::state())
        .and_then(|()| std::fs::write(join_record(), format!("{through} {}\n", request.server)));
    if let Err(error) = recorded {
        session.warn(format!("a repeated join will fail: {}: {error}", join_record().display()));
    }
    if has_unit() && systemctl("enable").is_err() {
        session.warn("the daemon will not start at boot: 'crm cluster enable' shows the reason");
    }
    if !wait(session, "waiting for a member to connect", START_TIMEOUT, |s| {
        Ok(s.access.state(None).is_ok())
    })? {
        let text = format!("{name} is configured, but no member has connected yet");
        return Err(Message::error(text).help(format!("run 'crm why {name}' on a member")).into());
    }
    // The node has joined even if its problems cannot be listed.
    for problem in problems::ask(&mut *session.access).unwrap_or_default() {
        if problem.code == Code::NodeNotFenceable && problem.subject.as_ref() == Some(name) {
            session.warn(format!("{}; {}", problem.text, problem.help()));
        }
    }
    print_json(session, true, &cluster, name)
}

fn store(key: &str, conf: &str) -> Outcome {
    let files = [(enrollment::key_path(), key, true), (enrollment::conf_path(), conf, false)];
    files.into_iter().try_for_each(|(path, content, is_private)| {
        let directory = path.parent().map_or(Ok(()), std::fs::create_dir_all);
        let stored = directory.and_then(|()| files::replace(&path, content.as_bytes(), is_private));
        stored.map_err(|error| format!("{}: {error}", path.display()).into())
    })
}

/// `cluster start` on a remote node.
pub fn start(session: &mut Session) -> Outcome {
    if instance::running(&run_directory()).is_none() {
        return start_daemon(session);
    }
    let is_connected = session.access.state(None).is_ok();
    let state = if is_connected { "" } else { ", and waits for a member to connect" };
    session.note(format!("the remote daemon is already running{state}"));
    Ok(())
}

fn start_daemon(session: &mut Session) -> Outcome {
    if has_unit() {
        return systemctl("start");
    }
    let run = run_directory();
    let errors = run.join("remoted.err");
    let failed = |error: std::io::Error| format!("cannot start the remote daemon: {error}");
    std::fs::create_dir_all(&run).map_err(failed)?;
    let mut daemon = Command::new(std::env::current_exe().map_err(failed)?)
        .args(["remoted", "--logfile", LOGFILE])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(std::fs::File::create(&errors).map_err(failed)?)
        .process_group(0)
        .spawn()
        .map_err(failed)?;
    let is_up = wait(session, "waiting for the daemon", START_TIMEOUT, |_| {
        if daemon.try_wait().map_err(failed)?.is_none() {
            return Ok(instance::is_listening(&run));
        }
        let why = std::fs::read_to_string(&errors).unwrap_or_default();
        let why = why.trim().trim_start_matches("crm remoted: ");
        Err(format!("the remote daemon does not start: {why}").into())
    });
    is_up?
        .then_some(())
        .ok_or_else(|| format!("the remote daemon is not ready yet; see {LOGFILE}").into())
}

/// `cluster stop` on a remote node: the cluster stops the resources before the daemon exits.
pub fn stop_daemon(session: &mut Session) -> Outcome {
    if has_unit() {
        let _line = Progress::begin(&session.printer, "waiting for the resources to stop");
        systemctl("stop")?;
    }
    let run = run_directory();
    let Some(pid) = instance::running(&run) else { return Ok(()) };
    match kill(pid, Signal::SIGTERM) {
        Ok(()) | Err(nix::Error::ESRCH) => {}
        Err(error) => return Err(format!("cannot stop the remote daemon: {error}").into()),
    }
    let has_exited = |_: &mut Session| Ok(instance::running(&run) != Some(pid));
    if wait(session, "waiting for the resources to stop", STOP_TIMEOUT, has_exited)? {
        return Ok(());
    }
    let text = "the remote daemon has not stopped yet: resources are still being moved away";
    Err(Message::error(text).help("'crm status' shows the progress").into())
}

fn has_unit() -> bool {
    Path::new("/run/systemd/system").is_dir() && crm_lrm::systemd::is_native(UNIT)
}

/// Runs `systemctl` on the unit of the remote daemon.
pub fn systemctl(action: &str) -> Outcome {
    match Command::new("systemctl").args([action, "--quiet", UNIT]).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(Message::error(format!("systemctl {action} {UNIT} failed ({status})"))
            .help("'journalctl -u crm-remoted' may show the reason")
            .into()),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            Err("there is no systemctl; have your init system run 'crm remoted'".into())
        }
        Err(error) => Err(format!("systemctl {action} {UNIT}: {error}").into()),
    }
}

fn run_directory() -> PathBuf {
    socket_path().parent().map_or_else(paths::state, Path::to_owned)
}

/// Returns false on timeout or interruption.
fn wait(
    session: &mut Session,
    what: &str,
    limit: Duration,
    mut is_done: impl FnMut(&mut Session) -> Result<bool, Failure>,
) -> Result<bool, Failure> {
    let _line = Progress::begin(&session.printer, what);
    let end = Instant::now() + limit;
    while !is_done(session)? {
        if Instant::now() >= end || crm_client::sys::interrupted() {
            return Ok(false);
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(true)
}

/// The connection resource of a remote node.
pub(super) fn connection<'a>(cib: &'a Element, name: &str) -> Option<&'a Element> {
    cib.at(&["configuration", "resources"])?
        .descendants()
        .find(|resource| resource.id() == Some(name) && names_connection(resource))
}

/// The error for a name that is neither a member's nor a remote node's.
pub(super) fn unknown_node(session: &mut Session, conf: &ClusterConf, name: &str) -> Message {
    let cib = session.access.cib().ok();
    let configuration = cib.as_ref().and_then(|cib| cib.child("configuration"));
    let mut remote = configuration.map(remote::nodes).unwrap_or_default();
    remote.retain(|node| node.kind == remote::Kind::Remote);
    let among = if remote.is_empty() { "" } else { " or among the remote nodes" };
    let error = Message::error(format!("node {name} not found in cluster.conf{among}"));
    let members = conf.nodes.iter().map(|node| node.name.as_str());
    match nearest(name, members.chain(remote.iter().map(|node| node.name.as_str()))) {
        Some(near) => error.help(format!("did you mean '{near}'?")),
        None => error,
    }
}

/// `cluster remove` of a remote node. With `-F` its resources are not stopped first.
pub(super) fn remove(session: &mut Session, name: &str) -> Outcome {
    if session.access.state(None)?.local_node == name {
        return Err(Message::error(format!("{name} is this node, which cannot remove itself"))
            .help(format!("run 'crm cluster remove {name}' on a member"))
            .into());
    }
    let cib = session.access.cib()?;
    let mut pairs = connection(&cib, name).into_iter().flat_map(Element::descendants);
    let was_joined = pairs.any(|pair| pair.attr("name") == Some(FINGERPRINT));
    if !session.options.force {
        disconnect(session, name)?;
    }
    change(session, |session| {
        // Both the resource and the entry in the section `nodes` have this name.
        let configuration = &mut editor::open(session)?.now;
        configuration.delete(&[name.to_owned()])?;
        if configuration
            .root()
            .child("nodes")
            .is_some_and(|all| all.children().any(|n| is_node(n, name)))
        {
            configuration.delete(&[name.to_owned()])?;
        }
        Ok(())
    })?;
    if was_joined {
        let (resource, parameter) = (name.to_owned(), IDENTITY.to_owned());
        session.access.update_secret(&SecretUpdate { resource, parameter, value: None })?;
    }
    // The history of a node that is gone has no effect, so a failure does no harm.
    let _ = session.access.cleanup(&CleanupRequest { node: name.into(), ..Default::default() });
    let remaining = crate::lifecycle::rename::objects_naming(&session.access.cib()?, name);
    if !remaining.is_empty() {
        session.warn(format!("{name} is still named in {}", remaining.join(", ")));
    }
    session.note(match was_joined {
        true => format!("{name} is removed, and its certificate is revoked"),
        false => {
            format!("{name} is removed; it still has the key that all such remote nodes share")
        }
    });
    Ok(())
}

/// Stops the connection, and with it the resources of the node.
fn disconnect(session: &mut Session, name: &str) -> Outcome {
    change(session, |session| {
        set_checked(session, name, "meta_attributes", "target-role", "Stopped")
    })?;
    daemon::idle_within(session, STOP_TIMEOUT)?;
    let cib = session.access.cib()?;
    let state = status::node_named(&cib, name);
    let is_online = state.is_some_and(|state| state.membership().is_present == Some(true));
    let overview = crate::status::look_at(session)?;
    if is_online || overview.nodes.iter().any(|node| node.name == name && node.unclean) {
        let text = format!("{name} is not removed, because it may still run resources");
        let help = format!(
            "see 'crm why {name}'; if the host is off, confirm that with 'crm node clearstate {name}'. -F removes it anyway"
        );
        return Err(Message::error(text).help(help).into());
    }
    Ok(())
}

fn is_node(element: &Element, name: &str) -> bool {
    element.attr("uname") == Some(name)
}
