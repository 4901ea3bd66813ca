//! The forms in which releases up to 0.3 send and understand a [`Topic`]: as a path that no file can have, or as a shell
//! command. Those releases compare the texts, so **none of them may change**.

use crate::proto::{CommandRequest, FileCopy, FileGift, FileQuery};
use crate::topic::{MAX_NAMES, Topic};

const FENCE_DEVICES_PATH: &str = "fencing devices";
const AGENTS_PATH: &str = "resource agents";
const HISTORY_PATH: &str = "event history";
const UNITS_PATH: &str = "systemd units:";
/// The file as which a step of a key rotation is written.
pub const KEY_PATH: &str = "cluster key";

/// The commands that those releases run even with `security.allow_remote_commands: no`.
const COMMANDS: [(Topic, &str); 4] = [
    (Topic::StopDaemon, "kill -TERM $PPID"),
    (Topic::DaemonPid, "echo $PPID"),
    (
        Topic::RestartDaemon,
        r#"PATH="${CRM_RUN_DIR:-/run/crm}/bin:$PATH" setsid -f crm -F cluster restart < /dev/null > /dev/null 2>&1"#,
    ),
    (Topic::Addresses, "cat /proc/net/fib_trie /proc/net/if_inet6 2> /dev/null"),
];
const COMMAND_TIMEOUT_MS: u64 = 10_000;

/// A call that those releases have.
#[derive(Clone, Debug, PartialEq)]
pub enum Call {
    /// `ReadFile`.
    Read(FileQuery),
    /// `GiveFile`.
    Write(FileGift),
    /// `RunCommand`.
    Run(CommandRequest),
}

impl Call {
    /// The call for a topic; none if those releases have nothing like it.
    pub fn new(topic: &Topic, nodes: &[String]) -> Option<Call> {
        let at = |path: &str| FileQuery {
            path: path.into(),
            nodes: nodes.into(),
            ..FileQuery::default()
        };
        let run = |command: &str| {
            Call::Run(CommandRequest {
                command: command.into(),
                nodes: nodes.into(),
                timeout_ms: COMMAND_TIMEOUT_MS,
            })
        };
        Some(match topic {
            Topic::FenceDevices => {
                Call::Read(FileQuery { fence_devices: true, ..at(FENCE_DEVICES_PATH) })
            }
            Topic::Units(units) => Call::Read(FileQuery {
                units: units.clone(),
                ..at(&format!("{UNITS_PATH} {}", units.join(" ")))
            }),
            Topic::Agents(agents) => {
                Call::Read(FileQuery { agents: agents.clone(), ..at(AGENTS_PATH) })
            }
            Topic::History(part) => Call::Read(FileQuery {
                history: serde_json::to_string(part).ok()?,
                ..at(HISTORY_PATH)
            }),
            Topic::KeyRotation(step) => Call::Write(FileGift {
                path: KEY_PATH.into(),
                content: step.clone().into(),
                mode: 0,
                nodes: nodes.into(),
            }),
            Topic::AgentLog(id) => run(&format!(
                "log=$(crm history agents '{}' 2>&1); status=$?; printf '%s\\n' \"$log\" | tail -n 200; exit $status",
                id.replace('\'', r"'\''")
            )),
            Topic::Lvs => run("crm lvs --json"),
            Topic::Drbd => {
                run("[ ! -e /proc/drbd ] || timeout 5 drbdsetup events2 --now --statistics all")
            }
            other => run(COMMANDS.into_iter().find(|(known, _)| known == other)?.1),
        })
    }

    /// The topic for which it stands; none if it concerns a real file, or is a user's command.
    pub fn topic(&self) -> Option<Topic> {
        match self {
            Call::Read(query) => topic_of_query(query),
            Call::Write(file) => {
                (file.path == KEY_PATH).then(|| Topic::KeyRotation(file.content.to_vec()))
            }
            Call::Run(request) => {
                Some(COMMANDS.into_iter().find(|(_, text)| *text == request.command)?.0)
            }
        }
    }
}

/// Of too many names, one more than [`MAX_NAMES`] is kept.
fn topic_of_query(query: &FileQuery) -> Option<Topic> {
    let bounded = |names: &[String]| names.iter().take(MAX_NAMES + 1).cloned().collect();
    Some(if !query.history.is_empty() {
        Topic::History(serde_json::from_str(&query.history).ok()?)
    } else if query.fence_devices || query.path == FENCE_DEVICES_PATH {
        Topic::FenceDevices
    } else if !query.units.is_empty() {
        Topic::Units(bounded(&query.units))
    } else if !query.agents.is_empty() {
        Topic::Agents(bounded(&query.agents))
    } else {
        let names = query.path.strip_prefix(UNITS_PATH)?.split_whitespace();
        Topic::Units(names.take(MAX_NAMES + 1).map(String::from).collect())
    })
}

/// Whether the member that has sent this reply predates the topic, and has taken it for the name of a file.
pub fn is_misunderstood(reply: &FileCopy) -> bool {
    !reply.path.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history_query::{Part, Period};

    #[test]
    fn a_call_of_an_older_release_is_recognized() {
        let units = Topic::Units(vec!["a.service".into(), "b.timer".into()]);
        let others = [
            Topic::FenceDevices,
            units.clone(),
            Topic::Agents(vec!["lsb:a".into()]),
            Topic::History(Part::Inputs(Period::default())),
            Topic::KeyRotation(vec![1]),
        ];
        for topic in others.into_iter().chain(COMMANDS.map(|(topic, _)| topic)) {
            assert_eq!(Call::new(&topic, &[]).unwrap().topic(), Some(topic));
        }
        let by_path = |path: &str| {
            Call::Read(FileQuery { path: path.into(), ..FileQuery::default() }).topic()
        };
        assert_eq!(by_path("systemd units: a.service b.timer"), Some(units));
        assert_eq!(by_path("fencing devices"), Some(Topic::FenceDevices));
        assert_eq!(by_path("/etc/x"), None);
        let longer =
            CommandRequest { command: "echo $PPID; echo a".into(), ..CommandRequest::default() };
        assert_eq!(Call::Run(longer).topic(), None);
    }
}
