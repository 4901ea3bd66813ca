use std::collections::BTreeSet;

use super::*;
use crate::proto::StateReply;

/// A sentence of each kind as release 0.2 sends it, below the value that it stands for.
const OF_0_2: &str = r#"
NoQuorum { votes: 1, expected: 3 }
no quorum: 1 of 3 votes
QuorumDevice { state: "q is not reached" }
quorum device q is not reached
TooSlow
this daemon was too slow to synchronize with the cluster: it is excluded for now
ForkedHere
this node's configuration has a history that the cluster does not share: the node is excluded while a member runs release 0.4 or older
Forked { node: "n2" }
n2 is excluded from the cluster: its configuration has forked
Hangs { node: "n2" }
n2 is excluded from the cluster: its daemon hangs. Restart it there
WaitingForDaemon { nodes: ["n2", "n3"] }
waiting for the daemon of n2, n3; the other nodes will shortly continue without it
NeedsDaemon { nodes: ["n2"] }
waiting for the daemon of n2: without it there is no quorum. Restart it there
WaitingForNodes { nodes: ["n2", "n3"] }
waiting a moment for n2, n3
OwnDisk { node: "n1", error: "full" }
the disk of this node cannot be written: full
Disk { node: "n2", error: "log: full" }
the disk of n2 cannot be written: log: full
SilentDisk { node: "n2" }
the disk of n2 cannot be written
MayHaveCommits { nodes: ["n2", "n3"] }
the configuration cannot be changed here before n2, n3 is back: it may have changed it without this node. If it is powered off, confirm that: 'crm node clearstate n2' and 'crm node clearstate n3'
StartedAlone { nodes: ["n2"] }
resources are not started before n2 is back: this node started alone, and its configuration may be outdated. To continue, make sure that it is powered off and confirm that: 'crm node clearstate n2'
LostCopy { nodes: ["n2"] }
the configuration cannot be changed before n2 is back: a disk here is new or was damaged, and n2 may have newer commits. If it is lost permanently, confirm that: 'crm node clearstate n2'
LostCopies
the configuration cannot be changed: every copy of it was damaged, so the newest commits may be missing. Compare 'crm configure show' with a backup, then make the file accept in the directory of the configuration (/var/lib/crm/cib) and start the daemon again
NotStopped { resources: ["db", "ip"] }
db, ip should have been stopped here when the quorum was lost, and is not yet: it may run twice
NothingPrevents
stonith-enabled=false with no-quorum-policy=ignore: nothing prevents a service from running twice
FencingOff
fencing is off: a service may run twice if a node hangs or its service is slow to stop
NeedsFencing
resources are not managed: on the Corosync engine the cluster needs a fence device or a watchdog, and stonith-enabled is false
OnlyCorosync { node: "n2" }
n2 is offline: Corosync runs there, but the daemon does not
CannotBeFenced { node: "n2", error: "ipmi on n1: n2 is lost and not yet fenced" }
n2 cannot be fenced: ipmi on n1: n2 is lost and not yet fenced
Unconfirmed { node: "n2" }
n2 is lost, and is not confirmed to be off: its resources are not started here. Make sure that it is powered off, then confirm that: 'crm node clearstate n2'
Leased { node: "n2" }
n2 is lost: waiting for its lease to expire
HeldUnmanaged { resources: ["db", "ip"], node: "r1" }
db, ip may still be running on the offline node r1 (unmanaged when the node went offline) and will not be started elsewhere. Bring the node back, or power it off and run 'crm node clearstate r1'
HeldByFailedStop { resources: ["db"], node: "n2" }
db may still be running on the offline node n2 (a stop failed there) and will not be started elsewhere. Bring the node back, or power it off and run 'crm node clearstate n2'
NotYetFenced { node: "n2" }
n2 is lost and not yet fenced
NotFenced { node: "n2" }
n2 is lost, and without quorum it is not fenced
Restarts { node: "n2", minutes: 2 }
the daemon of n2 restarts: its services keep running unmonitored, for 2 min at most. If n2 is powered off, confirm that: 'crm node clearstate n2'
BeingFenced { node: "n2", action: "reboot" }
n2 is being fenced (reboot)
SwitchedOn { node: "n2" }
n2 has been fenced and is being powered on again
OwnWatchdog { error: "it is busy" }
the watchdog of this node: it is busy
NoWatchdog { node: "n2" }
n2 has no working watchdog, so a lost node cannot be assumed to have reset itself; 'crm status' on n2 shows the reason
IgnoresSbd { node: "n2", device: "sbd" }
n2 does not watch its SBD slot, so sbd cannot fence it
MixedQuorum { node: "n1", rule: "two_node", peer: "n2", peer_rule: "no tie-breaker" }
n1 runs with other quorum settings (two_node) than n2 (no tie-breaker): both sides of a partition could have quorum
IdleWatchdogs
stonith-watchdog-timeout has no effect with two_node: both nodes have quorum alone, and neither would be reset. A third vote changes that
RemoteNode { resource: "vm" }
vm makes a remote or guest node, which this cluster cannot run: that node is ignored
"#;

/// The same for the sentences that were reworded after release 0.1 or 0.2.
const EARLIER_SENTENCES: &str = r#"
ForkedHere
this node's configuration has a history that the cluster does not share: the node is excluded. Save /var/lib/crm, remove its cib directory and start the daemon again
TooSlow
this daemon was too slow to synchronize with the cluster: it takes no part yet
TooSlow
this daemon was too slow to come into step: it takes no part yet
ForkedHere
this node's configuration has a history that the cluster does not share: it takes no part. Save /var/lib/crm, remove its cib directory and start the daemon again
Forked { node: "n2" }
n2 takes no part: its configuration has forked
Hangs { node: "n2" }
n2 takes no part: its daemon hangs. Restart it there
WaitingForDaemon { nodes: ["n2"] }
waiting for the daemon of n2; in a moment the others go on without it
OwnDisk { node: "n1", error: "full" }
the disk of this node does not take commits: full
Disk { node: "n2", error: "full" }
the disk of n2 does not take commits: full
SilentDisk { node: "n2" }
the disk of n2 does not take commits
MayHaveCommits { nodes: ["n2"] }
the configuration cannot be changed here before n2 is back: it may have changed it without this node. If it is off, say so: 'crm node clearstate n2'
LostCopy { nodes: ["n2"] }
the configuration cannot be changed before n2 is back: a disk here is new or was damaged, and n2 may have newer commits. If it is lost for good, say so: 'crm node clearstate n2'
Unconfirmed { node: "n2" }
n2 is lost, and nothing says that it is off: what it ran is not started here. Make sure that it is off, then say so: 'crm node clearstate n2'
Leased { node: "n2" }
n2 is lost: waiting for the end of its lease
Restarts { node: "n2", minutes: 0 }
the daemon of n2 restarts: its services go on unwatched
Restarts { node: "n2", minutes: 2 }
the daemon of n2 restarts: its services go on unwatched, for 2 min at most. If n2 is off, say so: 'crm node clearstate n2'
SwitchedOn { node: "n2" }
n2 has been fenced and is switched on again
NoWatchdog { node: "n2" }
n2 has no watchdog that works, so a lost node does not count as reset by its own; 'crm status' on n2 says why
IdleWatchdogs
stonith-watchdog-timeout does nothing with two_node: both nodes have quorum alone, and neither would be reset. A third vote changes that
Other("agents had to be killed at the end of the lease")
agents had to be killed at the end of the lease
"#;

/// Checks what each sentence is read as, and returns the reports.
fn read(table: &str) -> Vec<TroubleReport> {
    let lines: Vec<&str> = table.trim().lines().collect();
    let read = |pair: &[&str]| {
        let report = trouble(pair[1], "n1");
        assert_eq!((&*format!("{:?}", report.trouble()), &*report.text), (pair[0], pair[1]));
        report
    };
    lines.chunks(2).map(read).collect()
}

#[test]
fn the_sentences_of_release_0_2_are_read_and_are_still_sent() {
    let reports = read(OF_0_2);
    for report in &reports {
        assert_eq!(report.trouble().to_string(), report.text);
    }
    let kinds: BTreeSet<&str> = reports.iter().map(|report| &*report.kind).collect();
    let later = [
        "AwaitsStopped",
        "UnpromotedAlone",
        "SchedulerFailed",
        "DiskFull",
        "DiskLow",
        "SecretNotStored",
        "Provisional",
        "Twin",
        "LimitedChanges",
        "FilesDiffer",
        "InternalError",
        "FencingContinues",
        "Condition",
        "TooFewDisks",
    ];
    let is_released = |kind: &&str| !later.contains(kind);
    assert_eq!(kinds, SENTENCES.iter().map(|(kind, _)| *kind).filter(is_released).collect());
}

#[test]
fn the_sentences_of_release_0_1_are_read() {
    assert_eq!(read(EARLIER_SENTENCES).len(), EARLIER.len() + 1);
}

#[test]
fn a_quoted_sentence_is_not_mistaken_for_the_problem() {
    for text in ["no plan could be made: n2 cannot be fenced: x", "no quorum device", ""] {
        assert_eq!(trouble(text, "n1").trouble(), Trouble::Other(text.into()));
    }
}

#[test]
fn sentences_are_parsed_only_if_the_daemon_sends_no_types() {
    let leased = Trouble::Leased { node: "n2".into() };
    let text = leased.to_string();
    let old = StateReply { troubles: vec![text.clone()], ..StateReply::default() };
    assert_eq!(old.typed_troubles(), [leased]);

    let mut new = StateReply::default();
    new.add_trouble(&Trouble::Other(text.clone()));
    assert_eq!(new.troubles, old.troubles);
    assert_eq!(new.typed_troubles(), [Trouble::Other(text)]);
}

#[test]
fn a_problem_of_a_newer_daemon_keeps_its_text() {
    let report =
        |kind: &str| TroubleReport { kind: kind.into(), text: "x".into(), ..Default::default() };
    assert_eq!(report("Overheated").trouble(), Trouble::Other("x".into()));
    assert_eq!(report("Leased").trouble(), Trouble::Other("x".into()), "its node is missing");
}

#[test]
fn the_action_of_an_older_event_is_in_its_text() {
    let table = [
        ("operation", "db", "start db on n2: ok (3 ms)", "start"),
        ("attribute", "", "standby of n2 is on", "standby"),
        ("fencing", "", "reboot of n2 confirmed by ipmi", "reboot"),
        ("fencing", "", "off of n2 failed: no route", "off"),
        ("fencing", "", "n2 cannot rely on its watchdog: it is busy", ""),
        ("membership", "", "n2 is in the ring", Event::JOINED),
        ("membership", "", "remote node n2 is connected through n1", Event::JOINED),
        ("membership", "", "n2 is removed from the cluster", Event::REMOVED),
        ("membership", "", "n2 has left", ""),
    ];
    for (kind, resource, text, action) in table {
        let (kind, node, resource) = (kind.into(), "n2".into(), resource.into());
        let event = Event { kind, node, resource, text: text.into(), ..Event::default() };
        assert_eq!(event.action(), action, "{text}");
        assert_eq!(Event { action: "stop".into(), ..event }.action(), "stop");
    }
}

#[test]
fn the_exit_code_of_an_older_operation_is_in_its_text() {
    let exit_code = |outcome: &str| {
        let text = format!("monitor db (every 10 s) on n2: {outcome} (3 ms)");
        Event { kind: "operation".into(), node: "n2".into(), text, ..Event::default() }
            .completed()
            .exit_code
    };
    let outcomes = ["ok", "not running", "promoted", "failed with 5", "timed out"];
    assert_eq!(outcomes.map(exit_code), [Some(0), Some(7), Some(8), Some(5), None]);
}
