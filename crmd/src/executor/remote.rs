//! Executes operations on remote and guest nodes. Each link is a task, so none costs a thread or blocks the main loop.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crm_lrm::operation::Operation;
use crm_lrm::{Lrm, Metadata};
use crm_remote::client::{Client, CredentialSource, Proxy};
use crm_remote::link::{Command, Event, Target};
use crmd_core::controller::Input;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// Events of all links that may wait for the main loop.
const QUEUE: usize = 1024;
/// How long a result waits for the metadata of its agent.
const METADATA_TIMEOUT: Duration = Duration::from_secs(2);

struct Link {
    /// The coordinator's `batch-limit` bounds this queue.
    commands: mpsc::UnboundedSender<Command>,
    task: JoinHandle<()>,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The links of this member.
pub struct Remotes {
    client: Client,
    lrm: Lrm,
    /// By node.
    links: BTreeMap<String, Link>,
    inputs: (mpsc::Sender<Input>, mpsc::Receiver<Input>),
}

impl Remotes {
    /// The protocol has no request for metadata, so `lrm` asks this member's copy of an agent.
    pub fn new(proxy: Arc<dyn Proxy>, credentials: Arc<dyn CredentialSource>, lrm: Lrm) -> Remotes {
        let client = Client { proxy, credentials };
        Remotes { client, lrm, links: BTreeMap::new(), inputs: mpsc::channel(QUEUE) }
    }

    /// Carries out a command of the controller.
    pub fn perform(&mut self, node: String, command: Command) {
        match command {
            Command::Connect(target) => self.open(node, *target, false),
            Command::Probe(target) => self.open(node, *target, true),
            Command::Disconnect => _ = self.links.remove(&node),
            // If the link has ended, its last event is on its way.
            other => _ = self.links.get(&node).map(|link| link.commands.send(other)),
        }
    }

    /// The next event of any link. Cancel-safe.
    pub async fn recv(&mut self) -> Option<Input> {
        self.inputs.1.recv().await
    }

    /// The next event, if one is waiting.
    pub fn try_recv(&mut self) -> Option<Input> {
        self.inputs.1.try_recv().ok()
    }

    /// Closes all links. The resources on their nodes keep running.
    pub fn shut_down(&mut self) {
        self.links.clear();
    }

    fn open(&mut self, node: String, target: Target, is_probe: bool) {
        let (client, lrm, inputs) = (self.client.clone(), self.lrm.clone(), self.inputs.0.clone());
        let (commands, mut from_controller) = mpsc::unbounded_channel();
        let task = tokio::spawn(async move {
            let input =
                |event| Input::Remote { node: target.node.clone(), link: target.link, event };
            if is_probe {
                let _ = inputs.send(input(client.probe(&target).await)).await;
                return;
            }
            let (to_client, commands) = mpsc::unbounded_channel();
            let (events, mut from_client) = mpsc::channel(64);
            let pass_commands = async {
                while let Some(command) = from_controller.recv().await {
                    let _ = to_client.send(with_reload_action(&lrm, command).await);
                }
            };
            let pass_events = async {
                while let Some(event) = from_client.recv().await {
                    let _ = inputs.send(input(with_metadata(&lrm, event).await)).await;
                }
            };
            let run = async { tokio::join!(client.run(&target, commands, events), pass_events) };
            tokio::select! {
                _ = run => {}
                () = pass_commands => {}
            }
        });
        self.links.insert(node, Link { commands, task });
    }
}

/// An agent that only the remote host has runs all the same, but cannot be reloaded.
async fn metadata(lrm: &Lrm, operation: &Operation) -> Option<Arc<Metadata>> {
    if operation.agent.class != "ocf" {
        return None;
    }
    // A task of its own fills the cache even if this link stops waiting.
    let (lrm, agent) = (lrm.clone(), operation.agent.clone());
    let asked = tokio::spawn(async move { lrm.metadata(&agent).await });
    tokio::time::timeout(METADATA_TIMEOUT, asked).await.ok()?.ok()?.ok()
}

/// Agents from before OCF 1.1 call `reload-agent` `reload`.
async fn with_reload_action(lrm: &Lrm, mut command: Command) -> Command {
    if let Command::Execute(operation) = &mut command
        && operation.action == "reload-agent"
        && let Some(action) = metadata(lrm, operation).await.and_then(|m| m.reload_action())
    {
        operation.action = action.into();
    }
    command
}

/// Adds the metadata to a result that the scheduler compares with the configuration.
async fn with_metadata(lrm: &Lrm, mut event: Event) -> Event {
    if let Event::Result(result) = &mut event
        && result.exit.is_running()
        && !matches!(result.operation.action.as_str(), "stop" | "notify" | "migrate_to")
    {
        result.metadata = metadata(lrm, &result.operation).await;
    }
    event
}
