"""`make compose-demo`: a container lab migrates a VM, loses a network and loses a node.

The demo uses the ordinary hvlab commands; only the faults are injected with docker.
"""

import asyncio
import json
import sys
import time
from collections.abc import Callable
from typing import Any

from cli.io.client import Client
from lab.common.errors import LabError
from lab.common.polling import until
from lab.net.compose.docker import container, network, run_command
from protocol.api.vms import Vm
from protocol.io.packages import child_environment

VM = "moving"
MEMORY = "256MiB"
WORKLOAD = "hotspot:rate=4MB/s,set=8MiB"
SLOW_RATE = "40MB/s"
FIRST_PAGES = 4096
"""Pages to send before the network is disconnected, so that the migration is well under way."""

TIMEOUT_S = 90.0

Data = dict[str, Any]
Note = Callable[[str], None]


async def run_demo(url: str, note: Note) -> None:
    """Run all steps. Raises LabError if one does not have the expected result."""
    api = Client(url, timeout_s=10.0)
    began = time.monotonic()

    def seen(message: str) -> None:
        note(f"{time.monotonic() - began:5.1f} s  {message}")

    if all(row["name"] != VM for row in await api.vms()):  # an earlier run may have created it
        await hvlab(url, "vm", "create", VM, "--memory", MEMORY, "--workload", WORKLOAD)
    row = await _wait_until_online(api)
    seen(f"VM {VM} is running on {row['node']} with {MEMORY} of memory")
    await _migrate(api, url, seen)
    await _migrate_with_network_failure(api, url, seen)
    await _fail_over_node(api, seen)
    if "," in url:
        await _fail_over_leader(api, seen)


async def hvlab(url: str, *args: str) -> Data:
    """Run an hvlab command and return its JSON output."""
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "lab",
        *args,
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
        raise LabError(f"hvlab {' '.join(args)} exited with status {process.returncode}: {answer}")
    return answer


async def _wait_until_online(api: Client, exclude_node: str = "", steps: int = 0) -> Vm:
    """Wait until the guest is running on a node other than `exclude_node`; return the VM."""

    async def poll_vm() -> Vm | None:
        row = await api.vm(VM)
        is_running = (
            row["state"] == "Online" and row["node"] != exclude_node and (row["steps"] or 0) > steps
        )
        return row if is_running else None

    return await until(f"{VM} did not start running", poll_vm, TIMEOUT_S)


async def _other_node(api: Client, node: str) -> str:
    return next(str(row["name"]) for row in await api.nodes() if row["name"] != node)


async def _migrate(api: Client, url: str, seen: Note) -> None:
    target = await _other_node(api, (await _wait_until_online(api))["node"])
    record = await hvlab(url, "migrate", VM, "--to", target, "--verify", "full")
    if record["outcome"] != "completed" or record["verified"] is not True:
        raise LabError(f"the migration to {target} {record['outcome']}: {record['reason']}")
    seen(
        f"migrated to {target} over network {record['network']}: memory verified, blackout "
        f"{record['blackout_s'] * 1000:.0f} ms"
    )


async def _migrate_with_network_failure(api: Client, url: str, seen: Note) -> None:
    source = (await _wait_until_online(api))["node"]
    target = await _other_node(api, source)
    migration = asyncio.create_task(hvlab(url, "migrate", VM, "--to", target, "--rate", SLOW_RATE))
    try:
        lost = await until(
            "the migration made no progress", lambda: _network_in_use(api, migration), TIMEOUT_S
        )
        address = await _address(api, source, lost)
        run_command(["docker", "network", "disconnect", network(lost), container(source)])
        seen(f"disconnected {source} from network {lost} during a migration to {target}")
        record = await migration
    finally:
        migration.cancel()
    run_command(["docker", "network", "connect", "--ip", address, network(lost), container(source)])
    over = [round_["resumed_over"] for round_ in record["rounds"] if round_["resumed_over"]]
    if record["outcome"] != "completed" or not over:
        raise LabError(f"the migration did not resume over another network: {record['reason']}")
    seen(f"the migration resumed over {over[0]} and completed on {target}; reconnected {lost}")


async def _network_in_use(api: Client, migration: "asyncio.Task[Data]") -> str | None:
    if migration.done():
        raise LabError(
            "the migration ended before its network was disconnected: "
            f"{migration.result()['reason']}"
        )
    (newest,) = await api.attempts(vm=VM, limit=1)
    sent = newest["live"]["pages_sent"] if newest["live"] else 0
    return str(newest["network"]) if newest["outcome"] is None and sent >= FIRST_PAGES else None


async def _address(api: Client, node: str, network: str) -> str:
    rows = await api.nodes()
    return next(str(row["addresses"][network]) for row in rows if row["name"] == node)


async def _fail_over_node(api: Client, seen: Note) -> None:
    killed = (await _wait_until_online(api))["node"]
    run_command(["docker", "kill", container(killed)])
    seen(f"killed {killed}, which was running the VM")
    row = await _wait_until_online(api, exclude_node=killed)
    seen(f"the VM restarted on {row['node']}")
    run_command(["docker", "start", container(killed)])

    async def is_up() -> bool | None:
        rows = await api.nodes()
        return True if all(row["state"] == "Up" for row in rows) else None

    await until(f"{killed} did not rejoin", is_up, TIMEOUT_S)
    seen(f"{killed} rejoined the cluster")


async def _fail_over_leader(api: Client, seen: Note) -> None:
    """Kill the leading coordinator and check that its successor accepts writes."""
    old_leader = str((await api.get("/status"))["leader"])
    run_command(["docker", "kill", container(old_leader)])
    seen(f"killed the leading coordinator {old_leader}")

    async def leader() -> str | None:
        status = await api.get("/status")
        return str(status["leader"]) if status["leader"] not in (None, old_leader) else None

    new_leader = await until("no other coordinator became leader", leader, TIMEOUT_S)
    await api.patch("/cluster/properties", {"SameSubnetThreshold": 5})
    seen(f"{new_leader} is the new leader and accepts writes")
    run_command(["docker", "start", container(old_leader)])
