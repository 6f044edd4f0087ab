"""PowerShell is tested against the same fake API as the other commands."""

from tests.cli.conftest import api as api
from tests.cli.conftest import pytest_itemcollected as pytest_itemcollected
