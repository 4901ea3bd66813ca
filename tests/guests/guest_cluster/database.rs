//! MariaDB as the guide's pages set it up, with a client that writes numbered rows all the time.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::Cluster;
use super::clients::{self, Database};
use super::steps::{
    FENCING, Page, lose_power, no_failures, on, other, place, prints, same, say, settle,
};
use crate::hosts::NET;

/// Prints how many constraints DRBD's handler has made.
const BANS: &str =
    "cibadmin -Q -o constraints | grep -c '<rsc_location.*drbd-fence-by-handler' || true";

#[derive(Default)]
struct Writer {
    /// The rows that were acknowledged, and when.
    rows: Mutex<Vec<(u32, Instant)>>,
    is_over: AtomicBool,
}

impl Writer {
    fn rows(&self) -> MutexGuard<'_, Vec<(u32, Instant)>> {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self, address: &str) {
        let mut connection = None;
        for row in (1..).take_while(|_| !self.is_over.load(Ordering::Relaxed)) {
            std::thread::sleep(Duration::from_millis(20));
            let open = connection.take().map_or_else(|| Database::connect(address), Ok);
            let Ok(mut database) = open else { continue };
            if database.execute(&format!("insert into shop.sold values ({row})")).is_ok() {
                self.rows().push((row, Instant::now()));
                connection = Some(database);
            }
        }
    }

    /// Waits for new rows; then `node` must have all that were ever acknowledged. Says the longest pause since `begin`.
    fn check(
        &self,
        cluster: &Cluster,
        node: &str,
        begin: Instant,
        what: &str,
    ) -> Result<(), String> {
        let before = self.rows().len();
        cluster.until("rows are written", |_| self.rows().len() > before + 1)?;
        let rows = self.rows().clone();
        let stored = on(cluster, node, "mariadb -Ne 'select thing from shop.sold'")?;
        let stored: BTreeSet<u32> = stored.lines().filter_map(|row| row.parse().ok()).collect();
        let lost: Vec<u32> =
            rows.iter().map(|(row, _)| *row).filter(|row| !stored.contains(row)).collect();
        same("acknowledged rows that are lost", lost, [0; 0])?;
        let pauses =
            rows.windows(2).filter(|pair| pair[1].1 > begin).map(|pair| pair[1].1 - pair[0].1);
        let pause = pauses.max().unwrap_or_default().as_secs_f32();
        say(begin, &format!("{what}: a pause of {pause:.1} s, all {} rows are there", rows.len()));
        Ok(())
    }
}

pub fn on_drbd(cluster: &Cluster) -> Result<(), String> {
    clients::enter(cluster)?;
    cluster.crm(FENCING)?;
    let mut page = Page::new(include_str!("../../../docs/guide/mysql-drbd.md"))?;
    // tests/hosts/stacks.py follows that one, with the package.
    page.take("The short way")?;
    // tests/hosts/drbd_wizard.py follows that one.
    page.take("Remove the stack")?;
    for title in ["The disk", "The cluster", "Try it"] {
        page.follow(cluster, title)?;
    }
    on(
        cluster,
        "node2",
        "mariadb -e 'create user client; grant all on shop.* to client; flush tables'",
    )?;
    on(cluster, "both", "sync")?;
    let writer = Writer::default();
    std::thread::scope(|scope| {
        scope.spawn(|| writer.write(&format!("{NET}.1.120:3306")));
        let outcome = crashes_and_moves(cluster, &writer)
            .and_then(|()| link_is_cut(cluster, &writer))
            .and_then(|()| split_brain(cluster, &writer))
            .and_then(|()| page.finish());
        writer.is_over.store(true, Ordering::Relaxed);
        outcome
    })
}

/// Waits until either node could serve. DRBD would not get there by itself if both had been primary.
fn replicates(cluster: &Cluster, primary: &str) -> Result<(), String> {
    let state = "grep -o 'ro:[^ ]* ds:[^ ]*' /proc/drbd";
    prints(cluster, primary, state, "ro:Primary/Secondary ds:UpToDate/UpToDate")?;
    prints(cluster, primary, BANS, "0")?;
    settle(cluster)
}

fn moves(cluster: &Cluster, writer: &Writer, from: &str) -> Result<(), String> {
    let begin = Instant::now();
    on(cluster, from, "crm node standby; crm cluster wait 240")?;
    writer.check(cluster, other(from), begin, "planned move")?;
    on(cluster, from, "crm node online")?;
    replicates(cluster, other(from))
}

fn crashes_and_moves(cluster: &Cluster, writer: &Writer) -> Result<(), String> {
    let rounds = crm_sim::seeds::count("CRM_ROUNDS").unwrap_or(1);
    let mut active = place(cluster, "db")?;
    replicates(cluster, active)?;
    writer.check(cluster, active, Instant::now(), "no trouble")?;
    for _ in 0..rounds {
        let begin = Instant::now();
        lose_power(cluster, active)?;
        writer.check(cluster, other(active), begin, "crash")?;
        prints(cluster, other(active), BANS, "1")?;
        cluster.hosts.power(active, true)?;
        active = other(active);
        replicates(cluster, active)?;
    }
    for _ in 0..rounds {
        moves(cluster, writer, active)?;
        active = other(active);
    }
    no_failures(cluster)
}

fn replication_link(cluster: &Cluster, verb: &str) -> Result<(), String> {
    cluster.hosts.lab.run("ctl", &[verb, "2", "2"]).map(drop)
}

/// The copy that misses rows is not promoted, even if nobody else can serve.
fn link_is_cut(cluster: &Cluster, writer: &Writer) -> Result<(), String> {
    let begin = Instant::now();
    replication_link(cluster, "cut")?;
    prints(cluster, "node2", BANS, "1")?;
    writer.check(cluster, "node2", begin, "replication link cut")?;
    on(cluster, "node2", "crm node standby; crm cluster wait 240")?;
    prints(cluster, "node1", "drbdadm cstate r0", "WFConnection")?;
    cluster.crm("resource refresh db-drbd\n")?;
    settle(cluster)?;
    same("the old copy", on(cluster, "node1", "drbdadm role r0")?.trim(), "Secondary/Unknown")?;
    replication_link(cluster, "join")?;
    on(cluster, "node2", "crm node online")?;
    cluster.until("the database runs", |c| place(c, "db-ip").is_ok())?;
    let active = place(cluster, "db")?;
    replicates(cluster, active)?;
    if active == "node2" { moves(cluster, writer, active) } else { Ok(()) }
}

/// An administrator takes DRBD's fencing away and writes on the second node, too.
fn split_brain(cluster: &Cluster, writer: &Writer) -> Result<(), String> {
    let begin = Instant::now();
    cluster.crm("maintenance on\n")?;
    settle(cluster)?;
    let force = "drbdadm disconnect r0; drbdsetup disk-options 0 --fencing=dont-care; drbdadm primary --force r0; \
        mount /dev/drbd0 /mnt; touch /mnt/astray; umount /mnt; drbdadm secondary r0";
    on(cluster, "node2", force)?;
    writer.check(cluster, "node1", begin, "both have written")?;
    on(cluster, "node2", "drbdadm adjust r0")?;
    prints(cluster, "node1", "dmesg | grep -om1 'Split-Brain detected'", "Split-Brain detected")?;
    cluster.crm("maintenance off\n")?;
    let advice = "crm repair split-brain r0";
    prints(cluster, "node1", &format!("crm status | grep -om1 '{advice}'"), advice)?;
    on(cluster, "node1", "crm -y repair split-brain r0")?;
    replicates(cluster, "node1")?;
    moves(cluster, writer, "node1")?;
    on(cluster, "node2", "test ! -e /srv/mysql/astray").map(drop)
}

pub fn replicated(cluster: &Cluster) -> Result<(), String> {
    cluster.crm(FENCING)?;
    on(
        cluster,
        "both",
        "printf '127.0.0.1 localhost\\n192.0.2.11 node1\\n192.0.2.12 node2\\n' > /etc/hosts",
    )?;
    let mut page = Page::new(include_str!("../../../docs/guide/mysql-replication.md"))?;
    page.follow(cluster, "The servers")?;
    page.follow(cluster, "The cluster")?;
    cluster.until("a server is promoted", |c| place(c, "rdb-ip").is_ok())?;
    let first = place(cluster, "rdb-ip")?;
    let sum = "mariadb -Ne 'select sum(thing), @@read_only + 0 from shop.sold'";
    on(
        cluster,
        first,
        "mariadb -e 'create database shop; create table shop.sold as select 1 as thing'; sync",
    )?;
    prints(cluster, other(first), sum, "1\t1")?;
    lose_power(cluster, first)?;
    prints(cluster, other(first), sum, "1\t0")?;
    on(cluster, other(first), "mariadb -e 'insert into shop.sold values (2)'")?;
    cluster.hosts.power(first, true)?;
    prints(cluster, first, sum, "3\t1")?;
    page.finish()
}
