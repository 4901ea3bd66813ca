use crm_api::proto::Event;
use crm_api::proto::{Revision, StateReply};
use crm_client::overview::*;
use crm_client::plan::{Step, StepState};
use crm_client::problems::{Code, Daemon};
use crm_core::cib::parse;

use super::*;

const CIB: &str = r#"<cib validate-with="pacemaker-3.9" have-quorum="1" dc-uuid="1" epoch="1" num_updates="0" admin_epoch="0">
<configuration>
 <crm_config><cluster_property_set id="o">
  <nvpair id="o1" name="cluster-name" value="shop"/>
  <nvpair id="o2" name="stonith-enabled" value="true"/>
 </cluster_property_set></crm_config>
 <nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
 <resources>
  <group id="web">
   <primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2"/>
   <primitive id="page" class="ocf" provider="heartbeat" type="nginx"/>
  </group>
  <primitive id="db" class="ocf" provider="heartbeat" type="Dummy"/>
  <primitive id="power" class="stonith" type="fence_lab"/>
  <primitive id="off" class="ocf" provider="heartbeat" type="Dummy">
   <meta_attributes id="m"><nvpair id="m1" name="target-role" value="Stopped"/></meta_attributes>
  </primitive>
 </resources>
 <constraints>
  <rsc_location id="cli-ban-web-on-n2" rsc="web" node="n2" score="-INFINITY"/>
  <rsc_location id="no1" rsc="db" node="n1" score="-INFINITY"/>
 </constraints>
</configuration>
<status>
 <node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member">
  <lrm id="1"><lrm_resources>
   <lrm_resource id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
    <lrm_rsc_op id="vip_last_0" operation_key="vip_start_0" operation="start" interval="0" call-id="5" rc-code="0" op-status="0" last-rc-change="1000" exec-time="34" transition-magic="0:0;4:1:0:x" transition-key="4:1:0:x"/>
   </lrm_resource>
   <lrm_resource id="page" class="ocf" provider="heartbeat" type="nginx">
    <lrm_rsc_op id="page_last_0" operation_key="page_start_0" operation="start" interval="0" call-id="6" rc-code="-1" op-status="-1" last-rc-change="1010" transition-magic="-1:193;5:1:0:x" transition-key="5:1:0:x"/>
   </lrm_resource>
  </lrm_resources></lrm>
 </node_state>
 <node_state id="2" uname="n2" in_ccm="false" crmd="offline" join="down" expected="member"/>
</status></cib>"#;

fn daemon(state: StateReply) -> Option<Daemon> {
    let state = StateReply { quorate: true, dc: "n1".into(), ..state };
    Some(Daemon { observed: Default::default(), reply: Ok(state), conf: String::new() })
}

fn of(text: &str) -> Overview {
    overview(&parse(text).unwrap(), &Seen::default(), 1060)
}

#[test]
fn protected_services_show_the_age_of_their_failover_tests() {
    let status = |times: [Option<i64>; 2]| {
        let mut overview = of(CIB);
        overview.services.retain(|service| ["web", "db"].contains(&service.name.as_str()));
        for (service, time) in overview.services.iter_mut().zip(times) {
            service.serving = crm_client::service::Serving::Up;
            service.protected = Some(true);
            service.evidence.failover_tested_at = time;
        }
        text(&overview, Look { fancy: false, width: None })
    };

    assert!(status([Some(1000), None]).contains("\n  failover last tested 1m00s ago\n"));
    assert!(status([Some(1000), Some(460)]).contains(" tested 1m00s to 10m00s ago\n"));
    assert!(!status([None, None]).contains("last tested"));
}

#[test]
fn trouble_stands_first_and_unclean_has_its_reason() {
    let overview = of(CIB);
    let plain = text(&overview, Look { fancy: false, width: None });
    let at = |what: &str| plain.find(what).unwrap_or_else(|| panic!("{what} not in\n{plain}"));
    assert!(at("Problems:") < at("Nodes:") && at("Nodes:") < at("Resources:"), "{plain}");
    assert!(at("db does not run: ") < at("Nodes:"));
    for line in plain.lines().filter(|l| l.contains("UNCLEAN")) {
        assert!(line.contains(": contact with it was lost"), "no reason: {line}");
    }
    assert!(plain.contains("n2 is UNCLEAN: "), "{plain}");
    // What is meant to be down is no trouble.
    assert!(!overview.troubles.iter().any(|t| t.text.starts_with("off ")), "{overview:?}");
    assert!(plain.contains("web may not run on n2 (cli-ban-web-on-n2)"), "{plain}");
    assert!(plain.lines().any(|l| l.contains(" web ") && l.contains("banned from n2")), "{plain}");
    assert!(!plain.contains('\x1b'));
}

#[test]
fn resources_say_where_and_since_when() {
    let overview = of(CIB);
    let vip = overview.resources.iter().find(|r| r.name == "vip").unwrap();
    let place = Place {
        node: "n1".into(),
        role: "Started",
        unclean: false,
        since: Some(1000),
        found: false,
    };
    assert_eq!((vip.depth, &vip.places), (1, &vec![place]));
    let page = overview.resources.iter().find(|r| r.name == "page").unwrap();
    assert_eq!(page.state, "starting", "{overview:?}");
    assert_eq!(overview.recent[0].text, "start vip: ok (34ms)");
    let running: Vec<&Step> =
        overview.plan.steps.iter().filter(|s| s.state == StepState::Running).collect();
    assert_eq!(running.len(), 1, "{:?}", overview.plan);
    assert_eq!(running[0].text, "start page on n1");
    assert!(overview.plan.steps.iter().any(|s| s.text.starts_with("fence n2")));
}

#[test]
fn what_was_found_running_is_older_than_that() {
    let vip = |text: &str| {
        let plain = super::text(&of(text), Look { fancy: false, width: None });
        plain.lines().find(|l| l.trim_start().starts_with("vip ")).unwrap().to_string()
    };
    assert!(vip(CIB).contains(" 1m00s "), "{}", vip(CIB));
    let probed = CIB.replace(
        "operation=\"start\" interval=\"0\" call-id=\"5\"",
        "operation=\"monitor\" interval=\"0\" call-id=\"5\"",
    );
    assert!(vip(&probed).contains(" >1m00s "), "{}", vip(&probed));
}

#[test]
fn a_ban_by_rule_names_the_node_until_it_has_expired() {
    let text = r##"<cib><configuration><constraints>
      <rsc_location id="cli-ban-db-on-n1" rsc="db"><rule id="r" score="-INFINITY" boolean-op="and">
       <expression id="e" attribute="#uname" operation="eq" value="n1" type="string"/>
       <date_expression id="d" operation="lt" end="1970-01-01 00:20:00Z"/>
      </rule></rsc_location></constraints></configuration></cib>"##;
    let cib = parse(text).unwrap();
    let left = leftovers(&cib, 1060);
    assert_eq!((left.len(), left[0].node.as_str(), left[0].forbids), (1, "n1", true));
    assert_eq!(left[0].until, Some(1200));
    assert_eq!(leftovers(&cib, 1300), []);
}

/// Both nodes are there, and everything that should runs.
fn calm() -> String {
    let started = |id: &str, class: &str, kind: &str, call: u32| {
        format!(
            "<lrm_resource id='{id}' {class} type='{kind}'><lrm_rsc_op id='{id}_last_0' \
             operation_key='{id}_start_0' operation='start' interval='0' call-id='{call}' rc-code='0' \
             op-status='0' last-rc-change='1000' transition-magic='0:0;{call}:1:0:x' \
             transition-key='{call}:1:0:x'/></lrm_resource>"
        )
    };
    let ocf = "class='ocf' provider='heartbeat'";
    let one = started("vip", ocf, "IPaddr2", 5) + &started("page", ocf, "nginx", 6);
    let two = started("db", ocf, "Dummy", 7) + &started("power", "class='stonith'", "fence_lab", 8);
    let state = |id: u32, histories: &str| {
        format!(
            "<node_state id='{id}' uname='n{id}' in_ccm='true' crmd='online' join='member' \
             expected='member'><lrm id='{id}'><lrm_resources>{histories}</lrm_resources></lrm>\
             </node_state>"
        )
    };
    let (configuration, _) = CIB.split_once("<status>").unwrap();
    format!("{configuration}<status>{}{}</status></cib>", state(1, &one), state(2, &two))
}

#[test]
fn the_overview_names_who_asked_for_a_move_and_what_is_on_trial() {
    use crm_api::proto::{CommitTrial, Revision, StateReply, Version};
    let asked = |author: &str, time_ms, objects: &str| Revision {
        author: author.into(),
        time_ms,
        objects: vec![objects.into()],
        ..Revision::default()
    };
    let trial = CommitTrial {
        is_watched: false,
        version: Some(Version { epoch: 12, ..Version::default() }),
        author: "root".into(),
        node: "n2".into(),
        left_ms: 90_400,
    };
    let seen = Seen {
        revisions: vec![
            asked("eve", 1_050_000, "+db"),
            asked("bob", 1_000_000, "+cli-ban-web-on-n2"),
            asked("eve", 900_000, "+cli-ban-web-on-n2"),
        ],
        daemon: daemon(StateReply { trials: vec![trial], ..StateReply::default() }),
        ..Seen::default()
    };
    let overview = overview(&parse(CIB).unwrap(), &seen, 1060);
    let plain = text(&overview, Look { fancy: false, width: None });
    assert!(plain.contains("asked for 1m00s ago by bob"), "{plain}");
    assert!(plain.contains("revision 12 of the configuration, by root on n2"), "{plain}");
    assert!(plain.contains("rolled back in 1m30s"), "{plain}");
}

#[test]
fn a_cluster_without_trouble_says_so() {
    let overview = of(&calm());
    assert_eq!(overview.troubles, []);
    let plain = text(&overview, Look { fancy: false, width: None });
    assert!(plain.lines().nth(1) == Some("No problems."), "{plain}");
}

/// What makes a calm cluster one in trouble; each has to say what comes next.
#[test]
fn nothing_that_matters_is_called_no_trouble() {
    let node = |text: &str| {
        text.replace(
            "id='2' uname='n2' in_ccm='true' crmd='online' join='member' expected='member'",
            "id='2' uname='n2' in_ccm='false' crmd='offline' join='down' expected='down'",
        )
    };
    type Change<'a> = &'a dyn Fn(&str) -> String;
    let cases: [(&str, Change<'_>); 5] = [
        ("n2 is ", &node),
        ("fencing is off", &|t| {
            t.replace("stonith-enabled\" value=\"true", "stonith-enabled\" value=\"false")
        }),
        ("no quorum", &|t| t.replace("have-quorum=\"1\"", "have-quorum=\"0\"")),
        ("db is being probed on n1", &|t| {
            t.replace("'db_start_0' operation='start'", "'db_stop_0' operation='stop'")
        }),
        ("vip 10s-interval monitor", &|t| {
            t.replace(
                "<lrm_rsc_op id='vip_last_0'",
                "<lrm_rsc_op id='vip_last_failure_0' operation_key='vip_monitor_10000' \
                 operation='monitor' interval='10000' call-id='9' rc-code='7' op-status='0' \
                 last-rc-change='1020' transition-magic='0:7;9:1:0:x' transition-key='9:1:0:x'/>\
                 <lrm_rsc_op id='vip_last_0'",
            )
        }),
    ];
    for (expected, change) in cases {
        let text = change(&calm());
        assert_ne!(text, calm(), "{expected}");
        let troubles = of(&text).troubles;
        let found = troubles.iter().find(|t| t.text.contains(expected));
        let found = found.unwrap_or_else(|| panic!("{expected}: {troubles:#?}"));
        assert!(found.help().contains("crm "), "{expected}");
    }
}

#[test]
fn a_clock_that_is_ahead_is_told_of_a_running_cluster() {
    let cib = parse(&calm().replace("last-rc-change='1000'", "last-rc-change='1100'")).unwrap();
    let seen = Seen { daemon: daemon(StateReply::default()), ..Seen::default() };
    let troubles = overview(&cib, &seen, 1060).troubles;
    assert!(troubles.iter().any(|t| t.text.contains("clock of n1 is ahead")), "{troubles:#?}");
}

#[test]
fn on_a_terminal_no_line_is_wider_than_it() {
    let fancy = text(&of(CIB), Look { fancy: true, width: Some(60) });
    assert!(fancy.contains('\x1b'));
    let tables = fancy.lines().filter(|l| l.contains('─'));
    assert!(tables.clone().count() > 0);
    for line in tables {
        assert!(line.chars().count() <= 60, "{line}");
    }
}

#[test]
fn a_node_that_joined_twice_and_never_left_is_there_for_longer() {
    let joined = |time: u64, node: &str, action: &str| Event {
        time_ms: time * 1000,
        node: node.into(),
        action: action.into(),
        ..Event::default()
    };
    let there = Event::JOINED;
    let mut seen = Seen { joined: vec![joined(1000, "n1", there)], ..Seen::default() };
    let since = |seen: &Seen| {
        let overview = overview(&parse(CIB).unwrap(), seen, 1060);
        text::node_since(&overview.nodes[0], 1060)
    };
    assert_eq!(since(&seen), "1m00s");
    seen.joined.push(joined(1050, "n1", there));
    assert_eq!(since(&seen), ">10s");
    seen.joined.extend([joined(1052, "n1", ""), joined(1055, "n1", there)]);
    assert_eq!(since(&seen), "5s");
}

fn line_of(overview: &Overview, name: &str) -> String {
    let plain = text(overview, Look { fancy: false, width: None });
    let line = plain.lines().find(|line| line.split_whitespace().next() == Some(name));
    line.unwrap_or_else(|| panic!("no {name} in\n{plain}")).to_string()
}

#[test]
fn a_resource_on_an_unclean_node_is_not_shown_as_started() {
    let overview = of(&calm().replace("uname='n1' in_ccm='true'", "uname='n1' in_ccm='false'"));
    for name in ["web", "vip", "page"] {
        assert!(line_of(&overview, name).contains(" UNCLEAN "), "{}", line_of(&overview, name));
    }
    assert!(line_of(&overview, "db").contains(" Started "));
}

#[test]
fn standby_is_dated_by_its_commit_and_not_by_the_join() {
    let standby = "<node id=\"2\" uname=\"n2\"><instance_attributes id='a'>\
                   <nvpair id='s' name='standby' value='on'/></instance_attributes></node>";
    let cib = parse(&calm().replace("<node id=\"2\" uname=\"n2\"/>", standby)).unwrap();
    let commit = |time_ms, command: &str| Revision {
        time_ms,
        command: command.into(),
        objects: vec!["~n2".into()],
        ..Revision::default()
    };
    let joined = Event { time_ms: 100_000, node: "n2".into(), ..Event::default() };
    let seen = Seen {
        joined: vec![joined],
        revisions: vec![
            commit(1_058_000, "node attribute n2 set rack 4"),
            commit(1_055_000, "node standby n2"),
        ],
        ..Seen::default()
    };
    assert_eq!(overview(&cib, &seen, 1060).nodes[1].since, Some(1055));
}

#[test]
fn versions_are_shown_while_they_differ() {
    let with = |other: &str| {
        let member = |name: &str, version: &str| crm_api::proto::Member {
            name: name.into(),
            online: true,
            daemon_version: version.into(),
            ..Default::default()
        };
        let members = vec![member("n1", "7.1.0"), member("n2", other)];
        let seen = Seen {
            daemon: daemon(StateReply { members, ..Default::default() }),
            ..Seen::default()
        };
        overview(&parse(&calm()).unwrap(), &seen, 1060)
    };
    let mixed = with("7.0.0");
    assert!(line_of(&mixed, "n1").contains(" 7.1.0 ") && line_of(&mixed, "n2").contains(" 7.0.0 "));
    assert_eq!(
        mixed.troubles,
        with("7.1.0").troubles,
        "an upgrade continues only while the cluster is healthy"
    );
    assert!(!line_of(&with("7.1.0"), "n1").contains("7.1.0"));
}

#[test]
fn no_start_or_stop_is_announced_before_the_probes_have_returned() {
    // After a restart of its daemon, n1 has reported `page` but not yet `vip`.
    let text = calm();
    let from = text.find("<lrm_resource id='vip'").unwrap();
    let to = text.find("<lrm_resource id='page'").unwrap();
    let overview = of(&format!("{}{}", &text[..from], &text[to..]));
    assert_eq!(overview.troubles[0].code, Code::ResourceProbing, "{:?}", overview.troubles);
    assert!(overview.plan.steps.iter().any(|step| step.text == "probe vip on n1"));
    assert!(
        overview.plan.steps.iter().all(|s| s.text.starts_with("probe ")),
        "{:?}",
        overview.plan
    );
}
