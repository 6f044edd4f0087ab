"""Append stdout and stderr to a file, then exec a program.

`python -m lab.containers.logged FILE -- agent --node ...`
"""

import os
import sys
from collections.abc import Sequence
from typing import NoReturn


def main(argv: Sequence[str]) -> NoReturn:
    file, _, *program = argv
    log = os.open(file, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
    for stream in (sys.stdout, sys.stderr):
        os.dup2(log, stream.fileno())
    os.execv(sys.executable, [sys.executable, "-m", *program])


if __name__ == "__main__":
    main(sys.argv[1:])
