//! What the executable prints, and output that cannot be written.

use std::fs::File;
use std::process::{Command, Output, Stdio};

const CIB: &str = "<cib validate-with='pacemaker-3.9' epoch='1' num_updates='0' admin_epoch='0'><configuration>\
    <crm_config/><nodes><node id='1' uname='n1'/></nodes><resources/><constraints/></configuration><status/></cib>";
const COMMANDS: [[&str; 2]; 2] = [["configure", "show"], ["cibadmin", "--query"]];

fn run(command: &[&str], stdout: impl Into<Stdio>) -> Output {
    let home = tempfile::tempdir().unwrap();
    let cib = home.path().join("cib.xml");
    std::fs::write(&cib, CIB).unwrap();

    let mut crm = Command::new(env!("CARGO_BIN_EXE_crm"));
    crm.args(command).env_clear().env("HOME", home.path()).env("CIB_file", cib);
    crm.stdin(Stdio::null()).stdout(stdout).output().unwrap()
}

#[test]
fn a_full_disk_fails_the_command() {
    for command in COMMANDS {
        let output = run(&command, File::options().write(true).open("/dev/full").unwrap());

        let message = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{command:?}: {message}");
        assert!(message.contains("the output is incomplete"), "{command:?}: {message}");
    }
}

#[test]
fn a_reader_may_leave_early() {
    for command in COMMANDS {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);

        let output = run(&command, writer);
        assert!(output.status.success(), "{command:?}: {output:?}");
    }
}

#[test]
fn the_built_in_agents_are_completed() {
    let output = run(&["complete", "bash", "crm ra info ocf:crm:IPa"], Stdio::piped());

    assert!(String::from_utf8_lossy(&output.stdout).contains("IPaddr2"), "{output:?}");
}
