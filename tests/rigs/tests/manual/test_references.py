"""The generated references leave nothing out. tests/test_docs.py checks that of the commands."""

import dataclasses
import inspect
import re

import pytest

import hvlab
from lab.faults.live import LIVE_FAULTS
from lab.faults.roles import ROLES
from tests.rigs.manual import fault_reference, http_reference, python_reference
from tests.support.coordinator.api_registry import all_routes


def sections(blocks):
    """Return the text below each heading."""
    parts = re.split(r"^##+ (.*)$", "\n\n".join(blocks), flags=re.MULTILINE)
    return dict(zip(parts[1::2], parts[2::2], strict=True))


@pytest.fixture(scope="module")
def python_api():
    return sections(python_reference.blocks())


@pytest.fixture(scope="module")
def faults():
    return sections(fault_reference.blocks())


def test_every_public_name_has_a_section(python_api):
    assert set(hvlab.__all__) - set(python_api) == set()


def test_every_method_of_lab_has_its_parameters(python_api):
    methods = dict(inspect.getmembers(hvlab.Lab, inspect.isroutine))
    public = [name for name in methods if not name.startswith("_")]

    assert "migrate" in public
    for name in public:
        for parameter in inspect.signature(methods[name]).parameters.keys() - {"self"}:
            assert f"{parameter}: " in python_api[f"Lab.{name}"]


def test_every_field_of_a_result_has_a_row(python_api):
    results = [name for name in hvlab.__all__ if dataclasses.is_dataclass(getattr(hvlab, name))]

    assert "Vm" in results
    for name in results:
        for field in dataclasses.fields(getattr(hvlab, name)):
            assert f"| `{field.name}` |" in python_api[name]


def test_plugin_shows_only_its_public_fixtures(python_api):
    fixtures = [heading for heading in python_api if heading.startswith("The fixture")]

    assert fixtures == ["The fixture lab", "The fixture cluster"]


def test_every_live_fault_and_role_is_listed(faults):
    assert set(LIVE_FAULTS) - set(faults) == set()
    assert [role for role in ROLES if f"`{role}`" not in faults["Roles"]] == []


def test_fault_shows_its_own_defaults(faults):
    assert "| `--fraction` | 20% |" in faults["packet-loss"]
    assert "| `--delay` | 50 ms |" in faults["delay"]
    assert "| `--delay` | 200 ms |" in faults["slow-san"]


def test_fault_shows_no_option_that_it_refuses(faults):
    assert "--peer" not in faults["partition"]
    assert "--period" not in faults["cut"]


def test_every_route_has_a_section_with_its_query():
    operations = sections(http_reference.operation_blocks())

    for route in all_routes():
        section = operations[f"`{route.method} {route.path}`"]
        for name, field in route.query.model_fields.items() if route.query else ():
            assert f"| `{field.alias or name}` |" in section


def test_every_field_of_a_request_has_a_row():
    objects = sections(http_reference.object_blocks())

    for body in {route.body for route in all_routes() if route.body}:
        for name in body.model_json_schema().get("properties", ()):
            assert f"| `{name}` |" in objects[body.__name__]
