"""Migration records for tests of an aged store."""

from dataclasses import replace

from coordinator.store.interface import ROWS_MAX, Put, Txn
from coordinator.store.rows import AttemptRow, attempt_key
from protocol.messages import RoundRecord
from protocol.names import Decision, Outcome, Verify

WIRE_BYTES = 4096
COMPLETED = AttemptRow(
    *(0, "busy", "a", "a-1", "b", "b-1", 1, "2008r2", Verify.OFF, 100.0),
    decision=Decision.COMMITTED,
    outcome=Outcome.COMPLETED,
    ended_at=102.0,
    rounds=(RoundRecord(0, 1, 0, WIRE_BYTES, 0.1, 0),),
    parts=(("pause", 0.02),),
)


def completed(number, **fields):
    return replace(COMPLETED, id=number, **fields)


def failed(number, **fields):
    return completed(number, decision=Decision.ABORTED, outcome=Outcome.FAILED, **fields)


def unclosed(number, **fields):
    return completed(number, decision=Decision.OPEN, outcome=None, ended_at=None, **fields)


def put(row):
    return Put(attempt_key(row.id), row.data())


async def write(store, *puts):
    """Write rows under a new term, as an earlier coordinator would have."""
    term = await store.take_term(1, "earlier")
    for start in range(0, len(puts), ROWS_MAX):
        await store.transact(Txn(term, puts=puts[start : start + ROWS_MAX]))
