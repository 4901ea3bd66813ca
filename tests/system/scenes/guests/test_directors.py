"""IPVS directors that lose their real servers, and two stacks on a pair whose kernels have only one sync daemon of each kind."""

import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import pairwise

from lab import GUEST_DEADLINE, Client, GuestLab, Host, on_each, wait_until
from lab.guide import outlasting_wait
from services.stacks import Ipvs, RealServer
from services.steps import expect, form_pair, peer

NAT_VIP = f"{GuestLab.network}.101"
GATEWAY = f"{GuestLab.replication_network}.101"
NAT_SERVER = f"{GuestLab.replication_network}.24"
DEAD_SERVER = f"{GuestLab.replication_network}.29"
CONNECTIONS = 8
# More than twice the time after which a director's fault moves the service.
OBSERVED_SECONDS = 40

# Keeps its connections busy until its input ends, and then uses each once more. A reset makes it fail.
CLIENT = """
import http.client, select, sys
connections = [http.client.HTTPConnection(sys.argv[1], timeout=300) for _ in range(int(sys.argv[2]))]
for connection in connections:
    connection.connect()
    connection.auto_open = 0
is_last = False
while not is_last:
    is_last = bool(select.select([sys.stdin], [], [], 0.5)[0])
    for connection in connections:
        connection.request("GET", "/")
        assert connection.getresponse().read().startswith(b"web")
"""


def require_daemons(node: Host, expected: str) -> None:
    node.wait_for(f"echo daemons: $(ipvsadm -L --daemon | cut -d' ' -f1 | sort) | tee /dev/stderr | grep -x 'daemons: *{expected}'")


def move(address: str, node: Host) -> None:
    node.run(outlasting_wait(f"crm -F -w resource move {address} {node}"))


@contextmanager
def surviving_connections(lab: GuestLab, service: str, backup: Host) -> Iterator[None]:
    """Opens connections and waits until the backup has learned them. They must still work after the block."""
    client = lab.spawn_client([sys.executable, "-c", CLIENT, service, str(CONNECTIONS)], stdin=subprocess.PIPE)
    backup.wait_for(f"[ $(ipvsadm -Lnc | grep -c 'ESTABLISHED .* {service} ') -ge {CONNECTIONS} ]", GUEST_DEADLINE)

    yield

    client.communicate(timeout=GUEST_DEADLINE)
    assert client.returncode == 0


def add_nat_stack(lab: GuestLab, node: Host) -> None:
    """Its port is no well-known one, its servers are in another network, and one of them does not exist."""
    server = RealServer(lab, 4)
    lab.control("net", "ip", "link", "set", "web4", "master", "br2")
    server.run(f"ip address flush dev eth0; ip address add {NAT_SERVER}/24 dev eth0")

    values = f"id=two directors=all ip={NAT_VIP} port=8080 real='{NAT_SERVER}:80 {DEAD_SERVER}:80' forward=masq gateway={GATEWAY}"
    output = node.run(f"crm -y script run vip-ipvs {values} 2>&1")
    server.run(next(line for line in output.splitlines() if "ip route" in line))

    node.wait_for(f"crm lvs | grep '{DEAD_SERVER}:80 *down'")
    node.wait_for("crm --json status | grep real-server-down")


def drain(node: Host) -> None:
    """On a node whose director has been demoted, and which the scheduler therefore does not reload."""
    shared = f"{GuestLab.network}.21"
    node.run(f"crm -w lvs out {shared}; crm lvs | grep '{shared}:80 *out'")

    # The second director gets the server while only the first has it out.
    batch = f"resource param two-director set real {shared}:80\nlvs in {shared}\nlvs\n"
    output = node.run("crm -w -f -", batch)
    assert f"{shared} is in" in output and " out  " not in output

    node.run("crm -w resource maintenance lvs-directors on")
    expect(node, f"crm -w lvs out {GuestLab.network}.22", "has not applied", 1)
    node.run("crm -w resource maintenance lvs-directors off")


def test_two_stacks_keep_their_connections_and_sync_daemons(guests: GuestLab) -> None:
    """One stack is the guide's, and the other uses NAT."""
    first, second = guests.hosts
    stack = Ipvs(form_pair(guests, unused="mariadb"))
    stack.set_up()
    add_nat_stack(guests, first)

    move("lvs-ip", first)
    move("two-ip", second)
    on_each(guests.hosts, lambda host: require_daemons(host, "backup master"))
    with surviving_connections(guests, f"{stack.address}:80", second):
        move("lvs-ip", second)
    require_daemons(first, "backup")
    require_daemons(second, "master")
    with surviving_connections(guests, f"{NAT_VIP}:8080", first):
        move("two-ip", first)

    drain(first)

    first.run("crm -w resource param lvs-director set scheduler mistyped")
    first.wait_for("crm status | grep 'would not survive.*kernel refuses'")
    first.run("crm -w resource param lvs-director set scheduler wrr")

    first.run("crm -w configure delete --force two-ip two-director two-gateway")
    require_daemons(first, "backup")
    require_daemons(second, "master")
    second.run("ipvsadm --stop-daemon master")
    require_daemons(second, "master")

    stack.follow("Add a port")
    on_each(guests.hosts, lambda host: host.wait_for(f"crm lvs | grep '{guests.network}.21:8080 *down'"))
    stack.follow("Remove the stack")
    for host in guests.hosts:
        require_daemons(host, "")
        assert host.run(f"ipvsadm --save -n; ip -o address show to {stack.address}/31") == ""
    first.run("! crm configure show | grep -E 'lvs-|two-'")
    assert guests.power_log() == []


def lose_all_servers(stack: Ipvs, client: Client) -> None:
    """Neither the outage nor its end may take the address from the active director."""
    active = stack.active()
    active.run("ip -4 monitor address > /run/changes 2>&1 < /dev/null &")

    for server in stack.real_servers:
        server.run("ip link set eth0 down")
    for node in stack.nodes:
        active.wait_for(f"crm status | grep 'on {node}.*no-real-server'", GUEST_DEADLINE)
    time.sleep(OBSERVED_SECONDS)

    for server in stack.real_servers:
        server.run("ip link set eth0 up")
    client.wait_until_served()
    active.wait_for("crm cluster health", GUEST_DEADLINE)

    assert stack.holder() is active
    assert stack.address not in active.run("cat /run/changes")


def cut_off_active_director(stack: Ipvs, client: Client) -> None:
    active = stack.active()
    client.wait_until_served()
    first = len(client.times()) - 1

    stack.lab.drop_arriving(active, [f"ether saddr {server.run('ip -brief link show eth0').split()[2]}" for server in stack.real_servers])
    wait_until("the other director has the address", lambda: stack.is_held_by(peer(active)), GUEST_DEADLINE)
    client.wait_until_served()
    outage = max(later - earlier for earlier, later in pairwise(client.times()[first:]))
    print(f"The client was not served for {outage:.1f} s.")

    # The former director is a standby again without a cleanup.
    stack.lab.drop_arriving(active, [])
    active.wait_for("crm cluster health", GUEST_DEADLINE)
    assert stack.holder() is peer(active)


def test_only_a_director_that_alone_has_no_real_server_is_replaced(guests: GuestLab) -> None:
    stack = Ipvs(form_pair(guests, unused="mariadb"))
    client = stack.start()
    client.wait_until_served()
    guests.hosts[0].wait_for("crm cluster health", GUEST_DEADLINE)

    lose_all_servers(stack, client)
    cut_off_active_director(stack, client)
    assert guests.power_log() == []
