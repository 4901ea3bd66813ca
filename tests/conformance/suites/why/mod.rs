//! `crm why` for every resource and node of many clusters: no reason is circular, and no name is internal.

mod reader;

use crm_client::access::FileAccess;
use crm_client::predict::{Predictor, Snapshot};
use crm_core::cib::{self, Element};
use crm_core::rules::Moment;
use crm_core::scheduler::{self, Input};
use crm_tests::conformance::{Suite, sample};
use crm_tests::harness::Test;
use libtest_mimic::Failed;

use reader::{Reader, circular_reason};

/// How many random clusters are explained.
const SEEDS: u64 = 20;
/// Each question runs the scheduler, so larger cases are read from one plan, without what the client adds.
const LARGEST_ASKED: usize = 12_000;

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    vec![
        Test::needing("regression_suite", Suite::find, |suite| regression_suite(&suite)),
        Test::new("random_clusters", random_clusters),
        Test::new("the_reader_finds_known_faults", known_faults),
    ]
}

fn regression_suite(suite: &Suite) -> Result<(), Failed> {
    let mut tally = Tally::default();
    for case in &suite.cases {
        let text = std::fs::read_to_string(suite.input(case))?;
        tally.judge(&case.name, &cib::parse(&text)?, text.len() <= LARGEST_ASKED)?;
    }
    tally.verdict(4_000)
}

fn random_clusters() -> Result<(), Failed> {
    let mut tally = Tally::default();
    for seed in 0..SEEDS {
        tally.judge(&format!("seed {seed}"), &sample(seed).cib, true)?;
    }
    tally.verdict(100)
}

#[derive(Default)]
struct Tally {
    explanations: usize,
    wrong: Vec<String>,
}

impl Tally {
    fn judge(&mut self, case: &str, cib: &Element, asks: bool) -> Result<(), Failed> {
        let now = Moment { epoch: 1_700_000_000, offset: 0 };
        let schedule = scheduler::schedule(&Input { record: true, ..Input::new(cib, now) });
        let plan = &schedule.plan;
        let snapshot = Snapshot::new(cib.clone());
        let predictor = Predictor::new(&mut FileAccess::in_memory(cib.clone()), &snapshot)?;
        let mut texts = Vec::new();
        // The report of a group, clone or bundle contains those of its parts.
        for &rsc in &plan.top {
            texts.push(match asks {
                true => predictor.why(&plan[rsc].id, None, false)?.text,
                false => crm_core::explain::resource(plan, rsc).to_string(),
            });
        }
        for &node in &plan.node_order {
            texts.push(match asks {
                true => predictor.why(&plan[node].name, None, true)?.text,
                false => crm_core::explain::node(plan, node).to_string(),
            });
        }
        let fencings = schedule.graph.actions().filter(|(_, action)| !action.downed.is_empty());
        let fencings = fencings.filter(|(_, action)| action.operation == "stonith");
        texts.extend(fencings.filter_map(|(_, action)| action.reason.clone()));
        let reader = Reader::new(cib, plan);
        for text in &texts {
            self.explanations += 1;
            if let Some(name) = reader.internal_name(text) {
                let line = text.lines().find(|line| line.contains(name)).unwrap_or_default();
                self.wrong.push(format!("{case}: {name} is an internal name: {line}"));
            }
            self.wrong.extend(circular_reason(text).map(|it| format!("{case}: circular: {it}")));
        }
        Ok(())
    }

    fn verdict(mut self, least: usize) -> Result<(), Failed> {
        let (count, all) = (self.wrong.len(), self.explanations);
        self.wrong.truncate(40);
        match count {
            0 if all >= least => Ok(()),
            0 => Err(format!("only {all} explanations were read").into()),
            _ => Err(format!("{count} of {all} are wrong\n{}", self.wrong.join("\n")).into()),
        }
    }
}

fn known_faults() -> Result<(), Failed> {
    let circular = [
        "n1 is offline\n  it takes no resources: it is offline\n    because n1 is offline",
        "n1 is online\n  it takes no resources: it is in standby\n    because n1 is in standby",
        "n1 is online\n  to be done: fencing of n1 (reboot)\n    because n1 has to be fenced first",
        "db does not run\n  because n1 is offline\n  because the link is down\n  because n1 is offline",
    ];
    let cib = cib::parse(
        "<cib><configuration><nodes><node id='1' uname='n1'/></nodes><resources><bundle id='web'>\
         <podman image='i'/></bundle></resources></configuration><status/></cib>",
    )?;
    let plan = scheduler::schedule(&Input::new(&cib, Moment { epoch: 0, offset: 0 })).plan;
    let reader = Reader::new(&cib, &plan);
    let internal = [
        "group:internal_colocation, where vip is",
        "monitor failed [db_monitor_10000]",
        "db:0 runs on n1",
        "web-podman-0 runs on n1",
        "attribute '#uname' of n1",
        "fail-count-db is set",
    ];
    let missed = circular.into_iter().filter(|text| circular_reason(text).is_none());
    let mut missed =
        missed.chain(internal.into_iter().filter(|text| reader.internal_name(text).is_none()));
    missed.next().map_or(Ok(()), |text| Err(format!("not found: {text}").into()))
}
