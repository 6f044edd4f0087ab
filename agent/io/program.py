"""Agent process startup: build the driver from the parsed options and run it until a signal."""

import argparse
import asyncio
import ipaddress
import json
import os
import resource
import signal
import sys

import uvloop

from agent.config import AgentConfig
from agent.io import malloc
from agent.io.clock import use_clock_page
from agent.io.disk_setup import create_disk_bridge
from agent.io.driver import Driver
from agent.io.log import Logger
from agent.io.state_dir import StateFolder
from agent.memory.io.dirty_tracker import choose_tracker
from agent.migration.io.source import Source
from agent.migration.stream.io.tls_certificate import Credentials
from agent.network.io.proxy_adapter import TunnelConfig
from agent.policies import PolicyRegistry
from agent.policies.io.loader import load_policies
from agent.vm.io.fork_server import ForkServer
from agent.vm.qemu.io.kvm_probe import probe_kvm
from agent.vm.qemu.io.probe import probe_support
from protocol.auth.io.authenticator import Authenticator, FailureLog
from protocol.installation import Edition, Installation
from protocol.io.local_addresses import (
    require_any_address,
)
from protocol.io.thread_pool import ThreadPool
from protocol.names import Endpoint, NetworkName, NodeName
from protocol.processors import PROCESSORS
from protocol.windows.personalities import Personality

THREADS_MAX = 96
"""Each migration blocks up to four threads on its peer, and a node may run 16 migrations.

Waiting for a free thread would prolong a guest's pause.
"""


def run(args: argparse.Namespace, source: type[Source] | None = None) -> None:
    """Run the node until SIGTERM or SIGINT. Raises `ClusterError` or `ValueError` on failure."""
    require_any_address(args.addresses.values(), Logger().warning)
    malloc.use_single_arena()
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(
        resource.RLIMIT_NOFILE, (hard_limit, hard_limit)
    )  # each VM needs several descriptors
    if args.clock is not None:
        use_clock_page(
            args.clock
        )  # before the fork server starts, so that workers inherit the clock
    policies = load_policies(args.policy_file)
    state = StateFolder(args.state_dir)
    # The probes and the fork server all fork, so they must precede any loop or thread.
    tracker, reason = choose_tracker(args.tracker)
    Logger().info("tracker-chosen", tracker=tracker, why=reason)
    linux = probe_support(tracker)
    args.linux_problem, args.linux_tracker = linux.problem or "", linux.tracker
    args.linux_tracking = linux.tracking
    args.machine_types = linux.machine_types
    if linux.problem is None:
        Logger().info("linux-tracker-chosen", tracker=linux.tracker, why=linux.reason)
        if args.accelerator == "kvm":
            args.linux_problem = str(probe_kvm(PROCESSORS[args.processor]) or "")
    fork_server = ForkServer.fork()
    try:
        uvloop.run(_run_node(args, state, fork_server, tracker, policies, source or Source))
    finally:
        fork_server.close()


def _notify_ready(fd: int | None, info: dict[str, object]) -> None:
    """Write the ready line to `fd` and close it, or to stdout if there is no `fd`."""
    line = f"ready {json.dumps(info)}\n".encode()
    if fd is None:
        sys.stdout.buffer.write(line)
        sys.stdout.flush()
        return
    os.write(fd, line)
    os.close(fd)


async def _run_node(
    args: argparse.Namespace,
    state: StateFolder,
    fork_server: ForkServer,
    tracker: str,
    policies: PolicyRegistry,
    source: type[Source],
) -> None:
    pool = ThreadPool(THREADS_MAX, "agent")
    asyncio.get_running_loop().set_default_executor(pool)
    credentials = Credentials().start()
    addresses = {NetworkName(name): address for name, address in args.addresses.items()}
    advertised = tuple((NetworkName(name), at) for name, at in args.known_at.items())
    coordinators = [(_local_address_for(addresses, at), at, port) for at, port in args.coordinators]
    beat_log = None if args.beat_log is None else args.beat_log / f"{args.node}.log"
    log = Logger(part="auth")
    auth = Authenticator(args.secret, args.node, FailureLog(log.warning))
    disks = create_disk_bridge(args, state.path, addresses, auth)
    driver = Driver(
        state,
        fork_server,
        tracker,
        addresses,
        coordinators,
        source=source,
        beat_log=beat_log,
        disks=disks,
        kept_bytes=args.kept_bytes,
        memory_bytes=args.memory_bytes,
        credentials=credentials,
        tunnels=_build_tunnels(args.vms, addresses),
        vm_switch=args.vm_switch,
        auth=auth,
        linux_tracker=args.linux_tracker,
        lab_folder=args.lab_folder,
        relay_socket=args.relay_socket,
    )
    beats, migrations = await driver.listen(
        args.heartbeat_port, args.migration_port, dict(advertised)
    )
    csv_port = await disks.open(args.csv_port)
    endpoint = Endpoint(advertised, beats, migrations, csv_port)
    config = build_config(args, endpoint, tracker, policies, credentials.certificate)
    stop = _stop_on_signal()
    info: dict[str, object] = {
        "node": args.node,
        "pid": os.getpid(),
        "heartbeat_port": beats,
        "migration_port": migrations,
        "csv_port": csv_port,
        "tracker": tracker,
    }
    _notify_ready(args.ready_fd, info)
    try:
        await driver.run(config, stop)
    finally:
        await disks.close()


def build_config(
    args: argparse.Namespace,
    endpoint: Endpoint,
    tracker: str,
    policies: PolicyRegistry,
    certificate: bytes,
) -> AgentConfig:
    """Build the agent's configuration from the options and the bound `endpoint`."""
    return AgentConfig(
        node=NodeName(args.node),
        endpoint=endpoint,
        memory_bytes=args.memory_bytes,
        tracker=tracker,
        policies=policies,
        prevents_quorum=args.prevent_quorum,
        switches=tuple(args.switch),
        certificate=certificate,
        linux_problem=args.linux_problem,
        linux_tracking=args.linux_tracking,
        machine_types=args.machine_types,
        has_local_storage=True,
        processor=PROCESSORS[args.processor].with_accelerator(args.accelerator),
        installation=Installation(
            Edition(args.edition),
            not args.without_clustering,
            args.managed_by,
            args.personality and Personality(args.personality),
        ),
    )


def _stop_on_signal() -> asyncio.Event:
    """Return an event that is set on SIGTERM or SIGINT."""
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    return stop


def _build_tunnels(
    vms: list[tuple[str, str, int]], addresses: dict[NetworkName, str]
) -> tuple[TunnelConfig, ...]:
    """Return the relay tunnel for the VM NICs of each subnet."""
    return tuple(
        TunnelConfig(subnet, _local_address_for(addresses, host), host, port)
        for subnet, host, port in vms
    )


def _local_address_for(addresses: dict[NetworkName, str], host: str) -> str:
    """Return the local address that shares the longest prefix with `host`."""
    remote = int(ipaddress.ip_address(host))
    return min(addresses.values(), key=lambda own: int(ipaddress.ip_address(own)) ^ remote)
