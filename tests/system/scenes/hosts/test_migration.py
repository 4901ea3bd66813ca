"""The steps of docs/guide/from-pacemaker.md on a running cluster of Debian's Pacemaker, and the way back."""

import json
import subprocess

import pytest
from lab import CURRENT, VIP, Host, LabTest, Pacemaker, wait_until

pytestmark = pytest.mark.long

# The hosts have no watchdog and no block device.
SBD = "SBD_WATCHDOG_DEV=/dev/null\nSBD_WATCHDOG_TIMEOUT=120\nSBD_SYNC_RESOURCE_STARTUP=yes\nSBD_MOVE_TO_ROOT_CGROUP=no\n"
PROXY = "http://proxy.example:3128"
# An agent that cannot run without the administrator's variable.
AGENT = f"""\
#!/bin/sh
[ "$1" != meta-data ] || exec echo '<resource-agent name="cloud"><version>1.0</version><parameters/><actions>
<action name="start" timeout="20s"/><action name="stop" timeout="20s"/><action name="monitor" timeout="20s" interval="10s"/>
</actions></resource-agent>'
[ "$https_proxy" = {PROXY} ] || exit 6
case $1 in
start) touch /run/cloud ;;
stop) rm -f /run/cloud ;;
*) [ -e /run/cloud ] || exit 7 ;;
esac
"""
CONFIGURATION = f"""\
primitive vip IPaddr2 params ip={VIP} cidr_netmask=24 op monitor interval=10s timeout=60s
primitive cloud ocf:local:cloud op monitor interval=10s timeout=60s
primitive nginx systemd:nginx op monitor interval=10s timeout=100s op start timeout=100s op stop timeout=100s
group web vip cloud nginx
rsc_defaults resource-stickiness=100
"""
REMOTE_CONFIGURATION = """\
property remote-failure-timeout=60s
primitive node2 ocf:pacemaker:remote params server=192.0.2.12 op monitor interval=30s
primitive cloud ocf:local:cloud op monitor interval=10s timeout=60s
location cloud-on-remote cloud resource-discovery=never -inf: node1
commit
"""
# A P-521 key, in a certificate that is only for clients.
CERTIFICATES = """
openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -subj /CN=ca -days 2 -out ca.pem
echo extendedKeyUsage=clientAuth > extensions
openssl req -newkey ec -pkeyopt ec_paramgen_curve:secp521r1 -nodes -keyout host.key -subj /CN=host |
    openssl x509 -req -CA ca.pem -CAkey ca.key -CAcreateserial -days 2 -extfile extensions -out host.pem
"""
BARE = "/root/crm/usr/bin/crm"
# Everything that the import may change.
FINGERPRINT = "find /etc /var/lib/crm /run/crm -printf '%p %T@\\n' 2>&1 | sort | cksum; pidof pacemakerd corosync"


class Migration(LabTest):
    @classmethod
    def prepare(cls) -> None:
        pacemaker = Pacemaker(cls.lab)
        pacemaker.install()
        for host in cls.hosts:
            # A failing sbd must not be able to reset the machine that runs the hosts.
            host.run("test ! -w /proc/sysrq-trigger")
            host.install_stopped("sbd")
            host.write("/etc/default/sbd", SBD)
            host.write("/usr/lib/ocf/resource.d/local/cloud", AGENT, "755")
            host.run("cat >> /etc/default/pacemaker", f"https_proxy={PROXY}\nPCMK_node_start_state=online\nPCMK_fail_fast=no\n")
            host.run("systemctl enable sbd")

        pacemaker.start()
        pacemaker.add_fencing()
        pacemaker.configure(CONFIGURATION)

    def active(self) -> Host:
        """Waits until the service answers and runs on exactly one host, and returns that host."""

        def find() -> Host | None:
            hosts = [host for host in self.hosts if host.is_active("nginx")]
            self.assertLessEqual(len(hosts), 1, "nginx runs twice")
            return hosts[0] if hosts and self.lab.client(f"curl -fsm 2 http://{VIP}/").status == 0 else None

        return wait_until("the service answers", find)

    def service(self) -> str:
        """Returns a value that changes when the service moves or restarts."""
        host = self.active()
        return host.name + host.run("systemctl show nginx -p InvocationID; stat -c %z /run/cloud")

    def check(self) -> None:
        for host in self.hosts:
            host.run(f"systemctl is-active sbd; dpkg-deb --extract {self.lab.share(CURRENT.path())} /root/crm")
            before = host.run(FINGERPRINT)
            result = host.attempt(f"{BARE} cluster import --check")
            self.assertEqual(result.status, 1, result.output)
            for expected in ("are lost: PCMK_fail_fast", "disable sbd.service", "https_proxy in /etc/default/crm", "is crmsh"):
                self.assertIn(expected, result.stdout)
            self.assertEqual(host.run(FINGERPRINT), before)
            host.run("sed -i /^PCMK_fail_fast/d /etc/default/pacemaker")
            self.assertTrue(json.loads(host.run(f"{BARE} --json cluster import --check"))["ready"])

    def migrate(self) -> None:
        first = self.hosts[0]
        first.run("crm_attribute --name maintenance-mode --update true; crm_resource --wait")
        for host in self.hosts:
            host.install()
        for host in self.hosts:
            self.assertIn("disabled sbd.service", host.run("crm cluster import 2>&1"))
            self.assertNotIn("sbd", host.run("systemctl show crm -p Requires"))
            self.assertFalse(host.is_active("sbd"))
        first.wait_for("crm configure show web")
        first.run("crm cluster wait; crm maintenance off; crm cluster wait")
        first.wait_for("crm cluster health")
        for host in self.hosts:
            self.assertRegex(host.run("crm status"), r"(?s)partition with quorum.*Online: \[ node1 node2 \].*Started node")
        self.assertIn("nodes available", first.run("script -qec 'crm status' /dev/null"))
        self.assertEqual(sorted(first.run("crm node server").split()), ["node1", "node2"])
        self.assertIn("services", json.loads(first.run("crm --json status")))

    def return_to_pacemaker(self) -> None:
        first = self.hosts[0]
        first.run("crm maintenance on; crm cluster wait")
        for host in self.hosts:
            self.assertRegex(host.run("crm cluster export 2>&1"), r"enable sbd\n.*\n *systemctl enable --now corosync pacemaker")
        for host in self.hosts:
            host.run("crm cluster stop; crm cluster disable; systemctl enable sbd")
            host.apt_install("corosync", "pacemaker", "pacemaker-cli-utils")
            host.run("systemctl enable --now --no-block corosync pacemaker")
        first.wait_for("crm_mon -1 | grep -q 'Online: . node1 node2' && crm_mon -1 | grep -q 'nginx.*Started'")
        first.run("crm_resource --wait; crm_attribute --name maintenance-mode --update false; crm_resource --wait")

    def reboot_active(self) -> None:
        host = self.active()
        host.reboot()
        self.assertIsNot(self.active(), host)
        host.wait_for("[ $(crm_mon --output-as=xml | grep -c '<node .* online=.true') = 2 ]")
        self.assert_nobody_fenced()

    def test_there_and_back(self) -> None:
        service = self.service()
        self.check()
        self.migrate()
        self.assertEqual(self.service(), service, "the migration restarted the service")

        host = self.active()
        key = host.run("cksum < /etc/pacemaker/authkey")
        # As a purge of pacemaker-common does.
        host.run("rm /etc/pacemaker/authkey; sed -i s/online/standby/ /etc/default/crm")
        self.reboot_active()
        host.wait_for(f"crm_attribute --node {host.name} --name standby --query --quiet | grep -x on")
        host.run(f"sed -i s/standby/online/ /etc/default/crm; crm node online {host.name}")
        host.wait_for("crm cluster health")

        service = self.service()
        self.return_to_pacemaker()
        self.assertEqual(self.service(), service, "the return restarted the service")
        self.assertEqual(host.run("cksum < /etc/pacemaker/authkey"), key)
        host = self.active()
        self.reboot_active()
        host.run("systemctl is-active sbd; pidof pacemakerd")


class NewCluster(LabTest):
    """'cluster init' and 'join' on machines that had Pacemaker's packages."""

    @classmethod
    def prepare(cls) -> None:
        for host in cls.hosts:
            host.install_stopped("pacemaker", "corosync", "pacemaker-cli-utils", "sbd")
            host.run("systemctl enable sbd")
        cls.lab.install()
        cls.cluster.start()

    def test_sbd_and_the_sample_configuration_are_out_of_the_way(self) -> None:
        for host in self.hosts:
            self.assertEqual(host.attempt("systemctl is-enabled sbd").stdout.strip(), "disabled")
            self.assertIn("cluster_name: web", host.run("cat /etc/corosync/corosync.conf"))


class RemoteNode(LabTest):
    """A remote host with certificates that only GnuTLS accepts, and an agent that needs a variable."""

    remote_count = 1

    @classmethod
    def prepare(cls) -> None:
        """The hosts stay bare."""

    def test_pacemakers_daemon_and_then_ours(self) -> None:
        member, remote = self.hosts
        subprocess.run(["sh", "-ec", CERTIFICATES], cwd=self.lab.storage, check=True, capture_output=True)
        settings = "PCMK_ca_file=/storage/ca.pem\nPCMK_cert_file=/storage/host.pem\nPCMK_key_file=/storage/host.key\n"
        member.install()
        member.write("/etc/default/crm", settings)
        self.cluster.start()
        self.cluster.add_fencing()
        remote.apt_install("pacemaker-remote")
        remote.write("/etc/default/pacemaker", f"{settings}https_proxy={PROXY}\n")
        for host in self.hosts:
            host.write("/usr/lib/ocf/resource.d/local/cloud", AGENT, "755")
        # Pacemaker 2 has no certificates.
        if remote.run("pacemaker-remoted --version").startswith("Pacemaker 2"):
            member.write("/etc/pacemaker/authkey", "secret")
            remote.run("echo -n secret > /etc/pacemaker/authkey")
            member.write("/etc/default/crm", "")
        remote.run("systemctl restart pacemaker_remote")
        # The unit is active before the daemon listens, and a failed connection would get the host fenced.
        remote.wait_for("ss -Htln sport = 3121 | grep .")
        member.run("crm configure", REMOTE_CONFIGURATION)
        remote.wait_for("test -e /run/cloud")

        member.run("crm -w resource stop node2; cat > /etc/default/crm", settings)
        remote.run("systemctl disable --now pacemaker_remote; test ! -e /run/cloud")
        remote.install()
        remote.run("systemctl start crm-remoted")
        member.run("crm resource start node2")
        remote.wait_for("test -e /run/cloud")
        self.assert_nobody_fenced()
