"""A pair with a witness and without a power switch, fenced by softdog alone or through an SBD disk.

A service reports its node ten times a second over the control network, which is never cut. A failed node must reset itself
within the bound of docs/reference/fencing.md, and only then may the service run on the other one.
"""

import socket
import time
from collections.abc import Callable
from contextlib import suppress

import pytest
from lab import DEFAULT_TOKEN, LAYOUTS, Crm, GuestLab, Host, on_each, wait_until
from lab.clients import Watcher
from lab.guests import NET
from services.steps import add_watchdog, disable_units, locate, peer, rejoin

# In seconds: the watchdog's timeout, the longest life after the last confirmation, and the time to notice a fault.
TIMEOUT = 5
BOUND = 9
DETECTION = 6

LISTENER = f"{NET}.0.1"
PORT = 7799
# It starts no processes, which are slow in a guest.
BEAT = f"""#!/bin/bash
coproc {{ read -r; }}
while :; do echo -n $HOSTNAME > /dev/udp/{LISTENER}/{PORT}; read -rt 0.1 -u $COPROC; done
"""
SERVICE = "op_defaults timeout=120s\nprimitive beat systemd:beat op monitor interval=60s meta resource-stickiness=100\n"

# Behind the device mapper, the disk can fail on one node.
DISK = "/dev/mapper/sbd"
WORKING = f"--table '0 8192 linear {GuestLab.shared_disk} 0'"
MAP_DISK = f"modprobe dm-mod; test -e {DISK} || dmsetup create sbd {WORKING}"
BREAK_DISK = "dmsetup load sbd --table '0 8192 error'; dmsetup resume --noudevsync sbd"
# Does what external/sbd does, with fewer processes.
PLUGIN = """#!/bin/sh
case $1 in
gethosts) echo node1 node2 ;;
off | reset) exec crm sbd message "$2" "$1" ;;
status) exec crm sbd list ;;
getconfignames) echo nothing ;;
getinfo-xml) echo '<parameters/>' ;;
getinfo-*) echo 'A shared disk' ;;
*) exit 1 ;;
esac
"""


class Beats(Watcher):
    def __init__(self, lab: GuestLab) -> None:
        self.received: list[tuple[str, float]] = []
        super().__init__(lab, LISTENER)

    def watch(self) -> None:
        with socket.socket(type=socket.SOCK_DGRAM) as listener:
            listener.bind((self.address, PORT))
            listener.settimeout(1)
            while not self.closing.is_set():
                with suppress(TimeoutError):
                    self.received.append((listener.recv(64).decode(), time.monotonic()))

    def of(self, node: Host, since: float) -> list[float]:
        return [moment for name, moment in self.received if name == node.name and moment > since]

    def wait_for(self, node: Host, since: float) -> float:
        return wait_until(f"the service runs on {node}", lambda: self.of(node, since))[0]


class WatchdogOnly:
    fencing = "property stonith-enabled=true stonith-watchdog-timeout=-1\n"
    is_armed = "crm configure show | grep have-watchdog=true"

    def __init__(self, lab: GuestLab) -> None:
        self.cluster = Crm(lab, LAYOUTS["witness"], token=DEFAULT_TOKEN)
        self.beats = Beats(lab)
        disable_units(lab)
        self.cluster.install()
        self.cluster.start_witness()

        for node in self.cluster.nodes:
            node.write("/usr/local/bin/beat", BEAT, "755")
            node.write("/etc/systemd/system/beat.service", "[Service]\nExecStart=/usr/local/bin/beat\n")
        on_each(self.cluster.nodes, self.prepare)

        self.cluster.start()
        self.cluster.configure(self.fencing + SERVICE)

    def prepare(self, node: Host) -> None:
        add_watchdog(node, f"SBD_WATCHDOG_TIMEOUT={TIMEOUT}")

    def active(self) -> Host:
        """Waits until both nodes can be fenced, and the witness would decide between them."""
        for node in self.cluster.nodes:
            self.cluster.wait_for_member(node)
            node.wait_for("crm --json cluster status | grep '\"in_trouble\":false' | grep -v 'not connected yet'")
            node.wait_for(f"{self.is_armed} && sync")

        active = locate(self.cluster, "beat")
        self.beats.wait_for(active, time.monotonic())
        return active

    def require_reset_before_takeover(self, fault: Callable[[Host], None]) -> None:
        active = self.active()
        began = time.monotonic()
        fault(active)
        injected = time.monotonic()

        takeover = self.beats.wait_for(peer(active), began)
        # A node that still ran would report in this time.
        self.beats.wait_for(peer(active), takeover + DETECTION)
        ended = self.beats.of(active, began)[-1]
        print(f"reset after {ended - injected:.1f} s, takeover after {takeover - injected:.1f} s")
        assert ended < takeover, "the service ran twice"
        assert ended - injected <= BOUND + DETECTION
        assert takeover - injected >= 2 * TIMEOUT

        active.crash()
        active.connect()
        rejoin(active)
        self.active()


class SharedDisk(WatchdogOnly):
    fencing = "property stonith-enabled=true stonith-timeout=60s\nprimitive disk stonith:external/disk op monitor interval=0\n"
    is_armed = "journalctl -b -u crm | grep 'watchdog is armed' && crm sbd list | grep $HOSTNAME"

    def prepare(self, node: Host) -> None:
        add_watchdog(node, f"SBD_DEVICE={DISK}")
        node.write("/usr/lib/stonith/plugins/external/disk", PLUGIN, "755")
        node.write("/etc/systemd/system/crm.service.d/disk.conf", f'[Service]\nExecStartPre=sh -c "{MAP_DISK}"\n')
        if node.number == 1:
            node.run(f"{MAP_DISK}; crm sbd -1 {TIMEOUT} -4 {2 * TIMEOUT} -d {DISK} create")


def hang(node: Host) -> None:
    """Stops the daemon and its supervisor."""
    node.run("kill -STOP $(pidof crm crmd)")


def disconnect_with_silent_disk(node: Host) -> None:
    node.run("dmsetup suspend --noflush --nolockfs sbd")
    node.disconnect()


def disconnect_with_broken_disk(node: Host) -> None:
    node.run(BREAK_DISK)
    node.disconnect()


@pytest.mark.parametrize("fault", [Host.disconnect, hang])
def test_without_a_disk(shared, fault) -> None:
    with shared.scene(WatchdogOnly, 3) as setup:
        setup.require_reset_before_takeover(fault)


@pytest.mark.parametrize("fault", [disconnect_with_silent_disk, hang, disconnect_with_broken_disk, Host.disconnect])
def test_with_a_disk(shared, fault) -> None:
    with shared.scene(SharedDisk, 3) as setup:
        setup.require_reset_before_takeover(fault)


def test_quorum_keeps_a_node_alive_whose_disk_fails(shared) -> None:
    with shared.scene(SharedDisk, 3) as setup:
        active = setup.active()
        began = time.monotonic()
        active.run(BREAK_DISK)

        # Longer than fencing would take.
        setup.beats.wait_for(active, time.monotonic() + 5 * TIMEOUT)
        assert setup.beats.of(peer(active), began) == []

        active.run(f"dmsetup load sbd {WORKING}; dmsetup resume sbd")
        assert setup.active() is active
