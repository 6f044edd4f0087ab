"""The types of the API's responses."""

from dataclasses import fields

import pytest

from hvlab import state
from protocol.api.attempts import Attempt, MigrationInStatus
from protocol.api.disk_io import DiskIo
from protocol.api.fields import typed_settings
from protocol.api.nodes import Node
from protocol.api.settings import HostSettings
from protocol.api.vms import Vm
from tests.support import setting_types


def test_types_of_settings_match_their_tables():
    assert setting_types.FILE.read_text() == setting_types.source(), "run make docs"


def test_settings_that_differ_from_their_type_are_refused():
    with pytest.raises(AssertionError, match="HostSettings"):
        typed_settings(HostSettings, {"numa_spanning": True})


@pytest.mark.parametrize(
    ("public", "response"),
    [
        (state.Node, Node),
        (state.DiskIo, DiskIo),
        (state.Vm, Vm),
        (state.Migration, Attempt),
        (state.OpenMigration, MigrationInStatus),
    ],
)
def test_public_package_reads_only_fields_that_the_response_has(public, response):
    assert {field.name for field in fields(public)} <= response.__annotations__.keys()
