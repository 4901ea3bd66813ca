//! Decides which notifications are due. They follow the current findings, with one alarm for each cause.
//!
//! Everything here is a function of the stored [`Alarms`] and of a [`View`]. Times are seconds of the epoch.

mod advice;
mod alarm;
mod causes;
mod facts;
mod failures;
mod proof;
#[cfg(test)]
mod tests;
mod text;
mod view;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use self::alarm::Alarm;
use self::causes::{Cause, Subject};
use self::facts::Timer;
use self::failures::{Failure, Known};
pub use self::view::View;
use crate::notify::{Kind, Label, Message};

/// What the recipients have been told, and what waits to be told.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Alarms {
    all: Vec<Alarm>,
    known_failures: Known,
    /// What release 0.4 has begun to report, by kind and ID. Its causes are not known, so it ends with the last alarm.
    inherited: Vec<(Kind, String)>,
}

/// The result of one run.
#[derive(Debug, Default)]
pub struct News {
    pub messages: Vec<Message>,
    /// The seconds after which a message would be due, if nothing changes.
    pub again_in: Option<i64>,
}

impl Alarms {
    /// The failures that are over are not reported.
    pub fn new(view: &View, inherited: Vec<(Kind, String)>) -> Alarms {
        Alarms { all: Vec::new(), known_failures: Known::past(&view.failures, view.now), inherited }
    }

    pub fn update(&mut self, view: &View) -> News {
        self.all.iter_mut().for_each(|alarm| alarm.heed_clock(view.now));

        let causes = causes::find(view);
        for subject in causes.keys() {
            self.alarm(subject);
        }
        for failure in self.known_failures.take_new(&view.failures) {
            let subject = self.subject_of(failure, &causes, view);
            self.alarm(&subject).note(failure, view.now);
        }

        let mut timer = Timer::new(view.now);
        let mut messages = Vec::new();
        let told_exposed = self.told_exposed(&causes);
        let no_findings = Cause::default();
        for alarm in &mut self.all {
            let cause = causes.get(alarm.subject()).unwrap_or(&no_findings);
            messages.extend(alarm.update(cause, view, &told_exposed, &mut timer));
        }

        self.all.retain(Alarm::is_needed);
        if view.is_settled() && !causes.values().any(Cause::is_active) {
            messages.extend(self.inherited.drain(..).map(|(kind, id)| {
                Message::new(kind, &id, Label::Resolved, "nothing is wrong any more", "")
            }));
        }
        News { messages, again_in: timer.next() }
    }

    /// Continues the open alarms of another partition, unless they are open here too. `was_delivered` takes an alarm's ID.
    pub fn adopt(&mut self, other: Alarms, was_delivered: impl Fn(&str) -> bool) {
        let open = other.all.into_iter().filter(Alarm::is_open);

        for theirs in open.filter(|alarm| was_delivered(&alarm.subject().to_string())) {
            let own = self.alarm(theirs.subject());
            if !own.is_open() {
                *own = theirs;
            }
        }
    }

    fn alarm(&mut self, subject: &Subject) -> &mut Alarm {
        let position = self.all.iter().position(|alarm| alarm.subject() == subject);
        let position = position.unwrap_or_else(|| {
            self.all.push(Alarm::new(subject.clone()));
            self.all.len() - 1
        });
        &mut self.all[position]
    }

    /// The alarm that reports a failure.
    fn subject_of(
        &self,
        failure: &Failure,
        causes: &BTreeMap<Subject, Cause>,
        view: &View,
    ) -> Subject {
        // A node that returns can bring the history of a failure that has been reported without it.
        let reported = self.all.iter().find(|alarm| alarm.has_covered(failure));

        let of_nodes = failure.nodes.iter().cloned().map(Subject::Node);
        let absent = of_nodes.clone().find(|subject| causes.contains_key(subject));
        let has_outage = |cause: &Cause| cause.down.iter().any(|name| failure.interrupts(name));
        let with_outage = causes.iter().find(|(_, cause)| has_outage(cause));
        let of_resource = failure.resources.first().map(|id| Subject::of_resource(id, view));

        let subject = reported.map(|alarm| alarm.subject().clone());
        subject
            .or(absent)
            .or(with_outage.map(|(subject, _)| subject.clone()))
            .or(of_nodes.into_iter().next())
            .or(of_resource)
            .unwrap_or(Subject::Cluster)
    }

    /// The services whose lost protection an open alarm reports.
    fn told_exposed(&self, causes: &BTreeMap<Subject, Cause>) -> Vec<String> {
        let open = self.all.iter().filter(|alarm| alarm.is_open());
        let causes = open.filter_map(|alarm| causes.get(alarm.subject()));
        causes.flat_map(|cause| cause.exposed.iter().cloned()).collect()
    }
}
