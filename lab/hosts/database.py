"""Backs up and restores the cluster database, with the settings of a host's coordinator."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterable
from pathlib import Path
from urllib.parse import urlsplit

from coordinator.io.credentials import etcd_credentials
from coordinator.leadership.io.election import LEADER_KEY
from coordinator.store.cache import StoreCache
from coordinator.store.interface import Row
from coordinator.store.io import etcd_backup, sqlite_backup
from coordinator.store.io.etcd import EtcdStore, default_prefix
from coordinator.store.io.sqlite_check import StoreInfo
from coordinator.store.rows import CLUSTER, VIEW
from lab.common.errors import LabError
from lab.common.polling import Poll, until
from lab.hosts.manifest import STATE, Manifest, Program
from lab.process.home import unused_name
from protocol.advice import advise
from protocol.errors import StoreError
from protocol.io import timeouts

ETCD_TIMEOUT_S = 15.0
"""Members that were started just before need a few seconds to elect their leader."""

CONNECT_TIMEOUT_S = 2.0
RETRY_INTERVAL_S = 0.5


@contextlib.asynccontextmanager
async def open_etcd(manifest: Manifest, folder: Path) -> AsyncIterator[EtcdStore]:
    """Connect to etcd as the host's coordinator does. Raises LabError."""
    coordinator = _coordinator(manifest)
    urls = coordinator.values("--etcd", folder)
    files = {
        name: next(map(Path, coordinator.values(f"--{name.replace('_', '-')}", folder)), None)
        for name in ("etcd_ca", "etcd_cert", "etcd_key", "etcd_password_file")
    }
    user = next(iter(coordinator.values("--etcd-user", folder)), "")
    try:
        credentials = etcd_credentials(urls, user, **files)
    except ValueError as exc:
        raise LabError(str(exc)) from exc
    async for _ in Poll(ETCD_TIMEOUT_S, RETRY_INTERVAL_S):
        try:
            store = await EtcdStore.open(urls, default_prefix(manifest.cluster), credentials)
            break
        except StoreError as exc:
            cause = exc
    else:
        raise LabError(f"a majority of etcd's members must run for this, but {cause}")
    try:
        yield store
    finally:
        await store.close()


async def backup(manifest: Manifest, folder: Path, to: Path) -> StoreInfo:
    """Raises LabError or ClusterError."""
    coordinator = _coordinator(manifest)
    if not coordinator.values("--etcd", folder):
        return sqlite_backup.backup(coordinator.state_dir(folder), to)
    async with open_etcd(manifest, folder) as store:
        return await etcd_backup.backup(store, to)


async def restore(manifest: Manifest, folder: Path, source: Path, *, force: bool) -> StoreInfo:
    """Replace the database, and keep the old one in `state/`. Raises LabError or ClusterError."""
    coordinator = _coordinator(manifest)
    info, rows = sqlite_backup.read_backup(source)
    await _check_stopped(manifest, rows)
    (folder / STATE).mkdir(mode=0o700, exist_ok=True)
    if not coordinator.values("--etcd", folder):
        state_dir = coordinator.state_dir(folder)
        state_dir.mkdir(mode=0o700, exist_ok=True)
        return sqlite_backup.restore(state_dir, source, force=force)
    async with open_etcd(manifest, folder) as store:

        async def is_election_open() -> bool | None:
            return (await store.get(LEADER_KEY)).value is None or None

        await until("the leading coordinator has not stopped", is_election_open, ETCD_TIMEOUT_S)
        current = await etcd_backup.read_rows(store)
        await _check_stopped(manifest, current)  # nodes may have joined since the backup
        if not force and any(row.key == CLUSTER for row in current):
            raise LabError(
                f"etcd has a cluster database, which may be newer than {source}: pass --force to "
                "replace it"
            )
        if current:  # even a removed cluster leaves its history
            sqlite_backup.write_backup(current, unused_name(folder / STATE / "database.replaced"))
        await etcd_backup.replace_rows(store, rows)
    return info


def _coordinator(manifest: Manifest) -> Program:
    coordinator = manifest.program("coordinator")
    if coordinator is None:
        raise LabError(f"host {manifest.host} has no coordinator: run this on a host that has one")
    return coordinator


async def _check_stopped(manifest: Manifest, rows: Iterable[Row]) -> None:
    """Refuse if a coordinator or a member answers: an older database could run a VM twice."""
    cache = StoreCache()
    for row in rows:
        if row.key == VIEW:
            cache.apply_row(row)
    listeners = {
        (url.hostname or "", url.port or 0): f"the coordinator at {url.hostname}"
        for url in map(urlsplit, manifest.api)
    }
    for member in () if cache.view is None else cache.view.view.members:
        for _, address in member.endpoint.addresses:
            listeners[address, member.endpoint.migration_port] = member.node
    answers = await asyncio.gather(*(_is_listening(*endpoint) for endpoint in listeners))
    running = {name for name, is_up in zip(listeners.values(), answers, strict=True) if is_up}
    if running:
        raise LabError(
            f"the database is not restored while these run: {', '.join(sorted(running))}. Stop "
            "every host, and start those of etcd with "
            f"{advise('hosts start', 'FOLDER', only_etcd=True)}"
        )


async def _is_listening(address: str, port: int) -> bool:
    try:
        async with timeouts.timeout(CONNECT_TIMEOUT_S):
            _, writer = await asyncio.open_connection(address, port)
    except OSError:
        return False
    writer.close()
    return True
