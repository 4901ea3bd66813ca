//! The protocol of `pacemaker-based`: queries, changes and notifications.

mod notify;
mod operations;

use crm_api::proto::{self, CommitRequest, commit_request::Change};
use crm_core::cib::schema::Schema;
use crm_core::cib::{Element, Version};
use crm_core::scalar::is_true;
use crm_core::scheduler::model::Release;
use tonic::Code;

use crate::cluster::{Failure, Host, ack, echo, rc, text};
use operations::Call;

/// How often a change is attempted when other commits keep overtaking it.
const MAX_ATTEMPTS: u32 = 64;

/// One client of the CIB.
pub(crate) struct Session {
    may_write: bool,
    /// The name of the command, for the record of a commit.
    client: String,
    is_subscribed: bool,
    /// The document that a subscriber has, to which the next notification applies.
    known: Option<Element>,
}

impl Session {
    pub fn new(may_write: bool) -> Session {
        Session { may_write, client: String::new(), is_subscribed: false, known: None }
    }

    pub fn is_subscribed(&self) -> bool {
        self.is_subscribed
    }

    /// Executes a request.
    pub async fn answer(&mut self, host: &Host, session: &str, request: &Element) -> Element {
        let operation = request.attr("cib_op").unwrap_or_default();
        let reply = Element::new("cib-reply").with("t", "cib").with("cib_clientid", session);
        let reply = echo(reply, request, &["cib_op", "cib_callid", "cib_callopt"]);
        let outcome = match operation {
            "register" => {
                self.client = text(request, "cib_clientname").chars().take(64).collect();
                return reply;
            }
            "cib_notify" => {
                if request.attr("cib_notify_type") == Some("cib_diff_notify") {
                    self.is_subscribed = is_true(request.attr("cib_notify_activate"));
                }
                return ack();
            }
            "cib_query" => self.query(host, request).await.map(Some),
            // Every member always has the current document.
            "noop" | "cib_sync" => Ok(None),
            _ if self.may_write => self.change(host, request).await.map(|()| None),
            _ => Err(Failure::new(rc::DENIED, "the session is read-only")),
        };
        match outcome {
            Ok(content) => {
                let content =
                    content.map(|content| Element::new("cib_calldata").with_child(content));
                content.into_iter().fold(reply.with("cib_rc", "0"), Element::with_child)
            }
            Err(Failure { rc, why }) => {
                // Commands routinely query for what does not exist.
                if !(operation == "cib_query" && rc == rc::NO_SUCH) {
                    host.log_refusal(&format!("{operation} by {}", self.client), &why);
                }
                reply.with("cib_rc", rc.to_string())
            }
        }
    }

    async fn query(&mut self, host: &Host, request: &Element) -> Result<Element, Failure> {
        let (cib, request) = (compatible_cib(host).await?, request.clone());
        let found = host.compute(move || Call::new(&request).query(&cib)).await??;
        if found.name() == "cib" && !found.nodes().is_empty() {
            self.known = Some(found.clone());
        }
        Ok(found)
    }

    /// Applies a change to the current document and commits the result, again if another commit was faster.
    async fn change(&self, host: &Host, request: &Element) -> Result<(), Failure> {
        let call = Call::new(request);
        let command = format!("{} ({}) on {}", self.client, call.operation, host.node);
        let always = call.operation == "cib_bump";
        for _ in 0..MAX_ATTEMPTS {
            let ((cib, version), wanted) = (host.cluster.cib().await?, request.clone());
            let changed = host.compute(move || new_configuration(&cib, &wanted)).await??;
            if call.is_dry_run() || (changed.is_none() && !always) {
                return Ok(());
            }
            let Version { admin_epoch, epoch, num_updates } = version;
            let commit = CommitRequest {
                base: Some(proto::Version { admin_epoch, epoch, num_updates }),
                change: changed.map(Change::Configuration),
                command: command.clone(),
                always,
                ..CommitRequest::default()
            };
            match host.cluster.commit(commit).await {
                Err(stale) if stale.code() == Code::Aborted => {}
                outcome => return Ok(outcome?),
            }
        }
        Err(Failure::new(rc::AGAIN, "the configuration keeps changing"))
    }

    /// The notification of what has changed since the last one, if anything has.
    pub async fn changes(&mut self, host: &Host) -> Option<Element> {
        let new = compatible_cib(host).await.ok()?;
        let old = self.known.replace(new.clone())?;
        host.compute(move || notify::between(&old, &new)).await.ok()?
    }
}

/// The CIB, labelled as a document of Pacemaker 2. The commands on a remote host run their own scheduler on it, and
/// refuse a schema or feature set that is newer than they are. A session does not reveal their release.
async fn compatible_cib(host: &Host) -> Result<Element, Failure> {
    let (mut cib, _) = host.cluster.cib().await?;
    let schema = cib.attr("validate-with").and_then(Schema::named);
    if schema.is_some_and(|schema| schema > Schema::SECOND && schema != Schema::Unchecked) {
        cib.set_attr("validate-with", Schema::SECOND.to_string());
    }
    if cib.attr("crm_feature_set").is_some() {
        cib.set_attr("crm_feature_set", Release::V2.feature_set());
    }
    Ok(cib)
}

/// The configuration that a request results in; none if it changes nothing. The schema stays as it is.
fn new_configuration(cib: &Element, request: &Element) -> Result<Option<String>, Failure> {
    let mut new = cib.clone();
    Call::new(request).apply(&mut new)?;
    let same = |part| cib.child(part) == new.child(part);
    if same("configuration") {
        let why = "only the cluster writes the status; use crm_resource --cleanup or attrd_updater";
        return if same("status") { Ok(None) } else { Err(Failure::new(rc::NOT_PERMITTED, why)) };
    }
    let configuration = new.child("configuration").map(|all| Some(all.to_string()));
    configuration.ok_or_else(|| Failure::new(rc::SCHEMA, "no configuration would be left"))
}
