"""`hvlab cluster start` and `stop`: the cluster service on all nodes."""

from typing import TYPE_CHECKING, Annotated

import typer

from cli.command import api_command
from cli.errors import EXIT_OK
from cli.results import watch_memory
from cli.save_room import has_memory, has_mostly_zeros, require_room
from cli.session import Data, NoWait, Session, examples
from cli.settled import wait_for_started_nodes
from cli.waiting import Superseded, wait_for_row

if TYPE_CHECKING:
    from protocol.api.vms import Vm

OFFLINE_ACTION_SAVE = 1
STOP_TIMEOUT_S = 1200.0
"""Saving many large guests takes long. This is the default ShutdownTimeoutInMinutes."""

IgnorePersistentState = Annotated[
    bool,
    typer.Option(
        "--ignore-persistent-state", help="If this starts the cluster, leave all groups offline."
    ),
]


def start_body(ignore_persistent_state: bool) -> Data | None:
    return {"ignore_persistent_state": True} if ignore_persistent_state else None


def _describe(row: Data) -> str:
    nodes = ", ".join(f"{node['name']} {node['state']}" for node in row["nodes"])
    return f"Cluster {row['name']} is {row['state']}: {nodes}"


@api_command
async def stop(session: Session, no_wait: NoWait = False) -> int:
    """Take all groups and disks offline and stop the cluster service on all nodes.

    Each VM is saved, shut down or turned off, as its OfflineAction says. The lab keeps running.
    If the saved states may not fit, nothing is stopped.
    """
    await require_room(session.api, await _read_vms_to_save(session), session.lab_free_bytes())
    async with watch_memory(session, no_wait) as watch:
        row = await session.api.post("/cluster/stop")
        if not no_wait:
            row = await wait_for_row(session, "/cluster", _is_stopped, _describe, STOP_TIMEOUT_S)
        return await watch.show(row, lambda: [f"{_describe(row)}."])


@api_command
async def start(
    session: Session,
    ignore_persistent_state: IgnorePersistentState = False,
    no_wait: NoWait = False,
) -> int:
    """Start the cluster service on all nodes. The groups that were online come online again."""
    row = await session.api.post("/cluster/start", start_body(ignore_persistent_state))
    if not no_wait:
        row = await wait_for_row(session, "/cluster", _is_up, _describe)
        started = [node["name"] for node in row["nodes"] if node["state"] != "Down"]
        await wait_for_started_nodes(session, started, "the cluster was started")
    session.show(row, lambda: [f"{_describe(row)}."])
    return EXIT_OK


async def _read_vms_to_save(session: Session) -> "list[Vm]":
    vms = [vm for vm in await session.api.vms() if vm["home"] and has_memory(vm)]
    not_saved = {
        resource["group"]
        for resource in (await session.api.get("/resources") if vms else ())
        if resource["parameters"].get("OfflineAction", OFFLINE_ACTION_SAVE) != OFFLINE_ACTION_SAVE
    }
    return [vm for vm in vms if vm["name"] not in not_saved and not has_mostly_zeros(vm)]


def _is_stopped(row: Data) -> bool:
    if row["state"] == "Running":
        raise Superseded("the cluster was started again by another request: see hvlab events")
    return bool(row["state"] == "Stopped")


def _is_up(row: Data) -> bool:
    if row["state"] != "Running":
        raise Superseded("the cluster was stopped again by another request: see hvlab events")
    return bool(row["has_quorum"]) and all(node["state"] != "Joining" for node in row["nodes"])


def add_to(cluster: typer.Typer) -> None:
    cluster.command(epilog=examples("hvlab cluster stop"))(stop)
    cluster.command(
        epilog=examples("hvlab cluster start", "hvlab cluster start --ignore-persistent-state")
    )(start)
