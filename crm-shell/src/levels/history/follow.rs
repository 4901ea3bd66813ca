//! `history follow`: events as they happen, for programs that must not miss one.

use std::time::Duration;

use crm_api::proto::Event;
use crm_client::access::AccessError;
use crm_client::failure::{Failure, Outcome};
use crm_language::message::Message;
use serde_json::{Value, json};

use crate::command::Call;
use crate::history;
use crate::session::Session;

/// How often a daemon that has ended is looked for.
const AGAIN: Duration = Duration::from_secs(1);

/// `follow [<node>:<number>]`
pub fn follow(session: &mut Session, call: &Call<'_>) -> Outcome {
    history::session::prepare(session)?;
    let node = session.access.state(None)?.local_node;
    let mut last = None;
    if let Some(token) = call.get(0) {
        let wrong = |text: String, help: &str| {
            Failure::from(Message::error(text).at(call.place(0)).help(help.to_string()))
        };
        let (of, number) = token
            .rsplit_once(':')
            .and_then(|(of, number)| Some((of, number.parse::<u64>().ok()?)))
            .ok_or_else(|| {
                let help = "it is in the field 'resume' of each event with --json";
                wrong(format!("'{token}' names no event"), help)
            })?;
        if of != node {
            let help =
                "every node numbers its own events: resume on that node, or omit the argument";
            return Err(wrong(format!("{token} is an event of {of}, and this is {node}"), help));
        }
        last = Some(number);
    }
    loop {
        let Session { access, history, printer, .. } = session;
        let mut open = true;
        let outcome = access.follow(last, &mut |event| {
            if event.seq > 0 {
                last = Some(event.seq);
            }
            let Some(event) = history.seen(event) else { return true };
            open = printer.line(&text(&event, &node, printer.json));
            open
        });
        match outcome {
            _ if !open => return Ok(()),
            Ok(()) | Err(AccessError::Lost(_) | AccessError::NoDaemon { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        // It was stopped or restarts. What happens meanwhile, the other nodes have recorded.
        std::thread::sleep(AGAIN);
    }
}

fn text(event: &Event, node: &str, as_json: bool) -> String {
    if !as_json {
        return crm_client::history::line(event);
    }
    let mut value = json!(event);
    if let (Value::Object(fields), true) = (&mut value, event.seq > 0) {
        fields.insert("resume".into(), format!("{node}:{}", event.seq).into());
    }
    value.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_says_where_to_go_on() {
        let event = Event { seq: 7, kind: "quorum".into(), ..Event::default() };
        let value: Value = serde_json::from_str(&text(&event, "n1", true)).unwrap();
        assert_eq!((&value["resume"], &value["kind"]), (&json!("n1:7"), &json!("quorum")));
        let lost = Event { seq: 0, kind: "lagged".into(), ..Event::default() };
        let value: Value = serde_json::from_str(&text(&lost, "n1", true)).unwrap();
        assert_eq!(value.get("resume"), None);
    }
}
