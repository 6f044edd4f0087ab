"""The rounds of `make chaos-storage`, on a lab with a SAN and guests that write ledgers.

Each round is an episode of one fault or one operation, which is judged like any other. At
the end the guests are stopped, and the SAN's log and the contents of its LUNs are compared with
the writes that were acknowledged to the guests (`evidence.py`).
"""

import asyncio
import contextlib
import time
from collections import Counter
from collections.abc import AsyncIterator
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Any

from agent.guests.ledger_log import WINDOW
from agent.storage.csvfs.extents import BLOCK_BYTES
from agent.storage.csvfs.layout import HEAD_BLOCKS
from cli.errors import CliError
from lab.common.errors import LabError
from lab.common.polling import until
from lab.topology.topology import Topology
from lab.verify.chaos.episodes import Episodes, with_episodes
from lab.verify.chaos.live_actions import MIGRATE, LiveAction
from lab.verify.checker.evidence import Evidence
from lab.verify.scenarios.expectations import Verdict
from lab.verify.scenarios.judged.judged_run import RECOVERY_TIMEOUT_S
from lab.verify.scenarios.judged.live_runs import (
    LiveEnvironment,
    RunPlan,
    run_plan,
)
from lab.verify.scenarios.judged.live_state import OFF_STATES
from lab.verify.scenarios.judged.replay import Replay
from lab.verify.scenarios.judged.runner import ScheduleRunner
from lab.verify.scenarios.judged.schedule import new_schedule
from protocol.disks import key_prefix
from protocol.event_ids import EventId
from protocol.names import ClusterId, Incarnation, QuorumMode
from protocol.units import plural
from san.io.write_log import is_truncated, keeping_write_log, read_write_log
from tests.rigs.storage_chaos.disks import LUN_BLOCK_BYTES, readable_entries
from tests.rigs.storage_chaos.evidence import Findings, LedgerEntry, Ownership, check_storage
from tests.rigs.storage_chaos.monitor import LedgerMonitor

NODES = 3
VOLUMES = 2
GUESTS = 4
ENTRY_BYTES = 4096
GUEST = (
    f"--memory 8MiB --fill zero --disk 224MiB --workload ledger:rate=40KiB/s,entry={ENTRY_BYTES}"
)
FINDINGS_SHOWN = 20

ROUND_TYPES = {
    "failover": LiveAction("kill NODE"),
    "owner killed": LiveAction("kill owner:VOLUME"),
    "owner frozen": LiveAction("pause owner:VOLUME"),
    "owner moved": LiveAction("run csv move VOLUME"),
    "redirected": LiveAction("run csv redirect VOLUME on", lasts_s=1.5),
    "path lost": LiveAction("cut-san (NODE|owner:VOLUME)"),
    "migration": LiveAction(MIGRATE),
    "san killed": LiveAction("kill-san"),
    "san paused": LiveAction("pause-san"),
}
"""The kinds of round. The names are keys in the `--json` output."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """The verdict of a run, and its data for `--json`."""

    verdict: Verdict
    data: dict[str, Any]


class StoragePlan(RunPlan):
    """The rounds of one run, and the check of the disks that follows them."""

    reads_back_each_episode = False
    """These ledgers grow large and overwrite no entry, so the read at the end finds any loss."""

    def __init__(self, seed: int, count: int) -> None:
        random = Random(seed)
        self._rounds = random.choices(list(ROUND_TYPES), k=count)
        self._ledgers = {f"ledger{number}": seed * 1000 + number for number in range(1, GUESTS + 1)}
        self._completed = Counter[str]()
        self._refused = 0
        self._acknowledged = 0
        self._stuck = ""
        self._failures: list[str] = []
        vms = {}
        for number, (vm, ledger) in enumerate(self._ledgers.items()):
            kind = " --dynamic-disks" if number >= VOLUMES else ""
            vms[vm] = f"{GUEST} --seed {ledger} --volume Volume{number % VOLUMES + 1}{kind}"
        head = new_schedule(NODES, QuorumMode.NODE_MAJORITY, VOLUMES, f"links 1Gbit/s seed {seed}")
        episodes = Episodes(random, head.script(), vms)
        set_up = [f"run vm create {vm} {options}" for vm, options in vms.items()]
        rounds = [episodes.draw_alone(ROUND_TYPES[name]) for name in self._rounds]
        super().__init__(seed, with_episodes(head, set_up, rounds))

    async def drive(self, runner: ScheduleRunner) -> None:
        judged = runner.judged
        self._failures = judged.failures
        monitor = LedgerMonitor(runner.cluster, self._ledgers)
        async with monitoring(monitor):
            await runner.run(Replay(self.schedule), partial(self._count_round, runner))
            try:
                findings = await _check_disks(monitor)
            except LabError as error:
                findings = Findings((), (f"the disks were not checked: {error}",))
        self._acknowledged = sum(monitor.acknowledged.values())
        self._stuck = judged.stuck
        judged.failures += findings.violations
        judged.inconclusive += findings.inconclusive
        judged.further_evidence += [
            Evidence(
                subject=vm, examined=monitor.acknowledged.get(ledger, 0), unit="ledger entries"
            )
            for vm, ledger in self._ledgers.items()
        ]

    def _count_round(self, runner: ScheduleRunner) -> bool:
        number = self._completed.total() + self._refused
        name = self._rounds[number]
        # A round has one command that can be without effect.
        if len(runner.judged.activities.ineffective) > self._refused:
            self._refused += 1
            name += " had no effect"
        else:
            self._completed[name] += 1
        runner.note(f"round {number + 1} of {len(self._rounds)}: {name}")
        return True

    async def run(self, topology: Topology, env: LiveEnvironment) -> Outcome:
        began_s = time.monotonic()
        result = await run_plan(self, topology, env)
        for part in result.unchecked:
            env.note(f"not checked: {part}")
        data = {
            "verdict": result.verdict.value,
            "seed": self.seed,
            "rounds": self._completed.total(),
            "refused": self._refused,
            "actions": dict(self._completed),
            "counted": self._acknowledged,
            "stuck": self._stuck,
            "wrong": [failure for failure in self._failures if failure != self._stuck],
            "unknown": [result.doubt] if result.doubt else [],
            "seconds": round(time.monotonic() - began_s, 1),
        }
        return Outcome(result.verdict, data)


async def run_storage_chaos(seed: int, count: int, env: LiveEnvironment) -> Outcome:
    """Run `count` rounds on a new lab, then check its disks and its run record."""
    plan = StoragePlan(seed, count)
    return await env.run(plan.run, plan.topology())


async def _check_disks(monitor: LedgerMonitor) -> Findings:
    """Stop the guests, so that the disks no longer change. Check the disks and the SAN's log."""
    api = monitor.cluster.api
    lab = monitor.cluster.lab

    async def have_stopped() -> bool | None:
        return all(row["state"] in OFF_STATES for row in await api.vms()) or None

    for vm in monitor.seeds:
        with contextlib.suppress(CliError):
            await api.post(f"/vms/{vm}/stop", {})
    await until("not every guest stopped", have_stopped, RECOVERY_TIMEOUT_S)
    monitor.sample_workers()
    owners = await _fetch_owners(monitor)
    entries: list[LedgerEntry] = []
    for lun in range(VOLUMES):
        entries += readable_entries(lab.san_dir / "luns" / f"data{lun + 1}.img", lun, ENTRY_BYTES)
    with keeping_write_log(lab.write_log_dir):
        log = list(read_write_log(lab.write_log_dir))
        truncated = is_truncated(lab.write_log_dir)
    head = HEAD_BLOCKS * BLOCK_BYTES // LUN_BLOCK_BYTES
    return check_storage(log, entries, monitor.acknowledged, owners, WINDOW, head, truncated)


async def _fetch_owners(monitor: LedgerMonitor) -> list[Ownership]:
    """Return the owner incarnation of each disk in each epoch, according to the event log."""
    cluster = monitor.cluster
    ids = list(cluster.lab.san.ready["luns"].values())
    luns = {row["name"]: ids.index(row["id"]) for row in await cluster.api.get("/disks")}
    cluster_id = ClusterId((await cluster.api.get("/status"))["cluster_id"])
    owners = []
    for event in await cluster.in_own_time(await cluster.events()):
        if event["id"] not in (EventId.DISK_ONLINE, EventId.DISK_PENDING):
            continue
        if incarnation := monitor.incarnation_at(event["node"], event["at"]):
            key = key_prefix(cluster_id, Incarnation(incarnation))
            owners.append(Ownership(luns[event["disk"]], event["epoch"], key))
    return owners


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
    counts = ", ".join(f"{name} {count}" for name, count in sorted(data["actions"].items()))
    lines = [
        f"{plural(data['rounds'], 'round')} in {data['seconds']} s: {counts}",
        f"{plural(data['counted'], 'ledger entry', 'ledger entries')} acknowledged",
    ]
    for key, label in (("wrong", "violation"), ("unknown", "inconclusive")):
        lines += [f"{label}: {finding}" for finding in data[key][:FINDINGS_SHOWN]]
    if data["stuck"]:
        lines.append(f"stuck: {data['stuck']}")
    return [*lines, f"verdict: {data['verdict']} (seed {data['seed']})"]
