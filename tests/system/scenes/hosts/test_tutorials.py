"""Commands of public guides for pcs, crmsh and Corosync, as they are typed there."""

import pytest
from lab import TOKEN, VIP, LabTest, corosync_conf

pytestmark = pytest.mark.long

NSS = "/etc/corosync/qdevice/net/nssdb"


class Crmsh(LabTest):
    @classmethod
    def prepare(cls):
        cls.lab.install()

    def test_init_and_join(self):
        first, second = self.hosts
        for option, advice in ("-N node2", "cluster join"), ("-s /dev/sdb", "sbd configure"), (f"-A {first.address}", "unused"), ("-i eht0", "no interface"):
            self.assertIn(advice, first.attempt(f"crm cluster init --name web -y {option}").stderr)
        init = f"crm cluster init --name web -y -q -u -i eth0 -A {VIP}"
        first.run(f"{init}; {init}; crm corosync set totem.token {TOKEN}; crm corosync reload")
        first.run("crm --json cluster token > /storage/token")
        second.write("/usr/bin/ssh", '#!/bin/sh\n[ "$2" = node1 ] && cat /storage/token\n', "755")
        second.run("crm cluster join -c node1 -y -q -i eth0")
        self.assertEqual(first.run("crm_node --partition").split(), ["node1", "node2"])

        diff = "crm cluster diff /etc/nginx/nginx.conf"
        self.assertIn("--checksum", first.attempt(diff).stderr)
        for count in 1, 2:
            self.assertEqual(len({line.split()[-1] for line in first.run(f"{diff} --checksum").splitlines()[1:]}), count)
            second.run("echo >> /etc/nginx/nginx.conf")
        self.assertFalse(first.succeeds("crm cluster diff /etc/nginx/../shadow --checksum"))

        first.run("crm -w configure property stonith-enabled=false")
        self.assertEqual(sum(f" {VIP}/" in host.run("ip address") for host in self.hosts), 1)

        first.write("/usr/bin/ssh", '#!/bin/sh\nshift 5\necho "$*" >> /run/ssh.log\n', "755")
        for action, nodes, local in ("disable", "--all", "disabled"), ("enable", "node2", "disabled"), ("enable", "--all", "enabled"):
            first.run(f"crm cluster {action} {nodes}")
            self.assertEqual(first.run("tail -n 1 /run/ssh.log; rm /run/ssh.log").strip(), f"node2 crm cluster {action}")
            self.assertEqual(first.attempt("systemctl is-enabled crm").stdout.strip(), local)
        for action, expected in ("disable", False), ("enable", True):
            second.run(f"crm cluster {action} --now")
            self.assertEqual([second.succeeds("crm cluster status"), second.succeeds("systemctl is-enabled crm")], [expected] * 2)

        first.wait_for("[ $(crm_node --partition | wc -w) = 2 ]")
        first.run("crm cluster wait; crm cluster remove -y -c node2")
        self.assertEqual(first.run("crm_node --partition").split(), ["node1"])


class Corosync(LabTest):
    @classmethod
    def prepare(cls):
        cls.lab.install()
        cls.hosts[0].run("corosync-keygen; cp /etc/corosync/authkey /storage")
        cls.hosts[1].run("cp /storage/authkey /etc/corosync")
        conf = corosync_conf(cls.hosts)
        for host in cls.hosts:
            conf = conf.replace(host.address, f"{host}\nring1_addr: 198.51.100.{host.number}")
        for host in cls.hosts:
            host.write("/etc/corosync/corosync.conf", conf)
            host.run(f"ip address add 198.51.100.{host.number}/24 dev eth0; systemctl start corosync pacemaker")
        cls.hosts[0].wait_for("[ $(crm_node --quorum) = 1 ]")

    def test_the_links_have_their_addresses_and_states(self):
        first = self.hosts[0]
        first.wait_for("[ $(corosync-cfgtool -s | grep -cw connected) = 2 ]")
        self.assertIn(f"ip({first.address})", first.run("corosync-cmapctl"))
        self.lab.drop_arriving(first, ["udp dport 5406"])
        first.wait_for("crm status | grep 'UDP port 5406'")
        self.assertRegex(first.run("corosync-cfgtool -s"), rf"(?s)= {first.address}.*\tconnected.*LINK ID 1.*disconnected")


class Pcs(LabTest):
    @classmethod
    def prepare(cls):
        cls.lab.install()
        for host in cls.hosts:
            host.apt_install("pcs")
            host.run("echo hacluster:tutorial | chpasswd; systemctl start pcsd")
        first = cls.hosts[0]
        first.wait_for("pcs host auth node1 node2 -u hacluster -p tutorial")
        first.run(f"pcs cluster setup web node1 node2 totem token={TOKEN}; pcs cluster start --all --wait; pcs property set stonith-enabled=false")

    def test_short_names_and_a_new_key(self):
        first = self.hosts[0]
        first.run(f"pcs resource describe apache; pcs resource describe Filesystem; pcs resource create vip IPaddr2 ip={VIP} --wait")
        self.assertIn("provider=heartbeat", first.run("pcs resource config vip"))
        old = first.run("cksum < /etc/crm/authkey")
        first.run("pcs cluster authkey corosync")
        first.run("crm cluster restart")
        self.assertEqual(len({old, *(host.run("cksum < /etc/crm/authkey") for host in self.hosts)}), 2)
        first.wait_for("[ $(crm_node --partition | wc -w) = 2 ] && pcs status | grep 'vip.*Started'")

        # One message names everything that the destroyed cluster has left.
        first.run("pcs cluster destroy --all")
        leftovers = first.attempt("crm cluster init name=new").stderr.partition("away first: ")[2].strip()
        first.run(f"mkdir /root/old; mv {leftovers} /root/old; crm cluster init name=new")


class Witness(LabTest):
    host_count = 3

    @classmethod
    def prepare(cls):
        first, second, witness = cls.hosts
        witness.apt_install("corosync-qnetd")
        witness.run("cp /etc/corosync/qnetd/nssdb/qnetd-cacert.crt /storage")
        device = f"device {{\nmodel: net\nvotes: 1\nnet {{\nhost: {witness.address}\nalgorithm: ffsplit\ntls: required\n}}\n}}"
        for host in first, second:
            host.install()
            host.install_stopped("corosync-qdevice", "openssl")
            host.run("corosync-qdevice-net-certutil -i -c /storage/qnetd-cacert.crt")
            host.write("/etc/corosync/corosync.conf", corosync_conf([first, second], device))
            host.write("/etc/corosync/authkey", "0123456789abcdef" * 16, "400")
            host.write("/usr/lib/ocf/resource.d/local/old", "#!/usr/bin/python2\n", "755")
            host.run("export CIB_file=/var/lib/pacemaker/cib/cib.xml; CIB_file= cibadmin --empty > $CIB_file; crm -F configure primitive app ocf:local:old")
        first.run(f"corosync-qdevice-net-certutil -r -n web; cp {NSS}/*.crq /storage")
        witness.run("corosync-qnetd-certutil -s -c /storage/*.crq -n web; cp /etc/corosync/qnetd/nssdb/cluster-web.crt /storage")
        first.run(f"corosync-qdevice-net-certutil -M -c /storage/cluster-web.crt; cp {NSS}/*.p12 /storage")

    def test_the_check_tries_the_witness_and_the_agents(self):
        first, second, witness = self.hosts
        report = second.attempt("crm cluster import --check").stdout
        self.assertIn("cannot use the witness", report)
        self.assertIn("ocf:local:old, the agent of app, has failed a trial run", report)
        second.run("corosync-qdevice-net-certutil -m -c /storage/*.p12")
        for host in first, second:
            self.assertIn("accepts this node", host.attempt("crm cluster import --check").stdout)
        self.assertNotIn("Node ID", witness.run("corosync-qnetd-tool -l"))
        for host in first, second:
            host.run("crm cluster import; test -s /etc/crm/witness.pem")
        witness.wait_for("[ $(corosync-qnetd-tool -l | grep -c 'Node ID') = 2 ]")

        # Without the exported file, a reconnection must not wait for another export.
        second.run("rm /etc/crm/witness.pem; crm cluster restart")
        second.wait_for("crm corosync status qdevice | grep 'has its vote'")
        second.run("chmod a-x /usr/bin/openssl")
        witness.run("systemctl restart corosync-qnetd")
        witness.wait_for("[ $(corosync-qnetd-tool -l | grep -c 'Node ID') = 2 ]")
