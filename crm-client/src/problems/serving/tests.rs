//! Stops that the administrator has asked for, on a pair with the primitives `base` and `app`.

use crm_core::cib::parse;

use crate::problems::Assessment;

const DISABLED: &str =
    "<meta_attributes id='m'><nvpair id='t' name='target-role' value='Stopped'/></meta_attributes>";
const COLOCATION: &str = "<rsc_colocation id='c' rsc='app' with-rsc='base' score='INFINITY'/>";
const ORDER: &str = "<rsc_order id='o' first='base' then='app'/>";

/// The state of `app`, and the problems about it, while nothing runs.
fn app(in_base: &str, constraints: &str) -> (String, Vec<String>) {
    let member = "in_ccm='true' crmd='online' join='member' expected='member'";
    let agent = "class='ocf' provider='x' type='y'";
    let text = format!(
        "<cib validate-with='pacemaker-3.9' have-quorum='1' dc-uuid='1'><configuration><crm_config>\
         <cluster_property_set id='s'><nvpair id='p' name='enable-startup-probes' value='false'/></cluster_property_set>\
         </crm_config><nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources>\
         <primitive id='power' class='stonith' type='fence_x'/><primitive id='base' {agent}>{in_base}</primitive>\
         <primitive id='app' {agent}/></resources><constraints>{constraints}</constraints></configuration>\
         <status><node_state id='1' uname='n1' {member}/><node_state id='2' uname='n2' {member}/></status></cib>"
    );
    let assessment = Assessment::new(&parse(&text).unwrap(), None, 1_800_000_000);

    let service = assessment.services.iter().find(|service| service.name == "app").unwrap();
    let own =
        assessment.problems.iter().filter(|problem| problem.subject.as_deref() == Some("app"));
    (service.summary(), own.map(|problem| format!("{}: {}", problem.code, problem.text)).collect())
}

/// A ban with a date expression that holds, and `more` in its rule.
fn timed_ban(id: &str, resource: &str, more: &str) -> String {
    format!(
        "<rsc_location id='{id}' rsc='{resource}'><rule id='{id}-rule' score='-INFINITY'>\
         <date_expression id='d' operation='gt' start='2020-01-01'/>{more}</rule></rsc_location>"
    )
}

#[test]
fn what_depends_on_a_disabled_resource_is_stopped_on_purpose() {
    for constraints in [COLOCATION, ORDER] {
        let (state, problems) = app(DISABLED, constraints);

        assert_eq!(state, "stopped on purpose");
        assert_eq!(
            problems,
            ["resource-stopped-on-purpose: app does not run, because base is disabled"]
        );
    }

    assert_eq!(app(DISABLED, &ORDER.replace("/>", " kind='Optional'/>")).0, "down");
}

#[test]
fn a_rule_about_the_time_stops_a_service_and_its_dependents_on_purpose() {
    let (state, problems) = app("", &timed_ban("night", "app", ""));
    assert_eq!(state, "stopped on purpose");
    assert!(problems[0].ends_with("location 'night' excludes app at this time"), "{problems:?}");

    assert_eq!(app("", &(timed_ban("night", "base", "") + COLOCATION)).0, "stopped on purpose");
}

#[test]
fn a_ban_or_a_missing_attribute_remains_an_outage() {
    let attribute = "<expression id='e' attribute='pingd' operation='not_defined'/>";
    let bans = "<rsc_location id='a' rsc='app' node='n1' score='-INFINITY'/>\
                <rsc_location id='b' rsc='app' node='n2' score='-INFINITY'/>";

    for constraints in
        [timed_ban("net", "app", attribute), timed_ban("cli-ban", "app", ""), bans.into()]
    {
        let (state, problems) = app("", &constraints);

        assert_eq!(state, "down");
        assert!(problems[0].starts_with("resource-stopped: "), "{problems:?}");
    }
}
