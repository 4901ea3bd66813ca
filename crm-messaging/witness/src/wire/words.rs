//! The words of the protocol: what options of a message can say, with their numbers.

use std::fmt;

use crm_messaging::group::NodeId;

/// Makes an enumeration whose values have these numbers on the wire.
macro_rules! numbered {
    ($(#[$about:meta])* $name:ident: $number:ty { $($(#[$meaning:meta])* $word:ident = $value:literal,)* }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name { $($(#[$meaning])* $word,)* }

        impl $name {
            /// Every value.
            pub const ALL: &'static [$name] = &[$($name::$word,)*];

            /// Its number.
            pub fn number(self) -> $number {
                match self { $($name::$word => $value,)* }
            }

            /// The value of that number.
            pub fn of_number(number: $number) -> Option<$name> {
                match number { $($value => Some($name::$word),)* _ => None }
            }
        }
    };
}

numbered! {
    /// What a message is.
    Kind: u16 {
        /// The client names its cluster, in clear text.
        Preinit = 0,
        /// The server says whether it speaks TLS.
        PreinitReply = 1,
        /// The client begins TLS after this message.
        StartTls = 2,
        /// The client says who it is and how the server is to decide.
        Init = 3,
        /// The server takes it, or says why not.
        InitReply = 4,
        /// The server refuses a message.
        ServerError = 5,
        /// The client changes an option.
        SetOption = 6,
        /// The server has changed it.
        SetOptionReply = 7,
        /// A sign of life.
        EchoRequest = 8,
        /// The same, returned.
        EchoReply = 9,
        /// Which nodes are listed, or members, or quorate.
        NodeList = 10,
        /// What that changes in the vote.
        NodeListReply = 11,
        /// The client asks for the vote again.
        AskForVote = 12,
        /// The vote.
        AskForVoteReply = 13,
        /// The server gives or takes the vote unasked.
        VoteInfo = 14,
        /// The client has obeyed.
        VoteInfoReply = 15,
        /// The client's heuristics have another result.
        HeuristicsChange = 16,
        /// What that changes in the vote.
        HeuristicsChangeReply = 17,
    }
}

numbered! {
    /// An option of a message.
    Tag: u16 {
        /// The message's number.
        Sequence = 0,
        /// The cluster's name.
        ClusterName = 1,
        /// See [`Tls`].
        Tls = 2,
        /// Whether clients must have a certificate.
        ClientCertificate = 3,
        /// Kinds of messages that the sender knows.
        Kinds = 4,
        /// Options that the sender knows.
        Tags = 5,
        /// See [`Refusal`].
        ErrorCode = 6,
        /// The largest message that the server takes.
        LargestRequest = 7,
        /// The largest message that the server sends.
        LargestReply = 8,
        /// A node.
        Node = 9,
        /// Algorithms that the server knows.
        Algorithms = 10,
        /// See [`Algorithm`].
        Algorithm = 11,
        /// How long a client may be silent, in milliseconds.
        Interval = 12,
        /// The client's partition.
        Ring = 13,
        /// The version of the client's configuration.
        ConfigVersion = 14,
        /// A node's data centre.
        DataCentre = 15,
        /// A node's state.
        NodeState = 16,
        /// A node of a list, with options of its own.
        NodeInfo = 17,
        /// See [`ListKind`].
        ListKind = 18,
        /// See [`Vote`].
        Vote = 19,
        /// Whether the client has quorum.
        Quorate = 20,
        /// See [`TieBreaker`].
        TieBreaker = 21,
        /// See [`Heuristics`].
        Heuristics = 22,
        /// Whether a tie goes to who had the vote before.
        KeepActive = 23,
    }
}

numbered! {
    /// What the server thinks of TLS.
    Tls: u8 {
        /// It has none.
        Unsupported = 0,
        /// It is possible.
        Supported = 1,
        /// Nothing goes without it.
        Required = 2,
    }
}

numbered! {
    /// Why the server refuses a message.
    Refusal: u16 {
        /// It does not.
        None = 0,
        /// The client lacks a message that is needed.
        NeededMessage = 1,
        /// The client lacks an option that is needed.
        NeededOption = 2,
        /// Only with TLS.
        TlsRequired = 3,
        /// An unknown kind of message.
        UnknownMessage = 4,
        /// Too long.
        TooLong = 5,
        /// `Preinit` must come first.
        PreinitRequired = 6,
        /// An option is missing.
        OptionMissing = 7,
        /// Not now.
        Unexpected = 8,
        /// It cannot be read.
        Malformed = 9,
        /// Something went wrong in the server.
        Internal = 10,
        /// `Init` must come first.
        InitRequired = 11,
        /// An unknown algorithm.
        UnknownAlgorithm = 12,
        /// The interval is outside of the server's bounds.
        Interval = 13,
        /// The algorithm does not know this message.
        AlgorithmMessage = 14,
        /// Other nodes of the cluster have another tie-breaker.
        TieBreaker = 15,
        /// Other nodes of the cluster have another algorithm.
        Algorithm = 16,
        /// That node is connected already.
        DuplicateNode = 17,
        /// The list of configured nodes is nonsense.
        ConfiguredNodes = 18,
        /// The list of members is nonsense.
        Members = 19,
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Refusal::None => "no error",
            Refusal::NeededMessage => "it requires a message type that this node does not support",
            Refusal::NeededOption => "it requires an option that this node does not support",
            Refusal::TlsRequired => "it requires TLS: set `tls: on` or `tls: required`",
            Refusal::UnknownMessage => "it does not support a message that this node sent",
            Refusal::TooLong => "a message of this node is too long for it",
            Refusal::PreinitRequired => "it expected the name of the cluster first",
            Refusal::OptionMissing => "a message from this node lacks a required option",
            Refusal::Unexpected => "it did not expect a message of this node",
            Refusal::Malformed => "it cannot read a message of this node",
            Refusal::Internal => "it has an internal error",
            Refusal::InitRequired => "it expected this node to introduce itself first",
            Refusal::UnknownAlgorithm => "it does not support the algorithm",
            Refusal::Interval => "the heartbeat interval is out of its range: change `timeout`",
            Refusal::AlgorithmMessage => {
                "the algorithm does not support a message that this node sent"
            }
            Refusal::TieBreaker => {
                "other nodes of this cluster have another `tie_breaker`: make cluster.conf the \
                 same on all nodes"
            }
            Refusal::Algorithm => {
                "other nodes of this cluster have another `algorithm`: make cluster.conf the same \
                 on all nodes"
            }
            Refusal::DuplicateNode => {
                "a node with this ID is already connected; a stale connection expires by \
                 itself, but a second cluster needs a different `cluster_name`"
            }
            Refusal::ConfiguredNodes => "it rejected the node list",
            Refusal::Members => "it rejected the membership list",
        })
    }
}

numbered! {
    /// How the server chooses the partition that gets the vote.
    Algorithm: u16 {
        /// For tests of corosync.
        Test = 0,
        /// One half of an even cluster.
        FfSplit = 1,
        /// An older form of the next.
        TwoNodeLms = 2,
        /// Whoever is left and reaches the server.
        Lms = 3,
    }
}

numbered! {
    /// What a node list is about.
    ListKind: u8 {
        /// The configured nodes, for the first time.
        Configured = 0,
        /// The configured nodes have changed.
        Reconfigured = 1,
        /// The members of the client's partition.
        Members = 2,
        /// The members, with whether they have quorum.
        Quorum = 3,
    }
}

numbered! {
    /// A server's word on its vote.
    Vote: u8 {
        /// The client has it.
        Ack = 1,
        /// The client does not have it.
        Nack = 2,
        /// The client is to ask later.
        AskLater = 3,
        /// The server will tell.
        Wait = 4,
        /// As before.
        NoChange = 5,
    }
}

numbered! {
    /// A node's state in a list.
    NodeState: u8 {
        /// It is a member.
        Member = 1,
        /// It is dead.
        Dead = 2,
        /// It is leaving.
        Leaving = 3,
    }
}

numbered! {
    /// Whether a client's own checks have passed.
    Heuristics: u8 {
        /// They have.
        Pass = 1,
        /// They have not.
        Fail = 2,
    }
}

/// Who gets the vote when nothing else decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TieBreaker {
    /// The side of the node with the lowest number.
    Lowest,
    /// The side of the node with the highest number.
    Highest,
    /// The side of this node.
    Node(NodeId),
}

/// A node of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeInfo {
    /// Its number.
    pub id: NodeId,
    /// Its data centre; 0: none is known.
    pub data_centre: u32,
    /// Its state, if that is said.
    pub state: Option<NodeState>,
}

impl NodeInfo {
    /// A node of which nothing else is said.
    pub fn new(id: NodeId) -> NodeInfo {
        NodeInfo { id, data_centre: 0, state: None }
    }
}
