"""A long wait says what it waits for."""

import pytest

from hvlab import NotSeen
from hvlab._plugin import progress
from hvlab.lab._port_wait import PortWait

VM = {"name": "db", "state": "Online", "epoch": 1, "listening": [], "container_image": "db.tar"}


class StartingVm:
    """The API of a lab whose VM never listens."""

    async def get(self, path, **_query):
        return [] if path == "/log" else VM


@pytest.fixture
def printed():
    lines = []
    progress.printers.append(lines.append)
    yield lines
    progress.printers.pop()


async def test_wait_for_a_port_shows_the_current_last_line(printed):
    outputs = iter(["starting\nrecovering\n", "recovering\njoining\n", ""])

    async def read_last_lines():
        return next(outputs)

    waiting = PortWait(
        StartingVm(),
        VM,
        "5432",
        probe=None,
        is_up_to_date=None,
        run_command=None,
        read_last_lines=read_last_lines,
    )
    with pytest.raises(NotSeen):
        await waiting.wait(within_s=2.5 * progress.REPORT_INTERVAL_S)

    first, second = printed
    assert "port 5432 of db" in first
    assert first.endswith("'recovering'")
    assert second.endswith("'joining'")
