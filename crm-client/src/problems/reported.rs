//! The code, the subject and the advice for each problem that a daemon reports.

use crm_api::proto::{StateReply, TroubleReport};
use crm_api::trouble::{Trouble, clearstate};

use super::{Code, Problem, conditions};

pub(super) const WATCH: &str = "'crm status --watch' shows the progress";
const LOG: &str = "'crm corosync log' shows the daemon's log";
const START_OTHERS: &str = "start the offline nodes: 'crm cluster start' on each of them. If they are all powered \
                            off, 'crm cluster continue' continues without them";
/// A node behind a broken link looks as if it were off.
pub(super) const CHECK_NETWORK: &str =
    "check the network and the firewalls (by default UDP ports 5405 to 5412)";
const MAKE_ROOM: &str = "free space on that disk; check it with 'df /var/lib/crm' and 'df -i /var/lib/crm' on that node";
const DEFINE_DEVICE: &str =
    "define a fencing device, then 'crm configure property stonith-enabled=true'";

/// Whether a node is offline although it is a member of Corosync's ring, and thus powered on.
pub fn runs_only_corosync(state: &StateReply, node: &str) -> bool {
    state.typed_troubles().contains(&Trouble::OnlyCorosync { node: node.into() })
}

pub(super) fn reported(state: &StateReply, report: &TroubleReport) -> Problem {
    let trouble = report.trouble();
    let (code, subject, help) = classify(&trouble, &state.local_node);
    // A node on which Corosync runs must not be confirmed as off, which the second sentence of these suggests.
    if let Trouble::MayHaveCommits { nodes }
    | Trouble::LimitedChanges { nodes }
    | Trouble::LostCopy { nodes }
    | Trouble::AwaitsStopped { nodes }
    | Trouble::UnpromotedAlone { nodes, .. }
    | Trouble::StartedAlone { nodes } = &trouble
        && let Some(powered) = nodes.iter().find(|node| runs_only_corosync(state, node))
    {
        let first = report.text.split(". ").next().unwrap_or_default();
        return Problem::new(code, subject, first, start_on_corosync(powered));
    }
    conditions::with_details(Problem::new(code, subject, &report.text, help), trouble)
}

fn classify<'a>(trouble: &'a Trouble, local: &'a str) -> (Code, &'a str, String) {
    use Trouble as T;
    let first = |names: &'a [String]| names.first().map_or(local, String::as_str);
    let unresponsive = |node: &'a str| {
        (Code::NodeUnresponsive, node, format!("run 'crm cluster restart' on {node}"))
    };
    match trouble {
        T::NoQuorum { .. } => {
            (Code::NoQuorum, "", format!("{START_OTHERS}. If they are running, {CHECK_NETWORK}"))
        }
        T::NeedsDaemon { .. } => (Code::NoQuorum, "", START_OTHERS.into()),
        T::QuorumDevice { .. } => {
            (Code::QuorumDevice, "", "'crm corosync status qdevice' shows its state".into())
        }
        T::Refused { node, .. } => {
            let help = format!(
                "if {node} runs no services, run 'crm cluster stop' there, and upgrade it. Otherwise install 0.5 on the \
                 nodes that run a later release, and then on {node}"
            );
            (Code::NodeRefused, node, help)
        }
        T::TooSlow => unresponsive(local),
        T::Hangs { node } => unresponsive(node),
        T::WaitingForDaemon { nodes } => unresponsive(first(nodes)),
        T::WaitingForNodes { nodes } => (Code::NodeOffline, first(nodes), LOG.into()),
        T::OnlyCorosync { node } => (Code::NodeOffline, node, start_on_corosync(node)),
        T::Restarts { node, .. } => {
            (Code::NodeJoining, node, "if it does not come back: 'crm cluster start' there".into())
        }
        T::OwnDisk { node, .. } | T::Disk { node, .. } | T::SilentDisk { node } => {
            let help = format!(
                "check the file system of /var/lib/crm on {node} with dmesg and df; 'crm node standby {node}' moves its resources away, unless they cannot stop there: then power it off"
            );
            (Code::DiskFailed, node, help)
        }
        T::DiskFull { node } => (Code::DiskFailed, node, MAKE_ROOM.into()),
        T::SecretNotStored { node, .. } => (Code::DiskFailed, node, "check /var/lib/crm/secrets there with 'df' and 'dmesg'. Its agents get the new value meanwhile, and the write is repeated".into()),
        T::DiskLow { node, .. } => (Code::DiskLow, node, MAKE_ROOM.into()),
        T::Provisional { .. } => (
            Code::ConfigurationProvisional,
            "",
            "they become final when the nodes that are offline or have a failed disk store them too".into(),
        ),
        T::Twin { node } => {
            let help = "power off the machine on which 'crm status' says that it is refused as a copy";
            (Code::NodeDuplicated, node, help.into())
        }
        T::Copy { node } => {
            let help = format!(
                "power this machine off. If it is to replace the other {node}, power that one off, point the fence devices to this one, and run 'crm cluster restart' here"
            );
            (Code::NodeDuplicated, node, help)
        }
        T::FilesDiffer { node, .. } => (
            Code::FilesDiffer,
            node,
            "make the same change on all nodes, then run 'crm corosync reload'".into(),
        ),
        T::CibReplaced { node, path } => {
            let help = format!(
                "to use the file, run 'crm configure load xml replace {path}' on {node}. Then delete it, unless you are returning to Pacemaker"
            );
            (Code::FilesDiffer, node, help)
        }
        T::InternalError { node, .. } => {
            let help = format!(
                "on {node}, save the output of 'crm corosync log' for a bug report, then run 'crm cluster restart'"
            );
            (Code::InternalError, node, help)
        }
        T::MayHaveCommits { nodes } | T::LimitedChanges { nodes } | T::LostCopy { nodes } => {
            let help =
                format!("run 'crm cluster start' on {}, or {}", nodes.join(", "), confirm(nodes));
            (Code::ConfigurationReadOnly, "", help)
        }
        T::TooFewDisks => {
            let help = "repair the failed disks, or run 'crm cluster start' on a node whose disk works";
            (Code::ConfigurationReadOnly, "", help.into())
        }
        T::LostCopies => (Code::ConfigurationReadOnly, "", LOG.into()),
        T::NotStopped { resources } => (Code::ResourceMultipleActive, first(resources), LOG.into()),
        T::NothingPrevents | T::FencingOff => (Code::FencingDisabled, "", DEFINE_DEVICE.into()),
        T::NeedsFencing => (Code::ResourcesNotManaged, "", DEFINE_DEVICE.into()),
        T::SchedulerFailed { .. } => (Code::ResourcesNotManaged, "", LOG.into()),
        T::CannotBeFenced { node, .. } => {
            let help = format!(
                "repair the device, or power the node off yourself and confirm that: 'crm node clearstate {node}'. \
                 If only a test has failed, repeat it after the repair"
            );
            (Code::FencingFailed, node, help)
        }
        T::NotFenced { node } => (Code::FencingFailed, node, START_OTHERS.into()),
        T::IgnoresSbd { node, .. } => {
            let help = format!(
                "on {node}, check SBD_DEVICE and the watchdog with 'crm sbd status', then run 'crm cluster restart'"
            );
            (Code::NodeNotFenceable, node, help)
        }
        T::HeldUnmanaged { node, .. } => {
            let help = format!(
                "run 'crm cluster start' on {node}. Only if it has failed, {}",
                confirm(std::slice::from_ref(node))
            );
            (Code::FencingUnconfirmed, node, help)
        }
        T::Unconfirmed { node }
        | T::HeldByFailedStop { node, .. } => {
            (Code::FencingUnconfirmed, node, confirm(std::slice::from_ref(node)))
        }
        T::StartedAlone { nodes } | T::AwaitsStopped { nodes } | T::UnpromotedAlone { nodes, .. } => {
            let help = format!(
                "if {} is running, {CHECK_NETWORK}; otherwise {}",
                nodes.join(", "),
                confirm(nodes)
            );
            (Code::FencingUnconfirmed, first(nodes), help)
        }
        T::FencingContinues { node, .. } => {
            let help = format!("if it keeps failing, {}", confirm(std::slice::from_ref(node)));
            (Code::NodeUnclean, node, help)
        }
        T::NotYetFenced { node }
        | T::Leased { node }
        | T::BeingFenced { node, .. } => (Code::NodeUnclean, node, WATCH.into()),
        T::DeviceDisproved { device, node } => {
            let help = format!(
                "correct the outlet or machine name that {device} has for {node}; then put {node} in standby, and run \
                 'crm cluster fence-test --for-real {node}' on another node"
            );
            (Code::FenceDeviceFailed, device, help)
        }
        T::OwnWatchdog { .. } | T::NoWatchdog { .. } | T::IdleWatchdogs => {
            (Code::Watchdog, "", "'crm sbd status' shows the watchdog settings".into())
        }
        T::MixedQuorum { .. } => {
            let help = "make the section quorum of cluster.conf equal on all nodes, and run 'crm cluster restart' \
                        on each";
            (Code::DaemonWarning, "", help.into())
        }
        T::Condition { resource, severity, advice, .. } => {
            let help = if advice.is_empty() { "it ends when the agent no longer reports it" } else { advice };
            (conditions::code_of(*severity), resource, help.into())
        }
        T::Other(_) => (Code::DaemonWarning, "", LOG.into()),
    }
}

fn confirm(nodes: &[String]) -> String {
    format!("power {} off, then run {}", nodes.join(", "), clearstate(nodes))
}

fn start_on_corosync(node: &str) -> String {
    format!(
        "run 'crm cluster start' on {node}, or 'crm cluster import --keep-corosync' if it still uses Pacemaker"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_starts_alone_suspects_the_network_before_it_advises_a_power_off() {
        let (_, _, help) = classify(&Trouble::StartedAlone { nodes: vec!["n1".into()] }, "n2");

        let (before, _) = help.split_once("power n1 off").unwrap();
        assert!(before.contains("firewalls") && before.contains("5405"), "{help}");
    }
}
