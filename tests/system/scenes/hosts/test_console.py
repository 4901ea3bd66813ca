"""The web console as its unit runs it."""

import hashlib
import json

from lab import Host, LabTest, wait_until

AGENT = """#!/bin/sh
id -un >> /run/agent-users
echo '<resource-agent name="mock"><parameters/></resource-agent>'
"""
REFUSING = """#!/bin/sh
request="$*$(cat)"
case $request in
*metadata*) echo '<resource-agent name="refusing"><parameters/></resource-agent>' ;;
*) echo "refused $(echo "$request" | sed -n 's/^password=//p')" >&2; exit 1 ;;
esac
"""
JSON = "-H 'Content-Type: application/json'"
# A token as release 0.2.0 stored it.
OLD_SECRET = "crm_made_by_0_2_0"
OLD_TOKEN = {"name": "old", "user": "reader", "read_only": True, "created": 1, "sha256": hashlib.sha256(OLD_SECRET.encode()).hexdigest()}


def status(host: Host, path: str, options: str) -> str:
    """Returns the HTTP status of a request. The certificate must be valid for the host's address."""
    curl = "curl -sS --cacert /var/lib/crm-web/self-signed.pem -o /dev/null -w '%{http_code}'"
    return host.run(f"{curl} {options} https://{host.address}:7630/api/v1/{path}")


def bearer(token: str) -> str:
    return f"-H 'Authorization: Bearer {token}'"


class Console(LabTest):
    """The console runs on the first host only, until a test starts it on the second."""

    @classmethod
    def prepare(cls) -> None:
        super().prepare()
        for host in cls.hosts:
            host.run(f"useradd -u {1500 + host.number} -G haclient reader; echo reader:sesame | chpasswd")
        first = cls.hosts[0]
        first.run("mkdir /var/lib/crm-web")
        first.write("/var/lib/crm-web/tokens.json", json.dumps([OLD_TOKEN]), "600")
        first.run("systemctl start crm-web")

    def test_1_only_an_unprivileged_process_has_the_port(self) -> None:
        host = self.hosts[0]
        server = host.run("ss -Htlnp 'sport = 7630' | grep -oP 'pid=\\K[0-9]+'")
        self.assertEqual(host.run(f"ps -o user= -p {server}"), "crm-web")
        self.assertRegex(host.run(f"cat /proc/{server}/status"), r"(?s)CapPrm:\t0+\n.*NoNewPrivs:\t1\nSeccomp:\t2")
        for path in ("/run/crm/crm.sock", "/var/lib/crm-web/control.sock", "/var/lib/crm-web/self-signed.key"):
            host.run(f"test -e {path}; runuser -u crm-web -- test ! -r {path} -a ! -w {path}")
        login = json.dumps({"user": "reader", "password": "sesame"})
        self.assertEqual(status(host, "session", f"{JSON} -d '{login}'"), "200")
        self.assertEqual(status(host, "overview", bearer(OLD_SECRET)), "200")
        host.run("systemctl stop crm-web; test $(systemctl show --value -p Result crm-web) = success; systemctl start crm-web")

    def test_2_a_reader_runs_no_program_as_root(self) -> None:
        host = self.hosts[0]
        host.write("/usr/sbin/site-tool", AGENT, "755")
        host.write("/usr/sbin/fence_mock", AGENT, "755")
        host.run("install -m 666 /dev/null /run/agent-users")

        def describe(agent: str) -> tuple[str, str]:
            return status(host, f"agents/{agent}", bearer(OLD_SECRET)), host.run("sort -u /run/agent-users")

        self.assertEqual(describe("stonith:site-tool"), ("404", ""))
        self.assertEqual(describe("ocf:crm:Dummy"), ("200", ""))
        self.assertEqual(describe("stonith:fence_mock"), ("200", "crm-web"))

    def test_3_tokens_reach_a_node_that_was_down_and_outlast_a_key_rotation(self) -> None:
        first, second = self.hosts
        revoked = first.run("crm web token create revoked --user reader")
        second.wait_for("test $(ls /var/lib/crm/secrets/crm:web/token-* | wc -l) = 2")
        second.run("systemctl stop crm")
        made = first.run("crm web token revoke revoked > /dev/null; crm web token create made --user reader --expires-in 1d")
        second.run("systemctl start crm")
        first.wait_for("crm cluster health")
        first.run("crm -F cluster rotate-key")
        second.run("systemctl start crm-web")
        wait_until("the second host accepts the new token", lambda: status(second, "overview", bearer(made)) == "200")
        self.assertEqual([status(second, "overview", bearer(token)) for token in (OLD_SECRET, revoked)], ["200", "401"])
        self.assertRegex(second.run("crm web token list"), r"(?m)^made +reader .* all nodes$")
        self.assert_nobody_fenced()

    def test_4_a_repeated_write_fails_while_its_service_is_down(self) -> None:
        host = self.hosts[0]
        text = "primitive broken ocf:crm:Dummy params state=/proc/missing/state"
        host.write("/root/broken.crm", text)
        options = f"{bearer(host.run('crm web token create writer'))} {JSON} -d '{json.dumps({'text': text})}'"
        self.assertEqual([status(host, "apply?wait=true", options) for _ in range(2)], ["422", "422"])
        self.assertEqual(host.attempt("crm apply --wait /root/broken.crm").status, 1)
        host.run("crm -F -w configure delete broken")

    def test_5_the_output_of_a_failed_fence_device_is_shown_without_its_password(self) -> None:
        host = self.hosts[0]
        host.write("/usr/sbin/fence_refusing", REFUSING, "755")
        host.run("""crm -F configure <<END
primitive pdu stonith:fence_refusing params password=sesame pcmk_host_list=other
location only pdu resource-discovery=exclusive 0: node1
END""")
        host.wait_for("crm history agents pdu | grep 'output of start pdu: refused'")
        self.assertIn("refused ******", host.wait_for("crm status | grep refused"))
        self.assertNotIn("sesame", host.run("crm history events") + host.journal("-u crm"))
        host.run("crm -F -w configure delete pdu")

    def test_6_nothing_is_concluded_from_what_acls_hide(self) -> None:
        host = self.hosts[0]
        host.run("""crm -w configure <<END
primitive app ocf:crm:Dummy
role part read xpath:/cib/status write ref:app
acl_target reader part
property enable-acl=true
END""")
        token = bearer(host.run("crm web token create part --user reader"))
        patch = f"{token} -X PATCH {JSON} -d '{json.dumps({'description': 'mine'})}'"
        self.assertEqual(status(host, "configuration/resources/app", patch), "200", "the fence device is hidden")
        self.assertNotEqual(status(host, "overview", token), "200", "without the nodes, app would look stopped")
        self.assertEqual(status(host, "configuration/resources/app?dry_run=true", f"{token} -X DELETE"), "422")
