"""Automatic updates on the host of a database that takes arbitrarily long to stop."""

from lab import CURRENT, VIP, LabTest
from lab.updates import RECONFIGURE_NETWORK, REPLACE_LIBRARY, unattended_upgrade
from routine.packages import Versions

CONFIGURATION = f"""\
primitive vip ocf:crm:IPaddr2 params ip={VIP} restore=true op monitor interval=10s timeout=60s
primitive db systemd:mariadb op monitor interval=10s timeout=60s op start timeout=900s op stop timeout=900s
group service vip db
location home service 50: node1
"""


class Updates(LabTest):
    @classmethod
    def prepare(cls):
        super().prepare()
        cls.host = cls.hosts[0]
        cls.host.apt_install("needrestart", "unattended-upgrades")
        slow = "[Service]\nExecStop=/bin/sh -c 'while [ -e /run/hold ]; do sleep 0.1; done'\n"
        cls.host.write("/etc/systemd/system/mariadb.service.d/slow-stop.conf", slow)
        cls.host.run("systemctl daemon-reload; crm -w configure", CONFIGURATION)

    def invocation(self, unit="mariadb"):
        return self.host.run(f"systemctl is-active {unit}; systemctl show -P InvocationID {unit}")

    def assert_healthy(self):
        self.host.wait_for("crm cluster wait && crm cluster health")
        self.assert_nobody_fenced()

    def test_the_daemon_returns_while_the_database_still_stops(self):
        daemon = self.host.run("systemctl show -P MainPID crm")
        self.host.run("touch /run/hold; systemctl restart --no-block crm mariadb")
        self.host.wait_for(f"[ ! -e /proc/{daemon} ] && systemctl is-active crm")
        self.hosts[1].wait_for("crm cluster wait && crm status | grep 'mariadb.service is being restarted'")
        self.hosts[1].run("! crm cluster health --fail-on critical")
        self.assertEqual(self.host.run("systemctl show -P ActiveState mariadb; rm /run/hold"), "deactivating")
        self.host.wait_for("systemctl is-active mariadb")
        self.assert_healthy()

    def test_needrestart_leaves_the_cluster_its_units(self):
        before = [self.invocation(unit) for unit in ("crm", "mariadb")]
        deferred = self.host.run(REPLACE_LIBRARY).partition("deferred")[2]
        self.assertTrue("crm.service" in deferred and "mariadb.service" in deferred, deferred)
        self.assert_healthy()
        self.assertEqual([self.invocation(unit) for unit in ("crm", "mariadb")], before)

    def test_an_unattended_upgrade_restarts_only_the_daemon(self):
        database, daemon = self.invocation(), self.invocation("crm")
        self.host.run(unattended_upgrade(Versions(self.lab, CURRENT.path()).path_on_hosts))
        self.assert_healthy()
        self.assertEqual(self.invocation(), database)
        self.assertNotEqual(self.invocation("crm"), daemon)

    def test_a_network_reconfiguration_restarts_nothing(self):
        database = self.invocation()
        for command in RECONFIGURE_NETWORK:
            self.host.run(command)
            self.host.wait_for(f"networkctl list eth0 | grep configured && ip -o address | grep -F {VIP}/")
            self.assert_healthy()
        self.assertEqual(self.invocation(), database)
