//! Pacemaker's scheduler regression suites, through our library in one process: that of each release,
//! with its rules.

use std::sync::Arc;

use crm_core::scheduler::model::Release;
use crm_tests::conformance::{Case, Suite, differences, ours};
use crm_tests::harness::Test;
use crm_tests::recorded::{self, Recorded};
use crm_tests::skip::Skip;
use libtest_mimic::Failed;

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    let (second, third) =
        (include_str!("../scheduler.known"), include_str!("../scheduler-3.known"));
    let mut tests = recorded::tests("all", || cases("scheduler", with_release_2), second);
    tests.extend(recorded::tests("release_3", || cases("scheduler-3", with_release_3), third));
    tests.extend(
        [
            recorded::tests(
                "release_2_1_6",
                || later("2.1.6"),
                include_str!("../scheduler-2.1.6.known"),
            ),
            recorded::tests(
                "release_2_1_7",
                || later("2.1.7"),
                include_str!("../scheduler-2.1.7.known"),
            ),
            recorded::tests(
                "release_2_1_8",
                || later("2.1.8"),
                include_str!("../scheduler-2.1.8.known"),
            ),
            recorded::tests(
                "release_2_1_9",
                || later("2.1.9"),
                include_str!("../scheduler-2.1.9.known"),
            ),
        ]
        .into_iter()
        .flatten(),
    );
    tests.push(Test::new("printed_text_follows_the_release", printed_text_follows_the_release));
    tests
}

/// Needs no data: the text of `crm_simulate` that changed within 2.1 (N-49, N-70).
fn printed_text_follows_the_release() -> Result<(), Failed> {
    const CIB: &str = "<cib validate-with='none' have-quorum='1'><configuration><crm_config/>\
        <nodes><node id='1' uname='n1'/></nodes><resources>\
        <primitive id='A' class='ocf' provider='test' type='Agent'><meta_attributes id='m'>\
        <nvpair id='m1' name='maintenance' value='true'/></meta_attributes></primitive>\
        <clone id='C'><meta_attributes id='p'><nvpair id='p1' name='promotable' value='true'/></meta_attributes>\
        <primitive id='B' class='ocf' provider='test' type='Agent'/></clone></resources><constraints/></configuration>\
        <status><node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'/></status></cib>";
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(file.path(), CIB)?;
    let changes = [
        (Release::V2_1_6, "Stopped (unmanaged)", "Stopped (maintenance)"),
        (Release::V2_1_8, "promotion score on none", "promotion score (inactive)"),
        (Release::V2_1_8, "enabling is encouraged", "is deprecated"),
        (Release::V2_1_8, "fail-count-A#monitor_5000=value++", "fail-count-A#monitor_5000=1"),
    ];
    for release in Release::ALL {
        let arguments = ["--release", &release.to_string(), "--op-inject", "A_monitor_5000@n1=7"];
        let plain = ours(file.path(), &arguments.map(String::from)[..2], &[])?;
        let injected = ours(file.path(), &arguments.map(String::from), &[])?;
        let text = [plain.summary, plain.scores, injected.summary].concat();
        for (since, before, after) in changes {
            let wanted = if release < since { before } else { after };
            if !text.contains(wanted) {
                return Err(format!("{release} does not print '{wanted}':\n{text}").into());
            }
        }
    }
    Ok(())
}

/// The cases in a directory of the data. `disagreements` finds how we differ from what is recorded of one.
fn cases(
    data: &str,
    disagreements: impl Fn(&Suite, &Case) -> Vec<String> + Copy + Send + Sync + 'static,
) -> Result<Vec<Recorded>, Skip> {
    let suite = Arc::new(Suite::read(data)?);
    let recorded = |case: &Case| {
        let (suite, case) = (Arc::clone(&suite), case.clone());
        let name = format!("{} {}", case.group, case.name);
        Recorded { name, differences: Box::new(move || disagreements(&suite, &case)) }
    };
    Ok(suite.cases.iter().map(recorded).collect())
}

/// The suite of a release after 2.1.5. Its inputs have older feature sets, so the release is named.
fn later(release: &'static str) -> Result<Vec<Recorded>, Skip> {
    cases(&format!("scheduler-{release}"), move |suite, case| {
        compare(suite, case, &["--release", release].map(String::from), &case.arguments)
    })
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
