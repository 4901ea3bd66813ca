//! The outermost level.

use crm_client::failure::Outcome;

use crate::command::{Action, Argument, Call, Command};
use crate::level::Level;
use crate::report;
use crate::session::Session;
use crate::what_if;

/// Its commands.
pub const COMMANDS: &[Command] = &[
    Command::new(
        "configure",
        "configure [<command>]",
        "edit the configuration of the cluster",
        (0, None),
        &[],
        Action::Level(Level::Configure),
    )
    .aliases(&["cfg"]),
    Command::new(
        "resource",
        "resource [<command>]",
        "start, stop, move and inspect resources",
        (0, None),
        &[],
        Action::Level(Level::Resource),
    )
    .aliases(&["rsc"]),
    Command::new(
        "node",
        "node [<command>]",
        "standby, maintenance, fencing and attributes of nodes",
        (0, None),
        &[],
        Action::Level(Level::Node),
    ),
    Command::new(
        "cluster",
        "cluster [<command>]",
        "start, stop and check the cluster on this node",
        (0, None),
        &[],
        Action::Level(Level::Cluster),
    ),
    Command::new(
        "cib",
        "cib [<command>]",
        "shadow copies of the configuration, for trying changes",
        (0, None),
        &[],
        Action::Level(Level::Cib),
    ),
    Command::new(
        "ra",
        "ra [<command>]",
        "the agents of this machine and their parameters",
        (0, None),
        &[],
        Action::Level(Level::Ra),
    ),
    Command::new(
        "options",
        "options [<command>]",
        "settings of this shell",
        (0, None),
        &[],
        Action::Level(Level::Options),
    ),
    Command::new(
        "maintenance",
        "maintenance [<command>]",
        "suspend management of resources while you work on them",
        (0, None),
        &[],
        Action::Level(Level::Maintenance),
    ),
    Command::new(
        "site",
        "site [<command>]",
        "tickets that allow a site to run resources",
        (0, None),
        &[],
        Action::Level(Level::Site),
    ),
    Command::new(
        "repair",
        "repair [<command>]",
        "guided repairs of DRBD copies and database replicas",
        (0, None),
        &[],
        Action::Level(Level::Repair),
    ),
    Command::new(
        "sbd",
        "sbd [<command>]",
        "watchdogs and shared disks that fence nodes",
        (0, None),
        &[],
        Action::Level(Level::Sbd),
    )
    .help("'crm sbd' also has the commands of the program of this name: 'crm sbd --help' lists them."),
    Command::new(
        "corosync",
        "corosync [<command>]",
        "cluster.conf: nodes, ring and quorum",
        (0, None),
        &[],
        Action::Level(Level::Corosync),
    ),
    Command::new(
        "history",
        "history [<command>]",
        "past events and transitions, and their causes",
        (0, None),
        &[],
        Action::Level(Level::History),
    ),
    Command::new(
        "script",
        "script [<command>]",
        "wizards: common configurations from a few values",
        (0, None),
        &[],
        Action::Level(Level::Script),
    )
    .aliases(&["wizard"]),
    Command::new(
        "cibstatus",
        "cibstatus [<command>]",
        "a simulated status for testing the configuration",
        (0, None),
        &[],
        Action::Level(Level::CibStatus),
    ),
    Command::new(
        "status",
        "status [--watch | <option> ...]",
        "show the services, the nodes and the problems",
        (0, None),
        &[Argument::OneOf(&[
            "--watch",
            "bynode",
            "inactive",
            "ops",
            "timing",
            "failcounts",
            "verbose",
            "html",
            "xml",
            "simple",
            "tickets",
            "noheaders",
            "detail",
            "brief",
            "full",
        ])],
        Action::Run(status),
    )
    .help("A terminal shows one screen: the services, the nodes, and each cause of a problem with its next step.\n\
           'full' adds every problem, the tables of nodes and resources, and recent events. A pipe gets all that without \
           an option, and with 'full' the same as with 'verbose'.\n\
           --watch: a live, interactive screen.\n\
           The other options show what crm_mon shows: 'verbose' also node attributes, 'inactive' also stopped resources, \
           'bynode' by node, 'ops' and 'timing' the operations, 'xml', 'html' and 'simple' for programs.\n\
           Options with a dash, such as -A or --group-by-node, are passed to crm_mon.\n\
           With the setting status_format=crmsh, output that is not a terminal is that of crmsh."),
    Command::new(
        "why",
        "why {<rsc> [<node>] | <node>}",
        "explain the placement of a resource or the state of a node, and the pending actions",
        (1, Some(2)),
        &[Argument::Resource, Argument::Node],
        Action::Run(what_if::why),
    ),
    Command::new(
        "incident",
        "incident [list | last | <id> | <rsc> | <node> | availability] [--since <time>] [--until <time>] [--markdown] [--from <report>]",
        "what has happened, why, and for how long services were down",
        (0, None),
        &[Argument::NameOr(&["last", "list", "availability", "--since", "--until", "--markdown", "--from"])],
        Action::Run(crate::incident::incident),
    )
    .aliases(&["incidents"])
    .help(crate::incident::HELP),
    Command::new(
        "simulate",
        "simulate {node-loss <node> ... | node-up <node> ... | failure <rsc> [<node>] | quorum-loss}",
        "predict the actions and the resource placement after an event",
        (1, None),
        &[Argument::OneOf(&["node-loss", "node-up", "failure", "quorum-loss"]), Argument::Node],
        Action::Run(what_if::simulate),
    ),
    Command::new(
        "assess",
        "assess [--depth 2] [--all] [--cib <file>] [--conf <file>] [--fence-time <time>] [<rsc> ...]",
        "simulate every failure: single points of failure, and the outage of each service",
        (0, None),
        &[Argument::Resource],
        Action::Run(crate::assess::assess),
    )
    .help(crate::assess::HELP),
    Command::new(
        "apply",
        "apply [--dry-run] [--json] [--prune] [--no-disruption] [--wait] [--rollback-on-failure[=<time>]] [--reason <text>] <file> ... | apply --export",
        "make the configuration match files, in one commit",
        (1, None),
        &[Argument::File],
        Action::Run(crate::apply::apply),
    ).unlisted("[-m|--reason <text>]")
    .help(crate::apply::HELP),
    Command::new(
        "lint",
        "lint",
        "look for common mistakes in the configuration",
        (0, Some(0)),
        &[],
        Action::Run(what_if::lint),
    ),
    Command::new(
        "verify",
        "verify",
        "check the configuration in force",
        (0, None),
        &[],
        Action::Run(verify),
    ),
    Command::new(
        "import",
        "import [<host>=]<file> ... [--nodes <list>] [--output <dir>] [--apply [<option> ...]]",
        "take over from keepalived, ldirectord, ipvsadm, heartbeat or RHCS",
        (1, None),
        &[Argument::File],
        Action::Run(crate::import::import),
    ).unlisted(crate::import::OPTIONS)
    .help(crate::import::HELP),
    Command::new(
        "lvs",
        "lvs [{out [--wait]|in} <server> ... | check [--host <name>] [--table] <file> | save | restore <file> | reload]",
        "inspect the load balancer (ipvs), and drain real servers",
        (0, None),
        &[Argument::OneOf(&["out", "in", "check", "save", "restore", "reload"]), Argument::File],
        Action::Run(crate::lvs::lvs),
    )
    .help(crate::lvs::HELP),
    Command::new(
        "metrics",
        "metrics [listen [<address>:]<port>]",
        "Prometheus metrics of the cluster and of this node's view of the ring",
        (0, Some(2)),
        &[Argument::OneOf(&["listen"]), Argument::Any],
        Action::Run(crate::metrics::metrics),
    )
    .help(
        "'listen' serves HTTP until it is stopped; with only a port, it binds to localhost. The unit crm-metrics does\n\
         that on port 9664. For the textfile collector of node_exporter instead:\n\
         crm metrics > /var/lib/prometheus/node-exporter/crm.prom",
    ),
    Command::new(
        "report",
        "report [-f <from>] [-t <to>] [-S|-n <nodes>] [-d] [<name>]",
        "collect diagnostic data from all members, for support and for 'history source'",
        (0, None),
        &[Argument::File],
        Action::Run(report::report),
    ).unlisted("[-Q] [-v] [-u <user>] [-X <options>]")
    .help(
        "Makes NAME.tar.gz (another ending, such as .tar.xz, packs otherwise; -d makes a directory): configuration\n\
         and status, events, transition inputs, cluster.conf, the log, versions and agents. Passwords are masked, the\n\
         key is never in it. Members that cannot be reached are named. -S selects this node only, -n also the named ones.\n\
         Times as in 'history limit': '2026-11-20 14:30', '14:30', 2h, 3d.",
    ),
];

fn status(session: &mut Session, call: &Call<'_>) -> Outcome {
    crate::editor::settle(session)?;
    crate::status::print(session, &call.texts())
}

fn verify(session: &mut Session, _call: &Call<'_>) -> Outcome {
    crate::levels::configure::verify_all(session)
}
