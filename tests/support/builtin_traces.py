"""Record the built-in traces (argument `record`), or measure a replay (`compare`).

The loads have fixed rates, so that they do not depend on the speed of the machine.
"""

import asyncio
import contextlib
import http.client
import random
import socket
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from protocol.guest_ports import SERVICES
from protocol.traces.io.files import BUILTIN_FOLDER
from tests.live.cli import Cli
from tests.rigs.bench.linux.clients import KEYS, VALUE_BYTES, fill, wait_for_redis

TOPOLOGY = """
name: traces
timing: {delay: 2s, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
"""
VM, MEMORY = "guest", ("--memory", "256MiB")
WARM_UP_S, TOLERANCE = 10, 0.15
RATES = ("1Gbit/s", "100Mbit/s")


@contextlib.contextmanager
def paced(call, per_s, requests=1):
    """Call `per_s` times a second, without catching up after a pause. Yields once it is warm."""
    stop = threading.Event()

    def run():
        began_s = due_s = time.monotonic()
        calls = 0
        while not stop.wait(due_s - time.monotonic()):
            call()
            calls, due_s = calls + 1, max(due_s + 1 / per_s, time.monotonic() - 0.1)
        return calls * requests / (time.monotonic() - began_s)

    with ThreadPoolExecutor(1) as pool:
        achieved = pool.submit(run)
        try:
            stop.wait(WARM_UP_S)
            yield
        finally:
            stop.set()
        print(f"The guest answered {achieved.result():.0f} of {per_s * requests} requests/s.")


def no_load(cli, address):
    return paced(lambda: None, 1, 0)


@contextlib.contextmanager
def redis_load(cli, address):
    endpoint, draw, batch = (address, SERVICES["redis"]), random.Random(1), 20
    asyncio.run(fill(endpoint))
    with socket.create_connection(endpoint, 60) as sock, sock.makefile("rb") as answers:
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

        def overwrite():
            for_keys = (draw.randrange(KEYS) for _ in range(batch))
            value = draw.randbytes(VALUE_BYTES)
            command = b"*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$%d\r\n%b\r\n"
            sock.sendall(b"".join(command % (key, len(value), value) for key in for_keys))
            assert answers.read(5 * batch) == b"+OK\r\n" * batch

        with paced(overwrite, 50, batch):
            yield


def web_load(cli, address):
    command = "head -c 32768 /bin/busybox >/www/page"
    assert cli.run("vm", "ssh", VM, "--", command)[0] == 0

    def get():
        with contextlib.closing(http.client.HTTPConnection(address, 8080, timeout=60)) as server:
            server.request("GET", "/page")
            assert len(server.getresponse().read()) == 32768

    return paced(get, 20)


LOADS = {
    "idle": (no_load, "idle"),
    "redis": (redis_load, "Redis with 20,000 keys of 1 KiB and 1,000 SET/s"),
    "web": (web_load, "BusyBox httpd with 20 requests/s for 32 KiB"),
}


@contextlib.contextmanager
def guest(cli, *options):
    cli.data("vm", "create", VM, *MEMORY, *options, apart=True)
    yield
    cli.data("vm", "stop", VM)
    cli.data("vm", "delete", VM)


@contextlib.contextmanager
def linux_under(cli, load):
    with guest(cli, "--guest", "linux"):
        address = cli.data("vm", "show", VM)["address"]
        asyncio.run(wait_for_redis((address, SERVICES["redis"])))
        with load(cli, address):
            yield


def record(cli):
    BUILTIN_FOLDER.mkdir(exist_ok=True)
    for name, (load, about) in LOADS.items():
        file, about = BUILTIN_FOLDER / f"{name}.json.xz", f"The built-in Linux guest: {about}."
        with linux_under(cli, load):
            code, out, err = cli.run("trace", "record", VM, str(file), "--force", "--about", about)
        print(out)
        assert code == 0, err
    return 0


def compare(cli):
    """Migrate the real guest and the built-in Redis trace once at each rate."""

    def migrate():
        return [cli.data("migrate", VM, "--rate", rate, apart=True) for rate in RATES]

    with linux_under(cli, redis_load):
        real = migrate()
    with guest(cli, "--workload", "trace:redis"):
        replayed = migrate()
    errors = []
    for rate, *pair in zip(RATES, real, replayed, strict=True):
        for name, row in zip(("real", "replay"), pair, strict=True):
            rounds = [f"{round_['wire_bytes'] / 1e6:.1f}" for round_ in row["rounds"]]
            print(f"{rate}, {name}: {row['wire_bytes'] / 1e6:.1f} MB; rounds: {', '.join(rounds)}")
        errors.append(pair[1]["wire_bytes"] / pair[0]["wire_bytes"] - 1)
        print(f"{rate}: the replay differs by {100 * errors[-1]:+.1f} %")
    return int(max(map(abs, errors)) > TOLERANCE)


def main(task):
    with tempfile.TemporaryDirectory() as folder:
        cli = Cli(Path(folder), TOPOLOGY)
        with cli.running():
            return {"record": record, "compare": compare}[task](cli)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
