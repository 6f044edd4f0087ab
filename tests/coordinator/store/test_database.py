"""The database copy on the disk witness is accepted only if every row is valid."""

import copy
import zlib
from typing import Any

import msgpack  # type: ignore[import-untyped]
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from coordinator.leadership.db_encoder import DatabaseEncoder
from coordinator.membership.evicting import EvictNode
from coordinator.quorum.reconfigure import SetWeight
from coordinator.store import database
from coordinator.store.database import InvalidDatabase, deserialize, export_rows
from coordinator.store.dropped_members import DropCause
from coordinator.vms.lifecycle import DeleteVm
from protocol.names import Term, VmName
from tests.coordinator.builders import MOVE, C
from tests.coordinator.driver import World, formed, with_vm


def full() -> World:
    """A cluster with rows of many kinds."""
    world = with_vm(with_vm(formed("abc")), "gone", "b", start=False)
    world.ask(MOVE)
    world.after(5)
    world.ask(SetWeight(C, 0))
    world.after(10)
    return world


BOOK = full().core._context.state.cache
CONTENT = DatabaseEncoder().encode(BOOK)


def spoiled(key: str, value: Any) -> bytes:
    rows: dict[str, Any] = copy.deepcopy(export_rows(BOOK))
    rows[key] = value
    return remade(sorted(rows.items()))


def remade(rows: Any, format_: int = database.FORMAT) -> bytes:
    return zlib.compress(msgpack.packb([format_, rows]))


def test_database_copy_round_trips() -> None:
    snapshot = deserialize(CONTENT, Term(3), 9)

    assert export_rows(snapshot.cache) == export_rows(BOOK)
    assert (snapshot.term, snapshot.revision) == (3, 9)
    assert BOOK.cluster is not None
    assert snapshot.cluster == BOOK.cluster.id
    assert {"cluster", "view", "vm/sql01", "attempt/000000001", "counter"} <= export_rows(
        BOOK
    ).keys()


@pytest.mark.parametrize(
    ("content", "why"),
    [
        (b"", "truncated"),
        (b"no zlib", "cannot be decoded"),
        (CONTENT[:-5], "truncated"),
        (zlib.compress(b"\xc1"), "cannot be decoded"),
        (remade([], format_=99), "has format 99"),
        (remade([]), "no cluster"),
        (remade([["vm/x"]]), "cannot be decoded"),
        (remade([[1, {}]]), "string key"),
        (remade([["vm/x", []]]), "string key"),
        (remade([["vm/x\n", {}]]), "invalid key"),
        (spoiled("term", {"term": 9}), "term is not a key"),
        (spoiled("secret", {"secret": b"x"}), "secret is not a key"),
        (spoiled("event/000000000001", {"id": 1}), "event/000000000001 is not a key"),
        (spoiled("cluster-import", {"term": 1, "revision": 1}), "cluster-import is not a key"),
        (spoiled("clusters", {}), "keys do not match"),
        (spoiled("vm/sql01", {"name": "sql01"}), "is malformed"),
        (spoiled("view", {"number": "one"}), "is malformed"),
        (spoiled("attempt/x", {}), "is malformed"),
        (spoiled("node/z", export_rows(BOOK)["node/a"]), "keys do not match"),
        (spoiled("node/z", {**export_rows(BOOK)["node/a"], "name": "x" * 300_000}), "larger than"),
    ],
)
def test_invalid_database_copy_is_refused_with_reason(content: bytes, why: str) -> None:
    with pytest.raises(InvalidDatabase, match=why):
        deserialize(content, Term(3), 9)


def test_decompression_bomb_is_refused() -> None:
    bomb = zlib.compress(b"\0" * (database.ROWS_BYTES_MAX + 1))
    assert len(bomb) < 64 * 1024

    with pytest.raises(InvalidDatabase, match="larger than"):
        deserialize(bomb, Term(3), 9)


@settings(max_examples=60, deadline=None)
@given(at=st.integers(0, len(CONTENT) - 1), flip=st.integers(1, 255))
def test_corrupted_byte_never_decodes_to_different_rows(at: int, flip: int) -> None:
    content = bytearray(CONTENT)
    content[at] ^= flip
    try:
        snapshot = deserialize(bytes(content), Term(3), 9)
    except InvalidDatabase:
        return
    assert export_rows(snapshot.cache) == export_rows(BOOK)


def test_copy_omits_old_attempts_but_keeps_their_counter(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(database, "CLOSED_MAX", 0)
    snapshot = deserialize(DatabaseEncoder().encode(BOOK), Term(3), 9)

    assert snapshot.cache.attempts == {}
    assert snapshot.cache.counter.attempts == 1, "its id is not given out again"


def test_copy_reflects_deletions_and_evictions() -> None:
    world = full()
    world.ask(DeleteVm(VmName("gone")))
    world.after(5)
    world.ask(EvictNode(C))
    world.after(10)
    rows = export_rows(world.core._context.state.cache)

    assert "evicted/c" in rows
    assert "vm/gone" not in rows
    snapshot = deserialize(DatabaseEncoder().encode(world.core._context.state.cache), Term(3), 9)
    assert export_rows(snapshot.cache) == rows


def test_copy_of_version_1_is_upgraded() -> None:
    rows = export_rows(BOOK)
    rows["view"] = rows["view"] | {"dropped": [["c", "c-1", "it is quarantined"]]}

    view = deserialize(remade(sorted(rows.items()), format_=1), Term(1), 1).cache.view

    assert view.dropped[0].cause is DropCause.QUARANTINED
