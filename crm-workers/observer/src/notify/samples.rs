//! Values for the tests.

use crm_api::proto::StateReply;
use serde_json::json;

use super::{Batch, Message};

/// The label of the subject determines the kind, and whether it is resolved.
pub fn message(id: &str, subject: &str, body: &str) -> Message {
    let fields = json!({
        "kind": if subject.starts_with("WARNING") { "protection" } else { "incident" },
        "id": id,
        "resolved": subject.starts_with("RESOLVED"),
        "subject": subject,
        "body": body,
    });
    serde_json::from_value(fields).unwrap()
}

pub fn batch(messages: Vec<Message>) -> Batch {
    Batch { messages, remarks: Vec::new() }
}

pub fn sender() -> StateReply {
    StateReply {
        cluster_name: "shop".into(),
        local_node: "n1".into(),
        quorate: true,
        ..StateReply::default()
    }
}
