//! `apply`, on a file.

use super::Shell;

const STACK: &str = "# The web service.
primitive vip ocf:heartbeat:Dummy op monitor interval=10s
primitive app ocf:heartbeat:Dummy params fake=1 meta priority=2
group web vip app
primitive db ocf:crm:mysql params replication_passwd=${file:password}
clone dbs db meta promotable=true
location home web 10: n1
node n1 attributes rack=1
# Twice, with a comment.
property stonith-enabled=false
property batch-limit=9
property night: rule date spec hours=1-4 maintenance-mode=true
rsc_defaults resource-stickiness=100
";

impl Shell {
    fn apply(&mut self, options: &str, text: &str) -> (u8, String) {
        std::fs::write(self.path("cluster.crm"), text).unwrap();
        std::fs::write(self.path("password"), "s3cret word\n").unwrap();
        self.batch(&format!("apply {options} {}", self.path("cluster.crm")))
    }

    fn with_stack() -> Shell {
        let mut shell = Shell::new();
        let (status, said) = shell.apply("", STACK);
        assert!(
            status == 0 && said.contains("+ group web vip app") && !said.contains("s3cret"),
            "{said}"
        );
        assert!(shell.document().contains("value=\"s3cret word\""));
        shell
    }

    /// Returns what it has said.
    fn is_unchanged_by(&mut self, text: &str) -> String {
        let (before, mut all) = (self.document(), String::new());
        for options in ["--dry-run", "", "--prune"] {
            let (status, said) = self.apply(options, text);
            assert!(status == 0 && said.contains("No changes"), "{options}: {said}");
            all = said;
        }
        assert_eq!(self.document(), before);
        all
    }
}

#[test]
fn unchanged_files_change_nothing_whatever_operators_and_agents_have_done() {
    let mut shell = Shell::with_stack();
    for (command, hold) in [
        ("status", ""),
        ("resource stop app", "target-role=Stopped of app"),
        ("resource stop web", "target-role=Stopped of web"),
        ("resource start web", ""),
        ("node standby n1", "standby=on of the node n1"),
        ("node online n1", ""),
        ("node maintenance n2", ""),
        ("resource ban web n2", "location cli-ban-web-on-n2"),
        ("resource unmanage dbs", "is-managed=false of dbs"),
        ("configure property mysql_replication: db-primary=n2", ""),
        ("configure location drbd-fence-by-handler-r0 dbs -inf: n1", ""),
        ("configure property dc-version=1 maintenance-mode=true", "property maintenance-mode=true"),
    ] {
        let (status, said) = shell.batch(command);
        assert_eq!(status, 0, "{command}: {said}");
        let said = shell.is_unchanged_by(STACK);
        assert!(said.contains(hold), "{command}: {said}");
    }
}

#[test]
fn a_dry_run_reports_drift_and_changes_nothing() {
    let mut shell = Shell::with_stack();
    let (before, changed) = (shell.document(), STACK.replace("fake=1", "fake=2"));
    let (status, said) = shell.apply("--dry-run", &changed);
    assert!(status == 3 && said.contains("fake=2") && shell.document() == before, "{said}");
    for expected in ["\"changed\":true", "\"changed\":false"] {
        shell.session.printer.json = true;
        let (status, said) = shell.apply("", &changed);
        assert!(status == 0 && said.contains(expected), "{said}");
    }
}

#[test]
fn only_pruning_removes_what_has_left_the_files() {
    let mut shell = Shell::with_stack();
    let smaller =
        STACK.replace("location home web 10: n1\n", "").replace("property batch-limit=9\n", "");
    assert!(shell.apply("", &smaller).1.contains("No changes"));
    assert_eq!(shell.apply("--prune", &smaller).0, 0);
    let cib = shell.document();
    assert!(
        !cib.contains("\"home\"") && !cib.contains("batch-limit") && cib.contains("\"n2\""),
        "{cib}"
    );
}

#[test]
fn members_move_between_groups_and_keep_their_holds() {
    let mut shell = Shell::with_stack();
    shell.batch("resource stop app");
    for groups in ["group apps app\ngroup web vip", "group web vip app"] {
        let text = STACK.replace("group web vip app", groups);
        let (status, said) = shell.apply("--prune", &text);
        assert_eq!(status, 0, "{said}");
        assert!(shell.is_unchanged_by(&text).contains("target-role=Stopped of app"));
    }
}

#[test]
fn bad_input_changes_nothing() {
    let mut shell = Shell::with_stack();
    let before = shell.document();
    for (text, why) in [
        (String::new(), "defines nothing"),
        ("# only a comment\n".into(), "defines nothing"),
        (STACK.replace("${file:password}", "${env:CRM_TEST_UNSET}"), "CRM_TEST_UNSET is not set"),
        (STACK.replace("home web", "home wbe"), "wbe"),
        (format!("{STACK}primitive vip ocf:heartbeat:Dummy"), "vip twice"),
    ] {
        let (status, said) = shell.apply("--prune", &text);
        assert!(status == 1 && said.contains(why) && shell.document() == before, "{why}: {said}");
    }
}

#[test]
fn an_export_has_only_configuration_and_applies_without_a_change() {
    let mut shell = Shell::with_stack();
    shell.batch(
        "resource stop web\nnode standby n2\nconfigure property mysql_replication: db-primary=n2",
    );
    let file = &shell.batch("apply --export").1;
    assert!(
        ["Stopped", "standby", "db-primary", "s3cret"].iter().all(|it| !file.contains(it)),
        "{file}"
    );
    assert!(file.contains("${file:password}"), "{file}");
    shell.is_unchanged_by(file);
}

#[test]
fn the_members_of_a_dissolved_group_inherit_its_holds() {
    let mut shell = Shell::new();
    let members = "property stonith-enabled=false\nprimitive a Dummy\nprimitive b Dummy\n";
    assert_eq!(shell.apply("", &format!("{members}group g a b")).0, 0);
    assert_eq!(shell.batch("resource stop g").0, 0);
    let (status, said) = shell.apply("--prune", members);
    assert!(status == 0 && said.contains("target-role=Stopped of b"), "{said}");
    assert_eq!(shell.stored().matches("value=\"Stopped\"").count(), 2);
}

#[test]
fn a_secret_may_be_part_of_a_value_and_a_malformed_one_is_refused() {
    let mut shell = Shell::with_stack();
    let app = |value: &str| format!("primitive app ocf:heartbeat:Dummy params fake=\"{value}\"");
    let (status, said) = shell.apply("", &app("db://${USER}:${file:password}@host"));
    assert!(status == 0 && !said.contains("s3cret"), "{said}");
    assert!(shell.stored().contains("db://${USER}:s3cret word@host"));
    for wrong in ["${ENV:HOME}", "${file:password"] {
        assert_eq!(shell.apply("", &app(wrong)).0, 1, "{wrong}");
    }
}

#[test]
fn every_hold_is_listed_and_contradictions_are_reported() {
    let mut shell = Shell::with_stack();
    assert_eq!(shell.batch("node standby n1\nresource ban web n1").0, 0);
    let (_, said) = shell.apply("--json", "property batch-limit=1\nproperty batch-limit=9");
    for part in [
        "\"standby=on of the node n1\"",
        "\"location cli-ban-web-on-n1\"",
        "batch-limit is set twice",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
}
