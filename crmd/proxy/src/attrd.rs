//! The protocol of `pacemaker-attrd`: transient node attributes and fail counts.

use crm_api::proto::{Attribute, AttributeQuery, AttributeUpdate, CleanupRequest};
use crm_core::cib::Element;
use crm_core::edit;
use crm_core::scalar::is_true;
use regex::RegexBuilder;

use crate::cluster::{Failure, Host, ack, rc, text};

/// The version of the protocol in Pacemaker 2.1.5.
const PROTOCOL: &str = "4";
/// The size of a compiled pattern, in bytes.
const MAX_PATTERN: usize = 1 << 20;

/// Executes a request. An update is acknowledged once it is ordered on the ring, which satisfies every `--wait`.
pub(crate) async fn answer(host: &Host, request: &Element) -> Result<Element, Failure> {
    match request.attr("task").unwrap_or_default() {
        "query" => return query(host, request).await,
        "update" | "update-both" | "update-delay" if request.child("op").is_some() => {
            for one in request.children_named("op") {
                update(host, one).await?;
            }
        }
        "update" | "update-both" | "update-delay" => update(host, request).await?,
        "clear-failure" => clear_failure(host, request).await?,
        "refresh" => host.cluster.update_attribute(AttributeUpdate::refresh(&host.node)).await?,
        _ => return Err(Failure::unsupported()),
    }
    Ok(ack().with("ipc-protocol-version", PROTOCOL))
}

/// The node that a request names. The remote host does not know its own name.
fn named_node<'a>(host: &'a Host, request: &'a Element) -> Option<&'a str> {
    request.attr("attr_host").map(|name| if name == "localhost" { &host.node } else { name })
}

async fn values(host: &Host, node: &str, name: &str) -> Result<Vec<Attribute>, Failure> {
    let query = AttributeQuery { node: node.into(), name: name.into(), transient: true };
    Ok(host.cluster.attributes(query).await?)
}

fn milliseconds(request: &Element, name: &str) -> Result<Option<u64>, Failure> {
    let parse = |text: &str| {
        crm_core::scalar::milliseconds(text)
            .ok_or_else(|| Failure::new(rc::INVALID, format!("'{text}' is not a duration")))
    };
    request.attr(name).filter(|text| !text.is_empty()).map(parse).transpose()
}

async fn query(host: &Host, request: &Element) -> Result<Element, Failure> {
    let mut reply = Element::new("attrd_reply").with("t", "attrd").with("subt", "query");
    reply.set_attr("attr_version", PROTOCOL);
    let name = request.attr("attr_name").filter(|name| !name.is_empty());
    let name = name.ok_or_else(|| Failure::new(rc::INVALID, "the query names no attribute"))?;
    let known = values(host, "", name).await?;
    // A reply without the name means that no node has the attribute.
    if known.is_empty() {
        return Ok(reply);
    }
    reply.set_attr("attr_name", name);
    let entry = |node: &str| Element::new("node").with("attr_host", node);
    let with_value = |found: &Attribute| entry(&found.node).with("attr_value", &found.value);
    match named_node(host, request) {
        None => known.iter().for_each(|found| reply.push(with_value(found))),
        Some(node) => {
            let found = known.iter().find(|found| found.node == node);
            reply.push(found.map_or_else(|| entry(node), with_value));
        }
    }
    Ok(reply)
}

/// The attribute that an update names, or those of the node that match its pattern.
async fn names(host: &Host, node: &str, request: &Element) -> Result<Vec<String>, Failure> {
    let invalid = |why: String| Failure::new(rc::INVALID, why);
    match (request.attr("attr_name"), request.attr("attr_regex")) {
        (Some(name), _) if !name.is_empty() => Ok(vec![name.into()]),
        (_, Some(pattern)) => {
            let pattern = RegexBuilder::new(pattern).size_limit(MAX_PATTERN).build();
            let pattern = pattern.map_err(|error| invalid(error.to_string()))?;
            let all = values(host, node, "").await?.into_iter().map(|found| found.name);
            Ok(all.filter(|name| pattern.is_match(name)).collect())
        }
        _ => Err(invalid("the update names no attribute".into())),
    }
}

async fn update(host: &Host, request: &Element) -> Result<(), Failure> {
    let node = named_node(host, request).unwrap_or(&host.node);
    let task = request.attr("task").unwrap_or("update");
    let common = AttributeUpdate {
        node: node.into(),
        transient: true,
        set: text(request, "attr_set"),
        delay_ms: milliseconds(request, "attr_dampening")?,
        change_delay: task != "update",
        delay_only: task == "update-delay",
        private: is_true(request.attr("attr_is_private")),
        utilization: request.attr("attr_set_type") == Some("utilization"),
        ..AttributeUpdate::default()
    };
    for name in names(host, node, request).await? {
        let value = match request.attr("attr_value") {
            Some(sum) if sum.starts_with("value+") => {
                let old = values(host, node, &name).await?;
                Some(edit::counted("value", sum, old.first().map(|old| old.value.as_str())))
            }
            value => value.map(str::to_string),
        };
        host.cluster.update_attribute(AttributeUpdate { name, value, ..common.clone() }).await?;
    }
    Ok(())
}

async fn clear_failure(host: &Host, request: &Element) -> Result<(), Failure> {
    let cleanup = CleanupRequest {
        resource: text(request, "attr_resource"),
        node: named_node(host, request).unwrap_or_default().into(),
        failed_only: true,
        operation: text(request, "attr_clear_operation"),
        interval_ms: milliseconds(request, "attr_clear_interval")?,
        ..Default::default()
    };
    Ok(host.cluster.cleanup(cleanup).await?)
}
