use super::*;
use crate::notify::samples::{message, sender};

type Rule = fn(&str) -> Result<(), Failure>;

const ACCEPTS: Rule = |_| Ok(());
const IS_DOWN: Rule = |_| Err(Failure::unavailable("down"));
const REFUSES: Rule = |_| Err(Failure::Refused { reason: "no".into() });

/// A recipient that decides by the text.
struct Server {
    rule: Rule,
    limit: usize,
    requests: usize,
    accepted: Vec<String>,
}

impl Server {
    fn new(rule: Rule) -> Server {
        Server { rule, limit: usize::MAX, requests: 0, accepted: Vec::new() }
    }

    /// Returns whether there was a request.
    fn serve(&mut self, queue: &mut Queue, news: &[Message], now: i64) -> bool {
        let before = self.requests;
        let channel = &mut *self;
        queue.deliver(news, now, move || channel);
        self.requests > before
    }
}

fn text(batch: &Batch) -> String {
    format!("{}\n{}", batch.subject(&sender()), batch.body(&sender()))
}

impl Channel for &mut Server {
    fn fits(&self, batch: &Batch) -> bool {
        text(batch).len() <= self.limit
    }

    fn send(&mut self, batch: &Batch) -> Result<(), Failure> {
        self.requests += 1;
        (self.rule)(&text(batch))?;
        self.accepted.push(text(batch));
        Ok(())
    }

    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }
}

fn problem(id: &str) -> Message {
    message(id, &format!("PROBLEM: {id}"), "text\n")
}

/// The times of the attempts to deliver one message.
fn attempts(rule: Rule, until: i64) -> Vec<i64> {
    let mut server = Server::new(rule);
    let mut queue = Queue { pending: vec![problem("a")], ..Queue::default() };
    (0..until).filter(|&now| server.serve(&mut queue, &[], now)).collect()
}

fn busy(seconds: i64) -> Result<(), Failure> {
    Err(Failure::Unavailable { reason: "busy".into(), retry_after: Some(seconds) })
}

#[test]
fn the_pause_grows_unless_the_recipient_asks_for_a_longer_one() {
    assert_eq!(attempts(ACCEPTS, 200), [0]);
    assert_eq!(attempts(IS_DOWN, 200), [0, 5, 20, 50, 110, 170]);
    assert_eq!(attempts(REFUSES, 200), [0, 5, 20, 50, 110, 170]);
    assert_eq!(attempts(|_| busy(30), 100), [0, 31, 62, 93]);
    assert_eq!(attempts(|_| busy(0), 30), [0, 5, 20]);
    assert_eq!(attempts(|_| busy(i64::MAX), 1000), [0, 900]);
}

#[test]
fn news_do_not_end_a_requested_pause() {
    let mut server = Server::new(|_| busy(300));
    let mut queue = Queue::default();
    server.serve(&mut queue, &[problem("a")], 0);

    assert!(!server.serve(&mut queue, &[problem("b")], 100));
    assert_eq!(queue.problem().unwrap(), "are not delivered: busy");
}

#[test]
fn the_second_failure_is_a_problem_until_the_delivery() {
    let mut server = Server::new(IS_DOWN);
    let mut queue = Queue::default();
    server.serve(&mut queue, &[problem("a")], 0);
    assert_eq!(queue.problem(), None);

    server.serve(&mut queue, &[problem("b")], 5);
    assert_eq!(queue.problem().unwrap(), "are not delivered: down");

    server.rule = ACCEPTS;
    server.serve(&mut queue, &[], 20);
    assert_eq!((queue.problem(), server.accepted.len()), (None, 1));
    assert!(server.accepted[0].contains("may be out of date"));
}

#[test]
fn an_outage_does_not_wait_after_many_deliveries() {
    let mut server = Server::new(ACCEPTS);
    let mut queue = Queue::default();
    assert!((0..100).all(|now| server.serve(&mut queue, &[problem("a")], now)));
}

#[test]
fn a_step_of_the_clock_does_not_stall_the_queue() {
    for step in [-3600, 3600, i64::MIN] {
        let mut server = Server::new(|_| busy(600));
        let mut queue = Queue::default();
        server.serve(&mut queue, &[problem("a")], 10_000);
        assert!(server.serve(&mut queue, &[], 10_000 + step), "{step}");
    }
}

#[test]
fn a_refused_message_is_passed_and_its_loss_is_reported() {
    let mut server =
        Server::new(|text| if text.contains("poison") { REFUSES(text) } else { Ok(()) });
    let mut queue = Queue::default();
    server.serve(&mut queue, &[problem("poison")], 0);
    assert_eq!(queue.problem().unwrap(), "are not delivered: no");

    server.serve(&mut queue, &[problem("b")], 1);
    let expected =
        "[shop] PROBLEM: b\ntext\n\n1 earlier message could not be delivered.\nSent by n1.\n";
    assert_eq!(server.accepted, [expected]);
    assert_eq!(queue.problem().unwrap(), "were not all delivered (1 dropped): no");

    assert!(!server.serve(&mut queue, &[], 1 + LOSS_SHOWN));
    assert_eq!(queue.problem(), None);
}

#[test]
fn nothing_is_lost_while_a_recipient_refuses_everything() {
    let mut server = Server::new(REFUSES);
    let mut queue = Queue::default();
    let news: Vec<_> = (0..12).map(|number| problem(&number.to_string())).collect();
    server.serve(&mut queue, &news, 0);
    for now in 1..600 {
        server.serve(&mut queue, &[], now);
    }
    assert!(server.requests < 30, "{}", server.requests);

    server.rule = ACCEPTS;
    for now in 600..700 {
        server.serve(&mut queue, &[], now);
    }
    assert_eq!(server.accepted.concat().matches("text\n").count(), 12);
    assert_eq!(queue.problem(), None);
}

#[test]
fn an_unknown_size_limit_leads_to_single_and_then_to_shorter_messages() {
    let mut server = Server::new(|text| if text.len() > 500 { REFUSES(text) } else { Ok(()) });
    let mut queue = Queue::default();
    let lines = |count| "some line\n".repeat(count) + "crm why web\n";
    let news = [message("a", "PROBLEM: a", &lines(30)), message("b", "PROBLEM: b", &lines(60))];

    server.serve(&mut queue, &news, 0);

    let whole = format!("[shop] PROBLEM: a\n{}\nSent by n1.\n", lines(30));
    let short =
        format!("[shop] PROBLEM: b\n...\n{}\nThe full text was refused.\nSent by n1.\n", lines(2));
    assert_eq!(server.accepted, [whole, short]);
    assert_eq!((queue.problem(), queue.due_in(0)), (None, None));
}

#[test]
fn a_message_above_the_known_limit_arrives_in_parts() {
    for body in ["ä line\n".repeat(370), "ä".repeat(1500)] {
        let mut server = Server { limit: 1000, ..Server::new(ACCEPTS) };
        let news = [message("a", "PROBLEM: a", &format!("{body}crm why web\n"))];

        server.serve(&mut Queue::default(), &news, 0);

        assert!(server.accepted.iter().all(|text| text.len() <= 1000));
        assert_eq!(server.accepted.concat().matches('ä').count(), body.matches('ä').count());
        assert!(server.accepted.last().unwrap().contains("crm why web\n"));
    }
}

#[test]
fn a_full_queue_keeps_the_open_alarms_and_counts_the_rest() {
    let mut server = Server::new(IS_DOWN);
    let mut queue = Queue::default();
    let flapping = message("b", "WARNING: b", &"x".repeat(900));
    server.serve(&mut queue, &[problem("outage")], 0);
    server.serve(&mut queue, &vec![flapping; 100], 5);
    assert_eq!(queue.problem().unwrap(), "are not delivered (50 dropped): down");

    server.rule = ACCEPTS;
    server.serve(&mut queue, &[], 20);
    assert!(server.accepted[0].starts_with("[shop] PROBLEM: outage"));
    assert!(server.accepted[0].contains("50 earlier messages could not be delivered."));
    assert_eq!(queue.due_in(20), None);
}
