//! What the fencing devices say to this node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crm_core::devices::is_sbd;
use crm_lrm::fencing::Surveys;
use crm_lrm::{FenceDevice, Lrm, Survey};

/// How long a device may take for everything that it is asked.
const LIMIT: Duration = Duration::from_secs(20);

/// Asks all devices at a time. Nothing is switched. `levels` has the fencing levels of every node, `watchdog` says
/// that nodes end by their own. The nodes `ignoring_sbd` do not watch their slot.
pub(crate) async fn ask(
    lrm: &Lrm,
    devices: Vec<FenceDevice>,
    levels: BTreeMap<String, Vec<Vec<String>>>,
    watchdog: bool,
    ignoring_sbd: Vec<String>,
) -> Surveys {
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
                tokio::time::timeout(LIMIT, survey).await.unwrap_or(late)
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
