"""Runs the packaged Ansible role with the playbook of docs/guide/automation.md."""

import shutil
import subprocess
from pathlib import Path
from typing import ClassVar

from lab import CURRENT, REPOSITORY, TOKEN, VIP, LabTest
from offered import ON_DEBIAN_12
from playbooks import changed_hosts, run_playbook

INVENTORY = "[web]\nnode1\nnode2 crm_address=192.0.2.12\n"
PASSWORD = "it's $ecret"
FENCING = "primitive power stonith:fence_hosts params pcmk_host_list=node1,node2 pcmk_delay_max=2s\n"
# The hosts have neither ipvs nor DRBD, so the two stacks are only previewed, and these services run in their place.
SERVICES = f"""primitive address ocf:crm:IPaddr2 params ip={VIP} cidr_netmask=24
primitive nginx systemd:nginx op start timeout=100s op stop timeout=100s
group site address nginx
primitive spare ocf:crm:Dummy params fake=${{env:POWER_PASSWORD}}
rsc_defaults resource-stickiness=100
"""
STATE = "systemctl show -P MainPID crm; cksum /etc/crm/*; cibadmin --query --scope configuration; crm configure history"


def playbook() -> str:
    page = (REPOSITORY / "docs/guide/automation.md").read_text()
    return page.split("```yaml\n")[1].split("```")[0]


class Role(LabTest):
    """Each test continues where the previous one has ended."""

    offered = ON_DEBIAN_12
    repository: ClassVar[Path]

    @classmethod
    def prepare(cls) -> None:
        cls.repository = cls.lab.directory / "web"
        unpacked = cls.lab.directory / "package"
        subprocess.run(["dpkg-deb", "--extract", CURRENT.path(), unpacked], check=True)
        shutil.copytree(unpacked / "usr/share/ansible/roles", cls.repository / "roles")
        for name in ("vip-ipvs.crm", "mysql-drbd.crm"):
            shutil.copy(unpacked / "usr/share/doc/crm/docs/examples" / name, cls.repository)
        (cls.repository / "crm.deb").symlink_to(CURRENT.path())
        files = {"inventory": INVENTORY, "site.yml": playbook(), "fencing.crm": FENCING, "services.crm": SERVICES}
        for name, text in files.items():
            (cls.repository / name).write_text(text)
        for host in cls.hosts:
            # Ansible's module apt needs it.
            host.apt_install("python3-apt")

    def play(self, options: str = "", files: str | None = "fencing.crm, services.crm", succeeds: bool = True) -> str:
        """Runs the playbook, with other files unless that is None. The agents' packages would only take time."""
        variables = "crm_extra_packages: []" + ("" if files is None else f", crm_files: [{files}]")
        output = run_playbook(self.lab, self.repository, "-e", f"{{{variables}}}", *options.split(), succeeds=succeeds, POWER_PASSWORD=PASSWORD)
        self.assertNotIn("$ecret", output)
        return output

    def assert_changed(self, output: str, *hosts: str) -> None:
        self.assertEqual(changed_hosts(output), hosts, output)

    def state(self) -> list[str]:
        return [node.run(STATE) for node in self.hosts]

    def test_1_check_mode_leaves_new_hosts_alone(self) -> None:
        self.assert_changed(self.play("--check --diff"), "node1", "node2")
        for node in self.hosts:
            node.run("test ! -e /usr/bin/crm -a ! -e /etc/crm")

    def test_2_the_first_run_starts_the_services(self) -> None:
        self.assert_changed(self.play(), "node1", "node2")
        first = self.hosts[0]
        first.run(f"crm corosync set totem.token {TOKEN}; crm corosync push; crm corosync reload")
        self.assertEqual(first.run("crm_node --partition").split(), ["node1", "node2"])
        self.assertEqual(first.run("crm_resource --resource spare --get-parameter fake"), PASSWORD)
        self.assertEqual(self.lab.client(f"curl -sf --noproxy '*' http://{VIP}").status, 0)

    def test_3_the_second_run_changes_nothing(self) -> None:
        self.hosts[0].run("crm --wait resource stop spare")
        before = self.state()
        self.assert_changed(self.play())
        self.assertEqual(self.state(), before)

    def test_4_check_mode_shows_the_difference(self) -> None:
        before = self.state()
        output = self.play("--check --diff", files=None)
        self.assert_changed(output, "node1")
        for line in ("+clone lvs-clone lvs", "+group db-stack", "-group site address nginx"):
            self.assertIn(line, output)
        self.assertEqual(self.state(), before)

    def test_5_an_invalid_file_is_reported_with_its_line(self) -> None:
        (self.repository / "wrong.crm").write_text("# A comment.\nprimitve x Dummy\n")
        self.assertIn("wrong.crm:2: error", self.play(files="wrong.crm", succeeds=False))

    def test_6_a_reinstalled_first_host_joins_and_creates_no_second_cluster(self) -> None:
        first, second = self.hosts
        first.run("crm cluster stop; rm -r /etc/crm/* /var/lib/crm/*")
        self.assertIn("run the role on all of crm_hosts", self.play("--limit node1", succeeds=False))
        self.assert_changed(self.play(), "node1")
        self.assertEqual(first.run("cksum /etc/crm/authkey"), second.run("cksum /etc/crm/authkey"))
        first.run("crm configure show site")
        self.assert_nobody_fenced()
