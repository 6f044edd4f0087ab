"""One browser for the tests of a file."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser

from tests.console.driver import chromium
from tests.support.needs import skip_without


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """Not for the whole session: Playwright's event loop would block that of async tests."""
    skip_without("chromium", "chromium")
    with chromium() as started:
        yield started
