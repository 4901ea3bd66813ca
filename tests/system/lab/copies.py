"""A copy of a container, like a cloned virtual machine."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager

from .machines import Host

# Its arguments are the directories of the original and of the copy, and the hosts' root. tar exits with 1 if a file has changed meanwhile.
COPY_DISK = """
mkdir -p "$2"/{work,root,var}
cp -a "$1/upper" "$2/upper"
{ tar -c --numeric-owner -C "$1/root/var" . || [ $? = 1 ]; } | tar -x --numeric-owner -C "$2/var"
mount -t overlay -o "lowerdir=$3,upperdir=$2/upper,workdir=$2/work,volatile" overlay "$2/root"
mount --bind "$2/var" "$2/root/var"
"""


@contextmanager
def booted_copy(original: Host) -> Iterator[Host]:
    """Boots a running host's disk a second time, with its name and address. The copy has another MAC address, and no fence device."""
    lab = original.lab
    copy = Host(lab, len(lab.hosts) + 1)
    directory = lab.run_directory / copy.name
    root = lab.control("root").stdout.strip()

    lab.control("net", "bash", "-eo", "pipefail", "-c", COPY_DISK, "copy", str(lab.run_directory / original.name), str(directory), root)
    copy.power_on()
    yield copy

    copy.crash()
    lab.control("net", "umount", "--recursive", str(directory / "root"))
    shutil.rmtree(directory)
