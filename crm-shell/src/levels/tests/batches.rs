//! What a batch changes around errors and dry runs.

use super::Shell;

fn with_db() -> Shell {
    let mut shell = Shell::new();
    assert_eq!(shell.batch("configure primitive db ocf:heartbeat:Dummy").0, 0);
    shell
}

#[test]
fn only_an_explicit_commit_applies_what_a_dry_run_has_shown() {
    let (p, q) = ("primitive p ocf:heartbeat:Dummy", "primitive q ocf:heartbeat:Dummy");
    for (lines, expected) in [
        ("configure delete db;configure commit --dry-run".to_string(), "db"),
        ("configure delete db;configure commit --dry-run;configure refresh".into(), "db"),
        ("configure delete db;configure commit --dry-run;status;node standby n2".into(), "db"),
        (format!("configure;{p};commit --dry-run;commit"), "db p"),
        (format!("configure;{p};commit --dry-run;{q};commit"), "db p q"),
        (format!("configure;{p};commit --dry-run;{q}"), "db"),
        (format!("configure;{p};commit;{q};commit --dry-run"), "db p"),
        (format!("configure;{p};commit --dry-run;refresh;{q}"), "db q"),
    ] {
        let mut shell = with_db();
        let (status, said) = shell.batch(&lines.replace(';', "\n"));
        let cib = shell.document();
        let found = ["db", "p", "q"]
            .into_iter()
            .filter(|id| cib.contains(&format!("<primitive id=\"{id}\"")));
        assert_eq!((status, &*Vec::from_iter(found).join(" ")), (0, expected), "{lines}: {said}");
        let is_left_out =
            lines.ends_with("--dry-run") || lines.ends_with(&format!("--dry-run;{q}"));
        assert_eq!(
            said.contains("nothing was committed after the dry run"),
            is_left_out,
            "{lines}: {said}"
        );
    }
}

#[test]
fn a_failed_batch_reports_what_it_has_changed_and_what_it_has_not() {
    let lines = "configure primitive z ocf:heartbeat:Dummy\nresource stop db\nresource stop dbb\nnode standby n2";
    let (status, said) = with_db().batch(lines);
    let report = "already carried out:\n  crm configure primitive z ocf:heartbeat:Dummy\n  crm resource stop db\n";
    assert!(status == 1 && said.ends_with(report) && said.contains("not run, because"), "{said}");
}

#[test]
fn a_failed_batch_counts_the_commands_that_it_skips() {
    let (_, said) =
        with_db().batch(&format!("resource stop dbb{}", "\nnode standby n2".repeat(100)));
    assert!(said.lines().count() < 15 && said.contains("100 commands were not run"), "{said}");
}

#[test]
fn a_value_may_look_like_an_option() {
    let mut shell = with_db();
    shell.good("resource param db set fake --verbose\nnode attribute n1 set flags -x");
    assert!(shell.stored().contains("value=\"--verbose\""));
}

const CHANGES: &[&str] = &[
    "resource stop db",
    "resource start db",
    "resource ban db n1",
    "resource clear db",
    "resource meta db set priority 5",
    "node standby n2",
    "node online n2",
    "node attribute n1 set rack 1",
    "maintenance on db",
    "maintenance off db",
    "configure property batch-limit=3",
    "configure rsc_defaults resource-stickiness=7",
    "configure commit",
    "configure show",
    "status",
];
const ERRORS: &[&str] = &[
    "cib use missing",
    "maintenance on wbe",
    "resource stop nothing",
    "node standby n2 --dry-run",
    "node standby --node=n2",
    "node online n2 --lifetime=reboot",
    "configure primitive x ocf:heartbeat:Dummy --dry-run",
    "configure delete nothing",
    "nonsense",
];

/// A batch that goes on after an error leaves what it leaves if it ends with the error, and that is the result of some of
/// the lines before it.
#[test]
fn nothing_changes_after_the_first_error_of_a_random_batch() {
    let result = |lines: &[&str]| {
        let mut shell = with_db();
        let status = shell.batch(&lines.join("\n")).0;
        (status, shell.session.access.cib().unwrap().child("configuration").unwrap().to_string())
    };
    let mut state = 1_usize;
    let mut draw = |all: &[&'static str]| {
        state = (state * 1_103_515_245 + 12_345) % (1 << 31);
        all[(state >> 8) % all.len()]
    };
    for round in 0..40 {
        let mut lines: Vec<&str> = (0..round % 4).map(|_| draw(CHANGES)).collect();
        let possible: Vec<String> = (0..=lines.len()).map(|end| result(&lines[..end]).1).collect();
        lines.push(draw(ERRORS));
        let at_error = result(&lines);
        assert!(at_error.0 == 1 && possible.contains(&at_error.1), "{lines:?}");
        lines.extend((0..5).map(|_| draw(CHANGES)));
        assert_eq!(result(&lines), at_error, "{lines:?}");
    }
}

#[test]
fn lvs_follows_the_rules_of_a_batch() {
    let mut shell = Shell::new();
    let file = shell.path("ldirectord.cf");
    std::fs::write(&file, "virtual=192.0.2.100:80\n").unwrap();

    let (status, output) = shell.batch(&format!("lvs check --table {file}"));
    assert_eq!((status, output.as_str()), (0, "-A -t 192.0.2.100:80 -s wrr\n"));

    let (status, output) = shell.batch("lvs out 192.0.2.21");
    assert!(status == 1 && output.contains("cannot work on a file"), "{output}");

    let (_, output) = shell.batch("lvs check /no/such/file\nlvs reload");
    assert!(output.contains("not run, because an earlier command has failed"), "{output}");
}

#[test]
fn a_verb_of_pcs_is_answered_with_its_equivalent() {
    for line in ["resource delete db", "configure ungroup db", "configure unclone db"] {
        let (status, said) = with_db().batch(line);
        assert!(status == 1 && said.contains("'configure delete "), "{said}");
    }
}
