//! Every key of corosync.conf(5) and votequorum(5), and what becomes of it here.
//!
//! This table decides what is said about a key at the start of the daemon, and
//! `docs/reference/cluster-conf.md` is written from it.

/// What becomes of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// It does what it says.
    Works,
    /// The cluster always behaves as with these values; another value changes nothing.
    Always(&'static [&'static str]),
    /// It changes nothing, and nothing is lost by that.
    None,
    /// It protects something in corosync, which is not protected here.
    Missing,
}

/// One key of a section.
#[derive(Clone, Copy, Debug)]
pub(super) struct Key {
    pub(super) name: &'static str,
    pub(super) effect: Effect,
    /// What it does, or why it does nothing; half a sentence without a full stop.
    pub(super) about: &'static str,
}

/// One kind of section.
#[derive(Clone, Copy, Debug)]
pub(super) struct Kind {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) keys: &'static [Key],
    pub(super) sections: &'static [Kind],
}

impl Kind {
    pub(super) fn key(&self, name: &str) -> Option<&'static Key> {
        // `ring0_addr` to `ring7_addr` are described once.
        let link = |key: &Key| {
            key.name == "ringX_addr"
                && (0..super::MAX_LINKS).any(|link| name == format!("ring{link}_addr"))
        };
        // So are all commands of the heuristics.
        let check = |key: &Key| key.name == "exec_NAME" && name.starts_with("exec_");
        self.keys.iter().find(|key| key.name == name || link(key) || check(key))
    }
}

const fn works(name: &'static str, about: &'static str) -> Key {
    Key { name, effect: Effect::Works, about }
}

const fn always(name: &'static str, as_with: &'static [&'static str], about: &'static str) -> Key {
    Key { name, effect: Effect::Always(as_with), about }
}

const fn none(name: &'static str, about: &'static str) -> Key {
    Key { name, effect: Effect::None, about }
}

const fn missing(name: &'static str, about: &'static str) -> Key {
    Key { name, effect: Effect::Missing, about }
}

const YES: &[&str] = &["yes", "on", "1", "true"];
const NO: &[&str] = &["no", "off", "0", "false", ""];
const TIMES: &str = "the ring derives it from `token` or `profile`";
const FLOW: &str = "the ring adapts what is under way to the sockets' buffers and the load";
const ENCRYPTED: &str = "every packet is encrypted and authenticated with AES-256-GCM";
const REDUNDANT: &str = "all links are watched all the time, and a broken one is left at once";
const NOT_IPC: &str =
    "clients use the socket in /run/crm, and rights come from the ACLs of the CIB";

/// The file as a whole.
pub(super) const FILE: Kind = Kind {
    name: "",
    about: "",
    keys: &[],
    sections: &[TOTEM, NODELIST, QUORUM, LOGGING, SYSTEM, RESOURCES, NOZZLE, UIDGID, QB],
};

const TOTEM: Kind = Kind {
    name: "totem",
    about: "How the nodes talk to each other.",
    keys: &[
        works("cluster_name", "nodes of clusters with different names never hear each other"),
        works(
            "founded_as",
            "written by `crm cluster rename`: the first name of the cluster, which stays in the keys. Not in corosync",
        ),
        works(
            "profile",
            "`fast`, `default` or `calm` sets all times together; see below. Not in corosync; it \
             replaces `token`, `token_coefficient` and `consensus`",
        ),
        works(
            "token",
            "milliseconds that a node may be silent before it is lost; 600 without it, not 3000",
        ),
        works(
            "token_coefficient",
            "milliseconds added to `token` for every node beyond the second: 650, and 0 where the \
             file has no `token`",
        ),
        works(
            "consensus",
            "milliseconds after which a node that is heard but does not agree on a membership is \
             left out; at least what `token` asks for",
        ),
        works("netmtu", "the largest IP packet in bytes, 1500 by default"),
        works("knet_mtu", "as `netmtu`, which it overrides; 0 means automatic"),
        works("ip_version", "`ipv6-4` (default), `ipv4-6`, `ipv4`, `ipv6`: what names resolve to"),
        works("mcastport", "the UDP port of link 0, 5405 by default; link N has this port plus N"),
        always("version", &["2"], "the file is read as version 2"),
        works(
            "transport",
            "`udp`: messages go by multicast to the nodes that it reaches, and by unicast to the \
             others; `knet`, `udpu` and all else: by unicast. All are encrypted",
        ),
        works(
            "link_mode",
            "`passive` (default): the first link that works carries the messages; `active`: all of \
             them do, so that what is lost on one costs no time",
        ),
        works("rrp_mode", "the older name of `link_mode`"),
        always("secauth", YES, ENCRYPTED),
        always("crypto_cipher", &["aes256", "aes192", "aes128"], ENCRYPTED),
        always("crypto_hash", &["sha256", "sha384", "sha512", "sha1", "md5"], ENCRYPTED),
        none("crypto_model", ENCRYPTED),
        none("keyfile", "the key is `/etc/crm/authkey`, or the file that CRM_AUTHKEY names"),
        none("key", "the key is `/etc/crm/authkey`; a key in this file can be read by too many"),
        always("block_unlisted_ips", YES, "only nodes of the list are heard"),
        none("config_version", "nodes with different files are compared by `crm corosync diff`"),
        none("token_warning", "the status says for how long each node has been silent"),
        none("token_retransmit", TIMES),
        none("token_retransmits_before_loss_const", TIMES),
        none("hold", TIMES),
        none("join", TIMES),
        none("send_join", TIMES),
        none("merge", TIMES),
        none("downcheck", TIMES),
        none("heartbeat_failures_allowed", "heartbeats are always sent"),
        none("max_network_delay", "heartbeats are always sent"),
        none("cancel_token_hold_on_retransmit", FLOW),
        none("fail_recv_const", FLOW),
        none("seqno_unchanged_const", FLOW),
        none("miss_count_const", FLOW),
        none("window_size", FLOW),
        none("max_messages", FLOW),
        none("rrp_problem_count_timeout", REDUNDANT),
        none("rrp_problem_count_threshold", REDUNDANT),
        none("rrp_problem_count_mcast_threshold", REDUNDANT),
        none("rrp_token_expired_timeout", REDUNDANT),
        none("rrp_autorecovery_check_timeout", REDUNDANT),
        none("knet_pmtud_interval", "set `netmtu` where packets of 1500 bytes do not fit"),
        always("knet_compression_model", &["none"], "nothing is compressed"),
        none("knet_compression_threshold", "nothing is compressed"),
        none("knet_compression_level", "nothing is compressed"),
        none("clear_node_high_bit", "a node number made from an address is always positive"),
        none("nodeid", "set it in the node list"),
        none("autojoin", "the node list says who is in the cluster"),
        none("threads", "the ring has one thread, with real-time priority"),
        none("vsftype", "the ring needs no filter"),
        none("allow_knet_handle_fallback", "the ring needs no privileges"),
    ],
    sections: &[Kind {
        name: "interface",
        about: "One link. Only needed for another port, or for multicast.",
        keys: &[
            works("linknumber", "which link, 0 to 7"),
            works("ringnumber", "the older name of `linknumber`"),
            works("mcastport", "the UDP port of this link"),
            none("bindnetaddr", "the node's address in the node list is bound"),
            works("broadcast", "`yes`: messages go by IPv4 broadcast instead of multicast"),
            works(
                "mcastaddr",
                "the multicast address, IPv4 or IPv6; it implies `transport: udp`, with which the \
                 default is made of the cluster's name, in 239.192.0.0/16 or ff15::/112",
            ),
            works(
                "ttl",
                "the time to live of multicast packets; with the default 1 they pass no router",
            ),
            none("member", "list the nodes in `nodelist`"),
            always("knet_transport", &["udp"], "the ring has one transport, encrypted UDP"),
            none("knet_link_priority", "the link with the lowest number that works is used"),
            none("knet_ping_interval", REDUNDANT),
            none("knet_ping_timeout", REDUNDANT),
            none("knet_ping_precision", REDUNDANT),
            none("knet_pong_count", REDUNDANT),
        ],
        sections: &[],
    }],
};

const NODELIST: Kind = Kind {
    name: "nodelist",
    about: "Who is in the cluster.",
    keys: &[works(
        "change",
        "written by the daemon when nodes are added, removed or changed while the cluster runs: it \
         tells an older node list from a newer one. Not in corosync",
    )],
    sections: &[Kind {
        name: "node",
        about: "One node.",
        keys: &[
            works("ringX_addr", "its address or host name on link X, 0 to 7; needed for link 0"),
            works("nodeid", "its number; without it, made from an IPv4 address"),
            works("name", "what people and the CIB call it; without it, the host name of link 0"),
            works("quorum_votes", "its votes, 1 by default"),
        ],
        sections: &[],
    }],
};

const QUORUM: Kind = Kind {
    name: "quorum",
    about: "When a part of the cluster may act.",
    keys: &[
        always("provider", &["corosync_votequorum"], "votes are always counted"),
        works(
            "expected_votes",
            "the votes of the whole cluster, if that is more than the node list has; with \
             `allow_downscale` the least to go down to",
        ),
        works("two_node", "one of two nodes may act alone; implies `wait_for_all`"),
        works(
            "wait_for_all",
            "after its start a node does not act before all nodes were together, or before it has \
             met one that has seen that",
        ),
        works("auto_tie_breaker", "half of the votes are enough with the node that decides"),
        works(
            "auto_tie_breaker_node",
            "who decides: `lowest` (default) or `highest` of those that were together last, or the \
             first of a list of node numbers that was there",
        ),
        works("last_man_standing", "lost nodes no longer count after the window"),
        works("last_man_standing_window", "in milliseconds, 10000 by default"),
        works("allow_downscale", "nodes that stop cleanly no longer count until they are back"),
        always("expected_votes_tracking", YES, "who counts is always kept on disk"),
        none("votes", "set `quorum_votes` in the node list"),
        none("quorum_votes", "set it in the node list"),
    ],
    sections: &[Kind {
        name: "device",
        about: "Something outside of the cluster that decides between its halves when the nodes are \
                parted; [quorum devices](quorum-device.md) says what each kind promises.",
        keys: &[
            works(
                "model",
                "`net`: a server that speaks the protocol of corosync-qnetd; `disk`: a disk that all nodes share; `ping`: addresses that answer",
            ),
            works(
                "votes",
                "its votes: 1 with `ffsplit` and by default with a disk; with `lms` one less than the nodes have",
            ),
            works(
                "timeout",
                "four fifths of this are the longest silence of the device while its votes are needed, in milliseconds; 10000 by default",
            ),
            works(
                "sync_timeout",
                "after the loss of nodes, the longest wait for its decision in milliseconds; 30000 by default",
            ),
            none("master_wins", "the server decides, and all members of its side have quorum"),
        ],
        sections: &[
            Kind {
                name: "net",
                about: "",
                keys: &[
                    works("host", "name or address of the server; needed"),
                    works("port", "its TCP port, 5403 by default"),
                    works(
                        "tls",
                        "`on` (default) uses TLS if the server can, `required` always, `off` never",
                    ),
                    works(
                        "algorithm",
                        "`ffsplit` (default): half of the nodes are enough on one side; `lms`: a single node is enough that reaches the server",
                    ),
                    works(
                        "tie_breaker",
                        "who wins between equal sides: the one with the `lowest` node (default), the `highest`, or that of a node number",
                    ),
                    works(
                        "connect_timeout",
                        "milliseconds for an attempt to connect; four fifths of `timeout` by default",
                    ),
                    works("force_ip_version", "`4` or `6`; 0 (default) takes both"),
                    works(
                        "keep_active_partition_tie_breaker",
                        "between equal sides, the one that had the vote keeps it (default `on`)",
                    ),
                ],
                sections: &[],
            },
            Kind {
                name: "disk",
                about: "A quorum disk, as cman had it.",
                keys: &[
                    works("device", "its block device, the same disk on all nodes; needed"),
                    works(
                        "interval",
                        "milliseconds; with `tko` it takes the place of the device's `timeout`",
                    ),
                    works("tko", "so many intervals the disk may be silent; 10 by default"),
                    none("label", "set `device`; the label of the disk is the name of the cluster"),
                    none("min_score", "all commands of the `heuristics` must succeed"),
                    none("master_wins", "all nodes of a side have quorum, or none"),
                ],
                sections: &[],
            },
            Kind {
                name: "ping",
                about: "Ping nodes, as Heartbeat had them. All that are named must answer.",
                keys: &[
                    works("ping", "addresses of which each must answer"),
                    works(
                        "ping_group",
                        "a name and addresses of which one that answers is enough; can be there several times",
                    ),
                    works("interval", "milliseconds between two questions, 1000 by default"),
                    none("deadping", "set the `timeout` of the device"),
                ],
                sections: &[],
            },
            Kind {
                name: "heuristics",
                about: "Commands whose success speaks for a node when two sides are compared. With a disk, a node whose \
                        commands fail does not claim its vote.",
                keys: &[
                    works(
                        "mode",
                        "`off` (default), `sync`: when the membership changes and after connecting, `on`: regularly, too",
                    ),
                    works(
                        "interval",
                        "milliseconds between regular runs; three times the device's `timeout` by default",
                    ),
                    works(
                        "timeout",
                        "milliseconds for a regular run; half of the device's `timeout` by default",
                    ),
                    works(
                        "sync_timeout",
                        "milliseconds for the other runs; half of the device's `sync_timeout` by default",
                    ),
                    works("exec_NAME", "a command with its whole path; all must end with 0"),
                ],
                sections: &[],
            },
        ],
    }],
};

const LOGGING: Kind = Kind {
    name: "logging",
    about: "Where messages for people go.",
    keys: LOGGING_KEYS,
    sections: &[Kind {
        name: "logger_subsys",
        about: "All parts of the daemon log alike, so no key in here has an effect.",
        keys: SUBSYS_KEYS,
        sections: &[],
    }],
};

const LOGGING_KEYS: &[Key] = &[
    works("to_logfile", "whether `logfile` is written"),
    works("logfile", "the file; without it messages go to standard error"),
    works("debug", "`on` logs all details"),
    none("to_stderr", "standard error gets the messages if no `logfile` does"),
    always("to_syslog", NO, "systemd takes standard error into its journal"),
    none("logfile_priority", "`debug` and CRM_LOG say what is logged"),
    none("syslog_priority", "`debug` and CRM_LOG say what is logged"),
    none("syslog_facility", "systemd takes standard error into its journal"),
    always("timestamp", &["hires", "on"], "every line has its time"),
    always("fileline", NO, "lines name no place in the source"),
    always("function_name", NO, "lines name no place in the source"),
    none("blackbox", "`crm history` shows what happened"),
    none("subsys", "all parts of the daemon log alike"),
    none("tags", "all parts of the daemon log alike"),
];

const SUBSYS: &str = "all parts of the daemon log alike";
const SUBSYS_KEYS: &[Key] = &[
    none("subsys", SUBSYS),
    none("to_logfile", SUBSYS),
    none("logfile", SUBSYS),
    none("debug", SUBSYS),
    none("to_stderr", SUBSYS),
    none("to_syslog", SUBSYS),
    none("logfile_priority", SUBSYS),
    none("syslog_priority", SUBSYS),
    none("syslog_facility", SUBSYS),
    none("tags", SUBSYS),
];

const SYSTEM: Kind = Kind {
    name: "system",
    about: "How the daemon runs.",
    keys: &[
        works("sched_rr", "`no` leaves the ring's thread without real-time priority"),
        none("priority", "set `Nice=` in the daemon's systemd unit"),
        none("move_to_root_cgroup", "the daemon stays where systemd puts it"),
        none("qb_ipc_type", NOT_IPC),
        none("allow_knet_handle_fallback", "the ring needs no privileges"),
        none("state_dir", "state is in `/var/lib/crm`, or where CRM_STATE_DIR says"),
    ],
    sections: &[],
};

const RESOURCES: Kind = Kind {
    name: "resources",
    about: "",
    keys: &[missing(
        "watchdog_device",
        "no watchdog resets this node if its daemon hangs; use fencing, or sbd with its own watchdog",
    )],
    sections: &[],
};

const NOZZLE: Kind = Kind {
    name: "nozzle",
    about: "There is no network device through the ring.",
    keys: &[
        missing("name", "no network device is made"),
        none("ipaddr", "no network device is made"),
        none("ipprefix", "no network device is made"),
        none("macaddr", "no network device is made"),
    ],
    sections: &[],
};

const UIDGID: Kind = Kind {
    name: "uidgid",
    about: "",
    keys: &[none("uid", NOT_IPC), none("gid", NOT_IPC)],
    sections: &[],
};

const QB: Kind = Kind { name: "qb", about: "", keys: &[none("ipc_type", NOT_IPC)], sections: &[] };
