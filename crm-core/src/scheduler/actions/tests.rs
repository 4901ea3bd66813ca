//! What the drawing of a whole plan shows, as Pacemaker draws it.

use crate::cib::parse;
use crate::rules::Moment;
use crate::scheduler::model::Note;
use crate::scheduler::{Input, schedule};
use crate::transition::ActionKind;

/// Some resources, each of which was started on the one node that is up.
fn document(options: &str, resources: &[(&str, &str)], constraints: &str) -> String {
    let text = |per: &dyn Fn(&str, &str) -> String| -> String {
        resources.iter().map(|(id, inside)| per(id, inside)).collect()
    };
    let configured = text(&|id, inside| {
        format!(
            "<primitive id='{id}' class='ocf' provider='heartbeat' type='Dummy'>{inside}</primitive>"
        )
    });
    let recorded = text(&|id, _| {
        let key = "1:1:0:00000000-0000-0000-0000-000000000000";
        format!(
            "<lrm_resource id='{id}' class='ocf' provider='heartbeat' type='Dummy'>\
             <lrm_rsc_op id='{id}_last_0' operation_key='{id}_start_0' operation='start' \
             interval='0' call-id='1' rc-code='0' op-status='0' transition-key='{key}' \
             transition-magic='0:0;{key}'/></lrm_resource>"
        )
    });
    format!(
        "<cib have-quorum='1' crm_feature_set='3.16.1'><configuration><crm_config>\
         <cluster_property_set id='cib-bootstrap-options'>\
         <nvpair id='f' name='stonith-enabled' value='false'/>{options}</cluster_property_set>\
         </crm_config><nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes>\
         <resources>{configured}</resources><constraints>{constraints}</constraints>\
         </configuration><status><node_state id='1' uname='n1' in_ccm='true' crmd='online' \
         join='member' expected='member'><lrm id='1'><lrm_resources>{recorded}</lrm_resources>\
         </lrm></node_state></status></cib>"
    )
}

/// The lines of the drawing that hold some words.
fn drawn(document: &str, all: bool, words: &str) -> Vec<String> {
    let cib = parse(document).unwrap();
    let mut input = Input::new(&cib, Moment { epoch: 10_000, offset: 0 });
    input.all_actions = all;
    let dot = schedule(&input).graph.to_dot(false, all);
    dot.lines().filter(|line| line.contains(words)).map(String::from).collect()
}

#[test]
fn what_waits_for_room_is_drawn_with_everything_only() {
    let demand = "<utilization id='u'><nvpair id='u1' name='cpu' value='1'/></utilization>";
    let balanced = "<nvpair id='p' name='placement-strategy' value='balanced'/>";
    let document = document(balanced, &[("A", demand)], "");
    let mut all = drawn(&document, true, "-> \"A_start_0");
    all.sort();
    assert_eq!(
        all,
        [
            "\"A_stop_0 n1\" -> \"A_start_0 <none>\" [ style = dashed]",
            "\"load_stopped_n1 n1\" -> \"A_start_0 <none>\" [ style = dashed]",
            "\"load_stopped_n2 n2\" -> \"A_start_0 <none>\" [ style = dashed]",
        ]
    );
    assert_eq!(drawn(&document, false, "-> \"A_start_0"), [all[0].clone()]);
}

#[test]
fn what_is_nowhere_is_drawn_where_the_summary_looks_for_it() {
    let moves = |id: &str| {
        format!(
            "<meta_attributes id='{id}-m'><nvpair id='{id}-n' name='allow-migrate' value='true'/></meta_attributes>"
        )
    };
    let order = "<rsc_order id='o' first='A' then='B'/>";
    let document = document("", &[("A", &moves("A")), ("B", &moves("B"))], order);
    assert_eq!(
        drawn(&document, true, "migrate"),
        ["\"A_migrate_from_0 n1\" [ style=dashed color=\"blue\" fontcolor=\"black\"]"]
    );
    assert!(drawn(&document, false, "migrate").is_empty());
}

#[test]
fn both_fencings_come_before_the_word_of_what_they_stopped() {
    // Only then nothing of it can run any more.
    let state = |number: u32| {
        let key = "1:1:0:00000000-0000-0000-0000-000000000000";
        format!(
            "<node_state id='{number}' uname='n{number}'><lrm id='{number}'><lrm_resources>\
             <lrm_resource id='A' class='ocf' provider='heartbeat' type='Dummy'><lrm_rsc_op \
             id='A_last_0' operation_key='A_start_0' operation='start' interval='0' call-id='1' \
             rc-code='0' op-status='0' transition-key='{key}' transition-magic='0:0;{key}'/>\
             </lrm_resource></lrm_resources></lrm></node_state>"
        )
    };
    let document = format!(
        "<cib have-quorum='1' crm_feature_set='3.16.1'><configuration><crm_config/><nodes>\
         <node id='1' uname='n1'/><node id='2' uname='n2'/><node id='3' uname='n3'/></nodes>\
         <resources><primitive id='F' class='stonith' type='x'/>\
         <primitive id='A' class='ocf' provider='heartbeat' type='Dummy'><meta_attributes \
         id='m'><nvpair id='m1' name='notify' value='true'/></meta_attributes></primitive>\
         </resources><constraints/></configuration><status>{}{}<node_state id='3' uname='n3' \
         in_ccm='true' crmd='online' join='member' expected='member'/></status></cib>",
        state(1),
        state(2)
    );
    let mut told = drawn(&document, false, "-> \"A_post_notify_stonith_0\"");
    told.sort();
    assert_eq!(
        told,
        [
            "\"stonith 'reboot' n1\" -> \"A_post_notify_stonith_0\" [ style = bold]",
            "\"stonith 'reboot' n2\" -> \"A_post_notify_stonith_0\" [ style = bold]",
        ]
    );
}

#[test]
fn a_probe_comes_before_the_restarts_that_it_may_lead_to() {
    // Also over an order of two clones, of which only the part that is seen from the second one is
    // replaced by one of the first clone's completion.
    let key = "7:1:0:00000000-0000-0000-0000-000000000001";
    let document = format!(
        "<cib crm_feature_set='3.16.1'><configuration><crm_config>\
         <cluster_property_set id='o'><nvpair id='o1' name='stonith-enabled' value='false'/>\
         </cluster_property_set></crm_config><nodes><node id='1' uname='n1'/></nodes><resources>\
         <clone id='a'><primitive id='A' class='ocf' provider='heartbeat' type='Dummy'/></clone>\
         <clone id='b'><primitive id='B' class='ocf' provider='heartbeat' type='Dummy'/></clone>\
         </resources><constraints>\
         <rsc_colocation id='c' score='INFINITY' rsc='b' with-rsc='a'/>\
         <rsc_order id='d' first='a' then='b'/></constraints></configuration><status>\
         <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member'><lrm id='1'>\
         <lrm_resources><lrm_resource id='B' class='ocf' provider='heartbeat' type='Dummy'>\
         <lrm_rsc_op id='B_last_0' operation_key='B_start_0' operation='start' interval='0' \
         call-id='1' rc-code='0' op-status='0' transition-key='{key}' \
         transition-magic='0:0;{key}'/></lrm_resource></lrm_resources></lrm></node_state>\
         </status></cib>"
    );
    assert_eq!(
        drawn(&document, false, "-> \"B_stop_0 n1\""),
        [
            "\"A:0_monitor_0 n1\" -> \"B_stop_0 n1\" [ style = bold]",
            "\"b_stop_0\" -> \"B_stop_0 n1\" [ style = bold]",
        ]
    );
}

#[test]
fn a_changed_fence_device_looks_at_its_nodes_in_the_order_of_the_buckets() {
    // The node where it runs cannot be unfenced, so all the others are.
    let known = |number: u32| {
        format!(
            "<node_state id='{number}' uname='n{number}' in_ccm='true' crmd='online' \
             join='member'><transient_attributes id='{number}'><instance_attributes id='t{number}'>\
             <nvpair id='t{number}-d' name='#digests-all' value='F:fence_x:0123,'/>\
             </instance_attributes></transient_attributes></node_state>"
        )
    };
    let key = "5:1:0:00000000-0000-0000-0000-000000000001";
    let document = format!(
        "<cib crm_feature_set='3.16.1'><configuration><crm_config/><nodes><node id='2' uname='n2'/>\
         <node id='4' uname='n4'><instance_attributes id='a'><nvpair id='a1' name='maintenance' \
         value='true'/></instance_attributes></node><node id='5' uname='n5'/></nodes><resources>\
         <primitive id='F' class='stonith' type='fence_x'><meta_attributes id='m'><nvpair id='m1' \
         name='provides' value='unfencing'/></meta_attributes><instance_attributes id='p'>\
         <nvpair id='p1' name='ip' value='192.0.2.1'/></instance_attributes></primitive></resources>\
         <constraints/></configuration><status>{}{}<node_state id='4' uname='n4' in_ccm='true' \
         crmd='online' join='member'><transient_attributes id='4'><instance_attributes id='s'>\
         <nvpair id='s1' name='shutdown' value='1'/></instance_attributes></transient_attributes>\
         <lrm id='4'><lrm_resources><lrm_resource id='F' class='stonith' type='fence_x'>\
         <lrm_rsc_op id='F_last_0' operation_key='F_start_0' operation='start' interval='0' \
         call-id='1' rc-code='0' op-status='0' transition-key='{key}' op-digest='4567' \
         transition-magic='0:0;{key}'/></lrm_resource></lrm_resources></lrm></node_state></status>\
         </cib>",
        known(2),
        known(5)
    );
    let cib = parse(&document).unwrap();
    let plan = schedule(&Input::new(&cib, Moment { epoch: 10_000, offset: 0 })).plan;
    let told = plan.run.notes.iter().filter_map(|note| match note {
        Note::Device { node, .. } => Some(&*plan[*node].name),
        _ => None,
    });
    assert_eq!(told.collect::<Vec<_>>(), ["n5", "n2"]);
}

#[test]
fn of_two_instances_that_a_record_may_mean_the_last_is_looked_at_first() {
    // The ids of actions follow the order in which they are asked for.
    let key = "7:1:0:00000000-0000-0000-0000-000000000001";
    let document = format!(
        "<cib crm_feature_set='3.16.1'><configuration><crm_config>\
         <cluster_property_set id='o'><nvpair id='o1' name='stonith-enabled' value='false'/>\
         </cluster_property_set></crm_config><nodes><node id='1' uname='n1'/></nodes><resources>\
         <clone id='a'><meta_attributes id='m'><nvpair id='m1' name='clone-max' value='2'/>\
         </meta_attributes><primitive id='A' class='ocf' provider='heartbeat' type='Dummy'/>\
         </clone></resources><constraints/></configuration><status>\
         <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member'><lrm id='1'>\
         <lrm_resources><lrm_resource id='A:1' class='ocf' provider='heartbeat' type='Other'>\
         <lrm_rsc_op id='A_last_0' operation_key='A_start_0' operation='start' interval='0' \
         call-id='1' rc-code='0' op-status='0' transition-key='{key}' \
         transition-magic='0:0;{key}'/></lrm_resource></lrm_resources></lrm></node_state>\
         </status></cib>"
    );
    let cib = parse(&document).unwrap();
    let graph = schedule(&Input::new(&cib, Moment { epoch: 10_000, offset: 0 })).graph;
    let mut asked: Vec<_> = graph
        .actions()
        .filter(|(_, action)| matches!(action.operation.as_str(), "stop" | "delete"))
        .filter(|(_, action)| action.kind == ActionKind::RscOp)
        .map(|(_, action)| (action.id, action.owner.clone().unwrap_or_default()))
        .collect();
    asked.sort();
    let owners: Vec<&str> = asked.iter().map(|(_, owner)| owner.as_str()).collect();
    assert_eq!(owners, ["A:1", "A:0", "A:0"]);
}

/// Pacemaker 3.0.2 does not fence it, and makes a transition that has no end (N-24).
#[test]
fn without_quorum_an_unclean_remote_node_is_fenced_if_its_connection_is_up_here() {
    let document = "<cib validate-with='pacemaker-4.0' crm_feature_set='3.20.5' admin_epoch='0' epoch='1' num_updates='0' have-quorum='0' dc-uuid='1'>
      <configuration><crm_config/>
        <nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes>
        <resources>
          <primitive id='device' class='stonith' type='fence_xvm'/>
          <primitive id='far' class='ocf' provider='pacemaker' type='remote'/>
          <primitive id='web' class='ocf' provider='heartbeat' type='Dummy'>
            <operations><op id='m' name='monitor' interval='10s' on-fail='fence'/></operations>
          </primitive>
        </resources><constraints/>
      </configuration>
      <status>
        <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'>
          <lrm id='1'><lrm_resources><lrm_resource id='far' class='ocf' provider='pacemaker' type='remote'>
            <lrm_rsc_op id='far_last_0' operation='start' interval='0' call-id='1' rc-code='0' op-status='0' transition-key='1:1:0:x'/>
          </lrm_resource></lrm_resources></lrm>
        </node_state>
        <node_state id='2' uname='n2' in_ccm='false' crmd='offline' join='down' expected='down'/>
        <node_state id='far' uname='far' remote_node='true' in_ccm='true'>
          <lrm id='far'><lrm_resources><lrm_resource id='web' class='ocf' provider='heartbeat' type='Dummy'>
            <lrm_rsc_op id='web_last_0' operation='start' interval='0' call-id='1' rc-code='0' op-status='0' transition-key='1:1:0:x'/>
            <lrm_rsc_op id='web_last_failure_0' operation='monitor' interval='10000' call-id='2' rc-code='1' op-status='0' transition-key='1:1:0:x'/>
          </lrm_resource></lrm_resources></lrm>
        </node_state>
      </status>
    </cib>";
    assert!(!drawn(document, false, "stonith 'reboot' far").is_empty());
}
