"""Public surfaces that only a running program shows."""

import importlib.util

import pytest

from tests.compatibility.live.batch import batch
from tests.compatibility.live.modules import WITH_HELP, WITHOUT_HELP, help_lines
from tests.compatibility.live.tours import TOURS
from tests.compatibility.pins import assert_kept, pinned


@pytest.mark.parametrize("name", TOURS)
def test_json_keys_and_codes_are_kept(name, tmp_path, failure_logs):
    tour, finish = TOURS[name]
    failure_logs.append(tmp_path)

    with batch(tmp_path) as cli:
        tour(cli, tmp_path)
        finish(cli)

    assert_kept(pinned(f"live-{name}"), cli.seen)


@pytest.mark.parametrize("command", WITH_HELP)
def test_module_keeps_its_flags(command, tmp_path):
    before = [line for line in pinned("modules") if line.startswith(f"{command}: ")]

    assert before
    assert_kept(before, help_lines(command, tmp_path))


@pytest.mark.parametrize("module", WITHOUT_HELP)
def test_module_exists(module):
    assert importlib.util.find_spec(module) is not None
