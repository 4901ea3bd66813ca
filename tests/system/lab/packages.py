"""The packages under test."""

import os
import subprocess
import unittest
from dataclasses import dataclass
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[3]


@dataclass(frozen=True)
class Package:
    """A .deb file that an environment variable names."""

    variable: str
    description: str

    def path(self) -> Path:
        """Returns the file. A test is skipped if it needs an optional package that is not set."""
        value = os.environ.get(self.variable)
        if value:
            return Path(value).resolve(strict=True)
        message = f"set {self.variable} to {self.description}"
        raise RuntimeError(message) if self == CURRENT else unittest.SkipTest(message)


CURRENT = Package("CRM_DEB", "the package that packaging/deb builds")
OLD = Package("CRM_OLD_DEB", "the package of an older release")
FOR_COROSYNC = Package("CRM_COROSYNC_DEB", "the package that packaging/deb --for-corosync builds")


def benchmark_package() -> str:
    """Returns the package in CRM_DEB, or else packages the executable that CRM names."""
    if os.environ.get(CURRENT.variable):
        return str(CURRENT.path())
    executable = REPOSITORY / os.environ.get("CRM", "")
    if executable.parent.parent != REPOSITORY / "target":
        raise ValueError('name a package in CRM_DEB, or run "cargo xtask bench NAME", which builds one')
    return str(REPOSITORY / subprocess.check_output([REPOSITORY / "packaging/deb", executable.parent.name], text=True).strip())
