//! Our agents beside the programs whose place they take: the same calls, the same outcome.

use super::Cluster;
use super::services::drbd;
use super::steps::{on, prints, same};

fn compare(
    cluster: &Cluster,
    original: &str,
    parameters: &str,
    state: &str,
    actions: &str,
) -> Result<String, String> {
    let name = original.rsplit('/').next().unwrap_or_default();
    let agents = [format!("crm agent crm {name}"), format!("/usr/lib/ocf/resource.d/{original}")];
    let names = |agent: &str| {
        let list = "sed -n 's/.*<parameter name=\"\\([^\"]*\\).*/\\1/p'";
        format!("OCF_ROOT=/usr/lib/ocf {agent} meta-data | {list}")
    };
    let unknown = format!(
        "{} > ours; {} > theirs; test -s theirs; ! grep -vxFf ours theirs",
        names(&agents[0]),
        names(&agents[1])
    );
    on(cluster, "node1", &unknown)?;
    let exports: String =
        parameters.split(' ').map(|pair| format!("export OCF_RESKEY_{pair}\n")).collect();
    let [ours, theirs] = agents.map(|agent| {
        on(
            cluster,
            "node1",
            &format!("{exports}set -- '{agent}' '{state}' {actions}\n{}", include_str!("calls.sh")),
        )
    });
    let (ours, theirs) = (ours?, theirs?);
    if ours == theirs { Ok(ours) } else { Err(format!("ours:\n{ours}\n{original}:\n{theirs}")) }
}

pub fn drbd_and_mysql(cluster: &Cluster) -> Result<(), String> {
    drbd(cluster, "r0", "device /dev/drbd0;", "true")?;
    on(cluster, "node2", "drbdadm up r0")?;
    let clone = "drbd_resource=r0 wfc_timeout=60 CRM_meta_notify=true CRM_meta_clone_max=2 CRM_meta_clone_node_max=1 \
        CRM_meta_master_max=1 CRM_meta_master_node_max=1 CRM_meta_promoted_max=1 CRM_meta_promotable=true \
        CRM_meta_notify_start_uname=node1";
    // Scores are compared while the device is connected. The original also gives one to a device that is down.
    let state = "grep -o \"ro:[A-Za-z]*\" /proc/drbd && [ $action != start ] && cat /run/score";
    let calls = "monitor start '!drbdsetup wait-sync 0; action=start' start monitor promote promote monitor demote demote \
        monitor promote stop stop monitor validate-all";
    let both = compare(cluster, "linbit/drbd", clone, state, calls)?;
    same(&both, both.contains("monitor: 8, ro:Primary 10000"), true)?;

    let server = "binary=/usr/sbin/mariadbd config=/etc/mysql/my.cnf log=/var/log/db.log \
        pid=/run/mysqld/mysqld.pid socket=/run/mysqld/mysqld.sock";
    let calls = "monitor start start monitor '!killall -w -9 mariadbd' monitor stop start stop stop monitor validate-all";
    let both = compare(cluster, "heartbeat/mysql", server, "mariadb -Ne \"select 42\"", calls)?;
    same(&both, both.contains("monitor: 0, 42"), true)
}

/// Every kind of service gets into the kernel as `ipvsadm` would put it there.
pub fn ipvs(cluster: &Cluster) -> Result<(), String> {
    // Service and options as ldirectord.cf has them, and as ipvsadm takes them.
    let mut file = String::from(
        "virtual=192.0.2.100:53\n\tprotocol=udp\n\tops=yes\n\
         virtual=192.0.2.100:54\n\tprotocol=sctp\n\
         virtual=192.0.2.101:0\n\tpersistent=60\n\tnetmask=255.255.255.0\n\
         virtual=7\n\tprotocol=fwm\n\tpersistent=30\n\
         virtual6=[2001:db8::1]:80\n\treal6=[2001:db8::2]:8080 masq 3\n\tchecktype=on\n",
    );
    let mut rules = String::from(
        "-A -u 192.0.2.100:53 -s wrr -o\n\
         -A --sctp-service 192.0.2.100:54 -s wrr\n\
         -A -t 192.0.2.101:0 -s wrr -p 60 -M 255.255.255.0\n\
         -A -f 7 -s wrr -p 30\n\
         -A -t [2001:db8::1]:80 -s wrr\n-a -t [2001:db8::1]:80 -r [2001:db8::2]:8080 -m -w 3\n",
    );
    for (port, scheduler) in
        (8000..).zip("rr wrr lc wlc sed nq sh dh lblc lblcr mh ovf fo".split(' '))
    {
        file += &format!("virtual=192.0.2.100:{port}\n\tscheduler={scheduler}\n");
        rules += &format!("-A -t 192.0.2.100:{port} -s {scheduler}\n");
    }
    let table = "ipvsadm --save -n | sort";
    let wanted = on(
        cluster,
        "node2",
        &format!("printf %s '{rules}' | ipvsadm --restore; {table}; ipvsadm --clear"),
    )?;
    same(&wanted, wanted.lines().count(), rules.lines().count())?;
    on(cluster, "both", &format!("printf %s '{file}' > /etc/lvs.cf"))?;
    cluster.crm("configure\nproperty stonith-enabled=false\nprimitive lvs ocf:crm:ipvs configfile=/etc/lvs.cf\ncommit\n")?;
    prints(cluster, "node1", table, wanted.trim())
}
