"""Whole clusters in the hands of pcs and its own daemon."""

from lab import TOKEN, LabTest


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

    def test_pcs_sets_up_changes_and_destroys_a_cluster(self) -> None:
        first = self.hosts[0]
        first.run(f"pcs cluster setup web node1 node2 node3 totem token={TOKEN} --start --wait=120")
        first.run("pcs property set stonith-enabled=false; pcs resource create d ocf:heartbeat:Dummy --wait=120")
        self.assert_nodes("node1", "node2", "node3")

        first.run("pcs cluster node remove node3")
        self.assert_nodes("node1", "node2")
        first.run("pcs cluster node add node3 --start --wait=120")
        self.assert_nodes("node1", "node2", "node3")

        # Nothing of the old cluster is in the new one.
        first.run("pcs cluster destroy --all")
        first.run(f"pcs cluster setup shop node1 node2 totem token={TOKEN} --start --wait=120")
        self.assert_nodes("node1", "node2")
        self.assertEqual(first.run("pcs resource config"), "")
        self.assertIn("cib", first.run("ls /var/lib/crm/former"))
