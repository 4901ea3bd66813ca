//! The protocol of `pacemaker-fenced`: the fencing history, and requests to fence.

use crm_api::proto::{CleanupRequest, FenceRequest};
use crm_core::cib::Element;
use crm_core::model::status::fencing::{self, Attempt, State};

use crate::cluster::{Failure, Host, ack, echo, number, payload, rc, text};

/// Bits of `st_callopt`.
const CONFIRM: u32 = 1 << 3;
const CLEANUP: u32 = 1 << 19;

/// Values of `st_state`.
const EXECUTING: &str = "1";
const DONE: &str = "2";
const FAILED: &str = "4";

/// Executes a request.
pub(crate) async fn answer(host: &Host, session: &str, request: &Element) -> Element {
    let operation = request.attr("st_op").unwrap_or_default();
    let options = number::<u32>(request, "st_callopt");
    let data = payload(request, "st_calldata");
    let target = data.and_then(|data| data.attr("st_target"));
    let outcome = match (operation, data) {
        ("register", _) => {
            return Element::new("reply").with("st_op", "register").with("st_clientid", session);
        }
        // Fencing also changes the CIB, whose notification makes crm_mon read the history again.
        ("st_notify", _) => return ack(),
        ("st_fence_history", _) if options & CLEANUP != 0 => {
            let node = target.unwrap_or_default().into();
            let cleanup = CleanupRequest { node, fencing: true, ..CleanupRequest::default() };
            host.cluster.cleanup(cleanup).await.map(|()| None).map_err(Failure::from)
        }
        ("st_fence_history", _) => history(host, target).await.map(Some),
        ("st_fence", Some(data)) => fence(host, data, options & CONFIRM != 0).await.map(|()| None),
        _ => Err(Failure::unsupported()),
    };
    let reply = Element::new("st-reply").with("t", "stonith-ng").with("st_clientid", session);
    let reply = echo(reply, request, &["st_op", "st_callid", "st_callopt"]);
    match outcome {
        Ok(content) => {
            let reply = reply.with("op-status", "0").with("rc-code", "0").with("st_rc", "0");
            let content = content.map(|content| Element::new("st_calldata").with_child(content));
            content.into_iter().fold(reply, Element::with_child)
        }
        Err(Failure { rc, why }) => {
            host.log_refusal(operation, &why);
            // Without `rc-code`, clients derive the result from `st_rc`.
            reply.with("st_rc", rc.to_string()).with("exit-reason", why)
        }
    }
}

/// The attempts on one node or on all, newest first.
async fn history(host: &Host, target: Option<&str>) -> Result<Element, Failure> {
    let (cib, _) = host.cluster.cib().await?;
    let pending = host.cluster.state().await?.fencing.into_iter().map(|one| {
        let entry = Element::new("st_op").with("st_target", one.target);
        let entry = entry.with("st_device_action", one.action).with("st_origin", one.executor);
        entry.with("st_clientname", one.client).with("st_state", EXECUTING)
    });
    let all = pending.chain(fencing::attempts(&cib).rev().map(attempt));
    let wanted = all.filter(|entry| target.is_none() || entry.attr("st_target") == target);
    Ok(wanted.fold(Element::new("st_history"), Element::with_child))
}

fn attempt(attempt: Attempt<'_>) -> Element {
    let date = attempt.completed.to_string();
    let fields = [
        ("st_state", if attempt.state == State::Successful { DONE } else { FAILED }),
        ("st_target", attempt.target),
        ("st_device_action", attempt.action),
        ("st_delegate", attempt.delegate),
        ("st_origin", if attempt.origin.is_empty() { attempt.delegate } else { attempt.origin }),
        ("st_clientname", attempt.client),
        ("st_date", &date),
        ("exit-reason", attempt.reason),
    ];
    let known = fields.into_iter().filter(|(_, value)| !value.is_empty());
    known.fold(Element::new("st_op"), |entry, (name, value)| entry.with(name, value))
}

async fn fence(host: &Host, data: &Element, confirm: bool) -> Result<(), Failure> {
    let request = FenceRequest {
        node: text(data, "st_target"),
        action: text(data, "st_device_action"),
        confirm,
        timeout_ms: u64::from(number::<u32>(data, "st_timeout")) * 1000,
        client: format!("stonith_admin on {}", host.node),
        delay_s: number(data, "st_delay"),
        ..FenceRequest::default()
    };
    let reply = host.cluster.fence(request).await?;
    if reply.success { Ok(()) } else { Err(Failure::new(rc::GENERIC, reply.message)) }
}
