from pathlib import Path

import pytest

from agent.witness.io.folder import WitnessFolder
from agent.witness.io.folder_db_copy import CopyFolder
from agent.witness.io.locator import DiskStore, WitnessLocator
from protocol.disks import DiskId, witness_path
from protocol.errors import NotReady

DISK = DiskId("6000000000000001")


class Asked:
    """Records which disks were requested."""

    def __init__(self) -> None:
        self.disks: list[DiskId] = []

    def at(self, disk: DiskId) -> DiskStore:
        self.disks.append(disk)
        raise NotReady("this is all that it does")


def test_absolute_path_resolves_to_folder_with_or_without_san(tmp_path: Path) -> None:
    for places in (WitnessLocator(None), WitnessLocator(Asked())):
        assert isinstance(places.records(tmp_path), WitnessFolder)
        assert isinstance(places.copies(tmp_path), CopyFolder)


def test_disk_path_is_resolved_through_san() -> None:
    asked = Asked()
    places = WitnessLocator(asked)

    for port in (places.records, places.copies):
        with pytest.raises(NotReady):
            port(Path(witness_path(DISK)))

    assert asked.disks == [DISK, DISK]


def test_disk_path_without_san_raises_not_ready() -> None:
    with pytest.raises(NotReady, match="no access to a SAN"):
        WitnessLocator(None).records(Path(witness_path(DISK)))
