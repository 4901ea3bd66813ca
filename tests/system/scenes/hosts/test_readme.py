"""The README's steps for real machines give a service that survives a reboot and a crash of either node."""

import re

from lab import (
    REPOSITORY,
    TOKEN,
    VIP,
    Host,
    LabTest,
    join_command,
    on_each,
    platforms,
    wait_until,
)
from lab.platforms import PASSWORD, USER, Machine


def steps() -> list[str]:
    """Returns the commands of the section, each with its comment and here-document."""
    section = (REPOSITORY / "README.md").read_text().split("\n## On real machines\n")[1].split("\n## ")[0]
    script = "".join(re.findall(r"(?s)```sh\n(.*?)```", section))
    return re.findall(r"(?m)^.*<<END(?s:.*?)^END$|^.+$", script)


class Readme(LabTest):
    @classmethod
    def prepare(cls) -> None:
        first, second = cls.hosts
        cls.lab.install()
        on_each(cls.hosts, lambda host: host.apt_install("fence-agents", "ipmitool"))
        for host in cls.hosts:
            host.write("/var/www/html/index.html", host.name)
            host.write("/usr/sbin/sendmail", "#!/bin/sh\ncat >> /dev/shm/mail\n", "755")
            # As Debian's package leaves it.
            host.run("systemctl enable --now nginx")
        token = ""
        for step in steps():
            if "on every node" in step:
                first.run(step)
                second.run(step)
            elif "cluster init" in step:
                result = first.run(f"exec 2>&1; {step}")
                token = join_command(result).split("--token ")[1].split()[0]
                # The one addition: the test machine is too busy for the default failure timeout.
                first.run(f"crm corosync set totem.token {TOKEN}; crm corosync reload")
            elif "cluster join" in step:
                second.run(step.replace("TOKEN", token))
            elif "script run fencing" in step:
                cls.run_wizard(step)
            else:
                first.run(step)

    @classmethod
    def run_wizard(cls, step: str) -> None:
        """Runs it against simulated BMCs, with the answers that a person gives on a terminal."""
        first = cls.hosts[0]
        for host in cls.hosts:
            step = step.replace(f"10.0.0.{host.number}", platforms.ipmi(cls.lab, Machine(host.name, host)))
        command = step.replace("crm ", "crm -y ", 1).replace("user=admin", f"user={USER}")

        boot = first.boot_id()
        # The reset of its own host ends the command, so its status means nothing.
        print(first.attempt(f"{command} reset_self=true", f"{PASSWORD}\n", timeout=900).output)
        first.wait_for_boot(boot)
        first.wait_for("[ $(crm_node --partition | wc -w) = 2 ]")
        first.run("crm cluster wait_for_startup 120")

    def server(self) -> Host:
        """Waits until a host serves its page at the virtual IP address."""

        def answering() -> Host | None:
            page = self.lab.client(f"curl -sf --noproxy '*' -m 2 http://{VIP}").stdout
            return next((host for host in self.hosts if host.name == page), None)

        return wait_until("the page is served", answering)

    def activate(self, host: Host) -> None:
        """Moves the service to the host, and leaves no constraint."""
        other = self.server()
        if other is not host:
            host.run(f"crm node standby {other}; crm cluster wait; crm node online {other}; crm cluster wait")
        self.assertIs(self.server(), host)

    def assert_recovered(self, host: Host) -> None:
        host.run("crm cluster wait_for_startup 120")
        host.wait_for("crm cluster health")
        self.server()

    def crash(self, host: Host) -> None:
        self.activate(host)

        before = len(self.lab.power_log())
        host.crash()
        wait_until(f"{host} is fenced", lambda: self.lab.power_log()[before:])
        # Fencing powers the host on again, so either one may serve.
        self.server()
        host.wait_for_boot()
        self.assert_recovered(host)
        # A BMC that has reported the host as off need not switch it off.
        switched = [line.split()[1:3] for line in self.lab.power_log()[before:]]
        self.assertIn(switched, ([["on", f"{host},"]], [["off", f"{host},"], ["on", f"{host},"]]))
        # The node fetches the events that it has missed a second after it has joined.
        host.wait_for(f"crm incident {host} | grep fenced")

    def reboot(self, host: Host) -> None:
        self.activate(host)
        before = self.lab.power_log()
        host.reboot()
        self.assert_recovered(host)
        self.assertEqual(self.lab.power_log(), before)

    def test_a_fresh_cluster_is_healthy(self) -> None:
        self.server()
        self.hosts[0].run("crm cluster wait; crm cluster health")
        for host in self.hosts:
            host.run("grep admin@example.com /dev/shm/mail")

    def test_the_configuration_has_no_password(self) -> None:
        self.assertIn('name="password" value="lrm://"', self.hosts[0].run("crm cibadmin --query"))

    def test_the_check_that_the_status_offers_detects_a_hang(self) -> None:
        active = self.server()
        offer = f"crm resource meta web set check http://{VIP}:80/"
        active.run("crm resource meta web delete check")
        active.wait_for(f"crm cluster health; crm status | grep -F '{offer}'")
        active.run(offer)
        active.wait_for("crm status | grep '^Services up'")

        before = self.lab.power_log()
        active.run("systemctl kill --signal=STOP nginx")
        self.assertIsNot(self.server(), active)
        self.assert_recovered(active)
        self.assertEqual(self.lab.power_log(), before)

    def test_crash_of_either_node(self) -> None:
        for host in self.hosts:
            self.crash(host)

    def test_reboot_of_either_node(self) -> None:
        for host in self.hosts:
            self.reboot(host)
