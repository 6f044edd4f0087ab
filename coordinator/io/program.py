"""Startup and shutdown of the coordinator process."""

import asyncio
import contextlib
import itertools
import json
import logging
import os
import re
import signal
import socket
import ssl
import stat
import time
import uuid
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import structlog
from aiohttp import web
from aiohttp.http import HttpProcessingError

from coordinator.access import Tokens
from coordinator.config import CoordinatorConfig, Network
from coordinator.core import CoordinatorCore
from coordinator.history.io.log_rotator import rotating
from coordinator.io.api.auth import Authenticator
from coordinator.io.api.request_journal import RequestJournal
from coordinator.io.api.server import ETCD, application, report_not_applied, unavailable_application
from coordinator.io.api.tls_listener import TlsListener
from coordinator.leadership.io.role import RoleSwitch
from coordinator.multicluster.io.cluster_host import ClusterHost
from coordinator.multicluster.io.slot import StandaloneDriver
from coordinator.store.io.etcd import INSTANCE_ID, EtcdStore, default_prefix
from coordinator.store.io.etcd_gateway import NO_CREDENTIALS, AccessDenied, Credentials
from coordinator.store.io.sqlite import STORE, SqliteStore
from protocol.auth.io import authenticator as cluster_auth
from protocol.auth.io.authenticator import FailureLog
from protocol.auth.secret import ClusterSecret
from protocol.errors import Refused, StoreError
from protocol.io.atomic_file import replace_file
from protocol.io.clock import boot_id, boottime, wall_offset_s
from protocol.io.link import serve_links
from protocol.io.local_addresses import (
    listening_socket,
    require_any_address,
)
from protocol.io.log_rotation import LogRotation
from protocol.io.os_errors import in_words
from protocol.io.peer_owner import PeerOwners
from protocol.names import Timing
from protocol.windows.personalities import STRICT_LOGICAL_PROCESSORS, Personality

SHUTDOWN_TIMEOUT_S = 2.0
"""How long responses in flight may take during shutdown."""

ETCD_RETRY_S = 1.0
API_CLIENT = "API client"


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """The command-line settings."""

    state_dir: Path
    lab: str
    leader: str
    listen: tuple[tuple[str, int], ...]
    api: tuple[str, int]
    api_names: tuple[str, ...]
    networks: tuple[Network, ...]
    timing: Timing
    ready_fd: int | None
    personality: Personality = Personality.R2008
    strict: bool = False
    etcd: tuple[str, ...] = ()
    """Endpoints of the etcd that several coordinators share. Empty: use SQLite."""

    cluster_prefix: str = ""
    """The prefix of this cluster's keys in etcd. Empty: `hvlab/LAB`."""

    etcd_credentials: Credentials = NO_CREDENTIALS
    waits_for_etcd: bool = False

    api_tls: ssl.SSLContext | None = None
    api_url: str = ""
    """The URL that followers report for this coordinator. Empty: that of its address."""

    node_folders: tuple[str, ...] = ()

    not_applied_marker: Path | None = None
    """A file that exists while the lab lacks changes of its topology."""

    tokens: Tokens
    """Without any, the API admits only the user who runs the coordinator."""

    cluster_secret: ClusterSecret

    etcd_compaction_s: float = 0.0
    """0 leaves compaction to etcd or its operator."""

    log_rotation: LogRotation | None = None


async def run(settings: Settings) -> None:
    """Lead or follow until SIGTERM or SIGINT. A failed start changes no row."""
    _make_state_dir(settings.state_dir)
    addresses = [host for host, _ in (*settings.listen, settings.api)]
    require_any_address(addresses, structlog.get_logger(part="program").warning)
    failures = FailureLog(structlog.get_logger(part="auth").warning)
    on_api_failure = partial(failures.record, API_CLIENT)
    credentials = replace(settings.etcd_credentials, on_denied=partial(failures.record, ETCD))
    settings = replace(settings, etcd_credentials=credentials)
    async with contextlib.AsyncExitStack() as stack:
        peers = stack.enter_context(contextlib.closing(PeerOwners.open(settings.api[0])))
        authenticator = Authenticator(settings.tokens, os.geteuid(), peers, on_api_failure)
        slots = ClusterHost(partial(_open_slot, settings), settings.timing, grows=not settings.etcd)
        stack.push_async_callback(slots.close)
        try:
            await slots.open(1)
        except StoreError as exc:
            if not (isinstance(exc, AccessDenied) or (settings.waits_for_etcd and settings.etcd)):
                raise
            if not await _open_when_allowed(slots, exc, settings, authenticator, on_api_failure):
                return
            failures.resolve(ETCD)
        for number in range(2, _count_slots(settings.state_dir) + 1):
            await slots.open(number)
        for signal_number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(signal_number, slots.stop)
        control = []
        agent_auth = cluster_auth.Authenticator(settings.cluster_secret, settings.leader, failures)
        for host, port in settings.listen:
            server = await serve_links(host, port, slots.serve, auth=agent_auth)
            await stack.enter_async_context(server)
            control.append(format_address(server.host, server.port))
        first = slots.first
        app = application(
            first.routes.values(),
            first.feed,
            settings.api_names,
            slots.of,
            authenticator,
            partial(_rejected, failures),
            journal=stack.enter_context(contextlib.closing(RequestJournal())),
        )
        if settings.not_applied_marker is not None:
            report_not_applied(app, settings.not_applied_marker)
        close, api = await serve_http(app, *settings.api, settings.api_tls, on_api_failure)
        stack.push_async_callback(close)
        if settings.ready_fd is not None:
            _report_ready(settings.ready_fd, control, api)
        structlog.get_logger(part="program").info("ready", control=control, api=api)
        async with rotating(settings.log_rotation):
            await slots.run(settings.api_url or api)
    structlog.get_logger(part="program").info("ended")


async def _open_when_allowed(
    slots: ClusterHost,
    error: StoreError,
    settings: Settings,
    authenticator: Authenticator,
    on_api_failure: Callable[[str, str], None],
) -> bool:
    """Open the first slot once etcd accepts us. Return False if a signal comes first.

    Meanwhile the API answers with the cause, so that `hvlab status` shows it from any machine.
    """
    stopped = asyncio.Event()
    for signal_number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(signal_number, stopped.set)
    app = unavailable_application(lambda: error, settings.api_names, authenticator)
    close, api = await serve_http(app, *settings.api, settings.api_tls, on_api_failure)
    structlog.get_logger(part="program").info("waiting-for-etcd", api=api)
    try:
        while True:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(stopped.wait(), ETCD_RETRY_S)
                return False
            try:
                await slots.open(1)
            except StoreError as exc:
                error = exc
            else:
                break
    finally:
        await close()
    return not stopped.is_set()


def _rejected(failures: FailureLog) -> list[dict[str, object]]:
    """Return the rows of `rejected` in the status."""
    return [
        {
            "peer": failure.peer,
            "address": failure.address,
            "reason": failure.reason,
            "count": failure.count,
        }
        for failure in failures.current()
    ]


def _slot_folder(state_dir: Path, slot: int) -> Path:
    """Return the folder of a cluster slot. Slot 1 uses the state folder itself."""
    return state_dir if slot == 1 else state_dir / "clusters" / str(slot)


def _count_slots(state_dir: Path) -> int:
    """Count the cluster slots from earlier runs. Slots are numbered without gaps."""
    return next(
        n for n in itertools.count(1) if not (_slot_folder(state_dir, n + 1) / STORE).exists()
    )


async def _open_slot(
    settings: Settings, slot: int
) -> tuple[SqliteStore | EtcdStore, RoleSwitch | StandaloneDriver]:
    """Open the store of a cluster slot and create the role that serves it."""
    store = await _open_store(settings, slot)
    try:
        config = partial(_config, settings, await store.secret(), slot)
    except BaseException:
        await store.close()
        raise
    if isinstance(store, EtcdStore):
        return store, RoleSwitch(
            store, config, boottime, settings.state_dir, settings.etcd_compaction_s
        )
    core = CoordinatorCore(config(), boottime())
    leader = _leader_name(settings, slot)
    return store, StandaloneDriver(core, store, leader, state_dir=settings.state_dir)


async def _open_store(settings: Settings, slot: int) -> SqliteStore | EtcdStore:
    if not settings.etcd:
        folder = _slot_folder(settings.state_dir, slot)
        _make_state_dir(folder)
        return await SqliteStore.open(folder / STORE)
    prefix = settings.cluster_prefix or default_prefix(settings.lab)
    store = await EtcdStore.open(settings.etcd, prefix, settings.etcd_credentials)
    try:
        await store.claim(settings.lab, settings.leader, _instance_id(settings.state_dir))
        await store.upgrade()
    except BaseException:
        await store.close()
        raise
    return store


async def serve_http(
    app: web.Application,
    host: str,
    port: int,
    tls: ssl.SSLContext | None = None,
    on_failure: Callable[[str, str], None] = lambda address, cause: None,
) -> tuple[Callable[[], Awaitable[None]], str]:
    """Serve `app` on one address. Return a shutdown function and the URL.

    `on_failure` receives each client whose TLS handshake fails, and the cause.
    """
    sock = _tcp_socket(host, port)
    try:
        # A client that disconnects cancels its handler; its request continues in the core.
        runner = web.AppRunner(
            app,
            handler_cancellation=True,
            access_log=None,
            logger=_http_log(),
            shutdown_timeout=SHUTDOWN_TIMEOUT_S,
        )
        await runner.setup()
        if tls is None:
            await web.SockSite(runner, sock).start()
    except BaseException:
        sock.close()
        raise
    address = format_address(*sock.getsockname()[:2])
    if tls is None:
        return runner.cleanup, f"http://{address}"
    assert runner.server is not None, "the runner is set up"
    listener = TlsListener(sock, tls, runner.server, on_failure)

    async def close() -> None:
        await listener.close()
        await runner.cleanup()

    return close, f"https://{address}"


class _HttpLog(logging.Handler):
    """Forwards aiohttp's log to structlog. Malformed HTTP is a client error and gets one line."""

    def emit(self, record: logging.LogRecord) -> None:
        log = structlog.get_logger(part="api")
        error = record.exc_info[1] if record.exc_info else None
        if isinstance(error, HttpProcessingError):
            # The parser goes on to quote the offending line, which may hold a token.
            reason = re.split(r"""[:\n]|b?['"]""", error.message, maxsplit=1)[0]
            log.info("no-http", code=error.code, reason=" ".join(reason.split())[:100])
        else:
            log.error(record.getMessage(), exc_info=record.exc_info)


def _http_log() -> logging.Logger:
    log = logging.Logger(
        "http", logging.INFO
    )  # outside the logger tree, so nothing prints it twice
    log.addHandler(_HttpLog())
    return log


def format_address(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _leader_name(settings: Settings, slot: int) -> str:
    """Return the leader name for a slot. Each cluster's log gets a different one."""
    return settings.leader if slot == 1 else f"{settings.leader}/{slot}"


def _config(settings: Settings, secret: bytes, slot: int) -> CoordinatorConfig:
    return CoordinatorConfig(
        lab=settings.lab,
        leader=_leader_name(settings, slot),
        networks=settings.networks,
        wall_offset_s=wall_offset_s(),
        boot_id=boot_id(),
        local_offset_s=float(time.localtime().tm_gmtoff),
        secret=secret,
        node_folders=settings.node_folders,
        personality=settings.personality,
        strict=settings.strict,
        logical_processors=STRICT_LOGICAL_PROCESSORS if settings.strict else 0,
        forecasts=True,
        survives_plan_errors=True,
    )


def _instance_id(folder: Path) -> str:
    """Return the id that distinguishes this coordinator from others with the same name.

    It is created on first use and stored in the state folder.
    """
    path = folder / INSTANCE_ID
    try:
        if not path.exists():
            replace_file(path, uuid.uuid4().hex)
        return path.read_text(encoding="ascii").strip()
    except (OSError, UnicodeDecodeError) as exc:
        raise Refused(f"cannot create or read {path}: {in_words(exc)}") from exc


def _make_state_dir(folder: Path) -> None:
    """Create the state folder. Raises `Refused` if that fails or other users can write to it."""
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        status = folder.stat()
    except OSError as exc:
        raise Refused(f"cannot create the state folder {folder}: {exc.strerror}") from exc
    if status.st_uid != os.geteuid() or status.st_mode & (stat.S_IWGRP | stat.S_IWOTH):
        raise Refused(
            f"other users can write to the state folder {folder}: use a folder that you own, with "
            "mode 0700"
        )


def _tcp_socket(host: str, port: int) -> socket.socket:
    try:
        sock = listening_socket(host, port)
    except OSError as exc:
        raise Refused(f"cannot listen on {host} port {port} for the API: {exc.strerror}") from exc
    sock.setblocking(False)
    return sock


def _report_ready(fd: int, control: list[str], api: str) -> None:
    ready = {"pid": os.getpid(), "control": control, "api": api}
    # The coordinator keeps running if its launcher has already exited.
    with contextlib.suppress(BrokenPipeError), os.fdopen(fd, "wb", buffering=0) as pipe:
        pipe.write(b"ready " + json.dumps(ready).encode() + b"\n")
