//! Asking agents for their meta-data.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use super::{Action, Metadata, parse};
use crate::agents::{Agent, Interface};
use crate::calls::Surroundings;
use crate::operation::AgentName;
use crate::process::{self, Abort, Command, Ending, Limits, Program};

/// How long an agent may think about who it is.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Why there is no meta-data.
#[derive(Debug, thiserror::Error)]
pub enum MetadataError {
    /// No agent answers.
    #[error(transparent)]
    Agent(#[from] crate::agents::AgentError),
    /// The agent ran and failed.
    #[error("`{name}` has no usable meta-data: {reason}")]
    Failed {
        /// Who.
        name: AgentName,
        /// Why.
        reason: String,
    },
}

/// Meta-data of agents, asked for once per version of the agent's file.
#[derive(Debug, Default)]
pub struct Cache {
    known: Mutex<BTreeMap<AgentName, (Stamp, Arc<Metadata>)>>,
}

type Stamp = (PathBuf, Option<SystemTime>, u64);

impl Cache {
    /// The meta-data of an agent. It is run where the cache has nothing of this file.
    pub async fn get(
        &self,
        agent: &Agent,
        around: &Surroundings,
        name: &AgentName,
    ) -> Result<Arc<Metadata>, MetadataError> {
        let stamp = stamp(agent);
        if let Some(metadata) = self.find(name, &stamp) {
            return Ok(metadata);
        }
        // Rare, and large beside everything that it is a part of.
        let metadata = Arc::new(Box::pin(fetch(agent, around, name)).await?);
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        known.insert(name.clone(), (stamp, Arc::clone(&metadata)));
        Ok(metadata)
    }

    /// The meta-data of this agent, if it was asked and its file is as it was then.
    pub fn known(&self, agent: &Agent, name: &AgentName) -> Option<Arc<Metadata>> {
        self.find(name, &stamp(agent))
    }

    fn find(&self, name: &AgentName, stamp: &Stamp) -> Option<Arc<Metadata>> {
        let known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        known.get(name).filter(|(seen, _)| seen == stamp).map(|(_, meta)| Arc::clone(meta))
    }
}

fn stamp(agent: &Agent) -> Stamp {
    let metadata = std::fs::metadata(&agent.program).ok();
    let changed = metadata.as_ref().and_then(|metadata| metadata.modified().ok());
    (agent.program.clone(), changed, metadata.map_or(0, |metadata| metadata.len()))
}

/// Lets an agent say something of itself: what it prints when called with these words and this input.
///
/// # Errors
/// It fails or takes too long. One that prints a description and fails all the same is believed.
pub async fn ask(
    agent: &Agent,
    around: &Surroundings,
    name: &AgentName,
    words: &[&str],
    stdin: &[u8],
) -> Result<String, MetadataError> {
    let mut env = around.environment();
    env.insert("OCF_ROOT".into(), around.ocf_root.clone().into_os_string());
    env.insert("OCF_RESOURCE_TYPE".into(), name.kind.clone().into());
    // Agents make defaults of it (the names of their files); as a resource of its own name would.
    env.insert("OCF_RESOURCE_INSTANCE".into(), name.kind.clone().into());
    let mut command = Command {
        program: agent.program.clone(),
        arg0: agent.built_in.then(|| "crm".into()),
        args: agent.args.clone(),
        env,
        stdin: stdin.to_vec(),
    };
    command.args.extend(words.iter().map(OsString::from));
    let limits = Limits { timeout: TIMEOUT, kill_grace: TIMEOUT / 20, note: None };
    let program = Program::from(&command);
    let (_never, abort) = tokio::sync::watch::channel(Abort::No);
    let finished = process::run(&program, &limits, abort).await;
    let text = String::from_utf8_lossy(&finished.stdout).into_owned();
    let reason = match finished.ending {
        Ending::Exited(0) => return Ok(text),
        Ending::Exited(_) if text.contains("<resource-agent") => return Ok(text),
        Ending::Exited(code) => {
            let said = String::from_utf8_lossy(&finished.stderr);
            let last = said.lines().rfind(|line| !line.trim().is_empty());
            let said = last.map(|line| format!(": {}", line.trim())).unwrap_or_default();
            format!("it failed with exit code {code}{said}")
        }
        Ending::NotStarted(error) => error.to_string(),
        Ending::Signalled(_) | Ending::Aborted => "it was killed".to_owned(),
        Ending::TimedOut => format!("it timed out after {TIMEOUT:?}"),
    };
    Err(MetadataError::Failed { name: name.clone(), reason })
}

/// Asks an agent for its meta-data.
pub async fn fetch(
    agent: &Agent,
    around: &Surroundings,
    name: &AgentName,
) -> Result<Metadata, MetadataError> {
    let ask = async |words: &[&str], stdin: &[u8]| ask(agent, around, name, words, stdin).await;
    match agent.interface {
        Interface::Ocf => Ok(parse(&ask(&["meta-data"], b"").await?)),
        Interface::Fence => Ok(parse(&ask(&[], b"action=metadata\n").await?)),
        Interface::StonithExternal => {
            let mut metadata = parse(&ask(&["getinfo-xml"], b"").await?);
            metadata.name.clone_from(&name.kind);
            metadata.short = ask(&["getinfo-devname"], b"").await.unwrap_or_default();
            metadata.short.truncate(metadata.short.trim_end().len());
            metadata.long = ask(&["getinfo-devdescr"], b"").await.unwrap_or_default();
            metadata.long.truncate(metadata.long.trim_end().len());
            metadata.actions = actions(&[("start", "20s"), ("monitor", "20s"), ("stop", "15s")]);
            Ok(metadata)
        }
        Interface::StonithLibrary => Ok(parse(&ask(&["-m"], b"").await?)),
        Interface::Lsb | Interface::Heartbeat => Ok(of_init_script(agent, name)),
        Interface::Systemd => Ok(Metadata {
            name: name.kind.clone(),
            short: format!("systemd unit {}", agent.program.display()),
            actions: actions(&[("start", "100s"), ("stop", "100s"), ("monitor", "100s")]),
            ..Metadata::default()
        }),
    }
}

/// An init script says nothing but its LSB header.
fn of_init_script(agent: &Agent, name: &AgentName) -> Metadata {
    let text = std::fs::read(&agent.program).unwrap_or_default();
    let text = String::from_utf8_lossy(&text).into_owned();
    let header = |key: &str| {
        let prefix = format!("# {key}:");
        let line = text.lines().take(200).find(|line| line.starts_with(&prefix));
        line.map(|line| line[prefix.len()..].trim().to_owned()).unwrap_or_default()
    };
    Metadata {
        name: name.kind.clone(),
        short: header("Short-Description"),
        long: header("Description"),
        actions: actions(&[
            ("start", "15s"),
            ("stop", "15s"),
            ("status", "15s"),
            ("restart", "15s"),
            ("force-reload", "15s"),
            ("monitor", "15s"),
        ]),
        ..Metadata::default()
    }
}

fn actions(list: &[(&str, &str)]) -> Vec<Action> {
    let action = |(name, timeout): &(&str, &str)| Action {
        name: (*name).to_owned(),
        attributes: BTreeMap::from([("timeout".to_owned(), (*timeout).to_owned())]),
    };
    list.iter().map(action).collect()
}
