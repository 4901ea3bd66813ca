//! `crm repair rebuild`: recreates one copy of a DRBD resource, on the same disk, a new disk or a new node.
//!
//! The *target* is the copy that is erased and resynchronized. The *source* is a copy that is known to be current.

use std::net::SocketAddr;

use crm_api::task::Task;
use crm_api::task::drbd::{COMMON_FILE, DrbdFacts, DrbdTask};
use crm_api::task::host::{DiskFacts, HostFacts, HostTask};
use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome};
use crm_client::replicas::{Presence, Replica, Replicated};
use crm_core::agents::{Database, Facts, Manages};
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

/// Erases one copy after a confirmation, and waits until DRBD has resynchronized it.
pub fn rebuild(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
    options: &Options<'_>,
) -> Outcome {
    let data = &subject::find(dialog, resource_name)?;
    let Copies { target, source } = choose(data, options.node)?;
    let node = &target.node;

    if let Some(plan) = plan(dialog, data, target, source, options)? {
        subject::confirm(dialog, resource_name, &plan, data, |state| {
            choose(state, Some(node)).map(drop)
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

/// The two copies that take part in a rebuild.
struct Copies<'a> {
    target: &'a Replica,
    source: &'a Replica,
}

/// Chooses the target and the source. Fails if the target may be the only good copy, or serves the clients.
fn choose<'a>(data: &'a Replicated, node: Option<&str>) -> Result<Copies<'a>, String> {
    let target = subject::choose(data, node, needs_rebuild)?;
    let node = &target.node;

    let source =
        data.copies.iter().find(|copy| copy.node != *node && has(copy, Status::is_current));
    let Some(source) = source else {
        return Err(no_source_error(data, node));
    };

    let is_primary_with_disk = has(target, |status| status.primary && !status.disk().is_lost());
    if is_primary_with_disk && target.resync.is_none() {
        return Err(format!(
            "{node} serves from this disk; first run 'crm resource move {} {} --wait'",
            data.clone, source.node
        ));
    }
    Ok(Copies { target, source })
}

/// Whether a copy is a candidate for the target if the administrator has named no node.
fn needs_rebuild(copy: &Replica) -> bool {
    let is_intact = |status: &Status| !status.disk().is_lost() && status.differing_kib().is_none();
    copy.resync.is_some() || !has(copy, is_intact)
}

fn no_source_error(data: &Replicated, node: &str) -> String {
    let is_service_down = data.copies.iter().all(|copy| !copy.is_promoted);
    let advice = if is_service_down {
        format!(
            ". If it is lost, first start from another one with 'crm repair accept {}'",
            data.name()
        )
    } else {
        String::new()
    };

    let states = subject::states(data);
    format!(
        "the copy on {node} may be the only good one, because no other is known to be current: {states}{advice}"
    )
}

/// Examines both nodes, and plans the rebuild. Returns `None` if the target is already being resynchronized.
fn plan(
    dialog: &mut dyn Dialog,
    data: &Replicated,
    target: &Replica,
    source: &Replica,
    options: &Options<'_>,
) -> Result<Option<Plan>, Failure> {
    let name = data.name();
    let node = target.node.as_str();

    let has_database = is_used_by_database(dialog, data)?;
    let host: HostFacts = dispatch::run_on(dialog, node, Plan::inspection(has_database))?;
    let target_drbd: DrbdFacts =
        dispatch::run_on(dialog, node, subject::task(data, DrbdTask::Inspect))?;
    let source_drbd: DrbdFacts =
        dispatch::run_on(dialog, &source.node, subject::task(data, DrbdTask::Inspect))?;

    // The source's configuration is the reference for the target's.
    let (Some(definition), Some(text)) = (find_definition(&source_drbd, name), &source_drbd.text)
    else {
        return Err(format!("{} no longer has the configuration of {name}", source.node).into());
    };
    let section = section(data, definition, &host, options.disk)?;

    let target_definition = find_definition(&target_drbd, name);
    let is_new_node = target_definition.is_none();
    let is_defined = target_definition
        .is_some_and(|definition| definition.host(&section.new.name) == Some(&section.new));
    if target.resync.is_some() && is_defined {
        return Ok(None);
    }

    let mut plan = Plan::default();
    if is_new_node {
        layout::require_handlers(node, &host, &target_drbd)?;
        plan.take_over_units(&[(node, &host)]);
    }
    if has(target, Status::is_current) && !section.has_changed() {
        plan.remarks.push(format!("The copy on {node} is UP TO DATE, so this is only needed if you do not trust its content."));
    }

    // Free the target's disks.
    let rebuild = Rebuild { data, target, source, definition, section: &section };
    if target.drbd.is_some() {
        plan.add(node, subject::task(data, DrbdTask::Detach));
    }
    rebuild.claim_disks(dialog, &mut plan, options)?;

    // Write the configuration.
    if section.has_changed() {
        rebuild.replace_section(&mut plan, text)?;
    } else if !is_defined {
        let define = DrbdTask::Define { file: definition.file.clone(), text: text.clone() };
        plan.add(node, subject::task(data, define));
    }
    if is_new_node {
        copy_common_settings(&mut plan, data, node, &target_drbd, &source_drbd);
    }

    rebuild.start_resynchronization(&mut plan);
    Ok(Some(plan))
}

fn is_used_by_database(dialog: &mut dyn Dialog, data: &Replicated) -> Result<bool, Failure> {
    let assessment = wait::assess(dialog)?;
    let mut resources = assessment.cluster.resources.iter();
    Ok(resources.any(|resource| {
        Facts::of(&resource.agent).manages == Manages::Database(Database::MySql)
            && data.users.contains(&*resource.xml_id)
    }))
}

fn find_definition<'a>(drbd: &'a DrbdFacts, name: &str) -> Option<&'a Definition> {
    drbd.definitions.iter().find(|definition| definition.name == name)
}

/// What the steps of the plan are derived from.
struct Rebuild<'a> {
    data: &'a Replicated,
    target: &'a Replica,
    source: &'a Replica,
    /// The resource as it is configured on the source.
    definition: &'a Definition,
    section: &'a Section<'a>,
}

impl Rebuild<'_> {
    /// Checks that each disk of the target is large enough and may be used, and plans to erase those with content.
    fn claim_disks(
        &self,
        dialog: &mut dyn Dialog,
        plan: &mut Plan,
        options: &Options<'_>,
    ) -> Outcome {
        let name = self.data.name();
        let node = &self.target.node;
        let is_attached = has(self.target, |status| status.disks().any(|disk| !disk.is_lost()));
        let source_volumes = self.source.drbd.iter().flat_map(|status| &status.volumes);

        for (path, volume) in self.section.new.disks.iter().zip(source_volumes) {
            let inspection = Task::Host(HostTask::InspectDisk(path.clone()));
            let mut disk: DiskFacts = dispatch::run_on(dialog, node, inspection)?;

            // DRBD itself keeps an attached disk busy, but the plan detaches it first.
            if is_attached && disk.drbd_resource.is_some() {
                disk.is_busy = false;
            }

            let data_bytes = volume.size_kib.unwrap_or(0).saturating_mul(1024);
            let needed = self.with_metadata(data_bytes);
            if disk.bytes < needed {
                return Err(format!(
                    "{node}: {path} has {} ({} bytes), but {name} needs {needed} bytes",
                    size(disk.bytes),
                    disk.bytes
                )
                .into());
            }

            // The old copy of this resource is erased without `erase=true`; any other data is not.
            let is_old_copy = disk.has_metadata && disk.drbd_resource.as_deref() == Some(name);
            plan.claim_disk(node, (path, &disk), name, options.may_erase || is_old_copy)?;
        }
        Ok(())
    }

    /// The size that a disk needs for `data_bytes` of data.
    fn with_metadata(&self, data_bytes: u64) -> u64 {
        if self.definition.has_internal_metadata {
            data_bytes + data_bytes / BYTES_PER_BITMAP_BYTE + FIXED_METADATA
        } else {
            data_bytes
        }
    }

    /// Plans to write the resource's file on all its nodes: the source's `text`, with the target's new section.
    fn replace_section(&self, plan: &mut Plan, text: &str) -> Result<(), String> {
        let Section { old, new } = self.section;
        let node = &self.target.node;
        let file = &self.definition.file;

        let Some(text) = layout::with_host(text, old, new) else {
            return Err(format!(
                "the name, address or disk of {node} has changed, and {file} is hand-written: correct it on all nodes, and repeat the command"
            ));
        };
        for copy in self.peers_then_target() {
            let define = DrbdTask::Define { file: file.clone(), text: text.clone() };
            plan.add(&copy.node, subject::task(self.data, define));
        }

        if new.name != old.name {
            plan.remarks.push(format!("{node} takes the place of {}.", old.name));
        }
        Ok(())
    }

    /// Plans to create the target's metadata, and to apply the configuration wherever DRBD is up.
    fn start_resynchronization(&self, plan: &mut Plan) {
        if !self.section.new.disks.is_empty() {
            plan.add(&self.target.node, subject::task(self.data, DrbdTask::CreateMetadata));
        }
        for copy in self.peers_then_target() {
            if copy.drbd.is_some() {
                plan.add(&copy.node, subject::task(self.data, DrbdTask::Adjust));
            }
        }

        plan.remarks.push(format!(
            "DRBD then copies all data from {}, which must stay up until that has finished.",
            self.source.node
        ));
    }

    /// The other copies that DRBD's configuration names, followed by the target.
    fn peers_then_target(&self) -> impl Iterator<Item = &Replica> {
        let peers = self.data.copies.iter().filter(|copy| {
            copy.node != self.target.node && self.definition.host(&copy.node).is_some()
        });
        peers.chain([self.target])
    }
}

/// Plans to copy DRBD's common settings to a new node, because the resource inherits them.
///
/// They are not replaced if the node has a resource that the source lacks, which would inherit them too.
fn copy_common_settings(
    plan: &mut Plan,
    data: &Replicated,
    node: &str,
    target_drbd: &DrbdFacts,
    source_drbd: &DrbdFacts,
) {
    let is_on_source =
        |resource: &Definition| find_definition(source_drbd, &resource.name).is_some();

    match &source_drbd.common {
        Some(text) if target_drbd.common.as_ref() == Some(text) => {}
        Some(text) if target_drbd.definitions.iter().all(is_on_source) => {
            let define = DrbdTask::Define { file: COMMON_FILE.into(), text: text.clone() };
            plan.add(node, subject::task(data, define));
        }
        _ => {
            let remark = format!("{COMMON_FILE} is not copied to {node}; compare it yourself.");
            plan.remarks.push(remark);
        }
    }
}

/// The target's `on HOST { ... }` section in DRBD's configuration.
#[derive(Debug)]
struct Section<'a> {
    /// As it is configured. For a new node, this is the section of the node that it replaces.
    old: &'a Host,
    /// As it has to be.
    new: Host,
}

impl Section<'_> {
    fn has_changed(&self) -> bool {
        self.new != *self.old
    }
}

/// Derives the target's section from its host name and addresses, and from the `disk` that the administrator has named.
fn section<'a>(
    data: &Replicated,
    definition: &'a Definition,
    host: &HostFacts,
    disk: Option<&str>,
) -> Result<Section<'a>, String> {
    let node = &host.host_name;
    let name = data.name();

    let Some(old) = definition.host(node).or_else(|| only_removed_host(data, definition)) else {
        return Err(format!(
            "{name} has no place for {node}; first remove the node that it replaces, with 'crm cluster remove NODE'"
        ));
    };
    let mut new = Host { name: node.clone(), ..old.clone() };

    // A node that lacks the configured address uses its own address in the same network.
    if let Some(configured) = old.address
        && host.addresses.iter().all(|address| address.ip != configured.ip())
    {
        let Some(own) = host.addresses.iter().find(|address| address.is_near(configured.ip()))
        else {
            return Err(format!(
                "{node} has no address in the network of {}, over which {name} is replicated",
                configured.ip()
            ));
        };
        new.address = Some(SocketAddr::new(own.ip, configured.port()));
    }

    if let Some(path) = disk {
        let [only_disk] = &mut new.disks[..] else {
            return Err(format!(
                "{name} does not have exactly one disk on {node}; change {} on all nodes instead",
                definition.file
            ));
        };
        *only_disk = path.into();
    }
    Ok(Section { old, new })
}

/// The host that DRBD's configuration names although the cluster has no copy there, if there is exactly one.
fn only_removed_host<'a>(data: &Replicated, definition: &'a Definition) -> Option<&'a Host> {
    let is_removed =
        |host: &&Host| data.copies.iter().all(|copy| !copy.node.eq_ignore_ascii_case(&host.name));
    let removed: Vec<&Host> = definition.hosts.iter().filter(is_removed).collect();

    match removed[..] {
        [host] => Some(host),
        _ => None,
    }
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
                .map_or_else(|error| error, |copies| copies.target.node.clone());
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
            section(&Replicated::example(members), &definition, &facts, None)
                .map(|section| section.new)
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
