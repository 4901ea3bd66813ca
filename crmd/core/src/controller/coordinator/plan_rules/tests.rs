mod databases;
mod plans;

use std::sync::LazyLock;

use crm_rules::plan::RULES;

/// Names the rule that a run of the tests leaves out.
const WITHOUT: &str = "CRM_WITHOUT_RULE";

pub(super) fn left_out() -> Option<&'static str> {
    static NAME: LazyLock<Option<String>> = LazyLock::new(|| std::env::var(WITHOUT).ok());
    NAME.as_deref()
}

/// Each line has a rule, and a test that needs it.
const NEEDED_BY: &str = include_str!("tests/needed_by.txt");

/// Runs this program again for each rule.
#[test]
fn each_rule_has_a_test_that_fails_without_it() {
    let lines = Vec::from_iter(NEEDED_BY.lines().map(|line| line.split_once(' ').unwrap()));
    assert!(lines.iter().map(|(name, _)| *name).eq(RULES.iter().map(|rule| rule.name)));

    let passes_without = |(name, test): &&(&str, &str)| {
        let mut command = std::process::Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", test]).env(WITHOUT, name).env_remove("CRM_LONG");
        command.output().unwrap().status.success()
    };
    let unproven = Vec::from_iter(lines.iter().filter(passes_without));
    assert!(
        unproven.is_empty(),
        "these tests pass without their rules, or do not exist: {unproven:?}"
    );
}
