//! The code, the subject and the steps for each problem that a daemon reports.

use crm_api::proto::StateReply;
use crm_api::trouble::Trouble;
use crm_core::scalar::step::Step;

use super::steps::{
    check_network, confirm_off, enable_fencing, log, restart_daemon, start_daemon, watch,
};
use super::{Assessment, Code, NO_SUBJECT, Problem, conditions, fencing};

/// Whether a node is offline although it is a member of Corosync's ring, and thus powered on.
pub fn runs_only_corosync(state: &StateReply, node: &str) -> bool {
    state.typed_troubles().contains(&Trouble::OnlyCorosync { node: node.into() })
}

pub(super) fn reported(assessment: &Assessment, state: &StateReply, trouble: &Trouble) -> Problem {
    if let Some(problem) = conditions::problem(assessment, state, trouble) {
        return problem;
    }

    let (code, subject, steps) = classify(assessment, state, trouble);
    if code == Code::NodeUnclean
        && let Some(problem) = fencing::awaits_operator(assessment, Some(state), subject)
    {
        return problem;
    }

    let problem = Problem::new(code, subject, trouble.statement(), steps);
    let named = trouble.nodes();
    let nodes = if named.is_empty() { problem.nodes } else { named };
    Problem { nodes, related: trouble.resources(), ..problem }
}

fn classify<'a>(
    assessment: &Assessment,
    state: &'a StateReply,
    trouble: &'a Trouble,
) -> (Code, &'a str, Vec<Step>) {
    use Trouble as T;
    let local = state.local_node.as_str();
    let first = |names: &'a [String]| names.first().map_or(local, String::as_str);
    let unresponsive =
        |node: &'a str| (Code::NodeUnresponsive, node, vec![restart_daemon().on(node)]);
    let cluster_wide = |code, steps| (code, NO_SUBJECT, steps);

    match trouble {
        T::NoQuorum { .. } => cluster_wide(Code::NoQuorum, regain_quorum(state)),
        T::NeedsDaemon { nodes } => {
            let restart = restart_daemon().on_each(nodes);
            cluster_wide(Code::NoQuorum, [vec![restart], regain_quorum(state)].concat())
        }
        T::QuorumDevice { .. } => {
            let status = Step::inspect("crm corosync status qdevice", "shows its state");
            cluster_wide(Code::QuorumDevice, vec![status])
        }
        T::Refused { node, .. } => (Code::NodeRefused, node, upgrade(node)),
        T::TooSlow => unresponsive(local),
        T::Hangs { node } => unresponsive(node),
        T::WaitingForDaemon { nodes } => unresponsive(first(nodes)),
        T::WaitingForNodes { nodes } => (Code::NodeOffline, first(nodes), vec![log()]),
        T::OnlyCorosync { node } => (Code::NodeOffline, node, start_on_corosync(node)),
        T::Restarts { node, .. } => {
            let start = start_daemon().on(node).provided("it does not come back");
            (Code::NodeJoining, node, vec![start, confirm_off(node).provided("it has failed")])
        }
        T::OwnDisk { node, .. } | T::Disk { node, .. } | T::SilentDisk { node } => {
            (Code::DiskFailed, node, leave_failed_disk(node))
        }
        T::DiskFull { node } => (Code::DiskFailed, node, make_room(node)),
        T::SecretNotStored { node, .. } => {
            let check =
                Step::manual(format!("check /var/lib/crm/secrets on {node} with df and dmesg"));
            let meanwhile =
                Step::remark("its agents get the new value meanwhile, and the write is repeated");
            (Code::DiskFailed, node, vec![check, meanwhile])
        }
        T::DiskLow { node, .. } => (Code::DiskLow, node, make_room(node)),
        T::Provisional { .. } => {
            let remark = "they become final when the nodes that are offline or have a failed disk store them too";
            cluster_wide(Code::ConfigurationProvisional, vec![Step::remark(remark)])
        }
        T::Twin { node } => {
            let work = "power off the machine whose status says that it is refused as a copy";
            (Code::NodeDuplicated, node, vec![Step::manual(work)])
        }
        T::Copy { node } => {
            let preparation = "power that one off and point the fence devices to this one";
            let replace = Step::destructive("crm cluster restart", preparation)
                .provided(format!("it is to replace the other {node}"));
            (Code::NodeDuplicated, node, vec![Step::manual("power this machine off"), replace])
        }
        T::FilesDiffer { node, .. } => {
            let reload =
                Step::repair("crm corosync reload").after("make the same change on all nodes");
            (Code::FilesDiffer, node, vec![reload])
        }
        T::CibReplaced { node, path } => {
            let command = format!("crm configure load xml replace {path}");
            let load =
                Step::destructive(command, "if the file is to replace the configuration").on(node);
            let delete = Step::manual("delete the file, unless you are returning to Pacemaker");
            (Code::FilesDiffer, node, vec![load, delete])
        }
        T::InternalError { node, .. } => {
            let restart = restart_daemon().on(node).after("save that for a bug report");
            (Code::InternalError, node, vec![log().on(node), restart])
        }
        T::MayHaveCommits { nodes } | T::LimitedChanges { nodes } | T::LostCopy { nodes } => {
            let steps =
                bring_back_or_confirm(state, nodes, start_daemon().on_each(nodes), "it is lost");
            cluster_wide(Code::ConfigurationReadOnly, steps)
        }
        T::TooFewDisks => {
            let work = "repair the failed disks, or start the cluster on a node whose disk works";
            cluster_wide(Code::ConfigurationReadOnly, vec![Step::manual(work)])
        }
        T::LostCopies => cluster_wide(Code::ConfigurationReadOnly, accept_damaged_copy()),
        T::NotStopped { resources } => {
            (Code::ResourceMultipleActive, first(resources), vec![log()])
        }
        T::NothingPrevents | T::FencingOff => {
            cluster_wide(Code::FencingDisabled, vec![enable_fencing()])
        }
        T::NeedsFencing => cluster_wide(Code::ResourcesNotManaged, vec![enable_fencing()]),
        T::SchedulerFailed { .. } => cluster_wide(Code::ResourcesNotManaged, vec![log()]),
        T::CannotBeFenced { node, .. } => {
            (Code::FencingFailed, node, after_failed_fencing(assessment, node))
        }
        T::NotFenced { node } => (Code::FencingFailed, node, regain_quorum(state)),
        T::IgnoresSbd { node, .. } => {
            let status =
                Step::inspect("crm sbd status", "shows SBD_DEVICE and the watchdog").on(node);
            let restart = restart_daemon().on(node).after("correct them");
            (Code::NodeNotFenceable, node, vec![status, restart])
        }
        T::HeldUnmanaged { node, .. } => {
            let confirm = confirm_off(node).provided("it has failed");
            (Code::FencingUnconfirmed, node, vec![start_daemon().on(node), confirm])
        }
        T::Unconfirmed { node } | T::HeldByFailedStop { node, .. } => {
            (Code::FencingUnconfirmed, node, vec![confirm_off(node)])
        }
        T::StartedAlone { nodes }
        | T::AwaitsStopped { nodes }
        | T::UnpromotedAlone { nodes, .. } => {
            let network = check_network().provided(format!("{} is running", nodes.join(", ")));
            let steps =
                bring_back_or_confirm(state, nodes, network, "you have to continue without it");
            (Code::FencingUnconfirmed, first(nodes), steps)
        }
        T::FencingContinues { node, .. } => {
            (Code::NodeUnclean, node, vec![confirm_off(node).provided("it keeps failing")])
        }
        T::NotYetFenced { node } | T::Leased { node } | T::BeingFenced { node, .. } => {
            (Code::NodeUnclean, node, vec![watch()])
        }
        T::DeviceDisproved { device, node } => {
            (Code::FenceDeviceFailed, device, correct_outlet(device, node))
        }
        T::OwnWatchdog { .. } => cluster_wide(Code::Watchdog, vec![show_watchdog()]),
        T::NoWatchdog { node } => {
            let status = Step::inspect("crm status", "shows the reason").on(node);
            cluster_wide(Code::Watchdog, vec![status, show_watchdog()])
        }
        T::IdleWatchdogs => {
            let vote = Step::manual("add a third vote, such as a witness");
            cluster_wide(Code::Watchdog, vec![vote, show_watchdog()])
        }
        T::MixedQuorum { .. } => {
            let members = state.members.iter().map(|member| &member.name);
            let restart = restart_daemon()
                .on_each(members)
                .after("make the section quorum of cluster.conf equal on all nodes");
            cluster_wide(Code::DaemonWarning, vec![restart])
        }
        T::Condition { .. } | T::Other(_) => cluster_wide(Code::DaemonWarning, vec![log()]),
    }
}

fn regain_quorum(state: &StateReply) -> Vec<Step> {
    let offline = state.members.iter().filter(|member| !member.online);
    let start = start_daemon().on_each(offline.map(|member| &member.name));
    let network = check_network().provided("the other nodes are running");
    if start.nodes.is_empty() {
        return vec![network];
    }

    let continue_alone =
        Step::destructive("crm cluster continue", "only if they are all powered off")
            .which("continues without them");
    vec![start, network, continue_alone]
}

/// `bring_back`, and else the confirmation that each node is off. A node on which Corosync runs is not off.
fn bring_back_or_confirm(
    state: &StateReply,
    nodes: &[String],
    bring_back: Step,
    condition: &str,
) -> Vec<Step> {
    if let Some(powered) = nodes.iter().find(|node| runs_only_corosync(state, node)) {
        return start_on_corosync(powered);
    }

    let mut steps = vec![bring_back];
    steps.extend(nodes.iter().map(|node| confirm_off(node).provided(condition)));
    steps
}

fn start_on_corosync(node: &str) -> Vec<Step> {
    let import = Step::repair("crm cluster import --keep-corosync").on(node);
    vec![start_daemon().on(node), import.provided("it still uses Pacemaker")]
}

fn upgrade(node: &str) -> Vec<Step> {
    let stop = Step::repair("crm cluster stop").on(node).which("lets you upgrade it");
    let otherwise =
        format!("otherwise install 0.5 on the nodes that run a later release, and then on {node}");
    vec![stop.provided(format!("{node} runs no services")), Step::manual(otherwise)]
}

fn leave_failed_disk(node: &str) -> Vec<Step> {
    vec![
        Step::manual(format!("check the file system of /var/lib/crm on {node} with dmesg and df")),
        Step::repair(format!("crm node standby {node}")).which("moves its resources away"),
        Step::manual("power it off").provided("they cannot stop there"),
    ]
}

fn make_room(node: &str) -> Vec<Step> {
    vec![
        Step::manual("free space on that disk"),
        Step::inspect("df /var/lib/crm", "shows the free space").on(node),
        Step::inspect("df -i /var/lib/crm", "shows the free inodes").on(node),
    ]
}

fn accept_damaged_copy() -> Vec<Step> {
    let accept = Step::destructive("touch /var/lib/crm/cib/accept", "compare that with a backup")
        .which("accepts it at the next start of the daemon")
        .with_warning("newer commits are lost");
    vec![Step::inspect("crm configure show", "shows what remains"), accept, log()]
}

/// A node that is in order does not have to be fenced, so the attempt was a test or an administrator's request.
fn after_failed_fencing(assessment: &Assessment, node: &str) -> Vec<Step> {
    let cluster = &*assessment.cluster;
    let is_in_order = cluster
        .node_named(node)
        .is_some_and(|index| cluster[index].online && !cluster[index].unclean);

    let mut steps =
        vec![Step::manual("repair the device"), confirm_off(node).provided("that is not possible")];
    if is_in_order {
        steps.insert(1, Step::manual("repeat the test").provided("only a test has failed"));
    }
    steps
}

fn correct_outlet(device: &str, node: &str) -> Vec<Step> {
    let correct = format!("correct the outlet or machine name that {device} has for {node}");
    let preparation = format!("put {node} in standby and log in to another node");
    let test = Step::destructive(format!("crm cluster fence-test --for-real {node}"), preparation);
    vec![Step::manual(correct), test]
}

fn show_watchdog() -> Step {
    Step::inspect("crm sbd status", "shows the watchdog settings")
}
