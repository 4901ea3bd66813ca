//! The wizards that build a whole stack: they examine the nodes, plan tasks for them, and wait for the service.
//!
//! They keep no record. A plan follows from what the nodes and their disks contain, so the same command continues after an interruption.

use std::collections::BTreeMap;

use crm_api::task::Task;
use crm_api::task::drbd::{DrbdFacts, DrbdTask};
use crm_client::dialog::Dialog;
use crm_client::failure::Failure;
use crm_language::configuration::Configuration;
use crm_language::message::Message;
use crm_language::wizard::{self, Expanded, Wizard};

use crate::plan::Plan;
use crate::request::Request;
use crate::{dispatch, existing, mysql_drbd, vip_ipvs};

type Planner = fn(&mut dyn Dialog, Request) -> Result<(Plan, Expanded), Failure>;

/// Each has the name of the plain wizard that it extends, and the end of the ID of its promotable primitive.
const STACKS: [(&str, &str, &str, Planner); 2] = [
    ("mysql-drbd", "drbd", include_str!("mysql_drbd/mysql-drbd.wizard"), mysql_drbd::setup::plan),
    ("vip-ipvs", "director", include_str!("vip_ipvs/vip-ipvs.wizard"), vip_ipvs::plan),
];

/// The complete form of a wizard.
pub struct Stack {
    /// Its parameters and statements.
    pub wizard: Wizard,
    promotable: &'static str,
    planner: Planner,
}

/// What is left to do for a stack.
pub struct Setup {
    /// A resource of each of its services: the address, and the promotable primitive.
    pub resources: [String; 2],
    /// None if the cluster has it already.
    pub work: Option<(Plan, Expanded)>,
}

impl Stack {
    /// The stack that extends a wizard.
    pub fn of(plain: &Wizard) -> Option<Stack> {
        let (name, promotable, text, planner) =
            STACKS.into_iter().find(|(name, ..)| *name == plain.name)?;
        Some(Stack { wizard: wizard::read(name, text).ok()?, promotable, planner })
    }

    /// The same, if there is a value for a parameter that only the stack has.
    pub fn chosen(plain: &Wizard, values: &BTreeMap<String, String>) -> Option<Stack> {
        let has = |wizard: &Wizard, name| wizard.parameters.iter().any(|it| &it.name == name);
        Stack::of(plain)
            .filter(|stack| values.keys().any(|name| has(&stack.wizard, name) && !has(plain, name)))
    }

    /// Examines the cluster and its nodes, and changes nothing.
    ///
    /// # Errors
    /// What is wrong with the values or the nodes.
    pub fn examine(
        self,
        dialog: &mut dyn Dialog,
        values: BTreeMap<String, String>,
    ) -> Result<Setup, Failure> {
        let mut request = Request::new(self.wizard, values)?;
        if !dialog.access().is_live() {
            return Err("with these parameters the wizard prepares the nodes, so it needs the running cluster, not a file or a shadow".into());
        }
        request.members =
            dialog.quorate_state()?.members.into_iter().map(|member| member.name).collect();
        let (address, configuration) =
            (format!("{}-ip", request.text("id")), Configuration::new(&dialog.access().cib()?));
        let promotable = format!("{}-{}", request.text("id"), self.promotable);
        let work = match configuration.value(&address, "instance_attributes", "ip") {
            None => Some((self.planner)(dialog, request)?),
            Some(ip) if ip == request.text("ip") && configuration.find(&promotable).is_some() => {
                require_same_values(dialog, &request, &configuration, &promotable)?;
                None
            }
            Some(ip) => {
                let help = "change it with 'crm configure edit', or give the new stack another name with id=NAME";
                return Err(Message::error(format!(
                    "{address} exists already, with the address {ip}"
                ))
                .help(help)
                .into());
            }
        };
        Ok(Setup { resources: [address, promotable], work })
    }
}

/// A wizard does not change a stack that exists, so it can succeed only if the stack has the requested values.
fn require_same_values(
    dialog: &mut dyn Dialog,
    request: &Request,
    configuration: &Configuration,
    promotable: &str,
) -> Result<(), Failure> {
    let mut differences = existing::differences(request, configuration)?;
    if let Some(resource) =
        configuration.value(promotable, "instance_attributes", crm_drbd::PARAMETER)
    {
        differences.extend(mysql_drbd::setup::differences(dialog, request, resource)?);
    }
    if differences.is_empty() {
        return Ok(());
    }

    let text = format!(
        "the cluster has this stack already, with other values: {}",
        differences.join("; ")
    );
    let help =
        "no value was applied; change the stack with 'crm configure edit', or remove it first";
    Err(Message::error(text).help(help).into())
}

/// For the plain wizard, which expects DRBD to be configured.
pub fn warn_of_missing_drbd(
    dialog: &mut dyn Dialog,
    wizard: &str,
    values: &BTreeMap<String, String>,
) {
    let Some(name) = values.get(crm_drbd::PARAMETER).filter(|_| wizard == "mysql-drbd") else {
        return;
    };
    let members = dialog.access().state(None).map(|state| state.members).unwrap_or_default();
    for node in members.into_iter().filter(|member| member.online).map(|member| member.name) {
        match dispatch::on::<DrbdFacts>(dialog, &node, Task::Drbd(name.clone(), DrbdTask::Inspect)) {
            Ok(facts) if facts.definitions.iter().any(|it| it.name == *name) => {}
            Err(Failure::Message(error)) => dialog.warn(format!("the DRBD resource {name} cannot be checked on {}", error.text)),
            _ => dialog.warn(format!("DRBD has no resource {name} on {node}, so the stack cannot run there; with disk=PATH the wizard creates it")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_parameter_chooses_the_whole_stack() {
        for (name, new) in [("mysql-drbd", "disk"), ("vip-ipvs", "directors")] {
            let plain = &wizard::all(None).0[name];
            let mut values = BTreeMap::from_iter(
                plain.parameters.iter().map(|it| (it.name.clone(), "x".into())),
            );
            assert!(Stack::chosen(plain, &values).is_none());
            values.insert(new.into(), "x".into());
            assert!(Stack::chosen(plain, &values).is_some());
        }
    }
}
