//! What the configuration says about a link.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::Element;
use crm_core::model::properties::name::REMOTE_FAILURE_TIMEOUT;
use crm_core::model::status::remote_state;
use crm_core::scalar::milliseconds;
use crm_remote::link::{DEFAULT_PORT, Target};

use crate::controller::cib::replica::Chain;
use crate::controller::context::Context;
use crate::controller::watchdogs;

/// Long enough for a network interruption of 3 s, which members tolerate too.
const DEFAULT_FAILURE_TIMEOUT: Duration = Duration::from_secs(6);
const MIN_FAILURE_TIMEOUT: Duration = Duration::from_millis(300);
const MAX_FAILURE_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// The value of `stonith-watchdog-timeout` for a node that is not fenced by its watchdog.
pub(super) const NO_WATCHDOG: &str = "0";

/// The address of a node, from the parameters of its connection.
pub(super) fn target(node: &str, params: BTreeMap<String, String>) -> Result<Target, String> {
    let given = |name: &str| params.get(name).map(|value| value.trim()).filter(|v| !v.is_empty());
    let port = match given("port") {
        None => DEFAULT_PORT,
        Some(text) => text.parse().ok().filter(|port| *port > 0).ok_or_else(|| {
            format!("the port of {node} must be a number from 1 to 65535, not '{text}'")
        })?,
    };
    let server = given("addr").or_else(|| given("server")).unwrap_or(node).to_string();
    Ok(Target { node: node.into(), server, port, params, ..Target::default() })
}

/// How long nodes may be silent. One pass over the resources of a configuration serves all links.
#[derive(Clone, Debug, Default)]
pub(super) struct FailureTimeouts {
    read_from: Option<Chain>,
    /// The meta attributes, by whether their resource is a bundle, and its ID.
    own: BTreeMap<(bool, String), String>,
}

impl FailureTimeouts {
    fn read(&mut self, cx: &Context) {
        let resources = cx.document().at(&["configuration", "resources"]);
        let tops = || resources.into_iter().flat_map(Element::children);
        let groups = tops().filter(|top| top.name() == "group");
        let own = tops().chain(groups.flat_map(Element::children)).filter_map(|resource| {
            let mut pairs = resource.children_named("meta_attributes").flat_map(Element::children);
            let pair = pairs.find(|pair| pair.attr("name") == Some(REMOTE_FAILURE_TIMEOUT))?;
            Some(((resource.name() == "bundle", resource.id()?.into()), pair.attr("value")?.into()))
        });
        self.own = own.collect();
    }

    /// A guest takes the meta attribute from the resource that runs it, or from its bundle.
    pub(super) fn of(&mut self, cx: &Context, node: &str, container: Option<&str>) -> Duration {
        let chain = cx.replica().chain();
        if self.read_from.replace(chain) != Some(chain) {
            self.read(cx);
        }
        let bundle = container.and(node.rsplit_once('-')).map(|(bundle, _)| (true, bundle));
        let mut owners = [(false, container.unwrap_or(node))].into_iter().chain(bundle);
        let own = owners.find_map(|(is_bundle, id)| self.own.get(&(is_bundle, id.into())));
        let text = own.map(String::as_str).or_else(|| cx.properties().text(REMOTE_FAILURE_TIMEOUT));
        let configured =
            text.and_then(milliseconds).filter(|ms| *ms > 0).map(Duration::from_millis);
        configured
            .unwrap_or(DEFAULT_FAILURE_TIMEOUT)
            .clamp(MIN_FAILURE_TIMEOUT, MAX_FAILURE_TIMEOUT)
    }
}

/// The value of `stonith-watchdog-timeout` that a node has to accept; none for a guest, which is fenced by a stop.
pub(super) fn watchdog(cx: &Context, node: &str, container: Option<&str>) -> Option<String> {
    let is_left_alone =
        || remote_state::find(cx.document(), node).is_some_and(|state| state.is_in_maintenance());
    let wanted = || watchdogs::timeout_for_remote(cx, node).filter(|_| !is_left_alone());
    container.is_none().then(|| wanted().unwrap_or(NO_WATCHDOG).to_string())
}
