//! The configurations that are explored, and the bugs that can be planted in them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use crm_core::cib::parse;
use crm_messaging::config::ClusterConf;

use super::super::Model;
use super::hosts::Host;
use super::{Bounds, N1, N2, Pair, Step};
use crate::controller::RequestId;
use crate::controller::replica::{Chain, Replica, empty_cib};
use crate::simulation::world::cluster_conf;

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
    /// A disk reports writes that it has not made.
    WritesAreLost,
    /// `wait_for_all` does not apply to the last node if its peer is powered off.
    LastNodeTrustsPowerStatus,
    /// The ring ignores the end of `wait_for_all`.
    WaitsForever,
}

#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub fencing: Fencing,
    pub has_witness: bool,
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
            has_witness: false,
            bug: None,
            excuses_overruled: false,
            counts_resets: true,
        }
    }

    pub fn witness(fencing: Fencing) -> Setup {
        Setup { has_witness: true, excuses_overruled: true, ..Setup::two_node(fencing) }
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
        format!(
            "<resources><primitive id='db' class='ocf' provider='heartbeat' type='Dummy'/>{device}</resources>"
        )
    }

    /// Both nodes have started from these disks, and have formed a ring.
    fn started(self, disks: [Arc<Replica>; 2]) -> Pair {
        let mut pair = Pair {
            setup: Setup { bug: None, ..self },
            now: Duration::from_secs(1),
            hosts: disks.map(Host::new),
            is_cut: false,
            vote: None,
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
        new.change(N1, RequestId(u64::MAX), |configuration| {
            *configuration.child_or_insert("resources") = parse(&self.resources()).unwrap();
            let home = "<rsc_location id='home' rsc='db' node='n1' score='50'/>";
            configuration.child_or_insert("constraints").push(parse(home).unwrap());
            let property = format!(
                "<nvpair id='fencing' name='stonith-enabled' value='{}'/>",
                self.has_fencing()
            );
            let set = configuration.child_or_insert("crm_config").children_mut().next().unwrap();
            set.push(parse(&property).unwrap());
        });
        new.settle();
        // New daemons have shorter histories to replay.
        let mut pair = self.started(new.hosts.map(|host| host.disk));
        assert!(pair.host(N1).serves);
        pair.setup = self;
        for step in steps {
            let possible = pair.steps(Bounds { faults: u8::MAX, commits: u8::MAX });
            assert!(possible.contains(step), "{step:?} is not among {possible:?}");
            if crm_sim::seeds::is_replay() {
                println!("{step:?}");
            }
            pair.take(*step);
        }
        Pair { faults: 0, ..pair }
    }
}
