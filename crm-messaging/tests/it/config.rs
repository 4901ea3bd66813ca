//! cluster.conf: what is accepted, what is refused and how that reads.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;

use std::time::Duration;

use crm_messaging::config::{
    AuthKey, AuthKeyError, ClusterConf, Diagnostic, Severity, find_local, recall_local,
    remember_local,
};
use crm_messaging::group::NodeId;
use crm_messaging::quorum::TieBreaker;
use proptest::prelude::*;

const USUAL: &str = "
# comment
totem {
    version: 2
    cluster_name: lab
    transport: knet
    crypto_cipher: aes256
    crypto_hash: sha256
    token: 3000
    interface {
        linknumber: 1
        mcastport: 6000
    }
}
logging {
    to_logfile: yes
    logfile: /var/log/crm.log
    to_syslog: no
    timestamp: hires
}
quorum {
    provider: corosync_votequorum
}
nodelist {
    node {
        name: node2
        nodeid: 2
        ring0_addr: 10.0.0.2
        ring1_addr: second.example
    }
    node {
        ring0_addr: node1
        nodeid: 1
        quorum_votes: 3
    }
}
";

fn refused(text: &str) -> String {
    ClusterConf::parse("cluster.conf", text).expect_err("must be refused").to_string()
}

#[test]
fn a_corosync_file_works_unchanged() {
    let conf = ClusterConf::parse("f", USUAL).unwrap();
    assert!(conf.warnings.is_empty(), "{:?}", conf.warnings);
    assert_eq!(conf.totem.cluster_name, "lab");
    assert_eq!(conf.totem.ports[..2], [5405, 6000]);
    assert_eq!(conf.nodes[0].name, "node1");
    assert_eq!(conf.nodes[1].addresses, ["10.0.0.2", "second.example"]);
    assert_eq!(conf.quorum.expected_votes, 4);
    assert!(!conf.quorum.two_node);
    assert_eq!(conf.logging.logfile.as_deref(), Some("/var/log/crm.log".as_ref()));
}

#[test]
fn two_node_waits_for_all_unless_told_otherwise() {
    let nodes =
        "nodelist {\nnode {\nring0_addr: a\nnodeid: 1\n}\nnode {\nring0_addr: b\nnodeid: 2\n}\n}\n";
    let conf = ClusterConf::parse("f", &format!("quorum {{\ntwo_node: 1\n}}\n{nodes}")).unwrap();
    assert!(conf.quorum.two_node && conf.quorum.wait_for_all);
    let text = format!("quorum {{\ntwo_node: 1\nwait_for_all: 0\n}}\n{nodes}");
    assert!(!ClusterConf::parse("f", &text).unwrap().quorum.wait_for_all);
}

#[test]
fn an_unknown_key_is_a_warning_with_its_line() {
    let text = USUAL.replace("token: 3000", "tokn: 3000");
    let conf = ClusterConf::parse("cluster.conf", &text).unwrap();
    assert_eq!(conf.warnings.len(), 1);
    assert_eq!(conf.warnings[0].line(&text), 9);
    let shown = conf.warnings[0].render("cluster.conf", &text);
    assert!(shown.contains("cluster.conf:9:5") && shown.contains("`token`"), "{shown}");
}

#[test]
fn an_error_shows_line_and_caret() {
    let shown = refused(&USUAL.replace("token: 3000", "token: soon"));
    assert!(shown.contains("cluster.conf:9:12"), "{shown}");
    assert!(shown.contains("^^^^"), "{shown}");
    let shown = refused(&USUAL.replace("10.0.0.2", "999.1.1.1"));
    assert!(shown.contains("`999.1.1.1` is not an address"), "{shown}");
}

#[test]
fn broken_files_are_refused_with_the_reason() {
    for (text, reason) in [
        ("", "no node is listed"),
        ("totem {\n", "never closed"),
        ("}\n", "closes nothing"),
        ("totem\n", "neither"),
        ("nodelist {\nnode {\nring0_addr: a\n}\n}", "no nodeid"),
        ("nodelist {\nnode {\nnodeid: 1\n}\n}", "no ring0_addr"),
        ("nodelist {\nnode {\nnodeid: 0\nring0_addr: a\n}\n}", "from 1"),
        (&USUAL.replace("nodeid: 2", "nodeid: 1"), "number 1 is taken"),
        (&USUAL.replace("name: node2", "name: node1"), "name `node1` is taken"),
        (&USUAL.replace("ring0_addr: node1", "ring0_addr: 10.0.0.2\nname: node1"), "already"),
    ] {
        let shown = refused(text);
        assert!(shown.contains(reason), "{reason}: {shown}");
    }
}

#[test]
fn this_machine_is_found_by_address_or_name() {
    let conf = ClusterConf::parse("f", USUAL).unwrap();
    let here = BTreeSet::from(["10.0.0.2".parse().unwrap()]);
    assert_eq!(find_local(&conf, "whatever", &here).unwrap().id, NodeId(2));
    assert_eq!(find_local(&conf, "node1.example", &BTreeSet::new()).unwrap().id, NodeId(1));
    let error = find_local(&conf, "stranger", &BTreeSet::new()).unwrap_err().to_string();
    assert!(error.contains("`stranger`"), "{error}");
}

#[test]
fn a_machine_without_its_addresses_is_the_node_of_its_last_start() {
    let (conf, state) = (ClusterConf::parse("f", USUAL).unwrap(), tempfile::tempdir().unwrap());
    let recalled =
        |hostname| recall_local(&conf, hostname, &BTreeSet::new(), state.path()).map(|n| n.id).ok();
    assert_eq!(recalled("db"), None);
    remember_local(&conf.nodes[1], "db", state.path()).unwrap();
    assert_eq!((recalled("db"), recalled("clone")), (Some(conf.nodes[1].id), None));
}

#[test]
fn a_key_that_others_may_read_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("authkey");
    std::fs::write(&path, [7; 32]).unwrap();
    let mode =
        |mode| std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
    mode(0o440);
    assert!(matches!(AuthKey::load(&path), Err(AuthKeyError::Open { mode: 0o440, .. })));
    mode(0o400);
    assert_eq!(AuthKey::load(&path).unwrap().bytes(), [7; 32]);
    mode(0o600);
    std::fs::write(&path, [7; 31]).unwrap();
    assert!(matches!(AuthKey::load(&path), Err(AuthKeyError::Size { bytes: 31, .. })));
    assert!(matches!(AuthKey::load(dir.path()), Err(AuthKeyError::NotAFile(_))));
    let absent = AuthKey::load(&dir.path().join("none")).unwrap_err().to_string();
    assert!(absent.contains("make one"), "{absent}");
}

/// A file with these lines in section `quorum` and this many nodes.
fn quorum(lines: &str, nodes: u32) -> ClusterConf {
    let node = |n: u32| format!("node {{\nnodeid: {n}\nring0_addr: node{n}\n}}\n");
    let list: String = (1..=nodes).map(node).collect();
    ClusterConf::parse("f", &format!("quorum {{\n{lines}\n}}\nnodelist {{\n{list}}}\n")).unwrap()
}

fn only(conf: &ClusterConf) -> &Diagnostic {
    assert_eq!(conf.warnings.len(), 1, "{:?}", conf.warnings);
    &conf.warnings[0]
}

#[test]
fn options_of_the_quorum_are_read() {
    let conf = quorum("auto_tie_breaker: 1\nlast_man_standing: 1\nwait_for_all: 1", 4);
    assert!(conf.warnings.is_empty() && conf.quorum.wait_for_all, "{:?}", conf.warnings);
    assert_eq!(conf.quorum_options.tie_breaker, Some(TieBreaker::Lowest));
    assert_eq!(conf.quorum_options.last_man_standing, Some(Duration::from_secs(10)));
    let conf = quorum("auto_tie_breaker: yes\nauto_tie_breaker_node: 3 1", 4);
    let list = TieBreaker::FirstOf(vec![NodeId(3), NodeId(1)]);
    assert_eq!(conf.quorum_options.tie_breaker, Some(list));
    let conf = quorum("last_man_standing: 1\nlast_man_standing_window: 20000", 4);
    assert_eq!(conf.quorum_options.last_man_standing, Some(Duration::from_secs(20)));
    let conf = quorum("allow_downscale: 1\nexpected_votes: 3", 6);
    assert!(conf.warnings.is_empty(), "{:?}", conf.warnings);
    assert_eq!((conf.quorum.expected_votes, conf.quorum_options.downscale_to), (6, Some(3)));
}

#[test]
fn combinations_that_exclude_each_other_are_named() {
    let conf = quorum("two_node: 1\nauto_tie_breaker: 1", 2);
    assert!(!conf.quorum.two_node && conf.quorum.wait_for_all);
    assert!(only(&conf).message.contains("`two_node` is ignored"));
    let conf = quorum("two_node: 1\nlast_man_standing: 1", 2);
    assert!(conf.quorum.two_node && conf.quorum_options.last_man_standing.is_none());
    assert!(only(&conf).message.contains("`last_man_standing` changes nothing"));
    assert!(only(&quorum("auto_tie_breaker_node: 1", 2)).message.contains("no effect without"));
    assert!(only(&quorum("allow_downscale: 1", 3)).message.contains("changes nothing"));
}

#[test]
fn a_wrong_quorum_option_does_not_stop_the_cluster() {
    for (lines, named) in [
        ("auto_tie_breaker: perhaps", "auto_tie_breaker"),
        ("auto_tie_breaker: 1\nauto_tie_breaker_node: 9", "auto_tie_breaker_node"),
        ("last_man_standing: 1\nlast_man_standing_window: long", "last_man_standing_window"),
        ("device {\nmodel: net\nvotes: 1\n}", "model"),
    ] {
        let conf = quorum(lines, 4);
        let (severity, remark) = &conf.remarks()[0];
        assert_eq!(*severity, Severity::Error, "{remark}");
        assert!(remark.contains(named) && remark.contains("f:"), "{remark}");
    }
}

#[test]
fn settings_without_effect_are_named_together_with_their_lines() {
    let text = USUAL.replace("token: 3000", "token: 3000\n    join: 60\n    secauth: off");
    let conf = ClusterConf::parse("cluster.conf", &text).unwrap();
    let remarks = conf.remarks();
    let (severity, remark) = &remarks[0];
    assert_eq!((*severity, remarks.len()), (Severity::Note, 1));
    assert!(
        remark.contains("line 10: `join`") && remark.contains("line 11: `secauth`"),
        "{remark}"
    );
}

#[test]
fn a_cluster_keeps_its_name_in_a_file_that_is_not_utf_8() {
    let text = "totem {\ncluster_name: büro\n}\nnodelist {\nnode {\nring0_addr: 192.0.2.1\nnodeid: 1\nname: n1\n}\n}\n";
    let latin1: Vec<u8> = text.chars().map(|c| c as u8).collect();

    assert_eq!(ClusterConf::from_bytes("f", &latin1).unwrap().totem.first_name(), "büro");
}

#[test]
fn a_file_reads_the_same_however_it_was_saved() {
    let wanted = ClusterConf::parse("f", USUAL).unwrap();
    let utf16 = format!("\u{feff}{USUAL}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let spaced = USUAL.replace(": ", "\t:\u{a0} ").replace(" {", "{ # begins").replace("}", "} #");
    for bytes in [
        format!("\u{feff}{USUAL}").into_bytes(),
        USUAL.replace('\n', "\r\n").into_bytes(),
        USUAL.replace('\n', "\r").into_bytes(),
        USUAL.replace("# comment", "# caf\u{e9}").chars().map(|c| c as u8).collect(),
        utf16,
        spaced.into_bytes(),
    ] {
        let read = ClusterConf::from_bytes("f", &bytes).unwrap();
        assert_eq!(read.warnings, []);
        assert_eq!((&read.totem, &read.nodes), (&wanted.totem, &wanted.nodes));
        assert_eq!((&read.quorum, &read.logging), (&wanted.quorum, &wanted.logging));
    }
}

#[test]
fn a_profile_excludes_the_times_that_it_sets() {
    let with = |totem: &str| ClusterConf::parse("f", &USUAL.replace("token: 3000", totem)).unwrap();
    assert!(with("profile: fast").totem.profile.is_some());
    let both = with("token: 3000\nprofile: fast");
    assert!(both.totem.profile.is_none());
    assert!(only(&both).message.contains("`profile` is ignored"));
}

#[test]
fn links_carry_everything_if_the_file_says_so_by_either_name() {
    for (mode, every) in
        [("link_mode: active", true), ("rrp_mode: active", true), ("link_mode: passive", false)]
    {
        let text = format!(
            "totem {{\n{mode}\n}}\nnodelist {{\nnode {{\nnodeid: 1\nring0_addr: a\n}}\n}}\n"
        );
        let conf = ClusterConf::parse("f", &text).unwrap();
        assert_eq!((conf.totem.every_link, conf.warnings.len()), (every, 0), "{mode}");
    }
}

#[test]
fn multicast_is_used_where_corosync_would_use_it() {
    for (transport, interface, address, remarks) in [
        ("", "", None, 0),
        ("", "mcastaddr: 239.1.2.3", Some("239.1.2.3"), 0),
        ("", "broadcast: yes", Some("255.255.255.255"), 0),
        ("transport: udp", "ttl: 3", Some("239.192."), 0),
        ("transport: udp", "mcastaddr: 10.0.0.1", Some("239.192."), 1),
        ("transport: udpu", "mcastaddr: 239.1.2.3", None, 1),
    ] {
        let text = format!(
            "totem {{\n{transport}\ninterface {{\n{interface}\n}}\n}}\n\
             nodelist {{\nnode {{\nnodeid: 1\nring0_addr: a\n}}\n}}\n"
        );
        let conf = ClusterConf::parse("f", &text).unwrap();
        let used =
            conf.totem.multicast.get(&0).map(|m| m.address([10, 0, 0, 1].into()).to_string());
        assert_eq!((used.is_some(), conf.warnings.len()), (address.is_some(), remarks), "{text}");
        assert!(used.unwrap_or_default().starts_with(address.unwrap_or_default()), "{text}");
    }
}

proptest! {
    #[test]
    fn no_text_panics(text in "(?s).{0,200}") {
        if let Err(error) = ClusterConf::parse("f", &text) {
            let _ = error.to_string();
        }
    }

    #[test]
    fn no_mixture_of_known_words_panics(words in proptest::collection::vec(
        prop_oneof![
            Just("totem"), Just("nodelist"), Just("node"), Just("quorum"), Just("{\n"), Just("}\n"),
            Just("\n"), Just("nodeid:"), Just("ring0_addr:"), Just("1"), Just(" "), Just("é"),
            Just("two_node:"), Just("token:"), Just("99999999999"), Just(":"), Just("#"),
        ], 0..60)) {
        if let Err(error) = ClusterConf::parse("f", &words.concat()) {
            let _ = error.to_string();
        }
    }
}

#[test]
fn more_nodes_than_the_ring_supports_are_refused() {
    let conf = |count: u32| {
        let node = |n| format!("node {{\nnodeid: {n}\nring0_addr: 10.0.0.{n}\n}}\n");
        let nodes: String = (1..=count).map(node).collect();
        ClusterConf::parse("f", &format!("nodelist {{\n{nodes}}}\n"))
    };
    assert_eq!(conf(128).unwrap().nodes.len(), 128);
    assert!(conf(129).unwrap_err().to_string().contains("at most 128"));
}
