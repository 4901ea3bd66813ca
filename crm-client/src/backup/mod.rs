//! Backups: one file with cluster.conf, the keys, the configuration and the secrets.

mod archive;
mod restore;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use crm_core::cib::Element;
use crm_core::model::status;
use crm_lrm::secrets::{self, Hidden, REFERENCE};
use crm_messaging::config::{AuthKey, ClusterConf};

use crate::client::Client;
use crate::error::{Error, Reason, Result};
use crate::{files, paths, predict};

/// The quorum device's certificate, beside cluster.conf.
pub const WITNESS_FILE: &str = "witness.pem";

/// Everything that new machines need to become the cluster again.
pub struct Backup {
    /// When it was made, in seconds since the epoch.
    pub time: i64,
    /// cluster.conf.
    pub conf: ClusterConf,
    /// The cluster key.
    pub key: AuthKey,
    /// The content of [`WITNESS_FILE`].
    pub witness: Option<Vec<u8>>,
    /// The key that remote nodes without a certificate share.
    pub remote_key: Option<Vec<u8>>,
    /// The CIB, without its status.
    pub cib: Element,
    /// The values of `resource secret`, by resource and parameter.
    pub secrets: BTreeMap<(String, String), Hidden>,
}

fn about(path: &Path, what: impl std::fmt::Display) -> Error {
    Error::invalid(format!("{}: {what}", path.display()))
}

fn read_optional(path: &Path) -> Result<Option<Vec<u8>>> {
    match files::open_bounded(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        content => content.map(Some).map_err(|error| about(path, error)),
    }
}

impl Backup {
    /// The secrets to which the configuration refers, but which the backup lacks.
    fn missing_secrets(&self) -> Vec<String> {
        let mut missing = Vec::new();
        for primitive in self.cib.descendants().filter(|it| it.name() == "primitive") {
            let id = primitive.id().unwrap_or_default();
            let pairs = primitive.descendants().filter(|it| it.attr("value") == Some(REFERENCE));
            for name in pairs.filter_map(|pair| pair.attr("name")) {
                if !self.secrets.contains_key(&(id.to_owned(), name.to_owned())) {
                    missing.push(format!("{name} of {id}"));
                }
            }
        }
        missing
    }
}

impl Client<'_> {
    /// Collects a backup from the daemon and the files of this node. `remote_key` is where this node would have that key.
    ///
    /// # Errors
    /// The daemon does not run, the user may not read everything, or a secret is missing on this node.
    pub fn backup(&mut self, remote_key: &Path) -> Result<Backup> {
        if paths::is_remote_node() {
            return Err(Error::invalid(
                "a remote node has no backup: run this command on a member",
            ));
        }
        let state = self.access.state(None)?;
        let mut cib = self.cib()?;
        if !nix::unistd::geteuid().is_root() && std::fs::File::open(paths::authkey()).is_err()
            || self.access.sight()?.is_partial()
        {
            return Err(Error::invalid("only root can make a backup: it contains the cluster key"));
        }
        status::remove_section(&mut cib);
        let stored = secrets::all(&paths::secrets()).into_iter();
        let backup = Backup {
            time: predict::now(),
            conf: ClusterConf::load(&paths::cluster_conf()).map_err(Error::invalid)?,
            key: AuthKey::load(&paths::authkey()).map_err(|it| Error::invalid(it.to_string()))?,
            witness: read_optional(&paths::cluster_conf().with_file_name(WITNESS_FILE))?,
            remote_key: read_optional(remote_key)?,
            cib,
            // Without API tokens: a restore would bring revoked ones back.
            secrets: stored
                .filter(|it| it.resource != paths::CONSOLE_SECRETS)
                .filter_map(|it| Some(((it.resource, it.parameter), it.value?)))
                .collect(),
        };
        if !state.quorate {
            self.warn("this node has no quorum, so the backup may lack the newest commits");
        }
        for secret in backup.missing_secrets() {
            if !self.settings.force {
                let reason = Reason::new(format!(
                    "no backup was made: the secret {secret} cannot be read here"
                ));
                return Err(reason
                    .help("make the backup on another node, or use -F to leave the secret out")
                    .into());
            }
            self.warn(format!("the secret {secret} cannot be read here, and is not in the backup"));
        }
        Ok(backup)
    }
}
