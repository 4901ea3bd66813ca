//! Makes this host a member: by founding a cluster, or by joining the one on the other hosts.
//!
//! Hosts that share a key may run the import at the same time. While a host decides, it answers on the join port, so
//! that they see each other: the one with the lowest address founds the cluster, and the others wait and join it.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::{IpAddr, SocketAddr, TcpListener, ToSocketAddrs as _};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crm_client::paths;
use crm_import::Import;
use crm_import::cluster::{Node, is_same_host};
use crm_language::message::Message;
use crm_messaging::config::{AuthKey, ClusterConf, DEFAULT_PORT};
use crm_messaging::join::{GREETING, JoinError, call};
use crm_messaging::proto::peer::{DoorReply, DoorRequest};

use super::{Request, machine};
use crate::progress::Progress;
use crate::session::{Failure, Outcome, Session};
use crate::setup::{init, join};
use crate::{conf_file, daemon};

/// For so long a host looks for others before it founds a cluster.
const LOOK: Duration = Duration::from_millis(1500);
/// The wait for a host that was seen importing, and for a join.
const WAIT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(100);

fn resolve(host: &str) -> Vec<IpAddr> {
    (host, DEFAULT_PORT)
        .to_socket_addrs()
        .into_iter()
        .flatten()
        .map(|address| address.ip())
        .collect()
}

/// This host as a node: its name in the files, and its own address on each link.
pub fn own_node(request: &Request, import: &Import) -> Result<Node, Failure> {
    let (host, local) = (&request.options.local, machine::addresses());
    let is_local = |ip: &IpAddr| local.iter().any(|(_, own)| own == ip);
    let nodes = || import.cluster.nodes.iter();
    let by_address = || {
        nodes()
            .find(|node| node.addresses.iter().flat_map(|it| resolve(it)).any(|ip| is_local(&ip)))
    };
    let node = nodes().find(|node| is_same_host(&node.name, host)).or_else(by_address).ok_or_else(
        || {
            let names: Vec<_> = nodes().map(|node| &*node.name).collect();
            Message::error(format!(
                "this host, {host}, is not one of the nodes {}",
                names.join(", ")
            ))
            .help("run --apply on each node")
        },
    )?;
    let virtual_ips = import.config.addresses();
    let is_usable = |ip: &IpAddr| {
        !virtual_ips.contains(ip) && !matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
    };
    let on_interface = |name: &String| {
        local.iter().find(|(own, ip)| own == name && is_usable(ip)).map(|(_, ip)| *ip)
    };
    let by_name = |name: &String| resolve(name).into_iter().find(is_local);
    let mut addresses: Vec<IpAddr> =
        match node.addresses.first().and_then(|it| it.parse().ok()).filter(is_local) {
            Some(given) => vec![given],
            None => import.cluster.interfaces.iter().filter_map(on_interface).collect(),
        };
    if addresses.is_empty() {
        addresses = node.addresses.iter().filter_map(by_name).collect();
    }
    if addresses.is_empty() {
        let text = format!("cannot find the address by which the other nodes reach {}", node.name);
        return Err(Message::error(text)
            .help(format!("give it with --nodes {}=IP", node.name))
            .into());
    }
    Ok(Node { addresses: addresses.iter().map(IpAddr::to_string).collect(), ..node.clone() })
}

/// Makes this host a running member. Returns whether it has founded the cluster.
pub fn establish(
    session: &mut Session,
    request: &Request,
    import: &Import,
    own: &Node,
) -> Result<bool, Failure> {
    if paths::cluster_conf().exists() {
        if let Some(member) = &request.member {
            expect_member(member)?;
        }
        daemon::start_here(session)?;
        return Ok(false);
    }
    if paths::state().join("cib").exists() {
        let text = format!(
            "{} has the state of an earlier cluster; nothing was changed",
            paths::state().display()
        );
        return Err(Message::error(text).help("move it away first").into());
    }
    let outcome = match (&request.member, &request.token) {
        (Some(member), Some(token)) => {
            let admitted = ask(join::resolve(member)?, token.secret(), own, WAIT);
            Search::Admitted(
                admitted.map_err(|error| format!("{member} did not admit this host: {error}"))?,
            )
        }
        _ if paths::authkey().exists() => search(session, import, own)?,
        _ => Search::Nobody { importing: 0 },
    };
    match outcome {
        Search::Admitted(reply) => enter(session, &reply, own).map(|()| false),
        Search::Nobody { importing } => found(session, import, own, importing).map(|()| true),
    }
}

/// Refuses `--join` on a host that is in a cluster without that member.
fn expect_member(member: &str) -> Outcome {
    let (conf, ip) = (conf_file::read_nodes()?, join::resolve(member)?.ip());
    let has_address = |address: &String| resolve(address).contains(&ip);
    if conf
        .nodes
        .iter()
        .any(|it| is_same_host(&it.name, member) || it.addresses.iter().any(has_address))
    {
        return Ok(());
    }
    let names: Vec<_> = conf.nodes.iter().map(|node| &*node.name).collect();
    let text = format!(
        "this host is already in a cluster (nodes: {}), and {member} is not a member of it; nothing was changed",
        names.join(", ")
    );
    let help = format!(
        "to join the other cluster, run 'crm cluster stop' here, which stops this host's resources; move {}, {} and {} \
         away; then repeat this command",
        paths::cluster_conf().display(),
        paths::authkey().display(),
        paths::state().display()
    );
    Err(Message::error(text).help(help).into())
}

/// What is in the state directory.
fn state_entries() -> BTreeSet<PathBuf> {
    std::fs::read_dir(paths::state()).into_iter().flatten().flatten().map(|it| it.path()).collect()
}

enum Search {
    Admitted(DoorReply),
    /// No cluster exists. So many other hosts are waiting for this one to found it.
    Nobody {
        importing: usize,
    },
}

fn ask(
    member: SocketAddr,
    secret: &[u8],
    own: &Node,
    limit: Duration,
) -> Result<DoorReply, JoinError> {
    // An absent host must not take long, but a member needs time to change the node list.
    let stream = std::net::TcpStream::connect_timeout(&member, limit)?;
    stream.set_read_timeout(Some(WAIT))?;
    let mut channel = call(stream, secret)?;
    let time_ms = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .ok()
        .and_then(|now| now.as_millis().try_into().ok());
    let (name, addresses) = (own.name.clone(), own.addresses.clone());
    channel.ask(&DoorRequest {
        name,
        addresses,
        time_ms: time_ms.unwrap_or(0),
        ..DoorRequest::default()
    })
}

fn search(session: &mut Session, import: &Import, own: &Node) -> Result<Search, Failure> {
    let key = AuthKey::load(&paths::authkey()).map_err(|error| error.to_string())?;
    let address: IpAddr = own.addresses[0].parse().map_err(|_| "this host has no address")?;
    let others = import.cluster.nodes.iter().filter(|node| node.name != own.name);
    let mut peers: Vec<IpAddr> =
        others.filter_map(|node| resolve(node.addresses.first()?).into_iter().next()).collect();
    let local = machine::addresses();
    peers.retain(|peer| local.iter().all(|(_, own)| own != peer));
    let listen = || {
        TcpListener::bind((address, DEFAULT_PORT))
            .and_then(|it| it.set_nonblocking(true).map(|()| it))
    };
    let listener = listen()
        .map_err(|error| format!("cannot listen on {address}, port {DEFAULT_PORT}: {error}"))?;
    let _line = Progress::begin(&session.printer, "looking for the cluster on the other hosts");
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| answer_as_importer(&listener, &is_over));
        let outcome = poll_peers(&peers, address, key.bytes(), own);
        is_over.store(true, Ordering::Relaxed);
        outcome
    })
}

/// Answers with something that a member never says, which callers see as [`JoinError::Foreign`].
fn answer_as_importer(listener: &TcpListener, is_over: &AtomicBool) {
    while !is_over.load(Ordering::Relaxed) {
        let Ok((mut stream, _)) = listener.accept() else {
            sleep(POLL / 10);
            continue;
        };
        let _ = stream.set_read_timeout(Some(POLL * 5));
        let _ = stream
            .read_exact(&mut [0; GREETING])
            .and_then(|()| stream.write_all(&[0xff; GREETING]));
    }
}

fn poll_peers(
    peers: &[IpAddr],
    address: IpAddr,
    key: &[u8],
    own: &Node,
) -> Result<Search, Failure> {
    let (begin, mut importing) = (Instant::now(), BTreeSet::new());
    loop {
        let mut obstacle = None;
        for peer in peers {
            let reason = match ask(SocketAddr::new(*peer, DEFAULT_PORT), key, own, POLL * 5) {
                Ok(reply) if reply.trouble.is_empty() && !reply.key.is_empty() => {
                    return Ok(Search::Admitted(reply));
                }
                Ok(reply) if reply.trouble.is_empty() => {
                    "its release admits hosts only with a token".to_owned()
                }
                Ok(reply) => reply.trouble,
                Err(JoinError::Foreign) => {
                    importing.insert(*peer);
                    if *peer > address {
                        continue;
                    }
                    "it has not founded the cluster yet".to_owned()
                }
                Err(JoinError::Connection(_)) if !importing.contains(peer) => continue,
                Err(JoinError::Connection(_)) => "its daemon has not started".to_owned(),
                Err(JoinError::Unknown) => {
                    return Err(format!(
                        "{peer} is in a cluster with another key; nothing was changed"
                    )
                    .into());
                }
                Err(error) => error.to_string(),
            };
            obstacle = Some(format!("cannot join the cluster on {peer}: {reason}"));
        }
        match obstacle {
            Some(text) if begin.elapsed() >= WAIT || crm_client::sys::interrupted() => {
                return Err(text.into());
            }
            None if peers.is_empty() || begin.elapsed() >= LOOK => {
                return Ok(Search::Nobody { importing: importing.len() });
            }
            _ => sleep(POLL),
        }
    }
}

fn found(session: &mut Session, import: &Import, own: &Node, importing: usize) -> Outcome {
    let mut cluster = import.cluster.clone();
    cluster.nodes = vec![own.clone()];
    if !std::mem::take(&mut cluster.quorum_device).is_empty() {
        session.warn("the quorum disk is not used yet, since it has cman's format; without --apply, the import prints its section for cluster.conf");
    }
    let is_new_key = !paths::authkey().exists();
    if is_new_key {
        init::make_key(&paths::authkey())?;
    }
    init::make(&paths::cluster_conf(), 0o644, cluster.render().as_bytes())?;
    let earlier = state_entries();
    daemon::start_here(session).inspect_err(|_| {
        // What the daemon has written would block the next attempt.
        for path in state_entries().difference(&earlier) {
            let _ = std::fs::remove_dir_all(path).or_else(|_| std::fs::remove_file(path));
        }
        let _ = std::fs::remove_file(paths::cluster_conf());
        let _ = is_new_key.then(|| std::fs::remove_file(paths::authkey()));
    })?;
    start_at_boot(session);
    session.note(format!("{} is the first node of a new cluster, \"{}\"", own.name, cluster.name));
    // Hosts that start together must be in the first election together.
    let end = Instant::now() + WAIT / 2;
    while session.access.state(None)?.members.iter().filter(|it| it.online).count() <= importing
        && Instant::now() < end
    {
        sleep(POLL / 2);
    }
    Ok(())
}

fn start_at_boot(session: &mut Session) {
    daemon::start_at_boot(session);
    if !machine::has_systemd() || !daemon::has_unit() {
        session.warn("there is no crm.service, so nothing starts the cluster at boot; have the init system run 'crm cluster start'");
    }
}

fn enter(session: &mut Session, reply: &DoorReply, own: &Node) -> Outcome {
    if !reply.trouble.is_empty() {
        return Err(format!("the cluster did not admit this host: {}", reply.trouble).into());
    }
    let text = String::from_utf8_lossy(&reply.config).into_owned();
    let conf = ClusterConf::parse("cluster.conf", &text).map_err(|error| error.to_string())?;
    match AuthKey::load(&paths::authkey()) {
        Ok(key) if key.bytes() == &reply.key[..] => {}
        _ => init::make(&paths::authkey(), 0o600, &reply.key)?,
    }
    init::make(&paths::cluster_conf(), 0o644, text.as_bytes())?;
    daemon::start_here(session)?;
    start_at_boot(session);
    join::in_the_ring(session, &conf)?;
    session.note(format!("{} has joined the cluster \"{}\"", own.name, conf.totem.cluster_name));
    if own.votes == 1 {
        return Ok(());
    }
    let conf = conf_file::read_nodes()?;
    let mut nodes = conf.nodes.clone();
    nodes.iter_mut().filter(|node| node.name == own.name).for_each(|node| node.votes = own.votes);
    conf_file::set_nodes(session, &conf, &nodes)
}
