//! The records that the consoles of a cluster share. They are secrets of the daemon, which replicates them.
//!
//! Everyone who may write the whole CIB can set a secret, but only root can read one. Each record therefore carries an
//! HMAC, and is ignored unless that is right.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crm_api::proto::SecretUpdate;
use crm_client::paths::{self, CONSOLE_SECRETS};
use crm_lrm::secrets;
use crm_messaging::config::AuthKey;
use ring::hmac;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::auth::{digest, hex, users};
use crate::cluster::Cluster;

/// For the daemon's answer, and then for its disk.
const TIMEOUT: Duration = Duration::from_secs(5);
const READ_BACK_EVERY: Duration = Duration::from_millis(10);

/// Records by name; none for one that was deleted recently.
pub type Records = BTreeMap<String, Option<String>>;

pub trait Vault: Send + Sync {
    /// This node's copy of a record.
    fn read(&self, name: &str) -> Option<String>;
    fn all(&self) -> Records;
    /// Sets or deletes a record on all nodes. On success, this node's copy has changed.
    fn write(&self, name: &str, value: Option<&str>) -> Result<(), String>;
    fn cluster_key(&self) -> Result<AuthKey, String>;
}

/// The secrets of this node's daemon.
pub struct DaemonVault(Cluster);

impl DaemonVault {
    pub fn new(cluster: Cluster) -> DaemonVault {
        DaemonVault(cluster)
    }
}

impl Vault for DaemonVault {
    fn read(&self, name: &str) -> Option<String> {
        secrets::read(&paths::secrets(), CONSOLE_SECRETS, name).ok()
    }

    fn all(&self) -> Records {
        let own =
            secrets::all(&paths::secrets()).into_iter().filter(|it| it.resource == CONSOLE_SECRETS);
        own.map(|secret| (secret.parameter, secret.value.map(|value| value.0))).collect()
    }

    fn write(&self, name: &str, value: Option<&str>) -> Result<(), String> {
        let mut access = self.0.access(users::own());
        access.set_timeout(TIMEOUT);
        let (resource, parameter) = (CONSOLE_SECRETS.into(), name.into());
        let update = SecretUpdate { resource, parameter, value: value.map(str::to_string) };
        access.update_secret(&update).map_err(|error| error.to_string())?;
        // The daemon answers before its file is written.
        let deadline = Instant::now() + TIMEOUT;
        while self.read(name).as_deref() != value {
            if Instant::now() > deadline {
                return Err(format!(
                    "the daemon has not stored it in {}",
                    paths::secrets().display()
                ));
            }
            std::thread::sleep(READ_BACK_EVERY);
        }
        Ok(())
    }

    fn cluster_key(&self) -> Result<AuthKey, String> {
        let file = paths::authkey();
        AuthKey::load(&file)
            .map_err(|_| format!("the cluster's key {} cannot be used", file.display()))
    }
}

/// It covers the name, so that a record cannot stand in for another.
fn mac(key: &[u8], name: &str, json: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, key);
    hex(hmac::sign(&key, format!("crm web record\n{name}\n{json}").as_bytes()).as_ref())
}

/// The text of a record: its HMAC, a space, and JSON.
pub fn sign(key: &[u8], name: &str, content: &impl Serialize) -> Result<String, String> {
    let json = serde_json::to_string(content).map_err(|error| error.to_string())?;
    Ok(format!("{} {json}", mac(key, name, &json)))
}

/// The content of a record that was signed with this key.
pub fn verify<T: DeserializeOwned>(key: &[u8], name: &str, record: &str) -> Option<T> {
    let (claimed, json) = record.split_once(' ')?;
    (digest(claimed) == digest(mac(key, name, json))).then(|| serde_json::from_str(json).ok())?
}
