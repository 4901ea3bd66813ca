//! What agents and units have logged on this node. They write to the log themselves, so the daemon has no events of it.

use std::collections::BTreeSet;

use crm_client::failure::Outcome;
use crm_client::history::report::log_with;
use crm_client::history::units;
use crm_language::configuration::Configuration;
use crm_language::vocabulary::OPERATIONS;

use crate::command::Call;
use crate::session::Session;

/// `history agents`.
///
/// # Errors
/// The log cannot be read.
pub fn show(session: &mut Session, call: &Call<'_>) -> Outcome {
    if session.history.source != crm_client::history::Source::Live {
        return Err(
            "this command reads the local node's log; in a report, open the log file instead"
                .to_owned()
                .into(),
        );
    }
    let path = crm_client::paths::cluster_conf();
    let conf = crm_client::files::read_cluster_conf(&path)
        .map_err(|e| format!("{}: {e}", path.display()))?;
    // Agents log to the facility `daemon`. The daemon's own entries have none.
    let log = log_with(&conf, &["SYSLOG_FACILITY=3", "+", "SYSLOG_IDENTIFIER=crmd"])?;
    let wanted = call.texts();
    let is_wanted = |id: &str| wanted.is_empty() || wanted.iter().any(|name| name == id);
    let journals = journals(session, is_wanted);
    let secrets = session.history.secrets.as_ref();
    let [log, journals] =
        [&log, &journals].map(|text| secrets.map_or(text.into(), |s| s.conceal(text)));
    let lines: Vec<String> = log
        .lines()
        .filter(|line| {
            resource_of(line).or_else(|| relayed_resource_of(line)).is_some_and(is_wanted)
        })
        .chain(journals.lines())
        .map(|line| line.replace(char::is_control, " "))
        .collect();
    if session.printer.json {
        return session.printer.print_json(&serde_json::json!(lines));
    }
    if lines.is_empty() {
        session.note("the log of this node has no lines of these agents".to_owned());
    } else {
        session.page(&(lines.join("\n") + "\n"));
    }
    Ok(())
}

/// The journals of the units that the wanted resources manage, one after the other.
fn journals(session: &mut Session, is_wanted: impl Fn(&str) -> bool) -> String {
    let managed = match session.access.cib() {
        Ok(cib) => units::managed(&Configuration::new(&cib)),
        Err(error) => {
            session.note(format!("the journals of systemd units are not shown: {error}"));
            Vec::new()
        }
    };
    let names: BTreeSet<String> =
        managed.into_iter().filter(|(id, _)| is_wanted(id)).map(|(_, unit)| unit).collect();
    names.iter().filter_map(|unit| units::journal(unit, 0, 0)).collect()
}

/// The resource in the tag `AGENT(RESOURCE)[PID]:` that `ocf_log` writes.
fn resource_of(line: &str) -> Option<&str> {
    let tag = line.split_whitespace().find(|word| word.ends_with(':'))?;
    let (instance, _) = tag.split_once('(')?.1.split_once(")[")?;
    instance.split(':').next()
}

/// The resource in `ACTION RESOURCE:`, with which the daemon logs what a built-in agent or a failed one has said.
fn relayed_resource_of(line: &str) -> Option<&str> {
    let words = line.split_whitespace();
    let mut pairs = words.clone().zip(words.skip(1));
    let (_, instance) =
        pairs.find(|(action, next)| OPERATIONS.contains(action) && next.ends_with(':'))?;
    instance.split(':').next()
}

#[cfg(test)]
mod tests {
    use super::{relayed_resource_of, resource_of};

    #[test]
    fn the_daemon_relays_what_built_in_and_failed_agents_say() {
        assert_eq!(
            relayed_resource_of("Dec 25 11:10:05 node1 crmd[7]: promote db: start these"),
            Some("db")
        );
        assert_eq!(relayed_resource_of("11:10:05Z WARN output of stop r0:1: busy"), Some("r0"));
        assert_eq!(
            relayed_resource_of("Dec 25 11:10:05 node1 crmd[7]: operation: stop db on n1: ok"),
            None
        );
    }

    #[test]
    fn lines_of_agents_are_told_from_those_that_quote_one() {
        assert_eq!(resource_of("Dec 25 11:10:05  IPaddr(vip)[900]:    ERROR: no"), Some("vip"));
        assert_eq!(resource_of("Dec 25 11:10:05 node1 drbd(r0:1)[9]: INFO: up"), Some("r0"));
        assert_eq!(resource_of("Dec 25 11:10:05 node1 crmd[7]: said IPaddr(vip)[900]: no"), None);
    }
}
