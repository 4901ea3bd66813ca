"""What the shell checks and reports about systemd units, and pcs beside Pacemaker 3's schemas."""

import json
import os

from lab import Host, LabTest, wait_until

SLEEPER = """[Service]
ExecStart=/bin/sh -c 'echo greeting from %n; exec sleep infinity'
TimeoutStopSec={stop}

[Install]
WantedBy=multi-user.target
"""


def install_unit(hosts: list[Host], name: str, stop: int = 90) -> None:
    for host in hosts:
        host.write(f"/etc/systemd/system/{name}", SLEEPER.format(stop=stop))
        host.run("systemctl daemon-reload")


def advice(host: Host, code: str) -> list[str]:
    """Returns the help of each problem with this code."""
    problems = json.loads(host.attempt("crm cluster health --json").stdout)["problems"]
    return [problem["help"] for problem in problems if problem["code"] == code]


class Units(LabTest):
    def tearDown(self) -> None:
        self.hosts[0].run("! crm configure show app || { crm -w resource stop app; crm configure delete app; }")
        self.assert_nobody_fenced()

    def manage(self, unit: str) -> None:
        self.hosts[0].run(f"crm -w script run service id=app unit={unit}; crm cluster wait_for_startup 120")
        wait_until(f"{unit} runs", lambda: any(host.is_active(unit) for host in self.hosts))

    def test_a_template_instance_and_a_name_with_a_dot_are_agents(self) -> None:
        install_unit(self.hosts, "tpl@.service")
        install_unit(self.hosts, "php8.2-fpm.service")
        first = self.hosts[0]
        self.assertRegex(first.run("crm ra info systemd:php8.2-fpm"), r"stop +timeout=100\b")
        self.assertFalse(first.succeeds("crm configure primitive wrong systemd:absent@a-b"))
        self.manage("tpl@a-b")
        first.run("crm configure verify")
        first.wait_for("crm cluster health")

    def test_an_enabled_unit_is_reported_and_its_recovery_is_an_event(self) -> None:
        install_unit(self.hosts, "twice.service")
        self.manage("twice")
        active, passive = sorted(self.hosts, key=lambda host: not host.is_active("twice"))
        passive.run("systemctl start twice")
        self.assertEqual(advice(active, "unit-enabled"), [f"run 'systemctl stop twice.service' on {passive}"])
        passive.run("systemctl stop twice; systemctl enable twice")
        self.assertEqual(advice(active, "unit-enabled"), [f"run 'systemctl disable twice.service' on {passive}"])
        self.assertIn("[unit-enabled]", passive.run("crm lint"))
        self.assertNotIn("[unit-enabled]", active.run("crm lint"))

        passive.reboot()
        for host in self.hosts:
            host.wait_for("crm history events | grep -F 'app is active on more than one node (node1, node2)'")
        passive.run("systemctl disable twice")
        active.wait_for("crm cluster health")

    def test_an_enabled_unit_that_wants_a_managed_one_is_reported_before_it_has_run(self) -> None:
        install_unit(self.hosts, "wanted.service")
        self.manage("wanted")
        active, passive = sorted(self.hosts, key=lambda host: not host.is_active("wanted"))

        passive.write("/etc/systemd/system/shipper.service", "[Unit]\nWants=wanted.service\n" + SLEEPER.format(stop=5))
        passive.run("systemctl enable shipper")
        self.assertIn("disable --now shipper.service", " ".join(advice(active, "unit-enabled")))

        # A companion that starts only with the service is harmless.
        passive.run("systemctl disable shipper; sed -i s/multi-user.target/wanted.service/ /etc/systemd/system/shipper.service")
        passive.run("systemctl enable shipper")
        active.wait_for("crm cluster health")
        passive.run("systemctl disable shipper")

    def test_a_standby_without_the_program_or_a_writable_directory_is_not_ready(self) -> None:
        for host in self.hosts:
            host.run("mkdir -p /opt/own /var/lib/own; cp /bin/sleep /opt/own; chown -R nobody /opt/own")
            host.write("/etc/systemd/system/own.service", "[Service]\nUser=nobody\nStateDirectory=own\nExecStart=/opt/own/sleep infinity\n")
            host.run("systemctl daemon-reload")
        self.manage("own")
        active, passive = sorted(self.hosts, key=lambda host: not host.is_active("own"))

        for damage, repair, reason in (
            ("rm /opt/own/sleep", "cp /bin/sleep /opt/own", "/opt/own/sleep is missing"),
            ("mount -t tmpfs -o ro own /var/lib/own", "umount /var/lib/own", "is read-only"),
        ):
            passive.run(damage)
            active.wait_for(f"crm cluster health 2>&1 | grep '{reason}'")
            passive.run(repair)
            active.wait_for("crm cluster health")

    def test_the_timeouts_of_a_unit_are_compared_and_the_advice_fixes_them(self) -> None:
        first, second = self.hosts
        install_unit([first], "slow.service", stop=300)
        install_unit([second], "slow.service", stop=900)
        self.manage("slow")
        self.assertIn("stop timeout=310s", first.run("crm configure show app"))
        self.assertIn("[short-stop]", second.run("crm lint"))
        wanted = "run 'crm configure default-timeouts app' on node2; or lower the timeout of the unit"
        self.assertEqual(advice(first, "unit-timeout"), [wanted])
        first.wait_for("crm cluster health --fail-on warning")
        # A timeout below the advice is a warning, which refuses nothing.
        second.run("crm configure set app.start.timeout 20s; crm configure verify")
        second.run("crm configure default-timeouts app")
        first.wait_for("crm cluster health")

        added = first.run("crm -w configure primitive bare systemd:nginx meta target-role=Stopped 2>&1")
        self.assertIn("bare: a stop may take 20s", added)
        first.run("crm -w configure delete bare")

    def test_a_restart_with_a_configuration_that_the_server_rejects_is_refused(self) -> None:
        self.manage("nginx")
        active = next(host for host in self.hosts if host.is_active("nginx"))
        active.wait_for("crm cluster health")
        server = active.run("cat /run/nginx.pid")

        for host in self.hosts:
            host.write("/etc/nginx/conf.d/new.conf", "server { listen 8081 }\n")
        result = active.attempt("crm resource restart app")
        for host in self.hosts:
            host.run("rm /etc/nginx/conf.d/new.conf")

        self.assertEqual(result.status, 1)
        self.assertRegex(result.output, "nothing was changed.*nginx rejects its configuration")
        self.assertEqual(active.run("cat /run/nginx.pid"), server)

        active.run("crm resource restart app")

    def test_a_node_that_does_not_start_at_boot_is_mentioned(self) -> None:
        host = self.hosts[0]
        for command, is_mentioned in ("disable", True), ("enable", False):
            output = host.attempt(f"crm cluster {command}; crm cluster health").output
            self.assertEqual("will not rejoin after a reboot" in output, is_mentioned, output)

    def test_the_history_and_a_report_have_the_journal_of_a_unit(self) -> None:
        install_unit(self.hosts, "talker.service")
        self.manage("talker")
        active = next(host for host in self.hosts if host.is_active("talker"))
        active.wait_for("crm history agents app | grep 'greeting from talker'")
        self.assertNotIn("greeting from", active.run("crm history agents power"))
        active.run("crm report /root/night")
        self.assertIn("greeting from talker", active.run("tar -xOf /root/night.tar.* --wildcards '*/talker.service.log'"))


class PcsOverPacemaker3(LabTest):
    # Debian 12 has Pacemaker 2.
    __test__ = os.environ.get("HOSTS_RELEASE") == "13"
    host_count = 1

    @classmethod
    def prepare(cls) -> None:
        host = cls.hosts[0]
        host.apt_install("pacemaker", "pcs")
        host.run("systemctl stop pacemaker corosync; rm -f /var/lib/pacemaker/cib/*")
        host.install()
        host.run("test -e /usr/share/pacemaker/api/api-result-2.38.rng")
        cls.cluster.start()
        cls.cluster.add_fencing()

    def test_pcs_creates_and_controls_a_unit(self) -> None:
        host = self.hosts[0]
        install_unit(self.hosts, "app.service")
        self.assertIn('validate-with="pacemaker-4.0"', host.run("cibadmin --query"))
        self.assertIn("<resource-agent", host.run("crm_resource --show-metadata service:app"))
        self.assertIn("systemd:app", host.run("pcs resource list systemd:app"))
        host.run("pcs resource create u systemd:app")
        host.wait_for("pcs status query resource u is-state started")
        host.run("pcs config; pcs cluster verify; pcs resource disable u")
        wait_until("the unit has stopped", lambda: not host.is_active("app"))
        host.run("pcs resource enable u")
        host.wait_for("crm cluster health")
        self.assertTrue(host.is_active("app"))
