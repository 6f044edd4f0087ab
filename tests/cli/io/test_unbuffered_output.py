"""A command's output arrives whole under PYTHONUNBUFFERED, also if a signal interrupts a write."""

import array
import fcntl
import signal
import subprocess
import sys
import termios

import pytest

from tests.support.polling import wait_for

SIZE_BYTES = 1 << 20
PROGRAM = f"""
import signal, sys, typer
from cli.io import runner

stream = sys.argv.pop()
program = typer.Typer()
program.callback()(lambda: None)
program.command("write")(lambda: print("x" * {SIZE_BYTES}, file=getattr(sys, stream)))
signal.signal(signal.SIGUSR1, lambda *_: None)
runner.main(lambda _: program, runner.LiveRunner())
"""


def is_full(pipe):
    waiting = array.array("i", [0])
    fcntl.ioctl(pipe, termios.FIONREAD, waiting)
    return waiting[0] == fcntl.fcntl(pipe, fcntl.F_GETPIPE_SZ)


@pytest.mark.parametrize("stream", ["stdout", "stderr"])
def test_interrupted_write_is_finished(stream):
    command = [sys.executable, "-u", "-c", PROGRAM, "write", stream]
    with subprocess.Popen(command, **{stream: subprocess.PIPE}) as process:
        pipe = getattr(process, stream)
        wait_for(lambda: is_full(pipe), bool)
        process.send_signal(signal.SIGUSR1)

        size_bytes = len(pipe.read())

    assert size_bytes == SIZE_BYTES + 1
