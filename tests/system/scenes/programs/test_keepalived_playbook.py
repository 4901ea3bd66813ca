"""A playbook builds a keepalived pair, and keeps managing it after the migration."""

import json

from lab import VIP, Host, on_each
from migration_day import MigrationDay
from playbooks import changed_hosts, run_playbook

CONF = "/etc/keepalived/keepalived.conf"
SECOND = "192.0.2.101"
BOTH = ("node1", "node2")
FILES = {
    "inventory": "node1 priority=150\nnode2 priority=100\n",
    "site.yml": """\
- hosts: all
  gather_facts: false
  tasks:
    - apt: {name: keepalived, install_recommends: false}
    - template: {src: keepalived.conf.j2, dest: /etc/keepalived/keepalived.conf, validate: keepalived -t -f %s}
      notify: reload
    - systemd: {name: nginx, state: started, enabled: true}
    - systemd: {name: keepalived, state: started, enabled: true}
  handlers:
    - name: reload
      systemd: {name: keepalived, state: reloaded}
""",
    "keepalived.conf.j2": """\
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    priority {{ priority }}
    advert_int 2
    virtual_ipaddress {
{% for address in addresses %}
        {{ address }}/24
{% endfor %}
    }
}
include /etc/keepalived/*.inc
""",
}


def holds(address: str) -> str:
    return f"ip -o address | grep -F ' {address}/'"


def advice(host: Host, code: str) -> list[str]:
    problems = json.loads(host.attempt("crm --json cluster health").stdout)["problems"]
    return [problem["help"] for problem in problems if problem["code"] == code]


class FromKeepalived(MigrationDay):
    @classmethod
    def play(cls, *addresses: str) -> tuple[str, ...]:
        variables = json.dumps({"addresses": addresses})
        return changed_hosts(run_playbook(cls.lab, cls.lab.directory, "-e", variables))

    @classmethod
    def prepare(cls) -> None:
        for name, text in FILES.items():
            (cls.lab.directory / name).write_text(text)
        for host in cls.hosts:
            host.write("/etc/keepalived/site.inc", "# Local settings\n")
        on_each(cls.hosts, lambda host: host.apt_install("python3-apt"))

        cls.play(VIP)
        cls.hosts[0].wait_for(holds(VIP))
        cls.hosts[1].wait_for(f"! {holds(VIP)}")
        cls.start_client()

    def test_1_migrate(self) -> None:
        master, backup = self.hosts
        with self.undisturbed():
            self.lab.install()
            invitation = backup.run(f"crm import {CONF} --apply 2>&1")
            master.run(next(line for line in invitation.splitlines() if "--token" in line))
            self.wait_until_healthy()

    def test_2_the_enabled_unit_is_a_problem_only_without_its_guard(self) -> None:
        master = self.hosts[0]
        with self.undisturbed():
            self.assertEqual(self.play(VIP), ())

            master.run("rm /etc/systemd/system/keepalived.service.d/crm-replaced.conf; systemctl daemon-reload")
            (command,) = advice(master, "unit-enabled")
            self.assertIn("'crm import FILE --apply' on node1", command)
            master.run(f"crm import {CONF} --apply")
            self.wait_until_healthy()

    def test_3_a_reload_applies_the_change(self) -> None:
        with self.undisturbed():
            self.assertEqual(self.play(VIP, SECOND), BOTH)
            self.assertEqual([host.succeeds(holds(SECOND)) for host in self.hosts], [True, False])
            self.assertEqual(self.play(VIP, SECOND), ())
            self.wait_until_healthy()

    def test_4_a_change_that_is_not_applied_is_a_problem(self) -> None:
        master, backup = self.hosts
        instance = "vrrp_instance VI_2 {\ninterface eht0\nvirtual_router_id 52\nvirtual_ipaddress {\n192.0.2.102/24\n}\n}\n"
        with self.undisturbed():
            master.write("/etc/keepalived/new.inc", instance)
            self.assertFalse(master.succeeds("systemctl reload keepalived"))
            self.assertIn("no interface eht0", master.journal("-u keepalived"))
            (command,) = advice(backup, "import-outdated")
            self.assertIn(f"'crm import {CONF} --apply' on node1", command)

            master.run("rm /etc/keepalived/new.inc; systemctl reload keepalived")
            self.wait_until_healthy()

    def test_5_upgrade_and_reboot(self) -> None:
        master = self.hosts[0]
        self.upgrade_and_reboot()
        master.wait_for(holds(SECOND))

        with self.undisturbed():
            self.assertEqual(self.play(VIP, SECOND), ())
            self.assertEqual(self.play(VIP), BOTH)
            self.assertFalse(master.succeeds(holds(SECOND)))
