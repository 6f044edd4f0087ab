"""Runs `hvlab shell` in a process of its own, so that a test can inject faults meanwhile."""

import asyncio
import contextlib
import json
import os
import signal
from collections.abc import Sequence
from io import FileIO

from hvlab._shared import ERRORS, HVLAB, child_environment, in_thread, start_child, timeouts
from hvlab.errors import Inconclusive, Refused, is_expected
from hvlab.remoting import ScriptResult, script_result

__tracebackhide__ = is_expected

TRANSCRIPT_BYTES_MAX = 2**20


async def run_hvlab(
    words: Sequence[str], within_s: float, noun: str, transcript: bytearray | None = None
) -> tuple[int, bytes, bytes]:
    """Run `hvlab WORDS`, and return its exit code, stdout and stderr.

    On timeout or cancellation, kill it and its children. `noun` names it in the error. `transcript`
    gets the end of stderr as it comes, and a script then writes all its streams there too.
    """
    env = child_environment() | ({} if transcript is None else {"HVLAB_ECHO": "1"})
    out = bytearray()
    err = bytearray() if transcript is None else transcript
    with contextlib.ExitStack() as opened:
        with contextlib.ExitStack() as theirs:
            our_stdout, stdout = _open_pipe(opened, theirs)
            our_stderr, stderr = _open_pipe(opened, theirs)
            stdin = theirs.enter_context(FileIO(os.devnull)).fileno()
            child = start_child([*HVLAB, *words], env, stdin=stdin, stdout=stdout, stderr=stderr)
        try:
            async with timeouts.timeout(within_s), asyncio.TaskGroup() as readers:
                bytes_max = None if transcript is None else TRANSCRIPT_BYTES_MAX
                readers.create_task(_collect(our_stderr, err, bytes_max))
                await _collect(our_stdout, out)
                code = await in_thread(child.wait)
        except BaseException as exc:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)
            child.wait()
            err.extend(our_stderr.read() or b"")
            if isinstance(exc, TimeoutError):
                raise Inconclusive(f"the {noun} was stopped after {within_s:g} s") from None
            raise
    return code, bytes(out), bytes(err)


def _open_pipe(ours: contextlib.ExitStack, theirs: contextlib.ExitStack) -> tuple[FileIO, int]:
    """Return a pipe's ends, which the two stacks close. Reading does not block."""
    reader, writer = os.pipe()
    theirs.callback(os.close, writer)
    os.set_blocking(reader, False)
    return ours.enter_context(FileIO(reader)), writer


async def _collect(pipe: FileIO, data: bytearray, bytes_max: int | None = None) -> None:
    """Add all that comes through the pipe to `data`, and keep only the last `bytes_max`."""
    loop = asyncio.get_running_loop()
    readable = asyncio.Event()
    loop.add_reader(pipe, readable.set)
    try:
        while True:
            await readable.wait()
            readable.clear()
            chunk: bytes | None = pipe.read(2**16)
            if chunk == b"":
                return
            data.extend(chunk or b"")  # None: spurious wake-up
            if bytes_max is not None:
                del data[:-bytes_max]
    finally:
        loop.remove_reader(pipe)


async def run_shell(words: Sequence[str], within_s: float, transcript: bytearray) -> ScriptResult:
    """Run `hvlab shell --json WORDS`."""
    code, out, err = await run_hvlab(("shell", "--json", *words), within_s, "script", transcript)
    with contextlib.suppress(ValueError):
        match json.loads(out):
            case {"error": {"code": str(error_code), "message": str(message)}}:
                raise ERRORS.get(code, Refused)(message, error_code)
            case {"output": _} as answer:
                return script_result(answer, code, err.decode(errors="replace"))
    text = (err or out).decode(errors="replace").strip()[-500:]
    raise Inconclusive(f"hvlab shell exited with code {code} and no result: {text}")
