//! The configurations that are explored, and the bugs that can be planted in them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use crm_core::cib::{Element, parse};
use crm_messaging::config::ClusterConf;

use super::super::Model;
use super::hosts::Host;
use super::{Bounds, N1, N2, Pair, Step};
use crate::controller::RequestId;
use crate::controller::replica::{Chain, Replica, empty_cib};
use crate::simulation::chaos::set_property;
use crate::simulation::edits::set_meta;
use crate::simulation::world::cluster_conf;

/// The ID of the resource that clients use.
pub const SERVICE: &str = "service";
/// The ID that a request for its restart has until it is broadcast, with [`Bug::RestartIsNotRecognized`].
pub const DISGUISED_RESTART: &str = "disguised-restart";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fencing {
    Off,
    /// Both nodes fence at once.
    Racing,
    /// The fencing of n1 has `pcmk_delay_base`, as in the README.
    Delayed,
}

/// A lie at the border of the controllers, which one of the properties must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// `wait_for_all` does not apply to a node whose disk names it as the last one.
    LastNodeDoesNotWait,
    /// An agent that has reset its target reports a failure.
    ConfirmationIsLost,
    /// A device reports that its target is off without having switched it.
    StatusIsAlwaysOff,
    /// A disk reports writes that it has not made.
    WritesAreLost,
    /// `wait_for_all` does not apply to the last node if its peer is powered off.
    LastNodeTrustsPowerStatus,
    /// The ring ignores the end of `wait_for_all`.
    WaitsForever,
    /// The witness is not told that a node yields its vote.
    VoteIsNotYielded,
    /// A node does not report that it is serving, so copies are ranked by their eras alone.
    ServiceIsNotReported,
    /// A node whose commits have to be merged never sends them.
    BranchIsLost,
    /// A daemon takes the request for a restart for a plain stop, so it accepts one that it cannot complete.
    RestartIsNotRecognized,
}

#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub fencing: Fencing,
    /// The device switches off and on in separate requests. Otherwise it can only cycle the power.
    pub switches_off: bool,
    pub has_witness: bool,
    pub ignores_quorum: bool,
    /// The service is the promoted instance of a clone.
    pub is_promotable: bool,
    pub bug: Option<Bug>,
    /// Whether a node that an operator has confirmed as off may later act without the commits that were made since.
    /// With a witness it is a majority, and neither of them knows of the confirmation.
    pub excuses_overruled: bool,
    /// Whether a reset without a fault ends the search. A cycle of resets is found only if it does not.
    pub counts_resets: bool,
}

impl Setup {
    pub fn two_node(fencing: Fencing) -> Setup {
        Setup {
            fencing,
            switches_off: false,
            has_witness: false,
            ignores_quorum: false,
            is_promotable: false,
            bug: None,
            excuses_overruled: false,
            counts_resets: true,
        }
    }

    pub fn witness(fencing: Fencing) -> Setup {
        Setup { has_witness: true, excuses_overruled: true, ..Setup::two_node(fencing) }
    }

    /// The pair of most tutorials.
    pub fn ignoring_quorum() -> Setup {
        Setup { ignores_quorum: true, ..Setup::two_node(Fencing::Off) }
    }

    pub fn promotable(self) -> Setup {
        Setup { is_promotable: true, ..self }
    }

    pub fn switching_off(self) -> Setup {
        Setup { switches_off: true, ..self }
    }

    pub fn has_fencing(self) -> bool {
        self.fencing != Fencing::Off
    }

    pub fn conf(self) -> ClusterConf {
        let witness =
            "device {\nmodel: net\nnet {\nhost: 127.0.0.100\nalgorithm: ffsplit\ntls: off\n}\n}";
        cluster_conf(&[1, 1], if self.has_witness { witness } else { "two_node: 1" })
    }

    fn resources(self) -> String {
        let delay = match self.fencing {
            Fencing::Delayed => "<nvpair id='delay' name='pcmk_delay_base' value='n1:10s'/>",
            Fencing::Racing | Fencing::Off => "",
        };
        let device = format!(
            "<primitive id='fence' class='stonith' type='fence_ipmilan'><instance_attributes id='params'>\
             <nvpair id='hosts' name='pcmk_host_list' value='n1 n2'/>{delay}</instance_attributes></primitive>"
        );
        let device = if self.has_fencing() { &device } else { "" };
        let service = match self.is_promotable {
            true => format!(
                "<clone id='{SERVICE}'><primitive id='db' class='ocf' provider='heartbeat' type='Stateful'/>\
                 <meta_attributes id='clone'><nvpair id='promotable' name='promotable' value='true'/></meta_attributes></clone>"
            ),
            false => {
                format!("<primitive id='{SERVICE}' class='ocf' provider='heartbeat' type='Dummy'/>")
            }
        };
        format!("<resources>{service}{device}</resources>")
    }

    /// The service starts on n1, and then stays where it is.
    fn configure(self, configuration: &mut Element) {
        *configuration.child_or_insert("resources") = parse(&self.resources()).unwrap();
        set_meta(configuration, SERVICE, "resource-stickiness", "100");

        let role = if self.is_promotable { "Promoted" } else { "Started" };
        let preference = if self.is_promotable { 0 } else { 40 };
        for (node, score) in [("n1", 10 + preference), ("n2", 10)] {
            let location = format!(
                "<rsc_location id='on-{node}' rsc='{SERVICE}' role='{role}' node='{node}' score='{score}'/>"
            );
            configuration.child_or_insert("constraints").push(parse(&location).unwrap());
        }

        let own_properties = Element::new("cluster_property_set").with("id", "scenario");
        configuration.child_or_insert("crm_config").push(own_properties);
        let policy = if self.ignores_quorum { "ignore" } else { "stop" };
        set_property(configuration, "no-quorum-policy", Some(policy));
        set_property(configuration, "stonith-enabled", Some(&self.has_fencing().to_string()));
    }

    /// Both nodes have started from these disks, and have formed a ring.
    fn started(self, disks: [Arc<Replica>; 2]) -> Pair {
        let mut pair = Pair {
            setup: Setup { bug: None, ..self },
            now: Duration::from_secs(1),
            hosts: disks.map(Host::new),
            is_cut: false,
            vote: None,
            has_lost_witness: false,
            protected: None,
            is_logged: false,
            faults: 0,
            ledger: Default::default(),
            due: VecDeque::new(),
        };
        [Step::Start(N1), Step::Start(N2), Step::Meet].into_iter().for_each(|step| pair.take(step));
        pair
    }

    /// A healthy cluster in which n1 coordinates and runs the service, after these steps. Their faults do not count.
    pub fn after(self, steps: &[Step]) -> Pair {
        let blank = Arc::new(Replica::from_disk(empty_cib(), Chain::default(), VecDeque::new()));
        let mut new = self.started([Arc::clone(&blank), blank]);
        new.change(N1, RequestId(u64::MAX), |configuration| self.configure(configuration));
        new.settle();
        // New daemons have less to copy.
        let mut pair = self.started(new.hosts.map(|host| host.disk));
        assert!(pair.host(N1).serves);
        pair.setup = self;
        for step in steps {
            let possible = pair.steps(Bounds { faults: u8::MAX, commits: u8::MAX });
            assert!(possible.contains(step), "{step:?} is not among {possible:?}");
            pair.take(*step);
        }
        Pair { faults: 0, ..pair }
    }
}
