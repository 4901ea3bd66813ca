//! Histories are written as the daemons record them, with times in milliseconds after [`T0`].

mod advice;
mod archive;
mod causes;
mod changes;
mod history;
mod malformed;
mod outages;
mod output;
mod record;
mod stalls;
mod states;
mod unserved;

use crm_api::event::{self, Code};
use crm_api::proto::Event;
use crm_core::cib::{Element, parse};

use super::*;
use crate::history::{Entry, Missing};

const T0: u64 = 1_800_000_000_000;
const TIMEOUT: u64 = 3000;
const ALL: &str = "n1 n2 n3";

fn cib() -> Element {
    let primitive = |id| format!("<primitive id='{id}' class='lsb' type='x'/>");
    let [ip, app, mail, db, ping] = ["ip", "app", "mail", "db", "ping"].map(primitive);
    let vm = "<primitive id='vm' class='systemd' type='x'/>";
    let text = format!(
        "<cib><configuration><resources><group id='web'>{ip}{app}</group>{mail}{vm}\
         <clone id='db-clone'><meta_attributes id='m'><nvpair id='p' name='promotable' value='true'/></meta_attributes>{db}</clone>\
         <clone id='pings'>{ping}</clone><primitive id='power' class='stonith' type='x'/>\
         <primitive id='old' class='lsb' type='x'><meta_attributes id='o'><nvpair id='r' name='target-role' value='Stopped'/>\
         </meta_attributes></primitive></resources><constraints/></configuration><status/></cib>"
    );
    parse(&text).unwrap()
}

fn names(list: &str) -> Vec<String> {
    list.split_whitespace().map(str::to_string).collect()
}

struct Story {
    entries: Vec<Entry>,
    /// The nodes that record the next events.
    side: &'static str,
    missing: &'static str,
}

impl Story {
    /// A cluster that has started `web`, `vm` and the fence device on n1 and `mail` on n2, and has promoted `db` on n1.
    fn new() -> Story {
        let mut story = Story { entries: Vec::new(), side: ALL, missing: "" };
        let commit = story.add(0, Code::Commit, "n1", &[]).id;
        let plan = story.plan(10, &[commit]);
        for (resource, nodes) in [
            ("ip", "n1"),
            ("app", "n1"),
            ("vm", "n1"),
            ("old", "n3"),
            ("power", "n1"),
            ("mail", "n2"),
            ("db", ALL),
            ("ping", ALL),
        ] {
            names(nodes).iter().for_each(|node| _ = story.op(200, "start", resource, node, plan));
        }
        story.op(400, "promote", "db", "n1", plan);
        story
    }

    fn add(&mut self, time: u64, code: Code, node: &str, causes: &[u64]) -> &mut Event {
        let id = event::id(format_args!(
            "{time} {code:?} {node} {} {}",
            self.side,
            self.entries.len() * usize::from(code == Code::Result)
        ));
        let (seq, recorder) = (self.entries.len() as u64, self.side.to_string());
        let text = format!("{} {node}", code.name());
        let event = Event {
            id,
            seq,
            recorder,
            time_ms: T0 + time,
            causes: causes.to_vec(),
            ..Event::new(code, node, text)
        };
        self.entries.push(Entry { event, uncertainty_ms: Some(0), recorded_by: names(self.side) });
        &mut self.entries.last_mut().unwrap().event
    }

    fn by(&mut self, side: &'static str) -> &mut Story {
        self.side = side;
        self
    }

    fn plan(&mut self, time: u64, causes: &[u64]) -> u64 {
        self.add(time, Code::TransitionBegun, "n2", causes).id
    }

    /// An operation that has succeeded after 100 ms.
    fn op(
        &mut self,
        time: u64,
        action: &str,
        resource: &str,
        node: &str,
        cause: u64,
    ) -> &mut Event {
        let event =
            self.add(time, Code::Result, node, &Vec::from_iter(Some(cause).filter(|it| *it > 0)));
        (event.action, event.resource, event.exit_code, event.duration_ms) =
            (action.into(), resource.into(), Some(0), 100);
        event
    }

    fn fail(&mut self, time: u64, action: &str, resource: &str, node: &str, cause: u64) -> u64 {
        let event = self.op(time, action, resource, node, cause);
        let is_monitor = action == "monitor";
        (event.failed, event.exit_code, event.interval_ms) =
            (true, Some(if is_monitor { 7 } else { 1 }), if is_monitor { 10_000 } else { 0 });
        event.id
    }

    /// The nodes fall silent at `time`, and are lost after the timeout. Returns the first loss.
    fn lose(&mut self, time: u64, nodes: &str) -> u64 {
        let suspect = |node: &String| {
            let event = self.add(time + 500, Code::Suspected, node, &[]);
            (event.duration_ms, event.interval_ms) = (500, TIMEOUT);
            event.id
        };
        let suspicions: Vec<u64> = names(nodes).iter().map(suspect).collect();
        let lose = |(node, suspicion): (&String, u64)| {
            let event = self.add(time + TIMEOUT, Code::Lost, node, &[suspicion]);
            event.interval_ms = TIMEOUT;
            if node == "n1" {
                (event.active, event.promoted) = (names("ip app vm db ping"), names("db"));
            }
            event.id
        };
        names(nodes).iter().zip(suspicions).map(lose).collect::<Vec<_>>()[0]
    }

    fn lose_quorum(&mut self, time: u64, cause: u64) -> u64 {
        let event = self.add(time, Code::QuorumLost, "", &[cause]);
        event.failed = true;
        event.id
    }

    /// A transition that fences a node within 2 s.
    fn fence(&mut self, time: u64, node: &str, cause: u64) -> u64 {
        let plan = self.plan(time, &[cause]);
        let need = self.add(time, Code::FencingNeeded, node, &[plan]).id;
        let order = self.add(time, Code::FencingOrdered, node, &[need]).id;
        self.add(time + 2000, Code::Fenced, node, &[order]);
        plan
    }

    /// Everything from n1 is on n2 after 1 s.
    fn recover(&mut self, time: u64, plan: u64) {
        for (delay, action, resource) in [
            (100, "start", "power"),
            (100, "start", "vm"),
            (500, "start", "ip"),
            (500, "promote", "db"),
            (1000, "start", "app"),
        ] {
            self.op(time + delay, action, resource, "n2", plan);
        }
    }

    /// n1 falls silent after 60 s, is fenced at 65 s, and its services are back at 66 s.
    fn failover() -> (Story, u64) {
        let mut story = Story::new();
        let loss = story.by("n2 n3").lose(60_000, "n1");
        let plan = story.fence(63_000, "n1", loss);
        story.recover(65_000, plan);
        (story, loss)
    }

    fn start(&mut self, time: u64, node: &'static str, end: &str) {
        let event = self.by(node).add(time, Code::Started, node, &[]);
        event.action = end.into();
        event.exit_code = (end == "crash").then_some(139);
    }

    fn analyze(&self) -> Analysis {
        Analysis::new(&self.merged(), Some(&cib()), T0 + 1_000_000)
    }

    fn merged(&self) -> Merged {
        let mut entries = self.entries.clone();
        entries.sort_by_key(|it| it.event.time_ms);
        let missing = names(self.missing).into_iter().map(|node| Missing {
            node,
            reason: "it is offline".into(),
            known_until_ms: None,
        });
        Merged {
            node: "n2".into(),
            entries,
            recorders: names(ALL),
            missing: missing.collect(),
            is_truncated: false,
        }
    }

    #[track_caller]
    fn only(&self) -> Incident {
        let mut all = self.analyze().incidents;
        assert_eq!(all.len(), 1, "{}", all.iter().map(text).collect::<String>());
        all.remove(0)
    }
}

#[track_caller]
fn outage<'a>(incident: &'a Incident, service: &str) -> &'a Outage {
    incident
        .outages
        .iter()
        .find(|it| it.service == service)
        .unwrap_or_else(|| panic!("{}", text(incident)))
}
