"""Plays scenes in parallel, each in a process of its own, and prints the totals."""
import multiprocessing
import multiprocessing.connection
import signal
import sys

INTERRUPTS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
CRASHED = 2


def accept_interrupts():
    for number in INTERRUPTS:
        signal.signal(number, signal.default_int_handler)


def ignore_interrupts():
    """Call this before taking a lab down."""
    for number in INTERRUPTS:
        signal.signal(number, signal.SIG_IGN)


def report(name, passed, details=()):
    """Print a verdict in one write, so that those of parallel scenes do not mix. Returns `passed`."""
    sys.stdout.write('\n     '.join([f'{"ok  " if passed else "FAIL"} {name}', *details]) + '\n')
    sys.stdout.flush()
    return passed


def run(names, judge, slots, size=lambda _: 1):
    """Call `judge(name)` for each scene. It returns a list with True or False for each of its verdicts.

    A scene occupies `size(name)` of the slots. Returns the exit status: 0, 1 if a verdict is False, or CRASHED.
    """
    context = multiprocessing.get_context('fork')
    results = context.SimpleQueue()

    def play(name):
        try:
            results.put(judge(name))
        except KeyboardInterrupt:
            sys.exit(130)

    accept_interrupts()
    waiting, started, verdicts = list(names), [], []
    try:
        while True:
            running = [process for process in started if process.is_alive()]
            while not results.empty():
                verdicts += results.get()
            if not running and not waiting:
                break
            free = slots - sum(size(process.name) for process in running)
            if name := next((name for name in waiting if size(name) <= free or not running), None):
                waiting.remove(name)
                process = context.Process(target=play, args=(name,), name=name)
                process.start()
                started.append(process)
            else:
                multiprocessing.connection.wait([process.sentinel for process in running], 1)
    except KeyboardInterrupt:
        return 130
    finally:
        ignore_interrupts()
        for process in started:
            process.terminate()
        for process in started:
            process.join()
    if crashed := [process.name for process in started if process.exitcode]:
        print(f'error: the referee crashed in {", ".join(crashed)}')
        return CRASHED
    print(f'{sum(verdicts)} passed, {verdicts.count(False)} failed')
    return 0 if all(verdicts) else 1
