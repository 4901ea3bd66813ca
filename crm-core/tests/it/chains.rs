//! The stack that the scheduler and its explanations need does not grow with the configuration.

use crm_core::cib::parse;
use crm_core::explain;
use crm_core::rules::Moment;
use crm_core::scheduler::{Input, schedule};

/// Half of what Rust gives a thread. An overflow aborts the test program.
const STACK: usize = 1 << 20;

fn primitives(count: usize) -> String {
    let one = |n| format!("<primitive id='r{n}' class='ocf' provider='crm' type='Dummy'/>");
    (0..count).map(one).collect()
}

fn chain(count: usize, link: impl Fn(usize, usize) -> String) -> String {
    (1..count).map(|n| link(n - 1, n)).collect()
}

fn colocation(dependent: usize, primary: usize) -> String {
    format!(
        "<rsc_colocation id='c{dependent}' rsc='r{dependent}' with-rsc='r{primary}' score='INFINITY'/>"
    )
}

/// Schedules a cluster of one node, explains every action, and counts the resources that are started.
fn starts(strategy: &str, resources: &str, constraints: &str) -> usize {
    let text = format!(
        "<cib validate-with='pacemaker-3.9' have-quorum='1'><configuration><crm_config>\
         <cluster_property_set id='o'><nvpair id='o1' name='stonith-enabled' value='false'/>\
         <nvpair id='o2' name='enable-startup-probes' value='false'/>\
         <nvpair id='o3' name='placement-strategy' value='{strategy}'/></cluster_property_set></crm_config>\
         <nodes><node id='1' uname='n1'/></nodes><resources>{resources}</resources>\
         <constraints>{constraints}</constraints></configuration><status>\
         <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'/></status></cib>"
    );
    let work = move || {
        let cib = parse(&text).unwrap_or_else(|error| panic!("{error}"));
        // Explanations are made from what a run has recorded.
        let input = Input { record: true, ..Input::new(&cib, Moment { epoch: 0, offset: 0 }) };
        let plan = schedule(&input).plan;
        explain::actions(&plan)
            .iter()
            .filter(|a| !a.held && a.action.starts_with("start of r"))
            .count()
    };
    let thread = std::thread::Builder::new().stack_size(STACK).spawn(work);
    thread.ok().and_then(|thread| thread.join().ok()).unwrap_or_else(|| panic!("no plan"))
}

#[test]
fn colocation_chains_in_both_directions() {
    assert_eq!(starts("default", &primitives(1200), &chain(1200, colocation)), 1200);
    assert_eq!(starts("default", &primitives(1200), &chain(1200, |a, b| colocation(b, a))), 1200);
}

#[test]
fn a_colocation_chain_with_utilization() {
    assert_eq!(starts("balanced", &primitives(500), &chain(500, colocation)), 500);
}

#[test]
fn an_order_chain() {
    let order = |a, b| format!("<rsc_order id='o{a}-{b}' first='r{a}' then='r{b}'/>");
    assert_eq!(starts("default", &primitives(6000), &chain(6000, order)), 6000);
}

#[test]
fn a_large_group() {
    assert_eq!(starts("default", &format!("<group id='g'>{}</group>", primitives(1200)), ""), 1200);
}

/// Access control lists have XPath expressions, so the daemon evaluates them.
#[test]
fn an_xpath_has_a_bounded_number_of_operators() {
    let document = crm_core::cib::Element::new("cib");
    let union = |paths: usize| crm_core::xpath::XPath::parse(&vec!["/cib"; paths].join("|"));
    assert_eq!(union(501).unwrap().select(&document).len(), 1);
    assert!(union(100_000).is_err_and(|error| error.contains("more than 500 operators")));
}
