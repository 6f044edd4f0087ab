"""The rounds of `hvlab chaos --storage`, on a lab with a SAN and guests that write ledgers.

Each round injects one fault or runs one operation, then waits until every guest writes again. At
the end the guests are stopped, and the SAN's log and the contents of its LUNs are compared with
the writes that were acknowledged to the guests (`evidence.py`).
"""

import asyncio
import contextlib
import random
import secrets
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from agent.guests.ledger_log import WINDOW
from agent.storage.csvfs.extents import BLOCK_BYTES
from agent.storage.csvfs.layout import HEAD_BLOCKS
from cli.errors import CliError
from lab.chaos.storage.disks import LUN_BLOCK_BYTES, readable_entries
from lab.chaos.storage.evidence import Findings, LedgerEntry, Ownership, check_storage
from lab.chaos.storage.monitor import LedgerMonitor
from lab.errors import LabError
from lab.polling import until
from lab.scenarios.expectations import Verdict
from lab.scenarios.judged.live_runs import CheckedLab, LiveEnvironment, checked_lab
from lab.scenarios.judged.live_state import REQUEST_TIMEOUT_S
from lab.scenarios.judged.runner import InvariantViolated
from lab.scenarios.live.faults import LiveFaults
from lab.topology.topology import Topology, parse_topology
from protocol.disks import key_prefix
from protocol.event_ids import EventId
from protocol.names import ClusterId, Incarnation
from protocol.units import plural
from san.io.write_log import is_truncated, keeping_write_log, read_write_log

NODES = ("node1", "node2", "node3")
VOLUMES = 2
GUESTS = 4
ENTRY_BYTES = 4096
WORKLOAD = f"ledger:rate=48KiB/s,entry={ENTRY_BYTES}"
RECOVERY_TIMEOUT_S = 90.0
FINDINGS_SHOWN = 20


def topology() -> Topology:
    nodes = ", ".join(f"{node}: {{memory: 512MiB}}" for node in NODES)
    luns = ", ".join(
        f"{{name: data{number}, size: 1GiB, use: volume}}" for number in range(1, VOLUMES + 1)
    )
    return parse_topology(
        f"name: chaos-storage-{secrets.token_hex(2)}\n"
        "timing: {delay: 250ms, threshold: 5}\n"
        "networks:\n"
        "  management: {subnet: 10.0.1.0/24, gateway: true}\n"
        "  csv: {subnet: 10.0.2.0/24, metric: 900}\n"
        "  storage: {subnet: 10.0.8.0/24, role: None}\n"
        f"nodes: {{{nodes}}}\n"
        "coordinator: {networks: [management, csv]}\n"
        f"san: {{luns: [{luns}]}}\n"
    )


class Refused(Exception):
    """An operation did not complete, which is not a failure."""


class StorageChaos:
    """One storage chaos run on one lab."""

    def __init__(self, lab: CheckedLab, seed: int, note: Callable[[str], None]) -> None:
        self.cluster, self.checker, self.note = lab.cluster, lab.checker, note
        self.faults = LiveFaults(self.cluster, REQUEST_TIMEOUT_S)
        self.random = random.Random(seed)
        self.vms = {f"ledger{number}": seed * 1000 + number for number in range(1, GUESTS + 1)}
        self.monitor = LedgerMonitor(self.cluster, self.vms)
        self.round_counts: dict[str, int] = {}
        self.refused = 0

    async def prepare(self) -> None:
        """Create the ledger VMs, alternating between the volumes, and wait until they write."""
        for number, (name, seed) in enumerate(self.vms.items()):
            await self.cluster.api.post(
                "/vms",
                {
                    "name": name,
                    "memory": 8 << 20,
                    "workload": WORKLOAD,
                    "fill": "zero",
                    "seed": seed,
                    "volume": f"Volume{number % VOLUMES + 1}",
                    "disks": [128 << 20],
                    **({"disk_kind": "dynamic"} if number >= VOLUMES else {}),
                },
            )
        await self.wait_until_healthy()

    async def run_rounds(self, count: int) -> None:
        for number in range(1, count + 1):
            name = self.random.choice(list(ROUND_TYPES))
            began = time.monotonic()
            try:
                await ROUND_TYPES[name](self)
                self.round_counts[name] = self.round_counts.get(name, 0) + 1
            except (CliError, Refused) as refused:
                self.refused += 1
                self.note(f"round {number} of {count}: {name} was refused: {refused}")
            self.checker.check()
            await self.wait_until_healthy()
            self.note(f"round {number} of {count}: {name}, {time.monotonic() - began:.1f} s")

    async def wait_until_healthy(self) -> None:
        """Wait until every ledger grows and all nodes and volumes are healthy.

        On timeout, raises LabError with the state of the cluster.
        """
        before = dict(self.monitor.acknowledged)

        async def probe() -> bool | None:
            self.monitor.sample_workers()
            grown = [
                self.monitor.acknowledged.get(s, 0) > before.get(s, 0) for s in self.vms.values()
            ]
            return True if all(grown) and await self._all_up() else None

        try:
            await until("not every ledger resumed growing", probe, RECOVERY_TIMEOUT_S)
        except LabError as exc:
            raise LabError(f"{exc}: {await self._describe_state()}") from exc

    async def _describe_state(self) -> str:
        with contextlib.suppress(CliError):
            vms = [
                f"{row['name']} {row['state']} on {row['node']} {row.get('reason') or ''}".strip()
                for row in await self.cluster.api.vms()
            ]
            nodes = [f"{row['name']} {row['state']}" for row in await self.cluster.api.nodes()]
            volumes = [
                f"{row['name']} {row['state']} "
                f"{[node_access['access'] for node_access in row['nodes']]}"
                for row in await self.cluster.api.get("/volumes")
            ]
            return "; ".join(
                [*vms, *nodes, *volumes, f"acknowledged entries {self.monitor.acknowledged}"]
            )
        return "the coordinator does not respond"

    async def _all_up(self) -> bool:
        with contextlib.suppress(CliError):
            nodes = await self.cluster.api.nodes()
            volumes = await self.cluster.api.get("/volumes")
            access_modes = [
                node_access["access"] for volume in volumes for node_access in volume["nodes"]
            ]
            return all(row["state"] == "Up" for row in nodes) and set(access_modes) == {"direct"}
        return False

    # ---- faults and operations

    def _random_node(self) -> str:
        return self.random.choice(NODES)

    async def _random_owner(self) -> str:
        volumes = await self.cluster.api.get("/volumes")
        return str(self.random.choice(volumes)["owner"] or NODES[0])

    async def _inject(self, fault: str, duration_s: float, repair: str) -> None:
        """Run the scenario command `fault`, and `repair` after `duration_s`."""
        await self.faults.execute(fault.split())
        await asyncio.sleep(duration_s)
        await self.faults.execute(repair.split())

    async def _kill(self, node: str) -> None:
        await self._inject(f"kill {node}", self.random.choice([0.0, 1.0, 4.0]), f"restart {node}")

    async def fail_over(self) -> None:
        await self._kill(self._random_node())

    async def kill_owner(self) -> None:
        await self._kill(await self._random_owner())

    async def pause_owner(self) -> None:
        """Pause a volume's owner, usually for longer than its lease, so that it resumes after being
        replaced.
        """
        node = await self._random_owner()
        await self._inject(f"pause {node}", self.random.uniform(0.5, 6.0), f"unpause {node}")

    async def move_volume(self) -> None:
        volume = f"Volume{self.random.randint(1, VOLUMES)}"
        await self.cluster.api.post(f"/volumes/{volume}/move", {"to": self._random_node()})

    async def redirect(self) -> None:
        volume = f"Volume{self.random.randint(1, VOLUMES)}"
        await self.cluster.api.post(f"/volumes/{volume}/redirect", {"on": True})
        await asyncio.sleep(self.random.uniform(0.2, 1.5))
        await self.cluster.api.post(f"/volumes/{volume}/redirect", {"on": False})

    async def cut_san_path(self) -> None:
        node = self.random.choice([self._random_node(), await self._random_owner()])
        await self._inject(f"cut {node} san", self.random.uniform(0.2, 3.0), f"heal {node} san")

    async def migrate(self) -> None:
        vm = self.random.choice(sorted(self.vms))
        row = await self.cluster.vm(vm)
        to = self.random.choice([node for node in NODES if node != row["node"]])
        record = await self.cluster.wait_ended(await self.cluster.migrate(vm, to, "full"))
        if record["outcome"] != "completed":
            raise Refused(f"the outcome is {record['outcome']}: {record['reason']}")

    async def kill_san(self) -> None:
        await self._inject("kill san", self.random.uniform(0.0, 1.0), "restart san")

    async def pause_san(self) -> None:
        await self._inject("pause san", self.random.uniform(0.2, 2.0), "unpause san")

    # ---- the final check

    async def check_disks(self) -> Findings:
        """Stop the guests, so that the disks no longer change, and check the disks and the SAN's
        log.
        """
        for vm in self.vms:
            with contextlib.suppress(CliError):
                await self.cluster.api.post(f"/vms/{vm}/stop", {})
        await until("not every guest stopped", self._all_stopped, RECOVERY_TIMEOUT_S)
        owners = await self._owners()
        lab = self.cluster.lab
        assert lab.sans
        entries: list[LedgerEntry] = []
        for lun in range(VOLUMES):
            path = lab.san_dir / "luns" / f"data{lun + 1}.img"
            entries += readable_entries(path, lun, ENTRY_BYTES)
        with keeping_write_log(folder := lab.write_log_dir):
            log, truncated = list(read_write_log(folder)), is_truncated(folder)
        head = HEAD_BLOCKS * BLOCK_BYTES // LUN_BLOCK_BYTES
        return check_storage(
            log, entries, self.monitor.acknowledged, owners, WINDOW, head, truncated
        )

    async def _all_stopped(self) -> bool | None:
        self.monitor.sample_workers()
        rows = await self.cluster.api.vms()
        return True if all(row["state"] in ("Offline", "Failed") for row in rows) else None

    async def _owners(self) -> list[Ownership]:
        """Return the owner incarnation of each disk in each epoch, according to the event log."""
        ids = {row["name"]: row["id"] for row in await self.cluster.api.get("/disks")}
        luns = self.cluster.lab.san.ready["luns"]
        numbers = {disk: number for number, disk in enumerate(luns.values())}
        cluster = ClusterId((await self.cluster.api.get("/status"))["cluster_id"])
        owners, after = [], 0
        while events := await self.cluster.api.get("/log", after=after, limit=1000):
            after = events[-1]["index"]
            for event in events:
                if (
                    event["id"] not in (EventId.DISK_ONLINE, EventId.DISK_PENDING)
                    or event["epoch"] is None
                ):
                    continue
                disk = next((ids[name] for name in ids if name and name in event["text"]), None)
                incarnation = self.monitor.incarnation_at(event["node"], event["at"])
                if disk in numbers and incarnation is not None:
                    key = key_prefix(cluster, Incarnation(incarnation))
                    owners.append(Ownership(numbers[disk], event["epoch"], key))
        return owners


ROUND_TYPES: dict[str, Callable[[StorageChaos], Awaitable[None]]] = {
    "failover": StorageChaos.fail_over,
    "owner killed": StorageChaos.kill_owner,
    "owner frozen": StorageChaos.pause_owner,
    "owner moved": StorageChaos.move_volume,
    "redirected": StorageChaos.redirect,
    "path lost": StorageChaos.cut_san_path,
    "migration": StorageChaos.migrate,
    "san killed": StorageChaos.kill_san,
    "san paused": StorageChaos.pause_san,
}
"""The kinds of round. The names are keys in the `--json` output."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """The verdict of a run, and its data for `--json`."""

    verdict: Verdict
    data: dict[str, Any]


async def run_storage_chaos(seed: int, count: int, env: LiveEnvironment) -> Outcome:
    """Run `count` rounds on a new lab, then check its disks and its run record."""
    return await env.run(partial(_run_rounds, seed, count), topology())


async def _run_rounds(seed: int, count: int, spec: Topology, env: LiveEnvironment) -> Outcome:
    began, stuck = time.monotonic(), ""
    # A round may restart a node faster than the recorder samples processes, which L3 would report
    # as the removal of a live node. `wait_until_healthy` checks progress after each round instead.
    async with checked_lab(spec, env, check_liveness=False) as lab:
        chaos = StorageChaos(lab, seed, env.note)
        async with monitoring(chaos.monitor):
            try:
                await chaos.prepare()
                await chaos.run_rounds(count)
            except InvariantViolated as exc:
                lab.failures.append(str(exc))
            except LabError as exc:
                lab.failures.append(stuck := str(exc))
            disks = await chaos.check_disks()
        lab.failures += disks.violations
        lab.inconclusive += disks.inconclusive
        lab.keeps_logs = bool(disks.inconclusive)
    verdict = Findings(tuple(lab.failures), tuple(lab.inconclusive)).verdict
    data = {
        "verdict": verdict.value,
        "seed": seed,
        "rounds": sum(chaos.round_counts.values()),
        "refused": chaos.refused,
        "deeds": chaos.round_counts,
        "counted": sum(chaos.monitor.acknowledged.values()),
        "stuck": stuck,
        "wrong": [failure for failure in lab.failures if failure != stuck],
        "unknown": lab.inconclusive,
        "seconds": round(time.monotonic() - began, 1),
    }
    return Outcome(verdict, data)


@contextlib.asynccontextmanager
async def monitoring(monitor: LedgerMonitor) -> AsyncIterator[None]:
    task = asyncio.create_task(monitor.run())
    try:
        yield
    finally:
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task


def summary_lines(data: dict[str, Any]) -> list[str]:
    """Format `Outcome.data` for a terminal."""
    counts = ", ".join(f"{name} {count}" for name, count in sorted(data["deeds"].items()))
    lines = [
        f"{plural(data['rounds'], 'round')} in {data['seconds']} s: {counts}",
        f"{plural(data['counted'], 'ledger entry', 'ledger entries')} acknowledged",
    ]
    for key, label in (("wrong", "violation"), ("unknown", "inconclusive")):
        lines += [f"{label}: {finding}" for finding in data[key][:FINDINGS_SHOWN]]
    if data["stuck"]:
        lines.append(f"stuck: {data['stuck']}")
    return [*lines, f"verdict: {data['verdict']} (seed {data['seed']})"]
