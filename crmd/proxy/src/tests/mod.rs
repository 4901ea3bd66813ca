use std::sync::{Arc, Mutex};

use crm_api::proto::commit_request::Change;
use crm_api::proto::{
    Attribute, AttributeQuery, AttributeUpdate, CleanupRequest, CommitRequest, FailRequest,
    FenceReply, FenceRequest, Member, StateReply,
};
use crm_core::cib::{Element, Patch, Version, parse};
use crm_core::model::attributes::{AttributeChange, set_attribute};
use tokio::sync::mpsc;
use tonic::Status;

use crate::cluster::payload;
use crate::sessions::{MAX_QUEUED, MAX_SESSIONS};
use crate::{Cluster, serve};

const CIB: &str = "<cib admin_epoch='0' epoch='1' num_updates='0'><configuration><crm_config/>\
    <nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources>\
    <primitive id='r1' class='ocf' provider='pacemaker' type='remote'/><primitive id='web'/></resources>\
    <constraints><rsc_location id='switch-n2' rsc='switch' node='n2' score='100'/></constraints></configuration>\
    <status><node_state id='r1' uname='r1' remote_node='true'/><fence_history>\
    <fence_event target='n2' action='off' delegate='n1' status='success' completed='5'/>\
    <fence_event target='n1' action='off' status='failed' completed='9'/></fence_history></status></cib>";

/// A cluster that consists of its document.
struct Mock {
    cib: Mutex<Element>,
    cleanups: Mutex<Vec<CleanupRequest>>,
    updates: Mutex<Vec<AttributeUpdate>>,
    /// Errors with which the next commits are refused.
    refusals: Mutex<Vec<Status>>,
}

#[tonic::async_trait]
impl Cluster for Mock {
    async fn cib(&self) -> Result<(Element, Version), Status> {
        let cib = self.cib.lock().unwrap();
        Ok((cib.clone(), Version::of(&cib)))
    }

    async fn state(&self) -> Result<StateReply, Status> {
        let member = |id| Member { id, name: format!("n{id}"), online: true, ..Member::default() };
        let members = vec![member(1), member(2)];
        Ok(StateReply { local_node: "n1".into(), quorate: true, members, ..StateReply::default() })
    }

    async fn attributes(&self, query: AttributeQuery) -> Result<Vec<Attribute>, Status> {
        let cib = self.cib.lock().unwrap();
        let pairs = cib.child("status").unwrap().descendants();
        let pairs = pairs.filter_map(|pair| Some((pair.attr("name")?, pair.attr("value")?)));
        let wanted = pairs.filter(|(name, _)| query.name.is_empty() || query.name == *name);
        let found = |(name, value): (&str, &str)| Attribute {
            node: "r1".into(),
            name: name.into(),
            value: value.into(),
        };
        Ok(wanted.map(found).collect())
    }

    async fn update_attribute(&self, update: AttributeUpdate) -> Result<(), Status> {
        self.updates.lock().unwrap().push(update.clone());
        let change = AttributeChange {
            node: &update.node,
            name: &update.name,
            value: update.value.as_deref(),
            transient: update.transient,
            ..AttributeChange::default()
        };
        let is_known = set_attribute(&mut self.cib.lock().unwrap(), &change);
        is_known.then_some(()).ok_or_else(|| Status::not_found("no such node"))
    }

    async fn commit(&self, commit: CommitRequest) -> Result<(), Status> {
        self.refusals.lock().unwrap().pop().map_or(Ok(()), Err)?;
        let mut cib = self.cib.lock().unwrap();
        if let Some(Change::Configuration(text)) = commit.change {
            *cib.child_or_insert("configuration") = parse(&text).unwrap();
        }
        Version::of(&cib).next_epoch().write(&mut cib);
        Ok(())
    }

    async fn cleanup(&self, cleanup: CleanupRequest) -> Result<(), Status> {
        self.cleanups.lock().unwrap().push(cleanup);
        Ok(())
    }

    async fn fail(&self, _: FailRequest) -> Result<(), Status> {
        Err(Status::permission_denied("not allowed"))
    }

    /// Never ends, so that requests queue up behind it.
    async fn fence(&self, _: FenceRequest) -> Result<FenceReply, Status> {
        std::future::pending().await
    }
}

/// The remote end of a connection to the node r1.
struct Remote {
    cluster: Arc<Mock>,
    to_proxy: mpsc::Sender<Element>,
    from_proxy: mpsc::Receiver<Element>,
}

impl Remote {
    fn connect() -> Remote {
        let cib = Mutex::new(parse(CIB).unwrap());
        let cluster = Arc::new(Mock {
            cib,
            cleanups: Mutex::default(),
            updates: Mutex::default(),
            refusals: Mutex::default(),
        });
        let ((to_proxy, from_remote), (to_remote, from_proxy)) =
            (mpsc::channel(16), mpsc::channel(16));
        tokio::spawn(serve("r1".into(), cluster.clone(), from_remote, to_remote));
        Remote { cluster, to_proxy, from_proxy }
    }

    /// Opens a session whose ID is `id`.
    async fn open(&self, id: &str, server: &str) {
        let text =
            format!("<p lrmd_ipc_op='new' lrmd_ipc_session='{id}' lrmd_ipc_server='{server}'/>");
        self.to_proxy.send(parse(&text).unwrap()).await.unwrap();
    }

    async fn send(&self, id: &str, request: &str) {
        let text = format!(
            "<p lrmd_ipc_op='request' lrmd_ipc_session='{id}' lrmd_ipc_msg_id='1' lrmd_ipc_msg_flags='768'>\
             <lrmd_ipc_msg>{request}</lrmd_ipc_msg></p>"
        );
        self.to_proxy.send(parse(&text).unwrap()).await.unwrap();
    }

    /// The next message's content; none if it closes the session.
    async fn receive(&mut self) -> Option<Element> {
        payload(&self.from_proxy.recv().await.unwrap(), "lrmd_ipc_msg").cloned()
    }

    /// Makes one request in a new session.
    async fn ask(&mut self, server: &str, request: &str) -> Option<Element> {
        self.open("s", server).await;
        self.send("s", request).await;
        self.receive().await
    }

    /// Makes a request to the CIB, and returns its return code.
    async fn cib(&mut self, attributes: &str, data: &str) -> i32 {
        let request = format!("<c {attributes}><cib_calldata>{data}</cib_calldata></c>");
        self.ask("cib_rw", &request).await.unwrap().attr("cib_rc").unwrap().parse().unwrap()
    }

    fn document(&self) -> Element {
        self.cluster.cib.lock().unwrap().clone()
    }

    fn value(&self, id: &str) -> Option<String> {
        self.document().find_id(id)?.attr("value").map(str::to_string)
    }
}

/// What a client evaluates in a message.
fn essence(message: &Element) -> Vec<String> {
    const ENVELOPE: [&str; 3] = ["lrmd_ipc_op", "lrmd_ipc_session", "lrmd_ipc_msg_id"];
    const REPLY: [&str; 9] = [
        "cib_op",
        "cib_callid",
        "cib_rc",
        "st_op",
        "st_callid",
        "st_rc",
        "attr_name",
        "crm_task",
        "t",
    ];
    let values = |element: &Element, names: &[&str]| {
        let named = |name: &&str| Some(format!("{name}={}", element.attr(name)?));
        names.iter().filter_map(named).collect::<Vec<_>>()
    };
    let reply = payload(message, "lrmd_ipc_msg").unwrap();
    let mut all = values(message, &ENVELOPE);
    if reply.attr("cib_op") != Some("register") {
        all.extend(values(reply, &REPLY));
    }
    all.extend(
        payload(reply, "cib_calldata").map(|data| format!("{} {:?}", data.name(), data.id())),
    );
    let is_node_data = reply.attr("t") == Some("attrd") || reply.attr("t") == Some("crmd");
    let nodes = reply.descendants().filter(|e| is_node_data && e.name() == "node");
    all.extend(nodes.map(ToString::to_string));
    all
}

#[tokio::test]
async fn recorded_sessions_get_the_answers_of_pacemaker() {
    let mut remote = Remote::connect();
    let mut answers = 0;
    for line in include_str!("recorded.txt").lines() {
        match line.split_at_checked(2) {
            Some(("< ", xml)) => remote.to_proxy.send(parse(xml).unwrap()).await.unwrap(),
            Some(("> ", xml)) => {
                let ours = remote.from_proxy.recv().await.unwrap();
                assert_eq!(essence(&ours), essence(&parse(xml).unwrap()), "{ours}");
                answers += 1;
            }
            _ => {}
        }
    }
    assert!(answers > 40, "{answers}");
    let values = ["status-r1-master-web", "nodes-r1-rack", "web-meta_attributes-priority"];
    assert_eq!(values.map(|id| remote.value(id).unwrap()), ["5", "7", "1"]);
    let cleanups = remote.cluster.cleanups.lock().unwrap();
    let cleanups: Vec<_> =
        cleanups.iter().map(|c| (&*c.resource, &*c.node, c.failed_only)).collect();
    assert_eq!(cleanups, [("web", "r1", true), ("web", "r1", false)]);
}

#[tokio::test]
async fn attributes_are_counted_matched_and_updated_in_batches() {
    let mut remote = Remote::connect();
    let batch = "<a task='update'><op attr_name='a1' attr_value='4'/><op attr_name='b' attr_value='1'/></a>";
    remote.ask("attrd", batch).await.unwrap();
    remote.ask("attrd", "<a task='update' attr_regex='^a' attr_value='value+=3'/>").await.unwrap();
    assert_eq!(["status-r1-a1", "status-r1-b"].map(|id| remote.value(id).unwrap()), ["7", "1"]);
    let unknown = remote.ask("attrd", "<a task='query' attr_name='c'/>").await.unwrap();
    assert_eq!(unknown.attr("attr_name"), None);
    for refused in [
        "<a task='update' attr_name='a' attr_value='1' attr_host='nobody'/>",
        "<a task='update' attr_name='a' attr_dampening='soon'/>",
        "<a task='update' attr_regex='('/>",
        "<a task='peer-remove'/>",
    ] {
        assert_eq!(remote.ask("attrd", refused).await, None, "{refused}");
    }
}

#[tokio::test]
async fn changes_of_the_cib_succeed_or_return_the_reason() {
    let mut remote = Remote::connect();
    let create = "cib_op='cib_create' cib_section='resources'";
    assert_eq!(remote.cib(create, "<primitive id='db'/>").await, 0);
    assert_eq!(remote.cib(create, "<primitive id='db'/>").await, -17);
    assert_eq!(remote.cib("cib_op='cib_modify'", "<primitive id='x'/>").await, -6);
    assert_eq!(remote.cib("cib_op='cib_replace'", "<primitive id='db' value='2'/>").await, 0);
    assert_eq!(remote.value("db").unwrap(), "2");
    assert_eq!(remote.cib("cib_op='cib_replace'", CIB).await, -205);
    assert_eq!(remote.cib("cib_op='cib_modify'", "<node_state id='r1' in_ccm='no'/>").await, -1);
    assert_eq!(remote.cib("cib_op='cib_query' cib_callopt='2' cib_section='//['", "").await, -22);
    assert_eq!(remote.cib("cib_op='cib_shutdown_req'", "").await, -95);
    let read_only = remote.ask("cib_ro", "<c cib_op='cib_erase'/>").await.unwrap();
    assert_eq!(read_only.attr("cib_rc"), Some("-13"));

    // A transaction takes effect as a whole or not at all.
    let delete = "<c cib_op='cib_delete' cib_callopt='6' cib_section='//primitive[not(@type)]'/>";
    let commit = "cib_op='cib_commit_transact'";
    assert_eq!(remote.cib(commit, &format!("<t>{delete}<c cib_op='cib_modify'/></t>")).await, -22);
    *remote.cluster.refusals.lock().unwrap() =
        vec![Status::aborted(""), Status::permission_denied("")];
    assert_eq!(remote.cib(commit, &format!("<t>{delete}</t>")).await, -13);
    assert!(remote.document().find_id("web").is_some());
    assert_eq!(
        remote.cib(commit, &format!("<t>{delete}</t>")).await,
        0,
        "retried after a lost race"
    );
    assert_eq!(remote.document().at(&["configuration", "resources"]).unwrap().nodes().len(), 1);
}

#[tokio::test]
async fn a_subscriber_can_keep_its_copy_current() {
    let mut remote = Remote::connect();
    let reply = remote.ask("cib_ro", "<c cib_op='cib_query'/>").await.unwrap();
    let copy = payload(&reply, "cib_calldata").unwrap();
    let subscribe =
        "<c cib_op='cib_notify' cib_notify_type='cib_diff_notify' cib_notify_activate='1'/>";
    remote.send("s", subscribe).await;
    assert_eq!(remote.receive().await.unwrap().name(), "ack");
    remote.cluster.cib.lock().unwrap().find_id_mut("web").unwrap().set_attr("type", "Dummy");
    let notification = remote.receive().await.unwrap();
    let diff = payload(&notification, "cib_update_result").unwrap();
    assert_eq!(Patch::from_xml(diff).unwrap().apply(copy).unwrap(), remote.document());
    let result = diff.at(&["change", "change-result", "primitive"]).unwrap();
    assert_eq!(result.attr("type"), Some("Dummy"));
}

#[tokio::test]
async fn the_fencing_history_lists_the_newest_attempt_first() {
    let mut remote = Remote::connect();
    let reply = remote.ask("stonith-ng", "<s st_op='st_fence_history'/>").await.unwrap();
    let attempts = payload(&reply, "st_calldata").unwrap().children();
    let attempts: Vec<_> =
        attempts.map(|a| ["st_target", "st_state"].map(|n| a.attr(n).unwrap())).collect();
    assert_eq!(attempts, [["n1", "4"], ["n2", "2"]]);
    let reply = remote.ask("stonith-ng", "<s st_op='st_device_register'/>").await.unwrap();
    assert_eq!(reply.attr("st_rc"), Some("-95"));
}

#[tokio::test]
async fn sessions_and_their_queues_are_bounded() {
    let mut remote = Remote::connect();
    let closed = |message: Option<Element>| {
        let message = message.unwrap();
        assert_eq!(message.attr("lrmd_ipc_op"), Some("destroy"));
        message.attr("lrmd_ipc_session").unwrap().to_string()
    };
    remote.open("other", "pacemakerd").await;
    assert_eq!(closed(remote.from_proxy.recv().await), "other");
    for id in 0..=MAX_SESSIONS {
        remote.open(&id.to_string(), "stonith-ng").await;
    }
    assert_eq!(closed(remote.from_proxy.recv().await), MAX_SESSIONS.to_string());
    for _ in 0..MAX_QUEUED + 2 {
        remote.send("0", "<s st_op='st_fence'><st_calldata><f/></st_calldata></s>").await;
    }
    assert_eq!(closed(remote.from_proxy.recv().await), "0");
    remote.send("1", "<s st_op='register'/>").await;
    while remote.receive().await.is_none() {}
}

#[tokio::test]
async fn a_new_schema_is_presented_as_one_that_pacemaker_2_reads() {
    let mut remote = Remote::connect();
    remote.cluster.cib.lock().unwrap().set_attr("validate-with", "pacemaker-4.0");
    let reply = remote.ask("cib_ro", "<c cib_op='cib_query'/>").await.unwrap();
    assert_eq!(
        payload(&reply, "cib_calldata").unwrap().attr("validate-with"),
        Some("pacemaker-3.9")
    );
}

#[tokio::test]
async fn a_refresh_of_everything_is_a_cleanup() {
    let mut remote = Remote::connect();
    let ack = remote.ask("crmd", "<m crm_task='probe_again' reference='x'/>").await.unwrap();
    let reply = remote.receive().await.unwrap();
    assert_eq!((ack.name(), reply.attr("reference")), ("ack", Some("x")));
    assert_eq!(*remote.cluster.cleanups.lock().unwrap(), [CleanupRequest::default()]);
}

#[tokio::test]
async fn a_refresh_of_attributes_ends_their_dampening() {
    let mut remote = Remote::connect();
    assert_eq!(remote.ask("attrd", "<a task='refresh'/>").await.unwrap().name(), "ack");
    let updates = remote.cluster.updates.lock().unwrap();
    assert!(matches!(&updates[..], [it] if it.delay_only && it.transient && it.name.is_empty()));
}
