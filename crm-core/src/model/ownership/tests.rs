use super::*;
use crate::cib::{parse, restart};

fn set(tag: &str, id: &str, pairs: &str) -> String {
    let pair = |(name, value)| format!("<nvpair id='{id}-{name}' name='{name}' value='{value}'/>");
    let pairs: String = pairs.split(' ').filter_map(|it| it.split_once('=')).map(pair).collect();
    if pairs.is_empty() { pairs } else { format!("<{tag} id='{id}'>{pairs}</{tag}>") }
}

/// The resource `db` with this agent, and the pairs of the properties, the node and the resource.
fn configuration(agent: &str, [properties, node, meta]: [&str; 3], constraint: &str) -> Element {
    let (properties, node) =
        (set("cluster_property_set", "p", properties), set("instance_attributes", "n", node));
    let meta = set("meta_attributes", "m", meta);
    let resource = format!("<primitive id='db' class='ocf' type='{agent}'>{meta}</primitive>");
    let resource = if agent.is_empty() { "" } else { &resource };
    let location =
        format!("<rsc_location id='{constraint}' rsc='db' node='n1' score='-INFINITY'/>");
    let location = if constraint.is_empty() { "" } else { &location };
    let text = format!(
        "<configuration><crm_config>{properties}</crm_config><nodes><node id='1' uname='n1'>{node}</node></nodes>\
         <resources>{resource}</resources><constraints>{location}</constraints></configuration>"
    );
    parse(&text).unwrap()
}

#[test]
fn the_record_of_a_database_outlives_it_and_wins_when_it_returns() {
    let with = |record: &str, resource: &str| {
        let text = format!(
            "<configuration><crm_config><cluster_property_set id='mysql_replication'><nvpair id='r' name='db-primary' \
             value='{record}'/></cluster_property_set></crm_config><resources>{resource}</resources></configuration>"
        );
        parse(&text).unwrap()
    };
    let db = "<primitive id='db' type='mysql'/>";
    for (before, after) in [(db, ""), ("", ""), ("", db)] {
        let mut wanted = with("n1 async 1", after);
        keep_records(&with("n1 demoted 1", before), &mut wanted);
        assert_eq!(wanted, with("n1 demoted 1", after));
    }
}

#[test]
fn the_constraint_of_a_handler_follows_a_renamed_clone() {
    let with = |clone: &str, is_fenced: bool| {
        let constraint =
            format!("<rsc_location id='drbd-fence-by-handler-r0-{clone}' rsc='{clone}'/>");
        let text = format!(
            "<configuration><resources><clone id='{clone}'><primitive id='r0'/></clone></resources>\
             <constraints>{}</constraints></configuration>",
            if is_fenced { &constraint } else { "" }
        );
        parse(&text).unwrap()
    };
    let mut wanted = with("new", false);
    keep_records(&with("old", true), &mut wanted);
    assert_eq!(wanted, with("new", true));
}

#[test]
fn a_record_is_neither_removed_nor_rewound_nor_brought_back() {
    for (agent, new, old, constraint) in [
        ("mysql", ["a=1 db-primary=n2 b=2", "", ""], ["a=1 db-primary=n1 b=2", "", ""], ""),
        ("mysql", ["db_REPL_INFO=n2", "", ""], ["db_REPL_INFO=n1", "", ""], ""),
        ("pgsql", ["", "db-data-status=DISCONNECT", ""], ["", "db-data-status=LATEST", ""], ""),
        ("pgsqlms", ["", "master-db=-1", ""], ["", "master-db=1001", ""], ""),
        (
            "SAPHanaController",
            ["hana_x_site=SFAIL", "lpa_x_lpt=10", ""],
            ["hana_x_site=SOK", "lpa_x_lpt=30", ""],
            "",
        ),
        ("drbd", [""; 3], [""; 3], "drbd-fence-by-handler-r0-db"),
    ] {
        let (current, old) = (configuration(agent, new, constraint), configuration(agent, old, ""));
        let mut without = current.clone();
        remove(&mut without, &[Kind::Record]);
        assert_ne!(without, current, "{agent}");
        for (in_force, mut wanted) in
            [(&current, old), (&current, without.clone()), (&without, current.clone())]
        {
            keep_records(in_force, &mut wanted);
            assert_eq!(wanted.to_string(), in_force.to_string());
        }
    }
}

#[test]
fn a_record_ends_with_its_resource_and_comes_with_a_new_one() {
    let (with, without) =
        (configuration("mysql", ["db-primary=n2", "", ""], ""), configuration("", [""; 3], ""));
    let unrelated =
        [["db-primary=n1", "", ""], [""; 3]].map(|pairs| configuration("Dummy", pairs, ""));
    for (current, given) in [(&with, &without), (&without, &with), (&unrelated[0], &unrelated[1])] {
        let mut wanted = given.clone();
        assert_eq!((keep_records(current, &mut wanted), &wanted), (Vec::new(), given));
    }
}

#[test]
fn a_finished_restart_is_not_requested_again() {
    let current = configuration("Dummy", [""; 3], "");
    let mut wanted = current.clone();
    restart::request(wanted.find_id_mut("db").unwrap());
    restart::request_on(&mut wanted, "db", "n1");
    keep_records(&current, &mut wanted);
    assert_eq!(wanted, current);
}

#[test]
fn a_hold_prevails_and_its_release_only_fills_a_gap() {
    let held =
        ["maintenance-mode=true dc-version=1 a=1", "standby=on", "priority=1 target-role=Stopped"];
    let released = [
        "maintenance-mode=false dc-version=1 a=1",
        "standby=off",
        "priority=1 target-role=Started",
    ];
    let silent = ["a=1", "", "priority=1"];
    for (current, given, expected, listed) in [
        (held, silent, held, 3),
        (held, released, held, 3),
        (released, silent, released, 0),
        (released, held, held, 0),
    ] {
        let [current, mut wanted, expected] =
            [current, given, expected].map(|it| configuration("Dummy", it, ""));
        assert_eq!(keep_holds_and_records(&current, &mut wanted).len(), listed);
        assert_eq!(wanted.to_string(), expected.to_string());
    }
    let [current, mut wanted] =
        ["cli-ban-db-on-n1", ""].map(|id| configuration("Dummy", silent, id));
    assert_eq!(keep_holds_and_records(&current, &mut wanted), ["location cli-ban-db-on-n1"]);
    assert_eq!(wanted, current);
}

#[test]
fn a_resource_that_leaves_a_stopped_group_stays_stopped() {
    let with = |resources: &str| {
        parse(&format!("<configuration><resources>{resources}</resources></configuration>"))
            .unwrap()
    };
    let stopped = set("meta_attributes", "m", "target-role=Stopped");
    let started = set("meta_attributes", "s", "target-role=Started");
    let [a, b] = ["<primitive id='a' type='A'/>", "<primitive id='b' type='B'/>"];
    let current = with(&format!("<group id='g'>{stopped}{a}{b}</group>"));

    for (resources, members) in [
        (format!("{a}{b}"), &["a", "b"][..]),
        (format!("<group id='g'>{stopped}{a}</group>{b}"), &["b"]),
        (format!("{a}<primitive id='b' type='B'>{started}</primitive>"), &["a"]),
        (format!("<group id='other'>{a}{b}</group>"), &[]),
    ] {
        let mut wanted = with(&resources);
        let holds = members.iter().map(|member| format!("target-role=Stopped of {member}"));

        assert_eq!(pass_holds_to_former_members(&current, &mut wanted), Vec::from_iter(holds));
        assert!(pass_holds_to_former_members(&current, &mut wanted).is_empty(), "{resources}");
    }
}

#[test]
fn the_members_of_a_dissolved_group_inherit_its_ban() {
    let members = "<primitive id='a' type='A'/><primitive id='b' type='B'/>";
    let ban = |id: &str| {
        format!(
            "<rsc_location id='cli-ban-{id}-on-n1' rsc='{id}'><rule id='cli-ban-{id}-on-n1-rule-0'/></rsc_location>"
        )
    };
    let with = |resources: &str, bans: String| {
        let text = format!(
            "<configuration><resources>{resources}</resources><constraints>{bans}</constraints></configuration>"
        );
        parse(&text).unwrap()
    };
    let mut wanted = with(members, String::new());
    let kept = keep_holds_and_records(
        &with(&format!("<group id='g'>{members}</group>"), ban("g")),
        &mut wanted,
    );
    assert_eq!(kept, ["location cli-ban-a-on-n1", "location cli-ban-b-on-n1"]);
    assert_eq!(wanted, with(members, ban("b") + &ban("a")));
}
