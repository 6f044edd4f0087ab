"""Picks a program's output from the log of its VM's serial console."""

import re

BOOTED = b"\0hvlab-booted\0"
RESTORED = b"\0hvlab-restored\0"
"""The worker logs these when its guest boots, or continues from a saved state or a checkpoint."""

_STARTS = b"hvlab: the program starts\n"
_EXITED = re.compile(rb"hvlab: the program exited with status \d+( in a shutdown)?\n")
_PROMPT = re.compile(rb"[\w-]{1,64}:~# \x1b\[6n")


def program_output(log: bytes) -> str:
    """Return each run of the program, between the guest's lines on its start and its exit.

    A guest of 0.7.0 does not announce the start, so its boot messages remain.
    """
    runs: list[bytes] = []
    for number, boot in enumerate(log.replace(b"\r\n", b"\n").split(BOOTED)):
        before, *started = boot.split(_STARTS)
        if number and started:  # leave out the boot messages
            before = before.partition(RESTORED)[2]
        for run in (before, *(_STARTS + text for text in started)):
            runs += map(_until_exit, run.split(RESTORED))
    return b"".join(runs).decode(errors="replace")


def _until_exit(run: bytes) -> bytes:
    if b"\x1b[6n" in run:
        run = _PROMPT.sub(b"", run)
    if exited := _EXITED.search(run):
        return _with_newline(run[: exited.start()]) + exited[0]
    return _with_newline(run)


def _with_newline(text: bytes) -> bytes:
    return text if not text or text.endswith(b"\n") else text + b"\n"
