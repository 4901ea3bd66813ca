//! What the fencing devices say to this node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crm_core::devices::{is_sbd, is_self_fencing};
use crm_lrm::fencing::{PowerStatus, Surveys};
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
                // The outlets that a slow device has no time for stay as its list has them.
                let _ = timeout_at(deadline, check_outlets(&lrm, &device, &mut survey)).await;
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
        survey
            .doubts
            .extend(ignoring.map(|host| format!("{host}: it does not watch its SBD slot")));
    }
    Surveys { devices, levels, watchdog }
}

/// The monitor of a device for several nodes does not notice a wrong outlet or name of a virtual machine.
async fn check_outlets(lrm: &Lrm, device: &FenceDevice, survey: &mut Survey) {
    let has_outlets = survey.agent.starts_with("fence_") && !is_self_fencing(&survey.agent);
    if survey.hosts.len() < 2 || !has_outlets || !allows_status_query(&device.params) {
        return;
    }
    for host in survey.hosts.clone() {
        let PowerStatus::Failed(_) = lrm.power_status(device, &host, LIMIT).await else { continue };
        sleep(PAUSE).await;
        if let PowerStatus::Failed(reason) = lrm.power_status(device, &host, LIMIT).await {
            survey.hosts.retain(|it| *it != host);
            survey.doubts.push(format!("{host}: {reason}"));
        }
    }
}
