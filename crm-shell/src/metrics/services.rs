//! The state of each service, and the last fencing of each node.

use std::collections::BTreeMap;

use crm_client::service::{Service, Serving};
use crm_core::cib::Element;
use crm_core::model::status::fencing;

use super::prometheus::Page;

pub fn text(services: &[Service], cib: &Element) -> String {
    let mut page = Page(String::new());
    type Pick = fn(&Service) -> Option<i64>;
    let all: [(&str, &str, Pick); 5] = [
        (
            "crm_service_up",
            "Whether a service that should run serves its clients; absent while that is unknown.",
            |service| {
                let is_known = service.serving != Serving::Unknown && !service.is_partly_up();
                is_known.then_some((service.serving == Serving::Up).into())
            },
        ),
        (
            "crm_service_answers",
            "Whether a service is up and answers the requests of its check, or of a monitor that makes one.",
            |service| Some(service.answers.into()),
        ),
        (
            "crm_service_protected",
            "Whether a service would survive the loss of any one node.",
            |it| it.protected.map(Into::into),
        ),
        (
            "crm_service_failover_tested",
            "Whether a protected service has run, as it is defined now, on the nodes that would take it over.",
            |service| service.evidence.failover_tested.map(Into::into),
        ),
        (
            "crm_service_since_timestamp_seconds",
            "Since when a service has been up, down or unknown.",
            |it| it.since,
        ),
    ];
    for (name, help, pick) in all {
        page.metric(name, "gauge", help);
        let wanted = services.iter().filter(|service| service.wanted);
        for (service, value) in wanted.filter_map(|service| Some((service, pick(service)?))) {
            page.value(name, &[("service", &service.name)], value);
        }
    }
    let name = "crm_last_fencing_timestamp_seconds";
    page.metric(name, "gauge", "When a node was last fenced.");
    let fenced = fencing::attempts(cib)
        .filter(fencing::Attempt::has_fenced)
        .map(|it| (it.target, it.completed));
    for (node, time) in BTreeMap::from_iter(fenced) {
        page.value(name, &[("node", node)], time);
    }
    page.0
}
