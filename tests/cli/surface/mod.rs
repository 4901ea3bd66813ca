//! The released interface of the executable: its programs, their options and exit statuses, and the agents with
//! their parameters and actions. The suite `operations` does the same for the shell.
//!
//! `CRM_SURFACE_OF=PATH` examines another executable, such as that of an earlier release.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::snapshot::Surface;

const CIB: &str = "<cib validate-with='pacemaker-3.9' epoch='1' num_updates='0' admin_epoch='0'><configuration>\
    <crm_config/><nodes><node id='1' uname='n1'/></nodes><resources>\
    <primitive id='a' class='ocf' provider='crm' type='Dummy'/></resources><constraints/></configuration>\
    <status/></cib>";

/// Command lines whose exit status scripts depend on. They run on a file with the CIB above.
const ON_A_FILE: &[&str] = &[
    "status",
    "status simple",
    "--no-such-option",
    "-f no-such-file",
    "no-such-command",
    "configure show a",
    "configure show b",
    "configure verify",
    "resource locate b",
    "crm_mon -1",
    "crm_mon -s",
    "crm_mon --no-such-option",
    "crm_verify -L",
    "crm_attribute -G -n unset",
    "crm_attribute -G -n unset -d default",
    "crm_resource -r b --locate",
    "crm_resource -r a -g unset",
    "crm_resource -r a --move -N n9",
    "cibadmin -Q",
    "cibadmin -Q --xpath //none",
    "cibadmin -E",
    "cibadmin -C -o nodes -X <node/>",
    "crm_ticket -t none -G granted",
    "crm_simulate -x no-such-file",
    "agent crm Dummy no-such-action",
];

/// The same without a file and without a daemon.
const WITHOUT_A_CLUSTER: &[&str] = &[
    "status",
    "cluster health",
    "cluster status",
    "metrics",
    "crm_mon -1",
    "crm_mon -s",
    "cibadmin -Q",
    "crm_node -l",
    "crm_attribute -G -n unset",
];

/// An executable, and a directory that holds everything it may touch.
struct Program {
    path: PathBuf,
    directory: tempfile::TempDir,
}

impl Program {
    fn new() -> Program {
        let path = std::env::var_os("CRM_SURFACE_OF").unwrap_or(env!("CARGO_BIN_EXE_crm").into());
        Program { path: path.into(), directory: tempfile::tempdir().unwrap() }
    }

    /// The exit status and the output.
    fn run(&self, line: &str, on_file: bool) -> (i32, String) {
        let here = self.directory.path();
        let mut command = Command::new(&self.path);
        command.args(line.split(' ')).current_dir(here).env_clear().stdin(Stdio::null());
        command.envs(["HOME", "CRM_RUN_DIR", "CRM_STATE_DIR"].map(|name| (name, here)));
        command.envs(["CRM_CONFIG", "CRM_AUTHKEY"].map(|name| (name, here.join(name))));
        if on_file {
            std::fs::write(here.join("cib.xml"), CIB).unwrap();
            command.env("CIB_file", here.join("cib.xml"));
        }
        let output = command.output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.code().unwrap(), text)
    }

    /// The names under which the executable is installed, whatever else this machine has.
    fn names(&self) -> Vec<String> {
        let links = self.directory.path().join("links");
        std::fs::create_dir_all(&links).unwrap();
        assert_eq!(self.run("links --to crm links", false).0, 0);
        let names = std::fs::read_dir(links).unwrap().map(|link| link.unwrap().file_name());
        let mut names: Vec<String> = names.map(|name| name.into_string().unwrap()).collect();
        names.retain(|name| !matches!(&**name, "crm" | "sbd" | "corosync-qnetd"));
        names.extend(["sbd", "corosync-qnetd", "lvs"].map(String::from));
        names
    }
}

fn agents(program: &Program, surface: &mut Surface) {
    for agent in program.run("ra list ocf crm", true).1.split_whitespace() {
        let (status, xml) = program.run(&format!("agent crm {agent} meta-data"), false);
        // Other programs may have installed agents for this provider.
        let Some(description) = crm_core::cib::parse(&xml).ok().filter(|_| status == 0) else {
            continue;
        };
        for element in description.descendants() {
            if let ("parameter" | "action", Some(name)) = (element.name(), element.attr("name")) {
                surface.add(&format!("{} of {agent}", element.name()), name);
            }
        }
    }
}

#[test]
fn nothing_that_was_released_has_disappeared() {
    let (program, mut surface) = (Program::new(), Surface::default());
    // Prose may mention an option in passing; only the lists count.
    let listed = |help: &str| -> String {
        let lines = help.lines().map(str::trim_start).filter(|line| line.starts_with('-'));
        lines.filter_map(|line| line.split("  ").next()).collect::<Vec<_>>().join("\n")
    };
    surface.add_options("option crm", &listed(&program.run("--help", false).1));
    for name in program.names() {
        surface.add("program", &name);
        for option in ["--help", "--help-all"] {
            let help = program.run(&format!("{name} {option}"), false).1;
            surface.add_options(&format!("option {name}"), &listed(&help));
        }
    }
    for (lines, on_file) in [(ON_A_FILE, true), (WITHOUT_A_CLUSTER, false)] {
        let place = if on_file { "on a file" } else { "without a cluster" };
        for line in lines {
            surface
                .add(&format!("exit {place} of {line}"), &program.run(line, on_file).0.to_string());
        }
    }
    agents(&program, &mut surface);
    surface.check(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/surface/released.txt"));
}

#[test]
fn the_version_names_this_program_and_no_other_authors() {
    let program = Program::new();
    let own = format!("crm {}", env!("CARGO_PKG_VERSION"));
    assert_eq!(program.run("--version", false).1.trim(), own);
    for name in
        ["crm_mon", "crm_simulate", "cibadmin", "crm_resource", "crm_report", "stonith_admin"]
    {
        let text = program.run(&format!("{name} --version"), false).1;
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines.len() == 2 && lines[0].ends_with("Pacemaker 2.1.5"), "{name}: {text}");
        assert!(lines[1].starts_with(&own), "{name}: {text}");
    }
}
