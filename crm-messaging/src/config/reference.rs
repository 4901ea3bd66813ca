//! Writes `docs/reference/cluster-conf.md` from the table of keys and from the times themselves.

use std::fmt::Write as _;
use std::time::Duration;

use super::keys::{Effect, FILE, Key, Kind};
use super::{Profile, TotemConf};
use crate::totem::Timing;

const BEGIN: &str = "\
# cluster.conf

`/etc/crm/cluster.conf` (or the file named by `CRM_CONFIG`) defines the nodes, the network links and the
quorum rules. It has the syntax and keys of corosync.conf(5) and votequorum(5), so an existing
corosync.conf works unchanged:

    totem {
        cluster_name: web
    }
    nodelist {
        node {
            name: alice
            nodeid: 1
            ring0_addr: 10.0.0.1
        }
        node {
            name: bob
            nodeid: 2
            ring0_addr: 10.0.0.2
        }
    }
    quorum {
        two_node: 1
    }

Each line is a setting (`key: value`), opens a section (`name {`) or closes one (`}`). `#` starts a
comment at the start of a line or after a space. A later setting overrides an earlier one. The file may
be UTF-8, or UTF-16 with a byte order mark, with any line endings.

At startup the daemon logs every unknown or ineffective setting with its line number. An unsupported
setting that is a safety feature in corosync is logged as an error and shown by `crm status`, but the
cluster still starts. An invalid value (`token: soon`) prevents the daemon from starting.

`crm corosync reload` applies changes to the node list, the timeouts and the logging immediately. Other
changes need a cluster restart, which the command reports. A changed node list is written to the files
of all nodes.

<a id=\"how-long-a-node-may-be-silent\"></a>

## Failure detection

| setting | failure timeout | tolerated interruption | suspected after | link failover after |
| --- | --- | --- | --- | --- |
";

const TIMES: &str = "
The figures are for two nodes. If `token` is set, each further node adds `token_coefficient`. A paused
machine, a link or a switch that is back within the tolerated interruption changes nothing. A node that
stays silent for the failure timeout is fenced, and its resources fail over. That takes up to 25% longer
if only some nodes have lost contact.

The wait ends early for a suspected node whose BMC or PDU
[reports it as off](fencing.md#status-queries). There is no wait for a node that shuts down cleanly,
returns with a new daemon, or is confirmed as fenced.

`fast` needs a quiet network and machines that are never paused; it tolerates 20% packet loss. With it, a
third of the timeout suffices when the node's host reports that the daemon's port is closed.

With `engine: corosync`, Corosync owns the timeout, and no node is suspected.
";

const QUORUM: &str = "
### Combinations

- `two_node` is ignored with more than two nodes, and with `auto_tie_breaker`.
- `wait_for_all` applies again after every boot or clean stop, so that a fenced node cannot act alone.
  `crm node clearstate` of all absent nodes ends the wait. With a quorum device, a node that
  [starts alone](../guide/two-nodes.md#continue-with-one-node) promotes no replicated data unless `wait_for_all` is set to 0.
- With `last_man_standing`, nodes that boot without a majority promote no replicated data until the absent ones are back or
  confirmed with `crm node clearstate`: their records may be stale.
- `last_man_standing` goes from two nodes to one only together with `auto_tie_breaker`. Nodes may have
  different numbers of votes.
- The set of voting nodes is stored in `/var/lib/crm/electorates`. If the last surviving nodes never
  return, the others stay without quorum, because their state is older. Remove the dead nodes from the
  node list on all others and restart them, or delete the file on all nodes while the cluster is stopped.
- The set of voting nodes can change only in clusters of up to 40 nodes whose members all support these
  options; otherwise quorum needs a plain majority.
";

/// The whole page.
pub fn reference() -> String {
    let mut page = BEGIN.to_owned();
    let token = |token| TotemConf { token, ..TotemConf::default() };
    let profile = |profile| TotemConf { profile: Some(profile), ..TotemConf::default() };
    for (name, conf) in [
        ("`profile: fast`", profile(Profile::Fast)),
        ("none, or `profile: default`", token(None)),
        ("`token: 1000`", token(Some(Duration::from_secs(1)))),
        ("`token: 3000`", token(Some(Duration::from_secs(3)))),
        ("`profile: calm`", profile(Profile::Calm)),
        ("`token: 10000`", token(Some(Duration::from_secs(10)))),
    ] {
        let timing = Timing::from_conf(&conf, 2);
        let (silence, probe) = (timing.dead_after.as_millis(), timing.probe.as_millis());
        // An interruption begins and ends between two probes, and the next probe may be late.
        let tolerated = silence - 6 * probe;
        let suspected = timing.suspect_after().as_millis();
        // Writing to a string does not fail.
        let _ = writeln!(
            page,
            "| {name} | {silence} ms | {tolerated} ms | {suspected} ms | {} ms |",
            4 * probe
        );
    }
    page.push_str(TIMES);
    FILE.sections.iter().for_each(|kind| section(&mut page, kind, ""));
    page
}

fn section(page: &mut String, kind: &Kind, outer: &str) {
    let name =
        if outer.is_empty() { kind.name.to_owned() } else { format!("{outer}.{}", kind.name) };
    let _ = write!(page, "\n## `{name}`\n\n");
    if !kind.about.is_empty() {
        let _ = write!(page, "{}\n\n", kind.about);
    }
    let (effective, without): (Vec<&Key>, Vec<&Key>) =
        kind.keys.iter().partition(|key| key.effect == Effect::Works);
    if !effective.is_empty() {
        page.push_str("| key | description |\n| --- | --- |\n");
        effective.iter().for_each(|key| {
            let _ = writeln!(page, "| `{}` | {} |", key.name, key.about);
        });
    }
    if !without.is_empty() {
        if !effective.is_empty() {
            page.push('\n');
        }
        page.push_str("| ignored key | reason or alternative |\n| --- | --- |\n");
        without.iter().for_each(|key| {
            let _ = writeln!(page, "| `{}` | {} |", key.name, key.about);
        });
    }
    if kind.name == "quorum" {
        page.push_str(QUORUM);
    }
    kind.sections.iter().for_each(|inner| section(page, inner, &name));
}
