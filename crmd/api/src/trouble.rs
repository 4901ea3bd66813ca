//! The problems that a daemon reports: their types, their sentences, and their form on the wire.
//!
//! A daemon sends each problem as a [`TroubleReport`]. Code decides on its [`Trouble`], and never on its sentence.

use std::collections::BTreeMap;
use std::fmt;

use crm_scalar::condition::Severity;
use crm_scalar::step::Advice;

use crate::proto::{TroubleField, TroubleReport};

/// The values of a problem's fields, by name.
type Fields = BTreeMap<String, TroubleField>;

/// A type that a field of a problem can have.
trait Field: Sized {
    fn encode(&self) -> Vec<String>;
    fn decode(values: &[String]) -> Option<Self>;
}

macro_rules! single_valued {
    ($($type:ty),*) => {$(
        impl Field for $type {
            fn encode(&self) -> Vec<String> {
                vec![self.to_string()]
            }

            fn decode(values: &[String]) -> Option<Self> {
                values.first()?.parse().ok()
            }
        }
    )*};
}

single_valued!(String, u8, u32, u64, Severity);

impl<T: Field> Field for Option<T> {
    fn encode(&self) -> Vec<String> {
        self.as_ref().map(T::encode).unwrap_or_default()
    }

    fn decode(values: &[String]) -> Option<Self> {
        if values.is_empty() { Some(None) } else { T::decode(values).map(Some) }
    }
}

impl Field for Vec<String> {
    fn encode(&self) -> Vec<String> {
        self.clone()
    }

    fn decode(values: &[String]) -> Option<Self> {
        Some(values.to_vec())
    }
}

/// The sentence comes first, and then the steps in JSON if they have commands.
impl Field for Advice {
    fn encode(&self) -> Vec<String> {
        let steps = serde_json::to_string(self).ok().filter(|_| self.has_commands());
        std::iter::once(self.to_string()).chain(steps).collect()
    }

    fn decode(values: &[String]) -> Option<Self> {
        let steps = values.get(1).and_then(|steps| serde_json::from_str(steps).ok());
        steps.or_else(|| Some(values.first()?.as_str().into()))
    }
}

/// Declares the problems. The names of the variants and of their fields are part of the protocol.
///
/// Advice follows the statement after a `+`. It is for the log and for clients that show the daemon's sentence as it is.
/// In both, `{field}` is the field's value or values, and `{field:clearstate}` is [`clearstate`] of them.
macro_rules! troubles {
    ($($(#[$doc:meta])* $kind:ident $({ $($field:ident: $type:ty),* })? = $statement:literal $(+ $advice:literal)?;)*) => {
        /// A problem that a daemon reports. Its `Display` form is the sentence for users.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Trouble {
            $($(#[$doc])* $kind $({ $(#[doc = concat!("The ", stringify!($field), ".")] $field: $type),* })?,)*
            /// A problem on which no client decides, or one of a kind that only a newer release knows.
            Other(String),
        }

        /// The name of every kind, with its statement.
        pub const SENTENCES: &[(&str, &str)] = &[$((stringify!($kind), $statement),)*];

        impl Trouble {
            /// Its kind, its statement and advice with placeholders, and its fields.
            fn parts(&self) -> (&'static str, [&'static str; 2], Fields) {
                let (kind, sentence, fields): (_, _, Vec<(&str, Vec<String>)>) = match self {
                    $(Trouble::$kind $({ $($field),* })? => {
                        (stringify!($kind), [$statement, concat!($($advice)?)], vec![$($((stringify!($field), $field.encode())),*)?])
                    })*
                    Trouble::Other(text) => ("Other", ["{text}", ""], vec![("text", text.encode())]),
                };
                let entry = |(name, values): (&str, _)| (name.to_string(), TroubleField { values });
                (kind, sentence, fields.into_iter().map(entry).collect())
            }

            /// None if the kind is unknown, or a field is invalid or has no value although it needs one.
            fn from_parts(kind: &str, fields: &Fields) -> Option<Trouble> {
                Some(match kind {
                    $(stringify!($kind) => Trouble::$kind $({
                        $($field: Field::decode(fields.get(stringify!($field)).map_or(&[][..], |it| &it.values))?),*
                    })?,)*
                    _ => return None,
                })
            }
        }
    };
}

troubles! {
    /// This partition has too few votes.
    NoQuorum { votes: u32, expected: u32 } = "no quorum: {votes} of {expected} votes";
    /// The quorum device provides no vote.
    QuorumDevice { state: String } = "quorum device {state}";
    /// The other members have continued without this daemon.
    TooSlow = "this daemon was too slow to synchronize with the cluster: it is excluded for now";
    /// A member runs a release before 0.5.
    Refused { node: String, version: String } =
        "{node} runs crm {version}, which cannot form a cluster with releases after 0.5"
        + ": upgrade all nodes through 0.5, or with the whole cluster stopped";
    /// A member's daemon does not respond.
    Hangs { node: String } = "{node} is excluded from the cluster: its daemon hangs" + ". Restart it there";
    /// Members do not respond, and are about to be excluded.
    WaitingForDaemon { nodes: Vec<String> } =
        "waiting for the daemon of {nodes}; the other nodes will shortly continue without it";
    /// Members do not respond, and their votes are needed.
    NeedsDaemon { nodes: Vec<String> } =
        "waiting for the daemon of {nodes}: without it there is no quorum" + ". Restart it there";
    /// Planning waits briefly for absent nodes.
    WaitingForNodes { nodes: Vec<String> } = "waiting a moment for {nodes}";
    /// The node that has detected the problem cannot write the configuration.
    OwnDisk { node: String, error: String } = "the disk of this node cannot be written: {error}";
    /// Another node cannot write it.
    Disk { node: String, error: String } = "the disk of {node} cannot be written: {error}";
    /// Another node cannot write it, for an unknown reason.
    SilentDisk { node: String } = "the disk of {node} cannot be written";
    /// The file system of a node's state directory has no free blocks or inodes.
    DiskFull { node: String } = "the disk of {node} is full, so the configuration is written to reserved space";
    /// It will soon have none.
    DiskLow { node: String, left: String } = "the disk of {node} is almost full, with {left} left";
    /// A node has a secret only in memory.
    SecretNotStored { node: String, secret: String, error: String } = "{node} cannot store the secret {secret}: {error}";
    /// Commits have been accepted that are not on enough disks to be acknowledged.
    Provisional { place: String } = "the latest configuration changes are provisional: they are stored {place}";
    /// Two machines use the ID of one node.
    Twin { node: String } = "two machines claim to be {node}, and the newcomer is refused";
    /// This machine is the one that is refused.
    Copy { node: String } = "this machine is refused as a copy of {node}, and runs no resources: the cluster hears another {node}";
    /// A node has two paths for its configuration or its key, and the files differ.
    FilesDiffer { node: String, own: String, other: String } = "on {node}, the file {other} differs from {own}";
    /// Another program has written the file in which a node keeps a copy of the configuration for pcs.
    CibReplaced { node: String, path: String } =
        "on {node}, {path} was replaced, as by 'pcs config restore' or an export, but the cluster has kept its configuration";
    /// A daemon has violated invariants at these source locations since it started.
    InternalError { node: String, locations: Vec<String> } =
        "an internal check of the daemon on {node} has failed at {locations}";
    /// Absent nodes may have commits that no member has.
    MayHaveCommits { nodes: Vec<String> } =
        "the configuration cannot be changed here before {nodes} is back: it may have changed it without this node"
        + ". If it is powered off, confirm that: {nodes:clearstate}";
    /// The same in a partition that accepts provisional commits.
    LimitedChanges { nodes: Vec<String> } =
        "except for fence devices and for holds such as standby, the configuration cannot be changed here before {nodes} \
         is back: it may have changed it without this node"
        + ". If it is powered off, confirm that: {nodes:clearstate}";
    /// This node started without its peers, which may have continued without it.
    StartedAlone { nodes: Vec<String> } =
        "resources are not started before {nodes} is back: this node started alone, and its configuration may be \
         outdated"
        + ". To continue, make sure that it is powered off and confirm that: {nodes:clearstate}";
    /// This node started without its peers, which had stopped cleanly and are therefore not fenced.
    AwaitsStopped { nodes: Vec<String> } =
        "resources are not started before {nodes} is back: it had stopped cleanly, so it is not fenced, but it may \
         have been started since behind a broken link"
        + ". To continue, make sure that it is powered off and confirm that: {nodes:clearstate}";
    /// This node serves without its peers, which may have newer data.
    UnpromotedAlone { resources: Vec<String>, nodes: Vec<String> } =
        "{resources} is not promoted before {nodes} is back: this node started alone, so its data may be outdated"
        + ". To continue with the data here, make sure that it is powered off and confirm that: {nodes:clearstate}";
    /// Absent nodes may have commits that a member's disk has lost.
    LostCopy { nodes: Vec<String> } =
        "the configuration cannot be changed before {nodes} is back: a disk here is new or was damaged, and {nodes} \
         may have newer commits"
        + ". If it is lost permanently, confirm that: {nodes:clearstate}";
    /// So many members' disks have failed that no commit can be acknowledged.
    TooFewDisks = "the configuration cannot be changed, because too few disks work. Fence devices and holds such as \
                   standby are excepted";
    /// No node has an intact copy of the configuration.
    LostCopies = "the configuration cannot be changed: every copy of it was damaged, so the newest commits may be \
                  missing"
        + ". Compare 'crm configure show' with a backup, then make the file accept in the directory of \
                  the configuration (/var/lib/crm/cib) and start the daemon again";
    /// Resources have outlasted this node's lease.
    NotStopped { resources: Vec<String> } =
        "{resources} should have been stopped here when the quorum was lost, and is not yet: it may run twice";
    /// A partition without quorum continues, and no node is fenced.
    NothingPrevents =
        "stonith-enabled=false with no-quorum-policy=ignore: nothing prevents a service from running twice";
    /// Leases replace fencing.
    FencingOff = "fencing is off: a service may run twice if a node hangs or its service is slow to stop";
    /// The Corosync engine has no leases that could replace fencing.
    NeedsFencing = "resources are not managed: on the Corosync engine the cluster needs a fence device or a watchdog, \
                    and stonith-enabled is false";
    /// The coordinator's last scheduler run has produced no plan.
    SchedulerFailed { error: String } = "resources are not started, stopped or recovered: {error}";
    /// An offline node is a member of Corosync's ring, so it is powered on.
    OnlyCorosync { node: String } = "{node} is offline: Corosync runs there, but the daemon does not";
    /// Fencing has failed.
    CannotBeFenced { node: String, error: String } = "{node} cannot be fenced: {error}";
    /// A node is lost, and its resources are recovered only after an administrator has confirmed that it is off.
    Unconfirmed { node: String } =
        "{node} is lost, and is not confirmed to be off: its resources are not started here"
        + ". Make sure that it is powered off, then confirm that: {node:clearstate}";
    /// A node is lost, and its resources are recovered when its lease has expired.
    Leased { node: String } = "{node} is lost: waiting for its lease to expire";
    /// A node has not stopped resources that were unmanaged when it went offline.
    HeldUnmanaged { resources: Vec<String>, node: String } =
        "{resources} may still be running on the offline node {node} (unmanaged when the node went offline) and will \
         not be started elsewhere"
        + ". Bring the node back, or power it off and run {node:clearstate}";
    /// A node could not stop resources before it went offline.
    HeldByFailedStop { resources: Vec<String>, node: String } =
        "{resources} may still be running on the offline node {node} (a stop failed there) and will not be started \
         elsewhere"
        + ". Bring the node back, or power it off and run {node:clearstate}";
    /// A node is lost, and its fencing is due or in progress.
    NotYetFenced { node: String } = "{node} is lost and not yet fenced";
    /// A node is lost, and this partition may not fence it.
    NotFenced { node: String } = "{node} is lost, and without quorum it is not fenced";
    /// A node has announced a restart of its daemon.
    Restarts { node: String, minutes: u64 } =
        "the daemon of {node} restarts: its services keep running unmonitored, for {minutes} min at most"
        + ". If {node} is powered off, confirm that: {node:clearstate}";
    /// A fence device is running.
    BeingFenced { node: String, action: String } = "{node} is being fenced ({action})";
    /// A fence device has failed after a long wait, and the same or another one is running.
    FencingContinues { node: String, error: String } = "{node} is still being fenced, after this failure: {error}";
    /// A node has been heard with a boot that a fence device had confirmed as ended.
    DeviceDisproved { device: String, node: String } =
        "{device} has confirmed a fencing of {node} that did not reset that node, and is no longer used for it";
    /// The node that has detected the problem could not reset itself.
    OwnWatchdog { error: String } = "the watchdog of this node: {error}";
    /// Another node could not reset itself.
    NoWatchdog { node: String } =
        "{node} has no working watchdog, so a lost node cannot be assumed to have reset itself"
        + "; 'crm status' on {node} shows the reason";
    /// A fence message on an SBD disk would not reach a node.
    IgnoresSbd { node: String, device: String } = "{node} does not watch its SBD slot, so {device} cannot fence it";
    /// Two nodes could both have quorum in a partition.
    MixedQuorum { node: String, rule: String, peer: String, peer_rule: String } =
        "{node} runs with other quorum settings ({rule}) than {peer} ({peer_rule}): both sides of a partition could \
         have quorum";
    /// Watchdogs cannot fence, because each of two nodes has quorum alone.
    IdleWatchdogs = "stonith-watchdog-timeout has no effect with two_node: both nodes have quorum alone, and neither \
                     would be reset"
        + ". A third vote changes that";
    /// An agent or a check reports a [condition](crm_scalar::condition). It had lasted for `delay_s` when it was first
    /// reported, if that is known.
    Condition {
        resource: String, node: String, severity: Severity, code: String, progress: Option<u8>, text: String, advice: Advice,
        delay_s: Option<u32>
    } = "the monitor of {resource} on {node} reports: {text}";
}

/// The commands, in quotes, that confirm that these nodes are off.
pub fn clearstate(nodes: &[String]) -> String {
    let commands = nodes.iter().map(|node| format!("'crm node clearstate {node}'"));
    commands.collect::<Vec<_>>().join(" and ")
}

/// Replaces the placeholders of a sentence.
fn fill(sentence: &str, fields: &Fields) -> String {
    let values = |name: &str| fields.get(name).map_or(&[][..], |field| &field.values);
    let mut pieces = sentence.split('{');
    let mut text = pieces.next().unwrap_or_default().to_string();

    for (name, rest) in pieces.filter_map(|piece| piece.split_once('}')) {
        text += &match name.strip_suffix(":clearstate") {
            Some(name) => clearstate(values(name)),
            None => values(name).join(", "),
        };
        text += rest;
    }
    text
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (_, sentence, fields) = self.parts();
        f.write_str(&fill(&sentence.concat(), &fields))
    }
}

impl Trouble {
    /// What is wrong, without advice.
    pub fn statement(&self) -> String {
        let (_, [statement, _], fields) = self.parts();
        fill(statement, &fields)
    }

    /// The nodes that it is about.
    pub fn nodes(&self) -> Vec<String> {
        self.values(&["node", "nodes", "peer"])
    }

    /// The resources that it is about.
    pub fn resources(&self) -> Vec<String> {
        self.values(&["resource", "resources", "device"])
    }

    fn values(&self, names: &[&str]) -> Vec<String> {
        let (_, _, mut fields) = self.parts();
        let named = names.iter().filter_map(|name| fields.remove(*name));
        named.flat_map(|field| field.values).collect()
    }

    /// Whether a node or resource occurs in one of its fields, such as an agent's error message.
    pub fn mentions(&self, name: &str) -> bool {
        let mut values = self.parts().2.into_values().flat_map(|field| field.values);
        values.any(|value| value.split([' ', ',', ':']).any(|word| word == name))
    }
}

impl From<&Trouble> for TroubleReport {
    fn from(trouble: &Trouble) -> TroubleReport {
        let (kind, _, fields) = trouble.parts();
        TroubleReport { kind: kind.into(), text: trouble.to_string(), fields }
    }
}

impl TroubleReport {
    /// The problem. One that this release does not know is [`Trouble::Other`], with the daemon's sentence.
    pub fn trouble(&self) -> Trouble {
        Trouble::from_parts(&self.kind, &self.fields)
            .unwrap_or_else(|| Trouble::Other(self.text.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_keeps_its_steps_and_begins_with_its_sentence() {
        let advice = Advice::from(crm_scalar::step::Step::repair("crm lvs in 192.0.2.1"));
        let values = advice.encode();

        assert_eq!(Advice::decode(&values), Some(advice));
        assert_eq!(String::decode(&values).unwrap(), "run 'crm lvs in 192.0.2.1'");
    }

    #[test]
    fn a_problem_of_a_newer_daemon_keeps_its_text() {
        let report = |kind: &str| TroubleReport {
            kind: kind.into(),
            text: "x".into(),
            ..Default::default()
        };
        assert_eq!(report("Overheated").trouble(), Trouble::Other("x".into()));
        assert_eq!(report("Leased").trouble(), Trouble::Other("x".into()), "its node is missing");
    }
}
