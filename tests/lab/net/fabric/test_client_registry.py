"""The list of a lab's running clients."""

import shutil

import pytest

from lab.common.errors import LabError
from lab.net.fabric.client_registry import FOLDER, find_client, register, running_clients
from protocol.client.named_clients import ClientEntry

POOL = ["10.0.1.128", "10.0.1.127"]


def client(folder, name):
    return register(folder, name, POOL, ClientEntry(pid=7))


def test_client_is_listed_while_it_is_held(tmp_path):
    with client(tmp_path, "app") as app:
        assert find_client(tmp_path, "APP") == app

    assert running_clients(tmp_path) == []


def test_second_client_of_a_name_is_refused(tmp_path):
    with client(tmp_path, "app"), pytest.raises(LabError, match="hvlab client App -- PROGRAM"):
        client(tmp_path, "App").__enter__()


def test_exhausted_pool_is_refused(tmp_path):
    with client(tmp_path, "a") as first, client(tmp_path, "b") as second:
        assert [first.address, second.address] == POOL
        with pytest.raises(LabError, match=r"2 clients.*end a client"):
            client(tmp_path, "c").__enter__()


def test_file_that_no_process_holds_is_no_client(tmp_path):
    copy = tmp_path / "copy"
    with client(tmp_path, "app") as app:
        shutil.copytree(tmp_path / FOLDER, copy / FOLDER)

    assert running_clients(copy) == []
    with client(copy, "app") as again:
        assert again.address == app.address
        assert len(list((copy / FOLDER).glob("*.json"))) == 1
