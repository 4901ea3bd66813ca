//! The codes of events, which programs use instead of their text.

macro_rules! codes {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $kind:literal, $is_failure:literal;)*) => {
        /// What an event reports. The names in backticks are fields of [`Event`](crate::proto::Event).
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Code {
            $($(#[$doc])* $variant,)*
        }

        impl Code {
            /// Its name in the field `code`.
            pub fn name(self) -> &'static str {
                match self {
                    $(Code::$variant => $name,)*
                }
            }

            /// The code with this name.
            pub fn named(name: &str) -> Option<Code> {
                match name {
                    $($name => Some(Code::$variant),)*
                    _ => None,
                }
            }

            pub(super) fn kind(self) -> &'static str {
                match self {
                    $(Code::$variant => $kind,)*
                }
            }

            /// Whether every event with this code reports a failure.
            pub(super) fn is_failure(self) -> bool {
                match self {
                    $(Code::$variant => $is_failure,)*
                }
            }
        }
    };
}

codes! {
    /// The daemon of `node` has started. `action` is the [`PreviousEnd`], and `reason` may say more. The previous daemon
    /// was last known to run `interval_ms` earlier, unless that is 0.
    Started = "started", "daemon", false;
    /// The daemon of `node` exits in an orderly way.
    Stopped = "stopped", "daemon", false;
    /// The daemon of `node` exits because of an error, for `reason`, such as the loss of its connection to Corosync.
    Exited = "exited", "daemon", true;
    /// The supervisor on `node` ran, but did not hear from the daemon for `duration_ms`.
    Stalled = "stalled", "daemon", true;
    /// The daemon of `node` exits without handing over its resources.
    Aborted = "aborted", "membership", true;
    /// `node` is to hand over its resources and leave.
    StopRequested = "stop-requested", "membership", false;
    /// The daemon of `node` restarts, and its resources keep running.
    RestartAnnounced = "restart-announced", "membership", false;
    /// `node` has been silent for `duration_ms`; `interval_ms` is the failure timeout. Each member records its own suspicions.
    Suspected = "suspected", "suspicion", false;
    /// The silence of `node` has ended after `duration_ms`.
    HeardAgain = "heard-again", "suspicion", false;
    /// The daemon of `node`, which records this, did not run for `duration_ms`.
    Paused = "paused", "suspicion", false;
    /// The fence device `resource` reports that the suspected `node` has power.
    PowerOn = "power-on", "suspicion", false;
    /// The fence devices report that the suspected `node` is off.
    PowerOff = "power-off", "suspicion", false;
    /// The fence device `resource` has failed to report the power status of `node`, for `reason`.
    PowerUnknown = "power-unknown", "suspicion", false;
    /// Contact with a member or a remote node is lost, or its daemon was replaced without notice. See `active` and `promoted`.
    /// `interval_ms` is the failure timeout of a member.
    Lost = "lost", "membership", true;
    /// A member has left the ring, or a remote node was disconnected, in an orderly way.
    Left = "left", "membership", false;
    /// `node` is in the ring, or is a remote node that is connected.
    Joined = "joined", "membership", false;
    /// `node` is in the ring, but its daemon does not synchronize, so the others continue without it.
    Unresponsive = "unresponsive", "membership", true;
    /// This partition has no quorum. It has `failed` unless the daemon is starting.
    QuorumLost = "quorum-lost", "quorum", false;
    /// This partition has quorum.
    QuorumGained = "quorum-gained", "quorum", false;
    /// The resources of the absent `node` can be recovered without fencing.
    LeaseExpired = "lease-expired", "quorum", false;
    /// `node` has not stopped the resources in `active` within its lease.
    LeaseOverrun = "lease-overrun", "quorum", true;
    /// The scheduler wants `node` fenced, for `reason`.
    FencingNeeded = "fencing-needed", "fencing", false;
    /// `author` has asked for `node` to be fenced.
    FencingRequested = "fencing-requested", "fencing", false;
    /// The device `resource` is to power `node` off or to reset it, after a delay of `duration_ms`.
    FencingOrdered = "fencing-ordered", "fencing", false;
    /// A device has confirmed that `node` was powered off or reset.
    Fenced = "fenced", "fencing", false;
    /// `node` could not be fenced, for `reason`.
    FencingFailed = "fencing-failed", "fencing", true;
    /// `author` has confirmed that `node` is off.
    ConfirmedOff = "confirmed-off", "fencing", false;
    /// The coordinator `node` begins a `transition`, for `reason`.
    TransitionBegun = "transition-begun", "transition", false;
    /// A `transition` is complete, or has been aborted.
    TransitionEnded = "transition-ended", "transition", false;
    /// The coordinator `node` has found `resource` active on several nodes.
    MultiplyActive = "multiply-active", "transition", true;
    /// The `action` of `resource` on `node` has ended with `exit_code` after `duration_ms`. See also `interval_ms`, `reason`
    /// and `timed_out`. A later run of a recurring operation has no cause, and is recorded only if its result differs.
    /// If that has failed, `detail` is the class of its agent, from release 0.5 on.
    Result = "result", "operation", false;
    /// `detail` is the end of what a failed agent has printed, or of its unit's journal. The cause is the result.
    Output = "output", "output", false;
    /// `author` has committed `revision` on `node`, with the command in `detail` and for `reason`.
    Commit = "commit", "commit", false;
    /// A commit has taken the primitives in `active` out of the service `resource`, or has renamed that. All IDs are the former ones.
    Regrouped = "regrouped", "resource", false;
    /// A commit has given the primitive `resource` the ID `action`. Its instances are stopped under the former ID.
    Renamed = "renamed", "resource", false;
    /// The same, but its instances keep running under the new ID.
    RenamedInPlace = "renamed-in-place", "resource", false;
    /// The disk of `node` cannot be written, for `reason`.
    DiskFailed = "disk-failed", "commit", true;
    /// The disk of `node` can be written again.
    DiskRecovered = "disk-recovered", "commit", false;
    /// A client has erased the history or failures of `resource` on `node`. Either is empty for all.
    Cleanup = "cleanup", "cleanup", false;
    /// A ticket was granted, revoked or otherwise changed.
    TicketChanged = "ticket-changed", "ticket", false;
    /// The transient attribute `action` of `node` has a new value.
    Attribute = "attribute", "attribute", false;
    /// The monitor of `resource` on `node` has begun to report the warning or critical condition `action`, with the text `reason`.
    Condition = "condition", "condition", false;
    /// It no longer reports that condition.
    ConditionEnded = "condition-ended", "condition", false;
    /// `resource` on `node` answers its check again after up to `duration_ms`, which was too short to count as a failure.
    /// `reason` is what was wrong.
    Lapse = "lapse", "condition", false;
    /// The coordinator `node` begins a term of its record of the services, with the members in `nodes`. `action` is
    /// [`QUORATE`](crate::proto::Event::QUORATE) if they have quorum. That was so `interval_ms` before this event.
    TermBegun = "term-begun", "record", false;
    /// The coordinator `node` has found the services in `active` in the new state `action`, on `nodes`. It saw that
    /// `interval_ms` before this event. An outage or a lack of observation has lasted for `duration_ms`.
    ServiceState = "service-state", "service", false;
    /// The same at the beginning of a term, for services whose state has not changed.
    ServiceRestated = "service-restated", "record", false;
    /// A condition of `resource` on `node`, with the text `reason`, has lasted for `duration_ms`. `action` names this state.
    ServiceDegraded = "service-degraded", "service", true;
    /// Up to release 0.5: the service `resource` has been down for `duration_ms`, for `reason`, and nothing is under way
    /// that would bring it back. `action` names this state.
    ServiceDown = "service-down", "service", true;
    /// The state that `action` names has ended. Up to release 0.5, it has a `resource` if that service was down, and has
    /// been disabled or deleted instead of repaired.
    StateEnded = "state-ended", "service", false;
}

/// How the previous daemon of a node has ended, as the next one finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreviousEnd {
    /// Nothing is known of a previous daemon.
    Unknown,
    /// It stopped or restarted in an orderly way.
    Orderly,
    /// It was killed or has failed, and the machine kept running.
    Crash,
    /// It hung, and its supervisor replaced it.
    Hang,
    /// The machine has booted since, without an orderly stop.
    Reset,
}

impl PreviousEnd {
    const ALL: [PreviousEnd; 5] = [
        PreviousEnd::Unknown,
        PreviousEnd::Orderly,
        PreviousEnd::Crash,
        PreviousEnd::Hang,
        PreviousEnd::Reset,
    ];

    /// Its name in the field `action` of [`Code::Started`].
    pub fn name(self) -> &'static str {
        match self {
            PreviousEnd::Unknown => "unknown",
            PreviousEnd::Orderly => "orderly",
            PreviousEnd::Crash => "crash",
            PreviousEnd::Hang => "hang",
            PreviousEnd::Reset => "reset",
        }
    }

    /// The end with this name.
    pub fn named(name: &str) -> PreviousEnd {
        Self::ALL.into_iter().find(|end| end.name() == name).unwrap_or(PreviousEnd::Unknown)
    }
}
