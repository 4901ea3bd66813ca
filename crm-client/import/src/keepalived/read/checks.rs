//! The checks of a keepalived.conf, what tracks them, and the notify scripts.

use crm_lvs::keepalived::{Node, shell_words};

use super::scripts::{self, Uses};
use super::{Check, Reader, Subject, Track, named};
use crate::Program;
use crate::account::{At, Concern};
use crate::config::Pairs;
use crate::keepalived::DEFAULT_USER;

/// The quotation marks that word processors and web pages put in place of `"` and `'`.
const TYPOGRAPHIC_QUOTES: [char; 5] = ['“', '”', '„', '‘', '’'];

/// The parameter of the agent `check` with the reason why keepalived would not run the script.
const UNUSABLE: &str = "unusable";

impl Reader<'_> {
    fn default_user(&self) -> Option<String> {
        let fallback = self.machine.has_user(DEFAULT_USER).then_some(DEFAULT_USER);
        self.globals.get("script_user").or(fallback).map(str::to_owned)
    }

    /// Why keepalived would not run a command. A doubt about another machine is only reported.
    fn defect(&mut self, at: &At, command: &str, user: Option<&str>) -> Option<String> {
        let words = shell_words(command).unwrap_or_default();
        let Some(program) = words.first() else {
            return Some("its command is empty or has an unclosed quote".into());
        };
        if program.starts_with(TYPOGRAPHIC_QUOTES) {
            let defect = "typographic quotes are part of the program's name; write \" instead";
            self.account.mistake(at, defect);
            return Some(defect.into());
        }
        if words.iter().any(|word| {
            ["|", "||", "&&", ";"].contains(&&**word)
                || word.starts_with(['>', '&'])
                || word.starts_with("2>")
        }) {
            self.account.mistake(
                at,
                format!(
                    "no shell is involved, so {program} gets the pipe or redirection as an argument"
                ),
            );
        }
        let name = user.and_then(|user| user.split(':').next()).unwrap_or("root");
        let defect = match self.machine.program(program) {
            _ if program == "[[" || program == "if" => {
                return Some(format!("\"{program}\" is not a program"));
            }
            _ if !self.machine.has_user(name) => format!("there is no user {name}"),
            Program::Missing => format!("{program} is missing or not executable"),
            Program::Writable
                if name == "root" && self.globals.get("enable_script_security").is_some() =>
            {
                format!("{program} can be changed by a user other than root")
            }
            _ => return None,
        };
        if !self.is_local {
            self.account
                .translated(at, format!("assumed to work, although on this machine {defect}"));
        }
        self.is_local.then_some(defect)
    }

    pub(super) fn check(&mut self, block: &Node, kind: &'static str) {
        let name = block.word(1).to_owned();
        let key = (kind.to_owned(), name.clone());
        if name.is_empty() || self.check_named.contains_key(&key) {
            return self
                .ignore(block, "its name is missing or already taken, so keepalived ignores it");
        }
        let weight = (i32::from(kind == "track_file"), false);
        let mut check = Check {
            name,
            params: Pairs::default(),
            weight,
            uses: Uses::default(),
            lines: vec![self.at(block)],
        };
        let (mut user, mut command_at) = (self.default_user(), self.at(block));
        for node in block.children() {
            let params = &mut check.params;
            match (kind, node.keyword()) {
                (_, "weight") => {
                    let weight = self.whole(node, -254, 254).unwrap_or(check.weight.0);
                    check.weight = (weight, node.word(2) == "reverse");
                }
                ("track_script", "script") => {
                    let words = shell_words(&node.text).unwrap_or_default();
                    params.set_some("command", words.get(1));
                    command_at = self.at(node);
                    if words.len() > 2 {
                        self.account.mistake(
                            &command_at,
                            "without quotes around the command, its arguments are dropped",
                        );
                    }
                }
                ("track_script", key @ ("interval" | "timeout")) => {
                    params.set_some(
                        key,
                        self.number(node, 0.01, 2_000_000.0).map(|seconds| format!("{seconds}s")),
                    );
                }
                ("track_script", key @ ("rise" | "fall")) => {
                    params.set_some(key, self.whole(node, 1, i32::MAX))
                }
                ("track_script", "user") => user = Some(node.words[1..].join(":")),
                ("track_script", "init_fail") => params.set("start_failed", true),
                ("track_file", "file") => params.set("file", node.word(1)),
                ("track_file", "init_file") => self
                    .account
                    .changed(&self.at(node), "the file is not created; a missing one counts as 0"),
                ("track_process", "process") => params.set("process", node.words[1..].join(" ")),
                ("track_process", "full_command") if params.get("match").is_none() => {
                    params.set("match", "command")
                }
                ("track_process", "full_command") => {}
                ("track_process", "param_match") => {
                    params.set(
                        "match",
                        if matches!(node.word(1), "initial" | "partial") {
                            node.word(1)
                        } else {
                            "exact"
                        },
                    );
                }
                ("track_process", "quorum") => {
                    params.set_some("minimum", self.whole(node, 1, 65535))
                }
                ("track_process", "quorum_max") => {
                    params.set_some("maximum", self.whole(node, 0, 65535))
                }
                ("track_process", key @ ("delay" | "fork_delay" | "terminate_delay")) => {
                    let tests = self.number(node, 0.0, 3600.0).map(|seconds| seconds.ceil() + 1.0);
                    params.set_some("rise", tests.filter(|_| key != "terminate_delay"));
                    params.set_some("fall", tests.filter(|_| key != "fork_delay"));
                }
                _ => {
                    self.other(node, &[]);
                    continue;
                }
            }
            check.lines.push(self.at(node));
        }
        let params = &mut check.params;
        if check.weight.0 == 0 && params.take("start_failed").is_some() {
            for node in named(block.children(), &["init_fail"]) {
                self.ignore(node, "init_fail has no effect without a weight: keepalived waits for the first result");
            }
        }
        let command = params.get("command").map(str::to_owned);
        let redirection = command.as_deref().and_then(|text| text.strip_prefix('<')).map(str::trim);
        if let Some((host, port)) =
            redirection.and_then(|path| path.strip_prefix("/dev/tcp/")?.split_once('/'))
        {
            params.take("command");
            params.0.insert(0, ("connect".into(), format!("{host}:{port}")));
            self.account.changed(&command_at, "connects to the port itself; under keepalived this always failed where /bin/sh is dash");
        } else if let Some(path) = redirection {
            params.set("command", format!("test -r {path}"));
        } else if let Some(command) = &command {
            match self.defect(&command_at, command, user.as_deref()) {
                Some(defect) => params.set(UNUSABLE, defect),
                None => check.uses = self.examine(&command_at, command),
            }
            params.set_some("user", user.filter(|user| user != "root"));
        } else if params.get("file").or(params.get("process")).is_none() {
            params.set(UNUSABLE, "it names nothing to check");
        } else {
            self.account.changed(&command_at, "polled every second instead of watched");
            if let Some(process) = params.get("process") {
                check.uses = scripts::of_process(&command_at, process);
            }
            if params.get("process").is_some_and(|words| words.contains(' '))
                && params.get("match").is_none_or(|how| how == "command")
            {
                params.set("match", "exact");
            }
        }
        self.check_named.insert(key, self.host.checks.len());
        self.host.checks.push(check);
    }

    fn tracks(&mut self, block: &Node, subject: &mut Subject) {
        subject.lines.push(self.at(block));
        for node in block.children() {
            let name = node.keyword();
            let check =
                self.check_named.get(&(block.keyword().to_owned(), name.to_owned())).copied();
            let (mut weight, mut is_reversed) =
                check.map_or((0, false), |at| self.host.checks[at].weight);
            if let Some(late) = check.filter(|at| *at >= self.visible_checks) {
                let place = &self.host.checks[late].lines[0];
                let why = format!(
                    "{name} is defined only later, at {place}, so keepalived does not track it here"
                );
                self.ignore(node, why);
            } else if check.is_none() && block.keyword() != "track_interface" {
                self.ignore(node, format!("{name} is not defined, so it is not tracked"));
            } else if subject.tracks.iter().any(|track| track.check == check && track.name == name)
            {
                self.ignore(node, format!("{name} is already tracked"));
            } else {
                if let Some(defect) = check.and_then(|at| self.host.checks[at].params.get(UNUSABLE))
                {
                    let text = format!(
                        "{name} causes no failover, as with keepalived, and the status warns of that: {defect}"
                    );
                    self.account.matters(&self.at(node), Concern::Behaviour, text);
                }
                if node.word(1) == "weight" {
                    weight = node
                        .word(2)
                        .parse()
                        .ok()
                        .filter(|w: &i32| (-254..=254).contains(w))
                        .unwrap_or(weight);
                    is_reversed =
                        node.word(3) == "reverse" || (is_reversed && node.word(3) != "noreverse");
                }
                subject.tracks.push(Track {
                    check,
                    name: name.to_owned(),
                    weight,
                    is_reversed,
                    at: self.at(node),
                });
            }
        }
    }

    /// Reads a statement that instances and sync groups share. Returns whether it was one.
    pub(super) fn shared(&mut self, node: &Node, subject: &mut Subject) -> bool {
        let at = self.at(node);
        match node.keyword() {
            "track_script" | "track_file" | "track_process" | "track_interface" => {
                self.tracks(node, subject)
            }
            "smtp_alert" => {
                subject.mail =
                    Some(at.clone()).filter(|_| !matches!(node.word(1), "off" | "no" | "false"));
                subject.lines.push(at);
            }
            key @ ("notify"
            | "notify_master"
            | "notify_backup"
            | "notify_fault"
            | "notify_stop"
            | "notify_master_rx_lower_pri") => {
                let words = shell_words(&node.text).unwrap_or_default();
                let command = words.get(1).cloned().unwrap_or_default();
                let user =
                    words.get(2..).filter(|rest| !rest.is_empty()).map(|rest| rest.join(":"));
                let user = user.or_else(|| self.default_user()).filter(|user| user != "root");
                if subject.notify.get(key).is_some() {
                    self.ignore(node, format!("only the first {key} counts"));
                } else if let Some(defect) = self.defect(&at, &command, user.as_deref()) {
                    self.ignore(node, format!("keepalived never calls it: {defect}"));
                } else {
                    if subject.notify.0.is_empty() {
                        subject.notify.set_some("user", user);
                    } else if subject.notify.get("user") != user.as_deref() {
                        self.account.changed(&at, "runs as the user of the first notify script");
                    }
                    let uses = self.examine(&at, &command);
                    self.depend(&uses);
                    subject.notify.set(key, command);
                    subject.lines.push(at);
                }
            }
            _ => return false,
        }
        true
    }
}
