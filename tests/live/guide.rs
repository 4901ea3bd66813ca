//! The guide (docs/guide) is true: its commands are carried out on a cluster of three nodes, page by page,
//! and print what the page says.
//!
//! A command that prints a line with `ERROR` there has to fail, and one with a `WARNING` may. With `--nocapture`,
//! `GUIDE_PRINT=1` shows what the commands print.
//!
//! `TOKEN` is the one-time token that was printed last, and addresses of the network 192.0.2.0/24, which is kept for
//! documents, are those of the hosts. `REVISION` is the second revision in the last `configure history`. Hardware that
//! the lab does not have is replaced as [`STAND_INS`] lists.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use crm_tests::page::{Command, commands, missing};
use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage};

const NODES: &[&str] = &["node1", "node2", "node3"];
/// A machine that is new whenever it is switched on.
const NEW: &str = "node4";
/// The network that pages write of, and the hosts' own.
const NETWORKS: (&str, &str) = ("192.0.2.", "10.94.0.");

/// What the pages show, and what takes its place in the lab.
const STAND_INS: &[(&str, &str)] = &[
    (
        "stonith:fence_ipmilan params ip=10.0.0.3 lanplus=1 username=admin password=SECRET pcmk_host_list=",
        "stonith:external/switch params hostlist=",
    ),
    ("param power set pcmk_host_list", "param power set hostlist"),
    ("/dev/disk/by-id/scsi-1234", "/root/disk"),
    // No Pacemaker runs here; `from_pacemaker` has saved what it would answer.
    ("cibadmin --query > /root/cib.xml", "cp /root/live.xml /root/cib.xml"),
];
/// The lab names a cluster after its first node. Pages that create their own are left as they are.
const NAMES: &[(&str, &str)] =
    &[("Cluster web:", "Cluster node1:"), ("cluster web now", "cluster node1 now")];
/// Precedes every command. The daemon's links provide Pacemaker's command names, as the package does.
const PREAMBLE: &str = "exec 2>&1\nPATH=/run/crm/bin:$PATH";

const fn page(name: &'static str, play: fn(&Stage) -> Result<(), Failed>) -> Scene {
    Scene { name, needs: &[], users: false, play }
}

const SCENES: &[Scene] = &[
    page("first-cluster.md", first_cluster),
    page("nodes.md", |stage| play(stage, "nodes.md")),
    page("remote-nodes.md", |stage| play(stage, "remote-nodes.md")),
    page("sizing.md", |stage| play(stage, "sizing.md")),
    page("undo.md", |stage| play(stage, "undo.md")),
    page("services.md", |stage| play(stage, "services.md")),
    page("layouts.md", |stage| play(stage, "layouts.md")),
    page("changes.md", |stage| play(stage, "changes.md")),
    page("automation.md", automation),
    page("assess.md", |stage| play(stage, "assess.md")),
    page("what-happened.md", |stage| play(stage, "what-happened.md")),
    page("symptoms.md", |stage| play(stage, "symptoms.md")),
    page("monitoring.md", |stage| play(stage, "monitoring.md")),
    page("backup.md", backup),
    page("fencing.md", fencing),
    page("upgrade.md", |stage| play(stage, "upgrade.md")),
    page("from-pacemaker.md", from_pacemaker),
];

/// Pages with real database servers.
const DATABASES: &[Scene] = &[
    Scene {
        name: "postgresql.md",
        needs: &[
            "/usr/lib/ocf/resource.d/heartbeat/pgsqlms",
            "/usr/lib/postgresql/15/bin/postgres",
        ],
        users: true,
        play: |stage| database(stage, "postgresql.md", "postgresql"),
    },
    Scene {
        name: "galera.md",
        needs: &[
            "/usr/lib/ocf/resource.d/heartbeat/galera",
            "/usr/lib/galera/libgalera_smm.so",
            "/usr/bin/wsrep_sst_rsync",
        ],
        users: true,
        play: |stage| database(stage, "galera.md", "mariadb"),
    },
];

/// Pages that need kernels of their own: the scenes in `tests/system/scenes/guests` carry out their commands.
const ELSEWHERE: &[&str] = &["cluster-fs.md", "lvs.md", "mysql-drbd.md", "mysql-replication.md"];

/// The suite `lab_tool` runs the commands of this page.
const LAB_PAGE: &str = "lab.md";

/// What every page begins with, as docs/guide/README.md says.
const BEGIN: &str = "\
primitive power stonith:external/switch params hostlist=\"node1 node2 node3\" op monitor interval=60s
clone fencing power
primitive vip ocf:heartbeat:IPaddr2 params ip=10.94.0.100 cidr_netmask=24 op monitor interval=10s
primitive app ocf:heartbeat:Dummy op monitor interval=10s
group web vip app
rsc_defaults resource-stickiness=100
property stonith-enabled=true stonith-action=off";

/// What a machine does when it is switched on.
const BOOT: &str = "#!/bin/sh
ln -sfn /.machine/usr/lib/ocf /usr/lib/ocf
if [ $(cat /proc/sys/kernel/hostname) = node4 ]; then
    rm -rf /etc/crm /var/lib/crm/*
    touch /run/halt
    exit
fi
[ ! -e /srv/boot.sh ] || . /srv/boot.sh
while :; do crm crmd; [ -e /run/halt ] && break; done
";

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    let make = || Stage::new(&[NODES, &[NEW]], &[("/srv/boot", 0o755, BOOT)]);
    let mut cases = stage::cases(SCENES, make);
    cases.extend(stage::cases(DATABASES, make));
    cases.push(Case::in_thread("every_page_is_tested", || Ok(all_are_here())));
    cases
}

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/guide")
}

fn all_are_here() -> Result<(), Failed> {
    for entry in std::fs::read_dir(directory())? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let text = std::fs::read_to_string(directory().join(&name))?;
        let known = SCENES.iter().chain(DATABASES).any(|s| s.name == name)
            || ELSEWHERE.contains(&&*name)
            || name == LAB_PAGE;
        if !commands(&text)?.is_empty() && !known {
            return Err(format!("no test carries out the commands of {name}").into());
        }
    }
    Ok(())
}

/// The cluster that every page begins with.
fn begin(stage: &Stage) -> Result<(), Failed> {
    stage.up(NODES)?;
    stage.configure("node1", BEGIN)?;
    stage.rest(NODES)
}

fn play(stage: &Stage, name: &str) -> Result<(), Failed> {
    begin(stage)?;
    carry_out(stage, name)
}

fn fencing(stage: &Stage) -> Result<(), Failed> {
    begin(stage)?;
    stage.sh("node1", "truncate -s 1M /root/disk")?;
    carry_out(stage, "fencing.md")
}

/// The repository of the page has the examples of the two stacks.
fn automation(stage: &Stage) -> Result<(), Failed> {
    begin(stage)?;
    for name in ["vip-ipvs.crm", "mysql-drbd.crm"] {
        let text = std::fs::read_to_string(directory().join("../examples").join(name))?;
        stage.sh(
            "node1",
            &format!("mkdir -p /root/web; cat > /root/web/{name} <<'END'\n{text}END"),
        )?;
    }
    carry_out(stage, "automation.md")
}

/// Before the section on the loss of all nodes, the machines lose the cluster and get the backup.
fn backup(stage: &Stage) -> Result<(), Failed> {
    begin(stage)?;
    let page = std::fs::read_to_string(directory().join("backup.md"))?;
    let (running, lost) =
        page.split_once("## Recover from the loss of all nodes").ok_or("the section is gone")?;
    run_commands(stage, "backup.md", running)?;
    let file = stage.sh("node1", "cat /root/web.backup")?;
    stage.sh("node1", "crm resource stop web && crm cluster wait")?;
    remove_cluster(stage)?;
    let copy = format!("umask 077; cat > /root/web.backup <<'END'\n{file}\nEND");
    NODES.iter().try_for_each(|host| stage.sh(host, &copy).map(drop))?;
    run_commands(stage, "backup.md", lost)
}

/// A page on which `all#` stands for every node. Databases act on their own, so a command with output is repeated
/// until it prints that, and must be a query. A node that was fenced is powered on for its next command.
fn database(stage: &Stage, name: &str, package: &str) -> Result<(), Failed> {
    begin(stage)?;
    let install = format!("set -- {package}\n{}", include_str!("guide_databases.sh"));
    NODES.iter().try_for_each(|host| stage.sh(host, &install).map(drop))?;
    let page = std::fs::read_to_string(directory().join(name))?;
    for Command { host, text, output } in commands(&for_the_lab(&page))? {
        let script = format!("{PREAMBLE}\nexport HOME=/root\n{text}");
        for host in NODES.iter().filter(|node| host == "all" || host == **node) {
            if !stage.lab.is_on(host) {
                stage.lab.power_on(host)?;
                stage.until("it has booted", || stage.sh(host, "[ -e /run/booted ]").is_ok())?;
            }
            let run = || {
                let said = stage.sh(host, &script)?;
                let wrong = |line| format!("{name}: {text}\nprinted no line '{line}':\n{said}");
                missing(&said, &output).map_or(Ok(()), |line| Err(Failed::from(wrong(line))))
            };
            if std::env::var_os("GUIDE_PRINT").is_some() {
                writeln!(std::io::stderr(), "{host}# {text}")?;
            }
            // The last attempt shows what is wrong.
            if output.is_empty() || stage.until(&text, || run().is_ok()).is_err() {
                run()?;
            }
            stage.sh(host, "! crm cluster status || crm cluster wait 300")?;
        }
    }
    stage.sh("node1", "crm cluster health").map(drop)
}

/// Leaves machines that have the program and no cluster.
fn remove_cluster(stage: &Stage) -> Result<(), Failed> {
    let remove = "touch /run/halt && crm cluster stop && rm -r /etc/crm /var/lib/crm/*";
    NODES.iter().try_for_each(|host| stage.sh(host, remove).map(drop))
}

fn first_cluster(stage: &Stage) -> Result<(), Failed> {
    begin(stage)?;
    remove_cluster(stage)?;
    carry_out(stage, "first-cluster.md")
}

/// Where and when the agent of the service was started last, as its file has it.
fn started(stage: &Stage) -> Result<String, Failed> {
    let find = "find /run/ -name 'Dummy-app.state' -exec stat -c %n:%z {} +";
    let found: Result<Vec<String>, Failed> =
        NODES.iter().map(|host| Ok(format!("{host} {}", stage.sh(host, find)?))).collect();
    Ok(found?.join("\n"))
}

/// The cluster that is taken over is one that `cluster export` has written, as Pacemaker and Corosync keep it.
fn from_pacemaker(stage: &Stage) -> Result<(), Failed> {
    begin(stage)?;
    // Where corosync is installed, its directory is that of this machine.
    let own = "rm -rf /etc/corosync && mkdir -p /etc/corosync";
    NODES.iter().try_for_each(|host| stage.sh(host, own).map(drop))?;
    stage.sh("node1", "crm maintenance on")?;
    stage.rest(NODES)?;
    NODES.iter().try_for_each(|host| stage.sh(host, "crm cluster export").map(drop))?;
    stage.sh("node1", "crm cibadmin --query > /root/live.xml")?;
    let before = started(stage)?;
    remove_cluster(stage)?;
    carry_out(stage, "from-pacemaker.md")?;
    let after = started(stage)?;
    if before == after && before.contains("Dummy-app.state") {
        return Ok(());
    }
    Err(format!("the service was restarted: {before}\n{after}").into())
}

/// A one-time token in a text.
fn token(text: &str) -> Option<&str> {
    let is_token = |word: &&str| {
        word.len() == 35
            && word.split('-').all(|part| part.len() == 8 && u32::from_str_radix(part, 16).is_ok())
    };
    text.split_whitespace().rfind(is_token)
}

/// The second revision that `configure history` has listed.
fn second_revision(listing: &str) -> Option<&str> {
    let first_words = listing.lines().filter_map(|line| line.split_whitespace().next());
    first_words.filter(|word| word.parse::<u64>().is_ok()).nth(1)
}

/// A page with the lab's addresses, devices and cluster name.
fn for_the_lab(page: &str) -> String {
    let names = if page.contains("# crm cluster init") { &[] } else { NAMES };
    let all = [&[NETWORKS], STAND_INS, names].concat();
    all.iter().fold(page.to_owned(), |page, (shown, used)| page.replace(shown, used))
}

fn carry_out(stage: &Stage, name: &str) -> Result<(), Failed> {
    run_commands(stage, name, &std::fs::read_to_string(directory().join(name))?)
}

fn run_commands(stage: &Stage, name: &str, text: &str) -> Result<(), Failed> {
    let mut known_token = String::new();
    let mut revision = String::new();
    for command in commands(&for_the_lab(text))? {
        let Command { host, text, output } = &command;
        if host == NEW && !stage.lab.is_on(NEW) {
            stage.lab.power_on(NEW)?;
            stage.until("the new machine has started", || {
                stage.sh(NEW, "[ -e /run/halt ]").is_ok()
            })?;
        }
        let text = text.replace("TOKEN", &known_token).replace("REVISION", &revision);
        let said = stage.sh(host, &format!("{PREAMBLE}\n{text}"));
        if std::env::var_os("GUIDE_PRINT").is_some() {
            let shown = said.as_ref().map_or_else(|e| format!("{e:?}"), Clone::clone);
            writeln!(std::io::stderr(), "{host}# {text}\n{shown}")?;
        }
        let says = |what: &str| output.iter().any(|line| line.starts_with(what));
        let fails = says("ERROR");
        let said = match said {
            Err(failed) if fails || says("WARNING") => {
                failed.message().unwrap_or_default().to_owned()
            }
            Ok(said) if fails => {
                return Err(format!("{name}: {text}\nhas not failed:\n{said}").into());
            }
            said => said?,
        };
        if let Some(line) = missing(&said, output) {
            return Err(format!("{name}: {text}\nprinted no line '{line}':\n{said}").into());
        }
        known_token = token(&said).map_or(known_token, str::to_owned);
        if text == "crm configure history" {
            second_revision(&said).unwrap_or_default().clone_into(&mut revision);
        }
        // A reader is slower than the cluster, and reads the next sentence when it has come to rest.
        stage.sh(host, "! crm cluster status || crm cluster wait 60")?;
    }
    Ok(())
}
