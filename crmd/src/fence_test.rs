//! What the fencing devices say to this node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crm_api::topic::MAX_DEVICE_TEST;
use crm_core::devices::{is_sbd, is_self_fencing};
use crm_lrm::fencing::{Doubt, PowerStatus, Surveys};
use crm_lrm::stonith::{self, allows_status_query};
use crm_lrm::{FenceDevice, Lrm, Survey};
use crmd_core::controller::{Controller, RefusalReason, not_reset};
use tokio::time::{Instant, sleep_until, timeout_at};

/// How long a device may take for everything that it is asked, unless one of its own timeouts is longer.
const USUAL_LIMIT: Duration = Duration::from_secs(20);

/// Another member may have the only session of a device, so a failed query is repeated after this time.
const PAUSE: Duration = Duration::from_secs(2);
/// How often a device is tried while this node's other requests use it.
const BUSY_PAUSE: Duration = Duration::from_millis(250);

/// What a test needs to know of the cluster.
pub(crate) struct Cluster {
    /// The devices that this node may run.
    devices: Vec<FenceDevice>,
    /// The fencing levels of every node.
    levels: BTreeMap<String, Vec<Vec<String>>>,
    /// Nodes are reset by their own watchdogs.
    watchdog: bool,
    /// The nodes that do not watch their SBD slot.
    ignoring_sbd: Vec<String>,
    local: String,
    /// The nodes that are known to run.
    online: Vec<String>,
    /// The devices that may control another machine than a node, each with that node.
    refused: Vec<(String, String)>,
    /// The devices that have confirmed a fencing which a node has survived, each with that node.
    disproved: Vec<(String, String)>,
}

impl Cluster {
    pub(crate) fn of(controller: &Controller) -> Cluster {
        let online = controller.state_reply().members.into_iter().filter(|member| member.online);
        Cluster {
            devices: controller.devices_here(),
            levels: controller.fencing_levels(),
            watchdog: controller.relies_on_watchdogs(),
            ignoring_sbd: controller.nodes_ignoring_sbd(),
            local: controller.local_name(),
            online: online.map(|member| member.name).collect(),
            refused: controller.refused_devices(),
            disproved: controller.disproved_devices(),
        }
    }
}

/// Asks all devices at a time. Nothing is switched.
pub(crate) async fn ask(lrm: &Lrm, cluster: Cluster) -> Surveys {
    let Cluster { devices, levels, watchdog, ignoring_sbd, local, online, refused, disproved } =
        cluster;
    let nodes: Arc<Vec<String>> = Arc::new(levels.keys().cloned().collect());
    let asked: Vec<_> = devices
        .into_iter()
        .map(|device| {
            let lrm = lrm.clone();
            let nodes = nodes.clone();
            let local = local.clone();
            // "Off" from a device that was wrong before means nothing, even if the node is now absent.
            let misjudged = refused.iter().filter(|(id, _)| *id == device.id).map(|(_, node)| node);
            let online: Vec<String> = online.iter().chain(misjudged).cloned().collect();
            let limit = limit_of(&device);
            let deadline = Instant::now() + limit;
            let late = Survey {
                device: device.id.clone(),
                agent: device.agent.kind.clone(),
                trouble: format!("it does not answer within {} s", limit.as_secs()),
                ..Survey::default()
            };
            tokio::spawn(async move {
                let survey = lrm.survey(&device, &nodes, limit);
                let mut survey = timeout_at(deadline, survey).await.unwrap_or(late);
                for (host, status) in query_outlets(&lrm, &device, &survey, &local, deadline).await
                {
                    let is_online = online.contains(&host);
                    record_outlet(&mut survey, host, is_online, status);
                }
                survey
            })
        })
        .collect();
    let mut devices: Vec<Survey> = Vec::new();
    for one in asked {
        devices.extend(one.await);
    }
    for survey in devices.iter_mut().filter(|survey| is_sbd(&survey.agent)) {
        let ignoring = survey.hosts.extract_if(.., |host| ignoring_sbd.contains(host));
        survey.doubts.extend(
            ignoring.map(|node| Doubt { node, reason: "it does not watch its SBD slot".into() }),
        );
    }
    for (device, node) in disproved {
        if let Some(survey) = devices.iter_mut().find(|survey| survey.device == device) {
            survey.disproved.push(node.clone());
            survey.doubts.push(Doubt { reason: not_reset(&node), node });
        }
    }
    Surveys { devices, levels, watchdog }
}

fn limit_of(device: &FenceDevice) -> Duration {
    let own = ["monitor", "off", "reboot"].map(|action| stonith::timeout(&device.params, action));
    own.into_iter().flatten().fold(USUAL_LIMIT, Duration::max).min(MAX_DEVICE_TEST)
}

/// Asks a device about each other node that it covers. Its monitor does not notice a wrong outlet or name of a virtual machine.
async fn query_outlets(
    lrm: &Lrm,
    device: &FenceDevice,
    survey: &Survey,
    local: &str,
    deadline: Instant,
) -> Vec<(String, Option<PowerStatus>)> {
    let has_outlets = survey.agent.starts_with("fence_") && !is_self_fencing(&survey.agent);
    if !has_outlets || !allows_status_query(&device.params) {
        return Vec::new();
    }

    let mut answers = Vec::new();
    for host in survey.hosts.iter().filter(|host| *host != local) {
        let status =
            query_outlet(|| lrm.power_status(device, host, limit_of(device)), deadline).await;
        answers.push((host.clone(), status));
    }
    answers
}

/// Asks for one outlet, and repeats a failed query once. Returns the last answer, if there was one before the deadline.
///
/// A busy device has not answered: the cluster's own queries use it too, above all just after a change or a failure.
async fn query_outlet<Answer: Future<Output = PowerStatus>>(
    mut query: impl FnMut() -> Answer,
    deadline: Instant,
) -> Option<PowerStatus> {
    let mut failure = None;

    while Instant::now() < deadline {
        let Ok(status) = timeout_at(deadline, query()).await else { break };
        let pause = match status {
            PowerStatus::Busy => BUSY_PAUSE,
            PowerStatus::Failed(_) if failure.is_none() => {
                failure = Some(status);
                PAUSE
            }
            _ => return Some(status),
        };
        sleep_until(deadline.min(Instant::now() + pause)).await;
    }
    failure
}

/// `status` is none if the time was over. An outlet that was not checked stays as the device's list has it.
fn record_outlet(survey: &mut Survey, node: String, is_online: bool, status: Option<PowerStatus>) {
    let reason = match status {
        Some(PowerStatus::Off) if is_online => {
            survey.hosts.retain(|host| *host != node);
            RefusalReason::CalledOff.explain(&node)
        }
        Some(PowerStatus::On | PowerStatus::Off | PowerStatus::Unsupported) => return,
        Some(PowerStatus::Failed(reason)) => {
            survey.hosts.retain(|it| *it != node);
            reason
        }
        Some(PowerStatus::Busy | PowerStatus::TimedOut(_)) | None => {
            "its outlet was not checked in time; --for-real tests it".into()
        }
    };
    survey.doubts.push(Doubt { node, reason });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_busy_device_is_awaited_and_hides_no_failure() {
        use PowerStatus::{Busy, On};
        let failed = || PowerStatus::Failed("no such plug".into());

        for (answers, expected) in [
            (vec![Busy, Busy, Busy, failed(), Busy, failed(), On], Some(failed())),
            (vec![failed(), Busy, On], Some(On)),
        ] {
            let mut answers = answers.into_iter();
            let query = || std::future::ready(answers.next().unwrap_or(Busy));

            let deadline = Instant::now() + Duration::from_hours(1);
            assert_eq!(query_outlet(query, deadline).await, expected);
        }
    }

    #[test]
    fn an_outlet_that_was_not_checked_is_named() {
        let mut survey =
            Survey { hosts: ["a", "b", "c", "d"].map(Into::into).into(), ..Survey::default() };
        let answers = [
            Some(PowerStatus::On),
            Some(PowerStatus::Failed("no such plug".into())),
            Some(PowerStatus::Busy),
            None,
        ];
        for (node, status) in survey.hosts.clone().into_iter().zip(answers) {
            record_outlet(&mut survey, node, true, status);
        }
        assert_eq!(survey.hosts, ["a", "c", "d"]);
        assert_eq!(Vec::from_iter(survey.doubts.iter().map(|it| &*it.node)), ["b", "c", "d"]);
        assert_eq!(serde_json::to_value(&survey).unwrap()["doubts"][0], "b: no such plug");
    }

    #[test]
    fn a_device_that_calls_a_running_node_off_cannot_fence_it() {
        let mut survey = Survey { hosts: ["a", "b"].map(Into::into).into(), ..Survey::default() };

        record_outlet(&mut survey, "a".into(), true, Some(PowerStatus::Off));
        record_outlet(&mut survey, "b".into(), false, Some(PowerStatus::Off));

        assert_eq!(survey.hosts, ["b"]);
        assert!(survey.doubt_about("a").unwrap().starts_with("it reports a as off"));
    }
}
