"""Debian's Puppet module for Corosync builds a Pacemaker pair, and keeps managing it after the migration."""

import secrets
from dataclasses import dataclass, replace

from lab import VIP, Host, LabTest, on_each
from migration_day import MigrationDay
from offered import FOR_MIGRATION, PUPPET

# The hosts are in no cloud, so Facter must not look for a metadata service.
FACTER = 'facts: { blocklist: ["EC2", "ec2_metadata", "ec2_userdata", "gce", "az_metadata", "cloud", "cloud.provider"] }\n'
RAISE_EPOCH = """cibadmin --modify --xml-text '<cib admin_epoch="admin_epoch++"/>'"""
STATE = "systemctl show -P MainPID crm; cksum /etc/corosync/corosync.conf; cibadmin --query --scope configuration"
# With --detailed-exitcodes.
UNCHANGED = 0
CHANGED = 2


@dataclass(frozen=True)
class Manifest:
    installs_packages: bool = False
    has_resources: bool = True
    token: int = 8000
    note: str = "first value"

    def text(self, host: Host) -> str:
        packages = str(self.installs_packages).lower()
        ring = f"""
            class {{ 'corosync':
              cluster_name => 'web', authkey => '/root/key', bind_address => '{host.address}', token => {self.token},
              set_votequorum => true, quorum_members => ['192.0.2.11', '192.0.2.12'], quorum_members_names => ['node1', 'node2'],
              log_file => false, manage_pacemaker_service => true, test_corosync_config => true,
              package_corosync => {packages}, package_pacemaker => {packages}, package_crmsh => {str(self.has_resources).lower()},
            }}
        """
        resources = f"""
            cs_shadow {{ 'puppet': }}
            Cs_primitive {{ cib => 'puppet', operations => {{ 'monitor' => {{ 'interval' => '10s', 'timeout' => '100s' }} }} }}
            cs_primitive {{
              'power': primitive_class => 'stonith', primitive_type => 'fence_hosts',
                parameters => {{ 'pcmk_host_list' => 'node1,node2', 'pcmk_delay_max' => '2s' }};
              'vip': primitive_class => 'ocf', provided_by => 'heartbeat', primitive_type => 'IPaddr2',
                parameters => {{ 'ip' => '{VIP}', 'cidr_netmask' => '24' }};
              'nginx': primitive_class => 'systemd', primitive_type => 'nginx', metadata => {{ 'resource-stickiness' => '100' }};
              'note': primitive_class => 'ocf', provided_by => 'heartbeat', primitive_type => 'Dummy',
                parameters => {{ 'fake' => '{self.note}' }};
            }}
            cs_group {{ 'site': primitives => ['vip', 'nginx'], cib => 'puppet' }}
        """
        return ring + resources if self.has_resources and host.number == 1 else ring

    def attempt(self, host: Host) -> tuple[int, str]:
        host.write("/root/site.pp", self.text(host))
        result = host.attempt("puppet apply --detailed-exitcodes --color=false /root/site.pp")
        return result.status, result.output

    def apply(self, host: Host, *expected: int) -> None:
        status, output = self.attempt(host)
        assert status in expected, f"{host}: Puppet exited with {status}:\n{output}"

    def converge(self, hosts: list[Host]) -> None:
        """Runs Puppet twice on each host. The second run must change nothing."""
        # The shadow copy of node1 follows every commit, so that host comes last.
        for host in reversed(hosts):
            self.apply(host, UNCHANGED, CHANGED)
            host.wait_for("crm cluster wait && crm cluster health")

        before = [host.run(STATE) for host in hosts]
        on_each(hosts, lambda host: self.apply(host, UNCHANGED))
        assert [host.run(STATE) for host in hosts] == before


def install_puppet(host: Host) -> None:
    host.write("/etc/facter/facter.conf", FACTER)
    host.install_stopped(PUPPET)
    host.run("systemctl mask puppet")


class FromPacemaker(MigrationDay):
    changed = Manifest(token=9000, note="second value")

    @classmethod
    def prepare(cls) -> None:
        key = secrets.token_hex(128)
        original = Manifest(installs_packages=True)

        def build(host: Host) -> None:
            install_puppet(host)
            host.install_stopped("corosync", "pacemaker", "pacemaker-cli-utils", "crmsh")
            host.write("/root/key", key, "400")
            replace(original, has_resources=False).apply(host, CHANGED)

        on_each(cls.hosts, build)
        first = cls.hosts[0]
        first.wait_for("crm_mon -1 | grep 'Online: . node1 node2'")
        # The module waits a minute for a value above 0.
        first.run(f"{RAISE_EPOCH}; crm_attribute --type op_defaults --name timeout --update 100s")
        original.apply(first, CHANGED)
        cls.start_client()

    def test_1_migrate(self) -> None:
        first = self.hosts[0]
        with self.undisturbed():
            first.run("crm_resource --wait; crm_attribute --name maintenance-mode --update true; crm_resource --wait")
            self.lab.install()
            for host in self.hosts:
                host.run("crm cluster import")
            first.wait_for("crm configure show site")
            first.run(f"crm cluster wait; crm maintenance off; {RAISE_EPOCH}")
            self.wait_until_healthy()
        self.assertIn('admin_epoch="1"', self.hosts[1].run("cibadmin"))

    def test_2_the_old_manifest_fails_and_removes_nothing(self) -> None:
        with self.undisturbed():
            status, output = Manifest(installs_packages=True).attempt(self.hosts[1])
            self.assertNotIn(status, (UNCHANGED, CHANGED), output)
            self.assertIn("would remove crm", output)
            self.wait_until_healthy()

    def test_3_without_the_packages_it_changes_nothing(self) -> None:
        before = [host.run(STATE) for host in self.hosts]
        with self.undisturbed():
            Manifest().converge(self.hosts)
        self.assertEqual([host.run(STATE) for host in self.hosts], before)

    def test_4_changed_settings_take_effect(self) -> None:
        with self.undisturbed():
            self.changed.converge(self.hosts)
            self.hosts[0].run("corosync-cfgtool -R")

        for host in self.hosts:
            self.assertRegex(host.run("corosync-cmapctl -g totem.token"), "= 9000$")
            self.assertEqual(host.run("crm_resource --resource note --get-parameter fake"), "second value")
            self.assertIn('admin_epoch="2"', host.run("cibadmin --query"))

    def test_5_upgrade_and_reboot(self) -> None:
        self.upgrade_and_reboot()
        with self.undisturbed():
            self.changed.converge(self.hosts)


class Joined(LabTest):
    """'cluster join' has given the node list a number, which Puppet's file lacks."""

    offered = FOR_MIGRATION

    def test_a_commit_is_undone_after_a_raised_admin_epoch(self) -> None:
        first, second = self.hosts
        first.run(f"{RAISE_EPOCH}; crm -w configure primitive spare Dummy")
        self.assertIn("cibadmin", second.run("crm configure history"))

        second.run("crm -F -w configure undo")
        cib = second.run("cibadmin --query --no-children; crm configure show")
        self.assertIn('admin_epoch="1"', cib)
        self.assertNotIn("spare", cib)

    def test_the_daemon_leaves_the_file_alone(self) -> None:
        on_each(self.hosts, install_puppet)
        for host in self.hosts:
            host.run("grep change: /etc/corosync/corosync.conf; cp /etc/crm/authkey /root/key")
        Manifest(has_resources=False).converge(self.hosts)

        first = self.hosts[0]
        first.run("corosync-cfgtool -R; crm corosync reload")

        # A reload also applies another node list.
        add_node = r"sed -i 's/^nodelist {/&\nnode {\nring0_addr: 192.0.2.13\nnodeid: 3\nname: node3\n}/' /etc/corosync/corosync.conf"
        written = [host.run(f"{add_node}; cat /etc/corosync/corosync.conf") for host in self.hosts]
        first.run("corosync-cfgtool -R")
        for host in self.hosts:
            host.wait_for("crm_node --list | grep node3 && test ! -e /var/lib/crm/cluster.conf.next")
        self.assertEqual([host.run("cat /etc/corosync/corosync.conf") for host in self.hosts], written)
        self.assert_nobody_fenced()
