import pytest

from lab.bench.release import export_commit
from lab.common.errors import LabError
from tests.compatibility.pins import PEERS


@pytest.fixture(scope="module", params=PEERS)
def peer(request):
    """Each release that can share a cluster with this version."""
    return request.param


@pytest.fixture(scope="module")
def peer_source(peer, tmp_path_factory):
    folder = tmp_path_factory.mktemp(peer) / "source"
    try:
        export_commit(peer, folder)
    except LabError as error:
        pytest.skip(str(error))
    return folder
