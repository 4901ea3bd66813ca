use crate::Import;
use crate::account::Concern;
use crate::host::{Host, assert_has, obstacles, text};

fn cluster(host: &Host<'_>, sections: &str) -> Import {
    let nodes = "<clusternodes><clusternode name='n1'><fence><method><device name='p' port='1' delay='5'/></method></fence></clusternode>\
        <clusternode name='n2'/></clusternodes><fencedevices><fencedevice name='p' agent='fence_apc'/></fencedevices>";
    host.import(&[&format!("<cluster name='c'>{nodes}{sections}</cluster>")])
}

fn service(files: &[(&str, &str)], resources: &str) -> Import {
    cluster(
        &Host(files),
        &format!("<rm><service name='s'><ip address='192.0.2.100/24'/>{resources}</service></rm>"),
    )
}

#[test]
fn the_tolerated_interruptions_are_kept() {
    for (sections, part) in [
        ("", "token: 10000 "),
        ("<totem token='21000'/>", "token: 21000 "),
        ("<cman deadnode_timeout='30'/>", "token: 30000 "),
        ("<fence_daemon post_fail_delay='20'/>", "pcmk_delay_base=25 "),
    ] {
        assert_has(&cluster(&Host(&[]), sections), &[part]);
    }
    let heuristic = "<quorumd device='/dev/q'><heuristic program='ping -c1 r'/></quorumd>";
    assert_eq!(obstacles(&cluster(&Host(&[]), heuristic)), [Concern::Failover]);
}

#[test]
fn mysql_keeps_its_directory_socket_user_and_address() {
    let files = [
        (
            "/etc/my.cnf",
            "[client]\nsocket=/wrong\n[mysqld]\ndatadir=/old\nuser = db\n!includedir /etc/my.cnf.d\n",
        ),
        (
            "/etc/my.cnf.d/server.cnf",
            "[server]\ndatadir=\"/srv/mysql\" # shared\nsocket=/srv/s\nlog_error=e.log\n",
        ),
        ("/etc/my.cnf.d/server.cnf.rpmsave", "[server]\ndatadir=/wrong\n"),
    ];
    let import = service(&files, "<mysql name='m'/>");
    assert_has(
        &import,
        &[
            "config=/etc/my.cnf datadir=/srv/mysql socket=/srv/s user=db log=/srv/mysql/e.log",
            "pid=\"/var/run/cluster/mysql/mysql:m.pid\" additional_parameters=\"--bind-address=192.0.2.100\"",
        ],
    );
    assert_eq!(obstacles(&import), []);
    let given = "<mysql name='m' listen_address='192.0.2.7' mysqld_options='--datadir=/srv/b -u other --port=3307'/>";
    assert_has(
        &service(&files, given),
        &["datadir=/srv/b", "user=other", "\"--bind-address=192.0.2.7 --port=3307\""],
    );
}

#[test]
fn a_database_whose_directory_is_unknown_is_marked() {
    let mysql = "<mysql name='m'/>";
    for (files, resource) in [
        (&[][..], mysql),
        (&[("/etc/my.cnf", "!include /srv/absent.cnf")], mysql),
        (&[("/etc/my.cnf", "!include /etc/my.cnf")], mysql),
        (&[], "<postgres-8 name='p' postmaster_options='-i'/>"),
        (&[], "<samba name='b' config_file='/srv/smb.conf'/>"),
    ] {
        assert_eq!(obstacles(&service(files, resource)), [Concern::Data], "{files:?} {resource}");
    }
}

#[test]
fn the_other_agents_keep_their_defaults() {
    let files = [("/srv/pg.conf", "#port = 1\nport = 5433\ndata_directory = '/srv/real'\n")];
    let fs = "<fs name='f' device='/dev/a' mountpoint='/srv/'>";
    for (resource, part) in [
        (
            "<postgres-8 name='p' postmaster_options='-D /srv/pg'/>",
            "pgdata=/srv/pg pgdba=postgres start_opt=\"-c listen_addresses=192.0.2.100\"",
        ),
        (
            "<postgres-8 name='p'/>",
            "config=/var/lib/pgsql/data/postgresql.conf pgdata=/var/lib/pgsql/data",
        ),
        (
            "<postgres-8 name='p' config_file='/srv/pg.conf'/>",
            "pgdata=/srv/real pgdba=postgres pgport=5433",
        ),
        (&format!("{fs}<nfsserver name='n'/></fs>"), "nfs_shared_infodir=/srv/.clumanager/nfs"),
        (
            &format!("{fs}</fs>"),
            "op monitor interval=30s op monitor interval=60s OCF_CHECK_LEVEL=20",
        ),
        (
            "<netfs name='n' host='h' export='/e' mountpoint='/m'/>",
            "fstype=nfs options=sync,soft,noac",
        ),
        (
            "<apache name='w'/>",
            "options=\"-Dw -d /etc/httpd\" pidfile=\"/var/run/cluster/apache/apache:w.pid\"",
        ),
        (
            "<named name='d' named_options='-u named -4'/>",
            "named_config=/etc/named.conf named_user=named",
        ),
        (
            "<openldap name='l'/>",
            "config=/etc/openldap/slapd.conf services=\"ldap://192.0.2.100/\"",
        ),
        ("<SAPInstance InstanceName='A_B00_h'/>", "SAPInstance params InstanceName=A_B00_h"),
    ] {
        assert_has(&service(&files, resource), &[part]);
    }
}

#[test]
fn an_attribute_without_a_counterpart_is_reported() {
    let import = service(
        &[],
        "<netfs name='n' host='h' export='/e' mountpoint='/m' no_unmount='1' use_findmnt='1'/>",
    );
    let [difference] = &import.account.differences[..] else {
        panic!("{:?}", import.account.differences)
    };
    assert!(difference.text.contains("no counterpart for no_unmount;"), "{difference:?}");
}

#[test]
fn a_script_without_status_follows_its_address() {
    let files = [("/etc/init.d/a", "case $1 in\nstart) a;;\nstatus) exit 0;;\nesac\n")];
    let import = service(&files, "<script name='a' file='/etc/init.d/a'/>");
    assert_has(
        &import,
        &["a ocf:crm:script params file=/etc/init.d/a status=none address=192.0.2.100"],
    );
}

#[test]
fn one_clone_manages_a_drbd_device() {
    let pinned = |node| {
        format!(
            "<failoverdomains><failoverdomain name='{node}' restricted='1'><failoverdomainnode name='{node}'/></failoverdomain>\
             </failoverdomains><service name='on-{node}' domain='{node}'><script name='d' file='/etc/init.d/drbd'/></service>"
        )
    };
    let rm = format!(
        "<rm>{}{}<service name='s'><drbd name='r0' resource='r0'/></service></rm>",
        pinned("n1"),
        pinned("n2")
    );
    let import = cluster(&Host(&[]), &rm);
    assert_eq!(
        import.config.primitives().filter(|it| it.agent.ends_with(":drbd")).count(),
        1,
        "{}",
        text(&import)
    );
    assert!(import.account.differences.iter().any(|it| it.text.starts_with("left out")));
}

#[test]
fn gfs2_gets_its_lock_manager() {
    let import = service(&[], "<clusterfs name='g' device='/dev/g' mountpoint='/g'/>");
    assert_has(
        &import,
        &[
            "corosync_api: yes",
            "dlm ocf:crm:controld",
            "Mandatory: dlm-clone:start s:start",
            "no-quorum-policy=freeze",
        ],
    );
}
