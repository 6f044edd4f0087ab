import pytest

from cli.docker_commands import FOLDER_VARIABLE, PROJECT_VARIABLE
from cli.io.compose_addresses import announced, find_addresses

API = "http://10.199.77.2:8480"


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.setenv(PROJECT_VARIABLE, "second")
    monkeypatch.setenv(FOLDER_VARIABLE, str(tmp_path))
    return tmp_path


@pytest.mark.parametrize(
    ("port", "host"),
    [("8080", "127.0.0.1:8080"), ("", "$(docker compose -p second port web01 80)")],
)
def test_both_addresses_are_shown(folder, port, host):
    with announced(folder, "web01", port):
        rows = dict(find_addresses(API, "web01").rows())

    assert rows == {"from containers": "http://web01/", "from the host": f"http://{host}/"}


def test_vm_has_no_name_once_its_container_has_stopped(folder):
    with announced(folder, "web01", "8080"):
        pass

    assert find_addresses(API, "web01").name is None


def test_other_labs_have_no_such_addresses():
    assert find_addresses("http://127.5.0.1:8480", "web01") is None
