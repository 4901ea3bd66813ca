"""The wizard 'fencing' leads from blank hosts to a survived hang, with Debian's agents against simulators and mocks."""

import re

import pytest
from lab import Crm, Host, Lab, Result, join_command, on_each, platforms, wait_until
from lab.platforms import PASSWORD, USER, Machine
from services.web import Nginx

UNCHANGED = "so nothing is changed"


class Site:
    """A new cluster without fencing, its machines, and one that belongs to somebody else."""

    def __init__(self, lab: Lab, *, is_virtual: bool) -> None:
        self.lab = lab
        self.cluster = Crm(lab)
        self.first, self.second = lab.hosts[:2]
        self.machines = on_each(lab.hosts, lambda host: Machine(f"web {host.number}", host))
        self.foreign = Machine("payroll")
        on_each(lab.hosts, lambda host: host.apt_install("fence-agents", "openssh-client"))
        lab.install()

        invitation = self.first.run("crm cluster init name=web 2>&1")
        # For virtual machines, the wizard raises the failure timeout.
        if not is_virtual:
            self.first.run(f"crm corosync set totem.token {lab.token}; crm corosync reload")
        welcome = self.second.run(f"{join_command(invitation)} 2>&1")
        assert "crm script run fencing" in invitation
        assert "crm script run fencing" in welcome

    def wizard(self, values: str, host: Host | None = None, password: str = PASSWORD) -> Result:
        command = f"crm -y script run fencing {values}"
        result = (host or self.first).attempt(command, f"{password}\n", timeout=900)
        print(f"{command}\n{result.output}")
        return result

    def succeeds(self, values: str, host: Host | None = None, password: str = PASSWORD) -> str:
        result = self.wizard(values, host, password)
        assert result.status == 0
        return result.output

    def state(self) -> tuple[str, list[int]]:
        """Returns all that the wizard could change."""
        command = "crm cibadmin --query | grep -o ' epoch=\"[0-9]*\"'; cat /etc/crm/cluster.conf; find /var/lib/crm -path '*secrets/*' -printf '%p %T@\\n'"
        return self.first.run(command), self.power_cuts()

    def power_cuts(self) -> list[int]:
        return [machine.power_cuts for machine in [*self.machines, self.foreign]]

    def assert_refused(self, values: str, reason: str, password: str = PASSWORD) -> None:
        before = self.state()
        result = self.wizard(values, password=password)
        assert result.status == 1
        assert reason in result.output
        assert self.state() == before

    def set_up(self, values: str) -> str:
        """Runs the wizard once, which ends with the reset of its own host."""
        boot = self.first.boot_id()
        output = self.wizard(f"{values} reset_self=true").output
        assert self.power_cuts() == [1, 1, 0]

        self.first.wait_for_boot(boot)
        self.cluster.wait_for_member(self.first)
        return output

    def assert_complete(self, values: str) -> None:
        """Checks the configuration, a second run, and the failover after a hang."""
        assert "c&d%e" not in self.first.run("crm cibadmin --query; journalctl --no-pager; crm history events").replace("&amp;", "&")
        assert re.fullmatch(r"\d+s", self.first.run("crm resource param fence-node1 show pcmk_delay_base"))

        before = self.state()
        output = self.succeeds(values, password="")
        assert UNCHANGED in output
        assert "Every device has reset its node" in output
        assert self.state() == before

        service = Nginx(self.cluster)
        client = service.start()
        self.cluster.configure("rsc_defaults resource-stickiness=100\n")
        client.wait_until_served()
        self.first.wait_for("crm cluster health")

        active = service.holder()
        boot = active.boot_id()
        expected = self.power_cuts()
        expected[active.number - 1] += 1
        active.pause()
        client.wait_until_served()
        active.wait_for_boot(boot)
        self.cluster.wait_for_member(active)

        assert service.holder() is not active
        assert self.power_cuts() == expected


def ipmi_values(first: str, second: str) -> str:
    return f"platform=ipmi user={USER} address='node1={first} node2={second}'"


def test_ipmi(hosts: Lab) -> None:
    site = Site(hosts, is_virtual=False)
    first, second, foreign = (platforms.ipmi(hosts, machine) for machine in [*site.machines, site.foreign])
    values = ipmi_values(first, second)

    site.first.apt_install("ipmitool")
    site.assert_refused(values, "node2 lacks ipmitool")
    site.second.apt_install("ipmitool")
    site.assert_refused(values, "the login has failed", password="wrong")
    site.assert_refused(ipmi_values(second, first), "is node2, not node1")
    site.assert_refused(ipmi_values(first, foreign), "is not node2")

    output = site.set_up(values)
    assert re.search(r"a fencing took [\d.]+ s, so fence-node1 gets a delay", output)
    assert "together with its BMC" in output
    site.second.run("crm resource secret fence-node1 check password")
    site.assert_complete(values)


def test_proxmox(hosts: Lab) -> None:
    site = Site(hosts, is_virtual=True)
    # Only the UUID shows that this is not the node.
    site.foreign.name = "node2"
    address = platforms.proxmox(hosts, [site.foreign, *site.machines])
    strict = f"platform=proxmox user={USER} address={address}"
    values = f"{strict} insecure=true"

    site.assert_refused(strict, "its certificate is not trusted")
    site.assert_refused(values, "refuses the login", password="wrong")
    site.assert_refused(f"{values} machine='node1=102 node2=101'", "is node2, not node1")
    site.assert_refused(f"{values} machine=node2=100", "is not node2")

    # Without a terminal, each run leaves its own host alone.
    output = site.succeeds(values)
    assert "node2 is the machine web 2 (102)" in output
    assert "fence-node1 is untested" in output
    assert "the loss of a hypervisor" in output
    assert site.power_cuts() == [0, 1, 0]
    site.succeeds(values, site.second, password="")
    assert site.power_cuts() == [1, 1, 0]

    assert on_each(hosts.hosts, lambda host: host.run("crm corosync get totem.token")) == ["10000"] * 2
    site.assert_complete(values)


@pytest.mark.long
def test_libvirt(hosts: Lab) -> None:
    site = Site(hosts, is_virtual=True)
    key = "/etc/crm/fence-key"
    site.first.run(f"ssh-keygen -q -t ed25519 -N '' -f {key}")
    public_key = site.first.run(f"cat {key}.pub")
    first, second = (platforms.libvirt(hosts, [site.foreign, machine], public_key) for machine in site.machines)
    common = f"platform=libvirt user=root key={key}"
    values = f"{common} address='node1={first} node2={second}'"

    site.assert_refused(values, f"node2 lacks the key {key}")
    site.second.write(key, site.first.run(f"cat {key}") + "\n", "600")
    site.assert_refused(f"{common} address={first}", "no machine that the user can see is node2")
    site.assert_refused(f"{values} machine=node2=payroll", "is not node2")

    assert f"node2 is the machine web 2 ({site.machines[1].uuid})" in site.set_up(values)
    site.assert_complete(values)


@pytest.mark.long
def test_vsphere(hosts: Lab) -> None:
    site = Site(hosts, is_virtual=True)
    address = platforms.vsphere(hosts, [site.foreign, *site.machines])
    for host in hosts.hosts:
        host.write("/usr/local/share/ca-certificates/vcenter.crt", platforms.certificate(hosts, address))
        host.run("update-ca-certificates")
    values = f"platform=vsphere user={USER} address={address}"

    site.assert_refused(f"{values} machine='node1=web 2 node2=web 1'", "is node2, not node1")
    site.foreign.name = "web 2"
    site.assert_refused(values, "for another machine")
    site.foreign.name = "payroll"

    site.set_up(values)
    site.assert_complete(values)


@pytest.mark.long
def test_redfish(hosts: Lab) -> None:
    site = Site(hosts, is_virtual=False)
    # By itself, the agent would take the last system.
    first = platforms.redfish(hosts, [site.machines[0], site.foreign])
    second = platforms.redfish(hosts, [site.machines[1]])
    common = f"platform=redfish user={USER} insecure=true"
    values = f"{common} address='node1={first} node2={second}'"

    site.assert_refused(f"{common} address='node1={second} node2={first}'", "is node2, not node1")

    site.set_up(values)
    site.assert_complete(values)


@pytest.mark.long
def test_wrong_bmcs_without_a_uuid_never_leave_both_nodes_off(hosts: Lab) -> None:
    site = Site(hosts, is_virtual=False)
    on_each(hosts.hosts, lambda host: host.apt_install("ipmitool"))
    first, second, foreign = (platforms.ipmi(hosts, machine, has_guid=False) for machine in [*site.machines, site.foreign])

    result = site.wizard(ipmi_values(first, foreign))
    assert result.status == 1
    assert "which no UUID confirms" in result.output
    assert "fence-node2 is not proved, so it was stopped" in result.output
    assert "crm resource start" not in result.output
    assert site.power_cuts() == [0, 0, 1]
    site.cluster.wait_for_member(site.second)

    # With this device from an earlier attempt, node2 would answer the loss of node1 by powering itself off.
    parameters = f"ip={second} username={USER} password=lrm:// lanplus=1 cipher=3 privlvl=operator pcmk_host_list=node1"
    site.cluster.configure(f"primitive fence-node1 stonith:fence_ipmilan params {parameters} meta target-role=Stopped\n")
    site.first.run("crm resource secret fence-node1 set password; crm resource start fence-node1", f"{PASSWORD}\n")

    assert site.wizard(ipmi_values(second, first)).status != 0
    wait_until("node1 has lost its power", lambda: site.machines[0].power_cuts)
    site.second.wait_for("crm history events | grep 'of node1 failed'")
    assert site.power_cuts() == [1, 0, 1]

    site.first.power_on()
    site.cluster.wait_for_member(site.first)
    site.succeeds(ipmi_values(first, second))
    assert site.power_cuts() == [1, 1, 1]


@pytest.mark.long
def test_a_cluster_in_service_gets_fencing_and_a_third_node() -> None:
    with Lab(3) as lab:
        site = Site(lab, is_virtual=True)
        site.cluster.nodes = lab.hosts[:2]
        values = f"platform=proxmox user={USER} insecure=true address={platforms.proxmox(lab, site.machines)}"
        site.cluster.configure("property stonith-enabled=false\nprimitive app ocf:heartbeat:Dummy\nlocation prefer app 100: node2\n")
        site.second.wait_for("crm resource status app | grep node2")

        assert "node2 was fenced and is back" in site.succeeds(values)
        events = site.first.run("crm history events")
        assert events.index("start app on node1") < events.index("asked to fence node2")
        assert site.first.run("crm configure get_property stonith-enabled") == "true"
        assert "pcmk_delay_base" in site.first.run("crm configure show")

        third = lab.hosts[2]
        third.run(join_command(site.first.run("crm cluster token 2>&1")))
        boot = third.boot_id()
        # On a terminal, the wizard asks, and resets its own host too.
        dialog = third.attempt(f"script -qec 'crm script run fencing {values}' /dev/null", f"{PASSWORD}\ny\n", timeout=900).output
        assert f"Password of {USER} at" in dialog
        assert site.power_cuts() == [1, 1, 1, 0], dialog
        third.wait_for_boot(boot)
        assert "pcmk_delay_base" not in site.first.run("crm configure show")
        site.first.wait_for("crm resource status app | grep node2")
