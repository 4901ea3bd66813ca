//! Answers the node query for the settings of systemd units.

use std::time::Duration;

use crm_api::unit_query::{Unit, Units};
use crm_lrm::systemd::{Systemd, SystemdError, SystemdPlaces};

/// How long systemd may take for all units. The asking node waits longer.
const LIMIT: Duration = Duration::from_secs(10);

/// The content of the reply, or why there is none.
pub(crate) async fn ask(names: &[&str]) -> Result<Vec<u8>, String> {
    let late = format!("systemd has not answered within {} s", LIMIT.as_secs());
    let units = tokio::time::timeout(LIMIT, read(names)).await.map_err(|_| late)??;
    serde_json::to_vec(&units).map_err(|error| error.to_string())
}

async fn read(names: &[&str]) -> Result<Units, String> {
    let systemd = Systemd::new(SystemdPlaces::default());
    let millis = |limit: Duration| u64::try_from(limit.as_millis()).ok();
    let mut units = Units::new();
    for &name in names {
        let settings = match systemd.settings(name).await {
            Err(SystemdError::Absent | SystemdError::NotFound(_)) => None,
            settings => settings.map_err(|error| error.to_string())?,
        };
        if let Some(settings) = settings {
            let unit = Unit {
                id: settings.id,
                enabled: settings.enabled,
                active: settings.active,
                started_by: settings.started_by,
                refuses_jobs: settings.refuses_jobs,
                follows_daemon: settings.follows_daemon,
                start_timeout_ms: settings.start_timeout.and_then(millis),
                stop_timeout_ms: settings.stop_timeout.and_then(millis),
            };
            units.insert(name.to_string(), unit);
        }
    }
    Ok(units)
}
