"""The cluster stacks that run on the lab's hosts: crm, or Corosync with Pacemaker."""
import os
import signal
import subprocess
import xml.etree.ElementTree as ET
from pathlib import Path

from lab import proc, proc_link, send_signal, start_time, wait_for

STOP_TIMEOUT = 600


class Stack:
    """What both stacks share. `procs` lists the daemons that were started."""

    def __init__(self, lab):
        self.lab, self.procs = lab, []

    def configuration(self, totem, logfile):
        nodes = self.lab.nodes()
        token = f'\ttoken: {self.lab.token}\n' if self.lab.token else ''
        two_node = '\ttwo_node: 1\n\twait_for_all: 0\n' if len(nodes) == 2 else ''
        entries = ''.join(f'\tnode {{\n\t\tname: {node}\n\t\tnodeid: {self.lab.hosts[node]["id"]}\n'
                          f'\t\tring0_addr: {self.lab.ip(node)}\n\t}}\n' for node in nodes)
        return (f'totem {{\n\tversion: 2\n\tcluster_name: lab\n{totem}{token}}}\n'
                f'logging {{\n\tto_logfile: yes\n\tlogfile: {logfile}\n\tto_syslog: no\n\ttimestamp: hires\n}}\n'
                f'quorum {{\n\tprovider: corosync_votequorum\n{two_node}}}\nnodelist {{\n{entries}}}\n')

    def program(self, name):
        return name

    def terminate(self, pids):
        """Send SIGTERM to each process in turn, and wait for it. A later one may have exited with an earlier one."""
        for pid, start in [(pid, start_time(pid)) for pid in pids]:
            record = {'pid': pid, 'start': start}
            if self.lab.alive(record):
                send_signal(pid, signal.SIGTERM)
            if not wait_for(lambda record=record: not self.lab.alive(record), STOP_TIMEOUT):
                raise RuntimeError(f'{proc(pid, "comm").strip()} still runs {STOP_TIMEOUT} s after SIGTERM')
        for process in self.procs:
            process.poll()

    def query(self, node, name, *arguments):
        """The output of a command, or '' if it hangs, as crm_mon may while a cluster forms."""
        try:
            return self.lab.exec(node or self.lab.nodes(True)[0], self.program(name), *arguments, check=False, timeout=15).stdout
        except subprocess.TimeoutExpired:
            return ''

    def mon(self, node=None):
        try:
            return ET.fromstring(self.query(node, 'crm_mon', '-1', '--output-as=xml'))
        except ET.ParseError:
            return ET.Element('unknown')

    def dc(self, node=None):
        found = self.mon(node).find('.//current_dc[@present="true"]')
        return None if found is None else found.get('name')

    def settled(self, node=None, want=None):
        """Whether exactly the wanted nodes (by default all that are up) are online, and the coordinator is idle."""
        status = self.mon(node)
        dc = status.find('.//current_dc[@present="true"][@with_quorum="true"]')
        online = {found.get('name') for found in status.findall('./nodes/node[@online="true"][@pending="false"]')}
        if dc is None or online != set(want or self.lab.nodes(True)):
            return False
        return 'S_IDLE' in self.query(node, 'crmadmin', '-S', dc.get('name'))


class Peers(Stack):
    """The machine's Corosync and Pacemaker."""

    def prepare(self):
        text = self.configuration('\ttransport: knet\n\tcrypto_cipher: none\n\tcrypto_hash: none\n', '/var/log/corosync/corosync.log')
        for node in self.lab.nodes():
            Path(self.lab.disk(node, 'etc-corosync/corosync.conf')).write_text(text)

    def start(self, node, pacemaker=True):
        self.procs.append(self.lab.spawn(node, 'corosync', '-f', log='/var/log/corosync/stderr.log'))
        if pacemaker:
            wait_for(lambda: '@cmap' in proc(self.lab.pid(node), 'net/unix'), 10)
            env = {'PCMK_logfile': '/var/log/pacemaker/pacemaker.log', 'PCMK_logfacility': 'none'}
            self.procs.append(self.lab.spawn(node, 'pacemakerd', '-f', log='/var/log/pacemaker/stderr.log', env=env))

    def stop(self, node):
        for name in 'pacemakerd', 'corosync':
            self.terminate([pid for pid in self.lab.pids(node) if proc(pid, 'comm').strip() == name])


class Crm(Stack):
    """The executable that $CRM_BIN names."""

    def __init__(self, lab):
        super().__init__(lab)
        self.binary = os.path.realpath(os.environ['CRM_BIN'])

    def program(self, name):
        return f'{self.lab.dir}/bin/{name}'

    def prepare(self):
        for name in 'crmd', 'crm_mon', 'crmadmin':
            os.symlink(self.binary, self.program(name))
        text, key = self.configuration('', '/var/log/crm.log'), os.urandom(256)
        for node in self.lab.nodes():
            directory = Path(self.lab.disk(node, 'etc-crm'))
            (directory / 'cluster.conf').write_text(text)
            (directory / 'authkey').write_bytes(key)
            (directory / 'authkey').chmod(0o400)

    def start(self, node, pacemaker=True):
        """One daemon replaces both programs, so `pacemaker` has no effect."""
        self.procs.append(self.lab.spawn(node, self.program('crmd'), log='/var/log/crmd.stderr'))

    def stop(self, node):
        self.terminate([pid for pid in self.lab.pids(node) if proc_link(pid, 'exe') == self.binary])


STACKS = {'peers': Peers, 'crm': Crm}
