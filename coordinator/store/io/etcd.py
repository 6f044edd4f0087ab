"""The etcd backend, for several coordinators. etcd orders writes and the term row fences them.

All keys are under `PREFIX/`, so that clusters can share an etcd. A row's revision is etcd's
mod_revision, which increases with every write to that etcd.
"""

import asyncio
import contextlib
import secrets
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from typing import Any, Self

from coordinator.store import interface as store
from coordinator.store.interface import (
    KEY_BYTES_MAX,
    SECRET_BYTES,
    SECRET_KEY,
    TERM_KEY,
    Applied,
    Compacted,
    Indefinite,
    Result,
    Row,
    StaleTerm,
    Txn,
)
from coordinator.store.io.etcd_gateway import (
    NO_CREDENTIALS,
    Credentials,
    Data,
    Gateway,
    from_base64,
    to_base64,
)
from coordinator.store.upgrade import (
    STORE_VERSION,
    UPGRADED_PREFIXES,
    VERSION_KEY,
    check_version,
    parse_version,
    upgrade_row,
)
from protocol.advice import advise
from protocol.errors import Refused, StoreError, StoreIndefinite
from protocol.io import timeouts
from protocol.version import UPGRADE_STEPS, VERSION, describe_other_release

WATCH_IDLE_TIMEOUT_S = 5.0
"""Idle timeout after which a watch switches members, since a frozen or isolated one is silent."""

WATCH_RETRY_S = 0.1
OWNER_KEY = "owner"
OWNER_SUFFIX = f", which runs hvlab 0.10.0 or later: {UPGRADE_STEPS}"
"""Coordinators up to 0.9.0 check no release. They refuse another owner, and quote it."""

ALIVE_SUFFIX = "/alive"
ALIVE_LEASE_S = 5
RESTORE_OWNER = {"lab": "an unfinished restore"}
COORDINATOR_KEYS = "coordinator/"
INSTANCE_ID = "life"
"""The name of a coordinator's id, both as a file in its state folder and as a field of its key."""

PREFIX_BYTES_MAX = 128
UPGRADE_PAGE_ROWS = 500


def default_prefix(lab: str) -> str:
    return f"hvlab/{lab}"


def check_prefix(prefix: str) -> str:
    """Return `prefix` without surrounding slashes. Raises ValueError if it is invalid."""
    prefix = prefix.strip("/")
    if not prefix.isprintable() or not 0 < len(prefix.encode()) <= PREFIX_BYTES_MAX:
        raise ValueError(
            f"invalid prefix {prefix!r}: expected 1 to {PREFIX_BYTES_MAX} bytes of printable text"
        )
    return prefix


class EtcdStore:
    """A store under one key prefix of an etcd cluster. Create it with `open`."""

    def __init__(self, gateway: Gateway, prefix: str) -> None:
        self._gateway = gateway
        self._root = f"{check_prefix(prefix)}/"
        self._terms: dict[int, bytes] = {}
        self._closed = asyncio.Event()

    @classmethod
    async def open(
        cls, endpoints: Sequence[str], prefix: str, credentials: Credentials = NO_CREDENTIALS
    ) -> Self:
        """Connect to etcd. Raises StoreError if it is unreachable."""
        opened = cls(Gateway(endpoints, credentials), prefix)
        try:
            await opened.get(TERM_KEY)
        except BaseException:
            await opened.close()
            raise
        return opened

    @property
    def gateway(self) -> Gateway:
        return self._gateway

    async def transact(self, txn: Txn) -> Result:
        self._check_open()
        writes = store.encode_writes(txn)
        term = await self.term_content(txn.term)
        if isinstance(term, StaleTerm):
            return term
        keys = (TERM_KEY, *(compare.key for compare in txn.compares))
        body = {
            "compare": [
                {"key": self.key(TERM_KEY), "target": "VALUE", "value": to_base64(term)},
                *(
                    self._compare_revision(compare.key, compare.revision)
                    for compare in txn.compares
                ),
            ],
            # Sorted by key, which is the order in which a watch reports them.
            "success": [self._write_op(key, content) for key, content in sorted(writes)],
            "failure": [{"request_range": {"key": self.key(key)}} for key in keys],
        }
        try:
            response = await self._gateway.write("kv/txn", body)
        except StoreIndefinite as exc:
            return Indefinite(str(exc))
        if response.get("succeeded"):
            return Applied(_revision(response))
        current = [
            self._row_from_range(key, part)
            for key, part in zip(keys, _range_responses(response), strict=True)
        ]
        refused = store.check_txn(txn, store.parse_term(current[0]), current[1:])
        if refused is None:
            # Same term but different bytes: the data was replaced by that of another etcd.
            self._terms.clear()
            raise StoreError("the store's data was replaced during the request: retry")
        return refused

    async def take_term(self, at_least: int, leader: str) -> int:
        self._check_open()
        row = await self.get(TERM_KEY)
        while True:
            term = store.next_term(store.parse_term(row), at_least)
            content = store.pack({"term": term, "leader": leader})
            body = {
                "compare": [self._compare_revision(TERM_KEY, row.revision)],
                "success": [self._write_op(TERM_KEY, content)],
                "failure": [{"request_range": {"key": self.key(TERM_KEY)}}],
            }
            response = await self._gateway.write("kv/txn", body)
            if response.get("succeeded"):
                self.cache_term(term, content)
                return term
            row = self._row_from_range(TERM_KEY, _range_responses(response)[0])

    async def secret(self) -> bytes:
        """Return the secret shared by the cluster's coordinators, creating it on first use."""
        row = await self._get_or_create(SECRET_KEY, {"bytes": secrets.token_bytes(SECRET_BYTES)})
        return bytes(row["bytes"])

    async def claim(self, lab: str, name: str, incarnation: str) -> None:
        """Claim the prefix and the coordinator name before any other write.

        Raises Refused if either belongs to someone else, or if another release is running.
        `incarnation` distinguishes coordinators with the same name, which detects two clusters
        that are named alike. Raises NewerStore if the rows have a newer version.
        """
        await self.read_version()
        owner = await self._get_or_create(OWNER_KEY, {"lab": lab})
        if owner == RESTORE_OWNER:
            command = advise("hosts restore", "FOLDER", "FILE")
            raise Refused(f"the database is only partly restored: repeat {command}")
        owning_lab = owner["lab"].removesuffix(OWNER_SUFFIX)
        if owning_lab != lab:
            raise Refused(
                f"the etcd prefix {self._root[:-1]!r} belongs to {owning_lab!r}, not to "
                f"{lab!r}: choose another with --cluster-prefix"
            )
        await self._check_releases(name)
        claim = {INSTANCE_ID: incarnation, "release": VERSION}
        known = await self._get_or_create(COORDINATOR_KEYS + name, claim)
        if known[INSTANCE_ID] != incarnation:
            raise Refused(
                f"another coordinator named {name!r} uses the prefix {self._root[:-1]!r}: choose "
                "another --leader-name, or another --cluster-prefix for this cluster. If this "
                f"host has lost its state, run {advise('hosts replace', 'FOLDER')}"
            )
        if owner["lab"] == lab:
            marked = self._write_op(OWNER_KEY, store.pack({"lab": lab + OWNER_SUFFIX}))
            await self._gateway.write("kv/txn", {"success": [marked]})

    async def read_version(self) -> Row:
        """Return the version row. Raises NewerStore if this release cannot read the other rows."""
        row = await self.get(VERSION_KEY)
        check_version(parse_version(row), f"under the etcd prefix {self._root[:-1]!r}")
        return row

    async def upgrade(self) -> None:
        """Upgrade the rows of an earlier version. Call it after `claim`, and before any read.

        The version is written last, so the next start repeats an interrupted upgrade. Several
        coordinators may upgrade at once, and one that loses a race starts again.
        """
        while parse_version(version := await self.read_version()) < STORE_VERSION:
            if await self._upgrade_rows(version):
                await self._replace(version, {"version": STORE_VERSION}, version)

    async def _upgrade_rows(self, version: Row) -> bool:
        """Return False if another coordinator has interfered."""
        for prefix in UPGRADED_PREFIXES:
            after_key = ""
            while page := await self.range(prefix, after_key, UPGRADE_PAGE_ROWS):
                for row in page:
                    assert row.value is not None, "a range has no deleted rows"
                    upgraded = upgrade_row(row.key, row.value)
                    if upgraded != row.value and not await self._replace(row, upgraded, version):
                        return False
                after_key = page[-1].key
        return True

    async def _replace(self, row: Row, value: store.Value, version: Row) -> bool:
        """Write `value` if the row and the version are unchanged, and return whether they were.

        Once the version is written, a leader may run, and its rows must not change under it.
        """
        body = {
            "compare": [self._compare_revision(seen.key, seen.revision) for seen in (row, version)],
            "success": [self._write_op(row.key, store.pack(value))],
        }
        response = await self._gateway.write("kv/txn", body)
        return bool(response.get("succeeded"))

    async def _check_releases(self, own_name: str) -> None:
        """Raise Refused while a coordinator of another release runs.

        One that has just stopped looks alive until its lease ends, so that is waited for.
        """
        for waited_s in range(ALIVE_LEASE_S + 2):
            await asyncio.sleep(1.0 if waited_s else 0.0)
            others = {
                row.key.removeprefix(COORDINATOR_KEYS).removesuffix(ALIVE_SUFFIX): row.value
                for row in await self.range(COORDINATOR_KEYS)
                if row.key.endswith(ALIVE_SUFFIX) and row.value is not None
            }
            others.pop(own_name, None)
            refusing = [name for name, alive in others.items() if alive.get("release") != VERSION]
            if not refusing:
                return
        reason = describe_other_release(others[refusing[0]].get("release"), own_name)
        raise Refused(f"cannot share etcd with coordinator {refusing[0]}, because {reason}")

    async def _get_or_create(self, key: str, value: store.Value) -> store.Value:
        """Create `key` with `value` if it is absent, and return the stored value."""
        row = await self.get(key)
        if row.value is None:
            body = {
                "compare": [self._compare_revision(key, 0)],
                "success": [self._write_op(key, store.pack(value))],
            }
            with contextlib.suppress(StoreIndefinite):  # the next read shows who won
                await self._gateway.write("kv/txn", body)
            row = await self.get(key)
        if row.value is None:
            raise StoreError(
                f"etcd did not confirm writing the row {key!r}: restart the coordinator"
            )
        return row.value

    async def get(self, key: str) -> Row:
        self._check_open()
        return self._row_from_range(
            key, await self._gateway.read("kv/range", {"key": self.key(key)})
        )

    async def range(
        self, prefix: str, after_key: str = "", limit: int = 1000, *, revision: int = 0
    ) -> tuple[Row, ...]:
        """Return the rows as they were at `revision`; 0 means the latest."""
        self._check_open()
        # The smallest key after `after_key` is that key followed by a zero byte.
        begin = max(prefix, f"{after_key}\0") if after_key else prefix
        end = store.prefix_end(prefix)
        if begin >= end:
            return ()
        body = {"key": self.key(begin), "range_end": self.key(end), "limit": str(limit)}
        response = await self._gateway.read("kv/range", {**body, "revision": str(revision)})
        return tuple(self._row_from_kv(kv) for kv in response.get("kvs", ()))

    async def watch(self, prefix: str, from_revision: int) -> AsyncGenerator[Row, None]:
        next_revision = max(1, from_revision)
        while not self._closed.is_set():
            # All events of a revision arrive in one batch, so the watch can resume after any batch.
            async with aclosing(self._watch_batches(prefix, next_revision)) as batches:
                async for batch in batches:
                    for row in batch:
                        yield row
                        if self._closed.is_set():
                            return
                    next_revision = max(next_revision, batch[-1].revision + 1)
            with contextlib.suppress(TimeoutError):
                async with timeouts.timeout(WATCH_RETRY_S):
                    await self._closed.wait()

    async def _watch_batches(self, prefix: str, revision: int) -> AsyncGenerator[list[Row], None]:
        request = {
            "key": self.key(prefix),
            "range_end": self.key(store.prefix_end(prefix)),
            # One early: etcd silently omits a deletion at exactly the compacted revision.
            "start_revision": str(max(1, revision - 1)),
        }
        stream = self._gateway.stream("watch", {"create_request": request}, WATCH_IDLE_TIMEOUT_S)
        async with aclosing(stream):
            async for response in stream:
                if "compact_revision" in response:
                    compacted = int(response["compact_revision"])
                    raise Compacted(
                        f"deletions up to revision {compacted} were compacted: read the range "
                        f"again instead of watching from {revision}"
                    )
                changes = map(self._row_from_event, response.get("events", ()))
                if rows := [row for row in changes if row.revision >= revision]:
                    yield rows

    async def revision(self) -> int:
        """Return etcd's latest revision."""
        self._check_open()
        return _revision(await self._gateway.read("kv/range", {"key": self.key(TERM_KEY)}))

    async def close(self) -> None:
        self._closed.set()
        await self._gateway.close()

    def _check_open(self) -> None:
        if self._closed.is_set():
            raise StoreError("the store is closed")

    async def term_content(self, term: int) -> bytes | StaleTerm:
        """Return the exact bytes of the term row for `term`. They are written once and cached."""
        known = self._terms.get(term)
        if known is not None:
            return known
        row = await self.get(TERM_KEY)
        if row.value is None or store.parse_term(row) != term:
            return StaleTerm(store.parse_term(row))
        return self.cache_term(term, store.pack(row.value))

    def cache_term(self, term: int, content: bytes) -> bytes:
        self._terms = {term: content}
        return content

    # ---- etcd request and response encoding

    def key(self, key: str) -> str:
        if len(key.encode()) > KEY_BYTES_MAX + 8:
            raise ValueError(f"invalid key {key[:40]!r}...: the limit is {KEY_BYTES_MAX} bytes")
        return to_base64(self._root + key)

    def _compare_revision(self, key: str, revision: int) -> Data:
        return {"key": self.key(key), "target": "MOD", "mod_revision": str(revision)}

    def _write_op(self, key: str, content: bytes | None) -> Data:
        if content is None:
            return {"request_delete_range": {"key": self.key(key)}}
        return {"request_put": {"key": self.key(key), "value": to_base64(content)}}

    def _row_from_range(self, key: str, response: Data) -> Row:
        kvs = response.get("kvs", ())
        return self._row_from_kv(kvs[0]) if kvs else Row(key, None, 0)

    def _row_from_kv(self, kv: Data) -> Row:
        key = from_base64(kv["key"]).decode().removeprefix(self._root)
        try:
            value = store.unpack(from_base64(kv.get("value", "")))
        except ValueError as exc:
            raise StoreError(f"the etcd row {key!r} is not an hvlab row: {exc}") from exc
        return Row(key, value, int(kv["mod_revision"]))

    def _row_from_event(self, event: Data) -> Row:
        if event.get("type") != "DELETE":
            return self._row_from_kv(event["kv"])
        key = from_base64(event["kv"]["key"]).decode().removeprefix(self._root)
        return Row(key, None, int(event["kv"]["mod_revision"]))


def _range_responses(response: Data) -> list[Any]:
    return [part["response_range"] for part in response["responses"]]


def _revision(response: Data) -> int:
    return int(response["header"]["revision"])
