//! The table of agents.

use super::{Check, Database, Facts, Fencing, IdUse, Manages, Place, Published, Record};

/// The cautious answers, from which each row departs.
pub(super) const UNKNOWN: Facts = Facts {
    manages: Manages::Unknown,
    id_use: IdUse::Local,
    check: Check::UsualParameters,
    may_prepare: true,
    publishes: None,
    records: &[],
    reports_copies: false,
};

const STATELESS: Facts = Facts { manages: Manages::Nothing, ..UNKNOWN };

const MYSQL: Facts = Facts { check: Check::MySql, may_prepare: false, ..database(Database::MySql) };

const REPLICATION_INFO: Record = property("_REPL_INFO");

/// The types of agents, without class and provider, and what is known about them.
pub(super) static AGENTS: &[(&[&str], Facts)] = &[
    // Network.
    (
        &["IPaddr", "IPaddr2"],
        Facts { manages: Manages::Address, check: Check::Interface, may_prepare: false, ..UNKNOWN },
    ),
    (&["IPsrcaddr"], Facts { manages: Manages::SourceAddress, ..UNKNOWN }),
    (&["addresses"], Facts { id_use: IdUse::Shared, ..UNKNOWN }),
    (
        &["ipvs"],
        Facts {
            manages: Manages::VirtualServices,
            id_use: IdUse::Shared,
            may_prepare: false,
            ..UNKNOWN
        },
    ),
    (&["ldirectord"], Facts { manages: Manages::VirtualServices, ..UNKNOWN }),
    (
        &["vrrp"],
        Facts {
            manages: Manages::Router,
            id_use: IdUse::Shared,
            publishes: Some(Published::Priority),
            ..UNKNOWN
        },
    ),
    // Storage.
    (
        &["Filesystem"],
        Facts { manages: Manages::FileSystem, check: Check::Mount, may_prepare: false, ..UNKNOWN },
    ),
    (&["symlink"], Facts { manages: Manages::Link, ..UNKNOWN }),
    (&["LVM", "LVM-activate"], Facts { manages: Manages::VolumeGroup, ..UNKNOWN }),
    (
        &["drbd"],
        Facts {
            manages: Manages::Drbd,
            check: Check::Drbd,
            may_prepare: false,
            reports_copies: true,
            ..UNKNOWN
        },
    ),
    // Servers.
    (&["nginx"], web_server(Check::Nginx)),
    (&["apache"], web_server(Check::Apache)),
    (
        &["mysql"],
        Facts {
            records: &[property("-primary"), property("-events"), REPLICATION_INFO],
            reports_copies: true,
            ..MYSQL
        },
    ),
    (&["mariadb"], Facts { records: &[REPLICATION_INFO], ..MYSQL }),
    (
        &["galera"],
        Facts {
            records: &[attribute("", "-safe-to-bootstrap"), attribute("", "-no-grastate")],
            ..database(Database::MySql)
        },
    ),
    (
        &["pgsql"],
        Facts { records: &[attribute("", "-data-status")], ..database(Database::PostgreSql) },
    ),
    (
        &["pgsqlms"],
        Facts { records: &[attribute("master-", "")], ..database(Database::PostgreSql) },
    ),
    (&["redis"], Facts { records: &[REPLICATION_INFO], ..database(Database::Redis) }),
    (
        &["rabbitmq-cluster"],
        Facts {
            id_use: IdUse::Shared,
            records: &[attribute("rmq-node-attr-last-known-", "")],
            ..UNKNOWN
        },
    ),
    (&["booth-site"], Facts { manages: Manages::Booth, ..UNKNOWN }),
    (&["remote"], Facts { id_use: IdUse::Shared, ..UNKNOWN }),
    // Observers and stand-ins.
    (&["ping", "pingd"], Facts { publishes: Some(Published::Connectivity), ..STATELESS }),
    (&["ethmonitor"], Facts { publishes: Some(Published::LinkState), ..UNKNOWN }),
    (
        &["check"],
        Facts { id_use: IdUse::Shared, publishes: Some(Published::CheckResult), ..STATELESS },
    ),
    (&["attribute"], Facts { id_use: IdUse::Shared, ..STATELESS }),
    (&["Delay", "Dummy", "MailTo", "Stateful", "SysInfo"], STATELESS),
    // Fence agents.
    (
        &[
            "external/ipmi",
            "fence_amt",
            "fence_amt_ws",
            "fence_idrac",
            "fence_ilo",
            "fence_ilo3",
            "fence_ilo4",
            "fence_ilo5",
            "fence_imm",
            "fence_ipmilan",
            "fence_ipmilanplus",
            "fence_redfish",
        ],
        fence_agent(Fencing::Controller),
    ),
    (&["external/sbd", "fence_sbd"], fence_agent(Fencing::Sbd)),
    (&["fence_scsi", "fence_watchdog"], fence_agent(Fencing::ByNodeName)),
    (&["fence_manual", "meatware"], fence_agent(Fencing::Manual)),
    (&["external/ssh", "ssh"], fence_agent(Fencing::Login)),
    (&["external/kdumpcheck", "fence_kdump"], fence_agent(Fencing::CrashDump)),
    (&["suicide"], fence_agent(Fencing::OnlyItself)),
    (&["fence_dummy", "fence_heuristics_ping", "null"], fence_agent(Fencing::Pretended)),
];

const fn web_server(check: Check) -> Facts {
    Facts { manages: Manages::WebServer, check, may_prepare: false, ..UNKNOWN }
}

const fn database(kind: Database) -> Facts {
    Facts { manages: Manages::Database(kind), id_use: IdUse::SharedInClone, ..UNKNOWN }
}

const fn fence_agent(fencing: Fencing) -> Facts {
    Facts { manages: Manages::Fencing(fencing), ..UNKNOWN }
}

const fn property(suffix: &'static str) -> Record {
    Record { place: Place::Property, prefix: "", suffix }
}

const fn attribute(prefix: &'static str, suffix: &'static str) -> Record {
    Record { place: Place::NodeAttribute, prefix, suffix }
}
