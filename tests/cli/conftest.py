from collections.abc import Iterator

import pytest

from tests.cli.fake_api import FakeApi, serving


@pytest.fixture
def api() -> Iterator[FakeApi]:
    with serving(FakeApi()) as fake:
        yield fake


def pytest_itemcollected(item: pytest.Item) -> None:
    """The fake API listens on a real socket, so `make test-fast` leaves out its tests."""
    if "api" in getattr(item, "fixturenames", ()):
        item.add_marker("live")
