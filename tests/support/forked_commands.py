"""Runs `hvlab` in a process of its own, which the test run's fork server starts.

A new interpreter spends a second on imports, and the live tests run hundreds of commands.
"""

import contextlib
import os
import subprocess
import sys
import tempfile

from protocol.client.io.batch import HVLAB
from protocol.io.packages import ROOT, child_environment
from protocol.io.processes import kill_group, start_child
from tests.support.failure_logs import keep_home

TIMEOUT_S = 240.0


def run_hvlab(*args, env=os.environ, **options):
    if "down" in args and "HVLAB_HOME" in env:
        keep_home(env["HVLAB_HOME"])
    return run_module("lab", *args, env=env, **options)


def run_module(module, *args, env=os.environ, cwd=ROOT, text=""):
    """As `subprocess.run` of `python -m` with captured text, and `text` as its input."""
    argv = [sys.executable, "-m", module, *map(str, args)]
    with contextlib.ExitStack() as opened:
        stdin, stdout, stderr = (
            opened.enter_context(tempfile.TemporaryFile("w+")) for _ in range(3)
        )
        stdin.write(text)
        stdin.seek(0)
        child = start_child(
            argv,
            child_environment(env),
            stdin=stdin.fileno(),
            stdout=stdout.fileno(),
            stderr=stderr.fileno(),
            folder=cwd,
        )
        try:
            code = child.wait(TIMEOUT_S)
        except subprocess.TimeoutExpired:
            raise subprocess.TimeoutExpired(argv, TIMEOUT_S, _read(stdout), _read(stderr)) from None
        finally:
            kill_group(child)
            child.wait()
        return subprocess.CompletedProcess(argv, code, _read(stdout), _read(stderr))


def _read(file):
    file.seek(0)
    return file.read()


@contextlib.contextmanager
def talk_to_hvlab(*args, env, cwd):
    """Yield the input and the output of `hvlab ARGS`. Then end its input, and wait for it."""
    their_input, our_input = os.pipe()
    our_output, their_output = os.pipe()
    with tempfile.TemporaryFile("w+") as stderr, os.fdopen(our_output) as stdout:
        with os.fdopen(their_input), os.fdopen(their_output, "w"):
            child = start_child(
                [*HVLAB, *args],
                child_environment(env),
                stdin=their_input,
                stdout=their_output,
                stderr=stderr.fileno(),
                folder=cwd,
            )
        try:
            with os.fdopen(our_input, "w") as stdin:
                yield stdin, stdout
        finally:
            child.wait()
            sys.stderr.write(_read(stderr))
