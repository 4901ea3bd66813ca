use crm_core::cib::parse;

use super::*;
use crate::access::FileAccess;

const MEMBER: &str = "in_ccm='true' crmd='online' join='member' expected='member'";

fn why(cib: &str, name: &str, of_node: bool) -> Result<String, Error> {
    let cib = Snapshot::new(parse(cib).unwrap());
    let predictor = Predictor::new(&mut FileAccess::in_memory(Element::clone(&cib)), &cib)?;
    Ok(predictor.why(name, None, of_node)?.text)
}

/// Two nodes, with an application on a promoted database; `dba` may read and write only the database.
fn stack() -> Element {
    let primitive =
        |id: &str| format!("<primitive id='{id}' class='ocf' provider='heartbeat' type='Dummy'/>");
    let [db, fs, app] = ["db", "fs", "app"].map(primitive);
    let read = |(n, path)| format!("<acl_permission id='p{n}' kind='read' xpath='/cib/{path}'/>");
    let reads: String = (0..)
        .zip(["status", "configuration/nodes", "configuration/crm_config"])
        .map(read)
        .collect();
    let text = format!(
        "<cib validate-with='pacemaker-3.9' crm_feature_set='3.16.2' have-quorum='1' dc-uuid='1'><configuration>\
         <crm_config><cluster_property_set id='o'><nvpair id='acl' name='enable-acl' value='true'/>\
         </cluster_property_set></crm_config><nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes>\
         <resources><primitive id='power' class='stonith' type='fence_x'/><clone id='dbs'><meta_attributes id='m'>\
         <nvpair id='promotable' name='promotable' value='true'/></meta_attributes>{db}</clone>\
         <group id='svc'>{fs}{app}</group></resources><constraints>\
         <rsc_colocation id='with' rsc='svc' with-rsc='dbs' with-rsc-role='Promoted' score='INFINITY'/></constraints>\
         <acls><acl_role id='r'><acl_permission id='w' kind='write' reference='dbs'/>{reads}</acl_role>\
         <acl_target id='dba'><role id='r'/></acl_target></acls></configuration><status>\
         <node_state id='1' uname='n1' {MEMBER}/><node_state id='2' uname='n2' {MEMBER}/></status></cib>"
    );
    let cib = Snapshot::new(parse(&text).unwrap());
    Predictor::new(&mut FileAccess::in_memory(Element::clone(&cib)), &cib)
        .unwrap()
        .settled(&cib)
        .unwrap()
}

fn with_meta(cib: &Element, name: &str, value: &str) -> Element {
    let mut changed = cib.clone();
    let pair = Element::new("nvpair").with("id", name).with("name", name).with("value", value);
    changed.child_or_insert("configuration").find_id_mut("m").unwrap().push(pair);
    changed
}

fn as_dba() -> (FileAccess, Snapshot) {
    let mut access = FileAccess::in_memory(stack());
    access.act_as("dba");
    let seen = Snapshot::new(access.cib().unwrap());
    (access, seen)
}

#[test]
fn a_user_with_access_control_lists_learns_what_a_stop_takes_down() {
    let (mut access, seen) = as_dba();
    let predictor = Predictor::new(&mut access, &seen).unwrap();
    let outlook = predictor.change(&with_meta(&seen, "target-role", "Stopped"), &[]).unwrap();
    let effects: Vec<_> =
        outlook.effects.iter().map(|it| format!("{} {}", it.action, it.subject)).collect();
    assert_eq!(effects, ["stop db:0", "stop db:1", "stop 2 resources that you may not see"]);
    let all = serde_json::to_string(&outlook).unwrap();
    assert!(["svc", "app", "power", "with'"].iter().all(|hidden| !all.contains(hidden)), "{all}");
    assert!(
        predictor.change(&seen, &[]).unwrap().is_empty()
            && predictor.why("app", None, false).is_err()
    );
}

#[test]
fn hidden_resources_are_no_problem_and_no_plan() {
    let (mut access, seen) = as_dba();
    let overview = crate::Client::new(&mut access).overview().unwrap();
    assert!(overview.troubles.is_empty() && overview.plan.steps.is_empty(), "{overview:?}");
    let blind =
        crate::problems::Assessment::for_user(&seen, crate::access::Sight::Part, None, now());
    assert!(blind.problems.is_empty() && blind.schedule.graph.is_empty(), "{:?}", blind.problems);
}

#[test]
fn without_the_whole_cib_nothing_is_called_harmless() {
    let (mut access, seen) = as_dba();
    let predictor = Predictor {
        whole: None,
        filter: Filter::Blind,
        ..Predictor::new(&mut access, &seen).unwrap()
    };
    let outlook = predictor.change(&seen, &[]).unwrap();
    assert!(
        outlook.disturbs()
            && outlook.text(false).starts_with("  unknown\n\nNote: Access control lists")
    );
}

#[test]
fn the_explanation_of_a_clone_begins_with_its_missing_promotion() {
    let ban = "<rsc_location id='never' rsc='dbs' role='Promoted' score='-INFINITY' node='n1'/>";
    let bans = format!("{ban}{}</constraints>", ban.replace("never", "nor").replace("n1", "n2"));
    let cib = Snapshot::new(parse(&stack().to_string().replace("</constraints>", &bans)).unwrap());
    let settled =
        Predictor::new(&mut FileAccess::in_memory(stack()), &cib).unwrap().settled(&cib).unwrap();
    let text = why(&settled.to_string(), "dbs", false).unwrap();
    assert!(text.starts_with("dbs has no promoted instance"), "{text}");
    assert!(text.lines().nth(1).unwrap().contains("'never'"), "{text}");
}

#[test]
fn what_is_in_a_clone_is_explained_by_its_own_name() {
    let cib = stack().to_string();
    for name in ["dbs", "db"] {
        assert!(why(&cib, name, false).unwrap().starts_with("dbs: "), "{name}");
    }
    assert!(why(&cib, "e", false).is_err() && why(&cib, "db", true).is_err());
}

#[test]
fn nothing_is_said_to_start_on_a_remote_node_that_does_not_answer() {
    let text = format!(
        "<cib validate-with='pacemaker-3.9' have-quorum='1'><configuration><crm_config>\
         <cluster_property_set id='p'><nvpair id='f' name='stonith-enabled' value='false'/>\
         </cluster_property_set></crm_config><nodes><node id='1' uname='n1'/></nodes><resources>\
         <primitive id='r1' class='ocf' provider='pacemaker' type='remote'/>\
         <primitive id='d' class='ocf' provider='heartbeat' type='Dummy'/></resources><constraints>\
         <rsc_location id='l' rsc='d' node='r1' score='100'/></constraints></configuration><status>\
         <node_state id='1' uname='n1' {MEMBER}/>\
         <node_state id='r1' uname='r1' remote_node='true' connection_state='fenced' awaited='true'/></status></cib>"
    );
    let verdict = |text: &str| why(text, "d", false).unwrap().lines().next().unwrap().to_string();
    assert!(verdict(&text).contains("n1"), "{}", verdict(&text));
    assert!(verdict(&text.replace(" awaited='true'", "")).contains("r1"));
    assert!(why(&text, "r1", false).unwrap().contains("The plan for then"));
    let cib = Snapshot::new(parse(&text).unwrap());
    let predictor = Predictor::new(&mut FileAccess::in_memory(Element::clone(&cib)), &cib).unwrap();
    let after = predictor
        .events(&Question { nodes_up: vec!["r1".into()], ..Question::default() })
        .unwrap()
        .after;
    assert!(after.iter().any(|place| place.primitive == "d" && place.nodes == ["r1"]), "{after:?}");
}

#[test]
fn a_changed_agent_restarts_its_group_once() {
    let cib = Snapshot::new(stack());
    let mut changed = Element::clone(&cib);
    let primitive = changed.child_or_insert("configuration").find_id_mut("fs").unwrap();
    primitive.set_attr("type", "Delay");

    let predictor = Predictor::new(&mut FileAccess::in_memory(Element::clone(&cib)), &cib).unwrap();
    let effects = predictor.change(&changed, &[]).unwrap().effects;

    let lines = effects.iter().map(|effect| format!("{} {}", effect.action, effect.subject));
    assert_eq!(Vec::from_iter(lines), ["restart fs", "restart app"]);
}
