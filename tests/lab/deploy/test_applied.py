"""The files that 0.7.0 wrote for a lab whose running VM could not take an edit."""

from pathlib import Path

import pytest

from lab.common.errors import StartFailed
from lab.deploy import in_use
from lab.deploy.applied import read_applied
from lab.topology.changes import compare, settings_of
from lab.topology.topology import load_topology

FOLDER = Path(__file__).with_name("edited-lab")


def test_only_the_refused_edit_is_left_to_apply():
    wanted = settings_of(load_topology(FOLDER / "topology.yaml"))

    (change,) = compare(read_applied(FOLDER).settings, wanted)

    assert str(change) == 'vms.app.memory was "4MiB" and is now "8MiB"'


def test_each_marked_part_is_required():
    parts = in_use.parts_of_lab(FOLDER, load_topology(FOLDER / "topology.yaml"))

    with pytest.raises(StartFailed, match=r"data1\.img.*coordinator\.sqlite.*node1/.*node2/"):
        in_use.require_parts(FOLDER, parts)
