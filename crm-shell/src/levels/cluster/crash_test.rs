//! `cluster crash_test`: breaks this node's part of the cluster for real, and says what came of it.

use std::io::{BufRead as _, BufReader};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command as Process, Stdio};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crm_api::proto::{EventQuery, StateReply};
use crm_client::access::socket_path;
use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_language::message::Message;
use nix::sys::signal::{Signal, kill};
use nix::sys::socket::getsockopt;
use nix::sys::socket::sockopt::PeerCredentials;
use nix::unistd::Pid;

use crate::conf_file::on_corosync;
use crate::levels::cluster::fence_test;
use crate::progress::Progress;
use crate::session::{Call, Failure, Outcome, Session};
use crate::{conf_file, daemon};

/// How long a daemon that was killed may take to be back.
const BACK: Duration = Duration::from_secs(60);
/// How often `--kill-loop` kills it.
const TIMES: usize = 5;
/// How long the cluster may take to see and settle a cut.
const SEEN: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(50);

/// `cluster crash_test {--kill-crmd [--kill-loop] | --fence-node <node> | --split-brain-iptables}`
pub fn crash_test(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (mut what, mut node, mut times) = (None, None, 1);
    let mut words = call.arguments.iter();
    while let Some(word) = words.next() {
        match word.text.as_str() {
            "--kill-crmd"
            | "--kill-pacemakerd"
            | "--kill-corosync"
            | "--kill-sbd"
            | "--split-brain-iptables"
                if what.is_none() =>
            {
                what = Some(word.text.as_str());
            }
            "--fence-node" if what.is_none() => {
                what = Some("--fence-node");
                node = words.next().map(|name| name.text.clone());
            }
            "-l" | "--kill-loop" => times = TIMES,
            "-f" | "--force" => session.options.answer = Some(true),
            _ => return Err(call.usage()),
        }
    }
    match (what, node) {
        (None, _) | (Some("--fence-node"), None) => Err(call.usage()),
        (Some("--fence-node"), Some(node)) => {
            let state = session.access.state(None)?;
            if !state.members.iter().any(|member| member.name == node) {
                return Err(format!("there is no node '{node}'").into());
            }
            fence_test::for_real(session, &[node], &state.local_node)
        }
        (Some("--split-brain-iptables"), _) => cut_off(session),
        (Some("--kill-corosync"), _) if on_corosync::is_selected() => kill_corosync(session, times),
        // The daemon does the work of all the others.
        (Some(_), _) => kill_daemon(session, times),
    }
}

/// The process that listens on the socket of this node.
fn daemon() -> Option<Pid> {
    let socket = UnixStream::connect(socket_path()).ok()?;
    let pid = getsockopt(&socket, PeerCredentials).ok()?.pid();
    // It is 0 for a process in another namespace.
    (pid > 0).then(|| Pid::from_raw(pid))
}

/// Starts and stops on this node since a time.
fn disturbed(session: &mut Session, node: &str, since: Duration) -> Result<Vec<String>, Failure> {
    let query = EventQuery {
        since_ms: u64::try_from(since.as_millis()).unwrap_or_default(),
        kinds: vec!["operation".into()],
        nodes: vec![node.into()],
        limit: 1000,
        ..EventQuery::default()
    };
    // A new daemon has to make itself known to the fencing devices: that is no service.
    let cib = session.access.cib()?;
    let devices = cib.descendants().filter(|e| e.attr("class") == Some("stonith"));
    let devices: Vec<&str> = devices.filter_map(Element::id).collect();
    let events = session.access.events(&query)?.into_iter().filter(|event| {
        let name = event.resource.split(':').next().unwrap_or_default();
        !devices.contains(&name) && matches!(event.action.as_str(), "start" | "stop")
    });
    Ok(events.map(|event| event.text).collect())
}

/// Kills the daemon as a crash would, and looks whether it comes back and has left the services alone.
fn kill_daemon(session: &mut Session, times: usize) -> Outcome {
    let before = session.access.state(None)?;
    let node = before.local_node.clone();
    if !session.ask(&format!("Kill the daemon of {node} now")) {
        return Err("crash_test: not done without a confirmation (-y, or --force)".into());
    }
    // What the cluster is doing already would be blamed on the crash.
    daemon::wait_idle(session)?;
    let begun = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut last = before.incarnation.clone();
    for _ in 0..times {
        let pid = daemon().ok_or("the daemon's process is not found")?;
        kill(pid, Signal::SIGKILL)
            .map_err(|e| Failure::from(format!("the daemon ({pid}) cannot be killed: {e}")))?;
        let killed = Instant::now();
        last = back(session, &last)?;
        let ms = killed.elapsed().as_millis();
        session
            .printer
            .print(&format!("the daemon of {node} was killed, and is back after {ms} ms"));
    }
    let members = before.members.iter().filter(|m| m.online && !m.pending);
    daemon::wait_for_members(session, &members.map(|m| m.name.clone()).collect::<Vec<_>>())?;
    daemon::wait_idle(session)?;
    let changes = disturbed(session, &node, begun)?;
    if changes.is_empty() {
        session.printer.print("no service was started or stopped");
        return Ok(());
    }
    let error = Message::error(format!("services were disturbed: {}", changes.join("; ")));
    Err(match Properties::in_force(&session.access.cib()?).is_fencing_enabled() {
        true => error.help("'crm incident last' shows why").into(),
        false => error
            .help("without fencing, a node stops its services unless its daemon is back within the failure timeout")
            .into(),
    })
}

/// Kills the engine as a crash would. Nothing restarts it.
fn kill_corosync(session: &mut Session, times: usize) -> Outcome {
    if times > 1 {
        return Err(
            "crash_test: --kill-loop does not apply to Corosync, which is not restarted".into()
        );
    }
    let node = session.access.state(None)?.local_node;
    let pid = crm_lrm::neighbors::find("corosync").ok_or("Corosync's process is not found")?;
    if !session.ask(&format!("Kill Corosync on {node} now. The other nodes will fence {node}")) {
        return Err("crash_test: not done without a confirmation (-y, or --force)".into());
    }
    kill(Pid::from_raw(pid), Signal::SIGKILL)
        .map_err(|e| Failure::from(format!("Corosync ({pid}) cannot be killed: {e}")))?;
    session.printer.print(&format!(
        "Corosync on {node} was killed, so {node} leaves the cluster; run 'crm status' on another node to follow its fencing"
    ));
    Ok(())
}

/// Waits for another daemon than the one that was there; how it is called.
fn back(session: &mut Session, before: &str) -> Result<String, Failure> {
    let _line = Progress::begin(&session.printer, "waiting for the daemon");
    let end = Instant::now() + BACK;
    loop {
        match session.access.state(None) {
            Ok(state) if state.incarnation != before => return Ok(state.incarnation),
            _ if Instant::now() < end && !crm_client::sys::interrupted() => {
                std::thread::sleep(LOOK)
            }
            _ => {
                let text = format!("the daemon is not back after {} s", BACK.as_secs());
                return Err(Message::error(text).help("'crm cluster start' starts it").into());
            }
        }
    }
}

/// Drops what the ring sends and gets. The shell takes the rules away when its input ends, so also when this
/// program dies.
struct Cut(Child);

impl Cut {
    fn make(ports: &[u16]) -> Result<Cut, Failure> {
        let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
        let script = format!(
            "rules() {{ for tool in iptables ip6tables; do for chain in INPUT OUTPUT; do for port in {}; do\n\
             $tool -w $1 $chain -p udp --dport $port -j DROP || [ $tool = ip6tables ] || return 1\n\
             done; done; done; }}\n\
             if rules -I 2>&1; then echo cut; read end; fi\nrules -D > /dev/null 2>&1",
            ports.join(" ")
        );
        let child = Process::new("sh")
            .args(["-c", &script])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // Ctrl-C in this terminal must not leave the rules there.
            .process_group(0)
            .spawn();
        let mut child = child.map_err(|e| Failure::from(format!("sh: {e}")))?;
        let mut said = String::new();
        if let Some(output) = &mut child.stdout {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                if line == "cut" {
                    return Ok(Cut(child));
                }
                said = line;
            }
        }
        let _ = child.wait();
        Err(Message::error(format!("iptables does not cut this node off: {said}"))
            .help("it needs the package iptables, root, and a kernel with its tables")
            .into())
    }
}

impl Drop for Cut {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        let _ = self.0.wait();
    }
}

fn others(state: &StateReply) -> Vec<String> {
    let others = state.members.iter().filter(|m| m.online && m.name != state.local_node);
    others.map(|m| m.name.clone()).collect()
}

/// Cuts this node off from the others, and says who may act then.
fn cut_off(session: &mut Session) -> Outcome {
    let before = session.access.state(None)?;
    let (node, names) = (before.local_node.clone(), others(&before));
    if names.is_empty() {
        return Err(format!("{node} has no other node to be cut off from").into());
    }
    let question = format!("Cut {node} off from {}. One side will be fenced", names.join(", "));
    if !session.ask(&question) {
        return Err("crash_test: not done without a confirmation (-y, or --force)".into());
    }
    let conf = conf_file::read_nodes()?;
    let ports: Vec<u16> =
        conf.link_numbers().into_iter().map(|link| conf.totem.ports[link]).collect();
    let cut = Cut::make(&ports)?;
    let line = Progress::begin(&session.printer, format!("{node} is cut off"));
    let begun = Instant::now();
    let alone = loop {
        let state = session.access.state(None)?;
        if others(&state).is_empty() {
            break state;
        }
        if begun.elapsed() > SEEN || crm_client::sys::interrupted() {
            return Err("the cluster has not noticed that the ring is cut".into());
        }
        std::thread::sleep(LOOK);
    };
    drop(line);
    let ms = begun.elapsed().as_millis();
    let outcome = match alone.quorate {
        true if conf.quorum.two_node => {
            "has quorum, as has the other node: the first to fence the other takes over its services"
        }
        true => "has quorum: it fences the others, and then takes over their services",
        false => "has no quorum: it stops its services, and the others fence it",
    };
    session.printer.print(&format!("{node} was cut off; after {ms} ms it is alone and {outcome}"));
    // What follows from it is not cut short, and not waited for without end: this node may be reset meanwhile.
    let _ = session.access.state(Some(SEEN));
    drop(cut);
    daemon::wait_for_members(session, &names)?;
    session
        .printer
        .print(&format!("the cut has ended, and {node} is with {} again", names.join(", ")));
    Ok(())
}
