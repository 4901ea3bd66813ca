//! The recipients of the built-in notifications. Each is an alert with the path `crm:mail` or `crm:webhook`.
//!
//! The URL of a webhook is usually its password. It is therefore stored as a secret, and the alert names only its host.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use crm_api::proto::SecretUpdate;
use crm_core::alerts::{self, MAIL, Recipient, WEBHOOK};
use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_language::configuration::Configuration;
use crm_language::message::Message;
use crm_lrm::secrets;
use tonic::transport::Uri;

use crate::client::Client;
use crate::error::{Reason, Result};
use crate::{paths, resources};

/// The directory of the secrets that holds the URLs, by the ID of their recipient.
const URLS: &str = "crm:notify";
/// Each has a queue of its own in the coordinator's ledger.
pub const MAX_RECIPIENTS: usize = 10;
const MAX_LENGTH: usize = 2000;

/// Where a notification goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// An address, or the name of a local user.
    Mail(String),
    /// An HTTP or HTTPS URL.
    Webhook(Uri),
}

impl Destination {
    /// Reads an address or a URL.
    ///
    /// # Errors
    /// It is neither. The reason does not repeat it, because it may be a secret.
    pub fn parse(text: &str) -> std::result::Result<Destination, String> {
        if text.len() > MAX_LENGTH {
            return Err(format!("a recipient has at most {MAX_LENGTH} bytes"));
        }
        if text.contains('/') {
            let is_usable = |url: &Uri| {
                matches!(url.scheme_str(), Some("http" | "https"))
                    && url.host().is_some_and(|it| !it.is_empty())
            };
            let url = text.parse().ok().filter(is_usable).map(Destination::Webhook);
            return url.ok_or_else(|| {
                "a webhook needs a URL such as https://chat.example.com/hooks/ID".into()
            });
        }
        let is_plain = |part: &str| {
            part.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
                && part.chars().all(|c| c.is_ascii_alphanumeric() || "._+=-'".contains(c))
        };
        match text.splitn(2, '@').all(is_plain) {
            true => Ok(Destination::Mail(text.into())),
            false => {
                Err("a mail recipient is one plain address, such as admin@example.com or root"
                    .into())
            }
        }
    }

    /// That of a recipient, with the secrets of this node.
    ///
    /// # Errors
    /// It is invalid, or its secret cannot be read.
    pub fn of(recipient: &Recipient) -> std::result::Result<Destination, String> {
        let (id, value) = (&recipient.id, recipient.value.as_deref().unwrap_or_default());
        if recipient.path == MAIL || value.contains('/') {
            return Destination::parse(value).map_err(|why| format!("{id}: {why}"));
        }
        let url = secrets::read(&paths::secrets(), URLS, id);
        Destination::parse(&url.map_err(|_| {
            format!("the URL of {id} is not stored; remove that recipient and add it again")
        })?)
    }

    /// The address, or the host of the URL.
    pub fn label(&self) -> &str {
        match self {
            Destination::Mail(address) => address,
            Destination::Webhook(url) => url.host().unwrap_or_default(),
        }
    }
}

/// The enabled recipients of the built-in notifications.
pub fn recipients(cib: &Element) -> Vec<Recipient> {
    alerts::all(cib, Moment::now()).into_iter().filter(Recipient::is_built_in).collect()
}

/// The address or the host of a recipient.
pub fn label(recipient: &Recipient) -> String {
    let destination = Destination::parse(recipient.value.as_deref().unwrap_or_default());
    destination.map_or_else(|_| recipient.id.clone(), |it| it.label().into())
}

/// The [`label`] of a recipient, with its ID if another one has the same label.
pub fn unique_label(recipient: &Recipient, all: &[Recipient]) -> String {
    let own = label(recipient);
    let is_shared = all.iter().any(|other| other.id != recipient.id && label(other) == own);
    if is_shared { format!("{own} ({})", recipient.id) } else { own }
}

/// Whether there is a file that may be executed.
pub fn is_executable(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

/// This node's `sendmail`.
///
/// # Errors
/// It has none.
pub fn sendmail() -> std::result::Result<PathBuf, String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let places = std::env::split_paths(&path).chain(["/usr/sbin", "/usr/lib"].map(PathBuf::from));
    let found = places.map(|place| place.join("sendmail")).find(|it| is_executable(it));
    found.ok_or_else(|| {
        "sendmail is not installed (it comes with postfix, exim4 or msmtp-mta)".into()
    })
}

/// Why this node cannot serve the recipient of any kind of alert.
pub fn defect(recipient: &Recipient) -> Option<String> {
    match recipient.is_built_in().then(|| Destination::of(recipient)) {
        Some(Ok(Destination::Mail(_))) => sendmail().err(),
        Some(other) => other.err(),
        None if is_executable(Path::new(&recipient.path)) => None,
        None => Some(format!("{} is missing or not executable", recipient.path)),
    }
}

impl Client<'_> {
    /// Adds a recipient, unless it exists.
    ///
    /// # Errors
    /// There are too many, or the cluster refuses the change.
    pub fn add_recipient(&mut self, destination: &Destination) -> Result<()> {
        let cib = self.cib()?;
        let (known, label) = (recipients(&cib), destination.label());
        if known.iter().any(|it| Destination::of(it).as_ref() == Ok(destination)) {
            self.note(format!("{label} is a recipient already"));
            return Ok(());
        } else if known.len() >= MAX_RECIPIENTS {
            let reason = Reason::new(format!(
                "there are {MAX_RECIPIENTS} recipients already, which is the limit"
            ));
            return Err(reason.help("remove one, or use a mailing list").into());
        }
        // A name is never used twice, so that an undo cannot pair a recipient with the URL of another one.
        let names =
            (crm_core::cib::Version::of(&cib).epoch..).map(|number| format!("notify-{number}"));
        let alert = names.into_iter().find(|id| cib.find_id(id).is_none()).unwrap_or_default();
        let id = format!("{alert}-recipient-0");
        let path = match destination {
            Destination::Mail(_) => MAIL,
            Destination::Webhook(url) => {
                self.store_url(&id, Some(url.to_string()))?;
                WEBHOOK
            }
        };
        let recipient = Element::new("recipient").with("id", &id).with("value", label);
        let alert =
            Element::new("alert").with("id", alert).with("path", path).with_child(recipient);
        resources::edit(self.access, &format!("cluster notify add {label}"), |cib| {
            cib.child_or_insert("configuration").child_or_insert("alerts").push(alert.clone());
        })?;

        if known.iter().any(|other| self::label(other) == label) {
            self.note(format!("{label} has several webhooks; the ID of this one is {id}"));
        }
        Ok(())
    }

    /// Removes the recipient with this ID, address, host or URL.
    ///
    /// # Errors
    /// There is none or more than one, or the cluster refuses the change.
    pub fn remove_recipient(&mut self, name: &str) -> Result<()> {
        let (mut found, destination) = (recipients(&self.cib()?), Destination::parse(name));
        found.retain(|it| {
            it.id == name
                || label(it) == name
                || destination.is_ok() && Destination::of(it) == destination
        });
        let [recipient] = &found[..] else {
            let reason = Reason::new(if found.is_empty() {
                "there is no such recipient"
            } else {
                "several recipients have that name"
            });
            return Err(reason
                .help("'crm cluster notify' lists the recipients with their IDs")
                .into());
        };
        let is_other = |it: &Element| it.id() != Some(&recipient.id);
        resources::edit(
            self.access,
            &format!("cluster notify remove {}", label(recipient)),
            |cib| {
                let Some(alerts) = cib.at_mut(&["configuration", "alerts"]) else { return };
                alerts.retain(|alert| {
                    alert.descendants().all(is_other)
                        || alert.children_named("recipient").any(is_other)
                });
                alerts.children_mut().for_each(|alert| alert.retain(is_other));
            },
        )?;
        if recipient.path == WEBHOOK && self.access.is_live() {
            self.store_url(&recipient.id, None)
        } else {
            Ok(())
        }
    }

    fn store_url(&mut self, id: &str, value: Option<String>) -> Result<()> {
        Ok(self.access.update_secret(&SecretUpdate {
            resource: URLS.into(),
            parameter: id.into(),
            value,
        })?)
    }

    /// Warns about the new alerts that cannot work on this node. The readiness checks cover the other nodes.
    pub(crate) fn warn_of_alerts(&mut self, before: &Configuration, after: &Configuration) {
        if !self.access.is_live() || before.root().child("alerts") == after.root().child("alerts") {
            return;
        }
        let [old, new] = [before, after].map(|it| alerts::all(&it.document(), Moment::now()));
        let mut reasons: Vec<String> =
            new.iter().filter(|it| !old.contains(it)).filter_map(defect).collect();
        reasons.dedup();
        for reason in reasons {
            let help = "install it on every node; mail and webhooks are built in: 'crm help cluster notify'";
            self.report(
                Message::warning(format!("this node cannot send the alert: {reason}")).help(help),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recipient_is_neither_an_option_nor_a_header_and_its_label_has_no_secret() {
        let label = |text: &str| Destination::parse(text).map(|it| it.label().to_string()).ok();
        assert_eq!(label("a.b+c@example.com").as_deref(), Some("a.b+c@example.com"));
        assert_eq!(
            label("https://u:p@chat.example.com/hooks/T0KEN").as_deref(),
            Some("chat.example.com")
        );
        for wrong in [
            "",
            "-oQx",
            "a@b\nBcc: c",
            "a@b,c@d",
            "a@",
            "|cat",
            "/etc/passwd",
            "ftp://h/",
            "example.com/hook",
        ] {
            assert_eq!(label(wrong), None, "{wrong}");
        }
    }
}
