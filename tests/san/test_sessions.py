"""Sessions: reinstatement, logout, keepalive and discovery."""

from protocol.iscsi.requests import NO_TAG, LogoutRequest, NopOut, TextRequest
from protocol.iscsi.responses import LoginResponse, LogoutResponse, NopIn, TextResponse
from protocol.iscsi.text import read_text, write_text
from san.events import ConnectionLost, Tick
from tests.san.target_harness import BLOCK, PORTAL, Initiator, TargetHarness


def test_session_reinstatement_waits_for_tasks_of_old_session() -> None:
    harness = TargetHarness()
    old = harness.initiator(1, session=9)
    old.write(0, b"o" * BLOCK)
    harness.open(2)
    new = Initiator(harness, 2, old.isid)

    assert new.login() == []
    assert harness.closed[1] == "the initiator logged in again"
    harness.work_all()

    (response,) = harness.take(2)
    assert isinstance(response, LoginResponse)
    assert response.status == 0
    assert harness.take(1) == []


def test_relogin_waits_for_tasks_of_lost_connection() -> None:
    harness = TargetHarness()
    old = harness.initiator(1, session=9)
    old.write(0, b"o" * BLOCK)
    harness.feed(ConnectionLost(1))
    harness.open(2)

    assert Initiator(harness, 2, old.isid).login() == []
    harness.work_all()

    assert len(harness.take(2)) == 1


def test_session_with_other_isid_does_not_replace_existing_one() -> None:
    harness = TargetHarness()
    harness.initiator(1)

    harness.initiator(2)

    assert harness.closed == {}


def test_a_logout_is_answered_after_the_tasks() -> None:
    harness = TargetHarness()
    node = harness.initiator(1)
    node.write(0, bytes(BLOCK))

    assert harness.deliver(1, LogoutRequest(0, 5, 0, node.cmd_sn, 0)) == []
    harness.work_all()

    (answer,) = harness.take(1)
    assert isinstance(answer, LogoutResponse)
    assert 1 in harness.closed


def test_idle_initiator_is_pinged_and_closed_on_ping_timeout() -> None:
    harness = TargetHarness()
    harness.initiator(1)
    harness.now += 11
    harness.feed(Tick())
    (ping,) = harness.take(1)
    assert isinstance(ping, NopIn)
    harness.deliver(1, NopOut(NO_TAG, ping.transfer_tag, 0, 0, immediate=True))
    harness.now += 9
    harness.feed(Tick())
    assert harness.take(1) == []

    for _ in range(3):
        harness.now += 11
        harness.feed(Tick())

    assert harness.closed[1] == "the initiator did not answer a ping"


def test_send_targets_returns_target_name_and_address() -> None:
    harness = TargetHarness()
    harness.open(1)
    asker = Initiator(harness, 1, bytes(6))
    pairs = [("InitiatorName", asker.name), ("SessionType", "Discovery")]
    asker.login(pairs)

    (answer,) = harness.deliver(
        1, TextRequest(1, NO_TAG, 1, 0, data=write_text([("SendTargets", "All")]))
    )

    assert isinstance(answer, TextResponse)
    assert read_text(answer.data) == [
        ("TargetName", harness.config.name),
        ("TargetAddress", f"{PORTAL},1"),
    ]


def test_incomplete_login_times_out() -> None:
    harness = TargetHarness()
    harness.open(1)
    harness.now += 16

    harness.feed(Tick())

    assert harness.closed[1] == "the login timed out"
