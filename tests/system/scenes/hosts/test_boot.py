"""A node starts although its addresses are missing, and its unit's state stays its own."""

from lab import Host, LabTest

NETWORK = "/etc/systemd/network/10-eth0.network"


def unconfigure_address(host: Host) -> None:
    host.run(f"sed -i 's/^Address=/#&/' {NETWORK}; systemctl mask -q systemd-networkd-wait-online")


def boot_without_address(host: Host) -> None:
    unconfigure_address(host)
    host.reboot()


def restore_address(host: Host) -> None:
    host.run(f"sed -i 's/^#Address=/Address=/' {NETWORK}; ip address add {host.address}/24 dev eth0")


class Boot(LabTest):
    def tearDown(self) -> None:
        for host in self.hosts:
            host.wait_for("crm cluster health")
        self.assert_nobody_fenced()

    def assert_started_once(self, host: Host, unit: str = "crm") -> None:
        self.assertEqual(host.run(f"systemctl show {unit} -P NRestarts -P ActiveState").split(), ["0", "active"])

    def test_a_command_cannot_change_the_state_of_the_unit(self) -> None:
        host = self.hosts[0]
        output = host.run("crm cluster run 'systemd-notify STOPPING=1; env' node1")
        self.assertIn("PATH=", output)
        self.assertNotRegex(output, "NOTIFY_SOCKET=|WATCHDOG_PID=|WATCHDOG_USEC=|JOURNAL_STREAM=")
        self.assertTrue(host.is_active("crm"))

    def test_a_late_address_is_used_by_the_ring_and_the_listeners(self) -> None:
        host = self.hosts[1]
        boot_without_address(host)
        self.assertIn(f"no interface has the address {host.address}", host.attempt("crm status").output)
        self.assertIn("link-down", host.attempt("crm cluster health").output)
        # Neither needs a ring.
        host.run("systemctl restart crm; crm -F cluster restart")
        host.wait_for("systemctl is-active crm")
        host.run(f"systemd-run -q -u late-web -p Type=notify crm web --listen {host.address}:7631 --state-dir /run/late-web")
        host.run("crm web --state-dir /run/late-web login")
        host.run(f"systemd-run -q -u late-metrics crm metrics listen {host.address}:9665")
        host.wait_for("journalctl -u late-metrics | grep 'no interface has'")
        restore_address(host)
        for port in (5405, 7631, 9665):
            self.hosts[0].run(f": < /dev/tcp/{host.address}/{port}")

    def test_a_missing_second_link_is_reported_and_used_when_it_appears(self) -> None:
        first, second = self.hosts
        for host in self.hosts:
            host.run(f"ip address add 2001:db8::{host.number}/64 dev eth0 nodad")
        first.run("crm corosync link add node1=2001:db8::1 node2=2001:db8::2; crm corosync reload")
        second.wait_for("grep ring1_addr /etc/crm/cluster.conf")
        second.reboot()
        self.assert_started_once(second)
        second.wait_for("crm cluster status | grep 'members: node1, node2'")
        self.assertIn("link 1 of node2 is down", second.attempt("crm cluster health").output)
        # The address is tentative at first.
        second.run("ip address add 2001:db8::2/64 dev eth0")
        for host in self.hosts:
            host.wait_for("crm cluster health")
        first.run("crm corosync link remove 1; crm corosync reload")
        second.wait_for("! grep ring1_addr /etc/crm/cluster.conf")

    def test_the_last_node_does_not_fence_its_peer_while_it_has_no_address(self) -> None:
        peer, last = self.hosts
        peer.run("systemctl stop crm")
        last.wait_for("crm cluster status | grep 'not in the ring: node1'")
        boot_without_address(last)
        self.assert_started_once(last)
        peer.run("systemctl start crm")
        last.wait_for("crm status | grep 'no interface has'")
        # Without a view it has neither quorum nor a coordinator, so nothing can be fenced.
        self.assertRegex(last.run("crm cluster status"), r"coordinator: none yet \(S_STARTING\)\nquorum: no")
        restore_address(last)

    def test_the_start_timeout_does_not_cover_the_delay_of_sbd(self) -> None:
        host = self.hosts[1]
        settings = "/run/systemd/system/crm.service.d/timeout.conf"
        host.run("systemctl stop crm")
        host.write(settings, "[Service]\nTimeoutStartSec=5s\n")
        host.run("systemctl daemon-reload")

        # The delay counts from the boot. The same command starts the daemon, so that a busy machine does not use it up.
        delay = "$(($(cut -d. -f1 /proc/uptime) + 15))"
        host.run(f"printf 'SBD_DELAY_START=%s\\nSBD_WATCHDOG_DEV=/dev/null\\n' {delay} > /etc/default/sbd; systemctl start crm")
        host.run(f"rm /etc/default/sbd {settings}; systemctl daemon-reload")
        self.assertIn("SBD_DELAY_START: the daemon is started in", host.journal("-b -u crm"))
        self.assert_started_once(host)


class Multicast(LabTest):
    def test_a_renamed_host_joins_its_group_when_its_address_appears(self) -> None:
        first, second = self.hosts
        first.run("crm corosync set totem.transport udp; crm corosync push; systemctl restart crm")
        # Only its address tells which node this host is.
        second.run("hostname other; systemctl restart crm; systemctl stop crm")
        unconfigure_address(second)
        second.run("systemctl stop systemd-networkd.socket systemd-networkd; ip address flush dev eth0; systemctl start crm")
        self.assertIn("link 0 of node2 is down", second.attempt("crm cluster health").output)
        restore_address(second)
        for host in self.hosts:
            host.wait_for("crm cluster status | grep 'multicast works'")
        self.assert_nobody_fenced()


class Remote(LabTest):
    remote_count = 1

    def test_the_remote_daemon_listens_on_a_late_address(self) -> None:
        member, remote = self.hosts
        self.cluster.join_remote(remote)
        remote.write("/etc/default/pacemaker", f"PCMK_remote_address={remote.address}\n")
        remote.run("systemctl stop crm-remoted")
        boot_without_address(remote)
        self.assertTrue(remote.is_active("crm-remoted"))
        restore_address(remote)
        member.run(f": < /dev/tcp/{remote.address}/3121")


class Alone(LabTest):
    host_count = 1

    @classmethod
    def prepare(cls) -> None:
        cls.lab.install()
        cls.hosts[0].run("crm cluster init name=web")

    def test_crm_mon_names_the_stack_and_version_after_an_erase(self) -> None:
        xml = self.hosts[0].run("crm -F configure erase; crm_mon --output-as=xml")
        self.assertIn('<stack type="corosync"', xml)
        self.assertRegex(xml, r'<current_dc [^>]*version="\d')

    def test_health_mentions_denied_locked_memory_without_failing(self) -> None:
        host = self.hosts[0]
        host.write("/run/systemd/system/crm.service.d/limits.conf", "[Service]\nLimitMEMLOCK=64K\nCapabilityBoundingSet=~CAP_SYS_RESOURCE\n")
        # The advice is only for a failure timeout below the default.
        host.run("crm corosync set totem.token 1000")
        host.run("systemctl daemon-reload; systemctl restart crm; crm -F configure property stonith-enabled=false")
        self.assertRegex(host.wait_for("crm cluster health --fail-on warning 2>&1"), "INFO: the daemon of node1 was denied .*locked memory")
