"""Runs a scenario, a chaos run or an experiment in the console's container of a Compose lab.

There, the lab's processes and folder are at hand as on any other fabric, so the same code observes
and judges. The host reads the input files and writes the reports, and needs no privileges.
"""

import asyncio
import contextlib
import secrets
import shutil
import subprocess
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TypeVar, cast

from lab.common.errors import LabError, StartFailed
from lab.containers import remote_worker
from lab.containers.compose_file import CONSOLE
from lab.containers.remote_messages import PartialResult, Reply, decode_reply, encode
from lab.containers.temporary_lab import TemporaryLab
from lab.net.compose.docker import run_command, succeeds
from lab.net.fabric.layout import COMPOSE, Fabric
from lab.process.home import Home
from lab.process.interrupts import uninterrupted
from lab.topology.topology import Topology
from protocol.client.io.site import Site
from protocol.version import VERSION

REPLY_BYTES_MAX = 1 << 28
CLEAN_UP_TIMEOUT_S = 120.0

Result = TypeVar("Result")
Note = Callable[[str], None]
Report = Callable[[str | PartialResult], None]
Work = Callable[[Home, Report], Awaitable[Result]]
"""It must be picklable, such as a `partial`. In a new lab, it calls `running_cluster` once."""


async def run_on_fabric(
    work: Work[Result],
    topology: Topology,
    fabric: Fabric,
    home: Home,
    note: Note,
    on_partial_result: Callable[[PartialResult], None] = lambda _result: None,
) -> Result:
    """Do the work in this process or, on the compose fabric, in new containers."""
    kept_logs = home.failed_logs(topology.name)
    logs_inside = remote_worker.HOME.failed_logs(topology.name)

    def report(progress: str | PartialResult) -> None:
        if isinstance(progress, PartialResult):
            on_partial_result(progress)
        else:
            note(progress.replace(str(logs_inside), str(kept_logs)))

    if fabric.name != COMPOSE:
        return await work(home, report)
    fabric.allocate(topology, home)
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(home.reserved(topology.name))
        lab = TemporaryLab(topology, folder, project=f"hvlab-run-{secrets.token_hex(4)}")
        folder.mkdir(mode=0o700)
        stack.callback(home.remove, topology.name)
        home.make_private_dir(kept_logs.parent)
        try:
            container = await _in_thread(lambda: _start(lab, folder, kept_logs))
            try:
                return await run_at(Site(container=container), work, report, clean_up_s=0)
            finally:  # the folder exists only if the work has kept its logs
                source = f"{container}:{logs_inside}/."
                await _in_thread(lambda: succeeds("docker", "cp", source, str(kept_logs)))
        finally:
            with uninterrupted():
                await _in_thread(lab.remove)


def _start(lab: TemporaryLab, folder: Path, kept_logs: Path) -> str:
    """Return the console's container."""
    console = lab.services[CONSOLE]
    console["command"] = [remote_worker.__name__, "idle"]
    console["environment"][remote_worker.IDLE_VARIABLE] = "1"
    del console["healthcheck"]
    # The work needs the lab's record complete. Without the console's socket, none waits for VMs.
    console["depends_on"] = {
        name: {"condition": "service_healthy"} for name in console["depends_on"]
    }
    try:
        lab.start()
    except LabError as error:
        lab.save_logs()
        shutil.copytree(folder / "logs", kept_logs, dirs_exist_ok=True)
        raise StartFailed(f"{error} (logs: {kept_logs})") from error
    return lab.container(CONSOLE)


async def run_at(
    site: Site, work: Work[Result], report: Report, *, clean_up_s: float = CLEAN_UP_TIMEOUT_S
) -> Result:
    """Do the work in a running lab. If cancelled, give it `clean_up_s` to undo its changes."""
    process = await asyncio.create_subprocess_exec(
        *site.module(remote_worker.__name__),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        limit=REPLY_BYTES_MAX,
        start_new_session=True,
    )
    assert process.stdin is not None
    assert process.stdout is not None
    try:
        process.stdin.write(encode(work))
        return cast(Result, await _read_result(process.stdout, report))
    except asyncio.CancelledError:
        process.stdin.close()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(_read_result(process.stdout, report), clean_up_s)
        raise
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()


async def _read_result(replies: asyncio.StreamReader, report: Report) -> object:
    async for line in replies:
        match decode_reply(line):
            case Reply.NOTE, progress:
                report(progress)
            case Reply.RESULT, result:
                return result
            case Reply.ERROR, error:
                raise error
    raise LabError(
        "the run in the lab's container ended without a result: check that the engine is "
        "running, and that the image has the same version of hvlab as this command"
    )


def has_this_version(site: Site) -> bool:
    """Work is pickled, so only the same version of hvlab can do it."""
    return run_command(site.module("lab", "--version")) == f"hvlab {VERSION}"


async def _in_thread(call: Callable[[], Result]) -> Result:
    """If cancelled, let the engine finish first, or it would create what nobody removes."""
    task = asyncio.ensure_future(asyncio.to_thread(call))
    try:
        return await asyncio.shield(task)
    except asyncio.CancelledError:
        await asyncio.gather(task, return_exceptions=True)
        raise
