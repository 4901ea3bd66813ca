"""The steps of docs/guide/from-keepalived.md on a running pair of Debian's keepalived, and the way back."""

import json
import shlex
from concurrent.futures import ThreadPoolExecutor

import pytest
from lab import VIP, Host, LabTest, wait_until

pytestmark = pytest.mark.long

CONF = "/etc/keepalived/keepalived.conf"
IMPORT = f"crm import {CONF} --apply"
# As in the tutorials: it restarts nginx, and otherwise stops keepalived. Its weight alone would move nothing.
CHECK = """\
#!/bin/bash
if [ "$(ps -C nginx --no-header | wc -l)" -eq 0 ]; then
    systemctl start nginx
    sleep 1
    if [ "$(ps -C nginx --no-header | wc -l)" -eq 0 ]; then
        systemctl stop keepalived
    fi
fi
"""
NOTIFY = '#!/bin/sh\necho "${3:-$1}" >> /var/log/calls\n'
# It needs keepalived's own processes, in a way that the import cannot see.
OBSCURE = '#!/bin/sh\ngrep -qx keepalived "/proc/$(cat /run/vrr?.pid)/comm"\n'
# One advertisement of a master with priority 10.
RIVAL = f"""
import socket, struct
body = bytes([0x21, 51, 10, 1, 0, 2, 0, 0]) + socket.inet_aton("{VIP}") + bytes(8)
total = sum(struct.unpack("!10H", body))
sender = socket.socket(socket.AF_INET, socket.SOCK_RAW, 112)
sender.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_TTL, 255)
sender.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton("192.0.2.1"))
sender.sendto(body[:6] + struct.pack("!H", 0xFFFF - total % 0xFFFF) + body[8:], ("224.0.0.18", 0))
"""


def conf(priority: int, script: str = "/etc/keepalived/check_nginx.sh", weight: int = -5, more: str = "") -> str:
    return f"""\
vrrp_script chk_nginx {{
    script "{script}"
    interval 2
    timeout 8
    weight {weight}
}}
vrrp_instance VI_1 {{
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority {priority}
    advert_int 2
    virtual_ipaddress {{
        {VIP}/24
    }}
    track_script {{
        chk_nginx
    }}
    notify /etc/keepalived/notify.sh
    notify_master_rx_lower_pri "/etc/keepalived/notify.sh RIVAL"
    {more}
}}
"""


def start_keepalived(host: Host, text: str) -> None:
    host.apt_install("keepalived")
    host.install()
    host.write("/etc/keepalived/check_nginx.sh", CHECK, "755")
    host.write("/etc/keepalived/obscure.sh", OBSCURE, "755")
    host.write("/etc/keepalived/notify.sh", NOTIFY, "755")
    host.write("/var/www/html/index.html", host.name)
    host.write(CONF, text)
    host.run("systemctl enable --now nginx keepalived")


def holds(host: Host, address: str = VIP) -> bool:
    return host.succeeds(f"ip -o address | grep -F ' {address}/'")


def runs_real_keepalived(host: Host) -> bool:
    return host.succeeds("ls -l /proc/*/exe | grep /usr/sbin/keepalived")


def state_of_unit(host: Host) -> str:
    return host.attempt("systemctl is-enabled keepalived").stdout.strip()


class Pair(LabTest):
    @classmethod
    def prepare(cls) -> None:
        for host, priority in zip(cls.hosts, (150, 100), strict=True):
            start_keepalived(host, conf(priority))

    def served_by(self, host: Host) -> None:
        wait_until(f"only {host} has the address", lambda: [it for it in self.hosts if holds(it)] == [host])
        wait_until(f"{host} answers", lambda: self.lab.client(f"curl -fsm 2 http://{VIP}/").stdout == host.name)

    def take_over(self) -> None:
        master, backup = self.hosts
        master.wait_for("tail -n 1 /var/log/calls | grep MASTER")
        calls = [host.run("cat /var/log/calls") for host in self.hosts]
        done = self.lab.storage / "done"
        requests = f"until [ -e {done} ]; do curl -fsm 20 http://{VIP}/ || printf lost; echo; sleep 0.2; done"
        # A retransmission would hide a short gap from the client.
        master.run("ip -4 monitor address > /run/changes 2>&1 < /dev/null &")
        with ThreadPoolExecutor() as pool:
            client = pool.submit(self.lab.control, "net", "sh", "-c", requests, timeout=600)
            try:
                invitation = backup.run(f"{IMPORT} 2>&1")
                report = master.run(next(line for line in invitation.splitlines() if "--token" in line))
            finally:
                done.touch()
        self.assertEqual(set(client.result().stdout.split()), {master.name})
        self.assertEqual(master.run("cat /run/changes"), "")
        self.assertEqual([host.run("cat /var/log/calls") for host in self.hosts], calls)
        self.assertRegex(report, r"(?s)^# Differences that matter\n\n[^\n]*check_nginx.sh:6 stops keepalived.*\n# Assessment\n")
        for host in self.hosts:
            self.assertFalse(runs_real_keepalived(host))
            self.assertEqual(state_of_unit(host), "enabled")
            self.assertFalse(host.succeeds("systemctl is-failed keepalived"))
            self.assertIn("token: 6000", host.run("cat /etc/crm/cluster.conf"))

    def fail_nginx(self) -> None:
        master, backup = self.hosts
        master.run(": > /var/log/calls; systemctl stop nginx")
        master.wait_for("systemctl -q is-active nginx")
        self.assertEqual(master.run("cat /var/log/calls"), "", "a restart of nginx moved the address")

        master.run("echo broken > /etc/nginx/conf.d/broken.conf; systemctl stop nginx")
        self.served_by(backup)
        master.wait_for("crm why VI_1 | grep 'systemctl start keepalived'")
        master.run("rm /etc/nginx/conf.d/broken.conf; systemctl reset-failed nginx; systemctl start nginx keepalived")
        self.served_by(master)
        master.wait_for("grep MASTER /var/log/calls")
        self.assertEqual(master.run("cat /var/log/calls").split(), ["STOP", "BACKUP", "MASTER"])
        self.assertFalse(runs_real_keepalived(master))

    def test_there_and_back(self) -> None:
        master, backup = self.hosts
        self.served_by(master)
        self.take_over()

        master.reboot()
        self.served_by(master)
        self.assertFalse(runs_real_keepalived(master), "keepalived is back after the reboot")
        master.run("crm node standby")
        self.served_by(backup)
        master.run("crm node online")
        self.served_by(master)

        master.wait_for("tail -n 1 /var/log/calls | grep MASTER")
        self.fail_nginx()
        rival = f"python3 -c {shlex.quote(RIVAL)}"
        wait_until("the script for a rival runs", lambda: self.lab.client(rival) and master.succeeds("grep RIVAL /var/log/calls"))
        master.crash()
        wait_until("the backup answers", lambda: self.lab.client(f"curl -fsm 2 http://{VIP}/").stdout == backup.name)
        master.power_on()
        self.served_by(master)

        for host in (backup, master):
            host.run("crm cluster stop; crm cluster disable; systemctl unmask --runtime keepalived; systemctl enable --now keepalived")
            self.assertTrue(runs_real_keepalived(host))
        self.served_by(master)
        master.run("systemctl stop keepalived")
        self.served_by(backup)


class Scripts(LabTest):
    """A check that keepalived has refused to run, and a notify script that never ends."""

    @classmethod
    def prepare(cls) -> None:
        for host, priority in zip(cls.hosts, (150, 100), strict=True):
            host.write("/usr/local/bin/healthy", "#!/bin/sh\ntest ! -e /run/broken\n", "755")
            host.run("chown nobody /usr/local/bin/healthy")
            start_keepalived(host, "global_defs {\nenable_script_security\nscript_user root\n}\n" + conf(priority, "/usr/local/bin/healthy", -60))
            host.write("/etc/keepalived/notify.sh", f"{NOTIFY}exec sleep infinity\n", "755")

    def test_a_reload_enables_a_repaired_check_and_no_script_is_awaited(self) -> None:
        master, backup = self.hosts
        wait_until("keepalived is master", lambda: holds(master))
        invitation = backup.run(f"{IMPORT} 2>&1")
        self.assertIn("chk_nginx causes no failover", invitation)
        master.run(next(line for line in invitation.splitlines() if "--token" in line))

        master.wait_for("! crm cluster health && crm status | grep 'can be changed by a user other than root'")
        services = json.loads(master.run("crm --json status"))["services"]
        self.assertEqual([service["name"] for service in services], ["VI_1"])

        for host in self.hosts:
            host.run("chown root /usr/local/bin/healthy; systemctl reload keepalived")
        master.wait_for("! crm --json cluster health | grep check-unusable")
        self.assertTrue(holds(master))

        master.run("touch /run/broken")
        backup.wait_for("tail -n 1 /var/log/calls | grep MASTER")
        backup.run("crm -w node standby")
        self.assertTrue(holds(master))
        backup.wait_for("tail -n 1 /var/log/calls | grep STOP")


class Tools(LabTest):
    """What monitoring plug-ins and roles do to keepalived after the import."""

    host_count = 1

    @classmethod
    def prepare(cls) -> None:
        (host,) = cls.hosts
        host.write("/usr/local/bin/start-worker", "#!/bin/sh\npgrep -fx 'sleep 4711' || nohup sleep 4711 > /dev/null 2>&1 &\n", "755")
        start_keepalived(host, conf(150, "/bin/true", more="notify_master /usr/local/bin/start-worker"))
        wait_until("keepalived is master", lambda: holds(host))
        host.wait_for("pgrep -fx 'sleep 4711'")
        host.run(IMPORT)

    def test_0_a_program_that_a_script_has_started_outlives_the_import(self) -> None:
        (host,) = self.hosts
        host.run("grep keepalived-programs /proc/$(pgrep -fx 'sleep 4711')/cgroup")

    def test_1_monitoring_finds_the_placeholder_and_does_not_end_it(self) -> None:
        (host,) = self.hosts
        pid = host.run("pidof keepalived").strip()
        self.assertEqual(host.run("pgrep -f ^/usr/sbin/keepalived").strip(), pid)

        for signal in (10, 12, 34, 36, 64):
            host.run(f"kill -{signal} {pid}")
            host.wait_for(f"journalctl -u keepalived | grep 'no dump on signal {signal}.*crm status'")
        host.run(f"kill -HUP {pid}")
        host.wait_for("journalctl -u keepalived | grep 'SIGHUP.*systemctl reload keepalived'")
        self.assertEqual(host.run("pidof keepalived").strip(), pid)
        self.assertTrue(holds(host))

    def test_2_a_reload_logs_an_ignored_line_and_leaves_the_unit_enabled(self) -> None:
        (host,) = self.hosts
        text = conf(150, "/bin/true").replace(f"{VIP}/24", f"{VIP}/24\n192.0.2.888/24")
        line = text.splitlines().index("192.0.2.888/24") + 1
        host.write(CONF, text)
        host.run("systemctl reload keepalived")

        host.wait_for(f"journalctl -u keepalived | grep 'WARNING: {CONF}:{line}: '")
        self.assertEqual(state_of_unit(host), "enabled")
        self.assertNotIn("unit-enabled", host.attempt("crm --json cluster health").output)

    def test_2b_a_restart_imports_the_file_and_survives_a_broken_one(self) -> None:
        (host,) = self.hosts
        second = "192.0.2.101"
        text = conf(150, "/bin/true").replace(f"{VIP}/24", f"{VIP}/24\n{second}/24")

        host.write(CONF, text.replace("interface eth0", "interface eht0"))
        host.run("systemctl restart keepalived")
        wait_until("the address is back", lambda: holds(host))
        host.wait_for("crm --json cluster health | grep import-outdated")

        host.write(CONF, text)
        host.run("systemctl restart keepalived")
        host.wait_for(f"ip -o address | grep -F ' {second}/'")
        self.assertNotIn("import-outdated", host.attempt("crm --json status").output)

    def test_3_the_status_says_how_to_end_a_stop(self) -> None:
        (host,) = self.hosts
        host.run("systemctl stop keepalived")
        host.wait_for("crm status | grep 'systemctl start keepalived'")

    def test_4_the_enabled_unit_starts_keepalived_only_without_crm(self) -> None:
        (host,) = self.hosts
        host.reboot()
        wait_until("the address is back", lambda: holds(host))
        self.assertFalse(runs_real_keepalived(host))

        host.run("crm -w node standby")
        host.wait_for("test ! -e /run/systemd/system/keepalived.service.d/zz-crm-placeholder.conf")
        host.run("systemctl daemon-reload; systemctl start keepalived")
        self.assertFalse(runs_real_keepalived(host))
        host.wait_for("journalctl -u keepalived | grep 'crm has replaced keepalived'")

        host.run("crm cluster stop; apt-get -qy remove crm")
        host.reboot()
        wait_until("keepalived serves", lambda: holds(host) and runs_real_keepalived(host))


class OneHost(LabTest):
    host_count = 1

    @classmethod
    def prepare(cls) -> None:
        start_keepalived(cls.hosts[0], conf(150, "/etc/keepalived/obscure.sh", 0))

    def test_1_a_check_that_fails_without_keepalived_hands_back(self) -> None:
        (host,) = self.hosts
        wait_until("keepalived is master", lambda: holds(host))
        result = host.attempt(IMPORT)
        self.assertEqual(result.status, 1, result.output)
        self.assertIn("chk_nginx passed while keepalived ran", result.stderr)
        self.assertIn("handed back to keepalived", result.stderr)
        wait_until("keepalived is master again", lambda: holds(host))
        self.assertTrue(runs_real_keepalived(host))
        self.assertEqual(state_of_unit(host), "enabled")
        self.assertNotIn("primitive", host.run("crm configure show"))

    def test_2_a_check_that_looks_for_keepalived_keeps_passing(self) -> None:
        (host,) = self.hosts
        host.write(CONF, conf(150, "/usr/bin/pgrep -x keepalived", 0))
        host.run("systemctl restart keepalived; crm cluster disable")
        wait_until("keepalived is master", lambda: holds(host))
        self.assertIn("without removing an address", host.run(f"{IMPORT} 2>&1"))
        self.assertTrue(holds(host) and not runs_real_keepalived(host))
        self.assertTrue(host.succeeds("systemctl is-enabled crm"))

    def test_3_a_changed_file_converges(self) -> None:
        (host,) = self.hosts
        host.run("crm configure primitive own Dummy")
        host.write(CONF, conf(140, "/bin/true", 0, "virtual_ipaddress_excluded {\n192.0.2.101/24\n}"))
        self.assertIn("# Changes", host.run(IMPORT))
        self.assertTrue(holds(host) and holds(host, "192.0.2.101"))
        shown = host.run("crm configure show")
        self.assertIn("primitive own", shown)
        self.assertNotIn("# Changes", host.run(IMPORT))

        host.write(CONF, conf(140, "/bin/false", 0, "virtual_ipaddress_excluded {\n192.0.2.101/24\n}"))
        self.assertIn("the import is reverted", host.attempt(IMPORT).stderr)
        self.assertEqual(host.run("crm configure show"), shown)
        wait_until("the address is back", lambda: holds(host))

        host.write(CONF, conf(140, "/bin/true", 0).replace("eth0", "eht0"))
        self.assertIn("no interface eht0; nothing was changed", host.attempt(IMPORT).stderr)

        host.write(CONF, conf(140, "/usr/bin/test ! -e /run/broken"))
        host.run(f"{IMPORT}; touch /run/broken")
        host.wait_for("crm status | grep 'its check chk_nginx fails'")
        self.assertFalse(host.succeeds("crm cluster health"))
        host.run("rm /run/broken")
        host.wait_for("! crm status | grep 'its check'")

        host.write(CONF, conf(140, "/bin/true", 0))
        host.run(IMPORT)
        self.assertTrue(holds(host) and not holds(host, "192.0.2.101"))
        shown = host.run("crm configure show")
        self.assertTrue("primitive own" in shown and "192.0.2.101" not in shown, shown)

        # No script names keepalived now.
        host.run("systemctl stop keepalived")
        wait_until("the address has left", lambda: not holds(host))
        host.run("systemctl start keepalived")
        wait_until("the address is back", lambda: holds(host))
        host.run("apt-get -qy remove keepalived")
        host.wait_for("pgrep -x keepalived")
        wait_until("the address is back", lambda: holds(host))

        host.run(": > /var/log/calls; crm resource param VI_1-vrrp set track_interfaces missing0")
        host.wait_for("grep FAULT /var/log/calls")
        host.wait_for("crm status | grep 'does not take its addresses'")
        host.run("crm resource param VI_1-vrrp delete track_interfaces")
        wait_until("the address is back", lambda: holds(host))

    def test_4_changed_files_of_heartbeat_converge(self) -> None:
        (host,) = self.hosts
        host.write("/etc/ha.d/ha.cf", "bcast eth0\nnode node1\nnode node2\n")

        def load(*lines: str) -> str:
            host.write("/etc/ha.d/haresources", "".join(f"node1 {line}\n" for line in lines))
            return host.attempt("crm import /etc/ha.d --apply").output

        load("192.0.2.110/24/eth0", "192.0.2.111/24/eth0")
        self.assertTrue(holds(host, "192.0.2.110") and holds(host, "192.0.2.111"))
        host.run("crm resource meta ip-192.0.2.110 set priority 7; crm configure primitive mine Dummy")
        self.assertIn("# Changes", load("192.0.2.110/24/eth0", "192.0.2.112/24/eth0"))
        self.assertEqual([holds(host, f"192.0.2.11{n}") for n in range(3)], [True, False, True])
        shown = host.run("crm configure show")
        self.assertTrue("priority=7" in shown and "primitive mine" in shown and "192.0.2.111" not in shown, shown)

        self.assertIn("the import is reverted", load("192.0.2.110/24/eth0", "192.0.2.113/24/missing0"))
        self.assertEqual(host.run("crm configure show"), shown)

        self.assertIn("haresources has changed since its import", host.attempt("crm cluster health").output)
        load("192.0.2.110/24/eth0", "192.0.2.112/24/eth0")
        self.assertNotIn("import-outdated", host.attempt("crm cluster health").output)
