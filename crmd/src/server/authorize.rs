//! Decides whether the caller may make a request. `docs/reference/access.md` has the rules.

use crm_api::proto;
use crm_core::acl::{Denied, Policy};
use crm_core::cib::{Element, Patch, Version, parse};
use crmd_core::controller::{Reply, Request as Wanted};
use crmd_core::revisions::{self, Past};
use tonic::{Code, Status};

use super::requests::{ControllerHandle, CurrentCib, REQUEST_TIMEOUT, unexpected};
use super::run_blocking;
use crate::gate::{self, Caller, GROUP, Gate, Origin};

/// How often a commit without a base version is retried after losing a race.
const MAX_RETRIES: u32 = 16;

/// Identifies callers, and checks their requests against the current CIB.
#[derive(Clone)]
pub(super) struct Access {
    gate: Gate,
    controller: ControllerHandle,
}

impl Access {
    pub(super) fn new(controller: ControllerHandle) -> Access {
        Access { gate: Gate::new(), controller }
    }

    /// The caller, who may be any local user.
    pub(super) async fn caller(&self, origin: Origin) -> Result<Caller, Status> {
        self.gate.caller(origin).await
    }

    /// The caller, who must be allowed to use the socket.
    pub(super) async fn member(&self, origin: Origin) -> Result<Caller, Status> {
        let caller = self.gate.caller(origin).await?;
        match caller.is_member() {
            true => Ok(caller),
            false => Err(Status::permission_denied(format!(
                "{} may not do that: it requires the group {GROUP}; ask root",
                caller.name
            ))),
        }
    }

    /// For requests that every local user may make if `status-for-everyone` is set.
    pub(super) async fn status_reader(&self, origin: Origin) -> Result<(), Status> {
        let caller = self.gate.caller(origin).await?;
        if !caller.is_member() && !gate::is_open(&self.controller.current_cib().await?.cib) {
            return Err(status_is_private(&caller));
        }
        Ok(())
    }

    /// Evaluates a rule on a blocking thread, if the access control lists apply to the caller.
    pub(super) async fn check(
        &self,
        caller: &Caller,
        rule: impl FnOnce(&Policy, &Element) -> Result<(), Status> + Send + 'static,
    ) -> Result<(), Status> {
        if caller.is_exempt() {
            return Ok(());
        }
        let (caller, CurrentCib { cib, .. }) =
            (caller.clone(), self.controller.current_cib().await?);
        run_blocking(move || caller.policy(&cib).map_or(Ok(()), |policy| rule(&policy, &cib)))
            .await?
    }

    /// For requests about one part of the CIB.
    pub(super) async fn authorize(
        &self,
        origin: Origin,
        rule: impl FnOnce(&Policy, &Element) -> Result<(), Denied> + Send + 'static,
    ) -> Result<Caller, Status> {
        let caller = self.member(origin).await?;
        self.check(&caller, |policy, cib| rule(policy, cib).map_err(denied)).await?;
        Ok(caller)
    }

    /// For requests that are as powerful as writing the whole CIB.
    pub(super) async fn administrator(&self, origin: Origin) -> Result<Caller, Status> {
        let caller = self.member(origin).await?;
        let refusal = Status::permission_denied(format!(
            "{} may not do that: it requires the right to write the whole CIB (see 'configure role')",
            caller.name
        ));
        self.check(&caller, |policy, cib| policy.changes_all(cib).then_some(()).ok_or(refusal))
            .await?;
        Ok(caller)
    }

    /// For requests that act on the members themselves. No access control list grants them to a remote node.
    pub(super) async fn local_administrator(&self, origin: Origin) -> Result<Caller, Status> {
        let caller = self.caller(origin.clone()).await?;
        match caller.is_remote() {
            true => Err(only_on_members(&caller)),
            false => self.administrator(origin).await,
        }
    }

    /// For fencing. Agents on hosts with the shared key may request it, as under Pacemaker.
    pub(super) async fn fencer(&self, origin: Origin) -> Result<Caller, Status> {
        let caller = self.caller(origin.clone()).await?;
        match caller.is_joined() {
            true => Err(only_on_members(&caller)),
            false => self.administrator(origin).await,
        }
    }

    /// For requests whose reply may reveal any part of the CIB.
    pub(super) async fn reader(&self, origin: Origin) -> Result<(), Status> {
        let caller = self.member(origin).await?;
        let refusal = Status::permission_denied(format!(
            "{} may not see that: it requires the right to read the whole CIB (see 'configure role')",
            caller.name
        ));
        self.check(&caller, |policy, cib| policy.sees_all(cib).then_some(()).ok_or(refusal)).await
    }

    /// Commits for a caller who is not exempt. The commit is authorized against one version of the CIB and applied to
    /// that version only.
    pub(super) async fn commit_as(
        &self,
        caller: &Caller,
        request: proto::CommitRequest,
    ) -> Result<Reply, Status> {
        let mut retries = 0;
        loop {
            let CurrentCib { cib, version, .. } = self.controller.current_cib().await?;
            let base = proto::Version {
                admin_epoch: version.admin_epoch,
                epoch: version.epoch,
                num_updates: 0,
            };
            let named = request.base.map(|b| (b.admin_epoch, b.epoch));
            if named.is_some_and(|named| named != (base.admin_epoch, base.epoch)) {
                return Err(Status::aborted(format!(
                    "the configuration is at {version} meanwhile"
                )));
            }
            let past = match request.settles {
                None => None,
                Some(_) => match self.controller.ask(Wanted::Past, REQUEST_TIMEOUT).await? {
                    Reply::Past(past) => Some(past),
                    other => return Err(unexpected(&other)),
                },
            };
            let (who, wanted) = (caller.clone(), request.clone());
            let mut commit =
                run_blocking(move || authorized_commit(&who, &cib, past.as_deref(), wanted))
                    .await??;
            commit.base = Some(base);
            match self.controller.ask(Wanted::Commit(Box::new(commit)), REQUEST_TIMEOUT).await {
                Err(stale)
                    if stale.code() == Code::Aborted
                        && named.is_none()
                        && retries < MAX_RETRIES =>
                {
                    retries += 1;
                }
                outcome => return outcome,
            }
        }
    }
}

pub(super) fn denied(denied: Denied) -> Status {
    Status::permission_denied(denied.to_string())
}

fn only_on_members(caller: &Caller) -> Status {
    Status::permission_denied(format!(
        "the remote node {} may not do that: it requires a cluster member",
        caller.name
    ))
}

fn status_is_private(caller: &Caller) -> Status {
    Status::permission_denied(format!(
        "{} may not see the cluster: that requires the group {GROUP}, or the property status-for-everyone=true",
        caller.name
    ))
}

/// The part of the CIB that the caller may read.
pub(super) fn seen_by(caller: &Caller, cib: &Element) -> Result<Element, Status> {
    if !caller.is_member() {
        return match gate::is_open(cib) {
            true => Ok(gate::public(cib)),
            false => Err(status_is_private(caller)),
        };
    }
    let Some(policy) = caller.policy(cib) else { return Ok(cib.clone()) };
    policy.visible(cib).ok_or_else(|| {
        Status::permission_denied(format!(
            "access control lists show nothing of the CIB to {}",
            caller.name
        ))
    })
}

/// Confirming or reverting a commit needs the right to make that commit, or to write everything.
fn may_settle(policy: &Policy, past: &Past, version: proto::Version) -> Result<(), Status> {
    if policy.changes_all(&past.cib) {
        return Ok(());
    }
    let version =
        Version { admin_epoch: version.admin_epoch, epoch: version.epoch, num_updates: 0 };
    match past.revisions.around(&past.cib, past.chain, version) {
        Ok((before, after)) if policy.allows_settling(&before, &after).is_ok() => Ok(()),
        // The element is not named: the caller may not be allowed to see it.
        _ => Err(Status::permission_denied(format!(
            "access control lists do not allow this user to confirm or revert revision {}: that requires the right to \
             make the same change",
            revisions::name(version)
        ))),
    }
}

/// Checks a commit and returns it with the complete new configuration, including what the caller cannot see.
/// `past` must be given if the commit confirms or reverts another one.
pub(super) fn authorized_commit(
    caller: &Caller,
    cib: &Element,
    past: Option<&Past>,
    wanted: proto::CommitRequest,
) -> Result<proto::CommitRequest, Status> {
    use proto::commit_request::Change;
    let invalid = |text: String| Status::invalid_argument(text);
    let policy = caller.policy(cib);
    let after = match &wanted.change {
        None if wanted.always => cib.clone(),
        None => return Err(invalid("the request has no change".into())),
        Some(Change::Patch(text)) => {
            let diff = parse(text).map_err(|e| invalid(format!("the patch is not XML: {e}")))?;
            let patch = Patch::from_xml(&diff).map_err(|e| invalid(e.to_string()))?;
            patch.apply(cib).map_err(|e| invalid(e.to_string()))?
        }
        Some(Change::Configuration(text)) => {
            let new =
                parse(text).map_err(|e| invalid(format!("the configuration is not XML: {e}")))?;
            if new.name() != "configuration" {
                return Err(invalid(format!("expected <configuration>, found <{}>", new.name())));
            }
            let seen = policy.as_ref().map_or_else(|| Some(cib.clone()), |p| p.visible(cib));
            let mut changed = seen.unwrap_or_else(|| Element::new("cib"));
            *changed.child_or_insert("configuration") = new;
            let mut after = match &policy {
                Some(policy) => policy.completed(cib, &changed),
                None => changed,
            };
            if !wanted.schema.is_empty() {
                after.set_attr("validate-with", &wanted.schema);
            }
            if !wanted.feature_set.is_empty() {
                after.set_attr("crm_feature_set", &wanted.feature_set);
            }
            after
        }
    };
    if let Some(policy) = &policy {
        policy.allows(cib, &after).map_err(denied)?;
        match (wanted.settles, past) {
            (Some(version), Some(past)) => may_settle(policy, past, version)?,
            _ if wanted.always => policy.allows_bump(cib).map_err(denied)?,
            _ => {}
        }
    }
    let configuration = after.child("configuration").map(ToString::to_string);
    let configuration =
        configuration.ok_or_else(|| invalid("no configuration would be left".into()))?;
    let schema = after.attr("validate-with").unwrap_or_default().to_string();
    Ok(proto::CommitRequest {
        change: Some(Change::Configuration(configuration)),
        schema,
        feature_set: after.attr("crm_feature_set").unwrap_or_default().to_string(),
        ..wanted
    })
}
