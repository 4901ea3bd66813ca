//! `ocf:crm:mysql` with a real MariaDB or MySQL: first a single server, then two that replicate in a cluster with
//! fencing. Each scene starts from the state that the previous one left.

use std::io::Write as _;
use std::time::{Duration, Instant};

use crm_tests::agents::Machines as _;
use crm_tests::agents::cluster::{Cluster, NODES};
use crm_tests::skip::{self, Skip};
use nix::mount::{MsFlags, mount};

use super::hosts::Hosts;
use crate::runner::Case;

/// The result of a step.
pub type Done = Result<(), String>;
/// A part of a test.
pub type Scene = fn(&Pair) -> Done;

/// Far longer than any step takes.
const LIMIT: Duration = Duration::from_secs(180);

const SCENES: &[(&str, Scene)] = &[
    ("start and stop", single_server),
    ("another server has the PID file and the socket", another_server),
    ("a start that times out or is killed", interrupted_starts),
    ("errors omit the password", secret_stays_secret),
    ("a replicated server never starts writable", read_only_start),
    ("a wrong password", wrong_password),
    ("a lagging replica", lagging_replica),
    ("a switchover under writes and a table lock", switchover),
    ("a blocked port, then the return of a diverged primary", blocked_and_diverged),
    ("semi-synchronous replication is suspended and resumed", semi_sync_without_replica),
    ("loss of the primary under writes, while the files are applied", loss_under_writes),
    ("older configurations keep the record of the primary", older_configurations),
];

const PARAMETERS: &str = "config=/srv/db/my.cnf datadir=/srv/db/data log=/srv/db/error.log pid=/run/db/pid \
    socket=/run/db/socket user=nobody group=nogroup enable_creation=true \
    additional_parameters=--init-file=/srv/db/accounts.sql";

/// Where the server to be tested is installed.
pub fn prefix() -> Result<String, Skip> {
    skip::variable("CRM_DATABASE", "the prefix of MariaDB or MySQL, such as /usr,")
}

/// The test.
pub fn case() -> Case {
    Case::isolated(
        "databases",
        || prefix().and(skip::root()),
        || Ok(Pair::boot(&prefix()?)?.play(SCENES)?),
    )
}

/// Two nodes with database servers.
pub struct Pair {
    /// Their cluster.
    pub cluster: Cluster<Hosts>,
    parameters: String,
}

impl Pair {
    /// Boots the nodes, with the server that is installed in `prefix`.
    pub fn boot(prefix: &str) -> Result<Self, String> {
        if prefix != "/usr" {
            // Hosts see nothing else of the machine than /usr and /etc. The mount is private to the lab.
            mount(Some(prefix), "/usr/src", None::<&str>, MsFlags::MS_BIND, None::<&str>)
                .map_err(|error| format!("{prefix}: {error}"))?;
        }
        let cluster = Cluster::new(Hosts::boot()?)?;
        for node in NODES {
            cluster.must(node, &format!("set -- {prefix}\n{}", include_str!("database.sh")))?;
        }
        let binary = cluster.must("node1", "readlink /srv/server")?;
        let _ = write!(std::io::stderr(), "{}", cluster.must("node1", "/srv/server -V")?);
        Ok(Self { cluster, parameters: format!("binary={} {PARAMETERS}", binary.trim()) })
    }

    /// Plays the scenes in their order.
    pub fn play(&self, scenes: &[(&str, Scene)]) -> Done {
        for (name, scene) in scenes {
            let begin = Instant::now();
            scene(self).map_err(|error| format!("{name}: {error}\n{}", self.evidence()))?;
            let _ = writeln!(std::io::stderr(), "{name}: {:.1} s", begin.elapsed().as_secs_f32());
        }
        Ok(())
    }

    /// Gives the servers to the cluster, with asynchronous replication, and waits until node1 is the primary.
    pub fn configure(&self, password: &str) -> Done {
        self.cluster.crm(&format!(
            "configure\nproperty stonith-action=off\nop_defaults timeout=300s\n\
             primitive power stonith:external/switch params hostlist='node1 node2'\n\
             primitive db ocf:crm:mysql params {} replication_user=repl replication_passwd=\"{password}\" \
             max_slave_lag=600 semi_sync=false semi_sync_timeout=2s \
             op monitor interval=1s role=Promoted op monitor interval=2s role=Unpromoted\n\
             clone db-clone db meta promotable=true notify=true\n\
             location first db-clone role=Promoted 10: node1\ncommit\n",
            self.parameters
        ))?;
        self.until_primary("node1")
    }

    /// Runs a script that stops at the first failure.
    pub fn sh(&self, node: &str, script: &str) -> Result<String, String> {
        self.cluster.must(node, &format!("set -e\n{script}"))
    }

    /// Runs a script in which `agent ACTION` calls the agent outside the cluster, and `ends N COMMAND` expects
    /// an exit status.
    pub fn by_hand(&self, node: &str, script: &str) -> Result<String, String> {
        let export = |pair| format!("export OCF_RESKEY_{pair}\n");
        let exports: String = self.parameters.split_whitespace().map(export).collect();
        let functions = r#"export OCF_RESKEY_CRM_meta_timeout=400000 HA_SBIN_DIR=/nonexistent
            agent() { crm agent crm mysql "$1"; }
            ends() { want=$1; shift; got=0; "$@" || got=$?; [ $got = $want ] || { echo "$*: $got"; exit 1; }; }"#;
        self.sh(node, &format!("{exports}{functions}\n{script}"))
    }

    /// The same on both nodes at once.
    pub fn by_hand_on_both(&self, script: &str) -> Done {
        std::thread::scope(|scope| {
            let both = NODES.map(|node| scope.spawn(move || self.by_hand(node, script)));
            both.into_iter().try_for_each(|run| run.join().map_err(|_| "a panic")?.map(drop))
        })
    }

    /// Waits until a script succeeds.
    pub fn until(&self, node: &str, script: &str) -> Done {
        let begin = Instant::now();
        loop {
            match self.sh(node, script) {
                Err(_) if begin.elapsed() < LIMIT => std::thread::sleep(Hosts::LOOK),
                result => return result.map(drop),
            }
        }
    }

    pub fn until_query(&self, node: &str, query: &str, wanted: &str) -> Done {
        self.until(node, &format!("test \"$(sql -e '{query}')\" = '{wanted}'"))
    }

    pub fn until_primary(&self, node: &str) -> Done {
        self.until_query(node, "select @@read_only + 0", "0")?;
        self.until_idle(node)
    }

    pub fn until_idle(&self, node: &str) -> Done {
        self.until(node, "crm_resource --wait")
    }

    /// Waits until a node's instance is readable and may be promoted, or neither.
    pub fn until_healthy(&self, node: &str, healthy: bool) -> Done {
        let value = |name| format!("\"$(crm_attribute -N {node} -l reboot -n {name} -G -q)\"");
        let (readable, score) = if healthy { (1, "100") } else { (0, "-INFINITY") };
        let (found_readable, found_score) = (value("readable"), value("master-db"));
        self.until(node, &format!("test {found_readable} = {readable} -a {found_score} = {score}"))
    }

    /// Waits until a monitor on this node has failed, or reports a condition, for a reason.
    pub fn until_reported(&self, node: &str, reason: &str) -> Done {
        self.until(node, &format!("crm status | grep -q '^  [*] .*{reason}'"))
    }

    pub fn until_mode(&self, node: &str, mode: &str) -> Done {
        self.until(node, &format!("crm_attribute -n db-primary -G -q | grep -q '^{node} {mode}'"))
    }

    /// Powers a node off, and waits until the other one has fenced it.
    pub fn lose(&self, node: &str) -> Done {
        self.cluster.hosts.power(node, false)?;
        self.until(other(node), &format!("crm_mon -1 | grep -q 'OFFLINE.*{node}'"))
    }

    /// Checks that the survivor of a lost primary stays read-only, and says why.
    pub fn is_not_promoted(&self, node: &str) -> Done {
        self.until_reported(node, &format!("may lack transactions that {}", other(node)))?;
        self.until_healthy(node, false)?;
        self.until_idle(node)?;
        self.sh(node, "test \"$(sql -e 'select @@read_only + 0')\" = 1").map(drop)
    }

    /// Silently drops what this node sends to the other one, except for cluster traffic.
    pub fn block(&self, node: &str, blocked: bool) -> Done {
        let verb = if blocked { "add" } else { "del" };
        let peer = format!("$(getent hosts {} | cut -d' ' -f1)", other(node));
        self.sh(node, &format!("ip route {verb} blackhole {peer}")).map(drop)
    }

    /// Starts a client on the other node that inserts numbered rows into a new table on the primary, and waits until
    /// some are acknowledged.
    pub fn start_writer(&self, primary: &str, table: &str) -> Done {
        self.sh(primary, &format!("sql -e 'create table shop.{table} (n int primary key)'"))?;
        let statements =
            format!("sed 's/.*/insert into shop.{table} values (\\0); select \\0, sleep(0.005);/'");
        let client = format!("sql -uapp --protocol=tcp -h {primary} --unbuffered");
        let writer = format!("(seq 1000000 | {statements} | {client} > /srv/{table})");
        self.sh(other(primary), &format!("{writer} < /dev/null > /dev/null 2>&1 &"))?;
        self.until(other(primary), &format!("test $(wc -l < /srv/{table}) -gt 100"))
    }

    /// Checks that the new primary has every row that was acknowledged to the writer.
    pub fn has_every_row(&self, node: &str, table: &str) -> Done {
        let acknowledged = self.sh(node, &format!("tail -n 1 /srv/{table} | cut -f1"))?;
        let acknowledged = acknowledged.trim();
        let count = format!("sql -e 'select count(*) from shop.{table} where n <= {acknowledged}'");
        let stored = self.sh(node, &count)?;
        let summary = format!("{acknowledged} rows acknowledged, {} stored", stored.trim());
        let _ = writeln!(std::io::stderr(), "{summary}");
        if stored.trim() == acknowledged { Ok(()) } else { Err(summary) }
    }

    fn evidence(&self) -> String {
        let script = "crm_mon -1rfA; crm_attribute -n db-primary -G; tail -n 25 /srv/db/error.log /var/log/crm.log /var/log/crm/mysql.log; true";
        NODES.map(|node| self.cluster.must(node, script).unwrap_or_else(|error| error)).join("\n")
    }
}

/// The other node.
pub fn other(node: &str) -> &'static str {
    NODES[usize::from(node == NODES[0])]
}

fn single_server(pair: &Pair) -> Done {
    let script = "ends 7 agent monitor; agent start; agent start; agent monitor; agent monitor
        test \"$(sql -e 'select 6 * 7')\" = 42
        OCF_CHECK_LEVEL=10 agent monitor
        ends 1 grep -i 'aborted connection\\|access denied' /srv/db/error.log
        ends 0 test \"$(sql -e \"show global status like 'Aborted_connects'\" | cut -f2)\" = 0
        agent stop; agent stop; ends 7 agent monitor
        cp -a /srv/db/data /srv/db/empty";
    pair.by_hand_on_both(script)
}

/// The server is started as a distribution's unit does it: all its settings come from option files.
fn another_server(pair: &Pair) -> Done {
    let script = r"mkdir /srv/other; cp /srv/db/my.cnf /srv/other
        printf '%s\n' user=nobody datadir=/srv/db/data pid_file=/run/db/pid socket=/run/db/socket >> /srv/other/my.cnf
        start_other() {
            $OCF_RESKEY_binary --defaults-file=/srv/other/my.cnf < /dev/null > /srv/other/log 2>&1 &
            until test -s /run/db/pid && sql -e 'do 1' 2> /dev/null; do kill -0 $!; sleep 0.1; done
        }
        cp -a /srv/db/empty /srv/other/volume; install -d -o nobody /srv/other/volume/on_volume
        start_other
        (export OCF_RESKEY_datadir=/srv/other/volume
            ends 7 agent monitor; ends 1 agent start 2> /srv/other/reason; agent stop)
        grep 'runs on /srv/db/data, not /srv/other/volume' /srv/other/reason
        test -s /run/db/pid; sql -e 'do 1'
        mount --bind /srv/other/volume /srv/db/data
        ends 1 agent monitor; agent stop; ends 1 sql -e 'do 1'; umount /srv/db/data
        start_other
        mount --bind /srv/other/volume /srv/db/data
        agent start; agent monitor; test -d /proc/$(cat /run/db/pid)/cwd/on_volume
        agent stop; umount /srv/db/data; rm -r /srv/other";
    pair.by_hand("node1", script).map(drop)
}

fn interrupted_starts(pair: &Pair) -> Done {
    let script = r#"nothing_left() { agent stop; ends 1 pgrep -f -- '--pid-fil[e]=/run/db/pid'; ends 7 agent monitor; }
        OCF_RESKEY_CRM_meta_timeout=1 ends 1 agent start
        nothing_left
        for moment in 0.001 0.005 0.02 0.1 0.3 0.8; do
            timeout -s KILL $moment crm agent crm mysql start || true
            OCF_RESKEY_CRM_meta_timeout=20000 nothing_left
        done"#;
    pair.by_hand("node1", script).map(drop)
}

/// Both servers reject a replication password of this length, and MariaDB quotes it.
fn secret_stays_secret(pair: &Pair) -> Done {
    let script = r#"export OCF_RESKEY_CRM_meta_promotable=true OCF_RESKEY_replication_user=lengthy
        export OCF_RESKEY_replication_passwd=$(printf 'hunter2%.0s' $(seq 15))
        OCF_RESKEY_CRM_meta_promotable=false agent start
        sql -e "set sql_log_bin=0; create user lengthy@localhost identified by '$OCF_RESKEY_replication_passwd';
            grant all on *.* to lengthy@localhost"
        printf '#!/bin/sh\necho "$*" >> /srv/arguments; exec %s "$@"\n' \
            "$(sed -n 's/^exec \([^ ]*\).*/\1/p' /usr/local/sbin/sql)" > /srv/client
        chmod 755 /srv/client
        OCF_RESKEY_client_binary=/srv/client OCF_RESKEY_CRM_meta_notify_master_uname=elsewhere \
            ends 1 agent start 2> /srv/errors
        grep 'ocf-exit-reason:.*ERROR' /srv/errors
        ends 1 grep hunter2 /srv/errors /srv/arguments
        agent stop"#;
    pair.by_hand("node1", script).map(drop)
}

fn read_only_start(pair: &Pair) -> Done {
    let script = r#"export OCF_RESKEY_CRM_meta_promotable=true
        if ! /srv/server -V | grep -q MariaDB; then
            agent start
            sql -e 'set persist super_read_only=OFF, read_only=OFF, sync_binlog=0, max_connections=77;
                set persist event_scheduler=ON; set persist_only skip_slave_start=OFF'
            agent stop; agent start
            values=$(sql -e 'select @@super_read_only + 0, @@sync_binlog, @@skip_slave_start + 0, @@max_connections,
                @@event_scheduler')
            ends 0 test "$(echo $values)" = '1 1 1 77 OFF'
            grep 'removed .*read_only=OFF' /srv/db/error.log
            agent stop
        fi
        OCF_RESKEY_additional_parameters='--read-only=0 --loose-super-read-only=0' ends 1 agent start 2> /srv/errors
        grep 'started writable' /srv/errors
        agent stop"#;
    pair.by_hand("node1", script).map(drop)
}

fn wrong_password(pair: &Pair) -> Done {
    NODES
        .iter()
        .try_for_each(|node| pair.sh(node, "cp /srv/client.cnf /root/.my.cnf").map(drop))?;
    pair.configure("séc'ret ")?;
    pair.sh("node1", "sql -e 'create database shop; create table shop.t (n int primary key)'")?;
    pair.until_healthy("node2", false)?;
    pair.until_reported("node2", "error 1045 (access denied)")?;
    pair.lose("node1")?;
    pair.is_not_promoted("node2")?;
    pair.cluster.hosts.power("node1", true)?;
    pair.until_primary("node1")?;
    pair.sh("node1", r#"sql -e "alter user repl@'%' identified by 'séc''ret '""#)?;
    pair.until_healthy("node2", true)?;
    pair.until_query("node2", "select count(*), @@read_only + 0 from shop.t", "0\t1")
}

fn lagging_replica(pair: &Pair) -> Done {
    let delay = |seconds: u32| {
        let script = format!(
            "sql -e 'stop replica sql_thread'
             sql -e 'change replication source to source_delay={seconds}; start replica' ||
             sql -e 'stop replica; change master to master_delay={seconds}; start replica'"
        );
        pair.sh("node2", &script)
    };
    delay(100_000)?;
    pair.sh(
        "node1",
        "sql -e 'set timestamp=unix_timestamp() - 1000; insert into shop.t values (1)'",
    )?;
    pair.until_reported("node2", " s behind")?;
    pair.until_healthy("node2", false)?;
    delay(0)?;
    pair.until_query("node2", "select count(*) from shop.t", "1")?;
    pair.until_healthy("node2", true)
}

fn switchover(pair: &Pair) -> Done {
    pair.start_writer("node1", "moved")?;
    let lock = "sql -e 'lock tables shop.t write; select sleep(100000)'";
    pair.sh("node1", &format!("{lock} < /dev/null > /dev/null 2>&1 &"))?;
    pair.until("node1", "sql -e 'show processlist' | grep -q 'sleep(100000)'")?;
    pair.sh("node2", "crm_standby -N node1 -v on")?;
    pair.until_primary("node2")?;
    pair.sh("node1", "grep -q 'demote db.*read_only is blocked' /var/log/crm.log")?;
    pair.has_every_row("node2", "moved")?;
    pair.sh("node2", "sql -e 'insert into shop.t values (2)'; crm_standby -N node1 -v off")?;
    pair.until_query("node1", "select count(*), @@read_only + 0 from shop.t", "2\t1")?;
    pair.until_healthy("node1", true)
}

fn blocked_and_diverged(pair: &Pair) -> Done {
    pair.block("node2", true)?;
    pair.sh("node2", "sql -e 'insert into shop.t values (3)'")?;
    pair.until_healthy("node1", false)?;
    pair.lose("node2")?;
    pair.is_not_promoted("node1")?;
    pair.sh("node1", "crm_attribute -n db-primary -v node1")?;
    pair.until_primary("node1")?;
    pair.sh("node1", "sql -e 'insert into shop.t values (4); insert into shop.t values (5)'")?;
    pair.cluster.hosts.power("node2", true)?;
    pair.until_reported("node2", "has diverged")?;
    pair.until_healthy("node2", false)?;
    pair.until_query("node2", "select sum(n), @@read_only + 0 from shop.t", "6\t1")?;
    if !pair.sh("node2", "/srv/server -V")?.contains("MariaDB") {
        // An empty transaction on the primary stands for the one that it lacks.
        let executed = pair.sh("node2", "sql -r -e 'select @@gtid_executed'")?;
        let repair = format!(
            "gtid=$(sql -e \"select gtid_subtract('{}', @@gtid_executed)\")
             sql -e \"set gtid_next='$gtid'; begin; commit\"",
            executed.trim()
        );
        pair.sh("node1", &repair)?;
        pair.until_query("node2", "select sum(n) from shop.t", "15")?;
    }
    // An empty server rebuilds itself from the primary's binary log.
    pair.sh("node1", "crm_standby -N node2 -v on")?;
    pair.until_idle("node1")?;
    let renew = "rm -r /srv/db/data; mv /srv/db/empty /srv/db/data; rm -f /srv/db/data/auto.cnf
        sed -i 's/^server_id=.*/server_id=3/' /srv/db/my.cnf; crm_standby -N node2 -v off";
    pair.sh("node2", renew)?;
    pair.until_query("node2", "select sum(n) from shop.t", "12")?;
    pair.until_healthy("node2", true)
}

fn semi_sync_without_replica(pair: &Pair) -> Done {
    pair.sh("node1", "crm_resource -r db --set-parameter semi_sync -v true")?;
    pair.until_mode("node1", "semi-sync")?;
    pair.until_idle("node1")?;
    pair.block("node1", true)?;
    // The commit returns only after the cluster knows that the replica must not be promoted.
    pair.sh(
        "node1",
        "timeout 300 sql -e 'insert into shop.t values (6)'; crm_attribute -n db-primary -G -q | grep alone",
    )?;
    pair.until_reported("node1", "replication is suspended")?;
    pair.block("node1", false)?;
    pair.until_mode("node1", "semi-sync")?;
    pair.until_healthy("node2", true)
}

fn loss_under_writes(pair: &Pair) -> Done {
    pair.start_writer("node1", "lost")?;
    pair.until_mode("node1", "semi-sync")?;
    let save = "cd /srv; crm apply --export > cluster.crm; crm configure save saved.crm; crm cluster backup backup
        crm configure history | awk '$1 + 0 { print $1; exit }' > revision";
    pair.sh("node2", save)?;
    pair.cluster.hosts.power("node1", false)?;
    // Each poll applies the file, from the loss until the promotion. The first line is the verdict.
    let apply = r#"DB_REPLICATION_PASSWD="séc'ret " crm apply --prune /srv/cluster.crm 2>&1 | grep -v 'not recorded yet' | head -n 1 >> /srv/applied"#;
    pair.until("node2", &format!("{apply}\ntest \"$(sql -e 'select @@read_only + 0')\" = 0"))?;
    pair.until_idle("node2")?;
    let applied = pair.sh("node2", &format!("{apply}; cat /srv/applied"))?;
    if applied.lines().count() < 3 || !applied.lines().all(|line| line.starts_with("No changes")) {
        return Err(format!("the unchanged file was applied with these results:\n{applied}"));
    }
    pair.sh("node2", "crm_mon -1 | grep -q 'OFFLINE.*node1'")?;
    pair.has_every_row("node2", "lost")?;
    pair.sh("node2", "timeout 300 sql -e 'insert into shop.t values (7)'").map(drop)
}

/// The file, the revision and the backup are from the time when node1 was the primary.
fn older_configurations(pair: &Pair) -> Done {
    for command in [
        "configure load replace /srv/saved.crm",
        "configure rollback $(cat /srv/revision)",
        "cluster restore /srv/backup",
    ] {
        // The property forces a commit. Its difference would show a change of the record even if the agent repaired it.
        let script = format!(
            "crm configure property batch-limit=7
             crm {command}
             crm_attribute -n db-primary -G -q | grep '^node2 '
             revision=$(crm configure history | awk '$1 + 0 {{ n = $1 }} /replace|rollback|restore/ {{ print n; exit }}')
             crm configure history $revision | grep '^[-+] '"
        );
        let difference = pair.sh("node2", &script)?;
        let mut lines = difference.lines().skip(1);
        if !difference.contains("batch-limit=7") || lines.any(|line| line.contains("db-primary")) {
            return Err(format!("{command} has committed:\n{difference}"));
        }
    }
    pair.until_primary("node2")
}
