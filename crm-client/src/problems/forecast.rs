//! The predictor's answer to the loss of each node, and when an earlier answer still holds.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, Instant};

use crm_assess::Settings;
use crm_core::cib::Version;
use crm_core::model::attributes::Decisive;
use crm_core::model::status;

use super::settings::settings;
use super::{Assessment, Daemon, as_planned};
use crate::service::Forecast;

/// Up to this product of nodes and resources, a prediction takes milliseconds, and every client makes its own if the
/// coordinator's is out of date.
const SMALL_CLUSTER: usize = 400;
/// Changes with the contents of a prediction, so that one from an older release is not reused.
const FORMAT: u32 = 2;
/// How long a prediction holds if the configuration has rules about the time.
const RULE_PERIOD_S: i64 = 900;

impl Assessment {
    /// Whether predictions take no noticeable time.
    pub fn is_small(&self) -> bool {
        self.cluster.nodes.len() * self.cluster.resources.len() <= SMALL_CLUSTER
    }
}

/// None if the cluster is large, and a new prediction would take longer than `budget`.
pub(super) fn forecast(it: &Assessment, daemon: &Daemon, budget: Duration) -> Option<Forecast> {
    let settings = settings(&it.cib, Some(daemon));
    let inputs = digest(it, &settings);
    if let Some(known) = daemon.observed.bulletin.forecast.as_ref().filter(|it| it.inputs == inputs)
    {
        return Some(known.clone());
    }
    let began = Instant::now();
    let may_continue = || it.is_small() || began.elapsed() < budget;
    if !may_continue() {
        return None;
    }
    let result = crm_assess::protection(&as_planned(&it.cib, daemon), &settings, &may_continue);
    Some(Forecast { inputs, result: result.map_err(|error| error.to_string()).transpose()? })
}

/// It leaves out what changes in an idle cluster: the results of monitors, and the attributes on which nothing depends.
fn digest(it: &Assessment, settings: &Settings) -> u64 {
    let (cluster, version, state) = (&*it.cluster, Version::of(&it.cib), &mut DefaultHasher::new());
    let Settings {
        conf,
        is_witness_down,
        without_witness,
        obstacles,
        unfit,
        stale_copies,
        lossy_instances,
        failed_tests,
        is_outdated,
        now,
        ..
    } = settings;
    FORMAT.hash(state);
    let votes = conf.as_ref().map(|it| (&it.quorum, &it.quorum_options, it.nodes.len()));
    format!("{votes:?} {obstacles:?} {unfit:?} {failed_tests:?}").hash(state);
    stale_copies.iter().for_each(|copy| format!("{copy:?}").hash(state));
    lossy_instances.iter().for_each(|instance| format!("{instance:?}").hash(state));
    (version.admin_epoch, version.epoch, it.quorate, is_witness_down, without_witness, is_outdated)
        .hash(state);
    let decisive = Decisive::of(&it.cib);
    for node in &cluster.nodes {
        (&node.name, node.online, node.unclean, node.pending, node.standby, node.maintenance)
            .hash(state);
        node.attributes
            .iter()
            .filter(|(name, _)| decisive.contains(name))
            .for_each(|pair| pair.hash(state));
    }
    for resource in &cluster.resources {
        (&resource.id, resource.role.as_str(), resource.failed, resource.managed).hash(state);
        resource.active_on.iter().for_each(|&node| cluster[node].name.hash(state));
    }
    cluster
        .tickets
        .iter()
        .for_each(|ticket| (&ticket.id, ticket.granted, ticket.standby).hash(state));
    (cluster.failed_ops.len(), cluster.options.have_watchdog, status::away(&it.cib).count())
        .hash(state);
    let mut objects = it.cib.child("configuration").into_iter().flat_map(|it| it.descendants());
    objects
        .any(|it| it.name() == "date_expression")
        .then_some(now.epoch / RULE_PERIOD_S)
        .hash(state);
    state.finish()
}
