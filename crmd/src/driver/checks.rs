//! Asks the services whether they serve, and watches the carriers of their addresses. What fails is reported as a
//! condition, on which the coordinator's rule acts.
//!
//! A [`survey`] derives this node's duties from the CIB whenever that has changed. Each duty has a [`watch`], which
//! decides when to ask and what the answers mean. The [`requests`] run as tasks.

mod requests;
mod survey;
mod watch;

use std::collections::BTreeMap;

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_core::cib::Version;
use crm_core::rules::Moment;
use crmd_core::controller::Controller;
use resource_agents::interface::LinkChanges;
use tokio::sync::mpsc;

use super::conditions::Found;
use crate::panics;
pub(super) use requests::try_url;
use requests::{Asker, Reply};
use survey::{Carriers, Survey};
use watch::{Lapse, Watch};

/// The result of background work.
enum Done {
    Survey(Survey),
    /// The asker of the watch with this number has got a reply.
    Request(u64, Box<Asker>, Reply),
}

/// A watch with what it needs for its requests.
struct Entry {
    /// Tells its replies from those of an earlier watch of the same subject.
    number: u64,
    watch: Watch,
    /// It is absent during a request.
    asker: Option<Box<Asker>>,
}

/// The checks of this node.
pub struct Checks {
    sender: mpsc::UnboundedSender<Done>,
    /// It needs no bound: there is at most one survey, and one request for each watch.
    results: mpsc::UnboundedReceiver<Done>,
    /// Without it, the carriers are read every second.
    link_changes: Option<LinkChanges>,
    /// The version of the CIB that the last survey has read.
    surveyed: Option<Version>,
    is_surveying: bool,
    carriers: Carriers,
    has_regained_carrier: bool,
    entries: BTreeMap<String, Entry>,
    last_number: u64,
    /// The CIB has checks, or an answer of this node that may have to be withdrawn.
    has_answers: bool,
    /// The lapses that have not been shared yet, by subject.
    lapses: BTreeMap<String, Lapse>,
}

impl Default for Checks {
    fn default() -> Checks {
        let (sender, results) = mpsc::unbounded_channel();
        Checks {
            sender,
            results,
            link_changes: LinkChanges::subscribe().ok(),
            surveyed: None,
            is_surveying: false,
            carriers: Carriers::default(),
            has_regained_carrier: false,
            entries: BTreeMap::new(),
            last_number: 0,
            has_answers: false,
            lapses: BTreeMap::new(),
        }
    }
}

impl Checks {
    /// Starts the survey and the requests that are due.
    pub(super) fn every_second(&mut self, controller: &Controller) {
        if !self.is_surveying {
            self.survey_if_due(controller);
        }

        self.entries.values_mut().for_each(|entry| entry.watch.tick());
        self.start_requests();
    }

    fn survey_if_due(&mut self, controller: &Controller) {
        let version = controller.replica().version();
        let have_links_changed = self.link_changes.as_ref().is_none_or(LinkChanges::take);
        if self.surveyed == Some(version) && !have_links_changed {
            return;
        }
        self.surveyed = Some(version);
        self.is_surveying = true;

        let cib = controller.replica().cib().clone();
        let node = controller.local_name();
        let known = if have_links_changed { Carriers::default() } else { self.carriers.clone() };
        let sender = self.sender.clone();
        tokio::task::spawn_blocking(move || {
            // It runs a part of the scheduler, whose panic the coordinator reports. Nothing is checked then.
            let survey = panics::handled(|| Survey::take(&cib, &node, Moment::now(), &known));
            let survey = survey.unwrap_or_else(|_| Survey::without_duties(Moment::now()));
            // The daemon may be exiting.
            let _ = sender.send(Done::Survey(survey));
        });
    }

    fn start_requests(&mut self) {
        for entry in self.entries.values_mut().filter(|entry| entry.watch.is_request_due()) {
            let Some(mut asker) = entry.asker.take() else { continue };
            entry.watch.on_request();

            let number = entry.number;
            let sender = self.sender.clone();
            tokio::spawn(async move {
                let reply = asker.ask().await;
                let _ = sender.send(Done::Request(number, asker, reply));
            });
        }
    }

    /// Waits for background work to end, and applies its result. Returns whether the conditions or the answers may have
    /// changed. It is safe to cancel.
    pub(super) async fn next_result(&mut self) -> Option<bool> {
        match self.results.recv().await? {
            Done::Survey(survey) => {
                self.on_survey(survey);
                Some(true)
            }
            Done::Request(number, asker, reply) => {
                let mut entries = self.entries.iter_mut();
                let Some((subject, entry)) = entries.find(|(_, entry)| entry.number == number)
                else {
                    return Some(false);
                };
                entry.asker = Some(asker);

                let before = entry.watch.answer();
                self.lapses
                    .extend(entry.watch.on_reply(reply).map(|lapse| (subject.clone(), lapse)));
                Some(entry.watch.answer() != before || !self.lapses.is_empty())
            }
        }
    }

    fn on_survey(&mut self, survey: Survey) {
        self.is_surveying = false;
        self.has_regained_carrier |= self.carriers.lacks_more_than(&survey.carriers);
        self.carriers = survey.carriers;
        self.has_answers = survey.has_answers;

        let mut earlier = std::mem::take(&mut self.entries);
        for duty in survey.duties {
            let subject = duty.subject.clone();
            let entry = match earlier.remove(&subject) {
                Some(entry) if entry.watch.continues_as(&duty) => entry,
                outdated => {
                    let asker = Some(Box::new(Asker::new(&duty)));
                    let watch = match outdated {
                        Some(entry) => entry.watch.succeeded_by(duty, survey.time_s),
                        None => Watch::new(duty, survey.time_s),
                    };

                    self.last_number += 1;
                    Entry { number: self.last_number, watch, asker }
                }
            };
            self.entries.insert(subject, entry);
        }
        self.start_requests();
    }

    /// Whether an address has regained its carrier since the last call.
    pub(super) fn take_regained_carrier(&mut self) -> bool {
        std::mem::take(&mut self.has_regained_carrier)
    }

    /// The events for the lapses on this node since the last call.
    pub(super) fn take_lapses(&mut self, node: &str) -> Vec<Event> {
        let event = |(resource, Lapse { length_s, reason })| {
            let text =
                format!("{resource} on {node} did not answer for up to {length_s}s: {reason}");
            let duration_ms = u64::from(length_s) * 1000;
            Event { resource, reason, duration_ms, ..Event::new(Code::Lapse, node, text) }
        };
        std::mem::take(&mut self.lapses).into_iter().map(event).collect()
    }

    /// What is wrong at present.
    pub(super) fn conditions(&self) -> Vec<Found> {
        let of_checks = self.entries.values().filter_map(|entry| entry.watch.condition());
        of_checks.chain(self.carriers.conditions()).collect()
    }

    /// The answers of the services on this node, by subject; none if there is nothing to publish or withdraw.
    pub(super) fn answers(&self) -> Option<BTreeMap<String, String>> {
        let entries = self.entries.iter();
        let answers = entries
            .filter_map(|(subject, entry)| Some((subject.clone(), entry.watch.published()?)));
        self.has_answers.then(|| answers.collect())
    }
}
