//! Asks a hypervisor or a BMC for its machines and their UUIDs, which the agents do not report. Nothing is switched.

mod https;

use std::process::{Command, Output, Stdio};

use crm_language::message::Message;
use serde_json::Value;

use self::https::{Client, encode};
use super::identity::{Machine, Target, Uuid};
use super::platforms::Api;
use super::values::{Endpoint, Values};

/// The most machines whose details are requested for one node.
const MAX_EXAMINED: usize = 500;
/// Without a cipher suite, some BMCs take 10 s more for every command. The stronger one comes first.
const IPMI_CIPHERS: [&str; 2] = ["17", "3"];
/// The exit status of ssh for its own errors.
const SSH_FAILED: i32 = 255;

/// A question about one node.
pub(in crate::fencing) struct Query<'a> {
    pub values: &'a Values,
    pub endpoint: &'a Endpoint,
    pub password: &'a str,
    pub target: Target<'a>,
}

/// Why there is no answer.
pub(in crate::fencing) enum Error {
    /// Another password may help.
    Login(Message),
    Other(Message),
}

type Result<T> = std::result::Result<T, Error>;

/// Lists the machines, with the UUIDs of at least those that could be the target.
pub(super) fn machines(query: &Query<'_>) -> Result<Vec<Machine>> {
    match query.values.platform.api {
        Api::Proxmox => proxmox(query),
        Api::Libvirt => libvirt(query),
        Api::Vsphere => vsphere(query),
        Api::Redfish => redfish(query),
        Api::Ipmi => ipmi(query),
    }
}

impl From<String> for Error {
    fn from(text: String) -> Error {
        Error::Other(Message::error(text))
    }
}

fn proxmox(query: &Query<'_>) -> Result<Vec<Machine>> {
    let mut client = Client::new(query);
    let form =
        format!("username={}&password={}", encode(&query.values.user), encode(query.password));
    let login = client.send("POST", "/api2/json/access/ticket", &form)?;
    client.add_header("Cookie", &format!("PVEAuthCookie={}", text(&login["data"]["ticket"])));

    let resources = client.get("/api2/json/cluster/resources?type=vm")?;
    let guests = items(&resources["data"]).filter(|guest| guest["type"] == "qemu");
    let listed = guests.map(|guest| {
        let machine = Machine {
            outlet: text(&guest["vmid"]),
            name: text(&guest["name"]),
            is_on: guest["status"] == "running",
            ..Machine::default()
        };
        let host = encode(&text(&guest["node"]));
        let id = encode(&machine.outlet);
        (machine, format!("/api2/json/nodes/{host}/qemu/{id}/config"))
    });

    identify(query.target, listed.collect(), |path| {
        let settings = text(&client.get(path)?["data"]["smbios1"]);
        Ok(settings.split(',').find_map(|setting| Uuid::parse(setting.strip_prefix("uuid=")?)))
    })
}

fn vsphere(query: &Query<'_>) -> Result<Vec<Machine>> {
    const SESSION: &str = "/rest/com/vmware/cis/session";
    let login = Client::new(query).with_password().send("POST", SESSION, "")?;
    let mut client = Client::new(query);
    client.add_header("vmware-api-session-id", &text(&login["value"]));

    let machines = vsphere_machines(&client, query.target);
    // A session that is left open expires.
    let _ = client.send("DELETE", SESSION, "");
    machines
}

fn vsphere_machines(client: &Client<'_>, target: Target<'_>) -> Result<Vec<Machine>> {
    let list = |filter: &str| {
        let reply = client.get(&format!("/rest/vcenter/vm{filter}"))?;
        let listed = items(&reply["value"]).map(|guest| {
            let machine = Machine {
                outlet: text(&guest["name"]),
                name: text(&guest["name"]),
                is_on: guest["power_state"] == "POWERED_ON",
                ..Machine::default()
            };
            (machine, format!("/rest/vcenter/vm/{}", encode(&text(&guest["vm"]))))
        });
        identify(target, listed.collect(), |path| {
            Ok(Uuid::parse(&text(&client.get(path)?["value"]["identity"]["bios_uuid"])))
        })
    };

    // vCenter refuses to list more than 1,000 machines, so the name is tried first.
    let named = list(&format!("?filter.names={}", encode(target.expected_name())))?;
    let is_found = named.iter().any(|machine| target.is_identified_as(machine));
    if is_found || !target.is_sought_by_uuid() { Ok(named) } else { list("") }
}

fn redfish(query: &Query<'_>) -> Result<Vec<Machine>> {
    let client = Client::new(query).with_password();
    let root = client.get("/redfish/v1")?;
    let systems = client.get(&text(&root["Systems"]["@odata.id"]))?;

    let mut machines = Vec::new();
    for member in items(&systems["Members"]).take(MAX_EXAMINED) {
        let outlet = text(&member["@odata.id"]);
        let system = client.get(&outlet)?;
        let mut names =
            ["HostName", "SerialNumber", "Name"].into_iter().map(|key| text(&system[key]));
        machines.push(Machine {
            outlet,
            name: names.find(|name| !name.is_empty()).unwrap_or_default(),
            uuid: Uuid::parse(&text(&system["UUID"])),
            is_on: system["PowerState"] != "Off",
            parameters: Vec::new(),
        });
    }
    Ok(machines)
}

fn ipmi(query: &Query<'_>) -> Result<Vec<Machine>> {
    const GET_CHASSIS_STATUS: [&str; 2] = ["0x00", "0x01"];
    const GET_SYSTEM_GUID: [&str; 2] = ["0x06", "0x37"];
    let request = |cipher: &str, code: [&str; 2]| {
        let mut command = Command::new("ipmitool");
        command.args(["-I", "lanplus", "-L", "operator", "-C", cipher, "-U", &query.values.user]);
        command.args(["-H", &query.endpoint.host, "-p", &query.endpoint.port.to_string()]);
        command.arg("-E").env("IPMI_PASSWORD", query.password).env_remove("IPMITOOL_PASSWORD");
        output(command.arg("raw").args(code))
    };

    let mut reason = String::new();
    for cipher in IPMI_CIPHERS {
        let status = request(cipher, GET_CHASSIS_STATUS)?;
        if !status.status.success() {
            reason = last_line(&status.stderr);
            continue;
        }

        let bytes = String::from_utf8_lossy(&status.stdout);
        let power =
            bytes.split_whitespace().next().and_then(|byte| u8::from_str_radix(byte, 16).ok());
        let power = power.ok_or_else(|| "its power status cannot be read".to_owned())?;
        // The command is optional for a BMC.
        let guid = request(cipher, GET_SYSTEM_GUID)?;
        return Ok(vec![Machine {
            uuid: Uuid::parse(&String::from_utf8_lossy(&guid.stdout)),
            is_on: power & 1 == 1,
            parameters: vec![("cipher", cipher.to_owned())],
            ..Machine::default()
        }]);
    }

    let help = "check the address, the user and the password, and that IPMI over LAN is enabled";
    Err(Error::Login(Message::error(format!("the login has failed: {reason}")).help(help)))
}

/// Lists only the running domains: a migration leaves a definition behind, which is always off.
fn libvirt(query: &Query<'_>) -> Result<Vec<Machine>> {
    let Values { user, key, .. } = query.values;
    let needs_sudo = user != "root";
    let virsh = if needs_sudo { "sudo -n virsh" } else { "virsh" };
    let script = format!(
        "all=$({virsh} list --uuid) && for uuid in $all; do echo $uuid \"$({virsh} domname $uuid)\"; done"
    );

    let mut command = Command::new("ssh");
    // The agent accepts a new host key, too.
    command.args(["-o", "BatchMode=yes", "-o", "StrictHostKeyChecking=accept-new"]);
    command.args(["-o", "ConnectTimeout=20", "-o", "ServerAliveInterval=10"]);
    command.args(["-i", key.as_deref().unwrap_or_default(), "-l", user]);
    command.args(["-p", &query.endpoint.port.to_string(), &query.endpoint.host, &script]);
    let reply = output(&mut command)?;
    if !reply.status.success() {
        let help = match reply.status.code() {
            Some(SSH_FAILED) => {
                format!("check the address, and that {user} may log in with the key")
            }
            _ => format!("{user} must be able to run '{virsh} list' there"),
        };
        return Err(Error::Other(Message::error(last_line(&reply.stderr)).help(help)));
    }

    let listing = String::from_utf8_lossy(&reply.stdout);
    let domains = listing.lines().filter_map(|line| {
        let (uuid, name) = line.split_once(' ')?;
        Some(Machine {
            outlet: uuid.to_owned(),
            name: name.to_owned(),
            uuid: Some(Uuid::parse(uuid)?),
            is_on: true,
            parameters: Vec::from_iter(needs_sudo.then(|| ("use_sudo", "1".to_owned()))),
        })
    });
    Ok(domains.collect())
}

/// Requests the UUIDs of running machines, each from its path, until the target is found. Those with its name come first.
fn identify(
    target: Target<'_>,
    mut listed: Vec<(Machine, String)>,
    uuid_at: impl Fn(&str) -> Result<Option<Uuid>>,
) -> Result<Vec<Machine>> {
    listed.sort_by_key(|(machine, _)| !target.has_name(machine));

    let running = listed.iter_mut().filter(|(machine, _)| machine.is_on);
    for (machine, path) in running.take(MAX_EXAMINED) {
        if !target.has_name(machine) && !target.is_sought_by_uuid() {
            break;
        }
        machine.uuid = uuid_at(path)?;
        if target.is_identified_as(machine) {
            break;
        }
    }
    Ok(listed.into_iter().map(|(machine, _)| machine).collect())
}

fn output(command: &mut Command) -> Result<Output> {
    let result = command.stdin(Stdio::null()).output();
    result.map_err(|error| format!("{}: {error}", command.get_program().display()).into())
}

fn last_line(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    text.trim().lines().next_back().unwrap_or("no reason was given").replace(char::is_control, " ")
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// A string or a number as text; anything else is empty.
fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => String::new(),
    }
}
