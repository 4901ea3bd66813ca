//! Clusters on real kernels: what agents and stacks need that the machine's kernel may lack.
//!
//! Every scene has two new guests (`tests/guests`) with daemons, and some a third one for what is outside of the cluster.
//!
//! Needs root, and the lab's image in the directory that `LABVM_CACHE` names (tests/README.md
//! says how it is built). Everything else is made here and is gone at the end. `CRM_BIN` names another
//! executable than the one just built: one with optimisation is several times faster in a guest.
//! `CRM_LOGS=DIR` keeps the daemons' logs.

mod clients;
mod cluster_fs;
mod database;
mod directors;
mod originals;
mod reboot;
mod services;
mod steps;
mod wizards;

use crm_tests::agents::cluster::{self, NODES};
use crm_tests::agents::{phases, table};
use crm_tests::harness::Test;
use libtest_mimic::Failed;

use crate::hosts::{self, Hosts};

type Cluster = cluster::Cluster<Hosts>;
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

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    let test = |&(name, further, scene): &(&str, usize, Scene)| {
        Test::needing(name, hosts::needs, move |()| play(further, scene))
    };
    SCENES.iter().map(test).collect()
}

fn play(further: usize, scene: Scene) -> Result<(), Failed> {
    let cluster = Hosts::boot(further, cluster::conf).and_then(Cluster::new)?;
    // On a thread of its own, which may enter the lab's network.
    let played = std::thread::scope(|scope| scope.spawn(|| scene(&cluster)).join());
    let outcome = played
        .unwrap_or_else(|_| Err("the scene has panicked".into()))
        .map_err(|e| format!("{e}\n{}", steps::state(&cluster)).into());
    cluster.keep_logs();
    cluster.hosts.end();
    outcome
}

/// The rows of the suite `real_agents` that need a file system of the kernel.
fn agents(cluster: &Cluster) -> Result<(), String> {
    let rows: Vec<_> = table::ROWS.iter().filter(|row| row.filesystem.is_some()).collect();
    let findings = phases::play(cluster, &rows)?;
    if findings.is_empty() { Ok(()) } else { Err(format!("{findings:#?}")) }
}
