"""The console's client of a VM: a process of `lab.net.clients.probe` on the clients' network."""

import asyncio
import contextlib
import json
import sys
from collections.abc import AsyncGenerator

from agent.network.tcp_state import ECHO_PORT, REDIS_PORT
from cli.errors import CliError
from console.live.client_gaps import Sample
from lab.common.errors import LabError
from lab.net.clients.access import find_access
from lab.process.home import LabRecord
from protocol.io.os_errors import in_words
from protocol.io.packages import child_environment


async def run_client(
    record: LabRecord, url: str, cluster: str, vm: str
) -> AsyncGenerator[Sample, None]:
    """Yield the client's samples until closed. Raises CliError."""
    try:
        access = await find_access(record, url, vm, cluster)
        port = REDIS_PORT if access.is_linux else ECHO_PORT
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "lab.net.clients.probe", access.address),
            *(str(access.port(port)), access.host),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            env=child_environment(),
        )
    except (LabError, OSError) as error:
        raise CliError(f"the client could not start: {in_words(error)}") from error
    assert process.stdout is not None
    try:
        async for line in process.stdout:
            yield Sample(**json.loads(line))
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()
    raise CliError("the client's process has exited: see the console's log, and start it again")
