//! The state that the controller reports to clients, collected from all components.

use crm_api::proto::{self, Member, QuorumDevice, StateReply, TroubleReport};
use crm_api::trouble::Trouble;
use crm_core::devices::Devices;
use crm_core::model::status::{self, NodeState, Standing};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Answer, FencingUnderWay};
use prost::Message as _;

use super::Controller;
use super::context::Context;
use super::coordinator::Activity;

/// What the driver has told the controller about this node.
#[derive(Clone, Debug, Default)]
pub struct Notices {
    /// Protections that cluster.conf asks for and this daemon does not provide.
    pub unprotected: Vec<String>,
    pub quorum_device: Option<QuorumDevice>,
    /// The failure timeout of an engine that does not follow cluster.conf.
    pub external_timeout: Option<std::time::Duration>,
    /// No ring link has a carrier.
    pub is_unplugged: bool,
}

impl Controller {
    /// The membership, the coordinator, and what this controller is doing.
    pub fn state_reply(&self) -> StateReply {
        let cx = &self.context;
        let member = |(&id, name): (&NodeId, &String)| {
            let online = cx.is_member(id);
            let pending = online && !(cx.is_in_sync() && cx.standing(id) == Some(Standing::Member));
            let daemon_version = cx.membership.peers().version_of(id).to_string();
            Member { id: id.0, name: name.clone(), online, pending, daemon_version }
        };
        let (version, controller) = (cx.replica().version(), self.state_name().to_string());
        let mut state = StateReply {
            cluster_name: cx.settings().cluster_name.clone(),
            local_node: cx.local_name(),
            dc: self.coordinator_name(),
            quorate: cx.view().is_some_and(|view| view.quorate),
            members: cx.nodes().iter().map(member).collect(),
            dc_controller: if cx.is_coordinator() { controller.clone() } else { String::new() },
            controller,
            idle: self.is_idle(),
            version: Some(proto::Version {
                admin_epoch: version.admin_epoch,
                epoch: version.epoch,
                num_updates: version.num_updates,
            }),
            troubles: Vec::new(),
            problems: Vec::new(),
            fencing: with_node_names(cx, &self.fencing.in_progress()),
            device: self.notices.quorum_device.clone(),
            ring_seq: cx.ring().seq,
            daemon_version: cx.settings().version.clone(),
            incarnation: cx.settings().incarnation.clone(),
            trials: self.housekeeping.unconfirmed_commits(cx),
            ring: None,
            needed_for_quorum: None,
            suspicions: self.suspicions.report(cx),
            utc_offset_s: Some(cx.utc_offset_s),
            orderly_changes: true,
            stated_renames: true,
            untested_fencing: self.fencing.untested_nodes(cx),
            load_limits: self
                .coordination
                .load_limits(cx, false)
                .into_iter()
                .map(|(node, limit)| (node, u32::try_from(limit).unwrap_or(u32::MAX)))
                .collect(),
        };
        self.warnings().iter().for_each(|trouble| state.add_trouble(trouble));
        state
    }

    /// The coordinator's answer to a member whose client has asked for the state.
    pub(super) fn state_answer(&self, to: NodeId, request: u64) -> Answer {
        let reports: Vec<TroubleReport> = self.warnings().iter().map(Into::into).collect();
        Answer {
            to: to.0,
            request,
            success: true,
            controller: self.state_name().to_string(),
            idle: self.is_idle(),
            problems: reports.iter().map(|report| report.encode_to_vec().into()).collect(),
            troubles: reports.into_iter().map(|report| report.text).collect(),
            fencing: self.fencing.in_progress(),
            utc_offset_s: Some(self.context.utc_offset_s),
            ..Answer::default()
        }
    }

    /// This member's state, completed by the coordinator's answer.
    pub(super) fn state_with_coordinator(&self, answer: &Answer) -> StateReply {
        let mut state = self.state_reply();
        state.idle = answer.idle;
        state.utc_offset_s = answer.utc_offset_s.or(state.utc_offset_s);
        state.dc_controller = answer.controller.clone();
        state.fencing = with_node_names(&self.context, &answer.fencing);
        // A report is passed on as it is, so that one of an unknown kind reaches a newer client.
        for data in &answer.problems {
            if let Ok(report) = TroubleReport::decode(&data[..]) {
                state.add_trouble(report);
            }
        }
        state
    }

    /// Whether this member coordinates, and has no transition, due plan, pending operation, fencing job or running lease.
    pub(super) fn is_idle(&self) -> bool {
        self.coordination.activity(&self.context) == Some(Activity::Idle)
            && !self.fencing.has_jobs()
            && !self.leases.awaits_expiry(&self.context)
    }

    /// The name of the corresponding state of Pacemaker's controller.
    fn state_name(&self) -> &'static str {
        let cx = &self.context;
        match self.coordination.activity(cx) {
            _ if cx.membership.is_starting() => "S_STARTING",
            _ if !cx.is_in_sync() => "S_PENDING",
            Some(Activity::Idle) if self.is_idle() => "S_IDLE",
            // A coordinator that has nothing to plan may still wait for fencing or a lease.
            Some(Activity::Idle | Activity::Executing) => "S_TRANSITION_ENGINE",
            Some(Activity::WaitingForNodes) => "S_INTEGRATION",
            Some(Activity::Planning) => "S_POLICY_ENGINE",
            None if self.coordinator().is_none() => "S_ELECTION",
            None => "S_NOT_DC",
        }
    }

    /// Everything that keeps the cluster from working as it should.
    fn warnings(&self) -> Vec<Trouble> {
        let cx = &self.context;
        let mut warnings =
            Vec::from_iter(self.notices.unprotected.iter().cloned().map(Trouble::Other));
        if let Some(device) = self.notices.quorum_device.as_ref().filter(|device| device.in_trouble)
        {
            warnings.push(Trouble::QuorumDevice { state: device.says.clone() });
        }
        warnings.extend(super::membership::warnings(cx));
        warnings.extend(cx.cib.warnings(&cx.roster));
        warnings.extend(self.node_troubles.all());
        warnings.extend(cx.provisional_warning());
        warnings.extend(self.commits.warning().map(Trouble::Other));
        let waiting = cx.outdated_warning().or_else(|| cx.unpromoted_warning());
        warnings.extend(waiting.or_else(|| cx.read_only_warning()));
        warnings.extend(cx.lacks_required_fencing().then_some(Trouble::NeedsFencing));
        warnings.extend(cx.mixed_quorum_warning());
        warnings.extend(self.watchdogs.warnings(cx));
        warnings.extend(self.remotes.warnings(cx));
        warnings.extend(self.leases.warnings(cx));
        warnings.extend(node_warnings(cx));
        warnings.extend(self.coordination.pause_warning(cx));
        warnings.extend(self.fencing.warnings(cx));
        warnings.extend(
            self.coordination.scheduler_error().map(|error| Trouble::SchedulerFailed { error }),
        );
        warnings
    }
}

fn with_node_names(cx: &Context, jobs: &[FencingUnderWay]) -> Vec<proto::FencingUnderWay> {
    let convert = |job: &FencingUnderWay| proto::FencingUnderWay {
        target: job.target.clone(),
        action: job.action.clone(),
        client: job.client.clone(),
        executor: cx.name_of(NodeId(job.executor)),
    };
    jobs.iter().map(convert).collect()
}

/// Whether the last attempt on a node was to unfence it, and no device provides unfencing any more.
fn is_about_obsolete_unfencing(cx: &Context, node: &str) -> bool {
    let last = status::fencing::attempts(cx.document()).rfind(|attempt| attempt.target == node);
    last.is_some_and(|attempt| attempt.action == "on")
        && !Devices::new(cx.document(), cx.moment()).iter().any(|device| device.unfences())
}

/// The warnings that follow from the node states in the status.
fn node_warnings(cx: &Context) -> Vec<Trouble> {
    let (cib, fencing) = (cx.document(), cx.is_fencing_enabled());
    let mut warnings = Vec::new();
    for (&node, name) in cx.nodes() {
        let error = status::node_state(cib, node).and_then(NodeState::fence_error);
        let error =
            error.filter(|_| !(cx.is_member(node) && is_about_obsolete_unfencing(cx, name)));
        warnings.extend(
            error.map(|error| Trouble::CannotBeFenced { node: name.clone(), error: error.into() }),
        );
        warnings.push(match cx.standing(node) {
            Some(Standing::Leased) if cx.needs_confirmation() => {
                Trouble::Unconfirmed { node: name.clone() }
            }
            Some(Standing::Leased) => Trouble::Leased { node: name.clone() },
            Some(Standing::Away) => {
                let minutes = status::away_seconds(cib, node).unwrap_or_default().div_ceil(60);
                Trouble::Restarts { node: name.clone(), minutes }
            }
            Some(Standing::Lost) if fencing && !cx.has_quorum() => {
                Trouble::NotFenced { node: name.clone() }
            }
            Some(Standing::Lost) if fencing && error.is_none() => {
                Trouble::NotYetFenced { node: name.clone() }
            }
            _ => continue,
        });
    }
    warnings
}
