//! Whole clusters with remote and guest nodes, as a family of seeds of its own.
//!
//! Hosts crash, freeze, lose their network and restart their daemon, while holders fail and lose quorum. The world checks
//! R1 and R2 throughout. After the repair every node is connected and every service runs once; then single faults must
//! have exactly their documented effect.

mod administration;
mod minority;
mod races;
mod scale;
mod unfenced;
mod watchdogs;

use std::fmt::Write as _;

use crm_core::cib::{Element, parse};

use super::chaos::set_property;
use super::coverage::Coverage;
use super::edits::{set_meta, set_node_attribute};
use super::scenario::{Fencing, Quorum, Scenario};
use super::world::{LONGEST_MIGRATION, Surroundings};
use super::*;

/// The fixed seeds. Together they draw every fault, command and final check.
const SEEDS: std::ops::Range<u64> = 0..48;

const REMOTES: [&str; 2] = ["r1", "r2"];
const HOSTS: [&str; 3] = ["r1", "r2", "g1"];
/// Each prefers the host at the same position, and may run anywhere.
const SERVICES: [&str; 3] = ["s1", "s2", "s3"];
const DUMMY: &str = "class='ocf' provider='heartbeat' type='Dummy'";
const CONNECTION: &str = "class='ocf' provider='pacemaker' type='remote'";
/// The default of `remote-failure-timeout`.
const DETECTION: u64 = 6_000;

/// Appends the elements in `text` to a section of the configuration.
fn add(configuration: &mut Element, section: &str, text: &str) {
    let new = parse(&format!("<all>{text}</all>")).unwrap();
    let section = configuration.child_or_insert(section);
    new.children().for_each(|element| section.push(element.clone()));
}

fn monitor(id: &str, seconds: u32) -> String {
    format!("<op id='{id}-monitor' name='monitor' interval='{seconds}s'/>")
}

/// What a seed draws beside the members.
#[derive(Debug)]
struct Layout {
    has_monitors: bool,
    has_reconnect_interval: bool,
    is_sticky: bool,
    /// The instances of the promotable clone are groups.
    clones_group: bool,
    guest_migrates: bool,
}

impl Layout {
    fn configure(&self, configuration: &mut Element) {
        let (mut resources, mut constraints) = (String::new(), String::new());
        for name in REMOTES {
            let interval = match self.has_reconnect_interval && name == "r2" {
                true => {
                    "<instance_attributes id='again'><nvpair id='again-i' name='reconnect_interval' value='5s'/>\
                         </instance_attributes>"
                }
                false => "",
            };
            let monitor = if self.has_monitors { monitor(name, 30) } else { String::new() };
            let start = format!("<op id='{name}-start' name='start' interval='0' timeout='5s'/>");
            let operations = format!("<operations>{monitor}{start}</operations>");
            write!(
                resources,
                "<primitive id='{name}' {CONNECTION}>{interval}{operations}</primitive>"
            )
            .unwrap();
        }
        for (id, host) in SERVICES.into_iter().zip(HOSTS) {
            write!(
                resources,
                "<primitive id='{id}' {DUMMY}><operations>{}</operations></primitive>",
                monitor(id, 2)
            )
            .unwrap();
            write!(
                constraints,
                "<rsc_location id='{id}-home' rsc='{id}' node='{host}' score='100'/>"
            )
            .unwrap();
        }
        let mut db =
            "<primitive id='db' class='ocf' provider='heartbeat' type='Stateful'/>".to_string();
        if self.clones_group {
            db = format!("<group id='db-group'>{db}</group>");
        }
        write!(
            resources,
            "<primitive id='vm' {DUMMY}><meta_attributes id='vm-m'><nvpair id='vm-n' name='remote-node' value='g1'/>\
             <nvpair id='vm-t' name='remote-connect-timeout' value='5s'/></meta_attributes>\
             <operations>{}</operations></primitive>\
             <clone id='dbs'><meta_attributes id='dbs-m'><nvpair id='dbs-p' name='promotable' value='true'/>\
             </meta_attributes>{db}</clone>",
            monitor("vm", 2)
        )
        .unwrap();
        // The members' own checks cover the scenario's resources, and the hosts' checks cover the promotable clone.
        for (id, operation) in [("a", "ne"), ("b", "ne"), ("g", "ne"), ("vm", "ne"), ("dbs", "eq")]
        {
            write!(
                constraints,
                "<rsc_location id='{id}-kind' rsc='{id}' resource-discovery='never'><rule id='{id}-kind-r' \
                 score='-INFINITY'><expression id='{id}-kind-e' attribute='#kind' operation='{operation}' \
                 value='cluster'/></rule></rsc_location>"
            )
            .unwrap();
        }
        constraints += "<rsc_location id='dbs-role' rsc='dbs'><rule id='dbs-role-r' role='Promoted' score='10'>\
            <expression id='dbs-role-e' attribute='#uname' operation='defined'/></rule></rsc_location>";
        add(configuration, "resources", &resources);
        add(configuration, "constraints", &constraints);
        if self.guest_migrates {
            set_meta(configuration, "vm", "allow-migrate", "true");
        }
        if self.is_sticky {
            let sticky = "<meta_attributes id='all'><nvpair id='all-s' name='resource-stickiness' value='50'/>";
            add(configuration, "rsc_defaults", &format!("{sticky}</meta_attributes>"));
        }
    }
}

/// Something that happens to a member or a host: its name, its weight, and what it does.
type Event = (&'static str, u64, fn(&mut World, NodeId, &'static str));

fn cut_off(w: &mut World, host: &str, members: Vec<NodeId>) {
    w.on_host(host, &format!("it is cut off from {members:?}"), |host, _| host.cut.extend(members));
}

fn holder(w: &World, host: &str, otherwise: NodeId) -> NodeId {
    w.remotes.holders(host).first().copied().unwrap_or(otherwise)
}

const FAULTS: &[Event] = &[
    ("host crashes", 5, |w, _, h| w.on_host(h, "it crashes", |host, _| host.crash())),
    ("host reboots", 3, |w, _, h| {
        let time = w.random(4_000);
        w.on_host(h, "it reboots", |host, now| {
            host.crash();
            host.boots_at = Some(now + time);
        });
    }),
    ("host freezes", 5, |w, _, h| {
        let time = w.random(12_000);
        w.on_host(h, &format!("it freezes for {time} ms"), |host, now| {
            host.frozen_until = now + time
        });
    }),
    ("host cut off from all", 3, |w, _, h| cut_off(w, h, w.listed())),
    ("host cut off from its holder", 3, |w, n, h| cut_off(w, h, vec![holder(w, h, n)])),
    ("host cut off from one member", 2, |w, n, h| cut_off(w, h, vec![n])),
    ("remote daemon dies", 2, |w, _, h| {
        w.on_host(h, "its daemon dies", |host, _| host.kill_daemon())
    }),
    ("remote daemon restarts", 4, |w, _, h| {
        w.on_host(h, "its daemon restarts", |host, now| {
            host.kill_daemon();
            host.start(now);
        });
    }),
    ("remote daemon stops", 3, |w, _, h| {
        w.on_host(h, "its daemon stops", |host, _| host.is_leaving = true)
    }),
    ("wrong key", 1, |w, _, h| {
        w.on_host(h, "its key is wrong", |host, _| host.has_wrong_key = true)
    }),
    ("remote service fails", 3, |w, _, h| {
        w.on_host(h, "its services fail", |host, _| host.services.retain(|id, _| id == "db"))
    }),
    ("remote start is slow", 2, |w, _, h| {
        w.on_host(h, "it is slow", |host, _| host.is_slow = true)
    }),
    ("remote stop fails", 1, |w, _, h| {
        w.on_host(h, "its stops fail", |host, _| host.cannot_stop = true)
    }),
    ("guest's resource fails", 2, |w, _, _| w.break_resource("vm")),
    ("host repaired", 12, |w, _, h| repair_host(w, h)),
    ("holder crashes", 5, |w, n, h| w.crash(holder(w, h, n))),
    ("holder loses quorum", 5, |w, n, h| w.split(&[holder(w, h, n)])),
    ("holder loses its whole network", 3, |w, n, h| {
        let node = holder(w, h, n);
        w.split(&[node]);
        REMOTES.into_iter().for_each(|host| cut_off(w, host, vec![node]));
    }),
    ("holder's daemon crashes", 3, |w, n, h| w.restart_daemon(holder(w, h, n))),
    ("holder's daemon restarts", 2, |w, n, h| w.announce_restart(holder(w, h, n))),
    ("holder stops", 3, |w, n, h| w.stop(holder(w, h, n))),
    ("holder is paused", 3, |w, n, h| {
        let time = 1 + w.random(8_000);
        w.stop_process(holder(w, h, n), time);
    }),
    ("holder and its hosts cut off", 3, |w, n, h| cut_off_rack(w, holder(w, h, n))),
    ("all members cut off", 1, |w, _, _| w.scatter()),
    ("all members lose power", 1, |w, _, _| w.listed().into_iter().for_each(|node| w.crash(node))),
    ("members repaired", 14, |w, _, _| {
        w.start_all();
        w.merge_all();
    }),
    ("fence device fails", 2, |w, _, _| w.fencing_works = !w.fencing_works),
];

/// Adds a preference of a resource for a node, or removes the one that it has.
fn toggle_move(w: &mut World, member: NodeId, resource: &str, to: &str) {
    let id = format!("cli-prefer-{resource}");
    w.change(member, |configuration| {
        let constraints = configuration.child_or_insert("constraints");
        if constraints.find_id(&id).is_some() {
            return constraints.retain(|constraint| constraint.id() != Some(&id));
        }
        let text = format!("<rsc_location id='{id}' rsc='{resource}' node='{to}' score='1000'/>");
        add(configuration, "constraints", &text);
    });
}

fn set_standby(configuration: &mut Element, node: &str, value: Option<&str>) {
    set_node_attribute(configuration, node, "standby", value);
}

const WORK: &[Event] = &[
    ("nothing", 8, |_, _, _| {}),
    ("connection or guest moves", 5, |w, n, h| {
        let to = format!("n{}", 1 + w.random(w.listed().len() as u64));
        toggle_move(w, n, if h == "g1" { "vm" } else { h }, &to);
    }),
    ("service moves", 6, |w, n, h| {
        let service = pick(w, &SERVICES);
        toggle_move(w, n, service, h);
    }),
    ("remote standby", 3, |w, n, h| {
        let value = (w.random(2) == 0).then_some("on");
        w.change(n, |configuration| set_standby(configuration, h, value));
    }),
    ("remote maintenance", 2, |w, n, h| {
        let value = (w.random(2) == 0).then_some("true");
        w.change(n, |configuration| set_node_attribute(configuration, h, "maintenance", value));
    }),
    ("maintenance mode", 2, |w, n, _| {
        let value = (w.random(2) == 0).then_some("true");
        w.change(n, |configuration| set_property(configuration, "maintenance-mode", value));
    }),
    ("cleanup", 3, |w, n, _| {
        let failed_only = w.random(2) == 0;
        w.clean_up(n, "", failed_only);
    }),
];

fn pick<T: Copy>(w: &mut World, all: &[T]) -> T {
    all[usize::try_from(w.random(all.len() as u64)).unwrap()]
}

fn draw(w: &mut World, kind: &str, events: &[Event], member: NodeId) {
    let options = events.iter().map(|event| (event.0, event.1, event));
    let (name, _, happen) = crm_sim::choose(w.random(u64::MAX), options).unwrap();
    let host = pick(w, &HOSTS);
    w.trace(member, format_args!("{kind}: {name}, {host}"));
    w.seen.note(format!("remote {kind}: {name}"));
    happen(w, member, host);
}

/// The hosts on which the clone is promoted.
fn promoted(w: &World) -> Vec<String> {
    let hosts = w.remotes.hosts.iter().filter(|(_, host)| host.services.get("db") == Some(&true));
    hosts.map(|(name, _)| name.clone()).collect()
}

/// Every host has one holder, every service runs on its own host, and one instance is promoted.
fn is_complete(w: &World) -> bool {
    HOSTS.iter().all(|host| w.remotes.holders(host).len() == 1)
        && SERVICES.into_iter().zip(HOSTS).all(|(service, host)| w.places(service) == [host])
        && promoted(w).len() == 1
}

fn await_complete(w: &mut World, what: &str) {
    w.run_while(60_000, |w| !is_complete(w));
    w.rest();
    let (holders, places) =
        (HOSTS.map(|host| w.remotes.holders(host)), SERVICES.map(|id| w.places(id)));
    if !is_complete(w) {
        w.trace(
            w.coordinator_id(),
            format_args!("{}", w.coordinator().replica().cib().to_pretty()),
        );
    }
    assert!(is_complete(w), "{what}: holders {holders:?}, services {places:?}, {:?}", w.troubles());
}

/// An agent would not confirm that a host is off while it runs, so the administrator waits for that agent.
fn repair_host(w: &mut World, name: &str) {
    w.run_while(60_000, |w| w.is_held_off(name));
    w.on_host(name, "it is repaired", |host, now| host.repair(now));
}

/// Repairs everything, again if fencing that was under way has powered something off.
fn repair(w: &mut World) {
    for _ in 0..2 {
        HOSTS.into_iter().for_each(|name| repair_host(w, name));
        w.heal_and_rest();
    }
}

fn recover(w: &mut World) {
    w.remotes.hosts.values_mut().for_each(|host| host.is_restarted = true);
    repair(w);
    let id = w.change(w.coordinator_id(), |configuration| {
        set_property(configuration, "maintenance-mode", None);
        for host in HOSTS {
            set_standby(configuration, host, None);
            set_node_attribute(configuration, host, "maintenance", None);
        }
        let is_move =
            |constraint: &Element| constraint.id().is_some_and(|id| id.starts_with("cli-"));
        configuration.child_or_insert("constraints").retain(|constraint| !is_move(constraint));
    });
    repair(w);
    assert!(w.acknowledged(id), "no commit after the repair: {:?}", w.troubles());
    w.clean_up(w.coordinator_id(), "", true);
    repair(w);
    await_complete(w, "after the repair");
    w.all_run_once(&["a", "b", "c", "d", "vm"]);
    w.fencing_is_recorded_once();
}

/// Something happens, after which another link serves r1 without a fencing of the host or a restart of its service.
fn check_undisturbed(w: &mut World, what: &str, fault: impl FnOnce(&mut World)) {
    let before = (w.starts("s1"), w.remotes.fencings);
    fault(w);
    w.run_for(5_000);
    await_complete(w, what);
    assert_eq!((w.starts("s1"), w.remotes.fencings), before, "{what} has disturbed r1");
    w.on_host("r1", "its service fails", |host, _| _ = host.services.remove("s1"));
    await_complete(w, "s1 is no longer monitored");
    w.seen.note(format!("remote checked: {what}"));
}

/// The service of a crashed host runs elsewhere soon after the detection, and the host rejoins without a cleanup.
fn check_failover(w: &mut World) {
    // The power-on of an earlier fencing would boot the host before it is missed.
    w.run_while(60_000, |w| w.runs_fence_agent_for("r1"));

    let (fencings, known) = (w.remotes.fencings, w.operations.len());
    w.on_host("r1", "it crashes", |host, _| host.crash());
    w.run_while(DETECTION + w.surroundings().fencing_time() + 1_500, |w| w.places("s1").is_empty());
    // The same plan may put the service on the guest, and move that first. A restart stops the clone in it, and then the guest.
    let restart = 2 * w.surroundings().stop_time;
    for (operation, time) in [("migrate_to vm", LONGEST_MIGRATION), ("stop vm", restart)] {
        if w.operations[known..].iter().any(|(_, _, what)| what == operation) {
            w.run_while(time, |w| w.places("s1").is_empty());
        }
    }
    assert_eq!(w.places("s1").len(), 1, "no failover from r1 in time: {:?}", w.troubles());
    await_complete(w, "after the failover");
    assert_eq!(w.remotes.fencings, fencings + 1, "r1 is fenced once");
    w.seen.note("remote checked: failover time");
}

/// A cluster with every service on its own host.
fn build(scenario: &Scenario, seed: u64, layout: impl FnOnce(&mut World) -> Layout) -> World {
    let mut w = scenario.build(seed);
    let layout = layout(&mut w);
    w.trace(NodeId(1), format_args!("{scenario:?}, {layout:?}"));
    HOSTS.into_iter().for_each(|name| w.add_host(name, (name == "g1").then_some("vm")));
    w.remotes.is_unfenced = scenario.fencing == Fencing::Off;
    w.change(NodeId(1), |configuration| layout.configure(configuration));
    await_complete(&mut w, "at the start");
    w
}

fn drawn_cluster(seed: u64, nodes: u32, fencing: Fencing) -> World {
    let quorum = if nodes == 2 { Quorum::TwoNode } else { Quorum::Majority };
    let policy = if seed % 5 == 4 { "freeze" } else { "stop" };
    let surroundings = Surroundings::draw(seed);
    build(&Scenario { policy, surroundings, ..Scenario::new(nodes, quorum, fencing) }, seed, |w| {
        let [has_monitors, has_reconnect_interval, is_sticky, guest_migrates] =
            [("monitors", 2), ("reconnect interval", 4), ("stickiness", 2), ("guest migrates", 3)]
                .map(|(field, odds)| w.draw(field, odds) == 0);
        Layout {
            has_monitors,
            has_reconnect_interval,
            is_sticky,
            clones_group: seed % 3 == 1,
            guest_migrates,
        }
    })
}

/// Overlapping faults and commands, and then the repair.
fn endure(w: &mut World) {
    for round in 0..10 {
        w.begin_step(&format!("work {round}"));
        if let Some(member) = w.any_up() {
            draw(w, "work", WORK, member);
            // Faults strike while orders are under way.
            let pause = w.draw("pauses after work", 200);
            w.run_for(pause);
        }
        w.begin_step(&format!("fault {round}"));
        let members = w.listed();
        let member = pick(w, &members);
        draw(w, "fault", FAULTS, member);
        let pause = w.draw("pauses", 4_000);
        w.run_for(pause);
    }
    w.begin_step("final checks");
    recover(w);
}

fn life(seed: u64) -> Coverage {
    let nodes = match seed % 8 {
        0..=2 => 2,
        3..=6 => 3,
        _ => 5,
    };
    let mut w = drawn_cluster(seed, nodes, Fencing::Power);
    endure(&mut w);
    let holder = holder(&w, "r1", NodeId(1));
    match w.random(5) {
        0 => check_undisturbed(&mut w, "holder crashes", |w| w.crash(holder)),
        1 => check_undisturbed(&mut w, "holder stops", |w| w.stop(holder)),
        2 => check_undisturbed(&mut w, "remote daemon restarts", |w| {
            w.on_host("r1", "its daemon restarts", |host, now| {
                host.kill_daemon();
                host.boots_at = Some(now + 500);
            });
        }),
        _ => check_failover(&mut w),
    }
    w.seen
}

#[test]
fn remote_nodes_survive_whatever_happens() {
    let runs = seeds::run(SEEDS, 8, life);
    let (total, count) = (Coverage::sum(&runs.results), runs.results.len() as u64);
    println!("{total}");
    // Fewer seeds need not draw everything.
    if runs.is_complete || count >= 500 {
        let checks = ["holder crashes", "holder stops", "remote daemon restarts", "failover time"];
        let expected = (FAULTS.iter().map(|(name, ..)| format!("remote fault: {name}")))
            .chain(WORK.iter().map(|(name, ..)| format!("remote work: {name}")))
            .chain(checks.map(|name| format!("remote checked: {name}")));
        let missing: Vec<String> = expected.filter(|what| total.count(what) == 0).collect();
        assert!(missing.is_empty(), "never drawn: {missing:?}");
    }
}

/// Each of these has found a fault that depends on the exact order of several others.
#[test]
fn seeds_that_have_found_faults() {
    // A member that has joined since the order connects to a host before its device confirms.
    life(70_100_145);
    // The failed start of a connection expires before the connection is stopped.
    life(70_100_359);
    // A plan is made while a guest that the partition has never reached is migrating.
    life(81_118);
    // The last member has no quorum, and a stop has failed on a host whose holder restarts.
    life(7_109_854);
}

/// The guest is lost, and the daemon on its machine's node crashes before it has stopped that machine.
#[test]
fn a_guest_is_not_taken_for_fenced_before_its_machine_is_probed() {
    life(7_109_653);
}

const PLAIN: Layout = Layout {
    has_monitors: true,
    has_reconnect_interval: false,
    is_sticky: false,
    clones_group: false,
    guest_migrates: false,
};

fn plain_cluster(nodes: u32, fencing: Fencing) -> World {
    build(&Scenario::new(nodes, Quorum::Majority, fencing), 1, |_| PLAIN)
}

fn healthy_cluster() -> World {
    plain_cluster(3, Fencing::Power)
}

/// Commits a change, and waits for its effects.
fn administer(w: &mut World, edit: impl FnOnce(&mut Element)) {
    let id = w.change(w.coordinator_id(), edit);
    w.rest();
    assert!(w.acknowledged(id), "{:?}", w.troubles());
}

/// A member and the remote hosts that it holds lose their uplink.
fn cut_off_rack(w: &mut World, member: NodeId) {
    let others: Vec<NodeId> = w.listed().into_iter().filter(|node| *node != member).collect();
    for host in REMOTES {
        let is_inside = w.remotes.holders(host) == [member];
        cut_off(w, host, if is_inside { others.clone() } else { vec![member] });
    }
    w.split(&[member]);
}

/// The check itself works: a device that reports success without acting leaves the service running twice.
#[test]
#[should_panic(expected = "R1: ")]
fn a_host_that_survives_its_fencing_is_noticed() {
    let mut w = healthy_cluster();
    w.lies = true;
    cut_off(&mut w, "r1", (1..=3).map(NodeId).collect());
    w.run_for(2 * DETECTION);
}
