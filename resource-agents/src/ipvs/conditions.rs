//! Derives conditions from a director's report.
//!
//! A *condition* is a problem for the administrator's attention, with a code, a description and advice. The *active*
//! director has the role `Director`, and a *standby* has the role `Backup`.

use std::net::{IpAddr, SocketAddr};

use crm_lvs::config::Coverage;
use crm_lvs::director::report::{ServiceReport, State};
use crm_lvs::run::control::Report;
use crm_lvs::run::{Refusal, Role, SyncProblem};
use crm_scalar::condition::{Condition, FORWARDING_OFF, NO_REAL_SERVER, Severity, TABLE_REFUSED};
use crm_scalar::step::Step;

pub use crate::interface::is_foreign;

// Advice for the administrator.
const DETAILS: &str = "shows the result of each check";
const COMPARE_DIRECTORS: &str = "shows the checks of each node; the director moves by itself if a standby \
    reaches the servers";
const CHOOSE_A_CHECK: &str = "choose a check with the parameter checktype or service, and with checkport if the \
    servers have no port; checktype=on confirms that none is wanted";
const ADD_A_CHECK: &str = "lists them; configure a check to have failed servers taken out";

fn show_servers(purpose: &str) -> Step {
    Step::inspect("crm lvs", purpose).here()
}

/// Returns all conditions of a director, except for those of [`of_addresses`] and [`of_forwarding`].
pub fn of(report: &Report) -> Vec<Condition> {
    let mut conditions = Vec::new();
    for service in &report.services {
        conditions.extend(of_service(service, report.role));
    }
    if let Some(problem) = &report.sync_problem {
        conditions.push(of_sync(problem));
    }
    for refusal in &report.refusals {
        conditions.push(of_refusal(refusal, report.role));
    }

    // The standby has the same configuration, and would only repeat these.
    if report.role == Role::Director {
        conditions.extend(of_configuration(report));
    }
    conditions
}

/// Whether a standby could not serve some service. An active director is left alone: if the real servers have failed,
/// every director sees that, and the first one to see them return must not take its role.
pub fn is_unfit_standby(report: &Report, may_forward: impl FnOnce() -> bool) -> bool {
    report.role != Role::Director
        && (report.services.iter().any(is_unserved)
            || of_forwarding(report, is_foreign, may_forward).is_some())
}

/// Reports an active director that no client can reach, because its node has none of the services' addresses.
pub fn of_addresses(report: &Report, is_foreign: impl Fn(IpAddr) -> bool) -> Option<Condition> {
    if report.role != Role::Director {
        return None;
    }

    // A service with a firewall mark needs no address, so a director with one is never reported.
    let mut addresses = Vec::new();
    for service in &report.services {
        addresses.push(service_address(service)?);
    }

    let first = addresses.first()?;
    if !addresses.iter().copied().all(is_foreign) {
        return None;
    }

    let text =
        format!("clients cannot reach this director, because its node does not have {first}");
    let advice = "start the resource of that address, or give it and the parameter virtual of the director the same one";
    Some(Condition::new(Severity::Critical, "address-missing", text, advice))
}

/// Whether the kernel forwards IPv4 packets from any interface, or that cannot be read.
pub fn may_forward() -> bool {
    let Ok(interfaces) = std::fs::read_dir("/proc/sys/net/ipv4/conf") else { return true };

    interfaces.flatten().any(|interface| {
        let setting = std::fs::read_to_string(interface.path().join("forwarding"));
        !setting.is_ok_and(|value| value.trim() == "0")
    })
}

/// Reports a director that cannot pass on the replies of its real servers. One on this host needs no forwarding.
pub fn of_forwarding(
    report: &Report,
    is_foreign: impl Fn(IpAddr) -> bool,
    may_forward: impl FnOnce() -> bool,
) -> Option<Condition> {
    let mut servers = report.services.iter().flat_map(|service| &service.servers);
    let needs_forwarding = servers
        .any(|real| real.masqueraded && real.server.is_ipv4() && is_foreign(real.server.ip()));
    if !needs_forwarding || may_forward() {
        return None;
    }

    let severity =
        if report.role == Role::Director { Severity::Critical } else { Severity::Warning };
    let text = "the replies of the real servers are dropped, because IP forwarding is off";
    let advice = [
        Step::repair("sysctl -w net.ipv4.ip_forward=1").here(),
        Step::manual("correct what resets it in /etc/sysctl.conf or /etc/sysctl.d"),
    ];
    Some(Condition::new(severity, FORWARDING_OFF, text, advice))
}

/// The address of a service that is named like `tcp 192.0.2.100:80`.
fn service_address(service: &ServiceReport) -> Option<IpAddr> {
    let (_protocol, endpoint) = service.service.split_once(' ')?;
    let endpoint: SocketAddr = endpoint.parse().ok()?;
    Some(endpoint.ip())
}

/// Reports an entry of the IPVS table that the kernel has refused.
fn of_refusal(refusal: &Refusal, role: Role) -> Condition {
    let is_down = refusal.is_absent && role == Role::Director;
    let severity = if is_down { Severity::Critical } else { Severity::Warning };
    let effect =
        if is_down { "a service is missing" } else { "a restart or failover may lose a service" };

    let text = format!("{effect}, because the kernel refuses {}", refusal.text);
    let advice =
        "correct the configuration of the director, or install the kernel module that it needs";
    Condition::new(severity, TABLE_REFUSED, text, advice)
}

/// Reports that connections are not synchronized between the directors.
fn of_sync(problem: &SyncProblem) -> Condition {
    let advice = match problem {
        SyncProblem::Conflict(_) => "give all directors the same sync_interface and sync_id",
        SyncProblem::Failed(_) => {
            "check that sync_interface exists on that node, is up and has an address"
        }
    };
    let text = format!("a failover may reset connections: {problem}");
    Condition::new(Severity::Warning, "connection-sync-failed", text, advice)
}

/// Reports real servers without a health check, and parameters that no check uses.
fn of_configuration(report: &Report) -> Vec<Condition> {
    let mut conditions = Vec::new();

    for (coverage, severity, advice) in [
        (Coverage::Missing, Severity::Warning, Step::remark(CHOOSE_A_CHECK)),
        (Coverage::Disabled, Severity::Notice, show_servers(ADD_A_CHECK)),
    ] {
        let services = services_with_coverage(report, coverage);
        if !services.is_empty() {
            let text = format!(
                "unchecked real servers get connections even if they fail: {}",
                services.join(", ")
            );
            conditions.push(Condition::new(severity, "real-server-unchecked", text, advice));
        }
    }

    if !report.unused_parameters.is_empty() {
        let text = format!(
            "the health checks ignore these parameters: {}",
            report.unused_parameters.join(", ")
        );
        let advice = "set checktype and service to a check that uses them, or delete them";
        conditions.push(Condition::new(Severity::Notice, "parameter-unused", text, advice));
    }
    conditions
}

/// The names of the services that have a real server with this coverage by health checks.
fn services_with_coverage(report: &Report, coverage: Coverage) -> Vec<&str> {
    report
        .services
        .iter()
        .filter(|service| service.servers.iter().any(|server| server.coverage == Some(coverage)))
        .map(|service| service.service.as_str())
        .collect()
}

/// Reports the real servers of one service that are down or drained.
fn of_service(report: &ServiceReport, role: Role) -> Vec<Condition> {
    let service = &report.service;
    let is_active = role == Role::Director;
    let down = list_servers(report, State::Down);
    let drained = list_servers(report, State::Out);
    let mut conditions = Vec::new();

    if is_unserved(report) && (is_active || !down.is_empty()) {
        // A standby that reaches no server causes no outage, but could not take over.
        let severity = if is_active { Severity::Critical } else { Severity::Warning };
        conditions.push(no_real_server(report, severity));
    } else if !down.is_empty() {
        let text = format!("{service} has real servers that fail their checks: {down}");
        let advice = show_servers(DETAILS);
        conditions.push(Condition::new(Severity::Warning, "real-server-down", text, advice));
    }

    if is_active && !drained.is_empty() {
        let text = format!("{service} has drained real servers: {drained}");
        let advice =
            Step::repair("crm lvs in ADDRESS").with_placeholders(&["ADDRESS"]).which("ends that");
        conditions.push(Condition::new(Severity::Notice, "real-server-drained", text, advice));
    }
    conditions
}

/// The real servers in this state, separated by commas.
fn list_servers(report: &ServiceReport, state: State) -> String {
    let servers = report.servers.iter().filter(|server| server.state == state);
    let addresses: Vec<String> = servers.map(|server| server.server.to_string()).collect();
    addresses.join(", ")
}

/// Whether the first checks have finished, and the service has no usable real server or uses its fallback.
fn is_unserved(report: &ServiceReport) -> bool {
    let is_checking = report.servers.iter().any(|server| server.state == State::Checking);
    !is_checking && (!has_usable_server(report) || report.fallback.is_some())
}

fn has_usable_server(report: &ServiceReport) -> bool {
    report.servers.iter().any(|server| server.state == State::Up && server.weight > 0)
}

fn no_real_server(report: &ServiceReport, severity: Severity) -> Condition {
    let lack = if has_usable_server(report) { "too few real servers" } else { "no real server" };

    let mut text = format!("{} has {lack}", report.service);
    if let Some(fallback) = report.fallback {
        text += &format!(", so clients get the fallback {fallback}");
    }
    let purpose = if severity == Severity::Critical { COMPARE_DIRECTORS } else { DETAILS };
    Condition::new(severity, NO_REAL_SERVER, text, show_servers(purpose))
}

#[cfg(test)]
mod tests {
    use crm_lvs::director::report::ServerReport;

    use super::*;

    fn codes(report: &Report) -> String {
        let name = |condition: &Condition| format!("{} {}", condition.severity, condition.code);
        Vec::from_iter(of(report).iter().map(name)).join(", ")
    }

    #[test]
    fn only_a_standby_without_a_real_server_is_unfit() {
        let mut report = Report { role: Role::Backup, ..healthy(None) };
        assert!(!is_unfit_standby(&report, || true));

        report.services[0].servers[0].state = State::Down;
        assert!(is_unfit_standby(&report, || true));
        assert!(!is_unfit_standby(&Report { role: Role::Director, ..report }, || true));
    }

    fn healthy(coverage: Option<Coverage>) -> Report {
        let server = ServerReport {
            server: "192.0.2.21:8080".parse().unwrap(),
            weight: 1,
            state: State::Up,
            coverage,
            reason: None,
            seconds: 0,
            masqueraded: false,
        };
        let service = "tcp 192.0.2.100:8080".into();
        Report {
            name: "lvs".into(),
            role: Role::Director,
            ready: true,
            file: None,
            problem: None,
            sync_problem: None,
            refusals: Vec::new(),
            unused_parameters: Vec::new(),
            services: vec![ServiceReport { service, fallback: None, servers: vec![server] }],
        }
    }

    #[test]
    fn only_the_active_director_needs_its_address() {
        assert!(of_addresses(&healthy(None), |_| true).unwrap().text.ends_with("192.0.2.100"));
        assert!(of_addresses(&healthy(None), |_| false).is_none());
        assert!(of_addresses(&Report { role: Role::Backup, ..healthy(None) }, |_| true).is_none());
    }

    #[test]
    fn only_a_masqueraded_server_on_another_host_needs_forwarding() {
        let mut report = healthy(None);
        assert_eq!(of_forwarding(&report, |_| true, || false), None);

        report.services[0].servers[0].masqueraded = true;
        assert_eq!(of_forwarding(&report, |_| true, || true), None);
        assert_eq!(of_forwarding(&report, |_| false, || false), None);
        assert_eq!(
            of_forwarding(&report, |_| true, || false).unwrap().severity,
            Severity::Critical
        );

        report.role = Role::Backup;
        assert_eq!(of_forwarding(&report, |_| true, || false).unwrap().severity, Severity::Warning);
    }

    #[test]
    fn a_refused_service_is_critical_unless_an_older_one_remains() {
        for (is_absent, expected) in
            [(true, "critical table-refused"), (false, "warning table-refused")]
        {
            let refusals = vec![Refusal { text: "no scheduler".into(), is_absent }];
            assert_eq!(codes(&Report { refusals, ..healthy(None) }), expected);
        }
    }

    #[test]
    fn a_standby_reports_its_missing_sync_daemon() {
        let sync_problem = Some(SyncProblem::Failed("eth9: No such device".into()));
        let report = Report { role: Role::Backup, sync_problem, ..healthy(None) };
        assert_eq!(codes(&report), "warning connection-sync-failed");
    }

    #[test]
    fn an_unchecked_server_is_a_warning_unless_that_was_chosen() {
        assert_eq!(codes(&healthy(Some(Coverage::Missing))), "warning real-server-unchecked");
        assert_eq!(codes(&healthy(Some(Coverage::Disabled))), "notice real-server-unchecked");
        assert_eq!(codes(&healthy(Some(Coverage::Checked))), "");
        assert_eq!(codes(&healthy(None)), "");
    }

    #[test]
    fn an_ignored_parameter_is_a_notice() {
        let report = Report { unused_parameters: vec!["request".into()], ..healthy(None) };
        assert_eq!(codes(&report), "notice parameter-unused");
    }

    #[test]
    fn only_an_active_director_without_a_server_is_critical() {
        use State::{Checking, Down, Out, Up};
        for (states, active, standby) in [
            ([Up, Up], "", ""),
            ([Checking, Checking], "", ""),
            ([Up, Out], "notice real-server-drained", ""),
            ([Up, Down], "warning real-server-down", "warning real-server-down"),
            ([Down, Down], "critical no-real-server", "warning no-real-server"),
            ([Out, Out], "critical no-real-server, notice real-server-drained", ""),
        ] {
            let server = "192.0.2.21:80".parse().unwrap();
            let servers = states.map(|state| ServerReport {
                server,
                weight: 1,
                state,
                coverage: Some(Coverage::Checked),
                reason: None,
                seconds: 0,
                masqueraded: false,
            });
            let report = ServiceReport {
                service: "tcp 192.0.2.100:80".into(),
                fallback: None,
                servers: servers.into(),
            };
            let found = [Role::Director, Role::Backup].map(|role| {
                Vec::from_iter(
                    of_service(&report, role)
                        .iter()
                        .map(|found| format!("{} {}", found.severity, found.code)),
                )
                .join(", ")
            });
            assert_eq!(found, [active, standby], "{states:?}");
        }
    }
}
