"""Picks a program's output from the log of its VM's serial console."""

import re

BOOTED = b"\0hvlab-booted\0"
RESTORED = b"\0hvlab-restored\0"
"""The worker logs these when its guest boots, or continues from a saved state or a checkpoint."""

NEW_TEST = b"\0hvlab-new-test\0"
"""A reset between tests logs this, while the VM is off."""

_STARTS = b"hvlab: the program starts\n"
_EXITED = re.compile(rb"hvlab: the program exited with status \d+( in a shutdown| in a fault)?\n")
_PROMPT = re.compile(rb"[\w-]{1,64}:[~/]# \x1b\[6n")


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


def whole_console(log: bytes) -> bytes:
    """Return the log as text for people, with a line in place of each mark."""
    marks = {BOOTED: "the guest boots", RESTORED: "the guest is restored", NEW_TEST: "a new test"}
    for mark, meaning in marks.items():
        log = log.replace(mark, f"\n---- {meaning}\n".encode())
    return _PROMPT.sub(b"", log.replace(b"\r\n", b"\n"))


def _until_exit(run: bytes) -> bytes:
    if b"\x1b[6n" in run:
        run = _PROMPT.sub(b"", run)
    if exited := _EXITED.search(run):
        return _with_newline(run[: exited.start()]) + exited[0]
    return _with_newline(run)


def _with_newline(text: bytes) -> bytes:
    return text if not text or text.endswith(b"\n") else text + b"\n"
