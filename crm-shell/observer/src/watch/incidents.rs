//! Which failures the recipients have been told of.

use crm_client::incident::{self, Class, Incident};
use serde::{Deserialize, Serialize};

use crate::notify::{Kind, Message};

/// How many incidents are remembered. What has ended before the oldest of them counts as reported.
const REMEMBERED: usize = 200;
/// How many incidents of one run get their whole text, for which the scheduler runs.
const DESCRIBED: usize = 5;
/// The first run with a recipient may begin this long after the commit that has added it.
const SETUP_S: i64 = 10;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reported {
    /// What had ended by then is not reported.
    since_ms: u64,
    /// The ID of each, and its end once that has been reported.
    known: Vec<(String, Option<u64>)>,
}

impl Reported {
    pub fn new(now: i64) -> Reported {
        Reported { since_ms: (now - SETUP_S).max(0).unsigned_abs() * 1000, known: Vec::new() }
    }

    /// A failure that is over when it is first seen has only one message. One that has interrupted no service, such as a
    /// full disk, is not over while one of its nodes is `ailing`.
    pub fn update(
        &mut self,
        incidents: &[Incident],
        ailing: &[&str],
        describe: &mut dyn FnMut(&Incident) -> String,
    ) -> Vec<Message> {
        let mut messages = Vec::new();
        for it in incidents {
            // Its ID changes when the histories of two partitions are merged.
            let at = self.known.iter().position(|(id, _)| *id == it.id || it.aliases.contains(id));
            let is_resolved = at.is_some_and(|at| self.known[at].1.is_some());
            let persists = !is_resolved
                && it.outages.is_empty()
                && it.nodes.iter().any(|node| ailing.contains(&node.as_str()));
            let ended_ms = it.ended_ms.filter(|_| !persists);
            let id = match at.map(|at| &mut self.known[at]) {
                Some((_, end)) if end.is_some() == ended_ms.is_some() => {
                    *end = ended_ms.max(*end);
                    continue;
                }
                Some((id, end)) => {
                    *end = ended_ms;
                    id.clone()
                }
                None if it.class != Class::Failure
                    || it.ended_ms.is_some_and(|end| end <= self.since_ms) =>
                {
                    continue;
                }
                None => {
                    self.known.push((it.id.clone(), ended_ms));
                    it.id.clone()
                }
            };
            let body = if messages.len() < DESCRIBED { describe(it) } else { incident::line(it) };
            let subject = if it.outages.is_empty() {
                it.title.clone()
            } else {
                format!("{}; {}", it.impact, it.title)
            };
            messages.push(Message::new(Kind::Incident, &id, ended_ms.is_some(), &subject, &body));
        }
        self.forget(incidents);
        messages
    }

    fn forget(&mut self, incidents: &[Incident]) {
        let surplus = self.known.len().saturating_sub(REMEMBERED);
        let is_open = |id: &String| {
            incidents
                .iter()
                .any(|it| it.ended_ms.is_none() && (it.id == *id || it.aliases.contains(id)))
        };
        for (_, end) in self.known.extract_if(.., |(id, _)| !is_open(id)).take(surplus) {
            self.since_ms = self.since_ms.max(end.unwrap_or(0));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn incident(id: &str, alias: &str, class: &str, ended_ms: Option<u64>) -> Incident {
        let mut all = json!({ "id": id, "aliases": [alias], "class": class, "began_ms": 0, "ended_ms": ended_ms, "title": "", "impact": "" });
        all["cause"] = json!({ "kind": "unknown" });
        for list in [
            "evidence",
            "steps",
            "outages",
            "placements",
            "to_do",
            "advice",
            "unknown",
            "nodes",
            "resources",
        ] {
            all[list] = json!([]);
        }
        serde_json::from_value(all).unwrap()
    }

    #[test]
    fn a_full_disk_is_resolved_when_its_node_is_well() {
        let (mut reported, mut disk) = (Reported::new(0), [incident("a", "", "failure", Some(5))]);
        disk[0].nodes = vec!["n2".into()];
        let news = ["n2", "n2", "n1", "n2"].map(|ailing| {
            reported.update(&disk, &[ailing], &mut |_| String::new()).pop().map(|it| it.resolved)
        });
        assert_eq!(news, [Some(false), None, Some(true), None]);
    }

    #[test]
    fn a_failure_is_reported_when_it_begins_and_ends_even_if_its_id_changes() {
        let mut reported = Reported::new(100);
        let mut news = |all: &[Incident]| {
            Vec::from_iter(
                reported
                    .update(all, &[], &mut |_| String::new())
                    .into_iter()
                    .map(|it| (it.id, it.resolved)),
            )
        };
        assert_eq!(
            news(&[incident("old", "", "failure", Some(5)), incident("move", "", "planned", None)]),
            []
        );
        assert_eq!(news(&[incident("a", "", "failure", None)]), [("a".into(), false)]);
        assert_eq!(news(&[incident("a", "", "failure", None)]), []);
        assert_eq!(news(&[incident("b", "a", "failure", Some(200_000))]), [("a".into(), true)]);
        let many = Vec::from_iter(
            (0..300).map(|n| incident(&n.to_string(), "", "failure", Some(300_000 + n))),
        );
        assert_eq!((news(&many).len(), news(&many).len()), (300, 0));
    }
}
