//! Predicts what the loss of each node would do to the services.
//!
//! That is slow in a large cluster, so the coordinator publishes its prediction with a digest of the inputs. A client
//! reuses the prediction if it computes the same digest.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, Instant};

use crm_assess::Settings;
use crm_core::cib::{Element, Version};
use crm_core::model::attributes::Decisive;
use crm_core::model::status;
use crm_core::scheduler::model::Cluster;

use super::settings::settings;
use super::{Assessment, Daemon, as_planned};
use crate::service::Forecast;

/// Up to this product of nodes and resources, a prediction takes milliseconds, and every client makes its own if the
/// coordinator's is out of date.
const SMALL_CLUSTER: usize = 400;
/// Changes with the contents of a prediction, so that one from an older release is not reused.
const FORMAT: u32 = 3;
/// How long a prediction holds if the configuration has rules about the time.
const RULE_PERIOD_S: i64 = 900;

impl Assessment {
    /// Whether predictions take no noticeable time.
    pub fn is_small(&self) -> bool {
        self.cluster.nodes.len() * self.cluster.resources.len() <= SMALL_CLUSTER
    }
}

/// The coordinator's prediction if that is current, or else a new one. Returns `None` if the cluster is large, and a
/// new prediction would take longer than `budget`.
pub(super) fn forecast(
    assessment: &Assessment,
    daemon: &Daemon,
    budget: Duration,
) -> Option<Forecast> {
    let settings = settings(&assessment.cib, Some(daemon));
    let inputs = digest(assessment, &settings);
    if let Some(published) = &daemon.observed.bulletin.forecast
        && published.inputs == inputs
    {
        return Some(published.clone());
    }

    let began = Instant::now();
    let may_continue = || assessment.is_small() || began.elapsed() < budget;
    if !may_continue() {
        return None;
    }

    let planned = as_planned(&assessment.cib, daemon);
    let result = match crm_assess::protection(&planned, &settings, &may_continue) {
        Ok(Some(protection)) => Ok(protection),
        Ok(None) => return None,
        Err(error) => Err(error.to_string()),
    };
    Some(Forecast { inputs, result })
}

/// A digest of the inputs of a prediction. It leaves out what changes in an idle cluster: the results of monitors, and
/// the attributes on which nothing depends.
fn digest(assessment: &Assessment, settings: &Settings) -> u64 {
    let cib = &assessment.cib;
    let cluster = &*assessment.cluster;
    let mut hasher = DefaultHasher::new();

    FORMAT.hash(&mut hasher);
    hash_votes_and_defects(settings, &mut hasher);

    let version = Version::of(cib);
    (version.admin_epoch, version.epoch).hash(&mut hasher);
    assessment.quorate.hash(&mut hasher);
    (&settings.is_witness_down, &settings.without_witness, &settings.is_outdated).hash(&mut hasher);

    hash_nodes(cib, cluster, &mut hasher);
    hash_resources(cluster, &mut hasher);
    for ticket in cluster.tickets.iter() {
        (&ticket.id, ticket.granted, ticket.standby).hash(&mut hasher);
    }

    cluster.failed_ops.len().hash(&mut hasher);
    cluster.options.have_watchdog.hash(&mut hasher);
    status::away(cib).count().hash(&mut hasher);

    let rule_period = has_time_rules(cib).then_some(settings.now.epoch / RULE_PERIOD_S);
    rule_period.hash(&mut hasher);

    hasher.finish()
}

/// Hashes the quorum settings, and the defects that the members have reported.
fn hash_votes_and_defects(settings: &Settings, hasher: &mut DefaultHasher) {
    let Settings { conf, obstacles, unfit, failed_tests, stale_copies, lossy_instances, .. } =
        settings;

    let votes = conf.as_ref().map(|conf| (&conf.quorum, &conf.quorum_options, conf.nodes.len()));
    format!("{votes:?} {obstacles:?} {unfit:?} {failed_tests:?}").hash(hasher);

    for copy in stale_copies {
        format!("{copy:?}").hash(hasher);
    }
    for instance in lossy_instances {
        format!("{instance:?}").hash(hasher);
    }
}

fn hash_nodes(cib: &Element, cluster: &Cluster, hasher: &mut DefaultHasher) {
    let decisive = Decisive::of(cib);

    for node in &cluster.nodes {
        (&node.name, node.online, node.unclean, node.pending, node.standby, node.maintenance)
            .hash(hasher);
        for attribute in node.attributes.iter().filter(|(name, _)| decisive.contains(name)) {
            attribute.hash(hasher);
        }
    }
}

fn hash_resources(cluster: &Cluster, hasher: &mut DefaultHasher) {
    for resource in &cluster.resources {
        (&resource.id, resource.role.as_str(), resource.failed, resource.managed).hash(hasher);
        for &node in resource.active_on.iter() {
            cluster[node].name.hash(hasher);
        }
    }
}

fn has_time_rules(cib: &Element) -> bool {
    let mut elements = cib.child("configuration").into_iter().flat_map(Element::descendants);
    elements.any(|element| element.name() == "date_expression")
}
