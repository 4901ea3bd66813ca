"""Tests that share one lab."""

import sys
import unittest
from typing import ClassVar

from .cluster import Crm, Fencing, Layout
from .machines import Host, Lab


class LabTest(unittest.TestCase):
    """Its tests run in alphabetical order."""

    host_count: ClassVar[int] = 2
    # How many of them stay outside the cluster, until a test joins them as remote nodes.
    remote_count: ClassVar[int] = 0
    # The Debian release; None follows HOSTS_RELEASE.
    release: ClassVar[int | None] = None
    # None follows HOSTS_MTU.
    mtu: ClassVar[int | None] = None
    # Further packages for 'apt install'.
    offered: ClassVar[str] = ""

    lab: ClassVar[Lab]
    cluster: ClassVar[Crm]
    hosts: ClassVar[list[Host]]

    @classmethod
    def prepare(cls) -> None:
        """Sets up the booted hosts: by default as a cluster with fencing. Override it for anything else."""
        cls.lab.install()
        cls.cluster.start()
        cls.cluster.add_fencing()

    @classmethod
    def setUpClass(cls) -> None:
        cls.lab = Lab(cls.host_count, cls.release, cls.mtu, cls.offered)
        cls.hosts = cls.lab.hosts
        cls.addClassCleanup(cls.lab.close)

        layout = Layout(cls.host_count - cls.remote_count, Fencing.SHARED, remotes=cls.remote_count)
        cls.cluster = Crm(cls.lab, layout)
        try:
            cls.prepare()
        except AssertionError:
            # The class's cleanup comes before the report.
            print(cls.lab.diagnostics(), file=sys.stderr)
            raise

    def assert_nobody_fenced(self) -> None:
        self.assertEqual(self.lab.power_log(), [], "the power switch was used")
