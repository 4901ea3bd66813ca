//! The agent and parameters for each of rgmanager's resource types.

use super::is_true;
use super::tree::Resource;
use crate::config::{Primitive, identifier};

/// Types whose attributes only need other names: the agent, and `OLD:NEW` or a name that stays.
const RENAMING: &[(&str, &str, &str)] = &[
    ("mysql", "ocf:crm:mysql", "config_file:config mysqld_options:additional_parameters"),
    (
        "postgres-8",
        "ocf:heartbeat:pgsql",
        "config_file:config postmaster_user:pgdba postmaster_options:start_opt",
    ),
    ("named", "ocf:heartbeat:named", "config_file:named_config named_options"),
    (
        "openldap",
        "ocf:heartbeat:slapd",
        "config_file:config url_list:services slapd_options:parameters",
    ),
    ("nfsserver", "ocf:heartbeat:nfsserver", "path:nfs_shared_infodir"),
    ("oracledb", "ocf:heartbeat:oracle", "name:sid user home"),
    ("orainstance", "ocf:heartbeat:oracle", "name:sid user home"),
    ("oralistener", "ocf:heartbeat:oralsnr", "name:sid name:listener user home"),
    (
        "SAPInstance",
        "ocf:heartbeat:SAPInstance",
        "InstanceName DIR_EXECUTABLE DIR_PROFILE START_PROFILE AUTOMATIC_RECOVER",
    ),
    (
        "SAPDatabase",
        "ocf:heartbeat:SAPDatabase",
        "SID DIR_EXECUTABLE DBTYPE NETSERVICENAME AUTOMATIC_RECOVER",
    ),
    ("tomcat-5", "lsb:tomcat5", ""),
    ("tomcat-6", "lsb:tomcat6", ""),
    ("samba", "lsb:smb", ""),
    ("smb", "lsb:smb", ""),
];
const AS_WRITTEN: &str = "the server runs with its own configuration, which must make it listen on the service's addresses";

/// A resource's translation.
pub struct Translation {
    /// Its ID is only a suggestion.
    pub primitive: Primitive,
    /// The seconds between rgmanager's status checks.
    pub interval: u32,
    /// How its behaviour differs.
    pub change: Option<&'static str>,
}

/// `ancestors` has the parent last. The error is a reason for which rgmanager cannot start the resource.
pub fn translate(
    resource: &Resource<'_, '_>,
    ancestors: &[&Resource<'_, '_>],
) -> Result<Translation, String> {
    let (kind, get) = (resource.kind(), |name| resource.get(name));
    let need = |name| {
        get(name)
            .ok_or_else(|| format!("this {kind} lacks \"{name}\", so rgmanager cannot start it"))
    };
    let mut it = Primitive::new(resource.name(), "");
    let (params, mut interval, mut change) = (&mut it.params, 60, None);
    let agent = match kind {
        "ip" => {
            let (ip, length) = resource.name().split_once('/').unwrap_or((resource.name(), ""));
            ip.parse::<std::net::IpAddr>().map_err(|_| format!("\"{ip}\" is not an IP address"))?;
            params.set("ip", ip);
            params.set_some("cidr_netmask", Some(length));
            params.set_some("nic", get("prefer_interface"));
            params.set_some(
                "monitor_link",
                (get("monitor_link").is_none() || is_true(get("monitor_link"))).then_some(true),
            );
            (it.id, interval) = (format!("ip-{ip}"), 20);
            "ocf:crm:IPaddr2".into()
        }
        "fs" | "clusterfs" | "netfs" | "bind-mount" => {
            let device = match kind {
                "netfs" if get("fstype") == Some("cifs") => {
                    format!("//{}/{}", need("host")?, need("export")?.trim_start_matches('/'))
                }
                "netfs" => format!(
                    "{}:{}",
                    need("host")?,
                    get("exportpath").map_or_else(|| need("export"), Ok)?
                ),
                "bind-mount" => need("source")?.to_owned(),
                _ => need("device")?.to_owned(),
            };
            // mount(8) finds a label or UUID by these options.
            params.set("device", device.replacen("LABEL=", "-L ", 1).replacen("UUID=", "-U ", 1));
            params.set("directory", need("mountpoint")?);
            let usual = [("netfs", "nfs"), ("clusterfs", "gfs2"), ("bind-mount", "none")]
                .into_iter()
                .find(|(own, _)| *own == kind);
            params
                .set("fstype", get("fstype").unwrap_or(usual.map_or("auto", |(_, fstype)| fstype)));
            params.set_some(
                "options",
                if kind == "bind-mount" { Some("bind") } else { get("options") },
            );
            params.set("force_unmount", is_true(get("force_unmount")));
            params.set_some("run_fsck", is_true(get("force_fsck")).then_some("force"));
            change = (kind == "clusterfs").then_some("GFS2 needs dlm, which needs Corosync; see docs/examples/dual-primary.crm for OCFS2");
            interval = 30;
            "ocf:crm:Filesystem".into()
        }
        "lvm" => {
            params.set("vgname", need("vg_name")?);
            params.set_some("lvname", get("lv_name"));
            params.set("vg_access_mode", "tagging");
            change = Some(
                "LVM-activate uses the tag \"pacemaker\" instead of the node's name; adjust volume_list in lvm.conf",
            );
            "ocf:heartbeat:LVM-activate".into()
        }
        "script" => {
            interval = 30;
            let file = need("file")?;
            let name = file.strip_prefix("/etc/init.d/").or(file.strip_prefix("/etc/rc.d/init.d/"));
            let name = name.filter(|name| crate::cluster::is_host_name(name));
            params.set_some("file", name.is_none().then_some(file));
            name.map_or("ocf:crm:script".into(), |name| format!("lsb:{name}"))
        }
        "nfsclient" => {
            let inherited = |names: &[&str]| {
                ancestors.iter().rev().find_map(|it| names.iter().find_map(|name| it.get(name)))
            };
            let directory = get("path")
                .or(inherited(&["path", "mountpoint"]))
                .ok_or("this nfsclient has no path to export")?;
            params.set("clientspec", need("target")?);
            params.set("directory", directory);
            params.set_some("options", get("options"));
            let mut options = get("options").unwrap_or_default().split(',');
            let fsid = options
                .find_map(|it| it.strip_prefix("fsid="))
                .or(get("fsid"))
                .or(inherited(&["fsid"]));
            // The agent requires one, and it must be the same for all clients of a directory.
            let derived =
                directory.bytes().fold(0_u32, |sum, byte| (sum * 31 + u32::from(byte)) % 65_521)
                    + 1;
            params.set("fsid", fsid.map_or(derived.to_string(), str::to_owned));
            change =
                fsid.is_none().then_some("the export gets an fsid, so clients must mount it again");
            let holder = ancestors.iter().rev().find(|it| it.get("mountpoint").is_some());
            it.id = holder
                .map_or(it.id.clone(), |holder| format!("{}-{}", holder.name(), resource.name()));
            "ocf:heartbeat:exportfs".into()
        }
        "apache" => {
            let file = get("config_file").unwrap_or("conf/httpd.conf");
            let root = get("server_root").unwrap_or("/etc/httpd").trim_end_matches('/');
            params.set(
                "configfile",
                if file.starts_with('/') { file.to_owned() } else { format!("{root}/{file}") },
            );
            params.set_some("options", get("httpd_options"));
            change = Some(AS_WRITTEN);
            "ocf:crm:apache".into()
        }
        "vm" => {
            let directories = get("path").unwrap_or("/etc/libvirt/qemu");
            let first = directories.split(':').next().unwrap_or_default().trim_end_matches('/');
            params.set(
                "config",
                get("xmlfile")
                    .map_or_else(|| format!("{first}/{}.xml", resource.name()), str::to_owned),
            );
            params.set_some("hypervisor", get("hypervisor_uri"));
            params.set("migration_transport", "ssh");
            it.meta.set("allow-migrate", true);
            change = get("xmlfile")
                .is_none()
                .then_some("check that the parameter config names the domain's XML file");
            interval = 30;
            "ocf:heartbeat:VirtualDomain".into()
        }
        _ => match RENAMING.iter().find(|(own, ..)| *own == kind) {
            Some((_, agent, names)) => {
                for (old, new) in names
                    .split_whitespace()
                    .map(|word| word.split_once(':').unwrap_or((word, word)))
                {
                    params.set_some(new, get(old));
                }
                change = Some(AS_WRITTEN);
                (*agent).to_owned()
            }
            None => {
                let own = resource.defined.attributes().filter(|it| !it.name().starts_with("__"));
                own.for_each(|it| params.set(it.name(), it.value()));
                change = Some(
                    "there is no counterpart: copy its agent from /usr/share/cluster to /usr/lib/ocf/resource.d/rgmanager",
                );
                format!("ocf:rgmanager:{}", identifier(kind))
            }
        },
    };
    it.agent = agent;
    Ok(Translation { primitive: it, interval, change })
}
