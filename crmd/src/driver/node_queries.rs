//! Answers the requests that members address to this machine: files, commands, reloads, key rotation, fence device
//! tests, agents, the settings of units and the history. All of them run in the background.

use std::path::{Path, PathBuf};

use crm_api::topic::Topic;
use crm_lrm::Lrm;
use crm_messaging::group::NodeId;
use crm_messaging::link::rotation;
use crm_messaging::proto::peer::inquiry::What;
use crm_messaging::proto::peer::{FileWanted, Finding, Inquiry};
use crmd_core::controller::{Controller, Input};
use crmd_core::files;

use super::background::{Background, Completion};
use crate::history_reply::HistorySource;
use crate::keys::Keys;
use crate::reload::Read;
use crate::{agent_survey, fence_test, remote, unit_survey};

/// See the module's description.
pub struct NodeQueries {
    /// The path of cluster.conf.
    config: PathBuf,
    lrm: Lrm,
    history: HistorySource,
    background: Background,
}

impl NodeQueries {
    /// `lrm` runs the fence agents for a test.
    pub fn new(
        config: PathBuf,
        lrm: Lrm,
        history: HistorySource,
        background: Background,
    ) -> NodeQueries {
        NodeQueries { config, lrm, history, background }
    }

    /// Starts on a request of the member `to`. The reply arrives as [`Input::Found`].
    pub(super) fn start(&self, to: NodeId, query: Inquiry, controller: &Controller, keys: &Keys) {
        let Inquiry { request, author, what, .. } = query;
        let mut reply = Finding { to: to.0, request, ..Finding::default() };
        let config = self.config.clone();
        match what {
            Some(What::Given(given)) if given.path == rotation::PATH => {
                let background = self.background.clone();
                keys.request(given.content.to_vec(), move |answer| {
                    match answer {
                        Ok(status) => reply.content = status.into(),
                        Err(why) => reply.trouble = why,
                    }
                    background.complete(Completion::Input(found(reply)));
                });
            }
            Some(What::Given(given)) => self.background.spawn_blocking(move || {
                reply.path.clone_from(&given.path);
                reply.trouble = remote::write(&given, &author, &config).err().unwrap_or_default();
                Some(Completion::Input(found(reply)))
            }),
            Some(What::File(file)) => self.read(&file, reply, controller),
            Some(What::Command(command)) => self.background.spawn(async move {
                let (output, failure) = remote::run(&command, &author, config).await;
                (reply.content, reply.trouble) = (output.into(), failure);
                found(reply)
            }),
            Some(What::Reload(reload)) => {
                let background = self.background.clone();
                keys.prepare_reload(move |prepared| {
                    let read = prepared.and_then(|()| Read::from_file(&config, &reload.sha1));
                    background.complete(Completion::ConfigRead(reply, Box::new(read)));
                });
            }
            None => {
                reply.trouble = "this version of the daemon does not support the request".into();
                self.background.complete(Completion::Input(found(reply)));
            }
        }
    }

    fn read(&self, wanted: &FileWanted, mut reply: Finding, controller: &Controller) {
        let FileWanted { path, fence_devices, units, agents, history, .. } = wanted;
        match Topic::of(path, *fence_devices, units, agents, history) {
            Topic::History(part) => {
                let history = self.history.clone();
                self.background.spawn(async move {
                    match history.reply(&part).await {
                        Ok(content) => reply.content = content.into(),
                        Err(why) => reply.trouble = why,
                    }
                    found(reply)
                });
            }
            Topic::FenceDevices => {
                let (lrm, devices) = (self.lrm.clone(), controller.devices_here());
                let (levels, watchdog) =
                    (controller.fencing_levels(), controller.relies_on_watchdogs());
                let ignoring_sbd = controller.nodes_ignoring_sbd();
                self.background.spawn(async move {
                    reply.content =
                        fence_test::ask(&lrm, devices, levels, watchdog, ignoring_sbd).await.into();
                    found(reply)
                });
            }
            Topic::Units(units) => self.background.spawn(async move {
                match unit_survey::ask(&Vec::from_iter(units.iter().map(String::as_str))).await {
                    Ok(units) => reply.content = units.into(),
                    Err(why) => reply.trouble = why,
                }
                found(reply)
            }),
            Topic::Agents(names) => {
                let lrm = self.lrm.clone();
                self.background.spawn_blocking(move || {
                    match serde_json::to_vec(&agent_survey::take(lrm.catalog(), &names)) {
                        Ok(agents) => reply.content = agents.into(),
                        Err(error) => reply.trouble = error.to_string(),
                    }
                    Some(Completion::Input(found(reply)))
                });
            }
            Topic::File(path) => {
                let (config, digest_only) = (self.config.clone(), wanted.digest_only);
                self.background.spawn_blocking(move || {
                    read_file(&path, digest_only, &config, &mut reply);
                    Some(Completion::Input(found(reply)))
                });
            }
        }
    }
}

fn found(reply: Finding) -> Input {
    Input::Found(Box::new(reply))
}

/// Reads a file into `reply`. An empty path means cluster.conf.
fn read_file(path: &str, digest_only: bool, config: &Path, reply: &mut Finding) {
    let (path, file) = match path {
        "" => (config.display().to_string(), files::read_own(config)),
        path => (path.into(), files::read(path)),
    };
    reply.path = path;
    match file {
        Ok(file) => {
            reply.sha1 = file.sha1;
            if !digest_only {
                reply.content = file.content.into();
            }
        }
        Err(why) => reply.trouble = why,
    }
}
