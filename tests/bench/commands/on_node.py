"""Runs on a node of the lab, and prints the median time of each command. The argument is the number of samples."""
import json
import os
import pty
import statistics
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable

# Together, the commands of each list leave the cluster as it was.
COMMANDS = [
    'status', 'status full', 'why r1', 'lint', 'verify', 'metrics', 'incident', 'simulate node-loss node2', 'assess',
    'configure show', 'configure history', 'history events', 'resource status', 'resource locate r1', 'resource scores',
    'node show', 'cluster status', 'cluster health', 'ra list ocf', 'help status',
    'resource meta r5 set priority 1', 'resource meta r5 delete priority', 'resource stop r5', 'resource start r5',
    'resource restart r5', 'resource move g1 node2', 'resource clear g1', 'resource cleanup r5', 'maintenance on',
    'maintenance off', 'node standby node2', 'node online node2', 'configure primitive new ocf:crm:Dummy',
    'configure delete --force new',
]
REQUESTS = [
    ('GET', 'overview', None), ('GET', 'summary', None), ('GET', 'resources', None), ('GET', 'resources/r1', None),
    ('GET', 'nodes/node1', None), ('GET', 'configuration', None), ('GET', 'events', None), ('GET', 'incidents', None),
    ('GET', 'availability', None), ('GET', 'revisions', None), ('POST', 'assessments', {}),
    ('POST', 'actions/preview', {'action': 'stop', 'target': 'r5'}),
    ('PATCH', 'configuration/resources/r5', {'meta': {'priority': '1'}}),
    ('PATCH', 'configuration/resources/r5', {'meta': {'priority': None}}),
]
# These report the cluster's weaknesses with the exit status 1.
VERDICTS = {'lint', 'assess', 'cluster health'}
ADDRESS = '127.0.0.1:7631'
PROMPT = b'crm('


def crm(*words: str, text: str = '') -> subprocess.CompletedProcess[str]:
    return subprocess.run(['crm', *words], input=text, capture_output=True, text=True, check=False)


def expect_success(command: str, result: subprocess.CompletedProcess[str]) -> None:
    if result.returncode != 0 and not (command in VERDICTS and result.stdout):
        sys.exit(f'error: {command} exited with {result.returncode}: {result.stderr}')


def on_command_line(command: str) -> None:
    expect_success(command, crm('--yes', *command.split()))


def in_batch(command: str) -> None:
    expect_success(command, crm('--yes', '-f', '-', text=f'{command}\n'))


class Prompt:
    """An interactive shell on a terminal."""

    def __init__(self) -> None:
        self.terminal, shell_end = pty.openpty()
        environment = os.environ | {'TERM': 'dumb', 'PAGER': 'cat'}
        self.shell = subprocess.Popen(['crm', '--yes'], stdin=shell_end, stdout=shell_end, stderr=shell_end, env=environment)
        os.close(shell_end)
        self.await_prompt()

    def await_prompt(self) -> bytes:
        output = b''
        while PROMPT not in output.rpartition(b'\n')[2]:
            output += os.read(self.terminal, 1 << 20)
        return output

    def run(self, command: str) -> None:
        lines = [command]
        if command.startswith(('configure primitive', 'configure delete')):
            lines = ['configure', command.removeprefix('configure '), 'commit', 'up']

        for line in lines:
            os.write(self.terminal, f'{line}\n'.encode())
            output = self.await_prompt()
            if b'\nerror:' in output and command not in VERDICTS:
                sys.exit(f'error: at the prompt: {output.decode()}')


def milliseconds(run: Callable[..., None], *arguments: object) -> float:
    expect_success('cluster wait', crm('cluster', 'wait'))
    start = time.monotonic()
    run(*arguments)
    return 1000 * (time.monotonic() - start)


def medians(rounds: list[list[float]]) -> list[float]:
    return [statistics.median(times) for times in zip(*rounds, strict=True)]


def time_commands(samples: int) -> None:
    prompt = Prompt()
    columns = []
    for interface in on_command_line, prompt.run, in_batch:
        columns.append(medians([[milliseconds(interface, command) for command in COMMANDS] for _ in range(samples)]))
        print(f'{len(columns)} of 3 interfaces', file=sys.stderr)
    prompt.shell.terminate()

    print(f'{"ms":40}{"line":>8}{"prompt":>8}{"batch":>8}')
    for command, *times in zip(COMMANDS, *columns, strict=True):
        print(f'{command:40}' + ''.join(f'{value:8.0f}' for value in times))


def send(token: str, method: str, path: str, body: object) -> None:
    headers = {'Authorization': f'Bearer {token}', 'Content-Type': 'application/json'}
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(urllib.request.Request(f'http://{ADDRESS}/api/v1/{path}', data, headers, method=method)) as answer:
        answer.read()


def time_requests(samples: int) -> None:
    with subprocess.Popen(['crm', 'web', '--no-tls', '--listen', ADDRESS], stderr=subprocess.PIPE) as server:
        try:
            while not (token := crm('web', 'token', 'create', 'benchmark', '--user', 'root').stdout.strip()):
                if server.poll() is not None:
                    sys.exit(f'error: crm web has exited: {server.communicate()[1].decode()}')
            rounds = [[milliseconds(send, token, *request) for request in REQUESTS] for _ in range(samples)]
        finally:
            server.terminate()

    for (method, path, _), value in zip(REQUESTS, medians(rounds), strict=True):
        print(f'{method + " " + path:40}{value:8.0f}')


if __name__ == '__main__':
    time_commands(int(sys.argv[1]))
    time_requests(int(sys.argv[1]))
    print(f'load: {os.getloadavg()[0]:.1f}')
