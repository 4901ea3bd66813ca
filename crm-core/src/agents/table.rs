//! The table of agents.

use super::{Check, Database, Facts, Fencing, IdUse, Manages, Monitor, Place, Published, Record};

/// The cautious answers, from which each row departs.
pub(super) const UNKNOWN: Facts = Facts {
    manages: Manages::Unknown,
    id_use: IdUse::Possible,
    check: Check::UsualParameters,
    may_prepare: true,
    publishes: None,
    records: &[],
    reports_copies: false,
    monitor: Monitor::Looks,
    is_momentary: false,
    announcer: None,
};

const IGNORES_ID: Facts = Facts { id_use: IdUse::Ignored, ..UNKNOWN };

const STATELESS: Facts = Facts { manages: Manages::Nothing, ..UNKNOWN };

const MYSQL: Facts = Facts {
    check: Check::MySql,
    may_prepare: false,
    monitor: Monitor::AsksIfBuiltIn,
    ..database(Database::MySql)
};

const REPLICATION_INFO: Record = property("_REPL_INFO");

/// Types of agents, and what is known about them.
pub(super) type Table = &'static [(&'static [&'static str], Facts)];

/// The OCF agents that only the provider `crm` has.
pub(super) static OWN: Table = &[
    (&["addresses"], Facts { check: Check::AddressLists, announcer: Some("addresses"), ..UNKNOWN }),
    (
        &["ipvs"],
        Facts {
            manages: Manages::VirtualServices,
            may_prepare: false,
            monitor: Monitor::Asks,
            ..UNKNOWN
        },
    ),
    (
        &["vrrp"],
        Facts { manages: Manages::Router, publishes: Some(Published::Priority), ..UNKNOWN },
    ),
    (&["check"], Facts { publishes: Some(Published::CheckResult), ..STATELESS }),
];

/// The providers of the [`PACKAGED`] agents.
pub(super) const PROVIDERS: [&str; 4] = ["crm", "heartbeat", "linbit", "pacemaker"];

/// The OCF agents of the distributions' packages, their built-in substitutes, and their scripts in the class `heartbeat`.
pub(super) static PACKAGED: Table = &[
    // Network.
    (
        &["IPaddr", "IPaddr2"],
        Facts {
            manages: Manages::Address,
            check: Check::Interface,
            announcer: Some("IPaddr2"),
            may_prepare: false,
            ..IGNORES_ID
        },
    ),
    (&["IPsrcaddr"], Facts { manages: Manages::SourceAddress, ..IGNORES_ID }),
    (&["ldirectord"], Facts { manages: Manages::VirtualServices, ..UNKNOWN }),
    // Storage.
    (
        &["Filesystem"],
        Facts {
            manages: Manages::FileSystem,
            check: Check::Mount,
            may_prepare: false,
            ..IGNORES_ID
        },
    ),
    (&["symlink"], Facts { manages: Manages::Link, ..IGNORES_ID }),
    (&["LVM", "LVM-activate"], Facts { manages: Manages::VolumeGroup, ..IGNORES_ID }),
    (
        &["drbd"],
        Facts {
            manages: Manages::Drbd,
            check: Check::Drbd,
            may_prepare: false,
            reports_copies: true,
            ..IGNORES_ID
        },
    ),
    // Servers.
    (&["nginx"], Facts { id_use: IdUse::Ignored, ..web_server(Check::Nginx) }),
    // Its PID file is named after the resource, unless the configuration names one.
    (&["apache"], Facts { monitor: Monitor::Asks, ..web_server(Check::Apache) }),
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
        Facts { records: &[attribute("rmq-node-attr-last-known-", "")], ..UNKNOWN },
    ),
    (&["booth-site"], Facts { manages: Manages::Booth, ..UNKNOWN }),
    // Observers and stand-ins.
    (&["ping", "pingd"], Facts { publishes: Some(Published::Connectivity), ..STATELESS }),
    (&["ethmonitor"], Facts { publishes: Some(Published::LinkState), ..UNKNOWN }),
    (&["attribute", "Dummy", "Stateful", "SysInfo"], STATELESS),
    (&["Delay", "MailTo"], Facts { is_momentary: true, ..STATELESS }),
    (&["SendArp", "WinPopup"], Facts { is_momentary: true, ..UNKNOWN }),
];

/// The systemd units and init scripts of the distributions' packages, without `.service`.
pub(super) static UNITS: Table = &[
    (&["mariadb", "mysql", "mysqld"], server_unit(Manages::Database(Database::MySql))),
    (&["apache", "nginx"], server_unit(Manages::WebServer)),
    (&["ldirectord"], Facts { manages: Manages::VirtualServices, ..UNKNOWN }),
];

/// The agents of the class `stonith`.
pub(super) static FENCE_AGENTS: Table = &[
    (
        &[
            "external/ipmi",
            "fence_alom",
            "fence_amt",
            "fence_amt_ws",
            "fence_idrac",
            "fence_ilo",
            "fence_ilo2",
            "fence_ilo3",
            "fence_ilo3_ssh",
            "fence_ilo4",
            "fence_ilo4_ssh",
            "fence_ilo5",
            "fence_ilo5_ssh",
            "fence_ilo_mp",
            "fence_ilo_ssh",
            "fence_imm",
            "fence_ipmilan",
            "fence_ipmilanplus",
            "fence_redfish",
            "fence_rsa",
            "fence_rsb",
        ],
        fence_agent(Fencing::Controller),
    ),
    // PDUs.
    (
        &[
            "fence_apc",
            "fence_apc_snmp",
            "fence_cdu",
            "fence_cyberpower_ssh",
            "fence_eaton_snmp",
            "fence_emerson",
            "fence_eps",
            "fence_ipdu",
            "fence_lindypdu",
            "fence_netio",
            "fence_raritan",
            "fence_raritan_px3",
            "fence_tripplite_snmp",
            "fence_wti",
        ],
        fence_agent(Fencing::PowerSwitch),
    ),
    // Blade chassis. The DRAC agents serve both a chassis and a single machine.
    (
        &[
            "fence_bladecenter",
            "fence_cisco_ucs",
            "fence_drac",
            "fence_drac5",
            "fence_hds_cb",
            "fence_hpblade",
            "fence_ibmblade",
            "fence_ilo_moonshot",
            "fence_intelmodular",
        ],
        fence_agent(Fencing::PowerSwitch),
    ),
    (&["external/sbd", "fence_sbd"], fence_agent(Fencing::Sbd)),
    (&["fence_scsi", "fence_watchdog"], fence_agent(Fencing::ByNodeName)),
    (&["fence_manual", "meatware"], fence_agent(Fencing::Manual)),
    (&["external/ssh", "ssh"], fence_agent(Fencing::Login)),
    (&["external/kdumpcheck", "fence_kdump"], fence_agent(Fencing::CrashDump)),
    (&["suicide"], fence_agent(Fencing::OnlyItself)),
    (&["fence_dummy", "fence_heuristics_ping", "null"], fence_agent(Fencing::Simulated)),
];

const fn server_unit(manages: Manages) -> Facts {
    Facts { manages, may_prepare: false, ..UNKNOWN }
}

const fn web_server(check: Check) -> Facts {
    Facts { manages: Manages::WebServer, check, may_prepare: false, ..UNKNOWN }
}

const fn database(kind: Database) -> Facts {
    Facts {
        manages: Manages::Database(kind),
        id_use: IdUse::InClone,
        monitor: Monitor::Asks,
        ..UNKNOWN
    }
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
