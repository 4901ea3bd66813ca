"""The physical memory of a group of processes, as if no other process shared any of it."""
import os
from array import array
from collections.abc import Iterable, Iterator
from pathlib import Path

PAGE = os.sysconf('SC_PAGE_SIZE')
# The fields of an entry in /proc/PID/pagemap.
PRESENT, FRAME = 1 << 63, (1 << 55) - 1


def frames(pid: int) -> Iterator[int]:
    """The physical pages that a process has mapped."""
    with open(f'/proc/{pid}/pagemap', 'rb', buffering=0) as table:
        for line in Path(f'/proc/{pid}/maps').read_text().splitlines():
            addresses, *_, name = line.split()
            if name == '[vsyscall]':  # Outside the address space that the table covers.
                continue
            first, end = (int(address, 16) // PAGE for address in addresses.split('-'))
            entries = array('Q', os.pread(table.fileno(), 8 * (end - first), 8 * first))
            yield from (entry & FRAME for entry in entries if entry & PRESENT)


def mebibytes(pids: Iterable[int]) -> float:
    """Every page counts in full, and once. A process that has exited meanwhile counts as far as it was read."""
    pages: set[int] = set()
    for pid in pids:
        try:
            pages.update(frames(pid))
        except (FileNotFoundError, ProcessLookupError):
            continue
    if not any(pages):
        raise RuntimeError('the kernel shows no page frame numbers; that needs CAP_SYS_ADMIN outside a user namespace')
    return len(pages) * PAGE / 2**20
