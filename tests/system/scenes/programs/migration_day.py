"""What the days after a migration have in common: a client, an upgrade and reboots."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import ClassVar

from lab import VIP, LabTest, WebClient
from offered import FOR_MIGRATION

MONITOR = "systemd-run -q --unit addresses -p StandardOutput=append:/run/addresses ip -4 monitor address"


class MigrationDay(LabTest):
    """Each test continues where the previous one has ended."""

    offered = FOR_MIGRATION
    client: ClassVar[WebClient]

    @classmethod
    def start_client(cls) -> None:
        cls.client = WebClient(cls.lab, VIP)
        cls.client.wait_until_served()

    def services(self) -> list[str]:
        return [host.run("systemctl show nginx -p InvocationID") for host in self.hosts]

    @contextmanager
    def undisturbed(self) -> Iterator[None]:
        """Requires that the client is served. It would miss a short gap, so neither nginx nor the address may move."""
        for host in self.hosts:
            host.run(f": > /run/addresses; systemctl -q is-active addresses || {MONITOR}")
        before = self.services()
        self.client.wait_until_served()
        begin = time.monotonic()

        yield

        self.client.wait_until_served()
        self.assertTrue(self.client.is_served(time.monotonic() - begin), "the client has seen an outage")
        self.assertEqual(self.services(), before)
        for host in self.hosts:
            self.assertNotIn(f" {VIP}/", host.run("cat /run/addresses"))
        self.assert_nobody_fenced()

    def wait_until_healthy(self) -> None:
        for host in self.hosts:
            host.wait_for("crm cluster wait && crm cluster health")

    def upgrade_and_reboot(self) -> None:
        with self.undisturbed():
            for host in self.hosts:
                host.install()
                self.wait_until_healthy()

        for host in self.hosts:
            host.reboot()
            self.wait_until_healthy()
            self.client.wait_until_served()
        self.assert_nobody_fenced()
