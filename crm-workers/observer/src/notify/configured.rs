//! The channel to a recipient of the configuration: mail or a webhook.

use std::time::{Duration, Instant};

use crm_api::proto::StateReply;
use crm_client::notifications::Destination;
use crm_core::alerts::Recipient;

use super::channel::{Channel, Failure};
use super::webhook::Webhook;
use super::{Batch, mail};

enum Target {
    Mail(String),
    Webhook(Box<Webhook>),
}

pub struct Configured<'a> {
    target: Result<Target, String>,
    sender: &'a StateReply,
    opened: Instant,
}

impl<'a> Configured<'a> {
    pub fn open(recipient: &Recipient, sender: &'a StateReply) -> Configured<'a> {
        let opened = Instant::now();
        let target = Destination::of(recipient).and_then(|destination| match destination {
            Destination::Mail(address) => Ok(Target::Mail(address)),
            Destination::Webhook(url) => Ok(Target::Webhook(Box::new(Webhook::new(url)?))),
        });
        Configured { target, sender, opened }
    }
}

impl Channel for Configured<'_> {
    fn fits(&self, batch: &Batch) -> bool {
        match &self.target {
            Ok(Target::Webhook(webhook)) => webhook.fits(batch, self.sender),
            Ok(Target::Mail(_)) | Err(_) => true,
        }
    }

    fn send(&mut self, batch: &Batch) -> Result<(), Failure> {
        match &self.target {
            Ok(Target::Mail(address)) => mail::send(address, batch, self.sender),
            Ok(Target::Webhook(webhook)) => webhook.send(batch, self.sender),
            Err(reason) => Err(Failure::unavailable(reason)),
        }
    }

    fn elapsed(&self) -> Duration {
        self.opened.elapsed()
    }
}
