"""The web console as its unit runs it."""

from lab import LabTest

AGENT = """#!/bin/sh
id -u >> /run/agent-users
echo '<resource-agent name="mock"><parameters/></resource-agent>'
"""


class Console(LabTest):
    host_count = 1

    def test_a_reader_runs_no_program_as_root(self):
        (host,) = self.hosts
        host.write("/usr/sbin/site-tool", AGENT, "755")
        host.write("/usr/sbin/fence_mock", AGENT, "755")
        host.run("install -m 666 /dev/null /run/agent-users; useradd -G haclient reader; systemctl start crm-web")
        token = host.wait_for("crm web token create ro --user reader --read-only")

        def describe(agent):
            url = f"https://localhost:7630/api/v1/agents/stonith:{agent}"
            curl = "curl -sS --cacert /var/lib/crm-web/self-signed.pem -o /dev/null -w '%{http_code}'"
            return host.run(f"{curl} -H 'Authorization: Bearer {token}' {url}"), host.run("sort -u /run/agent-users")

        self.assertEqual(describe("site-tool"), ("404", ""))
        self.assertEqual(describe("fence_mock"), ("200", host.run("id -u nobody")))
