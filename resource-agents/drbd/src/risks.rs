//! Finds the settings with which a failover can lose acknowledged writes, in the output of `drbdsetup show`.
//!
//! That output is what the kernel uses, including the section `common` and included files. It has one statement on each
//! line, and omits the options that have their defaults.

use crm_scalar::condition::{Condition, Severity, UNSAFE_SETTING};

/// Where the packages of DRBD install its handlers.
const HANDLERS: &str = "/usr/lib/drbd";

/// A setting with which a failover can lose acknowledged writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Risk {
    /// A primary continues without its peer before anything has ruled out that peer's promotion.
    NoFencing {
        /// DRBD 9 needs other lines than 8.4.
        is_drbd_9: bool,
    },
    /// A write completes before it is on the peer's disk, with the protocol of this name.
    Protocol(String),
    /// DRBD resolves a split brain by discarding the writes of one node.
    Discards {
        /// The name of the option.
        option: String,
        /// Its value.
        policy: String,
    },
}

/// The risks of the resource with this name. `shown` may describe several resources.
pub fn read(shown: &str, resource: &str) -> Vec<Risk> {
    let mut risks = Vec::new();
    let mut is_in_resource = false;
    let mut has_disk = false;
    let mut is_guarded = false;
    let mut is_drbd_9 = false;

    for line in shown.lines() {
        let words: Vec<&str> =
            line.split_whitespace().map(|word| word.trim_matches(['"', ';'])).collect();

        match words[..] {
            ["resource", name, "{"] => is_in_resource = name == resource,
            _ if !is_in_resource => {}
            ["node-id", ..] => is_drbd_9 = true,
            ["disk", path, ..] => has_disk |= path.starts_with('/'),
            ["fencing", policy, ..] => is_guarded |= policy != "dont-care",
            ["quorum", votes, ..] => is_guarded |= !matches!(votes, "off" | "1"),
            [option, value, ..] => {
                // DRBD 9 repeats the options for each connection.
                let risk = of_option(option, value).filter(|risk| !risks.contains(risk));
                risks.extend(risk);
            }
            _ => {}
        }
    }

    // DRBD 8.4 shows its fencing policy only while a disk is attached.
    if has_disk && !is_guarded {
        risks.insert(0, Risk::NoFencing { is_drbd_9 });
    }
    risks
}

/// The other policies for one and two primaries discard only what that for none would discard.
fn of_option(option: &str, value: &str) -> Option<Risk> {
    match (option, value) {
        ("protocol", "A" | "B") => Some(Risk::Protocol(value.into())),
        ("after-sb-0pri", "disconnect" | "discard-zero-changes") => None,
        ("after-sb-0pri", _) | ("after-sb-1pri", "discard-secondary") => {
            Some(Risk::Discards { option: option.into(), policy: value.into() })
        }
        _ => None,
    }
}

impl Risk {
    /// Reports it, with the lines that end it.
    pub fn condition(&self, resource: &str) -> Condition {
        let text = match self {
            Risk::NoFencing { .. } => format!(
                "{resource} has neither fencing nor quorum in DRBD, so a copy that has missed writes can be promoted"
            ),
            Risk::Protocol(name) => format!(
                "{resource} uses DRBD's protocol {name}, so a failover can lose acknowledged writes"
            ),
            Risk::Discards { option, policy } => format!(
                "{resource} has {option} {policy}, so DRBD can discard acknowledged writes after a split brain"
            ),
        };

        let lines = self.correction();
        let advice = format!(
            "on all nodes, set this in its resource file, and then run drbdadm adjust {resource}: {lines}"
        );
        Condition::new(Severity::Warning, UNSAFE_SETTING, text, advice)
    }

    fn correction(&self) -> String {
        match self {
            Risk::NoFencing { is_drbd_9: false } => format!(
                "disk {{ fencing resource-and-stonith; }} handlers {{ fence-peer {HANDLERS}/crm-fence-peer.sh; after-resync-target {HANDLERS}/crm-unfence-peer.sh; }}"
            ),
            Risk::NoFencing { is_drbd_9: true } => format!(
                "net {{ fencing resource-and-stonith; }} handlers {{ fence-peer {HANDLERS}/crm-fence-peer.9.sh; unfence-peer {HANDLERS}/crm-unfence-peer.9.sh; }}"
            ),
            Risk::Protocol(_) => "net { protocol C; }".into(),
            Risk::Discards { option, .. } => format!("net {{ {option} disconnect; }}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The risks of `r0` with these statements, between two resources that have other settings.
    fn risks(statements: &str) -> Vec<Risk> {
        let shown = format!(
            "resource a {{\n protocol A;\n}}\nresource \"r0\" {{\n _this_host {{\n volume 0 {{\n{}\n }}\n }}\n}}\n\
             resource z {{\n fencing resource-only;\n}}\n",
            statements.replace("; ", ";\n")
        );
        read(&shown, "r0")
    }

    #[test]
    fn a_disk_needs_fencing_or_quorum() {
        let unguarded = |is_drbd_9| vec![Risk::NoFencing { is_drbd_9 }];
        for (statements, expected) in [
            ("disk\t\t\"/dev/sdb\";", unguarded(false)),
            ("disk \"/dev/sdb\"; fencing dont-care; # default", unguarded(false)),
            ("node-id 0; disk \"/dev/sdb\"; quorum 1;", unguarded(true)),
            ("disk \"/dev/sdb\"; fencing \tresource-and-stonith;", Vec::new()),
            ("node-id 0; disk \"/dev/sdb\"; quorum majority;", Vec::new()),
            ("node-id 2; disk none;", Vec::new()),
        ] {
            assert_eq!(risks(statements), expected, "{statements}");
        }
    }

    #[test]
    fn each_lossy_option_is_reported_once_with_its_correction() {
        for (statements, expected) in [
            ("protocol C; after-sb-0pri discard-zero-changes; after-sb-1pri consensus;", ""),
            ("protocol B; protocol B;", "net { protocol C; }"),
            ("after-sb-0pri discard-least-changes;", "net { after-sb-0pri disconnect; }"),
            ("after-sb-1pri discard-secondary;", "net { after-sb-1pri disconnect; }"),
        ] {
            let corrections: String = risks(statements).iter().map(Risk::correction).collect();
            assert_eq!(corrections, expected, "{statements}");
        }
    }
}
