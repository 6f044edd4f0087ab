"""Agent process startup: build the driver from the parsed options and run it until a signal."""

import argparse
import asyncio
import ipaddress
import json
import os
import resource
import signal
import sys
from concurrent.futures import ThreadPoolExecutor

import uvloop

from agent.config import AgentConfig
from agent.io import malloc
from agent.io.clock import follow
from agent.io.driver import Driver
from agent.io.log import Log
from agent.io.state_dir import StateFolder
from agent.memory.io.dirty_tracker import choose_tracker
from agent.migration.io.source import Source
from agent.migration.stream.io.tls_certificate import Credentials
from agent.network.io.proxy_adapter import Cable
from agent.policies import Shelf
from agent.policies.io.loader import with_plug_ins
from agent.vm.io.fork_server import WarmParent
from protocol.installation import Edition, Installation
from protocol.names import Endpoint, NetworkName, NodeName
from protocol.processors import PROCESSORS

THREADS_MAX = 96
"""Each migration blocks up to four threads on its peer, and a node may run 16 migrations.

Waiting for a free thread would prolong a guest's pause.
"""


def run(chosen: argparse.Namespace, source: type[Source] | None = None) -> None:
    """Run the node until SIGTERM or SIGINT. Raises `ClusterError` or `ValueError` on failure."""
    malloc.share_among_threads()
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))  # each VM needs several descriptors
    if chosen.clock is not None:
        follow(chosen.clock)  # before the fork server starts, so that workers inherit the clock
    policies = with_plug_ins(chosen.policy_file)
    state = StateFolder(chosen.state_dir)
    # The tracker probe and the fork server both fork, so they must precede any loop or thread.
    tracker, why = choose_tracker(chosen.tracker)
    Log().info("tracker-chosen", tracker=tracker, why=why)
    warm = WarmParent.fork()
    try:
        uvloop.run(_live(chosen, state, warm, tracker, policies, source or Source))
    finally:
        warm.close()


def _ready(fd: int | None, words: dict[str, object]) -> None:
    """Write the ready line to `fd` and close it, or to stdout if there is no `fd`."""
    line = f"ready {json.dumps(words)}\n".encode()
    if fd is None:
        sys.stdout.buffer.write(line)
        sys.stdout.flush()
        return
    os.write(fd, line)
    os.close(fd)


async def _live(
    chosen: argparse.Namespace,
    state: StateFolder,
    warm: WarmParent,
    tracker: str,
    policies: Shelf,
    source: type[Source],
) -> None:
    pool = ThreadPoolExecutor(THREADS_MAX, "agent")
    asyncio.get_running_loop().set_default_executor(pool)
    credentials = Credentials().begun()
    addresses = {NetworkName(name): address for name, address in chosen.addresses.items()}
    known_at = tuple((NetworkName(name), at) for name, at in chosen.known_at.items())
    coordinators = [(_own_address(addresses, at), at, port) for at, port in chosen.coordinators]
    beat_log = None if chosen.beat_log is None else chosen.beat_log / f"{chosen.node}.log"
    disks = None
    if chosen.portals:  # lazy import: a node without a SAN starts faster
        from agent.io.disk_setup import chosen_disks

        disks = chosen_disks(chosen, state.path, addresses)
    driver = Driver(
        state,
        warm,
        tracker,
        addresses,
        coordinators,
        source=source,
        beat_log=beat_log,
        disks=disks,
        kept_bytes=chosen.kept_bytes,
        memory_bytes=chosen.memory_bytes,
        credentials=credentials,
        cables=_cables(chosen.vms, addresses),
    )
    beats, migrations = await driver.listen(chosen.heartbeat_port, chosen.migration_port)
    csv_port = 0 if disks is None else await disks.open(chosen.csv_port)
    endpoint = Endpoint(known_at, beats, migrations, csv_port)
    config = _config(chosen, endpoint, tracker, policies, credentials.certificate)
    stop = _stopped()
    words: dict[str, object] = {
        "node": chosen.node,
        "pid": os.getpid(),
        "heartbeat_port": beats,
        "migration_port": migrations,
        "csv_port": csv_port,
        "tracker": tracker,
    }
    _ready(chosen.ready_fd, words)
    try:
        await driver.run(config, stop)
    finally:
        if disks is not None:
            await disks.close()


def _config(
    chosen: argparse.Namespace,
    endpoint: Endpoint,
    tracker: str,
    policies: Shelf,
    certificate: bytes,
) -> AgentConfig:
    """Build the agent's configuration from the options and the bound `endpoint`."""
    return AgentConfig(
        node=NodeName(chosen.node),
        endpoint=endpoint,
        memory_bytes=chosen.memory_bytes,
        tracker=tracker,
        policies=policies,
        prevents_quorum=chosen.prevent_quorum,
        switches=tuple(chosen.switch),
        certificate=certificate,
        processor=PROCESSORS[chosen.processor],
        installation=Installation(
            Edition(chosen.edition), not chosen.without_clustering, chosen.managed_by
        ),
    )


def _stopped() -> asyncio.Event:
    """Return an event that is set on SIGTERM or SIGINT."""
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    return stop


def _cables(
    vms: list[tuple[str, str, int]], addresses: dict[NetworkName, str]
) -> tuple[Cable, ...]:
    """Return the relay tunnel for the VM NICs of each subnet."""
    return tuple(
        Cable(subnet, _own_address(addresses, host), host, port) for subnet, host, port in vms
    )


def _own_address(addresses: dict[NetworkName, str], host: str) -> str:
    """Return the local address that shares the longest prefix with `host`."""
    there = int(ipaddress.ip_address(host))
    return min(addresses.values(), key=lambda own: int(ipaddress.ip_address(own)) ^ there)
