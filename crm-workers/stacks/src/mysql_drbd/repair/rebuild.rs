//! `repair rebuild`: creates a copy anew, on a new disk or node.

use std::net::SocketAddr;

use crm_api::task::Task;
use crm_api::task::drbd::{COMMON_FILE, DrbdFacts, DrbdTask};
use crm_api::task::host::{DiskFacts, HostFacts, HostTask};
use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome};
use crm_client::replicas::{Presence, Replica, Replicated};
use crm_drbd::Status;
use crm_drbd::definition::{Definition, Host};

use super::subject::{self, ResourceName, has};
use crate::dispatch;
use crate::mysql_drbd::layout;
use crate::plan::{Plan, size};
use crate::wait;

/// DRBD's bitmap has one bit for each 4 KiB, and the rest of its metadata has a fixed size.
const BYTES_PER_BITMAP_BYTE: u64 = 32_768;
const FIXED_METADATA: u64 = 36 << 10;

/// What the administrator has chosen.
#[derive(Default)]
pub struct Options<'a> {
    /// The node whose copy is erased; by default the one that has lost its disk or differs.
    pub node: Option<&'a str>,
    /// The path of the disk, if it has changed.
    pub disk: Option<&'a str>,
    /// The disk may be used although it has other data.
    pub may_erase: bool,
}

/// Erases one copy after a question, and waits until it has the data of another.
pub fn rebuild(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
    options: &Options<'_>,
) -> Outcome {
    let data = &subject::find(dialog, resource_name)?;
    let (target, source) = choose(data, options.node)?;
    let node = &target.node;
    if let Some(plan) = plan(dialog, data, target, source, options)? {
        subject::confirm(dialog, resource_name, (&plan, data), |now| {
            choose(now, Some(node)).map(drop)
        })?;
        plan.run(dialog)?;
    }
    subject::clean_up(dialog, data)?;
    if target.presence == Presence::Resting {
        dialog.warn(format!(
            "{node} is prepared, but gets the data only after 'crm node online {node}'"
        ));
        return Ok(());
    }
    subject::wait_until_synchronized(dialog, data, node)
}

/// The copy to rebuild, and one that has the data.
fn choose<'a>(
    data: &'a Replicated,
    node: Option<&str>,
) -> Result<(&'a Replica, &'a Replica), String> {
    let target = subject::choose(data, node, |copy| {
        let is_intact =
            |status: &Status| !status.disk().is_lost() && status.differing_kib().is_none();
        copy.resync.is_some() || !has(copy, is_intact)
    })?;
    let node = &target.node;
    let source = data.copies.iter().find(|it| it.node != *node && has(it, Status::is_current)).ok_or_else(|| {
        let is_down = data.copies.iter().all(|it| !it.is_promoted);
        let next = is_down.then(|| format!(". If it is lost, first start from another one with 'crm repair accept {}'", data.name()));
        let (states, next) = (subject::states(data), next.unwrap_or_default());
        format!("the copy on {node} may be the only good one, because no other is known to be current: {states}{next}")
    })?;
    match has(target, |it| it.primary && !it.disk().is_lost()) && target.resync.is_none() {
        true => Err(format!(
            "{node} serves from this disk; first run 'crm resource move {} {} --wait'",
            data.clone, source.node
        )),
        false => Ok((target, source)),
    }
}

/// None if the copy is being resynchronized already.
fn plan(
    dialog: &mut dyn Dialog,
    data: &Replicated,
    target: &Replica,
    source: &Replica,
    options: &Options<'_>,
) -> Result<Option<Plan>, Failure> {
    let (name, node, mut plan) = (data.name(), &*target.node, Plan::default());
    let task = |task| subject::task(data, task);
    let has_database = wait::assess(dialog)?
        .cluster
        .resources
        .iter()
        .any(|it| &*it.agent.kind == "mysql" && data.users.contains(&*it.xml_id));
    let host: HostFacts = dispatch::on(dialog, node, Plan::inspection(has_database))?;
    let own: DrbdFacts = dispatch::on(dialog, node, task(DrbdTask::Inspect))?;
    let model: DrbdFacts = dispatch::on(dialog, &source.node, task(DrbdTask::Inspect))?;
    let find = |facts: &DrbdFacts| facts.definitions.iter().find(|it| it.name == name).cloned();
    let (definition, text) = find(&model)
        .zip(model.text.clone())
        .ok_or_else(|| format!("{} no longer has the configuration of {name}", source.node))?;
    let (old, new) = section(data, &definition, &host, options.disk)?;
    let is_defined = find(&own).is_some_and(|it| it.host(&new.name) == Some(&new));
    if target.resync.is_some() && is_defined {
        return Ok(None);
    }
    if find(&own).is_none() {
        layout::require_handlers(node, &host, &own)?;
        plan.take_over_units(&[(node, &host)]);
    }
    if has(target, Status::is_current) && new == *old {
        plan.remarks.push(format!("The copy on {node} is UP TO DATE, so this is only needed if you do not trust its content."));
    }
    let is_attached = has(target, |it| it.disks().any(|disk| !disk.is_lost()));
    if target.drbd.is_some() {
        plan.add(node, task(DrbdTask::Detach));
    }
    for (path, volume) in new.disks.iter().zip(source.drbd.iter().flat_map(|it| &it.volumes)) {
        let mut disk: DiskFacts =
            dispatch::on(dialog, node, Task::Host(HostTask::InspectDisk(path.clone())))?;
        let is_old_copy = disk.has_metadata && disk.drbd_resource.as_deref() == Some(name);
        disk.is_busy &= !(is_attached && disk.drbd_resource.is_some());
        let bytes = volume.size_kib.unwrap_or(0).saturating_mul(1024);
        let needed = if definition.has_internal_metadata {
            bytes + bytes / BYTES_PER_BITMAP_BYTE + FIXED_METADATA
        } else {
            bytes
        };
        if disk.bytes < needed {
            return Err(format!(
                "{node}: {path} has {} ({} bytes), but {name} needs {needed} bytes",
                size(disk.bytes),
                disk.bytes
            )
            .into());
        }
        plan.claim_disk(node, (path, &disk), name, options.may_erase || is_old_copy)?;
    }
    let peers = Vec::from_iter(
        data.copies.iter().filter(|it| it.node != node && definition.host(&it.node).is_some()),
    );
    let file = definition.file.clone();
    if new != *old {
        let by_hand = || {
            format!(
                "the name, address or disk of {node} has changed, and {file} is hand-written: correct it on all nodes, and repeat the command"
            )
        };
        let text = layout::with_host(&text, old, &new).ok_or_else(by_hand)?;
        for copy in peers.iter().chain([&target]) {
            plan.add(&copy.node, task(DrbdTask::Define { file: file.clone(), text: text.clone() }));
        }
        plan.remarks.extend(
            (new.name != old.name).then(|| format!("{node} takes the place of {}.", old.name)),
        );
    } else if !is_defined {
        plan.add(node, task(DrbdTask::Define { file, text }));
    }
    if find(&own).is_none() {
        copy_common_settings(&mut plan, data, node, &own, &model);
    }
    if !new.disks.is_empty() {
        plan.add(node, task(DrbdTask::CreateMetadata));
    }
    peers
        .iter()
        .chain([&target])
        .filter(|it| it.drbd.is_some())
        .for_each(|it| plan.add(&it.node, task(DrbdTask::Adjust)));
    plan.remarks.push(format!(
        "DRBD then copies all data from {}, which must stay up until that has finished.",
        source.node
    ));
    Ok(Some(plan))
}

/// A new node needs the settings that the resource inherits. They are not replaced under other resources that the source lacks.
fn copy_common_settings(
    plan: &mut Plan,
    data: &Replicated,
    node: &str,
    own: &DrbdFacts,
    model: &DrbdFacts,
) {
    let is_shared =
        |resource: &Definition| model.definitions.iter().any(|other| other.name == resource.name);
    match &model.common {
        Some(text) if own.common.as_ref() == Some(text) => {}
        Some(text) if own.definitions.iter().all(is_shared) => {
            let define = DrbdTask::Define { file: COMMON_FILE.into(), text: text.clone() };
            plan.add(node, subject::task(data, define));
        }
        _ => plan
            .remarks
            .push(format!("{COMMON_FILE} is not copied to {node}; compare it yourself.")),
    }
}

/// A node's section as it is configured, and as it has to be.
fn section<'a>(
    data: &Replicated,
    definition: &'a Definition,
    host: &HostFacts,
    disk: Option<&str>,
) -> Result<(&'a Host, Host), String> {
    let (node, name) = (&host.host_name, data.name());
    let removed = Vec::from_iter(
        definition
            .hosts
            .iter()
            .filter(|it| data.copies.iter().all(|copy| !copy.node.eq_ignore_ascii_case(&it.name))),
    );
    let old = definition.host(node).or(removed.first().copied().filter(|_| removed.len() == 1));
    let old = old.ok_or_else(|| format!("{name} has no place for {node}; first remove the node that it replaces, with 'crm cluster remove NODE'"))?;
    let mut new = Host { name: node.clone(), ..old.clone() };
    if let Some(address) =
        old.address.filter(|address| host.addresses.iter().all(|it| it.ip != address.ip()))
    {
        let own = host.addresses.iter().find(|it| it.is_near(address.ip()));
        let own = own.ok_or_else(|| {
            format!(
                "{node} has no address in the network of {}, over which {name} is replicated",
                address.ip()
            )
        })?;
        new.address = Some(SocketAddr::new(own.ip, address.port()));
    }
    match (disk, &mut new.disks[..]) {
        (Some(path), [only]) => *only = path.into(),
        (Some(_), _) => {
            return Err(format!(
                "{name} does not have exactly one disk on {node}; change {} on all nodes instead",
                definition.file
            ));
        }
        (None, _) => {}
    }
    Ok((old, new))
}

#[cfg(test)]
mod tests {
    use crm_api::task::host::Address;

    use super::*;

    #[test]
    fn the_only_good_copy_is_never_rebuilt() {
        for (first, second, node, expected) in [
            (
                "Primary Connected Secondary UpToDate Diskless",
                "Secondary Connected Primary Diskless UpToDate",
                None,
                "n2",
            ),
            (
                "Primary Connected Secondary Diskless UpToDate",
                "Secondary Connected Primary UpToDate Diskless",
                None,
                "n1",
            ),
            (
                "Primary Connected Secondary Diskless UpToDate",
                "Secondary Connected Primary UpToDate Diskless",
                Some("n2"),
                "the copy on n2 may be the only",
            ),
            ("Primary Connecting Unknown UpToDate Outdated", "", None, "n2"),
            (
                "",
                "Secondary Connecting Unknown UpToDate DUnknown",
                Some("n1"),
                "the copy on n1 may be the only",
            ),
            (
                "Primary Connected Secondary UpToDate UpToDate",
                "Secondary Connected Primary UpToDate UpToDate",
                Some("n1"),
                "n1 serves",
            ),
        ] {
            let found = choose(&Replicated::example(&[first, second]), node)
                .map_or_else(|error| error, |it| it.0.node.clone());
            assert!(found.starts_with(expected), "{first}: {found}");
        }
    }

    #[test]
    fn a_new_node_takes_only_the_place_of_a_removed_one() {
        let host = |name: &str, address: &str| Host {
            name: name.into(),
            disks: vec!["/dev/sdb".into()],
            address: address.parse().ok(),
        };
        let addresses =
            vec![Address { interface: "eth0".into(), ip: [192, 0, 2, 9].into(), prefix: 24 }];
        let facts = HostFacts { host_name: "n2".into(), addresses, ..HostFacts::default() };
        let definition = Definition {
            hosts: vec![host("n1", "192.0.2.1:7789"), host("n3", "192.0.2.3:7789")],
            ..Definition::default()
        };
        let new = |members: &[&str]| {
            section(&Replicated::example(members), &definition, &facts, None).map(|it| it.1)
        };
        assert_eq!(new(&["", ""]), Ok(host("n2", "192.0.2.9:7789")));
        assert!(new(&["", "", ""]).unwrap_err().contains("no place for n2"));
    }

    #[test]
    fn the_common_settings_are_copied_unless_a_foreign_resource_uses_them() {
        let model = DrbdFacts { common: Some("common {}".into()), ..DrbdFacts::default() };
        let is_copied = |own: &DrbdFacts| {
            let mut plan = Plan::default();
            copy_common_settings(&mut plan, &Replicated::example(&[]), "n2", own, &model);
            plan.to_string().contains("n2: write /etc/drbd.d/global_common.conf")
        };

        assert!(is_copied(&DrbdFacts::default()));
        assert!(!is_copied(&model));
        assert!(!is_copied(&DrbdFacts {
            definitions: vec![Definition::default()],
            ..DrbdFacts::default()
        }));
    }
}
