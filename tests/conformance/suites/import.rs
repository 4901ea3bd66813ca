//! `crm import` on the collected configurations of keepalived, heartbeat and RHCS: each is imported, passes `verify`,
//! and is placed by the scheduler where the original would run it, before and after the loss of a node.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crm_tests::harness::Test;
use crm_tests::skip;
use libtest_mimic::Failed;

use crate::CRM;

/// A set of files, and for its services `RESOURCE BEFORE AFTER`, where the node BEFORE is lost. `-` is nowhere, and
/// `*` is any one node. A single keepalived.conf is imported as the file of n1, whose peer is not known.
const EXPECTED: &[(&str, &str)] = &[
    ("keepalived/containers", "VI_1 n1 n2"),
    ("keepalived/dns-lvs", "pihole n1 -"),
    ("keepalived/dual-master-routes", "lb223 n1 n2, lb224 n2 n1"),
    // The check that only n1 has adds 2.
    ("keepalived/equal-priorities", "VRRP1 n1 n2"),
    ("keepalived/gateway-vmac-group", "G1 n1 -"),
    ("keepalived/haproxy-classic", "VI_1 n1 n2"),
    ("keepalived/haproxy-course", "VI_1 n1 n2"),
    ("keepalived/kubernetes-api", "VI_1 n2 n1"),
    ("keepalived/lvs-nopreempt", "lb94 n1 -"),
    ("keepalived/lvs-remarks-in-values", "VI_1 n1 -"),
    ("keepalived/lvs-web-and-mysql", "VI_1 n1 n2, VI_2 n1 n2"),
    ("keepalived/mysql-notify", "MySQL_HA n1 n2"),
    ("keepalived/mysql-single", "VI_1 n1 -"),
    ("keepalived/nginx-single", "VI_1 n1 -"),
    ("keepalived/nginx-unicast", "VI_1 n1 n2"),
    ("keepalived/plain-unicast", "VI_1 n1 n2"),
    ("keepalived/postgres-owner", "VI_1 n1 n2"),
    ("keepalived/preempt-delay-routes", "host253 n1 n2"),
    ("keepalived/storage-uneven", "vrrp_lizardfs_master_failover n1 n2"),
    ("keepalived/three-proxies", "PXC n1 *"),
    ("heartbeat1/bare-address", "ip-192.168.32.66 k8s-etcd1 k8s-etcd2"),
    (
        "heartbeat1/bsd-two-lines",
        "ip-10.0.2.17 ha1.example.com ha2.example.com, ip-203.0.113.4 ha1.example.com ha2.example.com",
    ),
    ("heartbeat1/dotted-netmask", "ip-192.168.88.140 node1 node2"),
    ("heartbeat1/double-slash", "master-redis cache1 cache2"),
    ("heartbeat1/files-differ", "ip-192.168.148.10 node1 node2"),
    ("heartbeat1/mysql-drbd-mail", "mysql db-drbd-1 db-drbd-2"),
    ("heartbeat1/own-scripts", "arp_check host41 host42"),
    ("heartbeat1/two-groups-drbd", "tomcat node1 node2, fs-data node1 node2"),
    ("heartbeat2/legacy-class", "rsc_node3 node3 *, rsc_node7 node7 *, group-1 * *"),
    ("heartbeat2/postgres-drbd", "grp_pgsql_mirror db2.example.org db1"),
    ("heartbeat2/two-web-groups", "group_1 web1 web2, group_11 web2 web1"),
    ("heartbeat2/xen-clones", "sles10 node1 node2"),
    // It has autostart="0".
    ("rhcs/apache-gfs2", "webby - -"),
    ("rhcs/brokers", "qpidd-primary-service * *"),
    ("rhcs/cman-with-pacemaker", ""),
    ("rhcs/fence-levels", ""),
    ("rhcs/nfs-and-vm", "nfs1 * *, nfs2 * *, the-vm * *"),
    ("rhcs/nfs-uneven-votes", "oracle * *, test9 * *, blueonly - -"),
    ("rhcs/order-of-children", "test1 * -, test2 * -"),
    ("rhcs/quorum-disk", "mm * *"),
    ("rhcs/rhel4-manual-fence", "clusterdev * *"),
];

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    let files = || skip::data("import/files");
    let set = |&(name, places): &(&'static str, &'static str)| {
        Test::needing(name, files, move |root| placed(&root.join(name), places))
    };
    let mut tests: Vec<_> = EXPECTED.iter().map(set).collect();
    tests.push(Test::needing("what heartbeat refused is refused", files, |root| refusal(&root)));
    tests.push(Test::needing("the orders of rgmanager", files, |root| orders(&root)));
    tests
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

fn import(set: &Path, output: &Path) -> Result<Output, Failed> {
    let mut files: Vec<_> = fs::read_dir(set)?.flatten().map(|entry| entry.path()).collect();
    files.retain(|file| file.extension().is_none_or(|it| it != "txt"));
    files.sort();
    let mut command = Command::new(CRM);
    command.arg("import").env_remove("NODES").arg("--output").arg(output);
    for file in files {
        let host = file
            .file_stem()
            .and_then(|stem| stem.to_str())
            .filter(|stem| matches!(*stem, "n1" | "n2" | "n3"));
        command.arg(format!(
            "{}{}",
            host.map_or(String::new(), |host| format!("{host}=")),
            file.display()
        ));
    }
    Ok(command.output()?)
}

/// An imported configuration in a file, with all nodes online.
struct Simulation {
    directory: tempfile::TempDir,
}

impl Simulation {
    fn new(set: &Path) -> Result<Self, Failed> {
        let own = Self { directory: tempfile::tempdir()? };
        let imported = import(set, own.directory.path())?;
        if !imported.status.success() {
            return Err(text(&imported).into());
        }
        let conf = fs::read_to_string(own.file("cluster.conf"))?;
        let configuration = fs::read_to_string(own.file("configuration.crm"))?;
        let (mut nodes, mut status) = (String::new(), String::new());
        for (id, name) in
            (1..).zip(conf.lines().filter_map(|line| line.trim().strip_prefix("name: ")))
        {
            nodes += &format!("<node id='{id}' uname='{name}'/>");
            let pair = |(key, value): (String, u32)| {
                format!("<nvpair id='s{id}-{key}' name='{key}' value='{value}'/>")
            };
            let pairs: String = attributes(&configuration, name).into_iter().map(pair).collect();
            status += &format!(
                "<node_state id='{id}' uname='{name}' in_ccm='true' crmd='online' join='member' expected='member'>\
                 <transient_attributes id='{id}'><instance_attributes id='s{id}'>{pairs}</instance_attributes>\
                 </transient_attributes></node_state>"
            );
        }
        let root = "cib validate-with='pacemaker-3.9' admin_epoch='0' epoch='0' num_updates='0' have-quorum='1' dc-uuid='1'";
        let sections = format!("<crm_config/><nodes>{nodes}</nodes><resources/><constraints/>");
        fs::write(
            own.file("cib.xml"),
            format!(
                "<{root}><configuration>{sections}</configuration><status>{status}</status></cib>"
            ),
        )?;
        // The files name init scripts and fence agents that this machine need not have. One that it has finds a misspelled
        // parameter in `rhcs/nfs-uneven-votes`.
        let loaded = text(&own.crm(&["-F", "configure", "load", "update", "configuration.crm"])?)
            + &text(&own.crm(&["verify"])?);
        let is_tolerated = |line: &&str| {
            let is_misspelled = set.ends_with("nfs-uneven-votes") && line.contains("fence-wti:");
            is_misspelled || (line.contains("no such resource agent") && !line.contains("ocf:crm:"))
        };
        let errors: Vec<_> = loaded
            .lines()
            .filter(|line| line.starts_with("ERROR"))
            .filter(|line| !is_tolerated(line))
            .collect();
        if errors.is_empty() { Ok(own) } else { Err(errors.join("\n").into()) }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn crm(&self, arguments: &[&str]) -> Result<Output, Failed> {
        let mut command = Command::new(CRM);
        Ok(command
            .args(arguments)
            .current_dir(self.directory.path())
            .env("CIB_file", self.file("cib.xml"))
            .output()?)
    }

    /// Runs a transition from one file to another, and returns what the simulator prints.
    fn run(&self, from: &str, to: &str, events: &[&str]) -> Result<String, Failed> {
        let output = self.crm(&[&["crm_simulate", "-S", "-x", from, "-O", to], events].concat())?;
        if output.status.success() { Ok(text(&output)) } else { Err(text(&output).into()) }
    }

    fn place(&self, file: &str, resource: &str) -> Result<String, Failed> {
        let mut command = Command::new(CRM);
        command
            .args(["crm_resource", "--locate", "-Q", "-r", resource])
            .env("CIB_file", self.file(file));
        let output = command.output()?;
        if !output.status.success() {
            return Err(text(&output).into());
        }
        Ok(String::from_utf8_lossy(&output.stdout)
            .split_whitespace()
            .next()
            .unwrap_or("-")
            .to_owned())
    }
}

/// What the agents would publish on a node where every check passes.
fn attributes(configuration: &str, node: &str) -> Vec<(String, u32)> {
    let mut found = Vec::new();
    for statement in configuration
        .replace("\\\n", " ")
        .lines()
        .filter_map(|line| line.strip_prefix("primitive "))
    {
        let mut sets = statement.split("rule #uname eq ");
        let (common, own) = (
            sets.next().unwrap_or_default(),
            sets.find(|set| set.split_whitespace().next() == Some(node)),
        );
        let value = |name: &str| {
            let rest = own
                .into_iter()
                .chain([common])
                .find_map(|set| Some(set.split_once(&format!("{name}="))?.1))?;
            rest.strip_prefix('"')
                .map_or_else(|| rest.split_whitespace().next(), |quoted| quoted.split('"').next())
        };
        let id = statement.split(' ').next().unwrap_or_default();
        if let (Some(attribute), Some(priority)) =
            (value("attribute"), value("priority").and_then(|it| it.parse::<u32>().ok()))
        {
            let weights = value("track")
                .unwrap_or_default()
                .split(' ')
                .filter_map(|it| it.split_once('=')?.1.parse::<u32>().ok());
            found.push((
                attribute.to_owned(),
                (priority + weights.sum::<u32>()).min(priority.max(254)) * 1000,
            ));
        } else if statement.contains("ocf:crm:drbd") {
            found.extend(
                ["", ":0", ":1"].map(|instance| (format!("master-{id}{instance}"), 10_000)),
            );
        }
    }
    found
}

fn placed(set: &Path, places: &str) -> Result<(), Failed> {
    let simulation = Simulation::new(set)?;
    // A promotion, and what depends on it, can take a second transition.
    simulation.run("cib.xml", "started.xml", &[])?;
    simulation.run("started.xml", "before.xml", &[])?;
    for expected in places.split(", ").filter(|it| !it.is_empty()) {
        let [resource, before, after] = expected.split(' ').collect::<Vec<_>>()[..] else {
            return Err(expected.into());
        };
        let first = simulation.place("before.xml", resource)?;
        let mut second = first.clone();
        if first != "-" {
            simulation.run("before.xml", "lost.xml", &["--node-fail", &first])?;
            simulation.run("lost.xml", "after.xml", &[])?;
            second = simulation.place("after.xml", resource)?;
        }
        let fits = |wanted: &str, found: &str| wanted == found || (wanted == "*" && found != "-");
        if !fits(before, &first) || !fits(after, &second) || (first == second && first != "-") {
            return Err(
                format!("expected {expected}, but it is on {first} and then on {second}").into()
            );
        }
    }
    Ok(())
}

fn refusal(root: &Path) -> Result<(), Failed> {
    let output = import(&root.join("heartbeat1/apache"), tempfile::tempdir()?.path())?;
    let is_explained = text(&output).contains("haresources:1: \"web0\" is not a node");
    if !output.status.success() && is_explained { Ok(()) } else { Err(text(&output).into()) }
}

/// The scheduler starts and stops the resources of each service in the order that rgmanager's own test records.
fn orders(root: &Path) -> Result<(), Failed> {
    let set = root.join("rhcs/order-of-children");
    let simulation = Simulation::new(&set)?;
    let shown = text(&simulation.crm(&["configure", "show"])?).replace("\\\n", " ");
    let starts = simulation.run("cib.xml", "cib.xml", &[])?;
    simulation.crm(&["-F", "configure", "property", "stop-all-resources=true"])?;
    let stops = simulation.run("cib.xml", "stopped.xml", &[])?;
    for (action, transition) in [("start", starts), ("stop", stops)] {
        let recorded = fs::read_to_string(set.join(format!("{action}.txt")))?;
        for (service, lines) in ["test1", "test2"].into_iter().zip(recorded.split("complete")) {
            // These two types only pass settings on.
            let steps = lines.lines().filter_map(|line| line.split_once("] ")?.1.split_once(':'));
            let wanted: Vec<_> = steps
                .filter(|(kind, _)| !["service", "nfsexport"].contains(kind))
                .map(|(_, name)| name.replace(' ', "_"))
                .collect();
            let group = shown
                .lines()
                .find(|line| line.starts_with(&format!("group {service} ")))
                .ok_or("no group")?;
            let done = transition
                .lines()
                .filter_map(|line| line.split_once("Resource action:"))
                .map(|(_, rest)| rest.split_whitespace().collect::<Vec<_>>());
            let found: Vec<_> = done
                .filter(|words| {
                    words[1] == action && group.split_whitespace().any(|id| id == words[0])
                })
                .map(|words| words[0])
                .collect();
            if wanted.is_empty()
                || wanted.len() != found.len()
                || !wanted.iter().zip(&found).all(|(name, id)| id.contains(name))
            {
                return Err(
                    format!("{action} of {service}: expected {wanted:?}, found {found:?}").into()
                );
            }
        }
    }
    Ok(())
}
