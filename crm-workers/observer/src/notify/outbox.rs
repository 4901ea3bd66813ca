//! The queues of all recipients.

use std::collections::BTreeMap;

use crm_api::proto::StateReply;
use crm_client::notifications::{MAX_RECIPIENTS, unique_label};
use crm_core::alerts::Recipient;
use serde::{Deserialize, Serialize};

use super::configured::Configured;
use super::queue::Queue;
use super::{Message, side_by_side};

/// By the ID of the recipient. It is a part of the ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbox(BTreeMap<String, Queue>);

impl Outbox {
    /// Queues the news, and sends what is due. Returns why messages are waiting or were dropped, by the ID of their recipient.
    pub fn deliver(
        &mut self,
        recipients: &[Recipient],
        news: &[Message],
        sender: &StateReply,
        now: i64,
    ) -> BTreeMap<String, String> {
        let served = &recipients[..recipients.len().min(MAX_RECIPIENTS)];
        let queues = side_by_side(served, |recipient| {
            let mut queue = self.0.get(&recipient.id).cloned().unwrap_or_default();
            queue.deliver(news, now, || Configured::open(recipient, sender));
            (recipient.id.clone(), queue)
        });
        self.0 = queues.into_iter().collect();

        let problems = recipients.iter().filter_map(|recipient| {
            let problem = match self.0.get(&recipient.id) {
                Some(queue) => queue.problem()?,
                None => {
                    format!("are not delivered: there are more than {MAX_RECIPIENTS} recipients")
                }
            };
            let label = unique_label(recipient, recipients);
            Some((recipient.id.clone(), format!("notifications for {label} {problem}")))
        });
        problems.collect()
    }

    /// Whether any recipient has no message of this alarm left to receive.
    pub fn has_delivered(&self, alarm: &str) -> bool {
        self.0.values().any(|queue| !queue.has_pending(alarm))
    }

    /// The seconds until the next attempt; none if nothing waits.
    pub fn due_in(&self, now: i64) -> Option<i64> {
        self.0.values().filter_map(|queue| queue.due_in(now)).min()
    }
}

#[cfg(test)]
mod tests {
    use crm_core::alerts::WEBHOOK;

    use super::*;
    use crate::notify::samples::{message, sender};
    use crate::notify::webhook::mock::{Mock, answer};

    fn recipient(id: &str, mock: &Mock) -> Recipient {
        Recipient {
            id: id.into(),
            path: WEBHOOK.into(),
            value: Some(mock.url("/T0KEN").to_string()),
            timeout_ms: 0,
            timestamp_format: None,
            params: BTreeMap::new(),
        }
    }

    #[test]
    fn the_waiting_messages_of_release_0_4_0_are_delivered() {
        let stored = r#"{"a":{"pending":[{"kind":"incident","id":"7","resolved":false,
            "subject":"PROBLEM: web is down","body":"Cause n2 failed\n"}],"omitted":2,
            "sent":[900,950],"last_attempt":1000,"failures":3,"error":"Connection refused"}}"#;
        let mut outbox: Outbox = serde_json::from_str(stored).unwrap();
        let mock = Mock::start(|_| answer("204 No Content", ""));

        outbox.deliver(&[recipient("a", &mock)], &[], &sender(), 1030);

        let expected = "`[shop] PROBLEM: web is down`\n```\nCause n2 failed\n\n\
                        2 earlier messages could not be delivered.\n\
                        The delivery has been delayed, so this may be out of date.\nSent by n1.\n```";
        assert_eq!(mock.requests()[0].document["text"], expected);
        assert_eq!(outbox.due_in(1030), None);
    }

    #[test]
    fn a_queue_that_release_0_4_has_stored_is_delivered() {
        let stored = r#"{"a":{"pending":[{"kind":"incident","id":"0a1b2c3d","resolved":false,
            "subject":"PROBLEM: web is down","body":""}],"omitted":0,"sent":[5],"last_attempt":9,"failures":1,
            "error":"the server answered with 503 Service Unavailable"}}"#;
        let mut outbox: Outbox = serde_json::from_str(stored).unwrap();
        let mock = Mock::start(|_| answer("200 OK", "ok"));

        outbox.deliver(&[recipient("a", &mock)], &[], &sender(), 1000);

        let text = mock.requests()[0].document["text"].to_string();
        assert!(text.contains("PROBLEM: web is down"), "{text}");
    }

    #[test]
    fn a_problem_tells_two_webhooks_on_one_host_apart() {
        let working = Mock::start(|_| answer("200 OK", "ok"));
        let failing = Mock::start(|_| answer("200 OK", r#"{"ok":false}"#));
        let recipients = [recipient("a", &working), recipient("b", &failing)];
        let news = [message("1", "PROBLEM: a", "")];

        let problems = Outbox::default().deliver(&recipients, &news, &sender(), 0);

        let expected = "notifications for 127.0.0.1 (b) are not delivered: \
                        the server answered with an error: {\"ok\":false}";
        assert_eq!(problems, BTreeMap::from([("b".into(), expected.into())]));
        assert_eq!(working.requests().len(), 1);
    }
}
