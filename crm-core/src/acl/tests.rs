//! The verdicts are those of `cibadmin` of Pacemaker 2.1.5 on the same document, but where a comment says otherwise.

use super::*;
use crate::cib::parse;

const CIB: &str = r#"<cib validate-with="pacemaker-3.9" epoch="1"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="o-acl" name="enable-acl" value="true"/>
<nvpair id="o-se" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/></nodes>
<resources><primitive id="a" type="Dummy"><meta_attributes id="a-m"><nvpair id="a-tr" name="target-role" value="Started"/>
</meta_attributes><instance_attributes id="a-i"><nvpair id="a-pw" name="passwd" value="hush"/></instance_attributes>
</primitive><primitive id="b" type="Dummy"/></resources>
<constraints><rsc_location id="l" rsc="a" node="n1" score="5"/></constraints>
<acls>
<acl_target id="nothing"><role id="nothing"/></acl_target>
<acl_target id="operator"><role id="operator"/></acl_target>
<acl_target id="editor"><role id="editor"/></acl_target>
<acl_target id="super"><role id="super"/></acl_target>
<acl_target id="blind"><role id="blind"/></acl_target>
<acl_target id="barred"><role id="barred"/></acl_target>
<acl_target id="half"><role id="half"/></acl_target>
<acl_target id="x" name="two"><role id="reads"/><role id="writes-a"/></acl_target>
<acl_target id="three"><role id="reads"/><role id="writes-a"/><role id="denies-a"/></acl_target>
<acl_target id="pairs"><role id="pairs"/></acl_target>
<acl_group id="staff"><role id="reads"/></acl_group>
<acl_role id="nothing"><acl_permission id="p1" kind="deny" xpath="/cib"/></acl_role>
<acl_role id="operator"><acl_permission id="p2" kind="read" xpath="/cib"/>
<acl_permission id="p3" kind="write" xpath="//nvpair[@name='stonith-enabled']"/>
<acl_permission id="p4" kind="write" xpath="//nvpair[@name='target-role']"/></acl_role>
<acl_role id="editor"><acl_permission id="p5" kind="read" xpath="/cib"/>
<acl_permission id="p6" kind="write" xpath="//resources"/></acl_role>
<acl_role id="super"><acl_permission id="p7" kind="write" xpath="/cib"/></acl_role>
<acl_role id="blind"><acl_permission id="p8" kind="deny" xpath="/cib"/>
<acl_permission id="p9" kind="write" xpath="//resources"/></acl_role>
<acl_role id="barred"><acl_permission id="pa" kind="write" xpath="/cib"/>
<acl_permission id="pb" kind="deny" xpath="//resources"/></acl_role>
<acl_role id="half"><acl_permission id="pc" kind="write" xpath="/cib"/>
<acl_permission id="pd" kind="read" xpath="//resources"/></acl_role>
<acl_role id="reads"><acl_permission id="pe" kind="read" xpath="/cib"/></acl_role>
<acl_role id="writes-a"><acl_permission id="pf" kind="write" reference="a"/></acl_role>
<acl_role id="denies-a"><acl_permission id="pg" kind="deny" reference="a"/></acl_role>
<acl_role id="pairs"><acl_permission id="ph" kind="read" object-type="nvpair" attribute="value"/></acl_role>
</acls></configuration><status/></cib>"#;

const USERS: [&str; 11] = [
    "stranger", "nothing", "operator", "editor", "super", "blind", "barred", "half", "two",
    "three", "pairs",
];

fn cib() -> Element {
    parse(CIB).unwrap()
}

fn policy(user: &str) -> Policy {
    Policy::of(&cib(), user, |_| false).unwrap()
}

/// Who may replace one text of the document by another.
fn may(old: &str, new: &str) -> String {
    let changed = CIB.replacen(old, new, 1);
    assert_ne!(changed, CIB, "{old}");
    let after = parse(&changed).unwrap();
    let allowed = USERS.iter().filter(|user| policy(user).allows(&cib(), &after).is_ok());
    allowed.copied().collect::<Vec<_>>().join(" ")
}

const B: &str = "<primitive id=\"b\" type=\"Dummy\"/>";

/// The second resource with something in it.
fn in_b(inside: &str) -> String {
    format!("<primitive id=\"b\" type=\"Dummy\">{inside}</primitive>")
}

#[test]
fn who_may_change_what() {
    assert_eq!(may(B, ""), "editor super blind half", "delete");
    assert_eq!(
        may(B, &format!("{B}<primitive id='c' type='x'/>")),
        "editor super blind half",
        "create"
    );
    assert_eq!(
        may("id=\"b\" type=\"Dummy\"", "id=\"b\" type=\"x\""),
        "editor super blind half",
        "modify"
    );
    assert_eq!(
        may("value=\"Started\"", "value=\"Stopped\""),
        "operator editor super blind half two"
    );
    assert_eq!(
        may("<nvpair id=\"a-tr\" name=\"target-role\" value=\"Started\"/>", ""),
        "operator editor super blind half two"
    );
    assert_eq!(may("id=\"a-m\"", "id=\"a-m\" score=\"3\""), "editor super blind half two");
    assert_eq!(may("score=\"5\"", "score=\"6\""), "super barred half");
    assert_eq!(
        may("<acl_target id=\"nothing\"><role id=\"nothing\"/></acl_target>", ""),
        "super barred half"
    );
    assert_eq!(may("pacemaker-3.9", "pacemaker-3.8"), "super barred half");
    assert_eq!(may("epoch=\"1\"", "epoch=\"2\""), USERS.join(" "), "every commit does that");
}

#[test]
fn containers_may_only_be_created_for_writable_elements() {
    let role = |name: &str| {
        in_b(&format!(
            "<meta_attributes id='m'><nvpair id='n' name='{name}' value='x'/></meta_attributes>"
        ))
    };
    assert_eq!(may(B, &role("target-role")), "operator editor super blind half");
    assert_eq!(may(B, &role("priority")), "editor super blind half");
    // Pacemaker allows the next three to everybody.
    assert_eq!(may(B, &in_b("<meta_attributes id='m'/>")), "editor super blind half");
    assert_eq!(may(B, &in_b("<!-- note -->")), "editor super blind half");
    let set =
        "score=\"5\"><resource_set id='s'><resource_ref id='b'/></resource_set></rsc_location>";
    assert_eq!(may("score=\"5\"/>", set), "super barred half");
    assert_eq!(may("<acls>", "<acls><acl_role id='new'/>"), "super barred half");
}

#[test]
fn what_pacemaker_lets_pass_is_refused() {
    // Pacemaker lets everybody change the order.
    let group = "<primitive id=\"b\" type=\"Dummy\"/></resources>";
    let turned = parse(
        &CIB.replace(group, "</resources>").replace("<resources>", &format!("<resources>{B}")),
    );
    let turned = turned.unwrap();
    let allowed: Vec<_> =
        USERS.iter().filter(|u| policy(u).allows(&cib(), &turned).is_ok()).collect();
    assert_eq!(allowed, [&"editor", &"super", &"blind", &"half"]);
    // An operator may write what is called target-role, and not make that of something else.
    assert!(
        !may("name=\"passwd\" value=\"hush\"", "name=\"target-role\" value=\"x\"")
            .contains("operator")
    );
    // What is denied cannot go along with what it is in.
    assert!(!may("<resources>", "<resources><primitive id='z' type='x'/>").contains("barred"));
    let without =
        parse(&CIB.replace("<resources>", "<!--").replace("</resources>", "-->")).unwrap();
    let path = policy("barred").allows(&cib(), &without).unwrap_err().path;
    assert_eq!(path, "/cib/configuration/resources");
}

#[test]
fn who_sees_what() {
    let sees = |user: &str| {
        let all = policy(user).visible(&cib())?;
        let resources = all.at(&["configuration", "resources"])?;
        Some(resources.descendants().skip(1).filter_map(Element::id).collect::<Vec<_>>().join(" "))
    };
    let all = Some("a a-m a-tr a-i a-pw b".to_string());
    for user in ["operator", "editor", "super", "blind", "half", "two"] {
        assert_eq!(sees(user), all, "{user}");
    }
    for user in ["stranger", "nothing", "barred"] {
        assert_eq!(sees(user), None, "{user}");
    }
    assert_eq!(sees("three").as_deref(), Some("b"));
    let pairs = policy("pairs").visible(&cib()).unwrap();
    let a = pairs.find_id("a").unwrap();
    assert_eq!(
        (a.attr("type"), pairs.find_id("a-tr").unwrap().attr("value")),
        (None, Some("Started"))
    );
    assert!(pairs.find_id("b").is_none() && pairs.attr("epoch").is_none());
    assert!(policy("blind").visible(&cib()).unwrap().at(&["configuration", "nodes"]).is_none());
}

#[test]
fn groups_exemptions_and_the_switch() {
    assert!(Policy::of(&cib(), "eve", |g| g == "staff").unwrap().sees_all(&cib()));
    assert!(!Policy::of(&cib(), "eve", |g| g == "guests").unwrap().sees_all(&cib()));
    assert!(policy("super").changes_all(&cib()));
    assert!(!policy("barred").changes_all(&cib()) && !policy("operator").changes_all(&cib()));
    for user in EXEMPT {
        assert!(Policy::of(&cib(), user, |_| false).is_none());
    }
    let off =
        parse(&CIB.replace("enable-acl\" value=\"true\"", "enable-acl\" value=\"false\"")).unwrap();
    assert!(Policy::of(&off, "stranger", |_| false).is_none());
}

#[test]
fn a_ban_that_cannot_be_read_bans_everything() {
    let of = |kind: &str| {
        let text =
            CIB.replace("kind=\"deny\" reference=\"a\"", &format!("kind=\"{kind}\" xpath=\"//[\""));
        let cib = parse(&text).unwrap();
        Policy::of(&cib, "three", |_| false).unwrap().visible(&cib).is_some()
    };
    assert!(!of("deny"));
    assert!(of("write"));
}

#[test]
fn what_is_hidden_stays_when_the_rest_is_changed() {
    let hides = CIB.replace(
        "reference=\"a\"/></acl_role>\n<acl_role id=\"pairs\">",
        "xpath=\"//instance_attributes\"/></acl_role>\n<acl_role id=\"pairs\">",
    );
    let cib = parse(&hides).unwrap();
    let three = Policy::of(&cib, "three", |_| false).unwrap();
    let seen = three.visible(&cib).unwrap();
    assert!(seen.find_id("a-pw").is_none() && seen.find_id("a-tr").is_some());
    assert_eq!(three.completed(&cib, &seen), cib);
    let mut changed = seen.clone();
    changed.find_id_mut("a-tr").unwrap().set_attr("value", "Stopped");
    changed.find_id_mut("a").unwrap().push(Element::new("operations").with("id", "new"));
    let whole = three.completed(&cib, &changed);
    assert_eq!(whole.find_id("a-tr").unwrap().attr("value"), Some("Stopped"));
    assert!(whole.find_id("a-pw").is_some() && whole.find_id("new").is_some());
    assert_eq!(three.allows(&cib, &whole), Ok(()));
    // What he sees and leaves out goes.
    changed.find_id_mut("a").unwrap().retain(|c| c.name() != "meta_attributes");
    let whole = three.completed(&cib, &changed);
    assert!(whole.find_id("a-m").is_none() && whole.find_id("a-pw").is_some());
}

#[test]
fn requests_that_change_nothing_need_write_access() {
    use crate::model::attributes::AttributeChange;
    let status = "<status><node_state id='1' uname='n1'><transient_attributes id='1'>\
        <instance_attributes id='status-1'><nvpair id='p' name='pingd' value='100'/>\
        </instance_attributes></transient_attributes></node_state></status>";
    let cib = parse(&CIB.replace("<status/>", status)).unwrap();
    let who = |allowed: &dyn Fn(&Policy) -> Result<(), Denied>| {
        let users = USERS.iter().filter(|user| allowed(&policy(user)).is_ok());
        users.copied().collect::<Vec<_>>().join(" ")
    };
    let writers = "super barred half";
    assert_eq!(who(&|p| p.allows_bump(&cib)), writers);
    assert_eq!(who(&|p| p.allows_settling(&cib, &cib)), writers);
    assert_eq!(who(&|p| p.allows_ticket(&cib, "shop")), writers);
    assert_eq!(who(&|p| p.allows_cleanup(&cib)), writers);
    for (name, value, delta, transient) in [
        ("pingd", Some("100"), None, true),
        ("pingd", None, Some(0), true),
        ("pingd", None, None, true),
        ("private", None, None, true),
        ("standby", None, None, false),
    ] {
        let change = AttributeChange { node: "n1", name, value, delta, transient, set: "" };
        assert_eq!(who(&|p| p.allows_attribute(&cib, &change, false)), writers, "{change:?}");
    }
    let stopped = parse(&CIB.replace("Started", "Stopped")).unwrap();
    assert_eq!(
        who(&|p| p.allows_settling(&self::cib(), &stopped)),
        "operator editor super blind half two"
    );
}
