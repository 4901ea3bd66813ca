//! `assess` on a file, and the warning at a commit.

use std::rc::Rc;
use std::time::Duration;

use crm_client::access::FileAccess;
use crm_language::agents::Installed;
use crm_language::message::Source;
use crm_language::words;
use crm_shell::assess::commit;
use crm_shell::session::{Options, Session};
use tempfile::NamedTempFile;

const CIB: &str = "<cib validate-with='pacemaker-3.9' epoch='1' num_updates='0' admin_epoch='0' have-quorum='1'>\
    <configuration><crm_config/><nodes><node id='1' uname='a'/><node id='2' uname='b'/></nodes><resources>\
    <primitive id='power' class='stonith' type='fence_x'><instance_attributes id='i'>\
    <nvpair id='d' name='pcmk_delay_max' value='5s'/></instance_attributes></primitive>\
    <primitive id='web' class='systemd' type='web'><operations><op id='m' name='monitor' interval='5s'/></operations>\
    </primitive></resources><constraints/></configuration><status>\
    <node_state id='1' uname='a' in_ccm='true' crmd='online' join='member' expected='member'/>\
    <node_state id='2' uname='b' in_ccm='true' crmd='online' join='member' expected='member'/></status></cib>";

fn session() -> (Session, NamedTempFile) {
    let file = NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), CIB).expect("a writable file");
    let access = Box::new(FileAccess::new(file.path().into()));
    let mut session = Session::new(access, Box::new(Installed::new(&[])), Options::default());
    session.printer.captured = Some(String::new());
    session.interactive = true;
    (session, file)
}

/// Whether the command succeeds, and its output.
fn run(session: &mut Session, text: &str) -> (bool, String) {
    let source = Rc::new(Source { name: None, text: text.into() });
    let outcome = session.execute(&words(text, 0).unwrap_or_default(), &source);
    let succeeds = outcome.map_err(|failure| session.report(failure, None)).is_ok();
    (succeeds, session.printer.captured.replace(String::new()).unwrap_or_default())
}

#[test]
fn a_finding_or_bad_input_fails_the_command() {
    let (mut session, file) = session();
    let not_a_conf = format!("assess --conf {}", file.path().display());
    for (command, succeeds, text) in [
        ("assess web --fence-time=2s", true, "No single point of failure"),
        ("assess --depth 2", false, "a fails and b fails"),
        ("assess --depth", false, "--depth requires a value"),
        ("assess --fence-time soon", false, "not 'soon'"),
        ("assess --cib /nonexistent", false, "/nonexistent"),
        ("assess nothing", false, "nothing is not a configured service"),
        (&not_a_conf, false, "ERROR"),
    ] {
        let result = run(&mut session, command);
        assert!(result.0 == succeeds && result.1.contains(text), "{command}: {result:?}");
    }
}

#[test]
fn a_script_without_nodes_is_assessed() {
    let (mut session, _file) = session();
    let script = NamedTempFile::new().expect("a file");
    let text = "configure\nproperty stonith-enabled=false no-quorum-policy=ignore\nprimitive ip ocf:x:ip\ngroup web ip\n\
                primitive app ocf:x:app op monitor interval=5s\nmodgroup web add app\nlocation l web 50: east\ncommit\n";
    let mut assess = |text: &str| {
        std::fs::write(script.path(), text).expect("a writable file");
        run(&mut session, &format!("assess --all --cib {}", script.path().display())).1
    };
    let report = assess(text);
    for line in ["(1 service,", "web moves to node1", "app fails on east", "they are east, node1."]
    {
        assert!(report.contains(line), "{line}: {report}");
    }
    for wrong in ["modgroup web add absent", "cluster stop"] {
        assert!(assess(&format!("{text}{wrong}\n")).contains("was not loaded"), "{wrong}");
    }
}

#[test]
fn a_commit_warns_of_a_new_single_point_of_failure_or_says_that_it_has_not_checked() {
    let (mut session, _file) = session();
    session.options.force = true;
    run(&mut session, "configure");
    run(&mut session, "location not-b web -inf: b");
    let warning = "new single point of failure: a fails: web stays down";
    for (budget, text) in
        [(Duration::from_secs(600), warning), (Duration::ZERO, "not checked in time")]
    {
        let Ok(messages) = commit::check(&session, budget) else { panic!("the check has failed") };
        messages.iter().for_each(|message| session.printer.say(message));
        let output = session.printer.captured.replace(String::new()).unwrap_or_default();
        assert!(output.contains(text), "{output}");
    }
    let (succeeds, output) = run(&mut session, "commit");
    assert!(
        succeeds && (output.contains(warning) || output.contains("not checked in time")),
        "{output}"
    );
}
