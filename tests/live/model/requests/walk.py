"""Sends requests of every write operation to a checked lab. Only the checker's model judges them.

Each pass takes all operations in a random order. A step draws requests until one is accepted, so
the refusals on the way test that a refused request changes nothing.
"""

import contextlib
import json
from collections import Counter
from collections.abc import AsyncIterator
from pathlib import Path
from random import Random

import hvlab
from cli.commands.vm.transfer import import_fields
from cli.errors import CliError
from cli.io.client import Client
from lab.common.polling import Poll
from tests.live.model.requests.objects import Objects, names, rows_or_none
from tests.live.model.requests.operations import Request, draw_request, write_operations
from tests.live.model.requests.values import Values
from tests.live.model.sequences.walk import Setup

TRIES = 30
SETTLE_S = 3.0
QUORUM_LOSS_S = 15.0
RESTORE_S = 90.0

BEFORE = {
    "migrateVm": "cancelAttempt",
    "moveStorage": "cancelStorageMove cancelJob",
    "exportVm": "cancelTransfer importVm compareImport importVhd",
    "validate": "cancelValidation",
    "startRecording": "readRecording",
    "pauseVm": "resumeVm",
    "saveVm": "discardState",
    "stopVm": """
        setVm addVmDisk addDvdDrive setDrive removeScsiController
        addAdapter removeAdapter moveStoppedVm
    """,
    "pauseNode": "resumeNode",
    "addDisk": "moveDisk removeDisk addVolume",
    "delete_vms delete_vhds": "removeVolume renameVolume",
    "delete_vms evictNode": "addCluster",
    "delete_vms delete_vhds remove_storage": "removeCluster",
    "delete_vms delete_vhds remove_storage removeCluster": "formCluster",
    "create_child_disk": "mergeVhd setVhdParent compactVhd convertVhd",
    "stopVm addVmDisk": "removeVmDisk removeDrive",
    "meter_vms": "resetMetering",
    "lose_quorum": "forceQuorum",
    "addDisk removeDisk": "clearReservation",
    "quarantine_node": "clearQuarantine",
    "block_fencing": "forceDisk",
    "removeVmRole": "makeVmHighlyAvailable",
    "stopNode": "startNode",
    "evictNode": "joinNode clearNode",
    "stopCluster": "startCluster",
    "createAffinityRule": "setAffinityRule deleteAffinityRule",
    "createGroupSet": "setGroupSet deleteGroupSet",
    "addHostAdapter": "setHostAdapter removeHostAdapter",
    "createVhd": "deleteVhd deleteVhdFile moveVhd mountVhd",
    "createCheckpoint": "deleteCheckpoint applyCheckpoint renameCheckpoint exportCheckpoint",
}
"""The operations or methods of `Walk` that give others something to act on, and those others."""

GIVEN_BODIES = {"readRecording", "importVm", "compareImport"}
"""Only an earlier reply or an export can give these."""

PREPARATIONS = {name: first.split() for first, names in BEFORE.items() for name in names.split()}


class Walk:
    def __init__(self, lab: hvlab.Lab, folder: Path) -> None:
        self.lab = lab
        self.folder = folder
        self.api = Client(lab.api, timeout_s=0)
        self.operations = write_operations()
        self.log: list[str] = []
        self.accepted: Counter[str] = Counter()
        self._random = Random(0)
        self._reply: dict = {}
        self._has_faults = False

    async def take_random_steps(self, seed: int, count: int) -> None:
        order: list[str] = []
        for number in range(count):
            # A step's draws depend on the lab's state, so they must not shift those of later steps.
            self._random = Random(f"{seed}/{number}")
            order = order or self._random.sample(sorted(self.operations), len(self.operations))
            await self.take(order.pop())

    async def take(self, name: str) -> None:
        for first in PREPARATIONS.get(name, ()):
            await (self._try(first) if first in self.operations else getattr(self, first)())
            if not name.startswith(("cancel", "read")):
                await self._settle()
        await self._try(name)
        await self._settle()
        await self._keep_the_lab_usable()

    async def delete_vms(self) -> None:
        for vm in names(await self.api.get("/vms")):
            await self._send_plain("stopVm", vm=vm)
        await self._settle()
        for vm in names(await self.api.get("/vms")):
            await self._send_plain("deleteVm", vm=vm)

    async def delete_vhds(self) -> None:
        rows = await rows_or_none(self.api, "/vhds")
        for row in sorted(rows, key=lambda row: row["parent"] is None):
            for node in names(await self.api.get("/nodes")):
                body = {"path": row["full_path"], "node": node, "on": False}
                await self._send_plain("mountVhd", body)
            await self._send_plain("deleteVhdFile", {"path": row["full_path"]})

    async def remove_storage(self) -> None:
        await self._send_plain("setQuorum", {"mode": "NodeMajority"})
        for volume in names(await self.api.get("/volumes")):
            await self._send_plain("removeVolume", volume=volume)
        async for _ in Poll(SETTLE_S, 0.3):
            disks = [row["name"] for row in await self.api.get("/disks") if row["clustered"]]
            if all([await self._send_plain("removeDisk", disk=disk) for disk in disks]):
                return

    async def meter_vms(self) -> None:
        for vm in names(await self.api.get("/vms")):
            await self._send_plain("setVm", {"resource_metering": True}, vm=vm)

    async def create_child_disk(self) -> None:
        values = Values(self._random, await Objects.read(self.api), self.folder)
        parent = values.new_vhd()
        await self._send_plain("createVhd", {"path": parent, "size": "1MiB"})
        await self._settle()
        await self._send_plain("createVhd", {"path": values.new_vhd(), "parent": parent})

    async def lose_quorum(self) -> None:
        for node in self._random.sample(names(await self.api.get("/installations"), "node"), 2):
            await self._kill(node)
        async for _ in Poll(QUORUM_LOSS_S, 0.2):
            if not (await self.api.get("/quorum"))["has_quorum"]:
                return

    async def quarantine_node(self) -> None:
        if await self._send_plain("setProperties", {"QuarantineThreshold": 1}):
            await self._lose_node()
            await self.lab.heal_all()

    async def block_fencing(self) -> None:
        await self._kill("san")
        await self._lose_node()

    async def _lose_node(self) -> None:
        node = self._random.choice(names(await self.api.get("/nodes")))
        await self._kill(node)
        async for _ in Poll(QUORUM_LOSS_S, 0.2):
            if (await self.api.node(node))["state"] == "Down":
                return

    async def _kill(self, program: str) -> None:
        self.log.append(f"fault kill {program}")
        await self.lab.fault("kill", program)
        self._has_faults = True

    async def _try(self, name: str) -> None:
        values = Values(self._random, await Objects.read(self.api), self.folder)
        for _ in range(TRIES):
            given = await self._given(name, values)
            request = await draw_request(self.api, values, self.operations[name], **given)
            if await self._send(request):
                return

    async def _given(self, name: str, values: Values) -> dict:
        if name not in GIVEN_BODIES:
            return {}
        if name == "readRecording":
            return {"recording": self._reply.get("recording", "0" * 16), "stop": True}
        return import_body(values)

    async def _send(self, request: Request, cluster: str = "") -> bool:
        name = request.operation.name
        try:
            reply = await request.send(self.api.for_cluster(cluster) if cluster else self.api)
        except CliError as error:
            self.log.append(f"  {request}: {error.code}: {error}")
            if "internal" in error.code:
                raise
            return False
        self.log.append(str(request))
        self.accepted[name] += 1
        self._reply = reply if isinstance(reply, dict) else {}
        return True

    async def _send_plain(self, name: str, body=None, cluster: str = "", **parameters) -> bool:
        return await self._send(Request(self.operations[name], parameters, {}, body), cluster)

    async def _settle(self) -> None:
        """Let short jobs end, and the checker read the result. Longer ones overlap later steps."""
        async for _ in Poll(SETTLE_S, 0.05):
            if not (await Objects.read(self.api)).is_busy:
                break
        with contextlib.suppress(hvlab.Inconclusive):
            await self.lab.disruptions()  # which brings the record up to the present

    async def _keep_the_lab_usable(self) -> None:
        """Undo what would have nearly all later requests refused."""
        if self._has_faults:
            self._has_faults = False
            await self.lab.heal_all()
        async for _ in Poll(RESTORE_S, 0.3):
            if await self._restore():
                return
        raise AssertionError("the cluster does not come back")

    async def _restore(self) -> bool:
        """Take the next step towards a whole cluster. Return whether there is none."""
        status = await self.api.get("/status/summary")
        now = await Objects.read(self.api)
        servers = names(now.installations, "node")
        for server in now.installations:
            if not server["failover_clustering"]:
                body = {"failover_clustering": True}
                await self._send_plain("setInstallation", body, node=server["node"])
                return False
        if not status["cluster"]:
            await self._send_plain("formCluster", {"name": "again", "nodes": servers})
            return False
        for other in (await self.api.get("/clusters"))[1:]:
            await self._send_plain("removeCluster", cluster=other["name"])
            return False
        if (await self.api.get("/cluster"))["state"] == "Stopped":
            await self._send_plain("startCluster")
            return False
        for server in sorted({*servers} - {*names(now.nodes)}):
            await self._send_plain("setProperties", {"AddEvictDelay": 0})
            await self._send_plain("clearNode", node=server)
            await self._send_plain("joinNode", {"node": server, "force": True})
            return False
        for node in now.nodes:
            if "Quarantined" in node["status_information"]:
                await self._send_plain("clearQuarantine", node=node["name"])
            elif node["stopped"]:
                await self._send_plain("startNode", node=node["name"])
        if not all(node["state"] in ("Up", "Paused") for node in now.nodes):
            return False
        await self._add_what_is_missing(now)
        return status["quorum"]["has_quorum"]

    async def _add_what_is_missing(self, now: Objects) -> None:
        """Only now and then, so that steps also meet a paused cluster or one without VMs."""
        if self._random.random() < 0.5:
            return
        paused = [node["name"] for node in now.nodes if node["paused"]]
        for node in paused[1:]:
            await self._send_plain("resumeNode", node=node)
        for volume in now.volumes:
            if volume["maintenance"]:
                await self._send_plain("maintainVolume", {"on": False}, volume=volume["name"])
        for _ in range(2 - len(now.volumes)):
            await self._try("addDisk")
            await self._try("addVolume")
        if len(now.vms) < 3:
            body = {"name": f"vm{len(self.log)}", "memory": "2MiB", "disks": ["1MiB"]}
            await self._send_plain("createVm", body | {"workload": "ledger:rate=10/s"})
        elif not any(vm["running"] for vm in now.vms):
            await self._try("startVm")


def import_body(values: Values) -> dict:
    manifests = sorted(values.folder.glob("exports/*/*/*.json"))
    if not manifests:
        return {"name": "missing", "memory": "2MiB", "folder": values.new_folder()}
    file = values.one_of(manifests)
    body = import_fields(json.loads(file.read_text())) | {"folder": str(file.parent)}
    body["node"] = values.node()
    body["name"] = values.one_of((body["name"], "imported", "copy"))
    return {name: value for name, value in body.items() if value is not None}


@contextlib.asynccontextmanager
async def walking(folder: Path, setup: Setup) -> AsyncIterator[Walk]:
    """A failure, also one of the checker, lists the requests. The refused ones are indented."""
    (folder / "share").mkdir(parents=True)
    lab = hvlab.Lab(topology=setup.topology, personality=setup.personality, check=True)
    log: list[str] = []
    try:
        async with lab:
            walk = Walk(lab, folder)
            log = walk.log
            yield walk
    except Exception as error:
        error.add_note("\n".join([f"The requests so far, with {setup}:", *log]))
        raise
