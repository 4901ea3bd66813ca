"""Whole clusters in the hands of pcs and its own daemon."""

from lab import TOKEN, LabTest

CIB = "/var/lib/pacemaker/cib/cib.xml"


class Membership(LabTest):
    host_count = 3

    @classmethod
    def prepare(cls) -> None:
        cls.lab.install()
        for host in cls.hosts:
            host.apt_install("pcs")
            host.run("echo hacluster:secret | chpasswd; systemctl start pcsd")
        cls.hosts[0].wait_for("pcs host auth node1 node2 node3 -u hacluster -p secret")

    def assert_nodes(self, *names: str) -> None:
        listed = self.hosts[0].run("crm_node -l").splitlines()
        self.assertEqual(tuple(line.split()[1] for line in listed), names)

    def restore_a_backup(self) -> None:
        first = self.hosts[0]
        first.run("pcs resource create saved ocf:heartbeat:Dummy; pcs config backup /root/web")
        first.run("pcs resource delete saved; pcs cluster stop --all")
        first.run("pcs config restore /root/web.tar.bz2; pcs cluster start --all --wait=120")
        first.wait_for(f"crm status | grep 'load xml replace {CIB}'")

        first.run(f"crm -w configure load xml replace {CIB}")
        self.assertIn("running on", first.run("crm resource locate saved"))

        for host in self.hosts:
            host.run(f"rm {CIB}")
            host.wait_for(f"grep saved {CIB}")
        first.wait_for("! crm --json status | grep files-differ")

    def test_pcs_sets_up_changes_and_destroys_a_cluster(self) -> None:
        first = self.hosts[0]
        first.run(f"pcs cluster setup web node1 node2 node3 totem token={TOKEN} --start --wait=120")
        first.run("pcs property set stonith-enabled=false; pcs resource create d ocf:heartbeat:Dummy --wait=120")
        self.assert_nodes("node1", "node2", "node3")

        first.run("pcs cluster node remove node3")
        self.assert_nodes("node1", "node2")
        first.run("pcs cluster node add node3 --start --wait=120")
        self.assert_nodes("node1", "node2", "node3")

        self.restore_a_backup()

        # Nothing of the old cluster is in the new one.
        first.run("pcs cluster destroy --all")
        first.run(f"pcs cluster setup shop node1 node2 totem token={TOKEN} --start --wait=120")
        self.assert_nodes("node1", "node2")
        self.assertEqual(first.run("pcs resource config"), "")
        self.assertIn("cib", first.run("ls /var/lib/crm/former"))
