//! The cluster as a whole, on this node.

mod adopted_dlm;
pub mod compare;
pub(crate) mod continuation;
pub mod crash_test;
mod export;
pub mod fence_test;
pub mod geo;
pub mod health;
pub mod migrate;
mod notify;
pub mod remote;
pub(crate) mod state_disk;

use std::time::Duration;

use crm_api::proto::{Deaf, StateReply};
use crm_client::access::{Access, AccessError};
use crm_client::describe::ctime;
use crm_language::configuration::Configuration;
use crm_language::message::Message;
use serde::Serialize;
use serde_json::json;

use crate::daemon::{
    RESTART_WITHIN, has_ended, has_unit, idle_within, service, start_local, wait_for_members,
    wait_until_up,
};
use crate::lifecycle::targets::{Targets, is_local};
use crate::lifecycle::{key, power, rename, roll};
use crate::session::{Call, Failure, Outcome, Session};
use crate::setup::remote as remote_node;
use crate::table::{Action, Argument, Command};

const OTHERS: &str = "Without --all or a node name, it acts on this node. Other nodes are reached through ssh, one after the\n\
                      other. Nothing is changed unless all are reachable, and the first failure ends the command.";

/// Its commands.
pub const COMMANDS: &[Command] = &[
    Command::new(
        "status",
        "status",
        "the state of this node's daemon, the members and the links",
        (0, Some(0)),
        &[],
        Action::Run(status),
    ),
    Command::new(
        "start",
        "start [--all | --wait-for-all | <node> ...]",
        "start the cluster on this node, or on all nodes",
        (0, None),
        &[Argument::Node],
        Action::Run(start),
    )
    .help("--all starts the other nodes through ssh, and starts nothing unless all are reachable. With --wait-for-all this\n\
           node has no quorum, and so fences no node, until it has seen every node. Named nodes are started through ssh too."),
    Command::new(
        "stop",
        "stop [--all | <node>]",
        "stop the cluster on this node after moving its resources away, or on all nodes",
        (0, None),
        &[Argument::Node],
        Action::Run(stop),
    )
    .help("--all first stops all resources while the cluster has quorum, then all daemons. If a resource cannot be\nstopped, the cluster keeps running. A node name must be that of this node."),
    Command::new(
        "restart",
        "restart [--all | <node> ...]",
        "restart the daemon of this node, or of others; the resources keep running",
        (0, None),
        &[Argument::Node],
        Action::Run(restart),
    )
    .help(OTHERS),
    Command::new(
        "continue",
        "continue",
        "confirm that all offline nodes are powered off, and continue without them",
        (0, Some(0)),
        &[],
        Action::Run(continuation::continue_here),
    )
    .help("The online nodes get quorum, start the resources and accept commits, even if they are a minority."),
    Command::new(
        "wait_for_startup",
        "wait_for_startup [<seconds>]",
        "wait until the cluster answers and is idle",
        (0, Some(1)),
        &[],
        Action::Run(wait_for_startup),
    ),
    Command::new(
        "wait",
        "wait [<seconds>]",
        "wait until the cluster is idle",
        (0, Some(1)),
        &[],
        Action::Run(wait),
    ),
    Command::new(
        "health",
        "health [--fail-on {critical|warning|notice} | --nagios | upgrade]",
        "check the cluster for problems",
        // A plug-in has an exit status of its own for surplus arguments.
        (0, None),
        &[Argument::OneOf(&["--fail-on", "--nagios", "upgrade"]), Argument::OneOf(&["critical", "warning", "notice"])],
        Action::Run(health::health),
    )
    .help(health::HELP),
    Command::new(
        "notify",
        "notify [list | add <address or URL>... | remove <recipient>... | test]",
        "send mail or call a webhook when something fails",
        (0, None),
        &[Argument::OneOf(&["list", "add", "remove", "test"])],
        Action::Run(notify::notify),
    )
    .help(notify::HELP),
    Command::new(
        "init",
        "init [name=<cluster>] [node=<name>] [address=<ip>] [transport=knet|udpu|udp] [schema=pacemaker-3.9] [-g|-o <device> [-m <directory>]]",
        "make a cluster of this machine, and start it",
        (0, None),
        &[],
        Action::Run(crate::setup::init::init),
    ).unlisted(crate::setup::init::OPTIONS_OF_CRMSH)
    .help("A new cluster has the schema pacemaker-4.0 and decides as Pacemaker 3 does. pcs 0.11 and crmsh 4 need schema=pacemaker-3.9\nwhile the package pacemaker-common of Pacemaker 2 is installed; init detects that and chooses 3.9.\nThe options -y, -q, -u, -i <interface>, -n <cluster> and -t <transport> of crmsh are understood.\n-A <ip> adds the floating address admin-ip, which starts once fencing is configured or disabled.\n-g (GFS2) and -o (OCFS2) prepare a cluster file system on a shared disk, to be mounted at /srv/clusterfs or -m <directory>.\nThe device is not formatted; init prints the remaining steps.\nOn a node of a cluster with this name and the given settings, init succeeds and changes nothing."),
    Command::new(
        "token",
        "token [--remote [name=<node>]]",
        "make a one-time token with which another machine can join",
        (0, Some(2)),
        &[Argument::OneOf(&["--remote"])],
        Action::Run(crate::setup::join::token),
    )
    .help("With --remote the token admits only a remote node, so it cannot be exchanged for the cluster key.\nA name that has access roles needs a token that was made for it."),
    Command::new(
        "join",
        "join [--remote] <member>[:<port>] [--token <token>] [name=<name>] [address=<ip>[,<ip>]] [port=<port>]",
        "make this machine a node of a running cluster",
        (1, None),
        &[],
        Action::Run(crate::setup::join::join),
    ).unlisted("[-c|--cluster-node <host>] [-i|--interface <name>] [-q|--quiet] [--use-ssh-agent]")
    .help("'crm cluster token' on the member makes the token, which is good once and for half an hour. The member\ngives cluster.conf and the key, sealed with it; no ssh is needed, but the TCP port of the first link (5405).\nWithout --token, the token is fetched from the member with ssh.\nThe options -y, -q, -c <member> and -i <interface> of crmsh are understood.\nWith --remote this machine becomes a remote node: it runs resources, but has no vote and never gets the cluster key.\nMembers connect to its TCP port 3121, or to port=. 'cluster remove' revokes its certificate.\nOn a node of the member's cluster, join succeeds and changes nothing; it needs no token then."),
    Command::new(
        "delete",
        "delete <node>",
        "remove a node from the running cluster: its resources move and its daemon exits. Also named 'remove'",
        (1, None),
        &[Argument::Node],
        Action::Run(crate::setup::join::remove),
    ).unlisted("[-c|--cluster-node] [-q|--quiet]")
    .aliases(&["remove"])
    .help("The options -y, -q and -c <node> of crmsh are understood."),
    Command::new(
        "rename",
        "rename <name>",
        "give the running cluster another name",
        (1, Some(1)),
        &[],
        Action::Run(rename::cluster),
    ),
    Command::new(
        "rotate-key",
        "rotate-key",
        "replace the cluster key on all nodes while the cluster runs",
        (0, Some(0)),
        &[],
        Action::Run(key::rotate),
    )
    .aliases(&["rotate_key"])
    .help("Use it after removing a node. All nodes must be online. After an interruption, repeat the command."),
    Command::new(
        "roll",
        "roll [--reboot] [--timeout=<seconds>] -- <command> | roll --abort",
        "drain one node after the other and run a command on it, for example to install patches",
        (1, None),
        &[Argument::OneOf(&["--reboot", "--abort", "--"]), Argument::Any],
        Action::Run(roll::roll),
    )
    .help("For each node: checks that the others can carry its load, puts it in standby, runs the command as root, reboots\nit if asked, and waits until it is back and all resources run. Stops at the first problem; repeating the command\ncontinues there. Each step may take 30 minutes unless --timeout is given."),
    Command::new(
        "address",
        "address <node> <ip>[,<ip>]",
        "change the addresses of a node, one for each link, while the cluster runs",
        (2, Some(2)),
        &[Argument::Node],
        Action::Run(remote::address),
    )
    .help("Give the node its new address first. It is reached at both until the old one is gone."),
    Command::new(
        "run",
        "run <command> [--timeout=<seconds>] [<node> ...]",
        "run a command on all nodes, or on some",
        (1, None),
        &[Argument::Any, Argument::Node],
        Action::Run(remote::run),
    )
    .help("Quote the command. The daemons run it as root, for users who may write the whole configuration. The\n\
           default timeout is one minute."),
    Command::new(
        "copy",
        "copy <file> [<node> ...]",
        "copy a configuration file to the other nodes, or to some",
        (1, None),
        &[Argument::Any, Argument::Node],
        Action::Run(remote::copy),
    )
    .help("Only files that 'cluster diff' shows, and no keys. What was there before is replaced."),
    Command::new(
        "diff",
        "diff <file> [--checksum] [<node> ...]",
        "compare a configuration file of other nodes with that of this one",
        (1, None),
        &[Argument::Any, Argument::Node],
        Action::Run(compare::cluster_diff),
    ),
    Command::new(
        "enable",
        "enable [--now] [--all | <node> ...]",
        "start the cluster at boot; with --now, also start it at once",
        (0, None),
        &[Argument::Node],
        Action::Run(enable),
    )
    .help(OTHERS),
    Command::new(
        "disable",
        "disable [--now] [--all | <node> ...]",
        "do not start the cluster at boot; with --now, also stop it",
        (0, None),
        &[Argument::Node],
        Action::Run(disable),
    )
    .help(OTHERS),
    Command::new(
        "import",
        "import [--check] [--keep-corosync] [--replace] [--partition serve|wait] [<directory>]",
        "migrate this node's Pacemaker and Corosync cluster; resources keep running",
        (0, Some(6)),
        &[Argument::File],
        Action::Run(migrate::import),
    )
    .help("Run it on every node. It takes corosync.conf and the key from /etc/corosync, and the configuration from\n/var/lib/pacemaker/cib/cib.xml, or all three from a directory. The cluster begins in maintenance mode.\nWith --keep-corosync only Pacemaker is replaced: Corosync keeps running, and becomes the engine of the cluster.\nIf the cluster already has a different configuration, the differences are shown; --replace loads the CIB in its place.\nOne of two nodes without fencing takes over only with --partition serve, which lets both run everything in a network partition.\n--check changes nothing, and works while Pacemaker runs: it lists what the import will do and what will behave differently,\nand exits with 1 if something needs attention first."),
    Command::new(
        "export",
        "export [<directory>]",
        "write corosync.conf, the key and the configuration for Corosync and Pacemaker",
        (0, Some(1)),
        &[Argument::File],
        Action::Run(export::export),
    )
    .help("The reverse of 'import': the files are written to their standard locations, or into a directory."),
    Command::new(
        "backup",
        "backup <file>",
        "save cluster.conf, the keys, the configuration and the secrets in one file",
        (1, Some(1)),
        &[Argument::File],
        Action::Run(crate::setup::backup::backup),
    )
    .help("Only root can read the file. It replaces an earlier backup, but no other file."),
    Command::new(
        "restore",
        "restore [--dry-run] <file> [<node>=<ip>[,<ip>] ...]",
        "restore a backup, on the running cluster or on new machines",
        (1, None),
        &[Argument::File],
        Action::Run(crate::setup::backup::restore),
    )
    .help("On a running cluster it restores the configuration and the secrets; the nodes, the keys, holds such as standby, and\nthe records of agents stay. On new machines, run it on each, with the addresses that have changed; the cluster starts\nin maintenance mode. --dry-run validates the file and shows what would change."),
    Command::new(
        "geo-init",
        "geo-init --clusters \"<name>=<ip> <name>=<ip>\" [--tickets \"<ticket> ...\"] [--arbitrator <ip>] [--acquire-after <seconds>]",
        "set up the first site of a geo cluster, whose sites share tickets",
        (0, None),
        &[Argument::Any],
        Action::Run(geo::init),
    ).unlisted(geo::OPTIONS)
    .aliases(&["geo_init"])
    .help("Names are those of the clusters ('totem.cluster_name'); at its address each runs booth, which must be\ninstalled. It writes booth's files on all nodes of this cluster and makes the group g-booth."),
    Command::new(
        "geo-join",
        "geo-join --clusters \"<name>=<ip> <name>=<ip>\" [--cluster-node <host>]",
        "add this cluster to a geo cluster as a further site",
        (0, None),
        &[Argument::Any],
        Action::Run(geo::join),
    ).unlisted(geo::OPTIONS)
    .aliases(&["geo_join"])
    .help("With --cluster-node, ssh takes booth's files from a node of the first site. Without it, /etc/booth must have\nthem already."),
    Command::new(
        "geo-init-arbitrator",
        "geo-init-arbitrator [--cluster-node <host>]",
        "make this machine the arbitrator, whose vote decides between two sites",
        (0, None),
        &[Argument::Any],
        Action::Run(geo::arbitrator),
    ).unlisted(geo::OPTIONS)
    .aliases(&["geo_init_arbitrator"]),
    Command::new(
        "fence-test",
        "fence-test [--for-real] [<node>]",
        "verify that every node can be fenced",
        (0, Some(2)),
        &[Argument::Any],
        Action::Run(fence_test::fence_test),
    )
    .aliases(&["fence_test"])
    .help(
        "Every node queries the status and host list of the fence devices that it may run. No node is fenced. With \
         --for-real the nodes are reset one at a time, each after a confirmation.",
    ),
    Command::new(
        "crash_test",
        "crash_test {--kill-crmd [--kill-loop] | --fence-node <node> | --split-brain-iptables} [--force]",
        "inject a real failure on this node and report the result",
        (0, None),
        &[Argument::OneOf(&["--kill-crmd", "--fence-node", "--split-brain-iptables"])],
        Action::Run(crash_test::crash_test),
    )
    .aliases(&["crash-test"])
    .help("Each test asks for confirmation. --kill-crmd kills the daemon, which must come back without a service being\n\
           touched; --kill-pacemakerd and --kill-sbd mean the same. So does --kill-corosync, except on the Corosync engine, where it kills Corosync.\n\
           With --kill-loop it is killed after every restart, until this node is fenced.\n\
           --split-brain-iptables drops the packets of the ring on this node: one side is fenced. 'crm demo' shows all this on a\n\
           cluster of its own."),
];

fn status(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let state = session.access.state(None)?;
    if session.printer.json {
        let members: Vec<&str> = state.members.iter().map(|m| m.name.as_str()).collect();
        let value = json!({
            "cluster": state.cluster_name, "node": state.local_node,
            "coordinator": (!state.dc.is_empty()).then_some(&state.dc),
            "state": state.controller, "quorate": state.quorate, "idle": state.idle,
            "members": members, "troubles": state.troubles, "version": state.daemon_version,
            "quorum_device": state.device.as_ref().map(|device| json!({
                "says": device.says, "in_trouble": device.in_trouble, "since_ms": device.since_ms,
            })),
            "links": links(&state).collect::<Vec<_>>(),
            "deaf": deaf(&state).collect::<Vec<_>>(),
        });
        return session.printer.print_json(&value);
    }
    let mut out = format!("cluster {} on {}\n", state.cluster_name, state.local_node);
    let dc = if state.dc.is_empty() { "none yet" } else { &state.dc };
    out.push_str(&format!("coordinator: {dc} ({})\n", state.controller));
    out.push_str(&format!("quorum: {}\n", if state.quorate { "yes" } else { "no" }));
    if let Some(device) = &state.device {
        let since = ctime(i64::try_from(device.since_ms / 1000).unwrap_or_default());
        out.push_str(&format!("quorum device {} (since {since})\n", device.says));
    }
    let named = |online: bool| -> Vec<&str> {
        let all = state.members.iter().filter(|m| m.online == online);
        all.map(|m| m.name.as_str()).collect()
    };
    out.push_str(&format!("members: {}\n", named(true).join(", ")));
    if !named(false).is_empty() {
        out.push_str(&format!("not in the ring: {}\n", named(false).join(", ")));
    }
    for link in links(&state) {
        out.push_str(&format!("link {link}\n"));
    }
    for Deaf { node, to } in state.ring.iter().flat_map(|ring| &ring.deaf) {
        out.push_str(&format!("{node} receives no packets from {to}\n"));
    }
    for trouble in &state.troubles {
        out.push_str(&format!("trouble: {trouble}\n"));
    }
    session.printer.print(&out);
    Ok(())
}

/// A link to another node, as this one sees it.
#[derive(Serialize)]
struct Link<'a> {
    node: &'a str,
    link: usize,
    up: bool,
    /// There and back.
    round_trip_ms: Option<f64>,
    asked: u64,
    lost: u64,
    multicast: bool,
}

impl std::fmt::Display for Link<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let state = if self.up { "up" } else { "down" };
        write!(f, "{} to {}: {state}", self.link, self.node)?;
        if self.multicast {
            write!(f, ", multicast works")?;
        }
        if let Some(ms) = self.round_trip_ms.filter(|_| self.up) {
            write!(f, ", {ms:.2} ms round trip")?;
        }
        match self.asked {
            0 => Ok(()),
            asked => write!(f, ", {} of {asked} probes lost", self.lost),
        }
    }
}

fn links(state: &StateReply) -> impl Iterator<Item = Link<'_>> {
    let peers = state.ring.iter().flat_map(|ring| &ring.peers);
    // The daemon lists the links in use; their numbers may have gaps.
    let numbers =
        crate::conf_file::read_nodes().map(|conf| conf.link_numbers()).unwrap_or_default();
    peers.flat_map(move |peer| {
        let numbers = numbers.clone();
        peer.links.iter().enumerate().map(move |(index, link)| Link {
            node: &peer.name,
            link: numbers.get(index).copied().unwrap_or(index),
            up: link.up,
            round_trip_ms: link.round_trip_us.map(|us| us as f64 / 1000.0),
            asked: link.asked,
            multicast: link.multicast,
            lost: link.lost,
        })
    })
}

fn deaf(state: &StateReply) -> impl Iterator<Item = serde_json::Value> {
    let all = state.ring.iter().flat_map(|ring| &ring.deaf);
    all.map(|deaf| json!({ "node": deaf.node, "to": deaf.to }))
}

/// Refuses to stop another node: the questions and warnings of a stop would not reach the user.
fn only_here(session: &mut Session, call: &Call<'_>) -> Outcome {
    for (at, word) in call.texts().iter().enumerate() {
        if !is_local(session, word) {
            let name = if call.command.name == "disable" { "disable --now" } else { "stop" };
            let text = format!("{name}: works only on this node, not on '{word}'");
            let help = format!("run it there: ssh NODE crm cluster {name}");
            return Err(Message::error(text).at(call.place(at)).help(help).into());
        }
    }
    Ok(())
}

fn start(session: &mut Session, call: &Call<'_>) -> Outcome {
    match call.texts().as_slice() {
        [word] if word == "--all" => power::start_all(session),
        [word] if word == "--wait-for-all" => start_local(session, true),
        [] if remote_node::is_joined() => remote_node::start(session),
        _ => {
            let targets = Targets::read(session, call)?;
            if targets.is_whole_cluster {
                return power::start_all(session);
            }

            let has_local = targets.has_local;
            targets.start_others(session)?;
            if has_local { start_local(session, false) } else { Ok(()) }
        }
    }
}

/// How long resources may take to leave a node that stops. Pacemaker's unit gives them the same.
const STOP_WITHIN: Duration = Duration::from_secs(30 * 60);

fn stop(session: &mut Session, call: &Call<'_>) -> Outcome {
    if call.texts() == ["--all"] {
        return power::stop_all(session);
    }
    only_here(session, call)?;
    if remote_node::is_joined() {
        return remote_node::stop_daemon(session);
    }
    let before = match session.access.state(None) {
        Ok(state) => state,
        Err(AccessError::NoDaemon { .. }) => {
            session.note("the cluster is stopped here already");
            if crate::daemon::has_left_resources() {
                session.warn(
                    "the daemon has exited without handing over its resources, so they may still run here, and this \
                     node may be fenced: run 'crm cluster start', then stop it again",
                );
            }
            return Ok(());
        }
        Err(error) => return Err(error.into()),
    };
    let groups = before.groups_on(&before.local_node).join(", ");
    if !groups.is_empty() && !session.options.force {
        refuse_in_maintenance(&Configuration::new(&session.access.cib()?), &groups)?;
    }
    let ends_quorum = takes_the_quorum(&mut *session.access, &before)?;
    let shutdown = crm_client::Planned::Shutdown { node: &before.local_node, ends_quorum };
    crate::request::with_client(session, |client| client.guard(shutdown, STOP_WITHIN))?;
    let left = power::left_running(session, &before);
    crate::daemon::stop(session, &before, STOP_WITHIN)?;
    if !left.is_empty() {
        session.warn(format!(
            "not managed by the cluster, and left running on {}: {}",
            before.local_node,
            left.join(", ")
        ));
    }
    Ok(())
}

/// Whether the members that stay when this one goes lose the quorum, and mind.
pub(crate) fn takes_the_quorum(
    access: &mut dyn Access,
    state: &StateReply,
) -> Result<bool, Failure> {
    if state.needed_for_quorum != Some(true) {
        return Ok(false);
    }
    let cib = access.cib()?;
    let configuration = Configuration::new(&cib);
    // In maintenance mode nothing is stopped, whoever has the quorum.
    Ok(!configuration.properties().ignores_quorum()
        && !configuration.properties().is_in_maintenance()
        && !crm_client::problems::manages_nothing(state))
}

fn restart(session: &mut Session, call: &Call<'_>) -> Outcome {
    let targets = Targets::read(session, call)?;
    targets.run_on_others(session, "restart")?;
    if targets.has_local { restart_here(session) } else { Ok(()) }
}

fn restart_here(session: &mut Session) -> Outcome {
    if remote_node::is_joined() {
        return remote_node::stop_daemon(session).and_then(|()| remote_node::start(session));
    }
    let before = session.access.state(None)?;
    let changed_key = key::changed_files(session, std::slice::from_ref(&before.local_node)).pop();
    if let Some(problem) =
        changed_key.filter(|_| !session.options.force && before.members.len() > 1)
    {
        return Err(Message::error(format!(
            "not restarted, because it could not rejoin: {problem}"
        ))
        .help("'crm cluster rotate-key' installs a new key on all nodes; -F restarts anyway")
        .into());
    }
    if takes_the_quorum(&mut *session.access, &before)?
        && !session.ask("Meanwhile the others have no quorum, and all resources stop. Restart")
    {
        let text =
            "not restarted: meanwhile the others would have no quorum, and all resources stop";
        return Err(Message::error(text)
            .help("bring the missing nodes or the witness back first, or run 'crm maintenance on', which keeps the resources running; -F restarts anyway")
            .into());
    }
    continuation::allows_restart(session, &before)?;
    state_disk::allows_restart(session)?;
    crate::unit::drop_ins::allows_restart(session)?;
    session.access.shutdown(Some(RESTART_WITHIN))?;
    // What an agent is doing runs to its end first.
    if !has_ended(session, &before.incarnation, RESTART_WITHIN / 2) {
        return Err("the daemon has not exited yet: an agent is still running (see 'crm status'). It exits when the \
                    agent finishes; then start it with 'crm cluster start'"
            .into());
    }
    if session.access.state(None).is_err() {
        start_local(session, false)?;
    }
    let members = before.members.into_iter().filter(|m| m.online && !m.pending);
    wait_for_members(session, &members.map(|m| m.name).collect::<Vec<_>>())
}

fn seconds(call: &Call<'_>, default: u64) -> Result<Duration, Failure> {
    let Some(word) = call.get(0) else { return Ok(Duration::from_secs(default)) };
    word.parse().map(Duration::from_secs).map_err(|_| {
        Message::error(format!("expected a number of seconds, found '{word}'"))
            .at(call.place(0))
            .into()
    })
}

fn wait_for_startup(session: &mut Session, call: &Call<'_>) -> Outcome {
    let limit = seconds(call, 120)?;
    wait_until_up(session, limit, || Ok(()))?;
    idle_within(session, limit)
}

fn wait(session: &mut Session, call: &Call<'_>) -> Outcome {
    let limit = seconds(call, 120)?;
    let left = crate::daemon::wait_for_unit(session, limit);
    idle_within(session, left)
}

/// Whether the daemon starts with the system is the service manager's business.
fn boot(action: &str) -> Outcome {
    if remote_node::is_joined() {
        return remote_node::systemctl(action);
    }
    if has_unit() {
        return service(action);
    }
    let own = std::env::current_exe().unwrap_or_else(|_| "crm".into());
    Err(Message::error(format!("{action}: the system has no unit crm.service"))
        .help(format!(
            "write /etc/systemd/system/crm.service, with 'ExecStart={} crmd', or have your init system run 'crm \
             cluster start'",
            own.display()
        ))
        .into())
}

/// `enable` or `disable`. With `--now`, `at_once` comes first, so that its refusal leaves everything unchanged.
fn set_boot(
    session: &mut Session,
    call: &Call<'_>,
    at_once: fn(&mut Session, &Call<'_>) -> Outcome,
) -> Outcome {
    let mut arguments = call.arguments.to_vec();
    arguments.retain(|word| word.text != "--now");
    let is_immediate = arguments.len() < call.arguments.len();
    let call = &Call { arguments: &arguments, ..*call };
    let targets = Targets::read(session, call)?;

    if is_immediate {
        targets.require_ssh(session, &format!("crm cluster {} --now", call.command.name))?;
        at_once(session, call)?;
    }
    targets.run_on_others(session, call.command.name)?;
    if targets.has_local { boot(call.command.name) } else { Ok(()) }
}

fn enable(session: &mut Session, call: &Call<'_>) -> Outcome {
    set_boot(session, call, start)
}

fn disable(session: &mut Session, call: &Call<'_>) -> Outcome {
    set_boot(session, call, stop)
}

/// In maintenance mode a stop leaves the resources running. A node that leaves while it is in these process groups,
/// such as those of DLM, gets fenced.
fn refuse_in_maintenance(configuration: &Configuration, groups: &str) -> Outcome {
    if !configuration.properties().is_in_maintenance() {
        return Ok(());
    }
    let text = format!(
        "not stopped: in maintenance mode {groups} would stay in use, and this node would be fenced"
    );
    Err(Message::error(text).help("end maintenance mode first, or use -F").into())
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;
    use crm_core::model::properties::written;

    use super::{Configuration, refuse_in_maintenance};

    #[test]
    fn a_node_in_a_process_group_does_not_stop_in_maintenance_mode_however_it_is_spelled() {
        let is_refused = |value| {
            let mut cib = parse("<cib><configuration/></cib>").unwrap();
            written::set(&mut cib, "maintenance-mode", value);
            refuse_in_maintenance(&Configuration::new(&cib), "dlm:controld").is_err()
        };
        assert_eq!(["true", "yes", "On", "1"].map(Some).map(is_refused), [true; 4]);
        assert_eq!([Some("no"), None].map(is_refused), [false; 2]);
    }
}
