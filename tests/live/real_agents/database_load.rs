//! `ocf:crm:mysql` with servers that are busy, hang or are not monitored. Each scene begins with node1 as the semi-synchronous
//! primary and node2 as a healthy replica; `CRM_SCENE=WORD` selects scenes.

use crm_tests::agents::cluster::NODES;
use crm_tests::skip;

use super::database_features::{play, use_semi_sync};
use super::databases::{Done, Pair, Scene, prefix};
use crate::runner::Case;

const SCENES: &[(&str, Scene)] = &[
    ("a failed statement stays on its server", failed_statement),
    ("busy: no free connection", no_free_connection),
    ("busy: a stall", stall),
    ("busy: locks on the primary", locks_on_primary),
    ("busy: a single server", single_server),
    ("a switchover during a backup", switchover_during_backup),
    ("a failover during a backup", failover_during_backup),
    ("unmonitored: a restart of the daemon", daemon_restart),
    ("unmonitored: the replica is lost in maintenance", replica_lost_in_maintenance),
    ("unmonitored: the primary is lost after that", primary_lost_in_maintenance),
    ("unmonitored: the replica stops without the daemons", without_daemons),
    ("hung: a replica", hung_replica),
    // It ends with node2 as the primary.
    ("hung: the primary", hung_primary),
];

const DETACHED: &str = "< /dev/null > /dev/null 2>&1 &";
const INSERT: &str = "insert into shop.t select count(*) from shop.t";
const STOP_SERVER: &str =
    "pid=$(cat /run/db/pid); kill $pid; while test -e /proc/$pid/cwd; do sleep 0.1; done";

/// The test.
pub fn case() -> Case {
    let prepare = |pair: &Pair| use_semi_sync(pair).and_then(|()| pair.until_protected("node2"));
    Case::isolated(
        "databases_load",
        || prefix().and(skip::root()),
        move || Ok(play(&prefix()?, prepare, SCENES)?),
    )
}

impl Pair {
    /// Waits until the commit guard has left the timeout to the server.
    pub fn until_released(&self, node: &str) -> Done {
        self.until_mode(node, "alone")?;
        self.until(node, "! pgrep -f 'mysql serv[e]'")
    }

    /// Opens a session that keeps the locks of a statement, and returns its ID.
    fn hold(&self, node: &str, statement: &str) -> Result<String, String> {
        let session = format!(
            "sql --unbuffered -e '{statement}; select connection_id(), \"holds\"; do sleep(100000)'"
        );
        self.sh(node, &format!("rm -f /srv/holder; ({session} > /srv/holder) {DETACHED}"))?;
        self.until(node, "grep holds /srv/holder")?;
        Ok(self.sh(node, "grep holds /srv/holder | cut -f1")?.trim().to_owned())
    }

    fn commits(&self, node: &str) -> Done {
        self.sh(node, &format!("timeout 120 sql -e '{INSERT}'")).map(drop)
    }
}

fn failed_statement(pair: &Pair) -> Done {
    let unlogged = |statement: &str| {
        pair.sh("node2", "sql -e 'set global super_read_only=0' 2> /dev/null || true")?;
        pair.sql("node2", &format!("set sql_log_bin=0; {statement}"))
    };
    pair.sql("node1", "create table shop.cards (number char(20) primary key)")?;
    pair.replicates("node2")?;

    for (statement, reported, repair) in [
        (
            "create user report identified by 'Example1'",
            "error 1396 .* after GTID",
            "drop user report",
        ),
        (
            "set binlog_format=row; insert into shop.cards values ('Example1')",
            "error 1062 (duplicate key).* after GTID",
            "delete from shop.cards",
        ),
    ] {
        unlogged(statement)?;
        pair.sql("node1", statement)?;
        pair.until_reported("node2", reported)?;
        pair.sh(
            "node2",
            "crm --json status > /srv/status; grep 'SHOW REPLICA STATUS. on node2' /srv/status",
        )?;
        pair.sh("node2", "! grep -r Example1 /srv/status /var/log/crm* /var/lib/crm | grep .")?;

        unlogged(&format!("{repair}; start replica"))?;
        pair.until_protected("node2")?;
    }
    Ok(())
}

/// Clients use up the ordinary connections, then also the reserved one, and then the replica is lost.
fn no_free_connection(pair: &Pair) -> Done {
    let crowd = |account: &str| {
        let idle =
            format!("while test -e /srv/crowd; do echo 'do 1;'; sleep 1; done | sql {account}");
        let client = format!("while test -e /srv/crowd; do {idle} || true; done");
        pair.sh(
            "node1",
            &format!("touch /srv/crowd; for n in $(seq 10); do ({client}) {DETACHED} done"),
        )
    };

    pair.undisturbed(|| {
        let late = format!("echo 'select 1;'; until test -e /srv/write; do sleep 0.2; done; echo '{INSERT}; select 2;'");
        pair.sh("node1", &format!("(({late}) | sql --unbuffered > /srv/late) {DETACHED}"))?;
        pair.until("node1", "grep 1 /srv/late")?;

        pair.sql("node1", "set global max_connections=10")?;
        crowd("-uapp")?;
        pair.until_reported("node1", "no free connection (max_connections=10)")?;
        crowd("-uroot")?;
        pair.until_reported("node1", "no free connection (max_connections)")?;

        pair.block("node1", true)?;
        pair.until("node1", "touch /srv/write; grep 2 /srv/late")?;
        pair.sh("node1", "crm_attribute -n db-primary -G -q | grep alone; rm /srv/crowd")?;
        pair.until("node1", "sql -e 'set global max_connections=151'")?;
        pair.block("node1", false)
    })
}

fn stall(pair: &Pair) -> Done {
    // The sleep is the fault. The monitor by hand has a timeout that it exceeds.
    let script = "kill -STOP $(cat /run/db/pid); sleep 15
        export OCF_RESKEY_CRM_meta_promotable=true HA_RSCTMP=/srv/notes
        OCF_RESKEY_CRM_meta_timeout=2000 ends 1 agent monitor
        kill -CONT $(cat /run/db/pid)";
    pair.undisturbed(|| pair.by_hand("node1", script).map(drop))
}

/// No rule acts on a replica's condition, so the monitor's timeout repairs it.
fn hung_replica(pair: &Pair) -> Done {
    let timeout = r#"cibadmin --modify --xml-text '<op id="db-monitor-2s" timeout="60s"/>'"#;
    pair.sh("node2", timeout)?;
    pair.until_idle("node2")?;

    pair.sh("node2", "cp /run/db/pid /srv/hung; kill -STOP $(cat /srv/hung)")?;
    pair.until_reported("node1", "db.* on node2: .*no-greeting")?;
    pair.commits("node1")?;

    pair.until("node2", "test ! -e /proc/$(cat /srv/hung)/cwd")?;
    pair.until_protected("node2")?;
    pair.sh("node2", "crm resource cleanup db").map(drop)
}

/// The standby stands for any move that is ordered before a monitor has reported the server.
fn hung_primary(pair: &Pair) -> Done {
    pair.sh("node1", "crm resource clear db-clone; crm resource cleanup db")?;
    pair.until_protected("node2")?;
    pair.start_writer("node1", "hung")?;

    pair.sh("node1", "kill -STOP $(cat /run/db/pid)")?;
    pair.sh("node2", "crm_standby -N node1 -v on")?;
    pair.until_primary("node2")?;
    pair.has_every_row("node2", "hung")?;
    pair.commits("node2")?;
    pair.sh("node2", "crm_mon -1 > /srv/status; ! grep -e Failed -e OFFLINE /srv/status")?;

    pair.sh("node2", "crm_standby -N node1 -v off")?;
    pair.until_protected("node1")
}

fn locks_on_primary(pair: &Pair) -> Done {
    for (statement, reported) in [
        ("flush tables with read lock", "writes wait for a global read lock"),
        ("lock tables shop.t read", "statements wait for a table lock"),
        ("begin; select * from shop.t for update", "statements wait for a row lock"),
    ] {
        pair.undisturbed(|| {
            let holder = pair.hold("node1", statement)?;
            pair.sh(
                "node1",
                &format!(
                    "sql -e 'set innodb_lock_wait_timeout=1000; update shop.t set n = n' {DETACHED}"
                ),
            )?;
            pair.until_reported("node1", &format!("{reported}.* session {holder} (root)"))?;
            pair.sql("node1", &format!("kill {holder}")).map(drop)
        })?;
    }
    Ok(())
}

/// A third server, outside the cluster.
fn single_server(pair: &Pair) -> Done {
    let script = r#"export OCF_RESKEY_datadir=/srv/db/empty OCF_RESKEY_pid=/run/db/single.pid OCF_RESKEY_socket=/run/db/single \
            OCF_RESKEY_log=/srv/db/single.log OCF_RESKEY_additional_parameters='--skip-networking --max-connections=10' \
            CRM_CONDITIONS=1 OCF_RESKEY_CRM_meta_interval=1000
        session() { sql -S /run/db/single -e "$1; do sleep(100000)" < /dev/null > /dev/null 2>&1 & }
        reports() {
            for attempt in $(seq 100); do
                session "$2"; agent monitor 2> /srv/said
                if grep "$1" /srv/said; then return; fi
            done
            exit 1
        }
        agent start; sql -S /run/db/single -e 'create database d; create table d.t (n int)'
        export OCF_CHECK_LEVEL=10 OCF_RESKEY_test_table=d.t
        OCF_RESKEY_CRM_meta_timeout=20000 reports 'warning.lock-wait' 'lock tables d.t write'
        unset OCF_RESKEY_test_table
        reports 'critical.connections-exhausted.*(max_connections)' 'do 1'
        agent stop"#;
    pair.by_hand("node1", script).map(drop)
}

/// Nothing is written meanwhile, so the applier never waits for the lock.
fn switchover_during_backup(pair: &Pair) -> Done {
    pair.hold("node2", "flush tables with read lock")?;
    pair.switch_to("node2")?;
    pair.commits("node2")?;

    pair.until_protected("node1")?;
    pair.switch_to("node1")?;
    pair.until_protected("node2")
}

fn failover_during_backup(pair: &Pair) -> Done {
    pair.sh("node1", "crm resource clear db-clone; crm resource param db set auto_reseed true")?;
    let holder = pair.hold("node2", "flush tables with read lock")?;
    pair.sql("node1", &format!("set timestamp=unix_timestamp() - 60; {INSERT}"))?;
    pair.start_writer("node1", "dumped")?;
    pair.until(
        "node2",
        &format!("crm --json status | grep 'replication waits.*session {holder} (root)'"),
    )?;
    pair.sh("node2", "! crm --json status | grep condition-warning")?;

    pair.lose("node1")?;
    pair.until_primary("node2")?;
    pair.has_every_row("node2", "dumped")?;
    pair.commits("node2")?;

    pair.cluster.hosts.power("node1", true)?;
    pair.until_protected("node1")?;
    pair.switch_to("node1")?;
    pair.until_protected("node2")
}

/// A short gap between monitors does not rule out a failover.
fn daemon_restart(pair: &Pair) -> Done {
    let record = || pair.sh("node2", "crm_attribute -n db-primary -G -q");
    let before = record()?;
    pair.undisturbed(|| pair.sh("node1", "crm cluster restart").map(drop))?;

    let after = record()?;
    if before == after { Ok(()) } else { Err(format!("the record was {before}, and is {after}")) }
}

fn replica_lost_in_maintenance(pair: &Pair) -> Done {
    pair.sh("node1", "crm --wait maintenance on db-clone")?;
    pair.sh("node2", STOP_SERVER)?;
    pair.commits("node1")?;
    pair.sh("node1", "crm maintenance off db-clone")?;
    pair.until_protected("node2")?;

    pair.undisturbed(|| {
        pair.sh("node1", "crm node maintenance node1")?;
        pair.until_released("node1")?;
        pair.sh("node1", "crm node ready node1").map(drop)
    })?;
    pair.sh("node1", "sql -e \"show variables like 'rpl_semi_sync_%_timeout'\" | grep 4294967295")?;

    // In maintenance, the node is not fenced.
    pair.set_maintenance(true)?;
    pair.until_released("node1")?;
    pair.cluster.hosts.power("node2", false)?;
    pair.commits("node1")?;
    pair.cluster.hosts.power("node2", true)?;
    pair.until("node2", "crm_mon -1 | grep 'Online.*node1 node2'")?;
    pair.set_maintenance(false)?;
    pair.until_protected("node2")
}

/// The replica's connection looks healthy throughout, and no monitor sees the commit that it misses.
fn primary_lost_in_maintenance(pair: &Pair) -> Done {
    pair.sh("node1", "crm resource clear db-clone")?;
    pair.set_maintenance(true)?;
    pair.block("node1", true)?;
    pair.commits("node1")?;

    pair.cluster.hosts.power("node1", false)?;
    pair.until("node2", "crm_mon -1 | grep -q 'Node node1: UNCLEAN'")?;
    pair.sh("node2", "crm -y node clearstate node1")?;
    pair.set_maintenance(false)?;
    pair.is_not_promoted("node2")?;

    pair.cluster.hosts.power("node1", true)?;
    pair.until_primary("node1")?;
    pair.until_protected("node2")
}

/// The supervisors are paused, so that they do not replace the daemons.
fn without_daemons(pair: &Pair) -> Done {
    for node in NODES {
        pair.sh(node, "pgrep -of 'crm crm[d]' > /srv/supervisor; kill -STOP $(cat /srv/supervisor) $(pgrep -P $(cat /srv/supervisor) -f 'crm[d]')")?;
    }
    for node in NODES {
        pair.sh(node, "kill -KILL $(pgrep -P $(cat /srv/supervisor) -f 'crm[d]')")?;
    }

    // A replica that runs could be promoted.
    pair.sql("node2", "stop replica io_thread")?;
    pair.sh(
        "node1",
        &format!(
            ": > /var/log/crm/mysql.log; (sql -e '{INSERT}' && touch /srv/committed) {DETACHED}"
        ),
    )?;
    pair.until("node1", "grep 'commits are blocked' /var/log/crm/mysql.log")?;
    pair.sh("node1", "test ! -e /srv/committed")?;

    pair.sh("node2", STOP_SERVER)?;
    for node in NODES {
        pair.sh(node, "kill -CONT $(cat /srv/supervisor)")?;
    }
    pair.until("node1", "test -e /srv/committed")?;
    pair.until_protected("node2")
}
