"""Measures crm beside Pacemaker and keepalived, and updates docs/benchmarks.md and its chart.

Run it as root. The hosts are those of the peers lab. On Debian it needs:

    apt-get install --no-install-recommends python3 gcc libc6-dev iproute2 nginx keepalived \\
        corosync pacemaker pacemaker-cli-utils crmsh resource-agents fence-agents ipmitool openipmi curl bc iputils-arping

The exit status is 1 if a benchmark could not be completed. A missed goal is only reported."""
import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[1]))

from environment import REPOSITORY, executable

# isort: split
import parallel
import report
from rows import COROSYNC_TOKEN, ROWS, Row, Run
from testbed import ENVIRONMENT, HERE, Failure

PAGE = REPOSITORY / 'docs/benchmarks.md'
CHART = REPOSITORY / 'docs/images/benchmarks.svg'
RESULTS = HERE / 'results.json'


def parse() -> argparse.Namespace:
    listing = 'benchmarks:\n' + ''.join(f'  {row.name:18}{row.title}\n' for row in ROWS)
    parser = argparse.ArgumentParser(prog='cargo xtask bench compare', description=__doc__, epilog=listing,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('rows', nargs='*', metavar='benchmark', help='default: all; the others keep their results')
    parser.add_argument('--rounds', type=int, help='default: 1 to 7, depending on the benchmark, or 200 interruptions')
    parser.add_argument('--seed', type=int, default=1, help='of the interruptions (%(default)s)')
    parser.add_argument('--clusters', type=int, default=4, metavar='N',
                        help='of each product, which share the interruptions (%(default)s)')
    parser.add_argument('--corosync-token', type=int, default=COROSYNC_TOKEN, metavar='MS',
                        help="Pacemaker's tolerance in power-loss, hang, cut-off and interruptions (%(default)s)")
    parser.add_argument('--without', action='append', default=[], help='leave this out; may be repeated',
                        choices=['pacemaker', 'keepalived', 'corosync-engine'])
    parser.add_argument('--print', action='store_true', help='only print the tables, and change no file')
    options = parser.parse_intermixed_args()
    for name in set(options.rows) - {row.name for row in ROWS}:
        parser.error(f'there is no benchmark "{name}"; --help lists them')
    for name in 'rounds', 'clusters', 'corosync_token':
        if (value := getattr(options, name)) is not None and value < 1:
            parser.error(f'--{name.replace("_", "-")} must be at least 1')
    if options.corosync_token != COROSYNC_TOKEN and not options.print:
        parser.error(f'--corosync-token needs --print: the published results are for {COROSYNC_TOKEN} ms')
    if os.geteuid():
        parser.error('creating the hosts needs root')
    return options


def versions(crm: Path) -> str:
    found = []
    for name, program, option in (('crm', str(crm), '--version'), ('Pacemaker', 'pacemakerd', '--version'),
                                  ('Corosync', 'corosync', '-v'), ('keepalived', 'keepalived', '--version')):
        if shutil.which(program, path=ENVIRONMENT['PATH']):
            output = subprocess.run([program, option], env=ENVIRONMENT, check=False, capture_output=True, text=True)
            version = re.search(r'\d+(\.\d+)+', output.stdout + output.stderr)
            found.append(f'{name} {version[0] if version else "(unknown version)"}')
    return ', '.join(found)


def machine() -> str:
    model = re.search(r'model name\s*: (.*)', Path('/proc/cpuinfo').read_text())
    kernel = '.'.join(os.uname().release.split('.')[:2])
    return f'{len(os.sched_getaffinity(0))} cores of {model[1] if model else os.uname().machine}, Linux {kernel}'


def measure(row: Row, run: Run) -> report.Result:
    print(f'{row.name}: {row.title} ({row.unit})', file=sys.stderr)
    before = os.getloadavg()[0]
    samples = {name: [round(value, 4) for value in values] for name, values in row.measure(run).items()}
    ours_first = dict(sorted(samples.items(), key=lambda item: not item[0].startswith('crm')))
    return {'samples': ours_first, 'date': time.strftime('%Y-%m-%d', time.gmtime()), 'machine': machine(),
            'versions': versions(run.crm), 'load': [round(before, 1), round(os.getloadavg()[0], 1)]}


def save(new: report.Results) -> None:
    results: report.Results = (json.loads(RESULTS.read_text()) if RESULTS.exists() else {}) | new
    PAGE.write_text(report.page(PAGE.read_text(), results))
    CHART.write_text(report.chart(results))
    rows = ',\n'.join(f' "{row.name}": {json.dumps(result)}' for row, result in report.measured(results))
    RESULTS.write_text(f'{{\n{rows}\n}}\n')


def main() -> int:
    options, crm = parse(), executable()
    parallel.accept_interrupts()
    work = Path(tempfile.mkdtemp(prefix='crm-bench-', dir='/var/tmp'))
    results: report.Results = {}
    failed = []
    for row in ROWS:
        if options.rows and row.name not in options.rows:
            continue
        run = Run(crm, work, options.rounds or row.rounds, options.without, options.corosync_token, options.seed,
                  options.clusters)
        try:
            results[row.name] = measure(row, run)
        except (Failure, OSError, RuntimeError, subprocess.CalledProcessError) as error:
            print(f'error: {row.name}: {error}', file=sys.stderr)
            failed.append(row.name)
        except KeyboardInterrupt:
            shutil.rmtree(work)
            return 130
        else:
            if not options.print:
                save(results)
    if results:
        print(report.tables(results), report.goals(results), sep='\n', end='')
    if failed:
        print(f'Not measured: {", ".join(failed)}. The logs of the hosts are in {work}.', file=sys.stderr)
        return 1
    shutil.rmtree(work)
    return 0


if __name__ == '__main__':
    sys.exit(main())
