//! `crm import --apply` beside the services that heartbeat and rgmanager have left running, and `crm cluster import`.

use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage, has};

const SCENES: &[Scene] = &[
    Scene {
        name: "a_script_without_status_never_runs_twice",
        needs: &["/usr/bin/ip"],
        users: false,
        play: script,
    },
    Scene {
        name: "rgmanagers_database_is_adopted_and_restarts_on_its_directory",
        needs: &["/usr/bin/ip", "/usr/sbin/mariadbd", "/usr/bin/mariadb-install-db"],
        users: true,
        play: database,
    },
    Scene {
        name: "a_pacemaker_pair_without_fencing_can_keep_its_failover",
        needs: &[],
        users: false,
        play: pair,
    },
];

const FILES: &[(&str, u32, &str)] = &[
    ("/etc/hosts", 0o644, "127.0.0.1 localhost\n10.94.0.11 a\n10.94.0.12 b\n"),
    ("/srv/ha/ha.cf", 0o644, "bcast eth0\nauto_failback off\nnode a b\n"),
    ("/srv/ha/haresources", 0o644, "a IPaddr::10.94.0.100/24/eth0 data\n"),
    (
        "/etc/init.d/data",
        0o755,
        "#!/bin/sh\ncase $1 in\nstart) touch /run/data; echo start >> /run/calls;;\n\
         stop) rm -f /run/data; echo stop >> /run/calls;;\nesac\nexit 0\n",
    ),
    (
        "/srv/rhcs.conf",
        0o644,
        "<cluster name='db'><clusternodes><clusternode name='a'/></clusternodes><rm><service name='db'>\
         <ip address='10.94.0.100'/><mysql name='m'/></service></rm></cluster>",
    ),
    (
        "/etc/my.cnf",
        0o644,
        "[mysqld]\ndatadir=/srv/mysql\nsocket=/srv/mysql/socket\nuser=mysql\nlog-error=error.log\n\
         innodb_buffer_pool_size=16M\ninnodb_log_file_size=8M\n",
    ),
    (
        "/srv/pair/corosync.conf",
        0o644,
        "totem {\ntoken: 5000\n}\nquorum {\nprovider: corosync_votequorum\ntwo_node: 1\n}\n\
         nodelist {\nnode {\nring0_addr: a\n}\nnode {\nring0_addr: b\n}\n}\n",
    ),
    (
        "/srv/pair/cib.xml",
        0o644,
        "<cib validate-with='pacemaker-3.9' admin_epoch='0' epoch='1' num_updates='0'><configuration><crm_config>\
         <cluster_property_set id='s'><nvpair id='f' name='stonith-enabled' value='false'/></cluster_property_set>\
         </crm_config><nodes><node id='173932555' uname='a'/><node id='173932556' uname='b'/></nodes><resources>\
         <primitive id='app' class='ocf' provider='crm' type='Dummy'/></resources><constraints/></configuration></cib>",
    ),
];

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, || Stage::new(&[&["a"], &["b"]], FILES))
}

/// A machine without a cluster, whose key is in /srv/pair.
fn bare(stage: &Stage, host: &str) -> Result<(), Failed> {
    stage.up(&[host])?;
    let end = "touch /run/halt && crm cluster stop && cp /etc/crm/authkey /srv/pair && rm -r /etc/crm /var/lib/crm/*";
    stage.sh(host, end).map(drop)
}

fn script(stage: &Stage) -> Result<(), Failed> {
    let both = ["a", "b"];
    both.iter().try_for_each(|host| bare(stage, host))?;
    stage.sh("a", "ip address add 10.94.0.100/24 dev eth0 && touch /run/data /run/calls")?;
    stage.sh("a", "crm import /srv/ha --apply && grep 'token: 30000' /etc/crm/cluster.conf")?;
    let token = stage.sh("a", "crm cluster token 2> /dev/null")?;
    stage.sh("b", &format!("crm import /srv/ha --apply --join 10.94.0.11 --token {token}"))?;
    let step = |command: &str| stage.sh("a", command).and_then(|_| stage.rest(&both));
    step("crm maintenance off")?;
    stage.sh("b", "crm cluster stop && crm cluster start")?;
    stage.rest(&both)?;
    stage.sh("a", "test -e /run/data && test ! -s /run/calls")?;

    step("crm maintenance on && crm resource refresh")?;
    step("crm node standby a && crm maintenance off")?;
    stage.until("the script has moved", || stage.sh("b", "test -e /run/data").is_ok())?;
    stage.sh("a", "test ! -e /run/data && test $(cat /run/calls) = stop")?;
    stage.sh("b", "test $(cat /run/calls) = start").map(drop)
}

fn database(stage: &Stage) -> Result<(), Failed> {
    bare(stage, "a")?;
    let pid = "/var/run/cluster/mysql/mysql:m.pid";
    stage.sh(
        "a",
        &format!(
            "set -e; ip address add 10.94.0.100/24 dev eth0; install -d -o mysql /srv/mysql /var/run/cluster/mysql
             mariadb-install-db --defaults-file=/etc/my.cnf --skip-test-db > /dev/null
             setsid mariadbd --defaults-file=/etc/my.cnf --pid-file={pid} --bind-address=10.94.0.100 > /dev/null 2>&1 &"
        ),
    )?;
    let query = "mariadb --no-defaults -S /srv/mysql/socket -Ne 'SELECT @@datadir, @@bind_address'";
    stage.until("the server answers", || stage.sh("a", query).is_ok())?;
    let before = stage.sh("a", &format!("cat {pid}"))?;
    stage
        .sh("a", "crm import /srv/rhcs.conf --apply && crm cluster wait && crm maintenance off")?;
    stage.rest(&["a"])?;
    stage.sh("a", &format!("test $(cat {pid}) = {before} && crm cluster health"))?;

    stage.sh("a", "crm resource restart m")?;
    stage.rest(&["a"])?;
    has(
        &stage.sh("a", &format!("test $(cat {pid}) != {before} && {query}"))?,
        "/srv/mysql/\t10.94.0.100",
    )
}

fn pair(stage: &Stage) -> Result<(), Failed> {
    ["a", "b"].iter().try_for_each(|host| bare(stage, host))?;
    has(&stage.sh("a", "! crm cluster import --check /srv/pair")?, "automatic failover ends")?;
    let import = "crm cluster import --partition serve /srv/pair 2>&1";
    let said = std::thread::scope(|scope| {
        let first = scope.spawn(|| stage.sh("a", import));
        let second = stage.sh("b", import)?;
        Ok::<_, Failed>(first.join().map_err(|_| "the import has panicked")?? + &second)
    })?;
    has(&said, "app moves to")?;
    has(&stage.sh("a", "crm configure show")?, "no-quorum-policy=ignore")
}
