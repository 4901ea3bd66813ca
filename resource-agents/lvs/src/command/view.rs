//! What the kernel does and what directors think of it, side by side.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;

use serde::Serialize;

use crate::config::Coverage;
use crate::director::Selector;
use crate::director::report::{ServerReport, State};
use crate::kernel::{ServerState, ServiceState};
use crate::run::Role;
use crate::run::control::Report;

/// Everything that `crm lvs` shows.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct View {
    /// The directors of this node.
    pub directors: Vec<DirectorView>,
    /// All services, in their order.
    pub services: Vec<ServiceView>,
}

/// A director.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct DirectorView {
    /// The name of its resource.
    pub name: String,
    /// Whether it distributes or waits.
    pub role: Role,
    /// The file that it reads.
    pub file: Option<String>,
    /// What is wrong with that file; then an older one is in force.
    pub problem: Option<String>,
}

/// A service.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct ServiceView {
    /// What clients connect to.
    pub service: String,
    /// The director that looks after it.
    pub director: Option<String>,
    /// Absent if the kernel does not distribute it.
    pub scheduler: Option<String>,
    /// For so many seconds a client stays with its server.
    pub persistent: Option<u32>,
    /// The fallback server answers.
    pub fallback: Option<SocketAddr>,
    /// Connections so far.
    pub connections: u64,
    /// New connections a second.
    pub connections_per_second: u64,
    /// Bytes from clients a second.
    pub bytes_in_per_second: u64,
    /// Bytes to clients a second.
    pub bytes_out_per_second: u64,
    /// Its real servers.
    pub servers: Vec<ServerView>,
}

/// A real server.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct ServerView {
    /// Its address.
    pub server: SocketAddr,
    /// Absent if no director checks it.
    pub state: Option<State>,
    /// False if it has no health check, and is only assumed to be up. Absent if no director reports that.
    pub checked: Option<bool>,
    /// Why its last check failed.
    pub reason: Option<String>,
    /// For so many seconds it has been in this state.
    pub seconds: Option<u64>,
    /// What the kernel goes by; absent if it has no such server.
    pub weight: Option<u32>,
    /// Connections in which both sides talk.
    pub active: u32,
    /// Connections that begin or end.
    pub inactive: u32,
    /// Connections so far.
    pub connections: u64,
    /// New connections a second.
    pub connections_per_second: u64,
}

impl View {
    /// The open connections to these real servers. None unless an active director has one of them.
    pub fn connections_to(&self, servers: &[Selector]) -> Option<u64> {
        let is_distributed = |service: &&ServiceView| {
            let mut active = self.directors.iter().filter(|director| director.role != Role::Backup);
            active.any(|director| Some(&director.name) == service.director.as_ref())
        };

        let mut total = None;
        for service in self.services.iter().filter(is_distributed) {
            for real in &service.servers {
                if servers.iter().any(|server| server.matches(real.server)) {
                    // The kernel counts an exchange by UDP as inactive until it expires.
                    let is_udp = service.service.starts_with("udp");
                    let open = if is_udp { real.inactive } else { real.active };
                    *total.get_or_insert(0) += u64::from(open);
                }
            }
        }
        total
    }

    /// Puts both together.
    pub fn new(reports: &[Report], kernel: &[ServiceState]) -> Self {
        let mut services: BTreeMap<String, ServiceView> = BTreeMap::new();
        for state in kernel {
            let name = state.id.to_string();
            let servers =
                state.servers.iter().map(|server| server_view(server.at, None, Some(server)));
            let view = ServiceView {
                service: name.clone(),
                scheduler: Some(state.service.scheduler.to_string()),
                persistent: state.service.persistence.map(|persistence| persistence.seconds),
                connections: state.traffic.connections,
                connections_per_second: state.traffic.connections_per_second,
                bytes_in_per_second: state.traffic.bytes_in_per_second,
                bytes_out_per_second: state.traffic.bytes_out_per_second,
                servers: servers.collect(),
                ..ServiceView::default()
            };
            services.insert(name, view);
        }
        for report in reports {
            for known in &report.services {
                let view = services.entry(known.service.clone()).or_default();
                view.service.clone_from(&known.service);
                view.director = Some(report.name.clone());
                view.fallback = known.fallback;
                let state = kernel.iter().find(|state| state.id.to_string() == known.service);
                for server in &known.servers {
                    let there =
                        state.and_then(|s| s.servers.iter().find(|s| s.at == server.server));
                    let row = server_view(server.server, Some(server), there);
                    match view.servers.iter_mut().find(|row| row.server == server.server) {
                        Some(old) => *old = row,
                        None => view.servers.push(row),
                    }
                }
            }
        }
        let director = |report: &Report| DirectorView {
            name: report.name.clone(),
            role: report.role,
            file: report.file.as_ref().map(|file| file.display().to_string()),
            problem: report.problem.clone(),
        };
        services.values_mut().for_each(|view| view.servers.sort_by_key(|row| row.server));
        Self {
            directors: reports.iter().map(director).collect(),
            services: services.into_values().collect(),
        }
    }
}

fn server_view(
    server: SocketAddr,
    known: Option<&ServerReport>,
    there: Option<&ServerState>,
) -> ServerView {
    ServerView {
        server,
        state: known.map(|known| known.state),
        checked: known.and_then(|known| Some(known.coverage? == Coverage::Checked)),
        reason: known.and_then(|known| known.reason.clone()),
        seconds: known.map(|known| known.seconds),
        weight: there.map(|there| there.server.weight),
        active: there.map_or(0, |there| there.active),
        inactive: there.map_or(0, |there| there.inactive),
        connections: there.map_or(0, |there| there.traffic.connections),
        connections_per_second: there.map_or(0, |there| there.traffic.connections_per_second),
    }
}

/// A time as people say it.
fn since(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    }
}

fn rate(bytes: u64) -> String {
    match bytes {
        0..10_000 => format!("{bytes} B/s"),
        10_000..10_000_000 => format!("{} KB/s", bytes / 1000),
        _ => format!("{} MB/s", bytes / 1_000_000),
    }
}

impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for director in &self.directors {
            let role = match director.role {
                Role::Director => "distributes",
                Role::Backup => "waits as a backup",
            };
            write!(f, "{} {role}", director.name)?;
            if let Some(file) = &director.file {
                write!(f, " ({file})")?;
            }
            writeln!(f)?;
            if let Some(problem) = &director.problem {
                writeln!(f, "  WARNING: an older configuration is in force: {problem}")?;
            }
        }
        if self.services.is_empty() {
            return writeln!(
                f,
                "no services: neither the kernel nor a director on this node has any"
            );
        }
        self.services.iter().try_for_each(|service| service.fmt(f))
    }
}

impl fmt::Display for ServiceView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\n{}", self.service)?;
        match &self.scheduler {
            Some(scheduler) => {
                write!(f, "  {scheduler}, {} connections/s", self.connections_per_second)?;
                write!(f, ", in {}", rate(self.bytes_in_per_second))?;
                if self.bytes_out_per_second > 0 {
                    write!(f, ", out {}", rate(self.bytes_out_per_second))?;
                }
            }
            None => write!(f, "  is not distributed by this node")?,
        }
        if let Some(seconds) = self.persistent {
            write!(f, ", clients stay {}", since(seconds.into()))?;
        }
        writeln!(f)?;
        if let Some(fallback) = self.fallback {
            let some = self.servers.iter().any(|row| row.state == Some(State::Up));
            let why = if some { "QUORUM LOST" } else { "NOBODY SERVES" };
            writeln!(f, "  {why}: {fallback} answers instead")?;
        }
        let width = self.servers.iter().map(|row| row.server.to_string().len()).max().unwrap_or(0);
        let width = width.max(6);
        let head = ("SERVER", "STATE", "WEIGHT", "ACTIVE", "ENDING", "NEW/S");
        let (a, b, c, d, e, g) = head;
        writeln!(f, "  {a:width$}  {b:9} {c:>6}  {d:>6}  {e:>6}  {g:>5}")?;
        for row in &self.servers {
            let state = match (row.state, row.checked) {
                (Some(State::Up), Some(false)) => "unchecked",
                (state, _) => state.map_or("-", State::word),
            };
            let weight = row.weight.map_or_else(|| "-".to_owned(), |weight| weight.to_string());
            let server = row.server.to_string();
            write!(f, "  {server:width$}  {state:9} {weight:>6}  {:>6}", row.active)?;
            write!(f, "  {:>6}  {:>5}", row.inactive, row.connections_per_second)?;
            if let (Some(State::Down | State::Out), Some(seconds)) = (row.state, row.seconds) {
                write!(f, "  for {}", since(seconds))?;
            } else if row.reason.is_some() {
                write!(f, "  last check")?;
            }
            if let Some(reason) = &row.reason {
                write!(f, ": {reason}")?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::director::report::ServiceReport;
    use crate::kernel::Traffic;
    use crate::table;

    fn kernel(saved: &str) -> Vec<ServiceState> {
        let traffic = Traffic { connections: 90, connections_per_second: 7, ..Traffic::default() };
        let table = table::read(saved).unwrap().into_iter();
        let states = table.map(|(id, pool)| ServiceState {
            id,
            service: pool.service,
            traffic,
            servers: pool
                .servers
                .into_iter()
                .map(|(at, server)| ServerState {
                    at,
                    server,
                    active: 12,
                    inactive: 3,
                    persistent: 0,
                    traffic,
                })
                .collect(),
        });
        states.collect()
    }

    #[test]
    fn a_server_that_is_out_is_shown_with_the_reason() {
        let server = |at: &str, state, reason: Option<&str>| ServerReport {
            server: at.parse().unwrap(),
            weight: 1,
            state,
            coverage: Some(Coverage::Checked),
            reason: reason.map(str::to_owned),
            seconds: 185,
            masqueraded: false,
        };
        let servers = vec![
            server("10.0.0.11:80", State::Up, None),
            server("10.0.0.12:80", State::Down, Some("no connection: refused")),
            ServerReport {
                coverage: Some(Coverage::Missing),
                ..server("10.0.0.13:80", State::Up, None)
            },
        ];
        let service = "tcp 10.0.0.1:80".to_owned();
        let report = Report {
            name: "lvs".into(),
            role: Role::Director,
            ready: true,
            file: Some("/etc/lvs.cf".into()),
            problem: None,
            sync_problem: None,
            refusals: Vec::new(),
            unused_parameters: Vec::new(),
            services: vec![ServiceReport { service, fallback: None, servers }],
        };
        let saved = "-A -t 10.0.0.1:80 -s wrr\n-a -t 10.0.0.1:80 -r 10.0.0.11:80 -g -w 5\n\
                     -A -f 9 -s rr\n";
        let view = View::new(&[report], &kernel(saved));
        let wanted = "\
lvs distributes (/etc/lvs.cf)

mark 9  rr, 7 connections/s, in 0 B/s
  SERVER  STATE     WEIGHT  ACTIVE  ENDING  NEW/S

tcp 10.0.0.1:80  wrr, 7 connections/s, in 0 B/s
  SERVER        STATE     WEIGHT  ACTIVE  ENDING  NEW/S
  10.0.0.11:80  up             5      12       3      7
  10.0.0.12:80  down           -       0       0      0  for 3 min: no connection: refused
  10.0.0.13:80  unchecked      -       0       0      0
";
        assert_eq!(view.to_string(), wanted);
        let json = serde_json::to_value(&view).unwrap();
        assert_eq!(json["services"][1]["servers"][1]["reason"], "no connection: refused");
        assert_eq!(json["services"][1]["servers"][0]["state"], "up");
        assert_eq!(json["services"][1]["servers"][2]["state"], "up");
        assert_eq!(json["services"][1]["servers"][2]["checked"], false);
    }
}
