use super::*;
use crate::cib::parse;
use crate::scheduler::model::QuorumPolicy;
use crate::scheduler::{self, Input};

/// 2026-11-06T12:00:00Z, the time of the last commit.
const COMMITTED: i64 = 1_793_966_400;
const AFTERNOON: &str = "<rule id='r'><date_expression id='d' operation='date_spec'>\
                         <date_spec id='s' hours='13-17'/></date_expression></rule>";
const PAST: &str =
    "<rule id='r'><date_expression id='d' operation='gt' start='2020-01-01'/></rule>";

fn set(id: &str, attributes: &str, rule: &str, name: &str, value: &str) -> String {
    format!(
        "<cluster_property_set id='{id}' {attributes}>{rule}\
         <nvpair id='{id}-p' name='{name}' value='{value}'/></cluster_property_set>"
    )
}

fn document(sets: &[String]) -> Element {
    parse(&format!(
        "<cib validate-with='pacemaker-3.9' cib-last-written='Fri Nov  6 12:00:00 2026'><configuration>\
         <crm_config>{}</crm_config><nodes><node id='1' uname='n1'/></nodes><resources/><constraints/>\
         </configuration><status><node_state id='1' uname='n1'/></status></cib>",
        sets.concat()
    ))
    .unwrap()
}

fn hours_later(hours: i64) -> Moment {
    Moment { epoch: COMMITTED + hours * 3600, offset: 0 }
}

fn scheduler_fences(cib: &Element, now: Moment) -> bool {
    scheduler::status(&Input::new(cib, now)).options.fencing
}

#[test]
fn the_scheduler_and_the_daemon_read_the_same_value() {
    let old = |id, attributes, rule, value| set(id, attributes, rule, "stonith-enabled", value);
    let reference =
        "<cluster_property_set id='z' score='1'><nvpair id-ref='a-p'/></cluster_property_set>";
    for (sets, expected) in [
        (vec![], true),
        (vec![old("a", "", "", "No")], false),
        (vec![old("a", "", "", "perhaps")], true),
        (vec![old("a", "", PAST, "false")], false),
        (vec![old("a", "", AFTERNOON, "false")], true),
        (vec![old("a", "", "", "true"), old("b", "", "", "false")], false),
        (vec![old("a", "score='2'", "", "true"), old("b", "score='1'", "", "false")], true),
        (vec![old(BOOTSTRAP, "", "", "true"), old("b", "score='INFINITY'", "", "false")], true),
        (vec![old(BOOTSTRAP, "", "", "true"), set("b", "", "", FENCING, "off")], false),
        (vec![old(BOOTSTRAP, "", "", "false"), old("b", "", "", "#default")], true),
        (vec![old("a", "", "", "false"), old("b", "", "", "true"), reference.into()], false),
    ] {
        let cib = document(&sets);
        let properties = Properties::in_force(&cib);
        let seen = [properties.is_on(FENCING), properties.is_on("stonith-enabled")];
        assert_eq!(
            (seen, scheduler_fences(&cib, hours_later(0))),
            ([expected; 2], expected),
            "{cib}"
        );
    }
}

#[test]
fn values_have_one_spelling() {
    let cib = document(&[
        set("a", "", "", "no-quorum-policy", "Ignore"),
        set("b", "", "", "maintenance-mode", "YES"),
        set("c", "", "", "crmd-transition-delay", "2s"),
    ]);
    let properties = Properties::in_force(&cib);
    let values =
        ["no-quorum-policy", "maintenance-mode", "transition-delay"].map(|n| properties.get(n));
    assert_eq!(values, ["ignore", "true", "2s"].map(Some));
    assert_eq!(properties.text("maintenance-mode"), Some("YES"));
    let options = scheduler::status(&Input::new(&cib, hours_later(0))).options;
    assert_eq!((options.quorum_policy, options.maintenance), (QuorumPolicy::Ignore, true));
}

#[test]
fn unset_and_invalid_values_have_the_default_in_the_table() {
    let invalid: Vec<String> = names().map(|name| set(name, "", "", name, "soon")).collect();
    for cib in [document(&[]), document(&invalid)] {
        let p = Properties::in_force(&cib);
        let times = [
            p.fencing_timeout(),
            p.priority_fencing_delay(),
            p.cluster_delay(),
            p.transition_delay(),
            p.recheck_interval().unwrap(),
            p.integration_timeout(),
            p.finalization_timeout(),
            p.shutdown_timeout(),
        ];
        assert_eq!(times.map(|time| time.as_secs()), [60, 0, 60, 0, 900, 10, 30, 1200]);
        assert_eq!((p.max_fencing_attempts(), p.quorum_policy()), (10, QuorumPolicy::Stop));
        let kept = InputLimits { normal: Some(4000), warnings: Some(5000), errors: None };
        assert_eq!(p.input_limits(), kept);
        assert_eq!(
            [p.watchdog_timeout(), p.cold_start_wait(), p.node_pending_timeout()],
            [None; 3]
        );
        assert!(p.fences_unknown_nodes() && p.probes_at_startup() && !p.relies_on_leases());
    }
}

#[test]
fn a_date_changes_a_property_only_through_a_commit() {
    let cib = document(&[set("a", "", AFTERNOON, FENCING, "false")]);
    let mut input = cib.clone();
    clock::pin(&cib, &mut input);
    assert!(scheduler_fences(&input, hours_later(2)) && !scheduler_fences(&cib, hours_later(2)));
    let is_due = [0, 2, 8].map(|hours| clock::advanced(&cib, hours_later(hours)).is_some());
    assert_eq!(is_due, [false, true, false]);
}

#[test]
fn all_members_use_the_time_zone_of_the_coordinator() {
    let cib = document(&[set("a", "", AFTERNOON, FENCING, "false")]);
    let east = Moment { epoch: COMMITTED, offset: 7200 };
    let mut new = clock::advanced(&cib, east).unwrap();
    new.set_attr("cib-last-written", cib.attr("cib-last-written").unwrap());
    assert!(!Properties::in_force(&new).is_on(FENCING) && !scheduler_fences(&new, hours_later(0)));
    assert_eq!(clock::advanced(&new, east), None);
}

#[test]
fn no_date_disables_the_fencing_of_a_node_that_has_missed_it() {
    let mut cib = document(&[set("a", "", AFTERNOON, FENCING, "false")]);
    let time = clock::time_of_departure(&cib);
    clock::record_departure(cib.at_mut(&["status", "node_state"]).unwrap(), time);
    cib.set_attr("cib-last-written", "Fri Nov  6 14:00:00 2026");
    let mut input = cib.clone();
    clock::pin(&cib, &mut input);
    assert!(Properties::in_force(&cib).is_on(FENCING) && scheduler_fences(&input, hours_later(2)));

    let mut by_hand = cib.clone();
    override_value(&mut by_hand, "stonith-enabled", "false");
    assert!(!Properties::in_force(&by_hand).is_on(FENCING));
    clock::record_departure(cib.at_mut(&["status", "node_state"]).unwrap(), None);
    assert!(!Properties::in_force(&cib).is_on(FENCING));
}
