//! The file of a backup: a line with the format's name, its version and the SHA-256 digest of the rest, which is JSON.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use crm_core::cib;
use crm_language::check;
use crm_language::configuration::Configuration;
use crm_lrm::secrets::{COUNT_MAX, Hidden, Secret};
use crm_messaging::config::{AuthKey, ClusterConf};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{Backup, about};
use crate::error::{Reason, Result};
use crate::files;

const MAGIC: &str = "crm-backup ";
const VERSION: &str = "1";

/// Keys and certificates are in Base64.
#[derive(Serialize, Deserialize)]
struct Content {
    time: i64,
    cluster_conf: String,
    authkey: String,
    witness_pem: Option<String>,
    remote_key: Option<String>,
    cib: String,
    secrets: BTreeMap<String, BTreeMap<String, String>>,
}

fn digest(body: &str) -> String {
    Sha256::digest(body).iter().map(|byte| format!("{byte:02x}")).collect()
}

impl Backup {
    /// Whether a file begins like a backup.
    pub fn is_at(path: &Path) -> bool {
        let mut head = [0; MAGIC.len()];
        let read = std::fs::File::open(path).and_then(|mut file| file.read_exact(&mut head));
        read.is_ok() && head == MAGIC.as_bytes()
    }

    /// Reads a backup and validates all its parts.
    ///
    /// # Errors
    /// The file is unreadable, is no backup, or is damaged.
    pub fn read(path: &Path) -> Result<Backup> {
        let bytes = files::open_bounded(path).map_err(|error| about(path, error))?;
        if !bytes.starts_with(MAGIC.as_bytes()) {
            let text = format!("{} was not written by 'crm cluster backup'", path.display());
            let help = "'crm configure load' reads a saved configuration, and 'crm cluster import' an exported directory";
            return Err(Reason::new(text).help(help).into());
        }
        Backup::decode(&String::from_utf8_lossy(&bytes))
            .map_err(|why| about(path, format!("{why}; nothing was changed")))
    }

    /// Writes a file that only its owner can read. An earlier backup is replaced only by one that can be decoded.
    ///
    /// # Errors
    /// The path names something other than a backup, or cannot be written. What is there stays.
    pub fn write(&self, path: &Path) -> Result<()> {
        if let Ok(old) = path.symlink_metadata()
            && !(old.is_file() && (old.len() == 0 || Backup::is_at(path)))
        {
            return Err(about(path, "it exists and is not a backup; specify another file name"));
        }
        let text = self.encode().map_err(|error| about(path, error))?;
        Backup::decode(&text).map_err(|why| about(path, format!("not written, because {why}")))?;
        crm_text::atomic::put(path, text.as_bytes(), 0o600).map_err(|error| about(path, error))
    }

    fn encode(&self) -> serde_json::Result<String> {
        let mut secrets: BTreeMap<String, BTreeMap<String, String>> = BTreeMap::new();
        for ((resource, parameter), value) in &self.secrets {
            secrets.entry(resource.clone()).or_default().insert(parameter.clone(), value.0.clone());
        }
        let body = serde_json::to_string_pretty(&Content {
            time: self.time,
            cluster_conf: self.conf.text().to_owned(),
            authkey: BASE64_STANDARD.encode(self.key.bytes()),
            witness_pem: self.witness.as_ref().map(|it| BASE64_STANDARD.encode(it)),
            remote_key: self.remote_key.as_ref().map(|it| BASE64_STANDARD.encode(it)),
            cib: self.cib.to_pretty(),
            secrets,
        })? + "\n";
        Ok(format!("{MAGIC}{VERSION} {}\n{body}", digest(&body)))
    }

    fn decode(text: &str) -> std::result::Result<Backup, String> {
        let (head, body) = text.split_once('\n').unwrap_or_default();
        match head.strip_prefix(MAGIC).and_then(|rest| rest.split_once(' ')) {
            Some((VERSION, sum)) if sum == digest(body) => {}
            Some((version, _)) if version != VERSION => {
                return Err("its format is that of a newer release of crm".into());
            }
            _ => return Err("it is truncated or damaged: its checksum does not match".into()),
        }
        // The error's own text may quote a secret.
        let content: Content = serde_json::from_str(body)
            .map_err(|error| format!("its content is invalid in line {}", error.line() + 1))?;
        let bytes = |text: String| {
            BASE64_STANDARD.decode(text).map_err(|_| "it has a key that is not in Base64")
        };
        let conf = ClusterConf::parse("cluster.conf", &content.cluster_conf)
            .map_err(|error| format!("its cluster.conf is invalid: {error}"))?;
        let cib = cib::parse(&content.cib)
            .map_err(|error| format!("its CIB is invalid: {}", error.message))?;
        if cib.name() != "cib" || cib.child("configuration").is_none() {
            return Err("its CIB has no configuration".into());
        }
        if let Some(finding) = check::schema(&Configuration::new(&cib)).first() {
            return Err(format!("its CIB is invalid: {}", finding.text));
        }
        let mut secrets = BTreeMap::new();
        for (resource, values) in content.secrets {
            for (parameter, value) in values {
                let (resource, value) = (resource.clone(), Hidden(value));
                let secret =
                    Secret { resource, parameter, stamp_ms: 0, value: Some(value.clone()) };
                secret.check().map_err(|why| format!("it has an invalid secret: {why}"))?;
                secrets.insert((secret.resource, secret.parameter), value);
            }
        }
        if secrets.len() > COUNT_MAX {
            return Err(format!("it has more than {COUNT_MAX} secrets"));
        }
        Ok(Backup {
            time: content.time,
            conf,
            key: AuthKey::new(bytes(content.authkey)?).ok_or("its cluster key is too short")?,
            witness: content.witness_pem.map(bytes).transpose()?,
            remote_key: content.remote_key.map(bytes).transpose()?,
            cib,
            secrets,
        })
    }
}
