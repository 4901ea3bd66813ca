"""The software that runs on the hosts of a lab, and keeps an address with a web server available."""
import secrets
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar
from xml.etree import ElementTree

from lab import ENVIRONMENT, NGINX_CONF, Failure, Host, Lab, wait_for

# Shortens Pacemaker's first election, which is not measured. The property is removed afterwards.
FIRST_CIB = """<cib validate-with="pacemaker-3.5" admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config>
<cluster_property_set id="cib-bootstrap-options"><nvpair id="deadtime" name="dc-deadtime" value="3s"/>
</cluster_property_set></crm_config><nodes/><resources/><constraints/></configuration><status/></cib>
"""
CHECK = '/bin/true'


@dataclass
class Stack:
    """Hosts without a cluster manager."""

    size: int

    fences = False
    # What must be installed, besides nginx.
    programs: ClassVar[tuple[str, ...]] = ()

    def install(self, lab: Lab, crm: Path) -> None:
        """Writes the files of all hosts."""
        self.lab = lab

    def start(self, host: Host) -> None:
        """Starts the daemons on a host that has just booted."""

    def form(self) -> None:
        """The first start."""
        for host in self.lab.hosts:
            self.start(host)
        self.settle()

    def settle(self) -> None:
        """Waits until all hosts are ready for the next failure."""

    def move(self, source: Host, target: Host) -> None:
        raise NotImplementedError


def install_crm(directory: Path, crm: Path) -> None:
    """A copy of the executable, so that its pages are not shared with processes outside the lab."""
    (directory / 'bin').mkdir()
    copy = shutil.copy(crm, directory / 'bin/crm')
    subprocess.run([copy, 'links', directory / 'bin'], check=True, capture_output=True)


def link_crm(host: Host) -> None:
    own = host.disk / 'bin'
    host.path('/run/bin').symlink_to(own if own.exists() else host.lab.directory / 'bin')


def corosync_conf(lab: Lab, totem: str) -> str:
    nodes = ''.join(f' node {{\n  name: {host.name}\n  nodeid: {host.number}\n  ring0_addr: {host.address}\n }}\n'
                    for host in lab.hosts)
    return (f'totem {{\n version: 2\n cluster_name: bench\n{totem}}}\n'
            f'quorum {{\n provider: corosync_votequorum\n two_node: {int(len(lab.hosts) == 2)}\n}}\n'
            f'nodelist {{\n{nodes}}}\n')


def install_corosync(lab: Lab) -> None:
    key = secrets.token_hex(128)
    conf = corosync_conf(lab, ' crypto_cipher: aes256\n crypto_hash: sha256\n')
    for host in lab.hosts:
        host.write('etc/corosync/corosync.conf', conf + 'logging {\n to_syslog: no\n to_stderr: yes\n}\n')
        host.write('etc/corosync/authkey', key, 0o400)


def start_corosync(host: Host) -> None:
    host.spawn('corosync -f')
    sockets = Path(f'/proc/{host.pid}/net/unix')
    wait_for(f'Corosync on {host.name}', lambda: '@votequorum' in sockets.read_text(), 30, 0.02)


@dataclass
class Cluster(Stack):
    """What crm and Pacemaker have in common: the configuration and the commands."""

    fences = True
    provider = ''

    def resources(self) -> str:
        lab = self.lab
        return f"""primitive address ocf:{self.provider}:IPaddr2 params ip={lab.service} cidr_netmask=24 nic=eth0 \
op monitor interval=10s timeout=20s
primitive server ocf:{self.provider}:nginx params configfile={NGINX_CONF} op monitor interval=10s timeout=30s
group web address server
"""

    def form(self) -> None:
        super().form()
        first = self.lab.hosts[0]
        names = ' '.join(host.name for host in self.lab.hosts)
        first.write('var/log/bench.crm', f"""{self.resources()}
primitive power stonith:fence_bench params switch={self.lab.switch} pcmk_host_list="{names}"
property stonith-enabled=true stonith-action=off
rsc_defaults resource-stickiness=100
""")
        first.run('crm -F configure load update /var/log/bench.crm')
        self.lab.server()
        self.settle()

    def settle(self) -> None:
        wait_for('all nodes to be online and idle', self.is_settled, pause=0.3)

    def is_settled(self) -> bool:
        host = self.lab.hosts[0]
        try:
            status = ElementTree.fromstring(host.ask('crm_mon -1 --output-as=xml'))
        except ElementTree.ParseError:
            return False
        online = status.findall('nodes/node[@online="true"][@pending="false"][@unclean="false"]')
        coordinator = status.find('summary/current_dc[@present="true"]')
        if len(online) < self.size or coordinator is None:
            return False
        return 'S_IDLE' in host.ask(f'crmadmin -S {coordinator.get("name")} 2>&1')

    def move(self, source: Host, target: Host) -> None:
        source.run(f'crm_resource --move --resource web --node {target.name}')


@dataclass
class Crm(Cluster):
    """crm on its own ring, with its built-in agents."""

    profile: str = 'default'
    # Every host has its own copy of the executable, as real machines do.
    unshared: bool = False

    provider = 'crm'

    def install(self, lab: Lab, crm: Path) -> None:
        super().install(lab, crm)
        for directory in [host.disk for host in lab.hosts] if self.unshared else [lab.directory]:
            install_crm(directory, crm)
        key = secrets.token_hex(128)
        for host in lab.hosts:
            host.write('etc/crm/cluster.conf', self.conf())
            host.write('etc/crm/authkey', key, 0o400)

    def conf(self) -> str:
        return corosync_conf(self.lab, f' profile: {self.profile}\n')

    def start(self, host: Host) -> None:
        link_crm(host)
        host.spawn('crmd')


@dataclass
class CrmForAddress(Crm):
    """Does what keepalived does: it moves an address between web servers that always run."""

    # One check a second, which the address depends on.
    check: bool = False

    def resources(self) -> str:
        address = f"""primitive address ocf:crm:IPaddr2 params ip={self.lab.service} cidr_netmask=24 nic=eth0 \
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

    def install(self, lab: Lab, crm: Path) -> None:
        super().install(lab, crm)
        install_corosync(lab)

    def conf(self) -> str:
        return corosync_conf(self.lab, '') + 'system {\n engine: corosync\n}\n'

    def start(self, host: Host) -> None:
        start_corosync(host)
        super().start(host)


@dataclass
class Pacemaker(Cluster):
    """Pacemaker and Corosync with their default timeouts, and the agents of the package resource-agents."""

    provider = 'heartbeat'
    programs = ('corosync', 'pacemakerd', 'crm', '/usr/lib/ocf/resource.d/heartbeat/nginx')

    def install(self, lab: Lab, crm: Path) -> None:
        super().install(lab, crm)
        install_corosync(lab)
        for host in lab.hosts:
            host.write('var/lib/pacemaker/cib/cib.xml', FIRST_CIB, 0o600)

    def start(self, host: Host) -> None:
        host.run('cd /var/lib/pacemaker && mkdir -p blackbox cores pengine /var/log/pacemaker /var/log/crmsh && '
                 'chown -R hacluster:haclient . /var/log/pacemaker')
        start_corosync(host)
        host.spawn('pacemakerd')

    def form(self) -> None:
        super().form()
        self.lab.hosts[0].run('crm_attribute --type crm_config --name dc-deadtime --delete')
        self.settle()


@dataclass
class Agents(Stack):
    """No cluster: a shell on each host runs crm's agents, one after the other."""

    def install(self, lab: Lab, crm: Path) -> None:
        super().install(lab, crm)
        install_crm(lab.directory, crm)
        self.shells: dict[str, subprocess.Popen[str]] = {}

    def start(self, host: Host) -> None:
        link_crm(host)
        parameters = {'ip': self.lab.service, 'cidr_netmask': '24', 'nic': 'eth0', 'configfile': NGINX_CONF}
        environment = ENVIRONMENT | {f'OCF_RESKEY_{name}': value for name, value in parameters.items()}
        environment |= {'OCF_ROOT': '/usr/lib/ocf', 'OCF_RESOURCE_INSTANCE': 'web'}
        self.shells[host.name] = subprocess.Popen(host.command('sh'), env=environment, text=True, bufsize=1,
                                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def form(self) -> None:
        super().form()
        self.call(self.lab.hosts[0], 'start', 'IPaddr2', 'nginx')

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

    programs: ClassVar[tuple[str, ...]] = ('keepalived',)

    def install(self, lab: Lab, crm: Path) -> None:
        super().install(lab, crm)
        script = f'vrrp_script healthy {{\n script {CHECK}\n interval 1\n}}\n' if self.check else ''
        track = ' track_script {\n  healthy\n }\n' if self.check else ''
        for host in lab.hosts:
            host.write('etc/keepalived/keepalived.conf',
                       f'{script}vrrp_instance VI_1 {{\n interface eth0\n virtual_router_id 51\n'
                       f' priority {200 - 50 * host.number}\n{self.timing}{track}'
                       f' virtual_ipaddress {{\n  {lab.service}/24\n }}\n}}\n')

    def start(self, host: Host) -> None:
        host.run(f'nginx -c {NGINX_CONF}')
        host.spawn('keepalived --dont-fork --log-console --vrrp')

    def settle(self) -> None:
        def holds(host: Host) -> bool:
            return f' {self.lab.service}/' in host.ask('ip -4 address')

        first, second = self.lab.hosts
        wait_for('n1 to become master', lambda: self.lab.fetch() == first.name and not holds(second))


@dataclass
class Imported(Keepalived):
    """The same pair after `crm import --apply`."""

    profile: str = 'default'

    programs = ()

    def install(self, lab: Lab, crm: Path) -> None:
        super().install(lab, crm)
        install_crm(lab.directory, crm)
        key = secrets.token_hex(128)
        for host in lab.hosts:
            host.write('etc/crm/authkey', key, 0o400)

    def start(self, host: Host) -> None:
        link_crm(host)
        host.run(f'nginx -c {NGINX_CONF}')
        if (host.disk / 'etc/crm/cluster.conf').exists():
            host.run('crm cluster start')
        else:
            nodes = ' '.join(f'{peer.name}={peer.address}' for peer in self.lab.hosts)
            host.run(f"crm import /etc/keepalived/keepalived.conf --apply --nodes '{nodes}' --profile {self.profile}")

    def settle(self) -> None:
        super().settle()
        wait_for('both nodes to be online', lambda: 'Online: [ n1 n2 ]' in self.lab.hosts[1].ask('crm_mon -1'))
