//! keepalived.
//!
//! An instance becomes a group with a set of addresses, and a cloned `vrrp` resource, whose node attribute places
//! the group.

use std::net::IpAddr;
use std::path::Path;

use crate::account::{Account, At, Concern};
use crate::cluster::{is_host_name, is_same_host};
use crate::config::{Config, Index, Pairs, Statement, listed_addresses};
use crate::{Import, Input, Machine, Options, Refusal};

mod build;
mod existing;
mod keywords;
mod known;
mod merge;
mod network;
mod read;
mod stale;

use build::{Builder, Weighted};
use merge::Source;

const ADDRESSES: &str = "ocf:crm:addresses";
/// keepalived runs scripts as this user if it exists and no other is named.
pub const DEFAULT_USER: &str = "keepalived_script";
const VRRP: &str = "ocf:crm:vrrp";
/// The most that cluster.conf accepts, in milliseconds.
const LONGEST_TOKEN: f64 = 600_000.0;

/// The stickiness of each member of a group. The sum must beat the rank of an address (up to 255), and lose to one
/// point of priority (1000).
fn stickiness(members: usize) -> String {
    (500 / members.max(1)).max(1).to_string()
}

/// A `vrrp` resource as one host runs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Router {
    /// The resource's ID.
    pub id: String,
    /// Its score attribute; none if it only notifies for a sync group.
    pub attribute: Option<String>,
    /// The addresses that make the host master.
    pub addresses: Vec<IpAddr>,
    /// The `Dummy` resource that does so in their place.
    pub follows: Option<String>,
}

/// The routers that a configuration defines for a host.
fn routers(config: &Config, host: &str) -> Vec<Router> {
    let index = config.index();
    let is_here = |id: &str| {
        hosts_of(&index, id).is_none_or(|hosts| hosts.iter().any(|it| is_same_host(it, host)))
    };
    let own = config.primitives().filter(|it| it.agent == VRRP && is_here(&it.id));
    own.map(|primitive| {
        let params = primitive.params_on(host);
        Router {
            id: primitive.id.clone(),
            attribute: params.get("attribute").map(str::to_owned),
            addresses: listed_addresses(params.get("addresses").unwrap_or_default()).collect(),
            follows: params.get("follow").map(str::to_owned),
        }
    })
    .collect()
}

fn hosts_of<'a>(config: &Index<'a>, primitive: &str) -> Option<&'a [String]> {
    config.hosts(&format!("{primitive}-clone"))
}

/// The host of each file: as given, this one for a single file, or else by the names of the files or their directories.
fn host_names(inputs: &[Input], options: &Options) -> Result<Vec<String>, Refusal> {
    let stem = |input: &Input| Some(Path::new(&input.name).file_stem()?.to_str()?.to_owned());
    let directory =
        |input: &Input| Some(Path::new(&input.name).parent()?.file_name()?.to_str()?.to_owned());
    let local = |_: &Input| Some(options.local.clone()).filter(|_| inputs.len() == 1);
    type Guess<'a> = &'a dyn Fn(&Input) -> Option<String>;
    let guesses: [Guess<'_>; 3] = [&local, &stem, &directory];
    let is_usable = |names: &Vec<String>| {
        names.iter().enumerate().all(|(at, it)| is_host_name(it) && !names[..at].contains(it))
    };
    let names =
        |guess: Guess<'_>| inputs.iter().map(|it| it.host.clone().or_else(|| guess(it))).collect();
    let reason = "cannot tell which host each file is from; write HOST=FILE";
    guesses
        .into_iter()
        .filter_map(names)
        .find(is_usable)
        .ok_or_else(|| At::new(&inputs[0].name, 1).refuse(reason))
}

pub fn translate(
    inputs: &[Input],
    options: &Options,
    machine: &dyn Machine,
    import: &mut Import,
) -> Result<(), Refusal> {
    let mut all = options.existing.as_deref().map(existing::read).transpose()?.unwrap_or_default();
    existing::refuse_single_addresses(&all, &At::new(&inputs[0].name, 1))?;
    let (before, mut weighted, mut peers) = (all.config.clone(), Vec::new(), Vec::new());
    let names = host_names(inputs, options)?;
    let is_listed = options.nodes.iter().any(|(node, _)| is_same_host(node, &names[0]));
    if let [Input { name, host: None, .. }] = inputs
        && let [(first, _), _, ..] = &options.nodes[..]
        && !is_listed
        && !options.applies
    {
        let text = format!(
            "--nodes does not list {}, but the file is taken for its own. Which host is it from? Write {first}={name}, for example",
            names[0]
        );
        import.account.matters(&At::new(name, 1), Concern::Failover, text);
    }
    let mut interval = 1.0;
    for (input, name) in inputs.iter().zip(&names) {
        let (account, start) = (&mut import.account, At::new(&input.name, 1));
        let is_local = options.applies && is_same_host(name, &options.local);
        let first_included = account.files.len();
        let host = read::read(input, name, is_local, machine, account)?;
        let (path, checks) = (machine.absolute(&input.name), vec![None; host.checks.len()]);
        let (known, weighted, config) = (&all.config, &mut weighted, Config::default());
        let part =
            Builder { name, path, host: &host, known, account, weighted, config, checks }.build();
        let part = read::with_ordered_stops(part);
        // Such a check needs no weight to cause a failover.
        let stops = |it: &Weighted| it.track.check.is_some_and(|at| host.checks[at].uses.stops);
        weighted.retain(|it| it.host != *name || !stops(it));
        interval = host.longest_interval.max(interval);
        if part.statements.is_empty() {
            return Err(start.refuse("the file has no instance, virtual server or static address, so keepalived has nothing to run; if it seems to have one, look for a missing closing brace above that"));
        }
        read::account_for_directives(&mut import.account.files, input, first_included, name);
        let path = options.applies.then(|| machine.absolute(&input.name));
        all.merge(&Source { host: name, path: path.as_deref(), at: &start }, &part)?;
        let first =
            host.instances.first().map(|instance| instance.params.clone()).unwrap_or_default();
        import.cluster.node(name).addresses =
            first.get("source").map(str::to_owned).into_iter().collect();
        let unicast = first
            .get("peers")
            .unwrap_or_default()
            .split_whitespace()
            .filter_map(|word| word.parse::<IpAddr>().ok());
        peers.extend(unicast.filter(|ip| !ip.is_multicast()).map(|ip| ip.to_string()));
        if is_local || import.cluster.interfaces.is_empty() {
            import.cluster.interfaces =
                first.get("interface").map(str::to_owned).into_iter().collect();
        }
        if is_local {
            import.virtual_interfaces.clone_from(&host.virtual_interfaces);
            import.drops_packets = host.drops_packets;
            import.firewall_table = (host.drops_packets || !host.virtual_interfaces.is_empty())
                .then(|| host.firewall_table.clone().unwrap_or_else(|| "keepalived".into()));
        }
        if host.has_virtual_servers {
            import.advice.push(format!(
                "The director on {name} reads its virtual servers from {}: keep that file.",
                input.name
            ));
        }
    }
    if let [_] = inputs {
        import.cluster.nodes.extend(
            peers
                .iter()
                .filter(|peer| names[0] != **peer)
                .map(|peer| crate::cluster::Node::new(peer)),
        );
        let own = import.cluster.nodes[0].addresses.clone();
        import.cluster.nodes.retain(|node| !own.contains(&node.name));
    }
    let (mut all, rewritten) = (all.config, all.rewritten);
    let (index, earlier) = (all.index(), before.index());
    weighted.iter().for_each(|weighted| judge_weight(weighted, &index, &mut import.account));
    import.routers = routers(&all, &options.local);
    // A host that is imported later must not be probed before its own parameters are there.
    let is_complete = !options.applies && names.len() > 1 && options.nodes.len() <= names.len();
    all.statements.retain(|it| !matches!(it, Statement::Hosts { hosts, .. } if is_complete && hosts.len() == names.len()));
    all.statements.retain(|statement| {
        let is_opaque = matches!(statement, Statement::Other { text, .. } if text.is_empty());
        let id = statement.id();
        earlier.get(&id) != Some(statement) || (rewritten.contains(&id) && !is_opaque)
    });
    if before.statements.is_empty() {
        all.properties = Pairs::of(&[("stonith-enabled", "false"), ("no-quorum-policy", "ignore")]);
        // keepalived does not wait for its peers either: a host that boots alone serves within seconds.
        all.properties.set("dc-deadtime", "1500ms");
        all.resource_defaults = Pairs::of(&[("failure-timeout", "30s")]);
    }
    import.config = all;
    import.cluster.starts_alone = true;
    // keepalived gives its addresses up as soon as its interface is down.
    import.cluster.totem = vec![("isolate_without_carrier".into(), "yes".into())];
    if interval > 1.0 {
        let token = (interval * 3000.0).round().min(LONGEST_TOKEN);
        import.cluster.totem.push(("token".into(), token.to_string()));
    }
    import.advice.push(PARTITION.into());
    import.advice.push(
        "VRRP is still spoken, so hosts can be imported one at a time, and other routers can stay in the group. Once \
         there are none, 'crm resource param NAME-vrrp set advertise false' ends that."
            .into(),
    );
    Ok(())
}

const PARTITION: &str = "keepalived's behaviour in a network partition is kept: both sides serve. That is harmless for a \
proxy, but lets two databases accept writes. To make it safe, add a witness on a third machine:
  crm qnetd, then crm qnetd sign cluster     there; copy the certificate to /etc/crm/witness.pem on each node
  crm corosync edit                          add quorum.device, and remove wait_for_all
  crm corosync push                          then restart the cluster on each node
  crm configure property no-quorum-policy=stop dc-deadtime=20s
For stored data, also add a fence device and run 'crm configure property stonith-enabled=true'.";

/// Reports a weight that cannot move the addresses away from the host that normally has them.
fn judge_weight(
    Weighted { host, router, track }: &Weighted,
    config: &Index<'_>,
    account: &mut Account,
) {
    let Some(primitive) = config.primitive(router) else { return };
    let healthy = |host: &str| {
        let params = primitive.params_on(host);
        let words = ["track", "track_interfaces"]
            .map(|name| params.get(name).unwrap_or_default())
            .join(" ");
        let weights =
            words.split_whitespace().filter_map(|word| word.split_once('=')?.1.parse::<i32>().ok());
        let base: i32 = params.get("priority").and_then(|text| text.parse().ok()).unwrap_or(100);
        (
            base + weights.filter(|weight| *weight > 0).sum::<i32>(),
            params.get("preempt") != Some("false"),
        )
    };
    let is_file = track.check.is_some()
        && config.primitive(&track.name).is_some_and(|it| it.params.get("file").is_some());
    if track.is_reversed || is_file {
        return;
    }
    let others = hosts_of(config, router).unwrap_or_default().iter().filter(|other| *other != host);
    let others: Vec<_> = others.map(|other| (healthy(other), other)).collect();
    let ((own, preempts), name) = (healthy(host), &track.name);
    let failed = (own - track.weight.abs()).clamp(1, 254);
    let text = match others.iter().filter(|((_, preempts), _)| *preempts).max() {
        None if others.is_empty() && preempts => return,
        None => format!(
            "a failure of {name} can never cause a failover: with nopreempt only a FAULT does. Remove its weight"
        ),
        Some(((best, _), other)) if own >= *best && failed >= (*best).min(254) => format!(
            "a failure of {name} alone can never cause a failover: the priority falls to {failed}, and {other} has {}. \
             Make the weight larger, or remove it",
            best.min(&254)
        ),
        Some(_) => return,
    };
    account.mistake(&track.at, text);
}
