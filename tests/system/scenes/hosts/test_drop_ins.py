"""Drop-ins of corosync.service and pacemaker.service, which apply to crm.service."""

import pytest
from lab import Host, LabTest

DROP_IN = "/etc/systemd/system/corosync.service.d/local.conf"


def invocation(host: Host, unit: str) -> str:
    return host.run(f"systemctl show --value -p InvocationID {unit}")


class DropIns(LabTest):
    @classmethod
    def prepare(cls) -> None:
        super().prepare()
        cls.hosts[0].run("crm configure rsc_defaults resource-stickiness=100")
        cls.hosts[0].run("crm configure primitive web systemd:nginx op monitor interval=5s op start timeout=120s op stop timeout=120s")

    def setUp(self) -> None:
        for host in self.hosts:
            host.wait_for("crm cluster wait && crm cluster health")
        self.active = next(host for host in self.hosts if host.is_active("nginx"))

    def tearDown(self) -> None:
        self.active.run(f"rm -f {DROP_IN}; systemctl daemon-reload; systemctl restart crm")
        self.assert_nobody_fenced()

    def attach(self, settings: str) -> None:
        self.active.write(DROP_IN, f"[Service]\n{settings}\n")
        self.active.run("systemctl daemon-reload")

    def test_a_restart_in_place_skips_the_delay_and_a_start_does_not(self) -> None:
        host = self.active
        service = invocation(host, "nginx")
        self.attach("ExecStartPre=/bin/sleep infinity")

        for restart in host.install, lambda: host.run("systemctl restart corosync"), lambda: host.run("crm cluster restart"):
            daemon = invocation(host, "crm")
            restart()
            host.wait_for("crm cluster health")
            self.assertNotEqual(invocation(host, "crm"), daemon)
            self.assertEqual(invocation(host, "nginx"), service)

        host.run("systemctl stop crm; systemctl start --no-block crm")
        host.wait_for("pgrep -f '^/bin/sleep infinity'")
        host.run("systemctl stop crm")

    @pytest.mark.long
    def test_the_node_joins_after_a_delay_that_corosync_allows(self) -> None:
        self.attach("ExecStartPre=/bin/sleep 70")
        self.active.run("systemctl stop crm; systemctl start crm")
        self.active.wait_for("crm cluster health")

    def test_a_daemon_that_would_not_return_is_not_restarted_in_place(self) -> None:
        host = self.active
        daemon = invocation(host, "crm")
        self.attach("ExecStart=\nExecStart=/usr/sbin/corosync -f\nTimeoutStopSec=10min")

        health = host.attempt("crm cluster health")
        self.assertEqual(health.status, 1)
        self.assertRegex(health.output, f"ExecStart= in {DROP_IN}.*unit-overridden")
        self.assertIn(f"TimeoutStopSec= in {DROP_IN}", health.output)

        host.install()
        self.assertIn(DROP_IN, host.attempt("crm cluster restart").output)
        self.assertEqual(invocation(host, "crm"), daemon)

        self.assertFalse(host.succeeds("systemctl restart pacemaker"))
        peer = next(other for other in self.hosts if other is not host)
        peer.wait_for("systemctl is-active nginx")

    def test_health_names_a_masked_alias(self) -> None:
        for verb, is_named in ("mask", True), ("unmask", False):
            output = self.active.run(f"systemctl {verb} pacemaker; crm cluster health 2>&1")
            self.assertEqual("pacemaker.service is masked" in output, is_named, output)

    def test_a_timer_counts_as_a_start_at_boot(self) -> None:
        host = self.active
        host.write("/etc/systemd/system/pacemaker.timer", "[Timer]\nOnBootSec=1d\n[Install]\nWantedBy=timers.target\n")
        host.run("crm cluster disable")

        for verb, stays_down in ("enable", False), ("disable", True):
            output = host.run(f"systemctl {verb} pacemaker.timer; crm cluster health 2>&1")
            self.assertEqual("will not rejoin" in output, stays_down, output)
        host.run("crm cluster enable")
