//! Plays the states of a pair, n1 and n2, and compares the messages.

mod cases;
mod limits;

use crm_client::incident::{Bounds, Outage, OutageKind, Phases};
use crm_client::problems::{Cause, Code, Condition, Problem};
use crm_client::service::{Evidence, Risk, Service, Serving};
use crm_core::scalar::step::Step;

use super::failures::Failure;
use super::view::Node;
use super::{Alarms, View};
use crate::notify::{Kind, Message};

/// The daemon runs a watch at least this often.
const PERIOD_S: i64 = 30;

/// `web` and the clone `db` of the primitive `rdb` are protected. `vip` depends on `db`.
fn healthy() -> View {
    let service = |name: &str, part: &str| Service {
        name: name.into(),
        serving: Serving::Up,
        since: None,
        reason: None,
        wanted: true,
        protected: Some(true),
        risk: None,
        evidence: Evidence::default(),
        lacks_monitor: false,
        is_stopped_indirectly: false,
        answers: true,
        check_command: None,
        is_partial: false,
        parts: vec![name.into(), part.into()],
    };
    let node = Node { is_online: true, is_checked: true, ..Node::default() };

    View {
        local_node: "n2".into(),
        is_idle: true,
        is_quorate: true,
        is_surveyed: true,
        services: vec![service("web", "web"), service("db", "rdb"), service("vip", "vip")],
        stacks: [("vip".into(), "db".into())].into(),
        instances: [("rdb".into(), ["n1".into(), "n2".into()].into())].into(),
        nodes: [("n1".into(), node), ("n2".into(), node)].into(),
        ..View::default()
    }
}

impl View {
    fn service_mut(&mut self, name: &str) -> &mut Service {
        self.services.iter_mut().find(|service| service.name == name).unwrap()
    }

    fn with(
        mut self,
        code: Code,
        subject: &str,
        text: &str,
        steps: impl IntoIterator<Item = Step>,
    ) -> View {
        self.problems.push(Problem::new(code, subject, text, steps));
        self
    }

    /// The last problem follows from the first.
    fn linked(mut self) -> View {
        let Problem { code, subject, .. } = self.problems[0].clone();
        self.problems.last_mut().unwrap().cause = Some(Cause { code, subject });
        self
    }

    fn down(mut self, name: &str, code: Code) -> View {
        let service = self.service_mut(name);
        (service.serving, service.protected, service.risk) = (Serving::Down, None, None);
        self.with(
            code,
            name,
            &format!("{name} does not run"),
            [Step::inspect("crm why", "has the details")],
        )
    }

    fn busy(self) -> View {
        View { is_idle: false, ..self }
    }

    fn at_risk(mut self, name: &str, chosen: bool) -> View {
        let service = self.service_mut(name);
        service.protected = Some(false);
        service.risk = Some(Risk {
            text: "if n1 fails".into(),
            steps: vec![Step::manual("repair n2")],
            chosen,
        });
        if chosen {
            return self;
        }

        let is_root =
            |problem: &&Problem| problem.cause.is_none() && problem.code != Code::ProtectionLost;
        let root = self.problems.iter().rfind(is_root);
        let cause = root.map(|root| Cause { code: root.code, subject: root.subject.clone() });

        let text = format!("{name} would not survive if n1 fails");
        self.problems.push(Problem { cause, ..Problem::new(Code::ProtectionLost, name, text, []) });
        self
    }

    fn without(mut self, name: &str, has_failed: bool) -> View {
        let node = self.nodes.get_mut(name).unwrap();
        (node.is_online, node.has_failed) = (false, has_failed);
        self.instances.get_mut("rdb").unwrap().remove(name);
        self
    }

    fn standby(mut self, name: &str) -> View {
        self.nodes.get_mut(name).unwrap().is_held = true;
        self.instances.get_mut("rdb").unwrap().remove(name);
        self
    }

    fn condition(mut self, node: &str, text: &str, progress: Option<u8>) -> View {
        let problem = Problem::new(
            Code::ConditionWarning,
            "rdb",
            text,
            [Step::remark("run 'START REPLICA'")],
        );
        let condition =
            Condition { code: "x".into(), node: node.into(), text: text.into(), progress };
        self.problems.push(Problem { condition: Some(condition), ..problem });
        self
    }

    fn not_ready(mut self, name: &str) -> View {
        let problem =
            Problem::new(Code::NodeNotReady, name, format!("n2 is not ready for {name}"), []);
        self.problems.push(problem.with_nodes(["n2"]));
        self.at_risk(name, false)
    }

    fn after(mut self, failures: &[Failure]) -> View {
        self.failures = failures.to_vec();
        self.history = failures.iter().flat_map(|failure| failure.outages.clone()).collect();
        self
    }
}

/// It lasts for 2 s if it has ended.
fn outage(service: &str, began: i64, has_ended: bool) -> Outage {
    let at = |seconds: i64| {
        let time_ms = seconds.unsigned_abs() * 1000;
        Bounds { earliest_ms: time_ms, latest_ms: time_ms }
    };
    Outage {
        service: service.into(),
        kind: OutageKind::Down,
        began: at(began),
        ended: has_ended.then(|| at(began + 2)),
        at_least_ms: 2000,
        at_most_ms: 2000,
        phases: Phases::default(),
        from: Vec::new(),
        to: Vec::new(),
    }
}

/// The same failure while `web` is still down.
fn lasting(failure: Failure) -> Failure {
    Failure { outages: vec![outage("web", failure.began, false)], ..failure }
}

fn power_loss(began: i64) -> Failure {
    Failure {
        ids: vec![format!("loss at {began}")],
        began,
        title: "n1 lost power".into(),
        outages: vec![outage("web", began, true)],
        services: vec!["web".into()],
        nodes: vec!["n1".into()],
        ..Failure::default()
    }
}

fn crash(began: i64) -> Failure {
    Failure {
        title: "web failed on n1".into(),
        nodes: Vec::new(),
        resources: vec!["web".into()],
        ..power_loss(began)
    }
}

/// n1 has been fenced, and n2 serves alone.
fn fenced() -> View {
    let steps = [
        Step::inspect("crm incident n1", "shows why"),
        Step::repair("crm cluster start").on("n1").after("power n1 on"),
    ];
    let view = healthy().without("n1", true).with(Code::NodeOffline, "n1", "n1 is offline", steps);
    view.at_risk("web", false).at_risk("db", false).at_risk("vip", false)
}

/// The messages with their times, while each view lasts for its seconds. A run happens only when it is due.
fn run(phases: &[(i64, View)]) -> Vec<(i64, Message)> {
    let mut stored = serde_json::to_string(&Alarms::new(&healthy(), Vec::new())).unwrap();
    let (mut all, mut begin) = (Vec::new(), 0);

    for (length, view) in phases {
        let mut now = begin;
        while now < begin + length {
            let mut alarms: Alarms = serde_json::from_str(&stored).unwrap();
            let news = alarms.update(&View { now, ..view.clone() });
            stored = serde_json::to_string(&alarms).unwrap();

            all.extend(news.messages.into_iter().map(|message| (now, message)));
            now += news.again_in.unwrap_or(PERIOD_S).min(PERIOD_S);
        }
        begin += length;
    }
    all
}

/// The time, the ID and the subject of each message.
fn play(phases: &[(i64, View)]) -> Vec<String> {
    let line =
        |(time, message): (i64, Message)| format!("{time} {} {}", message.id, message.subject);
    run(phases).into_iter().map(line).collect()
}
