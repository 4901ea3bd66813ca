//! `ipvs` and `ldirectord`: distribute connections with the kernel's IPVS, and check the real servers.
//!
//! A long-running process, the *director* (crate `crm-lvs`), does that work. These agents start it, stop it and send it
//! requests. This file has their declarations, and [`service`] has their actions.

use crate::declare::{Action, Agent, Kind, Parameter};

mod conditions;
mod service;

use service::{DEFAULT_CONFIG_FILE, DEFAULT_LOG_FILE, Service};

/// Declares an optional text parameter that can change without a restart.
const fn text(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { name, short, long, reloadable: true, ..Parameter::OPTIONAL }
}

/// Declares an optional duration that can change without a restart.
const fn time(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { kind: Kind::Time, ..text(name, short, long) }
}

/// The parameter `out`, which both agents have.
const OUT: Parameter = text(
    "out",
    "Servers that are taken out",
    "Addresses of real servers, with :PORT for one service only. They keep their connections and get no \
     new ones. \"crm lvs out\" and \"crm lvs in\" set it.",
);

const ACTIONS: &[Action] = &[
    Action::once("start", 20),
    Action::once("stop", 20),
    Action::monitor(20, 10),
    Action::monitor_role(20, 11, "Promoted"),
    Action::once("promote", 20),
    Action::once("demote", 20),
    Action::once("reload-agent", 20),
];

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "ipvs",
    stands_in_for: &[],
    short: "A director of Linux Virtual Server",
    long: "Distributes connections to healthy real servers, from a file of ldirectord or keepalived \
           or from these parameters. The service's address is a resource of its own (IPaddr2). As a \
           promotable clone it also runs on the other nodes, where it checks the servers, learns the \
           connections (sync_interface) and waits. Changes of parameters interrupt nothing.",
    parameters: &[
        text(
            "configfile",
            "Configuration",
            "For directors without the parameter virtual: an ldirectord.cf, or a keepalived.conf whose virtual servers count. Default: /etc/ha.d/ldirectord.cf.",
        ),
        text(
            "virtual",
            "Virtual services",
            "Addresses with ports, or firewall marks, separated by blanks.",
        ),
        text(
            "real",
            "Real servers",
            "Addresses, separated by blanks; 10.0.0.11*3 has the weight 3. With NAT they may have ports.",
        ),
        Parameter {
            kind: Kind::Select(&["gate", "masq", "ipip"]),
            default: Some("gate"),
            ..text(
                "forward",
                "Forwarding method",
                "gate: direct routing, see lvs-realserver; masq: NAT; ipip: a tunnel.",
            )
        },
        text(
            "scheduler",
            "Scheduler",
            "rr, wrr, lc, wlc, sed, nq, sh, dh, lblc, lblcr, mh, ovf, fo or twos. Default: wrr.",
        ),
        text(
            "persistent",
            "Seconds for which a client stays with its server",
            "Default: every connection is distributed anew.",
        ),
        text(
            "netmask",
            "Persistence granularity",
            "For persistent: a netmask, or a prefix length for IPv6.",
        ),
        text("protocol", "Protocol", "tcp, udp or sctp. Default: udp for port 53, else tcp."),
        text(
            "checktype",
            "Kind of check",
            "negotiate (the default), connect, ping, external, on, off, or a number of connections between two negotiations.",
        ),
        text(
            "service",
            "Protocol of the check",
            "http, https, smtp, dns, mysql, pgsql, redis, ... as for ldirectord. Default: by the port. On other TCP ports, the page in request is fetched; without one, a connection is made.",
        ),
        text(
            "checkcommand",
            "Program for checktype external",
            "Gets the addresses and ports of service and server; exit status 0 means healthy.",
        ),
        text("checkport", "Port for checks", "Default: that of the server."),
        text("request", "Request of the check", "A page, a name, a query."),
        text("receive", "Expected response", "A regular expression."),
        text("virtualhost", "Name of the web site", "Default: the server's address."),
        text(
            "login",
            "User for checks",
            "For databases, mailboxes and other services that require a login.",
        ),
        Parameter {
            kind: Kind::Password,
            ..text("passwd", "That user's password", "Can be stored as a cluster secret.")
        },
        text("database", "Database for checks", "For mysql and pgsql."),
        time(
            "checktimeout",
            "Response timeout",
            "Default: 30 s for a check that sends a request, otherwise 5 s.",
        ),
        time("checkinterval", "Time between checks", "Default: 5 s."),
        time("retryinterval", "Time between checks after a failure", "Default: 1 s."),
        Parameter {
            kind: Kind::Integer(1, 1000),
            ..text("failurecount", "Failures that take a server out", "In a row. Default: 3.")
        },
        Parameter {
            kind: Kind::Integer(1, 1000),
            ..text("successcount", "Successes that bring it back", "In a row. Default: 1.")
        },
        Parameter {
            kind: Kind::Boolean,
            ..text(
                "quiescent",
                "Keep dead servers with weight 0",
                "So that connections may recover. Default: they are removed.",
            )
        },
        time(
            "slowstart",
            "Time over which a recovered server ramps up to its full weight",
            "Default: it gets it at once.",
        ),
        text(
            "fallback",
            "Fallback server",
            "The address of a server that answers while all others are down, for example 127.0.0.1.",
        ),
        OUT,
        Parameter {
            reloadable: false,
            ..text(
                "sync_interface",
                "Interface for connection synchronization",
                "Directors exchange their connection tables by multicast on it, so that connections survive a failover.",
            )
        },
        Parameter {
            kind: Kind::Integer(0, 255),
            default: Some("0"),
            reloadable: false,
            ..text("sync_id", "Synchronization ID", "Directors ignore messages with another ID.")
        },
        Parameter {
            default: Some(DEFAULT_LOG_FILE),
            reloadable: false,
            ..text("logfile", "Log", "State changes of real servers are logged here.")
        },
    ],
    actions: ACTIONS,
    run: |context, action| Service::new(context, "ipvs").run(action),
};

/// The same director, with the name and the parameters of ldirectord's agent.
pub const LDIRECTORD: Agent = Agent {
    name: "ldirectord",
    stands_in_for: &["heartbeat"],
    short: "A director of Linux Virtual Server with the configuration of ldirectord",
    long: "Does what ldirectord does, without it: reads its file, checks the real servers and keeps the \
           kernel's table. See ipvs for more.",
    parameters: &[
        Parameter {
            default: Some(DEFAULT_CONFIG_FILE),
            unique: true,
            ..text("configfile", "Configuration", "The file of ldirectord.")
        },
        text("ldirectord", "Program", "Has no effect: none is needed."),
        OUT,
    ],
    actions: &[
        Action::once("start", 15),
        Action::once("stop", 15),
        Action::monitor(10, 20),
        Action::once("reload-agent", 15),
    ],
    run: |context, action| Service::new(context, "ldirectord").run(action),
};

#[cfg(test)]
mod tests {
    use crm_lvs::config::PARAMETERS;

    use super::*;
    use crate::declare::{Code, Context};

    fn context(agent: &Agent, pairs: &[(&str, &str)]) -> Context {
        let pairs = pairs.iter().map(|(k, v)| (format!("OCF_RESKEY_{k}"), (*v).to_owned()));
        let instance = ("OCF_RESOURCE_INSTANCE".to_owned(), "no-such-director:0".to_owned());
        Context::new(agent, pairs.chain([instance]).collect()).unwrap()
    }

    #[test]
    fn every_option_of_a_service_is_a_parameter() {
        for name in PARAMETERS {
            assert!(AGENT.parameters.iter().any(|known| known.name == *name), "{name}");
        }
    }

    #[test]
    fn mistakes_are_named_before_anything_happens() {
        for (pairs, code, words) in [
            (&[("virtual", "10.0.0.1")][..], Code::NotConfigured, "no port"),
            (&[("virtual", "10.0.0.1:80"), ("out", "web?")], Code::NotConfigured, "\"out\""),
            (&[("configfile", "/no/such.cf")], Code::Args, "/no/such.cf"),
            (
                &[("virtual", "10.0.0.1:80"), ("sync_interface", "a/b")],
                Code::NotConfigured,
                "interface",
            ),
        ] {
            let failure = (AGENT.run)(&context(&AGENT, pairs), "validate-all").unwrap_err();
            assert_eq!(failure.code, code);
            assert!(failure.reason.contains(words), "{}", failure.reason);
        }
    }

    #[test]
    fn a_director_that_is_not_there_is_stopped() {
        let pairs = [("virtual", "10.0.0.1:80")];
        for agent in [&AGENT, &LDIRECTORD] {
            let context = context(agent, &pairs);
            assert_eq!((agent.run)(&context, "monitor"), Ok(Code::NotRunning));
            assert_eq!((agent.run)(&context, "stop"), Ok(Code::Ok));
        }
    }
}
