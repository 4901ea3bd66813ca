"""The network of a scene. Its settings and faults outlast a reboot of a host."""
import fcntl
import struct

from lab import Lab

ALL_PACKETS = 'ip saddr 10.77.0.0/16'
SIOCGIFINDEX, SIOCBRADDIF, SIOCBRDELIF = 0x8933, 0x89A2, 0x89A3
IFREQ = struct.Struct('16si20x')


class Network:
    """Set `mtu` and `links` before the hosts boot. Link N is the subnet 10.77.N.0/24 on the same interface."""

    def __init__(self, lab: Lab) -> None:
        self.mtu = 1450
        self.links = 1
        self._lab = lab
        self._sides: list[list[str]] = []
        self._dropped = ''

    def address(self, host: str, link: int = 0) -> str:
        return str(self._lab.ip(host)).replace('10.77.0.', f'10.77.{link}.')

    def connect(self, host: str) -> None:
        """Configure a host that has just booted. It keeps its hardware address, so its peers' ARP caches stay valid."""
        self._lab.ns(host, 'ip', 'link', 'set', 'eth0', 'mtu', str(self.mtu), 'address', f'02:00:00:00:00:{host[1:]:0>2}')
        for link in range(1, self.links):
            self._lab.ns(host, 'ip', 'address', 'add', f'{self.address(host, link)}/24', 'dev', 'eth0')
        if self._sides:
            self._partition([host])
        if self._dropped:
            self._filter(host)

    def cut(self, sides: str) -> None:
        self._sides = [side.split(',') for side in sides.split('|')]
        self._partition(self._lab.nodes(up_only=True))

    def heal(self) -> None:
        self._sides = []
        self._lab.heal()

    def set_forwarding(self, host: str, forwards: bool) -> None:
        """Add a host's port to the bridge, or remove it. The link keeps its carrier. No program is started, so it is prompt."""
        with self._lab.open_socket('switch') as control:
            _, index = IFREQ.unpack(fcntl.ioctl(control, SIOCGIFINDEX, IFREQ.pack(f'p{host[1:]}'.encode(), 0)))
            fcntl.ioctl(control, SIOCBRADDIF if forwards else SIOCBRDELIF, IFREQ.pack(b'br0', index))

    def drop(self, match: str) -> None:
        self._dropped = match
        for host in self._lab.nodes(up_only=True):
            self._filter(host)

    def _partition(self, hosts: list[str]) -> None:
        self._lab.partition('|'.join(','.join(host for host in side if host in hosts) for side in self._sides))

    def _filter(self, host: str) -> None:
        rule = f'iifname eth0 {self._dropped} drop;' if self._dropped else ''
        # The priority puts the rule before the reassembly of fragments.
        text = f'flush ruleset\ntable ip referee {{ chain faults {{ type filter hook prerouting priority -450; {rule} }}; }}\n'
        self._lab.ns(host, 'nft', '-f', '-', input=text.encode())
