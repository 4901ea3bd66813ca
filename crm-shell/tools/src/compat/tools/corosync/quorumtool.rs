//! `corosync-quorumtool`: who is there, and whether that is enough.

use std::fmt::Write as _;
use std::process::ExitCode;

use crm_client::describe::ctime;
use crm_client::quorum::continue_without_absent;
use crm_lrm::BuiltIn;
use crm_messaging::group::NodeId;

use super::super::super::options::commands::{Commands, command};
use super::super::super::options::{Group, Value, opt};
use super::super::{Done, Failure, Run, Tool, now};
use super::{Node, Ring, VERSION};
use crate::exit::Exit;
use crate::render::report::Style;

/// The options that shape the table of members.
const TABLE: &str = "parsable addresses all hexadecimal order";

pub(in super::super) const QUORUMTOOL: Tool = Tool {
    name: "corosync-quorumtool",
    purpose: "Show the members of the ring and its quorum",
    groups: &[Group {
        title: "Options",
        options: &[
            opt('s', "status", Value::None, "Show the quorum (the default)"),
            opt('l', "list", Value::None, "List the members"),
            opt('p', "parsable", Value::None, "With -s and -l: one more column, for programs"),
            opt('i', "addresses", Value::None, "Show addresses instead of names"),
            opt('a', "all", Value::None, "Show all names or addresses of each node"),
            opt('H', "hexadecimal", Value::None, "Show the numbers of nodes in hexadecimal"),
            opt('o', "order", Value::Required("a|n|i"), "Order by address, name or number"),
            opt('V', "release", Value::None, "Show the version"),
            opt('h', "help", Value::None, "Show this"),
            opt('m', "monitor", Value::None, ""),
            opt('v', "votes", Value::Required("VOTES"), ""),
            opt('n', "nodeid", Value::Required("ID"), ""),
            opt(
                'e',
                "expected",
                Value::Required("VOTES"),
                "Continue without the absent nodes, once they are confirmed as off",
            ),
            opt('f', "forget-device", Value::None, ""),
        ],
    }],
    commands: Commands::last_listed(&[
        command("list").uses(TABLE).ignores(&["nodeid"]),
        command("status").by_default().uses(TABLE).ignores(&["nodeid"]),
        command("expected").ignores(&[TABLE, "nodeid"]),
        command("monitor votes forget-device").ignores(&[TABLE, "nodeid"]),
        command("release").ignores(&[TABLE, "nodeid"]),
    ]),
    style: Style::Plain,
    body: work,
};

/// The exit status for a partition without quorum.
const NOT_QUORATE: Exit = Exit(2);

/// Runs `corosync-quorumtool`.
pub(in super::super) fn quorumtool(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    super::main(&QUORUMTOOL, arguments, carried)
}

fn work(run: &mut Run<'_>) -> Done {
    let has = |option: &str| run.options.has(option);
    if has("release") {
        run.say(&format!("corosync-quorumtool version: {VERSION}"));
        return Ok(Exit::OK);
    }
    if ["votes", "forget-device"].into_iter().any(has) {
        let text = "corosync-quorumtool: votes are set in cluster.conf, on every node alike \
                    ('crm corosync set'), and hold after a restart of the daemons";
        return Err(Failure::new(Exit::ERROR, text));
    }
    if has("monitor") {
        let text = "corosync-quorumtool: -m is not available; 'crm status --watch' shows changes";
        return Err(Failure::new(Exit::ERROR, text));
    }
    // Tools compare the whole of it to find out that a node is off.
    let ring = Ring::ask(run, "Cannot initialize CMAP service")?;
    if let Some(votes) = run.options.last("expected").map(str::to_string) {
        return lower_expected_votes(run, &ring, &votes);
    }
    if run.options.has("list") {
        let table = members(run, &ring);
        run.say(&format!("\n{table}"));
        return Ok(Exit::OK);
    }
    let text = format!("{}{}", quorum(run, &ring), members(run, &ring));
    run.say(&text);
    Ok(if ring.state.quorate { Exit::OK } else { NOT_QUORATE })
}

/// `-e`. Votes are not changed: the members get quorum if they would have it by that number.
fn lower_expected_votes(run: &mut Run<'_>, ring: &Ring, votes: &str) -> Done {
    let refuse = |why: String| Failure::new(Exit::ERROR, format!("corosync-quorumtool: {why}"));
    let nodes = ring.nodes();
    let present: u64 = nodes.iter().filter(|n| n.online).map(|n| u64::from(n.votes)).sum();
    if !votes.parse().is_ok_and(|votes: u64| (1..2 * present).contains(&votes)) {
        return Err(refuse(format!(
            "-e takes a number of votes of which the members have a majority, such as {present}, not '{votes}'. \
             Other changes are made in cluster.conf ('crm corosync set')"
        )));
    }
    continue_without_absent(run.access.as_mut()).map_err(|error| refuse(error.to_string()))?;
    Ok(Exit::OK)
}

fn number(run: &Run<'_>, id: u32) -> String {
    if run.options.has("hexadecimal") { format!("{id:#010x}") } else { id.to_string() }
}

/// The votes of a cluster, including those of its quorum device.
#[derive(Debug, PartialEq, Eq)]
struct Votes {
    expected: u32,
    present: u32,
    needed: u32,
    /// The votes of the device, and whether this partition has them.
    device: Option<(u32, bool)>,
}

impl Votes {
    fn of(ring: &Ring) -> Votes {
        let members = ring.nodes().iter().filter(|n| n.online).map(|n| NodeId(n.id)).collect();
        let electorate = ring.conf.node_list().electorate(&members);
        let is_cast = ring.state.quorate && ring.state.device_works();
        Votes {
            expected: electorate.total + electorate.device,
            present: electorate.votes_of(&members) + if is_cast { electorate.device } else { 0 },
            needed: electorate.threshold(),
            device: (electorate.device > 0).then_some((electorate.device, is_cast)),
        }
    }
}

fn quorum(run: &Run<'_>, ring: &Ring) -> String {
    let nodes = ring.nodes();
    let members: Vec<&Node<'_>> = nodes.iter().filter(|n| n.online).collect();
    let first = members.first().map_or(0, |n| n.id);
    let config = &ring.conf.quorum;
    let Votes { expected, present: votes, needed, device } = Votes::of(ring);
    let quorate = ring.state.quorate;
    let flags = [
        ("2Node", config.two_node),
        ("Quorate", quorate),
        ("WaitForAll", config.wait_for_all),
        ("LastManStanding", ring.conf.quorum_options.last_man_standing.is_some()),
        ("AutoTieBreaker", ring.conf.quorum_options.tie_breaker.is_some()),
        ("AllowDownscale", ring.conf.quorum_options.downscale_to.is_some()),
        ("Qdevice", device.is_some()),
    ];
    let flags: String =
        flags.iter().filter(|(_, set)| *set).map(|(name, _)| format!("{name} ")).collect();
    format!(
        "Quorum information\n------------------\n\
         Date:             {}\nQuorum provider:  corosync_votequorum\nNodes:            {}\n\
         Node ID:          {}\nRing ID:          {first:x}.{:x}\nQuorate:          {}\n\n\
         Votequorum information\n----------------------\n\
         Expected votes:   {expected}\nHighest expected: {expected}\nTotal votes:      {votes}\n\
         Quorum:           {needed} {}\nFlags:            {flags}\n\n",
        ctime(now().epoch),
        members.len(),
        number(run, ring.local_id()),
        ring.state.ring_seq,
        if quorate { "Yes" } else { "No" },
        if quorate { " " } else { "Activity blocked" },
    )
}

fn members(run: &Run<'_>, ring: &Ring) -> String {
    let has = |option: &str| run.options.has(option);
    let mut nodes = ring.nodes();
    nodes.retain(|n| n.online);
    match run.options.last("order") {
        Some("n") => nodes.sort_by_key(|n| n.name),
        Some("a") => nodes.sort_by_key(|n| n.links().next()),
        Some(_) | None => nodes.sort_by_key(|n| n.id),
    }
    let votes = Votes::of(ring).device;
    let (heading, device) = match votes {
        Some((_, true)) => ("    Qdevice", "    A,V,NMW"),
        Some((_, false)) => ("    Qdevice", "   A,NV,NMW"),
        None if has("parsable") => ("    Qdevice", "         NR"),
        None => ("", ""),
    };
    let mut table = format!(
        "Membership information\n----------------------\n    Nodeid      Votes{heading} Name"
    );
    for node in nodes {
        let device =
            match ring.observed.reports.get(node.name).filter(|_| votes.is_some() && !node.local) {
                Some(report) if report.witness.is_some() => "   A,NV,NMW",
                Some(_) => "    A,V,NMW",
                None => device,
            };
        let shown = match (has("addresses"), has("all")) {
            (true, true) => node.used_addresses().join(", "),
            (true, false) => node.used_addresses().into_iter().next().unwrap_or_default(),
            (false, _) => node.name.to_string(),
        };
        let local = if node.local { " (local)" } else { "" };
        let id = number(run, node.id);
        let _ = write!(table, "\n{id:>10} {:>10}{device} {shown}{local}", node.votes);
    }
    if let Some((votes, is_cast)) = votes {
        let (cast, note) =
            if is_cast { (votes, String::new()) } else { (0, format!(" (votes {votes})")) };
        let _ = write!(table, "\n{:>10} {cast:>10}            Qdevice{note}", number(run, 0));
    }
    table
}

#[cfg(test)]
mod tests {
    use crm_api::proto::{Member, QuorumDevice, StateReply};
    use crm_messaging::config::ClusterConf;

    use super::{Ring, Votes};

    #[test]
    fn the_votes_of_a_quorum_device_are_expected_and_count_while_it_works() {
        let votes = |in_trouble: bool| {
            let text = "totem {\ncluster_name: t\n}\n\
                        quorum {\ndevice {\nmodel: net\nvotes: 1\nnet {\nhost: 10.0.0.9\n}\n}\n}\nnodelist {\n\
                        node {\nnodeid: 1\nring0_addr: 10.0.0.1\n}\nnode {\nnodeid: 2\nring0_addr: 10.0.0.2\n}\n}\n";
            let state = StateReply {
                quorate: true,
                members: [1, 2].map(|id| Member { id, online: true, ..Member::default() }).into(),
                device: Some(QuorumDevice { in_trouble, ..QuorumDevice::default() }),
                ..StateReply::default()
            };
            Votes::of(&Ring {
                conf: ClusterConf::parse("f", text).unwrap(),
                state,
                observed: Default::default(),
            })
        };
        assert_eq!(
            votes(false),
            Votes { expected: 3, present: 3, needed: 2, device: Some((1, true)) }
        );
        assert_eq!(
            votes(true),
            Votes { expected: 3, present: 2, needed: 2, device: Some((1, false)) }
        );
    }
}
