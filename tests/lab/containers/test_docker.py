import pytest

from lab.containers.docker import FOLDER, profile_files
from lab.errors import LabError


def names(*profiles: str) -> list[str]:
    return [path.relative_to(FOLDER).as_posix() for path in profile_files(profiles)]


def test_profiles_are_another_lab_or_stand_beside_one() -> None:
    assert names() == ["compose.yaml"]
    assert names("monitoring") == ["compose.yaml", "compose.monitoring.yaml"]
    assert names("monitoring", "etcd") == ["compose.etcd.yaml", "compose.monitoring.yaml"]


@pytest.mark.parametrize(
    ("profiles", "why"),
    [(["podman"], "one of 16-nodes, etcd, monitoring"), (["etcd", "16-nodes"], "choose one")],
)
def test_what_is_no_profile_or_no_single_lab_is_refused(profiles: list[str], why: str) -> None:
    with pytest.raises(LabError, match=why):
        names(*profiles)
