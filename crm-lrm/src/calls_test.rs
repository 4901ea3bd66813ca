use super::*;
use crate::operation::AgentName;

fn operation(agent: &str, action: &str, params: &[(&str, &str)]) -> Operation {
    Operation {
        resource: "web:1".to_owned(),
        agent: AgentName::parse(agent).expect("a well-formed name"),
        action: action.to_owned(),
        interval: Duration::from_millis(1500),
        timeout: Duration::from_secs(3),
        start_delay: Duration::ZERO,
        params: params.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect(),
        key: String::new(),
        implementation: None,
    }
}

fn agent(interface: Interface) -> Agent {
    Agent { interface, program: PathBuf::from("/x/agent"), args: Vec::new(), built_in: false }
}

fn around() -> Surroundings {
    Surroundings {
        node_name: "node1".to_owned(),
        bin_dir: PathBuf::from("/run/crm/bin"),
        ocf_root: PathBuf::from("/usr/lib/ocf"),
        extra: BTreeMap::new(),
    }
}

fn finished(code: i32, stdout: &str) -> Finished {
    Finished {
        ending: Ending::Exited(code),
        stdout: stdout.as_bytes().to_vec(),
        stderr: Vec::new(),
        elapsed: Duration::ZERO,
    }
}

fn exit(agent: &str, interface: Interface, action: &str, code: i32, stdout: &str) -> i32 {
    outcome(interface, &operation(agent, action, &[]), finished(code, stdout)).exit.0
}

#[test]
fn a_reason_does_not_repeat_a_password() {
    let start = operation("stonith:fence_x", "start", &[("passwd", "hush"), ("login", "joe")]);
    let end = outcome(Interface::Fence, &start, finished(1, "joe is refused with hush"));
    assert_eq!(end.exit_reason, "joe is refused with ******");
}

#[test]
fn the_last_line_of_a_failed_init_script_is_its_reason() {
    let reason = |action, code, stderr: &str| {
        let end = Finished { stderr: stderr.into(), ..finished(code, "Starting web\nfailed\n\n") };
        outcome(Interface::Lsb, &operation("lsb:web", action, &[]), end).exit_reason
    };
    assert_eq!(
        reason("start", 1, "checking\nSyntax error on line 12\n"),
        "Syntax error on line 12"
    );
    assert_eq!(reason("stop", 1, "\n"), "failed");
    assert_eq!([reason("start", 0, "a warning"), reason("monitor", 3, "not running")], ["", ""]);
}

#[test]
fn the_environment_of_an_ocf_agent() {
    let operation = operation(
        "ocf:pacemaker:Stateful",
        "monitor",
        &[("state", "/run/x y"), ("OCF_CHECK_LEVEL", "10"), ("CRM_meta_clone", "1"), ("a=b", "")],
    );
    let command = command(&agent(Interface::Ocf), &operation, &operation.params, &around());
    assert_eq!(command.args, ["monitor"]);
    let get = |name: &str| {
        command.env.get(&OsString::from(name)).map(|v| v.to_string_lossy().into_owned())
    };
    for (name, value) in [
        ("OCF_ROOT", "/usr/lib/ocf"),
        ("OCF_RESOURCE_INSTANCE", "web:1"),
        ("OCF_RESOURCE_PROVIDER", "pacemaker"),
        ("OCF_RESOURCE_TYPE", "Stateful"),
        ("OCF_RA_VERSION_MAJOR", "1"),
        ("OCF_RESKEY_state", "/run/x y"),
        ("OCF_RESKEY_CRM_meta_clone", "1"),
        ("OCF_RESKEY_CRM_meta_interval", "1500"),
        ("OCF_RESKEY_CRM_meta_timeout", "3000"),
        ("OCF_RESKEY_CRM_meta_on_node", "node1"),
        ("OCF_CHECK_LEVEL", "10"),
        ("HA_SBIN_DIR", "/run/crm/bin"),
    ] {
        assert_eq!(get(name).as_deref(), Some(value), "{name}");
    }
    assert!(get("PATH").is_some_and(|path| path.starts_with("/run/crm/bin:")));
    assert_eq!(get("OCF_RESKEY_OCF_CHECK_LEVEL"), None);
    assert!(!command.env.keys().any(|key| key.to_string_lossy().contains('=')));
}

#[test]
fn the_administrators_variables_reach_agents_and_our_commands_come_first() {
    let file = "https_proxy=http://proxy\nPATH=/opt/bin\nOCF_ROOT=/x\nPCMK_key_file=/key";
    let extra = settings::for_agents(&crm_text::environment::parse(file)).collect();
    let (around, operation) =
        (Surroundings { extra, ..around() }, operation("ocf:x:y", "start", &[]));
    let env = |interface| command(&agent(interface), &operation, &operation.params, &around).env;
    for interface in [Interface::Ocf, Interface::Lsb, Interface::Fence] {
        let env = env(interface);
        assert_eq!(env[OsStr::new("https_proxy")], "http://proxy");
        assert_eq!(env[OsStr::new("PATH")], "/run/crm/bin:/opt/bin");
        assert_eq!(env.get(OsStr::new("PCMK_key_file")), None);
    }
    assert_eq!(env(Interface::Ocf)[OsStr::new("OCF_ROOT")], "/usr/lib/ocf");
}

#[test]
fn the_proxy_of_webhooks_reaches_no_agent() {
    let file = "CRM_WEBHOOK_PROXY=http://proxy\nCRM_WEBHOOK_NO_PROXY=.lan\nAWS_PROFILE=cluster";
    let variables = crm_text::environment::parse(file);

    let for_agents: Vec<_> = settings::for_agents(&variables).collect();

    assert_eq!(for_agents, [("AWS_PROFILE".into(), "cluster".into())]);
}

#[test]
fn init_scripts_are_asked_for_their_status() {
    let command_of = |action| {
        let operation = operation("lsb:web", action, &[]);
        command(&agent(Interface::Lsb), &operation, &operation.params, &around()).args
    };
    assert_eq!(command_of("monitor"), ["status"]);
    assert_eq!(command_of("start"), ["start"]);
    let codes = [(0, 0), (1, 7), (2, 7), (3, 7), (4, 1), (127, 1), (150, 5), (151, 4)];
    for (code, expected) in codes {
        assert_eq!(exit("lsb:web", Interface::Lsb, "monitor", code, ""), expected, "status {code}");
    }
    for (code, expected) in [(0, 0), (5, 5), (7, 7), (8, 1), (126, 1)] {
        assert_eq!(exit("lsb:web", Interface::Lsb, "start", code, ""), expected, "start {code}");
    }
}

#[test]
fn heartbeat_scripts_take_the_action_last_and_answer_in_words() {
    let params = [("2", "b"), ("10", "c"), ("1", "a"), ("CRM_meta_timeout", "3")];
    let operation = operation("heartbeat:IPaddr", "monitor", &params);
    let command = command(&agent(Interface::Heartbeat), &operation, &operation.params, &around());
    assert_eq!(command.args, ["a", "b", "c", "status"]);
    for (words, expected) in [
        ("IP is running", 0),
        ("INFO: OK", 0),
        ("INFO: not running", 7),
        ("httpd is not currently running", 7),
        ("stopped, was running", 7),
        ("", 7),
        ("up since noon", 0),
    ] {
        let code = exit("heartbeat:x", Interface::Heartbeat, "monitor", 0, words);
        assert_eq!(code, expected, "{words:?}");
    }
    assert_eq!(exit("heartbeat:x", Interface::Heartbeat, "monitor", 3, "down"), 7);
}

#[test]
fn ocf_codes_pass_unchanged_and_odd_ends_are_named() {
    for code in [0, 7, 8, 9, 126, 127, 190, 191, 255] {
        assert_eq!(exit("ocf:a:b", Interface::Ocf, "monitor", code, ""), code);
    }
    let monitor = operation("ocf:a:b", "monitor", &[]);
    let ended = |ending| {
        let finished = Finished { ending, ..finished(0, "") };
        let end = outcome(Interface::Ocf, &monitor, finished);
        (end.status, end.exit.0, end.exit_reason)
    };
    let (status, code, reason) = ended(Ending::Signalled(9));
    assert_eq!((status, code), (ExecutionStatus::Error, 1));
    assert!(reason.contains("SIGKILL"), "{reason}");
    let (status, code, reason) = ended(Ending::TimedOut);
    assert_eq!((status, code), (ExecutionStatus::Timeout, 1));
    assert!(reason.contains("3s"), "{reason}");
    for (errno, status, code) in [
        (nix::libc::ENOENT, ExecutionStatus::NotInstalled, 5),
        (nix::libc::ENOTDIR, ExecutionStatus::NotInstalled, 5),
        (nix::libc::EACCES, ExecutionStatus::Error, 4),
        (nix::libc::ENOEXEC, ExecutionStatus::Error, 1),
        (nix::libc::ENOMEM, ExecutionStatus::Error, 1),
    ] {
        let error = io::Error::from_raw_os_error(errno);
        let (got, exit, reason) = ended(Ending::NotStarted(error));
        assert_eq!((got, exit), (status, code), "errno {errno}");
        assert!(!reason.is_empty());
    }
}
