"""Usage: starter.py COUNT PARALLEL COMMAND...

Prints a line, and waits for the end of its input. Then runs an agent for each of the resources alone0, alone1, ..."""
import os
import sys


def main() -> int:
    count, parallel, command = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3:]
    environments = [dict(os.environb) | {b'OCF_RESOURCE_INSTANCE': b'alone%d' % number} for number in range(count)]
    print('ready', flush=True)
    sys.stdin.read()
    statuses = []
    for number, environment in enumerate(environments):
        if number >= parallel:
            statuses.append(os.wait()[1])
        os.posix_spawn(command[0], command, environment)
    statuses += [os.wait()[1] for _ in range(count - len(statuses))]
    return int(any(statuses))


if __name__ == '__main__':
    sys.exit(main())
