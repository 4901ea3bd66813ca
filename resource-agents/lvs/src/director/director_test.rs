use super::*;
use crate::config::{self, names::Names};
use crate::table;

const SECOND: Duration = Duration::from_secs(1);

/// A service with three servers and what else is said of it.
fn config(more: &str) -> Config {
    let text = format!(
        "checkinterval=10\nfailurecount=3\nvirtual=10.0.0.1:80\n\treal=10.0.0.11 gate\n\
         \treal=10.0.0.12 gate 2\n\treal=10.0.0.13 gate\n\tchecktype=connect\n{more}"
    );
    config::read(&text, &Names::given("", |_| vec![])).unwrap_or_else(|note| panic!("{note}")).0
}

/// A director with a clock in its hand. Servers in `dead` fail.
struct Play {
    director: Director,
    now: Instant,
    dead: Vec<u8>,
    present: Table,
    events: Vec<String>,
    checks: usize,
}

impl Play {
    fn new(more: &str, present: &str) -> Self {
        let present = table::read(present).unwrap();
        let now = Instant::now();
        let director = Director::new(config(more), &present, now);
        Self { director, now, dead: vec![], present, events: vec![], checks: 0 }
    }

    fn keepalived(text: &str) -> Self {
        let config = config::read(text, &Names::given("", |_| vec![])).unwrap().0;
        let play = Self::new("", "");
        Self { director: Director::new(config, &Table::new(), play.now), ..play }
    }

    /// Lets time pass; checks end at once.
    fn pass(&mut self, time: Duration) -> &mut Self {
        let end = self.now + time;
        loop {
            while let Some(job) = self.director.due(self.now) {
                self.checks += 1;
                let last = job.check.questions[0].route.to.to_string();
                let dead = self.dead.iter().any(|host| last == format!("10.0.0.{host}:80"));
                let outcome = if dead { Err("no connection".to_owned()) } else { Ok(0) };
                let events = self.director.record_result(job.target, &outcome, self.now);
                self.events.extend(events.iter().map(ToString::to_string));
            }
            let wanted = self.director.changes(self.now);
            self.present.extend(wanted);
            match self.director.next() {
                Some(next) if next <= end => self.now = next,
                _ => break,
            }
        }
        self.now = end;
        self
    }

    /// Last octets of the servers in the kernel, with their weights.
    fn servers(&self) -> Vec<(u8, u32)> {
        let pool = self.present.values().next().unwrap();
        let last = |at: &SocketAddr| {
            at.to_string().trim_end_matches(":80").rsplit('.').next().unwrap().parse()
        };
        pool.servers.iter().map(|(at, server)| (last(at).unwrap(), server.weight)).collect()
    }

    fn out(&mut self, out: &[&str]) -> &mut Self {
        let out: Vec<Selector> = out.iter().map(|text| text.parse().unwrap()).collect();
        let events = self.director.set_out(&out, self.now);
        self.events.extend(events.iter().map(ToString::to_string));
        self.pass(Duration::ZERO)
    }
}

#[test]
fn one_result_decides_at_the_start_and_three_failures_later() {
    let mut play = Play::new("", "");
    play.dead = vec![13];
    assert_eq!(play.pass(Duration::ZERO).servers(), [(11, 1), (12, 2)]);
    assert!(play.director.is_ready());
    play.dead = vec![11];
    // The last of three failures comes after at most three intervals.
    play.pass(10 * SECOND);
    assert_eq!(play.servers(), [(11, 1), (12, 2), (13, 1)]);
    assert_eq!(play.pass(20 * SECOND).servers(), [(12, 2), (13, 1)]);
    play.dead.clear();
    assert_eq!(play.pass(10 * SECOND).servers(), [(11, 1), (12, 2), (13, 1)]);
    assert!(
        play.events.contains(&"tcp 10.0.0.1:80: 10.0.0.11:80 is down: no connection".to_owned())
    );
}

#[test]
fn a_failure_is_looked_into_sooner_if_wanted() {
    let mut play = Play::new("\tretryinterval=1\n", "");
    play.pass(10 * SECOND).dead = vec![12];
    play.pass(12 * SECOND);
    assert_eq!(play.servers(), [(11, 1), (13, 1)]);
}

#[test]
fn checks_keep_their_interval_and_are_spread() {
    let mut play = Play::new("", "");
    play.pass(Duration::ZERO);
    assert_eq!(play.checks, 3);
    let next = play.director.next().unwrap() - play.now;
    assert!(next < 4 * SECOND, "{next:?}");
    play.pass(600 * SECOND);
    assert!((180..=186).contains(&play.checks), "{}", play.checks);
}

#[test]
fn a_running_table_is_adopted() {
    let there = "-A -t 10.0.0.1:80 -s wrr\n-a -t 10.0.0.1:80 -r 10.0.0.11 -g\n";
    let mut play = Play::new("", there);
    play.dead = vec![11, 12, 13];
    // It served when it was found: three failures are needed.
    assert_eq!(play.pass(Duration::ZERO).servers(), [(11, 1)]);
    assert_eq!(play.pass(40 * SECOND).servers(), []);
}

#[test]
fn the_fallback_answers_only_when_nobody_else_does() {
    let mut play = Play::new("\tfallback=127.0.0.1\n\tquiescent=yes\n", "");
    // Nothing is known yet: that is no reason to say sorry.
    let first = play.director.changes(play.now);
    assert!(first.values().next().unwrap().servers.keys().all(|at| !at.ip().is_loopback()));
    play.dead = vec![11, 12, 13];
    assert_eq!(play.pass(Duration::ZERO).servers(), [(11, 0), (12, 0), (13, 0), (1, 1)]);
    play.dead = vec![11, 12];
    assert_eq!(play.pass(10 * SECOND).servers(), [(11, 0), (12, 0), (13, 1)]);
    let sorry = "tcp 10.0.0.1:80: no real server is available, 127.0.0.1:80 answers instead";
    assert!(play.events.iter().any(|event| event == sorry), "{:?}", play.events);
}

#[test]
fn a_server_taken_out_keeps_what_it_has_and_comes_back_slowly() {
    let mut play = Play::new("\tslowstart=100\n", "");
    play.pass(SECOND).out(&["10.0.0.12"]);
    assert_eq!(play.servers(), [(11, 1), (12, 0), (13, 1)]);
    play.pass(60 * SECOND).out(&[]);
    // All weights are ten times theirs, so that one may be less than one.
    assert_eq!(play.servers(), [(11, 10), (12, 1), (13, 10)]);
    assert_eq!(play.pass(50 * SECOND).servers(), [(11, 10), (12, 10), (13, 10)]);
    assert_eq!(play.pass(50 * SECOND).servers(), [(11, 1), (12, 2), (13, 1)]);
}

#[test]
fn some_checks_are_mere_connections() {
    let text = "\tchecktype=2\n\tservice=http\n";
    let text = format!("virtual=10.0.0.1:80\n\treal=10.0.0.11 gate\n{text}");
    let config = config::read(&text, &Names::given("", |_| vec![])).unwrap().0;
    let mut now = Instant::now();
    let mut director = Director::new(config, &Table::new(), now);
    let mut kinds = Vec::new();
    for round in 0..6 {
        let job = director.due(now).unwrap();
        kinds.push(job.connect_only);
        let outcome = if round == 4 { Err("x".to_owned()) } else { Ok(0) };
        director.record_result(job.target, &outcome, now);
        now = director.next().unwrap();
    }
    assert_eq!(kinds, [false, true, true, false, true, false]);
}

#[test]
fn the_sorry_server_replaces_the_others_without_a_quorum() {
    let real =
        |host, more| format!("real_server 10.0.0.{host} 80 {{\n{more}\nTCP_CHECK {{ }}\n}}\n");
    let reals = real(11, "") + &real(12, "inhibit_on_failure") + &real(13, "") + &real(14, "");
    let mut play = Play::keepalived(&format!(
        "virtual_server 10.0.0.1 80 {{\nquorum 3\nhysteresis 1\nsorry_server 10.0.0.9\n\
         sorry_server_inhibit\n{reals}}}"
    ));
    for (dead, wanted) in [
        (&[][..], &[(9, 0), (11, 1), (12, 1), (13, 1), (14, 1)][..]),
        (&[11, 12], &[(9, 0), (12, 0), (13, 1), (14, 1)]),
        (&[11, 12, 13], &[(9, 1), (12, 0)]),
        (&[11], &[(9, 1), (12, 0)]),
        (&[], &[(9, 0), (11, 1), (12, 1), (13, 1), (14, 1)]),
    ] {
        play.dead = dead.to_vec();
        assert_eq!(play.pass(200 * SECOND).servers(), wanted, "{dead:?}");
    }
}

#[test]
fn each_check_has_its_own_schedule_and_runs_once_for_a_group() {
    let mut play = Play::keepalived(
        "virtual_server_group g { 10.0.0.1-5 80 }\nvirtual_server group g {\nreal_server 10.0.0.11 80 {\n\
         TCP_CHECK { delay_loop 10 }\nTCP_CHECK {\nconnect_ip 10.0.0.12\ndelay_loop 100\n}\n}\n}",
    );
    play.pass(1000 * SECOND);
    assert_eq!(play.checks, 101 + 11);
    assert_eq!(play.present.values().filter(|pool| pool.servers.len() == 1).count(), 5);
    play.dead = vec![12];
    play.pass(110 * SECOND);
    assert!(play.present.values().all(|pool| pool.servers.is_empty()));
}

#[test]
fn a_check_can_change_the_weight() {
    let mut play = Play::keepalived("virtual_server 10.0.0.1 80 { real_server 10.0.0.11 { } }");
    let job = play.director.due(play.now).unwrap();
    play.director.record_result(job.target, &Ok(9), play.now);
    assert_eq!(play.pass(Duration::ZERO).servers(), [(11, 10)]);
}
