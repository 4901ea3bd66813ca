"""The forwarding methods of lvs.md, each with a power loss of the director. The scenes keep the page's order.

The real servers are network namespaces in a third guest, because this machine's kernel may lack IPIP.
"""

import shlex
from contextlib import closing
from functools import partial
from http.client import HTTPConnection

import pytest
from lab import GUEST_DEADLINE, GuestLab, Host, wait_until
from services.stacks import Ipvs
from services.steps import (
    form_pair,
    locate,
    lose_power,
    peer,
    recover_from,
    rejoin,
    require_no_failures,
    wait_for_output,
)

BY_WEIGHT = "4 web1 2 web2 2 web3"
CREATE_SERVERS = f"""modprobe -a macvlan ipip
for number in 1 2 3; do
    web=web$number
    ip netns add $web
    ip link add lan link eth1 netns $web type macvlan mode bridge
    printf '%s\\n' 'link set lo up' 'link set lan up' "address add {GuestLab.network}.2$number/24 dev lan" | ip -n $web -batch -
    echo "pid /run/$web.pid; events {{}}
        http {{ access_log off; keepalive_timeout 900; server {{ listen 80; return 200 '$web\\n'; }} }}" > /srv/$web.conf
done"""
START_SERVER = "nginx -c /srv/$(ip netns identify).conf < /dev/null > /dev/null 2>&1"


def run_in_namespace(host: Host, name: str, command: str) -> str:
    return host.run(f"nsenter --net=/run/netns/{name} sh -ec {shlex.quote(command)}")


def set_up(lab: GuestLab) -> Ipvs:
    stack = Ipvs(form_pair(lab, unused="mariadb"))
    lab.hosts[2].run(CREATE_SERVERS)
    stack.guide.web = [partial(run_in_namespace, lab.hosts[2], name) for name in ("web1", "web2", "web3")]
    stack.run("web", START_SERVER)

    stack.run("both", "echo sorry > /var/www/html/index.html; sed -i /::/d /etc/nginx/sites-available/default; systemctl restart nginx")
    stack.follow("The short way", "The real servers", "Look at it")
    return stack


@pytest.fixture
def stack(shared):
    with shared.scene(set_up, 3) as stack:
        yield stack


def require_distribution(stack: Ipvs, expected: str) -> None:
    wait_for_output(stack.lab, f"for i in $(seq 8); do curl -sm5 {stack.address}; done | sort | uniq -c", expected)


def replies_pass_the_director(stack: Ipvs) -> bool:
    director = stack.active()

    def packets() -> list[str]:
        """Incoming and outgoing. The kernel adds them up every two seconds."""
        return director.run("ipvsadm -ln --stats | awk '/^TCP/ { print $4, $5 }'").split()

    for _ in range(2):
        before = packets()
        require_distribution(stack, BY_WEIGHT)
        wait_until("packets are counted", lambda before=before: packets() != before)
    return packets()[1] != "0"


def get(connection: HTTPConnection) -> bytes:
    connection.request("GET", "/")
    return connection.getresponse().read()


def fail_over(stack: Ipvs) -> None:
    """New connections must be answered again, and an open one must continue."""
    active = stack.active()
    active.run("sync")

    with closing(HTTPConnection(stack.address, timeout=GUEST_DEADLINE)) as connection:
        connection.auto_open = 0
        stack.lab.inside(connection.connect)
        server = get(connection)
        port = connection.sock.getsockname()[1]
        peer(active).wait_for(f"grep ' {port:04X} .*ESTABLISHED' /proc/net/ip_vs_conn")

        lose_power(active)
        wait_for_output(stack.lab, f"curl -sm2 {stack.address} | cut -c -3", "web")
        assert get(connection) == server

    rejoin(active)
    assert locate(stack.cluster, "lvs-ip") is peer(active)
    require_no_failures(active)


def test_dead_servers_leave_and_return(stack: Ipvs) -> None:
    servers = stack.lab.hosts[2]
    servers.run("kill $(cat /run/web1.pid)")
    require_distribution(stack, "4 web2 4 web3")

    servers.run("kill $(cat /run/web2.pid /run/web3.pid)")
    require_distribution(stack, "8 sorry")

    stack.run("web", START_SERVER)
    require_distribution(stack, BY_WEIGHT)


def test_a_killed_director_is_restarted(stack: Ipvs) -> None:
    recover_from(stack.active(), "kill -KILL $(cat /run/crm/lvs/lvs-director.pid)", "lvs-director")
    require_distribution(stack, BY_WEIGHT)


def test_a_drain_waits_for_an_open_connection(stack: Ipvs) -> None:
    standby = peer(stack.active())

    with closing(HTTPConnection(stack.address, timeout=GUEST_DEADLINE)) as connection:
        stack.lab.inside(connection.connect)
        server = get(connection).decode().strip()
        standby.run(f"echo {GuestLab.network}.2{server[-1]} {server} >> /etc/hosts")

        standby.run(f"(crm lvs out {server} --wait; echo status $?) > /run/drain 2>&1 < /dev/null &")
        standby.wait_for("grep 'waiting for the open connections' /run/drain")
        assert get(connection).decode().strip() == server
        standby.run("! grep status /run/drain")

    standby.wait_for("grep 'status 0' /run/drain")
    standby.run(f"crm -w lvs in {server}")


def test_direct_routing(stack: Ipvs) -> None:
    assert not replies_pass_the_director(stack)
    stack.follow("Try it")
    fail_over(stack)


def test_persistence(stack: Ipvs) -> None:
    def server_of(client: str) -> str:
        return stack.run("client", f"curl -sm9 --interface {client} {stack.address}")

    stack.follow("Keep a client with its server")
    clients = [f"{GuestLab.network}.{number}" for number in range(2, 6)]
    for client in clients:
        stack.run("client", f"ip address add {client}/24 dev br1")
    before = {client: server_of(client) for client in clients}

    fail_over(stack)
    # In another order, so that the scheduler alone would choose other servers.
    assert {client: server_of(client) for client in reversed(clients)} == before
    stack.run("node1", "crm -w resource param lvs-director delete persistent")


def test_tunnel(stack: Ipvs) -> None:
    stack.follow("A tunnel instead of direct routing")
    assert not replies_pass_the_director(stack)
    stack.run("web", "grep 'tunl0: *[1-9]' /proc/net/dev")
    fail_over(stack)


def test_nat(stack: Ipvs) -> None:
    stack.follow("NAT instead of direct routing")
    assert replies_pass_the_director(stack)
    fail_over(stack)
