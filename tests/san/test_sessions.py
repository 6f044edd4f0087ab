"""Sessions: reinstatement, logout, keepalive and discovery."""

from protocol.iscsi.requests import NO_TAG, LogoutRequest, NopOut, TextRequest
from protocol.iscsi.responses import LoginResponse, LogoutResponse, NopIn, TextResponse
from protocol.iscsi.text import read_text, write_text
from san.events import ConnectionLost, Tick
from tests.san.drill import BLOCK, PORTAL, Drill, Initiator


def test_session_reinstatement_waits_for_tasks_of_old_session() -> None:
    drill = Drill()
    old = drill.initiator(1, session=9)
    old.write(0, b"o" * BLOCK)
    drill.open(2)
    new = Initiator(drill, 2, old.isid)

    assert new.login() == []
    assert drill.closed[1] == "the initiator logged in again"
    drill.work_all()

    (response,) = drill.take(2)
    assert isinstance(response, LoginResponse)
    assert response.status == 0
    assert drill.take(1) == []


def test_relogin_waits_for_tasks_of_lost_connection() -> None:
    drill = Drill()
    old = drill.initiator(1, session=9)
    old.write(0, b"o" * BLOCK)
    drill.feed(ConnectionLost(1))
    drill.open(2)

    assert Initiator(drill, 2, old.isid).login() == []
    drill.work_all()

    assert len(drill.take(2)) == 1


def test_session_with_other_isid_does_not_replace_existing_one() -> None:
    drill = Drill()
    drill.initiator(1)

    drill.initiator(2)

    assert drill.closed == {}


def test_a_logout_is_answered_after_the_tasks() -> None:
    drill = Drill()
    node = drill.initiator(1)
    node.write(0, bytes(BLOCK))

    assert drill.tell(1, LogoutRequest(0, 5, 0, node.cmd_sn, 0)) == []
    drill.work_all()

    (answer,) = drill.take(1)
    assert isinstance(answer, LogoutResponse)
    assert 1 in drill.closed


def test_idle_initiator_is_pinged_and_closed_on_ping_timeout() -> None:
    drill = Drill()
    drill.initiator(1)
    drill.now += 11
    drill.feed(Tick())
    (ping,) = drill.take(1)
    assert isinstance(ping, NopIn)
    drill.tell(1, NopOut(NO_TAG, ping.transfer_tag, 0, 0, immediate=True))
    drill.now += 9
    drill.feed(Tick())
    assert drill.take(1) == []

    for _ in range(3):
        drill.now += 11
        drill.feed(Tick())

    assert drill.closed[1] == "the initiator did not answer a ping"


def test_send_targets_returns_target_name_and_address() -> None:
    drill = Drill()
    drill.open(1)
    asker = Initiator(drill, 1, bytes(6))
    pairs = [("InitiatorName", asker.name), ("SessionType", "Discovery")]
    asker.login(pairs)

    (answer,) = drill.tell(
        1, TextRequest(1, NO_TAG, 1, 0, data=write_text([("SendTargets", "All")]))
    )

    assert isinstance(answer, TextResponse)
    assert read_text(answer.data) == [
        ("TargetName", drill.config.name),
        ("TargetAddress", f"{PORTAL},1"),
    ]


def test_incomplete_login_times_out() -> None:
    drill = Drill()
    drill.open(1)
    drill.now += 16

    drill.feed(Tick())

    assert drill.closed[1] == "the login timed out"
