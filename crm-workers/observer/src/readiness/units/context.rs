//! The account and the environment with which systemd would start a unit's program.

use std::collections::BTreeMap;
use std::path::Path;

use crm_api::observation::Need;
use crm_lrm::systemd::ServiceDefinition;
use nix::unistd::{Uid, User};

use crate::readiness::host::{self, Host};

pub type Variables = BTreeMap<String, String>;

/// The numeric user and the group with which systemd would start a program.
pub fn account(name: &str, group: Option<&str>) -> Option<(String, String)> {
    let user = match name.parse() {
        Ok(number) => User::from_uid(Uid::from_raw(number)),
        Err(_) => User::from_name(name),
    };
    let user = user.ok()??;
    Some((user.uid.to_string(), group.map_or_else(|| user.gid.to_string(), String::from)))
}

pub fn environment(host: &mut Host<'_>, service: &ServiceDefinition) -> Variables {
    let pairs = service.environment.iter().filter_map(|pair| pair.split_once('='));
    let mut variables: Variables = pairs.map(|(name, value)| (name.into(), value.into())).collect();

    for (name, _) in &service.environment_files {
        let path = Path::new(name);
        // A file that is missing is optional, or has a check of its own.
        if host.can_reach(Need::File, name, path) && path.is_file() {
            match host::read(path) {
                Ok(text) => variables.extend(crm_text::environment::parse(&text)),
                Err(error) => {
                    host.give_up(Need::File, name, &format!("it cannot be read: {error}"))
                }
            }
        }
    }
    variables
}
