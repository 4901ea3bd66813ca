//! Problems that only the daemon knows of.

use crm_api::proto::{CommitTrial, StateReply};
use crm_api::trouble::Trouble;
use crm_core::scalar::step::Step;
use crm_messaging::config::ClusterConf;

use super::reported::reported;
use super::{Assessment, Code, Problem, Scope, steps};
use crate::access::Access;
use crate::describe::duration;
use crate::service::Observed;
use crate::{files, paths};

/// What a running cluster adds to its CIB.
#[derive(Clone, Debug)]
pub struct Daemon {
    /// The daemon's state, or why it did not report one.
    pub reply: Result<StateReply, String>,
    /// The text of this node's cluster.conf; empty if it cannot be read.
    pub conf: String,
    /// What the members have found out about their machines.
    pub observed: Observed,
}

impl Daemon {
    /// Asks the local daemon; none if a file is in use.
    pub fn ask(access: &mut dyn Access) -> Option<Daemon> {
        access.is_live().then(|| {
            let (reply, observed) =
                match access.state(None).and_then(|state| Ok((state, access.observations()?))) {
                    Ok((state, observations)) => (Ok(state), Observed::from(&observations)),
                    Err(error) => (Err(error.to_string()), Observed::default()),
                };
            Daemon {
                reply,
                conf: files::read_cluster_conf(&paths::cluster_conf()).unwrap_or_default(),
                observed,
            }
        })
    }

    /// The daemon's state, if it reported one.
    pub fn state(&self) -> Option<&StateReply> {
        self.reply.as_ref().ok()
    }

    /// What the members report about themselves and the cluster.
    pub fn troubles(&self) -> Vec<Trouble> {
        self.state().map(StateReply::typed_troubles).unwrap_or_default()
    }

    /// Whether the cluster plans as in maintenance mode, because its engine needs fencing.
    pub(super) fn manages_nothing(&self) -> bool {
        self.state().is_some_and(manages_nothing)
    }

    /// The offline nodes on which unmanaged resources may still run, each with the list of those.
    pub(super) fn holds(&self) -> impl Iterator<Item = (String, Vec<String>)> + use<> {
        self.troubles().into_iter().filter_map(|trouble| match trouble {
            Trouble::HeldUnmanaged { resources, node } => Some((node, resources)),
            _ => None,
        })
    }

    /// The nodes that the daemon uses, and those that were added to cluster.conf since it read the file.
    pub(super) fn node_names(&self) -> Vec<String> {
        let members = self.state().into_iter().flat_map(|state| &state.members);
        let mut names: Vec<String> = members.map(|member| member.name.clone()).collect();
        let mut listed = crm_messaging::config::node_names(&self.conf);
        // The file of this machine says nothing about another cluster that the socket leads to.
        if names.iter().any(|name| listed.contains(name)) {
            listed.retain(|name| !names.contains(name));
            names.append(&mut listed);
        }
        names
    }

    pub(super) fn problems(&self, assessment: &Assessment) -> Vec<Problem> {
        let state = match &self.reply {
            Ok(state) => state,
            Err(why) => {
                let text = format!("the daemon did not report its state: {why}");
                let step = Step::inspect("crm cluster status", "asks it again");
                return vec![Problem::new(Code::StateUnavailable, "", text, [step])];
            }
        };
        // The check of the nodes reports that one, unless it has something more urgent.
        let mut troubles = state.typed_troubles();
        troubles.retain(|trouble| !matches!(trouble, Trouble::OnlyCorosync { .. }));
        // The members' own reports name the node.
        if self.observed.reports.values().any(|it| it.witness.is_some()) {
            troubles.retain(|trouble| !matches!(trouble, Trouble::QuorumDevice { .. }));
        }
        let mut all: Vec<Problem> =
            troubles.iter().map(|trouble| reported(assessment, state, trouble)).collect();
        for job in &state.fencing {
            if !all.iter().any(|problem| problem.is_about(Scope::Node, &job.target)) {
                let trouble =
                    Trouble::BeingFenced { node: job.target.clone(), action: job.action.clone() };
                all.push(reported(assessment, state, &trouble));
            }
        }
        if state.dc.is_empty() {
            let text = "no coordinator (DC) has been elected";
            all.push(Problem::new(Code::NoCoordinator, "", text, [steps::watch()]));
        }
        all.extend(links(state, &self.conf));
        all.extend(super::silences::near_misses(state, &self.conf));
        all.extend(state.trials.iter().map(unconfirmed));
        all
    }
}

/// Whether no resource is managed, because fencing is disabled on the Corosync engine.
pub fn manages_nothing(state: &StateReply) -> bool {
    state.typed_troubles().contains(&Trouble::NeedsFencing)
}

/// Advice for a daemon that was denied real-time priority or locked memory although its failure timeout is short.
/// This is normal in a container, and therefore not a problem that fails a health check.
pub fn realtime_advice(state: &StateReply) -> Option<String> {
    /// Corosync's default, which is meant for loaded machines.
    const LONG_TIMEOUT_MS: u64 = 3000;
    let ring = state.ring.as_ref().filter(|ring| ring.failure_timeout_ms < LONG_TIMEOUT_MS)?;
    let denied = match (ring.priority_denied, ring.memory_lock_denied) {
        (true, true) => "real-time priority and locked memory",
        (true, false) => "real-time priority",
        (false, true) => "locked memory",
        (false, false) => return None,
    };
    Some(format!(
        "the daemon of {} was denied {denied}, so under load it may miss the failure timeout of {} ms; raise \
         its limits (LimitRTPRIO=, LimitMEMLOCK=), or set totem.token to {LONG_TIMEOUT_MS} or more",
        state.local_node, ring.failure_timeout_ms
    ))
}

/// A redundant link that is down goes unnoticed until the other one fails too.
fn links(state: &StateReply, conf: &str) -> Vec<Problem> {
    let is_online = |name: &str| state.members.iter().any(|m| m.name == name && m.online);
    let Some(ring) = &state.ring else { return Vec::new() };
    let mut all = Vec::new();

    for (link, address) in &ring.missing_addresses {
        let node = &state.local_node;
        let text = format!("link {link} of {node} is down: no interface has the address {address}");
        let steps = [
            Step::manual(format!(
                "configure the address on {node}; the daemon then uses it by itself"
            )),
            Step::inspect("ip address", "lists the addresses").on(node),
        ];
        all.push(Problem::new(Code::LinkDown, node, text, steps));
    }
    let has_address =
        |link: usize| u32::try_from(link).is_ok_and(|n| !ring.missing_addresses.contains_key(&n));
    let peers = ring.peers.iter();
    for peer in peers.filter(|peer| peer.links.len() > 1 && is_online(&peer.name)) {
        let down = peer.links.iter().enumerate().filter(|(_, link)| link.is_down());
        for (number, _) in down.filter(|(number, _)| has_address(*number)) {
            let text = format!("link {number} to {} is down", peer.name);
            let conf = ClusterConf::parse("cluster.conf", conf).ok();
            let port = conf.and_then(|it| {
                Some(format!(", and that UDP port {} is open", it.totem.ports.get(number)?))
            });
            let steps = [
                Step::manual(format!("check the network{}", port.unwrap_or_default())),
                Step::inspect("crm cluster status", "shows every link"),
            ];
            all.push(Problem::new(Code::LinkDown, &peer.name, text, steps));
        }
    }
    all
}

fn unconfirmed(trial: &CommitTrial) -> Problem {
    let version = trial.version.unwrap_or_default();
    let revision = match version.admin_epoch {
        0 => version.epoch.to_string(),
        admin => format!("{admin}.{}", version.epoch),
    };
    let left = duration(i64::try_from(trial.left_ms / 1000 * 1000).unwrap_or(i64::MAX));
    let when = match trial.left_ms {
        0 => "as soon as the configuration can be changed".to_string(),
        _ => format!("in {left}"),
    };
    let text = format!(
        "revision {revision} of the configuration, by {} on {}, awaits confirmation: it is rolled back {when}",
        trial.author, trial.node
    );
    let steps = [
        Step::repair("crm configure confirm").which("keeps it"),
        Step::repair("crm configure undo").which("rolls it back now"),
    ];
    Problem::new(Code::CommitUnconfirmed, "", text, steps)
}
