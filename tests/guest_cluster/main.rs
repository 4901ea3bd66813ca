//! Clusters on real kernels: what agents and stacks need that the machine's kernel may lack.
//!
//! Every scene has two new guests (`tests/guests`) with daemons, and some a third one for what is outside of the cluster.
//!
//! Needs root, and the lab's image in the directory that `LABVM_CACHE` names (CONTRIBUTING.md
//! says how it is built). Everything else is made here and is gone at the end. `CRM_BIN` names another
//! executable than the one just built: one with optimisation is several times faster in a guest.
//! `CRM_LOGS=DIR` keeps the daemons' logs.

mod clients;
#[path = "../real_agents/cluster.rs"]
mod cluster;
mod cluster_fs;
mod database;
mod directors;
mod hosts;
mod originals;
#[path = "../src/page.rs"]
mod page;
#[path = "../real_agents/phases.rs"]
mod phases;
mod power;
mod reboot;
mod services;
mod steps;
#[allow(dead_code, reason = "the guests have all that the rows need")]
#[path = "../real_agents/table.rs"]
mod table;
mod wizards;

use std::io::Write as _;
use std::process::ExitCode;

use libtest_mimic::{Arguments, Failed, Trial};

use cluster::Cluster;
use hosts::Hosts;

/// What was found about each row of agents; a row that is not named did all it must.
type Findings = std::collections::BTreeMap<&'static str, Vec<String>>;

type Scene = fn(&Cluster) -> Result<(), String>;

/// Name, guests beside the two nodes, and what happens.
const SCENES: &[(&str, usize, Scene)] = &[
    ("guide_lvs", 1, directors::play),
    ("guide_mysql_drbd", 0, database::on_drbd),
    ("guide_mysql_replication", 0, database::replicated),
    ("guide_gfs2_on_lvm", 0, cluster_fs::gfs2_on_lvm),
    ("guide_ocfs2_on_drbd", 0, cluster_fs::ocfs2_on_drbd),
    ("old_listing_web", 1, services::old_listing_web),
    ("old_listing_mysql", 0, services::old_listing_mysql),
    ("example_lnmp_on_nfs", 1, services::lnmp_on_nfs),
    ("example_proxies", 1, services::proxies),
    ("example_iscsi", 1, services::iscsi),
    ("example_dual_primary", 0, services::dual_primary),
    ("beside_the_agents_of_drbd_and_mysql", 0, originals::drbd_and_mysql),
    ("beside_ipvsadm", 0, originals::ipvs),
    ("wizard_vip_ipvs", 0, wizards::vip_ipvs),
    ("wizard_mysql_drbd", 0, wizards::mysql_drbd),
    ("agents_of_the_nfs_server", 0, agents),
    ("a_boot_leaves_nothing_behind", 0, reboot::play),
];

fn main() -> ExitCode {
    let mut arguments = Arguments::from_args();
    arguments.test_threads.get_or_insert(1);
    let is_root = nix::unistd::geteuid().is_root();
    let obstacle = if is_root { hosts::unavailable() } else { Some("needs root".to_owned()) };
    if let (Some(reason), false) = (&obstacle, arguments.list) {
        let _ = writeln!(std::io::stderr(), "ignored: {reason}");
    }
    let trials = SCENES.iter().map(|&(name, further, scene)| {
        Trial::test(name, move || play(further, scene)).with_ignored_flag(obstacle.is_some())
    });
    libtest_mimic::run(&arguments, trials.collect()).exit_code()
}

fn play(further: usize, scene: Scene) -> Result<(), Failed> {
    let cluster = Hosts::boot(further).and_then(Cluster::new)?;
    // On a thread of its own, which may enter the lab's network.
    let played = std::thread::scope(|scope| scope.spawn(|| scene(&cluster)).join());
    let outcome = played
        .unwrap_or_else(|_| Err("the scene has panicked".into()))
        .map_err(|e| format!("{e}\n{}", steps::state(&cluster)).into());
    cluster.keep_logs();
    cluster.hosts.end();
    outcome
}

/// The rows of `tests/real_agents` that need a file system of the kernel.
fn agents(cluster: &Cluster) -> Result<(), String> {
    let rows: Vec<_> = table::ROWS.iter().filter(|row| row.filesystem.is_some()).collect();
    let findings = phases::play(cluster, &rows)?;
    if findings.is_empty() { Ok(()) } else { Err(format!("{findings:#?}")) }
}
