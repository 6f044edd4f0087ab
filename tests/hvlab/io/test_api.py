"""Tests of hvlab/io/api.py against an API that answers over real HTTP."""

import pytest

from hvlab.errors import Inconclusive, Refused, Unreachable
from hvlab.io.api import Api
from tests.cli.fake_api import FakeApi, error, serving


async def test_write_with_a_lost_response_is_inconclusive_and_not_retried() -> None:
    with serving(FakeApi()) as fake:
        fake.respond("POST /vms", (0, None))

        with pytest.raises(Inconclusive) as lost:
            await Api([fake.url]).post("/vms", {"name": "sql01"})

        assert not lost.value.definite
        assert fake.bodies("POST /vms") == [{"name": "sql01"}]


async def test_read_with_a_lost_response_is_retried() -> None:
    with serving(FakeApi()) as fake:
        fake.respond("GET /vms", (0, None), (200, []))

        assert await Api([fake.url]).get("/vms", node=None) == []


async def test_client_skips_followers_and_unreachable_coordinators() -> None:
    with serving(FakeApi()) as gone:
        pass
    with serving(FakeApi()) as follower, serving(FakeApi()) as leader:
        follower.respond("POST /vms", (421, error("not-leader", "Another one leads.")))
        leader.respond("POST /vms", (201, {"name": "sql01"}))

        made = await Api([gone.url, follower.url, leader.url]).post("/vms", {})

        assert made == {"name": "sql01"}


async def test_refusal_has_message_and_code() -> None:
    with serving(FakeApi()) as fake:
        fake.respond("POST /vms", (409, error("no-volume", "No volume has room.")))

        with pytest.raises(Refused, match=r"^No volume has room") as refusal:
            await Api([fake.url]).post("/vms", {})

        assert refusal.value.definite
        assert refusal.value.code == "no-volume"


async def test_connection_refused_is_a_definite_failure() -> None:
    with serving(FakeApi()) as fake:
        pass

    with pytest.raises(Unreachable, match="cannot reach the API") as unheard:
        await Api([fake.url], timeout_s=0).post("/vms", {})

    assert unheard.value.definite


@pytest.mark.parametrize(
    ("status", "body", "kind", "code"),
    [
        (504, error("timed-out", "No answer."), Inconclusive, "timed-out"),
        (502, {"proxy": "no backend"}, Inconclusive, "inconclusive"),
        (403, {"proxy": "denied"}, Unreachable, "no-api"),
    ],
)
async def test_failed_write_keeps_its_code_and_is_not_retried(status, body, kind, code) -> None:
    with serving(FakeApi()) as fake:
        fake.answers["POST /vms"] = [(status, body)]  # a proxy may answer anything

        with pytest.raises(kind) as failure:
            await Api([fake.url], timeout_s=0).post("/vms", {"name": "sql01"})

        assert failure.value.code == code
        assert len(fake.bodies("POST /vms")) == 1
