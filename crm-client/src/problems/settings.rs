//! What the daemon and the members have reported, in the terms of the predictor.

use std::time::Duration;

use crm_api::observation::{FenceDefect, Need};
use crm_api::proto::StateReply;
use crm_api::trouble::Trouble;
use crm_assess::{FailedTest, LossyInstance, Obstacle, Settings, StaleCopy, Unfit};
use crm_core::agents::{Database, Facts, Manages};
use crm_core::cib::Element;
use crm_core::model::status::{self, NodeState, history::base};
use crm_core::rules::Moment;
use crm_core::scalar::condition::{
    FORWARDING_OFF, LOG_NOT_FLUSHED, NO_GREETING, NO_REAL_SERVER, PEER_UNREACHABLE,
    REPLICATION_DELAYED, REPLICATION_FILTERED, SEMI_SYNC_OFF, Severity, TABLE_REFUSED,
    UNFIT_AS_PRIMARY, UNSAFE_SETTING, VOLUME_STALLED,
};
use crm_core::scalar::step::Step;
use crm_language::Kind;
use crm_language::configuration::{Configuration, Object};
use crm_messaging::config::{ClusterConf, EngineKind};

use super::{Code, Daemon, Problem, steps};
use crate::service::Observed;
use crate::service::readiness::Readiness;

fn obstacles(cib: &Element, daemon: &Daemon) -> Vec<Obstacle> {
    let observed = &daemon.observed;
    let mut all = Vec::new();
    for defect in
        Readiness::new(cib, observed).defects.iter().filter(|it| it.check.need != Need::Alert)
    {
        all.extend(defect.check.resources.iter().map(|id| Obstacle {
            resource: id.clone(),
            node: defect.node.into(),
            reason: format!("{} is not ready for {id}: {}", defect.node, defect.reason),
            remedy: defect.remedy(),
            is_conclusive: defect.is_conclusive,
        }));
    }

    all.extend(daemon.troubles().iter().flat_map(|trouble| full_volume(cib, trouble)));
    all
}

/// The data of a server that is no clone moves with it, so a full disk would prevent its start on every other node.
fn full_volume(cib: &Element, trouble: &Trouble) -> Vec<Obstacle> {
    let Trouble::Condition { resource, node, code, text, advice, .. } = trouble else {
        return Vec::new();
    };
    let resource = base(resource);
    if code != DISK_FULL || is_cloned(cib, resource) {
        return Vec::new();
    }

    let nodes = status::node_states(cib).filter_map(NodeState::name);
    let obstacle = |other: &str| Obstacle {
        resource: resource.into(),
        node: other.into(),
        reason: format!("{resource} could not start again: {text}"),
        remedy: steps::next_of_agent(advice),
        is_conclusive: false,
    };
    nodes.filter(|other| other != node).map(obstacle).collect()
}

fn is_cloned(cib: &Element, resource: &str) -> bool {
    let top_level = cib.at(&["configuration", "resources"]).into_iter().flat_map(Element::children);
    let mut clones = top_level.filter(|top| !matches!(top.name(), "primitive" | "group"));

    clones.any(|clone| clone.find_id(resource).is_some())
}

/// The condition with which the MySQL agent reports that its data directory has no space.
const DISK_FULL: &str = "disk-full";

/// The node or standby instance that a trouble makes unfit for a takeover.
fn unfit(cib: &Element, trouble: Trouble) -> Option<Unfit> {
    match trouble {
        Trouble::OwnDisk { node, .. }
        | Trouble::Disk { node, .. }
        | Trouble::SilentDisk { node } => {
            let reason = format!("the disk of {node} cannot be written");
            let remedy = Step::manual(format!("repair the disk of {node}"));
            Some(Unfit { node, resource: None, reason, remedy })
        }
        Trouble::DiskFull { node } => {
            let reason = format!("the disk of {node} is full");
            let remedy = Step::manual(format!("free space on {node}"));
            Some(Unfit { node, resource: None, reason, remedy })
        }
        Trouble::Condition { resource, node, code, severity, text, advice, .. }
            if code == DISK_FULL
                || severity == Severity::Critical
                || severity == Severity::Warning && forbids_promotion(cib, &resource, &node) =>
        {
            let resource = base(&resource).to_string();
            let reason = format!("{resource} on {node}: {text}");
            Some(Unfit {
                node,
                resource: Some(resource),
                reason,
                remedy: steps::next_of_agent(&advice),
            })
        }
        _ => None,
    }
}

/// The members that a device is about to reset. The coordinator treats them as if in standby.
fn awaiting_reset(state: &StateReply) -> Vec<Unfit> {
    let is_online =
        |node: &str| state.members.iter().any(|member| member.name == node && member.online);
    let fencings = state.fencing.iter().filter(|job| job.action != "on" && is_online(&job.target));

    let unfit = |node: &str| Unfit {
        node: node.into(),
        resource: None,
        reason: format!("{node} is being fenced"),
        remedy: steps::watch(),
    };
    fencings.map(|fencing| unfit(&fencing.target)).collect()
}

/// Whether an agent has ruled out the promotion of its instance. Its conditions then explain what the score does not.
fn forbids_promotion(cib: &Element, resource: &str, node: &str) -> bool {
    let name = format!("master-{}", base(resource));
    status::node_named(cib, node).and_then(|state| state.attribute(&name)) == Some("-INFINITY")
}

fn stale_copies(observed: &Observed) -> Vec<StaleCopy> {
    let copies = || {
        let reports = observed.reports.iter();
        reports.flat_map(|(node, report)| report.drbd.iter().map(move |copy| (node, copy)))
    };

    let mut stale = Vec::new();
    for (node, copy) in copies().filter(|(_, copy)| !copy.primary && !copy.is_client()) {
        let is_superseded =
            copies().any(|(_, other)| other.name == copy.name && other.accepts_writes());
        let currency = copy.currency(is_superseded);
        if !currency.has_all_data() {
            stale.push(StaleCopy { name: copy.name.clone(), node: node.clone(), currency });
        }
    }
    stale
}

/// Reports a witness that was added to cluster.conf after the start of the daemon.
pub(super) fn unused_witness(daemon: &Daemon) -> Option<Problem> {
    let state = daemon.state().filter(|state| state.idle && state.device.is_none())?;
    let conf = ClusterConf::parse("cluster.conf", &daemon.conf).ok()?;
    if conf.device.is_none() || conf.engine != EngineKind::Ring {
        return None;
    }

    let text = format!(
        "cluster.conf has a quorum device, which the daemon of {} is not using",
        state.local_node
    );
    let restart = steps::restart_daemon().on_each(state.members.iter().map(|member| &member.name));
    Some(Problem::new(Code::QuorumDevice, "", text, [restart.after("add it on every node")]))
}

/// A daemon keeps counting the vote of a witness until it restarts, even if that has been deleted from the file.
fn as_running(mut conf: ClusterConf, state: Option<&StateReply>) -> Option<ClusterConf> {
    const WITH_WITNESS: &str = "totem {\nversion: 2\ncluster_name: pair\n}\n\
        nodelist {\nnode {\nname: a\nnodeid: 1\nring0_addr: 192.0.2.1\n}\nnode {\nname: b\nnodeid: 2\nring0_addr: 192.0.2.2\n}\n}\n\
        quorum {\ndevice {\nmodel: net\nvotes: 1\nnet {\nhost: 192.0.2.3\n}\n}\n}\n";

    if conf.device.is_none() && state.is_some_and(|state| state.device.is_some()) {
        let model = ClusterConf::parse("cluster.conf", WITH_WITNESS).ok()?;
        conf.quorum.two_node = false;
        conf.quorum_options.device = model.quorum_options.device;
        conf.device = model.device;
    }
    Some(conf)
}

fn lossy_instance(cib: &Element, trouble: Trouble) -> Option<LossyInstance> {
    let Trouble::Condition { resource, node, code, severity, text, advice, .. } = trouble else {
        return None;
    };
    let resource = base(&resource).to_string();

    let is_lossy = match code.as_str() {
        LOG_NOT_FLUSHED | REPLICATION_DELAYED | REPLICATION_FILTERED | TABLE_REFUSED
        | UNFIT_AS_PRIMARY | UNSAFE_SETTING | SEMI_SYNC_OFF => true,
        // The active instance reports these as critical.
        FORWARDING_OFF | NO_REAL_SERVER | NO_GREETING | VOLUME_STALLED => {
            severity == Severity::Warning
        }
        // The primary commits alone, which its replicas learn only at their next monitor.
        PEER_UNREACHABLE => {
            let primitive = cib.at(&["configuration", "resources"])?.find_id(&resource)?;
            Facts::of_element(primitive).manages == Manages::Database(Database::MySql)
        }
        _ => false,
    };
    if !is_lossy {
        return None;
    }

    let reason = format!("{resource} on {node}: {text}");
    let obstacle = Obstacle {
        resource,
        node,
        reason,
        remedy: steps::next_of_agent(&advice),
        is_conclusive: false,
    };
    Some(LossyInstance { obstacle, is_chosen: severity == Severity::Notice })
}

/// A device that is disproved for a node has failed its test from every node.
fn disproved_device(cib: &Element, trouble: &Trouble) -> Vec<FailedTest> {
    let Trouble::DeviceDisproved { device, node } = trouble else { return Vec::new() };

    let reason = format!("it did not reset {node}, although it confirmed that");
    let mut failures = no_device_fences(cib, node, &reason);
    failures.retain(|failure| failure.device == *device);
    failures
}

/// A failed test of every device, from every node, against one target.
pub(crate) fn no_device_fences(cib: &Element, target: &str, reason: &str) -> Vec<FailedTest> {
    let configuration = Configuration::new(cib);
    let is_device = |object: &Object<'_>| {
        let primitive = configuration.resolved(object.element);
        object.kind == Kind::Primitive
            && primitive.is_some_and(|primitive| primitive.attr("class") == Some("stonith"))
    };

    let mut failures = Vec::new();
    for device in configuration.objects().into_iter().filter(is_device) {
        let executors = status::node_states(cib).filter_map(NodeState::name);
        failures.extend(executors.map(|executor| FailedTest {
            device: device.id.to_string(),
            from: executor.into(),
            target: Some(target.into()),
            reason: reason.into(),
        }));
    }
    failures
}

/// The quorum settings, and what the daemon and the members have reported. A report names what is assumed instead.
pub(crate) fn settings(cib: &Element, daemon: Option<&Daemon>) -> Settings {
    let state = daemon.and_then(Daemon::state);
    let has_started_alone = |state: &StateReply| {
        state.typed_troubles().iter().any(|trouble| matches!(trouble, Trouble::StartedAlone { .. }))
    };
    let reports = || daemon.into_iter().flat_map(|it| &it.observed.reports);
    let members = || state.into_iter().flat_map(|it| &it.members);
    let without_witness: Vec<String> =
        reports().filter(|(_, it)| it.witness.is_some()).map(|it| it.0.clone()).collect();
    let failed_tests = reports().flat_map(|(node, report)| {
        let test = |FenceDefect { device, target, reason, .. }| FailedTest {
            device,
            from: node.clone(),
            target,
            reason,
        };
        report.fence_defects.iter().cloned().map(test)
    });
    let troubles = daemon.into_iter().flat_map(Daemon::troubles);
    let disproved = troubles.flat_map(|trouble| disproved_device(cib, &trouble));
    // The file of this machine says nothing about another cluster that the socket leads to.
    let is_own = |conf: &ClusterConf| {
        members().all(|member| conf.nodes.iter().any(|it| it.name == member.name))
    };
    // The coordinator decides, and this shell or node may have another time zone.
    let mut now = Moment::now();
    now.offset = state.and_then(|it| it.utc_offset_s).unwrap_or(now.offset);
    Settings {
        now,
        conf: daemon
            .and_then(|it| ClusterConf::parse("cluster.conf", &it.conf).ok())
            .filter(is_own)
            .and_then(|conf| as_running(conf, state)),
        is_witness_down: match without_witness.is_empty() {
            true => state.and_then(|state| state.device.as_ref()).is_some_and(|it| it.in_trouble),
            false => members().all(|it| !it.online || without_witness.contains(&it.name)),
        },
        without_witness,
        obstacles: daemon.map(|daemon| obstacles(cib, daemon)).unwrap_or_default(),
        unfit: daemon
            .into_iter()
            .flat_map(Daemon::troubles)
            .filter_map(|trouble| unfit(cib, trouble))
            .chain(state.into_iter().flat_map(awaiting_reset))
            .collect(),
        stale_copies: daemon.map(|daemon| stale_copies(&daemon.observed)).unwrap_or_default(),
        lossy_instances: daemon
            .into_iter()
            .flat_map(Daemon::troubles)
            .filter_map(|trouble| lossy_instance(cib, trouble))
            .collect(),
        failed_tests: failed_tests.chain(disproved).collect(),
        is_outdated: state.is_some_and(|state| state.quorate && has_started_alone(state)),
        fence_time: None,
        reported_timeout: state
            .and_then(|state| state.ring.as_ref())
            .map(|ring| Duration::from_millis(ring.failure_timeout_ms))
            .filter(|timeout| !timeout.is_zero()),
    }
}
