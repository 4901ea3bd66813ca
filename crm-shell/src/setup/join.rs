//! Machines become nodes of a running cluster, and nodes leave it for good.

use std::net::{Ipv6Addr, SocketAddr, ToSocketAddrs as _};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crm_client::failure::{Failure, Outcome};
use crm_client::paths;
use crm_core::cib::Element;
use crm_core::devices::Devices;
use crm_core::rules::Moment;
use crm_language::message::Message;
use crm_messaging::config::{ClusterConf, DEFAULT_PORT, NodeConf};
use crm_messaging::join::{self, JoinError, LIFE, Token, Tokens};
use crm_messaging::proto::peer::DoorRequest;
use crm_remoted::enrollment;

use crate::command::Call;
use crate::conf_file::on_corosync::{self, RingOnly};
use crate::levels::cluster::health;
use crate::levels::node;
use crate::progress::Progress;
use crate::session::Session;
use crate::setup::membership::{self, Membership};
use crate::setup::options;
use crate::setup::{init, remote};
use crate::usage::{Given, Operand};
use crate::{conf_file, daemon};

/// The member has to change the node list of the cluster before it answers.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long a member may take to confirm that it is in this cluster.
const CONFIRM_WITHIN: Duration = Duration::from_secs(5);
/// How long a node that is removed may take to hand over its services.
const LEAVE_WITHIN: Duration = Duration::from_secs(30 * 60);

/// The time since the epoch.
fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// A new one-time token of this node.
pub(crate) fn make_token() -> Result<Token, Failure> {
    make_token_in(&paths::state(), "")
}

fn make_token_in(directory: &Path, machine: &str) -> Result<Token, Failure> {
    Tokens::new(directory)
        .make_for(machine, now())
        .map_err(|e| Failure::from(format!("no token: {e}")))
}

/// `cluster token [--remote [name=<node>]]`
pub fn token(session: &mut Session, call: &Call<'_>) -> Outcome {
    let option = match call.get(0) {
        None => on_corosync::refuse(RingOnly::NewNode).map(|()| "")?,
        Some("--remote") => "--remote ",
        Some(_) => return Err(call.usage()),
    };
    let name = call
        .get(1)
        .map(|word| word.strip_prefix("name=").ok_or_else(|| call.usage()))
        .transpose()?;
    name.map_or(Ok(()), enrollment::check_name)?;
    let named = name.map(|name| format!(" name={name}")).unwrap_or_default();
    let conf = conf_file::read_nodes()?;
    let token = match option {
        "" => make_token()?,
        _ => make_token_in(&paths::state().join(enrollment::TOKENS), name.unwrap_or_default())?,
    };
    if session.printer.json {
        return session.printer.print_json(&serde_json::json!({
            "token": token.to_string(), "seconds": LIFE.as_secs(),
        }));
    }
    session.printer.print(&token.to_string());
    let host = nix::unistd::gethostname().unwrap_or_default();
    let host = host.to_string_lossy();
    let own = conf.nodes.iter().find(|n| *n.name == *host).and_then(|n| Some(n.links().next()?.1));
    session.note(format!(
        "good once, for {} minutes; on the new machine: crm cluster join {option}{} --token {token}{named}",
        LIFE.as_secs() / 60,
        own.map_or(&*host, String::as_str),
    ));
    Ok(())
}

struct Wanted {
    member: String,
    token: Option<Token>,
    name: Option<String>,
    addresses: Vec<String>,
    /// With `--remote`: the port of the remote daemon.
    remote_port: Option<u16>,
}

fn wanted(call: &Call<'_>) -> Result<Wanted, Failure> {
    let given = Given::read(call)?;
    let is_remote = given.has("--remote");
    let token =
        given.last("--token", |text| text.parse::<Token>().map_err(|error| error.to_string()))?;
    let host = given.value("--cluster-node");
    let mut member = host.map(|host| host.strip_prefix("root@").unwrap_or(host).to_owned());

    let mut addresses = Vec::new();
    for interface in given.values("--interface") {
        addresses.push(options::interface_address(call, interface)?.to_string());
    }

    let mut name = None;
    let mut port = None;
    for word @ &Operand { at, text } in &given.operands {
        match text.split_once('=') {
            Some(("name", text)) if !text.is_empty() => name = Some(text.to_string()),
            Some(("address", text)) => addresses = text.split(',').map(str::to_string).collect(),
            Some(("port", text)) => {
                port =
                    Some(enrollment::parse_port(text).map_err(|why| given.error_at(*word, why))?);
            }
            None if member.is_none() && !text.starts_with('-') => member = Some(text.to_string()),
            _ => return Err(options::unexpected(call, at)),
        }
    }

    let Some(member) = member else { return Err(call.usage()) };
    if is_remote && addresses.len() > 1 {
        return Err("a remote node has one address".into());
    }
    if !is_remote && port.is_some() {
        return Err("port= is for --remote; write the port of a member as MEMBER:PORT".into());
    }
    let remote_port = is_remote.then(|| port.unwrap_or(enrollment::DEFAULT_PORT));
    Ok(Wanted { member, token, name, addresses, remote_port })
}

pub(crate) fn resolve(member: &str) -> Result<SocketAddr, Failure> {
    let found = match member.parse::<std::net::IpAddr>() {
        Ok(ip) => Ok(Some(SocketAddr::new(ip, DEFAULT_PORT))),
        Err(_) if member.contains(':') => member.to_socket_addrs().map(|mut all| all.next()),
        Err(_) => (member, DEFAULT_PORT).to_socket_addrs().map(|mut all| all.next()),
    };
    let found = found.map_err(|e| Failure::from(format!("{member}: {e}")))?;
    found.ok_or_else(|| format!("{member} has no address").into())
}

/// Has the member make a token, over ssh; that may ask for a password.
fn token_by_ssh(member: &str, is_remote: bool) -> Result<Token, Failure> {
    let with_port = member.rsplit_once(':').filter(|_| member.parse::<Ipv6Addr>().is_err());
    let host = with_port.map_or(member, |(host, _)| host.trim_matches(['[', ']']));
    let mut ssh = Command::new("ssh");
    let option = if is_remote { " --remote" } else { "" };
    ssh.args(["--", host, &format!("crm --json cluster token{option}")])
        .stdin(Stdio::inherit())
        .stderr(Stdio::inherit());
    let token = |output: Output| token_in(&output.stdout)?.parse().ok();
    ssh.output().ok().and_then(token).ok_or_else(|| {
        Message::error(format!("no token was given, and ssh did not get one from {host}"))
            .help(format!(
                "run 'crm cluster token{option}' on {host}, and give it here with --token"
            ))
            .into()
    })
}

/// The token in the member's JSON. The start-up files of its shell may print something before and after that.
fn token_in(output: &[u8]) -> Option<String> {
    let mut starts = (0..output.len()).filter(|&start| output[start] == b'{');
    starts.find_map(|start| {
        let mut values = serde_json::Deserializer::from_slice(&output[start..]).into_iter();
        let answer: serde_json::Value = values.next()?.ok()?;
        answer["token"].as_str().map(String::from)
    })
}

/// `join` on a member: succeeds if `member` is in the same cluster. The token is not needed, and stays unspent.
fn repeat(session: &mut Session, member: &str, own: &Membership) -> Outcome {
    let address = resolve(member);
    let is_member = |node: &&NodeConf| {
        let is_it = |it: &String| {
            resolve(it).is_ok_and(|it| address.as_ref().is_ok_and(|given| given.ip() == it.ip()))
        };
        node.name == member || node.used_addresses().iter().any(is_it)
    };
    let listed = own.conf.nodes.iter().find(is_member);
    let online = session.access.state(None).map(|state| state.members).unwrap_or_default();
    if listed.is_some_and(|node| online.iter().any(|it| it.online && it.name == node.name)) {
        return own.report_unchanged(session);
    }
    // A listed machine may have been reinstalled. Without addresses, a request only asks for a newer node list.
    let list = own.conf.list;
    let request =
        DoorRequest { list_ring: list.ring, list_step: list.step, ..DoorRequest::default() };
    let channel = join::connect(address?, own.key.bytes(), CONFIRM_WITHIN);
    match channel.and_then(|mut channel| channel.ask(&request)) {
        Ok(reply) => {
            let newer = ClusterConf::from_bytes("cluster.conf", &reply.config);
            if newer.is_ok_and(|conf| conf.list > list && conf.node(own.node.id).is_none()) {
                return Err(membership::removed(&own.conf));
            }
        }
        Err(error @ (JoinError::Connection(_) | JoinError::Busy)) if listed.is_some() => {
            session.warn(format!("{member} is in the node list, but does not answer: {error}"));
        }
        Err(error) => {
            let why = match error {
                JoinError::Unknown => "has another cluster key".into(),
                other => format!("is not known as one of its nodes ({other})"),
            };
            let text = format!(
                "this machine is in the cluster {} already, and {member} {why}; nothing was changed",
                own.conf.totem.cluster_name
            );
            return Err(Message::error(text).help(membership::LEAVE).into());
        }
    }
    own.report_unchanged(session)
}

/// `cluster join [--remote] <member> [--token <token>] [name=<name>] [address=<ip>,...] [port=<port>]`
pub fn join(session: &mut Session, call: &Call<'_>) -> Outcome {
    let Wanted { member, token, name, addresses, remote_port } = wanted(call)?;
    if remote_port.is_none() {
        on_corosync::refuse(RingOnly::NewNode)?;
        if let Some(own) = Membership::read()? {
            own.require_node(name.as_deref(), &addresses)?;
            return repeat(session, &member, &own);
        }
    }
    let name = name.map_or_else(|| membership::this_machine().map(|(host, _)| host), Ok)?;
    match remote_port {
        Some(port) if remote::is_joined() && !session.options.force => {
            let through = resolve(&member)?.ip();
            return remote::repeat_join(session, &name, port, through, addresses.first());
        }
        Some(_) if remote::is_joined() => remote::check_may_join(&name)?,
        Some(_) => init::belongs_to_none().and_then(|()| remote::check_may_join(&name))?,
        None => init::belongs_to_none().and_then(|()| init::has_no_state())?,
    }
    let address = resolve(&member)?;
    let token = token.map_or_else(|| token_by_ssh(&member, remote_port.is_some()), Ok)?;
    let line = Progress::begin(&session.printer, format!("asking {member}"));
    let failed = |error: JoinError| {
        let text = format!("{member} did not admit this machine: {error}");
        let text = text
            .split_once('\n')
            .map_or((text.clone(), None), |(a, b)| (a.into(), Some(b.to_string())));
        let help = text.1.unwrap_or_else(|| {
            format!("is the cluster running there, and TCP port {} open?", address.port())
        });
        Failure::from(Message::error(text.0).help(help))
    };
    let mut channel = join::connect(address, token.secret(), PATIENCE).map_err(failed)?;
    let seen = channel.own_address().map(|ip| ip.to_string());
    let addresses: Vec<String> =
        if addresses.is_empty() { seen.into_iter().collect() } else { addresses };
    if let Some(port) = remote_port {
        drop(line);
        let server = addresses.concat();
        let request = enrollment::Request { name, server, port: port.into(), ..Default::default() };
        return remote::join(session, channel, request, (&member, address.ip()), failed);
    }
    let time_ms = u64::try_from(now().as_millis()).unwrap_or(u64::MAX);
    let request = DoorRequest { name: name.clone(), addresses, time_ms, ..DoorRequest::default() };
    let reply = channel.ask(&request).map_err(failed)?;
    drop(line);
    if !reply.trouble.is_empty() {
        return Err(format!("{member} did not admit this machine: {}", reply.trouble).into());
    }
    let text = String::from_utf8_lossy(&reply.config).into_owned();
    let conf = ClusterConf::parse("cluster.conf", &text).map_err(|e| e.to_string())?;
    init::make(&paths::authkey(), 0o600, &reply.key)?;
    init::make(&paths::cluster_conf(), 0o644, text.as_bytes())?;
    session.note(format!("{name} is a node of the cluster {} now", conf.totem.cluster_name));
    crate::setup::leftovers::clear(session)?;
    daemon::start_here(session)?;
    daemon::start_at_boot(session);
    daemon::wait_for_members(session, &[name])?;
    in_the_ring(session, &conf)?;
    // What would be in the way later is said while somebody looks.
    health::findings(session)?.into_iter().for_each(|finding| session.warn(finding));
    if session.access.cib_without_history().is_ok_and(|cib| lacks_fence_devices(&cib)) {
        session.note(super::NEXT_STEP);
    }
    membership::report_new(session)
}

fn lacks_fence_devices(cib: &Element) -> bool {
    Devices::new(cib, Moment::now()).iter().next().is_none()
}

/// Waits until this node is with a member that it knows from the file.
pub(crate) fn in_the_ring(session: &mut Session, conf: &ClusterConf) -> Outcome {
    let _line = Progress::begin(&session.printer, "waiting for the other members");
    let end = std::time::Instant::now() + PATIENCE;
    loop {
        let state = session.access.state(None)?;
        let others = state.members.iter().filter(|m| m.online && m.name != state.local_node);
        if others.count() > 0 && state.quorate || conf.nodes.len() == 1 {
            return Ok(());
        }
        if std::time::Instant::now() >= end || crm_client::sys::interrupted() {
            let why = state.troubles.join("; ");
            let text = format!("the daemon runs, but not yet with the other members: {why}");
            return Err(Message::error(text)
                .help(format!("is UDP port {} open on all nodes?", conf.totem.ports[0]))
                .into());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// `cluster remove <node>`
pub fn remove(session: &mut Session, call: &Call<'_>) -> Outcome {
    let mut arguments = call.arguments.to_vec();
    arguments.retain(|word| !matches!(&*word.text, "-c" | "--cluster-node" | "-q" | "--quiet"));
    let call = &Call { arguments: &arguments, ..*call };
    let [word] = call.arguments else { return Err(call.usage()) };
    let name = &word.text;

    if session.access.cib().is_ok_and(|cib| remote::connection(&cib, name).is_some()) {
        return remote::remove(session, name);
    }
    let conf = conf_file::read_nodes()?;
    let kept: Vec<NodeConf> = conf.nodes.iter().filter(|n| n.name != *name).cloned().collect();
    if kept.len() == conf.nodes.len() {
        return Err(remote::unknown_node(session, &conf, name).at(call.place(0)).into());
    }
    let state = session.access.state(None)?;
    if state.local_node == *name {
        return Err(Message::error(format!("{name} is this node, which cannot remove itself"))
            .at(call.place(0))
            .help(format!("run 'crm cluster remove {name}' on another member"))
            .into());
    }
    // The daemon refuses to remove a node that is unreachable and may still run resources.
    conf_file::set_nodes(session, &conf, &kept)?;
    wait_until_gone(session, name)?;
    // A node that has never joined may have no entry.
    if crm_language::configuration::Configuration::new(&session.access.cib()?).has_node(name) {
        node::delete(session, call)?;
    }
    session.note(format!("{name} still has the cluster key; 'crm cluster rotate-key' replaces it"));
    Ok(())
}

fn wait_until_gone(session: &mut Session, name: &str) -> Outcome {
    let _line = Progress::begin(&session.printer, format!("{name} hands over its services"));
    let end = std::time::Instant::now() + LEAVE_WITHIN;
    // The daemon keeps a removed node among the members for as long as it may run resources.
    loop {
        let state = session.access.state(None)?;
        let Some(member) = state.members.iter().find(|member| member.name == name) else {
            return Ok(());
        };
        let is_stuck = !member.online && state.idle;
        if is_stuck || std::time::Instant::now() >= end || crm_client::sys::interrupted() {
            let text = format!("{name} has no vote any more, but may still run resources");
            return Err(Message::error(text)
                .help(format!(
                    "'crm status' shows the progress; run 'crm node delete {name}' when it has left or is fenced"
                ))
                .into());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_found_among_the_output_of_a_login_script() {
        let output = b"Welcome {root}\n{\n  \"token\": \"abc\"\n}\nBye\n";
        assert_eq!(token_in(output).as_deref(), Some("abc"));
        assert_eq!(token_in(b"Welcome\n"), None);
    }
}
