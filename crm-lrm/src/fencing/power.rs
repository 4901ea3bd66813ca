//! Asks a device whether a host has power. The answer is a hint for failure detection, and never replaces fencing.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::{FenceDevice, judge};
use crate::Lrm;
use crate::metadata::Metadata;
use crate::process::{Abort, Ending, Finished};
use crate::stonith::{self, HostCheck, Request};

/// The answer to [`Lrm::power_status`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PowerStatus {
    /// The host has power.
    On,
    /// It has none.
    Off,
    /// The device does not cover the host, or its agent cannot report the status of a host.
    Unsupported,
    /// The device gave no valid answer, for this reason.
    Failed(String),
}

impl Lrm {
    /// Runs the `status` action of a device for one host, without retries. `abort` kills the agent, which frees the device
    /// for fencing.
    pub async fn power_status(
        &self,
        device: &FenceDevice,
        target: &str,
        timeout: Duration,
        abort: watch::Receiver<Abort>,
    ) -> PowerStatus {
        // A plug-in of cluster-glue has no such metadata. Its `status` is about the device, not about a host.
        let Some(agent) = self.described(device).await.filter(|agent| agent.has("status")) else {
            return PowerStatus::Unsupported;
        };
        let query = Query { lrm: self, device, agent: &agent, timeout, abort };
        query.status_of(target).await.unwrap_or_else(PowerStatus::Failed)
    }
}

struct Query<'a> {
    lrm: &'a Lrm,
    device: &'a FenceDevice,
    agent: &'a Metadata,
    timeout: Duration,
    abort: watch::Receiver<Abort>,
}

impl Query<'_> {
    async fn status_of(&self, target: &str) -> Result<PowerStatus, String> {
        if !self.covers(target).await? {
            return Ok(PowerStatus::Unsupported);
        }
        let finished = self.ask(Request::StatusOf(target)).await?;
        match finished.ending {
            Ending::Exited(0) => Ok(PowerStatus::On),
            Ending::Exited(2) => Ok(PowerStatus::Off),
            _ => Err(judge(self.device, finished, self.timeout).reason),
        }
    }

    /// Some agents report a host that they do not know as off, so the device must cover the host as it must for fencing.
    async fn covers(&self, target: &str) -> Result<bool, String> {
        let params = &self.device.params;
        Ok(match stonith::host_check(params, Some(self.agent)) {
            HostCheck::None | HostCheck::Status => true,
            HostCheck::StaticList => stonith::is_static_host(params, target),
            HostCheck::DynamicList => {
                let port = stonith::port(params, target);
                self.hosts().await?.iter().any(|host| host.eq_ignore_ascii_case(&port))
            }
        })
    }

    async fn hosts(&self) -> Result<Vec<String>, String> {
        let lists = self.lrm.shared().lists();
        if let Some((hosts, true)) = lists.find(self.device, Instant::now()) {
            return Ok(hosts);
        }
        let hosts = super::listed(self.device, self.ask(Request::Hosts).await?, self.timeout)?;
        lists.keep(self.device, hosts.clone(), Instant::now());
        Ok(hosts)
    }

    async fn ask(&self, request: Request<'_>) -> Result<Finished, String> {
        if *self.abort.borrow() != Abort::No {
            return Err("the query was canceled".into());
        }
        let mut device = self.device.clone();
        device.params.insert(format!("pcmk_{}_retries", request.action()), "1".into());
        let (agent, abort) = (Some(self.agent), self.abort.clone());
        let asked = self.lrm.ask_until(&device, agent, request, self.timeout, abort).await;
        asked.map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests;
