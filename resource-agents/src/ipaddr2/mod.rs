//! `IPaddr2`: an IPv4 or IPv6 address that moves with its service.
//!
//! The agent works through netlink and calls no other program. After a start, a background process announces the
//! address to the neighbours (gratuitous ARP, unsolicited neighbour advertisement): at once, and then a few more times
//! unless the address has been removed.
//!
//! Two actions are internal, and run in such background processes: `announce`, and `serve` for the parameter `restore`.
//! The daemon calls a third, `reannounce`, after a copy on another node has ended. It only starts `announce`.

use crate::declare::{Action, Agent, Code, Context, Kind, Outcome, Parameter};

pub mod announce;
mod background;
mod kernel;
mod lvs;
mod monitor;
mod namespace;
pub mod netlink;
pub mod network;
pub mod precedence;
mod record;
pub mod restore;
mod start;
mod stop;
mod wanted;

pub use kernel::{open, promote_secondaries, with_step};
pub(crate) use record::has_added;
use wanted::Wanted;

/// The declaration.
pub const AGENT: Agent = Agent {
    name: background::AGENT_NAME,
    stands_in_for: &["heartbeat"],
    short: "An IPv4 or IPv6 address of a service",
    long: "Adds an address to a network interface, announces it to the neighbours, and monitors it. Without \"nic\", the interface whose network holds the \
           address is taken.",
    parameters: &[
        Parameter {
            name: "ip",
            required: true,
            unique: true,
            short: "The address",
            long: "IPv4 in dotted quads or IPv6, without a prefix length.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "nic",
            short: "Network interface",
            long: "The interface that gets the address. Default: the one whose network holds it. A stop leaves the address on any other interface.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "cidr_netmask",
            short: "Prefix length or netmask",
            long: "As 24 or 255.255.255.0. Default: that of the network on the interface.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "broadcast",
            short: "Broadcast address",
            long: "For IPv4. Default: the last address of the network; \"-\" for none.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "iflabel",
            short: "Label",
            long: "Shown as NIC:LABEL by older programs; 15 bytes in all at most. IPv4 only.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "arp_interval",
            kind: Kind::Integer(0, 60_000),
            default: Some("200"),
            short: "Milliseconds between announcements",
            long: "Between two gratuitous ARP packets or neighbour advertisements.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "arp_count",
            kind: Kind::Integer(0, 100),
            default: Some("5"),
            short: "Announcements after a start",
            long: "The number of gratuitous ARP packets or neighbour advertisements.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "arp_count_refresh",
            kind: Kind::Integer(0, 100),
            default: Some("0"),
            short: "Announcements with each monitor",
            long: "The number of announcements that each recurring monitor sends.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "nodad",
            kind: Kind::Boolean,
            default: Some("false"),
            short: "No duplicate detection",
            long: "IPv6: use the address at once, without duplicate address detection.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "noprefixroute",
            kind: Kind::Boolean,
            default: Some("false"),
            short: "No route",
            long: "Do not let the kernel add a route to the address's network.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "preferred_lft",
            default: Some("forever"),
            short: "Preferred lifetime",
            long: "IPv6. Seconds, or \"forever\". 0: not used for outgoing connections.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "lvs_support",
            kind: Kind::Boolean,
            default: Some("false"),
            short: "Direct routing of LVS",
            long: "IPv4: if the address is on the loopback interface as /32, a start removes it from there and a stop restores it.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "lvs_ipv6_addrlabel",
            kind: Kind::Boolean,
            default: Some("false"),
            short: "Not for outgoing connections of LVS",
            long: "IPv6: gives the address a label of its own, so that it is not chosen as a source address.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "lvs_ipv6_addrlabel_value",
            kind: Kind::Integer(0, u32::MAX as i64),
            default: Some("99"),
            short: "That label",
            long: "One that \"ip addrlabel list\" does not show.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "mac",
            short: "Hardware address of a cluster IP",
            long: "Only of a clone with one address on several nodes, which is refused (see clusterip_hash).",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "clusterip_hash",
            short: "Hash of a cluster IP",
            long: "Applies only to a clone with one address on several nodes, which is not supported: CLUSTERIP was \
                   removed from the kernel.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "unique_clone_address",
            kind: Kind::Boolean,
            default: Some("false"),
            short: "An address for each instance",
            long: "As a globally unique clone: the instance's number is added to the last octet (IPv4).",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "arp_bg",
            kind: Kind::Boolean,
            short: "Announce in the background",
            long: "Default: true. If false, the start waits for the last announcement.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "arp_sender",
            kind: Kind::Select(&["send_arp", "iputils_arping", "libnet_arping", "ipoibarping"]),
            short: "Style of announcements",
            long: "The agent announces itself, as this program would: with \"send_arp\" (the default) by requests and replies, with one of \"arping\" by requests only. \"ipoibarping\" is refused.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "send_arp_opts",
            short: "Options for the announcement",
            long: "IPv4: -A (replies only) or -U (requests only); anything else is refused.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "flush_routes",
            kind: Kind::Boolean,
            default: Some("false"),
            short: "Flush the route cache on stop",
            long: "For connections that still use a cached route to the address.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "run_arping",
            kind: Kind::Boolean,
            default: Some("false"),
            short: "IPv4: look for duplicates",
            long: "Send ARP requests for the address before adding it, and fail if another host answers. Takes two seconds.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "restore",
            kind: Kind::Boolean,
            default: Some("false"),
            short: "Put the address back at once",
            long: "A process watches the address through netlink, and adds it again if something else removes it, also in maintenance mode.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "monitor_link",
            kind: Kind::Boolean,
            default: Some("false"),
            short: "Fail without a carrier",
            long: "The start and the recurring monitor fail while the interface has no link.",
            ..Parameter::OPTIONAL
        },
        Parameter {
            name: "network_namespace",
            short: "Network namespace",
            long: "The name of an existing namespace (\"ip netns\") in which to add the address. If the name is deleted, a stop still removes the address, provided that a process runs in that namespace.",
            ..Parameter::OPTIONAL
        },
    ],
    actions: &[Action::once("start", 20), Action::once("stop", 20), Action::monitor(20, 10)],
    run,
};

fn run(context: &Context, action: &str) -> Outcome {
    let wanted = Wanted::read(context)?;
    let work = || perform(context, &wanted, action);

    match context.text("network_namespace") {
        Some(name) => namespace::run(context, &wanted, name, action, work),
        None => work(),
    }
}

/// Performs an action in the current network namespace.
fn perform(context: &Context, wanted: &Wanted, action: &str) -> Outcome {
    match action {
        "start" => {
            let code = start::start(context, wanted)?;
            watch_if_running(context, wanted, code)
        }
        "stop" => {
            restore::release(context, wanted)?;
            stop::stop(context, wanted)
        }
        "monitor" => {
            let code = monitor::monitor(context, wanted)?;
            watch_if_running(context, wanted, code)
        }
        "serve" => restore::watch(context, wanted),
        "announce" => start::announce_repeatedly(context, wanted),
        "reannounce" => {
            let spawned = background::spawn(context, "announce");
            with_step(spawned, || format!("starting to announce {}", wanted.ip))?;
            Ok(Code::Ok)
        }
        // `validate-all`: the parameters have been parsed, so it remains to check that they fit this host.
        _ => {
            wanted.plan(&mut open()?)?;
            Ok(Code::Ok)
        }
    }
}

/// With the parameter `restore`, makes sure that an address that was added or found has a watcher. Passes `code` on.
fn watch_if_running(context: &Context, wanted: &Wanted, code: Code) -> Outcome {
    if code == Code::Ok && context.is_true("restore") {
        restore::keep(context, wanted)?;
    }
    Ok(code)
}
