use super::removal::Awaited;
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
    resembling(&old, &new).apply(&mut old);
    assert_eq!(old, new);
}

/// A primitive with an agent of the provider `heartbeat`, unless `agent` is `provider:type`.
fn ocf(id: &str, agent: &str, parameters: &str) -> String {
    let (provider, kind) = agent.split_once(':').unwrap_or(("heartbeat", agent));
    let pairs = parameters.split(' ').filter_map(|pair| pair.split_once('='));
    let pairs = String::from_iter(
        pairs.map(|(name, value)| format!("<nvpair name='{name}' value='{value}'/>")),
    );
    format!(
        "<primitive id='{id}' class='ocf' provider='{provider}' type='{kind}'>\
         <instance_attributes>{pairs}</instance_attributes></primitive>"
    )
}

/// Units that are named like their resources.
fn units(ids: &str) -> String {
    ids.split(' ').map(|id| format!("<primitive id='{id}' @'{id}'/>")).collect()
}

fn group(id: &str, members: &str) -> String {
    format!("<group id='{id}'>{}</group>", units(members))
}

#[test]
fn only_agents_that_are_known_to_ignore_the_id_are_taken_over() {
    let resources = [
        ocf("vip", "IPaddr2", ""),
        ocf("single", "mysql", ""),
        units("unit"),
        ocf("job", "anything", ""),
        ocf("namesake", "site:IPaddr2", ""),
        format!("<clone id='c'>{}</clone>", ocf("replicated", "mysql", "")),
    ];
    let all = configuration(&resources.concat(), "");
    assert_eq!(ignoring_their_ids(&all), ["single", "unit", "vip"].into());
}

#[test]
fn a_resemblance_counts_only_for_things_that_exist_once() {
    let resembles = |old: String, new: String| {
        !resembling(&configuration(&old, ""), &configuration(&new, "")).is_empty()
    };

    assert!(resembles(
        ocf("a", "IPaddr", "ip=2001:DB8::0:1"),
        ocf("b", "crm:IPaddr2", "ip=2001:db8::1")
    ));
    assert!(resembles(
        ocf("a", "Filesystem", "directory=/srv/"),
        ocf("b", "Filesystem", "directory=/srv options=ro")
    ));
    assert!(resembles(units("a"), "<primitive id='b' @'a.service'/>".into()));
    assert!(!resembles(ocf("a", "IPaddr2", "ip=192.0.2.1"), ocf("b", "IPaddr2", "ip=192.0.2.2")));
    assert!(!resembles(
        ocf("w1", "site:Worker", "queue=mail"),
        ocf("w2", "site:Worker", "queue=mail")
    ));
    assert!(!resembles(ocf("mail", "local:worker", ""), ocf("billing", "local:worker", "")));
}

#[test]
fn merged_and_split_groups_are_not_renamed() {
    let two = configuration(&(group("g1", "a b") + &group("g2", "c d")), "");
    let one = configuration(&group("all", "c d a b"), "");
    let grown = configuration(&(group("h", "a b e") + &group("g2", "c d")), "");

    assert!(resembling(&two, &one).is_empty());
    assert!(resembling(&one, &two).is_empty());
    assert_eq!(resembling(&two, &grown), Renames::one("g1", "h"));
}

#[test]
fn twins_are_resources_for_one_thing_that_can_meet() {
    let count = |resources: String, constraints: &str| {
        let rest = format!(
            "<nodes><node uname='n1'/><node uname='n2'/></nodes><constraints>{constraints}</constraints>"
        );
        twins(&configuration(&resources, &rest)).len()
    };
    let ban = |id: &str, node: &str| {
        format!("<rsc_location rsc='{id}' node='{node}' score='-INFINITY'/>")
    };
    let apart = &(ban("a", "n1") + &ban("b", "n2"));
    let proxies = || units("a") + "<primitive id='b' @'a.service'/>";
    let addresses = |other: &str| ocf("a", "IPaddr2", "ip=192.0.2.1") + &ocf("b", "IPaddr2", other);

    assert_eq!(count(proxies(), ""), 1);
    assert_eq!(count(proxies(), &ban("a", "n1")), 1);
    assert_eq!(count(proxies(), apart), 0);
    assert_eq!(count(addresses("ip=192.0.2.1 cidr_netmask=24"), apart), 1);
    assert_eq!(count(addresses("ip=192.0.2.1 nic=lo"), ""), 0);
    assert_eq!(
        count(ocf("a", "site:Worker", "queue=mail") + &ocf("b", "site:Worker", "queue=mail"), ""),
        0
    );
}

#[test]
fn a_stated_default_does_not_hide_a_twin() {
    for (agent, parameter, expected) in [
        ("crm:mysql", "datadir=/var/lib/mysql/", 1),
        ("crm:mysql", "datadir=/srv/mysql", 0),
        ("nginx", "configfile=/etc/nginx/nginx.conf", 1),
        ("nginx", "configfile=/etc/nginx/shop.conf", 0),
    ] {
        let resources = ocf("a", agent, "") + &ocf("b", agent, parameter);

        assert_eq!(twins(&configuration(&resources, "")).len(), expected, "{parameter}");
    }
}

#[test]
fn rules_and_an_opt_in_cluster_keep_servers_apart() {
    let count = |is_symmetric: bool, constraints: &str| {
        let rest = format!(
            "<crm_config><cluster_property_set><nvpair name='{}' value='{is_symmetric}'/></cluster_property_set></crm_config>\
             <nodes><node uname='n1'/><node uname='n2'/></nodes><constraints>{constraints}</constraints>",
            crate::model::properties::name::SYMMETRIC
        );
        twins(&configuration(&(ocf("a", "nginx", "") + &ocf("b", "nginx", "")), &rest)).len()
    };
    let pin = |id: &str, node: &str| {
        format!(
            "<rsc_location rsc='{id}'><rule score='-INFINITY'>\
             <expression attribute='#uname' operation='ne' value='{node}'/></rule></rsc_location>"
        )
    };
    let enable =
        |id: &str, node: &str| format!("<rsc_location rsc='{id}' node='{node}' score='0'/>");

    assert_eq!(count(true, &(pin("a", "n1") + &pin("b", "n2"))), 0);
    assert_eq!(count(true, &(pin("a", "n1") + &pin("b", "n1"))), 1);
    assert_eq!(count(true, &(pin("a", "n1") + &pin("b", "n2")).replace("#uname", "rack")), 1);
    assert_eq!(count(false, &(enable("a", "n1") + &enable("b", "n2"))), 0);
    assert_eq!(count(false, &(enable("a", "n1") + &enable("b", "n1"))), 1);
    assert_eq!(count(true, &(enable("a", "n1") + &enable("b", "n2"))), 1);
}

#[test]
fn a_site_agent_with_a_known_name_is_only_a_reason_to_wait() {
    let shop = ocf("shop", "site:mysql", "instance=shop");
    let blog = ocf("blog", "site:mysql", "instance=blog");
    let both = configuration(&format!("{shop}{blog}"), "");
    let [old, new] = [shop, blog].map(|resource| configuration(&resource, ""));

    assert!(resembling(&old, &new).is_empty());
    assert!(twins(&both).is_empty());
    assert!(ignoring_their_ids(&both).is_empty());

    // A member of release 0.5 records the same wait.
    let successors = removal(&old, &new, &Renames::default()).unwrap().successors;
    assert_eq!(successors[0].awaited, Awaited::Named([("shop".into(), true)].into()));
}

#[test]
fn a_trail_follows_each_resource_to_its_last_id() {
    let net = |steps: &str| {
        let mut trail = Trail::default();
        for step in steps.split(' ') {
            match step.split_once('>') {
                Some((old, new)) => trail.rename(Renames::one(old, new)),
                None => trail.delete(step),
            }
        }
        Vec::from_iter(trail.net().iter().map(|(old, new)| format!("{old}>{new}"))).join(" ")
    };

    assert_eq!(net("a>b b>c"), "a>c");
    assert_eq!(net("a>b b>a"), "");
    assert_eq!(net("a>t b>a t>b"), "a>b b>a");
    assert_eq!(net("a>b b"), "");
    assert_eq!(net("a a>b"), "", "another resource has got the ID of the deleted one");
    assert_eq!(net("a>b a>c"), "a>b", "the second a is a new resource");
}

#[test]
fn a_stated_rename_of_an_unchanged_resource_does_not_count() {
    let old = configuration(&units("db"), "");
    let new = configuration(&units("db mine"), "");
    assert!(Renames::one("db", "mine").between(&old, &new).is_empty());
}

#[test]
fn only_a_new_service_waits_for_unrelated_removals() {
    let old = [
        units("store"),
        group("web", "apache php"),
        ocf("vip", "IPaddr2", "ip=192.0.2.1"),
        group("db", "fs sql"),
    ];
    let new = [
        units("fresh"),
        group("web", "nginx php"),
        ocf("vip", "IPaddr2", "ip=192.0.2.1 nic=eth0"),
        group("db", "lvm fs sql"),
    ];
    let [old, new] = [old, new].map(|resources| configuration(&resources.concat(), ""));

    let successors = removal(&old, &new, &Renames::default()).unwrap().successors;
    let waits =
        Vec::from_iter(successors.into_iter().map(|successor| (successor.id, successor.awaited)));
    let expected = [
        ("fresh".into(), Awaited::All { has_twin: false }),
        ("nginx".into(), Awaited::Named([("apache".into(), false)].into())),
    ];
    assert_eq!(waits, expected);
}

#[test]
fn a_removed_resource_keeps_the_timeouts_of_its_template_and_of_removed_defaults() {
    let old = configuration(
        "<template id='t' @'x'><operations><op id='s' name='stop' interval='0' timeout='99s'/></operations></template>\
         <primitive id='a' template='t'/>",
        "<op_defaults><meta_attributes id='m'><nvpair id='n' name='timeout' value='77s'/></meta_attributes></op_defaults>",
    );
    let definitions =
        removal(&old, &configuration("", ""), &Renames::default()).unwrap().definitions;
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
