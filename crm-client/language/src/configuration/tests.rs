//! Changes and what follows from them.

use crm_core::cib::parse;

use super::*;
use crate::{Content, NoWorld, Notes, lines};

fn configuration(text: &str) -> Configuration {
    let cib = parse("<cib><configuration><crm_config/><nodes><node id='1' uname='n1'/></nodes><resources/><constraints/></configuration></cib>").unwrap();
    let mut c = Configuration::new(&cib);
    run(&mut c, text).unwrap();
    c
}

fn run(c: &mut Configuration, text: &str) -> Result<()> {
    for line in lines(text) {
        if let Content::Words(words) = line.content {
            c.add(crate::parse(&words, &NoWorld, &Notes::default()).unwrap())?;
        }
    }
    Ok(())
}

fn listing(c: &Configuration) -> String {
    let style = c.style();
    let all = c.select(&[], c).unwrap();
    let texts: Vec<String> = all.objects.iter().skip(1).map(|o| c.show(o, &style)).collect();
    texts.join("\n")
}

const BASE: &str = "primitive a Dummy\nprimitive b Dummy\nprimitive d Dummy\n";

#[test]
fn members_move_and_come_back() {
    let mut c =
        configuration(&format!("{BASE}group g a b\nlocation l g 1: n1\nlocation m g -inf: n2\n"));
    assert_eq!(c.find("a").unwrap().parent.unwrap().id(), Some("g"));
    c.delete(&["g".into()]).unwrap();
    assert!(c.find("a").unwrap().parent.is_none());
    assert!(listing(&c).contains("location l a 1: n1"), "{}", listing(&c));
    assert!(listing(&c).contains("location m { a b } -inf: n2"), "{}", listing(&c));
}

#[test]
fn members_that_leave_the_sets_of_a_constraint_are_named() {
    let order = "order o Mandatory: g ( d e )";
    let mut c = configuration(&format!("{BASE}primitive e Dummy\ngroup g a b\n{order}\n"));

    let report = c.delete(&["g".into()]).unwrap();

    let released = Consequence::Released { constraint: "order:o".into(), members: "a, b".into() };
    assert!(report.contains(&released), "{report:?}");
}

#[test]
fn a_value_changes_in_every_set_that_has_it() {
    let mut c =
        configuration("primitive d Dummy meta target-role=Started meta target-role=Started\n");

    c.set_value("d", "meta_attributes", "target-role", "Stopped").unwrap();

    assert!(!listing(&c).contains("Started"), "{}", listing(&c));
}

#[test]
fn the_last_member_takes_its_container_along() {
    let mut c = configuration(&format!("{BASE}clone k a\n"));
    c.delete(&["a".into()]).unwrap();
    assert!(c.find("k").is_none() && c.find("a").is_none());
}

#[test]
fn a_set_of_two_becomes_a_plain_constraint() {
    let mut c = configuration(&format!("{BASE}colocation s inf: a b d\norder o a b d\n"));
    c.delete(&["a".into()]).unwrap();
    let text = listing(&c);
    assert!(text.contains("colocation s inf: d b"), "{text}");
    assert!(text.contains("order o b d"), "{text}");
    c.delete(&["b".into()]).unwrap();
    assert_eq!(listing(&c), "primitive d Dummy");
}

#[test]
fn a_refused_change_leaves_nothing_behind() {
    let mut c = configuration(&format!("{BASE}group g a b\n"));
    let before = c.root().clone();
    assert!(run(&mut c, "group h d a").is_err());
    assert!(run(&mut c, "primitive a Dummy").is_err());
    assert!(c.rename("a", "b").is_err());
    assert!(c.delete(&["d".into(), "nope".into()]).is_err());
    assert_eq!(c.root(), &before);
}

#[test]
fn constraints_follow_into_a_new_group() {
    let c = configuration(&format!("{BASE}colocation x inf: a d\ngroup g a b\n"));
    assert!(listing(&c).contains("colocation x inf: g d"));
}

#[test]
fn sets_are_merged() {
    let c = configuration("property a=1 b=2\nproperty a=3\nrsc_defaults x=1\n");
    assert_eq!(
        listing(&c),
        "property cib-bootstrap-options: \\\n\ta=3 \\\n\tb=2\nrsc_defaults rsc-options: \\\n\tx=1"
    );
}

#[test]
fn a_node_is_known_by_its_id_and_its_sets_with_rules_stay_apart() {
    let mut c = configuration("node 1: n1 description=x a=1\nnode n1 b=2 a=3\n");
    let node = c.find_node("n1").unwrap().element.clone();
    let ids = |set: &Element| set.children().filter_map(Element::id).map(str::to_string).collect();
    let all: Vec<Vec<String>> = node.children().map(ids).collect();
    // The second pair is named as crmsh names it.
    assert_eq!(all, [["n1-instance_attributes-a", "n1-instance_attributes-0-b"]]);
    run(&mut c, "node 1: other c=1\nnode 2: n2\n").unwrap();
    assert_eq!(c.node_names(), ["n1", "n2"]);
    run(&mut c, "node n2 attributes rule #uname eq n9 a=1 attributes a=2").unwrap();
    assert_eq!(c.find_node("n2").unwrap().element.children().count(), 2);
}

#[test]
fn a_name_that_nothing_could_refer_to_is_refused() {
    let mut c = configuration("");
    for statement in ["primitive 1p Dummy", "primitive 'a b' Dummy", "property 1x: a=1"] {
        let error = run(&mut c, statement).expect_err(statement).to_string();
        assert!(error.contains("invalid object id"), "{error}");
    }
    run(&mut c, "primitive _a.b-1 Dummy").unwrap();
}

#[test]
fn one_monitor_for_each_interval() {
    let mut c = configuration(&format!("{BASE}monitor a 10s:5s\n"));
    assert!(run(&mut c, "monitor a 10000ms").is_err());
    assert!(listing(&c).contains("op monitor interval=10s timeout=5s"));
}

#[test]
fn erase_names_what_went_along_with_something_else() {
    let mut c = configuration(&format!(
        "{BASE}group g a b\nrsc_template t Dummy\nprimitive u @t\nlocation l g 1: n1\ntag x a d\n\
         property stonith-enabled=false\n"
    ));
    let went = |id: &str, with: &str| (id.to_string(), with.to_string());
    assert_eq!(c.erase(), [went("u", "t"), went("x", "a")]);
    assert_eq!(c.objects().len(), 1, "{}", listing(&c));
    assert!(c.erase().is_empty());
}

#[test]
fn a_topology_for_all_nodes_has_them_by_name() {
    let mut c = configuration("node n3\nnode n2\n");
    let words = crate::words("fencing_topology f", 0).unwrap();
    let statement = crate::parse(&words, &c, &Notes::default()).unwrap();
    c.add(statement).unwrap();
    let levels = c.root().child("fencing-topology").unwrap().children();
    let targets: Vec<&str> = levels.filter_map(|l| l.attr("target")).collect();
    assert_eq!(targets, ["n1", "n2", "n3"]);
}

#[test]
fn what_was_saved_can_be_loaded_again_without_a_change() {
    let text = "<cib><configuration><crm_config/><nodes><node id='1' uname='n1'><instance_attributes id='nodes-1'>\
        <nvpair id='nodes-1-standby' name='standby' value='off'/></instance_attributes></node></nodes><resources>\
        <group id='g'><primitive id='a' class='ocf' provider='heartbeat' type='Dummy'/><meta_attributes id='g-m'>\
        <nvpair id='g-m-x' name='maintenance' value='false'/></meta_attributes></group></resources>\
        <constraints/></configuration></cib>";
    let mut c = Configuration::new(&parse(text).unwrap());
    let before = c.root().to_pretty();
    let saved = listing(&c);
    assert!(saved.contains("maintenance=false"), "{saved}");
    let style = Style { ids: true, ..c.style() };
    let texts: Vec<String> = c.objects().iter().map(|o| c.show(o, &style)).collect();
    for line in lines(&texts.join("\n")) {
        if let Content::Words(words) = line.content {
            let statement = crate::parse(&words, &NoWorld, &Notes::default()).unwrap();
            c.replace(statement, true).unwrap();
        }
    }
    assert_eq!(c.root().to_pretty(), before);
}
