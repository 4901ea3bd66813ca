//! Transitions, put together from the events that tell of them and the inputs that were kept.

use std::collections::BTreeSet;

use crm_api::proto::Event;

use super::Kept;

/// One transition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transition {
    /// Its number.
    pub number: u64,
    /// The name of its input.
    pub input: String,
    /// The node that coordinated.
    pub node: String,
    /// In milliseconds of the epoch.
    pub begun_ms: u64,
    /// None: not known, or it still runs.
    pub ended_ms: Option<u64>,
    /// How it ended, in words; empty while that is not known.
    pub end: String,
    /// It did not come to its end, or something in it failed.
    pub failed: bool,
    /// What it did, one action a line; empty if only its input is known.
    pub actions: Vec<String>,
    /// How many actions it had; of a large one only the first are named.
    pub count: usize,
    /// The nodes that it was to fence.
    pub fenced: Vec<String>,
}

impl Transition {
    /// Resources, nodes and failures that it was about.
    pub fn tags(&self, events: &[Event]) -> BTreeSet<String> {
        let inside = |e: &&Event| {
            e.time_ms >= self.begun_ms && self.ended_ms.is_none_or(|end| e.time_ms <= end)
        };
        let mut tags = BTreeSet::new();
        for event in events.iter().filter(inside).filter(|e| e.kind == "operation") {
            tags.insert(event.resource.clone());
            tags.insert(event.node.clone());
            if event.failed {
                tags.insert("failed".into());
            }
        }
        for fenced in &self.fenced {
            tags.extend(["fencing".to_string(), fenced.clone()]);
        }
        tags.remove("");
        tags
    }
}

/// All transitions, oldest first.
pub(super) fn gather<'a>(
    events: impl IntoIterator<Item = &'a Event>,
    inputs: &[Kept],
) -> Vec<Transition> {
    let mut all: Vec<Transition> = Vec::new();
    for event in events.into_iter().filter(|e| e.kind == "transition" && e.transition > 0) {
        if !event.input.is_empty() {
            all.push(Transition {
                number: event.transition,
                input: event.input.clone(),
                node: event.node.clone(),
                begun_ms: event.time_ms,
                ended_ms: event.failed.then_some(event.time_ms),
                end: if event.failed { event.text.clone() } else { String::new() },
                failed: event.failed,
                actions: event.detail.lines().map(str::to_string).collect(),
                count: event.action_count.map_or(event.detail.lines().count(), |n| n as usize),
                fenced: event.fenced.clone(),
            });
        } else if let Some(begun) = all
            .iter_mut()
            .rev()
            .find(|t| t.number == event.transition && t.node == event.node && t.end.is_empty())
        {
            begun.ended_ms = Some(event.time_ms);
            begun.end.clone_from(&event.text);
            begun.failed |= event.failed;
        }
    }
    for kept in inputs {
        if !all.iter().any(|t| t.input == kept.name && t.node == kept.node) {
            all.push(Transition {
                number: kept.number,
                input: kept.name.clone(),
                node: kept.node.clone(),
                begun_ms: kept.time_ms,
                ended_ms: None,
                end: "its events are no longer known".into(),
                failed: false,
                actions: Vec::new(),
                count: 0,
                fenced: Vec::new(),
            });
        }
    }
    all.sort_by_key(|t| (t.begun_ms, t.number));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_that_are_not_named_count_too() {
        let begun = |detail: &str| Event {
            kind: "transition".into(),
            transition: 1,
            input: "pe-input-1".into(),
            detail: detail.into(),
            ..Event::default()
        };
        let count = |detail: &str| gather(&[begun(detail)], &[])[0].count;
        assert_eq!(count("start a on n1\nstart b on n1"), 2);
        let counted = Event { action_count: Some(40), ..begun("start a on n1\n...") };
        assert_eq!(gather(&[counted], &[])[0].count, 40);
    }
}
