"""A pair carries on while one of its hosts is half broken."""

from lab import Crm, Host, LabTest, Layout, wait_until

CONF, KEY = "/etc/corosync/corosync.conf", "/etc/corosync/authkey"
DAEMON = "pgrep -f '^crmd guarded'"


def await_problem(host: Host, pattern: str) -> None:
    host.wait_for(f"{{ crm cluster health 2>&1 || true; }} | grep -E '{pattern}'")


class Survival(LabTest):
    @classmethod
    def prepare(cls) -> None:
        super().prepare()
        cls.hosts[0].run("crm -w configure primitive nginx systemd:nginx op monitor interval=10s meta resource-stickiness=100")

    def setUp(self) -> None:
        self.fenced_earlier = self.lab.fenced()

    def assert_recovers(self, *fenced: Host) -> None:
        for host in self.hosts:
            host.wait_for("crm cluster health")
        self.assertEqual(self.lab.fenced(), self.fenced_earlier + [host.name for host in fenced])

    def serve_on(self, host: Host) -> None:
        host.run(f"crm -w resource move nginx {host} || true; crm resource clear nginx")
        host.wait_for("systemctl is-active nginx")

    def test_a_full_disk_is_reported_on_the_peer_and_still_stores_commits(self) -> None:
        sick, healthy = self.hosts
        sick.run("fallocate -l $(($(stat -fc '%a * %S' /var) - 4000000)) /var/fill")
        await_problem(healthy, "disk of node1 is almost full")
        sick.run("cat /dev/zero > /var/fill.rest || true")
        await_problem(healthy, "disk of node1 is full")
        healthy.run("crm_attribute -t crm_config -n large -v $(printf %0100000d 0)end")
        sick.run("grep -q 000end /var/lib/crm/cib/{cib.xml,commits.log}")
        sick.run("rm /var/fill*; crm_attribute -t crm_config -n large -D")
        self.assert_recovers()

    def test_a_moment_without_free_tasks_does_not_end_scheduling(self) -> None:
        name = self.hosts[0].run("crmadmin -Dq 2>&1").split()[-1]
        coordinator, other = sorted(self.hosts, key=lambda host: host.name != name)
        self.serve_on(other)
        daemon = coordinator.run(DAEMON)
        self.lab.control("tasks", str(coordinator.number), "1")
        other.run("crm -w resource stop nginx; ! systemctl is-active nginx")
        self.lab.control("tasks", str(coordinator.number), "max")
        other.run("crm -w resource start nginx")
        self.assertEqual(coordinator.run(DAEMON), daemon)
        self.assert_recovers()

    def test_a_loss_in_maintenance_mode_is_recovered_as_advised(self) -> None:
        survivor, lost = self.hosts
        self.serve_on(lost)
        survivor.run("crm -w maintenance on")

        lost.crash()
        await_problem(survivor, "node2 is lost, and is not fenced while maintenance mode is on")
        self.assertNotIn("can be ended once", survivor.attempt("crm status").output)

        survivor.run("crm maintenance off")
        survivor.wait_for("systemctl is-active nginx")
        lost.wait_for_boot()
        self.assert_recovers(lost)

    def test_a_node_without_a_carrier_loses_the_race_that_it_would_win(self) -> None:
        unplugged, other = self.hosts
        self.serve_on(unplugged)
        self.lab.control("unplug", "1")
        other.wait_for("systemctl is-active nginx")
        self.lab.control("plug", "1")
        self.assert_recovers(unplugged)

    def test_a_read_only_disk_blocks_neither_a_standby_nor_a_restart_of_the_peer(self) -> None:
        sick, healthy = self.hosts
        self.serve_on(sick)
        self.lab.control("disk", "1", "fail")
        await_problem(healthy, "disk of node1 cannot be written")
        self.assertNotIn("provisional", healthy.run("crm node standby node1 2>&1"))
        healthy.wait_for("systemctl is-active nginx")
        healthy.run("crm cluster restart")
        self.assertNotIn("provisional", sick.run("crm configure property cluster-delay=70s 2>&1"))
        failures = healthy.run("""grep '"code":"disk-failed"' /var/lib/crm/history/events.jsonl""")
        self.assertEqual(failures.count("disk of node1 cannot be written"), 1, failures)
        sick.poweroff()
        self.lab.control("disk", "1", "replace")
        sick.power_on()
        sick.wait_for("crm configure show | grep cluster-delay=70s")
        healthy.run("crm node online node1")
        self.assert_recovers()

    def test_a_stale_fence_password_is_corrected_while_the_peer_is_dead(self) -> None:
        survivor, dead = self.hosts
        self.serve_on(dead)
        dead.set_outlet("required_password=changed")
        dead.crash()
        await_problem(survivor, "the password is wrong")
        self.assertIn("provisional", survivor.run("crm resource secret power set password changed 2>&1"))
        survivor.wait_for("systemctl is-active nginx")
        self.assert_recovers(dead)

    def test_links_for_agents_work_after_a_crash_with_a_replaced_executable(self) -> None:
        host = self.hosts[1]
        daemon = host.run(DAEMON)
        host.run(f"crm=$(realpath $(command -v crm)); cp $crm $crm.new; mv $crm.new $crm; kill -9 {daemon}")
        wait_until("a new daemon runs", lambda: host.attempt(DAEMON).output.strip() not in ("", daemon.strip()))
        host.wait_for("crm cluster health")
        host.run("/run/crm/bin/crm_attribute --version")

    def test_replaced_files_are_a_problem_until_a_reload_applies_them(self) -> None:
        first, second = self.hosts
        replace = f"sed -i 's/token: .*/token: 31000/' {CONF}; printf new%0253d 0 | install -m 400 /dev/stdin {KEY}"
        second.run(replace)
        await_problem(first, f"on node2, the file {KEY} differs")
        self.assertFalse(first.succeeds("corosync-cfgtool -R"))
        first.run(replace)
        first.run("corosync-cfgtool -R")
        second.wait_for("journalctl -u crm | grep 'totem.token is 31000 ms'")
        second.reboot()
        self.assert_recovers()
        second.run("grep -q new /etc/crm/authkey; crm resource status nginx")


class ClonedMachine(LabTest):
    host_count = 3

    @classmethod
    def prepare(cls) -> None:
        cls.lab.install()
        Crm(cls.lab, Layout(2)).start()

    def test_a_copy_with_the_same_address_is_a_critical_problem(self) -> None:
        original, peer, copy = self.hosts
        original.run("tar -cf /storage/copy.tar --exclude .reserve --exclude history /etc/crm /var/lib/crm || [ $? = 1 ]")
        copy.run(f"tar -xf /storage/copy.tar -C /; hostname {original}; ip address add {original.address}/24 dev eth0; systemctl start crm")
        await_problem(peer, "two machines claim to be node1")
        self.assertFalse(peer.succeeds("crm cluster health --fail-on critical"))
