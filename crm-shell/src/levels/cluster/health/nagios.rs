//! `cluster health --nagios`: the same check in the format of a monitoring plug-in.

use crm_client::access::AccessError;
use crm_client::problems::{self, Assessment, Code, Severity};
use crm_client::service::{Service, Serving};

use crate::session::{Call, Session};

const STATES: [&str; 4] = ["OK", "WARNING", "CRITICAL", "UNKNOWN"];

pub(super) fn check(session: &mut Session, call: &Call<'_>) {
    let (status, text) = if session.printer.json {
        (3, "choose either --json or --nagios".into())
    } else if call.get(1).is_some() {
        (3, "--nagios takes no other arguments".into())
    } else {
        examine(session)
    };

    session.printer.print(&format!("CLUSTER {}: {text}", STATES[usize::from(status)]));
    session.exit_status = status;
}

fn examine(session: &mut Session) -> (u8, String) {
    match super::examine(session) {
        Ok(examination) => verdict(&examination.assessment),
        Err(error @ (AccessError::NoDaemon { .. } | AccessError::TimedOut(_))) => {
            (2, plain(&error.to_string()))
        }
        Err(error) => (3, plain(&error.to_string())),
    }
}

fn verdict(Assessment { problems, services, .. }: &Assessment) -> (u8, String) {
    let find = |code| problems.iter().find(|problem| problem.code == code);
    let doubt = find(Code::ChecksNotPermitted).or_else(|| find(Code::ProtectionUnknown));
    let worst = problems::worst(problems);
    let ordered = problems::cause_first(problems);
    let first = ordered.iter().copied().find(|problem| Some(problem.severity) == worst);
    let (status, decisive) = match worst {
        Some(Severity::Critical) => (2, first),
        Some(Severity::Warning) => (1, first),
        _ if doubt.is_some() => (3, doubt),
        _ => (0, first),
    };

    let (mut text, data) = summary(services);
    let cause = decisive.and_then(|problem| problem.cause_among(problems));
    for problem in cause.into_iter().chain(decisive) {
        text += &format!("; {}", plain(&problem.text));
    }
    text += &format!(" | {data}");
    for problem in ordered {
        let severity = problem.severity.as_str();
        text += &format!("\n{severity}: {}: {}", plain(&problem.text), plain(&problem.help()));
    }
    (status, text)
}

/// The state of the services in words, and as performance data, in which `U` is an unknown value.
fn summary(services: &[Service]) -> (String, String) {
    let partial = services.iter().filter(|service| service.is_partly_up()).count();

    let count = |is_meant: fn(&&Service) -> bool| services.iter().filter(is_meant).count();
    let wanted = count(|service| service.wanted);
    let up = count(|service| service.serving == Serving::Up && !service.is_partly_up());
    let protected = count(|service| service.protected == Some(true));
    let untested = count(|service| service.evidence.failover_tested == Some(false));
    let unknown = count(|service| {
        service.wanted && service.serving != Serving::Down && service.protected.is_none()
    });

    let mut text = format!("{up} of {wanted} services up");
    if partial > 0 {
        text += &format!(", {partial} partly disabled");
    }
    if protected > 0 || unknown == 0 {
        text += &format!(", {protected} protected");
    }
    if untested > 0 {
        text += &format!(" (failover untested for {untested})");
    }
    if unknown > 0 {
        text += &format!(", protection unknown for {unknown}");
    }

    let value = if unknown == 0 { protected.to_string() } else { "U".to_string() };
    (text, format!("up={up};;;0;{wanted} protected={value};;;0;{wanted}"))
}

/// A bar begins the performance data.
fn plain(text: &str) -> String {
    text.replace(|c: char| c == '|' || c.is_control(), " ")
}
