"""Shares scenes among processes, each of which keeps its clusters running."""
import argparse
import multiprocessing
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TypeVar

import parallel
from cluster import Cluster

Item = TypeVar('Item')


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument('--bin', type=executable, metavar='PATH', required=True, help='the executable to judge')
    parser.add_argument('--jobs', type=int, metavar='N', default=4, help='play so many scenes side by side (%(default)s)')
    parser.add_argument('--patience', type=float, metavar='SECONDS', default=40, help='limit of each wait (%(default)s)')
    parser.add_argument('--keep', type=Path, metavar='DIR', help='keep the logs and calls of the last plays of each scene there')


def executable(path: str) -> str:
    if not os.access(path, os.X_OK):
        raise argparse.ArgumentTypeError(f'{path}: no such program')
    return os.path.realpath(path)


def run(items: Sequence[Item], judge: Callable[[Item, Cluster, Cluster], list[bool]], opt: argparse.Namespace) -> int:
    """Calls `judge(item, pacemaker, crm)` for each item, and prints the totals of its verdicts. Returns the exit status."""
    os.environ['CRM_BIN'] = opt.bin
    taken = multiprocessing.get_context('fork').Value('i', 0)

    def work(_: str) -> list[bool]:
        pacemaker, crm = Cluster('', opt.patience, opt.keep), Cluster(opt.bin, opt.patience, opt.keep)
        verdicts: list[bool] = []
        try:
            while True:
                with taken.get_lock():
                    index, taken.value = taken.value, taken.value + 1
                if index >= len(items):
                    return verdicts
                verdicts += judge(items[index], pacemaker, crm)
        finally:
            parallel.ignore_interrupts()
            pacemaker.close()
            crm.close()

    return int(parallel.run([f'worker {number + 1}' for number in range(min(opt.jobs, len(items)))], work, opt.jobs))
