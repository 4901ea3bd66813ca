"""The journal records what the cluster does, with priorities and structured fields."""

import json

from lab import Host, LabTest, wait_until

Entry = dict[str, str]

AGENT = """#!/bin/sh
case $1 in
meta-data) echo '<resource-agent name="Broken"><parameters><parameter name="passwd"/></parameters><actions/></resource-agent>' ;;
start) echo "login with $OCF_RESKEY_passwd was refused" >&2; exit 1 ;;
monitor) exit 7 ;;
esac
"""


def entries(host: Host, matches: str, unit: str = "crm") -> list[Entry]:
    return [json.loads(line) for line in host.journal(f"-o json _SYSTEMD_UNIT={unit}.service {matches}").splitlines()]


def logged(host: Host, matches: str, unit: str = "crm") -> list[Entry]:
    return wait_until(f"{host} logs {matches}", lambda: entries(host, matches, unit))


class Journal(LabTest):
    def start(self, resource: str, node: str) -> None:
        self.hosts[0].run("crm configure", f"primitive {resource} Dummy\nlocation {resource}-home {resource} 100: {node}\ncommit\n")
        self.hosts[0].wait_for(f"crm resource status {resource} | grep {node}")

    def test_a_failover_is_recorded(self) -> None:
        survivor, victim = self.hosts
        self.start("app", "node2")
        victim.crash()
        (start,) = logged(survivor, "CRM_RESOURCE=app CRM_ACTION=start CRM_NODE=node1")
        self.assertEqual((start["PRIORITY"], start["CRM_RC"]), ("5", "0"))
        self.assertRegex(start["MESSAGE"], r"^operation: start app on node1: ok")
        warnings = survivor.journal("-u crm -p warning")
        self.assertEqual(warnings.count("contact with node2 is lost"), 1, warnings)
        self.assertEqual(warnings.count("reboot of node2 confirmed by power"), 1, warnings)
        self.assertTrue(entries(survivor, "CRM_KIND=quorum"))
        victim.wait_for_boot()
        victim.wait_for("crm cluster health")
        self.assertEqual(entries(survivor, "CRM_KIND=transition CRM_FAILED=1"), [])

    def test_a_failure_has_the_output_of_the_agent_without_secrets(self) -> None:
        for host in self.hosts:
            host.write("/usr/lib/ocf/resource.d/test/Broken", AGENT, "755")
        host = self.hosts[0]
        host.run("crm -F configure primitive broken ocf:test:Broken params passwd=hunter2")
        failure = logged(host, "CRM_RESOURCE=broken CRM_FAILED=1 CRM_NODE=node1")[0]
        self.assertEqual((failure["PRIORITY"], failure["CRM_ACTION"], failure["CRM_RC"]), ("3", "start", "1"))
        output = logged(host, "CRM_RESOURCE=broken CRM_KIND=output")[0]
        self.assertEqual(output["MESSAGE"], "output of start broken: login with ****** was refused")
        self.assertNotIn("hunter2", host.journal("-u crm -o verbose"))
        host.run("crm -F configure delete broken; crm resource cleanup")

    def test_a_logfile_does_not_replace_the_journal_unless_syslog_is_off(self) -> None:
        host = self.hosts[0]
        host.run("crm corosync set logging.logfile /var/log/crm/crm.log; crm corosync push; crm corosync reload")
        self.start("both", "node1")
        host.wait_for("grep 'INFO operation: start both on node1: ok ([0-9]* ms)$' /var/log/crm/crm.log")
        self.assertEqual(len(logged(host, "CRM_RESOURCE=both CRM_ACTION=start")), 1)
        host.run("crm corosync set logging.to_syslog no; crm corosync push; crm corosync reload")
        self.start("quiet", "node1")
        host.wait_for("grep 'start quiet' /var/log/crm/crm.log")
        host.run("crm corosync set logging.to_syslog yes; crm corosync push; crm corosync reload; crm resource stop quiet")
        logged(host, "CRM_RESOURCE=quiet CRM_ACTION=stop")
        self.assertEqual(entries(host, "CRM_RESOURCE=quiet CRM_ACTION=start"), [])

    def test_a_stalled_journal_does_not_stall_the_cluster(self) -> None:
        host = self.hosts[0]
        host.run("systemctl kill -s STOP systemd-journald")
        try:
            # More entries than the journal's socket holds.
            host.run("for n in $(seq 700); do echo node status-attr node1 set load $n; done | crm")
            self.start("meanwhile", "node1")
        finally:
            host.run("kill -CONT $(pidof systemd-journald)")
        logged(host, "CRM_RESOURCE=meanwhile CRM_ACTION=start")


class RemoteJournal(LabTest):
    remote_count = 1

    def test_a_remote_node_logs_its_failures(self) -> None:
        member, remote = self.hosts
        self.cluster.join_remote(remote)
        for host in self.hosts:
            host.write("/usr/lib/ocf/resource.d/test/Broken", AGENT, "755")
        member.run("crm -F configure primitive broken ocf:test:Broken params passwd=hunter2")
        failure = logged(remote, "CRM_RESOURCE=broken CRM_FAILED=1", "crm-remoted")[0]
        self.assertEqual((failure["PRIORITY"], failure["CRM_NODE"], failure["CRM_ACTION"]), ("3", "node2", "start"))
        output = logged(remote, "CRM_KIND=output", "crm-remoted")[0]
        self.assertEqual(output["MESSAGE"], "output of start broken: login with ****** was refused")
