//! The configurations of `docs/examples`, and two listings as Pacemaker 1.1 printed them.

use super::steps::{
    FENCING, SERVER, for_guests, lose_power, no_failures, on, other, place, prints, same, settle,
};
use super::{Cluster, NODES};

const SHOP: &str = "mariadb -e 'create database shop; create table shop.sold (thing int primary key); \
    create user client; grant all on shop.* to client; flush tables'; sync";
const LISTEN: &str = "printf '[mysqld]\\nbind-address=0.0.0.0\\nskip-name-resolve\\n' > /etc/mysql/mariadb.conf.d/90-cluster.cnf";

fn load(cluster: &Cluster, example: &str) -> Result<(), String> {
    cluster.crm(&format!("{FENCING}{}commit\n", for_guests(example)))?;
    settle(cluster)?;
    no_failures(cluster)
}

/// Makes a DRBD resource, runs `fill` while the first node is primary, and leaves it down.
pub fn drbd(cluster: &Cluster, name: &str, settings: &str, fill: &str) -> Result<(), String> {
    let make = format!(
        "echo 'resource {name} {{ {settings} disk /dev/sdb; meta-disk internal; \
         on node1 {{ address 198.51.100.11:7789; }} on node2 {{ address 198.51.100.12:7789; }} }}' \
         > /etc/drbd.d/{name}.res; modprobe drbd; drbdadm create-md --force {name}; drbdadm up {name}"
    );
    on(cluster, "both", &make)?;
    prints(cluster, "node1", "drbdadm cstate all", "Connected")?;
    let first = format!(
        "drbdadm new-current-uuid --clear-bitmap {name}; drbdadm primary all; {fill}; drbdadm secondary all"
    );
    on(cluster, "node1", &first)?;
    on(cluster, "both", "drbdadm down all").map(drop)
}

/// Gives the nodes the network and the init script that a listing expects, and loads it unchanged.
fn load_listing(
    cluster: &Cluster,
    listing: &str,
    script: &str,
    debians: &str,
) -> Result<(), String> {
    on(cluster, "client", "ip address add 172.16.100.1/24 dev br0")?;
    let prepare = format!(
        "ip address add 172.16.100.2$(crm_node -i)/24 dev eth0
         printf '#!/bin/sh\\nexec /etc/init.d/{debians} $1\\n' > /etc/init.d/{script}; chmod 755 /etc/init.d/{script}"
    );
    on(cluster, "both", &prepare)?;
    let load =
        format!("cat > listing <<'END'\n{listing}END\ncrm configure load --compat update listing");
    // The listings have no time-outs for their init scripts, which are slow in a guest.
    cluster.crm("configure op_defaults timeout=120s\n")?;
    on(cluster, NODES[0], &load)?;
    settle(cluster)?;
    no_failures(cluster)
}

/// Puts the node of a resource to standby, and returns the other one.
fn move_away(cluster: &Cluster, resource: &str) -> Result<&'static str, String> {
    let from = place(cluster, resource)?;
    on(cluster, from, "crm node standby")?;
    settle(cluster)?;
    same(resource, place(cluster, resource)?, other(from))?;
    no_failures(cluster).map(|()| other(from))
}

pub fn old_listing_web(cluster: &Cluster) -> Result<(), String> {
    on(
        cluster,
        SERVER,
        concat!(include_str!("nfs.sh"), "ip address add 172.16.100.6/24 dev eth0"),
    )?;
    load_listing(cluster, include_str!("listing-web.crm"), "httpd", "apache2")?;
    prints(cluster, "client", "curl -sm9 172.16.100.13", "from NFS")?;
    move_away(cluster, "webserver")?;
    prints(cluster, "client", "curl -sm9 172.16.100.13", "from NFS")
}

pub fn old_listing_mysql(cluster: &Cluster) -> Result<(), String> {
    let files = "echo datadir=/mydata/mysql >> /etc/mysql/mariadb.conf.d/90-cluster.cnf; mkdir /mydata; \
        echo '#!/bin/sh' > /etc/mysql/debian-start";
    on(cluster, "both", &format!("{LISTEN}; {files}"))?;
    let fill = "mkfs.ext4 -qF /dev/drbd1; mount /dev/drbd1 /mydata; cp -a /var/lib/mysql /mydata; umount /mydata";
    drbd(cluster, "mydata", "device /dev/drbd1;", fill)?;
    load_listing(cluster, include_str!("listing-mysql.crm"), "mysqld", "mariadb")?;
    cluster.until("the server runs", |c| place(c, "myserver").is_ok())?;
    let first = place(cluster, "myserver")?;
    on(cluster, first, SHOP)?;
    let client = "mariadb -N -u client -h 172.16.100.18 shop -e";
    on(cluster, other(first), &format!("{client} 'insert into sold values (7)'"))?;
    move_away(cluster, "myserver")?;
    prints(cluster, first, &format!("{client} 'select thing from sold'"), "7")
}

pub fn lnmp_on_nfs(cluster: &Cluster) -> Result<(), String> {
    on(cluster, SERVER, include_str!("nfs.sh"))?;
    let site = "mkdir -p /run/php; echo 'server { listen 80; root /var/www/html; location ~ php$ { \
        include fastcgi.conf; fastcgi_pass unix:/run/php/php8.2-fpm.sock; } }' > /etc/nginx/sites-available/default";
    on(cluster, "both", &format!("{LISTEN}; {site}"))?;
    let (database, site) = (
        include_str!("../../../docs/examples/mysql-nfs.crm"),
        include_str!("../../../docs/examples/lnmp-nfs.crm"),
    );
    load(cluster, &[database, site].concat())?;
    on(cluster, place(cluster, "db")?, SHOP)?;
    let visit = |thing: u32, sum: &str| {
        prints(cluster, "client", &format!("curl -sm9 192.0.2.100/visit.php?thing={thing}"), sum)
    };
    visit(1, "1")?;
    let active = move_away(cluster, "db")?;
    visit(2, "3")?;
    on(cluster, other(active), "crm node online")?;
    settle(cluster)?;
    lose_power(cluster, active)?;
    visit(4, "7")
}

pub fn proxies(cluster: &Cluster) -> Result<(), String> {
    on(cluster, SERVER, include_str!("webservers.sh"))?;
    let files = "mkdir -p /run/haproxy
        printf '%s\\n' 'listen web' 'bind :80' 'server a 192.0.2.21:80' 'server b 192.0.2.22:80' >> /etc/haproxy/haproxy.cfg
        echo 'upstream web { server 192.0.2.22; server 192.0.2.23; }
            server { listen 81; location / { proxy_pass http://web; } }' > /etc/nginx/sites-available/default";
    on(cluster, "both", files)?;
    load(cluster, include_str!("../../../docs/examples/proxies.crm"))?;
    let serve = || {
        let ask = |address: &str| format!("curl -sm9 {address} {address} | sort | xargs");
        prints(cluster, "client", &ask("192.0.2.100"), "web1 web2")?;
        prints(cluster, "client", &ask("192.0.2.101:81"), "web2 web3")
    };
    serve()?;
    let active = move_away(cluster, "nginx-ip")?;
    serve()?;
    on(cluster, other(active), "crm node online")?;
    settle(cluster)?;
    lose_power(cluster, active)?;
    serve()
}

/// An initiator writes before the target's node crashes, and reads in the same session afterwards.
pub fn iscsi(cluster: &Cluster) -> Result<(), String> {
    drbd(cluster, "r0", "device /dev/drbd0;", "true")?;
    on(cluster, "both", "tgtd < /dev/null > /dev/null 2>&1")?;
    load(cluster, include_str!("../../../docs/examples/iscsi.crm"))?;
    cluster.until("the target runs", |c| place(c, "portal").is_ok())?;
    let login = "ethtool -K eth1 gso off; modprobe -a iscsi_tcp sd_mod
        echo InitiatorName=iqn.2026-01.net.example:client > /etc/iscsi/initiatorname.iscsi
        iscsid < /dev/null > /dev/null 2>&1; iscsiadm -m discovery -t sendtargets -p 192.0.2.100 --login";
    on(cluster, SERVER, login)?;
    prints(cluster, SERVER, "ls /dev/sda", "/dev/sda")?;
    on(cluster, SERVER, "echo kept | dd of=/dev/sda bs=4k conv=sync oflag=direct")?;
    lose_power(cluster, place(cluster, "portal")?)?;
    prints(
        cluster,
        SERVER,
        "dd if=/dev/sda bs=4k count=1 iflag=direct status=none | head -n 1",
        "kept",
    )
}

pub fn dual_primary(cluster: &Cluster) -> Result<(), String> {
    let o2cb = "modprobe -a ocfs2 ocfs2_stack_o2cb ocfs2_dlmfs; mkdir -p /dlm /srv/shared /etc/ocfs2
        mount -t configfs none /sys/kernel/config; mount -t ocfs2_dlmfs none /dlm; rm -f /etc/ocfs2/cluster.conf
        o2cb add-cluster lab; o2cb add-node --ip 192.0.2.11 lab node1; o2cb add-node --ip 192.0.2.12 lab node2
        o2cb register-cluster lab; echo 11 > /sys/kernel/config/cluster/lab/heartbeat/dead_threshold";
    on(cluster, "both", o2cb)?;
    let settings = "device /dev/drbd0; net { allow-two-primaries; ping-int 2; } disk { fencing resource-and-stonith; } \
        handlers { fence-peer \"/usr/lib/drbd/crm-fence-peer.sh\"; }";
    drbd(cluster, "r0", settings, "mkfs.ocfs2 -q -N 2 -b 4k -J size=8M /dev/drbd0")?;
    load(cluster, include_str!("../../../docs/examples/dual-primary.crm"))?;
    prints(cluster, "both", "grep -c /srv/shared /proc/mounts", "1\n1")?;
    on(cluster, "both", "hostname >> /srv/shared/names; sync")?;
    prints(cluster, "node1", "cat /srv/shared/names", "node1\nnode2")?;
    lose_power(cluster, "node2")?;
    on(cluster, "node1", "echo alone >> /srv/shared/names; sync")?;
    prints(cluster, "node1", "cat /srv/shared/names", "node1\nnode2\nalone")
}
