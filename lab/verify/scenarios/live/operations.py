"""Operator requests, sent to a live cluster through its HTTP API."""

from typing import Any
from urllib.parse import quote

from cli.io.client import Client
from coordinator.io.api.handlers.migration_options import OPTION_FIELDS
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
    StartCluster,
    StartNode,
    StartVm,
    StopCluster,
    StopNode,
    StopVm,
    SwitchResource,
)
from protocol.workload import format_workload


async def send_request(api: Client, request: Request) -> dict[str, Any]:
    """Send a request to the matching route and return the response body."""
    body: dict[str, Any]
    match request:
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
        case MigrateVm(vm, to, policy, verify, options):
            chosen = {
                field: dict(options)[name]
                for field, name in OPTION_FIELDS.items()
                if name in dict(options)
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
        case ResumeNode(node, failback):
            path, body = f"/nodes/{node}/resume", {"failback": failback.value}
        case StopNode(node):
            path, body = f"/nodes/{node}/stop", {}
        case StartNode(node):
            path, body = f"/nodes/{node}/start", {}
        case ForceQuorum(nodes, oath):
            path, body = "/quorum/force", {"nodes": list(nodes), "oath": oath}
        case _:
            return await _send_config_request(api, request)
    response: dict[str, Any] = await api.post(path, body)
    return response


async def _send_config_request(api: Client, request: Request) -> dict[str, Any]:
    response: dict[str, Any]
    match request:
        case StopCluster():
            response = await api.post("/cluster/stop")
        case StartCluster():
            response = await api.post("/cluster/start")
        case SwitchResource(volume, online):
            disk = quote((await api.get(f"/volumes/{volume}"))["disk"])
            response = await api.post(f"/resources/{disk}/{'start' if online else 'stop'}")
        case EvictNode(node):
            response = await api.delete(f"/nodes/{node}")
        case SetWeight(node, weight):
            response = await api.patch(f"/nodes/{node}", {"weight": weight})
        case SetProperties(settings):
            await api.patch("/cluster/properties", dict(settings))
            response = {}
        case SetQuorum(mode, witness):
            witness_body = witness and {
                "name": witness.name,
                "kind": witness.kind.value,
                "path": witness.path,
            }
            body = {"mode": mode.value, **({"witness": witness_body} if witness_body else {})}
            response = await api.put("/quorum", body)
        case _:
            raise ValueError(f"unsupported request for a live lab: {request}")
    return response
