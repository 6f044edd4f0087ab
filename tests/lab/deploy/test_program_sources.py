"""`hvlab up` finds the files whose content or mode differs from a VM's copy."""

import hashlib

import pytest

from lab.deploy.program_sources import find_changed_sources, read_files
from lab.topology.topology import Topology
from protocol.program_files import ProgramFile


class OneVm:
    """The API of a cluster whose VM has a file with this digest."""

    def __init__(self, digest):
        self._row = {"name": "app", "container_image": "app:1", "disk_image": None}
        self._row["files"] = {"/key": digest}

    async def vms(self):
        return [self._row]


@pytest.fixture
def key(tmp_path):
    path = tmp_path / "key"
    path.write_text("secret")
    path.chmod(0o664)
    return path


async def is_edited(key, digest):
    vm = {"memory": "128MiB", "container_image": "app.tar", "files": {"/key": str(key)}}
    networks = {"lan": {"subnet": "10.0.1.0/24", "gateway": True}}
    topology = Topology(name="a", networks=networks, nodes={"node1": {}}, vms={"app": vm})
    return bool(await find_changed_sources(OneVm(digest), topology))


async def test_another_mode_is_an_edit(key):
    packed = read_files("app", {"/key": str(key)})["/key"]
    file = ProgramFile.from_gzip("/key", packed["gzip"], is_executable=False, mode=packed["mode"])
    assert not await is_edited(key, file.digest())

    key.chmod(0o600)
    assert await is_edited(key, file.digest())


async def test_file_of_a_release_without_modes_is_no_edit(key):
    assert not await is_edited(key, hashlib.sha256(b"\0secret").hexdigest()[:32])
