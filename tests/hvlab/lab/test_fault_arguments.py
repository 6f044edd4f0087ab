"""Arguments that no fault takes are refused before the lab is asked."""

import pytest

from hvlab import Lab, Refused
from tests.cli.fake_api import FakeApi, serving

pytestmark = pytest.mark.live


@pytest.fixture
async def lab():
    with serving(FakeApi()) as api:
        api.respond("GET /status", (200, {"cluster": "c", "nodes": []}))
        async with Lab.connect(api.url) as connected:
            yield connected


@pytest.mark.parametrize("method", ["fault", "arm"])
async def test_unknown_option_is_refused_with_the_known_ones(lab, method):
    with pytest.raises(Refused, match=r"jitter=.*delay") as refusal:
        await getattr(lab, method)("delay", "db1", delay="10ms", jitter="5ms")

    assert "after" not in str(refusal.value)


@pytest.mark.parametrize("method", ["fault", "arm", "heal"])
async def test_groups_as_lists_are_refused_with_the_syntax(lab, method):
    with pytest.raises(Refused, match="'db1 db2,db3'"):
        await getattr(lab, method)("partition", [["db1"], ["db2", "db3"]])
