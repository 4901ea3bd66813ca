//! `addresses`: a set of IPv4 and IPv6 addresses that move together.
//!
//! Every action compares the list with the kernel's addresses, sends the difference as one netlink batch, and reads the
//! result back. A [`record`] of the last list tells a reload and a stop which addresses were dropped from it.

use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};
use crate::ipaddr2::{restore, with_step};

mod change;
pub mod entry;
mod kernel;
pub mod record;
mod watch;

use entry::Entry;
use kernel::Kernel;
use record::Record;

const LISTS: [&str; 2] = ["addresses", "more_addresses"];

const fn text(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { name, short, long, reloadable: true, ..Parameter::OPTIONAL }
}

const fn typed(kind: Kind, default: &'static str, parameter: Parameter) -> Parameter {
    Parameter { kind, default: Some(default), ..parameter }
}

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "addresses",
    stands_in_for: &[],
    short: "A set of IPv4 and IPv6 addresses",
    long: "Adds and removes all addresses at once, and announces them together. A change of the list touches only the \
           addresses that it adds, changes or drops. IPv6 addresses are used without duplicate address detection.",
    parameters: &[
        text(
            "addresses",
            "The addresses",
            "Separated by blanks, each as IP or IP/PREFIX; the default prefix length is 32 or 128. Options follow after commas: nic=NAME, noprefixroute, for IPv4 label=SUFFIX and broadcast=IP, for IPv6 preferred_lft=SECONDS.",
        ),
        text(
            "more_addresses",
            "Further addresses",
            "Written and treated alike. A vrrp resource that shares the first list does not advertise these.",
        ),
        text("nic", "Network interface", "For the addresses that name none."),
        typed(
            Kind::Boolean,
            "false",
            text(
                "restore",
                "Put addresses back at once",
                "One process watches the set through netlink, and adds an address again if something else removes it, also in maintenance mode. If false, a missing address fails the monitor.",
            ),
        ),
        typed(
            Kind::Integer(0, 100),
            "5",
            text(
                "arp_count",
                "Announcements of a new address",
                "The number of rounds of gratuitous ARP packets and neighbour advertisements.",
            ),
        ),
        typed(
            Kind::Integer(0, 60_000),
            "200",
            text("arp_interval", "Milliseconds between announcements", "Between two rounds."),
        ),
        typed(
            Kind::Integer(0, 100),
            "0",
            text(
                "arp_count_refresh",
                "Announcements with each monitor",
                "The number of rounds that each recurring monitor sends.",
            ),
        ),
    ],
    actions: &[
        Action::once("start", 20),
        Action::once("stop", 20),
        Action::monitor(20, 10),
        Action::once("reload-agent", 20),
    ],
    run,
};

/// The words of both lists, each read by itself.
fn listed(context: &Context) -> impl Iterator<Item = Result<Entry, Failure>> {
    LISTS.into_iter().flat_map(|name| entry::list(context, name, context.text("nic")))
}

fn run(context: &Context, action: &str) -> Outcome {
    if action == "stop" {
        // A mistake in one word must not leave the other addresses behind.
        return stop(context, listed(context).flatten().collect());
    }
    let wanted = entry::distinct(listed(context).collect::<Result<_, _>>()?);
    if let Some(entry) = wanted.iter().find(|entry| entry.nic.is_empty()) {
        let reason = format!("{} has no interface; set the parameter \"nic\"", entry.ip);
        return Err(Failure::new(Code::NotConfigured, reason));
    }
    match action {
        "start" => converge(context, &wanted, true),
        "reload-agent" => converge(context, &wanted, false),
        "monitor" => monitor(context, &wanted),
        "announce" => announce(context, &wanted),
        "reannounce" => {
            announce_later(context, &wanted, context.integer("arp_count"));
            Ok(Code::Ok)
        }
        "serve" => watch::serve(context, &wanted),
        _ => Kernel::open()?.require_links(&wanted).map(|()| Code::Ok),
    }
}

/// Makes the node have exactly the wanted addresses of this resource. A start announces all, a reload the new ones.
fn converge(context: &Context, wanted: &[Entry], is_start: bool) -> Outcome {
    let (record, mut kernel) = (Record::lock(context)?, Kernel::open()?);
    kernel.require_links(wanted)?;
    if is_start {
        kernel.switch_on()?;
    }
    let earlier = record.read()?.unwrap_or_default();
    let dropped = change::dropped(&earlier, wanted);
    watch::end(context)?;
    // If this process is killed, the stop finds both the old and the new addresses.
    record.write(earlier.iter().chain(change::unlisted(wanted, &earlier)))?;
    let added = kernel.establish(wanted, &earlier, &unclaimed(context, dropped))?;
    announce_later(context, if is_start { wanted } else { &added }, context.integer("arp_count"));
    record.write(wanted)?;
    watch::begin(context, wanted).map(|()| Code::Ok)
}

/// Those that no other resource on this node has taken over, as when an address moves from one list to another.
fn unclaimed(context: &Context, mut entries: Vec<Entry>) -> Vec<Entry> {
    if !entries.is_empty() {
        entries = change::dropped(&entries, &record::of_others(context));
        entries.retain(|entry| !restore::is_kept(context, entry.ip, &entry.nic));
    }
    entries
}

fn stop(context: &Context, mut entries: Vec<Entry>) -> Outcome {
    let record = Record::lock(context)?;
    watch::end(context)?;
    entries.extend(record.read()?.unwrap_or_default());
    Kernel::open()?.establish(&[], &[], &entries)?;
    record.remove().map(|()| Code::Ok)
}

fn monitor(context: &Context, wanted: &[Entry]) -> Outcome {
    let (record, mut kernel) = (Record::lock(context)?, Kernel::open()?);
    let (recorded, present) = (record.read()?, kernel.present(wanted)?);
    let missing = change::missing(wanted, &present);
    let is_found = change::dropped(wanted, &kernel::entries(&present)).len() < wanted.len();
    if recorded.is_none() && !is_found {
        return Ok(Code::NotRunning);
    }
    let is_current = recorded.as_deref() == Some(wanted);
    if context.is_probe() && !(missing.is_empty() && (is_current || recorded.is_none())) {
        // A part of the set makes it active here. Whether the rest is added or this part removed is for the scheduler
        // to decide: the first recurring monitor completes it.
        return Ok(Code::Ok);
    }
    if let Some(first) = missing.first().filter(|_| is_current && !context.is_true("restore")) {
        let (count, all) = (missing.len(), wanted.len());
        let reason = format!("{count} of {all} addresses are missing, such as {}", first.place());
        return Err(Failure::new(Code::Error, reason));
    }
    if !missing.is_empty() || (recorded.is_some() && !is_current) {
        drop(record);
        return converge(context, wanted, false);
    }
    if !is_current {
        record.write(wanted)?;
    }
    if !context.is_probe() {
        announce_later(context, wanted, context.integer("arp_count_refresh"));
    }
    watch::begin(context, wanted).map(|()| Code::Ok)
}

/// An action of this agent, for a process that outlives this one.
fn background(context: &Context, action: &str) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.args(["agent", crate::PROVIDER, AGENT.name, action]);
    command.env_clear().envs(context.environment()).current_dir("/").process_group(0);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
}

/// Announces from another process, because closing a packet socket can take seconds.
fn announce_later(context: &Context, entries: &[Entry], rounds: i64) {
    if entries.is_empty() || rounds == 0 {
        return;
    }
    let mut command = background(context, "announce");
    command.env("OCF_RESKEY_arp_count", rounds.to_string());
    // Together, the two lists may be too long for one variable.
    let word = |entry: &Entry| match context.text("nic") == Some(&entry.nic) {
        true => format!("{} ", entry.ip),
        false => format!("{},nic={} ", entry.ip, entry.nic),
    };
    let (first, second) = entries.split_at(entries.len() / 2);
    for (name, half) in LISTS.into_iter().zip([first, second]) {
        command.env(format!("OCF_RESKEY_{name}"), half.iter().map(word).collect::<String>());
    }
    if let Err(failure) =
        with_step(command.spawn(), || "the addresses are not announced".to_owned())
    {
        crate::warn(&failure.reason);
    }
}

/// Each round leaves out the addresses that have gone: another node may have them by now.
fn announce(context: &Context, entries: &[Entry]) -> Outcome {
    let mut kernel = Kernel::open()?;
    for round in 0..context.integer("arp_count") {
        if round > 0 {
            sleep(Duration::from_millis(context.integer("arp_interval").unsigned_abs()));
        }
        if kernel.announce(entries)? == 0 {
            break;
        }
    }
    Ok(Code::Ok)
}
