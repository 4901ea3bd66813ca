//! Asks systemd for the units of the resources.
//!
//! systemd parses an inactive unit for every request and logs its warnings, so it is asked only when a file of the unit
//! has changed, or when a user waits for the result.

mod context;
mod service;
mod surroundings;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crm_api::observation::{Need, Order, Outcome};
use crm_client::describe::agent_name;
use crm_core::scheduler::model::Agent;
use crm_lrm::Catalog;
use crm_lrm::agents::Interface;
use crm_lrm::operation::AgentName;
use crm_lrm::systemd::{self, Systemd, SystemdError, SystemdPlaces, UnitDefinition};
use serde::{Deserialize, Serialize};

pub use self::service::{jobs as service_jobs, owner as service_owner};
use super::host::{self, Finding};
use crate::program::block_on;

const TIMEOUT: Duration = Duration::from_secs(5);

/// Whether systemd would run this agent.
pub fn is_unit(catalog: &Catalog, agent: &Agent) -> bool {
    resolve(catalog, agent).is_some_and(|found| found.interface == Interface::Systemd)
}

/// Whether an agent is an init script that passes its actions on to systemd, as Debian's library for them does.
pub fn is_redirected_script(catalog: &Catalog, agent: &Agent) -> bool {
    let script = resolve(catalog, agent).filter(|found| found.interface == Interface::Lsb);
    let text = script.and_then(|script| host::read(&script.program).ok()).unwrap_or_default();

    let loads_library = |line: &str| {
        let is_comment = line.trim_start().starts_with('#') && !line.starts_with("#!");
        !is_comment
            && ["/lib/lsb/init-functions", "/init-d-script"].iter().any(|name| line.contains(name))
    };
    text.lines().any(loads_library) && Path::new("/lib/lsb/init-functions.d/40-systemd").exists()
}

/// An OCF agent is not looked up here, because its file may be on storage that hangs.
fn resolve(catalog: &Catalog, agent: &Agent) -> Option<crm_lrm::agents::Agent> {
    if !matches!(&*agent.class, "systemd" | "service" | "lsb") {
        return None;
    }
    catalog.resolve(&AgentName::parse(&agent_name(agent))?).ok()
}

/// A failure for each unit without which systemd refuses to start this one.
pub fn missing_requirements(unit: &UnitDefinition) -> impl Iterator<Item = Finding> {
    unit.missing_requirements.iter().map(|required| {
        let reason = format!("the required unit {required} is not installed, or is masked");
        Finding::new(Need::Program, required, Outcome::Failed(reason))
    })
}

#[derive(Serialize, Deserialize)]
struct Known {
    fingerprint: u64,
    definition: UnitDefinition,
}

/// What systemd has reported for a unit.
pub enum Answer<'a> {
    Defined(&'a UnitDefinition),
    /// systemd does not run, or no unit can have this name.
    Impossible,
    /// The request has failed, for this reason.
    Failed(&'a str),
}

/// By the type of the agent.
#[derive(Default)]
pub struct Units {
    known: BTreeMap<String, Known>,
    errors: BTreeMap<String, String>,
}

impl Units {
    pub fn read<'k>(kinds: impl Iterator<Item = &'k str>, order: &Order) -> io::Result<Units> {
        let cache = Some(&order.cache).filter(|_| !order.is_urgent);
        let mut earlier: BTreeMap<String, Known> =
            cache.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default();

        let mut units = Units::default();
        let mut changed = Vec::new();
        for kind in BTreeSet::from_iter(kinds) {
            let is_current = |known: &Known| {
                // The fingerprint does not cover the file of a required unit, which may have been installed since.
                known.definition.missing_requirements.is_empty()
                    && known.fingerprint == systemd::fingerprint(kind, &known.definition.files)
            };
            match earlier.remove(kind).filter(is_current) {
                Some(known) => _ = units.known.insert(kind.into(), known),
                None => changed.push(kind),
            }
        }

        if !changed.is_empty() {
            block_on(units.ask(&changed))?;
        }
        Ok(units)
    }

    async fn ask(&mut self, kinds: &[&str]) {
        let systemd = Systemd::new(SystemdPlaces::default());
        for (position, &kind) in kinds.iter().enumerate() {
            let before = systemd::fingerprint(kind, &[]);
            match tokio::time::timeout(TIMEOUT, systemd.definition(kind)).await {
                Ok(Ok(definition)) => {
                    // A file that has changed during the request is read again in the next run.
                    let is_settled = before == systemd::fingerprint(kind, &[]);
                    let fingerprint = if is_settled {
                        systemd::fingerprint(kind, &definition.files)
                    } else {
                        before
                    };
                    self.known.insert(kind.into(), Known { fingerprint, definition });
                }
                Ok(Err(SystemdError::Absent | SystemdError::NotFound(_))) => {}
                Ok(Err(error)) => _ = self.errors.insert(kind.into(), error.to_string()),
                Err(_) => {
                    let reason = format!("systemd has not answered within {} s", TIMEOUT.as_secs());
                    let rest =
                        kinds[position..].iter().map(|kind| (kind.to_string(), reason.clone()));
                    return self.errors.extend(rest);
                }
            }
        }
    }

    pub fn get(&self, kind: &str) -> Answer<'_> {
        match (self.known.get(kind), self.errors.get(kind)) {
            (Some(known), _) => Answer::Defined(&known.definition),
            (None, Some(reason)) => Answer::Failed(reason),
            (None, None) => Answer::Impossible,
        }
    }

    /// Why the cluster would not notice that the processes behind a unit have died, or are left running. A part that is
    /// a resource too has its own monitor and stop.
    pub fn blind_spot(&self, unit: &UnitDefinition) -> Option<String> {
        let id = &unit.id;
        if unit.service.as_ref().is_some_and(|service| service.outlives_daemon) {
            return Some(format!(
                "{id} stays active after a crash of its daemon; set RemainAfterExit=no with 'systemctl edit {id}' on every node, or Type=oneshot if it has no daemon"
            ));
        }

        let loose = self.without_resources(&unit.loose_parts);
        if !loose.is_empty() {
            return Some(format!(
                "a stop of {id} leaves {} running, so a move would start a second copy; add PartOf={id} there",
                loose.join(" and ")
            ));
        }

        let parts = self.without_resources(&unit.unwatched_parts);
        let first = parts.first()?;
        let agent = first.strip_suffix(".service").unwrap_or(first);
        Some(format!(
            "{id} runs no process and stays active after a crash of {}; manage systemd:{agent} instead",
            parts.join(" or ")
        ))
    }

    fn without_resources<'p>(&self, parts: &'p [String]) -> Vec<&'p str> {
        let is_resource = |part: &str| self.known.values().any(|known| known.definition.id == part);
        parts.iter().map(String::as_str).filter(|part| !is_resource(part)).collect()
    }

    /// The directories that systemd mounts when one of the units starts.
    pub fn mounts(&self) -> Vec<PathBuf> {
        self.known.values().flat_map(|known| known.definition.mounts.clone()).collect()
    }

    /// For [`Order::cache`] of the next run.
    pub fn cache(&self) -> serde_json::Result<String> {
        serde_json::to_string(&self.known)
    }
}

#[cfg(test)]
mod tests {
    use crm_lrm::systemd::{Load, ServiceDefinition};

    use super::*;

    fn unit(id: &str) -> UnitDefinition {
        UnitDefinition {
            id: id.into(),
            load: Load::Usable,
            files: Vec::new(),
            mounts: Vec::new(),
            missing_requirements: Vec::new(),
            unwatched_parts: Vec::new(),
            loose_parts: Vec::new(),
            service: None,
        }
    }

    #[test]
    fn a_daemon_that_systemd_does_not_track_or_stop_is_a_blind_spot() {
        let units = Units::default();

        let service = ServiceDefinition { outlives_daemon: true, ..ServiceDefinition::default() };
        let generated = UnitDefinition { service: Some(service), ..unit("dhcp.service") };
        assert!(units.blind_spot(&generated).unwrap().contains("RemainAfterExit=no"));

        let target = UnitDefinition { loose_parts: vec!["a.service".into()], ..unit("app.target") };
        assert!(units.blind_spot(&target).unwrap().contains("leaves a.service running"));
    }

    #[test]
    fn systemd_is_asked_again_only_after_a_file_of_the_unit_has_changed() {
        // No unit can have this name, so only the cache has a definition for it.
        const KIND: &str = "template@.service";
        let directory = tempfile::tempdir().unwrap();
        let files = vec![directory.path().join("override.conf")];

        let fingerprint = systemd::fingerprint(KIND, &files);
        let definition = UnitDefinition { files: files.clone(), ..unit(KIND) };
        let known = [(KIND.to_string(), Known { fingerprint, definition })].into();
        let cache = Units { known, ..Units::default() }.cache().unwrap();

        let is_cached = |is_urgent| {
            let order = Order { cache: cache.clone(), is_urgent, ..Order::default() };
            matches!(Units::read([KIND].into_iter(), &order).unwrap().get(KIND), Answer::Defined(_))
        };
        assert!(is_cached(false));
        assert!(!is_cached(true));

        std::fs::write(&files[0], "").unwrap();
        assert!(!is_cached(false));
    }

    #[test]
    fn a_part_of_a_unit_without_a_process_needs_a_resource_of_its_own() {
        let unwatched_parts = vec!["db@main.service".into()];
        let umbrella = UnitDefinition { unwatched_parts, ..unit("db.service") };
        let part = unit("db@main.service");

        let mut units = Units::default();
        assert_eq!(units.blind_spot(&part), None);
        assert!(units.blind_spot(&umbrella).unwrap().ends_with("manage systemd:db@main instead"));

        units.known.insert("db@main".into(), Known { fingerprint: 0, definition: part });
        assert_eq!(units.blind_spot(&umbrella), None);
    }

    #[test]
    fn a_missing_required_unit_is_a_failure_and_is_not_cached() {
        // No unit can have this name, so only the cache has a definition for it.
        const KIND: &str = "template@.service";
        let definition =
            UnitDefinition { missing_requirements: vec!["cache.service".into()], ..unit(KIND) };

        let reason = "the required unit cache.service is not installed, or is masked";
        let failure = Finding::new(Need::Program, "cache.service", Outcome::Failed(reason.into()));
        assert_eq!(Vec::from_iter(missing_requirements(&definition)), [failure]);

        let fingerprint = systemd::fingerprint(KIND, &[]);
        let known = [(KIND.to_string(), Known { fingerprint, definition })].into();
        let cache = Units { known, ..Units::default() }.cache().unwrap();
        let units = Units::read([KIND].into_iter(), &Order { cache, ..Order::default() }).unwrap();
        assert!(!matches!(units.get(KIND), Answer::Defined(_)));
    }
}
