use proptest::prelude::*;

use super::account::Fate;
use super::*;

const KEEPALIVED: &str = r#"$PRIORITY=150
vrrp_script web {
    script "/usr/bin/check 'two words'"
    weight -20
}
vrrp_sync_group G {
    group {
        A
    }
}
vrrp_instance A {
    interface eth0
    virtual_router_id 51
    @n1 priority $PRIORITY
    authentication {
        auth_type PASS
        auth_pass hidden
    }
    virtual_ipaddress {
        192.0.2.1/24 label eth0:1
    }
    virtual_routes {
        198.51.100.0/24 via 192.0.2.254 mtu 1400
    }
    track_script {
        web
    }
    prioritty 3
}
"#;
const HA_CF: &str = "bcast eth0\nauto_failback on\nping 192.168.1.1\nnode node1 node2\n";
const HARESOURCES: &str = "node1 IPaddr::192.168.1.100/24/eth0 httpd\n";
const CIB: &str = r##"<cib><configuration><crm_config><cluster_property_set id="p"><attributes>
<nvpair name="default_resource_failure_stickiness" value="-60"/></attributes></cluster_property_set></crm_config>
<nodes><node id="x" uname="a"/></nodes><resources>
<primitive id="1:a" class="ocf" type="Dummy" target_role="stopped"/>
<primitive id="b" class="lsb" type="b"/></resources><constraints>
<rsc_order id="o" from="1:a" to="b" type="before"/>
<rsc_location id="l" rsc="b"><rule id="r" score="100"><expression attribute="#uname" operation="eq" value="a"/></rule></rsc_location>
</constraints></configuration></cib>"##;
const RHCS: &str = r#"<cluster name="c"><clusternodes>
<clusternode name="a"><fence><method name="1">
<device name="p" port="1" action="off"/><device name="q" port="1" action="off"/>
<device name="p" port="1" action="on"/><device name="q" port="1" action="on"/></method></fence></clusternode>
<clusternode name="b"/></clusternodes>
<fencedevices><fencedevice name="p" agent="fence_apc" ipaddr="p" passwd="hidden"/><fencedevice name="q" agent="fence_apc" ipaddr="q"/></fencedevices>
<quorumd device="/dev/q"><heuristic program="ping -c1 r" score="2"/></quorumd>
<rm><failoverdomains><failoverdomain name="d" ordered="1" nofailback="1">
<failoverdomainnode name="a" priority="2"/><failoverdomainnode name="b" priority="1"/></failoverdomain></failoverdomains>
<service name="s" domain="d" max_restarts="2" restart_expire_time="5m">
<script name="app" file="/opt/app"><script name="side" file="/opt/side" __independent_subtree="2"/></script>
<ip address="192.0.2.1"/></service></rm></cluster>"#;
const LDIRECTORD: &str =
    "checktimeout=3\nvirtual=192.0.2.1:80\n\treal=192.0.2.2:80 gate\n\tchecktype=connect\n";
const SAMPLES: &[&[&str]] =
    &[&[KEEPALIVED], &[HA_CF, HARESOURCES, "auth 1\n1 crc\n"], &[CIB], &[RHCS], &[LDIRECTORD]];

fn import_with(texts: &[&str], options: &Options) -> Result<Import, Refusal> {
    let input = |(number, text): (usize, &&str)| Input {
        name: format!("n{number}.conf"),
        host: None,
        text: Text::decode(text.as_bytes()).unwrap(),
    };
    translate(&(1..).zip(texts).map(input).collect::<Vec<_>>(), options, &Elsewhere)
}

fn import(texts: &[&str]) -> Result<Import, Refusal> {
    import_with(texts, &Options { local: "n1".into(), ..Options::default() })
}

#[track_caller]
fn assert_has(import: &Import, parts: &[&str]) {
    let text = import
        .config
        .render()
        .replace("\\\n", " ")
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    for part in parts {
        assert!(text.contains(part), "{part} is not in {text}");
    }
}

#[test]
fn the_hosts_of_keepalived_share_resources_and_keep_their_own_values() {
    let both = import(&[
        KEEPALIVED,
        &KEEPALIVED.replace("instance A", "instance B").replace("  A\n", "  B\n"),
    ])
    .unwrap();
    assert_has(
        &both,
        &[
            "addresses=\"192.0.2.1/24,label=1\" nic=eth0",
            "gateway=192.0.2.254 options=\"mtu 1400\"",
            "command=\"/usr/bin/check 'two words'\"",
            "priority=150",
            "rule #uname eq n2 priority=100",
        ],
    );
    assert_eq!(both.config.primitives().count(), 5);
    let mistakes: Vec<_> =
        both.account.mistakes.iter().filter(|it| it.at.file == "n1.conf").collect();
    assert_eq!(mistakes.iter().map(|it| it.at.line).collect::<Vec<_>>(), [26, 28]);
    assert!(mistakes[0].text.contains("falls to 130, and n2 has 100"), "{mistakes:?}");
}

#[test]
fn a_joining_host_changes_only_what_is_its_own() {
    let existing = "<cib><configuration><resources><group id='G'><primitive id='A-addresses' class='ocf' provider='crm' type='addresses'>\
        <instance_attributes><nvpair name='addresses' value='192.0.2.1/24'/><nvpair name='nic' value='ens3'/></instance_attributes>\
        <meta_attributes><nvpair name='priority' value='7'/></meta_attributes></primitive></group></resources><constraints>\
        <rsc_location id='G-hosts' rsc='G'><rule><expression attribute='#uname' operation='ne' value='n1'/></rule></rsc_location>\
        <rsc_location id='G-election' rsc='G'/></constraints></configuration></cib>";
    let options =
        Options { local: "n2".into(), existing: Some(existing.into()), ..Options::default() };
    let added = import_with(&[KEEPALIVED], &options).unwrap();
    assert_has(
        &added,
        &[
            "nic=ens3 params",
            "rule #uname eq n2 $A-addresses-list-n2:addresses=\"192.0.2.1/24,label=1\" nic=eth0",
            "meta priority=7",
            "#uname ne n1 and #uname ne n2",
        ],
    );
    assert!(!added.config.render().contains("G-election") && added.config.properties.0.is_empty());
}

#[test]
fn a_line_of_haresources_is_a_group_that_prefers_its_node() {
    let plain = import(SAMPLES[1]).unwrap();
    assert_has(
        &plain,
        &[
            "ip=192.168.1.100 cidr_netmask=24 nic=eth0",
            "ip-192.168.1.100 httpd meta resource-stickiness=0",
            "100: node1",
        ],
    );
    assert_eq!(plain.account.mistakes[0].at.line, 3);
    let ha_cf = HA_CF.replace("failback on", "failback off")
        + "respawn hacluster /usr/lib/heartbeat/ipfail\nstonith_host * baytech h u p\n";
    let watched = import(&[&ha_cf, HARESOURCES]).unwrap();
    assert_has(
        &watched,
        &[
            "resource-stickiness=100",
            "multiplier=1000",
            "rule ping: defined ping",
            "ipaddr=h login=u password=p",
        ],
    );
}

#[test]
fn an_old_cib_gets_todays_names() {
    assert_has(
        &import(&[CIB]).unwrap(),
        &[
            "r-1_a ocf:heartbeat:Dummy meta target-role=Stopped migration-threshold=1",
            "lsb:b meta migration-threshold=2",
            "Mandatory: r-1_a:start b:start",
        ],
    );
}

#[test]
fn a_service_keeps_its_order_domain_recovery_and_fencing() {
    let rhcs = import(&[RHCS]).unwrap();
    assert_has(
        &rhcs,
        &[
            "group s ip-192.0.2.1 app meta failure-timeout=300s migration-threshold=3 resource-stickiness=1000",
            "s 200000: a",
            "s 201000: b",
            "group side-subtree side meta critical=false",
            "Mandatory: app side-subtree",
            "pcmk_host_map=\"a:1\"",
            "a: fence-p,fence-q b: fence-manual",
        ],
    );
    assert!(rhcs.cluster.render().contains("(ping -c1 r) && s=$((s+2)); test $s -ge 1"));
}

#[test]
fn refusals_name_the_line() {
    for (texts, line, word) in [
        (&[&*KEEPALIVED.replace("virtual_router_id 51", "")][..], 11, "virtual_router_id"),
        (&[&format!("{HA_CF}deadtme 3\n"), HARESOURCES], 5, "deadtme"),
        (&[HA_CF, "\nnode1 IPaddr::1.2.3\n"], 2, "IP address"),
        (&["<cluster>\n<a>\n</cluster>"], 3, "XML"),
        (&[&"<a>".repeat(100_000)], 1, "nested"),
        (&[KEEPALIVED, RHCS], 1, "one system"),
    ] {
        let refusal = import(texts).unwrap_err();
        assert!(refusal.at.line == line && refusal.reason.contains(word), "{refusal}");
    }
}

fn instance(name: &str, id: u8, body: &str) -> String {
    format!(
        "vrrp_instance {name} {{\ninterface eth0\nvirtual_router_id {id}\nvirtual_ipaddress {{\n192.0.2.{id}\n}}\n{body}\n}}\n"
    )
}

#[test]
fn a_check_is_tracked_only_below_its_definition() {
    for (kind, definition) in [
        ("track_script", "vrrp_script c {\nscript /bin/false\n}\n"),
        ("track_file", "track_file c {\nfile /run/c\n}\n"),
        ("track_process", "vrrp_track_process c {\nprocess c\n}\n"),
    ] {
        let track = format!("{kind} {{\nc\n}}");
        let group = format!("vrrp_sync_group G {{\ngroup {{\nA\n}}\n{track}\n}}\n");
        for user in [instance("A", 1, &track), group + &instance("A", 1, "")] {
            assert_has(&import(&[&format!("{definition}{user}")]).unwrap(), &["ocf:crm:check"]);
            let late = import(&[&format!("{user}{definition}")]).unwrap();
            assert!(
                late.config
                    .primitives()
                    .all(|it| it.agent != "ocf:crm:check" || it.id == "keepalived")
            );
            assert!(late.account.mistakes.iter().any(|it| it.text.contains("only later")));
        }
    }
}

#[test]
fn rules_get_the_priorities_that_keepalived_gives_them() {
    let first = "virtual_rules {\nfrom 10.0.0.1 table 5\nfrom fd00::1 table 5\nfwmark 1 table 5 priority 7\n}";
    let text = instance("A", 1, first)
        + "static_rules {\nfwmark 2 table 5\n}\n"
        + &instance("B", 2, "virtual_rules {\nfwmark 3 table 5\n}");
    assert_has(
        &import(&[&text]).unwrap(),
        &[
            "10.0.0.1 table 5 priority 16384",
            "fd00::1 table 5 priority 16384",
            "1 table 5 priority 7\"",
            "2 table 5 priority 16383",
            "3 table 5 priority 16382",
        ],
    );
}

#[test]
fn a_virtual_server_does_not_change_the_account_of_other_blocks() {
    let server = "virtual_server 192.0.2.1 80 {\nlb_algo rr\nlb_kind DR\nprotocol TCP\n}\n";
    let alone = import(&[KEEPALIVED]).unwrap();
    let both = import(&[&format!("{KEEPALIVED}{server}")]).unwrap();
    for (alone, both) in alone.account.files[0].lines.iter().zip(&both.account.files[0].lines) {
        assert_eq!((alone.fate, &alone.detail), (both.fate, &both.detail));
    }
}

#[test]
fn the_takeover_learns_of_keepaliveds_firewall_table() {
    let options = Options { local: "n1".into(), applies: true, ..Options::default() };
    for (globals, body, table) in [
        ("", "", None),
        ("", "no_accept", Some("keepalived")),
        ("", "use_vmac", Some("keepalived")),
        ("vrrp_strict\nnftables own", "", Some("own")),
    ] {
        let text = format!("global_defs {{\n{globals}\n}}\n{}", instance("A", 1, body));
        assert_eq!(import_with(&[&text], &options).unwrap().firewall_table.as_deref(), table);
    }
}

#[test]
fn secrets_are_masked_in_parameters_commands_and_split_tags() {
    for text in [
        "$PW=hidden",
        "@n1 $PW=hidden",
        "script \"mysqladmin -phidden ping\"",
        "script \"curl http://me:hidden@localhost/\"",
        "<nvpair name='passwd'\n value='hidden'/>",
        "<nvpair value='hidden'\n name='passwd'/>",
    ] {
        let mut account = Account::default();
        account.add_file("f", &format!("{text}\n<nvpair name='ip' value='shown'/>"));
        let listing = format!("{:?}", account.files);
        assert!(!listing.contains("hidden") && listing.contains("shown"), "{listing}");
    }
}

fn is_syntax(text: &str) -> bool {
    text.starts_with(['#', '!'])
        || text.starts_with("</")
        || text.trim_matches(['{', '}', ' ']).is_empty()
}

#[test]
fn every_line_is_accounted_for_and_no_secret_is_repeated() {
    for sample in SAMPLES {
        let account = import(sample).unwrap().account;
        for line in account.files.iter().flat_map(|listing| &listing.lines) {
            assert_eq!(line.fate == Fate::Syntax, is_syntax(&line.text), "{line:?}");
            assert!(!line.text.contains("hidden") && !line.detail.contains("hidden"), "{line:?}");
        }
    }
}

proptest! {
    #[test]
    fn damaged_files_are_imported_or_refused_at_one_of_their_lines(
        // The names in an ldirectord.cf would be looked up.
        sample in prop::sample::select(&SAMPLES[..4]),
        edits in prop::collection::vec((any::<prop::sample::Index>(), any::<prop::sample::Index>(), "[ -~é\n]{0,4}", any::<bool>()), 1..5),
    ) {
        let mut texts: Vec<String> = sample.iter().map(|text| (*text).to_owned()).collect();
        for (file, word, noise, replaces) in edits {
            let text = file.get_mut(&mut texts);
            let mut words: Vec<String> = text.split_inclusive([' ', '"', '\n']).map(str::to_owned).collect();
            let word = word.get_mut(&mut words);
            *word = if replaces { noise + " " } else { noise + word };
            *text = words.concat();
        }
        match import(&texts.iter().map(String::as_str).collect::<Vec<_>>()) {
            Ok(import) => {
                let ids: Vec<_> = import.config.statements.iter().map(config::Statement::id).collect();
                prop_assert_eq!(ids.iter().collect::<std::collections::BTreeSet<_>>().len(), ids.len());
                for (listing, text) in import.account.files.iter().zip(&texts) {
                    prop_assert_eq!(listing.lines.len(), text.lines().count());
                }
            }
            Err(refusal) => {
                let longest = texts.iter().map(|text| text.lines().count()).max().unwrap_or(0);
                prop_assert!((1..=longest + 1).contains(&refusal.at.line), "{}", refusal);
            }
        }
    }

    #[test]
    fn comments_and_line_endings_do_not_change_the_result(
        sample in prop::sample::select(&SAMPLES[..2]),
        ending in prop::sample::select(&["\r\n", " # a remark\n", "\n\n\t", "  \n"][..]),
    ) {
        let changed: Vec<_> = sample.iter().map(|text| text.replace('\n', ending)).collect();
        let changed = import(&changed.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
        prop_assert_eq!(changed.config.render(), import(sample).unwrap().config.render());
    }
}
