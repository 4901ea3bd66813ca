//! Server-sent events.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::http::StatusCode;
use serde_json::json;
use tokio_stream::wrappers::ReceiverStream;

use super::{identify, limits};
use crate::app::App;
use crate::auth::Credential;
use crate::error::{Error, Result};

/// Also how often the credential is checked.
const HEARTBEAT: Duration = Duration::from_secs(2);
/// Changes within this time are sent as one.
const COALESCE: Duration = Duration::from_millis(50);

/// A stream that lasts until the client leaves or its credential becomes invalid. Nothing queues up for a slow client.
pub fn subscribe(app: &Arc<App>, credential: Credential) -> Result<Body> {
    let permit = app.subscribers.clone().try_acquire_owned().map_err(|_| {
        let text = format!("{} event streams are open; close some pages", limits::SUBSCRIBERS);
        Error::new(StatusCode::TOO_MANY_REQUESTS, text)
    })?;
    let (sender, receiver) =
        tokio::sync::mpsc::channel::<std::result::Result<String, Infallible>>(1);
    let app = app.clone();
    tokio::spawn(async move {
        let mut changes = app.changes.subscribe();
        let mut event = "change";
        let mut checked = Instant::now();
        loop {
            if checked.elapsed() >= HEARTBEAT {
                if identify(&app, credential.clone(), false).await.is_err() {
                    break;
                }
                checked = Instant::now();
            }
            let sequence = *changes.borrow_and_update();
            let data = json!({ "sequence": sequence, "available": app.changes.is_available() });
            if sender.send(Ok(format!("event: {event}\ndata: {data}\n\n"))).await.is_err() {
                break;
            }
            tokio::time::sleep(COALESCE).await;
            event = tokio::select! {
                _ = changes.changed() => "change",
                () = tokio::time::sleep(HEARTBEAT) => "heartbeat",
                () = sender.closed() => break,
            };
        }
        drop(permit);
    });
    Ok(Body::from_stream(ReceiverStream::new(receiver)))
}
