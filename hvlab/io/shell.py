"""Runs `hvlab shell` in a process of its own, so that a test can inject faults meanwhile."""

import asyncio
import contextlib
import json
import os
import signal
import sys
from collections.abc import Sequence

from hvlab._paths import child_environment
from hvlab.errors import Inconclusive, Refused
from hvlab.io.command import ERRORS
from hvlab.remoting import ScriptResult, script_result


async def run_hvlab(words: Sequence[str], within_s: float, noun: str) -> tuple[int, bytes, bytes]:
    """Run `hvlab WORDS`, and return its exit code, stdout and stderr.

    On timeout or cancellation, kill it and its children. `noun` names it in the error.
    """
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "lab", *words),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        env=child_environment(),
        start_new_session=True,
    )
    try:
        async with asyncio.timeout(within_s):
            out, err = await process.communicate()
    except BaseException as exc:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        await process.communicate()
        if isinstance(exc, TimeoutError):
            raise Inconclusive(f"the {noun} was stopped after {within_s:g} s") from None
        raise
    return await process.wait(), out, err


async def run_shell(words: Sequence[str], within_s: float) -> ScriptResult:
    """Run `hvlab shell --json WORDS`."""
    code, out, err = await run_hvlab(("shell", "--json", *words), within_s, "script")
    with contextlib.suppress(ValueError):
        match json.loads(out):
            case {"error": {"code": str(error_code), "message": str(message)}}:
                raise ERRORS.get(code, Refused)(message, error_code)
            case {"output": _} as answer:
                return script_result(answer, code)
    text = (err or out).decode(errors="replace").strip()[-500:]
    raise Inconclusive(f"hvlab shell exited with code {code} and no result: {text}")
