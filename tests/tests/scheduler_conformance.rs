//! Pacemaker's scheduler regression suites, through our library in one process: that of 2.1.5, and
//! that of 3.0.2 with the rules of that release.

use std::process::ExitCode;
use std::sync::Arc;

use crm_tests::conformance::{Case, Suite, differences, ours};
use crm_tests::recorded::{self, Recorded};

fn main() -> ExitCode {
    let suite = |name, data, known, disagreements: Disagreements| recorded::Suite {
        name,
        cases: cases(data, disagreements),
        known,
    };
    let second = include_str!("../conformance/scheduler.known");
    let third = include_str!("../conformance/scheduler-3.known");
    recorded::suites(vec![
        suite("all", "scheduler", second, with_release_2),
        suite("release_3", "scheduler-3", third, with_release_3),
    ])
}

/// How we differ from what is recorded of a case.
type Disagreements = fn(&Suite, &Case) -> Vec<String>;

fn cases(data: &str, disagreements: Disagreements) -> Result<Vec<Recorded>, String> {
    let suite = Arc::new(Suite::read(data)?);
    let recorded = |case: &Case| {
        let (suite, case) = (Arc::clone(&suite), case.clone());
        let name = format!("{} {}", case.group, case.name);
        Recorded { name, differences: Box::new(move || disagreements(&suite, &case)) }
    };
    Ok(suite.cases.iter().map(recorded).collect())
}

fn with_release_2(suite: &Suite, case: &Case) -> Vec<String> {
    compare(suite, case, &[], &case.arguments)
}

/// The newer suite gives the arguments of a case to both runs.
fn with_release_3(suite: &Suite, case: &Case) -> Vec<String> {
    let release = ["--release", "3"].map(String::from);
    compare(suite, case, &[&release[..], &case.arguments[..]].concat(), &[])
}

fn compare(suite: &Suite, case: &Case, both: &[String], second: &[String]) -> Vec<String> {
    match ours(&suite.input(case), both, second) {
        Ok(verdict) => differences(&suite.expected(case), &verdict),
        Err(error) => vec![error.to_string()],
    }
}
