//! What differs in the shell when Corosync is the engine: Corosync owns the addresses, links, timeouts and quorum device.

use crm_client::problems::{Code, Problem};
use crm_language::configuration::Configuration;
use crm_language::lint::Rule;
use crm_language::message::Message;
use crm_messaging::config::{ClusterConf, EngineKind, with_nodes};
use crm_messaging::config::{entries, without};

use crate::conf_file::read_nodes;
use crate::session::{Failure, Outcome, Session};

const COROSYNC_CONF: &str = "/etc/corosync/corosync.conf";

/// Something that only the daemon's own ring can do.
#[derive(Clone, Copy)]
pub enum RingOnly {
    /// Adding a node.
    NewNode,
    /// Changing addresses, links or node names.
    NodeList,
    /// Changing the section `totem`.
    Totem,
    /// Showing the quorum device.
    Device,
}

/// Whether cluster.conf selects Corosync. A file that cannot be read is reported by the command itself.
pub fn is_selected() -> bool {
    read_nodes().is_ok_and(|conf| conf.engine == EngineKind::Corosync)
}

/// Refuses a command if Corosync is the engine.
///
/// # Errors
/// It is; the message names Corosync's tools.
pub fn refuse(what: RingOnly) -> Outcome {
    if !is_selected() {
        return Ok(());
    }
    let edit = format!("edit {COROSYNC_CONF} on all nodes and run 'corosync-cfgtool -R'");
    let (subject, help) = match what {
        RingOnly::NewNode => (
            "admits new nodes",
            format!(
                "{edit}. Give the new node /etc/crm/authkey and a cluster.conf that lists it, start Corosync and the \
                 cluster there, then run 'crm corosync reload' here"
            ),
        ),
        RingOnly::NodeList => (
            "owns the names, addresses and links of the nodes",
            format!("{edit}, then 'crm corosync reload'"),
        ),
        RingOnly::Totem => (
            "owns the cluster name, transport and timeouts",
            format!("{edit}; a new name or transport needs a restart of Corosync on all nodes"),
        ),
        RingOnly::Device => (
            "owns the quorum device",
            "'corosync-quorumtool -s' and 'corosync-qdevice-tool -s' show its state".into(),
        ),
    };
    Err(Message::error(format!(
        "this cluster runs on Corosync, which {subject}; nothing was changed"
    ))
    .help(help)
    .into())
}

/// Refuses `corosync set` for a key that belongs to Corosync.
///
/// # Errors
/// See [`refuse`].
pub fn refuse_setting(path: &str) -> Outcome {
    match path.split('.').next() {
        Some("totem") => refuse(RingOnly::Totem),
        Some("nodelist") => refuse(RingOnly::NodeList),
        _ => Ok(()),
    }
}

/// The values that corosync.conf has for a key that belongs to Corosync; none for other keys, and on the own ring.
///
/// # Errors
/// The file cannot be read, or does not set the key.
pub fn setting(path: &str) -> Result<Option<Vec<String>>, Failure> {
    let section = path.split('.').next();
    if !matches!(section, Some("totem" | "nodelist")) || !is_selected() {
        return Ok(None);
    }
    let all = entries(&crm_client::files::read_text(COROSYNC_CONF)?);
    let values: Vec<String> = all.into_iter().filter(|e| e.path == path).map(|e| e.value).collect();
    if values.is_empty() {
        let prefix = if section == Some("totem") { "runtime.config.totem" } else { "nodelist" };
        return Err(Message::error(format!("{path} is not set in {COROSYNC_CONF}"))
            .help(format!(
                "'corosync-cmapctl {prefix}' shows the values in use, including defaults"
            ))
            .into());
    }
    Ok(Some(values))
}

/// Points out that cluster.conf may not have the settings that Corosync uses.
pub fn note_other_file(session: &mut Session) {
    if is_selected() {
        session.note(format!(
            "this is cluster.conf; Corosync takes its timeouts and links from {COROSYNC_CONF}"
        ));
    }
}

/// Corrects the findings that assume leases, which this engine does not have.
pub fn adjust_lint(configuration: &Configuration, findings: &mut Vec<Problem>) {
    if configuration.properties().is_fencing_enabled() {
        return;
    }
    findings.retain(|finding| finding.code != Code::Lint(Rule::ShortLease));
    for finding in findings.iter_mut().filter(|finding| finding.code == Code::Lint(Rule::NoFencing))
    {
        finding.text = "fencing is disabled: on the Corosync engine no resource is managed".into();
    }
}

/// The cluster.conf that `corosync reload` applies. On Corosync it has the node list of corosync.conf.
///
/// # Errors
/// A file cannot be read.
pub fn wanted_conf(own: String) -> Result<String, Failure> {
    if !is_selected() {
        return Ok(own);
    }
    let text = for_cluster_conf(&crm_client::files::read_text(COROSYNC_CONF)?);
    let theirs = ClusterConf::parse(COROSYNC_CONF, &text).map_err(|error| error.to_string())?;
    Ok(with_nodes(&own, &theirs.nodes, read_nodes()?.list)?)
}

/// The cluster.conf for a corosync.conf. Corosync keeps its log file and its process settings to itself.
pub fn for_cluster_conf(corosync_conf: &str) -> String {
    let is_private = |path: &str| {
        ["logging.", "system.", "totem.key"].iter().any(|start| path.starts_with(start))
    };
    without(corosync_conf, |entry| is_private(&entry.path))
        + "\nsystem {\n    engine: corosync\n}\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_conf_selects_the_engine_and_shares_no_log_file_or_key() {
        let theirs = "totem {\n key: secret\n token: 5000\n}\nlogging {\n to_logfile: yes\n logfile: /var/log/c.log\n}\n\
                      resources {\n watchdog_device: /dev/watchdog\n}\nnodelist {\n node {\n ring0_addr: 10.0.0.1\n }\n}\n";
        let text = for_cluster_conf(theirs);
        let conf = ClusterConf::parse("f", &text).unwrap();
        assert_eq!((conf.engine, &conf.logging.logfile), (EngineKind::Corosync, &None));
        assert!(conf.warnings.is_empty() && !text.contains("secret"), "{text}");
        for (wrong, error) in [
            ("pacemaker", "`ring` or `corosync`"),
            ("corosync\ncorosync_api: yes", "cannot be used with"),
        ] {
            let refusal = ClusterConf::parse(
                "f",
                &text.replace("engine: corosync", &format!("engine: {wrong}")),
            );
            assert!(refusal.unwrap_err().to_string().contains(error));
        }
    }
}
