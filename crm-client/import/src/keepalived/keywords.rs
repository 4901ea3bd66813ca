//! Keywords of keepalived that have no translation, and what is said about them.

use crate::account::{Concern, Fate};

/// Keywords separated by blanks, of which one that ends with `*` is a prefix; their fate; and the explanation.
pub type Entry = (&'static str, Fate, &'static str);

/// The blocks that the director reads.
pub const DIRECTOR: &[&str] = &["virtual_server", "virtual_server_group", "SSL"];

const OWN_PROCESS: &str = "it concerns keepalived's own processes";
const ANNOUNCEMENTS: &str = "an address is announced five times when it starts, and again when another master is heard or has stopped; see 'crm ra info addresses'";
const YIELDS_SILENTLY: &str = "a second master yields without an advertisement, so after a partition the remaining one may call no \
                               script; if a script routes the address at a provider, repeat that call from a vrrp_script";
const BFD: &str = "BFD is not supported; track an ocf:crm:check instead";

pub const TOP_LEVEL: &[Entry] = &[
    (
        "instance use_pid_dir child_wait_time namespace_with_ipsets linkbeat_*",
        Fate::NoEffect,
        OWN_PROCESS,
    ),
    ("garp_group", Fate::Changed, ANNOUNCEMENTS),
    ("bfd_instance", Fate::Changed, BFD),
    (
        "interface_up_down_delays",
        Fate::Changed,
        "a change of a link counts at once; an ocf:crm:check with interface, rise and fall can delay it",
    ),
    (
        "track_group",
        Fate::Changed,
        "static addresses and routes are monitored, but their failure is no FAULT of an instance",
    ),
    ("net_namespace_ipvs", Fate::Changed, "the director uses the network namespace of the cluster"),
];

pub const GLOBAL: &[Entry] = &[
    ("router_id lvs_id", Fate::NoEffect, "it only named the host in mail"),
    (
        "notification_email_from smtp_* no_email_faults no_checker_emails",
        Fate::NoEffect,
        "mail is sent by the local mail command",
    ),
    ("vrrp_garp_* vrrp_gna_interval vrrp_min_garp", Fate::Changed, ANNOUNCEMENTS),
    (
        "enable_traps enable_snmp* snmp_* enable_dbus dbus_*",
        Fate::Changed,
        "there is no SNMP or D-Bus interface; use 'crm metrics' or an alert",
    ),
    (
        "notify_fifo* vrrp_notify_fifo* lvs_notify_fifo* fifo_write_* vrrp_notify_priority_changes",
        Fate::Changed,
        "no FIFO is written; use the parameter notify",
    ),
    (
        "startup_script* shutdown_script*",
        Fate::Changed,
        "it is not run; use a systemd unit or an ocf:crm:script resource",
    ),
    ("vrrp_higher_prio_send_advert", Fate::Changed, YIELDS_SILENTLY),
    ("lvs_timeouts lvs_flush*", Fate::Changed, "it is not applied; set it with ipvsadm"),
    (
        "vrrp_startup_delay",
        Fate::Changed,
        "a node listens for two advertisement intervals after its start",
    ),
    (
        "vrrp_skip_check_adv_addr vrrp_check_unicast_src vrrp_lower_prio_no_advert vrrp_down_timer_adverts",
        Fate::Changed,
        "advertisements are checked and answered as the RFC says",
    ),
    (
        "vrrp_iptables vrrp_ipsets* nftables* vmac_*",
        Fate::NoEffect,
        "no firewall rules or VMAC interfaces are created",
    ),
    (
        "vrrp_priority vrrp_no_swap vrrp_rt* vrrp_rlimit* vrrp_cpu* vrrp_netlink* vrrp_rx_* vrrp_process_name checker_* bfd_* \
         lvs_netlink* lvs_process_name process_* max_auto_priority min_auto_priority_delay dynamic_interfaces \
         linkbeat_use_polling rs_init_notifies umask random_seed reload_* log_unknown_vrids include_check \
         tmp_config_directory data_use_instance json_version config_save_dir disable_local_igmp",
        Fate::NoEffect,
        OWN_PROCESS,
    ),
];

pub const INSTANCE: &[Entry] = &[
    (
        "debug linkbeat_use_polling kernel_rx_buf_size description notify_deleted thread_timer_expired",
        Fate::NoEffect,
        OWN_PROCESS,
    ),
    (
        "use_vmac use_vmac_addr use_ipvlan",
        Fate::Changed,
        "the addresses are put on the interface itself, so neighbours must learn a new MAC address at a failover",
    ),
    ("vmac_xmit_base", Fate::NoEffect, "no VMAC interface is created"),
    ("garp_* gna_interval", Fate::Changed, ANNOUNCEMENTS),
    ("accept promote_secondaries native_ipv6", Fate::NoEffect, "that is the normal behaviour"),
    ("no_accept", Fate::Changed, "no firewall rule drops packets for the addresses any more"),
    ("higher_prio_send_advert", Fate::Changed, YIELDS_SILENTLY),
    ("track_bfd", Fate::Changed, BFD),
    (
        "track_src_ip unicast_fault_no_peer",
        Fate::Changed,
        "this condition is no FAULT any more; test it in a vrrp_script, and track that",
    ),
    ("notify_priority_changes", Fate::Changed, "scripts are called only when the state changes"),
    (
        "skip_check_adv_addr check_unicast_src unicast_ttl lower_prio_no_advert old_unicast_checksum down_timer_adverts",
        Fate::Changed,
        "advertisements are checked and answered as the RFC says",
    ),
];

/// The keywords above whose loss matters.
const CONCERNS: &[(&str, Concern)] = &[
    ("track_bfd track_src_ip", Concern::Failover),
    (
        "use_vmac use_ipvlan no_accept notify_fifo vrrp_notify_fifo lvs_notify_fifo startup_script shutdown_script \
         enable_traps enable_snmp* enable_dbus lvs_timeouts interface_up_down_delays track_group net_namespace_ipvs \
         higher_prio_send_advert vrrp_higher_prio_send_advert",
        Concern::Behaviour,
    ),
];

fn is_among(words: &str, keyword: &str) -> bool {
    words.split_whitespace().any(|word| {
        word.strip_suffix('*').map_or(word == keyword, |prefix| keyword.starts_with(prefix))
    })
}

/// The fate of a keyword and its explanation.
pub fn find(table: &[Entry], keyword: &str) -> Option<(Fate, &'static str)> {
    let entry = table.iter().find(|(words, ..)| is_among(words, keyword));
    entry.map(|(_, fate, detail)| (*fate, *detail))
}

/// What the loss of a keyword costs, if that matters.
pub fn concern(keyword: &str) -> Option<Concern> {
    CONCERNS.iter().find(|(words, _)| is_among(words, keyword)).map(|(_, concern)| *concern)
}

/// Whether a word is a keyword of `global_defs`, and so hardly the name of a user.
pub fn is_global(word: &str) -> bool {
    !word.contains('@')
        && (find(GLOBAL, word).is_some()
            || is_among("vrrp_* script_user enable_script_security default_interface lvs_*", word))
}
