use super::*;
use crate::cib::parse;

fn configuration(resources: &str, rest: &str) -> Element {
    let resources = resources.replace('@', "class='systemd' type=");
    parse(&format!("<configuration><resources>{resources}</resources>{rest}</configuration>"))
        .unwrap()
}

#[test]
fn a_rename_includes_containers_holds_and_the_constraint_of_drbd() {
    let named = |clone: &str, group: &str, member: &str| {
        configuration(
            &format!(
                "<clone id='{clone}'><group id='{group}'><primitive id='{member}' @'x'/></group></clone>"
            ),
            &format!(
                "<constraints><rsc_location id='cli-ban-{clone}-on-n1' rsc='{clone}'/><rsc_order id='o' first='{member}'/>\
                 <rsc_location id='drbd-fence-by-handler-r0-{clone}' rsc='{clone}'/></constraints>"
            ),
        )
    };
    let (mut old, new) = (named("c", "g", "a"), named("d", "h", "b"));
    let renames = rename::recognize(&old, &new);
    rename::apply(&mut old, &renames);
    assert_eq!(old, new);
}

#[test]
fn a_replicating_database_is_not_taken_over() {
    for (tag, keeps_running) in [("group", true), ("clone", false)] {
        let [old, new] = ["a", "b"].map(|id| {
            configuration(
                &format!("<{tag} id='c'><primitive id='{id}' class='ocf' type='mysql'/></{tag}>"),
                "",
            )
        });
        assert_eq!(
            rename::recognize(&old, &new),
            [Rename { old: "a".into(), new: "b".into(), keeps_running }]
        );
    }
}

#[test]
fn only_new_twins_of_something_exclusive_count() {
    let pair = |agent: &str| {
        configuration(&format!("<primitive id='b' {agent}/><primitive id='a' {agent}/>"), "")
    };
    let old = configuration("<primitive id='a' @'x'/>", "");
    assert_eq!(twins(&old, &pair("@'x'")), [("a", "b")]);
    assert_eq!(twins(&pair("@'x'"), &pair("@'x'")), []);
    assert_eq!(twins(&old, &pair("class='ocf' type='Dummy'")), []);
}

#[test]
fn a_removed_resource_keeps_the_timeouts_of_its_template_and_of_removed_defaults() {
    let old = configuration(
        "<template id='t' @'x'><operations><op id='s' name='stop' interval='0' timeout='99s'/></operations></template>\
         <primitive id='a' template='t'/>",
        "<op_defaults><meta_attributes id='m'><nvpair id='n' name='timeout' value='77s'/></meta_attributes></op_defaults>",
    );
    let definitions = removal(&old, &configuration("", ""), &[]).unwrap().definitions;
    let timeouts =
        definitions.descendants().filter_map(|it| it.attr("name").zip(it.attr("timeout")));
    assert_eq!(Vec::from_iter(timeouts), [("stop", "99s"), ("demote", "77s")]);
    assert_eq!(definitions.find_id("a").unwrap().attr("type"), Some("x"));
}

#[test]
fn the_order_follows_sets_tags_and_stop_actions() {
    let old = configuration(
        &["a", "b", "c", "d", "e"].map(|id| format!("<primitive id='{id}' @'{id}'/>")).concat(),
        "<tags><tag id='t'><obj_ref id='a'/></tag></tags><constraints>\
         <rsc_order id='o'><resource_set><resource_ref id='t'/><resource_ref id='b'/></resource_set></rsc_order>\
         <rsc_order id='p' first='c' first-action='stop' then='b'/><rsc_order id='q' first='d' then='e'/></constraints>",
    );
    let pairs = order::around(&old, &resources(&old), &["b"].into());
    assert_eq!(
        Vec::from_iter(pairs.iter().map(|(first, then)| format!("{first}>{then}"))),
        ["#0>b", "#2>c", "a>#0", "b>#2"]
    );
}
