//! Service checks: the requests by which a node asks a service whether it serves, as a client would.
//!
//! A check is a meta attribute, which the members of a group or clone inherit. Its *parts* are the primitives of one
//! service that have the same requests. Its *subject* is the part under whose ID the results are reported, and which is
//! restarted if the service does not answer. The node that runs the parts publishes the [`Answer`] as a node attribute.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use crate::acl::defined_values;
use crate::agents::{Facts, Manages};
use crate::cib::Element;
use crate::scalar::milliseconds;
use crate::scheduler::input::op_timeout;
use crate::scheduler::model::{Cluster, NodeIx, Resource, Role, RscIx, Task, View as _};

/// The meta attribute with a URL.
pub const URL: &str = "check";
/// The meta attribute with a shell command.
pub const COMMAND: &str = "check-command";
/// The meta attribute with the time for which a service may go without a good answer.
pub const TIMEOUT: &str = "check-timeout";

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// A shorter timeout could expire between two requests.
const MIN_TIMEOUT: Duration = Duration::from_secs(3);
/// What the name of the node attribute with an [`Answer`] begins with. The ID of the subject follows.
const ANSWER_PREFIX: &str = "#answer-";

/// Why a check cannot be made at one of its [misleading addresses](Check::misleading_addresses), and what to do.
pub fn explain_misleading(address: IpAddr) -> String {
    format!(
        "{address} leads to only one instance of the clone; request localhost, so that each node asks its own"
    )
}

/// What a check sends or runs. If it has both a URL and a command, both must succeed.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Requests {
    /// The value of [`URL`].
    pub url: Option<String>,
    /// The value of [`COMMAND`].
    pub command: Option<String>,
}

/// The check of a service, or of some of its members.
#[derive(Clone, Debug)]
pub struct Check {
    /// The ID of its subject.
    pub subject: String,
    /// What it asks.
    pub requests: Requests,
    /// How long the service may go without a good answer.
    pub timeout: Duration,
    /// The instances of each part.
    parts: Vec<Vec<RscIx>>,
}

/// Whether a configuration may have a check. This is much cheaper than [`all`].
pub fn are_configured(cib: &Element) -> bool {
    [URL, COMMAND].iter().any(|attribute| !defined_values(cib, attribute).is_empty())
}

/// The checks of a cluster, which the scheduler has read from `cib`.
pub fn all(cib: &Element, cluster: &Cluster) -> Vec<Check> {
    let urls = defined_values(cib, URL);
    let commands = defined_values(cib, COMMAND);
    let value = |resource: &Resource, attribute: &str, defined: &BTreeSet<&str>| {
        let value = resource.meta.get(attribute)?;
        (!value.is_empty() && defined.contains(value)).then(|| value.to_string())
    };

    let mut checks = Vec::new();
    for &top in &cluster.top {
        let mut of_service: Vec<(Requests, Vec<RscIx>)> = Vec::new();
        for leaf in cluster.leaves(top).into_iter().filter(|&leaf| can_be_checked(cluster, leaf)) {
            let url = value(&cluster[leaf], URL, &urls);
            let command = value(&cluster[leaf], COMMAND, &commands);
            let requests = Requests { url, command };

            match of_service.iter_mut().find(|(known, _)| *known == requests) {
                Some((_, leaves)) => leaves.push(leaf),
                None => of_service.push((requests, vec![leaf])),
            }
        }

        of_service.retain(|(requests, _)| *requests != Requests::default());
        for (requests, leaves) in of_service {
            checks.extend(Check::new(cluster, requests, &leaves));
        }
    }
    checks
}

fn can_be_checked(cluster: &Cluster, leaf: RscIx) -> bool {
    let resource = &cluster[leaf];
    let is_infrastructure = resource.is_fence_device || resource.is_remote_connection;
    !is_infrastructure && !resource.orphan && cluster.bundle_of(leaf).is_none()
}

/// Whether a resource may be a program that answers requests, unlike an address or storage.
pub fn may_answer(resource: &Resource) -> bool {
    matches!(
        Facts::of(&resource.agent).manages,
        Manages::Unknown
            | Manages::Nothing
            | Manages::Database(_)
            | Manages::WebServer
            | Manages::VirtualServices
    )
}

/// The address that a primitive configures, if it does.
pub fn address_of(cluster: &Cluster, leaf: RscIx) -> Option<IpAddr> {
    let resource = &cluster[leaf];
    if resource.orphan || Facts::of(&resource.agent).manages != Manages::Address {
        return None;
    }
    cluster.params(leaf, None).get("ip")?.parse().ok()
}

/// Whether an instance works on a node in the role that serves clients, and no change of that role is in progress.
pub fn is_serving(instance: &Resource, node: NodeIx) -> bool {
    let has_role = !instance.promotable || instance.role == Role::Promoted;
    instance.active_on.contains(&node) && has_role && !instance.failed && !is_changing(instance)
}

/// Whether an instance is being started, stopped, promoted, demoted or migrated.
pub fn is_changing(instance: &Resource) -> bool {
    instance.pending.as_ref().is_some_and(|(task, _)| *task != Task::Monitor)
}

impl Check {
    /// None without any leaves.
    fn new(cluster: &Cluster, requests: Requests, leaves: &[RscIx]) -> Option<Check> {
        let resources = || leaves.iter().map(|&leaf| &cluster[leaf]);
        let subject =
            resources().find(|resource| may_answer(resource)).or_else(|| resources().next())?;
        let configured = subject.meta.get(TIMEOUT).and_then(milliseconds);
        let timeout = configured.map_or(DEFAULT_TIMEOUT, Duration::from_millis).max(MIN_TIMEOUT);

        let mut parts: Vec<Vec<RscIx>> = Vec::new();
        for &leaf in leaves {
            match parts.iter_mut().find(|part| cluster[part[0]].xml_id == cluster[leaf].xml_id) {
                Some(part) => part.push(leaf),
                None => parts.push(vec![leaf]),
            }
        }

        Some(Check { subject: subject.xml_id.to_string(), requests, timeout, parts })
    }

    /// The instances of its parts on a node, if all of them serve there. During maintenance, that is not known.
    fn instances_on(&self, cluster: &Cluster, node: NodeIx) -> Option<Vec<RscIx>> {
        if cluster[node].maintenance || cluster[node].is_remote() || !cluster[node].online {
            return None;
        }

        let serves =
            |leaf: &RscIx| is_serving(&cluster[*leaf], node) && !cluster[*leaf].maintenance;
        self.parts.iter().map(|part| part.iter().copied().find(serves)).collect()
    }

    /// Whether a node has to ask, because the service is meant to answer there.
    pub fn is_due_on(&self, cluster: &Cluster, node: NodeIx) -> bool {
        self.instances_on(cluster, node).is_some()
    }

    /// The nodes on which it [is due](Check::is_due_on).
    pub fn hosts<'a>(&'a self, cluster: &'a Cluster) -> impl Iterator<Item = NodeIx> + 'a {
        cluster.node_order.iter().copied().filter(|&node| self.is_due_on(cluster, node))
    }

    /// The top-level resource to which it belongs.
    pub fn service(&self, cluster: &Cluster) -> RscIx {
        cluster.top_of(self.parts[0][0])
    }

    /// The addresses at which it cannot be made. Each node has to ask its own instance of a clone, but the address of
    /// another service leads all nodes to the same one.
    pub fn misleading_addresses(&self, cluster: &Cluster) -> BTreeSet<IpAddr> {
        let service = self.service(cluster);
        if cluster[service].clone_data().is_none() || cluster[service].promotable {
            return BTreeSet::new();
        }

        let others = cluster.top.iter().filter(|&&top| top != service);
        let leaves = others.flat_map(|&top| cluster.leaves(top));
        leaves.filter_map(|leaf| address_of(cluster, leaf)).collect()
    }

    /// The last start or promotion of its parts on a node. None if the history has no such operation, as after a cleanup.
    pub fn start_on(&self, cluster: &Cluster, node: NodeIx) -> Option<Start> {
        let mut starts = Vec::new();

        for leaf in self.instances_on(cluster, node)? {
            let histories = cluster[leaf].histories.iter().map(|&history| &cluster[history]);
            let own_histories = histories.filter(|history| history.node == node);
            for op in own_histories.flat_map(|history| &history.ops) {
                if let Some(task @ (Task::Start | Task::Promote | Task::MigrateFrom)) = &op.task
                    && let Some(at_s) = op.last_change
                {
                    let timeout_s = op_timeout(cluster, leaf, task, 0) / 1000;
                    let answer_due_s = at_s.saturating_add(timeout_s);
                    starts.push(Start { at_s, call: op.call, answer_due_s });
                }
            }
        }

        Some(Start {
            at_s: starts.iter().map(|start| start.at_s).max()?,
            call: starts.iter().map(|start| start.call).max()?,
            answer_due_s: starts.iter().map(|start| start.answer_due_s).max()?,
        })
    }

    /// What a node has published about it since the last start there.
    pub fn answer_on(&self, cluster: &Cluster, node: NodeIx) -> Option<Answer> {
        let published = cluster[node].attr(&Answer::attribute(&self.subject))?;
        let start = self.start_on(cluster, node);

        let answers = [Answer::Good, Answer::Awaited, Answer::Missing];
        answers.into_iter().find(|answer| answer.value(start) == published)
    }
}

/// A start of a checked service. The times are in seconds of the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Start {
    /// When its last operation began.
    pub at_s: i64,
    /// The call ID of that operation, which tells two starts within one second apart.
    pub call: i64,
    /// When the timeouts of its operations expire. The service has until then for its first answer.
    pub answer_due_s: i64,
}

/// The result of a check on the node that runs the service. A node that has not asked, or cannot ask, publishes none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The service has answered within its timeout.
    Good,
    /// It has not answered yet, and still has time for its first answer.
    Awaited,
    /// Its time has expired.
    Missing,
}

impl Answer {
    /// The name of the transient node attribute for the check with this subject.
    pub fn attribute(subject: &str) -> String {
        format!("{ANSWER_PREFIX}{subject}")
    }

    /// The subject in the name of such an attribute.
    pub fn subject_of(attribute: &str) -> Option<&str> {
        attribute.strip_prefix(ANSWER_PREFIX)
    }

    /// The value of that attribute. It names the start, so that it does not count for a later one.
    pub fn value(self, start: Option<Start>) -> String {
        let word = match self {
            Answer::Good => "good",
            Answer::Awaited => "awaited",
            Answer::Missing => "missing",
        };
        start.map_or(word.to_string(), |start| format!("{word}@{}.{}", start.at_s, start.call))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;
    use crate::rules::Moment;
    use crate::scheduler::{self, Input};

    /// The subject, the URL and the timeout of each check in a group of an address and two programs.
    fn checks(group_meta: &str, last_member_meta: &str) -> Vec<(String, Option<String>, u64)> {
        let cib = parse(&format!(
            "<cib validate-with='pacemaker-3.9'><configuration><crm_config/><nodes/><resources><group id='shop'>\
             <meta_attributes id='m1'>{group_meta}</meta_attributes>\
             <primitive id='ip' class='ocf' provider='heartbeat' type='IPaddr2'>\
             <instance_attributes id='i'><nvpair id='param' name='check' value='http://other/'/></instance_attributes>\
             </primitive><primitive id='app' class='systemd' type='app'/>\
             <primitive id='proxy' class='systemd' type='nginx'>\
             <meta_attributes id='m2'>{last_member_meta}</meta_attributes></primitive>\
             </group></resources><constraints/></configuration><status/></cib>"
        ))
        .unwrap();
        let cluster = scheduler::status(&Input::new(&cib, Moment::default()));

        let summary = |check: Check| (check.subject, check.requests.url, check.timeout.as_secs());
        all(&cib, &cluster).into_iter().map(summary).collect()
    }

    #[test]
    fn a_group_has_one_check_whose_subject_is_its_first_program() {
        let meta = "<nvpair id='c' name='check' value='http://shop/'/>";
        assert_eq!(checks(meta, ""), [("app".into(), Some("http://shop/".into()), 10)]);
    }

    #[test]
    fn an_answer_does_not_count_for_a_restart_within_the_same_second() {
        let first = Start { at_s: 1000, call: 5, answer_due_s: 1020 };
        let second = Start { call: 8, ..first };

        assert_ne!(Answer::Good.value(Some(first)), Answer::Good.value(Some(second)));
    }

    #[test]
    fn a_member_can_have_its_own_check_and_timeout() {
        let meta = "<nvpair id='c' name='check' value='tcp://shop:80'/>\
                    <nvpair id='t' name='check-timeout' value='1s'/>";
        assert_eq!(checks("", meta), [("proxy".into(), Some("tcp://shop:80".into()), 3)]);
    }

    #[test]
    fn a_value_that_access_control_has_not_seen_is_no_check() {
        assert_eq!(checks("<nvpair id-ref='param'/>", ""), []);
    }
}
