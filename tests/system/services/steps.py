"""Steps that the scenes and benchmarks on guests have in common."""

from collections.abc import Callable
from xml.etree import ElementTree

from lab import (
    GUEST_DEADLINE,
    INSTANT_OUTLET,
    Cluster,
    Crm,
    Fencing,
    Host,
    Lab,
    Layout,
    on_each,
    wait_until,
)


def disable_units(lab: Lab, units: str = "mariadb nginx") -> None:
    """Debian's packages have started these servers."""
    on_each(lab.hosts, lambda host: host.run(f"systemctl disable --now {units}"))


def form_pair(lab: Lab, unused: str = "mariadb nginx") -> Cluster:
    """Makes the first two hosts a cluster with the fence device 'power'."""
    disable_units(lab, unused)
    cluster = Crm(lab, Layout(2, Fencing.SHARED))
    cluster.form()
    return cluster


def form_for_benchmark(cluster: Cluster, device_parameters: str = "pcmk_status_query=true") -> None:
    """Leaves the manager's defaults, and fences without any delay."""
    for node in cluster.nodes:
        node.set_outlet(INSTANT_OUTLET)
    cluster.install()
    cluster.start()

    names = ",".join(node.name for node in cluster.nodes)
    cluster.configure(f"primitive power stonith:fence_hosts params pcmk_host_list={names} {device_parameters}\n")


def add_watchdog(node: Host, settings: str) -> None:
    """Loads softdog now and at every boot. The settings are those of /etc/default/sbd."""
    # User-mode Linux has a watchdog of its own, and only ends if softdog makes it panic.
    node.write("/etc/modprobe.d/softdog.conf", "options softdog soft_panic=1\n")
    device = node.run("echo softdog >> /etc/modules; modprobe softdog; ls /dev/watchdog[0-9] | tail -n 1")
    node.write("/etc/default/sbd", f"SBD_WATCHDOG_DEV={device}\n{settings}\n")


def peer(node: Host) -> Host:
    first, second = node.lab.hosts[:2]
    return second if node is first else first


def expect(node: Host, command: str, words: str, status: int = 0) -> None:
    result = node.attempt(command)
    print(f"{node}# {command}\n{result.output}")
    assert result.status == status, f"'{command}' exited with {result.status}:\n{result.output}"
    assert words in result.output, f"'{command}' has not printed '{words}':\n{result.output}"


def wait_for_output(where: Host | Lab, command: str, expected: str) -> None:
    """Repeats a command on a host, or as a client of a lab, until it prints exactly these words."""
    output = ""

    def matches() -> bool:
        nonlocal output
        result = where.attempt(command) if isinstance(where, Host) else where.client(f"export no_proxy='*'; {command}")
        output = result.output
        return result.status == 0 and result.stdout.split() == expected.split()

    try:
        wait_until(f"'{command}' prints '{expected}'", matches, GUEST_DEADLINE)
    except AssertionError as error:
        raise AssertionError(f"{error}; its last output:\n{output}") from None


def idle_status(node: Host) -> ElementTree.Element:
    return ElementTree.fromstring(node.run(f"crm cluster wait {GUEST_DEADLINE} >&2; crm_mon -1 --output-as=xml"))


def require_no_failures(node: Host) -> None:
    """Waits until the cluster is idle."""
    failures = [failure.attrib for failure in idle_status(node).iter("failure")]
    assert not failures, f"failed operations: {failures}"


def locate(cluster: Cluster, resource: str) -> Host:
    """Waits until a primitive runs in an idle cluster, and returns its only node."""
    path = f".//resource[@id='{resource}']/node"
    [place] = wait_until(f"{resource} runs", lambda: idle_status(cluster.nodes[0]).findall(path))
    return next(node for node in cluster.nodes if node.name == place.get("name"))


def evacuate(cluster: Cluster, resource: str) -> Host:
    """Moves a resource with a standby that ends afterwards, and returns its new node."""
    source = locate(cluster, resource)
    source.run("crm node standby")
    assert locate(cluster, resource) is peer(source), f"{resource} has not left {source}"

    source.run("crm node online")
    require_no_failures(source)
    return peer(source)


def recover_from(node: Host, fault: str, resource: str) -> None:
    """Runs a command whose effect a monitor must notice, and cleans up after the recovery."""
    node.run(fault)
    node.wait_for(f"crm_mon -1 --output-as=xml | grep '<failure op_key=\"{resource}[_:]'")
    failed = {failure.get("task") for failure in idle_status(node).iter("failure")}
    # A dead instance cannot be demoted.
    assert failed <= {"monitor", "demote"}, f"the recovery has failed: {failed}"

    node.run("crm resource cleanup")
    require_no_failures(node)


def provoke_fencing(node: Host, fault: Callable[[Host], None]) -> None:
    """Waits until the node has been fenced because of a fault. It stays off."""
    earlier = len(node.lab.power_log())
    node.broken_marker.touch()
    fault(node)
    wait_until(f"{node} is fenced", lambda: any(f" on {node}," in line for line in node.lab.power_log()[earlier:]), GUEST_DEADLINE)


def lose_power(node: Host) -> None:
    provoke_fencing(node, Host.crash)


def rejoin(node: Host) -> None:
    node.power_on()
    node.wait_for(f"crm_node --partition | grep -w {peer(node)} && crm cluster wait_for_startup", GUEST_DEADLINE)
