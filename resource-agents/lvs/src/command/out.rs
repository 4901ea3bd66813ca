//! Taking real servers out, and bringing them back.
//!
//! Who is out is a parameter of the director's resource: so it holds for all nodes, and after a failover.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::director::Selector;
use crate::director::report::State;
use crate::run::control::{self, Answer, PLACE, Request};

/// How long the cluster may take to tell a director.
const PATIENCE: Duration = Duration::from_secs(20);
const LOOK: Duration = Duration::from_millis(100);

/// Why there is nothing to be done.
pub const NOBODY: &str = "no director runs on this node: \"crm status\" shows where one does";

/// Changes the list of every director of this node that has such a server.
pub fn change(servers: &[Selector], out: bool) -> Result<String, String> {
    let mut said = String::new();
    let reports = super::reports()?;
    if reports.is_empty() {
        return Err(NOBODY.to_owned());
    }
    for server in servers {
        let all = reports.iter().flat_map(|report| &report.services);
        if !all.flat_map(|service| &service.servers).any(|known| server.matches(known.server)) {
            return Err(format!("{server} is not a real server here: \"crm lvs\" lists them"));
        }
    }
    for report in &reports {
        let mine = report.services.iter().flat_map(|service| &service.servers);
        let mine: Vec<_> = mine.map(|known| known.server).collect();
        let meant = servers.iter().filter(|server| mine.iter().any(|at| server.matches(*at)));
        let meant: Vec<Selector> = meant.copied().collect();
        if !meant.is_empty() {
            said += &of_director(&report.name, &meant, out)?;
        }
    }
    Ok(said)
}

/// The list that was there with the change in it.
fn changed(before: &str, servers: &[Selector], out: bool) -> String {
    let same = |word: &str| word.parse().is_ok_and(|known: Selector| servers.contains(&known));
    let mut words: Vec<String> =
        before.split_whitespace().filter(|word| !same(word)).map(str::to_owned).collect();
    if out {
        words.extend(servers.iter().map(ToString::to_string));
    }
    words.join(" ")
}

fn of_director(name: &str, servers: &[Selector], out: bool) -> Result<String, String> {
    let what = if out { "out" } else { "in" };
    let list: Vec<_> = servers.iter().map(ToString::to_string).collect();
    let list = list.join(" ");
    if let Ok(before) = resource(name, &["--get-parameter", "out"]) {
        let wanted = changed(&before, servers, out);
        if !out && wanted == before.split_whitespace().collect::<Vec<_>>().join(" ") {
            return Err(format!("{list} is not taken out: {name} has out=\"{before}\""));
        }
        let change = match wanted.as_str() {
            "" => vec!["--delete-parameter", "out"],
            wanted => vec!["--set-parameter", "out", "--parameter-value", wanted],
        };
        resource(name, &change)?;
        let done = wait(name, servers, out);
        let when = if done { "is" } else { "will soon be" };
        return Ok(format!("{list} {when} {what}, for every node that {name} may run on\n"));
    }
    // Nobody has the director in a cluster's configuration.
    let wanted = if out { servers.iter().map(ToString::to_string).collect() } else { Vec::new() };
    match control::ask(Path::new(PLACE), name, &Request::Out(wanted)) {
        Some(Ok(Answer::Done)) => {
            Ok(format!("{list} is {what} until {name} exits: no cluster stores this setting\n"))
        }
        Some(Ok(Answer::Refused(error)) | Err(error)) => Err(error),
        _ => Err(format!("the director {name} has exited")),
    }
}

/// Until the cluster has told the director; whether it has.
fn wait(name: &str, servers: &[Selector], out: bool) -> bool {
    let end = Instant::now() + PATIENCE;
    while Instant::now() < end {
        if let Some(Ok(Answer::Report(report))) =
            control::ask(Path::new(PLACE), name, &Request::Report)
        {
            let all = report.services.iter().flat_map(|service| &service.servers);
            let mut meant =
                all.filter(|known| servers.iter().any(|server| server.matches(known.server)));
            if meant.all(|known| (known.state == State::Out) == out) {
                return true;
            }
        }
        std::thread::sleep(LOOK);
    }
    false
}

/// Asks the cluster about the resource, or changes it.
fn resource(name: &str, words: &[&str]) -> Result<String, String> {
    let output = Command::new("/proc/self/exe")
        .args(["crm_resource", "--resource", name])
        .args(words)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| error.to_string())?;
    let said = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() { Ok(said(&output.stdout)) } else { Err(said(&output.stderr)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_keeps_what_others_took_out() {
        let server = |text: &str| text.parse::<Selector>().unwrap();
        let (one, two) = (server("10.0.0.1"), server("10.0.0.2:80"));
        assert_eq!(changed("", &[one, two], true), "10.0.0.1 10.0.0.2:80");
        assert_eq!(changed("10.0.0.3  10.0.0.1", &[one], true), "10.0.0.3 10.0.0.1");
        assert_eq!(changed("10.0.0.3 10.0.0.1", &[one, two], false), "10.0.0.3");
    }
}
