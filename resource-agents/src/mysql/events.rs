//! Carries the status of scheduled events from one primary to the next.
//!
//! A replica gives every event the same status, whether or not it is enabled on the primary. So the primary records
//! which ones are, in a cluster property, and a promotion enables those. An event is recorded together with the time
//! of its last change: one that was altered after the record is unknown, and is left to the administrator.
//!
//! The primary's monitor and its demotion store [`Record::renewed`]. A promotion calls [`Record::apply`]. An event that
//! still has its replicated status afterwards, and is not recorded as disabled, is reported by [`Record::problem`].

use std::collections::BTreeMap;
use std::fmt;

use super::client::{Client, Error, Row, identifier, quoted, unhex};
use super::read_only;

/// The most events in a record, which must fit into one argument of a command.
const MAX_RECORDED: usize = 2000;
/// The most events that a report names.
const MAX_NAMED: usize = 3;

/// Lists the events, with the columns of an [`Event`].
const LIST: &str = "SET SESSION time_zone='+00:00'; \
    SELECT LEFT(SHA2(CONCAT_WS('.', HEX(EVENT_SCHEMA), HEX(EVENT_NAME), \
        FLOOR(UNIX_TIMESTAMP(LAST_ALTERED))), 256), 12) AS digest, \
    HEX(EVENT_SCHEMA) AS db, HEX(EVENT_NAME) AS name, HEX(DEFINER) AS definer, STATUS AS status, \
    FLOOR(UNIX_TIMESTAMP(LAST_ALTERED)) AS altered, LAST_ALTERED = NOW() AS fresh, \
    CONVERT_TZ(EXECUTE_AT, TIME_ZONE, '+00:00') <= NOW() AS due, \
    CHARACTER_SET_CLIENT AS charset, COLLATION_CONNECTION AS collation_name \
    FROM information_schema.EVENTS";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Status {
    Enabled,
    Disabled,
    /// Disabled because it arrived through replication: `SLAVESIDE_DISABLED`, or `REPLICA_SIDE_DISABLED`.
    #[default]
    Replicated,
}

/// A scheduled event on the local server.
#[derive(Clone, Debug, Default)]
pub struct Event {
    /// A hash of its name and `altered`, which is therefore the same on every server.
    digest: String,
    schema: String,
    name: String,
    definer: String,
    status: Status,
    /// The time of its last change, in seconds since the epoch.
    altered: u64,
    /// It was changed in this second, so that a further change may leave the digest as it is.
    is_fresh: bool,
    /// It runs once, and that time has come.
    is_due: bool,
    charset: String,
    collation: String,
}

impl Event {
    fn from_row(row: &Row) -> Option<Self> {
        let get = |column: &str| row.get(column).map(String::as_str);
        Some(Self {
            digest: get("digest")?.to_owned(),
            schema: unhex(get("db")?)?,
            name: unhex(get("name")?)?,
            definer: unhex(get("definer")?)?,
            status: match get("status")? {
                "ENABLED" => Status::Enabled,
                "DISABLED" => Status::Disabled,
                _ => Status::Replicated,
            },
            altered: get("altered")?.parse().ok()?,
            is_fresh: get("fresh")? == "1",
            is_due: get("due")? == "1",
            charset: get("charset")?.to_owned(),
            collation: get("collation_name")?.to_owned(),
        })
    }

    /// The statements that change only the status. `ALTER EVENT` would take the definer, the character set and the time
    /// of the change from the session, so they are set to the event's own. `None` if a name cannot be sent unchanged in
    /// that character set.
    fn alter(&self, clause: &str) -> Option<String> {
        let definer = match self.definer.rsplit_once('@')? {
            // A role has no host.
            (role, "") => identifier(role)?,
            (user, host) => format!("{}@{}", identifier(user)?, identifier(host)?),
        };
        let schema = identifier(&self.schema)?;
        let name = identifier(&self.name)?;

        let statements = format!(
            "SET character_set_client={}, collation_connection={}, timestamp={};\n\
             ALTER DEFINER={definer} EVENT {schema}.{name} {clause}",
            quoted(&self.charset),
            quoted(&self.collation),
            self.altered
        );

        (statements.is_ascii() || self.charset.starts_with("utf8")).then_some(statements)
    }
}

/// The events that the account may see.
pub fn list(client: &Client<'_>) -> Result<Vec<Event>, Error> {
    Ok(client.rows(LIST)?.iter().filter_map(Event::from_row).collect())
}

/// Whether events are enabled on the primary, by digest. The property has the form `DIGEST:on DIGEST:off`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Record(BTreeMap<String, bool>);

impl Record {
    /// Parses the property's value. Events whose entries are invalid count as unknown.
    pub fn read(text: &str) -> Self {
        let entry = |word: &str| match word.split_once(':')? {
            (digest, state @ ("on" | "off")) => Some((digest.to_owned(), state == "on")),
            _ => None,
        };
        Self(text.split_whitespace().filter_map(entry).collect())
    }

    /// Whether a primary's event should run. `None` if that is unknown.
    fn intent(&self, event: &Event) -> Option<bool> {
        match event.status {
            Status::Enabled => Some(true),
            Status::Disabled => Some(false),
            Status::Replicated => match self.0.get(&event.digest) {
                // A promotion leaves a disabled event with its replicated status.
                Some(false) => Some(false),
                // It is recorded as enabled but does not run, or is not recorded at all. The administrator decides.
                Some(true) | None => None,
            },
        }
    }

    /// The new record of a primary with these events. An event that was changed in this second is left out, unless
    /// `is_final` is set because no further change is possible.
    pub fn renewed(&self, events: &[Event], is_final: bool) -> Self {
        let settled = events.iter().filter(|event| is_final || !event.is_fresh);
        let entries = settled.filter_map(|event| Some((event.digest.clone(), self.intent(event)?)));
        Self(entries.take(MAX_RECORDED).collect())
    }

    /// Names the events of a primary that do not run, although nobody is known to have disabled them.
    pub fn problem(&self, events: &[Event]) -> Option<String> {
        let unknown: Vec<_> = events.iter().filter(|event| self.intent(event).is_none()).collect();
        if unknown.is_empty() {
            return None;
        }

        let named = unknown.iter().take(MAX_NAMED);
        let names: Vec<_> = named.map(|event| format!("{}.{}", event.schema, event.name)).collect();
        Some(format!("replicated events that do not run: {} ({})", unknown.len(), names.join(", ")))
    }

    /// The clause of `ALTER EVENT` that gives an event its status on a new primary, if it needs one. `was_primary` is
    /// whether no other server has been the primary since this one was.
    fn change(&self, event: &Event, was_primary: bool) -> Option<&'static str> {
        // A one-time event that is due may have run on another primary, which does not replicate that fact. It must not
        // run a second time.
        match event.status {
            Status::Replicated if event.is_due => None,
            Status::Replicated if self.0.get(&event.digest) == Some(&true) => Some("ENABLE"),
            // It is still enabled from this server's earlier time as the primary. Give it the replicated status.
            Status::Enabled if event.is_due && !was_primary => Some("DISABLE ON SLAVE"),
            _ => None,
        }
    }

    /// Gives the events of a new primary their status. The changes are not logged: they concern only this server.
    pub fn apply(
        &self,
        client: &Client<'_>,
        events: &[Event],
        was_primary: bool,
    ) -> Result<(), Error> {
        let statements: Vec<_> = events
            .iter()
            .filter_map(|event| event.alter(self.change(event, was_primary)?))
            .collect();
        if statements.is_empty() {
            return Ok(());
        }

        read_only::lifted(client, || client.run_each("SET sql_log_bin=0, sql_mode=''", &statements))
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            // An empty property would count as unset.
            return f.write_str("none");
        }

        let mut words = Vec::new();
        for (digest, &is_on) in &self.0 {
            let state = if is_on { "on" } else { "off" };
            words.push(format!("{digest}:{state}"));
        }
        f.write_str(&words.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(name: &str, status: Status) -> Event {
        let (digest, name) = (name.to_owned(), name.to_owned());
        Event { digest, schema: "d".into(), name, status, ..Event::default() }
    }

    #[test]
    fn only_events_that_were_enabled_are_enabled() {
        let primary = [event("a", Status::Enabled), event("b", Status::Disabled)];
        let record = Record::read(&Record::default().renewed(&primary, false).to_string());
        let replica = ["a", "b", "c"].map(|name| event(name, Status::Replicated));
        let changes = replica.each_ref().map(|event| record.change(event, false));
        assert_eq!(changes, [Some("ENABLE"), None, None]);
        let promoted = [primary[0].clone(), replica[1].clone(), replica[2].clone()];
        assert_eq!(record.renewed(&promoted, false).to_string(), "a:on b:off");
        assert!(record.problem(&promoted).unwrap().ends_with(": 1 (d.c)"));
        assert_eq!(record.problem(&promoted[..2]), None);
    }

    #[test]
    fn an_event_that_may_change_unnoticed_is_not_recorded() {
        let fresh = [Event { is_fresh: true, ..event("a", Status::Enabled) }];
        assert_eq!(Record::default().renewed(&fresh, false).to_string(), "none");
        assert_eq!(Record::default().renewed(&fresh, true).to_string(), "a:on");
    }

    #[test]
    fn a_one_time_event_does_not_run_twice() {
        let (record, due) = (Record::read("a:on"), |s| Event { is_due: true, ..event("a", s) });
        assert_eq!(record.change(&due(Status::Replicated), false), None);
        assert_eq!(record.change(&due(Status::Enabled), false), Some("DISABLE ON SLAVE"));
        assert_eq!(record.change(&due(Status::Enabled), true), None);
    }

    #[test]
    fn a_name_is_sent_only_if_the_server_reads_it_unchanged() {
        let alter = |name: &str, charset: &str| {
            let (definer, charset) = ("a@b@%".to_owned(), charset.to_owned());
            Event { definer, charset, ..event(name, Status::Replicated) }.alter("ENABLE")
        };
        let wanted = "ALTER DEFINER=`a@b`@`%` EVENT `d`.`é``` ENABLE";
        assert!(alter("é`", "utf8mb4").unwrap().ends_with(wanted));
        assert_eq!((alter("é`", "gbk"), alter("a\\", "utf8mb4")), (None, None));
    }
}
