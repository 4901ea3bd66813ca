//! Single questions, as `simulate`, the previews and the console ask them.

use crm_core::scheduler::Recorded;

use super::*;

fn ask(layout: &Layout, cib: &Element, question: &Question) -> Prediction {
    predict(cib, &Recorded::of(cib), &layout.settings(), question).unwrap()
}

fn losing(nodes: &[&str]) -> Question {
    let faults = nodes.iter().map(|node| Fault::Node { node: (*node).into() }).collect();
    Question { faults, ..Question::default() }
}

/// The nodes of a primitive, with `*` for a promoted instance.
fn places(prediction: &Prediction, primitive: &str) -> Vec<String> {
    let own = prediction.placement().into_iter().filter(|place| place.primitive == primitive);
    let nodes = |place: Place| {
        place.nodes.into_iter().map(move |node| node + if place.is_promoted { "*" } else { "" })
    };
    let mut all: Vec<String> = own.flat_map(nodes).collect();
    all.sort();
    all
}

fn reason(prediction: &Prediction) -> &str {
    &prediction.casualties[0].cause.reasons[0]
}

#[test]
fn a_minority_starts_nothing() {
    let layout = Layout { properties: vec![NO_FENCING], ..Layout::web(3) };
    let prediction = ask(&layout, &layout.cib(), &losing(&["n1", "n2"]));
    assert!(!prediction.has_quorum && places(&prediction, "app").is_empty());
    assert_eq!(reason(&prediction), "no quorum: 1 of 3 votes remain");
    let prediction = ask(&layout, &layout.cib(), &losing(&["n1"]));
    assert!(
        prediction.has_quorum
            && prediction.casualties.is_empty()
            && places(&prediction, "app").len() == 1
    );
}

#[test]
fn one_of_two_nodes_without_fencing_waits_for_a_confirmation() {
    let layout = Layout { properties: vec![NO_FENCING], ..Layout::web(2) };
    let prediction = ask(&layout, &layout.cib(), &losing(&["n1"]));
    assert!(
        places(&prediction, "app").is_empty()
            && reason(&prediction).contains("crm node clearstate n1")
    );

    let mut lost = layout.cib();
    let state =
        lost.child_mut("status").unwrap().find_child_mut(|it| it.attr("uname") == Some("n1"));
    state.unwrap().set_attr("crmd", "offline");
    let prediction = ask(&layout, &lost, &Question::default());
    assert!(
        !places(&prediction, "app").contains(&"n2".into())
            && prediction.notes[0].contains("n1 is back")
    );
    let confirmed = Question { confirmed_off: vec!["n1".into()], ..Question::default() };
    assert_eq!(places(&ask(&layout, &lost, &confirmed), "app"), ["n2"]);
}

#[test]
fn what_waits_for_an_impossible_fencing_is_stalled() {
    let mut layout = Layout::web(3);
    layout.devices = device("ipmi", &[("pcmk_host_list", "n2 n3")]);
    let prediction = ask(&layout, &layout.cib(), &losing(&["n1"]));
    assert!(
        reason(&prediction).starts_with("n1 cannot be fenced")
            && places(&prediction, "app").is_empty()
    );
    let stalled = &prediction.transitions[0].stalled;
    assert!(stalled.contains("n1") && stalled.contains("app"), "{stalled:?}");
}

#[test]
fn a_clone_without_a_promoted_instance_is_a_casualty() {
    let mut layout = Layout::drbd();
    layout.constraints +=
        &ban("only-n1", "disks", "n2").replace("score=", "role='Promoted' score=");
    let prediction = ask(&layout, &layout.cib(), &losing(&["n1"]));
    assert_eq!(
        (places(&prediction, "disk"), &prediction.casualties[0].services[0][..]),
        (vec!["n2".into()], "disks")
    );
}

#[test]
fn the_switchover_after_a_standby_is_predicted_as_likely() {
    let mut layout = Layout::drbd();
    layout.constraints = layout.constraints.replace("score='50'", "score='5000'");
    let mut cib = layout.cib();
    let standby = parse(&pairs("instance_attributes", "s", &[("standby", "on")])).unwrap();
    cib.at_mut(&["configuration", "nodes"]).unwrap().find_id_mut("1").unwrap().push(standby);
    let drained = ask(&layout, &cib, &Question::default());
    assert_eq!((places(&drained, "disk"), drained.notes.len()), (vec!["n2*".into()], 0));

    let online =
        ask(&layout, &edited(&drained.cib, "value=\"on\"", "value=\"off\""), &Question::default());
    assert_eq!(
        (places(&online, "disk"), places(&online, "app")),
        (vec!["n1*".into(), "n2".into()], vec!["n1".into()])
    );
    assert!(!online.transitions[0].is_likely && online.transitions[1].is_likely);
    assert!(online.notes[0].starts_with("disk sets its promotion score"), "{:?}", online.notes);
}

#[test]
fn a_returning_node_restores_quorum() {
    let layout = Layout { properties: vec![NO_FENCING], ..Layout::web(3) };
    let minority = ask(&layout, &layout.cib(), &losing(&["n1", "n2"])).cib;
    let prediction =
        ask(&layout, &minority, &Question { nodes_up: vec!["n1".into()], ..Question::default() });
    assert!(prediction.has_quorum);
    assert_eq!(places(&prediction, "app"), ["n1"]);
}

#[test]
fn a_remote_node_has_no_vote() {
    let mut layout = Layout::web(3);
    let connection =
        |n| format!("<primitive id='r{n}' class='ocf' provider='pacemaker' type='remote'/>");
    layout.resources += &(1..=4).map(connection).collect::<String>();
    let (cib, settings) = (layout.cib(), Settings::default());
    assert!(
        !predict(&cib, &Recorded::of(&cib), &settings, &losing(&["n1", "n2"])).unwrap().has_quorum
    );
    assert!(predict(&cib, &Recorded::of(&cib), &settings, &losing(&["n1"])).unwrap().has_quorum);
}

#[test]
fn a_fault_of_something_that_is_not_active_is_a_note() {
    let layout = Layout::web(2);
    let faults = vec![Fault::Resource { resource: "app".into(), node: "n2".into() }];
    let prediction = ask(&layout, &layout.cib(), &Question { faults, ..Question::default() });
    assert!(prediction.notes[0].contains("has no effect") && places(&prediction, "app") == ["n1"]);
}

/// The operations that would interrupt something, as `stop app n1`.
fn interruptions(prediction: &Prediction) -> Vec<String> {
    let steps = prediction.transitions.iter().flat_map(|transition| {
        let stops = transition.graph.included().filter(|(_, action)| action.operation == "stop");
        stops.filter_map(|(_, a)| {
            let is_stalled = transition.stalled.contains(a.owner.as_deref()?);
            let (id, node) = (&a.resource.as_ref()?.id, &a.node.as_ref()?.name);
            (!is_stalled).then(|| format!("stop {id} {node}"))
        })
    });
    steps.collect()
}

#[test]
fn a_move_is_not_followed_by_a_restart_for_the_parameters_of_an_old_probe() {
    let layout = Layout { resources: primitive("web", ""), ..Layout::web(2) };
    let probe = "operation=\"monitor\" op-force-restart=\" state \" op-restart-digest=\"old\" ";
    let cib = edited(
        &layout.cib(),
        "id=\"web_last_0\" operation_key=\"web_monitor_0\" operation=\"monitor\" ",
        &format!("id=\"web_last_0\" operation_key=\"web_monitor_0\" {probe}"),
    );
    let cib = edited(&cib, "node=\"n1\" score", "node=\"n2\" score");
    let mut stops = interruptions(&ask(&layout, &cib, &Question::default()));
    stops.retain(|stop| stop.contains("web"));
    assert_eq!(stops, ["stop web n1"]);
}

#[test]
fn a_stop_that_waits_for_an_unmanaged_resource_does_not_happen() {
    let mut layout = Layout::web(2);
    layout.resources += &format!("<clone id='disks'>{}</clone>", primitive("disk", ""));
    layout.constraints += "<rsc_order id='after' first='disks' then='web'/>";
    let app = "<primitive id=\"app\" class=\"ocf\" provider=\"crm\" type=\"x\">";
    let unmanaged = pairs("meta_attributes", "app", &[("is-managed", "false")]);
    let cib = edited(&layout.cib(), app, &format!("{app}{unmanaged}"));
    let bans = ban("off", "disks", "n1") + &ban("away", "web", "n1");
    let cib = edited(&cib, "<constraints>", &format!("<constraints>{bans}"));
    let stops = interruptions(&ask(&layout, &cib, &Question::default()));
    assert!(stops.iter().all(|stop| !stop.contains("disk")), "{stops:?}");
}

#[test]
fn a_lost_node_returns_without_its_resources() {
    let layout = Layout::web(3);
    let lost = ask(&layout, &layout.cib(), &losing(&["n1", "n2"])).cib;
    let question = Question { nodes_up: vec!["n1".into()], ..Question::default() };
    let transitions = ask(&layout, &lost, &question).transitions;
    let mut actions = transitions.iter().flat_map(|transition| transition.graph.included());
    assert!(actions.any(|(_, action)| action.key == "app_start_0"));
}

#[test]
fn nothing_starts_on_a_node_that_cannot_be_unfenced() {
    let mut layout = Layout::web(2);
    let unfencing = pairs("meta_attributes", "power", &[("provides", "unfencing")]);
    layout.devices = device("power", &[("pcmk_host_list", "n2")])
        .replace("</primitive>", &format!("{unfencing}</primitive>"));
    let prediction = ask(&layout, &layout.cib(), &Question::default());
    assert!(places(&prediction, "app").is_empty());
    assert!(prediction.notes[0].starts_with("n1 has to be unfenced"), "{:?}", prediction.notes);
}
