//! A shell in front of a simulated daemon that reports a fixed state, or in front of a file.

use std::time::{Duration, Instant};

use crm_api::observation::{Check, Need, NodeReport, Outcome};
use crm_api::proto::{self, StateReply};
use crm_api::topic::Topic;
use crm_client::access::{Access, AccessError, Denial, Result};
use crm_core::cib::{Element, parse};
use crm_language::agents::Installed;
use crm_language::message::Source;
use crm_shell::session::{Options, Session};
use serde_json::Value;

/// What a simulated daemon answers. It refuses every change.
#[derive(Clone, Debug)]
pub struct Running {
    pub cib: Element,
    /// None: the request times out.
    pub state: Option<StateReply>,
    /// The replies to a node query.
    pub replies: Vec<proto::FileCopy>,
    /// The members that answer no node query, and whose fencing never ends.
    pub silent: Vec<String>,
    /// The user may not query the nodes.
    pub denies_queries: bool,
    /// The CIB after a wait for the cluster, if that differs.
    pub when_idle: Option<Element>,
    /// The state from a certain moment on.
    pub later_state: Option<(Instant, StateReply)>,
}

impl Running {
    /// A cluster in which the nodes n1, n2, ... are members, and n1 coordinates.
    pub fn new(cib: &str, nodes: u32) -> Running {
        let member =
            |id| proto::Member { id, name: format!("n{id}"), online: true, ..Default::default() };
        let state = StateReply {
            local_node: "n1".into(),
            dc: "n1".into(),
            quorate: true,
            idle: true,
            members: (1..=nodes).map(member).collect(),
            ..StateReply::default()
        };
        Running {
            cib: parse(cib).unwrap(),
            state: Some(state),
            replies: Vec::new(),
            silent: Vec::new(),
            denies_queries: false,
            when_idle: None,
            later_state: None,
        }
    }

    pub fn state(&mut self) -> &mut StateReply {
        self.state.as_mut().unwrap()
    }

    pub fn run(&self, line: &str) -> Said {
        run(Box::new(self.clone()), line)
    }
}

/// The exit status of a command, and everything that it printed.
#[derive(Debug)]
pub struct Said {
    pub status: u8,
    pub text: String,
}

impl Said {
    /// The value that a command printed before its messages.
    pub fn json(&self) -> Value {
        let first = self.text.lines().next().unwrap_or_default();
        serde_json::from_str(first).unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }
}

/// Runs a batch.
pub fn run(access: Box<dyn Access>, text: &str) -> Said {
    let mut session = Session::new(access, Box::new(Installed::new(&[])), Options::default());
    session.printer.captured = Some(String::new());
    session.run_text(Source { name: None, text: text.into() });
    let status = session.finish();
    Said { status, text: session.printer.captured.take().unwrap() }
}

macro_rules! refused {
    ($($name:ident($($argument:ty),*) -> $result:ty;)*) => {$(
        fn $name(&mut self, $(_: $argument),*) -> Result<$result> {
            Err(AccessError::Refused(concat!(stringify!($name), " is not simulated").into()))
        }
    )*};
}

impl Access for Running {
    fn is_live(&self) -> bool {
        true
    }

    fn cib(&mut self) -> Result<Element> {
        Ok(self.cib.clone())
    }

    fn state(&mut self, wait: Option<Duration>) -> Result<StateReply> {
        if let Some(cib) = self.when_idle.take_if(|_| wait.is_some()) {
            self.cib = cib;
        }
        if let Some((_, state)) = self.later_state.take_if(|(moment, _)| *moment <= Instant::now())
        {
            self.state = Some(state);
        }
        self.state.clone().ok_or(AccessError::TimedOut(Duration::from_secs(5)))
    }

    fn events(&mut self, _query: &proto::EventQuery) -> Result<Vec<proto::Event>> {
        let event = proto::Event {
            seq: 1,
            time_ms: 1000,
            kind: "operation".into(),
            node: "n1".into(),
            resource: "vip".into(),
            text: "start vip on n1".into(),
            failed: true,
            ..Default::default()
        };
        Ok(vec![event])
    }

    fn revisions(&mut self, _of: Option<proto::Version>) -> Result<proto::RevisionReply> {
        let revision = proto::Revision { objects: vec!["+vip".into()], ..Default::default() };
        Ok(proto::RevisionReply { revisions: vec![revision], ..Default::default() })
    }

    /// Every member has reported, and has nothing to object.
    fn observations(&mut self) -> Result<proto::ObservationReply> {
        let primitives = self.cib.descendants().filter(|element| element.name() == "primitive");
        let agents = Check {
            need: Need::Agent,
            subject: "all agents".into(),
            resources: primitives.filter_map(Element::id).map(String::from).collect(),
            outcome: Outcome::Present(String::new()),
            inputs: String::new(),
        };
        let report =
            NodeReport { checks: vec![agents], checked_at: Some(0), ..NodeReport::default() };
        let report = serde_json::to_string(&report).unwrap();

        let members = self.state.iter().flat_map(|state| &state.members);
        let reports = members.map(|member| (member.name.clone(), report.clone().into())).collect();
        Ok(proto::ObservationReply { reports, ..Default::default() })
    }

    fn inputs(&mut self) -> Result<proto::InputList> {
        Ok(proto::InputList::default())
    }

    fn query_nodes(&mut self, topic: &Topic, nodes: &[String]) -> Result<Vec<proto::FileCopy>> {
        if self.denies_queries {
            return Err(AccessError::Denied(Denial::ByDaemon("you may not do that".into())));
        }
        if matches!(topic, Topic::Agents(_) | Topic::Readiness) {
            let reply = |node: &String| {
                let empty = proto::FileCopy { node: node.clone(), ..Default::default() };
                match self.silent.contains(node) {
                    true => {
                        proto::FileCopy { trouble: "it has not answered in time".into(), ..empty }
                    }
                    false => proto::FileCopy { content: "{}".into(), ..empty },
                }
            };
            return Ok(nodes.iter().map(reply).collect());
        }
        if self.replies.is_empty() {
            return Err(AccessError::Refused("this topic is not simulated".into()));
        }
        Ok(self.replies.iter().filter(|reply| nodes.contains(&reply.node)).cloned().collect())
    }

    fn fence(&mut self, request: &proto::FenceRequest) -> Result<String> {
        if self.silent.contains(&request.node) {
            return Err(AccessError::TimedOut(Duration::from_millis(request.timeout_ms)));
        }
        Err(AccessError::Refused("fence is not simulated".into()))
    }

    refused! {
        commit(&Element, &Element, &str) -> ();
        bump() -> ();
        read_file(&proto::FileQuery) -> Vec<proto::FileCopy>;
        update_attribute(&proto::AttributeUpdate) -> ();
        update_ticket(&proto::TicketUpdate) -> ();
        update_secret(&proto::SecretUpdate) -> ();
        cleanup(&proto::CleanupRequest) -> Vec<String>;
        fail(&proto::FailRequest) -> ();
        input(&str) -> Element;
        reload(&proto::ReloadRequest) -> Vec<proto::NodeReload>;
        shutdown(Option<Duration>) -> ();
    }
}

/// The state of a resource on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    NotProbed,
    Stopped,
    Started,
    Promoted,
    StartFailed,
    MonitorFailed,
    StopFailed,
}

/// The state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Node {
    Online,
    Standby,
    Offline,
    Unreachable,
}

/// A cluster, from which its CIB is written.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    pub properties: Vec<(&'static str, &'static str)>,
    pub nodes: Vec<Node>,
    /// XML.
    pub resources: String,
    /// XML.
    pub constraints: String,
    /// For each primitive, its state on each node.
    pub found: Vec<(String, Vec<Found>)>,
}

pub fn pairs(tag: &str, id: &str, pairs: &[(&str, &str)]) -> String {
    let pair = |(name, value): &(&str, &str)| {
        format!("<nvpair id='{id}-{tag}-{name}' name='{name}' value='{value}'/>")
    };
    format!("<{tag} id='{id}-{tag}'>{}</{tag}>", pairs.iter().map(pair).collect::<String>())
}

fn agent(id: &str) -> &'static str {
    match id {
        "power" => "class='stonith' type='fence_x'",
        _ => "class='ocf' provider='heartbeat' type='Dummy'",
    }
}

/// A primitive with a monitor; `power` is a fence device.
pub fn primitive(id: &str, inside: &str) -> String {
    let monitor = format!("<op id='{id}-monitor' name='monitor' interval='10s'/>");
    format!(
        "<primitive id='{id}' {}>{inside}<operations>{monitor}</operations></primitive>",
        agent(id)
    )
}

/// Adds a monitor for the promoted role to a [`primitive`] in some XML.
pub fn with_promoted_monitor(xml: &str, id: &str) -> String {
    let plain = format!("<op id='{id}-monitor'");
    let promoted = format!("<op id='{id}-promoted' name='monitor' interval='9s' role='Promoted'/>");
    xml.replace(&plain, &format!("{promoted}{plain}"))
}

/// The digest of an operation without parameters. A failure with another one would be cleared as outdated.
const NO_PARAMETERS: &str = "f2317cad3d54cec5d7d7aa7d0bf35cf8";

fn history(id: &str, found: Found) -> String {
    let op = |name: &str, task: &str, interval: u32, call: u32, rc: u8, wanted: u8| {
        format!(
            "<lrm_rsc_op id='{id}_{name}_0' operation_key='{id}_{task}_{interval}' operation='{task}' \
             interval='{interval}' call-id='{call}' rc-code='{rc}' op-status='0' last-rc-change='1000' \
             op-digest='{NO_PARAMETERS}' transition-key='{call}:1:{wanted}:x' transition-magic='0:{rc};{call}:1:{wanted}:x'/>"
        )
    };
    let failed = |task| op("last", task, 0, 5, 1, 0) + &op("last_failure", task, 0, 5, 1, 0);
    let ops = match found {
        Found::NotProbed => return String::new(),
        Found::Stopped => op("last", "monitor", 0, 5, 7, 7),
        Found::Started => op("last", "start", 0, 5, 0, 0),
        Found::Promoted => op("last", "promote", 0, 5, 0, 0),
        Found::StartFailed => {
            op("last_failure", "start", 0, 5, 1, 0) + &op("last", "stop", 0, 6, 0, 0)
        }
        Found::MonitorFailed => {
            op("last", "start", 0, 5, 0, 0) + &op("last_failure", "monitor", 10_000, 6, 1, 0)
        }
        Found::StopFailed => failed("stop"),
    };
    format!("<lrm_resource id='{id}' {}>{ops}</lrm_resource>", agent(id))
}

impl Layout {
    pub fn cluster(&self) -> Running {
        let (mut nodes, mut states) = (String::new(), String::new());
        for (at, node) in self.nodes.iter().enumerate() {
            let id = at + 1;
            let standby = [("standby", if *node == Node::Standby { "on" } else { "off" })];
            let attributes = pairs("instance_attributes", &format!("n{id}"), &standby);
            nodes += &format!("<node id='{id}' uname='n{id}'>{attributes}</node>");
            let membership = match node {
                Node::Online | Node::Standby => {
                    "in_ccm='true' crmd='online' join='member' expected='member'"
                }
                Node::Offline => "in_ccm='false' crmd='offline' join='down' expected='down'",
                Node::Unreachable => "in_ccm='false' crmd='offline' join='down' expected='member'",
            };
            let found = self.found.iter().filter(|_| *node != Node::Offline);
            let histories: String = found.clone().map(|(rsc, on)| history(rsc, on[at])).collect();
            let counts: String = found
                .filter(|(_, on)| on[at] == Found::StartFailed)
                .map(|(rsc, _)| {
                    format!(
                        "<nvpair id='f-{id}-{rsc}' name='fail-count-{rsc}#start_0' value='INFINITY'/>"
                    )
                })
                .collect();
            states += &format!(
                "<node_state id='{id}' uname='n{id}' {membership}><transient_attributes id='{id}'>\
                 <instance_attributes id='status-{id}'>{counts}</instance_attributes></transient_attributes>\
                 <lrm id='{id}'><lrm_resources>{histories}</lrm_resources></lrm></node_state>"
            );
        }
        let cib = format!(
            "<cib validate-with='pacemaker-3.9' crm_feature_set='3.16.2' have-quorum='1' dc-uuid='1' epoch='1' num_updates='0' \
             admin_epoch='0'><configuration><crm_config>{}</crm_config><nodes>{nodes}</nodes>\
             <resources>{}</resources><constraints>{}</constraints></configuration><status>{states}</status></cib>",
            pairs("cluster_property_set", "options", &self.properties),
            self.resources,
            self.constraints
        );
        let mut running = Running::new(&cib, u32::try_from(self.nodes.len()).unwrap());
        for (member, node) in running.state().members.iter_mut().zip(&self.nodes) {
            member.online = matches!(node, Node::Online | Node::Standby);
        }
        running
    }

    /// Three nodes with fencing, and the group `web` of `vip` and `nginx` on n1.
    pub fn web() -> Layout {
        let on_first = vec![Found::Started, Found::Stopped, Found::Stopped];
        let hosts = pairs("instance_attributes", "power", &[("pcmk_host_list", "n1 n2 n3")]);
        let web = primitive("vip", "") + &primitive("nginx", "");
        Layout {
            nodes: vec![Node::Online; 3],
            resources: format!("{}<group id='web'>{web}</group>", primitive("power", &hosts)),
            found: ["power", "vip", "nginx"].map(|id| (id.to_string(), on_first.clone())).into(),
            ..Layout::default()
        }
    }

    pub fn set(&mut self, id: &str, found: &[Found]) {
        self.found.retain(|(known, _)| known != id);
        self.found.push((id.into(), found.into()));
    }
}
