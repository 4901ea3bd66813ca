//! The wizards that build a whole stack: they examine the nodes, plan tasks for them, and wait for the service.
//!
//! A stack may extend a *plain* wizard of the same name, which only configures resources. They keep no record. A plan
//! follows from what the nodes and their disks contain, so the same command continues after an interruption.

use std::collections::BTreeMap;

use crm_api::task::Task;
use crm_api::task::drbd::{DrbdFacts, DrbdTask};
use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome};
use crm_language::configuration::Configuration;
use crm_language::message::Message;
use crm_language::wizard::{self, Expanded, Wizard};

use crate::plan::{Plan, Sequel};
use crate::request::Request;
use crate::{account, dispatch, existing, mysql_drbd, mysql_replication, vip_ipvs};

/// Examines the nodes, and returns the plan for them and the stack's configuration.
type Planner = fn(&mut dyn Dialog, Request) -> Result<(Plan, Expanded), Failure>;

/// A row of [`STACKS`].
struct Definition {
    /// The name of the wizard.
    name: &'static str,
    /// The end of the ID of its promotable primitive.
    promotable_suffix: &'static str,
    wizard_text: &'static str,
    planner: Planner,
}

const STACKS: [Definition; 3] = [
    Definition {
        name: "mysql-replication",
        promotable_suffix: "",
        wizard_text: include_str!("mysql_replication/mysql-replication.wizard"),
        planner: mysql_replication::setup::plan,
    },
    Definition {
        name: "mysql-drbd",
        promotable_suffix: "-drbd",
        wizard_text: include_str!("mysql_drbd/mysql-drbd.wizard"),
        planner: mysql_drbd::setup::plan,
    },
    Definition {
        name: "vip-ipvs",
        promotable_suffix: "-director",
        wizard_text: include_str!("vip_ipvs/vip-ipvs.wizard"),
        planner: vip_ipvs::plan,
    },
];

/// The complete form of a wizard.
pub struct Stack {
    /// Its parameters and statements.
    pub wizard: Wizard,
    promotable_suffix: &'static str,
    planner: Planner,
}

/// What is left to do for a stack.
pub struct Setup {
    /// A resource of each of its services: the address, and the promotable primitive.
    pub resources: [String; 2],
    /// The plan and the configuration to add. `None` if the cluster has the stack already.
    pub work: Option<(Plan, Expanded)>,
}

impl Stack {
    /// The wizards of all stacks.
    pub fn wizards() -> impl Iterator<Item = Wizard> {
        STACKS.into_iter().filter_map(|stack| wizard::read(stack.name, stack.wizard_text).ok())
    }

    /// The stack that extends a plain wizard, if there is one.
    pub fn of(plain: &Wizard) -> Option<Stack> {
        let definition = STACKS.into_iter().find(|definition| definition.name == plain.name)?;
        Some(Stack {
            wizard: wizard::read(definition.name, definition.wizard_text).ok()?,
            promotable_suffix: definition.promotable_suffix,
            planner: definition.planner,
        })
    }

    /// The stack that extends a plain wizard, if `values` sets a parameter that only the stack has. A stack
    /// without a plain wizard is always chosen.
    pub fn chosen(plain: &Wizard, values: &BTreeMap<String, String>) -> Option<Stack> {
        let stack = Stack::of(plain)?;
        let is_chosen = stack.wizard == *plain
            || values
                .keys()
                .any(|name| has_parameter(&stack.wizard, name) && !has_parameter(plain, name));
        is_chosen.then_some(stack)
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

        let members = dialog.quorate_state()?.members;
        request.members = members.into_iter().map(|member| member.name).collect();
        let configuration = Configuration::new(&dialog.access().cib()?);
        let address = format!("{}-ip", request.text("id"));
        let promotable = format!("{}{}", request.text("id"), self.promotable_suffix);

        let work = match configuration.value(&address, "instance_attributes", "ip") {
            None => Some((self.planner)(dialog, request)?),
            Some(ip) if ip == request.text("ip") && configuration.find(&promotable).is_some() => {
                if request.get("real").is_some() {
                    vip_ipvs::real_servers::resolve(&mut request)?;
                }
                require_same_values(dialog, &request, &configuration, &promotable)?;
                None
            }
            Some(ip) => {
                let help = "change it with 'crm configure edit', or give the new stack another name with id=NAME";
                let text = format!("{address} exists already, with the address {ip}");
                return Err(Message::error(text).help(help).into());
            }
        };
        Ok(Setup { resources: [address, promotable], work })
    }
}

impl Sequel {
    /// Carries it out.
    ///
    /// # Errors
    /// The stack does not start, or a step has failed.
    pub fn run(&self, dialog: &mut dyn Dialog) -> Outcome {
        match self {
            Sequel::MonitorAccount { server } => account::provide_for_monitor(dialog, server),
            Sequel::FirstCopy { server, replicas } => {
                mysql_replication::setup::copy_to_replicas(dialog, server, replicas)
            }
        }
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

fn has_parameter(wizard: &Wizard, name: &str) -> bool {
    wizard.parameters.iter().any(|parameter| parameter.name == name)
}

/// Warns of each online node that lacks the DRBD resource, which the plain wizard `mysql-drbd` expects to exist.
pub fn warn_of_missing_drbd(
    dialog: &mut dyn Dialog,
    wizard: &str,
    values: &BTreeMap<String, String>,
) {
    if wizard != "mysql-drbd" {
        return;
    }
    let Some(name) = values.get(crm_drbd::PARAMETER) else { return };
    let Ok(state) = dialog.access().state(None) else { return };

    for member in state.members.into_iter().filter(|member| member.online) {
        let node = member.name;
        let inspection = Task::Drbd(name.clone(), DrbdTask::Inspect);
        let warning = match dispatch::run_on::<DrbdFacts>(dialog, &node, inspection) {
            Ok(facts) if facts.definitions.iter().any(|resource| resource.name == *name) => {
                continue;
            }
            Err(Failure::Message(error)) => {
                format!("the DRBD resource {name} cannot be checked on {}", error.text)
            }
            _ => format!(
                "DRBD has no resource {name} on {node}, so the stack cannot run there; with disk=PATH the wizard creates it"
            ),
        };
        dialog.warn(warning);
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
