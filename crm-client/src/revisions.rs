//! Revisions of the configuration: their numbers, and what each has changed.

use std::time::Duration;

use crm_api::proto::{Revision, Version};
use crm_core::cib::{self, Element, parse};
use crm_core::scalar::milliseconds;
use crm_language::configuration::Configuration;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};

use crate::access::{self, Access};
use crate::error::{Error, Reason, Result};

/// `12`, or `1.12` where the administrator has raised `admin_epoch`.
pub fn number(version: Option<Version>) -> String {
    match version.unwrap_or_default() {
        Version { admin_epoch: 0, epoch, .. } => epoch.to_string(),
        Version { admin_epoch, epoch, .. } => format!("{admin_epoch}.{epoch}"),
    }
}

/// The version that a [`number`] means.
pub fn version(text: &str) -> Option<Version> {
    let (admin_epoch, epoch) = text.split_once('.').unwrap_or(("0", text));
    let (admin_epoch, epoch) = (admin_epoch.parse().ok()?, epoch.parse().ok()?);
    Some(Version { admin_epoch, epoch, num_updates: 0 })
}

/// The revision of a CIB that was just read from `access`. ACLs may hide the version attributes.
pub(crate) fn of(cib: &Element, access: &mut dyn Access) -> access::Result<String> {
    if cib.attr("epoch").is_none() && access.is_live() {
        return Ok(number(access.state(None)?.version));
    }
    let cib::Version { admin_epoch, epoch, num_updates } = cib::Version::of(cib);
    Ok(number(Some(Version { admin_epoch, epoch, num_updates })))
}

/// Parses the time within which a commit must be confirmed.
///
/// # Errors
/// It is not a duration of at least a second.
pub fn confirmation_time(text: Option<&str>) -> Result<Duration> {
    let time = text.and_then(milliseconds).map(Duration::from_millis);
    time.filter(|time| *time >= Duration::from_secs(1)).ok_or_else(|| {
        let help = "for example 'commit confirmed 5m': the commit is rolled back after five minutes unless you run \
                    'confirm'";
        Reason::new("commit confirmed: expected a time").help(help).into()
    })
}

/// An entry of the revision history.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Entry {
    /// Its number.
    pub revision: String,
    /// In seconds of the epoch.
    pub time: u64,
    /// Who committed it.
    pub author: String,
    /// Where it was committed.
    pub node: String,
    /// The command that made it.
    pub command: String,
    /// The reason that its author gave.
    pub reason: Option<String>,
    /// The objects that it changed.
    pub objects: Vec<String>,
    /// The seconds within which it had to be confirmed.
    pub trial_s: Option<u64>,
    /// The unconfirmed revision that it confirms or rolls back.
    pub settles: Option<String>,
}

impl From<&Revision> for Entry {
    fn from(revision: &Revision) -> Entry {
        Entry {
            revision: number(revision.version),
            time: revision.time_ms / 1000,
            author: revision.author.clone(),
            node: revision.node.clone(),
            command: revision.command.clone(),
            reason: Some(revision.reason.clone()).filter(|r| !r.is_empty()),
            objects: revision.objects.clone(),
            trial_s: Some(revision.trial_s.into()).filter(|s| *s > 0),
            settles: revision.settles.map(|v| number(Some(v))),
        }
    }
}

/// An entry of the revision history as JSON.
pub fn to_json(revision: &Revision) -> Value {
    json!(Entry::from(revision))
}

/// A revision with the configuration before and after it.
pub struct Step {
    /// Its entry in the history.
    pub revision: Revision,
    /// The configuration before it.
    pub before: Configuration,
    /// The configuration after it.
    pub after: Configuration,
}

impl Step {
    /// Reads one revision.
    ///
    /// # Errors
    /// It is not in the history, or the user may not read the history.
    pub fn read(access: &mut dyn Access, version: Version) -> Result<Step> {
        let reply = access.revisions(Some(version))?;
        let configuration = |text: &str| match parse(text) {
            Ok(cib) => Ok(Configuration::new(&cib)),
            Err(e) => Err(Error::invalid(format!("the daemon's answer cannot be read: {e}"))),
        };
        let (before, after) = (configuration(&reply.before)?, configuration(&reply.after)?);
        Ok(Step { revision: reply.revisions.into_iter().next().unwrap_or_default(), before, after })
    }

    /// The revision and its changes as JSON, with the values of `hidden` parameters masked.
    pub fn to_json(&self, hidden: &[String]) -> Value {
        let mut value = to_json(&self.revision);
        value["changes"] = json!(crm_language::diff::changes(&self.before, &self.after, hidden));
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revisions_have_the_numbers_of_epochs() {
        for text in ["12", "1.12"] {
            assert_eq!(number(version(text)), text);
        }
        for text in ["", "x", "1.", "-1", "1.2.3"] {
            assert_eq!(version(text), None, "{text}");
        }
    }

    #[test]
    fn a_confirmation_needs_a_time() {
        assert_eq!(confirmation_time(Some("5m")).unwrap(), Duration::from_secs(300));
        assert_eq!(confirmation_time(Some("90")).unwrap(), Duration::from_secs(90));
        for text in [None, Some("0"), Some("soon")] {
            assert!(confirmation_time(text).is_err(), "{text:?}");
        }
    }
}
