//! The background process that owns a lab and serves requests on its socket.

use std::io::{BufRead, BufReader};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, mpsc};

use crm_lab::Isolation;
use crm_shell::demo::{Console, Controls};
use serde_json::{Value, json};

use crate::chaos::{self, faults};
use crate::cluster::{Cluster, Progress};
use crate::connection::{self, KEEP};
use crate::protocol::{self, Fencing, Reply, Request, Setup};
use crate::{Result, node};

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
    tasks: mpsc::Sender<Task>,
}

/// Runs a lab until it is taken down, or until standard input ends without the line [`KEEP`].
pub fn serve(socket: &Path, setup: Setup, console: &mut dyn Console) -> Result<ExitCode> {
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
    let server = Arc::new(Server { cluster, busy: Mutex::default(), tasks: tasks.clone() });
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
        let url = url.get_or_insert_with(|| console.serve(Controls::new(lab.clone(), None)));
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
        input: &mut dyn BufRead,
        say: Progress<'_>,
    ) -> Result<Value> {
        let cluster = &self.cluster;
        Ok(match request {
            Request::Status => json!(cluster.status()),
            Request::Overview => json!(cluster.run(&["crm", "status"])?),
            Request::HasResources => json!(cluster.has_resources()?),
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
            Request::Wait { seconds } => json!(cluster.wait(seconds, say)?),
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
                self.change(change, input, say)?
            }
        })
    }

    fn change(
        &self,
        request: Request,
        input: &mut dyn BufRead,
        say: Progress<'_>,
    ) -> Result<Value> {
        let (cluster, lab) = (&self.cluster, &*self.cluster.lab);
        let each = |names: &[String], done: &str, act: &dyn Fn(&str) -> crm_lab::Result<()>| {
            cluster.check(names)?;
            names.iter().try_for_each(|name| act(name))?;
            say(format!("{done}: {}", names.join(", ")))
        };
        match request {
            Request::Chaos(options) => return Ok(json!(chaos::run(cluster, &options, say)?)),
            Request::Load(rehearsal) => cluster.load(rehearsal, say)?,
            Request::Upgrade { nodes, bytes } => {
                let nodes = if nodes.is_empty() { &cluster.setup.nodes } else { &nodes };
                cluster.check(nodes)?;
                nodes.iter().try_for_each(|name| cluster.check_running(name))?;
                cluster.install(nodes, input, bytes)?;
                cluster.restart(nodes, say)?;
            }
            Request::Crash(names) => each(&names, "crashed", &|name| lab.power_off(name))?,
            Request::PowerOn(names) => each(&names, "powered on", &|name| lab.power_on(name))?,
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
                say("all nodes are connected, and the fence devices work".into())?;
            }
            Request::Fencing(fencing) => cluster.set_fencing(fencing),
            Request::Fail { resource, node } => {
                cluster.check(&node)?;
                let chosen = cluster.nodes().filter(|n| node.as_ref().is_none_or(|node| node == n));
                let failed: Vec<_> = chosen.filter(|n| faults::fail(lab, n, &resource)).collect();
                if failed.is_empty() {
                    let place = node.as_deref().unwrap_or("any node");
                    return Err(format!(
                        "no stand-in named {resource} runs on {place}; 'crm lab status' lists them"
                    )
                    .into());
                }
                let failed = failed.join(", ");
                say(format!("{resource} has failed on {failed}; its next monitor will notice"))?;
            }
            other => return Err(format!("{other:?} does not change the lab").into()),
        }
        Ok(Value::Null)
    }
}
