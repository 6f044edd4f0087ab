"""The container's side of `remote`.

With `idle`, this is the program of the console's container, and forms no cluster. Without, it reads
one piece of work from standard input, and replies on standard output. `docker exec` passes no
signal on, so the end of the input cancels the work.
"""

import asyncio
import os
import signal
import sys
from collections.abc import Callable
from functools import partial

from cli.io.runner import run
from lab.common.errors import LabError
from lab.common.polling import until
from lab.containers.compose_file import WITNESS, witness_folder
from lab.containers.guests import start_switch
from lab.containers.remote_messages import Reply, decode_request, encode
from lab.deploy.shared_folder import FOLDER
from lab.net.compose.addressing import STATE
from lab.process.home import Home
from lab.topology.topology import load_topology

HOME = Home(FOLDER / "home")
"""Receives the logs of a failed run."""

PREPARE_TIMEOUT_S = 120.0
IDLE_VARIABLE = "HVLAB_CONSOLE_IDLE"
"""Set in a temporary lab, where the work has to wait for `idle`."""


def _idle() -> None:
    topology = load_topology(FOLDER / "topology.yaml")
    if witness_folder(topology, STATE) is None:  # then it has no volume, but a run may add one
        (FOLDER / WITNESS).mkdir(mode=0o700)
    start_switch(topology, os.environ)
    HOME.root.mkdir(mode=0o700)
    signal.pause()


async def _work(request: bytes, reply: Callable[[Reply, object], None]) -> None:
    async def is_prepared() -> bool | None:
        return IDLE_VARIABLE not in os.environ or HOME.root.exists() or None

    _cancel_at_end_of_input()
    try:
        work = decode_request(request)
        await until("the console's container did not start", is_prepared, PREPARE_TIMEOUT_S)
        reply(Reply.RESULT, await work(HOME, partial(reply, Reply.NOTE)))
    except LabError as error:
        reply(Reply.ERROR, error)
    except asyncio.CancelledError:
        reply(Reply.RESULT, None)


def _cancel_at_end_of_input() -> None:
    loop = asyncio.get_running_loop()
    task = asyncio.current_task()
    assert task is not None

    def cancel() -> None:
        loop.remove_reader(sys.stdin.fileno())
        task.cancel()

    loop.add_reader(sys.stdin.fileno(), cancel)


def _serve() -> None:
    with os.fdopen(os.dup(sys.stdout.fileno()), "wb") as replies:
        os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # no other output may get between them

        def reply(kind: Reply, value: object) -> None:
            replies.write(encode((kind, value)))
            replies.flush()

        run(_work(sys.stdin.buffer.readline(), reply))


if __name__ == "__main__":
    if sys.argv[1:] == ["idle"]:
        _idle()
    else:
        _serve()
