use super::super::{Group, Value, opt, parse};
use super::{Command, Commands, Objection, command, refusal, warning};

const GROUPS: &[Group] = &[Group {
    title: "",
    options: &[
        opt('L', "list", Value::None, ""),
        opt('R', "restart", Value::None, ""),
        opt('S', "stream", Value::None, ""),
        opt('n', "node", Value::None, ""),
        opt('f', "force", Value::None, ""),
        opt('e', "expired", Value::None, ""),
        opt('o', "old", Value::None, ""),
        opt('q', "quiet", Value::None, ""),
    ],
}];
/// `--restart` has forgotten `--node`.
const ALL: &[Command] = &[
    command("list").by_default().uses("node").ignores(&["force"]),
    command("restart").uses("force"),
    command("stream").exclusive(),
];
const OBJECTIONS: &[Objection] = &[
    refusal("node", "not both").beside("force"),
    refusal("expired", "only with --clear"),
    warning("old", "it is gone"),
];
const COMMANDS: Commands = Commands::last_given(ALL).with(OBJECTIONS);

/// The command, the options that it sees, and the warnings; or the refusal.
fn admit(commands: &Commands, line: &str) -> String {
    let mut parsed = parse(GROUPS, &[line.to_string()]).unwrap();
    commands.admit(&mut parsed).map_or_else(
        |why| why,
        |warnings| {
            let seen: Vec<&str> = parsed.options.iter().map(|(name, _)| *name).collect();
            format!("{}({}){}", parsed.command(), seen.join(" "), warnings.concat())
        },
    )
}

#[test]
fn an_option_is_used_or_declared_as_ignored_or_refused() {
    for (line, outcome) in [
        ("-nq", "list(node quiet)"),
        ("-Lf", "list(list)"),
        ("-Rf", "restart(restart force)"),
        ("-Rn", "--restart cannot be used with --node"),
        ("-Le", "only with --clear"),
        ("-Lnf", "not both"),
        ("-Loo", "list(list)warning: --old has no effect: it is gone"),
    ] {
        assert_eq!(admit(&COMMANDS, line), outcome, "{line}");
    }
}

#[test]
fn one_of_several_commands_runs() {
    assert_eq!(admit(&COMMANDS, "-RL"), "list(list)");
    assert_eq!(admit(&Commands::last_listed(ALL), "-RL"), "restart(restart)");
    assert_eq!(admit(&COMMANDS, "-SL"), "--stream cannot be used with --list");
    assert_eq!(admit(&Commands::last_given(&ALL[1..]), "-fq"), "(quiet)");
}

#[test]
fn the_audit_finds_a_forgotten_option() {
    assert_eq!(COMMANDS.flaws(GROUPS), ["'restart': --node is not declared"]);
}
