//! The settings that a safe server needs. The agent, the readiness check, the wizards and the manual use this table.
//!
//! No default is assumed. The values are those of the running server, or else those that its program reports as its
//! defaults, overridden by its options.

use std::fmt;
use std::net::IpAddr;

use crm_scalar::condition::{
    Condition, LOG_NOT_FLUSHED, REPLICATION_FILTERED, Severity, UNFIT_AS_PRIMARY,
};

use super::client::Row;
use super::options::Options;

/// What an unsafe value does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Harm {
    /// A power loss can lose acknowledged commits. The other harms concern only replicated servers.
    LostCommits,
    /// Neither clients nor replicas can connect.
    Isolation,
    /// No replica can follow this server.
    NoReplicas,
    /// As a replica, it drops changes.
    SkippedChanges,
}

/// A row of the table.
pub struct Setting {
    /// The name of the variable.
    pub name: &'static str,
    /// A value that is safe.
    pub safe: &'static str,
    /// What an unsafe value does.
    pub harm: Harm,
    /// The same in words.
    pub reason: &'static str,
    is_unsafe: fn(&str, &Settings) -> bool,
}

const POWER_LOSS: &str = "a power loss can lose acknowledged rows";
const UNREACHABLE: &str = "no other host can connect to it";
const NOT_FOLLOWED: &str = "no replica can follow it";
const SKIPPED: &str = "a failover loses the changes that it has skipped";

/// The table. A server need not have every variable.
pub static ALL: [Setting; 8] = [
    Setting {
        name: "innodb_flush_log_at_trx_commit",
        safe: "1",
        harm: Harm::LostCommits,
        reason: POWER_LOSS,
        is_unsafe: |value, _| matches!(value, "0" | "2"),
    },
    Setting {
        name: "sync_binlog",
        safe: "1",
        harm: Harm::LostCommits,
        reason: POWER_LOSS,
        // A crash recovery rolls back the commits that the binary log lacks.
        is_unsafe: |value, all| value != "1" && all.get("log_bin").is_some_and(|log| !is_off(log)),
    },
    Setting {
        name: "skip_networking",
        safe: "OFF",
        harm: Harm::Isolation,
        reason: UNREACHABLE,
        is_unsafe: |value, _| !is_off(value),
    },
    Setting {
        name: "bind_address",
        safe: "*",
        harm: Harm::Isolation,
        reason: UNREACHABLE,
        is_unsafe: |value, _| value.split(',').map(str::trim).all(is_loopback),
    },
    Setting {
        name: "log_bin",
        safe: "binlog",
        harm: Harm::NoReplicas,
        reason: NOT_FOLLOWED,
        is_unsafe: |value, _| is_off(value),
    },
    Setting {
        name: "gtid_mode",
        safe: "ON",
        harm: Harm::NoReplicas,
        reason: NOT_FOLLOWED,
        is_unsafe: |value, _| !value.eq_ignore_ascii_case("ON"),
    },
    Setting {
        name: "slave_skip_errors",
        safe: "OFF",
        harm: Harm::SkippedChanges,
        reason: SKIPPED,
        is_unsafe: |value, _| !value.is_empty() && !is_off(value),
    },
    Setting {
        name: "slave_exec_mode",
        safe: "STRICT",
        harm: Harm::SkippedChanges,
        reason: SKIPPED,
        is_unsafe: |value, _| value.eq_ignore_ascii_case("IDEMPOTENT"),
    },
];

fn is_off(value: &str) -> bool {
    ["0", "OFF", "FALSE"].iter().any(|word| value.eq_ignore_ascii_case(word))
}

fn is_loopback(address: &str) -> bool {
    address == "localhost" || address.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// The settings that make every commit durable.
pub fn flushing() -> impl Iterator<Item = &'static Setting> {
    ALL.iter().filter(|setting| setting.harm == Harm::LostCommits)
}

impl Setting {
    /// The name of its option, with hyphens.
    pub fn option_name(&self) -> String {
        self.name.replace('_', "-")
    }

    /// The option for a command line, with the safe value.
    pub fn safe_option(&self) -> String {
        format!("--{}={}", self.option_name(), self.safe)
    }
}

/// A server's variables, by name.
#[derive(Clone)]
pub struct Settings(pub(super) Row);

impl Settings {
    /// The values with which a server would start. `options` must begin with [its defaults](Options::defaults).
    pub fn of(options: &Options) -> Settings {
        let pair = |setting: &Setting| {
            Some((setting.name.to_owned(), options.value(&setting.option_name())?.to_owned()))
        };
        Settings(ALL.iter().filter_map(pair).collect())
    }

    /// The query for the table's variables, and for further ones.
    pub(super) fn query(further: &[&str]) -> String {
        let names = ALL.iter().map(|setting| setting.name).chain(further.iter().copied());
        let list = Vec::from_iter(names).join("', '");
        format!("SHOW GLOBAL VARIABLES WHERE Variable_name IN ('{list}')")
    }

    /// The value of a variable, if the server has it.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The first setting whose value does this harm.
    pub fn unsafe_value(&self, harm: Harm) -> Option<UnsafeValue<'_>> {
        ALL.iter().filter(|setting| setting.harm == harm).find_map(|setting| {
            let value = self.get(setting.name)?;
            (setting.is_unsafe)(value, self).then_some(UnsafeValue { setting, value })
        })
    }
}

/// A setting with its value. It is displayed with the consequence.
pub struct UnsafeValue<'a> {
    /// The row of the table.
    pub setting: &'static Setting,
    value: &'a str,
}

impl fmt::Display for UnsafeValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A list of errors can have thousands of numbers.
        write!(f, "{}={:.60}, so {}", self.setting.name, self.value, self.setting.reason)
    }
}

impl UnsafeValue<'_> {
    /// The condition of a running server.
    pub(super) fn condition(&self) -> Condition {
        const RESTART: &str = "restart that server by putting its node in standby and back online";
        let Setting { name, safe, harm, .. } = self.setting;

        let (severity, code, next_step) = match harm {
            Harm::LostCommits => (Severity::Notice, LOG_NOT_FLUSHED, "restart or move it"),
            Harm::Isolation | Harm::NoReplicas => (Severity::Warning, UNFIT_AS_PRIMARY, RESTART),
            Harm::SkippedChanges => (Severity::Notice, REPLICATION_FILTERED, "reseed the replica"),
        };
        let advice = format!("set {name}={safe} on every node, and then {next_step}");
        Condition::new(severity, code, format!("this server has {self}"), advice)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unsafe_name(harm: Harm, options: &str) -> Option<&'static str> {
        let settings = Settings::of(&Options(options.into()));
        settings.unsafe_value(harm).map(|found| found.setting.name)
    }

    #[test]
    fn a_late_flush_counts_for_a_log_that_exists_whoever_has_enabled_it() {
        let mariadb = "--log-bin=OFF --sync-binlog=0";
        let mysql = "--log-bin=binlog --sync-binlog=1";

        for (defaults, options, expected) in [
            (mariadb, "", None),
            (mariadb, "--log_bin", Some("sync_binlog")),
            (mysql, "--log_bin", None),
            (mysql, "--sync_binlog=0", Some("sync_binlog")),
            (mysql, "--sync_binlog=0 --skip-log-bin", None),
            (mysql, "--innodb_flush_log_at_trx_commit=2", Some("innodb_flush_log_at_trx_commit")),
        ] {
            let all = format!("{defaults} {options}");
            assert_eq!(unsafe_name(Harm::LostCommits, &all), expected, "{all}");
        }
    }

    #[test]
    fn a_server_is_isolated_only_without_any_address_for_other_hosts() {
        for (options, expected) in [
            ("--bind-address=127.0.0.1,::1", Some("bind_address")),
            ("--bind-address=localhost,192.0.2.1", None),
            ("--bind-address=", None),
            ("--skip-networking", Some("skip_networking")),
        ] {
            assert_eq!(unsafe_name(Harm::Isolation, options), expected, "{options}");
        }
    }

    #[test]
    fn the_safe_values_are_safe_and_the_manual_has_them() {
        let manual = include_str!("../../../docs/guide/mysql-drbd.md");
        let options = Vec::from_iter(ALL.iter().map(Setting::safe_option)).join(" ");

        for Setting { name, safe, harm, reason, .. } in &ALL {
            assert_eq!(unsafe_name(*harm, &options), None);
            let row = format!("| `{name}={safe}` | {reason} |");
            assert!(manual.contains(&row), "{row}");
        }
    }
}
