//! `ocf:crm:mysql` with the features by which a server writes, or acknowledges, on its own. Each scene begins with node1
//! as the primary and node2 as a healthy replica, so that `CRM_SCENE=WORD` can select it by a word of its name.

use crm_tests::agents::cluster::NODES;
use crm_tests::skip;

use super::databases::{Done, Pair, Scene, other, prefix};
use crate::runner::Case;

const SCENES: &[(&str, Scene)] = &[
    ("MEMORY tables", memory_tables),
    ("other channels", other_channels),
    ("missed notifications", missed_notifications),
    ("a damaged relay log", damaged_relay_log),
    ("super_read_only", super_read_only),
    ("a canceled commit", canceled_commit),
    ("a full disk", |pair| full_disk(pair, false)),
    ("a purge on a full disk", |pair| full_disk(pair, true)),
    ("read_only on the primary", read_only_primary),
    ("a scheduler that is started on a replica", scheduler_on_replica),
    ("scheduled events", scheduled_events),
];

/// The test.
pub fn case() -> Case {
    Case::isolated(
        "databases_features",
        || prefix().and(skip::root()),
        || Ok(play(&prefix()?, |_| Ok(()), SCENES)?),
    )
}

/// Sets up replication, and plays `first` and the selected scenes.
pub fn play(prefix: &str, first: Scene, scenes: &[(&str, Scene)]) -> Done {
    let pair = Pair::boot(prefix)?;
    // MySQL's event scheduler is on by default.
    let prepare = r#"sed -i "s/BY 'séc''ret '/BY 'secret'/; s/BY 'wrong'/BY 'secret'/" /srv/db/accounts.sql
        agent start; agent stop; cp -a /srv/db/data /srv/db/empty
        ! /srv/server -V | grep -q MariaDB || echo event_scheduler=ON >> /srv/db/my.cnf"#;
    pair.by_hand_on_both(prepare)?;
    pair.configure("secret")?;
    pair.sql("node1", "create database shop; create table shop.t (n int primary key)")?;
    pair.until_healthy("node2", true)?;
    let word = std::env::var("CRM_SCENE").unwrap_or_default();
    let chosen: Vec<_> = scenes.iter().copied().filter(|(name, _)| name.contains(&word)).collect();
    if chosen.is_empty() {
        return Err(format!("CRM_SCENE: no scene has '{word}' in its name"));
    }
    first(&pair)?;
    pair.play(&chosen)
}

impl Pair {
    pub fn sql(&self, node: &str, statements: &str) -> Result<String, String> {
        Ok(self.sh(node, &format!("sql <<'END'\n{statements};\nEND"))?.trim().to_owned())
    }

    pub fn expect(&self, node: &str, query: &str, wanted: &str) -> Done {
        let found = self.sql(node, query)?;
        if found == wanted {
            Ok(())
        } else {
            Err(format!("{node}: {query}: {found}, not {wanted}"))
        }
    }

    pub fn is_mariadb(&self) -> Result<bool, String> {
        Ok(self.sh("node1", "/srv/server -V")?.contains("MariaDB"))
    }

    /// Exchanges the roles. Both servers keep running.
    pub fn switch_to(&self, node: &str) -> Done {
        self.sh(node, &format!("crm_resource -r db-clone --move --promoted -N {node}"))?;
        self.until_primary(node)
    }

    fn restart_replica(&self, node: &str) -> Done {
        for value in ["on", "off"] {
            self.sh(node, &format!("crm_standby -N {node} -v {value}"))?;
            self.until_idle(node)?;
        }
        self.until_healthy(node, true)
    }

    /// Checks that a new row reaches this node, and that it may be promoted.
    pub fn replicates(&self, node: &str) -> Done {
        let insert = "insert into shop.t select count(*) from shop.t; select count(*) from shop.t";
        let count = self.sql(other(node), insert)?;
        self.until_query(node, "select count(*) from shop.t", &count)?;
        self.until_healthy(node, true)
    }

    pub fn set_maintenance(&self, is_on: bool) -> Done {
        self.sh("node2", &format!("crm_attribute -n maintenance-mode -v {is_on}"))?;
        self.until_idle("node2")
    }

    fn has_logged(&self, node: &str, pattern: &str) -> Done {
        self.sh(node, &format!("grep -q '{pattern}' /var/log/crm.log")).map(drop)
    }
}

fn memory_tables(pair: &Pair) -> Done {
    let position = if pair.is_mariadb()? { "@@gtid_binlog_state" } else { "@@gtid_executed" };
    let reading_writes_nothing = |node| {
        let before = pair.sql(node, &format!("select {position}"))?;
        pair.expect(node, "select count(*) from shop.`in memory`", "0")?;
        pair.expect(node, &format!("select {position}"), &before)?;
        pair.replicates(node)
    };
    let fill = "insert into shop.`in memory` values (1)";
    pair.sql("node1", &format!("create table shop.`in memory` (n int) engine=memory; {fill}"))?;
    pair.replicates("node2")?;
    pair.restart_replica("node2")?;
    reading_writes_nothing("node2")?;
    pair.has_logged("node2", "MEMORY tables.*shop.in memory")?;
    // A restarted primary that is demoted before anybody has used the table.
    pair.sql("node1", fill)?;
    for role in ["Stopped", "Promoted"] {
        pair.sh("node1", &format!("crm_resource -r db-clone --meta -p target-role -v {role}"))?;
        pair.until_idle("node1")?;
    }
    pair.until_primary("node1")?;
    pair.switch_to("node2")?;
    reading_writes_nothing("node1")?;
    pair.sql("node2", "drop table shop.`in memory`")?;
    pair.switch_to("node1")
}

/// The channel `feed` leads to a third server, which writes all the time, and `idle` to a closed port.
fn other_channels(pair: &Pair) -> Done {
    let third = "export OCF_RESKEY_datadir=/srv/db/empty OCF_RESKEY_pid=/run/db/feed.pid \
            OCF_RESKEY_socket=/run/db/feed OCF_RESKEY_log=/srv/db/feed.log
        OCF_RESKEY_additional_parameters=\"$OCF_RESKEY_additional_parameters --port=3307 --server-id=9 \
            --loose-gtid-domain-id=9\"";
    let start = "rm -f /srv/db/empty/auto.cnf; agent start
        sql -S /run/db/feed -e 'create database feed; create table feed.t (n int primary key)'
        (seq 1000000 | sed 's/.*/insert into feed.t values (&); do sleep(0.05);/' |
            sql -S /run/db/feed) < /dev/null > /dev/null 2>&1 &";
    pair.by_hand("node2", &format!("{third}\n{start}"))?;
    let (x, change) = match pair.is_mariadb()? {
        true => ("master", "change master to master_use_gtid=slave_pos"),
        false => (
            "source",
            "change replication source to source_auto_position=1, get_source_public_key=1",
        ),
    };
    for node in NODES {
        for (name, port) in [("feed", 3307), ("idle", 3308)] {
            let source = format!(
                "{x}_host='node2', {x}_port={port}, {x}_user='repl', {x}_password='secret'"
            );
            pair.sql(node, &format!("{change}, {source} for channel '{name}'"))?;
        }
    }
    let is_running = |node, name: &str, wanted: &str| {
        let status = format!("sql --column-names -Ee \"show replica status for channel '{name}'\"");
        pair.sh(node, &format!("{status} | grep '_SQL_Running: {wanted}'")).map(drop)
    };
    let feeds = |primary| {
        pair.sql(primary, "start replica for channel 'feed'")?;
        let count =
            pair.sh("node2", "sql -S /run/db/feed -e 'select count(*) + 60 from feed.t'")?;
        pair.until_query(
            other(primary),
            &format!("select count(*) > {} from feed.t", count.trim()),
            "1",
        )
    };
    pair.sql("node2", "start replica for channel 'idle'")?;
    feeds("node1")?;
    pair.switch_to("node2")?;
    is_running("node2", "idle", "Yes")?;
    is_running("node2", "feed", "No")?;
    is_running("node1", "feed", "No")?;
    pair.has_logged("node1", "has stopped these replication channels: feed$")?;
    pair.has_logged("node2", "start these replication channels.*: feed$")?;
    feeds("node2")?;
    // A replica is directed to its primary while another of its channels is running.
    pair.sql("node1", "start replica for channel 'idle'")?;
    for role in ["Unpromoted", "Promoted"] {
        pair.sh("node1", &format!("crm_resource -r db-clone --meta -p target-role -v {role}"))?;
        pair.until_idle("node1")?;
    }
    pair.until_primary("node2")?;
    pair.replicates("node1")?;
    is_running("node1", "idle", "Yes")?;
    pair.by_hand("node2", &format!("{third}\nagent stop"))?;
    for node in NODES {
        for name in ["feed", "idle"] {
            let clause = format!("for channel '{name}'");
            pair.sql(node, &format!("stop replica {clause}; reset replica all {clause}"))?;
        }
        pair.sh(node, "! grep 'has diverged\\|query failed' /var/log/crm.log")?;
    }
    pair.switch_to("node1")
}

/// Returns to the default, which is semi-synchronous replication.
pub fn use_semi_sync(pair: &Pair) -> Done {
    pair.sh("node1", "crm_resource -r db --delete-parameter semi_sync")?;
    pair.until_mode("node1", "semi-sync")?;
    pair.until_idle("node1")
}

/// Only MySQL has it. The plug-ins for semi-synchronous replication are not installed yet.
fn super_read_only(pair: &Pair) -> Done {
    if pair.is_mariadb()? {
        return Ok(());
    }
    for node in NODES {
        pair.sh(node, "echo super_read_only=ON >> /srv/db/my.cnf")?;
    }
    use_semi_sync(pair)?;
    for primary in ["node2", "node1"] {
        pair.switch_to(primary)?;
        let write = "sql -e 'insert into shop.t values (-1)' 2>&1 | grep super-read-only";
        pair.sh(other(primary), write)?;
        pair.replicates(other(primary))?;
    }
    Ok(())
}

/// A limit of the server, which the agent's description must state.
fn canceled_commit(pair: &Pair) -> Done {
    use_semi_sync(pair)?;
    // In maintenance, only the server's timeout ends the wait of a commit.
    pair.set_maintenance(true)?;
    pair.until_released("node1")?;
    let side = if pair.is_mariadb()? { "master" } else { "source" };
    pair.sql("node1", &format!("set global rpl_semi_sync_{side}_timeout=100000000"))?;
    pair.sql("node2", "stop replica io_thread")?;
    let outcome = |row: i32, kills: &[&str]| {
        let app = "sql -uapp --protocol=tcp -h node1";
        let insert = format!("{app} -e 'insert into shop.t values ({row})'");
        let client = format!("({insert} && echo acknowledged || echo failed) > /srv/outcome");
        pair.sh("node1", &format!("{client} 2> /dev/null < /dev/null &"))?;
        let waiting =
            "select id from information_schema.processlist where state like '%semi-sync ACK%'";
        pair.until("node1", &format!("sql -e \"{waiting}\" | grep ."))?;
        let session = pair.sql("node1", waiting)?;
        for kill in kills {
            pair.sh("node1", &format!("{app} -e 'kill {kill} {session}'"))?;
        }
        pair.until("node1", "test -s /srv/outcome")?;
        Ok::<_, String>(pair.sh("node1", "cat /srv/outcome; rm /srv/outcome")?.trim().to_owned())
    };
    if pair.is_mariadb()? {
        if outcome(-2, &["query"])? != "acknowledged" {
            return Err("this server does not have the documented exception".into());
        }
        pair.expect("node2", "select count(*) from shop.t where n = -2", "0")?;
        pair.sh(
            "node1",
            "crm agent crm mysql meta-data | grep 'MariaDB acknowledges.*KILL QUERY'",
        )?;
    }
    let kills: &[&str] =
        if pair.is_mariadb()? { &["connection"] } else { &["query", "connection"] };
    if outcome(-3, kills)? != "failed" {
        return Err("a commit was acknowledged that no replica has".into());
    }
    pair.sql("node2", "start replica io_thread")?;
    pair.until_query("node2", "select count(*) from shop.t where n = -3", "1")?;
    pair.set_maintenance(false)?;
    pair.replicates("node2")
}

/// Monitors alone attach a former primary, and a server that has restarted.
fn missed_notifications(pair: &Pair) -> Done {
    let set_notify = |is_on: bool| {
        pair.sh("node1", &format!("crm_resource -r db-clone --meta -p notify -v {is_on}"))?;
        pair.until_idle("node1")
    };
    set_notify(false)?;
    pair.switch_to("node2")?;
    pair.replicates("node1")?;
    pair.restart_replica("node1")?;
    pair.replicates("node1")?;
    set_notify(true)?;
    pair.switch_to("node1")
}

/// Servers do not sync the relay log, so a power loss can leave its files empty.
fn damaged_relay_log(pair: &Pair) -> Done {
    pair.sh("node2", "crm_standby -N node2 -v on")?;
    pair.until_idle("node2")?;
    pair.sh("node2", "truncate -c -s 0 /srv/db/data/relay.0*; crm_standby -N node2 -v off")?;
    pair.replicates("node2")
}

/// The replica takes over, and the former primary returns without having diverged. MySQL exits instead of waiting.
fn full_disk(pair: &Pair, is_purged: bool) -> Done {
    if !pair.is_mariadb()? {
        return Ok(());
    }
    let standby = |value: &str| {
        pair.sh("node2", &format!("crm_standby -N node1 -v {value}"))?;
        pair.until_idle("node2")
    };
    standby("on")?;
    let shrink = "cd /srv/db; rm -rf before; cp -a data before; ! mountpoint -q data || umount data
        mount -t tmpfs -o size=$(($(du -sm before | cut -f1) + 64))m none data; cp -a before/. data";
    pair.sh("node1", shrink)?;
    standby("off")?;
    pair.switch_to("node1")?;
    let writer = if is_purged { "purged" } else { "filled" };
    pair.sql("node1", "flush binary logs")?;
    pair.start_writer("node1", writer)?;
    pair.sh("node1", "! cat /dev/zero > /srv/db/data/fill")?;
    pair.until_reported("node1", "the disk of the binary log is full")?;
    if is_purged {
        let purge = "sql -e 'purge binary logs before now() + interval 1 day'";
        pair.sh("node1", &format!("{purge} < /dev/null > /dev/null 2>&1 &"))?;
        pair.until("node1", "sql -e 'show processlist' | grep 'free space.*purge'")?;
    }
    standby("on")?;
    pair.until_primary("node2")?;
    pair.has_every_row("node2", writer)?;
    pair.sh("node2", "crm_mon -1 | grep 'the server was killed'")?;
    pair.sh("node1", "rm /srv/db/data/fill; crm_resource --cleanup")?;
    standby("off")?;
    pair.switch_to("node1")?;
    pair.replicates("node2")
}

fn read_only_primary(pair: &Pair) -> Done {
    pair.switch_to("node2")?;
    pair.switch_to("node1")?;
    pair.sql("node1", "set global read_only=1")?;
    pair.until(
        "node1",
        "crm_mon -1 | grep 'read_only was set on the primary outside the cluster'",
    )?;
    pair.sh("node1", "crm_resource --wait; crm_resource --cleanup")?;
    pair.until_primary("node1")?;
    pair.replicates("node2")
}

fn scheduler_on_replica(pair: &Pair) -> Done {
    pair.sql("node2", "set global event_scheduler=ON")?;
    pair.until_query("node2", "select @@event_scheduler", "OFF")
}

/// Their definer is privileged. `slow` is running at the demotion, and would write after it.
const EVENTS: &str = "create table shop.runs (event char(9), server int); use shop;
    create user owner@localhost; grant all on *.* to owner@localhost; set names latin1;
    create definer=owner@localhost event tick on schedule every 1 second
        do insert into runs values ('tick', @@server_id);
    set names utf8mb4;
    create event `tö``ck` on schedule every 1 second do insert into runs values ('tock', @@server_id);
    create event paused on schedule every 1 second do insert into runs values ('paused', @@server_id);
    alter event paused disable;
    create event once on schedule at now() on completion preserve
        do insert into runs values ('once', @@server_id);
    create event slow on schedule at now() on completion preserve
        do insert into runs select 'slow', @@server_id + 0 * sleep(100000)";

fn scheduled_events(pair: &Pair) -> Done {
    let runs = |node, event: &str, server: u8| {
        let count = format!(
            "select count(*) from shop.runs where event = \"{event}\" and server = {server}"
        );
        let wanted = pair.sql(node, &count)?;
        pair.until_query(node, &format!("select ({count}) > {wanted}"), "1")
    };
    let sleeping =
        "select count(*) from information_schema.processlist where state = \"User sleep\"";
    let definitions = "select event_name, definer, character_set_client, collation_connection, sql_mode, \
        time_zone, last_altered from information_schema.events order by 1";
    pair.sql("node1", EVENTS)?;
    runs("node2", "tick", 1)?;
    pair.until_query("node1", sleeping, "1")?;
    let before = pair.sql("node1", definitions)?;

    pair.switch_to("node2")?;
    pair.expect("node1", "select @@event_scheduler", "OFF")?;
    pair.expect("node1", sleeping, "0")?;
    runs("node1", "tick", 2)?;
    runs("node1", "tock", 2)?;
    pair.expect("node2", definitions, &before)?;
    let others =
        "select count(*) from shop.runs where server = 2 and event not in ('tick', 'tock')";
    pair.expect("node2", others, "0")?;

    // The former primary still has them as enabled.
    pair.restart_replica("node1")?;
    pair.expect("node1", "select @@event_scheduler", "OFF")?;
    pair.replicates("node1")?;
    pair.switch_to("node1")?;
    runs("node2", "tick", 1)?;
    for node in NODES {
        pair.sh(node, "! grep 'events that do not run' /var/log/crm.log")?;
    }

    // The primary fails before a monitor has seen that an event was disabled.
    pair.until_healthy("node2", true)?;
    pair.set_maintenance(true)?;
    pair.sql("node1", "alter definer=owner@localhost event shop.tick disable comment 'late'")?;
    let late = "select count(*) from information_schema.events where event_comment = \"late\"";
    pair.until_query("node2", late, "1")?;
    pair.cluster.hosts.power("node1", false)?;
    pair.until("node2", "crm_mon -1 | grep -q 'Node node1: UNCLEAN'")?;
    pair.sh("node2", "crm -y node clearstate node1")?;
    // A semi-synchronous primary may have continued alone during the maintenance.
    pair.sh("node2", "crm_attribute -n db-primary -v node2")?;
    pair.set_maintenance(false)?;
    pair.until_primary("node2")?;
    runs("node2", "tock", 2)?;
    pair.until_reported("node2", "events that do not run: 1 (shop.tick)")?;
    let enabled = "select event_name from information_schema.events where status = 'ENABLED'";
    pair.expect("node2", enabled, "tö`ck")?;
    pair.sql("node2", "alter definer=owner@localhost event shop.tick enable")?;
    runs("node2", "tick", 2)
}
