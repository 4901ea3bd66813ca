//! Requests on a CIB in memory.

use std::time::Duration;

use crm_core::cib::{Element, parse};
use crm_language::message::{Message, Severity};

use crate::access::{Access, FileAccess};
use crate::{Action, Client, Edit, Error, Observer, Question, Result, Terms, TicketChange};

const CIB: &str = "<cib validate-with='pacemaker-3.9' admin_epoch='0' epoch='7' num_updates='0' have-quorum='1'>\
    <configuration><crm_config><cluster_property_set id='cib-bootstrap-options'>\
    <nvpair id='o1' name='stonith-enabled' value='false'/></cluster_property_set></crm_config>\
    <nodes><node id='1' uname='node1'/><node id='2' uname='node2'/></nodes><resources><group id='g'>\
    <primitive id='db' class='systemd' type='db'><meta_attributes id='m'>\
    <nvpair id='m1' name='is-managed' value='true'/></meta_attributes></primitive></group></resources>\
    <constraints/></configuration><status>\
    <node_state id='1' uname='node1' in_ccm='true' crmd='online' join='member' expected='member'><lrm id='1'>\
    <lrm_resources><lrm_resource id='db' class='systemd' type='db'><lrm_rsc_op id='db_last_0' operation='start' \
    call-id='1' rc-code='0' op-status='0' interval='0' transition-key='1:1:0:x'/></lrm_resource></lrm_resources>\
    </lrm></node_state>\
    <node_state id='2' uname='node2' in_ccm='true' crmd='online' join='member' expected='member'/></status></cib>";

fn cib() -> Element {
    parse(CIB).unwrap()
}

fn ban(node: &str) -> Action {
    Action::Ban { resource: "g".into(), node: Some(node.into()), lifetime: None }
}

#[test]
fn a_preview_predicts_what_is_written_and_returns_the_warnings() {
    let mut access = FileAccess::in_memory(cib());
    let mut client = Client::new(&mut access);
    let preview = client.preview(&cib(), &ban("node1")).unwrap();
    assert_eq!(client.cib().unwrap(), cib());
    assert_eq!(preview.changes[0].id, "cli-ban-g-on-node1");
    assert!(preview.outlook.effects.iter().any(|effect| effect.subject == "db" && effect.disturbs));
    let severities: Vec<Severity> = client.take_messages().iter().map(|m| m.severity).collect();
    assert_eq!(severities, [Severity::Warning]);
    client.apply(&ban("node1"), Terms::default()).unwrap();
    assert_eq!(client.cib().unwrap(), preview.written);
}

#[test]
fn a_node_that_a_failure_keeps_in_standby_is_reported_when_it_is_put_online() {
    let with_policy = CIB.replace(
        "</primitive>",
        "<operations><op id='s' name='start' interval='0' on-fail='standby'/></operations></primitive>",
    );
    let failed = with_policy.replace("rc-code='0'", "rc-code='1' operation_key='db_start_0'");
    let mut access = FileAccess::in_memory(parse(&failed).unwrap());
    let mut client = Client::new(&mut access);
    let nodes = vec!["node1".to_string(), "node2".to_string()];

    client.apply(&Action::Online(nodes.clone()), Terms::default()).unwrap();

    let messages = client.take_messages();
    let [warning] = &messages[..] else { panic!("{messages:?}") };
    assert!(warning.text.ends_with("keeps node1 in standby"), "{warning:?}");
    assert!(client.check_online(&nodes, true).is_err());
    assert!(client.check_online(&nodes[1..], true).is_ok());
}

#[test]
fn an_awaited_end_of_a_standby_fails_if_the_status_cannot_be_read() {
    let unknown_schema = CIB.replace("pacemaker-3.9", "pacemaker-99.0");
    let mut access = FileAccess::in_memory(parse(&unknown_schema).unwrap());
    let mut client = Client::new(&mut access);
    let nodes = ["node1".to_string()];

    let error = client.check_online(&nodes, true).unwrap_err();

    assert!(error.to_string().contains("unknown whether the standby has ended"), "{error}");
    assert!(client.check_online(&nodes, false).is_ok());
}

#[test]
fn errors_have_types_and_change_nothing() {
    fn is_portable(_: &(impl std::error::Error + Send + Sync + 'static)) {}
    let mut access = FileAccess::in_memory(cib());
    let mut client = Client::new(&mut access);
    let mut fail = |action: Action, expected: &str| {
        let terms = Terms { expected: Some(expected.into()), ..Terms::default() };
        client.apply(&action, terms).inspect_err(is_portable).unwrap_err()
    };
    let stop = Action::Stop(vec!["db".into(), "web".into()]);
    assert!(matches!(fail(stop, "7"), Error::NoSuchResource { id, .. } if id == "web"));
    assert!(
        matches!(fail(ban("nod1"), "7"), Error::NoSuchNode { nearest: Some(n), .. } if n == "node1")
    );
    let nodes = vec!["node1".into(), "other".into()];
    assert!(matches!(fail(Action::Online(nodes), "7"), Error::NoSuchNode { .. }));
    assert_eq!(fail(Action::Promote("g".into()), "7").resource(), Some("g"));
    let grant = Action::Ticket("t".into(), TicketChange::Grant);
    assert!(matches!(fail(grant, "6"), Error::Outdated { current, .. } if current == "7"));
    assert_eq!(client.cib().unwrap(), cib());
}

/// Answers no, and records the questions.
struct Refusing(Vec<Question>);

impl Observer for Refusing {
    fn report(&mut self, _: Message) {}

    fn confirm(&mut self, question: &Question) -> bool {
        self.0.push(question.clone());
        false
    }

    fn wait(&mut self, _: &mut dyn Access, _: Duration) -> Result<()> {
        Err(Error::Interrupted)
    }
}

#[test]
fn an_observer_decides_the_questions() {
    let (mut access, mut observer) = (FileAccess::in_memory(cib()), Refusing(Vec::new()));
    let mut client = Client::new(&mut access).with_observer(&mut observer);
    let grant = client.apply(&Action::Ticket("t".into(), TicketChange::Grant), Terms::default());
    assert!(matches!(grant, Err(Error::Declined(Question::GrantTicket(_)))));
    assert_eq!(client.cib().unwrap(), cib());
    let unmanage = Action::Unmanage("g".into());
    client.apply(&unmanage, Terms::default()).unwrap();
    assert!(client.cib().unwrap().find_id("m1").is_some(), "the member keeps its value");
    assert!(matches!(&observer.0[1], Question::Inherit { members, .. } if *members == ["db"]));
    Client::new(&mut access).apply(&unmanage, Terms::default()).unwrap();
    assert!(access.cib().unwrap().find_id("m1").is_none());
}

#[test]
fn a_changeset_is_merged_with_a_later_commit_unless_its_revision_is_expected() {
    let mut access = FileAccess::in_memory(cib());
    let mut client = Client::new(&mut access);
    let broken = client.changeset(cib(), "7", &[Edit::Merge("tag t db\nlocation l db".into())]);
    assert!(matches!(broken, Err(Error::Rejected(..))));
    assert_eq!(client.take_messages()[0].to_json()["line"], 2);
    let mut changeset = client.changeset(cib(), "7", &[Edit::Merge("tag t db".into())]).unwrap();
    client.apply(&ban("node2"), Terms::default()).unwrap();
    let expecting = Terms { expected: Some("7".into()), ..Terms::default() };
    let refused = client.commit_changeset(&mut changeset, &expecting);
    assert!(matches!(refused, Err(Error::Outdated { .. })), "{refused:?}");
    client.commit_changeset(&mut changeset, &Terms::default()).unwrap();
    let cib = client.cib().unwrap();
    assert!(cib.find_id("t").is_some() && cib.find_id("cli-ban-g-on-node2").is_some());
}
