//! The configurations that the manual documents, and a cluster built from one of them.

use std::fmt::Write as _;

use crm_core::cib::{Element, parse};

use super::world::{MSGWAIT, Surroundings, WATCHDOG, cluster_conf};
use super::*;

/// The section `quorum` of cluster.conf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quorum {
    Majority,
    /// As `crm cluster init` writes it, for any number of nodes.
    TwoNode,
    TwoNodeWithoutWaiting,
    WaitForAll,
    Weighted,
    TieBreaker,
    LastManStanding,
    Downscale,
    Ffsplit,
    Lms,
    Disk,
    Ping,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fencing {
    Power,
    Fabric,
    Sbd,
    Watchdog,
    Off,
}

/// When during `migrate_to` a virtual machine begins to run on the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrival {
    Early,
    Late,
}

fn machine(arrival: Arrival) -> String {
    let parameter = if arrival == Arrival::Early { "moves_early" } else { "moves_late" };
    format!(
        "<primitive id='vm' class='ocf' provider='heartbeat' type='Dummy'>\
         <instance_attributes id='vm-i'><nvpair id='vm-moves' name='{parameter}' value='1'/></instance_attributes>\
         <meta_attributes id='vm-m'><nvpair id='vm-migrate' name='allow-migrate' value='true'/></meta_attributes>\
         <operations><op id='vm-monitor' name='monitor' interval='1s'/></operations></primitive>"
    )
}

/// Each as often as it is to be drawn.
const SIZES: [u32; 40] = [
    1, 1, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 4, 4,
    4, 4, 5, 5, 6, 7, 8, 9,
];
pub const QUORUMS: [Quorum; 18] = {
    use Quorum::*;
    [
        Majority,
        Majority,
        TwoNode,
        TwoNode,
        TwoNode,
        TwoNode,
        TwoNode,
        TwoNodeWithoutWaiting,
        WaitForAll,
        Weighted,
        TieBreaker,
        LastManStanding,
        Downscale,
        Ffsplit,
        Ffsplit,
        Lms,
        Disk,
        Ping,
    ]
};
pub const FENCINGS: [Fencing; 9] = {
    use Fencing::*;
    [Power, Power, Power, Fabric, Sbd, Sbd, Watchdog, Off, Off]
};
pub const POLICIES: [&str; 8] =
    ["stop", "stop", "stop", "stop", "freeze", "demote", "suicide", "ignore"];

/// How long the slow stop of `d` takes.
pub const SLOW_STOP: u64 = 3_000;
/// The lease of a cluster without fencing that has such a stop.
const LONG_LEASE: u64 = 2 * SLOW_STOP + 1_000;

/// Long enough for many partitions to heal.
const FENCE_DELAY: u64 = 2_500;

const P: &str = "<primitive id='p' class='ocf' provider='heartbeat' type='Dummy'/>";
const Q: &str = "<primitive id='q' class='ocf' provider='heartbeat' type='Dummy'/>";
const DISK: &str = "<primitive id='disk' class='ocf' provider='heartbeat' type='Stateful'/>";
const PROMOTABLE: &str = "<meta_attributes id='disks-m'>\
    <nvpair id='disks-p' name='promotable' value='true'/></meta_attributes>";
const ON_DISK: &str = "<rsc_location id='promotable' rsc='disks'><rule id='promotable-r' role='Promoted' score='10'>\
    <expression id='promotable-e' attribute='#uname' operation='defined'/></rule></rsc_location>\
    <rsc_colocation id='g-with-disk' rsc='g' with-rsc='disks' with-rsc-role='Promoted' score='INFINITY'/>\
    <rsc_order id='disk-before-g' first='disks' first-action='promote' then='g' then-action='start'/>";
const SBD_DEVICE: &str = "<primitive id='fence' class='stonith' type='external/sbd'/>";
const GATED: &str = "<primitive id='e' class='ocf' provider='heartbeat' type='Dummy'/>";
const GATE: &str = "<rsc_location id='gate' rsc='e'><rule id='gate-r' score='-INFINITY'>\
    <expression id='gate-e' attribute='reachable' operation='ne' value='1'/></rule></rsc_location>";
const WITH_TICKET: &str = "<primitive id='t' class='ocf' provider='heartbeat' type='Dummy'/>";
const TICKET: &str = "<rsc_ticket id='t-needs-site' rsc='t' ticket='site' loss-policy='stop'/>";

#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    pub nodes: u32,
    /// Machines that can join later.
    pub spares: u32,
    pub quorum: Quorum,
    pub fencing: Fencing,
    pub policy: &'static str,
    /// The group depends on a promotable clone.
    pub promotable: bool,
    pub clone: bool,
    /// The instances of both clones are groups.
    pub cloned_groups: bool,
    pub ticket: bool,
    /// A stop of `d` takes seconds.
    pub slow_stop: bool,
    /// A resource that runs only where an attribute permits it.
    pub gated: bool,
    /// The power switch has `pcmk_delay_base`.
    pub fence_delay: bool,
    /// A virtual machine, `vm`, that can migrate.
    pub migration: Option<Arrival>,
    pub surroundings: Surroundings,
}

impl Scenario {
    /// Two primitives and a group on a plain cluster, in ideal surroundings.
    pub fn new(nodes: u32, quorum: Quorum, fencing: Fencing) -> Scenario {
        Scenario {
            nodes,
            spares: 0,
            quorum,
            fencing,
            policy: "stop",
            promotable: false,
            clone: false,
            cloned_groups: false,
            ticket: false,
            slow_stop: false,
            fence_delay: false,
            gated: false,
            migration: None,
            surroundings: Surroundings::default(),
        }
    }

    pub fn draw(seed: u64) -> Scenario {
        // Each field has its own generator, so a new field changes no other.
        let index = |field: &str, len: usize| {
            usize::try_from(crm_sim::Rng::derive(seed, field).below(len as u64)).unwrap()
        };
        let nodes = SIZES[index("nodes", SIZES.len())];
        let quorum = match QUORUMS[index("quorum", QUORUMS.len())] {
            // These need a second node.
            Quorum::Ffsplit | Quorum::Lms | Quorum::Disk | Quorum::Ping | Quorum::Downscale
                if nodes == 1 =>
            {
                Quorum::TwoNode
            }
            quorum => quorum,
        };
        Scenario {
            nodes,
            spares: if nodes == 1 || index("spares", 3) == 0 { 2 } else { 0 },
            quorum,
            fencing: FENCINGS[index("fencing", FENCINGS.len())],
            policy: POLICIES[index("policy", POLICIES.len())],
            promotable: index("promotable", 2) == 0,
            clone: index("clone", 4) == 0,
            cloned_groups: index("cloned groups", 2) == 0,
            ticket: index("ticket", 3) == 0,
            slow_stop: index("slow_stop", 4) == 0,
            fence_delay: index("fence_delay", 3) == 0,
            gated: index("gated", 3) == 0,
            migration: [None, None, Some(Arrival::Early), Some(Arrival::Late)]
                [index("migration", 4)],
            surroundings: Surroundings::draw(seed),
        }
    }

    /// What a run counts of it.
    pub fn facts(&self) -> Vec<String> {
        let mut facts = vec![
            format!("nodes: {}", self.nodes),
            format!("quorum: {:?}", self.quorum),
            format!("fencing: {:?}", self.fencing),
            format!("no-quorum-policy: {}", self.policy),
        ];
        let flags = [
            (self.promotable, "promotable clone"),
            (self.clone, "clone"),
            (self.clone && self.cloned_groups, "cloned group"),
            (self.promotable && self.cloned_groups, "promotable group"),
            (self.ticket, "ticket"),
            (self.slow_stop, "slow stop"),
            (self.gated, "location rule"),
            (self.migration.is_some(), "virtual machine"),
            (self.fence_delay() > 0, "fence device with a delay"),
        ];
        facts.extend(
            flags.iter().filter(|(is, _)| *is).map(|(_, name)| format!("resources: {name}")),
        );
        facts
    }

    /// The lease without fencing, in milliseconds.
    pub fn lease(&self) -> u64 {
        if self.slow_stop { LONG_LEASE } else { 500 }
    }

    /// Without fencing, the manual requires that all stops together fit into the lease.
    fn stop_time(&self) -> u64 {
        match self.fencing {
            Fencing::Off => self.surroundings.stop_time.min(self.lease() / 8),
            _ => self.surroundings.stop_time,
        }
    }

    fn fence_delay(&self) -> u64 {
        if self.fence_delay && self.fencing == Fencing::Power { FENCE_DELAY } else { 0 }
    }

    fn quorum_section(&self) -> String {
        let device = |model: &str, body: &str| {
            format!("device {{\nmodel: {model}\n{model} {{\n{body}\n}}\n}}")
        };
        match self.quorum {
            Quorum::Majority | Quorum::Weighted => String::new(),
            Quorum::TwoNode => "two_node: 1".into(),
            Quorum::TwoNodeWithoutWaiting => "two_node: 1\nwait_for_all: 0".into(),
            Quorum::WaitForAll => "wait_for_all: 1".into(),
            Quorum::TieBreaker => "auto_tie_breaker: 1".into(),
            Quorum::LastManStanding => {
                "last_man_standing: 1\nlast_man_standing_window: 3000\nauto_tie_breaker: 1".into()
            }
            Quorum::Downscale => "allow_downscale: 1\nexpected_votes: 2".into(),
            Quorum::Ffsplit => device("net", "host: 127.0.0.100\nalgorithm: ffsplit\ntls: off"),
            Quorum::Lms => device("net", "host: 127.0.0.100\nalgorithm: lms\ntls: off"),
            Quorum::Disk => device("disk", "device: /dev/quorum"),
            Quorum::Ping => device("ping", "ping: 127.0.0.100"),
        }
    }

    /// A cluster that has come to rest with its resources.
    pub fn build(&self, seed: u64) -> World {
        self.build_with(seed, |_| {})
    }

    /// The same, with a change to the world before its nodes start.
    pub fn build_with(&self, seed: u64, prepare: impl FnOnce(&mut World)) -> World {
        let mut w = World::whole(self.nodes + self.spares, seed);
        let mut votes = vec![1; self.nodes as usize];
        votes[0] += u32::from(self.quorum == Quorum::Weighted);
        w.install(&cluster_conf(&votes, &self.quorum_section()));
        w.set_surroundings(Surroundings { stop_time: self.stop_time(), ..self.surroundings });
        w.kills_agents = true;
        w.is_fabric = self.fencing == Fencing::Fabric;
        w.self_fencing.watchdogs = matches!(self.fencing, Fencing::Sbd | Fencing::Watchdog);
        w.self_fencing.sbd = self.fencing == Fencing::Sbd;
        w.slow_stop = self.slow_stop.then_some(("d", SLOW_STOP));
        (w.safety.checks_stack, w.safety.has_disk) = (true, self.promotable);
        prepare(&mut w);
        w.start_all();
        w.rest();
        let id = w.change(NodeId(1), |configuration| self.configure(configuration));
        w.rest();
        assert!(w.acknowledged(id), "the configuration is refused: {:?}", w.states());
        self.facts().into_iter().for_each(|fact| w.seen.note(fact));
        w
    }

    fn configure(&self, configuration: &mut Element) {
        fn part(is: bool, text: &str) -> &str {
            if is { text } else { "" }
        }
        let has_device = matches!(self.fencing, Fencing::Power | Fencing::Fabric | Fencing::Sbd);
        let (instance, disk) = match self.cloned_groups {
            true => (
                format!("<group id='pq'>{P}{Q}</group>"),
                format!("<group id='stack'>{DISK}</group>"),
            ),
            false => (P.to_string(), DISK.to_string()),
        };
        let clone = format!("<clone id='all'>{instance}</clone>");
        let disks = format!("<clone id='disks'>{PROMOTABLE}{disk}</clone>");
        let resources = [
            PRIMITIVES,
            part(has_device, if self.fencing == Fencing::Sbd { SBD_DEVICE } else { DEVICE }),
            part(self.clone, &clone),
            part(self.promotable, &disks),
            part(self.ticket, WITH_TICKET),
            part(self.gated, GATED),
            &self.migration.map(machine).unwrap_or_default(),
        ];
        let constraints =
            [part(self.promotable, ON_DISK), part(self.ticket, TICKET), part(self.gated, GATE)];
        for (name, parts) in [("resources", &resources[..]), ("constraints", &constraints[..])] {
            *configuration.child_or_insert(name) =
                parse(&format!("<{name}>{}</{name}>", parts.concat())).unwrap();
        }
        if self.fence_delay() > 0 {
            let delay = format!(
                "<instance_attributes id='fence-delay'>\
                 <nvpair id='fence-delay-base' name='pcmk_delay_base' value='{FENCE_DELAY}ms'/></instance_attributes>"
            );
            let resources = configuration.child_or_insert("resources");
            let device = resources.find_child_mut(|resource| resource.id() == Some("fence"));
            device.unwrap().push(parse(&delay).unwrap());
        }
        let mut properties = vec![
            ("stonith-enabled", (self.fencing != Fencing::Off).to_string()),
            ("no-quorum-policy", self.policy.to_string()),
        ];
        if self.slow_stop {
            properties.push(("quorum-lease", format!("{LONG_LEASE}ms")));
        }
        if self.fencing == Fencing::Watchdog {
            properties.push(("stonith-watchdog-timeout", format!("{}ms", 2 * WATCHDOG)));
        }
        let mut set = String::from("<cluster_property_set id='scenario'>");
        for (name, value) in properties {
            write!(set, "<nvpair id='scenario-{name}' name='{name}' value='{value}'/>").unwrap();
        }
        let set = parse(&format!("{set}</cluster_property_set>")).unwrap();
        configuration.child_or_insert("crm_config").push(set);
    }

    /// The longest time from the loss of a node to the start of its resources elsewhere.
    pub fn failover_bound(&self) -> u64 {
        let detection = match self.quorum {
            // The device waits for the heartbeats of the lost node.
            Quorum::Ffsplit | Quorum::Lms | Quorum::Disk => 4_000,
            _ => 1_200,
        };
        let exclusion = match self.fencing {
            Fencing::Power => self.fence_delay() + self.surroundings.fencing_time() + 400,
            Fencing::Fabric => 400,
            Fencing::Sbd => MSGWAIT + 400,
            Fencing::Watchdog => 2 * WATCHDOG,
            Fencing::Off => self.lease() + 500,
        };
        // Planning and the start itself.
        detection + exclusion + 300
    }
}
