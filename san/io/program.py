"""The SAN process: builds the target from the command-line options and serves until stopped."""

import argparse
import asyncio
import ctypes
import gc
import json
import os
import signal
import socket
import stat
import sys
from functools import partial
from pathlib import Path

import structlog
import uvloop
import xxhash

from protocol.errors import Refused
from protocol.io.local_addresses import (
    listening_socket,
    require_any_address,
)
from protocol.io.os_errors import in_words
from protocol.io.owner_gate import OwnerGate, ProtocolFactory
from protocol.io.text_file import read_text_file
from protocol.iscsi.chap import SECRET_BYTES_MIN, Credentials
from protocol.iscsi.names import normalize_name
from protocol.json_text import parse_json
from protocol.units import MIB
from san.config import PORTAL_GROUP, ChapConfig, TargetConfig
from san.core import TargetCore
from san.io.admin import AdminServer
from san.io.connection import InitiatorConnection
from san.io.lun_file import LunFile
from san.io.medium import Medium
from san.io.target import Target
from san.io.write_log import WriteLog
from san.logical_unit import LogicalUnit, UnitProperties
from san.units import Units

LOCALLY_ASSIGNED = "3"
MALLOC_MMAP_THRESHOLD, MALLOC_TRIM_THRESHOLD = -3, -1
MMAP_THRESHOLD_BYTES = 32 << 20


def run(args: argparse.Namespace) -> None:
    """Serve until SIGTERM or SIGINT. Raises `ClusterError` or `ValueError` if startup fails."""
    require_any_address((host for host, _ in args.portals), structlog.get_logger().warning)
    _tune_allocator()
    uvloop.run(_serve(args))


def _tune_allocator() -> None:
    """Tune malloc to keep freed buffers, so that requests do not fault in new pages.

    Also run the cycle collector rarely: PDUs and tasks have no cycles but would be scanned
    repeatedly.
    """
    gc.freeze()
    gc.set_threshold(50_000, 20, 20)
    libc = ctypes.CDLL(None)
    libc.mallopt(MALLOC_MMAP_THRESHOLD, MMAP_THRESHOLD_BYTES)
    libc.mallopt(MALLOC_TRIM_THRESHOLD, 4 * MMAP_THRESHOLD_BYTES)


async def _serve(args: argparse.Namespace) -> None:
    config = TargetConfig(
        normalize_name(args.target),
        chap=None if args.chap_file is None else read_chap(args.chap_file),
    )
    folder = args.state_dir / "luns"
    for part in (args.state_dir, folder):
        part.mkdir(mode=0o700, parents=True, exist_ok=True)
    evidence = WriteLog(args.state_dir / "evidence")
    files = {name: _open_lun(folder / f"{name}.img", size) for name, size in args.luns.items()}
    for file in files.values():
        file.is_temporary = args.temporary
    ids = {name: unit_id(config.name, name) for name in files}
    units = {
        lun: LogicalUnit(
            UnitProperties(ids[name], file.blocks, target=config.name, ports=(PORTAL_GROUP,)),
            file.load(),
        )
        for lun, (name, file) in enumerate(files.items())
    }
    media = {lun: Medium(lun, file, evidence) for lun, file in enumerate(files.values())}
    listening = [_bind(host, port) for host, port in args.portals]
    portals = tuple(_address(*sock.getsockname()[:2]) for sock in listening)
    target = Target(TargetCore(config, Units(units), portals), media)
    loop = asyncio.get_running_loop()
    gate = None
    if args.owner_only or config.chap is None:
        other_remedy = "" if args.owner_only else ", or start the SAN with --chap-file or --trust"
        gate = OwnerGate(args.trust, structlog.get_logger().warning, other_remedy)
    servers = [
        await loop.create_server(_factory(target, portal, gate), sock=sock, backlog=64)
        for portal, sock in zip(portals, listening, strict=True)
    ]
    admin = AdminServer(target)
    await admin.listen(args.state_dir / "admin.sock")
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    fields = {"name": args.name, "pid": os.getpid(), "target": config.name}
    _announce_ready(args.ready_fd, {**fields, "portals": list(portals), "luns": ids})
    await stop.wait()
    admin.close()
    for server in servers:
        server.close()
    await target.close()
    evidence.close()


def _factory(target: Target, portal: str, gate: OwnerGate | None) -> ProtocolFactory:
    factory = partial(InitiatorConnection, target, portal)
    return factory if gate is None else gate.guard(factory)


def _bind(host: str, port: int) -> socket.socket:
    try:
        return listening_socket(host, port)
    except OSError as error:
        raise Refused(
            f"cannot listen on {host}:{port}: {error.strerror}; choose another --portal."
        ) from None


def _address(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _open_lun(path: Path, size_bytes: int) -> LunFile:
    """Open a LUN's file, creating it if it is missing. It is never resized."""
    if not path.exists():
        LunFile.create(path, size_bytes)
    file = LunFile.open(path)
    actual_bytes = file.blocks * file.block_bytes
    if actual_bytes != size_bytes:
        file.close()
        raise Refused(
            f"{path} has {actual_bytes} bytes, but {size_bytes} were requested: specify its "
            "current size or another LUN name."
        )
    return file


def unit_id(target: str, name: str) -> str:
    """Return the LUN's NAA id, which is the same across restarts and portals."""
    return LOCALLY_ASSIGNED + xxhash.xxh64_hexdigest(f"{target}/{name}".encode())[1:]


def read_chap(path: Path) -> ChapConfig:
    """Read CHAP credentials from a file that only its owner can access. Raises `Refused`."""
    try:
        if stat.S_IMODE(path.stat().st_mode) & 0o077:
            raise Refused(f"{path} can be read by others: chmod 600 it first.")
        fields = parse_json(read_text_file(path, MIB))
        chap = Credentials(str(fields["name"]), str(fields["secret"]).encode())
        mutual = None
        if "mutual_name" in fields:
            secret = str(fields["mutual_secret"]).encode()
            mutual = Credentials(str(fields["mutual_name"]), secret)
    except (OSError, ValueError, TypeError, KeyError) as error:
        raise Refused(
            f"{path} is not a JSON object with name and secret: {in_words(error)}."
        ) from None
    for known in (chap, mutual):
        if known is not None and len(known.secret) < SECRET_BYTES_MIN:
            raise Refused(f"{path}: a CHAP secret must have at least {SECRET_BYTES_MIN} bytes.")
    if mutual is not None and mutual.secret == chap.secret:
        raise Refused(f"{path}: the two secrets must differ.")
    return ChapConfig((chap,), mutual)


def _announce_ready(fd: int | None, fields: dict[str, object]) -> None:
    """Write the ready line to `fd` and close it, or to stdout if `fd` is None."""
    line = f"ready {json.dumps(fields)}\n".encode()
    if fd is None:
        sys.stdout.buffer.write(line)
        sys.stdout.flush()
        return
    os.write(fd, line)
    os.close(fd)
