"""The Redis clients of a guest: one that measures gaps, and redis-benchmark as the load."""

import asyncio
import contextlib
import socket
import subprocess
import threading
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from itertools import pairwise

from lab.common.errors import LabError
from lab.common.polling import until
from protocol.guest_ports import SERVICES, client_port
from protocol.io.clock import boottime
from protocol.io.os_errors import in_words

KEYS, VALUE_BYTES, CONNECTIONS = 20_000, 1024, 4
PROBE_INTERVAL_S = 0.002
SWITCH_INTERVAL_S = 0.001
ANSWER_TIMEOUT_S, BOOT_TIMEOUT_S = 30.0, 180.0

Endpoint = tuple[str, int]


class GuestLost(LabError):
    """The guest did not survive its migration, or the migration did not complete."""


def longest_gap_s(moments: Sequence[float], since_s: float, until_s: float) -> float:
    """Return the longest wait between two answers that overlaps the interval."""
    return max(b - a for a, b in pairwise(moments) if b > since_s and a < until_s)


async def wait_for_redis(endpoint: Endpoint) -> None:
    async def probe() -> bool | None:
        with contextlib.suppress(OSError):
            return await asyncio.to_thread(_call, endpoint, "PING", 1.0) == b"+PONG\r\n" or None
        return None

    await until("the Linux guest did not boot", probe, BOOT_TIMEOUT_S, every_s=0.2)


async def fill(endpoint: Endpoint) -> None:
    """Create all keys that the load overwrites, so that the guest's memory use is steady."""
    value = f"string.rep('x', {VALUE_BYTES})"
    script = f"for i = 0, {KEYS - 1} do redis.call('set', ('key:%012d'):format(i), {value}) end"
    answer = await asyncio.to_thread(_call, endpoint, f'EVAL "{script}" 0', BOOT_TIMEOUT_S)
    if not answer or answer.startswith(b"-"):
        raise LabError(f"the guest's Redis could not be filled: {answer!r}")


def _call(endpoint: Endpoint, command: str, timeout_s: float) -> bytes:
    with socket.create_connection(endpoint, timeout_s) as sock, sock.makefile("rb") as answers:
        sock.sendall(f"{command}\r\n".encode())
        return answers.readline()


@contextlib.contextmanager
def redis_load(endpoint: Endpoint) -> Iterator[None]:
    """Overwrite random keys as fast as the guest answers. Raises GuestLost after a reset."""
    argv = ["redis-benchmark", "-h", endpoint[0], "-p", str(endpoint[1]), "-q", "-t", "set"]
    argv += ["-n", str(2**31 - 1), "-c", str(CONNECTIONS), "-r", str(KEYS), "-d", str(VALUE_BYTES)]
    silent = subprocess.DEVNULL
    with subprocess.Popen(argv, stdin=silent, stdout=silent, stderr=silent) as process:
        try:
            yield
            if process.poll() is not None:
                raise GuestLost("redis-benchmark lost its connection")
        finally:
            process.kill()


@contextlib.asynccontextmanager
async def switching_processes(address: str) -> AsyncIterator[None]:
    """Wake the guest's HTTP server every millisecond, with a request that never ends.

    Under TCG, QEMU 7's own migration misses writes through pages that are in the guest's TLB. A
    switch between processes empties that, and a guest that runs only Redis makes none.
    """

    async def trickle() -> None:
        while not writer.is_closing():
            writer.write(b"x")
            await asyncio.sleep(SWITCH_INTERVAL_S)

    try:
        _, writer = await asyncio.open_connection(address, client_port(SERVICES["http"]))
    except OSError as error:
        raise GuestLost(f"the HTTP client failed: {in_words(error)}") from None
    writer.write(b"GET / HTTP/1.0\r\nUser-Agent: ")
    task = asyncio.create_task(trickle())
    try:
        yield
    finally:
        task.cancel()
        writer.transport.abort()


class GapProbe:
    """One connection that increments a counter, checks each answer and notes when it came."""

    def __init__(self, endpoint: Endpoint) -> None:
        self.moments: list[float] = []
        self._failure = ""
        self._socket = socket.create_connection(endpoint, ANSWER_TIMEOUT_S)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._thread = threading.Thread(target=self._run, name="gap-probe", daemon=True)
        self._thread.start()

    async def wait_for_answer(self) -> None:
        """Wait for the next answer. Raises GuestLost."""
        count = len(self.moments)
        while len(self.moments) == count:
            if self._failure:
                raise GuestLost(f"the client failed: {self._failure}")
            await asyncio.sleep(PROBE_INTERVAL_S)

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._thread.join()
        self._socket.close()

    def _run(self) -> None:
        key = f"probe:{time.time_ns()}"
        try:
            with self._socket.makefile("rb") as answers:
                while True:
                    self._socket.sendall(f"INCR {key}\r\n".encode())
                    if (answer := answers.readline()) != b":%d\r\n" % (len(self.moments) + 1):
                        self._failure = f"request {len(self.moments) + 1} got {answer[:80]!r}"
                        return
                    self.moments.append(boottime())
                    time.sleep(PROBE_INTERVAL_S)
        except OSError as error:
            self._failure = in_words(error)
