import pytest

from lab.common.errors import LabError
from lab.net.compose.docker import FOLDER, profile_files


def names(*profiles: str) -> list[str]:
    return [path.relative_to(FOLDER).as_posix() for path in profile_files(profiles)]


def test_profiles_replace_or_extend_the_base_compose_file() -> None:
    assert names() == ["compose.yaml"]
    assert names("monitoring") == ["compose.yaml", "compose.monitoring.yaml"]
    assert names("monitoring", "etcd") == ["compose.etcd.yaml", "compose.monitoring.yaml"]


@pytest.mark.parametrize(
    ("profiles", "why"),
    [(["podman"], "one of 16-nodes, etcd, load, monitoring"), (["etcd", "16-nodes"], "choose one")],
)
def test_unknown_or_conflicting_profiles_are_rejected(profiles: list[str], why: str) -> None:
    with pytest.raises(LabError, match=why):
        names(*profiles)
