//! Sends notifications by mail and to webhooks.

mod batch;
mod channel;
mod configured;
mod mail;
mod message;
mod outbox;
mod queue;
#[cfg(test)]
pub mod samples;
mod webhook;

use crm_api::observation::Deliveries;
use crm_client::access::Access;
use crm_client::notifications::{self, MAX_RECIPIENTS};

use self::batch::Batch;
use self::channel::{Channel as _, Failure};
use self::configured::Configured;
pub use self::message::{Kind, Label, MAX_SUBJECT, Message};
pub use self::outbox::Outbox;

/// Works on each item in its own thread, so that a slow recipient delays no other.
fn side_by_side<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    std::thread::scope(|scope| {
        let work = &work;
        let spawn = |item| std::thread::Builder::new().spawn_scoped(scope, move || work(item));
        let threads: Vec<_> = items.iter().map(spawn).collect();

        let results = threads.into_iter().zip(items).map(|(thread, item)| match thread {
            Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            Err(_) => work(item),
        });
        results.collect()
    })
}

pub fn test(access: &mut dyn Access) -> crate::Result<Deliveries> {
    let sender = access.state(None)?;
    let mut recipients = notifications::recipients(&access.cib_without_history()?);
    recipients.truncate(MAX_RECIPIENTS);

    let subject = format!("notifications from {} arrive", sender.local_node);
    let body = "You will get a message when an alarm begins, when it gets worse, and when it ends.";
    let batch = Batch {
        messages: vec![Message::new(Kind::Test, "test", Label::Test, &subject, body)],
        remarks: Vec::new(),
    };

    Ok(side_by_side(&recipients, |recipient| {
        let result = Configured::open(recipient, &sender).send(&batch);
        (notifications::unique_label(recipient, &recipients), result.map_err(Failure::into_reason))
    }))
}
