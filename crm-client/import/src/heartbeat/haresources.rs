//! `haresources`: one group on each line, after its preferred node.

use std::net::{IpAddr, Ipv4Addr};

use super::ha_cf::HaCf;
use super::statements;
use crate::account::{At, Concern};
use crate::cluster::is_same_host;
use crate::config::{Config, Pairs, Primitive};
use crate::script::{self, Status};
use crate::{Import, Input, Machine, Options, Refusal};

/// The score of the preferred node. Stickiness without failback is above it, and one ping node above both.
const PREFERRED: usize = 100;
const STICKY: usize = 200;
const PING_NODE: usize = 1000;

/// Scripts of heartbeat's package: the agent that replaces each, and the parameters for its arguments.
const SCRIPTS: &[(&str, &str, &str)] = &[
    ("Filesystem", "ocf:crm:Filesystem", "device directory fstype options"),
    ("MailTo", "ocf:crm:MailTo", "email subject"),
    ("Delay", "ocf:crm:Delay", "startdelay stopdelay"),
    ("apache", "ocf:crm:apache", "configfile"),
    ("ldirectord", "ocf:crm:ldirectord", "configfile"),
    ("LVM", "ocf:heartbeat:LVM", "volgrpname"),
    ("Raid1", "ocf:heartbeat:Raid1", "raidconf raiddev"),
    ("IPsrcaddr", "ocf:heartbeat:IPsrcaddr", "ipaddress cidr_netmask"),
    ("portblock", "ocf:heartbeat:portblock", "protocol portno action"),
    ("Xinetd", "ocf:heartbeat:Xinetd", "service"),
    ("db2", "ocf:heartbeat:db2", "instance"),
    ("ids", "ocf:heartbeat:ids", "informixdir informixserver onconfig dbname sqltestquery"),
    ("AudibleAlarm", "ocf:heartbeat:AudibleAlarm", "nodelist"),
    ("ICP", "ocf:heartbeat:ICP", "driveid device"),
    ("LinuxSCSI", "ocf:heartbeat:LinuxSCSI", "scsi"),
    ("ServeRAID", "ocf:heartbeat:ServeRAID", "serveraid mergegroup"),
    ("WAS", "ocf:heartbeat:WAS", "config"),
    ("SendArp", "ocf:heartbeat:SendArp", ""),
    ("WinPopup", "ocf:heartbeat:WinPopup", "hostfile"),
];

/// Whether a script or agent of this name attaches storage that two nodes must not use at once.
pub fn is_storage(name: &str) -> bool {
    let names = [
        "drbd",
        "drbddisk",
        "drbdupper",
        "Filesystem",
        "LVM",
        "Raid1",
        "ServeRAID",
        "ICP",
        "LinuxSCSI",
    ];
    names.contains(&name)
}

/// The name of a resource's script, and its arguments.
fn script_of(word: &str) -> (&str, Vec<&str>) {
    if word.split('/').next().is_some_and(|ip| ip.parse::<Ipv4Addr>().is_ok()) {
        return ("IPaddr", vec![word]);
    }
    let mut parts = word.split("::");
    (parts.next().unwrap_or_default(), parts.collect())
}

/// The address that a word of a group adds, if it does.
fn address_of(word: &str) -> Option<String> {
    let ((name, arguments), mut primitive) = (script_of(word), Primitive::default());
    replace_script(&mut primitive, name, &arguments).ok().filter(|_| name != "SendArp")?;
    primitive.params.take("ip")
}

/// The path and text of the script that heartbeat runs for a name, and whether it is an init script.
fn find_script(name: &str, machine: &dyn Machine) -> Option<(String, String, bool)> {
    let places = match name.starts_with('/') {
        true => vec![(name.to_owned(), true)],
        false => vec![
            (format!("/etc/ha.d/resource.d/{name}"), false),
            (format!("/etc/init.d/{name}"), true),
        ],
    };
    places
        .into_iter()
        .find_map(|(file, is_init)| machine.read(&file).map(|text| (file, text, is_init)))
}

/// Makes `primitive` the replacement for one of heartbeat's own scripts. `Ok(false)`: `name` is not one.
pub fn replace_script(
    primitive: &mut Primitive,
    name: &str,
    arguments: &[&str],
) -> Result<bool, String> {
    if matches!(name, "IPaddr" | "IPaddr2" | "IPv6addr") {
        primitive.agent = "ocf:crm:IPaddr2".into();
        // An IPv6 address has the separator in it.
        primitive.params = address(&arguments.join("::"))?;
        let is_ipv4 = primitive.params.get("ip").is_some_and(|ip| !ip.contains(':'));
        primitive.params.set_some("lvs_support", (name == "IPaddr2" && is_ipv4).then_some(true));
        return Ok(true);
    }
    let Some((_, agent, names)) = SCRIPTS.iter().find(|(script, ..)| *script == name) else {
        return Ok(false);
    };
    primitive.agent = (*agent).to_owned();
    primitive.params = Pairs::default();
    names
        .split(' ')
        .zip(arguments)
        .for_each(|(name, value)| primitive.params.set_some(name, Some(value)));
    match (name, arguments) {
        ("Filesystem", [] | [_]) => return Err("Filesystem needs a device and a directory".into()),
        ("Filesystem", [_, _]) => primitive.params.set("fstype", "auto"),
        ("ldirectord", [file, ..]) if !file.starts_with('/') => {
            primitive.params.set("configfile", format!("/etc/ha.d/{file}"))
        }
        ("Delay", _) => {
            primitive.params.set("startdelay", arguments.first().unwrap_or(&"10"));
            // It would otherwise delay every probe as well.
            primitive.params.set("mondelay", 0);
        }
        ("WAS", [port]) if port.parse::<u16>().is_ok() => {
            primitive.params = Pairs::of(&[("port", port)])
        }
        ("WinPopup", []) => primitive.params.set("hostfile", "hosts"),
        ("AudibleAlarm", nodes) => primitive.params.set_some("nodelist", Some(nodes.join(" "))),
        ("SendArp", _) => {
            let given = arguments.first().and_then(|it| it.split_once('/'));
            let (ip, nic) = given.ok_or("SendArp needs ADDRESS/INTERFACE")?;
            primitive.params = Pairs::of(&[("ip", ip), ("nic", nic)]);
        }
        ("MailTo" | "LVM", []) => return Err(format!("{name} needs an argument")),
        _ => {}
    }
    Ok(true)
}

/// Reads `IP/MASK/DEVICE/BROADCAST`, where all but the address may be missing.
fn address(text: &str) -> Result<Pairs, String> {
    let mut fields = text.split('/').filter(|field| !field.is_empty());
    let ip = fields.next().unwrap_or_default();
    let ip: IpAddr = ip.parse().map_err(|_| format!("\"{ip}\" is not an IP address"))?;
    let mut params = Pairs::of(&[("ip", &ip.to_string())]);
    for (position, field) in fields.enumerate() {
        if !field.starts_with(|c: char| c.is_ascii_digit()) {
            let (nic, label) = field.split_once(':').unwrap_or((field, ""));
            params.set("nic", nic);
            params.set_some("iflabel", Some(label));
        } else if position == 0 {
            let length = field
                .parse::<Ipv4Addr>()
                .map(|mask| mask.to_bits().leading_ones())
                .ok()
                .or(field.parse().ok());
            let length = length.filter(|length| *length <= if ip.is_ipv4() { 32 } else { 128 });
            params.set(
                "cidr_netmask",
                length.ok_or_else(|| format!("\"{field}\" is not a netmask"))?,
            );
        } else {
            params.set("broadcast", field);
        }
    }
    Ok(params)
}

pub fn translate(
    input: &Input,
    ha_cf: &HaCf,
    options: &Options,
    machine: &dyn Machine,
    import: &mut Import,
) -> Result<(), Refusal> {
    let ping_rules = ping_rules(ha_cf, import);
    let mut has_storage = false;
    for statement in statements(&input.name, input.text.as_str()) {
        let (first, at) = &statement[0];
        let Some(node) = import.cluster.names().into_iter().find(|node| is_same_host(node, first))
        else {
            return Err(at.refuse(format!(
                "\"{first}\" is not a node in ha.cf, so heartbeat does not start"
            )));
        };
        let (mut members, mut replicas) = (Vec::new(), Vec::new());
        let address = statement[1..].iter().find_map(|(word, _)| address_of(word));
        let has_replica = statement.iter().any(|(word, _)| word.starts_with("drbddisk::"));
        for (word, at) in &statement[1..] {
            let (name, parts) = script_of(word);
            let is_replaced = replace_script(&mut Primitive::default(), name, &parts) != Ok(false);
            let own = find_script(name, machine).filter(|_| !is_replaced);
            has_storage |=
                is_storage(name) || own.is_some_and(|(_, text, _)| script::attaches_storage(&text));
            match (name, &parts[..]) {
                ("drbddisk", []) => {
                    return Err(at.refuse("name each DRBD resource, as in drbddisk::r0"));
                }
                ("drbddisk", [resource, ..]) => {
                    replicas.push(import.config.add_drbd(resource));
                    import.account.matters(at, Concern::Behaviour, format!("the cluster starts and promotes {resource}, so DRBD must no longer start at boot"));
                }
                ("drbd", []) if has_replica => {
                    import.account.changed(
                        at,
                        "the init script drbd is left out, because the cluster starts DRBD",
                    );
                }
                ("LVSSyncDaemonSwap", _) => {
                    import.account.matters(
                        at,
                        Concern::Behaviour,
                        "connections are not synchronized; see sync_interface of ocf:crm:ipvs",
                    );
                }
                _ => members.push(resource(name, &parts, address.as_deref(), at, machine, import)?),
            }
        }
        let Import { config, account, .. } = import;
        let Some(leader) = members.first().or(replicas.first()).cloned() else {
            account.ignored(at, "the line has no resource");
            continue;
        };
        let target = if members.is_empty() {
            leader.clone()
        } else {
            config.claim(&format!("group-{}", leader.trim_start_matches("ip-")))
        };
        let role = if members.is_empty() { " role=Promoted" } else { "" };
        config.constrain(
            "location",
            &format!("{target}-prefers-{node}"),
            format!("{target}{role} {PREFERRED}: {node}"),
        );
        if !ping_rules.is_empty() {
            config.constrain(
                "location",
                &format!("{target}-connected"),
                format!("{target}{role}{ping_rules}"),
            );
        }
        account.translated(at, &target);
        if !members.is_empty() {
            replicas.iter().for_each(|clone| config.depend(&target, clone, true));
            let stickiness = if ha_cf.fails_back { 0 } else { STICKY.div_ceil(members.len()) };
            config.contain(
                "group",
                &target,
                members,
                Pairs::of(&[("resource-stickiness", &stickiness.to_string())]),
            );
        }
    }
    partition(ha_cf, options, has_storage, import);
    import.config.resource_defaults.set("failure-timeout", "60s");
    // heartbeat has no timeouts, so a file system check or a database recovery may have taken long.
    import.config.operation_defaults.set("timeout", "600s");
    import.advice.push(
        "heartbeat never monitored resources. Now a failed resource is restarted, so check that each init script's \
         status action exits with 0 while it runs and with 3 when it is stopped. After a failed stop heartbeat \
         rebooted the node; without STONITH, the group now stays where it is until 'crm resource cleanup'."
            .into(),
    );
    Ok(())
}

fn partition(ha_cf: &HaCf, options: &Options, has_storage: bool, import: &mut Import) {
    let properties = &mut import.config.properties;
    properties.set("stonith-enabled", ha_cf.has_stonith);
    import.cluster.starts_alone = ha_cf.has_stonith || !options.waits_in_partition;
    if ha_cf.has_stonith {
        return;
    }
    properties.set("no-quorum-policy", if options.waits_in_partition { "stop" } else { "ignore" });
    import.risks_data = has_storage && !options.waits_in_partition;
    import.advice.push(match options.waits_in_partition {
        true => "Without a fence device, a node takes over only after 'crm node clearstate NODE' confirms that the other is off.".into(),
        false => format!(
            "heartbeat's behaviour in a network partition is kept: both nodes run everything{}. To make it safe, add a \
             fence device and run 'crm configure property stonith-enabled=true no-quorum-policy=stop'.",
            if has_storage { ", which corrupts data on shared or replicated disks" } else { "" }
        ),
    });
}

/// The rules by which a group follows the node that reaches more ping nodes, as with ipfail.
fn ping_rules(ha_cf: &HaCf, Import { config, account, .. }: &mut Import) -> String {
    let Some(ipfail) = &ha_cf.ipfail else { return String::new() };
    let add = |config: &mut Config, name: &str, hosts: Vec<String>| {
        let mut ping = Primitive::new(&config.claim(name), "ocf:crm:ping").monitored("5s");
        ping.params = Pairs::of(&[
            ("host_list", &hosts.join(" ")),
            ("name", &ping.id),
            ("multiplier", &PING_NODE.to_string()),
        ]);
        let id = ping.id.clone();
        config.add_clone(ping, &[]);
        id
    };
    let mut rules = String::new();
    let singles = || ha_cf.pings.iter().filter(|ping| ping.group.is_none());
    if singles().next().is_some() {
        let id = add(config, "ping", singles().flat_map(|ping| ping.hosts.clone()).collect());
        singles().for_each(|ping| account.translated(&ping.at, &id));
        rules += &format!(" \\\n\trule {id}: defined {id}");
    }
    for ping in &ha_cf.pings {
        let Some(name) = &ping.group else { continue };
        let id = add(config, &format!("ping-{name}"), ping.hosts.clone());
        account.translated(&ping.at, &id);
        rules += &format!(" \\\n\trule {PING_NODE}: defined {id} and {id} number:gt 0");
    }
    match rules.is_empty() {
        true => account.ignored(ipfail, "without a ping node, ipfail never moves anything"),
        false => account.translated(ipfail, "location rules for the ping attributes"),
    }
    rules
}

fn resource(
    name: &str,
    arguments: &[&str],
    address: Option<&str>,
    at: &At,
    machine: &dyn Machine,
    import: &mut Import,
) -> Result<String, Refusal> {
    let mut primitive = Primitive::default();
    let mut label = name.rsplit('/').next().unwrap_or(name).to_owned();
    let mut interval = Some("30s");
    let found = find_script(name, machine);
    let is_unit = arguments.is_empty()
        && found.as_ref().is_none_or(|(.., is_init)| *is_init)
        && machine.has_unit(name);
    // Scripts for heartbeat answer in words that the cluster cannot check, and an address is the better witness.
    let unreliable = found.as_ref().filter(|(_, text, is_init)| match script::status(text) {
        Status::Missing => true,
        Status::Doubtful => *is_init || address.is_some(),
        Status::Reliable => !is_init && address.is_some(),
    });
    if replace_script(&mut primitive, name, arguments).map_err(|reason| at.refuse(reason))? {
        if let Some(ip) = primitive.params.get("ip").filter(|_| name != "SendArp") {
            (label, interval) = (format!("ip-{ip}"), Some("10s"));
        } else if let Some(directory) = primitive.params.get("directory") {
            label = format!("fs{}", directory.replace('/', "-"));
        }
        interval =
            interval.filter(|_| !matches!(name, "MailTo" | "Delay" | "WinPopup" | "SendArp"));
    } else if let Some((file, ..)) = unreliable.filter(|_| !is_unit) {
        script::keep_state(&mut primitive, file, address);
        primitive.params.set_some("arguments", Some(arguments.join(" ")));
        primitive.id = import.config.claim(&label);
        let text = format!(
            "{}: the cluster records where it has started it, and does not ask its status",
            primitive.id
        );
        import.account.translated(at, text);
        if address.is_none() {
            import.account.matters(at, Concern::Data, script::unplaced(file));
        }
        // The first monitor records a state that a probe has taken from the address.
        return Ok(import.config.add(primitive.monitored("30s")));
    } else if name.starts_with('/') && arguments.is_empty() {
        primitive.agent = "ocf:crm:script".into();
        primitive.params.set("file", name);
    } else if !crate::cluster::is_host_name(name) {
        return Err(at.refuse(format!(
            "\"{name}\" is not the name of a script in /etc/ha.d/resource.d or /etc/init.d"
        )));
    } else if !arguments.is_empty() || found.as_ref().is_some_and(|(.., is_init)| !is_init) {
        primitive.agent = format!("heartbeat:{name}");
        (1..)
            .zip(arguments)
            .for_each(|(position, value)| primitive.params.set(&position.to_string(), value));
        // Many such scripts are one-time actions.
        interval = None;
    } else if is_unit {
        primitive.agent = format!("systemd:{name}");
    } else {
        primitive.agent = format!("lsb:{name}");
    }
    if found.is_none()
        && !is_unit
        && (primitive.agent.ends_with(":script") || !primitive.agent.starts_with("ocf:"))
    {
        let text =
            format!("{name} is not on this host, so it is assumed to have a working status action");
        import.account.changed(at, text);
    }
    primitive.id = import.config.claim(&label);
    match interval {
        Some(interval) => {
            import.account.changed(at, format!("{} is monitored", primitive.id));
            primitive = primitive.monitored(interval);
        }
        None => import.account.translated(at, &primitive.id),
    }
    Ok(import.config.add(primitive))
}
