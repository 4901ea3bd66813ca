"""The resource class systemd, against the real systemd."""

from lab import Host, LabTest, wait_until

SLEEP = "ExecStart=/bin/sleep infinity"
# Slow to stop, so that two stops at the same time overlap in the journal.
ORDERED = "[Service]\nType=notify\nNotifyAccess=all\nExecStart=/bin/sh -c 'systemd-notify --ready; exec sleep infinity'\nExecStop=/bin/sleep 0.3\nRestart=always\n"


class UnitTest(LabTest):
    """Each test starts with a cluster that has only its fence device."""

    def setUp(self):
        self.one, self.two = self.hosts[:2]
        self.fenced = self.lab.power_log()
        self.resources = []

    def tearDown(self):
        while self.resources:
            name, *members = self.resources.pop()
            self.two.run(f"crm -w resource stop {name}; crm -w -F configure delete {name} {' '.join(members)}")

    def unit(self, name, text):
        for host in self.hosts:
            host.write(f"/etc/systemd/system/{name}", text)

    def configure(self, name, definition, node="node1", members=()):
        """Commits a resource that prefers a node."""
        self.resources.append((name, *members))
        self.two.run("crm -F configure", f"{definition}\nlocation at-{name} {name} 50: {node}\ncommit\n")

    def primitive(self, name, unit, options="", node="node1"):
        self.configure(name, f"primitive {name} systemd:{unit} op monitor interval=1h {options}", node)

    def group(self, name, units, node="node1"):
        """Commits a group that prefers a node, and after it node2."""
        lines = [f"primitive {member} systemd:{unit} op monitor interval=1h" for member, unit in units.items()]
        lines += [f"group {name} {' '.join(units)}", f"location spare-{name} {name} 10: node2"]
        self.configure(name, "\n".join(lines), node, units)

    def wait_for(self, name, host: Host):
        self.two.wait_for(f"crm resource locate {name} | grep -q {host.name} && crm_resource --wait")

    def assert_no_fencing(self):
        self.assertEqual(self.lab.power_log(), self.fenced)

    def stops(self, host: Host, *units):
        """systemd's last 'Stopping' and 'Stopped' line for each unit, in their order."""
        lines = host.journal("-o cat _PID=1").splitlines()
        words = [line.split()[:2] for line in lines if line.startswith(("Stopping ", "Stopped "))]
        found = [f"{verb} {unit.split('.')[0]}" for verb, unit in words if unit.split(".")[0] in units]
        return found[-2 * len(units) :]


class States(UnitTest):
    def test_a_start_fails_if_the_unit_does_not_stay_active(self):
        self.two.run("touch /etc/only-here")
        self.unit("skipped.service", f"[Unit]\nConditionPathExists=/etc/only-here\n[Service]\n{SLEEP}\n")
        self.unit("dies.service", "[Service]\nExecStart=/bin/sh -c '[ -e /etc/only-here ] && exec sleep infinity; sleep 0.3; exit 3'\n")
        for name, reason in ("skipped", "conditions is not met"), ("dies", "exited with status 3"):
            self.primitive(name, name)
            self.wait_for(name, self.two)
            self.assertIn(reason, self.two.run("crm_mon -1"))
        self.assert_no_fencing()

    def test_a_failure_is_noticed_without_waiting_for_the_monitor(self):
        self.unit("app.service", ORDERED)
        self.one.write("/etc/systemd/system/app.service.d/override.conf", "[Service]\nRestart=always\n")
        self.primitive("app", "app")
        self.wait_for("app", self.one)
        # Neither of these is a failure.
        self.one.run("systemctl restart app; systemctl isolate multi-user.target; systemctl is-active app")
        pid = self.one.run("systemctl show -P MainPID app")
        self.one.run(f"kill -KILL {pid}")
        self.one.wait_for(f"systemctl -q is-active app && [ $(systemctl show -P MainPID app) != {pid} ] && crm_resource --wait")
        self.assertIn("killed by SIGKILL", self.one.run("crm_mon -1"))
        self.assertIn("value=1", self.one.run("crm resource failcount app show node1").split())

    def test_every_type_of_unit_starts_and_stops(self):
        self.unit("db@.service", ORDERED)
        self.unit("php8.2-fpm.service", ORDERED)
        self.unit("job.service", "[Service]\nType=oneshot\nExecStart=/bin/true\n")
        self.unit("job.timer", "[Timer]\nOnActiveSec=1h\n")
        self.unit("job.socket", "[Socket]\nListenStream=/run/job.socket\n")
        self.unit("mnt.mount", "[Mount]\nWhat=tmpfs\nWhere=/mnt\nType=tmpfs\n")
        units = ["db@15-main", "php8.2-fpm", "job.timer", "job.socket", "mnt.mount"]
        self.group("all", {f"u{number}": unit for number, unit in enumerate(units)})
        self.wait_for("u4", self.one)
        self.assertEqual(self.one.run(f"systemctl is-active {' '.join(units)}").split(), ["active"] * 5)
        self.two.run("crm -w resource stop all")
        self.assertEqual(self.one.attempt(f"systemctl is-active {' '.join(units)}").stdout.split(), ["inactive"] * 5)
        self.assertEqual(self.one.run("find /run/systemd/system -name '*.d'"), "")
        self.assertNotIn("Unknown section", self.one.journal())

    def test_a_target_stops_only_when_its_parts_have(self):
        self.unit("stack.target", "[Unit]\nWants=part.service\n")
        self.unit("part.service", f"[Unit]\nPartOf=stack.target\n[Service]\n{SLEEP}\nExecStop=/bin/sleep 3\n")
        self.primitive("stack", "stack.target")
        self.wait_for("stack", self.one)
        self.assertEqual(self.one.run("crm -w resource stop stack; systemctl show -P ActiveState part"), "inactive")

    def test_a_stop_waits_for_a_main_process_that_systemd_ignores(self):
        program = "/bin/sh -c 'trap \"sleep 3; exit\" TERM; while sleep 0.1; do :; done' lingering"
        self.unit("spared.service", f"[Service]\nKillMode=none\nExecStart={program}\nExecStop=/bin/kill $MAINPID\n")
        self.primitive("spared", "spared")
        self.wait_for("spared", self.one)
        self.one.run("crm -w resource stop spared")
        self.assertFalse(self.one.succeeds("pgrep -f '[l]ingering$'"))
        self.assert_no_fencing()

    def test_only_the_stop_after_a_crash_ends_the_children_that_systemd_spares(self):
        self.unit("parent.service", "[Service]\nKillMode=process\nExecStart=/bin/sh -c 'sleep 4711 & exec sleep infinity'\n")
        self.primitive("parent", "parent")
        self.wait_for("parent", self.one)
        child = self.one.run("pgrep -xf 'sleep 4711'")
        self.one.run("kill -9 $(systemctl show -P MainPID parent)")
        wait_until("the child has ended", lambda: not self.one.succeeds(f"kill -0 {child}"))
        wait_until("the unit has started again", lambda: self.one.succeeds("pgrep -xf 'sleep 4711'"))
        self.one.run("crm -w resource stop parent")
        self.assertTrue(self.one.succeeds("pkill -xf 'sleep 4711'"))
        self.assert_no_fencing()

    def test_a_stop_that_systemd_has_timed_out_ends_the_children_instead_of_fencing(self):
        start = "ExecStart=/bin/sh -c 'sleep 4712 & exec sleep infinity'"
        for mode in "process", "none":
            name = f"late-{mode}"
            self.unit(f"{name}.service", f"[Service]\nKillMode={mode}\nTimeoutStopSec=1\n{start}\nExecStop=/bin/sleep 1000\n")
            self.primitive(name, name)
            self.wait_for(name, self.one)
            self.one.run(f"crm -w resource stop {name}")
            self.assertFalse(self.one.succeeds("pgrep -xf 'sleep 4712'"))
        self.assert_no_fencing()

    def test_a_unit_whose_file_is_gone_is_stopped(self):
        self.unit("gone.service", ORDERED)
        self.primitive("gone", "gone")
        self.wait_for("gone", self.one)
        self.one.run("rm /etc/systemd/system/gone.service; systemctl daemon-reload; crm -w resource move gone node2")
        self.assertEqual([host.is_active("gone") for host in self.hosts], [False, True])

    def test_a_refused_reload_fails_nothing(self):
        # An enabled unit stays loaded, so its drop-in needs a reload.
        self.unit("full.service", f"{ORDERED}[Install]\nWantedBy=multi-user.target\n")
        self.one.run("systemctl enable full; mount -o remount,size=$(($(df -k --output=used /run | tail -1) + 8000))k /run")
        self.addCleanup(self.one.run, "mount -o remount,size=10% /run; systemctl disable full")
        self.assertFalse(self.one.succeeds("systemctl daemon-reload"))
        self.primitive("full", "full")
        self.wait_for("full", self.one)
        self.one.run("crm -w resource stop full")
        self.assertFalse(self.one.is_active("full"))
        self.assertIn("systemd may restart full.service by itself", self.one.journal("-u crm"))
        self.assert_no_fencing()

    def test_a_stop_fails_if_systemd_leaves_the_process(self):
        self.unit("stubborn.service", ORDERED)
        self.one.write("/etc/systemd/system/stubborn.service", "[Service]\nExecStart=/bin/sh -c 'trap \"\" TERM; exec sleep 4711'\nSendSIGKILL=no\nTimeoutStopSec=1\n")
        self.primitive("stubborn", "stubborn", "op stop timeout=100 on-fail=block")
        self.wait_for("stubborn", self.one)
        self.two.run("crm resource move stubborn node2")
        self.two.wait_for("crm_mon -1 | grep -q 'is still running'")
        # Probing again must not take it for stopped either.
        self.two.run("crm resource cleanup stubborn")
        self.two.wait_for("crm_resource --wait && crm_mon -1 | grep -q 'blocked'")
        self.assertFalse(self.two.is_active("stubborn"))
        self.one.run("pkill -KILL -f '^sleep 4711'; crm resource cleanup stubborn")
        self.wait_for("stubborn", self.two)


class Shutdown(UnitTest):
    host_count = 3
    remote_count = 1

    @classmethod
    def prepare(cls):
        first, _, remote = cls.hosts
        super().prepare()
        first.run("crm configure property remote-failure-timeout=10s")
        cls.cluster.join_remote(remote)

    def setUp(self):
        super().setUp()
        # The order of the unit files contradicts the cluster's, which must prevail.
        self.unit("first.service", f"[Unit]\nAfter=second.service\n{ORDERED}")
        self.unit("second.service", ORDERED)

    def pair(self, host: Host):
        self.group("pair", {"first": "first", "second": "second"}, host.name)

    def assert_moved_in_order(self, host: Host):
        self.assert_no_fencing()
        self.assertEqual(self.stops(host, "first", "second"), ["Stopping second", "Stopped second", "Stopping first", "Stopped first"])
        self.assertIn("Started second.service", self.two.journal("-o cat _PID=1"))
        self.assertNotIn("Failed Resource Actions", self.two.run("crm_mon -1"))

    def test_a_member_and_a_remote_node_stop_their_units_in_order(self):
        for host, daemon in (self.one, "crm"), (self.hosts[2], "crm-remoted"):
            self.pair(host)
            self.wait_for("second", host)
            host.run(f"systemctl stop {daemon}")
            self.wait_for("second", self.two)
            self.assert_moved_in_order(host)
            host.run(f"systemctl start {daemon}")
            self.wait_for("second", host)
            host.reboot()
            self.assert_moved_in_order(host)
            self.wait_for("second", host)
            self.tearDown()

    def test_a_unit_that_is_ordered_after_the_daemon_makes_no_cycle(self):
        self.unit("second.service", f"[Unit]\nAfter=multi-user.target\n{ORDERED}")
        self.unit("first.service", ORDERED)
        self.pair(self.one)
        self.wait_for("second", self.one)
        self.assertIn("second.service is ordered after crm.service", self.two.attempt("crm cluster health").output)
        self.one.reboot()
        self.assert_no_fencing()
        self.assertNotIn("ordering cycle", self.one.journal())
        self.assertIn("Started second.service", self.two.journal("-o cat _PID=1"))

    def test_units_that_were_found_running_stop_in_order(self):
        self.two.run("crm -w configure property maintenance-mode=true")
        self.one.write("/run/systemd/system/second.service.d/50-pacemaker.conf", "[Unit]\nBefore=pacemaker.service\n")
        self.one.run("systemctl daemon-reload; systemctl start first second")
        self.pair(self.one)
        self.two.run("crm -w configure property maintenance-mode=false")
        self.one.wait_for("[ $(systemctl show -P Restart first) = no ]")
        self.one.reboot()
        self.assert_moved_in_order(self.one)

    def test_a_start_in_progress_does_not_block_the_daemon_stop(self):
        self.unit("first.service", "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh -c 'while [ -e /run/hold ]; do sleep 0.1; done'\n")
        self.one.run("touch /run/hold")
        self.pair(self.one)
        self.one.wait_for("[ $(systemctl is-active first) = activating ]")
        self.one.run("systemctl stop --no-block crm; rm /run/hold")
        wait_until("the daemon has stopped", lambda: self.one.attempt("systemctl is-active crm").stdout == "inactive\n")
        self.wait_for("second", self.two)
        self.assert_no_fencing()
        self.assertNotIn("Failed Resource Actions", self.two.run("crm_mon -1"))
        self.one.run("systemctl start crm")
        self.wait_for("second", self.one)
