//! `cluster health --nagios`: the same check in the format of a monitoring plug-in.

use crm_client::access::AccessError;
use crm_client::problems::{self, Assessment, Severity};
use crm_client::service::{Service, Serving};

use crate::session::{Outcome, Session};

const STATES: [&str; 4] = ["OK", "WARNING", "CRITICAL", "UNKNOWN"];

pub(super) fn check(session: &mut Session) -> Outcome {
    if session.printer.json {
        return Err("choose either --json or --nagios".into());
    }
    let (status, text) = match super::examine(session) {
        Ok((it, _)) => verdict(&it),
        Err(error @ (AccessError::NoDaemon { .. } | AccessError::TimedOut(_))) => {
            (2, plain(&error.to_string()))
        }
        Err(error) => (3, plain(&error.to_string())),
    };
    session.printer.print(&format!("CLUSTER {}: {text}", STATES[usize::from(status)]));
    session.exit_status = status;
    Ok(())
}

fn verdict(Assessment { problems, services, .. }: &Assessment) -> (u8, String) {
    let status = match problems::worst(problems) {
        None | Some(Severity::Notice) => 0,
        Some(Severity::Warning) => 1,
        Some(Severity::Critical) => 2,
    };
    let count = |is_meant: fn(&&Service) -> bool| services.iter().filter(is_meant).count();
    let (wanted, up, protected) = (
        count(|it| it.wanted),
        count(|it| it.serving == Serving::Up),
        count(|it| it.protected == Some(true)),
    );
    let worst = problems.first().map_or(String::new(), |it| format!("; {}", plain(&it.text)));
    let details: String = problems
        .iter()
        .map(|it| format!("\n{}: {}: {}", it.severity.as_str(), plain(&it.text), plain(&it.help)))
        .collect();
    let data = format!("up={up};;;0;{wanted} protected={protected};;;0;{wanted}");
    (
        status,
        format!("{up} of {wanted} services up, {protected} protected{worst} | {data}{details}"),
    )
}

/// A bar begins the performance data.
fn plain(text: &str) -> String {
    text.replace(|c: char| c == '|' || c.is_control(), " ")
}
