//! The prompt, through a real pseudo-terminal.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use crm_tests::terminal::{READING, Terminal};
use libtest_mimic::Failed;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// An agent that only describes itself.
const DUMMY: &str = r#"#!/bin/sh
cat <<'END'
<resource-agent name="Dummy"><parameters>
<parameter name="state"><shortdesc lang="en">State file</shortdesc><content type="string"/></parameter>
<parameter name="op_sleep"><shortdesc lang="en">Operation sleep duration</shortdesc><content type="string" default="0"/></parameter>
</parameters><actions>
<action name="start" timeout="20s"/><action name="stop" timeout="20s"/><action name="monitor" timeout="20s" interval="10s"/>
</actions></resource-agent>
END
"#;

const CIB: &str = "<cib validate-with=\"pacemaker-3.9\" epoch=\"1\" num_updates=\"0\" admin_epoch=\"0\">\
<configuration><crm_config><cluster_property_set id=\"cib-bootstrap-options\"><nvpair id=\"x\" \
name=\"stonith-enabled\" value=\"false\"/></cluster_property_set></crm_config><nodes><node id=\"1\" \
uname=\"node1\"/></nodes><resources/><constraints/></configuration><status/></cib>";

/// A shell on a file of its own.
struct Session {
    t: Terminal,
    directory: tempfile::TempDir,
}

impl Session {
    fn open() -> Result<Session, Failed> {
        let directory = tempfile::tempdir()?;
        let home = directory.path();
        std::fs::write(home.join("cib.xml"), CIB)?;
        let provider = home.join("resource.d/pacemaker");
        std::fs::create_dir_all(&provider)?;
        std::fs::write(provider.join("Dummy"), DUMMY)?;
        std::fs::set_permissions(provider.join("Dummy"), std::fs::Permissions::from_mode(0o755))?;
        let mut command = Command::new(env!("CARGO_BIN_EXE_crm"));
        command
            .env("CIB_file", home.join("cib.xml"))
            .env("EDITOR", home.join("editor"))
            .env("HOME", home)
            .env("OCF_ROOT", home)
            .env("XDG_CACHE_HOME", home.join("cache"))
            .env("XDG_CONFIG_HOME", home.join("config"));
        Ok(Session { t: Terminal::start(command)?, directory })
    }

    /// A shell that is in `configure` already.
    fn configure() -> Result<Session, Failed> {
        let mut session = Session::open()?;
        session.t.prompt("# ")?;
        session.t.line("configure")?;
        session.t.prompt("configure# ")?;
        Ok(session)
    }

    fn cib(&self) -> Result<String, Failed> {
        Ok(std::fs::read_to_string(self.directory.path().join("cib.xml"))?)
    }

    fn file(&self, name: &str) -> Result<String, Failed> {
        Ok(std::fs::read_to_string(self.directory.path().join(name))?)
    }

    /// What $EDITOR is: a script that gets the file as its argument and its place as `$home`.
    fn editor(&self, script: &str) -> Result<(), Failed> {
        let path = self.directory.path().join("editor");
        let home = self.directory.path().display();
        std::fs::write(&path, format!("#!/bin/sh\nhome={home}\n{script}\n"))?;
        Ok(std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755))?)
    }
}

#[test]
fn a_session_edits_and_commits() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    let t = &mut s.t;
    t.line("property cluster-name=one")?;
    t.prompt("configure*1# ")?;
    t.line("commit")?;
    t.expect("cluster-name=one")?;
    t.prompt("configure# ")?;
    if !s.cib()?.contains("cluster-name") {
        return Err("nothing was written".into());
    }
    let t = &mut s.t;
    t.line("property no-quorum-polic=stop")?;
    t.expect("did you mean 'no-quorum-policy'")?;
    t.prompt("configure*1# ")?;
    t.line("quit")?;
    t.expect("Commit them")?;
    t.press("n\r")?;
    t.leave()
}

#[test]
fn completion_follows_the_grammar() -> Result<(), Failed> {
    let mut s = Session::open()?;
    let t = &mut s.t;
    t.prompt("# ")?;
    t.press("configure prop\t")?;
    t.expect("property")?;
    t.press("no-quorum-policy=fr\t\r")?;
    t.expect("+ \tno-quorum-policy=freeze")?;
    t.prompt("# ")?;
    t.press("\x04")?;
    t.leave()
}

#[test]
fn interrupt_keeps_what_is_not_committed() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    let t = &mut s.t;
    t.line("property cluster-name=two")?;
    t.prompt("configure*1# ")?;
    t.press("garbage\x03")?;
    t.expect("1 change is not committed")?;
    t.prompt("configure*1# ")?;
    t.line("commit")?;
    t.prompt("configure# ")?;
    t.press("\x04")?;
    t.leave()
}

#[test]
fn a_backslash_continues_the_line() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    let t = &mut s.t;
    t.press("property \\\r")?;
    t.line("cluster-name=three")?;
    t.prompt("configure*1# ")?;
    t.line("commit")?;
    t.prompt("configure# ")?;
    t.line("quit")?;
    t.leave()
}

#[test]
fn completion_lists_what_can_stand_there() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    let t = &mut s.t;
    t.press("location l1 nothing \x15order o Man\t")?;
    t.expect("Mandatory:")?;
    t.press("\x15property no-\t\t")?;
    t.expect("no-quorum-policy=")?;
    t.press("\x15s\t\t")?;
    for name in ["schema", "simulate"] {
        t.expect(name)?;
    }
    t.press("\x15quit\r")?;
    t.leave()
}

/// The editor breaks the text, then looks at what it gets back, and mends it.
#[test]
fn an_edit_that_is_wrong_is_opened_again_with_the_faults() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    s.editor(
        "cp \"$1\" \"$home/seen\"\n\
         if grep -q '^#!' \"$1\"; then sed -i s/no-quorum-polic=/no-quorum-policy=/ \"$1\"\n\
         else echo 'property no-quorum-polic=stop' >> \"$1\"; echo 'locatin x' >> \"$1\"; fi\n\
         [ -e \"$home/mended\" ] && sed -i '/^locatin/d' \"$1\"; touch \"$home/mended\"",
    )?;
    let t = &mut s.t;
    t.line("edit")?;
    t.expect("locatin")?;
    t.expect("Edit again (y/n)?")?;
    t.press("y\r")?;
    t.prompt("configure*1# ")?;
    let seen = s.file("seen")?;
    let faults: Vec<&str> = seen.lines().take_while(|l| l.starts_with("#! ")).collect();
    let said = |what: &str| faults.iter().any(|l| l.contains(what));
    if !said("locatin") || !said("location") || !seen.contains("\nlocatin x\n") {
        return Err(format!("the editor was shown: {seen}").into());
    }
    let t = &mut s.t;
    t.line("commit")?;
    t.prompt("configure# ")?;
    let cib = s.cib()?;
    if !cib.contains("no-quorum-policy") || cib.contains("locatin") {
        return Err(cib.into());
    }
    s.t.line("quit")?;
    s.t.leave()
}

#[test]
fn an_edit_can_be_given_up() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    s.editor("echo 'locatin x' >> \"$1\"")?;
    let t = &mut s.t;
    t.line("edit")?;
    t.expect("Edit again (y/n)?")?;
    t.press("n\r")?;
    t.prompt("configure# ")?;
    s.editor("exit 3")?;
    let t = &mut s.t;
    t.line("edit")?;
    t.expect("nothing was changed")?;
    t.prompt("configure# ")?;
    t.line("quit")?;
    t.leave()
}

/// Sends what Ctrl-C sends to the program at the front of a terminal.
fn press_interrupt(t: &Terminal) -> Result<(), Failed> {
    Ok(kill(Pid::from_raw(t.pid()), Signal::SIGINT)?)
}

#[test]
fn an_interrupt_while_a_line_runs_keeps_what_is_not_committed() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    s.editor("echo > \"$home/open\"; while [ ! -e \"$home/close\" ]; do sleep 0.1; done")?;
    let t = &mut s.t;
    t.line("property cluster-name=four")?;
    t.prompt("configure*1# ")?;
    t.line("edit")?;
    let (open, close) = (s.directory.path().join("open"), s.directory.path().join("close"));
    while !open.exists() {
        std::thread::yield_now();
    }
    press_interrupt(&s.t)?;
    press_interrupt(&s.t)?;
    std::fs::write(close, "")?;
    let t = &mut s.t;
    t.expect("1 change is not committed")?;
    t.prompt("configure*1# ")?;
    t.line("commit")?;
    t.prompt("configure# ")?;
    t.line("quit")?;
    t.leave()
}

#[test]
fn an_interrupt_answers_a_question_with_no() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    let t = &mut s.t;
    t.line("property cluster-name=five")?;
    t.prompt("configure*1# ")?;
    t.line("refresh")?;
    t.expect("All changes will be dropped. Continue (y/n)? ")?;
    press_interrupt(t)?;
    t.expect("1 change is not committed")?;
    t.expect(READING)?;
    t.press("\x04")?;
    t.expect("Commit them (y/n)? ")?;
    t.press("y\r")?;
    t.leave()?;
    if s.cib()?.contains("five") { Ok(()) } else { Err("it was not committed".into()) }
}

#[test]
fn an_interrupt_at_the_last_question_keeps_everything() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    let t = &mut s.t;
    t.line("property cluster-name=six")?;
    t.prompt("configure*1# ")?;
    for leave in ["quit\r", "\x04"] {
        t.press(leave)?;
        t.expect("Commit them (y/n)? ")?;
        press_interrupt(t)?;
        t.prompt("configure*1# ")?;
    }
    t.line("commit")?;
    t.prompt("configure# ")?;
    t.line("quit")?;
    t.leave()?;
    if s.cib()?.contains("six") { Ok(()) } else { Err("it was not committed".into()) }
}

#[test]
fn completion_tells_of_an_agents_parameters() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    let t = &mut s.t;
    t.press("primitive p ocf:pace\tDum\t")?;
    t.expect("ocf:pacemaker:")?;
    t.expect("Dummy")?;
    // Names with kind, default and what they are for.
    t.press(" params \t\t")?;
    t.expect("op_sleep=")?;
    t.expect("string [0] Operation sleep duration")?;
    t.press("sta\t\x01\x0b")?;
    t.expect("state=")?;
    t.press("primitive p ocf:pacemaker:Dummy op mon\t timeo\t\t")?;
    t.expect("monitor")?;
    t.expect("timeout=20s")?;
    t.press("\r")?;
    t.prompt("configure*1# ")?;
    t.line("up")?;
    t.expect("Commit them")?;
    t.press("y\r")?;
    t.prompt("# ")?;
    // Of a resource that is there.
    t.press("resource param p set op_\t\x01\x0b")?;
    t.expect("op_sleep")?;
    t.line("quit")?;
    t.leave()
}

#[test]
fn completion_knows_nodes_roles_operations_and_scores() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    let t = &mut s.t;
    t.line("xml '<primitive id=\"vip\" class=\"lsb\" type=\"x\"/>'")?;
    t.prompt("configure*1# ")?;
    for (typed, completed) in [
        ("location l vi\t", "vip"),
        ("location l vip -in\t", "-inf:"),
        ("location l vip inf: no\t", "node1"),
        ("colocation c inf: vip:Promo\t", "vip:Promoted"),
        ("order o Seri\t", "Serialize:"),
        ("order o Serialize: vip:pro\t", "vip:promote"),
        ("primitive q lsb:x op moni\t", "monitor"),
        ("primitive q lsb:x meta target-r\t", "target-role="),
        ("property stonith-ena\t", "stonith-enabled="),
    ] {
        t.press("\x01\x0b")?;
        t.press(typed)?;
        t.expect(completed)?;
    }
    t.press("\x01\x0bup\r")?;
    t.expect("Commit them")?;
    t.press("n\r")?;
    t.expect(READING)?;
    t.line("quit")?;
    t.leave()
}

#[test]
fn a_hint_says_how_a_command_goes_on() -> Result<(), Failed> {
    let mut s = Session::open()?;
    let t = &mut s.t;
    t.prompt("# ")?;
    t.press("resource stop ")?;
    t.expect("<rsc> [<rsc> ...]")?;
    t.press("\x01\x0bquit\r")?;
    t.leave()
}

#[test]
fn lines_are_kept_for_the_next_time_but_no_secrets() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    let t = &mut s.t;
    t.line("property cluster-name=seven")?;
    t.prompt("configure*1# ")?;
    t.line("primitive p lsb:x params passwd=hush")?;
    t.prompt("configure*2# ")?;
    // The line before the last one: that with the password is not there.
    t.press("\x1b[A")?;
    t.expect("property cluster-name=seven")?;
    t.press("\x01\x0bquit\r")?;
    t.expect("Commit them")?;
    t.press("n\r")?;
    t.leave()?;
    let kept = s.file("cache/crm/history")?;
    if kept.contains("cluster-name=seven") && !kept.contains("hush") {
        Ok(())
    } else {
        Err(kept.into())
    }
}

/// As from somebody who types ahead, or pastes into a terminal that does not mark it.
#[test]
fn lines_that_come_at_once_are_all_carried_out() -> Result<(), Failed> {
    let mut s = Session::open()?;
    s.t.prompt("# ")?;
    s.t.press("node show\rconfigure\rshow type:node\rend\rquit\r")?;
    s.t.expect("node1(1): member")?;
    s.t.expect("node 1: node1")?;
    s.t.leave()
}

#[test]
fn the_prompt_counts_what_is_not_committed() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    let t = &mut s.t;
    for (line, prompt) in [
        ("property cluster-name=x", "configure*1# "),
        ("primitive a lsb:x", "configure*2# "),
        ("primitive b lsb:x", "configure*3# "),
        ("group g a b", "configure*4# "),
        ("delete g a b", "configure*1# "),
        ("property cluster-name=y", "configure*1# "),
    ] {
        t.line(line)?;
        t.prompt(prompt)?;
    }
    t.line("refresh")?;
    t.expect("Continue (y/n)? ")?;
    t.press("y\r")?;
    t.prompt("configure# ")?;
    t.line("quit")?;
    t.leave()
}

#[test]
fn a_repeated_mistake_is_reported_again() -> Result<(), Failed> {
    let mut session = Session::configure()?;

    for _ in 0..2 {
        session.t.line("show nothing")?;
        session.t.expect("does not exist")?;
        session.t.prompt("configure# ")?;
    }
    session.t.line("quit")?;
    session.t.leave()
}

#[test]
fn uncommitted_changes_follow_into_a_copy_and_are_committed_with_it() -> Result<(), Failed> {
    let mut session = Session::configure()?;
    session.t.line("property cluster-name=staged")?;
    session.t.prompt("configure*1# ")?;

    session.t.line("cib new copy")?;
    session.t.prompt("configure*1# ")?;
    assert!(!session.cib()?.contains("staged"));

    session.t.line("cib commit copy")?;
    session.t.expect("Commit them (y/n)? ")?;
    session.t.press("y\r")?;
    session.t.prompt("configure# ")?;
    assert!(session.cib()?.contains("staged"));
    session.t.line("quit")?;
    session.t.leave()
}

/// The pager of this test marks what goes through it.
#[test]
fn long_output_goes_through_the_pager() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    let t = &mut s.t;
    t.line("up")?;
    t.prompt("# ")?;
    t.line("options pager 'sed s/^/paged:/'")?;
    t.prompt("# ")?;
    t.line("help")?;
    t.expect("crm: the cluster shell")?;
    t.prompt("# ")?;
    t.line("help topics")?;
    t.expect("paged:configure")?;
    t.prompt("# ")?;
    t.line("options pager false")?;
    t.prompt("# ")?;
    t.line("help topics")?;
    t.expect("the pager 'false' failed")?;
    t.expect("Help is available for")?;
    t.prompt("# ")?;
    t.line("quit")?;
    t.leave()
}

#[test]
fn members_are_asked_for_before_they_follow() -> Result<(), Failed> {
    let mut s = Session::configure()?;
    let t = &mut s.t;
    for (line, prompt) in [
        ("primitive a lsb:x meta target-role=Started", "configure*1# "),
        ("primitive b lsb:x", "configure*2# "),
        ("group g a b", "configure*3# "),
        ("commit force", "configure# "),
    ] {
        t.line(line)?;
        t.prompt(prompt)?;
    }
    t.line("up")?;
    t.prompt("# ")?;
    t.line("resource stop g")?;
    t.expect("a has a target-role of its own. Let it follow g (Stopped) (y/n)? ")?;
    t.press("n\r")?;
    t.prompt("# ")?;
    let cib = s.cib()?;
    if !cib.contains("value=\"Started\"") || !cib.contains("value=\"Stopped\"") {
        return Err(cib.into());
    }
    s.t.line("quit")?;
    s.t.leave()
}
