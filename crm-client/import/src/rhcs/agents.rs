//! The agent and parameters for each of rgmanager's resource types, with rgmanager's defaults.

use super::is_true;
use super::servers::Server;
use super::tree::Resource;
use crate::Machine;
use crate::account::Concern;
use crate::config::{Primitive, identifier};
use crate::script::{self, Status};

/// Types whose attributes only need other names: the agent, the seconds between rgmanager's checks, and `OLD:NEW` or a
/// name that stays.
const RENAMING: &[(&str, &str, u32, &str)] = &[
    ("oracledb", "ocf:heartbeat:oracle", 30, "name:sid user home"),
    ("orainstance", "ocf:heartbeat:oracle", 60, "name:sid user home"),
    ("oralistener", "ocf:heartbeat:oralsnr", 300, "name:sid name:listener user home tns_admin"),
    (
        "SAPInstance",
        "ocf:heartbeat:SAPInstance",
        120,
        "InstanceName DIR_EXECUTABLE DIR_PROFILE START_PROFILE START_WAITTIME AUTOMATIC_RECOVER PRE_START_USEREXIT \
         POST_START_USEREXIT PRE_STOP_USEREXIT POST_STOP_USEREXIT",
    ),
    (
        "SAPDatabase",
        "ocf:heartbeat:SAPDatabase",
        120,
        "SID DIR_EXECUTABLE DBTYPE NETSERVICENAME STRICT_MONITORING AUTOMATIC_RECOVER",
    ),
];
/// Attributes that are translated elsewhere, or that only tune how rgmanager's agents work.
const ACCOUNTED: &str = "name ref address self_fence fsid family disable_rdisc sleeptime use_findmnt quick_status \
    allow_recover use_cache startup_wait shutdown_wait service_name svcname lockfile domain autostart exclusive \
    recovery depend depend_mode max_restarts restart_expire_time use_virsh hypervisor";

/// A resource's translation.
pub struct Translation {
    /// Its ID is only a suggestion.
    pub primitive: Primitive,
    /// The seconds between rgmanager's status checks.
    pub interval: u32,
    /// The seconds between its thorough checks, and their `OCF_CHECK_LEVEL`.
    pub deep_check: Option<(u32, u32)>,
    /// How its behaviour differs, with the concern if that matters.
    pub differences: Vec<(Option<Concern>, String)>,
}

impl Translation {
    pub fn changes(&mut self, text: impl Into<String>) {
        self.differences.push((None, text.into()));
    }

    pub fn matters(&mut self, concern: Concern, text: impl Into<String>) {
        self.differences.push((Some(concern), text.into()));
    }
}

/// `ancestors` has the parent last. The error is a reason for which rgmanager cannot start the resource.
pub fn translate(
    resource: &Resource<'_, '_>,
    ancestors: &[&Resource<'_, '_>],
    machine: &dyn Machine,
) -> Result<Translation, String> {
    let primitive = Primitive::new(resource.name(), "");
    let mut it = Translation { primitive, interval: 60, deep_check: None, differences: Vec::new() };
    // rgmanager's agents see only the addresses directly below the service.
    let siblings = ancestors.first().into_iter().flat_map(|service| &service.children);
    let addresses = siblings.filter_map(Resource::address).collect();
    if !(Server { resource, addresses, machine }).translate(&mut it) {
        it.primitive.agent = match resource.kind() {
            "ip" => address(resource, &mut it)?,
            "fs" | "clusterfs" | "netfs" | "bind-mount" => file_system(resource, &mut it)?,
            "lvm" => volumes(resource, &mut it)?,
            "script" => init_script(resource, ancestors, machine, &mut it)?,
            "nfsclient" => export(resource, ancestors, &mut it)?,
            "nfsserver" => nfs_server(resource, ancestors, &mut it),
            "vm" => guest(resource, machine, &mut it),
            _ => renamed(resource, &mut it),
        };
    }
    let is_accounted = |name: &str| ACCOUNTED.split_whitespace().any(|known| known == name);
    let lost: Vec<&str> = resource.unread().filter(|name| !is_accounted(name)).collect();
    if !lost.is_empty() && !it.primitive.agent.starts_with("ocf:rgmanager:") {
        let (agent, names) = (&it.primitive.agent, lost.join(", "));
        let text = format!(
            "{agent} has no counterpart for {names}; make sure that the service works without"
        );
        it.matters(Concern::Behaviour, text);
    }
    Ok(it)
}

fn need<'a>(resource: &Resource<'a, '_>, name: &'static str) -> Result<&'a str, String> {
    let kind = resource.kind();
    resource
        .get(name)
        .ok_or_else(|| format!("this {kind} lacks \"{name}\", so rgmanager cannot start it"))
}

/// The value of the nearest ancestor that has one of these attributes.
fn inherited<'a>(ancestors: &[&Resource<'a, '_>], names: &[&'static str]) -> Option<&'a str> {
    ancestors.iter().rev().find_map(|it| names.iter().find_map(|name| it.get(name)))
}

fn address(resource: &Resource<'_, '_>, it: &mut Translation) -> Result<String, String> {
    let (ip, length) = resource.name().split_once('/').unwrap_or((resource.name(), ""));
    ip.parse::<std::net::IpAddr>().map_err(|_| format!("\"{ip}\" is not an IP address"))?;
    let params = &mut it.primitive.params;
    params.set("ip", ip);
    params.set_some("cidr_netmask", Some(length));
    params.set_some("nic", resource.get("prefer_interface"));
    let monitors_link = !matches!(resource.get("monitor_link"), Some("no" | "0"));
    params.set_some("monitor_link", monitors_link.then_some(true));
    (it.primitive.id, it.interval) = (format!("ip-{ip}"), 20);
    Ok("ocf:crm:IPaddr2".into())
}

fn file_system(resource: &Resource<'_, '_>, it: &mut Translation) -> Result<String, String> {
    let (kind, get, need) =
        (resource.kind(), |name| resource.get(name), |name| need(resource, name));
    let (device, fstype, options) = match (kind, get("fstype")) {
        ("netfs", Some("cifs")) => {
            let share = need("export")?.trim_start_matches('/');
            (format!("//{}/{share}", need("host")?), "cifs", get("options").or(Some("guest")))
        }
        ("netfs", fstype) => {
            let path = get("exportpath").map_or_else(|| need("export"), Ok)?;
            let options = get("options").or(Some("sync,soft,noac"));
            (format!("{}:{path}", need("host")?), fstype.unwrap_or("nfs"), options)
        }
        ("bind-mount", _) => (need("source")?.to_owned(), "none", Some("bind")),
        ("clusterfs", fstype) => {
            (need("device")?.to_owned(), fstype.unwrap_or("gfs2"), get("options"))
        }
        (_, fstype) => (need("device")?.to_owned(), fstype.unwrap_or("auto"), get("options")),
    };
    let params = &mut it.primitive.params;
    // mount(8) finds a label or UUID by these options.
    params.set("device", device.replacen("LABEL=", "-L ", 1).replacen("UUID=", "-U ", 1));
    params.set("directory", need("mountpoint")?);
    params.set("fstype", fstype);
    params.set_some("options", options);
    params.set("force_unmount", is_true(get("force_unmount")));
    params.set_some("run_fsck", is_true(get("force_fsck")).then_some("force"));
    // rgmanager notices lost storage by writing to it, or reading where it cannot.
    let is_read_only = options.is_some_and(|all| all.split(',').any(|it| it == "ro"));
    let level = if is_read_only { 10 } else { 20 };
    (it.interval, it.deep_check) = match kind {
        "fs" => (30, Some((60, level)).filter(|_| !is_true(get("quick_status")))),
        "clusterfs" => (60, Some((600, level))),
        _ => (60, None),
    };
    Ok("ocf:crm:Filesystem".into())
}

fn volumes(resource: &Resource<'_, '_>, it: &mut Translation) -> Result<String, String> {
    let params = &mut it.primitive.params;
    params.set("vgname", need(resource, "vg_name")?);
    params.set_some("lvname", resource.get("lv_name"));
    params.set("vg_access_mode", "tagging");
    it.matters(
        Concern::Behaviour,
        "LVM-activate tags the volume group with \"pacemaker\" instead of the node's name; volume_list in lvm.conf must \
         not have that tag, and a group that clvmd managed must be converted",
    );
    Ok("ocf:heartbeat:LVM-activate".into())
}

fn init_script(
    resource: &Resource<'_, '_>,
    ancestors: &[&Resource<'_, '_>],
    machine: &dyn Machine,
    it: &mut Translation,
) -> Result<String, String> {
    it.interval = 30;
    let file = need(resource, "file")?;
    // It passed every check of rgmanager, but a probe would find it on all nodes.
    if machine.read(file).is_some_and(|text| script::status(&text) == Status::Missing) {
        let address = ancestors.first().and_then(|service| service.first_address());
        script::keep_state(&mut it.primitive, file, address);
        match address {
            Some(_) => it
                .changes("it has no status action, so the cluster records where it has started it"),
            // Without a service it is cloned, and meant to run on several nodes.
            None if ancestors.is_empty() => {
                it.changes("it has no status action, so it is started again")
            }
            None => it.matters(Concern::Data, script::unplaced(file)),
        }
        return Ok(it.primitive.agent.clone());
    }
    let name = file.strip_prefix("/etc/init.d/").or(file.strip_prefix("/etc/rc.d/init.d/"));
    let name = name.filter(|name| crate::cluster::is_host_name(name));
    it.primitive.params.set_some("file", name.is_none().then_some(file));
    Ok(name.map_or("ocf:crm:script".into(), |name| format!("lsb:{name}")))
}

fn export(
    resource: &Resource<'_, '_>,
    ancestors: &[&Resource<'_, '_>],
    it: &mut Translation,
) -> Result<String, String> {
    let get = |name| resource.get(name);
    let directory = get("path")
        .or(inherited(ancestors, &["path", "mountpoint"]))
        .ok_or("this nfsclient has no path to export")?;
    let params = &mut it.primitive.params;
    params.set("clientspec", need(resource, "target")?);
    params.set("directory", directory);
    params.set_some("options", get("options"));
    let mut options = get("options").unwrap_or_default().split(',');
    let fsid = options.find_map(|it| it.strip_prefix("fsid=")).or(get("fsid"));
    let fsid = fsid.or(inherited(ancestors, &["fsid"]));
    // The agent requires one, and it must be the same for all clients of a directory.
    let derived =
        directory.bytes().fold(0_u32, |sum, byte| (sum * 31 + u32::from(byte)) % 65_521) + 1;
    params.set("fsid", fsid.map_or(derived.to_string(), str::to_owned));
    if fsid.is_none() {
        it.matters(Concern::Behaviour, "the export gets an fsid, so clients must mount it again");
    }
    if let Some(holder) = ancestors.iter().rev().find(|it| it.get("mountpoint").is_some()) {
        it.primitive.id = format!("{}-{}", holder.name(), resource.name());
    }
    Ok("ocf:heartbeat:exportfs".into())
}

fn nfs_server(
    resource: &Resource<'_, '_>,
    ancestors: &[&Resource<'_, '_>],
    it: &mut Translation,
) -> String {
    it.interval = 30;
    let state = resource.get("nfspath").unwrap_or(".clumanager/nfs").trim_start_matches('/');
    match resource.get("path").or(inherited(ancestors, &["mountpoint"])) {
        Some(path) => {
            it.primitive.params.set("nfs_shared_infodir", format!("{}/{state}", path.trim_end_matches('/')));
        }
        None => it.matters(
            Concern::Data,
            "it has no path and is not inside a file system, so the clients' locks are lost at a failover; set \
             nfs_shared_infodir to a directory on shared storage",
        ),
    }
    "ocf:heartbeat:nfsserver".into()
}

fn guest(resource: &Resource<'_, '_>, machine: &dyn Machine, it: &mut Translation) -> String {
    let (name, get) = (resource.name(), |name| resource.get(name));
    let directories = get("path").unwrap_or("/etc/libvirt/qemu").split(':');
    let candidates: Vec<String> = directories
        .flat_map(|it| [".xml", ""].map(|end| format!("{}/{name}{end}", it.trim_end_matches('/'))))
        .collect();
    let is_domain = |file: &&str| machine.read(file).is_some_and(|text| text.contains("<domain"));
    let found = get("xmlfile").or(candidates.iter().map(String::as_str).find(is_domain));
    let params = &mut it.primitive.params;
    params.set_some("config", found.or(candidates.first().map(String::as_str)));
    params.set_some("hypervisor", get("hypervisor_uri").filter(|uri| *uri != "auto"));
    params.set("migration_transport", "ssh");
    params.set_some("snapshot", get("snapshot"));
    params.set_some("monitor_scripts", get("status_program").filter(|it| !it.contains(' ')));
    it.primitive.meta.set("allow-migrate", true);
    it.interval = 30;
    if found.is_none() {
        let text = "the domain's XML file was not found on this host; check that the parameter config names it";
        it.matters(Concern::Behaviour, text);
    }
    if get("status_program").is_some_and(|it| it.contains(' ')) {
        let text =
            "status_program is not run; put it into a script, and name that in monitor_scripts";
        it.matters(Concern::Failover, text);
    }
    if is_true(get("no_kill")) {
        let text = "no_kill has no counterpart: a guest that has not shut down when the stop times out is destroyed";
        it.matters(Concern::Data, text);
    }
    if get("migrate") == Some("pause") {
        it.changes("migrations are live");
    }
    "ocf:heartbeat:VirtualDomain".into()
}

fn renamed(resource: &Resource<'_, '_>, it: &mut Translation) -> String {
    let kind = resource.kind();
    let Some((_, agent, interval, names)) = RENAMING.iter().find(|(own, ..)| *own == kind) else {
        let own = resource.defined.attributes().filter(|it| !it.name().starts_with("__"));
        own.for_each(|own| it.primitive.params.set(own.name(), own.value()));
        it.matters(
            Concern::Behaviour,
            "there is no counterpart: copy its agent from /usr/share/cluster to /usr/lib/ocf/resource.d/rgmanager",
        );
        return format!("ocf:rgmanager:{}", identifier(kind));
    };
    for (old, new) in
        names.split_whitespace().map(|word| word.split_once(':').unwrap_or((word, word)))
    {
        it.primitive.params.set_some(new, resource.get(old));
    }
    it.interval = *interval;
    if agent.ends_with(":oracle") {
        it.changes("the agent creates the database user OCFMON for its monitor");
    }
    if kind == "oracledb" || (kind == "orainstance" && resource.get("listeners").is_some()) {
        let text = "its listener is no longer started, so clients cannot connect after a failover; add an \
                    ocf:heartbeat:oralsnr to the group";
        it.matters(Concern::Failover, text);
    }
    (*agent).to_owned()
}
