use super::authorize::{authorized_commit, seen_by};
use super::*;
use crate::gate::Caller;
use crate::journal::Journal;
use crm_api::proto::cluster_client::ClusterClient;
use crm_api::proto::{self, Event};
use crm_core::cib::Version;
use crm_core::cib::parse;
use crmd_core::controller::{Refusal, Reply, Request as Wanted};
use hyper_util::rt::TokioIo;
use tokio::io::AsyncWriteExt as _;
use tokio::net::UnixStream;
use tonic::Code;
use tonic::Request;
use tonic::transport::{Channel, Endpoint};

async fn client(socket: &Path) -> ClusterClient<Channel> {
    let path = socket.to_path_buf();
    let connector = tower::service_fn(move |_| {
        let path = path.clone();
        async move { UnixStream::connect(path).await.map(TokioIo::new) }
    });
    let channel = Endpoint::from_static("http://crm").connect_with_connector(connector).await;
    ClusterClient::new(channel.unwrap())
}

/// Answers two kinds of request, and leaves all others pending.
async fn mock_controller(mut requests: mpsc::Receiver<ToController>) {
    let mut unanswered = Vec::new();
    while let Some(request) = requests.recv().await {
        let ToController::Request(wanted, answer) = request else { continue };
        let reply = match wanted {
            Wanted::State => Reply::State(Box::default()),
            Wanted::Commit(_) => Reply::Refused(Refusal::Stale, "older".into()),
            _ => {
                unanswered.push(answer);
                continue;
            }
        };
        answer.send(reply).unwrap();
    }
}

#[tokio::test]
async fn noise_hanging_clients_and_large_requests_disturb_nobody() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("crm.sock");
    let (ask, requests) = mpsc::channel(16);
    tokio::spawn(mock_controller(requests));
    start(&socket, ask, Watchers::default(), Archive::default(), "n1", false).unwrap();
    let mut silent = Vec::new();
    let mut random = 1_u64;
    for round in 0..100 {
        let mut noise = UnixStream::connect(&socket).await.unwrap();
        silent.push(UnixStream::connect(&socket).await.unwrap());
        let mut bytes = Vec::new();
        if round % 2 == 0 {
            bytes.extend_from_slice(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
        }
        for _ in 0..500 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            bytes.extend_from_slice(&random.to_le_bytes());
        }
        // The server may close at any point.
        let _ = noise.write_all(&bytes).await;
    }
    let mut client = client(&socket).await;
    client.state(proto::StateRequest::default()).await.unwrap();
    let large = proto::AttributeUpdate {
        value: Some("x".repeat(MESSAGE_LIMIT + 1)),
        ..proto::AttributeUpdate::default()
    };
    assert_eq!(client.update_attribute(large).await.unwrap_err().code(), Code::OutOfRange);
    let stale = client.commit(proto::CommitRequest::default()).await.unwrap_err();
    assert_eq!((stale.code(), stale.message()), (Code::Aborted, "older"));
    let wait = proto::StateRequest { timeout_ms: 1 };
    assert_eq!(client.wait_idle(wait).await.unwrap_err().code(), Code::DeadlineExceeded);
    client.state(proto::StateRequest::default()).await.unwrap();
}

#[tokio::test]
async fn a_watcher_gets_what_was_and_what_comes() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("crm.sock");
    let (ask, _requests) = mpsc::channel(16);
    let watchers = Watchers::default();
    let mut journal = Journal::start(directory.path()).unwrap();
    start(&socket, ask, watchers.clone(), journal.archive(), "n1", false).unwrap();
    let mut happens = |text: &str| {
        watchers.publish(journal.event(Event { text: text.into(), ..Event::default() }));
    };
    happens("before");
    let mut client = client(&socket).await;
    let request = proto::WatchRequest { history: true, after: None };
    let mut stream = client.watch(request).await.unwrap().into_inner();
    happens("after");
    for text in ["before", "after"] {
        assert_eq!(stream.message().await.unwrap().unwrap().text, text);
    }
}

const LISTS: &str = "<cib epoch='1' validate-with='pacemaker-3.9'><configuration><crm_config>\
        <cluster_property_set id='o'><nvpair id='o1' name='enable-acl' value='true'/>\
        <nvpair id='o2' name='status-for-everyone' value='true'/></cluster_property_set></crm_config><nodes/>\
        <resources><primitive id='p' class='lsb' type='x'><instance_attributes id='i'><nvpair id='i1' \
        name='passwd' value='hush'/></instance_attributes><meta_attributes id='m'><nvpair id='m1' \
        name='target-role' value='Started'/></meta_attributes></primitive></resources><constraints/><acls>\
        <acl_target id='eve'><role id='r'/></acl_target><acl_role id='r'><acl_permission id='r1' kind='write' \
        reference='m1'/></acl_role></acls></configuration><status/></cib>";

#[test]
fn a_commit_of_a_user_is_judged_and_completed_with_the_hidden_parts() {
    let cib = parse(LISTS).unwrap();
    let eve = Caller::member("eve");
    let seen = seen_by(&eve, &cib).unwrap();
    assert!(seen.find_id("m1").is_some() && seen.find_id("i1").is_none());
    let commit = |id: &str, name: &str| {
        let mut new = seen.child("configuration").cloned().unwrap();
        new.find_id_mut(id).unwrap().set_attr(name, "Stopped");
        let change = Some(proto::commit_request::Change::Configuration(new.to_string()));
        authorized_commit(&eve, &cib, None, proto::CommitRequest { change, ..Default::default() })
    };
    let Some(proto::commit_request::Change::Configuration(whole)) =
        commit("m1", "value").unwrap().change
    else {
        panic!("it has the whole configuration")
    };
    assert!(whole.contains("Stopped") && whole.contains("hush"));
    assert_eq!(commit("p", "type").unwrap_err().code(), Code::PermissionDenied);
    let stranger = seen_by(&Caller::member("mallory"), &cib).unwrap_err();
    assert_eq!(stranger.code(), Code::PermissionDenied);
}

#[tokio::test]
async fn who_is_in_no_group_sees_the_open_status_and_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("crm.sock");
    let (ask, mut requests) = mpsc::channel(16);
    tokio::spawn(async move {
        while let Some(ToController::Request(wanted, answer)) = requests.recv().await {
            assert!(matches!(wanted, Wanted::QueryCib { .. }), "{wanted:?}");
            let cib = parse(LISTS).unwrap();
            let version = Version::of(&cib);
            answer.send(Reply::Cib { cib, version, quorate: true }).unwrap();
        }
    });
    start(&socket, ask, Watchers::default(), Archive::default(), "n1", false).unwrap();
    let mut client = client(&socket).await;
    let mut query = Request::new(proto::CibQuery::default());
    query.metadata_mut().insert("crm-user", "no-such-user".parse().unwrap());
    let shown = client.query_cib(query).await.unwrap().into_inner().xml;
    assert!(
        shown.contains("target-role") && !shown.contains("hush") && !shown.contains("acl_role")
    );
    let mut commit = Request::new(proto::CommitRequest::default());
    commit.metadata_mut().insert("crm-user", "no-such-user".parse().unwrap());
    let denied = client.commit(commit).await.unwrap_err();
    assert_eq!(denied.code(), Code::PermissionDenied);
    assert!(denied.message().contains("haclient"), "{}", denied.message());
}

#[tokio::test]
async fn a_query_without_history_keeps_the_rest_of_the_status() {
    let document = |history: &str| {
        let text = format!(
            "<cib epoch='1'><configuration/><status><node_state id='1' uname='n1'>\
             <transient_attributes id='1'/>{history}</node_state></status></cib>"
        );
        parse(&text).unwrap()
    };
    let whole = document("<lrm id='1'><lrm_resources/></lrm>");
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("crm.sock");
    let (ask, mut requests) = mpsc::channel(16);
    let cib = whole.clone();
    tokio::spawn(async move {
        while let Some(ToController::Request(_, answer)) = requests.recv().await {
            let (cib, version) = (cib.clone(), Version::of(&cib));
            answer.send(Reply::Cib { cib, version, quorate: true }).unwrap();
        }
    });
    start(&socket, ask, Watchers::default(), Archive::default(), "n1", false).unwrap();
    let mut client = client(&socket).await;
    for (without_history, expected) in [(true, document("")), (false, whole)] {
        let query = proto::CibQuery { without_history, ..Default::default() };
        let shown = client.query_cib(query).await.unwrap().into_inner().xml;
        assert_eq!(parse(&shown).unwrap(), expected);
    }
}
