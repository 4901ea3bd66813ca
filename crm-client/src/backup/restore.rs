//! What a restore makes of a cluster's configuration and secrets.

use std::collections::BTreeSet;

use crm_api::proto::{SecretUpdate, StateReply};
use crm_core::cib::Element;
use crm_core::model::change::resembling;
use crm_core::model::ownership::{self, Kind};
use crm_core::model::properties::{name, written};
use crm_language::configuration::Configuration;
use crm_lrm::secrets;

use super::Backup;
use crate::access::AccessError;
use crate::client::Client;
use crate::describe::ctime;
use crate::error::{Error, Result};
use crate::paths;

/// How often the configuration is read again if somebody else commits meanwhile.
const ATTEMPTS: usize = 5;

fn is_resource(element: &Element) -> bool {
    matches!(element.name(), "primitive" | "template" | "group" | "clone" | "master" | "bundle")
}

fn resources(configuration: &Element) -> impl Iterator<Item = &Element> {
    let section = configuration.child("resources").into_iter();
    section.flat_map(Element::descendants).filter(|it| is_resource(it))
}

fn configuration(cib: &Element) -> Element {
    cib.child("configuration").cloned().unwrap_or_else(|| Element::new("configuration"))
}

fn without(mut configuration: Element, kinds: &[Kind]) -> Element {
    ownership::remove(&mut configuration, kinds);
    configuration
}

/// A restore does not change the membership: every member keeps its entry and ID, and a former one gets none.
fn keep_members(current: &Element, wanted: &mut Element, state: &StateReply) {
    let is_member = |node: &Element| node.attr("type") != Some("remote");
    let nodes = wanted.child_or_insert("nodes");
    nodes.retain(|node| {
        !is_member(node) || state.members.iter().any(|it| node.attr("uname") == Some(&*it.name))
    });
    for node in current.child("nodes").into_iter().flat_map(Element::children) {
        match nodes.find_child_mut(|it| it.attr("uname") == node.attr("uname")) {
            Some(saved) => saved.set_attr("id", node.id().unwrap_or_default()),
            None if is_member(node) => nodes.push(node.clone()),
            None => {}
        }
    }
}

impl Backup {
    /// The configuration of `cib`, plus the resources that only the backup has. A record is recognized by its resource,
    /// and may have outlived it.
    fn with_deleted_resources(&self, cib: &Element) -> Element {
        let (mut current, saved) = (configuration(cib), configuration(&self.cib));
        resembling(&current, &saved).apply(&mut current);
        let ids: BTreeSet<_> = resources(&current).map(Element::id).collect();
        let mut all = current.clone();
        for deleted in
            resources(&without(saved, &[Kind::Record])).filter(|it| !ids.contains(&it.id()))
        {
            let mut alone = deleted.clone();
            alone.retain(|part| !is_resource(part));
            all.child_or_insert("resources").push(alone);
        }
        all
    }

    /// Whether a cluster has neither resources nor records, so that those of the backup are the newest.
    pub fn finds_empty(&self, cib: &Element) -> bool {
        let all = self.with_deleted_resources(cib);
        resources(&configuration(cib)).next().is_none()
            && without(all.clone(), &[Kind::Record]) == all
    }

    /// The backup's configuration with the members, holds and records of `cib`, and the holds that it thus keeps.
    pub fn onto(&self, cib: &Element, state: &StateReply) -> (Configuration, Vec<String>) {
        let current = self.with_deleted_resources(cib);
        let mut wanted = without(configuration(&self.cib), &[Kind::Hold, Kind::Record, Kind::Fact]);
        keep_members(&current, &mut wanted, state);
        let holds = ownership::keep_holds_and_records(&current, &mut wanted);
        let renames = resembling(&configuration(cib), &wanted);
        let mut document = self.cib.clone();
        *document.child_or_insert("configuration") = wanted;
        (Configuration::new(&document).with_renames(renames), holds)
    }

    /// The secrets that this node lacks, or has with another value.
    pub fn differing_secrets(&self) -> Vec<SecretUpdate> {
        let differing = self.secrets.iter().filter(|((resource, parameter), value)| {
            !secrets::read(&paths::secrets(), resource, parameter).is_ok_and(|own| own == value.0)
        });
        differing
            .map(|((resource, parameter), value)| SecretUpdate {
                resource: resource.clone(),
                parameter: parameter.clone(),
                value: Some(value.0.clone()),
            })
            .collect()
    }
}

impl Client<'_> {
    /// Gives an empty cluster the backup's secrets and its whole configuration, in maintenance mode. Returns false, and
    /// commits nothing, if the cluster is not [empty](Backup::finds_empty).
    ///
    /// # Errors
    /// The cluster refuses a secret or the commit.
    pub fn restore_if_empty(&mut self, backup: &Backup) -> Result<bool> {
        for _ in 0..ATTEMPTS {
            let base = self.cib()?;
            if !backup.finds_empty(&base) {
                return Ok(false);
            }
            // Before the resources, whose probes need them.
            backup.differing_secrets().iter().try_for_each(|it| self.access.update_secret(it))?;
            let (current, mut document) = (configuration(&base), backup.cib.clone());
            let wanted = document.child_or_insert("configuration");
            keep_members(&current, wanted, &self.access.state(None)?);
            ownership::keep_records(&current, wanted);
            let has_records = without(wanted.clone(), &[Kind::Record]) != *wanted;
            written::set(&mut document, name::MAINTENANCE, Some("true"));
            match self.access.replace(&base, &document, "crm cluster restore") {
                Err(AccessError::Stale(_)) => continue,
                outcome => outcome?,
            }
            if has_records {
                self.warn(
                    "the records of agents, such as which database server is the primary, are as old as the backup: \
                     check that they match the data before you end maintenance mode",
                );
            }
            self.note(format!(
                "the backup of {} is restored, in maintenance mode. When all nodes are online and the services have \
                 their data, run 'crm maintenance off'",
                ctime(backup.time)
            ));
            return Ok(true);
        }
        Err(Error::invalid("the configuration keeps changing concurrently; try again"))
    }
}
