//! What the fencing devices say to this node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crm_core::devices::{is_sbd, is_self_fencing};
use crm_lrm::fencing::{Doubt, PowerStatus, Surveys};
use crm_lrm::stonith::allows_status_query;
use crm_lrm::{FenceDevice, Lrm, Survey};
use tokio::time::{Instant, sleep, timeout_at};

/// How long a device may take for everything that it is asked.
const LIMIT: Duration = Duration::from_secs(20);

/// Another member may have the only session of a device, so a failed query is repeated after this time.
const PAUSE: Duration = Duration::from_secs(2);

/// Asks all devices at a time. Nothing is switched. `levels` has the fencing levels of every node, `watchdog` says
/// that nodes end by their own. The nodes `ignoring_sbd` do not watch their slot.
pub(crate) async fn ask(
    lrm: &Lrm,
    devices: Vec<FenceDevice>,
    levels: BTreeMap<String, Vec<Vec<String>>>,
    watchdog: bool,
    ignoring_sbd: Vec<String>,
) -> Surveys {
    let deadline = Instant::now() + LIMIT;
    let nodes: Arc<Vec<String>> = Arc::new(levels.keys().cloned().collect());
    let asked: Vec<_> = devices
        .into_iter()
        .map(|device| {
            let (lrm, nodes) = (lrm.clone(), nodes.clone());
            let late = Survey {
                device: device.id.clone(),
                agent: device.agent.kind.clone(),
                trouble: format!("it does not answer within {} s", LIMIT.as_secs()),
                ..Survey::default()
            };
            tokio::spawn(async move {
                let survey = lrm.survey(&device, &nodes, LIMIT);
                let mut survey = timeout_at(deadline, survey).await.unwrap_or(late);
                check_outlets(&lrm, &device, &mut survey, deadline).await;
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
    Surveys { devices, levels, watchdog }
}

/// The monitor of a device for several nodes does not notice a wrong outlet or name of a virtual machine.
async fn check_outlets(lrm: &Lrm, device: &FenceDevice, survey: &mut Survey, deadline: Instant) {
    let has_outlets = survey.agent.starts_with("fence_") && !is_self_fencing(&survey.agent);
    if survey.hosts.len() < 2 || !has_outlets || !allows_status_query(&device.params) {
        return;
    }
    for host in survey.hosts.clone() {
        let query = async {
            let first = lrm.power_status(device, &host, LIMIT).await;
            if !matches!(first, PowerStatus::Failed(_) | PowerStatus::Busy) {
                return first;
            }
            sleep(PAUSE).await;
            lrm.power_status(device, &host, LIMIT).await
        };
        let status =
            if Instant::now() < deadline { timeout_at(deadline, query).await.ok() } else { None };
        record_outlet(survey, host.clone(), status);
    }
}

/// `status` is none if the time was over. An outlet that was not checked stays as the device's list has it.
fn record_outlet(survey: &mut Survey, node: String, status: Option<PowerStatus>) {
    let reason = match status {
        Some(PowerStatus::On | PowerStatus::Off | PowerStatus::Unsupported) => return,
        Some(PowerStatus::Failed(reason)) => {
            survey.hosts.retain(|it| *it != node);
            reason
        }
        Some(PowerStatus::Busy) => {
            "its outlet was not checked, because the device was busy; repeat the test".into()
        }
        Some(PowerStatus::TimedOut(_)) | None => {
            format!("its outlet was not checked within {} s; --for-real tests it", LIMIT.as_secs())
        }
    };
    survey.doubts.push(Doubt { node, reason });
}

#[cfg(test)]
mod tests {
    use super::*;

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
            record_outlet(&mut survey, node, status);
        }
        assert_eq!(survey.hosts, ["a", "c", "d"]);
        assert_eq!(Vec::from_iter(survey.doubts.iter().map(|it| &*it.node)), ["b", "c", "d"]);
        assert_eq!(serde_json::to_value(&survey).unwrap()["doubts"][0], "b: no such plug");
    }
}
