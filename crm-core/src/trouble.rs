//! What keeps a cluster from acting as it should: every kind of trouble with its text and the next step.
//!
//! Daemons tell each other and their clients the text alone, and nodes of different releases may be in one
//! cluster. Whoever is told gets the kind back from the text ([`Kind::of`]).

/// Declares the kinds: a text with a place `{}` for each thing that it is about, and what to do.
macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident: $text:literal, $remedy:expr;)*) => {
        /// A kind of trouble.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Kind {
            $($(#[$doc])* $kind,)*
        }

        /// Every kind with its text and its remedy.
        const KINDS: &[(Kind, &str, Option<&str>)] = &[$((Kind::$kind, $text, $remedy),)*];
    };
}

const START_OTHERS: Option<&str> = Some(
    "start the offline nodes: 'crm cluster start' on each of them. If they are all powered off, \
          'crm cluster continue' continues without them",
);
const MAKE_ROOM: Option<&str> =
    Some("free space on that disk; check it with 'df /var/lib/crm' on that node");
const DEFINE_DEVICE: Option<&str> =
    Some("define a fencing device, then 'crm configure property stonith-enabled=true'");

// Where the text of one kind would fit another one, too, the special one comes first.
kinds! {
    /// The members here have too few votes.
    NoQuorum: "no quorum: {} of {} votes", START_OTHERS;
    /// The same where the votes are not known.
    TooFewNodes: "no quorum: too few nodes are here", START_OTHERS;
    /// The quorum device does not help.
    QuorumDevice: "quorum device {}", None;
    /// Others have waited for this daemon in vain.
    TooSlow: "this daemon was too slow to synchronize with the cluster: it is excluded for now", None;
    /// This node has commits that the others do not have.
    ForkedHere: "this node's configuration has a history that the cluster does not share: the node is excluded. \
                 Save /var/lib/crm, remove its cib directory and start the daemon again", None;
    /// Another node has.
    Forked: "{} is excluded from the cluster: its configuration has forked",
        Some("on that node: save /var/lib/crm, remove its cib directory, then 'crm cluster restart'");
    /// The ring reaches a daemon that does nothing.
    Hangs: "{} is excluded from the cluster: its daemon hangs. Restart it there", None;
    /// The others go on soon.
    WaitingForDaemon: "waiting for the daemon of {}; the other nodes will shortly continue without it", None;
    /// The others cannot go on.
    NeedsDaemon: "waiting for the daemon of {}: without it there is no quorum. Restart it there", START_OTHERS;
    /// Nothing is done before these had time to come.
    WaitingForNodes: "waiting a moment for {}", None;
    /// The configuration cannot be written here.
    OwnDisk: "the disk of this node cannot be written: {}", MAKE_ROOM;
    /// Nor there, and the reason is known.
    Disk: "the disk of {} cannot be written: {}", MAKE_ROOM;
    /// Nor there.
    SilentDisk: "the disk of {} cannot be written", MAKE_ROOM;
    /// Who is away may have commits that nobody here has.
    MayHaveCommits: "the configuration cannot be changed here before {} is back: it may have changed it without \
                     this node. If it is powered off, confirm that: {}", None;
    /// This node started without its peer, which may have continued without it.
    StartedAlone: "resources are not started before {} is back: this node started alone, and its configuration may be \
                   outdated. To continue, make sure that it is powered off and confirm that: {}", None;
    /// The same as `MayHaveCommits`, since a disk has lost its copy.
    LostCopy: "the configuration cannot be changed before {} is back: a disk here is new or was damaged, and {} may \
               have newer commits. If it is lost permanently, confirm that: {}", None;
    /// Nobody has a copy that is whole.
    LostCopies: "the configuration cannot be changed: every copy of it was damaged, so the newest commits may be \
                 missing. Compare 'crm configure show' with a backup, then make the file accept in the directory of \
                 the configuration (/var/lib/crm/cib) and start the daemon again", None;
    /// Services that should have ended with the quorum.
    NotStopped: "{} should have been stopped here when the quorum was lost, and is not yet: it may run twice", None;
    /// A partition without quorum goes on, and nobody is fenced.
    NothingPrevents: "stonith-enabled=false with no-quorum-policy=ignore: nothing prevents a service from running \
                      twice", DEFINE_DEVICE;
    /// Lost nodes are only waited for.
    FencingOff: "fencing is off: a service may run twice if a node hangs or its service is slow to stop", DEFINE_DEVICE;
    /// Lost nodes are believed to be off.
    FencingOffAlone: "fencing is off: a lost node may still run what is started elsewhere", DEFINE_DEVICE;
    /// The Corosync engine has no leases that could replace fencing.
    NeedsFencing: "resources are not managed: on the Corosync engine the cluster needs a fence device or a watchdog, \
                   and stonith-enabled is false", DEFINE_DEVICE;
    /// An offline node is a member of Corosync's ring, so it is powered on.
    OnlyCorosync: "{} is offline: Corosync runs there, but the daemon does not",
        Some("run 'crm cluster start' on NODE, or 'crm cluster import --keep-corosync' if it still uses Pacemaker");
    /// No device has done it.
    CannotBeFenced: "{} cannot be fenced: {}",
        Some("repair the device, or power the node off yourself and confirm that: 'crm node clearstate NODE'");
    /// Only a human can say that the node is off.
    Unconfirmed: "{} is lost, and is not confirmed to be off: its resources are not started here. Make sure that it \
                  is powered off, then confirm that: 'crm node clearstate {}'", None;
    /// Its services end by themselves.
    Leased: "{} is lost: waiting for its lease to expire", None;
    /// The node has not stopped resources that were unmanaged when it went offline.
    HeldUnmanaged: "{} may still be running on the offline node {} (unmanaged when the node went offline) and will not \
                    be started elsewhere. Bring the node back, or power it off and run 'crm node clearstate {}'", None;
    /// The node could not stop a resource before it went offline.
    HeldByFailedStop: "{} may still be running on the offline node {} (a stop failed there) and will not be started \
                       elsewhere. Bring the node back, or power it off and run 'crm node clearstate {}'", None;
    /// Fencing is due or at work.
    NotYetFenced: "{} is lost and not yet fenced", Some("'crm history latest' shows the progress");
    /// Only a part of the cluster with quorum may fence.
    NotFenced: "{} is lost, and without quorum it is not fenced", START_OTHERS;
    /// It said that it would be back.
    Restarts: "the daemon of {} restarts: its services keep running unmonitored, for {} min at most. If {} is \
               powered off, confirm that: 'crm node clearstate {}'", Some("if it does not come back: 'crm cluster start' there");
    /// A device is at work.
    BeingFenced: "{} is being fenced ({})", None;
    /// The same, after it was off.
    SwitchedOn: "{} has been fenced and is being powered on again", None;
    /// This node could not reset itself.
    OwnWatchdog: "the watchdog of this node: {}", None;
    /// Another node could not.
    NoWatchdog: "{} has no working watchdog, so a lost node cannot be assumed to have reset itself; 'crm status' on \
                 {} shows the reason", None;
    /// A fence message on an sbd disk would not reach a node.
    IgnoresSbd: "{} does not watch its SBD slot, so {} cannot fence it",
        Some("on NODE, check SBD_DEVICE and the watchdog with 'crm sbd status', then run 'crm cluster restart'");
    /// Two nodes could both have quorum in a partition.
    MixedQuorum: "{} runs with other quorum settings ({}) than {} ({}): both sides of a partition could have quorum",
        Some("make the section quorum of cluster.conf equal on all nodes, and run 'crm cluster restart' on each");
    /// Each of two nodes has quorum alone.
    IdleWatchdogs: "stonith-watchdog-timeout has no effect with two_node: both nodes have quorum alone, and neither \
                    would be reset. A third vote changes that", None;
    /// The daemon has no connection to machines that are not members.
    RemoteNode: "{} makes a remote or guest node, which this cluster cannot run: that node is ignored",
        Some("remove the connection, the attribute remote-node or the bundle; a machine becomes a node by 'crm cluster \
              join'");
}

/// The earlier patterns of kinds that were reworded. Daemons that are not upgraded yet still send them.
const REWORDED: &[(Kind, &str)] = &[
    (
        Kind::TooSlow,
        "this daemon was too slow to synchronize with the cluster: it takes no part yet",
    ),
    (
        Kind::ForkedHere,
        "this node's configuration has a history that the cluster does not share: it takes no part. Save \
         /var/lib/crm, remove its cib directory and start the daemon again",
    ),
    (Kind::Forked, "{} takes no part: its configuration has forked"),
    (Kind::Hangs, "{} takes no part: its daemon hangs. Restart it there"),
    (
        Kind::WaitingForDaemon,
        "waiting for the daemon of {}; in a moment the others go on without it",
    ),
    (Kind::OwnDisk, "the disk of this node does not take commits: {}"),
    (Kind::Disk, "the disk of {} does not take commits: {}"),
    (Kind::SilentDisk, "the disk of {} does not take commits"),
    (
        Kind::MayHaveCommits,
        "the configuration cannot be changed here before {} is back: it may have changed it without this \
         node. If it is off, say so: {}",
    ),
    (
        Kind::LostCopy,
        "the configuration cannot be changed before {} is back: a disk here is new or was damaged, and {} \
         may have newer commits. If it is lost for good, say so: {}",
    ),
    (
        Kind::Unconfirmed,
        "{} is lost, and nothing says that it is off: what it ran is not started here. Make sure that it is \
         off, then say so: 'crm node clearstate {}'",
    ),
    (Kind::Leased, "{} is lost: waiting for the end of its lease"),
    (
        Kind::Restarts,
        "the daemon of {} restarts: its services go on unwatched, for {} min at most. If {} is off, say so: \
         'crm node clearstate {}'",
    ),
    (Kind::SwitchedOn, "{} has been fenced and is switched on again"),
    (
        Kind::NoWatchdog,
        "{} has no watchdog that works, so a lost node does not count as reset by its own; 'crm status' on \
         {} says why",
    ),
];

/// What older releases say in other words, by a part of it that is in no other trouble.
const FORMERLY: [(&str, Kind); 9] = [
    ("no quorum", Kind::NoQuorum),
    ("does not take commits", Kind::Disk),
    ("cannot be fenced", Kind::CannotBeFenced),
    ("fencing is off", Kind::FencingOff),
    ("running twice", Kind::NothingPrevents),
    ("has forked", Kind::Forked),
    ("not yet fenced", Kind::NotYetFenced),
    ("it is not fenced", Kind::NotFenced),
    ("go on unwatched", Kind::Restarts),
];

impl Kind {
    /// The trouble in words, with what it is about in the order of the text.
    pub fn text(self, about: &[&str]) -> String {
        let mut about = about.iter();
        let mut pieces = self.pattern().split("{}");
        let mut text = pieces.next().unwrap_or_default().to_string();
        for piece in pieces {
            text.push_str(about.next().copied().unwrap_or_default());
            text.push_str(piece);
        }
        text
    }

    /// What an administrator can do about it.
    pub fn remedy(self) -> Option<&'static str> {
        KINDS.iter().find(|(kind, ..)| *kind == self).and_then(|(_, _, remedy)| *remedy)
    }

    /// The kind of trouble that a daemon tells of; none if it is free text, such as a fault in a
    /// configuration file.
    pub fn of(text: &str) -> Option<Kind> {
        let fitted = |kind: Kind| REWORDED.iter().any(|&(of, old)| of == kind && fits(old, text));
        let known = KINDS
            .iter()
            .find(|(kind, pattern, _)| fits(pattern, text) || fitted(*kind))
            .map(|(kind, ..)| *kind);
        known.or_else(|| {
            FORMERLY.iter().find(|(part, _)| text.contains(part)).map(|(_, kind)| *kind)
        })
    }

    fn pattern(self) -> &'static str {
        KINDS.iter().find(|(kind, ..)| *kind == self).map_or("{}", |(_, pattern, _)| pattern)
    }
}

/// Whether a text is a pattern with something in each of its places.
fn fits(pattern: &str, text: &str) -> bool {
    let Some((first, others)) = pattern.split_once("{}") else { return pattern == text };
    let Some(mut rest) = text.strip_prefix(first) else { return false };
    let (others, last) = others.rsplit_once("{}").unwrap_or(("", others));
    for piece in others.split("{}").filter(|piece| !piece.is_empty()) {
        let Some((_, after)) = rest.split_once(piece) else { return false };
        rest = after;
    }
    rest.ends_with(last) && rest.len() > last.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_read_as_the_kind_that_it_was_made_of() {
        for (kind, ..) in KINDS {
            let text = kind.text(&["n1", "2", "n1", "n1"]);
            assert!(!text.contains("{}"), "{text}");
            assert_eq!(Kind::of(&text), Some(*kind), "{text}");
        }
    }

    #[test]
    fn the_earlier_text_of_a_reworded_kind_is_still_recognized() {
        for (kind, pattern) in REWORDED {
            let text = pattern.replace("{}", "n1");
            assert_eq!(Kind::of(&text), Some(*kind), "{text}");
        }
    }

    #[test]
    fn what_other_releases_say_has_its_remedy_and_free_text_has_none() {
        let older = [
            ("n2: the disk does not take commits: no space left", MAKE_ROOM),
            ("n2, takes no part: its configuration has forked", Kind::Forked.remedy()),
            ("the daemon of 'n2' restarts; its services go on unwatched", Kind::Restarts.remedy()),
        ];
        for (text, remedy) in older {
            assert!(remedy.is_some());
            assert_eq!(Kind::of(text).and_then(Kind::remedy), remedy, "{text}");
        }
        assert_eq!(Kind::of("cluster.conf: line 3: unknown word 'nodez'"), None);
    }
}
