//! How `ocf:crm:mysql` recovers from a crash, a new password and damaged data. Each scene begins with node1 as the
//! semi-synchronous primary and node2 as a healthy replica; `CRM_SCENE=WORD` selects scenes.

use crm_tests::agents::cluster::NODES;
use crm_tests::skip;

use super::database_features::{play, use_semi_sync};
use super::databases::{Done, Pair, Scene, other, prefix};
use crate::runner::Case;

const SCENES: &[(&str, Scene)] = &[
    // First, so that node2 has never been the primary.
    ("a reseed after a write to the replica of a busy primary", reseed_overtaken),
    ("a reseed beside a backup job, then power losses", reseed_beside_backup_job),
    ("a reset of the binary log", log_reset),
    ("logs that were deleted by hand", deleted_logs),
    ("a primary without a binary log", without_log),
    ("a replica that listens on loopback", loopback_replica),
    ("a backup that is restored on the primary", restored_primary),
    ("a restored primary that the administrator chooses late", restored_and_chosen),
    ("a replica that the agent has not attached", unattached_replica),
    ("a replication filter", replication_filter),
    ("a filter of the binary log", log_filter),
    ("a replica that skips errors", skipped_errors),
    ("acknowledgements that were switched off", withheld_acknowledgements),
    ("an upgrade finds asynchronous replication", asynchronous_pair),
    ("an account that may not enable semi_sync", unavailable_semi_sync),
    ("an account without its privileges", revoked_privileges),
    ("a standby with a broken replica", standby_with_broken_replica),
    ("a standby with a slow shutdown", standby_with_slow_shutdown),
    ("a switchover with an abandoned transaction", abandoned_transaction),
    ("a replica that catches up", catching_up),
    ("a new password", new_password),
    ("a refused login", refused_login),
    ("a reseed under writes", reseed_diverged),
    ("a reseed that fails", failed_reseed),
    ("a reseed of a server that cannot start", reseed_empty),
    ("a reinstalled server with empty tables", reinstalled),
    ("an automatic reseed", automatic_reseed),
    ("crashes with a commit under way", crashes),
    ("a crash that cannot be rolled back", lasting_write),
    ("the disk of a single server", single_disk),
];

/// The test.
pub fn case() -> Case {
    Case::isolated(
        "databases_repairs",
        || prefix().and(skip::root()),
        || Ok(play(&prefix()?, use_semi_sync, SCENES)?),
    )
}

impl Pair {
    pub fn until_condition(&self, code: &str) -> Done {
        self.until("node1", &format!("crm --json status | grep -q '\"code\": *\"{code}\"'"))
    }

    pub fn until_protected(&self, replica: &str) -> Done {
        self.until_mode(other(replica), "semi-sync")?;
        self.replicates(replica)?;
        self.until(replica, "! crm --json status | grep 'condition-warning\\|condition-critical'")?;
        self.until_idle(replica)
    }

    /// Runs a command that must fail with these words.
    fn refuses(&self, command: &str, words: &str) -> Done {
        self.sh("node1", &format!("if {command} > /srv/said 2>&1 < /dev/null; then exit 1; fi; cat /srv/said; grep -q '{words}' /srv/said")).map(drop)
    }

    /// Checks that `work` neither restarts a server nor changes a role.
    pub fn undisturbed(&self, work: impl FnOnce() -> Done) -> Done {
        let marks = || {
            NODES.map(|node| {
                self.sh(node, "cat /run/db/pid; grep -c 'mote db' /var/log/crm.log || true")
            })
        };
        let before = marks();
        work().and_then(|()| self.until_protected("node2"))?;
        let after = marks();
        if before == after {
            Ok(())
        } else {
            Err(format!("processes and changes of the role: {before:?}, then {after:?}"))
        }
    }

    fn change_account(&self, password: &str) -> Done {
        self.sql("node1", &format!("alter user repl@'%' identified by '{password}', repl@localhost identified by '{password}'")).map(drop)
    }

    fn diverge(&self, node: &str) -> Done {
        self.sh(node, "sql -e 'set global super_read_only=0' 2> /dev/null || true; sql -e 'create database errant'").map(drop)
    }

    /// Checks that the divergent database is only among the old files.
    fn has_kept_old_files(&self, node: &str) -> Done {
        self.until(node, "ls -d /srv/db/data/.crm-reseed/old-*/errant")?;
        self.until_protected(node)?;
        self.sh(node, "! sql -e 'show databases' | grep 'errant\\|reseed'")?;
        self.until_condition("old-data-kept")
    }
}

fn catching_up(pair: &Pair) -> Done {
    pair.until_protected("node2")?;
    pair.sh(
        "node2",
        "sql -e 'lock tables shop.t read; select sleep(100000)' < /dev/null > /dev/null 2>&1 &",
    )?;
    let holder = "sql -e 'show processlist' | grep 'sleep(100000)'";
    pair.until("node2", holder)?;
    pair.sql("node1", "insert into shop.t select count(*) from shop.t")?;
    pair.until_condition("replica-paused")?;
    pair.until_healthy("node2", true)?;
    pair.sh("node2", &format!("sql -e \"kill $({holder} | cut -f1)\""))?;
    pair.until_protected("node2")
}

/// In both orders, as a parameter and as a secret, and while the replica is stopped.
fn new_password(pair: &Pair) -> Done {
    let set = |kind: &str, password: &str| {
        pair.sh("node1", &format!("crm resource {kind} db set replication_passwd {password}"))
            .map(drop)
    };
    let uses = |password: &str| {
        let stored = "cat /srv/db/data/master.info || sql -e 'select User_password from mysql.slave_master_info'";
        pair.until("node2", &format!("({stored}) | grep -x {password}"))
    };
    for (kind, password) in [("param", "second"), ("secret", "third")] {
        pair.undisturbed(|| {
            pair.change_account(password)?;
            pair.until_condition("login-refused")?;
            set(kind, password).and_then(|()| uses(password))
        })?;
    }
    pair.undisturbed(|| {
        set("secret", "fourth")?;
        pair.until_condition("login-refused")?;
        pair.replicates("node2")?;
        pair.change_account("fourth").and_then(|()| uses("fourth"))
    })?;
    pair.sh("node1", "crm_standby -N node2 -v on")?;
    pair.until_idle("node1")?;
    // On MySQL, a change of an account blocks all logins while it waits for a replica.
    pair.sql("node1", "insert into shop.t select count(*) from shop.t")?;
    pair.change_account("secret").and_then(|()| set("secret", "secret"))?;
    pair.sh("node1", "crm_standby -N node2 -v off")?;
    pair.until_protected("node2")
}

/// The agent's login as root fails too.
fn refused_login(pair: &Pair) -> Done {
    let on_both = |script| NODES.iter().try_for_each(|node| pair.sh(node, script).map(drop));
    pair.undisturbed(|| {
        on_both("printf '[client]\\ndatabase=missing\\n' > /etc/my.cnf")?;
        pair.change_account("other")?;
        pair.until(
            "node1",
            "test $(crm status | grep -c '^  [*] db on .*cannot manage its replication') = 2",
        )?;
        pair.until("node2", "crm_attribute -N node2 -l reboot -n master-db -G -q | grep INFINITY")?;
        on_both("rm /etc/my.cnf")?;
        pair.change_account("secret")
    })
}

fn reseed_diverged(pair: &Pair) -> Done {
    pair.diverge("node2")?;
    pair.until("node1", "crm cluster health 2>&1 | grep 'crm repair reseed db node2'")?;
    pair.refuses("crm -F repair reseed db node1", "node1 is the primary")?;
    pair.refuses("crm -F repair reseed db node9", "no node node9")?;
    pair.refuses("crm -F repair reseed power node2", "not a promotable clone")?;
    pair.refuses("crm repair reseed db node2", "node2 has transactions that node1 lacks")?;
    pair.start_writer("node1", "copied")?;
    pair.sh("node1", "crm -F repair reseed db-clone node2")?;
    pair.has_kept_old_files("node2")?;
    if pair.is_mariadb()? {
        // A new replica must not take the log of the copy for the whole history.
        let first = pair.sql("node2", "show binary logs")?;
        let first = first.split_whitespace().next().unwrap_or_default();
        pair.expect("node2", &format!("select binlog_gtid_pos('{first}', 4) != ''"), "1")?;
    }
    pair.switch_to("node2")?;
    pair.has_every_row("node2", "copied")?;
    // The old files of a primary are not copied.
    pair.sh("node1", "crm -F repair reseed db node1; ! find /srv/db/data -name errant | grep .")?;
    pair.sh("node2", "rm -r /srv/db/data/.crm-reseed")?;
    pair.switch_to("node1")?;
    pair.has_every_row("node2", "copied")
}

/// The primary's sequence numbers pass that of the replica's own transaction. In the second round, the replica is a
/// former primary.
fn reseed_overtaken(pair: &Pair) -> Done {
    for replica in ["node2", "node1"] {
        let primary = other(replica);
        let table = format!("overtaken_{replica}");
        let reseed = format!("crm repair reseed db {replica}");

        pair.until_protected(replica)?;
        pair.refuses(&reseed, &format!("if {replica} has changes that {primary} lacks"))?;

        pair.diverge(replica)?;
        pair.start_writer(primary, &table)?;
        pair.until_condition("errant-transactions")?;
        pair.until_reported(primary, "has diverged")?;
        pair.refuses(&reseed, &format!("{replica} has transactions that {primary} lacks"))?;

        let command =
            pair.sh("node1", "sed -n 's/.*, run .\\(.*\\). on the replica.*/\\1/p' /srv/said")?;
        let shown =
            pair.sh(replica, &format!("PATH=$(dirname $(readlink /srv/server)):$PATH; {command}"))?;
        if !shown.contains("create database errant") || shown.contains("shop") {
            return Err(format!("{command} has printed:\n{shown}"));
        }

        pair.sh(primary, &format!("crm -F repair reseed db {replica}"))?;
        pair.has_kept_old_files(replica)?;
        pair.sh(replica, "rm -r /srv/db/data/.crm-reseed")?;
        pair.switch_to(replica)?;
        pair.has_every_row(replica, &table)?;
    }
    Ok(())
}

/// The copy takes over, the old primary returns, and then the copy's node loses its power.
fn reseed_beside_backup_job(pair: &Pair) -> Done {
    if !pair.is_mariadb()? {
        return Ok(());
    }

    let job = "[mariabackup] tables-exclude=archive compress [xtrabackup] user=bk password=nightly \
               [mariadb-backup] databases=mysql [client] password=other";
    for node in NODES {
        pair.sh(
            node,
            &format!(
                "cp /srv/db/my.cnf /srv/plain.cnf; set -f; printf '%s\\n' {job} >> /srv/db/my.cnf"
            ),
        )?;
    }
    pair.sql("node1", "create table shop.archive (n int); insert into shop.archive values (7)")?;
    pair.sh("node2", "crm resource clear db-clone; crm -F repair reseed db node2")?;

    for primary in NODES {
        let replica = other(primary);
        let table = format!("lost_{primary}");

        pair.until_protected(replica)?;
        pair.start_writer(primary, &table)?;
        pair.lose(primary)?;
        pair.until_primary(replica)?;

        pair.has_every_row(replica, &table)?;
        pair.expect(replica, "select n from shop.archive", "7")?;
        pair.cluster.hosts.power(primary, true)?;
    }

    pair.until_protected("node2")?;
    for node in NODES {
        pair.sh(node, "cp /srv/plain.cnf /srv/db/my.cnf; rm -rf /srv/db/data/.crm-reseed")?;
    }
    Ok(())
}

/// A purge changes nothing. The reset comes while the replica is stopped, and the new log has passed the old one before
/// the next monitor. The primary is a former replica, whose old position is far ahead of the new log.
fn log_reset(pair: &Pair) -> Done {
    let reset = if pair.is_mariadb()? { "reset master" } else { "reset binary logs and gtids" };
    let unmonitored = |statements: &str| {
        pair.sh("node1", "crm -w node standby node2; crm -w resource maintenance db-clone on")?;
        pair.sql("node1", statements)?;
        pair.sh("node1", "crm -w resource maintenance db-clone off; crm -w node online node2")
    };

    pair.until_protected("node2")?;
    pair.switch_to("node2")?;
    pair.start_writer("node2", "before_reset")?;
    pair.until_protected("node1")?;
    pair.switch_to("node1")?;

    pair.until_protected("node2")?;
    let newest = pair.sh("node1", "sql -e 'flush logs; show binary logs' | tail -n 1 | cut -f1")?;
    unmonitored(&format!("purge binary logs to '{}'", newest.trim()))?;
    pair.until_protected("node2")?;

    // The first reset keeps the old log short.
    for count in [5, 50] {
        let table = format!("shop.reset_{count}");
        let rows: String =
            (0..count).map(|n| format!("; insert into {table} values ({n})")).collect();
        unmonitored(&format!("{reset}; create table {table} (n int primary key){rows}"))?;

        pair.until_reported("node2", "binary log was reset")?;
        pair.until_healthy("node2", false)?;
        pair.sh("node1", "crm -F repair reseed db node2")?;
        pair.sql("node1", &format!("insert into {table} values (-1)"))?;
        pair.until_protected("node2")?;
        pair.until_query(
            "node2",
            &format!("select count(*) from {table}"),
            &(count + 1).to_string(),
        )?;
    }
    pair.sh("node2", "rm -r /srv/db/data/.crm-reseed").map(drop)
}

fn deleted_logs(pair: &Pair) -> Done {
    // MySQL's `gtid_purged` does not show them, so its replicas are reseeded.
    if !pair.is_mariadb()? {
        return Ok(());
    }

    pair.until_protected("node2")?;
    pair.sh("node1", "crm -w resource maintenance db-clone on; sql -e 'flush logs; flush logs'")?;
    pair.replicates("node2")?;
    pair.sh(
        "node1",
        "cd /srv/db/data; rm $(head -n -1 binlog.index); crm -w resource maintenance db-clone off",
    )?;

    pair.until_protected("node2")?;
    pair.sh(
        "node1",
        "sql -e \"purge binary logs to '$(tail -n 1 /srv/db/data/binlog.index | cut -d/ -f2)'\"",
    )
    .map(drop)
}

/// Restarts node2's server after a command that edits its option file.
fn reconfigure_node2(pair: &Pair, edit: &str) -> Done {
    let script = format!(
        "crm -F -w node standby node2 || true; {edit} /srv/db/my.cnf; crm -w node online node2"
    );
    pair.sh("node2", &script).map(drop)
}

fn without_log(pair: &Pair) -> Done {
    pair.until_protected("node2")?;
    reconfigure_node2(pair, "sed -i s/^log_bin=.*/skip_log_bin/")?;
    pair.until_condition("unfit-as-primary")?;
    pair.until_healthy("node2", true)?;

    pair.switch_to("node2")?;
    pair.sql("node2", "create table shop.unlogged select 1 as n")?;
    pair.until_reported("node1", "binary log was reset or switched off")?;

    // node1 has the same position, but must not take over.
    reconfigure_node2(pair, "sed -i s/^skip_log_bin/log_bin=binlog/")?;
    pair.until_primary("node2")?;
    pair.sh("node1", "crm -F repair reseed db node1; rm -r /srv/db/data/.crm-reseed")?;
    pair.until_query("node1", "select n from shop.unlogged", "1")?;
    pair.until_protected("node1")?;
    pair.switch_to("node1")
}

fn loopback_replica(pair: &Pair) -> Done {
    pair.until_protected("node2")?;
    reconfigure_node2(pair, "echo bind_address=127.0.0.1 >>")?;
    pair.until_reported("node1", "no other host can connect")?;

    reconfigure_node2(pair, "sed -i /^bind_address/d")?;
    pair.until_protected("node2")
}

fn restored_primary(pair: &Pair) -> Done {
    let stop = "crm -w resource stop db-clone";
    let start = "crm -w resource start db-clone";

    pair.until_protected("node2")?;
    pair.sql("node1", "create table shop.restored select 1 as n")?;
    pair.sh("node1", &format!("{stop}; cp -a /srv/db/data /srv/db/backup; {start}"))?;
    pair.until_primary("node1")?;
    pair.sql("node1", "delete from shop.restored")?;
    pair.until_query("node2", "select count(*) from shop.restored", "0")?;

    let restore = "rm -r /srv/db/data; mv /srv/db/backup /srv/db/data";
    let choose = "crm_attribute -n db-primary -v node1; crm_attribute -n db-needs-reseed -v node2";
    pair.sh(
        "node1",
        &format!("{stop}; {restore}; {choose}; {start}; crm -F repair reseed db node2"),
    )?;

    pair.until_protected("node2")?;
    pair.until_query("node2", "select count(*) from shop.restored", "1")?;
    pair.sh("node2", "rm -r /srv/db/data/.crm-reseed").map(drop)
}

/// The replica returns only after the restored server has used its last GTIDs again.
fn restored_and_chosen(pair: &Pair) -> Done {
    let stop = "crm -w resource stop db-clone";
    let start = "crm resource start db-clone";

    pair.until_protected("node2")?;
    pair.sql("node1", "create table shop.chosen select 1 as n")?;
    pair.sh("node1", &format!("{stop}; cp -a /srv/db/data /srv/db/backup; {start}"))?;
    pair.until_primary("node1")?;
    pair.sql("node1", "delete from shop.chosen")?;
    pair.until_query("node2", "select count(*) from shop.chosen", "0")?;

    let restore = "rm -r /srv/db/data; mv /srv/db/backup /srv/db/data";
    pair.sh("node1", &format!("{stop}; crm -w node standby node2; {restore}; {start}"))?;
    pair.until_reported("node1", "may lack transactions")?;
    pair.sh("node1", "crm_attribute -n db-primary -v node1")?;
    pair.until_primary("node1")?;
    pair.sql("node1", "insert into shop.chosen values (2); insert into shop.chosen values (3)")?;

    pair.sh("node1", "crm node online node2")?;
    pair.until_reported("node1", "binary log was reset")?;
    pair.sh("node1", "crm -F repair reseed db node2")?;
    pair.until_protected("node2")?;
    pair.until_query("node2", "select sum(n) from shop.chosen", "6")?;
    pair.sh("node2", "rm -r /srv/db/data/.crm-reseed").map(drop)
}

/// The state of a server that an enabled unit has started at boot.
fn unattached_replica(pair: &Pair) -> Done {
    let side = if pair.is_mariadb()? { "slave" } else { "replica" };

    pair.until_protected("node2")?;
    pair.sh(
        "node2",
        "crm -w resource maintenance db-clone on; rm $(find /run -name 'mysql*.password')",
    )?;
    pair.sql(
        "node2",
        &format!(
            "stop replica; set global rpl_semi_sync_{side}_enabled=0, sync_binlog=0; start replica"
        ),
    )?;
    pair.sh("node2", "crm -w resource maintenance db-clone off")?;

    pair.until_query("node2", &format!("select @@rpl_semi_sync_{side}_enabled"), "1")?;
    pair.until_protected("node2")?;

    pair.switch_to("node2")?;
    pair.until_query("node2", "select @@sync_binlog", "1")?;
    pair.until_protected("node1")?;
    pair.switch_to("node1")
}

fn log_filter(pair: &Pair) -> Done {
    pair.until_protected("node2")?;
    reconfigure_node2(pair, "echo binlog_ignore_db=scratch >>")?;
    pair.until_protected("node2")?;

    pair.switch_to("node2")?;
    pair.until("node1", "crm status | grep 'would not survive.*has binlog_ignore_db=scratch'")?;

    pair.sh("node1", "crm -F -w resource move db-clone node1; crm resource clear db-clone")?;
    pair.until_primary("node1")?;
    reconfigure_node2(pair, "sed -i /^binlog_ignore_db/d")?;
    pair.until_protected("node2")
}

fn skipped_errors(pair: &Pair) -> Done {
    reconfigure_node2(pair, "echo slave_skip_errors=1062 >>")?;
    pair.until("node1", "crm status | grep 'would not survive.*_skip_errors'")?;

    reconfigure_node2(pair, "sed -i /^slave_skip_errors/d")?;
    pair.until_protected("node2")
}

fn withheld_acknowledgements(pair: &Pair) -> Done {
    let side = if pair.is_mariadb()? { "slave" } else { "replica" };
    pair.until_protected("node2")?;

    let switch = format!("rpl_semi_sync_{side}_enabled");
    pair.sql("node2", &format!("stop replica; set global {switch}=0; start replica"))?;

    pair.until_query("node2", &format!("select @@{switch}"), "1")?;
    pair.until_protected("node2")
}

/// The servers and the record are put into the state in which release 0.5 leaves a pair that has not set `semi_sync`.
fn asynchronous_pair(pair: &Pair) -> Done {
    let [source, replica] =
        if pair.is_mariadb()? { ["master", "slave"] } else { ["source", "replica"] };
    let processes = || ["node1", "node2"].map(|node| pair.sh(node, "cat /run/db/pid"));
    pair.until_protected("node2")?;
    let before = processes();

    pair.set_maintenance(true)?;
    pair.until_released("node1")?;
    pair.sql("node1", &format!("set global rpl_semi_sync_{source}_enabled=0"))?;
    pair.sql("node2", &format!("stop replica; set global rpl_semi_sync_{replica}_enabled=0"))?;
    let record = "crm_attribute -n db-primary -G -q | sed 's/alone/async/; s/ covers=.*//'";
    pair.sh("node1", &format!("crm_attribute -n db-primary -v \"$({record})\""))?;
    pair.set_maintenance(false)?;

    // Without a replica, commits do not wait, and the record does not forbid a failover.
    pair.until("node1", "crm status | grep 'replication is still asynchronous'")?;
    pair.sql("node1", "create table shop.upgraded (n int primary key)")?;
    pair.expect("node1", &format!("select @@rpl_semi_sync_{source}_enabled"), "0")?;
    pair.sh("node1", "crm_attribute -n db-primary -G -q | grep '^node1 async'")?;

    pair.sql("node2", "start replica")?;
    pair.until_protected("node2")?;
    if processes() == before { Ok(()) } else { Err("a server was restarted".into()) }
}

/// MySQL has no separate privilege for it.
fn unavailable_semi_sync(pair: &Pair) -> Done {
    if !pair.is_mariadb()? {
        return Ok(());
    }
    let privileges = "super, replication master admin on *.*";
    let accounts = pair.sql(
        "node1",
        "select group_concat(concat('repl@', quote(host))) from mysql.user where user='repl'",
    )?;
    pair.until_protected("node2")?;

    pair.set_maintenance(true)?;
    pair.until_released("node1")?;
    pair.sql("node1", "set global rpl_semi_sync_master_enabled=0")?;
    pair.sql("node1", &format!("revoke {privileges} from {accounts}"))?;
    pair.set_maintenance(false)?;
    pair.until("node1", "crm status | grep 'would not survive.*may not enable semi_sync'")?;
    pair.until_mode("node1", "async")?;
    pair.sql("node1", "create table shop.unprivileged (n int primary key)")?;

    pair.sql("node1", &format!("grant {privileges} to {accounts}"))?;
    pair.until_protected("node2")
}

fn revoked_privileges(pair: &Pair) -> Done {
    let privileges = if pair.is_mariadb()? { "read_only admin" } else { "system_variables_admin" };
    let accounts = pair.sql(
        "node1",
        "select group_concat(concat('repl@', quote(host))) from mysql.user where user='repl'",
    )?;

    pair.sql("node1", &format!("revoke super, {privileges} on *.* from {accounts}"))?;
    pair.until("node1", "crm status | grep 'would not survive.*may not set read_only'")?;

    pair.sql("node1", &format!("grant super, {privileges} on *.* to {accounts}"))?;
    pair.until_protected("node2")
}

fn replication_filter(pair: &Pair) -> Done {
    let set_filter = |pattern: &str| {
        let statement = match (pair.is_mariadb()?, pattern) {
            (true, _) => format!("set global replicate_wild_ignore_table='{pattern}'"),
            (false, "") => "change replication filter replicate_wild_ignore_table=()".into(),
            (false, _) => {
                format!("change replication filter replicate_wild_ignore_table=('{pattern}')")
            }
        };
        pair.sql("node2", &format!("stop replica; {statement}; start replica"))
    };

    set_filter("scratch.%")?;
    pair.until("node1", "crm status | grep 'would not survive.*replication filter'")?;
    pair.until_healthy("node2", true)?;

    set_filter("")?;
    pair.until(
        "node1",
        "crm status | grep -E 'up, (protected|failover untested|fencing untested):.*db-clone'",
    )
}

fn standby_with_broken_replica(pair: &Pair) -> Done {
    pair.until_protected("node2")?;
    pair.sql("node2", "stop replica")?;
    pair.sql("node1", "insert into shop.t select count(*) from shop.t")?;
    pair.until_healthy("node2", false)?;

    // Without a terminal, the command warns and continues.
    pair.sh(
        "node1",
        "crm node standby node1 < /dev/null > /srv/said 2>&1; cat /srv/said
         grep 'WARNING: the copy of db on node2 is not promotable (replication has stopped' /srv/said",
    )?;
    pair.until_reported("node2", "replication has stopped before the last transactions of node1")?;

    pair.sh("node1", "crm node online node1")?;
    pair.until_primary("node1")?;
    pair.until_protected("node2")
}

/// The new primary accepts writes while the old server is still shutting down.
fn standby_with_slow_shutdown(pair: &Pair) -> Done {
    pair.sh("node1", "crm resource clear db-clone")?;
    pair.until_protected("node2")?;
    pair.start_writer("node1", "drained")?;

    // A stop waits for every process that names the PID file.
    pair.sh(
        "node1",
        "touch /srv/hold
         sh -c 'trap \"touch /srv/stopping\" TERM; while [ -e /srv/hold ]; do sleep 0.2; done' \
             mysqld --pid-file=/run/db/pid < /dev/null > /dev/null 2>&1 &
         crm node standby node1",
    )?;
    pair.until("node1", "test -e /srv/stopping")?;
    pair.expect("node2", "select @@read_only + 0", "0")?;
    pair.has_every_row("node2", "drained")?;

    pair.sh("node1", "rm /srv/hold")?;
    pair.until_idle("node1")?;
    pair.sh("node1", "crm node online node1")?;
    pair.until_protected("node1")?;
    pair.switch_to("node1")
}

/// A client never ends its transaction, as when the service address has left its server.
fn abandoned_transaction(pair: &Pair) -> Done {
    pair.sql("node1", "create table shop.held (n int primary key)")?;
    pair.until_protected("node2")?;
    pair.sh(
        "node1",
        "(echo 'begin; insert into shop.held values (1); select 1;'; sleep 100002) < /dev/null 2> /dev/null |
             sql --unbuffered > /srv/held 2>&1 &",
    )?;
    pair.until("node1", "grep -x 1 /srv/held")?;

    pair.switch_to("node2")?;
    pair.sql("node2", "insert into shop.held values (1)")?;
    pair.until_query("node1", "select n from shop.held", "1")?;

    pair.until_protected("node1")?;
    pair.switch_to("node1")
}

/// The backup ends with an error after it has sent all its data, and then it hangs. MySQL has a table that cannot be cloned.
fn failed_reseed(pair: &Pair) -> Done {
    if !pair.is_mariadb()? {
        pair.sql("node1", "create table shop.plain (n int) engine=myisam")?;
        pair.refuses("crm -F repair reseed db node2", "convert shop.plain")?;
        return pair.sql("node1", "drop table shop.plain").map(drop);
    }
    let program = "$(dirname $(readlink /srv/server))/../bin/mariadb-backup";
    pair.undisturbed(|| {
        pair.sh("node1", &format!(
            "cp {program} /srv/real-backup
             printf '#!/bin/sh\\n/srv/real-backup \"$@\"; echo ERROR: planted >&2; exit 1' > /srv/failing
             chmod 755 /srv/failing; mount --bind /srv/failing {program}"
        ))?;
        pair.refuses("crm -F repair reseed db node2", "node1: .*planted")?;
        pair.sh("node2", "test ! -e /srv/db/data/.crm-reseed").map(drop)
    })?;
    // A healthy replica can still be promoted during the copy.
    pair.sh(
        "node1",
        "printf '#!/bin/sh\\nsleep 100001' > /srv/failing
        crm -F repair reseed db node2 < /dev/null > /srv/said 2>&1 &",
    )?;
    pair.until_reported("node1", "being reseeded: copying")?;
    pair.switch_to("node2")?;
    pair.until("node1", "grep 'has failed' /srv/said; ! pgrep -f 'slee[p] 100001'")?;
    pair.sh("node1", &format!("umount {program}"))?;
    pair.until_protected("node1")?;
    pair.switch_to("node1")
}

fn reseed_empty(pair: &Pair) -> Done {
    pair.sh("node2", "crm_standby -N node2 -v on")?;
    pair.until_idle("node2")?;
    pair.refuses("crm -F repair reseed db node2", "standby")?;
    pair.sh("node2", "rm -r /srv/db/data/*; mkdir /srv/db/data/mysql; chown nobody /srv/db/data/mysql; crm_standby -N node2 -v off")?;
    pair.until("node2", "crm status | grep -q 'exited during startup'")?;
    pair.until_idle("node2")?;
    pair.sh("node2", "crm status | grep 'crm repair reseed db node2'")?;
    pair.sh("node2", "crm -F repair reseed db node2; rm -r /srv/db/data/.crm-reseed")?;
    pair.until_protected("node2")
}

/// The primary is a copy, so its binary log lacks the older rows. With the tables in place, nothing would fail.
fn reinstalled(pair: &Pair) -> Done {
    pair.sh("node1", "crm -F repair reseed db node2")?;
    pair.switch_to("node2")?;
    pair.replicates("node1")?;
    pair.sh("node1", "crm_standby -N node1 -v on")?;
    pair.until_idle("node1")?;

    let schema = "set sql_log_bin=0; create database shop; create table shop.t (n int primary key)";
    pair.by_hand(
        "node1",
        &format!(
            "find /srv/db/data -mindepth 1 -delete; agent start; sql -e '{schema}'; agent stop"
        ),
    )?;
    pair.sh("node1", "crm_standby -N node1 -v off")?;
    pair.until("node1", "crm status | grep 'crm repair reseed db node1'")?;
    pair.expect("node1", "select count(*) from shop.t", "0")?;

    pair.sh("node1", "crm -F repair reseed db node1; rm -r /srv/db/data/.crm-reseed")?;
    pair.sh("node2", "rm -r /srv/db/data/.crm-reseed")?;
    pair.switch_to("node1")?;
    pair.until_protected("node2")
}

fn automatic_reseed(pair: &Pair) -> Done {
    let set = |is_on: bool| {
        pair.undisturbed(|| {
            pair.sh("node1", &format!("crm resource param db set auto_reseed {is_on}")).map(drop)
        })
    };
    set(true)?;
    pair.diverge("node2")?;
    pair.has_kept_old_files("node2")?;
    set(false)
}

/// The primary loses its power while a commit waits. The first time it cannot send the row, and the second time it gets no
/// acknowledgement, so it truncates a transaction that it must then fetch from its successor. MySQL has to reseed.
fn crashes(pair: &Pair) -> Done {
    let is_mariadb = pair.is_mariadb()?;
    pair.sh(
        "node1",
        &format!(
        "crm resource param db set semi_sync_timeout 100s; crm resource param db set auto_reseed {}
         crm resource clear db-clone", !is_mariadb
    ),
    )?;
    pair.until_idle("node1")?;
    for (primary, row, wanted) in [("node1", -1, "0"), ("node2", -2, "1")] {
        let (replica, count) =
            (other(primary), format!("select count(*) from shop.t where n = {row}"));
        pair.until_protected(replica)?;
        pair.block("node1", true)?;
        pair.sh(
            primary,
            &format!("sql -e 'insert into shop.t values ({row})' < /dev/null > /dev/null 2>&1 &"),
        )?;
        pair.until(primary, "sql -e 'show processlist' | grep 'semi-sync ACK'")?;
        pair.until_query(replica, &count, wanted)?;
        pair.lose(primary)?;
        pair.until_primary(replica)?;
        if replica == "node1" {
            pair.block(replica, false)?;
        }
        pair.cluster.hosts.power(primary, true)?;
        pair.until_protected(primary)?;
        pair.expect(primary, &count, wanted)?;
        if is_mariadb {
            pair.sh(primary, "grep 'truncated binlog' /srv/db/error.log")?;
        }
    }
    Ok(())
}

/// MariaDB refuses to truncate a write to a MyISAM table. The server must start all the same, and report its divergence.
fn lasting_write(pair: &Pair) -> Done {
    if !pair.is_mariadb()? {
        return Ok(());
    }
    pair.sh("node1", "crm resource param db set semi_sync_timeout 100s")?;
    pair.until_idle("node1")?;
    pair.sql("node1", "create table shop.plain (n int) engine=myisam")?;
    pair.until_protected("node2")?;
    pair.block("node1", true)?;
    for table in ["t", "plain"] {
        let insert = format!("insert into shop.{table} values (-3)");
        pair.sh("node1", &format!("sql -e '{insert}' < /dev/null > /dev/null 2>&1 &"))?;
        pair.until("node1", &format!("grep -q '{insert}' /srv/db/data/binlog.0*"))?;
    }
    pair.lose("node1")?;
    pair.until_primary("node2")?;
    pair.cluster.hosts.power("node1", true)?;
    pair.until_reported("node1", "has diverged")?;
    pair.sh("node1", "grep 'without truncation' /var/log/crm.log; crm -F repair reseed db node1")?;
    pair.switch_to("node1")
}

/// A third server, outside the cluster.
fn single_disk(pair: &Pair) -> Done {
    let script = r#"export OCF_RESKEY_datadir=/srv/small OCF_RESKEY_pid=/run/db/small.pid OCF_RESKEY_socket=/run/db/small \
            OCF_RESKEY_log=/srv/db/small.log OCF_RESKEY_additional_parameters=--skip-networking \
            CRM_CONDITIONS=1 OCF_RESKEY_CRM_meta_interval=1000
        reports() { ends $1 agent $2 2> /srv/said; cat /srv/said; grep -q "$3" /srv/said; }
        mkdir /srv/small; mount -t tmpfs -o size=$(($(du -sm /srv/db/empty | cut -f1) + 64))m none /srv/small
        cp -a /srv/db/empty/. /srv/small; agent start
        if sql -Ne 'select version()' | grep MariaDB; then
            reports 0 monitor log-not-flushed
            OCF_RESKEY_additional_parameters='--skip-networking --sync-binlog=1'; reports 0 monitor log-not-flushed
            agent stop; agent start
        fi
        reports 0 monitor "$(cat /run/db/small.pid)"; ends 1 grep crm-condition /srv/said
        small() { sql --socket=/run/db/small -e "$1"; }
        small 'set global innodb_flush_log_at_trx_commit=0, read_only=1'
        reports 0 monitor 'log-not-flushed.*at_trx_commit=0'; grep 'read-only.*refuses writes' /srv/said
        small 'set global innodb_flush_log_at_trx_commit=1, read_only=0'
        if sql -Ne 'select version()' | grep MariaDB; then
            record=$(ls /srv/small/m*_upgrade_info); cp $record /srv/record; echo 10.3.1-MariaDB > $record
            reports 0 monitor 'upgrade-needed.*tables of 10.3'; cp /srv/record $record
        fi
        OCF_CHECK_LEVEL=10 OCF_RESKEY_test_user=stranger OCF_RESKEY_test_passwd=x reports 0 monitor login-refused
        OCF_RESKEY_test_user=stranger OCF_RESKEY_test_passwd=x reports 0 monitor login-refused
        agent stop; OCF_RESKEY_additional_parameters='--skip-networking --sync-binlog=0'; agent start
        OCF_RESKEY_test_user=stranger reports 0 monitor 'log-not-flushed.*sync_binlog=0'; grep login-missing /srv/said
        mount -t tmpfs none /srv/small; reports 0 monitor 'critical.wrong-data-directory'; umount /srv/small
        mv /srv/small/mysql /srv/small/gone; reports 0 monitor 'critical.wrong-data-directory.*deleted'; mv /srv/small/gone /srv/small/mysql
        ends 1 cp /dev/zero /srv/small/fill; reports 0 monitor 'disk-full.*/srv/small'
        rm /srv/small/fill; agent stop; ends 1 cp /dev/zero /srv/small/fill
        OCF_RESKEY_start_stall_timeout=10 reports 1 start 'reason:the disk of /srv/small is full'
        OCF_RESKEY_CRM_meta_timeout=20000 agent stop; umount /srv/small"#;
    pair.by_hand("node1", script).map(drop)
}
