//! What happens to a cluster in the random simulation: faults, and administrators who keep working.

use crm_core::cib::{Child, Element, parse};
use crm_core::model::ownership::conflict;

use super::edits::{
    end_node_maintenance, remove_meta, request_restart, set_meta, set_node_attribute,
};
use super::scenario::{Fencing, Scenario};
use super::*;

/// The top-level resources that commands name. Not every scenario has the clones.
const RESOURCES: [&str; 5] = ["a", "b", "g", "all", "disks"];
/// The attribute that clients set with a delay.
pub const DAMPENED: &str = "routers";

/// A cluster, and what its clients have been promised.
pub struct Run {
    pub w: World,
    pub scenario: Scenario,
    /// Requests that set a permanent attribute of this name.
    pub commits: Vec<(u64, String)>,
    /// The last request for the ticket, and whether it grants it.
    pub ticket: Option<(u64, bool)>,
    /// Either of the last two requests for the ticket may prevail: the first was unanswered when the second was made,
    /// or they were made in different partitions with unsynchronized clocks.
    pub tickets_overlap: bool,
    /// The node that got the last request for the ticket, if it had no quorum.
    pub ticket_alone_at: Option<NodeId>,
}

/// Something that can happen to a node: its name, its weight, when it applies, and what it does.
type Event = (&'static str, u64, fn(&Run, NodeId) -> bool, fn(&mut Run, NodeId));

fn always(_: &Run, _: NodeId) -> bool {
    true
}

fn is_up(run: &Run, node: NodeId) -> bool {
    run.w.is_up(node)
}

fn has_peer(run: &Run, node: NodeId) -> bool {
    run.w.listed().into_iter().any(|other| other != node && run.w.is_up(other))
}

fn has_witness(run: &Run, _: NodeId) -> bool {
    run.w.conf().device.is_some()
}

fn can_shrink(run: &Run, node: NodeId) -> bool {
    run.scenario.spares > 0 && has_peer(run, node)
}

fn can_unfence(run: &Run, node: NodeId) -> bool {
    matches!(run.scenario.fencing, Fencing::Power | Fencing::Fabric) && has_peer(run, node)
}

fn toggle(set: &mut std::collections::BTreeSet<NodeId>, node: NodeId) {
    if !set.remove(&node) {
        set.insert(node);
    }
}

/// The node is any listed one.
pub const FAULTS: &[Event] = &[
    ("power loss", 5, is_up, |r, n| r.w.crash(n)),
    ("one node cut off", 5, always, |r, n| r.w.split(&[n])),
    ("all nodes cut off", 2, always, |r, _| r.w.scatter()),
    ("two nodes cut off", 2, always, |r, n| r.w.split(&[n, NodeId(1 + n.0 % r.scenario.nodes)])),
    ("network repaired", 9, always, |r, _| r.w.merge_all()),
    ("machines started", 9, always, |r, _| r.w.start_all()),
    ("daemon crash", 3, is_up, |r, n| r.w.restart_daemon(n)),
    ("clean stop", 3, is_up, |r, n| r.w.stop(n)),
    ("main loop hangs", 2, is_up, |r, n| r.w.hang(n)),
    ("process paused", 4, is_up, |r, n| {
        let time = 1 + r.w.random(8_000);
        r.w.stop_process(n, time);
    }),
    ("packet loss and delay", 3, always, |r, _| {
        let (loss, duplicates, slowest) =
            (r.w.random(20), r.w.random(20), 100 + r.w.random(20_000));
        r.w.disturb(loss, duplicates, slowest);
    }),
    ("packet loss ends", 3, always, |r, _| r.w.disturb(0, 0, 150)),
    ("disk full", 3, always, |r, n| toggle(&mut r.w.full_disk, n)),
    ("disk stalls", 3, always, |r, n| {
        let time = r.w.random(8_000);
        r.w.stall_disk(n, time);
    }),
    ("resource fails", 2, always, |r, _| r.w.break_resource("a")),
    ("start hangs", 2, always, |r, _| r.w.slow = r.w.slow.xor(Some("c"))),
    ("start fails", 2, always, |r, _| r.w.broken_start = r.w.broken_start.xor(Some("c"))),
    ("monitor lies", 2, always, |r, _| r.w.lying_monitor = r.w.lying_monitor.xor(Some("a"))),
    ("stop fails", 2, always, |r, _| r.w.broken_stop = r.w.broken_stop.xor(Some("b"))),
    ("stop hangs", 1, always, |r, _| r.w.hanging_stop = r.w.hanging_stop.xor(Some("b"))),
    ("fence device fails", 3, always, |r, _| r.w.fencing_works = !r.w.fencing_works),
    (
        "sbd disk lost",
        4,
        |r, _| r.w.self_fencing.sbd,
        |r, n| toggle(&mut r.w.self_fencing.no_disk, n),
    ),
    ("witness unreachable", 5, has_witness, |r, n| toggle(&mut r.w.no_witness, n)),
    ("quorum server restarts", 2, has_witness, |r, _| {
        let runs = r.w.random(2) == 0;
        r.w.toggle_witness(false);
        r.w.toggle_witness(runs);
    }),
    // Independent faults hardly ever meet in the order and time that these need.
    ("cut off, then the daemon fails", 4, is_up, Run::cut_off_and_strike),
    ("cut off from network and storage", 3, always, Run::cut_off_from_everything),
    ("started behind a cut cable", 3, has_peer, Run::start_behind_cut),
    ("removed, then cut off", 3, can_shrink, Run::remove_and_cut_off),
    ("fenced and unfenced at once", 2, can_unfence, Run::fence_and_unfence),
];

/// The node is one whose daemon runs.
pub const WORK: &[Event] = &[
    ("commit", 10, always, |r, n| _ = r.commit(n)),
    ("transient attribute", 2, always, |r, n| {
        let value = r.w.random(1000).to_string();
        r.w.set_transient(n, "load", &value);
    }),
    ("dampened attribute", 4, always, |r, _| {
        let delay = 1 + r.w.random(4_000);
        for node in r.w.listed() {
            if r.w.is_up(node) && r.w.random(4) > 0 {
                let value = r.w.random(3).to_string();
                r.w.set_dampened(node, DAMPENED, &value, delay);
            }
        }
    }),
    (
        "connectivity changes",
        8,
        |r, _| r.scenario.gated,
        |r, _| {
            let value = r.w.random(2).to_string();
            for node in r.w.listed() {
                if r.w.is_up(node) {
                    r.w.set_own_transient(node, "reachable", &value);
                }
            }
        },
    ),
    ("move", 3, always, |r, n| {
        let to = r.any_name();
        r.w.change(n, |configuration| prefer(configuration, &to));
    }),
    (
        "live migration",
        25,
        |r, _| r.scenario.migration.is_some(),
        |r, n| {
            let to = r.any_node();
            r.w.change(n, |configuration| migrations::send_to(configuration, to));
            // The next fault may come in any phase.
            r.wait(2_000);
        },
    ),
    ("standby", 3, always, |r, n| {
        let name = r.any_name();
        r.w.change(n, |configuration| standby(configuration, &name));
    }),
    ("parameter change", 3, always, |r, n| {
        let value = r.w.random(3).to_string();
        r.w.change(n, |configuration| parameter(configuration, &value));
    }),
    ("maintenance mode", 2, always, |r, n| _ = r.w.change(n, maintenance)),
    ("cleanup", 3, always, |r, n| {
        let failed_only = r.w.random(2) == 0;
        r.w.clean_up(n, "", failed_only);
    }),
    ("node maintenance", 3, always, |r, n| {
        let (name, value) = (r.any_name(), (r.w.random(4) > 0).then_some("true"));
        r.w.change(n, |configuration| {
            set_node_attribute(configuration, &name, "maintenance", value)
        });
    }),
    ("resource stopped or started", 2, always, |r, n| {
        let (id, stops) = (r.any_resource(), r.w.random(3) > 0);
        r.w.change(n, |configuration| match stops {
            true => set_meta(configuration, id, "target-role", "Stopped"),
            false => remove_meta(configuration, id, "target-role"),
        });
    }),
    ("resource restart", 2, always, |r, n| {
        let id = r.any_resource();
        r.w.change(n, |configuration| request_restart(configuration, id));
    }),
    ("refresh of one resource", 2, always, |r, n| {
        let id = r.any_resource();
        r.w.clean_up(n, id, false);
    }),
    ("reload", 1, always, |r, n| r.w.reload(n)),
    ("announced restart", 4, always, |r, n| r.w.announce_restart(n)),
    (
        "ticket change",
        5,
        |r, _| r.scenario.ticket,
        |r, n| {
            let grants = r.ticket.is_none_or(|(_, granted)| !granted);
            let is_unanswered = r.ticket.is_some_and(|(id, _)| !r.w.answers.contains_key(&id));
            // The wall clock orders changes that were made without knowledge of each other.
            let is_unordered = r.w.clocks_jump && (!r.w.is_quorate(n) || r.w.may_have_rival(n));
            r.tickets_overlap = is_unanswered || is_unordered;
            r.ticket_alone_at = Some(n).filter(|n| !r.w.is_quorate(*n));
            r.ticket = Some((r.w.set_ticket(n, "site", grants), grants));
        },
    ),
    ("node joins", 6, |r, _| r.w.spare().is_some(), |r, n| r.w.add_node(n)),
    (
        "node removed",
        4,
        |r, _| r.scenario.spares > 0,
        |r, n| {
            let other = r.any_node();
            if other != n {
                r.w.remove_node(n, other);
            }
        },
    ),
    ("node entry deleted", 1, always, |r, n| {
        let other = r.any_node();
        r.w.delete_entry(n, other);
    }),
    (
        "fencing requested",
        1,
        |r, _| r.scenario.fencing != Fencing::Off,
        |r, n| {
            let other = r.any_node();
            r.w.request_fencing(n, other, "reboot");
        },
    ),
    (
        "confirmed as off",
        3,
        |r, n| !r.w.confirmable(n).is_empty(),
        |r, n| r.w.confirm_truthfully(n),
    ),
];

impl Run {
    pub fn new(scenario: Scenario, seed: u64) -> Run {
        Run {
            w: scenario.build(seed),
            scenario,
            commits: Vec::new(),
            ticket: None,
            tickets_overlap: false,
            ticket_alone_at: None,
        }
    }

    pub fn any_node(&mut self) -> NodeId {
        let listed = self.w.listed();
        listed[usize::try_from(self.w.random(listed.len() as u64)).unwrap()]
    }

    fn any_name(&mut self) -> String {
        format!("n{}", self.any_node())
    }

    fn any_resource(&mut self) -> &'static str {
        RESOURCES[usize::try_from(self.w.random(RESOURCES.len() as u64)).unwrap()]
    }

    fn wait(&mut self, at_most: u64) {
        let pause = self.w.random(at_most);
        self.w.run_for(pause);
    }

    /// Any other node whose daemon runs.
    fn any_peer(&mut self, node: NodeId) -> Option<NodeId> {
        let mut peers = self.w.listed();
        peers.retain(|peer| *peer != node && self.w.is_up(*peer));
        peers.get(usize::try_from(self.w.random(peers.len() as u64)).unwrap()).copied()
    }

    /// Lets one of the events happen that apply.
    fn draw(&mut self, kind: &str, events: &[Event], node: NodeId) {
        let key = self.w.random(u64::MAX);
        let applicable = events.iter().filter(|(_, _, applies, _)| applies(self, node));
        let options = applicable.map(|event| (event.0, event.1, event));
        let (name, _, _, happen) = crm_sim::choose(key, options).unwrap();
        self.w.trace(node, format_args!("{kind}: {name}"));
        self.w.seen.note(format!("{kind}: {name}"));
        happen(self, node);
    }

    pub fn fault(&mut self) {
        let node = self.any_node();
        self.draw("fault", FAULTS, node);
    }

    pub fn work(&mut self) {
        if let Some(node) = self.w.any_up() {
            self.draw("work", WORK, node);
        }
    }

    pub fn commit(&mut self, node: NodeId) -> u64 {
        let name = format!("k{}", self.commits.len());
        let id = self.w.change(node, |configuration| set_property(configuration, &name, Some("1")));
        self.commits.push((id, name));
        id
    }

    /// The daemon fails at about the time when it has to stop its resources.
    fn cut_off_and_strike(&mut self, node: NodeId) {
        self.w.split(&[node]);
        if self.w.random(2) == 0 {
            self.w.restart_daemon(node);
        }
        self.wait(1_000);
        if !self.w.is_up(node) {
            return;
        }
        match self.w.random(3) {
            0 => self.w.hang(node),
            1 => {
                let time = 1 + self.w.random(3_000);
                self.w.stop_process(node, time);
            }
            _ => self.w.restart_daemon(node),
        }
    }

    /// As with iSCSI and the witness behind the same cable.
    fn cut_off_from_everything(&mut self, node: NodeId) {
        self.w.self_fencing.no_disk.insert(node);
        self.w.no_witness.insert(node);
        self.w.split(&[node]);
        self.w.run_for(self.scenario.failover_bound());
    }

    /// The others commit while the node is out of the cluster, and may be gone when it starts.
    fn start_behind_cut(&mut self, node: NodeId) {
        match self.w.random(3) {
            0 => self.w.announce_restart(node),
            _ => self.w.stop(node),
        }
        self.w.run_for(500 + 2 * u64::from(self.scenario.slow_stop) * scenario::SLOW_STOP);
        let Some(other) = self.any_peer(node).filter(|_| !self.w.is_up(node)) else { return };
        self.commit(other);
        self.w.run_for(200);
        if self.w.random(2) == 0 {
            self.w.crash(other);
        }
        self.w.split(&[node]);
        self.w.boot(node);
        // Longer than a cold start waits.
        self.w.run_for(23_000);
    }

    fn remove_and_cut_off(&mut self, node: NodeId) {
        let Some(other) = self.any_peer(node) else { return };
        self.w.remove_node(other, node);
        self.wait(600);
        self.w.split(&[node]);
        self.wait(1_500);
        if self.w.is_up(other) {
            self.w.delete_entry(other, node);
        }
    }

    fn fence_and_unfence(&mut self, target: NodeId) {
        let Some(node) = self.any_peer(target) else { return };
        if self.w.random(2) == 0 {
            self.w.broken_calls.insert(("fence", "off"));
        }
        self.w.request_fencing(node, target, "off");
        self.w.request_fencing(node, target, "on");
        self.w.run_for(1_000);
        self.w.broken_calls.clear();
    }
}

pub fn set_property(configuration: &mut Element, name: &str, value: Option<&str>) {
    let is_own = |set: &Element| set.id() == Some("scenario");
    // A daemon that has just joined for the first time has no configuration yet.
    let Some(set) = configuration.child_or_insert("crm_config").find_child_mut(is_own) else {
        return;
    };
    set.retain(|pair| pair.attr("name") != Some(name));
    if let Some(value) = value {
        set.push(Element::new("nvpair").with("id", name).with("name", name).with("value", value));
    }
}

fn maintenance(configuration: &mut Element) {
    let is_on =
        configuration.descendants().any(|pair| pair.attr("name") == Some("maintenance-mode"));
    set_property(configuration, "maintenance-mode", (!is_on).then_some("true"));
}

/// Moves `b`, or clears that.
pub fn prefer(configuration: &mut Element, node: &str) {
    let constraints = configuration.child_or_insert("constraints");
    let is_move = |constraint: &Element| constraint.id() == Some("cli-prefer-b");
    if constraints.position(is_move).is_some() {
        return constraints.retain(|constraint| !is_move(constraint));
    }
    let text = format!(
        "<rsc_location id='cli-prefer-b' rsc='b' role='Started' node='{node}' score='INFINITY'/>"
    );
    constraints.push(parse(&text).unwrap());
}

/// Dismisses what a reunion has set aside, and lets all copies be promoted again.
pub fn dismiss_conflicts(configuration: &mut Element) {
    for section in configuration.children_mut() {
        section.retain(|object| object.id().is_none_or(|id| !id.starts_with(conflict::MARKER)));
    }
}

/// Ends moves, stops, standby, maintenance and conflicts.
pub fn revert(configuration: &mut Element) {
    dismiss_conflicts(configuration);
    configuration.child_or_insert("constraints").retain(|c| c.id() != Some("cli-prefer-b"));
    for node in configuration.child_or_insert("nodes").children_mut() {
        node.retain(|set| set.id().is_none_or(|set| !set.starts_with("standby-")));
    }
    RESOURCES.into_iter().for_each(|id| remove_meta(configuration, id, "target-role"));
    end_node_maintenance(configuration);
    set_property(configuration, "maintenance-mode", None);
}

fn standby(configuration: &mut Element, name: &str) {
    let is = |node: &Element| node.attr("uname") == Some(name);
    let Some(node) = configuration.child_mut("nodes").and_then(|all| all.find_child_mut(is)) else {
        return;
    };
    let id = node.id().unwrap_or_default().to_string();
    let was = node.position(|set| set.id().is_some_and(|set| set.starts_with("standby-")));
    node.retain(|set| set.id().is_none_or(|set| !set.starts_with("standby-")));
    if was.is_none() {
        let text = format!(
            "<instance_attributes id='standby-{id}'><nvpair id='standby-{id}-x' name='standby' value='on'/>\
             </instance_attributes>"
        );
        node.push(parse(&text).unwrap());
    }
}

pub fn parameter(configuration: &mut Element, value: &str) {
    let resources = configuration.child_mut("resources");
    let Some(a) = resources.and_then(|all| all.find_child_mut(|r| r.id() == Some("a"))) else {
        return;
    };
    a.retain(|child| child.name() != "instance_attributes");
    let text = format!(
        "<instance_attributes id='a-i'><nvpair id='a-i-state' name='state' value='/run/{value}'/>\
         </instance_attributes>"
    );
    let set = parse(&text).unwrap();
    a.nodes_mut().insert(0, Child::Element(std::sync::Arc::new(set)));
}
