//! Answers the requests that members address to this machine: topics, files, commands and reloads. All of them run in the
//! background.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crm_api::observation::Duty;
use crm_api::topic::Topic;
use crm_lrm::Lrm;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::inquiry::What;
use crm_messaging::proto::peer::{Finding, Inquiry};
use crmd_core::controller::{Controller, Input, topic_of};
use crmd_core::files;

use super::background::{Background, Completion, Observed};
use super::checks;
use crate::history_reply::HistorySource;
use crate::host_queries::{self, Answer};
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
        let topic = topic_of(&query);
        let Inquiry { request, author, what, .. } = query;
        let mut reply = Finding { to: to.0, request, ..Finding::default() };
        if let Some(topic) = topic {
            return self.answer(topic, author, reply, controller, keys);
        }
        let config = self.config.clone();
        match what {
            Some(What::Given(given)) => self.background.spawn_blocking(move || {
                reply.path.clone_from(&given.path);
                reply.trouble = remote::write(&given, &author, &config).err().unwrap_or_default();
                Some(Completion::Input(found(reply)))
            }),
            Some(What::File(file)) => self.background.spawn_blocking(move || {
                read_file(&file.path, file.digest_only, &config, &mut reply);
                Some(Completion::Input(found(reply)))
            }),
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

    fn answer(
        &self,
        topic: Topic,
        author: String,
        reply: Finding,
        controller: &Controller,
        keys: &Keys,
    ) {
        let (lrm, crm) = (self.lrm.clone(), self.history.run.join("bin/crm"));
        match topic {
            Topic::KeyRotation(step) => {
                let background = self.background.clone();
                keys.request(step, move |answer| {
                    background.complete(Completion::Input(answered(reply, answer)))
                });
            }
            Topic::History(part) => self.later(reply, self.history.clone().reply(part)),
            Topic::FenceDevices => {
                let cluster = fence_test::Cluster::of(controller);
                self.background.observe(async move {
                    Observed::FenceTest(fence_test::ask(&lrm, cluster).await, reply)
                });
            }
            Topic::Units(units) => self.later(reply, async move {
                unit_survey::ask(&Vec::from_iter(units.iter().map(String::as_str))).await
            }),
            Topic::Agents(names) => self.blocking(reply, move || {
                let agents = agent_survey::take(lrm.catalog(), &names)?;
                serde_json::to_vec(&agents).map_err(|error| error.to_string())
            }),
            Topic::StopDaemon => self.later(reply, async { host_queries::stop_daemon() }),
            Topic::RestartDaemon => {
                self.blocking(reply, move || host_queries::restart_daemon(&crm))
            }
            Topic::DaemonPid => {
                self.later(reply, async { Ok(format!("{}\n", std::process::id()).into()) })
            }
            Topic::Addresses => self.blocking(reply, host_queries::addresses),
            Topic::AgentLog(id) => {
                self.later(reply, async move {
                    host_queries::output(&crm, &["history", "agents", &id], 20).await
                });
            }
            Topic::Lvs => self.later(reply, async move {
                host_queries::output(&crm, &["lvs", "--json"], 10).await
            }),
            Topic::Readiness => {
                self.background.complete(Completion::Requested(Duty::Readiness, reply))
            }
            Topic::TestNotification => {
                self.background.complete(Completion::Requested(Duty::Test, reply))
            }
            Topic::Task(task) => {
                self.later(reply, remote::perform(task, author, self.config.clone()))
            }
            Topic::Url { url, timeout_ms } => self.later(reply, async move {
                let timeout = Duration::from_millis(timeout_ms);
                checks::try_url(&url, timeout).await.map(|()| Vec::new())
            }),
            Topic::Drbd => self.later(reply, host_queries::drbd()),
        }
    }

    fn later(&self, reply: Finding, work: impl Future<Output = Answer> + Send + 'static) {
        self.background.spawn(async move { answered(reply, work.await) });
    }

    fn blocking(&self, reply: Finding, work: impl FnOnce() -> Answer + Send + 'static) {
        self.background.spawn_blocking(move || Some(Completion::Input(answered(reply, work()))));
    }
}

pub(super) fn answered(reply: Finding, answer: Answer) -> Input {
    found(match answer {
        Ok(content) => Finding { content: content.into(), ..reply },
        Err(trouble) => Finding { trouble, ..reply },
    })
}

fn found(reply: Finding) -> Input {
    Input::Found(Box::new(reply))
}

/// Reads a file into `reply`. An empty path means cluster.conf.
fn read_file(path: &str, digest_only: bool, config: &Path, reply: &mut Finding) {
    let (path, file) = match path {
        "" => (config.display().to_string(), files::read_own(config)),
        path if digest_only => (path.into(), files::checksum(path)),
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
