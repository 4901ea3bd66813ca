//! The settings of a unit that can conflict with the cluster's.

use std::time::Duration;

use super::bus::{Bus, Reply};
use super::files::unit_type;
use super::state::Activity;

/// The `UnitFileState` of a unit that only links in /run refer to, such as those of a generator.
const ENABLED_AT_RUNTIME: &str = "enabled-runtime";

/// How a unit is set up on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnitSettings {
    /// Its primary name, which its aliases share.
    pub id: String,
    /// systemd starts it at boot.
    pub enabled: bool,
    /// It is running, starting or stopping.
    pub active: bool,
    /// Active or enabled units that start it as a dependency or on an event. Targets are not included.
    pub started_by: Vec<String>,
    /// It is masked, or has `RefuseManualStart=yes` or `RefuseManualStop=yes`.
    pub refuses_jobs: bool,
    /// It is ordered after the daemon, so at shutdown systemd stops it before the cluster can.
    pub follows_daemon: bool,
    /// How long systemd lets it start; `None` is no limit. Zero for a unit without processes, such as a timer.
    pub start_timeout: Option<Duration>,
    /// The same for a stop.
    pub stop_timeout: Option<Duration>,
}

/// `None` if the unit has no file.
pub(super) async fn read(bus: &Bus, unit: &str) -> Reply<Option<UnitSettings>> {
    let status = bus.status(unit).await?;
    if !status.has_file {
        return Ok(None);
    }

    let mut properties = bus.properties(&status.path).await?;
    let mut limit = |name| {
        let micros: u64 = properties.take(name)?;
        Reply::Ok((micros != u64::MAX).then(|| Duration::from_micros(micros)))
    };
    let [start_timeout, stop_timeout] = match unit_type(unit) {
        "service" => [limit("TimeoutStartUSec")?, limit("TimeoutStopUSec")?],
        "mount" | "swap" => [limit("TimeoutUSec")?; 2],
        _ => [Some(Duration::ZERO); 2],
    };

    let mut dependents: Vec<String> = Vec::new();
    for relation in ["WantedBy", "RequiredBy", "BoundBy", "TriggeredBy"] {
        dependents.extend(properties.take::<Vec<String>>(relation)?);
    }
    let (targets, others): (Vec<_>, Vec<_>) =
        dependents.into_iter().partition(|unit| unit_type(unit) == "target");
    let drop_ins: Vec<String> = properties.take("DropInPaths")?;
    let is_guarded = drop_ins.iter().any(|file| file.ends_with(super::BOOT_GUARD));
    let file_state: String = properties.take("UnitFileState")?;

    let mut started_by = Vec::new();
    let mut has_enabled_starter = false;
    for other in others {
        let starter = bus.status(&other).await?;
        let starter_state: String = bus.property(&starter.path, "Unit", "UnitFileState").await?;
        // A companion that only this unit wants is enabled too, but does not start at boot.
        let wanting = bus.neighbors(&starter.path, &["WantedBy", "RequiredBy"]).await?;
        let is_in_target = wanting.iter().any(|unit| unit_type(unit) == "target");
        let is_enabled = starter_state == "enabled" && is_in_target;

        has_enabled_starter |= is_enabled;
        if is_enabled && !is_guarded || starter.activity == Activity::Active {
            started_by.push(other);
        }
    }
    let enabled =
        !is_guarded && starts_at_boot(&file_state, !targets.is_empty(), has_enabled_starter);

    let mut refuses_jobs = properties.take::<String>("LoadState")? == "masked";
    for name in ["RefuseManualStart", "RefuseManualStop"] {
        refuses_jobs |= properties.take::<bool>(name)?;
    }
    Ok(Some(UnitSettings {
        follows_daemon: bus.follows_daemon(&status).await?,
        active: !status.activity.is_down(),
        id: status.id,
        enabled,
        started_by,
        refuses_jobs,
        start_timeout,
        stop_timeout,
    }))
}

/// Whether systemd starts a unit with this `UnitFileState` at boot.
fn starts_at_boot(file_state: &str, is_in_target: bool, has_enabled_starter: bool) -> bool {
    match file_state {
        "enabled" => true,
        // Debian's generator adds each database to postgresql.service, whether or not that is enabled.
        ENABLED_AT_RUNTIME => is_in_target || has_enabled_starter,
        // From fstab or an init script, whose generator also adds it to a boot target.
        "generated" => is_in_target,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_generated_link_counts_only_if_the_unit_that_has_it_starts_at_boot() {
        assert!(!starts_at_boot(ENABLED_AT_RUNTIME, false, false));
        assert!(starts_at_boot(ENABLED_AT_RUNTIME, false, true));
        assert!(starts_at_boot(ENABLED_AT_RUNTIME, true, false));
        assert!(starts_at_boot("enabled", false, false));
    }
}
