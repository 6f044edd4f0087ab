"""Compare direct and redirected I/O on a shared volume, interleaved.

As in a lab, target, owner and client are separate processes, and redirected I/O is authenticated.
This process is the client.
"""

import asyncio
import itertools
import json
import subprocess
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import uvloop

from agent.storage.csv import client_events
from agent.storage.csv.client import Phase
from agent.storage.csv.io.blocks import capacity_blocks, read_blocks, write_transaction
from agent.storage.csv.io.client import ClientDriver
from agent.storage.csv.io.owner_link import RemoteLink
from agent.storage.csv.io.ownership import OwnerDriver
from agent.storage.csv.io.server import VolumeServer
from agent.storage.csv.io.volumes import Volumes
from agent.storage.csv.owner import VolumeOwner
from agent.storage.csvfs.layout import HEAD_BLOCKS
from agent.storage.csvfs.mkfs import format_volume
from agent.storage.iscsi.io.connection import Portal
from agent.storage.iscsi.io.device import IscsiLun
from agent.storage.iscsi.io.targets import Account, IscsiLuns, Settings
from agent.storage.vhd.io.chain import Chain
from lab.bench.experiment.stats import Note
from lab.bench.storage import initiators
from lab.bench.storage.initiators import READS, RUN_S, WRITES, PairedResult, throughput
from lab.deploy.tokens import ensure_cluster_secret
from lab.process.interrupts import shielding_children
from protocol.auth.io.authenticator import NO_SECRET, Authenticator
from protocol.auth.io.secret_file import read_secret
from protocol.disks import DiskId, RegistrationKey, VolumeMode, key_prefix
from protocol.io import timeouts
from protocol.io.packages import child_environment
from protocol.names import ClusterId, Epoch, Incarnation, VmName, VolumeName
from tests.support.tgtd import TARGET

CLUSTER, EPOCH, VOLUME = ClusterId("bench"), Epoch(1), VolumeName("Volume1")
OWNER, CLIENT = Incarnation("owner-1"), Incarnation("client-1")
VM, VHD = VmName("vm1"), "/vm1/disk.vhd"
LUN_BYTES = 512 << 20
VHD_BYTES = 256 << 20
SETTLE_TIMEOUT_S = 10.0
GOAL_REDIRECTED, GOAL_FIRST = 0.4, 0.5


@asynccontextmanager
async def _disk(port: int, me: Incarnation, formats: bool = False) -> AsyncIterator[IscsiLun]:
    """Open the target's only LUN, registered with this incarnation's first key."""
    account = Account(f"iqn.2026-01.hvlab:{me}", TARGET)
    luns = IscsiLuns([Portal("127.0.0.1", port)], account, Settings(unguarded=True))
    await luns.start()
    try:
        (lun,) = luns.luns.values()
        if formats:
            head = await read_blocks(lun, 0, HEAD_BLOCKS)
            await write_transaction(
                lun, format_volume(head, capacity_blocks(lun), bytes(16), VOLUME, 1)
            )
        lun.use(RegistrationKey(key_prefix(CLUSTER, me) + b"\1"))
        async with timeouts.timeout(SETTLE_TIMEOUT_S):
            while not lun.is_usable:
                lun.admit(lun.registrations)
                await asyncio.sleep(0.01)
        yield lun
    finally:
        await luns.close()


def _authenticator(secret_file: Path) -> Authenticator:
    return Authenticator(read_secret(secret_file), "benchmark", NO_SECRET.failures)


async def serve_volume(port: int, auth: Authenticator) -> None:
    """Serve the volume as its owner until standard input closes."""
    loop = asyncio.get_running_loop()
    async with _disk(port, OWNER, formats=True) as lun:
        key = RegistrationKey(key_prefix(CLUSTER, OWNER) + b"\1")
        owner = VolumeOwner(CLUSTER, OWNER, key, EPOCH, {OWNER, CLIENT})
        ownership = OwnerDriver(owner, lun, lambda: True, lambda _: None, lambda: None)
        ownership.start(VOLUME)
        if not await ownership.wait_owned():
            raise RuntimeError("the volume cannot be mounted")
        server = VolumeServer(lambda _: ownership, auth)
        print(json.dumps({"port": await server.listen(["127.0.0.1"], 0), "disk": lun.disk}))
        sys.stdout.flush()
        await loop.run_in_executor(None, sys.stdin.read)
        await server.close()
        await ownership.stop()


class Client:
    """A volume client that can switch between direct and redirected mode."""

    def __init__(self, use: ClientDriver, port: int) -> None:
        self.use = use
        self.volumes = Volumes(lambda _: use)
        self._addresses = (("127.0.0.1", "127.0.0.1", port),)

    async def set_mode(self, mode: VolumeMode) -> None:
        self.use.feed(
            client_events.PlacementChanged(
                client_events.Placement(EPOCH, OWNER, mode, self._addresses)
            )
        )
        wanted = Phase.DIRECT if mode is VolumeMode.DIRECT else Phase.REDIRECTED
        async with timeouts.timeout(SETTLE_TIMEOUT_S):
            while self.use.client.phase is not wanted:  # noqa: ASYNC110
                await asyncio.sleep(0.01)

    async def open_new_disk(self) -> Chain:
        """Create and open a new, unwritten virtual disk."""
        await self.volumes.remove_file(VOLUME, VHD)
        await self.volumes.make_vhd(VOLUME, VHD, VHD_BYTES)
        return await self.volumes.open_vhd(VOLUME, VHD, VM, Epoch(1))


@asynccontextmanager
async def _client(
    target_port: int, owner_port: int, disk: DiskId, auth: Authenticator
) -> AsyncIterator[Client]:
    async with _disk(target_port, CLIENT) as lun:
        use = ClientDriver(
            CLIENT,
            lambda: lun,
            lambda place, feed: RemoteLink(CLUSTER, disk, CLIENT, place, feed, auth),
            lambda _: None,
            lambda access, reason: None,
        )
        use.feed(client_events.DiskAccessChanged(1, is_usable=True))
        client = Client(use, owner_port)
        await client.set_mode(VolumeMode.DIRECT)
        yield client
        await use.stop()


async def _rounds(rounds: int, note: Callable[[str], None], client: Client) -> list[PairedResult]:
    reads = PairedResult(
        "1 MiB sequential reads of a VHD, redirected beside direct", GOAL_REDIRECTED
    )
    writes = PairedResult(
        "1 MiB sequential writes of a VHD, redirected beside direct", GOAL_REDIRECTED
    )
    first = PairedResult("first writes of a VHD beside later ones, direct", GOAL_FIRST)
    offsets = WRITES.offsets(VHD_BYTES)
    for index in range(rounds):
        note(f"redirected, round {index + 1}")
        file = await client.open_new_disk()
        first.ours.append(await throughput(file, WRITES, offsets, flush=True))
        first.theirs.append(await throughput(file, WRITES, offsets, flush=True))
        for pair, load in ((reads, READS), (writes, WRITES)):
            await client.set_mode(VolumeMode.DIRECT)
            pair.theirs.append(await throughput(file, load, itertools.cycle(offsets), RUN_S))
            await client.set_mode(VolumeMode.REDIRECTED)
            pair.ours.append(await throughput(file, load, itertools.cycle(offsets), RUN_S))
        await client.set_mode(VolumeMode.DIRECT)
        await file.close()
    return [reads, writes, first]


def compare_redirected(rounds: int, folder: Path, note: Note) -> list[PairedResult]:
    """Compare redirected ("ours") with direct ("theirs") I/O, and first writes with overwrites."""
    return run_on_volume(partial(_rounds, rounds, note), folder, LUN_BYTES)


def run_on_volume(
    measure: Callable[[Client], Awaitable[list[PairedResult]]], folder: Path, lun_bytes: int
) -> list[PairedResult]:
    """Start a SAN and a volume's owner, and run `measure` as a client in direct mode."""

    async def run(target_port: int, owner_port: int, disk: DiskId) -> list[PairedResult]:
        async with _client(target_port, owner_port, disk, auth) as client:
            return await measure(client)

    with initiators.run_san(folder, lun_bytes) as place:
        secret_file = ensure_cluster_secret(folder)
        auth = _authenticator(secret_file)
        argv = [sys.executable, "-m", "lab.bench.storage.redirected"]
        argv += [str(place.port), str(secret_file)]
        with shielding_children():
            owner = subprocess.Popen(
                argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=child_environment()
            )
        assert owner.stdin is not None
        assert owner.stdout is not None
        try:
            reported = json.loads(owner.stdout.readline())
            return uvloop.run(run(place.port, int(reported["port"]), DiskId(reported["disk"])))
        finally:
            owner.stdin.close()
            owner.wait()
            owner.stdout.close()


if __name__ == "__main__":
    uvloop.run(serve_volume(int(sys.argv[1]), _authenticator(Path(sys.argv[2]))))
