//! Roles and other meta attributes of resources, and their operation histories.

use crm_api::proto::CleanupRequest;
use crm_core::cib::{Element, restart};
use crm_core::model::marks;
use crm_language::configuration::Configuration;

use crate::action::Scope;
use crate::client::Client;
use crate::commit::Terms;
use crate::error::{Reason, Result};
use crate::question::Question;
use crate::resources::names::{
    is_promotable, members, owner, require_node, require_resource, targets,
};
use crate::resources::{cleanup, is_orphan};

impl Client<'_> {
    pub(super) fn set_meta(
        &mut self,
        ids: &[String],
        name: &str,
        value: &str,
        terms: &mut Terms,
    ) -> Result<()> {
        self.change(terms, |this, _, now| this.put_meta(now, ids, name, value))
    }

    pub(super) fn set_role(&mut self, id: &str, role: &str, terms: &mut Terms) -> Result<()> {
        self.change(terms, |this, _, now| {
            require_resource(now, id, if role == "Master" { "promote" } else { "demote" })?;
            if !is_promotable(now, id) {
                return Err(Reason::new(format!("{id} is not a promotable clone"))
                    .about(id)
                    .into());
            }
            this.put_meta(now, &[id.into()], "target-role", role)
        })
    }

    pub(super) fn put_meta(
        &mut self,
        now: &mut Configuration,
        ids: &[String],
        name: &str,
        value: &str,
    ) -> Result<()> {
        let mut owners = Vec::new();
        for id in ids {
            owners.extend(targets(now, id)?.iter().map(|target| owner(now, target)));
        }
        // The value of a member takes precedence over that of its container.
        let mut overriding: Vec<String> = owners.iter().flat_map(|id| members(now, id)).collect();
        overriding.retain(|member| now.value(member, "meta_attributes", name).is_some());
        let inherit = !overriding.is_empty()
            && self.ask(&Question::Inherit {
                members: overriding.clone(),
                containers: owners.clone(),
                name: name.into(),
                value: value.into(),
            });
        if name == "target-role" {
            cancel_restarts(now, &owners);
        }
        for owner in &owners {
            now.set_value(owner, "meta_attributes", name, value)?;
        }
        for member in overriding.iter().filter(|member| inherit && !owners.contains(member)) {
            now.delete_value(member, "meta_attributes", name)?;
        }
        Ok(())
    }

    pub(super) fn clear_history(
        &mut self,
        scope: &Scope,
        failed_only: bool,
    ) -> Result<Vec<String>> {
        let cib = self.cib_for_change()?;
        let configuration = Configuration::new(&cib);
        let ids = match &scope.resource {
            Some(id) if configuration.find(id).is_none() && is_orphan(&cib, id) => vec![id.clone()],
            Some(id) => targets(&configuration, id)?,
            // An empty name means every resource.
            None => vec![String::new()],
        };
        scope.node.iter().try_for_each(|node| require_node(&configuration, node))?;
        let mut cleaned = Vec::new();
        if let Some((resource, others)) = ids.split_first() {
            let (resource, others) = (resource.clone(), others.to_vec());
            let node = scope.node.clone().unwrap_or_default();
            let request =
                CleanupRequest { resource, others, node, failed_only, ..Default::default() };
            cleaned = cleanup(self.access, &cib, &request)?;
        }
        if cleaned.is_empty() && !has_marks(&cib, &ids, scope.node.as_deref()) {
            self.note("there was nothing to clean up");
        }
        Ok(cleaned)
    }
}

/// Whether a cleanup of these resources ends what the rule for unserved services remembers. An empty ID means all.
fn has_marks(cib: &Element, ids: &[String], node: Option<&str>) -> bool {
    let covers = |id: &String, resource: &str| {
        id.is_empty() || cib.find_id(id).is_some_and(|top| top.find_id(resource).is_some())
    };

    marks::all(cib).iter().any(|mark| {
        node.is_none_or(|node| node == mark.node) && ids.iter().any(|id| covers(id, &mark.resource))
    })
}

/// An explicit role replaces a restart that is in progress.
fn cancel_restarts(configuration: &mut Configuration, ids: &[String]) {
    let mut cib = configuration.document();
    if restart::pending_in(&cib).is_empty() {
        return;
    }
    ids.iter().for_each(|id| restart::finish(&mut cib, id));
    *configuration = Configuration::new(&cib);
}
