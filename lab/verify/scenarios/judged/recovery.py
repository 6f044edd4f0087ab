"""What `recover` puts back into service, and how the cluster must then equal a healthy one."""

import asyncio
import time
from collections.abc import AsyncIterator, Collection, Iterator, Mapping
from typing import Any

from cli.io.client import Client
from lab.deploy import worker_probe
from lab.process.home import LabRecord
from lab.verify.scenarios.judged.live_state import OFF_STATES
from protocol.names import QuorumMode

RATE_WINDOW_S = 1.0
RATE_FRACTION_MIN = 0.7
"""A guest has recovered when it works at this fraction of its rate before the first fault."""


async def repair_commands(api: Client, members: Collection[str]) -> AsyncIterator[list[str]]:
    """Yield what an operator must run, because the cluster does not undo it by itself."""
    if (await api.get("/cluster"))["state"] == "Stopped":
        yield ["cluster", "start"]
        return
    nodes = {node["name"]: node for node in await api.nodes()}
    for name in members:
        if (node := nodes.get(name)) is None:
            yield ["node", "join", name]
        elif node["quarantined_until"]:
            yield ["node", "start", name, "--clear-quarantine"]
        elif node["stopped"]:
            yield ["node", "start", name]
        elif node["paused"]:
            yield ["resume", name]
        elif not node["weight"]:
            yield ["node", "weight", name, "1"]
    for volume in await api.get("/volumes"):
        if volume["maintenance"]:
            yield ["csv", "maintenance", volume["name"], "off"]
        elif volume["redirected"]:
            yield ["csv", "redirect", volume["name"], "off"]
    for vm in await api.vms():
        if vm["state"] in OFF_STATES:
            yield ["vm", "start", vm["name"], "--no-wait"]
        elif vm["paused"]:
            yield ["vm", "resume", vm["name"]]


async def redundancy_problems(api: Client) -> list[str]:
    """Return the votes, networks and paths that are not as in a healthy cluster."""
    problems = [
        *vote_problems(await api.get("/quorum")),
        *network_problems(await api.get("/networks"), await api.get("/volumes")),
    ]
    for disk in await api.get("/disks"):
        problems += [
            f"{paths['node']} uses {paths['up']} of {paths['of']} paths to {disk['name']}"
            for paths in disk["paths"]
            if paths["up"] < paths["of"]
        ]
    return problems


def vote_problems(quorum: Mapping[str, Any]) -> Iterator[str]:
    voters = len(quorum["nodes"]) + (quorum["witness"] is not None)
    spare_votes = 0 if quorum["mode"] == QuorumMode.DISK_ONLY.value else (voters - 1) // 2
    if quorum["forced"]:
        yield "quorum is still forced"
    elif quorum["pending"]:
        yield "a change of the votes is still pending"
    elif quorum["present"] != quorum["votes"]:
        yield f"{quorum['present']} of {quorum['votes']} votes are present"
    elif quorum["may_fail"] < spare_votes:
        yield f"the cluster can lose {quorum['may_fail']} of its votes, and not {spare_votes}"


def network_problems(
    networks: Collection[Mapping[str, Any]], volumes: Collection[Mapping[str, Any]]
) -> Iterator[str]:
    in_use = [network for network in networks if network["role"]]
    for network in in_use:
        for interface in network["interfaces"]:
            if interface["state"] != "Up":
                yield f"{interface['node']} is {interface['state']} on {network['name']}"
    best = min(in_use, key=lambda network: network["metric"])["name"]
    for volume in volumes:
        for access in volume["nodes"]:
            if access["network"] not in (None, best):
                yield (
                    f"{access['node']} reaches the owner of {volume['name']} over "
                    f"{access['network']}, and not over {best}"
                )


def rate_problems(rates: Mapping[str, float], healthy: Mapping[str, float]) -> Iterator[str]:
    for vm, rate in rates.items():
        if rate < RATE_FRACTION_MIN * healthy.get(vm, 0.0):
            yield f"{vm} does {rate:.0f} steps a second, and did {healthy[vm]:.0f} at first"


async def measure_rates(lab: LabRecord) -> dict[str, float]:
    """Return each guest's steps per second, from its own counter."""
    before = _read_steps(lab)
    began_s = time.monotonic()
    await asyncio.sleep(RATE_WINDOW_S)
    after = _read_steps(lab)
    seconds = time.monotonic() - began_s
    return {vm: (steps - before.get(vm, steps)) / seconds for vm, steps in after.items()}


def _read_steps(lab: LabRecord) -> dict[str, int]:
    steps = {}
    for vm, copies in worker_probe.all_workers(lab).items():
        for probe in copies:
            with probe:
                steps[vm] = probe.control.steps
    return steps
