//! Scripts that depend on keepalived itself: they look for it, or stop or restart it to force a failover.
//!
//! They keep working with a placeholder, an idle process with keepalived's name, pid file and unit, which every router
//! of the host tracks. What the placeholder cannot imitate loses failover.

use crm_lvs::keepalived::{Node, shell_words};

use super::shell::{base, commands};
use super::{Check, Reader, Track};
use crate::account::{At, Concern};
use crate::config::{Config, Pairs, Statement};
use crate::keepalived::VRRP;

const DAEMON: &str = "keepalived";
/// How many scripts are read for one command, which may call or include others.
const MOST_FILES: usize = 16;
const PID_FILES: &[&str] = &["/run/keepalived.pid", "/var/run/keepalived.pid"];
const OTHER_MANAGERS: &[&str] =
    &["docker", "podman", "supervisorctl", "monit", "sv", "s6-svc", "rc-service", "snap"];

/// What a command does with keepalived.
#[derive(Clone, Debug, Default)]
pub struct Uses {
    /// The line that names the command.
    at: At,
    /// Where keepalived is first named: a script and its line, or the command itself.
    place: Option<String>,
    /// It ends keepalived.
    pub stops: bool,
    /// The seconds that it sleeps before that.
    sleeps: f64,
    /// It adds or removes an address.
    moves_address: bool,
    /// What the placeholder cannot imitate, each with its place and the edit that it needs.
    obstacles: Vec<String>,
}

/// For `vrrp_track_process`.
pub fn of_process(at: &At, process: &str) -> Uses {
    let place = (process == DAEMON).then(|| "this check".to_owned());
    Uses { at: at.clone(), place, ..Uses::default() }
}

fn is_executable(word: &str) -> bool {
    word.ends_with("bin/keepalived")
}

fn is_init_script(word: &str) -> bool {
    word.ends_with("init.d/keepalived")
}

fn names_daemon(word: &str) -> bool {
    [DAEMON, "keepalived.service"].contains(&word)
        || base(word) == "keepalived.pid"
        || is_executable(word)
        || is_init_script(word)
}

/// Whether a command finds keepalived by a part of its name.
fn matches_daemon(words: &[String]) -> bool {
    let is_part = |word: &String| word.starts_with("keepa") && DAEMON.starts_with(word.as_str());
    words.first().is_some_and(|it| ["pgrep", "pkill"].contains(&base(it)))
        && words.iter().any(is_part)
}

/// What the placeholder cannot imitate of a command, and the edit.
fn obstacle(words: &[String], has_unit: bool) -> Option<&'static str> {
    let (first, rest) = words.split_first()?;
    let (program, has) =
        (base(first), |test: &dyn Fn(&str) -> bool| words.iter().any(|it| test(it)));
    let is_named = has(&names_daemon);
    let is_other_pid_file = |word: &str| match base(word) {
        "keepalived.pid" => word.starts_with('/') && !PID_FILES.contains(&word),
        name => ["vrrp.pid", "keepalived_vrrp.pid"].contains(&name),
    };
    let is_dump = |word: &str| {
        ["keepalived.data", "keepalived.stats", "keepalived.json"].contains(&base(word))
            || word.starts_with("org.keepalived")
    };
    let is_file = |word: &str| base(word) == "keepalived.conf";
    let edits_file = (program == "sed" && has(&|word| word.starts_with("-i")) && has(&is_file))
        || (["cp", "mv", "ln"].contains(&program) && rest.last().is_some_and(|it| is_file(it)));
    let has_only_options = rest.iter().all(|word| word.starts_with(['-', '/']));
    if has(&is_other_pid_file) {
        Some("reads a pid file that will not exist; use /run/keepalived.pid")
    } else if edits_file {
        Some(
            "changes keepalived.conf, which the cluster does not read again; use a check with a weight",
        )
    } else if has(&is_dump) || (is_named && program == "journalctl") {
        Some(
            "reads keepalived's state, which will not exist; test for the address with 'ip address show' instead",
        )
    } else if program == "kill" && has(&|word| word == "$PPID") {
        Some("signals its parent, which will not be keepalived; use 'pkill keepalived'")
    } else if is_executable(first) || (first == DAEMON && has_only_options) {
        Some(
            "starts keepalived's executable, which would compete with the cluster; use 'systemctl start keepalived', or remove the line",
        )
    } else if ["grep", "pgrep", "pkill", "pidof", "killall"].contains(&program)
        && has(&is_executable)
    {
        Some(
            "looks for keepalived's executable, which will not run; use the name keepalived without a path",
        )
    } else if is_named && OTHER_MANAGERS.contains(&program) {
        Some(
            "controls keepalived through a manager that will not run it; use 'pkill keepalived' to force a failover",
        )
    } else if !has_unit
        && (is_init_script(first) || (is_named && ["systemctl", "service"].contains(&program)))
    {
        Some(
            "controls keepalived as a service, but this host has no keepalived.service; use 'pkill keepalived' to force a failover",
        )
    } else {
        None
    }
}

impl Uses {
    /// Takes one line. Returns the files that it runs or includes.
    fn read(&mut self, line: &str, place: &str, has_unit: bool) -> Vec<String> {
        let commands = commands(line);
        let words = || commands.iter().flatten().map(String::as_str);
        if words().any(names_daemon) || commands.iter().any(|it| matches_daemon(it)) {
            self.place.get_or_insert_with(|| place.to_owned());
            let ends =
                |word: &str| ["stop", "restart", "kill", "killall", "pkill"].contains(&base(word));
            let is_harmless = |word: &str| ["-0", "0", "-HUP", "-USR1", "-USR2"].contains(&word);
            let signals = |command: &Vec<String>| {
                command.iter().any(|it| ends(it)) && !command.iter().any(|it| is_harmless(it))
            };
            self.stops |= commands.iter().any(signals);
        }
        for command in &commands {
            match &command[..] {
                [sleep, time] if base(sleep) == "sleep" && !self.stops => {
                    self.sleeps += time.trim_end_matches('s').parse().unwrap_or(0.0);
                }
                [ip, object, verb, ..] if base(ip) == "ip" && "address".starts_with(&**object) => {
                    self.moves_address |= verb.starts_with(['a', 'd']);
                }
                _ => {}
            }
            self.obstacles.extend(obstacle(command, has_unit).map(|it| format!("{place} {it}")));
        }
        let programs = commands.into_iter().filter_map(|words| words.into_iter().next());
        programs.filter(|word| word.contains('/') && !names_daemon(word)).collect()
    }
}

impl Reader<'_> {
    /// Reads a command and the scripts that it runs, as far as they are on this machine.
    pub(super) fn examine(&self, at: &At, command: &str) -> Uses {
        let has_unit = !self.is_local || self.machine.has_unit(DAEMON);
        let mut uses = Uses { at: at.clone(), ..Uses::default() };
        let mut files = uses.read(command, "the command", has_unit);
        // The script of an interpreter, or of a wrapper such as timeout.
        let arguments = shell_words(command).unwrap_or_default().into_iter().skip(1);
        files.extend(arguments.filter(|word| word.starts_with('/') && is_script_name(word)));
        let mut done = Vec::new();
        while let Some(file) = files.pop().filter(|_| done.len() < MOST_FILES) {
            if done.contains(&file) || !file.starts_with('/') {
                continue;
            }
            let Some(text) = self.machine.read(&file) else { continue };
            for (number, line) in (1..).zip(text.lines()) {
                // A path that is relative or computed mostly leads to a script beside this one.
                let directory = file.rsplit_once('/').map_or("", |(directory, _)| directory);
                for called in uses.read(line, &format!("{file}:{number}"), has_unit) {
                    if is_script_name(&called) || called.starts_with("./") {
                        files.push(format!("{directory}/{}", base(&called)));
                    }
                    files.push(called);
                }
            }
            done.push(file);
        }
        uses
    }

    /// Accounts for a command that will run.
    pub(super) fn depend(&mut self, uses: &Uses) {
        for obstacle in &uses.obstacles {
            self.account.matters(&uses.at, Concern::Failover, obstacle);
        }
        let Some(place) = &uses.place else { return };
        if uses.obstacles.is_empty() {
            let verb = if uses.stops { "stops" } else { "looks for" };
            let text = format!(
                "{place} {verb} keepalived. That keeps working: an idle placeholder runs under keepalived's name and \
                 unit, and the host serves only while it runs"
            );
            self.account.matters(&uses.at, Concern::Behaviour, text);
        }
    }

    /// The scripts in a virtual server, of which the director runs only the checks.
    pub(super) fn director_scripts(&mut self, node: &Node) {
        node.children().iter().for_each(|child| self.director_scripts(child));
        let keyword = node.keyword();
        if !["misc_path", "notify_up", "notify_down", "quorum_up", "quorum_down"].contains(&keyword)
        {
            return;
        }
        let command = shell_words(&node.text).and_then(|words| words.into_iter().nth(1));
        let (at, command) = (self.at(node), command.unwrap_or_default());
        let uses = self.examine(&at, &command);
        let instead = "Test the server in a vrrp_script without a weight, track that in the instance, and remove this line";
        let (concern, text) = match &uses.place {
            _ if keyword == "misc_path" => return self.depend(&uses),
            Some(place) if uses.stops => (
                Concern::Failover,
                format!(
                    "{place} stops keepalived to force a failover, but {keyword} is not run. {instead}"
                ),
            ),
            _ if uses.moves_address => (
                Concern::Failover,
                format!(
                    "{keyword} adds or removes an address, but is not run. Put the address into virtual_ipaddress. {instead}"
                ),
            ),
            _ => (
                Concern::Behaviour,
                format!(
                    "{keyword} is not run; if it forces a failover, track a vrrp_script instead"
                ),
            ),
        };
        self.account.matters(&at, concern, text);
    }

    /// Once the file is read: judges the tracked checks, and adds the placeholder. Every host with an instance gets one,
    /// because programs on other machines may stop keepalived too.
    pub(super) fn provide_placeholder(&mut self) {
        let instances = self.host.instances.iter().map(|it| &it.subject);
        let subjects = instances.chain(self.host.groups.iter().map(|it| &it.subject));
        let tracked = subjects.flat_map(|it| &it.tracks).filter_map(|track| track.check);
        for index in tracked.collect::<std::collections::BTreeSet<_>>() {
            let Check { uses, params, .. } = &mut self.host.checks[index];
            let seconds = |name| params.get(name)?.trim_end_matches('s').parse().ok();
            let limit: f64 = seconds("timeout").or(seconds("interval")).unwrap_or(1.0);
            let own = uses.clone();
            if uses.stops && uses.sleeps >= limit {
                uses.stops = false;
                let text = format!(
                    "the script sleeps for {} s before it stops keepalived, but is killed after {limit} s and only \
                     counts as failed; make interval or timeout longer",
                    uses.sleeps
                );
                self.account.mistake(&own.at, text);
            }
            self.depend(&own);
        }
        let Some(at) = self.host.instances.first().map(|it| it.subject.at.clone()) else { return };
        // A keepalived that was stopped ran no scripts, so none restarted a service that was being repaired.
        let is_affected =
            |it: &&mut Check| it.params.get("command").is_some() || it.uses.place.is_some();
        for check in self.host.checks.iter_mut().filter(is_affected) {
            check.params.set("paused_without", DAEMON);
        }
        let (check, name) = (Some(self.host.checks.len()), DAEMON.to_owned());
        let track = Track { check, name: name.clone(), weight: 0, is_reversed: false, at };
        self.host.instances.iter_mut().for_each(|it| it.subject.tracks.push(track.clone()));
        self.host.checks.push(Check {
            name,
            // A restart is seen as a stop of one second.
            params: Pairs::of(&[("placeholder", DAEMON), ("interval", "250ms"), ("rise", "4")]),
            weight: (0, false),
            uses: Uses::default(),
            lines: Vec::new(),
        });
    }
}

fn is_script_name(path: &str) -> bool {
    base(path)
        .rsplit_once('.')
        .is_some_and(|(_, end)| ["sh", "bash", "py", "pl", "rb"].contains(&end))
}

/// Keeps the placeholder until the notify scripts have run: one that starts keepalived must not get the real one.
pub fn with_ordered_stops(mut config: Config) -> Config {
    let clone_of = |primitive: &str| {
        config.statements.iter().find_map(|statement| match statement {
            Statement::Container { id, members, .. } if members == &[primitive] => Some(id.clone()),
            _ => None,
        })
    };
    let placeholder = config.primitives().find(|it| it.params.get("placeholder").is_some());
    let Some(placeholder) = placeholder.and_then(|it| clone_of(&it.id)) else { return config };
    let notifies = |params: &Pairs| params.get("notify").or(params.get("notify_stop")).is_some();
    let routers = config.primitives().filter(|it| it.agent == VRRP && notifies(&it.params));
    let routers: Vec<_> =
        routers.filter_map(|it| Some((it.id.clone(), clone_of(&it.id)?))).collect();
    for (router, clone) in routers {
        let order = format!("Optional: {clone}:stop {placeholder}:stop symmetrical=false");
        config.constrain("order", &format!("{router}-before-{DAEMON}"), order);
    }
    config
}
