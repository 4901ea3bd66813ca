"""Successive versions of one package, so that a soak can upgrade any number of times."""

import re
import subprocess
from pathlib import Path

from lab import Lab


class Versions:
    """Repacks a package without compression, which also makes it faster to install."""

    def __init__(self, lab: Lab, package: Path) -> None:
        self.tree = lab.directory / "package"
        self.file = lab.directory / "share" / "soak.deb"
        self.path_on_hosts = "/share/soak.deb"
        subprocess.run(["dpkg-deb", "--raw-extract", package, self.tree], check=True)
        self.control = (self.tree / "DEBIAN/control").read_text()
        self.serial = 0
        self.advance()

    def advance(self) -> None:
        """Replaces the file with the next version."""
        self.serial += 1
        (self.tree / "DEBIAN/control").write_text(re.sub(r"(?m)^Version: .*", rf"\g<0>+soak{self.serial}", self.control))
        subprocess.run(["dpkg-deb", "-Znone", "--build", self.tree, self.file], check=True, stdout=subprocess.DEVNULL)
