//! Pacemaker's scheduler regression suites, through our library in one process: that of 2.1.5, and
//! that of 3.0.2 with the rules of that release.

use std::sync::Arc;

use crm_tests::conformance::{Case, Suite, differences, ours};
use crm_tests::harness::Test;
use crm_tests::recorded::{self, Recorded};
use crm_tests::skip::Skip;

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    let (second, third) =
        (include_str!("../scheduler.known"), include_str!("../scheduler-3.known"));
    let mut tests = recorded::tests("all", || cases("scheduler", with_release_2), second);
    tests.extend(recorded::tests("release_3", || cases("scheduler-3", with_release_3), third));
    tests
}

/// How we differ from what is recorded of a case.
type Disagreements = fn(&Suite, &Case) -> Vec<String>;

fn cases(data: &str, disagreements: Disagreements) -> Result<Vec<Recorded>, Skip> {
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
