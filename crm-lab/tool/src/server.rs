//! The background process that owns a lab and serves requests on its socket.

use std::io::BufReader;
use std::os::fd::AsRawFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};

use crm_lab::Isolation;
use crm_web::Console;
use nix::sys::socket::{MsgFlags, recv};
use serde_json::{Value, json};

use crate::chaos::{self, faults};
use crate::cluster::{Cluster, Progress};
use crate::connection::{self, KEEP};
use crate::controls::LabControls;
use crate::protocol::{self, Fencing, Reply, Request, Setup};
use crate::{Result, failures, node};

/// What only the main thread can do.
enum Task {
    /// Start the console, and send back its URL.
    Console(mpsc::Sender<std::result::Result<String, String>>),
    Exit,
}

struct Server {
    cluster: Cluster,
    /// Held by a request that changes the lab.
    busy: Mutex<()>,
    /// Whether `busy` is held, for requests that must not take it.
    is_changing: AtomicBool,
    tasks: mpsc::Sender<Task>,
}

/// Runs a lab until it is taken down, or until standard input ends without the line [`KEEP`].
pub fn serve(socket: &Path, setup: Setup, console: &mut Console) -> Result<ExitCode> {
    // Leave the terminal. It fails harmlessly in a process that already leads a session.
    let _ = nix::unistd::setsid();
    let port = setup.port;
    console.listen(port).map_err(|e| format!("cannot open port {port} for the console: {e}"))?;
    if let Isolation::Ended(code) = crm_lab::isolate()? {
        connection::remove_files(socket);
        return Ok(code);
    }
    let listener = UnixListener::bind(socket)
        .map_err(|error| format!("cannot listen on {}: {error}", socket.display()))?;
    let (tasks, queue) = mpsc::channel();
    let cluster = Cluster::start(setup)?;
    let lab = cluster.lab.clone();
    let (busy, is_changing) = Default::default();
    let server = Arc::new(Server { cluster, busy, is_changing, tasks: tasks.clone() });
    std::thread::spawn(move || {
        if std::io::stdin().lines().next().is_none_or(|line| !line.is_ok_and(|line| line == KEEP)) {
            let _ = tasks.send(Task::Exit);
        }
    });
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let server = server.clone();
            // Without a thread the connection is closed, which the command reports.
            let _ = std::thread::Builder::new().spawn(move || server.answer(&stream));
        }
    });
    let mut url = None;
    while let Ok(Task::Console(reply)) = queue.recv() {
        let url = url.get_or_insert_with(|| console.serve(LabControls::new(lab.clone(), None)));
        let _ = reply.send(url.clone());
    }
    Ok(ExitCode::SUCCESS)
}

impl Server {
    fn answer(&self, stream: &UnixStream) {
        let mut input = BufReader::new(stream);
        let progress = |line| protocol::send(stream, &Reply::Progress(line));
        let outcome = protocol::receive(&mut input).and_then(|request| match request {
            Some(request) => self.handle(request, &mut input, &progress),
            None => Ok(Value::Null),
        });
        let reply = outcome.map_or_else(|error| Reply::Failed(error.to_string()), Reply::Done);
        // The command may have been interrupted.
        let _ = protocol::send(stream, &reply);
    }

    fn handle(
        &self,
        request: Request,
        input: &mut BufReader<&UnixStream>,
        say: Progress<'_>,
    ) -> Result<Value> {
        let cluster = &self.cluster;
        Ok(match request {
            Request::Status => json!(cluster.status()),
            Request::Overview => json!(cluster.run(&["crm", "status"])?),
            Request::HasResources => json!(cluster.has_resources()?),
            Request::Roles => json!(cluster.roles()),
            Request::Enter(name) => {
                cluster.check(&name)?;
                let name = name.as_deref().map_or_else(|| cluster.any_node(), Ok)?;
                cluster.check_running(name)?;
                json!(cluster.lab.first_process(name)?)
            }
            Request::Console => {
                let (reply, url) = mpsc::channel();
                self.tasks.send(Task::Console(reply))?;
                json!(url.recv()??)
            }
            Request::Log(name) => {
                cluster.check([&name])?;
                json!(node::log(&cluster.lab, &name))
            }
            Request::Wait { seconds } => {
                json!(cluster.wait_for("the cluster to settle", seconds, say, || {
                    Ok(!self.is_changing.load(Ordering::SeqCst)
                        && failures::are_noticed(cluster)
                        && cluster.is_settled())
                })?)
            }
            Request::Down => json!(self.tasks.send(Task::Exit)?),
            change => {
                let _busy = match self.busy.try_lock() {
                    Ok(guard) => guard,
                    Err(std::sync::TryLockError::Poisoned(guard)) => guard.into_inner(),
                    Err(std::sync::TryLockError::WouldBlock) => {
                        return Err("another 'crm lab' command is changing the lab; \
                                    try again when it has finished"
                            .into());
                    }
                };
                self.is_changing.store(true, Ordering::SeqCst);
                let outcome = self.change(change, input, say);
                self.is_changing.store(false, Ordering::SeqCst);
                outcome?
            }
        })
    }

    fn change(
        &self,
        request: Request,
        input: &mut BufReader<&UnixStream>,
        say: Progress<'_>,
    ) -> Result<Value> {
        let (cluster, lab) = (&self.cluster, &*self.cluster.lab);
        let each = |names: &[String], done: &str, act: &dyn Fn(&str) -> crm_lab::Result<()>| {
            if names.is_empty() {
                return Ok(());
            }
            cluster.check(names)?;
            names.iter().try_for_each(|name| act(name))?;
            say(format!("{done}: {}", names.join(", ")))
        };
        match request {
            Request::Chaos(options) => {
                let socket = input.get_ref().as_raw_fd();
                let flags = MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT;
                let is_interrupted = || recv(socket, &mut [0], flags) == Ok(0);
                return Ok(json!(chaos::run(cluster, &options, say, &is_interrupted)?));
            }
            Request::Load(rehearsal) => cluster.load(rehearsal, say)?,
            Request::Upgrade { nodes, bytes } => {
                let nodes = if nodes.is_empty() { &cluster.setup.nodes } else { &nodes };
                cluster.check(nodes)?;
                nodes.iter().try_for_each(|name| cluster.check_running(name))?;
                cluster.install(nodes, input, bytes)?;
                cluster.restart(nodes, say)?;
            }
            Request::Crash(names) => {
                cluster.check(&names)?;
                let (on, off): (Vec<_>, Vec<_>) =
                    names.into_iter().partition(|name| lab.is_on(name));
                each(&on, "crashed", &|name| lab.power_off(name))?;
                each(&off, "already off", &|_| Ok(()))?;
            }
            Request::PowerOn(names) => {
                cluster.check(&names)?;
                let (on, off): (Vec<_>, Vec<_>) =
                    names.into_iter().partition(|name| lab.is_on(name));
                each(&off, "powered on", &|name| lab.power_on(name))?;
                each(&on, "already on", &|_| Ok(()))?;
            }
            Request::Pause(names) => {
                cluster.check(&names)?;
                names.iter().try_for_each(|name| cluster.check_running(name))?;
                each(&names, "paused", &|name| lab.set_paused(name, true))?;
            }
            Request::Resume(names) => {
                cluster.check(&names)?;
                if let Some(name) = names.iter().find(|name| !lab.is_paused(name)) {
                    return Err(format!("{name} is not paused; it may have been fenced").into());
                }
                each(&names, "resumed", &|name| lab.set_paused(name, false))?;
            }
            Request::Partition(names) => {
                if cluster.nodes().all(|node| names.iter().any(|name| name == node)) {
                    return Err("name only the nodes of one side of the partition".into());
                }
                let partition = faults::unused_partition(lab);
                let separate = |name: &str| lab.set_partition(name, partition);
                each(&names, "separated from the other nodes", &separate)?;
            }
            Request::Heal => {
                cluster.nodes().try_for_each(|name| lab.reconnect(name))?;
                cluster.set_fencing(Fencing::Works);
                failures::cancel(cluster);
                say("all nodes are connected, and the fence devices work".into())?;
            }
            Request::Fencing(fencing) => {
                cluster.set_fencing(fencing);
                say(fencing.describe().into())?;
            }
            Request::Fail { resource, node, action } => {
                failures::fail(cluster, &resource, node.as_ref(), action, say)?;
            }
            other => return Err(format!("{other:?} does not change the lab").into()),
        }
        Ok(Value::Null)
    }
}
