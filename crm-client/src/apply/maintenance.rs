//! Maintenance mode of the cluster or of one resource.

use crm_core::cib::Element;
use crm_core::model::properties::{name, written};
use crm_language::configuration::Configuration;
use crm_language::vocabulary::boolean;
use crm_language::{Kind, Statement};

use crate::client::Client;
use crate::commit::Terms;
use crate::error::{Error, Reason, Result};
use crate::predict::as_it_is;
use crate::resources::names::{members, no_such_resource, owner};

impl Client<'_> {
    pub(super) fn set_maintenance(
        &mut self,
        resource: Option<&str>,
        on: bool,
        terms: &mut Terms,
    ) -> Result<()> {
        let value = on.to_string();
        let is_live = self.access.is_live();
        self.change(terms, |this, _, now| match resource {
            Some(id) if now.find_resource(id).is_none() => Err(no_such_resource(now, id)),
            // Without a hold of its own, a group stands for its members, which inherit one when it is defined again.
            Some(id) if !on && is_live && owner(now, id) == id && !has_own_hold(now, id) => {
                this.put_meta(now, &[id.into()], "maintenance", &value)
            }
            Some(id) => Ok(now.set_value(id, "meta_attributes", "maintenance", &value)?),
            None => {
                let set = written::statement(name::MAINTENANCE, &value);
                Ok(now.add(Statement::new(Kind::Property, set)).map(drop)?)
            }
        })?;
        match (on, resource) {
            (false, _) => self.warn_of_remaining_holds(resource),
            (true, None) if is_live => self.require_maintenance_mode(),
            (true, _) => Ok(()),
        }
    }

    /// Fails if a rule or another set of properties overrides the value that has just been set.
    fn require_maintenance_mode(&mut self) -> Result<()> {
        if as_it_is(&self.cib()?)?.options.maintenance {
            return Ok(());
        }

        let reason = Reason::new(
            "maintenance-mode is set, but a rule or another set of properties overrides it",
        );
        Err(Error::Failed(reason.help(
            "the cluster still manages its resources; see 'crm configure show type:property'",
        )))
    }

    /// Names what still keeps the cluster from recovering a resource, or any, after one hold has ended.
    pub(super) fn warn_of_remaining_holds(&mut self, resource: Option<&str>) -> Result<()> {
        let configuration = Configuration::new(&self.cib()?);
        for (what, command) in still_in_maintenance(&configuration, resource) {
            self.warn(format!("{what} is still in maintenance; 'crm {command}' ends that"));
        }

        let Some(id) = resource else { return Ok(()) };
        for part in members(&configuration, id).into_iter().chain([id.to_owned()]) {
            let is_managed = configuration.value(&part, "meta_attributes", "is-managed");
            if is_managed.and_then(boolean) == Some(false) {
                self.warn(format!(
                    "{part} is still unmanaged; 'crm resource manage {part}' ends that"
                ));
            }
        }
        Ok(())
    }
}

fn has_own_hold(configuration: &Configuration, id: &str) -> bool {
    configuration.value(id, "meta_attributes", "maintenance").and_then(boolean) == Some(true)
}

/// What keeps a resource, or anything at all, in maintenance: each with the command that ends it.
fn still_in_maintenance(configuration: &Configuration, id: Option<&str>) -> Vec<(String, String)> {
    let is_on = |value: Option<&str>| value.and_then(boolean) == Some(true);
    let mut all = Vec::new();
    if configuration.properties().is_in_maintenance() {
        all.push(("the cluster".to_owned(), "maintenance off".to_owned()));
    }
    let asked = id.and_then(|id| configuration.find_resource(id));
    for object in configuration.objects() {
        let is_related = asked.as_ref().is_none_or(|asked| {
            asked.element.find_id(object.id).is_some() || object.element.find_id(asked.id).is_some()
        });
        let has = |tag: &str| {
            let mut pairs = object.element.children_named(tag).flat_map(Element::children);
            pairs.any(|pair| pair.attr("name") == Some("maintenance") && is_on(pair.attr("value")))
        };
        if object.kind == Kind::Node && has("instance_attributes") {
            let name = object.element.attr("uname").unwrap_or(object.id);
            all.push((format!("node {name}"), format!("node ready {name}")));
        } else if object.kind.is_resource() && is_related && has("meta_attributes") {
            all.push((object.id.to_owned(), format!("maintenance off {}", object.id)));
        }
    }
    all
}
