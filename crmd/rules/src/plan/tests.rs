use super::*;

fn stage(rule: &Rule) -> (u8, &'static str, bool) {
    fn is_shared<T, R>(code: Code<T, R>) -> bool {
        matches!(code, Code::Shared(_))
    }
    match rule.stage {
        Stage::State(_) => (0, "state", true),
        Stage::Input(code) => (1, "input", is_shared(code)),
        Stage::Revise(code) => (2, "revise", is_shared(code)),
        Stage::Order(code) => (3, "order", is_shared(code)),
        Stage::Omit(code) => (4, "omit", is_shared(code)),
    }
}

#[test]
fn the_list_has_the_order_in_which_the_rules_apply() {
    assert!(RULES.iter().map(|rule| stage(rule).0).is_sorted());
}

#[test]
fn the_manual_has_every_rule_in_its_place() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/design/plan-rules.md");
    let page = std::fs::read_to_string(path).unwrap();
    let mut heading = "";
    let mut documented = Vec::new();
    for line in page.lines() {
        heading = line.strip_prefix("## ").unwrap_or(heading);
        if let Some((name, rest)) = line.strip_prefix("| `").and_then(|row| row.split_once('`')) {
            documented.push((name, heading.to_lowercase(), !rest.starts_with(" †")));
        }
    }
    let listed = RULES.iter().map(|rule| (rule.name, stage(rule).1.to_string(), stage(rule).2));
    assert_eq!(documented, Vec::from_iter(listed));
}
