//! The names of the rules. `docs/reference/lint.md` describes them.

macro_rules! rules {
    ($($rule:ident $name:literal;)*) => {
        /// A kind of mistake. Its name is a public interface.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Rule {
            $(#[doc = concat!("`", $name, "`")] $rule,)*
        }

        impl Rule {
            /// The stable name.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Rule::$rule => $name,)*
                }
            }
        }
    };
}

rules! {
    NoFencing "no-fencing";
    SlowFencing "slow-fencing";
    QuorumIgnored "quorum-ignored";
    ShortLease "short-lease";
    DeviceUnconstrained "device-unconstrained";
    ColocationAlone "colocation-alone";
    OrderAlone "order-alone";
    TicketOutlivesBooth "ticket-outlives-booth";
    OrderCycle "order-cycle";
    MemberConstrained "member-constrained";
    RemoteConnection "remote-connection";
    Misspelled "misspelled";
    ObsoleteProperty "obsolete-property";
    UnknownNode "unknown-node";
    NoMonitor "no-monitor";
    NoPromotedMonitor "no-promoted-monitor";
    NotPromotable "not-promotable";
    CloneOptionIgnored "clone-option-ignored";
    SameInterval "same-interval";
    ShortStart "short-start";
    ShortStop "short-stop";
    NoStickiness "no-stickiness";
    UnitEnabled "unit-enabled";
    DrbdNotify "drbd-notify";
    LvsArp "lvs-arp";
    Maintenance "maintenance";
    Unmanaged "unmanaged";
    LeftoverBan "leftover-ban";
}
