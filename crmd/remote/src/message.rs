//! The envelope of all messages, and the requests of a client.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::Element;
use crm_lrm::operation::{AgentName, Operation};

/// The root element of the messages that carry IPC sessions of the remote host, and its request to shut down.
pub const PROXY: &str = "lrmd_ipc_proxy";
/// With 1.2, pacemaker-remoted would ask for schema files.
const PROTOCOL_VERSION: &str = "1.1";
/// The feature set that agents are told, as on a member.
const FEATURE_SET: &str = "3.16.1";
/// Call option: cancel the resource's recurring operations when the last client has gone.
const DROP_RECURRING: u32 = 3;
/// Call option: of a recurring operation, report only the first result and changes.
const CHANGES_ONLY: u32 = 4;

/// What a message is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// From the client.
    Request,
    /// From the server, with the ID of its request.
    Reply,
    /// From the server, at any time.
    Notify,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Kind::Request => "request",
            Kind::Reply => "reply",
            Kind::Notify => "notify",
        }
    }
}

/// The kind of a message.
pub fn kind(message: &Element) -> Option<Kind> {
    let name = message.attr("lrmd_remote_msg_type")?;
    [Kind::Request, Kind::Reply, Kind::Notify].into_iter().find(|kind| kind.name() == name)
}

/// The ID of a request or its reply; 0 for a notification.
pub fn id(message: &Element) -> u32 {
    number(message, "lrmd_remote_msg_id").unwrap_or(0)
}

/// Adds the kind and the ID to a message.
pub fn stamp(message: Element, kind: Kind, id: u32) -> Element {
    message.with("lrmd_remote_msg_id", id.to_string()).with("lrmd_remote_msg_type", kind.name())
}

/// A numeric attribute.
pub fn number<T: std::str::FromStr>(element: &Element, name: &str) -> Option<T> {
    element.attr(name)?.parse().ok()
}

/// The `<attributes>` of an operation. A name that XML does not allow for an attribute becomes a `<param>`.
pub fn parameters_to_xml(parameters: &BTreeMap<String, String>) -> Element {
    let mut attributes = Element::new("attributes");
    for (name, value) in parameters {
        let is_plain = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
            && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.'))
            && name != "xmlns";
        match is_plain {
            true => attributes.set_attr(name, value),
            false => attributes.push(Element::new("param").with("name", name).with("value", value)),
        }
    }
    attributes
}

/// The parameters in an `<attributes>` element.
pub fn parameters_from_xml(attributes: &Element) -> BTreeMap<String, String> {
    let children = attributes
        .children_named("param")
        .filter_map(|param| Some((param.attr("name")?, param.attr("value")?)));
    attributes.attrs().chain(children).map(|(name, value)| (name.into(), value.into())).collect()
}

fn request(operation: &str, options: u32, arguments: Element) -> Element {
    Element::new("lrmd_command")
        .with("t", "lrmd")
        .with("lrmd_op", operation)
        .with("lrmd_timeout", "0")
        .with("lrmd_callopt", options.to_string())
        .with_child(Element::new("lrmd_calldata").with_child(arguments))
}

fn resource(id: &str) -> Element {
    Element::new("lrmd_rsc").with("lrmd_rsc_id", id)
}

/// Milliseconds, which the server reads as a signed 32-bit number.
fn milliseconds(time: Duration) -> String {
    i32::try_from(time.as_millis()).unwrap_or(i32::MAX).to_string()
}

/// Signs on as the holder of the connection. pacemaker-remoted ignores the node's name and the term.
pub fn sign_on(node: &str, (ring, transition): (u64, u64)) -> Element {
    Element::new("lrmd_command")
        .with("t", "lrmd")
        .with("lrmd_op", "register")
        .with("lrmd_clientname", format!("crmd-{node}"))
        .with("lrmd_protocol_version", PROTOCOL_VERSION)
        .with("lrmd_is_ipc_provider", "true")
        .with("crm_node", node)
        .with("crm_term", format!("{ring}.{transition}"))
}

/// Tells the server which agent a resource has.
pub fn register(id: &str, agent: &AgentName) -> Element {
    let mut arguments = resource(id).with("lrmd_class", &agent.class);
    if let Some(provider) = &agent.provider {
        arguments.set_attr("lrmd_provider", provider);
    }
    request("lrmd_rsc_register", DROP_RECURRING, arguments.with("lrmd_type", &agent.kind))
}

/// Makes the server forget a resource, and cancel its recurring operations.
pub fn unregister(id: &str) -> Element {
    request("lrmd_rsc_unregister", 0, resource(id))
}

/// Asks for the agent of a resource.
pub fn info(id: &str) -> Element {
    request("lrmd_rsc_info", 0, resource(id))
}

/// Runs an operation. Its key returns with the result.
pub fn execute(operation: &Operation) -> Element {
    let mut parameters = parameters_to_xml(&operation.params);
    if parameters.attr("crm_feature_set").is_none() {
        parameters.set_attr("crm_feature_set", FEATURE_SET);
    }
    let timeout = milliseconds(operation.timeout);
    let arguments = resource(&operation.resource)
        .with("lrmd_rsc_action", &operation.action)
        .with("lrmd_rsc_userdata_str", &operation.key)
        .with("lrmd_rsc_interval", milliseconds(operation.interval))
        .with("lrmd_timeout", &timeout)
        .with("lrmd_rsc_start_delay", milliseconds(operation.start_delay))
        .with_child(parameters);
    request("lrmd_rsc_exec", CHANGES_ONLY, arguments).with("lrmd_timeout", timeout)
}

/// Cancels a recurring operation.
pub fn cancel(id: &str, action: &str, interval: Duration) -> Element {
    let arguments = resource(id)
        .with("lrmd_rsc_action", action)
        .with("lrmd_rsc_interval", milliseconds(interval));
    request("lrmd_rsc_cancel", 0, arguments)
}

/// Lists the recurring operations of all resources.
pub fn list_recurring() -> Element {
    request("lrmd_get_recurring", 0, Element::new("lrmd_rsc"))
}

/// Has the server compare `stonith-watchdog-timeout` with its watchdog. If they conflict, pacemaker-remoted
/// exits; it never replies. `crm` as the remote side replies with an error instead.
pub fn check_watchdog(timeout: &str) -> Element {
    request("lrmd_check", 0, Element::new("lrmd_op").with("lrmd_watchdog", timeout))
        .with("crm_reply", "true")
}

/// Turns a [`PROXY`] element into a request.
pub fn forward(proxied: Element) -> Element {
    proxied.with("lrmd_op", "ipc_fwd")
}

/// A [`PROXY`] element without a payload.
pub fn proxy(operation: &str, session: &str) -> Element {
    Element::new(PROXY).with("lrmd_ipc_op", operation).with("lrmd_ipc_session", session)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::cib::parse;

    #[test]
    fn parameters_with_any_name_survive() {
        let names = ["ip", "1st", "a b", "x:y", "xmlns", "CRM_meta_on-fail"];
        let parameters: BTreeMap<String, String> =
            names.map(|name| (name.to_string(), format!("<{name}>\n"))).into();
        let sent = parse(&parameters_to_xml(&parameters).to_string()).unwrap();
        assert_eq!(sent.children().count(), 4);
        assert_eq!(parameters_from_xml(&sent), parameters);
    }
}
