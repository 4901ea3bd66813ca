//! What revisions of the configuration are called.

use crm_api::proto::Version;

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
}
