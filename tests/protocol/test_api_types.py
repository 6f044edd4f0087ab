"""The types of the API's responses."""

import pytest

from protocol.api.fields import typed_settings
from protocol.api.settings import HostSettings
from tests.support import setting_types


def test_types_of_settings_match_their_tables():
    assert setting_types.FILE.read_text() == setting_types.source(), "run make docs"


def test_settings_that_differ_from_their_type_are_refused():
    with pytest.raises(AssertionError, match="HostSettings"):
        typed_settings(HostSettings, {"numa_spanning": True})
