"""The steps of docs/reference/sites.md with booth 1.2: two sites of one node each, and an arbitrator."""

import re

from lab import REPOSITORY, Host, LabTest
from offered import ON_DEBIAN_13

NORTH, SOUTH = "192.0.2.50", "192.0.2.60"
SITES = f"--clusters 'north={NORTH} south={SOUTH}'"
RUNS = "crm resource locate web | grep node"


class Sites(LabTest):
    host_count = 3
    release = 13
    offered = ON_DEBIAN_13

    @classmethod
    def prepare(cls) -> None:
        north, south, arbitrator = cls.hosts
        cls.lab.install()
        for host in cls.hosts:
            host.install_stopped("booth", "booth-pacemaker")
        for host, name in (north, "north"), (south, "south"):
            host.run(f"crm cluster init name={name}; crm cluster wait_for_startup 120")
            host.run("crm configure property stonith-enabled=false")
        north.run(f"crm -F cluster geo-init {SITES} --tickets shop --arbitrator {arbitrator.address} --acquire-after 10")
        north.run("printf 'expire = 30\\ntimeout = 2\\nretries = 3\\n' >> /etc/booth/booth.conf; cp -a /etc/booth /storage")
        south.run(f"cp -a /storage/booth /etc; crm cluster geo-join {SITES}")
        arbitrator.run("cp -a /storage/booth /etc; crm cluster geo-init-arbitrator")
        constraints = re.findall(r"(?m)^    crm configure (.*\n)", (REPOSITORY / "docs/reference/sites.md").read_text())
        for host in north, south:
            host.run("crm configure; crm -w resource start g-booth", "".join(["primitive web Dummy\n", *constraints]))

    def stop_booth(self, site: Host, other: Host) -> None:
        site.run("crm resource stop g-booth")
        other.wait_for(RUNS)
        self.assertIn("ticket-expired", site.attempt("crm --json cluster health").stdout)

    def test_a_service_does_not_outlive_booth(self) -> None:
        north, south, _ = self.hosts
        north.wait_for(f"booth grant -s {NORTH} shop")
        north.wait_for(RUNS)
        self.assertNotIn("ticket-", north.run("crm lint; crm --json cluster health --fail-on critical"))
        self.stop_booth(north, south)
        self.assertFalse(north.succeeds(RUNS))

        history = "cibadmin -Q --xpath \"//lrm_resource[@id='web']\""
        stopped = north.run(history)
        north.run("crm resource start g-booth")
        north.wait_for("crm cluster health --fail-on critical && crm cluster wait")
        self.assertEqual(north.run(history), stopped, "the expired ticket has started the service again")
