"""Runs `hvlab` for the host, and interrupts it when standard input ends.

`python -m lab.containers.forwarded COLUMNS ARG...`, where COLUMNS is 0 without a terminal.
"""

import os
import signal
import subprocess
import sys
import threading


def _interrupt_at_end_of_input(process: "subprocess.Popen[bytes]") -> None:
    os.read(sys.stdin.fileno(), 1)
    process.send_signal(signal.SIGINT)


def main() -> int:
    columns, *args = sys.argv[1:]
    if int(columns):
        os.environ["COLUMNS"] = columns
    signal.signal(signal.SIGINT, signal.default_int_handler)  # if ignored, the child would too
    argv = [sys.executable, "-m", "lab", *args]
    with subprocess.Popen(argv, stdin=subprocess.DEVNULL) as process:
        threading.Thread(target=_interrupt_at_end_of_input, args=(process,), daemon=True).start()
        return process.wait()


if __name__ == "__main__":
    sys.exit(main())
