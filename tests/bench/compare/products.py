"""The software that runs on the hosts of a testbed, and keeps an address with a web server available."""
import os
import secrets
import shutil
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

import stacks
from testbed import ENVIRONMENT, NGINX_CONF, SERVICE, Failure, Host, Testbed, wait_for

# Shortens Pacemaker's first election, which is not measured. The property is removed afterwards.
FIRST_CIB = """<cib validate-with="pacemaker-3.5" admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config>
<cluster_property_set id="cib-bootstrap-options"><nvpair id="deadtime" name="dc-deadtime" value="3s"/>
</cluster_property_set></crm_config><nodes/><resources/><constraints/></configuration><status/></cib>
"""
CHECK = '/bin/true'
# The beginning of the addresses that move together with the service's.
OTHERS = '10.99.'
# The name of fence_bench when it stands for a slow BMC. crm recognizes a BMC by the name of its agent.
BMC_AGENT = 'fence_redfish'


@dataclass
class Stack:
    """Hosts without a cluster manager."""

    size: int

    fences = False
    # What must be installed, besides nginx.
    programs: ClassVar[tuple[str, ...]] = ()

    def install(self, testbed: Testbed, crm: Path) -> None:
        """Writes the files of all hosts."""
        self.testbed = testbed

    def start(self, host: Host) -> None:
        """Starts the daemons on a host that has just booted."""

    def form(self) -> None:
        """The first start."""
        for host in self.testbed.hosts:
            self.start(host)
        self.settle()

    def settle(self) -> None:
        """Waits until the running hosts are ready for the next failure."""

    def revive(self) -> None:
        """Boots the hosts that are off, and settles."""
        for host in self.testbed.hosts:
            if not host.is_on:
                host.power_on()
                self.start(host)
        self.settle()

    def await_devices(self) -> None:
        """Lets the fence devices finish the requests that follow the boot of a host."""

    def move(self, source: Host, target: Host) -> None:
        raise NotImplementedError


def install_crm(directory: Path, crm: Path) -> None:
    """A copy of the executable, which the hosts read from the disk as after a boot. The kernel would otherwise map
    the large pages that copying has left in its cache."""
    copy = shutil.copy(crm, directory / 'crm')
    subprocess.run([copy, 'links', directory], check=True, capture_output=True)
    with open(copy, 'rb') as file:
        os.fsync(file)
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def corosync_conf(testbed: Testbed, totem: str, log: str) -> str:
    """The lab's configuration, but with the default quorum for a pair."""
    return str(stacks.Stack(testbed.lab).configuration(totem, f'/var/log/{log}')).replace('\twait_for_all: 0\n', '')


def tolerance(token: int | None) -> str:
    """The lines for a token timeout that does not depend on the number of nodes."""
    return f' token: {token}\n token_coefficient: 0\n' if token else ''


def install_corosync(testbed: Testbed, token: int | None = None) -> None:
    key = secrets.token_hex(128)
    conf = corosync_conf(testbed, f' crypto_cipher: aes256\n crypto_hash: sha256\n{tolerance(token)}', 'corosync.log')
    for host in testbed.hosts:
        host.write('etc-corosync/corosync.conf', conf)
        host.write('etc-corosync/authkey', key, 0o400)


def start_corosync(host: Host) -> None:
    host.spawn('corosync -f')
    sockets = host.path('/proc/1/net/unix')
    wait_for(f'Corosync on {host.name}', lambda: '@votequorum' in sockets.read_text(), 30, 0.02)


@dataclass(frozen=True)
class Fencing:
    """The fence devices of a pair."""

    # Sets them up, and returns the agent and the parameters for each host.
    install: Callable[[Testbed], list[str]]
    # Seconds for the requests that follow the boot of a host, unless the devices answer at once.
    busy_seconds: float = 0
    # Of the first node's device.
    delay: str = '10s'
    operations: str = 'op monitor interval=1h'


def power_switch(testbed: Testbed) -> str:
    return f'stonith:fence_bench params switch={testbed.switch} pcmk_status_query=true'


def instant_switches(testbed: Testbed) -> list[str]:
    return [power_switch(testbed) for _ in testbed.hosts]


def slow_bmcs(latency: float, testbed: Testbed) -> list[str]:
    """The power switch under the name of a BMC's agent. It takes `latency` seconds for each request."""
    shutil.copy(testbed.programs / 'fence_bench', testbed.programs / BMC_AGENT)
    return [f'stonith:{BMC_AGENT} params switch={testbed.switch} latency={latency}' for _ in testbed.hosts]


INSTANT = Fencing(instant_switches)


@dataclass
class Cluster(Stack):
    """What crm and Pacemaker have in common: the configuration and the commands."""

    # In milliseconds, instead of the product's default.
    token: int | None = None
    # Adds a service for each node, and one to the group, which record their starts and stops in `journal`.
    recorded: bool = False
    # Gives each of two nodes a device from `fencing`, and keeps the service on this one.
    pair_home: int | None = None
    fencing: Fencing = INSTANT
    # The property stonith-action, unless the product's default applies.
    fence_action: str | None = 'off'

    fences = True
    provider = ''

    def install(self, testbed: Testbed, crm: Path) -> None:
        super().install(testbed, crm)
        self.host_devices = self.fencing.install(testbed)

    @property
    def journal(self) -> Path:
        return self.testbed.directory / 'journal'

    def recorded_services(self) -> str:
        agent = f'ocf:bench:Recorded params journal={self.journal} op monitor interval=10s timeout=20s'
        lines = [f'primitive app {agent}']
        for name in (host.name for host in self.testbed.hosts):
            lines += [f'primitive own-{name} {agent}', f'location on-{name} own-{name} 200: {name}']
        return '\n'.join(lines) + '\n'

    def resources(self) -> str:
        recorded, member = (self.recorded_services(), ' app') if self.recorded else ('', '')
        return f"""primitive address ocf:{self.provider}:IPaddr2 params ip={SERVICE} cidr_netmask=24 nic=eth0 \
op monitor interval=10s timeout=20s
primitive server ocf:{self.provider}:nginx params configfile={NGINX_CONF} op monitor interval=10s timeout=30s
{recorded}group web address server{member}
"""

    def devices(self) -> str:
        names = [host.name for host in self.testbed.hosts]
        if self.pair_home is None:
            return f'primitive power {power_switch(self.testbed)} pcmk_host_list="{" ".join(names)}"'

        first, second = self.host_devices
        operations = self.fencing.operations

        # A new cluster starts each device on the node that it fences, so a failover has to start that device elsewhere.
        # Without these constraints, only the first round would include the time of that start.
        homes = [f'\nlocation fence-{name}-home fence-{name} 1000: {name}' for name in names if self.fencing != INSTANT]
        return f"""primitive fence-{names[0]} {first} pcmk_host_list={names[0]} pcmk_delay_base={self.fencing.delay} {operations}
primitive fence-{names[1]} {second} pcmk_host_list={names[1]} {operations}
location home web 1000: {names[self.pair_home - 1]}{"".join(homes)}"""

    def form(self) -> None:
        super().form()
        first = self.testbed.hosts[0]
        action = f' stonith-action={self.fence_action}' if self.fence_action else ''
        first.write('log/bench.crm', f"""{self.resources()}
{self.devices()}
property stonith-enabled=true{action}
rsc_defaults resource-stickiness=100
""")
        first.run('crm -F configure load update /var/log/bench.crm')
        self.testbed.server()
        self.settle()

    def settle(self) -> None:
        wait_for('all running nodes to be online and idle', self.is_settled, pause=0.3)

    def await_devices(self) -> None:
        time.sleep(self.fencing.busy_seconds)

    def is_settled(self) -> bool:
        try:
            return bool(stacks.Stack(self.testbed.lab).settled())
        except RuntimeError:  # The host that was asked has just been fenced.
            return False

    def move(self, source: Host, target: Host) -> None:
        source.run(f'crm_resource --move --resource web --node {target.name}')


@dataclass
class Crm(Cluster):
    """crm on its own ring, with its built-in agents."""

    profile: str = 'default'

    provider = 'crm'

    def install(self, testbed: Testbed, crm: Path) -> None:
        super().install(testbed, crm)
        install_crm(testbed.programs, crm)
        key = secrets.token_hex(128)
        for host in testbed.hosts:
            host.write('etc-crm/cluster.conf', self.conf())
            host.write('etc-crm/authkey', key, 0o400)

    def conf(self) -> str:
        return corosync_conf(self.testbed, tolerance(self.token) or f' profile: {self.profile}\n', 'crm.log')

    def start(self, host: Host) -> None:
        host.spawn('crmd')


@dataclass
class CrmForAddress(Crm):
    """Does what keepalived does: it moves an address between web servers that always run."""

    # One check a second, which the address depends on.
    check: bool = False

    def resources(self) -> str:
        address = f"""primitive address ocf:crm:IPaddr2 params ip={SERVICE} cidr_netmask=24 nic=eth0 \
op monitor interval=10s
"""
        check = f"""primitive healthy ocf:crm:check params command={CHECK} interval=1s op monitor interval=10s
clone checks healthy
location on-healthy address rule -inf: not_defined healthy or healthy eq 0
"""
        return address + check if self.check else address

    def start(self, host: Host) -> None:
        host.run(f'nginx -c {NGINX_CONF}')
        super().start(host)


@dataclass
class CrmOnCorosync(Crm):
    """crm with Corosync as its engine."""

    programs = ('corosync',)

    def install(self, testbed: Testbed, crm: Path) -> None:
        super().install(testbed, crm)
        install_corosync(testbed)

    def conf(self) -> str:
        return corosync_conf(self.testbed, '', 'crm.log') + 'system {\n engine: corosync\n}\n'

    def start(self, host: Host) -> None:
        start_corosync(host)
        super().start(host)


@dataclass
class Pacemaker(Cluster):
    """Pacemaker and Corosync, with the agents of the package resource-agents."""

    provider = 'heartbeat'
    programs: ClassVar[tuple[str, ...]] = ('corosync', 'pacemakerd', 'crm',
                                           '/usr/lib/ocf/resource.d/heartbeat/nginx')

    def install(self, testbed: Testbed, crm: Path) -> None:
        super().install(testbed, crm)
        install_corosync(testbed, self.token)
        for host in testbed.hosts:
            host.write('var-lib-pacemaker/cib/cib.xml', FIRST_CIB, 0o600)
            shutil.chown(host.disk / 'var-lib-pacemaker/cib/cib.xml', 'hacluster', 'haclient')

    def start(self, host: Host) -> None:
        start_corosync(host)
        host.spawn('pacemakerd')

    def form(self) -> None:
        super().form()
        self.testbed.hosts[0].run('crm_attribute --type crm_config --name dc-deadtime --delete')
        self.settle()


@dataclass
class Agents(Stack):
    """No cluster: a shell on each host runs crm's agents, one after the other."""

    def install(self, testbed: Testbed, crm: Path) -> None:
        super().install(testbed, crm)
        install_crm(testbed.programs, crm)
        self.shells: dict[str, subprocess.Popen[str]] = {}

    def start(self, host: Host) -> None:
        parameters = {'ip': SERVICE, 'cidr_netmask': '24', 'nic': 'eth0', 'configfile': NGINX_CONF}
        environment = ENVIRONMENT | {f'OCF_RESKEY_{name}': value for name, value in parameters.items()}
        environment |= {'OCF_ROOT': '/usr/lib/ocf', 'OCF_RESOURCE_INSTANCE': 'web'}
        self.shells[host.name] = subprocess.Popen(host.command('sh'), env=environment, text=True, bufsize=1,
                                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def form(self) -> None:
        super().form()
        self.call(self.testbed.hosts[0], 'start', 'IPaddr2', 'nginx')

    def call(self, host: Host, action: str, *agents: str) -> None:
        shell = self.shells[host.name]
        assert shell.stdin and shell.stdout
        calls = ' && '.join(f'crm agent crm {agent} {action}' for agent in agents)
        shell.stdin.write(f'{{ {calls}; }} < /dev/null >> /var/log/agents.log 2>&1; echo $?\n')
        if shell.stdout.readline() != '0\n':
            raise Failure(f'{host.name}: "{calls}" failed')

    def move(self, source: Host, target: Host) -> None:
        self.call(source, 'stop', 'nginx', 'IPaddr2')
        self.call(target, 'start', 'IPaddr2', 'nginx')


@dataclass
class Keepalived(Stack):
    """A VRRP pair in front of web servers that always run. n1 has the higher priority, and preempts."""

    timing: str = ''
    check: bool = False
    # How many addresses move. With more than one, the instance also tracks the link `cable`, whose loss moves them.
    addresses: int = 1

    programs: ClassVar[tuple[str, ...]] = ('keepalived',)
    script = f' script {CHECK}\n interval 1\n'

    def install(self, testbed: Testbed, crm: Path) -> None:
        super().install(testbed, crm)
        script = f'vrrp_script healthy {{\n{self.script}}}\n' if self.check else ''
        track = ' track_script {\n  healthy\n }\n' if self.check else ''
        track += ' track_interface {\n  cable\n }\n' if self.addresses > 1 else ''
        # The client's address is the last to be added and announced.
        others = ''.join(f'  {OTHERS}{number // 250}.{number % 250 + 1}/32\n' for number in range(self.addresses - 1))
        for host in testbed.hosts:
            host.write('etc-keepalived/keepalived.conf',
                       f'{script}vrrp_instance VI_1 {{\n interface eth0\n virtual_router_id 51\n'
                       f' priority {200 - 50 * host.number}\n{self.timing}{track}'
                       f' virtual_ipaddress {{\n{others}  {SERVICE}/24\n }}\n}}\n')

    def form(self) -> None:
        for host in self.testbed.hosts if self.addresses > 1 else []:
            host.run('ip link add cable up type veth peer name plug && ip link set plug up')
        super().form()

    def move(self, source: Host, target: Host) -> None:
        source.run('ip link set plug down')

    def count(self, host: Host) -> int:
        """How many of the addresses a host has."""
        listing = host.ask('ip -4 address')
        return listing.count(f'inet {OTHERS}') + listing.count(f'inet {SERVICE}/')

    def start(self, host: Host) -> None:
        host.run(f'nginx -c {NGINX_CONF}')
        host.spawn('keepalived --dont-fork --log-console --vrrp')

    def settle(self) -> None:
        first, second = self.testbed.hosts
        if self.addresses > 1:
            first.run('ip link set plug up')
        wait_for('n1 to become master', lambda: self.testbed.fetch() == first.name and not self.count(second))


@dataclass
class Imported(Keepalived):
    """The same pair after `crm import --apply`."""

    profile: str = 'default'

    programs = ()

    def install(self, testbed: Testbed, crm: Path) -> None:
        super().install(testbed, crm)
        install_crm(testbed.programs, crm)
        key = secrets.token_hex(128)
        for host in testbed.hosts:
            host.write('etc-crm/authkey', key, 0o400)

    def start(self, host: Host) -> None:
        host.run(f'nginx -c {NGINX_CONF}')
        if (host.disk / 'etc-crm/cluster.conf').exists():
            host.run('crm cluster start')
        else:
            nodes = ' '.join(f'{peer.name}={peer.address}' for peer in self.testbed.hosts)
            host.run(f"crm import /etc/keepalived/keepalived.conf --apply --nodes '{nodes}' --profile {self.profile}")

    def settle(self) -> None:
        super().settle()
        wait_for('both nodes to be online', lambda: 'Online: [ n1 n2 ]' in self.testbed.hosts[1].ask('crm_mon -1'))
