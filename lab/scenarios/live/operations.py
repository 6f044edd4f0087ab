"""Operator requests, sent to a live cluster through its HTTP API."""

from typing import Any

from cli.io.client import Client
from coordinator.io.api.handlers.migration_options import TRAVEL
from coordinator.requests import (
    CancelAttempt,
    CreateVm,
    EvictNode,
    ForceQuorum,
    JoinNode,
    MigrateVm,
    MoveClusterDisk,
    PauseNode,
    RedirectVolume,
    Request,
    ResumeNode,
    SaveVm,
    SetProperties,
    SetQuorum,
    SetWeight,
    StartNode,
    StartVm,
    StopNode,
    StopVm,
)
from protocol.workload import format_workload


async def put(api: Client, order: Request) -> dict[str, Any]:
    """Send a request to the matching route and return the response body."""
    body: dict[str, Any]
    match order:
        case CreateVm(vm, spec, node):
            body = {
                "name": vm,
                "memory": spec.memory_bytes,
                "node": node,
                "workload": format_workload(spec.workload),
                "fill": spec.fill.value,
                "seed": spec.seed,
            }
            if spec.switch:
                body["switch"] = spec.switch
            if spec.disks:
                body["volume"] = spec.home
                body["disks"] = [disk.size_bytes for disk in spec.disks]
            path = "/vms"
        case MigrateVm(vm, to, policy, verify, travel):
            chosen = {
                field: dict(travel)[name] for field, name in TRAVEL.items() if name in dict(travel)
            }
            path = f"/vms/{vm}/migrate"
            body = {"to": to, "policy": policy, "verify": verify.value, **chosen}
        case CancelAttempt(attempt):
            path, body = f"/attempts/{attempt}/cancel", {}
        case StartVm(vm):
            path, body = f"/vms/{vm}/start", {}
        case StopVm(vm):
            path, body = f"/vms/{vm}/stop", {}
        case SaveVm(vm):
            path, body = f"/vms/{vm}/save", {}
        case MoveClusterDisk(volume, node):
            path, body = f"/volumes/{volume}/move", {"to": node}
        case RedirectVolume(volume, on):
            path, body = f"/volumes/{volume}/redirect", {"on": on}
        case JoinNode(node):
            path, body = "/nodes", {"node": node}
        case PauseNode(node, drain):
            path, body = f"/nodes/{node}/pause", {"drain": drain}
        case ResumeNode(node):
            path, body = f"/nodes/{node}/resume", {}
        case StopNode(node):
            path, body = f"/nodes/{node}/stop", {}
        case StartNode(node):
            path, body = f"/nodes/{node}/start", {}
        case ForceQuorum(nodes, oath):
            path, body = "/quorum/force", {"nodes": list(nodes), "oath": oath}
        case _:
            return await _change(api, order)
    answer: dict[str, Any] = await api.post(path, body)
    return answer


async def _change(api: Client, order: Request) -> dict[str, Any]:
    answer: dict[str, Any]
    match order:
        case EvictNode(node):
            answer = await api.delete(f"/nodes/{node}")
        case SetWeight(node, weight):
            answer = await api.patch(f"/nodes/{node}", {"weight": weight})
        case SetProperties(settings):
            await api.patch("/cluster/properties", dict(settings))
            answer = {}
        case SetQuorum(mode, witness):
            place = witness and {
                "name": witness.name,
                "kind": witness.kind.value,
                "path": witness.path,
            }
            body = {"mode": mode.value, **({"witness": place} if place else {})}
            answer = await api.put("/quorum", body)
        case _:
            raise ValueError(f"unsupported request for a live lab: {order}")
    return answer
