"""A failed migration's code decides its events and HRESULT. Released versions have only text."""

import pytest

from coordinator.migration.records import failure_hresult
from coordinator.store.rows import AttemptRow, attempt_key
from coordinator.store.upgrade import upgrade_row
from protocol.failure_causes import NO_MIGRATION_NETWORK
from protocol.messages import AttemptAbandoned
from protocol.names import Step
from tests.coordinator.builders import MOVE, SQL
from tests.coordinator.driver import formed, with_vm

RELEASED_REASON = "Lost the target: cannot connect to b (csv: timed out)."
NO_NETWORK, E_FAIL = 0x800713AB, 0x80004005


def after_failure(reason, cause):
    world = with_vm(formed(a={"copies": False}))
    world.ask(MOVE)
    source = world["a"]
    header = source.known, source.term, source.incarnation
    source.send(AttemptAbandoned(*header, 1, SQL, 1, True, Step.CONNECT, reason, cause))
    world.after(2)
    return world


@pytest.mark.parametrize(
    ("reason", "cause", "hresult"),
    [
        ("any wording", NO_MIGRATION_NETWORK, NO_NETWORK),
        ("the policy cannot connect to its database", "", E_FAIL),
    ],
)
def test_cause_decides_hresult_and_event(reason, cause, hresult):
    world = after_failure(reason, cause)

    assert failure_hresult(AttemptRow.read(world.row(attempt_key(1)))) == hresult
    assert (21126 in world.events()) == (hresult == NO_NETWORK)


def test_released_record_gets_its_cause_when_upgraded():
    stored = dict(after_failure(RELEASED_REASON, "").row(attempt_key(1)))
    assert "cause" not in stored

    assert AttemptRow.read(upgrade_row(attempt_key(1), stored)).cause == NO_MIGRATION_NETWORK
