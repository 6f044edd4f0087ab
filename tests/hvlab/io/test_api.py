"""Tests of hvlab/io/api.py against an API that answers over real HTTP."""

import pytest

from hvlab.errors import Inconclusive, Refused, Unreachable
from hvlab.io.api import Api
from tests.cli.fake_api import FakeApi, error, serving


async def test_a_change_whose_answer_is_lost_is_not_asked_again_and_may_have_been_done() -> None:
    with serving(FakeApi()) as fake:
        fake.say("POST /vms", (0, None))

        with pytest.raises(Inconclusive) as lost:
            await Api([fake.url]).post("/vms", {"name": "sql01"})

        assert not lost.value.definite
        assert fake.bodies("POST /vms") == [{"name": "sql01"}]


async def test_a_question_whose_answer_is_lost_is_asked_again() -> None:
    with serving(FakeApi()) as fake:
        fake.say("GET /vms", (0, None), (200, []))

        assert await Api([fake.url]).get("/vms", node=None) == []


async def test_another_coordinator_is_asked_where_one_only_follows_or_is_gone() -> None:
    with serving(FakeApi()) as gone:
        pass
    with serving(FakeApi()) as follower, serving(FakeApi()) as leader:
        follower.say("POST /vms", (421, error("not-leader", "Another one leads.")))
        leader.say("POST /vms", (201, {"name": "sql01"}))

        made = await Api([gone.url, follower.url, leader.url]).post("/vms", {})

        assert made == {"name": "sql01"}


async def test_a_refusal_has_its_sentence_and_its_code() -> None:
    with serving(FakeApi()) as fake:
        fake.say("POST /vms", (409, error("no-volume", "No volume has room.")))

        with pytest.raises(Refused, match=r"^No volume has room") as refusal:
            await Api([fake.url]).post("/vms", {})

        assert refusal.value.definite
        assert refusal.value.code == "no-volume"


async def test_where_nobody_listens_nothing_was_done() -> None:
    with serving(FakeApi()) as fake:
        pass

    with pytest.raises(Unreachable, match="cannot reach the API") as unheard:
        await Api([fake.url], timeout_s=0).post("/vms", {})

    assert unheard.value.definite
