"""What guests need for a cluster file system, and a program that writes to it."""

import re
import subprocess
import threading
import time
from itertools import count, pairwise

from lab import GUEST_DEADLINE, Host, wait_until
from lab.guests import GUESTS

MOUNT = "/srv/shared"
# The image has dlm_controld without its udev rules.
PREPARE = r"""printf '%s\n' gfs2 dm-mod | tee -a /etc/modules | xargs modprobe -a
    echo 'L /dev/misc - - - - .' > /etc/tmpfiles.d/dlm.conf
    systemd-tmpfiles --create dlm.conf
    echo 'activation { monitoring = 0 } devices { obtain_device_list_from_udev = 0 }' > /etc/lvm/lvmlocal.conf"""

# Prints each line once it is synced. Without the stat, OCFS2 appends at the size that this node saw last.
PROGRAM = f"""
import fcntl, itertools, os, sys, time
log = os.open('{MOUNT}/log', os.O_WRONLY | os.O_APPEND | os.O_CREAT)
for number in itertools.count():
    if os.path.exists(f'/run/stop-{{sys.argv[1]}}'):
        break
    line = f'{{sys.argv[1]}}-{{number}}\\n'.encode()
    fcntl.lockf(log, fcntl.LOCK_EX)
    os.stat(log)
    os.write(log, line)
    os.fsync(log)
    fcntl.lockf(log, fcntl.LOCK_UN)
    os.write(1, line)
    time.sleep(0.1)
"""
LINE = re.compile(r"node\d\.\d+-\d+")


def wait_inside(node: Host, condition: str) -> None:
    """Polls inside the guest, because every new connection costs it several processes. So would `sleep`."""
    node.run(f"coproc {{ read -r; }}; until {condition}; do read -rt 1 -u $COPROC || true; done")


def wait_for_mount(node: Host) -> None:
    wait_inside(node, f"[[ $(< /proc/mounts) == *' {MOUNT} '* ]]")


def wait_for_dlm_recovery(node: Host, survivors: int) -> None:
    wait_inside(node, f"state=$(dlm_tool ls) && [[ $state == *'member {survivors} '* && ! $state =~ 'new change'|'member {survivors + 1} ' ]]")


class Appender:
    """Appends lines to a file that all nodes share, and records outside the guest which were acknowledged and when."""

    serials = count()

    def __init__(self, node: Host) -> None:
        self.node = node
        self.name = f"{node}.{next(self.serials)}"
        self.lines: list[str] = []
        self.times: list[float] = []

        command = [str(GUESTS / "exec"), node.name, "python3", "-c", PROGRAM, self.name]
        self.process = node.lab.spawn_client(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()
        self.wait_for_progress()

    def read(self) -> None:
        for data in self.process.stdout or ():
            line = data.decode(errors="replace").strip()
            if LINE.fullmatch(line):
                self.times.append(time.monotonic())
                self.lines.append(line)
            else:
                print(f"writer on {self.node}: {line}")

    def wait_for_progress(self) -> None:
        """Waits for more writes than could have been in flight."""
        wanted = len(self.lines) + 5
        wait_until(f"{self.node} writes", lambda: len(self.lines) >= wanted or not self.reader.is_alive(), GUEST_DEADLINE)
        assert len(self.lines) >= wanted, f"the writer on {self.node} has exited"

    def longest_gap(self, since: float) -> tuple[float, float]:
        """Returns the start and the end of the longest gap between acknowledgements that ended after `since`."""
        gaps = (gap for gap in pairwise(self.times[:]) if gap[1] > since)
        return max(gaps, key=lambda gap: gap[1] - gap[0])

    def stop(self) -> None:
        self.node.run(f"touch /run/stop-{self.name}")
        wait_until(f"the writer on {self.node} exits", lambda: not self.reader.is_alive())
