"""A simulated BMC for each host: OpenIPMI's ipmi_sim, which the hosts reach with fence_ipmilan and ipmitool."""
import subprocess
from pathlib import Path

import lab as peers
from testbed import ENVIRONMENT, HERE, Host, Testbed, wait_for

PROGRAMS = 'ipmi_sim', 'ipmitool', 'fence_ipmilan'
# Seconds for each command.
LATENCY = 1
SLOW_IPMITOOL = 'ipmitool-slow'
USER, PASSWORD = 'admin', 'secret'
COMMANDS = """mc_setbmc 0x20
mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02 persist_sdr
sel_enable 0x20 1000 0x0a
mc_enable 0x20
"""


def port(host: Host) -> int:
    """All BMCs share the address of the lab's client."""
    return 6230 + host.number


def device(host: Host) -> str:
    """The agent and the parameters that fence a host. The simulator knows no cipher suite newer than 3."""
    return (f'stonith:fence_ipmilan params ip={peers.CLIENT} ipport={port(host)} username={USER} password={PASSWORD} '
            f'lanplus=1 cipher=3 ipmitool_path=/usr/sbin/{SLOW_IPMITOOL}')


def install(testbed: Testbed) -> list[str]:
    """Starts the BMCs, and returns each host's device. The hosts delay each command themselves, since ipmitool would
    repeat a request that the simulator answers late."""
    wrapper = testbed.programs / SLOW_IPMITOOL
    wrapper.write_text(f'#!/bin/sh\nsleep {LATENCY}\nexec ipmitool "$@"\n')
    wrapper.chmod(0o755)
    for host in testbed.hosts:
        start(host)
    return [device(host) for host in testbed.hosts]


def start(host: Host) -> None:
    testbed = host.testbed
    directory = testbed.directory / f'bmc-{host.name}'
    directory.mkdir()
    (directory / 'commands').write_text(COMMANDS)
    (directory / 'lan').write_text(f"""name "{host.name}"
set_working_mc 0x20
 startlan 1
  addr {peers.CLIENT} {port(host)}
  priv_limit admin
  allowed_auths_admin md5
  guid a123456789abcdefa123456789abcde{host.number}
 endlan
 chassis_control "sh {HERE}/chassis.sh {testbed.switch} {host.name}"
 user 2 true "{USER}" "{PASSWORD}" admin 10 md5
""")

    command = testbed.lab.nscmd('client', ['ipmi_sim', '-n', '-c', 'lan', '-f', 'commands', '-s', '.'])
    with (host.disk / 'log/bmc.log').open('w') as log:
        simulator = subprocess.Popen(command, cwd=directory, env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=log,
                                     stderr=log)
    testbed.cleanup.callback(simulator.wait)
    testbed.cleanup.callback(simulator.kill)

    sockets = Path(f'/proc/{testbed.lab.pid("client")}/net/udp')
    wait_for(f'the BMC of {host.name}', lambda: f':{port(host):04X} ' in sockets.read_text(), 30)
