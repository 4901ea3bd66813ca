//! The messages of one delivery, and their text.

use crm_api::proto::StateReply;
use crm_core::redact::one_line;

use super::{Kind, Message};

const MAX_CLUSTER_NAME: usize = 200;

/// The messages that one recipient gets together, oldest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    pub messages: Vec<Message>,
    /// Sentences about the delivery itself.
    pub remarks: Vec<String>,
}

impl Batch {
    pub fn subject(&self, sender: &StateReply) -> String {
        let cluster = if sender.cluster_name.is_empty() { "crm" } else { &sender.cluster_name };
        let cluster = one_line(cluster, MAX_CLUSTER_NAME);
        let leading = self.leading().map_or("", |message| &message.subject);

        match self.messages.len() {
            0 | 1 => format!("[{cluster}] {leading}"),
            count => format!("[{cluster}] {leading} (and {} more)", count - 1),
        }
    }

    /// The latest message of an open alarm, preferably not a warning. If none is open, the last message.
    fn leading(&self) -> Option<&Message> {
        let latest = self.messages.iter().enumerate().filter_map(|(index, message)| {
            let later = &self.messages[index + 1..];
            later.iter().all(|other| other.id != message.id).then_some(message)
        });
        let open = latest.filter(|message| !message.resolved);

        open.min_by_key(|message| message.kind == Kind::Protection).or(self.messages.last())
    }

    pub fn body(&self, sender: &StateReply) -> String {
        let mut text = String::new();
        for message in &self.messages {
            if self.messages.len() > 1 {
                text += &format!("{}\n", message.subject);
            }
            text += &format!("{}\n\n", message.body.trim_end());
        }
        for remark in &self.remarks {
            text += &format!("{remark}\n");
        }

        let doubt = if sender.quorate {
            ""
        } else {
            ", which has no quorum: other nodes may be running the services"
        };
        format!("{text}Sent by {}{doubt}.\n", sender.local_node)
    }
}

#[cfg(test)]
mod tests {
    use crate::notify::samples::{batch, message, sender};

    fn subject_of(messages: &[(&str, &str)]) -> String {
        let messages = messages.iter().map(|(id, subject)| message(id, subject, ""));
        batch(messages.collect()).subject(&sender())
    }

    #[test]
    fn a_subject_is_resolved_only_if_every_alarm_is() {
        let partly = [("1", "WARNING: one"), ("2", "WARNING: two"), ("1", "RESOLVED: one")];
        assert_eq!(subject_of(&partly), "[shop] WARNING: two (and 2 more)");

        let reopened = [("1", "RESOLVED: one"), ("1", "PROBLEM: again"), ("2", "RESOLVED: two")];
        assert_eq!(subject_of(&reopened), "[shop] PROBLEM: again (and 2 more)");

        let over = [("1", "PROBLEM: one"), ("1", "RESOLVED: one")];
        assert_eq!(subject_of(&over), "[shop] RESOLVED: one (and 1 more)");
    }

    #[test]
    fn a_subject_is_the_latest_state_of_the_worst_alarm() {
        let messages = [("1", "WARNING: disk"), ("2", "PROBLEM: old"), ("2", "PROBLEM: new")];
        assert_eq!(subject_of(&messages), "[shop] PROBLEM: new (and 2 more)");
    }
}
