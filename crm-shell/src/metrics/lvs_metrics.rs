//! What `crm lvs` shows, as a part of the page of `metrics`.

use crm_lvs::command::view::{ServerView, ServiceView, View};
use crm_lvs::run::Role;

use crate::metrics::prometheus::Page;

/// A metric's name, kind and help, and how its value is found.
type Metric<Of> = (&'static str, &'static str, &'static str, fn(&Of) -> u64);

const SERVICES: [Metric<ServiceView>; 4] = [
    ("crm_lvs_service_fallback", "gauge", "Whether the fallback server answers.", |service| {
        service.fallback.is_some().into()
    }),
    ("crm_lvs_service_connections_total", "counter", "Connections to a service.", |service| {
        service.connections
    }),
    ("crm_lvs_service_in_bytes_per_second", "gauge", "Traffic from clients.", |service| {
        service.bytes_in_per_second
    }),
    ("crm_lvs_service_out_bytes_per_second", "gauge", "Traffic to clients, with NAT.", |service| {
        service.bytes_out_per_second
    }),
];

const SERVERS: [Metric<ServerView>; 4] = [
    ("crm_lvs_server_weight", "gauge", "A real server's weight in the kernel.", |server| {
        server.weight.unwrap_or(0).into()
    }),
    ("crm_lvs_server_active_connections", "gauge", "Established connections.", |server| {
        server.active.into()
    }),
    ("crm_lvs_server_inactive_connections", "gauge", "Connections that begin or end.", |server| {
        server.inactive.into()
    }),
    ("crm_lvs_server_connections_total", "counter", "Connections to a real server.", |server| {
        server.connections
    }),
];

/// The numbers of this node's directors; `None` if they or the kernel could not be asked.
pub(crate) fn text(view: Option<&View>) -> String {
    let mut page = Page(String::new());
    let help = "Whether the directors and the kernel answered; 'crm lvs' shows the reason if not.";
    page.single("crm_lvs_readable", "gauge", help, u8::from(view.is_some()));
    let Some(view) = view else { return page.0 };

    let name = "crm_lvs_director_active";
    page.metric(name, "gauge", "Whether a director distributes, or waits as a backup.");
    for director in &view.directors {
        let active = u8::from(director.role == Role::Director);
        page.value(name, &[("director", &director.name)], active);
    }
    for (name, kind, help, pick) in SERVICES {
        page.metric(name, kind, help);
        for service in &view.services {
            page.value(name, &[("service", &service.service)], pick(service));
        }
    }
    let servers = || {
        view.services.iter().flat_map(|of| of.servers.iter().map(|server| (&*of.service, server)))
    };
    for (name, kind, help, pick) in SERVERS {
        page.metric(name, kind, help);
        for (service, server) in servers() {
            let at = server.server.to_string();
            page.value(name, &[("service", service), ("server", &at)], pick(server));
        }
    }
    let name = "crm_lvs_server_state";
    page.metric(name, "gauge", "Health check state of a real server: checking, up, down or out.");
    for (service, server) in servers() {
        let Some(state) = server.state else { continue };
        let at = server.server.to_string();
        page.value(name, &[("service", service), ("server", &at), ("state", state.word())], 1);
    }
    page.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_lvs::director::report::State;

    #[test]
    fn a_server_that_is_down_has_no_weight_and_keeps_its_connections() {
        let server = ServerView {
            server: "10.0.0.12:80".parse().unwrap(),
            state: Some(State::Down),
            checked: Some(true),
            reason: Some("refused".into()),
            seconds: Some(5),
            weight: None,
            active: 12,
            inactive: 3,
            connections: 90,
            connections_per_second: 0,
        };
        let service = ServiceView {
            service: "tcp 10.0.0.1:80".into(),
            fallback: "127.0.0.1:80".parse().ok(),
            servers: vec![server],
            ..ServiceView::default()
        };
        let text = text(Some(&View { directors: Vec::new(), services: vec![service] }));
        let labels = "service=\"tcp 10.0.0.1:80\",server=\"10.0.0.12:80\"";
        for line in [
            "crm_lvs_readable 1".to_owned(),
            "crm_lvs_service_fallback{service=\"tcp 10.0.0.1:80\"} 1".to_owned(),
            format!("crm_lvs_server_weight{{{labels}}} 0"),
            format!("crm_lvs_server_active_connections{{{labels}}} 12"),
            format!("crm_lvs_server_state{{{labels},state=\"down\"}} 1"),
        ] {
            assert!(text.lines().any(|l| l == line), "no {line} in:\n{text}");
        }
    }

    #[test]
    fn a_director_that_does_not_answer_is_not_taken_for_one_without_services() {
        assert!(text(None).ends_with("\ncrm_lvs_readable 0\n"));
    }
}
