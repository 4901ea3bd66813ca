//! `vrrp`: elects the node for a set of addresses by priority and health, as keepalived does, and speaks VRRP with
//! routers outside the cluster. The addresses are resources of their own, placed by this agent's node attribute.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use crm_scalar::condition::{Condition, Severity};
use crm_scalar::step::Step;

use crate::addresses::entry::{self, Entry};
use crate::attribute;
use crate::check::Verdict;
use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};
use crate::resident::Resident;

mod election;
mod host;
mod keepalived;
mod members;
mod mismatch;
mod notify;
mod packet;
mod serve;
mod socket;
mod track;

use election::Policy;
use packet::Group;
use track::Track;

/// The endings of the attributes' names: the score, the state for the other nodes, and the text for `crm why`.
const SUFFIXES: [&str; 3] = ["", "-state", "-why"];
/// Asks a process to exit silently, and as the extension of a file, lets its successor begin silently.
const CONTINUE: &str = "continue";

const fn text(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { name, short, long, reloadable: true, ..Parameter::OPTIONAL }
}

const fn typed(kind: Kind, default: &'static str, parameter: Parameter) -> Parameter {
    Parameter { kind, default: Some(default), ..parameter }
}

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "vrrp",
    stands_in_for: &[],
    short: "Elects a node by priority and health, and speaks VRRP",
    long: "Run it as a clone. On each node it adds the weights of checks and links to a priority, and publishes a \
           score as a node attribute, by which a location rule places the addresses: 1000 for each point of \
           priority, or -INFINITY. Give the addresses a total stickiness of 500, so that equal priorities move \
           nothing. The node that holds the addresses is MASTER, and scripts are called at each change of state. \
           With router_id the cluster is also one router of a VRRP group (version 2 or 3), beside keepalived or \
           hardware routers. Changes of parameters interrupt nothing.",
    parameters: &[
        text(
            "addresses",
            "The virtual addresses",
            "Of one family, separated by blanks. Prefix lengths and options are allowed, so the list of an ocf:crm:addresses can be shared by reference. Advertisements carry as many as fit into a packet, at most 255.",
        ),
        text(
            "resource",
            "The resource that has the addresses",
            "The ID of an ocf:crm:addresses. The node is master while that is active, also during a change of its list.",
        ),
        text(
            "follow",
            "Dummy resource that marks the master",
            "For a router without addresses: the ID of an ocf:crm:Dummy.",
        ),
        Parameter {
            reloadable: false,
            ..text(
                "attribute",
                "Name of the score attribute",
                "Default: the ID of the resource with \"-score\".",
            )
        },
        typed(
            Kind::Integer(1, 255),
            "100",
            text(
                "priority",
                "Priority of this node",
                "255 is the owner of the addresses, for which weights do not count.",
            ),
        ),
        text(
            "track",
            "Tracked checks",
            "IDs of ocf:crm:check resources, each as NAME, NAME=WEIGHT or NAME=WEIGHT,reverse. A positive weight is added while the check passes, a negative one while it fails, and the number in a file is multiplied by it. Without a weight, a failure is a FAULT. \"reverse\" inverts the effect.",
        ),
        text("track_interfaces", "Tracked links", "Network interfaces, written like track."),
        typed(
            Kind::Boolean,
            "true",
            text(
                "preempt",
                "Take over from a master of lower priority",
                "If false, this node takes over only from a master that has failed.",
            ),
        ),
        typed(
            Kind::Time,
            "0",
            text(
                "preempt_delay",
                "Wait before preempting",
                "Counted from when the master first has a lower priority.",
            ),
        ),
        text(
            "interface",
            "Interface for VRRP",
            "The loss of its link is a FAULT, unless track_interfaces gives it a weight. While VRRP is spoken, so is the lack of an address of its own.",
        ),
        typed(
            Kind::Boolean,
            "true",
            text(
                "track_own_link",
                "Track that interface",
                "If false, the loss of its link changes nothing.",
            ),
        ),
        Parameter {
            kind: Kind::Integer(1, 255),
            ..text("router_id", "Virtual router ID", "Without it, no VRRP is spoken.")
        },
        typed(
            Kind::Boolean,
            "true",
            text(
                "advertise",
                "Speak VRRP",
                "Set it to false once all routers of the group are nodes of this cluster.",
            ),
        ),
        Parameter {
            kind: Kind::Integer(2, 3),
            ..text("version", "VRRP version", "Default: 2 for IPv4, 3 for IPv6.")
        },
        typed(
            Kind::Time,
            "1s",
            text(
                "advert_interval",
                "Time between advertisements",
                "Whole seconds in version 2. After a start or a FAULT, a node listens for two intervals before it bids.",
            ),
        ),
        Parameter {
            kind: Kind::Password,
            ..text("password", "Password of version 2", "Up to 8 characters, sent in clear text.")
        },
        text(
            "peers",
            "Where advertisements are sent",
            "Unicast addresses, or a multicast group. Default: 224.0.0.18 or ff02::12.",
        ),
        text(
            "source",
            "Source address of advertisements",
            "Default: the first address of the interface. It is a FAULT if the node does not have it.",
        ),
        typed(
            Kind::Boolean,
            "true",
            text(
                "pseudo_header",
                "Checksum of version 3 with IPv4",
                "true: send it as keepalived does; false: as RFC 9568 says. Both are accepted.",
            ),
        ),
        text(
            "notify",
            "Command for every change of state",
            "Gets four more arguments: INSTANCE or GROUP, the name, the state and the priority. Quotes group words; no shell is involved. Output goes to /var/log/crm/vrrp.log.",
        ),
        text("notify_master", "Command for the state MASTER", "Runs before notify."),
        text("notify_backup", "Command for the state BACKUP", "Runs before notify."),
        text("notify_fault", "Command for the state FAULT", "Runs before notify."),
        text(
            "notify_stop",
            "Command for a stop of this resource",
            "Runs before notify. Order the stop of this resource before that of the addresses, or BACKUP is reported first.",
        ),
        text(
            "notify_master_rx_lower_pri",
            "Command for a master that hears a rival",
            "Runs, at most once a second, when this node remains master against the advertisement of another one, as after a pause or a partition.",
        ),
        typed(
            Kind::Time,
            "250ms",
            text(
                "notify_timeout",
                "Wait for each command",
                "Commands begin in the order of the changes. The next one, and a stop of this resource, waits this long for one that is still running. A longer time delays the move of the addresses.",
            ),
        ),
        text("name", "Name that notify gets", "Default: the ID of the resource."),
        typed(
            Kind::Boolean,
            "false",
            text(
                "sync_group",
                "Only notify, for a group of routers",
                "Publishes no attribute, and calls notify with GROUP and priority 0.",
            ),
        ),
        text("user", "Account that runs the commands", "USER or USER:GROUP. Default: root."),
    ],
    actions: &[
        Action::once("start", 20),
        Action::once("stop", 20),
        Action::monitor(20, 10),
        Action::once("reload-agent", 20),
    ],
    run,
};

/// The parameters, checked against each other.
struct Settings {
    attribute: Option<String>,
    addresses: Vec<Entry>,
    /// Any address of the family in use.
    family: IpAddr,
    priority: u8,
    tracks: Vec<Track>,
    policy: Policy,
    /// Set if VRRP is spoken.
    group: Option<Group>,
    destinations: Vec<IpAddr>,
    source: Option<IpAddr>,
}

fn wrong(reason: impl std::fmt::Display) -> Failure {
    Failure::new(Code::NotConfigured, reason)
}

fn list<T>(
    context: &Context,
    name: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Vec<T>, Failure> {
    let words = context.text(name).unwrap_or_default().split_whitespace();
    let invalid = |word| wrong(format!("\"{word}\" is not valid in \"{name}\""));
    words.map(|word| parse(word).ok_or_else(|| invalid(word))).collect()
}

/// A check with a weight causes no fault, so nothing else reports that it fails, even on the master.
fn failed_checks(context: &Context) -> Vec<Condition> {
    let tracks = list(context, "track", |word| Track::parse(word, false)).unwrap_or_default();
    let condition = |track: Track| {
        let track = Track { verdict: Verdict::of(context, &track.name), ..track };
        track.is_degraded().then(|| {
            let text = format!("its check {} fails, which lowers its priority", track.name);
            let advice = [
                Step::manual(format!("repair what {} tests on that node", track.name)),
                Step::inspect(format!("crm why {}", context.resource()), "has its output"),
            ];
            Condition::new(Severity::Warning, "check-failed", text, advice)
        })
    };
    tracks.into_iter().filter_map(condition).collect()
}

fn attribute_name(context: &Context) -> Option<String> {
    let name = context
        .text("attribute")
        .map_or_else(|| format!("{}-score", context.resource()), str::to_owned);
    (!context.is_true("sync_group")).then_some(name)
}

impl Settings {
    fn read(context: &Context) -> Result<Self, Failure> {
        let ips = |name| list(context, name, |word| word.parse::<IpAddr>().ok());
        let byte = |name| u8::try_from(context.integer(name)).unwrap_or_default();
        let entries = entry::list(context, "addresses", None).collect::<Result<Vec<_>, _>>()?;
        let addresses: Vec<IpAddr> = entries.iter().map(|entry| entry.ip).collect();
        let (mut destinations, source) = (ips("peers")?, ips("source")?);
        if addresses.is_empty() && context.text("follow").is_none() {
            return Err(wrong("set \"addresses\", or \"follow\" for a router without any"));
        }
        let all = || addresses.iter().chain(&destinations).chain(&source);
        let family = all().next().copied().unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        if all().any(|ip| ip.is_ipv4() != family.is_ipv4()) {
            return Err(wrong("addresses, peers and source must be of one family"));
        }
        if destinations.is_empty() {
            destinations.push(match family {
                IpAddr::V4(_) => Ipv4Addr::new(224, 0, 0, 18).into(),
                IpAddr::V6(_) => Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 0x12).into(),
            });
        }
        let mut tracks = list(context, "track", |word| Track::parse(word, false))?;
        tracks.extend(list(context, "track_interfaces", |word| Track::parse(word, true))?);
        let is_tracked = |name: &&str| tracks.iter().any(|it| it.is_interface && it.name == *name);
        let own = context
            .text("interface")
            .filter(|name| context.is_true("track_own_link") && !is_tracked(name));
        tracks.extend(own.and_then(|name| Track::parse(name, true)));
        let version = if family.is_ipv6() { 3 } else { byte("version").max(2) };
        let interval = context.time("advert_interval");
        let (step, most) = if version == 2 { (1000, 255_000) } else { (10, 40_950) };
        if !(step..=most).contains(&interval.as_millis())
            || !interval.as_millis().is_multiple_of(step)
        {
            let range = format!("a multiple of {step}ms up to {most}ms in version {version}");
            return Err(wrong(format!("\"advert_interval\" must be {range}")));
        }
        let speaks = context.text("router_id").is_some() && context.is_true("advertise");
        if speaks && context.text("interface").is_none() {
            return Err(wrong("\"router_id\" needs \"interface\""));
        }
        let group = speaks.then(|| Group {
            version,
            id: byte("router_id"),
            interval,
            addresses: addresses.iter().copied().take(u8::MAX.into()).collect(),
            password: context.text("password").map(str::to_owned),
            pseudo_header: context.is_true("pseudo_header"),
        });
        let delay = context.time("preempt_delay").min(Duration::from_secs(365 * 24 * 3600));
        let preempt_after = context.is_true("preempt").then_some(delay);
        Ok(Self {
            attribute: attribute_name(context),
            priority: byte("priority"),
            policy: Policy { interval, skew_scales: version == 3, preempt_after },
            source: source.first().copied(),
            addresses: entries,
            family,
            tracks,
            group,
            destinations,
        })
    }
}

/// Finds what would keep the process from working, while the reason can still reach the administrator.
fn validate(context: &Context) -> Outcome {
    let settings = Settings::read(context)?;
    notify::Notifier::new(context)?.finish();
    if settings.group.is_some() {
        let denied =
            |error| Failure::new(Code::Permission, format!("cannot open a raw socket: {error}"));
        socket::raw(settings.family).map_err(denied)?;
    }
    Ok(Code::Ok)
}

fn run(context: &Context, action: &str) -> Outcome {
    let resident = Resident::new(context, AGENT.name);
    match action {
        "start" => validate(context).and_then(|_| resident.start()),
        "monitor" => resident.monitor().inspect(|code| {
            if *code == Code::Ok && !context.is_probe() {
                crate::condition::report(&failed_checks(context));
            }
        }),
        "reload-agent" => {
            validate(context)?;
            resident.file(CONTINUE).write("")?;
            resident.stop(CONTINUE)?;
            resident.start()
        }
        "stop" => {
            resident.stop("stop")?;
            if let Some(name) = attribute_name(context) {
                SUFFIXES
                    .iter()
                    .for_each(|suffix| attribute::delete(context, &format!("{name}{suffix}")));
            }
            Ok(Code::Ok)
        }
        "serve" => serve::serve(context, &resident),
        _ => validate(context),
    }
}
