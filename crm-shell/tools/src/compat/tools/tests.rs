//! The tables of commands are complete, and every command reads the options that it declares to use.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};
use std::time::Duration;

use crm_api::proto;
use crm_client::access::{Access, FileAccess, Result};
use crm_core::cib::Element;

use super::*;
use crate::compat::console::Collected;
use crate::compat::options::commands::audit::take_read;

/// Each tool, the value for those of its commands that need one, and lines that lead its commands to all their options.
const SAMPLES: &[(&Tool, &str, &[&str])] = &[
    (&admin::CRM_NODE, "n1", &[""]),
    (&admin::CRMADMIN, "n1", &[""]),
    (&attrd::ATTRD_UPDATER, "1", &["-n a -N n1 -d 1", "-N n1"]),
    (&attribute::CRM_ATTRIBUTE, "cluster", &["-n a -N n1"]),
    (&attribute::CRM_MASTER, "1", &["-r a -N n1"]),
    (&attribute::CRM_STANDBY, "on", &["-N n1"]),
    (&cibadmin::CIBADMIN, "", &["-f", "-A //node", "-f -X <tags/>"]),
    (&cfgtool::CFGTOOL, "1", &[""]),
    (&cmapctl::CMAPCTL, "1", &[""]),
    (&keygen::KEYGEN, "", &["-k key"]),
    (&quorumtool::QUORUMTOOL, "0", &[""]),
    (&daemons::PACEMAKERD, "", &[""]),
    (&dates::CRM_RULE, "", &["-r r"]),
    (&dates::ISO8601, "", &["-d 2020-01-01"]),
    (&diff::CRM_DIFF, "", &["", "-u -O <a/> -N <a/>"]),
    (&error::CRM_ERROR, "", &["5"]),
    (&failcount::CRM_FAILCOUNT, "", &["-G -r a -N n1"]),
    (&fencing::STONITH_ADMIN, "1", &["-a fence_none -i 1"]),
    (&logger::HA_LOGGER, "", &["-D nowhere"]),
    (&resource::CRM_RESOURCE, "fencing", &["-r a -N n1 -v 1", "-r c -N n1", "--class none"]),
    (&secret::CIBSECRET, "", &["sync"]),
    (&shadow::CRM_SHADOW, "s", &["-f -b"]),
    (&ticket::CRM_TICKET, "a", &["-t t -s"]),
    (&verify::CRM_VERIFY, "none", &[""]),
];

const CIB: &str = "<cib validate-with='pacemaker-3.9' admin_epoch='0' epoch='1' num_updates='0'>\
    <configuration><crm_config/><nodes><node id='1' uname='n1'/></nodes><resources>\
    <primitive id='a' class='ocf' provider='none' type='none'/>\
    <clone id='c'><primitive id='b' class='ocf' provider='none' type='none'/></clone>\
    </resources><constraints/></configuration><status><node_state id='1' uname='n1'/></status></cib>";
const CLUSTER_CONF: &str = "totem {\ncluster_name: t\n}\nnodelist {\nnode {\nname: n1\nnodeid: 1\nring0_addr: 10.0.0.1\n}\n}\n";

/// A file that also has the state of a cluster of one node.
struct Lone(FileAccess);

macro_rules! forward {
    ($($name:ident($($argument:ident: $kind:ty),*) -> $result:ty;)*) => {
        $(fn $name(&mut self, $($argument: $kind),*) -> Result<$result> { self.0.$name($($argument),*) })*
    };
}

impl Access for Lone {
    fn is_live(&self) -> bool {
        false
    }

    fn state(&mut self, _: Option<Duration>) -> Result<proto::StateReply> {
        let member = proto::Member { id: 1, name: "n1".into(), online: true, ..Default::default() };
        Ok(proto::StateReply {
            local_node: "n1".into(),
            members: vec![member],
            ..Default::default()
        })
    }

    forward! {
        cib() -> Element;
        commit(base: &Element, new: &Element, command: &str) -> ();
        bump() -> ();
        update_attribute(update: &proto::AttributeUpdate) -> ();
        update_ticket(update: &proto::TicketUpdate) -> ();
        update_secret(update: &proto::SecretUpdate) -> ();
        cleanup(request: &proto::CleanupRequest) -> Vec<String>;
        fail(request: &proto::FailRequest) -> ();
        fence(request: &proto::FenceRequest) -> String;
        events(query: &proto::EventQuery) -> Vec<proto::Event>;
        inputs() -> proto::InputList;
        input(name: &str) -> Element;
        read_file(query: &proto::FileQuery) -> Vec<proto::FileCopy>;
        reload(request: &proto::ReloadRequest) -> Vec<proto::NodeReload>;
        shutdown(back_within: Option<Duration>) -> ();
    }
}

#[test]
fn every_command_declares_every_option() {
    let sampled: BTreeSet<&str> = SAMPLES.iter().map(|(tool, ..)| tool.name).collect();
    // The daemons take no options.
    let names = TOOLS.iter().map(|(name, _)| *name).filter(|name| !name.starts_with("pacemaker-"));
    assert_eq!(sampled, names.collect());
    for (tool, ..) in SAMPLES {
        assert_eq!(tool.commands.flaws(tool.groups), [""; 0], "{}", tool.name);
    }
}

/// The commands find their files through the environment, so this runs in a process and a directory of its own.
#[test]
fn every_command_reads_the_options_that_it_declares() {
    const INSIDE: &str = "CRM_TEST_INSIDE";
    if std::env::var_os(INSIDE).is_some() {
        let unread: Vec<String> = SAMPLES.iter().flat_map(unread_options).collect();
        return assert_eq!(unread, [""; 0]);
    }
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("cluster.conf"), CLUSTER_CONF).unwrap();
    let output = Command::new(std::env::current_exe().unwrap())
        .arg("every_command_reads_the_options_that_it_declares")
        .current_dir(&directory)
        .env_clear()
        .envs([(INSIDE, "1"), ("CRM_CONFIG", "cluster.conf")])
        .envs(
            ["CIB_shadow_dir", "CRM_STATE_DIR", "CRM_RUN_DIR"].map(|name| (name, directory.path())),
        )
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && report.contains("1 passed"), "{report}");
}

fn unread_options(&(tool, value, lines): &(&Tool, &str, &[&str])) -> Vec<String> {
    let mut unread = Vec::new();
    for (command, uses) in tool.commands.declared() {
        let mut options = tool.groups.iter().flat_map(|group| group.options);
        let chooser = options.find(|it| it.name == command).map(|it| match it.value {
            Value::Required(_) => format!("--{}={value}", it.long),
            _ => format!("--{}", it.long),
        });
        take_read();
        for line in lines {
            for file in ["cib.xml", "shadow.s"] {
                std::fs::write(file, CIB).unwrap();
            }
            let words = line.split_whitespace().map(String::from).chain(chooser.clone());
            let access = Box::new(Lone(FileAccess::new("cib.xml".into())));
            let from = Surroundings { access, carried: &[] };
            tool.run(&words.collect::<Vec<_>>(), &mut Collected::default(), from);
        }
        let read = take_read();
        let missing = uses.into_iter().filter(|name| !read.contains(*name));
        unread.extend(
            missing.map(|name| format!("{} --{command} does not read --{name}", tool.name)),
        );
    }
    unread
}
