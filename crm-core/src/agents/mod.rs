//! What is known about agents, by their class, provider and type. An agent that is not in the table gets the cautious
//! answer to every question, even if a known agent of another provider has the same type.

mod table;

use std::sync::Arc;

use crate::cib::Element;

/// How the IDs begin of the constraints with which DRBD's handlers keep an outdated node from being promoted.
pub const DRBD_CONSTRAINT: &str = "drbd-fence-by-handler";

/// Class, provider and type.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Agent {
    /// `class`; empty for collectives.
    pub class: Arc<str>,
    /// `provider`
    pub provider: Option<Arc<str>>,
    /// `type`
    pub kind: Arc<str>,
}

/// What is known about one type of agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Facts {
    /// What it starts and stops.
    pub manages: Manages,
    /// Whether it depends on the ID of its resource.
    pub id_use: IdUse,
    /// How a node finds out whether it could start the resource.
    pub check: Check,
    /// Its start may create an interface, a device or a file that a later resource needs. The directory of a file system
    /// and the device of DRBD do not count, because their checks know of them.
    pub may_prepare: bool,
    /// The transient node attribute that it sets while it runs.
    pub publishes: Option<Published>,
    /// What it stores in the configuration.
    pub records: &'static [Record],
    /// Its instances report the state of their copies of the data, from which a handover can be judged.
    pub reports_copies: bool,
    /// What its monitor shows about the service's clients.
    pub monitor: Monitor,
    /// It acts only when it starts or stops, so a monitor has nothing to find.
    pub is_momentary: bool,
    /// The built-in agent that can announce its addresses to the neighbours, given the same parameters.
    pub announcer: Option<&'static str>,
}

/// What an agent starts and stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manages {
    /// It may be anything, including data and things that can exist only once.
    Unknown,
    /// Nothing but its own state: several equal resources do not get in each other's way.
    Nothing,
    /// The IP address in its parameter `ip`.
    Address,
    /// The preferred source address in its parameter `ip`.
    SourceAddress,
    /// A mounted file system.
    FileSystem,
    /// A symbolic link.
    Link,
    /// A DRBD resource.
    Drbd,
    /// An LVM volume group.
    VolumeGroup,
    /// A database server.
    Database(Database),
    /// A web server.
    WebServer,
    /// The kernel's table of virtual services.
    VirtualServices,
    /// A VRRP router.
    Router,
    /// The ticket manager of a site.
    Booth,
    /// Nothing: it is a fence agent.
    Fencing(Fencing),
}

/// What an agent's monitor does with its default parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Monitor {
    /// It may only find that something exists, such as a process.
    Looks,
    /// It makes a request, as a client would.
    Asks,
    /// The built-in agent asks, and the installed one only looks.
    AsksIfBuiltIn,
}

/// The kinds of database servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Database {
    /// MySQL or MariaDB, also with Galera.
    MySql,
    /// PostgreSQL.
    PostgreSql,
    /// Redis.
    Redis,
}

/// The kinds of fence agents. One that is not in the table is assumed to have ports, and may control a hypervisor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fencing {
    /// It uses a management controller, which can fence only its own machine.
    Controller,
    /// It uses a PDU or a blade chassis, which has a port for each machine.
    PowerSwitch,
    /// It writes a message to a shared disk, which the target's watchdog enforces.
    Sbd,
    /// It identifies its target by the node's name, and has no other peculiarity.
    ByNodeName,
    /// It waits for an administrator.
    Manual,
    /// It logs in to its target.
    Login,
    /// It waits for the message of a kernel that writes a crash dump.
    CrashDump,
    /// It can reset only the node on which it runs.
    OnlyItself,
    /// It reports success without acting on its target.
    Simulated,
}

/// Whether an agent depends on the ID of its resource, as for the name of a PID file or of a node attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdUse {
    /// It may, so a running instance has to stop under the ID with which it was started.
    Possible,
    /// It does only in a clone, because it then replicates.
    InClone,
    /// It finds what it manages by its parameters alone.
    Ignored,
}

/// The readiness check of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// The files, programs and users that parameters with the usual names refer to exist.
    UsualParameters,
    /// An interface can carry the address.
    Interface,
    /// The node's lists have every address that those of another node have.
    AddressLists,
    /// The device exists, and the host does not mount the directory itself.
    Mount,
    /// DRBD's programs and configuration exist.
    Drbd,
    /// nginx accepts its configuration.
    Nginx,
    /// Apache accepts its configuration.
    Apache,
    /// MySQL or MariaDB accepts its configuration, and its user owns the data.
    MySql,
}

/// The value of the transient attribute that an agent sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Published {
    /// The number of hosts that answer, times a multiplier.
    Connectivity,
    /// A multiplier while an interface works.
    LinkState,
    /// The result of a command, or the number in a file.
    CheckResult,
    /// The priority of a VRRP router.
    Priority,
}

/// A permanent entry of an agent, whose name contains the ID of the resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record {
    /// Where it is stored.
    pub place: Place,
    /// What precedes the ID in its name.
    pub prefix: &'static str,
    /// What follows the ID.
    pub suffix: &'static str,
}

/// Where an agent stores a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// Among the cluster's properties.
    Property,
    /// Among the permanent attributes of a node.
    NodeAttribute,
}

impl Record {
    /// The ID in the name of an entry, if the name has this record's form.
    pub fn id_in<'a>(&self, name: &'a str) -> Option<&'a str> {
        name.strip_prefix(self.prefix)?.strip_suffix(self.suffix)
    }
}

impl Facts {
    /// The facts about the agent of a resource.
    pub fn of(agent: &Agent) -> &'static Facts {
        Facts::of_name(&agent.class, agent.provider.as_deref().unwrap_or_default(), &agent.kind)
    }

    /// The facts about the agent that an element names. A primitive with a template must have been resolved.
    pub fn of_element(primitive: &Element) -> &'static Facts {
        let part = |name| primitive.attr(name).unwrap_or_default();
        Facts::of_name(part("class"), part("provider"), part("type"))
    }

    /// The facts about a type of the class `stonith`, such as `fence_ipmilan`.
    pub fn of_fence_agent(kind: &str) -> &'static Facts {
        find(&[table::FENCE_AGENTS], kind)
    }

    /// The facts about `class:provider:kind`. Only the class `ocf` has providers.
    pub fn of_name(class: &str, provider: &str, kind: &str) -> &'static Facts {
        match class {
            "ocf" if provider == "crm" => find(&[table::OWN, table::PACKAGED], kind),
            "ocf" if table::PROVIDERS.contains(&provider) => find(&[table::PACKAGED], kind),
            "heartbeat" => find(&[table::PACKAGED], kind),
            "systemd" | "service" | "lsb" => {
                find(&[table::UNITS], kind.trim_end_matches(".service"))
            }
            "stonith" => Facts::of_fence_agent(kind),
            _ => &table::UNKNOWN,
        }
    }

    /// What holds for an OCF agent of any provider if it is a copy of the known agent of this type, as a site's agent
    /// often is. It may as well be unrelated, so this justifies only precautions: to wait, or to keep a record.
    pub fn presumed(kind: &str) -> &'static Facts {
        find(&[table::OWN, table::PACKAGED], kind)
    }

    /// Whether the monitor of an agent makes a request. Only the provider `crm` is certain to be built in.
    pub fn monitor_asks(agent: &Agent) -> bool {
        match Facts::of(agent).monitor {
            Monitor::Looks => false,
            Monitor::Asks => true,
            Monitor::AsksIfBuiltIn => agent.provider.as_deref() == Some("crm"),
        }
    }

    /// The kind of a known fence agent.
    pub fn fencing(&self) -> Option<Fencing> {
        match self.manages {
            Manages::Fencing(fencing) => Some(fencing),
            _ => None,
        }
    }

    /// Whether the status "off" of this fence agent means that the machine has no power. From a hypervisor, it may
    /// also mean that the guest has been migrated or suspended.
    pub fn switches_physical_power(&self) -> bool {
        matches!(self.fencing(), Some(Fencing::Controller | Fencing::PowerSwitch))
    }

    /// Whether a promoted instance may have data that another instance lacks.
    pub fn may_have_data(&self) -> bool {
        self.manages != Manages::VirtualServices
    }
}

/// The row of a type in the first of these tables that has one, or else the cautious answers.
fn find(tables: &[table::Table], kind: &str) -> &'static Facts {
    let row = tables.iter().copied().flatten().find(|(kinds, _)| kinds.contains(&kind));
    row.map_or(&table::UNKNOWN, |(_, facts)| facts)
}

/// The records that any known agent stores in a place.
pub fn records(place: Place) -> impl Iterator<Item = &'static Record> {
    let all = table::OWN.iter().chain(table::PACKAGED).flat_map(|(_, facts)| facts.records);
    all.filter(move |record| record.place == place)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn an_agent_has_one_row() {
        let rows = table::OWN.iter().chain(table::PACKAGED).chain(table::FENCE_AGENTS);

        let mut seen = BTreeSet::new();
        for kind in rows.flat_map(|(kinds, _)| *kinds) {
            assert!(seen.insert(kind), "{kind} is listed twice");
        }
    }

    #[test]
    fn an_unknown_agent_gets_the_cautious_answers() {
        let facts = Facts::of_name("ocf", "site", "mysql");

        assert_eq!(facts.manages, Manages::Unknown);
        assert_eq!(facts.check, Check::UsualParameters);
        assert_eq!(facts.id_use, IdUse::Possible);
        assert!(facts.may_have_data());
        assert!(facts.may_prepare);
        assert!(!facts.reports_copies);
    }

    #[test]
    fn a_type_is_known_only_in_its_class_and_under_its_providers() {
        for (class, provider, kind, manages) in [
            ("ocf", "heartbeat", "IPaddr2", Manages::Address),
            ("ocf", "crm", "IPaddr2", Manages::Address),
            ("ocf", "site", "IPaddr2", Manages::Unknown),
            ("ocf", "linbit", "drbd", Manages::Drbd),
            ("lsb", "", "drbd", Manages::Unknown),
            ("ocf", "crm", "vrrp", Manages::Router),
            ("ocf", "heartbeat", "vrrp", Manages::Unknown),
            ("heartbeat", "", "Filesystem", Manages::FileSystem),
            ("systemd", "", "mariadb.service", Manages::Database(Database::MySql)),
            ("stonith", "", "ssh", Manages::Fencing(Fencing::Login)),
            ("systemd", "", "ssh", Manages::Unknown),
        ] {
            let facts = Facts::of_name(class, provider, kind);

            assert_eq!(facts.manages, manages, "{class}:{provider}:{kind}");
        }
    }

    #[test]
    fn the_name_of_a_record_contains_the_id() {
        let ids = |kind, name| -> Vec<&str> {
            Facts::presumed(kind).records.iter().filter_map(|record| record.id_in(name)).collect()
        };

        assert_eq!(ids("mysql", "db-primary"), ["db"]);
        assert_eq!(ids("pgsqlms", "master-pg"), ["pg"]);
        assert!(ids("redis", "db-primary").is_empty());
    }
}
