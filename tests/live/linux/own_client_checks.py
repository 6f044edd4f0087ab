"""The tests that `test_named_clients.py` runs under `--hvlab-client=tests`."""

import socket
import subprocess

import pytest

from hvlab import Lab, Refused


def ping(host, port):
    with socket.create_connection((host, port), timeout=1) as sock:
        sock.settimeout(30)
        sock.sendall(b"PING\r\n")
        return sock.recv(9)


def fetch(url):
    return subprocess.check_output(["curl", "-sS", "--max-time", "30", url], text=True).strip()


@pytest.mark.hvlab(nodes=1, personality="2022")
async def test_libraries_and_programs_are_the_client(lab):
    await lab.create_vm("db1", "128MiB", guest="linux")
    redis = await lab.wait_for_port("db1", 6379)
    web = await lab.wait_for_port("db1", 80)
    other = await lab.add_client("other")

    assert fetch("http://db1/") == "db1"
    assert fetch("http://{}:{}/".format(*web)) == "db1"
    async with await lab.fault("isolate", "tests"):
        for endpoint in (redis, ("db1", 6379)):
            with pytest.raises(TimeoutError):
                ping(*endpoint)
        assert (await other.run("redis-cli -h db1 ping")).stdout == "PONG\n"
        assert (await lab.ssh("db1", "hostname")).stdout == "db1\n"


async def test_process_is_the_client_of_one_lab_after_another(lab):
    assert socket.gethostbyname("tests") == "10.127.1.1"
    with pytest.raises(Refused, match="one lab at a time"):
        Lab(nodes=1).__enter__()
    with pytest.raises(Refused, match="add_client"):
        Lab(fabric="netns").__enter__()
