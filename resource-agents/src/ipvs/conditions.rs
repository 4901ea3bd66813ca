//! The real servers that a director cannot use.

use crm_lvs::director::report::{ServerReport, ServiceReport, State};
use crm_lvs::run::Role;
use crm_scalar::condition::{Condition, Severity};

const DETAILS: &str = "'crm lvs' on that node shows the result of each check";

/// A standby that reaches no server causes no outage, but could not take over.
pub fn of(report: &ServiceReport, role: Role) -> Vec<Condition> {
    let ServiceReport { service, servers, fallback } = report;
    let in_state = |state| servers.iter().filter(move |server| server.state == state);
    let names = |state| Vec::from_iter(in_state(state).map(|it| it.server.to_string())).join(", ");
    let (down, out, is_director) = (names(State::Down), names(State::Out), role == Role::Director);
    let serves = |it: &ServerReport| it.state == State::Up && it.weight > 0;
    let has_server = servers.iter().any(serves);
    let is_unserved =
        in_state(State::Checking).next().is_none() && (!has_server || fallback.is_some());
    let mut all = Vec::new();
    if is_unserved && (is_director || !down.is_empty()) {
        let lack = if has_server { "too few real servers" } else { "no real server" };
        let instead =
            fallback.map_or(String::new(), |at| format!(", so clients get the fallback {at}"));
        let severity = if is_director { Severity::Critical } else { Severity::Warning };
        all.push(Condition::new(
            severity,
            "no-real-server",
            format!("{service} has {lack}{instead}"),
            DETAILS,
        ));
    } else if !down.is_empty() {
        let text = format!("{service} has real servers that fail their checks: {down}");
        all.push(Condition::new(Severity::Warning, "real-server-down", text, DETAILS));
    }
    if is_director && !out.is_empty() {
        let text = format!("{service} has drained real servers: {out}");
        all.push(Condition::new(
            Severity::Notice,
            "real-server-drained",
            text,
            "'crm lvs in ADDRESS' ends that",
        ));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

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
                reason: None,
                seconds: 0,
            });
            let report = ServiceReport {
                service: "tcp 192.0.2.100:80".into(),
                fallback: None,
                servers: servers.into(),
            };
            let found = [Role::Director, Role::Backup].map(|role| {
                Vec::from_iter(
                    of(&report, role).iter().map(|it| format!("{} {}", it.severity, it.code)),
                )
                .join(", ")
            });
            assert_eq!(found, [active, standby], "{states:?}");
        }
    }
}
