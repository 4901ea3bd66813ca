//! What this host has imported from files that are the same on all hosts. A later import changes only what has changed
//! in the files since then, so it keeps the administrator's objects and edits.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;

use crm_client::{files, paths};
use crm_import::System;
use crm_import::config::{Config, Pairs};
use crm_language::Kind;
use crm_language::configuration::Configuration;
use serde::{Deserialize, Serialize};

use super::converge::{Setting, Wanted};
use crate::session::{Failure, Outcome};

/// The sections of the configuration that have settings, each with its place in a translation.
type Section = (Kind, fn(&mut Config) -> &mut Pairs);
const SECTIONS: [Section; 3] = [
    (Kind::Property, |config| &mut config.properties),
    (Kind::RscDefaults, |config| &mut config.resource_defaults),
    (Kind::OpDefaults, |config| &mut config.operation_defaults),
];

/// A translation, in parts that can be compared.
#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The ID and the text of each object, in the order of the translation.
    objects: Vec<(String, String)>,
    /// The statement for this node, whose entry appears only when it joins.
    node: String,
    /// By section and name.
    settings: BTreeMap<String, BTreeMap<String, String>>,
}

fn path(system: System) -> PathBuf {
    paths::state()
        .join(format!("imported-{}.json", system.to_string().to_lowercase().replace(' ', "")))
}

impl Record {
    pub fn of(config: &Config, node: &str) -> Self {
        let (mut record, mut config) = (Self::default(), config.clone());
        for statement in std::mem::take(&mut config.statements) {
            let (id, mut alone) = (statement.id(), Config::default());
            alone.statements.push(statement);
            match id.strip_prefix("node ") {
                Some(name) if name == node => record.node = alone.render(),
                Some(_) => {}
                None => record.objects.push((id, alone.render())),
            }
        }
        for (kind, pairs) in SECTIONS {
            record.settings.insert(kind.section().into(), pairs(&mut config).0.drain(..).collect());
        }
        record
    }

    pub fn read(system: System) -> Result<Option<Self>, Failure> {
        let path = path(system);
        let read = match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            other => other.and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)),
        };
        let help = "without this file, an import removes nothing";
        read.map(Some).map_err(|error| format!("{}: {error}; {help}", path.display()).into())
    }

    pub fn write(&self, system: System) -> Outcome {
        let path = path(system);
        let write = || files::replace(&path, &serde_json::to_vec_pretty(self)?, true);
        write().map_err(|error| format!("{}: {error}", path.display()).into())
    }

    /// Whether a configuration has any of its objects.
    pub fn is_in(&self, configuration: &Configuration) -> bool {
        self.objects.iter().any(|(id, _)| configuration.find(id).is_some())
    }

    /// What a host adds that joins a cluster with this configuration.
    pub fn node_entry(&self) -> Wanted {
        Wanted { text: self.node.clone(), ..Wanted::default() }
    }

    /// What has changed since an earlier import. Changed objects may refer to unchanged ones, so those return if the
    /// `current` configuration lacks them.
    pub fn changes_since(&self, earlier: &Self, current: &Configuration) -> Wanted {
        let mut wanted = Wanted::default();
        if self == earlier {
            return wanted;
        }
        let mut gone: BTreeMap<_, _> =
            earlier.objects.iter().map(|(id, text)| (id, text)).collect();
        // A group that loses a member to another is made anew, and its constraints would follow that member.
        let is_group = |id: &str| current.find(id).is_some_and(|it| it.kind == Kind::Group);
        let changed = self.objects.iter().filter(|(id, text)| gone.get(id) != Some(&text));
        let groups: Vec<&str> = changed.map(|(id, _)| &**id).filter(|id| is_group(id)).collect();
        for (id, text) in &self.objects {
            let names_group = text.split([' ', ':', '\n']).any(|word| groups.contains(&word));
            if gone.remove(id) != Some(text) || names_group || current.find(id).is_none() {
                wanted.text += text;
            }
        }
        wanted.removed = gone.into_keys().cloned().collect();
        if self.node != earlier.node {
            wanted.text += &self.node;
        }
        let (mut changed, none) = (Config::default(), BTreeMap::new());
        for (section, pairs) in SECTIONS.map(|(kind, pairs)| (kind.section(), pairs)) {
            let [old, new] = [earlier, self].map(|it| it.settings.get(section).unwrap_or(&none));
            let differing = new.iter().filter(|(name, value)| old.get(*name) != Some(value));
            pairs(&mut changed)
                .0
                .extend(differing.map(|(name, value)| (name.clone(), value.clone())));
            for (name, value) in old.iter().filter(|(name, _)| !new.contains_key(*name)) {
                let (section, name, value) = (section.into(), name.clone(), value.clone());
                wanted.unset.push(Setting { section, name, value });
            }
        }
        wanted.text += &changed.render();
        wanted
    }
}
