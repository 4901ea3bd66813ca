//! The wizard `fencing`: finds each node's machine on a hypervisor or behind a BMC, and defines a device for it.
//!
//! This module examines, and changes nothing. The shell commits the devices and proves them, one at a time.

pub mod delay;
mod device;
mod identity;
mod lookup;
mod platforms;
#[cfg(test)]
mod tests;
mod values;

use std::collections::BTreeMap;

use crm_api::task::Task;
use crm_api::task::host::{HostTask, MachineFacts};
use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome};
use crm_core::devices::Devices;
use crm_core::model::properties::Properties;
use crm_core::rules::Moment;
use crm_language::message::Message;
use crm_language::wizard::{self, Wizard};
use crm_lrm::secrets::{self, Hidden};

pub use self::device::Device;
use self::identity::{Identities, Machine, Target, Uuid};
use self::lookup::Query;
pub use self::platforms::Platform;
use self::platforms::{Kind, Login};
use self::values::{Endpoint, Values};
use crate::dispatch;
use crate::request::Request;

/// Asks the administrator for a password, with this prompt. It is empty if there was no answer.
pub type AskPassword = fn(&str) -> Result<String, Failure>;

/// What the wizard has found.
#[derive(Debug)]
pub struct Survey {
    /// The platform's row.
    pub platform: &'static Platform,
    /// One for each node, in the order of the node list.
    pub devices: Vec<Device>,
    /// The value of `reset_self`, if it was given.
    pub resets_self: Option<bool>,
}

/// The wizard's parameters. Its statements only illustrate what it makes.
pub fn wizard() -> Option<Wizard> {
    wizard::read("fencing", include_str!("fencing.wizard")).ok()
}

/// Checks the nodes' packages, and finds their machines.
///
/// # Errors
/// What is wrong with the values, the nodes or a machine.
pub fn examine(
    dialog: &mut dyn Dialog,
    wizard: Wizard,
    values: BTreeMap<String, String>,
    ask_password: AskPassword,
) -> Result<Survey, Failure> {
    let mut request = Request::new(wizard, values)?;
    request.members = online_nodes(dialog)?;
    let values = Values::read(&request)?;
    let identities = inspect_nodes(dialog, &request.members, &values)?;

    let cib = dialog.access().cib()?;
    let existing = Devices::new(&cib, Moment::now());
    let is_fencing_enabled = Properties::in_force(&cib).is_fencing_enabled();
    let untested = dialog.quorate_state()?.untested_fencing;

    let mut passwords = Passwords { ask: ask_password, typed: Vec::new() };
    let mut outlets = BTreeMap::new();
    let mut devices = Vec::new();
    for node in &request.members {
        let endpoint = &values.endpoints[node];
        let given = values.machines.get(node).map(String::as_str);
        let target = Target { node, given, identities: &identities };
        let located = |message: Message| {
            Failure::from(Message { text: format!("{endpoint}: {}", message.text), ..message })
        };

        let query = Query { values: &values, endpoint, password: "", target };
        let stored = stored_password(&existing, &query);
        let (machines, new_password) = passwords.log_in(query, stored)?.map_err(located)?;
        let machine =
            target.select(&machines, values.platform.kind == Kind::Bmc).map_err(located)?;
        target.verify(machine, dialog.is_forced()).map_err(located)?;
        if let Some(other) = outlets.insert((endpoint, machine.outlet.clone()), node) {
            let text = format!("{} cannot be both {other} and {node}", machine.label());
            return Err(located(
                Message::error(text).help("correct the value of address or machine"),
            ));
        }

        let mut device = Device::new(&values, node, endpoint, machine);
        device.is_identified = target.is_identified_as(machine);
        device.new_password = new_password;
        device.compare(&existing, is_fencing_enabled && !untested.contains(node));
        devices.push(device);
    }

    require_no_other_device(&existing, &devices)?;
    Ok(Survey { platform: values.platform, devices, resets_self: values.resets_self })
}

/// The names of all nodes, which must be online.
fn online_nodes(dialog: &mut dyn Dialog) -> Result<Vec<String>, Failure> {
    if !dialog.access().is_live() {
        return Err(
            "this wizard resets the nodes, so it needs the running cluster, not a file or a shadow"
                .into(),
        );
    }

    let members = dialog.quorate_state()?.members;
    if members.len() < 2 {
        let help = "'crm cluster token' shows how to add one";
        return Err(Message::error("fencing needs a second node").help(help).into());
    }
    if let Some(absent) = members.iter().find(|member| !member.online) {
        let text = format!("{} is offline, so its machine cannot be identified", absent.name);
        return Err(Message::error(text).help("start it, and repeat the command").into());
    }
    Ok(members.into_iter().map(|member| member.name).collect())
}

/// Checks that every node has the platform's programs and the ssh key, and returns the nodes' UUIDs.
fn inspect_nodes(
    dialog: &mut dyn Dialog,
    nodes: &[String],
    values: &Values,
) -> Result<Identities, Failure> {
    let programs = values.platform.programs();
    let task = HostTask::InspectMachine {
        programs: programs.map(|(program, _)| program.to_owned()).into(),
        files: Vec::from_iter(values.key.clone()),
    };
    let all: Vec<MachineFacts> = dispatch::run_on_all(dialog, nodes, Task::Host(task))?;

    let mut gaps = Vec::new();
    let mut identities = Identities::new();
    for (node, facts) in nodes.iter().zip(all) {
        if let Some(key) = facts.missing_files.first() {
            let help = "every node needs a key there that the hypervisor accepts";
            return Err(Message::error(format!("{node} lacks the key {key}")).help(help).into());
        }

        let mut packages = Vec::new();
        for (program, package) in programs {
            if facts.missing_programs.iter().any(|missing| missing == program) {
                packages.push(package);
            }
        }
        if !packages.is_empty() {
            gaps.push(format!("{node} lacks {}", packages.join(" and ")));
        }
        if let Some(uuid) = facts.uuid.as_deref().and_then(Uuid::parse) {
            identities.insert(node.clone(), uuid);
        }
    }

    if gaps.is_empty() {
        return Ok(identity::distinct(&identities));
    }
    let packages = programs.map(|(_, package)| package).join(" ");
    let help = format!("on Debian, run 'apt install {packages}' on every node");
    Err(Message::error(gaps.join("; ")).help(help).into())
}

/// The password that the node's device has for the same host and user.
fn stored_password(existing: &Devices, query: &Query<'_>) -> Option<String> {
    let id = device::id_for(query.target.node);
    let parameters = existing.find(&id)?.params(None);
    let is_same_login = parameters.get("ip") == Some(&query.endpoint.host)
        && parameters.get("username") == Some(&query.values.user);

    secrets::read(&crm_client::paths::secrets(), &id, "password").ok().filter(|_| is_same_login)
}

/// A reset proves a device only if no other one could have caused it.
fn require_no_other_device(existing: &Devices, devices: &[Device]) -> Outcome {
    let is_foreign = |id: &&str| devices.iter().all(|device| device.id != *id);
    let others = Vec::from_iter(existing.iter().map(|device| device.id()).filter(is_foreign));
    if others.is_empty() || devices.iter().all(|device| device.is_proved) {
        return Ok(());
    }

    let text = format!(
        "the cluster has other fence devices, which a test could use: {}",
        others.join(", ")
    );
    let help = format!("run 'crm resource stop {}', and repeat the command", others.join(" "));
    Err(Message::error(text).help(help).into())
}

/// The passwords that the administrator has typed, in that order.
struct Passwords {
    ask: AskPassword,
    typed: Vec<(Endpoint, String)>,
}

/// The machines at an address, and the password for it unless that is stored already.
type Listing = (Vec<Machine>, Option<Hidden>);

impl Passwords {
    /// Lists the machines. It asks for a password only if the stored one is missing or refused.
    fn log_in(
        &mut self,
        query: Query<'_>,
        stored: Option<String>,
    ) -> Result<Result<Listing, Message>, Failure> {
        let platform = query.values.platform;
        let known = if platform.login == Login::Ssh { Some(String::new()) } else { stored };
        let mut refusal =
            Message::error(format!("no password was given for {}", query.values.user))
                .help("type it at the prompt, or pass it as one line on standard input");

        if let Some(password) = known {
            match lookup::machines(&Query { password: &password, ..query }) {
                Ok(machines) => return Ok(Ok((machines, None))),
                Err(lookup::Error::Other(message)) => return Ok(Err(message)),
                Err(lookup::Error::Login(message)) => refusal = message,
            }
        }

        let Some(password) = self.typed_for(&query)? else { return Ok(Err(refusal)) };
        Ok(match lookup::machines(&Query { password: &password, ..query }) {
            Ok(machines) => Ok((machines, Some(Hidden(password)))),
            Err(lookup::Error::Login(message) | lookup::Error::Other(message)) => Err(message),
        })
    }

    /// Asks once for each address. An empty answer repeats the previous one.
    fn typed_for(&mut self, query: &Query<'_>) -> Result<Option<String>, Failure> {
        if let Some((_, password)) = self.typed.iter().find(|(known, _)| known == query.endpoint) {
            return Ok(Some(password.clone()));
        }

        let previous = self.typed.last().map(|(_, password)| password.clone());
        let hint = if previous.is_some() { " (empty for the same)" } else { "" };
        let prompt =
            format!("Password of {} at {}{hint}: ", query.values.user, query.endpoint.host);
        let answer = (self.ask)(&prompt)?;

        let password = if answer.is_empty() { previous } else { Some(answer) };
        self.typed.extend(password.clone().map(|password| (query.endpoint.clone(), password)));
        Ok(password)
    }
}
