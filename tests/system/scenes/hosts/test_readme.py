"""The README's steps for real machines give a service that survives a reboot and a crash of either node."""

import re

from lab import REPOSITORY, TOKEN, VIP, Host, LabTest, join_command, wait_until

PASSWORD = "typed-at-the-prompt"

# Stands in for the hardware: the BMC at 10.0.0.K switches the power of nodeK. A file records the answer "on".
FENCE_IPMILAN = r"""#!/bin/sh
input=$([ $# -gt 0 ] || cat)
if [ "$2" = metadata ] || echo "$input" | grep -qx action=metadata; then
    parameters=$(printf '<parameter name="%s"><content type="string"/></parameter>' ip username lanplus)
    fence_hosts -o metadata | sed "s/fence_hosts/fence_ipmilan/; s#<parameters>#&$parameters#"
else
    echo "$input" | grep -qx password=@PASSWORD@ || exit 1
    echo "$input" | sed -n '/^action=/p; s/^ip=10\.0\.0\./port=node/p' | fence_hosts || exit
    if echo "$input" | grep -qx action=status; then touch /run/peer-seen-on; fi
fi
""".replace("@PASSWORD@", PASSWORD)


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
        for host in cls.hosts:
            host.write("/usr/sbin/fence_ipmilan", FENCE_IPMILAN, "755")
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
            elif "resource secret" in step:
                first.run(f"echo {PASSWORD} | {step}")
            else:
                first.run(step)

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
        # "Off" is believed only from a device that has answered "on" since the survivor's boot.
        survivor = next(other for other in self.hosts if other is not host)
        survivor.wait_for("test -e /run/peer-seen-on")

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
        host.wait_for(f"crm incident {host} | grep 'found {host} off before it was fenced'")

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
        self.assertNotIn(PASSWORD, self.hosts[0].run("crm cibadmin --query"))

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
