//! The single list of a cluster's problems. A [`Problem`] is an entry of what the JSON output calls `troubles`.
//!
//! `crm status`, `crm cluster health`, `crm_mon -s`, their JSON forms, the console and the metrics all present this
//! list. [`Assessment::new`] is pure; [`ask`] fetches its inputs. The health check adds an [`Examination`], which waits
//! for a reply from every member, and [`advice`], which is also what `crm lint` prints.
//!
//! [`Assessment::new`] runs the scheduler on the CIB, and then the checks in the submodules, each of which adds
//! [`Problem`]s. Its inputs and results:
//!
//! - A [`Daemon`] is what the local daemon has answered: its state, the problems that it knows of itself (the only ones
//!   that the code calls *troubles*), and the members' reports. There is none for a CIB file.
//! - A [`Service`] is a top-level resource with its state. Its *protection* is whether it would survive the loss of a
//!   node. That needs a simulation, so [`Assessment::with_protection`] adds it separately.
//! - A *condition* is a fault that an agent reports about a running resource, such as a broken replication.
//! - A *hold* in [`Daemon::holds`] is an offline node on which unmanaged resources may still run, with the list of
//!   those resources. (In [`services`], the word means an operator's temporary instruction, such as standby or a ban.)
//! - A user's [`Sight`] is how much of the CIB the access control lists let that user read.
//!
//! # When the cluster manages nothing
//!
//! With the Corosync engine and without fencing, the daemon *manages nothing*. It then plans with maintenance mode and
//! fencing turned on; see [`crm_serving::as_planned`]. The checks must not take these two values for the administrator's.

pub mod advice;
pub mod agents;
mod causes;
mod code;
mod conditions;
mod conflicts;
mod daemon;
mod examination;
mod failover;
mod fencing;
mod forecast;
mod holds;
pub mod maintenance;
mod nodes;
mod order;
mod outdated;
mod readiness;
mod remote;
mod reported;
mod resources;
mod services;
mod serving;
pub(crate) mod settings;
mod silences;
pub(crate) mod steps;
mod survey;
mod tickets;
mod twins;
pub mod unfinished;
pub mod units;
mod unserved;
mod vrrp;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crm_api::proto::StateReply;
use crm_api::trouble::Trouble;
use crm_assess::avoided;
use crm_core::cib::{Element, upgrade};
use crm_core::model::marks;
use crm_core::model::status;
use crm_core::model::status::planning;
use crm_core::rules::Moment;
use crm_core::scalar::condition::{ANSWER_AWAITED, PEER_UNREACHABLE};
use crm_core::scalar::step::{self, Step};
use crm_core::scheduler::model::Cluster;
use crm_core::scheduler::{self, Input, Schedule};
use crm_serving::{Intent, dependencies};
use schemars::JsonSchema;
use serde::Serialize;

use crate::access::{Access, AccessError, Sight};
use crate::acl_filter::Filter;
use crate::replicas::{self, Replicated};
use crate::service::{Forecast, Service, rendered};

pub use causes::Cause;
pub use code::{Code, Scope, Severity};
pub use conditions::Condition;
pub use daemon::{Daemon, manages_nothing, realtime_advice};
pub use examination::{Examination, survey_members};
pub use failover::failover_advice;
pub use fencing::needless_delay;
pub(crate) use fencing::newly_unfenceable;
pub use order::{Entry, cause_first, entries};
pub use remote::Attachment;
pub use reported::runs_only_corosync;
pub use survey::{Survey, renew_readiness};

/// The subject to pass to [`Problem::new`] for a problem of the whole cluster, which has none.
const NO_SUBJECT: &str = "";

/// The budget that allows no time to simulate a large cluster: its protection is known only if the coordinator's
/// prediction is current. A small cluster is simulated whatever the budget.
const NO_SIMULATION_BUDGET: Duration = Duration::ZERO;

/// Something that is not as it should be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Problem {
    /// What kind of problem it is.
    #[schemars(with = "String")]
    pub code: Code,
    /// The severity of the code.
    pub severity: Severity,
    /// What `subject` names.
    pub scope: Scope,
    /// The node or resource; none if the whole cluster is affected.
    pub subject: Option<String>,
    /// The nodes that it is about.
    pub nodes: Vec<String>,
    /// What is wrong and why, in one line. It has no advice.
    pub text: String,
    /// What to do, beginning with the next step.
    #[serde(flatten, serialize_with = "rendered::serialize")]
    #[schemars(with = "rendered::Rendered")]
    pub steps: Vec<Step>,
    /// The problem of which this is a consequence. That one has no cause itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Cause")]
    pub cause: Option<Cause>,
    /// The details of a condition that an agent reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Condition")]
    pub condition: Option<Condition>,
    /// The resources other than its subject that its text or its steps name.
    #[serde(skip)]
    pub related: Vec<String>,
    /// Its text or its steps may quote free text, as from the scheduler or the predictor, which can name anything.
    #[serde(skip)]
    pub quotes_reasons: bool,
    /// Replaces a text that quotes an agent's exit reason; see [`Problem::public_text`].
    #[serde(skip)]
    pub without_exit_reason: Option<String>,
    /// Set for a fault that other nodes can have too.
    #[serde(skip)]
    pub occurrence: Option<Occurrence>,
}

/// A fault on one node. Problems with equal statements are one [`Entry`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Occurrence {
    /// The node.
    pub node: String,
    /// What is wrong, without that node and without a time.
    pub statement: String,
}

impl Problem {
    /// A problem of a node or resource, or of the cluster if the code has that scope.
    pub fn new(
        code: Code,
        subject: &str,
        text: impl Into<String>,
        steps: impl IntoIterator<Item = Step>,
    ) -> Problem {
        let subject = (code.scope() != Scope::Cluster).then(|| subject.to_string());
        Problem {
            code,
            severity: code.severity(),
            scope: code.scope(),
            nodes: subject.iter().filter(|_| code.scope() == Scope::Node).cloned().collect(),
            subject,
            text: text.into(),
            steps: steps.into_iter().collect(),
            cause: None,
            condition: None,
            related: Vec::new(),
            quotes_reasons: !code.names_only_its_objects(),
            without_exit_reason: None,
            occurrence: None,
        }
    }

    /// Sets the nodes that it is about.
    #[must_use]
    pub fn with_nodes(self, nodes: impl IntoIterator<Item = impl Into<String>>) -> Problem {
        Problem { nodes: nodes.into_iter().map(Into::into).collect(), ..self }
    }

    /// The text that may leave the cluster. An exit reason can be the last line that an application has printed.
    pub fn public_text(&self) -> &str {
        self.without_exit_reason.as_ref().unwrap_or(&self.text)
    }

    /// The steps in one line.
    pub fn help(&self) -> String {
        step::help(&self.steps)
    }

    /// The commands of its steps.
    pub fn commands(&self) -> Vec<&str> {
        self.steps.iter().filter_map(|step| step.command.as_deref()).collect()
    }

    /// The problem that [`cause`](Problem::cause) names.
    pub fn cause_among<'a>(&self, problems: &'a [Problem]) -> Option<&'a Problem> {
        let cause = self.cause.as_ref()?;
        problems.iter().find(|problem| cause.names(problem) && problem.cause.is_none())
    }

    /// Whether it is the report of an instance that cannot reach another one.
    pub fn misses_peer(&self) -> bool {
        self.condition.as_ref().is_some_and(|condition| condition.code == PEER_UNREACHABLE)
    }

    /// Whether a user may read its [public text](Problem::public_text) and its steps.
    pub(crate) fn is_shown_by(&self, filter: &Filter) -> bool {
        let places = self.steps.iter().flat_map(|step| &step.nodes);
        let mut objects = self.subject.iter().chain(&self.nodes).chain(&self.related).chain(places);

        objects.all(|name| filter.shows(name)) && (!self.quotes_reasons || filter.shows_reasons())
    }

    /// Removes what a user may not read. The general meaning of its code then replaces its text.
    pub(crate) fn restrict(&mut self, filter: &Filter) {
        if !filter.shows_reasons() {
            // An exit reason can name anything.
            self.text = self.public_text().to_string();
            self.occurrence = None;
        }
        if self.is_shown_by(filter) {
            return;
        }

        let subject = self.subject.as_deref().unwrap_or("the cluster");
        self.text = format!("{subject}: {} The reason is hidden from you.", self.code.meaning());
        self.steps = vec![Step::manual("ask an administrator")];
        self.nodes.retain(|node| filter.shows(node));
        self.without_exit_reason = None;
        if let Some(condition) = &mut self.condition {
            condition.text.clone_from(&self.text);
        }
    }

    /// Whether the subject is this node or resource.
    pub fn is_about(&self, scope: Scope, name: &str) -> bool {
        self.scope == scope && self.subject.as_deref() == Some(name)
    }
}

fn has_code(problems: &[Problem], code: Code) -> bool {
    problems.iter().any(|problem| problem.code == code)
}

/// The highest severity in a list; none for a healthy cluster.
pub fn worst(problems: &[Problem]) -> Option<Severity> {
    problems.iter().map(|problem| problem.severity).max()
}

/// A cluster's state, what the scheduler would do about it, and its problems.
pub struct Assessment {
    /// The document.
    pub cib: Element,
    /// The current state.
    pub cluster: Arc<Cluster>,
    /// The scheduler's decision.
    pub schedule: Schedule,
    /// Whether this partition has quorum; none if a file does not record it.
    pub quorate: Option<bool>,
    /// The problems, the worst first.
    pub problems: Vec<Problem>,
    /// The state of each service.
    pub services: Vec<Service>,
    /// The copies of replicated data; empty for a file.
    pub replicated: Vec<Replicated>,
    /// The prediction on which the protection of the services is based; see [`Assessment::with_protection`].
    pub forecast: Option<Forecast>,
    /// The step that would end the outage of a service, by its name; see [`Assessment::with_protection`].
    pub(crate) ways_back: BTreeMap<String, Step>,
    /// The cluster [manages nothing](self#when-the-cluster-manages-nothing), so maintenance mode and fencing are
    /// overridden in `cluster` and `schedule`.
    manages_nothing: bool,
    /// What is not meant to run.
    intent: Intent,
    /// The cached result of [`Assessment::stuck`].
    stuck: OnceLock<BTreeSet<String>>,
    /// What the access control lists let the user see.
    pub(crate) filter: Filter,
}

impl Assessment {
    /// Whether the cluster has no work in progress. The wait for a service's first answer is a part of its start.
    pub fn is_idle(&self, state: &StateReply) -> bool {
        let mut conditions = self.problems.iter().filter_map(|problem| problem.condition.as_ref());
        state.idle && !conditions.any(|condition| condition.code == ANSWER_AWAITED)
    }

    /// Assesses a document in a current schema. `daemon` is none for a file; `now` is in seconds of the epoch.
    pub fn new(cib: &Element, daemon: Option<&Daemon>, now: i64) -> Assessment {
        let cib = cib.clone();
        let planned = match daemon {
            Some(daemon) => as_planned(&cib, daemon),
            None => cib.clone(),
        };
        let moment = Moment::local(now);
        let cluster = Arc::new(scheduler::status(&scheduler_input(&planned, moment)));
        let schedule = schedule_like_daemon(&planned, &cluster, moment);

        let quorate = match daemon.and_then(Daemon::state) {
            Some(state) => Some(state.quorate),
            None => status::has_quorum(&cib),
        };

        let mut assessment = Assessment {
            intent: Intent::read(&cib, &cluster, &schedule.plan),
            cib,
            cluster,
            schedule,
            quorate,
            problems: Vec::new(),
            services: Vec::new(),
            replicated: Vec::new(),
            forecast: None,
            ways_back: BTreeMap::new(),
            manages_nothing: daemon.is_some_and(Daemon::manages_nothing),
            stuck: OnceLock::new(),
            filter: Filter::Open,
        };

        assessment.services = serving::all(&assessment, daemon, now);
        if let Some(daemon) = daemon {
            let Assessment { cluster, schedule, .. } = &assessment;
            assessment.replicated =
                replicas::all(cluster, &schedule.plan, &daemon.observed, &daemon.troubles());
        }

        // A check may read the problems that the earlier ones have found.
        let mut problems = assessment.check_cluster(daemon, now);

        // These checks need the present time and the members' reports. A file may have been recorded at any time.
        if let Some(daemon) = daemon {
            assessment.check_live_cluster(daemon, now, &mut problems);
        }

        // The other problems of a refused copy follow from that, and their advice would harm the real cluster.
        let is_copy = |trouble: &Trouble| matches!(trouble, Trouble::Copy { .. });
        if daemon.is_some_and(|daemon| daemon.troubles().iter().any(is_copy)) {
            problems.retain(|problem| problem.code == Code::NodeDuplicated);
        }

        order::worst_first(&mut problems);
        causes::link(&assessment, &mut problems);
        assessment.problems = problems;
        assessment
    }

    /// The problems that the daemon reports, and those of the configuration, the nodes, fencing and the resources.
    fn check_cluster(&self, daemon: Option<&Daemon>, now: i64) -> Vec<Problem> {
        let mut problems = daemon.map_or_else(Vec::new, |daemon| daemon.problems(self));

        problems.extend(self.cluster_wide_conditions(&problems));
        problems.extend(unfinished::check(&self.cib));
        problems.extend(conflicts::check(&self.cib));
        problems.extend(twins::check(&self.cib));

        problems.extend(nodes::check(self, daemon, now, &problems));
        if self.needs_fence_devices(&problems) {
            problems.extend(fencing::check(self, &problems));
        }

        problems.extend(resources::check(self, daemon, &problems));
        problems.extend(unserved::check(self));
        problems.extend(agents::check(self));
        problems.extend(agents::failed_probes(self));
        problems.extend(vrrp::check(self));

        problems
    }

    /// Adds the problems that only apply to a running cluster.
    fn check_live_cluster(&self, daemon: &Daemon, now: i64, problems: &mut Vec<Problem>) {
        problems.extend(outdated::check(self));
        problems.extend(tickets::check(&self.cib, now));
        problems.extend(units::reported_strays(self, &daemon.observed));
        problems.extend(settings::unused_witness(daemon));
        problems.extend(readiness::check(self, &daemon.observed, problems));
        problems.extend(maintenance::overdue(self, &daemon.observed, now, problems));
        problems.extend(services::outages(self, now, problems));
    }

    /// As [`new`](Assessment::new), but includes the protection, and allows for a user who can read only a part of the
    /// CIB. In that part, a hidden resource looks like an orphan, and hidden constraints and fence devices are missing.
    pub fn for_user(cib: &Element, sight: Sight, daemon: Option<&Daemon>, now: i64) -> Assessment {
        Assessment::for_user_within(cib, sight, daemon, now, NO_SIMULATION_BUDGET)
    }

    /// As [`for_user`](Assessment::for_user), and spends up to `budget` on the protection of a large cluster.
    fn for_user_within(
        cib: &Element,
        sight: Sight,
        daemon: Option<&Daemon>,
        now: i64,
        budget: Duration,
    ) -> Assessment {
        let mut assessment = Assessment::new(cib, daemon, now);
        if !sight.is_partial() {
            return assessment.with_protection(daemon, budget);
        }

        // A process that acts for the user may have the whole CIB. It then assesses that, and filters the results.
        // Otherwise only the part is available, and the results that hidden objects could change are dropped.
        let (filter, whole_cib) = Filter::new(sight, cib);
        match whole_cib.and_then(|whole_cib| upgrade(&whole_cib).ok()) {
            Some(whole_cib) => {
                let whole =
                    Assessment::new(&whole_cib, daemon, now).with_protection(daemon, budget);
                assessment.adopt_visible_results(whole, &filter);
            }
            None => assessment.drop_unreliable_results(),
        }
        assessment.drop_hidden_causes(&filter);

        Assessment { filter, ..assessment }
    }

    /// Takes the results from an assessment of the whole CIB, without what the user may not read.
    fn adopt_visible_results(&mut self, whole: Assessment, filter: &Filter) {
        self.services =
            whole.services.into_iter().filter_map(|service| filter.service(service)).collect();
        self.schedule.graph = whole.schedule.graph;

        self.problems = whole.problems;
        self.problems
            .retain(|problem| problem.subject.as_ref().is_none_or(|name| filter.shows(name)));
        for problem in &mut self.problems {
            problem.restrict(filter);
        }
    }

    /// Drops the results that may only be due to hidden objects: missing fence devices, orphans and planned actions.
    fn drop_unreliable_results(&mut self) {
        let resources = &self.cluster.resources;
        let is_orphan = |name: &str| resources.iter().any(|rsc| rsc.orphan && *rsc.xml_id == *name);

        self.problems.retain(|problem| {
            let is_about_devices =
                matches!(problem.code, Code::NoFenceDevice | Code::NodeNotFenceable);
            let is_about_orphan = problem.scope == Scope::Resource
                && problem.subject.as_deref().is_some_and(is_orphan);
            !is_about_devices && !is_about_orphan
        });

        self.schedule.graph = Default::default();
    }

    /// Removes the link from a problem to its cause, unless the user may see reasons and the cause is in the list.
    fn drop_hidden_causes(&mut self, filter: &Filter) {
        let shown: BTreeSet<Cause> = self.problems.iter().map(Cause::of).collect();
        for problem in &mut self.problems {
            let is_visible = |cause: &Cause| filter.shows_reasons() && shown.contains(cause);
            problem.cause.take_if(|cause| !is_visible(cause));
        }
    }

    /// For each service that is tied to others by mandatory constraints, the one at the bottom of their stack.
    pub fn stacks(&self) -> BTreeMap<String, String> {
        dependencies::stacks(&self.schedule.plan)
    }

    /// The resources whose start is planned, but waits for a cycle of actions.
    fn stuck(&self) -> &BTreeSet<String> {
        self.stuck.get_or_init(|| {
            let starts =
                self.schedule.graph.deadlocked().filter(|action| action.operation == "start");
            starts.filter_map(|action| action.owner.clone()).collect()
        })
    }

    /// Whether missing or unsuitable fence devices are worth reporting.
    fn needs_fence_devices(&self, problems: &[Problem]) -> bool {
        // Fencing only appears to be on. The daemon already reports that it is disabled.
        if self.manages_nothing {
            return false;
        }

        // A node without a configuration, as during an import, cannot be given a device before others have joined.
        let awaits_configuration =
            self.cluster.nodes.is_empty() && has_code(problems, Code::ConfigurationReadOnly);
        !awaits_configuration
    }

    /// The cluster-wide conditions that keep resources from being managed.
    fn cluster_wide_conditions(&self, known: &[Problem]) -> Vec<Problem> {
        let mut problems = Vec::new();

        if self.quorate == Some(false) && !has_code(known, Code::NoQuorum) {
            let members = self.cluster.nodes.iter().filter(|node| !node.is_remote());
            let offline = members.filter(|node| !node.online).map(|node| &*node.name);
            let text = "no quorum: too few nodes are online";
            let step = steps::start_daemon().on_each(offline);
            problems.push(Problem::new(Code::NoQuorum, NO_SUBJECT, text, [step]));
        }

        let is_maintenance_requested = self.cluster.options.maintenance && !self.manages_nothing;
        if is_maintenance_requested {
            let text = "maintenance mode is on: resources are not monitored or recovered";
            // With quorum, the end of a hold is accepted even while other changes are not.
            let is_read_only = has_code(known, Code::ConfigurationReadOnly);
            let lacks_quorum = self.quorate == Some(false) || has_code(known, Code::NoQuorum);
            let step = if is_read_only && lacks_quorum {
                Step::remark("it can be ended once the configuration can be changed again")
            } else {
                steps::end_maintenance().which("ends it")
            };
            problems.push(Problem::new(Code::Maintenance, NO_SUBJECT, text, [step]));
        }

        if self.cluster.options.stop_all {
            let text = "stop-all-resources is on: no resource may run";
            let step = Step::repair("crm configure property stop-all-resources=false")
                .which("starts them again");
            problems.push(Problem::new(Code::AllResourcesStopped, NO_SUBJECT, text, [step]));
        }
        problems
    }
}

fn scheduler_input(cib: &Element, moment: Moment) -> Input<'_> {
    Input { record: true, show_scores: false, ..Input::new(cib, moment) }
}

/// Runs the scheduler. Like the daemon's plan, the result does not count on remote nodes that have yet to answer.
/// `cluster` is the state that was read from `planned`, and is reused if there are no such nodes.
fn schedule_like_daemon(planned: &Element, cluster: &Arc<Cluster>, moment: Moment) -> Schedule {
    let mut reduced = planned.clone();
    let has_awaited_nodes = planning::keep_awaited_stopped(&mut reduced);

    let has_marks = !marks::all(&reduced).is_empty();
    avoided::ban_marked_nodes(&mut reduced, moment);

    if has_awaited_nodes || has_marks {
        scheduler::schedule(&scheduler_input(&reduced, moment))
    } else {
        scheduler::decide(Arc::clone(cluster), &scheduler_input(planned, moment))
    }
}

/// The CIB as the daemon plans with it.
pub(crate) fn as_planned(cib: &Element, daemon: &Daemon) -> Element {
    crm_serving::as_planned(cib, &daemon.troubles())
}

/// Checks that a CIB from a running cluster has its status section. Access control lists may hide it, and every
/// resource would then appear to be stopped.
///
/// # Errors
/// The section is hidden.
pub fn require_status(cib: &Element) -> Result<(), AccessError> {
    let has_section = |section| cib.at(&["configuration", section]).is_some();

    // A hidden nodes section has the same effect, unless the resources are hidden too.
    let hides_nodes = has_section("resources") && !has_section("nodes");
    let hides_status = status::section(cib).is_none();
    let is_misleading = hides_status || hides_nodes;
    if !is_misleading {
        return Ok(());
    }

    let text = "the access control lists do not let you read the nodes and the status; ask for a role with \
                'read xpath:/cib'";
    Err(AccessError::Invalid(text.to_string()))
}

/// The current problems of the cluster, or of the file in use.
///
/// # Errors
/// The CIB cannot be read, or its schema is unknown.
pub fn ask(access: &mut dyn Access) -> Result<Vec<Problem>, AccessError> {
    let cib = access.cib()?;
    of_document(&cib, access)
}

/// As [`ask`], for a CIB that has just been read from `access`.
///
/// # Errors
/// The schema is unknown.
pub fn of_document(cib: &Element, access: &mut dyn Access) -> Result<Vec<Problem>, AccessError> {
    Ok(assess(cib, access)?.problems)
}

/// As [`of_document`], but it may leave out the protection of the services, and the advice that needs a simulation.
pub(crate) fn without_predictions(
    cib: &Element,
    access: &mut dyn Access,
) -> Result<Vec<Problem>, AccessError> {
    if access.sight()?.is_partial() {
        return of_document(cib, access);
    }

    let cib = upgrade(cib).map_err(|error| AccessError::Invalid(error.to_string()))?;
    Ok(Assessment::new(&cib, Daemon::ask(access).as_ref(), crate::clock::now()).problems)
}

/// As [`of_document`], with everything that the problems were derived from.
///
/// # Errors
/// The schema is unknown.
pub fn assess(cib: &Element, access: &mut dyn Access) -> Result<Assessment, AccessError> {
    assess_within(cib, access, NO_SIMULATION_BUDGET)
}

/// As [`assess`], and spends up to `budget` on the protection of a large cluster.
///
/// # Errors
/// The schema is unknown.
pub fn assess_within(
    cib: &Element,
    access: &mut dyn Access,
    budget: Duration,
) -> Result<Assessment, AccessError> {
    if access.is_live() {
        require_status(cib)?;
    }
    let cib = upgrade(cib).map_err(|error| AccessError::Invalid(error.to_string()))?;

    let sight = access.sight()?;
    let daemon = Daemon::ask(access);
    Ok(Assessment::for_user_within(&cib, sight, daemon.as_ref(), crate::clock::now(), budget))
}
