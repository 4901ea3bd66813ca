//! What is known of the fence devices that this node may run, and when each is checked again.
//!
//! A device's monitor runs on one node only, which may be the very node that it would have to fence.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::observation::FenceDefect;
use crm_lrm::fencing::Surveys;
use crm_lrm::{FenceDevice, Survey};
use crmd_core::controller::Sighting;

/// Management controllers are slow, and lock an account after too many failed logins.
const INTERVAL: Duration = Duration::from_secs(3600);
/// Before the first check, and after a failure.
const SHORT_INTERVAL: Duration = Duration::from_secs(600);
/// A failure counts only if it is repeated after this time: another node may have had the device's only session.
const CONFIRMATION: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct Known {
    device: FenceDevice,
    due: Duration,
    has_failed: bool,
    defects: Vec<FenceDefect>,
    /// When a check or test has last failed.
    failed_at: Option<Duration>,
    /// When an administrator has last tested it.
    tested_at: Option<Duration>,
}

#[derive(Debug, Default)]
pub struct Devices {
    all: BTreeMap<String, Known>,
    /// Differs between the nodes, so that they do not log in together.
    offset: Duration,
    is_checking: bool,
}

impl Devices {
    pub fn new(offset: Duration) -> Devices {
        Devices { offset, ..Devices::default() }
    }

    /// What is known of a device ends when its parameters change.
    pub fn configure(&mut self, devices: Vec<FenceDevice>, now: Duration) {
        let mut old = std::mem::take(&mut self.all);
        for device in devices {
            let known = match old.remove(&device.id) {
                Some(known) if known.device == device => known,
                changed => {
                    let is_repair = changed.is_some_and(|it| it.has_failed);
                    let due = if is_repair { now } else { now + SHORT_INTERVAL + self.offset };
                    Known {
                        device,
                        due,
                        has_failed: is_repair,
                        defects: Vec::new(),
                        failed_at: None,
                        tested_at: None,
                    }
                }
            };
            self.all.insert(known.device.id.clone(), known);
        }
    }

    pub fn has(&self, id: &str) -> bool {
        self.all.contains_key(id)
    }

    /// The failed ones may have been repaired.
    pub fn retry(&mut self, now: Duration) {
        self.all.values_mut().filter(|it| it.has_failed).for_each(|it| it.due = now);
    }

    /// The next device to check. Only one is checked at a time.
    pub fn take_due(&mut self, now: Duration) -> Option<FenceDevice> {
        let known = self.all.values().find(|it| !self.is_checking && it.due <= now)?;
        self.is_checking = true;
        Some(known.device.clone())
    }

    /// The result is none if the device was in use.
    pub fn checked(
        &mut self,
        device: &FenceDevice,
        result: Option<Result<(), String>>,
        now: Duration,
    ) {
        self.is_checking = false;
        let Some(known) = self.all.get_mut(&device.id).filter(|it| it.device == *device) else {
            return;
        };
        let pause = match result {
            None => CONFIRMATION,
            Some(Ok(())) => {
                known.defects.retain(|it| it.target.is_some());
                known.has_failed = false;
                INTERVAL
            }
            Some(Err(reason)) if known.has_failed => {
                known.defects =
                    vec![FenceDefect { device: device.id.clone(), target: None, reason }];
                SHORT_INTERVAL
            }
            Some(Err(_)) => {
                known.has_failed = true;
                CONFIRMATION
            }
        };
        known.failed_at = known.has_failed.then_some(now);
        known.due = now + pause;
    }

    /// An administrator has tested all devices.
    pub fn tested(&mut self, surveys: &Surveys, now: Duration) {
        for survey @ Survey { device, trouble, hosts, is_asked, .. } in &surveys.devices {
            let Some(known) = self.all.get_mut(device) else { continue };
            let defect = |target, reason| FenceDefect { device: device.clone(), target, reason };
            let of_target = |node: &String| {
                let unlisted = is_asked.then(|| format!("it does not list {node}"));
                Some(defect(
                    Some(node.clone()),
                    survey.doubt_about(node).map(String::from).or(unlisted)?,
                ))
            };
            known.tested_at = Some(now);
            known.has_failed = !trouble.is_empty();
            known.failed_at = known.has_failed.then_some(now);
            known.due =
                now + self.offset + if known.has_failed { SHORT_INTERVAL } else { INTERVAL };
            known.defects = match known.has_failed {
                true => vec![defect(None, trouble.clone())],
                false => surveys
                    .levels
                    .keys()
                    .filter(|node| !hosts.contains(node))
                    .filter_map(of_target)
                    .collect(),
            };
        }
    }

    /// About a single node, the later of a test and a sighting counts. A sighting without a defect also ends an earlier
    /// failure of the whole device, because that has answered.
    pub fn defects(&self, sightings: &[Sighting]) -> Vec<FenceDefect> {
        let has_recovered = |known: &&Known| {
            let mut answers = sightings
                .iter()
                .filter(|sighting| sighting.device == known.device.id && sighting.defect.is_none());
            known.failed_at.is_some_and(|failed_at| answers.any(|answer| answer.at > failed_at))
        };
        let faulty = self.all.values().filter(|known| !has_recovered(known));
        let mut all: Vec<FenceDefect> = faulty.flat_map(|known| known.defects.clone()).collect();

        let is_newer = |sighting: &&Sighting| {
            let tested_at = self.all.get(&sighting.device).and_then(|known| known.tested_at);
            tested_at.is_none_or(|at| at < sighting.at)
        };

        for Sighting { device, target, defect, .. } in sightings.iter().filter(is_newer) {
            all.retain(|known| known.device != *device || known.target.as_ref() != Some(target));
            all.extend(defect.iter().map(|reason| FenceDefect {
                device: device.clone(),
                target: Some(target.clone()),
                reason: reason.clone(),
            }));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use crm_lrm::operation::AgentName;

    use super::*;

    #[test]
    fn a_failure_counts_when_it_is_repeated_and_ends_with_a_new_password() {
        let device = |password: &str| FenceDevice {
            id: "f".into(),
            agent: AgentName::parse("stonith:fence_x").unwrap(),
            params: [("password".into(), password.into())].into(),
        };
        let (mut devices, mut checks) = (Devices::default(), Vec::new());
        for second in 0..5000 {
            let now = Duration::from_secs(second);
            devices.configure(vec![device(if second < 1300 { "wrong" } else { "right" })], now);
            if let Some(due) = devices.take_due(now) {
                let result = if due == device("right") { Ok(()) } else { Err("no login".into()) };
                devices.checked(&due, Some(result), now);
                checks.push((second, devices.defects(&[]).len()));
            }
        }
        assert_eq!(checks, [(600, 0), (660, 1), (1260, 1), (1300, 0), (4900, 0)]);
    }

    #[test]
    fn the_later_of_a_test_and_a_sighting_counts() {
        let agent = AgentName::parse("stonith:fence_x").unwrap();
        let mut devices = Devices::default();
        devices.configure(
            vec![FenceDevice { id: "f".into(), agent, params: [].into() }],
            Duration::ZERO,
        );
        let called_off = |second| Sighting {
            device: "f".into(),
            target: "n2".into(),
            defect: Some("it reports n2 as off".into()),
            at: Duration::from_secs(second),
        };
        assert_eq!(devices.defects(&[called_off(5)]).len(), 1);

        let failed = Survey { device: "f".into(), trouble: "no login".into(), ..Survey::default() };
        devices.tested(
            &Surveys { devices: vec![failed], ..Surveys::default() },
            Duration::from_secs(2),
        );
        let called_on = |second| Sighting { defect: None, ..called_off(second) };
        assert_eq!([1, 3].map(|second| devices.defects(&[called_on(second)]).len()), [1, 0]);

        let survey = Survey { device: "f".into(), hosts: vec!["n2".into()], ..Survey::default() };
        let levels = [("n2".into(), Vec::new())].into();
        devices.tested(
            &Surveys { devices: vec![survey], levels, watchdog: false },
            Duration::from_secs(10),
        );

        assert_eq!(devices.defects(&[called_off(5)]), []);
        assert_eq!(devices.defects(&[called_off(15)]).len(), 1);
    }
}
