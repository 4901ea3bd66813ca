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
const TIMES: &str = "it is derived from `token` or `profile`";
const FLOW: &str = "flow control adapts automatically to socket buffers and load";
const ENCRYPTED: &str = "every packet is encrypted and authenticated with AES-256-GCM";
const REDUNDANT: &str = "all links are monitored continuously, and traffic fails over at once";
const NOT_IPC: &str = "clients use the socket in /run/crm; the ACLs in the CIB control access";

/// The file as a whole.
pub(super) const FILE: Kind = Kind {
    name: "",
    about: "",
    keys: &[],
    sections: &[TOTEM, NODELIST, QUORUM, LOGGING, SECURITY, SYSTEM, RESOURCES, NOZZLE, UIDGID, QB],
};

const TOTEM: Kind = Kind {
    name: "totem",
    about: "Communication between the nodes.",
    keys: &[
        works(
            "cluster_name",
            "the cluster's name; nodes ignore packets from clusters with another name",
        ),
        works(
            "founded_as",
            "written by `crm cluster rename`: the original name, from which the encryption keys \
             are still derived. Not in corosync",
        ),
        works(
            "profile",
            "`fast`, `default` or `calm`: a preset for all failure detection timeouts (see \
             above). Excludes `token`, `token_coefficient` and `consensus`. Not in corosync",
        ),
        works(
            "token",
            "milliseconds of silence after which a node is declared failed; default 3300 \
             (corosync: 3000)",
        ),
        works(
            "token_coefficient",
            "milliseconds added to `token` for each node beyond the second; default 650, or 0 \
             if `token` is not set",
        ),
        works(
            "consensus",
            "milliseconds after which a reachable node that does not agree on the membership is \
             excluded; never less than the value derived from `token`",
        ),
        works(
            "isolate_without_carrier",
            "`yes`: a node whose links have all lost their carrier leaves the others after about \
             0.5 s instead of `token`; `no` by default. Not in corosync",
        ),
        works("netmtu", "maximum IP packet size in bytes; default 1280"),
        works("knet_mtu", "overrides `netmtu`; 0 is ignored"),
        works(
            "ip_version",
            "address family for resolving host names: `ipv6-4` (default), `ipv4-6`, `ipv4` or \
             `ipv6`",
        ),
        works("mcastport", "UDP port of link 0, default 5405; link N uses this port plus N"),
        always("version", &["2"], "the file is read as version 2"),
        works(
            "transport",
            "`udp`: multicast, with unicast to nodes that multicast does not reach; `knet`, \
             `udpu` and any other value: unicast. All transports are encrypted",
        ),
        works(
            "link_mode",
            "`passive` (default): use the first working link; `active`: send on all links, so \
             that packet loss on one causes no delay",
        ),
        works("rrp_mode", "the older name of `link_mode`"),
        always("secauth", YES, ENCRYPTED),
        always("crypto_cipher", &["aes256", "aes192", "aes128"], ENCRYPTED),
        always("crypto_hash", &["sha256", "sha384", "sha512", "sha1", "md5"], ENCRYPTED),
        none("crypto_model", ENCRYPTED),
        none("keyfile", "the key is `/etc/crm/authkey`, or the file that CRM_AUTHKEY names"),
        none("key", "the key is `/etc/crm/authkey`; this file is too widely readable to hold it"),
        always(
            "block_unlisted_ips",
            YES,
            "packets from nodes outside the node list are always dropped",
        ),
        none("cluster_uuid", "only pcs reads it"),
        none("config_version", "use `crm corosync diff` to compare the files of the nodes"),
        none("token_warning", "the status shows how long each node has been silent"),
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
        none("knet_pmtud_interval", "set `netmtu` if the path MTU is below 1280 bytes"),
        always("knet_compression_model", &["none"], "nothing is compressed"),
        none("knet_compression_threshold", "nothing is compressed"),
        none("knet_compression_level", "nothing is compressed"),
        none("clear_node_high_bit", "a node ID derived from an address is always positive"),
        none("nodeid", "set it in the node list"),
        none("autojoin", "the node list defines the cluster's nodes"),
        none("threads", "the ring has one thread, with real-time priority"),
        none("vsftype", "the ring needs no filter"),
        none("allow_knet_handle_fallback", "the ring needs no privileges"),
    ],
    sections: &[Kind {
        name: "interface",
        about: "One network link. Needed only to change the port or to use multicast.",
        keys: &[
            works("linknumber", "link number, 0 to 7"),
            works("ringnumber", "the older name of `linknumber`"),
            works("mcastport", "the UDP port of this link"),
            none("bindnetaddr", "the daemon binds to the node's address in the node list"),
            works("broadcast", "`yes`: use IPv4 broadcast instead of multicast"),
            works(
                "mcastaddr",
                "IPv4 or IPv6 multicast address; implies `transport: udp`. The default is \
                 derived from the cluster name, in 239.192.0.0/16 or ff15::/112",
            ),
            works("ttl", "TTL of multicast packets; with the default of 1 they are not routed"),
            none("member", "list the nodes in `nodelist`"),
            always("knet_transport", &["udp"], "the ring has one transport, encrypted UDP"),
            none("knet_link_priority", "the working link with the lowest number is used"),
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
    about: "The nodes of the cluster.",
    keys: &[works(
        "change",
        "version of the node list, maintained by the daemon when nodes are added, removed or \
         changed at run time. Do not edit. A template can omit it, because the daemon also keeps it in its state. \
         Not in corosync",
    )],
    sections: &[Kind {
        name: "node",
        about: "One node.",
        keys: &[
            works(
                "ringX_addr",
                "the node's address or host name on link X, 0 to 7; all nodes need the same link numbers",
            ),
            works("nodeid", "node ID; by default derived from an IPv4 address"),
            works(
                "name",
                "node name, as used in commands and the CIB; default: the host name of link 0",
            ),
            works("quorum_votes", "number of votes; default 1"),
        ],
        sections: &[],
    }],
};

const QUORUM: Kind = Kind {
    name: "quorum",
    about: "When a partition has quorum, and may therefore run resources and fence nodes.",
    keys: &[
        always("provider", &["corosync_votequorum"], "votes are always counted"),
        works(
            "expected_votes",
            "total votes of the cluster, if higher than the sum in the node list; with \
             `allow_downscale`, the lower bound",
        ),
        works(
            "two_node",
            "a single node of a two-node cluster keeps quorum; implies `wait_for_all`",
        ),
        works(
            "wait_for_all",
            "after starting, a node has no quorum until it has seen all nodes at once, or has \
             joined a node that has",
        ),
        works(
            "auto_tie_breaker",
            "in an even split, the partition with the tie-breaker node keeps quorum",
        ),
        works(
            "auto_tie_breaker_node",
            "the tie-breaker node: `lowest` (default) or `highest` node ID of the last \
             membership, or a list of node IDs, of which the first that was a member is used",
        ),
        works(
            "last_man_standing",
            "reduce the expected votes once failed nodes have been offline for the window",
        ),
        works("last_man_standing_window", "in milliseconds, 10000 by default"),
        works(
            "allow_downscale",
            "reduce the expected votes when a node shuts down cleanly, until it rejoins",
        ),
        always("expected_votes_tracking", YES, "the set of voting nodes is always stored on disk"),
        none("votes", "set `quorum_votes` in the node list"),
        none("quorum_votes", "set it in the node list"),
    ],
    sections: &[Kind {
        name: "device",
        about: "An external arbiter that decides which partition keeps quorum after a network \
             split. See [quorum devices](quorum-device.md) for the guarantees of each model.",
        keys: &[
            works(
                "model",
                "`net`: a corosync-qnetd compatible server; `disk`: a shared disk; `ping`: \
                 addresses that must answer",
            ),
            works(
                "votes",
                "votes of the device: 1 with `ffsplit` and by default with a disk; with `lms`, \
                 the nodes' votes minus one",
            ),
            works(
                "timeout",
                "milliseconds, default 10000; while its votes are needed, the device may be \
                 silent for 80% of this",
            ),
            works(
                "sync_timeout",
                "milliseconds to wait for the device's decision after nodes are lost; default \
                 30000",
            ),
            none(
                "master_wins",
                "the server decides, and all members of the chosen partition have quorum",
            ),
        ],
        sections: &[
            Kind {
                name: "net",
                about: "",
                keys: &[
                    works("host", "host name or address of the server; required"),
                    works("port", "TCP port of the server; default 5403"),
                    works(
                        "tls",
                        "`on` (default): use TLS if the server supports it; `required`; `off`",
                    ),
                    works(
                        "algorithm",
                        "`ffsplit` (default): one partition with half of the nodes keeps \
                         quorum; `lms`: even a single node keeps quorum if it reaches the server",
                    ),
                    works(
                        "tie_breaker",
                        "which of two equal partitions wins: the one with the `lowest` \
                         (default) or `highest` node ID, or with the given node ID",
                    ),
                    works(
                        "connect_timeout",
                        "connection timeout in milliseconds; default 80% of `timeout`",
                    ),
                    works("force_ip_version", "`4` or `6`; 0 (default) allows both"),
                    works(
                        "keep_active_partition_tie_breaker",
                        "of two equal partitions, the one that had the vote keeps it; default \
                         `on`",
                    ),
                ],
                sections: &[],
            },
            Kind {
                name: "disk",
                about: "A quorum disk, as in cman.",
                keys: &[
                    works("device", "block device, the same disk on all nodes; required"),
                    works(
                        "interval",
                        "milliseconds; multiplied by `tko`, it replaces the device's `timeout`",
                    ),
                    works(
                        "tko",
                        "number of intervals for which the disk may be unresponsive; default 10",
                    ),
                    none("label", "set `device`; the label of the disk is the name of the cluster"),
                    none("min_score", "all commands of the `heuristics` must succeed"),
                    none("master_wins", "all nodes of a partition have quorum, or none"),
                ],
                sections: &[],
            },
            Kind {
                name: "ping",
                about: "Ping nodes, as in Heartbeat. Every `ping` address and every `ping_group` \
                     must answer.",
                keys: &[
                    works("ping", "addresses that must all answer"),
                    works(
                        "ping_group",
                        "a name followed by addresses, of which at least one must answer; may \
                         be repeated",
                    ),
                    works("interval", "milliseconds between pings; default 1000"),
                    none("deadping", "set the `timeout` of the device"),
                ],
                sections: &[],
            },
            Kind {
                name: "heuristics",
                about: "Commands that test a node's fitness; a partition where they succeed is \
                     preferred. With a quorum disk, a node whose commands fail does not claim \
                     the vote.",
                keys: &[
                    works(
                        "mode",
                        "`off` (default); `sync`: run on membership changes and after \
                         connecting; `on`: also run periodically",
                    ),
                    works(
                        "interval",
                        "milliseconds between periodic runs; default three times the device's \
                         `timeout`",
                    ),
                    works(
                        "timeout",
                        "timeout of a periodic run in milliseconds; default half of the \
                         device's `timeout`",
                    ),
                    works(
                        "sync_timeout",
                        "timeout of other runs in milliseconds; default half of the device's \
                         `sync_timeout`",
                    ),
                    works(
                        "exec_NAME",
                        "a command with its absolute path; all must exit with status 0",
                    ),
                ],
                sections: &[],
            },
        ],
    }],
};

const LOGGING: Kind = Kind {
    name: "logging",
    about: "Log destination and verbosity.",
    keys: LOGGING_KEYS,
    sections: &[Kind {
        name: "logger_subsys",
        about: "Logging cannot be configured per subsystem, so these keys have no effect.",
        keys: SUBSYS_KEYS,
        sections: &[],
    }],
};

const LOGGING_KEYS: &[Key] = &[
    works("to_logfile", "whether `logfile` is written"),
    works(
        "logfile",
        "path of a log file; without one and without systemd, the log goes to standard error",
    ),
    works("debug", "`on` enables debug messages"),
    none("to_stderr", "the log goes to the journal and to `logfile`, or else to standard error"),
    works(
        "to_syslog",
        "`no` keeps the log out of the journal, except for warnings and errors if there is no `logfile`",
    ),
    none("logfile_priority", "`debug` and CRM_LOG set the log level"),
    none("syslog_priority", "`debug` and CRM_LOG set the log level"),
    none("syslog_facility", "the journal identifies the log by the unit `crm.service`"),
    always("timestamp", &["hires", "on"], "every line has a timestamp"),
    always("fileline", NO, "log lines contain no source locations"),
    always("function_name", NO, "log lines contain no source locations"),
    none("blackbox", "`crm history` shows what happened"),
    none("subsys", "logging cannot be configured per subsystem"),
    none("tags", "logging cannot be configured per subsystem"),
];

const SUBSYS: &str = "logging cannot be configured per subsystem";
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

const SECURITY: Kind = Kind {
    name: "security",
    about: "What this node does at the request of an administrator on any node. Not in corosync. The daemon reads \
            these keys for every request, so a change takes effect when the file is saved; see [access](access.md).",
    keys: &[
        works(
            "allow_remote_commands",
            "`no` refuses the commands of `crm cluster run` and `crm cluster roll`, and the changes of wizards and `crm repair`; `yes` by default",
        ),
        works(
            "allow_remote_copy",
            "`no` refuses the files of `crm cluster copy` and `crm corosync push`; `yes` by default",
        ),
    ],
    sections: &[],
};

const SYSTEM: Kind = Kind {
    name: "system",
    about: "Process settings of the daemon.",
    keys: &[
        works("sched_rr", "`no` disables real-time scheduling of the ring's thread"),
        works(
            "corosync_api",
            "`yes` serves Corosync's client API, which [cluster file systems](../guide/cluster-fs.md) need; `no` by \
             default. Not in corosync",
        ),
        works(
            "engine",
            "`ring` (default): the daemon's own ring; `corosync`: [a Corosync that runs beside the \
             daemon](../guide/corosync-engine.md). All nodes need the same value. Not in corosync",
        ),
        none("priority", "set `Nice=` in the daemon's systemd unit"),
        none("move_to_root_cgroup", "the daemon stays in the cgroup that systemd assigns"),
        none("qb_ipc_type", NOT_IPC),
        none("allow_knet_handle_fallback", "the ring needs no privileges"),
        none("state_dir", "state is in `/var/lib/crm`, or in CRM_STATE_DIR"),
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
    about: "Corosync's virtual network device is not supported.",
    keys: &[
        missing("name", "no virtual network device is created"),
        none("ipaddr", "no virtual network device is created"),
        none("ipprefix", "no virtual network device is created"),
        none("macaddr", "no virtual network device is created"),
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
