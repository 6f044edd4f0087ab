"""What `make compose-demo` shows: a lab of containers moves a VM, loses a network and a node.

It is driven by the commands that drive every lab; only what is broken is broken by docker.
"""

import asyncio
import json
import sys
import time
from collections.abc import Callable
from typing import Any

from cli.io.client import Client
from hvlab._root import child_environment
from lab.containers.docker import container, network, said
from lab.errors import LabError
from lab.polling import until

VM = "moving"
MEMORY = "256MiB"
WORKLOAD = "hotspot:rate=4MB/s,set=8MiB"
SLOW = "40MB/s"
FIRST_PAGES = 4096
"""So many are sent before the network goes: the migration is well under way."""

PATIENCE_S = 90.0

Data = dict[str, Any]
Note = Callable[[str], None]


async def play(url: str, note: Note) -> None:
    """All steps; LabError says what was not as it should be."""
    api = Client(url, patience_s=10.0)
    began = time.monotonic()

    def seen(message: str) -> None:
        note(f"{time.monotonic() - began:5.1f} s  {message}")

    if all(row["name"] != VM for row in await api.get("/vms")):  # an earlier run left it
        await hvlab(url, "vm", "create", VM, "--memory", MEMORY, "--workload", WORKLOAD)
    row = await _online(api)
    seen(f"VM {VM} runs on {row['node']}, with {MEMORY} of memory")
    await _moved(api, url, seen)
    await _moved_while_a_network_goes(api, url, seen)
    await _failed_over(api, seen)
    if "," in url:
        await _led_by_another(api, seen)


async def hvlab(url: str, *words: str) -> Data:
    """What a command answers to scripts."""
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "lab",
        *words,
        "--json",
        env={**child_environment(), "HVLAB_API": url},
        stdout=asyncio.subprocess.PIPE,
    )
    try:
        out, _ = await process.communicate()
    finally:
        if process.returncode is None:
            process.terminate()
    answer: Data = json.loads(out)
    if process.returncode:
        raise LabError(f"hvlab {' '.join(words)} ended with {process.returncode}: {answer}")
    return answer


async def _online(api: Client, off: str = "", steps: int = 0) -> Data:
    """The VM once its guest works, elsewhere than on `off`."""

    async def look() -> Data | None:
        row: Data = await api.get(f"/vms/{VM}")
        works = row["state"] == "Online" and row["node"] != off and row["steps"] > steps
        return row if works else None

    return await until(f"{VM} did not get to work", look, PATIENCE_S)


async def _other(api: Client, node: str) -> str:
    return next(str(row["name"]) for row in await api.get("/nodes") if row["name"] != node)


async def _moved(api: Client, url: str, seen: Note) -> None:
    target = await _other(api, (await _online(api))["node"])
    record = await hvlab(url, "migrate", VM, "--to", target, "--verify", "full")
    if record["outcome"] != "completed" or record["verified"] is not True:
        raise LabError(f"the migration to {target} {record['outcome']}: {record['reason']}")
    seen(
        f"it moved to {target} over the network {record['network']}: every byte the same, "
        f"{record['blackout_s'] * 1000:.0f} ms of pause"
    )


async def _moved_while_a_network_goes(api: Client, url: str, seen: Note) -> None:
    source = (await _online(api))["node"]
    target = await _other(api, source)
    moving = asyncio.create_task(hvlab(url, "migrate", VM, "--to", target, "--rate", SLOW))
    try:
        lost = await until("no page travelled", lambda: _network_in_use(api, moving), PATIENCE_S)
        address = await _address(api, source, lost)
        said(["docker", "network", "disconnect", network(lost), container(source)])
        seen(f"{source} has lost the network {lost} in the middle of a migration to {target}")
        record = await moving
    finally:
        moving.cancel()
    said(["docker", "network", "connect", "--ip", address, network(lost), container(source)])
    over = [one["resumed_over"] for one in record["rounds"] if one["resumed_over"]]
    if record["outcome"] != "completed" or not over:
        raise LabError(f"it did not go on over another network: {record['reason']}")
    seen(f"it went on over {over[0]} and ended on {target}; {lost} is connected again")


async def _network_in_use(api: Client, moving: "asyncio.Task[Data]") -> str | None:
    if moving.done():
        raise LabError(f"the migration ended before its network did: {moving.result()['reason']}")
    (newest,) = await api.get("/attempts", vm=VM, limit=1)
    sent = (newest["live"] or {}).get("pages_sent", 0)
    return str(newest["network"]) if newest["outcome"] is None and sent >= FIRST_PAGES else None


async def _address(api: Client, node: str, network: str) -> str:
    rows = await api.get("/nodes")
    return next(str(row["addresses"][network]) for row in rows if row["name"] == node)


async def _failed_over(api: Client, seen: Note) -> None:
    killed = (await _online(api))["node"]
    said(["docker", "kill", container(killed)])
    seen(f"{killed} is killed, and the VM with it")
    row = await _online(api, off=killed)
    seen(f"the VM runs again, on {row['node']}")
    said(["docker", "start", container(killed)])

    async def is_up() -> bool | None:
        rows = await api.get("/nodes")
        return True if all(row["state"] == "Up" for row in rows) else None

    await until(f"{killed} did not come back", is_up, PATIENCE_S)
    seen(f"{killed} is back in the cluster")


async def _led_by_another(api: Client, seen: Note) -> None:
    """Several coordinators: the one that leads goes, and wishes are still heard."""
    gone = str((await api.get("/status"))["leader"])
    said(["docker", "kill", container(gone)])
    seen(f"coordinator {gone}, which led, is killed")

    async def leader() -> str | None:
        status = await api.get("/status")
        return str(status["leader"]) if status["leader"] not in (None, gone) else None

    found = await until("no other coordinator led", leader, PATIENCE_S)
    await api.patch("/cluster/properties", {"SameSubnetThreshold": 5})
    seen(f"{found} leads, and writes what operators want")
    said(["docker", "start", container(gone)])
