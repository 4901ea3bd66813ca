"""Times the daily commands on a live pair, with few resources and with many: on the command line, at the prompt, in a
batch and through the HTTP API. The pair is a 'crm lab', so its agents are stand-ins."""
import argparse
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from environment import executable
from large import NAME, configuration, expect_running, lab

ON_NODE = Path(__file__).with_name('on_node.py')
PROVIDE_TERMINALS = 'mkdir -p /dev/pts && mount -t devpts -o ptmxmode=666 devpts /dev/pts && ln -sf pts/ptmx /dev/ptmx'


def measure(resources: int, samples: int) -> None:
    print(f'\n{resources} resources', flush=True)
    with tempfile.NamedTemporaryFile('w', suffix='.crm') as file:
        file.write(configuration(resources))
        file.flush()
        try:
            lab('load', file.name, '--nodes=2', '--token=10000', capture=True)
            expect_running(resources)
            lab('exec', 'node1', '--', 'sh', '-c', PROVIDE_TERMINALS)
            command = [str(executable()), 'lab', f'--name={NAME}', 'exec', 'node1', '--', 'python3', '-u', '-', str(samples)]
            if subprocess.run(command, input=ON_NODE.read_bytes(), check=False).returncode != 0:
                sys.exit(1)
        finally:
            lab('down', capture=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog='commands', description=__doc__)
    parser.add_argument('--resources', type=int, action='append', help='can be repeated; the default is 10 and 1000')
    parser.add_argument('--samples', type=int, default=3)
    options = parser.parse_args()
    for resources in options.resources or [10, 1000]:
        measure(resources, options.samples)


if __name__ == '__main__':
    main()
