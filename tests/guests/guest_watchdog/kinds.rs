//! The two ways in which nodes without a power switch are fenced, and what happens to them.

use std::time::Duration;

/// What happens to the node of the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// It loses the others.
    Alone,
    /// Its daemon and its supervisor hang.
    Hung,
    /// Its shared disk does not answer any more, and it loses the others.
    SilentDisk,
    /// Its shared disk fails, and it loses the others.
    BrokenDisk,
    /// Its shared disk fails, and nothing else.
    OnlyTheDisk,
}

/// One way.
pub struct Kind {
    /// Of the test.
    pub name: &'static str,
    /// Runs before the daemon, at every boot.
    pub before: &'static str,
    /// `/etc/default/sbd`.
    pub sbd: &'static str,
    /// On one node, before there are daemons with this configuration.
    pub once: &'static str,
    pub configuration: &'static str,
    /// Succeeds on a node that can be fenced.
    pub armed: &'static str,
    pub troubles: &'static [Trouble],
}

/// The time-out of the watchdogs.
pub const TIMEOUT: Duration = Duration::from_secs(5);
/// After its last proof a node lives so long at most (docs/reference/fencing.md).
pub const BOUND: Duration = Duration::from_secs(9);

pub const KINDS: [Kind; 2] = [
    Kind {
        name: "a_node_without_quorum_resets_itself_first",
        // User-mode Linux only ends where a watchdog makes it panic.
        before: "modprobe softdog soft_panic=1",
        sbd: "SBD_WATCHDOG_DEV=/dev/watchdog1\nSBD_WATCHDOG_TIMEOUT=5",
        once: ":",
        configuration: "property stonith-enabled=true stonith-watchdog-timeout=-1",
        armed: "crm configure show | grep -q have-watchdog=true",
        troubles: &[Trouble::Alone, Trouble::Hung],
    },
    Kind {
        name: "a_node_is_fenced_by_a_shared_disk",
        // Behind the device mapper the disk can be taken away. Without udev it has only this name.
        before: "modprobe softdog soft_panic=1\nmodprobe dm-mod\n\
            dmsetup create sbd --table \"0 $(blockdev --getsz /dev/lab/shared) linear /dev/lab/shared 0\"",
        sbd: "SBD_WATCHDOG_DEV=/dev/watchdog1\nSBD_DEVICE=/dev/dm-0",
        once: "crm sbd -1 5 -4 10 -d /dev/dm-0 create",
        configuration: "property stonith-enabled=true stonith-timeout=60s\n\
            primitive disk stonith:external/disk op monitor interval=0",
        armed: "grep -q 'watchdog is armed' /var/log/boot.log && crm sbd list | grep -q \"$(uname -n)\"",
        troubles: &[
            Trouble::SilentDisk,
            Trouble::Hung,
            Trouble::BrokenDisk,
            Trouble::OnlyTheDisk,
            Trouble::Alone,
        ],
    },
];

/// A plug-in that does what `external/sbd` does, with fewer processes: each costs a guest much.
pub const PLUGIN: &str = r#"#!/bin/sh
case $1 in
gethosts) echo node1 node2 ;;
off | reset) exec crm sbd message "$2" "$1" ;;
status) exec crm sbd list ;;
getconfignames) echo nothing ;;
getinfo-xml) echo '<parameters/>' ;;
getinfo-*) echo 'A shared disk' ;;
*) exit 1 ;;
esac
"#;
