//! The catalog of problems: stable codes, each with one severity and one kind of subject.

use std::fmt;

use crm_language::lint::Rule;
use schemars::JsonSchema;
use serde::{Serialize, Serializer};

/// How urgent a problem is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, JsonSchema)]
#[schemars(rename = "ProblemSeverity", rename_all = "lowercase")]
pub enum Severity {
    /// A risk or restriction that the administrator chose.
    Notice,
    /// Redundancy is reduced, or the cluster is still working towards its goal.
    Warning,
    /// A service is down or data is at risk, and the cluster cannot fix that by itself.
    Critical,
}

impl Severity {
    /// All severities, the worst first.
    pub const ALL: [Severity; 3] = [Severity::Critical, Severity::Warning, Severity::Notice];

    /// The name in JSON, metrics and options.
    pub fn as_str(self) -> &'static str {
        match self {
            Severity::Notice => "notice",
            Severity::Warning => "warning",
            Severity::Critical => "critical",
        }
    }
}

/// What the subject of a problem names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "ProblemScope")]
pub enum Scope {
    /// The whole cluster; there is no subject.
    Cluster,
    /// A node.
    Node,
    /// A resource.
    Resource,
    /// Any object of the configuration. Only advice has this scope.
    #[schemars(skip)]
    Object,
}

macro_rules! codes {
    ($($code:ident $name:literal $severity:ident $scope:ident $meaning:literal;)*) => {
        /// A kind of problem. Its name is a public interface: alert rules match it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Code {
            $(#[doc = $meaning] $code,)*
            /// Advice: `crm configure verify` rejects the object.
            Invalid,
            /// Advice: the object breaks a rule of `crm lint`.
            Lint(Rule),
            /// Advice: `crm assess` finds a failure that the service would not survive.
            WeakPoint,
        }

        impl Code {
            /// Every code, except those of [advice](super::advice).
            pub const ALL: &[Code] = &[$(Code::$code,)*];

            fn row(self) -> (&'static str, Severity, Scope, &'static str) {
                match self {
                    $(Code::$code => ($name, Severity::$severity, Scope::$scope, $meaning),)*
                    Code::Invalid => ("invalid", Severity::Notice, Scope::Object, "A commit would reject the object."),
                    Code::Lint(rule) => (rule.as_str(), Severity::Notice, Scope::Object, "The object is probably not what was intended."),
                    Code::WeakPoint => ("weak-point", Severity::Notice, Scope::Resource, "The service would not survive a certain failure."),
                }
            }
        }
    };
}

codes! {
    NoQuorum "no-quorum" Critical Cluster
        "This partition has no quorum.";
    FencingFailed "fencing-failed" Critical Node
        "The node must be fenced, and fencing has failed or is not possible.";
    FencingUnconfirmed "fencing-unconfirmed" Critical Node
        "Recovery waits until an administrator confirms that the node is powered off.";
    FenceDeviceFailed "fence-device-failed" Critical Resource
        "A fence device has confirmed a fencing that did not reset the node, and is no longer used for that node.";
    PrimaryConflict "primary-conflict" Critical Resource
        "The clone was promoted on both sides of a partition, so the other side's copy is not promoted.";
    NodeRefused "node-refused" Critical Node
        "The node runs a release before 0.5, so newer nodes do not form a cluster with it.";
    NodeDuplicated "node-duplicated" Critical Node
        "Two machines use the node's ID, as after a virtual machine was cloned. The newcomer is refused, and runs no resources.";
    ResourcesNotManaged "resources-not-managed" Critical Cluster
        "No resource is started, stopped or recovered: the scheduler has failed, or fencing is disabled on the Corosync engine, which also suspends monitoring.";
    ResourceStopped "resource-stopped" Critical Resource
        "The resource should run, runs nowhere, and cannot be started.";
    ServiceDown "service-down" Critical Resource
        "The service has been down for a minute, although the cluster is working on it or does not manage it.";
    ResourceUnclean "resource-unclean" Critical Resource
        "The resource was last active on a node that has not been fenced yet.";
    ResourceBlocked "resource-blocked" Critical Resource
        "The cluster has stopped managing the resource after a failure.";
    ResourceNotPromoted "resource-not-promoted" Critical Resource
        "A promotable clone runs, but no instance can be promoted.";
    ResourceMultipleActive "resource-multiple-active" Critical Resource
        "The resource is, or may be, active on more than one node, or a clone has too many active or promoted instances.";
    AgentConflict "agent-conflict" Critical Resource
        "Instances of a replicated clone run under the installed agent and under its built-in substitute.";
    VrrpTwoMasters "vrrp-two-masters" Critical Resource
        "A node and a VRRP router outside the cluster are both master of the same addresses.";
    TicketExpired "ticket-expired" Critical Cluster
        "A ticket is still granted after its lease has ended, so another site may hold it too.";
    DataOutdated "data-outdated" Critical Resource
        "A DRBD resource is not promoted, because no copy that is up is known to have the newest data.";
    ConditionCritical "condition-critical" Critical Resource
        "The resource runs, but its agent reports that clients are not served or that data is at risk.";
    ResourceStarting "resource-starting" Warning Resource
        "The resource is down, and the cluster is starting, recovering or promoting it.";
    ServiceInterrupted "service-interrupted" Warning Resource
        "The service has been down for less than a minute, for example while a part of it stops.";
    ProtectionLost "protection-lost" Warning Resource
        "Because of a failure, the service would not survive the loss of a node.";
    NodeNotReady "node-not-ready" Warning Resource
        "A node that may have to start the resource lacks a program, file, user, interface, secret or disk for that.";
    CertificateExpiring "certificate-expiring" Warning Resource
        "A certificate in the configuration of nginx, Apache or HAProxy is in the last tenth of its validity, or past it.";
    ResourceLeftStopped "resource-left-stopped" Warning Resource
        "The resource is enabled and does not run, and is not started because of is-managed=false, or because of a maintenance that began after it had run.";
    ResourceProbing "resource-probing" Warning Resource
        "The cluster is still checking where the resource runs.";
    CloneDegraded "clone-degraded" Warning Resource
        "A clone runs, but an instance is missing on an available node.";
    OperationFailed "operation-failed" Warning Resource
        "An operation has failed, and the failure has not been cleaned up.";
    ConditionWarning "condition-warning" Warning Resource
        "The resource runs, but its agent reports reduced redundancy.";
    ProbeFailed "probe-failed" Warning Resource
        "A probe has found that the resource cannot run on a node that its constraints allow.";
    ResourceDuplicated "resource-duplicated" Warning Resource
        "Another resource manages the same address, mount point, DRBD resource, volume or server.";
    FenceDeviceStopped "fence-device-stopped" Warning Resource
        "A fence device is not running, so nothing monitors it.";
    AgentMissing "agent-missing" Warning Resource
        "The resource's agent is not installed, or not executable, on a node to which it could fail over.";
    AgentDiffers "agent-differs" Warning Resource
        "The resource's agent is not the same program on all nodes that may run it.";
    UnitEnabled "unit-enabled" Warning Resource
        "The resource's systemd unit is also enabled, or another unit starts it, outside the cluster's control. For a MariaDB or MySQL agent, the distribution's unit is enabled or active. For DRBD, drbd.service is enabled.";
    UnitOverridden "unit-overridden" Warning Node
        "A drop-in of corosync.service or pacemaker.service changes how crm.service starts or stops the daemon. Only 'crm cluster health' on that node reports it.";
    UnitConflict "unit-conflict" Warning Resource
        "The resource's systemd unit is masked, refuses to be started or stopped, or belongs to another resource too.";
    VrrpMismatch "vrrp-mismatch" Warning Resource
        "Another VRRP router with the same router ID has different settings, or runs on a node of the cluster.";
    VrrpUnavailable "vrrp-unavailable" Warning Resource
        "A check has failed on a node, or it cannot send or receive VRRP advertisements, so it does not take the router's addresses.";
    NoFenceDevice "no-fence-device" Warning Cluster
        "Fencing is enabled without a device, so no resource can start.";
    NodeNotFenceable "node-not-fenceable" Warning Node
        "No fence device lists the node, its devices have failed their last test, or the node does not watch its SBD slot.";
    NodeUnclean "node-unclean" Warning Node
        "The node has failed; it is being fenced, or its lease has not expired yet.";
    NodeOffline "node-offline" Warning Node
        "The node's daemon is stopped or unreachable.";
    NodeJoining "node-joining" Warning Node
        "The node is joining or restarting its daemon, and takes no resources yet.";
    NodeUnresponsive "node-unresponsive" Warning Node
        "The node is a member, but its daemon does not respond.";
    NodeNotChecked "node-not-checked" Warning Node
        "The node has not answered the health check, or could not run it, so its problems may be missing from the list.";
    NodeNotListed "node-not-listed" Warning Node
        "The node is in the CIB, but not in cluster.conf.";
    LinkDown "link-down" Warning Node
        "One of several links to the node is down, or the node lacks one of its ring addresses. Corosync's links are not watched.";
    ClockSkew "clock-skew" Warning Node
        "The node's clock differs from the other clocks.";
    DiskFailed "disk-failed" Warning Node
        "The disk on which the node stores the configuration is full, read-only or broken, or does not respond.";
    DiskLow "disk-low" Warning Node
        "The disk on which the node stores the configuration has little space or few inodes left.";
    FilesDiffer "files-differ" Warning Node
        "The node's cluster.conf or key differs from the file in /etc/corosync, or Pacemaker's cib.xml was replaced.";
    ImportOutdated "import-outdated" Warning Node
        "A file that was imported on the node, such as keepalived.conf or haresources, has changed since. The change has no effect yet.";
    InternalError "internal-error" Warning Node
        "An internal check of the node's daemon has failed, which is a bug. The problem remains until that daemon restarts.";
    ObserverFailed "observer-failed" Warning Node
        "The node cannot check its readiness, send notifications or archive incidents.";
    AlertFailed "alert-failed" Warning Cluster
        "A notification cannot be delivered, or the program of an alert is missing or has failed.";
    Watchdog "watchdog" Warning Cluster
        "Watchdog fencing is configured, but does not protect every node.";
    QuorumDevice "quorum-device" Warning Cluster
        "The quorum device provides no vote.";
    NoCoordinator "no-coordinator" Warning Cluster
        "No coordinator (DC) has been elected.";
    ConfigurationReadOnly "configuration-read-only" Warning Cluster
        "Commits are refused, because a newer configuration may exist elsewhere, or too few disks work. Holds and repairs of fencing may still be possible.";
    ConfigurationProvisional "configuration-provisional" Warning Cluster
        "The latest commits are on too few disks, and are merged when the missing nodes return.";
    ConfigurationConflict "configuration-conflict" Warning Cluster
        "A node has returned with changes that would disturb a service or conflict with others. They are kept in a revision.";
    StateUnavailable "state-unavailable" Warning Cluster
        "The daemon did not report its state, so other problems may be missing from the list.";
    CommandUnfinished "command-unfinished" Warning Cluster
        "A `cluster roll` or `node rename` is still running, or was interrupted.";
    MaintenanceOverdue "maintenance-overdue" Warning Cluster
        "The cluster, a node or a resource has been in maintenance for more than a day.";
    DaemonWarning "daemon-warning" Warning Cluster
        "Any other problem that a daemon reports, such as a peer with a wrong key.";
    FencingDisabled "fencing-disabled" Notice Cluster
        "Fencing is disabled.";
    Maintenance "maintenance" Notice Cluster
        "The cluster is in maintenance mode.";
    NodeMaintenance "node-maintenance" Notice Node
        "The node is in maintenance.";
    NodeAvoided "node-avoided" Notice Resource
        "The service could not serve on a node, and returns there only if no other node can take it.";
    ServiceUnprotected "service-unprotected" Notice Resource
        "Because of the configuration or a hold, such as a ban or standby, the service would not survive the loss of a node.";
    ProtectionUnknown "protection-unknown" Notice Cluster
        "It is not known whether a service would survive the loss of a node: a check has no result, a monitor is missing, or the latest change has not been simulated yet.";
    ServiceFilesDiffer "service-files-differ" Notice Resource
        "A configuration file or the version of the resource's program differs between the nodes.";
    CertificateExpired "certificate-expired" Notice Resource
        "A certificate in the configuration of nginx, Apache or HAProxy has expired, and no node has a valid one.";
    AllResourcesStopped "all-resources-stopped" Notice Cluster
        "The property stop-all-resources is set.";
    AllNodesStandby "all-nodes-standby" Notice Cluster
        "Every online node is in standby, so no resource can run.";
    ChecksNotPermitted "checks-not-permitted" Notice Cluster
        "The user may not run a part of the health check, so problems may be missing from the list.";
    CommitUnconfirmed "commit-unconfirmed" Notice Cluster
        "A commit will be rolled back unless it is confirmed.";
    NodeNearTimeout "node-near-timeout" Notice Node
        "Within the last 24 hours, the node was silent for more than 60% of the failure timeout.";
    ResourceUnmanaged "resource-unmanaged" Notice Resource
        "The resource is in maintenance, or is unmanaged and not running.";
    ConditionNotice "condition-notice" Notice Resource
        "The resource's agent reports a state that an administrator chose, such as a drained server.";
    UnitTimeout "unit-timeout" Notice Resource
        "The resource's systemd unit may take longer to stop than the operation's timeout allows.";
    ResourceAwaitsTicket "resource-awaits-ticket" Notice Resource
        "The resource is stopped because this site does not hold its ticket.";
    ResourceStoppedOnPurpose "resource-stopped-on-purpose" Notice Resource
        "The resource is stopped or not promoted because of a rule about the time, or because it depends on a resource that is disabled.";
}

/// Codes that already explain why a node is not a working member.
pub(super) const MEMBERSHIP: [Code; 6] = [
    Code::FencingFailed,
    Code::FencingUnconfirmed,
    Code::NodeUnclean,
    Code::NodeOffline,
    Code::NodeJoining,
    Code::NodeUnresponsive,
];

impl Code {
    /// The stable name.
    pub fn as_str(self) -> &'static str {
        self.row().0
    }

    /// The severity of every problem with this code.
    pub fn severity(self) -> Severity {
        self.row().1
    }

    /// What the subject names.
    pub fn scope(self) -> Scope {
        self.row().2
    }

    /// Whether it explains why a node is not a working member.
    pub fn is_about_membership(self) -> bool {
        MEMBERSHIP.contains(&self)
    }

    /// Whether its problems quote no free text, and name only their subject, their nodes and their related resources.
    pub(super) fn names_only_its_objects(self) -> bool {
        matches!(
            self,
            Code::AllNodesStandby
                | Code::AllResourcesStopped
                | Code::CloneDegraded
                | Code::ConfigurationReadOnly
                | Code::FencingDisabled
                | Code::FencingUnconfirmed
                | Code::Maintenance
                | Code::NoCoordinator
                | Code::NoFenceDevice
                | Code::NoQuorum
                | Code::NodeJoining
                | Code::NodeMaintenance
                | Code::NodeOffline
                | Code::NodeUnresponsive
                | Code::ResourceAwaitsTicket
                | Code::ResourceBlocked
                | Code::ResourceProbing
                | Code::ResourceStarting
                | Code::ResourceUnclean
                | Code::ResourceUnmanaged
        )
    }

    /// Whether it may take a [survey](super::survey_members) of the members to find it.
    pub fn needs_survey(self) -> bool {
        matches!(
            self,
            Code::AgentMissing | Code::AgentDiffers | Code::UnitEnabled | Code::UnitConflict
        )
    }

    /// One sentence for the reference.
    pub fn meaning(self) -> &'static str {
        self.row().3
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Serialize for Code {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(self.as_str())
    }
}

impl Serialize for Severity {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(self.as_str())
    }
}
