"""Rules for the entries of the table of VM settings."""

import json
import re
from pathlib import Path

import pytest

from protocol.schema import BYTES_MAX
from protocol.vm_settings.setting import Kind
from protocol.vm_settings.table import DEFAULT_SETTINGS, SETTINGS, STORED_SETTINGS, StoredSettings
from tests.rigs.manual import settings_reference
from tests.support.vm_settings import SAMPLES

ROOT = Path(__file__).parents[3]
each_stored = pytest.mark.parametrize("setting", STORED_SETTINGS, ids=lambda setting: setting.name)


@each_stored
def test_only_a_value_other_than_the_default_is_stored(setting):
    given = {setting.name: SAMPLES[setting.name]}

    assert StoredSettings.read({**given, "owner": "node1"}).changed() == given
    assert StoredSettings.read({setting.name: setting.default}).changed() == {}


def test_rows_without_settings_share_one_object():
    assert StoredSettings.read({}) is DEFAULT_SETTINGS


@each_stored
def test_default_is_within_the_limits_and_the_longest_value_fits_a_message(setting):
    assert setting.accepts(setting.default)
    assert setting.accepts(SAMPLES[setting.name])
    if setting.kind is Kind.TEXT:
        assert len(json.dumps("\U0001f600" * setting.maximum)) <= BYTES_MAX


def test_powershell_has_a_property_for_every_setting():
    objects = (ROOT / "windows/pwsh/modules/Hyper-V/Objects").glob("*.cs")
    source = "".join(path.read_text() for path in objects)
    properties = "\n".join(re.findall(r"public .* => .*", source))
    read = set(re.findall(r'(?:Row|Own)\.\w+\("(\w+)"\)', properties))
    read |= set(re.findall(r'new\("[\w -]+", "(\w+_service)"', source))  # Get-VMIntegrationService
    read |= {f"com{n}_{key}" for key in re.findall(r'"com{Number}_(\w+)"', source) for n in (1, 2)}
    catalogue = (ROOT / "windows/pwsh/catalogue/Hyper-V/objects.txt").read_text()
    read |= set(re.findall(r" setting=(\w+)", catalogue))
    layout = (ROOT / "windows/pwsh/base/Files/VMLayout.cs").read_text()
    read |= set(re.findall(r'"(configuration_\w+)"', layout))  # ConfigurationLocation

    assert {setting.key for setting in SETTINGS.values()} - read == set()


def test_reference_is_up_to_date():
    page = (ROOT / "docs/reference/vm-settings.md").read_text()

    assert page == settings_reference.render(), "run make docs"
