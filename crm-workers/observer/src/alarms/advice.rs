//! Shortens findings for a phone.

use crm_core::scalar::step::{Kind, Step};

/// The steps up to the first command, which is preferably one that repairs. They have no other command.
pub fn up_to_first_command(steps: &[Step]) -> Vec<&Step> {
    let repair = steps.iter().position(|step| step.command.is_some() && step.kind != Kind::Inspect);
    let Some(chosen) = repair.or_else(|| steps.iter().position(|step| step.command.is_some()))
    else {
        return steps.iter().collect();
    };

    let manual = steps[..chosen].iter().filter(|step| step.command.is_none());
    manual.chain([&steps[chosen]]).collect()
}

/// At most about `limit` bytes. It ends with a clause if possible, and otherwise with a word and dots.
pub fn shortened(text: &str, limit: usize) -> String {
    if text.len() <= limit {
        return text.into();
    }

    let mut head = &text[..text.floor_char_boundary(limit)];
    // A remark in parentheses is kept whole, or not at all.
    if let Some((before, _)) = head.rsplit_once('(').filter(|(_, remark)| !remark.contains(')')) {
        head = before;
    }
    let clause = [". ", "; ", ": ", ", "].iter().filter_map(|joint| head.rfind(joint)).max();
    match clause.filter(|end| *end >= limit / 3) {
        Some(end) => head[..end].into(),
        None => format!("{} ...", head.rsplit_once(' ').map_or(head, |(words, _)| words)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_not_cut_within_parentheses() {
        let text = "replication has stopped: error 1593 (fatal error, such as equal server IDs)";
        assert_eq!(shortened(text, 60), "replication has stopped");
    }

    #[test]
    fn advice_keeps_one_whole_command() {
        let look = Step::inspect("crm why db", "has the details");
        let work = Step::manual("install it");
        let repair = Step::repair("crm resource refresh db");

        let all = [look.clone(), work.clone(), repair.clone(), Step::repair("crm node online n2")];
        assert_eq!(up_to_first_command(&all), [&work, &repair]);
        assert_eq!(up_to_first_command(&[work.clone(), look.clone()]), [&work, &look]);
    }

    #[test]
    fn a_text_ends_with_a_clause_or_a_word() {
        assert_eq!(shortened("n2 is lost: nothing is started", 20), "n2 is lost");
        assert_eq!(shortened("the disk of nö is full", 14), "the disk of ...");
    }
}
