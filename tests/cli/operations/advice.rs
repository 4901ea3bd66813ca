//! Every `crm` command that a problem advises is a command of the shell. The live suite `advice` runs them.

use std::path::Path;

use crm_api::proto::{TroubleField, TroubleReport};
use crm_api::trouble::{SENTENCES, Trouble};
use crm_client::problems::{self, Code, Problem};
use crm_core::scalar::step::{Kind, Step};
use crm_shell::table::{self, Action, Argument, Found, Level};

use super::cluster::{Found as Operation, Layout};

/// Checks a command line against the shell's table: its names, the number of its arguments, and their fixed words.
/// A word in braces stands for any value.
pub fn check(line: &str) -> Result<(), String> {
    let (mut words, mut level) = (line.split_whitespace().skip(1).peekable(), Level::Root);
    let command = loop {
        let word = words.next().ok_or("it names only a level")?;
        if word.starts_with('{') {
            return Ok(());
        }
        let Found::Exact(command) = table::find(level, word, false) else {
            return Err(format!("'{word}' is not a command"));
        };
        level = match command.action {
            Action::Level(next) => next,
            Action::Entry(next, _)
                if words.peek().is_some_and(|w| table::names_command(next, w)) =>
            {
                next
            }
            Action::Absent(why) => return Err(why.into()),
            _ => break command,
        };
    };
    let (arguments, (least, most)): (Vec<&str>, _) = (words.collect(), command.arguments);
    if arguments.len() < least || most.is_some_and(|most| arguments.len() > most) {
        return Err(format!("the usage is: {}", command.usage));
    }
    for (at, word) in arguments.iter().enumerate() {
        let is_valid = match command.complete.get(at) {
            _ if word.contains('{') => true,
            _ if word.starts_with("--") => {
                command.usage.contains(word) || command.help.contains(word)
            }
            Some(Argument::OneOf(choices)) => choices.contains(word),
            _ => true,
        };
        if !is_valid {
            return Err(format!("'{word}' is not in its usage: {}", command.usage));
        }
    }
    Ok(())
}

/// Checks what holds for every step, and its command if that is one of the shell.
pub fn check_step(step: &Step) {
    assert!(step.kind != Kind::Destructive || step.precondition.is_some(), "{step}");
    assert!(
        !step.purpose.as_ref().is_some_and(|text| text.contains("'crm ")),
        "a command in prose: {step}"
    );
    let Some(command) = &step.command else { return };

    let dangerous = [
        "node clearstate",
        "node fence",
        "node delete",
        "cluster continue",
        "cluster remove",
        "repair ",
    ];
    let is_dangerous = dangerous.iter().any(|words| command.starts_with(&format!("crm {words}")));
    assert!(!is_dangerous || step.kind == Kind::Destructive, "{step}");

    let mut line = command.clone();
    for placeholder in &step.placeholders {
        assert!(line.contains(placeholder), "{step}");
        line = line.replace(placeholder, "{value}");
    }
    if line.starts_with("crm ") {
        assert_eq!(check(&line), Ok(()), "{step}");
    }
}

#[test]
fn wrong_advice_is_recognized() {
    assert_eq!(check("crm node clearstate n2"), Ok(()));
    for wrong in [
        "crm node confirm n2",
        "crm node clearstate",
        "crm cluster",
        "crm corosync status rink",
        "crm cluster roll --undo",
    ] {
        assert!(check(wrong).is_err(), "{wrong}");
    }
}

/// The problems of a cluster whose daemon reports this.
fn problems_with(report: TroubleReport) -> Vec<Problem> {
    let mut cluster = Layout::web().cluster();
    cluster.state().members[1].online = false;
    cluster.state().add_trouble(report);
    problems::ask(&mut cluster).unwrap()
}

#[test]
fn every_problem_of_a_daemon_advises_valid_commands() {
    for (kind, sentence) in SENTENCES {
        let names = sentence.split('{').skip(1).filter_map(|rest| rest.split(['}', ':']).next());
        let field = |name: &str| {
            let value = match name {
                "node" | "nodes" => "n2",
                "severity" => "warning",
                _ => "2",
            };
            (name.to_string(), TroubleField { values: vec![value.into()] })
        };
        let fields = names
            .chain(["node", "severity", "code", "progress", "advice", "nodes"])
            .map(field)
            .collect();
        let trouble =
            TroubleReport { kind: kind.to_string(), fields, text: String::new() }.trouble();
        assert!(!matches!(trouble, Trouble::Other(_)), "{kind}");
        for problem in problems_with((&trouble).into()) {
            assert!(!problem.text.contains("'crm "), "{kind}: {}", problem.text);
            problem.steps.iter().for_each(check_step);
        }
    }
}

/// The string literals and the quotations in some code that begin with `crm`.
fn literals(code: &str) -> impl Iterator<Item = &str> {
    ['"', '\''].into_iter().flat_map(move |quote| {
        let openings =
            code.match_indices("crm ").filter(move |(at, _)| code[..*at].ends_with(quote));
        openings.filter_map(move |(at, _)| code[at..].split(quote).next())
    })
}

#[test]
fn a_move_that_has_failed_is_ended_before_the_cleanup() {
    let mut layout = Layout::web();
    layout.set("nginx", &[Operation::Started, Operation::StartFailed, Operation::Stopped]);
    let first_command = |layout: &Layout| {
        let all = problems::ask(&mut layout.cluster()).unwrap();
        let failure = all.iter().find(|problem| problem.code == Code::OperationFailed).unwrap();
        assert_eq!(failure.nodes, ["n2"]);
        failure.commands()[0].to_string()
    };
    assert_eq!(first_command(&layout), "crm incident nginx");

    layout.constraints +=
        "<rsc_location id='cli-prefer-web' rsc='web' role='Started' node='n2' score='INFINITY'/>";
    assert_eq!(first_command(&layout), "crm resource clear web");
}

#[test]
fn a_test_is_only_mentioned_for_a_node_that_is_in_order() {
    let mentions_test = |node: &str| {
        let trouble = Trouble::CannotBeFenced { node: node.into(), error: "no answer".into() };
        problems_with((&trouble).into())[0].help().contains("only a test")
    };
    assert!(mentions_test("n1") && !mentions_test("lost"));
}

/// This covers the problems that need a rare state, and the daemon's warnings that have no type of their own.
#[test]
fn every_command_in_the_sources_of_problems_is_valid() {
    /// The notes of the predictor mention these by name.
    const NAMED: [&str; 2] = ["crm why", "crm node clearstate"];

    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let sources = [
        "crm-client/src/problems",
        "crm-client/assess/src",
        "crm-client/language/src/lint",
        "crm-client/language/src/lint.rs",
        "crm-core/src/explain",
        "resource-agents/drbd/src",
        "resource-agents/src/ipvs",
        "crmd/core/src/controller",
        "crmd/src/engine",
        "crm-messaging/src/engine",
    ];
    let (mut left, mut count) = (Vec::from(sources.map(|path| root.join(path))), 0);
    let mut wrong = Vec::new();
    while let Some(path) = left.pop() {
        if path.is_dir() {
            left.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        let text = std::fs::read_to_string(&path).unwrap().replace("\\\n", "");
        let code = text.split("#[cfg(test)]").next().unwrap();
        let is_test = path.strip_prefix(root).unwrap().to_string_lossy().contains("test");
        for command in literals(code).filter(|command| !is_test && !NAMED.contains(command)) {
            count += 1;
            wrong.extend(
                check(command).err().map(|why| format!("{}: {command}: {why}", path.display())),
            );
        }
    }
    assert!(wrong.is_empty() && count > Code::ALL.len(), "{count} commands; {wrong:#?}");
}

#[test]
fn a_confirmation_is_advised_for_the_nodes_that_it_concerns() {
    let commands = |trouble: Trouble| -> Vec<String> {
        let problem = problems_with((&trouble).into()).swap_remove(0);
        problem.commands().into_iter().map(String::from).collect()
    };
    let on_remote_node = Trouble::HeldUnmanaged { resources: vec!["db".into()], node: "r1".into() };
    assert_eq!(commands(on_remote_node), ["crm cluster start", "crm node clearstate r1"]);
    let alone = Trouble::StartedAlone { nodes: vec!["n2".into(), "n3".into()] };
    assert_eq!(commands(alone), ["crm node clearstate n2", "crm node clearstate n3"]);
}

#[test]
fn a_problem_of_an_unknown_kind_is_shown_with_its_text() {
    let report =
        TroubleReport { kind: "Overheated".into(), text: "n2 is hot".into(), ..Default::default() };
    let problem = problems_with(report).swap_remove(0);
    assert_eq!((problem.code, &*problem.text), (Code::DaemonWarning, "n2 is hot"));
}

#[test]
fn a_scheduler_failure_is_critical() {
    let mut cluster = Layout::web().cluster();
    cluster.state().add_trouble(&Trouble::SchedulerFailed { error: "a panic".into() });
    let health = cluster.run("cluster health --json").json();
    assert_eq!(health["problems"][0]["code"], "resources-not-managed");
    assert_eq!(health["problems"][0]["severity"], "critical");
}

#[test]
fn a_failed_assertion_is_a_warning_about_its_node() {
    let trouble = Trouble::InternalError { node: "n2".into(), locations: vec!["a.rs:7".into()] };
    let problem = problems_with((&trouble).into()).swap_remove(0);
    assert_eq!((problem.code, &*problem.text), (Code::InternalError, &*trouble.to_string()));
    assert_eq!(problem.commands(), ["crm corosync log", "crm cluster restart"]);
}
