//! The result of an assessment. It is also the JSON format.

use schemars::JsonSchema;
use serde::Serialize;

use crm_core::scalar::step::{self, Step};

use crate::fault::Fault;

/// What a failure does to a service, from the mildest to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Survival")]
pub enum Verdict {
    /// A clone keeps running with fewer instances.
    Degraded,
    /// It is restarted where it runs.
    Restarted,
    /// It is started or promoted on another node.
    Moved,
    /// The nodes can fence each other, at the same time or in turn.
    AtRisk,
    /// It stays down until an administrator acts.
    Lost,
    /// It runs twice if a stop takes as long as its timeout allows, or if a node that was not really fenced is alive.
    MayRunTwice,
    /// It runs, or is promoted, on both sides of a partition.
    RunsTwice,
}

impl Verdict {
    /// Whether the cluster keeps or recovers the service by itself.
    pub fn survives(self) -> bool {
        self <= Verdict::Moved
    }
}

/// Why a service does not survive, and what would change that.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub struct Cause {
    /// One clause each.
    pub reasons: Vec<String>,
    /// Changes that remove a reason.
    #[serde(serialize_with = "rendered")]
    #[schemars(with = "Vec<String>")]
    pub remedies: Vec<Step>,
}

fn rendered<S: serde::Serializer>(remedies: &[Step], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(remedies.iter().map(Step::to_string))
}

impl Cause {
    /// A cause whose remedy is work without a command.
    pub(crate) fn new(reason: impl Into<String>, work: impl Into<String>) -> Cause {
        Cause::with_step(reason, Step::manual(work))
    }

    pub(crate) fn with_step(reason: impl Into<String>, remedy: Step) -> Cause {
        Cause { reasons: vec![reason.into()], remedies: vec![remedy] }
    }

    /// The remedies in one line.
    pub fn help(&self) -> String {
        step::help(&self.remedies)
    }
}

/// The effect of a scenario on one service.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Impact {
    /// A top-level resource.
    pub service: String,
    /// What happens to it.
    pub verdict: Verdict,
    /// Where it runs afterwards; for a promotable clone, where it is promoted.
    pub nodes: Vec<String>,
    /// How long it is unavailable; none if it does not survive.
    pub outage_ms: Option<u64>,
    /// No part of it has failed: it is affected through constraints or placement.
    pub collateral: bool,
    /// Its healthy primitives that are stopped or demoted.
    pub restarted: Vec<String>,
    /// Empty if it survives.
    #[serde(flatten)]
    pub cause: Cause,
}

/// Simultaneous failures and their effects.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[schemars(rename = "FailureScenario")]
pub struct Scenario {
    /// The faults in words.
    pub failure: String,
    /// One or two.
    pub faults: Vec<Fault>,
    /// The affected services, the worst first. Services that are not listed keep running.
    pub impacts: Vec<Impact>,
}

impl Scenario {
    /// The services that do not survive. The loss of quorum has none: it is a consequence of other failures, and
    /// stopping services is its purpose.
    pub(crate) fn casualties(&self) -> impl Iterator<Item = &Impact> {
        let counts = self.faults != [Fault::Quorum];
        self.impacts.iter().filter(move |impact| counts && !impact.verdict.survives())
    }
}

/// A point of failure: services that do not survive, for one cause.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[schemars(rename = "WeakPoint")]
pub struct Finding {
    /// 1 for a single point of failure, 2 if it takes two failures.
    pub depth: usize,
    /// Each of these has that effect.
    pub failures: Vec<String>,
    /// The faults of each of the `failures`.
    #[serde(skip)]
    pub faults: Vec<Vec<Fault>>,
    /// The services.
    pub services: Vec<String>,
    /// What happens to them.
    pub verdict: Verdict,
    /// Why.
    #[serde(flatten)]
    pub cause: Cause,
}

/// One service over all single failures.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct ServiceSummary {
    /// A top-level resource.
    pub service: String,
    /// Where it runs now; for a promotable clone, where it is promoted.
    pub nodes: Vec<String>,
    /// The single failures that it does not survive.
    pub fatal: Vec<String>,
    /// Its longest outage among those that it survives.
    pub outage_ms: u64,
    /// The failure with that outage.
    pub failure: Option<String>,
}

/// An assessment.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[schemars(rename = "Assessment")]
pub struct Report {
    /// All scenarios were simulated, there is no finding, and the services in the scope run: at least one.
    pub resilient: bool,
    /// The largest number of simultaneous failures.
    pub depth: usize,
    /// The number of scenarios.
    pub total: usize,
    /// Fewer than `total` if the assessment was cancelled.
    pub simulated: usize,
    /// Single points of failure first.
    pub findings: Vec<Finding>,
    /// The running services, the most vulnerable first.
    pub services: Vec<ServiceSummary>,
    /// Every single failure, and the pairs that take down a service which survives each of the two.
    pub scenarios: Vec<Scenario>,
    /// Weaknesses that are no finding.
    pub warnings: Vec<String>,
    /// What could not be read from the cluster.
    pub assumptions: Vec<String>,
    /// The number of services in the scope that are wholly or partly down. A warning names them.
    #[serde(skip)]
    pub(crate) down: usize,
    /// The nodes whose recovery is outstanding. Each has a warning.
    #[serde(skip)]
    pub(crate) unclean: Vec<String>,
}

impl Report {
    /// Notes that a service is down, if it was assessed as running.
    pub fn add_outage(&mut self, service: &str, reason: &str) {
        if self.services.iter().any(|it| it.service == service) {
            self.warnings.insert(0, format!("{service} is down at present: {reason}."));
            (self.resilient, self.down) = (false, self.down + 1);
        }
    }
}
