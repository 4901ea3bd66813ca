//! Asks a device whether a host has power. The answer is a hint for failure detection, and never replaces fencing.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::{FenceDevice, Purpose, judge};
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
    /// The device is switching a host, or answering another query.
    Busy,
    /// The device gave no valid answer, for this reason.
    Failed(String),
    /// The same, and the agent was killed at its timeout, so it may have left a session open.
    TimedOut(String),
}

impl Lrm {
    /// Runs the `status` action of a device for one host, unless the device is [busy](PowerStatus::Busy).
    ///
    /// It runs beside a start or monitor. Only if it then fails quickly does it interrupt that, and try once more.
    pub async fn power_status(
        &self,
        device: &FenceDevice,
        target: &str,
        timeout: Duration,
    ) -> PowerStatus {
        // A plug-in of cluster-glue has no such metadata. Its `status` is about the device, not about a host.
        let Some(agent) = self.described(device).await.filter(|agent| agent.has("status")) else {
            return PowerStatus::Unsupported;
        };
        let query = Query { lrm: self, device, agent: &agent, timeout };
        query.status_of(target).await.unwrap_or_else(|failure| failure)
    }
}

/// The errors of its methods are the failures among [`PowerStatus`].
struct Query<'a> {
    lrm: &'a Lrm,
    device: &'a FenceDevice,
    agent: &'a Metadata,
    timeout: Duration,
}

impl Query<'_> {
    async fn status_of(&self, target: &str) -> Result<PowerStatus, PowerStatus> {
        if !self.covers(target).await? {
            return Ok(PowerStatus::Unsupported);
        }
        let finished = self.ask(Request::StatusOf(target)).await?;
        match finished.ending {
            Ending::Exited(0) => Ok(PowerStatus::On),
            Ending::Exited(2) => Ok(PowerStatus::Off),
            _ => Err(PowerStatus::Failed(judge(self.device, finished, self.timeout).reason)),
        }
    }

    /// Some agents report a host that they do not know as off, so the device must cover the host as it must for fencing.
    async fn covers(&self, target: &str) -> Result<bool, PowerStatus> {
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

    async fn hosts(&self) -> Result<Vec<String>, PowerStatus> {
        let lists = self.lrm.shared().lists();
        if let Some((hosts, true)) = lists.find(self.device, Instant::now()) {
            return Ok(hosts);
        }
        let finished = self.ask(Request::Hosts).await?;
        let hosts =
            super::listed(self.device, finished, self.timeout).map_err(PowerStatus::Failed)?;
        lists.keep(self.device, hosts.clone(), Instant::now());
        Ok(hosts)
    }

    async fn ask(&self, request: Request<'_>) -> Result<Finished, PowerStatus> {
        let Query { lrm, device, agent, timeout } = *self;
        let never = watch::channel(Abort::No).1;
        let answer =
            lrm.ask_for(Purpose::Query, device, Some(agent), request, timeout, never).await;
        let finished = answer.map_err(|error| PowerStatus::Failed(error.to_string()))?.finished;
        match finished.ending {
            Ending::Aborted => Err(PowerStatus::Busy),
            Ending::TimedOut => {
                let timeout = stonith::timeout(&device.params, request.action()).unwrap_or(timeout);
                Err(PowerStatus::TimedOut(judge(device, finished, timeout).reason))
            }
            _ => Ok(finished),
        }
    }
}

#[cfg(test)]
mod tests;
