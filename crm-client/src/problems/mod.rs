//! The single list of a cluster's problems.
//!
//! `crm status`, `crm cluster health`, `crm_mon -s`, their JSON forms, the console and the metrics all present this list.
//! [`Assessment::new`] is pure; [`ask`] fetches its inputs. The health check adds an [`Examination`], which waits for a reply
//! from every member, and [`advice`], which is also what `crm lint` prints.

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
mod survey;
mod tickets;
mod twins;
pub mod unfinished;
pub mod units;
mod vrrp;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crm_assess::Situation;
use crm_core::cib::{Element, upgrade};
use crm_core::model::attributes::{AttributeChange, set_attribute};
use crm_core::model::properties::{Properties, name, override_value};
use crm_core::model::status;
use crm_core::model::status::planning::{self, hold_on_remote_node, remove_remote_nodes};
use crm_core::rules::Moment;
use crm_core::scheduler::model::Cluster;
use crm_core::scheduler::{self, Input, Schedule};
use schemars::JsonSchema;
use serde::Serialize;

use crate::access::{Access, AccessError, Sight};
use crate::acl_filter::Filter;
use crate::replicas::{self, Replicated};
use crate::service::{Forecast, Service, dependencies};

pub use causes::Cause;
pub use code::{Code, Scope, Severity};
pub use conditions::Condition;
pub use daemon::{Daemon, manages_nothing, realtime_advice};
pub use examination::{Examination, survey_members};
pub use failover::failover_advice;
pub(crate) use fencing::newly_unfenceable;
pub use order::cause_first;
pub use remote::Attachment;
pub use reported::runs_only_corosync;
pub use settings::NOT_RESET;
pub use survey::{Survey, renew_readiness};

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
    /// What is wrong and why, in one line.
    pub text: String,
    /// What to do, with the next command.
    pub help: String,
    /// The problem of which this is a consequence. That one has no cause itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Cause")]
    pub cause: Option<Cause>,
    /// The details of a condition that an agent reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Condition")]
    pub condition: Option<Condition>,
    /// The node whose readiness check or probe has found it.
    #[serde(skip)]
    pub node: Option<String>,
    /// Replaces a text that quotes an agent's exit reason; see [`Problem::public_text`].
    #[serde(skip)]
    pub without_exit_reason: Option<String>,
}

impl Problem {
    /// A problem of a node or resource, or of the cluster if the code has that scope.
    pub fn new(
        code: Code,
        subject: &str,
        text: impl Into<String>,
        help: impl Into<String>,
    ) -> Problem {
        let subject = (code.scope() != Scope::Cluster).then(|| subject.to_string());
        let (text, help) = (text.into(), help.into());
        let (severity, scope) = (code.severity(), code.scope());
        Problem {
            code,
            severity,
            scope,
            subject,
            text,
            help,
            cause: None,
            condition: None,
            node: None,
            without_exit_reason: None,
        }
    }

    /// The text that may leave the cluster. An exit reason can be the last line that an application has printed.
    pub fn public_text(&self) -> &str {
        self.without_exit_reason.as_ref().unwrap_or(&self.text)
    }

    /// The `crm` commands that its text and its help advise, each once.
    pub fn commands(&self) -> Vec<&str> {
        let mut all = Vec::new();
        for command in advised(&self.help).chain(advised(&self.text)) {
            if !all.contains(&command) {
                all.push(command);
            }
        }
        all
    }

    /// The problem that [`cause`](Problem::cause) names.
    pub fn cause_among<'a>(&self, problems: &'a [Problem]) -> Option<&'a Problem> {
        let cause = self.cause.as_ref()?;
        problems.iter().find(|problem| Cause::of(problem) == *cause)
    }

    /// Whether a user may read its text.
    fn is_shown_by(&self, filter: &Filter) -> bool {
        let is_predicted = matches!(self.code, Code::ProtectionLost | Code::ServiceUnprotected);
        filter.shows_text(&self.text) && (!is_predicted || filter.shows_reasons())
    }

    /// Whether the subject is this node or resource.
    pub fn is_about(&self, scope: Scope, name: &str) -> bool {
        self.scope == scope && self.subject.as_deref() == Some(name)
    }
}

/// The commands in a piece of advice. They are written in single quotes, and start with `crm`. One that is followed by
/// "is" is the subject of a sentence, and not advice.
pub fn advised(text: &str) -> impl Iterator<Item = &str> {
    let quoted = text.match_indices("'crm ").filter_map(|(at, _)| text[at + 1..].split_once('\''));
    quoted.filter(|(_, after)| !after.starts_with(" is ")).map(|(command, _)| command)
}

/// The highest severity in a list; none for a healthy cluster.
pub fn worst(problems: &[Problem]) -> Option<Severity> {
    problems.iter().map(|problem| problem.severity).max()
}

/// A cluster's state, what the scheduler would do about it, and its problems.
pub struct Assessment {
    /// The document. It lacks the remote nodes while an older member makes the cluster ignore them.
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
    /// The prediction behind their protection; see [`Assessment::with_protection`].
    pub forecast: Option<Forecast>,
    /// See [`manages_nothing`]. `cluster` and `schedule` then have maintenance mode and fencing on.
    manages_nothing: bool,
    /// See [`Assessment::stuck`].
    stuck: OnceLock<BTreeSet<String>>,
    /// What the user may learn.
    pub(crate) filter: Filter,
}

impl Assessment {
    /// Assesses a document in a current schema. `daemon` is none for a file; `now` is in seconds of the epoch.
    pub fn new(cib: &Element, daemon: Option<&Daemon>, now: i64) -> Assessment {
        let mut cib = cib.clone();
        if daemon.is_some_and(Daemon::ignores_remote_nodes) {
            remove_remote_nodes(&mut cib);
        }
        let manages_nothing = daemon.is_some_and(Daemon::manages_nothing);
        let planned = daemon.map_or_else(|| cib.clone(), |daemon| as_planned(&cib, daemon));
        let moment = Moment::local(now);
        let input = Input { record: true, show_scores: false, ..Input::new(&planned, moment) };
        let cluster = Arc::new(scheduler::status(&input));
        // Like the daemon's plan, this one does not count on remote nodes that have yet to answer.
        let mut reduced = planned.clone();
        let schedule = if planning::keep_awaited_stopped(&mut reduced) {
            scheduler::schedule(&Input {
                record: true,
                show_scores: false,
                ..Input::new(&reduced, moment)
            })
        } else {
            scheduler::decide(Arc::clone(&cluster), &input)
        };
        let quorate = match daemon.and_then(Daemon::state) {
            Some(state) => Some(state.quorate),
            None => status::has_quorum(&cib),
        };
        let mut it = Assessment {
            cib,
            cluster,
            schedule,
            quorate,
            problems: Vec::new(),
            services: Vec::new(),
            replicated: Vec::new(),
            forecast: None,
            manages_nothing,
            stuck: OnceLock::new(),
            filter: Filter::Open,
        };
        let mut all = daemon.map(Daemon::problems).unwrap_or_default();
        it.settings(&mut all);
        all.extend(unfinished::check(&it.cib));
        all.extend(conflicts::check(&it.cib));
        all.extend(twins::check(&it.cib));
        nodes::check(&it, daemon, now, &mut all);
        if !manages_nothing && !it.awaits_configuration(&all) {
            fencing::check(&it, moment, &mut all);
        }
        resources::check(&it, daemon, &mut all);
        conditions::excuse_stopped_peers(&it.cluster, &mut all);
        agents::check(&it, &mut all);
        agents::failed_probes(&it, &mut all);
        all.extend(vrrp::check(&it));
        if let Some(daemon) = daemon {
            it.replicated =
                replicas::all(&it.cluster, &it.schedule.plan, &daemon.observed, &daemon.troubles());
        }
        it.services = serving::all(&it, daemon, &mut all);
        vrrp::doubt_services(&mut it, daemon, &all);
        // A file may have been recorded at any time.
        if let Some(daemon) = daemon {
            all.extend(outdated::check(&it));
            all.extend(tickets::check(&it.cib, now));
            all.extend(units::reported_strays(&it, &daemon.observed));
            readiness::check(&it, &daemon.observed, &mut all);
            services::outages(&it, now, &mut all);
        }
        order::worst_first(&mut all);
        causes::link(&it, &mut all);
        it.problems = all;
        it
    }

    /// As [`new`](Assessment::new) with the protection, for a user who may have read only a part of the CIB. A hidden resource would look
    /// like an orphan, and a hidden constraint or fence device would be missing from the plan.
    pub fn for_user(cib: &Element, sight: Sight, daemon: Option<&Daemon>, now: i64) -> Assessment {
        Assessment::within(cib, sight, daemon, now, Duration::ZERO)
    }

    fn within(
        cib: &Element,
        sight: Sight,
        daemon: Option<&Daemon>,
        now: i64,
        budget: Duration,
    ) -> Assessment {
        let mut it = Assessment::new(cib, daemon, now);
        if !sight.is_partial() {
            return it.with_protection(daemon, budget);
        }
        let (filter, whole) = Filter::new(sight, cib);
        if let Some(whole) = whole.and_then(|whole| upgrade(&whole).ok()) {
            let whole = Assessment::new(&whole, daemon, now).with_protection(daemon, budget);
            it.services =
                whole.services.into_iter().filter_map(|service| filter.service(service)).collect();
            (it.problems, it.schedule.graph) = (whole.problems, whole.schedule.graph);
            it.problems
                .retain(|problem| problem.subject.as_ref().is_none_or(|name| filter.shows(name)));
            for problem in it.problems.iter_mut().filter(|problem| !problem.is_shown_by(&filter)) {
                if !filter.shows_text(&problem.help) {
                    problem.help = "ask an administrator".into();
                }
                let subject = problem.subject.as_deref().unwrap_or("the cluster");
                problem.text =
                    format!("{subject}: {} The reason is hidden from you.", problem.code.meaning());
            }
        } else {
            let is_orphan = |name: &str| {
                it.cluster.resources.iter().any(|rsc| rsc.orphan && *rsc.xml_id == *name)
            };
            it.problems.retain(|problem| {
                let needs_devices =
                    matches!(problem.code, Code::NoFenceDevice | Code::NodeNotFenceable);
                let subject =
                    problem.subject.as_deref().filter(|_| problem.scope == Scope::Resource);
                !needs_devices && !subject.is_some_and(is_orphan)
            });
            it.schedule.graph = Default::default();
        }
        let shown: BTreeSet<Cause> = it.problems.iter().map(Cause::of).collect();
        for problem in &mut it.problems {
            problem.cause.take_if(|cause| !filter.shows_reasons() || !shown.contains(cause));
        }
        Assessment { filter, ..it }
    }

    /// For each service that is tied to others by mandatory constraints, the one at the bottom of their stack.
    pub fn stacks(&self) -> BTreeMap<String, String> {
        dependencies::stacks(&self.schedule.plan)
    }

    /// The resources whose start is planned, but waits for a cycle of actions.
    fn stuck(&self) -> &BTreeSet<String> {
        self.stuck.get_or_init(|| {
            let starts = self.schedule.graph.deadlocked().filter(|it| it.operation == "start");
            starts.filter_map(|action| action.owner.clone()).collect()
        })
    }

    /// Whether this node has no configuration, and cannot be given one before others have joined, as during an import.
    fn awaits_configuration(&self, all: &[Problem]) -> bool {
        self.cluster.nodes.is_empty() && all.iter().any(|p| p.code == Code::ConfigurationReadOnly)
    }

    /// Cluster-wide conditions that keep resources from being managed.
    fn settings(&self, all: &mut Vec<Problem>) {
        if self.quorate == Some(false) && !all.iter().any(|p| p.code == Code::NoQuorum) {
            let help = "run 'crm cluster start' on the nodes that are offline";
            all.push(Problem::new(Code::NoQuorum, "", "no quorum: too few nodes are online", help));
        }
        if self.cluster.options.maintenance && !self.manages_nothing {
            let text = "maintenance mode is on: resources are not monitored or recovered";
            let help = match all.iter().any(|p| p.code == Code::ConfigurationReadOnly) {
                true => "it can be ended once the configuration can be changed again",
                false => "'crm maintenance off' ends it",
            };
            all.push(Problem::new(Code::Maintenance, "", text, help));
        }
        if self.cluster.options.stop_all {
            let text = "stop-all-resources is on: no resource may run";
            let help = "'crm configure property stop-all-resources=false' starts them again";
            all.push(Problem::new(Code::AllResourcesStopped, "", text, help));
        }
    }
}

/// The corrected document, with the restrictions that the daemon has reported.
pub(crate) fn as_planned(cib: &Element, daemon: &Daemon) -> Element {
    let mut planned = Situation::corrected(cib);
    let properties = Properties::in_force(cib);
    if daemon.manages_nothing() && !properties.is_fencing_enabled() {
        override_value(&mut planned, name::MAINTENANCE, "true");
        // Without fencing the scheduler takes the resources of an offline node for stopped.
        override_value(&mut planned, name::FENCING, "true");
    }
    for (node, resources) in daemon.holds() {
        let node = node.as_str();
        hold_on_remote_node(&mut planned, node, |id| resources.iter().any(|held| held == id));
        // The scheduler would fence it for the resources that it has left running.
        if properties.is_fencing_enabled() && !properties.is_in_maintenance() {
            let (name, value) = ("maintenance", Some("true"));
            let change =
                AttributeChange { node, name, value, delta: None, transient: false, set: "" };
            set_attribute(&mut planned, &change);
        }
    }
    planned
}

/// Checks that a CIB from a running cluster has its status section. Access control lists may hide it, and every
/// resource would then appear to be stopped.
///
/// # Errors
/// The section is hidden.
pub fn require_status(cib: &Element) -> Result<(), AccessError> {
    // Without the nodes, every resource would look stopped.
    let has = |section| cib.at(&["configuration", section]).is_some();
    if status::section(cib).is_some() && (has("nodes") || !has("resources")) {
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

/// As [`of_document`], with everything that the problems were derived from.
///
/// # Errors
/// The schema is unknown.
pub fn assess(cib: &Element, access: &mut dyn Access) -> Result<Assessment, AccessError> {
    assess_within(cib, access, Duration::ZERO)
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
    Ok(Assessment::within(
        &cib,
        access.sight()?,
        Daemon::ask(access).as_ref(),
        crate::clock::now(),
        budget,
    ))
}
