"""Operates a lab for a program in another language. The lab is taken down at the end of the input.

A request is one line of JSON: [SUBJECT, METHOD, ARGUMENT...], where SUBJECT is "lab" or the name of a stack. The reply is
one line with the method's result. An error ends this program."""
import json
import os
import sys

import parallel
from lab import Lab
from stacks import STACKS


def main() -> None:
    parallel.accept_interrupts()
    lab = Lab(f'served-{os.getpid()}')
    subjects = {'lab': lab}
    try:
        for line in sys.stdin:
            subject, method, *arguments = json.loads(line)
            if subject not in subjects:
                subjects[subject] = STACKS[subject](lab)
            print(json.dumps(getattr(subjects[subject], method)(*arguments)), flush=True)
    except KeyboardInterrupt:
        sys.exit(130)
    finally:
        parallel.ignore_interrupts()
        lab.down()


if __name__ == '__main__':
    main()
