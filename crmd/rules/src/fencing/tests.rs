use super::*;
use crm_core::cib::parse;

fn cib(constraints: &str, topology: &str) -> Element {
    parse(&format!(
        "<cib><configuration><resources>\
         <clone id='c'><primitive id='a' class='stonith' type='external/demo'/></clone>\
         <primitive id='b' class='stonith' type='fence_x'><instance_attributes id='i'>\
         <nvpair id='i1' name='pcmk_host_list' value='n2'/>\
         <nvpair id='i2' name='pcmk_delay_base' value='n1:1s;n2:2s'/>\
         </instance_attributes></primitive>\
         <primitive id='off' class='stonith' type='x'><meta_attributes id='m'>\
         <nvpair id='m1' name='target-role' value='Stopped'/></meta_attributes></primitive>\
         </resources><constraints>{constraints}</constraints>{topology}</configuration>\
         <status><node_state id='3'><lrm id='3'><lrm_resources><lrm_resource id='a'>\
         <lrm_rsc_op id='a_last_0' operation='start' rc-code='0'/></lrm_resource>\
         </lrm_resources></lrm></node_state></status></cib>"
    ))
    .unwrap()
}

fn members() -> BTreeMap<NodeId, String> {
    [1, 3].into_iter().map(|n| (NodeId(n), format!("n{n}"))).collect()
}

fn ask(cib: &Element, target: &str, action: &str) -> Vec<Vec<Step>> {
    attempts(cib, &wanted(target, action, &members()))
}

fn wanted<'a>(
    target: &'a str,
    action: &'a str,
    members: &'a BTreeMap<NodeId, String>,
) -> FenceRequest<'a> {
    static NONE: Unfencing = Unfencing { automatic: Vec::new(), on_target: Vec::new() };
    FenceRequest {
        target,
        kind: TargetKind::Node,
        action,
        unfencing: &NONE,
        members,
        local: NodeId(1),
        is_first: true,
        now: Moment::default(),
        watchdog: None,
    }
}

#[test]
fn every_device_is_an_attempt_and_runs_best_where_it_is_started() {
    let got = ask(&cib("", ""), "n2", "off");
    let ids: Vec<_> =
        got.iter().map(|a| (a[0].device.id.as_str(), a[0].device.executors.clone())).collect();
    assert_eq!(ids, [("b", vec![NodeId(1), NodeId(3)]), ("a", vec![NodeId(3), NodeId(1)])]);
    assert_eq!(got[0][0].device.delay, Duration::from_secs(2));
}

#[test]
fn a_device_for_other_nodes_does_not_delay() {
    let got = ask(&cib("", ""), "n1", "off");
    let other = got.iter().find(|a| a[0].device.id == "b").unwrap();
    assert_eq!(other[0].device.delay, Duration::ZERO);
}

#[test]
fn a_ban_holds_and_a_node_does_not_fence_itself() {
    let ban = "<rsc_location id='l' rsc='c' node='n3' score='-INFINITY'/>";
    let nodes = "<nodes><node id='3' uname='n3'/></nodes><resources>";
    let text = cib(ban, "").to_string().replacen("<resources>", nodes, 1);
    let got = ask(&parse(&text).unwrap(), "n1", "off");
    let a = got.iter().find(|a| a[0].device.id == "a").unwrap();
    assert!(a[0].device.executors.is_empty());
}

#[test]
fn levels_come_in_order_and_need_all_their_devices() {
    let levels = "<fencing-topology>\
        <fencing-level id='2' target='n2' index='2' devices='a,b'/>\
        <fencing-level id='1' target='n2' index='1' devices='b'/>\
        <fencing-level id='3' target='n2' index='3' devices='gone'/>\
        <fencing-level id='4' target='n1' index='1' devices='a'/></fencing-topology>";
    let got = ask(&cib("", levels), "n2", "off");
    let ids: Vec<Vec<_>> =
        got.iter().map(|l| l.iter().map(|d| d.device.id.as_str()).collect()).collect();
    assert_eq!(ids, [vec!["b"], vec!["a", "b"]]);
}

#[test]
fn a_level_of_several_devices_reboots_by_all_off_and_then_all_on() {
    let level = "<fencing-topology>\
        <fencing-level id='1' target='n2' index='1' devices='a'/>\
        <fencing-level id='2' target='n2' index='2' devices='b,a'/></fencing-topology>";
    let steps = |text: &str, action: &str| -> Vec<Vec<(String, String, u64)>> {
        ask(&parse(text).unwrap(), "n2", action)
            .into_iter()
            .map(|a| {
                let step = |s: Step| (s.device.id, s.action, s.device.delay.as_secs());
                a.into_iter().map(step).collect()
            })
            .collect()
    };
    let step = |id: &str, action: &str, delay| (id.into(), action.into(), delay);
    let text = cib("", level).to_string();

    let off = vec![step("b", "off", 2), step("a", "off", 0)];
    assert_eq!(steps(&text, "reboot"), [vec![step("a", "reboot", 0)], off.clone()]);
    assert_eq!(steps(&text, "off")[1], off);

    let only_off = Params::from([("pcmk_reboot_action".into(), "off".into())]);
    assert!(powers_on_in_reboot(&Params::new(), false));
    assert!(!powers_on_in_reboot(&only_off, false) && !powers_on_in_reboot(&Params::new(), true));
}

#[test]
fn the_watchdog_of_the_target_is_waited_for_where_no_device_helps() {
    let (cib, members) = (cib("", ""), members());
    let ask = |action| {
        let watchdog = Some(Duration::from_secs(10));
        attempts(&cib, &FenceRequest { watchdog, ..wanted("n2", action, &members) })
    };
    let got = ask("reboot");
    let last = &got.last().unwrap()[0];
    assert_eq!((got.len(), &*last.device.id, &*last.action), (3, "watchdog", "reboot"));
    assert_eq!(last.device.executors, [NodeId(1)]);
    assert_eq!(last.device.params["wait"], "10000ms");
    assert!(ask("on").iter().flatten().all(|step| step.device.id != "watchdog"));
}

#[test]
fn levels_may_mean_nodes_by_pattern_or_attribute_but_a_name_goes_first() {
    let level = |id: u32, whom: &str, devices: &str| {
        format!("<fencing-level id='{id}' {whom} index='1' devices='{devices}'/>")
    };
    let rack = "target-attribute='rack' target-value='7'";
    let levels = [
        level(1, "target-pattern='^n[23]$'", "a"),
        level(2, "target='n3'", "b"),
        level(3, rack, "a,b"),
        level(4, "target-pattern='('", "b"),
    ];
    let text = cib("", &format!("<fencing-topology>{}</fencing-topology>", levels.concat()));
    let nodes = "<nodes><node id='9' uname='m'><instance_attributes id='ni'>\
        <nvpair id='nr' name='rack' value='7'/></instance_attributes></node></nodes><resources>";
    let cib = parse(&text.to_string().replacen("<resources>", nodes, 1)).unwrap();
    let devices = |node: &str| topology(&cib, node).into_values().next().unwrap_or_default();
    let got = ["n2", "n3", "m", "other"].map(devices);
    assert_eq!(got.map(|ids| ids.join(",")), ["a", "b", "a,b", ""]);
}

#[test]
fn a_node_is_unfenced_by_all_devices_that_do_that_and_from_itself_first() {
    let unfencing = "<meta_attributes id='u'><nvpair id='u1' name='provides' value='unfencing'/>";
    let text = cib("", "").to_string();
    let text = text.replace(
        "<instance_attributes id=\"i\">",
        &format!("{unfencing}</meta_attributes><instance_attributes id=\"i\">"),
    );
    let text = text.replace(
        "<primitive id=\"a\" class=\"stonith\" type=\"external/demo\"/>",
        &format!(
            "<primitive id='a' class='stonith' type='external/demo'>{unfencing}\
                  </meta_attributes></primitive>"
        ),
    );
    let both = parse(&text).unwrap();
    let got = ask(&both, "n3", "on");
    let ids: Vec<_> =
        got[0].iter().map(|d| (d.device.id.as_str(), d.device.executors[0])).collect();
    assert_eq!((got.len(), ids), (1, vec![("a", NodeId(3)), ("b", NodeId(3))]));
    // To cut it off one is enough, and never from itself.
    let got = ask(&both, "n3", "off");
    assert_eq!(got.iter().map(Vec::len).collect::<Vec<_>>(), [1, 1]);
    assert!(got.iter().flatten().all(|d| d.device.executors == [NodeId(1)]));
    // A level that knows only one of them is completed.
    let level = "<configuration><fencing-topology>\
        <fencing-level id='1' target='n3' index='1' devices='b'/></fencing-topology>";
    let levels = parse(&text.replacen("<configuration>", level, 1)).unwrap();
    let got = ask(&levels, "n3", "on");
    let ids: Vec<Vec<_>> =
        got.iter().map(|l| l.iter().map(|d| d.device.id.as_str()).collect()).collect();
    assert_eq!(ids, [vec!["b", "a"]]);
}

/// A device with `attributes`, and whatever else `resources` has beside it.
fn configured(device: &str, resources: &str, constraints: &str) -> Element {
    let node = |n: u32, room: &str| {
        format!(
            "<node id='{n}' uname='n{n}'><instance_attributes id='n{n}'>\
             <nvpair id='n{n}-room' name='room' value='{room}'/></instance_attributes></node>"
        )
    };
    parse(&format!(
        "<cib><configuration><nodes>{}{}{}</nodes><resources>{resources}{device}</resources>\
         <constraints>{constraints}</constraints></configuration><status/></cib>",
        node(1, "a"),
        node(2, "a"),
        node(3, "b")
    ))
    .unwrap()
}

#[test]
fn a_device_has_the_parameters_of_its_template_its_references_and_the_rules_that_hold() {
    let template = "<template id='t' class='stonith' type='fence_x'><instance_attributes id='ti'>\
        <nvpair id='ti1' name='ip' value='::1'/></instance_attributes></template>\
        <primitive id='other' class='ocf' provider='x' type='y'><instance_attributes id='shared'>\
        <nvpair id='s1' name='username' value='u'/></instance_attributes></primitive>";
    let rule = |id: &str, room: &str| {
        format!(
            "<rule id='{id}' score='INFINITY'><expression id='{id}e' attribute='room' \
             operation='eq' value='{room}'/></rule>"
        )
    };
    let device = format!(
        "<primitive id='d' template='t'><instance_attributes id-ref='shared'/>\
         <instance_attributes id='r1' score='2'>{}<nvpair id='r11' name='plug' value='1'/>\
         </instance_attributes><instance_attributes id='r2' score='1'>{}\
         <nvpair id='r21' name='plug' value='2'/></instance_attributes></primitive>",
        rule("a", "a"),
        rule("b", "b")
    );
    let attempts = ask(&configured(&device, template, ""), "n2", "off");
    let found = &attempts[0][0].device;
    assert_eq!((&*found.kind, &*found.executors), ("fence_x", &[NodeId(1), NodeId(3)][..]));
    let params = |node: u32| {
        let params = found.clone().on(NodeId(node)).params;
        params.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(params(1), "ip=::1 plug=1 username=u");
    assert_eq!(params(3), "ip=::1 plug=2 username=u");
}

#[test]
fn a_rule_can_ban_a_device_from_a_node_and_a_dislike_puts_the_node_last() {
    let device = "<primitive id='d' class='stonith' type='fence_x'/>";
    let executors = |constraints: &str| {
        let cib = configured(device, "", constraints);
        ask(&cib, "n2", "off")[0][0].device.executors.clone()
    };
    let ban = "<rsc_location id='l' rsc='d'><rule id='lr' score='-INFINITY'><expression id='le' \
        attribute='room' operation='eq' value='a'/></rule></rsc_location>";
    assert_eq!(executors(ban), [NodeId(3)]);
    let dislike = "<rsc_location id='l' rsc='d' node='n1' score='-5'/>";
    assert_eq!(executors(dislike), [NodeId(3), NodeId(1)]);
}

#[test]
fn delays_are_for_a_node_or_for_all_and_end_at_the_longest() {
    let seconds = |base: &str, most: &str, is_first: bool| {
        let pairs = [("pcmk_delay_base", base), ("pcmk_delay_max", most)];
        let set = pairs.into_iter().filter(|(_, value)| !value.is_empty());
        let params = set.map(|(name, value)| (name.to_string(), value.to_string())).collect();
        delay(&params, "n1", is_first).as_secs()
    };
    assert_eq!(seconds("5", "", true), 5);
    assert_eq!([true, false].map(|first| seconds("2s", "7s", first)), [2, 7]);
    assert_eq!([true, false].map(|first| seconds("9s", "7s", first)), [7, 7]);
    assert_eq!(seconds("n10:9;N1:3s 5", "", true), 3);
    assert_eq!(seconds("n10:9;5", "", true), 5);
    assert_eq!(seconds("n10:9", "", true), 0);
}

#[test]
fn a_node_that_no_unfencing_device_lists_is_switched_on_by_its_own() {
    let device = |id: &str, host: &str, meta: &str| {
        format!(
            "<primitive id='{id}' class='stonith' type='fence_x'>{meta}<instance_attributes id='{id}i'>\
             <nvpair id='{id}h' name='pcmk_host_list' value='{host}'/></instance_attributes></primitive>"
        )
    };
    let unfencing = "<meta_attributes id='u'><nvpair id='u1' name='provides' value='unfencing'/></meta_attributes>";
    let cib = configured(&device("a", "n1", unfencing), &device("b", "n3", ""), "");
    let first = ask(&cib, "n3", "on").remove(0).remove(0).device;
    assert_eq!((&*first.id, first.executors), ("b", vec![NodeId(1)]));
}

#[test]
fn what_agents_declare_decides_who_unfences_and_with_which_devices() {
    let (cib, members) = (cib("", ""), members());
    let ask = |target, automatic: &[&str], on_target: &[&str]| -> Vec<Vec<String>> {
        let ids = |ids: &[&str]| ids.iter().map(ToString::to_string).collect();
        let unfencing = &Unfencing { automatic: ids(automatic), on_target: ids(on_target) };
        let shown = |step: &Step| {
            let executors: Vec<u32> = step.device.executors.iter().map(|node| node.0).collect();
            format!("{}{executors:?}", step.device.id)
        };
        let got = attempts(&cib, &FenceRequest { unfencing, ..wanted(target, "on", &members) });
        got.iter().map(|steps| steps.iter().map(shown).collect()).collect()
    };
    assert_eq!(ask("n3", &[], &[]), [["a[1]"], ["b[1]"]]);
    assert_eq!(ask("n3", &[], &["a"]), [["a[3]"], ["b[1]"]]);
    assert_eq!(ask("n2", &[], &["b"]), [["b[]"], ["a[3, 1]"]]);
    assert_eq!(ask("n3", &["a", "b"], &[]), [["a[3, 1]", "b[3, 1]"]]);
}

#[test]
fn a_host_that_is_no_node_must_be_listed_by_the_device() {
    let (cib, members) = (cib("", ""), members());
    let got = attempts(
        &cib,
        &FenceRequest { kind: TargetKind::OtherHost, ..wanted("x", "off", &members) },
    );
    let check = |steps: &Vec<Step>| steps[0].device.params.get("pcmk_host_check").cloned();
    assert_eq!(got.iter().map(check).collect::<Vec<_>>(), [Some("dynamic-list".into()), None]);
}
