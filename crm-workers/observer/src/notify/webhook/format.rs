//! The JSON documents that webhooks get.

use crm_api::proto::StateReply;
use serde_json::{Value, json};

use crate::notify::Batch;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// `text` for chat tools, and the messages for programs.
    Events,
    Text,
    Content,
    /// An Adaptive Card.
    Card,
    /// The URL of a workflow does not show whether it posts a card or reads the other fields.
    CardAndEvents,
    /// Plain text in `text.content`.
    TypedText,
    /// Plain text in `content.text`.
    TypedContent,
}

impl Format {
    /// What a reader sees. Where Markdown is interpreted, it is code.
    pub fn text(self, batch: &Batch, sender: &StateReply) -> String {
        let subject = without_markup(&batch.subject(sender));
        let body = without_markup(&batch.body(sender));
        match self {
            Format::Events | Format::Text | Format::Content => {
                format!("`{subject}`\n```\n{body}```")
            }
            Format::Card | Format::CardAndEvents | Format::TypedText | Format::TypedContent => {
                format!("{subject}\n{}", body.trim_end())
            }
        }
    }

    pub fn document(self, batch: &Batch, sender: &StateReply) -> Value {
        let text = self.text(batch, sender);
        match self {
            Format::Events => json!({
                "text": text,
                "cluster": sender.cluster_name,
                "node": sender.local_node,
                "events": batch.messages,
            }),
            Format::Text => json!({ "text": text }),
            Format::Content => json!({ "content": text, "allowed_mentions": { "parse": [] } }),
            Format::Card => json!({ "type": "message", "attachments": [card(&text)] }),
            Format::CardAndEvents => {
                let mut document = Format::Events.document(batch, sender);
                document["type"] = json!("message");
                document["attachments"] = json!([card(&text)]);
                document
            }
            Format::TypedText => json!({ "msgtype": "text", "text": { "content": text } }),
            Format::TypedContent => json!({ "msg_type": "text", "content": { "text": text } }),
        }
    }
}

/// A backtick would end the code, and an angle bracket begins a mention or a link.
fn without_markup(text: &str) -> String {
    text.replace('`', "'").replace('<', "‹")
}

/// Each line is a `TextRun`, because a `TextBlock` would interpret Markdown in a command.
fn card(text: &str) -> Value {
    let lines = text.lines().filter(|line| !line.is_empty());
    let blocks = lines.enumerate().map(|(index, line)| {
        let weight = if index == 0 { "Bolder" } else { "Default" };
        let run = json!({ "type": "TextRun", "text": line, "weight": weight });
        json!({ "type": "RichTextBlock", "spacing": "Small", "inlines": [run] })
    });

    json!({
        "contentType": "application/vnd.microsoft.card.adaptive",
        "contentUrl": null,
        "content": {
            "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
            "type": "AdaptiveCard",
            "version": "1.2",
            "body": Vec::from_iter(blocks),
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notify::samples::{batch, message, sender};

    #[test]
    fn the_text_of_an_agent_is_no_markup() {
        let hostile = "\"}``` <!channel>";
        let batch = batch(vec![message("a", hostile, hostile)]);

        let document = Format::Events.document(&batch, &sender());

        let text = document["text"].as_str().unwrap();
        assert!(text.matches('`').count() == 8 && !text.contains('<'), "{text}");
        assert_eq!(document["events"][0]["body"], hostile);
        assert!(!Format::TypedContent.text(&batch, &sender()).contains('<'));
    }
}
