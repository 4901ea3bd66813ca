"""The wizard mysql-replication on servers that are in use, and the first year of the pair that it has set up."""

import pytest
from lab import Crm, Host, Lab, on_each
from lab.guide import Guide
from services.steps import expect, locate, lose_power, peer, wait_for_output

pytestmark = pytest.mark.long

WIZARD = "crm -y script run mysql-replication id=rdb ip=192.0.2.130"
STATE = "mariadb -Ne 'select sum(thing), @@read_only + 0 from shop.sold'"
SHOP = """create database shop; create table shop.sold as select 1 as thing; create table shop.cache (n int) engine=memory;
create event shop.nightly on schedule every 1 day do do 1; create user app identified by 'secret';
alter user root@localhost identified by 'hunter2'"""


def start_server(host: Host) -> None:
    host.write("/etc/mysql/mariadb.conf.d/80-small.cnf", "[mysqld]\ninnodb_log_file_size=4M\ninnodb_buffer_pool_size=16M\n")
    host.run("systemctl enable --now mariadb")


def test_from_two_installed_servers(hosts: Lab) -> None:
    first, second = hosts.hosts
    cluster = Crm(hosts)
    cluster.form()
    on_each(hosts.hosts, start_server)
    second.run("mariadb", SHOP)

    expect(first, WIZARD, "node1: mariadb-backup is missing", 1)
    on_each(hosts.hosts, lambda host: host.apt_install("mariadb-backup"))
    assert second.is_active("mariadb")

    Guide(cluster, "mysql-replication.md", {}).follow("The short way")
    expect(first, WIZARD, "has this stack already")
    assert locate(cluster, "rdb-ip") is second

    password = first.run("crm resource secret rdb show replication_passwd")
    for host in hosts.hosts:
        assert password not in host.run("cibadmin -Q; crm history log; journalctl")
        host.write("/root/.my.cnf", "[client]\npassword=hunter2\n", "600")
    wait_for_output(first, STATE, "1 1")
    first.run("mariadb -Ne 'show grants for app'")
    assert second.run("mariadb -Ne 'select status from information_schema.events'") == "ENABLED"

    # Over the network, the account can do nothing but replicate.
    remote = f"mariadb -h {second} -u crm_replication -p{password}"
    expect(first, f"{remote} -e 'select * from shop.sold'", "denied", 1)

    lose_power(second)
    wait_for_output(first, STATE, "1 0")
    first.run("mariadb -e 'insert into shop.sold values (2)'")
    second.power_on()
    wait_for_output(second, STATE, "3 1")
    first.wait_for("crm cluster health")

    crash_the_primary(locate(cluster, "rdb-ip"))
    replace_the_program(locate(cluster, "rdb-ip"))


def crash_the_primary(primary: Host) -> None:
    """The promotion does not wait for the crash recovery."""
    replica = peer(primary)
    primary.run(f"crm configure location prefer rdb-clone role=Promoted 1: {replica}; crm cluster wait")
    since = primary.run("date +%s.%N; pkill -KILL -x mariadbd")
    wait_for_output(replica, STATE, "3 0")
    wait_for_output(primary, STATE, "3 1")

    steps = primary.run(f"crm cluster wait; journalctl -u crm --since @{since[:-3]} | grep -oE 'operation: (start|promote) rdb on'")
    assert steps.split()[1::4] == ["promote", "start"]
    primary.run("crm resource cleanup")
    primary.wait_for("crm cluster health")


def replace_the_program(primary: Host) -> None:
    """As dpkg does."""
    primary.run("cp /usr/sbin/mariadbd /usr/sbin/mariadbd.new; mv /usr/sbin/mariadbd.new /usr/sbin/mariadbd")
    primary.wait_for("! crm cluster health && crm status | grep restart-needed")

    primary.run("crm -w node standby; crm -w node online")
    peer(primary).wait_for("crm cluster health")
