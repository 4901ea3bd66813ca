//! Decides when a service is asked, and when it has failed its check.
//!
//! Time is counted in ticks of one second instead of being read from a clock, so that a pause of the machine does not
//! count against the service.

use crm_core::checks::Answer;
use crm_core::scalar::condition::{ANSWER_AWAITED, Condition, NO_ANSWER, Severity};
use crm_core::scalar::step::Step;

use super::requests::Reply;
use super::survey::{Duty, Role};
use crate::driver::conditions::Found;

/// The interval of the node that runs the service, and of any node after a bad answer.
const HOST_INTERVAL_S: u32 = 2;
/// The interval of the other nodes.
const CLIENT_INTERVAL_S: u32 = 30;
/// The interval until the first answer after a start.
const FIRST_INTERVAL_S: u32 = 1;
/// A good answer that comes so long after the previous one is late, unless the check is always slow.
const LATE_S: u32 = 5;

/// A silence that has ended before it counted as a failure.
#[derive(Debug, PartialEq, Eq)]
pub struct Lapse {
    /// The time between the good answers before and after it, rounded up.
    pub length_s: u32,
    pub reason: String,
}

pub struct Watch {
    duty: Duty,
    /// The time that the service has for its first answer, until it has given one.
    grace_s: Option<u32>,
    /// The ticks since the last good answer, or since the beginning.
    silent_s: u32,
    /// The ticks between the last two good answers.
    usual_s: u32,
    /// The ticks since the last request began; none before the first.
    since_request_s: Option<u32>,
    last_reply: Option<Reply>,
}

impl Watch {
    /// `now_s` is in seconds of the epoch.
    pub fn new(duty: Duty, now_s: i64) -> Watch {
        let grace_s = match duty.role {
            Role::Host { start: Some(start) } => {
                u32::try_from(start.answer_due_s - now_s).unwrap_or(0)
            }
            Role::Host { start: None } | Role::Client { .. } => 0,
        };
        Watch {
            duty,
            grace_s: Some(grace_s),
            silent_s: 0,
            usual_s: LATE_S,
            since_request_s: None,
            last_reply: None,
        }
    }

    /// The watch for a changed duty. A service that has answered since its start is no longer starting, so a change of
    /// its check or its timeouts does not give it its start timeout again.
    pub fn succeeded_by(&self, duty: Duty, now_s: i64) -> Watch {
        let started_at = |duty: &Duty| match duty.role {
            Role::Host { start } => start.map(|start| (start.at_s, start.call)),
            Role::Client { .. } => None,
        };
        let is_same_start = started_at(&self.duty) == started_at(&duty);
        let is_past_start = matches!(self.grace_s, None | Some(0));

        let mut successor = Watch::new(duty, now_s);
        if is_same_start && is_past_start {
            successor.grace_s = Some(0);
        }
        successor
    }

    /// Whether a duty is the one that this watches. A new start makes it another.
    pub fn continues_as(&self, duty: &Duty) -> bool {
        self.duty == *duty
    }

    pub fn tick(&mut self) {
        self.silent_s = self.silent_s.saturating_add(1);
        self.since_request_s = self.since_request_s.map(|seconds| seconds.saturating_add(1));
    }

    pub fn is_request_due(&self) -> bool {
        let interval_s = match (&self.duty.role, &self.last_reply) {
            (Role::Host { .. }, _) if self.answer() == Some(Answer::Awaited) => FIRST_INTERVAL_S,
            (Role::Host { .. }, _) | (Role::Client { .. }, Some(Reply::Bad(_))) => HOST_INTERVAL_S,
            (Role::Client { .. }, _) => CLIENT_INTERVAL_S,
        };
        self.since_request_s.is_none_or(|seconds| seconds >= interval_s)
    }

    pub fn on_request(&mut self) {
        self.since_request_s = Some(0);
    }

    /// Returns the lapse that the reply ends, if any.
    pub fn on_reply(&mut self, reply: Reply) -> Option<Lapse> {
        let mut lapse = None;
        if reply == Reply::Good {
            let was_refused = matches!(self.last_reply, Some(Reply::Bad(_)));
            let is_late = self.silent_s >= LATE_S && self.usual_s <= HOST_INTERVAL_S;
            if self.answer() == Some(Answer::Good) && (was_refused || is_late) {
                lapse = Some(Lapse { length_s: self.silent_s + 1, reason: self.reason().into() });
            }

            self.grace_s = None;
            self.usual_s = self.silent_s;
        }
        if !matches!(reply, Reply::Bad(_)) {
            self.silent_s = 0;
        }
        self.last_reply = Some(reply);
        lapse
    }

    /// For how many ticks the service may be silent.
    fn tolerance_s(&self) -> u32 {
        let timeout_s = u32::try_from(self.duty.timeout.as_secs()).unwrap_or(u32::MAX);
        match self.duty.role {
            Role::Host { .. } => timeout_s.max(self.grace_s.unwrap_or(0)),
            // If the service itself has failed, its host reports that first, which ends this duty.
            Role::Client { .. } => timeout_s.saturating_mul(2).saturating_add(CLIENT_INTERVAL_S),
        }
    }

    fn has_failed(&self) -> bool {
        let can_ask = !matches!(self.last_reply, Some(Reply::Unusable(_) | Reply::NotForClients));
        can_ask && self.silent_s > self.tolerance_s()
    }

    /// The value of the attribute with the answer.
    pub fn published(&self) -> Option<String> {
        let Role::Host { start } = self.duty.role else { return None };
        Some(self.answer()?.value(start))
    }

    /// The result on the host of the service.
    pub fn answer(&self) -> Option<Answer> {
        let Role::Host { .. } = self.duty.role else { return None };

        match (&self.last_reply, self.grace_s) {
            (Some(Reply::Unusable(_)), _) => None,
            _ if self.has_failed() => Some(Answer::Missing),
            (_, None) => Some(Answer::Good),
            // The first request is under way, and usually succeeds at once.
            (None, Some(_)) if self.silent_s <= FIRST_INTERVAL_S => None,
            (_, Some(_)) => Some(Answer::Awaited),
        }
    }

    pub fn condition(&self) -> Option<Found> {
        let is_host = matches!(self.duty.role, Role::Host { .. });
        let is_late = u64::from(self.silent_s) > self.duty.timeout.as_secs();

        let (condition, delay_s) = match &self.last_reply {
            _ if self.has_failed() => (self.failure(), Some(self.tolerance_s())),
            Some(Reply::Unusable(reason)) if is_host => (unusable(reason), None),
            _ if is_host && is_late => {
                let timeout_s = u32::try_from(self.duty.timeout.as_secs()).ok();
                (self.lateness(), timeout_s)
            }
            _ => return None,
        };
        Some(Found { resource: self.duty.subject.clone(), condition, delay_s })
    }

    fn lateness(&self) -> Condition {
        let text = format!("{} has not passed its check yet: {}", self.name(), self.reason());
        let advice = "it has until the end of its start timeout; read its log on that node";
        Condition::new(Severity::Warning, ANSWER_AWAITED, text, advice)
    }

    fn failure(&self) -> Condition {
        let subject = &self.duty.subject;
        let reason = self.reason();

        match &self.duty.role {
            Role::Host { .. } => {
                let text = format!("{} fails its check: {reason}", self.name());
                let advice = [
                    Step::manual("read the service's log on that node"),
                    Step::inspect(format!("crm why {subject}"), "shows where else it can run"),
                ];
                Condition::new(Severity::Critical, NO_ANSWER, text, advice)
            }
            Role::Client { host } => {
                let text =
                    format!("{} answers on {host}, but not to its peer: {reason}", self.name());
                let advice = format!(
                    "clients may not reach it either: check the firewall and the routes of {host} and of that peer"
                );
                Condition::new(Severity::Warning, "unreachable-for-peer", text, advice)
            }
        }
    }

    /// What a text calls the service. In a group, the fault may be in any member.
    fn name(&self) -> &str {
        if self.duty.service == self.duty.subject { "it" } else { &self.duty.service }
    }

    fn reason(&self) -> &str {
        match &self.last_reply {
            Some(Reply::Bad(reason)) => reason,
            _ => "the request is not answered",
        }
    }
}

fn unusable(reason: &str) -> Condition {
    let text = format!("its check cannot be made: {reason}");
    let advice = "correct the meta attribute check, or the name resolution on that node";
    Condition::new(Severity::Warning, "check-unusable", text, advice)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crm_core::checks::{Requests, Start};

    use super::*;

    const STARTED: Role =
        Role::Host { start: Some(Start { at_s: 1000, call: 5, answer_due_s: 1060 }) };

    fn watch(role: Role) -> Watch {
        let timeout = Duration::from_secs(10);
        Watch::new(
            Duty {
                subject: "web".into(),
                service: "shop".into(),
                requests: Requests::default(),
                timeout,
                role,
                misleading: Default::default(),
            },
            1000,
        )
    }

    /// Lets seconds pass in which each request gets this reply at once. Returns the number of requests.
    fn run(watch: &mut Watch, seconds: u32, reply: &Reply) -> u32 {
        let mut requests = 0;
        for _ in 0..seconds {
            watch.tick();
            if watch.is_request_due() {
                watch.on_request();
                watch.on_reply(reply.clone());
                requests += 1;
            }
        }
        requests
    }

    fn code(watch: &Watch) -> Option<String> {
        watch.condition().map(|found| found.condition.code)
    }

    fn refused() -> Reply {
        Reply::Bad("no connection".into())
    }

    #[test]
    fn a_service_fails_after_its_timeout_without_a_good_answer_and_recovers_with_one() {
        let mut watch = watch(STARTED);
        assert_eq!(run(&mut watch, 21, &Reply::Good), 11);

        run(&mut watch, 10, &refused());
        assert_eq!((watch.answer(), code(&watch)), (Some(Answer::Good), None));
        run(&mut watch, 1, &refused());
        assert_eq!(
            (watch.answer(), code(&watch)),
            (Some(Answer::Missing), Some("no-answer".into()))
        );

        run(&mut watch, 2, &Reply::Good);
        assert_eq!((watch.answer(), code(&watch)), (Some(Answer::Good), None));
    }

    #[test]
    fn a_silence_within_the_timeout_is_a_lapse_unless_the_check_is_always_slow() {
        let lapse_after = |watch: &mut Watch, seconds: u32| {
            (0..seconds).for_each(|_| watch.tick());
            watch.on_reply(Reply::Good).map(|lapse| lapse.length_s)
        };

        let mut watch = watch(STARTED);
        let lapses = [8, 2, 6, 6, 2, 2, 12].map(|seconds| lapse_after(&mut watch, seconds));
        assert_eq!(lapses, [None, None, Some(7), None, None, None, None]);

        run(&mut watch, 2, &refused());
        assert_eq!(lapse_after(&mut watch, 2), Some(5));
    }

    #[test]
    fn a_request_that_never_ends_is_no_good_answer() {
        let mut watch = watch(Role::Host { start: None });
        run(&mut watch, 1, &Reply::Good);

        (0..11).for_each(|_| watch.tick());
        assert_eq!(watch.answer(), Some(Answer::Missing));
    }

    #[test]
    fn the_first_answer_may_take_the_rest_of_the_start_timeout() {
        let mut watch = watch(STARTED);

        run(&mut watch, 10, &refused());
        assert_eq!((watch.published(), code(&watch)), (Some("awaited@1000.5".into()), None));

        run(&mut watch, 50, &refused());
        assert_eq!(watch.answer(), Some(Answer::Awaited));
        let text = watch.condition().unwrap().condition.text;
        assert_eq!(text, "shop has not passed its check yet: no connection");
        run(&mut watch, 1, &refused());
        assert_eq!(watch.answer(), Some(Answer::Missing));
    }

    #[test]
    fn only_a_new_start_gives_a_service_that_has_answered_its_start_timeout_again() {
        let mut earlier = watch(STARTED);
        run(&mut earlier, 1, &Reply::Good);

        for (at_s, expected) in [(1000, "no-answer"), (1001, "answer-awaited")] {
            let role = Role::Host { start: Some(Start { at_s, call: 5, answer_due_s: 1090 }) };
            let mut watch = earlier.succeeded_by(watch(role).duty, 1002);

            run(&mut watch, 11, &refused());
            assert_eq!(code(&watch).as_deref(), Some(expected));
        }
    }

    #[test]
    fn a_check_that_cannot_be_made_is_neither_an_answer_nor_a_fault() {
        let mut watch = watch(Role::Host { start: None });

        run(&mut watch, 100, &Reply::Unusable("shop cannot be resolved".into()));
        assert_eq!((watch.answer(), code(&watch)), (None, Some("check-unusable".into())));
    }

    #[test]
    fn another_node_asks_less_often_and_only_warns() {
        let mut watch = watch(Role::Client { host: "n1".into() });
        assert_eq!(run(&mut watch, 61, &Reply::Good), 3);

        run(&mut watch, 50, &refused());
        assert_eq!(code(&watch), None);
        run(&mut watch, 1, &refused());
        assert_eq!((watch.answer(), code(&watch)), (None, Some("unreachable-for-peer".into())));

        run(&mut watch, 100, &Reply::NotForClients);
        assert_eq!(code(&watch), None);
    }
}
