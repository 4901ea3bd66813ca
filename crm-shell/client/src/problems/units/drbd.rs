//! The units with which systemd brings up the cluster's storage at boot: `drbd.service`, and the mounts of fstab.

use std::collections::BTreeMap;

use crm_api::unit_query::Units;
use crm_core::scheduler::model::RscIx;

use super::{Assessment, Code, Problem, Survey, is_probed_on};

/// A unit that must not be enabled beside a resource.
pub(super) struct Rival {
    resource: RscIx,
    pub unit: String,
    /// Completes "the unit is enabled on the node, and".
    effect: String,
    /// Is followed by the node.
    remedy: String,
}

/// The rival of a primitive, if it has one. A cloned file system may be mounted on every node anyway.
pub(super) fn rival(assessment: &Assessment, resource: RscIx) -> Option<Rival> {
    let cluster = &*assessment.cluster;
    let agent = &cluster[resource].agent;
    let is_cloned = cluster[cluster.top_of(resource)].variant.is_many();

    match (&*agent.class, &*agent.kind) {
        ("ocf", crm_drbd::AGENT) => Some(Rival {
            resource,
            unit: "drbd.service".into(),
            effect: "starts and stops DRBD".into(),
            remedy: "run 'systemctl disable drbd.service' on".into(),
        }),
        ("ocf", "Filesystem") if !is_cloned => {
            let parameters = cluster.params(resource, None);
            let directory = parameters.get("directory")?;
            Some(Rival {
                resource,
                unit: mount_unit(directory)?,
                effect: format!("mounts {directory} at boot"),
                remedy: format!(
                    "add the option noauto to the line for {directory} in /etc/fstab, and run 'systemctl daemon-reload' on"
                ),
            })
        }
        _ => None,
    }
}

/// The name that `systemd-escape --path --suffix=mount` prints. None for the root, and for a relative path.
fn mount_unit(directory: &str) -> Option<String> {
    let components = directory.strip_prefix('/')?.split('/').filter(|name| !name.is_empty());
    let path = Vec::from_iter(components).join("/");

    let escape = |(index, byte): (usize, u8)| match byte {
        b'/' => "-".to_owned(),
        b'.' if index > 0 => ".".to_owned(),
        _ if byte.is_ascii_alphanumeric() || b":_".contains(&byte) => char::from(byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    };
    let name: String = path.bytes().enumerate().map(escape).collect();
    (!name.is_empty()).then(|| format!("{name}.mount"))
}

pub(super) fn check(
    assessment: &Assessment,
    rival: &Rival,
    found: &BTreeMap<String, Units>,
    survey: &mut Survey,
) {
    let Rival { resource, unit, effect, remedy } = rival;
    let id = &*assessment.cluster[*resource].xml_id;

    for (node, units) in found {
        let is_enabled = units.get(unit).is_some_and(|settings| settings.enabled);
        if is_enabled && is_probed_on(assessment, *resource, node) {
            let text = format!(
                "{unit} is enabled on {node}, and {effect}, although the cluster manages that as {id}"
            );
            survey.problems.push(Problem::new(
                Code::UnitEnabled,
                id,
                text,
                format!("{remedy} {node}"),
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mount_unit_is_named_as_systemd_does_it() {
        assert_eq!(mount_unit("/var/lib/mysql/").unwrap(), "var-lib-mysql.mount");
        assert_eq!(mount_unit("//.srv/db-1.0").unwrap(), r"\x2esrv-db\x2d1.0.mount");
        assert_eq!([mount_unit("/"), mount_unit("data")], [None, None]);
    }
}
