//! The levels of the shell.

/// A level of the shell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// The outermost.
    Root,
    /// Editing the configuration.
    Configure,
    /// Resources.
    Resource,
    /// Nodes.
    Node,
    /// The cluster as a whole.
    Cluster,
    /// Shadow CIBs.
    Cib,
    /// Agents.
    Ra,
    /// Settings of the shell.
    Options,
    /// Maintenance mode.
    Maintenance,
    /// Tickets of sites.
    Site,
    /// The configuration of the cluster's own communication.
    Corosync,
    /// The past.
    History,
    /// Wizards.
    Script,
    /// Wizards in steps.
    Template,
    /// A status to try things with.
    CibStatus,
    /// Help with larger changes.
    Assist,
    /// Watchdogs and shared disks.
    Sbd,
    /// Repairs of replicated data.
    Repair,
}

impl Level {
    /// Every level.
    pub const ALL: &[Level] = &[
        Level::Root,
        Level::Configure,
        Level::Resource,
        Level::Node,
        Level::Cluster,
        Level::Cib,
        Level::Ra,
        Level::Options,
        Level::Maintenance,
        Level::Site,
        Level::Corosync,
        Level::History,
        Level::Script,
        Level::Template,
        Level::CibStatus,
        Level::Assist,
        Level::Sbd,
        Level::Repair,
    ];

    /// Its name, as in the prompt.
    pub fn name(self) -> &'static str {
        match self {
            Level::Root => "",
            Level::Configure => "configure",
            Level::Resource => "resource",
            Level::Node => "node",
            Level::Cluster => "cluster",
            Level::Cib => "cib",
            Level::Ra => "ra",
            Level::Options => "options",
            Level::Maintenance => "maintenance",
            Level::Site => "site",
            Level::Corosync => "corosync",
            Level::History => "history",
            Level::Script => "script",
            Level::Template => "template",
            Level::CibStatus => "cibstatus",
            Level::Assist => "assist",
            Level::Sbd => "sbd",
            Level::Repair => "repair",
        }
    }

    /// The level of this name.
    pub fn from_name(name: &str) -> Option<Level> {
        Level::ALL.iter().copied().find(|l| l.name() == name && !name.is_empty())
    }

    /// One line about it.
    pub fn about(self) -> &'static str {
        match self {
            Level::Root => "the crm shell",
            Level::Configure => "edit the configuration of the cluster",
            Level::Resource => "start, stop, move and inspect resources",
            Level::Node => "standby, maintenance, fencing and attributes of nodes",
            Level::Cluster => "create, start, stop and check the cluster",
            Level::Cib => "shadow copies of the configuration, for trying changes",
            Level::Ra => "installed resource agents and their parameters",
            Level::Options => "settings of this shell",
            Level::Maintenance => "suspend management of resources while you work on them",
            Level::Site => "tickets that allow a site to run resources",
            Level::Corosync => "cluster.conf: nodes, ring and quorum",
            Level::History => "past events and transitions, and their causes",
            Level::Script => "wizards: common configurations from a few values",
            Level::Template => "build a configuration from wizards, step by step",
            Level::CibStatus => "a simulated status for testing the configuration",
            Level::Assist => "refactor the configuration",
            Level::Sbd => "self-fencing with watchdogs and shared disks (SBD)",
            Level::Repair => "guided repairs of DRBD copies and database replicas",
        }
    }
}
